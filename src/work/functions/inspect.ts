/**
 * Counts the runs that each work could execute now, so that an autoscaler can decide how many workers it needs. A
 * *work* is a named set of durable functions. The SQL view `work_demand` counts the same things.
 */
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import { carriedPrefix } from '../../platform/staging.ts'
import { workModuleOf, workNameOf } from '../../platform/work-modules.ts'
import { countUntriedRows } from '../../core/store/held-tally.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import { declarationPrefix } from '../runs/client.ts'
import { dueInstantsOf, scheduleDuePrefix } from '../schedules/inspect.ts'

const countedRunsMax = 10_000
const countedDeadlinesMax = 100

export interface Demand {
  readonly work: string
  /**
   * The sum of the runs that could begin now, the due schedules, the runs that are past their deadlines, and the writes
   * from programs' own transactions that are ready to be applied.
   */
  readonly due: number
  /** Includes the runs of workers that have died. */
  readonly running: number
  /** When the oldest of those became due. Infinity if nothing is due, or only such writes are. */
  readonly sinceMs: number
}

/** One item for each work that was served, has a schedule, or has runs that are due or running. */
export async function readDemand(member: Member, nowMs: number): Promise<Demand[]> {
  const { engine } = member
  const [declared, scheduled, claimable, running, deadlines, staged] = await Promise.all([
    worksBelow(engine, declarationPrefix),
    worksBelow(engine, scheduleDuePrefix),
    isWorkPaused(member) ? [] : engine.runs.countClaimable(nowMs, countedRunsMax),
    engine.runs.count({ states: ['running'] }, ['module'], countedRunsMax),
    engine.runs.find({}, { by: 'deadlineMs', runsMax: countedDeadlinesMax }),
    engine.staging === undefined
      ? entriesBelow(engine, carriedPrefix).then(({ length }) => length)
      : countUntriedRows(engine, engine.staging, nowMs),
  ])
  const late = deadlines.flatMap(({ facts: { module, deadlineMs = Infinity } }) =>
    deadlineMs <= nowMs ? { module, count: 1, firstDueMs: deadlineMs } : [],
  )
  const due = [...claimable, ...late]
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
      sinceMs: Math.min(instants[0] ?? Infinity, ...own.map(({ firstDueMs }) => firstDueMs)),
    }
  })
  return await Promise.all(demands)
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
