/**
 * Keeps queues safe from releases up to 0.2.0, which can join without a check and know nothing of sessions.
 *
 * Their owners store each batch, as does one of 0.2.1 while such a runner lives. This release writes and executes none.
 *
 *     durable/batch/ADDRESS/ID/NAME         the keys of its jobs, which stay ready
 *     queue/ID/batch/ADDRESS/NAME           its mark; the runner deletes both rows when it is through
 */
import type { Address } from '../../../../base/identifiers.ts'
import type { Signal } from '../../../../base/signal.ts'
import { follow, type Following } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { LeaseId, Operation } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { runnerKeyOf } from '../code/runners.ts'
import { isSessionKey, queuePrefixOf, runnerOfMark } from './queue-rows.ts'

const pollMs = 100
/** No engine accepts a key with a lone surrogate. */
const invalidKey = '\ud800'

/**
 * The row that keeps an outdated member from taking over the queue while the session lasts. That member takes the session
 * for a stored batch, and would hand out its jobs again. It cannot read the jobs of this batch, so it gives up its claim.
 * @param lease - the worker's, so that the row outlives the owner but not the jobs.
 */
export function guardOf(sessionKey: string, lease: LeaseId): Operation {
  return { kind: 'put', key: batchKeyOf(sessionKey), value: encodeRow({ module: '', keys: [invalidKey] }), lease }
}

/** Deletes a stored batch, or a session with its guard. */
export function deletionOf(mark: string): Operation[] {
  return [batchKeyOf(mark), mark].map((key) => ({ kind: 'delete', key }))
}

/**
 * Waits until the runner of a stored batch has ended it. The batch of a dead runner is deleted.
 * @throws CardumenError `cancelled`, and what the engine throws.
 */
export async function untilBatchEnded({ engine, clock }: Member, mark: string, signal: Signal): Promise<void> {
  for (;;) {
    const [batch, runner] = await Promise.all([engine.get(mark), engine.get(runnerKeyOf(runnerOfMark(mark)))])
    if (batch === undefined) return
    if (runner === undefined) await engine.transact({ then: deletionOf(mark) })
    else await sleep(clock, pollMs, signal, { background: true })
  }
}

/** Reports the mark of each batch that is stored for this member, at least once. */
export function followStoredBatches(member: Member, onBatch: (mark: string) => void): Promise<Following> {
  const onRow = ({ key }: { readonly key: string }): void => {
    const [id = '', name] = key.split('/').slice(3)
    const mark = `${queuePrefixOf(id, 'batch')}${member.address}/${name}`
    if (!isSessionKey(mark)) onBatch(mark)
  }
  return follow(member, batchPrefixOf(member.address), {
    onListing: (entries) => entries.forEach(onRow),
    onChange: (change) => {
      if (change.kind === 'put') onRow(change)
    },
  })
}

function batchPrefixOf(runner: Address): string {
  return `durable/batch/${runner}/`
}

function batchKeyOf(mark: string): string {
  const [, id, , runner, name] = mark.split('/')
  return `${batchPrefixOf(runner as Address)}${id}/${name}`
}
