/**
 * Wraps a user's request to the engine (the system's database), such as starting a job or cancelling a run.
 *
 * `request` retries while the engine is unavailable, and stops at the caller's timeout or signal. If it fails, the
 * error's field `executed` tells the caller whether the request certainly had no effect (`no`) or may have had one
 * (`unknown`). The file also has the checks of keys and values that such requests share.
 */
import { CardumenError, type Executed, isCardumenError, restated, withLastError } from '../../base/cardumen-error.ts'
import { checkWait, checkOptionNames } from '../../base/option-checks.ts'
import { encodeWithin, refuseSize } from '../../base/codec/codec.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { type Signal, signalSource, type SignalSource } from '../../base/signal.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Engine, Transaction, TransactionResult } from '../../platform/engine.ts'
import type { Participant } from './participant.ts'
import { retryCall } from './retry.ts'

const timeoutMsDefault = 30_000
/** These errors are based on the run's rows, which prove that no earlier attempt had an effect. */
const refusals: ReadonlySet<ErrorCode> = new Set([
  'run-exists',
  'run-unknown',
  'run-ended',
  'run-cancelling',
  'capacity-reached',
  'callback-unknown',
  'callback-used',
  'callback-expired',
])

/** These limit how long the caller waits. They never affect the work itself. */
export interface RequestOptions {
  readonly signal?: Signal | undefined
  /** Default 30,000. */
  readonly timeoutMs?: number | undefined
}

export function checkRequestOptions(subject: string, options: RequestOptions | undefined): void {
  checkOptionNames(subject, options ?? {}, ['signal', 'timeoutMs'])
}

export interface Request extends RequestOptions {
  /** Begins the message of every error. */
  readonly subject: string
  /** What a failure reports as `executed` if this request has written nothing. Default `no`. */
  readonly executedIfGivenUp?: Executed
  /**
   * For a request that works in batches: returns how many are done. If that has grown when the timeout expires, the
   * timeout starts again.
   */
  readonly piecesDone?: (() => number) | undefined
}

/**
 * A request sends its writes through this guard. It blocks them once the caller has given up, and knows whether an
 * earlier one may have been committed.
 */
export class WriteGuard {
  /** The request may note here what it is waiting for. A timeout error shows that as its hint. */
  obstacle: string | undefined
  /** How long the request may spend on optional work without risking its timeout. */
  readonly spareMs: number
  /** Where `transact` sends transactions. It is the engine, unless the request replaces it. */
  writer: Pick<Engine, 'transact'>
  /** The number of writes sent, except those that failed without effect. */
  #writes = 0
  #givenUp: CardumenError | undefined
  #source: SignalSource | undefined
  #optional: SignalSource | undefined

  constructor(engine: Pick<Engine, 'transact'>, timeoutMs: number = timeoutMsDefault) {
    this.spareMs = timeoutMs / 4
    this.writer = engine
  }

  get mayHaveWritten(): boolean {
    return this.#writes > 0
  }

  get isGivenUp(): boolean {
    return this.#givenUp !== undefined
  }

  /** Aborts when the caller gives up. Created on demand, since most requests never need it. */
  get signal(): Signal {
    if (this.#givenUp !== undefined) throw this.#givenUp
    this.#source ??= signalSource()
    return this.#source.signal
  }

  transact(transaction: Transaction): Promise<TransactionResult> {
    return this.write(() => this.writer.transact(transaction))
  }

  async write<Answer>(send: () => Promise<Answer>): Promise<Answer> {
    if (this.#givenUp !== undefined) throw this.#givenUp
    this.#writes++
    try {
      return await send()
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no') this.#writes--
      throw error
    }
  }

  /**
   * The signal for optional work, which the answer does not depend on. It aborts when the caller's time is up or the
   * caller cancels. The request still succeeds if it then finishes at once.
   */
  get optionalSignal(): Signal {
    return (this.#optional ??= signalSource()).signal
  }

  /** Returns whether the request has had an optional part. */
  skipOptionalParts(): boolean {
    this.#optional?.abort()
    return this.#optional !== undefined
  }

  giveUp(reason: CardumenError): never {
    this.#givenUp = reason
    this.#source?.abort(reason)
    throw reason
  }
}

/**
 * Calls `attempt`, and repeats it while the engine is unavailable. A write may have been committed although its answer
 * was lost, so `attempt` must recognise its own earlier writes. A full disk is reported at once, since it rarely clears
 * by itself.
 */
export async function request<Answer>(
  member: Pick<Participant, 'engine' | 'clock' | 'endError'>,
  { subject, signal, timeoutMs = timeoutMsDefault, executedIfGivenUp = 'no', piecesDone }: Request,
  attempt: (progress: WriteGuard) => Promise<Answer>,
): Promise<Answer> {
  checkWait({ signal, timeoutMs })
  const { clock, engine } = member
  const progress = new WriteGuard(engine, timeoutMs)
  let lastError: CardumenError | undefined
  const isWorthAnother = (error: CardumenError): boolean => {
    lastError = error
    return isTemporaryFor('request', error)
  }
  try {
    if (member.endError !== undefined) throw member.endError
    if (signal?.aborted === true) throw givenUp(signal, timeoutMs)
    const answer = retryCall(
      { clock, hasLeft: () => progress.isGivenUp || member.endError !== undefined },
      { mayRunTwice: true, timeoutMs: piecesDone === undefined ? timeoutMs : Infinity, signal, isWorthAnother },
      () => (engine.time?.isStale === true ? afterMeasuring(engine, () => attempt(progress)) : attempt(progress)),
    )
    let doneBefore: number | undefined
    do {
      doneBefore = piecesDone?.()
      if (await settlesWithin(clock, timeoutMs, answer, signal)) return await answer
    } while (piecesDone?.() !== doneBefore && !signal?.aborted)
    if (progress.skipOptionalParts() && (await settlesWithin(clock, 0, answer))) return await answer
    return progress.giveUp(withLastError(givenUp(signal, timeoutMs, progress.obstacle), engine.lastError ?? lastError))
  } catch (thrown) {
    if (!isCardumenError(thrown)) throw thrown
    const error = (thrown.code === 'closed' && member.endError) || thrown
    const doubt = progress.mayHaveWritten ? 'unknown' : executedIfGivenUp
    const executed = refusals.has(error.code) ? 'no' : doubt
    throw restated(error, { message: `${subject}: ${error.message}`, executed })
  }
}

/**
 * Measures the engine's clock again before the attempt, because the last measurement is stale. The machine may have
 * been suspended, or a client may have missed a jump of that clock.
 */
async function afterMeasuring<Answer>(engine: Engine, attempt: () => Promise<Answer>): Promise<Answer> {
  await engine.measureTime?.()
  return await attempt()
}

function givenUp(signal: Signal | undefined, timeoutMs: number, hint?: string): CardumenError {
  return signal?.aborted === true
    ? new CardumenError('cancelled', 'The caller stopped waiting.', { cause: signal.reason })
    : new CardumenError('timed-out', `No answer came within ${timeoutMs} ms.`, { hint })
}

/** The key of a step has up to this many characters, and is accepted wherever a key is. */
export const keyCharactersMax = 255

/** The error does not quote the text, which may be very long. */
export function checkText(what: string, text: unknown, charactersMax: number): void {
  const refusal = (flaw: string): CardumenError =>
    new CardumenError('name-invalid', `${what} ${flaw}; it must be a text of 1 to ${charactersMax} characters.`)
  if (typeof text !== 'string') throw refusal(`has the type ${typeof text}`)
  if (text.length === 0 || text.length > charactersMax) throw refusal(`has ${text.length} characters`)
  if (!text.isWellFormed()) throw refusal('is not valid Unicode')
}

/** @param name - stands for the value in the error. */
export function encodeAs(name: string, value: unknown, bytesMax: number): Uint8Array {
  try {
    return encodeWithin(value, bytesMax) ?? refuseSize(bytesMax)
  } catch (error) {
    throw isCardumenError(error) ? restated(error, { message: error.message.replace(/^\$/, () => name) }) : error
  }
}
