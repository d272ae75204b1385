/** How patterns and zones are read: what is refused as ambiguous, and what a pattern says in words. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { ambiguityIn, calendarOf } from './calendar.ts'
import { type Field, fields, plainPattern } from './pattern.ts'
import { patternInWords } from './pattern-words.ts'

const dayMs = 86_400_000
const inUtc = (pattern: string) => ({ pattern, timeZone: 'UTC' })
/** The quoted texts from the word "Write" on. */
const spellingsIn = (text = ''): string[] =>
  [...text.slice(text.indexOf('Write')).matchAll(/"([^"]+)"/g)].map(([, spelling]) => spelling ?? '')

describe('an ambiguous pattern', () => {
  for (const [pattern, ...spellings] of [
    ['30 6 * * ? *', '30 6 * * *'],
    ['0 8 1 * ? *', '0 8 1 * *'],
    ['0 9 ? * 2-6 *', '0 9 * * MON-FRI'],
    ['15 10 ? * 6L 2030', '15 10 * * FRIL'],
    ['0 9 * * 1 2030', '0 9 * * 1'],
    ['cron(0/15 * * * ? *)', '0/15 * * * *'],
    ['0 0 12 ? * 3#2 *', '0 0 12 * * TUE#2'],
    ['0 0 12 ? * 2', '0 0 12 * * MON', '0 0 12 * * TUE'],
    ['0 12 ? * 1,7', '0 12 * * SUN,SAT', '0 12 * * MON,SUN'],
    ['? 3 * * *', '* 3 * * *'],
    ['0 0 * * L', '0 0 * * SAT', '0 0 L * *'],
    ['0 0 * * MON/2', '0 0 * * MON-SUN/2', '0 0 * * MON-SAT/2'],
    ['0 0 */2 * MON', '0 0 */2 * +MON', '0 0 1-31/2 * MON'],
    ['0 0 1 * */2', '0 0 1 * +*/2', '0 0 1 * SUN-SAT/2'],
  ] as const)
    it(`${pattern} is shown as ${spellings.join(' or ')}`, async () => {
      assert.deepEqual(spellingsIn(ambiguityIn(inUtc(pattern))), spellings)
      for (const spelling of spellings) {
        assert.equal(ambiguityIn(inUtc(spelling)), undefined)
        assert.ok((await calendarOf(inUtc(spelling)))(0) < Infinity)
      }
    })

  it('is shown without a range that wraps around', async () => {
    await assert.rejects(calendarOf(inUtc('0 22-2 * * FRI-MON')), { message: /write "0 22-23,0-2 \* \* FRI-6,0-MON"/ })
  })
})

describe('a time zone', () => {
  const ambiguity = (timeZone: string): string | undefined => ambiguityIn({ pattern: '@daily', timeZone })

  it('is ambiguous as an abbreviation, or with a reversed sign', () => {
    for (const [timeZone, spelling] of Object.entries({
      BST: 'Europe/London',
      ist: 'Asia/Kolkata',
      EST: 'America/New_York',
      PDT: 'America/Los_Angeles',
      ART: 'Europe/Madrid',
      'Etc/GMT+5': '+05:00',
      'UTC+5:30': '+05:30',
    }))
      assert.equal(spellingsIn(ambiguity(timeZone))[0], spelling)
  })

  it('is clear as a place or an offset', async () => {
    for (const timeZone of ['UTC', 'GMT', 'Etc/GMT+0', 'CET', 'Cuba', 'US/Eastern', 'EST5EDT', '-03:00'])
      assert.equal(ambiguity(timeZone), undefined)
    assert.equal((await calendarOf({ pattern: '0 9 * * *', timeZone: '+05:30' }))(0), 3.5 * 3_600_000)
  })
})

describe('a clear pattern', () => {
  for (const [pattern, words] of Object.entries({
    '* * * * * *': 'every second',
    '*/20 * * * * *': 'every 20 seconds',
    '10 * * * * *': 'at second 10 of every minute',
    '10 5 * * * *': 'at second 10 of minute 5 of every hour',
    '* * * * *': 'every minute',
    '*/45 * * * *': 'at minutes 0 and 45 of every hour',
    '5/15 * * * *': 'at minutes 5, 20, 35 and 50 of every hour',
    '0/15 9-17 * * Monday-Friday': 'every 15 minutes of hours 9 to 17 on Monday to Friday',
    '30 2,14 * * *': 'at 02:30 and 14:30 every day',
    '0 0 12 ? * WED': 'at 12:00 on Wednesday',
    '0 9 * february,MAY SAT-SUN': 'at 09:00 on Sunday and Saturday in February and May',
    '0 0 5 * MON': 'at 00:00 on day 5 of the month, and also on Monday',
    '0 0 13 * +FRI': 'at 00:00 on day 13 of the month, if that is Friday',
    '0 0 1,15W,L * ?': 'at 00:00 on day 1, the weekday nearest day 15 and the last day of the month',
    '0 0 * * 5L,monday#2': 'at 00:00 on the last Friday of the month and the second Monday of the month',
    '@weekly': 'at 00:00 on Sunday',
  }))
    it(`${pattern} fires ${words}`, async () => {
      assert.equal(ambiguityIn(inUtc(pattern)), undefined)
      await calendarOf(inUtc(pattern))
      assert.equal(patternInWords(pattern), words)
    })

  /** A field as text, in any of its spellings, with the values that it stands for; undefined for "*". */
  function drawn({ min, max, names }: Field): fc.Arbitrary<{ text: string; values: number[] | undefined }> {
    const value = fc.integer({ min, max })
    const term = fc.tuple(value, value, fc.integer({ min: 1, max: 5 }), fc.nat(3), fc.nat(2))
    const listed = fc.array(term, { minLength: 1, maxLength: 2 }).map((terms) => {
      const parts = terms.map(([one, other, step, shape, spelling]) => {
        const spelt = (number: number): string =>
          [undefined, names?.[number - min], names?.[number - min]?.slice(0, 3).toUpperCase()][spelling] ?? `${number}`
        const [from, to] = [Math.min(one, other), Math.max(one, other)]
        const [text, last, by] = (
          [
            [spelt(from), from, 1],
            [`${spelt(from)}-${spelt(to)}`, to, 1],
            [`${spelt(from)}-${spelt(to)}/${step}`, to, step],
            [`${spelt(from)}/${step}`, max, step],
          ] as const
        )[shape] ?? ['', 0, 1]
        return { text, values: Array.from({ length: Math.floor((last - from) / by) + 1 }, (_, at) => from + at * by) }
      })
      return { text: parts.map(({ text }) => text).join(','), values: parts.flatMap(({ values }) => values) }
    })
    return fc.oneof(fc.constant({ text: '*', values: undefined }), listed)
  }

  it('fires when its values say, and has the same words however it is spelt', async () => {
    const patterns = fc.tuple(...fields.slice(1).map(drawn))
    await fc.assert(
      fc.property(patterns, fc.integer({ min: 20_000, max: 24_000 }), async (parts, firstDay) => {
        const pattern = parts.map(({ text }) => text).join(' ')
        fc.pre(ambiguityIn(inUtc(pattern)) === undefined)
        const [minutes = [0], hours = [0], days, months, weekdays] = parts.map(({ values }) => values)
        const expectedDay = Array.from({ length: 3_000 }, (_, index) => firstDay + index).find((day) => {
          const date = new Date(day * dayMs)
          const matches = [days?.includes(date.getUTCDate()), weekdays?.includes(date.getUTCDay())]
          const isDay = matches.includes(true) || !matches.includes(false)
          return isDay && months?.includes(date.getUTCMonth() + 1) !== false
        })
        const timeMs = (Math.min(...hours) * 60 + Math.min(...minutes)) * 60_000
        const calendar = await calendarOf(inUtc(pattern))
        assert.equal(calendar(firstDay * dayMs - 1), (expectedDay ?? Infinity) * dayMs + timeMs)
        assert.equal(plainPattern(plainPattern(pattern)), plainPattern(pattern))
        assert.equal(
          patternInWords(pattern),
          patternInWords(parts.map(({ values }) => values?.join() ?? '*').join(' ')),
        )
      }),
      { numRuns: isThorough ? 100 : 40 },
    )
  })
})
