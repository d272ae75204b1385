/**
 * The pool's view of one of its threads: starts it, communicates with it and ends it.
 *
 * The thread does not keep the process alive; the pool does, while it has tasks. All messages of a thread are processed
 * before its end is reported, so a result that was already sent counts.
 *
 * The thread is a party of its process, so that other threads see its name and whatever it holds is released when it
 * dies. The pool may be blocked then, perhaps by a lock that this thread held. The thread therefore gets a port to the
 * service thread. The port closes however the thread ends, and the service then cleans up. A worker that the program
 * started itself cannot transfer a port to the service; a pool there cleans up in its own event loop.
 */
import { MessageChannel, type MessagePort, type Transferable } from 'node:worker_threads'
import type { WorkerEnd } from '../../os/workers/program-worker.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { party, partyState, setPartyWord } from '../memory/parties.ts'
import { addThread, nextThreadId } from '../running/current-thread.ts'
import { buryParty } from '../running/dead-party.ts'
import { reportOutcome } from '../running/error-report.ts'
import { hasOwnLine } from '../running/own-line.ts'
import { tell } from '../running/service-client.ts'
import { ThreadWorker } from '../running/start-worker.ts'
import { packError } from '../../base/codec/tagged.ts'
import type { FromThread, ThreadStart, ToThread } from './pool-messages.ts'
import type { PoolSettings } from './pool-options.ts'
import type { PoolTask } from './pool-task.ts'
import type { BoardState } from './task-board.ts'

export interface PooledWorkerEvents {
  onMessage(thread: PooledWorker, message: FromThread): void
  /** Called last. */
  onEnd(thread: PooledWorker, end: WorkerEnd): void
}

export class PooledWorker {
  /** Number of the thread on the task board. */
  readonly thread: number
  readonly name: string
  /** The thread has loaded the module. */
  isReady = false
  hasEnded = false
  /** The last task that was sent to the thread without a request for its arguments. */
  assigned: PoolTask | undefined
  /** Number of the thread's reports that the pool has read. */
  reportsRead = 0
  /** Number of the thread's reports when the pool last looked for idle threads. */
  reportsSeen = -1
  readonly #worker: ThreadWorker<FromThread>
  /** Number of the thread among all threads of this process. */
  readonly #id = nextThreadId()
  readonly #party: number
  /** The thread's end of the port to the service thread. */
  readonly #line: MessagePort | undefined
  readonly #events: PooledWorkerEvents
  readonly #ended = Promise.withResolvers<void>()
  #isIdle = false

  /** @throws CardumenError `capacity-reached`, or the error of Node if it cannot start a thread. */
  constructor(
    thread: number,
    name: string,
    module: string,
    board: BoardState,
    settings: PoolSettings,
    events: PooledWorkerEvents,
  ) {
    this.thread = thread
    this.name = name
    this.#events = events
    this.#party = addThread(name, this.#id)
    this.#line = hasOwnLine() ? adopted(this.#party) : undefined
    const { concurrency, memoryMegabytesMax } = settings
    const start: Omit<ThreadStart, 'port'> = {
      board,
      thread,
      module,
      concurrency,
      party: this.#party,
      line: this.#line,
    }
    const transferList = this.#line === undefined ? [] : [this.#line]
    try {
      const main = siblingModule(import.meta.url, 'pool-worker-main')
      this.#worker = new ThreadWorker<FromThread>(main, start, { name, transferList }, memoryMegabytesMax, {
        onMessage: (message) => events.onMessage(this, message),
        onEnd: (end) => this.#onEnd(end),
      })
    } catch (error) {
      this.#becomeIdle()
      this.#line?.close()
      this.#release()
      throw error
    }
    this.#worker.unref()
  }

  /** @throws the error of structured clone if a value cannot be sent. */
  send(message: ToThread, transfer: readonly Transferable[]): void {
    this.#worker.port.postMessage(message, transfer as Transferable[])
  }

  /**
   * Ends the thread, even in the middle of a loop, and resolves when it has ended. `isIdle` means that it has no task.
   */
  end(isIdle: boolean): Promise<void> {
    if (isIdle) this.#becomeIdle()
    this.#worker.end()
    return this.#ended.promise
  }

  /** Ends the thread and reports the error. */
  fail(error: Error): void {
    this.#worker.end(error)
  }

  /** The end of a thread without a task does not break a barrier in which an earlier task took part. */
  #becomeIdle(): void {
    this.#isIdle = true
    setPartyWord(this.#party, party.state, partyState.ended)
  }

  /** Frees what the thread held, unless the service thread does. */
  #release(): void {
    if (this.#line === undefined) buryParty(this.#party, !this.#isIdle)
  }

  #onEnd(end: WorkerEnd): void {
    this.hasEnded = true
    this.#release()
    if (end.reason === 'failed' || end.reason === 'out-of-memory') this.#report(errorOfEnd(end))
    this.#events.onEnd(this, end)
    this.#ended.resolve()
  }

  /** Reports the error in any case: the thread's tasks, if any, may already have been answered. */
  #report(thrown: unknown): void {
    const thread = { name: this.name, id: this.#id }
    const error = packError(thrown)
    try {
      tell({ kind: 'worker-failed', ...thread, error })
    } catch {
      // This process has no service thread.
      void reportOutcome(thread, { kind: 'threw', error }, [])
    }
  }
}

/** Opens a port between the party and the service thread, and returns the party's end. */
function adopted(by: number): MessagePort {
  const { port1, port2 } = new MessageChannel()
  tell({ kind: 'adopt', party: by, port: port1 }, [port1])
  return port2
}

/** What ended a thread, as an error. */
export function errorOfEnd({ reason, detail, error }: WorkerEnd): unknown {
  if (reason === 'failed') return error
  const text = reason === 'terminated' ? 'it was terminated' : detail
  return new CardumenError('thread-exited', reason === 'out-of-memory' ? `it ran out of memory: ${text}` : text)
}
