/**
 * Run-time checks of options and arguments, for programs without type checking. Each throws `option-invalid`. Where a
 * release has accepted a misspelt option, there is only a warning.
 */
import { CardumenError, invalidOption } from './cardumen-error.ts'
import { safeLine } from './safe-text.ts'

/** Absent in a browser. A warning has no effect on the program, so it leaves a simulation deterministic. */
declare const process: { emitWarning?(text: string, options: object): void } | undefined

/** Names may be computed, so the memory of warnings needs a bound. */
const warningsMax = 256
const warned = new Set<string>()

/** Makes the compiler name an option that the list lacks. */
type Complete<Options, Names extends readonly string[]> = [Exclude<keyof Options & string, Names[number]>] extends [
  never,
]
  ? unknown
  : { readonly missing: Exclude<keyof Options & string, Names[number]> }

/** @throws CardumenError `option-invalid`. */
export function checkOptionNames(subject: string, options: unknown, names: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw invalidOption(`The last argument of ${subject}`, options, 'an object with options')
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown === undefined) return
  const message = `${subject} has no option "${unknown}"; use ${names.join(', ')}.`
  throw new CardumenError('option-invalid', message, { hint: guessFor(unknown, names) })
}

/** Warns once of each unknown option. For functions that were released without a check: refusing would break programs. */
export function warnOfUnknownOptions<Options extends object, const Names extends readonly string[]>(
  subject: string,
  options: Options | undefined,
  names: Names & Complete<Options, Names>,
): void {
  if (typeof options !== 'object') return
  for (const name in options) {
    if (names.includes(name) || options[name] === undefined) continue
    const text = `${subject} has no option "${name}", and ignores it.`
    warnOnce('CARDUMEN_UNKNOWN_OPTION', text, () => guessFor(name, names) ?? `Its options are ${names.join(', ')}.`)
  }
}

export function warnOnce(code: string, text: string, advice: () => string): void {
  if (warned.has(text) || warned.size >= warningsMax || typeof process === 'undefined') return
  warned.add(text)
  process.emitWarning?.(safeLine(`${text} ${advice()}`), { type: 'CardumenWarning', code })
}

/** A name is near if it differs in at most a third of its letters, or if one contains the other, as `timeoutMs` does `timeout`. */
function guessFor(given: string, names: readonly string[]): string | undefined {
  const typed = given.slice(0, 64).toLowerCase()
  const near = names
    .map((name) => ({ name, lower: name.toLowerCase(), distance: editDistance(typed, name.toLowerCase()) }))
    .filter(
      ({ lower, distance }) =>
        distance <= Math.ceil(lower.length / 3) ||
        (Math.min(lower.length, typed.length) > 2 && (lower.includes(typed) || typed.includes(lower))),
    )
  const [nearest] = near.toSorted((left, right) => left.distance - right.distance)
  return nearest && `Did you mean "${nearest.name}"?`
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

export function checkDuration(name: string, ms: unknown): void {
  if (!(typeof ms === 'number' && ms >= 0))
    throw invalidOption(name, ms, 'a number of milliseconds, 0 or more, or Infinity')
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
  if (Number.isInteger(value) && Number(value) >= least && Number(value) <= most) return
  const range =
    most < Number.MAX_SAFE_INTEGER || Number(value) > most ? ` from ${least} to ${most}` : `, ${least} or more`
  throw invalidOption(what, value, `a whole number${range}`)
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
