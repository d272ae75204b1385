/** The operations of the `member` service with which `cardumen waits` lists waits, searches them for cycles, and breaks those. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { finiteNumber, listOf, objectOf, oneOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'

/** The most waits or messages in one request or reply, and the most edges in all the probes of a reply. */
export const itemsMax = 10_000
export const cycleLengthMax = 256

const words = text(Infinity)
const vertex = objectOf({ member: words, node: words })
const described = { task: words, kind: oneOf('lock', 'call', 'turn', 'join'), waitsFor: words }
const wait = objectOf({ ...described, forMs: optional(finiteNumber()), on: listOf(vertex, Infinity) })
const edge = objectOf({
  ...described,
  id: words,
  to: vertex,
  member: words,
  holds: optional(words),
  isSure: truth(),
  /**
   * When a wait that can be rejected began, by the system's clock. Members before 0.3 drop it from edges they pass on.
   */
  begunAtMs: optional(finiteNumber()),
})
const path = listOf(edge, cycleLengthMax)
const search = objectOf({ initiator: words, number: wholeNumber(), origin: vertex })
const messages = {
  probes: listOf(objectOf({ kind: oneOf('PROBE'), to: words, search, path }), itemsMax),
  confirms: listOf(objectOf({ kind: oneOf('CONFIRM'), to: words, cycle: path, confirmed: wholeNumber() }), itemsMax),
}

export const waitOperations = {
  waits: { right: 'read', output: objectOf({ waits: listOf(wait, itemsMax), isCut: truth() }) },
  /** Takes messages of the edge chasing, and returns those that follow from them, for the caller to deliver. */
  chase: {
    right: 'read',
    input: objectOf(messages),
    output: objectOf({ ...messages, cycles: listOf(path, itemsMax), isCut: truth() }),
  },
  /** Fails the wait behind an edge of this node with `deadlock`. False if that wait has ended. */
  rejectWait: { right: 'admin', input: objectOf({ node: words, id: words, message: words }), output: truth() },
} as const

export type ListedWait = StandardSchemaV1.InferOutput<typeof wait>
/** A task holds one thing and waits for another. It is not `isSure` if these may be separate pieces of work. */
export type WaitEdge = StandardSchemaV1.InferOutput<typeof edge>
export type Probe = StandardSchemaV1.InferOutput<typeof messages.probes>[number]
export type Confirm = StandardSchemaV1.InferOutput<typeof messages.confirms>[number]

/** A cycle is reported, or broken, only if it lasts this long. */
export const cycleLastsMsMin = 1_000

export function isSuspected(cycle: readonly WaitEdge[]): boolean {
  return cycle.some(({ isSure }) => !isSure)
}

export function edgeText({ member, task, holds, waitsFor }: WaitEdge): string {
  return `${member}: ${task} ${holds === undefined ? '' : `holds ${holds} and `}waits for ${waitsFor}`
}

/** The name of a task that is not the handler of an open call. */
export const programTask = 'the program'
