/** Opening a system in etcd, and losing it: wrong endpoints, foreign or newer data, TLS, users. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { revision } from '../../src/base/identifiers.ts'
import { prefixEnd } from '../../src/engines/etcd/kv-messages.ts'
import { systemFormat } from '../../src/engines/system-format.ts'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import { bytes, failsWith, keysUnder, textOf, WatchReader, within } from '../conformance/engine-assertions.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { EtcdRelay } from './fixtures/etcd-relay.ts'
import { EtcdSystem } from './fixtures/etcd-system.ts'
import { closedEndpoint, type Etcd, needsEtcd, slowWithEtcd, startEtcd } from './fixtures/etcd.ts'

const record = { format: systemFormat, systemId: 'a'.repeat(32), revisionOffset: 5_000 }
const x = bytes('x')

describe('opening a system in etcd', needsEtcd, () => {
  let etcd: Etcd
  before(async () => (etcd = await startEtcd()))
  after(() => etcd.close())

  it('names the endpoint if etcd is down, and can be cancelled', async () => {
    await using system = new EtcdSystem(etcd)
    const endpoint = await closedEndpoint()
    const message = new RegExp(`unreachable.*${endpoint}: ECONNREFUSED`)
    await assert.rejects(system.open({ ...system.at(endpoint), openTimeoutMs: 1 }), { code: 'engine-failed', message })
    await failsWith(system.open({ ...system.at(endpoint), signal: AbortSignal.timeout(20) }), 'cancelled')
  })

  it('waits for an etcd that is still starting', slow, async () => {
    await using system = new EtcdSystem(etcd)
    await etcd.nodes[0].kill()
    const [engine] = await Promise.all([system.open(), etcd.nodes[0].start()])
    assert.deepEqual(await keysUnder(engine, ''), [])
  })

  it('works if most endpoints are closed or silent', slow, async () => {
    using silent = await EtcdRelay.to(etcd)
    silent.onRequest = () => undefined
    await using system = new EtcdSystem(etcd)
    const endpoints = [await closedEndpoint(), silent.endpoint, await closedEndpoint(), etcd.nodes[0].endpoint]
    const engine = await system.open(system.at(...endpoints))
    await engine.put('a', x, { lease: (await engine.grantLease({ ttlMs: 60_000 })).id })
    assert.equal(await textOf(engine, 'a'), 'x')
  })

  for (const [what, value, code] of [
    ['data of a newer version', { format: systemFormat + 1 }, 'state-newer'],
    ['a record of another program', 'hello', 'state-damaged'],
    ['another system under its prefix', { ...record, systemId: 'b'.repeat(32) }, 'state-damaged'],
    ['a system that was closed', { ...record, closed: 'It was moved.' }, 'state-in-use'],
  ] as const) {
    it(`refuses ${what}, and changes nothing`, async () => {
      await using system = new EtcdSystem(etcd)
      await system.rawPut(system.layout.system, JSON.stringify(value))
      const stored = await system.rawList(system.client.address.dataPrefix)
      await failsWith(system.open({ systemId: record.systemId }), code)
      assert.deepEqual(await system.rawList(system.client.address.dataPrefix), stored)
    })

    it(`stops writing, and fails for good, when it finds ${what} later`, slow, async () => {
      await using system = new EtcdSystem(etcd)
      await system.rawPut(system.layout.system, JSON.stringify(record))
      const engine = await system.open()
      const lease = await engine.grantLease({ ttlMs: 60_000 })
      await system.rawPut(system.layout.system, JSON.stringify(value))
      await assert.rejects(engine.put('a', x), { code })
      assert.deepEqual(
        [engine.failure?.code, lease.isLive(), await system.rawList(system.layout.rows)],
        [code, false, []],
      )
    })
  }

  it('creates no system if one is expected, or among keys that are there', async () => {
    await using system = new EtcdSystem(etcd)
    await failsWith(system.open({ systemId: record.systemId }), 'system-absent')
    await system.rawPut(`${system.layout.rows}a`, 'x')
    await failsWith(system.open(), 'state-damaged')
    assert.deepEqual(await system.rawList(system.layout.system), [])
  })

  it('keeps systems with nested prefixes apart', slow, async () => {
    await using outer = new EtcdSystem(etcd, 'shop')
    await using inner = new EtcdSystem(etcd, 'shop/test')
    await (await inner.open()).put('a', x)
    assert.deepEqual(await keysUnder(await outer.open(), ''), [])
    await failsWith(outer.open(etcd.access('shop/data/rows')), 'option-invalid')
  })

  it('continues above the offset of imported rows, and has no history before them', async () => {
    await using system = new EtcdSystem(etcd)
    await system.rawPut(`${system.layout.rows}a`, 'x')
    await system.rawPut(system.layout.system, JSON.stringify({ ...record, restored: true }))
    const engine = await system.open({ systemId: record.systemId })
    const listing = await engine.list('')
    assert((listing.entries[0]?.revision ?? 0) > record.revisionOffset)
    await failsWith(new WatchReader(engine.watch('', { from: revision(4_000) })).next(), 'compacted')
    await engine.put('b', x)
    assert.deepEqual(await new WatchReader(engine.watch('', { from: revision(listing.revision + 1) })).takeKeys(1), [
      'b',
    ])
  })

  it('fails for good if etcd goes back to an earlier state', slow, async () => {
    await using present = await startEtcd()
    await using past = await startEtcd()
    await using system = new EtcdSystem(present, 'shop')
    await using copy = new EtcdSystem(past, 'shop')
    for (const each of [system, copy]) await each.rawPut(each.layout.system, JSON.stringify(record))
    await past.nodes[0].kill()
    const engine = await system.open(system.at(present.nodes[0].endpoint, past.nodes[0].endpoint))
    await engine.put('a', x)
    await present.nodes[0].kill()
    await past.nodes[0].start()
    await assert.rejects(engine.get('a'), { code: 'state-damaged', message: /went back from revision/ })
  })
})

describe('an etcd with TLS and users', slowWithEtcd, () => {
  const authority = createAuthority({ name: 'etcd' })
  const tls = { ca: authority.certificate, ...issueLeaf(authority, { name: 'node', addresses: ['127.0.0.1'] }) }
  let etcd: Etcd
  before(async () => {
    etcd = await startEtcd({ tls })
    await using system = new EtcdSystem(etcd)
    await addUser(system, 'root')
    await system.client.call('Auth/AuthEnable', {})
  })
  after(() => etcd.close())

  it('is refused without TLS, and if another authority is trusted', async () => {
    await using system = new EtcdSystem(etcd)
    await assert.rejects(system.open({ ca: undefined, openTimeoutMs: 1 }), /if it uses TLS, give its authority/)
    const ca = createAuthority({ name: 'other' }).certificate
    await assert.rejects(system.open({ ca, openTimeoutMs: 1 }), /its certificate is not trusted/)
  })

  it('refuses a missing user, a wrong password and the prefix of another system', async () => {
    await using system = new EtcdSystem(etcd)
    const login = await addUser(system, 'a')
    const code = 'engine-refused'
    await assert.rejects(system.open(), { code, message: /requires a user/ })
    await assert.rejects(system.open({ ...login, password: 'mistyped' }), {
      code,
      message: /^(?!.*mistyped).*is wrong/,
    })
    await assert.rejects(system.open({ ...login, ...etcd.access('other') }), { code, message: /does not permit/ })
  })

  it('keeps serving an engine while users change, and after its token has become invalid', async () => {
    await using system = new EtcdSystem(etcd)
    const login = await addUser(system, 'b')
    const engine = await system.open(login)
    const lease = await engine.grantLease({ ttlMs: 60_000 })
    const keys = Array.from({ length: 40 }, (_, index) => `key/${index}`)
    const seen = new WatchReader(engine.watch('')).takeKeys(keys.length)
    for (const key of keys) {
      await Promise.all([addUser(system, key), engine.put(key, x, { lease: lease.id }), engine.get(key)])
      await system.client.call('Auth/UserChangePassword', { 1: login.user, 2: login.password })
      if (key === 'key/20') await etcd.nodes[0].kill().then(() => etcd.nodes[0].start())
    }
    assert.deepEqual(await seen, keys)
    await lease.revoke()
    assert.deepEqual(await keysUnder(engine, ''), [])
  })

  it('serves hundreds of watches beside the requests of one connection', async () => {
    await using system = new EtcdSystem(etcd)
    const engine = await system.open(await addUser(system, 'watcher'))
    const from = await engine.put('a', x)
    const watches = Array.from({ length: 600 }, () => new WatchReader(engine.watch('', { from })))
    await Promise.all(watches.map((watch) => watch.next()))
    await engine.put('b', x)
    for (const watch of watches) assert.deepEqual(await watch.takeKeys(1), ['b'])
  })

  it('ends the watches and leases of an idle engine whose user was deleted', async () => {
    await using system = new EtcdSystem(etcd)
    const engine = await system.open(await addUser(system, 'c'))
    const lease = await engine.grantLease({ ttlMs: 5_000 })
    const expelled = { code: 'engine-refused', message: /expelled/ }
    const watched = assert.rejects(new WatchReader(engine.watch('')).next(), expelled)
    await system.client.call('Auth/UserDelete', { 1: 'c' })
    await Promise.all([watched, within(lease.ended, 'the end of the lease')])
    await assert.rejects(engine.get('a'), expelled)
    await until(async () => (await system.rawList(system.layout.holders)).length === 0, 'the expiry of the lease')
  })
})

/** Adds a user who may read and write the system's data. */
async function addUser({ client }: EtcdSystem, user: string): Promise<{ user: string; password: string }> {
  const { dataPrefix } = client.address
  const password = `of ${user}`
  const longTimeout = { attemptTimeoutMs: 60_000 }
  await client.call('Auth/UserAdd', { 1: user, 2: password, 3: {} }, longTimeout)
  await client.call('Auth/RoleAdd', { 1: user }, longTimeout)
  await client.call('Auth/RoleGrantPermission', { 1: user, 2: { 1: 2, 2: dataPrefix, 3: prefixEnd(dataPrefix) } })
  await client.call('Auth/UserGrantRole', { 1: user, 2: user })
  return { user, password }
}
