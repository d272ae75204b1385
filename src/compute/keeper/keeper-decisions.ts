/**
 * What the keeper does next for a service, as a function of plain state. All that it knows is in the rows, so any
 * member can continue where another stopped.
 *
 * `upgrades.ts` decides which version is the current one. The copies of any other, except one on trial, are stopped.
 * A copy that is on the wrong daemon is stopped only when its replacement is ready.
 */
import { backoffMs } from '../../base/backoff.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Copy, DaemonRow, ReadyRow, ReportRow, ServiceRow } from './rows.ts'
import { advanced, readyCopies, rolledBack, withFailure } from './upgrades.ts'

export const backoffMsMin = 250
export const backoffMsMax = 30_000

export type Daemon = Pick<DaemonRow, 'address' | 'host' | 'isLeaving'>

export interface World {
  readonly services: ReadonlyMap<string, ServiceRow>
  readonly ready: ReadonlyMap<string, Pick<ReadyRow, 'contracts'>>
  readonly reports: ReadonlyMap<string, ReportRow>
  readonly daemons: ReadonlyMap<string, Daemon>
  readonly drained: Pick<ReadonlySet<string>, 'has'>
  readonly keeper?: Address
  /** All work is paused. */
  readonly isPaused?: boolean
  readonly nowMs: number
}

/** Why a copy that is needed is not started. */
export type Obstacle =
  | { readonly kind: 'given-up' }
  | { readonly kind: 'backoff'; readonly leftMs: number }
  | { readonly kind: 'dependency'; readonly id: string; readonly path: string }
  | { readonly kind: 'no-daemon' }
  | { readonly kind: 'paused' }

export interface Decision {
  /** The same object if nothing is to be done. */
  readonly row: ServiceRow
  readonly obstacle: Obstacle | undefined
}

export function decide(before: ServiceRow, world: World): Decision {
  let row = advanced(
    before.copies.reduce((sum, copy) => withoutIfEnded(sum, copy, world), before),
    world,
  )
  const versions = row.next === undefined ? [row.current.number] : [row.next.number, row.current.number]
  row = stopping(
    row,
    row.copies.filter(({ version }) => !versions.includes(version)),
  )
  let obstacle: Obstacle | undefined
  for (const version of versions) {
    const step = staffed(row, version, world)
    row = step.row
    obstacle ??= step.obstacle
  }
  return { row, obstacle }
}

/** The copies that take the calls of the service's path. */
export function servingCopies(row: ServiceRow, world: Pick<World, 'ready'>): Copy[] {
  return readyCopies(row, row.current, world)
}

export function hasGivenUp({ failuresInARow, placement }: ServiceRow): boolean {
  return failuresInARow >= placement.failuresMax
}

/** The pause between the last failure and the next copy. */
export function pauseMsOf({ failuresInARow }: ServiceRow): number {
  return failuresInARow < 2 ? 0 : backoffMs(failuresInARow - 2, backoffMsMin, backoffMsMax)
}

/** The loss of a daemon is not a failure of the service. */
function withoutIfEnded(row: ServiceRow, copy: Copy, world: World): ServiceRow {
  const report = world.reports.get(copy.id)
  if (world.daemons.has(copy.daemon) && (report === undefined || report.kind === 'started')) return row
  const rest = { ...row, copies: row.copies.filter(({ id }) => id !== copy.id) }
  if (report?.kind !== 'failed' || copy.isStopping) return rest
  if (copy.version !== row.current.number && copy.version !== row.next?.number) return rest
  const failed = withFailure(rest, copy, report, world.nowMs)
  const failuresInARow = report.wasSteady ? 1 : Math.max(row.failuresInARow, copy.attempt + 1)
  return rolledBack(failed, copy.version) ?? { ...failed, failuresInARow }
}

/** Stops the copies of a version that are not needed, and starts those that are missing. */
function staffed(before: ServiceRow, version: number, world: World): Decision {
  const wanted = before.placement.copies
  const isReady = ({ id }: Copy): boolean => world.ready.has(id)
  const live = copiesOf(before, version)
  const placed: Copy[] = []
  for (const copy of [...live.filter(isReady), ...live.filter((each) => !isReady(each))])
    if (placed.length < wanted && daemonsFor(before, placed, world).some(({ address }) => address === copy.daemon))
      placed.push(copy)
  const others = live.filter((copy) => !placed.includes(copy))
  const stillNeeded = others.filter(isReady).slice(0, wanted - placed.filter(isReady).length)
  let row = stopping(
    before,
    others.filter((copy) => !stillNeeded.includes(copy)),
  )
  // One copy goes first, so that a version that cannot start costs one process.
  while (placed.length < (live.some(isReady) ? wanted : 1)) {
    const obstacle = obstacleOf(row, version, world)
    const daemon = bestOf(daemonsFor(row, placed, world), row, placed, world)
    if (obstacle !== undefined || daemon === undefined) return { row, obstacle: obstacle ?? { kind: 'no-daemon' } }
    const copiesMade = row.copiesMade + 1
    const attempt = version === row.current.number ? row.failuresInARow : 0
    const id = `${row.id}/${row.life}.${copiesMade}`
    const copy = { id, version, daemon: daemon.address, host: daemon.host, attempt, isStopping: false }
    placed.push(copy)
    row = { ...row, copiesMade, copies: [...row.copies, copy] }
  }
  return { row, obstacle: undefined }
}

function obstacleOf(row: ServiceRow, version: number, world: World): Obstacle | undefined {
  if (world.isPaused === true) return { kind: 'paused' }
  if (version === row.current.number) {
    if (hasGivenUp(row)) return { kind: 'given-up' }
    const pauseMs = pauseMsOf(row)
    // A failure far in the future was dated by a clock that is ahead, and must not hold the service up.
    const sinceMs = world.nowMs - (row.lastFailure?.atMs ?? 0)
    if (Math.abs(sinceMs) < pauseMs) return { kind: 'backoff', leftMs: pauseMs - sinceMs }
  }
  const missing = row.after.find(({ id }) => {
    const other = world.services.get(id)
    return other === undefined || servingCopies(other, world).length === 0
  })
  return missing && { kind: 'dependency', ...missing }
}

/** The daemons that may take one more copy besides `placed`. */
function daemonsFor({ placement }: ServiceRow, placed: readonly Copy[], world: World): Daemon[] {
  const isAllowed = (host: string): boolean => placement.hosts.length === 0 || placement.hosts.includes(host)
  const open = [...world.daemons.values()].filter(
    ({ host, isLeaving }) => !isLeaving && !world.drained.has(host) && isAllowed(host),
  )
  if (placement.spread !== 'hosts') return open
  const share = Math.ceil(placement.copies / new Set(open.map(({ host }) => host)).size)
  return open.filter(({ host }) => placed.filter((copy) => copy.host === host).length < share)
}

/** The keeper's own daemon comes last among equals, so that one death does not cost both a copy and the keeper. */
function bestOf(daemons: Daemon[], row: ServiceRow, placed: readonly Copy[], world: World): Daemon | undefined {
  const all = [...new Map(world.services).set(row.id, row).values()].flatMap(({ copies }) => copies)
  const rankOf = ({ address, host }: Daemon): number[] => [
    Number(row.failuresInARow > 1 && host === row.lastFailure?.host),
    row.placement.spread === 'hosts' ? placed.filter((copy) => copy.host === host).length : 0,
    placed.filter(({ daemon }) => daemon === address).length,
    all.filter(({ daemon }) => daemon === address).length,
    Number(address === world.keeper),
  ]
  const ranked = daemons.map((daemon) => ({ daemon, rank: rankOf(daemon) }))
  ranked.sort((left, right) => left.rank.map((value, at) => value - (right.rank[at] ?? 0)).find(Boolean) ?? 0)
  return ranked[0]?.daemon
}

function copiesOf(row: ServiceRow, version: number): Copy[] {
  return row.copies.filter((copy) => copy.version === version && !copy.isStopping)
}

function stopping(row: ServiceRow, chosen: readonly Copy[]): ServiceRow {
  if (chosen.every(({ isStopping }) => isStopping)) return row
  return { ...row, copies: row.copies.map((copy) => (chosen.includes(copy) ? { ...copy, isStopping: true } : copy)) }
}
