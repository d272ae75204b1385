/** How a schedule keeps its runs apart, in a simulated world that begins at a midnight. m4 only declares. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import type { StartOptions } from '../run-types.ts'
import type { Overlap, Planned, Schedule } from './interface.ts'

const path = '/schedules/sync'

interface Bed {
  readonly world: World
  readonly system: System
  /** "+N" when the run for the Nth instant begins, and "-N" when its cleanup has ended. */
  readonly notes: string[]
  /** Every two seconds. */
  readonly declare: (sleepMs: number, overlap?: Overlap, options?: StartOptions) => Promise<Schedule>
  readonly until: (count: number) => Promise<string>
}

function play(name: string, director: (bed: Bed) => Promise<void>): void {
  const notes: string[] = []
  let firstMs: number | undefined
  const until = async (world: World, count: number): Promise<string> => {
    for (const endMs = world.nowMs + 60_000; notes.length < count && world.nowMs < endMs;) await world.sleep(100)
    return notes.slice(0, count).join(' ')
  }
  it(name, notQuick, () =>
    playOnHosts(
      (world) =>
        world.on('m4', (system) => {
          const { sync } = system.import<{ sync(ms: number, planned: Planned): void }>('file:///sync.ts')
          const declare: Bed['declare'] = (sleepMs, overlap, options = {}) =>
            system.schedule(path, '*/2 * * * * *', sync.with(options), { overlap, args: [sleepMs] })
          return director({ world, system, notes, declare, until: (count) => until(world, count) })
        }),
      {
        program: async (system) => void (['m1', 'm2'].includes(system.name) && (await system.offerRun({ threads: 1 }))),
        modules: {
          'sync.ts': ({ durableStep }) => ({
            sync: async (ms: number, { plannedAtMs }: Planned) => {
              const step = durableStep?.() ?? assert.fail()
              const number = Math.round((plannedAtMs - (firstMs ??= plannedAtMs)) / 2_000)
              await step('begin', () => void notes.push(`+${number}`))
              try {
                await step.sleep('work', ms)
              } finally {
                await step.cleanup(() => durableStep?.()('end', () => void notes.push(`-${number}`)))
              }
            },
          }),
        },
      },
    ),
  )
}

describe('a run that is slower than its schedule', () => {
  play('overlaps the next by default', async ({ declare, until }) => {
    await declare(3_000)
    assert.equal(await until(3), '+0 +1 -0')
  })

  play('makes instants be skipped and counted', async ({ declare, until }) => {
    const schedule = await declare(5_000, 'skip')
    assert.equal(await until(3), '+0 -0 +3')
    const { skipped, lastSkippedAtMs = 0, lastAtMs, lastRun, currentRun, problem } = await schedule.describe()
    assert.deepEqual([skipped, lastSkippedAtMs + 2_000, currentRun, problem], [2, lastAtMs, lastRun, undefined])
  })

  play('is replaced after its cleanup', async ({ system, declare, until }) => {
    const { runPrefix: prefix } = await (await declare(60_000, 'replace')).describe()
    assert.equal(await until(5), '+0 -0 +1 -1 +2')
    assert.equal((await Array.fromAsync(system.runs.list({ prefix, state: 'cancelled' }))).length, 2)
  })

  play('builds a backlog that is reported, and that outlives the schedule', async ({ system, declare, until }) => {
    const schedule = await declare(7_000, 'queue')
    await until(3)
    await system.sleep(1_500)
    const { backlog, problem, lastRun = '' } = await schedule.describe()
    assert.match(problem ?? '', new RegExp(`backlog of ${backlog} runs`))
    await schedule.remove()
    await system.runs.get(lastRun).result()
    assert.equal(await until(10), '+0 -0 +1 -1 +2 -2 +3 -3 +4 -4')
    await system.sleep(500)
    assert.deepEqual((await system.internals.member.engine.list('schedule/')).entries, [])
  })

  for (const [limits, group] of [
    [{ concurrency: 1 }, undefined],
    [{ perGroup: 1 }, 'a'],
  ] as const)
    play(`stays apart from the next in a queue with ${JSON.stringify(limits)}`, async ({ system, declare, until }) => {
      const schedule = await declare(3_000, undefined, { queue: system.queue('/queues/sync', limits), group })
      assert.equal(await until(5), '+0 -0 +1 -1 +2')
      assert.equal((await schedule.describe()).overlap, 'queue')
    })

  play('holds up extra runs, which can be cancelled meanwhile', async ({ declare, until, notes }) => {
    const schedule = await declare(3_000, 'skip')
    await schedule.pause()
    const [, second, third] = [await schedule.runNow(), await schedule.runNow(), await schedule.runNow()]
    assert.partialDeepStrictEqual(await second.describe(), { state: 'waiting', steps: [] })
    await second.cancel()
    await third.result()
    assert.equal(await until(4), '+0 -0 +0 -0')
    assert.equal(notes.length, 4)
  })

  play('holds up the next although it began before the option was set', async ({ world, declare, until }) => {
    await declare(15_000)
    await until(1)
    await declare(100, 'queue')
    world.crash('m1')
    assert.equal(await until(4), '+0 -0 +1 -1')
  })

  play('lets the next miss its deadline without beginning', async ({ system, declare, until }) => {
    await declare(7_000, 'queue')
    await until(1)
    const { runPrefix: prefix } = await (await declare(100, 'queue', { deadlineMs: 2_000 })).describe()
    assert.equal(await until(3), '+0 -0 +3')
    assert.equal((await Array.fromAsync(system.runs.list({ prefix, state: 'failed' }))).length, 2)
  })
})

describe('the queue of a schedule', () => {
  play('shows as its problem while it is paused, with the runs that wait there', async ({ system, declare }) => {
    const queue = system.queue('/queues/sync', { concurrency: 2 })
    await queue.pause()
    const schedule = await declare(0, undefined, { queue })
    await system.sleep(6_500)
    assert.match((await schedule.describe()).problem ?? '', /sync is paused.*backlog of \d runs that wait in the queue/)
  })

  play('cannot be destroyed before the schedule is removed', async ({ system, declare }) => {
    const schedule = await declare(0, undefined, { queue: '/queues/sync' })
    await schedule.pause()
    await assert.rejects(system.standard('/queues/sync').destroy(), { code: 'queue-in-use', message: /schedules.sync/ })
    await schedule.remove()
    await system.standard('/queues/sync').destroy()
  })

  play('is missed if it was destroyed without its schedule', async ({ system, declare }) => {
    const schedule = await declare(0, undefined, { queue: '/queues/sync' })
    await schedule.pause()
    await system.internals.work.queues.remove((await system.internals.resources.existing('/queues/sync', ['queue'])).id)
    assert.match((await schedule.describe()).problem ?? '', /queue of the schedule was destroyed/)
  })
})
