/** Finds and counts runs. An index only narrows the search: each run's own facts decide whether it matches. */
import { compareCodePoints } from '../../base/text.ts'
import { type Candidate, factsAt } from '../claims/lines.ts'
import type { Entry } from '../../platform/engine.ts'
import { type CountedFact, type RunCount, type RunPage, type RunSelector, runStates } from '../../platform/run-store.ts'
import { type Keys, rowsPerPage } from './keys.ts'
import {
  indexPrefixOf,
  phaseOf,
  prefixes,
  runKeyIn,
  type TimeIndex,
  timeKeyOf,
  timePrefixOf,
} from './run-key-layout.ts'
import { runRowOf, unreadableFacts, withoutUnset } from './keyed-rows.ts'

/** Up to this many runs of an index by key are sorted, which saves a walk through an index by time. */
const sortedRunsMax = 512
const comparedFacts = ['module', 'functionName', 'queue', 'group', 'owner', 'pin', 'flag'] as const

export interface FoundRun extends Candidate {
  readonly version: number
}

type Pages = AsyncGenerator<readonly FoundRun[], void>
type Position = NonNullable<RunPage['after']>

export function matches(filter: RunSelector, { key, facts }: Candidate, nowMs: number): boolean {
  const { states, tag, prefix = '', sinceMs = -Infinity, untilMs = Infinity } = filter
  return (
    comparedFacts.every((name) => filter[name] === undefined || filter[name] === facts[name]) &&
    (states === undefined || states.includes(factsAt(facts, nowMs).state)) &&
    (tag === undefined || facts.tags?.includes(tag) === true) &&
    key.startsWith(prefix) &&
    facts.atMs >= sinceMs &&
    facts.atMs < untilMs
  )
}

/** Yields the matching runs after `page.after`, in order. */
export async function* foundRuns(keys: Keys, filter: RunSelector, page: RunPage): Pages {
  for await (const runs of orderedRuns(keys, filter, page))
    yield runs.filter((run) => matches(filter, run, keys.clock.wallMs()))
}

export async function countRuns(
  keys: Keys,
  filter: RunSelector,
  by: readonly CountedFact[],
  runsMax: number,
): Promise<RunCount[]> {
  const counts = new Map<string, RunCount>()
  let left = runsMax
  for await (const runs of foundRuns(keys, filter, { by: filter.sinceMs === undefined ? 'key' : 'atMs', runsMax })) {
    for (const run of runs.slice(0, left)) {
      const facts = factsAt(run.facts, keys.clock.wallMs())
      const shared = withoutUnset(Object.fromEntries(by.map((name) => [name, facts[name]])))
      const id = JSON.stringify(shared)
      const { count = 0, firstDueMs = Infinity } = counts.get(id) ?? {}
      const dueMs = Math.min(firstDueMs, facts.dueMs ?? Infinity)
      counts.set(id, { ...shared, count: count + 1, firstDueMs: dueMs === Infinity ? undefined : dueMs })
    }
    left -= runs.length
    if (left <= 0) break
  }
  return [...counts.values()]
}

async function* orderedRuns(keys: Keys, filter: RunSelector, page: RunPage): Pages {
  const { by, isReversed, after, runsMax } = page
  if (by === 'key') return yield* runsByKey(keys, filter, after?.key, runsMax)
  const isNarrow = indexesOf(filter)[0] !== prefixes.run || filter.prefix !== undefined
  if (by === 'dueMs' || (by !== 'deadlineMs' && isNarrow)) {
    const all = await collected(runsByKey(keys, filter, undefined, Infinity), by === 'dueMs' ? Infinity : sortedRunsMax)
    if (all !== undefined) return yield sortedByTime(all, by, page)
  }
  if (by === 'dueMs') return
  const index = isReversed ? 'newest' : by
  const { sinceMs = -Infinity, untilMs = Infinity } = by === 'atMs' ? filter : {}
  const start =
    after === undefined
      ? timePrefixOf(index, isReversed ? untilMs : sinceMs)
      : timeKeyOf(index, after.ms ?? 0, after.key)
  yield* runsByTime(keys, index, start, isReversed ? sinceMs : untilMs, runsMax)
}

/** Yields the runs after a key of the index, up to and including a time. */
export async function* runsByTime(keys: Keys, index: TimeIndex, start: string, lastMs: number, wanted: number): Pages {
  const end = `${timePrefixOf(index, lastMs)}~`
  let after = start
  for (const entriesMax of pageSizes(wanted)) {
    const { entries, more } = await keys.list(prefixes[index], { after, entriesMax })
    const pointers = new Set(entries.map(({ key }) => key).filter((key) => key < end))
    const runs = await readFacts(keys, [...new Set(Array.from(pointers, (key) => runKeyIn(index, key)))])
    yield runs.filter(({ key, facts }) =>
      pointers.has(timeKeyOf(index, facts[index === 'newest' ? 'atMs' : index] ?? Infinity, key)),
    )
    if (!more || pointers.size < entries.length) return
    after = entries.at(-1)?.key ?? after
  }
}

/** Merges the indexes. Each is listed after the previous one, so a run that finishes meanwhile is in at least one. */
async function* runsByKey(keys: Keys, filter: RunSelector, start: string | undefined, wanted: number): Pages {
  const indexes = indexesOf(filter)
  let after = start ?? ''
  for (const entriesMax of pageSizes(wanted)) {
    const listed = new Map<string, Entry>()
    let hasMore = false
    for (const index of indexes) {
      const { entries, more } = await keys.list(index + (filter.prefix ?? ''), { after: index + after, entriesMax })
      for (const entry of entries) listed.set(entry.key.slice(index.length), entry)
      hasMore ||= more
    }
    const first = [...listed.keys()].sort(compareCodePoints).slice(0, entriesMax)
    yield indexes[0] === prefixes.run ? Array.from(listed.values(), foundRunOf) : await readFacts(keys, first)
    if (!hasMore && first.length === listed.size) return
    after = first.at(-1) ?? after
  }
}

function indexesOf({ owner, flag, tag, pin, queue, states }: RunSelector): string[] {
  if (owner !== undefined) return [indexPrefixOf('owner', owner)]
  if (flag !== undefined) return [indexPrefixOf('flag', flag)]
  if (states?.every((state) => state === 'running')) return [prefixes.holder]
  if (tag !== undefined) return [indexPrefixOf('tag', tag)]
  if (pin !== undefined) return [indexPrefixOf('pin', pin)]
  const phases = [...new Set(runStates.filter((state) => states?.includes(state) ?? true).map(phaseOf))]
  if (queue !== undefined && queue !== '') return phases.map((phase) => indexPrefixOf('queue', queue, phase))
  return states === undefined ? [prefixes.run] : phases.map((phase) => indexPrefixOf('phase', phase))
}

function* pageSizes(wanted: number): Generator<number> {
  yield Math.max(1, Math.min(wanted, rowsPerPage))
  for (;;) yield rowsPerPage
}

async function readFacts(keys: Keys, runKeys: readonly string[]): Promise<FoundRun[]> {
  const rows = runKeys.length === 0 ? [] : await keys.read(runKeys.map((key) => prefixes.run + key))
  return rows.filter((row) => row !== undefined).map(foundRunOf)
}

function foundRunOf({ key, value, revision }: Entry): FoundRun {
  return { key: key.slice(prefixes.run.length), version: revision, facts: runRowOf(value)?.facts ?? unreadableFacts }
}

/** Undefined if there are too many. */
async function collected(pages: Pages, runsMax: number): Promise<FoundRun[] | undefined> {
  const all: FoundRun[] = []
  for await (const runs of pages) {
    all.push(...runs)
    if (all.length >= runsMax) return undefined
  }
  return all
}

function sortedByTime(
  runs: readonly FoundRun[],
  by: Exclude<RunPage['by'], 'key'>,
  { isReversed, after }: RunPage,
): FoundRun[] {
  const compare = (left: Position, right: Position): number =>
    ((left.ms ?? 0) - (right.ms ?? 0) || compareCodePoints(left.key, right.key)) * (isReversed ? -1 : 1)
  return runs
    .map((run) => ({ ...run, ms: run.facts[by] }))
    .filter((run) => run.ms !== undefined && (after === undefined || compare(run, after) > 0))
    .sort(compare)
}
