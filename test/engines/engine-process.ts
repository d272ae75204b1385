/**
 * A process with an engine, for tests that kill, stop or load it: the parent's side of `fixtures/engine-holder.ts`.
 *
 * It starts the process, gives it orders, keeps what it reports without being asked, and never leaves it behind.
 */
import assert from 'node:assert/strict'
import { fork, type ChildProcess, type ForkOptions, spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Offer } from '../../src/platform/run-store.ts'
import { within } from '../conformance/engine-assertions.ts'

export type Order =
  | { readonly kind: 'put'; readonly key: string; readonly text: string; readonly lease?: string }
  | { readonly kind: 'grant'; readonly ttlMs: number }
  | { readonly kind: 'is-live'; readonly lease: string }
  | { readonly kind: 'busy'; readonly forMs: number }
  | { readonly kind: 'write-pairs' }
  | { readonly kind: 'append'; readonly guard: string }
  | { readonly kind: 'claim-all'; readonly offer: Offer }
  | { readonly kind: 'read-folder' }
  | { readonly kind: 'close' }

export interface Reply {
  readonly id: number
  readonly value?: string | number | boolean
  readonly code?: string
  readonly executed?: string
}

type Message = Reply | { readonly opened: true } | { readonly ended: string } | { readonly acknowledged: number }

/** strace sends the signal when a thread first makes this system call. */
interface Trap {
  readonly call: string
  readonly signal: string
  /** Only calls on this file count. */
  readonly path?: string
}

export class EngineProcess {
  /** Resolves when the signal of the trap has taken effect. */
  readonly signalled: Promise<void>
  readonly #child: ChildProcess
  readonly #waiting = new Map<number, (reply: Reply) => void>()
  readonly #endedLeases = new Set<string>()
  readonly #exited: Promise<void>
  readonly #opened: Promise<void>
  readonly #errorLines: string[] = []
  #orders = 0
  /** The greatest number that the process has said to be acknowledged. */
  acknowledged = 0

  /** @param address - of a system in etcd; by default, the embedded engine is opened. */
  constructor(folder: string, address = '', trap?: Trap) {
    this.#child = fork(new URL('./fixtures/engine-holder.ts', import.meta.url), [folder, address], optionsFor(trap))
    this.signalled = new Promise((resolve) => {
      if (this.#child.stderr === null) return
      createInterface(this.#child.stderr).on('line', (line) => {
        this.#errorLines.push(line)
        if (/(stopped|killed) by/.test(line)) resolve()
      })
    })
    this.#exited = new Promise((resolve) => this.#child.once('exit', () => resolve()))
    this.#opened = new Promise((resolve) => {
      this.#child.on('message', (message: Message) => {
        if ('opened' in message) resolve()
        else this.#onMessage(message)
      })
    })
  }

  static async start(folder: string, address?: string, trap?: Trap): Promise<EngineProcess> {
    const started = new EngineProcess(folder, address, trap)
    try {
      await within(started.#opened, 'a process that opens the engine')
    } catch (cause) {
      const { exitCode, signalCode } = started.#child
      started.signal('SIGKILL')
      const lines = [`the engine did not open; exit: ${exitCode ?? signalCode ?? 'none'}`, ...started.#errorLines]
      throw new Error(lines.join('\n'), { cause })
    }
    return started
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  async order(order: Order): Promise<string | number | boolean> {
    const reply = await within(this.tryOrder(order), order.kind)
    assert.equal(reply.code, undefined)
    return reply.value ?? false
  }

  tryOrder(order: Order): Promise<Reply> {
    const id = ++this.#orders
    this.#child.send({ ...order, id })
    return new Promise((resolve) => this.#waiting.set(id, resolve))
  }

  async grantWithKey(ttlMs: number, key: string): Promise<string> {
    const lease = String(await this.order({ kind: 'grant', ttlMs }))
    await this.order({ kind: 'put', key, text: 'held', lease })
    return lease
  }

  hasEnded(lease: string): boolean {
    return this.#endedLeases.has(lease)
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name)
  }

  get exited(): Promise<void> {
    return this.#exited
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }

  #onMessage(message: Exclude<Message, { opened: true }>): void {
    if ('ended' in message) this.#endedLeases.add(message.ended)
    else if ('acknowledged' in message) this.acknowledged = message.acknowledged
    else {
      this.#waiting.get(message.id)?.(message)
      this.#waiting.delete(message.id)
    }
  }
}

function optionsFor(trap: Trap | undefined): ForkOptions {
  if (trap === undefined) return { execArgv: [] }
  const filters = ['-e', `trace=${trap.call}`, '-e', `inject=${trap.call}:signal=${trap.signal}:when=1`]
  if (trap.path !== undefined) filters.push('-P', trap.path)
  // The compile cache renames files too.
  const env = { ...process.env, NODE_COMPILE_CACHE: undefined, NODE_OPTIONS: undefined }
  return { execPath: 'strace', execArgv: ['-D', '-f', '-q', ...filters, process.execPath], env, silent: true }
}

/** The reason to skip a test that needs strace, or false. */
export function missingStrace(): string | false {
  const { status } = spawnSync('strace', ['-qq', '-o', '/dev/null', 'true'])
  return status !== 0 && 'needs strace, and the right to trace: apt-get install strace'
}
