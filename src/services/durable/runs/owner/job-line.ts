/**
 * The batches of one queue and module on this member, the most urgent first. The line takes its turn at the worker's
 * slots, and begins a job with each. If it has no job and the queue's owner has asked for slots, it reserves them.
 */
import type { Cancel } from '../../../../platform/clock.ts'
import { runnerJobsMax } from '../state/queue-rows.ts'
import type { BatchHost, JobBatch } from './job-batch.ts'
import type { RunContext } from './run-record.ts'
import type { Slots } from './slots.ts'

/** Slots are reserved this long for an owner that does not answer. */
const reservedMsMax = 1_000
/** Jobs begin for this long, or in this number, before messages, threads and the engine get a turn. */
const sliceMs = 10
const sliceJobsMax = 768
/** No further batch begins while the outcomes of an earlier one have waited this long for the engine. */
const unstoredMsMax = 500

interface LineEvents {
  /** Asked before each job. If it returns false, the jobs that wait are given back. */
  mayBegin(): boolean
  onReserved(count: number): void
}

export class JobLine implements BatchHost {
  readonly slots: Slots
  readonly batches: JobBatch[] = []
  beganAtMs = 0
  readonly #context: RunContext
  readonly #events: LineEvents
  /** The slots that the line has for its jobs that wait. */
  #spare = 0
  #reserved = 0
  #isAsked = false
  #isDue = false
  #cancelExpiry: Cancel | undefined

  constructor(context: RunContext, slots: Slots, events: LineEvents) {
    this.#context = context
    this.slots = slots
    this.#events = events
  }

  add(batch: JobBatch): void {
    const { batches } = this
    const nowMs = this.#context.member.clock.now()
    const unstored = batches.filter(({ idleAtMs = nowMs }) => nowMs - idleAtMs > unstoredMsMax)
    batches.splice(batches.findLastIndex(({ priority }) => priority <= batch.priority) + 1, 0, batch)
    const count = Math.min(this.#reserved, batch.slotsNeeded)
    this.#reserved -= count
    this.#spare += count
    batch.start(unstored.map(({ ended }) => ended))
    void batch.ended.then(() => {
      batches.splice(batches.indexOf(batch), 1)
      this.onChanged()
    })
    this.onChanged()
  }

  /** Frees the reserved slots that the owner has not filled. */
  onAnswer(asksAgain: boolean): void {
    const count = this.#reserved
    this.#cancelExpiry?.()
    this.#reserved = 0
    this.#isAsked = asksAgain
    this.slots.release(count)
    this.onChanged()
  }

  onChanged(): void {
    // Without a limit there are no turns to keep, and the slots are taken at once for all changes.
    if (this.slots.count < Infinity) this.slots.wait(this.#onTurn)
    this.#schedule()
  }

  get #slotsNeeded(): number {
    let needed = 0
    let room = runnerJobsMax
    for (const { slotsNeeded, executingCount } of this.batches) {
      needed += slotsNeeded
      room -= executingCount
    }
    return Math.min(needed, room)
  }

  readonly #onTurn = (): boolean => {
    if (this.#spare < this.#slotsNeeded) this.#spare++
    // The owner must know of the jobs that come back before it chooses the next.
    else if (this.#isAsked && this.#reserved < runnerJobsMax && !this.batches.some(({ isGivingBack }) => isGivingBack))
      this.#reserved++
    else return false
    this.#schedule()
    return true
  }

  #schedule(): void {
    if (this.#isDue) return
    this.#isDue = true
    void Promise.resolve().then(this.#advance)
  }

  readonly #advance = (): void => {
    const { clock } = this.#context.member
    if (this.slots.count === Infinity) {
      for (const needed = this.#slotsNeeded; this.#spare < needed; this.#spare++) void this.slots.take(0)
    }
    const isThrough = this.#beginSome()
    this.#isDue = !isThrough
    this.slots.wait(this.#onTurn)
    const isFull = this.#spare < this.#slotsNeeded
    for (const batch of this.batches) batch.afterTurn(isFull)
    if (!isThrough) return clock.soon(this.#advance)
    const excess = Math.max(0, this.#spare - this.#slotsNeeded)
    this.#spare -= excess
    this.slots.release(excess)
    if (!this.#isAsked || this.#reserved === 0) return
    this.#isAsked = false
    this.#cancelExpiry = clock.after(reservedMsMax, () => this.onAnswer(false), { background: true })
    this.#events.onReserved(this.#reserved)
  }

  /** Returns false if its slice is over. */
  #beginSome(): boolean {
    const { clock, ownership } = this.#context.member
    const sinceMs = clock.now()
    for (let count = 0; this.#spare > 0; count++) {
      const batch = this.batches.find(({ slotsNeeded }) => slotsNeeded > 0)
      if (batch?.isLoaded !== true) break
      this.beganAtMs = clock.now()
      if (count === sliceJobsMax || this.beganAtMs - sinceMs > sliceMs) return false
      if (!this.#events.mayBegin() || (count === 0 && !ownership.isHeld())) batch.giveBack()
      else {
        this.#spare--
        batch.beginNext()
      }
    }
    return true
  }
}
