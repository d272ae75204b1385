/** Keeps one `ClaimIndex` up to date until its watch ends. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { signalSource } from '../../base/signal.ts'
import { asError } from '../../base/thrown.ts'
import { ClaimIndex } from './claim-index.ts'
import type { Keys } from './keys.ts'
import { prefixes } from './run-key-layout.ts'

/** A watch of etcd outlasts any outage, but a claim must not wait for that long. */
const silenceMsMax = 10_000

export class IndexFollower {
  readonly index: ClaimIndex
  /** Never rejects: see `failure`. */
  readonly loaded: Promise<void>
  isLoaded = false
  failure: Error | undefined
  readonly #keys: Keys
  readonly #onChanged: () => void
  readonly #stop = signalSource()
  readonly #sleepers = new Set<() => void>()

  /** @param onChanged - also called when the follower has failed. */
  constructor(keys: Keys, onChanged: () => void) {
    this.index = new ClaimIndex(keys)
    this.#keys = keys
    this.#onChanged = onChanged
    const loading = this.index.load()
    this.loaded = loading.catch((error: unknown) => this.fail(asError(error)))
    loading.then(() => this.#follow()).catch((error: unknown) => this.fail(asError(error)))
  }

  /** Whether a choice would see all changes up to the revision. @throws the follower's failure. */
  hasReached(wanted: number): boolean {
    if (this.failure !== undefined) throw this.failure
    return this.index.revision >= wanted && this.index.isFilled
  }

  /** Waits for a change that is known to be on its way. */
  async expectChange(): Promise<void> {
    if (await this.sleep(silenceMsMax)) return
    const message = `The engine has not reported a change of the queues within ${silenceMsMax} ms.`
    throw new CardumenError('engine-failed', message, { executed: 'no' })
  }

  /** Resolves to true at the next change, or to false after the time. */
  sleep(timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const wake = (hasChanged = true): void => {
        cancel()
        this.#sleepers.delete(wake)
        resolve(hasChanged)
      }
      const cancel = this.#keys.clock.after(timeoutMs, () => wake(false))
      this.#sleepers.add(wake)
    })
  }

  fail(error: Error): void {
    if (this.failure !== undefined) return
    this.failure = error
    this.#stop.abort()
    this.#announce()
  }

  async #follow(): Promise<void> {
    this.isLoaded = true
    const from = revision(this.index.revision + 1)
    for await (const batch of this.#keys.watch(prefixes.claims, { from, signal: this.#stop.signal })) {
      this.index.apply(batch)
      if (!this.index.isFilled) await this.index.fill()
      this.#announce()
    }
    this.fail(new CardumenError('closed', 'the engine was closed'))
  }

  #announce(): void {
    for (const wake of this.#sleepers) wake()
    this.#onChanged()
  }
}
