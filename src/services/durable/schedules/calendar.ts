/** The instants of an interval, or of a cron pattern in a time zone. croner only computes here: it sets no timer and reads no clock. */
import type { Cron } from 'croner'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { MissedInstants } from './interface.ts'
import { ambiguityOf, numericFields, plainPattern, withoutWrapping } from './pattern.ts'

const dayMs = 86_400_000
/** The largest change of a zone's rules that is recognised without a `ZoneOffset`. */
const ruleChangeMsMax = 3 * 3_600_000
const patternCharactersMax = 1_000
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
  if (ofPattern !== undefined) return `The pattern ${JSON.stringify(pattern)} is ambiguous: ${ofPattern}`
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
  // croner would take a text with a colon for a date, and an empty zone for the machine's own.
  if (typeof pattern !== 'string' || pattern.includes(':') || pattern.length > patternCharactersMax)
    throw invalidOption(
      'The pattern',
      pattern,
      'a cron pattern of five or six fields, such as "0 2 * * *", or { every: milliseconds }',
    )
  if (typeof timeZone !== 'string' || timeZone === '') throw unknownZone(timeZone)
}

/** It also reads what is ambiguous, since a schedule may have been stored with it. @throws CardumenError `option-invalid`. */
export async function calendarOf(timing: Timing, loaded?: CronClass): Promise<Calendar> {
  checkTexts(timing)
  const { pattern, timeZone } = timing
  const Parser = loaded ?? (await import('croner')).Cron
  const calendar = instantsOf(parse(Parser, pattern, timeZone), timeZone)
  // Temporal lacks the zones of System V. Their rules never change, and their gaps end on the same day.
  if (timeZone === 'UTC' || /^SystemV\//i.test(timeZone)) return calendar
  const times = numericFields(pattern).slice(0, 3)
  if (times[2] === '*') return calendar
  const zone = new Zone(timeZone)
  const offsetMsAt = (atMs: number): number => zone.offsetMsAt(atMs)
  if (/[*/]/.test(times.join())) return Object.assign(calendar, { offsetMsAt })
  const localTimes = instantsOf(parse(Parser, pattern, 'UTC'), 'UTC')
  return Object.assign(withSkippedTimes(calendar, localTimes, zone), { offsetMsAt })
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
 * croner moves a skipped time to the end of the gap only if that is on the same day. In America/Nuuk it is not.
 * @param localTimes - the times of the pattern, counted as `Zone.localTimeOf` does.
 */
function withSkippedTimes(calendar: Calendar, localTimes: Calendar, zone: Zone): Calendar {
  return (afterMs) => {
    const foundMs = calendar(afterMs)
    const untilMs = foundMs === Infinity ? Infinity : zone.localTimeOf(foundMs)
    // Each time that croner has passed over is either skipped or occurs for the second time.
    for (let localMs = localTimes(zone.localTimeOf(afterMs)); localMs < untilMs; localMs = localTimes(localMs)) {
      const atMs = zone.instantOfSkipping(localMs)
      if (atMs !== undefined) return atMs
    }
    return foundMs
  }
}

/** The rules of a time zone. They are looked up at their first use, as croner does. */
class Zone {
  readonly #name: string
  #resolvedName: string | undefined

  constructor(name: string) {
    this.#name = name
  }

  offsetMsAt(atMs: number): number {
    return Temporal.Instant.fromEpochMilliseconds(Math.floor(atMs)).toZonedDateTimeISO(this.#id).offsetNanoseconds / 1e6
  }

  /** What the zone's clocks show at an instant, as if that were a time in UTC. */
  localTimeOf(atMs: number): number {
    return atMs + this.offsetMsAt(atMs)
  }

  /** The instant at which the zone's clocks jump over a local time. Undefined if they show that time. */
  instantOfSkipping(localMs: number): number | undefined {
    const local = Temporal.Instant.fromEpochMilliseconds(localMs).toZonedDateTimeISO('UTC').toPlainDateTime()
    const earlier = local.toZonedDateTime(this.#id, { disambiguation: 'earlier' })
    return earlier.toPlainDateTime().equals(local)
      ? undefined
      : earlier.getTimeZoneTransition('next')?.epochMilliseconds
  }

  /** croner takes every name that `Intl` knows, such as "JST". Temporal needs the name of the place. */
  get #id(): string {
    // oxlint-disable-next-line no-restricted-globals -- The name of a zone does not depend on the locale.
    return (this.#resolvedName ??= new Intl.DateTimeFormat('en', { timeZone: this.#name }).resolvedOptions().timeZone)
  }
}

function instantsOf(cron: Cron, timeZone: string): Calendar {
  return (afterMs) => {
    const after = dateOf(afterMs)
    try {
      // This is `nextRun` without its look at the real clock, which a simulation refuses.
      return (cron['_nextTarget'](after, after) as typeof after | null)?.getTime() ?? Number.POSITIVE_INFINITY
    } catch (error) {
      throw /timezone/i.test(messageOf(error)) ? unknownZone(timeZone) : error
    }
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

function parse(Parser: CronClass, pattern: string, timeZone: string): Cron {
  // An offset does not load the time zone data.
  const zone = timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone }
  try {
    return new Parser(plainPattern(pattern), { ...zone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' })
  } catch (error) {
    const flaw = messageOf(error).replace(/^CronPattern: /, '')
    let reason = /exactly .* parts/.test(flaw) ? 'it needs five or six fields' : flaw.replace(/\.$/, '')
    if (flaw.startsWith('From value is larger')) {
      const split = withoutWrapping(plainPattern(pattern))
      reason = `a range must not end before it begins${split === plainPattern(pattern) ? '' : `; write "${split}"`}`
    }
    throw new CardumenError('option-invalid', `The pattern ${JSON.stringify(pattern)} is not valid: ${reason}.`, {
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
