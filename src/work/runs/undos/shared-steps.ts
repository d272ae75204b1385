/**
 * Decides which run undoes a step that a fork has kept: the last one that gives the step up. A run that succeeds never
 * does, so the step then stays in force, even after that run has been removed.
 *
 *     shared/steps    the other runs that rely on steps of this run, each with the ids of those steps
 *
 * One transaction changes this part in all runs concerned. An owner stores that an undo begins, and then reads the part.
 * A fork writes the part on the condition that its source is unchanged. So one of the two always sees the other.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Engine } from '../../../platform/engine.ts'
import { sharedStepsPart as partName } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { changeOfRun, noChange, type RunChange, together } from '../state/run-transactions.ts'
import { readPart, rowOfPart } from '../state/run-parts.ts'
import { journalIdOf, type StoredRun } from '../state/rows.ts'
import { notesPerCommit } from './owed-undos.ts'

/** One transaction must have room for the parts of all runs that share a step. */
const peersMax = 32

type Run = Pick<StoredRun, 'key' | 'row'>

interface Holder {
  readonly key: string
  readonly journalId: string
}

export interface Peer extends Holder {
  readonly ids: readonly string[]
}

interface Shares extends Holder {
  readonly peers: readonly Peer[]
  readonly version: number
}

export type StoredShares = Pick<Shares, 'journalId' | 'peers'>

/**
 * The change that lets a new fork rely on these steps of its source.
 * @param isRequired - a step is known to have an undo. Otherwise only later code could give it one.
 * @throws CardumenError `capacity-reached`.
 */
export async function sharingOf(
  engine: Engine,
  source: Run,
  fork: Run,
  ids: readonly string[],
  isRequired: boolean,
): Promise<RunChange> {
  if (ids.length === 0) return noChange
  const fresh = { ...holderOf(fork), peers: [], version: 0 }
  const origin = { ...holderOf(source), ids }
  if (source.row.state.kind === 'done') return changeOfShares(fresh, [origin])
  const own = await readShares(engine, origin)
  const kept = new Set(ids)
  const others = narrowed(own.peers, (id) => kept.has(id))
  const theirs = await Promise.all(others.map((peer) => readShares(engine, peer)))
  if ([own, ...theirs].some(({ peers }) => peers.length >= peersMax)) {
    if (!isRequired) return noChange
    const message = `${peersMax} forks already share steps with an undo of the run ${JSON.stringify(source.key)}.`
    throw new CardumenError('capacity-reached', message, { hint: 'Cancel some of them, or fork at an earlier step.' })
  }
  const joined = (shares: Shares, common: readonly string[]): RunChange =>
    changeOfShares(shares, [...shares.peers, { ...holderOf(fork), ids: common }])
  return together(
    changeOfShares(fresh, [origin, ...others]),
    joined(own, ids),
    ...theirs.map((shares, at) => (shares.peers.length === 0 ? noChange : joined(shares, (others[at] as Peer).ids))),
  )
}

/** The first of these steps on which other runs rely, and the change that gives them up. Commit it with notes `passed`. */
export async function passingOf(
  engine: Engine,
  run: Run,
  ids: readonly string[],
): Promise<{ readonly ids: readonly string[]; readonly change: RunChange }> {
  if (ids.length === 0) return { ids, change: noChange }
  const own = await readShares(engine, holderOf(run))
  const shared = new Set(own.peers.flatMap((peer) => peer.ids))
  const passed = new Set(ids.filter((id) => shared.has(id)).slice(0, notesPerCommit))
  if (passed.size === 0) return { ids: [], change: noChange }
  const remaining = narrowed(own.peers, (id) => !passed.has(id))
  const changes = [changeOfShares(own, remaining)]
  const isOwn = (holder: Holder): boolean => isSameHolder(holder, own)
  for (const shares of await Promise.all(own.peers.map((peer) => readShares(engine, peer)))) {
    const peers = narrowed(shares.peers, (id, peer) => !isOwn(peer) || !passed.has(id))
    if (shares.peers.some(isOwn)) changes.push(changeOfShares(shares, peers))
  }
  return { ids: [...passed], change: together(...changes) }
}

/** The change that tells the run's peers its new key, and a condition that fails once its own part has changed. */
export async function sharesAfterMove(
  engine: Engine,
  run: Run,
  key: string,
): Promise<{ readonly change: RunChange; readonly whileCurrent: RunChange }> {
  const own = await readShares(engine, holderOf(run))
  const theirs = await Promise.all(own.peers.map((peer) => readShares(engine, peer)))
  const renamed = (peer: Peer): Peer => (isSameHolder(peer, own) ? { ...peer, key } : peer)
  const changes = theirs
    .filter(({ peers }) => peers.length > 0)
    .map((shares) => changeOfShares(shares, shares.peers.map(renamed)))
  const whileCurrent = changeOfRun({ key: run.key, ifParts: [{ name: partName, version: own.version }] })
  return { change: together(...changes), whileCurrent }
}

function isSameHolder(left: Holder, right: Holder): boolean {
  return left.key === right.key && left.journalId === right.journalId
}

function holderOf(run: Run): Holder {
  return { key: run.key, journalId: journalIdOf(run) }
}

export function narrowed(peers: readonly Peer[], isKept: (id: string, peer: Peer) => boolean): Peer[] {
  return peers
    .map((peer) => ({ ...peer, ids: peer.ids.filter((id) => isKept(id, peer)) }))
    .filter(({ ids }) => ids.length > 0)
}

/** Without peers if the run is gone, or if the part belongs to another journal under its key. */
async function readShares(engine: Engine, { key, journalId }: Holder): Promise<Shares> {
  const part = await readPart(engine, key, partName)
  const stored = part && (decodeRow(rowOfPart(key, part)) as StoredShares)
  return { key, journalId, peers: stored?.journalId === journalId ? stored.peers : [], version: part?.version ?? 0 }
}

function changeOfShares({ key, journalId, version }: Shares, peers: readonly Peer[]): RunChange {
  const value = peers.length === 0 ? undefined : encodeRow({ journalId, peers })
  return changeOfRun({ key, ifParts: [{ name: partName, version }], parts: [{ name: partName, value }] })
}
