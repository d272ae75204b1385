/**
 * The time of a system whose engine has a clock, by Cristian's method.
 *
 * The engine read its clock at some moment between a request and its answer. That bounds its time from then on, by this
 * machine's monotonic clock. The system's time is the value within these bounds that is nearest to the machine's date. So a
 * machine whose clock is right sees no correction, and a step of that clock changes nothing.
 */
import type { Clock } from './clock.ts'

/** The bounds widen by this fraction of the time that passes. Time services slew a clock by no more. */
const driftMax = 0.000_5
/** A clock counts whole milliseconds. */
const tickMs = 1
const freshMsMax = 60_000
const stepMsMin = 1_000
/** If the engine's clock is set back, the system's time passes at this rate until that clock has caught up. */
const slowRate = 0.5

/** Indexes into `shared`. All fields but `measuredAt` are offsets from the monotonic clock. */
const field = { earliest: 0, latest: 1, date: 2, measuredAt: 3 }
export const systemTimeFields: number = Object.keys(field).length

export interface MachineClocks {
  /** The same on all threads. It may stand still while the machine is suspended. */
  monotonicMs(): number
  dateMs(): number
}

/** One reading of the engine's clock. The other two times are by the monotonic clock. */
export interface TimeSample {
  readonly sentMs: number
  readonly engineMs: number
  readonly receivedMs: number
}

/** How far a machine's clock is from the engine's. */
export interface ClockOffset {
  /** Positive if the machine is ahead. */
  readonly offsetMs: number
  readonly uncertaintyMs: number
}

export class SystemTime {
  /** One thread writes these numbers, and others may read them. */
  readonly shared: Float64Array
  readonly #machine: MachineClocks
  #lastMs = -Infinity
  #lastAtMs = 0

  /** Add a sample before the first use, unless `shared` comes from an instance that already has one. */
  constructor(machine: MachineClocks, shared: Float64Array) {
    this.#machine = machine
    this.shared = shared
  }

  /** Milliseconds since 1970. It never runs backwards. */
  nowMs(): number {
    const atMs = this.#machine.monotonicMs()
    const { earliestMs, latestMs } = this.#boundsAt(atMs)
    const wantedMs = Math.min(latestMs, Math.max(earliestMs, this.#machine.dateMs()))
    const slowedMs = this.#lastMs + slowRate * (atMs - this.#lastAtMs)
    this.#lastMs = Math.max(wantedMs, slowedMs)
    this.#lastAtMs = atMs
    return Math.floor(this.#lastMs)
  }

  get offset(): ClockOffset {
    const { earliestMs, latestMs } = this.#boundsAt(this.#machine.monotonicMs())
    const offsetMs = Math.round(this.#machine.dateMs() - (earliestMs + latestMs) / 2)
    return { offsetMs, uncertaintyMs: Math.ceil((latestMs - earliestMs) / 2) }
  }

  /** True if the latest sample is old, or the machine may have been suspended since. */
  get isStale(): boolean {
    const atMs = this.#machine.monotonicMs()
    const stepMs = Math.abs(this.#machine.dateMs() - atMs - this.#read(field.date))
    return stepMs > stepMsMin || atMs - this.#read(field.measuredAt) > freshMsMax
  }

  /** A sample narrows the bounds, or replaces them if it contradicts them. */
  add({ sentMs, engineMs, receivedMs }: TimeSample): void {
    if (receivedMs < this.#read(field.measuredAt)) return
    const known = this.#boundsAt(receivedMs)
    let earliestMs = engineMs - tickMs
    let latestMs = engineMs + (receivedMs - sentMs) * (1 + driftMax) + tickMs
    if (known.earliestMs <= latestMs && earliestMs <= known.latestMs) {
      earliestMs = Math.max(earliestMs, known.earliestMs)
      latestMs = Math.min(latestMs, known.latestMs)
    }
    this.shared[field.earliest] = earliestMs - receivedMs
    this.shared[field.latest] = latestMs - receivedMs
    this.shared[field.date] = this.#machine.dateMs() - this.#machine.monotonicMs()
    this.shared[field.measuredAt] = receivedMs
  }

  #boundsAt(atMs: number): { readonly earliestMs: number; readonly latestMs: number } {
    const driftMs = driftMax * Math.abs(atMs - this.#read(field.measuredAt))
    return {
      earliestMs: atMs + this.#read(field.earliest) - driftMs,
      latestMs: atMs + this.#read(field.latest) + driftMs,
    }
  }

  #read(index: number): number {
    return this.shared[index] as number
  }
}

/** The same clock, with the system's time if there is one. */
export function withSystemTime(clock: Clock, time: SystemTime | undefined): Clock {
  return time === undefined ? clock : { ...clock, wallMs: () => time.nowMs() }
}
