/** The metrics of the system as a whole: its problems, and the state of its work. */
import { reportAs } from '../../base/background-errors.ts'
import type { Survey, Surveyor } from '../../admin/problems/problem-survey.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { countRuns, type RunCounts } from '../../work/runs/read/inspect.ts'
import { type Demand, readDemand } from '../../work/functions/inspect.ts'
import type { System } from '../../system/system.ts'

export type Labels = Readonly<Record<string, string>>

export interface SystemFacts extends Survey {
  readonly runs: RunCounts | undefined
  readonly demand: readonly Demand[] | undefined
}

export interface SystemFamily {
  readonly name: string
  readonly type?: 'counter'
  readonly unit?: 'seconds' | 'bytes'
  readonly help: string
  /** A sample without a value is left out, and those with the same labels are added. */
  samplesOf(facts: SystemFacts): readonly (readonly [Labels, number | undefined])[]
}

const runRowsMax = 10_000
const countMsMax = 5_000
const jobStates = ['ready', 'held', 'running', 'waiting', 'failed'] as const

/** If a queue has more jobs than the survey counts, this asks a worker for the full counts. */
export async function readSystemFacts(system: System, surveyor: Surveyor): Promise<SystemFacts> {
  const { member } = system.internals
  const { queues: all } = system.internals.work
  const inTime = async <Result>(work: Promise<Result>): Promise<Result | undefined> =>
    (await settlesWithin(member.clock, countMsMax, work))
      ? await work.catch(reportAs(member, 'count runs for the metrics', anyOutage))
      : undefined
  const [survey, runs, demand] = await Promise.all([
    surveyor.survey(),
    inTime(countRuns(member.engine, runRowsMax)),
    inTime(readDemand(member, member.clock.wallMs())),
  ])
  const queues = survey.queues.map(async (queue) => ({
    ...queue,
    ...(queue.cutStates.length > 0 && (await inTime(all.listed(queue).describe({ timeoutMs: countMsMax })))),
  }))
  return { ...survey, runs, demand, queues: await Promise.all(queues) }
}

export const systemFamilies: readonly SystemFamily[] = [
  {
    name: 'cardumen_problems',
    help: 'How many problems the system has.',
    samplesOf: ({ problems }) =>
      ['error', 'warning'].map((severity) => [
        { severity },
        problems.filter((each) => each.severity === severity).length,
      ]),
  },
  {
    name: 'cardumen_problem',
    help: 'A series for each problem that "cardumen status" shows.',
    samplesOf: ({ problems }) => problems.map(({ kind, severity, subject }) => [{ kind, severity, subject }, 1]),
  },
  {
    name: 'cardumen_runs',
    help: 'Stored runs that are not done or cancelled.',
    samplesOf: ({ runs }) =>
      runs?.counts.map(({ state, functionName, count }) => [{ state, function: functionName }, count]) ?? [],
  },
  {
    name: 'cardumen_runs_uncounted',
    help: 'Whether there are more runs in this state than were counted.',
    samplesOf: ({ runs }) =>
      (['ready', 'running', 'waiting', 'stopped', 'failed'] as const).map((state) => [
        { state },
        runs && Number(runs.cutStates.has(state)),
      ]),
  },
  {
    name: 'cardumen_work_demand',
    help: 'What the work has to do now: due runs, schedules and staged writes, and running runs.',
    samplesOf: ({ demand = [] }) =>
      demand.flatMap((each) =>
        (['due', 'running'] as const).map((state) => [{ work: each.work, state }, each[state]] as const),
      ),
  },
  {
    name: 'cardumen_queue_jobs',
    help: 'Jobs in the queue.',
    samplesOf: ({ queues }) =>
      queues.flatMap((each) => jobStates.map((state) => [{ queue: each.path, state }, each[state]] as const)),
  },
  {
    name: 'cardumen_queue_age_seconds',
    unit: 'seconds',
    help: 'How long the oldest ready job has waited.',
    samplesOf: ({ queues }) => queues.map(({ path, oldestWaitMs = 0 }) => [{ queue: path }, oldestWaitMs / 1_000]),
  },
  {
    name: 'cardumen_queue_paused',
    help: 'Whether the queue is paused.',
    samplesOf: ({ queues }) => queues.map(({ path, isPaused }) => [{ queue: path }, Number(isPaused)]),
  },
  {
    name: 'cardumen_subscription_messages',
    help: 'Messages that are unacknowledged, or have failed.',
    samplesOf: ({ subscriptions }) =>
      subscriptions.flatMap((each) =>
        (['unacknowledged', 'failed'] as const).map(
          (state) => [{ topic: each.topic, subscription: each.name, state }, each[state]] as const,
        ),
      ),
  },
  {
    name: 'cardumen_subscription_lag_seconds',
    unit: 'seconds',
    help: 'The age of the oldest unacknowledged message.',
    samplesOf: ({ subscriptions }) =>
      subscriptions.map(({ topic, name, lagMs }) => [{ topic, subscription: name }, lagMs / 1_000]),
  },
  {
    name: 'cardumen_schedule_lateness_seconds',
    unit: 'seconds',
    help: 'How long the next run has been due.',
    samplesOf: ({ schedules }) => schedules.map(({ path, lateMs }) => [{ schedule: path }, lateMs / 1_000]),
  },
  {
    name: 'cardumen_schedule_backlog',
    help: 'Runs of the schedule that wait for earlier ones.',
    samplesOf: ({ schedules }) => schedules.map(({ path, backlog }) => [{ schedule: path }, backlog]),
  },
  {
    name: 'cardumen_service_copies',
    help: 'Copies of the kept service that are wanted, or ready.',
    samplesOf: ({ services }) =>
      services.flatMap(({ path, copiesWanted, copiesReady }) => [
        [{ service: path, state: 'wanted' }, copiesWanted],
        [{ service: path, state: 'ready' }, copiesReady],
      ]),
  },
  {
    name: 'cardumen_service_restarts',
    type: 'counter',
    help: 'Copies of the kept service that have failed.',
    samplesOf: ({ services }) => services.map(({ path, failures }) => [{ service: path }, failures]),
  },
  {
    name: 'cardumen_engine_size_bytes',
    unit: 'bytes',
    help: 'The size of the stored state.',
    samplesOf: ({ engine }) => (engine ? [[{ engine: engine.kind }, engine.sizeBytes]] : []),
  },
  {
    name: 'cardumen_engine_limit_bytes',
    unit: 'bytes',
    help: 'The size at which the engine is full.',
    samplesOf: ({ engine }) => (engine ? [[{ engine: engine.kind }, engine.limitBytes]] : []),
  },
]
