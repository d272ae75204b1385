/**
 * Recognises the values of Temporal, takes them apart for storing, and reads durations and instants as milliseconds.
 *
 * The exported types do not name `Temporal`, since a user's compiler may not declare it. The global is read only once
 * such a value has turned up, since a browser may lack it.
 */
import { invalidOption } from './cardumen-error.ts'
import type { Refusal } from './option-checks.ts'
import { attempt } from './thrown.ts'

/** Milliseconds, or a `Temporal.Duration` without years and months. Its days have 24 hours. */
export type Duration = number | { readonly [Symbol.toStringTag]: 'Temporal.Duration' }

/** A `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export type PointInTime = Date | { readonly [Symbol.toStringTag]: 'Temporal.Instant' | 'Temporal.ZonedDateTime' }

export const temporalTypes = [
  'Duration',
  'Instant',
  'PlainDate',
  'PlainDateTime',
  'PlainMonthDay',
  'PlainTime',
  'PlainYearMonth',
  'ZonedDateTime',
] as const
export type TemporalType = (typeof temporalTypes)[number]

const typesByTag = new Map<unknown, TemporalType>(temporalTypes.map((type) => [`Temporal.${type}`, type]))

/** In the order of the constructor's parameters. */
const durationFields = [
  'years',
  'months',
  'weeks',
  'days',
  'hours',
  'minutes',
  'seconds',
  'milliseconds',
  'microseconds',
  'nanoseconds',
] as const

/** Stored: the type, and what its constructor or `from` takes. */
export type TemporalParts = readonly [type: TemporalType, ...parts: (string | number)[]]

/** The type that a value claims to have. It may come from a polyfill, or be an instance of a subclass. */
function claimedTypeOf(value: unknown): TemporalType | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  return typesByTag.get(Reflect.get(value, Symbol.toStringTag))
}

/** Undefined for anything that would come back with another class, such as the value of a polyfill or a subclass. */
export function temporalTypeOf(value: object): TemporalType | undefined {
  const prototype = Reflect.getPrototypeOf(value)
  if (prototype === null || !Object.hasOwn(prototype, Symbol.toStringTag)) return undefined
  const type = claimedTypeOf(prototype)
  if (type === undefined) return undefined
  return attempt(() => Temporal[type].prototype.toJSON.call(value)) === undefined ? undefined : type
}

export function partsOfTemporal(value: object, type: TemporalType): TemporalParts {
  // The text of a duration would turn 1,500 milliseconds into 1.5 seconds.
  if (type === 'Duration') return [type, ...durationFields.map((field) => (value as Temporal.Duration)[field])]
  if (type !== 'ZonedDateTime') return [type, (value as Temporal.Instant).toJSON()]
  // Its text has an offset, and could not be read once the rules of the zone have changed.
  const { epochNanoseconds, timeZoneId, calendarId } = value as Temporal.ZonedDateTime
  return [type, String(epochNanoseconds), timeZoneId, calendarId]
}

/** Reverses `partsOfTemporal`. Throws for other input. */
export function temporalOfParts([given, ...parts]: readonly unknown[]): object {
  const type = temporalTypes.find((each) => each === given)
  const isValid = parts.every((part) => typeof part === (type === 'Duration' ? 'number' : 'string'))
  if (type === undefined || !isValid) throw new TypeError('These are not the parts of a value of Temporal.')
  if (type === 'Duration') return new Temporal.Duration(...(parts as number[]))
  const [text = '', zone = '', calendar] = parts as string[]
  return type === 'ZonedDateTime' ? new Temporal.ZonedDateTime(BigInt(text), zone, calendar) : Temporal[type].from(text)
}

/** Reads the ISO text that `toJSON` gives. Undefined if it is not one of this type. */
export function parseTemporal(type: TemporalType, text: unknown): object | undefined {
  return typeof text === 'string' ? attempt(() => Temporal[type].from(text)) : undefined
}

/**
 * Converts a `Temporal.Duration`, and returns any other value as it is, for the caller to check.
 * @throws CardumenError `option-invalid` if the duration has no fixed length.
 */
export function millisecondsOf(option: string, value: Duration, invalid: Refusal = invalidOption): number {
  if (typeof value !== 'object' || claimedTypeOf(value) !== 'Duration') return value as number
  const duration = value as Temporal.Duration
  if (duration.years !== 0 || duration.months !== 0)
    throw invalid(
      option,
      duration,
      'of a fixed length, which years and months do not have: give days, or add it to a Temporal.ZonedDateTime',
    )
  const hours = (duration.weeks * 7 + duration.days) * 24 + duration.hours
  const seconds = (hours * 60 + duration.minutes) * 60 + duration.seconds
  return seconds * 1_000 + duration.milliseconds + duration.microseconds / 1e3 + duration.nanoseconds / 1e6
}

/** Milliseconds since 1970, or undefined if the value is not a `PointInTime` of any realm. NaN for an invalid Date. */
export function epochMsOf(value: unknown): number | undefined {
  if (typeof value !== 'object') return undefined
  const type = claimedTypeOf(value)
  if (type === 'Instant' || type === 'ZonedDateTime') return (value as Temporal.Instant).epochMilliseconds
  return attempt(() => (value as Date).getTime())
}

/** Whether it is a date or a time of Temporal that has no time zone, and so is not a point in time. */
export function lacksTimeZone(value: unknown): boolean {
  return claimedTypeOf(value)?.startsWith('Plain') === true
}
