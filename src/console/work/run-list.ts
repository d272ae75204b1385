/** A page of runs for the view Work, with what needs attention first, and the numbers that its buttons show. */
import { exclusionsFor } from '../../admin/run-changes.ts'
import type { Engine } from '../../platform/engine.ts'
import { totalOf, Pauses } from '../../work/runs/read/inspect.ts'
import type { Exclusion } from '../../work/run-types.ts'
import { refusedWrites } from '../../core/store/staged-rows.ts'
import type { ConsoleContext } from '../console-operation.ts'
import { recentChanges } from './change-progress.ts'
import { failureGroupsOf, patternOf } from './failure-groups.ts'
import { pageOf } from './list-bounds.ts'
import type { FoundRuns } from './newest-runs.ts'
import { ListedPrograms } from './listed-programs.ts'
import { actions } from './run-actions.ts'
import { problemText } from './value-text.ts'
import {
  type Action,
  allows,
  exclusionOf,
  isEnd,
  isInState,
  type Match,
  type RunFilter,
  shownStateOf,
  storedStateOf,
  awaitsRetry,
} from './run-matches.ts'
import type { RunFinder } from './run-finder.ts'

/** The groups of runs, in the order of the list. A run is stuck if it has a problem, whatever its state. */
const groups = ['stuck', 'running', 'failed', 'ready', 'waiting', 'ended'] as const
const failureGroupsMax = 20
const owingCountedMax = 10_000
const refusedShownMax = 5

export interface Asked {
  readonly filter: RunFilter
  readonly include?: readonly Exclusion[] | undefined
  readonly page?: number | undefined
}

export function runLister(system: ConsoleContext['system'], finder: RunFinder) {
  const listedPrograms = new ListedPrograms(system)
  return async ({ filter, include, page }: Asked) => {
    const { engine, clock } = system.internals.member
    const listedAtMs = Math.floor(clock.wallMs())
    const { runs, older, progress, skipped } = await finder.find(filter)
    const revision = await engine.runs.latestVersion()
    const owingCount = totalOf(await engine.runs.count({ flag: 'owing' }, [], owingCountedMax))
    const cutStates = older.map(({ state }) => state)
    const wanted = runs.filter((run) => isInState(run, filter))
    const mayHideStuck = !cutStates.every(isEnd)
    const isCut =
      filter.state === 'stuck' ? mayHideStuck : cutStates.some((state) => state === (storedStateOf(filter) ?? state))
    const { rows, ...position } = pageOf({ rows: wanted.sort(byUrgency), isCut }, page)
    return {
      ...position,
      rows: await shownRows(rows, engine, listedPrograms),
      counts: countsByState(runs, older),
      ...bulkChangesOf(wanted, filter, include),
      skipped,
      changes: await recentChanges(engine),
      refused: await refusedOf(engine),
      owing: { count: owingCount, isCut: owingCount === owingCountedMax },
      cutStates,
      mayHideStuck,
      uncountedStates: older.filter((each) => each.isCut).map(({ state }) => state),
      progress,
      revision,
      listedAtMs,
      nowMs: Date.now(),
    }
  }
}

async function shownRows(rows: readonly Match[], engine: Engine, listedPrograms: ListedPrograms) {
  const programs = await Promise.all(rows.map((run) => listedPrograms.factsOf(run)))
  const pauses = new Pauses(engine)
  const paused = await Promise.all(rows.map(async ({ situation }) => situation && (await pauses.fieldOf(situation))))
  return rows.map((run, at) => ({
    ...run.summary,
    ...paused[at],
    program: programs[at],
    members: run.members,
    isReplaced: run.isReplaced === true,
    awaitsRetry: awaitsRetry(run.summary.state),
    exclusions: run.exclusions ?? [],
    exclusionsOfFork: exclusionsFor().filter((each) => exclusionOf(run, 'fork', [each]) !== undefined),
    problem: problemText(run.problem),
    actions: actions.filter((action) => allows(run, action, {})),
  }))
}

function countsByState(
  runs: readonly Match[],
  older: FoundRuns['older'],
): Partial<Record<NonNullable<RunFilter['state']>, number>> {
  const counts: ReturnType<typeof countsByState> = {}
  for (const { state, count } of older) counts[state] = count
  for (const run of runs)
    for (const name of run.problem === undefined ? [shownStateOf(run)] : ([shownStateOf(run), 'stuck'] as const))
      counts[name] = (counts[name] ?? 0) + 1
  return counts
}

/** How many of these runs each bulk change would reach or leave out, in all and for each group of failures. */
function bulkChangesOf(wanted: readonly Match[], filter: RunFilter, include: Asked['include']) {
  const allowing = (action: Action): Match[] => wanted.filter((run) => allows(run, action, filter))
  const failures = failureGroupsOf(wanted.flatMap(({ summary, isReplaced }) => (isReplaced === true ? [] : summary)))
  const byPattern = (runs: readonly Match[]): Map<string | undefined, Match[]> =>
    Map.groupBy(runs, ({ summary, isReplaced }) => (isReplaced === true ? undefined : patternOf(summary)))
  const unless = exclusionsFor(include, filter.state)
  const retriable = allowing('retry')
  const retried = retriable.filter((run) => exclusionOf(run, 'retry', unless) === undefined)
  const retriedByPattern = byPattern(retried)
  const forkable = allowing('fork')
  const forked = forkable.filter((run) => exclusionOf(run, 'fork', unless) === undefined)
  const forkedByPattern = byPattern(forked)
  return {
    failures: failures.slice(0, failureGroupsMax).map((group) => ({
      ...group,
      retryCount: retriedByPattern.get(group.pattern)?.length ?? 0,
      forkCount: forkedByPattern.get(group.pattern)?.length ?? 0,
    })),
    failureCount: failures.length,
    unless,
    leftOut: retriable.length - retried.length,
    leftOutOfFork: forkable.length - forked.length,
    excludable: exclusionsFor([], filter.state)
      .map((exclusion) => {
        const countIn = (runs: readonly Match[], action: Action): number =>
          runs.filter((run) => exclusionOf(run, action, [exclusion]) !== undefined).length
        const ofFork = countIn(forkable, 'fork')
        return { exclusion, count: exclusion === 'cancelled' ? ofFork : countIn(retriable, 'retry') || ofFork }
      })
      .filter(({ count }) => count > 0),
    changeable: {
      retry: retried.length,
      cancel: allowing('cancel').length,
      send: allowing('send').length,
      fork: forked.length,
      runNow: allowing('runNow').length,
      retryUndos: allowing('retryUndos').length,
      waiveUndos: allowing('waiveUndos').length,
      delete: allowing('delete').length,
    },
  }
}

/** The oldest staged writes that were refused after their commit. */
async function refusedOf(engine: Engine): Promise<string[]> {
  const texts: string[] = []
  if (engine.staging === undefined) return texts
  for await (const { subject, code } of refusedWrites(engine)) {
    texts.push(`${subject} [${code}]`)
    if (texts.length === refusedShownMax) break
  }
  return texts
}

function byUrgency(left: Match, right: Match): number {
  return rankOf(left) - rankOf(right) || right.atMs - left.atMs || (left.summary.key < right.summary.key ? -1 : 1)
}

function rankOf({ summary: { state, owedUndos }, problem, isReplaced }: Match): number {
  if (problem !== undefined || state === 'stopped' || owedUndos !== undefined) return 0
  return groups.indexOf(state === 'done' || state === 'cancelled' || isReplaced === true ? 'ended' : state)
}
