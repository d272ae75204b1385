/** A worker or the thin clients of `lock.ts`, from the sources of one release. */
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { answer, childArgument } from '../harness/answer.ts'
import { percentile, sorted } from '../harness/statistics.ts'

const CLIENTS = 16
const QUEUES = 4
const SLOTS = 20
const INPUT = 'x'.repeat(1_000)

const { tree, engine } = childArgument<{ tree: string; engine: string }>()
const load = (entry: string): Promise<unknown> => import(pathToFileURL(`${tree}/src/${entry}.ts`).href)
const { defineWork, join } = (await load('cardumen')) as typeof import('../../src/cardumen.ts')
const work = defineWork('fleet', { job: (_input: string) => delay(20 + Math.random() * 60) })
const stack = new AsyncDisposableStack()

type Starter = () => Promise<{ result(): Promise<unknown> }>
const starters: Starter[] = []

const methods = {
  async serve(home: string): Promise<void> {
    await stack.use(await join({ engine, home })).serve(work, { concurrency: SLOTS })
  },
  async connect(_: null): Promise<void> {
    const { connect } = (await load('client')) as typeof import('../../src/client.ts')
    for (let index = 0; index < CLIENTS; index++) {
      const { job } = stack.use(connect({ engine })).open(work)
      starters.push(() => job.with({ queue: `/queues/q${index % QUEUES}` }).start(INPUT))
    }
    await Promise.all(starters.map((start) => start()))
  },
  /** Starts the jobs at random moments, and waits for the last of each queue. Returns the median time of a start. */
  async submit({ jobs, durationMs }: { jobs: number; durationMs: number }): Promise<number> {
    const momentsMs = Float64Array.from({ length: jobs }, () => Math.random() * durationMs).sort()
    const startsMs: number[] = []
    const runs = await Promise.all(
      Array.from(momentsMs, async (ms, index) => {
        await delay(ms)
        const sentMs = performance.now()
        const run = await (starters[index % CLIENTS] as Starter)()
        startsMs.push(performance.now() - sentMs)
        return run
      }),
    )
    await Promise.all(runs.slice(-QUEUES).map((run) => run.result()))
    return percentile(sorted(startsMs), 0.5)
  },
}

export type LockMethods = typeof methods

answer(methods, () => stack.disposeAsync())
