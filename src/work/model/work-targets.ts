/** How a function of a work says which it is, to a step that may come from another copy of the package. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Defaults } from './run-defaults.ts'
import { workNameOf } from '../../platform/work-modules.ts'

export const workTargetKey: unique symbol = Symbol.for('cardumen.work.target')

/** Under this key a remote function says what it stands for. */
export const targetKey: unique symbol = Symbol('cardumen.target')

export interface WorkTarget {
  readonly module: string
  readonly functionName: string
  /** Returns its work, if that has its functions here. */
  readonly work?: () => object
  /** Unset if the work is only named here. */
  readonly defaults?: Defaults | undefined
  readonly middleware?: { readonly carry?: () => unknown } | undefined
  /** It comes from a client's `with`. */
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
