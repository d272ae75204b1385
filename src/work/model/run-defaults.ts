/**
 * Combines the options of a start with the defaults of its function, such as its queue and attempts. Every way of
 * starting a run goes through `resolveRun`, so all give the same settings.
 *
 * The defaults are declared with `defineWork`. A caller that has imported that definition applies them at once. A
 * caller that knows only the work's name notes which options it has given. The defaults that workers have stored in the
 * engine are then applied before the start is committed. If none are stored, the first worker that claims the run
 * applies them.
 */
import { invalidOption } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { checkDuration, type Refusal } from '../../base/option-checks.ts'
import { type Duration, millisecondsOf } from '../../base/temporal.ts'
import { filledPattern, type FromArguments } from './argument-paths.ts'
import { type Backoff, backoffOf, type JobOptions, type JobSettings, jobSettingsOf, priorityOf } from './job-options.ts'
import { keyOfText } from './run-keys.ts'
import { checkedRetention, type Retention, type RetentionByOutcome } from './run-retention.ts'

/** The options of a start that a work may declare. */
export interface RunDefaults
  extends Pick<JobOptions, 'attempts' | 'backoff' | 'attemptTimeoutMs' | 'crashes' | 'priority' | 'tags'> {
  /** The name or the path of the queue in which the runs wait. */
  readonly queue?: string | undefined
  readonly deadlineMs?: Duration | undefined
  readonly retentionMs?: Duration | RetentionByOutcome | undefined
}

export const conflictChoices = ['fail', 'use-existing'] as const
export type OnConflict = (typeof conflictChoices)[number]

/** All that a work declares for the runs of one function. */
export interface RunDeclaration extends RunDefaults {
  /** Patterns that derive the key, the group or tags of a run from its arguments. */
  readonly fromArguments?: FromArguments | undefined
  /** It concerns a start and not its run, so it is not among the settings of `resolveRun`. */
  readonly onConflict?: OnConflict | undefined
  /** The function that handles its failures. It is looked up when a run fails, so a start cannot give it. */
  readonly onFailure?: string | undefined
  /** Only stored. It is part of a declaration's `id`, which must be the same in every release. */
  readonly hasSeveralPaths?: true
}

/** The options of a step that a work may declare. A step with `once` takes only the timeout. */
export interface StepDefaults {
  readonly attempts?: number | undefined
  readonly backoff?: Backoff | undefined
  readonly timeoutMs?: Duration | undefined
}

/** The defaults of one function. A field is unset if nothing is declared for it. */
export interface Defaults {
  readonly run?: RunDeclaration | undefined
  readonly steps?: StepDefaults | undefined
}

export const runDefaultNames: readonly (keyof RunDefaults)[] = [
  'queue',
  'priority',
  'attempts',
  'backoff',
  'attemptTimeoutMs',
  'deadlineMs',
  'crashes',
  'retentionMs',
  'tags',
]

export const declaredNames: readonly string[] = [...runDefaultNames, 'fromArguments', 'onConflict', 'onFailure']

/** @throws CardumenError `option-invalid`. */
export function checkOnConflict(value: OnConflict | undefined, invalid: Refusal): void {
  if (value !== undefined && !conflictChoices.includes(value))
    throw invalid('onConflict', value, `one of ${conflictChoices.join(', ')}`)
}

/** Each option replaces its default as a whole, unless it is undefined. */
export function withDefaults<Options extends object>(
  defaults: NoInfer<Partial<Options>> | undefined,
  options: Options,
): Options {
  // The caller refuses options that are not an object.
  if (defaults === undefined || typeof options !== 'object') return options
  const merged = { ...defaults }
  for (const name in options) if (options[name] !== undefined) merged[name] = options[name]
  return merged as Options
}

interface RunOptions<Queue> extends JobOptions, Pick<RunDefaults, 'deadlineMs' | 'retentionMs'> {
  readonly queue?: Queue | undefined
}

interface RunCall {
  /** The encoded arguments. Every way of starting a run reads them in this form, so all find the same values. */
  readonly input: Uint8Array
  /** Whether the key may come from the arguments. False if the caller, a schedule or the like has chosen it. */
  readonly takesKey: boolean
}

export interface ResolvedRun<Queue> {
  /** Set if the arguments give the key. */
  readonly key?: string | undefined
  readonly settings: JobSettings<Queue | string>
  /** Undefined if it is neither given nor declared. A child then takes that of its parent. */
  readonly retention: Retention | undefined
  /** The deadline may be Infinity. */
  readonly deadlineMs: number
}

/**
 * Merges the options with the defaults, adds what `fromArguments` derives, and checks the result.
 * @param defaults - `unknown` if the caller knows only the work's name. The settings then have `given`, for
 * `resolveStored`.
 * @throws CardumenError `option-invalid`, `cannot-travel`.
 */
export function resolveRun<Queue = string>(
  given: RunOptions<Queue>,
  defaults: RunDeclaration | 'unknown' | undefined,
  call: RunCall,
  invalid: Refusal,
): ResolvedRun<Queue> {
  const isOpen = defaults === 'unknown'
  const merged = isOpen ? given : withDefaults<RunOptions<Queue | string>>(defaults, given)
  const patterns = isOpen ? undefined : defaults?.fromArguments
  const taken = patterns && takenFromArguments(merged, patterns, call, invalid)
  const options = taken === undefined ? merged : { ...merged, ...taken }
  const { deadlineMs: deadline = Infinity, retentionMs } = options
  const deadlineMs = checkDuration('deadlineMs', millisecondsOf('deadlineMs', deadline, invalid), invalid)
  const retention = retentionMs === undefined ? undefined : checkedRetention(retentionMs, invalid)
  const settings = jobSettingsOf<Queue | string>(options, invalid, isOpen)
  if (!isOpen) return { settings, retention, deadlineMs, key: taken?.key }
  const names = runDefaultNames.filter((name) => given[name] !== undefined)
  return { settings: { ...settings, given: names }, retention, deadlineMs }
}

/**
 * Fills the patterns with the call's arguments. A group that the caller gave wins, and derived tags are added to the
 * caller's.
 */
function takenFromArguments(
  { group, tags = [] }: JobOptions,
  patterns: FromArguments,
  { input, takesKey }: RunCall,
  invalid: Refusal,
): Pick<JobOptions, 'group' | 'tags'> & { readonly key: string | undefined } {
  const args = decode(input)
  const added = (patterns.tags ?? []).map((tag) => filledPattern('tags', tag, args, invalid))
  return {
    group: group === undefined ? patterns.group && filledPattern('group', patterns.group, args, invalid) : group,
    // Tags that are not a list are refused with the other options.
    tags: Array.isArray(tags) ? [...new Set<string>([...tags, ...added])] : tags,
    key: takesKey ? patterns.key && keyOfText(filledPattern('key', patterns.key, args, invalid)) : undefined,
  }
}

interface StoredStart extends JobSettings, Retention {
  readonly functionName: string
  readonly deadlineMs: number
}

/**
 * Applies the defaults to a start that was made without them. In the result, a queue that the caller gave is still an
 * id, and a queue from the defaults is a path.
 * @throws CardumenError `option-invalid`.
 */
export function resolveStored<Start extends StoredStart>(
  start: Start,
  defaults: RunDeclaration,
  call: RunCall,
): { readonly resolved: Start; readonly key: string | undefined } {
  const invalid: Refusal = (option, value, expected) =>
    invalidOption(`${option} of ${start.functionName}`, value, expected)
  const { settings, retention = start, deadlineMs, key } = resolveRun(optionsIn(start), defaults, call, invalid)
  const { job, retries, attemptTimeoutMs, crashes, tags } = settings
  const { retentionMs, retentionByOutcome } = start.given?.includes('retentionMs') === true ? start : retention
  const resolved = { job, retries, attemptTimeoutMs, crashes, tags, deadlineMs, retentionMs, retentionByOutcome }
  return { resolved: { ...start, ...resolved, given: undefined, place: undefined }, key }
}

/**
 * Recovers the options that the caller gave, of those that have defaults. The caller's retention needs no recovering.
 * `given` has their names, and `place` has the group and priority of a job whose queue is not known yet.
 */
function optionsIn(start: StoredStart): RunOptions<string> {
  const { given = [], job, place = job, retries } = start
  const ifGiven = <Value>(name: keyof RunDefaults, value: Value): Value | undefined =>
    given.includes(name) ? value : undefined
  return {
    queue: job?.queue,
    group: place?.group === '' ? undefined : place?.group,
    priority: ifGiven('priority', place && priorityOf(place.priority)),
    attempts: ifGiven('attempts', retries?.attempts ?? 1),
    backoff: ifGiven('backoff', retries && backoffOf(retries)),
    attemptTimeoutMs: ifGiven('attemptTimeoutMs', start.attemptTimeoutMs ?? Infinity),
    crashes: ifGiven('crashes', start.crashes),
    tags: ifGiven('tags', start.tags ?? []),
    deadlineMs: ifGiven('deadlineMs', Math.max(0, start.deadlineMs)),
  }
}
