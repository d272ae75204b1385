/** Takes jobs back from workers whose lease has ended, or whose event loop is blocked. */
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import { afterMemberLoss, readRun, readRunnerRow, runnerKeyOf, unlessUnreadable, updateOf } from '../runs/client.ts'
import { batchKeyOf, endOfBatch, runnerOfMark } from '../runs/state/queue-rows.ts'
import { readBatch, type ReadyJob, runOfJobKey } from './rows.ts'

/**
 * Ends a stored batch or a session if its worker's lease has ended, and resolves to whether it has.
 * @param sent - the jobs of a session.
 */
export async function takeBack(member: Member, mark: string, sent?: readonly ReadyJob[]): Promise<boolean> {
  const [{ engine }, runner] = [member, runnerOfMark(mark)]
  if ((await engine.get(runnerKeyOf(runner))) !== undefined) return false
  await Promise.all((sent ?? (await readBatch(engine, mark))).map((job) => countLoss(member, job, runner)))
  await engine.transact({ then: endOfBatch(batchKeyOf(mark)) })
  return true
}

/** The job may have caused the loss. It stays ready, and so keeps its position in its group. */
async function countLoss({ engine, clock }: Member, { key }: ReadyJob, runner: Address): Promise<void> {
  const run = await readRun(engine, runOfJobKey(key)).catch(unlessUnreadable)
  if (run?.row.state.kind !== 'ready' || run.segment !== undefined) return
  const { losses, memberLosses } = afterMemberLoss(run.row, memberOf(runner), clock.wallMs())
  await engine.transact(updateOf(run, { losses, memberLosses }))
}

/** Ends a stored batch that came after its worker was blocked. Resolves to false if the worker is no longer blocked. */
export async function takeBackUnseen({ engine }: Member, mark: string): Promise<boolean> {
  const batchKey = batchKeyOf(mark)
  const [blocked, batch] = await Promise.all([readRunnerRow(engine, runnerOfMark(mark)), engine.get(batchKey)])
  if (blocked?.blockedAfter === undefined) return false
  if (batch === undefined || batch.revision <= blocked.blockedAfter) return true
  // The worker clears the mark before it continues.
  return (await engine.transact({ conditions: [blocked.isUnchanged], then: endOfBatch(batchKey) })).succeeded
}
