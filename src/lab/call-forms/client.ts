/**
 * The program of a client in the scenario `call-forms`. In each round it sends two requests, computes, and waits for
 * both replies.
 *
 * It has one processor and one send buffer. `blocking`: it stands still until a request is on the link. `copied`: it
 * pays for a copy of the request, which is sent while it computes. `interrupting`: it continues immediately but cannot
 * reuse its buffer until the request is on the link, and pays for the interrupt that reports this. Costs are in virtual
 * time.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Random } from '../../base/random.ts'
import type { FormRunOptions } from './scenario-run.ts'

/** What a client needs from its world. */
export interface ClientHost {
  /** The client's own stream, so that its pauses are the same in every form. */
  readonly random: Random
  readonly figures: ClientFigures
  nowMs(): number
  /** Runs a function after a delay, unless the client's life has ended by then. */
  after(delayMs: number, run: () => void): void
  /** Opens a call and returns its number. `isOver` is called when it has ended, whatever the result. */
  open(isOver: () => void): number
  find(found: (server: Address | undefined) => void): void
  submit(id: number, to: Address | undefined): void
}

export interface ClientFigures {
  /** How long the processor stood still. */
  idleMs: number
  /** Time spent on copying and interrupts. */
  overheadMs: number
}

export const requestBytes = 4_000
/** The bandwidth of each link, also used by the network: 10 megabits per second. */
export const linkBytesPerMs = 1_250
const callsARound = 2
/** Time from the start of one round to the start of the next, if its replies have arrived by then. */
const roundMs = { min: 25, max: 75 } as const
const computeMs = 6
const copyBytesPerMs = 10_000
const interruptMs = 0.1
const transmitMs = requestBytes / linkBytesPerMs

export class CallingClient {
  readonly #terms: FormRunOptions
  readonly #host: ClientHost
  /** Whether the client will not start another round. */
  isDone = false
  #rounds = 0
  #pending = 0
  #isWaiting = false
  #waitsSinceMs = 0
  #nextAtMs = 0
  #bufferFreeAtMs = 0
  /** The number of interrupts that will delay the current computation. */
  #interrupts = 0

  constructor(terms: FormRunOptions, host: ClientHost) {
    this.#terms = terms
    this.#host = host
  }

  begin(): void {
    this.#host.after(this.#pauseMs(), () => this.#beginRound())
  }

  #beginRound(): void {
    const nowMs = this.#host.nowMs()
    if (nowMs >= this.#terms.durationMs || this.#rounds >= this.#terms.roundsMax) {
      this.isDone = true
      return
    }
    this.#rounds++
    this.#nextAtMs = nowMs + this.#pauseMs()
    this.#interrupts = 0
    this.#pending = callsARound
    this.#isWaiting = false
    const ids = Array.from({ length: callsARound }, () => this.#host.open(() => this.#onOver()))
    this.#host.find((at) => {
      this.#host.figures.idleMs += this.#host.nowMs() - nowMs
      this.#sendAll(ids, at)
    })
  }

  #sendAll(ids: readonly number[], at: Address | undefined): void {
    const [id, ...others] = ids
    if (id === undefined) return this.#compute()
    this.#send(id, at, () => this.#sendAll(others, at))
  }

  #send(id: number, at: Address | undefined, sent: () => void): void {
    const submit = (): void => this.#host.submit(id, at)
    if (at === undefined) {
      submit()
      return sent()
    }
    switch (this.#terms.form.blocking) {
      case 'blocking':
        submit()
        return this.#idle(transmitMs, sent)
      case 'copied': {
        const copyMs = requestBytes / copyBytesPerMs
        this.#host.figures.overheadMs += copyMs
        return this.#host.after(copyMs, () => {
          submit()
          sent()
        })
      }
      case 'interrupting':
        return this.#idle(Math.max(0, this.#bufferFreeAtMs - this.#host.nowMs()), () => {
          this.#bufferFreeAtMs = this.#host.nowMs() + transmitMs
          this.#host.figures.overheadMs += interruptMs
          this.#interrupts++
          submit()
          sent()
        })
    }
  }

  #compute(): void {
    this.#host.after(computeMs + this.#interrupts * interruptMs, () => {
      this.#isWaiting = true
      this.#waitsSinceMs = this.#host.nowMs()
      if (this.#pending === 0) this.#endRound()
    })
  }

  #onOver(): void {
    this.#pending--
    if (this.#pending === 0 && this.#isWaiting) this.#endRound()
  }

  #endRound(): void {
    const nowMs = this.#host.nowMs()
    this.#isWaiting = false
    this.#host.figures.idleMs += nowMs - this.#waitsSinceMs
    this.#host.after(Math.max(0, this.#nextAtMs - nowMs), () => this.#beginRound())
  }

  #pauseMs(): number {
    return roundMs.min + this.#host.random.next() * (roundMs.max - roundMs.min)
  }

  #idle(forMs: number, then: () => void): void {
    this.#host.figures.idleMs += forMs
    this.#host.after(forMs, then)
  }
}
