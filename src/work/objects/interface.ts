/**
 * The contract of a member that owns durable objects of one service. Every operation is safe to repeat, except those
 * of transactions.
 *
 * Its capability is in the member's offer (`resources/offers.ts`), which only the runtime reads. The calling member has
 * checked the program's capability for the object, as it does for a lock. It sends that capability's rights along,
 * because its definition of the service may ask for fewer than the owner's.
 */
import {
  bytes,
  checked,
  finiteNumber,
  listOf,
  objectOf,
  optional,
  recordOf,
  text,
  truth,
  wholeNumber,
} from '../../kernel/schemas.ts'
import {
  carriedCallKey,
  defineService,
  isOperationName,
  operationsPerServiceMax,
  type Service,
} from '../../kernel/service.ts'
import type { RunMention } from '../replay/step.ts'
import type { RunChange } from '../runs/client.ts'
import type { Owners } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import type { CallNumber } from './call-numbers.ts'

export interface ObjectRef {
  readonly id: string
  /** The number of its resource. Without it, an object that does not exist is not created. */
  readonly object?: number | undefined
  /** The path of a resource that the caller has just created. The owner then tries to create the object without a read. */
  readonly newPath?: string | undefined
  /** Set by an owner whose schema has refused the state. The receiver then asks no further owner. */
  readonly isPassedOn?: boolean | undefined
}

/** A change has the caller's key or a number. `run` is the run that passes the key. */
type Request = readonly [
  id: string,
  object: number,
  operation: string,
  input: Uint8Array,
  once: string | CallNumber | null,
  rights: number,
  newPath?: string | undefined,
  run?: RunMention | undefined,
]

const name = text(128)
const token = text(256)
const encoded = bytes(Infinity)
const ref = objectOf({
  id: name,
  object: optional(wholeNumber()),
  newPath: optional(text(Infinity)),
  isPassedOn: optional(truth()),
})

const ObjectOwner = defineService('object-owner', {
  /** The request is a list, because this is the hot path. */
  call: { input: checked('a call of an object', isRequest), output: encoded },
  /** Gives a transaction the object to itself, under a new token. False if it would have to wait for another one. */
  hold: { input: objectOf({ ref, token, mayWait: truth() }), output: truth() },
  /** Runs on the hold's copy. Undefined if the operation's guard does not hold. */
  callHeld: {
    input: objectOf({ token, operation: name, input: encoded, rights: wholeNumber() }),
    output: optional(encoded),
  },
  /** Returns the writes for the caller to commit. */
  prepare: { input: token, output: checked('a change', isChange) },
  /** Fails if the hold had ended before. */
  endHold: { input: token },
  /** Makes the object active. False if it was already. */
  wake: { input: ref, output: truth() },
  release: { input: name },
  /** Undefined if the object is not active here. */
  inspect: {
    input: name,
    output: optional(
      objectOf({
        running: listOf(objectOf({ operation: name, forMs: finiteNumber() }), Infinity),
        waiting: wholeNumber(),
        guarded: wholeNumber(),
      }),
    ),
  },
  /** Returns the operations of the calls that it has skipped. */
  skip: { input: name, output: listOf(name, Infinity) },
  /** Describes the operations to callers that do not have the service's definition. */
  operations: { output: recordOf(objectOf({ reads: truth(), right: wholeNumber() }), operationsPerServiceMax) },
})

export type OwnerOperations = (typeof ObjectOwner)['operations']
export type ObjectOwners = Owners<OwnerOperations>

/** The contract for the objects of one service. Tools that watch calls show them as `account.pay`. */
export function ownerContractOf(service: string): Service<OwnerOperations> {
  const { call, callHeld, ...others } = ObjectOwner.operations
  const named = (operation: unknown): string | undefined =>
    typeof operation === 'string' && isOperationName(operation) ? `${service}.${operation}` : undefined
  const operations = {
    call: { ...call, [carriedCallKey]: (input: unknown) => named((input as Request)[2]) },
    callHeld: {
      ...callHeld,
      [carriedCallKey]: (input: unknown) => named((input as { operation?: unknown }).operation),
    },
    ...others,
  }
  return { ...ObjectOwner, operations }
}

/** How a caller names an object to its owner. Prepares `owners` for the first call of a new one. */
export function refOf(
  owners: ObjectOwners,
  { id, object, path, isNew }: Resource,
): ObjectRef & { readonly object: number } {
  if (isNew === undefined) return { id, object }
  owners.expectUnclaimed(id)
  return { id, object, newPath: path }
}

function isRequest(value: unknown): value is Request {
  if (!Array.isArray(value)) return false
  const [id, object, operation, input, once, rights, newPath, run] = value as unknown[]
  const isOnce = once === null || typeof once === 'string' || isTextAndNumbers(once, 4)
  return (
    typeof id === 'string' &&
    typeof object === 'number' &&
    typeof operation === 'string' &&
    input instanceof Uint8Array &&
    typeof rights === 'number' &&
    isOnce &&
    (newPath === undefined || typeof newPath === 'string') &&
    (run === undefined || isTextAndNumbers(run, 3))
  )
}

function isTextAndNumbers(value: unknown, length: number): boolean {
  return (
    Array.isArray(value) &&
    value.length === length &&
    value.every((part, at) => typeof part === (at === 0 ? 'string' : 'number'))
  )
}

function isChange(value: unknown): value is RunChange {
  const { conditions, then } = { ...(value as RunChange) }
  return Array.isArray(conditions) && Array.isArray(then)
}
