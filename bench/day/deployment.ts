/** The web server and the workers of one contender, and the samples that are taken from them. */
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { monotonicMs } from '../harness/monotonic.ts'
import { residentMb, treeCpuMs } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import { percentile, sorted } from '../harness/statistics.ts'
import { type Setup, SLOTS, WORKERS } from './contender.ts'
import type { ContenderMethods, ContenderName } from './contender-process.ts'
import { checkExecutions, type Execution, executionCount, idealMs, type Job } from './job.ts'
import { postAtFullSpeed, postSteadily } from './requests.ts'
import type { Counts, Store } from './store.ts'

/** When the jobs arrive: before the clock starts, as fast as they are accepted, or at 100 a second. */
export type Arrival = 'backlog' | 'full-speed' | 'steady'

/** The counts are for each job. */
export interface Sample extends Partial<Counts> {
  readonly perSecond: number
  readonly idealPerSecond: number
  readonly medianWaitMs: number
  readonly p99WaitMs: number
  /** For each job, in the web server, the workers and the store together. */
  readonly cpuMs: number
  /** For each job. Only PostgreSQL reports it. */
  readonly logKb: number | undefined
  /** The resident size of the largest worker at the end. */
  readonly workerMb: number
}

type Process = Remote<ContenderMethods>

const script = new URL('./contender-process.ts', import.meta.url)
const environment = { NODE_COMPILE_CACHE: fileURLToPath(new URL('../../build/bench-cache', import.meta.url)) }
const POLL_MS = 3
const STALL_MS_MAX = 30_000

export class Deployment {
  readonly #store: Store
  readonly #web: Process
  readonly #port: number
  readonly #workers: readonly Process[]

  private constructor(store: Store, web: Process, port: number, workers: readonly Process[]) {
    this.#store = store
    this.#web = web
    this.#port = port
    this.#workers = workers
  }

  /** `stack` owns the processes. The web server starts first, and creates the tables. */
  static async start(
    stack: AsyncDisposableStack,
    name: ContenderName,
    store: Store,
    setup: Setup,
  ): Promise<Deployment> {
    const processes = stack.adopt<Process[]>([], async (all) => {
      await Promise.all(all.map((each) => each.close()))
    })
    const spawn = (): Process => {
      // On PostgreSQL, a folder of its own makes each member a host, as in a container.
      const home = name === 'SQLite' ? setup.home : `${setup.home}-${processes.length}`
      const child: Process = new Remote(script, { ...setup, name, home }, { environment })
      processes.push(child)
      return child
    }
    const web = spawn()
    const port = await web.request('listen', null)
    const workers = Array.from({ length: setup.workers ?? WORKERS }, spawn)
    await Promise.all(workers.map((worker) => worker.request('serve', SLOTS / workers.length)))
    return new Deployment(store, web, port, workers)
  }

  get pids(): number[] {
    return [this.#store, this.#web, ...this.#workers].flatMap(({ pid }) => pid ?? [])
  }

  /** Runs the jobs. Throws unless each ran exactly once, and its outcome is stored. */
  async sample(jobs: readonly Job[], arrival: Arrival): Promise<Sample> {
    const meanJobMs = sum(jobs.map(({ payload }) => payload.durationMs)) / jobs.length
    const isGated = arrival === 'backlog'
    await this.begin(meanJobMs, isGated)
    if (isGated) await postAtFullSpeed(this.#port, jobs)
    await this.#store.analyse?.()

    const startLogKb = (await this.#store.logKb?.()) ?? 0
    const count = await this.#store.beginCounting?.()
    const startCpuMs = this.#cpuMs()
    const startMs = monotonicMs()
    await this.release(jobs, arrival)
    await this.#untilSettled(jobs, meanJobMs)
    const elapsedMs = monotonicMs() - startMs
    const cpuMs = this.#cpuMs() - startCpuMs
    const counts = Object.entries<number>({ ...(await count?.()) })
    const endLogKb = await this.#store.logKb?.()
    const workerMb = Math.max(...this.#workers.map(({ pid }) => residentMb(pid)))

    await this.#inWorkers((worker) => worker.request('endSample', null))
    const { executions, addedAtMs } = await this.takeRecords()
    checkExecutions(jobs, executions)
    const waitsMs = sorted(waitsMsOf(jobs, addedAtMs, executions))
    return {
      perSecond: (1_000 * jobs.length) / elapsedMs,
      idealPerSecond: (1_000 * jobs.length) / idealMs(jobs, SLOTS),
      medianWaitMs: percentile(waitsMs, 0.5),
      p99WaitMs: percentile(waitsMs, 0.99),
      cpuMs: cpuMs / jobs.length,
      logKb: endLogKb === undefined ? undefined : (endLogKb - startLogKb) / jobs.length,
      workerMb,
      ...Object.fromEntries(counts.map(([name, total]) => [name, total / jobs.length])),
    }
  }

  async begin(meanJobMs: number, isGated: boolean): Promise<void> {
    // One at a time, because the migrations of two DBOS workers can collide.
    for (const worker of this.#workers) await worker.request('beginSample', { meanJobMs, isGated })
  }

  /** What has run and what was added since the previous call. No job is reported as run before it is reported as added. */
  async takeRecords(): Promise<{ executions: Execution[]; addedAtMs: ReadonlyMap<string, number> }> {
    const executions = (await this.#inWorkers((worker) => worker.request('takeExecutions', null))).flat()
    return { executions, addedAtMs: await this.#web.request('takeAddedAtMs', null) }
  }

  release(jobs: readonly Job[], arrival: Arrival): Promise<unknown> {
    switch (arrival) {
      case 'backlog':
        return this.#inWorkers((worker) => worker.request('openGate', null))
      case 'full-speed':
        return postAtFullSpeed(this.#port, jobs)
      case 'steady':
        return postSteadily(this.#port, jobs)
    }
  }

  async #untilSettled(jobs: readonly Job[], meanJobMs: number): Promise<void> {
    const expected = sum(jobs.map(({ payload }) => executionCount(payload)))
    let left = jobs.length
    let progressAtMs = monotonicMs()
    for (;;) {
      const counts = await this.#inWorkers((worker) => worker.request('countExecutions', null))
      const leftNow = Math.ceil((jobs.length * (expected - sum(counts))) / expected)
      if (leftNow < left) progressAtMs = monotonicMs()
      left = leftNow
      if (left <= 0 && (await this.#web.request('isSettled', null))) return
      if (monotonicMs() - progressAtMs > STALL_MS_MAX)
        throw new Error(left > 0 ? `${left} of ${jobs.length} jobs have not run.` : 'Not all outcomes were stored.')
      // Questions cost the workers CPU time, so the next one waits for half of the time that the rest needs at best.
      await delay(Math.max(POLL_MS, (left * meanJobMs) / SLOTS / 2))
    }
  }

  #inWorkers<T>(ask: (worker: Process) => Promise<T>): Promise<T[]> {
    return Promise.all(this.#workers.map(ask))
  }

  #cpuMs(): number {
    return sum(this.pids.map(treeCpuMs))
  }
}

/** From the call that adds a job to its first line, for each job without a delay. */
function waitsMsOf(jobs: readonly Job[], addedAtMs: ReadonlyMap<string, number>, executions: Execution[]): number[] {
  const byKey = Map.groupBy(executions, ({ key }) => key)
  return jobs
    .filter(({ delayMs }) => delayMs === undefined)
    .map(({ payload: { key } }) => (byKey.get(key)?.[0]?.beganAtMs ?? NaN) - (addedAtMs.get(key) ?? NaN))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
