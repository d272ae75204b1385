/**
 * `Thread`: runs an exported function, or a class with `run`, in a thread of its own.
 *
 * An instance of a class cannot be sent to another thread, so a thread is given a module and the name of an export, and
 * creates the instance itself. The object here is only a handle: the thread's state is in shared memory, and the
 * service thread keeps its outcome. Handles can therefore be passed to other threads, and any number of threads can
 * join, any number of times.
 */
import { MessageChannel, MessagePort, type Transferable } from 'node:worker_threads'
import { checkCount, checkNumber, checkOptionNames, isDenseList } from '../../base/option-checks.ts'
import { moduleUrl } from '../../os/workers/program-module.ts'
import { leaveRemovedFolder } from '../../os/working-folder.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { WantedOutput } from '../../platform/workers.ts'
import { messageOf } from '../../base/thrown.ts'
import { adoptArena, arena } from '../memory/arena.ts'
import { party as partyWords, partyState, partyStateOf, partyWord, removeParty, self } from '../memory/parties.ts'
import { packArguments, type PackedArguments, unpackArguments, unpackNow } from '../sending/arguments.ts'
import { pack, type Packed, type Shareable, type Unpack } from '../sending/shareable.ts'
import { failureOf } from '../sending/function-outcome.ts'
import { OutputReader, type ProgressOptions } from '../sending/function-output.ts'
import { assertMayBlock, block, blockAsync, type Waiting } from '../waiting/block.ts'
import { isPartySuspended, pauseWhileSuspended, resumeParty, suspendParty } from '../waiting/suspension.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from '../waiting/wait-options.ts'
import { interruptParty } from '../waiting/wait-table.ts'
import { addThread, nextThreadId } from './current-thread.ts'
import { prepareToUnpack } from './own-line.ts'
import { askService, askServiceBlocking, canTransfer, tell, throwIfDead } from './service-client.ts'
import type { Outcome, ThreadKey, ThreadStart } from './thread-messages.ts'

/** The options of a `Thread`. */
export interface ThreadOptions extends ProgressOptions {
  /**
   * Shown in messages and by `cardumen threads`; at most 62 bytes are kept. Default: `thread-` and the thread's number.
   */
  readonly name?: string
  /** Plain data, buffers, shared memory, and shareable objects: locks, queues, other threads. */
  readonly args?: readonly unknown[]
  /** Objects in `args` that are moved to the thread instead of copied; they can no longer be used here. */
  readonly transfer?: readonly Transferable[]
  /** A daemon does not keep the process alive, and ends with it. Default false. */
  readonly daemon?: boolean
  /** Limit for the thread's own heap and buffers; a thread that uses more is ended. Default: Node's own limits. */
  readonly memoryMegabytesMax?: number
  /** Size of the thread's stack, which limits the depth of its calls: from 1 to 256. Default 4. */
  readonly stackMegabytes?: number
}

const stackMegabytesMax = 256

/** Identifies a thread that has been started, for a handle in another thread. */
interface StartedState extends ThreadKey {
  /**
   * The arena of the thread's process. Another process refuses the handle, since these numbers mean other threads
   * there.
   */
  readonly memory: SharedArrayBuffer
  readonly name: string
  readonly isDaemon: boolean
}

prepareToUnpack()

/** Runs a function of a module on a thread of its own. */
export class Thread<Result = unknown> implements Shareable {
  readonly name: string
  /** Number of the thread within this process; the main thread is 0. */
  readonly id: number
  readonly daemon: boolean
  readonly #module: string
  readonly #functionName: string
  readonly #options: ThreadOptions
  #key: ThreadKey | undefined
  #outcome: Outcome | undefined
  #output: OutputReader | undefined

  /**
   * Creates the thread without starting it; call `start` to run it.
   * @param module - its URL or absolute path: `new URL('./work.ts', import.meta.url)`.
   * @throws CardumenError `option-invalid`
   */
  constructor(module: URL | string, functionName: string, options?: ThreadOptions)
  constructor(module: URL | string, functionName: string, options: ThreadOptions = {}, started?: StartedState) {
    if (started === undefined) checkOptions(functionName, options)
    this.#module = started === undefined ? moduleUrl(module) : ''
    this.#functionName = functionName
    this.#options = options
    this.id = started?.id ?? nextThreadId()
    this.name = started?.name ?? options.name ?? `thread-${this.id}`
    this.daemon = started?.isDaemon ?? options.daemon ?? false
    this.#key = started
  }

  /** Creates a thread that runs `new ClassName(...args).run()`. The instance is created in the new thread. */
  static of<Result = unknown>(module: URL | string, className: string, options?: ThreadOptions): Thread<Result> {
    return new Thread<Result>(module, className, options)
  }

  /** Blocks the calling thread while it is suspended. Call it in long computations, which have no wait to stop at. */
  static pauseIfSuspended(): void {
    pauseWhileSuspended(self())
  }

  /**
   * Returns immediately. If the module or the function does not exist, `join` throws, and the error is printed.
   * @throws CardumenError `thread-state` if the thread has already been started or the process may not start any,
   * `cannot-travel`, `capacity-reached`
   */
  start(): void {
    this.#start(this.#options.onProgress && 'progress')
  }

  /**
   * Starts the thread, and yields the items of its generator function. Leaving the loop closes the generator.
   * @throws CardumenError as `start` and `joinAsync` do
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Result, unknown, void> {
    this.#start('items')
    return yield* this.#output?.items(this.joinAsync()) as AsyncGenerator<Result, unknown>
  }

  #start(wanted: WantedOutput | undefined): void {
    if (this.#key !== undefined)
      throw new CardumenError('thread-state', `${this.#text} has already been started.`, {
        hint: 'A Thread runs only once, started by start() or by a loop over it: create another one.',
      })
    throwIfDead()
    // The service thread starts the worker, but cannot change the folder.
    leaveRemovedFolder()
    const { args = [], memoryMegabytesMax, stackMegabytes } = this.#options
    this.#output = wanted && new OutputReader(this.#options, () => void this.terminate().catch(() => undefined))
    const ports = this.#output === undefined ? [] : [this.#output.openPort()]
    const transfer = [...(this.#options.transfer ?? []), ...ports]
    const carried = this.#carry(packArguments([...args, ...ports], { transfer }), transfer)
    const key = this.#enter()
    const start: ThreadStart = {
      ...key,
      name: this.name,
      isDaemon: this.daemon,
      module: this.#module,
      functionName: this.#functionName,
      memoryMegabytesMax,
      stackMegabytes,
      args: carried,
      wanted,
    }
    try {
      tell({ kind: 'start', start }, carried instanceof MessagePort ? [carried] : [])
    } catch (error) {
      removeParty(key.party)
      throw error
    }
    this.#key = key
    handles.register(this, key.id, this)
  }

  /** Whether the thread has been started and has not ended yet. */
  get isAlive(): boolean {
    return this.#key !== undefined && isRunning(this.#key)
  }

  /**
   * Blocks until the thread has ended, and returns the result of its function.
   * @throws CardumenError `thread-failed` (its cause is the error), `thread-exited`, `module-failed`,
   * `function-unknown`, `cannot-travel` (the result), `would-block`, `timed-out`, `interrupted`, `deadlock`,
   * `thread-state`
   */
  join(options?: WaitOptions): Result {
    checkWaitOptions(options)
    assertMayBlock(`Thread.join of "${this.name}"`, 'thread.joinAsync()')
    const key = this.#joinable()
    block(self(), this.#waiting(key), options)
    this.#outcome ??= askServiceBlocking('outcome', key.id) as Outcome
    return unpackNow(this.#returned(this.#outcome))[0] as Result
  }

  /**
   * Like `join`, for threads that must not block. `signal` ends the wait, not the thread.
   * @throws CardumenError also `cancelled`
   */
  async joinAsync(options?: AsyncWaitOptions): Promise<Result> {
    checkWaitOptions(options)
    const key = this.#joinable()
    await blockAsync(self(), this.#waiting(key), options)
    this.#outcome ??= (await askService('outcome', key.id)) as Outcome
    return (await unpackArguments(this.#returned(this.#outcome)))[0] as Result
  }

  /**
   * Ends the thread's current blocking wait with `interrupted`, or else its next one. Does nothing if the thread has
   * ended.
   */
  interrupt(): void {
    const key = this.#started()
    if (!isRunning(key)) return
    interruptParty(key.party)
  }

  /**
   * Makes the thread stop at the end of its current or next wait, or in `Thread.pauseIfSuspended`, until `resume`. It keeps
   * what it holds, including what that wait gave it. Returns immediately, and does nothing if the thread has ended.
   */
  suspend(): void {
    const key = this.#started()
    if (isRunning(key)) suspendParty(key.party, key.generation)
  }

  /** Lets the thread continue, however often it was suspended. Does nothing if it is not suspended. */
  resume(): void {
    const { party, generation } = this.#started()
    resumeParty(party, generation)
  }

  /** Whether the thread is alive and has been told to suspend. It may not have stopped yet. */
  get isSuspended(): boolean {
    return this.#key !== undefined && isPartySuspended(this.#key.party) && isRunning(this.#key)
  }

  /**
   * Ends the thread at whatever point it has reached, and resolves when it is gone. Threads that wait for something it
   * held are told so; the data that this protects may be half changed.
   */
  async terminate(): Promise<void> {
    const key = this.#started()
    // The thread that started it may have passed on this handle before the service received the start.
    while (isRunning(key)) {
      const isTerminated = await askService('terminate', key.id)
      if (isTerminated === true) return
    }
  }

  /** @throws CardumenError `thread-state` before `start` */
  [pack](): Packed {
    const { id, party, generation } = this.#started()
    handles.unregister(this)
    tell({ kind: 'keep', thread: id })
    const state: StartedState = {
      memory: arena().buffer,
      id,
      party,
      generation,
      name: this.name,
      isDaemon: this.daemon,
    }
    return { kind: 'thread', state }
  }

  #carry(packed: PackedArguments, transfer: readonly Transferable[]): ThreadStart['args'] {
    const isOverPort = canTransfer()
    try {
      if (isOverPort) return inPort(packed, transfer)
      if (transfer.length > 0) throw new TypeError('a worker that was not started as a Thread cannot transfer anything')
      return structuredClone(packed)
    } catch (cause) {
      if (cause instanceof CardumenError) throw cause
      const text = `The arguments of ${this.#text} cannot be sent to it: ${messageOf(cause)}`
      throw new CardumenError('cannot-travel', text, { cause })
    }
  }

  #enter(): ThreadKey {
    const party = addThread(this.name, this.id)
    return { id: this.id, party, generation: partyWord(party, partyWords.generation) }
  }

  #started(): ThreadKey {
    if (this.#key !== undefined) return this.#key
    throw new CardumenError('thread-state', `${this.#text} was not started.`, { hint: 'Call start() first.' })
  }

  /** @throws the error that joiners receive if the thread ended without a result. */
  #returned(outcome: Outcome): PackedArguments {
    this.#output?.close()
    // Unpacking changes the value, and every joiner gets a copy.
    if (outcome.kind === 'returned') return structuredClone(outcome.value)
    if (outcome.kind !== 'exited') throw failureOf(this.#text, outcome.kind, outcome.error)
    throw new CardumenError('thread-exited', `${this.#text} ${outcome.how}.`, { executed: 'unknown' })
  }

  #joinable(): ThreadKey {
    const key = this.#started()
    if (key.party === self() && isRunning(key))
      throw new CardumenError('thread-state', `${this.#text} cannot join itself.`)
    return key
  }

  #waiting(key: ThreadKey): Waiting {
    const attempt = (): boolean => {
      if (!isRunning(key)) return true
      throwIfDead()
      return false
    }
    return { primitive: 0, target: key.party, what: `the end of ${this.#text}`, attempt }
  }

  get #text(): string {
    return `thread "${this.name}"`
  }
}

/** Creates a handle in another thread from what `pack` returned. */
export const unpackThread: Unpack = (state: StartedState) => {
  adoptArena(state.memory)
  // The last parameter is not part of the public signature.
  return Reflect.construct(Thread, ['', '', {}, state]) as Thread
}

/** Once the only handle of a thread is collected, its outcome can no longer be asked for. */
const handles = new FinalizationRegistry<number>((thread) => tell({ kind: 'release', thread }))

function isRunning({ party, generation }: ThreadKey): boolean {
  const state = partyStateOf(party)
  return (
    (state === partyState.starting || state === partyState.running) &&
    partyWord(party, partyWords.generation) === generation
  )
}

function inPort(packed: PackedArguments, transfer: readonly Transferable[]): MessagePort {
  const { port1, port2 } = new MessageChannel()
  try {
    port1.postMessage(packed, transfer as Transferable[])
  } catch (error) {
    port1.close()
    throw error
  }
  port1.close()
  return port2
}

/** Checked at run time too, for programs without type checking: the error then appears where the mistake is. */
function checkOptions(functionName: unknown, options: ThreadOptions): void {
  checkOptionNames('Thread', options, [
    'name',
    'args',
    'transfer',
    'daemon',
    'memoryMegabytesMax',
    'stackMegabytes',
    'onProgress',
  ])
  const { name, args, transfer, memoryMegabytesMax, stackMegabytes } = options
  if (typeof functionName !== 'string')
    throw new CardumenError('option-invalid', 'A Thread needs the name of an exported function, as a string.', {
      hint: `A function itself cannot be sent to another thread: export it from a module and pass its name.`,
    })
  if (name !== undefined && typeof name !== 'string')
    throw new CardumenError('option-invalid', `The name of a Thread must be a string, not ${typeof name}.`)
  for (const [what, list] of Object.entries({ args, transfer }))
    if (list !== undefined && !isDenseList(list))
      throw new CardumenError('option-invalid', `${what} of a Thread must be an array without holes.`, {
        hint: `To pass named arguments, use one object: args: [{ … }].`,
      })
  if (stackMegabytes !== undefined) checkCount('stackMegabytes', stackMegabytes, 1, stackMegabytesMax)
  if (memoryMegabytesMax !== undefined)
    checkNumber('memoryMegabytesMax', memoryMegabytesMax, {
      kind: 'number',
      excludesLeast: true,
      allowsInfinity: true,
    })
}
