/** One contender under a load that never pauses, and the readings of its jobs and its PostgreSQL. */
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import type { ContenderName } from '../day/contender-process.ts'
import type { Deployment } from '../day/deployment.ts'
import type { Job } from '../day/job.ts'
import { STEADY } from '../day/plans.ts'

export interface Reading {
  /** The waits of the jobs without a delay that have run since the previous reading. */
  readonly waitsMs: readonly number[]
  /** The jobs that were sent and have not run to their end. About 16 are running at any time. */
  readonly backlog: number
  readonly expired: number
  readonly sizeMb: number
  readonly tablesMb: Readonly<Record<string, number>>
}

const DRAIN_MS_MAX = 10_000
const POLL_MS = 200

export class SteadyWork {
  readonly name: ContenderName
  readonly #pool: pg.Pool
  readonly #deployment: Deployment
  readonly #unfinished = new Map<string, { readonly isDelayed: boolean; addedAtMs?: number }>()
  #wrongJobs = 0

  private constructor(name: ContenderName, pool: pg.Pool, deployment: Deployment) {
    this.name = name
    this.#pool = pool
    this.#deployment = deployment
  }

  /** `stack` owns the connections. */
  static async start(
    stack: AsyncDisposableStack,
    name: ContenderName,
    url: string,
    deployment: Deployment,
  ): Promise<SteadyWork> {
    const pool = stack.adopt(new pg.Pool({ connectionString: url }), (opened) => opened.end())
    const [minMs, maxMs] = STEADY.durationsMs
    await deployment.begin((minMs + maxMs) / 2, false)
    return new SteadyWork(name, pool.on('error', console.error), deployment)
  }

  /** Sends the jobs in the background, at 100 a second. */
  send(jobs: readonly Job[]): void {
    for (const { payload, delayMs } of jobs) this.#unfinished.set(payload.key, { isDelayed: delayMs !== undefined })
    this.#deployment.release(jobs, 'steady').catch((error: unknown) => {
      if (this.#wrongJobs++ === 0) console.error(`${this.name}:`, error)
    })
  }

  async holdSnapshot(): Promise<AsyncDisposable> {
    const client = await this.#pool.connect()
    await client.query('begin isolation level repeatable read; select count(*) from pg_class')
    return {
      async [Symbol.asyncDispose]() {
        await client.query('commit').finally(() => client.release())
      },
    }
  }

  async read(): Promise<Reading> {
    const waitsMs = await this.#takeWaitsMs()
    const tables = await this.#tables()
    // Graphile Worker deletes a job when it ends.
    const expired =
      this.name === 'PostgreSQL' ? await this.#count(`cardumen.ended_runs where expires_ms <= ${Date.now()}`) : 0
    return {
      waitsMs,
      backlog: this.#unfinished.size,
      expired,
      sizeMb: tables.reduce((sum, { mb }) => sum + mb, 0),
      tablesMb: Object.fromEntries(tables.map(({ name, mb }) => [name, mb])),
    }
  }

  async countRows(): Promise<number> {
    const selections = (await this.#tables()).map(({ name }) => `select from ${name}`)
    return await this.#count(`(${selections.join(' union all ')}) every_row`)
  }

  /** Waits for the last jobs first. */
  async countWrongJobs(): Promise<number> {
    for (let waitedMs = 0; this.#unfinished.size > 0 && waitedMs < DRAIN_MS_MAX; waitedMs += POLL_MS) {
      await delay(POLL_MS)
      await this.#takeWaitsMs()
    }
    return this.#wrongJobs + this.#unfinished.size
  }

  async #takeWaitsMs(): Promise<number[]> {
    const { executions, addedAtMs } = await this.#deployment.takeRecords()
    for (const [key, atMs] of addedAtMs) {
      const job = this.#unfinished.get(key)
      if (job !== undefined) job.addedAtMs = atMs
    }
    const waitsMs: number[] = []
    for (const { key, beganAtMs } of executions) {
      const job = this.#unfinished.get(key)
      this.#unfinished.delete(key)
      if (job?.addedAtMs === undefined) this.#wrongJobs++
      else if (!job.isDelayed) waitsMs.push(beganAtMs - job.addedAtMs)
    }
    return waitsMs
  }

  async #tables(): Promise<{ name: string; mb: number }[]> {
    const sql =
      'select relid::regclass as name, pg_total_relation_size(relid) / 1e6::float8 as mb from pg_stat_user_tables'
    return (await this.#pool.query<{ name: string; mb: number }>(sql)).rows
  }

  async #count(source: string): Promise<number> {
    return Number((await this.#pool.query<{ count: string }>(`select count(*) from ${source}`)).rows[0]?.count)
  }
}
