/** Reads and writes the run store directly: to fill it quickly, and to damage its rows. */
import assert from 'node:assert/strict'
import { chunksOf } from '../../src/base/chunks.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { parseRowName, type RunWrite } from '../../src/platform/run-store.ts'
import { putOf } from '../../src/work/runs/state/run-facts.ts'
import type { RunRow } from '../../src/work/runs/state/rows.ts'

const runsPerTransaction = 16

/** Replaces the runs that have these keys. */
export async function storeRows(engine: Engine, keys: readonly string[], rowAt: (at: number) => RunRow): Promise<void> {
  const versions = new Map((await engine.runs.read(keys)).map(({ key, version }) => [key, version]))
  const writes = keys.map((key, at) => ({ key, ifVersion: versions.get(key) ?? 0, put: putOf(rowAt(at)) }))
  await Promise.all(chunksOf(writes, runsPerTransaction).map((runs) => write(engine, runs)))
}

/** The details of a run or one of its parts, by `rowNameOf`, or else the value of a key. */
export async function readRow(engine: Engine, name: string): Promise<Uint8Array | undefined> {
  const { key, part } = parseRowName(name) ?? {}
  if (key === undefined) return (await engine.get(name))?.value
  if (part === undefined) return (await engine.runs.read([key]))[0]?.details
  return (await engine.runs.parts(key, { names: [part] }))[0]?.value
}

/** Replaces what `readRow` reads, or deletes it. The run must exist, and keeps its facts. */
export async function writeRow(engine: Engine, name: string, value: Uint8Array | undefined): Promise<void> {
  const { key, part } = parseRowName(name) ?? {}
  if (key === undefined) await (value === undefined ? engine.delete(name) : engine.put(name, value))
  else if (part !== undefined) await write(engine, [{ key, parts: [{ name: part, value }] }])
  else {
    const { version, facts } = (await engine.runs.read([key]))[0] ?? assert.fail(`there is no run ${key}`)
    const change = value === undefined ? { removes: true as const } : { put: { facts, details: value } }
    await write(engine, [{ key, ifVersion: version, ...change }])
  }
}

async function write(engine: Engine, runs: readonly RunWrite[]): Promise<void> {
  assert((await engine.transact({ then: [], runs })).succeeded, `the write of ${runs[0]?.key} was refused`)
}

export async function countStoredRuns(engine: Engine): Promise<number> {
  return (await engine.runs.count({}, ['state'])).reduce((sum, { count }) => sum + count, 0)
}

/** Holds back the answer to the next claim that gets a run. */
export function afterNextClaim({ runs }: Engine, onClaimed: () => Promise<unknown>): void {
  const claim = runs.claim.bind(runs)
  runs.claim = async (offer) => {
    const claimed = await claim(offer)
    if (claimed.runs.length === 0) return claimed
    runs.claim = claim
    await onClaimed()
    return claimed
  }
}
