/**
 * Runs a function of a module in a process of its own, which shares no memory with others.
 *
 * The process is a Node of the same version. It imports the module, calls the function, and ends like any Node program
 * when nothing keeps it alive; `joinAsync` returns the function's result. An endless loop, a crash or running out of memory
 * harms no other process. The process does not outlive the one that started it, however that ends: one of its threads
 * watches a socket whose other end the parent holds (`parent-watch-main.ts`). The processes that it has started end
 * with it.
 *
 * A `Process` object can be used only in the thread that created it; it cannot be passed to other threads or processes.
 */
import type { ChildProcess } from 'node:child_process'
import type { Socket } from 'node:net'
import process from 'node:process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { checkOptionNames } from '../../base/option-checks.ts'
import { safeText } from '../../base/safe-text.ts'
import { compileCacheFolder } from '../../os/compile-cache.ts'
import { findPreloadsOfEnvironment, inheritedArguments } from '../../os/node-arguments.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type AsyncWaitOptions, checkWaitOptions } from '../waiting/wait-options.ts'
import { within } from './deadline.ts'
import { unpackNow } from '../sending/arguments.ts'
import { failureOf } from '../sending/function-outcome.ts'
import { type Output, OutputReader, type ProgressOptions } from '../sending/function-output.ts'
import { exportShared, packForProcess } from './process-arguments.ts'
import { endOf, type Exit, startChild, type StartedChild, wayOf } from './run-program.ts'
import { MessageReader, type Notice, type Order, writeMessage } from './process-messages.ts'
import { packError, unpackError } from '../../base/codec/tagged.ts'
import { ownNode } from '../../os/own-node.ts'

/** The options of a `Process`. */
export interface ProcessOptions extends ProgressOptions {
  /** Shown in `currentProcess().name`, in errors, and in the operating system's list of processes. */
  readonly name?: string
  /**
   * Plain data is copied. Locks and similar objects remain shared: they live in this process and can be used in the new
   * one.
   */
  readonly args?: readonly unknown[]
  /** If true, the parent does not wait for this process, but ends it when it ends itself. */
  readonly daemon?: boolean
  /** Variables added to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>
  readonly workingFolder?: string
}

let startedCount = 0

/** Runs a function of a module in a process of its own. */
export class Process<Result = unknown> {
  readonly name: string
  readonly daemon: boolean
  #order: Order
  readonly #output: OutputReader
  readonly #env: Readonly<Record<string, string>>
  readonly #workingFolder: string | undefined
  readonly #ended = Promise.withResolvers<void>()
  #child: ChildProcess | undefined
  #lastWord: Notice | undefined
  #exit: Exit | undefined
  #joining = 0
  #isEndWanted = false

  /**
   * Creates the process object without starting anything.
   * @param module - its URL or path, such as `new URL('./work.ts', import.meta.url)`.
   * @param functionName - the export to call; it may be async.
   * @throws CardumenError `cannot-travel` for arguments that cannot be copied to another process.
   */
  constructor(module: URL | string, functionName: string, options: ProcessOptions = {}) {
    checkOptionNames('Process', options, ['name', 'args', 'daemon', 'env', 'workingFolder', 'onProgress'])
    this.name = options.name ?? `process ${++startedCount}`
    this.daemon = options.daemon ?? false
    const args = packForProcess(options.args ?? [], functionName)
    this.#order = {
      name: this.name,
      module: addressOf(module),
      functionName,
      args,
      wanted: options.onProgress && 'progress',
    }
    this.#output = new OutputReader(options, () => this.kill())
    this.#env = options.env ?? {}
    this.#workingFolder = options.workingFolder
  }

  /**
   * Returns when the operating system has created the process. If the function cannot be found, `joinAsync` throws.
   * @throws CardumenError `thread-state` if it has already been started, `process-failed` if it cannot be,
   * `option-invalid`, `too-large`
   */
  start(): void {
    if (this.#child !== undefined)
      throw new CardumenError('thread-state', `${this.#title} has already been started.`, {
        hint: 'A Process runs only once, started by start() or by a loop over it: create another one.',
      })
    const order = this.#order.args.shared.length === 0 ? writeMessage(this.#order, 'The arguments') : undefined
    const started = this.#spawned()
    const { child } = started
    child.on('error', () => undefined)
    if (child.pid === undefined) throw this.#unstartable()
    this.#child = child
    if (this.daemon) child.unref()
    void this.#follow(started, order)
  }

  /**
   * Starts the process, and yields the items of its generator function. Leaving the loop closes the generator.
   * @throws CardumenError as `start` and `joinAsync` do
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Result, unknown, void> {
    if (this.#child === undefined) this.#order = { ...this.#order, wanted: 'items' }
    this.start()
    return yield* this.#output.items(this.joinAsync()) as AsyncGenerator<Result, unknown>
  }

  /** Undefined before the start. */
  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Undefined until the process has ended. If a signal ended it, this is the negated number of the signal. */
  get exitCode(): number | undefined {
    return this.#exit?.exitCode
  }

  /** The signal that ended the process, if any. */
  get signal(): string | undefined {
    return this.#exit?.signal
  }

  get isAlive(): boolean {
    return this.#child !== undefined && this.#exit === undefined
  }

  /**
   * Waits until the process has ended, and returns the result of its function.
   * @throws CardumenError `thread-failed` (the function threw; see `cause`), `thread-exited` (it ended in another way),
   * `module-failed`, `function-unknown`, `cannot-travel` (its result), `timed-out` and `cancelled` (the process
   * continues), `thread-state` (not started)
   */
  async joinAsync(options: AsyncWaitOptions = {}): Promise<Result> {
    checkWaitOptions(options)
    const child = this.#child
    if (child === undefined) throw new CardumenError('thread-state', `${this.#title} was not started.`)
    this.#joining++
    if (this.#exit === undefined) child.ref()
    try {
      await within(() => this.#ended.promise, `${this.#title} to end`, options)
      return this.#outcome()
    } finally {
      if (--this.#joining === 0 && this.daemon) child.unref()
    }
  }

  /** Asks the process to end (SIGTERM). Does nothing if it has ended. */
  terminate(): void {
    this.#send('SIGTERM')
  }

  /** Ends the process (SIGKILL), even if it is stopped or does not respond. */
  kill(): void {
    this.#send('SIGKILL')
  }

  /** Ends the process if it is still running, and waits until it has ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child === undefined) return
    this.kill()
    await this.#ended.promise
  }

  get #title(): string {
    return `process "${this.name}"${this.pid === undefined ? '' : ` (pid ${this.pid})`}`
  }

  #spawned(): StartedChild {
    findPreloadsOfEnvironment()
    const main = fileURLToPath(siblingModule(import.meta.url, 'process-main'))
    return startChild(this.#title.slice(0, 200), ownNode(), [...inheritedArguments(), main, this.name], {
      // On Windows, a plain pipe cannot be written while a read waits.
      stdio: [
        'ignore',
        'inherit',
        'inherit',
        'pipe',
        'overlapped',
        ...(this.#order.wanted === 'items' ? ['pipe' as const] : []),
      ],
      endsItself: true,
      env: { NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? compileCacheFolder(), ...this.#env },
      cwd: this.#workingFolder,
    })
  }

  #send(signal: 'SIGTERM' | 'SIGKILL'): void {
    if (this.#child === undefined) throw new CardumenError('thread-state', `${this.#title} was not started.`)
    if (this.#exit !== undefined) return
    this.#isEndWanted = true
    this.#child.kill(signal)
  }

  #unstartable(): CardumenError {
    const where = this.#workingFolder === undefined ? '' : ` in ${this.#workingFolder}`
    return new CardumenError('process-failed', `${this.#title} could not be started${where}.`, {
      hint: 'Check that its working folder exists, and that the system has room for another process.',
    })
  }

  async #follow({ child, tree }: StartedChild, order: Buffer | undefined): Promise<void> {
    const [lifeline, channel] = [child.stdio[3] as Socket, child.stdio[4] as Socket]
    for (const socket of [lifeline, channel]) {
      socket.unref()
      // Whatever was still to be sent to a child that has ended is lost.
      socket.on('error', () => undefined)
    }
    if (order === undefined) void this.#exportAndOrder(child, channel)
    else channel.write(order)
    // Replies have their own socket: writing to a child that has ended destroys a socket, with its unread output.
    const replies = (child.stdio.at(5) as Socket | undefined)?.on('error', () => undefined).unref()
    this.#output.reply = (reply) => replies?.write(writeMessage(reply, 'A reply'))
    const heard = this.#listen(channel)
    const exit = await endOf(child)
    tree.end()
    channel.ref()
    await heard
    lifeline.destroy()
    replies?.destroy()
    this.#exit = exit
    this.#reportIfUnheard()
    this.#ended.resolve()
  }

  /** Makes this process the home of shared objects in the arguments, and then sends the order. */
  async #exportAndOrder(child: ChildProcess, channel: Socket): Promise<void> {
    try {
      const args = await exportShared(this.#order.args)
      channel.write(writeMessage({ ...this.#order, args }, 'The arguments'))
    } catch (error) {
      this.#lastWord = { kind: 'refused', error: packError(error) }
      child.kill('SIGKILL')
    }
  }

  /** Resolves when the child's end of the socket is closed, which happens at the latest when the child ends. */
  #listen(channel: Socket): Promise<void> {
    const reader = new MessageReader()
    channel.on('data', (chunk: Buffer) => {
      try {
        for (const message of reader.push(chunk) as (Notice | Output)[]) {
          if (message.kind === 'item' || message.kind === 'progress') this.#output.onOutput(message)
          else this.#lastWord = message as Notice
        }
      } catch (error) {
        channel.destroy(error as Error)
      }
    })
    return new Promise((settle) => channel.once('close', () => settle()))
  }

  #outcome(): Result {
    this.#output.close()
    const word = this.#lastWord
    if (word?.kind === 'returned') return unpackNow(word.value)[0] as Result
    if (word !== undefined) throw failureOf(this.#title, word.kind === 'refused' ? 'refused' : 'threw', word.error)
    const text = `${this.#title} ended ${wayOf(this.#exit as Exit)} before its function had returned.`
    throw new CardumenError('thread-exited', text, { executed: 'unknown' })
  }

  /**
   * Reports an error that would otherwise be lost because the process was not joined. The child itself reports uncaught
   * errors.
   */
  #reportIfUnheard(): void {
    const word = this.#lastWord
    if (this.#joining > 0 || this.#isEndWanted || (word?.kind !== 'threw' && word?.kind !== 'refused')) return
    const error = unpackError(word.error)
    process.stderr.write(
      `cardumen: ${this.#title} was not joined, and ended with an error:\n${safeText(error.stack || String(error))}\n`,
    )
  }
}

function addressOf(module: URL | string): string {
  return typeof module === 'string' && !URL.canParse(module) ? pathToFileURL(module).href : String(module)
}
