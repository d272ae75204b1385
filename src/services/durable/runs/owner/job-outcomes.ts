/** Stores the outcomes of jobs that were executed without a claim, in commits that they share. */
import { reportAs } from '../../../../base/background-errors.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import { type Operation, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import type { Outcome } from '../../../../platform/journal.ts'
import type { Code } from '../code/code.ts'
import { runnerKeyOf } from '../code/runners.ts'
import { type RunChange, together, unchanged, updateOf, writesOf } from '../state/changes.ts'
import { afterExecution, commitBytesMax } from '../state/decisions.ts'
import { firstHead, inGeneration, withItems } from '../state/output-rows.ts'
import { generationOf, hasEnded, jobsOf, type RunRow, type Segment, type StoredRun } from '../state/rows.ts'
import { segmentKeyOf } from '../state/segment-keys.ts'
import { packingOf, removalOf, segmentBytesMax, segmentJobsMin } from '../state/segments.ts'
import type { EarlyExecution } from './early-execution.ts'
import type { RunContext } from './run-record.ts'

/** An outcome waits this long for those of the other jobs of its batch. */
const sharedMsMax = 25
const noResult: Outcome = { kind: 'done', entries: [], value: new Uint8Array(0) }

interface Waiting extends RunChange {
  resolve(this: void, isCommitted: boolean): void
}

export class JobOutcomes {
  readonly #context: RunContext
  #next = { changes: [] as Waiting[], operations: 0, sizeBytes: 0 }
  #cancelFlush: Cancel | undefined

  constructor(context: RunContext) {
    this.#context = context
  }

  /** Resolves to whether it was committed. */
  async ofJob(run: StoredRun, early: EarlyExecution, code: Code): Promise<boolean> {
    const row = this.#ended(run, early, code.version)
    const then = [...writesOf(run.key, run.row, row), ...outputOf(run, early)]
    const isCommitted = await this.#add({ conditions: [unchanged(run)], then })
    if (isCommitted) this.#onStored(run.key, row, code)
    return isCommitted
  }

  /**
   * The segment ends like one job with an empty result, and has the real results in a column. If some jobs have failed or
   * printed, those that are alike become another segment, and the others get rows of their own.
   * Resolves to false if the segment must be unpacked.
   */
  async ofSegment(segment: Segment, executions: readonly EarlyExecution[], code: Code): Promise<boolean> {
    const { version } = code
    // The row of a job with output and an instance needs more than a segment has.
    const printedCount = segment.row.jobs.instances ? 0 : executions.filter(({ output }) => output).length
    const hasOutput = printedCount > executions.length / 2
    const results = executions.map(({ outcome, output }) =>
      outcome?.kind === 'done' && (output !== undefined) === hasOutput ? outcome.value : undefined,
    )
    const shared = results.filter((result) => result !== undefined)
    const isWhole = shared.length === results.length && !hasOutput
    if (shared.reduce((sum, { length }) => sum + length, 0) > segmentBytesMax) return false
    if (!isWhole && shared.length < segmentJobsMin) return false
    const done = this.#ended(segment, { outcome: noResult, output: undefined }, version)
    const others = new Map<string, RunRow>()
    let change: RunChange
    if (isWhole) change = updateOf(segment, { ...done, jobs: { ...segment.row.jobs, results: shared } })
    else {
      const then = removalOf(segment)
      const packed = jobsOf(segment).flatMap((job, index) => {
        const [result, early] = [results[index], executions[index] as EarlyExecution]
        then.push(...outputOf(job, early))
        if (result !== undefined) return { ...job.row, key: job.key, input: job.row.input as Uint8Array, result }
        const row = this.#ended(job, early, version)
        others.set(job.key, row)
        then.push(...writesOf(job.key, undefined, copied(row)))
        return []
      })
      const key = segmentKeyOf(this.#context.starts.drawKey(), packed.length, false)
      then.push(...packingOf(key, copied(hasOutput ? { ...done, hasOutput } : done), packed, false))
      if (then.length > operationsPerTransactionMax || bytesOf(then) > commitBytesMax) return false
      change = { conditions: [unchanged(segment)], then }
    }
    if (!(await this.#add(change))) return false
    this.#meter(done, shared.length)
    for (const [key, row] of others) this.#onStored(key, row, code)
    return true
  }

  flush(): void {
    this.#cancelFlush?.()
    if (this.#next.changes.length === 0) return
    void this.#commit(this.#next.changes)
    this.#next = { changes: [], operations: 0, sizeBytes: 0 }
  }

  #ended(
    { row: before }: StoredRun,
    { outcome = noResult, output }: Pick<EarlyExecution, 'outcome' | 'output'>,
    version: string,
  ): RunRow {
    const { fields } = afterExecution(before, outcome, false, this.#context.member.clock.wallMs())
    const row = { ...before, ...fields, versions: hasEnded(fields.state) ? [version] : before.versions }
    return output === undefined ? row : { ...row, hasOutput: true }
  }

  #onStored(key: string, row: RunRow, code: Code): void {
    this.#meter(row, 1)
    if (!hasEnded(row.state)) this.#context.meter.onAttemptFailed(key, row.failures?.count)
    this.#context.reports.onStored(key, row, code)
  }

  #meter(row: RunRow, count: number): void {
    if (hasEnded(row.state)) this.#context.meter.onEnded(row, row.state, count)
  }

  #add({ conditions, then }: RunChange): Promise<boolean> {
    if (this.#next.operations + then.length > operationsPerTransactionMax || this.#next.sizeBytes > 2 * commitBytesMax)
      this.flush()
    const next = this.#next
    next.operations += then.length
    next.sizeBytes += bytesOf(then)
    if (next.changes.length === 0) this.#cancelFlush = this.#context.member.clock.after(sharedMsMax, () => this.flush())
    return new Promise((resolve) => next.changes.push({ conditions, then, resolve }))
  }

  /** If one job has changed, the others are committed one by one. */
  async #commit(changes: readonly Waiting[]): Promise<void> {
    const { member, engine, retry } = this.#context
    const isRunner: RunChange = { conditions: [{ kind: 'present', key: runnerKeyOf(member.address) }], then: [] }
    const result = await retry(() => engine.transact(together(isRunner, ...changes))).catch(
      reportAs(member, 'store the outcomes of jobs'),
    )
    if (result?.succeeded === false && changes.length > 1)
      await Promise.all(changes.map((change) => this.#commit([change])))
    else for (const { resolve } of changes) resolve(result?.succeeded === true)
  }
}

function outputOf({ key, row }: StoredRun, { output }: EarlyExecution): readonly Operation[] {
  return output ? withItems(key, inGeneration(firstHead, generationOf(row)), output.parts().flat(), []).writes : []
}

/** A row that leaves a segment has no stored predecessor against which its transition could be checked. */
function copied(row: RunRow): RunRow {
  return { ...row, state: { ...row.state } }
}

function bytesOf(writes: readonly Operation[]): number {
  return writes.reduce((sum, write) => sum + (write.kind === 'put' ? write.value.length : 0), 0)
}
