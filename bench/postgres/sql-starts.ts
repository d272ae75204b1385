/** How soon a start in SQL begins beside an idle worker, and what it adds to the application's transaction. */
import { mkdtempSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped, startServer } from './server.ts'

const SAMPLES = 41
/** The pauses cover this range evenly, so that the starts do not fall in step with the worker's polls. */
const PAUSE_MS_MAX = 400
const TRANSACTIONS = 100
const BARE = 'an insert alone'
const BULK = 2_000

export async function measureSqlStarts(context: Context): Promise<SuiteResult> {
  await using server = await startServer(context)
  if (server === undefined) return skipped
  await using stack = new AsyncDisposableStack()
  let onStep = (): void => undefined
  const worker = stack.use(await join({ home: mkdtempSync(`${context.folder}/m`), engine: server.url }))
  await worker.serve(defineWork('bench', { first: () => step('first', () => onStep()), empty: () => undefined }))
  const client = stack.adopt(new pg.Client(server.url), (opened) => opened.end())
  await client.connect()
  await client.query('create table orders (id serial primary key)')

  context.progress.say('from the commit to the first step')
  const times: number[] = []
  // The first start makes the worker poll.
  for (let sample = -1; sample < SAMPLES; sample++) {
    const began = new Promise<number>((resolve) => (onStep = () => resolve(performance.now())))
    await client.query(`select cardumen.start('bench', 'first')`)
    const committedMs = performance.now()
    const beganMs = await began
    if (sample >= 0) times.push(beganMs - committedMs)
    await delay(((sample + 1) / SAMPLES) * PAUSE_MS_MAX)
  }

  const insert = 'insert into orders default values'
  const start = `select cardumen.start('bench', 'empty', '[{"id": 7, "total": 19.9}]', '{"delayMs": 3600000}')`
  context.progress.say('a bulk')
  await client.query(`${start} from generate_series(1, ${BULK})`)
  const bulkBeganMs = performance.now()
  await worker.internals.work.runs.committed.apply({ timeoutMs: Infinity })
  const bulkMs = performance.now() - bulkBeganMs

  // The worker's own commits would compete for the disk, as they do after any kind of start.
  await worker.close()
  const rounds = await interleave([BARE, 'start'], context.effort.rounds, context.progress, async (name) => {
    const commits: number[] = []
    const calls: number[] = []
    while (commits.length < TRANSACTIONS) {
      await client.query(`begin; ${insert}`)
      const beforeMs = performance.now()
      if (name !== BARE) await client.query(start)
      const calledMs = performance.now()
      await client.query('commit')
      calls.push(calledMs - beforeMs)
      commits.push(performance.now() - calledMs)
    }
    return { callMs: median(calls), commitMs: median(commits) }
  })

  const rows: Row[] = [
    {
      what: 'from the commit of a start in SQL to its first step, median',
      value: median(times),
      unit: 'ms',
      bound: { atMost: 400, goal: 250 },
    },
    figure(rounds, 'start', { what: 'the call, median', unit: 'ms', value: ({ callMs }) => callMs }),
    figure(rounds, 'start', {
      what: 'the commit after it, without a worker, median',
      unit: 'ms',
      value: ({ commitMs }) => commitMs,
      floor: BARE,
    }),
    {
      what: 'starts of one statement that become runs',
      value: (1_000 * BULK) / bulkMs,
      unit: '/s',
    },
  ]
  return { rows, skipped: [], raw: { times } }
}
