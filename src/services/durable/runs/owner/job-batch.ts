/**
 * One batch of jobs, or a part of one, that a queue has handed to this member (`queue-rows.ts`).
 *
 * The batch's row is the claim for all of them, so a new job begins without a write, and its row goes from ready to its
 * outcome in a commit that it shares with others. A job is claimed, and continues as an ordinary run on the same thread,
 * when it reaches a step, takes long, or ends in any unusual way. Every write has the revision of the run as its
 * condition, so a job that was cancelled meanwhile stays cancelled.
 *
 * The jobs of a segment commit their results as one row. If any of them needs more, the segment is unpacked, and they
 * continue like the others.
 */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import type { Revision } from '../../../../base/identifiers.ts'
import { signalSource } from '../../../../base/signal.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { ExecutionEnd } from '../../../../platform/journal.ts'
import { operationsPerTransactionMax, type TransactionResult } from '../../../../platform/engine.ts'
import { contentBytesMax, inlineBytesMax } from '../../../contents/interface.ts'
import { firstHead, inGeneration, withItems } from '../state/output-rows.ts'
import { type Batch, jobKeyOf, runOfJobKey } from '../state/queue-rows.ts'
import { type RunChange, together, updateOf } from '../state/changes.ts'
import { afterExecution, commitBytesMax, type ReleaseFields } from '../state/decisions.ts'
import { EarlyExecution } from './early-execution.ts'
import type { Code, OfferedCode } from '../code/code.ts'
import type { RunContext } from './run-record.ts'
import {
  generationOf,
  hasEnded,
  isSegment,
  jobsOf,
  keysOfJobs,
  readableRunOf,
  readRunEntries,
  type RunRow,
  type Segment,
  type StoredRun,
} from '../state/rows.ts'
import type { RunTable } from './run-table.ts'
import { runnerKeyOf } from '../code/runners.ts'
import type { Slots } from './slots.ts'
import { isSegmentKey } from '../state/segment-keys.ts'
import { segmentBytesMax, unpackingOf } from '../state/segments.ts'
import { type Cancel } from '../../../../platform/clock.ts'

/** A job is claimed after this long, plus 1 ms for each run on this member: a backlog must not cause more writes. */
const unclaimedMsMin = 100
/** A job that has not begun by then gets this much longer, since its thread may still be starting. */
const threadStartMs = 1_000
/** Jobs that this member could not take go back after this long, since they may well be handed to it again. */
const refusalMs = 100
/** A job waits this long for a slot of its work, and then goes back to its queue, where another worker may take it. */
const slotWaitMs = 1_000
/** The results of a segment wait this long for those of the others, to share their commit. */
const segmentsAwaitedMs = 10
const nothing: readonly never[] = []

/** The writes that end a job or a segment. `onSettled` learns whether they were committed. */
type Outcome = RunChange & { readonly onSettled?: (isCommitted: boolean) => void }

/** A part's place among those of its queue. */
export interface Turn {
  /** Resolves to false if the jobs should go back to their queue. */
  readonly begins: Promise<boolean>
  /** Makes room for later parts. A spurious call is harmless. */
  end(): void
}

export class JobBatch {
  readonly #turn: Turn
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #unclaimed = new Map<StoredRun, EarlyExecution>()
  readonly #started: EarlyExecution[] = []
  readonly #segments = new Set<SegmentExecution>()
  /** The claims and commits that are under way. None rejects with a CardumenError. */
  readonly #writes: Promise<unknown>[] = []
  #outcomes = { changes: [] as Outcome[], operations: 0, sizeBytes: 0 }
  #onEmpty: (() => void) | undefined
  #cancelFlush: Cancel | undefined
  #hasRefused = false
  /** The jobs that have been unclaimed for too long. */
  #overdue: 'none' | 'begun' | 'all' = 'none'
  /** The code of the jobs. Undefined until they begin. */
  #code: OfferedCode | undefined
  #beganMs = 0
  /** The keys of the jobs that were notified before they had begun, or had rows of their own. */
  readonly #notified = new Set<string>()

  constructor(context: RunContext, table: RunTable, turn: Turn) {
    this.#turn = turn
    this.#context = context
    this.#table = table
  }

  /**
   * Resolves when each job has ended, is claimed, or is left for the queue to hand out again.
   * @throws CardumenError if this member has ended.
   */
  async execute({ module, keys, segments = [], isRated }: Batch, handedAt: Revision): Promise<void> {
    const { member, engine, closed, retry, offer } = this.#context
    const all = [...keys.filter((key) => !isSegmentKey(key)), ...segments.map(runOfJobKey)]
    const entries = await retry(() => readRunEntries(engine, all))
    const handed = entries.filter(({ revision }) => revision < handedAt)
    const runs = handed.flatMap((entry) => readableRunOf(entry) ?? [])
    this.#hasRefused ||= runs.length < handed.length
    const code = (await this.#turn.begins) ? await offer.codeOf(module) : undefined
    await member.ownership.whenHeld(closed)
    if (code === undefined) this.#hasRefused = true
    else if (code.kind === 'work' && code.slots !== undefined) {
      const jobs = await Promise.all(runs.map(async (run) => (isSegment(run) ? await this.#unpacked(run) : run)))
      await this.#claimInTurn(jobs.flat(), code, code.slots, isRated === true)
    } else {
      this.#code = code
      this.#beganMs = member.clock.now()
      for (const run of runs)
        if (isSegment(run)) this.#beginSegment(run, code)
        else this.#begin(run, code)
      if (!this.#isEmpty) await this.#untilEmpty(code)
    }
    this.#flush()
    await Promise.all(this.#writes)
    if (this.#hasRefused) await sleep(member.clock, refusalMs, closed)
  }

  /** Aborts the jobs that are not claimed. */
  abandon(): void {
    for (const run of this.#unclaimed.keys()) this.#remove(run)?.execution?.abandon()
    for (const open of this.#segments) {
      for (const { execution } of open.executions) execution?.abandon()
      this.#removeSegment(open)
    }
  }

  /** The job may have been cancelled. Its claim fails if it was, and that aborts it. */
  notifyInboxChanged(key: string): void {
    const code = this.#code
    if (code === undefined) return void this.#notified.add(key)
    for (const run of this.#unclaimed.keys()) if (run.key === key) this.#claim(run, code)
    for (const open of this.#segments)
      if (open.keys.includes(key)) {
        this.#notified.add(key)
        if (!open.isClosing) this.#unpack(open, code)
      }
  }

  get #isEmpty(): boolean {
    return this.#unclaimed.size + this.#segments.size === 0
  }

  /** Jobs that wait would begin together later, which a queue with a rate must not allow. */
  async #claimInTurn(runs: readonly StoredRun[], code: OfferedCode, slots: Slots, isRated: boolean): Promise<void> {
    await Promise.all(
      runs.map(async (run) => {
        if (!this.#admits(run)) return
        const isTaken =
          (await slots.take(run.key, isRated ? 0 : slotWaitMs)) && (await this.#table.takeJob(run, code, undefined))
        if (!this.#table.has(run.key)) slots.release(run.key)
        this.#hasRefused ||= !isTaken
      }),
    )
  }

  #admits({ row: { state, module, job } }: StoredRun): boolean {
    const isAdmitted =
      state.kind === 'ready' && this.#table.hasRoomFor(job?.queue) && this.#context.runners.takes(module, job?.queue)
    this.#hasRefused ||= !isAdmitted
    return isAdmitted
  }

  #begin(run: StoredRun, code: OfferedCode): void {
    if (!this.#admits(run)) return
    const { key, row } = run
    const mustBeClaimed = this.#needsOwner(row) || this.#notified.has(key)
    if (mustBeClaimed || code.kind === 'absent' || !(row.input instanceof Uint8Array)) return this.#claim(run, code)
    const onEvent = (end?: ExecutionEnd): void => this.#onEvent(run, code, end)
    const early = this.#start(key, row, row.input, row.traceContext, generationOf(row), code, onEvent)
    if (early !== undefined) this.#unclaimed.set(run, early)
  }

  #start(
    key: string,
    { functionName, deadlineAtMs, failures, job }: RunRow,
    input: Uint8Array,
    traceContext: RunRow['traceContext'],
    generation: number | undefined,
    code: Code,
    onEvent: (end?: ExecutionEnd) => void,
  ): EarlyExecution | undefined {
    const request = {
      key,
      moduleUrl: code.url,
      functionName,
      terms: code.kind === 'work' ? undefined : code.terms,
      traceContext,
      deadlineAtMs,
      input,
      journal: nothing,
      inbox: nothing,
      code: 'same' as const,
      untouched: 'unclaimed' as const,
      mayPin: true,
      generation: generation || undefined,
      attempt: failures && failures.count + 1,
      valueBytesMax: contentBytesMax,
    }
    const early = new EarlyExecution(code.execute, request, onEvent)
    this.#hasRefused ||= early.execution === undefined
    if (early.execution === undefined) return undefined
    this.#table.countUnclaimed(job?.queue, 1)
    this.#started.push(early)
    return early
  }

  #beginSegment(segment: Segment, code: OfferedCode): void {
    if (!this.#admits(segment)) return
    const { row } = segment
    const open = new SegmentExecution(segment)
    this.#segments.add(open)
    if (this.#needsOwner(row) || code.kind === 'absent') return this.#unpack(open, code)
    const { traceContexts, instances } = row.jobs
    for (const [index, key] of open.keys.entries()) {
      const onEvent = (end?: ExecutionEnd): void => this.#onSegmentEvent(open, index, code, end)
      const input = row.jobs.inputs[index] as Uint8Array
      const early =
        this.#notified.has(key) || !this.#table.hasRoomFor(row.job?.queue)
          ? undefined
          : this.#start(key, row, input, traceContexts?.[index], instances?.[index], code, onEvent)
      if (early === undefined) return this.#unpack(open, code)
      open.executions.push(early)
    }
  }

  #onSegmentEvent(open: SegmentExecution, index: number, code: OfferedCode, end: ExecutionEnd | undefined): void {
    if (open.isClosing) return
    if (!open.take(index, end)) return this.#unpack(open, code)
    this.#table.countUnclaimed(open.segment.row.job?.queue, -1)
    if (!open.isDone) return
    open.isClosing = true
    const { member, meter } = this.#context
    const fields = open.outcome(code.version, member.clock.wallMs())
    const onSettled = (isCommitted: boolean): void => {
      if (!isCommitted) return this.#unpack(open, code)
      if (hasEnded(fields.state)) meter.onEnded(open.segment.row, fields.state, open.keys.length)
      this.#meterBusy(open.segment, open.keys.length)
      this.#removeSegment(open)
    }
    this.#record({ ...updateOf(open.segment, fields), onSettled }, true)
    if (this.#unclaimed.size > 0 || [...this.#segments].some(({ isDone }) => !isDone)) return
    this.#turn.end()
    this.#flush()
  }

  #unpack(open: SegmentExecution, code: OfferedCode): void {
    open.isClosing = true
    const continueSingly = (jobs: readonly StoredRun[] = []): void => {
      if (!this.#segments.has(open)) return
      const runs = new Map(jobs.map((run) => [run.key, run]))
      for (const [index, key] of open.keys.entries()) {
        const [run, early] = [runs.get(key), open.executions[index]]
        if (run === undefined) early?.execution?.abandon()
        else if (early === undefined) this.#begin(run, code)
        else this.#adopt(run, early, code)
      }
      this.#claimOverdue(code)
      this.#removeSegment(open)
    }
    this.#writes.push(this.#unpacked(open.segment).catch(ignoreCardumenError).then(continueSingly))
  }

  /** Unpacks a segment, unless another process has. Resolves to those of its jobs that nothing else has happened to. */
  async #unpacked(segment: Segment): Promise<readonly StoredRun[]> {
    const { engine, retry } = this.#context
    // A process of an earlier release that unpacks the segment drops the instances.
    const placeOf = ({ key, row }: StoredRun): string => `${jobKeyOf(key, row)} ${row.instance}`
    const places = new Set(jobsOf(segment).map(placeOf))
    const entries = await retry(async () => {
      await engine.transact(unpackingOf(segment))
      return await readRunEntries(engine, keysOfJobs(segment))
    })
    return entries
      .flatMap((entry) => readableRunOf(entry) ?? [])
      .filter((run) => places.has(placeOf(run)) && run.row.tail.length === 0 && run.row.losses === segment.row.losses)
  }

  #adopt(run: StoredRun, early: EarlyExecution, code: OfferedCode): void {
    this.#unclaimed.set(run, early)
    this.#table.countUnclaimed(run.row.job?.queue, 1)
    early.redirect((end) => this.#onEvent(run, code, end))
    if (this.#notified.has(run.key) && this.#unclaimed.has(run)) this.#claim(run, code)
  }

  #removeSegment(open: SegmentExecution): void {
    open.isClosing = true
    if (this.#segments.delete(open)) this.#table.countUnclaimed(open.segment.row.job?.queue, -open.openCount)
    if (this.#isEmpty) this.#onEmpty?.()
  }

  #claimOverdue(code: OfferedCode): void {
    if (this.#overdue === 'none') return
    const isOverdue = ({ execution }: EarlyExecution): boolean =>
      this.#overdue === 'all' || execution?.hasBegun === true
    for (const [run, early] of this.#unclaimed) if (isOverdue(early)) this.#claim(run, code)
    for (const open of this.#segments) if (!open.isClosing && open.executions.some(isOverdue)) this.#unpack(open, code)
  }

  /** A job that has had an owner may have a journal, output or a request to cancel. One that was lost may need a trial. */
  #needsOwner({ versions, losses, parent, deadlineAtMs, hasOutput, pin, unpinnedFrom }: RunRow): boolean {
    const wasEverPinned = pin !== undefined || unpinnedFrom !== undefined
    if (hasOutput === true || wasEverPinned) return true
    const isLate = deadlineAtMs !== undefined && deadlineAtMs <= this.#context.member.clock.wallMs()
    return versions.length > 0 || losses > 0 || parent?.awaits === true || isLate
  }

  async #untilEmpty(code: OfferedCode): Promise<void> {
    const { clock, ownership } = this.#context.member
    const empty = new Promise<void>((resolve) => (this.#onEmpty = resolve))
    let cancel = clock.after(unclaimedMsMin + this.#table.size, () => {
      cancel = clock.after(threadStartMs, () => {
        this.#overdue = 'all'
        this.#claimOverdue(code)
      })
      this.#overdue = 'begun'
      this.#claimOverdue(code)
    })
    const lapse = signalSource()
    const onLapse = (): void => {
      this.abandon()
      // Also those whose claim is waiting for the engine.
      for (const early of this.#started) early.interrupt()
    }
    lapse.signal.addEventListener('abort', onLapse)
    const unwatch = ownership.abortOnLapse(lapse)
    await empty
    cancel()
    void Promise.all(this.#writes).then(() => {
      unwatch()
      // The signal stays until V8's next full collection, and would keep the jobs.
      lapse.signal.removeEventListener('abort', onLapse)
    })
  }

  #onEvent(run: StoredRun, code: OfferedCode, end: ExecutionEnd | undefined): void {
    if (!this.#unclaimed.has(run)) return
    const isPlain = (end?.kind === 'done' || end?.kind === 'failed') && end.entries.length === 0 && !end.unfinished
    if (!isPlain || end.value.length > inlineBytesMax) return this.#claim(run, code)
    const output = this.#unclaimed.get(run)?.output?.parts()
    if (output !== undefined && output.length > 1) return this.#claim(run, code)
    const { fields } = afterExecution(run.row, end, false, this.#context.member.clock.wallMs())
    const onSettled = (isCommitted: boolean): void => {
      if (isCommitted && hasEnded(fields.state)) this.#context.meter.onEnded(run.row, fields.state)
      this.#meterBusy(run, 1)
    }
    const row = end.kind === 'done' ? { ...fields, versions: [code.version] } : fields
    const { conditions, then } = updateOf(run, output === undefined ? row : { ...row, hasOutput: true })
    const writes =
      output && withItems(run.key, inGeneration(firstHead, generationOf(run.row)), output.flat(), []).writes
    this.#record({ conditions, then: writes === undefined ? then : [...then, ...writes], onSettled })
    this.#remove(run)
  }

  #claim(run: StoredRun, code: OfferedCode): void {
    const early = this.#remove(run)
    if (early !== undefined) this.#meterBusy(run, 1)
    const claiming = this.#table.takeJob(run, code, early)
    this.#writes.push(claiming.then((isTaken) => (this.#hasRefused ||= !isTaken)))
  }

  /** All jobs of a part begin together. Once a job is claimed, the table of runs counts its time. */
  #meterBusy({ row }: StoredRun, jobCount: number): void {
    const { member, meter } = this.#context
    meter.onBusy(row.job?.queue, jobCount * (member.clock.now() - this.#beganMs))
  }

  #remove(run: StoredRun): EarlyExecution | undefined {
    const early = this.#unclaimed.get(run)
    if (this.#unclaimed.delete(run)) this.#table.countUnclaimed(run.row.job?.queue, -1)
    if (this.#isEmpty) this.#onEmpty?.()
    return early
  }

  #record(change: Outcome, mayWait = false): void {
    const { operations, sizeBytes } = this.#outcomes
    if (operations + change.then.length > operationsPerTransactionMax || sizeBytes > commitBytesMax) this.#flush()
    const outcomes = this.#outcomes
    const { clock } = this.#context.member
    if (outcomes.changes.push(change) === 1) {
      if (mayWait) this.#cancelFlush = clock.after(segmentsAwaitedMs, () => this.#flush())
      else clock.soon(() => this.#flush())
    }
    outcomes.operations += change.then.length
    for (const write of change.then) if (write.kind === 'put') outcomes.sizeBytes += write.value.length
  }

  #flush(): void {
    this.#cancelFlush?.()
    if (this.#outcomes.changes.length === 0) return
    this.#writes.push(this.#commit(this.#outcomes.changes))
    this.#outcomes = { changes: [], operations: 0, sizeBytes: 0 }
  }

  /** If one job has changed, the others are committed one by one. */
  async #commit(changes: readonly Outcome[]): Promise<void> {
    const { member, engine, retry } = this.#context
    const isRunner: RunChange = { conditions: [{ kind: 'present', key: runnerKeyOf(member.address) }], then: [] }
    const commit = (): Promise<TransactionResult> => engine.transact(together(isRunner, ...changes))
    const result = await retry(commit).catch(ignoreCardumenError)
    if (result?.succeeded === false && changes.length > 1)
      await Promise.all(changes.map((change) => this.#commit([change])))
    else for (const { onSettled } of changes) onSettled?.(result?.succeeded === true)
  }
}

/** The executions of the jobs of one segment, until all have returned or the segment must be unpacked. */
class SegmentExecution {
  readonly segment: Segment
  readonly keys: readonly string[]
  /** The executions, in the order of `keys`. Those that could not begin are missing at the end. */
  readonly executions: EarlyExecution[] = []
  /** Whether its commit or its unpacking is under way. */
  isClosing = false
  readonly #results: Uint8Array[]
  #resultBytes = 0
  #left: number

  constructor(segment: Segment) {
    this.segment = segment
    this.keys = keysOfJobs(segment)
    this.#left = this.keys.length
    this.#results = [...segment.row.jobs.inputs]
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  /** The executions whose result it has not taken. */
  get openCount(): number {
    return this.executions.length - (this.keys.length - this.#left)
  }

  /** Returns false if the job needs a row of its own. */
  take(index: number, end: ExecutionEnd | undefined): boolean {
    if (end?.kind !== 'done' || end.entries.length > 0 || end.unfinished !== undefined) return false
    this.#resultBytes += end.value.length
    if (this.#resultBytes > segmentBytesMax || this.executions[index]?.output !== undefined) return false
    this.#results[index] = end.value
    this.#left--
    return true
  }

  /** The segment ends like one job with an empty result, and has the real results in a column. */
  outcome(version: string, atMs: number): ReleaseFields {
    const { row } = this.segment
    const { fields } = afterExecution(row, { kind: 'done', entries: [], value: new Uint8Array(0) }, false, atMs)
    return { ...fields, versions: [version], jobs: { ...row.jobs, results: this.#results } }
  }
}
