/** The web server or a worker of one contender. It loads only that contender's code. */
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { flushCompileCache } from 'node:module'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { answer, childArgument } from '../harness/answer.ts'
import { monotonicMs } from '../harness/monotonic.ts'
import type { SampleHooks, Setup } from './contender.ts'
import { type Execution, type Job, type Payload, STEPS } from './job.ts'

const { name, ...setup } = childArgument<Setup & { name: ContenderName }>()
const contenders = {
  PostgreSQL: async () => (await import('./cardumen.ts')).open(setup),
  SQLite: async () => (await import('./cardumen.ts')).open(setup),
  'Graphile Worker': async () => (await import('./graphile-worker.ts')).open(setup, 'plain'),
  'Graphile Worker with batching': async () => (await import('./graphile-worker.ts')).open(setup, 'batching'),
  'bare tables': async () => (await import('./bare-tables.ts')).open(setup),
  BullMQ: async () => (await import('./bullmq.ts')).open(setup),
  DBOS: async () => (await import('./dbos.ts')).open(setup),
}
const contender = await contenders[name]()
// The workers start after the web server. With its cache, they do not keep Node's TypeScript compiler in memory.
flushCompileCache()

const addedAtMs = new Map<string, number>()
const executions: Execution[] = []
let hooks: SampleHooks = {}
/** While it is pending, jobs block their slots, so a backlog grows in front of live workers. */
let gate: PromiseWithResolvers<void> | undefined

const methods = {
  /** Makes this process the web server, and resolves to its port. */
  async listen(_: null): Promise<number> {
    const server = createServer((request, response) => {
      onRequest(request).then(
        () => response.writeHead(202).end(),
        (error: unknown) => response.writeHead(500).end(String(error)),
      )
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  },
  isSettled: (_: null): Promise<boolean> => contender.isSettled(),
  takeAddedAtMs(_: null): Map<string, number> {
    const taken = new Map(addedAtMs)
    addedAtMs.clear()
    return taken
  },
  /** Makes this process a worker. */
  async serve(slots: number): Promise<void> {
    hooks = await contender.serve(slots, perform)
  },
  async beginSample({ meanJobMs, isGated }: { meanJobMs: number; isGated: boolean }): Promise<void> {
    gate = isGated ? Promise.withResolvers() : undefined
    await hooks.before?.(meanJobMs)
  },
  openGate: (_: null): void => gate?.resolve(),
  countExecutions: (_: null): number => executions.length,
  async endSample(_: null): Promise<void> {
    await hooks.after?.()
  },
  takeExecutions: (_: null): Execution[] => executions.splice(0),
}

/** Cardumen takes part twice, under the names of its engines. */
export type ContenderName = keyof typeof contenders
export type ContenderMethods = typeof methods

answer(methods, async () => await contender.close?.())

async function onRequest(request: IncomingMessage): Promise<void> {
  const job = (await json(request)) as Job
  addedAtMs.set(job.payload.key, monotonicMs())
  await contender.add(job)
}

async function perform({ key, durationMs }: Payload, stepIndex?: number): Promise<void> {
  const beganAtMs = monotonicMs()
  await gate?.promise
  // Timers count whole milliseconds, and these shares add up to the duration.
  await delay(stepIndex === undefined ? durationMs : Math.floor((durationMs + stepIndex) / STEPS.length))
  executions.push({ key, beganAtMs })
}
