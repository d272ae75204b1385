/** One request that waits, with its time limit and its signal, and the grant that it gets. */
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import type { Cancel } from '../../platform/clock.ts'
import { CardumenError, withLastError } from '../../base/cardumen-error.ts'
import { timerMsMax } from '../../kernel/sleep.ts'
import type { AcquireUnitsOptions, Hold } from './interface.ts'
import type { QueueName } from './tickets.ts'

/** How long a try, or the release of a semaphore, waits for an engine or a holder that does not answer. */
export const answerMsMax = 3_000

export interface Request extends AcquireUnitsOptions {
  /** Only for leaders. Higher is served first, but takes nothing from a holder. Default 0. */
  readonly priority?: number | undefined
  /** The part of `timeoutMs` that has passed already. */
  readonly spentMs?: number
  /** Who waits and holds, in the graph of waits. Default: the current task. */
  readonly task?: object
}

export class Waiter {
  readonly name: QueueName
  readonly request: Request
  readonly isTry: boolean
  readonly task: object | undefined
  /** When it began to wait or, after its grant, to hold. */
  sinceMs = 0
  /** Takes the waiter out of its queue. */
  onFailed: (() => void) | undefined
  #resolve: ((grant: Grant) => void) | undefined
  #reject: ((error: CardumenError) => void) | undefined
  readonly #outcome = new Promise<Grant>((resolve, reject) => {
    this.#resolve = resolve
    this.#reject = reject
  })
  #cancelTimer: Cancel | undefined
  #onAbort: (() => void) | undefined
  #isOver = false

  constructor(name: QueueName, request: Request, task: object | undefined) {
    this.task = task
    this.name = name
    this.request = request
    this.isTry = request.timeoutMs === 0
  }

  /** Call this after the waiter has entered its queue: a grant that came at once needs no timer and no listener. */
  wait({ clock, engine }: Pick<Member, 'clock' | 'engine'>): Promise<Grant> {
    if (!this.#isOver) {
      this.sinceMs = clock.now()
      const { signal, timeoutMs = Infinity, spentMs = 0 } = this.request
      const leftMs = this.isTry ? answerMsMax : Math.max(0, timeoutMs - spentMs)
      if (leftMs <= timerMsMax) this.#cancelTimer = clock.after(leftMs, () => this.timeOut(engine.lastError))
      this.#onAbort = () => this.fail(waitCancelled(this.name, this.request))
      signal?.addEventListener('abort', this.#onAbort)
    }
    return this.#outcome
  }

  succeed(grant: Grant): void {
    this.#end()
    this.#resolve?.(grant)
  }

  timeOut(lastError?: CardumenError): void {
    const text = `Timed out after ${this.request.timeoutMs} ms waiting for ${describe(this.name)}.`
    const hint = `\`cardumen work ${this.name.kind === 'leader' ? 'leaders' : 'locks'}\` shows who holds it.`
    this.fail(withLastError(new CardumenError('timed-out', text, { hint }), lastError))
  }

  fail(error: CardumenError): void {
    this.#end()
    this.#reject?.(error)
    this.onFailed?.()
  }

  #end(): void {
    this.#isOver = true
    this.#cancelTimer?.()
    if (this.#onAbort !== undefined) this.request.signal?.removeEventListener('abort', this.#onAbort)
  }
}

export function describe({ kind, path }: Pick<QueueName, 'kind' | 'path'>): string {
  return `the ${kind === 'leader' ? 'leadership of' : kind} ${path}`
}

export function waitCancelled(name: QueueName, { signal }: Request): CardumenError {
  return new CardumenError('cancelled', `The wait for ${describe(name)} was cancelled.`, { cause: signal?.reason })
}

/** One grant of a ticket: the `Hold` that a program gets. */
export class Grant implements Hold {
  readonly token: number
  readonly #owned: Owned
  #onRelease: (() => Promise<unknown> | undefined) | undefined
  #released: Promise<unknown> | undefined
  #signal: Signal | undefined

  /** @param onRelease - may return what `await using` waits for. */
  constructor(token: number, owned: Owned, onRelease: () => Promise<unknown> | undefined) {
    this.token = token
    this.#owned = owned
    this.#onRelease = onRelease
  }

  /** Made at first use, because a signal costs more than a grant. It stays aborted even after a late renewal. */
  get signal(): Signal {
    this.#signal ??= this.#owned.signal
    return this.#signal
  }

  get isReleased(): boolean {
    return this.#onRelease === undefined
  }

  release(): void {
    const onRelease = this.#onRelease
    if (onRelease === undefined) return
    this.#onRelease = undefined
    this.#owned.forget()
    this.#released = onRelease()
  }

  [Symbol.dispose](): void {
    this.release()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.release()
    await this.#released
  }
}
