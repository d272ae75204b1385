/**
 * `defineWork`, with which a program declares its jobs and workflows, and the types of their clients and servers.
 *
 * A *work* is a named set of durable functions. `system.open(work)` starts runs of them, and `system.serve(work)`
 * executes those runs on the thread that calls it.
 *
 * The other way to provide durable functions is a module, which is known by its file. The rest of the system treats a
 * work as a module whose identifier is `work:NAME`, so the runs of both are stored alike.
 */
import type { IfUnstorable } from '../../base/codec/storable.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { functionsByName } from '../../base/logged.ts'
import { checkName } from '../../base/name.ts'
import { checkFlag, checkOneOf, checkOptionNames } from '../../base/option-checks.ts'
import type { Redact } from '../../base/redaction.ts'
import type { CloseOptions } from '../../kernel/closing-time.ts'
import type { ArgumentPatterns } from '../model/argument-paths.ts'
import { adviceFor, type Foreign } from '../model/foreign-names.ts'
import { notStartable, type WorkTarget, workTargetKey, workTargetOf } from '../model/work-targets.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import type { Callable } from '../model/start-target.ts'
import { copyMarks, declaresCleanups, setClasses } from '../replay/function-flags.ts'
import type { FailedRun, WorkRun } from '../replay/step.ts'
import type {
  OwedUndo,
  RunCallOptions,
  StartedRun,
  StartMany,
  StartOptions,
  WithMisplacedOptions,
} from '../run-types.ts'
import { defaultsByFunction, type FailureHandlerName, type WorkDefaults } from './defaults.ts'
import { checkMiddleware, type Middleware } from '../replay/middleware.ts'

export type { FailedRun, WorkRun }

/** The key of a work's definition. The symbol is global, because a bundler may copy the package. */
export const workKey: unique symbol = Symbol.for('cardumen.work')

const hints = adviceFor('workOptions')

/** NestJS calls these on every provider that has them. They are never functions of a work, or each boot would start runs. */
export const lifecycleHooks: ReadonlySet<string> = new Set([
  'onModuleInit',
  'onApplicationBootstrap',
  'onModuleDestroy',
  'beforeApplicationShutdown',
  'onApplicationShutdown',
])

/** What `defineWork` returns. It has the functions, for `step.call` and `step.start`. */
export type Work<Functions = unknown> = {
  readonly [Name in keyof Functions as Functions[Name] extends Callable ? Name : never]: Functions[Name]
} & { readonly [workKey]: WorkDefinition }

/** The arguments of `defineWork`. */
export interface WorkDefinition extends WorkOptions {
  readonly name: string
  /** Undefined in a process that only starts runs, and so has defined the work without its functions. */
  readonly functions: object | undefined
}

/** The options of `defineWork`. */
export interface WorkOptions<
  Name extends PropertyKey = string,
  Carried = unknown,
  Handler extends string = never,
  Patterns extends Record<Name, unknown> = never,
> {
  /** Carries values from a start to its run, and wraps executions and steps. */
  readonly middleware?: Middleware<Carried> | undefined
  /** The attempts, time limits and queues of its functions and their steps. They hold for every start, and `with` overrides them. */
  readonly defaults?: (WorkDefaults<Name, Handler, Patterns> & Omit<Foreign<'workOptions'>, 'onFailure'>) | undefined
  /** Stable names for classes of errors, which are stored with the errors. Needed only if two classes share a name, or names are minified. */
  readonly errors?: Readonly<Record<string, abstract new (...args: never[]) => unknown>> | undefined
  /**
   * The classes whose instances its steps return as instances. Their keys are stored with the results. What `toJSON` returns
   * is given to the static `fromJSON`, or else to the constructor. Without `toJSON`, the fields are copied.
   */
  readonly classes?: Readonly<Record<string, abstract new (...args: never[]) => unknown>> | undefined
  /**
   * `declared` states that no plain step in `catch` or `finally` undoes an earlier one. Such a step then costs no attempts, and
   * a retry after it needs no `force`. In a module, use `declaresCleanups`.
   */
  readonly cleanups?: 'declared' | undefined
  /**
   * Changes each line that a run prints, and each text or number in its errors, before it is stored, printed or traced. The
   * usual secrets are hidden afterwards. If it throws or does not return a string, the whole text is hidden.
   */
  readonly redact?: Redact | undefined
  /** `false` stores nothing that its runs print. The lines still go to the worker's output. Default: true. */
  readonly logs?: boolean | undefined
}

/** What `system.open` returns for a work. */
export type WorkClient<Functions> = {
  readonly [Name in keyof Functions as Functions[Name] extends Callable
    ? Name
    : never]: Functions[Name] extends Callable ? MarkOf<Functions[Name]> & WorkFunction<Functions[Name]> : never
}

/** Adds the overloads of `UnstorableFunction` if a function's arguments or result cannot be stored. */
export type MarkOf<Function extends Callable> = IfUnstorable<
  Parameters<Function>,
  UnstorableFunction<Function>,
  IfUnstorable<[Awaited<ReturnType<Function>>], UnstorableFunction<Function>, unknown>
>

/** Marks a function whose values cannot be stored. It has the signatures of `WorkFunction`, so that the types stay assignable to each other. */
export interface UnstorableFunction<Function extends Callable> {
  /** @deprecated An argument or the result cannot be stored: it has a function, a promise, a symbol or an instance with methods. Use plain data. */
  (...args: Parameters<Function>): Promise<Awaited<ReturnType<Function>>>
  /** @deprecated An argument or the result cannot be stored: it has a function, a promise, a symbol or an instance with methods. Use plain data. */
  start(...args: Parameters<Function>): Promise<StartedRun<Awaited<ReturnType<Function>>>>
  with(
    options: StartOptions & RunCallOptions & Foreign<'startOptions'>,
  ): UnstorableFunction<Function> & WorkFunction<Function>
}

/** A function of a work, as its callers see it. */
export interface WorkFunction<Function extends Callable> {
  /** Starts a run, and waits for its result. */
  (...args: Parameters<Function>): Promise<Awaited<ReturnType<Function>>>
  /** @deprecated A start takes only the function's arguments. Give its options to `with`. */
  start(...args: WithMisplacedOptions<Parameters<Function>>): Promise<StartedRun<Awaited<ReturnType<Function>>>>
  /** Like `start` of a module's function. The run waits until a member serves the work. */
  start(...args: Parameters<Function>): Promise<StartedRun<Awaited<ReturnType<Function>>>>
  /** Starts a run for each item, with the item as its argument. */
  startMany: StartMany<Function>
  /** The same function with other options. */
  with(options: StartOptions & RunCallOptions & Foreign<'startOptions'>): WorkFunction<Function>
}

/** The options of `system.serve` for a work. */
export interface ServeWorkOptions {
  /** Takes jobs only from the queues with these names or paths. Runs without a queue go to every worker. Default: all queues. */
  readonly queues?: readonly string[] | undefined
  /** How many runs of the work execute here at the same time. Runs that sleep or wait do not count. Default: 2,048. */
  readonly concurrency?: number | undefined
  /**
   * In a backlog of short jobs, holds up to this many further jobs for each slot, so that they share requests. It needs
   * `concurrency`, and takes no job from a queue with limits ahead. Default: 0.
   */
  readonly claimAhead?: number | undefined
  /**
   * Called in one worker when a run has failed for good or has stopped. `error` is what `result()` throws, and its `cause` is
   * what the function threw. A crash can lose the call, unlike the run of `onFailure` in `defaults`.
   */
  readonly onFailed?: ((error: CardumenError, run: FailedRun) => unknown) | undefined
  /**
   * Called in one worker when a run has undos that should have run but have not succeeded, whatever its outcome. A
   * crash can lose the call, but `runs.list({ owesUndos: true })` still finds the run.
   */
  readonly onUndoOwed?: ((undos: readonly OwedUndo[], run: WorkRun) => unknown) | undefined
}

/** The options of `system.workOff`. */
export interface WorkOffOptions {
  /**
   * The time within which it answers: at least 100, and at most a day. No step begins in the last 10 seconds, or in the
   * second half of a shorter time.
   */
  readonly forMs: number
}

/** The answer of `system.workOff`. */
export interface WorkedOff {
  /** False if the time was up first. Work may then be left. */
  readonly isIdle: boolean
  /**
   * When to call again, in milliseconds since 1970: now if it is not idle. Undefined if only a start or a message can bring
   * more work.
   */
  readonly nextAtMs: number | undefined
  /**
   * Set if steps have ignored their aborted signals. Another worker repeats them, so end this process before it is frozen:
   * they would otherwise go on when it thaws.
   */
  readonly stillRunning?: readonly AbortedStep[]
}

/** A step whose body goes on in this process, although its result no longer counts. */
export interface AbortedStep {
  /** The key of its run. */
  readonly key: string
  readonly functionName: string
  /** Undefined for a job without steps. */
  readonly step: string | undefined
}

/** What `system.serve` returns for a work. This member executes the work's runs until it is closed. */
export interface ServedWork extends AsyncDisposable {
  /** Undefined if none was set. */
  readonly concurrency: number | undefined
  /** Takes no more runs, and hands the others over when their steps have ended, or after `timeoutMs`: 10,000 by default. */
  close(options?: CloseOptions): Promise<void>
  /** Changes the option `concurrency`. Runs that are executing continue, and no other begins until a slot is free. */
  setConcurrency(concurrency: number): Promise<void>
}

/**
 * Gives durable functions a name, under which `system.serve` executes them and `system.open` starts them.
 * @param name - 1 to 128 of `a-z 0-9 . _ -`.
 * @param functions - an object of functions, or an instance of a class; `this` is that object. A process that only starts
 * runs leaves them out, and passes their type: `defineWork<typeof orders>('orders')`.
 * @throws CardumenError `name-invalid`, `option-invalid`.
 */
export function defineWork<Functions extends object, Carried = unknown>(
  name: string,
  functions?: Functions,
  options: WorkOptions<
    NoInfer<keyof Functions>,
    Carried,
    NoInfer<FailureHandlerName<Functions>>,
    NoInfer<ArgumentPatterns<Functions>>
  > &
    Foreign<'workOptions'> = {},
): Work<Functions> {
  if (typeof name !== 'string')
    throw invalidOption('The type of the name of a work', typeof name, 'string, as in defineWork(name, { fn })')
  checkName(name)
  checkOptionNames(
    `Work ${name}`,
    options as Omit<typeof options, keyof Foreign<'workOptions'>>,
    ['errors', 'classes', 'cleanups', 'defaults', 'middleware', 'redact', 'logs'],
    hints,
  )
  const { errors = {}, classes = {}, cleanups, middleware, redact, logs } = options
  if (redact !== undefined && typeof redact !== 'function')
    throw invalidOption(`The type of redact of work ${name}`, typeof redact, 'function')
  checkFlag(`logs of work ${name}`, logs)
  if (middleware !== undefined) checkMiddleware(name, middleware)
  if (cleanups !== undefined) checkOneOf(`cleanups of work ${name}`, cleanups, ['declared'])
  checkClasses(`errors of work ${name}`, errors, 'CardDeclined')
  checkClasses(`classes of work ${name}`, classes, 'Decimal')
  const defaults = options.defaults as WorkDefaults | undefined
  if (functions === undefined && defaults !== undefined)
    throw invalidOption(
      `defaults of work ${name}`,
      'given without its functions',
      'left out, since those of the served work hold',
    )
  const names = typeof functions === 'object' && functions !== null ? functionNamesOf(functions) : []
  const byFunction = defaultsByFunction(name, names, defaults ?? {})
  const definition: WorkDefinition = { name, functions, defaults, errors, middleware, redact, logs }
  const own = functions && { work: (): object => work }
  // Wraps one function, and attaches what `step.call` and the replayer need: its work, its name, its defaults and its
  // flags, such as `pinned`. In a work that is only named, the wrapper can be started but not called.
  const tagged = (functionName: string): Callable => {
    const call = (...args: unknown[]): unknown => {
      if (functions !== undefined)
        return Reflect.apply(Reflect.get(functions, functionName) as Callable, functions, args)
      const message = `The work ${name} is only named here, so ${functionName} cannot be called.`
      const hint = 'Start it with system.open(work), or pass it to step.call.'
      throw new CardumenError('function-unknown', message, { hint })
    }
    copyMarks(functions && Reflect.get(functions, functionName), call)
    if (cleanups === 'declared') declaresCleanups(call)
    setClasses(call, classes)
    // The replayer tells a job from a workflow by the text of its function.
    if (functions !== undefined)
      Object.defineProperty(call, 'toString', { value: () => String(Reflect.get(functions, functionName)) })
    // Untyped code that calls these methods gets a helpful error instead of "not a function".
    const refuse = (): never => {
      throw notStartable(call)
    }
    for (const method of ['start', 'startMany', 'with'])
      Object.defineProperty(call, method, { value: refuse, writable: true })
    return Object.assign(call, {
      [workTargetKey]: {
        module: workModuleOf(name),
        functionName,
        defaults: byFunction.get(functionName),
        middleware,
        ...own,
      } satisfies WorkTarget,
    })
  }
  if (functions === undefined) {
    const byName = functionsByName(`work ${name}`, (each) => (lifecycleHooks.has(each) ? undefined : tagged(each)))
    return Object.create(byName, { [workKey]: { value: definition } }) as Work<Functions>
  }
  if (names.length === 0 || names.includes('then'))
    throw invalidOption(
      `The second argument of defineWork("${name}")`,
      'not valid',
      'an object of functions, none of them named "then", as in defineWork(name, { fn })',
    )
  const work = { ...Object.fromEntries(names.map((each) => [each, tagged(each)])), [workKey]: definition }
  return work as Work<Functions>
}

function checkClasses(subject: string, classes: unknown, example: string): void {
  const isByName = classes !== null && !Array.isArray(classes)
  if (!isByName || Object.values(classes as object).some((each) => typeof each !== 'function'))
    throw invalidOption(subject, 'not valid', `classes by name, such as { ${example} }`)
}

/** The name of a function or a class of errors in a work. A function may be given as it was defined, or as a client has it. */
export function nameInWork(work: Work, value: unknown): string | undefined {
  const { name, functions = {}, errors = {} } = work[workKey]
  const target = workTargetOf(value)
  if (target !== undefined) return target.module === workModuleOf(name) ? target.functionName : undefined
  const isFunction = (each: string): boolean => Reflect.get(functions, each) === value
  return Object.keys(work).find(isFunction) ?? Object.keys(errors).find((each) => errors[each] === value)
}

export function isWork(value: object): value is Work {
  return (value as Partial<Work> | undefined)?.[workKey] !== undefined
}

/** Names the object's own functions and the methods of its class. No getter is called. */
export function functionNamesOf(functions: object): string[] {
  const names = new Set<string>()
  // Skip the last prototype by position: under a test runner it may be another realm's `Object.prototype`.
  for (let from: object | null = functions; from !== null; from = Reflect.getPrototypeOf(from)) {
    if (from !== functions && Reflect.getPrototypeOf(from) === null) break
    for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(from)))
      if (typeof property.value === 'function' && name !== 'constructor' && !lifecycleHooks.has(name)) names.add(name)
  }
  return [...names]
}
