/**
 * The instants of an interval, or of a cron pattern in a time zone.
 *
 * croner only lists the local times of a pattern: it sets no timer, reads no clock and knows no zone. Its own search in a
 * zone tries every second of a skipped hour, for 400 years. Here a change of the clocks is a single step.
 */
import type { Cron } from 'croner'
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import type { MissedInstants } from './interface.ts'
import { ambiguityOf, numericFields, plainPattern, withoutWrapping } from './pattern.ts'

const dayMs = 86_400_000
/** The largest change of a zone's rules that is recognised without a `ZoneOffset`. */
const ruleChangeMsMax = 3 * 3_600_000
const patternCharactersMax = 1_000
const zoneCharactersMax = 100
/** Each of the 14 kinds of year recurs within 40 years, so a pattern that has no instant in this time has none. */
const searchedMsMax = 50 * 365 * dayMs
/** The start of the year 10000, at which croner ends every search. */
const calendarEndMs = 253_402_300_800_000
/** Keeps a transaction within the limits of every engine. */
export const runsAtOnce = 8
/** Bounds a count of instants one by one, which blocks the thread. */
const countedInstantsMax = 1_000

/** Each of these zones stands for one place, and follows its daylight saving time. */
const clearAbbreviations = new Set('UTC UCT GMT CET MET EET WET HST JST PRC ROC ROK'.split(' '))

const places: readonly (readonly [abbreviation: RegExp, zones: string])[] = [
  [/^BST$/, '"Europe/London" or "Asia/Dhaka"'],
  [/^IST$/, '"Asia/Kolkata", "Europe/Dublin" or "Asia/Jerusalem"'],
  [/^A[SD]T$/, '"America/Halifax", "America/Puerto_Rico" or "Asia/Riyadh"'],
  [/^E[SD]?T$/, '"America/New_York"'],
  [/^C[SD]?T$/, '"America/Chicago" or "Asia/Shanghai"'],
  [/^M[SD]?T$/, '"America/Denver" or "America/Phoenix"'],
  [/^P[SD]?T$/, '"America/Los_Angeles" or "Asia/Manila"'],
  [/^CEST$/, '"Europe/Berlin"'],
  [/^AE[SD]?T$/, '"Australia/Sydney" or "Australia/Brisbane"'],
]

/** A simulation passes this in, because loading a module takes real time. */
export type CronClass = typeof Cron

/** The first instant after a time; Infinity if there is none. Instants are at least a second apart. */
export interface Calendar {
  (afterMs: number): number
  /** How far the zone is ahead of UTC, by this process's rules. Unset in UTC, and for a pattern that fires in every hour. */
  readonly offsetMsAt?: ((atMs: number) => number) | undefined
}

/** The offset with which an instant was planned. It names that instant, since an older row may have advanced without it. */
export interface ZoneOffset {
  readonly atMs: number
  readonly offsetMs: number
}

interface Timing {
  readonly pattern: string
  readonly timeZone: string
}

/** Sentences that say what could be misread, and what to write instead. @throws CardumenError `option-invalid`. */
export function ambiguityIn(timing: Timing): string | undefined {
  checkTexts(timing)
  const { pattern, timeZone } = timing
  const [ofPattern, ofZone] = [ambiguityOf(pattern), zoneAmbiguityOf(timeZone)]
  if (ofPattern !== undefined) return `The pattern ${quoted(pattern)} is ambiguous: ${ofPattern}`
  return ofZone && `The time zone ${JSON.stringify(timeZone)} is ambiguous: ${ofZone}`
}

/** Why `Intl` may take the name for another zone than was meant, and what to write instead. Undefined if it is clear or unknown. */
function zoneAmbiguityOf(timeZone: string): string | undefined {
  const name = timeZone.toUpperCase()
  const [, sign, hours = '', minutes = '00'] = /^(?:ETC\/)?(?:GMT|UTC)([+-])(\d\d?)(?::?(\d\d))?$/.exec(name) ?? []
  if (sign !== undefined && Number(hours + minutes) > 0) {
    const offset = `${hours.padStart(2, '0')}:${minutes}`
    return `in the zone database and in POSIX, its sign is the opposite of the usual one. Write "+${offset}" for a zone ahead of UTC, "-${offset}" for one behind it, or the name of a place.`
  }
  const zones = places.find(([abbreviation]) => abbreviation.test(name))?.[1]
  if (zones === undefined && (!/^[A-Z]{3}$/.test(name) || clearAbbreviations.has(name))) return undefined
  return `an abbreviation can stand for several places, or for only half of the year. Write the name of a place, such as ${zones ?? '"Europe/Madrid"'}.`
}

function checkTexts({ pattern, timeZone }: Timing): void {
  // croner would take a text with a colon for a date.
  if (typeof pattern !== 'string' || pattern.includes(':') || pattern.length > patternCharactersMax)
    throw invalidOption(
      'The pattern',
      pattern,
      'a cron pattern of five or six fields, such as "0 2 * * *", or { every: milliseconds }',
    )
  if (typeof timeZone !== 'string' || timeZone === '' || timeZone.length > zoneCharactersMax)
    throw unknownZone(timeZone)
}

/** It also reads what is ambiguous, since a schedule may have been stored with it. @throws CardumenError `option-invalid`. */
export async function calendarOf(timing: Timing, loaded?: CronClass): Promise<Calendar> {
  checkTexts(timing)
  const { pattern, timeZone } = timing
  const Parser = loaded ?? (await import('croner')).Cron
  const localTimes = instantsOf(parse(Parser, pattern))
  // From any other time, croner would search 400 years for a day that does not exist.
  if (localTimes(calendarEndMs - searchedMsMax) === Infinity) return () => Infinity
  if (timeZone === 'UTC') return localTimes
  const times = numericFields(pattern).slice(0, 3)
  const zone = new Zone(timeZone)
  const calendar = inZone(localTimes, zone, !/[*/]/.test(times.join()))
  return times[2] === '*' ? calendar : Object.assign(calendar, { offsetMsAt: (atMs: number) => zone.offsetMsAt(atMs) })
}

export function zoneOffsetOf({ offsetMsAt }: Calendar, atMs: number): ZoneOffset | undefined {
  return offsetMsAt && atMs < Infinity ? { atMs, offsetMs: offsetMsAt(atMs) } : undefined
}

/**
 * Continues a calendar from a stored instant. Each version of Node has its own rules for time zones, so this process may
 * reach the same local time later. As when the clocks go back, that time does not run again.
 */
export function continuedFrom(calendar: Calendar, plannedMs: number, offset: ZoneOffset | undefined): Calendar {
  const { offsetMsAt } = calendar
  if (offsetMsAt === undefined || plannedMs === Infinity) return calendar
  const ownMs =
    offset?.atMs === plannedMs
      ? plannedMs + offset.offsetMs - offsetMsAt(plannedMs)
      : counterpartOf(calendar, plannedMs)
  return (afterMs) => calendar(afterMs < plannedMs ? afterMs : Math.max(afterMs, ownMs))
}

/** Without its offset, a time that the calendar lacks stands for the next instant, if that is the nearest one. */
function counterpartOf(calendar: Calendar, plannedMs: number): number {
  const nextMs = calendar(plannedMs - 1)
  const laterMs = nextMs - plannedMs
  return laterMs <= ruleChangeMsMax && calendar(plannedMs - laterMs - 1) === nextMs ? nextMs : plannedMs
}

/**
 * Searches spans in which the zone's offset is constant.
 * @param localTimes - what the zone's clocks show at the instants, as if those were times in UTC.
 * @param isFixed - each time is due once, when the clocks first reach or pass it. Otherwise it is due whenever they show it.
 */
function inZone(localTimes: Calendar, zone: Zone, isFixed: boolean): Calendar {
  return (afterMs) => {
    let startMs = Math.floor(afterMs / 1_000) * 1_000 + 1_000
    while (startMs < afterMs + searchedMsMax) {
      const offsetMs = zone.offsetMsAt(startMs)
      const passedMs = isFixed ? zone.latestLocalTimeBefore(startMs) : startMs + offsetMs - 1_000
      const atMs = Math.max(startMs, localTimes(passedMs) - offsetMs)
      const changeMs = zone.changeInDayAfter(startMs)
      if (atMs < (changeMs ?? startMs + dayMs)) return atMs
      // The clocks change by a day at most, so nothing is due until shortly before the time that was found.
      startMs = changeMs ?? Math.max(startMs + dayMs, atMs - 2 * dayMs)
    }
    return Infinity
  }
}

const offsetFormats = new BoundedMap<string, Intl.DateTimeFormat>(1_000)

/** The rules of a time zone. They come from `Intl`, since Temporal lacks some of its zones, such as those of System V. */
class Zone {
  readonly #name: string

  constructor(name: string) {
    this.#name = name
  }

  /** @throws CardumenError `option-invalid` if the zone is unknown. */
  offsetMsAt(atMs: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d+):(\d+):?(\d*)$/.exec(this.#format.format(atMs)) ?? []
    const offsetMs = (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds)) * 1_000
    return sign === '-' ? -offsetMs : offsetMs
  }

  /** The first second with another offset. No zone changes twice in a day. */
  changeInDayAfter(startMs: number): number | undefined {
    const offsetMs = this.offsetMsAt(startMs)
    let [sameMs, changedMs] = [startMs, startMs + dayMs]
    if (this.offsetMsAt(changedMs) === offsetMs) return undefined
    while (changedMs - sameMs > 1_000) {
      const middleMs = sameMs + Math.floor((changedMs - sameMs) / 2_000) * 1_000
      if (this.offsetMsAt(middleMs) === offsetMs) sameMs = middleMs
      else changedMs = middleMs
    }
    return changedMs
  }

  /** The latest whole second that the clocks have shown. If they have just gone back, it is the one before that change. */
  latestLocalTimeBefore(atMs: number): number {
    const shownBefore = (endMs: number): number => endMs - 1_000 + this.offsetMsAt(endMs - 1_000)
    return Math.max(shownBefore(atMs), shownBefore(this.changeInDayAfter(atMs - dayMs) ?? atMs))
  }

  get #format(): Intl.DateTimeFormat {
    let format = offsetFormats.get(this.#name)
    if (format !== undefined) return format
    // oxlint-disable-next-line no-restricted-globals -- The locale and the zone are given, and no clock is read.
    format = attempt(() => new Intl.DateTimeFormat('en', { timeZone: this.#name, timeZoneName: 'longOffset' }))
    if (format === undefined) throw unknownZone(this.#name)
    offsetFormats.set(this.#name, format)
    return format
  }
}

function instantsOf(cron: Cron): Calendar {
  return (afterMs) => {
    const after = dateOf(afterMs)
    // This is `nextRun` without its look at the real clock, which a simulation refuses.
    return (cron['_nextTarget'](after, after) as typeof after | null)?.getTime() ?? Number.POSITIVE_INFINITY
  }
}

export function intervalCalendar(everyMs: number): Calendar {
  return (afterMs) => (Math.floor(afterMs / everyMs) + 1) * everyMs
}

export function intervalInWords(everyMs: number): string {
  const units = Object.entries({ day: dayMs, hour: 3_600_000, minute: 60_000 })
  const [unit, unitMs] = units.find(([, ms]) => everyMs % ms === 0) ?? ['second', 1_000]
  return everyMs === unitMs ? `every ${unit}` : `every ${everyMs / unitMs} ${unit}s`
}

/** Writes an instant like 2027-03-28T01:00:00Z. */
export function instantText(atMs: number): string {
  return dateOf(atMs).toISOString().replace('.000', '')
}

function parse(Parser: CronClass, pattern: string): Cron {
  try {
    return new Parser(plainPattern(pattern), { utcOffset: 0, mode: '5-or-6-parts' })
  } catch (error) {
    const flaw = messageOf(error).replace(/^CronPattern: /, '')
    let reason = /exactly .* parts/.test(flaw) ? 'it needs five or six fields' : flaw.replace(/\.$/, '')
    if (flaw.startsWith('From value is larger')) {
      const split = withoutWrapping(plainPattern(pattern))
      reason = `a range must not end before it begins${split === plainPattern(pattern) ? '' : `; write "${split}"`}`
    }
    throw new CardumenError('option-invalid', `The pattern ${quoted(pattern)} is not valid: ${reason}.`, {
      hint: 'The fields are: second (optional), minute, hour, day of the month, month, day of the week.',
    })
  }
}

function unknownZone(timeZone: unknown): CardumenError {
  return invalidOption('timeZone', timeZone, 'the name of a time zone, such as "Europe/Madrid"')
}

function dateOf(ms: number) {
  // oxlint-disable-next-line no-restricted-globals -- A date of a given time does not read the clock.
  return new Date(ms)
}

/**
 * Returns the instants that get a run now, in order, and the first that is not decided yet, which may be due already.
 * An instant counts as missed if it is at least `missedAfterMs` old.
 */
export function firingOf(
  calendar: Calendar,
  { nextAtMs, missed }: { readonly nextAtMs: number; readonly missed: MissedInstants },
  nowMs: number,
  missedAfterMs: number,
): { readonly instants: readonly number[]; readonly nextAtMs: number } {
  const missedUntilMs = nowMs - missedAfterMs
  let atMs = nextAtMs
  if (atMs <= missedUntilMs && missed !== 'all')
    atMs = missed === 'once' ? latestInstant(calendar, atMs, missedUntilMs) : calendar(missedUntilMs)
  const instants: number[] = []
  for (; atMs <= nowMs && instants.length < runsAtOnce; atMs = calendar(atMs)) instants.push(atMs)
  return { instants, nextAtMs: atMs }
}

/**
 * Counts the instants from `firstMs`, which is one, up to and including `untilMs`.
 * @param timing - the calendar's pattern, or its interval in milliseconds.
 */
export function instantsBetween(
  calendar: Calendar,
  timing: string | number,
  firstMs: number,
  untilMs: number,
): { readonly count: number; readonly lastAtMs: number } {
  const countBefore = (fromMs: number, endMs: number): number => {
    let count = 0
    for (let atMs = fromMs; atMs < endMs && count < countedInstantsMax; atMs = calendar(atMs)) count++
    return count
  }
  const lastAtMs = latestInstant(calendar, firstMs, untilMs)
  const periodMs = periodOf(timing)
  const periods = periodMs === undefined ? 0 : Math.floor((lastAtMs - firstMs) / periodMs)
  if (periodMs === undefined || periods === 0) return { count: countBefore(firstMs, lastAtMs) + 1, lastAtMs }
  const rest = countBefore(calendar(firstMs + periods * periodMs - 1), lastAtMs)
  return { count: periods * countBefore(firstMs, firstMs + periodMs) + rest + 1, lastAtMs }
}

/** The time after which the instants repeat. Undefined for a pattern that names hours or days. */
function periodOf(timing: string | number): number | undefined {
  if (typeof timing === 'number') return timing
  const [, minutes, ...larger] = numericFields(timing)
  if (larger.some((field) => field !== '*')) return undefined
  return minutes === '*' ? 60_000 : 3_600_000
}

/** Bisects, since a pattern for every second misses 31 million instants in a year. `firstMs` is an instant. */
function latestInstant(calendar: Calendar, firstMs: number, untilMs: number): number {
  let [latestMs, boundMs] = [firstMs, untilMs]
  while (boundMs - latestMs >= 1_000) {
    const middleMs = Math.floor((latestMs + boundMs) / 2)
    const foundMs = calendar(middleMs)
    if (foundMs <= boundMs) latestMs = foundMs
    else boundMs = middleMs
  }
  return latestMs
}
