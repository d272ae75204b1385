/**
 * Decides which member sweeps the shared stores, and when. A member whose turn it is not never loads their code.
 *
 * A long sweep stores its progress. If its member leaves, the next one continues at once, so no life is too short for it.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import type { Address, Revision } from '../../base/identifiers.ts'
import type { Member } from '../../kernel/member.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import { sweptKey, unchanged } from './object-rows.ts'

/** References, objects and erasures all have keys that begin with this. */
const anyContentPrefix = 'content'
const saveEveryMs = 200

type Sweeper = Pick<Member, 'engine' | 'clock' | 'address' | 'members'>

/** The beginning of a sweep, which may have been another member's. */
export interface SweepStart {
  readonly atMs: number
  readonly revision: number
}

/** Stored: fields may be added, never renamed. */
interface SweptRow {
  /** When the latest turn was claimed. */
  readonly atMs: number
  /** `after` is the last digest that the sweep has dealt with. */
  readonly unfinished?: { readonly start: SweepStart; readonly after: string; readonly member: Address } | undefined
}

export interface SweepTurn {
  readonly start: SweepStart
  /** Set if the turn continues a sweep after this digest. */
  readonly after: string | undefined
  onProgress(digest: string): Promise<void>
  onFinished(): Promise<void>
}

/** One member gets a turn in each interval, once the system has stored a content. */
export async function claimSweep(member: Sweeper, intervalMs: number): Promise<SweepTurn | undefined> {
  const { engine, clock, address } = member
  const [entry, any] = await Promise.all([engine.get(sweptKey), engine.list(anyContentPrefix, { entriesMax: 1 })])
  if (any.entries.length === 0) return undefined
  const atMs = clock.wallMs()
  const last = entry && (decodeRow(entry) as SweptRow)
  const isAbandoned = last?.unfinished && !member.members().some((each) => each.address === last.unfinished?.member)
  if (last !== undefined && Math.abs(atMs - last.atMs) < intervalMs && isAbandoned !== true) return undefined
  const row: SweptRow = { atMs, unfinished: last?.unfinished && { ...last.unfinished, member: address } }
  const then = [{ kind: 'put', key: sweptKey, value: encodeRow(row) } as const]
  const { succeeded, revision } = await engine.transact({ conditions: [unchanged(sweptKey, entry)], then })
  return succeeded ? turnOf(member, row, revision) : undefined
}

function turnOf({ engine, clock, address }: Sweeper, claimed: SweptRow, claimRevision: Revision): SweepTurn {
  const { atMs } = claimed
  const start = claimed.unfinished?.start ?? { atMs, revision: claimRevision }
  let saved = { isUnfinished: claimed.unfinished !== undefined, revision: claimRevision, atMs: clock.now() }
  /** Writes nothing once another member has claimed a turn. A sweep goes on without this on a full disk. */
  const save = async (unfinished: SweptRow['unfinished']): Promise<void> => {
    const conditions = [{ kind: 'revision', key: sweptKey, equals: saved.revision } as const]
    const then = [{ kind: 'put', key: sweptKey, value: encodeRow({ atMs, unfinished }) } as const]
    const result = await engine.transact({ conditions, then }).catch(recoverWith(undefined, 'disk-full'))
    if (result?.succeeded === true)
      saved = { isUnfinished: unfinished !== undefined, revision: result.revision, atMs: clock.now() }
  }
  return {
    start,
    after: claimed.unfinished?.after,
    async onProgress(after) {
      if (clock.now() - saved.atMs >= saveEveryMs) await save({ start, after, member: address })
    },
    async onFinished() {
      if (saved.isUnfinished) await save(undefined)
    },
  }
}
