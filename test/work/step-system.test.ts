/** The system that steps, jobs and the handlers of objects get: in a simulated world, and on real threads. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { defineService, defineTopic, defineWork, jobSystem, join, type JoinOptions, step, System } from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { z } from 'zod'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { Shop as Members } from './fixtures/shop.ts'
import * as users from './fixtures/system-users.ts'

const { Echo, Ledger } = users
const News = defineTopic('news', z.number())

function simulated(director: (system: System, world: World) => Promise<void>): Promise<unknown> {
  const modules = { 'users.ts': () => ({ ...users }) }
  return simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined, modules }, (world) =>
    world.on('m1', (system) => director(system, world)),
  )
}

function serveLedger(system: System): Promise<unknown> {
  return system.serve(Ledger, { add: (cents, { state }) => (state.sum += cents) })
}

/** Runs `body` as the one step of a function by name. */
async function inStep(system: System, body: (given: System) => unknown): Promise<void> {
  const work = defineWork('once', { run: () => step('only', (context) => body(context.system)) })
  await using _served = await system.serve(work)
  await system.open(work).run()
}

describe('in a simulation', () => {
  it('a step by name gets the serving system, and cannot close it', async () => {
    await simulated(async (system) => {
      await inStep(system, async (given) => {
        assert.ok(given instanceof System)
        assert.deepEqual([given.name, jobSystem().name, (await join()).name], ['m1', 'm1', 'm1'])
        await given.close()
        await given[Symbol.asyncDispose]()
        given.stop()
      })
      await system.publish(News, 1)
    })
  })

  it('the steps and jobs of a module get the system of their member', async () => {
    await simulated(async (system) => {
      await serveLedger(system)
      const remote = system.import<typeof users>('file:///app/users.ts')
      assert.equal(await (await remote.book.start(5)).result(), 5)
      assert.equal((await remote.describeJoined()).stateFolder, 'simulated:m1')
    })
  })

  it('any other join is refused', async () => {
    await assert.rejects(
      simulated(async () => void (await join())),
      /touched join/,
    )
    await assert.rejects(
      simulated((system) => inStep(system, () => join({ name: 'other' }))),
      /touched join/,
    )
  })

  it('a borrower that closes releases what it held, and nothing of another borrower', async () => {
    await simulated(async (system, world) => {
      await system.publish(News, 1)
      await inStep(system, async () => {
        const [first, second] = [await join(), await join()]
        const [held, kept] = [await first.lock('/a').holdAsync(), await second.lock('/b').holdAsync()]
        const waiting = assert.rejects(first.lock('/b').holdAsync(), { code: 'closed' })
        await first.serve(Echo, { echo: (text) => text })
        await first.subscribe(News, { as: 'reader' }).next()
        const reading = first.readTopic(News).next()
        const { promise: isLeading, resolve } = Promise.withResolvers<void>()
        const leading = first.lead('/leader', {}, ({ signal }) => {
          resolve()
          return new Promise<void>((end) => signal.addEventListener('abort', () => end()))
        })
        await isLeading
        await first.close()
        await Promise.all([waiting, leading])
        assert.deepEqual([held.signal.aborted, kept.signal.aborted, (await reading).done], [true, false, true])
        assert.equal(await first.ended, 'left')
        await assert.rejects(first.serve(Echo, { echo: (text) => text }), { code: 'closed' })
      })
      await world.on('m2', async (other) => {
        await other.lock('/a').holdAsync({ timeoutMs: 1_000 })
        await assert.rejects(other.open(Echo).echo('a', { timeoutMs: 1_000 }))
        const messages = other.subscribe(News, { as: 'reader' })
        assert.equal(await Promise.race([messages.next().then(({ value }) => value), other.sleep(5_000)]), 1)
        await messages.return()
      })
    })
  })

  it("a handler's calls stay if it throws, and those of its own object are refused", async () => {
    const Shop = defineService(
      'shop',
      {
        fail: {},
        look: { reads: true, output: z.string() },
        call: { input: z.string(), output: z.unknown() },
        both: { output: z.unknown() },
      },
      { state: z.object({}) },
    )
    await simulated(async (system) => {
      await serveLedger(system)
      const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: { code: string }) => error.code)
      await system.serve(Shop, {
        async fail(_, context) {
          await context.system.open(Ledger, '/ledger').add(5)
          throw new Error('declined')
        },
        look: () => 'seen',
        call: (path, context) => codeOf(context.system.open(Shop, path === 'own' ? own : path).look(undefined)),
        both: (_, context) => codeOf(context.system.transaction(({ open }) => open(Shop, '/shop').fail(undefined))),
      })
      const own = await system.createObject(Shop, '/shop')
      const shop = system.open(Shop, '/shop')
      await assert.rejects(shop.fail(undefined), /declined/)
      assert.equal(await system.open(Ledger, '/ledger').add(0), 5)
      const outcomes = [
        await shop.call('/shop'),
        await shop.call('own'),
        await shop.both(undefined),
        await shop.call('/other'),
      ]
      assert.deepEqual(outcomes, ['deadlock', 'deadlock', 'deadlock', 'seen'])
    })
  })
})

it('jobSystem is refused outside of a job', () => assert.throws(jobSystem, { code: 'not-durable' }))

describe('on a job thread', slow, () => {
  async function start(options: JoinOptions = {}) {
    const home = temporaryFolder().path
    const system = await join({ home, system: 'shop', ...options })
    await system.offerRun({ threads: 1 })
    return { home, system, remote: system.import<typeof users>(new URL('./fixtures/system-users.ts', import.meta.url)) }
  }

  it('one member joins at the first use, is shared, is replaced when it ends, and leaves with the thread', async () => {
    const { home, system, remote } = await start()
    await using _owner = system
    assert.equal(await (await remote.copy.start()).result(), true)
    assert.equal(system.members().length, 1)
    await serveLedger(system)
    const runs = await Promise.all(Array.from({ length: 100 }, () => remote.book.start(1)))
    assert.equal(new Set(await Promise.all(runs.map((run) => run.result()))).size, 100)
    assert.equal(system.internals.directories.isServing, true)
    const joined = await Promise.all(Array.from({ length: 100 }, () => remote.describeJoined()))
    assert.deepEqual([new Set(joined.map(({ name }) => name)).size, system.members().length], [1, 2])
    assert.deepEqual(await remote.describeJoined({ home }), joined[0])
    assert.equal((await remote.describeJoined({ home, name: 'own' })).name, 'own')

    await remote.takeAndClose()
    await system.lock('/lock').holdAsync({ timeoutMs: 10_000 })
    writeFileSync(joinPath(home, 'other.mjs'), 'export const double = (value) => 2 * value')
    assert.equal(await remote.startOther(joinPath(home, 'other.mjs')), 42)
    const [before, after] = await remote.endMember()
    assert.deepEqual([before, after === before], [joined[0]?.name, false])

    await system.close()
    await using observer = await join({ home, system: 'shop' })
    assert.deepEqual(
      observer.members().map(({ id }) => id),
      [observer.name],
    )
  })

  it('that member has the capabilities of its owner and no others', async () => {
    const { system, remote } = await start({ capabilities: {} })
    await using _owner = system
    assert.partialDeepStrictEqual(await remote.describeJoined(), { stateFolder: system.stateFolder })
    assert.deepEqual((await remote.describeJoined()).given, [])
    await assert.rejects((await remote.book.start(1)).result(), /no root directory/)
  })
})

it('the member of a thread joins the etcd that its owner has named, and leaves with it', slowWithEtcd, async () => {
  await using members = await Members.on('etcd')
  const system = await members.join()
  const remote = system.import<typeof users>(new URL('./fixtures/system-users.ts', import.meta.url))
  assert.equal(await remote.enqueueLater(), true)
  await system.close()
  assert.equal((await members.join()).members().length, 1)
})
