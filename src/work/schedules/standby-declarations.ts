/**
 * Lets a schedule follow the current release of its module, as the limits of a queue do.
 *
 *     schedule/standby/ID    what other releases have declared; the schedule's row has the declaration that is in force
 *
 * A declaration waits there if a restart of an older release repeats it beside a newer one (`repeats.ts`), or if another
 * release replaces it. It takes effect when its release is current. But a program may also declare a schedule just once, as
 * for a customer who chooses a time. Three rules keep that choice:
 *
 * - A declaration that a newer release replaces returns only to workers that were alive then. A process that starts later
 *   declares for itself.
 * - One that a rollback replaces returns with its release, which may only have been restarting.
 * - A change takes effect at once, and ends the wait of newer releases' declarations, since those were made before it.
 *
 * A time that `reschedule` has chosen is no part of this: it covers whichever declaration is in force.
 */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { coalesced } from '../../base/coalesced.ts'
import { incarnationOf } from '../../base/identifiers.ts'
import { Lazy } from '../../base/lazy.ts'
import { anyOutage, unreadableCodes } from '../../base/temporary-errors.ts'
import { attempt } from '../../base/thrown.ts'
import { asRead, pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { retryWhile } from '../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import {
  isSameRelease,
  type KnownVersion,
  type KnownWorkers,
  type LiveCandidate,
  oldestAmong,
  rankAmong,
  type ReleaseOrder,
  type RunChange,
  together,
} from '../runs/client.ts'
import type { CronClass } from './calendar.ts'
import { judgeDeclaration, type OwnHistory } from './repeats.ts'
import {
  calendarOfRow,
  chosenTimeOf,
  declarationIn,
  type Declarer,
  hasSameInstants,
  inWordsOf,
  isAnotherCall,
  readSchedule,
  redeclared,
  replacementOf,
  type ScheduleDeclaration,
  type ScheduleRow,
  type ScheduleTime,
  timingOf,
  withChosenTime,
  withDueSkipped,
} from './rows.ts'

export const standbyPrefix = 'schedule/standby/'
/** Each may have 32 KiB of arguments. */
const standbysMax = 4
const retryDelayMs = 1_000
const task = 'give schedules the declarations of the current release'

export interface ReleaseParts {
  readonly member: Member
  readonly workers: KnownWorkers
  readonly versions: { readonly order: ReleaseOrder; readonly release: string | undefined }
  readonly Cron: CronClass | undefined
}

/** Stored: fields may be added, never renamed. */
interface Standby {
  readonly declaration: ScheduleDeclaration
  /** It takes effect only for a live worker with at most this incarnation. Infinity if it has yet to be in force for its release. */
  readonly incarnationMax: number
  /** Set if a rollback has replaced it: the newest rank at that time. The releases up to that one had taken it over. */
  readonly rankMax?: number
}

/** The versions of a module that have appeared, and those that are alive. */
interface Releases {
  readonly known: readonly KnownVersion[]
  readonly live: readonly LiveCandidate[]
}

type ReleasesOf = (module: string) => Promise<Releases>

/** Undefined for a process that states no release and has no code of the module, such as an operator's script. */
export function ownDeclarer(
  { member, workers, versions: { release } }: ReleaseParts,
  module: string,
): Declarer | undefined {
  if (release !== undefined) return { release }
  const version = workers.known(member.address)?.code.get(module)?.version
  return version === undefined ? undefined : { version }
}

export interface Declaring {
  readonly declaration: ScheduleDeclaration
  readonly history: OwnHistory
  readonly whenNew: RunChange
}

interface Placement {
  readonly standbys: readonly Standby[]
  readonly waits: boolean
  /** The release that the declaration in force then counts for. */
  readonly declarer: Declarer | undefined
}

/** Resolves to the schedule's earlier row, and to whether the declaration has to wait for its release. */
export async function storeDeclaration(
  parts: ReleaseParts,
  writer: Pick<Engine, 'transact'>,
  id: string,
  { declaration, history, whenNew }: Declaring,
): Promise<{ readonly before: ScheduleRow | undefined; readonly waits: boolean }> {
  const { engine, crypto } = parts.member
  for (;;) {
    const [stored, entry] = await Promise.all([readSchedule(engine, id), engine.get(standbyPrefix + id)])
    const { row } = stored
    const earlier = standbysIn(entry, row)
    const declarations = earlier.map((each) => each.declaration)
    const { isRepeat, repeats } = judgeDeclaration(crypto, declaration, history, row, declarations)
    const { standbys, waits, declarer } = await placed(parts, declaration, isRepeat, row, earlier)
    const next = waits && row ? row : await rowWith(parts, row, { ...declaration, declarer }, chosenTimeOf(row))
    const changes = [
      replacementOf(stored, { ...next, repeats }),
      standbyChange(id, entry, standbys),
      ...(row ? [] : [whenNew]),
    ]
    if (!(await writer.transact(together(...changes))).succeeded) continue
    // The newer release may have left since it was seen.
    return { before: row, waits: waits && !(await followRelease(parts, id, releasesReader(parts))) }
  }
}

/**
 * Resolves to false if there is no such schedule.
 * @param choose - returns undefined for the time of the declaration.
 */
export async function storeChosenTime(
  parts: ReleaseParts,
  writer: Pick<Engine, 'transact'>,
  id: string,
  choose: (row: ScheduleRow) => Promise<ScheduleTime | undefined>,
): Promise<boolean> {
  const { engine } = parts.member
  for (;;) {
    const stored = await readSchedule(engine, id)
    const { row } = stored
    if (row === undefined) return false
    const next = await rowWith(parts, row, declarationIn(row), await choose(row))
    if ((await writer.transact(replacementOf(stored, next))).succeeded) return true
  }
}

async function rowWith(
  { member, Cron }: ReleaseParts,
  row: ScheduleRow | undefined,
  declaration: ScheduleDeclaration,
  chosen: ScheduleTime | undefined,
): Promise<ScheduleRow> {
  const timed = withChosenTime(declaration, chosen)
  const calendar = await calendarOfRow(timed, Cron)
  const nowMs = member.clock.wallMs()
  const isRetimed = row !== undefined && !hasSameInstants(row, timed)
  return redeclared(isRetimed ? await withDueSkipped(row, Cron, nowMs) : row, timed, calendar, nowMs)
}

async function placed(
  parts: ReleaseParts,
  declaration: ScheduleDeclaration,
  isRepeat: boolean,
  row: ScheduleRow | undefined,
  standbys: readonly Standby[],
): Promise<Placement> {
  const own = declaration.declarer
  // A declaration of no release takes the place of the one that is in force.
  if (own === undefined || row?.declarer === undefined)
    return { standbys: [], waits: false, declarer: own ?? row?.declarer }
  const isOwnRow = isSameRelease(own, row.declarer)
  if (isOwnRow && (isRepeat || standbys.length === 0)) return { standbys, waits: false, declarer: own }

  const releasesOf = releasesReader(parts)
  const releases = await releasesOf(row.template.module)
  const rank = rankIn(releases, own)
  const isOutranked =
    !isOwnRow &&
    hasAppeared(await releasesOf(declaration.template.module), own) &&
    isNewer(releases, row.declarer, own) &&
    releases.live.some((each) => each.rank > rank)
  const others = standbys.filter((each) => !isOf(own, each))
  if (isOutranked && isRepeat)
    return { standbys: [...others, { declaration, incarnationMax: Infinity }], waits: true, declarer: row.declarer }
  const newest = newestIncarnation(parts, releases)
  // The next restart of this older release must wait too, so the change counts for the newer one.
  if (isOutranked) return { standbys: [{ declaration, incarnationMax: newest }], waits: false, declarer: row.declarer }

  const all = isOwnRow ? others : [...others, replaced(parts, row, own, releases)]
  if (isRepeat) return { standbys: all, waits: false, declarer: own }
  const older = all
    .filter((each) => !isNewer(releases, each.declaration.declarer ?? {}, own))
    .map((each) => ({ declaration: each.declaration, incarnationMax: Math.min(each.incarnationMax, newest) }))
  return { standbys: older, waits: false, declarer: own }
}

/** A release that no worker has had yet may be the next one. */
function isNewer(releases: Releases, declarer: Declarer, other: Declarer): boolean {
  return !hasAppeared(releases, declarer) || rankIn(releases, declarer) > rankIn(releases, other)
}

function replaced(parts: ReleaseParts, row: ScheduleRow, by: Declarer, releases: Releases): Standby {
  const declaration = declarationIn(row)
  if (isNewer(releases, row.declarer ?? {}, by))
    return { declaration, incarnationMax: Infinity, rankMax: releases.known.at(-1)?.rank ?? 0 }
  return { declaration, incarnationMax: newestIncarnation(parts, releases) }
}

function newestIncarnation({ member }: ReleaseParts, { live }: Releases): number {
  const members = [...member.members(), ...live.map(({ worker }) => worker)]
  return Math.max(...members.map(({ address }) => incarnationOf(address)))
}

/** Resolves to whether a waiting declaration has taken effect. */
async function followRelease(parts: ReleaseParts, id: string, releasesOf: ReleasesOf): Promise<boolean> {
  const { engine } = parts.member
  for (let read = releasesOf; ; read = releasesReader(parts)) {
    const [stored, entry] = await Promise.all([readSchedule(engine, id), engine.get(standbyPrefix + id)])
    const { row } = stored
    const standbys = standbysIn(entry, row)
    if (row === undefined || standbys.length === 0) {
      await engine.transact(together(replacementOf(stored, row), standbyChange(id, entry, [])))
      return false
    }
    const due = await dueAmong(standbys, row, read)
    if (due === undefined) return false
    // The schedule may have been declared since the workers were read for all schedules.
    if (read === releasesOf && (await dueAmong(standbys, row, releasesReader(parts))) !== due) continue
    const next = await rowWith(parts, row, due.declaration, chosenTimeOf(row))
    const former = replaced(parts, row, due.declaration.declarer ?? {}, await read(row.template.module))
    const left = [...standbys.filter((each) => each !== due), former]
    const change = together(replacementOf(stored, next), standbyChange(id, entry, left))
    if (!(await engine.transact(change)).succeeded) continue
    tellOfChange(parts, row, next)
    return true
  }
}

/** No program has asked for this change, and it may undo the choice of a customer that a canary has stored. */
function tellOfChange({ member }: ReleaseParts, before: ScheduleRow, after: ScheduleRow): void {
  if (!isAnotherCall(before, after) && inWordsOf(before) === inWordsOf(after)) return
  const call =
    hasSameInstants(before, after) && isAnotherCall(before, after) ? ', with another function or other arguments' : ''
  member.notices.tell(
    `The schedule ${after.path} now follows ${declarationText(after)}. It no longer follows ${declarationText(before)}${call}. To keep that one, declare it again. A time that reschedule() sets survives a rollback.`,
  )
}

function declarationText(row: ScheduleRow): string {
  const { declarer = {}, writtenPattern = timingOf(row) } = row
  const source = declarer.release === undefined ? `the version ${declarer.version}` : `the release ${declarer.release}`
  const pattern = typeof timingOf(row) === 'number' ? '' : `${JSON.stringify(writtenPattern)}, `
  return `${source} (${pattern}${inWordsOf(row)})`
}

async function dueAmong(
  standbys: readonly Standby[],
  row: ScheduleRow,
  releasesOf: ReleasesOf,
): Promise<Standby | undefined> {
  const { module } = row.template
  const releases = await releasesOf(module)
  const isOwn = (code: Declarer): boolean => isSameRelease(code, row.declarer ?? {})
  // A release that no worker has had yet is being deployed.
  if (!releases.known.some(isOwn) || currentOf(releases).some(isOwn)) return undefined
  const rank = rankIn(releases, row.declarer ?? {})
  for (const standby of standbys) {
    const other = standby.declaration.template.module
    if (other !== module && releases.live.some((each) => each.rank >= rank)) continue
    const workers = currentOf(await releasesOf(other)).filter((each) => isOf(each, standby))
    if (workers.some(({ worker }) => incarnationOf(worker.address) <= standby.incarnationMax)) return standby
  }
  const currentRank = currentOf(releases)[0]?.rank ?? 0
  const rankOf = ({ declaration }: Standby): number => rankIn(releases, declaration.declarer ?? {})
  const takenOver = standbys.filter(
    (each) => rank < rankOf(each) && rankOf(each) < currentRank && currentRank <= (each.rankMax ?? 0),
  )
  return takenOver.toSorted((left, right) => rankOf(left) - rankOf(right)).at(-1)
}

/** Returns a function to call when the workers change. The oldest of them reviews the schedules whenever a version comes or goes. */
export function releaseFollower(parts: ReleaseParts, isClosed: () => boolean): () => Promise<unknown> {
  const { member, workers } = parts
  const followAll = async (): Promise<void> => {
    const releasesOf = releasesReader(parts)
    const onUnfit = (error: unknown): void => {
      if (isCardumenError(error) && anyOutage.includes(error.code)) throw error
      member.background.report(task, error, unreadableCodes)
    }
    for await (const { entries } of pagesOf(member.engine, standbyPrefix))
      for (const { key } of entries)
        if (!isClosed()) await followRelease(parts, key.slice(standbyPrefix.length), releasesOf).catch(onUnfit)
  }
  const review = coalesced(
    () => retryWhile(member, task, retryDelayMs, () => !isClosed(), followAll),
    reportAs(member, task),
  )
  let reviewed: string | undefined
  let latest: Promise<unknown> = Promise.resolve()
  return () => {
    const hasDuty = oldestAmong(workers.all()) === member.address
    const versions = hasDuty
      ? workers.all().flatMap(({ code }) => [...code].map(([module, { version }]) => `${version} ${module}`))
      : []
    const live = hasDuty ? [...new Set(versions)].sort().join('\n') : undefined
    if (live !== undefined && live !== reviewed) latest = review()
    reviewed = live
    return latest
  }
}

/** Reads the workers once, and the versions of each module once. */
function releasesReader({ workers, versions }: ReleaseParts): ReleasesOf {
  const all = new Lazy(() => workers.read())
  const byModule = new Map<string, Releases>()
  return async (module) => {
    const releases = byModule.get(module) ?? {
      live: workers.candidatesOf(module, undefined, await all.get()),
      known: await versions.order.of(module),
    }
    byModule.set(module, releases)
    return releases
  }
}

/** A release that no worker has had yet gets the rank that it would have. */
function rankIn({ known }: Releases, declarer: Declarer): number {
  return known.findLast((each) => isSameRelease(each, declarer))?.rank ?? rankAmong(known, declarer.release)
}

function hasAppeared({ known }: Releases, declarer: Declarer): boolean {
  return known.some((each) => isSameRelease(each, declarer))
}

function currentOf({ live }: Releases): readonly LiveCandidate[] {
  const rank = Math.max(...live.map((each) => each.rank))
  return live.filter((each) => each.rank === rank)
}

function isOf(code: Declarer, { declaration }: Standby): boolean {
  return isSameRelease(code, declaration.declarer ?? {})
}

/** They are void if the schedule's row is gone or names no declarer, or if they cannot be read. */
function standbysIn(entry: Entry | undefined, row: ScheduleRow | undefined): readonly Standby[] {
  const standbys =
    entry && row?.declarer && attempt(() => (decodeRow(entry) as { readonly standbys?: Standby[] }).standbys)
  return Array.isArray(standbys) ? standbys.filter((each: Standby | undefined) => each?.declaration?.template) : []
}

function standbyChange(id: string, entry: Entry | undefined, standbys: readonly Standby[]): RunChange {
  const key = standbyPrefix + id
  const conditions = [asRead(key, entry)]
  if (standbys.length === 0) return { conditions, then: entry === undefined ? [] : [{ kind: 'delete', key }] }
  const value = encodeRow({ standbys: standbys.slice(-standbysMax) })
  return {
    conditions,
    then: entry !== undefined && equalBytes(entry.value, value) ? [] : [{ kind: 'put', key, value }],
  }
}
