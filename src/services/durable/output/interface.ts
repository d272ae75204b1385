/** The events and the log of a run, as their readers see them. */
import type { Signal } from '../../../base/signal.ts'
import type { LogLevel } from '../../../platform/run-output.ts'

/** The options of `RunHandle.events`. */
export interface EventsOptions {
  /** Continues after this offset. The text of a `Last-Event-ID` header will do. Default: from the oldest that is kept. */
  readonly after?: number | string | null | undefined
  /** Whether it waits for more until the run ends. Default: true for `events`, and false for `logs`. */
  readonly follow?: boolean | undefined
  /** Ends the reading with `cancelled`. */
  readonly signal?: Signal | undefined
}

/** The options of `RunHandle.logs`. */
export interface LogsOptions extends EventsOptions {
  /** Only the lines of the steps with this name, or of one of them, such as `ask#2`. */
  readonly step?: string | undefined
}

/** A value that a run has emitted, or the notice that a step begins again: forget the earlier events with its `step`. */
export type RunEvent<Value = unknown> = {
  /** Grows from one to the next. Pass the last as `after` to continue. */
  readonly offset: number
  /** Tells the step from all others of the run: `ask`, or `ask#2` for the second of that name. Empty before the first step. */
  readonly step: string
  readonly atMs: number
} & ({ readonly kind: 'event'; readonly value: Value } | { readonly kind: 'drop'; readonly value?: undefined })

/** What one call of `step.log` or of `console` has printed in a run. */
export interface LogLine {
  readonly offset: number
  readonly atMs: number
  /** The step as in `RunEvent`, and its attempt. Both are missing outside of a step's body. */
  readonly step?: string
  readonly attempt?: number
  readonly level: LogLevel
  /** Without the secrets of Cardumen, and without control characters other than line feeds and tabs. */
  readonly text: string
}
