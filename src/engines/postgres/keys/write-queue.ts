/**
 * Executes the transactions of one engine object in the order of the calls.
 *
 * One request is in flight at a time, and the transactions that arrive meanwhile form one commit in the next. The
 * server identifies a request by its writer and number. So a request with keys whose answer was lost can be sent again,
 * and an abandoned request cannot run after a later one.
 */
import { randomInt } from 'node:crypto'
// An application's test may replace the global timers, which must not strand a write.
import { clearTimeout, setTimeout } from 'node:timers'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { type Revision, revision } from '../../../base/identifiers.ts'
import { SharedRevision } from '../../../platform/apply-transaction.ts'
import type { CheckedTransaction } from '../../../platform/checked-transaction.ts'
import type { Transaction } from '../../../platform/engine.ts'
import type { News, Span } from '../../engine-thread.ts'
import { monotonicMs } from '../../monotonic.ts'
import { type Waiting, WaitingWrites } from '../../waiting-writes.ts'
import { Fields } from '../connection/binary-records.ts'
import type { Database } from '../connection/database.ts'
import { packWakeHashes } from './key-wake-hashes.ts'
import { isPassing } from '../connection/postgres-failure.ts'
import { offerIdMin } from '../runs/known-offers.ts'
import { KnownSurveys, needsOrder } from '../runs/known-surveys.ts'
import { mayOvertakeClaim } from '../runs/merged-claims.ts'
import { Pacing } from '../runs/pacing.ts'
import {
  type Commanding,
  concernsRuns,
  locksOf,
  packRounds,
  type PreparedRound,
  prepareRound,
  type Round,
  SharedVersion,
} from '../runs/run-rounds.ts'
import { effectsOf, type RoundAnswer, type RunEffects, runsAnswerOf } from '../runs/runs-answer.ts'
import type { StoredSystem } from '../system/stored-system.ts'
import { Answer, byteas, indexed } from '../system/binary-values.ts'
import { type Answered, type RoundResult, WriteRequest, writeSql, writeWithinSql } from './write-request.ts'

export const writeRunsSql = 'call @.write_runs($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$12,$13,$14,null)'

/** In the result of a transaction of runs alone, the revision has no meaning. */
const noRevision = revision(1)
const refused: Answered = { kind: 'done', succeeded: false, wrote: false, revision: noRevision }

/** These limits bound how long a request keeps its locks. */
const roundsMax = 64
const itemsMax = 4_096
const requiredKeysMax = 16
const itemsPerRun = 7
const requestBytesMax = 4 * 1_048_576
/** At most this many writes overtake a waiting claim, so that a flood of them cannot starve it. */
const writesBeforeClaimMax = 32

interface Write extends CheckedTransaction {
  readonly transaction: Commanding
  /** No later transaction may share its revision. */
  readonly endsRound: boolean
  /** Set if it comes from a borrowed engine. Two engine objects never share a revision. */
  readonly borrower: object | undefined
  /** Until this time, it waits for another transaction to join it. */
  readonly dueAtMs: number
}

/** @param isUnconfirmed - other processes do not know yet that the standby has the commit. */
type OnWritten = (news: News, isUnconfirmed: boolean, rounds: readonly RoundResult[]) => void

interface RunListener {
  /**
   * @param offers - those of this engine object that the commit wakes.
   * @returns whether this engine object has waited for one of the wake hashes.
   */
  onWritten(
    ticket: number | undefined,
    wakeHashes: readonly number[],
    offers: readonly number[],
    hasStandby: boolean,
  ): boolean
  /** Any run may have been written. */
  onAnswerLost(): void
}

/** @returns a positive number that a float8 holds exactly. */
export function drawId(): number {
  return randomInt(1, 2 ** 48 - 1)
}

export class WriteQueue {
  readonly writer: number = drawId()
  /** If set, a write of keys waits this long for a lock, and then leaves its connection to others before it tries again. */
  lockWaitMs: number | undefined
  readonly #system: StoredSystem
  readonly #database: Database
  readonly #onWritten: OnWritten
  readonly #ofRuns: RunListener | undefined
  readonly #waiting = new WaitingWrites<Write>(() => this.#sendNext())
  readonly #pacing = new Pacing()
  readonly #surveys = new KnownSurveys()
  #endPause: (() => void) | undefined
  /** The offer that this writer has woken last, so that workers take turns. */
  #wakeTurn = randomInt(offerIdMin, 2 ** 48)
  /** The latest writes of runs were in a queue with settings, so the next request will probably be ordered. */
  #expectsSettings = false
  #requestCount = 0
  /** The latest answer has brought runs. */
  #hasClaimed = false
  /** No write pauses while a caller waits for all of them. */
  #settlingCount = 0
  /** A worker requires the same key in each request. */
  #required: { readonly key: string; readonly bytes: Buffer } | undefined
  #lastWritten = Infinity
  /**
   * Writers that were answered by one flush send their next requests together. Until this time a request commits
   * asynchronously, so that it does not hold the commit lock (`commit-order-sql.ts`) during its flush.
   */
  #expectsOthersUntilMs = 0
  #isEarlierOpen = false
  /** This process may have committed runs without learning their wake hashes. */
  #hasLostAnswer = false

  constructor(system: StoredSystem, database: Database, onWritten: OnWritten, ofRuns?: RunListener) {
    this.#ofRuns = ofRuns
    this.#system = system
    this.#database = database
    this.#onWritten = onWritten
  }

  add<Result>(
    checked: CheckedTransaction,
    resultOf: (done: Answered) => Result,
    endsRound = false,
    borrower?: object,
  ): Promise<Result> {
    const { transaction, sizeBytes } = checked
    const nowMs = monotonicMs()
    const dueAtMs = this.#pacing.onAdded(transaction, nowMs)
    const write = { transaction, sizeBytes, endsRound, borrower, dueAtMs }
    if (this.#endPause !== undefined && this.#pauseMs(write, nowMs) < 1) this.#endPause()
    return this.#waiting.add(write, resultOf, !endsRound && this.#overtakesClaim(transaction))
  }

  /** A claim ends its round, so the steps and ends behind it would need statements of their own. */
  #overtakesClaim(transaction: Commanding): boolean {
    const { all } = this.#waiting
    if (all.at(-1)?.write.transaction.claim === undefined) return false
    return all.length <= writesBeforeClaimMax && mayOvertakeClaim(transaction)
  }

  /** Removes an unsent claim if all later transactions may overtake it. See `WaitingWrites.withdraw`. */
  withdrawClaim(transaction: Commanding): boolean {
    const { all } = this.#waiting
    const index = all.findLastIndex(
      ({ write }) => write.transaction === transaction || !mayOvertakeClaim(write.transaction),
    )
    if (all[index]?.write.transaction !== transaction) return false
    this.#waiting.withdraw(index)
    return true
  }

  isUnsent(transaction: Commanding): boolean {
    return this.#waiting.all.some(({ write }) => write.transaction === transaction)
  }

  /** Resolves to a revision that includes all earlier transactions, and no later one. */
  position(): Promise<Revision> {
    return this.add({ transaction: { then: [] }, sizeBytes: 0 }, (done) => done.revision, true)
  }

  /** Resolves when the transactions that were added so far are over. */
  settled(): Promise<void> {
    this.#settlingCount++
    this.#endPause?.()
    return this.#waiting.settled().finally(() => this.#settlingCount--)
  }

  #pauseMs({ transaction, dueAtMs }: Write, nowMs: number): number {
    return this.#pacing.pauseMs(transaction, dueAtMs, nowMs)
  }

  #shortestPauseMs(): number {
    const nowMs = monotonicMs()
    let shortestMs = Infinity
    for (const { write } of this.#waiting.all) {
      shortestMs = Math.min(shortestMs, this.#pauseMs(write, nowMs))
      if (shortestMs === 0) break
    }
    return shortestMs
  }

  async #pause(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const timer = setTimeout(resolve, ms)
    this.#endPause = resolve
    await promise
    this.#endPause = undefined
    clearTimeout(timer)
  }

  async #sendNext(): Promise<void> {
    // Callers that were just answered get the chance to join the next request, or to withdraw from it.
    // So do the jobs that have finished while those of the answer began, whose slots would otherwise idle for a whole request.
    await (this.#hasClaimed ? afterDueTimers() : nextTurn())
    this.#hasClaimed = false
    if (this.#waiting.all.length === 0) return
    const pauseMs = this.#shortestPauseMs()
    if (pauseMs >= 1 && this.#settlingCount === 0) {
      await this.#pause(pauseMs)
      await nextTurn()
    }
    const rounds = this.#nextRounds()
    const taken = this.#waiting.take(rounds.reduce((count, round) => count + round.length, 0))
    const requiredKeys = requiredKeysOf(taken)
    try {
      const isExecuted = requiredKeys !== undefined && (await this.#writeRuns(rounds, taken, requiredKeys))
      if (!isExecuted) await this.#write(rounds, taken)
      if (this.#hasLostAnswer) this.#ofRuns?.onAnswerLost()
      this.#isEarlierOpen = this.#hasLostAnswer = false
    } catch (error) {
      this.#onFailed(taken, error)
    }
  }

  #nextRounds(): Transaction[][] {
    const { all } = this.#waiting
    if (all.length === 1) return [[(all[0] as Waiting<Write>).write.transaction]]
    const rounds: Transaction[][] = []
    let shared: SharedRevision | undefined
    let sharedVersion = new SharedVersion()
    let items = 0
    let bytes = 0
    let lastBorrower: object | undefined
    for (const { write } of all) {
      const { transaction, sizeBytes, endsRound, borrower } = write
      if (borrower !== lastBorrower) shared = undefined
      lastBorrower = borrower
      if (items >= itemsMax || (bytes > 0 && bytes + sizeBytes > requestBytesMax)) break
      if (shared?.admit(transaction) !== true || !sharedVersion.admit(transaction)) {
        if (rounds.length === roundsMax) break
        rounds.push([])
        shared = new SharedRevision()
        shared.admit(transaction)
        sharedVersion = new SharedVersion()
        sharedVersion.admit(transaction)
      }
      rounds.at(-1)?.push(transaction)
      items += 1 + (transaction.conditions?.length ?? 0) + transaction.then.length
      items += itemsPerRun * (transaction.runs?.length ?? 0)
      bytes += sizeBytes
      if (endsRound) shared = undefined
    }
    return rounds
  }

  #bytesOf(keys: readonly string[]): Buffer | null {
    const [key] = keys
    if (key === undefined) return null
    if (keys.length > 1) return byteas(keys.map(indexed))
    if (this.#required?.key !== key) this.#required = { key, bytes: byteas([indexed(key)]) }
    return this.#required.bytes
  }

  /** The parameters from `me` to `wake_turn`. See "attempt" in `key-write-sql.ts`. */
  #headOf(number: number, attempt = Number(this.#isEarlierOpen)): unknown[] {
    return [this.writer, number, attempt, this.#system.seenRuns, this.#wakeTurn]
  }

  /** Resolves to false, with nothing executed, if one of several keys is absent. */
  async #writeRuns(
    rounds: readonly Round[],
    taken: readonly Waiting<Write>[],
    requiredKeys: readonly string[],
  ): Promise<boolean> {
    const number = ++this.#requestCount
    const prepared = rounds.map(prepareRound)
    const { lockedRuns, sharesLines, beginsOrdered } = locksOf(prepared, this.#expectsSettings)
    // Only an ordered request checks a new client.
    const expectsOrder = beginsOrdered || this.#system.seenRecord === 0
    const stamp = expectsOrder || this.#expectsSettings ? null : this.#surveys.stampFor(prepared, requiredKeys)
    const sentMs = monotonicMs()
    let isLost = false
    const row = await this.#system.call(this.#database, writeRunsSql, (isRepeat) => {
      isLost = isRepeat
      if (isLost) return [...this.#headOf(++this.#requestCount, 1), '{}', null, null, null, false, true, false]
      const packed = packRounds(prepared, stamp === null ? undefined : this.#surveys)
      const locks = [this.#bytesOf(requiredKeys), lockedRuns, stamp, sharesLines, expectsOrder, this.#pacing.isLockBusy]
      return this.#headOf(number).concat(packed, locks)
    })
    const answer = runsAnswerOf(row.answer)
    const { effects, queuedMs, hasSettings } = answer
    const { claimed } = effects
    const nowMs = monotonicMs()
    this.#expectsSettings = hasSettings ?? this.#expectsSettings
    this.#hasClaimed = claimed !== undefined
    const isAwaitedHere = this.#onEffects(effects, answer.hasStandby)
    const pace = {
      tookMs: nowMs - sentMs,
      queuedMs,
      claimedCount: claimed?.length ?? 0,
      waitedMs: waitedMsOf(prepared, claimed),
      isAwaited: isAwaitedHere || answer.isAwaited,
      hasSettings: hasSettings === true,
    }
    this.#pacing.onAnswered(pace, nowMs)
    const isExecuted = !isLost && answer.rounds.length > 0
    if (isExecuted) answerCallers(rounds, taken, answer.rounds, claimed)
    this.#surveys.onAnswered(answer.stamp, prepared, requiredKeys, answer.rounds)
    if (isLost) {
      this.#hasLostAnswer = true
      for (const { reject } of taken) reject(lostAnswer())
    }
    return isLost || isExecuted
  }

  /** Returns whether this engine object has waited for the commit. */
  #onEffects({ record, ticket, transaction, wakeHashes, woken }: RunEffects, hasStandby: boolean): boolean {
    this.#wakeTurn = Math.abs(woken.at(-1) ?? this.#wakeTurn)
    if (record !== undefined) this.#system.seeRecord(record)
    if (ticket !== undefined) this.#system.seeVersion(ticket, transaction)
    const ownOffers = woken.filter((id) => id < 0).map(Math.abs)
    return this.#ofRuns?.onWritten(ticket, wakeHashes, ownOffers, hasStandby) === true
  }

  async #write(rounds: readonly Round[], taken: readonly Waiting<Write>[]): Promise<void> {
    const wakeHashes = packWakeHashes(taken.map(({ write }) => write))
    const request = new WriteRequest(rounds)
    const runRounds = taken.some(({ write }) => concernsRuns(write.transaction))
      ? packRounds(rounds.map(prepareRound))
      : null
    const sentMs = monotonicMs()
    const number = ++this.#requestCount
    const parameters = [runRounds, sentMs < this.#expectsOthersUntilMs, wakeHashes, ...request.parameters()]
    const row = await this.#system.call(
      this.#database,
      this.lockWaitMs === undefined ? writeSql : writeWithinSql(this.lockWaitMs),
      (isRepeat) => {
        this.#hasLostAnswer ||= isRepeat && runRounds !== null
        return this.#headOf(number, isRepeat ? 2 : undefined).concat(parameters)
      },
    )
    const answer = new Answer(row.answer)
    const first = answer.number()
    const hasStandby = answer.int() === 1
    const written = request.resultsOf(answer)
    const fields = new Fields(answer.rest())
    const effects = runRounds !== null && fields.next() > 0 ? effectsOf(fields) : undefined
    if (effects !== undefined) this.#onEffects(effects, hasStandby)
    const claimed = effects?.claimed
    const topics = new Set(written.flatMap((round) => [...round.topics]))
    let index = 0
    let span: Span | undefined
    for (const { revision, results, command } of written) {
      this.#system.see(revision)
      for (const done of results) {
        const { write, onDone, reject } = taken[index++] as Waiting<Write>
        if (done?.wrote === true) span = { after: span?.after ?? Math.min(first, revision - 1), upTo: revision }
        if (done === undefined) reject(new CardumenError('lease-lost', 'the lease of a key has ended'))
        else if (write.endsRound && done.succeeded) onDone({ ...done, answer: command, claimed } as Answered)
        else onDone(done)
      }
    }
    if (span !== undefined) {
      const nowMs = monotonicMs()
      this.#expectsOthersUntilMs = span.after > this.#lastWritten ? nowMs + (nowMs - sentMs) / 2 : 0
      this.#lastWritten = span.upTo
    }
    // The next request would confirm this one.
    const isUnconfirmed = hasStandby && topics.size > 0 && this.#waiting.all.length === 0
    this.#onWritten({ topics: [...topics], wakeHashes, span }, isUnconfirmed, written)
  }

  #onFailed(taken: readonly Waiting<Write>[], error: unknown): void {
    for (const { reject } of taken) reject(error)
    this.#surveys.onAnswered(undefined)
    if (!isCardumenError(error)) return
    this.#isEarlierOpen ||= error.executed === 'unknown'
    this.#hasLostAnswer ||= this.#isEarlierOpen
    if (!isPassing(error)) return
    this.#waiting.failUnsent(error)
  }
}

function answerCallers(
  rounds: readonly Round[],
  taken: readonly Waiting<Write>[],
  answers: readonly RoundAnswer[],
  claimed: RunEffects['claimed'],
): void {
  let index = 0
  for (const [nth, { failed, version, answer, survey }] of answers.entries()) {
    const done: Answered = { kind: 'done', succeeded: true, wrote: false, revision: noRevision, version }
    for (let number = 1; number <= (rounds[nth] as Round).length; number++) {
      const { write, onDone } = taken[index++] as Waiting<Write>
      if (failed?.includes(number) === true) onDone(refused)
      else if (!write.endsRound) onDone(done)
      else onDone({ ...done, answer, claimed, needsOrder: survey !== undefined && needsOrder(survey) } as Answered)
    }
  }
}

/** How long a run of the request's claims was due, or 0. */
function waitedMsOf(rounds: readonly PreparedRound[], claimed: RunEffects['claimed']): number {
  const nowMs = rounds.find(({ claim }) => claim !== undefined)?.claim?.offer.nowMs ?? 0
  return nowMs - (claimed?.[0]?.facts.dueMs ?? nowMs)
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/** Runs the timers that are due, and the callbacks that they set off, before it resolves. */
function afterDueTimers(): Promise<void> {
  return new Promise((resolve) => setImmediate(() => setImmediate(() => setImmediate(resolve))))
}

/** The request has been committed, or never will be. */
export function lostAnswer(): CardumenError {
  return new CardumenError('engine-failed', 'The answer of the database to a write of runs was lost.', {
    executed: 'unknown',
  })
}

/** Undefined unless these are transactions of runs alone, which need nothing of the keys but that a few are present. */
function requiredKeysOf(taken: readonly Waiting<Write>[]): string[] | undefined {
  const required: string[] = []
  for (const { write } of taken) {
    const { conditions = [], then, otherwise } = write.transaction
    if (then.length > 0 || otherwise !== undefined || !concernsRuns(write.transaction)) return undefined
    for (const { kind, key } of conditions) {
      if (!required.includes(key)) required.push(key)
      if (kind !== 'present' || required.length > requiredKeysMax) return undefined
    }
  }
  return required
}
