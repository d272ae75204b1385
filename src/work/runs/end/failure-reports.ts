/**
 * Tells people about a run that has failed, has stopped, or owes an undo (a compensation that should have run and has
 * not succeeded). It writes a line to the log, with a limit on their rate, and calls the hooks `onFailed` and
 * `onUndoOwed` of the run's work.
 *
 * The member that has committed the state reports it, or asks a worker that has the hooks to do so. Reports are not
 * durable: a crash right after the commit loses one. `failure-handlers.ts` is the durable way to react to a failure.
 */
import { type BackgroundOwner, reportAs } from '../../../base/background-errors.ts'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { oneLine } from '../../../base/safe-text.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { isError, messageOf } from '../../../base/thrown.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { Engine } from '../../../platform/engine.ts'
import { withheldText } from '../../../platform/run-output.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import type { Values } from '../../../core/contents/client.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { type WorkRun, workRunOf } from '../../replay/step.ts'
import type { OwedUndo } from '../../run-types.ts'
import type { Code, LocalWork } from '../code/code.ts'
import type { KnownWorkers } from '../code/live-workers.ts'
import { allTagsOf } from '../state/inherited-tags.ts'
import { updateOf } from '../state/run-transactions.ts'
import { errorOfFailure, failureTextOf } from '../state/run-failure-text.ts'
import { type EndedState, queueOf, readableRunsAt, type RunRow, stoppedRun } from '../state/rows.ts'
import { newlyOwed, owingText } from '../undos/owed-undos.ts'
import { handledKeyOf } from './failure-handlers.ts'

/** In each period, a function gets this many lines about failed runs, and one that sums up the rest. */
const linesMax = 20
const periodMs = 10_000
/** A closing member waits this long for reports that still read a large value, call a worker or await `onFailed`. */
const reportMsMax = 2_000

type Fields = Readonly<Record<string, string>>
export type LogFailure = (text: string, fields: Fields) => void

interface Parts extends BackgroundOwner {
  readonly clock: Clock
  readonly engine: Engine
  readonly contents: Values
  readonly workers: KnownWorkers
  readonly log: LogFailure | undefined
  readonly hasLogFile?: boolean | undefined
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
   * Reports what is new in a run's state. Call this after a commit that has changed it. A failure is not reported again
   * if the run had already ended and only repeated its undos (`endedAs`), or if it has stopped once more at the same
   * point because no code fits it (`isMisfit`).
   * @param code - the code that executed the run. It may no longer be served.
   * @param before - the row that the commit has replaced. What that says has been reported already.
   */
  onStored(key: string, row: RunRow, code?: Code, before?: RunRow): void {
    if (row.isOfHandler === true && before?.endedAs === undefined)
      this.#track(this.#reportIfLate(key, row).catch(reportAs(this.#parts, 'report a late failure handler', anyOutage)))
    if (!isFailure(row) && row.owedUndos === undefined) return
    const work = code?.kind === 'work' ? code : this.#workOf(row)
    const isRepeated = before?.wasStopped === true && before.setAsideAtMs !== undefined && 'isMisfit' in row.state
    if (isFailure(row) && before?.endedAs === undefined && !isRepeated) this.#track(this.#report(key, row, work))
    const undos = newlyOwed(row, before)
    if (undos.length > 0) this.#track(this.#reportOwed(key, row, undos, work))
  }

  /** Whether the run's errors and lines stay out of this member's log file, which neither encryption nor an erasure reaches. */
  withholdsTexts(row: RunRow): boolean {
    const { hasLogFile, engine } = this.#parts
    return hasLogFile === true && (engine.encryption !== undefined || allTagsOf(row).length > 0)
  }

  /** Reports only the undos that the row lists. */
  onOwed(key: string, row: RunRow): void {
    this.#track(this.#reportOwed(key, row, row.owedUndos ?? [], this.#workOf(row)))
  }

  /** Any member may end a run that has no owner. */
  onStoredWithoutOwner(key: string, row: RunRow): void {
    if (isFailure(row) || row.owedUndos !== undefined)
      this.#route('reportFailure', key, row, () => this.onStored(key, row))
  }

  /** Call this for a *notice*, a stored request to report the undos that a run owes (`../undos/notices.ts`). */
  onNotice(key: string, row: RunRow): void {
    this.#route('reportOwed', key, row, () => this.onOwed(key, row))
  }

  /** A member that does not serve the work asks a worker to report. */
  #route(operation: 'reportFailure' | 'reportOwed', key: string, row: RunRow, reportHere: () => void): void {
    const { workers, log } = this.#parts
    const askWorker = async (): Promise<void> => {
      await workers.start()
      const [candidate] = workers.candidatesOf(row.module, queueOf(row))
      if (candidate === undefined) reportHere()
      else await candidate.worker.client[operation]({ key, row: encodeRow(row) }, { timeoutMs: reportMsMax })
    }
    const canReport = (workNameOf(row.module) === undefined ? log : this.#workOf(row)) !== undefined
    if (canReport) reportHere()
    else this.#track(askWorker().catch(reportHere))
  }

  onHookFailed(hook: string, module: string, key: string, error: unknown): void {
    const text = `The hook ${hook} of ${module} threw for the run ${JSON.stringify(key)}: ${oneLine(messageOf(error))}`
    this.#print(`calls of ${hook} of ${module} threw`, text, { module, hook }, key, error)
  }

  get isIdle(): boolean {
    return this.#pending.size === 0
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
    const { module } = row
    const { functionName } = row.continuation ?? row
    const state = row.state.kind === 'stopped' ? 'stopped' : 'failed'
    const { error, cause } = await this.#errorOf(row)
    const subject = `of ${oneLine(functionName)} in ${module} ${state}`
    const [detail, thrown] = this.withholdsTexts(row) ? [withheldText] : [cause, error.cause]
    const text = `The run ${JSON.stringify(key)} ${subject}: ${detail}`
    this.#print(`runs ${subject}`, text, { module, functionName, state }, key, thrown)
    await work?.onFailed?.(error, { ...(await this.#workRunOf(key, row)), state })
  }

  /**
   * Warns if a failure handler has ended after a new run with the failed run's key succeeded. The new run does not wait
   * for the handler, which may therefore have overwritten its work.
   */
  async #reportIfLate(key: string, row: RunRow): Promise<void> {
    const { module, functionName, state } = row
    const handledKey = handledKeyOf({ key, row })
    if (handledKey === undefined || (state.kind !== 'done' && state.kind !== 'failed')) return
    const [run] = await readableRunsAt(this.#parts.engine, [handledKey])
    if (run?.row.state.kind !== 'done' || run.row.state.atMs > state.atMs) return
    const subject = `${oneLine(functionName)} in ${module} ended after`
    const warning = `The failure handler ${subject} the run ${JSON.stringify(handledKey)} had succeeded. Check whether ${JSON.stringify(key)} has overwritten that success.`
    this.#print(`handlers ${subject} a success`, warning, { module, functionName }, handledKey, undefined)
    if (run.row.warning === undefined) await this.#parts.engine.transact(updateOf(run, { warning }))
  }

  async #reportOwed(key: string, row: RunRow, undos: readonly OwedUndo[], work: LocalWork | undefined): Promise<void> {
    const { module } = row
    const { functionName } = row.continuation ?? row
    const subject = `of ${oneLine(functionName)} in ${module}`
    const shown = this.withholdsTexts(row) ? undos.map((undo) => ({ ...undo, message: withheldText })) : undos
    const text = `The run ${JSON.stringify(key)} ${subject} ${owingText(shown)} (see "cardumen work undos")`
    this.#print(`runs ${subject} owe undos`, text, { module, functionName, state: row.state.kind }, key, undefined)
    const copies = undos.map((undo) => ({ ...undo }))
    await work?.onUndoOwed?.(copies, await this.#workRunOf(key, row))
  }

  async #workRunOf(key: string, row: RunRow): Promise<WorkRun> {
    const { functionName, input } = row.continuation ?? row
    return workRunOf({
      key,
      attempt: (row.failures?.count ?? 0) + 1,
      attempts: row.retries?.attempts ?? 1,
      startedAtMs: row.startedAtMs,
      functionName,
      input: await this.#load(input),
      carried: row.carried,
    })
  }

  async #errorOf({ state }: RunRow): Promise<{ readonly error: CardumenError; readonly cause: string }> {
    if (state.kind === 'stopped') return { error: stoppedRun(state.message), cause: oneLine(state.message) }
    const { value } = state as EndedState
    const loaded = (await this.#load(value)) ?? value
    return { error: errorOfFailure(loaded), cause: failureTextOf(loaded) }
  }

  async #load(value: StoredValue): Promise<Uint8Array | undefined> {
    return value instanceof Uint8Array
      ? value
      : await this.#parts.contents.load(value).catch(reportAs(this.#parts, 'load the error of a failed run', anyOutage))
  }

  /** Logs one line, unless this subject has had its share in the period. `#sumUp` reports the rest. */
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
