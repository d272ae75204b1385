/** One run of one handler. It works on a copy and only describes its effects, so it can be dropped at any moment. */
import { checkNumber } from '../../base/option-checks.ts'
import { timeOf } from '../model/job-options.ts'
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { checked, type Refusal, refused } from '../../base/schema-check.ts'
import { type Signal, signalSource, type SignalSource } from '../../base/signal.ts'
import { asError, headlineOf, isThenable } from '../../base/thrown.ts'
import { viewOf } from '../../base/object-view.ts'
import { type Duration, millisecondsOf } from '../../base/temporal.ts'
import type { Member } from '../../kernel/member.ts'
import { clientOf, hasState, type ObjectService, type OperationDefinition, type Service } from '../../kernel/service.ts'
import type { Contents } from '../../core/contents/client.ts'
import type { Resources, ResourceTarget } from '../../core/naming/resources/client.ts'
import type { System } from '../../core/system-type.ts'
import type { PlannedStart, Starts } from '../runs/client.ts'
import { type Call, operationsOf } from './operation-checks.ts'
import type { Alarms } from './rows.ts'
import { copyOfState, encodeBounded, encodeToStore, frozenState } from './object-state.ts'
import { encodeKeeping } from './stored-state.ts'
import type { ChangeContext, ObjectCallOptions, ObjectTransaction } from './object-types.ts'

const startsPerCallMax = 50
/** The error is shared, because a stack trace for each test of a guard would be costly. */
export const guardIsFalse = new CardumenError('try-again', 'The guard of the operation does not hold.')

export interface HandlerParts {
  readonly member: Member
  readonly system: System
  readonly resources: Resources
  readonly contents: Contents
  readonly starts: Starts
  readonly service: ObjectService
  readonly handlers: Readonly<Record<string, (input: never, context: never) => unknown>>
  readonly id: string
  readonly path: string
}

/** An object at one moment. */
export interface Snapshot {
  readonly state: Uint8Array
  readonly alarms: Alarms
  /** The decoded state, once a read has needed it. */
  frozen?: unknown
}

export interface Effect {
  readonly result: Uint8Array
  readonly after: Snapshot
  readonly plans: readonly PlannedStart[]
}

export function definitionOf({ name, operations }: ObjectService, operation: string): OperationDefinition {
  const definition = Object.hasOwn(operations, operation) ? operations[operation] : undefined
  if (definition !== undefined) return definition
  throw new CardumenError('operation-unknown', `The service ${name} has no operation "${operation}".`)
}

export function withoutAlarm(alarms: Alarms, operation: string): Alarms {
  return Object.fromEntries(Object.entries(alarms).filter(([name]) => name !== operation))
}

/** An invocation is also the handler's context. Its functions are getters, so a call pays only for those that it uses. */
export class Invocation implements ChangeContext<unknown> {
  state: unknown
  readonly path: string
  readonly #parts: HandlerParts
  readonly #operation: string
  readonly #definition: OperationDefinition
  readonly #before: Snapshot
  readonly #unknownNames: readonly string[] | undefined
  readonly #plans: PlannedStart[] = []
  #alarms: Alarms
  #source: SignalSource | undefined
  #system: System | undefined
  #isBlocked = false
  #isOver = false

  constructor(parts: HandlerParts, operation: string, before: Snapshot, unknownNames?: readonly string[]) {
    this.#parts = parts
    this.#operation = operation
    this.#definition = definitionOf(parts.service, operation)
    this.#before = before
    this.#unknownNames = unknownNames
    this.#alarms = before.alarms
    this.path = parts.path
    this.state =
      this.#definition.reads === true ? (before.frozen ??= frozenState(before.state)) : copyOfState(before.state)
  }

  get signal(): Signal {
    return (this.#source ??= signalSource()).signal
  }

  get system(): System {
    return (this.#system ??= handlerSystem(this.#parts, () => !this.#isOver))
  }

  get guard(): ChangeContext<unknown>['guard'] {
    return (condition) => {
      if (typeof condition !== 'boolean') throw invalidOption('The type of a guard', typeof condition, 'boolean')
      this.#isBlocked ||= !condition
      if (!condition) throw guardIsFalse
    }
  }

  get start(): ChangeContext<unknown>['start'] {
    return (fn, ...args) => {
      this.#checkMayChange('start')
      const plan = this.#parts.starts.planner.plan(fn, args)
      // A start that may replace a waiting run writes up to five times as many rows.
      const weights = [...this.#plans, plan].map(
        ({ replace, settings }) => (replace?.includes('pending') === true ? 5 : 1) + (settings.tags?.length ?? 0) / 2,
      )
      if (weights.reduce((sum, weight) => sum + weight, 0) > startsPerCallMax)
        throw new CardumenError(
          'transaction-too-large',
          `One call can start at most ${startsPerCallMax} runs; start one that starts the others.`,
        )
      this.#plans.push(plan)
      return plan.key
    }
  }

  get setAlarm(): ChangeContext<unknown>['setAlarm'] {
    return (operation, when) => {
      this.#checkMayChange('setAlarm')
      const { reads, input } = definitionOf(this.#parts.service, operation)
      if (reads === true || input !== undefined)
        throw invalidOption('The operation of an alarm', operation, 'one that changes the object and has no input')
      const dateMs = timeOf('The time of an alarm', when, invalidOption)
      const name = 'The delay of an alarm'
      const delayMs = dateMs === undefined ? millisecondsOf(name, when as Duration) : 0
      checkNumber(name, delayMs, { kind: 'duration', least: -Infinity })
      const nowMs = this.#parts.member.clock.wallMs()
      const atMs = Math.ceil(Math.max(nowMs, dateMs ?? nowMs + delayMs))
      this.#alarms = { ...this.#alarms, [operation]: { atMs } }
    }
  }

  get clearAlarm(): ChangeContext<unknown>['clearAlarm'] {
    return (operation) => {
      this.#checkMayChange('clearAlarm')
      this.#alarms = withoutAlarm(this.#alarms, operation)
    }
  }

  /** Returns a promise only if the handler or a schema does. @throws `guardIsFalse`, or the error for the caller. */
  run(input: Uint8Array): Effect | Promise<Effect> {
    const refusal: Refusal = { code: 'input-refused', executed: 'no', subject: this.#subject }
    let argument: unknown
    try {
      argument = decode(input)
    } catch (cause) {
      throw isCardumenError(cause) ? refused(refusal, 'it cannot be read', cause) : cause
    }
    // Without its key, a repeated call would take effect twice.
    if (this.#definition.input === undefined && (argument as ObjectCallOptions | null)?.key !== undefined)
      throw refused(refusal, `it takes none; write ${this.#operation}(undefined, { key })`)
    return checked(this.#definition.input, argument, refusal, (accepted) =>
      this.#handle(accepted, (value) => this.#effectOf(value)),
    )
  }

  /** Like `run`, for a read in the caller's own process: neither argument nor result is encoded. */
  read(argument: unknown): unknown {
    if (this.#definition.input === undefined) return this.#handle(argument, (value) => value)
    const refusal: Refusal = { code: 'input-refused', executed: 'no', subject: this.#subject }
    return checked(this.#definition.input, argument, refusal, (accepted) => this.#handle(accepted, (value) => value))
  }

  abort(reason: CardumenError): void {
    this.#source ??= signalSource()
    this.#source.abort(reason)
  }

  get #subject(): string {
    return `${this.#parts.service.name}.${this.#operation}`
  }

  #handle<Result>(input: unknown, next: (value: unknown) => Result | Promise<Result>): Result | Promise<Result> {
    const onReturned = (value: unknown): Result | Promise<Result> => {
      this.#end()
      return next(value)
    }
    let result: unknown
    try {
      result = this.#parts.handlers[this.#operation]?.(input as never, this as never)
    } catch (error) {
      this.#onThrown(error)
    }
    if (!isThenable(result)) return onReturned(result)
    return Promise.resolve(result).then(onReturned, (error: unknown) => this.#onThrown(error))
  }

  #effectOf(value: unknown): Effect | Promise<Effect> {
    const plans = this.#plans
    const result = encodeBounded(value, `The result of ${this.#subject}`, 'yes')
    if (this.#definition.reads === true) return { result, after: this.#before, plans }
    const effectOf = (state: Uint8Array): Effect => ({ result, after: { state, alarms: this.#alarms }, plans })
    const { service } = this.#parts
    const subject = `${this.path} after ${this.#subject}`
    const unknownNames = this.#unknownNames
    const state =
      unknownNames === undefined
        ? encodeToStore(service, this.state, subject, 'yes')
        : encodeKeeping(service, { before: this.#before.state, state: this.state, unknownNames }, subject)
    return state instanceof Promise ? state.then(effectOf) : effectOf(state)
  }

  #onThrown(error: unknown): never {
    this.#end()
    throw new CardumenError('handler-failed', headlineOf(error), { executed: 'yes', cause: asError(error) })
  }

  /** A false guard counts even if the handler has caught its error. */
  #end(): void {
    this.#isOver = true
    if (this.#isBlocked) throw guardIsFalse
  }

  #checkMayChange(name: string): void {
    if (!this.#isOver && this.#definition.reads !== true) return
    const why = this.#isOver ? 'after its handler had ended' : 'although it is declared with "reads"'
    throw new CardumenError('not-durable', `${this.#subject} called ${name} ${why}.`)
  }
}

/** The system as a handler gets it. A call of the handler's own object would wait for the handler, so it is refused. */
function handlerSystem(own: HandlerParts, isRunning: () => boolean): System {
  const { system, resources } = own
  const guarded = (service: Service, target: ResourceTarget, client: object): object => {
    if (!hasState(service) || service.name !== own.service.name) return client
    const calls = operationsOf(service).map((use) => {
      const call: Call = async (input, options) => {
        const { signal, timeoutMs } = options ?? {}
        const { id } =
          resources.cached(target, 'object', use) ??
          (await resources.open(target, 'object', use, { signal, timeoutMs }))
        if (id !== own.id || !isRunning())
          return await (client as Record<string, Call>)[use.operation]?.(input, options)
        const message = `A handler of ${own.path} called ${use.refusal.subject} on its own object.`
        const hint = 'Use the state from the context of the handler, or use setAlarm to call an operation afterwards.'
        throw new CardumenError('deadlock', message, { executed: 'no', hint })
      }
      return [use.operation, call] as const
    })
    return clientOf(service, calls)
  }
  const guardedOpen = <Opener extends Pick<ObjectTransaction, 'open'>>(opener: Opener): Opener['open'] =>
    ((...args: [Service, ResourceTarget]) =>
      guarded(args[0], args[1], Reflect.apply(opener.open, opener, args) as object)) as Opener['open']
  return viewOf(() => system, {
    open: guardedOpen(system),
    transaction: (work, options) =>
      system.transaction(typeof work === 'function' ? (each) => work({ open: guardedOpen(each) }) : work, options),
  })
}
