/** Cancels and removes a page of queued jobs in shared commits. A segment changes as a whole if all its jobs are meant. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { encode } from '../../../base/codec/codec.ts'
import { type Engine, operationsPerTransactionMax } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../store/request.ts'
import { type RunChange, together, updateOf } from './state/changes.ts'
import { reportToParent } from './state/children.ts'
import { commitBytesMax } from './state/decisions.ts'
import { keptOutcome, type RunStores } from './state/key-reuse.ts'
import {
  type EndedState,
  isUntouched,
  jobsOf,
  keysOfJobs,
  pointerOf,
  readableRunOf,
  readableRunsAt,
  readRunEntries,
  type RunRow,
  type StoredRun,
} from './state/rows.ts'
import { segmentOfDrawnKey } from './state/segment-keys.ts'
import { unpack } from './state/segments.ts'
import { enter } from './state/transitions.ts'

interface Cancellation extends RunChange {
  readonly run: StoredRun
}

/** Whether the job waits for an attempt, and has nothing to clean up. For a ready job, this is certain only under a hold. */
export function isQueued(row: RunRow): boolean {
  const { state, job, continuation } = row
  const waits = state.kind === 'ready' || state.kind === 'waiting'
  return waits && job !== undefined && continuation === undefined && isUntouched(row)
}

/** Resolves to the jobs and segments that it has cancelled. One that has changed also fails the others of its commit. */
export async function cancelQueued(
  stores: RunStores,
  runs: readonly StoredRun[],
  { conditions }: Pick<RunChange, 'conditions'>,
  guard: WriteGuard,
  nowMs: number,
): Promise<StoredRun[]> {
  const state = takenOut(nowMs)
  const changes = await Promise.all(
    runs.map(async (run) => ({
      run,
      ...together(updateOf(run, { state }), await reportToParent(stores, run.key, run.row, state)),
    })),
  )
  const commits = sharedCommitsOf(changes).map(async (some) => {
    const { succeeded } = await guard.transact(together({ conditions, then: [] }, ...some))
    return succeeded ? some.map(({ run }) => run) : []
  })
  return (await Promise.all(commits)).flat()
}

/** Lets the callers that await these jobs learn of `cancelQueued`, even if the jobs are removed before they look. */
export async function keepCancellations(runs: readonly StoredRun[], guard: WriteGuard, nowMs: number): Promise<void> {
  const state = takenOut(nowMs)
  const writes = runs.flatMap(jobsOf).map((job) => keptOutcome(job, state, nowMs))
  await Promise.all(chunksOf(writes, operationsPerTransactionMax).map((then) => guard.transact({ then })))
}

/** Reads the chosen runs among these keys in order to change them. It unpacks a segment that also has other jobs. */
export async function wholeRunsAt(
  engine: Engine,
  keys: ReadonlySet<string>,
  isChosen: (row: RunRow) => boolean,
): Promise<StoredRun[]> {
  for (let lacking = ''; ; ) {
    // Segments come first: once one is gone, its jobs have their own rows.
    const drawn = await readableRunsAt(engine, [...new Set([...keys].flatMap((key) => segmentOfDrawnKey(key) ?? []))])
    const found = new Set(drawn.flatMap(keysOfJobs))
    const others = [...keys].filter((key) => !found.has(key))
    const entries = await readRunEntries(engine, others)
    const pointers = new Set(entries.flatMap((entry) => pointerOf(entry) ?? []))
    const keyed = await readableRunsAt(engine, [...pointers])
    const singles = entries.flatMap((entry) => (pointerOf(entry) === undefined ? (readableRunOf(entry) ?? []) : []))
    const runs = [...drawn, ...keyed, ...singles.filter(({ row }) => row.jobs === undefined)].filter(
      (run) => isChosen(run.row) && keysOfJobs(run).some((key) => keys.has(key)),
    )
    const partial = runs.filter((run) => !keysOfJobs(run).every((key) => keys.has(key)))
    // A segment that is missing was just unpacked. If it is missing twice, it is damaged.
    const missing = [...pointers].filter((pointer) => !keyed.some(({ key }) => key === pointer)).join()
    if (partial.length === 0 && missing === lacking) return runs
    lacking = missing
    await Promise.all(partial.map(({ key }) => unpack(engine, key)))
  }
}

function takenOut(nowMs: number): EndedState {
  const error = new CardumenError('cancelled', 'The job was taken out of its queue.', { executed: 'unknown' })
  return enter.ended('abort', nowMs, { kind: 'cancelled', value: encode(error) })
}

/** An awaited child commits alone, since its siblings write the same rows of their parent. */
function sharedCommitsOf(changes: readonly Cancellation[]): Cancellation[][] {
  const commits: Cancellation[][] = []
  let shared = { changes: [] as Cancellation[], operations: Infinity, sizeBytes: 0 }
  for (const change of changes) {
    if (change.run.row.parent?.awaits === true) {
      commits.push([change])
      continue
    }
    if (shared.operations + change.then.length > operationsPerTransactionMax || shared.sizeBytes > commitBytesMax) {
      shared = { changes: [], operations: 0, sizeBytes: 0 }
      commits.push(shared.changes)
    }
    shared.changes.push(change)
    shared.operations += change.then.length
    for (const write of change.then) if (write.kind === 'put') shared.sizeBytes += write.value.length
  }
  return commits
}
