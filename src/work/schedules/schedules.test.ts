/** Schedules in a simulated world, which begins at a midnight in UTC. `m1` and `m2` take runs, and `m3` declares. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { Cron } from 'croner'
import { CardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { installGuards } from '../../simulator/node/guards/guards.ts'
import type { Transaction } from '../../platform/engine.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import type { DurableModule } from '../../compute/jobs/durable-module.ts'
import { calendarOf } from './calendar.ts'
import type { Planned, Schedule, ScheduleInterval, ScheduleOptions } from './interface.ts'
import { readSchedule, replacementOf, schedulePrefix, type ScheduleRow } from './rows.ts'

const midnightMs = Date.UTC(2026, 0, 1)
const path = '/schedules/ticks'
const everySecond = '* * * * * *'
const workers = ['m1', 'm2']

interface Stage {
  readonly world: World
  readonly system: System
  readonly module: DurableModule<{ tick(planned: Planned): void; greet(name: string): string }>
  readonly declare: (pattern: string | ScheduleInterval, options?: ScheduleOptions<[]>) => Promise<Schedule>
  /** Waits until the middle of this second, and returns the seconds that have had a run since the last call. */
  readonly until: (second: number) => Promise<readonly number[]>
}

function play(name: string, director: (stage: Stage) => Promise<void>): void {
  it(name, async () => {
    const seconds: number[] = []
    const program = async (system: System): Promise<void> => {
      if (workers.includes(system.name)) await system.offerRun({ threads: 1 })
    }
    const tick = ({ plannedAtMs }: Planned): void => void seconds.push((plannedAtMs - midnightMs) / 1_000)
    const modules = { 'ticks.ts': () => ({ tick, greet: (who: string) => `hello ${who}` }) }
    const scenario = memberScenario({ name: 'schedules', members: 3, program, modules }, (world) =>
      world.on('m3', (system) => {
        const module: Stage['module'] = system.import('file:///ticks.ts')
        const until: Stage['until'] = async (second) => {
          await world.sleep(midnightMs + second * 1_000 + 500 - system.clock.wallMs())
          return seconds.splice(0).sort((left, right) => left - right)
        }
        const declare: Stage['declare'] = (pattern, options) => system.schedule(path, pattern, module.tick, options)
        return director({ world, system, module, declare, until })
      }),
    )
    using guards = installGuards()
    const macrotask = (turn: () => void): void => void setImmediate(turn)
    const report = await scenario.run({ seed: 1, members: 3, durationMs: 120_000, faults: [] }, { macrotask, guards })
    assert.deepEqual(report.violations, [])
  })
}

async function keysOf({ internals: { member } }: System, prefix: string): Promise<string[]> {
  return (await member.engine.list(prefix)).entries.map(({ key }) => key)
}

async function rowsOf(system: System): Promise<number> {
  return (await keysOf(system, 'schedule/')).length
}

/** Changes the row to an older one, or to one that another host could have written. */
async function rewrite({ internals: { member, resources } }: System, fields: Partial<ScheduleRow>): Promise<void> {
  const stored = await readSchedule(member.engine, (await resources.existing(path, ['schedule'])).id)
  await member.engine.transact(replacementOf(stored, stored.row && { ...stored.row, ...fields }))
}

describe('a schedule', () => {
  play('runs once at a time that was planned with other rules of its zone', async ({ system, declare, until }) => {
    const schedule = await declare('3 0 1,2 * * *', { timeZone: 'Europe/Madrid' })
    const atMs = midnightMs + 3_000
    // With this offset, the instant is the day's second. By this process's rules, it is the first.
    await rewrite(system, { nextAtMs: atMs, zoneOffset: { atMs, offsetMs: 7_200_000 } })
    assert.deepEqual(await until(4), [3])
    assert.equal((await schedule.describe()).nextAtMs, atMs + 86_400_000)
  })

  play('fires at an interval until its count is reached, however often it is declared', async ({ declare, until }) => {
    const schedule = await declare({ every: 2_000 }, { runsMax: 3 })
    assert.deepEqual(await until(3), [2])
    const { inWords, runsLeft, upcomingAtMs } = await (await declare({ every: 2_000 }, { runsMax: 3 })).describe()
    assert.deepEqual([inWords, runsLeft, upcomingAtMs.length], ['every 2 seconds, 3 times', 2, 2])
    assert.deepEqual(await until(9), [4, 6])
    await declare({ every: 2_000 }, { runsMax: 3 })
    await schedule.pause()
    await schedule.resume()
    assert.partialDeepStrictEqual(await schedule.describe(), { hasEnded: true, isPaused: false })
    assert.deepEqual(await until(13), [])
    await declare({ every: 2_000 }, { runsMax: 4 })
    assert.deepEqual(await until(19), [14])
    for (const every of [999, NaN, '5s' as never]) await assert.rejects(declare({ every }), { code: 'option-invalid' })
  })

  play('ends at its date, and stores a placeholder for its pattern', async ({ system, declare, until }) => {
    const end = { endAtMs: midnightMs + 2_000 }
    await declare(everySecond, end)
    assert.deepEqual(await until(4), [1, 2])
    assert.partialDeepStrictEqual(await (await declare(everySecond, end)).describe(), {
      pattern: everySecond,
      hasEnded: true,
    })
    const { member, resources } = system.internals
    const { row } = await readSchedule(member.engine, (await resources.existing(path, ['schedule'])).id)
    await assert.rejects(calendarOf(row as ScheduleRow, Cron), { code: 'option-invalid' })
    await declare(everySecond)
    assert.deepEqual(await until(6), [5, 6])
  })

  play('fires at a rescheduled time, whatever is declared, until that is taken back', async ({ declare, until }) => {
    const schedule = await declare('@daily', { timeZone: 'Europe/Madrid' })
    await schedule.reschedule('*/2 * * * * *')
    assert.partialDeepStrictEqual(await schedule.describe(), { timeZone: 'Europe/Madrid', isRescheduled: true })
    assert.deepEqual(await until(4), [2, 4])
    await declare(everySecond, { runsMax: 4 })
    assert.deepEqual(await until(6), [6])
    await schedule.reschedule({ every: 4_000 })
    assert.deepEqual(await until(9), [8])
    await schedule.reschedule('declared')
    assert.deepEqual(await until(13), [10, 11])
    assert.equal((await schedule.describe()).isRescheduled, undefined)
  })

  play('returns to its declared zone when a pattern follows an interval', async ({ declare }) => {
    const schedule = await declare('@daily', { timeZone: 'America/Lima' })
    await schedule.reschedule({ every: 60_000 })
    await schedule.reschedule('0 18 * * *')
    assert.equal((await schedule.describe()).inWords, 'at 18:00 every day (America/Lima)')
  })

  play('stays paused when it is rescheduled, and refuses a bad time', async ({ declare }) => {
    const schedule = await declare('@daily')
    await schedule.pause()
    await schedule.reschedule('0 9 * * *', { timeZone: 'Asia/Tokyo' })
    const refused = [
      ['0 0 30 2 *'],
      ['30 6 * * ? *'],
      [undefined],
      [null],
      [{ every: 1 }],
      [{ every: 1_000 }, { timeZone: 'Asia/Tokyo' }],
      ['declared', { timeZone: 'UTC' }],
      ['@daily', { timeZone: 'Mars' }],
      ['@daily', { args: [] }],
    ] as Parameters<Schedule['reschedule']>[]
    for (const given of refused) await assert.rejects(schedule.reschedule(...given), { code: 'option-invalid' })
    assert.partialDeepStrictEqual(await schedule.describe(), {
      inWords: 'at 09:00 every day (Asia/Tokyo)',
      isPaused: true,
    })
    await schedule.remove()
    await assert.rejects(schedule.reschedule('@daily'), { code: 'object-unknown' })
    assert.equal((await (await declare('@daily')).describe()).isRescheduled, undefined)
  })

  play('keeps to its count when it catches up', async ({ system, declare, until }) => {
    await declare({ every: 60_000 }, { runsMax: 2, missed: 'all' })
    await rewrite(system, { nextAtMs: midnightMs - 300_000 })
    assert.deepEqual(await until(2), [-300, -240])
  })

  play('is described in words, with its pattern as written and its next three instants', async ({ declare }) => {
    assert.partialDeepStrictEqual(await (await declare('5/20 9 * * Friday', { timeZone: '+01:00' })).describe(), {
      pattern: '5/20 9 * * Friday',
      inWords: 'at 09:05, 09:25 and 09:45 on Friday (+01:00)',
      upcomingAtMs: [5, 25, 45].map((minute) => Date.UTC(2026, 0, 2, 8, minute)),
    })
  })

  play('keeps firing by an ambiguous pattern that was stored, and says so', async ({ system, declare, until }) => {
    await declare(everySecond)
    await rewrite(system, { pattern: '* * * * ? *' })
    const schedule = await declare('* * * * ? *')
    assert.deepEqual(await until(2), [1, 2])
    assert.match((await schedule.describe()).problem ?? '', /is ambiguous.*Write "\* \* \* \* \*"/)
    await assert.rejects(declare('1 * * * ? *'), { code: 'option-invalid' })
  })

  play('can be declared again when its row is damaged', async ({ system, declare, until }) => {
    const { engine } = system.internals.member
    await declare('1 * * * * *')
    for (const { key } of (await engine.list(schedulePrefix)).entries) await engine.put(key, new Uint8Array([193]))
    assert.match((await Array.fromAsync(system.internals.work.schedules.list()))[0]?.problem ?? '', /damaged/)
    await declare(everySecond)
    assert.deepEqual(await until(2), [1, 2])
    assert.equal(await rowsOf(system), 2)
  })

  play('says why it cannot fire, and continues when it can', async ({ system, declare, until }) => {
    const schedule = await declare(everySecond, { missed: 'all' })
    await rewrite(system, { timeZone: 'Mars/Tharsis' })
    assert.deepEqual(await until(2), [])
    assert.match((await schedule.describe()).problem ?? '', /cannot be started.*Mars/)
    await rewrite(system, { timeZone: 'UTC' })
    assert.deepEqual(await until(3), [1, 2, 3])
    assert.equal((await schedule.describe()).problem, undefined)
  })

  play('fires every second, and misses nothing when one member is stopped', async ({ world, declare, until }) => {
    await declare(everySecond, { missed: 'none' })
    assert.deepEqual(await until(2), [1, 2])
    for (const [index, name] of workers.entries()) {
      world.pause(name)
      assert.equal((await until(22 + 20 * index)).length, 20)
      world.crash(name)
      world.resume(name)
      await world.restart(name)
    }
  })

  for (const [missed, expected] of [
    [undefined, [20, 22]],
    ['all', [2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22]],
    ['none', [22]],
  ] as const)
    play(`makes up for an outage as "missed: ${missed}" says`, async ({ world, system, until }) => {
      const declare = (there: System) => {
        const module: Stage['module'] = there.import('file:///other/ticks.ts')
        return there.schedule(path, '*/2 * * * * *', module.tick, { missed })
      }
      await world.on('m1', declare)
      for (const name of workers) world.crash(name)
      assert.deepEqual(await until(20), [])
      assert.match((await system.schedules.get(path).describe()).problem ?? '', /No live member/)
      await world.restart('m1')
      await world.on('m1', declare)
      assert.deepEqual(await until(22), expected)
      const { skipped, lastSkippedAtMs } = await system.schedules.get(path).describe()
      assert.equal(skipped, 11 - expected.length)
      assert.equal(lastSkippedAtMs, missed === 'all' ? undefined : midnightMs + skipped * 2_000)
    })

  for (const change of ['a new pattern', 'a pause'])
    play(`counts the missed instants that ${change} leaves behind`, async ({ world, system, until }) => {
      await world.on('m1', (there) => {
        const module: Stage['module'] = there.import('file:///other/ticks.ts')
        return there.schedule(path, '*/2 * * * * *', module.tick)
      })
      const schedule = system.schedules.get(path)
      for (const name of workers) world.crash(name)
      assert.deepEqual(await until(7), [])
      await (change === 'a pause' ? schedule.pause() : schedule.reschedule('@daily'))
      assert.partialDeepStrictEqual(await schedule.describe(), { skipped: 3, lastSkippedAtMs: midnightMs + 6_000 })
    })

  play(
    'repeats nothing when the clock is set back, even if it is replaced',
    async ({ world, system, module, until }) => {
      await system.schedule(path, '1,2 * * * * *', module.tick.with({ retentionMs: 0 }))
      assert.deepEqual(await until(30), [1, 2])
      assert.deepEqual(await Array.fromAsync(system.runs.list()), [])
      for (const member of world.names) world.inject({ kind: 'clock-jump', member, jumpMs: -32_000, atMs: 0 })
      await world.sleep(10)
      await system.schedule(path, everySecond, module.tick)
      assert.deepEqual(await until(4), [3, 4])
    },
  )

  play('runs once for the day by which the clock is set forward', async ({ world, declare, until }) => {
    await declare('30 * * * *', { timeZone: 'Europe/Madrid' })
    for (const member of workers) world.inject({ kind: 'clock-jump', member, jumpMs: 86_400_000, atMs: 0 })
    assert.deepEqual(await until(3), [86_400 - 1_800])
  })

  play('stays paused when it is replaced, and owes nothing for the pause', async ({ declare, until }) => {
    const schedule = await declare(everySecond)
    await schedule.pause()
    await declare('*/2 * * * * *', { missed: 'all' })
    assert.deepEqual(await until(4), [])
    await schedule.resume()
    assert.deepEqual(await until(8), [6, 8])
  })

  play('puts its runs into the queue of its function', async ({ system, module, until }) => {
    const queue = system.queue('/queues/ticks', { concurrency: 1 })
    await queue.pause()
    await system.schedule(path, everySecond, module.tick.with({ queue }))
    assert.deepEqual(await until(2), [])
    await queue.resume()
    assert.deepEqual(await until(3), [1, 2, 3])
  })

  play('passes over an instant whose key is taken', async ({ module, declare, until }) => {
    const { runPrefix } = await (await declare(everySecond)).describe()
    await module.greet.with({ key: `${runPrefix}2026-01-01T00:00:02Z` }).start('Ana')
    assert.deepEqual(await until(3), [1, 3])
  })

  play('fires behind many schedules that this version cannot read', async ({ system, module, declare, until }) => {
    const { engine } = system.internals.member
    for (let count = 0; count < 32; count++) await system.schedule(`/newer/${count}`, '10 * * * * *', module.tick)
    for (const { key } of (await engine.list(schedulePrefix)).entries) await engine.put(key, encode([99]))
    await declare('11 * * * * *')
    assert.deepEqual(await until(13), [11])
  })

  play('starts one extra run although the answer to its commit is lost', async ({ system, module }) => {
    const schedule = await system.schedule(path, '@yearly', module.greet, { args: ['Ana'] })
    const { engine } = system.internals.member
    const transact = engine.transact.bind(engine)
    const loseAnswer = async (transaction: Transaction): Promise<never> => {
      await transact(transaction)
      throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
    }
    mock.method(engine, 'transact', loseAnswer, { times: 1 })
    assert.equal(await (await schedule.runNow()).result(), 'hello Ana')
    const { runPrefix: prefix } = await schedule.describe()
    assert.equal((await Array.fromAsync(system.runs.list({ prefix }))).length, 1)
  })

  for (const how of ['removed', 'destroyed'])
    play(`leaves no rows when it is ${how}`, async ({ system, declare, until }) => {
      const schedule = await declare(everySecond)
      await (how === 'removed' ? schedule.remove() : system.standard(path).destroy())
      assert.deepEqual(await until(2), [])
      assert.equal(await rowsOf(system), 0)
      await assert.rejects(schedule.resume(), { code: 'object-unknown' })
      await schedule.remove()
    })

  play('gives up its name when it is removed, and can be declared again at once', async (stage) => {
    const { world, system, declare, until } = stage
    await declare('@daily')
    const elsewhere = () => world.on('m1', (other) => other.schedules.get(path).remove())
    await elsewhere()
    // This member still remembers the resource.
    const schedule = await declare(everySecond)
    assert.equal((await schedule.describe()).path, path)
    assert.deepEqual(await until(2), [1, 2])
    await schedule.remove()
    await assert.rejects(system.directory.lookup(path), { code: 'name-unknown' })
    for (const prefix of ['place/', 'place-origin/'])
      assert.deepEqual((await system.internals.member.engine.list(prefix)).entries, [])
    await elsewhere()
  })

  play('leaves no capability that reaches the next schedule of its path', async (stage) => {
    const { world, system, module, declare } = stage
    const elsewhere = (member: string) =>
      world.on(member, (other) =>
        other.schedule(path, '@daily', other.import<{ tick(): void }>('file:///ticks.ts').tick),
      )
    for (const declareAgain of [() => declare('@daily'), () => Promise.all(workers.map(elsewhere))]) {
      await declare('@daily')
      const { capability } = await system.directory.lookup(path)
      await system.schedules.get(capability).describe()
      await world.on('m1', (other) => other.schedules.get(path).remove())
      await assert.rejects(system.schedule(capability, '@daily', module.tick), { code: 'object-unknown' })
      assert.deepEqual(await keysOf(system, 'schedule/row/'), [])
      await declareAgain()
      await world.sleep(1_100)
      await assert.rejects(system.schedules.get(capability).pause(), { code: 'object-unknown' })
    }
  })

  play('lets its name be removed once after it, by any call that may', async ({ system, declare }) => {
    const { directory, files } = system
    const removals: readonly ((expected: number) => Promise<unknown>)[] = [
      () => directory.remove(path),
      (expected) => directory.remove(path, { expected }),
      async () => (await directory.open('/schedules')).remove('ticks'),
      (expected) => directory.install([{ kind: 'remove', path, expected }]),
      () => files.remove(path),
    ]
    for (const remove of removals) {
      const schedule = await declare('@daily')
      const { version } = await directory.lookup(path)
      await schedule.remove()
      await assert.rejects(directory.restrict({ rights: rights.read | rights.other }).remove(path))
      await assert.rejects(directory.remove(path, { expected: version + 1 }), { code: 'name-unknown' })
      await remove(version)
      await assert.rejects(remove(version), { code: /^name-/ })
    }
  })

  play('leaves nothing seven days after its last removal', async ({ world, system, declare }) => {
    const skipDays = async (days: number): Promise<void> => {
      for (const member of world.names) world.inject({ kind: 'clock-jump', member, jumpMs: days * 86_400_000, atMs: 0 })
      await world.sleep(3_000)
    }
    const schedule = await declare('@yearly')
    const held = system.schedules.get((await system.directory.lookup(path)).capability)
    for (const _ of [1, 2]) {
      await schedule.remove()
      await skipDays(6.9)
      await declare('@yearly')
    }
    await schedule.remove()
    await skipDays(7)
    for (const prefix of ['place/', 'place-origin/', 'place-retired/', 'schedule/'])
      assert.deepEqual(await keysOf(system, prefix), [])
    await assert.rejects(system.directory.remove(path), { code: 'name-unknown' })
    await declare('@yearly')
    await assert.rejects(held.describe(), { code: 'object-unknown' })
  })

  play('keeps its name, however a removal and a declaration overlap', async (stage) => {
    const { world, system, declare } = stage
    await declare('@daily')
    for (let delayMs = 0; delayMs < 40; delayMs++) {
      const removals = workers.map((member) => world.on(member, (other) => other.schedules.get(path).remove()))
      await Promise.all([...removals, world.sleep(delayMs).then(() => declare('@daily'))])
      await world.sleep(1_100)
      await declare('@daily')
      await system.schedules.get(path).describe()
    }
  })

  play('is declared although it is removed while its name is looked up', async ({ world, system, declare }) => {
    const { engine } = system.internals.member
    await declare('@daily')
    await world.sleep(1_100)
    const get = engine.get.bind(engine)
    const reads = mock.method(engine, 'get', async (...given: Parameters<typeof get>) => {
      if (given[0].startsWith('place/')) {
        reads.mock.restore()
        await world.on('m1', (other) => other.schedules.get(path).remove())
      }
      return await get(...given)
    })
    await declare('@hourly')
    assert.ok(reads.mock.calls.some((call) => call.arguments[0].startsWith('place/')))
    assert.equal((await system.schedules.get(path).describe()).pattern, '@hourly')
  })

  play('does not get its name back from a call that overlaps its removal', async ({ world, system, declare }) => {
    for (let delayMs = 0; delayMs < 40; delayMs++) {
      const schedule = await declare('@daily')
      await world.sleep(1_100)
      const removal = world.on('m1', (other) => other.schedules.get(path).remove())
      await Promise.allSettled([removal, world.sleep(delayMs).then(() => schedule.describe())])
      await assert.rejects(system.directory.lookup(path), { code: 'name-unknown' })
    }
  })

  play('can only be described with the right to read', async ({ system, module, declare }) => {
    await declare('@daily')
    const reader = (await system.directory.lookup(path)).capability.restrict({ rights: rights.read })
    const schedule = system.schedules.get(reader)
    assert.equal((await schedule.describe()).nextAtMs, midnightMs + 86_400_000)
    for (const change of ['pause', 'resume', 'runNow', 'remove'] as const)
      await assert.rejects(schedule[change](), { code: 'right-missing' })
    await assert.rejects(schedule.reschedule('@hourly'), { code: 'right-missing' })
    await assert.rejects(system.schedule(reader, '@hourly', module.tick), { code: 'right-missing' })
  })

  play('refuses bad input before it creates anything', async ({ system, module, declare }) => {
    const refusals: readonly (readonly [RegExp, () => Promise<unknown>])[] = [
      [/"0 0 30 2 \*" never fires/, () => declare('0 0 30 2 *')],
      [/never fires/, () => declare('0 0 31 4,6 *', { timeZone: 'Asia/Tokyo' })],
      [/five or six fields/, () => declare('* * * *')],
      [/five or six fields/, () => declare('0 0 0 * * * 2030')],
      [/five or six fields/, () => declare('2030-01-01T00:00:00')],
      [/minute: 61/, () => declare('61 * * * *')],
      [/timeZone is Mars/, () => declare('@daily', { timeZone: 'Mars' })],
      [/timezone/, () => declare('@daily', { timezone: 'UTC' } as never)],
      [/an AbortSignal/, () => declare('@daily', { signal: new AbortController() as never })],
      [/missed is twice/, () => declare('@daily', { missed: 'twice' as never })],
      [/overlap is never/, () => declare('@daily', { overlap: 'never' as never })],
      [/Write "30 6 \* \* \*"/, () => declare('30 6 * * ? *')],
      [/Europe.London/, () => declare('@daily', { timeZone: 'BST' })],
      [/args/, () => declare('@daily', { args: 'Ana' as never })],
      [/key/, () => system.schedule(path, '@daily', module.tick.with({ key: 'one' }))],
      [/at most 32768/, () => system.schedule(path, '@daily', module.greet, { args: ['a'.repeat(40_000)] })],
      [/a path/, () => system.schedule('ticks', '@daily', module.tick)],
      [/system\.import/, () => system.schedule(path, '@daily', (() => 1) as never)],
      [/schedules/, () => system.schedules.get(path).pause()],
    ]
    for (const [message, refused] of refusals) await assert.rejects(refused, { message, executed: 'no' })
    await assert.rejects(system.directory.lookup('/schedules'), { code: 'name-unknown' })
  })
})
