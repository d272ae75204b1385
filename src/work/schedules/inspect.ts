/** Schedules for tools: what applies to their runs, how many of those wait, and what an operator should know. */
import { parseTimedKey } from '../../core/store/due-index.ts'
import { entriesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import { tableById } from '../../core/store/row-formats.ts'
import { countReadyJobs, readQueue, type StoredQueue } from '../queues/inspect.ts'
import { type Starts, isUnreadable, readRun, unfinishedRun, unlessUnreadable } from '../runs/client.ts'
import { storedProblemOf } from '../runs/read/inspect.ts'
import { readBacklog, unfinishedAt } from './backlog.ts'
import { ambiguityIn, instantText } from './calendar.ts'
import type { Overlap } from './interface.ts'
import {
  duePrefixOf,
  declaredOf,
  lastRunOf,
  type Previews,
  readSchedule,
  replacementOf,
  schedulePrefix,
  type ScheduleRow,
} from './rows.ts'

export { duePrefix as scheduleDuePrefix } from './rows.ts'

export { type Previews, readSchedule, type ScheduleRow, templateAt } from './rows.ts'

export const scheduleTable = tableById<ScheduleRow>(schedulePrefix)
/** A longer backlog is a problem. */
const unreportedRunsMax = 2
/** Clocks of different hosts may disagree by this much without a report. */
const clockSkewMsMax = 60_000

export interface ScheduleCondition {
  readonly overlap: Overlap
  readonly backlog: number
  readonly currentRun: string | undefined
  /** The id of the queue that its next run would join. */
  readonly queue?: string | undefined
  /** Sentences for people, by their cause. */
  readonly problems: ReadonlyMap<string, string>
}

/** Without the option, a queue that runs one of the schedule's jobs at a time keeps them apart while they wait, too. */
export async function overlapOf({ engine }: Member, row: ScheduleRow): Promise<Overlap> {
  const { job } = row.template
  return row.overlap ?? overlapIn(job && (await readQueue(engine, job.queue)), row)
}

/** A row that cannot be read is one of the problems. */
export async function conditionOf(
  member: Member,
  starts: Starts,
  id: string,
  row: ScheduleRow,
  previews: Previews = new Map(),
): Promise<ScheduleCondition> {
  try {
    const { template, refusal } = await declaredOf(starts, row, previews)
    const condition = await readCondition(member, id, { ...row, template })
    if (refusal === undefined || row.nextAtMs === Infinity) return condition
    const problem = `The runs of the schedule fail under the current defaults: ${refusal.message} Declare the schedule again with options and arguments that fit.`
    return { ...condition, problems: new Map([...condition.problems, ['defaults', problem]]) }
  } catch (error) {
    if (!isUnreadable(error)) throw error
    const problems = new Map([['rows', error.message]])
    return { overlap: row.overlap ?? 'allow', backlog: 0, currentRun: undefined, problems }
  }
}

async function readCondition({ engine, clock }: Member, id: string, row: ScheduleRow): Promise<ScheduleCondition> {
  const { template, runPrefix, nextAtMs, lastAtMs = 0, trouble: problem } = row
  const { job } = template
  const [queue, held] = await Promise.all([job && readQueue(engine, job.queue), readBacklog(engine, id)])
  const overlap = row.overlap ?? overlapIn(queue, row)
  const current = await unfinishedAt(engine, held, held.first)
  let backlog = Math.max(0, held.end - held.first - 1)
  const lastRun = lastRunOf(row)
  if (job !== undefined && overlap === 'allow' && lastRun !== undefined && (await unfinishedRun(engine, lastRun)))
    backlog += await countReadyJobs(engine, job.queue, runPrefix)

  const problems = new Map<string, string>()
  if (problem !== undefined && problem.atMs === nextAtMs)
    problems.set('start', `The schedule's run for ${instantText(problem.atMs)} cannot be started: ${problem.message}`)
  if (nextAtMs !== undefined && lastAtMs > clock.wallMs() + clockSkewMsMax)
    problems.set(
      'clock',
      `The schedule has had a run for ${instantText(lastAtMs)}, which by this clock is still to come. It waits until then, unless it is removed and declared again.`,
    )
  if (job !== undefined && queue === undefined)
    problems.set(
      'queue',
      'The queue of the schedule was destroyed, so its runs have no limits. Declare the queue and the schedule again.',
    )
  if (queue?.isPaused === true)
    problems.set('paused', `The runs of the schedule wait, because the queue ${queue.path} is paused.`)
  const obstacle = current && storedProblemOf(current.row)
  const last = lastRun === undefined ? undefined : await readRun(engine, lastRun).catch(unlessUnreadable)
  if (obstacle !== undefined) problems.set('run', `The schedule's run ${current?.key} cannot continue: ${obstacle}`)
  else if (last !== undefined && 'isMisfit' in last.row.state)
    problems.set('run', `The schedule's last run ${last.key} cannot continue: ${storedProblemOf(last.row)}`)
  if (backlog > unreportedRunsMax) {
    const cause = current === undefined ? `in the queue ${queue?.path ?? 'of its function'}` : `for ${current.key}`
    const advice =
      held.first < held.replacedBefore
        ? 'That run was cancelled and has not ended; cancelling it with force ends it.'
        : "If runs take longer than the time between two instants, fire less often or set overlap: 'skip'."
    problems.set('backlog', `The schedule has a backlog of ${backlog} runs that wait ${cause}. ${advice}`)
  }
  const ambiguity =
    row.timing !== undefined
      ? undefined
      : ambiguityIn({ pattern: row.writtenPattern ?? row.pattern, timeZone: row.timeZone })
  if (ambiguity !== undefined) problems.set('ambiguity', `${ambiguity} Until then, it fires as it always has.`)
  return { overlap, backlog, currentRun: current?.key, queue: job?.queue, problems }
}

/** For each of the module's schedules that is due, since when. The earliest is first. */
export async function dueInstantsOf(engine: Engine, module: string, nowMs: number): Promise<number[]> {
  const prefix = duePrefixOf(module)
  const instants: number[] = []
  for await (const { key } of entriesOf(engine, prefix)) {
    const { atMs } = parseTimedKey(prefix, key)
    if (atMs > nowMs) break
    instants.push(atMs)
  }
  return instants
}

function overlapIn(queue: StoredQueue | undefined, { template: { job } }: ScheduleRow): Overlap {
  return queue?.concurrency === 1 || (queue?.perGroup === 1 && job?.group !== '') ? 'queue' : 'allow'
}

/**
 * Renames the module of schedules, after it has moved (`runs/code/module-moves.ts`), and resolves to their paths.
 * Without `to`, it only finds them. Each keeps its next instant.
 */
export async function moveSchedules(engine: Engine, from: string, to: string | undefined): Promise<string[]> {
  const paths = new Set<string>()
  for await (const { key } of entriesOf(engine, schedulePrefix))
    for (;;) {
      const stored = await readSchedule(engine, key.slice(schedulePrefix.length)).catch(unlessUnreadable)
      if (stored?.row?.template?.module !== from) break
      const { row } = stored
      paths.add(row.path)
      if (to === undefined) break
      await engine.transact(replacementOf(stored, { ...row, template: { ...row.template, module: to } }))
    }
  return [...paths]
}
