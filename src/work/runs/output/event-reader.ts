/**
 * Implements `run.events()`, which yields the values that a run emits while it executes. With the option `children`, it
 * merges them with the events of the runs that it calls, at any depth.
 *
 * Each run stores only its own events, so children cost their parent nothing. The reader works in rounds: it reads the
 * runs that have changed, finds their new children, and merges their new events by time.
 *
 * A reader resumes from a single number, the parent's offset, which cannot hold a position in every child's stream. So
 * a reader that resumes gets the children's events again. Each step's events are then preceded by a *drop*, which tells
 * the reader to discard those that it already has.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { checkFlag, checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { linkedSignal, type Signal, whenAborted } from '../../../base/signal.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import type { Engine } from '../../../platform/engine.ts'
import { checkEventsChoice } from '../../../platform/run-output.ts'
import { request } from '../../../core/store/engine-request.ts'
import { prefixBelow } from '../../replay/step-requests.ts'
import type { EventsOptions, RunEvent } from '../../run-types.ts'
import { readJournal } from '../state/run-parts.ts'
import {
  firstGenerationOf,
  generationOf,
  hasEnded,
  journalIdOf,
  laterKeyOf,
  readableRunsOf,
  readRun,
  runIdOf,
  stoppedRun,
  type StoredRun,
} from '../state/rows.ts'
import { firstKeyOf, isChildOf } from '../state/moved-runs.ts'
import { aboutEvents, EventCursor } from './event-cursor.ts'
import { pagesOfRuns } from '../read/run-pages.ts'
import { isFinal, offsetOf, type OutputSource } from './output-reader.ts'
import { OutputWatch } from './output-watch.ts'

interface Followed {
  /** The run as of the latest round that looked at it. */
  run: StoredRun
  readonly cursor: EventCursor
  /** The steps that the reader has been told to drop. Set only if it may hold earlier events of this child. */
  readonly cleared: Set<string> | undefined
}

/** The new events of one run in a round. `next` is unset until the merge reaches the run's start, so few pages are held. */
interface Feed {
  readonly events: AsyncGenerator<RunEvent, void>
  readonly next?: RunEvent
  readonly atMs: number
}

export async function* readEvents(source: OutputSource, options: EventsOptions): AsyncGenerator<RunEvent> {
  checkOptionNames('events', options, ['after', 'tail', 'fromStep', 'children', 'follow', 'signal'])
  const { follow = true, signal } = options
  checkEventsChoice(options)
  checkFlag('follow', follow)
  checkWait({ signal })
  if (options.children !== true) return yield* new EventCursor(options).read(source, follow, signal)
  using reading = linkedSignal(signal)
  yield* new FamilyReader(source, options, reading.signal).read()
}

class FamilyReader {
  readonly #source: OutputSource
  readonly #options: EventsOptions
  readonly #signal: Signal
  readonly #follows: boolean
  readonly #isResumed: boolean
  readonly #children = new Map<string, Followed>()
  /** The functions that end the watches, by the keys of the runs that have not ended. */
  readonly #watches = new Map<string, () => void>()
  readonly #changed = new Set<string>()
  /** The offset of the parent's latest event that the reader has got or skipped. */
  #offset: number
  readonly #wakeup = new Wakeup()

  constructor(source: OutputSource, options: EventsOptions, signal: Signal) {
    this.#source = source
    this.#options = options
    this.#signal = signal
    this.#follows = options.follow ?? true
    this.#isResumed = (options.after ?? '') !== ''
    this.#offset = offsetOf(options.after)
    whenAborted(signal, () => {
      for (const stop of this.#watches.values()) stop()
      this.#wakeup.wake()
    })
  }

  async *read(): AsyncGenerator<RunEvent, void> {
    const { member, find } = this.#source
    const cursor = new EventCursor(this.#options)
    const isLate = !this.#isResumed && (this.#options.tail ?? this.#options.fromStep) !== undefined
    let before: StoredRun | undefined
    for (;;) {
      const keys = new Set(this.#changed)
      this.#changed.clear()
      const nowMs = member.clock.wallMs()
      const run = await this.#request(find)
      // The parent may have received a child's outcome that no watch has reported yet.
      if (isFinal(run)) for (const key of this.#watches.keys()) keys.add(key)
      for (const key of await this.#request(() => calledSince(member.engine, run, before))) keys.add(key)
      this.#watch(run)
      const own = await feedOf(this.#eventsOf(run, cursor))
      const hasSkipped = isLate && before === undefined
      if (hasSkipped) this.#offset = own?.next === undefined ? cursor.offset : own.next.offset - 1
      const sinceMs = hasSkipped ? (own?.atMs ?? nowMs) : -Infinity
      const feeds = await this.#feedsOf(keys, run.key, sinceMs)
      yield* this.#merged(own === undefined ? feeds : [own, ...feeds])
      if (this.#follows && run.row.state.kind === 'stopped') throw stoppedRun(run.row.state.message)
      if (!this.#follows || isFinal(run)) return
      before = run
      if (this.#changed.size === 0 && !this.#signal.aborted) await this.#wakeup.next()
    }
  }

  /** Adds the children of these runs to `keys` as it goes. Leaves out the runs that have ended before `sinceMs`. */
  async #feedsOf(keys: Set<string>, parentKey: string, sinceMs: number): Promise<Feed[]> {
    const { engine } = this.#source.member
    const feeds: Feed[] = []
    for (const key of keys) {
      const run = key === parentKey ? undefined : await this.#request(() => readRun(engine, key))
      if (run === undefined) continue
      const laterKey = laterKeyOf(run.row)
      if (laterKey !== undefined) keys.add(laterKey)
      const known = this.#children.get(key)
      const before = known && runIdOf(known.run.row) === runIdOf(run.row) ? known : undefined
      const mayHoldEvents = this.#isResumed || known !== undefined
      const child = before ?? {
        run,
        cursor: new EventCursor({}, mayHoldEvents),
        cleared: mayHoldEvents ? new Set<string>() : undefined,
      }
      if (hasEnded(run.row.state) && run.row.state.atMs < sinceMs) continue
      for (const called of await this.#request(() => calledSince(engine, run, before?.run))) keys.add(called)
      child.run = run
      this.#children.set(key, child)
      this.#watch(run)
      if (run.row.hasOutput === true) feeds.push({ events: this.#eventsOfChild(child), atMs: run.row.startedAtMs })
    }
    return feeds
  }

  async *#merged(feeds: Feed[]): AsyncGenerator<RunEvent, void> {
    // The earliest is last.
    feeds.sort((left, right) => left.atMs - right.atMs).reverse()
    for (let feed = feeds.pop(); feed !== undefined; feed = feeds.pop()) {
      if (feed.next !== undefined) {
        if (feed.next.child === undefined) this.#offset = feed.next.offset
        yield { ...feed.next, offset: this.#offset }
      }
      const rest = await feedOf(feed.events)
      if (rest !== undefined) feeds.splice(feeds.findLastIndex(({ atMs }) => atMs >= rest.atMs) + 1, 0, rest)
    }
  }

  #eventsOf(run: StoredRun, cursor: EventCursor): AsyncGenerator<RunEvent, void> {
    return cursor.read({ ...this.#source, key: run.key, find: () => Promise.resolve(run) }, false, this.#signal)
  }

  async *#eventsOfChild({ run, cursor, cleared }: Followed): AsyncGenerator<RunEvent, void> {
    try {
      for await (const event of this.#eventsOf(run, cursor)) {
        const origin = { step: `${run.key}/${event.step}`, child: run.key }
        if (event.kind === 'event' && cleared?.has(event.step) === false)
          yield { kind: 'drop', offset: event.offset, atMs: event.atMs, ...origin }
        cleared?.add(event.step)
        yield { ...event, ...origin }
      }
    } catch (error) {
      // A child's retention may end before its parent's.
      if (!isCardumenError(error, 'run-unknown')) throw error
    }
  }

  /** A new watch reports a change at once, so none is missed between the read and the watch. */
  #watch({ key, row }: StoredRun): void {
    if (hasEnded(row.state)) {
      this.#watches.get(key)?.()
      this.#watches.delete(key)
    } else if (this.#follows && !this.#watches.has(key) && !this.#signal.aborted) {
      const watch = new OutputWatch(this.#source.member, this.#source.endings, key, 'run')
      const onChange = (): void => {
        this.#changed.add(key)
        this.#wakeup.wake()
      }
      watch.listen(onChange, runIdOf(row))
      this.#watches.set(key, () => watch.remove(onChange))
    }
  }

  #request<Answer>(read: () => Promise<Answer>): Promise<Answer> {
    return request(this.#source.member, aboutEvents(this.#source, this.#follows, this.#signal), read)
  }
}

async function feedOf(events: Feed['events']): Promise<Feed | undefined> {
  const { done, value } = await events.next()
  return done === true ? undefined : { events, next: value, atMs: value.atMs }
}

/** The keys of the children that the run has called with `step.call` since the state `known`. Keys may repeat. */
async function calledSince(engine: Engine, run: StoredRun, known: StoredRun | undefined): Promise<string[]> {
  const before = known && runIdOf(known.row) === runIdOf(run.row) ? known.row : undefined
  const keys: string[] = []
  // The journals of earlier generations are gone, so their children are found by their keys, unless those were chosen.
  const first = before === undefined ? firstGenerationOf(run.row) : generationOf(before)
  const passed = generationOf(run.row) - first
  if (passed > 0)
    for await (const page of pagesOfRuns(engine, {
      prefix: prefixBelow(firstKeyOf(run), passed === 1 ? first : 0, ''),
    }))
      for (const { key, row } of readableRunsOf(page))
        if (
          isChildOf(row, run) &&
          row.parent?.awaits === true &&
          (row.parent.id ?? runIdOf(run.row)) === runIdOf(run.row)
        )
          keys.push(key)
  const read = passed === 0 ? before : undefined
  try {
    const entries = await readJournal(engine, run.key, run.row, read?.pages)
    for (const entry of entries.slice(read?.tail.length))
      if (entry.kind === 'child' && entry.type === 'call') keys.push(entry.key)
  } catch (error) {
    // Pages are deleted when the run continues or is removed. The next round handles both cases.
    const latest = await readRun(engine, run.key)
    if (latest !== undefined && latest.row.isBeingRemoved !== true && journalIdOf(latest) === journalIdOf(run))
      throw error
  }
  return keys
}
