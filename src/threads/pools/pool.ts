/**
 * A pool of threads that run the exported functions of one module.
 *
 * Tasks and results pass through shared memory (`task-board.ts`); messages carry only large values and errors. A task
 * waits in the pool until a slot is free, and then on the board until a thread takes it. Until then it can be
 * withdrawn; afterwards it may have run. So for every failure, the pool knows whether the function may have run.
 *
 * A pool keeps the process alive only while it has tasks. It does not retry a task whose thread died.
 */
import { setImmediate } from 'node:timers/promises'
import { checkList, checkOptionNames } from '../../base/option-checks.ts'
import { moduleUrl } from '../../os/workers/program-module.ts'
import type { WorkerEnd } from '../../os/workers/program-worker.ts'
import { CardumenError, type Executed, isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { iterable } from '../../base/generator-call.ts'
import { overtimeMs } from '../../platform/running-job.ts'
import type { WantedOutput } from '../../platform/workers.ts'
import { functionUnknown } from '../../base/module-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import { unpackError } from '../../base/codec/tagged.ts'
import { isOnlyValues, packArguments, type PackedArguments, unpackArguments } from '../sending/arguments.ts'
import { OutputReader } from '../sending/function-output.ts'
import { deadlineOf } from '../waiting/wait-options.ts'
import { copyOfArguments } from './argument-copy.ts'
import { type PoolFunctions, proxyOf } from './pool-functions.ts'
import type { FromThread } from './pool-messages.ts'
import { type PoolOptions, type PoolSettings, settingsOf, type TaskOptions } from './pool-options.ts'
import { PoolTask, TaskBacklog } from './pool-task.ts'
import { errorOfEnd, type PooledWorker } from './pooled-worker.ts'
import { ResultWatch, type ResultWatchEvents } from './result-watch.ts'
import { readValues, writeFunction, writeNothing, writeSerialized, writeWords } from './slot-values.ts'
import { kindOf, newBoardState, nothing, report, slotOf, TaskBoard, threadState } from './task-board.ts'
import { type RosterEvents, ThreadRoster } from './thread-roster.ts'

/** A pool's threads, and its tasks in each state. */
export interface PoolStatistics {
  readonly threads: number
  /** Tasks that a thread has begun. */
  readonly running: number
  /** Tasks that no thread has begun. */
  readonly waiting: number
  /** Tasks that ended with a result since the pool was created. */
  readonly succeeded: number
  /** Tasks that ended with an error, timed out or were cancelled. */
  readonly failed: number
  /** Threads that ended while they were needed. */
  readonly threadsLost: number
}

const noOptions: TaskOptions = {}
const taskOptionNames = ['timeoutMs', 'signal', 'transfer', 'onProgress'] as const

/** Keeps pools alive while they have tasks, since a caller may hold only the promise of a result. */
const poolsWithTasks = new Set<Pool>()
const lostPools = new FinalizationRegistry<readonly [ThreadRoster, ResultWatch]>(([roster, watch]) => {
  watch.close()
  void roster.close()
})

/** Runs the functions of a module as tasks on a set of threads. */
export class Pool implements AsyncDisposable {
  readonly #settings: PoolSettings
  readonly #module: string
  readonly #board: TaskBoard
  readonly #roster: ThreadRoster
  readonly #watch: ResultWatch
  readonly #backlog = new TaskBacklog()
  /** The task in each slot. A task that was given up keeps its slot until its thread reports. */
  readonly #tasks: (PoolTask | undefined)[]
  readonly #freeSlots: number[]
  /** The number of each export of the module. Undefined until a thread has loaded it. */
  #functions: ReadonlyMap<string, number> | undefined
  #generators: ReadonlySet<string> = new Set()
  #unfinished = 0
  #succeeded = 0
  #failed = 0
  #threadsLost = 0
  #isClosed = false
  /** Stays true while the pool drains, since the call of such a stream was accepted earlier. */
  #startsStreams = true
  #whenIdle: PromiseWithResolvers<void> | undefined

  /**
   * @param module - its URL or absolute path: `new URL('./work.ts', import.meta.url)`. Each thread loads its own copy.
   * @throws CardumenError `option-invalid`
   */
  constructor(module: URL | string, options: PoolOptions = {}) {
    this.#settings = settingsOf(options)
    this.#module = moduleUrl(module)
    const { slots, threadsMax } = this.#settings
    const state = newBoardState(slots, threadsMax)
    this.#board = new TaskBoard(state)
    this.#tasks = Array.from({ length: slots }, () => undefined)
    this.#freeSlots = Array.from({ length: slots }, (_, index) => slots - 1 - index)
    const events = Pool.#eventsFor(new WeakRef(this))
    this.#watch = new ResultWatch(this.#board, events)
    this.#roster = new ThreadRoster(this.#module, this.#settings, state, this.#board, events)
    lostPools.register(this, [this.#roster, this.#watch])
  }

  /** Threads and timers hold only a weak reference, so that an unreachable pool is collected and its threads end. */
  static #eventsFor(known: WeakRef<Pool>): RosterEvents & ResultWatchEvents {
    const ask = <Answer>(of: (pool: Pool) => Answer, otherwise: Answer): Answer => {
      const pool = known.deref()
      return pool === undefined ? otherwise : of(pool)
    }
    return {
      onMessage: (message) => ask((pool) => pool.#onMessage(message), undefined),
      onEnd: (thread, end) => ask((pool) => pool.#onEnd(thread, end), undefined),
      onStartsFailed: (error) => ask((pool) => pool.#onStartsFailed(error), undefined),
      unfinished: () => ask((pool) => pool.#unfinished, 0),
      hasTask: (thread) => ask((pool) => pool.#hasTask(thread), false),
      collect: () => ask((pool) => pool.#collect(), 0),
    }
  }

  /**
   * Runs an exported function in a thread, with copies of the arguments as they are now (structured clone; SharedArrayBuffers are shared).
   * Rejects with the function's error, or with a `CardumenError` whose `executed` says whether the function may have run.
   */
  run(name: string, ...args: readonly unknown[]): Promise<unknown> {
    return this.#submit(name, args, noOptions)
  }

  /** Like `run`, but with a deadline, a signal, or objects to transfer instead of copy. */
  with(options: TaskOptions): { run(name: string, ...args: readonly unknown[]): Promise<unknown> } {
    return { run: (name, ...args) => this.#submit(name, args, options) }
  }

  /** The module's functions with their own types: `const { double } = pool.functions<typeof import('./work.ts')>()`. */
  functions<Module extends object>(): PoolFunctions<Module> {
    return proxyOf<Module>((name, args, options) => this.#submit(name, args, options ?? noOptions))
  }

  statistics(): PoolStatistics {
    this.#collect()
    const running = this.#tasks.filter(
      (task) => task?.isDone === false && this.#board.takerOf(task.slot) !== nothing,
    ).length
    return {
      threads: this.#roster.size,
      running,
      waiting: this.#unfinished - running,
      succeeded: this.#succeeded,
      failed: this.#failed,
      threadsLost: this.#threadsLost,
    }
  }

  /** Accepts no more tasks, waits for the existing ones, and then ends the threads. */
  async close(): Promise<void> {
    this.#isClosed = true
    do {
      if (this.#unfinished > 0) await (this.#whenIdle ??= Promise.withResolvers<void>()).promise
      // A loop starts its stream a few microtasks after the call has resolved.
      if (this.#generators.size > 0) await setImmediate()
    } while (this.#unfinished > 0)
    this.#startsStreams = false
    await this.#roster.close()
    this.#watch.close()
  }

  /** Ends the threads immediately; unfinished tasks fail with `closed`. */
  async terminate(): Promise<void> {
    this.#isClosed = true
    this.#startsStreams = false
    this.#collect()
    for (const task of [...this.#backlog.all(), ...this.#tasks]) {
      if (task?.isDone === false) this.#giveUp(task, 'closed', 'The pool was terminated.')
    }
    await this.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  #submit(name: string, args: readonly unknown[], options: TaskOptions): Promise<unknown> {
    const hasProgress = options.onProgress !== undefined
    return iterable(hasProgress ? this.#withProgress(name, args, options) : this.#enqueue(name, args, options))
  }

  /** If the function turns out to be a generator, a second task needs the arguments. */
  async #withProgress(name: string, args: readonly unknown[], given: TaskOptions): Promise<unknown> {
    const refusal = this.#refusalOf({ name, options: given, wanted: 'progress' })
    if (refusal !== undefined) throw refusal
    checkList('transfer', given.transfer ?? [])
    const { values, transfer } = copyOfArguments({ values: args, transfer: given.transfer ?? [] })
    const options = { ...given, transfer }
    const value = await this.#withOutput(name, values, options, 'progress').result
    return this.#generators.has(name) ? this.#generator(name, values, options) : value
  }

  async *#generator(name: string, args: readonly unknown[], options: TaskOptions): AsyncGenerator<unknown, unknown> {
    const { reader, result } = this.#withOutput(name, args, options, 'items')
    return yield* reader.items(result, options.signal)
  }

  #withOutput(
    name: string,
    args: readonly unknown[],
    options: TaskOptions,
    wanted: WantedOutput,
  ): { readonly reader: OutputReader; readonly result: Promise<unknown> } {
    const killed = new AbortController()
    const reader = new OutputReader(options, () => killed.abort())
    const port = reader.openPort()
    const signal = options.signal === undefined ? killed.signal : AbortSignal.any([options.signal, killed.signal])
    const transfer = [...(options.transfer ?? []), port]
    const result = this.#enqueue(name, [...args, port], { ...options, signal, transfer }, wanted)
    return { reader, result: result.finally(() => reader.close()) }
  }

  #enqueue(name: string, args: readonly unknown[], options: TaskOptions, wanted?: WantedOutput): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (options !== noOptions) {
        checkOptionNames('with', options, taskOptionNames)
        deadlineOf(options)
        if (options.transfer !== undefined) checkList('transfer', options.transfer)
      }
      const task = new PoolTask(name, args, options, resolve)
      task.wanted = wanted
      const refusal = this.#refusalOf(task)
      if (refusal !== undefined) return reject(refusal)
      const functions = this.#freeSlots.length > 0 && this.#backlog.size === 0 ? this.#functions : undefined
      if (functions === undefined || this.#generators.has(name)) task.copyArguments()
      if (this.#unfinished++ === 0) this.#onFirst()
      if (options !== noOptions) this.#watchEnd(task)
      if (functions === undefined) this.#backlog.add(task)
      else this.#publish(task, functions)
      if (this.#roster.size < this.#settings.threadsMax) this.#roster.grow()
    })
  }

  /** Undefined if the pool can accept the task. */
  #refusalOf({
    name,
    wanted,
    options: { signal },
  }: Pick<PoolTask, 'name' | 'wanted' | 'options'>): CardumenError | undefined {
    const { name: pool, queueMax, threadsMax, concurrency } = this.#settings
    if (wanted === 'items' ? !this.#startsStreams : this.#isClosed)
      return new CardumenError('closed', `The pool "${pool}" is closed.`)
    if (this.#unfinished >= queueMax + threadsMax * concurrency)
      return new CardumenError('try-again', `The queue of the pool "${pool}" is full: ${queueMax} tasks are waiting.`)
    if (signal?.aborted !== true) return undefined
    return new CardumenError('cancelled', `${name} was cancelled before it began.`, { cause: signal.reason })
  }

  #watchEnd(task: PoolTask): void {
    const { timeoutMs, signal } = task.options
    task.watch(
      () => this.#giveUp(task, 'timed-out', `${task.name} did not finish within ${timeoutMs} ms.`),
      () => this.#giveUp(task, 'cancelled', `${task.name} was cancelled.`, signal?.reason),
    )
  }

  #publish(task: PoolTask, functions: ReadonlyMap<string, number>): void {
    const index = functions.get(task.name)
    if (index === undefined) return this.#fail(task, functionUnknown(this.#module, task.name))
    if (task.wanted !== 'items' && this.#generators.has(task.name)) {
      // The generator becomes a task of its own when it is first read, and only that one is counted.
      task.succeed(this.#generator(task.name, task.values, task.options))
      return this.#onFinished()
    }
    const slot = this.#freeSlots.pop() as number
    try {
      this.#write(task, slot)
    } catch (error) {
      this.#freeSlots.push(slot)
      return this.#fail(task, error as Error)
    }
    task.slot = slot
    this.#tasks[slot] = task
    writeFunction(this.#board, slot, index)
    if (task.packed !== undefined && this.#sendToIdle(task)) return
    this.#board.publish(slot)
    this.#watch.onPublished()
  }

  /** Sends the task to an idle thread, which begins it without our event loop. Returns false if all threads are busy. */
  #sendToIdle(task: PoolTask): boolean {
    const thread = this.#roster.at(this.#board.assign(task.slot))
    if (thread === undefined) return false
    thread.assigned = task
    this.#sendArguments(thread, task.slot)
    this.#watch.onSent()
    return true
  }

  /** @throws CardumenError `cannot-travel` */
  #write(task: PoolTask, slot: number): void {
    const { transfer = [] } = task.options
    if (transfer.length === 0 && writeWords(this.#board, slot, task.values)) return
    const packed = packArguments(task.values, { transfer })
    if (transfer.length === 0 && isOnlyValues(packed) && writeSerialized(this.#board, slot, packed.values)) return
    writeNothing(this.#board, slot)
    // The message may be sent later, or once more if its thread dies.
    task.copyArguments()
    const { values, options } = task
    task.packed = isOnlyValues(packed)
      ? { ...packed, values }
      : packArguments(values, { transfer: options.transfer ?? [] })
  }

  #publishBacklog(): void {
    if (this.#functions === undefined) return
    while (this.#freeSlots.length > 0) {
      const task = this.#backlog.take()
      if (task === undefined) return
      this.#publish(task, this.#functions)
    }
  }

  #collect(): number {
    let found = 0
    this.#roster.forEach((thread) => (found += this.#collectFrom(thread)))
    if (found > 0) this.#publishBacklog()
    return found
  }

  #collectFrom(thread: PooledWorker): number {
    const until = this.#board.reportsOf(thread.thread)
    let found = 0
    while (thread.reportsRead !== until) {
      const word = this.#board.readReport(thread.thread, thread.reportsRead)
      thread.reportsRead = (thread.reportsRead + 1) | 0
      found++
      if (kindOf(word) === report.ended) this.#onEnded(slotOf(word))
      else if (kindOf(word) === report.asks) this.#onAsks(thread, slotOf(word))
      else this.#free(slotOf(word))
    }
    return found
  }

  #onEnded(slot: number): void {
    const task = this.#free(slot)
    if (!task.isDone) this.#succeed(task, readValues(this.#board, slot)?.[0])
  }

  #onAsks(thread: PooledWorker, slot: number): void {
    if (thread.hasEnded) return
    this.#sendArguments(thread, slot)
    this.#board.tellMail(thread.thread)
  }

  /** Always sends an answer, since the thread is blocked until it gets one. */
  #sendArguments(thread: PooledWorker, slot: number): void {
    const task = this.#taskOf(slot)
    try {
      if (task.isDone || task.packed === undefined) thread.send({ kind: 'none', slot }, [])
      else
        thread.send({ kind: 'arguments', slot, packed: task.packed, wanted: task.wanted }, task.options.transfer ?? [])
      task.isSent = true
    } catch (error) {
      thread.send({ kind: 'none', slot }, [])
      const message = `An argument of ${task.name} cannot be sent: ${messageOf(error)}`
      this.#fail(task, new CardumenError('cannot-travel', message, { cause: error }))
    }
  }

  #onMessage(message: FromThread): void {
    switch (message.kind) {
      case 'ready':
        this.#functions ??= new Map(message.functions.map((name, index) => [name, index]))
        this.#generators = new Set(message.generators)
        break
      case 'module-failed':
        this.#functions = undefined
        return this.#failWaiting(() => unpackError(message.failure))
      case 'result':
      case 'failed': {
        const task = this.#free(message.slot)
        if (task.isDone) break
        if (message.kind === 'result') this.#onResult(task, message.result)
        else this.#fail(task, unpackError(message.failure))
      }
    }
    this.#publishBacklog()
  }

  /** The classes of shared objects may have to be loaded first. */
  #onResult(task: PoolTask, result: PackedArguments): void {
    if (isOnlyValues(result)) return this.#succeed(task, result.values[0])
    unpackArguments(result).then(
      ([value]) => task.isDone || this.#succeed(task, value),
      (error: Error) => task.isDone || this.#fail(task, error),
    )
  }

  #onEnd(thread: PooledWorker, end: WorkerEnd): void {
    this.#collectFrom(thread)
    if (!this.#isClosed && this.#board.stateOf(thread.thread) !== threadState.retired) this.#threadsLost++
    for (const task of [...this.#tasks]) {
      if (task !== undefined && this.#board.takerOf(task.slot) === thread.thread)
        this.#onTakerDied(task, thread, errorOfEnd(end))
    }
    // With no threads left, and no task that refers to the module's functions by number, a new version can be loaded.
    if (this.#roster.size === 0 && !this.#tasks.some((task) => task?.isDone === false)) {
      this.#functions = undefined
      this.#roster.forgetVersion()
    }
    this.#publishBacklog()
  }

  #hasTask(thread: number): boolean {
    return this.#tasks.some((task) => task !== undefined && this.#board.takerOf(task.slot) === thread)
  }

  #onTakerDied(task: PoolTask, thread: PooledWorker, error: unknown): void {
    const isUnread = task === thread.assigned && this.#board.stateOf(thread.thread) === threadState.assigned
    const isBegun = !isUnread && (task.packed === undefined || task.isSent)
    const isThere = !task.isSent || task.options.transfer === undefined
    if (!isBegun && !task.isDone && isThere) return this.#board.publish(task.slot)
    this.#free(task.slot)
    const executed = isBegun ? 'unknown' : 'no'
    if (!task.isDone)
      this.#fail(task, exited(`Thread "${thread.name}" ended while running ${task.name}`, error, executed))
  }

  #onStartsFailed(error: unknown): void {
    this.#failWaiting(() =>
      exited(`The pool "${this.#settings.name}" cannot start a thread: the last one ended`, error, 'no'),
    )
  }

  #failWaiting(errorOf: () => Error): void {
    for (const task of this.#backlog.all()) if (this.#backlog.remove(task)) this.#fail(task, errorOf())
    for (const task of this.#tasks) {
      if (task?.isDone === false && this.#board.withdraw(task.slot)) this.#fail(task, errorOf())
    }
  }

  /** Fails the task. If a thread has begun it, the thread gets a little longer to finish before it is ended. */
  #giveUp(task: PoolTask, code: ErrorCode, message: string, cause?: unknown): void {
    this.#collect()
    if (task.isDone) return
    const isWaiting = this.#backlog.remove(task) || (task.slot !== nothing && this.#board.withdraw(task.slot))
    this.#fail(task, new CardumenError(code, message, { executed: isWaiting ? 'no' : 'unknown', cause }))
    if (isWaiting || task.slot === nothing) return
    setTimeout(() => {
      if (this.#tasks[task.slot] === task) this.#roster.end(this.#board.takerOf(task.slot))
    }, overtimeMs).unref()
  }

  #succeed(task: PoolTask, value: unknown): void {
    task.succeed(value)
    this.#succeeded++
    this.#onFinished()
  }

  #fail(task: PoolTask, error: Error): void {
    task.fail(error)
    this.#failed++
    this.#onFinished()
  }

  #onFirst(): void {
    poolsWithTasks.add(this)
    this.#watch.look()
  }

  #onFinished(): void {
    if (--this.#unfinished > 0) return
    poolsWithTasks.delete(this)
    this.#watch.onIdle()
    this.#whenIdle?.resolve()
    this.#whenIdle = undefined
  }

  #taskOf(slot: number): PoolTask {
    return this.#tasks[slot] as PoolTask
  }

  #free(slot: number): PoolTask {
    const task = this.#taskOf(slot)
    this.#tasks[slot] = undefined
    task.slot = nothing
    this.#freeSlots.push(slot)
    return task
  }
}

function exited(what: string, why: unknown, executed: Executed): CardumenError {
  const cause = isCardumenError(why, 'thread-exited') ? undefined : why
  return new CardumenError('thread-exited', `${what}: ${messageOf(why)}.`, { executed, cause })
}
