/** Keeps a failure handler from acting after its run has gone on, since it could overwrite what that run achieves. */
import { recoverWith } from '../../../base/cardumen-error.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { handledKeyOf } from '../end/failure-handlers.ts'
import { unfinishedHandlerOf } from '../read/unfinished-handler.ts'
import { endOf, readableRunsAt, type StoredRun } from '../state/rows.ts'
import type { MessageParts } from '../wait/inbox-messages.ts'
import { cancelRun } from './cancel-and-retry.ts'

/** Most handlers end at once, so a retry right after the failure waits this long before it refuses. */
const handlerMsMax = 5_000
const pollMs = 50

/**
 * Call this before a retry or a fork of this run, which may be the failed run or its handler.
 * @param isForced - cancels a handler that does not end in time, and waits for its end.
 * @returns the text of a refusal, or undefined if no handler is in the way.
 */
export async function unsettledHandlerOf(
  parts: MessageParts,
  run: StoredRun,
  isForced: boolean,
  guard: WriteGuard,
): Promise<string | undefined> {
  const { engine, clock } = parts.member
  const handledKey = handledKeyOf(run)
  if (handledKey !== undefined) {
    const [handled] = await readableRunsAt(engine, [handledKey])
    const hasGoneOn = handled !== undefined && (endOf(handled.row)?.kind ?? 'done') === 'done'
    if (isForced || !hasGoneOn) return undefined
    return `The run ${JSON.stringify(handledKey)} has gone on since its failure, so this handler could overwrite a success. Use force if it must run.`
  }
  const untilMs = clock.now() + Math.min(handlerMsMax, guard.spareMs)
  let cancelledKey: string | undefined
  for (;;) {
    const handler = await unfinishedHandlerOf(engine, run)
    if (handler === undefined) return undefined
    const text = `The failure handler ${handler.row.functionName} has not ended, and could overwrite a success. Its key is ${JSON.stringify(handler.key)}.`
    if (clock.now() >= untilMs && handler.key !== cancelledKey) {
      if (!isForced) return `${text} Wait for it, or use force, which cancels it.`
      await cancelRun(parts, handler.key, false, guard).catch(recoverWith(false, 'run-unknown'))
      cancelledKey = handler.key
    }
    guard.obstacle = text
    await sleep(clock, pollMs, guard.signal)
    guard.obstacle = undefined
  }
}
