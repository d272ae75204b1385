/**
 * The option `defaults` of `defineWork`, which gives functions their queue, attempts, time limits and the like.
 *
 * When the work is defined, this file checks the option, and merges the settings for the whole work with those for each
 * function. `../model/run-defaults.ts` later applies the result to each start.
 */
import { type CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import type { Refusal } from '../../base/option-checks.ts'
import { type Duration, millisecondsOf } from '../../base/temporal.ts'
import { checkPatterns } from '../model/argument-paths.ts'
import { adviceFor, type Foreign } from '../model/foreign-names.ts'
import { checkDelay, checkOptions, jobSettingsOf, retriesOf } from '../model/job-options.ts'
import { checkQueueText, queuePathOf, withQueuePath } from '../model/queue-names.ts'
import {
  checkOnConflict,
  declaredNames,
  type Defaults,
  type RunDefaults,
  type StepDefaults,
  withDefaults,
} from '../model/run-defaults.ts'
import { checkedRetention } from '../model/run-retention.ts'
import type { FailedRun } from '../replay/step.ts'
import type { QueueOptions } from '../run-types.ts'

/** The settings of a function. The options of a start or of a step override them. */
export interface FunctionDefaults<Handler extends string = never, Patterns = never> extends RunDefaults {
  /** Takes the group, the key or tags from the arguments, as in `{ key: 'order-{0.id}' }`. Only for a single function. */
  readonly fromArguments?: Patterns | undefined
  /** For every start and child that has a key, as in the options of a start and of `step.with`. */
  readonly onConflict?: 'fail' | 'use-existing' | undefined
  /** The name of a function of the work. Each final failure starts it as a run, with the error and the `FailedRun`. */
  readonly onFailure?: Handler | undefined
  /** The limits of `queue`, which must stand beside them. They follow the current release, and `system.queue` can change them. */
  readonly limits?: QueueOptions | undefined
  readonly steps?: (StepDefaults & Foreign<'stepOptions'>) | undefined
}

/** The settings of all functions of a work. */
export interface WorkDefaults<
  Name extends PropertyKey = string,
  Handler extends string = never,
  Patterns extends Record<Name, unknown> = never,
> extends FunctionDefaults<Handler> {
  /** What differs for single functions. */
  readonly functions?:
    | {
        readonly [Each in Name]?: FunctionDefaults<Handler, Patterns[Each]> & Omit<Foreign<'workOptions'>, 'onFailure'>
      }
    | undefined
}

/**
 * The names of the functions that `onFailure` may name. They may state the types of `args` and `carried`.
 * The compiler first checks the options before it has inferred any function that may use `this`, so any name passes then.
 */
export type FailureHandlerName<Functions> = [keyof Functions] extends [never]
  ? string
  : {
      [Name in keyof Functions & string]: Functions[Name] extends (
        error: CardumenError,
        run: FailedRun & { readonly args: never; readonly carried: never },
      ) => void
        ? Name
        : never
    }[keyof Functions & string]

const optionNames = [...declaredNames, 'limits', 'steps']
const hints = { level: adviceFor('workOptions'), steps: adviceFor('stepOptions') }

/** @throws CardumenError `option-invalid`. */
export function defaultsByFunction(
  work: string,
  names: readonly string[],
  declared: WorkDefaults,
): ReadonlyMap<string, Defaults> {
  const invalid = refusalIn(`work ${work}`)
  checkObject('The value', declared, [...optionNames, 'functions'], invalid, hints.level)
  const { functions = {}, ...shared } = declared
  checkObject('functions', functions, names, invalid)
  checkLevel(shared, invalid)
  if (shared.fromArguments !== undefined)
    throw invalid('fromArguments', 'given for the whole work', 'given for one of its "functions"')
  const own = new Map(Object.entries(functions))
  const handlers = handlersIn(declared, names, invalid)
  // A failure handler does not inherit the work's deadline, which it would miss for the same reason as the failed run.
  const { onFailure: _onFailure, deadlineMs: _deadlineMs, ...ofHandlers } = shared
  const byName = new Map(
    names.map((name) => [
      name,
      merged(handlers.has(name) ? ofHandlers : shared, own.get(name), refusalIn(`${work}.${name}`)),
    ]),
  )
  for (const name of handlers)
    if (byName.get(name)?.run?.fromArguments?.key !== undefined)
      throw invalid(`fromArguments.key of ${name}`, 'given', 'left out, since each failure has its own run')
  const paths = limitedQueuesOf(declared).map(([path]) => path)
  const repeated = paths.find((path, index) => paths.indexOf(path) < index)
  if (repeated !== undefined)
    throw invalid(`limits of ${repeated}`, 'given twice', 'given once, since its functions share them')
  return byName
}

export function limitedQueuesOf(declared: WorkDefaults = {}): (readonly [path: string, limits: QueueOptions])[] {
  return [declared, ...Object.values(declared.functions ?? {})].flatMap(({ queue, limits } = {}) =>
    queue === undefined || limits === undefined ? [] : [[queuePathOf(queue), limits] as const],
  )
}

function handlersIn(
  declared: WorkDefaults<string, string>,
  names: readonly string[],
  invalid: Refusal,
): ReadonlySet<string> {
  const { functions = {} } = declared
  const named = [declared, ...Object.values(functions)].map((level) => level?.onFailure)
  const handlers = new Set(named.filter((name) => name !== undefined))
  for (const name of handlers) {
    if (!names.includes(name))
      throw invalid(
        'onFailure',
        typeof name === 'string' ? name : `of type ${typeof name}`,
        `the name of one of its functions: ${names.join(', ')}`,
      )
    if (functions[name]?.onFailure !== undefined)
      throw invalid(`onFailure of ${name}`, 'given', 'left out, since a failure handler has no handler itself')
  }
  return handlers
}

function merged(shared: FunctionDefaults, own: FunctionDefaults = {}, invalid: Refusal): Defaults {
  checkLevel(own, invalid)
  const { limits: _limits, steps: _steps, ...run } = withQueuePath(withDefaults(shared, own))
  const steps = withDefaults(shared.steps, own.steps ?? {})
  const { deadlineMs = Infinity } = run
  const { timeoutMs = Infinity } = steps
  jobSettingsOf(run, invalid)
  if (run.fromArguments !== undefined) checkPatterns(run.fromArguments, run.queue !== undefined, invalid)
  checkedRetention(run.retentionMs, invalid)
  if (deadlineMs !== Infinity) checkDelay('deadlineMs', deadlineMs, invalid)
  retriesOf(steps, (option, value, expected) => invalid(`steps.${option}`, value, expected))
  if (timeoutMs !== Infinity) checkDelay('steps.timeoutMs', timeoutMs, invalid)
  return { run: unlessEmpty(inMilliseconds(run)), steps: unlessEmpty(inMilliseconds(steps)) }
}

/** Checked defaults are stored and shown, so their durations become numbers. */
function inMilliseconds<Options extends object>(options: Options): Options {
  const entries = Object.entries(options).map(([name, value]: [string, unknown]) => {
    const isNested = Object.prototype.toString.call(value) === '[object Object]'
    return [name, isNested ? inMilliseconds(value as object) : millisecondsOf(name, value as Duration)]
  })
  return Object.fromEntries(entries) as Options
}

function checkLevel(level: FunctionDefaults, invalid: Refusal): void {
  checkObject('The value', level, optionNames, invalid, hints.level)
  const { queue, limits, steps = {} } = level
  checkOnConflict(level.onConflict, invalid)
  checkObject('steps', steps, ['attempts', 'backoff', 'timeoutMs'], invalid, hints.steps)
  if ((queue ?? limits) !== undefined) checkQueueText(queue, invalid)
}

function checkObject(
  subject: string,
  value: unknown,
  names: readonly string[],
  invalid: Refusal,
  advice?: ReadonlyMap<string, string>,
): void {
  if (typeof value !== 'object' || value === null) throw invalid(subject, value, 'an object')
  checkOptions(value, names, invalid, advice)
}

function unlessEmpty<Options extends object>(options: Options): Options | undefined {
  return Object.keys(options).length === 0 ? undefined : options
}

function refusalIn(owner: string): Refusal {
  return (option, value, expected) => invalidOption(`${option} in the defaults of ${owner}`, value, expected)
}
