/**
 * Removes the references whose holder is gone, the files of this host that have no reference, and drafts that have expired.
 *
 * Any number of members may do this at once, and each may be stopped anywhere, for any time. A writer commits its reference
 * before it gives the file its final name. A collector first gives the file a name that is never used again, and only
 * then asks the engine. So if it finds no reference, every later writer's file has another name than the one that it removes.
 *
 * References come in the order of their digests, and files in any order. To bound its memory, a pass remembers only the first
 * 52 bits of each digest, and reads the folder once for each `digestsPerRoundMax` of them. They only select the files
 * that the engine is asked about.
 */
import { countBelow } from '../../base/binary-search.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { asRead } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Clock } from '../../platform/clock.ts'
import { confinedCacheFolder, type ContentFiles, digestInName, isDigest } from '../../platform/content-files.ts'
import type { Entry, Operation } from '../../platform/engine.ts'
import { Scanner } from '../store/scanner.ts'
import { draftsFolder } from './draft.ts'
import { absenceOf, existingHolders } from './content-holders.ts'
import {
  decodeReference,
  draftLifeMs,
  type ReferenceRow,
  referenceKey,
  referencePrefix,
  isRetained,
  retentionOf,
} from './interface.ts'
import { type LocalStore, pendingFolder, pendingSinceMs, sumsFolder } from './local-store.ts'
import { RetainedReferences, type ReferenceEntry } from './retained-references.ts'

/** Time for a writer to create the holder, or to install its file. Safety does not depend on it: see `referenceConditions`. */
export const graceMs = 600_000
const digestsPerRoundMax = 1_048_576
/** Each takes two conditions and up to two writes. */
const referencesPerDeletionMax = 32
export const removalsInFlightMax = 16
/** A pass over this many references is worth sparing the other and the next members of the host. It writes the file `collected`. */
const sharedPassReferencesMin = 100
const stampName = 'collected'

type Collector = Pick<Member, 'engine' | 'clock' | 'endError'>

/** @param onReferences - gets the references that stay, page by page. */
export async function collect(
  member: Collector,
  store: LocalStore,
  onReferences: (referenceRows: readonly ReferenceRow[]) => Promise<void>,
  digestsPerRound = digestsPerRoundMax,
): Promise<void> {
  await expireDrafts(store.files, member.clock)
  for (const name of await store.files.list(confinedCacheFolder)) await store.files.remove(name)
  for (const name of await store.files.list(pendingFolder))
    if (Math.abs(member.clock.wallMs() - pendingSinceMs(name)) >= graceMs) await settle(member, store, name)
  // The digests stay outside the heap, since a growing array makes V8 enlarge its young generation.
  const memory = new ArrayBuffer(0, { maxByteLength: 2 * digestsPerRoundMax * Float64Array.BYTES_PER_ELEMENT })
  const referenced = new Float64Array(memory)
  let from = 0
  let referenceRows = 0
  const retained = await RetainedReferences.read(member)
  const endRound = async (to: number): Promise<void> => {
    await removeUnreferenced(
      member,
      store,
      (number) => number >= from && number <= to && referenced[countBelow(referenced, number)] !== number,
    )
    memory.resize(0)
    from = to + 1
  }
  for await (const entries of new Scanner(member).pages(referencePrefix)) {
    if (referenced.length >= digestsPerRound) await endRound(referenced.at(-1) as number)
    const kept = await withoutAbandoned(member, retained, entries)
    referenceRows += kept.length
    const digests = kept.map(({ key }) => key.split('/', 2)[1]).filter(isDigest)
    memory.resize(memory.byteLength + digests.length * Float64Array.BYTES_PER_ELEMENT)
    referenced.set(digests.map(numberOf), referenced.length - digests.length)
    await onReferences(kept.flatMap((entry) => decodeReference(entry) ?? []))
  }
  await endRound(Number.POSITIVE_INFINITY)
  if (referenceRows >= sharedPassReferencesMin) await store.files.write(stampName, Uint8Array.of(1))
}

/** Whether a member of this host has completed a long pass within this time. */
export async function wasJustCollected(files: ContentFiles, clock: Clock, withinMs: number): Promise<boolean> {
  const stamp = await files.stat(stampName)
  return stamp !== undefined && Math.abs(clock.wallMs() - stamp.modifiedMs) < withinMs
}

/**
 * Deletes or retains the references whose holder is gone, and deletes those whose retention has ended. The reference of a file is
 * written with its holder, so it is due at once. If a write fails, the next pass repeats it.
 */
export async function withoutAbandoned(
  { engine, clock }: Collector,
  retained: RetainedReferences,
  entries: readonly Entry[],
): Promise<readonly Entry[]> {
  const due = entries.flatMap((entry): ReferenceEntry[] => {
    const referenceRow = decodeReference(entry)
    if (referenceRow === undefined) return []
    const isDue =
      referenceRow.isFile === true ||
      isRetained(referenceRow) ||
      Math.abs(clock.wallMs() - referenceRow.atMs) >= graceMs
    return isDue ? [{ entry, referenceRow }] : []
  })
  const holders = await existingHolders(
    engine,
    due.flatMap(({ referenceRow }) => (isRetained(referenceRow) ? [] : referenceRow.holder)),
  )
  const abandoned = due.filter(({ referenceRow }) => !holders.has(referenceRow.holder))
  const waiting = await retained.neededAmong(abandoned)
  const commit = async (page: readonly ReferenceEntry[], writes: readonly Operation[]): Promise<boolean> => {
    const { conditions, runs } = absenceOf(page.map(({ referenceRow }) => referenceRow.holder))
    conditions.push(...page.map(({ entry }) => asRead(entry.key, entry)))
    // Two references of one owner are retained in the same row.
    const then = [...new Map(writes.map((write) => [write.key, write])).values()]
    return (await engine.transact({ conditions, runs, then })).succeeded
  }
  const deleted = new Set<Entry>()
  const ended = abandoned.filter((each) => !waiting.has(each))
  for (const page of piecesOf(ended, referencesPerDeletionMax)) {
    const writes = page.map(({ entry: { key } }) => ({ kind: 'delete', key }) as const)
    if (await commit(page, writes)) for (const { entry } of page) deleted.add(entry)
  }
  const unretained = [...waiting].filter(({ referenceRow }) => !isRetained(referenceRow))
  for (const page of piecesOf(unretained, referencesPerDeletionMax)) {
    const writes = page.flatMap(({ entry, referenceRow }) =>
      retentionOf(referenceRow, referenceRow.holder, clock.wallMs(), entry.revision),
    )
    await commit(page, writes).catch(recoverWith(false, 'disk-full'))
  }
  return entries.filter((entry) => !deleted.has(entry))
}

async function removeUnreferenced(
  member: Collector,
  store: LocalStore,
  seemsUnreferenced: (number: number) => boolean,
): Promise<void> {
  const { files } = store
  const remove = async (name: string): Promise<void> => {
    const digest = digestInName(name) as string
    // The previous version keeps its pending files beside the others.
    if (name.includes('.')) return await settle(member, store, name)
    // Most such files were written during the pass, and need not be disturbed.
    if (await isReferenced(member, digest)) return
    if (name !== digest) return await files.remove(name)
    const aside = store.pendingName(digest, 0)
    if (await files.rename(name, aside)) await settle(member, store, aside)
  }
  const isSuspect = (name: string): boolean => {
    const digest = digestInName(name)
    return digest !== undefined && (name.endsWith('.old') || seemsUnreferenced(numberOf(digest)))
  }
  for (const folder of [undefined, sumsFolder])
    for await (const names of files.scan(folder)) {
      if (member.endError !== undefined) throw member.endError
      for (const page of piecesOf(names.filter(isSuspect), removalsInFlightMax)) await Promise.all(page.map(remove))
    }
}

/** Removes or installs a file whose name is never used again. */
async function settle(member: Collector, store: LocalStore, name: string): Promise<void> {
  const digest = digestInName(name)
  if (digest === undefined) return
  if (!(await isReferenced(member, digest))) return await store.files.remove(name)
  // A writer of the previous version fails if its file is taken.
  if (name.endsWith('.new')) return
  if ((await store.checkFile(name, digest)) === 'intact') {
    if (await store.sync(name)) await store.install(name, digest)
  } else if ((await store.checkFile(digest, digest)) === 'intact') await store.files.remove(name)
}

export async function isReferenced({ engine }: Collector, digest: string): Promise<boolean> {
  return (await engine.list(referenceKey(digest, ''), { entriesMax: 1 })).entries.length > 0
}

async function expireDrafts(files: ContentFiles, clock: Clock): Promise<void> {
  for await (const names of files.scan(draftsFolder))
    for (const name of names) {
      const found = await files.stat(name)
      if (found !== undefined && Math.abs(clock.wallMs() - found.modifiedMs) >= draftLifeMs) await files.remove(name)
    }
}

function numberOf(digest: string): number {
  return Number.parseInt(digest.slice(0, 13), 16)
}

export function* piecesOf<Item>(items: readonly Item[], itemsMax: number): Generator<readonly Item[]> {
  for (let start = 0; start < items.length; start += itemsMax) yield items.slice(start, start + itemsMax)
}
