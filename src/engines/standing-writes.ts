/**
 * Writes that the engine's thread makes when the program's event loop is blocked (`Engine.whenBlocked`).
 *
 * The thread probes the main thread while any such write is registered. It counts its own ticks instead of time, so a
 * process that was stopped as a whole does not count as blocked. Each write has a state in shared memory, which decides
 * a race between the two threads.
 */
import type { ErrorCode } from '../base/error-codes.ts'
import { engineOutage } from '../base/temporary-errors.ts'
import { blockedMsMin, type StandingWrite, type Transaction } from '../platform/engine.ts'

const ticksUntilBlocked = 4
const standing = 0
const suspended = 1
const made = 2
const cancelled = 3

type OnError = (task: string, error: unknown, expected: readonly ErrorCode[]) => void

export interface StandingRequest {
  readonly kind: 'stand'
  readonly transaction: Transaction
  readonly state: Int32Array
  /** The main thread answers a probe by setting this to 1, which wakes no thread. All its requests share this memory. */
  readonly awake: Int32Array
}

/** `blocked`: writes were made. */
export interface StandingReport {
  readonly kind: 'probe' | 'blocked'
}

/** The main thread's side of one write. */
export class SharedStandingWrite implements StandingWrite {
  readonly state: Int32Array = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  readonly #onCancelled: () => void

  constructor(onCancelled: () => void) {
    this.#onCancelled = onCancelled
  }

  get isMade(): boolean {
    return Atomics.load(this.state, 0) === made
  }

  suspend(): boolean {
    return Atomics.compareExchange(this.state, 0, standing, suspended) !== made
  }

  resume(): void {
    Atomics.compareExchange(this.state, 0, suspended, standing)
  }

  cancel(): boolean {
    this.#onCancelled()
    if (!this.suspend()) return false
    Atomics.store(this.state, 0, cancelled)
    return true
  }
}

/** The side of the engine's thread. */
export class StandingWrites {
  readonly #onError: OnError
  readonly #report: (report: StandingReport) => void
  readonly #write: (transaction: Transaction) => Promise<unknown>
  readonly #writes = new Map<Int32Array, Transaction>()
  #ticker: NodeJS.Timeout | undefined
  /** Undefined while no probe is unanswered. */
  #ticksSinceProbe: number | undefined

  /** @param write - is called again at the next tick if it rejects while the event loop is still blocked. */
  constructor(
    report: (report: StandingReport) => void,
    write: (transaction: Transaction) => Promise<unknown>,
    onError: OnError,
  ) {
    this.#onError = onError
    this.#report = report
    this.#write = write
  }

  onRequest({ state, transaction, awake }: StandingRequest): void {
    this.#writes.set(state, transaction)
    this.#ticker ??= setInterval(() => this.#tick(awake), blockedMsMin / ticksUntilBlocked).unref()
  }

  #tick(awake: Int32Array): void {
    if (Atomics.exchange(awake, 0, 0) === 1) this.#ticksSinceProbe = undefined
    if (this.#ticksSinceProbe !== undefined) this.#ticksSinceProbe++
    const isBlocked = this.#ticksSinceProbe !== undefined && this.#ticksSinceProbe >= ticksUntilBlocked
    let hasMade = false
    for (const [state, transaction] of this.#writes) {
      const before = isBlocked ? Atomics.compareExchange(state, 0, standing, made) : Atomics.load(state, 0)
      if (before === suspended || (before === standing && !isBlocked)) continue
      this.#writes.delete(state)
      if (before === cancelled || !isBlocked) continue
      hasMade = true
      this.#write(transaction).catch((error: unknown) => {
        this.#onError('write for a blocked event loop', error, engineOutage)
        this.onRequest({ kind: 'stand', state, transaction, awake })
      })
    }
    if (hasMade) this.#report({ kind: 'blocked' })
    if (this.#writes.size === 0) {
      clearInterval(this.#ticker)
      this.#ticker = undefined
    } else if (this.#ticksSinceProbe === undefined) {
      this.#ticksSinceProbe = 0
      this.#report({ kind: 'probe' })
    }
  }
}
