/**
 * One background timer for several periodic tasks. An idle process pays far more for waking up than for what such a task
 * does, so tasks with the same period share their wake-ups.
 */
import type { Cancel, Clock } from '../platform/clock.ts'

export class SharedTimer {
  readonly #clock: Clock
  readonly #periodMs: number
  #next: { readonly dueMs: number; readonly tasks: Set<() => void>; readonly cancel: Cancel } | undefined

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock
    this.#periodMs = periodMs
  }

  /** When the waiting tasks should run. Infinity if none waits. */
  get dueMs(): number {
    return this.#next?.dueMs ?? Infinity
  }

  /** Runs the task once: together with the tasks that already wait, or else after the period. */
  add(task: () => void): Cancel {
    this.#next ??= {
      dueMs: this.#clock.now() + this.#periodMs,
      tasks: new Set(),
      cancel: this.#clock.after(this.#periodMs, () => this.#onDue(), { background: true }),
    }
    const next = this.#next
    next.tasks.add(task)
    return () => {
      next.tasks.delete(task)
      if (next !== this.#next || next.tasks.size > 0) return
      next.cancel()
      this.#next = undefined
    }
  }

  #onDue(): void {
    const tasks = this.#next?.tasks ?? []
    this.#next = undefined
    for (const task of tasks) task()
  }
}
