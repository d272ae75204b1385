/** The controls of runs on real job threads, and their largest transactions on a real etcd. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineService, defineWork, join, step } from 'cardumen'
import { z } from 'zod'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'

it('etcd takes messages of starts, tokens, forks, triggers, tags and the rates of groups', slowWithEtcd, async () => {
  await using machines = new Machines()
  await using system = await join({ home: (await machines.init()).home })
  const { controlled, echo } = system.import<typeof import('./fixtures/controlled.ts')>(
    new URL('./fixtures/controlled.ts', import.meta.url),
  )
  const run = await controlled.with({ key: 'old', message: { name: 'hello', value: 'hi' } }).start()
  assert.deepEqual(await run.result(), [
    'hi',
    30,
    'attempt 1',
    `old/@${((await run.describe()).instance ?? 0) + 1}/hook`,
  ])
  assert.deepEqual(await (await run.fork('link', { key: 'new' })).result(), ['hi', 30, 'attempt 1', 'new/hook'])

  const debounced = echo.with({ debounce: { key: 'k', periodMs: 0 } })
  assert.equal(await (await Promise.all([debounced.start(1), debounced.start(2)]))[1].result(), 2)

  const queue = system.queue('/queues/q', { ratePerGroup: { calls: 1, perMs: 60_000 } })
  const tags = Array.from({ length: 10 }, (_, index) => `tag ${index}`)
  await queue.pause()
  const jobs = await Promise.all(
    Array.from({ length: 150 }, (_, index) => echo.with({ queue, tags, group: `g${index}` }).start(index)),
  )
  await queue.resume()
  await Promise.all(jobs.map((job) => job.result()))
  assert.equal((await Array.fromAsync(system.runs.list({ tag: 'tag 9' }))).length, 150)
})

it('etcd takes the most starts of one call, and many children with tags', slowWithEtcd, async () => {
  await using machines = new Machines()
  await using system = await join({ home: (await machines.init()).home })
  const tags = Array.from({ length: 10 }, (_, index) => `tag ${index}`)
  const options = { queue: '/queues/q', group: 'group', deadlineMs: 600_000 }
  const children = defineWork('children', { echo: (index: number) => index })
  const { echo } = system.open(children)
  const Starter = defineService('starter', { fill: { input: z.number() } }, { state: z.object({}) })
  await system.serve(Starter, {
    fill(tagCount, { start }) {
      const job = echo.with({ ...options, tags: tags.slice(0, tagCount) })
      for (let index = 0; index < Math.floor(50 / (1 + tagCount / 2)); index++) start(job, index)
    },
  })
  await Promise.all([0, 1, 10].map((tagCount) => system.open(Starter, '/starter').fill(tagCount)))
  await system.transaction((tx) => tx.open(Starter, '/starter').fill(0))
  assert.equal(await system.queue(options.queue).empty(), 50 + 33 + 8 + 50)
  assert.equal(await system.queue(options.queue).clean({ state: 'cancelled', olderThanMs: 0 }), 50 + 33 + 8 + 50)

  const indexes = Array.from({ length: 40 }, (_, index) => index)
  const parents = defineWork('parents', {
    callAll: () =>
      Promise.all(indexes.map((index) => step.with({ ...options, tags }).call(`child ${index}`, children.echo, index))),
  })
  await Promise.all([system.serve(children), system.serve(parents)])
  assert.deepEqual(await system.open(parents).callAll.with({ tags })(), indexes)
})
