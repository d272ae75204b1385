/**
 * Removes the rows that outlive the runs of an erasure. A row is the erasure's if it has the tag, or if it has none and is about
 * the key of an erased run. So the rows of runs that had expired go too, and those of a key's other users stay.
 */
import { chunksOf } from '../../../base/chunks.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { parseRowName } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import {
  decodeReference,
  isRetained,
  labelOf,
  ownerOf,
  referencePrefix,
  type ReferenceRow,
} from '../../../core/contents/interface.ts'
import { largeValuesOf } from '../control/deletion.ts'
import { liveStates } from '../read/run-filter.ts'
import { allTagsOf } from '../state/inherited-tags.ts'
import { readInbox, readJournal, readPart } from '../state/run-parts.ts'
import type { ReplacedRow } from '../state/run-removal.ts'
import { changeOfRun, noChange, type RunChange, together, unchanged } from '../state/run-transactions.ts'
import { notificationPrefix, readRun, replacedPrefix, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { callIn, sharedCallPrefix } from '../state/shared-calls.ts'
import { noticePrefix } from '../undos/notices.ts'
import { type Batch, ownerOfRun } from './erasure-notes.ts'
import type { ErasureScope } from './erasure-scope.ts'

const groupsPerChange = 32

/** @param isLeft - whether a run that still exists is one of the erasure's. */
export async function eraseTraces(
  scope: ErasureScope,
  { owners, groups }: Batch,
  isLeft: (run: StoredRun) => boolean,
  guard: WriteGuard,
): Promise<void> {
  const { tag, parts, notes } = scope
  const { engine } = parts.member
  const label = labelOf(tag)
  /** @param conditionsOf - resolves to undefined for a row that stays. */
  const sweep = async (
    prefix: string,
    conditionsOf: (entry: Entry) => Promise<RunChange | undefined>,
  ): Promise<void> => {
    const erase = async (entry: Entry): Promise<void> => {
      const { key } = entry
      const conditions = await conditionsOf(entry)
      if (conditions === undefined) return
      const removal: RunChange = { conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] }
      if ((await guard.transact(together(conditions, removal))).succeeded) return
      // A sweep may just have replaced the row.
      const now = await engine.get(key)
      if (now !== undefined && now.revision !== entry.revision) await erase(now)
    }
    for await (const entries of new Scanner(parts.member).pages(prefix)) {
      scope.onPiece(guard)
      await Promise.all(entries.map(erase))
    }
  }
  const ifGone = (key: string | undefined): RunChange | undefined =>
    key !== undefined && owners.has(ownerOfRun(key)) ? changeOfRun({ key, ifVersion: 0 }) : undefined

  await sweep(replacedPrefix, async (entry) => {
    const { tags } = attempt(() => decodeRow(entry) as ReplacedRow) ?? {}
    return (tags?.includes(tag) ?? owners.has(ownerOf(entry.key))) ? noChange : undefined
  })
  await sweep(noticePrefix, async (entry) => {
    const notice = attempt(() => decodeRow(entry) as Pick<StoredRun, 'key' | 'row'>)
    const tags = notice === undefined ? [] : allTagsOf(notice.row)
    return tags.includes(tag) ? noChange : tags.length === 0 ? ifGone(notice?.key) : undefined
  })
  await sweep(notificationPrefix, async ({ key }) => ifGone(key.slice(key.indexOf('/', notificationPrefix.length) + 1)))
  await sweep(sharedCallPrefix, async (entry) => ifGone(callIn(entry)[0]?.parent.key))
  // A collector may retain a reference meanwhile, under a key that this pass has been past. So a second pass follows.
  for (let pass = 0, hasFound = true; hasFound && pass < 2; pass++) {
    hasFound = false
    await sweep(referencePrefix, async (entry) => {
      const reference = decodeReference(entry)
      if (reference === undefined || reference.isFile === true) return undefined
      if (!(reference.labels?.includes(label) ?? owners.has(ownerOf(reference.holder)))) return undefined
      const conditions = await conditionsOfRelease(engine, reference, isLeft).catch(unlessUnreadable)
      if (conditions !== undefined) await notes.addValues([reference.digest])
      hasFound ||= conditions !== undefined && !isRetained(reference)
      return conditions
    })
  }
  for (const [queue, names] of groups)
    for (const some of chunksOf([...names], groupsPerChange)) {
      scope.onPiece(guard)
      await forgetGroups(engine, queue, some)
    }
}

/** Undefined if a row still needs the value. */
async function conditionsOfRelease(
  engine: Engine,
  reference: ReferenceRow,
  isLeft: (run: StoredRun) => boolean,
): Promise<RunChange | undefined> {
  const { holder, digest, labels } = reference
  if (isRetained(reference)) return noChange
  const name = parseRowName(holder)
  if (name === undefined)
    return (await engine.get(holder)) ? undefined : { conditions: [{ kind: 'absent', key: holder }], then: [] }
  const { key, part } = name
  const run = await readRun(engine, key)
  if (run === undefined) return changeOfRun({ key, ifVersion: 0 })
  // The value is that of an earlier run with this key, or of a start that was refused. The present run may have the same.
  if (labels === undefined || isLeft(run)) return undefined
  if (part !== undefined && (await readPart(engine, key, part)) === undefined)
    return changeOfRun({ key, ifParts: [{ name: part, version: 0 }] })
  const values = largeValuesOf(run.row, await readJournal(engine, key, run.row), await readInbox(engine, key))
  return values.some((value) => value.digest === digest) ? undefined : unchanged(run)
}

/** A rate may also have counted the ended runs of others. */
async function forgetGroups(engine: Engine, queue: string, groups: readonly string[]): Promise<void> {
  const [settings] = (await engine.runs.queues([queue]).catch(unlessUnreadable)) ?? []
  const isUnused = async (group: string): Promise<boolean> => {
    const rate = settings?.groupLimits.find((each) => each.group === group)?.rate ?? settings?.limits.ratePerGroup
    const states = rate === undefined ? liveStates : undefined
    return (await engine.runs.count({ queue, group, states }, [], 1)).length === 0
  }
  const areUnused = await Promise.all(groups.map(isUnused))
  const unused = groups.filter((_, at) => areUnused[at])
  if (unused.length > 0) await engine.runs.changeQueue(queue, { kind: 'forget-runs', keys: [], groups: unused })
}
