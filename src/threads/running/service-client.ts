/**
 * How the other threads use the service thread: it is started with the first thread, and receives requests as messages.
 *
 * There is one service thread for each arena, so usually one per process. Its event loop is never blocked, so it
 * notices immediately that a thread has died, even while the thread that started it sleeps in `Atomics.wait`. A blocking
 * request posts a message, sleeps on its own wait row, and finds the answer in the port; such a wait can be observed,
 * interrupted and timed out like any other. A worker ends with the thread that started it. The service is therefore a
 * worker of the thread that created the arena, usually the main thread, and the first `Thread` must be started there.
 */
import { BroadcastChannel, MessageChannel, receiveMessageOnPort } from 'node:worker_threads'
import type { MessagePort, Transferable } from 'node:worker_threads'
import { outsideRequests } from '../../os/async-scope.ts'
import type { ProgramWorker, WorkerEnd } from '../../os/workers/program-worker.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { arena, header, isRoot } from '../memory/arena.ts'
import { addParty, partyKind, partyState, removeParty, self } from '../memory/parties.ts'
import { unpackError } from '../../base/codec/tagged.ts'
import { assertMayBlock, block } from '../waiting/block.ts'
import type { AsyncWaitOptions, WaitOptions } from '../waiting/wait-options.ts'
import { openWaits, signal as signalWait, wait, waitIn, waitRow } from '../waiting/wait-table.ts'
import { within } from '../processes/deadline.ts'
import { hasOwnLine, ownPort } from './own-line.ts'
import { startWorker } from './start-worker.ts'
import {
  type Broadcast,
  type FromService,
  type ServiceData,
  serviceChannelName,
  type ToService,
} from './thread-messages.ts'

export interface AskOptions extends AsyncWaitOptions {
  readonly transfer?: readonly Transferable[]
}

export interface BlockingAskOptions extends WaitOptions {
  readonly transfer?: readonly Transferable[]
}

/** Requests that one thread can have open at once. */
const asksMax = 65_536
const serviceName = 'cardumen service'
/** Stored in the arena's header instead of the service's party once the service has died. */
const dead = -1

/** A message port or a broadcast channel. */
type Inbox = Pick<MessagePort, 'ref' | 'unref'> & { onmessage: ((event: MessageEvent) => void) | null }

interface Line {
  post(message: ToService, transfer: readonly Transferable[]): void
  /** Where the service's answers arrive. */
  readonly inbox: Inbox
  readonly canTransfer: boolean
}

type Answer = Extract<FromService, { ask: number }>

let line: Line | undefined
let nextAsk = 1
const pending = new Map<number, (answer: Answer | CardumenError) => void>()
/**
 * These are used only in the thread that starts the service, to keep the process alive while threads are starting or
 * running.
 */
let startsSent = 0
let startsSeen = 0
let liveThreads = 0
let service: ProgramWorker | undefined
const errorHandlers = new Set<{ readonly handler: ThreadErrorHandler }>()

/**
 * Asks the service to execute an operation, and returns its answer.
 * @throws CardumenError `timed-out` or `cancelled` (the service is then told to give up), or the error of the
 * operation.
 */
export async function askService(operation: string, payload?: unknown, options: AskOptions = {}): Promise<unknown> {
  let ask = 0
  const start = (): Promise<Answer | CardumenError> =>
    new Promise((resolve) => {
      ask = post(operation, payload, options.transfer ?? [], false, resolve)
    })
  try {
    return opened(await within(start, answerTo(operation), options, 'unknown'))
  } finally {
    if (pending.delete(ask)) tell({ kind: 'withdraw', ask })
    updateLife()
  }
}

function answerTo(operation: string): string {
  return `the service thread's answer to "${operation}"`
}

/**
 * Like `askService`, but blocks this thread.
 * @throws CardumenError `would-block`, `timed-out`, `interrupted`, or the error of the operation.
 */
export function askServiceBlocking(operation: string, payload?: unknown, options: BlockingAskOptions = {}): unknown {
  assertMayBlock(`Asking the service thread for "${operation}"`, 'askService()')
  return askServiceNow(operation, payload, options)
}

/**
 * Like `askServiceBlocking`, but also allowed on a main thread, for operations that answer immediately. Always pass a
 * time limit there.
 */
export function askServiceNow(operation: string, payload?: unknown, options: BlockingAskOptions = {}): unknown {
  let answer: Answer | CardumenError | undefined
  const ask = post(operation, payload, options.transfer ?? [], true, (given) => (answer = given))
  const attempt = (): boolean => {
    if (answer === undefined) hearAll()
    if (answer === undefined) throwIfDead()
    return answer !== undefined
  }
  const what = answerTo(operation)
  try {
    block(self(), { primitive: 0, mode: ask, target: serviceParty(), what, attempt }, options)
  } finally {
    if (pending.delete(ask)) tell({ kind: 'withdraw', ask })
    updateLife()
  }
  return opened(answer as Answer | CardumenError | undefined)
}

/** Sends a message that needs no answer. */
export function tell(message: ToService, transfer: readonly Transferable[] = []): void {
  const own = openLine()
  own.post(message, transfer)
  if (message.kind === 'start' && isRoot()) startsSent++
  updateLife()
}

/** Whether objects can be transferred to the service. A worker that the program started itself cannot. */
export function canTransfer(): boolean {
  return openLine().canTransfer
}

/** Handles an error that ended a thread; `id` is the thread's number. */
export type ThreadErrorHandler = (error: Error, thread: { readonly name: string; readonly id: number }) => void

/**
 * Calls the handler in this thread, when its event loop is free, for every error that ends a thread, whether or not
 * that thread is joined. The error is then not printed. Dispose of the returned object to stop. The handler does not
 * keep the process alive.
 * @throws CardumenError `thread-state` in a worker that was not started as a Thread.
 */
export function onThreadError(handler: ThreadErrorHandler): Disposable {
  if (!hasOwnLine())
    throw new CardumenError('thread-state', 'Only the main thread and a Thread can listen for errors of threads.')
  const added = { handler }
  if (errorHandlers.size === 0) tell({ kind: 'hear-errors', isOn: true })
  errorHandlers.add(added)
  return {
    [Symbol.dispose]() {
      if (errorHandlers.delete(added) && errorHandlers.size === 0) tell({ kind: 'hear-errors', isOn: false })
    },
  }
}

function post(
  operation: string,
  payload: unknown,
  transfer: readonly Transferable[],
  isBlocking: boolean,
  onAnswer: (answer: Answer | CardumenError) => void,
): number {
  throwIfDead()
  if (pending.size >= asksMax)
    throw new CardumenError(
      'capacity-reached',
      `A thread can have at most ${asksMax} open requests to the service thread.`,
    )
  const own = openLine()
  const ask = nextAsk
  nextAsk = (nextAsk % 0x7fffffff) + 1
  own.post({ kind: 'ask', ask, operation, payload, isBlocking }, transfer)
  pending.set(ask, onAnswer)
  updateLife()
  return ask
}

function opened(answer: Answer | CardumenError | undefined): unknown {
  if (answer === undefined) throw died()
  if (answer instanceof CardumenError) throw answer
  if (answer.kind === 'refusal') throw unpackError(answer.error)
  return answer.value
}

function openLine(): Line {
  line ??= outsideRequests(makeLine)
  return line
}

function makeLine(): Line {
  const port = ownPort() ?? (isRoot() ? startService() : undefined)
  const made = port === undefined ? broadcastLine() : portLine(port)
  made.inbox.onmessage = (event) => hear(event.data as FromService)
  made.inbox.unref()
  return made
}

function portLine(port: MessagePort): Line {
  return {
    post: (message, transfer) => port.postMessage(message, transfer as Transferable[]),
    inbox: port as unknown as Inbox,
    canTransfer: true,
  }
}

/**
 * For a worker that the program started itself. The channel's name is unique, whereas the number of a party is reused.
 */
function broadcastLine(): Line {
  if (serviceParty() === 0)
    throw new CardumenError(
      'thread-state',
      'The first Thread must be started on the main thread, which uses cardumen/threads too.',
      {
        hint: 'Start one there first, or start this worker as a Thread.',
      },
    )
  const from = `${serviceChannelName()}.${Atomics.add(arena().words, header.sequence, 1)}`
  const post = (message: ToService): void => {
    const channel = new BroadcastChannel(serviceChannelName())
    channel.postMessage({ from, party: self(), message } satisfies Broadcast)
    channel.close()
  }
  return { post, inbox: new BroadcastChannel(from) as unknown as Inbox, canTransfer: false }
}

function startService(): MessagePort {
  const { words } = arena()
  const { port1, port2 } = new MessageChannel()
  const mainParty = self()
  const party = addParty({
    name: serviceName,
    kind: partyKind.service,
    state: partyState.starting,
    pid: process.pid,
    threadId: 0,
  })
  service = startedService({ party, mainParty, port: port2 })
  service.worker.unref()
  Atomics.store(words, header.service, party)
  return port1
}

/** @throws CardumenError `thread-state` if Node is not allowed to start a worker or has no room for one. */
function startedService(data: ServiceData): ProgramWorker {
  try {
    const options = { name: serviceName, transferList: [data.port] }
    return startWorker(siblingModule(import.meta.url, 'service-thread'), data, options, onServiceEnd)
  } catch (cause) {
    data.port.close()
    removeParty(data.party)
    const text = cause instanceof Error ? cause.message : String(cause)
    throw new CardumenError('thread-state', `This process can start no threads: ${text}`, { cause })
  }
}

let deathCause: unknown

/** Only an internal error can end the service, and all threads have then ended with it. */
function onServiceEnd({ error }: WorkerEnd): void {
  deathCause = error
  const { words } = arena()
  Atomics.store(words, header.service, dead)
  liveThreads = 0
  startsSeen = startsSent
  for (const onAnswer of pending.values()) onAnswer(died())
  pending.clear()
  for (const row of openWaits()) {
    // Wakes only joins and requests to the service.
    if (words[waitRow(row) + wait.primitive] !== 0) continue
    const found = waitIn(row)
    if (found !== undefined) signalWait(found)
  }
  updateLife()
}

function serviceParty(): number {
  return Atomics.load(arena().words, header.service)
}

/** @throws CardumenError `thread-exited` */
export function throwIfDead(): void {
  if (serviceParty() === dead) throw died()
}

function died(): CardumenError {
  return new CardumenError(
    'thread-exited',
    'The service thread of this process has died, and all its threads with it.',
    {
      executed: 'unknown',
      ...(deathCause === undefined ? {} : { cause: deathCause }),
      hint: 'This is a bug in cardumen; restart the process.',
    },
  )
}

/** Reads the messages of a blocked thread, whose event loop cannot receive them. */
function hearAll(): void {
  const { inbox } = openLine()
  for (;;) {
    const received = receiveMessageOnPort(inbox as unknown as MessagePort) as { message: FromService } | undefined
    if (received === undefined) return
    hear(received.message)
  }
}

function hear(message: FromService): void {
  if (message.kind === 'live') {
    liveThreads = message.count
    startsSeen = message.startsSeen
    return updateLife()
  }
  // Deferred, since this thread may be in the middle of a blocking wait.
  if (message.kind === 'thread-error') {
    const { error, name, id } = message
    // Each handler gets its own microtask, so that one that throws does not stop the others.
    for (const { handler } of errorHandlers) queueMicrotask(() => handler(unpackError(error), { name, id }))
    return
  }
  const onAnswer = pending.get(message.ask)
  pending.delete(message.ask)
  onAnswer?.(message)
}

/** Keeps the process alive while requests are open or threads other than daemons run. */
function updateLife(): void {
  if (line === undefined) return
  if (pending.size > 0) line.inbox.ref()
  else line.inbox.unref()
  if (liveThreads > 0 || startsSent > startsSeen) service?.worker.ref()
  else service?.worker.unref()
}
