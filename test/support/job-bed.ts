/** A simulated worker whose jobs are closures of the test. */
import {
  defineWork,
  type ServeWorkOptions,
  type StartOptions,
  type Middleware,
  type System,
} from '../../src/cardumen.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'

export const queuePath = '/queues/q'
export type JobBed = Awaited<ReturnType<typeof bedOn>>

type BedOptions = ServeWorkOptions & { readonly middleware?: Middleware }

async function bedOn(system: System, { middleware, ...serveOptions }: BedOptions = {}) {
  /** The label and the time of each call of a job, replays included. */
  const begun: string[] = []
  const timesMs: number[] = []
  const bodies = new Map<string, () => unknown>()
  const job = (label: string): unknown => {
    begun.push(label)
    timesMs.push(system.clock.wallMs())
    return bodies.has(label) ? bodies.get(label)?.() : label
  }
  const work = defineWork('jobs', { job }, { cleanups: 'declared', middleware })
  const worker = await system.serve(work, serveOptions)
  const fn = system.open(work).job.with({ queue: queuePath })
  return {
    system,
    work,
    worker,
    fn,
    begun,
    queue: system.queue(queuePath),
    define: (label: string, body: () => unknown) => bodies.set(label, body),
    add: (label: string, options: StartOptions = {}, body?: () => unknown) => {
      if (body !== undefined) bodies.set(label, body)
      return fn.with(options).start(label)
    },
    dateIn: (ms: number) => new Date(system.clock.wallMs() + ms),
    /** The whole seconds from the first call to each. */
    seconds: () => timesMs.map((atMs) => Math.round((atMs - (timesMs[0] ?? 0)) / 1_000)),
  }
}

export function withJobs(test: (bed: JobBed) => Promise<void>, options?: BedOptions): Promise<void> {
  const size = { members: 1, hosts: 1, sites: 1 }
  return playOnHosts((world) => world.on('m1', async (system) => await test(await bedOn(system, options))), size)
}

/** A body that throws these errors in its first calls. */
export function throwing(...errors: Error[]): () => void {
  return () => {
    const error = errors.shift()
    if (error !== undefined) throw error
  }
}
