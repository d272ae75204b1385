/**
 * The writer thread's own work on leases: it renews those of this process, notices when other processes have ended them,
 * and ends leases whose holders are dead or have not renewed in time.
 *
 * The table is read again only when another process has committed something (SQLite's `data_version`) or this one has
 * changed leases, so an idle tick costs almost nothing. The writer ends the leases, after checking again under its lock.
 * While another process repairs the file after a crash, it cannot be read: that counts as no news, and it is tried again
 * soon.
 */
import type { LeaseId } from '../../platform/engine.ts'
import { ProcessProbe } from '../../workers/process-life.ts'
import { monotonicMs } from '../monotonic.ts'
import { pollingTickMs, stalledMs, tickMs, tickMsMin } from './bounds.ts'
import type { Connection } from './connection.ts'
import { DeathWatch } from '../death-watch.ts'
import type { LeaseRow, Leases } from './leases.ts'
import { isBusy } from './sqlite-failure.ts'
import type { Task } from './writer.ts'

/** When to check a suspected process again: after its link broke, it may take a moment to exit. */
const suspicionDelaysMs = [0, 1, 3, 8, 20, 40]

export class LeaseWatch {
  readonly #leases: Leases
  readonly #deaths: DeathWatch
  readonly #connection: Connection
  #seenVersion: unknown
  #isFileLocked = false
  #rows: readonly LeaseRow[] = []
  #expectedMs = monotonicMs()
  readonly #timers = new Set<NodeJS.Timeout>()

  /** @param onSign - called when a process may have died; then tick immediately. */
  constructor(connection: Connection, leases: Leases, onSign: () => void) {
    this.#leases = leases
    this.#deaths = new DeathWatch(leases.own, onSign)
    this.#connection = connection
  }

  /** True if other processes have committed since the last call that returned true. */
  hasNews(): boolean {
    return this.#unlessBusy(() => this.#look()) ?? false
  }

  /** Call after this engine changed the table itself. */
  invalidate(): void {
    this.#seenVersion = undefined
  }

  /** Returns the tasks that end leases of other processes. */
  dueEndings(): readonly Task[] {
    const nowMs = monotonicMs()
    if (nowMs - this.#expectedMs > stalledMs) this.#leases.onStalled(nowMs)
    const expired = this.#rows.filter((row) => !this.#leases.isHeld(row.id) && this.#leases.mayExpire(row, nowMs))
    const dead = this.#deaths.findDead()
    return [
      ...dead.map((holder): Task => ({ kind: 'end-holder', holder })),
      ...expired.map((row): Task => ({ kind: 'expire-lease', id: row.id })),
    ]
  }

  /** Milliseconds until the next tick. */
  nextTickMs(): number {
    const nowMs = monotonicMs()
    const idleMs = this.#isFileLocked ? tickMsMin : this.#deaths.needsPolling ? pollingTickMs : tickMs
    const dueMs = Math.min(this.#leases.nextRenewalMs(), this.#nextExpiryMs()) - nowMs
    // Never immediately, even if something is overdue: it must have just failed.
    const delayMs = Math.max(tickMsMin, Math.min(idleMs, dueMs))
    this.#expectedMs = nowMs + delayMs
    return delayMs
  }

  /** The earliest expiry of other processes' leases, when the table was last read; they may have been renewed since. */
  #nextExpiryMs(): number {
    return Math.min(...this.#rows.filter((row) => !this.#leases.isHeld(row.id)).map((row) => row.expiresMs))
  }

  /** Checks the holder of one lease immediately, and a few more times over the next moments, until it is found dead. */
  suspect(id: LeaseId, onDead: (task: Task) => void): void {
    // A lease never changes its holder, so a stale row is good enough.
    const row = this.#unlessBusy(() => this.#leases.row(id)) ?? this.#rows.find((known) => known.id === id)
    if (row !== undefined && !this.#leases.isOwn(row))
      this.#suspectAgain(new ProcessProbe(row, this.#leases.own), 0, onDead)
  }

  close(): void {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#deaths.close()
  }

  #suspectAgain(probe: ProcessProbe, attempt: number, onDead: (task: Task) => void): void {
    const isDead = probe.look() === 'dead'
    const delayMs = suspicionDelaysMs[attempt + 1]
    if (isDead) onDead({ kind: 'end-holder', holder: probe.identity })
    if (isDead || delayMs === undefined) return probe.close()
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      this.#suspectAgain(probe, attempt + 1, onDead)
    }, delayMs)
    this.#timers.add(timer)
  }

  #look(): boolean {
    const version = this.#connection.version()
    if (version === this.#seenVersion) return false
    const rows = this.#leases.rows()
    if (!this.#connection.isCurrent()) return false
    this.#onRows(rows)
    this.#seenVersion = version
    return true
  }

  /** Undefined while another process has locked the file. */
  #unlessBusy<Result>(read: () => Result): Result | undefined {
    try {
      const result = read()
      this.#isFileLocked = false
      return result
    } catch (error) {
      if (!isBusy(error)) throw error
      this.#isFileLocked = true
      return undefined
    }
  }

  #onRows(rows: readonly LeaseRow[]): void {
    this.#rows = rows
    this.#deaths.setHolders(this.#rows)
    const existing = new Set(this.#rows.map((row) => row.id))
    for (const id of this.#leases.heldIds) if (!existing.has(id)) this.#leases.onEnded(id)
  }
}
