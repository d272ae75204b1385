/**
 * Validates the options and arguments of the public API at run time, such as those with which a job is started. Callers
 * may use plain JavaScript, and types cannot catch a mistake such as seconds in place of milliseconds.
 *
 * A failed check throws a `CardumenError` with the code `option-invalid`. A value that is valid but probably not meant
 * only causes a warning.
 */
import { CardumenError, invalidOption } from './cardumen-error.ts'
import { excerptOf } from './excerpt.ts'
import { safeLine } from './safe-text.ts'

/** Absent in a browser. A warning has no effect on the program, so it leaves a simulation deterministic. */
declare const process: { emitWarning?(text: string, options: object): void } | undefined

/** Each warning is printed once. Its text may contain a computed name, so the set of printed warnings needs a limit. */
const warningsMax = 256
const warned = new Set<string>()
const comparedCharactersMax = 64

/**
 * As times since 1970, these are in 2020 and 2039. A duration between them is almost certainly a date passed by
 * mistake. The durations that people write for "never", 50 years or 70 and more, lie outside this range.
 */
const presentMsMin = 1.6e12
const presentMsMax = 2.2e12
/** An instant in 1973. A duration of up to three years is smaller. */
const plausibleInstantMsMin = 1e11

export type Refusal = (option: string, value: unknown, expected: string) => CardumenError

export interface NumberRule {
  /** Durations and instants are in milliseconds. Only a count must be whole. */
  readonly kind: 'count' | 'duration' | 'instant' | 'number'
  /** Default 0. */
  readonly least?: number
  readonly most?: number
  readonly excludesLeast?: boolean
  readonly allowsInfinity?: boolean
}

const anyDuration: NumberRule = { kind: 'duration', allowsInfinity: true }
const anyInstant: NumberRule = { kind: 'instant', least: -Infinity }
const nouns: Readonly<Record<NumberRule['kind'], string>> = {
  count: 'a whole number',
  duration: 'a number of milliseconds',
  instant: 'a number of milliseconds since 1970',
  number: 'a finite number',
}

/** Causes a compile error that names the option, if `Names` lacks a key of `Options`. */
type Complete<Options, Names extends readonly string[]> = [Exclude<keyof Options & string, Names[number]>] extends [
  never,
]
  ? unknown
  : { readonly missing: Exclude<keyof Options & string, Names[number]> }

/**
 * Refuses an unknown option, unless its value is undefined. Call it before the function has any effect.
 * @param hints - advice for unknown names that resemble no option.
 * @throws CardumenError `option-invalid`.
 */
export function checkOptionNames<Options, const Names extends readonly string[]>(
  subject: string,
  options: Options,
  names: Names & Complete<NonNullable<Options>, Names>,
  hints?: ReadonlyMap<string, string>,
): void {
  if (typeof options !== 'object' || options === null)
    throw invalidOption(`The last argument of ${subject}`, options, 'an object with options')
  const unknown = unknownOptionIn(options, names)
  if (unknown === undefined) return
  const message = `${subject} has no option "${excerptOf(unknown)}"; use ${names.join(', ')}.`
  throw new CardumenError('option-invalid', message, { hint: hints?.get(unknown) ?? guessFor(unknown, names) })
}

/**
 * Returns the first option that is set but is not among `names`. It runs for every call of a service, so it allocates
 * nothing.
 */
export function unknownOptionIn(options: object, names: readonly string[]): string | undefined {
  for (const name in options)
    if (!names.includes(name) && Object.hasOwn(options, name) && Reflect.get(options, name) !== undefined) return name
  return undefined
}

/** A sentence for each key of a file of settings that its reader ignores. It never quotes a value. */
export function unknownSettings(source: string, settings: unknown, names: readonly string[]): string[] {
  if (typeof settings !== 'object' || settings === null) return []
  return Object.keys(settings)
    .filter((name) => !names.includes(name))
    .map(
      (name) => `"${excerptOf(name)}" in ${source} is ignored. ${guessFor(name, names) ?? `Use ${names.join(', ')}.`}`,
    )
}

export function warnOnce(code: string, text: string, advice: () => string): void {
  if (warned.has(text) || warned.size >= warningsMax) return
  warned.add(text)
  warn(code, `${text} ${advice()}`)
}

export function warn(code: string, text: string): void {
  if (typeof process !== 'undefined') process.emitWarning?.(safeLine(text), { type: 'CardumenWarning', code })
}

/**
 * Suggests the valid name that a mistyped one probably means. A name qualifies if it differs in at most a third of its
 * letters, or only in their order, or if one contains the other, as `timeoutMs` does `timeout`.
 */
export function guessFor(given: string, names: readonly string[]): string | undefined {
  const typed = given.slice(0, comparedCharactersMax).toLowerCase()
  const near = names
    .map((name) => ({ name, lower: name.toLowerCase(), distance: editDistance(typed, name.toLowerCase()) }))
    .filter(
      ({ lower, distance }) =>
        distance <= Math.ceil(lower.length / 3) ||
        lettersOf(lower) === lettersOf(typed) ||
        (Math.min(lower.length, typed.length) > 2 && (lower.includes(typed) || typed.includes(lower))),
    )
  const [nearest] = near.toSorted((left, right) => left.distance - right.distance)
  return nearest && `Did you mean "${nearest.name}"?`
}

function lettersOf(name: string): string {
  return name.split('').sort().join('')
}

/** Levenshtein's distance. */
export function editDistance(left: string, right: string): number {
  let above = Array.from({ length: right.length + 1 }, (_, column) => column)
  for (let line = 0; line < left.length; line++) {
    const row = [line + 1]
    for (let column = 0; column < right.length; column++) {
      const replaced = (above[column] ?? 0) + (left[line] === right[column] ? 0 : 1)
      row.push(Math.min(replaced, (above[column + 1] ?? 0) + 1, (row[column] ?? 0) + 1))
    }
    above = row
  }
  return above[right.length] ?? 0
}

/** Checks a number against a rule, and returns it. All checks of times and counts end here. */
export function checkNumber(name: string, value: unknown, rule: NumberRule, invalid: Refusal = invalidOption): number {
  if (!fits(value, rule)) throw invalid(name, value, expectationOf(rule))
  checkMagnitude(name, value, rule.kind, invalid)
  return value
}

/** Like `checkNumber`, for an option that may be left out. */
export function checkOptionalNumber(name: string, value: unknown, rule: NumberRule = anyDuration): void {
  if (value !== undefined) checkNumber(name, value, rule)
}

/** @param reason - completes "… has no effect". */
export function warnOfIneffective(name: string, reason: string): void {
  warnOnce('CARDUMEN_DOUBTFUL_OPTION', `${name} has no effect`, () => `${reason}.`)
}

function fits(value: unknown, rule: NumberRule): value is number {
  if (typeof value !== 'number') return false
  if (!Number.isFinite(value)) return value === Infinity && rule.allowsInfinity === true
  const { kind, least = 0, most = Infinity } = rule
  if (kind === 'count' && !Number.isInteger(value)) return false
  return value <= most && (rule.excludesLeast === true ? value > least : value >= least)
}

function expectationOf({ kind, least = 0, most = Infinity, excludesLeast, allowsInfinity }: NumberRule): string {
  let range = ''
  if (excludesLeast === true) range = most < Infinity ? ` above ${least}, up to ${most}` : ` above ${least}`
  else if (most < Infinity) range = ` from ${least} to ${most}`
  else if (least > -Infinity) range = `, ${least} or more`
  return `${nouns[kind]}${range}${allowsInfinity === true ? ', or Infinity' : ''}`
}

/** Whether a number of milliseconds is around the present date, and so cannot be meant as a duration. */
export function looksLikeDate(ms: number): boolean {
  return ms >= presentMsMin && ms <= presentMsMax
}

/** Refuses a date in place of a duration, and seconds in place of milliseconds. */
export function checkMagnitude(
  name: string,
  value: number,
  kind: NumberRule['kind'],
  invalid: Refusal = invalidOption,
): void {
  if (kind === 'duration' && looksLikeDate(value))
    throw invalid(
      name,
      value,
      'a duration, but this is over 50 years and looks like a date: do not add the current time',
    )
  if (kind !== 'instant') return
  if (looksLikeDate(value * 1_000)) throw invalid(name, value, 'milliseconds since 1970, but this looks like seconds')
  // The clock of a test may begin at 0.
  if (value > 0 && value < plausibleInstantMsMin) {
    const advice = `${value} is a date before 1974. Give milliseconds since 1970.`
    warnOnce('CARDUMEN_DOUBTFUL_OPTION', `${name} looks like a duration:`, () => advice)
  }
}

export function checkDuration(name: string, ms: unknown, invalid?: Refusal): number {
  return checkNumber(name, ms, anyDuration, invalid)
}

export function checkInstant(name: string, ms: unknown): void {
  checkNumber(name, ms, anyInstant)
}

/** Call this before the work begins: a wrong signal would otherwise throw later, from a timer. */
export function checkWait({ signal, timeoutMs }: { readonly signal?: unknown; readonly timeoutMs?: unknown }): void {
  if (timeoutMs !== undefined) checkDuration('timeoutMs', timeoutMs)
  if (signal !== undefined && !('addEventListener' in Object(signal)))
    throw invalidOption('signal', signal, 'an AbortSignal')
}

export function checkCount(
  what: string,
  value: unknown,
  least = 0,
  most = Number.MAX_SAFE_INTEGER,
): asserts value is number {
  // The default limit would only clutter the message, unless it is the cause.
  const isLimited = most < Number.MAX_SAFE_INTEGER || (typeof value === 'number' && value > most)
  checkNumber(what, value, { kind: 'count', least, most: isLimited ? most : Infinity })
}

/** Stops at the first hole. The methods of an array would visit every index of a sparse one, which can take a minute. */
export function isDenseList(value: unknown): value is unknown[] {
  return Array.isArray(value) && value.keys().every((index) => index in value)
}

export function checkList(what: string, value: unknown): void {
  if (!isDenseList(value)) throw invalidOption(what, value, 'a list without holes')
}

export function checkOptionalName(name: unknown): void {
  if (name !== undefined && typeof name !== 'string') throw invalidOption('The name', name, 'a string')
}

export function checkFlag(what: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'boolean') throw invalidOption(what, value, 'true or false')
}

export function checkOneOf(what: string, value: unknown, allowed: readonly unknown[]): void {
  if (!allowed.includes(value)) throw invalidOption(what, value, `one of ${allowed.join(', ')}`)
}

/** @throws CardumenError `option-invalid`, `too-large`. */
export function checkBytes(what: string, value: unknown, bytesMax = Infinity): asserts value is Uint8Array {
  if (!(value instanceof Uint8Array)) throw new CardumenError('option-invalid', `${what} must be a Uint8Array.`)
  if (value.length > bytesMax)
    throw new CardumenError('too-large', `${what} has ${value.length} bytes; the limit is ${bytesMax}.`)
}
