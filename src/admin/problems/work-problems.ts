/** The problems of runs, queues, schedules, objects, subscriptions, kept services and files, with the facts that they are judged by. */
import { attempt } from '../../base/thrown.ts'
import { isCommand } from '../../kernel/member-role.ts'
import { lastArgument, shellWord } from '../../os/command-word.ts'
import { sqlPartitionPrefix, type StagedRow } from '../../platform/staging.ts'
import { workNameOf } from '../../platform/work-modules.ts'
import { queuePath as programsQueue } from '../../compute/detached/interface.ts'
import { hostRows, lendingRows } from '../../core/node/hosts/host-rows.ts'
import type { ServiceDescription } from '../../compute/keeper/interface.ts'
import { pausedText, readServiceTimes } from '../../compute/keeper/inspect.ts'
import { inheritanceText } from '../../core/contents/inspect.ts'
import { listTopics } from '../../coordination/topics/client.ts'
import { oldestMessagesOf, topicTable } from '../../coordination/topics/inspect.ts'
import { crashedObjects, isSetAside, objectsWithNextAlarms } from '../../work/objects/inspect.ts'
import {
  type Backoff,
  longestBackoffOf,
  oldestReadyJobs,
  type QueueSurvey,
  queueTable,
  startsJobWithin,
  surveyQueues,
} from '../../work/queues/inspect.ts'
import { overdueAfterMs, readAllWorkedOff, readWorkedOff } from '../../work/runs/client.ts'
import { failedRuns, lastEndMsOf, stuckRuns } from '../../work/runs/read/inspect.ts'
import { conditionOf, type Previews, scheduleTable } from '../../work/schedules/inspect.ts'
import { readShortage } from '../../files/storage/client.ts'
import { cacheHostsOf, readDrainedHosts } from '../../core/members/drained-hosts.ts'
import { lostSegments } from '../../files/memory/inspect.ts'
import type { System } from '../../system/system.ts'
import type { RowTable } from '../../core/store/row-formats.ts'
import { refusedWrites, stagedAtMsOf, stagedPages, writeOf } from '../../core/store/staged-rows.ts'
import { counted, duration } from '../units.ts'
import { type Problem, problem } from './system-problem.ts'
import { aboutProgram } from './program-problems.ts'

export interface Found<Fact> {
  readonly facts: readonly Fact[]
  readonly problems: readonly Problem[]
}

export type QueueFacts = QueueSurvey

export interface ScheduleFacts {
  readonly path: string
  readonly lateMs: number
  readonly backlog: number
}

export interface SubscriptionFacts {
  readonly topic: string
  readonly name: string
  readonly unacknowledged: number
  readonly failed: number
  readonly lagMs: number
}

const stagedMsMax = 60_000
const resourcesMax = 1_000
const jobRowsMax = 100
const refusedWritesMax = 100
/** How long work may stand still, and how long a queue that is working may keep a job waiting. */
const standstillMsMax = 60_000
const queueWaitMsMax = 600_000
/** A queue that is working also has no running job between two jobs, but not for this long. */
const betweenJobsMsMax = 1_000
/** A backoff is reported if the jobs behind it will have waited this long by its end. */
const backoffMsMax = 10_000
const lateMsMax = 30_000
const flappingFailuresMin = 3
const flappingWindowMs = 900_000
/** A service counts as flapping for this long after its last failure. */
const flappingMs = 300_000

export async function runProblems(system: System, nowMs: number, isDueOnly = false): Promise<Problem[]> {
  const { member } = system.internals
  const { runs } = system.internals.work
  const [stuck, failed] = await Promise.all([
    stuckRuns(member.engine, nowMs, (row) => runs.problemOf(row, false), isDueOnly),
    failedRuns(member.engine),
  ])
  return await Promise.all([
    ...stuck.map(async ({ functionName, key, cause, ...facts }) => {
      const all = `cardumen work runs --stuck --function ${shellWord(functionName)}`
      const isUnreadable = functionName === ''
      const found = problem('runs-stuck', {
        ...facts,
        subject: isUnreadable ? 'an unknown function' : functionName,
        why: cause,
        example: key,
        commands: isUnreadable ? ['cardumen work damaged'] : [all, `${all} --retry`],
      })
      if (isUnreadable) return found
      if (await lacksWorker(system, key)) return { ...found, commands: [all] }
      return await aboutProgram(system, found, (name) => [
        `cardumen work runs ${name}`,
        `cardumen work runs --retry ${name}`,
      ])
    }),
    ...failed.map(({ functionName: subject, key, cause: why, ...facts }) => {
      const all = `cardumen work runs --state failed --function ${shellWord(subject)}`
      const commands = [`cardumen work runs ${lastArgument(key)}`, `${all} --retry`, `${all} --purge`]
      return aboutProgram(
        system,
        problem('runs-failed', { ...facts, subject, why, example: key, commands }),
        (name) => [`cardumen logs ${name}`, `cardumen retry ${name}`, `cardumen work runs --purge ${name}`],
      )
    }),
  ])
}

/** A retry cannot help a run whose work no member serves. */
async function lacksWorker(
  {
    internals: {
      member,
      work: { runs },
    },
  }: System,
  key: string,
): Promise<boolean> {
  const [run] = await member.engine.runs.read([key])
  if (run === undefined || run.facts.state === 'stopped' || workNameOf(run.facts.module) === undefined) return false
  return (await runs.problemOfModule(run.facts.module)) !== undefined
}

export async function queueProblems(system: System, nowMs: number): Promise<Found<QueueFacts>> {
  const { member } = system.internals
  const queues = await rowsOf(system, queueTable)
  const facts = await surveyQueues(member, queues, jobRowsMax)
  const looks = facts.map(async (queue) => {
    const { path: subject, oldestWaitMs, isPaused, running, ready, rate, ratePerGroup } = queue
    const waitMs = oldestWaitMs === undefined ? 0 : oldestWaitMs + nowMs - member.clock.wallMs()
    const show = `cardumen work queues ${shellWord(subject)}`
    const backoff = isPaused ? undefined : await longestBackoffOf(member.engine, queue)
    if (backoff !== undefined && backoff.untilMs - backoff.sinceMs > backoffMsMax)
      return heldUpProblem(subject, backoff, nowMs)
    let isIdle = running === 0 && backoff === undefined && (isPaused || (rate ?? ratePerGroup) === undefined)
    const standsStill = isIdle && !isPaused && waitMs > standstillMsMax
    const isOnDemand = standsStill && (await waitsForWorkOff(system, queue, nowMs))
    if (standsStill) isIdle = !isOnDemand && !(await startsJobWithin(member, queue, betweenJobsMsMax))
    // Programs may wait for days for their cores.
    const waitMsMax = subject === programsQueue ? Infinity : queueWaitMsMax
    if (queue.problem === undefined && waitMs <= (isIdle ? standstillMsMax : waitMsMax)) return []
    // A wait is normal while the queue works, until it exceeds its limit.
    const sinceMs =
      isIdle || isPaused
        ? Math.max(nowMs - waitMs, await lastEndMsOf(member.engine, queue.id))
        : Math.min(nowMs, nowMs - waitMs + waitMsMax)
    const common = { subject, sinceMs, count: ready, isCut: queue.cutStates.includes('ready') }
    const waiting = `${common.isCut ? 'At least ' : ''}${counted(ready, 'job is', 'jobs are')} ready, the oldest for ${duration(waitMs)}.`
    if (isPaused) return problem('queue-paused', { ...common, why: waiting, commands: [show, `${show} --resume`] })
    let cause = isIdle ? 'None is running.' : bottleneckOf(queue)
    if (isOnDemand) cause = 'They wait for the next workOff.'
    const why = queue.problem ?? `${waiting} ${cause}`
    return problem('queue-behind', { ...common, why, commands: [show], severity: isIdle ? 'error' : 'warning' })
  })
  return { facts, problems: (await Promise.all(looks)).flat() }
}

function heldUpProblem(subject: string, { key, group, sinceMs, untilMs, failure }: Backoff, nowMs: number): Problem {
  const held = group === undefined ? 'The queue' : `The group ${JSON.stringify(group)}`
  const wait = `${held} runs one job at a time, and the next attempt of ${key} is due in ${duration(Math.max(0, untilMs - nowMs))}.`
  const commands = ['', '--run-now ', '--cancel '].map((option) => `cardumen work runs ${option}${lastArgument(key)}`)
  const why = failure === undefined ? wait : `${wait} The last error: ${failure}`
  return problem('queue-held-up', { subject, example: key, sinceMs, why, commands })
}

async function waitsForWorkOff({ internals: { member } }: System, { id }: QueueFacts, nowMs: number): Promise<boolean> {
  const [oldest] = await oldestReadyJobs(member.engine, id, 1)
  return oldest !== undefined && (await readWorkedOff(member.engine, oldest.facts.module, nowMs)) !== undefined
}

function bottleneckOf({ running, concurrency, rate }: QueueFacts): string {
  if (running >= (concurrency ?? Infinity)) return `The queue's concurrency of ${concurrency} is used up.`
  if (rate !== undefined) return `The queue's rate allows ${rate.calls} in ${duration(rate.perMs)}.`
  return `${counted(Math.max(1, running), 'job is', 'jobs are')} running.`
}

export async function scheduleProblems(
  system: System,
  nowMs: number,
  isDueOnly = false,
): Promise<Found<ScheduleFacts>> {
  const { member } = system.internals
  const { runs } = system.internals.work
  const problems: Problem[] = []
  const previews: Previews = new Map()
  const looks = (await rowsOf(system, scheduleTable)).map(async (row): Promise<ScheduleFacts[]> => {
    const { id, path, nextAtMs } = row
    const commands = [`cardumen work schedules ${shellWord(path)}`]
    if (!Object.hasOwn(row, 'template'))
      problems.push(
        problem('schedule-late', { subject: path, why: 'The row of the schedule cannot be read.', commands }),
      )
    if (nextAtMs === undefined || nextAtMs === Infinity) return []
    const lateMs = Math.max(0, nowMs - nextAtMs)
    const { backlog, queue, problems: causes } = await conditionOf(member, runs.starts, id, row, previews)
    const told = (['rows', 'start', 'clock', 'run', 'backlog'] as const).flatMap((cause) => causes.get(cause) ?? [])
    let isLate = lateMs > lateMsMax
    // The work is reported as overdue if its calls have stopped.
    const workedOffMs = isLate ? await readWorkedOff(member.engine, row.template.module, nowMs) : undefined
    if (workedOffMs !== undefined) isLate = workedOffMs - nextAtMs > overdueAfterMs
    if (isLate && told.length === 0)
      told.push((await runs.problemOfModule(row.template.module)) ?? 'No member has started its run.')
    if (told.length > 0)
      problems.push(
        problem('schedule-late', {
          subject: path,
          sinceMs: isLate ? nextAtMs : undefined,
          why: told.join(' '),
          commands,
        }),
      )
    const unserved =
      told.length === 0 && !isDueOnly ? await runs.problemOfModule(row.template.module, queue) : undefined
    if (unserved !== undefined) problems.push(problem('schedule-unserved', { subject: path, why: unserved, commands }))
    return [{ path, lateMs, backlog }]
  })
  return { facts: (await Promise.all(looks)).flat(), problems }
}

export async function alarmProblems(system: System, nowMs: number): Promise<Problem[]> {
  const late = (await objectsWithNextAlarms(system.internals.member.engine)).flatMap(({ service, path, alarms }) =>
    Object.entries(alarms).flatMap(([operation, stored]) => {
      if (isSetAside(stored)) return []
      const { atMs, problem: error } = stored
      const facts = { subject: service, example: path, commands: [`cardumen work objects ${shellWord(path)}`] }
      const alarm = `The alarm ${operation} of ${path}`
      if (nowMs - atMs > lateMsMax)
        return { ...facts, sinceMs: atMs, why: `${alarm} is overdue. Does a member serve ${service}?` }
      return error === undefined ? [] : { ...facts, why: `${alarm} has failed: ${error}` }
    }),
  )
  return Array.from(Map.groupBy(late, ({ subject }) => subject).values()).flatMap(([first]) =>
    first === undefined ? [] : problem('alarm-late', first),
  )
}

export async function crashedObjectProblems(system: System): Promise<Problem[]> {
  const byService = Map.groupBy(await crashedObjects(system.internals.member.engine), ({ service }) => service)
  return [...byService].flatMap(([subject, [first, ...others]]) => {
    if (first === undefined) return []
    const show = `cardumen work objects ${shellWord(first.path)}`
    const facts = { subject, count: 1 + others.length, example: first.path, commands: [show, `${show} --retry`] }
    return problem('objects-crashing', { ...facts, why: `In ${first.path}, ${first.problem}.` })
  })
}

export async function refusalProblems(system: System): Promise<Problem[]> {
  const refused = []
  for await (const { id, atMs, subject, message } of refusedWrites(system.internals.member.engine)) {
    refused.push({ id, atMs, why: `${subject}: ${message}` })
    if (refused.length === refusedWritesMax) break
  }
  return refused.slice(0, 1).map(({ id, atMs: sinceMs, why }) => {
    const commands = ['cardumen work staged', `cardumen work staged --remove ${lastArgument(id)}`]
    const count = refused.length
    const isCut = refused.length === refusedWritesMax
    return problem('writes-refused', { subject: 'staged writes', count, isCut, sinceMs, why, commands })
  })
}

/**
 * A program's own write counts only if it lacks a member. Beside one, its age may be that of a long transaction, or it waits for
 * a cleanup, which its caller can see. No one awaits a call from SQL.
 */
export async function waitingWriteProblems(system: System, nowMs: number, isDueOnly = false): Promise<Problem[]> {
  const { engine } = system.internals.member
  const { staging } = engine
  const lacksMember = !isDueOnly && system.members().every(isCommand)
  let first: StagedRow | undefined
  for await (const rows of stagedPages(staging)) {
    first = rows.find(({ partition }) => lacksMember || partition.startsWith(sqlPartitionPrefix))
    if (first !== undefined) break
  }
  if (first === undefined) return []
  // Where workers run on demand, a write waits for the next one.
  const waitMsMax = (await readAllWorkedOff(engine, nowMs)).size > 0 ? overdueAfterMs : stagedMsMax
  if (nowMs - stagedAtMsOf(first) <= waitMsMax) return []
  const facts = { subject: 'staged writes', count: await staging?.count(), sinceMs: stagedAtMsOf(first) }
  const why = `The first is: ${writeOf(first).subject}.`
  return [problem('writes-waiting', { ...facts, why, commands: ['cardumen work staged --waiting'] })]
}

export async function subscriptionProblems(system: System, nowMs: number): Promise<Found<SubscriptionFacts>> {
  const { member } = system.internals
  const found = { facts: [] as SubscriptionFacts[], problems: [] as Problem[] }
  const look = async ({ id, path: topic }: { readonly id: string; readonly path: string }): Promise<void> => {
    const [listed] = await Array.fromAsync(listTopics(member, id))
    for (const { name, waiting, running, failed, problem: obstacle } of listed?.subscriptions ?? []) {
      const unacknowledged = waiting + running
      const { openMs, failedMs } = unacknowledged + failed > 0 ? await oldestMessagesOf(member.engine, id, name) : {}
      const lagMs = unacknowledged === 0 ? 0 : Math.max(0, nowMs - (openMs ?? nowMs))
      found.facts.push({ topic, name, unacknowledged, failed, lagMs })
      const show = `cardumen work topics ${shellWord(topic)}`
      const common = { subject: topic, example: name }
      const own = `${show} ${shellWord(name)}`
      const isOverdue = lagMs > (listed?.retentionMs ?? Infinity)
      const why = obstacle ?? (isOverdue ? 'Its consumers are so far behind that the topic keeps growing.' : undefined)
      const backlog = unacknowledged === 0 ? '' : ` Not acknowledged: ${counted(unacknowledged, 'message')}.`
      const commands = unacknowledged === 0 ? [show] : [show, `${own} --replay 0s`]
      // Without unacknowledged messages, `why` is about expired messages or a damaged row.
      if (why !== undefined && (lagMs > standstillMsMax || unacknowledged === 0))
        found.problems.push(
          problem('subscription-stalled', {
            ...common,
            sinceMs: openMs,
            count: unacknowledged,
            why: why + backlog,
            commands,
          }),
        )
      if (failed > 0)
        found.problems.push(
          problem('messages-failed', {
            ...common,
            sinceMs: failedMs,
            count: failed,
            commands: [own, `${own} --retry`, `${own} --cancel`],
            why: 'The messages were set aside after their last attempt, or because they could not be read.',
          }),
        )
    }
  }
  await Promise.all((await rowsOf(system, topicTable)).map(look))
  return found
}

export async function serviceProblems(system: System, nowMs: number): Promise<Found<ServiceDescription>> {
  const [facts, times] = await Promise.all([
    system.services.list(),
    readServiceTimes(system.internals.member, nowMs, flappingWindowMs),
  ])
  const problems = facts.flatMap(
    ({ path: subject, state, reason: why = '', copiesReady, copiesWanted, previousVersion }) => {
      const { failedAtMs, failingSinceMs = failedAtMs, changedAtMs, failures = 0 } = times.get(subject) ?? {}
      const path = shellWord(subject)
      const logs = `cardumen logs ${path}`
      const rollback = previousVersion === undefined ? [] : [`cardumen service rollback ${path}`]
      const common = { subject, why, sinceMs: failedAtMs }
      if (state === 'failed')
        return problem('service-failed', {
          ...common,
          commands: [logs, `cardumen service restart ${path}`, ...rollback],
        })
      if (failures >= flappingFailuresMin && nowMs - (failedAtMs ?? 0) < flappingMs)
        return problem('service-flapping', {
          ...common,
          sinceMs: failingSinceMs,
          count: failures,
          commands: [logs, ...rollback],
        })
      if (state !== 'waiting' || copiesReady >= copiesWanted || why === pausedText) return []
      const severity = copiesReady === 0 ? 'error' : 'warning'
      return problem('service-waiting', {
        subject,
        why,
        severity,
        sinceMs: changedAtMs,
        commands: [`cardumen service ls ${path}`],
      })
    },
  )
  return { facts, problems }
}

export async function bucketProblems(system: System): Promise<Problem[]> {
  const origins = await (await system.internals.contents.shared)?.origins.describe()
  if (origins === undefined || origins.inherited.length === 0) return []
  const commands = ['cardumen collect --as-original', 'cardumen collect --as-copy']
  return [problem('objects-inherited', { subject: 'bucket', why: inheritanceText(origins), commands })]
}

/** Reports the findings of the last repair pass. A content lacks copies only if more hosts could store it. */
export async function fileProblems(system: System): Promise<Problem[]> {
  const { engine } = system.internals.member
  const shortage = await readShortage(engine)
  if (shortage.length === 0) return []
  const [enrolled, drained, lendings] = await Promise.all([
    hostRows.list(engine),
    readDrainedHosts(engine),
    lendingRows.list(engine),
  ])
  const caches = new Set([...cacheHostsOf(system.internals.member), ...lendings.map(({ name }) => name)])
  // Without enrolment, containers that share a state folder have one disk.
  const hostCount = new Set(enrolled.map(({ name }) => name)).difference(drained.union(caches)).size
  const lacking = shortage.filter(({ copies }) => copies < Math.max(1, hostCount))
  return Array.from(
    Map.groupBy(lacking, ({ copies }) => copies === 0),
    ([isLost, all]) =>
      problem(isLost ? 'files-lost' : 'files-short', {
        subject: 'files',
        count: all.reduce((sum, { count }) => sum + count, 0),
        sinceMs: Math.min(...all.map(({ sinceMs }) => sinceMs)),
        why: `The last pass of repair found ${isLost ? 'no intact copy' : 'no host that could take another copy'} of these files or large values.`,
        commands: ['cardumen verify / --dry-run', 'cardumen verify /'],
      }),
  )
}

export async function segmentProblems(system: System): Promise<Problem[]> {
  const why = 'The member that owned the segment ended before it had flushed its last writes.'
  return (await lostSegments(system.internals.member.engine)).map((subject) =>
    problem('segment-lost', {
      subject,
      why,
      commands: [`cardumen info ${shellWord(subject)}`, `cardumen rm --destroy ${shellWord(subject)}`],
    }),
  )
}

async function rowsOf<Row>(system: System, table: RowTable<Row>): Promise<Row[]> {
  const { entries } = await system.internals.member.engine.list(table.prefix, { entriesMax: resourcesMax })
  return entries.flatMap((entry) => attempt(() => [table.read(entry)]) ?? [])
}
