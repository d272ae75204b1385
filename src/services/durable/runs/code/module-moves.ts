/**
 * Renamed modules and works. The row `durable/moved/FROM` holds the new name.
 *
 * A member that has the new module also takes the runs of its former names, as their newest code. So a single row moves
 * all runs at once, including runs that an old release still starts. `moveRuns` only renames the stored runs
 * afterwards.
 */
import { attempt } from '../../../../base/thrown.ts'
import { entriesOf, pagesOf } from '../../../../kernel/engine-rows.ts'
import { inUseMark } from '../../../../kernel/ports/server-rows.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../../store/rows.ts'
import type { Participant } from '../../../../store/participant.ts'
import { noChange, together, updateOf } from '../state/changes.ts'
import { type DispatchBarrier, holdQueue } from '../state/holds.ts'
import { modulePrefix } from '../state/interface.ts'
import { releasesPrefix } from './release-order.ts'
import {
  countOfRuns,
  isSegment,
  pinOf,
  readableRunOf,
  readRun,
  runPrefix,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'

const holdMsMax = 5_000
export const movedPrefix = 'durable/moved/'
/** Members look for moves once this is marked as in use. */
export const movesFeature = 'module-moves'

/** The next name of each module that has moved. */
export type Moves = ReadonlyMap<string, string>

/** A row that cannot be read is left out. */
export async function readMoves(engine: Engine): Promise<Moves> {
  const moves = new Map<string, string>()
  for await (const entry of entriesOf(engine, movedPrefix)) {
    const to = attempt(() => (decodeRow(entry) as { readonly to?: unknown }).to)
    if (typeof to === 'string') moves.set(entry.key.slice(movedPrefix.length), to)
  }
  return moves
}

/** The names that the module has had after this name, oldest first. */
export function laterNamesOf(moves: Moves, module: string): readonly string[] {
  const names = new Set([module])
  for (const name of names) names.add(moves.get(name) ?? name)
  return [...names].slice(1)
}

export function latestNameOf(moves: Moves, module: string): string {
  return laterNamesOf(moves, module).at(-1) ?? module
}

/** All names of one module, beginning with the latest. */
export function namesOf(moves: Moves, module: string): readonly string[] {
  const latest = latestNameOf(moves, module)
  return [latest, ...[...moves.keys()].filter((name) => name !== latest && latestNameOf(moves, name) === latest)]
}

/** Returns `wanted` under the stored run's module name, if both name the same module. Equal names cost no read. */
export async function underNameOf<Call extends { readonly module: string }>(
  engine: Engine,
  { module }: { readonly module: string },
  wanted: Call,
): Promise<Call> {
  if (module === wanted.module || !namesOf(await readMoves(engine), module).includes(wanted.module)) return wanted
  return { ...wanted, module }
}

/** A move back to a former name deletes the earlier move from that name. Safe to repeat. */
export async function recordMove(engine: Engine, from: string, to: string): Promise<void> {
  const isReturn = laterNamesOf(await readMoves(engine), to).includes(from)
  await engine.transact({
    then: [
      { kind: 'put', key: movedPrefix + from, value: encodeRow({ to }) },
      ...(isReturn ? [{ kind: 'delete', key: movedPrefix + to } as const] : []),
      inUseMark(movesFeature),
    ],
  })
}

export async function forgetMove(engine: Engine, from: string): Promise<void> {
  await engine.transact({ then: [{ kind: 'delete', key: movedPrefix + from }] })
}

/** The modules and works that members have used, or that have moved. */
export async function knownModules(engine: Engine): Promise<readonly string[]> {
  const known = new Set((await readMoves(engine)).values())
  for (const prefix of [modulePrefix, releasesPrefix, movedPrefix])
    for await (const { key } of entriesOf(engine, prefix)) known.add(key.slice(prefix.length))
  return [...known].toSorted()
}

/** The runs of a module, a page at a time. A page may be empty. */
export async function* runsOfModule(engine: Engine, module: string): AsyncGenerator<readonly StoredRun[]> {
  for await (const { entries } of pagesOf(engine, runPrefix))
    yield entries.flatMap((entry) => readableRunOf(entry) ?? []).filter(({ row }) => row.module === module)
}

/**
 * Resolves to the number of runs renamed. Skips running runs, which a write would interrupt, and pinned runs, whose
 * code is kept under the former name.
 */
export async function moveRuns(member: Participant, runs: readonly StoredRun[], to: string): Promise<number> {
  if (runs.length === 0) return 0
  const { engine } = member
  const holds = new Map<string, Promise<DispatchBarrier | undefined>>()
  const holdOf = (queue: string): Promise<DispatchBarrier | undefined> => {
    const hold = holds.get(queue) ?? holdQueue(member, queue, { withinMs: holdMsMax })
    holds.set(queue, hold)
    return hold
  }
  const move = async (first: StoredRun): Promise<boolean> => {
    for (let run: StoredRun | undefined = first; run?.row.module === first.row.module; ) {
      const { state, job } = run.row
      if (state.kind === 'running') return false
      if ((pinOf(run.row) ?? run.segment) !== undefined) return false
      // Only in these states does the index key contain the module. A copy of the state makes `writesOf` move the row.
      const isIndexed = state.kind === 'ready' || (state.kind === 'waiting' && job === undefined)
      const change = updateOf(run, { module: to, state: isIndexed ? { ...state } : state })
      const hold = state.kind === 'ready' && job !== undefined ? await holdOf(job.queue) : noChange
      if (hold === undefined) return false
      if ((await engine.transact(together(change, { conditions: hold.conditions, then: [] }))).succeeded) return true
      const revision: number = run.revision
      run = await readRun(engine, run.key).catch(unlessUnreadable)
      // If the segment was unpacked meanwhile, or the hold has ended, the jobs are left for the next attempt.
      if (run === undefined ? isSegment(first) : run.revision === revision) return false
    }
    return true
  }
  const isMoved = await Promise.all(runs.map(move))
  for (const hold of await Promise.all(holds.values())) await hold?.release()
  return countOfRuns(runs.filter((_, index) => isMoved[index]))
}
