/** Decides which member sweeps the shared stores, and when. A member whose turn it is not never loads their code. */
import type { Member } from '../../kernel/member.ts'
import { decodeRow, encodeRow } from '../../store/row-formats.ts'
import { sweptKey, unchanged } from './object-rows.ts'

/** References, objects and erasures all have keys that begin with this. */
const anyContentPrefix = 'content'

/** Whether this member should sweep now. True for one member in each interval, once the system has stored a content. */
export async function claimSweep(
  { engine, clock }: Pick<Member, 'engine' | 'clock'>,
  intervalMs: number,
): Promise<boolean> {
  const [entry, any] = await Promise.all([engine.get(sweptKey), engine.list(anyContentPrefix, { entriesMax: 1 })])
  if (any.entries.length === 0) return false
  const atMs = clock.wallMs()
  if (entry !== undefined && Math.abs(atMs - (decodeRow(entry) as { atMs: number }).atMs) < intervalMs) return false
  const then = [{ kind: 'put', key: sweptKey, value: encodeRow({ atMs }) } as const]
  return (await engine.transact({ conditions: [unchanged(sweptKey, entry)], then })).succeeded
}
