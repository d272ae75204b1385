/**
 * Lets `step.call` and `step.start` find out which function they were given. Each function of a work (`defineWork`)
 * carries a `WorkTarget` with its work, its name and its defaults. The key is a global symbol, because the `step` may
 * come from another copy of the package.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Defaults } from './run-defaults.ts'
import { workNameOf } from '../../platform/work-modules.ts'

export const workTargetKey: unique symbol = Symbol.for('cardumen.work.target')

/** Under this key, the function of a client has a method that returns its `RemoteTarget`. */
export const targetKey: unique symbol = Symbol('cardumen.target')

export interface WorkTarget {
  readonly module: string
  readonly functionName: string
  /** Returns the function's work. Unset if this process knows only the work's name. */
  readonly work?: () => object
  /** Unset if this process knows only the work's name. */
  readonly defaults?: Defaults | undefined
  /** The work's `carry` returns the caller's context, such as a tenant, to store with a new run. */
  readonly middleware?: { readonly carry?: () => unknown } | undefined
  /** Set for a function that a client's `with` has returned. */
  readonly hasOptions?: boolean
}

export function workTargetOf(value: unknown): WorkTarget | undefined {
  return (value as { readonly [workTargetKey]?: WorkTarget } | undefined)?.[workTargetKey]
}

export function defaultsIn(work: object, functionName: string): Defaults | undefined {
  return workTargetOf(Reflect.get(work, functionName))?.defaults
}

/** @param event - such as "emit was called". */
export function outsideOfRun(event: string, hint?: string): CardumenError {
  return new CardumenError(
    'not-durable',
    `${event} outside of a durable run: call the function with start, as in system.open(work).fn.start(…) or system.import(module).fn.start(…). In a test, use testRun(work.fn, […]) of cardumen/testing.`,
    { hint },
  )
}

/** The error for an attempt to start a function that belongs to no system. */
export function notStartable(value: unknown): CardumenError {
  const target = workTargetOf(value)
  return new CardumenError(
    'option-invalid',
    target === undefined
      ? 'Only a function from system.open(work) or system.import(module) can be started as a run.'
      : `The work ${workNameOf(target.module)} must be opened before ${target.functionName} can be started: use system.open(work).${target.functionName}.`,
  )
}
