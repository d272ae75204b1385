/** What the rounds of a request do to runs, as parameters of the procedure `write`. */
import type { Transaction } from '../../../platform/engine.ts'
import type { RunWrite } from '../../../platform/run-store.ts'
import { type Bytes, byteasOrNull } from '../wire.ts'
import { partMarkOf } from './marks.ts'
import { indexedName, jsonBytes, jsonIfCut } from './records.ts'
import { rowOf } from './rows.ts'
import { idsPerVersion } from './write-sql.ts'

/** A claim, a change of a queue or a removal of expired runs, as JSON. */
export interface Command {
  readonly kind: string
  readonly [column: string]: unknown
}

/** A command is executed after the writes of its round, if the conditions of its transaction hold. */
export interface Commanding extends Transaction {
  readonly command?: Command | undefined
}

export function concernsRuns({ runs = [], command }: Commanding): boolean {
  return runs.length > 0 || command !== undefined
}

/** Decides which consecutive transactions may share a version: those that name different runs. */
export class SharedVersion {
  readonly #keys = new Set<string>()

  /** Adds the transaction; false if it needs a later version. */
  admit({ runs = [] }: Transaction): boolean {
    if (this.#keys.size + runs.length >= idsPerVersion || runs.some(({ key }) => this.#keys.has(key))) return false
    for (const { key } of runs) this.#keys.add(key)
    return true
  }
}

/** The parameters `run_rounds` and `blobs`. Both are null for a request without runs. */
export function runParametersOf(rounds: readonly (readonly Commanding[])[]): [Bytes, Bytes] {
  if (!rounds.some((round) => round.some(concernsRuns))) return [null, null]
  const blobs: Uint8Array[] = []
  const packed = rounds.map((round) => {
    const writes = round.flatMap(({ runs = [] }, index) => runs.map((write) => packedWrite(write, index + 1, blobs)))
    const command = round.at(-1)?.command
    const ending = command?.kind === 'claim' ? { offer: command } : { command }
    return { writes: writes.length > 0 ? writes : undefined, ...ending, commander: command && round.length }
  })
  return [JSON.stringify(packed), byteasOrNull(blobs)]
}

function packedWrite(write: RunWrite, transaction: number, blobs: Uint8Array[]): object {
  const { key, put, parts = [] } = write
  const indexOf = (bytes: Uint8Array | undefined): number | undefined => bytes && blobs.push(bytes)
  const packedParts = parts.map(({ name, value }) => {
    const short = indexedName(name)
    return {
      name: jsonBytes(short),
      long_name: jsonIfCut(name, short),
      mark: partMarkOf(key, name),
      value: indexOf(value),
    }
  })
  return {
    transaction,
    key: jsonBytes(indexedName(key)),
    if_version: write.ifVersion === undefined ? undefined : storable(write.ifVersion),
    if_owner: write.ifOwner && jsonBytes(write.ifOwner),
    if_parts: write.ifParts?.map(({ name, version }) => ({
      name: jsonBytes(indexedName(name)),
      version: storable(version),
    })),
    needs_run: put === undefined ? parts.some(({ value }) => value !== undefined) : undefined,
    put: put && rowOf(key, put.facts),
    details: indexOf(put?.details),
    input: indexOf(put?.input),
    parts: parts.length > 0 ? packedParts : undefined,
    removes: write.removes,
  }
}

/** A version that cannot exist must fail its own transaction, and not the whole request. */
function storable(version: number): number {
  return Number.isSafeInteger(version) ? version : -1
}
