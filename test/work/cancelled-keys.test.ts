/** A run that is being cancelled absorbs nothing, and attempts and retries reach children. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, step, type Work } from 'cardumen'
import { checkCrashes, testRun } from 'cardumen/testing'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { z } from 'zod'
import type { System } from '../../src/system/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'

const ignore = (): void => undefined
const key = 'post'

function play(work: Work, test: (system: System) => Promise<void>): Promise<void> {
  return playOnHosts(
    async (world) => {
      await world.on('m1', (system) => system.serve(work))
      await world.on('m2', test)
    },
    { members: 2, hosts: 2 },
  )
}

describe('a run that is being cancelled', () => {
  const work = defineWork('posts', {
    async publish(_id: number, cleanupMs: number, needsAnswer = false) {
      try {
        await step.receive('go', z.unknown())
      } finally {
        await step.cleanup(async () => {
          await step.sleep('tidy', cleanupMs)
          if (needsAnswer) await step.receive('answer', z.unknown())
        })
      }
    },
  })
  const starts = {
    any: { replace: 'any' },
    ended: { replace: 'ended', onConflict: 'use-existing' },
    failed: { replace: ['pending', 'failed'], onConflict: 'use-existing', queue: '/queues/posts' },
    message: { message: { name: 'note', value: 1 } },
  } as const

  it('absorbs no start or message, in any order', () => {
    const action = fc.constantFrom('any', 'ended', 'failed', 'message', 'send')
    const orders = fc.array(fc.tuple(action, fc.boolean(), fc.constantFrom(0, 5, 300, 1_000)), { minLength: 12 })
    return fc.assert(
      fc.property(orders, (order) =>
        play(work, async (system) => {
          const { publish } = system.open(work)
          const run = await publish.with({ key }).start(-1, 1_000)
          let isLive = true
          for (const [id, [name, cancels, pauseMs]] of order.entries()) {
            if (cancels) isLive = !(await run.cancel())
            await system.sleep(pauseMs)
            if (name === 'send') {
              await (isLive ? run.send('note') : assert.rejects(run.send('note'), { code: 'run-ended' }))
              continue
            }
            const { isNew } = await publish.with({ key, ...starts[name] }).start(id, 1_000)
            assert.ok(isNew || (isLive && name !== 'any'))
            const { state, isCancelling } = await run.describe()
            assert.ok(state !== 'cancelled' && !isCancelling)
            isLive = true
          }
        }),
      ),
      { numRuns: isThorough ? 8 : 3 },
    )
  })

  it('answers a repeated start, refuses another, and gives its cleanup a message', () =>
    play(work, async (system) => {
      const { publish } = system.open(work)
      for (const cleanupMs of [1_000, 9_000]) {
        const run = await publish.with({ key, replace: 'ended' }).start(1, cleanupMs, true)
        await system.sleep(500)
        await run.cancel()
        assert.equal((await publish.with({ key }).start(1, cleanupMs, true)).isNew, false)
        await assert.rejects(publish.with({ key, onConflict: 'use-existing' }).start(2, 0), { code: 'run-exists' })
        await assert.rejects(publish.with({ key, replace: 'any', timeoutMs: 300 }).start(2, 0), { hint: /cleaning up/ })
        await run.send('answer')
        await assert.rejects(run.result(), { code: 'cancelled' })
      }
    }))

  it('reports a message that a long cleanup leaves unread', () =>
    play(work, async (system) => {
      const run = await system.open(work).publish.start(1, 9_000)
      await system.sleep(500)
      await run.cancel()
      await run.send('note')
      await run.result().catch(ignore)
      assert.match((await run.describe()).problem ?? '', /"note"/)
    }))

  it('yields to the last start after its deadline, and holds up no other job', () =>
    play(work, async (system) => {
      const publish = system.open(work).publish.with({ queue: '/queues/posts' })
      const run = await publish.with({ key, deadlineMs: 1_000 }).start(0, 5_000)
      await system.sleep(1_500)
      const waiting = [1, 2, 3].map((id) => publish.with({ key, replace: id === 1 ? 'failed' : 'any' }).start(id, 100))
      await publish.start(4, 0)
      assert.ok((await run.describe()).isCancelling)
      await Promise.all(waiting)
      assert.equal((await publish.with({ key }).start(3, 100)).isNew, false)
    }))
})

describe('children', () => {
  it('are all repeated by one retry, in whichever order they have failed', () => {
    const pages = fc.array(fc.constantFrom(0, 1, 200, 900), { minLength: 2, maxLength: 3 })
    const sites = fc.array(pages, { minLength: 2, maxLength: 3 })
    return fc.assert(
      fc.property(sites, (delays) => {
        let isDown = true
        let loads = 0
        const work = defineWork('crawler', {
          page: (ms: number) =>
            step.sleep('wait', ms).then(() => step('load', () => (isDown ? assert.fail() : loads++))),
          site: (own: number[]): Promise<unknown> => Promise.all(own.map((ms) => step.call('page', work.page, ms))),
          crawl: (): Promise<unknown> => Promise.all(delays.map((own) => step.call('site', work.site, own))),
        })
        return play(work, async (system) => {
          const run = await system.open(work).crawl.start()
          await system.sleep(5_000)
          isDown = false
          assert.ok(await run.retry())
          await run.result()
          assert.equal(loads, delays.flat().length)
        })
      }),
      { numRuns: isThorough ? 5 : 3 },
    )
  })

  const logs = { nothing: 'bill done', undo: 'bill refund bill done', cleanup: 'bill refund failed' }
  for (const [kind, expected] of Object.entries(logs))
    for (const depth of [0, 1])
      it(`at depth ${depth} with ${kind} give "${expected}", on a worker and in a test`, async () => {
        const log: string[] = []
        const refund = () => log.push('refund')
        const work = defineWork('shop', {
          async invoice(below: number): Promise<void> {
            if (below > 0) return await step.call('inner', work.invoice, below - 1)
            await step('bill', () => log.push('bill'), kind === 'undo' ? { undo: refund } : {})
            await step
              .sleep('cool off', 6_000)
              .finally(() => kind === 'cleanup' && step.cleanup(() => step('refund', refund)))
          },
          order: (): Promise<unknown> =>
            step.all('order', {
              stock: () => step.sleep('wait', 1_000).then(() => step('stock', () => assert.ok(tries++ > 0))),
              bill: () => step.call('invoice', work.invoice, depth),
            }),
        })
        let tries = 0
        const check = async (run: { result(): Promise<unknown> }): Promise<void> => {
          const end = await run.result().then(
            () => 'done',
            () => 'failed',
          )
          assert.equal([...log.splice(0), end].join(' '), expected)
          tries = 0
        }
        await play(work, async (system) => check(await system.open(work).order.with({ attempts: 3 }).start()))
        await check(testRun(work.order, [], { attempts: 3 }))
      })
})

it('a test mocks an undo, and crashes around undos and cleanups', async () => {
  const effects = new Set<string>()
  const work = defineWork(
    'trips',
    {
      async book() {
        await step('hotel', () => 'room', { undo: (room) => effects.add(`free ${room}`) })
        await step('charge', () => 1, { undo: () => effects.add('real refund') })
        await step.sleep('wait', 1_000).finally(() => step.cleanup(() => step('tell', () => void effects.add('tell'))))
      },
    },
    { cleanups: 'declared' },
  )
  const { expected, repeated } = await checkCrashes(work.book, [], {
    steps: { 'charge.undo': () => void effects.add('mock refund') },
    beforeEach: () => effects.clear(),
    during: (run) => run.cancel(),
    observe: () => [...effects],
  })
  assert.deepEqual(expected.observed, ['tell', 'mock refund', 'free room'])
  assert.ok(repeated.includes('test/hotel.undo'))
})
