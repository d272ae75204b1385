/**
 * Ends the grace of removed rows early: for a purge, and in the folders that have a bound on their history.
 *
 * One commit deletes a row, and condemns its file as of 1970. No file is deleted here. The next pass does that, of
 * whichever member or release, and it still reprieves a file that something else names.
 */
import { chunksOf } from '../../../base/chunks.ts'
import type { Signal } from '../../../base/signal.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Owned } from '../../../kernel/ownership.ts'
import type { Entry, Operation } from '../../../platform/engine.ts'
import { Scanner } from '../../../store/scanner.ts'
import { headKeyOf, removedPrefixOf } from '../../naming/directory/client.ts'
import { decodeRecord, encodeRecord } from '../rows.ts'
import { folderRows, readFolderRow } from './rows.ts'
import { CountedContents, removedMsOf, Subtree, type WalkedRow } from './subtree.ts'

/** Small enough for the reserve of a full disk. */
const rowsAtOnce = 16

/** Writes under the fence of the collector. */
export class Trimming {
  readonly #member: Member
  readonly #owned: Owned
  readonly #signal: Signal | undefined

  constructor(member: Member, owned: Owned, signal: Signal | undefined) {
    this.#member = member
    this.#owned = owned
    this.#signal = signal
  }

  /** Resolves to the rows whose grace it has ended. A row that has changed since it was read stays. */
  async expire(rows: readonly WalkedRow[]): Promise<WalkedRow[]> {
    const expired: WalkedRow[] = []
    for (const batch of chunksOf(rows, rowsAtOnce)) {
      if (await this.#commit(batch)) {
        expired.push(...batch)
        continue
      }
      // Several rows may lead to one record, which an earlier commit has then changed.
      for (const row of batch) {
        const record = row.record && (await this.#member.engine.get(row.record.key))
        if (await this.#commit([{ ...row, record }])) expired.push(row)
      }
    }
    return expired
  }

  /** Trims each folder that has a bound, and deletes the notes about folders of which nothing is left. */
  async applyBounds(): Promise<void> {
    const scanner = new Scanner(this.#member, this.#signal)
    for await (const { entry, folder, row } of folderRows(scanner, 'bound')) {
      if (await this.#isGone(folder)) await this.#delete(entry)
      else await this.#trim(folder, row.historyBytesMax)
    }
    for await (const { entry, row } of folderRows(scanner, 'rebuilt'))
      if (await this.#isGone(row.from)) await this.#delete(entry)
    for await (const { entry, folder } of folderRows(scanner, 'removal'))
      if (await this.#isGone(folder)) await this.#delete(entry)
  }

  async #trim(number: number, historyBytesMax: number): Promise<void> {
    const counted = new CountedContents()
    const versions = new Map<string, WalkedRow>()
    for await (const rows of new Subtree(this.#member, { signal: this.#signal }).rowsIn({ number, names: [] }))
      for (const row of rows) {
        if (row.removed === undefined) counted.add(row.record)
        else if (row.record !== undefined) versions.set(row.entry.key, row)
      }
    const excess: WalkedRow[] = []
    let historyBytes = 0
    for (const row of [...versions.values()].sort(newestFirst)) {
      historyBytes += counted.add(row.record)
      // An `undelete` in progress, or a mount that has lost an answer, may need a row that no pass has noticed yet.
      if (historyBytes > historyBytesMax && row.removed?.noticedMs !== undefined) excess.push(row)
    }
    await this.expire(excess.reverse())
  }

  async #commit(rows: readonly WalkedRow[]): Promise<boolean> {
    const read = rows.flatMap(({ entry, record }) => (record === undefined ? [entry] : [entry, record]))
    const writes = new Map(rows.flatMap(expiryOf).map((write) => [write.key, write]))
    const transaction = { conditions: read.map((entry) => asRead(entry.key, entry)), then: [...writes.values()] }
    return (await this.#owned.commit(transaction, this.#signal)).succeeded
  }

  async #isGone(folder: number): Promise<boolean> {
    const { engine } = this.#member
    if ((await engine.get(headKeyOf(folder))) !== undefined) return false
    if ((await readFolderRow(engine, 'rebuilt', folder)) !== undefined) return false
    return (await engine.list(removedPrefixOf(folder), { entriesMax: 1 })).entries.length === 0
  }

  async #delete(entry: Entry): Promise<void> {
    const { key } = entry
    await this.#owned.commit({ conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] }, this.#signal)
  }
}

function expiryOf(row: WalkedRow): Operation[] {
  const deletion: Operation[] = row.removed === undefined ? [] : [{ kind: 'delete', key: row.entry.key }]
  if (row.record === undefined) return deletion
  const record = decodeRecord(row.record)
  // A program that has touched the file since its removal relies on a whole grace, and may be about to name it.
  if (record.isKept === true || record.touchedMs > Math.max(record.createdMs, removedMsOf(row) ?? 0)) return deletion
  return [...deletion, { kind: 'put', key: row.record.key, value: encodeRecord({ ...record, condemnedMs: 0 }) }]
}

function newestFirst(left: WalkedRow, right: WalkedRow): number {
  const laterMs = (removedMsOf(right) ?? 0) - (removedMsOf(left) ?? 0)
  return laterMs === 0 ? right.entry.createdRevision - left.entry.createdRevision : laterMs
}
