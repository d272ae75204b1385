/**
 * Records the *readings* of a durable function: the times and random values that it reads between its steps. A replay
 * gets the same values, and so takes the same path. `src/work/node/replayed-globals.ts` routes calls such as
 * `Date.now()` here.
 *
 * Readings are kept by *stretch*, which is the code between one step's outcome and the next, under the id of the first.
 * So code that reads more or fewer values in a replay shifts nothing beyond its own stretch. Readings have no journal
 * entries of their own: `../journal-writer.ts` adds them to the entry of that outcome, or else to the next.
 */
import type { Entry, StretchRecord } from '../../model/journal.ts'
import { stretchesInForce } from '../../journal/recorded-readings.ts'
import { readingsMax, Stretch } from './stretch.ts'

/** How the function has got an outcome. */
export interface Delivery {
  readonly isReplayed: boolean
  /** Set if the journal has records that the function has yet to reach: the time of the outcome. */
  readonly passedAtMs: number | undefined
  /** Set for a step that changed code has inserted: the outcome after which it was asked for. */
  readonly insertedAfter: string | undefined
}

/** Finds a use of `step` in a function's text, other than those that a job without steps may have too. */
const useOfSteps = /\bstep\b(?!\.(?:run|log|signal|now|within|progress)\b)/
/** By function: whether its text takes steps, or one of its runs in this thread has. */
const takesSteps = new WeakMap<object, boolean>()

export class Readings {
  /** Set while the function seems to be a job without steps. */
  #job: { readonly target: object; readonly timesMs: number[] } | undefined
  /** The id of the outcome with which the current stretch began. Empty at the function's start. */
  #after = ''
  /** Set while the replay is behind the journal: the time of that outcome. */
  #passedAtMs: number | undefined
  /** Whether records were left when the stretch began. Only then can a step be inserted into it. */
  #isBehind = true
  #current: Stretch | undefined
  #recorded: Map<string, StretchRecord> | undefined
  /** The stretches that the function has left, and to which an inserted step may return. */
  #left: Map<string, Stretch> | undefined
  #changed: Set<Stretch> | undefined
  readonly #ofEarlierRound: Map<string, Stretch> | undefined

  /** @param ofEarlierRound - lets a test that repeats a run give it the same values each time. */
  constructor(ofEarlierRound?: Map<string, Stretch>) {
    this.#ofEarlierRound = ofEarlierRound
  }

  /** @param beganAtMs - the time of the first record, if the function has yet to be called. */
  inherit(journal: readonly Entry[], beganAtMs: number | undefined): void {
    if (journal.some(({ readings }) => readings !== undefined)) this.#recorded = stretchesInForce(journal)
    this.#passedAtMs ??= beganAtMs
  }

  /** Call this before a function begins that has no records. */
  onFirstCall(target: object): void {
    if ((this.#recorded ?? this.#ofEarlierRound) !== undefined) return
    if (!takesSteps.getOrInsertComputed(target, () => useOfSteps.test(String(target))))
      this.#job = { target, timesMs: [] }
  }

  /**
   * A job without steps runs all kinds of libraries, and some compare `Date` by identity. So it gets the real class. If
   * it takes a step after all, the times at which it has accessed `Date` are recorded as its readings.
   */
  get keepsRealDate(): boolean {
    return this.#job !== undefined
  }

  onRealDateUsed(nowMs: number): void {
    const timesMs = this.#job?.timesMs
    if (timesMs !== undefined) timesMs[Math.min(timesMs.length, readingsMax - 1)] = nowMs
  }

  /** Created on first use, since most stretches read nothing. */
  get stretch(): Stretch {
    return (this.#current ??= this.#open())
  }

  /** Opens the current stretch with its recorded values, or those of a test's earlier round, or else empty. */
  #open(): Stretch {
    const after = this.#after
    const recorded = this.#recorded?.get(after)
    const earlier = recorded === undefined ? this.#ofEarlierRound?.get(after)?.record : undefined
    const stretch = new Stretch(recorded ?? earlier ?? { after }, this.#passedAtMs)
    stretch.isChanged = earlier !== undefined
    this.#ofEarlierRound?.set(after, stretch)
    return stretch
  }

  /**
   * Call this before the function gets an outcome. An inserted step splits a stretch, which continues after it with its
   * old values. Any other outcome begins a new stretch. The first outcome also shows that the function is not a job
   * without steps.
   */
  onOutcome(id: string, { isReplayed, passedAtMs, insertedAfter }: Delivery): void {
    this.#noteChange()
    if (this.#job !== undefined) takesSteps.set(this.#job.target, true)
    this.#job = undefined
    if (this.#current !== undefined && this.#isBehind) (this.#left ??= new Map()).set(this.#after, this.#current)
    if (insertedAfter === undefined) {
      if (!isReplayed) this.#recorded?.delete(id)
      this.#isBehind = passedAtMs !== undefined
      this.#current = undefined
      this.#passedAtMs = isReplayed ? passedAtMs : undefined
    } else {
      this.#after = insertedAfter
      this.#current = this.#left?.get(insertedAfter) ?? this.#open()
    }
    this.#after = id
  }

  /** Returns the stretches that have got new values since the last call, oldest first. */
  takeChanged(): Iterable<Stretch> | undefined {
    this.#noteChange()
    const changed = this.#changed
    this.#changed = undefined
    return changed
  }

  #noteChange(): void {
    for (const timeMs of this.#job?.timesMs.splice(0) ?? []) this.stretch.timeMs(timeMs)
    if (this.#current?.isChanged !== true) return
    this.#current.isChanged = false
    this.#changed ??= new Set()
    this.#changed.add(this.#current)
  }
}
