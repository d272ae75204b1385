/**
 * The client that `system.open(work)` returns, and the first stop of a new job.
 *
 * A *work* is a named set of durable functions. For each function, the client offers `start`, `startMany`, `with` and a
 * plain call that waits for the result. These only store a run, which some worker executes later. So the caller needs
 * the work's name, but not its code.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { functionUnknown } from '../../base/module-errors.ts'
import { functionsByName, unlessPrinted } from '../../base/logged.ts'
import { startMany } from '../model/start-many.ts'
import { defaultsIn, targetKey, workTargetKey } from '../model/work-targets.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import type { RemoteTarget } from '../model/start-target.ts'
import { schemaOf } from '../replay/function-flags.ts'
import type { DurableClient } from '../runs/client.ts'
import type { StartOptions } from '../run-types.ts'
import { lifecycleHooks, type Work, workKey } from './interface.ts'

type Starter = Pick<DurableClient, 'start'>

/**
 * A process that knows only the work's name has no `functions`, so it accepts any function name. `lifecycleHooks` are
 * names that NestJS calls on every provider, and must not start runs.
 */
export function workClient(runs: Starter, work: Work): object {
  const { name, functions, middleware } = work[workKey]
  const url = workModuleOf(name)
  return functionsByName(`client of work ${name}`, (functionName) => {
    if (lifecycleHooks.has(functionName)) return undefined
    const isKnown = functions === undefined || Object.hasOwn(work, functionName)
    const starter = isKnown ? runs : { start: () => Promise.reject(functionUnknown(url, functionName)) }
    return startableOf(starter, {
      url,
      functionName,
      options: {},
      middleware,
      defaults: functions && defaultsIn(work, functionName),
      schema: functions && schemaOf(Reflect.get(work, functionName)),
    })
  })
}

/** Builds the `WorkFunction` for one function and one set of options. */
export function startableOf(runs: Starter, target: RemoteTarget): unknown {
  const { url, functionName, options, defaults, middleware, schema } = target
  const start = (...args: unknown[]): ReturnType<Starter['start']> => runs.start(target, args)
  const call = async (...args: unknown[]): Promise<unknown> => {
    // The call would wait for the transaction to commit, while the transaction waits for the call.
    if ((options as StartOptions).transaction !== undefined)
      throw new CardumenError(
        'option-invalid',
        `${functionName}: a plain call cannot take a transaction; use start(…), and await the result after the commit.`,
      )
    return await (await start(...args)).result({ signal: options.signal, timeoutMs: options.timeoutMs })
  }
  const withMore = (more: RemoteTarget['options']): unknown =>
    startableOf(runs, { url, functionName, options: { ...options, ...more }, defaults, middleware, schema })
  const many = (items: Iterable<unknown>, optionsOf?: () => object): unknown =>
    startMany(runs, target, items, optionsOf)
  const targetOf = (): RemoteTarget => target
  // V8 builds a literal with computed keys slowly, and `with` comes here for every start.
  const own: Record<string | symbol, unknown> = unlessPrinted(functionName, call) as never
  own['start'] = start
  own['startMany'] = many
  own['with'] = withMore
  own[targetKey] = targetOf
  own[workTargetKey] = { module: url, functionName, defaults, middleware, hasOptions: Object.keys(options).length > 0 }
  return own
}
