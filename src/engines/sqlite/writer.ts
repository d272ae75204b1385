/**
 * The only code in this process that writes to the state file; it runs on the writer thread.
 *
 * It puts all pending tasks into one SQLite transaction, each with its own revision, and commits once with full sync:
 * this makes many durable writes per second possible. A task is answered only after the commit that contains it. If the
 * commit fails, every task in it fails with the same error.
 */
import type { DatabaseSync } from 'node:sqlite'
import { carryOut, putsAnything } from '../../platform/carried-out.ts'
import type { LeaseId } from '../../platform/engine.ts'
import { isSameProcess, type ProcessIdentity } from '../../workers/process-life.ts'
import { monotonicMs } from '../monotonic.ts'
import type { Answer, Failure, RequestedTask } from '../engine-thread.ts'
import { lockWaitMsMax, logFileWaitMsMax, stalledMs } from './bounds.ts'
import { syncFailure } from './failed-sync.ts'
import type { Leases } from './leases.ts'
import { LogFile } from './log-file.ts'
import { diskFull, failureOf, isBusy, isFailedSync, isInputOutput, refusal } from './sqlite-failure.ts'
import { Room } from './room.ts'
import type { StateFiles } from './state-folder.ts'
import { Store } from './store.ts'
import type { Turn } from './turn.ts'

/** The tasks of a group: requests of the main thread, and the writer thread's own work. */
export type Task =
  | RequestedTask
  | { readonly kind: 'renew-lease'; readonly id: LeaseId }
  | { readonly kind: 'expire-lease'; readonly id: LeaseId }
  | { readonly kind: 'end-holder'; readonly holder: ProcessIdentity }

/** SQLite's names. With NORMAL in WAL mode, a commit does not sync. */
type Synchronous = 'FULL' | 'NORMAL'

export interface Committed {
  /** One per task. */
  readonly answers: readonly Answer[]
  /** Whether keys changed. */
  readonly changed: boolean
}

const lockHeld = refusal('engine-failed', `another process held the state file for over ${lockWaitMsMax} ms`)
const tooManyLeases = refusal('try-again', 'the system has too many leases')
const leaseLost = refusal('lease-lost', 'the lease has ended')

export class Writer {
  readonly #database: DatabaseSync
  readonly #store: Store
  readonly #leases: Leases
  readonly #turn: Turn
  readonly #room: Room
  readonly #logFile: LogFile
  readonly #path: string
  /** The connection's current mode; undefined if unknown. */
  #synchronous: Synchronous | undefined
  #hasFailedSync = false
  #failure: Failure | undefined

  constructor(database: DatabaseSync, leases: Leases, turn: Turn, files: StateFiles) {
    this.#database = database
    this.#store = new Store(database)
    this.#leases = leases
    this.#turn = turn
    this.#room = new Room(files.folder, files.ballast)
    this.#logFile = new LogFile(database, files.database)
    this.#path = files.database
  }

  /** Why the last commit failed, if the file itself was at fault, and not a full disk or another process. */
  get failure(): Failure | undefined {
    return this.#failure
  }

  /** After a failed sync, nothing may be written. */
  get hasFailedSync(): boolean {
    return this.#hasFailedSync
  }

  /** Blocks until the commit is on disk. Never throws. `more` returns tasks that arrived while waiting for the lock. */
  commit(first: readonly Task[], more: () => readonly Task[]): Committed {
    return this.#commit(first, more, 'FULL')
  }

  /**
   * Like `commit`, but without sync: a renewal is irrelevant after a restart of the machine, and gets no revision.
   * The next synced commit writes it to disk.
   */
  renew(ids: readonly LeaseId[]): void {
    const tasks = ids.map((id): Task => ({ kind: 'renew-lease', id }))
    this.#commit(tasks, () => [], 'NORMAL')
  }

  #commit(first: readonly Task[], more: () => readonly Task[], synchronous: Synchronous): Committed {
    const startedMs = monotonicMs()
    const tasks = [...first]
    let outcome = this.#attempt(tasks, more, synchronous)
    if ('code' in outcome && outcome.code === 'disk-full' && this.#room.dropBallast())
      outcome = this.#attempt(tasks, () => [], synchronous)
    const endedMs = monotonicMs()
    if (endedMs - startedMs > stalledMs) this.#leases.onStalled(endedMs)
    return 'code' in outcome ? this.#fail(tasks, outcome) : outcome
  }

  /** Adds the tasks from `more` to `tasks`. */
  #attempt(tasks: Task[], more: () => readonly Task[], synchronous: Synchronous): Committed | Failure {
    try {
      this.#setSynchronous(synchronous)
      if (!this.#turn.take(() => this.#tryBegin(), lockWaitMsMax)) return lockHeld
      tasks.push(...more())
      return this.#carryOutAll(tasks)
    } catch (error) {
      return this.#rollBack(this.#explain(error, 'no'))
    }
  }

  /** Called before every commit, so that each uses the right mode, whatever failed before. */
  #setSynchronous(synchronous: Synchronous): void {
    if (this.#synchronous === synchronous) return
    this.#synchronous = undefined
    this.#database.exec(`PRAGMA synchronous = ${synchronous}`)
    this.#synchronous = synchronous
  }

  #carryOutAll(tasks: readonly Task[]): Committed | Failure {
    const nowMs = monotonicMs()
    const hasRoom = this.#room.isEnough()
    this.#store.begin()
    const answers = tasks.map((task) => this.#carryOut(task, nowMs, hasRoom))
    const changed = this.#store.finish()
    try {
      this.#database.exec('COMMIT')
    } catch (error) {
      return this.#rollBack(this.#explain(error, 'unknown'))
    }
    this.#failure = undefined
    tasks.forEach((task, index) => this.#onCommitted(task, answers[index], nowMs))
    this.#shortenLogFile()
    return { answers, changed }
  }

  /** An error here does not affect the commit, which is already on disk. The next commit tries again. */
  #shortenLogFile(): void {
    try {
      if (!this.#logFile.isLong()) return
      this.#logFile.copy()
      if (this.#logFile.isTooLarge()) this.#turn.take(() => this.#logFile.tryEmpty(), logFileWaitMsMax)
    } catch (error) {
      this.#explain(error, 'no')
    }
  }

  #carryOut(task: Task, nowMs: number, hasRoom: boolean): Answer {
    const store = this.#store
    switch (task.kind) {
      case 'transact':
        if (!hasRoom && putsAnything(task.transaction)) return { kind: 'failed', failure: diskFull }
        return carryOut(task.transaction, store, (id) => this.#leases.row(id) !== undefined)
      case 'grant-lease':
        return this.#leases.grant(task.id, task.ttlMs, nowMs)
          ? this.#done()
          : { kind: 'failed', failure: tooManyLeases }
      case 'renew-lease':
        return this.#leases.renew(task.id, nowMs) ? this.#done() : { kind: 'failed', failure: leaseLost }
      case 'revoke-lease':
        this.#leases.end(task.id, store)
        return this.#done()
      case 'expire-lease': {
        const row = this.#leases.row(task.id)
        if (row !== undefined && this.#leases.mayExpire(row, nowMs)) this.#leases.end(task.id, store)
        return this.#done()
      }
      case 'end-holder':
        for (const row of this.#leases.rows()) if (isSameProcess(row, task.holder)) this.#leases.end(row.id, store)
        return this.#done()
    }
  }

  #onCommitted(task: Task, answer: Answer | undefined, nowMs: number): void {
    const isDone = answer?.kind === 'done'
    if (task.kind === 'grant-lease' && isDone) this.#leases.onGranted(task.id, task.ttlMs, nowMs, task.deadline)
    if (task.kind === 'renew-lease' && isDone) this.#leases.onRenewed(task.id, nowMs)
    if (task.kind === 'renew-lease' && !isDone) this.#leases.onEnded(task.id)
    if (task.kind === 'revoke-lease') this.#leases.onEnded(task.id)
  }

  #done(): Answer {
    return { kind: 'done', succeeded: true, wrote: false, revision: this.#store.revision }
  }

  #fail(tasks: readonly Task[], failure: Failure): Committed {
    for (const task of tasks) if (task.kind === 'renew-lease') this.#leases.onRenewalFailed(task.id)
    return { answers: tasks.map(() => ({ kind: 'failed', failure })), changed: false }
  }

  #tryBegin(): boolean {
    try {
      this.#database.exec('BEGIN IMMEDIATE')
      return true
    } catch (error) {
      if (isBusy(error)) return false
      throw error
    }
  }

  #rollBack(failure: Failure): Failure {
    try {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK')
      if (failure.code === 'disk-full' && this.#tryBegin()) this.#freeLogFile()
    } catch {
      // Report the failure that led here, not this one.
    }
    return failure
  }

  #freeLogFile(): void {
    try {
      this.#logFile.cutTail()
    } finally {
      this.#database.exec('ROLLBACK')
    }
    this.#logFile.tryEmpty()
  }

  #explain(error: unknown, executed: 'no' | 'unknown'): Failure {
    if (isFailedSync(error)) {
      this.#hasFailedSync = true
      return syncFailure(this.#path)
    }
    const failure = isInputOutput(error) && this.#room.isUsedUp() ? diskFull : failureOf(error, executed)
    this.#failure = failure.code === 'disk-full' ? undefined : failure
    return failure
  }
}
