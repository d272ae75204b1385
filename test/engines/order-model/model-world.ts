/** The state of the model, what its processes share, and the checks that hold in every scenario. */
import { check, perform, type Steps } from './interleavings.ts'
import { type Lane, type Locks, type LogRow, type Server, Session } from './modelled-server.ts'
import type { Safeguard } from './safeguards.ts'

/** The parameter `seen_runs`. */
export interface Seen {
  readonly record: number
  readonly version: number
  readonly xid: number
}

export const seenAtFirst: Seen = { record: 1, version: 1, xid: 0 }
/** JSON has no Infinity. */
export const aboveAllVersions = 1e6

/** One engine object. Unset fields keep the states short. */
export interface Client {
  /** Kept only for the time after a recovery. Until then, each process has its own copy. */
  seen?: Seen
  wokenVersion?: number | undefined
  /** The marks of its own commits. */
  ownMarks?: readonly string[] | undefined
  /** The rest serves only the checks. The transactions that it has had acknowledged, or has read. */
  shownXids?: number[] | undefined
  hasLostCommit?: boolean
  isFenced?: boolean
}

export interface World {
  server: Server
  readonly clients: Record<number, Client>
  /** For the checks: the greatest version that each run has had, in lost commits too. */
  readonly greatestVersions: Record<number, number>
}

/** One process of a client, with a connection of its own. */
export interface Actor {
  readonly session: number
  readonly client: number
  readonly has: (safeguard: Safeguard) => boolean
  /** The scenario has a crash, a failover or a restart. Without one, the steps that only serve those are left out. */
  readonly mayRecover: boolean
  seen: Seen
  known?: Known | undefined
}

/** `KnownSurveys`. */
export interface Known {
  readonly stamp: number
  /** The least key for which the lane was open. */
  readonly openFrom?: number | undefined
  readonly ofOffer?: { readonly lane: Lane; readonly isIdle: boolean } | undefined
}

export type Script<Result = void> = Steps<World, Result>

/** One atomic step. It first waits until it can have all `locks`, and takes its snapshot afterwards. */
export function statement<Result>(
  actor: Actor,
  label: string,
  locks: Locks,
  run: (session: Session, world: World) => Result,
): Script<Result> {
  return perform({
    label,
    isEnabled: (world: World) => new Session(world.server, actor.session).canLock(locks),
    run: (world) => {
      const session = new Session(world.server, actor.session)
      session.tryLock(locks)
      return run(session, world)
    },
  })
}

export function clientOf(world: World, client: number): Client {
  return (world.clients[client] ??= {})
}

export function wake(world: World, client: number, version: number): void {
  const woken = clientOf(world, client)
  woken.wokenVersion = Math.max(woken.wokenVersion ?? 0, version)
}

export function latestRecord(session: Session): LogRow {
  return Object.values(session.select('log')).at(-1) as LogRow
}

export function laneOf(session: Session): Lane {
  return session.select('lanes')[0] ?? { floor: 0, isParked: false }
}

/** The ready runs that a claim finds, oldest first. */
export function dueRuns(
  session: Session,
  { floor, isParked }: Lane = laneOf(session),
): { key: number; version: number }[] {
  return Object.entries(session.select('runs'))
    .filter(([key, { state }]) => state === 'ready' && !isParked && Number(key) >= floor)
    .map(([key, { version }]) => ({ key: Number(key), version }))
}

/** Commits, and checks what the commit does to runs. */
export function commitChecked(session: Session, world: World, isAsync: boolean): void {
  for (const [name, { version, replaces }] of Object.entries(session.writes.runs ?? {})) {
    const key = Number(name)
    check((world.server.tables.runs?.[key]?.version ?? 0) === replaces, 'two requests took one version of a run')
    check(version > (world.greatestVersions[key] ?? 0), 'the version of a run did not grow')
    world.greatestVersions[key] = version
  }
  session.commit(isAsync)
  const ready = Object.values(session.select('runs')).filter(({ state }) => state === 'ready')
  check(dueRuns(session).length === ready.length, 'claims cannot find a ready run')
}

/** The client learns of these versions and transactions. */
export function show(actor: Actor, world: World, seen: Seen, xids: readonly number[]): void {
  if (world.server.wal === undefined) return
  const client = clientOf(world, actor.client)
  client.seen = seen
  client.shownXids = [...(client.shownXids ?? []), ...xids]
}

/** `findVersion` in `versions-sql.ts`. It also checks that its verdict is right. */
export function isRefused({ has, seen, client }: Actor, session: Session, world: World): boolean {
  const { hasRecovered, lastTicket } = session.server
  const latest = latestRecord(session).version
  const gap = session.select('gaps')[0]
  const isAborted = has('transaction check') && session.hasAborted(seen.xid)
  let isLost = latest < seen.record
  if (gap !== undefined && gap.before > seen.version)
    isLost ||= gap.after < seen.version || isAborted || (has('last record in the gap') && gap.afterRecord < seen.record)
  if (gap === undefined && hasRecovered)
    isLost ||= seen.version > Math.max(latest, lastTicket) || (has('transaction check before the gap') && isAborted)
  checkVerdict(world, client, isLost)
  return isLost
}

export function checkVerdict(world: World, client: number, isLost: boolean): void {
  const hasLostCommit = world.clients[client]?.hasLostCommit === true
  check(isLost || !hasLostCommit, 'a client continues after a commit that it has seen was lost')
  check(!isLost || hasLostCommit, 'a client that has lost nothing is refused')
}
