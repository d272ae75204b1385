/**
 * The limits that single groups of a queue have in place of `perGroup` and `ratePerGroup`.
 *
 *     queue-group/ID/"GROUP"   its `QueueGroupLimits`
 *     queue/ID/groups          empty; present once a group has had limits, so that other queues need no listing
 *
 * Group limits have their own rows, because any process may declare the queue again when it starts. A change also
 * rewrites the row `limits` with the same value. Claims of workers that missed the change then fail, and they reload.
 */
import { attempt } from '../../../base/thrown.ts'
import { entriesOf } from '../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../store/request.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import { settingKeyOf } from '../runs/state/queue-rows.ts'
import type { QueueGroupLimits, QueueOptions } from '../types.ts'

/** The key is the group as a JSON string, with its quotes. */
export type LimitsByGroup = ReadonlyMap<string, QueueGroupLimits>

export function groupLimitsPrefixOf(id: string): string {
  return `queue-group/${id}/`
}

/** A group whose row cannot be read has the limits of the queue. */
export async function readGroupLimits(engine: Engine, id: string): Promise<LimitsByGroup> {
  const prefix = groupLimitsPrefixOf(id)
  const groups = new Map<string, QueueGroupLimits>()
  for await (const entry of entriesOf(engine, prefix)) {
    const limits = attempt(() => decodeRow(entry) as QueueGroupLimits)
    if (limits) groups.set(entry.key.slice(prefix.length), limits)
  }
  return groups
}

export async function storeGroupLimits(
  engine: Engine,
  id: string,
  group: string,
  limits: QueueGroupLimits,
  guard: WriteGuard,
): Promise<void> {
  const key = groupLimitsPrefixOf(id) + JSON.stringify(group)
  const value = encodeRow(limits)
  const none = encodeRow({})
  if (equalBytes((await engine.get(key))?.value ?? none, value)) return
  const change: Operation = equalBytes(value, none) ? { kind: 'delete', key } : { kind: 'put', key, value }
  const limitsKey = settingKeyOf(id, 'limits')
  for (;;) {
    const declared = (await engine.get(limitsKey))?.value
    const { succeeded } = await guard.transact({
      conditions: [
        declared === undefined
          ? { kind: 'absent', key: limitsKey }
          : { kind: 'value', key: limitsKey, equals: declared },
      ],
      then: [
        change,
        { kind: 'put', key: settingKeyOf(id, 'groups'), value: new Uint8Array(0) },
        { kind: 'put', key: limitsKey, value: declared ?? none },
      ],
    })
    if (succeeded) return
  }
}

/** The longest period of any group's rate. Undefined if no group has a rate. */
export function groupPeriodMsOf({ ratePerGroup }: QueueOptions, groups: LimitsByGroup): number | undefined {
  let periodMs = ratePerGroup?.perMs
  for (const { rate } of groups.values()) if (rate !== undefined) periodMs = Math.max(periodMs ?? 0, rate.perMs)
  return periodMs
}
