/** Bad jobs beside healthy ones on a real thread. The scenario `neighbours` has the faults that a simulation can show. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { type CardumenError, join } from '../../src/cardumen.ts'
import { firstCaseOnly, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import type * as Jobs from './fixtures/bad-neighbours.ts'

async function oneThread(memoryMegabytesMax = 1_024) {
  const owned = new AsyncDisposableStack()
  const folder = owned.use(temporaryFolder()).path
  const system = await join({ home: folder })
  owned.defer(() => system.close({ timeoutMs: 0 }))
  await system.offerRun({ threads: 1, memoryMegabytesMax })
  const open = (gate: string): void => writeFileSync(joinPath(folder, gate), '')
  open('notes')
  const count = (text: string): number => readFileSync(joinPath(folder, 'notes'), 'utf8').split(`${text}\n`).length - 1
  const url = import.meta.resolve('./fixtures/bad-neighbours.ts')
  return {
    folder,
    open,
    count,
    jobs: system.import<typeof Jobs>(url),
    idempotent: system.import<typeof Jobs>(url, { idempotent: true }),
    begun: (text: string) => until(() => count(text) > 0, text),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

type Bed = Awaited<ReturnType<typeof oneThread>>

/** Lets `harm` happen beside a `once` step and a plain call, neither of which may notice. */
async function besideOthers(harm: (bed: Bed) => Promise<unknown>): Promise<void> {
  await using bed = await oneThread()
  const payment = await bed.jobs.pay.start(bed.folder)
  const results = Promise.all([payment.result(), bed.jobs.healthy(bed.folder, 'call')])
  await Promise.all([bed.begun('pay'), bed.begun('call')])
  await harm(bed)
  bed.open('go')
  assert.deepEqual(await results, ['pay', 'call'])
  assert.deepEqual([bed.count('pay'), bed.count('call')], [1, 1])
}

describe('an error that nothing catches', () => {
  const effort = firstCaseOnly()
  for (const [fault, message] of [
    ['rejection', /A promise was rejected and not handled: planted/],
    ['timer', /An exception was not caught: planted/],
    ['emitter', /An exception was not caught: ENOENT/],
  ] as const) {
    it(`fails only the attempt that it came from (${fault})`, effort(), () =>
      besideOthers(async ({ jobs }) => assert.equal(await (await jobs.commitInFirstAttempt.start(fault)).result(), 2)),
    )

    it(`fails only the plain call that it came from (${fault})`, slow, () =>
      besideOthers(({ jobs }) => assert.rejects(jobs.commit(fault), { code: 'handler-failed', message })),
    )

    it(`fails only the job that it came from, after its attempts (${fault})`, slow, () =>
      besideOthers(async ({ jobs }) => {
        const job = await jobs.commit.with({ attempts: 2, queue: '/queues/bad' }).start(fault)
        await assert.rejects(job.result(), { code: 'handler-failed', message })
      }),
    )
  }

  it('fails a run that was kept warm', slow, () =>
    besideOthers(async ({ jobs }) => {
      await assert.rejects((await jobs.commitAfterSleep.start('timer')).result(), { message: /not caught: planted/ })
    }),
  )

  for (const fault of ['rejection', 'exit'] as const)
    it(`is printed if its job has ended (${fault})`, slow, ({ mock }) =>
      besideOthers(async ({ jobs }) => {
        const write = mock.method(process.stderr, 'write', () => true)
        assert.equal(await jobs.commitAfterEnd(fault), 'ended')
        await until(() => write.mock.callCount() > 0, 'the report')
        assert.match(String(write.mock.calls[0]?.arguments[0]), /outside of its jobs:\n.*(planted|process\.exit)/)
      }),
    )
})

it('process.exit ends only the job that calls it', slow, () =>
  besideOthers(({ jobs }) => assert.rejects(jobs.commit('exit'), { code: 'worker-exited', message: /code 3/ })),
)

for (const how of ['loop', 'child process'] as const)
  it(`a job that blocks its thread keeps it, and its neighbour finishes elsewhere (${how})`, slow, async () => {
    await using bed = await oneThread()
    const neighbour = await bed.jobs.healthy.start(bed.folder, 'run')
    const payment = await bed.jobs.pay.start(bed.folder)
    await Promise.all([bed.begun('run'), bed.begun('pay')])
    const blocker = await bed.jobs.block.start(bed.folder, how)
    await bed.begun('block')
    bed.open('go')
    assert.deepEqual(await Promise.all([neighbour.result(), bed.jobs.healthy(bed.folder, 'call')]), ['run', 'call'])
    assert.equal(await payment.result(), 'pay')
    bed.open('free')
    assert.equal(await blocker.result(), 'computed')
    assert.deepEqual(['block', 'pay', 'call'].map(bed.count), [1, 1, 1])
  })

it('a memory hog cuts off no `once` step, not even one of its own function', slow, async () => {
  await using bed = await oneThread(128)
  const payment = await bed.jobs.pay.start(bed.folder)
  await bed.begun('pay')
  await assert.rejects(bed.jobs.hog(), { code: 'worker-exited', message: /out of memory/ })
  const hog = await bed.jobs.pay.start(bed.folder, true)
  await assert.rejects(hog.result(), { message: /was cut off/ })
  bed.open('go')
  assert.deepEqual([await payment.result(), bed.count('pay')], ['pay', 1])
})

it('an idempotent call outlives a memory hog that is repeated with it', slow, async () => {
  await using bed = await oneThread(128)
  const call = bed.idempotent.healthy(bed.folder, 'call')
  await bed.begun('call')
  await assert.rejects(bed.idempotent.hog(), ({ message }: CardumenError) => message.includes('out of memory'))
  bed.open('go')
  assert.equal(await call, 'call')
  assert.equal(bed.count('call'), 2)
})
