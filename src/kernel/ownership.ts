/**
 * Makes sure that only one process at a time acts as the owner of something, such as a lock, a leadership or a durable
 * run. A former owner that was paused or cut off must not be able to write after another has taken over.
 *
 * Ownership is a row in the engine (the shared database). The owner remembers the row's *revision*, the number of its
 * last write. Each of its writes has the condition that the row still has that revision, and this condition is the
 * *fence*. Usually the row is written under the process's *lease*, its proof of life, so the row is deleted when the
 * process dies. Where there are very many things, each one's own row is the fence, and a new owner rewrites it.
 *
 * Only the engine decides whether a write counts. Abort signals also tell work in progress to stop, but a paused
 * process sees them late. A store outside the engine must therefore check a fencing token (`tokenOf`).
 *
 * The *lease guard* (`lease-guard.ts`) *lapses* shortly before an unrenewed lease could expire, and holds again if a
 * late renewal succeeds. A write is *in doubt* if its answer was lost, so that it may have been committed.
 */
import { backoffMs } from '../base/backoff.ts'
import { isTemporaryFor } from '../base/temporary-errors.ts'
import type { Clock } from '../platform/clock.ts'
import type {
  Condition,
  Engine,
  Entry,
  Lease,
  LeaseId,
  Operation,
  Transaction,
  TransactionResult,
} from '../platform/engine.ts'
import { assert } from '../base/assert.ts'
import { equalBytes } from '../base/bytes.ts'
import { CardumenError, type Executed, isCardumenError, restated } from '../base/cardumen-error.ts'
import type { Revision } from '../base/identifiers.ts'
import { GarbageFreeSet } from '../base/garbage-free-set.ts'
import { type Signal, signalSource, type SignalSource } from '../base/signal.ts'
import { AbandonedRows } from './abandoned-rows.ts'
import { refusalAfter } from './member-ending.ts'
import { claimRow } from './engine-rows.ts'
import { untilDeleted } from './follow-prefix.ts'
import { sleep } from './sleep.ts'
import type { LeaseGuard } from './lease-guard.ts'

export const grantsPerRevision = 1_024
const retryDelayMsMin = 20
const retryDelayMsMax = 500

/**
 * The fencing token: a number that is greater for each later owner, so that an outside store can refuse an earlier one.
 * @param grants - distinguishes successive owners within one revision.
 */
export function tokenOf(at: Revision, grants = 0): number {
  assert(grants < grantsPerRevision, 'the tokens of one revision stay below those of the next')
  return at * grantsPerRevision + grants
}

/** The row that a process writes in order to become the owner. */
export interface Claim {
  readonly key: string
  /** Must be unique to this member, so that it can safely delete the row after a write whose outcome is unknown. */
  readonly value: Uint8Array
  /** Further rows, which are written in the same transaction and under the same lease. */
  readonly also?: readonly Pick<Entry, 'key' | 'value'>[]
  /** Whether an existing row may be overwritten, because it is not a valid claim. */
  readonly mayReplace?: (holder: Entry) => boolean
}

export interface Settled extends TransactionResult {
  /** An earlier attempt may have been committed, and may be the reason why the conditions no longer hold. */
  readonly wasInDoubt: boolean
}

export interface OwnershipOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly lease: Lease
  /** Default: the member owns as long as its lease is live. */
  readonly leaseGuard?: LeaseGuard | undefined
}

/** Acquires ownership under the lease of one member (a process that has joined the system). */
export class Ownership {
  readonly leaseId: LeaseId
  readonly #options: OwnershipOptions
  readonly #abandoned: AbandonedRows
  readonly #signals = new Set<Pick<SignalSource, 'abort'>>()
  readonly #endListeners = new GarbageFreeSet<() => void>()
  #endError: CardumenError | undefined

  constructor(options: OwnershipOptions) {
    this.leaseId = options.lease.id
    this.#options = options
    this.#abandoned = new AbandonedRows(options.engine, options.clock)
  }

  /** Whether no other member can have taken over from this one. Asks the clock, so it is right even after a pause. */
  isHeld(): boolean {
    const { leaseGuard, lease } = this.#options
    return leaseGuard?.isHeld() ?? lease.isLive()
  }

  /** Whether `whenHeld` would resolve at once. */
  mayAct(): boolean {
    return this.#endError === undefined && this.isHeld()
  }

  /** Waits for a late renewal of the lease. @throws CardumenError `cancelled`, or the member's `endError`. */
  async whenHeld(signal?: Signal): Promise<void> {
    for (let attempt = 0; !this.mayAct(); attempt++) await this.#pause(attempt, signal)
  }

  /** Owns a row that this member has written, or that another has handed to it. Costs nothing until it is used. */
  adopt(key: string, at: Revision): Owned {
    return new Owned(this, key, at)
  }

  /**
   * Writes a row under the lease if it is free. Otherwise returns the row that is in the way, if it could be read.
   * @throws CardumenError what the engine throws. The row then does not stay.
   */
  async tryClaim(claim: Claim): Promise<Owned | Entry | undefined> {
    const { key, value, also = [] } = claim
    const puts = [{ key, value }, ...also].map((row): Operation => ({ kind: 'put', ...row, lease: this.leaseId }))
    const isFree = (row: Entry): boolean => this.#isFree(claim, row)
    const claimed = await this.#claiming({ key, value, also }, () => claimRow(this.#options, key, puts, isFree))
    return typeof claimed === 'number' ? this.adopt(key, claimed) : claimed
  }

  /**
   * Claims a row in one transaction with other writes. Undefined if it is taken, or if a condition does not hold.
   * @throws CardumenError what the engine throws. The row then does not stay, but the other writes may.
   */
  async tryClaimWith(
    { key, value }: Pick<Claim, 'key' | 'value'>,
    { conditions = [], then }: Transaction,
  ): Promise<Owned | undefined> {
    const { succeeded, revision: at } = await this.#claiming({ key, value }, () =>
      this.#options.engine.transact({
        conditions: [{ kind: 'absent', key }, ...conditions],
        then: [{ kind: 'put', key, value, lease: this.leaseId }, ...then],
      }),
    )
    return succeeded ? this.adopt(key, at) : undefined
  }

  /**
   * Waits until the row is this member's. All waiting members compete for it; a fair queue is a lock.
   * @throws CardumenError `cancelled`, or the member's `endError`.
   */
  async claim(claim: Claim, signal: Signal): Promise<Owned> {
    for (let attempt = 0; ; attempt++) {
      try {
        const isFree = await untilDeleted(this.#options.engine, claim.key, signal, (row) => this.#isFree(claim, row))
        const claimed = isFree && (await this.tryClaim(claim))
        if (claimed instanceof Owned) return claimed
        attempt = 0
      } catch (error) {
        if (!this.#mayRetry(error) && !isCardumenError(error, 'compacted')) throw error
      }
      await this.#pause(attempt, signal)
    }
  }

  /**
   * Retries a transaction until the engine answers, however long the engine is unavailable or full.
   * @throws CardumenError `cancelled`, the member's `endError`, or an error of the engine that waiting does not solve.
   */
  async transact(transaction: Transaction, signal?: Signal): Promise<Settled> {
    let wasInDoubt = false
    try {
      for (let attempt = 0; ; attempt++) {
        this.#refuseIfEnded()
        try {
          const { succeeded, revision: at, version, reads } = await this.#options.engine.transact(transaction)
          return { succeeded, revision: at, version, reads, wasInDoubt }
        } catch (error) {
          if (!this.#mayRetry(error)) throw error
          wasInDoubt ||= error.executed !== 'no'
        }
        await this.#pause(attempt, signal)
      }
    } catch (error) {
      throw wasInDoubt && isCardumenError(error) ? restated(error, { executed: 'unknown' }) : error
    }
  }

  /** Deletes rows under the lease if the condition holds. If the engine fails, it throws and deletes them later. */
  remove(condition: Condition, keys: readonly string[]): Promise<void> {
    return this.#abandoned.delete({ condition, keys })
  }

  /** For rows that a failed write may have left behind. */
  removeLater(condition: Condition, keys: readonly string[]): void {
    this.#abandoned.deleteLater({ condition, keys })
  }

  /** From now on a timer notices when the lease guard lapses. */
  watchLease(): void {
    this.#options.leaseGuard?.watch()
  }

  /**
   * Aborts the signal when the lease guard lapses or the member ends, unless the returned function was called before.
   */
  abortOnLapse(source: Pick<SignalSource, 'abort'>): () => void {
    this.#signals.add(source)
    this.watchLease()
    if (this.#endError !== undefined || this.#options.leaseGuard?.isHeld() === false) this.onLapsed()
    return () => void this.#signals.delete(source)
  }

  /** Calls the listener when the member ends, unless the returned function was called before. */
  whenEnded(listener: () => void): () => void {
    if (this.#endError === undefined) return this.#endListeners.add(listener)
    listener()
    return () => undefined
  }

  onLapsed(): void {
    for (const source of this.#signals) {
      this.#signals.delete(source)
      source.abort(this.#endError === undefined ? lapsed() : refusalAfter(this.#endError, 'ownership'))
    }
  }

  /** Call this before the member gives up its lease. */
  end(endError: CardumenError): void {
    this.#endError = endError
    for (const listener of this.#endListeners) listener()
    this.onLapsed()
  }

  /** Call this after the member has given up its lease. The remaining rows are deleted with the lease. */
  close(): void {
    this.#abandoned.close()
  }

  /**
   * Calls `write`. If that fails and may nevertheless have been committed, the claim's rows are deleted in the
   * background.
   */
  async #claiming<Result>({ key, value, also = [] }: Claim, write: () => Promise<Result>): Promise<Result> {
    // The pending deletion of an earlier claim with the same value would also delete this claim.
    if (this.#abandoned.has({ key, value })) await this.#abandoned.deleteAll()
    try {
      return await write()
    } catch (error) {
      if (!isCardumenError(error) || error.executed !== 'no')
        this.removeLater({ kind: 'value', key, equals: value }, [key, ...also.map((row) => row.key)])
      throw error
    }
  }

  #isFree({ mayReplace }: Claim, row: Entry): boolean {
    return this.#abandoned.has(row) || mayReplace?.(row) === true
  }

  #mayRetry(error: unknown): error is CardumenError {
    return isCardumenError(error) && isTemporaryFor('ownership', error) && this.#options.engine.failure === undefined
  }

  async #pause(attempt: number, signal: Signal | undefined): Promise<void> {
    this.#refuseIfEnded()
    await sleep(this.#options.clock, backoffMs(attempt, retryDelayMsMin, retryDelayMsMax), signal)
  }

  #refuseIfEnded(): void {
    if (this.#endError !== undefined) throw refusalAfter(this.#endError, 'ownership')
  }
}

/** One thing that this member owns. End it with `release` or `forget`. */
export class Owned {
  readonly key: string
  readonly #ownership: Ownership
  #revision: Revision
  #isOver = false
  #source: SignalSource | undefined
  #unwatch: (() => void) | undefined
  #onLost: (() => void) | undefined
  #lastCommit: Promise<unknown> | undefined

  constructor(ownership: Ownership, key: string, at: Revision) {
    this.key = key
    this.#ownership = ownership
    this.#revision = at
  }

  get revision(): Revision {
    return this.#revision
  }

  /** The condition under which a write is the owner's. */
  get fence(): Condition {
    return { kind: 'revision', key: this.key, equals: this.#revision }
  }

  /**
   * The signal for work that starts now. It aborts when the ownership ends or the lease guard lapses. After a late
   * renewal of the lease the row is still this member's, and there is a new signal. So an owner that stops on an abort
   * must release the row.
   */
  get signal(): Signal {
    if (this.#source === undefined || (this.#source.signal.aborted && this.isOurs())) {
      this.#source = signalSource()
      if (this.#isOver) this.#source.abort(replaced('no'))
      else this.#unwatch = this.#ownership.abortOnLapse(this.#source)
    }
    return this.#source.signal
  }

  /**
   * Calls the listener when the ownership has certainly ended, but not while the lease is only in doubt. There can be
   * only one listener. Returns the function that removes it.
   */
  whenLost(listener: () => void): () => void {
    const unwatch = this.#ownership.whenEnded(listener)
    this.#onLost = listener
    if (this.#isOver) listener()
    return () => {
      this.#onLost = undefined
      unwatch()
    }
  }

  /** Whether the ownership has certainly ended. */
  get isOver(): boolean {
    return this.#isOver
  }

  isOurs(): boolean {
    return !this.#isOver && this.#ownership.isHeld()
  }

  /**
   * Executes a transaction under the fence, after earlier commits, and waits for an engine that is away or full.
   * `succeeded` is false if one of its own conditions does not hold. If `then` puts the owned row, the fence follows; if
   * it deletes the row, the ownership ends.
   *
   * An attempt whose answer was lost is recognised by the value that it put into the owned row; `reads` is then empty.
   * A transaction that does not put that row must be safe to repeat; see `wasInDoubt`.
   * @throws CardumenError `lease-lost` if the row is no longer this owner's; see also `Ownership.transact`.
   */
  commit(transaction: Transaction, signal?: Signal): Promise<Settled> {
    const send = (): Promise<Settled> => this.#commit(transaction, signal)
    const committed = this.#lastCommit?.then(send, send) ?? send()
    this.#lastCommit = committed
    return committed
  }

  /** Deletes the row, later if the engine fails now. Never rejects. */
  async release(): Promise<void> {
    this.forget()
    await this.#lastCommit?.catch(() => undefined)
    await this.#ownership.remove(this.fence, [this.key]).catch(() => undefined)
  }

  /** Ends the ownership without a write: the row was handed on, or needs no owner any more. */
  forget(reason?: CardumenError): void {
    this.#isOver = true
    this.#unwatch?.()
    this.#source?.abort(reason ?? givenUp)
    this.#onLost?.()
  }

  async #commit(
    { conditions = [], then, otherwise = [], runs }: Transaction,
    signal: Signal | undefined,
  ): Promise<Settled> {
    if (this.#isOver) throw replaced('no')
    const { key, fence } = this
    const write = then.findLast((operation) => operation.key === key && operation.kind !== 'get')
    let result = await this.#ownership.transact(
      { conditions: [fence, ...conditions], then, otherwise: [{ kind: 'get', key }, ...otherwise], runs },
      signal,
    )
    if (!result.succeeded) {
      const [row, ...reads] = result.reads
      if (row?.revision === this.#revision) return { ...result, reads }
      if (!result.wasInDoubt || row === undefined || !isResultOf(write, row)) {
        const error = replaced(result.wasInDoubt ? 'unknown' : 'no')
        this.forget(error)
        throw error
      }
      result = { ...result, succeeded: true, revision: row.revision, reads: [] }
    }
    if (write?.kind === 'put') this.#revision = result.revision
    else if (write?.kind === 'delete') this.forget()
    return result
  }
}

/** Shared, because a stack trace for each finished run would be costly. */
const givenUp = new CardumenError('cancelled', 'This member has given up its ownership.')

function isResultOf(write: Operation | undefined, row: Entry): boolean {
  return write?.kind === 'put' && write.lease === row.lease && equalBytes(write.value, row.value)
}

function replaced(executed: Executed): CardumenError {
  return new CardumenError('lease-lost', 'This member is no longer the owner; another may have taken over.', {
    executed,
  })
}

function lapsed(): CardumenError {
  return new CardumenError('lease-lost', 'This member could not renew its lease in time; another may take over.')
}
