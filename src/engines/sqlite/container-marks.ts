/**
 * Extends the outer locks (`outer-locks.ts`) and the detection of deaths to containers that share only the state folder.
 *
 * A POSIX lock in that folder would be lost together with SQLite's own. So each thread that uses the state has a small
 * file there, in which it marks the locks that it holds. It writes its mark before it reads the others, so of two that
 * compete, at least one sees the other.
 *
 * A mark counts for as long as its owner lives, which the kernel tells (`handle-lock.ts`). Asking is slow, so the times in
 * a file decide when to ask. Marks expire only where the kernel cannot be asked.
 */
import { existsSync, statSync, unlinkSync } from 'node:fs'
import { uptime } from 'node:os'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import type { ProcessIdentity } from '../../os/process-life.ts'
import { monotonicMs } from '../monotonic.ts'
import { pollingTickMs, tickMs } from './sqlite-bounds.ts'
import { isUnlocked } from './handle-lock.ts'
import { field, MarkFile, type MarkOwner, processNameOf, readMarks } from './mark-file.ts'

export type MarkName = 'write' | 'checkpoint' | 'closing'

/** The kernel is asked about an owner that is this late, and again at this interval. */
const suspectAfterMs = 200
const lockExpiryMs = 1_000
const presenceExpiryMs = 10_000
/** The file of a dead owner stays this long, so that its leases can be ended. */
const abandonedAfterMs = 60_000
/** Several heartbeats, and the second for which a virtual machine may cache a shared file. */
const otherKernelWaitMs = 4 * tickMs + 1_000

/** By state folder. The connections of a thread share one file. */
const opened = new Map<string, ContainerMarks>()

/** Where marks cannot be written or read, SQLite's own locks remain. */
export class ContainerMarks implements Disposable {
  readonly #stateFolder: string
  readonly #file: MarkFile
  /** The kernel's latest answer about each file. */
  readonly #answers = new Map<string, { readonly isDead: boolean; readonly atMs: number }>()
  readonly #connections = new Set<object>()
  #references = 0
  #sweptMs = Number.NEGATIVE_INFINITY

  /** Dispose of each result once. @param container - equal for processes that have the same outer locks. */
  static open(stateFolder: string, container: string): ContainerMarks {
    const marks = opened.getOrInsertComputed(stateFolder, () => new ContainerMarks(stateFolder, container))
    marks.#references++
    marks.beat(tickMs)
    marks.#file.createIfAbsent()
    return marks
  }

  private constructor(stateFolder: string, container: string) {
    this.#stateFolder = stateFolder
    this.#file = new MarkFile(stateFolder, container)
  }

  /** A heartbeat, which announces the next one. */
  beat(nextInMs: number): void {
    this.#file.write(field.dueMs, monotonicMs() + nextInMs)
  }

  set(name: MarkName, inode: number): void {
    this.#file.write(field[name], monotonicMs(), inode)
  }

  clear(name: MarkName): void {
    this.#file.write(field[name], 0)
  }

  isSetElsewhere(name: MarkName, inode: number): boolean {
    return this.#otherContainers().some((owner) => {
      const marks = readMarks(owner)
      if (marks === undefined || marks[field[name]] === 0 || marks[field[name] + 1] !== inode) return false
      const heldMs = Math.abs(msSince(marks, field[name]))
      if (!this.#canAsk(marks)) return heldMs < lockExpiryMs
      return heldMs < suspectAfterMs || !this.#isDead(owner, suspectAfterMs)
    })
  }

  setPresent(connection: object, isPresent: boolean): void {
    if (isPresent) this.#connections.add(connection)
    else this.#connections.delete(connection)
    this.#file.write(field.connections, this.#connections.size)
  }

  isPresentElsewhere(): boolean {
    return this.#otherContainers().some((owner) => {
      const marks = readMarks(owner)
      if (marks === undefined || marks[field.connections] === 0) return false
      return this.#canAsk(marks) ? !this.#isDead(owner, 0) : Math.abs(msSince(marks, field.dueMs)) < presenceExpiryMs
    })
  }

  /** The processes that are certainly dead. Unless they are suspected, only those with a late heartbeat are checked. */
  deadAmong(holders: readonly ProcessIdentity[], { isSuspected = false } = {}): readonly ProcessIdentity[] {
    if (holders.length === 0) return []
    const threads = Map.groupBy(this.#file.others('threads'), (owner) => owner.processName)
    const hasEnded = (owner: MarkOwner): boolean => {
      const marks = readMarks(owner)
      if (marks === undefined || !this.#canAsk(marks)) return false
      if (isSuspected) return this.#isDead(owner, 0)
      return msSince(marks, field.dueMs) > suspectAfterMs && this.#isDead(owner, suspectAfterMs)
    }
    return holders.filter((holder) => threads.get(processNameOf(holder))?.every(hasEnded) === true)
  }

  /**
   * Two kernels share neither locks nor the log's index. Only its heartbeat tells another kernel from an earlier boot.
   * @throws CardumenError `state-in-use`
   */
  async refuseOtherKernels(): Promise<void> {
    const owners = this.#file.others('containers').filter((owner) => this.#isOfOtherKernel(owner))
    const recent = owners.filter((owner) => unchangedMs(owner) < 1_000 * (attempt(uptime) ?? Infinity))
    const first = recent.map((owner) => readMarks(owner)?.join())
    const deadlineMs = monotonicMs() + otherKernelWaitMs
    while (recent.some(({ path }) => existsSync(path)) && monotonicMs() < deadlineMs) {
      await new Promise((resolve) => setTimeout(resolve, pollingTickMs))
      this.beat(pollingTickMs)
      const live = recent.find((owner, index) => (readMarks(owner)?.join() ?? first[index]) !== first[index])
      if (live !== undefined) throw usedByOtherKernel(this.#stateFolder, live)
    }
    for (const { path } of owners) attempt(() => unlinkSync(path))
  }

  /** Replaces this thread's file if it was removed, and removes those of owners that are long gone. */
  maintain(): void {
    this.#file.createIfAbsent()
    if (monotonicMs() - this.#sweptMs < abandonedAfterMs) return
    this.#sweptMs = monotonicMs()
    for (const owner of this.#file.others('threads')) {
      if (unchangedMs(owner) < abandonedAfterMs) continue
      if (readMarks(owner)?.[field.isLocked] !== 1 || this.#isDead(owner, 0)) attempt(() => unlinkSync(owner.path))
    }
    this.#answers.clear()
  }

  [Symbol.dispose](): void {
    if (--this.#references > 0) return
    opened.delete(this.#stateFolder)
    this.#file.remove()
  }

  #otherContainers(): readonly MarkOwner[] {
    return this.#file.others('containers').filter(({ container }) => container !== this.#file.owner.container)
  }

  #isOfOtherKernel({ platform, bootId }: MarkOwner): boolean {
    const own = this.#file.owner
    return platform !== own.platform || (bootId !== own.bootId && bootId !== '' && own.bootId !== '')
  }

  #canAsk(marks: Float64Array): boolean {
    return marks[field.isLocked] === 1 && this.#file.isLocked
  }

  /** @param ageMsMax - how old the answer that the owner lives may be. */
  #isDead({ path }: MarkOwner, ageMsMax: number): boolean {
    const known = this.#answers.get(path)
    if (known !== undefined && (known.isDead || monotonicMs() - known.atMs < ageMsMax)) return known.isDead
    let isDead = isUnlocked(path)
    if (isDead && this.#file.isLocked && isUnlocked(this.#file.owner.path)) {
      // This file system grants every lock, so marks must expire instead.
      this.#file.write(field.isLocked, 0)
      isDead = false
    }
    this.#answers.set(path, { isDead, atMs: monotonicMs() })
    return isDead
  }
}

function msSince(marks: Float64Array, index: number): number {
  return monotonicMs() - (marks[index] ?? 0)
}

function unchangedMs({ path }: MarkOwner): number {
  return Date.now() - (attempt(() => statSync(path).mtimeMs) ?? 0)
}

function usedByOtherKernel(stateFolder: string, { platform }: MarkOwner): CardumenError {
  return new CardumenError(
    'state-in-use',
    `${stateFolder} is in use under another kernel (${platform}). SQLite's locks do not reach across machines, or into Docker's virtual machine.`,
    { hint: 'Run all members and commands on one side, for example with "docker compose exec". Or use PostgreSQL.' },
  )
}
