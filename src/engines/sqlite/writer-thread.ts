/**
 * The writer thread: it opens the state file, then commits the main thread's requests in groups, and takes care of leases.
 * A busy loop in the program does not delay it.
 *
 * It commits one group per turn of its event loop, so that messages and ticks are handled in between. Requests that arrive
 * during a commit form the next group: the slower the disk, the larger the groups.
 */
import { flushCompileCache } from 'node:module'
import { setPriority } from 'node:os'
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { ownIdentity } from '../../os/process-life.ts'
import type { Transaction } from '../../platform/engine.ts'
import { notConverted, systemFormat } from '../system-format.ts'
import {
  errorOf,
  type Failure,
  packAnswer,
  type Report,
  reportFromThread,
  type Request,
  type RequestedTask,
} from '../engine-thread.ts'
import { monotonicMs } from '../monotonic.ts'
import { unpackTransactions } from '../packed-transactions.ts'
import { StandingWrites } from '../standing-writes.ts'
import { fileCheckMs, groupBytesMax, groupRequestsMax, pollingTickMs, writerNiceness } from './sqlite-bounds.ts'
import { CommitBells } from './commit-bells.ts'
import { type Connection, openState, type OpenState } from './state-connection.ts'
import { Doorbell, listenToDoorbell } from './commit-doorbell.ts'
import { closeWithoutCopying, isFailedSyncMarked, markFailedSync, syncFailure } from './failed-sync.ts'
import { LeaseWatch } from './lease-watch.ts'
import { Leases } from './sqlite-leases.ts'
import { closeLifeFile, openLifeFile } from '../life-file.ts'
import { formatOf } from './sqlite-schema.ts'
import { Room } from './disk-room.ts'
import { openFailureOf } from './sqlite-failure.ts'
import { makeStateFolder, stateFiles, type StateFiles } from './state-files.ts'
import { WriterPriority } from './writer-priority.ts'
import { type Task, Writer } from './writer.ts'

export interface WriterData {
  readonly folder: string
  readonly openWaitMs: number
}

/** Deno's `parentPort` is only an emitter of events: it can be neither read at once nor closed. */
const hasRealPort = typeof parentPort?.close === 'function'

class WriterThread {
  readonly #port: MessagePort
  readonly #connection: Connection
  readonly #writer: Writer
  readonly #leases: Leases
  readonly #leaseWatch: LeaseWatch
  readonly #priority: WriterPriority
  readonly #bells: CommitBells
  readonly #leaseBell: Doorbell
  readonly #stopListening: () => void
  readonly #lifeHandle: number
  readonly #files: StateFiles
  readonly #standing = new StandingWrites(
    (report) => this.#report(report),
    async (transaction) => this.#write(transaction),
    reportFromThread,
  )
  #fileCheckedMs = Number.NEGATIVE_INFINITY
  #ticker: NodeJS.Timeout | undefined
  /** Limited by how many requests the main thread may have unanswered. */
  #requested: RequestedTask[] = []
  /** The thread's own tasks; limited by the number of leases. */
  #own: Task[] = []
  /** This thread has committed since its last tick. */
  #hasOwnNews = false
  #isGroupDue = false
  #isClosing = false
  #isClosed = false

  constructor(port: MessagePort, { connection, systemId }: OpenState, files: StateFiles) {
    this.#port = port
    this.#connection = connection
    this.#files = files
    this.#priority = new WriterPriority(files.writerPriority)
    this.#bells = new CommitBells(connection)
    this.#leaseBell = new Doorbell(files.leaseBell)
    this.#lifeHandle = openLifeFile(files.folder)
    const own = { ...ownIdentity(), lifeHandle: this.#lifeHandle }
    this.#leases = new Leases(connection, own, (id) => this.#report({ kind: 'lease-ended', id }))
    this.#writer = new Writer(connection, this.#leases, this.#priority, this.#bells)
    this.#leaseWatch = new LeaseWatch(connection, this.#leases, () => this.#tick())
    this.#stopListening = listenToDoorbell(files.leaseBell, () => this.#tick(), pollingTickMs)
    port.on('message', (requests: readonly Request[]) => this.#onRequests(requests))
    this.#report({ kind: 'ready', systemId })
    this.#tick()
  }

  #onRequests(requests: readonly Request[]): void {
    for (const request of requests) {
      if (request.kind === 'suspect') this.#leaseWatch.suspect(request.id, (task) => this.#addOwn([task]))
      else if (request.kind === 'stand') this.#standing.onRequest(request)
      else if (request.kind === 'close') this.#isClosing = true
      else if (request.kind !== 'transactions') this.#requested.push(request)
      else
        for (const { transaction, sizeBytes } of unpackTransactions(request))
          this.#requested.push({ kind: 'transact', transaction, sizeBytes })
    }
    this.#scheduleGroup()
  }

  /** Runs at regular intervals, and immediately when leases have changed or a process may have died. */
  #tick(): void {
    if (this.#isClosed) return
    const checksFile = this.#takeFileCheck()
    if (checksFile && this.#connection.isLost()) return this.#giveUp(this.#connection.loss)
    if (isFailedSyncMarked(this.#files)) return this.#onFailedSync()
    const unreachable = this.#writer.catchUp()
    if (unreachable !== undefined) return this.#giveUp(unreachable)
    if (this.#leaseWatch.hasNews() || this.#hasOwnNews) this.#report({ kind: 'news' })
    this.#hasOwnNews = false
    const due = this.#leases.takeDue(monotonicMs())
    if (due.length > 0) this.#writer.renew(due)
    if (checksFile) this.#maintainFile()
    if (this.#hasFailed()) return
    const { failure } = this.#writer
    // Other processes may consider this one dead by now, and it cannot write to the file that it is alive.
    if (failure !== undefined && this.#leases.isOverdue(monotonicMs())) return this.#giveUp(failure)
    this.#addOwn(this.#leaseWatch.dueEndings())
    this.#scheduleTick()
  }

  #takeFileCheck(): boolean {
    const nowMs = monotonicMs()
    if (nowMs - this.#fileCheckedMs < fileCheckMs) return false
    this.#fileCheckedMs = nowMs
    return true
  }

  #maintainFile(): void {
    if (this.#writer.hasFailedSync) return
    this.#connection.locks.refresh()
    this.#writer.compact()
  }

  #scheduleTick(): void {
    clearTimeout(this.#ticker)
    const delayMs = this.#leaseWatch.nextTickMs()
    this.#connection.locks.marks?.beat(delayMs)
    this.#ticker = setTimeout(() => this.#tick(), delayMs)
  }

  #addOwn(tasks: readonly Task[]): void {
    this.#own.push(...tasks)
    if (tasks.length > 0) this.#scheduleGroup()
  }

  #scheduleGroup(): void {
    if (this.#isGroupDue) return
    this.#isGroupDue = true
    setImmediate(() => this.#onGroupDue())
  }

  #onGroupDue(): void {
    this.#isGroupDue = false
    if (this.#isClosed) return
    if (this.#own.length > 0) this.#commitOwn()
    if (this.#isClosed || this.#hasFailed()) return
    if (this.#requested.length > 0) this.#commitRequested()
    if (this.#hasFailed()) return
    if (this.#requested.length > 0 || this.#own.length > 0) this.#scheduleGroup()
    else if (this.#isClosing) this.#close()
  }

  #commitOwn(): void {
    const tasks = this.#own
    this.#own = []
    const { answers } = this.#writer.commit(tasks, () => [])
    this.#onLeasesChanged()
    // If one process died, another may have too: check immediately, but do not retry the same one in a loop.
    if (answers.every((answer) => answer.kind === 'done')) this.#tick()
  }

  /** @throws CardumenError what the commit has failed with. */
  #write(transaction: Transaction): void {
    if (this.#isClosed) return
    const { answers, changed } = this.#writer.commit([{ kind: 'transact', transaction, sizeBytes: 0 }], () => [])
    if (changed) this.#report({ kind: 'news' })
    if (!this.#hasFailed() && answers[0]?.kind === 'failed') throw errorOf(answers[0].failure)
  }

  #commitRequested(): void {
    const first = this.#takeGroup(groupRequestsMax, groupBytesMax)
    let taken: readonly RequestedTask[] = first
    const takeMore = (): readonly RequestedTask[] => {
      const more = this.#takeLate(first)
      taken = [...first, ...more]
      return more
    }
    const { changed } = this.#writer.commit(first, takeMore, (answers) =>
      this.#report({ kind: 'answers', answers: answers.map(packAnswer) }),
    )
    this.#hasOwnNews ||= changed
    if (taken.some((task) => task.kind === 'grant-lease' || task.kind === 'revoke-lease')) this.#onLeasesChanged()
  }

  #onLeasesChanged(): void {
    this.#leaseWatch.invalidate()
    this.#leaseBell.ring()
    // This engine's renewals may be due earlier than the next tick.
    this.#scheduleTick()
  }

  /** Takes the requests that arrived while waiting for the write lock, as far as they fit. */
  #takeLate(first: readonly RequestedTask[]): readonly RequestedTask[] {
    if (!hasRealPort) return []
    for (;;) {
      const late = receiveMessageOnPort(this.#port)
      if (late === undefined) break
      this.#onRequests(late.message as readonly Request[])
    }
    const takenBytes = first.reduce((sum, task) => sum + sizeOf(task), 0)
    return this.#takeGroup(groupRequestsMax - first.length, groupBytesMax - takenBytes)
  }

  /** Takes at least one task if any space is left, even if that task alone is too large. */
  #takeGroup(countMax: number, bytesMax: number): RequestedTask[] {
    if (bytesMax <= 0) return []
    let count = 0
    let bytes = 0
    for (const task of this.#requested) {
      bytes += sizeOf(task)
      if (count === countMax || (count > 0 && bytes > bytesMax)) break
      count++
    }
    return this.#requested.splice(0, count)
  }

  #close(): void {
    const revocations = this.#leases.heldIds.map((id): Task => ({ kind: 'revoke-lease', id }))
    if (revocations.length > 0) this.#writer.commit(revocations, () => [])
    // After a purge, no other process may be left to compact the file.
    if (!this.#connection.isLost()) this.#maintainFile()
    if (this.#hasFailed()) return
    this.#release()
  }

  /** True if the disk could not sync; the engine has then ended. */
  #hasFailed(): boolean {
    if (this.#writer.hasFailedSync) this.#onFailedSync()
    return this.#writer.hasFailedSync
  }

  #onFailedSync(): void {
    markFailedSync(this.#files)
    this.#leaseBell.ring()
    closeWithoutCopying(this.#connection.database, this.#files.database)
    this.#giveUp(syncFailure(this.#files.database))
  }

  /** The leases are not revoked, because nothing may be written to the file any more. */
  #giveUp(failure: Failure): void {
    this.#report({ kind: 'failed', failure })
    this.#release()
  }

  #release(): void {
    this.#isClosed = true
    clearTimeout(this.#ticker)
    this.#leaseWatch.close()
    this.#stopListening()
    this.#leaseBell.close()
    this.#bells.close()
    this.#priority.close()
    closeLifeFile(this.#lifeHandle)
    this.#connection.close()
    closePort(this.#port)
  }

  #report(report: Report): void {
    this.#port.postMessage(report)
  }
}

function closePort(port: MessagePort): void {
  if (hasRealPort) port.close()
  else port.unref()
}

function sizeOf(task: RequestedTask): number {
  return task.kind === 'transact' ? task.sizeBytes : 0
}

async function main(port: MessagePort, { folder, openWaitMs }: WriterData): Promise<void> {
  yieldToTheProgram()
  const files = stateFiles(folder)
  try {
    makeStateFolder(files)
    new Room(files.folder, files.ballast).makeRoomToOpen()
    const state = await openState(files, openWaitMs)
    if (formatOf(state.connection.database) < systemFormat) {
      state.connection.close()
      throw notConverted(files.folder)
    }
    new WriterThread(port, state, files)
    // Saves the next processes compiling this thread's code again. Does nothing if the compile cache is off; Deno has none.
    // Deno has no such function.
    flushCompileCache?.()
  } catch (error) {
    port.postMessage({ kind: 'failed', failure: openFailureOf(error, files.database) } satisfies Report)
    closePort(port)
  }
}

/** Gives the program's own thread priority when cores are scarce. Only on Linux does this affect one thread, not the process. */
function yieldToTheProgram(): void {
  if (process.platform !== 'linux') return
  try {
    setPriority(0, writerNiceness)
  } catch {
    // Not permitted here: the thread then just competes for the cores on equal terms.
  }
}

if (parentPort !== null) void main(parentPort, workerData as WriterData)
