/** Objects, queues, schedules and topics continue from a backup that was taken while they had an owner. */
import assert from 'node:assert/strict'
import { join as joinPath } from 'node:path'
import { it } from 'node:test'
import { z } from 'zod'
import { defineService, defineTopic, join } from '../../src/cardumen.ts'
import { slow } from '../support/effort.ts'
import { slowWithEtcd, startEtcd } from '../engines/fixtures/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { instantsOf, workUrl } from '../hosts/bed/probe-work.ts'
import { MovingMachine } from '../hosts/migration/fixtures/moving-machine.ts'
import { longTimeout } from './fixtures/shop.ts'

const Notes = defineService(
  'notes',
  { all: { output: z.array(z.string()), reads: true }, add: { input: z.string(), output: z.number() }, remind: {} },
  { state: z.object({ notes: z.array(z.string()).default([]) }) },
)
const News = defineTopic('news', z.string())
/** Kept in a file, outside of the engine. */
const large = 'x'.repeat(200_000)

async function joinAt(machine: MovingMachine) {
  const system = await join({ home: machine.home, leaseTtlMs: 600_000 })
  machine.use(system)
  const reminded = Promise.withResolvers<void>()
  await system.offerRun({ threads: 1 })
  await system.serve(Notes, {
    all: (_, { state }) => state.notes,
    add: (note, { state, setAlarm }) => {
      setAlarm('remind', 0)
      return state.notes.push(note)
    },
    remind: (_, { setAlarm }) => {
      setAlarm('remind', 500)
      reminded.resolve()
    },
  })
  return { system, reminded: reminded.promise, notes: system.open(Notes, '/notes'), queue: system.queue('/queues/q') }
}

for (const engine of ['SQLite', 'etcd'] as const)
  it(`durable work survives a backup and a restore on ${engine}`, engine === 'etcd' ? slowWithEtcd : slow, async () => {
    await using etcd = engine === 'etcd' ? await startEtcd() : undefined
    await using original = new MovingMachine('a')
    await using copy = new MovingMachine('b')
    const file = joinPath(original.folder, 'backup.db')

    const before = await joinAt(original)
    const work = before.system.import<typeof import('../hosts/bed/witnessed-work.ts')>(workUrl)
    await before.notes.add(large, { key: 'first' })
    const addSecond = ({ system }: typeof before) =>
      system.transaction((tx) => tx.open(Notes, '/notes').add('second'), { key: 'second' })
    await addSecond(before)
    await before.queue.pause()
    await work.receipt.with({ queue: before.queue, key: 'job' }).start(large)
    await before.system.schedule('/schedules/s', '* * * * * *', work.tick, { missed: 'all' })
    for (const text of ['read', 'unread']) await before.system.publish(News, text, { key: 'k', id: text })
    for await (const text of before.system.subscribe(News, { as: 'reader' })) if (text === 'unread') break
    await original.json(['backup', file])
    const backedUpMs = Date.now()
    await before.notes.add('after the backup')
    await before.system.close()

    await copy.json(['restore', file])
    if (etcd !== undefined) await copy.json(copy.migration(etcd.access('shop').address))
    const after = await joinAt(copy)
    const { system, notes, queue } = after
    await after.reminded
    assert.deepEqual([await notes.add(large, { key: 'first' }), await addSecond(after)], [1, 2])
    assert.deepEqual(await notes.all(), [large, 'second'])

    assert.partialDeepStrictEqual(await queue.describe(), { isPaused: true, ready: 1 })
    await queue.resume()
    assert.equal(await system.runs.get('job').result(longTimeout), large)

    for (const text of ['unread', 'new']) await system.publish(News, text, { key: 'k', id: text })
    const news: string[] = []
    for await (const text of system.subscribe(News, { as: 'reader' })) if (news.push(text) === 2) break
    assert.deepEqual(news, ['unread', 'new'])

    const restoredMs = Date.now()
    await eventually(async () => {
      const instants = await instantsOf(system, '/schedules/s')
      const [firstMs = Infinity] = instants
      assert.ok(firstMs <= backedUpMs + 1_000 && instants.some((atMs) => atMs > restoredMs))
      assert.deepEqual(
        instants,
        instants.map((_, index) => firstMs + index * 1_000),
      )
    })
  })
