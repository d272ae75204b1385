/**
 * Removes from the shared stores what has no reference, and uploads that were cut off. Any number of members may do this at
 * once, and each may be stopped anywhere: see `shared-store.ts`. It goes by rows alone, so it never touches an object
 * that another system, or another program, has put into the same bucket. Nor does it touch one that a copy has inherited.
 */
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import type { Entry, Operation } from '../../platform/engine.ts'
import { Scanner } from '../store/scanner.ts'
import { graceMs, isReferenced, piecesOf, removalsInFlightMax, withoutAbandoned } from './collect.ts'
import { draftLifeMs, referencePrefix } from './interface.ts'
import { asCardumenError } from './local-store.ts'
import {
  decodeLocation,
  decodeLoose,
  type Location,
  locationPrefix,
  type LooseObject,
  loosePrefix,
  putLoose,
} from './object-rows.ts'
import { isInUse, RetainedReferences } from './retained-references.ts'
import type { SharedStore } from './shared-store.ts'
import type { SweepTurn } from './sweep-turns.ts'

/** Each may hold three parts in memory. */
const copiesInFlightMax = 4

/** A thin client does not know the members. */
type Collector = Pick<Member, 'engine' | 'clock' | 'endError'> & Partial<Pick<Member, 'members'>>

/** A store that fails is not asked again in this pass, and its error is thrown at the end. */
export async function collectObjects(member: Collector, shared: SharedStore, turn?: SweepTurn): Promise<void> {
  const { engine, clock } = member
  const failures = new Map<string, CardumenError>()
  const origins = await shared.origins.settle()
  const retained = await RetainedReferences.read(member)
  const remove = async ({ key, revision }: Entry, loose: LooseObject, also: Operation[] = []): Promise<void> => {
    if (failures.has(loose.store) || origins.standingOf(loose) === 'inherited') return
    const conditions = [{ kind: 'revision', key, equals: revision } as const]
    if (!(await engine.transact({ conditions, then: [putLoose(loose), ...also] })).succeeded) return
    await shared.remove(loose, origins).catch((error: unknown) => failures.set(loose.store, asCardumenError(error)))
  }
  const removeIfAbandoned = async (entry: Entry): Promise<void> => {
    const { writer, atMs, replacedFor, ...loose } = decodeLoose(entry)
    if (replacedFor !== undefined && atMs !== undefined) return
    const hasLeft = writer !== undefined && member.members?.().every(({ address }) => address !== writer) === true
    if (atMs === undefined || Math.abs(clock.wallMs() - atMs) >= (hasLeft ? graceMs : draftLifeMs))
      await remove(entry, loose)
  }
  const removeIfReplaced = async (entry: Entry): Promise<void> => {
    const { atMs, replacedFor, ...loose } = decodeLoose(entry)
    if (replacedFor === undefined || atMs === undefined) return
    const mayWait = retained.isInGrace(atMs) && origins.standingOf(loose) !== 'foreign'
    if (!mayWait || !(await isReferenced(member, replacedFor))) await remove(entry, loose)
  }
  const removeIfUnreferenced = async (entry: Entry): Promise<void> => {
    const { digest, store, object } = decodeLocation(entry)
    if (!(await isReferenced(member, digest)))
      await remove(entry, { store, object }, [{ kind: 'delete', key: entry.key }])
  }
  const forEach = async (entries: readonly Entry[], work: (entry: Entry) => Promise<void>): Promise<void> => {
    if (member.endError !== undefined) throw member.endError
    for (const page of piecesOf(entries, removalsInFlightMax)) await Promise.all(page.map(work))
  }

  await shared.origins.countSweep().catch((error: unknown) => failures.set('the counter', asCardumenError(error)))
  for await (const entries of new Scanner(member).pages(loosePrefix)) await forEach(entries, removeIfAbandoned)
  // References and locations are both in the order of their digests. The references only select what the engine is asked about.
  const after = turn?.after
  const referenceRows = referencedDigests(member, retained, after && referencePrefix + after)
  let referenced = await referenceRows.next()
  for await (const entries of new Scanner(member).pages(locationPrefix, after && locationPrefix + after)) {
    const suspects: Entry[] = []
    for (const entry of entries) {
      const digest = entry.key.slice(locationPrefix.length)
      while (referenced.done !== true && referenced.value < digest) referenced = await referenceRows.next()
      if (referenced.value !== digest) suspects.push(entry)
    }
    await forEach(suspects, removeIfUnreferenced)
    const last = entries.at(-1)
    if (last !== undefined) await turn?.onProgress(last.key.slice(locationPrefix.length))
  }
  while (referenced.done !== true) referenced = await referenceRows.next()
  for await (const entries of new Scanner(member).pages(loosePrefix)) await forEach(entries, removeIfReplaced)
  await retained.ageErasures(graceMs, after === undefined ? undefined : turn?.start)
  await turn?.onFinished()
  for (const failure of failures.values()) throw failure
}

/**
 * Makes a copy of a database independent of its original: it stores every inherited content again, in an object of its own.
 * It can be repeated after a failure.
 * @throws CardumenError `option-invalid` if new contents go to the disks.
 */
export async function detachObjects(member: Collector, shared: SharedStore): Promise<{ copied: number; lost: number }> {
  const origins = await shared.origins.settle()
  const counts = { copied: 0, lost: 0 }
  const copy = async (location: Location): Promise<void> => {
    if (origins.standingOf(location) === 'own' || !(await isInUse(member.engine, location.digest))) return
    const writing = shared.write(location.digest, shared.blocks(location))
    const isWritten = await writing.catch(recoverWith(undefined, 'content-missing', 'digest-mismatch'))
    if (isWritten === false)
      throw new CardumenError('option-invalid', 'The inherited contents cannot be copied to the disks.', {
        hint: 'Set CARDUMEN_CONTENTS to "database" or to a bucket.',
      })
    counts[isWritten === true ? 'copied' : 'lost']++
  }
  for await (const entries of new Scanner(member).pages(locationPrefix))
    for (const page of piecesOf(entries, copiesInFlightMax)) await Promise.all(page.map(decodeLocation).map(copy))
  await shared.origins.disown()
  return counts
}

/** Removes the references whose holder is gone as it passes them. */
async function* referencedDigests(
  member: Collector,
  retained: RetainedReferences,
  afterKey: string | undefined,
): AsyncGenerator<string, undefined> {
  for await (const entries of new Scanner(member).pages(referencePrefix, afterKey))
    for (const { key } of await withoutAbandoned(member, retained, entries)) yield key.split('/', 2)[1] ?? ''
}
