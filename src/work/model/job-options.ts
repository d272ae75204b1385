/**
 * The options that say how a job is queued and retried, such as its priority, delay and attempts.
 *
 * They are checked here when a program or a step starts the job, and turned into the `JobSettings` that are stored with
 * it. Steps use the same code for their own attempts and backoff.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { crc32 } from '../../base/crc32.ts'
import { checkNumber, guessFor, type Refusal, unknownOptionIn, warnOfIneffective } from '../../base/option-checks.ts'
import { seededRandom } from '../../base/random.ts'
import { toUtf8 } from '../../base/text.ts'
import { encodeWithin } from '../../base/codec/codec.ts'
import { isThenable } from '../../base/thrown.ts'
import { type Duration, epochMsOf, lacksTimeZone, millisecondsOf, type PointInTime } from '../../base/temporal.ts'

/** A hundred years. */
const durationMsMax = 3_155_760_000_000
const initialMsDefault = 100
const factorDefault = 2
const maxMsDefault = 60_000
const priorityMax = 255
const groupCharactersMax = 200
export const tagsMax = 10
export const tagCharactersMax = 200

/** The pauses between attempts: the first, how it grows, and its limit. */
export interface Backoff {
  readonly initialMs?: Duration
  readonly factor?: number
  readonly maxMs?: Duration
  /** From 0 to 1: each pause is shorter by up to this share, so that runs that fail together do not retry together. Default 0. */
  readonly jitter?: number
}

/** How a run waits in its queue, and how it is repeated. */
export interface JobOptions {
  /** The queue serves its groups in turn, and applies `perGroup` to each. 1 to 200 characters. */
  readonly group?: string | undefined
  /** A whole number from 0, which goes first in the queue, to 255. Default 1. */
  readonly priority?: number | undefined
  /** The run begins no earlier than this long after its start, by the wall clock. */
  readonly delayMs?: Duration | undefined
  /** The run begins no earlier than this, in place of `delayMs`. A time in the past is due now. */
  readonly runAt?: PointInTime | undefined
  /** How often the function may throw before the run fails. Default 1; may be Infinity. */
  readonly attempts?: number | undefined
  /**
   * An attempt that works for this long is aborted, and fails with `timed-out`. The time starts again after each wait in
   * which the run only sleeps, or awaits a message or a child. Default Infinity.
   */
  readonly attemptTimeoutMs?: Duration | undefined
  /** The run is stopped after it has ended its process this often without finishing a step. Default 5; may be Infinity. */
  readonly crashes?: number | undefined
  /** The pause between attempts. By default it starts at 100 ms and doubles up to a minute. */
  readonly backoff?: Backoff | undefined
  /** Up to 10 texts of 1 to 200 characters, such as "tenant:acme", by which `runs.list` finds the run. */
  readonly tags?: readonly string[] | undefined
  /** What the middleware gets as `run.carried`, in place of the result of its `carry` or the value of the parent. */
  readonly carried?: unknown
}

export const jobOptionNames: readonly string[] = [
  'queue',
  'group',
  'priority',
  'delayMs',
  'runAt',
  'attempts',
  'attemptTimeoutMs',
  'backoff',
  'crashes',
  'tags',
  'carried',
]

export interface Retries extends Pick<Backoff, 'jitter'> {
  readonly attempts: number
  readonly initialMs: number
  readonly factor: number
  readonly maxMs: number
}

/**
 * A priority as it stands in rows and index keys: one digit, or "A" and two hexadecimal digits. These sort like the numbers.
 * This is a stored format.
 */
export type StoredPriority = number | `A${string}`

function storedPriorityOf(priority: number): StoredPriority {
  return priority < 10 ? priority : `A${priority.toString(16).padStart(2, '0')}`
}

/** Decodes a priority from a row or an index key. A damaged priority counts as 0. */
export function priorityOf(stored: number | string): number {
  return typeof stored === 'number' ? stored : Number.parseInt(stored.slice(-2), 16) || 0
}

/** Checked options. They are stored: fields may be added, never renamed. */
export interface JobSettings<Queue = string> {
  /** `group` is empty if the job has none. */
  readonly job?: { readonly queue: Queue; readonly group: string; readonly priority: StoredPriority } | undefined
  readonly delayMs?: number | undefined
  readonly runAtMs?: number | undefined
  readonly retries?: Retries | undefined
  readonly crashes?: number | undefined
  readonly attemptTimeoutMs?: number | undefined
  readonly tags?: readonly string[] | undefined
  /** The encoded value for the middleware of the run and its children. Empty for a child that must not inherit one. */
  readonly carried?: Uint8Array | undefined
  /**
   * Set while the function's defaults have not been applied yet. It names the options that the caller gave, which win.
   */
  readonly given?: readonly string[] | undefined
  /** Set together with `given`, if the caller has chosen a group or a priority but has left the queue to the defaults. */
  readonly place?: { readonly group: string; readonly priority: StoredPriority } | undefined
}

/** The value is in the run's row, which is written again at every step. */
const carriedBytesMax = 4_096

/** @throws CardumenError `cannot-travel`, `option-invalid`. */
export function carrying<Queue>(settings: JobSettings<Queue>, value: unknown, invalid: Refusal): JobSettings<Queue> {
  if (value === undefined) return settings
  if (isThenable(value)) throw invalid('carried', 'a promise', 'plain data, so middleware.carry cannot be async')
  const carried = encodeWithin(value, carriedBytesMax)
  if (carried === undefined) throw invalid('carried', 'too large', `a value of at most ${carriedBytesMax} bytes`)
  return { ...settings, carried }
}

/**
 * Checks the options, and returns their stored form. `invalid` builds the error for a bad option, so that it can name
 * the step or the function.
 * @param isOpen - the function's defaults are not known yet. They may still supply the `queue` or `attempts` that other
 * options need.
 */
export function jobSettingsOf<Queue>(
  options: JobOptions & { readonly queue?: Queue | undefined },
  invalid: Refusal,
  isOpen = false,
): JobSettings<Queue> {
  const { queue, group, priority = 1 } = options
  if (queue === undefined && !isOpen)
    for (const option of ['group', 'priority'] as const)
      if (options[option] !== undefined) throw invalid(option, options[option], 'left out, or given with a queue')
  if (group !== undefined) checkGroup(group, invalid)
  checkNumber('priority', priority, { kind: 'count', most: priorityMax }, invalid)
  const delayMs = options.delayMs === undefined ? 0 : checkDelay('delayMs', options.delayMs, invalid)
  const retries = retriesOf(isOpen && options.attempts === undefined ? { ...options, attempts: 1 } : options, invalid)
  let settings: JobSettings<Queue> = {
    job: queue === undefined ? undefined : { queue, group: group ?? '', priority: storedPriorityOf(priority) },
    delayMs: delayMs > 0 ? delayMs : undefined,
    // A backoff alone may still get its attempts from the defaults of the function.
    retries:
      retries.attempts > 1 || (options.backoff !== undefined && options.attempts === undefined) ? retries : undefined,
  }
  if (queue === undefined && (group ?? options.priority) !== undefined)
    settings = { ...settings, place: { group: group ?? '', priority: storedPriorityOf(priority) } }
  settings = carrying(settings, options.carried, invalid)
  if (options.runAt !== undefined) {
    if (options.delayMs !== undefined) throw invalid('delayMs', delayMs, 'left out, since runAt is given')
    const runAtMs = timeOf('runAt', options.runAt, invalid)
    if (runAtMs === undefined)
      throw invalid('runAt', options.runAt, 'a Date, a Temporal.Instant or a Temporal.ZonedDateTime')
    settings = { ...settings, runAtMs }
  }
  if (options.attemptTimeoutMs !== undefined && options.attemptTimeoutMs !== Infinity) {
    const attemptTimeoutMs = checkNumber(
      'attemptTimeoutMs',
      millisecondsOf('attemptTimeoutMs', options.attemptTimeoutMs, invalid),
      { kind: 'duration', excludesLeast: true, allowsInfinity: true },
      invalid,
    )
    settings = { ...settings, attemptTimeoutMs }
  }
  const { crashes } = options
  if (crashes !== undefined) {
    checkNumber('crashes', crashes, { kind: 'count', least: 1, allowsInfinity: true }, invalid)
    settings = { ...settings, crashes }
  }
  const tags = options.tags === undefined ? [] : checkedTags(options.tags, invalid)
  return tags.length === 0 ? settings : { ...settings, tags }
}

export function retriesOf(options: JobOptions, invalid: Refusal): Retries {
  const { attempts = 1, backoff } = options
  checkNumber('attempts', attempts, { kind: 'count', least: 1, allowsInfinity: true }, invalid)
  if (backoff === undefined)
    return { attempts, initialMs: initialMsDefault, factor: factorDefault, maxMs: maxMsDefault }
  if (typeof backoff !== 'object' || backoff === null)
    throw invalid('backoff', backoff, 'an object with initialMs, factor, maxMs or jitter')
  checkOptions(backoff, ['initialMs', 'factor', 'maxMs', 'jitter'], invalid)
  const { initialMs: initial = initialMsDefault, factor = factorDefault, jitter = 0 } = backoff
  const initialMs = checkDelay('backoff.initialMs', initial, invalid)
  const { maxMs: max = Math.max(initialMs, maxMsDefault) } = backoff
  const maxMs = checkDelay('backoff.maxMs', max, invalid)
  checkNumber('backoff.factor', factor, { kind: 'number', least: 1 }, invalid)
  checkNumber('backoff.jitter', jitter, { kind: 'number', most: 1 }, invalid)
  if (options.attempts === undefined) warnOfIneffective('backoff', 'without attempts, whose default is 1')
  if (backoff.factor !== undefined && factor > 1 && (initialMs === 0 || initialMs >= maxMs))
    warnOfIneffective('backoff.factor', `unless initialMs (${initialMs}) is above 0 and below maxMs (${maxMs})`)
  const retries = { attempts, initialMs, factor, maxMs }
  return jitter === 0 ? retries : { ...retries, jitter }
}

/** The reverse of `retriesOf`: a `backoff` option that gives these pauses, and causes no new warning. */
export function backoffOf({ initialMs, factor, maxMs, jitter = 0 }: Retries): Backoff {
  return { initialMs, maxMs, jitter, ...(factor !== factorDefault && { factor }) }
}

/** @param subject - identifies the run or step. It seeds the jitter, so a test has the same pauses each time. */
export function pauseMsAfter({ initialMs, factor, maxMs, jitter }: Retries, failures: number, subject: string): number {
  const pauseMs = initialMs === 0 ? 0 : Math.min(maxMs, initialMs * factor ** (failures - 1))
  if (jitter === undefined) return pauseMs
  return pauseMs * (1 - jitter * seededRandom(crc32(toUtf8(`${failures} ${subject}`))).next())
}

/** Undefined if the run is due at its start. */
export function delayMsOf({ delayMs, runAtMs }: JobSettings, startedAtMs: number): number | undefined {
  return runAtMs !== undefined && runAtMs > startedAtMs ? runAtMs - startedAtMs : delayMs
}

/** Milliseconds since 1970, or undefined if the value is not a point in time. Refuses an invalid Date. */
export function timeOf(option: string, value: unknown, invalid: Refusal): number | undefined {
  if (lacksTimeZone(value)) throw invalid(option, value, 'in a time zone: use its toZonedDateTime, or a Date')
  const atMs = epochMsOf(value)
  if (atMs !== undefined && !Number.isFinite(atMs)) throw invalid(option, 'an invalid Date', 'a valid one')
  return atMs
}

/** Refuses unknown options. Node does not check types, and a misspelt option might show only at the first failure. */
export function checkOptions(
  options: object,
  known: readonly string[],
  invalid: Refusal,
  hints?: ReadonlyMap<string, string>,
): void {
  if (typeof options !== 'object') throw invalid('The last argument', options, 'an object of options')
  const unknown = unknownOptionIn(options, known)
  if (unknown === undefined) return
  const error = invalid('An option', `"${unknown}"`, `one of: ${known.join(', ')}`)
  const guess = hints?.get(unknown) ?? guessFor(unknown, known)
  // The guess is not a hint, because the failure of a run repeats only the message.
  throw guess === undefined ? error : new CardumenError(error.code, `${error.message} ${guess}`)
}

/** Checks a duration, and returns it in milliseconds. */
export function checkDelay(option: string, value: Duration, invalid: Refusal): number {
  return checkNumber(option, millisecondsOf(option, value, invalid), { kind: 'duration', most: durationMsMax }, invalid)
}

function checkedTags(tags: readonly string[], invalid: Refusal): readonly string[] {
  const isTag = (tag: unknown): boolean =>
    typeof tag === 'string' && tag !== '' && tag.length <= tagCharactersMax && tag.isWellFormed()
  if (Array.isArray(tags) && tags.length <= tagsMax && Array.from(tags).every(isTag)) return [...new Set<string>(tags)]
  throw invalid('tags', 'not valid', `a list of at most ${tagsMax} texts, each of 1 to ${tagCharactersMax} characters`)
}

export function checkGroup(group: unknown, invalid: Refusal): void {
  if (typeof group === 'string' && group !== '' && group.length <= groupCharactersMax && group.isWellFormed()) return
  const shown = typeof group === 'string' ? quoted(group) : `of type ${typeof group}`
  throw invalid('group', shown, `a text of 1 to ${groupCharactersMax} characters`)
}
