/** How much each work has to do now, for an autoscaler. The SQL view `work_demand` counts the same things. */
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunCount, RunFacts } from '../../../platform/run-store.ts'
import { carriedPrefix } from '../../../platform/staging.ts'
import { workModuleOf, workNameOf } from '../../../platform/work-targets.ts'
import { isWorkPaused } from '../../members/work-pause.ts'
import { declarationPrefix, unlessUnreadable } from '../runs/client.ts'
import { dueInstantsOf, scheduleDuePrefix } from '../schedules/inspect.ts'

const countedRunsMax = 10_000
const countedDeadlinesMax = 100

export interface Demand {
  readonly work: string
  /** The runs and schedules that are due and not paused, the runs that are past their deadlines, and all staged writes. */
  readonly due: number
  /** Includes the runs of workers that have died. */
  readonly running: number
  /** Since when the oldest is due. Infinity if none is, or only staged writes. */
  readonly sinceMs: number
}

/** One item for each work that was served, has a schedule, or has runs that are due or running. */
export async function readDemand(member: Member, nowMs: number): Promise<Demand[]> {
  const { engine } = member
  const [declared, scheduled, ready, running, deadlines, staged] = await Promise.all([
    worksBelow(engine, declarationPrefix),
    worksBelow(engine, scheduleDuePrefix),
    engine.runs.count({ states: ['ready'] }, ['module', 'queue', 'isExempt'], countedRunsMax),
    engine.runs.count({ states: ['running'] }, ['module'], countedRunsMax),
    engine.runs.find({}, { by: 'deadlineMs', runsMax: countedDeadlinesMax }),
    engine.staging?.count() ?? entriesBelow(engine, carriedPrefix).then(({ length }) => length),
  ])
  const paused = await pausedAmong(engine, ready)
  const mayBegin = ({ queue = '', isExempt }: Partial<RunFacts>): boolean =>
    !isWorkPaused(member) && (isExempt === true || !paused.has(queue))
  const late = deadlines.flatMap(({ facts }) => {
    const { module, state, deadlineMs = Infinity } = facts
    const isCounted = state === 'ready' && mayBegin(facts)
    return deadlineMs <= nowMs && !isCounted ? { module, count: 1, firstDueMs: deadlineMs } : []
  })
  const due = [...ready.filter(mayBegin), ...late]
  const withRuns = [...due, ...running].flatMap(({ module = '' }) => workNameOf(module) ?? [])
  const demands = [...new Set([...declared, ...scheduled, ...withRuns])].map(async (work): Promise<Demand> => {
    const module = workModuleOf(work)
    const own = due.filter((each) => each.module === module)
    const mayFire = scheduled.includes(work) && !isWorkPaused(member)
    const instants = mayFire ? await dueInstantsOf(engine, module, nowMs) : []
    return {
      work,
      due: own.reduce((sum, { count }) => sum + count, instants.length + staged),
      running: running.find((each) => each.module === module)?.count ?? 0,
      sinceMs: Math.min(instants[0] ?? Infinity, ...own.map(({ firstDueMs = Infinity }) => firstDueMs)),
    }
  })
  return await Promise.all(demands)
}

async function pausedAmong(engine: Engine, counts: readonly RunCount[]): Promise<Set<string>> {
  const ids = [...new Set(counts.flatMap(({ queue }) => queue || []))]
  const settings = ids.length === 0 ? [] : await engine.runs.queues(ids).catch(unlessUnreadable)
  return new Set(ids.filter((_, at) => settings?.[at]?.pausedUntilMs !== undefined))
}

/** The works that have keys of the form PREFIX"MODULE"/…. It reads one key of each. */
async function worksBelow(engine: Engine, prefix: string): Promise<string[]> {
  const start = `${prefix}"${workModuleOf('')}`
  const works: string[] = []
  for (let after = ''; ;) {
    const [entry] = (await engine.list(start, { after, entriesMax: 1 })).entries
    if (entry === undefined) return works
    const [work = ''] = entry.key.slice(start.length).split('"', 1)
    works.push(work)
    after = `${start}${work}#`
  }
}
