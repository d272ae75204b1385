/**
 * The public type of `step`, with its options, and the way in which code finds the run that it belongs to.
 *
 * A durable function wraps each piece of its work in a *step*. The step's outcome is recorded, so that the work is not
 * repeated when the function is called again after a crash. The callback that does the work is the step's *body*.
 *
 * The second half of this file has the asynchronous context through which the imported `step`, `emit` and others find
 * the current run. `step-requests.ts` implements the methods.
 */
import { assert } from '../../base/assert.ts'
import type { Redaction } from '../../base/redaction.ts'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { IfUnstorableResult, NotInferred, OrUntyped } from '../../base/codec/storable.ts'
import { decodeCopy } from '../../base/codec/codec.ts'
import { attempt as tryTo } from '../../base/thrown.ts'
import type { Signal } from '../../base/signal.ts'
import type { Duration, PointInTime } from '../../base/temporal.ts'
import type { Foreign, UseInstead } from '../model/foreign-names.ts'
import type { ExecutionRequest, RunHistory, RunOrigin } from '../model/journal.ts'
import type { SqlDatabase, TransactionOf } from '../../platform/sql-libraries.ts'
import type { HasOutput } from '../../platform/run-output.ts'
import type { Tracer } from '../../platform/tracer.ts'
import type { Backoff, JobOptions } from '../model/job-options.ts'
import type { RetentionByOutcome } from '../model/run-retention.ts'
import type { System } from '../../core/system-type.ts'
import type { MessageDefinition } from '../message-definition.ts'
import type { Readings } from './values/function-readings.ts'
import type { PlainHold } from './waiting/plain-effects.ts'

/** What the body of a step gets. */
export interface StepContext {
  /** The same at every attempt, and different for every other step and run. At most 255 ASCII characters. */
  readonly key: string
  /** Aborts when the attempt times out, the run is cancelled or has ended, or this member no longer owns it. */
  readonly signal: Signal
  /** Counts from 1. An attempt that was cut off is repeated under the same number. */
  readonly attempt: number
  /** Adds a value to the events of the run. Readers drop it if this step begins again. @throws CardumenError `cannot-travel`, `too-large`. */
  readonly emit: (value: unknown) => void
  /** The system of the member that executes the run. Closing it does nothing. */
  readonly system: System
}

/** How often and for how long the body of a step is tried. */
export interface StepOptions {
  /** How often the body may fail before the step does. Default 1; may be Infinity. */
  readonly attempts?: number | undefined
  /** The pause between attempts. By default it starts at 100 ms and doubles up to a minute. */
  readonly backoff?: Backoff | undefined
  /** The limit for each attempt. A body that ignores its signal gets 5 s more before the step ends without it. */
  readonly timeoutMs?: Duration | undefined
  /** The body runs at most once. If it was cut off, the step throws `step-interrupted`. */
  readonly once?: boolean | undefined
  /**
   * Running the body again, even under a new key, is harmless, as for a read. So a retry after undos repeats the step instead
   * of needing `force`. Not allowed with `once` or `undo`. Default false.
   */
  readonly repeatable?: boolean | undefined
  /** If false, a cancellation or a deadline waits until the step has ended. Default true. */
  readonly cancellable?: boolean | undefined
}

/** The options of `step.cleanup`. */
export interface CleanupOptions {
  /** The default of `repeatable` for its steps. The cleanup still counts as having possibly undone earlier steps. */
  readonly repeatable?: boolean | undefined
}

/** How a step whose body returns a `Result` is taken back. */
export interface UndoOption<Result = unknown> {
  /**
   * Takes the step back if its run fails for good or is cancelled, or if its branch fails or loses. Undos run one after
   * another, the latest first, as steps named `NAME.undo`.
   */
  readonly undo?: ((result: NoInfer<Awaited<Result>>, context: StepContext) => unknown) | undefined
  /**
   * Runs in the place of `undo` if the body has begun and has given no result: it threw, timed out or was aborted. It gets
   * the key of that body, and must allow for an effect that never happened.
   */
  readonly undoUnknown?: ((stepKey: string, context: StepContext) => unknown) | undefined
  /** How often and for how long the undo is tried. Default: as for the step's body. The undo of a call is tried once. */
  readonly undoOptions?: Pick<StepOptions, 'attempts' | 'backoff' | 'timeoutMs'> | undefined
}

/** How a `step.transaction` is taken back. */
export interface TransactionUndoOption<Transaction = unknown, Result = unknown> extends UndoOption<Result> {
  /** Like `undo`, but runs in a transaction of the step's database, so that its writes happen once. */
  readonly undoTransaction?:
    | ((transaction: Transaction, result: NoInfer<Awaited<Result>>, context: StepContext) => unknown)
    | undefined
}

/** The options of `step.map`. The options of a step apply to each item. */
export interface StepMapOptions extends StepOptions {
  /** How many items are under way at the same time, or wait for their next attempt: 1 to 1,000. Default 10. */
  readonly concurrency?: number | undefined
}

/** The options of `step.transaction`. */
export interface TransactionStepOptions extends Omit<StepOptions, 'once'> {
  /** Default: the database's level. A conflict fails the attempt, so give the step `attempts`. */
  readonly isolation?: 'read committed' | 'repeatable read' | 'serializable' | undefined
}

/** The options of `step.createToken`. */
export interface TokenOptions {
  /** After this time the token is refused, and the wait for it throws `timed-out`. Default: it lasts as long as its run. */
  readonly expiresInMs?: Duration | undefined
}

/** The options of `step.receive`. */
export interface ReceiveOptions {
  /** Without a message in this time, the step throws `timed-out`. */
  readonly timeoutMs?: Duration | undefined
}

/** What `step.receiveAny` returns: the name of the message that came first, and its value. */
export type Received<Schemas extends Readonly<Record<string, StandardSchemaV1>>> = {
  [Name in keyof Schemas]: { readonly name: Name; readonly value: StandardSchemaV1.InferOutput<Schemas[Name]> }
}[keyof Schemas]

/** What `step.receiveAny` returns for a list of definitions. */
export type ReceivedOf<Message> =
  Message extends MessageDefinition<unknown, infer Value, infer Name>
    ? { readonly name: Name; readonly value: Value }
    : never

/** The options of a run that another run starts. */
export interface ChildOptions extends JobOptions {
  /** Any text. If a run of the same call has this key, no second one is started. Default: the key of the step. */
  readonly key?: string | undefined
  /**
   * With `use-existing` the child is shared: any run of the function that has the key will do, and any number of parents may
   * await it. No parent cancels or undoes it. It needs a key. Default: what the work declares, or else `fail`.
   */
  readonly onConflict?: 'fail' | 'use-existing' | undefined
  /** The child is cancelled this long after its start, and fails with `timed-out`. Default Infinity. */
  readonly deadlineMs?: Duration | undefined
  /** The name or the path of the queue. If the member that executes the run may not use it, the run stops until it is retried. */
  readonly queue?: string | undefined
  /** How long the child is kept after its end. Default: the parent's retention. */
  readonly retentionMs?: Duration | RetentionByOutcome | undefined
}

/** What a function can know of its own run. */
export interface CurrentRun {
  readonly key: string
  /** Counts from 1, and only grows for a run with `attempts`. A replay sees the latest, so use it only inside steps. */
  readonly attempt: number
  /** The maximum number of attempts, from the option `attempts` of the run's start. */
  readonly attempts: number
  /** When it was started, in milliseconds since 1970. It may have waited since. The same in every attempt and replay. */
  readonly startedAtMs: number
}

/** A run, as a middleware and the hooks of `system.serve` see it. */
export interface WorkRun<Carried = unknown> extends CurrentRun {
  readonly functionName: string
  /** A copy of its arguments. Empty if they cannot be read. */
  readonly args: readonly unknown[]
  /** A copy of what `middleware.carry` returned at its start, or at that of its parent. Unset if there was nothing. */
  readonly carried?: Carried
}

/** What `onFailed` and the function of `onFailure` are told of a run. */
export interface FailedRun extends WorkRun {
  readonly state: 'failed' | 'stopped'
}

type RunFacts = Pick<RunHistory, 'key' | 'attempt' | 'attempts' | 'startedAtMs'>

export function currentRunOf({ key, attempt = 1, attempts = 1, startedAtMs = 0 }: RunFacts): CurrentRun {
  return { key, attempt, attempts, startedAtMs }
}

export function workRunOf(
  run: RunFacts & Pick<ExecutionRequest, 'functionName' | 'carried'> & { readonly input: Uint8Array | undefined },
): WorkRun {
  const { functionName, input, carried } = run
  const args = (tryTo(() => input && decodeCopy(input)) ?? []) as unknown[]
  return { ...currentRunOf(run), functionName, args, ...(carried && { carried: tryTo(() => decodeCopy(carried)) }) }
}

/** The type of `step`, which records what a durable function does, so that a replay does not repeat it. */
export interface Step extends Foreign<'step'> {
  /** @deprecated This result cannot be stored: it has a function, a promise, a symbol or an instance with methods but no `toJSON`. Use plain data. */
  <Result = NotInferred>(
    this: IfUnstorableResult<Awaited<Result>>,
    name: string,
    body: OrUntyped<(context: StepContext) => Result, Result>,
    options?: StepOptions & UndoOption<Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>>
  /** Runs `body` and records its outcome. When the run continues elsewhere, the record is returned instead. */
  <Result>(
    name: string,
    body: (context: StepContext) => Result,
    options?: StepOptions & UndoOption<Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>>
  /** @deprecated This result cannot be stored: it has a function, a promise, a symbol or an instance with methods but no `toJSON`. Use plain data. */
  transaction<Database extends SqlDatabase, Result = NotInferred>(
    this: IfUnstorableResult<Awaited<Result>>,
    name: string,
    database: Database,
    body: OrUntyped<(transaction: TransactionOf<Database>, context: StepContext) => Result, Result>,
    options?: TransactionStepOptions & TransactionUndoOption<TransactionOf<Database>, Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>>
  /**
   * Runs `body` in a transaction of a PostgreSQL database, and commits its result with its writes. So they happen once,
   * whatever crashes. If `body` throws, they are rolled back.
   * @throws CardumenError `database-failed` if the database cannot say whether it has committed; `transaction-refused`.
   */
  transaction<Database extends SqlDatabase, Result>(
    name: string,
    database: Database,
    body: (transaction: TransactionOf<Database>, context: StepContext) => Result,
    options?: TransactionStepOptions & TransactionUndoOption<TransactionOf<Database>, Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>>
  /** The run of this function or body. @throws CardumenError `not-durable` outside of a run. */
  run: CurrentRun & Partial<UseInstead<'step(name, body)'>>
  /** Where the calling code is: in a run's `function`, which may take steps, or in the body of a `step`. Undefined outside of a run. */
  within: 'function' | 'step' | undefined
  /** Aborts when the run, or the branch that reads it, is cancelled. In a body, it is the signal of that attempt. */
  signal: Signal
  /** Calls `work`, whose steps are a cleanup: they begin also in a cancelled run or branch, and no cancellation interrupts them. */
  cleanup<Result>(work: () => Result, options?: CleanupOptions): Promise<Awaited<Result>>
  /**
   * The run's time, in milliseconds since 1970. Between steps it is when the latest step ended, or else when the function
   * began, so a replay reads the same. In a body it is the current time. In a test, skipped time advances it.
   * @throws CardumenError `not-durable` outside of a run.
   */
  now(): number
  /** Drops the undos of the steps that have ended so far, except in the branches beside this one. Later steps keep theirs. */
  pointOfNoReturn(): Promise<void>
  /** Like `console.log`, but silent in a replay. `run.logs` has the line. */
  log(...values: readonly unknown[]): void
  /**
   * Tells new code whether to take its new path: false if the run had passed this point before the call was there. A run
   * gets the same answer for a name every time.
   */
  patched(name: string): Promise<boolean>
  /** @deprecated A sleep has a name, which comes first. */
  sleep(time: UseInstead<'step.sleep(name, milliseconds)'>): Promise<void>
  /** Waits for a duration or until a point in time, without holding a thread or a process. A replay keeps the first end. */
  sleep(name: string, time: Duration | PointInTime | UseInstead<'milliseconds, such as 60_000'>): Promise<void>
  /**
   * Takes the oldest message of this name that matches the schema. It drops those that do not, and `describe()` reports them.
   * The step has the name of the message.
   */
  receive<Value>(message: MessageDefinition<unknown, Value>, options?: ReceiveOptions): Promise<Value>
  /** The same for a message without a definition. */
  receive<Value>(name: string, schema: StandardSchemaV1<unknown, Value>, options?: ReceiveOptions): Promise<Value>
  /** Takes the oldest message that is one of these, and leaves the others. */
  receiveAny<Message extends MessageDefinition>(
    name: string,
    messages: readonly Message[],
    options?: ReceiveOptions,
  ): Promise<ReceivedOf<Message>>
  /** The same for messages without definitions: `schemas` has their names. */
  receiveAny<Schemas extends Readonly<Record<string, StandardSchemaV1>>>(
    name: string,
    schemas: Schemas,
    options?: ReceiveOptions,
  ): Promise<Received<Schemas>>
  /** @deprecated This result cannot be stored: it has a function, a promise, a symbol or an instance with methods but no `toJSON`. Use plain data. */
  map<Item, Result = NotInferred>(
    this: IfUnstorableResult<Awaited<Result>>,
    name: string,
    items: Iterable<Item>,
    body: OrUntyped<(item: Item, context: StepContext, index: number) => Result, Result>,
    options?: StepMapOptions & UndoOption<Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>[]>
  /**
   * Runs `body` for each item, as the steps `name.0`, `name.1` and so on, and returns the results in the order of the items.
   * When one fails, no more begin; those under way finish, and then the first error is thrown. A retry repeats all that
   * failed. If the run cannot record so many steps, it throws `too-large` before any begins.
   */
  map<Item, Result>(
    name: string,
    items: Iterable<Item>,
    body: (item: Item, context: StepContext, index: number) => Result,
    options?: StepMapOptions & UndoOption<Result> & Foreign<'stepOptions'>,
  ): Promise<Awaited<Result>[]>
  /**
   * Runs the branches at the same time, and returns their results by name. A step `book` in the branch `hotel` is named
   * `name.hotel.book`. If a branch throws, the others are cancelled, and the error is thrown when they have cleaned up.
   */
  all<Each extends Readonly<Record<string, () => unknown>>>(
    name: string,
    branches: Each,
  ): Promise<{ -readonly [Name in keyof Each]: Awaited<ReturnType<Each[Name]>> }>
  /** Like `all`, but the first branch that returns or throws decides. Returns its name and its result. */
  race<Each extends Readonly<Record<string, () => unknown>>>(
    name: string,
    branches: Each,
  ): Promise<
    { [Name in keyof Each]: { readonly name: Name; readonly value: Awaited<ReturnType<Each[Name]>> } }[keyof Each]
  >
  /** Returns a secret text for a URL, with which `runs.completeToken` or `tokenHandler` answers this run once. */
  createToken(name: string, options?: TokenOptions): Promise<string>
  /** Returns the answer to a token of this run, also one that came earlier. Otherwise it is like `receive`. */
  waitForToken<Value>(
    name: string,
    token: string,
    schema: StandardSchemaV1<unknown, Value>,
    options?: ReceiveOptions,
  ): Promise<Value>
  /** Starts a run of a function of any work, or of one that this run's module exports, and returns its result. */
  call<Args extends readonly unknown[], Result>(
    name: string,
    target: (...args: Args) => Result,
    ...args: Args
  ): Promise<Awaited<Result>>
  /** Like `call`, but returns the key of the new run, which is independent from then on. */
  start<Args extends readonly unknown[]>(
    name: string,
    target: (...args: Args) => unknown,
    ...args: Args
  ): Promise<string>
  /**
   * Lets the run go on as a call of `target`, with no records. It keeps its key, its options, its unread messages and
   * those who await it. The promise never resolves, so no `finally` block runs. Steps get new keys, such as
   * `ledger-1/@2/book`. The keys of messages are remembered for the run's retention, and for at least an hour.
   */
  continueAs<Args extends readonly unknown[]>(target: (...args: Args) => unknown, ...args: Args): Promise<never>
  /** `call` with an undo, which gets the child's result. The undos of the child's own steps end with its success. */
  with<Undone>(
    options: ChildOptions &
      Pick<UndoOption, 'undoOptions'> & { readonly undo: (result: Undone, context: StepContext) => unknown },
  ): {
    call<Args extends readonly unknown[], Result extends Undone | PromiseLike<Undone>>(
      name: string,
      target: (...args: Args) => Result,
      ...args: Args
    ): Promise<Awaited<Result>>
  }
  /** `call` and `start` with options for the child. A job enters its queue in the commit that records the step. */
  with(options: ChildOptions & Foreign<'startOptions'>): Pick<Step, 'call' | 'start'>
}

/** What the asynchronous context holds inside a step's body. */
export class BodyScope {
  readonly name: string
  readonly context: StepContext
  /** The steps of its run. */
  readonly step: Step

  constructor(name: string, context: StepContext, step: Step) {
    this.step = step
    this.name = name
    this.context = context
  }
}

/** An AsyncLocalStorage. It holds the current run's `step` or, within a step's body, a `BodyScope`. */
export interface StepScope {
  run<Result>(value: Step | BodyScope | undefined, work: () => Result): Result
  getStore(): Step | BodyScope | undefined
}

/** An AsyncLocalStorage for the system of a job without a thread of its own: a job of a work, or a simulated job. */
export interface SystemScope {
  run<Result>(system: System, work: () => Result): Result
  getStore(): System | undefined
}

export const systemScopeKey: unique symbol = Symbol.for('cardumen.job.system')
export const stepScopeKey: unique symbol = Symbol.for('cardumen.step')
/**
 * A wrapper of a body has the original under this key, for hashing. For a `step.map`, it has the item, in a list of
 * one.
 */
export const bodySourceKey: unique symbol = Symbol.for('cardumen.step.source')
export type WithSource = ((context: StepContext) => unknown) & { [bodySourceKey]?: object }
/** On a body whose entries get no hash of its text. */
export const unhashedKey: unique symbol = Symbol.for('cardumen.step.unhashed')
/** What `step.transaction` needs to know of an attempt, besides its context. */
export interface AttemptFacts {
  readonly label: string
  readonly runKey: string
  readonly generation: number
  readonly origin: RunOrigin
  readonly nowMs: number
  /** @throws CardumenError `cannot-travel` or `too-large` */
  encode(result: unknown): Uint8Array
  decode(bytes: Uint8Array): unknown
  /**
   * Tells the run's owner the name of a database in which the attempt may write a *receipt*, the row that has its
   * result.
   */
  onReceiptIn(database: string): void
}

/** The key of the `AttemptFacts` in a body's context. */
export const attemptFactsKey: unique symbol = Symbol('attempt')

/** The property of a run's `step` that leads to its replayer. */
export const stepOutputKey: unique symbol = Symbol.for('cardumen.step.output')

/** Calls the body of a step through the middleware of its work. */
export type StepWrapper = (name: string, context: StepContext, body: () => unknown) => Promise<unknown>

/** What other copies of the package may use of a *replayer*, the object that executes one run (`replayer.ts`). */
interface SharedRun extends HasOutput {
  readonly facts?: Pick<RunHistory, 'key' | 'startedAtMs' | 'generation'>
  readonly wrapStep?: StepWrapper | undefined
  /** The times and random values that the function reads between steps, which a replay must repeat. */
  readonly readings?: Readings | undefined
  /** Whether an unhandled rejection is this run's, in which case it has been dealt with. */
  claimsRejection?(reason: unknown): boolean
  /** Hides the secrets in the run's errors. */
  readonly redaction?: Redaction | undefined
  /** These two are told of a write or a lock that the function asks for outside of a step. */
  onWrite?(name: string): void
  onHold?(hold: PlainHold): void
}

/** The run to which a `step` belongs. Undefined for a `step` that a test has made. */
export function runOf(step: Step): SharedRun | undefined {
  return (step as { readonly [stepOutputKey]?: SharedRun })[stepOutputKey]
}

/** The key of a function that makes this thread offer unhandled rejections to its runs from then on. */
export const interceptRejectionsKey: unique symbol = Symbol.for('cardumen.step.rejections')

/** What Node provides for watching the code between steps (`../node/run-activities.ts`). */
export interface ActivityHost {
  /**
   * From now on, reports the timers and requests of this thread's runs, and records the times and random values that
   * they read.
   */
  observe(): void
  warn(message: string): void
}
export const activityHostKey: unique symbol = Symbol.for('cardumen.step.activities')

/** The tracer of a thread that executes runs. */
export const stepTracerKey: unique symbol = Symbol.for('cardumen.step.tracer')

/** This state is global, because a daemon and the module that it runs may use different copies of the package. */
// oxlint-disable-next-line no-restricted-globals -- the type admits only these properties
export const sharedByCopies = globalThis as {
  [stepScopeKey]?: StepScope
  [stepTracerKey]?: Tracer
  [activityHostKey]?: ActivityHost
  [interceptRejectionsKey]?: () => void
  [systemScopeKey]?: SystemScope
}

/** Whether the caller is the body of a step, and not the code between steps. */
export function isInBody(): boolean {
  return typeof sharedByCopies[stepScopeKey]?.getStore() === 'object'
}

/** Whether the caller is a durable function, outside of its bodies. */
export function isBetweenSteps(): boolean {
  return typeof sharedByCopies[stepScopeKey]?.getStore() === 'function'
}

/** The key of the run whose code is the caller. A handler of uncaught errors counts as the code that has thrown. */
export function callingRunKey(): string | undefined {
  const current = sharedByCopies[stepScopeKey]?.getStore()
  const step = typeof current === 'object' ? current.step : current
  return typeof step === 'function' ? step.run.key : undefined
}

/** Identifies a run between two calls of `step.continueAs`. It is stored with the keys that the run uses. */
export type RunMention = readonly [key: string, startedAtMs: number, generation: number]

/** The run whose function or step is the caller. */
export function callingRun(): RunMention | undefined {
  const current = sharedByCopies[stepScopeKey]?.getStore()
  const step = typeof current === 'object' ? current.step : current
  const facts = typeof step === 'function' ? runOf(step)?.facts : undefined
  return facts && [facts.key, facts.startedAtMs ?? 0, facts.generation ?? 0]
}

/**
 * Refuses a write that a replay would repeat (`waiting/plain-effects.ts`). Call this before each write that a program
 * asks for, unless its idempotency key is remembered for as long as the run exists.
 * @throws CardumenError `not-durable` between the steps of a run.
 */
export function checkWrite(subject: string, method: string): void {
  const step = sharedByCopies[stepScopeKey]?.getStore()
  if (typeof step === 'function') runOf(step)?.onWrite?.(`${subject}.${method}`)
}

/**
 * Tells the current run that its function is taking a lock. Call this before the request, and keep the result up to
 * date.
 * @throws CardumenError `not-durable` while a step is pending.
 */
export function beginHold(kind: string, target: unknown): PlainHold {
  const step = sharedByCopies[stepScopeKey]?.getStore()
  const hold = { label: `the ${kind} ${typeof target === 'string' ? target : '(a capability)'}` }
  if (typeof step === 'function') runOf(step)?.onHold?.(hold)
  return hold
}

/** Calls `work` as code that belongs to no run. */
export function outsideSteps<Result>(work: () => Result): Result {
  const scope = sharedByCopies[stepScopeKey]
  return scope === undefined ? work() : scope.run(undefined, work)
}

let stepOfCall: Step | undefined

/** Lets the imported `step` find this one in `work`. There is no scope if the program has not imported it. */
export function withStep<Result>(step: Step, work: () => Result): Result {
  sharedByCopies[activityHostKey]?.observe()
  const scope = sharedByCopies[stepScopeKey]
  const outer = stepOfCall
  stepOfCall = step
  try {
    return scope === undefined ? work() : scope.run(step, work)
  } finally {
    stepOfCall = outer
  }
}

/** The `step` of the function, branch or cleanup that is being called, until its first `await`. It needs no scope. */
export function calledStep(): Step {
  assert(stepOfCall !== undefined, 'a durable function asks for its step before its first await')
  return stepOfCall
}

/** Like `calledStep`, for code that may be outside of such a call. */
export function calledStepIfAny(): Step | undefined {
  return stepOfCall
}

/** Lets `jobSystem` and `join` find this system in `work`. There is no scope if the program has imported neither. */
export function withSystem<Result>(system: System, work: () => Result): Result {
  const scope = sharedByCopies[systemScopeKey]
  return scope === undefined ? work() : scope.run(system, work)
}
