/**
 * The WebDAV locks of a system: rows with an end in wall-clock time, so they outlive a gateway and bind all of them.
 *
 * Every change also writes one guard row, on condition of its revision. That orders the grants of all gateways, and lets a
 * request learn with one read that the locks in memory are current.
 */
import { decode, encode } from '../../base/codec/codec.ts'
import type { Revision } from '../../base/identifiers.ts'
import type { Clock } from '../../platform/clock.ts'
import { type Engine, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { Refusal } from '../http-failure.ts'
import { folderIn, identifiersOf, type Resource, type Subtree } from './dav-tree.ts'

const lockPrefix = 'dav/lock/'
const guardKey = 'dav/locks'
const locksMax = 4_096
const attemptsMax = 100

export interface Lock {
  readonly token: string
  /** The last of `identifiersOf` the locked resource. */
  readonly target: string
  /** For operators. The locks of earlier versions have none. */
  readonly path?: string
  readonly isShared: boolean
  readonly isDeep: boolean
  /** What the client said about itself, as XML. */
  readonly owner: string
  /** The branch of the capability that took it. Readers can see the token, so the token alone is not enough to use it. */
  readonly principal: string
  readonly expiresAtMs: number
}

export interface FoundLock extends Lock {
  /** The resource that was locked: the one asked about, or a folder above it. */
  readonly root: Resource
}

export interface LockChange {
  readonly put?: Lock
  readonly remove?: readonly Lock[]
}

/** The locks of one moment. */
export class Locks {
  readonly all: readonly Lock[]
  readonly #byTarget: ReadonlyMap<string, readonly Lock[]>

  constructor(all: readonly Lock[]) {
    this.all = all
    this.#byTarget = Map.groupBy(all, (lock) => lock.target)
  }

  /** Its own locks, and the deep ones of the folders above. */
  on(resource: Resource): readonly FoundLock[] {
    const found: FoundLock[] = []
    for (let root: Resource | undefined = resource; root !== undefined && this.all.length > 0; root = root.parent)
      for (const lock of identifiersOf(root).flatMap((each) => this.#byTarget.get(each) ?? []))
        if (root === resource || lock.isDeep) found.push({ ...lock, root })
    return found
  }

  within({ folders }: Pick<Subtree, 'folders'>): readonly Lock[] {
    return this.all.filter(({ target }) => folders.has(folderIn(target)))
  }
}

interface Rows {
  readonly guard: Revision | undefined
  readonly locks: readonly Lock[]
}

export class LockTable {
  readonly #engine: Engine
  readonly #clock: Clock
  #known: Rows = { guard: undefined, locks: [] }
  /** The changes of one gateway run one at a time, so they only clash with those of others. */
  #lastChange: Promise<unknown> = Promise.resolve()

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine
    this.#clock = clock
  }

  async read(): Promise<Locks> {
    const { locks } = await this.#rows()
    const nowMs = this.#clock.wallMs()
    return new Locks(locks.filter((lock) => lock.expiresAtMs > nowMs))
  }

  /** Applies what `decide` returns, if the locks are still as it saw them; otherwise it is called again. */
  change<Change extends LockChange>(decide: (locks: Locks) => Change | Promise<Change>): Promise<Change> {
    const changed = this.#lastChange.then(() => this.#change(decide))
    this.#lastChange = changed.catch(() => undefined)
    return changed
  }

  async remove(locks: readonly Lock[]): Promise<void> {
    const perChange = operationsPerTransactionMax / 2
    for (let at = 0; at < locks.length; at += perChange)
      await this.change(() => ({ remove: locks.slice(at, at + perChange) }))
  }

  async #change<Change extends LockChange>(decide: (locks: Locks) => Change | Promise<Change>): Promise<Change> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const { guard, locks } = await this.#rows()
      const nowMs = this.#clock.wallMs()
      const live = locks.filter((lock) => lock.expiresAtMs > nowMs)
      const change = await decide(new Locks(live))
      const { put, remove = [] } = change
      if (put !== undefined && live.length >= locksMax && !live.some(({ token }) => token === put.token))
        throw new Refusal(507, 'too-large', `The system already has ${locksMax} WebDAV locks.`)
      const expired = locks.filter((lock) => lock.expiresAtMs <= nowMs).slice(0, operationsPerTransactionMax / 4)
      const removed = new Set([...remove, ...expired].map(({ token }) => token))
      const then: Operation[] = [{ kind: 'put', key: guardKey, value: new Uint8Array() }]
      for (const token of removed) then.push({ kind: 'delete', key: lockPrefix + token })
      if (put !== undefined) then.push({ kind: 'put', key: lockPrefix + put.token, value: encode(put) })
      const { succeeded, revision } = await this.#engine.transact({
        conditions: [
          guard === undefined ? { kind: 'absent', key: guardKey } : { kind: 'revision', key: guardKey, equals: guard },
        ],
        then,
      })
      if (!succeeded) continue
      const kept = locks.filter(({ token }) => !removed.has(token) && token !== put?.token)
      this.#known = { guard: revision, locks: put === undefined ? kept : [...kept, put] }
      return change
    }
    throw new Refusal(503, 'try-again', 'Other gateways keep changing the locks; try again.')
  }

  /** The guard is read first: if the listing is newer than it, a change on its condition fails and reads again. */
  async #rows(): Promise<Rows> {
    const guard = (await this.#engine.get(guardKey))?.revision
    if (guard === this.#known.guard) return this.#known
    const { entries } = await this.#engine.list(lockPrefix)
    this.#known = { guard, locks: entries.map(({ value }) => decode(value) as Lock) }
    return this.#known
  }
}
