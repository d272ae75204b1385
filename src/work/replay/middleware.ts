/**
 * The option `middleware` of `defineWork`, with which a program gives its jobs a context, such as a tenant or a logger.
 * A middleware can store a value when a run starts, and can wrap each execution and each step.
 *
 * This file has its types, its checks and the wrapping of steps. `wrapped-execution.ts` wraps executions.
 */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import type { StepContext, WorkRun } from './step.ts'

/** What `next()` of an execution resolves to. `waiting`: the run will be executed again. `ended`: it will not. */
export type ExecutionState = 'ended' | 'waiting'

/** Gives the runs of a work a context, such as a tenant or a logger. If a method throws, the wrapped code does not begin. */
export interface Middleware<Carried = unknown> {
  /**
   * Called by each start, also of a child, in its caller's context. The result is stored with the run, as `run.carried`:
   * plain data of at most 4 KiB. A schedule does not call it.
   */
  carry?(): Carried
  /**
   * Wraps each execution. The function, its steps, its undos and the hooks of `serve` see the asynchronous context of `next()`.
   * That resolves to an `ExecutionState`, and rejects if the attempt has failed. A `NonRetryableError` or `RetryAfterError` of
   * this method then replaces the failure. The attempt also fails if this method throws, or ends without the call.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- programs both take and pass `next` as `() => Promise<void>`
  execution?(run: WorkRun<Carried>, next: () => Promise<any>): unknown
  /** Wraps each attempt of a body or an undo. That attempt fails if this method throws, or ends without calling `next`. */
  step?(step: WrappedStep<Carried>, next: () => Promise<unknown>): unknown
}

/** An attempt of a step, as a middleware sees it. */
export interface WrappedStep<Carried = unknown> extends Pick<StepContext, 'key' | 'attempt'> {
  readonly name: string
  readonly run: WorkRun<Carried>
}

const methodNames = ['carry', 'execution', 'step'] as const

export function checkMiddleware(work: string, middleware: Middleware): void {
  const subject = `middleware of work ${work}`
  const given = Object(middleware) as Record<string, unknown>
  // An instance of a class may have fields of its own.
  if (given.constructor?.name === 'Object') checkOptionNames(`The ${subject}`, middleware, methodNames)
  const methods = methodNames.map((name) => given[name]).filter((method) => method !== undefined)
  if (methods.length === 0 || methods.some((method) => typeof method !== 'function'))
    throw invalidOption(subject, 'not valid', 'an object with some of the methods carry, execution and step')
}

export function nextNotCalled(method: 'execution' | 'step'): CardumenError {
  return new CardumenError('option-invalid', `middleware.${method} has ended without calling next: return next().`)
}

/** Calls the body at most once, and settles only after it. The wrapper can replace its error, but not its result. */
export async function wrapBody(
  method: 'execution' | 'step',
  wrapper: (next: () => Promise<never>) => unknown,
  body: () => unknown,
): Promise<unknown> {
  let outcome: Promise<unknown> | undefined
  const next = (): Promise<never> => {
    outcome ??= new Promise((resolve) => resolve(body()))
    // The wrapper need not await it.
    outcome.catch(() => undefined)
    return outcome as Promise<never>
  }
  try {
    await wrapper(next)
  } finally {
    outcome ??= Promise.reject(nextNotCalled(method))
    await Promise.allSettled([outcome])
  }
  return await outcome
}
