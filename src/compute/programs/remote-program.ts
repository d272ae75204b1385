/**
 * A program that runs on some member, as the member that started it sees it.
 *
 * Both outputs arrive in one stream. If an output is being read slowly, the program has to wait, as with a pipe. If
 * nothing is reading an output, its latest part is kept and the rest is dropped and counted, so that the
 * program never waits for a reader that does not exist. The standard output of an executable is a true pipe instead: it
 * loses nothing, and a reader that leaves early closes it.
 */
import { describeLoss } from '../../base/held-source.ts'
import { checkCount, checkOneOf, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import {
  type Submitter,
  type SystemFolder,
  executablePriorities,
  type ExecutablePriority,
  type ExitStatus,
  type ProcessUsage,
  type SignalName,
  type TerminalSize,
} from '../../platform/processes.ts'
import type { SlurmJob } from '../../platform/slurm-job.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import type { Client } from '../../kernel/service.ts'
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { MemberId } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import { type Asker, retryCall } from '../../core/store/retry.ts'
import type { BundleReference } from '../bundles/interface.ts'
import { inputBytesMax, type Process, terminalSideMax } from '../interface.ts'
import type { ProjectLocations } from './project-locations.ts'

export type ProcessClient = Client<(typeof Process)['operations']>
/** What is known about a remote program, with its exit once it has ended. */
export type ProcessInfo = Omit<Awaited<ReturnType<ProcessClient['info']>>, 'exit'> & {
  readonly exit: ExitStatus | undefined
}
/** What a program reads from its standard input. */
export type ProgramInput = string | Uint8Array | AsyncIterable<string | Uint8Array>

/** The options of `system.run`. */
export interface ProgramOptions {
  /**
   * A `user` process cannot join or open the engine, and inherits neither capabilities nor variables. It calls what it
   * was given through `userSystem()`. Default `system`.
   */
  readonly kind?: 'system' | 'user'
  readonly args?: readonly string[]
  /** Added to the variables of this process, which the program gets except for those that describe a host. */
  readonly env?: Readonly<Record<string, string>>
  /**
   * The only capabilities that the program starts with: its `system.environment`. Default: those that this process
   * started with. Include `root` if the program needs the directory.
   */
  readonly capabilities?: Readonly<Record<string, Capability>>
  /** Written to the program's input, which then ends. Left out: the input stays open for `write`. */
  readonly stdin?: ProgramInput
  /** A local path; default: the current folder. If it lies in a mount of the system, the program gets it on any host. */
  readonly workingFolder?: string
  /** A folder of `system.files` to work in, instead of `workingFolder`. A relative program is a file in it. */
  readonly systemFolder?: string | undefined
  /** The folder of the system, above the working folder, that a host without FUSE copies. Default: the working folder. */
  readonly copyFolder?: string | undefined
  /** Run on this member. Default: the one that suits best. */
  readonly on?: string
  /**
   * Kills the program when it aborts, even if its member cannot be reached for a while; `exit` resolves when the
   * program has ended.
   */
  readonly signal?: Signal
  /** If true, the program keeps running when this member is gone. Default false. */
  readonly detached?: boolean
  /**
   * The name, path or capability of a `FaultHandler`, which hears of the program's faults; null for none. Default: the
   * handler of this process.
   */
  readonly faultsTo?: string | Capability | null
  /** If false, it runs only on hosts that have this version of the module. Default true. */
  readonly sendCode?: boolean
  /** @internal Runs exactly this version, from `system.internals.compute.bundles.store`. */
  readonly bundle?: BundleReference
  /** @internal The process does not load its module until it is resumed. */
  readonly startsSuspended?: boolean
}

/** A misspelt kind must not start a system process. @throws CardumenError `option-invalid` */
export function checkKind({ kind = 'system', workingFolder, systemFolder, sendCode }: ProgramOptions): void {
  checkOneOf('kind', kind, ['system', 'user'])
  if (kind === 'system' || ((workingFolder ?? systemFolder) === undefined && sendCode !== false)) return
  const message = 'A user process runs in a copy of its module, so leave out workingFolder and sendCode.'
  throw new CardumenError('option-invalid', message)
}

/** @throws CardumenError `option-invalid` */
export function checkedSize(size: TerminalSize | null): TerminalSize {
  const { columns = 0, rows = 0 } = size ?? {}
  checkCount('The columns of a terminal', columns, 1, terminalSideMax)
  checkCount('The rows of a terminal', rows, 1, terminalSideMax)
  return { columns, rows }
}

/** `isExecutable`: its standard streams behave as in a pipeline. */
export type StreamOptions = Pick<ProgramOptions, 'stdin' | 'signal'> & { readonly isExecutable?: boolean }

/** The buffer limit of an output, whether it is read slowly or not at all. */
export const outputKeptBytesMax = 1_048_576
/** Calls that wait for the process to do something have no deadline. */
const waiting = { timeoutMs: Number.POSITIVE_INFINITY } as const
/** Signals that have the same effect however often they arrive. */
const repeatableSignals: ReadonlySet<SignalName> = new Set(['SIGKILL', 'SIGTERM'])

/** The standard output or standard error of a remote program. */
export class ProgramOutput implements AsyncIterable<Uint8Array> {
  /** Bytes that were dropped while nothing was reading. */
  droppedBytes = 0
  readonly #chunks: Uint8Array[] = []
  #keptBytes = 0
  #isRead = false
  #hasYielded = false
  #end: { readonly error: Error | undefined } | undefined
  #wake: (() => void)[] = []

  readonly #closePipe: (() => void) | undefined
  #isClosed = false
  #takesAll = false

  /** @param closePipe - makes this output a pipe, and is called if its reader leaves before the end. */
  constructor(closePipe?: () => void) {
    this.#closePipe = closePipe
  }

  /** Allows only one reader. Throws the error that broke the stream, for example `member-died`. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    this.#isRead = true
    try {
      while (!this.#isClosed) {
        const chunk = this.#chunks.shift()
        if (chunk !== undefined) {
          this.#keptBytes -= chunk.length
          this.#changed()
          this.#hasYielded = true
          yield chunk
        } else if (this.#end === undefined) await this.#change()
        else if (this.#end.error !== undefined) throw this.#end.error
        else return
      }
    } finally {
      this.#onReaderLeft()
    }
  }

  /** @internal */
  [describeLoss](): string | undefined {
    if (this.droppedBytes > 0) return `${this.droppedBytes} bytes of this output were dropped while nothing was reading`
    const isDrained = this.#hasYielded && this.#end !== undefined && this.#chunks.length === 0
    return this.#isClosed || isDrained ? 'this output has been read already' : undefined
  }

  /** The whole output, decoded as UTF-8. @throws CardumenError `output-refused` if it is not valid UTF-8. */
  async text(): Promise<string> {
    const chunks: Uint8Array[] = []
    for await (const chunk of this) chunks.push(chunk)
    const bytes = concatBytes(chunks)
    const text = fromUtf8(this.droppedBytes > 0 ? bytes.subarray(firstCharacterOf(bytes)) : bytes)
    if (text === undefined)
      throw new CardumenError('output-refused', 'The output of the program is not valid UTF-8.', { executed: 'yes' })
    return text
  }

  /** Adds output of the program. Resolves when there is room for more. */
  async push(chunk: Uint8Array): Promise<void> {
    if (this.#isClosed) return
    this.#chunks.push(chunk.slice())
    this.#keptBytes += chunk.length
    this.#changed()
    while (this.#keptBytes > outputKeptBytesMax && !this.#takesAll) {
      if (this.#isRead || this.#closePipe !== undefined) await this.#change()
      else this.#dropOldest()
    }
  }

  /**
   * @internal Lifts the buffer limit once the program has ended. The remaining output is bounded, and leaving it unread
   * would keep the program's member from closing.
   */
  takeRest(): void {
    this.#takesAll = true
    this.#changed()
  }

  finish(error: Error | undefined): void {
    this.#end ??= { error }
    this.#changed()
  }

  #onReaderLeft(): void {
    this.#isRead = false
    this.#changed()
    if (this.#closePipe === undefined || this.#end !== undefined) return
    this.#isClosed = true
    this.#chunks.length = 0
    this.#keptBytes = 0
    this.#closePipe()
  }

  #dropOldest(): void {
    const oldest = this.#chunks.shift()
    this.#keptBytes -= oldest?.length ?? 0
    this.droppedBytes += oldest?.length ?? 0
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#wake.push(resolve))
  }

  #changed(): void {
    const waiters = this.#wake
    this.#wake = []
    for (const wake of waiters) wake()
  }
}

/** The position of the first whole character, in bytes that may begin in the middle of one. */
function firstCharacterOf(bytes: Uint8Array): number {
  const start = bytes.findIndex((byte) => (byte & 0xc0) !== 0x80)
  return Math.max(0, start)
}

/** A program or executable that runs on some member, with its output and its exit. */
export class RemoteProgram {
  readonly capability: Capability
  readonly memberId: MemberId
  readonly stdout: ProgramOutput
  readonly stderr = new ProgramOutput()
  /**
   * The exit status. Rejects if it can no longer be known: the program's member died (`member-died`,
   * `address-unknown`), this member left, or the process was removed from the table (`process-unknown`). Keeps waiting
   * while the program's member is only unreachable. Rejects with `changes-lost` if its files could not be stored.
   */
  declare readonly exit: Promise<ExitStatus>
  readonly #exit: Promise<ExitStatus>
  readonly #process: ProcessClient
  readonly #asker: Asker
  /** Why the input broke off. */
  #inputFailure: { readonly error: unknown } | undefined

  /** Made by `system.run` and `system.exec`. */
  constructor(
    process: ProcessClient,
    of: { readonly capability: Capability; readonly memberId: MemberId },
    { stdin, signal, isExecutable = false }: StreamOptions,
    asker: Asker,
    onJoin?: (exit: Promise<unknown>) => void,
  ) {
    this.capability = of.capability
    this.memberId = of.memberId
    this.#process = process
    this.#asker = asker
    this.stdout = new ProgramOutput(isExecutable ? () => this.#closeStdout() : undefined)
    const exit = this.#awaitExit(signal, isExecutable)
    this.#exit = exit
    exit.catch(() => undefined)
    const get = (): Promise<ExitStatus> => {
      onJoin?.(exit)
      return exit
    }
    // A getter of the class would be lost in `{ ...program }`, and would fail behind a Proxy.
    Object.defineProperty(this, 'exit', { get, enumerable: true, configurable: true })
    void this.#readOutput()
    if (stdin === undefined) return
    this.#feed(stdin).catch((error: unknown) => {
      // Kill the program: ending its input normally would make the partial input look complete.
      this.#inputFailure = { error }
      this.kill('SIGKILL', waiting).catch(() => undefined)
    })
  }

  /** @internal Like `exit`, but the search for deadlocks does not count it as a wait. */
  get ended(): Promise<ExitStatus> {
    return this.#exit
  }

  /** @internal Waits for the end. */
  async usage(): Promise<ProcessUsage | undefined> {
    await this.#exit.catch(() => undefined)
    return await this.#process.usage(undefined)
  }

  info(): Promise<ProcessInfo> {
    // The schema fills in fields that were left out, as undefined.
    return this.#process.info(undefined) as Promise<ProcessInfo>
  }

  /** Resolves when the program has room for more. */
  async write(input: string | Uint8Array): Promise<void> {
    for (const chunk of chunksOf(input)) await this.#process.write({ chunk }, waiting)
  }

  endInput(): Promise<void> {
    return this.#process.endInput(undefined)
  }

  /** Changes the size of its terminal, which sends it SIGWINCH. Does nothing if it has none. */
  async resize(size: TerminalSize): Promise<void> {
    await this.#process.resize(checkedSize(size))
  }

  /** Suspends the program; it keeps its memory and uses no processor time. */
  suspend(): Promise<void> {
    return this.#process.signal({ name: 'SIGSTOP' })
  }

  resume(): Promise<void> {
    return this.#process.signal({ name: 'SIGCONT' })
  }

  /**
   * Changes its share of the processors when they are busy; `info` tells the current one. Does nothing if it has ended.
   * @throws CardumenError `option-invalid`; `process-failed` if its member lacks the privilege to raise a priority.
   */
  async setPriority(priority: ExecutablePriority): Promise<void> {
    checkOneOf('priority', priority, executablePriorities)
    await this.#process.setPriority({ priority })
  }

  /**
   * Resolves when the program got the signal or has ended. SIGKILL and SIGTERM are sent again until that is known, the
   * program's member is dead, or the time is up (default 30,000 ms); other signals are sent once.
   */
  async kill(name: SignalName = 'SIGKILL', options: { timeoutMs?: number | undefined } = {}): Promise<void> {
    checkOptionNames('kill', options, ['timeoutMs'])
    checkWait(options)
    const { timeoutMs = defaultTimeoutMs } = options
    if (!repeatableSignals.has(name)) return this.#process.signal({ name }, { timeoutMs })
    await retryCall(this.#asker, { mayRunTwice: true, timeoutMs }, (call) => this.#process.signal({ name }, call))
  }

  async #awaitExit(signal: Signal | undefined, isExecutable: boolean): Promise<ExitStatus> {
    // An error that permanently prevents the kill also makes `exit` reject, which reports it.
    const onAbort = (): void => void this.kill('SIGKILL', waiting).catch(() => undefined)
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true) onAbort()
    try {
      const {
        code,
        signal: endedBy,
        limit,
      } = await retryCall(this.#asker, { mayRunTwice: true }, (options) => this.#process.wait(undefined, options))
      if (isExecutable) this.stdout.takeRest()
      if (this.#inputFailure !== undefined && endedBy === 'SIGKILL') throw this.#inputFailure.error
      return { code, signal: endedBy, ...(limit !== undefined && { limit }) }
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }

  /** An error that prevents this also makes `exit` reject, unless the program has ended. */
  #closeStdout(): void {
    retryCall(this.#asker, { mayRunTwice: true }, (options) =>
      this.#process.closeOutput({ stream: 'stdout' }, options),
    ).catch(() => undefined)
  }

  async #readOutput(): Promise<void> {
    let failure: Error | undefined
    try {
      await retryCall(this.#asker, { mayRunTwice: false }, async (options) => {
        for await (const { stream, chunk } of this.#process.output(undefined, options)) await this[stream].push(chunk)
      })
    } catch (error) {
      failure =
        error instanceof Error ? error : new CardumenError('member-died', String(error), { executed: 'unknown' })
    }
    this.stdout.finish(failure)
    this.stderr.finish(failure)
  }

  async #feed(input: ProgramInput): Promise<void> {
    for await (const piece of typeof input === 'string' || input instanceof Uint8Array ? [input] : input) {
      try {
        await this.#feedOne(piece)
      } catch (error) {
        // A program may end without reading all of its input.
        if (isCardumenError(error, 'process-unknown')) return
        throw error
      }
    }
    await retryCall(this.#asker, { mayRunTwice: true }, (options) => this.#process.endInput(undefined, options)).catch(
      recoverWith(undefined, 'process-unknown'),
    )
  }

  /** Sends the chunks one after another, so that none overtakes one that has to be sent again. */
  async #feedOne(input: string | Uint8Array): Promise<void> {
    for (const chunk of chunksOf(input))
      await retryCall(this.#asker, { mayRunTwice: false }, (options) => this.#process.write({ chunk }, options))
  }
}

function chunksOf(input: string | Uint8Array): readonly Uint8Array[] {
  const bytes = typeof input === 'string' ? toUtf8(input) : input
  const count = Math.ceil(bytes.length / inputBytesMax)
  return Array.from({ length: count }, (_, index) => bytes.subarray(index * inputBytesMax, (index + 1) * inputBytesMax))
}

/** The start of an executable, with all that depends on its caller's host. Any member can carry it out. */
export interface PortableExec {
  readonly file: string
  readonly options: ExecOptions & { readonly capabilities: Readonly<Record<string, Capability>> }
  readonly origin: {
    readonly host: string | undefined
    readonly folder: Omit<SystemFolder, 'callerMs'> | undefined
    /** Unset in older rows. */
    readonly submitter?: Submitter
    /** The paths in the caller's project, for other hosts. */
    readonly places: ProjectLocations | undefined
    /** Set if the script of a detached program was stored: its position in the command, and that word. */
    readonly script?: { readonly word: number; readonly path: string } | undefined
  }
  /** The stored text of that script. It is set only for the start. */
  readonly scriptBytes?: Uint8Array | undefined
}

/** The options of `system.exec`. */
export interface ExecOptions
  extends Omit<
    ProgramOptions,
    'kind' | 'on' | 'workingFolder' | 'detached' | 'sendCode' | 'bundle' | 'startsSuspended'
  > {
  /** Run on this host, or on this member. Default: the host that suits best. */
  readonly on?: string | undefined
  /** Run on a host with this architecture, as Node or `uname -m` names it. */
  readonly arch?: string | undefined
  /** Default: the project's folder, from which a relative path also starts; in a mount of the system, the current folder. */
  readonly workingFolder?: string | undefined
  /** @internal `workingFolder` is the caller's current folder, which nobody has named. */
  readonly isFolderImplied?: boolean | undefined
  /** @internal Set if it was written for Slurm. */
  readonly slurm?: SlurmJob | undefined
  /** Gives it a terminal of this size. All its output then arrives in `stdout`. */
  readonly terminal?: TerminalSize | undefined
  /** Its share of the processors when they are busy. Default `normal`. */
  readonly priority?: ExecutablePriority | undefined
  /** After this time it gets SIGTERM, and two seconds later SIGKILL. */
  readonly timeoutMs?: number | undefined
  /** It is killed when it and its children together have more resident memory than this. Shared pages count once. */
  readonly memoryMegabytesMax?: number | undefined
}
