/**
 * The floor: the least that keeps keyed jobs, steps and outcomes in tables, and claims them in the server. It has no
 * attempts, replay, recovery or limits, and ignores priorities, delays, tags, printed lines and the turns of groups.
 */
import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import pg from 'pg'
import { type Contender, type Perform, type Setup, WORKERS } from './contender.ts'
import { type Job, type Payload, STEPS } from './job.ts'

const POLL_MS = 250
const RESULT = Buffer.alloc(60)
const PLANNER = '-c plan_cache_mode=force_generic_plan -c enable_seqscan=off -c enable_bitmapscan=off'

export async function open({ url, workers = WORKERS }: Setup): Promise<Contender> {
  const client = new pg.Client({ connectionString: url, options: PLANNER })
  await client.connect()
  if ((await client.query("select where to_regclass('runs') is null")).rowCount === 1)
    await client.query(readFileSync(new URL('./bare-tables.sql', import.meta.url), 'utf8'))
  const waiting: { job: Job; resolve(): void }[] = []
  let started = 0
  const flush = pump(async () => {
    const starts = waiting.splice(0)
    const values = [
      starts.map(({ job }) => job.payload.key),
      starts.map(({ job }) => job.name),
      starts.map(({ job }) => job.group),
      starts.map(({ job }) => Buffer.from(JSON.stringify(job.payload))),
      [...new Set(starts.map(() => started++ % workers))],
    ]
    await client.query({ name: 'start', text: 'call start($1, $2, $3, $4, $5)', values })
    for (const start of starts) start.resolve()
  })
  return {
    add: (job) =>
      new Promise<void>((resolve) => {
        waiting.push({ job, resolve })
        flush()
      }),
    serve: (slots, perform) => serve(client, slots, perform).then(() => ({})),
    isSettled: async () => (await client.query('select from live limit 1')).rowCount === 0,
  }
}

async function serve(client: pg.Client, slots: number, perform: Perform): Promise<void> {
  const id = (await client.query<{ id: number }>('insert into workers default values returning id')).rows[0]?.id
  const steps: { run: string; index: number; resolve(): void }[] = []
  const ended: string[] = []
  let free = slots
  const exchange = pump(async () => {
    const stepped = steps.splice(0)
    const values = [id, free, stepped.map(({ run }) => run), stepped.map(({ index }) => index), ended.splice(0), RESULT]
    const text = 'select * from exchange($1, $2, $3, $4, $5, $6)'
    const { rows } = await client.query<{ run: string; argument: Buffer }>({ name: 'exchange', text, values })
    for (const step of stepped) step.resolve()
    free -= rows.length
    for (const { run, argument } of rows) void execute(run, JSON.parse(String(argument)) as Payload)
  })
  const record = (run: string, index: number): Promise<void> =>
    new Promise((resolve) => {
      steps.push({ run, index, resolve })
      exchange()
    })
  async function execute(run: string, payload: Payload): Promise<void> {
    if (payload.hasSteps) {
      for (const index of STEPS.keys()) {
        await perform(payload, index)
        await record(run, index)
      }
    } else await perform(payload)
    ended.push(run)
    free++
    exchange()
  }
  const look = (): void => {
    if (free > 0) exchange()
  }
  await client.on('notification', look).query(`listen worker${id}`)
  setInterval(look, POLL_MS)
}

/** Calls `send` after each request for it, one call at a time. What arrives meanwhile shares the next call. */
function pump(send: () => Promise<void>): () => void {
  let isWanted = false
  let isBusy = false
  const drain = async (): Promise<void> => {
    isBusy = true
    while (isWanted) {
      await nextTurn()
      isWanted = false
      await send()
    }
    isBusy = false
  }
  return () => {
    isWanted = true
    if (!isBusy) void drain()
  }
}
