/** Starts the functions of a work. Nothing is needed of it but its name. */
import { functionUnknown } from '../../../base/module-errors.ts'
import { functionsByName, unlessPrinted } from '../../../base/logged.ts'
import { workModuleOf, workTargetKey } from '../../../platform/work-targets.ts'
import { type RemoteTarget, targetKey } from '../../compute/client.ts'
import type { DurableClient } from '../runs/client.ts'
import { lifecycleHooks, type Work, workKey } from './interface.ts'

export function workClient(runs: DurableClient, work: Work): object {
  const { name, functions } = work[workKey]
  const url = workModuleOf(name)
  const functionOf = (functionName: string, options: RemoteTarget['options']): unknown => {
    const target = { url, functionName, options }
    const isKnown = functions === undefined || Object.hasOwn(work, functionName)
    const start = (...args: unknown[]): ReturnType<DurableClient['start']> =>
      isKnown ? runs.start(target, args) : Promise.reject(functionUnknown(url, functionName))
    const call = async (...args: unknown[]): Promise<unknown> =>
      await (await start(...args)).result({ signal: options.signal, timeoutMs: options.timeoutMs })
    const withMore = (more: RemoteTarget['options']): unknown => functionOf(functionName, { ...options, ...more })
    // V8 builds a literal with computed keys slowly, and `with` comes here for every start.
    const own: Record<symbol, unknown> = Object.assign(unlessPrinted(functionName, call), {
      start,
      with: withMore,
    }) as never
    own[targetKey] = (): RemoteTarget => target
    own[workTargetKey] = { module: url, functionName, hasOptions: Object.keys(options).length > 0 }
    return own
  }
  return functionsByName(`client of work ${name}`, (functionName) =>
    lifecycleHooks.has(functionName) ? undefined : functionOf(functionName, {}),
  )
}
