/**
 * One program that a member runs: buffers its output for a reader, and reports how it ended.
 *
 * It buffers a bounded part of the output and then stops reading, so a slow reader slows the program down instead of
 * using up memory. `program-table.ts` decides who may use it.
 */
import type { Address } from '../../base/identifiers.ts'
import type {
  ChildProcess,
  ExecutablePriority,
  ExitStatus,
  ProcessEvents,
  ProcessSpec,
  ProcessUsage,
  SignalName,
  TerminalSize,
} from '../../platform/processes.ts'
import { assert } from '../../base/assert.ts'
import { CardumenError } from '../../base/cardumen-error.ts'

export interface ProgramSpec extends ProcessSpec {
  readonly owner: Address
  readonly detached: boolean
}

/** Unread output. Beyond this size, the program's pipes are no longer read. */
export const outputBytesMax = 1_048_576
const outputBytesResume = 262_144

export interface OutputChunk {
  readonly stream: 'stdout' | 'stderr'
  readonly chunk: Uint8Array
}

export class RunningProgram implements ProcessEvents {
  readonly spec: ProgramSpec
  readonly startedMs: number
  readonly #onEnded: () => void
  readonly #output: OutputChunk[] = []
  #outputBytes = 0
  #child: ChildProcess | undefined
  #isPaused = false
  #isSuspended: boolean
  #awaitsStart: boolean
  #priority: ExecutablePriority | undefined
  #isRead = false
  #status: ExitStatus | undefined
  #failure: Error | undefined
  /** Resolved at every event, for callers that wait for output, for room in the input, or for the end. */
  #change = Promise.withResolvers<void>()
  #hasInputRoom = true
  #isReleased = false
  /** Set if the program was released while output was unread or still to come. */
  #isCutOff = false

  constructor(spec: ProgramSpec, startedMs: number, onEnded: () => void) {
    this.spec = spec
    this.startedMs = startedMs
    this.#onEnded = onEnded
    this.#isSuspended = this.#awaitsStart = spec.startsSuspended === true
  }

  begin(child: ChildProcess): void {
    this.#child = child
    if (this.#outputBytes > outputBytesMax) this.#pause()
  }

  get pid(): number {
    return this.#started().pid
  }

  get state(): 'running' | 'suspended' | 'ended' {
    if (this.#status !== undefined) return 'ended'
    return this.#isSuspended ? 'suspended' : 'running'
  }

  get priority(): ExecutablePriority {
    return this.#priority ?? this.spec.executable?.priority ?? 'normal'
  }

  /** Whether it was started suspended and has never been resumed. */
  get awaitsStart(): boolean {
    return this.#awaitsStart
  }

  get status(): ExitStatus | undefined {
    return this.#status
  }

  get usage(): ProcessUsage | undefined {
    return this.#started().usage?.()
  }

  /** Unread bytes of output. */
  get outputBytes(): number {
    return this.#outputBytes
  }

  /** Whether the output is being read or has an unread part. */
  get hasOutputLeft(): boolean {
    return this.#isRead || this.#output.length > 0
  }

  onOutput(stream: OutputChunk['stream'], chunk: Uint8Array): void {
    if (this.#isReleased) return
    this.#output.push({ stream, chunk })
    this.#outputBytes += chunk.length
    if (this.#outputBytes > outputBytesMax) this.#pause()
    this.#changed()
  }

  onInputDrain(): void {
    this.#hasInputRoom = true
    this.#changed()
  }

  onExit(status: ExitStatus, failure?: Error): void {
    this.#failure = failure
    this.#status = status
    this.#changed()
    this.#onEnded()
  }

  /** @throws CardumenError `try-again` while there is another reader; `process-unknown` if the rest is lost. */
  async *output(): AsyncGenerator<OutputChunk, void> {
    if (this.#isRead)
      throw new CardumenError('try-again', 'Another reader is already reading the output of this process.')
    this.#isRead = true
    try {
      for (;;) {
        const next = this.#output.shift()
        if (next !== undefined) {
          this.#outputBytes -= next.chunk.length
          if (this.#outputBytes < outputBytesResume) this.#resume()
          yield next
        } else if (this.#isCutOff) throw cutOff()
        else if (this.#status !== undefined) return
        else await this.#change.promise
      }
    } finally {
      this.#isRead = false
    }
  }

  async write(chunk: Uint8Array): Promise<void> {
    while (!this.#hasInputRoom && this.#status === undefined) await this.#change.promise
    if (this.#status !== undefined)
      throw new CardumenError('process-unknown', 'The process has ended and takes no more input.')
    this.#hasInputRoom = this.#started().writeInput(chunk)
  }

  endInput(): void {
    if (this.#status === undefined) this.#started().endInput()
  }

  closeOutput(stream: OutputChunk['stream']): void {
    if (this.#status === undefined) this.#started().closeOutput?.(stream)
  }

  signal(name: SignalName): void {
    if (this.#status !== undefined) return
    this.#started().signal(name)
    if (name === 'SIGSTOP' || name === 'SIGCONT') this.#isSuspended = name === 'SIGSTOP'
    if (name === 'SIGCONT') this.#awaitsStart = false
  }

  setPriority(priority: ExecutablePriority): void {
    if (this.#status !== undefined || priority === this.priority) return
    this.#started().setPriority?.(priority)
    this.#priority = priority
  }

  resize(size: TerminalSize): void {
    if (this.#status === undefined) this.#started().resize?.(size)
  }

  /** Like `wait`, for the caller. @throws CardumenError `changes-lost`. */
  async outcome(): Promise<ExitStatus> {
    while (this.#status === undefined) await this.#change.promise
    if (this.#failure !== undefined) throw this.#failure
    return this.#status
  }

  async wait(): Promise<ExitStatus> {
    while (this.#status === undefined) await this.#change.promise
    return this.#status
  }

  /** Kills the program if it is still running, and discards its output so that it can exit without a reader. */
  end(): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#isCutOff = this.#status === undefined || this.#output.length > 0
    this.signal('SIGKILL')
    this.#outputBytes = 0
    this.#output.length = 0
    this.#resume()
    this.#changed()
  }

  #pause(): void {
    if (this.#isPaused || this.#child === undefined) return
    this.#isPaused = true
    this.#child.pauseOutput()
  }

  #resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#child?.resumeOutput()
  }

  #changed(): void {
    const before = this.#change
    this.#change = Promise.withResolvers<void>()
    before.resolve()
  }

  #started(): ChildProcess {
    assert(this.#child !== undefined, 'a program is in the table once it has started')
    return this.#child
  }
}

function cutOff(): CardumenError {
  return new CardumenError('process-unknown', 'The process was removed before all of its output was read.', {
    executed: 'yes',
  })
}
