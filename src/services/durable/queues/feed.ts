/**
 * What the owner of a queue learns of its rows: the watch, which brings every change in order, and the announcements of
 * the processes that add jobs, which come sooner and have the jobs' own rows.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { type Address, type Revision, revision } from '../../../base/identifiers.ts'
import type { Signal } from '../../../base/signal.ts'
import type { Member } from '../../../kernel/member.ts'
import type { WatchBatch } from '../../../platform/engine.ts'
import type { Announcement, SentRow } from '../runs/state/interface.ts'
import { queuePrefixOf } from '../runs/state/queue-rows.ts'
import type { QueueState } from './queue-state.ts'
import { readyJobOf } from './rows.ts'

/** The watch is not read further while this many changes wait for the owner. */
const backlogChangesMax = 8_192
const announcedBytesMax = 131_072
const producersMax = 256
/** While only announced jobs come and go, the watch is read this often, instead of twice for each job. */
const restMs = 40
/** After any other change, it does not rest for this long. */
const alertMs = 100

export class Feed {
  readonly #member: Member
  readonly #id: string
  readonly #state: QueueState
  readonly #onNews: () => void
  readonly #backlog: WatchBatch[] = []
  readonly #announcements: Announcement[] = []
  /** By index key, the rows of the announced jobs that have not been handed out. */
  readonly #rows = new Map<string, SentRow>()
  /** By producer, the revision up to which its jobs are known. */
  readonly #knownThrough = new BoundedMap<Address, number>(producersMax)
  #backlogChanges = 0
  #announcedBytes = 0
  #announced = { revision: 0, atMs: -Infinity }
  #alertUntilMs = 0
  #pause: { readonly isFull: boolean; end(): void } | undefined

  constructor(member: Member, id: string, state: QueueState, onNews: () => void) {
    this.#member = member
    this.#id = id
    this.#state = state
    this.#onNews = onNews
  }

  async watch(after: Revision, signal: Signal): Promise<void> {
    const { engine, clock } = this.#member
    const readyPrefix = queuePrefixOf(this.#id, 'ready')
    let restsAt = 0
    for await (const batch of engine.watch(queuePrefixOf(this.#id), { from: revision(after + 1), signal })) {
      this.#backlog.push(batch)
      this.#backlogChanges += batch.changes.length
      this.#onNews()
      if (batch.changes.some(({ key }) => !key.startsWith(readyPrefix))) this.hurry()
      const [isFull, nowMs] = [this.#backlogChanges >= backlogChangesMax, clock.now()]
      const mayRest = batch.revision >= restsAt && nowMs >= this.#alertUntilMs && nowMs - this.#announced.atMs < restMs
      if (!isFull && !mayRest) continue
      await new Promise<void>((end) => {
        this.#pause = { isFull, end }
        if (!isFull) clock.after(restMs, end, { background: true })
      })
      restsAt = this.#announced.revision
    }
  }

  /** The owner waits for a change. */
  hurry(): void {
    this.#alertUntilMs = this.#member.clock.now() + alertMs
    this.#pause?.end()
  }

  /** Returns false if the jobs would wait anyway. */
  onAnnounced(announcement: Announcement): boolean {
    if (this.#announcedBytes > announcedBytesMax || this.#state.pause !== undefined) {
      this.hurry()
      return false
    }
    this.#announcedBytes += announcement.jobs.reduce((sum, { row }) => sum + row.length, 0)
    this.#announcements.push(announcement)
    this.#onNews()
    return true
  }

  /** Passes the changes on, and then adds the announced jobs to the state. */
  apply(onChanges: (batch: WatchBatch) => void): void {
    for (const batch of this.#backlog.splice(0)) {
      for (const { key } of this.#rows.size > 0 ? batch.changes : [])
        if ((this.#rows.get(key)?.revision ?? Infinity) < batch.revision) this.takeRow(key)
      onChanges(batch)
    }
    this.#backlogChanges = 0
    if (this.#pause?.isFull === true) this.#pause.end()
    for (const announcement of this.#announcements.splice(0)) this.#add(announcement)
  }

  /** Each row is given out once, since a job that comes back may have changed. Before that, only its index row tells of a change. */
  takeRow(key: string): SentRow | undefined {
    const row = this.#rows.get(key)
    if (this.#rows.delete(key)) this.#announcedBytes -= row?.value.length ?? 0
    return row
  }

  /** A job must not overtake an earlier one of its producer, nor any job of a queue whose limits make the order matter. */
  #add({ from, after, revision, jobs }: Announcement): void {
    const state = this.#state
    const isInOrder = after <= Math.max(state.revision, this.#knownThrough.get(from) ?? 0)
    const isEarly = revision > state.revision && isInOrder && !state.countsSlots
    for (const job of jobs) {
      if (isEarly) state.addReady(readyJobOf(job, revision))
      // Otherwise the watch may have reported a later change of the job already.
      if (revision >= state.revision) this.#rows.set(job.key, { value: job.row, revision })
      else this.#announcedBytes -= job.row.length
    }
    if (isInOrder) this.#knownThrough.set(from, revision)
    if (isInOrder && !state.countsSlots) this.#announced = { revision, atMs: this.#member.clock.now() }
    else this.hurry()
  }
}
