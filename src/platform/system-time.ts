/**
 * The time of a system whose engine has a clock, by Cristian's method.
 *
 * The engine read its clock at some moment between a request and its answer. That bounds its time from then on, by this
 * machine's monotonic clock. The system's time is the value within these bounds that is nearest to the machine's date. So a
 * machine whose clock is right sees no correction, and a step of that clock changes nothing.
 *
 * A step of the engine's clock is followed at once, in either direction. A process that joins later knows nothing of it,
 * so smoothing it would give the members different times.
 */
import type { Clock } from './clock.ts'

/** The bounds widen by this fraction of the time that passes. Time services slew a clock by no more. */
const driftMax = 0.000_5
/** A clock counts whole milliseconds. */
const tickMs = 1
/** Longer than the time between two renewals of a lease, so that only a thin client has to measure on demand. */
const freshMsMax = 3_000
/** A change of a clock by more than this is a step. */
export const stepMsMin = 1_000
const stepReportedMs = 3_600_000
/** After a smaller correction backwards, the system's time passes at this rate until the engine's has caught up. */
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
  /** The latest step of the engine's clock, if this process has seen one in the last hour. */
  readonly step?: ClockStep
}

export interface ClockStep {
  /** Negative if the clock was set back. */
  readonly byMs: number
  /** When it was noticed, by the new time. */
  readonly atMs: number
}

export class SystemTime {
  /** One thread writes these numbers, and others may read them. */
  readonly shared: Float64Array
  readonly #machine: MachineClocks
  #lastMs = -Infinity
  #lastAtMs = 0
  #step: ClockStep | undefined

  /** Add a sample before the first use, unless `shared` comes from an instance that already has one. */
  constructor(machine: MachineClocks, shared: Float64Array) {
    this.#machine = machine
    this.shared = shared
  }

  /** Milliseconds since 1970. It runs backwards only in a step. */
  nowMs(): number {
    const atMs = this.#machine.monotonicMs()
    const { earliestMs, latestMs } = this.#boundsAt(atMs)
    const wantedMs = Math.min(latestMs, Math.max(earliestMs, this.#machine.dateMs()))
    const slowedMs = this.#lastMs + slowRate * (atMs - this.#lastAtMs)
    this.#lastMs = slowedMs - wantedMs > stepMsMin ? wantedMs : Math.max(wantedMs, slowedMs)
    this.#lastAtMs = atMs
    return Math.floor(this.#lastMs)
  }

  get offset(): ClockOffset {
    const { earliestMs, latestMs } = this.#boundsAt(this.#machine.monotonicMs())
    const offsetMs = Math.round(this.#machine.dateMs() - (earliestMs + latestMs) / 2)
    const offset = { offsetMs, uncertaintyMs: Math.ceil((latestMs - earliestMs) / 2) }
    const step = this.#step
    return step !== undefined && earliestMs - step.atMs < stepReportedMs ? { ...offset, step } : offset
  }

  /** True if the latest sample is old, or the machine may have been suspended since. */
  get isStale(): boolean {
    const atMs = this.#machine.monotonicMs()
    const stepMs = Math.abs(this.#machine.dateMs() - atMs - this.#read(field.date))
    return stepMs > stepMsMin || atMs - this.#read(field.measuredAt) > freshMsMax
  }

  /** A sample narrows the bounds, or replaces them if it contradicts them. Returns the step that it shows. */
  add({ sentMs, engineMs, receivedMs }: TimeSample): ClockStep | undefined {
    if (receivedMs < this.#read(field.measuredAt)) return undefined
    const known = this.#boundsAt(receivedMs)
    let earliestMs = engineMs - tickMs
    let latestMs = engineMs + (receivedMs - sentMs) * (1 + driftMax) + tickMs
    const byMs = Math.max(0, earliestMs - known.latestMs) + Math.min(0, latestMs - known.earliestMs)
    const step = this.#isStep(byMs) ? { byMs: Math.round(byMs / 1_000) * 1_000, atMs: Math.floor(engineMs) } : undefined
    this.#step = step ?? this.#step
    if (byMs === 0) {
      earliestMs = Math.max(earliestMs, known.earliestMs)
      latestMs = Math.min(latestMs, known.latestMs)
    }
    this.shared[field.earliest] = earliestMs - receivedMs
    this.shared[field.latest] = latestMs - receivedMs
    this.shared[field.date] = this.#machine.dateMs() - this.#machine.monotonicMs()
    this.shared[field.measuredAt] = receivedMs
    return step
  }

  /** A suspension also puts the engine's clock ahead of the monotonic one, but together with the machine's date. */
  #isStep(byMs: number): boolean {
    if (this.#read(field.measuredAt) === 0) return false
    const suspendedMs = Math.max(0, this.#machine.dateMs() - this.#machine.monotonicMs() - this.#read(field.date))
    return byMs < -stepMsMin || byMs - suspendedMs > stepMsMin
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

/** Two sentences for the log and the list of problems. */
export function stepText({ byMs }: ClockStep): string {
  const [direction, effect] = byMs < 0 ? ['back', 'later'] : ['forward', 'earlier']
  return `The database's clock has jumped ${direction} by ${Math.abs(byMs) / 1_000} s. Delays, sleeps and deadlines that had begun end that much ${effect}.`
}

/** The same clock, with the system's time if there is one. */
export function withSystemTime(clock: Clock, time: SystemTime | undefined): Clock {
  return time === undefined ? clock : { ...clock, wallMs: () => time.nowMs() }
}
