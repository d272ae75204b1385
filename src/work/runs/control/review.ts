/**
 * Brings stored verdicts up to date before a retry is decided. A descendant that is still cleaning up has none yet, so
 * the retry waits for it.
 *
 * A verdict is that of the code under which the run ended, and newer code may call the obstacle `repeatable`. In a *review*
 * a worker replays the ended run, as for an operator's undos but with none to run, and stores its own verdict.
 */
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { newestOf } from '../decide/routing.ts'
import type { KnownWorkers, LiveCandidate } from '../code/live-workers.ts'
import type { Endings } from '../end/run-endings.ts'
import { outOfQueue, updateOf } from '../state/run-transactions.ts'
import { existingRun, hasEnded, runIdOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { type Findings, judgeFamily } from './kept-by-retry.ts'
import { untilCleanedUp, whileUnderWay } from './cancel-and-retry.ts'

const reviewMsMax = 10_000

interface ReviewParts {
  readonly member: Participant
  readonly workers: KnownWorkers
}

/** Resolves to the findings and the run's current row, or to undefined if someone else has continued the run meanwhile. */
export async function judgeAfterReviews(
  parts: ReviewParts,
  endings: Endings,
  asked: StoredRun,
  guard: WriteGuard,
): Promise<(Findings & { readonly run: StoredRun }) | undefined> {
  const { engine } = parts.member
  const awaitedKeys = new Set<string>()
  const reviewedKeys = new Set<string>()
  for (let run = asked; ;) {
    const findings = await judgeFamily(engine, run)
    const refused = findings.refusal?.isCurable === true ? findings.refusal.run : undefined
    const cancelling = findings.cancellingKeys?.filter((key) => !awaitedKeys.has(key)) ?? []
    if (findings.refusal === undefined && cancelling.length > 0) {
      for (const key of cancelling) {
        awaitedKeys.add(key)
        await untilCleanedUp(endings, key, guard)
      }
    } else if (refused !== undefined && !reviewedKeys.has(refused.key) && (await review(parts, refused, guard)))
      reviewedKeys.add(refused.key)
    else return { ...findings, run }
    run = await existingRun(engine, run.key)
    if (hasEnded(asked.row.state) && !isSameEnd(asked.row, run.row)) return undefined
  }
}

function isSameEnd(left: RunRow, right: RunRow): boolean {
  if (!hasEnded(left.state) || !hasEnded(right.state)) return false
  return runIdOf(left) === runIdOf(right) && left.state.atMs === right.state.atMs
}

/** Resolves to false if a review could not help. `retryUndos` has a run that owes undos judged again. */
async function review({ member, workers }: ReviewParts, run: StoredRun, guard: WriteGuard): Promise<boolean> {
  const { state, owedUndos, isBeingRemoved } = run.row
  if (!hasEnded(state) || (owedUndos ?? isBeingRemoved) !== undefined) return false
  const fields = {
    ...outOfQueue(run.row),
    seeksUndo: false,
    keepsSlot: false,
    losses: 0,
    misfits: undefined,
    referredTo: undefined,
  }
  if (!(await mayGetOtherCode(workers, run.row))) return false
  await guard.transact(updateOf(run, { ...fields, state: enter.ready('undo', member.clock.wallMs()), endedAs: state }))
  const later = await whileUnderWay(member, run.key, reviewMsMax, ({ endedAs }) => endedAs !== undefined)
  if (later.row.endedAs?.atMs === state.atMs) await withoutReview(member, later, guard)
  return true
}

/** Ends a review that no worker has answered, and resolves to the run. The retry that began it may be gone. */
export async function withoutReview({ engine }: Participant, asked: StoredRun, guard: WriteGuard): Promise<StoredRun> {
  let run = asked
  while (run.row.endedAs !== undefined && run.row.owedUndos === undefined) {
    const { endedAs } = run.row
    await guard.transact(updateOf(run, { state: enter.ended('abort', endedAs.atMs, endedAs), endedAs: undefined }))
    run = await existingRun(engine, run.key)
  }
  return run
}

async function mayGetOtherCode(workers: KnownWorkers, row: RunRow): Promise<boolean> {
  const candidates = workers.candidatesOf(row.module, undefined, await workers.read())
  return row.pin === undefined && newestOf(candidates).some((candidate) => mayDiffer(candidate, row))
}

/** The version of a work without a release omits its helpers, so only the member that wrote the records has the same code. */
function mayDiffer({ version, release, worker }: LiveCandidate, { module, versions, recordedBy }: RunRow): boolean {
  if (version !== versions.at(-1)) return true
  return (
    workNameOf(module) !== undefined && release === undefined && recordedBy?.startsWith(`${worker.address}.`) !== true
  )
}
