/**
 * The watches of one engine object. One read of the log serves all that are due; a watch that is not being read costs nothing.
 *
 * A notification is only a hint that some topics have changed, so the log is also read every few seconds. Without
 * notifications, as behind a pooler, it is polled: soon after news, and ever more slowly while there is none.
 *
 * A notification also names its revisions. A watch that it does not concern passes over them without a read, provided that
 * they are the next ones for that watch. So a notification that is lost or late makes no watch miss a change.
 *
 * A member may have a watch for each of thousands of queues. So a notification visits only the watches of its topics, and the
 * others catch up together, in a *sweep*.
 */
import { type BackgroundOwner, reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type Revision, revision } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { Change, WatchBatch } from '../../platform/engine.ts'
import type { News } from '../engine-thread.ts'
import { topicOf } from '../key-hash.ts'
import type { Database } from './database.ts'
import { logKeptMs, logRowsPerRead, revisionsKeptMin, topicBytesMax } from './engine-sql.ts'
import { isWholeTopic, markOf, unpackMarks, WatchedKeys } from './key-marks.ts'
import type { StagingTable } from './staging-table.ts'
import type { StoredSystem } from './stored-system.ts'
import { Answer, byteas } from './wire.ts'

const lookMs = 2_000
/** A notification counts as lost if it has not come this long after a read has shown its revision. */
const lateMs = 250
const rowsPerSweep = 64
const pollMsMin = 2
const pollMsMax = 100
/** Watches pass over other changes before these fill a read, so that their own next change takes only one. */
const passedRowsMax = logRowsPerRead - 3 * rowsPerSweep
/** Spans are kept for watches that were being read, and because notifications may overtake each other. */
const spansMax = 256
const changesSql = '@.changes($1,$2,$3,$4,$5,$6,$7,$8) answer, (select last_value from @.staged_position_seq) drawn'

interface Watch {
  readonly prefix: string
  readonly isExact: boolean
  readonly mark: number | undefined
  readonly batches: WatchBatch[]
  /** The first revision that has not been read for it. */
  next: number
  isBeingRead: boolean
  /** About this many rows were added to the log since `next` has last moved. */
  passedRows: number
  /** Set while its reader waits. */
  wake?: (() => void) | undefined
  end?: { readonly error?: unknown }
}

interface Logged {
  readonly revision: Revision
  readonly position: number
  readonly change: Change
}

export class Watches {
  readonly keys = new WatchedKeys()
  readonly #system: StoredSystem
  readonly #engine: BackgroundOwner
  readonly #database: Database
  readonly #staging: StagingTable
  readonly #watches = new Set<Watch>()
  /** The watches by `groupOf` their prefixes. */
  readonly #groups = new Map<string, Set<Watch>>()
  /** The log may have something for these. */
  readonly #due = new Set<Watch>()
  #unsweptRows = 0
  /** The next read also finds out whether notifications were lost. */
  #isLooking = false
  #timer: NodeJS.Timeout | undefined
  #pollMs = pollMsMin
  /** The latest notified spans: from the first revision of each to the first after it. */
  readonly #spans = new Map<number, number>()
  #isListening = false
  #isReading = false
  #isTrimming = false

  /** @param staging - is told what each read finds out about its table. */
  constructor(engine: BackgroundOwner, system: StoredSystem, database: Database, staging: StagingTable) {
    this.#engine = engine
    this.#staging = staging
    this.#system = system
    this.#database = database
  }

  /** @param start - the first revision. */
  add(prefix: string, isExact: boolean, start: Promise<number>, signal: Signal | undefined): AsyncIterable<WatchBatch> {
    const watch: Watch = {
      prefix,
      isExact,
      mark: markOf(prefix, isExact),
      batches: [],
      next: 0,
      isBeingRead: false,
      passedRows: 0,
    }
    const stop = (): IteratorResult<WatchBatch> => {
      signal?.removeEventListener('abort', stop)
      watch.batches.length = 0
      watch.end = {}
      this.#end(watch)
      return { done: true, value: undefined }
    }
    const group = groupOf(prefix)
    this.#watches.add(watch)
    this.#groups.set(group, (this.#groups.get(group) ?? new Set()).add(watch))
    this.#due.add(watch)
    this.keys.count(watch, 1)
    signal?.addEventListener('abort', stop)
    if (signal?.aborted === true) stop()
    const started = start.then(
      (first) => void (watch.next = first),
      (error: unknown) => this.#end(watch, error),
    )
    const next = async (): Promise<IteratorResult<WatchBatch>> => {
      await started
      while (watch.batches.length === 0 && watch.end === undefined)
        await new Promise<void>((resolve) => {
          watch.wake = resolve
          void this.#readWhileDue()
        })
      const [value, error] = [watch.batches.shift(), watch.end?.error]
      if (value !== undefined) return { done: false, value }
      const done = stop()
      if (error !== undefined) throw error as Error
      return done
    }
    return { [Symbol.asyncIterator]: () => ({ next, return: () => Promise.resolve(stop()) }) }
  }

  /** Keys that begin with these texts, and have these marks, may have changed. */
  ring({ topics = [''], marks: packedMarks = '', span }: News = {}): void {
    let marks: ReadonlySet<number> | undefined
    const isConcerned = ({ prefix, mark }: Watch): boolean =>
      topics.some((topic) => topic.startsWith(prefix) || prefix.startsWith(topic)) &&
      (mark === undefined || (marks ??= unpackMarks(packedMarks))?.has(mark) !== false)
    const groups = topics.every(isWholeTopic)
      ? ['', ...topics].map((topic) => this.#groups.get(topic))
      : [this.#watches]
    for (const group of groups)
      for (const watch of group ?? []) {
        if (!isConcerned(watch)) continue
        this.#passOver(watch)
        this.#due.add(watch)
      }
    if (span !== undefined) this.#spans.set(span.after + 1, span.upTo + 1)
    if (this.#spans.size > spansMax) this.#spans.delete(this.#spans.keys().next().value as number)
    this.#unsweptRows += topics.length
    if (this.#unsweptRows >= rowsPerSweep) this.#sweep(0)
    else if (this.#due.size > 0) void this.#readWhileDue()
  }

  /** This engine object has written, so answers of others are likely. */
  onWritten(news: News): void {
    const wasSlow = !this.#isListening && this.#pollMs > pollMsMin
    this.#pollMs = pollMsMin
    if (wasSlow) this.#lookLater(true)
    this.ring(news)
  }

  /** Notifications begin or cease to arrive. Some may have been missed. */
  setListening(isListening: boolean): void {
    this.#isListening = isListening
    this.ring()
    if (!isListening) this.#lookLater(true)
  }

  close(error?: CardumenError): void {
    clearTimeout(this.#timer)
    for (const watch of this.#watches) this.#end(watch, error)
  }

  /** @param notified - the notifications up to this revision should have come. */
  #sweep(notified: number): void {
    const ends = new Map<number, number>()
    for (const watch of this.#watches) {
      watch.passedRows += this.#unsweptRows
      this.#passOver(watch, ends)
      if (watch.passedRows > passedRowsMax || watch.next <= notified) this.#due.add(watch)
    }
    this.#unsweptRows = 0
    if (this.#due.size > 0) void this.#readWhileDue()
  }

  /**
   * A span that concerns a watch makes it due, and it stays due or is being read until it is past that span.
   * @param ends - where other watches have got to, by where they were.
   */
  #passOver(watch: Watch, ends?: Map<number, number>): void {
    const from = watch.next
    if (this.#due.has(watch) || watch.isBeingRead || !this.#spans.has(from)) return
    watch.next = ends?.get(from) ?? from
    while (this.#spans.has(watch.next)) watch.next = this.#spans.get(watch.next) as number
    watch.passedRows = 0
    ends?.set(from, watch.next)
  }

  #end(watch: Watch, error?: unknown): void {
    const group = groupOf(watch.prefix)
    watch.end ??= { error }
    if (this.#watches.delete(watch)) this.keys.count(watch, -1)
    this.#due.delete(watch)
    this.#groups.get(group)?.delete(watch)
    if (this.#groups.get(group)?.size === 0) this.#groups.delete(group)
    if (this.#watches.size === 0) {
      clearTimeout(this.#timer)
      this.#timer = undefined
    }
    wake(watch)
  }

  #lookLater(isSooner: boolean): void {
    if (this.#watches.size === 0 || (this.#timer !== undefined && !isSooner)) return
    clearTimeout(this.#timer)
    const look = (): void => {
      this.#timer = undefined
      // A read for any one watch shows the latest revision.
      const watch = this.#isListening ? this.#watches.values().find(isAwaited) : undefined
      if (watch === undefined) return this.ring()
      this.#isLooking = true
      this.#passOver(watch)
      this.#due.add(watch)
      void this.#readWhileDue()
    }
    this.#timer = setTimeout(look, this.#isListening ? lookMs : this.#pollMs)
  }

  async #readWhileDue(): Promise<void> {
    if (this.#isReading) return
    this.#isReading = true
    for (;;) {
      // Readers that were just served get the chance to wait again.
      await new Promise((resolve) => setImmediate(resolve))
      if (!this.#due.values().some(isAwaited)) break
      // Without notifications, each read is also a poll.
      const due = [...(this.#isListening ? this.#due : this.#watches)].filter(isAwaited)
      for (const watch of due) {
        this.#due.delete(watch)
        Object.assign(watch, { isBeingRead: true, passedRows: 0 })
      }
      try {
        await this.#read(due)
      } catch (error) {
        for (const watch of due) if (watch.end === undefined) this.#due.add(watch)
        // Watches wait while the server is away.
        this.#engine.background.report('read the log of changes', error, engineOutage)
        this.#pollMs = pollMsMax
        break
      } finally {
        for (const watch of due) watch.isBeingRead = false
      }
    }
    this.#isReading = false
    this.#lookLater(!this.#isListening)
  }

  async #read(waiting: readonly Watch[]): Promise<void> {
    const [keys, prefixes] = [true, false].map((areExact) => [
      ...new Set(waiting.filter(({ isExact }) => isExact === areExact).map(({ prefix }) => prefix)),
    ]) as [string[], string[]]
    const cut = (text: string): Buffer => Buffer.from(text).subarray(0, topicBytesMax)
    const values = [
      Math.min(
        Number.MAX_SAFE_INTEGER,
        Math.ceil(waiting.reduce((least, { next }) => Math.min(least, next), Infinity)),
      ),
      byteas(keys),
      byteas(prefixes),
      byteas([...new Set([...keys, ...prefixes].map(topicOf))].map(cut)),
      byteas(prefixes.filter((prefix) => prefix.split('/', 3).length < 3).map(cut)),
    ]
    const notified = Math.max(...this.#spans.values()) - 1
    const row = await this.#system.read(this.#database, changesSql, [...values, this.#staging.floor.position])
    const answer = new Answer(row.answer)
    this.#staging.floor.onDrawn(Number(row.drawn))
    const [head, upTo, compacted, isTrimDue] = [
      answer.number(),
      answer.number(),
      answer.number(),
      answer.number() === 1,
    ]
    if (answer.number() === 1) this.#staging.onFound()
    this.#system.see(head)
    // A crash can lose the mark that a notified commit was flushed. These watches then stop before it, and must not pass over it.
    if (head < notified) this.#spans.clear()
    const logged = loggedOf(answer)
    for (const watch of waiting) {
      if (watch.end !== undefined) continue
      if (compacted > 0 && watch.next <= compacted) {
        this.#end(watch, new CardumenError('compacted', `Revision ${watch.next} is no longer kept.`))
        continue
      }
      deliver(watch, logged)
      watch.next = Math.max(watch.next, upTo + 1)
      if (upTo < head) this.#due.add(watch)
    }
    if (this.#isLooking) setTimeout(() => this.#sweep(head), lateMs).unref()
    this.#isLooking = false
    this.#pollMs = logged.length > 0 ? pollMsMin : Math.min(pollMsMax, this.#pollMs * 1.5)
    if (isTrimDue && !this.#isTrimming) void this.#trim()
  }

  async #trim(): Promise<void> {
    this.#isTrimming = true
    await trimLog(this.#database).catch(reportAs(this.#engine, 'trim the log of changes', engineOutage))
    this.#isTrimming = false
  }
}

/** Removes the old part of the log, in small transactions. Of several members that try, one does. */
export async function trimLog(
  database: Database,
  keptMs: number = logKeptMs,
  keptRevisions: number = revisionsKeptMin,
): Promise<void> {
  for (let isLeft = true; isLeft; ) {
    const { rows } = await database.query<{ more: boolean }>('select @.trim($1, $2) more', [keptMs, keptRevisions])
    isLeft = rows[0]?.more === true
  }
}

/** The one topic that all keys under a prefix have, or an empty text. */
function groupOf(prefix: string): string {
  const topic = topicOf(prefix)
  return isWholeTopic(topic) ? topic : ''
}

function isAwaited(watch: Watch): boolean {
  return watch.wake !== undefined
}

function loggedOf(answer: Answer): Logged[] {
  const logged: Logged[] = []
  while (answer.hasMore) {
    const [at, key, position, lease, value] = [
      answer.number(),
      answer.text(),
      answer.int(),
      answer.lease(),
      answer.value(),
    ]
    const change: Change = value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value, lease }
    logged.push({ revision: revision(at), position, change })
  }
  return logged.sort((left, right) => left.revision - right.revision || left.position - right.position)
}

function deliver(watch: Watch, logged: readonly Logged[]): void {
  let batch: { readonly revision: Revision; readonly changes: Change[] } | undefined
  for (const { revision, change } of logged) {
    if (revision < watch.next) continue
    if (watch.isExact ? change.key !== watch.prefix : !change.key.startsWith(watch.prefix)) continue
    if (batch?.revision !== revision) watch.batches.push((batch = { revision, changes: [] }))
    batch.changes.push(change)
  }
  if (batch !== undefined) wake(watch)
}

function wake(watch: Watch): void {
  watch.wake?.()
  watch.wake = undefined
}
