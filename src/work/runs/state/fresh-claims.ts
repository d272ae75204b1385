/**
 * Lets an operation such as `pause`, `cancel` or `empty` make sure that none of its jobs begins after it has returned.
 * The difficulty is a job that a worker has just claimed: the store already shows it as running, but its function may
 * not have been called yet. This file is the caller's side, and `../execute/owned-run.ts` is the worker's.
 *
 * The caller stores its change, and writes a *notification* for the worker, which deletes that once it has read the
 * change. A worker begins a run within `claimFreshMs` of sending its claim, or else checks for such changes again. So
 * the caller waits until the notification is deleted, or for `claimFreshMs` if the worker does not answer.
 *
 * The same wait *recalls* the runs that a worker has prefetched (`claimAhead`) and holds until it has a free slot. The
 * worker gives such a run back when it is notified, and never begins it after `claimFreshMs`. The caller can then treat
 * it like any queued job.
 */
import { chunksOf } from '../../../base/chunks.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { untilDeleted } from '../../../kernel/follow-prefix.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import { type Participant, tell } from '../../../core/store/participant.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { notificationOf, together } from './run-transactions.ts'
import { foundPages, isAhead, notificationPrefixOf, readableRunsOf, type StoredRun } from './rows.ts'
import { isWithdrawable, withdrawalOf } from './withdrawals.ts'

export const claimFreshMs = 1_000
const notificationsAtOnce = 128

type Waiter = Pick<Participant, 'engine' | 'clock'>

/** A running run, with the member that owns it. */
interface Claim {
  readonly key: string
  readonly owner: Address
}

export type ClaimedBy = StoredRun & Claim

/** Undefined unless the run is running. */
export function claimOf(run: StoredRun): ClaimedBy | undefined {
  return run.row.state.kind === 'running' ? { ...run, owner: run.row.state.owner } : undefined
}

/** Call this after notifying the owners. Resolves to the runs whose owner has not read that in time. */
export async function untilRead<Each extends Claim>(
  { engine, clock }: Waiter,
  notified: readonly Each[],
  signal: Signal | undefined,
  waitMs: number = claimFreshMs,
): Promise<Each[]> {
  if (notified.length === 0) return []
  const unread = new Set(notified)
  using wait = linkedSignal(signal)
  const reads = notified.map(async (claim) => {
    await untilDeleted(engine, notificationKeyOf(claim), wait.signal)
    unread.delete(claim)
  })
  const read = Promise.all(reads)
  if (await settlesWithin(clock, waitMs, read, signal)) await read
  return [...unread]
}

/** Call this after storing a pause. Resolves when every job that has not begun is certain to see the pause. */
export async function untilClaimsSettled(waiter: Waiter, queue: string, signal: Signal): Promise<void> {
  await askOwners(waiter, (await runningIn(waiter, queue)).map(claimOfEntry), signal)
}

/**
 * Makes workers give back the queue's prefetched jobs. Call this after storing what rules out prefetching, such as a
 * limit.
 */
export async function recallQueue(waiter: Waiter, queue: string, signal?: Signal): Promise<void> {
  await askOwners(waiter, (await runningIn(waiter, queue)).filter(isAhead).map(claimOfEntry), signal)
}

/**
 * Makes workers give back the prefetched runs among these. Resolves to whether any of them has changed. If so, read
 * them again, and repeat this.
 */
export async function recallRuns(waiter: Waiter, runs: readonly StoredRun[], signal?: Signal): Promise<boolean> {
  const ahead = runs.flatMap((run) => (run.isAhead === true ? (claimOf(run) ?? []) : []))
  if (ahead.length === 0) return false
  await askOwners(waiter, ahead, signal)
  return await hasAnyChanged(waiter, ahead)
}

/** Like `recallRuns`, for jobs that must never begin. Those whose worker does not answer are withdrawn (`withdrawals.ts`). */
export async function withdrawJobs(
  member: Participant,
  runs: readonly StoredRun[],
  guard: WriteGuard,
): Promise<boolean> {
  const claims = runs.flatMap((run) => (isWithdrawable(run.row) ? (claimOf(run) ?? []) : []))
  if (claims.length === 0) return false
  const waitMs = claims.some((claim) => claim.isAhead) ? claimFreshMs : Math.min(claimFreshMs, guard.spareMs)
  const withdrawals = (await askOwners(member, claims, guard.signal, waitMs)).map(async (claim) => {
    const isUnread = { conditions: [{ kind: 'present', key: notificationKeyOf(claim) } as const], then: [] }
    return (await guard.transact(together(isUnread, withdrawalOf(claim)))).succeeded ? [claim] : []
  })
  const withdrawn = (await Promise.all(withdrawals)).flat()
  reportUnanswered(
    member,
    withdrawn,
    'They are not counted. Those that have not begun are cancelled when that worker answers or its lease ends.',
  )
  return await hasAnyChanged(member, claims)
}

export async function claimedJobsIn(waiter: Waiter, queue: string): Promise<StoredRun[]> {
  return readableRunsOf(await runningIn(waiter, queue))
}

/** @param consequence - says what becomes of these runs. */
export function reportUnanswered(member: Participant, claims: readonly Claim[], consequence: string): void {
  const [first] = claims
  if (first === undefined) return
  const names = [...new Set(claims.map(({ owner }) => memberOf(owner)))].join(', ')
  const others = claims.length > 1 ? ` and ${claims.length - 1} more` : ''
  tell(member, `No answer has come from ${names} about the run ${JSON.stringify(first.key)}${others}. ${consequence}`)
}

async function hasAnyChanged({ engine }: Waiter, runs: readonly StoredRun[]): Promise<boolean> {
  const later = await engine.runs.read(runs.map(({ key }) => key))
  return runs.some(({ version }, at) => later[at]?.version !== version)
}

async function runningIn({ engine }: Waiter, queue: string): Promise<RunEntry[]> {
  const entries: RunEntry[] = []
  for await (const page of foundPages(engine.runs, { queue, states: ['running'] })) entries.push(...page)
  return entries
}

/** Notifies the owners, and resolves like `untilRead`. A run that has changed its owner gets no notification. */
async function askOwners<Each extends Claim>(
  waiter: Waiter,
  claims: readonly Each[],
  signal: Signal | undefined,
  waitMs?: number,
): Promise<Each[]> {
  const notified: Each[] = []
  for (const some of chunksOf(claims, notificationsAtOnce)) {
    const written = some.map(async (claim) => {
      if ((await waiter.engine.transact(notificationOf(claim.key, claim.owner))).succeeded) notified.push(claim)
    })
    await Promise.all(written)
  }
  return await untilRead(waiter, notified, signal, waitMs)
}

function claimOfEntry({ key, facts }: RunEntry): Claim {
  return { key, owner: facts.owner as Address }
}

function notificationKeyOf({ key, owner }: Claim): string {
  return notificationPrefixOf(owner) + key
}
