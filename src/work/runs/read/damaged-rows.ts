/** Finds the rows of durable work that cannot be read, and removes those that are damaged. A row of a later format stays. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead, newerRow } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Engine } from '../../../platform/engine.ts'
import { parseRowName, rowNameOf, type RunEntry } from '../../../platform/run-store.ts'
import { decodeRow, type Row } from '../../../core/store/row-formats.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import type { Values } from '../../../core/contents/client.ts'
import { eraseValues } from '../../../core/contents/interface.ts'
import { freeLeftParts } from '../end/retention.ts'
import { changeOfRun, noChange, partUnchanged, type RunChange, together } from '../state/run-transactions.ts'
import { childKeyIn } from '../../journal/entries.ts'
import { asShared, outcomeFor } from '../create/children.ts'
import { recountOf } from '../wait/inbox-messages.ts'
import { inboxItemOf, inboxPrefix, journalPageOf, readPart, rowOfPart } from '../state/run-parts.ts'
import {
  flawOf,
  foundPages,
  hasEnded,
  isUnreadable,
  outcomeIdOf,
  readableRunsOf,
  readRun,
  runOf,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { callsOf } from '../state/shared-calls.ts'
import { queueTablePrefix } from './run-filter.ts'
import { awaitedKeysOf } from '../wait/stuck-children.ts'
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

type Table = readonly [prefix: string, holds: string, read: (row: Row) => unknown]

const partsPerPage = 128

/** The kinds of parts, by `rowNameOf`. Rows that are empty, or that are replaced without an operator, are not listed. */
const partTables: readonly Table[] = [
  ['durable/journal/', 'steps of a run', journalPageOf],
  ['durable/inbox/', 'a message or outcome for a run', inboxItemOf],
  [
    'durable/sent/',
    "the count of a run's messages",
    (row) => parseRowName(row.key)?.part === 'sent/' && decodeRow(row),
  ],
]
const keyTables: readonly Table[] = [
  [queueTablePrefix, 'the path of a queue', decodeRow],
  ['schedule/row/', 'a schedule', decodeRow],
  ['object/row/', 'the state of an object', decodeRow],
]

/** Reads all rows of runs, queues, schedules and objects. */
export async function* unreadableRows(member: Parts['member']): AsyncGenerator<UnreadableRow> {
  const scanner = new Scanner(member)
  const store = member.engine.runs
  for await (const entries of foundPages(store, {})) {
    yield* entries.flatMap((entry) => judgedRun(entry) ?? [])
    await scanner.pause()
  }
  let parts = await store.allParts(undefined, partsPerPage)
  while (parts.length > 0) {
    yield* parts.flatMap((part) => judged(rowOfPart(part.key, part)) ?? [])
    await scanner.pause()
    parts = await store.allParts(parts.at(-1), partsPerPage)
  }
  for (const [prefix] of keyTables)
    for await (const entries of scanner.pages(prefix)) yield* entries.flatMap((entry) => judged(entry) ?? [])
  for await (const entries of scanner.pages(queueTablePrefix)) {
    const looks = entries.map(({ key }) => judgedLimits(member.engine, key.slice(queueTablePrefix.length)))
    yield* (await Promise.all(looks)).filter((flaw) => flaw !== undefined)
  }
}

/**
 * Resolves to false if there is no such row, or it can be read.
 * @throws CardumenError `state-newer`.
 */
export async function removeDamagedRow(parts: Parts, row: string): Promise<boolean> {
  const { engine } = parts.member
  const [, queue] = /^queue\/([^/]+)\/limits$/.exec(row) ?? []
  if (queue !== undefined) return await removeDamagedLimits(engine, queue)
  const { key, part } = attempt(() => parseRowName(row)) ?? {}
  if (key !== undefined)
    return await (part === undefined ? removeDamagedRun(parts, key, engine) : removeDamagedPart(parts, key, part))
  for (;;) {
    const entry = await engine.get(row)
    if (entry === undefined || !isDamage(judged(entry))) return false
    const removal: RunChange = { conditions: [asRead(row, entry)], then: [{ kind: 'delete', key: row }] }
    if ((await engine.transact(removal)).succeeded) return true
  }
}

async function removeDamagedLimits(engine: Engine, queue: string): Promise<boolean> {
  if (!isDamage(await judgedLimits(engine, queue))) return false
  await engine.runs.changeQueue(queue, { kind: 'limit', limits: {} })
  return true
}

async function removeDamagedPart(parts: Parts, key: string, name: string): Promise<boolean> {
  const { engine } = parts.member
  for (;;) {
    const part = await readPart(engine, key, name)
    if (part === undefined || !isDamage(judged(rowOfPart(key, part)))) return false
    const change = (await repairOf(parts, key, name)) ?? changeOfRun({ key, parts: [{ name }] })
    if ((await engine.transact(together(partUnchanged(key, name, part), change))).succeeded) return true
  }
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
    const [entry] = await engine.runs.read([key])
    if (entry === undefined || !isDamage(judgedRun(entry))) return false
    const parent = await awaiterOf(engine, key)
    const end = enter.ended('abort', clock.wallMs(), { kind: 'cancelled', value: encode(error) })
    const report = parent === undefined ? noChange : await outcomeFor({ engine, ...parts }, parent, key, end)
    const removal = changeOfRun({ key, ifVersion: entry.version, removes: true })
    const result = await eraseValues(engine, [rowNameOf(key)], () => writer.transact(together(removal, report)))
    if (!result.succeeded) continue
    await freeLeftParts(engine)
    return true
  }
}

/** The change that writes a damaged part again, if other rows tell what it should hold. */
async function repairOf(
  { member: { engine }, contents }: Parts,
  key: string,
  name: string,
): Promise<RunChange | undefined> {
  const run = await readRun(engine, key).catch(unlessUnreadable)
  if (run === undefined) return undefined
  if (name === 'sent/') return await recountOf(engine, run)
  const outcomePrefix = inboxPrefix + outcomeIdOf('')
  if (!name.startsWith(outcomePrefix)) return undefined
  const outcomeKey = name.slice(outcomePrefix.length)
  const child = await readRun(engine, childKeyIn(outcomeKey)).catch(unlessUnreadable)
  if (child === undefined || !hasEnded(child.row.state)) return undefined
  const end = child.row.parent === undefined ? asShared(child.row.state) : child.row.state
  return await outcomeFor({ engine, contents }, run, outcomeKey, end, child.row)
}

/**
 * A damaged row no longer names its parent, so this searches the journals of the runs that may await a child. The parents
 * of a shared child learn of its removal from `../claim/shared-outcomes.ts`.
 */
async function awaiterOf(engine: Engine, key: string): Promise<StoredRun | undefined> {
  if ((await callsOf(engine, [key])).has(key)) return undefined
  for (const state of ['waiting', 'running', 'stopped', 'ready'] as const)
    for await (const page of foundPages(engine.runs, { states: [state] }))
      for (const run of readableRunsOf(page))
        if ((await awaitedKeysOf(engine, run).catch(unlessUnreadable))?.includes(key) === true) return run
  return undefined
}

/** @throws CardumenError `state-newer`. */
function isDamage(flaw: UnreadableRow | undefined): boolean {
  if (flaw?.code === 'state-newer') throw newerRow(flaw.row)
  return flaw !== undefined
}

function judgedRun(entry: RunEntry): UnreadableRow | undefined {
  return unreadableBy(
    rowNameOf(entry.key),
    'a run',
    flawOf(() => runOf(entry)),
  )
}

async function judgedLimits(engine: Engine, queue: string): Promise<UnreadableRow | undefined> {
  try {
    await engine.runs.queues([queue])
    return undefined
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return unreadableBy(`queue/${queue}/limits`, 'the limits of a queue', error)
  }
}

function judged(row: Row): UnreadableRow | undefined {
  const [, holds = '', read] = [...partTables, ...keyTables].find(([prefix]) => row.key.startsWith(prefix)) ?? []
  return unreadableBy(
    row.key,
    holds,
    flawOf(() => read?.(row)),
  )
}

function unreadableBy(row: string, holds: string, flaw: CardumenError | undefined): UnreadableRow | undefined {
  const code = flaw?.code
  return code === 'state-damaged' || code === 'state-newer' ? { row, holds, code } : undefined
}
