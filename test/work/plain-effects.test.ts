/** A write or a lock outside of a body is refused if a replay could repeat it, and otherwise works. */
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

const take = (): Promise<void> => step('take', () => undefined)

/** The message with which a job of these acts fails, if it does. Each job has attempts to spare. */
async function failureOf({ add }: JobBed, ...acts: (() => unknown)[]): Promise<string | undefined> {
  const run = await add('actor', { attempts: 3 }, async () => {
    for (const act of acts) await act()
  })
  return await run.result().then(
    () => undefined,
    (error: Error) => error.message,
  )
}

it('a write works in a body and in a job without steps, and never twice around steps', () =>
  withJobs(async (bed) => {
    await bed.system.serve(Counter, { add: () => undefined })
    await bed.add('peer', { key: 'peer', delayMs: 3_600_000 })
    for (const [name, each] of Object.entries({ ...withKeys, ...others }))
      for (const options of name in withKeys && name !== 'object.add' ? [{}, { key: 'k' }] : [{}]) {
        let count = 0
        const write = (): Promise<number> => each(bed, options).then(() => count++)
        assert.equal(await failureOf(bed, write), undefined)
        assert.equal(await failureOf(bed, () => step('write', write), take), undefined)
        assert.match(String(await failureOf(bed, write, take)), new RegExp(`"take" was refused.* ${name} before`))
        for (const acts of [[write], [write, take], [() => void write(), () => step.sleep('rest', 1_000)]])
          assert.match(String(await failureOf(bed, take, ...acts)), new RegExp(`${name} outside of a step was refused`))
        assert.equal(count, 3)
      }
  }))

it('the call of an object with a key happens once between steps', () =>
  withJobs(async (bed) => {
    let count = 0
    await bed.system.serve(Counter, { add: () => void count++ })
    const add = (): Promise<unknown> => bed.system.open(Counter, '/counter').add(1, { key: 'k' })
    assert.equal(await failureOf(bed, add, take, () => step.sleep('rest', 1_000)), undefined)
    assert.equal(count, 1)
  }))

it('a refused write that the function has swallowed is its problem', () =>
  withJobs(async ({ add, system }) => {
    const run = await add('a', {}, () => take().then(() => system.publish(topic, 1).catch(() => undefined)))
    await run.result()
    assert.match(String((await run.describe()).problem), /system.publish outside of a step was refused/)
  }))

it('a lock works in a body, between steps and in a job without steps, but not across a step', () =>
  withJobs(async (bed) => {
    const { system, work } = bed
    const waits = [
      take,
      () => step.sleep('rest', 1_000),
      () => step.receive('never', z.int()),
      () => step.call('child', work.job, 'child'),
      () => step.map('each', [1], () => undefined),
      () => step.all('both', { one: take }),
    ]
    for (const lock of [system.lock('/lock'), system.semaphore('/semaphore', 1)]) {
      const briefly = async (): Promise<void> => (await lock.holdAsync()).release()
      assert.equal(await failureOf(bed, briefly, () => step('hold', briefly), briefly, take, briefly), undefined)
      for (const wait of waits)
        for (const method of ['holdAsync', 'acquireAsync'] as const) {
          assert.match(String(await failureOf(bed, () => lock[method](), wait)), /refused, since its function holds/)
          await using _ = await lock.holdAsync({ timeoutMs: 5_000 })
        }
      assert.match(String(await failureOf(bed, () => Promise.all([take(), briefly()]))), /while its step "take"/)
    }
    assert.match(String(await failureOf(bed, () => system.lead('/leader', {}, take))), /leadership of \/leader/)
    assert.equal(await failureOf(bed, () => system.lead('/leader', {}, () => undefined), take), undefined)
  }))

it('code can ask whether it is in a run', () =>
  withJobs(async ({ add }) => {
    const run = await add('a', {}, async () => [step.within, await step('look', () => step.within)])
    assert.deepEqual([await run.result(), step.within], [['function', 'step'], undefined])
  }))
