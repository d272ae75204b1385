/** Checks the options of a job, whether a program or a step starts it. Steps share its attempts and backoff. */
import { checkNumber, type Refusal, warnOfIneffective } from '../base/options.ts'

/** A hundred years. */
const durationMsMax = 3_155_760_000_000
const groupCharactersMax = 200
export const tagsMax = 10
export const tagCharactersMax = 200

/** The pauses between attempts: the first, how it grows, and its limit. */
export interface Backoff {
  readonly initialMs?: number
  readonly factor?: number
  readonly maxMs?: number
}

/** How a run waits in its queue, and how it is repeated. */
export interface JobOptions {
  /** The queue serves its groups in turn, and applies `perGroup` to each. 1 to 200 characters. */
  readonly group?: string | undefined
  /** In the queue, 0 is the highest, as in calls. Default 1. */
  readonly priority?: 0 | 1 | 2 | 3 | undefined
  /** The run begins no earlier than this long after its start, by the wall clock. */
  readonly delayMs?: number | undefined
  /** How often the function may throw before the run fails. Default 1; may be Infinity. */
  readonly attempts?: number | undefined
  /**
   * An attempt that works for this long is aborted, and fails with `timed-out`. The time starts again after each wait in
   * which the run only sleeps, or awaits a message or a child. Default Infinity.
   */
  readonly attemptTimeoutMs?: number | undefined
  /** The run is stopped after it has ended its process this often without finishing a step. Default 5; may be Infinity. */
  readonly crashes?: number | undefined
  /** The pause between attempts. By default it starts at 100 ms and doubles up to a minute. */
  readonly backoff?: Backoff | undefined
  /** Up to 10 texts of 1 to 200 characters, such as "tenant:acme", by which `runs.list` finds the run. */
  readonly tags?: readonly string[] | undefined
}

export const jobOptionNames: readonly string[] = [
  'queue',
  'group',
  'priority',
  'delayMs',
  'attempts',
  'attemptTimeoutMs',
  'backoff',
  'crashes',
  'tags',
]

export interface Retries extends Required<Backoff> {
  readonly attempts: number
}

/** Checked options. They are stored: fields may be added, never renamed. */
export interface JobSettings<Queue = string> {
  /** `group` is empty if the job has none. */
  readonly job?: { readonly queue: Queue; readonly group: string; readonly priority: 0 | 1 | 2 | 3 } | undefined
  readonly delayMs?: number | undefined
  readonly retries?: Retries | undefined
  readonly crashes?: number | undefined
  readonly attemptTimeoutMs?: number | undefined
  readonly tags?: readonly string[] | undefined
}

export function jobSettingsOf<Queue>(
  options: JobOptions & { readonly queue?: Queue | undefined },
  invalid: Refusal,
): JobSettings<Queue> {
  const { queue, group, priority = 1, delayMs = 0, attemptTimeoutMs = Infinity } = options
  if (queue === undefined)
    for (const option of ['group', 'priority'] as const)
      if (options[option] !== undefined) throw invalid(option, options[option], 'left out, or given with a queue')
  if (group !== undefined) checkGroup(group, invalid)
  if (![0, 1, 2, 3].includes(priority)) throw invalid('priority', priority, '0 (the highest), 1, 2 or 3')
  checkDelay('delayMs', delayMs, invalid)
  const retries = retriesOf(options, invalid)
  let settings: JobSettings<Queue> = {
    job: queue === undefined ? undefined : { queue, group: group ?? '', priority },
    delayMs: delayMs > 0 ? delayMs : undefined,
    retries: retries.attempts > 1 ? retries : undefined,
  }
  if (attemptTimeoutMs !== Infinity) {
    checkNumber(
      'attemptTimeoutMs',
      attemptTimeoutMs,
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
  const { attempts = 1, backoff = {} } = options
  checkNumber('attempts', attempts, { kind: 'count', least: 1, allowsInfinity: true }, invalid)
  if (typeof backoff !== 'object' || backoff === null)
    throw invalid('backoff', backoff, 'an object with initialMs, factor or maxMs')
  checkOptions(backoff, ['initialMs', 'factor', 'maxMs'], invalid)
  const { initialMs = 100, factor = 2, maxMs = Math.max(initialMs, 60_000) } = backoff
  checkDelay('backoff.initialMs', initialMs, invalid)
  checkDelay('backoff.maxMs', maxMs, invalid)
  checkNumber('backoff.factor', factor, { kind: 'number', least: 1 }, invalid)
  if (options.backoff !== undefined && options.attempts === undefined)
    warnOfIneffective('backoff', 'without attempts, whose default is 1')
  if (backoff.factor !== undefined && factor > 1 && (initialMs === 0 || initialMs >= maxMs))
    warnOfIneffective('backoff.factor', `unless initialMs (${initialMs}) is above 0 and below maxMs (${maxMs})`)
  return { attempts, initialMs, factor, maxMs }
}

export function pauseMsAfter({ initialMs, factor, maxMs }: Retries, attempt: number): number {
  return initialMs === 0 ? 0 : Math.min(maxMs, initialMs * factor ** (attempt - 1))
}

/** Node runs TypeScript unchecked, and a misspelt option would show only at the first failure. */
export function checkOptions(options: object, known: readonly string[], invalid: Refusal): void {
  if (typeof options !== 'object') throw invalid('The last argument', options, 'an object of options')
  const unknown = Object.keys(options).find((option) => !known.includes(option))
  if (unknown !== undefined) throw invalid('An option', `"${unknown}"`, `one of: ${known.join(', ')}`)
}

export function checkDelay(option: string, valueMs: number, invalid: Refusal): void {
  checkNumber(option, valueMs, { kind: 'duration', most: durationMsMax }, invalid)
}

function checkedTags(tags: readonly string[], invalid: Refusal): readonly string[] {
  const isTag = (tag: unknown): boolean =>
    typeof tag === 'string' && tag !== '' && tag.length <= tagCharactersMax && tag.isWellFormed()
  if (Array.isArray(tags) && tags.length <= tagsMax && Array.from(tags).every(isTag)) return [...new Set<string>(tags)]
  throw invalid('tags', 'not valid', `a list of at most ${tagsMax} texts, each of 1 to ${tagCharactersMax} characters`)
}

function checkGroup(group: unknown, invalid: Refusal): void {
  if (typeof group === 'string' && group !== '' && group.length <= groupCharactersMax && group.isWellFormed()) return
  const shown = typeof group === 'string' ? JSON.stringify(group.slice(0, 40)) : `of type ${typeof group}`
  throw invalid('group', shown, `a text of 1 to ${groupCharactersMax} characters`)
}
