/** Jobs with an allocation policy, in a simulated system: m1 and m2 call, and m3 and m4 have one thread each. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough, notQuick, slow } from '../../../test/support/effort.ts'
import { signalSource } from '../../base/signal.ts'
import { simulate, type World } from '../../simulate.ts'
import { allocations } from './allocator.ts'
import type { RemoteCallOptions } from './remote-module.ts'

/** Works for this long, and returns the name of the member that did. */
type Work = (ms: number, options?: RemoteCallOptions, caller?: string) => Promise<string>

function inSystem(direct: (work: Work, world: World, begun: number[]) => Promise<void>) {
  const begun: number[] = []
  return simulate(
    {
      members: 4,
      seeds: isThorough ? 4 : 1,
      shrink: false,
      program: async (system, { name }) => void (name > 'm2' && (await system.offerRun({ threads: 1 }))),
      modules: {
        'work.ts': ({ clock, name }) => ({
          work(ms: number) {
            begun.push(ms)
            return new Promise((resolve) => clock.after(ms, () => resolve(name.slice(0, 2))))
          },
        }),
      },
    },
    async (world) => {
      const work: Work = (ms, options = {}, caller = 'm1') =>
        world.on(caller, (system) => system.import<{ work(ms: number): string }>('/work.ts').work.with(options)(ms))
      await world.sleep(100)
      await work(1, { on: 'm3' })
      begun.length = 0
      await direct(work, world, begun)
    },
  ).then(() => undefined)
}

const central = { allocation: 'central' } as const

describe('the allocation of jobs', () => {
  it('central: no job is sent to a member that is busy with a long one', slow, () =>
    inSystem(async (work, world) => {
      const long = work(5_000, central)
      await world.sleep(1)
      const short = await Promise.all(Array.from({ length: 5 }, () => work(10, central)))
      assert.ok(!short.includes(await long))
    }),
  )

  it('central: a job that times out or is cancelled while it is held never runs', notQuick, () =>
    inSystem(async (work, world, begun) => {
      const busy = [work(1_000, central), work(1_000, central)]
      await world.sleep(10)
      const source = signalSource()
      const cancelled = work(2, { ...central, signal: source.signal })
      await assert.rejects(work(1, { ...central, timeoutMs: 50 }), { code: 'timed-out', executed: 'no' })
      source.abort()
      await assert.rejects(cancelled, { code: 'cancelled', executed: 'no' })
      await assert.rejects(work(2, { ...central, signal: source.signal }), { code: 'cancelled', executed: 'no' })
      await Promise.all([...busy, work(3, central)])
      assert.deepEqual(begun, [1_000, 1_000, 3])
    }),
  )

  it('central: a member that has never answered gets no job while another works', notQuick, () =>
    inSystem(async (work, world) => {
      world.pause('m3')
      await work(1, { on: 'm4' }, 'm2')
      const results = [1, 2, 3].map(() => work(10, { ...central, timeoutMs: 1_000 }, 'm2'))
      assert.deepEqual(await Promise.all(results), ['m4', 'm4', 'm4'])
    }),
  )

  it('bidding: a job avoids the member that another caller has just loaded', notQuick, () =>
    inSystem(async (work, world) => {
      const other = work(1_000, { on: 'm3' }, 'm2')
      await world.sleep(200)
      assert.equal(await work(1, { allocation: 'bidding' }), 'm4')
      await other
    }),
  )

  for (const allocation of allocations) {
    for (const fault of ['crash', 'pause'] as const)
      it(`${allocation}: all jobs finish after the ${fault} of a member`, fault === 'crash' ? notQuick : slow, () =>
        inSystem(async (work, world) => {
          const results = Array.from({ length: 6 }, () => work(100, { allocation, idempotent: true }))
          await world.sleep(world.seed % 2 === 0 ? 50 : 0)
          world[fault]('m3')
          assert.deepEqual(new Set(await Promise.all(results)), new Set(['m4']))
        }),
      )

    it(`${allocation}: jobs that are held fail when their caller leaves`, notQuick, () =>
      inSystem(async (work, world) => {
        const results = Promise.allSettled(Array.from({ length: 4 }, () => work(200_000, { allocation })))
        await world.on('m1', (system) => system.close())
        for (const result of await results) assert.equal(result.status, 'rejected')
        assert.ok(world.nowMs < 200_000)
      }),
    )
  }

  it('refuses a policy that does not exist', () =>
    inSystem((work) => assert.rejects(work(1, { allocation: 'best' as never }), /best; it must be central or bidding/)))
})
