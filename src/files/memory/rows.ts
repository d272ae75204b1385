/**
 * The rows of a segment.
 *
 *     memory/<id>                                 its `Head`
 *     memory-block/<id>/<random>                  nothing; holds the contents of one flushed block
 *     memory-owner/<id>/<generation>              a `PagerRow` under the owner's lease; its revision is the fence
 *     memory-copy/<id>/<generation>/<address>     a `PagerRow` under the lease of a member that may have pages
 *
 * A segment has lost writes if its head is dirty and it has no owner.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Condition, Engine, Entry, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { eraseValues, type StoredValue } from '../../core/contents/interface.ts'

export const headPrefix = 'memory/'

export interface Block {
  readonly holder: string
  readonly value: StoredValue
}

export interface Head {
  readonly path: string
  readonly sizeBytes: number
  readonly pageBytes: number
  readonly ownerBytesMax?: number
  readonly generation: string
  /** Set before the first write after a flush. */
  readonly isDirty: boolean
  /** What the last flush has stored; null for a block that was never written. */
  readonly blocks: readonly (Block | null)[]
}

export interface PagerRow {
  readonly address: Address
  readonly capability: Capability
  /** Set by an owner that stores each write before it answers, and resigns when a writer asks. */
  readonly writesThrough?: boolean
}

export interface SegmentState {
  readonly head: Head
  readonly owner: PagerRow | undefined
  /** Holds while the head has not changed. */
  readonly unchanged: Condition
}

export function ownerKeyOf(key: string): string {
  return `memory-owner/${key}`
}

export function copyKeyOf(key: string, address: string): string {
  return `memory-copy/${key}/${address}`
}

export function blockPrefixOf(id: string): string {
  return `memory-block/${id}/`
}

export function putHead(id: string, head: Head): Operation {
  return { kind: 'put', key: headPrefix + id, value: encodeRow(head) }
}

export function pagerRowOf(entry: Entry): PagerRow {
  return decodeRow(entry) as PagerRow
}

/** Head and owner at one moment. Undefined if the segment does not exist. */
export async function readState(engine: Engine, id: string): Promise<SegmentState | undefined> {
  for (;;) {
    const entry = await engine.get(headPrefix + id)
    if (entry === undefined) return undefined
    const head = decodeRow(entry) as Head
    const unchanged: Condition = { kind: 'revision', key: entry.key, equals: entry.revision }
    const then: Operation[] = [{ kind: 'get', key: ownerKeyOf(`${id}/${head.generation}`) }]
    const { succeeded, reads } = await engine.transact({ conditions: [unchanged], then })
    if (succeeded) return { head, unchanged, owner: reads[0] && pagerRowOf(reads[0]) }
  }
}

export function isLost({ head, owner }: SegmentState): boolean {
  return head.isDirty && owner === undefined
}

/** Deleting the owner's row fences it, and tells it to free its memory. Safe to repeat. */
export async function removeSegment(engine: Engine, id: string): Promise<void> {
  for (let state = await readState(engine, id); state !== undefined; state = await readState(engine, id)) {
    const keys = [headPrefix + id, ownerKeyOf(`${id}/${state.head.generation}`)]
    await engine.transact({ conditions: [state.unchanged], then: keys.map((key) => ({ kind: 'delete', key })) })
  }
  const blocks = await entriesBelow(engine, blockPrefixOf(id))
  await eraseValues(engine, [blockPrefixOf(id)], () => Promise.all(blocks.map(({ key }) => engine.delete(key))))
}

export function segmentUnknown(): CardumenError {
  return new CardumenError('object-unknown', 'The segment was destroyed, or its creation did not end.')
}
