/** A guess that code is still working never costs a slot, and code that was working still goes on. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { defineWork, join, type RunHandle } from '../../../src/cardumen.ts'
import { readRun } from '../../../src/work/runs/state/rows.ts'
import { slow } from '../../support/effort.ts'
import { eventually } from '../../support/eventually.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import * as functions from './fixtures/parked.ts'

const work = defineWork('parked', { ...functions })

function reaches(run: Pick<RunHandle, 'describe'>, state: string): Promise<void> {
  return eventually(async () => assert.equal((await run.describe()).state, state))
}

/** A server that answers when the test says so. */
async function heldServer(test: TestContext) {
  const responses: ServerResponse[] = []
  const server = createServer((_, response) => responses.push(response)).listen(0, '127.0.0.1')
  test.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const answer = async (index: number): Promise<void> => {
    await eventually(() => assert.ok(responses[index]))
    responses[index]?.end()
  }
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, responses, answer }
}

async function openBed(route: 'work' | 'module') {
  const stack = new AsyncDisposableStack()
  const home = stack.use(temporaryFolder()).path
  const system = stack.use(await join({ home }))
  if (route === 'work') await system.serve(work, { concurrency: 1 })
  else await system.offerRun({ threads: 1 })
  const moduleUrl = new URL('./fixtures/parked.ts', import.meta.url)
  const jobs = route === 'work' ? system.open(work) : system.import<typeof functions>(moduleUrl)
  const queue = system.queue('/queues/parked', { concurrency: 1 })
  return Object.assign(stack, { home, system, jobs, queue })
}

for (const route of ['work', 'module'] as const)
  describe(`a waiting job of a ${route}`, route === 'work' ? {} : slow, () => {
    it('gives up its slot beside a timer, and still gets its message, cancellation or deadline', async () => {
      await using bed = await openBed(route)
      const job = bed.jobs.besideTimer.with({ queue: bed.queue })
      const [sent, cancelled] = [await job.start(55_000), await job.start(55_000)]
      await (await bed.jobs.quick.with({ queue: bed.queue }).start()).result({ timeoutMs: 30_000 })
      await sent.send('go', 'paid')
      assert.equal(await sent.result(), 'paid')
      await cancelled.cancel()
      await assert.rejects(cancelled.result(), { code: 'cancelled' })
      const late = await job.with({ deadlineMs: 100 }).start(55_000)
      await assert.rejects(late.result(), { code: 'timed-out' })
    })

    it('does not wake after a timer that it has not awaited', slow, async () => {
      await using bed = await openBed(route)
      const { key } = await bed.jobs.besideTimer.start(200)
      await eventually(async () => {
        const state = (await readRun(bed.system.internals.member.engine, key))?.row.state
        assert.ok(state?.kind === 'waiting' && state.wakeAtMs === undefined)
      })
    })

    it('needs its queue again to go on, and does not repeat the await', slow, async (test) => {
      await using bed = await openBed(route)
      const server = await heldServer(test)
      const run = await bed.jobs.besideFetch.with({ queue: bed.queue }).start(server.url)
      await reaches(run, 'waiting')
      await bed.queue.pause()
      await server.answer(0)
      await reaches(run, 'ready')
      await bed.queue.resume()
      assert.deepEqual([await run.result(), server.responses.length], ['answered', 1])
      assert.partialDeepStrictEqual(await Array.fromAsync(run.logs()), [{ text: 'fetched' }])
    })
  })

describe('an await beside a wait finishes', slow, () => {
  it('on another worker if its own leaves', async (test) => {
    await using bed = await openBed('work')
    const server = await heldServer(test)
    const run = await bed.jobs.besideFetch.start(server.url)
    await reaches(run, 'waiting')
    await using other = await join({ home: bed.home })
    await other.serve(work)
    await bed.system.close()
    await server.answer(1)
    assert.equal(await other.runs.get(run.key).result({ timeoutMs: 30_000 }), 'answered')
  })

  it('while shorter sleeps move its run between workers', async () => {
    await using bed = await openBed('work')
    await using other = await join({ home: bed.home })
    await other.serve(work, { concurrency: 1 })
    const results = await Promise.all(Array.from({ length: 6 }, () => bed.jobs.besideHeartbeat()))
    assert.deepEqual(new Set(results), new Set(['answered']))
  })
})
