/** Values that structured clone would change or empty arrive as they were sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedQueue } from '../data/bounded-queue.ts'
import { Pool } from '../pools/pool.ts'
import { Channel } from '../processes/channel.ts'
import { Process } from '../processes/process.ts'
import { Thread } from '../running/thread.ts'

const work = new URL('../pools/fixtures/odd-work.ts', import.meta.url)
const value = { file: Buffer.from('hi'), bytes: Uint8Array.of(1), urls: new Map([[/a/g, new URL('https://a.test/')]]) }

test('a Buffer, a URL and a RegExp come back from a thread, a pool and a process', async () => {
  await using pool = new Pool(work, { threads: 1 })
  for (const each of [value, value.file, value.urls]) assert.deepEqual(await pool.run('same', each), each)
  for (const runner of [new Thread(work, 'same', { args: [value] }), new Process(work, 'same', { args: [value] })]) {
    runner.start()
    assert.deepEqual(await runner.joinAsync(), value)
  }
})

test('they pass through a queue and a channel', async () => {
  const [queue, channel] = [BoundedQueue.ofValues(1_024, { capacity: 1 }), new Channel()]
  await queue.putAsync(value)
  assert.deepEqual(await queue.takeAsync(), value)
  await channel.sendAsync(value)
  assert.deepEqual(await channel.receiveAsync(), value)
})

test('a value of Temporal comes back from a pool and a queue', async () => {
  const dated = { days: [Temporal.PlainDate.from('2030-01-02')] }
  await using pool = new Pool(work, { threads: 1 })
  const queue = BoundedQueue.ofValues(1_024, { capacity: 1 })
  await queue.putAsync(dated)
  for (const arrived of [await pool.run('same', dated), await queue.takeAsync()])
    assert.equal((arrived as typeof dated).days[0]?.add({ days: 1 }).toString(), '2030-01-03')
})

test('a field that structured clone would drop is refused', async () => {
  await using pool = new Pool(work, { threads: 1 })
  for (const each of [Object.assign(new Map(), { total: 1 }), { [Symbol('gt')]: 1 }])
    await assert.rejects(pool.run('same', each), { code: 'cannot-travel' })
})
