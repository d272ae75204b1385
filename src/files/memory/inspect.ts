/** What tools may read of segments. */
import type { Address } from '../../base/identifiers.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow } from '../../core/store/row-formats.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { type Head, headPrefix, isLost, readState, type SegmentState } from './rows.ts'

/** The paths of the segments that have lost writes, and wait to be restored. */
export async function lostSegments(engine: Engine): Promise<string[]> {
  return (await dirtyStates(engine)).filter(isLost).map(({ head }) => head.path)
}

/** The line of `info`. It reads only rows, so asking gives the segment no owner. */
export async function describeSegment(member: Member, id: string): Promise<string> {
  const state = await readState(member.engine, id)
  if (state === undefined) return 'segment'
  const { head, owner } = state
  const size = `segment of ${head.sizeBytes} bytes`
  if (owner === undefined) return `${size}, no owner, ${head.isDirty ? 'has lost writes' : 'flushed'}`
  const name = member.members().find(({ address }) => address === owner.address)?.id ?? owner.address
  return `${size}, owned by ${name}, ${head.isDirty ? 'has unflushed writes' : 'flushed'}`
}

/** The addresses of the members whose death would lose writes to a segment. */
export async function ownersOfUnflushed(engine: Engine): Promise<Address[]> {
  return (await dirtyStates(engine)).flatMap(({ owner }) => owner?.address ?? [])
}

async function dirtyStates(engine: Engine): Promise<SegmentState[]> {
  const dirty = (await entriesBelow(engine, headPrefix)).filter((entry) => (decodeRow(entry) as Head).isDirty)
  const states = await Promise.all(dirty.map(({ key }) => readState(engine, key.slice(headPrefix.length))))
  return states.flatMap((state) => (state?.head.isDirty === true ? state : []))
}
