/**
 * What one request costs between two members and the server. Round trips that follow each other are counted by their time,
 * with a delay that is far longer than all other work.
 */
import { randomBytes } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { defineService, defineWork, join, step } from '../../src/cardumen.ts'
import { PostgresProxy } from '../../test/support/postgres-proxy.ts'
import { median } from '../harness/statistics.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped, startServer } from './server.ts'

const ROUND_TRIP_MS = 100
const WARM_UPS = 20
const SAMPLES = 5
const STEPS_COUNTED = 40

const now = (): number => performance.now()
const Counter = defineService(
  'counter',
  { add: { output: z.number() } },
  { state: z.object({ count: z.number().default(0) }) },
)

async function empty(): Promise<void> {}

const definition = defineWork('trips', {
  empty,
  async receive() {
    await step.receive('go', z.unknown())
    return await step('after', now)
  },
  async call() {
    const beforeMs = await step('before', now)
    await step.call('child', empty)
    return (await step('after', now)) - beforeMs
  },
  async count(_argument: Uint8Array, steps: number) {
    for (let index = 0; index < steps; index++) await step('next', () => index)
  },
})

export async function measureTrips(context: Context): Promise<SuiteResult> {
  await using server = await startServer(context)
  if (server === undefined) return skipped
  using proxy = await PostgresProxy.start(server.port)
  const engine = `${server.newSystem(proxy.port)}&sslmode=disable`
  await using worker = await join({ home: mkdtempSync(`${context.folder}/m`), engine })
  await worker.serve(definition)
  await worker.serve(Counter, { add: (_, { state }) => ++state.count })
  await using caller = await join({ home: mkdtempSync(`${context.folder}/m`), engine })
  const work = caller.open(definition)

  const tripsOf = async (what: string, bound: Bound, measureMs: () => Promise<number>): Promise<Row> => {
    context.progress.say(what)
    for (let count = 0; count < WARM_UPS; count++) await measureMs()
    proxy.delayMs = ROUND_TRIP_MS
    const times: number[] = []
    while (times.length < SAMPLES) {
      times.push(await measureMs())
      await delay(3 * ROUND_TRIP_MS)
    }
    proxy.delayMs = 0
    return { what, value: Math.floor(median(times) / ROUND_TRIP_MS), unit: '', bound }
  }
  const bytesOfRun = async (argumentBytes: number, steps: number): Promise<number> => {
    const before = proxy.bytes
    await (await work.count.start(randomBytes(argumentBytes), steps)).result()
    return proxy.bytes - before
  }
  const bytesOfSteps = async (argumentBytes: number): Promise<number> =>
    (await bytesOfRun(argumentBytes, 5 + STEPS_COUNTED)) - (await bytesOfRun(argumentBytes, 5))

  const rows: Row[] = [
    await tripsOf('sequential round trips from a message to the next step', { atMost: 3 }, async () => {
      const run = await work.receive.start()
      while ((await run.describe()).state !== 'waiting') await delay(1)
      const sentAtMs = now()
      await run.send('go')
      return (await run.result()) - sentAtMs
    }),
    await tripsOf('the same for a call of an empty child', { atMost: 5 }, async () =>
      (await work.call.start()).result(),
    ),
    await tripsOf('the same for the first change of a new object', { atMost: 5, goal: 4 }, async () => {
      const beforeMs = now()
      await caller.open(Counter, `/counters/${beforeMs}`).add()
      return now() - beforeMs
    }),
    {
      what: 'bytes moved by a step after an argument of 50 KB, against 100 B',
      value: (await bytesOfSteps(50_000)) / (await bytesOfSteps(100)),
      unit: 'x',
      bound: { atMost: 1.2 },
    },
  ]
  return { rows, skipped: [], raw: {} }
}
