/** Counts the requests to the engine, and the round trips that follow each other, by making each take far longer than anything else. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { z } from 'zod'
import { signalSource } from '../base/signal.ts'
import { defineService } from '../kernel/service.ts'
import { sleep } from '../kernel/sleep.ts'
import { step } from './node/imported-step.ts'
import { keyedRunsPrefix } from '../run-store/keyed-runs/run-key-layout.ts'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../simulator/members/world.ts'
import type { ModuleSurroundings } from '../simulator/running/virtual-worker.ts'
import type { System } from '../system/system.ts'
import { describeQueues } from './queues/inspect.ts'
import { declaresSteps } from './replay/function-flags.ts'
import type { RunHandle } from './run-types.ts'
import type { DurableModule } from '../compute/jobs/durable-module.ts'
import { defineWork } from './functions/interface.ts'

const tripMs = 200
const Counter = defineService(
  'counter',
  { add: { output: z.number() } },
  { state: z.object({ count: z.number().default(0) }) },
)

function workModule({ durableStep, clock }: ModuleSurroundings) {
  assert.ok(durableStep)
  const work = {
    empty: () => undefined,
    async receive(this: void) {
      const step = durableStep()
      await step.receive('go', z.unknown())
      return await step('after', () => clock.wallMs())
    },
    async call(this: void) {
      const step = durableStep()
      const beforeMs = await step('before', () => clock.wallMs())
      await step.call('child', work.empty)
      return (await step('after', () => clock.wallMs())) - beforeMs
    },
    async stepOnce(this: void) {
      const beforeMs = clock.wallMs()
      return await durableStep()('only', () => clock.wallMs() - beforeMs)
    },
  }
  return work
}

function slowDown({ internals: { member } }: System): void {
  const { engine, clock } = member
  const trip = (): Promise<void> => sleep(clock, tripMs, undefined)
  const slow = <Name extends string>(
    target: Record<Name, (...given: never[]) => Promise<unknown>>,
    methods: Name[],
  ): void => {
    for (const method of methods) {
      const ask = target[method].bind(target)
      target[method] = async (...given) => {
        const answer = await ask(...given)
        // The simulator's run store reads its own keys, within the trip of its caller.
        if (!String(given[0]).startsWith(keyedRunsPrefix)) await trip()
        return answer
      }
    }
  }
  slow(engine, ['get', 'list', 'transact', 'put', 'delete'])
  slow(engine.runs, ['claim', 'read', 'parts'])
}

type Measure = (system: System, work: DurableModule<ReturnType<typeof workModule>>, world: World) => Promise<number>

/** m1 executes, and m2 asks. The first two measurements only warm them up. */
function takes(trips: number, what: string, measure: Measure): void {
  it(`are ${trips} ${what}`, () =>
    playOnHosts(
      async (world) => {
        await world.on('m1', async (system) => {
          system.import('file:///work.ts')
          await system.offerRun({ threads: 1 })
          await system.serve(Counter, { add: (_, context) => ++context.state.count })
        })
        const once = () => world.on('m2', (system) => measure(system, system.import('file:///work.ts'), world))
        await once()
        await once()
        for (const name of world.names) await world.on(name, async (system) => slowDown(system))
        assert.equal(Math.round((await once()) / tripMs), trips)
      },
      { members: 2, hosts: 2, sites: 1, modules: { 'work.ts': workModule } },
    ))
}

describe('sequential round trips', () => {
  takes(3, 'from a message of another member to the next step', async (system, work, world) => {
    const run = await work.receive.start()
    await world.sleep(10 * tripMs)
    const sentAtMs = system.internals.member.clock.wallMs()
    await run.send('go')
    return (await run.result()) - sentAtMs
  })

  takes(4, 'from the step before a call of an empty child to the step after it', async (_, work) =>
    (await work.call.start()).result(),
  )

  takes(1, 'from the first line of a job to its first step', async (_, work) =>
    (await work.stepOnce.with({ queue: '/queues/q' }).start()).result(),
  )

  takes(5, 'for the first change of a new object', async (system) => {
    const { clock } = system.internals.member
    const beforeMs = clock.now()
    await system.open(Counter, `/counters/${beforeMs}`).add()
    return clock.now() - beforeMs
  })
})

describe('three steps beside two idle workers', () => {
  async function threeSteps(): Promise<void> {
    for (const name of ['first', 'second', 'third']) await step(name, () => name)
  }

  function assertCosts({ mock }: TestContext, run: () => Promise<void>, writeCount: number): Promise<void> {
    const work = defineWork('lone', { run })
    const play = async (world: World): Promise<void> => {
      const workers = ['m1', 'm2']
      for (const name of workers) await world.on(name, (system) => system.serve(work))
      const engines = workers.map((name) => world.system(name).internals.member.engine)
      const writes = engines.map((engine) => mock.method(engine, 'transact').mock)
      for (let round = 0; round < 5; round++) {
        await world.sleep(1_000)
        for (const each of writes) each.resetCalls()
        await world.on('m3', (system) => system.open(work).run())
        await world.sleep(100)
        const ofRuns = writes.flatMap(({ calls }) => calls.filter((call) => call.arguments[0].runs !== undefined))
        assert.equal(ofRuns.length, writeCount)
      }
    }
    return playOnHosts(play, { members: 3 })
  }

  it('cost their worker four writes', (t) => assertCosts(t, threeSteps, 4))

  it('cost three if they are declared', (t) =>
    assertCosts(
      t,
      declaresSteps(() => threeSteps()),
      3,
    ))
})

describe('a burst of messages to one run', () => {
  const work = defineWork('inbox', {
    async collect(this: void, count: number) {
      const values: number[] = []
      while (values.length < count) values.push(await step.receive('item', z.number()))
      return values
    },
  })

  function play(count: number, director: (run: RunHandle, system: System) => Promise<void>): Promise<void> {
    const direct = async (world: World): Promise<void> => {
      await world.on('m1', async (system) => {
        await system.serve(work)
        const run = await system.open(work).collect.start(count)
        await world.sleep(1_000)
        await director(run, system)
      })
    }
    return playOnHosts(direct, { members: 1, hosts: 1, sites: 1 })
  }

  it('shares its commits, and keeps its order', ({ mock }) =>
    play(100, async (run, system) => {
      const writes = mock.method(system.internals.member.engine, 'transact').mock
      const values = [...Array(100).keys()]
      await Promise.all(values.map((value) => run.send('item', value)))
      const deliveries = writes.calls.filter((call) =>
        call.arguments[0].runs?.some(({ parts }) => parts?.some(({ name }) => name === 'sent/')),
      )
      assert.ok(deliveries.length < 10, `${deliveries.length} commits`)
      assert.deepEqual(await run.result(), values)
    }))

  it('stores no key twice, and nothing that its caller has given up', () =>
    play(4, async (run) => {
      const stop = signalSource()
      await run.send('item', 1, { key: 'old' })
      const sends = Promise.allSettled([
        run.send('item', 2),
        run.send('item', -1, { signal: stop.signal }),
        run.send('item', 3, { key: 'new' }),
        run.send('item', 3, { key: 'new' }),
        run.send('item', 1, { key: 'old' }),
        run.send('item', 4),
      ])
      stop.abort()
      const refused = (await sends).flatMap((each, at) => (each.status === 'rejected' ? at : []))
      assert.deepEqual(refused, [1])
      assert.deepEqual(await run.result(), [1, 2, 3, 4])
    }))
})

describe('a listing', () => {
  const work = defineWork('listed', { run: () => undefined })
  const numbers = [...Array(12).keys()]

  function play(director: (system: System) => Promise<void>): Promise<void> {
    return playOnHosts(async (world) => await world.on('m1', director), { members: 1, hosts: 1, sites: 1 })
  }

  it('of queues counts their jobs in one query, and agrees with each description', ({ mock }) =>
    play(async (system) => {
      const { member } = system.internals
      const { queues } = system.internals.work
      await system.serve(work)
      for (const number of numbers) {
        const queue = system.queue(`/queues/${number}`, { concurrency: 1 + number })
        await system
          .open(work)
          .run.with({ queue, delayMs: (number % 2) * 3_600_000 })
          .start()
      }
      await sleep(member.clock, 1_000, undefined)
      const all = await queues.all()
      const alone = await Promise.all(all.map((queue) => queues.listed(queue).describe()))
      assert.deepEqual(await Array.fromAsync(describeQueues(member, all, true)), alone)
      const reads = (['count', 'find', 'queues'] as const).map((name) => mock.method(member.engine.runs, name).mock)
      await Array.fromAsync(describeQueues(member, all, false))
      assert.deepEqual(
        reads.map((each) => each.callCount()),
        [1, 0, 1],
      )
    }))

  it('of schedules reads the declaration of their work once', ({ mock }) =>
    play(async (system) => {
      await system.serve(work)
      for (const number of numbers)
        await system.schedule(`/schedules/${number}`, { every: 3_600_000 }, system.open(work).run)
      const previews = mock.method(system.internals.work.runs.starts.declarations, 'preview').mock
      assert.equal((await Array.fromAsync(system.internals.work.schedules.list())).length, numbers.length)
      assert.equal(previews.callCount(), 1)
    }))
})
