/** The system as the handler of an object gets it. A call of its own object would wait for the handler, so it is refused. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { viewOf } from '../../../base/view.ts'
import { type CallOptions, clientOf, hasState, type Service } from '../../../kernel/service.ts'
import type { Resources, ResourceTarget } from '../../naming/resources/client.ts'
import type { System } from '../../system.ts'
import { operationsOf } from './operations.ts'
import type { ObjectTransaction } from './types.ts'

export interface OwnObject {
  readonly system: System
  readonly resources: Resources
  readonly service: Service
  readonly id: string
  readonly path: string
}

type Calls = Readonly<Record<string, (input: unknown, options?: CallOptions) => Promise<unknown>>>

/** @param isRunning - whether the handler has not ended yet. */
export function handlerSystem(own: OwnObject, isRunning: () => boolean): System {
  const { system, resources } = own
  const guarded = (service: Service, target: ResourceTarget, client: object): object => {
    if (!hasState(service) || service.name !== own.service.name) return client
    const calls = operationsOf(service).map((use) => {
      const call: Calls[string] = async (input, options) => {
        const { signal, timeoutMs } = options ?? {}
        const { id } =
          resources.cached(target, 'object', use) ??
          (await resources.open(target, 'object', use, { signal, timeoutMs }))
        if (id !== own.id || !isRunning()) return await (client as Calls)[use.operation]?.(input, options)
        throw new CardumenError(
          'deadlock',
          `A handler of ${own.path} called ${use.refusal.subject} on its own object.`,
          {
            executed: 'no',
            hint: 'Use the state in its context, or setAlarm to call an operation afterwards.',
          },
        )
      }
      return [use.operation, call] as const
    })
    return clientOf(service, calls)
  }
  const guardedOpen = <Opener extends Pick<ObjectTransaction, 'open'>>(opener: Opener): Opener['open'] =>
    ((...args: [Service, ResourceTarget]) =>
      guarded(args[0], args[1], Reflect.apply(opener.open, opener, args) as object)) as Opener['open']
  return viewOf(() => system, {
    open: guardedOpen(system),
    transaction: (work, options) =>
      system.transaction(typeof work === 'function' ? (each) => work({ open: guardedOpen(each) }) : work, options),
  })
}
