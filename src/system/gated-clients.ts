/** The methods of a system's clients that wait while it joins again. Runs, jobs and segments use the gate themselves. */
import { type MemberGate, openGate } from '../core/store/member-gate.ts'
import type { RequestOptions } from '../core/store/engine-request.ts'
import { beginHold, checkWrite, isBetweenSteps } from '../work/replay/step.ts'

/** Maps each method to the index of its options argument. */
interface Methods<Name extends PropertyKey> {
  readonly calls: { readonly [Key in Name]?: number }
  readonly streams?: { readonly [Key in Name]?: number }
  /** The methods that a durable function must call in a step, under the name that refusals give the client. */
  readonly writes?: Readonly<Record<string, readonly Name[]>>
  /** Getters that return a promise. */
  readonly getters?: readonly Name[]
}

/** The method takes neither a signal nor a time limit. */
const none = -1

export const methodsOf = {
  directory: {
    writes: { directory: ['enter', 'replace', 'remove', 'chmod', 'move', 'create', 'install'] },
    calls: {
      lookup: 1,
      open: 1,
      enter: none,
      replace: none,
      remove: none,
      chmod: none,
      getMasks: none,
      move: none,
      create: none,
      lookupMany: none,
      install: none,
      sequence: none,
    },
    streams: { list: 1 },
  },
  files: {
    writes: {
      files: [
        'put',
        'create',
        'mkdir',
        'remove',
        'move',
        'copy',
        'link',
        'install',
        'setFolderMode',
        'setModified',
        'setCopies',
        'touch',
        'edit',
        'undelete',
        'transaction',
      ],
    },
    calls: {
      read: 1,
      text: 1,
      stat: none,
      getMasks: none,
      narrow: none,
      mkdir: none,
      remove: none,
      move: none,
      copy: 2,
      link: 2,
      install: none,
      setFolderMode: none,
      setModified: none,
      setCopies: none,
      touch: none,
      edit: none,
      undelete: 1,
      open: 1,
      transaction: 1,
    },
    streams: { deleted: 1, stream: 1, list: 1, walk: 1 },
  },
  services: {
    writes: { services: ['upgrade', 'rollback', 'restart', 'remove'] },
    calls: { list: 0, describe: 1, whenRunning: 1, upgrade: 2, rollback: 1, restart: 1, remove: 1, output: 1 },
    streams: { logs: 1 },
  },
  queue: {
    writes: { queue: ['pause', 'resume', 'setGroupLimits', 'retryFailed', 'empty', 'remove', 'clean'] },
    calls: {
      pause: 0,
      resume: 0,
      setGroupLimits: 2,
      describe: 0,
      retryFailed: 0,
      empty: 0,
      remove: 1,
      clean: 0,
      endings: 0,
    },
    streams: { failed: 0 },
  },
  subscription: {
    writes: { subscription: ['pause', 'resume', 'replay', 'retry', 'cancel', 'remove'] },
    calls: { describe: 0, pause: 0, resume: 0, replay: 1, retry: 1, cancel: 1, remove: 0 },
    streams: { failed: 0 },
  },
  tuples: {
    writes: { tuples: ['out', 'in', 'tryIn', 'retry', 'cancel'] },
    calls: { out: 1, in: 1, rd: 1, tryIn: 1, tryRd: 1, describe: 0, retry: 1, cancel: 1 },
    streams: { failed: 0 },
  },
  runs: { calls: { cancel: 1, delete: 1, erase: 1, completeToken: 2 }, streams: { list: 0, search: 0 } },
  schedule: {
    writes: { schedule: ['pause', 'resume', 'reschedule', 'runNow', 'remove'] },
    calls: { pause: 0, resume: 0, reschedule: 1, runNow: 0, remove: 0, describe: 0 },
  },
  segments: {
    writes: { segments: ['create', 'restore'] },
    calls: { create: 1, open: 1, restore: 2 },
  },
  group: {
    writes: { group: ['send', 'sendToOne'] },
    calls: { join: 0, members: 0, send: 1, sendToOne: 1 },
  },
  lock: { calls: { holdAsync: 0, acquireAsync: 0 } },
  signallingSemaphore: {
    writes: { semaphore: ['acquireAsync', 'tryAcquire', 'release'] },
    calls: { acquireAsync: 0, tryAcquire: 1, release: 1 },
    getters: ['value'],
  },
  event: {
    writes: { event: ['set', 'clear'] },
    calls: { set: 0, clear: 0, waitAsync: 0 },
    getters: ['isSet'],
  },
} as const

/** Replaces the methods in place. They must reach the member that is current when they are called. */
export function gated<Client extends object>(
  gate: MemberGate,
  client: Client,
  { calls, streams = {}, getters = [], writes = {} }: Methods<keyof NoInfer<Client>>,
): Client {
  for (const [subject, names] of Object.entries(writes))
    for (const name of names) checkCalls(client, subject, String(name))
  if (gate === openGate) return client
  for (const [name, position] of Object.entries({ ...calls, ...streams }) as [string, number][]) {
    const method = Reflect.get(client, name) as (...args: unknown[]) => never
    const value = (...args: unknown[]): unknown => {
      const options = args[position] as RequestOptions | undefined
      const call = (rest: unknown): never => method.apply(client, rest === options ? args : args.with(position, rest))
      return name in streams ? gate.stream(options, call) : gate.call(options, call)
    }
    Object.defineProperty(client, name, { value, writable: true, configurable: true })
  }
  for (const name of getters) {
    const read = (): Promise<unknown> =>
      Reflect.get(Reflect.getPrototypeOf(client) ?? {}, name, client) as Promise<unknown>
    Object.defineProperty(client, name, { get: () => gate.call(undefined, read), configurable: true })
  }
  return client
}

function checkCalls(client: object, subject: string, name: string): void {
  const method = Reflect.get(client, name) as (...args: unknown[]) => unknown
  const value = (...args: unknown[]): unknown => {
    try {
      checkWrite(subject, name)
    } catch (refusal) {
      return Promise.reject(refusal as Error)
    }
    return method.apply(client, args)
  }
  Object.defineProperty(client, name, { value, writable: true, configurable: true })
}

type Take = (options?: never) => Promise<{ readonly isReleased: boolean; release(): void }>

/** Tells a durable function's run of the grants that it takes between steps. Replaces the methods in place. */
export function withCheckedHolds<Client extends Record<'holdAsync' | 'acquireAsync', Take>>(
  client: Client,
  kind: 'lock' | 'semaphore',
  target: unknown,
): Client {
  for (const name of ['holdAsync', 'acquireAsync'] as const) {
    const take = client[name].bind(client) as Take
    const takeBetweenSteps: Take = async (options) => {
      const hold = beginHold(kind, target)
      try {
        return (hold.grant = await take(options))
      } finally {
        hold.isOver = hold.grant === undefined
      }
    }
    const value: Take = (options) => (isBetweenSteps() ? takeBetweenSteps(options) : take(options))
    Object.defineProperty(client, name, { value, writable: true, configurable: true })
  }
  return client
}
