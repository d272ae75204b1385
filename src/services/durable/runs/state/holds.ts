/**
 * Fallback for level 4: keeps jobs from beginning while workers of 0.2.1 execute their queue.
 *
 * Those workers begin a job without claiming it, so a job that is stored as ready may be running. Before a process
 * cancels or replaces the job, it asks the queue's owner for a hold. Once the hold is granted, the job's row is
 * accurate, and the job does not begin while the hold's row exists. A queue without such workers needs no hold.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import type { Address } from '../../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../../base/signal.ts'
import { engineOutage } from '../../../../base/temporary-errors.ts'
import { asRead, entriesBelow } from '../../../../kernel/engine-rows.ts'
import { untilChanged } from '../../../../kernel/follow.ts'
import { settlesWithin } from '../../../../kernel/sleep.ts'
import type { Engine } from '../../../../platform/engine.ts'
import type { Participant } from '../../../../store/participant.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { readWorkerRow } from '../code/workers.ts'
import { noChange, type RunChange } from './changes.ts'
import {
  type HoldRow,
  isGate,
  isUnpackedFrom,
  jobKeyOf,
  ownerKeyOf,
  queuePrefixOf,
  workerOfMark,
} from './queue-rows.ts'
import type { StoredRun } from './rows.ts'

const checkEveryMs = 250
const holdCounts = new WeakMap<object, number>()

type Asker = Pick<Participant, 'engine' | 'clock' | 'address'>

/** Commit this with the change to the job; that ends the hold. The queue's owner ends a leftover hold in seconds. */
export interface DispatchBarrier extends RunChange {
  /** Unset if the queue's owner did not have to answer. A blocked worker may then still have the job. */
  readonly isGranted?: true
  release(this: void): Promise<unknown>
}

interface Wait {
  readonly signal?: Signal | undefined
  readonly withinMs?: number | undefined
}

/** Resolves to undefined if the wait ends first. The run must not be in a segment, and may have changed afterwards. */
export function holdJob(asker: Asker, { key, row }: StoredRun, wait: Wait): Promise<DispatchBarrier | undefined> {
  if (row.job === undefined || row.state.kind !== 'ready')
    return Promise.resolve({ ...noChange, release: () => Promise.resolve() })
  return holdQueue(asker, row.job.queue, wait, jobKeyOf(key, row))
}

/**
 * Resolves to undefined if the wait ends first. A worker whose event loop is blocked begins no further job, so this
 * waits for such a worker only if it has `job`.
 */
export async function holdQueue(
  asker: Asker,
  queue: string,
  wait: Wait,
  job?: string,
): Promise<DispatchBarrier | undefined> {
  const { engine, clock, address } = asker
  const ownerKey = ownerKeyOf(queue)
  const owner = await engine.get(ownerKey)
  if ((owner === undefined || isGate(owner)) && (await workersWithJobs(engine, queue)).length === 0)
    return { conditions: [asRead(ownerKey, owner)], then: [], release: () => Promise.resolve() }
  const count = (holdCounts.get(asker) ?? 0) + 1
  holdCounts.set(asker, count)
  const key = `${queuePrefixOf(queue, 'hold')}${address}.${count}`
  const release = (): Promise<unknown> =>
    engine.delete(key).catch(reportAs(engine, 'release the hold of a queue', engineOutage))
  const hold: DispatchBarrier = { conditions: [{ kind: 'present', key }], then: [{ kind: 'delete', key }], release }
  const askedAt = await engine.put(key, encodeRow({ job } satisfies HoldRow))
  // An owner that opens a session after this listing sees the hold before it hands out a job.
  if ((await workersWithJobs(engine, queue)).length === 0) return hold
  using watch = linkedSignal(wait.signal)
  const granted = untilChanged(engine, key, askedAt, watch.signal)
  const untilMs = clock.now() + (wait.withinMs ?? Infinity)
  while (clock.now() < untilMs) {
    const isGranted = await settlesWithin(clock, checkEveryMs, granted)
    if (watch.signal.aborted) break
    if (isGranted) return await granted.then(() => ({ ...hold, isGranted: true }))
    if (!(await needsGrant(engine, queue, job))) return hold
  }
  await release()
  return undefined
}

/** The workers that have a session of the queue. */
export async function workersWithJobs(engine: Engine, queue: string): Promise<Address[]> {
  return [...new Set((await entriesBelow(engine, queuePrefixOf(queue, 'batch'))).map(({ key }) => workerOfMark(key)))]
}

/** Whether to keep waiting for the grant. A queue without live workers may have no owner to grant the hold. */
async function needsGrant(engine: Engine, queue: string, job: string | undefined): Promise<boolean> {
  const workers = await Promise.all((await workersWithJobs(engine, queue)).map((each) => readWorkerRow(engine, each)))
  const isAskedFor = (held: string): boolean => job !== undefined && isUnpackedFrom(held, job)
  return workers.some(
    (row) =>
      row !== undefined &&
      (row.blockedAfter === undefined ||
        Object.values(row.held ?? {})
          .flat()
          .some(isAskedFor)),
  )
}
