/** What the console and `work queues` say of a queue beside its counts: whether anything would start its jobs. */
import { chunksOf } from '../base/chunks.ts'
import type { RunCount, RunState } from '../platform/run-store.ts'
import type { QueueDescription } from '../work/run-types.ts'
import { anyWorkerOf, readAllWorkedOff, readableRunOf } from '../work/runs/client.ts'
import { newestPages, readDeclaration, releasedModules, totalOf } from '../work/runs/read/inspect.ts'
import { isWorkPaused, pauseTextOf } from '../core/members/work-pause.ts'
import { workNameOf } from '../platform/work-modules.ts'
import type { System } from '../system/system.ts'
import type { Engine } from '../platform/engine.ts'

const unfinished: readonly RunState[] = ['ready', 'running', 'waiting']
const sampledRunsMax = 2_000
const sampledJobsMax = 100
const queuesAtOnce = 64
/** The store cannot tell replaced jobs from other failed ones, so the newest are read. */
const failedRunsMax = 5_000

type Queue = Pick<QueueDescription, 'path' | 'isPaused' | 'problem' | 'ready' | 'running' | 'waiting' | 'failed'> & {
  readonly id: string
}

export interface QueueCondition {
  readonly state: 'damaged' | 'paused' | 'all work paused' | 'no workers' | 'active'
  readonly hasWorkers: boolean
  /** Sentences for people about a pause of all work, and about missing workers. */
  readonly why: string | undefined
}

/**
 * The queues with their conditions. `failed` then leaves out the jobs that a fork has replaced.
 * @param readReplaced - lets a caller that polls keep the last answer.
 */
export async function withConditions<Row extends Queue>(
  system: System,
  queues: readonly Row[],
  readReplaced: (engine: Engine) => Promise<ReplacedJobs> = countReplacedJobs,
): Promise<(Row & QueueCondition)[]> {
  const [conditions, replaced] = await Promise.all([
    conditionsOf(system, queues),
    queues.some(({ failed }) => failed > 0) ? readReplaced(system.internals.member.engine) : undefined,
  ])
  return queues.map((queue, at) => ({
    ...queue,
    ...(conditions[at] as QueueCondition),
    failed: Math.max(0, queue.failed - (replaced?.counts.get(queue.id) ?? 0)),
  }))
}

/** One for each queue, in their order. Unless the queues are long, all share their queries. */
async function conditionsOf(system: System, queues: readonly Queue[]): Promise<QueueCondition[]> {
  if (queues.length === 0) return []
  const { member } = system.internals
  const { runs } = system.internals.work
  const { engine } = member
  const [open, ended, declared, isAnyOnDemand] = await Promise.all([
    engine.runs.count({ states: unfinished }, ['queue', 'module'], sampledRunsMax),
    engine.runs.count({ states: ['done', 'failed'] }, ['queue', 'module'], sampledRunsMax),
    declaredModules(engine),
    readAllWorkedOff(engine, member.clock.wallMs()).then(({ size }) => size > 0),
  ])
  const [openModules, endedModules] = [modulesByQueue(open), modulesByQueue(ended)]
  const lacksOf = async (modules: readonly string[], queue: string): Promise<string[]> =>
    (await Promise.all(modules.map((module) => runs.problemOfModule(module, queue)))).filter(
      (lack) => lack !== undefined,
    )

  const missingWorkers = async ({ id, path, ready, running, waiting }: Queue): Promise<string[]> => {
    const isSampled = totalOf(open) < sampledRunsMax || ready + running + waiting === 0
    const own = isSampled
      ? openModules
      : modulesByQueue(await engine.runs.count({ queue: id, states: unfinished }, ['queue', 'module'], sampledJobsMax))
    const needed = own.get(id)
    if (needed !== undefined) return await lacksOf(needed, id)
    // An empty queue is served if any work that uses it is.
    const users = declared.get(path) ?? endedModules.get(id) ?? []
    const lacks = await lacksOf(users, id)
    if (users.length > 0) return lacks.length < users.length ? [] : lacks
    const isServed = isAnyOnDemand || (await anyWorkerOf(engine, undefined, id)) !== undefined
    return isServed ? [] : ['No live member takes jobs from this queue.']
  }

  const pause = isWorkPaused(member) ? pauseTextOf(member) : undefined
  const conditions: QueueCondition[] = []
  for (const some of chunksOf(queues, queuesAtOnce))
    conditions.push(
      ...(await Promise.all(some.map(async (queue) => conditionOf(queue, pause, await missingWorkers(queue))))),
    )
  return conditions
}

function conditionOf(
  { problem, isPaused }: Queue,
  pause: string | undefined,
  lacks: readonly string[],
): QueueCondition {
  const why = [pause, ...lacks].filter(Boolean).join(' ') || undefined
  const facts = { why, hasWorkers: lacks.length === 0 }
  if (problem !== undefined) return { state: 'damaged', ...facts }
  if (isPaused) return { state: 'paused', ...facts }
  if (pause !== undefined) return { state: 'all work paused', ...facts }
  return { state: facts.hasWorkers ? 'active' : 'no workers', ...facts }
}

function modulesByQueue(counts: readonly RunCount[]): Map<string, string[]> {
  const modules = new Map<string, string[]>()
  for (const { queue = '', module = '' } of counts) modules.getOrInsert(queue, []).push(module)
  return modules
}

/** The works whose defaults name a queue, by its path. */
async function declaredModules(engine: Engine): Promise<Map<string, string[]>> {
  const modules = new Map<string, string[]>()
  const works = (await releasedModules(engine)).filter((module) => workNameOf(module) !== undefined)
  const declarations = await Promise.all(
    works.map(async (work) => [work, await readDeclaration(engine, work)] as const),
  )
  for (const [work, { row }] of declarations)
    for (const path of new Set(row?.declaration.functions.flatMap(([, { queue }]) => queue ?? [])))
      modules.getOrInsert(path.startsWith('/') ? path : `/${path}`, []).push(work)
  return modules
}

export interface ReplacedJobs {
  /** By the id of the queue. */
  readonly counts: ReadonlyMap<string, number>
  readonly readCount: number
}

/** The failed jobs that a fork has replaced. */
export async function countReplacedJobs(engine: Engine): Promise<ReplacedJobs> {
  const counts = new Map<string, number>()
  let readCount = 0
  for await (const entries of newestPages(engine, { states: ['failed'] })) {
    for (const entry of entries)
      if (entry.facts.queue !== '' && readableRunOf(entry)?.row.failures?.replacedBy !== undefined)
        counts.set(entry.facts.queue, (counts.get(entry.facts.queue) ?? 0) + 1)
    readCount += entries.length
    if (readCount >= failedRunsMax) break
  }
  return { counts, readCount }
}
