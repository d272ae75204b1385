/**
 * `Condition`: waits for a change to data that a lock protects (Hoare, 1974; woken threads compete for the lock, as in
 * Mesa, 1980).
 *
 * `wait` opens its wait row before it releases the lock, so no notification between the two is missed, and it holds the
 * lock again when it returns or throws. A notification goes to the oldest wait and is recorded in that wait's row, so
 * no other thread can take it. If the notified thread dies, the next waiter is notified.
 * Notifications are not counted: a thread that begins to wait after a notification waits for the next one. Check the
 * data in a loop, or use `waitFor`.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionalName } from '../../base/option-checks.ts'
import { party as partyWords, partyWord, self, setPartyWord } from '../memory/parties.ts'
import { assertOpen } from '../memory/primitives.ts'
import { type Remote, serve } from '../sending/remote.ts'
import { pack, type Packed, type Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import { Lock, ownerOfLock, handleOfLock } from './lock.ts'
import { existing, type NamedOptions, newHandle, Primitive, type PrimitiveState, Site } from './site.ts'
import {
  type AsyncWaitOptions,
  checkWaitOptions,
  countdown,
  type ServedWaitOptions,
  type WaitOptions,
} from './wait-options.ts'
import { firstWait, grant, isGranted, type LeftWait, waitState } from './wait-table.ts'

/** The options of a `Condition`. */
export interface ConditionOptions extends NamedOptions {
  /** The lock that protects the data. Default: a new lock. Several conditions may share one. */
  readonly lock?: Lock
}

interface ConditionState extends PrimitiveState {
  readonly lock: PrimitiveState
}

/** Progress of one call of `wait`. */
interface Progress {
  isReleased: boolean
  isNotified: boolean
}

const countMax = 2_147_483_647
/** Prefix of operations that a remote condition forwards to its lock. */
const lockPrefix = 'lock.'

/** Lets the holder of a lock wait until another thread notifies it. */
export class Condition extends Primitive {
  /** The lock that protects the data. */
  readonly lock: Lock
  readonly #site: Site

  constructor(options: ConditionOptions = {}) {
    const site = new Site('condition', options, ['name', 'lock'], () => newCondition(options))
    super('condition', site)
    this.#site = site
    this.lock = options.lock ?? new Lock(existing(site.state?.lock ?? lockOfRemote(site.remote as Remote)))
  }

  /**
   * Releases the lock, blocks until notified, and acquires the lock again. The lock is also held after an error, except
   * `closed` and `deadlock`.
   * @throws CardumenError `not-owner` (called without the lock), `would-block`, `timed-out`, `interrupted`,
   * `holder-died`, `closed`
   */
  wait(options?: WaitOptions): void {
    checkWaitOptions(options)
    const { remote } = this.#site
    this.#site.assertMayBlock('wait')
    if (remote !== undefined) return void remote.askBlocking('wait', undefined, options)
    const me = self()
    this.#assertOwner(me)
    const { waiting, progress } = this.#waiting(me, true)
    const failures: unknown[] = []
    try {
      block(me, waiting, options)
    } catch (error) {
      failures.push(error)
    }
    try {
      while (progress.isReleased && !isRegained(failures, () => this.lock.acquire())) continue
    } finally {
      setPartyWord(me, partyWords.notified, 0)
    }
    this.#throwFirst(failures, progress)
  }

  /** Like `wait`, but awaitable. */
  async waitAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    const { remote } = this.#site
    await (remote?.ask('wait', undefined, options) ?? this.#waitFor(self(), options))
  }

  /** Waits until the predicate holds; it is called under the lock. The timeout covers the whole call. */
  waitFor(predicate: () => boolean, options?: WaitOptions): void {
    checkWaitOptions(options)
    const remaining = countdown(options)
    while (!predicate()) this.wait(remaining())
  }

  /** Like `waitFor`, but awaitable. */
  async waitForAsync(predicate: () => boolean, options: AsyncWaitOptions = {}): Promise<void> {
    checkWaitOptions(options)
    const remaining = countdown(options)
    while (!predicate()) await this.waitAsync(remaining())
  }

  /**
   * Wakes up to `count` of the longest-waiting threads and returns how many.
   * @throws CardumenError `not-owner`, `closed`
   */
  notify(count = 1): number {
    const { remote } = this.#site
    return remote === undefined ? this.#notify(self(), count) : Number(remote.askNow('notify', count))
  }

  /** @throws CardumenError `not-owner`, `closed` */
  notifyAll(): number {
    return this.notify(countMax)
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    if (operation.startsWith(lockPrefix))
      return this.lock[serve](party, operation.slice(lockPrefix.length), argument, options)
    switch (operation) {
      case 'wait':
        return this.#waitFor(party, options)
      case 'notify':
        return this.#notify(party, argument)
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  async #waitFor(party: number, options: ServedWaitOptions | undefined): Promise<void> {
    this.#assertOwner(party)
    const { waiting, progress } = this.#waiting(party, false)
    const failures: unknown[] = []
    const again: ServedWaitOptions = options?.elsewhere === undefined ? {} : { elsewhere: options.elsewhere }
    await blockAsync(party, waiting, options).catch((error: unknown) => failures.push(error))
    while (progress.isReleased) {
      try {
        await this.lock[serve](party, 'acquire', undefined, again)
        break
      } catch (error) {
        noteFailure(failures, error)
      }
    }
    this.#throwFirst(failures, progress)
  }

  /**
   * Throws the first failure, after the lock was acquired again. A notification that the failed wait did not use goes
   * to the next waiter.
   */
  #throwFirst(failures: readonly unknown[], { isNotified }: Progress): void {
    if (failures.length === 0) return
    if (isNotified && this.#site.isOpen) notifyFirst(this.#site.handle.index, 1)
    throw failures[0]
  }

  #waiting(party: number, isBlocking: boolean): { waiting: Waiting; progress: Progress } {
    const progress: Progress = { isReleased: false, isNotified: false }
    const waiting = this.#site.waiting((row) => {
      if (progress.isReleased) {
        if (!isGranted(row)) return false
        progress.isNotified = true
        if (isBlocking) setPartyWord(party, partyWords.notified, this.#site.handle.index)
        return true
      }
      progress.isReleased = true
      this.lock[serve](party, 'release', undefined, {})
      return false
    })
    return { waiting, progress }
  }

  #notify(party: number, count: unknown): number {
    checkCount('The number of waits to notify', count, 1, countMax)
    this.#assertOwner(party)
    return notifyFirst(this.#site.handle.index, count)
  }

  #assertOwner(party: number): void {
    this.#site.assertOpen()
    const handle = handleOfLock(this.lock)
    assertOpen(handle)
    if (ownerOfLock(handle.index) === party) return
    throw new CardumenError('not-owner', `${this.#site.text} can only be used while holding its lock.`, {
      hint: 'using held = condition.lock.hold()',
    })
  }
}

/** The lock of a remote condition: reached over the same connection, with a prefix to the names of its operations. */
function lockOfRemote(remote: Remote): Remote {
  return {
    name: remote.name,
    get packed(): Packed {
      throw new TypeError(`the lock of "${remote.name}" can only be sent as part of its condition`)
    },
    ask: (operation, argument, options) => remote.ask(lockPrefix + operation, argument, options),
    askBlocking: (operation, argument, options) => remote.askBlocking(lockPrefix + operation, argument, options),
    askNow: (operation, argument) => remote.askNow(lockPrefix + operation, argument),
  }
}

export const unpackCondition: Unpack = (source) => new Condition(existing(source))

function newCondition({ name, lock: given }: ConditionOptions): ConditionState {
  checkOptionalName(name)
  const lock = given ?? new Lock(name === undefined ? {} : { name: `lock of ${name}` })
  if (!(lock instanceof Lock))
    throw new CardumenError('option-invalid', 'The lock of a condition must be a Lock.', {
      hint: 'An RLock does not work: a thread that has acquired it more than once could not release it for the wait.',
    })
  assertOpen(handleOfLock(lock))
  return { handle: newHandle('condition', name), lock: lock[pack]().state as PrimitiveState }
}

/** Passes on notifications that a dead party had received but not used. */
export function recoverCondition(index: number, dead: number, left: readonly LeftWait[]): void {
  const granted = left.filter(({ state }) => state === waitState.granted).length
  // The party may already have seen its notification and been waiting for the lock.
  const known = partyWord(dead, partyWords.notified) === index ? 1 : 0
  if (granted + known > 0) notifyFirst(index, Math.max(granted, known))
}

function notifyFirst(index: number, count: number): number {
  let notified = 0
  while (notified < count) {
    const found = firstWait(index)
    if (found === undefined) break
    if (grant(found)) notified++
  }
  return notified
}

function isRegained(failures: unknown[], acquire: () => void): boolean {
  try {
    acquire()
    return true
  } catch (error) {
    noteFailure(failures, error)
    return false
  }
}

/**
 * Keeps an error that should be reported once the lock is held again, and rethrows any error that makes this
 * impossible.
 */
function noteFailure(failures: unknown[], error: unknown): void {
  if (!isCardumenError(error) || (error.code !== 'interrupted' && error.code !== 'holder-died')) throw error
  failures.push(error)
}
