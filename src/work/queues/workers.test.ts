/** Workers with a concurrency in a simulated world. m3 only adds jobs. The scenario `workers` has the races. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { afterNextClaim } from '../../../test/support/stored-runs.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { signalSource } from '../../base/signal.ts'
import { executionsMax } from '../../platform/workers.ts'
import type { VirtualEngine } from '../../simulator/engine/virtual-engine.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { System } from '../../system/system.ts'
import type { RunHandle, StartOptions } from '../run-types.ts'
import { defineWork, type ServedWork, type ServeWorkOptions } from '../functions/interface.ts'
import { readQueueLevels } from './inspect.ts'

const queue = '/queues/q'
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

interface Bed {
  readonly world: World
  readonly system: System
  readonly begun: { label: unknown; member: string }[]
  readonly serve: (member: string, options?: ServeWorkOptions) => Promise<ServedWork>
  readonly add: (label: unknown, ms?: number, options?: StartOptions) => Promise<RunHandle>
  /** Runs so many quick jobs. */
  readonly burst: (count: number) => Promise<unknown>
}

function play(director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: Bed['begun'] = []
  const workOn = (world: World, system: System) =>
    defineWork('jobs', {
      async job(label: unknown, ms: number) {
        begun.push({ label, member: system.name })
        if (label === 'fatal') world.crash(system.name)
        await system.sleep(ms)
        if (label === 'bad') throw new Error('It fails.')
        return label
      },
    })
  return playOnHosts(
    (world) =>
      world.on('m3', (system) => {
        const { job } = system.open(workOn(world, system))
        const add: Bed['add'] = (label, ms = 1, options) => job.with({ queue, ...options }).start(label, ms)
        const serve: Bed['serve'] = (member, options) =>
          world.on(member, (own) => own.serve(workOn(world, own), options))
        const burst = (count: number) => Promise.all(range(count).map(async (n) => await (await add(n)).result()))
        return director({ world, system, begun, serve, add, burst })
      }),
    { members: 3 },
  )
}

describe('an empty queue', notQuick, () => {
  it('costs no watch of its own and no reads', (context) =>
    play(async ({ world, system, serve, add }) => {
      const { engine } = world.system('m1').internals.member
      const watch = context.mock.method(engine, 'watch').mock
      const list = context.mock.method(engine, 'list').mock
      await serve('m1')
      system.queue(queue, { concurrency: 1, ratePerGroup: { calls: 1, perMs: 100 } })
      await assert.rejects((await add('bad', 1, { group: 'a' })).result())
      await world.sleep(25_000)
      assert.deepEqual((await system.internals.member.engine.list('queue-rate/')).entries, [])
      list.resetCalls()
      await world.sleep(65_000)
      const prefixes = [...watch.calls, ...list.calls].map(({ arguments: [key] }) => key)
      assert.deepEqual(
        prefixes.filter((key) => /^queue.*\/./.test(key)),
        [],
      )
      await (await add('next')).result({ timeoutMs: 1_000 })
    }))

  it('keeps its rate and its pause, and ends a pause in time', () =>
    play(async ({ world, system, begun, serve, add }) => {
      await serve('m1')
      const rated = system.queue(queue, { rate: { calls: 1, perMs: 40_000 } })
      const [paused, timed] = [system.queue('/queues/paused'), system.queue('/queues/timed')]
      await Promise.all([add('first', 1, { queue: rated }), paused.pause(), timed.pause({ forMs: 20_000 })])
      await world.sleep(25_000)
      const [second] = await Promise.all([add('second'), add('paused', 1, { queue: paused })])
      await world.sleep(10_000)
      assert.equal(begun.length, 1)
      assert.equal((await timed.describe()).isPaused, false)
      await second.result({ timeoutMs: 10_000 })
    }))

  it('is sampled, and found after its destruction, behind queues of many pages', slow, () =>
    play(async ({ world, system, begun, serve, add }) => {
      const { member } = system.internals
      const { queues } = system.internals.work
      await serve('m1')
      const job = await add('bad')
      await assert.rejects(job.result())
      // These ids sort first.
      for (const id of range(6).map((n) => `!${n}`)) {
        await member.engine.put(`queues/${id}`, encodeRow({ path: id }))
        await Promise.all(
          range(id === '!0' ? 520 : 40).map((n) => member.engine.put(`queue/${id}/failed/${n}`, encodeRow({}))),
        )
      }
      const delayed = await add('delayed', 1, { delayMs: 600_000 })
      assert.deepEqual(
        (await readQueueLevels(member)).map(({ unfinished }) => unfinished),
        [0, 0, 0, 0, 0, 0, 1],
      )
      await delayed.cancel()
      await queues.remove(await queues.idOf(queue))
      await job.retry()
      await world.until(() => begun.length === 2, { withinMs: 45_000 })
      assert.equal(begun.length, 2)
    }),
  )
})

describe('a worker that starts runs without a queue', notQuick, () => {
  /** Starts long runs on these members in turn, and resolves to the number of runs that began elsewhere. */
  async function countMoved({ world, begun }: Bed, members: readonly string[], rounds: number): Promise<number> {
    const work = defineWork<{ job(label: string, ms: number): void }>('jobs')
    begun.length = 0
    for (const _ of range(rounds)) {
      for (const member of members) await world.on(member, (own) => own.open(work).job.start(member, 60_000))
      await world.sleep(20)
    }
    await world.until(() => begun.length === rounds * members.length, { withinMs: 5_000 })
    return begun.filter(({ label, member }) => label !== member).length
  }

  it('shares them with an idle worker', () =>
    play(async (bed) => {
      for (const member of ['m1', 'm2']) await bed.serve(member)
      // About half are left to a claim, for which both workers compete. So about ten move.
      assert.ok((await countMoved(bed, ['m1'], 40)) >= 5)
    }))

  it('keeps them while the other worker is about as busy', () =>
    play(async (bed) => {
      for (const member of ['m1', 'm2']) await bed.serve(member)
      await countMoved(bed, ['m1', 'm2'], 60)
      assert.equal(await countMoved(bed, ['m1', 'm2'], 20), 0)
    }))
})

it('a worker with two works sends no claims while a queue fills its share of the places', slow, (context) =>
  play(async ({ world, system, begun, serve, add }) => {
    const other = defineWork('other', { job: () => undefined })
    const share = (executionsMax * 7) / 8
    await Promise.all(range(share + 1).map((n) => add(n, n === 0 ? 30_000 : 600_000)))
    await serve('m1', { concurrency: executionsMax })
    await world.until(() => begun.length === share, { withinMs: 20_000 })
    await world.on('m1', (own) => own.serve(other))
    await world.sleep(500)
    await system.open(other).job.with({ delayMs: 600_000 }).start()
    await world.sleep(500)
    const { mock } = context.mock.method(world.system('m1').internals.member.engine.runs, 'claim')
    await world.sleep(500)
    assert.equal(mock.callCount(), 0)
    await world.until(() => begun.length > share, { withinMs: 40_000 })
    assert.equal(begun.length, share + 1)
  }),
)

it('no job begins while a queue is emptied, however long a page takes', notQuick, (context) =>
  play(async ({ world, system, begun, serve, add }) => {
    await serve('m1')
    await add('emptied', 1, { delayMs: 2_000 })
    const { runs } = system.internals.member.engine
    const find = runs.find.bind(runs)
    context.mock.method(runs, 'find').mock.mockImplementationOnce(async (selector, page) => {
      await world.sleep(8_000)
      return await find(selector, page)
    })
    assert.equal(await system.queue(queue).empty(), 1)
    assert.deepEqual(begun, [])
    await (await add('later')).result({ timeoutMs: 2_000 })
  }),
)

describe('a worker with a concurrency', notQuick, () => {
  it('executes a job once whose claim was committed, but not answered', () =>
    play(async ({ world, begun, serve, add }) => {
      await serve('m1', { concurrency: 1 })
      const lost = new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
      afterNextClaim(world.system('m1').internals.member.engine, () => Promise.reject(lost))
      await (await add('job')).result({ timeoutMs: 2_000 })
      assert.equal(begun.length, 1)
    }))

  it('writes only the outcome of a job that it has claimed, and no key', (context) =>
    play(async ({ world, serve, burst }) => {
      await serve('m1', { concurrency: 2 })
      await burst(6)
      const { mock } = context.mock.method(world.system('m1').internals.member.engine, 'transact')
      for (const _ of range(5)) await burst(1)
      const writes = mock.calls.map(({ arguments: [{ then, runs }] }) => [then.length, runs?.[0]?.put?.facts.state])
      assert.deepEqual(
        writes,
        range(5).map(() => [0, 'done']),
      )
    }))

  it('has slots for each serving, which can change while jobs run', () =>
    play(async ({ world, begun, serve, add }) => {
      const first = await serve('m1', { queues: [queue], concurrency: 2 })
      await serve('m1', { queues: ['/queues/other'], concurrency: 1 })
      await Promise.all(range(6).flatMap(() => [add('a', 10_000), add('b', 60_000, { queue: '/queues/other' })]))
      const after = async (ms: number): Promise<string> => {
        await world.sleep(ms)
        return begun
          .map(({ label }) => label as string)
          .toSorted()
          .join('')
      }
      assert.equal(await after(1_000), 'aab')
      await world.on('m1', () => first.setConcurrency(4))
      assert.equal(await after(1_000), 'aaaab')
      await world.on('m1', () => first.setConcurrency(1))
      assert.equal(await after(12_000), 'aaaaab')
      await assert.rejects(first.setConcurrency(0), { code: 'option-invalid' })
    }))

  it('fills the slots of a new serving while those of the former are busy', () =>
    play(async ({ world, begun, serve, add }) => {
      await serve('m1', { concurrency: 1 })
      await add('slow', 600_000)
      await world.until(() => begun.length === 1, { withinMs: 5_000 })
      for (const options of [{ concurrency: 1 }, {}, { concurrency: 2 }]) {
        await world.sleep(500)
        await serve('m1', { queues: [queue], ...options })
        await (await add('quick')).result({ timeoutMs: 5_000 })
      }
    }))

  it('runs a throttled job that has waited for a slot once, with its last arguments', slow, () =>
    play(async ({ world, begun, serve, add, burst }) => {
      await serve('m1', { concurrency: 1 })
      await burst(6)
      await burst(1)
      await add('slow', 3_000)
      await add('next')
      await world.sleep(500)
      const options = { throttle: { key: 'k', periodMs: 100 } }
      await add('first', 1, options)
      await (await add('last', 1, options)).result()
      assert.deepEqual(
        begun.slice(7).map(({ label }) => label),
        ['slow', 'next', 'last'],
      )
    }),
  )

  for (const stop of ['pause', 'cancel'])
    it(`does not begin a claimed job after a ${stop} that came while its event loop was blocked`, () =>
      play(async ({ world, system, begun, serve, add }) => {
        await serve('m1', { concurrency: 1 })
        const engine = world.system('m1').internals.member.engine as VirtualEngine
        let wasBlocked = false
        afterNextClaim(engine, async () => {
          const resumed = world.system('m1').sleep(1)
          wasBlocked = true
          engine.onBlocked()
          world.pause('m1')
          await resumed
        })
        const [first, second] = [await add('first'), await add('second')]
        await world.until(() => wasBlocked, { withinMs: 5_000 })
        await (stop === 'pause' ? system.queue(queue).pause() : first.cancel())
        world.resume('m1')
        await world.sleep(1_000)
        assert.ok(begun.every(({ label }) => label !== 'first'))
        await system.queue(queue).resume()
        await second.result()
        assert.equal(begun[0]?.label, stop === 'pause' ? 'first' : 'second')
      }))

  it('fails no removal that has little time by being blocked, and keeps the job that it had begun', () =>
    play(async ({ world, system, begun, serve, add }) => {
      const served = await serve('m1', { concurrency: 1 })
      const long = await add('long', 20_000)
      await system.sleep(2_000)
      world.pause('m1')
      const jobs = system.queue(queue)
      for (const limit of ['signal', 'timeoutMs']) {
        const soon = () => {
          const source = signalSource()
          system.clock.after(300, () => source.abort())
          return limit === 'signal' ? { signal: source.signal } : { timeoutMs: 300 }
        }
        const [first] = [await add('first'), await add('second')]
        assert.equal(await jobs.remove([long.key, first.key], soon()), 1)
        assert.equal(await jobs.empty(soon()), 1)
      }
      world.resume('m1')
      await system.sleep(1_000)
      await world.on('m1', () => served.close({ timeoutMs: 0 }))
      await serve('m2')
      assert.equal(await long.result(), 'long')
      assert.equal(begun.length, 2)
    }))

  it('leaves the jobs behind a slow one to another worker', slow, () =>
    play(async ({ serve, add, burst }) => {
      await serve('m1', { concurrency: 1 })
      await burst(40)
      const [, ...others] = await Promise.all([add('slow', 600_000), ...range(5).map((n) => add(n))])
      await serve('m2', { concurrency: 1 })
      await Promise.all(others.map((job) => job.result({ timeoutMs: 2_000 })))
    }),
  )

  it('shares a queue with a worker that it cannot dial', slow, () =>
    play(async ({ world, begun, serve, add }) => {
      for (const member of ['m1', 'm2']) await serve(member, { concurrency: 1 })
      await (await add('creates the queue')).result()
      world.partition(['m1'], ['m2'])
      await world.sleep(20_000)
      await Promise.all(range(20).map(async (n) => await (await add(n, 3_000)).result()))
      assert.equal(begun.length, 21)
      assert.equal(new Set(begun.slice(-4).map(({ member }) => member)).size, 2)
    }),
  )
})

for (const crashes of [undefined, 1, 2, 7])
  it(`a job that ends its worker is stopped after ${crashes ?? 'the default of 5'} crashes`, notQuick, () =>
    play(async ({ world, begun, serve, add }) => {
      const job = await add('fatal', 1, { crashes })
      for (let lives = 0; (await job.describe()).state !== 'stopped'; lives++) {
        assert.ok(lives < 10)
        if (!world.isUp('m1')) await world.restart('m1')
        await serve('m1').catch(() => undefined)
        await world.sleep(12_000)
      }
      assert.equal(begun.length, crashes ?? 5)
    }),
  )
