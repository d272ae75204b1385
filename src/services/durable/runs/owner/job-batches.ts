/**
 * The worker's side of queues: takes the batches that their owners send in a session (`queue-rows.ts`),
 * puts each into its line, and reports back.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { BoundedMap } from '../../../../base/bounded-map.ts'
import type { Address, Revision } from '../../../../base/identifiers.ts'
import type { Following } from '../../../../kernel/follow.ts'
import type { Channels } from '../code/channels.ts'
import type { Report, ToWorker } from '../state/interface.ts'
import { jobCountAt, jobKeyOf, runOfJobKey, sessionKeyOf } from '../state/queue-rows.ts'
import { readableRunOf, readableRunsAt, runKeyOf, type StoredRun } from '../state/rows.ts'
import { deletionOf, followStoredBatches } from '../state/stored-batches.ts'
import { type BatchSource, JobBatch } from './job-batch.ts'
import { JobLine } from './job-line.ts'
import type { RunContext } from './run-record.ts'
import type { RunTable } from './run-table.ts'
import { Slots } from './slots.ts'

const closedSessionsMax = 16_384

type SentBatch = Extract<ToWorker, { readonly kind: 'batch' }>

interface Session {
  readonly queue: string
  /** The revision of its row, by which messages name it. */
  readonly revision: Revision
  readonly owner: Address
  /** The line of each module. */
  readonly lines: Map<string, JobLine>
  readonly batches: Map<string, JobBatch>
}

export class JobBatches {
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #channels: Channels
  readonly #unlimited: Slots
  readonly #batches = new Set<JobBatch>()
  /** By queue, the open sessions, and the revision of the latest that was closed. */
  readonly #sessions = new Map<string, Session>()
  readonly #closed = new BoundedMap<string, Revision>(closedSessionsMax)
  /** Each resolves when the row of a stored batch or of a closed session is deleted. */
  readonly #endings = new Set<Promise<unknown>>()
  #storedBatches: Promise<Following> | undefined
  #isLeaving = false

  constructor(context: RunContext, table: RunTable, channels: Channels) {
    this.#context = context
    this.#table = table
    this.#channels = channels
    this.#unlimited = new Slots(context.member.clock, Infinity)
    channels.worker = (message, from) => this.#onMessage(message, from)
    context.offer.row.marked.add(() => this.#closeSessions())
    context.member.left.add(({ address }) => this.#closeSessions(address))
    context.runners.changed.add(() => {
      for (const session of this.#sessions.values()) if (this.#hasOtherSlots(session)) this.#close(session)
      this.#declineStoredBatches()
    })
  }

  /** Beside an outdated runner, an owner of another release may store batches for this member. Their jobs must go back. */
  #declineStoredBatches(): void {
    const { member, engine, runners, retry, closed } = this.#context
    if (this.#storedBatches !== undefined || !runners.isAnyOutdated || closed.aborted) return
    const decline = (mark: string): void => this.#track(retry(() => engine.transact({ then: deletionOf(mark) })))
    this.#storedBatches = retry(() => followStoredBatches(member, decline))
    this.#track(this.#storedBatches)
  }

  notifyInboxChanged(key: string): void {
    for (const batch of this.#batches) batch.notifyInboxChanged(key)
  }

  /** Resolves once every batch that has arrived so far has ended. */
  async drain(): Promise<void> {
    this.#isLeaving = true
    this.#closeSessions()
    await Promise.all(this.#endings)
  }

  async close(): Promise<void> {
    for (const batch of this.#batches) batch.abandon()
    const following = await this.#storedBatches?.catch(() => undefined)
    await following?.close()
  }

  #onMessage(message: ToWorker, owner: Address): void {
    const { queue, session: revision } = message
    let session = this.#sessions.get(queue)
    if (revision <= (this.#closed.get(queue) ?? 0) || revision < (session?.revision ?? 0)) return
    if (session?.revision !== revision) {
      if (session !== undefined) this.#close(session)
      session = { queue, revision, owner, lines: new Map(), batches: new Map() }
      this.#sessions.set(queue, session)
    }
    const isOutdated = this.#context.offer.row.wasBlockedAfter(revision) || this.#hasOtherSlots(session)
    if (message.kind === 'close' || this.#isLeaving || isOutdated) this.#close(session)
    else if (message.kind === 'batch') this.#onBatch(session, message)
    else if (message.kind === 'recall') session.batches.get(message.name)?.recall(message.run)
    else this.#lineOf(session, message.module).onAnswer(message.needsSlots)
  }

  #onBatch(session: Session, sent: SentBatch): void {
    const { name, jobs, terms } = sent
    const { row } = this.#context.offer
    row.onBatch(name, jobs)
    const batch = this.#add(this.#lineOf(session, terms.module), {
      ...terms,
      queue: session.queue,
      jobCount: jobs.reduce((sum, job) => sum + jobCountAt(job), 0),
      load: () => this.#runsOf(sent),
      onIdle: (pace) => this.#report(session, { kind: 'idle', name, ...pace }),
    })
    session.batches.set(name, batch)
    void batch.ended.then((end) => {
      session.batches.delete(name)
      row.onBatch(name, undefined)
      this.#report(session, { kind: 'ended', name, ...end })
    })
  }

  async #runsOf({ jobs, rows = [] }: SentBatch): Promise<readonly StoredRun[]> {
    const keys = jobs.map(runOfJobKey)
    const unsent = keys.filter((_, index) => rows[index] === undefined)
    const read = unsent.length === 0 ? [] : await readableRunsAt(this.#context.engine, unsent)
    const runs = new Map(read.map((run) => [run.key, run]))
    return keys.flatMap((key, index) => {
      const row = rows[index]
      const run = row === undefined ? runs.get(key) : readableRunOf({ key: runKeyOf(key), ...row })
      return run !== undefined && jobKeyOf(key, run.row) === jobs[index] ? run : []
    })
  }

  #report({ owner, queue, revision }: Session, report: Report): void {
    this.#channels.send(owner, { to: 'owner', queue, session: revision, ...report })
  }

  /** A work that is served again has other slots, and so gets another line. */
  #lineOf(session: Session, module: string): JobLine {
    const { queue, lines, revision } = session
    const slots = this.#slotsOf(module, queue)
    const known = lines.get(module)
    if (known?.slots === slots) return known
    const line = new JobLine(this.#context, slots, {
      mayBegin: () => !this.#context.offer.row.wasBlockedAfter(revision) && this.#sessions.get(queue) === session,
      onReserved: (count) => this.#report(session, { kind: 'slots', module, count }),
    })
    lines.set(module, line)
    return line
  }

  #slotsOf(module: string, queue: string): Slots {
    return this.#context.offer.workOf(module, queue)?.slots ?? this.#unlimited
  }

  /** Whether its jobs now go to another serving. The owner would otherwise keep waiting for a slot of the former. */
  #hasOtherSlots({ queue, lines }: Session): boolean {
    return [...lines].some(([module, { slots }]) => slots !== this.#slotsOf(module, queue))
  }

  #add(line: JobLine, source: BatchSource): JobBatch {
    const batch = new JobBatch(this.#context, this.#table, line, source)
    this.#batches.add(batch)
    void batch.ended.then(() => this.#batches.delete(batch))
    line.add(batch)
    return batch
  }

  #closeSessions(owner?: Address): void {
    for (const session of this.#sessions.values()) if (session.owner === (owner ?? session.owner)) this.#close(session)
  }

  /** The deletion of its row follows all writes of its jobs. So an owner that sees it knows what this member still has. */
  #close({ queue, revision, lines, batches }: Session): void {
    const { member, engine, retry } = this.#context
    const key = sessionKeyOf(queue, member.address)
    this.#sessions.delete(queue)
    this.#closed.set(queue, revision)
    for (const line of lines.values()) line.onAnswer(false)
    for (const batch of batches.values()) batch.recall()
    const deletion = {
      conditions: [{ kind: 'revision', key, equals: revision }],
      then: deletionOf(key),
    } as const
    const ended = Promise.all(Array.from(batches.values(), (batch) => batch.ended))
    this.#track(ended.then(() => retry(() => engine.transact(deletion))))
  }

  #track(work: Promise<unknown>): void {
    const ending: Promise<unknown> = work
      .catch(reportAs(this.#context.member, 'end a batch of jobs'))
      .finally(() => this.#endings.delete(ending))
    this.#endings.add(ending)
  }
}
