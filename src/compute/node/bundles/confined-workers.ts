/**
 * Runs the jobs of a sent module in confined processes. Each has one ordinary job thread (`confined-main.ts`).
 *
 * Processes share no memory, so a job cannot be withdrawn once it is submitted. When the thread ends, its process reports
 * which jobs had not begun. If the process itself is killed, any of them may have run.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { OutputKind } from '../../../platform/running-job.ts'
import type {
  Job,
  JobStatus,
  JobWorker,
  WorkerEvents,
  WorkerExit,
  WorkerOptions,
  Workers,
} from '../../../platform/workers.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { onChildExit } from '../../../os/child-exit.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { ownNode } from '../../../os/own-node.ts'

/** Time for a process to end its thread and report, before it is killed. */
const endMsMax = 5_000

export interface ConfinedStart {
  readonly module: string
  nodeArguments(): readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingFolder: string
}

/** Both kinds are sent in lists, one for each turn. */
export type ToConfined =
  | { readonly kind: 'submit'; readonly job: Job }
  | { readonly kind: 'cancel' | 'grant'; readonly id: number }
  | { readonly kind: 'terminate' }

export type FromConfined =
  | { readonly kind: 'result'; readonly id: number; readonly status: JobStatus; readonly reply: Uint8Array }
  | { readonly kind: 'output'; readonly id: number; readonly output: OutputKind; readonly value: Uint8Array }
  | { readonly kind: 'fault'; readonly detail: string }
  | ConfinedEnd

interface ConfinedEnd {
  readonly kind: 'end'
  readonly reason: WorkerExit
  readonly detail: string
  readonly notBegun: readonly number[]
}

export function confinedWorkers(start: ConfinedStart): Workers {
  return { start: (options, events) => outsideRequests(() => new ConfinedWorker(start, options, events)) }
}

class ConfinedWorker implements JobWorker {
  readonly #child: ChildProcess
  readonly #events: WorkerEvents
  #outgoing: ToConfined[] = []
  #end: ConfinedEnd | undefined
  #hasExited = false
  #killTimer: NodeJS.Timeout | undefined

  constructor(start: ConfinedStart, { name, member, memoryMegabytesMax }: WorkerOptions, events: WorkerEvents) {
    this.#events = events
    const options: WorkerOptions = { name, member, memoryMegabytesMax, sentModule: start.module }
    const main = fileURLToPath(siblingModule(import.meta.url, 'confined-main'))
    this.#child = spawn(ownNode(), [...start.nodeArguments(), main, JSON.stringify(options)], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      serialization: 'advanced',
      env: { ...process.env, ...start.env },
      cwd: start.workingFolder,
      windowsHide: true,
    })
    this.#child.on('message', (messages: readonly FromConfined[]) => messages.forEach((each) => this.#onMessage(each)))
    this.#child.on('error', (error) => {
      if (this.#child.pid === undefined) this.#onExit(`Its process could not be started: ${error.message}`)
    })
    onChildExit(this.#child, ({ code, signal }) =>
      this.#child.once('close', () => this.#onExit(`Its process ended with ${signal ?? `code ${code}`}.`)),
    )
  }

  submit(job: Job): void {
    this.#send({ kind: 'submit', job })
  }

  withdraw(id: number): boolean {
    return this.#hasExited && (this.#child.pid === undefined || this.#end?.notBegun.includes(id) === true)
  }

  cancel(id: number): void {
    this.#send({ kind: 'cancel', id })
  }

  grant(id: number): void {
    this.#send({ kind: 'grant', id })
  }

  terminate(): void {
    this.#send({ kind: 'terminate' })
    this.#killTimer ??= setTimeout(() => this.#child.kill('SIGKILL'), endMsMax).unref()
  }

  #send(message: ToConfined): void {
    if (this.#outgoing.push(message) > 1) return
    setImmediate(() => {
      // If this fails, the process has ended, and `close` follows.
      if (this.#child.connected) this.#child.send(this.#outgoing, () => undefined)
      this.#outgoing = []
    })
  }

  #onMessage(message: FromConfined): void {
    if (message.kind === 'result') this.#events.onResult(message.id, message.status, message.reply)
    else if (message.kind === 'output') this.#events.onOutput(message.id, message.output, message.value)
    else if (message.kind === 'fault') this.#events.onStrayFault?.(message.detail)
    else this.#end = message
  }

  #onExit(detail: string): void {
    if (this.#hasExited) return
    this.#hasExited = true
    clearTimeout(this.#killTimer)
    const reason = this.#killTimer === undefined ? 'exited' : 'terminated'
    this.#events.onExit(this.#end?.reason ?? reason, this.#end?.detail ?? detail)
  }
}
