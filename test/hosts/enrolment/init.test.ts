/** `cardumen init` in etcds and state folders of every kind. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { EtcdClient } from '../../../src/engines/etcd/etcd-client.ts'
import { range } from '../../../src/engines/etcd/kv-messages.ts'
import { createAuthority } from '../../../src/core/node/hosts/certificates.ts'
import { addUser, namesOf } from '../../../src/core/node/hosts/etcd-users.ts'
import { enrolledHost } from '../../../src/core/node/hosts/host-file.ts'
import { hostLocationOf } from '../../../src/core/node/hosts/host-location.ts'
import { initSystem } from '../../../src/core/node/hosts/init.ts'
import { passwordPath, readEngineCa, rootAccessOf, rootPassword } from '../../../src/core/node/hosts/root-access.ts'
import { writePrivateFileOnce } from '../../../src/core/node/local/private-file.ts'
import { closedEndpoint, slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { assertFails, Machine, Machines } from './fixtures/machines.ts'

test('bad input is refused before etcd is asked', async () => {
  await using a = new Machine('a')
  const init = ['init', '--engine', `etcd://${await closedEndpoint()}/shop`, ...a.locationArguments()]
  const cases: readonly [readonly string[], RegExp][] = [
    [['init'], /required option '--engine/],
    [[...init, '--engine', 'redis://localhost/shop'], /must begin with postgres:.* or etcd:/],
    [[...init, '--engine', 'postgres://localhost/shop'], /has no enrolment/],
    [[...init, '--name', 'A b'], /The name "A b" is not valid/],
    [[...init, '--site', ''], /The site "" is not valid/],
    [[...init, '--address', '127.0.0.1:80'], /without a port/],
    [[...init, '--ports', '9-1'], /Give a range/],
    [[...init, '--engine-ca', 'package.json'], /not a certificate/],
    [[...init, '--password-file', 'absent'], /absent cannot be read/],
    [[...init, '--global'], /excludes --home/],
    [['join', 'env:ABSENT'], /is not set/],
    [['token', 'create'], /is not enrolled/],
    [['host', 'leave'], /is not enrolled/],
    [['etcd-config', '../a'], /A node is "..\/a"/],
    [['etcd-config', 'a:65535'], /A node is/],
    [['etcd-config', 'a', 'a:2380'], /a:2380 would be used twice/],
    [['etcd-config', 'a', '--existing'], /lacks ca.pem/],
    [['etcd-config', 'a', '--out', '.'], /is not empty/],
  ]
  for (const [args, error] of cases) await assertFails(a.run(args), error)
  await a.member('m1')
  await assertFails(a.run(init), /in SQLite.*\n.*cardumen migrate --to etcd:/)
})

test('passwords and certificates survive pasting and editors', async () => {
  await using a = new Machine('a')
  const { certificate } = createAuthority({ name: 'etcd' })
  const file = a.write('pasted', '')
  const pastings: readonly ((text: string) => string)[] = [
    (text) => `\uFEFF${text.replaceAll('\n', '\r\n')}`,
    (text) => `\n${text.replaceAll(/^|$/gm, '  ')}\n\n`,
    (text) => text.replaceAll('\n', ' '),
  ]
  for (const paste of pastings) {
    writeFileSync(file, paste('dos años\n'))
    assert.equal(rootPassword(a.stateFolder, { passwordFile: file }), 'dos años')
    writeFileSync(file, paste(certificate.repeat(2)))
    assert.equal(readEngineCa(file), certificate.repeat(2))
  }
})

describe('init', slowWithEtcd, () => {
  test('can be repeated after it was interrupted at any step of setting up authentication', async (context) => {
    await using etcd = await startEtcd()
    await using a = new Machine('a')
    const options = { folder: a.stateFolder, engine: etcd.access('shop').address, name: 'a', address: '127.0.0.1' }
    // oxlint-disable-next-line typescript/unbound-method -- it is called with its client below
    const { call } = EtcdClient.prototype
    const interruptions = new Set<string>()
    // Each attempt ends after the first change that no earlier one has made.
    context.mock.method(
      EtcdClient.prototype,
      'call',
      async function (this: EtcdClient, ...args: Parameters<typeof call>) {
        const answer = await call.apply(this, args)
        const [method, { 1: subject }] = args
        const step = `${method} ${typeof subject === 'string' ? subject : ''}`
        if (!/^Auth\/(?!.*List)/.test(method) || interruptions.has(step)) return answer
        interruptions.add(step)
        throw new Error('interrupted')
      },
    )
    while (!(await initSystem(options).catch((error: unknown) => assert.match(String(error), /interrupted/))));
    assert.ok(interruptions.size >= 8, [...interruptions].join())
    await a.output(['init', '--engine', options.engine, ...a.locationArguments()])
    assert.equal(await a.hosts(), 'a up')
    using root = new EtcdClient(rootAccessOf(a.stateFolder, {}))
    assert.deepEqual(await namesOf(root, 'User'), [enrolledHost(a.stateFolder).engine.user, 'root'])
  })

  test('does not lock the other clients of an etcd out, and works once its administrator has acted', async () => {
    await using etcd = await startEtcd()
    await using a = new Machine('a')
    const init = ['init', '--engine', etcd.access('shop').address, ...a.locationArguments()]
    using other = new EtcdClient(etcd.access('other'))
    for (const key of ['/shopping', '/mail']) {
      await other.call('KV/Put', { 1: key, 2: 'value' })
      await assertFails(a.run(init), new RegExp(`such as "${key}".*\n.*etcdctl auth enable`))
    }
    await addUser(other, 'root', 'chosen', 'root')
    await assertFails(a.run(init), /it has the user "root"/)
    await other.call('Auth/AuthEnable', {})
    await assertFails(a.run(init), /needs the password of the user "root"/)
    await assertFails(a.run(init, { env: { CARDUMEN_ENGINE_PASSWORD: 'mistaken' } }), /refused the password/)
    await a.output(init, { env: { CARDUMEN_ENGINE_PASSWORD: 'chosen\r' } })
    assert.throws(() => readFileSync(passwordPath(a.stateFolder)), { code: 'ENOENT' })
  })

  test('refuses a second system under one prefix, and with --existing revives one that has lost all hosts', async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = machines.add('b')
    const init = ['init', '--engine', machines.engine, ...machines.ca, ...machines.password, ...b.locationArguments()]
    await assertFails(b.run(init), /already has a system under \/shop, with the host "a"/)
    await assertFails(a.run(['init', '--engine', `${machines.engine}2`, ...a.locationArguments()]), /already enrolled/)
    await a.output(['down'])
    await assertFails(a.run(['token', 'create']), /No host of the system is up/)
    await a.output(['host', 'engine', machines.engine.replace('/shop', `,${await closedEndpoint()}/shop`)])
    await b.output([...init, '--existing'])
    assert.equal(await b.hosts(), 'a down, b up')
    assert.equal(await b.output(['host', 'engine']), machines.engine)
    assert.equal(enrolledHost(b.stateFolder).authority, enrolledHost(a.stateFolder).authority)
  })

  test("keeps the authority's key from hosts, sealed with a password that can be changed", async () => {
    await using machines = new Machines()
    const a = await machines.init()
    using host = new EtcdClient(enrolledHost(a.stateFolder).engine)
    for (const key of ['/shop/admin/authority', '/shop2/data/system'])
      await assert.rejects(host.call('KV/Range', range(key)), { code: 'engine-refused' })
    const access = rootAccessOf(a.stateFolder, {})
    using root = new EtcdClient(access)
    const stored = (await root.call('KV/Range', range('/shop/admin/authority'))).message(2).text(5)
    assert.deepEqual(stored.match(/BEGIN [A-Z ]+/g), ['BEGIN CERTIFICATE'])
    await root.call('Auth/UserChangePassword', { 1: 'root', 2: 'changed' })
    const env = { CARDUMEN_ENGINE_PASSWORD: 'changed' }
    await assertFails(a.run(['token', 'create'], { env }), /sealed with an earlier password/)
    await a.output(['token', 'create'], { env: { ...env, CARDUMEN_ENGINE_OLD_PASSWORD: access.password } })
    await a.output(['token', 'create'], { env })
  })

  test('run several times at once, leaves the passwords that etcd has', async () => {
    await using etcd = await startEtcd()
    await using a = new Machine('a')
    const options = { folder: a.stateFolder, engine: etcd.access('shop').address, name: 'a', address: '127.0.0.1' }
    await Promise.allSettled([1, 2, 3].map(() => initSystem(options)))
    await initSystem(options)
    assert.equal(await a.hosts(), 'a down')
    await a.output(['token', 'ls'])
    const password = readFileSync(passwordPath(a.stateFolder), 'utf8')
    assert.equal(writePrivateFileOnce(passwordPath(a.stateFolder), 'too late'), password)
  })

  test('takes the local address towards an endpoint that answers', async () => {
    await using etcd = await startEtcd()
    const closed = await closedEndpoint()
    assert.equal(
      (await hostLocationOf({ name: 'a' }, `etcd://${closed},${etcd.nodes[0]?.endpoint}/shop`)).address,
      '127.0.0.1',
    )
    await assert.rejects(hostLocationOf({ name: 'a' }, `etcd://${closed}/shop`), { code: 'engine-failed' })
  })
})
