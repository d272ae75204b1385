/** One transaction of the directory, while it is being planned. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Condition, Operation } from '../../../platform/engine.ts'
import { mayBeFile } from '../file-objects.ts'
import { type CarriedRows, rowsPerDirectoryMax } from './interface.ts'
import { linkedRowsAfter, type RowWrite } from './hard-links.ts'
import {
  type DirectoryRow,
  encodeRow,
  haveSameObjects,
  type Head,
  type HeadChange,
  isSameObject,
  type RemovedRow,
  rowKeyOf,
} from './rows.ts'
import type { Read } from './directory-store.ts'
import type { RowLocation } from './walk.ts'

/** A directory's time advances by at least this much, even if the clock stands still or goes back. */
const timeStepMs = 1 / 512

/** A row to change or to add, as it was read, with its location and the head of its directory. */
export interface Target {
  readonly location: RowLocation
  readonly row: Read<DirectoryRow>
  readonly head: Read<Head> & { readonly value: Head }
}

/** A change, for the audit. */
export interface PlannedChange extends HeadChange {
  readonly directory: number
  /** True if the row changes only because it is a hard link of another. */
  readonly isImplied?: boolean
}

interface Touched {
  readonly head: Target['head']
  readonly changes: Omit<PlannedChange, 'directory'>[]
  count: number
}

/**
 * Collects one transaction: the rows that it writes and the heads of their directories.
 *
 * Each row is written on condition that it has not changed since it was read. The same holds for each head, which
 * counts the directory's rows and lists what the transaction changes.
 */
export class Plan {
  /** The conditions that no further attempt would read again. */
  readonly carried: Condition[] = []
  readonly #touched = new Map<number, Touched>()
  /** By the key of each row. */
  readonly #writes = new Map<string, RowWrite>()
  readonly #otherHeads: (readonly [directory: number, head: Head])[] = []
  readonly #operations: Operation[] = []
  readonly #conditions = new Map<string, Condition>()
  readonly #removed: RemovedRow[] = []
  /** The rows whose names go, by a removal or a move. */
  readonly #vacated: Target[] = []
  readonly #entered: Capability[] = []

  /** Adds the condition of a row that is only checked. */
  require(condition: Condition): void {
    if (this.#conditions.has(condition.key))
      throw new CardumenError('option-invalid', 'One transaction can change a row only once.')
    this.#conditions.set(condition.key, condition)
  }

  /** Adds a condition and writes that do not concern a row. */
  also(condition: Condition, ...operations: readonly Operation[]): void {
    this.#conditions.set(condition.key, condition)
    this.#operations.push(...operations)
  }

  /** Like `also`, for conditions that were assumed instead of read. The change is refused if one does not hold. */
  carry({ conditions, then }: CarriedRows): void {
    if (then.some(({ key }) => this.#operations.some((earlier) => earlier.key === key)))
      throw new CardumenError('option-invalid', 'One transaction can write a key only once.')
    this.carried.push(...conditions)
    this.#operations.push(...then)
  }

  /** For a directory in which no row changes. The caller adds the head's condition. */
  putHead(directory: number, head: Head): void {
    this.#otherHeads.push([directory, head])
  }

  /** Gives each file that is renamed within its directory its former name. Call it after all edits. */
  noteRenames(): void {
    for (const { location, row } of this.#vacated) {
      if (row.value?.capabilities.every(mayBeFile) !== true) continue
      const { directory, name } = location
      for (const [key, write] of this.#writes)
        if (write.directory === directory && write.after !== undefined && haveSameObjects(row.value, write.after))
          this.#writes.set(key, { ...write, after: { ...write.after, former: { name, version: row.version } } })
    }
  }

  /** Extends the changes to all hard links of their rows. Call it last. @throws as `linkedRowsAfter`. */
  followLinks(nowMs: number): void {
    for (const write of linkedRowsAfter([...this.#writes.values()], nowMs)) {
      const { directory, name, before, after } = write
      const key = rowKeyOf(directory, name)
      const change = { kind: 'replaced', name, before: before?.masks ?? [], after: after.masks } as const
      if (!this.#writes.has(key)) this.#touched.get(directory)?.changes.push({ ...change, isImplied: true })
      this.#writes.set(key, write)
    }
  }

  /** @throws CardumenError `directory-full` */
  put(target: Target, kind: HeadChange['kind'], row: DirectoryRow, how?: Pick<RowWrite, 'original' | 'isSplit'>): void {
    const isNew = target.row.value === undefined
    this.#change(target, kind, row.masks, isNew ? 1 : 0)
    this.#writes.set(target.row.key, { ...writeOf(target, row), ...how })
    this.#entered.push(...row.capabilities)
  }

  noteRemoval(
    { location, row: { version } }: Target,
    row: DirectoryRow,
    how: RemovedRow['how'],
    removedMs: number,
  ): void {
    const { directory, name } = location
    const removed = { directory, name, version, row, how, removedMs, noticedMs: undefined }
    this.#removed.push(
      how === 'replaced' && row.capabilities.every(mayBeFile) ? { ...removed, isBounded: true } : removed,
    )
  }

  /** The rows that go, except those whose object this transaction enters again: that is a move. */
  get removed(): readonly RemovedRow[] {
    const isEntered = (old: Capability): boolean => this.#entered.some((entered) => isSameObject(old, entered))
    return this.#removed
      .filter(({ row }) => !row.capabilities.every(isEntered))
      .map((removed) => {
        const alsoAt = this.#linksReplacedWith(removed)
        return alsoAt.length === 0 ? removed : { ...removed, alsoAt }
      })
  }

  #linksReplacedWith({ directory, name, row }: RemovedRow): string[] {
    return (row.links ?? []).filter((link) => {
      const after = this.#writes.get(rowKeyOf(directory, link))?.after
      return link !== name && after?.links?.includes(name) === true && !haveSameObjects(row, after)
    })
  }

  remove(target: Target): void {
    this.#change(target, 'removed', [], -1)
    this.#vacated.push(target)
    this.#writes.set(target.row.key, writeOf(target, undefined))
  }

  get changes(): readonly PlannedChange[] {
    return [...this.#touched].flatMap(([directory, { changes }]) => changes.map((change) => ({ ...change, directory })))
  }

  get conditions(): readonly Condition[] {
    return [...this.#conditions.values(), ...this.carried]
  }

  /** Without the heads. */
  get operations(): readonly Operation[] {
    const rows = Array.from(
      this.#writes,
      ([key, { after }]): Operation =>
        after === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encodeRow(after) },
    )
    return [...rows, ...this.#operations]
  }

  /** The heads as this transaction leaves them, by their directories. */
  headsAt(nowMs: number): readonly (readonly [directory: number, head: Head])[] {
    // A new version of a file leaves the time alone, as a write does on a local disk. A move over a file does not.
    const changesNames = this.changes.some(({ kind }) => kind === 'entered' || kind === 'removed')
    const heads = [...this.#touched].map(([directory, { head, changes, count }]): readonly [number, Head] => {
      const { modifiedMs, changedMs } = head.value
      const times = changesNames && {
        modifiedMs: later(modifiedMs, nowMs),
        changedMs: changedMs && later(changedMs, nowMs),
      }
      return [directory, { ...head.value, count, changes, ...times }]
    })
    return [...heads, ...this.#otherHeads]
  }

  #change({ location, row, head }: Target, kind: HeadChange['kind'], after: readonly number[], more: number): void {
    this.require(row.condition)
    const { directory, name } = location
    const touched = this.#touched.getOrInsertComputed(directory, () => ({ head, changes: [], count: head.value.count }))
    this.#conditions.set(head.key, head.condition)
    touched.count += more
    touched.changes.push({ kind, name, before: row.value?.masks ?? [], after })
    if (touched.count > rowsPerDirectoryMax && more > 0)
      throw new CardumenError('directory-full', `A directory holds at most ${rowsPerDirectoryMax} rows.`)
  }
}

function writeOf({ location: { directory, name }, row }: Target, after: DirectoryRow | undefined): RowWrite {
  return { directory, name, before: row.value, after }
}

export function later(beforeMs: number | undefined, nowMs: number): number {
  return Math.max(nowMs, (beforeMs ?? 0) + timeStepMs)
}
