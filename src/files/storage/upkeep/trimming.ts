/**
 * Ends the grace of removed rows early: for a purge, and beyond the bounds on history.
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
import { Scanner } from '../../../core/store/scanner.ts'
import { decodeRemovedRow, headKeyOf, removedPrefix, removedPrefixOf } from '../../../core/naming/directory/client.ts'
import { decodeRecord, encodeRecord, isKept } from '../rows.ts'
import { beyondDefaultBound, wholeVersionsKept } from './default-bound.ts'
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

  /**
   * Trims each folder that has a bound and each name outside of those, and deletes the notes about folders of which nothing
   * is left. Resolves to the number of rows that it has taken.
   */
  async applyBounds(): Promise<number> {
    const scanner = new Scanner(this.#member, this.#signal)
    const withOwnBound = new Set<number>()
    let taken = 0
    for await (const { entry, folder, row } of folderRows(scanner, 'bound')) {
      // A folder that has a name elsewhere too may be spared, but not trimmed.
      const entersShared = row.historyBytesMax === Infinity
      const subtree = new Subtree(this.#member, { entersShared, signal: this.#signal })
      if (await this.#isGone(folder)) await this.#delete(entry)
      else taken += await this.#trim(subtree, folder, row.historyBytesMax)
      for (const inner of subtree.withHistoryRead) withOwnBound.add(inner)
    }
    for await (const { directory, entries } of boundedNames(scanner)) {
      if (entries.length <= wholeVersionsKept || withOwnBound.has(directory)) continue
      const versions = await new Subtree(this.#member, { signal: this.#signal }).versionsAmong(directory, entries)
      taken += (await this.expire(beyondDefaultBound(versions))).length
    }
    for await (const { entry, row } of folderRows(scanner, 'rebuilt'))
      if (await this.#isGone(row.from)) await this.#delete(entry)
    for await (const { entry, folder } of folderRows(scanner, 'removal'))
      if (await this.#isGone(folder)) await this.#delete(entry)
    return taken
  }

  async #trim(subtree: Subtree, number: number, historyBytesMax: number): Promise<number> {
    const counted = new CountedContents()
    const versions = new Map<string, WalkedRow>()
    for await (const rows of subtree.rowsIn({ number, names: [] }))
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
    return (await this.expire(excess.reverse())).length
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

/** Yields the rows of each name that the default bound may take, oldest first. */
async function* boundedNames(
  scanner: Scanner,
): AsyncGenerator<{ readonly directory: number; readonly entries: Entry[] }> {
  let current: { readonly directory: number; readonly name: string; readonly entries: Entry[] } | undefined
  for await (const page of scanner.pages(removedPrefix))
    for (const entry of page) {
      const { directory, name, isBounded } = decodeRemovedRow(entry)
      if (isBounded !== true) continue
      if (current?.directory !== directory || current.name !== name) {
        if (current !== undefined) yield current
        current = { directory, name, entries: [] }
      }
      current.entries.push(entry)
    }
  if (current !== undefined) yield current
}

function expiryOf(row: WalkedRow): Operation[] {
  const deletion: Operation[] = row.removed === undefined ? [] : [{ kind: 'delete', key: row.entry.key }]
  if (row.record === undefined) return deletion
  const record = decodeRecord(row.record)
  // A program that has touched the file since its removal relies on a whole grace, and may be about to name it.
  if (isKept(record) || record.touchedMs > Math.max(record.createdMs, removedMsOf(row) ?? 0)) return deletion
  return [...deletion, { kind: 'put', key: row.record.key, value: encodeRecord({ ...record, condemnedMs: 0 }) }]
}

function newestFirst(left: WalkedRow, right: WalkedRow): number {
  const laterMs = (removedMsOf(right) ?? 0) - (removedMsOf(left) ?? 0)
  return laterMs === 0 ? right.entry.createdRevision - left.entry.createdRevision : laterMs
}
