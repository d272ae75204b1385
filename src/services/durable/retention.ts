/** Removes ended runs when their retention is over. Every write is conditional, so two members may do this at once. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import { type Engine, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { jobKeyOf } from '../queues/interface.ts'
import { unchanged, updateOf } from './changes.ts'
import { sentPrefixOf } from './messages.ts'
import { endedPrefix, inboxPrefixOf, indexKeyOf, journalPrefixOf, parseTimedKey, readRun, runKeyOf } from './rows.ts'

/** A run also stays this long beyond its retention, so that waiting callers can read its result. */
export const sweepEveryMs = 10_000
const runsAtOnce = 128
const deletionsAtOnce = operationsPerTransactionMax / 2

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
    await Promise.all(due.map((indexKey) => remove(engine, indexKey).catch(leaveToNextSweep)))
    after = due[runsAtOnce - 1]
  }
}

/** The run's own row goes last, so that a new run with its key finds nothing of the old one. */
async function remove(engine: Engine, indexKey: string): Promise<void> {
  const { key } = parseTimedKey(endedPrefix, indexKey)
  let run = await readRun(engine, key)
  if (run === undefined || indexKeyOf(key, run.row) !== indexKey) return
  const keys = [runKeyOf(key), indexKey, jobKeyOf(key, run.row) ?? []].flat()
  for (const prefix of [journalPrefixOf(key), inboxPrefixOf(key), sentPrefixOf(key)])
    for await (const { entries } of pagesOf(engine, prefix)) keys.push(...entries.map((entry) => entry.key))
  if (keys.length > deletionsAtOnce) {
    const { succeeded, revision } = await engine.transact(updateOf(run, { isBeingRemoved: true, pages: 0, tail: [] }))
    if (!succeeded) return
    run = { ...run, revision }
  }
  while (keys.length > 0) {
    const batch = keys.splice(-(keys.length % deletionsAtOnce || deletionsAtOnce))
    const then = batch.map((each): Operation => ({ kind: 'delete', key: each }))
    if (!(await engine.transact({ conditions: [unchanged(run)], then })).succeeded) return
  }
}

function leaveToNextSweep(error: unknown): void {
  if (!isCardumenError(error)) throw error
}
