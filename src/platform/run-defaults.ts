/**
 * The settings that a work declares for its functions. A caller that has the definition applies them at the start. Any other
 * stores which of them it has given, and the run's first owner adds the rest (`runs/execute/late-defaults.ts`).
 */
import type { Backoff, JobOptions } from './job-options.ts'
import type { RetentionByOutcome } from './run-retention.ts'

/** The options of a start that a work may declare. */
export interface RunDefaults
  extends Pick<JobOptions, 'attempts' | 'backoff' | 'attemptTimeoutMs' | 'crashes' | 'priority' | 'tags'> {
  /** The path of the queue in which the runs wait. */
  readonly queue?: string | undefined
  readonly deadlineMs?: number | undefined
  readonly retentionMs?: number | RetentionByOutcome | undefined
}

/** The options of a step that a work may declare. A step with `once` takes only the timeout. */
export interface StepDefaults {
  readonly attempts?: number | undefined
  readonly backoff?: Backoff | undefined
  readonly timeoutMs?: number | undefined
}

/** What holds for one function. A part is unset if nothing is declared for it. */
export interface Defaults {
  readonly run?: RunDefaults | undefined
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

/** The field `given` of a start whose caller does not know the defaults. */
export function givenOf(options: Readonly<Partial<Record<keyof RunDefaults, unknown>>>): string[] {
  return runDefaultNames.filter((name) => options[name] !== undefined)
}
