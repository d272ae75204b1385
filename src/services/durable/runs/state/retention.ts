/** Removes ended runs when their retention is over, or sooner on request. Every write is conditional, so two members may do this at once. */
import { reportAs } from '../../../../base/background-errors.ts'
import { isCardumenError, recoverWith } from '../../../../base/cardumen-error.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import type { Signal } from '../../../../base/signal.ts'
import { anyOutage, engineOutage } from '../../../../base/temporary-errors.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import { attempt } from '../../../../base/thrown.ts'
import { asRead, pagesOf } from '../../../../kernel/engine-rows.ts'
import type { Member } from '../../../../kernel/member.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import { type Engine, type Operation, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import { parseTimedKey } from '../../../../store/due-index.ts'
import { decodeRow } from '../../../../store/rows.ts'
import { unchanged, updateOf } from './changes.ts'
import { repairIndexRows } from './index-repair.ts'
import { sentPrefixOf } from './messages.ts'
import {
  countOfRuns,
  endedPrefix,
  type EndedState,
  inboxPrefixOf,
  indexKeyOf,
  indexKeysOf,
  isSegment,
  jobsOf,
  journalPrefixOf,
  keysOfJobs,
  readableRunsAt,
  replacedPrefix,
  runKeyOf,
  type StoredRun,
} from './rows.ts'
import { unpackingOf } from './segments.ts'

/** A run also stays this long beyond its retention, so that waiting callers can read its result. */
export const sweepEveryMs = 10_000
const replacedKeptMs = 60_000
const runsAtOnce = 128
const deletionsAtOnce = operationsPerTransactionMax / 2
const partPrefixesOf = [journalPrefixOf, inboxPrefixOf, sentPrefixOf]

export interface ReplacedRow {
  readonly state: EndedState
  readonly replacedAtMs: number
}

interface Removal {
  readonly run: StoredRun
  /** The keys of all rows of the run. Its own row comes first. */
  readonly keys: readonly string[]
}

type OnFailed = (removals: readonly Removal[], error: unknown) => number | Promise<number>

/** Sweeps until the signal aborts. A failed removal is left to the next sweep. Does not keep the process alive. */
export async function removeExpiredRuns(
  { engine, clock }: Pick<Member, 'engine' | 'clock'>,
  signal: Signal,
  afterSweep: () => Promise<void>,
): Promise<void> {
  while (!signal.aborted) {
    await sweep(engine, clock.wallMs() - sweepEveryMs, signal).catch(
      reportAs(engine, 'remove expired runs', engineOutage),
    )
    await sweepReplaced(engine, clock.wallMs() - replacedKeptMs).catch(
      reportAs(engine, 'remove the outcomes of replaced runs', engineOutage),
    )
    await afterSweep().catch(reportAs(engine, 'tidy up after removed runs', anyOutage))
    await sleep(clock, sweepEveryMs, signal, { background: true }).catch(() => undefined)
  }
}

async function sweep(engine: Engine, untilMs: number, signal: Signal): Promise<void> {
  // Often nothing is due, so the first page has one row.
  let entriesMax = 1
  let after: string | undefined = endedPrefix
  while (after !== undefined && !signal.aborted) {
    const { entries } = await engine.list(endedPrefix, { after, entriesMax })
    const due: string[] = entries.map(({ key }) => key).filter((key) => parseTimedKey(endedPrefix, key).atMs <= untilMs)
    if (due.length > 0) await removeIndexed(engine, due)
    after = due[entriesMax - 1]
    entriesMax = runsAtOnce
  }
}

async function sweepReplaced(engine: Engine, untilMs: number): Promise<void> {
  for await (const { entries } of pagesOf(engine, replacedPrefix)) {
    const due = entries.filter(
      (entry) => !((attempt(() => decodeRow(entry) as ReplacedRow)?.replacedAtMs ?? 0) > untilMs),
    )
    while (due.length > 0)
      await engine.transact({ then: due.splice(-deletionsAtOnce).map(({ key }) => deletionOf(key)) })
  }
}

async function removeIndexed(engine: Engine, indexKeys: readonly string[]): Promise<void> {
  const due = new Set<string | undefined>(indexKeys)
  const keys = indexKeys.map((indexKey) => parseTimedKey(endedPrefix, indexKey).key)
  const runs = (await readableRunsAt(engine, keys)).filter(({ key, row }) => due.has(indexKeyOf(key, row)))
  await removeAll(
    engine,
    runs,
    (_, error) => engine.background.report('remove an expired run', error, engineOutage) ?? 0,
  )
  if (runs.length < indexKeys.length) await repairIndexRows(engine, keys, indexKeys)
}

/** Removes an ended run, unless it has changed since it was read. `last` is written with the deletion of its own row. */
export async function removeRun(engine: Engine, run: StoredRun, last: readonly Operation[]): Promise<void> {
  await remove(engine, { run, keys: [...ownKeysOf(run), ...(await partKeysOf(engine, run.key))] }, last)
}

/**
 * Removes ended runs before their time, also from an etcd that is full. Resolves to how many it has removed; a run that
 * has changed since it was read stays.
 */
export function purgeRuns(engine: Engine, runs: readonly StoredRun[]): Promise<number> {
  return removeAll(engine, runs, async (refused, error) => {
    if (!isCardumenError(error, 'disk-full') || engine.deleteWhileFull === undefined) throw error
    // No member can change a run while the engine is full, so these deletions need no condition.
    await Promise.all(
      refused.map(async ({ keys }) => {
        const [own = '', ...others] = keys
        while (others.length > 0)
          await Promise.all(others.splice(-deletionsAtOnce).map(async (key) => await engine.deleteWhileFull?.(key)))
        await engine.deleteWhileFull?.(own)
      }),
    )
    return countOfRuns(refused.map(({ run }) => run))
  })
}

/** Most runs have only their own row and index rows. Such runs are read and deleted in batches. */
async function removeAll(engine: Engine, runs: readonly StoredRun[], onFailed: OnFailed): Promise<number> {
  const found = await Promise.all(partPrefixesOf.map((prefixOf) => runsWithRows(engine, runs, prefixOf)))
  const hasParts = new Set(found.flat())
  const withParts = new Set(
    runs.filter((run) => hasParts.has(run) || (run.row.tags ?? run.row.trigger ?? run.row.jobs?.keys) !== undefined),
  )
  const counts = [...withParts].map(async (run) => {
    // The jobs of a segment may have log lines, or messages from before they were merged.
    if (isSegment(run) && hasParts.has(run)) return await removeUnpacked(engine, run, onFailed)
    const removal = { run, keys: [...ownKeysOf(run), ...(isSegment(run) ? [] : await partKeysOf(engine, run.key))] }
    return await remove(engine, removal).then(
      (isRemoved) => (isRemoved ? countOfRuns([run]) : 0),
      (error: unknown) => onFailed([removal], error),
    )
  })
  const plain = runs.filter((run) => !withParts.has(run)).map((run) => ({ run, keys: ownKeysOf(run) }))
  const plainRunsAtOnce = Math.floor(operationsPerTransactionMax / Math.max(...plain.map(({ keys }) => keys.length)))
  for (const some of chunksOf(plain, plainRunsAtOnce)) {
    const conditions = some.map(({ run }) => unchanged(run))
    counts.push(
      engine.transact({ conditions, then: some.flatMap(({ keys }) => keys).map(deletionOf) }).then(
        ({ succeeded }) => (succeeded ? countOfRuns(some.map(({ run }) => run)) : 0),
        (error: unknown) => onFailed(some, error),
      ),
    )
  }
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
}

async function removeUnpacked(engine: Engine, segment: StoredRun, onFailed: OnFailed): Promise<number> {
  try {
    const { succeeded, revision } = await engine.transact(unpackingOf(segment))
    const jobs = jobsOf(segment).map(({ key, row }) => ({ key, row, revision }))
    return succeeded ? await removeAll(engine, jobs, onFailed) : 0
  } catch (error) {
    const parts = await Promise.all(keysOfJobs(segment).map((key) => partKeysOf(engine, key)))
    return await onFailed([{ run: segment, keys: [...ownKeysOf(segment), ...parts.flat()] }], error)
  }
}

/** The runs with rows under `prefixOf`. A read finds the next row of any run, which rules out all runs before it. */
async function runsWithRows(
  engine: Engine,
  runs: readonly StoredRun[],
  prefixOf: (key: string) => string,
): Promise<StoredRun[]> {
  const found: StoredRun[] = []
  const parts = runs.flatMap((run) => (run.row.jobs?.keys ?? [run.key]).map((key) => ({ run, prefix: prefixOf(key) })))
  let next: string | undefined = ''
  for (const { run, prefix } of parts.toSorted((left, right) => compareCodePoints(left.prefix, right.prefix))) {
    if (compareCodePoints(next, prefix) < 0) {
      const shared = prefix.slice(0, prefix.indexOf('"'))
      next = (await engine.list(shared, { after: prefix, entriesMax: 1 })).entries[0]?.key
    }
    if (next === undefined) break
    if (next.startsWith(prefix)) found.push(run)
  }
  return found
}

function ownKeysOf({ key, row }: StoredRun): string[] {
  return [runKeyOf(key), ...indexKeysOf(key, row), ...(row.jobs?.keys?.map(runKeyOf) ?? [])]
}

function deletionOf(key: string): Operation {
  return { kind: 'delete', key }
}

export async function partKeysOf(engine: Engine, key: string): Promise<string[]> {
  const keys: string[] = []
  for (const prefix of partPrefixesOf.map((prefixOf) => prefixOf(key)))
    for await (const { entries } of pagesOf(engine, prefix)) keys.push(...entries.map((entry) => entry.key))
  return keys
}

/** Deletes the row of a debounced or throttled key if this run is its latest. */
async function forgetTrigger(engine: Engine, run: StoredRun, key: string): Promise<void> {
  const entry = await engine.get(key)
  if (entry === undefined || attempt(() => decodeRow(entry) as { readonly run?: string })?.run !== run.key) return
  await engine.transact({ conditions: [unchanged(run), asRead(key, entry)], then: [deletionOf(key)] })
}

/** Deletes the run's own row last, so that a new run with its key finds no leftovers. False if the run has changed. */
async function remove(engine: Engine, removal: Removal, last: readonly Operation[] = []): Promise<boolean> {
  let { run } = removal
  const keys = [...removal.keys]
  if (run.row.trigger !== undefined) await forgetTrigger(engine, run, run.row.trigger)
  let needsMark = keys.length > deletionsAtOnce
  while (keys.length > 0) {
    if (needsMark) {
      // The mark prevents a retry of a half-removed run. A full disk refuses the mark, but it also refuses a retry.
      const marked = await engine
        .transact(updateOf(run, { isBeingRemoved: true, pages: 0, tail: [] }))
        .catch(recoverWith(undefined, 'disk-full'))
      if (marked?.succeeded === false) return false
      needsMark = marked === undefined
      run = { ...run, revision: marked?.revision ?? run.revision }
    }
    const batch = keys.splice(-(keys.length % deletionsAtOnce || deletionsAtOnce))
    const then = [...batch.map(deletionOf), ...(keys.length === 0 ? last : [])]
    if (!(await engine.transact({ conditions: [unchanged(run)], then })).succeeded) return false
  }
  return true
}
