/**
 * `system.transaction`: repeats a function until one attempt commits. The calling member commits the writes of all
 * owners as one transaction of the engine, so there is no coordinator whose death could leave an object undecided.
 *
 * That commit also writes the rows that show that it has happened:
 *
 *     object/transaction/key/KEY            the result and the calls of a transaction with a key
 *     object/transaction/until/TIME/TOKEN   one commit and its key, if any; both rows are removed after TIME,
 *                                          unless a run can still repeat the transaction
 *
 * The second row settles a commit whose answer was lost; the objects' own rows may have changed again by then.
 */
import { reportAs } from '../../base/background-errors.ts'
import { backoffMs } from '../../base/backoff.ts'
import { CardumenError, invalidOption, withLastError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { engineOutage, isTemporaryFor } from '../../base/temporary-errors.ts'
import { attempt as tryTo } from '../../base/thrown.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import { refusalAfter } from '../../kernel/member-ending.ts'
import { asRead, pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import { checkTransaction } from '../../platform/checked-transaction.ts'
import { type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { parseTimedKey, timedKey } from '../../core/store/due-index.ts'
import { retryInBackground } from '../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { Contents } from '../../core/contents/client.ts'
import { referenceConditions, type StoredValue } from '../../core/contents/interface.ts'
import { crashingCall, ownerDeathsMax } from '../../core/naming/resources/client.ts'
import { callingRun, type RunMention } from '../replay/step.ts'
import { mayAnyRepeat, operationCountOf, type RunChange, together } from '../runs/client.ts'
import { keyRetentionMsDefault } from './object-record.ts'
import { checkCallOptions } from './operation-checks.ts'
import { deletionsOf, noteUser } from './rows.ts'
import { encodeBounded } from './object-state.ts'
import { type AttemptParts, TransactionAttempt } from './transaction-attempt.ts'
import { checkRepetition, encodeCalls } from './transaction-calls.ts'
import type { ObjectTransaction, TransactionOptions } from './object-types.ts'
import { AttemptQueue, attemptsAtOnceMax } from './waiting-calls.ts'

const retryDelayMsMax = 250
const subject = 'system.transaction'
const keyPrefix = 'object/transaction/key/'
const untilPrefix = 'object/transaction/until/'
/** This is below etcd's default limit for a request, so that what works on one machine works on several. */
const transactionBytesMax = 1_048_576
const sweepEveryMs = 60_000

export interface TransactionParts extends Omit<AttemptParts, 'drawToken' | 'queue'> {
  readonly member: Member
  readonly contents: Contents
  /** Reports that the caller may have seen a newer state than the member's replica has. No id means any object. */
  onSeen(id?: string): void
}

interface KeyRow {
  readonly result: StoredValue
  /** See `transaction-calls.ts`. Unset in older rows. */
  readonly calls?: StoredValue
  /** The runs that have used the key. */
  readonly users?: readonly RunMention[] | undefined
}

interface Progress<Result> {
  readonly work: (transaction: ObjectTransaction) => Result | Promise<Result>
  readonly key: string | undefined
  /** The run that passes the key. */
  readonly run: RunMention | undefined
  readonly signal: Signal
  attempt: TransactionAttempt
  previous?: TransactionAttempt
  isCommitting: boolean
}

export class Transactions {
  readonly #parts: TransactionParts & AttemptParts
  #tokens = 0
  #sweptAtMs = -Infinity

  constructor(parts: TransactionParts) {
    this.#parts = { ...parts, queue: new AttemptQueue(), drawToken: () => `${parts.member.address}/${this.#tokens++}` }
  }

  async run<Result>(work: Progress<Result>['work'], options: TransactionOptions = {}): Promise<Result> {
    if (typeof work !== 'function') throw invalidOption(`The first argument of ${subject}`, typeof work, 'a function')
    checkOptionNames(subject, options, ['key', 'signal', 'timeoutMs'])
    checkCallOptions(subject, options)
    const { key, signal, timeoutMs = defaultTimeoutMs } = options
    const stopper = signalSource()
    const attempt = new TransactionAttempt(this.#parts)
    const run = key === undefined ? undefined : callingRun()
    const progress: Progress<Result> = { work, key, run, signal: stopper.signal, attempt, isCommitting: false }
    if (signal?.aborted === true) throw givenUp(progress, signal, timeoutMs)
    const result = this.#repeat(progress)
    try {
      if (await settlesWithin(this.#parts.member.clock, timeoutMs, result, signal)) return await result
      const lastError = this.#parts.member.engine.lastError ?? progress.previous?.failure
      const error = withLastError(givenUp(progress, signal, timeoutMs), lastError)
      stopper.abort(error)
      throw error
    } finally {
      // The caller need not wait: an owner answers no call before it knows the outcome.
      void progress.attempt.release()
      for (const id of progress.attempt.used.keys()) this.#parts.onSeen(id)
    }
  }

  async #repeat<Result>(progress: Progress<Result>): Promise<Result> {
    const { member } = this.#parts
    let earlier = await this.#earlierResult(progress)
    let deaths = 0
    for (let failures = 0; earlier === undefined; failures++) {
      if (member.endError !== undefined) throw refusalAfter(member.endError, subject)
      const { attempt, signal } = progress
      try {
        return await this.#try(progress)
      } catch (error) {
        if (progress.isCommitting) throw error
        // The function's own error counts only if it has seen one consistent state, without the effect of its own key.
        await attempt.release()
        earlier = await this.#earlierResult(progress)
        if (earlier !== undefined) break
        const { failure } = attempt
        if (failure === undefined || !isTemporaryFor('transaction', failure)) throw failure ?? error
        if (failure.code === 'member-died' && ++deaths === ownerDeathsMax) throw crashingCall(subject, 'no')
      }
      progress.previous = attempt
      progress.attempt = new TransactionAttempt(this.#parts)
      if (failures > 0) await sleep(member.clock, backoffMs(failures, 1, retryDelayMsMax), signal)
    }
    this.#parts.onSeen()
    return decode(earlier) as Result
  }

  async #try<Result>(progress: Progress<Result>): Promise<Result> {
    const { work, key, signal, attempt, previous } = progress
    if (signal.aborted) throw signal.reason
    if (key !== undefined) attempt.calls = []
    await attempt.begin(previous?.expected ?? [])
    const result = await work({ open: (service, target) => attempt.open(service, target) })
    let change = await attempt.prepare()
    if (key !== undefined) {
      const bytes = encodeBounded(result, 'The result of the transaction', 'no')
      change = together(change, await this.#resultChange(keyPrefix + key, bytes, progress))
    }
    // Each owner has confirmed its hold after the last call, so there was a moment when all were held.
    if (change.then.length === 0) return result
    if (signal.aborted) throw signal.reason
    progress.isCommitting = true
    if (await this.#commit(change, progress)) return result
    progress.isCommitting = false
    attempt.failure = new CardumenError('try-again', 'An object moved or changed before the commit.')
    throw attempt.failure
  }

  /** @throws CardumenError `key-reused`. */
  async #earlierResult({ work, key, run, signal }: Progress<unknown>): Promise<Uint8Array | undefined> {
    if (signal.aborted) throw signal.reason
    if (key === undefined) return undefined
    const { member, contents, resources } = this.#parts
    return await retryInBackground(member.clock, signal, async () => {
      for (;;) {
        const entry = await member.engine.get(keyPrefix + key)
        if (entry === undefined) return undefined
        const row = decodeRow(entry) as KeyRow
        if (row.calls !== undefined) await checkRepetition(resources, key, await contents.load(row.calls, signal), work)
        if (await noteUser(member.engine, entry, row, run)) return await contents.load(row.result, signal)
      }
    })
  }

  /** The change that stores a result under this key, on condition that the row does not exist. */
  async #resultChange(key: string, bytes: Uint8Array, { attempt, run, signal }: Progress<unknown>): Promise<RunChange> {
    const { member, contents } = this.#parts
    const store = (value: Uint8Array): Promise<StoredValue> =>
      retryInBackground(member.clock, signal, () => contents.store(value, key, signal))
    const [result, calls] = await Promise.all([store(bytes), store(encodeCalls(attempt.calls ?? []))])
    return {
      conditions: [{ kind: 'absent', key }, ...referenceConditions(result, key), ...referenceConditions(calls, key)],
      then: [{ kind: 'put', key, value: encodeRow({ result, calls, ...(run && { users: [run] }) } satisfies KeyRow) }],
    }
  }

  /** False if a condition does not hold. @throws CardumenError `transaction-too-large`; see `Ownership.transact`. */
  async #commit(change: RunChange, { attempt, key, signal }: Progress<unknown>): Promise<boolean> {
    const { ownership, engine, clock } = this.#parts.member
    const retentionsMs = [...attempt.used.values()].map(({ service }) => service.objects.keyRetentionMs ?? 0)
    const untilMs = clock.wallMs() + Math.max(keyRetentionMsDefault, ...retentionsMs)
    const mark = timedKey(untilPrefix, untilMs, this.#parts.drawToken()) as string
    const whole = together(change, { conditions: [], then: [{ kind: 'put', key: mark, value: encodeRow({ key }) }] })
    checkFits(whole)
    const { succeeded, reads } = await ownership.transact({ ...whole, otherwise: [{ kind: 'get', key: mark }] }, signal)
    if (!succeeded && reads[0] === undefined) return false
    if (key === undefined) engine.delete(mark).catch(reportAs(engine, 'remove the mark of a transaction', engineOutage))
    if (clock.now() - this.#sweptAtMs >= sweepEveryMs) {
      this.#sweptAtMs = clock.now()
      removeExpiredTransactions(this.#parts.member).catch(
        reportAs(engine, 'remove expired transaction keys', engineOutage),
      )
    }
    return true
  }
}

export async function removeExpiredTransactions({ engine, clock }: Member): Promise<void> {
  // If another member has removed the mark, the key may be in use again.
  const remove = async (mark: Entry): Promise<void> => {
    const { key } = decodeRow(mark) as { key?: string }
    const entry = key === undefined ? undefined : await engine.get(keyPrefix + key)
    const isKept = await mayAnyRepeat(engine, entry && tryTo(() => (decodeRow(entry) as KeyRow).users))
    const later = timedKey(
      untilPrefix,
      clock.wallMs() + keyRetentionMsDefault,
      parseTimedKey(untilPrefix, mark.key).key,
    )
    const then: Operation[] = isKept ? [{ kind: 'put', key: later, value: mark.value }] : deletionsOf(entry?.key)
    await engine.transact({
      conditions: [{ kind: 'present', key: mark.key }, ...(entry === undefined ? [] : [asRead(entry.key, entry)])],
      then: [...then, ...deletionsOf(mark.key)],
    })
  }
  for await (const { entries } of pagesOf(engine, untilPrefix)) {
    const due = entries.filter(({ key }) => parseTimedKey(untilPrefix, key).atMs < clock.wallMs())
    await Promise.all(due.map(remove))
    if (due.length < entries.length) return
  }
}

function givenUp(
  { attempt, isCommitting }: Progress<unknown>,
  signal: Signal | undefined,
  timeoutMs: number,
): CardumenError {
  const executed = isCommitting ? 'unknown' : 'no'
  const outcome = isCommitting ? 'it may have been committed' : 'it was not committed'
  if (signal?.aborted === true)
    return new CardumenError('cancelled', `The transaction was cancelled; ${outcome}.`, {
      executed,
      cause: signal.reason,
    })
  const { awaited } = attempt
  const sentences = [
    `The transaction did not end within ${timeoutMs} ms; ${outcome}.`,
    attempt.isQueued &&
      `The transaction was waiting for one of this member's ${attemptsAtOnceMax} other transactions to end.`,
    awaited &&
      `The transaction was waiting for ${awaited.resource.path}: that is busy, or no member serves ${awaited.service.name}.`,
  ]
  return new CardumenError('timed-out', sentences.filter(Boolean).join(' '), { executed })
}

function checkFits(change: RunChange): void {
  const check = (amount: number, unit: string, limit: number): void => {
    if (amount <= limit) return
    const message = `The transaction needs ${amount} ${unit}, and the engine takes ${limit}; nothing was committed.`
    throw new CardumenError('transaction-too-large', message, { hint: 'Change fewer objects, or start fewer runs.' })
  }
  check(Math.max(change.conditions.length, operationCountOf(change)), 'rows', operationsPerTransactionMax)
  check(checkTransaction(change).sizeBytes, 'bytes', transactionBytesMax)
}
