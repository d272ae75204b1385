/** The rule: starts by name, schedules and limits have the defaults of the newest live release, whatever came and went before. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, type ServedWork, type System } from '../../src/cardumen.ts'
import { workerKeyOf, type WorkerRow } from '../../src/work/runs/code/live-workers.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { decodeRow, encodeRow } from '../../src/core/store/row-formats.ts'
import { isThorough, slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

const queue = '/queues/q'
const functions = { job: (): void => undefined }
const named = defineWork<typeof functions>('jobs')
const settleMs = 1_000
/** Release 3 has dropped the limit. */
const limitOf = (release: number): number | undefined => (release === 3 ? undefined : release)

function workOf(release: number) {
  const concurrency = limitOf(release)
  const limits = concurrency === undefined ? undefined : { concurrency }
  return defineWork('jobs', functions, { defaults: { queue, limits, priority: release, tags: ['default'] } })
}

function serve(world: World, member: string, release: number): Promise<ServedWork> {
  return world.on(member, (system) => {
    system.internals.work.versions.release = String(release)
    return system.serve(workOf(release))
  })
}

/** m4 is a web server, which only names the work. */
function play(test: (world: World, web: System) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m4', (web) => test(world, web)), { members: 4, hosts: 1, sites: 1 })
}

async function priorityAtStart(web: System): Promise<number | undefined> {
  const run = await web.open(named).job.with({ delayMs: 86_400_000 }).start()
  return (await run.describe()).priority
}

async function concurrencyIn(web: System, path = queue): Promise<number | undefined> {
  return (await web.queue(path).describe()).concurrency
}

const events = fc.array(fc.tuple(fc.constantFrom('m1', 'm2', 'm3'), fc.integer({ min: 1, max: 4 })), {
  minLength: 8,
  maxLength: 14,
})

it('workers of several releases come and go', slow, () =>
  fc.assert(
    fc.property(events, (toggles) =>
      play(async (world, web) => {
        const live = new Map<string, { release: number; served: ServedWork }>()
        const schedule = await web.schedule(
          '/yearly',
          { every: 3e10 },
          web.open(workOf(9)).job.with({ tags: ['given'] }),
        )
        assert.equal(await priorityAtStart(web), undefined)
        let current = 0
        for (const [member, release] of toggles) {
          const served = live.get(member)?.served
          if (served === undefined) live.set(member, { release, served: await serve(world, member, release) })
          else {
            live.delete(member)
            await world.on(member, () => served.close())
            await world.sleep(settleMs)
          }
          if (live.size > 0) current = Math.max(...Array.from(live.values(), (each) => each.release))
          assert.equal(await concurrencyIn(web), limitOf(current))
          assert.equal(await priorityAtStart(web), current)
          const { priority, tags } = await (await schedule.runNow()).describe()
          assert.deepEqual([priority, tags], [current, ['given']])
        }
      }),
    ),
    { numRuns: isThorough ? 40 : 3 },
  ),
)

it('a canary that crashes is withdrawn too', () =>
  play(async (world, web) => {
    await serve(world, 'm1', 3)
    await serve(world, 'm2', 4)
    assert.deepEqual([await priorityAtStart(web), await concurrencyIn(web)], [4, 4])
    world.crash('m2')
    await world.sleep(30_000)
    assert.deepEqual([await priorityAtStart(web), await concurrencyIn(web)], [3, undefined])
  }))

it('the limits of system.queue stay until the current release is served again', () =>
  play(async (world, web) => {
    const canary = await serve(world, 'm2', 2)
    await world.sleep(settleMs)
    await web.queue(queue, { concurrency: 7 }).describe()
    await serve(world, 'm1', 1)
    await world.on('m2', () => canary.close())
    await world.sleep(settleMs)
    assert.equal(await concurrencyIn(web), 7)
    await serve(world, 'm3', 1)
    assert.equal(await concurrencyIn(web), 1)
  }))

it('the limits of a work leave those that it does not name', () =>
  play(async (world, web) => {
    await web.queue(queue, { concurrency: 7, perGroup: 3 }).describe()
    await serve(world, 'm1', 1)
    await world.sleep(settleMs)
    assert.partialDeepStrictEqual(await web.queue(queue).describe(), { concurrency: 1, perGroup: 3 })
  }))

it('without releases, the later defaults hold, and a queue that they have left keeps its limits', () =>
  play(async (world, web) => {
    const moved = defineWork('jobs', functions, {
      defaults: { queue: '/other', limits: { concurrency: 5 }, priority: 5 },
    })
    await world.on('m1', (system) => system.serve(workOf(1)))
    await world.on('m2', (system) => system.serve(moved))
    await world.on('m3', (system) => system.serve(workOf(1)))
    await world.sleep(settleMs)
    assert.deepEqual(
      [await priorityAtStart(web), await concurrencyIn(web), await concurrencyIn(web, '/other')],
      [5, 1, 5],
    )
  }))

it('no declaration counts while a newer worker has declared nothing', () =>
  play(async (world, web) => {
    const { engine } = web.internals.member
    const keyOf = (member: string) =>
      world.on(member, ({ internals }) => Promise.resolve(workerKeyOf(internals.member.address)))
    await serve(world, 'm1', 1)
    assert.equal(await priorityAtStart(web), 1)
    const entry = await engine.get(await keyOf('m1'))
    assert.ok(entry)
    const row: WorkerRow = { ...(decodeRow(entry) as WorkerRow), code: { 'work:jobs': { version: '2', rank: 2 } } }
    await engine.put(await keyOf('m2'), encodeRow(row))
    await world.sleep(settleMs)
    assert.equal(await priorityAtStart(web), undefined)
    await engine.delete(await keyOf('m2'))
    await world.sleep(6_000)
    assert.equal(await priorityAtStart(web), 1)
  }))

it('describing a schedule does not create the queue that a later release declares', () =>
  play(async (world, web) => {
    const schedule = await web.schedule('/yearly', { every: 3e10 }, web.open(named).job)
    await world.on('m1', (system) => system.serve(defineWork('jobs', functions, { defaults: { queue } })))
    // This start makes the member read the new declaration.
    await web.open(named).job.with({ queue: '/queues/other' }).start()
    assert.equal((await schedule.describe()).problem, undefined)
    assert.equal(await web.internals.work.queues.existingIdOf(queue), undefined)
    await web.queue(queue).pause()
    assert.match((await schedule.describe()).problem ?? '', /queue \/queues\/q is paused/)
  }))
