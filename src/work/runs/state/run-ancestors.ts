/**
 * Stores the ancestors of a child run in its row, as its *lineage*. Cancelling a run with its descendants must find a
 * grandchild even if the run in between has already been deleted, so the link to the parent is not enough.
 *
 * A chain of children may be endless, so a row keeps only its first and its nearest ancestors. Each is kept as a
 * *digest*: a hash of its key, followed by a hash of its id, which tells apart the runs that have had that key.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toUtf8 } from '../../../base/text.ts'
import { tagsMax } from '../../model/job-options.ts'
import { firstKeyOf } from './moved-runs.ts'
import { type Lineage, runIdOf, type RunRow, type StoredRun } from './rows.ts'

export const ancestorsAtEachEnd = 8
const keyBytes = 8
const idBytes = 4

type Run = Pick<StoredRun, 'key' | 'row'>

export function digestOfRun(run: Run): string {
  return digestOf(firstKeyOf(run), runIdOf(run.row))
}

/**
 * Without an id, which older links to a parent lack, this is the prefix that the digests of all runs with this key
 * share.
 */
export function digestOf(key: string, id?: string): string {
  return hashOf(key, keyBytes) + (id === undefined ? '' : hashOf(id, idBytes))
}

export function keyPartOf(digest: string): string {
  return digest.slice(0, 2 * keyBytes)
}

/** The digests of the known ancestors, from the first to the parent. */
export function ancestorsOf({ parent, lineage }: RunRow): string[] {
  return parent === undefined ? [] : [...(lineage?.above ?? []), digestOf(parent.key, parent.id)]
}

/** Like `ancestorsOf`, in no order, and with those that are kept only for their tags. */
export function allAncestorsOf(row: RunRow): string[] {
  return [...ancestorsOf(row), ...(row.lineage?.tags ?? []).map(([, digest]) => digest)]
}

/** Whether a run with this key may be an ancestor. An older row names only the parent. */
export function mayDescendFrom(row: RunRow, key: string): boolean {
  const wanted = digestOf(key)
  return lacksRoot(row) || allAncestorsOf(row).some((digest) => keyPartOf(digest) === wanted)
}

/** Whether the run or an ancestor is a child with an older row, so that the first ancestors are unknown. */
export function lacksRoot({ parent, lineage }: RunRow): boolean {
  return lineage === undefined ? parent !== undefined : lineage.lacksRoot === true
}

/** Whether the run's ancestors had tags, and its lineage has left none of them out. */
export function hasAllAncestorTags({ lineage }: RunRow): boolean {
  return lineage?.tags !== undefined && lineage.tags.length < 2 * tagsMax && lineage.lacksRoot !== true
}

/** The lineage of the run's children. */
export function lineageBelow(run: Run): Lineage {
  const { lineage, tags: own = [] } = run.row
  const above = ancestorsOf(run.row)
  const inherited = lineage?.tags ?? []
  const added = own.filter((tag) => !inherited.some(([each]) => each === tag))
  const tags = [...inherited, ...added.map((tag) => [tag, digestOfRun(run)] as const)]
  return {
    ...(above.length > 0 && { above: bothEndsOf(above, ancestorsAtEachEnd) }),
    ...(tags.length > 0 && { tags: bothEndsOf(tags, tagsMax) }),
    ...(above.length > 2 * ancestorsAtEachEnd && { isCut: true }),
    ...(lacksRoot(run.row) && { lacksRoot: true }),
  }
}

function bothEndsOf<Item>(items: readonly Item[], count: number): readonly Item[] {
  return items.length <= 2 * count ? items : [...items.slice(0, count), ...items.slice(-count)]
}

function hashOf(text: string, sizeBytes: number): string {
  return sha256(toUtf8(text)).subarray(0, sizeBytes).toHex()
}
