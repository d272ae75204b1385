/** Runs and schedules that were stored before their function's declaration, or by a caller that cannot apply it. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { releasesPrefix } from '../../src/work/runs/code/release-order.ts'
import { encodeRow } from '../../src/core/store/row-formats.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { simulated } from './fixtures/start-routes.ts'

const functions = {
  order: (_id: number, sleepMs = 1): Promise<void> => step.sleep('pause', sleepMs),
  report: (): void => undefined,
}
const named = defineWork<typeof functions>('shop')
const keyed = defineWork('shop', functions, {
  defaults: { functions: { order: { fromArguments: { key: 'order-{0}', tags: ['customer:{0}'] } } } },
})
const handled = defineWork('shop', functions, { defaults: { onFailure: 'report' } })

function keysIn(system: System): Promise<string[]> {
  return Array.fromAsync(system.runs.list(), ({ key }) => key)
}

it('a run that took its key late is erased whole by its tag, by either key, and with its parent', slow, () =>
  simulated(async (system) => {
    const { order } = system.open(named)
    const parents = defineWork('parents', { begin: () => step.start('child', named.order, 4) })
    await Promise.all([order.start(1), order.start(1), order.start(1, 2), order.start(2)])
    const { key } = await order.start(3)
    await Promise.all([system.serve(keyed), system.serve(parents)])
    await system.open(parents).begin.with({ key: 'parent' })()
    await system.sleep(2_000)
    for (const runs of [{ tag: 'customer:1' }, 'order-2', key, 'parent'])
      assert.deepEqual((await system.runs.delete(runs)).kept, [])
    assert.deepEqual(await keysIn(system), [])
  }),
)

it('runs.cancel follows a generated key to the declared one', slow, () =>
  simulated(async (system) => {
    const { key } = await system.open(named).order.start(1, 1e9)
    await system.serve(keyed)
    await system.sleep(2_000)
    assert.deepEqual((await system.runs.cancel([key], { descendants: true })).cancelled, ['order-1'])
  }),
)

it('a failure handler is erased by the tag of a run that is gone', slow, () =>
  simulated(async (system) => {
    await system.serve(handled)
    await system
      .open(named)
      .order.with({ tags: ['customer:1'], deadlineMs: 100, retentionMs: 0 })
      .start(1, 1e9)
    await system.sleep(30_000)
    assert.deepEqual(await system.runs.delete({ tag: 'customer:1' }), { deleted: 1, kept: [] })
    assert.deepEqual(await keysIn(system), [])
  }),
)

it('a new handler gets no failure from the time when the same functions were served without a declaration', slow, () =>
  simulated(async (system) => {
    const { member } = system.internals
    const { versions } = system.internals.work
    await (await system.serve(defineWork('shop', functions))).close()
    await assert.rejects(system.open(named).order.with({ key: 'old', deadlineMs: 1_000 })(1))
    const [first] = await versions.order.of('work:shop')
    await member.engine.put(
      `${releasesPrefix}work:shop`,
      encodeRow({ versions: [{ ...first, isFirstDeclared: undefined }] }),
    )
    for (const { key } of await entriesBelow(member.engine, 'durable/declaration/')) await member.engine.delete(key)
    await system.serve(handled)
    await system.sleep(12_000)
    assert.deepEqual(await keysIn(system), ['old'])
  }),
)

it('a schedule that the current release refuses says so, and its runs fail', slow, () =>
  simulated(async (system) => {
    const earlier = defineWork('shop', functions, { defaults: { queue: '/shop' } })
    const schedules = await Promise.all(
      [earlier, named].map((work, index) =>
        system.schedule(`/yearly-${index}`, { every: 3e10 }, system.open(work).report.with({ group: 'acme' })),
      ),
    )
    await system.serve(keyed)
    for (const schedule of schedules) {
      await assert.rejects((await schedule.runNow()).result(), { code: 'option-invalid' })
      assert.match((await schedule.describe()).problem ?? '', /current defaults: group/)
    }
  }),
)

it('a backlog from before the first serve does not wait for the slot of another queue', slow, () =>
  simulated(async (system) => {
    const film = Promise.withResolvers<void>()
    const videos = defineWork(
      'videos',
      { thumbnail: (): string => 'made', encode: () => film.promise },
      { defaults: { functions: { thumbnail: { queue: '/thumbnails' }, encode: { queue: '/encoding' } } } },
    )
    const { encode, thumbnail } = system.open(defineWork<typeof videos>('videos'))
    await encode.start()
    const jobs = await Promise.all(Array.from({ length: 30 }, () => thumbnail.start()))
    await Promise.all([
      system.serve(videos, { queues: ['/thumbnails'], concurrency: 2 }),
      system.serve(videos, { queues: ['/encoding'], concurrency: 1 }),
    ])
    for (const job of jobs) assert.equal(await job.result({ timeoutMs: 20_000 }), 'made')
    film.resolve()
  }),
)

it("a start by name reaches the worker's queue, whatever the root and the rights of its caller", slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  await system.serve(defineWork('shop', functions, { defaults: { queue: '/shop', limits: { concurrency: 1 } } }))
  await system.queue('/guest/own').pause()
  const roots = [
    (await system.directory.lookup('/guest')).capability,
    system.directory.capability.restrict({ rights: ['read', 'other'] }),
  ]
  for (const capabilities of [{}, ...roots.map((root) => ({ root }))]) {
    await using guest = await join({ home: box.home, capabilities })
    await guest.open(named).report()
  }
  assert.equal((await system.queue('/shop').describe({ countDone: true })).done, 3)
})
