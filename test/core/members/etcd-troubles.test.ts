/** Whole members on a real etcd that is old, compacted or full, and members whose own main thread is the trouble. */
import assert from 'node:assert/strict'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { defineService, join, type System } from '../../../src/cardumen.ts'
import { systemFormat } from '../../../src/engines/system-format.ts'
import { EtcdRelay } from '../../engines/fixtures/etcd-relay.ts'
import { EtcdSystem } from '../../engines/fixtures/etcd-system.ts'
import { type Etcd, slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { setUpHost } from '../../kernel/links/test-hosts.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

const Bell = defineService('bell', { ring: {} })
const bell = { ring: () => undefined }

/** Blocks this thread in every turn of its event loop, as a program does that computes in long steps. */
function keepBusy(stepMs: number): Disposable {
  const step = (): void => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stepMs)
    next = setImmediate(step)
  }
  let next = setImmediate(step)
  return { [Symbol.dispose]: () => clearImmediate(next) }
}

describe('members on etcd', slowWithEtcd, () => {
  const owned = new AsyncDisposableStack()
  let etcd: Etcd
  let folder: string
  before(async () => {
    etcd = owned.use(await startEtcd())
    folder = owned.use(temporaryFolder()).path
  })
  after(() => owned.disposeAsync())

  async function memberOn(name: string, { access, client }: EtcdSystem, engine = access.address): Promise<System> {
    const home = joinPath(folder, client.address.prefix, name)
    await setUpHost(home, name, access)
    return await join({ home, name, engine, leaseTtlMs: 120_000 })
  }

  it('call each other and use the directory after a trillion revisions', async () => {
    await using stored = new EtcdSystem(etcd)
    const record = { format: systemFormat, systemId: 'ab'.repeat(16), revisionOffset: 1e12 }
    await stored.rawPut(stored.layout.system, JSON.stringify(record))
    await using a = await memberOn('a', stored)
    await using b = await memberOn('b', stored)
    const { capability } = await a.serve(Bell, bell, { identity: 'bell' })
    await Promise.all([a.directory.create('/one'), a.directory.create('/two')])
    const from = await b.directory.enter('/one/bell', capability)
    await b.open(Bell, '/one/bell').ring()
    assert.deepEqual(await Array.fromAsync(b.directory.list('/two')), [])
    const sequence = await a.directory.enter('/one/other', capability)
    assert.equal((await b.directory.watch('/one', { from }).next()).value?.sequence, sequence)
  })

  it('catch up with members and names whose changes were compacted during a cut', async () => {
    await using stored = new EtcdSystem(etcd)
    using relay = await EtcdRelay.to(etcd)
    await using earlier = await memberOn('earlier', stored)
    await earlier.serve(Bell, bell, { name: 'bell' })
    await using cut = await memberOn('cut', stored, stored.at(relay.endpoint).address)
    await cut.open(Bell).ring()
    relay.onRequest = (request) => request.break()
    relay.cut()
    await earlier.close()
    await using later = await memberOn('later', stored)
    await later.serve(Bell, bell, { name: 'bell' })
    await stored.compact()
    relay.heal()
    const known = (): string =>
      [...cut.members(), ...cut.internals.member.servers('bell')].map(({ address }) => address).join()
    await until(() => /^cut#\d+,later#\d+,later#\d+$/.test(known()), 'the present members and servers')
    await cut.open(Bell).ring()
  })

  it('keep calling while it is out of space, and free an identity that was closed meanwhile', async () => {
    await using stored = new EtcdSystem(etcd)
    const alarm = (action: 1 | 2): Promise<unknown> =>
      stored.client.call('Maintenance/Alarm', { 1: action, 2: 1, 3: 1 })
    await using a = await memberOn('a', stored)
    await using b = await memberOn('b', stored)
    const served = await a.serve(Bell, bell, { identity: 'bell' })
    await a.directory.enter('/bell', served.capability)
    await alarm(1)
    try {
      await b.open(Bell, '/bell').ring()
      const full = { code: 'disk-full', executed: 'no' }
      await assert.rejects(b.directory.enter('/more', served.capability), full)
      await assert.rejects(memberOn('c', stored), full)
      await assert.rejects(served.close(), full)
    } finally {
      await alarm(2)
    }
    await until(
      async () => (await b.internals.member.engine.get(served.fence[0]?.key ?? '')) === undefined,
      'the identity',
    )
    await b.serve(Bell, bell, { identity: 'bell' })
    await b.directory.enter('/more', served.capability)
    await a.open(Bell, '/more').ring()
  })

  it('reach it again after a restart, although their main thread is busy', async () => {
    await using stored = new EtcdSystem(etcd)
    const engine = await stored.open({ requestTimeoutMs: 10_000 })
    await etcd.nodes[0].kill()
    await etcd.nodes[0].start()
    using _ = keepBusy(3_100)
    assert.equal(await engine.get('a'), undefined)
  })

  it('link with another host, although their main thread is busy', async () => {
    await using stored = new EtcdSystem(etcd)
    await using a = await memberOn('a', stored)
    await a.serve(Bell, bell, { name: 'bell' })
    await using b = await memberOn('b', stored)
    await until(() => a.members().length === 2, 'both members')
    using _ = keepBusy(1_100)
    await b.open(Bell).ring()
  })
})
