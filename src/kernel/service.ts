/**
 * The contract of a service. The server's handlers and the client's type are both derived from it.
 *
 * `defineService` states each operation with its schemas and whether it may run twice. There is no code generation:
 * TypeScript derives the types, and Standard Schema (zod, valibot, arktype…) checks the values, inputs at the server
 * and outputs at the client. This file runs nothing.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import type { Address } from '../base/identifiers.ts'
import { loggedAs } from '../base/logged.ts'
import { checkName } from '../base/name.ts'
import { checkNumber, checkOptionNames, isDenseList } from '../base/option-checks.ts'
import type { Signal } from '../base/signal.ts'
import type { Capability } from './capabilities/capability.ts'
import { type Rights, rightsOf } from './capabilities/rights.ts'
import { timerMsMax } from './sleep.ts'

export const operationsPerServiceMax = 256
/** A key must outlast the repetitions of its own call. */
const keyRetentionMsMin = 60_000

/** @internal A symbol, so that the checks of option names ignore it. */
export const carriedCallKey: unique symbol = Symbol('cardumen.carriedCall')

/** The contract of one operation of a service. */
export interface OperationDefinition {
  /** The server checks the argument against it before the handler runs. Without it, the operation takes no argument. */
  readonly input?: StandardSchemaV1
  /** The client checks the result against it. Without it, the operation has no result. */
  readonly output?: StandardSchemaV1
  /**
   * Rights that the caller's capability must grant, all of them. Without it, any genuine capability for the object is
   * enough.
   */
  readonly right?: Rights
  /**
   * True: the operation may safely run twice, so a call that a server's death interrupted is sent to another server
   * automatically.
   */
  readonly idempotent?: boolean
  /** True: the handler returns an async iterable whose values each match `output`. */
  readonly stream?: boolean
  /**
   * True: the stream continues until its reader leaves, as a watch does. A server that closes does not wait for it: the
   * reader gets `member-died` at once and can continue from another server.
   */
  readonly endless?: boolean
  /**
   * True: argument and result (or each item of a stream) are bytes that the kernel does not encode, decode, check or
   * copy. So the argument must not change until the call has ended, and a result must never change.
   */
  readonly raw?: boolean
  /**
   * True: a call resolves without waiting for the server, and its caller never learns whether it ran. Not together with
   * `output`, `stream` or `raw`, nor for durable objects.
   */
  readonly oneWay?: boolean
  /** True: the operation of a durable object does not change its state, so it runs beside other calls. */
  readonly reads?: boolean
  /**
   * @internal For an operation that forwards a program's call: reads that call's `service.operation` from the unchecked
   * argument.
   */
  readonly [carriedCallKey]?: (input: unknown) => string | undefined
}

/** The operations of a service, by name. */
export type Operations = Readonly<Record<string, OperationDefinition>>

/** The contract between a server and its clients, which `defineService` returns. */
export interface Service<Ops extends Operations = Operations> {
  readonly name: string
  readonly operations: Ops
  /**
   * Prefix of the operation names on the wire, so that the standard operations of every object cannot clash with a
   * service's own.
   */
  readonly prefix?: 'std.'
  /** True: clients send no capability, which only a service served with `isBare` accepts. For benchmarks only. */
  readonly isBare?: true
}

/** The third argument of `defineService`, which gives the service durable objects. */
export interface ObjectOptions<Schema extends StandardSchemaV1 = StandardSchemaV1> {
  /**
   * Checks the state after each change, and must accept its own output. Its defaults are the state of a new object.
   * Stored fields that it does not know are kept.
   */
  readonly state: Schema
  /**
   * Each function turns the state of one version into the next. Only append: an object stores how many were applied to
   * it.
   */
  readonly migrations?: readonly ((state: never) => unknown)[]
  /** True: reads are answered from a copy in the reader's memory. */
  readonly replicated?: boolean
  /** A handler that takes longer is skipped. Default 10,000. */
  readonly timeLimitMs?: number
  /** The key of a call and its result are kept at least this long, and while a run can repeat the call. Default 24 hours; may be Infinity. */
  readonly keyRetentionMs?: number
}

/** A service of durable objects. */
export interface ObjectService<Ops extends Operations = Operations, Schema extends StandardSchemaV1 = StandardSchemaV1>
  extends Service<Ops> {
  readonly objects: ObjectOptions<Schema>
}

/** Defines durable objects: each has a path, a state on disk, and one live owner. */
export function defineService<const Ops extends Operations, Schema extends StandardSchemaV1>(
  name: string,
  operations: Ops,
  options: ObjectOptions<Schema>,
): ObjectService<Ops, Schema>
/**
 * @param name - 1 to 128 of `a-z 0-9 . _ -`.
 * @throws CardumenError `name-invalid` for an invalid service or operation name; `option-invalid` for invalid rights.
 */
export function defineService<const Ops extends Operations>(name: string, operations: Ops): Service<Ops>
export function defineService(name: string, operations: Operations, objects?: ObjectOptions): Service | ObjectService {
  checkName(name)
  const names = Object.keys(operations)
  if (names.length > operationsPerServiceMax) {
    throw new CardumenError(
      'option-invalid',
      `Service ${name} has ${names.length} operations; the limit is ${operationsPerServiceMax}.`,
    )
  }
  for (const operation of names) {
    if (!isOperationName(operation)) {
      throw new CardumenError('name-invalid', `"${excerptOf(operation)}" is not a valid operation name for ${name}.`)
    }
    rightsOf(operations[operation]?.right ?? 0)
    checkOptionNames(`The definition of ${name}.${operation}`, operations[operation], [
      'input',
      'output',
      'right',
      'idempotent',
      'stream',
      'endless',
      'raw',
      'oneWay',
      'reads',
    ])
    const { oneWay, output, stream, raw } = operations[operation] ?? {}
    if (oneWay === true && (output !== undefined || stream === true || raw === true || objects !== undefined))
      throw new CardumenError(
        'option-invalid',
        `${name}.${operation} is one-way, so it cannot have "output", "stream" or "raw", or belong to a service with state.`,
      )
  }
  if (objects === undefined) return { name, operations }
  checkObjectOptions(name, operations, objects)
  return { name, operations, objects }
}

function checkObjectOptions(name: string, operations: Operations, options: ObjectOptions): void {
  checkOptionNames(`Service ${name}`, options, ['state', 'migrations', 'replicated', 'timeLimitMs', 'keyRetentionMs'])
  const { state, migrations = [], replicated = false, timeLimitMs = 1, keyRetentionMs = Infinity } = options
  const check = (option: string, value: unknown, isValid: boolean, expected: string): void => {
    if (!isValid) throw invalidOption(`${option} of service ${name}`, value, expected)
  }
  check('state', typeof state, typeof state?.['~standard']?.validate === 'function', 'a Standard Schema')
  const areFunctions = isDenseList(migrations) && migrations.every((each) => typeof each === 'function')
  check('migrations', typeof migrations, areFunctions, 'a list of functions')
  check('replicated', replicated, typeof replicated === 'boolean', 'true or false')
  checkNumber(`timeLimitMs of service ${name}`, timeLimitMs, { kind: 'duration', least: 1, most: timerMsMax })
  checkNumber(`keyRetentionMs of service ${name}`, keyRetentionMs, {
    kind: 'duration',
    least: keyRetentionMsMin,
    allowsInfinity: true,
  })
  for (const [operation, { stream, raw }] of Object.entries(operations))
    if (stream === true || raw === true)
      throw new CardumenError(
        'option-invalid',
        `${name}.${operation} cannot be "stream" or "raw": its service has state.`,
      )
}

/** Rejects names that already have a meaning on a plain object or a promise. */
export function isOperationName(text: string): boolean {
  return /^[A-Za-z][A-Za-z0-9_]{0,63}$/.test(text) && text !== 'then' && !(text in Object.prototype)
}

/** The value that a schema accepts; nothing without a schema. */
export type Given<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferInput<Schema> : void
/** The value that a schema returns; nothing without a schema. */
export type Checked<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferOutput<Schema> : void
/** Bytes for a raw operation, else the value. */
export type OrRaw<Op extends OperationDefinition, Value> = Op['raw'] extends true ? Uint8Array : Value

/** What a server implements: one function for each operation. */
export type Handlers<Ops extends Operations> = {
  readonly [Name in keyof Ops]: (
    input: OrRaw<Ops[Name], Checked<Ops[Name]['input']>>,
    context: CallContext,
  ) => Ops[Name]['stream'] extends true
    ? AsyncIterable<OrRaw<Ops[Name], Given<Ops[Name]['output']>>>
    : OrRaw<Ops[Name], Given<Ops[Name]['output']>> | Promise<OrRaw<Ops[Name], Given<Ops[Name]['output']>>>
}

/** What a caller uses: one function for each operation. */
export type Client<Ops extends Operations> = {
  readonly [Name in keyof Ops]: (
    input: OrRaw<Ops[Name], Given<Ops[Name]['input']>>,
    options?: ServiceCallOptions,
  ) => Ops[Name]['stream'] extends true
    ? AsyncIterable<OrRaw<Ops[Name], Checked<Ops[Name]['output']>>>
    : Promise<OrRaw<Ops[Name], Checked<Ops[Name]['output']>>>
}

/** Makes a client from its functions, one for each operation. */
export function clientOf<Ops extends Operations>(
  { name }: Service<Ops>,
  functions: readonly (readonly [operation: string, call: (input: never, options?: CallOptions) => unknown])[],
): Client<Ops> {
  const client: object = Object.create(null, loggedAs(`client of ${name}`))
  return Object.freeze(Object.assign(client, Object.fromEntries(functions))) as Client<Ops>
}

/** 0 is the highest: on a link, messages of priority 0 overtake those of priority 1, and so on. */
export type Priority = 0 | 1 | 2 | 3

/**
 * `maybe`: sent once, never repeated. `at-least-once`: repeated until a server answers, on other servers too, so it may
 * run twice. `at-most-once`: duplicates are filtered; if the server is lost, the call fails and never runs a second
 * time.
 */
export type Semantics = 'maybe' | 'at-least-once' | 'at-most-once'

/** @internal A symbol, so that the checks of option names ignore it and copies of the options keep it. */
export const traceContextKey: unique symbol = Symbol('cardumen.traceContext')

/** The options of a call. */
export interface CallOptions {
  readonly signal?: Signal
  /**
   * Time from the call to its answer (for a stream, to its end), including queues and retries. Default 30,000; Infinity
   * waits without a limit.
   */
  readonly timeoutMs?: number
  /** Default: `at-least-once` for an idempotent operation, else `at-most-once`. */
  readonly semantics?: Semantics
  /** Default 1. */
  readonly priority?: Priority
  /** @internal The span of the call (`calls/call-spans.ts`). */
  readonly [traceContextKey]?: string | undefined
}

/** The options of a call to a service that several members may serve. */
export interface ServiceCallOptions extends CallOptions {
  /** Runs the call on this many members, from 1 to 15, which vote on its result. Not for streams. */
  readonly replicas?: number
  /** With `replicas`: the result is the one that more than half of them give. This is the default. */
  readonly vote?: 'majority'
}

/** What a handler knows about the call that it serves. */
export interface CallContext {
  /** Aborts when the caller gives up, its deadline passes, or its member dies. */
  readonly signal: Signal
  readonly caller: Address
  /** Milliseconds until the caller's deadline, measured when the call was delivered; Infinity if it has none. */
  readonly remainingMs: number
  /** Number of the called object; 0 is the service itself. */
  readonly object: number
  /** Rights that the caller's capability grants, as bits. */
  readonly rights: number
  /** The capability that the caller used. The handler may narrow it and pass it on. */
  readonly capability: Capability
}

export function hasState<Ops extends Operations>(service: Service<Ops>): service is ObjectService<Ops> {
  return (service as Partial<ObjectService>).objects?.state !== undefined
}
