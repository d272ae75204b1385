/** What a process receives while it awaits results, in a simulated world: `m1` executes the runs, and `m2` awaits them. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { writeRow } from '../../../../test/support/stored-runs.ts'
import { wholeNumber } from '../../../kernel/schemas.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import type { ModuleFactory } from '../../../simulator/running/virtual-worker.ts'
import type { Step } from '../../replay/step.ts'
import type { RunHandle, StartOptions } from '../../run-types.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

type Name = 'echo' | 'receive' | 'steps' | 'emits' | 'sleeps'

const work: ModuleFactory = ({ clock, durableStep }) => {
  const currentStep = durableStep as () => Step
  return {
    echo: (input: number) => input,
    receive: () => currentStep().receive('number', wholeNumber()),
    async emits(count: number) {
      const step = currentStep()
      for (const n of range(count)) await step('step', ({ emit }) => sleep(clock, 300, undefined).then(() => emit(n)))
    },
    async sleeps() {
      const step = currentStep()
      for (const _ of range(10)) await step.sleep('rest', 5_000)
    },
    async steps(count: number) {
      const step = currentStep()
      for (const n of range(count)) await step('step', () => sleep(clock, 100, undefined).then(() => n))
      return count
    },
  }
}

interface Stage {
  readonly world: World
  readonly engine: Engine
  /** Its handle knows no owner, so it waits through the engine. */
  readonly start: (name: Name, key: string, input?: unknown, options?: StartOptions) => Promise<RunHandle>
  /** Resolves when the run `k`, of this many steps, has an owner. */
  readonly startRunning: (steps: number) => Promise<RunHandle>
  /** Has `m1` start and finish runs whose keys begin with this text. */
  readonly finishOthers: (prefix: string) => Promise<unknown>
  /** The waits of `m2` for runs: how many are open, and the keys of those that the store has ended. */
  readonly watches: { open: number; readonly keys: string[] }
  readonly untilOpen: (count: number) => Promise<unknown>
}

function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  type Work = Record<Name, (input: unknown) => unknown>
  const finishOthers = (world: World, prefix: string): Promise<unknown> =>
    world.on('m1', (system) => {
      const { echo } = system.import<Work>('file:///work.ts')
      return Promise.all(range(20).map(async (n) => (await echo.with({ key: prefix + n }).start(n)).result()))
    })
  return playOnHosts(
    (world) =>
      world.on('m2', (system) => {
        const { engine } = system.internals.member
        const module = system.import<Work>('file:///work.ts')
        const watches = observe(engine)
        return test({
          ...{ world, engine, watches },
          untilOpen: (count) => world.until(() => watches.open === count, { withinMs: 5_000 }),
          finishOthers: (prefix) => finishOthers(world, prefix),
          async startRunning(steps) {
            const run = await module.steps.with({ key: 'k' }).start(steps)
            while ((await run.describe()).state !== 'running') await world.sleep(20)
            return system.runs.get('k')
          },
          async start(name, key, input = 0, options = {}) {
            await module[name].with({ ...options, key }).start(input)
            return system.runs.get(key)
          },
        })
      }),
    {
      members: 2,
      program: async (system) => void (system.name === 'm1' && (await system.offerRun({ threads: 1 }))),
      modules: { 'work.ts': work },
    },
  )
}

function observe({ runs }: Engine): Stage['watches'] {
  const watches = { open: 0, keys: [] as string[] }
  const until = runs.until.bind(runs)
  runs.until = async (subject, signal) => {
    if (!('key' in subject)) return await until(subject, signal)
    watches.open++
    await until(subject, signal)
    watches.open--
    if (!signal.aborted) watches.keys.push(subject.key)
  }
  return watches
}

describe('the readers of the events of one run', () => {
  it("read each event once, and the run's row a few times in all", () =>
    play(async ({ world, engine, start, untilOpen }) => {
      const run = await start('emits', 'k', 20)
      const [gets, lists] = [mock.method(engine.runs, 'read').mock, mock.method(engine.runs, 'parts').mock]
      const readers = range(10).map((n) =>
        Array.fromAsync(run.events(), (event) => world.sleep(100 * n).then(() => 'value' in event && event.value)),
      )
      for (const values of await Promise.all(readers)) assert.deepEqual(values, range(20))
      const listings = await Promise.all(lists.calls.flatMap(({ result }) => result ?? []))
      assert.equal(listings.flat().filter(({ name }) => name.includes('/events/')).length, 20)
      const rowReads = gets.callCount()
      assert.ok(rowReads <= 8, `${rowReads} reads`)
      await untilOpen(0)
    }))
})

describe('a process that awaits one run', () => {
  for (const [route, options] of Object.entries({ 'a run': {}, 'a queued job': { queue: '/queues/q' } }))
    it(`receives nothing about others while ${route} waits, even if their keys begin with its key`, () =>
      play(async ({ world, start, finishOthers, watches, untilOpen }) => {
        const run = await start('receive', 'k', 0, options)
        await world.sleep(3_000)
        const results = Promise.all(range(48).map(() => run.result()))
        await untilOpen(48)
        await finishOthers('k')
        assert.deepEqual(watches.keys, [])
        await run.send('number', 7)
        assert.deepEqual(new Set(await results), new Set([7]))
        await untilOpen(0)
      }))

  it('does not read large arguments again each time the run wakes', () =>
    play(async ({ world, engine, start }) => {
      const run = await start('sleeps', 'k', new Uint8Array(50_000))
      await world.sleep(3_000)
      const gets = mock.method(engine.runs, 'read').mock
      await run.result()
      assert.equal(gets.callCount(), 2)
    }))

  it('is woken once for a run of many steps, also as a reader of its events', () =>
    play(async ({ startRunning, finishOthers, watches }) => {
      const run = await startRunning(30)
      const reading = run.events()[Symbol.asyncIterator]().next()
      const [result] = await Promise.all([run.result(), reading, finishOthers('k')])
      assert.equal(result, 30)
      assert.deepEqual(watches.keys, ['k', 'k'])
    }))

  it('learns that the row of a running run was damaged', () =>
    play(async ({ engine, startRunning, untilOpen }) => {
      const told = assert.rejects((await startRunning(1_000)).result(), { code: 'state-damaged' })
      await untilOpen(1)
      await writeRow(engine, rowNameOf('k'), Uint8Array.of(0xc1))
      await told
    }))
})

describe('a process that awaits many runs', () => {
  it('gets each result, and is not woken when others end', () =>
    play(async ({ world, start, finishOthers, watches }) => {
      const [last, ...runs] = await Promise.all(range(48).map((n) => start('receive', `k${n}`)))
      const [lastResult, results] = [last?.result(), Promise.all(runs.map((run) => run.result()))]
      await Promise.all(runs.map((run, n) => run.send('number', n)))
      assert.deepEqual(await results, range(runs.length))
      await finishOthers('first')
      await world.sleep(3_000)
      watches.keys.length = 0
      await finishOthers('second')
      assert.deepEqual(watches.keys, [])
      await last?.send('number', 7)
      assert.equal(await lastResult, 7)
    }))
})
