/**
 * `Semaphore` (Dijkstra, 1965): a number of units. Acquiring waits while there are too few, and any thread may release.
 *
 *     words:  available units | may have waiters | options
 *
 * A semaphore has no owner, but the units each thread has taken are recorded (`holdings.ts`), so they are returned if
 * the thread dies. Units released by a different thread are taken off some holder's record. A semaphore that starts
 * with no units is a signal from one thread to another: its units belong to no thread, and none are returned on death
 * unless `recover` is set.
 *
 * In a fair semaphore, units go to the waits in the order in which they began, and a wait for many units holds up those
 * behind it. In an unfair one (the default), any thread can take the available units, and woken waiters check again.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkFlag, checkOptionNames } from '../../base/option-checks.ts'
import { party as partyWords, partyRow, self } from '../memory/parties.ts'
import { ownWordsAt, handleAt } from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import type { Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import {
  heldIn,
  holdingKey,
  holdingSlot,
  knownSlot,
  sumGranted,
  takeHanded,
  takeHolding,
  takeOffAny,
} from './holdings.ts'
import { Hold, release } from './lock-hold.ts'
import { existing, type NamedOptions, newHandle, Primitive, type PrimitiveState, Site } from './site.ts'
import type { AsyncWaitOptions, WaitOptions } from './wait-options.ts'
import {
  firstWait,
  type FoundWait,
  grantedWord,
  isGranted,
  type LeftWait,
  signal,
  wait,
  waitRow,
  waitsFor,
} from './wait-table.ts'
import { arena } from '../memory/arena.ts'

const waitOptionNames = ['timeoutMs', 'signal', 'count'] as const

/** The options of a semaphore. */
export interface SemaphoreOptions extends NamedOptions {
  /** Whether waiters get units in the order in which they came. Default false. */
  readonly fair?: boolean
  /** Whether the units of a thread that dies are returned. Default: true, unless the semaphore starts with no units. */
  readonly recover?: boolean
}

/** The options of a blocking acquisition of a semaphore. */
export interface SemaphoreWaitOptions extends WaitOptions {
  /** Units to take at once; default 1. */
  readonly count?: number
}

/** The options of an awaited acquisition of a semaphore. */
export type SemaphoreAsyncWaitOptions = SemaphoreWaitOptions & AsyncWaitOptions

export const unitsMax = 2_147_483_647

/** Offsets from the first word of the row that belongs to the kind. */
export const word = { units: 0, waiters: 1, flags: 2 } as const

export const flags = { fair: 1, recovers: 2 } as const

interface SemaphoreState extends PrimitiveState {
  readonly isFair: boolean
  readonly recovers: boolean
  readonly bound: number
}

/** The base of `Semaphore` and `BoundedSemaphore`. Neither extends the other, so `instanceof` tells them apart. */
export abstract class CountingSemaphore extends Primitive {
  readonly #site: Site
  readonly #isFair: boolean
  readonly #recovers: boolean
  readonly #bound: number
  readonly #key: number
  /** Index of this thread's entry in the holdings; 0: not known yet. */
  #slot = 0

  protected constructor(kind: string, initial: number, bound: number, options: SemaphoreOptions) {
    const site = new Site('semaphore', options, ['name', 'fair', 'recover'], () =>
      newSemaphore(initial, bound, options),
    )
    super(kind, site)
    this.#site = site
    this.#isFair = site.state?.isFair ?? false
    this.#recovers = site.state?.recovers ?? false
    this.#bound = site.state?.bound ?? unitsMax
    this.#key = holdingKey(site.handle)
  }

  /** Units available now. */
  get value(): number {
    return this.#site.load(word.units)
  }

  /**
   * Blocks until it has taken `count` units.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock`, `closed`, `option-invalid`
   */
  acquire(options?: SemaphoreWaitOptions): void {
    if (options !== undefined) checkOptionNames('A wait for a semaphore', options, waitOptionNames)
    const { remote } = this.#site
    this.#site.assertMayBlock('acquire')
    if (remote !== undefined) return void remote.askBlocking('acquire', options?.count, options)
    const count = this.#countOf(options?.count)
    const me = self()
    if (options === undefined && this.#take(this.#ownSlot(me), count)) return
    block(me, this.#waiting(this.#ownSlot(me), count), options)
  }

  /** Takes the units if they are available now. @throws CardumenError `closed`, `option-invalid` */
  tryAcquire(count = 1): boolean {
    const { remote } = this.#site
    if (remote !== undefined) return remote.askNow('tryAcquire', count) === true
    return this.#take(this.#ownSlot(self()), this.#countOf(count))
  }

  /** Like `acquire`, but awaitable. */
  async acquireAsync(options?: SemaphoreAsyncWaitOptions): Promise<void> {
    if (options !== undefined) checkOptionNames('A wait for a semaphore', options, waitOptionNames)
    const { remote } = this.#site
    if (remote !== undefined) await remote.ask('acquire', options?.count, options)
    else await this.#acquireFor(self(), options?.count, options)
  }

  /** Returns units; any thread may do so. @throws CardumenError `semaphore-overflow`, `closed`, `option-invalid` */
  release(count = 1): void {
    const { remote } = this.#site
    if (remote !== undefined) return void remote.askNow('release', count)
    this.#give(self(), this.#recordOf(self()), this.#countOf(count))
  }

  /** For `using held = semaphore.hold()`: releases the units at the end of the block. */
  hold(options?: SemaphoreWaitOptions): Disposable {
    this.acquire(options)
    return this.#held(options?.count)
  }

  /** For `using held = await semaphore.holdAsync()`. */
  async holdAsync(options?: SemaphoreAsyncWaitOptions): Promise<Disposable> {
    await this.acquireAsync(options)
    return this.#held(options?.count)
  }

  #held(count: number | undefined): Disposable {
    return count === undefined ? new Hold(this, release) : new Hold(this, (semaphore) => semaphore.release(count))
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'acquire':
        return this.#acquireFor(party, argument, options)
      case 'tryAcquire':
        return this.#take(this.#slotFor(party), this.#countOf(argument))
      case 'release':
        return this.#give(party, knownSlot(party, this.#site.handle) ?? 0, this.#countOf(argument))
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  async #acquireFor(party: number, count: unknown, options: AsyncWaitOptions | undefined): Promise<void> {
    await blockAsync(party, this.#waiting(this.#slotFor(party), this.#countOf(count)), options)
  }

  #countOf(count: unknown = 1): number {
    if (count !== 1) checkCount('The number of units', count, 1, this.#bound)
    return Number(count)
  }

  #ownSlot(me: number): number {
    if (this.#slot === 0 || this.#site.words[this.#slot - 1] !== this.#key) this.#slot = this.#slotFor(me)
    return this.#slot
  }

  /** This thread's entry in the holdings; 0 if it has taken no units. */
  #recordOf(me: number): number {
    if (!this.#recovers) return 0
    const isKnown = this.#slot !== 0 && this.#site.words[this.#slot - 1] === this.#key
    return isKnown ? this.#slot : (knownSlot(me, this.#site.handle) ?? 0)
  }

  /** The party's entry in the holdings; 0 if this semaphore does not record them. */
  #slotFor(party: number): number {
    this.#site.assertOpen()
    return this.#recovers ? holdingSlot(party, this.#site.handle) : 0
  }

  #waiting(slot: number, count: number): Waiting {
    const { handle } = this.#site
    const attempt = this.#isFair
      ? (row: number) => this.#queue(row, slot, count)
      : () => this.#take(slot, count) || this.#markAndTake(slot, count)
    return this.#site.waiting(attempt, { mode: count, target: slot, passOn: () => settleSemaphore(handle.index) })
  }

  #take(slot: number, count: number): boolean {
    const { words, at } = this.#site
    this.#site.assertOpen()
    for (;;) {
      const seen = Atomics.load(words, at + word.units)
      if (seen < count || (this.#isFair && Atomics.load(words, at + word.waiters) !== 0)) return false
      if (Atomics.compareExchange(words, at + word.units, seen, seen - count) !== seen) continue
      // A plain write: see `grantedWord`.
      if (slot !== 0) words[slot] = (words[slot] ?? 0) + count
      return true
    }
  }

  /**
   * Tries again after marking the semaphore: a thread that releases units in between either sees the mark, or its units
   * are seen here.
   */
  #markAndTake(slot: number, count: number): boolean {
    Atomics.store(this.#site.words, this.#site.at + word.waiters, 1)
    return this.#take(slot, count)
  }

  /**
   * Attempt of a fair semaphore. Units are granted in order, and each thread that joins the queue triggers the
   * granting.
   */
  #queue(row: number, slot: number, count: number): boolean {
    const { words, at, handle } = this.#site
    if (!isGranted(row)) {
      Atomics.store(words, at + word.waiters, 1)
      settleSemaphore(handle.index)
      if (!isGranted(row)) return false
    }
    const taken = waitRow(row) + wait.isTaken
    // Two plain writes with no call between them: a thread that died between them would have the units counted twice.
    if (slot !== 0) words[slot] = (words[slot] ?? 0) + count
    words[taken] = 1
    return true
  }

  #give(me: number, slot: number, count: number): void {
    const { words, at, handle } = this.#site
    this.#site.assertOpen()
    if (Atomics.load(words, at + word.units) > this.#bound - count) throw this.#overflow()
    const own = slot === 0 ? 0 : Math.min(count, heldIn(slot))
    if (own > 0 && !this.#add(own, slot)) throw this.#overflow()
    for (let left = count - own; left > 0;) {
      // Units that this party did not take are taken off another holder's record, if there is one.
      const off = this.#recovers ? takeOffAny(me, handle, left) : 0
      if (off > 0) giveBack(handle.index, off)
      else if (!this.#add(left, 0)) throw this.#overflow()
      left -= off > 0 ? off : left
    }
    if (Atomics.load(words, at + word.waiters) !== 0) settleSemaphore(handle.index)
  }

  /** Adds units. Returns false if that would exceed the bound. */
  #add(count: number, slot: number): boolean {
    const { words, at } = this.#site
    for (;;) {
      const seen = Atomics.load(words, at + word.units)
      if (seen > this.#bound - count) return false
      if (Atomics.compareExchange(words, at + word.units, seen, seen + count) !== seen) continue
      if (slot !== 0) words[slot] = (words[slot] ?? 0) - count
      return true
    }
  }

  #overflow(): CardumenError {
    return new CardumenError('semaphore-overflow', `${this.#site.text} can have at most ${this.#bound} units.`, {
      hint: 'The semaphore was released more often than it was acquired. Pair each release with one acquire.',
    })
  }
}

/** A count of units: acquiring waits until enough are there, and releasing adds them. */
export class Semaphore extends CountingSemaphore {
  constructor(initial = 1, options: SemaphoreOptions = {}) {
    super('semaphore', initial, unitsMax, options)
  }
}

export const unpackSemaphore: Unpack = (source) => new Semaphore(0, existing(source))

function newSemaphore(
  initial: number,
  bound: number,
  { name, fair = false, recover = initial > 0 }: SemaphoreOptions,
): SemaphoreState {
  checkCount('The bound', bound, 1, unitsMax)
  checkCount('The initial number of units', initial, 0, bound)
  checkFlag('fair', fair)
  checkFlag('recover', recover)
  const options = (fair ? flags.fair : 0) | (recover ? flags.recovers : 0)
  return { handle: newHandle('semaphore', name, [initial, 0, options]), isFair: fair, recovers: recover, bound }
}

/**
 * Grants the available units to waiters (fair) or wakes them to take units (unfair). Afterwards `waiters` says whether
 * any are left.
 */
export function settleSemaphore(index: number): void {
  const { words } = arena()
  const at = ownWordsAt(index)
  const isFair = (Atomics.load(words, at + word.flags) & flags.fair) !== 0
  for (;;) {
    if (isFair ? grantInOrder(index, at) : signalInOrder(index, at)) {
      Atomics.store(words, at + word.waiters, 1)
      return
    }
    Atomics.store(words, at + word.waiters, 0)
    // A waiter that came meanwhile had set the mark, which was just cleared.
    if (firstWait(index) === undefined) return
    Atomics.store(words, at + word.waiters, 1)
  }
}

/** Wakes waiters for the available units, oldest first. Returns whether a waiter is left for whom there are too few. */
function signalInOrder(index: number, at: number): boolean {
  const { words } = arena()
  let left = Atomics.load(words, at + word.units)
  // Usually there is one unit, for the first of many waiters; sorting them all would cost more than searching for the
  // first.
  for (let found = firstWait(index); found !== undefined; found = firstWait(index)) {
    const count = words[waitRow(found.row) + wait.mode] ?? 0
    if (left === 0) return true
    if (count > left) return signalFitting(index, left)
    if (signal(found)) left -= count
  }
  return false
}

/** Wakes the waiters that the units suffice for, when the first one wants more than there are. */
function signalFitting(index: number, units: number): true {
  const { words } = arena()
  let left = units
  for (const found of waitsFor(index)) {
    const count = words[waitRow(found.row) + wait.mode] ?? 0
    if (count <= left && signal(found)) left -= count
  }
  return true
}

function grantInOrder(index: number, at: number): boolean {
  // One at a time: usually there are only enough units for the first of many waiters.
  for (let found = firstWait(index); found !== undefined; found = firstWait(index))
    if (isShortFor(found, index, at)) return true
  return false
}

/**
 * Grants a wait its units. Returns true if there are too few. The units go through this party's hand: see
 * `grantedWord`.
 */
function isShortFor({ row, word: seenWord }: FoundWait, index: number, at: number): boolean {
  const { words } = arena()
  const hand = partyRow(self())
  const state = waitRow(row)
  const count = words[state + wait.mode] ?? 0
  const granted = grantedWord(seenWord)
  // The words just read belong to this wait only if its state is unchanged.
  if (Atomics.load(words, state) !== seenWord) return false
  words[hand + partyWords.handing] = index
  for (;;) {
    const seen = Atomics.load(words, at + word.units)
    if (seen < count) return true
    if (Atomics.compareExchange(words, at + word.units, seen, seen - count) !== seen) continue
    words[hand + partyWords.handed] = count
    const isGiven = Atomics.compareExchange(words, state, seenWord, granted) === seenWord
    if (isGiven) words[hand + partyWords.handed] = 0
    if (isGiven) Atomics.notify(words, state)
    else giveBack(index, count)
    return false
  }
}

/** Returns units from this party's hand to the semaphore. */
function giveBack(index: number, count: number): void {
  const { words } = arena()
  const hand = partyRow(self())
  const at = ownWordsAt(index)
  Atomics.add(words, at + word.units, count)
  words[hand + partyWords.handed] = 0
}

/**
 * Returns the units that a dead party held, was granted, or was passing on. Units held by a thread that ended normally
 * are not returned: it may have left them for others to release, as a producer does that leaves full slots behind.
 */
export function recoverSemaphore(index: number, dead: number, left: readonly LeftWait[], hasDied: boolean): void {
  const { words } = arena()
  const at = ownWordsAt(index)
  const held = takeHolding(dead, handleAt(index))
  const count = (hasDied ? held : 0) + takeHanded(dead, index) + sumGranted(left, (mode) => mode)
  if (count > 0) Atomics.add(words, at + word.units, count)
  // Also needed if the party only waited: other threads may be queued behind it, and its mark must not remain.
  if (count > 0 || left.length > 0) settleSemaphore(index)
}
