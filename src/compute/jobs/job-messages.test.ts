/** What a server answers for jobs whose results are large. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import type { JobReply } from '../../platform/workers.ts'
import { bodyBytesMax } from '../../kernel/calls/call-binding.ts'
import { HandClock } from '../../kernel/fixtures/hand-clock.ts'
import type { CallContext } from '../../kernel/service.ts'
import { signalSource } from '../../base/signal.ts'
import { decode } from '../../base/codec/codec.ts'
import { packParcels, parcel, unpackParcels } from '../../base/parcels.ts'
import { jobLabel } from '../interface.ts'
import { JobBatch } from './job-messages.ts'
import type { JobPool } from './job-pool.ts'
import type { PoolJob } from './pool-thread.ts'

/** The answers for jobs that are all done at once, with replies of these sizes. */
async function answersFor(sizesBytes: readonly number[]): Promise<readonly (readonly [id: number, label: number])[][]> {
  const replies: PoolJob['onReply'][] = []
  const submit: JobPool['submit'] = (_, onReply) => ({ id: replies.push(onReply) }) as PoolJob
  const pool = { submit } as JobPool
  const desk = { pool, clock: new HandClock(), load: () => parcel(0, jobLabel.load, new Uint8Array(8)) }
  const context = { signal: signalSource().signal, remainingMs: 1_000 } as CallContext
  const batch = new JobBatch(desk, packParcels(sizesBytes.map((_, id) => parcel(id, jobLabel.job))), context)
  for (const [index, sizeBytes] of sizesBytes.entries()) replies[index]?.('ok', new Uint8Array(sizeBytes))
  const answers: (readonly [number, number])[][] = []
  for await (const message of batch) {
    assert.ok(message.length <= bodyBytesMax)
    const jobs = unpackParcels(message).filter(({ label }) => label !== jobLabel.load)
    answers.push(jobs.map(({ id, label }) => [id, label]))
    for (const { label, content } of jobs) if (label === jobLabel.failed) assert.deepEqual(failureOf(content), tooLarge)
  }
  return answers
}

const tooLarge = ['too-large', 'yes']

function failureOf(reply: Uint8Array): readonly unknown[] {
  const [failed, failure] = decode(reply) as JobReply
  return failed === 1 ? [failure.code, failure.executed] : []
}

describe('the answers for several jobs', () => {
  it('go together where one message takes them', async () => {
    assert.deepEqual(await answersFor([5, 6]), [
      [
        [0, jobLabel.done],
        [1, jobLabel.done],
      ],
    ])
  })

  it('go one after the other where they are too large together', notQuick, async () => {
    const half = bodyBytesMax / 2
    assert.deepEqual(await answersFor([half, half]), [[[0, jobLabel.done]], [[1, jobLabel.done]]])
  })

  it('say of a result that no message takes that its job ran', async () => {
    assert.deepEqual(await answersFor([5, bodyBytesMax]), [
      [
        [0, jobLabel.done],
        [1, jobLabel.failed],
      ],
    ])
  })
})
