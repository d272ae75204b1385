/**
 * The rows of schedules, in the format of the rows of runs.
 *
 *     schedule/row/ID                  the declaration and its next instant; its revision fences every writer
 *     schedule/due/"MODULE"/TIME/ID    the index by that instant; absent during a pause and after the end
 *
 * `backlog.ts` has the rows that keep its runs apart, and `standby-declarations.ts` the declarations of other releases.
 */
import { withItem } from '../../base/accepted-values.ts'
import { withoutAnnotation } from '../../base/codec/annotations.ts'
import { equalBytes } from '../../base/bytes.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { asRead } from '../../kernel/engine-rows.ts'
import type { Condition, Engine, Operation } from '../../platform/engine.ts'
import { timedKey } from '../../core/store/due-index.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import {
  type Declared,
  flawOf,
  noChange,
  type RunChange,
  type RunTemplate,
  scoped,
  type Starts,
} from '../runs/client.ts'
import {
  type Calendar,
  calendarOf,
  continuedFrom,
  type CronClass,
  instantsBetween,
  instantText,
  intervalCalendar,
  intervalInWords,
  type ZoneOffset,
  zoneOffsetOf,
} from './calendar.ts'
import type { MissedInstants, Overlap, Planned } from './interface.ts'
import { patternInWords } from './pattern-words.ts'

export const schedulePrefix = 'schedule/row/'
export const duePrefix = 'schedule/due/'
/** The stored `pattern` of a schedule with an interval or an end, which has its timing in other fields. */
export const newerPattern = 'needs a newer release'

export interface ScheduleRow {
  readonly path: string
  readonly runPrefix: string
  /** The pattern, in spellings that every release reads. `writtenPattern` is the declared one, if that differs. */
  readonly pattern: string
  readonly writtenPattern?: string | undefined
  /** Set if `pattern` is `newerPattern`: the real pattern, or the interval in milliseconds. */
  readonly timing?: string | number
  readonly endAtMs?: number | undefined
  /** `count` is the number of instants that have had a run since it got a limit. */
  readonly runs?: { readonly max: number; readonly count: number } | undefined
  readonly timeZone: string
  readonly missed: MissedInstants
  readonly overlap?: Overlap | undefined
  /** It has the defaults that the declaring process has imported. They hold while no stored declaration names the function. */
  readonly template: RunTemplate
  /** Set if `template` includes defaults: the template with the given options alone. Older rows lack it. */
  readonly asGiven?: Omit<RunTemplate, 'module' | 'input'> | undefined
  /** The release whose declaration this is. Unset if that is unknown, as in older rows. */
  readonly declarer?: Declarer | undefined
  /** Set while `reschedule` has chosen the time above: the time of the declaration. */
  readonly declaredTime?: ScheduleTime | undefined
  /** What a restart of each release would declare (`repeats.ts`). Unset in older rows. */
  readonly repeats?: readonly Repeat[] | undefined
  /** Undefined while it is paused, and Infinity after its end. */
  readonly nextAtMs: number | undefined
  readonly zoneOffset?: ZoneOffset | undefined
  /** The last instant that got a run. */
  readonly lastAtMs: number | undefined
  /** The latest run that `runNow` has started. Unset in older rows. */
  readonly lastExtra?: { readonly atMs: number; readonly key: string } | undefined
  /** The instants that have had no run, because they were missed or because of `overlap: 'skip'`. */
  readonly skipped?: { readonly count: number; readonly lastAtMs: number } | undefined
  /** The problem that kept an instant from getting its run. It applies only while that instant is the next. */
  readonly trouble?: { readonly atMs: number; readonly message: string } | undefined
}

/** A stated release, or else the version of the module. */
export interface Declarer {
  readonly release?: string | undefined
  readonly version?: string
}

export interface Repeat {
  readonly declarer: Declarer | undefined
  readonly digest: string
}

/** When a schedule fires, apart from its end. */
export interface ScheduleTime {
  /** A pattern in spellings that every release reads, or an interval in milliseconds. */
  readonly timing: string | number
  readonly written: string
  readonly timeZone: string
}

/** The fields that `system.schedule` gives. */
export type ScheduleDeclaration = Omit<
  ScheduleRow,
  'runs' | 'repeats' | 'nextAtMs' | 'zoneOffset' | 'lastAtMs' | 'lastExtra' | 'skipped' | 'trouble'
> & {
  readonly runsMax?: number | undefined
}

export interface StoredSchedule {
  readonly id: string
  readonly row: ScheduleRow | undefined
  readonly unchanged: Condition
}

export function timingOf({ timing, pattern }: Pick<ScheduleRow, 'timing' | 'pattern'>): string | number {
  return timing ?? pattern
}

export async function calendarOfRow(
  row: Pick<ScheduleRow, 'timing' | 'pattern' | 'timeZone' | 'endAtMs'>,
  Cron: CronClass | undefined,
): Promise<Calendar> {
  const [timing, { timeZone, endAtMs = Infinity }] = [timingOf(row), row]
  const endless =
    typeof timing === 'number' ? intervalCalendar(timing) : await calendarOf({ pattern: timing, timeZone }, Cron)
  const calendar = (afterMs: number): number => {
    const atMs = endless(afterMs)
    return atMs > endAtMs ? Infinity : atMs
  }
  return Object.assign(calendar, { offsetMsAt: endless.offsetMsAt })
}

export function declarationIn(row: ScheduleRow): ScheduleDeclaration {
  const {
    runs,
    repeats: _repeats,
    nextAtMs: _next,
    zoneOffset: _offset,
    lastAtMs: _last,
    skipped: _skipped,
    trouble: _trouble,
    ...declared
  } = row
  return { ...declared, runsMax: runs?.max }
}

export function timeFieldsOf(
  { timing, written, timeZone }: ScheduleTime,
  { endAtMs, runsMax }: Pick<ScheduleDeclaration, 'endAtMs' | 'runsMax'>,
): Pick<ScheduleRow, 'pattern' | 'writtenPattern' | 'timing' | 'timeZone'> {
  const pattern = typeof timing === 'string' && (endAtMs ?? runsMax) === undefined ? timing : newerPattern
  const writtenPattern = written === pattern ? undefined : written
  return { pattern, writtenPattern, timeZone, ...(pattern === newerPattern && { timing }) }
}

function timeOf(declaration: ScheduleDeclaration): ScheduleTime {
  const { pattern, writtenPattern = pattern, timeZone } = declaration
  return { timing: timingOf(declaration), written: writtenPattern, timeZone }
}

export function declaredTimeOf(declaration: ScheduleDeclaration): ScheduleTime {
  return declaration.declaredTime ?? timeOf(declaration)
}

/** Undefined unless `reschedule` has set the time. */
export function chosenTimeOf(row: ScheduleRow | undefined): ScheduleTime | undefined {
  return row?.declaredTime && timeOf(row)
}

/** The declaration with a chosen time in place of its own, or with its own again. */
export function withChosenTime(
  declaration: ScheduleDeclaration,
  chosen: ScheduleTime | undefined,
): ScheduleDeclaration {
  if (chosen === undefined && declaration.declaredTime === undefined) return declaration
  const declaredTime = declaredTimeOf(declaration)
  const { timing: _timing, ...rest } = declaration
  return { ...rest, ...timeFieldsOf(chosen ?? declaredTime, declaration), declaredTime: chosen && declaredTime }
}

export function hasSameInstants(
  left: Pick<ScheduleRow, 'timing' | 'pattern' | 'timeZone'>,
  right: typeof left,
): boolean {
  return timingOf(left) === timingOf(right) && left.timeZone === right.timeZone
}

/** Whether they differ in more than their options, which change with the defaults of each release. */
export function isAnotherCall(row: ScheduleDeclaration, declaration: ScheduleDeclaration): boolean {
  const [stored, { functionName, input }] = [row.template, declaration.template]
  const hasSameArguments = equalBytes(withoutAnnotation(stored.input), withoutAnnotation(input))
  return !hasSameInstants(row, declaration) || stored.functionName !== functionName || !hasSameArguments
}

export function inWordsOf(row: ScheduleRow): string {
  const timing = timingOf(row)
  const { timeZone, runs, endAtMs } = row
  const parts = [typeof timing === 'number' ? intervalInWords(timing) : `${patternInWords(timing)} (${timeZone})`]
  if (runs !== undefined) parts.push(runs.max === 1 ? 'once' : `${runs.max} times`)
  if (endAtMs !== undefined) parts.push(`until ${instantText(endAtMs)}`)
  return parts.join(', ')
}

/** The row under a new declaration. It keeps its pause and its counts, and its next instant unless the pattern has changed. */
export function redeclared(
  row: ScheduleRow | undefined,
  { runsMax, ...declared }: ScheduleDeclaration,
  calendar: Calendar,
  nowMs: number,
): ScheduleRow {
  const goesOn = row && hasSameInstants(row, declared) && row.nextAtMs !== Infinity
  const keepsTime = row && (row.nextAtMs === undefined || goesOn)
  const nextAtMs = keepsTime ? row.nextAtMs : nextFrom(nowMs, calendar, row)
  return {
    ...declared,
    ...(runsMax !== undefined && { runs: { max: runsMax, count: row?.runs?.count ?? 0 } }),
    repeats: row?.repeats,
    nextAtMs,
    zoneOffset: keepsTime ? row.zoneOffset : zoneOffsetOf(calendar, nextAtMs ?? Infinity),
    lastAtMs: row?.lastAtMs,
    ...(row?.lastExtra && { lastExtra: row.lastExtra }),
    skipped: row?.skipped,
  }
}

/** This member's clock may be behind the clock of the member that fired the schedule last. */
export function nextFrom(nowMs: number, calendar: Calendar, row: ScheduleRow | undefined): number {
  return calendar(Math.max(nowMs, row?.lastAtMs ?? 0, row?.skipped?.lastAtMs ?? 0))
}

/** The row's `skipped`, together with its instants from the next one up to and including `untilMs`. */
export function skippedUntil(row: ScheduleRow, calendar: Calendar, untilMs: number): ScheduleRow['skipped'] {
  const { nextAtMs = Infinity, skipped } = row
  if (nextAtMs > untilMs) return skipped
  const continued = continuedFrom(calendar, nextAtMs, row.zoneOffset)
  const missed = instantsBetween(continued, timingOf(row), nextAtMs, untilMs)
  return { count: (skipped?.count ?? 0) + missed.count, lastAtMs: missed.lastAtMs }
}

/** For a change that leaves the due instants without a run: counts them as skipped. */
export async function withDueSkipped(
  row: ScheduleRow,
  Cron: CronClass | undefined,
  nowMs: number,
): Promise<ScheduleRow> {
  if ((row.nextAtMs ?? Infinity) > nowMs) return row
  // If this process cannot read the pattern or the time zone, it knows only the stored instant.
  const count = async (): Promise<ScheduleRow['skipped']> => skippedUntil(row, await calendarOfRow(row, Cron), nowMs)
  const skipped = await count().catch(recoverWith(undefined, 'option-invalid'))
  return { ...row, skipped: skipped ?? skippedUntil(row, () => Infinity, nowMs) }
}

export function runsLeftOf({ runs }: ScheduleRow): number {
  return runs === undefined ? Infinity : Math.max(0, runs.max - runs.count)
}

function withEnd(row: ScheduleRow): ScheduleRow {
  const { nextAtMs, endAtMs = Infinity } = row
  return nextAtMs !== undefined && (nextAtMs > endAtMs || runsLeftOf(row) === 0) ? { ...row, nextAtMs: Infinity } : row
}

export function duePrefixOf(module: string): string {
  return scoped(duePrefix, module)
}

export async function readSchedule(engine: Engine, id: string): Promise<StoredSchedule> {
  const key = schedulePrefix + id
  const entry = await engine.get(key)
  return { id, row: entry && (decodeRow(entry) as ScheduleRow), unchanged: asRead(key, entry) }
}

/** Lets a damaged schedule be removed, or declared again. Its index row is left to `removeStaleIndexRow`. */
export async function removeIfDamaged(engine: Engine, id: string): Promise<void> {
  const key = schedulePrefix + id
  const entry = await engine.get(key)
  if (entry === undefined || flawOf(() => decodeRow(entry))?.code !== 'state-damaged') return
  await engine.transact({ conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] })
}

/** Resolves to whether the index row belonged to an earlier row of the schedule, and has been removed. */
export async function removeStaleIndexRow(engine: Engine, id: string, indexKey: string): Promise<boolean> {
  const { row, unchanged: isSame } = await readSchedule(engine, id)
  if (indexKeyOf(id, row) === indexKey) return false
  return (await engine.transact({ conditions: [isSame], then: [{ kind: 'delete', key: indexKey }] })).succeeded
}

function indexKeyOf(id: string, row: ScheduleRow | undefined): string | undefined {
  if (row?.nextAtMs === Infinity) return undefined
  return row && timedKey(duePrefixOf(row.template.module), row.nextAtMs, id)
}

/** Writes or deletes the row, and keeps the index in step. Fails if the row has changed since it was read. */
export function replacementOf({ id, row, unchanged }: StoredSchedule, next: ScheduleRow | undefined): RunChange {
  const after = next && withEnd(next)
  const [key, value] = [schedulePrefix + id, after && encodeRow(after)]
  const [from, to] = [indexKeyOf(id, row), indexKeyOf(id, after)]
  const then: Operation[] = []
  if (value === undefined) then.push({ kind: 'delete', key })
  else if (row === undefined || !equalBytes(encodeRow(row), value)) then.push({ kind: 'put', key, value })
  if (from !== undefined && from !== to) then.push({ kind: 'delete', key: from })
  if (to !== undefined && from !== to) then.push({ kind: 'put', key: to, value: new Uint8Array(0) })
  return { conditions: [unchanged], then }
}

export function runKeyAt({ runPrefix }: ScheduleRow, atMs: number): string {
  return runPrefix + instantText(atMs)
}

export function lastRunOf(row: ScheduleRow): string | undefined {
  return row.lastAtMs === undefined ? undefined : runKeyAt(row, row.lastAtMs)
}

/**
 * The template of a run that the schedule starts now. It has the defaults of the current release, or those of its declarer
 * if the instances of that release disagree. Only a start may create the declared queue.
 * @param previews - set for a caller that only reads.
 */
export async function declaredOf(
  starts: Starts,
  { template, asGiven }: ScheduleRow,
  previews?: Previews,
): Promise<Declared> {
  const { module, functionName, input } = template
  const given = asGiven === undefined ? template : { ...asGiven, module, input }
  const asDeclared = { template, check: noChange }
  if (given.given === undefined) return asDeclared
  const cached = previews === undefined ? await starts.declarations.of(module) : undefined
  const preview = () => starts.declarations.preview(module)
  // No condition fails when a dispute ends.
  const isCurrent = cached !== undefined && cached.disputes?.has(functionName) !== true
  const known = isCurrent ? cached : await (previews?.getOrInsertComputed(module, preview) ?? preview())
  if (asGiven !== undefined && known.disputes?.has(functionName)) return asDeclared
  if (cached !== undefined && known !== cached) starts.declarations.distrust([cached.condition])
  const declared = await starts.declaredBy(known, given, previews !== undefined)
  const isUndeclared = declared.template.given !== undefined && declared.refusal === undefined
  const queues = [template.job?.queue, declared.template.job?.queue]
  const isOfOthers = queues[0] !== queues[1] && queues.every((id) => known.separateQueues?.includes(id ?? ''))
  return isUndeclared || isOfOthers ? { ...declared, template } : declared
}

/** The declarations that one reader of schedules has read, by module. It commits nothing, so it needs each only once. */
export type Previews = Map<string, ReturnType<Starts['declarations']['preview']>>

export function templateAt(template: RunTemplate, plannedAtMs: number): RunTemplate {
  return { ...template, input: withItem(template.input, { plannedAtMs } satisfies Planned) }
}
