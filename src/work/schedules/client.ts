/** Declares and steers schedules. It works on the engine alone, so no other member has to be alive. */
import { withoutAnnotation } from '../../base/codec/annotations.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError, invalidOption, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { checkCount, checkNumber, checkOneOf, checkOptionNames, checkMagnitude } from '../../base/option-checks.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { entriesOf, pagesOf } from '../../kernel/engine-rows.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import type { Engine } from '../../platform/engine.ts'
import { request, checkRequestOptions, type WriteGuard } from '../../core/store/engine-request.ts'
import type { Discarded, Discarding } from '../../core/members/discard-report.ts'
import { isWorkPaused, pauseTextOf } from '../../core/members/work-pause.ts'
import { type DurableClient, type PlannedStart, type RunCallOptions, type RunHandle, together } from '../runs/client.ts'
import { checkTarget, type Resources, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { admit } from './backlog.ts'
import { ambiguityIn, calendarOf, continuedFrom, instantText, intervalInWords, zoneOffsetOf } from './calendar.ts'
import { conditionOf, overlapOf, type Previews, scheduleTable } from './inspect.ts'
import {
  missedChoices,
  overlapChoices,
  type Schedule,
  type RescheduleOptions,
  type ScheduleDescription,
  type ScheduleInterval,
  type ScheduleOptions,
  type Schedules,
  schedulesFeature,
} from './interface.ts'
import { plainPattern } from './pattern.ts'
import {
  ownDeclarer,
  type ReleaseParts,
  standbyPrefix,
  storeChosenTime,
  storeDeclaration,
} from './standby-declarations.ts'
import type { OwnHistory } from './repeats.ts'
import {
  calendarOfRow,
  declaredOf,
  declaredTimeOf,
  hasSameInstants,
  inWordsOf,
  isAnotherCall,
  lastRunOf,
  newerPattern,
  nextFrom,
  readSchedule,
  removeIfDamaged,
  replacementOf,
  runsLeftOf,
  schedulePrefix,
  type ScheduleDeclaration,
  type ScheduleRow,
  type ScheduleTime,
  templateAt,
  timeFieldsOf,
  timingOf,
  withChosenTime,
  withDueSkipped,
} from './rows.ts'

const optionNames = ['timeZone', 'missed', 'overlap', 'endAtMs', 'runsMax', 'args', 'signal', 'timeoutMs']
/** The arguments are written again at every instant, and for each of `runsAtOnce` runs. */
const argsBytesMax = 32_768
const nameCharactersMax = 100
const intervalMsMin = 1_000
/** The end of the year 9999. */
const lastInstantMs = 253_402_300_799_999
const upcomingCount = 3
const historiesMax = 16_384
const unlessGone = recoverWith(undefined, 'object-unknown', 'name-unknown')
/** What a listing shows in place of a row that cannot be read. */
const unreadable = {
  pattern: '',
  timeZone: '',
  inWords: '',
  module: '',
  functionName: '',
  runPrefix: '',
  missed: 'once',
  overlap: 'allow',
  isPaused: false,
  upcomingAtMs: [],
  backlog: 0,
  skipped: 0,
  problem:
    'The row of the schedule is damaged, or a newer version wrote it. Declare a damaged schedule again, or remove it.',
} as const

export interface ScheduleParts extends ReleaseParts {
  readonly resources: Resources
  readonly durable: DurableClient
  readonly warn: ((text: string) => void) | undefined
}

type Edit = (row: ScheduleRow | undefined) => ScheduleRow | undefined | Promise<ScheduleRow>

export class ScheduleClient implements Schedules {
  readonly #parts: ScheduleParts
  /** By the id of a schedule. */
  readonly #histories = new BoundedMap<string, OwnHistory>(historiesMax)

  constructor(parts: ScheduleParts) {
    this.#parts = parts
  }

  async declare(
    target: ResourceTarget,
    when: string | ScheduleInterval,
    remote: unknown,
    options: ScheduleOptions,
  ): Promise<Schedule> {
    const { member, durable } = this.#parts
    const handle = this.handleOf(target, true)
    checkOptionNames('schedule', options, optionNames)
    const { timeZone = 'UTC', missed = 'once', overlap, endAtMs, runsMax, args = [] } = options
    if (endAtMs !== undefined) checkNumber('endAtMs', endAtMs, { kind: 'instant', most: lastInstantMs })
    if (runsMax !== undefined) checkCount('runsMax', runsMax, 1)
    checkOneOf('missed', missed, missedChoices)
    if (overlap !== undefined) checkOneOf('overlap', overlap, overlapChoices)
    if (!Array.isArray(args)) throw invalidOption('The type of args', typeof args, 'an array')
    // A framework may declare a schedule during any request, whose user the runs must not get.
    const planned = durable.starts.planner.plan(remote, args, { middleware: undefined })
    const bare = durable.starts.planner.plan(remote, args, { middleware: undefined, defaults: undefined })
    const plan = planned.accepting === undefined ? planned : { ...planned, input: await planned.accepting }
    if (!plan.isKeyDrawn)
      throw new CardumenError('option-invalid', 'Each run of a schedule gets its own key; leave out the option "key".')
    if (plan.settings.runAtMs !== undefined)
      throw new CardumenError(
        'option-invalid',
        'A schedule chooses the time of each run; leave out the option "runAt".',
      )
    const sizeBytes = withoutAnnotation(plan.input).length
    if (sizeBytes > argsBytesMax)
      throw new CardumenError('too-large', `args has ${sizeBytes} bytes; a schedule stores at most ${argsBytesMax}.`)
    if (!isInterval(when)) await this.#refuseAmbiguous(target, when, timeZone, options)
    const time = timeFieldsOf(await this.#checkedTime(when, timeZone), { endAtMs, runsMax })
    let isNewEnd = false
    await this.#request(target, 'declare', options, async (resource, guard) => {
      // Each run gets a trace of its own, rather than the one that declared the schedule.
      const given = await durable.starts.templateOf({ ...plan, signal: guard.signal, traceContext: undefined })
      await durable.starts.confirmed(given)
      const template = await durable.starts.withFixedPlace(given)
      const hasDefaults = template.given === undefined && bare.settings.given !== undefined
      const asGiven = hasDefaults ? await this.#asGiven({ ...bare, signal: guard.signal }) : undefined
      await removeIfDamaged(member.engine, resource.id)
      const declaration = {
        path: resource.path,
        runPrefix: runPrefixOf(resource),
        ...time,
        missed,
        overlap,
        ...(time.pattern === newerPattern && { endAtMs, runsMax }),
        template,
        ...(asGiven && { asGiven }),
        declarer: ownDeclarer(this.#parts, template.module),
      }
      const whenNew = { conditions: [], then: [inUseMark(schedulesFeature)] }
      const history = this.#histories.get(resource.id) ?? 'none'
      const { before, waits } = await storeDeclaration(this.#parts, guard, resource.id, {
        declaration,
        history,
        whenNew,
      })
      if (before === undefined) await this.#keepName(target, resource, guard)
      this.#histories.set(resource.id, waits ? 'waited' : 'applied')
      isNewEnd = !waits && before?.endAtMs !== endAtMs
      if (before !== undefined) this.#warnIfKept(before, declaration, waits)
    })
    if (isNewEnd && endAtMs !== undefined && endAtMs < member.clock.wallMs())
      this.#parts.warn?.(
        `The schedule of ${plan.functionName} has already ended, at ${instantText(endAtMs)}. If that is a mistake, give endAtMs in milliseconds since 1970.`,
      )
    return handle
  }

  #warnIfKept(before: ScheduleRow, declaration: ScheduleDeclaration, waits: boolean): void {
    const declared = withChosenTime(before, undefined)
    if (waits && isAnotherCall(declared, declaration))
      this.#parts.warn?.(
        `The schedule ${before.path} keeps the declaration of a newer release, ${inWordsOf(before)}. The one of this process takes effect if its release becomes current again. To change the time now, call reschedule().`,
      )
    else if (before.declaredTime && !hasSameInstants(declared, declaration) && !hasSameInstants(before, declaration))
      this.#parts.warn?.(
        `The schedule ${before.path} keeps the time that reschedule() has set, ${inWordsOf(before)}. For the time of its declaration, call reschedule('declared').`,
      )
  }

  async #asGiven(plan: PlannedStart): Promise<ScheduleRow['asGiven']> {
    const template = await this.#parts.durable.starts.templateOf({ ...plan, traceContext: undefined })
    const { module: _module, input: _input, ...asGiven } = template
    return asGiven
  }

  get(target: ResourceTarget): Schedule {
    return this.handleOf(target, false)
  }

  /** @param hasExisted - if true, a missing name means that the schedule was removed. */
  handleOf(target: ResourceTarget, hasExisted: boolean): Schedule {
    checkTarget(target, 'schedule')
    let isKnown = hasExisted
    const named = async <Answer>(asking: Promise<Answer>): Promise<Answer> => {
      const answer = await asking.catch((error: unknown) => {
        throw isKnown && isCardumenError(error, 'name-unknown') ? removedError() : error
      })
      isKnown = true
      return answer
    }
    const editing =
      (operation: keyof Schedule, edit: Edit) =>
      (options: RunCallOptions = {}) =>
        named(this.#request(target, operation, options, ({ id }, guard) => this.#edit(id, guard, edit)))
    return {
      pause: editing('pause', (row) => this.#paused(existing(row))),
      resume: editing('resume', (row) => this.#resumed(existing(row))),
      remove: (options = {}) =>
        named(
          this.#request(target, 'remove', options, (resource, guard) => this.#remove(target, resource, guard)),
        ).catch(unlessGone),
      reschedule: (when, options = {}) => named(this.#reschedule(target, when, options)),
      runNow: (options = {}) => named(this.#runNow(target, options)),
      describe: (options = {}) =>
        named(
          this.#request(target, 'describe', options, async ({ id }) =>
            this.describe({ ...existing((await readSchedule(this.#parts.member.engine, id)).row), id }),
          ),
        ),
    }
  }

  /** The holder of a capability may declare the schedule again, so only a removal by path takes the name. */
  async #remove(target: ResourceTarget, resource: Resource, guard: WriteGuard): Promise<void> {
    const { member, resources } = this.#parts
    await this.onDestroyed(resource.id, guard)
    if (typeof target !== 'string') return
    await resources.retire(target, resource)
    if ((await readSchedule(member.engine, resource.id)).row !== undefined)
      await this.#keepName(target, resource, guard)
  }

  /**
   * A removal and a declaration may overlap. Each looks at the other's write after its own, so one restores the name. The
   * removal has ended a capability for good, so a declaration with that is taken back.
   */
  async #keepName(target: ResourceTarget, { id }: Resource, guard: WriteGuard): Promise<void> {
    const { resources } = this.#parts
    if (typeof target === 'string') await resources.restore(target, 'schedule')
    else
      await resources.existing(target, ['schedule']).catch(async (error: unknown) => {
        if (isCardumenError(error, 'object-unknown')) await this.onDestroyed(id, guard)
        throw error
      })
  }

  /** All schedules of the system, whatever this process's rights are, for the command line. */
  async *list(): AsyncGenerator<ScheduleDescription> {
    for await (const { entries } of pagesOf(this.#parts.member.engine, schedulePrefix)) {
      const previews: Previews = new Map()
      yield* await Promise.all(entries.map((entry) => this.describe(scheduleTable.read(entry), previews)))
    }
  }

  /** Lets every schedule whose instant has come continue from now, as after a pause of its own. */
  async *discardMissed(isDryRun: boolean): Discarding {
    const { engine, clock } = this.#parts.member
    const hasMissed = (row: ScheduleRow): boolean => isReadable(row) && (row.nextAtMs ?? Infinity) <= clock.wallMs()
    const skip: Edit = (row) => {
      if (row === undefined || !hasMissed(row)) return row
      const paused = { ...row, nextAtMs: undefined }
      // It stays paused if this process does not know its time zone.
      return this.#resumed(paused).catch(recoverWith(paused, 'option-invalid'))
    }
    for await (const { entries } of pagesOf(engine, schedulePrefix)) {
      const due = entries.map((entry) => scheduleTable.read(entry)).filter(hasMissed)
      if (!isDryRun) await Promise.all(due.map(({ id }) => this.#edit(id, engine, skip)))
      yield due.map(({ path }): Discarded => ({ kind: 'schedules', name: path }))
    }
  }

  /** A queue must not be destroyed under a schedule, whose runs would lose their limits. @throws CardumenError `queue-in-use`. */
  async checkUnused(queueId: string): Promise<void> {
    const previews: Previews = new Map()
    for await (const entry of entriesOf(this.#parts.member.engine, schedulePrefix)) {
      const row = scheduleTable.read(entry)
      if (
        isReadable(row) &&
        (await declaredOf(this.#parts.durable.starts, row, previews)).template.job?.queue === queueId
      )
        throw new CardumenError('queue-in-use', `The schedule ${row.path} puts its runs into the queue.`, {
          hint: 'Declare the schedule without this queue, or remove it with "cardumen work schedules PATH --remove".',
        })
    }
  }

  async onDestroyed(id: string, writer: Pick<Engine, 'transact'> = this.#parts.member.engine): Promise<void> {
    await removeIfDamaged(this.#parts.member.engine, id)
    await this.#edit(id, writer, () => undefined)
  }

  async #reschedule(
    target: ResourceTarget,
    when: string | ScheduleInterval,
    options: RescheduleOptions,
  ): Promise<void> {
    checkOptionNames('reschedule', options, ['timeZone', 'signal', 'timeoutMs'])
    if (when === 'declared' && options.timeZone !== undefined)
      throw invalidOption('timeZone', options.timeZone, 'left out, or given with a cron pattern')
    const interval = isInterval(when) ? checkedInterval(when, options.timeZone ?? 'UTC') : undefined
    const choose = async (row: ScheduleRow): Promise<ScheduleTime | undefined> => {
      if (when === 'declared' || isInterval(when)) return interval
      // An interval has no zone to keep.
      const { timeZone = (typeof timingOf(row) === 'number' ? declaredTimeOf(row) : row).timeZone } = options
      const ambiguity = ambiguityIn({ pattern: when, timeZone })
      if (ambiguity !== undefined) throw new CardumenError('option-invalid', ambiguity)
      return await this.#checkedTime(when, timeZone)
    }
    await this.#request(target, 'reschedule', options, async ({ id }, guard) => {
      if (!(await storeChosenTime(this.#parts, guard, id, choose))) throw removedError()
    })
  }

  async #checkedTime(written: string | ScheduleInterval, timeZone: string): Promise<ScheduleTime> {
    if (isInterval(written)) return checkedInterval(written, timeZone)
    const { member, Cron } = this.#parts
    const calendar = await calendarOf({ pattern: written, timeZone }, Cron)
    if (calendar(member.clock.wallMs()) === Number.POSITIVE_INFINITY)
      throw new CardumenError(
        'option-invalid',
        `The pattern "${excerptOf(written)}" never fires; check its day and month, and that the clocks do not skip its hour.`,
      )
    return { timing: plainPattern(written), written, timeZone }
  }

  /** An ambiguous pattern that is already stored gets only a warning, so that its program still starts. */
  async #refuseAmbiguous(
    target: ResourceTarget,
    pattern: string,
    timeZone: string,
    { signal, timeoutMs }: RunCallOptions,
  ): Promise<void> {
    const ambiguity = ambiguityIn({ pattern, timeZone })
    if (ambiguity === undefined) return
    const { member, resources, warn } = this.#parts
    const row = await request(member, { subject: 'declare schedule', signal, timeoutMs }, async () => {
      const resource = await resources.existing(target, ['schedule']).catch(unlessGone)
      return resource && (await readSchedule(member.engine, resource.id)).row
    })
    if (row?.pattern !== pattern || row.timeZone !== timeZone) throw new CardumenError('option-invalid', ambiguity)
    warn?.(`The schedule ${row.path} is declared as it was stored. ${ambiguity}`)
  }

  async #paused(row: ScheduleRow): Promise<ScheduleRow> {
    const { member, Cron } = this.#parts
    return { ...(await withDueSkipped(row, Cron, member.clock.wallMs())), nextAtMs: undefined }
  }

  async #resumed(row: ScheduleRow): Promise<ScheduleRow> {
    const { member, Cron } = this.#parts
    if (row.nextAtMs !== undefined) return row
    const calendar = await calendarOfRow(row, Cron)
    const nextAtMs = nextFrom(member.clock.wallMs(), calendar, row)
    return { ...row, nextAtMs, zoneOffset: zoneOffsetOf(calendar, nextAtMs) }
  }

  #runNow(target: ResourceTarget, options: RunCallOptions): Promise<RunHandle> {
    const { member, durable } = this.#parts
    // The key is generated once, so that a repeated attempt finds the run that an earlier attempt started.
    const suffix = `now-${durable.starts.planner.drawKey()}`
    let atMs: number | undefined
    return this.#request(target, 'runNow', options, async ({ id }, guard) => {
      atMs ??= member.clock.wallMs()
      for (;;) {
        const stored = await readSchedule(member.engine, id)
        const row = existing(stored.row)
        const key = row.runPrefix + suffix
        const noted = replacementOf(stored, { ...row, lastExtra: { atMs, key } })
        const { template, check } = await declaredOf(durable.starts, row)
        const overlap = await overlapOf(member, { ...row, template })
        const policy = { id, overlap: overlap === 'skip' ? 'queue' : overlap, lastRun: lastRunOf(row) } as const
        const { change } = await admit(this.#parts, policy, [
          { key, template: templateAt(template, atMs), startId: suffix },
        ])
        if ((await guard.transact(together(check, change, noted))).succeeded) return durable.get(key)
        durable.starts.declarations.distrust(check.conditions)
      }
    })
  }

  async describe(row: ScheduleRow & { readonly id: string }, previews?: Previews): Promise<ScheduleDescription> {
    if (!isReadable(row)) return { ...unreadable, path: row.path }
    const { member, durable } = this.#parts
    const { path, pattern, timeZone, missed, runPrefix, nextAtMs, lastAtMs, skipped, endAtMs } = row
    const { module, functionName } = row.template
    const { overlap, backlog, currentRun, problems, queue } = await conditionOf(
      member,
      durable.starts,
      row.id,
      row,
      previews,
    )
    const lack = await durable.problemOfModule(module, queue)
    const problem = [lack, ...problems.values()].filter(Boolean).join(' ')
    const lastRun = lastRunOf(row)
    return {
      path,
      pattern: row.writtenPattern ?? pattern,
      timeZone,
      inWords: inWordsOf(row),
      missed,
      overlap,
      module,
      functionName,
      runPrefix,
      isPaused: nextAtMs === undefined,
      ...(row.declaredTime && { isRescheduled: true }),
      ...(endAtMs !== undefined && { endAtMs }),
      ...(row.runs && { runsLeft: runsLeftOf(row) }),
      ...(nextAtMs !== undefined && (nextAtMs === Infinity ? { hasEnded: true } : { nextAtMs })),
      // This process may not know a time zone that the declaring process knew.
      upcomingAtMs: (await this.#upcoming(row).catch(recoverWith(undefined, 'option-invalid'))) ?? [],
      backlog,
      ...(currentRun !== undefined && { currentRun }),
      skipped: skipped?.count ?? 0,
      ...(skipped !== undefined && { lastSkippedAtMs: skipped.lastAtMs }),
      ...(lastAtMs !== undefined && lastRun !== undefined && { lastAtMs, lastRun }),
      ...(row.lastExtra && { lastExtraAtMs: row.lastExtra.atMs, lastExtraRun: row.lastExtra.key }),
      ...(lack !== undefined && { lacksWorker: true }),
      ...(problem !== '' && { problem }),
      ...(Number.isFinite(nextAtMs) && isWorkPaused(member) && { pause: pauseTextOf(member) }),
    }
  }

  async #upcoming(row: ScheduleRow): Promise<readonly number[]> {
    if (row.nextAtMs === undefined) return []
    const calendar = continuedFrom(await calendarOfRow(row, this.#parts.Cron), row.nextAtMs, row.zoneOffset)
    const instants: number[] = []
    const nowMs = this.#parts.member.clock.wallMs()
    let atMs = row.nextAtMs > nowMs ? row.nextAtMs : calendar(nowMs)
    while (atMs < Infinity && instants.length < upcomingCount) {
      instants.push(atMs)
      atMs = calendar(atMs)
    }
    return instants.slice(0, runsLeftOf(row))
  }

  async #edit(id: string, writer: Pick<Engine, 'transact'>, edit: Edit): Promise<void> {
    for (;;) {
      const stored = await readSchedule(this.#parts.member.engine, id)
      const row = await edit(stored.row)
      const standbys = { conditions: [], then: row ? [] : [{ kind: 'delete', key: standbyPrefix + id } as const] }
      if ((await writer.transact(together(replacementOf(stored, row), standbys))).succeeded) return
    }
  }

  async #request<Answer>(
    target: ResourceTarget,
    operation: keyof Schedule | 'declare',
    options: RunCallOptions,
    attempt: (resource: Resource, guard: WriteGuard) => Promise<Answer>,
  ): Promise<Answer> {
    if (operation !== 'declare' && operation !== 'reschedule') checkRequestOptions(`schedule.${operation}`, options)
    const { signal, timeoutMs } = options
    const { member, resources } = this.#parts
    const isPath = typeof target === 'string'
    const use = { rights: operation === 'describe' ? rights.read : rights.modify, operation }
    const subject = `${operation} ${isPath ? target : 'schedule'}`
    return await request(member, { subject, signal, timeoutMs }, async (guard) => {
      // Only a declaration creates a name.
      const resource =
        isPath && operation !== 'declare'
          ? await resources.existing(target, ['schedule'], use)
          : await resources.open(target, 'schedule', use, { signal: guard.signal })
      return await attempt(resource, guard)
    })
  }
}

function isInterval(when: string | ScheduleInterval): when is ScheduleInterval {
  return typeof when === 'object' && when !== null
}

function checkedInterval(interval: ScheduleInterval, timeZone: string): ScheduleTime {
  checkOptionNames('The interval of a schedule', interval, ['every'])
  const { every } = interval
  checkCount('every', every, intervalMsMin, lastInstantMs)
  checkMagnitude('every', every, 'duration')
  if (timeZone !== 'UTC') throw invalidOption('timeZone', timeZone, 'left out, or given with a cron pattern')
  return { timing: every, written: intervalInWords(every), timeZone }
}

/** The name is for people; the id tells schedules of one name in different directories apart. */
function runPrefixOf({ path, id }: Resource): string {
  const name = path.slice(path.lastIndexOf('/') + 1).slice(0, nameCharactersMax)
  return `${name.toWellFormed()}-${id.slice(0, 16)}@`
}

function isReadable({ template }: Partial<ScheduleRow>): boolean {
  return template !== undefined
}

function existing(row: ScheduleRow | undefined): ScheduleRow {
  if (row !== undefined) return row
  throw removedError()
}

function removedError(): CardumenError {
  return new CardumenError('object-unknown', 'The schedule was removed; declare it again with system.schedule.')
}
