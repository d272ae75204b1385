/**
 * What the page can ask of the console's server: queries, which only read, and changes.
 *
 * The page takes the types of input and result from these definitions. Both are sent as JSON.
 */
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { Schema } from '../kernel/schemas.ts'
import type { System } from '../system/system.ts'

export interface ConsoleContext {
  readonly system: System
  /** The directory at which all paths of the page begin. */
  readonly capability: Capability
  /** The paths of the only files that the page may ask for. */
  readonly traceFiles?: readonly string[]
  /** Aborts when the console closes. */
  readonly signal: AbortSignal
}

export type OnContinued = (end: Promise<unknown>) => void

export interface Operation<Input = never, Result = unknown> {
  readonly isChange: boolean
  readonly input: Schema<unknown>
  /**
   * @param signal - aborts when the page no longer waits, the request has taken too long, or the console closes.
   * @param onContinued - takes the final result of a change that answers before it has ended, for the audit.
   */
  run(input: Input, signal: AbortSignal, onContinued?: OnContinued): Result | Promise<Result>
}

/** A query must change nothing, and its result must contain no secret. */
export function query<Input, Result>(
  input: Schema<Input>,
  run: Operation<Input, Result>['run'],
): Operation<Input, Result> {
  return { isChange: false, input, run }
}

export function change<Input, Result>(
  input: Schema<Input>,
  run: Operation<Input, Result>['run'],
): Operation<Input, Result> {
  return { isChange: true, input, run }
}
