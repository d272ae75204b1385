/** Finds the rows of durable work that cannot be read, and removes those that are damaged. A row of a later format stays. */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { asRead, newerRow } from '../../../../kernel/engine-rows.ts'
import type { Member } from '../../../../kernel/member.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import { decodeRow } from '../../../../store/rows.ts'
import { Scanner } from '../../../../store/scanner.ts'
import type { Values } from '../../../contents/client.ts'
import { noChange, type RunChange, together, unchanged } from '../state/changes.ts'
import { outcomeFor } from '../state/children.ts'
import { asideMarkOf, repairIndexRows } from '../state/index-repair.ts'
import { recountOf } from '../state/messages.ts'
import { queuePrefixOf, runOfJobKey } from '../state/queue-rows.ts'
import { partKeysOf } from '../state/retention.ts'
import {
  flawOf,
  hasEnded,
  inboxItemOf,
  journalPageOf,
  pointerOf,
  readRun,
  runKeyOf,
  runOf,
  runPrefix,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { awaitedKeysOf } from './stuck-children.ts'
import { unpackedRun } from '../state/segments.ts'
import { enter } from '../state/transitions.ts'

interface Parts {
  readonly member: Pick<Member, 'engine' | 'clock'>
  readonly contents: Values
}

export interface UnreadableRow {
  readonly row: string
  /** What the row holds, as text for people. */
  readonly holds: string
  /** `state-newer` is not damage: a later version of Cardumen has written the row. */
  readonly code: 'state-damaged' | 'state-newer'
}

/** Rows that are empty, or that are replaced without an operator, are not listed. */
const tables: readonly (readonly [prefix: string, holds: string, read: (entry: Entry) => unknown])[] = [
  [runPrefix, 'a run', (entry) => pointerOf(entry) ?? runOf(entry)],
  ['durable/journal/', 'steps of a run', journalPageOf],
  ['durable/inbox/', 'a message or outcome for a run', inboxItemOf],
  ['durable/sent/', "the count of a run's messages", (entry) => entry.key.endsWith('"/') && decodeRow(entry)],
  ['queues/', 'the path of a queue', decodeRow],
  ['queue/', 'the limits of a queue', (entry) => isLimits(entry.key) && decodeRow(entry)],
  ['schedule/row/', 'a schedule', decodeRow],
  ['object/row/', 'the state of an object', decodeRow],
]

/** Reads all rows of runs, queues, schedules and objects. */
export async function* unreadableRows(member: Parts['member']): AsyncGenerator<UnreadableRow> {
  const scanner = new Scanner(member)
  for (const [prefix] of tables)
    for await (const entries of scanner.pages(prefix)) yield* entries.flatMap((entry) => judged(entry) ?? [])
}

/**
 * Resolves to false if there is no such row, or it can be read.
 * @throws CardumenError `state-newer`.
 */
export async function removeDamagedRow(parts: Parts, row: string): Promise<boolean> {
  const { engine } = parts.member
  if (row.startsWith(runPrefix)) return await removeDamagedRun(parts, row.slice(runPrefix.length), engine)
  for (let entry = await damagedAt(engine, row); entry !== undefined; entry = await damagedAt(engine, row)) {
    const change = (await mendingOf(parts, row)) ?? { conditions: [], then: [{ kind: 'delete', key: row }] }
    if ((await engine.transact(together({ conditions: [asRead(row, entry)], then: [] }, change))).succeeded) return true
  }
  return false
}

/**
 * Removes a run whose own row is damaged, with its journal and inbox. A parent that awaits it gets `cancelled`. Resolves
 * to false if the row is not damaged.
 */
export async function removeDamagedRun(parts: Parts, key: string, writer: Pick<Engine, 'transact'>): Promise<boolean> {
  const { engine, clock } = parts.member
  const message = `The run ${JSON.stringify(key)} was removed, since its row was damaged.`
  const error = new CardumenError('cancelled', message, { executed: 'unknown' })
  for (;;) {
    const entry = await damagedAt(engine, runKeyOf(key))
    if (entry === undefined) return false
    const conditions = [unchanged({ key, revision: entry.revision })]
    const deletions = (await partKeysOf(engine, key)).map((each) => ({ kind: 'delete', key: each }) as const)
    while (deletions.length > 0)
      await writer.transact({ conditions, then: deletions.splice(-operationsPerTransactionMax) })
    const parent = await awaiterOf(engine, key)
    const end = enter.ended('abort', clock.wallMs(), { kind: 'cancelled', value: encode(error) })
    const report = parent === undefined ? noChange : await outcomeFor({ engine, ...parts }, parent, key, end)
    // The mark wakes callers that wait for the run.
    const removal: RunChange = { conditions, then: [{ kind: 'delete', key: entry.key }, asideMarkOf(key)] }
    if ((await writer.transact(together(removal, report))).succeeded) break
  }
  // Its index rows are unknown. Those of a queue are searched for, since they are counted; others go when they come up.
  for await (const entries of new Scanner(parts.member).pages('queue/'))
    for (const { key: row } of entries)
      if (/^queue\/[^/]+\/(ready|waiting|running|failed)\//.test(row) && runOfJobKey(row) === key)
        await repairIndexRows(engine, [key], [row])
  return true
}

/** The change that writes a damaged row again, if other rows tell what it should hold. */
async function mendingOf({ member: { engine }, contents }: Parts, row: string): Promise<RunChange | undefined> {
  const [, kind, quoted = '""', id = ''] = /^durable\/(inbox|sent)\/("(?:[^"\\]|\\.)*")\/(.*)$/s.exec(row) ?? []
  const run =
    kind === undefined ? undefined : await readRun(engine, JSON.parse(quoted) as string).catch(unlessUnreadable)
  if (run === undefined) return undefined
  if (kind === 'sent') return await recountOf(engine, await unpackedRun(engine, run.key))
  if (!id.startsWith('child/')) return undefined
  const child = await readRun(engine, id.slice('child/'.length)).catch(unlessUnreadable)
  if (child === undefined || !hasEnded(child.row.state)) return undefined
  return await outcomeFor({ engine, contents }, run, child.key, child.row.state)
}

/** A child's key begins with its parent's. */
async function awaiterOf(engine: Engine, key: string): Promise<StoredRun | undefined> {
  for (let end = key.lastIndexOf('/'); end > 0; end = key.lastIndexOf('/', end - 1)) {
    const run = await readRun(engine, key.slice(0, end)).catch(unlessUnreadable)
    if (run !== undefined && (await awaitedKeysOf(engine, run).catch(unlessUnreadable))?.includes(key) === true)
      return run
  }
  return undefined
}

async function damagedAt(engine: Engine, row: string): Promise<Entry | undefined> {
  const entry = await engine.get(row)
  const flaw = entry && judged(entry)
  if (flaw?.code === 'state-newer') throw newerRow(row)
  return flaw && entry
}

function judged(entry: Entry): UnreadableRow | undefined {
  const [, holds = '', read] = tables.find(([prefix]) => entry.key.startsWith(prefix)) ?? []
  const code = flawOf(() => read?.(entry))?.code
  return code === 'state-damaged' || code === 'state-newer' ? { row: entry.key, holds, code } : undefined
}

function isLimits(key: string): boolean {
  return key === `${queuePrefixOf(key.split('/', 2)[1] ?? '')}limits`
}
