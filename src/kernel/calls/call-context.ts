/**
 * The context that a handler receives with its call. Capability and signal are created only for handlers that read
 * them. The signal has its own deadline timer: the caller cancels at the deadline too, but it may be paused or
 * disconnected.
 */
import type { Cancel, Clock } from '../../platform/clock.ts'
import { assert } from '../../base/assert.ts'
import type { Address } from '../../base/identifiers.ts'
import { type Signal, type SignalSource, signalSource } from '../../base/signal.ts'
import type { Served } from '../../protocols/rpc/messages.ts'
import type { Capability } from '../capabilities/capability.ts'
import type { CallContext } from '../service.ts'
import { timerMsMax } from '../sleep.ts'
import type { ServedService, Target } from './served-service.ts'

export class ServedCall implements CallContext {
  readonly caller: Address
  readonly remainingMs: number
  readonly #slot: number
  readonly #sequence: number
  readonly #traceContext: string | undefined
  #target: Target | undefined
  #service: ServedService | undefined
  readonly #clock: Clock
  readonly #deadline: number
  #cancelDeadline: Cancel | undefined
  #source: SignalSource | undefined
  #aborted = false

  constructor(
    of: Served & { readonly traceContext?: string | undefined },
    deadline: number,
    clock: Clock,
    nowMs: number = clock.now(),
  ) {
    this.caller = of.caller
    this.#slot = of.slot
    this.#sequence = of.sequence
    this.#traceContext = of.traceContext
    this.remainingMs = deadline - nowMs
    this.#deadline = deadline
    this.#clock = clock
  }

  /** The time that a call has left now. Its `remainingMs` is that of its arrival. */
  static leftMsOf(context: CallContext): number {
    return #deadline in context ? context.#deadline - context.#clock.now() : context.remainingMs
  }

  /** Call this before the handler runs. */
  admitted(target: Target, service: ServedService): void {
    this.#target = target
    this.#service = service
  }

  /** For the kernel, like `sequence`. A getter, so that logging a context does not show it. */
  get slot(): number {
    return this.#slot
  }

  get sequence(): number {
    return this.#sequence
  }

  get traceContext(): string | undefined {
    return this.#traceContext
  }

  get object(): number {
    return this.#target?.object ?? 0
  }

  get rights(): number {
    return this.#target?.rights ?? 0
  }

  get capability(): Capability {
    const capability = this.#target && this.#service?.capabilityOf(this.#target)
    assert(capability !== undefined, 'a handler runs for a request that was admitted')
    return capability
  }

  get signal(): Signal {
    if (this.#source === undefined) {
      this.#source = signalSource()
      if (this.#aborted) this.#source.abort()
      else this.#watchDeadline()
    }
    return this.#source.signal
  }

  abort(): void {
    this.#aborted = true
    this.#source?.abort()
  }

  /** Call this when the handler has ended. */
  end(): void {
    this.#cancelDeadline?.()
  }

  #watchDeadline(): void {
    const leftMs = Math.max(0, this.#deadline - this.#clock.now())
    if (leftMs <= timerMsMax) this.#cancelDeadline = this.#clock.after(leftMs, () => this.abort(), { background: true })
  }
}
