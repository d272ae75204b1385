/**
 * Reads and writes the stored state of one run for its *owner*, the worker that has claimed it. That state is the run's
 * row, its journal of step results, and its inbox. Every step result, and the run's final outcome, becomes durable
 * here. `owned-run.ts` and `execution-relay.ts` decide what to write, and make one call at a time.
 *
 * Every write is *fenced*: it commits only if the row still has the version that this owner knows, and the member is
 * still registered as a worker. So a worker that was presumed dead cannot overwrite the work of the next owner. Its
 * write fails with `lease-lost`.
 *
 * A write waits while the engine is unreachable or a disk is full, so a finished step is not lost as long as its member
 * lives. To *release* the run, or to give it up, is to write a state other than running, which ends the ownership.
 *
 * A run's *parts* are the values stored beside its row, such as the pages of its journal and the items of its inbox.
 * The part called the *bell* is a notification that the inbox has changed. An *undo* is a callback that reverses a
 * step, and the run *owes* it if it should have run and has not succeeded.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError, type Executed } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { revision } from '../../../base/identifiers.ts'
import type { Signal } from '../../../base/signal.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Owned, Settled } from '../../../kernel/ownership.ts'
import type { Condition, Engine } from '../../../platform/engine.ts'
import type {
  Arrival,
  CancelReason,
  Entry,
  Outcome,
  ReplayEnd,
  RunHistory,
  RunOrigin,
  Suspension,
} from '../../model/journal.ts'
import type { OutputItem } from '../../../platform/run-output.ts'
import type { PartWrite, RunPart, RunPut, RunWrite } from '../../../platform/run-store.ts'
import type { Retry } from '../../../core/store/retry.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { inlineBytesMax, type StoredValue } from '../../../core/contents/interface.ts'
import type { RunMeter } from '../../../core/members/run-meter.ts'
import { concernsUndo } from '../../journal/undo-ledger.ts'
import type { CodeOffer } from '../code/code-offer.ts'
import { type Code, type LocalWork, recorderOf } from '../code/code.ts'
import { noticeOfIncompatible } from '../code/incompatible-runs.ts'
import type { ReleaseOrder } from '../code/release-order.ts'
import type { KnownWorkers } from '../code/live-workers.ts'
import { enforceDeadlinesAbove } from '../control/awaited-children.ts'
import { retriesSharedChild } from '../control/shared-retry.ts'
import type { Starts } from '../create/run-creation.ts'
import {
  asCutOff,
  changeOfRun,
  type ClaimRun,
  interruptedState,
  noChange,
  notificationOf,
  outOfQueue,
  type RunChange,
  together,
  unchanged,
  writeOf,
} from '../state/run-transactions.ts'
import { awaitedChildren, cancellationOfChild, reportToParent, startOfChild } from '../create/children.ts'
import {
  afterExecution,
  withExecutor,
  appended,
  arrivalOf,
  cancelsChildren,
  commitsOf,
  type ReleaseFields,
  showsProgress,
} from '../decide/owner-decisions.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { receiptsBefore } from '../wait/inbox-messages.ts'
import { keyRelease } from '../wait/spare-messages.ts'
import {
  bellPart,
  cancelPart,
  generationPartOf,
  holderKeyOf,
  inboxAmong,
  inboxPrefix,
  pagePartOf,
  readInbox,
  readJournal,
  withdrawalPart,
} from '../state/run-parts.ts'
import {
  type DraftRow,
  generationOf,
  hasEnded,
  type InboxItem,
  type JobPlacement,
  notificationPrefixOf,
  queueOf,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { readSeal } from '../state/seals.ts'
import { settingAsideOf } from '../state/set-aside.ts'
import type { ShortLife } from '../state/short-life.ts'
import { usedTokenParts } from '../wait/run-tokens.ts'
import { type Details, enter } from '../state/transitions.ts'
import { isWithdrawn } from '../state/withdrawals.ts'
import { isFailedUndo, mayOwe } from '../undos/owed-undos.ts'
import { asHandled, isUnhandled, startOfHandler } from '../end/failure-handlers.ts'
import type { FailureReports } from '../end/failure-reports.ts'
import { OutputRecord } from '../output/output-record.ts'
import type { StuckWarnings } from '../read/stuck-warnings.ts'
import { continueWithUndos, noteUnreadChildren, withOwedUndos } from './undo-record.ts'
import type { WarmPosition, WorkerMemory } from './worker-memory.ts'

const cancellationsAtOnce = 64
const deletionsAtOnce = 100
/** With more entries than this, the start of a child and the release of the run may not fit into one transaction. */
const entriesWithChildMax = 32
/** A repeated message is recognised as a duplicate for at least this long, however short the run's retention is. */
const receiptsKeptMsMin = 3_600_000
const withoutBell: RunWrite['ifParts'] = [{ name: bellPart, version: 0 }]

/** What all runs of this member share. */
export interface RunContext extends RunStores {
  readonly member: Member
  /** The key of this member's row as a worker. Every claim and every write of an owner needs that row. */
  readonly workerKey: string
  readonly starts: Starts
  readonly meter: RunMeter
  readonly reports: FailureReports
  readonly memory: WorkerMemory
  readonly workers: KnownWorkers
  readonly order: ReleaseOrder
  readonly offer: CodeOffer
  /** Aborts when the member stops taking part. */
  readonly closed: Signal
  readonly retry: Retry
  readonly warnings: StuckWarnings | undefined
  /** Set once the program has called `workOff`. */
  shortLife?: ShortLife
}

export class RunRecord {
  readonly context: RunContext
  readonly key: string
  /** This member's ownership of the run, which reports when it is lost. */
  readonly owned: Pick<Owned, 'isOurs' | 'isOver' | 'whenLost' | 'forget'>
  /** The items that were read and are not consumed yet. */
  readonly inbox = new Map<string, Arrival>()
  /** The inbox may have changed since it was read. */
  isInboxStale = false
  /** Undefined while the run has no output. */
  output: OutputRecord | undefined
  /** The code that is executing the run. Its version is recorded with the entries that it adds. */
  code: Code | undefined
  /** Ends the owner's wait for something to do. */
  readonly wakeup = new Wakeup()
  /** An undo has failed, so what the run owes may have changed. */
  hasFailedUndo = false
  /**
   * The arguments after their schemas have transformed them. They are stored with the next write that the run needs
   * anyway.
   */
  acceptedInput: Uint8Array | undefined
  /** When this owner last stored some progress, by the member's own clock. */
  progressedAtMs: number | undefined
  #hasCancelItem = false
  /** The job was removed from its queue after the claim, and must not begin. */
  #isWithdrawn = false
  /** The earliest deadline among the runs that await this one. */
  #deadlineAboveMs: number | undefined
  #row: RunRow
  /** The version of the row that this owner last wrote or claimed. Every write requires it, which is the fence. */
  #version: number
  /**
   * The row's version if the claim has stored `hasSteps` in advance. The next write of the row replaces that field with
   * what this owner knows.
   */
  readonly #markedVersion: number | undefined
  /** The parts that came with the claim, until the journal is read. */
  #knownParts: readonly RunPart[] | undefined

  constructor(
    context: RunContext,
    { key, row, version }: StoredRun,
    parts: readonly RunPart[] | undefined,
    isMarked = false,
  ) {
    this.owned = context.member.ownership.adopt(key, revision(version))
    this.#version = version
    this.#markedVersion = isMarked ? version : undefined
    this.#knownParts = parts
    this.context = context
    this.key = key
    this.#row = row
    this.#deadlineAboveMs = row.parent?.deadlineAtMs
    if (row.hasOutput === true) this.output = new OutputRecord(this)
  }

  get row(): RunRow {
    return this.#row
  }

  get version(): number {
    return this.#version
  }

  get nowMs(): number {
    return this.context.member.clock.wallMs()
  }

  get isCancelAsked(): boolean {
    return this.#hasCancelItem || this.#isWithdrawn
  }

  /** Why the run must stop, if it must. A run with `endedAs` has ended already, and only repeats its undos. */
  get cancelReason(): CancelReason | undefined {
    if (this.#row.endedAs !== undefined) return undefined
    if (this.isCancelAsked) return 'cancelled'
    const { deadlineAtMs } = this.#row
    return deadlineAtMs !== undefined && deadlineAtMs <= this.nowMs ? 'timed-out' : undefined
  }

  /** Identifies this run and this ownership of it, for steps that write to the program's own database. */
  get origin(): RunOrigin {
    const { startedAtMs, startId, tags } = this.#row
    const { systemId, encryption } = this.context.engine
    return { systemId, startedAtMs, startId, fence: this.#version, tags, isEncrypted: encryption !== undefined }
  }

  /**
   * A shortcut for `history`. Returns the run's input if the run has no journal and no output, and the input is in its
   * row.
   */
  takeBareInput(): Uint8Array | undefined {
    const { pages, tail, continuation } = this.#row
    const { input } = continuation ?? this.#row
    if (pages + tail.length > 0 || this.output !== undefined || !(input instanceof Uint8Array)) return undefined
    this.#knownParts = undefined
    return input
  }

  /**
   * Reads what a replay needs: the run's input and its journal.
   * @param after - the position that a thread has reached which still has the function in memory. The input and the
   * entries up to that position are left out.
   * @throws CardumenError `content-missing`, `state-damaged`, `state-newer`.
   */
  history(after?: WarmPosition): Promise<Pick<RunHistory, 'input' | 'journal'>> {
    const { engine, contents } = this.context
    return this.context.retry(async () => {
      const journal: Entry[] = []
      const stored = await readJournal(engine, this.key, this.#row, after?.pages, this.#knownParts)
      this.#knownParts = undefined
      for (const entry of after === undefined ? stored : stored.slice(after.tailLength)) {
        const isInFile = 'value' in entry && !(entry.value instanceof Uint8Array)
        journal.push(isInFile ? { ...entry, value: await contents.load(entry.value) } : (entry as Entry))
      }
      const { input } = this.#row.continuation ?? this.#row
      return { input: after === undefined ? await contents.load(input) : new Uint8Array(0), journal }
    })
  }

  /** Unlike the other methods, this may be called at any time. */
  addOutput(item: OutputItem): void {
    this.output ??= new OutputRecord(this)
    this.output.add(item)
  }

  /** Commits writes of the output by themselves, and sets `hasOutput`. */
  async commitOutput(parts: readonly PartWrite[]): Promise<void> {
    if (this.#row.hasOutput === true) await this.#commit(this.#changeOfParts(parts))
    else await this.update({ hasOutput: true }, this.#changeOfParts(parts))
  }

  /**
   * Whether the job may begin: its queue is not paused, and it was not withdrawn (`../state/withdrawals.ts`). A
   * withdrawn job counts as cancelled from then on.
   */
  async mayLeaveQueue(): Promise<boolean> {
    const { engine, retry } = this.context
    const id = this.#row.job?.queue
    if (id === undefined) return true
    const [[queue]] = await Promise.all([retry(() => engine.runs.queues([id])), this.#readWithdrawal()])
    return queue?.pausedUntilMs === undefined && !this.#isWithdrawn
  }

  async #readWithdrawal(known?: readonly RunPart[]): Promise<void> {
    const { engine, retry } = this.context
    if (await retry(() => isWithdrawn(engine, this, known))) this.#isWithdrawn = true
  }

  /** Whether a run that awaits this one, directly or through others, may have missed its deadline. */
  get mayBeOverdueAbove(): boolean {
    return this.#deadlineAboveMs !== undefined && this.#deadlineAboveMs <= this.nowMs && !this.isCancelAsked
  }

  /**
   * Cancels this run if a run that awaits it has missed its deadline. Refresh the inbox afterwards, where the
   * cancellation arrives.
   */
  async enforceDeadlinesAbove(): Promise<void> {
    const { engine, contents, member, retry } = this.context
    const commit = async (change: RunChange): Promise<boolean> => (await engine.transact(change)).succeeded
    const canceller = { engine, contents, clock: member.clock, commit }
    this.#deadlineAboveMs = await retry(() => enforceDeadlinesAbove(canceller, this))
  }

  /** False if the claim has shown that the run has no parts. */
  get mayHaveInbox(): boolean {
    return this.#knownParts?.length !== 0
  }

  /** Call this first, if the run may have an inbox. */
  async openInbox(): Promise<void> {
    const known = this.#knownParts
    await Promise.all([this.readInbox(known && inboxAmong(this.key, known)), this.#readWithdrawal(known)])
  }

  /** Returns the items that are new. */
  async readInbox(known?: readonly InboxItem[]): Promise<readonly Arrival[]> {
    const { engine, contents } = this.context
    const items = known ?? (await this.context.retry(() => readInbox(engine, this.key)))
    this.#hasCancelItem = items.some((item) => item.kind === 'cancel')
    const arrivals: Arrival[] = []
    for (const item of items) {
      if (item.kind === 'cancel' || this.inbox.has(item.id)) continue
      const { spares: _, ...first } = item
      const arrival = { ...first, value: await this.context.retry(() => contents.load(item.value)) }
      this.inbox.set(item.id, arrival)
      arrivals.push(arrival)
    }
    return arrivals
  }

  /** Deletes the notification before it reads, so an item that comes later notifies this member again. */
  async refreshInbox(): Promise<readonly Arrival[]> {
    await this.deleteNotification()
    return await this.readInbox()
  }

  /**
   * Deletes the notification that the inbox has changed. Read the inbox afterwards. With `hasBegun`, it also deletes a
   * withdrawal, which applies only to a job that has not begun. With `unlessCancelled`, it deletes nothing and resolves
   * to false if the run has a request to cancel.
   */
  async deleteNotification({ hasBegun = false, unlessCancelled = false } = {}): Promise<boolean> {
    const parts =
      hasBegun && this.#row.job !== undefined ? [{ name: bellPart }, { name: withdrawalPart }] : [{ name: bellPart }]
    const ifParts = unlessCancelled ? [{ name: cancelPart, version: 0 }] : []
    this.isInboxStale = false
    const key = notificationPrefixOf(this.context.member.address) + this.key
    try {
      return await this.#commit({ ...changeOfRun({ key: this.key, ifParts, parts }), then: [{ kind: 'delete', key }] })
    } catch (error) {
      this.isInboxStale = true
      throw error
    }
  }

  /** Call this before the first step begins. */
  async storeHasSteps(): Promise<void> {
    if (this.acceptedInput !== undefined) await this.update({ ...(await this.#takeAcceptedInput()), hasSteps: true })
    else if (this.#version === this.#markedVersion) this.#row = { ...this.#row, hasSteps: true }
    else await this.update({ hasSteps: true })
  }

  /** The fields that store `acceptedInput`. */
  async #takeAcceptedInput(): Promise<Partial<RunRow>> {
    const { acceptedInput } = this
    this.acceptedInput = undefined
    if (acceptedInput === undefined) return {}
    const input = await this.#store(acceptedInput)
    const { continuation, input: former, formerInputs = [] } = this.#row
    if (continuation !== undefined) return { continuation: { ...continuation, input } }
    return former instanceof Uint8Array ? { input } : { input, formerInputs: [...formerInputs, former] }
  }

  /** Notes that an execution was interrupted before it could report how it ended. The next write stores that. */
  onCutOff(): void {
    this.#row = asCutOff(this.#row)
  }

  /**
   * Appends entries, and with `release` gives the run up. Returns false if the run cannot wait, stop or end
   * because its inbox has changed. The entries are appended even then.
   */
  write(entries: readonly Entry[], release?: ReleaseFields): Promise<boolean> {
    if (release === undefined && entries.length === 0) return Promise.resolve(true)
    const isIndivisible = entries.length + Number(release !== undefined) === 1
    return isIndivisible ? this.#writePart(entries, release) : this.#writeInParts(entries, release)
  }

  /**
   * Writes entries in as many transactions as they need. The release shares the last one, unless that starts children.
   * The exception is the common case of one `step.call` after which the run waits, which is tried in a single commit.
   */
  async #writeInParts(entries: readonly Entry[], release: ReleaseFields | undefined): Promise<boolean> {
    const parts = commitsOf(entries, this.#row)
    const children = parts.at(-1)?.filter(isChild).length ?? 0
    const isOneCall = children === 1 && entries.length <= entriesWithChildMax && release?.state.kind === 'waiting'
    const last = release === undefined || (children > 0 && !isOneCall) ? [] : (parts.pop() ?? [])
    for (const part of parts) await this.#writePart(part)
    if (release === undefined || (await this.#writePart(last, release))) return true
    if (last.length > 0) await this.#writePart(last)
    // The first try may have failed because the child exists. If that child has ended, its outcome notifies this run.
    // The release requires that there is no notification, so it needs a transaction of its own.
    return isOneCall && (await this.#writePart([], release))
  }

  /**
   * Commits the result of an execution. Returns false in the same cases as `write`. Depending on the state that
   * follows, the run is handed back as ready, waits for what its steps await, waits for its next attempt, or ends.
   * @param isWithoutCode - the owner ends the run, since no code can.
   */
  settle(end: Outcome | Suspension, isWithoutCode = false): Promise<boolean> {
    const { entries, fields: decided } = afterExecution(this.key, this.#row, end, this.isCancelAsked, this.nowMs)
    const isUnrecorded = entries.length === 0 && end.kind !== 'suspended' && !isWithoutCode
    const fields = isUnrecorded ? withExecutor(decided, this.#row, this.context.member.id, this.nowMs) : decided
    const { state } = fields
    if (state.kind === 'ready') return this.write(entries, { ...fields, state: interruptedState(this.#row) })
    if (end.kind === 'suspended' && end.isBackingOff !== true) return this.#writeWithUndos(entries, fields, false)
    if (end.kind === 'suspended' || !hasEnded(state))
      return this.asBackoff(fields).then((all) => this.#writeWithUndos(entries, all, false))
    if (state.kind === 'done') return this.#writeEnd(end, fields, isWithoutCode)
    return this.#writeFailure(end, fields, isWithoutCode)
  }

  /**
   * The fields of a run that waits for its next attempt. If its queue or group runs one job at a time, the job keeps
   * its position meanwhile, so that no later job overtakes it.
   */
  async asBackoff(fields: ReleaseFields): Promise<ReleaseFields> {
    const { job, keepsSlot } = this.#row
    if (job === undefined || keepsSlot === true) return fields
    const { engine, retry } = this.context
    return (await retry(() => isOneAtATime(engine, job))) ? { ...fields, keepsPlace: true } : fields
  }

  /**
   * Stores a failure or a cancellation. Until this commit, a child may still succeed with steps that would have to be
   * undone. So the run ends only once its whole inbox has been read.
   */
  async #writeFailure(end: Outcome, fields: ReleaseFields, isWithoutCode: boolean): Promise<true> {
    let { entries } = end
    // The function normally cancels its children. If it is missing, or no longer fits its journal, the owner must do
    // so.
    const isAborted = end.kind === 'cancelled' || this.cancelReason !== undefined
    if (isAborted && !entries.some(({ kind }) => kind === 'cancelled'))
      await this.context.retry(() => this.#cancelAwaited())
    for (;;) {
      await noteUnreadChildren(this, entries)
      if (await this.#writeEnd({ ...end, entries }, fields, isWithoutCode)) return true
      entries = []
      await this.refreshInbox()
    }
  }

  #writeEnd(end: Outcome, fields: ReleaseFields, isWithoutCode: boolean): Promise<boolean> {
    if (end.value.length <= inlineBytesMax) return this.#writeWithUndos(end.entries, fields, isWithoutCode)
    return this.#store(end.value).then((value) => {
      const state = enter.ended('end', this.nowMs, { ...end, value })
      return this.#writeWithUndos(end.entries, { ...fields, state }, isWithoutCode)
    })
  }

  /** Like `write`, but first brings the row's list of owed undos up to date, if these entries may have changed it. */
  #writeWithUndos(entries: readonly Entry[], fields: ReleaseFields, isWithoutCode: boolean): Promise<boolean> {
    const mayChange = hasEnded(fields.state)
      ? mayOwe(this.#row) || entries.some(concernsUndo)
      : this.#row.endedAs === undefined && (this.hasFailedUndo || entries.some(isFailedUndo))
    if (!mayChange) return this.write(entries, fields)
    return withOwedUndos(this, entries, fields, isWithoutCode).then((all) => this.write(entries, all))
  }

  /** Gives the run up, so that any member can take it. */
  async release(fields?: Partial<RunRow>): Promise<void> {
    await this.write([], { ...fields, state: interruptedState(this.#row) })
  }

  /** Changes the details of the running state while this member keeps the run. */
  async annotate(details: Omit<Details<'running'>, 'owner'>): Promise<void> {
    const { state } = this.#row
    if (state.kind === 'running')
      await this.update({ state: enter.running('claim', state.owner, { ...state, ...details }) })
  }

  /** Changes fields of the row while this member keeps the run, unless a condition of `also` fails. */
  async update(fields: Partial<RunRow>, also: RunChange = noChange): Promise<void> {
    const row = { ...this.#row, ...fields }
    const change = together(changeOfRun(this.#writeOf(row)), also)
    if (await this.#commit(change)) this.#row = row
  }

  /**
   * Implements `step.continueAs`: replaces the run's call with another, and empties its journal. The old parts are
   * deleted afterwards, and it is harmless if a crash leaves some behind.
   */
  async continueAs(
    { entries, functionName, value, unfinished }: Extract<ReplayEnd, { kind: 'continued' }>,
    code: Code,
    fields?: Pick<RunRow, 'unreadStarts'>,
  ): Promise<void> {
    this.acceptedInput = undefined
    await this.write(entries)
    if (this.output !== undefined) await this.output.flush()
    const { engine, retry } = this.context
    const key = this.key
    const before = this.#row
    const generation = generationOf(before) + 1
    const holder = holderKeyOf(key, generation)
    const now = { revision: this.#version, atMs: this.nowMs }
    const last = before.continuation?.receipts ?? now
    const forgetsReceipts = now.atMs - last.atMs > Math.max(before.retentionMs, receiptsKeptMsMin)
    const input = await this.#store(value, holder)
    const row: RunRow = {
      ...before,
      ...fields,
      continuation: { generation, functionName, input, receipts: forgetsReceipts ? now : last },
      versions: [code.version],
      pages: 0,
      tail: [],
      losses: 0,
      failures: undefined,
      misfits: undefined,
      referredTo: undefined,
      hasSteps: undefined,
      ...((before.pin ?? before.unpinnedFrom) !== undefined && { pin: undefined, unpinnedFrom: undefined }),
      unfinished: unfinished ?? before.unfinished,
    }
    const holding = this.#changeOfParts([{ name: generationPartOf(generation), value: encodeRow([]) }])
    await (before.hasUndos === true ? continueWithUndos(this, row, holding) : this.update(row, holding))
    this.progressedAtMs = this.context.member.clock.now()
    const unused = Array.from({ length: before.pages }, (_, page) => pagePartOf(page))
    if (this.#row.hasTokens === true)
      for (const used of await retry(() => usedTokenParts(engine, key))) unused.push(used)
    if (generation > 1) unused.push(generationPartOf(generation - 1))
    for (const { kind, id } of this.inbox.values())
      if (kind === 'child' && this.inbox.delete(id)) unused.push(inboxPrefix + id)
    const receipts = forgetsReceipts ? await retry(() => receiptsBefore(engine, key, last.revision)) : []
    for (const names of chunksOf(unused.concat(receipts), deletionsAtOnce))
      await this.#commit(this.#changeOfParts(names.map((name) => ({ name }))))
  }

  /**
   * Commits one transaction: the entries, the new row, any buffered output and, for a final failure, the start of its
   * handler. If a condition fails, it normally builds the writes to other runs again and retries. But a row that
   * requires an unchanged inbox is not written, and this returns false so that the caller reads the inbox first.
   */
  async #writePart(entries: readonly Entry[], release?: ReleaseFields): Promise<boolean> {
    const prepared = entries.every(isStoredAsItIs) ? entries : await this.#prepareAll(entries)
    const share = this.output?.shareOf(entries)
    const output = share instanceof Promise ? await share : share
    const { acceptedInput } = this
    const needsInput = acceptedInput !== undefined && (entries.length > 0 || release?.state.kind !== 'done')
    const accepted = needsInput ? await this.#takeAcceptedInput() : undefined
    const { row, parts } = this.#rowAfter(prepared, release)
    if (accepted !== undefined) Object.assign(row, accepted)
    if (output !== undefined && output.writes.length > 0) {
      row.hasOutput = true
      parts.push(...output.writes)
    }
    const handler = isUnhandled(row) ? this.#failureHandler() : undefined
    if (handler !== undefined) row.failures = asHandled(row).failures
    const commit = this.#commitOf(this.#changeTo(row, parts), entries, row, handler)
    // A condition fails if the inbox has changed, or if a parent or child has changed since it was read.
    while (!(await this.context.retry(commit)).succeeded)
      if (needsFreshInbox(row)) {
        this.acceptedInput ??= acceptedInput
        await output?.storeAlone()
        return false
      }
    const before = this.#row
    this.#row = row
    output?.onCommitted()
    this.#onWritten(entries, release, before)
    return true
  }

  /** The row and the journal pages after these entries and the release, if there is one. */
  #rowAfter(
    entries: readonly StoredEntry[],
    release: ReleaseFields | undefined,
  ): { readonly row: DraftRow; readonly parts: PartWrite[] } {
    const before = this.#row
    const member = this.context.member.id
    const stored = entries.map((entry) => Object.assign({ member }, entry))
    const isProgress = entries.length > 0 || release?.state.kind === 'done'
    // The claim may not have recorded a version, so a run that fails without any entry records it here.
    const failsAtOnce = release?.state.kind === 'failed' && before.versions.length === 0
    const code = isProgress || failsAtOnce ? this.code : undefined
    const grown = code ? appended(before, stored, code.version) : { row: { ...before }, parts: [] }
    const { row } = grown
    if (code !== undefined && entries.length > 0) row.recordedBy = recorderOf(before, row, code)
    if (release === undefined) return grown
    Object.assign(row, release)
    if (row.staysAwake === true && row.state.kind !== 'ready') row.staysAwake = undefined
    if (row.wasStopped === true && row.state.kind !== 'ready') row.wasStopped = undefined
    // A job that is given up in the middle of its cleanup does not wait in its queue again.
    if (this.isCancelAsked && !hasEnded(row.state)) Object.assign(row, outOfQueue(row))
    return grown
  }

  /**
   * The name of the function's `onFailure` handler. Undefined if an ended run has only repeated its undos, since that
   * is not a new failure.
   */
  #failureHandler(): string | undefined {
    const { functionName, endedAs } = this.#row
    return endedAs === undefined ? this.#work?.defaultsOf(functionName)?.onFailure : undefined
  }

  get #work(): LocalWork | undefined {
    return this.code?.kind === 'work' ? this.code : this.context.offer.workOf(this.#row.module, queueOf(this.#row))
  }

  #changeTo(row: RunRow, parts: readonly PartWrite[]): RunChange {
    const { key, ifVersion, put } = this.#writeOf(row)
    const ifParts = needsFreshInbox(row) ? withoutBell : undefined
    const then = 'isMisfit' in row.state ? [noticeOfIncompatible(key, this.context.member.ownership.leaseId)] : []
    return { conditions: [], then, runs: [{ key, ifVersion, put, ifParts, parts }] }
  }

  /** Each call of the result tries once to commit the change, with what follows from it for the parent and children. */
  #commitOf(
    own: RunChange,
    entries: readonly Entry[],
    row: RunRow,
    handler: string | undefined,
  ): () => Promise<Settled> {
    const hasFamily =
      (row.parent !== undefined && hasEnded(row.state) && this.#row.endedAs === undefined) || entries.some(isChild)
    if (!hasFamily && handler === undefined) return () => this.#transact(own)
    const write = async (claim?: ClaimRun): Promise<Settled> =>
      await this.#transact(await this.#withFamily(own, entries, row, handler, claim))
    let isFirst = true
    return async () => {
      const result = await (isFirst ? this.context.workers.withClaims(write) : write())
      isFirst = false
      return result
    }
  }

  /** Updates the cached inbox and the metrics after a commit, and reports a failure. */
  #onWritten(entries: readonly Entry[], release: ReleaseFields | undefined, before: RunRow): void {
    const row = this.#row
    const { meter, member } = this.context
    if (release === undefined && showsProgress(entries)) this.progressedAtMs = member.clock.now()
    for (const entry of entries) {
      this.inbox.delete(arrivalOf(entry) ?? '')
      this.hasFailedUndo ||= isFailedUndo(entry)
      if ('attempt' in entry && entry.type === 'step' && entry.attempt > 0) meter.onStep(row, entry.tookMs ?? 0)
      if (entry.kind === 'done' && entry.type === 'step') meter.onStepDone(row, entry.name, entry.tookMs ?? 0)
      else if (entry.kind === 'attempt') meter.onAttemptFailed(this.key, entry.attempt)
    }
    if (hasEnded(row.state) && before.endedAs === undefined) meter.onEnded(row, row.state)
    else meter.onAttemptFailed(this.key, release?.failures?.count)
    this.context.reports.onStored(this.key, row, this.code, before)
  }

  async #prepareAll(entries: readonly Entry[]): Promise<StoredEntry[]> {
    const prepared: StoredEntry[] = []
    for (const entry of entries) prepared.push(isStoredAsItIs(entry) ? entry : await this.#prepare(entry))
    return prepared
  }

  /** Does what must be durable before the entry, such as storing its large value. Returns the stored form. */
  async #prepare(entry: Entry): Promise<StoredEntry> {
    if ('value' in entry) return { ...entry, value: await this.#store(entry.value) }
    if (entry.kind === 'began' && entry.cancels !== undefined) await this.#cancelChild(entry.cancels)
    if ('refuses' in entry) await this.#releaseKeyOf(entry.refuses.arrival)
    if (entry.kind !== 'cancelled') return entry
    for (const keys of chunksOf(entry.children, cancellationsAtOnce))
      await Promise.all(keys.map((key) => this.#cancelChild(key)))
    // The list can be larger than a row, and a replay does not need it.
    return { ...entry, children: [] }
  }

  /**
   * The run's schema has refused a message. This frees its deduplication key, so that a corrected message can use it.
   */
  async #releaseKeyOf(id: string): Promise<void> {
    const { engine, member, retry } = this.context
    const refused = this.inbox.get(id)
    if (refused?.kind !== 'message' || refused.senderKey === undefined) return
    const attempt = async (): Promise<boolean> => {
      const release = await keyRelease(engine, this.key, id)
      if (release === undefined) return true
      this.isInboxStale ||= release.hasSpare
      const notification = release.hasSpare ? notificationOf(this.key, member.address) : noChange
      return await this.#tryCommit(together(release.change, notification))
    }
    // The commit fails if another message has been sent since the read.
    while (!(await retry(attempt))) continue
  }

  async #cancelAwaited(): Promise<void> {
    for await (const { key, row } of awaitedChildren(this.context.engine, { key: this.key, row: this.#row }))
      if (!hasEnded(row.state)) await this.#cancelChild(key)
  }

  async #cancelChild(child: string): Promise<void> {
    const attempt = async (): Promise<boolean> =>
      await this.#tryCommit(await cancellationOfChild(this.context, this, child, this.nowMs))
    // The commit fails if the child has changed since it was read.
    while (!(await this.context.retry(attempt))) continue
  }

  /**
   * Adds the writes to other runs: new children, the outcome for the parent, and the start of a failure handler.
   * @param claim - set for the first attempt, which also expects the children to be new.
   */
  async #withFamily(
    own: RunChange,
    entries: readonly Entry[],
    row: RunRow,
    handler: string | undefined,
    claim?: ClaimRun,
  ): Promise<RunChange> {
    const run = { key: this.key, row, version: this.#version }
    const children = entries.filter(isChild)
    // This member may claim a single child in the same commit. Children that start together are left for all workers.
    const asNew = claim && { claim: children.length === 1 ? claim : undefined }
    // A *seal* marks a run that was cancelled with its descendants. Its new children are then cancelled from the start.
    const seal =
      children.length > 0
        ? await readSeal(this.context.engine, { ...run, row: this.#row }, this.nowMs, claim !== undefined)
        : undefined
    const retries = (call: Extract<Entry, { kind: 'child' }>, child: StoredRun): Promise<boolean> =>
      retriesSharedChild(this.context.engine, { ...run, row: this.#row }, call, child)
    const parent = { ...run, isSealed: seal?.isSealed === true, retries }
    const changes = children.map((entry) => startOfChild(this.context, parent, entry, asNew))
    if (hasEnded(row.state) && row.parent !== undefined)
      changes.push(reportToParent(this.context, run.key, row, row.state, claim))
    if (handler !== undefined) changes.push(startOfHandler(this.context, run, handler, this.#work?.declaration))
    return together(own, seal?.check ?? noChange, ...(await Promise.all(changes)))
  }

  #commit(change: RunChange): Promise<boolean> {
    return this.context.retry(() => this.#tryCommit(change))
  }

  async #tryCommit(change: RunChange): Promise<boolean> {
    return (await this.#transact(change)).succeeded
  }

  /**
   * Commits under the fence. If the answer to an attempt is lost, the row is read back, and the attempt has succeeded
   * if the row has the bytes that it wrote. A change that does not write the row must be safe to repeat.
   */
  async #transact(change: RunChange): Promise<Settled> {
    const { member, workerKey, closed } = this.context
    if (this.owned.isOver) throw this.#lost('no')
    const put = change.runs?.find(({ key }) => key === this.key)?.put
    const fenced = put === undefined ? together(unchanged({ key: this.key, version: this.#version }), change) : change
    const conditions: Condition[] = [{ kind: 'present', key: workerKey }]
    if (fenced.conditions.length > 0) conditions.push(...fenced.conditions)
    const result = await member.ownership.transact({ conditions, then: fenced.then, runs: fenced.runs }, closed)
    if (!result.succeeded) {
      this.context.starts.declarations.distrust(conditions)
      return await this.#onRefused(result, put)
    }
    if (put !== undefined) this.#version = result.version as number
    return result
  }

  /**
   * After a failed commit, finds out whether this member has lost the run, and throws `lease-lost` if so. There are
   * three cases. If the row is unchanged and this member is still a worker, some other condition has failed. If the row
   * has this write's bytes, an attempt whose answer was lost has succeeded. Anything else is a loss.
   */
  async #onRefused(result: Settled, put: RunPut | undefined): Promise<Settled> {
    const { member, workerKey, engine, retry } = this.context
    const [[entry], worker] = await retry(() => Promise.all([engine.runs.read([this.key]), engine.get(workerKey)]))
    if (entry?.version === this.#version) {
      if (worker !== undefined) return result
    } else if (
      result.wasInDoubt &&
      entry !== undefined &&
      put !== undefined &&
      equalBytes(entry.details, put.details)
    ) {
      this.#version = entry.version
      return { ...result, succeeded: true, version: entry.version }
    }
    const error = this.#lost(result.wasInDoubt ? 'unknown' : 'no')
    this.owned.forget(error)
    // The row has changed, but still names this member as the owner. Only damage does that. The run is marked as
    // stopped, so that it does not keep its slot.
    if (worker !== undefined && entry?.facts.owner === member.address && entry.claim === undefined)
      await retry(() => engine.transact(settingAsideOf(entry)))
    throw error
  }

  #lost(executed: Executed): CardumenError {
    const message = `This member no longer owns the run ${JSON.stringify(this.key)}; another may have taken over.`
    return new CardumenError('lease-lost', message, { executed })
  }

  #writeOf(row: RunRow): RunWrite {
    return writeOf({ key: this.key, row: this.#row, version: this.#version }, row)
  }

  #changeOfParts(parts: readonly PartWrite[]): RunChange {
    return changeOfRun({ key: this.key, parts })
  }

  #store(value: Uint8Array, holder = holderKeyOf(this.key, this.#row.continuation?.generation)): Promise<StoredValue> {
    const { retry, contents, closed } = this.context
    return retry(() => contents.store(value, holder, closed, this.#row.tags))
  }
}

/** Whether the job's queue promises that no later job passes it. */
export async function isOneAtATime(engine: Engine, { queue, group }: JobPlacement): Promise<boolean> {
  const [settings] = (await engine.runs.queues([queue]).catch(unlessUnreadable)) ?? []
  if (settings === undefined) return false
  const { limits, groupLimits } = settings
  const ofGroup = groupLimits.find((each) => each.group === group)?.concurrency ?? limits.perGroup
  return limits.concurrency === 1 || (group !== '' && ofGroup === 1)
}

/** Whether the row may be written only if the owner has read the whole inbox. */
function needsFreshInbox({ state, startId, hasCalls }: RunRow): boolean {
  if (state.kind === 'failed' || state.kind === 'cancelled') return hasCalls === true
  // A successful run may have to begin again for a message that came with a start. Only a run whose key was chosen can
  // get one.
  const mayBeginAgain = state.kind === 'done' && startId !== undefined
  return state.kind === 'waiting' || state.kind === 'stopped' || mayBeginAgain
}

function isChild(entry: Entry): entry is Extract<Entry, { kind: 'child' }> {
  return entry.kind === 'child'
}

function isStoredAsItIs(entry: Entry): boolean {
  return 'value' in entry ? entry.value.length <= inlineBytesMax : !cancelsChildren(entry) && !('refuses' in entry)
}
