/**
 * `RWLock`: many readers or one writer (Courtois, Heymans and Parnas, 1971).
 *
 *     words:  reader shares (20 bits) | may have waiters | writer's party (10 bits) || preference || abandoned by
 *
 * The lock can prefer readers (writers may starve), writers (readers may starve), or be fair and serve threads in the
 * order in which they came. Waiting threads never take the lock themselves: a thread that frees the lock or joins the
 * queue gives it to those who are next (`settleShares`). Readers' shares are recorded (`holdings.ts`) and returned if
 * the thread dies. If a writer dies, the other threads are told.
 *
 * A reading thread that blocks for another share gets it at once; waiting behind a writer that waits for the thread's
 * first share would be a deadlock. Blocking to write while reading would always be a deadlock, so it is refused.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkOneOf } from '../../base/option-checks.ts'
import { party as partyWords, partyRow, partyText, self } from '../memory/parties.ts'
import { ownWordsAt, handleAt } from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import type { Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import { Hold } from './lock-hold.ts'
import { heldBy, holdingSlot, knownSlot, sumGranted, takeHanded, takeHolding } from './holdings.ts'
import { existing, type NamedOptions, newHandle, Primitive, type PrimitiveState, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import {
  awaitOwner,
  firstWait,
  type FoundWait,
  grantedWord,
  isGranted,
  type LeftWait,
  reportDeadHolder,
  wait,
  waitRow,
  waitState,
} from './wait-table.ts'
import { arena } from '../memory/arena.ts'

/** The options of an `RWLock`. */
export interface RWLockOptions extends NamedOptions {
  /** Who gets the lock first when both readers and writers wait. Default `writers`. */
  readonly prefer?: Preference
}

interface RWLockState extends PrimitiveState {
  readonly prefer: Preference
}

/** Offsets from the first word of the row that belongs to the kind. */
export const word = { lock: 0, preference: 1, abandonedBy: 2 } as const

export const preferences = ['readers', 'writers', 'fair'] as const
/** Who goes first when readers and writers are waiting. */
export type Preference = (typeof preferences)[number]

/** What a wait asks for. */
export const mode = { read: 1, write: 2 } as const

export const writerMask = 0x3ff
export const waitersBit = 0x400
/** One reader's share. */
export const share = 0x800
export const sharesMax = 0xf_ffff

/** Admits many readers or one writer. */
export class RWLock extends Primitive {
  readonly #site: Site
  readonly #prefer: Preference

  constructor(options: RWLockOptions = {}) {
    const site = new Site('read-write lock', options, ['name', 'prefer'], () => newRWLock(options))
    super('rwLock', site)
    this.#site = site
    this.#prefer = site.state?.prefer ?? 'writers'
  }

  /**
   * Blocks until this thread may read.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock` (also if this thread is writing),
   * `holder-died`, `closed`
   */
  acquireRead(options?: WaitOptions): void {
    checkWaitOptions(options)
    const { remote, words, at } = this.#site
    this.#site.assertMayBlock('acquireRead')
    if (remote !== undefined) return void remote.askBlocking('acquireRead', undefined, options)
    const me = self()
    const slot = this.#slotOf(me)
    if ((Atomics.load(words, at) & writerMask) === me) throw this.#selfWait('writes')
    if (options === undefined && this.#enter(slot, Atomics.load(words, slot) > 0)) return
    if (Atomics.load(words, slot) > 0 && this.#enter(slot, true)) return
    block(me, this.#waiting(me, mode.read, slot), options)
  }

  /** @throws CardumenError `holder-died`, `closed` */
  tryAcquireRead(): boolean {
    const { remote } = this.#site
    return remote === undefined ? this.#tryRead(self()) : remote.askNow('tryAcquireRead') === true
  }

  /** Like `acquireRead`, but awaitable. */
  async acquireReadAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    const { remote } = this.#site
    await (remote?.ask('acquireRead', undefined, options) ?? this.#acquireReadFor(self(), options))
  }

  /** @throws CardumenError `not-held`, `closed` */
  releaseRead(): void {
    const { remote } = this.#site
    if (remote === undefined) this.#leave(self())
    else remote.askNow('releaseRead')
  }

  /**
   * Blocks until this thread has the lock to itself and may write.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock` (also if this thread is already reading
   * or writing), `holder-died`, `closed`
   */
  acquireWrite(options?: WaitOptions): void {
    checkWaitOptions(options)
    const { remote, words, at, handle } = this.#site
    this.#site.assertMayBlock('acquireWrite')
    if (remote !== undefined) return void remote.askBlocking('acquireWrite', undefined, options)
    const me = self()
    if (options === undefined && this.#tryWrite(me)) return
    if ((Atomics.load(words, at) & writerMask) === me) throw this.#selfWait('writes')
    if (heldBy(me, handle) > 0) throw this.#selfWait('reads')
    block(me, this.#waiting(me, mode.write, 0), options)
  }

  /** @throws CardumenError `holder-died`, `closed` */
  tryAcquireWrite(): boolean {
    const { remote } = this.#site
    return remote === undefined ? this.#tryWrite(self()) : remote.askNow('tryAcquireWrite') === true
  }

  /** Like `acquireWrite`, but awaitable. A task that is reading must not await it: it would wait for itself. */
  async acquireWriteAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    const { remote } = this.#site
    await (remote?.ask('acquireWrite', undefined, options) ?? this.#acquireWriteFor(self(), options))
  }

  /** @throws CardumenError `not-held`, `not-owner`, `closed` */
  releaseWrite(): void {
    const { remote } = this.#site
    if (remote === undefined) this.#unlock(self())
    else remote.askNow('releaseWrite')
  }

  /** For `using held = lock.holdRead()`. */
  holdRead(options?: WaitOptions): Disposable {
    this.acquireRead(options)
    return new Hold(this, releaseRead)
  }

  /** For `using held = lock.holdWrite()`. */
  holdWrite(options?: WaitOptions): Disposable {
    this.acquireWrite(options)
    return new Hold(this, releaseWrite)
  }

  /** For `using held = await lock.holdReadAsync()`. */
  async holdReadAsync(options?: AsyncWaitOptions): Promise<Disposable> {
    await this.acquireReadAsync(options)
    return new Hold(this, releaseRead)
  }

  /** For `using held = await lock.holdWriteAsync()`. */
  async holdWriteAsync(options?: AsyncWaitOptions): Promise<Disposable> {
    await this.acquireWriteAsync(options)
    return new Hold(this, releaseWrite)
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'acquireRead':
        return this.#acquireReadFor(party, options)
      case 'tryAcquireRead':
        return this.#tryRead(party)
      case 'releaseRead':
        return this.#leave(party)
      case 'acquireWrite':
        return this.#acquireWriteFor(party, options)
      case 'tryAcquireWrite':
        return this.#tryWrite(party)
      case 'releaseWrite':
        return this.#unlock(party)
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  async #acquireReadFor(party: number, options: AsyncWaitOptions | undefined): Promise<void> {
    await blockAsync(party, this.#waiting(party, mode.read, this.#slotOf(party)), options)
  }

  async #acquireWriteFor(party: number, options: AsyncWaitOptions | undefined): Promise<void> {
    await blockAsync(party, this.#waiting(party, mode.write, 0), options)
  }

  #slotOf(party: number): number {
    this.#site.assertOpen()
    return holdingSlot(party, this.#site.handle)
  }

  #waiting(party: number, wanted: number, slot: number): Waiting {
    const { words, at, handle } = this.#site
    const attempt = (row: number): boolean => {
      if (!isGranted(row)) {
        if (this.#site.raiseIfAbandoned(word.abandonedBy, row)) return false
        Atomics.or(words, at, waitersBit)
        settleShares(handle.index)
        if (!isGranted(row)) return false
      }
      if (wanted === mode.write) awaitOwner(handle, party)
      const taken = waitRow(row) + wait.isTaken
      // Two plain writes with no call between them: a thread that died between them would have its share counted twice.
      if (wanted === mode.read) words[slot] = (words[slot] ?? 0) + 1
      words[taken] = 1
      return true
    }
    return this.#site.waiting(attempt, { mode: wanted, target: slot, passOn: () => settleShares(handle.index) })
  }

  #tryRead(party: number): boolean {
    const slot = this.#slotOf(party)
    const readsAlready = Atomics.load(this.#site.words, slot) > 0
    if (this.#enter(slot, readsAlready)) return true
    this.#site.throwIfAbandoned(word.abandonedBy)
    // The waiters bit may still be set although no thread waits any more.
    settleShares(this.#site.handle.index)
    return this.#enter(slot, readsAlready)
  }

  /** Takes a share unless a thread is writing or another waiter has precedence. */
  #enter(slot: number, readsAlready: boolean): boolean {
    const { words, at } = this.#site
    this.#site.assertOpen()
    const mayOvertake = readsAlready || this.#prefer === 'readers'
    for (;;) {
      const seen = Atomics.load(words, at)
      if ((seen & writerMask) !== 0 || (!mayOvertake && (seen & waitersBit) !== 0)) return false
      if (mayOvertake && Atomics.load(words, at + word.abandonedBy) !== 0) return false
      if (seen >>> 11 >= sharesMax)
        throw new CardumenError('capacity-reached', `${this.#site.text} has too many readers.`)
      if (Atomics.compareExchange(words, at, seen, seen + share) !== seen) continue
      // A plain write: see `grantedWord`.
      words[slot] = (words[slot] ?? 0) + 1
      return true
    }
  }

  #tryWrite(party: number): boolean {
    const { words, at, handle } = this.#site
    this.#site.assertOpen()
    if (Atomics.compareExchange(words, at, 0, party) === 0) return true
    if ((Atomics.load(words, at) & ~waitersBit) !== 0) return false
    this.#site.throwIfAbandoned(word.abandonedBy)
    // Free, but with the waiters bit set; perhaps no thread waits any more.
    settleShares(handle.index)
    return Atomics.compareExchange(words, at, 0, party) === 0
  }

  #leave(party: number): void {
    const { words, at, handle } = this.#site
    this.#site.assertOpen()
    const slot = knownSlot(party, handle)
    if (slot === undefined || Atomics.load(words, slot) <= 0)
      throw new CardumenError('not-held', `${this.#site.text} is not held for reading by this thread.`)
    const seen = Atomics.sub(words, at, share) - share
    words[slot] = (words[slot] ?? 0) - 1
    if (seen >>> 11 === 0 && (seen & waitersBit) !== 0) settleShares(handle.index)
  }

  #unlock(party: number): void {
    const { words, at, handle } = this.#site
    this.#site.assertOpen()
    if (Atomics.compareExchange(words, at, party, 0) === party) return
    const writer = Atomics.load(words, at) & writerMask
    if (writer === 0) throw new CardumenError('not-held', `${this.#site.text} is not held for writing.`)
    if (writer !== party) throw new CardumenError('not-owner', `${this.#site.text} is held by ${partyText(writer)}.`)
    Atomics.and(words, at, ~writerMask)
    settleShares(handle.index)
  }

  #selfWait(does: 'reads' | 'writes'): CardumenError {
    const text = `This thread already ${does} under ${this.#site.text} and would wait for itself.`
    const upgrade = 'A read lock cannot be upgraded: release it, acquire the write lock, and read the data again.'
    return new CardumenError('deadlock', text, { hint: does === 'reads' ? upgrade : 'Release it first.' })
  }
}

function releaseRead(lock: RWLock): void {
  lock.releaseRead()
}

function releaseWrite(lock: RWLock): void {
  lock.releaseWrite()
}

export const unpackRWLock: Unpack = (source) => new RWLock(existing(source))

function newRWLock({ name, prefer = 'writers' }: RWLockOptions): RWLockState {
  checkOneOf('prefer', prefer, preferences)
  return { handle: newHandle('read-write lock', name, [0, preferences.indexOf(prefer)]), prefer }
}

/** Gives the lock to the waiters who are next. Afterwards the waiters bit says whether any are left. */
export function settleShares(index: number): void {
  const { words } = arena()
  const at = ownWordsAt(index)
  const me = self()
  for (;;) {
    const seen = Atomics.load(words, at)
    if ((seen & writerMask) !== 0) {
      // The writer settles on release if the waiters bit is set by then.
      if (Atomics.compareExchange(words, at, seen, seen | waitersBit) === seen) return
      continue
    }
    // After a writer died, no waiter gets the lock until one thread has been told. That thread settles again; the
    // waiters bit stays set until then.
    if (Atomics.load(words, at + word.abandonedBy) !== 0) return
    const next = nextWait(index, at)
    if (next !== undefined) {
      if (!give(next, index, at, me)) return
    } else if (Atomics.compareExchange(words, at, seen, seen & ~waitersBit) === seen) {
      if (firstWait(index) === undefined) return
      Atomics.or(words, at, waitersBit)
    }
  }
}

function nextWait(index: number, at: number): FoundWait | undefined {
  const preference = preferences[Atomics.load(arena().words, at + word.preference)]
  if (preference === 'fair') return firstWait(index)
  const preferred = preference === 'readers' ? mode.read : mode.write
  return firstWait(index, preferred) ?? firstWait(index)
}

/**
 * Gives the lock to a waiter. Returns false if it cannot have the lock yet; the last holder to leave settles again. The
 * grant goes through this party's hand: see `grantedWord`.
 */
function give(found: FoundWait, index: number, at: number, me: number): boolean {
  const { words } = arena()
  const state = waitRow(found.row)
  const wanted = words[state + wait.mode] ?? 0
  const party = words[state + wait.party] ?? 0
  // The words just read belong to this wait only if its state is unchanged.
  if (Atomics.load(words, state) !== found.word) return true
  words[partyRow(me) + partyWords.handing] = index
  return wanted === mode.write ? giveToWriter(found, at, party, me) : giveToReader(found, at, me)
}

function giveToReader({ row, word: seenWord }: FoundWait, at: number, me: number): boolean {
  const { words } = arena()
  const handed = partyRow(me) + partyWords.handed
  const state = waitRow(row)
  const granted = grantedWord(seenWord)
  for (;;) {
    const seen = Atomics.load(words, at)
    if ((seen & writerMask) !== 0) return true
    if (Atomics.compareExchange(words, at, seen, seen + share) !== seen) continue
    words[handed] = 1
    const isGiven = Atomics.compareExchange(words, state, seenWord, granted) === seenWord
    if (isGiven) words[handed] = 0
    if (isGiven) Atomics.notify(words, state)
    else Atomics.sub(words, at, share)
    words[handed] = 0
    return true
  }
}

function giveToWriter({ row, word: seenWord }: FoundWait, at: number, party: number, me: number): boolean {
  const { words } = arena()
  const handed = partyRow(me) + partyWords.handed
  const state = waitRow(row)
  const granted = grantedWord(seenWord)
  const seen = Atomics.load(words, at)
  if (seen >>> 11 !== 0)
    return (seen & waitersBit) === 0 && Atomics.compareExchange(words, at, seen, seen | waitersBit) !== seen
  if ((seen & writerMask) !== 0) return true
  // The giving party holds the lock until the waiter has it, so no other thread can take it or write the word in
  // between.
  if (Atomics.compareExchange(words, at, seen, me | waitersBit) !== seen) return true
  words[handed] = 1
  const isGiven = Atomics.compareExchange(words, state, seenWord, granted) === seenWord
  words[at] = isGiven ? party | waitersBit : waitersBit
  words[handed] = 0
  if (isGiven) Atomics.notify(words, state)
  return true
}

/**
 * Removes a dead party from the lock and returns its shares. If it was writing, all current waiters are told or, if
 * there are none, the next thread to acquire the lock. `left`: the dead party's waits for the lock.
 */
export function recoverShares(index: number, dead: number, left: readonly LeftWait[]): void {
  const { words } = arena()
  const at = ownWordsAt(index)
  const isWriter = left.some(({ state, mode: wanted }) => state === waitState.granted && wanted === mode.write)
  if (isWriter) awaitOwner(handleAt(index), dead)
  const handed = takeHanded(dead, index)
  const shares = takeHolding(dead, handleAt(index)) + sumGranted(left, (wanted) => (wanted === mode.read ? 1 : 0))
  const writes = (Atomics.load(words, at) & writerMask) === dead
  if (writes) {
    // A party that had only just been granted the lock, or was passing it on, has changed nothing.
    if (!isWriter && handed === 0) reportDeadHolder(index, at + word.abandonedBy, dead)
    // The waiters bit keeps threads off the fast path, where they would miss `abandonedBy`.
    Atomics.store(words, at, waitersBit)
  }
  const back = shares + (writes ? 0 : handed)
  if (back > 0) Atomics.sub(words, at, back * share)
  settleShares(index)
}

/** The party that is writing; 0 if there is none. */
export function writerOf(index: number): number {
  return Atomics.load(arena().words, ownWordsAt(index)) & writerMask
}
