/**
 * What staged writes keep in the engine.
 *
 *     staged/bell          written by a thin client that has staged something; members watch it
 *     staged/done/ID       empty; this staged row has taken effect, or was refused
 *     staged/epoch         written whenever such marks are removed
 *     staged/refused/ID    why a staged row was refused, and what it carried
 */
import { CardumenError } from '../base/cardumen-error.ts'
import type { ErrorCode } from '../base/error-codes.ts'
import { attempt } from '../base/thrown.ts'
import { pagesOf } from '../kernel/engine-rows.ts'
import type { Engine } from '../platform/engine.ts'
import type { StagedRow, Staging } from '../platform/staging.ts'
import { decodeRow } from './row-formats.ts'

export const stagedBellKey = 'staged/bell'
export const donePrefix = 'staged/done/'
export const epochKey = 'staged/epoch'
export const refusedPrefix = 'staged/refused/'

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
  /** Left out if they are large. */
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
