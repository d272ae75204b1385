/** Checks the option `defaults` of a work, and works out what holds for each function. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import type { Refusal } from '../../../base/options.ts'
import { checkDelay, checkOptions, jobSettingsOf, retriesOf } from '../../../platform/job-options.ts'
import {
  type Defaults,
  runDefaultNames,
  type RunDefaults,
  type StepDefaults,
  withDefaults,
} from '../../../platform/run-defaults.ts'
import { checkedRetention } from '../../../platform/run-retention.ts'
import type { QueueOptions } from '../types.ts'

/** The settings of a function. The options of a start or of a step override them. */
export interface FunctionDefaults extends RunDefaults {
  /** The limits of `queue`, which must stand beside them. They follow the current release, and `system.queue` replaces them. */
  readonly limits?: QueueOptions | undefined
  readonly steps?: StepDefaults | undefined
}

/** The settings of all functions of a work. */
export interface WorkDefaults<Name extends PropertyKey = string> extends FunctionDefaults {
  /** What differs for single functions. */
  readonly functions?: Readonly<Partial<Record<Name, FunctionDefaults>>> | undefined
}

const optionNames = [...runDefaultNames, 'limits', 'steps']

/** @throws CardumenError `option-invalid`. */
export function defaultsByFunction(
  work: string,
  names: readonly string[],
  declared: WorkDefaults,
): ReadonlyMap<string, Defaults> {
  const invalid = refusalIn(`work ${work}`)
  checkObject('The value', declared, [...optionNames, 'functions'], invalid)
  const { functions = {}, ...shared } = declared
  checkObject('functions', functions, names, invalid)
  checkLevel(shared, invalid)
  const own = new Map(Object.entries(functions))
  const byName = new Map(names.map((name) => [name, merged(shared, own.get(name), refusalIn(`${work}.${name}`))]))
  const paths = limitedQueuesOf(declared).map(([path]) => path)
  const repeated = paths.find((path, index) => paths.indexOf(path) < index)
  if (repeated !== undefined)
    throw invalid(`limits of ${repeated}`, 'given twice', 'given once, since its functions share them')
  return byName
}

export function limitedQueuesOf(declared: WorkDefaults = {}): (readonly [path: string, limits: QueueOptions])[] {
  return [declared, ...Object.values(declared.functions ?? {})].flatMap(({ queue, limits } = {}) =>
    queue === undefined || limits === undefined ? [] : [[queue, limits] as const],
  )
}

function merged(shared: FunctionDefaults, own: FunctionDefaults = {}, invalid: Refusal): Defaults {
  checkLevel(own, invalid)
  const { limits: _limits, steps: _steps, ...run } = withDefaults(shared, own)
  const steps = withDefaults(shared.steps, own.steps ?? {})
  const { deadlineMs = Infinity } = run
  const { timeoutMs = Infinity } = steps
  jobSettingsOf(run, invalid)
  checkedRetention(run.retentionMs, invalid)
  if (deadlineMs !== Infinity) checkDelay('deadlineMs', deadlineMs, invalid)
  retriesOf(steps, (option, value, expected) => invalid(`steps.${option}`, value, expected))
  if (timeoutMs !== Infinity) checkDelay('steps.timeoutMs', timeoutMs, invalid)
  return { run: unlessEmpty(run), steps: unlessEmpty(steps) }
}

function checkLevel(level: FunctionDefaults, invalid: Refusal): void {
  checkObject('The value', level, optionNames, invalid)
  const { queue, limits, steps = {} } = level
  checkObject('steps', steps, ['attempts', 'backoff', 'timeoutMs'], invalid)
  if ((queue ?? limits) !== undefined && !(typeof queue === 'string' && queue.startsWith('/')))
    throw invalid('queue', queue, 'a path, such as "/queues/mails"')
}

function checkObject(subject: string, value: unknown, names: readonly string[], invalid: Refusal): void {
  if (typeof value !== 'object' || value === null) throw invalid(subject, value, 'an object')
  checkOptions(value, names, invalid)
}

function unlessEmpty<Options extends object>(options: Options): Options | undefined {
  return Object.keys(options).length === 0 ? undefined : options
}

function refusalIn(owner: string): Refusal {
  return (option, value, expected) => invalidOption(`${option} in the defaults of ${owner}`, value, expected)
}
