/** What the services tell an absorber about their kinds of staged writes, and how it finds the partitions of a row with that. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { anyOutage, isTemporary, isTemporaryFor } from '../../base/temporary-errors.ts'
import { asError } from '../../base/thrown.ts'
import type { Condition, Engine } from '../../platform/engine.ts'
import type { CommittedRow, Staging } from '../../platform/staging.ts'
import type { Participant } from './participant.ts'
import { type StagedWrite, writeOf } from './staged-rows.ts'

export interface Writer extends Pick<Engine, 'transact'> {
  /**
   * Throws if another process may have applied the writes. Otherwise nothing that was read before the call is the effect of a
   * later write, so an applier may remove it under a condition of its own.
   */
  checkUnapplied(this: void): Promise<void>
  /**
   * From now on, a commit or a refusal counts only for this many of the writes, from the first. The applier is then called again
   * with the rest. Not for writes with shared partitions.
   */
  limitTo(this: void, count: number): void
}

export interface Placement {
  /** The write also follows the earlier ones of these partitions, but reads nothing that they write. */
  readonly shared: readonly string[]
  /** A small summary, by which a control recognises the write while it is held up. */
  readonly facts: unknown
}

export interface Applier<Write extends StagedWrite = StagedWrite> {
  /** Writes nothing that depends on the order. It throws only in an outage. */
  place?(write: Write): Promise<Placement>
  /** How many of these writes of one partition, counted from the first, can be applied together. Default 1. */
  countTogether?(writes: readonly StagedWrite[]): number
  /**
   * Applies the writes in at most one successful transaction of `writer`.
   * @param position - that of the first write's row.
   */
  apply(writes: readonly [Write, ...Write[]], writer: Writer, position: number): Promise<unknown>
}

/**
 * Turns a write whose partition was not known when it was staged into one that has an applier. Several processes may do so for
 * one row, so whatever identifies the write must follow from the row's id.
 */
export type Translator = (write: StagedWrite, id: string) => Promise<readonly [partition: string, write: StagedWrite]>

export interface AbsorberParts {
  readonly member: Participant
  readonly staging: Staging
  /**
   * The applier for each kind of write. A row of an unknown kind blocks its partition until a process that knows the kind
   * applies it.
   */
  readonly appliers: Readonly<Record<string, Applier | undefined>>
  readonly translators?: Readonly<Record<string, Translator | undefined>>
  /** Stores the value of a refused row, for the row `holder`. That must be written under the conditions. */
  keep(value: Uint8Array, holder: string): Promise<{ readonly kept: unknown; readonly conditions: Condition[] }>
  warn(text: string): void
}

/** A row, with the write and the partitions that count. */
export interface PlacedRow {
  readonly row: CommittedRow
  readonly write: StagedWrite
  /** Its own comes first. */
  readonly partitions: readonly [string, ...string[]]
  readonly facts?: unknown
  /** Why the row cannot be read or translated. */
  readonly refusal?: Error
}

/** After an outage no later row may be applied either, since it may belong to the same partition. So that is thrown. */
export async function placeRow(
  { member, appliers, translators }: AbsorberParts,
  row: CommittedRow,
): Promise<PlacedRow> {
  const stored = writeOf(row)
  try {
    if (stored.kind === 'damaged') throw new CardumenError('state-damaged', 'Its content cannot be read.')
    const [partition, write] = (await translators?.[stored.kind]?.(stored, row.id)) ?? [row.partition, stored]
    const { shared = [], facts } = (await appliers[write.kind]?.place?.(write)) ?? {}
    return { row, write, partitions: [partition, ...shared], facts }
  } catch (error) {
    if (member.endError !== undefined || (isCardumenError(error) && mayPass(error))) throw error
    return { row, write: stored, partitions: [row.partition], refusal: asError(error) }
  }
}

/** Whether the error is about this process or this moment, and not about the row. */
export function mayPass(error: CardumenError): boolean {
  const ofProcess: readonly ErrorCode[] = [...anyOutage, 'closed', 'cancelled', 'state-in-use', 'state-newer']
  return isTemporary(error) || isTemporaryFor('background', error) || ofProcess.includes(error.code)
}
