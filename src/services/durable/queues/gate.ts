/**
 * Keeps the workers of earlier releases out of a queue, since they execute jobs that they have not claimed.
 *
 * Those workers need to own the row `queue-owner/ID`, so a worker of this release takes it before its first claim. The
 * writer has no special role: every worker claims on the condition that the row is unchanged, and rewrites it if it is
 * gone. The row expires with its writer's lease, so an earlier release takes the queue back after a rollback.
 */
import { ownLevel } from '../../../base/version.ts'
import { asRead, entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Condition, Operation } from '../../../platform/engine.ts'
import { encodeRow } from '../../../store/rows.ts'
import { readWorkerRow } from '../runs/client.ts'
import { gateValueOf, isGate, ownerKeyOf, queuePrefixOf, workerOfMark } from '../runs/state/queue-rows.ts'

/** Resolves to the condition for claims. Undefined while a worker of an earlier release still has jobs: retry later. */
export async function closeGate({ engine, address, ownership }: Member, id: string): Promise<Condition | undefined> {
  const key = ownerKeyOf(id)
  const lease = ownership.leaseId
  let row = await engine.get(key)
  while (row === undefined || !isGate(row)) {
    const read: Operation = { kind: 'get', key }
    const { reads } = await engine.transact({
      conditions: [asRead(key, row)],
      then: [{ kind: 'put', key, value: gateValueOf(address), lease }, read],
      otherwise: [read],
    })
    row = reads[0]
  }
  const marks = await entriesBelow(engine, queuePrefixOf(id, 'batch'))
  if (marks.length === 0) return asRead(key, row)
  // The former owner notices that it was replaced only when it writes, and then closes its sessions. Asking for a hold
  // makes it write.
  const hold = queuePrefixOf(id, 'hold') + address
  await engine.transact({
    conditions: [{ kind: 'absent', key: hold }],
    then: [{ kind: 'put', key: hold, value: encodeRow({}), lease }],
  })
  for (const { key: mark } of marks) {
    // Delete the batches that will never run: their worker is dead, or is of this release.
    const worker = await readWorkerRow(engine, workerOfMark(mark))
    if (worker === undefined || worker.level >= ownLevel)
      await engine.transact({ then: [mark, batchKeyOf(mark)].map((each) => ({ kind: 'delete', key: each })) })
  }
  return undefined
}

/** Removes the gate's row if this member wrote it. @param unless - the row stays if this key exists. */
export async function openGate({ engine, address }: Member, id: string, unless?: string): Promise<void> {
  const key = ownerKeyOf(id)
  const conditions: Condition[] = [{ kind: 'value', key, equals: gateValueOf(address) }]
  if (unless !== undefined) conditions.push({ kind: 'absent', key: unless })
  await engine.transact({ conditions, then: [{ kind: 'delete', key }] })
}

function batchKeyOf(mark: string): string {
  const [, id, , worker, name] = mark.split('/')
  return `durable/batch/${worker}/${id}/${name}`
}
