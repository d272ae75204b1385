/** A generated directory gives the same rights after its keys were replaced, wherever the command was killed. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import { seededRandom } from '../../src/base/random.ts'
import { Capability, defineService, join, type JoinOptions, type System } from '../../src/cardumen.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { openEngine } from '../../src/system/node/joining/open-engine.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { checkStopped, isRekeyUnfinished, rekey } from '../../src/system/node/operations/rekey/rekey.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { slowWithEtcd, startEtcd } from '../engines/fixtures/etcd.ts'
import { isThorough, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const Own = defineService('own', { ping: {} })
const killed = new Error('killed')

async function member(location: JoinOptions): Promise<System> {
  const system = await join(location)
  await system.serve(Own, { ping: () => undefined }, { identity: 'own' })
  return system
}

/** Folders and files, and further names for them with restrictions. Some branches and some objects are revoked. */
async function generate(system: System, seed: number, size: number): Promise<void> {
  const random = seededRandom(seed)
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item
  const { directory, files } = system
  const folders = ['']
  const objects = [await system.internals.member.keptCapability('own', 0)]
  await files.put('/removed', 'comes back')
  await files.remove('/removed')
  await directory.enter('/own', objects[0] as Capability)
  const revocations: (() => Promise<unknown>)[] = []
  for (let at = 0; at < size; at++) {
    const path = `${pick(folders)}/n${at}`
    if (at % 6 === 0) {
      await files.mkdir(path)
      folders.push(path)
    } else if (at % 6 === 1) objects.push((await files.put(path, `text ${at}`)).capability)
    else if (at % 6 === 2) {
      const leaf = (await directory.create(path)).capability
      objects.push(leaf)
    } else {
      const wide = pick(objects)
      const narrow = wide.restrict(
        pick([{ rights: ['read'] }, { expiresAtMs: 4e12 + at }, { operations: ['std.info'] }] as const),
      )
      const narrower = narrow.restrict({ expiresAtMs: pick([1e12, 5e12]) })
      await directory.enter(path, pick([wide, narrow, narrower]))
      await directory.enter(`${path}-narrower`, narrower, { masks: [255, random.below(4), 0] })
      if (at % 6 === 3) revocations.push(() => system.revoke(wide, { branch: narrow }))
    }
  }
  for (const revoke of revocations) await revoke()
  // More rows than one transaction takes.
  const many = await directory.create('/many')
  await Promise.all(Array.from({ length: 140 }, (_, at) => many.enter(`m${at}`, pick(objects))))
  const replaced = (await directory.create('/old-generation')).capability
  await directory.enter('/new-generation', await system.revoke(replaced))
}

interface View {
  /** What each path shows and allows, without keys. */
  readonly rights: Record<string, unknown>
  readonly capabilities: readonly Capability[]
}

function outcomeOf(system: System, capability: Capability): Promise<string> {
  return system
    .standard(capability)
    .info()
    .then(
      () => 'works',
      (error: unknown) => (isCardumenError(error) ? error.code : assert.fail(error as Error)),
    )
}

async function viewOf(system: System): Promise<View> {
  const rights: Record<string, unknown> = {}
  const capabilities = [system.directory.capability]
  const walk = async (folder: string): Promise<void> => {
    for await (const { name } of system.directory.list(folder || '/')) {
      const path = `${folder}/${name}`
      const { capability } = await system.directory.lookup(path)
      const { keyId: _, ...parts } = Capability.partsOf(capability)
      const outcome = await outcomeOf(system, capability)
      const number = Number(/^n(\d+)$/.exec(name)?.[1])
      const text = number % 6 === 1 ? await system.files.text(path) : undefined
      rights[path] = { parts, outcome, text, masks: await system.directory.getMasks(path) }
      capabilities.push(capability)
      if (number % 6 === 0) await walk(path)
    }
  }
  await walk('')
  const many = await system.directory.lookupMany(['/many/m0', '/many/m98', '/many/m99'])
  for (const [at, found] of many.entries())
    rights[at] = { outcome: await outcomeOf(system, (found ?? assert.fail()).capability) }
  return { rights, capabilities }
}

/** Returns false if the command has ended before it had made more than `writes` writes. */
async function rekeyUntil(location: JoinOptions, writes: number): Promise<boolean> {
  const folder = stateFolderOf(location)
  await using engine = await openEngine(folder, undefined, location)
  let left = writes
  const dying = new Proxy(engine, {
    get(target, name: keyof Engine) {
      const value: unknown = Reflect.get(target, name)
      if (typeof value !== 'function') return value
      return (...args: unknown[]): unknown =>
        name === 'transact' && left-- <= 0 ? Promise.reject(killed) : Reflect.apply(value, target, args)
    },
  })
  await checkStopped(engine)
  try {
    await rekey(dying, { folder, secretPrefixes: [] })
    return false
  } catch (error) {
    if (error !== killed) throw error
    assert.equal(await isRekeyUnfinished(engine), writes > 0)
    return true
  }
}

async function secretsOf({ internals }: System): Promise<string[]> {
  const rows = await entriesBelow(internals.member.engine, 'identity/')
  const keys = rows.filter(({ value }) => value.length === 68).map(({ value }) => value.subarray(32, 64))
  const authority = await internals.member.engine.get('authority')
  return [...keys, ...(authority ? [authority.value] : [])].map((each) => Buffer.from(each).toString('hex'))
}

/** @param stride - unless the run is thorough, only every so many writes get a kill. */
async function check(location: JoinOptions, seed: number, size: number, stride = 1): Promise<void> {
  let system = await member(location)
  try {
    await generate(system, seed, size)
    let before = await viewOf(system)
    const outcomes = new Set(Object.values(before.rights).map((each) => (each as { outcome: string }).outcome))
    assert.ok(outcomes.has('works') && outcomes.has('capability-revoked'), [...outcomes].join())
    for (let writes = 0, wasKilled = true; wasKilled; writes += isThorough ? 1 : stride) {
      const secrets = await secretsOf(system)
      await system.close()
      wasKilled = await rekeyUntil(location, writes)
      if (wasKilled && writes > 0) {
        await assert.rejects(join(location), { code: 'state-in-use', message: /until "cardumen rekey" has finished/ })
        await rekeyUntil(location, writes)
      }
      if (wasKilled) await rekeyUntil(location, Infinity)
      system = await member(location)
      const after = await viewOf(system)
      assert.deepEqual(after.rights, before.rights, `seed ${seed}, killed after ${writes} writes`)
      // A peer that shows many wrong capabilities is throttled.
      for (const old of before.capabilities.filter((_, at) => at < 3 || (at + writes) % 5 === 0))
        assert.equal(await outcomeOf(system, old), 'capability-refused')
      assert.deepEqual(new Set(await secretsOf(system)).intersection(new Set(secrets)), new Set())
      before = after
    }
    await system.files.undelete('/removed')
    assert.equal(await system.files.text('/removed'), 'comes back')
  } finally {
    await system.close()
  }
}

describe('a change of keys keeps all rights and ends all old capabilities, with a kill at every write', () => {
  for (let seed = 1; seed <= (isThorough ? 10 : 1); seed++)
    it(`on SQLite, with the seed ${seed}`, slow, async () => {
      using folder = temporaryFolder()
      await check({ home: folder.path }, seed, isThorough ? 90 : 24)
    })

  it('on PostgreSQL', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    using folder = temporaryFolder()
    await check({ home: folder.path, engine: server.newSystem() }, 11, 6, 4)
  })

  it('on etcd', slowWithEtcd, async () => {
    await using etcd = await startEtcd()
    using folder = temporaryFolder()
    await check({ home: folder.path, engine: etcd.access('shop').address }, 12, 6, 5)
  })
})
