/** Removes ended runs when their retention is over. Every write is conditional, so two members may do this at once. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { compareCodePoints } from '../../base/text.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import { type Engine, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { jobKeyOf } from '../queues/interface.ts'
import { unchanged, updateOf } from './changes.ts'
import { sentPrefixOf } from './messages.ts'
import {
  endedPrefix,
  inboxPrefixOf,
  indexKeyOf,
  journalPrefixOf,
  parseTimedKey,
  readableRunOf,
  readRunEntries,
  runKeyOf,
  type StoredRun,
} from './rows.ts'

/** A run also stays this long beyond its retention, so that waiting callers can read its result. */
export const sweepEveryMs = 10_000
const runsAtOnce = 128
const deletionsAtOnce = operationsPerTransactionMax / 2
const plainRunsAtOnce = Math.floor(operationsPerTransactionMax / 3)
const partPrefixesOf = [journalPrefixOf, inboxPrefixOf, sentPrefixOf]

/** Resolves when the signal has aborted. Does not keep the process alive. */
export async function removeExpiredRuns(
  { engine, clock }: Pick<Member, 'engine' | 'clock'>,
  signal: Signal,
): Promise<void> {
  while (!signal.aborted) {
    await sweep(engine, clock.wallMs() - sweepEveryMs, signal).catch(leaveToNextSweep)
    await sleep(clock, sweepEveryMs, signal, { background: true }).catch(() => undefined)
  }
}

async function sweep(engine: Engine, untilMs: number, signal: Signal): Promise<void> {
  for (let after: string | undefined = endedPrefix; after !== undefined && !signal.aborted; ) {
    const { entries } = await engine.list(endedPrefix, { after, entriesMax: runsAtOnce })
    const due: string[] = entries.map(({ key }) => key).filter((key) => parseTimedKey(endedPrefix, key).atMs <= untilMs)
    if (due.length > 0) await removeAll(engine, due)
    after = due[runsAtOnce - 1]
  }
}

/** Most runs have no rows besides their own and those in indexes. Such runs share their reads and writes. */
async function removeAll(engine: Engine, indexKeys: readonly string[]): Promise<void> {
  const due = new Set<string | undefined>(indexKeys)
  const keys = indexKeys.map((indexKey) => parseTimedKey(endedPrefix, indexKey).key)
  const read = (await readRunEntries(engine, keys)).flatMap((entry) => readableRunOf(entry) ?? [])
  const runs = read.filter(({ key, row }) => due.has(indexKeyOf(key, row)))
  const found = await Promise.all(partPrefixesOf.map((prefixOf) => thoseWithRows(engine, runs, prefixOf)))
  const withParts = new Set(found.flat())
  const removals: Promise<unknown>[] = [...withParts].map((run) => remove(engine, run))
  for (const plain = runs.filter((run) => !withParts.has(run)); plain.length > 0; ) {
    const some = plain.splice(0, plainRunsAtOnce)
    removals.push(engine.transact({ conditions: some.map(unchanged), then: some.flatMap(ownKeysOf).map(deletionOf) }))
  }
  await Promise.all(removals.map((removal) => removal.catch(leaveToNextSweep)))
}

/** Each read finds the next row of any run, and so answers for all runs before that one. */
async function thoseWithRows(
  engine: Engine,
  runs: readonly StoredRun[],
  prefixOf: (key: string) => string,
): Promise<StoredRun[]> {
  const found: StoredRun[] = []
  const parts = runs.map((run) => ({ run, prefix: prefixOf(run.key) }))
  let next: string | undefined = ''
  for (const { run, prefix } of parts.toSorted((left, right) => compareCodePoints(left.prefix, right.prefix))) {
    if (compareCodePoints(next, prefix) < 0) {
      const shared = prefix.slice(0, prefix.indexOf('"'))
      next = (await engine.list(shared, { after: prefix, entriesMax: 1 })).entries[0]?.key
    }
    if (next === undefined) break
    if (next.startsWith(prefix)) found.push(run)
  }
  return found
}

function ownKeysOf({ key, row }: StoredRun): string[] {
  return [runKeyOf(key), indexKeyOf(key, row), jobKeyOf(key, row)].filter((each) => each !== undefined)
}

function deletionOf(key: string): Operation {
  return { kind: 'delete', key }
}

/** The run's own row goes last, so that a new run with its key finds nothing of the old one. */
async function remove(engine: Engine, read: StoredRun): Promise<void> {
  let run = read
  const keys = ownKeysOf(run)
  for (const prefix of partPrefixesOf.map((prefixOf) => prefixOf(read.key)))
    for await (const { entries } of pagesOf(engine, prefix)) keys.push(...entries.map((entry) => entry.key))
  if (keys.length > deletionsAtOnce) {
    const { succeeded, revision } = await engine.transact(updateOf(run, { isBeingRemoved: true, pages: 0, tail: [] }))
    if (!succeeded) return
    run = { ...run, revision }
  }
  while (keys.length > 0) {
    const batch = keys.splice(-(keys.length % deletionsAtOnce || deletionsAtOnce))
    const then = batch.map(deletionOf)
    if (!(await engine.transact({ conditions: [unchanged(run)], then })).succeeded) return
  }
}

function leaveToNextSweep(error: unknown): void {
  if (!isCardumenError(error)) throw error
}
