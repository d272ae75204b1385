/**
 * Executes the transactions of one engine object in the order of the calls.
 *
 * One request is in flight at a time, and the transactions that arrive meanwhile form one commit in the next. The
 * server identifies a request by its writer and number. So a request whose answer was lost can be sent again, and an
 * abandoned request cannot run after a later one.
 */
import { randomInt } from 'node:crypto'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import { SharedRevision } from '../../platform/apply-transaction.ts'
import type { CheckedTransaction } from '../../platform/checked-transaction.ts'
import type { Transaction } from '../../platform/engine.ts'
import type { News, Span } from '../engine-thread.ts'
import { monotonicMs } from '../monotonic.ts'
import { type Waiting, WaitingWrites } from '../waiting-writes.ts'
import type { Database } from './database.ts'
import { packMarks } from './key-marks.ts'
import { isPassing } from './postgres-failure.ts'
import { recordsOf } from './runs/records.ts'
import type { PackedRun } from './runs/rows.ts'
import { type Commanding, runParametersOf, SharedVersion } from './runs/run-rounds.ts'
import { answersKeptMs } from './runs/versions-sql.ts'
import type { StoredSystem } from './stored-system.ts'
import { Answer } from './wire.ts'
import { type Answered, type RoundResult, WriteRequest, writeSql } from './write-request.ts'

/** These bound how long a request keeps its locks. */
const roundsMax = 64
const itemsMax = 4_096
const itemsPerRun = 7
const requestBytesMax = 4 * 1_048_576

interface Write extends CheckedTransaction {
  readonly transaction: Commanding
  /** No later transaction may share its revision. */
  readonly endsRound: boolean
  /** Set if it comes from a borrowed engine. Two engine objects never share a revision. */
  readonly borrower: object | undefined
}

/** @param isUnconfirmed - other processes do not know yet that the standby has the commit. */
type OnWritten = (news: News, isUnconfirmed: boolean, rounds: readonly RoundResult[]) => void

/** @param offers - those of this engine object that the commit wakes. */
type OnRunsWritten = (version: number, marks: readonly number[], offers: readonly number[], hasStandby: boolean) => void

type RunEffects = [version: number, marks?: number[], offers?: number[], wokenCount?: number, claimed?: Buffer]

/** @returns a positive number that a float8 holds exactly. */
export function drawId(): number {
  return randomInt(1, 2 ** 48 - 1)
}

export class WriteQueue {
  readonly writer: number = drawId()
  readonly #system: StoredSystem
  readonly #database: Database
  readonly #onWritten: OnWritten
  readonly #onRunsWritten: OnRunsWritten | undefined
  readonly #waiting = new WaitingWrites<Write>(() => this.#sendNext())
  /** Counts the workers that this writer has woken, so that they take turns. */
  #wakeTurn = randomInt(2 ** 16)
  #requestCount = 0
  #lastWritten = Infinity
  /**
   * Writers that were answered by one flush send their next requests together. Until this time a request commits
   * asynchronously, so that it does not hold the turn (`commit-order-sql.ts`) during its flush.
   */
  #expectsOthersUntilMs = 0
  #isEarlierOpen = false

  constructor(system: StoredSystem, database: Database, onWritten: OnWritten, onRunsWritten?: OnRunsWritten) {
    this.#onRunsWritten = onRunsWritten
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
    return this.#waiting.add({ transaction, sizeBytes, endsRound, borrower }, resultOf)
  }

  /** Removes an unsent transaction if all later ones may overtake it. See `WaitingWrites.withdraw`. */
  withdraw(transaction: Commanding, mayOvertake: (later: Commanding) => boolean): boolean {
    const { all } = this.#waiting
    const index = all.findLastIndex(({ write }) => write.transaction === transaction || !mayOvertake(write.transaction))
    if (all[index]?.write.transaction !== transaction) return false
    this.#waiting.withdraw(index)
    return true
  }

  /** Resolves to a revision that includes all earlier transactions, and no later one. */
  position(): Promise<Revision> {
    return this.add({ transaction: { then: [] }, sizeBytes: 0 }, (done) => done.revision, true)
  }

  /** Resolves when the transactions that were added so far are over. */
  settled(): Promise<void> {
    return this.#waiting.settled()
  }

  async #sendNext(): Promise<void> {
    // Callers that were just answered get the chance to join the next request.
    await new Promise((resolve) => setImmediate(resolve))
    const rounds = this.#nextRounds()
    const taken = this.#waiting.take(rounds.reduce((count, round) => count + round.length, 0))
    await this.#write(rounds, taken).catch((error: unknown) => this.#onFailed(taken, error))
  }

  #nextRounds(): Transaction[][] {
    const rounds: Transaction[][] = []
    let shared: SharedRevision | undefined
    let sharedVersion = new SharedVersion()
    let items = 0
    let bytes = 0
    let lastBorrower: object | undefined
    for (const { write } of this.#waiting.all) {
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

  async #write(rounds: readonly Transaction[][], taken: readonly Waiting<Write>[]): Promise<void> {
    const number = ++this.#requestCount
    const marks = packMarks(taken.map(({ write }) => write))
    const request = new WriteRequest(rounds)
    const parameters = [...request.parameters(), this.#system.seenVersion, this.#wakeTurn, ...runParametersOf(rounds)]
    const sentWallMs = Date.now()
    const sentMs = monotonicMs()
    // See "attempt" in `engine-sql.ts`.
    const attemptOf = (isRepeat: boolean): number => {
      if (isRepeat) return Math.max(monotonicMs() - sentMs, Date.now() - sentWallMs) > answersKeptMs / 2 ? 3 : 2
      return this.#isEarlierOpen ? 1 : 0
    }
    const row = await this.#system.call(this.#database, writeSql, (isRepeat) => [
      this.writer,
      number,
      attemptOf(isRepeat),
      sentMs < this.#expectsOthersUntilMs,
      marks,
      ...parameters,
    ])
    const answer = new Answer(row.answer)
    const first = answer.number()
    const hasStandby = answer.int() === 1
    const written = request.resultsOf(answer)
    const [version, runMarks = [], offers = [], wokenCount = 0, packed] = recordsOf<RunEffects>(answer.rest())[0] ?? []
    const claimed = packed && recordsOf<PackedRun>(packed)
    this.#system.seeVersion(version ?? 0)
    this.#wakeTurn += wokenCount
    const topics = new Set(written.flatMap((round) => [...round.topics]))
    this.#isEarlierOpen = false
    let index = 0
    let span: Span | undefined
    for (const { revision, results, command } of written) {
      this.#system.see(revision)
      for (const done of results) {
        const { write, onDone, reject } = taken[index++] as Waiting<Write>
        if (done?.wrote === true) span = { after: span?.after ?? Math.min(first, revision - 1), upTo: revision }
        if (done === undefined) reject(new CardumenError('lease-lost', 'the lease of a key has ended'))
        else if (write.transaction.command === undefined) onDone(done)
        else onDone({ ...done, answer: command, claimed } as Answered)
      }
    }
    if (span !== undefined) {
      const nowMs = monotonicMs()
      this.#expectsOthersUntilMs = span.after > this.#lastWritten ? nowMs + (nowMs - sentMs) / 2 : 0
      this.#lastWritten = span.upTo
    }
    if (version !== undefined) this.#onRunsWritten?.(version, runMarks, offers, hasStandby)
    if (version !== undefined && span === undefined) return
    // The next request would confirm this one.
    const isUnconfirmed = hasStandby && topics.size > 0 && this.#waiting.all.length === 0
    this.#onWritten({ topics: [...topics], marks, span }, isUnconfirmed, written)
  }

  #onFailed(taken: readonly Waiting<Write>[], error: unknown): void {
    for (const { reject } of taken) reject(error)
    if (!isCardumenError(error)) return
    this.#isEarlierOpen ||= error.executed === 'unknown'
    if (!isPassing(error)) return
    this.#waiting.failUnsent(error)
  }
}
