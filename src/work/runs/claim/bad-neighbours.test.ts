/** Runs beside a job that blocks their thread or kills their member, and runs whose module does not load. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../test/support/effort.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import type { ModuleFactory } from '../../../simulator/running/virtual-worker.ts'
import type { Step, StepOptions } from '../../replay/step.ts'
import type { StartOptions } from '../../run-types.ts'

interface Jobs {
  wait(ms: number): void
  /** Computes if the time is negative. */
  inStep(ms: number, options: StepOptions): void
  [once: `once${number}`]: () => void
  compute(ms: number): void
  kill(): void
}

class Stage {
  world!: World
  readonly calls: string[] = []
  /** The members that a run has asked to be killed. */
  readonly killed: string[] = []
  loads = 0
  loadError: Error | undefined

  readonly module: ModuleFactory = ({ clock, name, computer, durableStep }) => {
    this.loads++
    if (this.loadError !== undefined) throw this.loadError
    const wait = (ms: number): Promise<void> => {
      this.calls.push('wait')
      return sleep(clock, ms, undefined)
    }
    const inStep = (ms: number, options: StepOptions): Promise<unknown> => {
      const compute = computer?.()
      return (durableStep as () => Step)()('wait', () => (ms < 0 ? compute?.(-ms) : wait(ms)), options)
    }
    return {
      wait,
      inStep,
      ...Object.fromEntries(
        Array.from({ length: 28 }, (_, index) => [`once${index}`, () => inStep(1_000, { once: true })]),
      ),
      compute: (ms: number) => this.calls.push('compute') && computer?.()(ms),
      kill: () => wait(50).then(() => this.killed.push(name.slice(0, 2)) && new Promise(() => undefined)),
    }
  }

  /** On m4, which only calls. */
  get jobs() {
    return this.world.system('m4').import<Jobs>('file:///jobs.ts')
  }

  count(name: string): number {
    return this.calls.filter((each) => each === name).length
  }
}

function play(director: (stage: Stage) => Promise<void>, workers = ['m1']): Promise<void> {
  const stage = new Stage()
  return playOnHosts(
    (world) => {
      stage.world = world
      // Until m4 has heard of a worker, it would use its own threads.
      return world.sleep(100).then(() => world.on('m4', () => director(stage)))
    },
    {
      program: async (system) => void (workers.includes(system.name) && (await system.offerRun({ threads: 1 }))),
      modules: { 'jobs.ts': stage.module },
    },
  )
}

describe('beside a job that blocks the thread', () => {
  it('a step that misses its time limit keeps its attempt, and the computation goes on', () =>
    play(async (stage) => {
      const run = await stage.jobs.inStep.start(1_000, { timeoutMs: 2_000 })
      await stage.world.sleep(500)
      await Promise.all([stage.jobs.compute(6_000), run.result()])
      assert.deepEqual(stage.calls, ['wait', 'compute', 'wait'])
    }))

  for (const ms of [20_000, Infinity])
    it(`a \`once\` step is not held up, and a plain call waits for up to 30 s (${ms} ms)`, () =>
      play(async (stage) => {
        const run = await stage.jobs.inStep.start(1_000, { once: true })
        const call = stage.jobs.wait(1_000).then(() => 'done', String)
        await stage.world.sleep(500)
        await stage.jobs.compute.start(ms)
        await run.result({ timeoutMs: 2_000 })
        assert.match(await call, ms === Infinity ? /blocked by compute of/ : /^done$/)
        assert.equal(stage.count('wait'), 2)
      }))

  it('functions with `once` steps share threads only beyond the limit', () =>
    play(async (stage) => {
      const names = Array.from({ length: 28 }, (_, index) => `once${index}` as const)
      await Promise.all(names.map(async (name) => (await stage.jobs[name]?.start())?.result()))
      assert.deepEqual([stage.count('wait'), stage.loads], [28, 1 + 25])
    }))

  it('a `once` step is not held up by a run of its own function', () =>
    play(async ({ world, jobs }) => {
      const run = await jobs.inStep.start(1_000, { once: true })
      await world.sleep(500)
      await jobs.inStep.start(-Infinity, { once: true })
      await run.result({ timeoutMs: 2_000 })
    }))

  it('at the limit, `once` steps share threads until their function has blocked one, and then wait and say so', () =>
    play(async (stage) => {
      const { world, jobs } = stage
      const start = (ms: number) => jobs.inStep.start(ms, { once: true })
      await (await start(1)).result()
      const runs = await Promise.all(Array.from({ length: 17 }, () => start(30_000)))
      await world.sleep(500)
      const blocker = await start(-20_000)
      await world.sleep(12_000)
      assert.match((await blocker.describe()).problem ?? '', /has blocked its thread/)
      const problems = await Promise.all(runs.map(async (run) => (await run.describe()).problem))
      assert.equal(problems.filter((problem) => problem?.includes('is blocked by inStep of')).length, 1)
      const late = await start(1)
      await world.sleep(3_000)
      assert.match((await late.describe()).problem ?? '', /waits for a thread of its own/)
      assert.equal(stage.loads, 1 + 17)
      await Promise.all([...runs, blocker, late].map((run) => run.result()))
      assert.equal(stage.count('wait'), 19)
      // The thread that was blocked is replaced if it is the first to become free.
      assert.ok(stage.loads <= 1 + 17 + 1)
    }))

  it('plain calls of the same function wait for their turn', () =>
    play(async (stage) => {
      const startMs = stage.world.nowMs
      await Promise.all([stage.jobs.compute(40_000), stage.jobs.compute(40_000)])
      assert.ok(stage.world.nowMs - startMs >= 80_000)
      assert.equal(stage.count('compute'), 2)
    }))
})

it('only the run that kills its member is stopped for that', slow, () =>
  play(
    async (stage) => {
      const { world, jobs } = stage
      const healthy = await Promise.all([{}, { queue: '/queues/q' }].map((how) => jobs.wait.with(how).start(60_000)))
      const killer = await jobs.kill.start()
      for (let kills = 1; kills <= 5; kills++) {
        await world.until(() => stage.killed.length === kills, { withinMs: 600_000 })
        const member = stage.killed.at(-1) as string
        world.crash(member)
        await world.restart(member)
      }
      await assert.rejects(killer.result(), { code: 'run-stopped', message: /5 times in a row.*m. ended/ })
      await Promise.all(healthy.map((run) => run.result()))
    },
    ['m1', 'm2'],
  ),
)

describe('a run whose module fails to load', () => {
  it('says why, costs few threads, and continues when the cause has passed', () =>
    play(async (stage) => {
      stage.loadError = new Error('refused')
      const runs = []
      for (let count = 0; count < 10; count++) runs.push(await stage.jobs.wait.with({ attempts: 2 }).start(1))
      await stage.world.sleep(40_000)
      assert.partialDeepStrictEqual(await runs[0]?.describe(), { state: 'waiting' })
      assert.match((await runs[0]?.describe())?.problem ?? '', /could not be loaded: refused/)
      assert.ok(stage.loads < 30, `${stage.loads} loads`)
      stage.loadError = undefined
      await Promise.all(runs.map((run) => run.result({ timeoutMs: 20_000 })))
    }))

  const cases: readonly (readonly [string, Error, StartOptions, string, number])[] = [
    ['is stopped after seconds if it has no further attempts', new Error('refused'), {}, 'run-stopped', 9_000],
    ['is stopped at once for a syntax error', new SyntaxError('refused'), {}, 'run-stopped', 900],
    ['keeps its deadline', new Error('refused'), { attempts: 2, deadlineMs: 20_000 }, 'timed-out', 21_000],
  ]
  for (const [fact, error, options, code, timeoutMs] of cases)
    it(fact, () =>
      play(async (stage) => {
        stage.loadError = error
        const run = await stage.jobs.wait.with(options).start(1)
        await stage.world.sleep(timeoutMs)
        await assert.rejects(run.result({ timeoutMs: 100 }), { code, message: /refused|missed its deadline/ })
      }),
    )
})
