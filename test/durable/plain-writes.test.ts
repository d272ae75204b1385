/** A write of Cardumen that a replay would repeat is reported by its name, and no other is. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { defineService, defineTopic, step } from '../../src/cardumen.ts'
import { type JobBed, withJobs } from '../support/job-bed.ts'

const topic = defineTopic('news', z.int())
const Counter = defineService('counter', { add: { input: z.int() } }, { state: z.object({}) })
type Write = (bed: JobBed, options: { key?: string }) => Promise<unknown>

const withKeys: Record<string, Write> = {
  'job.start': ({ add }, options) => add('child', { ...options, queue: `/queues/${options.key}` }),
  'run.send': ({ system }, options) => system.runs.get('peer').send('n', 1, options),
  'system.publish': ({ system }, { key }) => system.publish(topic, 1, key === undefined ? {} : { id: key }),
  'object.add': ({ system }, options) => system.open(Counter, '/counter').add(1, options),
}
const others: Record<string, Write> = {
  'run.cancel': ({ system }) => system.runs.get('peer').cancel(),
  'queue.resume': ({ queue }) => queue.resume(),
  'tuples.out': ({ system }) => system.tuples('/tuples', z.object({})).out({}),
  'event.set': ({ system }) => system.event('/event').set(),
}

it('a write is reported before and between steps, unless it has a key', (test) =>
  withJobs(async (bed) => {
    const { mock } = test.mock.method(process, 'emitWarning', () => undefined)
    await bed.system.serve(Counter, { add: () => undefined })
    await bed.add('peer', { key: 'peer', delayMs: 3_600_000 })
    const take = (): Promise<void> => step('take', () => undefined)
    const problemOf = async (...acts: (() => unknown)[]): Promise<string | undefined> => {
      const run = await bed.add('writer', {}, async () => {
        for (const act of acts) await act()
      })
      await run.result()
      return (await run.describe()).problem
    }
    for (const [name, each] of Object.entries({ ...withKeys, ...others })) {
      const write = async (): Promise<void> => void (await each(bed, {}))
      const report = new RegExp(`calls ${name} outside of a step`)
      assert.equal(await problemOf(write), undefined)
      assert.equal(await problemOf(() => step('write', write), take, write), undefined)
      if (name in withKeys) assert.equal(await problemOf(() => each(bed, { key: 'k' }), take), undefined)
      assert.match(String(await problemOf(write, take)), report)
      assert.match(String(await problemOf(take, write, take)), report)
      assert.equal(mock.calls.filter((call) => report.test(String(call.arguments[0]))).length, 1)
    }
  }))

it('code can ask whether it is in a run', () =>
  withJobs(async ({ add }) => {
    const run = await add('a', {}, async () => [step.within, await step('look', () => step.within)])
    assert.deepEqual([await run.result(), step.within], [['function', 'step'], undefined])
  }))
