/** Reads and changes the settings of queues. Every change moves the queue's fence, which fails the claims under way. */
import { prefixDeletion } from '../../platform/apply-transaction.ts'
import { changedQueue, isUnset, settingsOf } from '../claims/queue-state.ts'
import { wholeQueue } from '../claims/source.ts'
import type { Condition, Transaction } from '../../platform/engine.ts'
import type { GroupLimits, QueueChange, QueueSettings } from '../../platform/run-store.ts'
import { deletion, hasVersion, type Keys, pagesOf, put } from './keys.ts'
import { below, prefixes } from './run-key-layout.ts'
import { contentOf, emptyRow, encodeRow, queueStateOf, type StartsRow } from './keyed-rows.ts'
import type { Writes } from './keyed-writes.ts'

export async function readQueue(keys: Keys, id: string): Promise<QueueSettings> {
  const [[row], groupLimits] = await Promise.all([keys.read([below(prefixes.queue, id)]), readGroupLimits(keys, id)])
  return settingsOf(id, queueStateOf(row?.value), groupLimits, keys.clock.wallMs())
}

async function readGroupLimits(keys: Keys, id: string): Promise<QueueSettings['groupLimits']> {
  const prefix = below(prefixes.group, id)
  const groups: QueueSettings['groupLimits'][number][] = []
  for await (const rows of pagesOf(keys, prefix))
    for (const { key, value } of rows)
      groups.push({ group: key.slice(prefix.length), ...contentOf<GroupLimits>(value) })
  return groups
}

export async function changeQueue(
  keys: Keys,
  writes: Writes,
  id: string,
  change: QueueChange,
  conditions: readonly Condition[],
): Promise<boolean> {
  for (;;) {
    const { conditions: own = [], then } = await transactionOf(keys, id, change)
    if ((await writes.transact({ conditions: [...conditions, ...own], then })).succeeded) return true
    if (conditions.length > 0 && !(await writes.transact({ conditions, then: [] })).succeeded) return false
  }
}

async function rowsOfGroups(keys: Keys, id: string, groups: ReadonlySet<string>): Promise<string[]> {
  if (groups.size === 0) return []
  const rows = Array.from(groups, (group) => below(prefixes.starts, id) + group)
  const prefix = below(prefixes.turn, id)
  for await (const turns of pagesOf(keys, prefix))
    for (const { key } of turns) if (groups.has(key.slice(key.indexOf('/', prefix.length) + 1))) rows.push(key)
  return rows
}

async function transactionOf(keys: Keys, id: string, change: QueueChange): Promise<Transaction> {
  const fence = put(below(prefixes.fence, id), emptyRow)
  switch (change.kind) {
    case 'limit-group': {
      const key = below(prefixes.group, id) + change.group
      return { then: [fence, isUnset(change.limits) ? deletion(key) : put(key, encodeRow(change.limits))] }
    }
    case 'restore-starts': {
      const row: StartsRow = { starts: change.starts }
      return { then: [fence, put(below(prefixes.starts, id) + (change.group ?? wholeQueue), encodeRow(row))] }
    }
    case 'forget-runs':
      // An ending is removed with its run.
      return { then: (await rowsOfGroups(keys, id, new Set(change.groups))).map(deletion) }
    case 'forget': {
      const sections = [prefixes.fence, prefixes.queue, prefixes.group, prefixes.starts, prefixes.ending]
      return { then: sections.map((section) => prefixDeletion(below(section, id))) }
    }
    default: {
      const key = below(prefixes.queue, id)
      const [row] = await keys.read([key])
      const state = changedQueue(queueStateOf(row?.value), change)
      return { conditions: [hasVersion(key, row?.revision)], then: [fence, put(key, encodeRow(state))] }
    }
  }
}
