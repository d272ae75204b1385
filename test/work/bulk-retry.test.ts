/** Which jobs a bulk retry leaves out. `test/console/outage.test.ts` has the plain cases, on every interface. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type Queue, step } from '../../src/cardumen.ts'
import { receiptsBefore } from '../../src/work/runs/wait/inbox-messages.ts'
import { readPart } from '../../src/work/runs/state/run-parts.ts'
import { throwing, withJobs } from '../support/job-bed.ts'

async function leftOutOf(queue: Queue): Promise<string[]> {
  const leftOut: string[] = []
  await queue.retryFailed({
    unless: ['cancelled', 'forked'],
    onUnchanged: ({ key, reason }) => leftOut.push(`${key} ${reason}`),
  })
  return leftOut
}

type Branches = Record<'charge' | 'ship', () => Promise<unknown>>
const joins = {
  'Promise.all': ({ charge, ship }: Branches) => Promise.all([charge(), ship()]),
  'Promise.allSettled': async ({ charge, ship }: Branches) => {
    const [charged] = await Promise.allSettled([charge(), ship()])
    if (charged.status === 'rejected') throw charged.reason
  },
  'step.all': (branches: Branches) => step.all('both', branches),
}

for (const [name, join] of Object.entries(joins))
  it(`the cancelled sibling of a failed child continues only if its parent has cancelled it: ${name}`, () =>
    withJobs(async ({ system, work, queue, add, define }) => {
      const isByUser = name !== 'step.all'
      define('charge', throwing(new Error('Down.')))
      define('ship', () => step.sleep('pack', 2_000))
      const charge = () => step.call('charge', work.job, 'charge')
      const ship = () => step.with({ key: 'ship' }).call('ship', work.job, 'ship')
      const order = await add('order', { key: 'order' }, () => join({ charge, ship }))
      await system.sleep(500)
      if (isByUser) await system.runs.get('ship').cancel()
      await assert.rejects(order.result(), /Down/)
      assert.deepEqual(await leftOutOf(queue), isByUser ? ['order cancelled'] : [])
      await system.sleep(3_000)
      assert.equal((await system.runs.get('ship').describe()).state, isByUser ? 'cancelled' : 'done')
    }))

it('a cancelled child stays cancelled if its parent has failed outside of a step', () =>
  withJobs(async ({ system, work, queue, add, define }) => {
    define('ship', () => step.sleep('pack', 5_000))
    const check = async () => {
      await step.sleep('check', 500)
      throw new Error('Invalid.')
    }
    const ship = () => step.with({ key: 'ship' }).call('ship', work.job, 'ship')
    const order = await add('order', { key: 'order' }, () => Promise.all([check(), ship()]))
    await assert.rejects(order.result(), /Invalid/)
    await system.runs.get('ship').cancel()
    await assert.rejects(system.runs.get('ship').result(), { code: 'cancelled' })
    assert.deepEqual(await leftOutOf(queue), ['order cancelled'])
    assert.equal((await system.runs.get('ship').describe()).state, 'cancelled')
  }))

it('a fork that has failed to start does not keep its source from being retried', () =>
  withJobs(async ({ queue, add }) => {
    const charge = () => step('charge', throwing(new Error('Down.')))
    const jobs = [await add('a', { key: 'a' }, charge), await add('b', { key: 'b' }, charge)]
    for (const job of jobs) await assert.rejects(job.result())
    const forks = await Promise.allSettled(jobs.map((job) => job.fork('charge', { key: 'again' })))
    const forked = jobs[forks.findIndex(({ status }) => status === 'fulfilled')]
    assert.deepEqual(await leftOutOf(queue), [`${forked?.key} forked`])
  }))

it('a run that continues forgets the receipts of old messages, but not its forks', () =>
  withJobs(async ({ system, add }) => {
    const { engine } = system.internals.member
    const source = await add('source', { key: 'source' }, () => step.sleep('wait', 60_000))
    await system.sleep(500)
    await source.send('note', 1, { key: 'fork:sent' })
    await source.fork('wait')
    await source.send('note', 2, { key: 'recent' })
    const { version } = (await readPart(engine, 'source', 'sent/recent')) ?? assert.fail()
    assert.deepEqual(await receiptsBefore(engine, 'source', version), ['sent/fork:sent'])
  }))
