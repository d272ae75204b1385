/**
 * Follows all engine keys under a prefix: lists them, then watches from that revision. After `compacted` it lists
 * again.
 *
 * The follower receives complete listings, and single changes in the order of their revisions. It never misses the end
 * of a row, because it can compare after each new listing. Members and names are followed, so that calls need no engine
 * read.
 *
 * A CardumenError is counted and retried; until the next listing, the known state may be out of date. Any other error
 * is a bug and must stop the member.
 */
import type { Change, Engine, Entry } from '../platform/engine.ts'
import type { Clock } from '../platform/clock.ts'
import { isCardumenError } from '../base/cardumen-error.ts'
import { revision, type Revision } from '../base/identifiers.ts'
import { type Signal, signalSource } from '../base/signal.ts'
import { engineOutage } from '../base/temporary-errors.ts'
import { pagesOf } from './engine-rows.ts'
import { sleep } from './sleep.ts'

export interface Follower {
  /** All entries under the prefix: at the start, and again whenever changes were missed. */
  onListing(entries: readonly Entry[]): void
  onChange(change: Change, at: Revision): void
  /** Called after a listing, and after the last change of each revision. */
  onRevision?(reached: number): void
}

export interface Following {
  /** The follower has received every change up to this revision. */
  revision(): number
  /** How many times the engine has failed so far. */
  failures(): number
  close(): Promise<void>
}

/** A member, or as much of one as a tool has. */
export interface FollowingMember {
  readonly engine: Engine
  readonly clock: Clock
}

const retryMs = 200

/** Resolves once the follower has received the first listing. */
export async function follow(member: FollowingMember, prefix: string, follower: Follower): Promise<Following> {
  const { engine, clock } = member
  const stopper = signalSource()
  const { signal } = stopper
  let failures = 0
  let from = await listAll(engine, prefix, follower)
  const loop = async (): Promise<void> => {
    for (let isListed = true; !signal.aborted;) {
      try {
        if (!isListed) from = await listAll(engine, prefix, follower)
        isListed = true
        for await (const batch of engine.watch(prefix, { from: revision(from + 1), signal })) {
          for (const change of batch.changes) follower.onChange(change, batch.revision)
          from = batch.revision
          follower.onRevision?.(from)
        }
        return
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (signal.aborted || error.code === 'closed') return
        isListed = false
        if (error.code === 'compacted') continue
        failures++
        engine.background.report('follow changes in the engine', error, engineOutage)
        // `close` ends the pause early, because it waits for the loop.
        await sleep(clock, retryMs, signal, { background: true }).catch(() => undefined)
      }
    }
  }
  const done = loop()
  return {
    revision: () => from,
    failures: () => failures,
    close: async () => {
      stopper.abort()
      await done
    },
  }
}

/** Reports each change after a revision, until the signal aborts or the engine closes. Unlike `follow`, it does not retry. */
export async function watchAfter(
  engine: Engine,
  prefix: string,
  after: number,
  signal: Signal,
  onChange: Follower['onChange'],
): Promise<void> {
  for await (const batch of engine.watch(prefix, { from: revision(after + 1), signal }))
    for (const change of batch.changes) onChange(change, batch.revision)
}

/** Like `watchAfter` the current revision. `onListing` gets only the first entry, and no later change is missed. */
export async function watchFromNow(
  engine: Engine,
  prefix: string,
  signal: Signal,
  follower: Omit<Follower, 'onRevision'>,
): Promise<void> {
  const listing = await engine.list(prefix, { entriesMax: 1 })
  follower.onListing(listing.entries)
  await watchAfter(engine, prefix, listing.revision, signal, (change, at) => follower.onChange(change, at))
}

/**
 * Resolves to true when the key does not exist, and to false if the signal aborts or the engine closes first.
 * @param isAbandoned - whether the row that is there now counts as deleted.
 */
export async function untilDeleted(
  engine: Engine,
  key: string,
  signal: Signal,
  isAbandoned?: (row: Entry) => boolean,
): Promise<boolean> {
  const listing = await engine.list(key, { entriesMax: 1 })
  const [row] = listing.entries
  if (row?.key !== key || isAbandoned?.(row) === true) return !signal.aborted
  for await (const { changes } of engine.watch(key, { from: revision(listing.revision + 1), isExact: true, signal }))
    if (changes.some((change) => change.key === key && change.kind === 'delete')) return true
  return false
}

/**
 * Resolves when the key is absent or was written after the revision, when the signal aborts, or when the engine closes.
 * @param mayIgnore - whether it may go on waiting after this change.
 */
export async function untilChanged(
  engine: Engine,
  key: string,
  after: Revision,
  signal: Signal,
  mayIgnore: (change: Change) => boolean = () => false,
): Promise<void> {
  if (engine.untilChanged !== undefined) return await engine.untilChanged(key, after, signal)
  // The revision itself may be older than the engine's log.
  const listing = await engine.list(key, { entriesMax: 1 })
  const [row] = listing.entries
  if (row?.key !== key || row.revision > after) return
  for await (const { changes } of engine.watch(key, { from: revision(listing.revision + 1), isExact: true, signal }))
    if (!changes.every(mayIgnore)) return
}

/**
 * Lists all pages and returns the revision of the first. The watch starts there, so it reports changes between pages
 * again.
 */
async function listAll(engine: Engine, prefix: string, follower: Follower): Promise<number> {
  const entries: Entry[] = []
  let from: number | undefined
  for await (const page of pagesOf(engine, prefix)) {
    entries.push(...page.entries)
    from ??= page.revision
  }
  follower.onListing(entries)
  follower.onRevision?.(from ?? 0)
  return from ?? 0
}

/** Reports the rest of each key under the prefix that exists or is written. */
export function followKeys(
  member: Parameters<typeof follow>[0],
  prefix: string,
  onKey: (rest: string) => void,
): Promise<Following> {
  return follow(member, prefix, {
    onListing: (entries) => entries.forEach(({ key }) => onKey(key.slice(prefix.length))),
    onChange: ({ kind, key }) => {
      if (kind === 'put') onKey(key.slice(prefix.length))
    },
  })
}
