/** The instants of patterns, and which of them get a run after an outage. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cron } from 'croner'
import { slow } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import {
  type Calendar,
  calendarOf,
  continuedFrom,
  firingOf,
  instantsBetween,
  instantText,
  intervalCalendar,
  runsAtOnce,
} from './calendar.ts'
import { missedChoices } from './interface.ts'

const madrid = 'Europe/Madrid'

function* instantsAfter(calendar: Calendar, afterMs: number, untilMs = Infinity): Generator<number> {
  for (let atMs = calendar(afterMs); atMs <= untilMs; atMs = calendar(atMs)) yield atMs
}

describe('a calendar', () => {
  // Each case has a time of 2027 in UTC, and then the instants that follow it.
  const cases = [
    ['reads names', '0 9 * feb MON-TUE', 'UTC', '01-01T00:00 02-01T09:00 02-02T09:00 02-08T09:00'],
    ['reads seconds', '*/20 * * * * *', 'UTC', '01-01T00:00:19.999 01-01T00:00:20 01-01T00:00:40'],
    ['knows the last day', '0 0 L * *', 'UTC', '01-01T00:00 01-31T00:00 02-28T00:00'],
    ['knows the last Friday', '0 0 * * 5L', 'UTC', '01-01T00:00 01-29T00:00 02-26T00:00'],
    ['knows the second Monday', '0 0 * * MON#2', 'UTC', '01-01T00:00 01-11T00:00 02-08T00:00'],
    ['takes either kind of day', '0 0 5 * MON', 'UTC', '01-01T00:00 01-04T00:00 01-05T00:00'],
    ['reads nicknames', '@daily', madrid, '01-01T00:00 01-01T23:00'],
    ['moves a skipped time to the end of the gap', '30 2 * * *', madrid, '03-27T01:30 03-28T01:00 03-29T00:30'],
    ['merges times that the gap brings together', '0 2,3 * * *', madrid, '03-27T12:00 03-28T01:00 03-29T00:00'],
    ['takes a repeated time once', '30 2,14 * * *', madrid, '10-30T12:30 10-31T00:30 10-31T13:30'],
    ['does not take it again in its second hour', '30 2 * * *', madrid, '10-31T01:10 11-01T01:30'],
    ['keeps an interval in spring', '30 * * * *', madrid, '03-27T23:30 03-28T00:30 03-28T01:30 03-28T02:30'],
    ['keeps an interval in autumn', '30 * * * *', madrid, '10-30T23:30 10-31T00:30 10-31T01:30 10-31T02:30'],
    ['keeps a day without a midnight', '0 0 * * *', 'America/Havana', '03-13T05:00 03-14T05:00 03-15T04:00'],
    ['ends a gap on the next day', '30 23 * * SAT', 'America/Nuuk', '03-22T00:00 03-28T01:00 04-04T00:30'],
    ['finds that gap from months before', '0 23 * 3 6L', 'America/Nuuk', '01-01T00:00 03-28T01:00'],
    ['keeps an interval in that gap', '30 * * * *', 'America/Nuuk', '03-28T00:30 03-28T01:30'],
    ['reads a name that only Intl knows', '0 9 * * *', 'JST', '01-01T00:00 01-02T00:00'],
    ['reads a zone of System V', '30 2 * * *', 'SystemV/EST5EDT', '04-24T07:30 04-25T07:00 04-26T06:30'],
  ] as const
  for (const [fact, pattern, timeZone, times] of cases)
    it(fact, async () => {
      const [afterMs = 0, ...expected] = times.split(' ').map((time) => Date.parse(`2027-${time}Z`))
      const found = instantsAfter(await calendarOf({ pattern, timeZone }), afterMs).take(expected.length)
      assert.deepEqual([...found].map(instantText), expected.map(instantText))
    })

  it('runs no local time again that other rules of its zone have planned', async () => {
    const [hourMs, dayMs] = [3_600_000, Date.parse('2027-01-12')]
    // Madrid is one hour ahead. A case has the planned hour in UTC, its offset, and the hours of the next two instants.
    for (const [pattern, planned, offset, expected] of [
      ['0 9 * * *', 7, 2, [32, 56]],
      ['0 9 * * *', 7, undefined, [32, 56]],
      ['0 9 * * *', 9, 0, [32, 56]],
      ['0 9 * * *', 9, undefined, [32, 56]],
      ['0 9,10 * * *', 7, 2, [9, 32]],
      ['0 9,10 * * *', 8, 2, [32, 33]],
      ['0 9,10 * * *', 8, 1, [9, 32]],
      ['0 9,10 * * *', 8, undefined, [9, 32]],
      ['0 9,11 * * *', 9, undefined, [10, 32]],
      ['0 * * * *', 7, 2, [8, 9]],
    ] as const) {
      const atMs = dayMs + planned * hourMs
      const stored = offset === undefined ? undefined : { atMs, offsetMs: offset * hourMs }
      const calendar = continuedFrom(await calendarOf({ pattern, timeZone: madrid }), atMs, stored)
      const hours = [...instantsAfter(calendar, atMs).take(2)].map((each) => (each - dayMs) / hourMs)
      assert.deepEqual(hours, expected, `${pattern} from ${planned} at ${offset}`)
    }
  })

  it('has a fixed time when the clocks first reach or pass it, however they change', slow, async () => {
    const changes = Object.entries({
      'America/Nuuk': ['2027-03-28', '2027-10-31'],
      'America/Santiago': ['2027-04-04', '2027-09-05'],
      'Australia/Lord_Howe': ['2027-04-04', '2027-10-03'],
      'Antarctica/Troll': ['2027-03-28', '2027-10-31'],
      'Pacific/Apia': ['2011-12-30'],
    }).flatMap(([timeZone, days]) => days.map((day) => ({ timeZone, changeMs: Date.parse(day) })))
    const tickMs = 1_800_000
    const hourLists = fc.subarray([0, 1, 2, 3, 22, 23], { minLength: 1 })
    for (const { timeZone, changeMs } of changes) {
      const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' })
      const ticks = Array.from({ length: 144 }, (_, index) => changeMs + (index - 48) * tickMs)
      const shown = ticks.map((atMs) => Date.parse(`${format.format(atMs)}Z`))
      const property = fc.property(hourLists, fc.constantFrom(0, 30), fc.nat(70), async (hours, minute, from) => {
        const expected = new Set<number | undefined>()
        for (let localMs = Math.min(...shown); localMs <= Math.max(...shown); localMs += tickMs) {
          const [date, index] = [new Date(localMs), shown.findIndex((ms) => ms >= localMs)]
          if (index > from && hours.includes(date.getUTCHours()) && date.getUTCMinutes() === minute)
            expected.add(ticks[index])
        }
        const calendar = await calendarOf({ pattern: `${minute} ${hours.join()} * * *`, timeZone })
        assert.deepEqual([...instantsAfter(calendar, ticks[from] ?? 0, ticks.at(-1))], [...expected], timeZone)
      })
      await fc.assert(property, { numRuns: 25 })
    }
  })

  it('takes a skipped or repeated hour in one step, however many times of the pattern it has', async (test) => {
    const searches = test.mock.method(Cron.prototype as unknown as { _nextTarget(): unknown }, '_nextTarget')
    const lookUps = test.mock.getter(Intl.DateTimeFormat.prototype, 'format')
    for (const [pattern, timeZone, after, expected] of [
      ['* * 2 * 3 SUN#2', 'America/New_York', '01-01T00:00', undefined],
      ['* * 2 * 4 0L', 'SystemV/EST5EDT', '01-01T00:00', undefined],
      ['* * 1,2 * 3 0L', 'Antarctica/Troll', '01-01T00:00', undefined],
      ['* * 23 31 2,4 +MON', 'America/Nuuk', '01-01T00:00', undefined],
      ['* * 2 * * *', madrid, '03-28T00:00', '03-29T00:00'],
      ['0-59 0-59 23 * * SAT', 'America/Nuuk', '03-28T01:00', '04-04T00:00'],
      ['0-59 0-59 2 * * *', madrid, '10-31T01:00', '11-01T01:00'],
    ] as const) {
      const atMs = (await calendarOf({ pattern, timeZone }))(Date.parse(`2027-${after}Z`))
      assert.equal(atMs, expected === undefined ? Infinity : Date.parse(`2027-${expected}Z`), pattern)
      assert.ok(searches.mock.callCount() + lookUps.mock.callCount() < (expected === undefined ? 3_000 : 200), pattern)
      for (const { mock } of [searches, lookUps]) mock.resetCalls()
    }
  })

  it('refuses any text, or gives a later whole second or none', async () => {
    const field = fc.oneof(
      { weight: 5, arbitrary: fc.constantFrom('*', '*', '2', '1-4', '*/5', '2,4') },
      {
        weight: 1,
        arbitrary: fc.string({ unit: fc.constantFrom(...'0 3 31 L W # - / , ? + @ : sun'.split(' ')), maxLength: 3 }),
      },
    )
    await fc.assert(
      fc.property(fc.array(field, { minLength: 4, maxLength: 7 }), fc.nat(), async (fields, afterMs) => {
        try {
          const atMs = (await calendarOf({ pattern: fields.join(' '), timeZone: 'UTC' }))(afterMs)
          return atMs === Infinity || (atMs > afterMs && atMs % 1_000 === 0)
        } catch (error) {
          return isCardumenError(error, 'option-invalid')
        }
      }),
    )
  })
})

describe('a firing', () => {
  it('takes what a walk over all instants takes, also while the clocks change', slow, async () => {
    const spanMs = fc.nat(6 * 3_600).map((seconds) => seconds * 1_000 + (seconds % 2))
    const drawn = fc.record({
      pattern: fc.constantFrom('*/25 * * * *', '30 2 * * *', '0,1 15 1-3 * * *', '*/20 2 * * *'),
      fromMs: fc.constantFrom(Date.parse('2027-03-27T22:00Z'), Date.parse('2027-10-30T22:00Z')),
      missed: fc.constantFrom(...missedChoices),
    })
    await fc.assert(
      fc.property(drawn, spanMs, spanMs, async ({ pattern, fromMs, missed }, awayMs, missedAfterMs) => {
        const calendar = await calendarOf({ pattern, timeZone: madrid })
        const nowMs = fromMs + awayMs + missedAfterMs
        const due = [...instantsAfter(calendar, fromMs, nowMs)]
        const late = due.filter((atMs) => atMs <= fromMs + awayMs).length
        const wanted = due.slice({ all: 0, once: Math.max(0, late - 1), none: late }[missed])
        assert.deepEqual(firingOf(calendar, { nextAtMs: calendar(fromMs), missed }, nowMs, missedAfterMs), {
          instants: wanted.slice(0, runsAtOnce),
          nextAtMs: wanted[runsAtOnce] ?? calendar(nowMs),
        })
        if (due[0] !== undefined)
          assert.deepEqual(instantsBetween(calendar, pattern, due[0], nowMs), {
            count: due.length,
            lastAtMs: due.at(-1),
          })
      }),
    )
  })

  it('finds the last of a year of seconds in a few looks', async (test) => {
    const calendar = test.mock.fn(await calendarOf({ pattern: '* * * * * *', timeZone: 'UTC' }))
    const yearMs = 365 * 86_400_000
    assert.deepEqual(firingOf(calendar, { nextAtMs: 0, missed: 'once' }, yearMs + 500, 0).instants, [yearMs])
    assert.ok(calendar.mock.callCount() < 40)
  })

  it('counts the instants of a year in full if they repeat within an hour, and otherwise up to a bound', async () => {
    const lastAtMs = 365 * 86_400_000
    const counts = [
      [1_000, 31_536_000],
      ['* * * * * *', 31_536_000],
      ['*/25 * * * *', 3 * 8_760],
      ['@hourly', 8_760],
      ['0 0 * * *', 365],
      ['* 0 * * *', 1_001],
    ] as const
    for (const [timing, count] of counts) {
      const calendar =
        typeof timing === 'number' ? intervalCalendar(timing) : await calendarOf({ pattern: timing, timeZone: 'UTC' })
      assert.deepEqual(instantsBetween(calendar, timing, calendar(0), lastAtMs + 500), { count, lastAtMs })
    }
  })
})
