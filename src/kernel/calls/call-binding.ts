/**
 * One operation of a client, bound to its target: what it sends to which server, and the checks of a call's argument
 * and options before anything is sent.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode, encodeWithin } from '../../base/codec/codec.ts'
import { messageBytesMax, prioritiesCount } from '../../base/frames/cells.ts'
import { checkCount, checkOneOf, checkWait } from '../../base/option-checks.ts'
import type { Capability } from '../capabilities/capability.ts'
import type { Route } from '../ports/route.ts'
import { type Refusal, refused } from '../../base/schema-check.ts'
import type { CallOptions, OperationDefinition, Semantics, Service } from '../service.ts'
import { headerBytesMax } from './rpc-frames.ts'
import { encodeBareSelector, encodeSelector } from './selector.ts'

/** Maximum encoded size of an argument, a result or an item. With its header, the message has at most 128 MiB. */
export const bodyBytesMax = messageBytesMax - headerBytesMax
const selectorsMax = 256
const semanticsKnown: readonly unknown[] = ['maybe', 'at-least-once', 'at-most-once'] satisfies Semantics[]

export interface Binding {
  /** `service.operation`, for error messages. */
  readonly subject: string
  /** Shared by all operations of a client. */
  readonly route: Route
  /** Name of the operation on the wire. */
  readonly operation: string
  /** True: requests carry no capability. */
  readonly isBare: boolean
  readonly definition: OperationDefinition
  /** Encoded selectors by capability. Bounded by `selectorsMax`. */
  readonly selectors: Map<Capability, Uint8Array>
  readonly refusal: Refusal
}

export function bindingOf(service: Service, operation: string, definition: OperationDefinition, route: Route): Binding {
  const subject = `${service.name}.${operation}`
  const refusal: Refusal = { code: 'output-refused', executed: 'yes', subject }
  return {
    subject,
    route,
    operation: (service.prefix ?? '') + operation,
    isBare: service.isBare === true,
    definition,
    selectors: new BoundedMap(selectorsMax),
    refusal,
  }
}

export function selectorOf(binding: Binding, capability: Capability): Uint8Array {
  const known = binding.selectors.get(capability)
  if (known !== undefined) return known
  const { operation, isBare } = binding
  const selector = isBare ? encodeBareSelector(operation) : encodeSelector(capability, operation)
  binding.selectors.set(capability, selector)
  return selector
}

/** @throws CardumenError `cannot-travel`, `too-large`. */
export function encodeInput(binding: Pick<Binding, 'subject' | 'definition'>, input: unknown): Uint8Array {
  const isRaw = binding.definition.raw === true
  if (isRaw && !(input instanceof Uint8Array))
    throw new CardumenError('cannot-travel', `${binding.subject} takes a Uint8Array.`)
  const body = isRaw ? (input as Uint8Array) : encodeWithin(input, bodyBytesMax)
  if (body !== undefined && body.length <= bodyBytesMax) return body
  throw new CardumenError('too-large', `The argument of ${binding.subject} is over the limit of ${bodyBytesMax} bytes.`)
}

/** @throws CardumenError `output-refused` if the bytes cannot be decoded, which only a faulty server causes. */
export function decodeOutput(
  { definition, refusal }: Pick<Binding, 'definition' | 'refusal'>,
  body: Uint8Array,
): unknown {
  if (definition.raw === true) return body
  try {
    return decode(body)
  } catch (cause) {
    throw refused(refusal, 'it cannot be read', cause)
  }
}

/** @throws CardumenError `option-invalid`. */
export function checkOptions(options: CallOptions): void {
  const { semantics, priority } = options
  checkWait(options)
  if (semantics !== undefined) checkOneOf('semantics', semantics, semanticsKnown)
  if (priority !== undefined) checkCount('priority', priority, 0, prioritiesCount - 1)
}
