/** Children that several parents share, under generated interleavings and in single cases, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { isThorough, slow } from '../../../../test/support/effort.ts'
import { type CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { step } from '../../node/imported-step.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../simulator/node/surroundings.ts'
import type { System } from '../../../system/system.ts'
import { defineWork } from '../../functions/interface.ts'
import { sharedCallPrefix } from '../state/shared-calls.ts'

const key = 'convert-a'
const existing = { onConflict: 'use-existing' } as const
const modes = ['call', 'by name', 'twice', 'start', 'start by name', 'start and call', 'race', 'all'] as const
type Mode = (typeof modes)[number]

interface Setup {
  readonly isDeclared?: boolean
  readonly retentionMs?: number | undefined
  /** The child's result has so many further characters. */
  readonly padding?: number
}

function newWorks({ isDeclared = true, retentionMs, padding = 0 }: Setup) {
  /** The notes of the children that have got their word to succeed. */
  const succeeded = new Set<string>()
  const undone: string[] = []
  const functions = {
    async convert(this: void, _id: string, note: string): Promise<string> {
      await step('book', () => note, { undo: () => void undone.push(note) })
      await step.sleep('pause', 5)
      const word = await step.receive('word', z.enum(['succeed', 'fail']))
      await step('convert', () => {
        if (word === 'fail' && !undone.includes(note)) throw new Error('The conversion has failed.')
        succeeded.add(note)
      })
      return note.padEnd(padding)
    },
  }
  const convert = { ...(isDeclared && existing), retentionMs, fromArguments: { key: 'convert-{0}' } } as const
  const files = defineWork('files', functions, { cleanups: 'declared', defaults: { functions: { convert } } })
  const named = defineWork<typeof functions>('files')
  const given = isDeclared ? {} : existing
  const parents = defineWork(
    'parents',
    {
      async parent(mode: Mode, note: string): Promise<string[]> {
        const call = (): Promise<string> => step.with(given).call('convert', files.convert, 'a', note)
        const start = (): Promise<string> => step.with(given).start('start', files.convert, 'a', note)
        if (mode === 'call') return [await call()]
        if (mode === 'by name') return [await step.with({ ...given, key }).call('convert', named.convert, 'a', note)]
        if (mode === 'twice') return await Promise.all([call(), call()])
        if (mode === 'start and call') return [(await Promise.all([call(), start()]))[0]]
        if (mode === 'all') return Object.values(await step.all('all', { one: call, other: call }))
        if (mode === 'race') {
          const stays = call()
          await step.race('race', { call, late: () => step.sleep('late', 30) })
          return [await stays]
        }
        await (mode === 'start' || !isDeclared ? start() : step.start('start', named.convert, 'a', note))
        await step.sleep('linger', 100)
        return []
      },
    },
    { cleanups: 'declared' },
  )
  return { files, named, parents, given, succeeded, undone }
}

type Stage = ReturnType<typeof newWorks> & { readonly world: World; readonly system: System }

async function play(seed: number, setup: Setup, direct: (stage: Stage) => Promise<void>): Promise<void> {
  const works = newWorks(setup)
  const program = async (system: System): Promise<void> => {
    if (system.name !== 'm3') for (const work of [works.files, works.parents]) await system.serve(work)
  }
  const scenario = memberScenario({ name: 'shared-children', members: 3, program }, (world) =>
    world.on('m3', async (system) => {
      for (const member of ['m1', 'm2']) await world.on(member, () => undefined)
      await direct({ ...works, world, system })
    }),
  )
  const report = await scenario.run({ seed, members: 3, durationMs: 600_000, faults: [] }, nodeSurroundings())
  assert.deepEqual(report.violations, [], `seed ${seed}: ${JSON.stringify(report.violations)}`)
}

const unlessGone = recoverWith(undefined, 'run-unknown', 'run-ended', 'run-cancelling', 'step-unknown', 'run-exists')

async function stateOf({ runs }: System, run: string): Promise<string | undefined> {
  return (await runs.get(run).describe().catch(unlessGone))?.state
}

async function callCount({ internals }: System): Promise<number> {
  return (await internals.member.engine.list(sharedCallPrefix)).entries.length
}

async function until(world: World, holds: () => Promise<boolean>): Promise<void> {
  for (let looks = 0; !(await holds()); looks++) {
    assert.ok(looks < 100, `This never holds: ${String(holds)}`)
    await world.sleep(10 * looks)
  }
}

/** Starts parents that call the child, and resolves when all await it. */
async function awaiting({ world, system, parents }: Stage, keys: readonly string[], mode: Mode = 'call') {
  const before = await callCount(system)
  const runs = await Promise.all(keys.map((each) => system.open(parents).parent.with({ key: each }).start(mode, each)))
  await until(world, async () => (await callCount(system)) === before + keys.length)
  return runs
}

async function interleave(stage: Stage, setup: Setup, harmsChild: boolean): Promise<void> {
  const { world, system, parents, given, succeeded, undone } = stage
  const { runs } = system
  const child = runs.get(key)
  const pick = <Item>(items: readonly Item[]): Item => items[world.random.below(items.length)] as Item
  const keys: string[] = []
  /** The parents that were cancelled, or have a deadline. */
  const harmed = new Set<string>()
  const startParent = async (): Promise<void> => {
    const each = `parent-${keys.length}`
    const deadlineMs = pick([Infinity, Infinity, Infinity, 60])
    if (deadlineMs !== Infinity) harmed.add(each)
    keys.push(each)
    await system.open(parents).parent.with({ key: each, deadlineMs }).start(pick(modes), each)
  }
  const ofParents: ((parent: string) => Promise<unknown>)[] = [
    startParent,
    startParent,
    startParent,
    async (parent) => {
      harmed.add(parent)
      await runs.cancel(parent, { descendants: pick([true, false]), force: pick([true, false, false]) })
      // It does not wait for the child.
      await until(world, async () => !['ready', 'running', 'waiting'].includes(String(await stateOf(system, parent))))
    },
    (parent) => runs.get(parent).retry(),
    async (parent) => {
      const fork = await runs.get(parent).fork('convert')
      keys.push(fork.key)
      if (harmed.has(parent)) harmed.add(fork.key)
    },
    (parent) => runs.delete(parent),
    () =>
      system
        .open(pick([stage.files, stage.named]))
        .convert.with(given)
        .start('a', `web-${keys.length}`),
    () => child.send('word', 'succeed'),
    () => runs.delete(key),
    async () => world.inject({ kind: 'crash', member: pick(['m1', 'm2']), how: 'process', atMs: 0, untilMs: 200 }),
    () => world.sleep(pick([100, 100, 25_000])),
  ]
  const ofChild = [() => child.send('word', 'fail'), () => child.cancel(), () => child.retry()]
  const actions = harmsChild ? [...ofParents, ...ofChild] : ofParents
  await startParent()
  for (let count = 0; count < 25; count++) {
    await pick(actions)(pick(keys)).catch(unlessGone)
    await world.sleep(pick([0, 0, 3, 20]))
  }
  await until(world, async () => {
    await child.send('word', 'succeed').catch(unlessGone)
    for await (const { endedAtMs } of runs.list()) if (endedAtMs === undefined) return false
    return (await callCount(system)) === 0
  })
  for (const parent of keys) {
    const description = await runs.get(parent).describe().catch(unlessGone)
    if (description === undefined) continue
    assert.equal(description.owedUndos, undefined)
    const outcome = await runs
      .get<string[]>(parent)
      .result()
      .catch((error: CardumenError) => error)
    if (Array.isArray(outcome)) {
      for (const note of outcome) assert.ok(succeeded.has(note.trim()) && note.length >= (setup.padding ?? 0))
    } else if (!harmed.has(parent) || !['cancelled', 'timed-out'].includes(outcome.code)) {
      assert.ok(harmsChild, `${parent}: ${outcome.message}`)
      assert.match(outcome.message, /The conversion has failed|"convert-a" was cancelled(\.$| without)/)
    }
  }
  if (!harmsChild) assert.deepEqual(undone, [])
}

it('nothing that happens to one parent fails another, and each gets an outcome of the child', async () => {
  for (let seed = 1; seed <= (isThorough ? 120 : 8); seed++) {
    const setup = { isDeclared: seed % 4 < 2, retentionMs: [undefined, 0, 1_000][seed % 3] }
    const sized = { ...setup, padding: seed % 7 === 0 ? 70_000 : 0 }
    await play(seed, sized, (stage) => interleave(stage, sized, seed % 2 === 0))
  }
})

it('more parents than fit into one commit get the result of one execution', slow, () =>
  play(1, { retentionMs: 0 }, async (stage) => {
    const keys = Array.from({ length: 150 }, (_, index) => `parent-${index}`)
    const runs = await awaiting(stage, keys)
    await stage.system.runs.get(key).send('word', 'succeed')
    const results = await Promise.all(runs.map((run) => run.result()))
    assert.deepEqual([...new Set(results.flat())], [...stage.succeeded])
    assert.equal(stage.succeeded.size, 1)
  }),
)

it('a parent gets the outcome of a child that is removed before any worker has seen it', slow, async () => {
  const removals: ((stage: Stage) => Promise<unknown>)[] = [
    ({ system }) => system.runs.delete(key),
    ({ system, files }) => system.open(files).convert.start('a', 'next'),
    ({ world }) => world.sleep(90_000),
  ]
  for (const remove of removals)
    await play(1, { retentionMs: 0 }, async (stage) => {
      const { world, system } = stage
      // The sweep of a new worker could overtake so many deliveries.
      const keys = Array.from({ length: remove === removals.at(-1) ? 140 : 1 }, (_, index) => `parent-${index}`)
      const runs = await awaiting(stage, keys)
      await until(world, async () => (await stateOf(system, key)) === 'waiting')
      for (const member of ['m1', 'm2'])
        world.inject({ kind: 'crash', member, how: 'process', atMs: 0, untilMs: 80_000 })
      await world.sleep(10_000)
      await system.runs.get(key).cancel({ force: true })
      await system.runs.get(key).waiveUndos()
      await remove(stage)
      for (const run of runs) await assert.rejects(run.result(), /"convert-a" was cancelled without cleaning up/)
    })
})

it('the retry of a parent continues a failed child, and a new parent only gets its error', () =>
  play(1, {}, async (stage) => {
    const { system, parents } = stage
    let isBroken = true
    const convert = (): Promise<string> => step('convert', () => (isBroken ? Promise.reject(new Error('no')) : 'yes'))
    const flaky = defineWork('flaky', {
      convert,
      parent: (): Promise<string> => step.with({ ...existing, key: 'flaky' }).call('convert', flaky.convert),
      top: (): Promise<string> => step.call('parent', flaky.parent),
    })
    await system.serve(flaky)
    const first = await system.open(flaky).top.start()
    await assert.rejects(first.result(), /no/)
    isBroken = false
    const second = await system.open(flaky).parent.start()
    await assert.rejects(second.result(), /no/)
    for (const run of [first, second]) assert.deepEqual([await run.retry(), await run.result()], [true, 'yes'])

    const [one] = await awaiting(stage, ['one'])
    await system.runs.get(key).cancel()
    await assert.rejects(Promise.resolve(one?.result()), /"convert-a" was cancelled/)
    await one?.retry()
    await assert.rejects(Promise.resolve(one?.result()), /"convert-a" was cancelled/)
    await assert.rejects(system.open(parents).parent('call', 'two'), /"convert-a" was cancelled/)
  }))

it('a cancelled parent awaits the same child again when it is retried', () =>
  play(1, {}, async (stage) => {
    const { world, system } = stage
    const runs = await awaiting(stage, ['one'])
    runs.push(...(await awaiting(stage, ['two'], 'by name')))
    await system.runs.cancel(['one', 'two'], { descendants: true })
    for (const run of runs) await assert.rejects(run.result(), { code: 'cancelled' })
    assert.equal(await callCount(system), 0)
    for (const run of runs) assert.equal(await run.retry(), true)
    await until(world, async () => (await callCount(system)) === 2)
    await system.runs.get(key).send('word', 'succeed')
    for (const run of runs) assert.deepEqual(await run.result(), ['one'])
    assert.deepEqual(await system.runs.delete('one'), { deleted: 1, kept: [{ key, reason: 'shared' }] })
  }))

it('parents that are cancelled together with their shared child do not take that for a failure', slow, () =>
  play(1, {}, async ({ world, system }) => {
    const chain = defineWork('chain', {
      child: (): void => undefined,
      parent: (): Promise<void> => step.with({ ...existing, key, delayMs: 60_000 }).call('child', chain.child),
    })
    await system.serve(chain)
    // So many are cancelled in several rounds.
    const parents = Array.from({ length: 200 }, (_, index) => `parent-${index}`)
    await Promise.all(parents.map((each) => system.open(chain).parent.with({ key: each }).start()))
    await until(world, async () => (await callCount(system)) === parents.length)
    await system.runs.cancel([key, ...parents])
    for (const each of parents) await assert.rejects(system.runs.get(each).result(), { code: 'cancelled' })
    for (const each of parents) assert.equal(await stateOf(system, each), 'cancelled', each)
  }),
)

it('a child is shared only if each step says so, and only with its own function', () =>
  play(1, { isDeclared: false }, async (stage) => {
    const { world, system, files } = stage
    const others = defineWork('others', {
      own: (id: string): Promise<string> => step.call('convert', files.convert, id, 'one'),
      share: (id: string): Promise<string> => step.with(existing).call('convert', files.convert, id, 'one'),
      other: (): Promise<unknown> => step.with({ ...existing, key }).call('own', others.own, 'a'),
    })
    await system.serve(others)
    const { own, share, other } = system.open(others)
    await awaiting(stage, ['one'])
    await own.start('b')
    await until(world, async () => (await stateOf(system, 'convert-b')) !== undefined)
    for (const call of [() => own('a'), other, () => share('b')]) await assert.rejects(call(), /cannot start "convert-/)
  }))

it('a start follows the onConflict of the current declaration, unless it gives its own', () =>
  play(1, { isDeclared: false }, async ({ world, system, named }) => {
    const { convert } = system.open(named)
    await convert.start('a', 'one')
    await assert.rejects(convert.with({ key }).start('a', 'two'), { code: 'run-exists' })
    const { files } = newWorks({})
    await world.on('m1', (each) => each.serve(files))
    for (const each of [convert.with({ key }), convert, system.open(files).convert]) {
      assert.equal((await each.start('a', 'two')).isNew, false)
      await assert.rejects(each.with({ onConflict: 'fail' }).start('a', 'two'), { code: 'run-exists' })
    }
  }))

it('runs that await each other say so', () =>
  play(1, {}, async ({ world, system }) => {
    const ring = defineWork('ring', {
      link: (own: string, next: string): Promise<void> =>
        step.with({ ...existing, key: next }).call('next', ring.link, next, own),
    })
    await system.serve(ring)
    const run = await system.open(ring).link.with({ key: 'left' }).start('left', 'right')
    await until(world, async () => (await run.describe()).problem?.includes('waits for itself') === true)
  }))

it('the order of fields does not count for a start or a child, also in large arguments', () =>
  play(1, {}, async ({ system }) => {
    const scans = defineWork('scans', {
      scan: (file: { id: string; text: string }): string => Object.keys(file).join(),
      parent: (id: string, text: string): Promise<string> =>
        step.with({ key: id }).call('scan', scans.scan, { text, id }),
    })
    await system.serve(scans)
    for (const text of ['x', 'x'.repeat(70_000)]) {
      const id = `scan-${text.length}`
      const scan = system.open(scans).scan.with({ key: id })
      const results = [await scan({ id, text }), await scan({ text, id }), await system.open(scans).parent(id, text)]
      assert.deepEqual(results, ['id,text', 'id,text', 'id,text'])
      await assert.rejects(scan({ text: text.replace('x', 'y'), id }), { code: 'run-exists' })
    }
  }))
