/** Collection in a simulated world: what keeps a file, and what a pass may do when things go wrong. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { firstCaseOnly, slow } from '../../../../test/support/effort.ts'
import { signalSource } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { defineService } from '../../../kernel/service.ts'
import type { Engine, WatchBatch } from '../../../platform/engine.ts'
import { surroundings } from '../../../simulator/members/fixtures/on-hosts.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import { planOf } from '../../../simulator/search/seed-plans.ts'
import { type ContentReference, inlineBytesMax } from '../../../core/contents/interface.ts'
import type { System } from '../../../system/system.ts'
import { defineTopic } from '../../../coordination/topics/interface.ts'
import { collect, newFileMs } from './collection-pass.ts'
import { collectFully, exists, graceMs, listed, play, removedFile } from './fixtures/passes.ts'
import { ObjectMarks } from './object-marks.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import { graceMsDefault } from '../../../core/contents/interface.ts'
import { readRow, setGraceMs } from './rows.ts'
import { checkEveryMs, firstCheckMs, offerUpkeep, passEveryMs } from './offer-upkeep.ts'
import { usageOf } from './file-usage.ts'

const caseOptions = firstCaseOnly()

const capability = z.instanceof(Capability)
const Box = defineService('box', { put: { input: capability } }, { state: z.object({ file: capability.optional() }) })
const work = (system: System) => system.import<{ work: (value: unknown) => void }>('file:///work.ts').work
const withWork = { members: 1, hosts: 1, sites: 1, modules: { 'work.ts': () => ({ work: () => undefined }) } }
const none = new Uint8Array(0)

async function holdLarge(
  { internals: { contents, member } }: System,
  mention: Uint8Array,
  at = 0,
): Promise<ContentReference> {
  const bytes = new Uint8Array(at + inlineBytesMax + 1)
  bytes.set(mention, at)
  await member.engine.put('holder', none)
  return await contents.storeFile(bytes, 'holder')
}

/** Calls `onStep` before each read of a page and each transaction of the member's engine, until it returns true. */
function beforeSteps(engine: Engine, onStep: (step: number, isDeletion: boolean) => Promise<boolean> | boolean): void {
  let [step, isOver] = [0, false]
  const before = async (isDeletion: boolean): Promise<void> => {
    if (isOver) return
    isOver = true
    isOver = await onStep(step++, isDeletion)
  }
  const [list, transact] = [engine.list.bind(engine), engine.transact.bind(engine)]
  engine.list = (...given) => before(false).then(() => list(...given))
  engine.transact = (transaction) =>
    before(transaction.then.some(({ kind, key }) => kind === 'delete' && key.startsWith('file/'))).then(() =>
      transact(transaction),
    )
}

describe('a file is kept by', () => {
  const namings: Record<string, (system: System, file: Capability) => Promise<unknown>> = {
    'a row that gives no rights': ({ directory }, file) => directory.enter('/row', file, { masks: [] }),
    'a narrowed capability': ({ directory }, file) => directory.enter('/row', file.restrict({ rights: 'read' })),
    'a run': (system, file) => work(system).start(file),
    'a large argument of a run': (system, file) => work(system).start(['x'.repeat(inlineBytesMax), file]),
    'a queued job': async (system, file) => {
      const queue = system.queue('/queue')
      await queue.pause()
      await work(system)
        .with({ queue })
        .start(new Map([[1, file]]))
    },
    'an object': async (system, file) => {
      await system.serve(Box, { put: (given, { state }) => void (state.file = given) })
      await system.open(Box, '/box').put(file)
    },
    'the capabilities of a kept service': (system, file) =>
      system.keep('/service', 'file:///work.ts', { capabilities: { file } }),
    'a message, as text': async (system, file) => {
      await system.publish(defineTopic('notes', z.string()), `see ${Capability.toText(file)}.`)
    },
    'a held value such as a module, across two blocks': (system, file) =>
      holdLarge(system, toUtf8(Capability.toText(file)), 1_048_576 - 30),
    'a removed directory that a run names': async (system, file) => {
      const outer = await system.directory.create('/outer')
      await (await outer.create('inner')).enter('file', file)
      await work(system).start(outer.capability)
      await system.directory.remove('/outer')
    },
  }
  for (const [what, name] of Object.entries(namings))
    it(what, () =>
      play(async (system) => {
        const [file, other] = [await removedFile(system, 'file'), await removedFile(system, 'other')]
        await name(system, file)
        await collectFully(system)
        assert.deepEqual([await exists(system, file), await exists(system, other)], [true, false])
      }, withWork),
    )

  it('having been created without a path, until it gets one', () =>
    play(async (system, world) => {
      const { files } = system
      const { capability: file } = await files.create('invoice')
      const { capability: older } = await files.create('older')
      await (await system.internals.files.store()).records.change(objectIn(older), { isKept: undefined })
      const { capability: copy } = await files.copy(file, '/copy')
      await assert.rejects(files.link('/copy', file, { expected: 'absent' }), { code: 'name-clash' })
      await files.remove('/copy')
      world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: newFileMs })
      await system.sleep(1)
      await collectFully(system)
      assert.deepEqual(await Promise.all([file, older, copy].map((each) => exists(system, each))), [true, true, false])
      await files.link('/named', file)
      await files.remove('/named')
      await collectFully(system)
      assert.equal(await exists(system, file), false)
    }))

  it('being new, and by a touch', () =>
    play(async (system, world) => {
      const { capability: file } = await system.files.create('new', { temporary: true })
      await collectFully(system)
      world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: newFileMs })
      await system.sleep(1)
      assert.equal((await collect(system.internals)).condemned.files, 1)
      await system.files.touch(file)
      assert.equal((await collectFully(system)).kept.files, 1)
    }))
})

describe('a pass', () => {
  it('gives back the bytes on every host, also of removed directories in a cycle', () =>
    play(async (system, world) => {
      const { files, directory } = system
      const { digest } = await files.put('/stays', 'shared')
      await files.put('/a/b/same', 'shared', { parents: true })
      await files.put('/a/b/file', 'goes')
      await directory.enter('/a/b/up', (await directory.lookup('/a')).capability)
      await directory.remove('/a')
      assert.deepEqual((await collectFully(system)).deleted, { files: 2, bytes: 10 })
      const left: string[] = []
      for (const name of ['m1', 'm2', 'm3']) {
        await world.on(name, ({ internals: { contents } }) => contents.upkeep())
        left.push(...(await world.system(name).internals.contents.files.list()))
      }
      assert.deepEqual(left, [digest, digest])
      assert.deepEqual((await system.internals.member.engine.list('removed/')).entries, [])
    }, {}))

  it('changes no file in a dry run, and reprieves one that is named again', () =>
    play(async (system) => {
      const file = await removedFile(system, 'file')
      const seen: string[] = []
      const look = () =>
        collect(system.internals, { dryRun: true, onFile: ({ fate, path }) => seen.push(`${fate} ${path}`) })
      for (const step of [look, look, () => collect(system.internals), look, () => system.sleep(graceMs), look])
        await step()
      await system.directory.enter('/again', file)
      await look()
      const fates = ['condemned', 'condemned', 'waiting', 'deleted', 'reprieved']
      assert.deepEqual(
        seen,
        fates.map((fate) => `${fate} /file`),
      )
    }))

  it('changes nothing while a large value cannot be read', () =>
    play(async (system) => {
      const old = await removedFile(system, 'old')
      await collect(system.internals)
      await system.sleep(graceMs)
      await removedFile(system, 'young')
      await system.internals.contents.files.remove((await holdLarge(system, none)).digest)
      await assert.rejects(collect(system.internals), { code: 'content-missing', message: /row holder/ })
      assert.equal(await exists(system, old), true)
      await system.internals.member.engine.delete('holder')
      const { condemned, deleted } = await collect(system.internals)
      assert.deepEqual([condemned.files, deleted.files], [1, 1])
    }))

  for (const how of ['interrupted', 'killed'] as const)
    it(`loses nothing if it is ${how} at any step, and the next ones finish its work`, caseOptions(), async () => {
      for (let last = 0, isComplete = false; !isComplete; last++)
        await play(async (system, world) => {
          await system.files.put('/folder/stays', 'stays', { parents: true })
          const file = await removedFile(system, 'file')
          await collect(system.internals)
          await system.sleep(graceMs)
          const source = signalSource()
          let hasDeleted = false
          beforeSteps(world.system('m2').internals.member.engine, (step, isDeletion) => {
            hasDeleted ||= isDeletion
            if (step === last && how === 'killed') world.crash('m2')
            else if (step === last) source.abort()
            return step === last
          })
          await world.on('m2', (other) => collect(other.internals, { signal: source.signal })).catch(() => undefined)
          if (!hasDeleted) assert.equal(await exists(system, file), true)
          isComplete = !source.signal.aborted && world.isUp('m2')
          await collectFully(system)
          assert.deepEqual([await exists(system, file), await system.files.text('/folder/stays')], [false, 'stays'])
        })
    })

  for (const meanwhile of ['its lease ends', 'the file is linked'] as const)
    it(`deletes nothing after a stop between deciding and writing, if ${meanwhile}`, () =>
      play(async (system, world) => {
        const file = await removedFile(system, 'file')
        const other = world.system('m2')
        await world.on('m2', () => collect(other.internals))
        await system.sleep(graceMs)
        let wasStopped = false
        beforeSteps(other.internals.member.engine, async (_, isDeletion) => {
          if (!isDeletion) return false
          if (meanwhile === 'the file is linked') await world.on('m1', () => system.files.link('/again', file))
          else await world.on('m1', () => system.internals.member.engine.delete('file-upkeep/collector'))
          return (wasStopped = true)
        })
        const outcome = await world
          .on('m2', () => collect(other.internals))
          .then(({ deleted }) => deleted.files, String)
        assert.match(String(outcome), meanwhile === 'its lease ends' ? /no longer the owner/ : /^0$/)
        assert.deepEqual([wasStopped, await exists(system, file)], [true, true])
      }))

  it('does not end a grace because clocks jump, or differ between members', () =>
    play(async (system, world) => {
      await setGraceMs(system.internals.member.engine, graceMsDefault)
      const file = await removedFile(system, 'file')
      await collect(system.internals)
      world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: 50 * graceMsDefault })
      await system.sleep(1)
      for (const name of ['m1', 'm2', 'm1', 'm2', 'm1', 'm2', 'm1'])
        await world.on(name, (each) => collect(each.internals))
      assert.equal(await exists(system, file), true)
      await assert.rejects(setGraceMs(system.internals.member.engine, Number.NaN), { code: 'option-invalid' })
    }))

  it('misses no file that leaves a directory which only the late watch has led to', () =>
    play(async (system, world) => {
      const folder = await system.directory.create('/folder')
      const { capability: file } = await system.files.put('/folder/file', 'moves')
      await system.directory.remove('/folder')
      const { engine } = world.system('m2').internals.member
      const [watch, list, transact] = [
        engine.watch.bind(engine),
        engine.list.bind(engine),
        engine.transact.bind(engine),
      ]
      const isBarrier = ({ key }: { readonly key: string }): boolean => key.endsWith('/barrier')
      let [barriers, hasMoved] = [0, false]
      engine.watch = async function* (prefix, options) {
        const late: WatchBatch[] = []
        for await (const batch of watch(prefix, options)) {
          late.push(batch)
          if (prefix !== '' || batch.changes.some(isBarrier)) yield* late.splice(0)
        }
      }
      engine.transact = async (transaction) => {
        if (transaction.then.some(isBarrier) && barriers++ === 0)
          await system.internals.member.engine.put('folder', Capability.toBytes(folder.capability))
        return await transact(transaction)
      }
      engine.list = async (prefix, options) => {
        if (barriers > 0 && prefix.startsWith('row/') && !hasMoved) {
          hasMoved = true
          await system.internals.member.engine.put('named', Capability.toBytes(file))
          await world.on('m1', () => folder.remove('file'))
        }
        return await list(prefix, options)
      }
      assert.deepEqual([(await world.on('m2', (other) => collect(other.internals))).kept.files, hasMoved], [1, true])
    }))

  it('misses no capability that moves between rows, directories and large values during the scan', slow, async () => {
    const scenario = memberScenario({ name: 'moves', members: 2 }, (world) =>
      world.on('m1', async (system) => {
        const {
          directory,
          internals: { contents, member },
        } = system
        await setGraceMs(member.engine, graceMs)
        const folder = await directory.create('/moving')
        await system.files.put('/moving/file', 'moves')
        await directory.remove('/moving')
        for (const name of ['a', 'm', 'z']) await directory.create(name)
        const bytes = Capability.toBytes(folder.capability)
        const take = async (location: string): Promise<() => Promise<unknown>> => {
          if (location.startsWith('/')) {
            await directory.enter(location, folder.capability)
            return () => directory.remove(location)
          }
          if (location === 'holder') {
            const { digest } = await holdLarge(system, bytes)
            return () => member.engine.delete(`content/${digest}/holder`).then(() => contents.files.remove(digest))
          }
          await member.engine.put(location, bytes)
          return () => member.engine.delete(location)
        }
        const locations = ['/a/x', '/m/x', '/z/x', 'holder', 'a-row', 'z-row']
        let at = world.random.below(locations.length)
        let leave = await take(locations[at] ?? '')
        const move = async (): Promise<void> => {
          at = (at + 1 + world.random.below(locations.length - 1)) % locations.length
          const next = await take(locations[at] ?? '')
          await leave()
          leave = next
        }
        beforeSteps(world.system('m2').internals.member.engine, async () => {
          if (world.random.below(2) === 0) await world.on('m1', move)
          return false
        })
        for (let pass = 0; pass < 3; pass++)
          assert.deepEqual((await world.on('m2', (other) => collect(other.internals))).kept, { files: 1, bytes: 5 })
      }),
    )
    for (let seed = 1; seed <= 25; seed++)
      assert.deepEqual((await scenario.run(planOf(scenario, seed, { faults: 'none' }), surroundings)).violations, [])
  })
})

describe('the service', () => {
  it('collects by itself, and another member goes on after a death', () =>
    play(
      async (system, world) => {
        const file = await world.on('m2', (other) => removedFile(other, 'file'))
        await system.sleep(firstCheckMs + 1_000)
        assert.equal(
          (await readRow(system.internals.member.engine, 'collected'))?.address,
          world.system('m2').internals.member.address,
        )
        await system.internals.files.store()
        world.crash('m2')
        world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: passEveryMs })
        await system.sleep(firstCheckMs + 1_000)
        assert.equal(
          (await readRow(system.internals.member.engine, 'collected'))?.address,
          system.internals.member.address,
        )
        world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: passEveryMs })
        await system.sleep(checkEveryMs)
        assert.equal(await exists(system, file), false)
      },
      { members: 2, hosts: 1, sites: 1 },
    ))

  it('repairs once soon after a host is lost, while a scan is stuck, and again if the repairer dies', () =>
    play(async (system, world) => {
      await system.internals.member.engine.put('file-upkeep/collector', none)
      const repairers: string[] = []
      let takesMs = 0
      for (const name of ['m3', 'm4'])
        await world.on(name, (each) => {
          const repair = async (): Promise<boolean> => {
            repairers.push(name)
            await each.sleep(takesMs)
            return true
          }
          void offerUpkeep(each.internals, { repair })
        })
      await system.sleep(firstCheckMs + 1_000)
      assert.equal(repairers.splice(0).length, 1)
      takesMs = 2_000
      world.crash('m2', 'machine')
      await world.until(() => repairers.length === 1, { withinMs: 30_000 })
      world.crash(repairers[0] ?? '')
      await world.until(() => repairers.length === 2, { withinMs: 30_000 })
    }, {}))
})

describe('usage', () => {
  it('counts sizes, lifetimes, sharing, and the reads and writes of members that have left', () =>
    play(async (system, world) => {
      await world.on('m2', async (other) => {
        const { capability: file } = await other.files.put('/small', 'small')
        await other.files.link('/link', file)
        await other.files.put('/large', new Uint8Array(2_000))
        await other.sleep(2_000)
        await other.files.put('/large', new Uint8Array(2_000))
        for (let read = 0; read < 6; read++) await other.files.read('/small')
        await (await other.internals.files.store()).close()
      })
      const { sizes, lifetimes, names, contents, unnamed, reads, writes } = await usageOf(system.internals)
      const firstTwo = [sizes, lifetimes, names].map((buckets) => buckets.slice(0, 2).map(({ files }) => files))
      assert.deepEqual(firstTwo.flat(), [1, 1, 0, 1, 1, 1])
      assert.deepEqual([contents, unnamed.files, reads, writes], [{ count: 2, bytes: 2_005, shared: 1 }, 1, 6, 3])
      assert.equal((await listed(system.files.deleted())).length, 1)
    }))
})

describe('the marks of objects', () => {
  it('survive growing, for numbers that differ only in their high bits', () => {
    const marks = new ObjectMarks()
    const objects = Array.from({ length: 20_000 }, (_, index) => index * 2 ** 33)
    objects.forEach((object, index) => marks.set(object, 1 + (index % 255)))
    assert.ok(objects.every((object, index) => marks.get(object) === 1 + (index % 255)))
    assert.equal(marks.get(7), 0)
  })
})
