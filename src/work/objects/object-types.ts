/** Durable objects as their handlers and callers see them. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { Signal } from '../../base/signal.ts'
import type { Duration, PointInTime } from '../../base/temporal.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { CloseOptions } from '../../kernel/closing-time.ts'
import type { CallOptions, Checked, Given, ObjectService, Operations } from '../../kernel/service.ts'
import type { System } from '../../core/system-type.ts'

/** What an owner implements: one function for each operation. */
export type ObjectHandlers<Ops extends Operations, Schema extends StandardSchemaV1> = {
  readonly [Name in keyof Ops]: (
    input: Checked<Ops[Name]['input']>,
    context: Ops[Name]['reads'] extends true
      ? ReadContext<Checked<Schema>>
      : ChangeContext<Checked<Schema>, AlarmOf<Ops>>,
  ) => Given<Ops[Name]['output']> | Promise<Given<Ops[Name]['output']>>
}

/** The operations that change the object and take no argument. */
export type AlarmOf<Ops extends Operations> = {
  [Name in keyof Ops & string]: Ops[Name] extends { reads: true } | { input: StandardSchemaV1 } ? never : Name
}[keyof Ops & string]

/** What a handler that only reads gets of its durable object. */
export interface ReadContext<State> {
  /** Frozen, and the same for the whole call. */
  readonly state: Readonly<State>
  /** The path under which the object was created. */
  readonly path: string
  /** Aborts when the call is skipped or over its time limit, and when the object leaves this member. */
  readonly signal: Signal
  /**
   * The system that serves the object. Its calls take effect at once, and are not committed or dropped with the handler.
   * A call of this same object throws `deadlock`. Closing it does nothing.
   */
  readonly system: System
  /** If the condition is false, ends the handler without effect. It runs again, from its start, after each change. */
  readonly guard: (condition: boolean) => void
}

/** Everything that a handler does through this, except through `system`, is committed together when it returns, and dropped if it throws. */
export interface ChangeContext<State, Alarm extends string = string> extends ReadContext<State> {
  /** This call's copy: change it in place, or assign to `context.state`. */
  state: State
  /** Starts a function of a work or a module as a durable run, with the options of its `with`. Returns the run's key. */
  readonly start: <Args extends unknown[]>(fn: { start(...args: Args): unknown }, ...args: NoInfer<Args>) => string
  /** Calls the operation after the delay or at the point in time, even if the object is asleep then. Replaces that operation's earlier alarm. */
  readonly setAlarm: (operation: Alarm, when: Duration | PointInTime) => void
  readonly clearAlarm: (operation: Alarm) => void
}

/** The options of a call to a durable object. */
export interface ObjectCallOptions extends Omit<CallOptions, 'semantics'> {
  /** A change whose key the object has seen gets the first result, and does not run again. 1 to 255 characters. */
  readonly key?: string | undefined
}

/** One durable object: a function for each operation. */
export type ObjectClient<Ops extends Operations> = {
  readonly [Name in keyof Ops]: (
    input: Given<Ops[Name]['input']>,
    options?: ObjectCallOptions,
  ) => Promise<Checked<Ops[Name]['output']>>
}

/** The options of `system.serve` for a service with state. */
export interface ObjectServeOptions {
  /** An object leaves memory after about this long without a call. Default 60,000. */
  readonly idleMs?: number
  /** With this many objects in memory, further ones go to other members or replace idle ones. Default 10,000. */
  readonly activeMax?: number
}

/** This member's share in serving the durable objects of a service. */
export interface ServedObjects extends AsyncDisposable {
  /** Gives up this member's objects. Their unfinished calls continue at the next owner. */
  close(options?: CloseOptions): Promise<void>
}

/** Chooses a type of `serve`. With overloads, a mistake in a handler would be reported against the wrong kind of service. */
export type IfState<Schema, WithState, Without> = StandardSchemaV1 extends Schema ? Without : WithState

/** What the function of `system.transaction` receives. */
export interface ObjectTransaction {
  /** Like `system.open`, but the calls take effect together when the function returns. */
  readonly open: <Ops extends Operations>(
    service: ObjectService<Ops>,
    target: string | Capability,
  ) => TransactionClient<Ops>
}

/** The operations of a durable object inside a transaction. */
export type TransactionClient<Ops extends Operations> = {
  readonly [Name in keyof Ops]: (input: Given<Ops[Name]['input']>) => Promise<Checked<Ops[Name]['output']>>
}

/** `timeoutMs` covers all attempts. */
export interface TransactionOptions extends Pick<CallOptions, 'signal' | 'timeoutMs'> {
  /**
   * If a transaction with this key has been committed in the system, its result is returned. If the function makes other calls
   * than that one did, it fails with `key-reused`. 1 to 255 characters.
   */
  readonly key?: string | undefined
}
