/** One watch of a prefix for any number of waits. It opens with the first, and closes when it has been of no use for a while. */
import { revision } from '../../base/identifiers.ts'
import { type Signal, whenAborted } from '../../base/signal.ts'
import type { Change } from '../../platform/engine.ts'
import { type Keys, latestRevision } from './keys.ts'

const unusedBatchesMax = 64

export interface AwaitedKey {
  /** The prefix itself stands for all keys below it. */
  readonly key: string
  /** Reads whether the wait is already over. */
  holds(): Promise<boolean>
  isEndedBy(change: Change, revision: number): boolean
}

interface Wait {
  readonly awaited: AwaitedKey
  resolve(): void
  reject(error: unknown): void
}

export class SharedWatch {
  readonly #keys: Keys
  readonly #prefix: string
  readonly #waits = new Map<string, Set<Wait>>()
  /** Resolves to the revision after which the watch begins. Undefined while there is no watch. */
  #start: Promise<number> | undefined

  constructor(keys: Keys, prefix: string) {
    this.#keys = keys
    this.#prefix = prefix
  }

  /** @throws CardumenError what the engine throws. */
  async until(awaited: AwaitedKey, signal: Signal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const wait: Wait = { awaited, resolve, reject }
    const waits = this.#waits.get(awaited.key) ?? new Set<Wait>()
    this.#waits.set(awaited.key, waits.add(wait))
    whenAborted(signal, resolve)
    const check = async (): Promise<void> => {
      if (waits.has(wait) && (await awaited.holds())) resolve()
    }
    this.#open().then(check).catch(reject)
    try {
      await promise
    } finally {
      signal.removeEventListener('abort', resolve)
      waits.delete(wait)
      if (waits.size === 0) this.#waits.delete(awaited.key)
    }
  }

  #open(): Promise<number> {
    if (this.#start !== undefined) return this.#start
    const start = latestRevision(this.#keys)
    this.#start = start
    this.#follow(start).catch((error: unknown) => this.#end((wait) => wait.reject(error)))
    return start
  }

  async #follow(start: Promise<number>): Promise<void> {
    let unusedBatches = 0
    for await (const batch of this.#keys.watch(this.#prefix, { from: revision((await start) + 1) })) {
      unusedBatches = this.#waits.size === 0 ? unusedBatches + 1 : 0
      if (unusedBatches > unusedBatchesMax) break
      for (const change of batch.changes)
        for (const wait of this.#waits.get(change.key) ?? this.#waits.get(this.#prefix) ?? [])
          if (wait.awaited.isEndedBy(change, batch.revision)) wait.resolve()
    }
    this.#end((wait) => wait.resolve())
  }

  #end(settle: (wait: Wait) => void): void {
    this.#start = undefined
    for (const waits of this.#waits.values()) waits.forEach(settle)
  }
}
