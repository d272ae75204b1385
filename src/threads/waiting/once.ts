/**
 * `Once`: runs a function in one thread, while the other threads wait until it is done.
 *
 *     word:  may have waiters | state (idle, running, done) | runner's party (10 bits)
 *
 * The first thread to reach `call` runs its function. If that throws, or the thread dies, the next thread runs its own.
 * The function's result stays in its thread; whatever the other threads need of it must go through shared memory.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { arena } from '../memory/arena.ts'
import { self } from '../memory/parties.ts'
import { ownWordsAt } from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import type { Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import { existing, type NamedOptions, newHandle, Primitive, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import { wakeFirst, wakeAll } from './wait-table.ts'

/** The options of a `Once`. */
export type OnceOptions = NamedOptions

const runnerMask = 0x3ff
const running = 0x400
const done = 0x800
const waitersBit = 0x1000

/** Runs an action once, however many threads ask for it. */
export class Once extends Primitive {
  readonly #site: Site

  constructor(options: OnceOptions = {}) {
    const site = new Site('once', options, ['name'], () => ({ handle: newHandle('once', options.name) }))
    super('once', site)
    this.#site = site
  }

  get isDone(): boolean {
    return (this.#site.load() & done) !== 0
  }

  /**
   * Runs the function if no thread has completed it yet, and blocks while another thread runs it. Returns whether this
   * call ran it.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock` (called from within its own function),
   * `closed`
   */
  call(action: () => void, options?: WaitOptions): boolean {
    checkWaitOptions(options)
    if (!this.#begin(options)) return false
    let isDone = false
    try {
      action()
      isDone = true
    } finally {
      this.#end(isDone)
    }
    return true
  }

  /** Like `call`, but awaitable. The function may be asynchronous. */
  async callAsync(action: () => void | Promise<void>, options?: AsyncWaitOptions): Promise<boolean> {
    checkWaitOptions(options)
    const isRunner = await (this.#site.remote?.ask('begin', undefined, options) ?? this.#beginFor(self(), options))
    if (isRunner !== true) return false
    let isDone = false
    try {
      await action()
      isDone = true
    } finally {
      this.#end(isDone)
    }
    return true
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'begin':
        return this.#beginFor(party, options)
      case 'end':
        return this.#endFor(party, argument === true)
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  /** Returns whether this thread is the one to run the function. */
  #begin(options: WaitOptions | undefined): boolean {
    const { remote, words, at } = this.#site
    if (remote === undefined && this.isDone) return false
    this.#site.assertMayBlock('call')
    if (remote !== undefined) return remote.askBlocking('begin', undefined, options) === true
    const me = self()
    if ((Atomics.load(words, at) & ~waitersBit) === (running | me))
      throw new CardumenError('deadlock', `This thread already runs ${this.#site.text} and would wait for itself.`)
    const waiting = this.#waiting(me)
    block(me, waiting, options)
    return waiting.isMine
  }

  async #beginFor(party: number, options: AsyncWaitOptions | undefined): Promise<boolean> {
    const waiting = this.#waiting(party)
    await blockAsync(party, waiting, options)
    return waiting.isMine
  }

  #waiting(party: number): Waiting & { isMine: boolean } {
    const { words, at } = this.#site
    const attempt = (): boolean => {
      for (;;) {
        const seen = Atomics.load(words, at)
        if ((seen & done) !== 0) return true
        const isIdle = (seen & running) === 0
        const wanted = isIdle ? seen | running | party : seen | waitersBit
        if (Atomics.compareExchange(words, at, seen, wanted) !== seen) continue
        waiting.isMine = isIdle
        return isIdle
      }
    }
    const waiting = Object.assign(this.#site.waiting(attempt), { isMine: false })
    return waiting
  }

  #end(isDone: boolean): void {
    const { remote } = this.#site
    if (remote !== undefined) remote.askNow('end', isDone)
    else this.#endFor(self(), isDone)
  }

  #endFor(party: number, isDone: boolean): void {
    const { words, at, handle } = this.#site
    if (!this.#site.isOpen) return
    if ((Atomics.load(words, at) & ~waitersBit) !== (running | party))
      throw new CardumenError('not-owner', `${this.#site.text} is not being run by this thread.`)
    Atomics.store(words, at, isDone ? done : 0)
    settleOnce(handle.index)
  }
}

export const unpackOnce: Unpack = (source) => new Once(existing(source))

/** Wakes all waiters once the function is done, or one waiter if the next thread has to run it. */
export function settleOnce(index: number): void {
  const seen = Atomics.load(arena().words, ownWordsAt(index))
  if ((seen & done) !== 0) wakeAll(index)
  else if ((seen & running) === 0) wakeFirst(index)
}

/** If the dead party was running the function, the next thread runs it. */
export function recoverOnce(index: number, dead: number): void {
  const { words } = arena()
  const at = ownWordsAt(index)
  if ((Atomics.load(words, at) & ~waitersBit) !== (running | dead)) return
  Atomics.store(words, at, 0)
  settleOnce(index)
}

/** The party that runs the function now; 0 if there is none. */
export function runnerOf(index: number): number {
  const seen = Atomics.load(arena().words, ownWordsAt(index))
  return (seen & running) === 0 ? 0 : seen & runnerMask
}
