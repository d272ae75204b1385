/**
 * Connects a running durable function to the stored state of its run. An *execution* is one call of the function on a
 * thread. While it lasts, this relay commits what the thread reports, such as the result of each step, and then tells
 * the thread that it may continue. In the other direction, it passes on messages, the outcomes of children and
 * cancellations from the run's inbox. `owned-run.ts` creates a relay for each execution.
 *
 * The `onX` handlers only note what has happened. The single loop in `run` acts on that, so no two writes of a run
 * overlap.
 *
 * An execution is *parked* if its run waits in the store without an owner, while the function stays in memory
 * (`parked-executions.ts`). The relay then lives on, and is attached to the run again at the next claim.
 *
 * The *record* (`run-record.ts`) makes the writes. An *undo* is a callback that reverses a step, and a run is on
 * *trial* while it is isolated because it may have crashed earlier workers.
 */
import type { Wakeup } from '../../../base/wakeup.ts'
import type { Arrival, Entry, Execution, ExecutionEnd, ExecutionEvents, Suspension } from '../../model/journal.ts'
import type { OutputItem } from '../../../platform/run-output.ts'
import { idOf, isNote } from '../../journal/entries.ts'
import { awaitsAny } from '../decide/owner-decisions.ts'
import { noteReceiptDatabase } from '../state/receipt-databases.ts'
import { isUntouched } from '../state/rows.ts'
import type { RunRecord } from './run-record.ts'
import type { Trial } from './trial.ts'
import { type JobFailure } from '../../../platform/workers.ts'
import { passShared } from './undo-record.ts'

/** The most items of output, such as log lines, that a parked execution buffers until its run is claimed again. */
const heldOutputMax = 256

/** A problem to show in the run's row, or undefined to clear it. */
interface Annotation {
  readonly trouble: string | undefined
}

export class Relay implements ExecutionEvents {
  /** The parked function has continued, so its run must be claimed again. */
  hasGoneOn = false
  #record: RunRecord
  /** What a parked execution waits for, until that is stored. */
  #wait: Suspension | undefined
  /** Set while the execution is parked. */
  #heldOutput: OutputItem[] | undefined
  #entries: readonly Entry[] | undefined
  #end: ExecutionEnd | undefined
  /** The thread waits until the row says that the run has steps, before it begins the first. */
  #needsClaim = false
  /** The function has a step that is not cancellable beside a child, so only its own code may cancel its children. */
  #shieldsCalls = false
  #annotation: Annotation | undefined
  /** The databases in which the function has used `step.transaction`, and which have yet to be noted in the engine. */
  #databases: Set<string> | undefined

  constructor(record: RunRecord) {
    this.#record = record
  }

  get end(): ExecutionEnd | undefined {
    return this.#end
  }

  /** Wakes at every event. */
  get wakeup(): Wakeup {
    return this.#record.wakeup
  }

  onParked(wait: Suspension): void {
    this.#wait = wait
    this.hasGoneOn = false
    this.#record.wakeup.wake()
  }

  onGoneOn(): void {
    this.hasGoneOn = true
    this.#record.wakeup.wake()
  }

  /** Continues a parked execution under this ownership of its run. */
  unpark(record: RunRecord, execution: Execution): void {
    this.#record = record
    for (const item of this.#heldOutput ?? []) record.addOutput(item)
    this.#heldOutput = undefined
    this.#passOn([...record.inbox.values()], execution)
    execution.unpark(record.origin)
  }

  /** Stores the run as waiting, gives it up and returns true. Returns false if the run already has something to do. */
  async #park(wait: Suspension, execution: Execution): Promise<boolean> {
    const record = this.#record
    this.#wait = undefined
    this.#heldOutput = []
    await record.output?.flush()
    while (!this.hasGoneOn && !record.isCancelAsked && !awaitsAny(wait, record.inbox.values())) {
      if (await record.settle(wait)) return true
      await record.refreshInbox()
    }
    this.unpark(record, execution)
    return false
  }

  onAccepted(input: Uint8Array): void {
    this.#record.acceptedInput = input
  }

  onClaimNeeded(): void {
    this.#needsClaim = true
    this.#record.wakeup.wake()
  }

  onCallsShielded(): void {
    this.#shieldsCalls = true
    this.#record.wakeup.wake()
  }

  onReceiptIn(database: string): void {
    this.#databases = (this.#databases ?? new Set<string>()).add(database)
    this.#record.wakeup.wake()
  }

  onProblem(problem: string | undefined): void {
    this.#annotation = { trouble: problem }
    this.#record.wakeup.wake()
  }

  onOutput(item: OutputItem): void {
    if (this.#heldOutput === undefined) return this.#record.addOutput(item)
    if (this.#heldOutput.length < heldOutputMax) this.#heldOutput.push(item)
  }

  onEntries(entries: readonly Entry[]): void {
    this.#entries = entries
    this.#record.wakeup.wake()
  }

  onEnd(end: ExecutionEnd): void {
    this.#end = end
    this.#record.wakeup.wake()
  }

  async #endTrial(trial: Trial): Promise<void> {
    await this.#record.annotate({ isOnTrial: undefined })
    trial.end()
  }

  /** Stores that the run has steps, and then lets the thread begin the first. */
  async #claimSteps(execution: Execution): Promise<void> {
    const record = this.#record
    const { member, closed } = record.context
    this.#needsClaim = false
    if (isUntouched(record.row)) await record.storeHasSteps()
    await member.ownership.whenHeld(closed)
    execution.claimed(record.origin)
  }

  async #noteDatabases(names: ReadonlySet<string>): Promise<void> {
    const { engine, retry } = this.#record.context
    this.#databases = undefined
    for (const name of names) await retry(() => noteReceiptDatabase(engine, name))
  }

  #annotate(annotation: Annotation): Promise<void> {
    this.#annotation = undefined
    return this.#record.annotate(annotation)
  }

  /**
   * Reads the inbox and deletes the notification about it. A caller that cancels the run or pauses its queue takes that
   * deletion as a promise that nothing more begins. So the function's thread is told of a cancellation before the
   * deletion, and a job that has not begun is first checked for a pause.
   */
  async #refreshInbox(execution: Execution): Promise<void> {
    const record = this.#record
    if (!execution.hasBegun) await this.#checkBeforeBeginning(execution)
    if (!record.isCancelAsked) {
      const isDeleted = await record.deleteNotification({ hasBegun: execution.hasBegun, unlessCancelled: true })
      this.#passOn(await record.readInbox(), execution)
      if (isDeleted) return
    }
    await execution.catchUp()
    await record.deleteNotification({ hasBegun: execution.hasBegun })
    this.#passOn(await record.readInbox(), execution)
  }

  /** Cancels this run if a run that awaits it has missed its deadline. */
  async #heedDeadlinesAbove(execution: Execution): Promise<void> {
    await this.#record.enforceDeadlinesAbove()
    await this.#refreshInbox(execution)
  }

  async #checkBeforeBeginning(execution: Execution): Promise<void> {
    const [arrivals, mayBegin] = await Promise.all([this.#record.readInbox(), this.#record.mayLeaveQueue()])
    this.#passOn(arrivals, execution)
    if (!mayBegin && execution.withdraw())
      this.onEnd({ kind: 'lost', failure: { code: 'closed', executed: 'no', message: 'The queue was paused.' } })
  }

  /** A cancellation goes first, since the outcome of a child may follow from it (`../control/awaited-children.ts`). */
  #passOn(arrivals: readonly Arrival[], execution: Execution): void {
    if (this.#record.isCancelAsked) execution.cancel('cancelled')
    else if (this.#record.cancelReason === 'timed-out') execution.cancel('timed-out')
    for (const arrival of arrivals) execution.deliver(arrival)
  }

  /**
   * Resolves to the end of the execution, or to undefined if ownership is lost. Running steps continue while ownership
   * is in doubt. Each round of the loop does the most urgent thing that is due. Facts that a step relies on are stored
   * before its entries, and entries before the end. Then come the inbox and the smaller updates of the row. Parking is
   * last, since it needs everything else to be stored.
   */
  async run(execution: Execution, trial: Trial | undefined): Promise<ExecutionEnd | 'parked' | undefined> {
    const record = this.#record
    const { member, closed, meter } = record.context
    let isLost = false
    let isParked = false
    const stopListening = record.owned.whenLost(() => {
      isLost = true
      execution.abandon()
      record.wakeup.wake()
    })
    const stopMetering = meter.executions.add({ execution, run: record, beganMs: member.clock.now() })
    try {
      while (!isParked) {
        const entries = this.#entries
        if (this.#shieldsCalls && record.row.shieldsCalls !== true) await record.update({ shieldsCalls: true })
        else if (this.#databases !== undefined) await this.#noteDatabases(this.#databases)
        else if (entries !== undefined) {
          this.#entries = undefined
          await record.write(entries)
          // If a fork still relies on a step, its undo passes to that run, and must not begin here. So this execution
          // ends, and the next one finds a note about that in the journal.
          if (record.row.hasUndos === true && (await passShared(record, begunUndosOf(entries))))
            return { kind: 'again', entries: [] }
          if (record.mayBeOverdueAbove) await this.#heedDeadlinesAbove(execution)
          // The run has refused a message, and another with the same key may replace it. That must arrive before the
          // function goes on.
          if (record.isInboxStale && entries.some((entry) => 'refuses' in entry)) await this.#refreshInbox(execution)
          // The process may have been paused since the commit, and a former owner must not begin the next step.
          if (!member.ownership.mayAct()) await member.ownership.whenHeld(closed)
          execution.recorded()
        } else if (this.#end !== undefined || isLost) return this.#end
        else if (record.isInboxStale) await this.#refreshInbox(execution)
        else if (trial?.isOver === true) await this.#endTrial(trial)
        else if (this.#needsClaim) await this.#claimSteps(execution)
        else if (this.#annotation !== undefined) await this.#annotate(this.#annotation)
        else if (record.output?.isDue === true) await record.output.flush()
        else if (this.#wait !== undefined) isParked = await this.#park(this.#wait, execution)
        else await record.wakeup.next()
      }
      return 'parked'
    } finally {
      stopMetering()
      stopListening()
      if (!isParked) this.#close(execution)
    }
  }

  #close(execution: Execution): void {
    execution.abandon()
    const end = this.#end
    if (end === undefined || (end.kind === 'lost' && mayHaveBegunBody(end.failure))) this.#record.onCutOff()
  }
}

function mayHaveBegunBody({ code, executed }: JobFailure): boolean {
  return executed !== 'no' && code !== 'module-failed'
}

function begunUndosOf(entries: readonly Entry[]): string[] {
  return entries.flatMap((entry) => (isNote(entry, 'undoing') ? idOf(entry) : []))
}
