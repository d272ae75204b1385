/**
 * One virtual process: its input and output pipes, its signals and its exit.
 *
 * A stopped process has a suspended clock, so it continues only until it next waits. A program that awaits its writes
 * waits while a pipe is full. Output written before the process ended can still be read, and the exit is reported after
 * it, as with a real process.
 */
import type { Random } from '../../base/random.ts'
import type { Clock } from '../../platform/clock.ts'
import type { ChildProcess, ExitStatus, ProcessEvents, ProcessSpec, Relay } from '../../platform/processes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import { messageOf } from '../../base/thrown.ts'
import { userSystemOf } from '../../compute/user-processes/client.ts'
import type { UserSystem } from '../../compute/user-processes/interface.ts'
import { PartClock } from './part-clock.ts'

/** Programs by URL or by the end of their module's path. */
export type Programs = Readonly<Record<string, VirtualProgram>>

/** What a simulated program gets instead of `process`. */
export interface ProgramProcess {
  readonly pid: number
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingFolder: string | undefined
  /** The process's standard input, which can be read once. */
  readonly input: AsyncIterable<Uint8Array>
  /**
   * Resolves when there is room for more. A program that does not await this ends with an error at `outputHeldBytesMax`
   * unread bytes.
   */
  readonly writeOutput: (chunk: Uint8Array) => Promise<void>
  readonly writeError: (chunk: Uint8Array) => Promise<void>
  /** Stands still while the process is stopped, and ends with it. */
  readonly clock: Clock
  readonly random: Random
  /** Handles a signal, which then no longer ends the process. */
  readonly onSignal: (name: 'SIGTERM' | 'SIGINT', listener: () => void) => void
  /** In a user process, what `userSystem()` returns on a host. */
  readonly userSystem: UserSystem | undefined
}

/**
 * A program. It resolves to its exit code; if it throws, the error is written to its standard error and the exit code
 * is 1.
 */
export type VirtualProgram = (process: ProgramProcess) => Promise<number>

export interface VirtualProcessesOptions {
  /** The clock of the member's life; timers of a life that has ended never fire. */
  readonly clock: Clock
  readonly random: Random
  readonly programs: Programs
  /** Returns a process ID that is unique in the world. */
  nextPid(): number
}

/** The number of bytes in a pipe at which its writer should wait. */
export const pipeBytesMax = 65_536
/** How long it takes to empty a full pipe. Without this delay, a program that only writes would stop virtual time. */
const pipeDrainMs = 1
/**
 * The most unread output of a program that does not await its writes. Beyond it, the program ends with an uncaught
 * error.
 */
export const outputHeldBytesMax = 16_777_216

type SignalName = Parameters<ChildProcess['signal']>[0]

interface Output {
  readonly stream: 'stdout' | 'stderr'
  readonly chunk: Uint8Array
}

export class VirtualChild implements ChildProcess {
  readonly pid: number
  readonly #options: VirtualProcessesOptions
  readonly #spec: ProcessSpec
  readonly #events: ProcessEvents
  readonly #clock: PartClock
  readonly #listeners = new Map<SignalName, () => void>()
  #input: Uint8Array[] = []
  #inputBytes = 0
  #hasInputEnded = false
  #wakeReader: () => void = () => undefined
  #outputs: Output[] = []
  #outputBytes = 0
  #writers: (() => void)[] = []
  #isPaused = false
  #isDeliveryDue = false
  #status: ExitStatus | undefined
  #isExitTold = false

  constructor(pid: number, options: VirtualProcessesOptions, spec: ProcessSpec, events: ProcessEvents) {
    this.pid = pid
    this.#options = options
    this.#spec = spec
    this.#events = events
    this.#clock = new PartClock(options.clock, (error) => this.#crash(error))
  }

  begin(program: VirtualProgram): void {
    const timeoutMs = this.#spec.executable?.timeoutMs
    if (timeoutMs !== undefined)
      this.#clock.after(timeoutMs, () => this.#end({ code: undefined, signal: 'SIGTERM', limit: 'time' }))
    this.#clock.soon(() => void this.#run(program))
  }

  writeInput(chunk: Uint8Array): boolean {
    if (this.#status !== undefined || this.#hasInputEnded) return true
    this.#input.push(chunk.slice())
    this.#inputBytes += chunk.length
    this.#clock.soon(() => this.#wakeReader())
    return this.#inputBytes < pipeBytesMax
  }

  endInput(): void {
    this.#hasInputEnded = true
    this.#clock.soon(() => this.#wakeReader())
  }

  pauseOutput(): void {
    this.#isPaused = true
  }

  resumeOutput(): void {
    this.#isPaused = false
    this.#deliverSoon()
  }

  signal(name: SignalName): void {
    if (this.#status !== undefined) return
    if (name === 'SIGSTOP') this.#clock.suspend()
    else if (name === 'SIGCONT') this.#clock.resume()
    else if (name === 'SIGKILL') this.#end({ code: undefined, signal: name })
    // A stopped process receives other signals only after it continues.
    else this.#clock.soon(() => this.#onSignal(name))
  }

  async #run(program: VirtualProgram): Promise<void> {
    try {
      const code = await program(this.#surroundings())
      this.#whenRunning(() => this.#end({ code, signal: undefined }))
    } catch (error) {
      this.#crash(error)
    }
  }

  #surroundings(): ProgramProcess {
    const { args, env, workingFolder, relay } = this.#spec
    // A process that is stopped or has ended neither asks nor hears an answer.
    const running = (): Promise<void> => new Promise((resolve) => this.#clock.soon(resolve))
    const ask = async (request: Uint8Array, member: Relay): Promise<Uint8Array> => {
      await running()
      const answer = await member(request)
      await running()
      return answer
    }
    return {
      pid: this.pid,
      args,
      env,
      workingFolder,
      input: this.#readInput(),
      writeOutput: (chunk) => this.#write('stdout', chunk),
      writeError: (chunk) => this.#write('stderr', chunk),
      clock: this.#clock,
      random: this.#options.random,
      onSignal: (name, listener) => void this.#listeners.set(name, listener),
      userSystem: relay && userSystemOf((request) => ask(request, relay), env),
    }
  }

  #onSignal(name: SignalName): void {
    const listener = this.#listeners.get(name)
    if (listener === undefined) this.#end({ code: undefined, signal: name })
    else listener()
  }

  /** Ends the process as Node does after an uncaught error. */
  #crash(error: unknown): void {
    this.#whenRunning(() => {
      if (this.#status !== undefined) return
      this.#put('stderr', toUtf8(`Uncaught ${messageOf(error)}\n`))
      this.#end({ code: 1, signal: undefined })
    })
  }

  /** Acts once the process is running, since a promise may settle while it is stopped. */
  #whenRunning(act: () => void): void {
    if (this.#clock.isSuspended) this.#clock.soon(act)
    else act()
  }

  #end(status: ExitStatus): void {
    if (this.#status !== undefined) return
    this.#status = status
    this.#clock.end()
    this.#input = []
    this.#inputBytes = 0
    this.#writers = []
    this.#deliverSoon()
  }

  async *#readInput(): AsyncGenerator<Uint8Array, void> {
    for (;;) {
      const chunk = this.#input.shift()
      if (chunk !== undefined) {
        this.#noteRead(chunk.length)
        yield chunk
      } else if (this.#hasInputEnded) return
      else
        await new Promise<void>((resolve) => {
          this.#wakeReader = resolve
        })
    }
  }

  #noteRead(sizeBytes: number): void {
    const wasFull = this.#inputBytes >= pipeBytesMax
    this.#inputBytes -= sizeBytes
    if (wasFull && this.#inputBytes < pipeBytesMax) this.#options.clock.soon(() => this.#events.onInputDrain())
  }

  async #write(stream: Output['stream'], chunk: Uint8Array): Promise<void> {
    if (this.#status !== undefined) return
    if (this.#outputBytes + chunk.length > outputHeldBytesMax)
      return this.#crash(
        new CardumenError('too-large', `The process has more than ${outputHeldBytesMax} bytes of unread output.`),
      )
    this.#put(stream, chunk.slice())
    while (this.#outputBytes >= pipeBytesMax)
      await new Promise<void>((resolve) => {
        this.#writers.push(resolve)
      })
  }

  #put(stream: Output['stream'], chunk: Uint8Array): void {
    this.#outputs.push({ stream, chunk })
    this.#outputBytes += chunk.length
    this.#deliverSoon()
  }

  /** Uses the clock of the member's life, because pipes can still be read after their process has stopped or died. */
  #deliverSoon(): void {
    if (this.#isDeliveryDue || this.#isPaused) return
    this.#isDeliveryDue = true
    this.#options.clock.soon(() => this.#deliver())
  }

  #deliver(): void {
    this.#isDeliveryDue = false
    while (!this.#isPaused) {
      const output = this.#outputs.shift()
      if (output === undefined) break
      this.#outputBytes -= output.chunk.length
      this.#events.onOutput(output.stream, output.chunk)
    }
    if (this.#outputBytes < pipeBytesMax && this.#status === undefined) this.#letWritersGoOn()
    if (this.#status !== undefined && this.#outputs.length === 0 && !this.#isExitTold) {
      this.#isExitTold = true
      this.#events.onExit(this.#status)
    }
  }

  #letWritersGoOn(): void {
    const writers = this.#writers.splice(0)
    if (writers.length > 0) this.#clock.after(pipeDrainMs, () => writers.forEach((wake) => wake()))
  }
}
