/** Garbage that survives V8's young collections is copied twice and makes the heap grow, which slows every short job. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { decode, encode } from '../../src/base/codec/codec.ts'
import { defineWork, join } from '../../src/cardumen.ts'
import type { ReplayEnd } from '../../src/work/model/journal.ts'
import { executionOf } from '../../src/work/replay/first-call.ts'
import type { StepContext } from '../../src/work/replay/step.ts'
import { hostClock } from '../../src/os/host-clock.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

// After other tests of this process, V8 may allocate executions in the old generation at once.
setFlagsFromString('--no-allocation-site-pretenuring')
setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as (options: { type: 'minor' | 'major' }) => void

/** Executes a function of one step, or without a body the first call of a job. The execution refers to about 80 KB. */
async function execute(body?: (context: StepContext) => unknown): Promise<unknown> {
  const ballast = Array.from({ length: 10_000 }, () => 'name')
  const { promise, resolve } = Promise.withResolvers<ReplayEnd>()
  const history = { key: 'k', input: encode([]), journal: [], inbox: [], code: 'same' as const, valueBytesMax: 100 }
  const replayer = executionOf(
    { ...history, isUntouched: body === undefined },
    {
      clock: hostClock,
      system: undefined as never,
      exportNameOf: () => ballast[0],
      exportNamed: () => undefined,
      send() {},
      abortJob() {},
      onEnd: resolve,
    },
  )
  replayer.start(() => body && replayer.step('only', body))
  const end = await promise
  assert.equal(end.kind, 'done')
  return decode(end.value)
}

describe('an execution', () => {
  for (const [kind, body] of Object.entries({ 'with a step': () => 1, 'without steps': undefined }))
    it(`${kind} is freed by the first young collection after its end`, async () => {
      const usedAfter = async (count: number): Promise<number> => {
        for (let done = 0; done < count; done++) await execute(body)
        collect({ type: 'minor' })
        return process.memoryUsage().heapUsed
      }
      const before = await usedAfter(2)
      const keptBytes = (await usedAfter(30)) - before
      assert.ok(keptBytes < 1_200_000, `${keptBytes} bytes were kept`)
    })

  it('gives a step a context that can be wrapped or extended', async () => {
    const result = await execute((context) =>
      [new Proxy(context, {}), Object.create(context) as StepContext].map(({ signal }) => signal === context.signal),
    )
    assert.deepEqual(result, [true, true])
  })

  it('gives a step a context that can be copied, with one signal', async () => {
    const result = await execute((context) => {
      const { signal, ...rest } = { ...context }
      return [signal instanceof AbortSignal && signal === context.signal, rest]
    })
    assert.deepEqual(result, [true, { key: 'k/only', attempt: 1 }])
  })
})

describe('a worker on PostgreSQL', needsPostgres, () => {
  it('frees the rows and statements of its jobs in young collections', async () => {
    await using server = await TestPostgres.start()
    await using system = await join({ home: `${server.folder}/home`, engine: server.newSystem() })
    const work = defineWork('mail', { send: (text: string) => text.length })
    await system.serve(work)
    const send = system.open(work).send.with({ queue: '/queues/mail' })
    const bufferBytesAfter = async (rounds: number): Promise<number> => {
      for (let round = 0; round < rounds; round++) {
        await Promise.all(Array.from({ length: 10 }, async () => (await send.start('x'.repeat(1_500))).result()))
        collect({ type: 'minor' })
      }
      // Buffers are freed in the background, at the latest when the next collection begins.
      collect({ type: 'minor' })
      return process.memoryUsage().arrayBuffers
    }
    await bufferBytesAfter(3)
    collect({ type: 'major' })
    const before = await bufferBytesAfter(1)
    const keptBytes = (await bufferBytesAfter(20)) - before
    assert.ok(keptBytes < 700_000, `${keptBytes} bytes were kept`)
  })
})
