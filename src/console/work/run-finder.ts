/** Finds the runs of a filter, with their problems and the reasons to leave them out of a bulk change. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { recoverWith } from '../../base/cardumen-error.ts'
import { hiddenFields } from '../../admin/hiding.ts'
import type { Engine } from '../../platform/engine.ts'
import {
  awaitersAmong,
  type Criteria,
  criteriaOf,
  holdupBy,
  type ListedRun,
  listedRunOf,
  pagesOfRuns,
} from '../../work/runs/read/inspect.ts'
import { isLongDue } from '../../work/runs/client.ts'
import type { Exclusion } from '../../work/run-types.ts'
import type { ConsoleContext } from '../console-operation.ts'
import { patternOf } from './failure-groups.ts'
import { type FoundRuns, NewestRuns } from './newest-runs.ts'
import { type Match, type RunFilter, storedStateOf } from './run-matches.ts'

const answerMsMax = 500

export class RunFinder {
  readonly newest: NewestRuns
  readonly #context: ConsoleContext

  constructor(context: ConsoleContext) {
    this.#context = context
    this.newest = new NewestRuns(context.system.internals.member.engine, context.signal)
  }

  /**
   * Returns the newest matches in every state, since the page shows a count for each and then chooses. Older runs are only
   * counted. The store cannot count them by the pattern of their error, so then their number is unknown.
   */
  async find(filter: RunFilter): Promise<Omit<FoundRuns, 'runs'> & { readonly runs: readonly Match[] }> {
    const criteria = await this.#criteriaOf(filter)
    const [unfiltered, found = unfiltered] = await Promise.all([
      this.newest.find({}, answerMsMax),
      criteria && this.newest.find(criteria, answerMsMax),
    ])
    const isCounted = filter.pattern === undefined
    return {
      runs: await this.#matches(found.runs, unfiltered.runs, filter),
      older: isCounted ? found.older : found.older.map(({ state }) => ({ state, count: 0, isCut: true })),
      progress: found.progress ?? (filter.state === 'stuck' ? unfiltered.progress : undefined),
      skipped: found.skipped,
    }
  }

  /** Reads the matches again and without a limit, since the page may have got only some of them, or got them from another console. */
  async findAll(filter: RunFilter): Promise<Match[]> {
    const { system, signal } = this.#context
    const { engine } = system.internals.member
    const state = storedStateOf(filter)
    const criteria = { ...(await this.#criteriaOf(filter)), state, isUnfinished: filter.state === 'stuck' }
    const runs: ListedRun[] = []
    for await (const entries of pagesOfRuns(engine, criteria)) {
      const answers = await Promise.all(entries.map((entry) => listedRunOf(engine, criteria, entry)))
      runs.push(...answers.filter((answer) => typeof answer === 'object'))
      await nextTurn(undefined, { signal })
    }
    return await this.#matches(runs, (await this.newest.find({}, Infinity)).runs, filter)
  }

  async #criteriaOf({ state: _state, pattern: _pattern, queue, ...others }: RunFilter): Promise<Criteria | undefined> {
    if (queue === undefined && Object.values(others).every((value) => value === undefined)) return undefined
    const { engine } = this.#context.system.internals.member
    const named = await criteriaOf(engine, { queue }).catch(recoverWith(undefined, 'name-unknown'))
    return { ...others, queueId: named?.queueId ?? queue, hidden: hiddenFields() }
  }

  /** @param unfiltered - the newest of all runs. The children that block a match are among them, and so are its forks. */
  async #matches(
    matching: readonly ListedRun[],
    unfiltered: readonly ListedRun[],
    { pattern }: RunFilter,
  ): Promise<Match[]> {
    // A situation is what keeps a run from going on. Many runs share one, so its problem is looked up once.
    const problems = new Map<string, string | undefined>()
    const all = new Map<string, Match>()
    const nowMs = this.#context.system.clock.wallMs()
    for (const run of matching === unfiltered ? matching : unfiltered.concat(matching)) {
      const { summary, situation } = run
      const id = situation === undefined ? '' : `${situation.id} ${isLongDue(situation.state, nowMs)}`
      if (situation !== undefined && !problems.has(id))
        problems.set(id, await this.#context.system.internals.work.runs.problemOf(situation))
      all.set(summary.key, { problem: problems.get(id), ...run })
    }
    passProblemsUp(all, await awaitersOfUnreadable(this.#context.system.internals.member.engine, all))
    markExclusions(all)
    return matching
      .flatMap(({ summary }) => all.get(summary.key) ?? [])
      .filter((run) => pattern === undefined || patternOf(run.summary) === pattern)
  }
}

/** A damaged run shows neither its function nor its parent. If there is one, this asks the waiting runs which children they await. */
async function awaitersOfUnreadable(
  engine: Engine,
  runs: ReadonlyMap<string, Match>,
): Promise<ReadonlyMap<string, string>> {
  const all = [...runs.values()]
  if (!all.some(({ summary }) => summary.functionName === '')) return new Map()
  const parents = all.filter(({ situation }) => situation?.state.kind === 'waiting' && situation.state.children > 0)
  return await awaitersAmong(
    engine,
    parents.map(({ summary }) => summary.key),
  )
}

/** Passes problems up to the runs that await them. @param awaiters - the parents of damaged runs. */
function passProblemsUp(runs: Map<string, Match>, awaiters: ReadonlyMap<string, string>): void {
  for (const stuck of [...runs.values()]) {
    const { summary, problem } = stuck
    if (problem === undefined) continue
    let key = summary.functionName === '' ? awaiters.get(summary.key) : stuck.awaiter
    while (key !== undefined) {
      const parent = runs.get(key)
      const state = parent?.situation?.state
      if (parent === undefined || parent.problem !== undefined || state?.kind !== 'waiting' || state.children === 0)
        break
      runs.set(key, { ...parent, problem: holdupBy(summary.key, problem).problem, isHeldUp: true })
      key = parent.awaiter
    }
  }
}

/** Marks the runs that were cancelled or forked, and the descendants that these await. */
function markExclusions(runs: Map<string, Match>): void {
  const forked = new Set<string>()
  for (const { summary } of runs.values()) {
    const source = runs.get(summary.forkedFrom ?? '')?.summary
    // A run that is younger than the fork merely reuses the key of the fork's source.
    if (source !== undefined && source.startedAtMs <= summary.startedAtMs) forked.add(source.key)
  }
  for (const [key, run] of runs) {
    const found = new Set<Exclusion>()
    const lineage = new Set([run])
    let [isReplaced, isOfFork] = [false, false]
    for (const { summary, awaiter } of lineage) {
      if (summary.state === 'cancelled') found.add('cancelled')
      isOfFork ||= summary.forkedFrom !== undefined
      isReplaced ||= summary.replacedBy !== undefined && run.summary.state === 'failed'
      if (forked.has(summary.key) || summary.replacedBy !== undefined) found.add('forked')
      const parent = runs.get(awaiter ?? '')
      if (parent !== undefined) lineage.add(parent)
    }
    if (found.size > 0 || isOfFork) runs.set(key, { ...run, exclusions: [...found], isReplaced, isOfFork })
  }
}
