/** The meter of runs, alone and in a simulated member, where durations are exact. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../kernel/sleep.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { ModuleFactory } from '../../simulator/running/virtual-worker.ts'
import type { Step } from '../../work/replay/step.ts'
import { durationBoundsMs, type Durations, functionsMeteredMax, otherFunctions, RunMeter } from './run-meter.ts'

const work: ModuleFactory = ({ clock, durableStep }) => ({
  nothing: () => undefined,
  fail: () => assert.fail('broken'),
  async order() {
    const step = (durableStep as () => Step)()
    await step.sleep('think', 20_000)
    await Promise.all([
      step('slow', () => sleep(clock, 2_000, undefined)),
      step('quick', () => sleep(clock, 50, undefined)),
    ])
  },
})

/** The upper bound of each duration's bucket. */
function boundsOf(durations: Durations | undefined): readonly unknown[] {
  return (durations?.counts ?? []).flatMap((count, bucket) =>
    Array.from({ length: count }, () => durationBoundsMs[bucket]),
  )
}

test('a member counts each run once, whether it is in a segment, has attempts, or waits between its steps', () =>
  playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        const { nothing, fail, order } =
          system.import<Record<'nothing' | 'fail' | 'order', () => void>>('file:///work.ts')
        const queue = '/queue'
        const runs = await Promise.all([
          ...Array.from({ length: 50 }, () => nothing.with({ queue }).start()),
          fail.with({ queue }).start(),
          fail.with({ queue, attempts: 3 }).start(),
          order.start(),
        ])
        await Promise.allSettled(runs.map((run) => run.result()))
        await world.sleep(1_000)
        const { functions, queues } = system.internals.measure()
        const counts = Object.fromEntries(functions.map((each) => [each.name, each]))
        assert.partialDeepStrictEqual(counts, {
          nothing: { done: 50, failed: 0 },
          fail: { done: 0, failed: 2 },
          order: { done: 1, failed: 0 },
        })
        assert.partialDeepStrictEqual(queues, [{ served: 52 }])
        assert.deepEqual(boundsOf(counts['order']?.runs), [30_000])
        assert.deepEqual(boundsOf(counts['order']?.steps), [100, 2_500])
      }),
    { members: 1, hosts: 1, sites: 1, modules: { 'work.ts': work } },
  ))

test('functions beyond the bound share one name, and a start in the future takes no time', () => {
  const meter = new RunMeter()
  for (const index of [...Array(functionsMeteredMax + 5).keys(), 0])
    meter.onEnded({ functionName: `f${index}`, startedAtMs: 9 }, { kind: 'done', atMs: 0 })
  const { functions } = meter.counts()
  assert.equal(functions.length, functionsMeteredMax + 1)
  assert.partialDeepStrictEqual(functions[0], { name: 'f0', done: 2, runs: { sumMs: 0 } })
  assert.partialDeepStrictEqual(functions.at(-1), { name: otherFunctions, done: 5 })
})
