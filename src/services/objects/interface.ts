/**
 * The contract of a member that owns durable objects of one service. Every operation is safe to repeat.
 *
 * Its capability is in the member's offer (`places/offers.ts`), which only the runtime reads. The calling member has
 * checked the program's capability for the object, as it does for a lock.
 */
import {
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
import { defineService, operationsPerServiceMax } from '../../kernel/service.ts'
import type { Owners } from '../places/client.ts'
import type { CallNumber } from './call-numbers.ts'

export interface ObjectRef {
  readonly id: string
  /** The number of its place. Without it, an object that does not exist is not created. */
  readonly object?: number | undefined
}

/** A change has the caller's key or a number. */
type Request = readonly [
  id: string,
  object: number,
  operation: string,
  input: Uint8Array,
  once: string | CallNumber | null,
]
type Reply = readonly [result: Uint8Array, commits: number]

const name = text(128)
const ref = objectOf({ id: name, object: optional(wholeNumber()) })

export const ObjectOwner = defineService('object-owner', {
  /** Lists, because this is the hot path. */
  call: { input: checked('a call of an object', isRequest), output: checked('a result', isReply) },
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
  /** For callers that do not have the service's definition. */
  operations: { output: recordOf(objectOf({ reads: truth(), right: wholeNumber() }), operationsPerServiceMax) },
})

export type OwnerOperations = (typeof ObjectOwner)['operations']
export type ObjectOwners = Owners<OwnerOperations>

function isRequest(value: unknown): value is Request {
  if (!Array.isArray(value)) return false
  const [id, object, operation, input, once] = value as unknown[]
  const isOnce = once === null || typeof once === 'string' || isCallNumber(once)
  return (
    typeof id === 'string' &&
    typeof object === 'number' &&
    typeof operation === 'string' &&
    input instanceof Uint8Array &&
    isOnce
  )
}

function isCallNumber(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.length === 4 &&
    value.every((part, at) => typeof part === (at === 0 ? 'string' : 'number'))
  )
}

function isReply(value: unknown): value is Reply {
  return Array.isArray(value) && value[0] instanceof Uint8Array && typeof value[1] === 'number'
}
