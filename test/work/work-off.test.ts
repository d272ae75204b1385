/**
 * `system.workOff` in a simulated world. The rule: it does everything that a permanent worker would do now, hands back what
 * it cannot finish in time, and says when there will be more.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { overdueProblems } from '../../src/admin/problems/on-demand.ts'
import { queueProblems, runProblems, scheduleProblems } from '../../src/admin/problems/work-problems.ts'
import { defineWork, type FailedRun, step, type System, type WorkedOff } from '../../src/cardumen.ts'
import type { Planned } from '../../src/work/schedules/interface.ts'
import { pauseWork } from '../../src/core/members/work-pause.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { tolerate } from '../../src/simulator/runs/system-run.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

type Action =
  | { readonly kind: 'step' | 'sleep' | 'flaky'; readonly ms: number }
  | { readonly kind: 'receive' | 'fail' }
  | { readonly kind: 'child' | 'shared child'; readonly actions: readonly Action[] }

const workers = ['w1', 'w2']

function functionsOf(system: System, effects: string[]) {
  const functions = {
    async flow(this: void, actions: readonly Action[]): Promise<unknown[]> {
      const { key } = step.run
      const results: unknown[] = []
      for (const [at, action] of actions.entries()) {
        const name = `${action.kind} ${at}`
        if (action.kind === 'step')
          await step(name, ({ signal }) =>
            system.sleep(action.ms, { signal }).then(() => effects.push(`${key} ${name}`) > 0),
          )
        else if (action.kind === 'sleep') await step.sleep(name, action.ms)
        else if (action.kind === 'flaky')
          await step(name, ({ attempt }) => assert.ok(attempt > 1), { attempts: 3, backoff: { initialMs: action.ms } })
        else if (action.kind === 'receive') results.push(await step.receive('go', z.string()))
        else if (action.kind === 'fail') throw new Error('It fails.')
        else if ('actions' in action) {
          const onConflict = action.kind === 'child' ? 'fail' : 'use-existing'
          results.push(await step.with({ key: `${key}.${at}`, onConflict }).call(name, functions.flow, action.actions))
        }
      }
      return results
    },
    handle: (_: unknown, { key }: FailedRun): void => void effects.push(`${key} handled`),
    async tick(this: void, ms: number, { plannedAtMs }: Planned): Promise<void> {
      await step.sleep('rest', ms)
      await step('note', () => void effects.push(`tick ${plannedAtMs}`))
    },
  }
  return functions
}

const shop = defineWork<ReturnType<typeof functionsOf>>('shop')

/** The member `app` only calls. The workers live only while they are asked to. */
class Bed {
  readonly world: World
  readonly app: System
  readonly effects: string[] = []
  /** What each life of a worker does after `serve`. */
  afterServe: ((system: System) => Promise<unknown>) | undefined

  constructor(world: World) {
    this.world = world
    this.app = world.system('app')
  }

  get nowMs(): number {
    return this.app.clock.wallMs()
  }

  start(key: string, actions: readonly Action[], options = {}): Promise<unknown> {
    return this.world.on('app', (app) =>
      app
        .open(shop)
        .flow.with({ key, ...options })
        .start(actions),
    )
  }

  describe(key: string) {
    return this.world.on('app', (app) => app.runs.get(key).describe())
  }

  async serve(name = 'w1'): Promise<System> {
    const system = await this.world.restart(name)
    const defaults = { functions: { flow: { onFailure: 'handle' } } } as const
    const work = defineWork('shop', functionsOf(system, this.effects), { defaults })
    await this.world.on(name, () => system.serve(work, { concurrency: 3 }))
    await this.world.on(name, () => this.afterServe?.(system))
    return system
  }

  /** One short life, which must answer in time and have left by then. */
  async workOff(forMs: number, name = 'w1'): Promise<WorkedOff> {
    const system = await this.serve(name)
    const beganMs = this.nowMs
    const answer = await this.world.on(name, () => system.workOff({ forMs }))
    assert.ok(this.nowMs - beganMs <= forMs, `It has answered after ${this.nowMs - beganMs} of ${forMs} ms.`)
    assert.equal(
      await this.world.on('app', ({ internals }) => internals.member.engine.get(`member/${name}`)),
      undefined,
    )
    this.world.crash(name)
    return answer
  }
}

function play(director: (bed: Bed) => Promise<void>): Promise<void> {
  return playOnHosts(
    async (world) => {
      for (const name of workers) {
        await world.on(name, (system) => system.close())
        world.crash(name)
      }
      await director(new Bed(world))
    },
    { members: ['app', ...workers], durationMs: 7_200_000 },
  )
}

const waitMs = fc.constantFrom(1, 300, 4_000, 45_000, 200_000)
const simpleAction = fc.oneof(
  fc.record({ kind: fc.constant('step' as const), ms: fc.constantFrom(0, 40, 700) }),
  fc.record({ kind: fc.constantFrom('sleep' as const, 'flaky' as const), ms: waitMs }),
)
const failure = fc.constant({ kind: 'fail' as const })
const action = fc.oneof(
  { weight: 6, arbitrary: simpleAction },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom('child' as const, 'shared child' as const),
      actions: fc.array(simpleAction, { maxLength: 2 }),
    }),
  },
  { weight: 1, arbitrary: failure },
)
const application = fc.record({
  runs: fc.array(
    fc.record({
      actions: fc.array(action, { maxLength: 4 }),
      delayMs: fc.option(waitMs, { nil: undefined, freq: 2 }),
      queue: fc.constantFrom(undefined, '/queues/narrow', '/queues/slow'),
      /** `overdue`: it is in a paused queue until its deadline. */
      end: fc.constantFrom('plain', 'plain', 'approved', 'overdue'),
    }),
    { minLength: 1, maxLength: 6 },
  ),
  schedule: fc.option(
    fc.record({
      every: fc.constantFrom(2_000, 70_000),
      restMs: fc.constantFrom(1, 90_000),
      missed: fc.constantFrom('none' as const, 'once' as const, 'all' as const),
      overlap: fc.constantFrom('allow' as const, 'queue' as const),
    }),
    { nil: undefined, freq: 2 },
  ),
})
type Application = typeof application extends fc.Arbitrary<infer Value> ? Value : never

/** @param work - resolves when the workers have done all that needs no further start or message. */
async function resultsOf(bed: Bed, { runs, schedule }: Application, work: () => Promise<void>) {
  const { world } = bed
  await work()
  await world.on('app', async (app) => {
    await app.queue('/queues/narrow', { concurrency: 1 }).describe()
    await app.queue('/queues/slow', { rate: { calls: 1, perMs: 20_000 } }).describe()
    await app.queue('/queues/paused').pause()
    if (schedule === undefined) return
    const { every, restMs, ...options } = schedule
    await app.schedule('/schedules/tick', { every }, app.open(shop).tick, { ...options, args: [restMs], runsMax: 3 })
  })
  for (const [at, { actions, end, ...options }] of runs.entries())
    await bed.start(`run-${at}`, end === 'approved' ? [{ kind: 'receive' }, ...actions] : actions, {
      ...options,
      ...(end === 'overdue' && { queue: '/queues/paused', deadlineMs: 30_000 }),
    })
  await work()
  for (const [at, { end }] of runs.entries())
    if (end === 'approved') await world.on('app', (app) => app.runs.get(`run-${at}`).send('go', 'yes'))
  await work()
  const ends = await Promise.all(runs.map((_, at) => bed.describe(`run-${at}`)))
  const ticks = [...new Set(bed.effects.filter((each) => each.startsWith('tick')))].map((each) => Number(each.slice(5)))
  return {
    ends: ends.map(({ state, result, problem }) => ({ state, result, problem })),
    effects: bed.effects.filter((each) => !each.startsWith('tick')).toSorted(),
    ticks: ticks.map((atMs) => atMs - Math.min(...ticks)).toSorted((left, right) => left - right),
  }
}

type Results = Awaited<ReturnType<typeof resultsOf>>

async function withPermanentWorker(given: Application): Promise<Results> {
  let results: Results | undefined
  await play(async (bed) => {
    await bed.serve()
    const isBusy = (app: System): Promise<boolean> =>
      app.internals.member.engine.runs
        .find({ states: ['ready', 'running', 'waiting'] }, { by: 'key', runsMax: 100 })
        .then((found) => found.some(({ facts }) => facts.state !== 'waiting' || facts.dueMs !== undefined))
    let calls = 0
    results = await resultsOf(bed, given, async () => {
      if (++calls === 2) await bed.world.sleep(4 * (given.schedule?.every ?? 0))
      // Twice, since a shared child's outcome is delivered a moment after its end.
      for (let quiet = 0; quiet < 2; await bed.world.sleep(2_000))
        quiet = (await bed.world.on('app', isBusy)) ? 0 : quiet + 1
    })
  })
  return results ?? assert.fail()
}

/** No cron helps: a worker comes only after the application has done something, and when the last one has said so. */
async function withShortWorkers(given: Application, forMs: number, killsAfterMs: readonly number[]): Promise<Results> {
  let results: Results | undefined
  await play(async (bed) => {
    const kills = [...killsAfterMs]
    let calls = 0
    const killOne = async (afterMs: number): Promise<void> => {
      const system = await bed.serve('w2')
      const life = bed.world.on('w2', () => system.workOff({ forMs })).catch(tolerate)
      await bed.world.sleep(afterMs)
      bed.world.crash('w2', 'machine')
      await life
    }
    results = await resultsOf(bed, given, async () => {
      const afterMs = ++calls > 1 ? kills.pop() : undefined
      if (afterMs !== undefined) await killOne(afterMs)
      for (let lives = 0; ; lives++) {
        assert.ok(lives < 200, 'The work never ends.')
        const { isIdle, nextAtMs } = await bed.workOff(forMs)
        if (nextAtMs === undefined) return assert.ok(isIdle)
        await bed.world.sleep(Math.max(0, nextAtMs - bed.nowMs) + 500)
      }
    })
  })
  return results ?? assert.fail()
}

describe('workers that are called only when the last one has said so', () => {
  const forMs = fc.constantFrom(4_000, 15_000, 50_000)
  const numRuns = isThorough ? 60 : 3

  it('have the results and the effects of a permanent worker', () =>
    fc.assert(
      fc.property(application, forMs, async (given, ms) => {
        assert.deepEqual(await withShortWorkers(given, ms, []), await withPermanentWorker(given))
      }),
      { numRuns, endOnFailure: true },
    ))

  it('have its results, and each effect at least once, if some are killed', () =>
    fc.assert(
      fc.property(
        application,
        forMs,
        fc.array(fc.nat(800), { minLength: 2, maxLength: 2 }),
        async (given, ms, kills) => {
          const { effects, ...rest } = await withShortWorkers(given, ms, kills)
          assert.deepEqual({ ...rest, effects: [...new Set(effects)] }, await withPermanentWorker(given))
        },
      ),
      { numRuns, endOnFailure: true },
    ))
})

describe('workOff', () => {
  it('answers at once where there is nothing to do', () =>
    play(async (bed) => {
      const beganMs = bed.nowMs
      assert.deepEqual(await bed.workOff(50_000), { isIdle: true, nextAtMs: undefined })
      assert.ok(bed.nowMs - beganMs < 1_000)
    }))

  it('waits for a sleep that ends in its time, and names the end of a later one', () =>
    play(async (bed) => {
      await bed.start('short', [{ kind: 'sleep', ms: 30_000 }])
      await bed.start('long', [{ kind: 'sleep', ms: 45_000 }])
      const { isIdle, nextAtMs = 0 } = await bed.workOff(50_000)
      assert.deepEqual([isIdle, (await bed.describe('short')).state], [true, 'done'])
      assert.ok(Math.abs(nextAtMs - ((await bed.describe('long')).wakeAtMs ?? 0)) <= 1)
    }))

  for (const [what, pause] of [
    ['a queue', (app: System) => app.queue('/queues/q').pause()],
    ['all work', (app: System) => pauseWork(app.internals.member)],
  ] as const)
    it(`is idle during a pause of ${what}`, () =>
      play(async (bed) => {
        await bed.start('a', [], { queue: '/queues/q' })
        await bed.world.on<unknown>('app', pause)
        assert.deepEqual(await bed.workOff(5_000), { isIdle: true, nextAtMs: undefined })
        assert.equal((await bed.describe('a')).state, 'ready')
      }))

  it('names the deadline of a run that cannot begin, and enforces it then', () =>
    play(async (bed) => {
      await bed.world.on('app', (app) => app.queue('/queues/q').pause())
      await bed.start('a', [], { queue: '/queues/q', deadlineMs: 30_000 })
      const { nextAtMs = 0 } = await bed.workOff(2_000)
      assert.equal(nextAtMs, Math.ceil((await bed.describe('a')).deadlineAtMs ?? 0))
      await bed.world.sleep(nextAtMs - bed.nowMs)
      assert.deepEqual(await bed.workOff(2_000), { isIdle: true, nextAtMs: undefined })
      assert.deepEqual(bed.effects, ['a handled'])
    }))

  it("does an older worker's duties while that is dead and still has its lease", () =>
    play(async (bed) => {
      await bed.serve('w2')
      bed.world.crash('w2', 'machine')
      await bed.start('a', [{ kind: 'shared child', actions: [{ kind: 'step', ms: 40 }] }])
      assert.deepEqual(await bed.workOff(4_000), { isIdle: true, nextAtMs: undefined })
      assert.equal((await bed.describe('a')).state, 'done')
    }))

  it('hands back a step that does not fit, and only reports the third time if the run may survive more crashes', () =>
    play(async (bed) => {
      await bed.start('a', [{ kind: 'step', ms: 8_000 }], { crashes: 7 })
      const problems: (string | undefined)[] = []
      for (let life = 0; life < 6; life++) {
        const { isIdle, nextAtMs = Infinity } = await bed.workOff(4_000)
        const { state, problem } = await bed.describe('a')
        assert.deepEqual([isIdle, nextAtMs <= bed.nowMs, state], [false, true, 'ready'])
        problems.push(problem)
      }
      assert.deepEqual(problems.slice(0, 2), [undefined, undefined])
      assert.match(problems[2] ?? '', /cut off 3 times.*"workOff" a longer "forMs"/)
      assert.equal((await bed.workOff(20_000)).isIdle, true)
      const { state, problem } = await bed.describe('a')
      assert.deepEqual([state, problem, bed.effects], ['done', undefined, ['a step 0']])
    }))

  it("waits for the lease of a killed worker, or names its end, and then takes that worker's run", async () => {
    for (const forMs of [2_000, 50_000])
      await play(async (bed) => {
        await bed.start('a', [{ kind: 'step', ms: 500 }])
        await bed.serve('w2')
        await bed.world.sleep(200)
        bed.world.crash('w2', 'machine')
        const { isIdle, nextAtMs } = await bed.workOff(forMs)
        assert.deepEqual([isIdle, nextAtMs === undefined], [true, forMs === 50_000])
        if (nextAtMs !== undefined) await bed.world.sleep(nextAtMs - bed.nowMs).then(() => bed.workOff(forMs))
        assert.equal((await bed.describe('a')).state, 'done')
      })
  })

  it("fires an instant of missed: 'none' up to a minute late, and no later", async () => {
    for (const [lateMs, count] of [
      [40_000, 1],
      [70_000, 0],
    ] as const)
      await play(async (bed) => {
        bed.afterServe = (system) =>
          system.schedule('/schedules/tick', { every: 200_000 }, system.open(shop).tick, { missed: 'none', args: [1] })
        const { nextAtMs = 0 } = await bed.workOff(2_000)
        assert.equal(
          nextAtMs,
          (await bed.world.on('app', (app) => app.schedules.get('/schedules/tick').describe())).nextAtMs,
        )
        await bed.world.sleep(nextAtMs + lateMs - bed.nowMs)
        assert.deepEqual(await bed.workOff(2_000), { isIdle: true, nextAtMs: nextAtMs + 200_000 })
        assert.equal(bed.effects.length, count)
      })
  })

  it('leaves no problem behind, until due work has waited for ten minutes without a call', () =>
    play(async (bed) => {
      const problems = () =>
        bed.world.on('app', async (app) => {
          const nowMs = bed.nowMs
          const found = [
            ...(await overdueProblems(app, nowMs)),
            ...(await runProblems(app, nowMs)),
            ...(await queueProblems(app, nowMs)).problems,
            ...(await scheduleProblems(app, nowMs)).problems,
          ]
          return [...found.map(({ kind, severity }) => `${severity} ${kind}`), (await bed.describe('a')).problem]
        })
      await bed.start('a', [{ kind: 'sleep', ms: 900_000 }], { queue: '/queues/q' })
      await bed.world.on('app', (app) =>
        app.schedule('/schedules/tick', '20 0 * * *', app.open(shop).tick, { args: [1] }),
      )
      await bed.workOff(2_000)
      for (const ms of [800_000, 650_000]) {
        await bed.world.sleep(ms)
        assert.deepEqual(await problems(), [undefined])
      }
      await bed.world.sleep(60_000)
      assert.match((await problems()).join(), /^error work-overdue,warning queue-behind,The run is overdue/)
      await bed.workOff(2_000)
      assert.deepEqual(await problems(), [undefined])
    }))

  it('gives calls at the same time one answer, within the shorter time, and refuses a later one', () =>
    play(async (bed) => {
      await bed.start('a', [{ kind: 'step', ms: 30_000 }])
      const system = await bed.serve()
      await bed.world.on('w1', async () => {
        const beganMs = bed.nowMs
        const [first, second] = await Promise.all([system.workOff({ forMs: 60_000 }), system.workOff({ forMs: 3_000 })])
        assert.deepEqual([first.isIdle, first === second, bed.nowMs - beganMs <= 3_000], [false, true, true])
        await assert.rejects(system.workOff({ forMs: 3_000 }), { code: 'closed', hint: /join and serve again/ })
      })
    }))

  it('is not idle if the program closes the system meanwhile', () =>
    play(async (bed) => {
      await bed.start('a', [{ kind: 'sleep', ms: 30_000 }])
      const system = await bed.serve()
      await bed.world.on('w1', async () => {
        const answer = system.workOff({ forMs: 60_000 })
        await system.sleep(1_000)
        await system.close()
        assert.equal((await answer).isIdle, false)
      })
    }))

  it('refuses bad options, a process that serves nothing, and a step, and leaves the system open', () =>
    play(async (bed) => {
      const refusal = (message: RegExp) => ({ code: 'option-invalid', message })
      await assert.rejects(bed.app.workOff({ forMs: 1_000 }), refusal(/serves no work/))
      const system = await bed.serve()
      await assert.rejects(system.internals.lent.workOff({ forMs: 1_000 }), refusal(/in a step/))
      for (const forMs of [undefined, '5000', 50, -1, Number.NaN, Infinity, 1_800_000_000_000])
        await assert.rejects(system.workOff({ forMs } as never), refusal(/forMs.* from 100 to 86400000/))
      await assert.rejects(system.workOff({ forMS: 1_000 } as never), refusal(/forMs/))
      await assert.rejects(system.workOff(1_000 as never), refusal(/an object with options/))
      assert.equal(system.internals.member.isClosing, false)
    }))
})
