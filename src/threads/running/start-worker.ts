/**
 * Starts the workers of this library. Their compiled code is cached between runs.
 *
 * When running from the TypeScript sources, compiling would be most of the cost of starting a thread, and the cache
 * must be enabled before the first module of this library is loaded. So the worker starts with a few lines of
 * JavaScript, given as a data URL, that need no compiling.
 */
import { fileURLToPath } from 'node:url'
import { MessageChannel, receiveMessageOnPort, SHARE_ENV } from 'node:worker_threads'
import type { MessagePort, WorkerOptions } from 'node:worker_threads'
import { compileCacheFolder } from '../../os/compile-cache.ts'
import { ProgramWorker, type WorkerEnd } from '../../os/workers/program-worker.ts'

const first = `
import { enableCompileCache } from 'node:module'
import { workerData } from 'node:worker_threads'
enableCompileCache(workerData.compileCache)
await import(workerData.main)`

const entry = new URL(`data:text/javascript,${encodeURIComponent(first)}`)
const compileCache = compileCacheFolder()

/**
 * Starts a worker that loads `main` and finds `data` in its worker data.
 * @throws the error of Node if it cannot start a thread.
 */
export function startWorker(
  main: URL,
  data: object,
  options: WorkerOptions,
  onEnd: (end: WorkerEnd) => void,
  memoryMegabytesMax?: number,
): ProgramWorker {
  const workerData = { ...data, main: main.href, compileCache }
  // Modules compare `process.argv[1]` with their own path to see whether they are the main module. All threads of a
  // process share one environment, as in other languages.
  const all: WorkerOptions = { argv: [fileURLToPath(main)], env: SHARE_ENV, ...options, workerData }
  return new ProgramWorker(entry, all, memoryMegabytesMax, onEnd)
}

export interface ThreadEvents<Message> {
  onMessage(message: Message): void
  /** Called last, after all messages of the thread. */
  onEnd(end: WorkerEnd): void
}

/** A worker that runs code of the program, and its port. */
export class ThreadWorker<Message> {
  readonly port: MessagePort
  readonly #worker: ProgramWorker

  /**
   * Adds the other end of the port to the worker's data.
   * @throws the error of Node if it cannot start a thread.
   */
  constructor(
    main: URL,
    data: object,
    { transferList = [], ...options }: WorkerOptions,
    memoryMegabytesMax: number | undefined,
    events: ThreadEvents<Message>,
  ) {
    const { port1, port2 } = new MessageChannel()
    this.port = port1
    const all: WorkerOptions = {
      ...options,
      transferList: [port2, ...transferList],
      // The thread prints by itself (`direct-output.ts`). Without these options, Node would call methods on the
      // thread's streams that ours do not have.
      stdout: true,
      stderr: true,
    }
    const onEnd = (end: WorkerEnd): void => {
      for (;;) {
        const received = receiveMessageOnPort(port1) as { message: Message } | undefined
        if (received === undefined) break
        events.onMessage(received.message)
      }
      port1.close()
      events.onEnd(end)
    }
    try {
      this.#worker = startWorker(main, { ...data, port: port2 }, all, onEnd, memoryMegabytesMax)
    } catch (error) {
      port1.close()
      throw error
    }
    port1.on('message', (message: Message) => events.onMessage(message))
  }

  /** Lets the process end while the thread runs. */
  unref(): void {
    this.#worker.worker.unref()
    this.port.unref()
  }

  /** Ends the thread at whatever point it has reached. An error is reported as the one that ended it. */
  end(error?: Error): void {
    this.#worker.worker.ref()
    this.#worker.end(error)
  }
}
