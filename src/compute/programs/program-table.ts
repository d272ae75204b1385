/**
 * The programs that a member runs for others. Each is an object with a number.
 *
 * A program belongs to the member that started it and is killed when that member is gone, unless it was started
 * detached. Its output is buffered up to a limit, after which the program has to wait for a reader, as with any pipe.
 * Ended programs are kept for a while, so that callers can still get their exit status and the rest of their output.
 * Those without unread output are removed first. If one has to be removed with unread output, its reader gets an error,
 * because it would otherwise take the break for the end of the output.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Processes } from '../../platform/processes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { type ProgramSpec, RunningProgram } from './running-program.ts'

export const programsRunningMax = 256
/**
 * Ended programs that are kept although all their output was read. Beyond this number, the one that ended first is
 * removed.
 */
export const programsEndedMax = 64
/** Ended programs that are kept because their output has not been read completely. */
export const programsUnreadMax = 256
/** Total unread output of all ended programs. */
export const unreadBytesMax = 67_108_864
/** How long a program that starts suspended waits to be resumed. Its owner may never have got the answer to the start. */
export const reservationMsMax = 60_000

/** A program whose process is being started. */
interface Beginning {
  readonly spec: ProgramSpec
  isOwnerGone: boolean
}

export class ProgramTable {
  readonly #processes: Processes
  readonly #clock: Clock
  readonly #programs = new Map<number, RunningProgram>()
  #ended: number[] = []
  readonly #beginnings = new Set<Beginning>()
  #count = 0
  #isClosed = false

  constructor(processes: Processes, clock: Clock) {
    this.#processes = processes
    this.#clock = clock
  }

  /**
   * Starts a program. If it is no longer wanted by the time it runs, it is killed.
   * @param signal - the caller's signal.
   * @throws CardumenError `process-failed`; `try-again` over `programsRunningMax`; `cancelled`; `closed`.
   */
  async start(
    spec: ProgramSpec,
    signal: Signal,
  ): Promise<{ readonly number: number; readonly program: RunningProgram }> {
    if (this.runningCount >= programsRunningMax)
      throw new CardumenError('try-again', `This member already runs ${programsRunningMax} programs.`)
    const number = ++this.#count
    const program = new RunningProgram(spec, this.#clock.wallMs(), () => this.#onEnded(number))
    const isOwnerGone = await this.#begin(spec, program)
    if (this.#isClosed || isOwnerGone || signal.aborted) {
      program.end()
      const message = `${this.#isClosed ? 'The member closed' : 'The start was cancelled'}, and the program was killed as it started.`
      throw new CardumenError(this.#isClosed ? 'closed' : 'cancelled', message, { executed: 'yes' })
    }
    this.#programs.set(number, program)
    if (program.status !== undefined) this.#onEnded(number)
    if (program.awaitsStart) this.#clock.after(reservationMsMax, () => this.#expire(number), { background: true })
    return { number, program }
  }

  /** @throws CardumenError `process-unknown`. */
  get(number: number): RunningProgram {
    const program = this.#programs.get(number)
    if (program === undefined)
      throw new CardumenError('process-unknown', 'The process has ended and was removed, or never existed here.')
    return program
  }

  has(number: number): boolean {
    return this.#programs.has(number)
  }

  entries(): readonly (readonly [number: number, program: RunningProgram])[] {
    return [...this.#programs]
  }

  get runningCount(): number {
    return this.#programs.size - this.#ended.length + this.#beginnings.size
  }

  release(number: number): void {
    const program = this.#programs.get(number)
    program?.end()
    this.#programs.delete(number)
    this.#ended = this.#ended.filter((each) => each !== number)
  }

  onMemberLeft(address: Address): void {
    for (const beginning of this.#beginnings) if (isLeftBehind(beginning.spec, address)) beginning.isOwnerGone = true
    for (const [number, { spec }] of this.#programs) if (isLeftBehind(spec, address)) this.release(number)
  }

  close(): void {
    this.#isClosed = true
    for (const number of [...this.#programs.keys()]) this.release(number)
  }

  /** Returns true if the program's owner has left meanwhile. */
  async #begin(spec: ProgramSpec, program: RunningProgram): Promise<boolean> {
    const beginning: Beginning = { spec, isOwnerGone: false }
    this.#beginnings.add(beginning)
    try {
      program.begin(await this.#processes.start(spec, program))
    } finally {
      this.#beginnings.delete(beginning)
    }
    return beginning.isOwnerGone
  }

  #expire(number: number): void {
    if (this.#programs.get(number)?.awaitsStart === true) this.release(number)
  }

  #onEnded(number: number): void {
    if (!this.#programs.has(number) || this.#ended.includes(number)) return
    this.#ended.push(number)
    for (;;) {
      const dispensable = this.#dispensable()
      if (dispensable === undefined) return
      this.release(dispensable)
    }
  }

  /** Returns the ended program to remove next; undefined while there is room for all. */
  #dispensable(): number | undefined {
    const unread = this.#ended.filter((number) => this.get(number).hasOutputLeft)
    const unreadBytes = unread.reduce((sum, number) => sum + this.get(number).outputBytes, 0)
    if (unread.length > programsUnreadMax || unreadBytes > unreadBytesMax) return unread[0]
    if (this.#ended.length - unread.length <= programsEndedMax) return undefined
    return this.#ended.find((number) => !this.get(number).hasOutputLeft)
  }
}

function isLeftBehind(spec: ProgramSpec, gone: Address): boolean {
  return spec.owner === gone && !spec.detached
}
