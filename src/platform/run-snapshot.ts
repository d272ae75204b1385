/** What a run store holds at one moment, for backups and migrations. Turns and endings are left out. */
import type { PartName, QueueChange, RunEntry, RunPart } from './run-store.ts'

/** Its state is the stored one: a waiting run stays waiting, even if it is due. */
export type RunItem = { readonly kind: 'run' } & RunEntry

export type RunStoreItem =
  | RunItem
  | ({ readonly kind: 'part' } & PartName & RunPart)
  /** The changes of a queue rebuild its settings in an empty store. Limits come before recent starts. */
  | { readonly kind: 'queue'; readonly id: string; readonly change: QueueChange }

export interface RunSnapshot {
  /** No version so far is greater. */
  readonly latestVersion: number
  /** About the number of items; for progress. */
  readonly itemCount: number
  /** In any order. They are read as they are needed, so memory does not grow with their number. */
  items(): AsyncIterable<RunStoreItem> | Iterable<RunStoreItem>
  /** Only the runs among the items. */
  runs(): AsyncIterable<RunEntry> | Iterable<RunEntry>
  part(key: string, name: string): Promise<Uint8Array | undefined> | Uint8Array | undefined
  /** Whether the run, or its part, exists. */
  has(key: string, part?: string): Promise<boolean> | boolean
}
