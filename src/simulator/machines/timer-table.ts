/**
 * The timers set during one life of a machine. Timers with equal contents are the same timer.
 *
 * Timers run on the member's clock: when it changes its rate or jumps, they are all rescheduled. Setting a timer again
 * cancels its earlier entry, so timers that are reset repeatedly do not fill the agenda.
 */
import { dataKey } from '../explorer/canonical-text.ts'
import { copyPlainParts } from '../explorer/plain-data.ts'
import type { Agenda, AgendaEntry } from '../time/agenda.ts'
import { LocalTime } from '../time/local-time.ts'

interface Armed<Timer> {
  readonly timer: Timer
  /** When the timer is due, by the member's clock. */
  readonly dueMs: number
  readonly entry: AgendaEntry
}

export class TimerTable<Timer> {
  readonly #armed = new Map<string, Armed<Timer>>()
  readonly #agenda: Agenda
  readonly #clock: LocalTime
  readonly #fire: (timer: Timer) => void

  constructor(agenda: Agenda, clock: LocalTime, fire: (timer: Timer) => void) {
    this.#agenda = agenda
    this.#clock = clock
    this.#fire = fire
  }

  /** Sets a timer. One with an infinite delay never fires, so it is only cleared. */
  set(timer: Timer, delayMs: number, nowMs: number): void {
    if (delayMs === Number.POSITIVE_INFINITY) return this.clear(timer)
    this.#arm(dataKey(timer), copyPlainParts(timer), this.#clock.monotonicAt(nowMs) + delayMs, nowMs)
  }

  /** Clears a timer; does nothing if it is not set. */
  clear(timer: Timer): void {
    const key = dataKey(timer)
    const armed = this.#armed.get(key)
    if (armed === undefined) return
    this.#agenda.cancel(armed.entry)
    this.#armed.delete(key)
  }

  clearAll(): void {
    for (const armed of this.#armed.values()) this.#agenda.cancel(armed.entry)
    this.#armed.clear()
  }

  /** Must be called whenever the member's clock has changed. */
  onClockChanged(nowMs: number): void {
    for (const [key, { timer, dueMs }] of this.#armed) this.#arm(key, timer, dueMs, nowMs)
  }

  #arm(key: string, timer: Timer, dueMs: number, nowMs: number): void {
    const earlier = this.#armed.get(key)
    if (earlier !== undefined) this.#agenda.cancel(earlier.entry)
    const entry = this.#agenda.enter(Math.max(nowMs, this.#clock.virtualAt(dueMs)), () => {
      this.#armed.delete(key)
      this.#fire(timer)
    })
    this.#armed.set(key, { timer, dueMs, entry })
  }
}
