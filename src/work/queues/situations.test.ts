/** Situations in which users of other job queues have seen jobs stall, starve or exceed a limit. m3 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { afterNextClaim } from '../../../test/support/stored-runs.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import type { QueueOptions, RunHandle, StartOptions } from '../run-types.ts'
import { defineWork, type ServedWork, type ServeWorkOptions } from '../functions/interface.ts'

const queue = '/queues/q'
const hourMs = 3_600_000
const soon = { timeoutMs: 2_000 }

interface Bed {
  readonly world: World
  readonly system: System
  /** The labels of the jobs, each time that one begins. The job `fatal` ends its worker. */
  readonly begun: readonly string[]
  readonly untilBegun: (count: number, withinMs?: number) => Promise<void>
  readonly limit: (options: QueueOptions) => Promise<unknown>
  readonly serve: (member: string, options?: ServeWorkOptions, work?: string) => Promise<ServedWork>
  readonly add: (label: string, ms?: number, options?: StartOptions, work?: string) => Promise<RunHandle>
}

function play(director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: string[] = []
  const workOn = (world: World, system: System, name = 'jobs') =>
    defineWork(name, {
      async job(label: string, ms: number) {
        begun.push(label)
        await system.sleep(ms)
        if (label === 'fatal') world.crash(system.name)
      },
    })
  const bedOf = (world: World, system: System): Bed => ({
    world,
    system,
    begun,
    untilBegun: (count, withinMs = soon.timeoutMs) => world.until(() => begun.length >= count, { withinMs }),
    limit: (options) => system.queue(queue, options).describe(),
    serve: (member, options, work) => world.on(member, (own) => own.serve(workOn(world, own, work), options)),
    add: (label, ms = 1, options, work) => {
      const { job } = system.open(workOn(world, system, work))
      return job.with({ queue, ...options }).start(label, ms)
    },
  })
  return playOnHosts((world) => world.on('m3', (system) => director(bedOf(world, system))), { members: 3 })
}

function times(length: number, add: () => Promise<RunHandle>): Promise<RunHandle[]> {
  return Promise.all(Array.from({ length }, add))
}

describe('the limits of a queue', notQuick, () => {
  for (const rate of ['rate', 'ratePerGroup']) {
    it(`apply a raised ${rate} without waiting for the old period`, () =>
      play(async ({ untilBegun, limit, serve, add }) => {
        await limit({ [rate]: { calls: 1, perMs: hourMs } })
        await serve('m1')
        await times(3, () => add('job', 1, { group: 'a' }))
        await untilBegun(1)
        await limit({ [rate]: { calls: 1, perMs: 200 } })
        await untilBegun(3)
      }))

    it(`keep a ${rate} through a pause and a change of workers`, () =>
      play(async ({ world, system, begun, untilBegun, limit, serve, add }) => {
        await limit({ [rate]: { calls: 2, perMs: 8_000 } })
        const first = await serve('m1')
        await times(4, () => add('job', 1, { group: 'a' }))
        await untilBegun(2)
        await system.queue(queue).pause()
        await world.on('m1', () => first.close())
        await serve('m2')
        await system.queue(queue).resume()
        await world.sleep(3_000)
        assert.equal(begun.length, 2)
        await untilBegun(4, 6_000)
      }))
  }

  it('count the jobs that began before there was a limit', () =>
    play(async ({ world, begun, untilBegun, limit, serve, add }) => {
      await serve('m1')
      await Promise.all([add('short', 1_000), add('long', 4_000)])
      await untilBegun(2)
      await limit({ concurrency: 1 })
      await serve('m2')
      await add('next')
      await world.sleep(2_000)
      assert.equal(begun.length, 2)
      await untilBegun(3, 3_000)
    }))
})

describe('a job does not starve', notQuick, () => {
  it('behind more than a page of a full group', slow, () =>
    play(async ({ limit, serve, add }) => {
      await limit({ perGroup: 1 })
      await times(140, () => add('long', hourMs, { group: 'a' }))
      const job = await add('other', 1, { group: 'b' })
      await serve('m1', { concurrency: 2 })
      await job.result(soon)
    }),
  )

  it('behind an urgent job of a work that no worker serves', () =>
    play(async ({ limit, serve, add }) => {
      await limit({ concurrency: 1 })
      await add('unserved', 1, { priority: 0 }, 'other')
      await serve('m1')
      await (await add('job')).result(soon)
    }))

  it('in a queue with limits, beside the backlog of one without', () =>
    play(async ({ begun, untilBegun, limit, serve, add }) => {
      await limit({ concurrency: 1, keepSlot: true })
      await times(20, () => add('busy', 100, { queue: '/queues/busy' }))
      await times(4, () => add('job', 100))
      await serve('m1', { concurrency: 1 })
      await untilBegun(10, 5_000)
      assert.equal(begun.filter((label) => label === 'job').length, 4)
    }))

  it('beside the backlog of another work, once its own worker has a slot again', () =>
    play(async ({ begun, untilBegun, limit, serve, add }) => {
      await limit({ concurrency: 1 })
      await serve('m1')
      await serve('m2', { concurrency: 1 }, 'other')
      const long = await add('long', 2_000, { queue: '/queues/other' }, 'other')
      await untilBegun(1)
      const urgent = await add('urgent', 1, { priority: 0 }, 'other')
      await times(20, () => add('busy', 1_000))
      await long.result()
      const before = begun.length
      await urgent.result()
      // It may have begun before this caller has heard of that end.
      assert.ok(begun.slice(before - 1, before + 1).includes('urgent'), begun.join())
    }))

  it('behind an interrupted job whose work has lost its last worker', () =>
    play(async ({ world, untilBegun, limit, serve, add }) => {
      await limit({ concurrency: 1 })
      await serve('m1')
      await serve('m2', {}, 'other')
      await add('long', hourMs, {}, 'other')
      await untilBegun(1)
      world.crash('m2')
      await (await add('job')).result({ timeoutMs: 40_000 })
    }))

  it('behind a job that waits for its group, while the queue has a rate', () =>
    play(async ({ untilBegun, limit, serve, add }) => {
      await limit({ perGroup: 1, rate: { calls: 1, perMs: 100 } })
      await serve('m1', { concurrency: 1 })
      await serve('m2', { concurrency: 1 })
      await times(3, () => add('long', hourMs, { group: 'a', priority: 0 }))
      await times(5, () => add('job', 1, { group: 'b' }))
      await untilBegun(6)
    }))
})

describe('the job of a dead worker', notQuick, () => {
  it('begins again before the later jobs of its group, even urgent ones', () =>
    play(async ({ world, begun, untilBegun, limit, serve, add }) => {
      await limit({ perGroup: 1 })
      await serve('m1')
      await add('first', 2_000, { group: 'a' })
      await untilBegun(1)
      await serve('m2')
      await add('urgent', 1, { group: 'a', priority: 0 })
      world.crash('m1')
      await untilBegun(3, 20_000)
      assert.deepEqual(begun, ['first', 'first', 'urgent'])
    }))

  for (const end of ['cancel', 'remove', 'empty'] as const)
    it(`waits in a paused queue, where ${end} frees its slot`, () =>
      play(async ({ world, system, begun, untilBegun, limit, serve, add }) => {
        const paused = system.queue(queue)
        await limit({ concurrency: 1 })
        await serve('m1')
        const job = await add('long', hourMs)
        await untilBegun(1)
        await serve('m2')
        await paused.pause()
        world.crash('m1')
        while ((await job.describe()).state !== 'ready') await world.sleep(1_000)
        const ends = { cancel: () => job.cancel(), remove: () => paused.remove(job.key), empty: () => paused.empty() }
        await ends[end]()
        await paused.resume()
        await (await add('next')).result(soon)
        assert.deepEqual(begun, ['long', 'next'])
      }))

  it('frees its group when it is stopped, and takes no neighbour with it', slow, () =>
    play(async ({ world, limit, serve, add }) => {
      await limit({ perGroup: 1, keepSlot: true })
      const neighbours = await times(3, () => add('neighbour', 5_000))
      const fatal = await add('fatal', 100, { group: 'a' })
      const next = await add('next', 1, { group: 'a' })
      await serve('m1')
      while ((await fatal.describe()).state !== 'stopped') {
        await world.sleep(12_000)
        if (world.isUp('m1')) continue
        await world.restart('m1')
        await serve('m1')
      }
      for (const job of [next, ...neighbours]) await job.result({ timeoutMs: 30_000 })
    }),
  )
})

it('a job does not begin if its worker hears of a pause before the answer to its claim', notQuick, () =>
  play(async ({ world, system, begun, serve, add }) => {
    await serve('m1')
    let isClaimed = false
    afterNextClaim(world.system('m1').internals.member.engine, () => {
      isClaimed = true
      return world.system('m1').sleep(600)
    })
    const job = await add('job')
    await world.until(() => isClaimed, { withinMs: 2_000 })
    await system.queue(queue).pause()
    await world.sleep(1_000)
    assert.equal(begun.length, 0)
    await system.queue(queue).resume()
    await job.result(soon)
  }),
)
