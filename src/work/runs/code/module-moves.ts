/**
 * Lets existing runs continue after their module or work has been renamed. A run stores the name of its code, so after
 * a rename no worker would claim it. A *move* is the row `durable/moved/FROM`, which holds the new name.
 *
 * A member that has the new module also takes the runs of its former names, and counts as their newest code. So a
 * single row moves all runs at once, including those that an old release is still starting. `moveRuns` only updates the
 * name in the stored runs afterwards.
 */
import { attempt } from '../../../base/thrown.ts'
import { entriesOf } from '../../../kernel/engine-rows.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { updateOf } from '../state/run-transactions.ts'
import { modulePrefix } from './interface.ts'
import { foundPages, pinOf, readableRunsOf, readRun, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { releasesPrefix } from './release-order.ts'

export const movedPrefix = 'durable/moved/'
/** Members look for moves once this is marked as in use. */
export const movesFeature = 'module-moves'

/** The next name of each module that has moved. */
export type Moves = ReadonlyMap<string, string>

/** A row that cannot be read is left out. */
export async function readMoves(engine: Pick<Engine, 'list'>): Promise<Moves> {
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
  for await (const entries of foundPages(engine.runs, { module })) yield readableRunsOf(entries)
}

/**
 * Resolves to the number of runs renamed. Skips running runs, which a write would interrupt, and pinned runs, whose
 * code is kept under the former name.
 */
export async function moveRuns({ engine }: Participant, runs: readonly StoredRun[], to: string): Promise<number> {
  const move = async (first: StoredRun): Promise<boolean> => {
    for (let run: StoredRun | undefined = first; run?.row.module === first.row.module;) {
      if (run.row.state.kind === 'running' || pinOf(run.row) !== undefined) return false
      if ((await engine.transact(updateOf(run, { module: to }))).succeeded) return true
      run = await readRun(engine, run.key).catch(unlessUnreadable)
    }
    return true
  }
  return (await Promise.all(runs.map(move))).filter(Boolean).length
}
