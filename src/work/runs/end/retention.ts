/**
 * Deletes ended runs when their *retention* is over, which is the time for which a run and its result are kept. The
 * oldest worker does this every few seconds, in a pass called the *sweep*. `purgeRuns` deletes runs sooner, at a user's
 * request.
 *
 * The store removes most expired runs in bulk. It skips those with the flag `triggered`, which need a check here first:
 * debounced or throttled runs, and children that a parent may still need. Every write is conditional, so two members
 * may sweep at once.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { anyOutage, engineOutage } from '../../../base/temporary-errors.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { type Engine, operationsPerTransactionMax } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import { changeOfRun } from '../state/run-transactions.ts'
import { isKeptFailure, mayStayForParent } from '../state/kept-failures.ts'
import { parentsOf } from '../state/moved-runs.ts'
import { foundPages, hasEnded, outcomeIdOf, replacedPrefix, type StoredRun } from '../state/rows.ts'
import { inboxPrefix, readPart } from '../state/run-parts.ts'
import { readableOrSetAside } from '../state/set-aside.ts'
import { forgetTrigger, eraseRuns, removeAwaitedRun, removeRun, type ReplacedRow } from '../state/run-removal.ts'
import { stillAwaitedAmong } from '../state/shared-calls.ts'

/** A run also stays this long beyond its retention, so that waiting callers can read its result. */
export const sweepEveryMs = 10_000
const askParentEveryMs = 86_400_000
const replacedKeptMs = 60_000
const runsAtOnce = 1_000
const deletionsAtOnce = operationsPerTransactionMax / 2
const pauseMsMax = 1_000
const beforeAnyExpiryMs = -1

type Sweeper = Pick<Member, 'engine' | 'clock'>

/**
 * Sweeps until the signal aborts. A failed removal is left to the next sweep. Does not keep the process alive.
 * @param beforeSweep - takes the outcomes that are still needed. Nothing is removed unless it succeeds.
 */
export async function removeExpiredRuns(
  member: Sweeper,
  signal: Signal,
  beforeSweep: () => Promise<void>,
  afterSweep: () => Promise<void>,
): Promise<void> {
  const { engine, clock } = member
  const sweepAsOf = async (nowMs: number): Promise<void> => {
    await beforeSweep()
    if (signal.aborted) return
    await sweep(member, nowMs - sweepEveryMs, signal).catch(reportAs(engine, 'remove expired runs', engineOutage))
    await sweepReplaced(member, nowMs - replacedKeptMs).catch(
      reportAs(engine, 'remove the outcomes of replaced runs', engineOutage),
    )
  }
  while (!signal.aborted) {
    await sweepAsOf(clock.wallMs()).catch(reportAs(engine, 'prepare the removal of expired runs', anyOutage))
    await afterSweep().catch(reportAs(engine, 'tidy up after removed runs', anyOutage))
    await sleep(clock, sweepEveryMs, signal, { background: true }).catch(() => undefined)
  }
}

async function sweep(member: Sweeper, untilMs: number, signal: Signal): Promise<void> {
  do await removeUnflagged(member, untilMs, signal)
  while (await unflagTriggered(member.engine, untilMs, signal))
}

async function removeUnflagged({ engine, clock }: Sweeper, untilMs: number, signal: Signal): Promise<void> {
  while (!signal.aborted) {
    const beganMs = clock.now()
    if ((await engine.runs.removeExpired(untilMs, runsAtOnce)) === 0) return
    // Each batch of deletions blocks other writers, so pause for as long as it took.
    const pauseMs = Math.min(pauseMsMax, Math.ceil(clock.now() - beganMs))
    await sleep(clock, pauseMs, signal, { background: true }).catch(() => undefined)
  }
}

/**
 * Clears the flag of the expired runs that can now be removed, and resolves to whether any run has changed. A debounced
 * or throttled run keeps its flag until the row that points to it is deleted, and a child until its parent no longer
 * needs it. No index has just these runs by their expiry, but they come first among all runs once the others are
 * removed.
 */
async function unflagTriggered(engine: Engine, untilMs: number, signal: Signal): Promise<boolean> {
  if (signal.aborted || (await engine.runs.count({ flag: 'triggered' }, [], 1)).length === 0) return false
  let hasChanged = false
  // Often none is due, so the first page has one.
  for await (const entries of foundPages(engine.runs, {}, { by: 'expiresMs', runsMax: 1 }, () => deletionsAtOnce)) {
    const due = entries.filter(({ facts }) => facts.flag === 'triggered' && (facts.expiresMs ?? Infinity) <= untilMs)
    if (signal.aborted || !(await Promise.all(due.map((entry) => unflag(engine, entry, untilMs)))).includes(true)) break
    hasChanged = true
  }
  return hasChanged
}

/** False if the run has changed since it was read. */
async function unflag(engine: Engine, entry: RunEntry, untilMs: number): Promise<boolean> {
  const [run] = await readableOrSetAside(engine, [entry])
  if (run === undefined) return true
  if (run.row.trigger !== undefined) await forgetTrigger(engine, run, run.row.trigger)
  const isNeeded = await isNeededByParent(engine, run)
  const later = isNeeded ? { expiresMs: untilMs + askParentEveryMs } : { flag: undefined }
  const put = { facts: { ...entry.facts, ...later }, details: entry.details }
  try {
    return (await engine.transact(changeOfRun({ key: run.key, ifVersion: run.version, put }))).succeeded
  } catch (error) {
    if (!isCardumenError(error, 'disk-full')) throw error
    return !isNeeded && (await removeRun(engine, run))
  }
}

/** Whether the parent has yet to get the child's outcome, or waits for a retry that would continue the child. */
async function isNeededByParent(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  if (row.parent === undefined || !mayStayForParent(row)) return false
  const [parent] = (await parentsOf(engine, [{ row }])).values()
  if (parent === undefined) return false
  const { state, endedAs } = parent.row
  if (hasEnded(state)) return isKeptFailure(parent.row) || (await isNeededByParent(engine, parent))
  if (state.kind === 'stopped' || endedAs !== undefined) return true
  return (await readPart(engine, parent.key, inboxPrefix + outcomeIdOf(key))) !== undefined
}

async function sweepReplaced(member: Sweeper, untilMs: number): Promise<void> {
  const { engine } = member
  for await (const entries of new Scanner(member).pages(replacedPrefix)) {
    const due = entries.filter(
      (entry) => !((attempt(() => decodeRow(entry) as ReplacedRow)?.replacedAtMs ?? 0) > untilMs),
    )
    while (due.length > 0)
      await engine.transact({ then: due.splice(-deletionsAtOnce).map(({ key }) => ({ kind: 'delete', key })) })
  }
}

/**
 * Removes ended runs before their time, also from an etcd that is full. Resolves to how many it has removed; a run that
 * has changed since it was read stays.
 */
export async function purgeRuns(engine: Engine, runs: readonly StoredRun[]): Promise<number> {
  const awaited = await stillAwaitedAmong(engine, runs)
  const removals = await eraseRuns(engine, runs, () =>
    Promise.all(runs.map((run) => (awaited.has(run) ? removeAwaitedRun : removeRun)(engine, run))),
  )
  await freeLeftParts(engine)
  return removals.filter(Boolean).length
}

/** Frees the parts that removals have left behind, without waiting for the next sweep. */
export async function freeLeftParts({ runs }: Engine): Promise<void> {
  // Only the stores on SQL leave any.
  let mayHaveMore = runs.searchBytes !== undefined
  while (mayHaveMore) mayHaveMore = (await runs.removeExpired(beforeAnyExpiryMs, runsAtOnce)) > 0
}
