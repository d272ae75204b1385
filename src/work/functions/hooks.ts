/**
 * Calls the hooks `onFailed` and `onUndoOwed`, which a program passes to `system.serve` to hear of runs that went
 * wrong.
 *
 * A work's middleware may set an asynchronous context around each execution, such as a tenant or a logger. The hooks
 * are called in that context too. What they throw is reported, and does not affect the run.
 */
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { LocalWork } from '../runs/client.ts'
import type { ServeWorkOptions, WorkRun } from './interface.ts'
import type { ExecutionState, Middleware } from '../replay/middleware.ts'
import { wrapperMsMax } from '../replay/wrapped-execution.ts'

type Work = () => Promise<void>
/** Calls `work` in some asynchronous context. */
export type Context = (work: Work, run: WorkRun) => Promise<void>
type Hooks = Pick<LocalWork, 'onFailed' | 'onUndoOwed'>

export interface HookParts {
  readonly options: ServeWorkOptions
  readonly middleware: Middleware | undefined
  readonly clock: Clock
  /** Calls `work` as a job of its own. */
  readonly asJob: (work: Work) => Promise<void>
  onThrown(hook: string, run: WorkRun, error: unknown): void
}

export function hooksIn(parts: HookParts, context: Context): Hooks {
  const { onFailed, onUndoOwed } = parts.options
  const call = (name: string, run: WorkRun, hook: () => unknown): Promise<void> =>
    context(() => guarded(parts, name, run, hook), run)
  return {
    onFailed: onFailed && ((error, run) => call('onFailed', run, () => onFailed(error, run))),
    onUndoOwed: onUndoOwed && ((undos, run) => call('onUndoOwed', run, () => onUndoOwed(undos, run))),
  }
}

/**
 * The context for a run that has ended without being executed here. The middleware is called just for the hook, which
 * still runs if the middleware fails or hangs.
 */
export function newContext(parts: HookParts): Context {
  const { middleware, clock, asJob } = parts
  if (middleware?.execution === undefined) return asJob
  return async (work, run) => {
    let working: Promise<void> | undefined
    const begin: Work = () => (working ??= work())
    const next = (): Promise<ExecutionState> => begin().then(() => 'ended')
    const wrapping = asJob(() => guarded(parts, 'middleware', run, () => middleware.execution?.(run, next)))
    await settlesWithin(clock, wrapperMsMax, wrapping)
    await asJob(begin)
  }
}

/**
 * Captures the caller's asynchronous context. This layer cannot use Node's `AsyncResource`, but an async function keeps
 * its context too, so a loop that starts here makes the later calls.
 */
export function currentContext(): Context {
  const waiting: (() => void)[] = []
  let arrival = Promise.withResolvers<void>()
  const serve = async (): Promise<never> => {
    for (;;) {
      await arrival.promise
      arrival = Promise.withResolvers()
      for (const begin of waiting.splice(0)) begin()
    }
  }
  void serve()
  return (work) =>
    new Promise((resolve) => {
      waiting.push(() => resolve(work()))
      arrival.resolve()
    })
}

async function guarded(parts: HookParts, name: string, run: WorkRun, hook: () => unknown): Promise<void> {
  try {
    await hook()
  } catch (error) {
    parts.onThrown(name, run, error)
  }
}
