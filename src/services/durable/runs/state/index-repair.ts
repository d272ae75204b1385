/**
 * Takes rows out of an index that lead to no run, so that they hold up none behind them. Whatever follows an index calls
 * this for the rows that it could not get rid of.
 *
 * A run whose own row cannot be read is set aside: a mark takes the place of its index row, and the run's row stays as it
 * is. Once it can be read again, because it was restored or this program was upgraded, it gets its index rows back.
 */
import { asRead, entriesAt, pagesOf } from '../../../../kernel/engine-rows.ts'
import type { Engine, Entry, Operation } from '../../../../platform/engine.ts'
import { updateOf } from './changes.ts'
import {
  asidePrefix,
  indexKeyOf,
  indexKeysOf,
  indexValueOf,
  pointerOf,
  readableRunOf,
  runKeyOf,
  runPrefix,
  stateKeyOf,
  type StoredRun,
} from './rows.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { enter } from './transitions.ts'

/** Each is a condition, and by default etcd refuses a large transaction with more than 93. */
const additionsAtOnce = 64
const empty = new Uint8Array(0)

/**
 * A spurious call is harmless. Resolves to the number of rows that it took out.
 * @param keys - the keys of the runs, in the order of `indexKeys`.
 */
export async function repairIndexRows(
  engine: Engine,
  keys: readonly string[],
  indexKeys: readonly string[],
): Promise<number> {
  const entries = await entriesOfRuns(engine, keys)
  const repairs = keys.map(async (key, at) => {
    const indexKey = indexKeys[at] as string
    const entry = entries.get(runKeyOf(key))
    const run = entry && readableRunOf(entry)
    if (run !== undefined && indexKeysOf(key, run.row).includes(indexKey)) return false
    const instead = run === undefined ? (isRunRow(entry) ? [asideMarkOf(key)] : []) : await lackingRows(engine, run)
    const { succeeded } = await engine.transact({
      conditions: [asRead(runKeyOf(key), entry), { kind: 'present', key: indexKey }],
      then: [{ kind: 'delete', key: indexKey }, ...instead],
    })
    return succeeded
  })
  return (await Promise.all(repairs)).filter(Boolean).length
}

/**
 * Gives up to `operationsPerTransactionMax` runs their rows by state, which an earlier release has not written. A run
 * that cannot be read is set aside, so that it gets its row when it can.
 */
export async function addIndexRows(engine: Engine, entries: readonly Entry[]): Promise<void> {
  const wanted = new Map<string, Entry>()
  for (const entry of entries.filter(isRunRow)) {
    const run = readableRunOf(entry)
    const key = run === undefined ? asidePrefix + entry.key.slice(runPrefix.length) : stateKeyOf(run.key, run.row)
    if (key !== undefined) wanted.set(key, entry)
  }
  for (const { key } of await entriesAt(engine, [...wanted.keys()])) wanted.delete(key)
  for (const some of chunksOf([...wanted], additionsAtOnce)) {
    const { succeeded } = await engine.transact({
      conditions: some.map(([, entry]) => asRead(entry.key, entry)),
      then: some.map(([key]) => ({ kind: 'put', key, value: empty })),
    })
    const keys = some.map(([, { key }]) => key)
    if (!succeeded) await addIndexRows(engine, await entriesAt(engine, keys))
  }
}

export function asideMarkOf(key: string): Operation {
  return { kind: 'put', key: asidePrefix + key, value: empty }
}

/** Gives the runs that can be read again their index rows. Resolves to whether there were any. */
export async function restoreSetAside(engine: Engine): Promise<boolean> {
  let isAnyRestored = false
  for await (const page of pagesOf(engine, asidePrefix)) {
    const keys = page.entries.map(({ key }) => key.slice(asidePrefix.length))
    const entries = await entriesOfRuns(engine, keys)
    for (const key of keys) {
      const entry = entries.get(runKeyOf(key))
      const run = entry && readableRunOf(entry)
      if (isRunRow(entry) && run === undefined) continue
      const writes = run === undefined ? [] : await restorationOf(engine, run)
      const then = [{ kind: 'delete', key: asidePrefix + key } as const, ...writes]
      await engine.transact({ conditions: [asRead(runKeyOf(key), entry)], then })
      isAnyRestored = true
    }
  }
  return isAnyRestored
}

/** A child that has ended meanwhile could not wake its parent, and an owner may have dropped the run. */
async function restorationOf(engine: Engine, run: StoredRun): Promise<readonly Operation[]> {
  const { state, startedAtMs } = run.row
  const mayBeDue = state.kind === 'running' || (state.kind === 'waiting' && state.children > 0)
  if (!mayBeDue) return await lackingRows(engine, run)
  return updateOf(run, { state: enter.ready('requeue', startedAtMs) }).then
}

async function lackingRows(engine: Engine, { key, row }: StoredRun): Promise<Operation[]> {
  const keys = indexKeysOf(key, row)
  const present = new Set((await entriesAt(engine, keys)).map((entry) => entry.key))
  return keys
    .filter((each) => !present.has(each))
    .map((each) => ({ kind: 'put', key: each, value: each === indexKeyOf(key, row) ? indexValueOf(row) : empty }))
}

async function entriesOfRuns(engine: Engine, keys: readonly string[]): Promise<Map<string, Entry>> {
  return new Map((await entriesAt(engine, keys.map(runKeyOf))).map((entry) => [entry.key, entry]))
}

/** A pointer has no index rows, and is not damaged. */
function isRunRow(entry: Entry | undefined): boolean {
  return entry !== undefined && pointerOf(entry) === undefined
}
