/**
 * Reports runs that have failed or stopped, in the log and through `onFailed` of their work.
 *
 * The member that has committed the state reports it, so a crash right after the commit loses the report.
 */
import { type BackgroundOwner, reportAs } from '../../../../base/background-errors.ts'
import { CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { oneLine } from '../../../../base/safe-text.ts'
import { anyOutage } from '../../../../base/temporary-errors.ts'
import { attempt, isError, messageOf } from '../../../../base/thrown.ts'
import { settlesWithin } from '../../../../kernel/sleep.ts'
import type { Cancel, Clock } from '../../../../platform/clock.ts'
import { workNameOf } from '../../../../platform/work-targets.ts'
import { encodeRow } from '../../../../store/rows.ts'
import type { Values } from '../../../contents/client.ts'
import type { StoredValue } from '../../../contents/interface.ts'
import type { Code, LocalWork } from '../code/code.ts'
import type { KnownWorkers } from '../code/workers.ts'
import { failureTextOf, withRootCause } from '../state/failure-text.ts'
import { type EndedState, type RunRow, stoppedRun } from '../state/rows.ts'

/** In each period, a function gets this many lines about failed runs, and one that sums up the rest. */
const linesMax = 20
const periodMs = 10_000
/** A closing member waits this long for reports that still read a large value, call a worker or await `onFailed`. */
const reportMsMax = 2_000

type Fields = Readonly<Record<string, string>>
export type LogFailure = (text: string, fields: Fields) => void

interface Parts extends BackgroundOwner {
  readonly clock: Clock
  readonly contents: Values
  readonly workers: KnownWorkers
  readonly log: LogFailure | undefined
  workOf(module: string, queue: string | undefined): LocalWork | undefined
}

export class FailureReports {
  readonly #parts: Parts
  /** The number of lines in this period, by subject. */
  readonly #tallies = new Map<string, { count: number; readonly fields: Fields; readonly last: string }>()
  readonly #pending = new Set<Promise<unknown>>()
  #cancelSummary: Cancel | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Call this after a commit that has changed the state of a run.
   * @param code - the code that executed the run. It may no longer be served.
   */
  onStored(key: string, row: RunRow, code?: Code): void {
    if (isFailure(row)) this.#track(this.#report(key, row, code?.kind === 'work' ? code : this.#workOf(row)))
  }

  /** Any member may end a run that has no owner. A member that does not serve the work asks a worker to report. */
  onStoredWithoutOwner(key: string, row: RunRow): void {
    if (!isFailure(row)) return
    const [candidate] = this.#parts.workers.candidatesOf(row.module, row.job?.queue)
    if (candidate === undefined || workNameOf(row.module) === undefined || this.#workOf(row) !== undefined)
      return this.onStored(key, row)
    const told = candidate.worker.client.reportFailure({ key, row: encodeRow(row) }, { timeoutMs: reportMsMax })
    this.#track(told.catch(() => this.#report(key, row, undefined)))
  }

  onHookFailed(hook: string, module: string, key: string, error: unknown): void {
    const text = `The hook ${hook} of ${module} threw for the run ${JSON.stringify(key)}: ${oneLine(messageOf(error))}`
    this.#print(`calls of ${hook} of ${module} threw`, text, { module, hook }, key, error)
  }

  async close(): Promise<void> {
    if (this.#pending.size > 0) await settlesWithin(this.#parts.clock, reportMsMax, Promise.all(this.#pending))
    this.#sumUp()
  }

  #workOf({ module, job, formerJob }: RunRow): LocalWork | undefined {
    return this.#parts.workOf(module, (job ?? formerJob)?.queue)
  }

  #track(report: Promise<unknown>): void {
    this.#pending.add(report)
    void report.finally(() => this.#pending.delete(report))
  }

  async #report(key: string, row: RunRow, work: LocalWork | undefined): Promise<void> {
    if ((this.#parts.log ?? work?.onFailed) === undefined) return
    const { module, startedAtMs } = row
    const { functionName, input } = row.continuation ?? row
    const state = row.state.kind === 'stopped' ? 'stopped' : 'failed'
    const { error, cause } = await this.#errorOf(row)
    const subject = `of ${oneLine(functionName)} in ${module} ${state}`
    const text = `The run ${JSON.stringify(key)} ${subject}: ${withRootCause(cause, error)}`
    this.#print(`runs ${subject}`, text, { module, functionName, state }, key, error.cause)
    if (work?.onFailed === undefined) return
    const bytes = await this.#load(input)
    const args = (attempt(() => bytes && decode(bytes.slice())) ?? []) as unknown[]
    await work.onFailed(error, {
      key,
      attempt: (row.failures?.count ?? 0) + 1,
      attempts: row.retries?.attempts ?? 1,
      startedAtMs,
      functionName,
      args,
      state,
    })
  }

  async #errorOf({ state }: RunRow): Promise<{ readonly error: CardumenError; readonly cause: string }> {
    if (state.kind === 'stopped') return { error: stoppedRun(state.message), cause: oneLine(state.message) }
    const { value } = state as EndedState
    const bytes = await this.#load(value)
    const error = attempt(() => bytes && decode(bytes.slice()))
    const cause = failureTextOf(bytes ?? value)
    return {
      error: isCardumenError(error) ? error : new CardumenError('handler-failed', cause, { cause: error }),
      cause,
    }
  }

  async #load(value: StoredValue): Promise<Uint8Array | undefined> {
    return value instanceof Uint8Array
      ? value
      : await this.#parts.contents.load(value).catch(reportAs(this.#parts, 'load the error of a failed run', anyOutage))
  }

  #print(subject: string, text: string, fields: Fields, run: string, thrown: unknown): void {
    const { log, clock } = this.#parts
    if (log === undefined) return
    const count = (this.#tallies.get(subject)?.count ?? 0) + 1
    this.#tallies.set(subject, { count, fields, last: text })
    this.#cancelSummary ??= clock.after(periodMs, () => this.#sumUp(), { background: true })
    const stack = isError(thrown) ? thrown.stack : undefined
    if (count <= linesMax) log(text, { ...fields, run, ...(typeof stack === 'string' && { stack }) })
  }

  #sumUp(): void {
    this.#cancelSummary?.()
    this.#cancelSummary = undefined
    for (const [subject, { count, fields, last }] of this.#tallies)
      if (count > linesMax)
        this.#parts.log?.(
          count === linesMax + 1
            ? last
            : `${count - linesMax} more ${subject} within ${periodMs / 1_000} s. The last: ${last}`,
          fields,
        )
    this.#tallies.clear()
  }
}

function isFailure({ state }: RunRow): boolean {
  return state.kind === 'failed' || state.kind === 'stopped'
}
