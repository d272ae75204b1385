/** `cardumen backup` and `restore` of a system in a real etcd. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { systemFormat } from '../../../src/engines/system-format.ts'
import { EtcdClient } from '../../../src/engines/etcd/etcd-client.ts'
import { revisionOf } from '../../../src/engines/etcd/kv-messages.ts'
import { EtcdTransfer } from '../../../src/engines/etcd/etcd-transfer.ts'
import type { Restored } from '../../../src/engines/sqlite/state-backup.ts'
import { backUpServer } from '../../../src/system/node/operations/server-backup.ts'
import { openEtcdEngine } from '../../../src/engines/etcd/etcd-engine.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { furtherVariant } from '../../support/effort.ts'
import { eventually } from '../../support/eventually.ts'
import { MovingMachine } from './fixtures/moving-machine.ts'

/** Enrols the others through the first, and leaves all of them down. */
async function addHosts(first: MovingMachine, ...others: MovingMachine[]): Promise<void> {
  await first.json(['up', '--members', '0'])
  for (const other of others) {
    const { token } = await first.json<{ token: string }>(['token', 'create', ...first.asRoot])
    await other.json(['join', token, '--members', '0', ...other.asHost])
  }
  for (const machine of [first, ...others]) await machine.json(['down'])
}

describe('a backup of etcd', slowWithEtcd, () => {
  it('is of one moment while others write and etcd compacts, and SQLite restores it', async () => {
    await using etcd = await startEtcd()
    await using machine = new MovingMachine('a')
    const access = etcd.access('shop')
    await using engine = await openEtcdEngine({ ...access, folder: machine.folder })
    await Promise.all(Array.from({ length: 3_000 }, (_, index) => engine.put(`test/m${index}`, new Uint8Array())))
    await engine.put('test/leased', new Uint8Array(), { lease: (await engine.grantLease({ ttlMs: 60_000 })).id })
    const writes: Promise<unknown>[] = []
    const writeBothEnds = (): void => {
      const value = Buffer.from(`${writes.length}`)
      writes.push(engine.transact({ then: ['test/a', 'test/z'].map((key) => ({ kind: 'put', key, value })) }))
    }
    writeBothEnds()
    await Promise.all(writes)
    using client = new EtcdClient(access)
    let compaction: Promise<unknown> | undefined
    const onProgress = (): void => {
      writeBothEnds()
      compaction ??= client
        .call('KV/Put', { 1: 'other' })
        .then((put) => client.call('KV/Compact', { 1: revisionOf(put) }))
    }
    await backUpServer({ engine: access }, join(machine.folder, 'busy.db'), { onProgress })
    await Promise.all([...writes, compaction])
    await machine.json(['backup', 'quiet.db', '--engine', access.address])

    for (const file of ['busy.db', 'quiet.db']) {
      await machine.json(['restore', file])
      const rows = await machine.rows()
      assert.equal(Object.keys(rows).length, 3_002)
      assert.equal(rows['test/a'], rows['test/z'])
    }
  })

  it('is restored in place, with the hosts as they are now, and that can be undone', async () => {
    await using etcd = await startEtcd()
    await using a = new MovingMachine('a')
    await using b = new MovingMachine('b')
    await using expelled = new MovingMachine('c')
    await a.fill(1)
    await a.json(a.migration(etcd.access('shop').address))
    await addHosts(a, b, expelled)
    const file = join(b.folder, 'backup.db')
    await b.json(['backup', file])
    await a.output(['host', 'expel', 'c', ...a.asRoot])
    const revision = await b.fill(2)
    await using member = await b.member('m1')
    await a.refuses(['restore', file, ...a.asRoot], /The system is running: member m1\./)
    await member.close()

    const { replaced = '' } = await a.json<Restored>(['restore', file, ...a.asRoot])
    assert.deepEqual(Object.keys(await b.rows()), ['test/0'])
    assert.ok((await b.fill(1)) > revision)
    await assert.rejects(expelled.engine(), { code: 'engine-refused' })
    await b.member('m1').then(async (again) => {
      await eventually(async () =>
        assert.deepEqual(
          (await a.members()).map(({ name, state }) => [name, state]),
          [['m1', 'live']],
        ),
      )
      await again.close()
    })
    await a.json(['restore', replaced, ...a.asRoot])
    assert.deepEqual(Object.keys(await b.rows()), ['test/0', 'test/1'])
  })

  it('brings the system back after the loss of etcd, on an old host or a new one', furtherVariant, async () => {
    await using lost = await startEtcd()
    await using a = new MovingMachine('a')
    await using b = new MovingMachine('b')
    await using fresh = new MovingMachine('c')
    await a.fill(1)
    await a.json(a.migration(lost.access('shop').address))
    await addHosts(a, b)
    await a.run(['mkdir', '/kept'])
    const file = join(a.folder, 'backup.db')
    await a.json(['backup', file])
    const revision = await a.fill(500)
    await lost.close()

    for (const first of [b, fresh]) {
      await using etcd = await startEtcd()
      await first.json(['restore', file, '--engine', etcd.access('shop').address, ...first.asHost, ...first.asRoot])
      await a.output(['host', 'leave', '--force'])
      await addHosts(first, a)
      assert.equal((await a.run(['ls'])).stdout, 'kept/\n')
      assert.ok((await a.fill(1)) > revision)
    }
  })

  it('that is cut off or of another system changes nothing; the file that a migration left is one', async () => {
    await using etcd = await startEtcd()
    await using machine = new MovingMachine('a')
    await using stranger = new MovingMachine('a')
    await using fresh = new MovingMachine('a')
    const { address } = etcd.access('shop')
    const foreign = join(stranger.folder, 'foreign.db')
    await stranger.fill(1_000)
    await stranger.json(['backup', foreign])
    writeFileSync(join(machine.folder, 'cut.db'), readFileSync(foreign).subarray(0, 30_000))
    await machine.fill(1)
    await machine.json(machine.migration(address))

    await machine.refuses(['restore', 'cut.db', ...machine.asRoot], /\[state-damaged\]/)
    await machine.refuses(['restore', foreign, ...machine.asRoot], /is a host of another system/)
    const intoEtcd = ['restore', foreign, '--engine', address, ...fresh.asHost, ...fresh.asRoot]
    await fresh.refuses(intoEtcd, /belongs to another system/)
    await stranger.refuses(intoEtcd, /has a system in SQLite/)
    assert.deepEqual(await machine.rows(), { 'test/0': 'value' })

    await fresh.json(['restore', join(machine.stateFolder, 'state.db')])
    assert.deepEqual(await fresh.rows(), { 'test/0': 'value' })
  })

  it('is not mixed with another that is restored at the same time', furtherVariant, async () => {
    await using etcd = await startEtcd()
    const restore = async (key: string, meanwhile?: () => Promise<void>): Promise<void> => {
      async function* rows(): AsyncGenerator<{ key: string; value: Uint8Array; revision: 1; createdRevision: 1 }> {
        await meanwhile?.()
        yield { key, value: new Uint8Array(), revision: 1, createdRevision: 1 }
      }
      await using transfer = await EtcdTransfer.begin(etcd.access('shop'))
      await transfer.fill(
        { systemId: 'id', format: systemFormat, revision: 1, rowCount: 1, rows, get: () => undefined },
        'closed',
        [],
        {},
      )
      await transfer.open()
    }
    await assert.rejects(
      restore('earlier', () => restore('later')),
      /Another command is restoring/,
    )
    await using reading = await EtcdTransfer.begin(etcd.access('shop'))
    const snapshot = await reading.snapshot(() => false)
    assert.deepEqual(await Array.fromAsync(snapshot.rows(), ({ key }) => key), ['later'])
  })
})
