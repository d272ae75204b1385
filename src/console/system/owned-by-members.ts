/**
 * What members hold that another takes over when they die: runs, objects, locks and leaderships.
 *
 * It reads the engine, and asks no member. Of each kind it keeps only the first `holdingsMax`.
 */
import { type Address, memberOf } from '../../base/identifiers.ts'
import type { Engine } from '../../platform/engine.ts'
import type { ListedQueue } from '../../coordination/locks/inspect.ts'
import { readObject } from '../../work/objects/inspect.ts'
import { progressOf } from '../../work/runs/read/inspect.ts'
import { claimTable, readClaim } from '../../core/naming/resources/inspect.ts'
import { scanLocks } from '../work/lock-operations.ts'

export const holdingsMax = 2_000

export interface Holding {
  readonly kind: 'run' | 'object' | 'lock' | 'leader'
  /** The key of a run, the id of an object, or a path. */
  readonly id: string
  readonly holder: Address
}

/** Where a holding of a member that has gone is now. */
export interface Whereabouts {
  /** `ended`: a run that has ended. `unowned`: it waits for an owner, or needs none until it is used again. */
  readonly state: 'moved' | 'ended' | 'unowned'
  readonly member?: string | undefined
}

export async function readHoldings(engine: Engine): Promise<{ holdings: readonly Holding[]; isCut: boolean }> {
  const [runs, objects, queues] = await Promise.all([
    engine.runs.find({ states: ['running'] }, { by: 'key', runsMax: holdingsMax }),
    engine.list(claimTable.prefix, { entriesMax: holdingsMax }),
    scanLocks(engine),
  ])
  const locks = queues.rows.flatMap(holdersOf)
  const holdings = [
    ...runs.map(({ key, facts }): Holding => ({ kind: 'run', id: key, holder: facts.owner as Address })),
    ...objects.entries.map((entry): Holding => {
      const { id, owner } = claimTable.read(entry)
      return { kind: 'object', id, holder: owner }
    }),
    ...locks.slice(0, holdingsMax),
  ]
  return { holdings, isCut: runs.length === holdingsMax || objects.more || queues.isCut || locks.length > holdingsMax }
}

/** What people call it: a key or a path. Undefined if it no longer exists. */
export async function nameOf(engine: Engine, { kind, id }: Holding): Promise<string | undefined> {
  return kind === 'object' ? (await readObject(engine, id))?.path : id
}

/**
 * Undefined for a run that its former holder has brought to an end.
 * @param current - the holdings of now, without those that existed beside this one.
 */
export async function whereabouts(
  engine: Engine,
  { kind, id, holder }: Holding,
  current: readonly Holding[],
): Promise<Whereabouts | undefined> {
  const at = (owner: Address | undefined): Whereabouts =>
    owner === undefined || owner === holder ? { state: 'unowned' } : { state: 'moved', member: memberOf(owner) }
  if (kind === 'object') return at((await readClaim(engine, id))?.address)
  if (kind !== 'run') return at(current.find((each) => each.kind === kind && each.id === id)?.holder)
  const run = await progressOf(engine, id)
  if (run === undefined) return undefined
  if (run.owner !== undefined) return at(run.owner)
  const member = run.recorder
  const isOwn = member === memberOf(holder)
  if (run.isEnded) return isOwn ? undefined : { state: 'ended', member }
  return isOwn || member === undefined ? { state: 'unowned' } : { state: 'moved', member }
}

function holdersOf({ kind, path, tickets }: ListedQueue): readonly Holding[] {
  return tickets
    .filter(({ isHolding }) => isHolding)
    .map(({ address }): Holding => ({ kind: kind === 'leader' ? 'leader' : 'lock', id: path, holder: address }))
}
