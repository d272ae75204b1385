/**
 * Main module of a pool's thread: takes tasks from the board that all threads share, runs them and reports the results.
 *
 * If the queue is empty, the thread polls briefly, since the next task often follows soon. It then sleeps in its event
 * loop rather than in `Atomics.wait`, so that whatever a function left running there (a timer, a socket, a line of
 * output) continues. An asynchronous function occupies the thread until its promise settles, unless the pool allows
 * several at once.
 */
import { randomUUID } from 'node:crypto'
import { type MessagePort, parentPort, receiveMessageOnPort, workerData, type Transferable } from 'node:worker_threads'
import { LoadedCode } from '../../os/workers/loaded-code.ts'
import { type ProgramFunction, ProgramModule } from '../../os/workers/program-module.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { isGeneratorFunction } from '../../base/generator-call.ts'
import { overtimeMs } from '../../platform/running-job.ts'
import type { WantedOutput } from '../../platform/workers.ts'
import { settle, workLoop } from '../../os/workers/work-loop.ts'
import { becomeParty } from '../memory/parties.ts'
import { useDirectOutput } from '../running/direct-output.ts'
import { maySynchronouslyUnpack, setOwnPort } from '../running/own-line.ts'
import { packError } from '../../base/codec/tagged.ts'
import { isOnlyValues, loadUnpackers, packArguments, unpackArguments } from '../sending/arguments.ts'
import type { PackedArguments } from '../sending/arguments.ts'
import { unsendable } from '../sending/function-output.ts'
import { HandedOver } from './hand-over.ts'
import { LoadedVersions } from './loaded-versions.ts'
import type { FromThread, ThreadStart, ToThread } from './pool-messages.ts'
import { readFunction, readValues, writeSerialized, writeWords } from './slot-values.ts'
import { nothing, report, TaskBoard, threadState } from './task-board.ts'

/**
 * How long the thread polls for another task before it sleeps. The time is halved after each poll that finds nothing.
 */
const searchMsMax = 0.05
const searchMsMin = 0.002
const start = workerData as ThreadStart
const { thread, concurrency, port } = start
const board = new TaskBoard(start.board)
const code = new LoadedCode()
let module: ProgramModule
let names: readonly string[] = []
let running = 0
/** Like `running`, but includes the generators that no longer occupy the thread. */
let unanswered = 0
let isWaiterPending = false
let searchMs = searchMsMax
/** Call this only while the thread is `busy`. */
const work = workLoop({ beginNext })

useDirectOutput()
becomeParty(start.party)
if (start.line !== undefined) setOwnPort(start.line)
// The listener keeps the thread alive until the pool ends it.
parentPort?.on('message', () => undefined)
if (await load()) {
  // The listener is added only now, since the pool sends nothing to a thread that has not started to look for tasks.
  port.on('message', onAssigned)
  board.setState(thread, threadState.busy)
  work()
}

async function load(): Promise<boolean> {
  try {
    module = await ProgramModule.load(start.module)
    if (maySynchronouslyUnpack()) await loadUnpackers()
    names = module.names().toSorted()
    checkVersion()
    send({ kind: 'ready', functions: names, generators: module.functionNames(isGeneratorFunction) })
    return true
  } catch (error) {
    send({ kind: 'module-failed', failure: packError(error) })
    return false
  }
}

/** @throws CardumenError `module-failed` if other threads of the pool run another version of the module. */
function checkVersion(): void {
  const changed = code.findOutdated()
  // If a file was edited while it was loading, its version is unknown. A random digest makes it differ from every
  // other.
  const uncertain = changed === undefined ? {} : { [changed]: randomUUID() }
  // Tasks name their function by its index in the list, so the list must be the same in every thread.
  const versions = { ...code.digests, ...uncertain, [start.module]: names.join() }
  const path = new LoadedVersions(start.board.versions).conflictWith(versions)
  if (path === undefined) return
  const text = `${path} was edited after other threads of the pool had loaded it.`
  throw new CardumenError('module-failed', `${text} Close the pool and create another one to run the new version.`)
}

function beginNext(): boolean {
  if (running >= concurrency) return false
  const slot = board.take(thread)
  if (slot === nothing) return search()
  board.wakeOne()
  begin(slot)
  return true
}

/** Returns true if there is work. Otherwise the thread sleeps, or a task is being sent to it. */
function search(): boolean {
  board.setState(thread, threadState.searching)
  const untilMs = performance.now() + searchMs
  do {
    if (board.waiting > 0) {
      searchMs = Math.min(searchMsMax, searchMs * 2)
      return resume()
    }
    if (board.stateOf(thread) !== threadState.searching) return takeAssigned()
  } while (performance.now() < untilMs)
  searchMs = Math.max(searchMsMin, searchMs / 2)
  if (!board.changeState(thread, threadState.searching, threadState.asleep)) return takeAssigned()
  if (board.waiting > 0 && board.changeState(thread, threadState.asleep, threadState.searching)) return resume()
  return sleep()
}

/** Returns false if a task is being sent to the thread, which must be handled first. */
function resume(): boolean {
  return board.changeState(thread, threadState.searching, threadState.busy)
}

/** The message usually arrives within moments; otherwise the event loop delivers it. */
function takeAssigned(): boolean {
  const untilMs = performance.now() + searchMsMax
  do {
    const received = receiveMessageOnPort(port) as { message: ToThread } | undefined
    if (received !== undefined) {
      beginAssigned(received.message)
      return true
    }
  } while (performance.now() < untilMs)
  return false
}

/**
 * There is at most one waiter. If a message ended the sleep, its waiter was not woken and also serves the next sleep.
 */
function sleep(): boolean {
  if (isWaiterPending) return false
  const woken = board.untilWoken(thread)
  if (woken === undefined) return resume()
  isWaiterPending = true
  void woken.then(onWoken)
  return false
}

function onWoken(): void {
  isWaiterPending = false
  if (resume()) work()
  else if (board.stateOf(thread) === threadState.asleep && sleep()) work()
}

function onAssigned(mail: ToThread): void {
  beginAssigned(mail)
  work()
}

/** The next task is likely to arrive as a message too, which wakes a sleeping thread, so polling would be pointless. */
function beginAssigned(mail: ToThread): void {
  searchMs = searchMsMin
  board.setState(thread, threadState.busy)
  beginSent(mail)
}

function begin(slot: number): void {
  const before = board.mailOf(thread)
  const values = readValues(board, slot)
  if (values !== undefined) return call(slot, values)
  board.report(thread, slot, report.asks)
  board.waitForMail(thread, before)
  const received = receiveMessageOnPort(port) as { message: ToThread } | undefined
  beginSent(received?.message ?? { kind: 'none', slot })
}

function beginSent(mail: ToThread): void {
  const { slot } = mail
  if (mail.kind === 'none') return board.report(thread, slot, report.ended)
  if (mail.wanted !== undefined) return occupyUntil(callWithOutput(slot, mail.packed, mail.wanted))
  if (isOnlyValues(mail.packed)) return call(slot, mail.packed.values)
  occupyUntil(run(slot, () => callWithShared(slot, mail.packed)))
}

/** @throws CardumenError `function-unknown` */
function functionIn(slot: number): ProgramFunction {
  return module.find(names[readFunction(board, slot)] ?? '')
}

/** The classes of shared objects may have to be loaded first. */
async function callWithShared(slot: number, packed: PackedArguments): Promise<unknown> {
  return Reflect.apply(functionIn(slot), undefined, await unpackArguments(packed))
}

/**
 * Resolves when the task has ended, or when a generator waits for its reader: that reader may in turn be waiting for
 * another task, which needs this thread.
 */
async function callWithOutput(slot: number, packed: PackedArguments, wanted: WantedOutput): Promise<void> {
  const { OutputWriter } = await import('../sending/function-output.ts')
  const writer = OutputWriter.overPort(wanted, packed.values.at(-1) as MessagePort)
  const result = writer.run(() => callWithShared(slot, { ...packed, values: packed.values.slice(0, -1) }))
  const outcome = wanted === 'items' ? unlessForgotten(result, writer.job.signal) : result
  await Promise.race([run(slot, () => outcome), writer.paused])
}

/**
 * A generator cannot be closed while it waits for something. The pool would end this thread for that, so if the thread
 * has other tasks, the generator is answered now and closes at its next `yield`.
 */
function unlessForgotten(result: Promise<unknown>, cancelled: AbortSignal): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const forgetLater = (): unknown => setTimeout(() => unanswered > 1 && resolve(undefined), overtimeMs / 2)
    cancelled.addEventListener('abort', forgetLater)
    void result.then(resolve, reject).then(() => cancelled.removeEventListener('abort', forgetLater))
  })
}

function call(slot: number, values: readonly unknown[]): void {
  occupyUntil(run(slot, () => Reflect.apply(functionIn(slot), undefined, values)))
}

/** Returns a promise only if the task has not been answered yet. */
function run(slot: number, task: () => unknown): Promise<void> | undefined {
  const answered = settle(
    task,
    (result) => answer(slot, result),
    (error) => fail(slot, error),
  )
  if (answered === undefined) return undefined
  unanswered++
  return answered.then(() => void unanswered--)
}

function occupyUntil(done: Promise<void> | undefined): void {
  if (done === undefined) return
  running++
  void done.then(() => {
    running--
    if (board.stateOf(thread) === threadState.busy) work()
  })
}

function answer(slot: number, result: unknown): void {
  if (writeWords(board, slot, [result])) return board.report(thread, slot, report.ended)
  try {
    const [value, transfer] = result instanceof HandedOver ? [result.value as unknown, result.transfer] : [result, []]
    const packed = packArguments([value], { what: () => 'The result', transfer })
    const isPlain = isOnlyValues(packed) && transfer.length === 0
    if (isPlain && writeSerialized(board, slot, packed.values)) board.report(thread, slot, report.ended)
    else send({ kind: 'result', slot, result: packed }, transfer)
  } catch (error) {
    fail(slot, unsendable(error))
  }
}

function fail(slot: number, error: unknown): void {
  send({ kind: 'failed', slot, failure: packError(error) })
}

function send(message: FromThread, transfer: HandedOver<unknown>['transfer'] = []): void {
  port.postMessage(message, transfer as Transferable[])
}
