/**
 * The changes of a handle that are not stored yet. They do not depend on a version, so a handle that loses a race for
 * the row applies them to the winner's version: both writes survive, and an append goes to the new end.
 */
import { firstNotBefore } from '../../../base/binary-search.ts'
import type { Span } from '../../../core/contents/interface.ts'
import type { Part } from '../assembly.ts'
import { unionOf } from '../layering.ts'

export type Change =
  | { readonly kind: 'write'; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly kind: 'append'; readonly bytes: Uint8Array }
  | { readonly kind: 'truncate'; readonly sizeBytes: number }

export function sizeAfter(sizeBytes: number, change: Change): number {
  if (change.kind === 'truncate') return change.sizeBytes
  if (change.kind === 'append') return sizeBytes + change.bytes.length
  return Math.max(sizeBytes, change.offset + change.bytes.length)
}

/** The number of bytes at the start of a version that no truncation removes. The rest need not be fetched. */
export function keptBytes(sizeBytes: number, changes: readonly Change[]): number {
  return changes.reduce((kept, each) => (each.kind === 'truncate' ? Math.min(kept, each.sizeBytes) : kept), sizeBytes)
}

/**
 * Applies the changes to `window`, a range of the old version that begins at `start`.
 * @param baseBytes - the size of the old version.
 */
export function applyChanges(window: Uint8Array, start: number, baseBytes: number, changes: readonly Change[]): void {
  let sizeBytes = baseBytes
  for (const change of changes) {
    if (change.kind === 'truncate') window.fill(0, Math.max(0, change.sizeBytes - start))
    else copyOverlap(window, start, change.bytes, change.kind === 'append' ? sizeBytes : change.offset)
    sizeBytes = sizeAfter(sizeBytes, change)
  }
}

/** The parts of the new version. @param baseBytes - the size of the old version. */
export function partsAfter(baseBytes: number, changes: readonly Change[]): Part[] {
  const writes = writesIn(baseBytes, changes)
  const runs = unionOf(writes).map((span) => ({ ...span, bytes: new Uint8Array(span.end - span.start) }))
  for (const { start, end, bytes } of writes) {
    const run = runs[firstNotBefore(runs, (each) => each.end <= start)]
    run?.bytes.set(bytes.subarray(0, end - start), start - run.start)
  }
  const keptEnd = keptBytes(baseBytes, changes)
  const parts: Part[] = []
  let offset = 0
  const addUnwritten = (end: number): void => {
    const sizeBytes = Math.max(0, Math.min(end, keptEnd) - offset)
    parts.push({ kind: 'kept', offset, sizeBytes }, { kind: 'zeros', sizeBytes: end - offset - sizeBytes })
  }
  for (const { start, end, bytes } of runs) {
    addUnwritten(start)
    parts.push({ kind: 'new', sizeBytes: bytes.length, pieces: () => [bytes] })
    offset = end
  }
  addUnwritten(changes.reduce(sizeAfter, baseBytes))
  return parts.filter(({ sizeBytes }) => sizeBytes > 0)
}

/** Where each write lands, without what a later truncation removes. */
function writesIn(baseBytes: number, changes: readonly Change[]): (Span & { readonly bytes: Uint8Array })[] {
  const writes: { readonly start: number; end: number; readonly bytes: Uint8Array }[] = []
  let sizeBytes = baseBytes
  for (const change of changes) {
    if (change.kind === 'truncate') {
      for (const write of writes) write.end = Math.min(write.end, change.sizeBytes)
    } else {
      const start = change.kind === 'append' ? sizeBytes : change.offset
      writes.push({ start, end: start + change.bytes.length, bytes: change.bytes })
    }
    sizeBytes = sizeAfter(sizeBytes, change)
  }
  return writes.filter(({ start, end }) => start < end)
}

/** Both arrays are parts of one file, and begin at the given offsets. */
export function copyOverlap(window: Uint8Array, start: number, bytes: Uint8Array, offset: number): void {
  const from = Math.max(start, offset)
  const to = Math.min(start + window.length, offset + bytes.length)
  if (from < to) window.set(bytes.subarray(from - offset, to - offset), from - start)
}
