/** The web process and the workers of one queue, and the samples that are taken from them. */
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { monotonicMs } from '../harness/monotonic.ts'
import { Remote } from '../harness/remote.ts'
import { median, percentile, sorted } from '../harness/statistics.ts'
import type { Address, Setup } from './contender.ts'
import type { ContenderMethods, ContenderName } from './contender-process.ts'

export type Costs = Readonly<Record<'statements' | 'commits' | 'logKb', number>>
export type Sample = Partial<Costs & Record<'perSecond' | 'addedPerSecond' | 'medianMs' | 'p99Ms', number>>
type Process = Remote<ContenderMethods>

/** A part starts over thirty processes, which share their compiled code to start sooner. */
const environment = { NODE_COMPILE_CACHE: fileURLToPath(new URL('../../build/bench-cache', import.meta.url)) }
const POLL_MS = 5
const TIMEOUT_MS = 60_000
const LEAD_IN_JOBS = 20
const BACKLOG_MIN = 200
/** A job that is added alone waits for a commit of its own, so a backlog takes this many times as long to add. */
const SERIAL_FACTOR = 3

export class Deployment {
  readonly #name: ContenderName
  readonly #newAddress: () => Address
  readonly #workers: Process[] = []
  /** The latest rate of each setup, which sizes its next backlog. */
  readonly #rates = new Map<Setup, number>()
  readonly web: Process

  constructor(name: ContenderName, newAddress: () => Address) {
    this.#name = name
    this.#newAddress = newAddress
    this.web = this.#spawn()
  }

  /** Adds a backlog that takes about `durationMs` to drain, and drains it. */
  async drain(setup: Setup, durationMs: number, addingMs = 0, jobsMin: number = BACKLOG_MIN): Promise<Sample> {
    const workers = await this.#configure(setup)
    const isSerial = setup.feature === 'serial'
    const adding = isSerial ? { durationMs: SERIAL_FACTOR * durationMs, inFlight: 1 } : { durationMs: addingMs }
    const added = await this.web.request('addFor', adding)
    const expected = Math.round(((this.#rates.get(setup) ?? 0) * durationMs) / 1_000)
    const count = isSerial ? added.calls : Math.max(added.calls, expected, jobsMin)
    await this.web.request('addBacklog', count - added.calls)
    await Promise.all(workers.map((worker) => worker.request('serve', setup)))
    const endMs = await this.#settledAtMs(workers, count)
    const reports = await Promise.all(workers.map((worker) => worker.request('stop', null)))
    const startMs = Math.min(...reports.map((report) => report.firstLineAtMs))
    const perSecond = (1_000 * count) / (endMs - startMs)
    this.#rates.set(setup, perSecond)
    return { perSecond, addedPerSecond: added.callsPerSecond }
  }

  /** Adds `count` jobs at 100 a second. `readCosts` gives the database's running totals. */
  async steady(setup: Setup, count: number, readCosts?: () => Promise<Costs>): Promise<Sample> {
    const [worker] = (await this.#configure(setup)) as [Process]
    await worker.request('serve', setup)
    await this.web.request('addSteadily', LEAD_IN_JOBS)
    await this.#settledAtMs([worker], LEAD_IN_JOBS)
    const before = await readCosts?.()
    await this.web.request('addSteadily', count)
    await this.#settledAtMs([worker], LEAD_IN_JOBS + count)
    const after = await readCosts?.()
    const waitsMs = (await worker.request('stop', null)).waitsMs.slice(LEAD_IN_JOBS)
    const times = { medianMs: median(waitsMs), p99Ms: percentile(sorted(waitsMs), 0.99) }
    if (before === undefined || after === undefined) return times
    const perJob = (cost: keyof Costs): number => (after[cost] - before[cost]) / count
    return { ...times, statements: perJob('statements'), commits: perJob('commits'), logKb: perJob('logKb') }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.web, ...this.#workers].map((each) => each.close()))
  }

  #spawn(): Process {
    return new Remote(
      new URL('./contender-process.ts', import.meta.url),
      { name: this.#name, ...this.#newAddress() },
      { environment },
    )
  }

  /** Resolves to the workers of the setup. They start after the web process, which creates the tables. */
  async #configure(setup: Setup): Promise<Process[]> {
    await this.web.request('configure', setup)
    const count = setup.feature === 'workers' ? 4 : 1
    while (this.#workers.length < count) this.#workers.push(this.#spawn())
    await Promise.all(this.#workers.map((worker) => worker.request('ready', null)))
    return this.#workers.slice(0, count)
  }

  /** The store is asked only when all jobs have begun, so that asking does not slow it down. */
  async #settledAtMs(workers: readonly Process[], count: number): Promise<number> {
    const deadlineMs = monotonicMs() + TIMEOUT_MS
    for (;;) {
      const counts = await Promise.all(workers.map((worker) => worker.request('begun', null)))
      const begun = counts.reduce((sum, each) => sum + each)
      if (begun >= count) return await this.web.request('settledAtMs', null, TIMEOUT_MS)
      if (monotonicMs() > deadlineMs) throw new Error(`${this.#name} began only ${begun} of ${count} jobs in time`)
      await delay(POLL_MS)
    }
  }
}
