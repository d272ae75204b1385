/**
 * What staged writes keep in the engine.
 *
 *     staged/bell          written by a thin client that has staged something; members watch it
 *     staged/done/ID       empty; this staged row has taken effect, or was refused
 *     staged/epoch         written whenever such marks are removed
 *     staged/refused/ID    why a staged row was refused, and what it carried
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { attempt } from '../../base/thrown.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import {
  type Condition,
  type Engine,
  type Entry,
  type Operation,
  operationsPerTransactionMax,
} from '../../platform/engine.ts'
import { type CommittedRow, isFullPage, positionMax, type StagedRow, type Staging } from '../../platform/staging.ts'
import { decodeRow } from './row-formats.ts'

export const stagedBellKey = 'staged/bell'
export const donePrefix = 'staged/done/'
export const epochKey = 'staged/epoch'
export const refusedPrefix = 'staged/refused/'
const empty = new Uint8Array(0)

/** The content of a staged row. Fields may be added, never renamed. */
export interface StagedWrite {
  readonly kind: string
  /** Names it for people, such as `start run "order-7"`. */
  readonly subject: string
  /** The encoded arguments or message. For a call from SQL, whose kind ends in `-json`, the whole call as JSON. */
  readonly bytes: Uint8Array
}

export interface RefusedWrite {
  readonly atMs: number
  /** Unset in older rows. */
  readonly kind?: string
  readonly subject: string
  readonly code: ErrorCode
  readonly message: string
  /** The whole value of the staged row, as `AbsorberParts.keep` has stored it. Unset in older rows. */
  readonly kept?: unknown
  /** Only older rows have these `bytes` of the write, and only if they are small. */
  readonly bytes?: Uint8Array | undefined
}

/** @throws CardumenError `transaction-refused`. */
export function stagingOf({ staging }: Engine): Staging {
  if (staging !== undefined) return staging
  throw new CardumenError(
    'transaction-refused',
    'The option "transaction" needs a system whose engine is PostgreSQL.',
    {
      hint: 'Join with the URL of the same database, as in join({ engine: process.env.DATABASE_URL }).',
    },
  )
}

export function writeOf({ id, value }: Pick<StagedRow, 'id' | 'value'>): StagedWrite {
  const unreadable = { kind: 'damaged', subject: `row ${id}`, bytes: empty }
  try {
    const write = decodeRow({ key: id, value }) as StagedWrite
    return write.bytes instanceof Uint8Array && typeof write.subject === 'string' ? write : unreadable
  } catch (error) {
    return isCardumenError(error, 'state-newer') ? { ...unreadable, kind: 'newer' } : unreadable
  }
}

export function appliedKeyOf({ id }: StagedRow): string {
  return donePrefix + id
}

export function appliedRecordOf(row: StagedRow): Operation {
  return { kind: 'put', key: appliedKeyOf(row), value: empty }
}

export function sameEpoch(epoch: Entry | undefined): Condition {
  return epoch === undefined
    ? { kind: 'absent', key: epochKey }
    : { kind: 'revision', key: epochKey, equals: epoch.revision }
}

/** All committed rows, by position. */
export async function* stagedPages(staging: Staging | undefined): AsyncGenerator<readonly CommittedRow[]> {
  for (let first = 0; staging !== undefined;) {
    const rows = await staging.read([[first, positionMax]])
    if (rows.length > 0) yield rows
    if (!isFullPage(staging, rows)) return
    first = (rows.at(-1) as CommittedRow).position + 1
  }
}

/** Removes rows without applying them. Their applied records keep an absorber that has read them already from doing so. */
export async function dropStaged(engine: Engine, staging: Staging, rows: readonly StagedRow[]): Promise<void> {
  for (const some of chunksOf(rows, operationsPerTransactionMax))
    await engine.transact({ then: some.map(appliedRecordOf) })
  await staging.remove(rows.map(({ id }) => id))
}

/** The time of the call that has staged the row. Its commit may have come much later. */
export function stagedAtMsOf({ id }: StagedRow): number {
  return Number.parseInt(id.slice(0, 9), 36)
}

/** Oldest first. */
export async function* refusedWrites(engine: Engine): AsyncGenerator<RefusedWrite & { readonly id: string }> {
  for await (const { entries } of pagesOf(engine, refusedPrefix))
    for (const entry of entries) {
      const refused = attempt(() => decodeRow(entry) as RefusedWrite)
      if (refused !== undefined) yield { id: entry.key.slice(refusedPrefix.length), ...refused }
    }
}
