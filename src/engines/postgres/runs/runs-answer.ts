/** Reads what a request has done to runs. `request-sql.ts` writes it. */
import { Fields } from '../connection/binary-records.ts'
import { type ClaimedRun, claimedRunOf } from './run-columns.ts'

export interface RunEffects {
  /** The latest row of the log, if the request has read it. */
  readonly record: number | undefined
  /** These two are set if the request has written. */
  readonly ticket: number | undefined
  readonly transaction: number | undefined
  readonly wakeHashes: readonly number[]
  /** Unset if the request was repeated. */
  readonly claimed: readonly ClaimedRun[] | undefined
  /** As `wake_workers` returns them. */
  woken: readonly number[]
}

/** Reads the fields of `effectsSql`. */
export function effectsOf(fields: Fields): RunEffects {
  return {
    record: fields.value(),
    ticket: fields.value(),
    transaction: fields.value(),
    wakeHashes: fields.value<number[] | undefined>() ?? [],
    claimed: fields.value<Buffer[] | undefined>()?.map(claimedRunOf),
    woken: fields.value<number[] | undefined>() ?? [],
  }
}

export interface RoundAnswer {
  /** The numbers of the transactions whose conditions have failed. */
  readonly failed: readonly number[] | undefined
  readonly version: number | undefined
  /** That of the round's claim or command. */
  readonly answer: Buffer | undefined
  /** Set if the survey of its claim is new. */
  readonly survey: Buffer | undefined
}

function roundAnswerOf(packed: Buffer): RoundAnswer {
  const fields = new Fields(packed)
  fields.next()
  return { failed: fields.value(), version: fields.value(), answer: fields.value(), survey: fields.value() }
}

export interface RunsAnswer {
  readonly hasStandby: boolean
  readonly effects: RunEffects
  readonly rounds: readonly RoundAnswer[]
  readonly queuedMs: number | undefined
  readonly hasSettings: boolean | undefined
  /** Another process has waited for the commit. */
  readonly isAwaited: boolean
  readonly stamp: number | undefined
}

/** Reads the answer of `write_runs`. */
export function runsAnswerOf(packed: Buffer | undefined): RunsAnswer {
  const fields = new Fields(packed)
  fields.next()
  const answer: RunsAnswer = {
    hasStandby: fields.value(),
    effects: effectsOf(fields),
    rounds: fields.value<Buffer[] | undefined>()?.map(roundAnswerOf) ?? [],
    queuedMs: fields.value(),
    hasSettings: fields.value(),
    isAwaited: fields.value() === true,
    stamp: fields.value(),
  }
  if (fields.next() > 0) {
    const missed = fields.value<number[] | undefined>() ?? []
    answer.effects.woken = missed.concat(answer.effects.woken, fields.value<number[] | undefined>() ?? [])
  }
  return answer
}
