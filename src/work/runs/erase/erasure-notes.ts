/**
 * What an erasure must still know when its runs are gone, so that a repeated call completes it, or fails for the same reason.
 * Each note is written before the removal that it is about. The notes stay until nothing else is left.
 *
 *     durable/erasure/LABEL/gone/HASH    removed runs and calls, and the groups of those runs
 *     durable/erasure/LABEL/copy/HASH    a run without the tag that has recorded a child with it
 *     durable/erasure/LABEL/disks        empty; a large value was on the hosts' disks
 */
import { deleteRows, entriesOf, pagesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { isAnyOnDisks, labelOf, ownerOf } from '../../../core/contents/interface.ts'
import { firstKeyOf, movedKeyOf } from '../state/moved-runs.ts'
import { journalIdOf, readableRunOf, runIdOf, type StoredRun } from '../state/rows.ts'

export const notesPrefix = 'durable/erasure/'
/** Bounds the memory of an erasure. Each further batch costs another pass over the traces. */
const ownersPerBatch = 200_000

export type Group = readonly [queue: string, group: string]

/** Stored: fields may be added, never renamed. */
interface GoneNote {
  /** The `ownerOf` each run and refused call. */
  readonly owners: readonly string[]
  readonly groups: readonly Group[]
}

/** Stored, like `GoneNote`. */
interface CopyNote {
  /** The run's key, and the one that it gets if it moves aside. */
  readonly keys: readonly string[]
  readonly journalId: string
}

export interface Batch {
  readonly owners: Set<string>
  /** The groups, by their queue. */
  readonly groups: Map<string, Set<string>>
}

export function ownerOfRun(key: string): string {
  return ownerOf(rowNameOf(key))
}

function emptyBatch(): Batch {
  return { owners: new Set(), groups: new Map() }
}

export class ErasureNotes {
  readonly #engine: Engine
  readonly #prefix: string
  #hasNotedDisks = false

  constructor(engine: Engine, tag: string) {
    this.#engine = engine
    this.#prefix = `${notesPrefix}${labelOf(tag)}/`
  }

  async addGone(owners: readonly string[], groups: readonly Group[] = []): Promise<void> {
    if (owners.length === 0) return
    await this.#engine.put(
      `${this.#prefix}gone/${ownerOf(owners.join())}`,
      encodeRow({ owners, groups } satisfies GoneNote),
    )
  }

  async addCopy(run: StoredRun): Promise<void> {
    const moved = movedKeyOf(firstKeyOf(run), runIdOf(run.row))
    const note: CopyNote = { keys: [...new Set([run.key, moved])], journalId: journalIdOf(run) }
    await this.#engine.put(`${this.#prefix}copy/${ownerOf(moved + note.journalId)}`, encodeRow(note))
  }

  /** Call this before the references to these contents are deleted. */
  async addValues(digests: readonly string[]): Promise<void> {
    if (this.#hasNotedDisks || !(await isAnyOnDisks(this.#engine, digests))) return
    await this.#engine.put(`${this.#prefix}disks`, new Uint8Array(0))
    this.#hasNotedDisks = true
  }

  async hadValuesOnDisks(): Promise<boolean> {
    return (await this.#engine.get(`${this.#prefix}disks`)) !== undefined
  }

  /** Yields at least one batch. */
  async *batches(): AsyncGenerator<Batch> {
    let batch = emptyBatch()
    for await (const entry of entriesOf(this.#engine, `${this.#prefix}gone/`)) {
      if (batch.owners.size >= ownersPerBatch) {
        yield batch
        batch = emptyBatch()
      }
      const { owners, groups } = decodeRow(entry) as GoneNote
      for (const owner of owners) batch.owners.add(owner)
      for (const [queue, group] of groups) batch.groups.getOrInsertComputed(queue, () => new Set<string>()).add(group)
    }
    yield batch
  }

  /** The keys of the noted runs that still have their copies, or cannot be read. */
  async *copies(): AsyncGenerator<string> {
    for await (const entry of entriesOf(this.#engine, `${this.#prefix}copy/`)) {
      const { keys, journalId } = decodeRow(entry) as CopyNote
      for (const found of await this.#engine.runs.read(keys)) {
        const run = readableRunOf(found)
        if (run === undefined || journalIdOf(run) === journalId) yield found.key
      }
    }
  }

  async clear(): Promise<void> {
    for await (const { entries } of pagesOf(this.#engine, this.#prefix))
      await deleteRows(
        this.#engine,
        entries.map(({ key }) => key),
      )
  }
}
