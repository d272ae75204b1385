/** The logs of kept services on every engine: many copies append at once, and another member reads. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CopyLog } from '../../src/compute/keeper/copy-log.ts'
import { logPrefix, serviceLogBytesMax } from '../../src/compute/keeper/log-rows.ts'
import { View } from '../../src/compute/keeper/rows.ts'
import { Shop } from '../work/fixtures/shop.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres } from '../support/postgres.ts'

for (const [name, options] of [
  ['SQLite', slow],
  ['PostgreSQL', needsPostgres],
  ['etcd', slowWithEtcd],
] as const)
  it(`the log of a service on ${name} keeps its end within its bound, without a gap`, options, async () => {
    await using shop = await Shop.on(name)
    const [writer, reader] = [await shop.join(), await shop.join()]
    const { engine, clock } = writer.internals.member
    await writer.keep('/web', new URL('../../src/base/backoff.ts', import.meta.url))
    const [log = assert.fail()] = (await View.read(engine)).services.values()
    const print = (copy: number): Promise<void> => {
      const copyLog = new CopyLog({ engine, clock, log, copy, version: 1, host: 'a', copies: () => 1 })
      copyLog.onOutput('stdout', Buffer.from(`${'x'.repeat(2_000)}\n`.repeat(99)))
      return copyLog.end('ended')
    }
    for (let copy = 0; copy < 30; copy += 3) await Promise.all([copy, copy + 1, copy + 2].map(print))

    const offsets = await Array.fromAsync(reader.services.logs('/web'), ({ offset }) => offset)
    assert.deepEqual([offsets[0], offsets.at(-1)], [3_001 - offsets.length, 3_000])
    const keptBytes = (await engine.list(logPrefix)).entries.reduce((sum, { value }) => sum + value.length, 0)
    assert.ok(keptBytes <= serviceLogBytesMax && keptBytes > 0.75 * serviceLogBytesMax, `${keptBytes} bytes are kept`)
    await reader.services.remove('/web')
    assert.deepEqual((await engine.list(logPrefix)).entries, [])
  })
