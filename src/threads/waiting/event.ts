/**
 * `Event`: a flag that threads wait for.
 *
 *     word:  may have waiters | is set
 *
 * Setting the flag releases every thread that waits at that moment, even if the flag is cleared again at once. The
 * release is recorded in each wait's row, so a slow thread does not check the flag again and cannot miss it.
 */
import { self } from '../memory/parties.ts'
import { ownWordsAt } from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import { arena } from '../memory/arena.ts'
import type { Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import { existing, type NamedOptions, newHandle, Primitive, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import { grant, isGranted, waitsFor, wakeAll } from './wait-table.ts'

/** The options of an `Event`. */
export type EventOptions = NamedOptions

const setBit = 1
const waitersBit = 2

/** A flag that threads can wait for. */
export class Event extends Primitive {
  readonly #site: Site
  readonly #waiting: Waiting

  constructor(options: EventOptions = {}) {
    const site = new Site('event', options, ['name'], () => ({ handle: newHandle('event', options.name) }))
    super('event', site)
    this.#site = site
    this.#waiting = site.waiting((row, isSignalled) => this.#attempt(row, isSignalled))
  }

  get isSet(): boolean {
    return (this.#site.load() & setBit) !== 0
  }

  /** Releases all waiting threads; later waits return at once until the event is cleared. @throws CardumenError `closed` */
  set(): void {
    const { remote, words, at, handle } = this.#site
    if (remote !== undefined) return void remote.askNow('set')
    this.#site.assertOpen()
    if ((Atomics.exchange(words, at, setBit) & waitersBit) !== 0) grantAll(handle.index)
  }

  /** @throws CardumenError `closed` */
  clear(): void {
    const { remote, words, at } = this.#site
    if (remote !== undefined) return void remote.askNow('clear')
    this.#site.assertOpen()
    Atomics.and(words, at, ~setBit)
  }

  /**
   * Blocks until the event is set.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock`, `closed`
   */
  wait(options?: WaitOptions): void {
    checkWaitOptions(options)
    const { remote } = this.#site
    this.#site.assertMayBlock('wait')
    if (remote !== undefined) return void remote.askBlocking('wait', undefined, options)
    if (options === undefined && this.isSet) return
    block(self(), this.#waiting, options)
  }

  /** Like `wait`, but awaitable. */
  async waitAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    const { remote } = this.#site
    await (remote?.ask('wait', undefined, options) ?? blockAsync(self(), this.#waiting, options))
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'wait':
        return blockAsync(party, this.#waiting, options)
      case 'set':
        return this.set()
      case 'clear':
        return this.clear()
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  #attempt(row: number, isSignalled: boolean): boolean {
    const { words, at } = this.#site
    if (isSignalled && isGranted(row)) return true
    for (;;) {
      const seen = Atomics.load(words, at)
      if ((seen & setBit) !== 0) return true
      if (Atomics.compareExchange(words, at, seen, seen | waitersBit) === seen) return false
    }
  }
}

export const unpackEvent: Unpack = (source) => new Event(existing(source))

function grantAll(index: number): void {
  for (const found of waitsFor(index)) grant(found)
}

/**
 * Finishes the work of a thread that died while setting the event. If the event is not set, the woken waiters mark it
 * again as having waiters.
 */
export function settleEvent(index: number): void {
  if ((Atomics.load(arena().words, ownWordsAt(index)) & setBit) !== 0) grantAll(index)
  else wakeAll(index)
}
