/**
 * `Lock`: one owner at a time, and only the owner may release it.
 *
 *     word:  generation (16 bits) | 0 | may have waiters | owner's party (10 bits, 0: free)
 *
 * Without contention, acquire and release are one compare-and-set each. The owner's number is in the word itself, so
 * the owner is known if it dies. An unfair lock (the default) goes to the first thread that tries after a release, so a
 * woken waiter may find it taken. A fair lock is handed to the waiter that came first. Unfair locks are faster, since
 * the next owner need not be woken to get the lock. The word never matches for a stale object (a closed lock, or one of
 * another process), so the fast path needs no extra check.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkFlag, checkOptionalName } from '../../base/option-checks.ts'
import { arena } from '../memory/arena.ts'
import { partyText, self } from '../memory/parties.ts'
import {
  addPrimitive,
  isOpen,
  ownWordsAt,
  type PrimitiveHandle,
  handleAt,
  type PrimitiveKind,
  publishPrimitive,
  removePrimitive,
} from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import { pack, type Unpack } from '../sending/shareable.ts'
import { assertMayBlock, block, blockAsync, mayBlock, type Waiting } from './block.ts'
import { Hold, release } from './lock-hold.ts'
import { existing, type NamedOptions, Primitive, type PrimitiveState, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import {
  awaitOwner,
  firstWait,
  grantedWord,
  isGranted,
  type LeftWait,
  ownerMask,
  raiseAll,
  raising,
  reportDeadHolder,
  stateOfWait,
  wait,
  waitRow,
  waitState,
  wakeFirst,
} from './wait-table.ts'

/** The options of a `Lock` or `RLock`. */
export interface LockOptions extends NamedOptions {
  /** Whether waiters get the lock in the order in which they came. Default false. */
  readonly fair?: boolean
}

/** The lock's own words. `abandonedBy`: the party that died holding it, until another thread has been told. */
const word = { lock: 0, abandonedBy: 1 } as const

const waitersBit = 0x400
/** The word of a closed lock. No open lock can have this value. */
const closed = -1
/** Attempts before a waiter sleeps. An owner running on another core usually releases the lock within this time. */
const spinsBeforeSleep = 60

export interface LockState extends PrimitiveState {
  readonly isFair: boolean
}

/** Stands in for the word of a lock in another process; the fast path never matches it. */
const nothing = new Int32Array(new SharedArrayBuffer(4)).fill(-1)

/** Admits one thread or task at a time. It can be passed to other threads and processes. */
export class Lock extends Primitive {
  readonly #site: Site
  readonly #words: Int32Array<SharedArrayBuffer>
  readonly #at: number
  readonly #free: number
  readonly #mine: number
  /** The free value or, if this thread may not block, one that the word never has: `acquire` then takes the slow path. */
  readonly #freeIfBlocking: number
  readonly #isFair: boolean

  constructor(options: LockOptions = {}) {
    const site = new Site('lock', options, ['name', 'fair'], () => newLock(options))
    super('lock', site)
    this.#site = site
    this.#isFair = site.state?.isFair ?? false
    this.#words = site.remote === undefined ? site.words : nothing
    this.#at = site.remote === undefined ? site.at : 0
    this.#free = site.handle.generation << 16
    this.#mine = this.#free | self()
    this.#freeIfBlocking = mayBlock ? this.#free : -3
  }

  /** Whether the lock is held now. */
  get isHeld(): boolean {
    if (this.#site.remote !== undefined) return this.#site.remote.askNow('isHeld') === true
    return isOpen(this.#site.handle) && (Atomics.load(this.#words, this.#at) & ownerMask) !== 0
  }

  /**
   * Blocks this thread until it owns the lock.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock` (also where this thread owns it already),
   * `holder-died`, `closed`
   */
  acquire(options?: WaitOptions): void {
    const free = this.#freeIfBlocking
    if (options === undefined && Atomics.compareExchange(this.#words, this.#at, free, this.#mine) === free) return
    this.#acquireSlowly(options)
  }

  /** Takes the lock if it is free now. @throws CardumenError `holder-died`, `closed` */
  tryAcquire(): boolean {
    return (
      Atomics.compareExchange(this.#words, this.#at, this.#free, this.#mine) === this.#free ||
      this.#tryAcquireFor(self())
    )
  }

  /** Like `acquire`, but awaitable. It also excludes other tasks of the same thread. */
  async acquireAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    if (this.#site.remote !== undefined) await this.#site.remote.ask('acquire', undefined, options)
    else await this.#acquireFor(self(), options)
  }

  /** @throws CardumenError `not-held`, `not-owner`, `closed` */
  release(): void {
    if (Atomics.compareExchange(this.#words, this.#at, this.#mine, this.#free) !== this.#mine)
      this.#releaseSlowly(self())
  }

  /** For `using held = lock.hold()`: releases the lock at the end of the block. */
  hold(options?: WaitOptions): Disposable {
    this.acquire(options)
    return new Hold(this, release)
  }

  /** For `using held = await lock.holdAsync()`. */
  async holdAsync(options?: AsyncWaitOptions): Promise<Disposable> {
    await this.acquireAsync(options)
    return new Hold(this, release)
  }

  override close(): void {
    if (this.#site.remote !== undefined) return void this.#site.remote.askNow('close')
    if (isOpen(this.#site.handle)) closeLock(this.#site.handle)
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'acquire':
        return this.#acquireFor(party, options)
      case 'tryAcquire':
        return this.#tryAcquireFor(party)
      case 'release':
        return this.#releaseSlowly(party)
      case 'isHeld':
        return this.isHeld
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  #acquireFor(party: number, options: AsyncWaitOptions | undefined): Promise<void> {
    return blockAsync(party, this.#waiting(party), options)
  }

  #acquireSlowly(options: WaitOptions | undefined): void {
    checkWaitOptions(options)
    if (!mayBlock) assertMayBlock(`Lock.acquire of "${this.name}"`, 'lock.acquireAsync()')
    if (this.#site.remote !== undefined) return void this.#site.remote.askBlocking('acquire', undefined, options)
    const me = self()
    if ((Atomics.load(this.#words, this.#at) & ~waitersBit) === (this.#free | me))
      throw new CardumenError('deadlock', `This thread already holds ${this.#site.text} and would wait for itself.`, {
        hint: 'If a function that holds the lock calls another one that acquires it, use an RLock.',
      })
    if (this.#spin(me)) return
    block(me, this.#waiting(me), options)
  }

  #spin(me: number): boolean {
    for (let look = 0; look < spinsBeforeSleep; look++) {
      const seen = Atomics.load(this.#words, this.#at)
      if (seen === this.#free && Atomics.compareExchange(this.#words, this.#at, seen, seen | me) === seen) return true
      if ((seen & waitersBit) !== 0 && this.#isFair) return false
      Atomics.pause()
    }
    return false
  }

  #waiting(me: number): Waiting {
    return this.#site.waiting((row, isSignalled) => this.#attempt(me, row, isSignalled))
  }

  /** Takes the lock if this waiter is next. Otherwise marks it, so that the releasing thread wakes a waiter. */
  #attempt(me: number, row: number, isSignalled: boolean): boolean {
    if (isSignalled && isGranted(row)) return awaitOwner(this.#site.handle, me)
    for (;;) {
      this.#site.assertOpen()
      const seen = Atomics.load(this.#words, this.#at)
      const isFree = seen !== closed && (seen & ownerMask) === 0
      // The death of the holder may have been reported to this wait just now, and then to no other.
      if (isFree && stateOfWait(row) === waitState.raised) return false
      if (isFree && this.#site.raiseIfAbandoned(word.abandonedBy, row)) return false
      // Keeps the waiters bit set: other waiters may have relied on a mark left by a waiter that is gone.
      const wanted = isFree ? seen | me | waitersBit : seen | waitersBit
      if (Atomics.compareExchange(this.#words, this.#at, seen, wanted) === seen) return isFree
    }
  }

  #tryAcquireFor(me: number): boolean {
    if (this.#site.remote !== undefined) return this.#site.remote.askNow('tryAcquire') === true
    const seen = Atomics.load(this.#words, this.#at)
    if ((seen & ~ownerMask & ~waitersBit) !== this.#free) this.#site.assertOpen()
    if ((seen & ownerMask) !== 0) return false
    this.#site.throwIfAbandoned(word.abandonedBy)
    return Atomics.compareExchange(this.#words, this.#at, seen, seen | me) === seen
  }

  #releaseSlowly(me: number): void {
    if (this.#site.remote !== undefined) return void this.#site.remote.askNow('release')
    const seen = Atomics.load(this.#words, this.#at)
    if ((seen & ~ownerMask & ~waitersBit) !== this.#free) this.#site.assertOpen()
    const owner = seen & ownerMask
    if (owner === 0) throw new CardumenError('not-held', `${this.#site.text} is not held.`)
    if (owner !== me) throw new CardumenError('not-owner', `${this.#site.text} is held by ${partyText(owner)}.`)
    releaseWord(this.#words, this.#site.handle, this.#isFair, me)
  }
}

export const unpackLock: Unpack = (source) => new Lock(existing(source))

export function newLock({ name, fair = false }: LockOptions, own?: PrimitiveKind): LockState {
  checkOptionalName(name)
  checkFlag('fair', fair)
  const kind = own ?? (fair ? 'fair lock' : 'lock')
  const handle = addPrimitive(kind, name)
  Atomics.store(arena().words, ownWordsAt(handle.index) + word.lock, handle.generation << 16)
  publishPrimitive(handle, kind)
  return { handle, isFair: fair }
}

/** @throws CardumenError `option-invalid` if the lock lives in another process */
export function handleOfLock(lock: Lock): PrimitiveHandle {
  const { kind, state } = lock[pack]()
  if (kind === 'lock') return (state as LockState).handle
  throw new CardumenError('option-invalid', `Lock "${lock.name}" lives in another process.`, {
    hint: 'Create the condition in the process that created the lock.',
  })
}

/** Sets the lock's word to `next` if `accepts` accepts the current value. Returns whether it did. */
function changeWord({ index }: PrimitiveHandle, accepts: (seen: number) => boolean, next: number): boolean {
  const { words } = arena()
  const at = ownWordsAt(index) + word.lock
  for (;;) {
    const seen = Atomics.load(words, at)
    if (!accepts(seen)) return false
    if (Atomics.compareExchange(words, at, seen, next) === seen) return true
  }
}

/** Safe to call from several threads at once: a newer lock in the same row has another generation and is left alone. */
function closeLock(handle: PrimitiveHandle): void {
  const isThisLock = (seen: number): boolean => seen !== closed && seen >>> 16 === handle.generation
  changeWord(handle, isThisLock, closed)
  removePrimitive(handle)
  // Repeated because a thread handing the lock over writes the word without checking it.
  changeWord(handle, isThisLock, closed)
  raiseAll(handle.index, raising.closed)
}

/** Releases a lock owned by `me` and wakes the next waiter. */
function releaseWord(words: Int32Array<SharedArrayBuffer>, handle: PrimitiveHandle, isFair: boolean, me: number): void {
  if (isFair) return handOver(words, handle, me)
  const free = handle.generation << 16
  changeWord(handle, (seen) => (seen & ~waitersBit) === (free | me), free)
  // A thread that begins to wait after this scan sees the lock free.
  wakeFirst(handle.index)
}

/** Hands a fair lock to the waiter that came first. `grantedWord` explains the order of the writes. */
function handOver(words: Int32Array<SharedArrayBuffer>, handle: PrimitiveHandle, me: number): void {
  const at = ownWordsAt(handle.index) + word.lock
  const free = handle.generation << 16
  for (;;) {
    const first = firstWait(handle.index)
    if (first === undefined) {
      if (tryFree(words, handle, me)) return
      continue
    }
    const state = waitRow(first.row)
    const next = free | waitersBit | (words[state + wait.party] ?? 0)
    const granted = grantedWord(first.word)
    if (Atomics.compareExchange(words, state, first.word, granted) !== first.word) continue
    // A plain write: the thread could be terminated at a call. No other thread writes the word while we own it.
    words[at] = next
    // If the lock was closed between the two writes, it must stay closed.
    if (!isOpen(handle)) Atomics.compareExchange(words, at, next, closed)
    Atomics.notify(words, state)
    return
  }
}

/** Frees a fair lock without waiters. Returns false if one came meanwhile: we own the lock again, to hand it over. */
function tryFree(words: Int32Array<SharedArrayBuffer>, handle: PrimitiveHandle, me: number): boolean {
  const at = ownWordsAt(handle.index) + word.lock
  const free = handle.generation << 16
  if (!changeWord(handle, (seen) => (seen & ~waitersBit) === (free | me), free)) return true
  if (firstWait(handle.index) === undefined) return true
  for (;;) {
    const seen = Atomics.load(words, at)
    if ((seen & ownerMask) === 0) {
      if (Atomics.compareExchange(words, at, seen, free | me | waitersBit) === seen) return false
    } else if (Atomics.compareExchange(words, at, seen, seen | waitersBit) === seen) return true
  }
}

/**
 * Frees a lock whose owner has died. All waiters fail with `holder-died`; without waiters, the next thread to acquire
 * does. `left` has the dead party's own waits. If it had only just been granted the lock, it changed nothing, so no
 * thread is told.
 */
export function recoverLock(index: number, dead: number, left: readonly LeftWait[]): void {
  const { words } = arena()
  const at = ownWordsAt(index) + word.lock
  const handle = handleAt(index)
  // The thread that was closing the lock may have died before it finished.
  if (Atomics.load(words, at) === closed) return closeLock(handle)
  const isUntouched = left.some(({ state }) => state === waitState.granted)
  if (isUntouched) awaitOwner(handle, dead)
  const seen = Atomics.load(words, at)
  if (seen === closed || (seen & ownerMask) !== dead) return
  if (!isUntouched) reportDeadHolder(index, at + word.abandonedBy, dead)
  // The waiters bit keeps threads off the fast path, where they would miss `abandonedBy`.
  const next = (handle.generation << 16) | waitersBit
  changeWord(handle, (now) => now !== closed && (now & ownerMask) === dead, next)
  wakeFirst(index)
}

/** Completes a release whose thread died before it woke a waiter: wakes one, or marks a held lock as having waiters. */
export function settleLock(index: number): void {
  const { words } = arena()
  const at = ownWordsAt(index) + word.lock
  for (;;) {
    const seen = Atomics.load(words, at)
    if (seen === closed || (seen & ownerMask) === 0) break
    if (Atomics.compareExchange(words, at, seen, seen | waitersBit) === seen) return
  }
  wakeFirst(index)
}

/** The party that owns the lock; 0 if it is free. */
export function ownerOfLock(index: number): number {
  const seen = Atomics.load(arena().words, ownWordsAt(index) + word.lock)
  return seen === closed ? 0 : seen & ownerMask
}
