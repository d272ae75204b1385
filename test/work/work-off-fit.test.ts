/** Work that does not fit into a call of `workOff`, or into its rest, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError } from '../../src/base/cardumen-error.ts'
import { defineWork, type StartOptions, step, type System, type WorkedOff } from '../../src/cardumen.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

/** Steps begin in the first 2 s of a call, and are cut off after 3 s. */
const forMs = 4_000
const endlessMs = 3_600_000
const queue = '/queues/q'

interface Body {
  readonly ms: number
  readonly timeoutMs?: number
  /** It ignores its signal. */
  readonly isDeaf?: boolean
}

function functionsOf(system: System, begun: string[]) {
  const body = async (key: string, { ms, isDeaf }: Body, signal?: AbortSignal): Promise<void> => {
    begun.push(key)
    await system.sleep(ms, isDeaf === true || signal === undefined ? {} : { signal })
  }
  const functions = {
    plain: (ms: number) => body(step.run.key, { ms }),
    async steps(this: void, ...bodies: Body[]): Promise<void> {
      const { key } = step.run
      for (const each of bodies)
        await step('body', ({ signal }) => body(key, each, signal), { timeoutMs: each.timeoutMs, attempts: 1 })
    },
    parent: (ms: number): Promise<void> =>
      step.with({ key: `${step.run.key}.child` }).call('child', functions.steps, { ms }),
    async saga(this: void, ms: number, undoMs: number): Promise<void> {
      const { key } = step.run
      await step('book', () => undefined, { undo: () => body(`${key} undo`, { ms: undoMs }) })
      await step('pay', ({ signal }) => (ms === 0 ? assert.fail('It fails.') : body(key, { ms }, signal)), {
        attempts: 1,
      })
    },
    tick: (): Promise<void> => step('body', ({ signal }) => body('tick', { ms: endlessMs }, signal)),
  }
  return functions
}

const shop = defineWork<ReturnType<typeof functionsOf>>('shop')
type Shop = ReturnType<typeof openShop>
const openShop = (app: System) => app.open(shop)

class Bed {
  readonly world: World
  /** The key of the run of each body that has begun. */
  readonly begun: string[] = []
  readonly stopped: string[] = []
  concurrency = 2

  constructor(world: World) {
    this.world = world
  }

  app<Result>(act: (app: System, shop: Shop) => Promise<Result>): Promise<Result> {
    return this.world.on('app', (app) => act(app, openShop(app)))
  }

  async start(key: string, bodies: readonly Body[], options: StartOptions = {}): Promise<void> {
    await this.app((_, { steps }) => steps.with({ key, ...options }).start(...bodies))
    await this.world.sleep(2)
  }

  statesOf(...keys: string[]): Promise<string[]> {
    return this.app((app) => Promise.all(keys.map(async (key) => (await app.runs.get(key).describe()).state)))
  }

  countOf(key: string): number {
    return this.begun.filter((each) => each === key).length
  }

  /** One life, as the guide has it. */
  async call(
    ms = forMs,
    { beforeServe, afterServe }: Partial<Record<'beforeServe' | 'afterServe', (engine: Engine) => void>> = {},
  ): Promise<WorkedOff> {
    const system = await this.world.restart('worker')
    const { concurrency } = this
    const answer = await this.world.on('worker', async () => {
      const joinedAtMs = system.clock.now()
      beforeServe?.(system.internals.member.engine)
      const work = defineWork('shop', functionsOf(system, this.begun))
      await system.serve(work, {
        concurrency,
        onFailed: (_, { key, state }) => void (state === 'stopped' && this.stopped.push(key)),
      })
      afterServe?.(system.internals.member.engine)
      const beganMs = system.clock.now()
      const worked = await system.workOff({ forMs: ms })
      await system.close()
      assert.ok(beganMs - joinedAtMs < 1_000 && system.clock.now() - beganMs <= ms)
      return worked
    })
    this.world.crash('worker')
    return answer
  }

  /** Resolves to the number of calls. */
  async callUntilIdle(): Promise<number> {
    for (let calls = 1; calls < 100; calls++) {
      const { nextAtMs } = await this.call()
      if (nextAtMs === undefined) return calls
      await this.world.sleep(Math.max(0, nextAtMs - this.world.system('app').clock.wallMs()))
    }
    return assert.fail('The work never ends.')
  }
}

function play(director: (bed: Bed) => Promise<void>): Promise<void> {
  return playOnHosts(
    async (world) => {
      await world.on('worker', (system) => system.close())
      world.crash('worker')
      await director(new Bed(world))
    },
    { members: ['app', 'worker'], durationMs: 7_200_000 },
  )
}

describe('work that never fits', () => {
  it('takes no turn from other queues, once it has had a whole call', () =>
    play(async (bed) => {
      for (const key of ['long 1', 'long 2']) await bed.start(key, [{ ms: endlessMs }], { queue })
      await bed.call()
      const keys = ['a', 'b', 'c', 'd', 'e', 'f']
      for (const key of keys) await bed.start(key, [{ ms: 10 }], key < 'd' ? {} : { queue: '/queues/other' })
      await bed.call()
      assert.deepEqual(new Set(await bed.statesOf(...keys)), new Set(['done']))
      await bed.callUntilIdle()
      assert.deepEqual(bed.stopped.toSorted(), ['long 1', 'long 2'])
    }))

  const kinds = {
    'a step': (bed: Bed, key: string, options: StartOptions) => bed.start(key, [{ ms: endlessMs }], options),
    'a plain job': (bed: Bed, key: string, options: StartOptions) =>
      bed.app((_, { plain }) => plain.with({ key, ...options }).start(endlessMs)),
  }
  for (const [what, kind, limits, longOptions, shortOptions] of [
    ['without a queue', 'a step', {}, {}, {}],
    ['without a queue', 'a plain job', {}, {}, {}],
    ['of a higher priority', 'a step', {}, { queue }, { queue, priority: 9 }],
    ['under a concurrency', 'a plain job', { concurrency: 2 }, { queue }, { queue }],
    ['in a group', 'a step', { perGroup: 2 }, { queue, group: 'a' }, { queue, group: 'a' }],
    ['under a rate', 'a step', { rate: { calls: 2, perMs: 2_500 } }, { queue }, { queue }],
  ] as const)
    it(`lets the rest go first after one call, and stops after three: ${kind} ${what}`, () =>
      play(async (bed) => {
        await bed.app((app) => app.queue(queue, limits).describe())
        for (const key of ['long-1', 'long-2']) await kinds[kind](bed, key, longOptions)
        await bed.world.sleep(10)
        for (const key of ['short-1', 'short-2']) await bed.start(key, [{ ms: 10 }], shortOptions)
        await bed.call()
        await bed.call()
        assert.deepEqual(await bed.statesOf('short-1', 'short-2'), ['done', 'done'])
        await bed.callUntilIdle()
        assert.deepEqual(await bed.statesOf('long-1', 'long-2'), ['stopped', 'stopped'])
        assert.deepEqual([bed.countOf('long-1'), bed.stopped.toSorted()], [3, ['long-1', 'long-2']])
      }))

  it('keeps no job waiting although a schedule adds such a run for each call', () =>
    play(async (bed) => {
      await bed.app((app, { tick }) => app.schedule('/schedules/tick', { every: 10_000 }, tick))
      for (let count = 0; count < 8; count++) {
        await bed.world.sleep(7_000)
        await bed.start(`short-${count}`, [{ ms: 10 }])
        await bed.call()
        assert.deepEqual(await bed.statesOf(`short-${count}`), ['done'])
      }
    }))

  for (const limits of [{ concurrency: 1 }, { perGroup: 1 }])
    it(`is not passed under ${JSON.stringify(limits)} until it has stopped`, () =>
      play(async (bed) => {
        await bed.app((app) => app.queue(queue, limits).describe())
        await bed.start('long', [{ ms: endlessMs }], { queue, group: 'a' })
        await bed.start('next', [{ ms: 10 }], { queue, group: 'a' })
        await bed.callUntilIdle()
        assert.deepEqual(bed.begun, ['long', 'long', 'long', 'next'])
      }))

  it('says why it has stopped, keeps its priority, and continues after a retry', () =>
    play(async (bed) => {
      await bed.start('long', [{ ms: 5_000 }], { queue, priority: 3 })
      const described = () => bed.app((app) => app.runs.get('long').describe())
      await bed.call()
      assert.equal((await described()).priority, 3)
      assert.equal(await bed.callUntilIdle(), 3)
      assert.match((await described()).problem ?? '', /cut off by 3 calls of workOff.*longer "forMs".*retry/)
      assert.equal(await bed.app((app) => app.runs.get('long').retry()), true)
      await bed.call(20_000)
      const { state, priority } = await described()
      assert.deepEqual([state, priority], ['done', 3])
    }))

  it('stops a child, and an undo, which notes each of its beginnings', () =>
    play(async (bed) => {
      await bed.app((_, { parent }) => parent.with({ key: 'parent' }).start(endlessMs))
      await bed.app((_, { saga }) => saga.with({ key: 'saga' }).start(0, endlessMs))
      await bed.callUntilIdle()
      assert.deepEqual(await bed.statesOf('parent', 'parent.child', 'saga'), ['waiting', 'stopped', 'stopped'])
      assert.deepEqual([bed.countOf('parent.child'), bed.countOf('saga undo')], [3, 3])
    }))

  for (const [undoMs, count] of [
    [10, 1],
    [endlessMs, 3],
  ] as const)
    it(`ends after a cancellation, with ${count} of its undo's beginnings`, () =>
      play(async (bed) => {
        await bed.app((_, { saga }) => saga.with({ key: 'saga' }).start(endlessMs, undoMs))
        await bed.callUntilIdle()
        await bed.app((app) => app.runs.get('saga').cancel())
        await bed.callUntilIdle()
        assert.deepEqual([await bed.statesOf('saga'), bed.countOf('saga undo')], [['cancelled'], count])
      }))
})

describe('work that fits a whole call', () => {
  const body = fc.record({ ms: fc.constantFrom(10, 900, 1_900, 2_400), hasTimeout: fc.boolean() })
  const job = fc.record({
    bodies: fc.array(body, { minLength: 1, maxLength: 4 }),
    options: fc.constantFrom({}, { queue }, { queue, group: 'a' }, { queue, group: 'b' }),
  })
  const limits = fc.constantFrom({}, { concurrency: 1 }, { perGroup: 1 }, { rate: { calls: 1, perMs: 4_300 } })

  it('never stops, keeps its order, and begins no step twice that has stated its time', () =>
    fc.assert(
      fc.property(fc.array(job, { minLength: 2, maxLength: 5 }), limits, fc.constantFrom(1, 2), (jobs, given, slots) =>
        play(async (bed) => {
          bed.concurrency = slots
          await bed.app((app) => app.queue(queue, given).describe())
          for (const [at, { bodies, options }] of jobs.entries()) {
            const timed = bodies.map(({ ms, hasTimeout }) => (hasTimeout ? { ms, timeoutMs: ms + 50 } : { ms }))
            await bed.start(String(at), timed, options)
          }
          await bed.callUntilIdle()
          for (const [at, { bodies }] of jobs.entries()) {
            assert.deepEqual(await bed.statesOf(String(at)), ['done'])
            assert.ok(bed.countOf(String(at)) <= bodies.length + bodies.filter(({ hasTimeout }) => !hasTimeout).length)
          }
          const isOrdered = (options: StartOptions | undefined): boolean =>
            'concurrency' in given ? options?.queue === queue : 'perGroup' in given && options?.group === 'a'
          const ordered = bed.begun.filter((key) => isOrdered(jobs[Number(key)]?.options))
          if ('perGroup' in given || jobs.every(({ options }) => !('group' in options)))
            assert.deepEqual(ordered, ordered.toSorted())
        }),
      ),
      { numRuns: isThorough ? 200 : 4, endOnFailure: true },
    ))

  it('waits for the next call if its timeoutMs does not fit the rest, and leaves its slot to others', () =>
    play(async (bed) => {
      bed.concurrency = 1
      await bed.start('step', [{ ms: 1_000 }, { ms: 10, timeoutMs: 2_500 }])
      await bed.app((_, { plain }) => plain.with({ key: 'job', attemptTimeoutMs: 2_500 }).start(10))
      await bed.start('fitting', [{ ms: 10, timeoutMs: 500 }])
      await bed.start('longer', [{ ms: 10, timeoutMs: forMs + 1 }])
      assert.equal((await bed.call()).isIdle, false)
      assert.deepEqual(bed.begun, ['step', 'fitting', 'longer'])
      assert.deepEqual(await bed.call(), { isIdle: true, nextAtMs: undefined })
      assert.deepEqual(bed.begun.slice(3), ['step', 'job'])
    }))

  it('begins in the next call although that takes long to offer its code', () =>
    play(async (bed) => {
      await bed.start('a', [{ ms: 1_000 }, { ms: 10, timeoutMs: 2_900 }])
      await bed.call()
      const system = await bed.world.restart('worker')
      await bed.world.on('worker', async () => {
        await system.serve(defineWork('other', { sleep: () => step('sleep', () => system.sleep(1_500)) }))
        await system.open(defineWork<{ sleep(): void }>('other')).sleep.start()
        const answer = system.workOff({ forMs })
        await system.sleep(800)
        await system.serve(defineWork('shop', functionsOf(system, bed.begun)))
        await answer
      })
      assert.deepEqual(await bed.statesOf('a'), ['done'])
    }))

  it('gets the token of a rate that frees it late in every call', () =>
    play(async (bed) => {
      await bed.app((app) => app.queue(queue, { rate: { calls: 1, perMs: 10_000 } }).describe())
      await bed.start('late', [{ ms: 10, timeoutMs: 2_500 }], { queue, delayMs: 1_500 })
      for (let count = 0; count < 3; count++) await Promise.all([bed.call(), bed.world.sleep(10_000)])
      assert.deepEqual(bed.begun, ['late'])
    }))
})

describe('the answer', () => {
  it('names the steps and jobs that ignore their signals, also after their own timeout', () =>
    play(async (bed) => {
      bed.concurrency = 4
      await bed.start('deaf', [{ ms: endlessMs, isDeaf: true }])
      await bed.start('timed', [{ ms: endlessMs, isDeaf: true, timeoutMs: 100 }])
      await bed.start('attentive', [{ ms: endlessMs }])
      await bed.app((_, { plain }) => plain.with({ key: 'job' }).start(endlessMs))
      assert.deepEqual(
        (await bed.call(20_000)).stillRunning?.toSorted((left, right) => left.key.localeCompare(right.key)),
        [
          { key: 'deaf', functionName: 'steps', step: 'body' },
          { key: 'job', functionName: 'plain', step: undefined },
          { key: 'timed', functionName: 'steps', step: 'body' },
        ],
      )
    }))

  it('comes in time if the engine hangs, and so does a close after it', () =>
    play(async (bed) => {
      await bed.start('deaf', [{ ms: endlessMs, isDeaf: true }])
      const afterServe = (engine: Engine): void =>
        void bed.world.system('worker').clock.after(500, () => {
          const never = () => new Promise<never>(() => undefined)
          Object.assign(engine, { transact: never, put: never, get: never, close: never })
        })
      const { isIdle, stillRunning } = await bed.call(forMs, { afterServe })
      assert.deepEqual([isIdle, stillRunning?.length], [false, 1])
    }))

  it('comes in time on a full disk, for which `serve` does not wait', () =>
    play(async (bed) => {
      await bed.start('a', [{ ms: 10 }])
      const refuse = () => Promise.reject(new CardumenError('disk-full', 'The disk is full.'))
      const beforeServe = (engine: Engine): void => void Object.assign(engine, { put: refuse })
      assert.equal((await bed.call(forMs, { beforeServe })).isIdle, false)
      assert.deepEqual(await bed.call(), { isIdle: true, nextAtMs: undefined })
    }))
})
