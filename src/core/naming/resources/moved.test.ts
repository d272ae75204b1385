/** No new resource shares the state of one that has moved, or whose name was removed. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { slow } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import { defineService } from '../../../kernel/service.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { defineTopic } from '../../../coordination/topics/interface.ts'
import { defineWork } from '../../../work/functions/interface.ts'
import type { System } from '../../../system/system.ts'
import { Resources } from './client.ts'
import { resourceAt } from './creation.ts'
import { kindsWithState } from './moved.ts'
import { originKeyOf } from './rows.ts'

const state = z.object({ count: z.number().default(0) })
const Counter = defineService('counter', { add: { output: z.number() } }, { state })
const clash = { code: 'name-clash', executed: 'no' }

const play = (run: (system: System) => Promise<void>): Promise<void> =>
  playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        await system.serve(Counter, { add: (_, context) => ++context.state.count })
        await run(system)
      }),
    { members: 1, hosts: 1, sites: 1 },
  )
/** Has the empty caches of a new process. */
const restarted = (system: System): Resources => new Resources(system.internals.member, () => system.directory)

/** Leaves the rows as a release without origins has them. */
async function dropOrigins({ internals: { member } }: System): Promise<void> {
  for (const { key } of await entriesBelow(member.engine, originKeyOf(''))) await member.engine.delete(key)
}

/** Each stores something at the path `/FOLDER/x`, by the name of that folder. */
function usesOf(system: System): Record<string, (path: string) => Promise<unknown>> {
  return {
    object: (path) => system.open(Counter, path).add(),
    queue: (path) => system.queue(path).pause(),
    topics: () => system.publish(defineTopic('x', z.number()), 1),
    space: (path) => system.tuples(path, state).out({}),
    event: (path) => system.event(path).set(),
    group: (path) => system.group(path).join(),
    segment: (path) => system.segments.create(path, { sizeBytes: 4_096 }),
    schedule: (path) => system.schedule(path, '@yearly', system.open(defineWork<{ tick(): void }>('ticks')).tick),
  }
}

interface Folder {
  readonly firstName: string
  readonly names: Map<string, Account>
}

interface Account {
  count: number
}

/** Accounts in one level of folders. */
class Model {
  readonly folders = new Map<string, Folder>()
  readonly #firstPaths = new Set<string>()

  /** Undefined if the call must be refused. */
  add(folderName: string, name: string): number | undefined {
    const folder = this.folders.getOrInsertComputed(folderName, () => ({
      firstName: folderName,
      names: new Map<string, Account>(),
    }))
    const present = folder.names.get(name)
    if (present !== undefined) return ++present.count
    const firstPath = `${folder.firstName}/${name}`
    if (this.#firstPaths.has(firstPath)) return undefined
    this.#firstPaths.add(firstPath)
    const account = { count: 0 }
    folder.names.set(name, account)
    return ++account.count
  }
}

describe('the former path of a moved resource', () => {
  it('follows a model of calls, moves, links, removals and restarts', slow, async () => {
    const place = fc.tuple(fc.constantFrom('/a', '/b', '/c'), fc.constantFrom('x', 'y'))
    const actions = fc.constantFrom('call', 'call', 'restart', 'move', 'link', 'remove', 'move folder', 'remove folder')
    const scripts = fc.array(fc.tuple(actions, place, place), { minLength: 60, maxLength: 80 })
    let refusals = 0
    const property = fc.property(scripts, (script) =>
      play(async (system) => {
        const { directory } = system
        const model = new Model()
        for (const [action, [from, name], [to, newName]] of script) {
          const [path, newPath] = [`${from}/${name}`, `${to}/${newName}`]
          const [source, target] = [model.folders.get(from), model.folders.get(to)]
          const account = source?.names.get(name)
          if (action === 'call' || action === 'restart' || source === undefined) {
            const add = async (): Promise<number> => {
              if (action === 'restart') await restarted(system).open(path, 'object', 'modify')
              return await system.open(Counter, path).add()
            }
            const expected = model.add(from, name)
            assert.equal(await add().catch(recoverWith(undefined, 'name-clash')), expected)
            if (expected === undefined) refusals++
          } else if (action === 'remove folder') {
            await directory.remove(from)
            model.folders.delete(from)
          } else if (action === 'move folder' && target === undefined) {
            await directory.move(from, to)
            model.folders.set(to, source).delete(from)
          } else if (action === 'remove' && source.names.delete(name)) await directory.remove(path)
          else if (account !== undefined && target?.names.has(newName) === false) {
            if (action === 'link') await directory.enter(newPath, (await directory.lookup(path)).capability)
            else if (source.names.delete(name)) await directory.move(path, newPath)
            target.names.set(newName, account)
          }
        }
      }),
    )
    await fc.assert(property, { numRuns: 15 })
    assert.ok(refusals > 0)
  })

  it('is refused for each kind with state, also if it has older rows', () =>
    play(async (system) => {
      const { directory, internals } = system
      const uses = usesOf(system)
      for (const [folder, use] of Object.entries(uses)) {
        const path = `/${folder}/x`
        await use(path)
        await directory.move(path, `/${folder}/y`)
        await assert.rejects(use(path), clash, folder)
        await dropOrigins(system)
        await assert.rejects(use(path), clash, folder)
        await directory.move(`/${folder}`, `/old-${folder}`)
        await assert.rejects(use(path), clash, folder)
      }
      assert.equal((await entriesBelow(internals.member.engine, 'place/')).length, Object.keys(uses).length)
    }))

  it('is refused before anything is stored, but still leads to a lock, a semaphore or a leader', () =>
    play(async (system) => {
      for (const kind of [
        'object',
        'schedule',
        'service',
        'signalling semaphore',
        'lock',
        'semaphore',
        'leader',
      ] as const) {
        const open = async (): Promise<string> => (await restarted(system).open(`/${kind}`, kind, 'modify')).id
        const id = await open()
        await system.directory.move(`/${kind}`, `/old ${kind}`)
        if (['lock', 'semaphore', 'leader'].includes(kind)) assert.equal(await open(), id)
        else await assert.rejects(open(), clash)
      }
    }))

  it('is refused to a thin client', () =>
    play(async (system) => {
      const idOf = async (path: string): Promise<string> =>
        (await resourceAt(system.internals.member, system.directory.capability, path, 'queue')).id
      const id = await idOf('/a/x')
      await system.queue('/a/x').pause()
      await system.directory.move('/a', '/b')
      await assert.rejects(idOf('/a/x'), clash)
      await dropOrigins(system)
      await assert.rejects(idOf('/a/x'), clash)
      assert.equal(await idOf('/b/x'), id)
      await system.directory.remove('/b')
      assert.equal(await idOf('/a/x'), id)
      await system.queue('/c/x').pause()
      await system.directory.remove('/c/x')
      await assert.rejects(idOf('/c/x'), clash)
    }))

  it('fails alone among other creations, and can be used again after a move to it or a destruction', () =>
    play(async (system) => {
      const add = (name: string) => system.open(Counter, `/a/${name}`).add().catch(recoverWith(0, 'name-clash'))
      await add('x')
      await system.directory.move('/a/x', '/a/y')
      assert.deepEqual(await Promise.all(['v', 'x', 'w', 'y'].map(add)), [1, 0, 1, 2])
      await system.directory.move('/a/v', '/a/x')
      assert.equal(await add('x'), 2)
      await system.standard('/a/x').destroy()
      assert.equal(await add('v'), 1)
    }))

  it('and the removed paths of many directories share a search', (test) =>
    play(async (system) => {
      const paths = Array.from({ length: 12 }, (_, at) => `/${at}/x`)
      const add = (path: string) => system.open(Counter, path).add().catch(recoverWith(0, 'name-clash'))
      await Promise.all(paths.map(add))
      for (const [at, path] of paths.entries())
        await (at % 2 === 0 ? system.directory.move(path, `${path}2`) : system.directory.remove(path))
      const { mock } = test.mock.method(system.internals.member.engine, 'list')
      assert.deepEqual(
        await Promise.all(paths.map(add)),
        paths.map(() => 0),
      )
      const searches = mock.calls.filter((call) => call.arguments[0] === 'place/').length
      assert.ok(searches >= 1 && searches <= 3, `${searches} searches`)
    }))

  it('goes to only one of two directories with the same first path, if both create it at once', () =>
    play(async (system) => {
      await system.open(Counter, '/a/first').add()
      await system.directory.move('/a', '/b')
      await system.open(Counter, '/a/second').add()
      const adds = ['/a/x', '/b/x'].map((path) => system.open(Counter, path).add().catch(recoverWith(0, 'name-clash')))
      assert.deepEqual(new Set(await Promise.all(adds)), new Set([0, 1]))
    }))
})

describe('the path of a removed name', () => {
  it('is refused for each kind with state, until that is restored or destroyed', () =>
    play(async (system) => {
      const { directory, internals } = system
      for (const [folder, use] of Object.entries(usesOf(system))) {
        const path = `/${folder}/x`
        await use(path)
        for (const removed of [path, `/${folder}`]) {
          await directory.remove(removed)
          await assert.rejects(use(path), { ...clash, hint: /rm --destroy/ }, folder)
          assert.ok(await internals.resources.restore(path), folder)
        }
        await system.standard(path).destroy()
        await directory.remove(path)
        assert.equal(await internals.resources.restore(path), false, folder)
        await use(path)
      }
      assert.equal(await system.open(Counter, '/object/x').add(), 2)
      const resources = await entriesBelow(internals.member.engine, 'place/')
      assert.equal(resources.length, Object.keys(usesOf(system)).length)
    }))

  it('without state is free, and no earlier capability reaches its next owner', () =>
    play(async (system) => {
      for (const kind of [...kindsWithState, 'lock', 'semaphore', 'leader'] as const) {
        const { capability } = await restarted(system).open('/x', kind, 'modify')
        await system.directory.remove('/x')
        await Promise.all([1, 2, 3].map(() => restarted(system).open('/x', kind, 'modify')))
        await assert.rejects(restarted(system).open(capability, kind, 'modify'), { code: 'object-unknown' })
        await restarted(system).open('/x', kind, 'modify')
        await system.directory.remove('/x')
      }
    }))
})
