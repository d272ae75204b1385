/**
 * Starts the runs of schedules that are due. For each module, one of the workers that have it does this (`../runs/code/duties.ts`).
 *
 * Schedules need no claim: the runs and the next instant are one transaction on the revision of the schedule's row, so
 * two members that both believe that they own it only cost a failed write.
 */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { withoutSecrets } from '../../base/redaction.ts'
import type { Signal } from '../../base/signal.ts'
import { anyOutage, unreadableCodes } from '../../base/temporary-errors.ts'
import { DueIndex, parseTimedKey } from '../../core/store/due-index.ts'
import { isWorkPaused, onWorkPauseChanged } from '../../core/members/work-pause.ts'
import { forgetRetired } from '../../core/naming/resources/client.ts'
import {
  dutySetter,
  isUnreadable,
  type KnownWorker,
  oldestAmong,
  readWorkedOff,
  shareOf,
  unlessUnreadable,
  together,
} from '../runs/client.ts'
import { admit, advanceBacklogs, catchUpBacklogs } from './backlog.ts'
import { continuedFrom, firingOf, zoneOffsetOf } from './calendar.ts'
import type { ScheduleParts } from './client.ts'
import { conditionOf, overlapOf } from './inspect.ts'
import { schedulesFeature } from './interface.ts'
import { releaseFollower } from './standby-declarations.ts'
import {
  calendarOfRow,
  declaredOf,
  duePrefixOf,
  lastRunOf,
  readSchedule,
  removeStaleIndexRow,
  replacementOf,
  runKeyAt,
  runsLeftOf,
  type ScheduleRow,
  skippedUntil,
  type StoredSchedule,
  templateAt,
} from './rows.ts'

/** Longer than a take-over, so that an instant is not missed while any member could run it. */
const lateMsMax = 60_000
/** A schedule that fires more often is checked for new problems only this often. */
const checkEveryMs = 3_000
const checkedSchedulesMax = 16_384
const schedulesAtOnce = 32

export class ScheduleServer {
  readonly #parts: ScheduleParts
  readonly #joinedMs: number
  readonly #setModules = dutySetter((module, signal) => this.#follow(module, signal))
  /** For each schedule id: the time of the last check, and the causes of the problems that it found. */
  readonly #checked = new BoundedMap<string, { readonly atMs: number; readonly causes: readonly string[] }>(
    checkedSchedulesMax,
  )
  /** A member that fires any schedules advances all backlogs, whatever their modules. */
  readonly #setAdvancing = dutySetter((_, signal) => void advanceBacklogs(this.#parts, signal))
  readonly #setForgetting = dutySetter((_, signal) => forgetRetired(this.#parts.member, signal))
  readonly #followReleases: () => Promise<unknown>
  #resumedMs = -Infinity
  #isClosed = false

  constructor(parts: ScheduleParts) {
    this.#parts = parts
    this.#joinedMs = parts.member.clock.now()
    this.#followReleases = releaseFollower(parts, () => this.#isClosed)
    parts.member.onceInUse(schedulesFeature, () => {
      parts.workers.changed.add(() => this.#review())
      onWorkPauseChanged(parts.member, () => {
        this.#resumedMs = parts.member.clock.now()
        this.#review()
      })
      this.#review()
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#review()
  }

  /**
   * For a worker that is about to leave: starts the due runs of the modules' schedules, even if that is another worker's
   * duty. Resolves to the next instant.
   */
  async catchUp(modules: readonly string[], signal: Signal): Promise<number> {
    const { member } = this.#parts
    if (isWorkPaused(member)) return Infinity
    if (member.isMarked(schedulesFeature)) await this.#followReleases()
    const nextAtMs = Math.min(...(await Promise.all(modules.map((module) => this.#fireDue(module, signal)))))
    if (member.isMarked(schedulesFeature)) await catchUpBacklogs(this.#parts, signal)
    return nextAtMs
  }

  async #fireDue(module: string, signal: Signal): Promise<number> {
    const { engine, clock } = this.#parts.member
    const prefix = duePrefixOf(module)
    // A schedule that cannot fire stays due, and has its problem.
    const tried = new Set<string>()
    for (let after = ''; !signal.aborted;) {
      const { entries, more } = await engine.list(prefix, { after, entriesMax: schedulesAtOnce })
      const untried = entries.flatMap(({ key }) =>
        tried.has(key) ? [] : { indexKey: key, ...parseTimedKey(prefix, key) },
      )
      const due = untried.filter(({ atMs }) => atMs <= clock.wallMs())
      if (due.length === 0 && (untried.length > 0 || !more)) return untried[0]?.atMs ?? Infinity
      if (due.length === 0) after = entries.at(-1)?.key ?? after
      await Promise.all(due.map(({ key }) => this.#fire(key).catch(unlessUnreadable)))
      for (const { indexKey } of due) tried.add(indexKey)
    }
    return Infinity
  }

  #review(): void {
    const { member, workers } = this.#parts
    const isMine = (module: string): boolean =>
      !this.#isClosed &&
      !isWorkPaused(member) &&
      shareOf(member.address, this.#workersOf(module))(`schedules ${module}`)
    const modules = [...(workers.all().find(({ address }) => address === member.address)?.modules ?? [])].filter(isMine)
    this.#setModules(modules)
    this.#setAdvancing(modules.length > 0 ? ['backlogs'] : [])
    this.#setForgetting(!this.#isClosed && oldestAmong(workers.all()) === member.address ? ['removed names'] : [])
    void this.#followReleases()
  }

  #workersOf(module: string): readonly KnownWorker[] {
    return this.#parts.workers.all().filter(({ modules }) => modules.has(module))
  }

  /**
   * The uptime of the module's oldest worker. This member may be newer, and have taken the duty over. A pause of all work
   * counts as a time without workers.
   */
  #attendedMs(module: string): number {
    const { member } = this.#parts
    const others = new Set(this.#workersOf(module).map(({ address }) => address))
    others.delete(member.address)
    const joinedMs = member.members().flatMap((entry) => (others.has(entry.address) ? entry.joinedMs : []))
    const upMs = Math.max(member.clock.now() - this.#joinedMs, member.clock.wallMs() - Math.min(...joinedMs))
    return Math.min(upMs, member.clock.now() - this.#resumedMs)
  }

  /**
   * How late an instant may be before it counts as missed. The time since the last `workOff` counts as attended, since
   * such a worker is not meant to be there at the instant.
   */
  async #missedAfterMs({ template: { module }, missed }: ScheduleRow, dueAtMs: number): Promise<number> {
    const { engine, clock } = this.#parts.member
    const attendedMs = this.#attendedMs(module)
    const mayMatter = missed !== 'all' && attendedMs < lateMsMax && clock.wallMs() - dueAtMs >= attendedMs
    const workedOffMs = (mayMatter ? await readWorkedOff(engine, module, clock.wallMs()) : undefined) ?? Infinity
    const sinceMs = Math.min(clock.wallMs() - workedOffMs, clock.now() - this.#resumedMs)
    return Math.min(lateMsMax, Math.ceil(Math.max(this.#attendedMs(module), sinceMs)))
  }

  #follow(module: string, signal: Signal): void {
    const { engine } = this.#parts.member
    const countOf = async (tries: readonly Promise<boolean>[]): Promise<number> => {
      const report = reportAs(engine, 'start the runs of a schedule', [...anyOutage, ...unreadableCodes])
      const outcomes = await Promise.all(tries.map((each) => each.catch(report)))
      return outcomes.filter(Boolean).length
    }
    new DueIndex(this.#parts.member, {
      task: 'follow the schedules',
      prefix: duePrefixOf(module),
      signal,
      // A schedule that fails stays due, and is offered again.
      offer: (ids) => countOf(ids.map((id) => this.#fire(id))),
      onRefused: (ids, indexKeys) => countOf(ids.map((id, at) => removeStaleIndexRow(engine, id, indexKeys[at] ?? ''))),
    }).start()
  }

  async #fire(id: string): Promise<boolean> {
    try {
      const stored = await readSchedule(this.#parts.member.engine, id)
      const { row } = stored
      if (row?.nextAtMs === undefined || row.nextAtMs > this.#parts.member.clock.wallMs()) return false
      const atMs = row.nextAtMs
      return await this.#startDue(stored, row, atMs).catch(async (error: unknown) => {
        if (!isCardumenError(error) || error.code === 'closed' || error.code.startsWith('engine-')) throw error
        // The reason goes into the row, where `describe` finds it on any member.
        const problem = { atMs, message: withoutSecrets(error.message) }
        await this.#parts.member.engine.transact(replacementOf(stored, { ...row, trouble: problem }))
        return false
      })
    } finally {
      this.#warnOfProblems(id).catch(
        reportAs(this.#parts.member, 'look for problems of a schedule', [...anyOutage, ...unreadableCodes]),
      )
    }
  }

  async #startDue(stored: StoredSchedule, row: ScheduleRow, dueAtMs: number): Promise<boolean> {
    const { member, durable, Cron } = this.#parts
    const { engine, clock } = member
    const calendar = await calendarOfRow(row, Cron)
    const missedAfterMs = await this.#missedAfterMs(row, dueAtMs)
    const nowMs = clock.wallMs()
    const { instants: due, nextAtMs } = firingOf(
      continuedFrom(calendar, dueAtMs, row.zoneOffset),
      { nextAtMs: dueAtMs, missed: row.missed },
      nowMs,
      missedAfterMs,
    )
    const instants = due.slice(0, runsLeftOf(row))
    const { template, check } = await declaredOf(durable.starts, row)
    const { change: runs, taken } = await admit(
      this.#parts,
      { id: stored.id, overlap: await overlapOf(member, { ...row, template }), lastRun: lastRunOf(row) },
      instants.map((atMs) => ({ key: runKeyAt(row, atMs), template: templateAt(template, atMs) })),
    )
    const skippedAtMs = instants.slice(taken).at(-1)
    const missed = skippedUntil(row, calendar, Math.min(due[0] ?? nextAtMs, nowMs + 1) - 1)
    const count = (missed?.count ?? 0) + instants.length - taken
    const advance = replacementOf(stored, {
      ...row,
      ...(row.runs && { runs: { ...row.runs, count: row.runs.count + taken } }),
      nextAtMs,
      zoneOffset: zoneOffsetOf(calendar, nextAtMs),
      lastAtMs: instants[taken - 1] ?? row.lastAtMs,
      skipped: skippedAtMs === undefined ? missed : { count, lastAtMs: skippedAtMs },
      trouble: undefined,
    })
    const { succeeded } = await engine.transact(together(check, advance, runs))
    if (succeeded) return true
    const isCurrent = await durable.starts.isCurrent({ template, check })
    return isCurrent ? false : await this.#startDue(stored, row, dueAtMs)
  }

  /** Warns of each problem once, and again only after it has gone away. */
  async #warnOfProblems(id: string): Promise<void> {
    const { member, warn } = this.#parts
    const atMs = member.clock.now()
    const before = this.#checked.get(id)
    if (warn === undefined || (before !== undefined && atMs - before.atMs < checkEveryMs)) return
    const known = before?.causes ?? []
    this.#checked.set(id, { atMs, causes: known })
    const { path, problems } = await problemsOf(this.#parts, id)
    this.#checked.set(id, { atMs, causes: [...problems.keys()] })
    // An operator who has paused a queue knows it.
    for (const [cause, text] of problems)
      if (cause !== 'paused' && !known.includes(cause)) warn(`The schedule ${path} needs attention. ${text}`)
  }
}

async function problemsOf(
  { member, durable }: ScheduleParts,
  id: string,
): Promise<{ readonly path: string; readonly problems: ReadonlyMap<string, string> }> {
  try {
    const { row } = await readSchedule(member.engine, id)
    return {
      path: row?.path ?? id,
      problems: row ? (await conditionOf(member, durable.starts, id, row)).problems : new Map(),
    }
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return { path: id, problems: new Map([['rows', `The schedule cannot fire: ${error.message}`]]) }
  }
}
