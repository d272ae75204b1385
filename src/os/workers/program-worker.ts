/**
 * The worker threads that run the program's code: jobs, threads and pools.
 *
 * This class adds what Node does not guarantee: that a thread can be terminated in any loop, that it starts even if the
 * working folder was removed, and that a thread that uses too much memory does not end the process.
 */
import process from 'node:process'
import { setFlagsFromString } from 'node:v8'
import { Worker, type WorkerOptions } from 'node:worker_threads'
import type { WorkerExit } from '../../platform/workers.ts'
import { messageOf } from '../../base/thrown.ts'
import { threadArguments } from '../node-arguments.ts'
import { leaveRemovedFolder } from '../working-folder.ts'
import { heapLimitsOf, watchMemory } from './thread-memory.ts'

/** Versions of Node that have the V8 flag that `prepare` sets. Others would print a warning about it. */
const versionsWithFlag = /^v26\./
let isPrepared = false

/** How a worker ended. */
export interface WorkerEnd {
  readonly reason: WorkerExit
  /** Empty if it was terminated. */
  readonly detail: string
  readonly exitCode: number
  /** What was thrown, if the reason is `failed`. */
  readonly error?: unknown
}

export class ProgramWorker {
  readonly worker: Worker
  #end: Omit<WorkerEnd, 'exitCode'> | undefined

  /** @throws the error of Node if it cannot start a thread. */
  constructor(
    main: URL,
    options: WorkerOptions,
    memoryMegabytesMax: number | undefined,
    onEnd: (end: WorkerEnd) => void,
  ) {
    this.worker = newWorker(main, options, memoryMegabytesMax)
    this.worker.on('error', (error) => this.#onError(error))
    this.worker.on('exit', (exitCode) =>
      onEnd({ ...(this.#end ?? { reason: 'exited', detail: `it exited with code ${exitCode}` }), exitCode }),
    )
    if (memoryMegabytesMax !== undefined)
      watchMemory(this.worker, memoryMegabytesMax, (detail) => this.#onExcess(detail))
  }

  /** Ends the thread at whatever point it has reached. An error is reported as the one that ended it. */
  end(error?: Error): void {
    if (error === undefined) this.#end ??= { reason: 'terminated', detail: '' }
    else this.#onError(error)
    void this.worker.terminate()
  }

  #onError(error: unknown): void {
    const isOutOfMemory = error instanceof Error && 'code' in error && error.code === 'ERR_WORKER_OUT_OF_MEMORY'
    this.#end ??= isOutOfMemory
      ? { reason: 'out-of-memory', detail: messageOf(error) }
      : { reason: 'failed', detail: (error instanceof Error ? error.stack : undefined) ?? messageOf(error), error }
  }

  #onExcess(detail: string): void {
    this.#end ??= { reason: 'out-of-memory', detail }
    void this.worker.terminate()
  }
}

function newWorker(main: URL, options: WorkerOptions, memoryMegabytesMax: number | undefined): Worker {
  prepare()
  leaveRemovedFolder()
  let execArgv = threadArguments()
  const resourceLimits = { ...heapLimitsOf(memoryMegabytesMax), ...options.resourceLimits }
  for (;;) {
    try {
      return new Worker(main, {
        ...(execArgv === undefined ? {} : { execArgv }),
        ...options,
        resourceLimits,
      })
    } catch (error) {
      const allowed = execArgv === undefined ? undefined : withoutRefused(execArgv, error)
      if (allowed === undefined || allowed.length === execArgv?.length) throw error
      execArgv = allowed
    }
  }
}

/**
 * V8's optimiser removes the interrupt check from a loop that calls only built-in functions, such as `for (;;)
 * rows.push(new Array(1_000).fill(0))`. Nothing can then end the thread: not `terminate`, not a memory limit, not even
 * the end of the process, which waits for the thread. The optimiser phase responsible is switched off here.
 */
function prepare(): void {
  if (isPrepared) return
  isPrepared = true
  if (versionsWithFlag.test(process.version)) setFlagsFromString('--no-turboshaft-loop-unrolling')
}

/** Node refuses process-wide flags for a thread, with an error that lists all of them. */
function withoutRefused(execArgv: readonly string[], error: unknown): string[] {
  const text = error instanceof Error ? error.message : ''
  const refused = new Set(text.slice(text.indexOf(': ') + 2).split(', '))
  return execArgv.filter((argument, index) => {
    const isValue = !argument.startsWith('-')
    return !refused.has(isValue ? (execArgv[index - 1] ?? '') : argument)
  })
}
