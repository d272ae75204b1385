/**
 * The only code in this process that writes to the state file; it runs on the writer thread.
 *
 * It puts all pending tasks into one SQLite transaction, each with its own revision, and commits once with full sync:
 * this makes many durable writes per second possible. A task is answered only after the commit that contains it. If the
 * commit fails, every task in it fails with the same error. If the others have meanwhile switched to a copy of the file
 * that lacks the commit, the tasks are executed again there, and their conditions are checked again.
 */
import { chunksOf } from '../../base/chunks.ts'
import { applyTransaction, putsAnything } from '../../platform/apply-transaction.ts'
import type { LeaseId, Transaction } from '../../platform/engine.ts'
import { isSameProcess, type ProcessIdentity } from '../../os/process-life.ts'
import { realDateMs } from '../../os/own-reading.ts'
import { monotonicMs } from '../monotonic.ts'
import { type Answer, errorOf, type Failure, reportFromThread, type RequestedTask } from '../engine-thread.ts'
import {
  compactionSliceMs,
  erasureWaitMsMax,
  lockWaitMsMax,
  logFileWaitMsMax,
  rewrittenInMemoryBytesMax,
  stalledMs,
  switchHoldMs,
} from './sqlite-bounds.ts'
import type { CommitBells } from './commit-bells.ts'
import { Compaction, spaceOf } from './compaction.ts'
import type { Connection } from './state-connection.ts'
import { syncFailure } from './failed-sync.ts'
import type { Leases } from './sqlite-leases.ts'
import { LogFile } from './log-file.ts'
import { diskFull, failureOf, isBusy, isFailedSync, isInputOutput, refusal, unlessBusy } from './sqlite-failure.ts'
import { Rescue } from './rescue.ts'
import { reserveShareOf } from './disk-reserve.ts'
import { Room } from './disk-room.ts'
import { limitOf } from './runs/run-queries.ts'
import { needsRoom, RunWriter } from './runs/run-writer.ts'
import { Store } from './key-tables.ts'
import type { WriterPriority } from './writer-priority.ts'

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
  /** Whether keys, runs or queues changed. */
  readonly changed: boolean
}

type AnswerListener = (answers: readonly Answer[]) => void

const tooManyLeases = refusal('try-again', 'the system has too many leases')
const logInUse = refusal(
  'engine-failed',
  'another process keeps reading the log of the state file',
  'End that process, such as a backup or a shell of SQLite.',
)
const noRoomToRewrite = refusal(
  'disk-full',
  'the disk has no room to rewrite the state file',
  'Free twice the size of that file.',
)
const leaseLost = refusal('lease-lost', 'the lease has ended')

export class Writer {
  readonly #connection: Connection
  readonly #store: Store
  readonly #runs: RunWriter
  readonly #leases: Leases
  readonly #priority: WriterPriority
  readonly #bells: Pick<CommitBells, 'ring'> | undefined
  readonly #room: Room
  readonly #logFile: LogFile
  readonly #rescue: Rescue
  readonly #compaction: Compaction
  /** The connection's current mode; undefined if unknown. */
  #synchronous: Synchronous | undefined
  #hasFailedSync = false
  #hasWritten = false
  /** True from the first put that asks for the reserve, until there is room again. */
  #isUsingReserve = false
  #failure: Failure | undefined

  constructor(connection: Connection, leases: Leases, priority: WriterPriority, bells?: Pick<CommitBells, 'ring'>) {
    this.#bells = bells
    this.#connection = connection
    this.#store = new Store(connection)
    this.#runs = new RunWriter(connection, this.#store)
    this.#leases = leases
    this.#priority = priority
    this.#room = new Room(connection.files.folder, connection.files.ballast)
    this.#logFile = new LogFile(connection)
    this.#rescue = new Rescue(connection, leases.own, this.#room)
    this.#compaction = new Compaction(connection, this.#room)
  }

  /** Why the last commit failed, if the file itself was at fault, and not a full disk or another process. */
  get failure(): Failure | undefined {
    return this.#failure
  }

  /** After a failed sync, nothing may be written. */
  get hasFailedSync(): boolean {
    return this.#hasFailedSync
  }

  /**
   * Blocks until the commit is on disk. Never throws.
   * @param more - returns the tasks that arrived while waiting for the lock.
   * @param onAnswers - gets the answers before the log file is copied, which they need not wait for.
   */
  commit(first: readonly Task[], more: () => readonly Task[], onAnswers?: AnswerListener): Committed {
    return this.#commit(first, more, 'FULL', onAnswers)
  }

  /**
   * Like `commit`, but without sync: a renewal is irrelevant after a restart of the machine, and gets no revision.
   * The next synced commit writes it to disk.
   */
  renew(ids: readonly LeaseId[]): void {
    const tasks = ids.map((id): Task => ({ kind: 'renew-lease', id }))
    this.#commit(tasks, () => [], 'NORMAL')
  }

  /** Follows a switch to a copy, if there was one. Returns a failure if the copy cannot be used. */
  catchUp(): Failure | undefined {
    try {
      if (this.#connection.isSuperseded()) this.#follow()
    } catch (error) {
      if (!isBusy(error)) return failureOf(error, 'no')
    }
    return undefined
  }

  /** Does a part of the compaction that is due. Never throws; the next call continues. */
  compact(): void {
    const startedMs = monotonicMs()
    try {
      const nowMs = realDateMs()
      let isLeft = this.#compaction.isDue(nowMs)
      while (isLeft && monotonicMs() - startedMs < compactionSliceMs) {
        this.#setSynchronous('FULL')
        if (!this.#priority.take(() => this.#tryBegin(), logFileWaitMsMax)) return
        isLeft = this.#compaction.step(nowMs)
        this.#unlock()
        // The state file shrinks only when the log is copied to it.
        if (!isLeft || !this.#room.isEnough()) this.#priority.take(() => this.#logFile.tryEmpty(), logFileWaitMsMax)
        else this.#shortenLogFile()
        if (this.#hasFailedSync) return
      }
    } catch (error) {
      const failure = this.#rollBack(isBusy(error) ? lockHeld(undefined) : this.#explain(error, 'no'))
      if (failure.code === 'disk-full') this.#room.dropBallast()
      else if (!isBusy(error)) reportFromThread('compact the state file', errorOf(failure), [])
    }
  }

  #commit(
    first: readonly Task[],
    more: () => readonly Task[],
    synchronous: Synchronous,
    onAnswers?: AnswerListener,
  ): Committed {
    const startedMs = monotonicMs()
    const tasks = [...first]
    let outcome = this.#attempt(tasks, more, synchronous)
    // The failure has also emptied SQLite's log, which earlier removals may have filled.
    if (isDiskFull(outcome) && (this.#room.dropBallast() || this.#isUsingReserve || tasks.some(removesRuns)))
      outcome = this.#attempt(tasks, () => [], synchronous)
    if (isDiskFull(outcome) && tasks.some(removesRuns)) outcome = this.#commitLess(tasks) ?? outcome
    if ('code' in outcome) this.#warn(outcome)
    else if (outcome.answers.some((answer) => answer.kind === 'failed' && answer.failure === diskFull))
      this.#warn(diskFull)
    const committed = 'code' in outcome ? this.#fail(tasks, outcome) : this.#withHistoryForgotten(tasks, outcome)
    onAnswers?.(committed.answers)
    if (!('code' in outcome) && !this.#hasFailedSync) this.#shortenLogFile()
    const endedMs = monotonicMs()
    if (endedMs - startedMs > stalledMs) this.#leases.onStalled(endedMs)
    return committed
  }

  /** That work needs commits of its own, so it follows the commit of its group. */
  #withHistoryForgotten(tasks: readonly Task[], committed: Committed): Committed {
    if (!tasks.some(forgetsHistory)) return committed
    const failure = this.#forgetHistory(Math.max(...tasks.filter(forgetsHistory).map(({ upTo }) => upTo)))
    if (failure === undefined) return committed
    const answers = tasks.map((task, at) =>
      forgetsHistory(task) ? { kind: 'failed', failure } : committed.answers[at],
    )
    return { ...committed, answers: answers as Answer[] }
  }

  /** A copy of the state has only the rows, like a rewritten file, and takes a third of the writes. */
  #forgetHistory(upTo: number): Failure | undefined {
    try {
      for (let isLeft = true; isLeft;) {
        if (!this.#begin('FULL')) return lockHeld(this.#rescue.obstacle)
        isLeft = this.#compaction.trim(upTo)
        this.#unlock()
        this.#shortenLogFile()
      }
      const { usedBytes } = spaceOf(this.#connection)
      if (usedBytes > rewrittenInMemoryBytesMax && this.#hasLeftFile()) return undefined
      if (!this.#begin('FULL')) return lockHeld(this.#rescue.obstacle)
      const isRewritten = this.#compaction.rewrite()
      this.#unlock()
      if (!isRewritten) return noRoomToRewrite
      const isEmptied = this.#priority.take(() => this.#logFile.tryEmpty(), erasureWaitMsMax)
      return isEmptied || this.#hasLeftFile() ? undefined : logInUse
    } catch (error) {
      return this.#rollBack(isBusy(error) ? lockHeld(undefined) : this.#explain(error, 'no'))
    }
  }

  /** Continues in a copy of the state if it can. */
  #hasLeftFile(): boolean {
    const { path } = this.#connection
    this.#leaveLogFile(lockWaitMsMax)
    return this.catchUp() === undefined && this.#connection.path !== path
  }

  /** Each run has pages in several indexes, so the reserve of a full disk holds the removal of only a few hundred. */
  #commitLess(tasks: readonly Task[]): Committed | undefined {
    const commits = smallerGroupsOf(tasks).map((group) =>
      this.#hasFailedSync ? this.#fail(group, diskFull) : this.commit(group, () => []),
    )
    if (commits.length === 0) return undefined
    return { answers: commits.flatMap(({ answers }) => answers), changed: commits.some(({ changed }) => changed) }
  }

  /**
   * Logs a failure that a member's tasks would treat as an outage and retry silently. Before the first write, the
   * caller of `join` gets the failure instead.
   */
  #warn(failure: Failure): void {
    if (this.#hasWritten) reportFromThread('write to the state file', errorOf(failure), ['state-damaged'])
  }

  /** Adds the tasks from `more` to `tasks`. */
  #attempt(tasks: Task[], more: () => readonly Task[], synchronous: Synchronous): Committed | Failure {
    try {
      for (let isFirst = true; ; isFirst = false) {
        if (!this.#begin(synchronous)) return lockHeld(this.#rescue.obstacle)
        if (isFirst) tasks.push(...more())
        const outcome = this.#executeAll(tasks)
        if (outcome !== undefined) return outcome
      }
    } catch (error) {
      return this.#rollBack(this.#explain(error, 'no'))
    }
  }

  /** Waits for the write lock of the current generation. False if it did not get it in time. */
  #begin(synchronous: Synchronous): boolean {
    this.#rescue.onWaiting()
    return this.#priority.take(() => {
      if (this.#connection.isSuperseded() && this.#tryFollow() === undefined) return false
      this.#setSynchronous(synchronous)
      if (this.#tryBegin()) return true
      if (this.#rescue.isDue()) this.#rescue.attempt(() => this.#follow())
      return false
    }, lockWaitMsMax)
  }

  #follow(): number {
    const revision = this.#connection.follow()
    this.#synchronous = undefined
    this.#leases.onStalled(monotonicMs(), switchHoldMs)
    return revision
  }

  #tryFollow(): number | undefined {
    return unlessBusy(() => this.#follow())
  }

  /**
   * Whether the last commit is permanently part of the state. A commit without a revision cannot be recognised in a
   * copy, but is safe to repeat.
   */
  #isKept(changed: boolean): boolean {
    if (this.#connection.isCurrent()) return true
    let copied: number | undefined
    this.#priority.take(() => {
      copied = this.#tryFollow()
      return copied !== undefined
    }, lockWaitMsMax)
    copied ??= this.#follow()
    return changed && copied >= this.#store.revision
  }

  /** Called before every commit, so that each uses the right mode, whatever failed before. */
  #setSynchronous(synchronous: Synchronous): void {
    if (this.#synchronous === synchronous) return
    this.#synchronous = undefined
    this.#connection.database.exec(`PRAGMA synchronous = ${synchronous}`)
    this.#synchronous = synchronous
  }

  /** Undefined if the tasks have to be executed again. */
  #executeAll(tasks: readonly Task[]): Committed | Failure | undefined {
    // If other processes no longer share this connection's log index, this commit could overwrite their commits.
    if (this.#connection.isLost()) return this.#rollBack({ ...this.#connection.loss, executed: 'no' })
    const nowMs = monotonicMs()
    const hasRoom = this.#room.isEnough() || this.#room.canReuse(spaceOf(this.#connection).freeBytes)
    if (hasRoom) this.#isUsingReserve = false
    this.#store.begin()
    this.#runs.begin()
    const answers = tasks.map((task) => this.#applyTransaction(task, nowMs, hasRoom))
    const changed = this.#store.finish()
    const notices = this.#runs.finish()
    // After a long wait or a long task, a renewal of its own would queue behind processes that find the lease expired.
    const renewedMs = monotonicMs()
    const renewed = this.#leases.renewDue(renewedMs)
    try {
      this.#connection.statement('COMMIT').run()
      this.#unlock()
    } catch (error) {
      return this.#rollBack(this.#explain(error, 'unknown'))
    }
    try {
      if (!this.#isKept(changed)) return undefined
    } catch (error) {
      return { ...failureOf(error, 'unknown'), code: 'engine-failed', executed: 'unknown' }
    }
    if (this.#connection.isLost()) return this.#connection.loss
    this.#bells?.ring(this.#store.hasChangedKeys, notices)
    this.#failure = undefined
    this.#hasWritten ||= changed
    for (const id of renewed) this.#leases.onRenewed(id, renewedMs)
    tasks.forEach((task, index) => this.#onCommitted(task, answers[index], nowMs))
    return { answers, changed }
  }

  /** An error here does not affect the commit, which is already on disk. The next commit tries again. */
  #shortenLogFile(): void {
    try {
      // A log of the usual length would fill the reserve, and leave no room to copy it.
      if (this.#isUsingReserve && !this.#room.fitsBriefly(2 * this.#logFile.sizeBytes()))
        this.#priority.take(() => this.#logFile.tryEmpty(), logFileWaitMsMax)
      if (!this.#logFile.isLong()) return
      this.#logFile.copy()
      if (!this.#logFile.isTooLarge() || this.#priority.take(() => this.#logFile.tryEmpty(), logFileWaitMsMax)) return
      if (this.#logFile.isWorthLeaving()) this.#leaveLogFile()
    } catch (error) {
      this.#explain(error, 'no')
    }
  }

  /** Holds the write lock, so that the copy stays complete. */
  #leaveLogFile(waitMsMax: number = logFileWaitMsMax): void {
    if (!this.#priority.take(() => this.#tryBegin(), waitMsMax)) return
    this.#rescue.attempt(() => this.#follow())
    this.#unlock()
  }

  #applyTransaction(task: Task, nowMs: number, hasRoom: boolean): Answer {
    const store = this.#store
    switch (task.kind) {
      case 'transact':
        if (!hasRoom && !this.#fitsReserve(task.transaction)) return { kind: 'failed', failure: diskFull }
        return applyTransaction(
          task.transaction,
          store,
          (id) => this.#leases.row(id) !== undefined,
          task.transaction.runs && this.#runs.table,
        )
      case 'runs': {
        if (!hasRoom && needsRoom(task.request)) return { kind: 'failed', failure: diskFull }
        const before = store.revision
        const result = this.#runs.execute(task.request)
        return { kind: 'done', succeeded: true, wrote: store.revision > before, revision: store.revision, result }
      }
      case 'forget-history':
        return this.#done()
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

  #fitsReserve(transaction: Transaction): boolean {
    if (!putsAnything(transaction)) return true
    const share = reserveShareOf(transaction, (key) => this.#store.revisionOf(key) !== undefined)
    if (share !== 'none') this.#isUsingReserve = true
    return share === 'part' ? this.#room.fitsRemovals() : share === 'all'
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
    // Capturing the stack would be most of the cost of a refused attempt.
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    try {
      if (!this.#connection.locks.tryTake('write')) return false
      return unlessBusy(() => this.#connection.statement('BEGIN IMMEDIATE').run()) !== undefined
    } finally {
      Error.stackTraceLimit = stackTraceLimit
      if (!this.#connection.database.isTransaction) this.#unlock()
    }
  }

  /** Ends what `#tryBegin` began, and undoes it unless it was committed. */
  #unlock(): void {
    const { database, locks } = this.#connection
    try {
      if (database.isTransaction) database.exec('ROLLBACK')
    } finally {
      locks.release('write')
    }
  }

  #rollBack(failure: Failure): Failure {
    try {
      this.#unlock()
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
      this.#unlock()
    }
    this.#logFile.tryEmpty()
  }

  #explain(error: unknown, executed: 'no' | 'unknown'): Failure {
    if (isFailedSync(error)) {
      this.#hasFailedSync = true
      return syncFailure(this.#connection.files.database)
    }
    const failure = isInputOutput(error) && this.#room.isUsedUp() ? diskFull : failureOf(error, executed)
    this.#failure = failure.code === 'disk-full' ? undefined : failure
    return failure
  }
}

function isDiskFull(outcome: Committed | Failure): boolean {
  return 'code' in outcome && outcome.code === 'disk-full'
}

function forgetsHistory(task: Task): task is Extract<Task, { kind: 'forget-history' }> {
  return task.kind === 'forget-history'
}

function removesRuns(task: Task): boolean {
  if (task.kind === 'runs') return task.request.kind === 'remove-expired'
  return task.kind === 'transact' && (task.transaction.runs ?? []).some(({ removes }) => removes)
}

/** Empty if the work cannot be divided or reduced. */
function smallerGroupsOf(tasks: readonly Task[]): (readonly Task[])[] {
  if (tasks.length > 1) return chunksOf(tasks, Math.ceil(tasks.length / 2))
  const [task] = tasks
  if (task?.kind !== 'runs' || task.request.kind !== 'remove-expired' || task.request.runsMax < 2) return []
  return [[{ ...task, request: { ...task.request, runsMax: Math.floor(limitOf(task.request.runsMax) / 2) } }]]
}

function lockHeld(obstacle: string | undefined): Failure {
  const reason = obstacle === undefined ? '' : `, and the system cannot continue in a copy: ${obstacle}`
  const hint = 'If a process of the system is stopped, continue it ("kill -CONT") or end it.'
  return refusal('engine-failed', `another process held the state file for over ${lockWaitMsMax} ms${reason}`, hint)
}
