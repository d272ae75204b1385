/** The operations on runs in the view Work: their list, and changes of one run or of many. */
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { listOf, objectOf, optional, truth, wholeNumber } from '../../kernel/schemas.ts'
import { withoutAwaitedHeirs } from '../../work/runs/client.ts'
import { onlyTagOf } from '../../work/runs/read/inspect.ts'
import type { Exclusion } from '../../work/run-types.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { changeWithProgress } from './change-progress.ts'
import { changeMany, countUnchanged, type Outcome } from './many-changes.ts'
import { idText } from './resources.ts'
import {
  actionFields,
  actorOf,
  cancelWithDescendants,
  takesDescendants,
  exclusionsOf,
  type RunAction,
} from './run-actions.ts'
import type { RunFinder } from './run-finder.ts'
import { runLister } from './run-list.ts'
import {
  allows,
  awaitsRetry,
  exclusionOf,
  filterSchema,
  isEnd,
  isInState,
  type Match,
  type RunFilter,
} from './run-matches.ts'

const keysMax = 200
const unlessRemoved = recoverWith({ reason: 'removed' } as const, 'run-unknown')

/** The list that the user has confirmed, so that runs which have started or ended since are left alone. */
interface Confirmed {
  readonly filter: RunFilter
  /** A truncated list has none. */
  readonly count: number | undefined
  readonly revision: number
  readonly listedAtMs: number
  readonly unless: readonly Exclusion[]
}

export function runOperations({ system }: ConsoleContext, finder: RunFinder) {
  return {
    workRuns: query(
      objectOf({ filter: filterSchema, include: actionFields.include, page: optional(wholeNumber()) }),
      runLister(system, finder),
    ),

    workChangeRun: change(
      objectOf({ key: idText, wasFailed: optional(truth()), ...actionFields }),
      ({ key, wasFailed = false, ...action }) => actorOf(system, action, undefined, () => wasFailed)(key),
    ),

    workChangeListedRuns: change(
      objectOf({ keys: listOf(idText, keysMax), failedKeys: optional(listOf(idText, keysMax)), ...actionFields }),
      ({ keys, failedKeys = [], ...action }, signal) => {
        if (takesDescendants(action)) return cancelWithDescendants(system, keys, action, signal)
        const act = actorOf(system, action, exclusionsOf(action.action, action.include), (key) =>
          failedKeys.includes(key),
        )
        return changeMany([...new Set(keys)], (key) => act(key).catch(unlessRemoved), signal)
      },
    ),

    workChangeRuns: change(
      objectOf({
        filter: filterSchema,
        count: optional(wholeNumber()),
        revision: wholeNumber(),
        listedAtMs: optional(wholeNumber()),
        ...actionFields,
      }),
      async ({ filter, count, revision, listedAtMs = 0, ...given }, signal, onContinued) => {
        if (!Object.values(filter).some(Boolean))
          throw new CardumenError('input-refused', 'Say which runs to change: give a filter, such as a state.')
        const unless = exclusionsOf(given.action, given.include, filter.state)
        const failedKeys = new Set<string>()
        const act = actorOf(system, given, unless, (key) => failedKeys.has(key))
        const confirmed = { filter, count, revision, listedAtMs, unless }
        const tag = onlyTagOf(filter)
        const actOnAll = (keys: readonly string[], outcome: Outcome): Promise<Outcome> =>
          cancelWithDescendants(system, tag === undefined ? keys : { tag }, given, signal, outcome)
        return await changeWithProgress(
          system.internals.member.engine,
          {
            action: given.action,
            async find(outcome) {
              const found = await finder.findAll(filter)
              for (const { summary } of found) if (awaitsRetry(summary.state)) failedKeys.add(summary.key)
              const keys = keysToChange(found, confirmed, given, outcome)
              const isPassedOn = given.action === 'cancel' || given.action === 'retry'
              return isPassedOn ? await withoutAwaitedHeirs(system.internals.member.engine, keys, filter.tag) : keys
            },
            act: (key) => act(key).catch(unlessRemoved),
            ...(takesDescendants(given) && { actOnAll }),
          },
          signal,
          onContinued,
        )
      },
    ),
  }
}

/** Counts in `outcome` the runs that it leaves out. */
function keysToChange(runs: readonly Match[], confirmed: Confirmed, given: RunAction, outcome: Outcome): string[] {
  const { filter, count, revision, listedAtMs, unless } = confirmed
  // Every step changes the version of a run that has not ended.
  const wasListed = ({ version, summary }: Match): boolean =>
    version <= revision || (!isEnd(summary.state) && summary.startedAtMs < listedAtMs)
  // A run that has ended, even since the list, may have live descendants.
  const hadStarted = (run: Match): boolean => wasListed(run) || run.summary.startedAtMs < listedAtMs
  const keys: string[] = []
  for (const run of runs) {
    if (!isInState(run, filter)) continue
    if (!(takesDescendants(given) ? hadStarted(run) : wasListed(run) && allows(run, given.action, filter))) continue
    const exclusion = exclusionOf(run, given.action, unless)
    if (exclusion === undefined) keys.push(run.summary.key)
    else countUnchanged(outcome, 'leftOut', exclusion)
  }
  return takesDescendants(given) ? keys : keys.slice(0, count)
}
