/**
 * The bound on the history of each name, which holds wherever no folder has a bound of its own. It keeps a checkpoint that is
 * overwritten every minute from filling the store, and leaves a document hundreds of versions.
 *
 * It takes only rows that are marked `isBounded`: never a removed file's last version, and never an older row.
 */
import { decodeRecord } from '../rows.ts'
import { CountedContents, type WalkedRow } from './subtree.ts'

/** The history of a name may take this many times the size of its largest version. So it has at least as many versions. */
export const wholeVersionsKept = 5
/** It may always take this much. */
export const historyBytesMin = 10_000_000
/** Even versions without bytes of their own have rows. */
const versionsMax = 1_000

/** @param versions - the bounded rows of one name, oldest first. The result has that order too. */
export function beyondDefaultBound(versions: readonly WalkedRow[]): WalkedRow[] {
  const counted = new CountedContents()
  const excess: WalkedRow[] = []
  let [count, historyBytes, bytesMax] = [0, 0, historyBytesMin]
  for (const version of versions.toReversed()) {
    const sizeBytes = version.record === undefined ? 0 : decodeRecord(version.record).sizeBytes
    bytesMax = Math.max(bytesMax, wholeVersionsKept * sizeBytes)
    historyBytes += counted.add(version.record)
    count++
    // A mount that has lost the answer to an append looks for its row, so the count spares those that no pass has noticed.
    const isOneTooMany = count > versionsMax && version.removed?.noticedMs !== undefined
    if (historyBytes > bytesMax || isOneTooMany) excess.push(version)
  }
  return excess.reverse()
}
