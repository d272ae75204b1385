/**
 * Implements `RunStore.until` for SQLite. With it, a process sleeps until something happens to a run, as when a caller
 * awaits the result of a job. The waits of workers for new jobs are passed on to `worker-waits.ts`.
 *
 * SQLite cannot notify other processes. So a process that has committed *rings a bell*: it writes to a small file that
 * the others watch. On a ring, this class reads the *news*, a log of the *topics* that recent commits have touched,
 * such as the end of one run (`news.ts`). It then queries the database only for the waits with those topics.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import type { Subject } from '../../../platform/run-store.ts'
import { watchPollMs } from '../sqlite-bounds.ts'
import { listenToDoorbell, listenToNamedBell } from '../commit-doorbell.ts'
import type { Reader } from '../sqlite-reader.ts'
import type { StateFiles } from '../state-files.ts'
import { hasEndingAfter } from './sqlite-endings.ts'
import { deadlineBell, lastNews, newsAfter, topicOf } from './news.ts'
import type { Queries } from './run-queries.ts'
import { readVersion } from './run-rows.ts'
import { WorkerWaits } from './worker-waits.ts'

/** After a failed read, all waits end this much later. Their callers then get the error from a read of their own. */
const failedWaitMs = 250

const sql = {
  continues: `
    SELECT 1
    FROM runs
    LEFT JOIN run_inputs ON run = id
    WHERE key = ? AND state IN ('ready', 'running', 'waiting') AND coalesce(run_inputs.version, 0) <= ?`,
  deadlineBefore: 'SELECT 1 FROM runs INDEXED BY runs_by_deadline WHERE deadline_ms < ?',
}

type RunSubject = Exclude<Subject, { readonly kind: 'work' }>

interface Wait {
  readonly subject: RunSubject
  readonly end: () => void
}

export class RunWaits {
  readonly work: WorkerWaits
  readonly #reader: Reader
  readonly #files: StateFiles
  readonly #forDeadlines = new Set<Wait>()
  readonly #byTopic = new Map<number, Set<Wait>>()
  /**
   * The position in the news up to which waits have been checked. Undefined if nothing was waiting, so that the news
   * was not followed.
   */
  #sequence: number | undefined
  #stopListening: (() => void) | undefined
  #stopListeningForDeadlines: (() => void) | undefined
  #failureTimer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(reader: Reader, files: StateFiles) {
    this.#reader = reader
    this.#files = files
    this.work = new WorkerWaits(files.bells, (read) => this.#read(read))
  }

  until(subject: Subject, signal: Signal): Promise<void> {
    if (this.#isClosed || signal.aborted) return Promise.resolve()
    if (subject.kind === 'work') return this.work.until(subject.offer, signal)
    if (subject.kind === 'deadline')
      this.#stopListeningForDeadlines ??= listenToNamedBell(this.#files.bells, deadlineBell, () =>
        this.#checkDeadlines(),
      )
    else {
      this.#stopListening ??= listenToDoorbell(this.#files.runBell, () => this.onRing(), watchPollMs)
      this.#sequence ??= this.#read(lastNews)
    }
    return this.#read((queries) => holds(queries, subject)) ? Promise.resolve() : this.#wait(subject, signal)
  }

  /** Call it when something may have been committed. */
  onRing(): void {
    if (this.#byTopic.size === 0) this.#sequence = undefined
    const after = this.#sequence
    if (after === undefined) return
    const news = this.#read((queries) => {
      const { last, topics } = newsAfter(queries, after)
      const ended = this.#waitsFor(topics ?? this.#byTopic.keys()).filter(({ subject }) => holds(queries, subject))
      return { last, ended }
    })
    if (news === undefined) return
    this.#sequence = news.last
    for (const { end } of news.ended) end()
  }

  /**
   * The periodic check of all kinds of waits, which makes up for lost rings. If nothing waits for a run any more, it
   * also stops watching the bell.
   */
  look(): void {
    this.onRing()
    this.#checkDeadlines()
    this.work.look()
    if (this.#byTopic.size > 0) return
    this.#stopListening?.()
    this.#stopListening = undefined
  }

  close(): void {
    this.#isClosed = true
    this.#stopListening?.()
    this.#stopListeningForDeadlines?.()
    this.work.stopListening()
    this.#endAll()
  }

  #checkDeadlines(): void {
    for (const { subject, end } of this.#forDeadlines) if (this.#read((queries) => holds(queries, subject))) end()
  }

  #wait(subject: RunSubject, signal: Signal): Promise<void> {
    const topics = topicsOf(subject)
    return new Promise((resolve) => {
      const end = (): void => {
        for (const topic of topics) {
          const waits = this.#byTopic.get(topic)
          waits?.delete(wait)
          if (waits?.size === 0) this.#byTopic.delete(topic)
        }
        this.#forDeadlines.delete(wait)
        signal.removeEventListener('abort', end)
        resolve()
      }
      const wait: Wait = { subject, end }
      for (const topic of topics) this.#byTopic.set(topic, (this.#byTopic.get(topic) ?? new Set<Wait>()).add(wait))
      if (subject.kind === 'deadline') this.#forDeadlines.add(wait)
      signal.addEventListener('abort', end)
    })
  }

  #waitsFor(topics: Iterable<number>): Wait[] {
    const waits = new Set<Wait>()
    for (const topic of topics) for (const wait of this.#byTopic.get(topic) ?? []) waits.add(wait)
    return [...waits]
  }

  #read<Result>(read: (queries: Queries) => Result): Result | undefined {
    try {
      return this.#reader.query(read)
    } catch (error) {
      if (!isCardumenError(error)) throw error
      this.#failureTimer ??= setTimeout(() => this.#endAll(), failedWaitMs).unref()
      return undefined
    }
  }

  #endAll(): void {
    clearTimeout(this.#failureTimer)
    this.#failureTimer = undefined
    for (const { end } of [...this.#waitsFor(this.#byTopic.keys()), ...this.#forDeadlines]) end()
    this.work.endAll()
  }
}

function topicsOf(subject: RunSubject): readonly number[] {
  switch (subject.kind) {
    case 'end':
      return [topicOf('end', subject.key), topicOf('removal', subject.key)]
    case 'change':
      return [topicOf('change', subject.key, subject.part), topicOf('removal', subject.key)]
    case 'deadline':
      return []
    case 'ending':
      return [topicOf('ending', subject.queue)]
  }
}

/** Whether the event that the wait is for has happened. */
function holds(queries: Queries, subject: RunSubject): boolean {
  switch (subject.kind) {
    case 'end':
      return queries.row(sql.continues, subject.key, subject.version) === undefined
    case 'change':
      return readVersion(queries, subject.key, subject.part) !== subject.version
    case 'deadline':
      return queries.row(sql.deadlineBefore, subject.beforeMs) !== undefined
    case 'ending':
      return hasEndingAfter(queries, subject.queue, subject.cursor)
  }
}
