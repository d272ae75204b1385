/**
 * `flock` and `fcntl` locks. Within a mount they have their owners and byte ranges. Between mounts they cover the whole file:
 * a mount takes one unit of a semaphore of the system for shared locks, and all units for an exclusive one.
 *
 * A mount keeps its units until its last lock on the file ends. So programs that share memory through a file, and hold a shared
 * lock meanwhile, keep other mounts out. SQLite does that in WAL mode.
 *
 * The units end with the mount's lease. A lock may guard any file, so its holder can then change nothing until it lets go.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { linkedSignal, type Signal, signalSource } from '../../base/signal.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Waits } from '../../kernel/task-waits.ts'
import type { Hold } from '../../coordination/locks/interface.ts'
import type { System } from '../../system/system.ts'
import type { Caller } from './interface.ts'
import { Refusal } from './errno.ts'
import { type FileInode, pathOf } from './inodes.ts'
import { lineageOf, shortHashOf } from './version-lineage.ts'
import {
  blockerOf,
  emptyTable,
  families,
  isInherited,
  type Lock,
  type LockWait,
  showWaits,
  type Span,
  type Table,
  wakeWaiters,
  without,
} from './file-lock-table.ts'

const allUnits = 65_536
/** The kernel reports the end of a `flock` only after `close` has returned, so its release may still be on the way. */
const lateReleaseMs = 250
/** A try is refused at once. If it times out only after this long, the engine has not answered. */
const unansweredMs = 2_500

/** The last byte is included. */
const wholeFile = { start: 0n, end: 2n ** 63n - 1n } as const

export interface LockOptions {
  /** True if a try that gets no answer should fail as an outage, instead of reporting the lock as taken. */
  readonly isSupervised: boolean
  /** Stores what the holder has written. */
  readonly beforeRelease: () => Promise<void>
  /** Shows what the last holder has written. */
  readonly afterGrant: (file: FileInode, lock: Lock) => Promise<void>
}

export class Locks {
  readonly #system: System
  readonly #options: LockOptions
  readonly #tables = new Map<string, Table>()
  /** The `fcntl` requests that wait, by their owners. */
  readonly #waiting = new Map<bigint, { readonly table: Table; readonly lock: Lock }>()
  readonly #waits = new Set<LockWait>()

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

  /** Whether the caller holds a lock that keeps all other mounts out. @throws Error if it holds a lost lock. */
  isGuarded(caller: Caller): boolean {
    const tables = this.#tablesHeldBy(caller)
    tables.forEach(checkHeld)
    return tables.some(({ units }) => units === allUnits)
  }

  holdsAny(caller: Caller): boolean {
    return this.#tablesHeldBy(caller).length > 0
  }

  /** Returns a check that the locks which the caller has now are not lost. It waits while the lease is in doubt. */
  fenceOf(caller: Caller): () => Promise<void> {
    const tables = this.#tablesHeldBy(caller).map(({ holder, path }) => ({ holder, path }))
    tables.forEach(checkHeld)
    return async () => {
      await tables[0]?.holder?.ownership.whenHeld().finally(() => tables.forEach(checkHeld))
    }
  }

  addWaits(to: Waits): void {
    showWaits(to, this.#system.internals.member.address, [...this.#tables.values()], this.#waits)
  }

  /** @throws Refusal `EAGAIN`, `EDEADLK`, `EINTR`. */
  async take(file: FileInode, lock: Lock, mayWait: boolean, signal: Signal): Promise<void> {
    const isConverted = ({ owner, family, isExclusive }: Lock): boolean =>
      family === 'flock' && owner === lock.owner && isExclusive !== lock.isExclusive
    if (lock.family === 'flock') await this.release(file, isConverted)
    await this.#request(file, lock, async (table) => {
      const isOwn = ({ owner }: Lock): boolean => owner === lock.owner
      const before = table.locks.filter(isOwn)
      const broken = signalSource()
      using ended = linkedSignal(signal, broken.signal)
      const wait = { table, lock, sinceMs: this.#system.internals.member.clock.now(), reject: () => broken.abort() }
      if (mayWait) this.#waits.add(wait)
      try {
        await this.#enter(table, lock, mayWait, ended.signal)
      } catch (error) {
        if (broken.signal.aborted) throw new Refusal('EDEADLK')
        throw signal.aborted ? new Refusal('EINTR') : error
      } finally {
        this.#waits.delete(wait)
      }
      try {
        await this.#options.afterGrant(file, lock)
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

  async #enter(table: Table, lock: Lock, mayWait: boolean, signal: Signal): Promise<void> {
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

  async #awaitChange(table: Table, lock: Lock, signal: Signal): Promise<void> {
    const seen = new Set<bigint>()
    let blocker = blockerOf(table, lock)
    while (blocker !== undefined && !seen.has(blocker.owner)) {
      if (blocker.owner === lock.owner) throw new Refusal('EDEADLK')
      seen.add(blocker.owner)
      const wait = this.#waiting.get(blocker.owner)
      blocker = wait && blockerOf(wait.table, wait.lock)
    }
    if (lock.family === 'fcntl') this.#waiting.set(lock.owner, { table, lock })
    const hasChanged = await settlesWithin(this.#system.clock, Infinity, table.nextChange.promise, signal)
    this.#waiting.delete(lock.owner)
    if (!hasChanged) throw new Refusal('EINTR')
  }

  /** @param signal - undefined to try once. */
  async #takeUnits(table: Table, lock: Lock, count: number, signal: Signal | undefined): Promise<boolean> {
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
      wakeWaiters(table)
    }
  }

  /** Waits for units. Returns undefined on a deadlock: an earlier request waits for a unit that this mount holds. */
  async #queueFor(table: Table, count: number, signal: Signal): Promise<Hold | undefined> {
    const { member } = this.#system.internals
    const { waiting } = this.#system.internals.coordination
    using deadlock = linkedSignal(signal)
    const stopObserving = waiting.observe(table.id, (tickets) => {
      const first = tickets.find(({ isHolding, isTry, count: wanted }) => !isHolding && !isTry && wanted > 1)
      if (table.units > 0 && first !== undefined && first.address !== member.address) deadlock.abort()
    })
    try {
      return await this.#acquire(table, count, { signal: deadlock.signal })
    } catch (error) {
      if (signal.aborted || !isCardumenError(error, 'cancelled')) throw error
      return undefined
    } finally {
      stopObserving()
    }
  }

  async #acquire(
    table: Table,
    count: number,
    limit: { timeoutMs: number } | { signal: Signal },
  ): Promise<Hold | undefined> {
    const { waiting } = this.#system.internals.coordination
    waiting.proxies.add(this)
    const name = { id: table.id, path: table.path, kind: 'semaphore', units: allUnits } as const
    const startedMs = this.#system.clock.now()
    try {
      return await waiting.acquire(name, { ...limit, count, task: table })
    } catch (error) {
      const isUnanswered = this.#options.isSupervised && this.#system.clock.now() - startedMs > unansweredMs
      if (isUnanswered || !isCardumenError(error, 'timed-out')) throw error
      return undefined
    }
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
    wakeWaiters(table)
  }

  async #request<Result>(file: FileInode, { family }: Lock, work: (table: Table) => Promise<Result>): Promise<Result> {
    pinLockName(file)
    const id = `${family}-${file.lockName}`
    const table = this.#tables.getOrInsertComputed(id, () => emptyTable(id, pathOf(file)))
    table.requests++
    try {
      return await work(table)
    } finally {
      table.requests--
      await this.#settle(table)
    }
  }

  #tablesHeldBy(caller: Caller): Table[] {
    return [...this.#tables.values()].filter(({ locks }) => locks.some((lock) => isHeldBy(lock, caller)))
  }

  #tablesOf({ lockName }: FileInode): Table[] {
    return lockName === undefined ? [] : families.flatMap((family) => this.#tables.get(`${family}-${lockName}`) ?? [])
  }
}

/** The process group counts too, because a script may leave its lock with a helper, or outlive its parent. */
export function isHeldBy(lock: Lock, caller: Caller): boolean {
  return isInherited(lock, caller) || lock.caller.group === caller.group
}

/** Fixes the name of the file's locks until its last close, even if its lineage changes meanwhile. */
export function pinLockName(file: FileInode): void {
  file.lockName ??= shortHashOf(lineageOf(file.stored).file)
}

function checkHeld({ holder, path }: Pick<Table, 'holder' | 'path'>): void {
  if (holder?.endError === undefined) return
  throw new Error(
    `The locks on ${path} were lost while this mount was taken for dead. Their programs must release them.`,
  )
}
