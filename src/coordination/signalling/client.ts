/** `system.event`, and a `system.semaphore` that signals: each method is a rule for changing a counter. */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { type RequestOptions, checkRequestOptions } from '../../core/store/engine-request.ts'
import { checkTarget, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { AcquireOptions, AcquireUnitsOptions } from '../locks/interface.ts'
import type { Counter, Counters } from './stored-counters.ts'
import type { SignallingSemaphore, SystemEvent } from './interface.ts'

const unitsMax = 2_147_483_647

export class SemaphoreClient implements SignallingSemaphore {
  /** Returns the counters of the system's current member. */
  readonly #counters: () => Counters
  readonly #counter: Counter

  constructor(counters: () => Counters, target: ResourceTarget, initial: number) {
    checkTarget(target, 'semaphore')
    checkCount('The number of units', initial, 0, unitsMax)
    this.#counters = counters
    this.#counter = { target, kind: 'signalling semaphore', initial }
  }

  get value(): Promise<number> {
    return this.#counters().read(this.#counter, 'value')
  }

  async acquireAsync(options: AcquireUnitsOptions = {}): Promise<void> {
    checkOptionNames('acquireAsync', options, ['signal', 'timeoutMs', 'count'])
    await this.#acquire(options.count ?? 1, true, options)
  }

  async tryAcquire(count = 1, options?: RequestOptions): Promise<boolean> {
    checkRequestOptions('tryAcquire', options)
    return await this.#acquire(count, false, options)
  }

  async holdAsync(options: AcquireUnitsOptions = {}): Promise<Disposable & AsyncDisposable> {
    const { count } = options
    await this.acquireAsync(options)
    let released: Promise<void> | undefined
    const release = (): Promise<void> => (released ??= this.release(count, { timeoutMs: Infinity }))
    return {
      [Symbol.asyncDispose]: release,
      [Symbol.dispose]: () =>
        void release().catch(reportAs(this.#counters(), 'release a semaphore', ['object-unknown'])),
    }
  }

  async release(count = 1, options?: RequestOptions): Promise<void> {
    checkRequestOptions('release', options)
    checkCount('count', count, 1, unitsMax)
    const next = (units: number): number => {
      if (units + count <= unitsMax) return units + count
      throw new CardumenError('semaphore-overflow', `The semaphore has ${units} units; the limit is ${unitsMax}.`)
    }
    await this.#counters().apply(this.#counter, { operation: 'release', right: 'modify', next }, options)
  }

  #acquire(count: number, waits: boolean, options: RequestOptions | undefined): Promise<boolean> {
    checkCount('count', count, 1, unitsMax)
    const next = (units: number): number | undefined => (units >= count ? units - count : undefined)
    const undo = (units: number): number => units + count
    return this.#counters().apply(this.#counter, { operation: 'acquire', right: 'modify', next, waits, undo }, options)
  }
}

/** The event's counter grows with each change, and is odd while it is set. So a slow waiter cannot miss a `set`. */
export class EventClient implements SystemEvent {
  readonly #counters: () => Counters
  readonly #counter: Counter

  constructor(counters: () => Counters, target: ResourceTarget) {
    checkTarget(target, 'event')
    this.#counters = counters
    this.#counter = { target, kind: 'event', initial: 0 }
  }

  get isSet(): Promise<boolean> {
    return this.#counters().read(this.#counter, 'isSet').then(isOdd)
  }

  set(options?: RequestOptions): Promise<void> {
    return this.#change('set', options)
  }

  clear(options?: RequestOptions): Promise<void> {
    return this.#change('clear', options)
  }

  async waitAsync(options?: AcquireOptions): Promise<void> {
    checkRequestOptions('waitAsync', options)
    let first: number | undefined
    const next = (changes: number): number | undefined => {
      first ??= changes
      return isOdd(changes) || changes !== first ? changes : undefined
    }
    await this.#counters().apply(this.#counter, { operation: 'wait', right: 'read', next, waits: true }, options)
  }

  async #change(operation: 'set' | 'clear', options: RequestOptions | undefined): Promise<void> {
    checkRequestOptions(operation, options)
    const next = (changes: number): number => (isOdd(changes) === (operation === 'set') ? changes : changes + 1)
    await this.#counters().apply(this.#counter, { operation, right: 'modify', next }, options)
  }
}

function isOdd(count: number): boolean {
  return count % 2 === 1
}
