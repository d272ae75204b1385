/**
 * Runs programs of any kind: `run` waits for a program and returns its output, and `popen` starts one and returns its
 * pipes.
 *
 * No shell is involved: the command is the name or path of a program, and each argument is passed unchanged, whatever
 * it contains. A program that is killed, or whose parent is, takes the processes that it has started along. Those of a
 * program that ends by itself continue, as in a shell: starting a server may be all that it is for.
 */
import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process'
import type { Socket } from 'node:net'
import process from 'node:process'
import type { Readable, Writable } from 'node:stream'
import { checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { outputsRead } from '../../os/child-outputs.ts'
import { onChildExit, signalNumber } from '../../os/child-exit.ts'
import { ProcessTree } from '../../os/process-tree.ts'
import { leaveRemovedFolder } from '../../os/working-folder.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { type AsyncWaitOptions, checkWaitOptions, deadlineOf } from '../waiting/wait-options.ts'
import { within } from './deadline.ts'
import { lines } from './stream-lines.ts'

/** Where a program runs, and with which variables. */
export interface ProgramOptions {
  readonly workingFolder?: string
  /** Variables added to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>
}

/** The options of `popen`. */
export interface PopenOptions extends ProgramOptions {
  /**
   * Default for each stream: `pipe`. `inherit` shares the stream of this process; `ignore` connects the stream to
   * nothing.
   */
  readonly stdin?: StreamChoice
  readonly stdout?: StreamChoice
  readonly stderr?: StreamChoice
}

/** Where a standard stream of a program leads. */
export type StreamChoice = 'pipe' | 'inherit' | 'ignore'

/** How a program has ended. */
export interface Exit {
  /** If a signal ended the program, this is the negated number of the signal. */
  readonly exitCode: number
  readonly signal: string | undefined
}

export interface StartedChild {
  readonly child: ChildProcess
  /** The caller ends or releases it when the child has ended. */
  readonly tree: ProcessTree
}

/** The trees of running programs, which continue if this process exits in an orderly way. */
const running = new Set<ProcessTree>()
const releaseRunning = (): void => running.forEach((tree) => tree.release())
const runOptionNames = [
  'workingFolder',
  'env',
  'input',
  'output',
  'outputBytesMax',
  'timeoutMs',
  'signal',
  'check',
] as const

/** Starts the program without waiting for it to end. @throws CardumenError `process-failed`, `option-invalid` */
export function popen(command: string, args: readonly string[] = [], options: PopenOptions = {}): Program {
  checkOptionNames('popen', options, ['stdin', 'stdout', 'stderr', 'workingFolder', 'env'])
  const { stdin = 'pipe', stdout = 'pipe', stderr = 'pipe', workingFolder: cwd, env } = options
  return new Program(command, startChild(`"${command}"`, command, args, { stdio: [stdin, stdout, stderr], cwd, env }))
}

/**
 * @param title - describes the child in errors
 * @param options - `env` is added to the environment of this process
 * @throws CardumenError `process-failed`, `option-invalid`
 */
export function startChild(
  title: string,
  command: string,
  args: readonly string[],
  options: SpawnOptions & { readonly endsItself?: boolean },
): StartedChild {
  leaveRemovedFolder()
  const tree = new ProcessTree()
  try {
    const env = { ...process.env, ...options.env, ...tree.variables }
    const child = spawn(command, args, { ...options, env, windowsHide: true })
    if (child.pid === undefined) tree.release()
    else tree.setRoot({ pid: child.pid, isSessionLeader: false, endsItself: options.endsItself === true })
    return { child, tree }
  } catch (cause) {
    tree.release()
    if (cause instanceof Error && 'syscall' in cause) throw unstartable(title, cause)
    // There is a zero byte in an argument, the folder or the environment.
    const text = `${title} cannot be started with these options: ${messageOf(cause)}`
    throw new CardumenError('option-invalid', text, { cause })
  }
}

export function endOf(child: ChildProcess): Promise<Exit> {
  return new Promise((settle) =>
    onChildExit(child, ({ code, signal }) => settle({ exitCode: code ?? -signalNumber(signal ?? ''), signal })),
  )
}

export function wayOf({ exitCode, signal }: Exit): string {
  return signal === undefined ? `with exit code ${exitCode}` : `by ${signal}`
}

/** A program that was started. With `await using`, it is killed at the end of the block. */
export class Program {
  readonly #command: string
  readonly #child: ChildProcess
  readonly #tree: ProcessTree
  readonly #ended: Promise<Exit>
  #isEndWanted = false
  #exit: Exit | undefined
  #failure: CardumenError | undefined

  /** Created by `popen`. */
  constructor(command: string, { child, tree }: StartedChild) {
    this.#command = command
    this.#child = child
    this.#tree = tree
    this.#ended = this.#follow()
    this.#ended.catch(() => undefined)
    // A program may stop reading its input. Whatever was still to be sent is then lost, which is not an error here.
    child.stdin?.on('error', () => undefined)
  }

  /** Undefined if the program does not exist; `waitAsync` then throws. */
  get pid(): number | undefined {
    return this.#child.pid
  }

  /** @throws CardumenError `option-invalid` if the stream is not a pipe. */
  get stdin(): Writable {
    return this.#stream(this.#child.stdin, 'stdin')
  }

  /** Read this stream, or set it to `ignore`: a program blocks while its pipe is full. */
  get stdout(): Readable {
    return this.#stream(this.#child.stdout, 'stdout')
  }

  get stderr(): Readable {
    return this.#stream(this.#child.stderr, 'stderr')
  }

  /** Yields the program's stdout line by line. */
  lines(): AsyncGenerator<string, undefined> {
    return lines(this.stdout)
  }

  /**
   * Waits until the program has ended. If the wait ends early, the program continues.
   * @throws CardumenError `process-failed` (there is no such program), `timed-out`, `cancelled`
   */
  async waitAsync(options: AsyncWaitOptions = {}): Promise<Exit> {
    checkWaitOptions(options)
    return await within(() => this.#ended, `${this.#title} to end`, options)
  }

  /** Returns how the program ended, or undefined while it runs. @throws CardumenError `process-failed` */
  poll(): Exit | undefined {
    if (this.#failure !== undefined) throw this.#failure
    return this.#exit
  }

  /** Asks the program to end (SIGTERM). When it has, the processes that it has left are killed. */
  terminate(): void {
    this.#isEndWanted = true
    this.#child.kill('SIGTERM')
  }

  /** Ends the program, and the processes that it has started (SIGKILL). Does nothing if it has ended. */
  kill(): void {
    this.#isEndWanted = true
    // On Windows, Node reports the signal only if it was sent through the child's object.
    if (running.has(this.#tree) && process.platform !== 'win32') this.#tree.signal('SIGKILL')
    else this.#child.kill('SIGKILL')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill()
    await this.#ended.catch(() => undefined)
    for (const stream of [this.#child.stdin, this.#child.stdout, this.#child.stderr]) stream?.destroy()
  }

  get #title(): string {
    return `"${this.#command}"${this.pid === undefined ? '' : ` (pid ${this.pid})`}`
  }

  #stream<Stream>(stream: Stream | null, name: string): Stream {
    if (stream !== null) return stream
    throw new CardumenError('option-invalid', `${name} of ${this.#title} is not a pipe.`, {
      hint: `Leave out the option ${name}, or set it to "pipe".`,
    })
  }

  #follow(): Promise<Exit> {
    return new Promise((settle, fail) => {
      this.#child.once('error', (cause) => {
        if (this.#child.pid !== undefined) return
        this.#failure = unstartable(this.#title, cause)
        fail(this.#failure)
      })
      if (this.#child.pid === undefined) return
      if (running.add(this.#tree).size === 1) process.on('exit', releaseRunning)
      void endOf(this.#child).then((exit) => {
        running.delete(this.#tree)
        if (running.size === 0) process.off('exit', releaseRunning)
        if (this.#isEndWanted || exit.signal !== undefined) this.#tree.end()
        else this.#tree.release()
        settle((this.#exit = exit))
      })
    })
  }
}

function unstartable(title: string, cause: Error): CardumenError {
  const code = 'code' in cause ? cause.code : undefined
  const why =
    code === 'ENOENT'
      ? 'there is no such program, or its working folder does not exist'
      : code === 'EACCES'
        ? 'it may not be executed'
        : cause.message
  return new CardumenError('process-failed', `${title} could not be started: ${why}.`, {
    cause,
    hint: 'Use the name of a program on the PATH, or the path of a program. No shell is involved; to use one, run "sh" with "-c".',
  })
}

/** The options of `run`. */
export interface RunOptions extends ProgramOptions {
  /** Sent to the program's stdin. By default, stdin is empty. */
  readonly input?: string | Uint8Array
  /**
   * `inherit`: the program writes to the stdout and stderr of this process, and the result contains no output. Default:
   * `text`.
   */
  readonly output?: 'text' | 'bytes' | 'inherit'
  /** Limit for stdout and for stderr. A program that exceeds it is killed. */
  readonly outputBytesMax?: number
  /** The program is killed after this time. */
  readonly timeoutMs?: number
  /** Kills the program when it aborts. */
  readonly signal?: AbortSignal
  /** Whether an exit code other than 0 is an error. Default: false. */
  readonly check?: boolean
}

/** The exit and the output of a program that `run` has waited for. */
export interface RunResult<Output = string> extends Exit {
  readonly stdout: Output
  readonly stderr: Output
}

/** Default for `outputBytesMax`. */
const outputBytesMaxDefault = 16 * 1_048_576

/**
 * Runs the program and waits until it ends, but not for processes that it leaves running in the background.
 * @throws CardumenError `process-failed` (no such program), `program-failed` (with `check`), `timed-out` and
 * `cancelled` (it was killed), `too-large` (too much output; it was killed)
 */
export function run(
  command: string,
  args: readonly string[],
  options: RunOptions & { readonly output: 'bytes' },
): Promise<RunResult<Uint8Array>>
export function run(command: string, args?: readonly string[], options?: RunOptions): Promise<RunResult>
export async function run(
  command: string,
  args: readonly string[] = [],
  options: RunOptions = {},
): Promise<RunResult<string | Uint8Array>> {
  checkOptionNames('run', options, runOptionNames)
  checkOptionalNumber('outputBytesMax', options.outputBytesMax, { kind: 'count', allowsInfinity: true })
  const {
    output = 'text',
    input,
    check = false,
    signal,
    outputBytesMax = outputBytesMaxDefault,
    timeoutMs: _,
    ...rest
  } = options
  deadlineOf(options)
  if (signal?.aborted === true) throw new CardumenError('cancelled', `"${command}" was not started.`)
  const out = output === 'inherit' ? 'inherit' : 'pipe'
  const program = popen(command, args, {
    ...rest,
    stdin: input === undefined ? 'ignore' : 'pipe',
    stdout: out,
    stderr: out,
  })
  const outputs = output === 'inherit' ? [] : [program.stdout, program.stderr]
  const overflow = Promise.withResolvers<never>()
  const kept = outputs.map((stream) =>
    collect(stream, outputBytesMax, () => overflow.reject(tooLarge(command, outputBytesMax))),
  )
  let exit: Exit
  try {
    if (input !== undefined) program.stdin.end(input)
    const ended = outputsRead(outputs as Socket[], program.waitAsync()).then(() => program.waitAsync())
    const endedOrTooLarge = Promise.race([ended, overflow.promise])
    exit = await within(() => endedOrTooLarge, `"${command}" to end; it was killed`, options)
  } catch (error) {
    await program[Symbol.asyncDispose]()
    throw error
  }
  // Its stdout and stderr stay open for programs that it left running in the background.
  if (input !== undefined) program.stdin.destroy()
  const [stdout = Buffer.alloc(0), stderr = Buffer.alloc(0)] = kept.map((chunks) => Buffer.concat(chunks))
  if (check && exit.exitCode !== 0) throw failed(command, exit, stderr)
  return output === 'bytes'
    ? { ...exit, stdout, stderr }
    : { ...exit, stdout: stdout.toString(), stderr: stderr.toString() }
}

/** Returns a list that grows by the stream's chunks, up to `bytesMax`. */
function collect(stream: Readable, bytesMax: number, onOverflow: () => void): readonly Buffer[] {
  const chunks: Buffer[] = []
  let sizeBytes = 0
  stream.on('data', (chunk: Buffer) => {
    sizeBytes += chunk.length
    if (sizeBytes <= bytesMax) chunks.push(chunk)
    else onOverflow()
  })
  return chunks
}

function tooLarge(command: string, bytesMax: number): CardumenError {
  return new CardumenError('too-large', `"${command}" wrote more than ${bytesMax} bytes and was killed.`, {
    executed: 'yes',
    hint: 'Raise outputBytesMax, or use popen to read the output as it arrives.',
  })
}

/** Length of the last part of stderr that the error of a failed program includes, in characters. */
const stderrTailMax = 500

function failed(command: string, exit: Exit, stderr: Buffer): CardumenError {
  const said = stderr.toString().trim().slice(-stderrTailMax)
  return new CardumenError('program-failed', `"${command}" ended ${wayOf(exit)}${said === '' ? '.' : `: ${said}`}`, {
    executed: 'yes',
  })
}
