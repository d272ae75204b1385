/**
 * `flock` and `fcntl` locks. Within a mount they have their owners and byte ranges. Between mounts they cover the whole file:
 * a mount takes one unit of a semaphore of the system for shared locks, and all units for an exclusive one.
 *
 * A mount keeps its units until its last lock on the file ends. So programs that share memory through a file, and hold a shared
 * lock meanwhile, keep other mounts out. SQLite does that in WAL mode.
 */
import { EventEmitter, once } from 'node:events'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import type { Hold } from '../../services/coordination/locks/interface.ts'
import type { System } from '../../services/system.ts'
import { Refusal } from './errno.ts'
import { type FileInode, pathOf } from './inodes.ts'
import { lineageOf } from './lineage.ts'
import { shortHashOf } from './spool.ts'

const allUnits = 65_536
/** The kernel reports the end of a `flock` only after `close` has returned, so its release may still be on the way. */
const lateReleaseMs = 250
const families = ['flock', 'fcntl'] as const

/** The last byte is included. */
const wholeFile = { start: 0n, end: 2n ** 63n - 1n } as const

export interface Lock {
  /** As on a local disk, locks of different families do not exclude each other. */
  readonly family: (typeof families)[number]
  readonly owner: bigint
  readonly handle: number
  readonly pid: number
  readonly start: bigint
  readonly end: bigint
  readonly isExclusive: boolean
}

export interface LockOptions {
  /** Stores what the holder has written. */
  readonly beforeRelease: () => Promise<void>
  /** Shows what the last holder has written. */
  readonly afterGrant: (file: FileInode) => Promise<void>
}

/** This mount's locks of one family on one file. */
interface Table {
  readonly id: string
  readonly path: string
  locks: Lock[]
  holds: Hold[]
  units: number
  /** The member that has the holds. */
  holder: Member | undefined
  /** Set while a request asks for units. */
  asking: 'try' | 'wait' | undefined
  /** The requests and releases in progress. */
  requests: number
  releases: number
}

export class Locks {
  readonly #system: System
  readonly #options: LockOptions
  readonly #tables = new Map<string, Table>()
  /** Emits the id of a table whenever that table changes. */
  readonly #changed = new EventEmitter().setMaxListeners(0)
  /** The `fcntl` requests that wait, by their owners. */
  readonly #waiting = new Map<bigint, { readonly table: Table; readonly lock: Lock }>()

  constructor(system: System, options: LockOptions) {
    this.#system = system
    this.#options = options
  }

  /** @throws Error if the mount was taken for dead since a lock on the file was granted. */
  isLocked(file: FileInode): boolean {
    const tables = this.#tablesOf(file).filter(({ locks }) => locks.length > 0)
    tables.forEach(checkHeld)
    return tables.length > 0
  }

  /** @throws Refusal `EAGAIN`, `EDEADLK`, `EINTR`. */
  async take(file: FileInode, lock: Lock, mayWait: boolean, signal: AbortSignal): Promise<void> {
    const isConverted = ({ owner, family, isExclusive }: Lock): boolean =>
      family === 'flock' && owner === lock.owner && isExclusive !== lock.isExclusive
    if (lock.family === 'flock') await this.release(file, isConverted)
    await this.#request(file, lock, async (table) => {
      const isOwn = ({ owner }: Lock): boolean => owner === lock.owner
      const before = table.locks.filter(isOwn)
      try {
        await this.#enter(table, lock, mayWait, signal)
      } catch (error) {
        throw signal.aborted ? new Refusal('EINTR') : error
      }
      try {
        await this.#options.afterGrant(file)
      } catch (error) {
        const restored = before.filter((each) => blockerOf(table, each) === undefined)
        if (table.locks.includes(lock)) table.locks = [...table.locks.filter((each) => !isOwn(each)), ...restored]
        throw error
      }
    })
  }

  /** A lock that is in the way. Shared locks of other mounts are left out, since their ranges are unknown. */
  test(file: FileInode, lock: Lock): Promise<Lock | undefined> {
    return this.#request(file, lock, async (table) => {
      if (table.units > 0) return blockerOf(table, lock)
      await using probe = await this.#acquire(table, 1, { timeoutMs: 0 })
      return probe === undefined ? { ...lock, ...wholeFile, isExclusive: true, pid: 0 } : undefined
    })
  }

  async release(file: FileInode, isMeant: (lock: Lock) => boolean, range: Span = wholeFile): Promise<void> {
    const tables = this.#tablesOf(file).filter(({ locks }) => locks.some(isMeant))
    const releasing = tables.map(async (table) => {
      table.locks = table.locks.flatMap((lock) => (isMeant(lock) ? without(lock, range) : lock))
      table.releases++
      if (table.units === allUnits) await this.#options.beforeRelease()
      table.releases--
      await this.#settle(table)
    })
    await Promise.all(releasing)
  }

  async #enter(table: Table, lock: Lock, mayWait: boolean, signal: AbortSignal): Promise<void> {
    const units = lock.isExclusive ? allUnits : 1
    for (;;) {
      const isBlocked = blockerOf(table, lock) !== undefined
      const isFree = !isBlocked && table.releases === 0
      if (isFree && table.units >= units) break
      if (isFree && table.asking === undefined) {
        if (await this.#takeUnits(table, lock, units - table.units, mayWait ? signal : undefined)) continue
        if (!mayWait) throw new Refusal('EAGAIN')
        // Another mount waits for the end of this one's shared locks.
        if (table.locks.some(({ owner }) => owner === lock.owner)) throw new Refusal('EDEADLK')
        if (table.locks.length === 0) await this.#settle(table)
        if (table.units === 0) continue
      }
      if (!mayWait && (isBlocked || table.asking === 'wait')) throw new Refusal('EAGAIN')
      await this.#awaitChange(table, lock, signal)
    }
    checkHeld(table)
    table.locks = [...table.locks.flatMap((each) => (each.owner === lock.owner ? without(each, lock) : each)), lock]
  }

  async #awaitChange(table: Table, lock: Lock, signal: AbortSignal): Promise<void> {
    const seen = new Set<bigint>()
    let blocker = blockerOf(table, lock)
    while (blocker !== undefined && !seen.has(blocker.owner)) {
      if (blocker.owner === lock.owner) throw new Refusal('EDEADLK')
      seen.add(blocker.owner)
      const wait = this.#waiting.get(blocker.owner)
      blocker = wait && blockerOf(wait.table, wait.lock)
    }
    if (lock.family === 'fcntl') this.#waiting.set(lock.owner, { table, lock })
    await once(this.#changed, table.id, { signal }).finally(() => this.#waiting.delete(lock.owner))
  }

  /** @param signal - undefined to try once. */
  async #takeUnits(table: Table, lock: Lock, count: number, signal: AbortSignal | undefined): Promise<boolean> {
    checkHeld(table)
    const { member } = this.#system.internals
    table.asking = signal === undefined ? 'try' : 'wait'
    try {
      let hold = await (signal ? this.#queueFor(table, count, signal) : this.#acquire(table, count, { timeoutMs: 0 }))
      if (signal === undefined && lock.family === 'flock' && table.units === 0)
        hold ??= await this.#acquire(table, count, { timeoutMs: lateReleaseMs })
      if (hold === undefined) return false
      table.holds.push(hold)
      table.units += count
      table.holder = member
      return true
    } finally {
      table.asking = undefined
      this.#changed.emit(table.id)
    }
  }

  /** Waits for units. Returns undefined on a deadlock: an earlier request waits for a unit that this mount holds. */
  async #queueFor(table: Table, count: number, signal: AbortSignal): Promise<Hold | undefined> {
    const { member, waiting } = this.#system.internals
    const deadlock = new AbortController()
    const stopObserving = waiting.observe(table.id, (tickets) => {
      const first = tickets.find(({ isHolding, isTry, count: wanted }) => !isHolding && !isTry && wanted > 1)
      if (table.units > 0 && first !== undefined && first.address !== member.address) deadlock.abort()
    })
    try {
      return await this.#acquire(table, count, { signal: AbortSignal.any([signal, deadlock.signal]) })
    } catch (error) {
      if (signal.aborted || !isCardumenError(error, 'cancelled')) throw error
      return undefined
    } finally {
      stopObserving()
    }
  }

  #acquire(
    { id, path }: Table,
    count: number,
    limit: { timeoutMs: number } | { signal: AbortSignal },
  ): Promise<Hold | undefined> {
    const name = { id, path, kind: 'semaphore', units: allUnits } as const
    return this.#system.internals.waiting.acquire(name, { ...limit, count }).catch(recoverWith(undefined, 'timed-out'))
  }

  /** Gives back units that no lock needs, also if requests wait here: other mounts may have waited longer. */
  async #settle(table: Table): Promise<void> {
    if (table.locks.length + table.releases === 0 && table.asking === undefined && table.units > 0) {
      table.units = 0
      table.holder = undefined
      table.releases++
      await Promise.all(table.holds.splice(0).map((hold) => hold[Symbol.asyncDispose]()))
      table.releases--
    }
    if (table.units + table.requests + table.releases === 0) this.#tables.delete(table.id)
    this.#changed.emit(table.id)
  }

  async #request<Result>(file: FileInode, { family }: Lock, work: (table: Table) => Promise<Result>): Promise<Result> {
    pinLockName(file)
    const id = `${family}-${file.lockName}`
    const table = this.#tables.get(id) ?? emptyTable(id, pathOf(file))
    this.#tables.set(id, table)
    table.requests++
    try {
      return await work(table)
    } finally {
      table.requests--
      await this.#settle(table)
    }
  }

  #tablesOf({ lockName }: FileInode): Table[] {
    return lockName === undefined ? [] : families.flatMap((family) => this.#tables.get(`${family}-${lockName}`) ?? [])
  }
}

type Span = Pick<Lock, 'start' | 'end'>

/** Fixes the name of the file's locks until its last close, even if its lineage changes meanwhile. */
export function pinLockName(file: FileInode): void {
  file.lockName ??= shortHashOf(lineageOf(file.stored).file)
}

function emptyTable(id: string, path: string): Table {
  return { id, path, locks: [], holds: [], units: 0, holder: undefined, asking: undefined, requests: 0, releases: 0 }
}

function checkHeld({ holder, path }: Table): void {
  if (holder?.endError === undefined) return
  throw new Error(
    `The locks on ${path} were lost while this mount was taken for dead. Their programs must release them.`,
  )
}

function blockerOf({ locks }: Table, wanted: Lock): Lock | undefined {
  return locks.find(
    (held) => held.owner !== wanted.owner && (held.isExclusive || wanted.isExclusive) && overlap(held, wanted),
  )
}

function overlap(one: Span, other: Span): boolean {
  return one.start <= other.end && other.start <= one.end
}

function without(lock: Lock, span: Span): Lock[] {
  if (!overlap(lock, span)) return [lock]
  return [
    { ...lock, end: span.start - 1n },
    { ...lock, start: span.end + 1n },
  ].filter(({ start, end }) => start <= end)
}
