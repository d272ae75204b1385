/** Hosts that are lost, expelled, paused or leave, and an etcd that is away or changes. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { defineService, join } from '../../../src/cardumen.ts'
import { EtcdClient } from '../../../src/engines/etcd/etcd-client.ts'
import { range } from '../../../src/engines/etcd/kv-messages.ts'
import type { Served } from '../../../src/kernel/serving.ts'
import { runningDaemons } from '../../../src/core/node/local/daemon-records.ts'
import type { EtcdConfig } from '../../../src/core/node/hosts/etcd-config.ts'
import { revokesLiveLeases } from '../../../src/engines/etcd/known-faults.ts'
import { enrolledHost } from '../../../src/core/node/hosts/host-file.ts'
import { rootAccessOf } from '../../../src/core/node/hosts/root-access.ts'
import { hasState } from '../../../src/core/node/local/state-folder.ts'
import { MemberService } from '../../../src/core/members/status/interface.ts'
import type { System } from '../../../src/system/system.ts'
import { ended } from '../../cli/fixtures/sandbox.ts'
import { slowWithEtcd } from '../../engines/fixtures/etcd.ts'
import { furtherVariant } from '../../support/effort.ts'
import { until } from '../../support/until.ts'
import { assertFails, etcdLocation, Machines } from './fixtures/machines.ts'

function pidOf(system: System, name: string): number | undefined {
  return system.members().find(({ id }) => id === name)?.pid
}

describe('hosts', slowWithEtcd, () => {
  test('after the first host is lost, machines still join, and one can take its name', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b', 1)
    const earlier = await a.token()
    await a.switchOff()
    const c = machines.add('c')
    await c.output(['join', earlier, ...c.locationArguments()])
    await assertFails(b.run(['token', 'create']), /needs the password.*\n.*engine-password/)
    await b.output(['host', 'expel', 'a', ...machines.password])
    const successor = machines.add('a')
    await successor.output(['join', await b.token(...machines.password), ...successor.locationArguments()])
    assert.equal(await c.hosts(), 'a up, b up, c up')
    await using system = await join({ home: successor.home })
    assert.equal((await system.open(MemberService, 'member.b.m1').status()).pid, b.daemons()['b.m1'])
  })

  test('an expelled host can neither reach members nor read or write the engine, until it joins again', async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b', 1)
    await using onA = await join({ home: a.home, name: 'stays' })
    await using onB = await join({ home: b.home, name: 'goes', leaseTtlMs: 3_600_000 })
    // Otherwise its end would set the exit code of this process.
    void onB.ended
    using client = new EtcdClient(enrolledHost(b.stateFolder).engine)
    const call = (): Promise<unknown> => onB.open(MemberService, 'member.stays').status()
    const read = (): Promise<unknown> => client.call('KV/Range', range('/shop/data/system'))
    const write = (): Promise<unknown> => client.call('KV/Put', { 1: '/shop/data/rows/note', 2: 'text' })
    await Promise.all([call(), read(), write()])
    await assertFails(a.run(['host', 'expel', 'a']), /"a" is this host/)
    await assertFails(a.run(['host', 'expel', 'z']), /No host is named "z"/)
    await a.output(['exec', '-d', '--name', 'long', '--on', 'b', 'sleep', '600'])
    await a.output(['host', 'expel', 'b'])
    assert.match(await a.output(['audit']), /stopped.*b\.m1 long/)
    await until(() => onA.members().every(({ host }) => host === 'a'), 'its members are gone')
    await assert.rejects(call, { name: 'CardumenError' })
    for (const use of [read, write, () => join({ home: b.home })]) await assert.rejects(use, { code: 'engine-refused' })
    await assertFails(b.run(['up']), /this host was expelled/)
    assert.doesNotMatch((await b.run(['doctor'])).stdout, /replace those nodes/)
    await until(() => b.log('b.m1').includes('this host was expelled'), 'its daemon knows why')
    assert.equal(await a.hosts(), 'a up')
    await b.output(['host', 'leave'])
    await b.output(['join', await a.token(), ...b.locationArguments()])
    assert.equal(await a.hosts(), 'a up, b up')
  })

  test('the identity of an expelled owner becomes free only when its lease would have ended', async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b')
    const serve = (system: System, identity: string): Promise<Served> =>
      system.serve(defineService('desk', {}), {}, { identity })
    await using onA = await join({ home: a.home })
    await using brief = await join({ home: b.home })
    await using lasting = await join({ home: b.home, leaseTtlMs: 3_600_000 })
    for (const expelled of [brief, lasting]) void expelled.ended
    const [{ fence }] = await Promise.all([serve(brief, 'brief'), serve(lasting, 'lasting')])
    await brief.directory.create('/kept')
    await a.output(['host', 'expel', 'b'])
    await onA.directory.lookup('/kept')
    await until(async () => !(await onA.internals.member.engine.get(fence[0]?.key ?? '')), 'the shorter lease is over')
    await serve(onA, 'brief')
    await assert.rejects(serve(onA, 'lasting'), { code: 'port-taken' })
  })

  test('a host with the only copy of a file goes only after a drain', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b')
    await a.output(['put', import.meta.filename, '/only', '--copies', '1'])
    await assertFails(a.run(['host', 'leave']), /only copy of 1 file.*\n.*"cardumen drain a"/)
    await assertFails(b.run(['host', 'expel', 'a', ...machines.password]), /only copy of 1 file/)
    await b.output(['up', '--members', '1'])
    await a.output(['drain', 'a'])
    await a.output(['host', 'leave'])
    assert.match(await b.output(['cat', '/only']), /only copy/)
  })

  test('a host leaves without the password, and with --force without etcd', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b', 1)
    using client = new EtcdClient(enrolledHost(b.stateFolder).engine)
    await b.output(['host', 'leave'])
    assert.equal(await a.hosts(), 'a up')
    await a.output(['token', 'ls'])
    await assert.rejects(client.call('KV/Range', range('/shop/data/system')), { code: 'engine-refused' })
    await machines.nodes[0]?.kill()
    await a.output(['host', 'leave', '--force'])
    for (const host of [a, b]) assert.deepEqual([hasState(host.stateFolder), host.daemons()], [false, {}])
  })

  test(
    'daemon and agent join again after a pause that cost them their leases, even if they cannot log',
    furtherVariant,
    async () => {
      await using machines = new Machines()
      const a = await machines.init()
      const b = machines.add('b')
      mkdirSync(`${b.stateFolder}/logs`, { recursive: true, mode: 0o700 })
      for (const name of ['agent', 'b.m1']) symlinkSync('/dev/full', `${b.stateFolder}/logs/${name}.log`)
      await b.output(['join', await a.token(), ...b.locationArguments(1)])
      await using system = await join({ home: a.home })
      const before = b.daemons()
      b.signal('SIGSTOP')
      await until(() => pidOf(system, 'b.m1') === undefined, 'the daemon is gone')
      await until(async () => (await a.hosts()) === 'a up, b down', 'the host is down')
      await assertFails(b.run(['up']), /Stopped by a signal: agent, b.m1.*\n.*kill -CONT/)
      b.signal('SIGCONT')
      await until(() => pidOf(system, 'b.m1') !== undefined, 'the daemon is back')
      await until(async () => !(await a.output(['status'])).includes('no agent'), 'the agent is back')
      await b.output(['up', '--members', '1'])
      for (const host of [a, b]) host.write('parent.ts', 'console.log(process.ppid)')
      assert.equal(Number(await a.output(['run', '--on', 'b.m1', 'parent.ts'])), before['b.m1'])
      assert.deepEqual(b.daemons(), before)
    },
  )

  test('down and up work while etcd is away, and the daemons join when it is back', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init(1)
    await machines.nodes[0]?.kill()
    assert.match(await a.output(['down']), /ended by SIGTERM\n1 member and the agent stopped/)
    const { code, stderr } = await a.run(['up', '--members', '1'])
    assert.equal(code, 0)
    assert.match(stderr, /etcd cannot be reached/)
    const started = a.daemons()
    assert.match((await a.run(['doctor'])).stdout, /fail {2}engine: .*unreachable/)
    await machines.nodes[0]?.start()
    await using system = await join({ home: a.home })
    await until(() => pidOf(system, 'a.m1') === started['a.m1'], 'the daemon has joined')
    await a.output(['up', '--members', '1'])
    assert.deepEqual(a.daemons(), started)
  })

  test('two ups at once after a crash leave one process for each name', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init(1)
    await a.switchOff()
    const ups = await Promise.all([0, 1].map(() => ended(a.start(['up', '--members', '1']))))
    for (const { code, stderr } of ups) assert.equal(code, 0, stderr)
    await until(() => runningDaemons(a.stateFolder).length === 2, 'the twins have ended')
    assert.equal(await a.pidOf('a.m1'), a.daemons()['a.m1'])
  })

  test('host serve restarts a member that dies, with its environment, and ends all of them on SIGTERM', async () => {
    await using machines = new Machines()
    const a = await machines.init()
    await assertFails(a.run(['host', 'serve']), /already up/)
    await a.output(['down'])
    await using system = await join({ home: a.home })
    const [envFile, preload] = [`${a.home}/shop.env`, `${a.home}/preload.mjs`]
    writeFileSync(envFile, 'SHOP_KEY=given')
    writeFileSync(preload, 'console.log(`preloaded in ${process.pid}: ${process.env.SHOP_KEY}`)')
    const service = a.start(['host', 'serve', '--members', '1', '--env-file', envFile, '--import', preload])
    const end = ended(service)
    await until(() => pidOf(system, 'a.m1') !== undefined, 'the daemon has joined')
    rmSync(envFile)
    const first = pidOf(system, 'a.m1')
    await a.output(['kill', 'a.m1', '--member', '--signal', 'KILL'])
    await until(() => (pidOf(system, 'a.m1') ?? first) !== first, 'another has joined')
    assert(a.log('a.m1').includes(`preloaded in ${pidOf(system, 'a.m1')}: given`))
    service.kill('SIGTERM')
    const { code, stdout, stderr } = await end
    assert.equal(code, 0, stderr)
    assert.match(stdout, /a\.m1 has died/)
    assert.deepEqual(a.daemons(), {})
  })

  test('the agent, host serve and their members log JSON when asked', furtherVariant, async () => {
    await using machines = new Machines()
    const a = await machines.init()
    await a.output(['down'])
    const textLength = a.log('agent').length
    const membersIn = (text: string): string[] => [
      ...new Set(
        text
          .trimEnd()
          .split('\n')
          .map((line) => (JSON.parse(line) as { member: string }).member),
      ),
    ]
    await a.output(['up', '--members', '0', '--log-format', 'json'])
    await a.output(['down'])
    assert.deepEqual(membersIn(a.log('agent').slice(textLength)), ['agent'])
    const service = a.start(['host', 'serve', '--members', '1', '--log-format', 'json'])
    const end = ended(service)
    const hasLog = (): boolean => existsSync(`${a.stateFolder}/logs/a.m1.log`)
    await until(() => hasLog() && a.log('a.m1').includes('joined as'), 'the daemon has joined')
    service.kill('SIGTERM')
    assert.deepEqual(membersIn((await end).stdout), ['agent'])
    assert.deepEqual(membersIn(a.log('a.m1')), ['a.m1'])
  })

  test(
    'a node of etcd is replaced, and all hosts learn the new endpoints, also one that was down',
    furtherVariant,
    async () => {
      await using machines = new Machines()
      const locations = await Array.fromAsync({ length: 4 }, etcdLocation)
      await machines.startEtcd(locations.slice(0, 3))
      const a = await machines.init()
      const [b, c] = [await machines.join('b'), await machines.join('c')]
      await c.output(['down'])
      let findings = ''
      // A node that is slow to answer gets another warning.
      await until(async () => {
        findings = await a.output(['doctor'])
        return findings.match(/has version/g)?.length === 3
      }, 'all nodes answer')
      const version = /has version (\S+)/.exec(findings)?.[1] ?? assert.fail(findings)
      assert.equal(findings.includes('Upgrade etcd to 3.4.31'), revokesLiveLeases(version), findings)
      await machines.nodes[0]?.kill()
      assert.match(await a.output(['doctor']), /warn {2}etcd: \S+: ECONNREFUSED; /)
      const config = await a.json<EtcdConfig>(['etcd-config', '--existing', ...locations.slice(1)])
      using root = new EtcdClient(rootAccessOf(a.stateFolder, {}))
      const members = (await root.call('Cluster/MemberList', {})).messages(2)
      const lost = members.find((member) => config.nodes.every(({ name }) => name !== member.text(2)))
      await root.call('Cluster/MemberRemove', { 1: lost?.bigint(1) }, { timeoutMs: 60_000, attemptTimeoutMs: 60_000 })
      await root.call(
        'Cluster/MemberAdd',
        { 1: config.nodes[2]?.peerUrl },
        { timeoutMs: 60_000, attemptTimeoutMs: 60_000 },
      )
      await machines.startNode(config, 2)
      await assertFails(a.run(['host', 'engine', `${config.address}/other`]), /Check the prefix/)
      const address = await a.output(['host', 'engine', `${config.address}/shop`])
      await c.output(['up', '--members', '0'])
      await until(
        () => [a, b, c].every((host) => enrolledHost(host.stateFolder).engine.address === address),
        'all have it',
      )
      await machines.nodes[1]?.kill()
      await using system = await join({ home: b.home, engine: `etcd://${machines.nodes[3]?.endpoint}/shop` })
      assert.equal(pidOf(system, system.name), process.pid)
    },
  )
})
