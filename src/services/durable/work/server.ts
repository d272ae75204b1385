/** Serves a work: checks the options, and offers its executor to the member's runner until it is closed. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { checkOptionNames } from '../../../base/options.ts'
import { type CloseOptions, closeTimeoutMsDefault } from '../../../kernel/closing-time.ts'
import type { Member } from '../../../kernel/member.ts'
import { executionsMax } from '../../../platform/workers.ts'
import { type LocalWork, Slots, versionOf } from '../runs/client.ts'
import { type RunAsJob, WorkExecutor } from './executor.ts'
import { type ServedWork, type ServeWorkOptions, type Work, workKey } from './interface.ts'
import type { System } from '../../system.ts'

export interface WorkParts {
  readonly member: Member
  readonly system: System
  readonly runner: { add(work: LocalWork): Promise<void>; remove(work: LocalWork): void }
  readonly runAsJob: RunAsJob
  readonly release: string | undefined
  /** Stays the same when the system joins again. */
  readonly serving: string
  queueIdOf(this: void, path: string): Promise<string>
}

export async function serveWork(parts: WorkParts, work: Work, options: ServeWorkOptions = {}): Promise<ServedWork> {
  const { member, runner } = parts
  const { name, functions } = work[workKey]
  checkOptionNames(`The server of work ${name}`, options, ['queues', 'concurrency'])
  const { queues, concurrency } = options
  if (functions === undefined) throw invalidOption(`The work ${name}`, 'only named here', 'defined with its functions')
  if (concurrency !== undefined && !(Number.isInteger(concurrency) && concurrency >= 1 && concurrency <= executionsMax))
    throw invalidOption('concurrency', concurrency, `a whole number from 1 to ${executionsMax}`)
  if (queues !== undefined && !(Array.isArray(queues) && queues.every((path) => typeof path === 'string')))
    throw invalidOption('queues', queues, 'a list of paths, such as ["/queues/mails"]')
  const ids = queues && (await Promise.all(queues.map((path: string) => parts.queueIdOf(path))))
  const executor = new WorkExecutor(member, work, parts.runAsJob, parts.system)
  const local: LocalWork = {
    kind: 'work',
    serving: parts.serving,
    url: executor.module,
    version: versionOf(executor.digest, parts.release),
    release: parts.release,
    limits: { queues: ids, concurrency },
    slots: concurrency === undefined ? undefined : new Slots(member.clock, concurrency),
    execute: (request, events) => executor.execute(request, events),
  }
  const close = async ({ timeoutMs = closeTimeoutMsDefault }: CloseOptions = {}): Promise<void> => {
    runner.remove(local)
    await executor.close(timeoutMs)
  }
  await runner.add(local)
  return { close, [Symbol.asyncDispose]: () => close() }
}
