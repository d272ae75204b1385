/** What a token admits, and what it does not. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { EtcdClient } from '../../../src/engines/etcd/etcd-client.ts'
import { attemptOf, enrol } from '../../../src/core/node/hosts/enrolment.ts'
import { namesOf } from '../../../src/core/node/hosts/etcd-users.ts'
import { hostAndPort } from '../../../src/engines/etcd/etcd-address.ts'
import { greet, redeem } from '../../../src/core/node/hosts/redeeming/joiner.ts'
import { rootAccessOf } from '../../../src/core/node/hosts/root-access.ts'
import { parseToken, tokenText } from '../../../src/core/node/hosts/token.ts'
import { hostFilePath, isEnrolled } from '../../../src/core/node/local/state-folder.ts'
import type { Ended } from '../../cli/fixtures/sandbox.ts'
import { closedEndpoint, slowWithEtcd } from '../../engines/fixtures/etcd.ts'
import { needsFaketime, ShiftedClock } from '../../support/shifted-clock.ts'
import { until } from '../../support/until.ts'
import { assertFails, type Machine, Machines } from './fixtures/machines.ts'

const address = '127.0.0.1'

async function withClock(offset: string, machine: Machine, args: readonly string[]): Promise<Ended> {
  using clock = new ShiftedClock(offset)
  return await machine.shell(`cardumen ${args.join(' ')}`, { env: clock.variables })
}

describe('tokens', slowWithEtcd, () => {
  const machines = new Machines()
  const { a } = machines
  const late = machines.add('late')
  before(() => machines.init())
  after(() => machines[Symbol.asyncDispose]())

  async function assertRefused(token: string, error: RegExp): Promise<void> {
    const command = late.run(['join', token, ...late.locationArguments()])
    await assertFails(command, error)
    assert.ok(!(await command).stderr.includes(token.slice(5, 60)))
    assert.ok(!isEnrolled(late.stateFolder))
  }

  async function hasUser(token: string): Promise<boolean> {
    using client = new EtcdClient(rootAccessOf(a.stateFolder, {}))
    return (await namesOf(client, 'User')).some((user) => user.endsWith(parseToken(token).id))
  }

  test('a used token works again only on its own host, whose daemons inherit no secret', async () => {
    const token = await a.token()
    const b = machines.add('b')
    await b.output(['join', 'env:TOKEN', ...b.locationArguments()], {
      env: { TOKEN: token, CARDUMEN_ENGINE_PASSWORD: 'x' },
    })
    const daemons = b.daemons()
    const inherited = readFileSync(`/proc/${daemons['agent']}/environ`, 'utf8')
    assert.ok(!inherited.includes(token) && !inherited.includes('CARDUMEN_ENGINE_PASSWORD'))
    await b.output(['join', token.slice(0, 80), token.slice(80), ...b.locationArguments()])
    await assertFails(b.run([token]), /unknown command 'join:…'/)
    assert.deepEqual(b.daemons(), daemons)
    await assertFails(b.run(['join', token, ...b.locationArguments(), '--site', 'other']), /--site cannot be changed/)
    await assertRefused(token, /token-refused.* was already used/)
    await assertFails(a.run(['token', 'revoke', parseToken(token).id]), /already used by the host "b"/)
  })

  test('a machine with a copy of host.json can neither start nor remove the original', async () => {
    const copy = machines.add('copy')
    cpSync(hostFilePath(a.stateFolder), hostFilePath(copy.stateFolder))
    for (const command of [['host', 'leave'], ['up']])
      await assertFails(copy.run(command), /is a copy: the host "a" is running at 127/)
    await copy.output(['host', 'leave', '--force'])
    assert.match(await a.hosts(), /^a up/)
  })

  test('of several machines that use one token at once, at different agents, exactly one joins', async () => {
    const token = parseToken(await a.token())
    const tries = await Promise.allSettled(
      [0, 1, 2, 3].map((index) => {
        const agents = index % 2 === 0 ? token.agents : token.agents.toReversed()
        return redeem({ ...token, agents }, { name: `rival-${index}`, address, attempt: String(index) })
      }),
    )
    const refusals = tries.filter((each) => each.status === 'rejected')
    assert.equal(refusals.length, 3)
    for (const { reason } of refusals) assert.match(String(reason), /was already used/)
    assert.equal((await a.hosts()).match(/rival/g)?.length, 1)
  })

  test('a join that ended before it stored its credentials can be repeated, by the same machine only', async () => {
    const token = await a.token()
    const { stateFolder } = machines.add('again')
    await redeem(parseToken(token), { name: 'first-choice', address, attempt: attemptOf(stateFolder) })
    await assertRefused(token, /was already used/)
    await enrol(stateFolder, parseToken(token), { name: 'again', address })
    assert.deepEqual((await a.hosts()).match(/again|first-choice/g), ['again'])
  })

  test('an expired or revoked token is refused, and its user is deleted', async () => {
    const revoked = await a.token()
    const expired = await a.token('--ttl', '1s')
    assert.ok((await hasUser(revoked)) && (await hasUser(expired)))
    assert.match(await a.output(['token', 'ls']), new RegExp(parseToken(revoked).id))
    await until(async () => !(await a.output(['token', 'ls'])).includes(parseToken(expired).id), 'it has expired')
    await a.output(['token', 'revoke', parseToken(revoked).id])
    for (const token of [revoked, expired]) {
      await assertRefused(token, /has expired or was revoked/)
      assert.equal(await hasUser(token), false)
    }
    await assertFails(a.run(['token', 'create', '--ttl', '0']), /--ttl is 0 ms/)
  })

  test('a mangled token, a taken name, and hosts that do not answer leave the token valid', async () => {
    const text = await a.token()
    const token = parseToken(text)
    const closed = await closedEndpoint()
    await assertRefused(text.slice(0, -9), /token-invalid/)
    await assertRefused(tokenText({ ...token, secret: 'mistaken' }), /has a wrong secret/)
    await assertRefused(tokenText({ ...token, agents: [closed] }), /No host in the token answers .*ECONNREFUSED/)
    await assertFails(
      late.run(['join', text, ...late.locationArguments(), '--name', 'a']),
      /already has a host named "a"/,
    )
    await enrol(machines.add('d').stateFolder, { ...token, agents: [closed, ...token.agents] }, { name: 'd', address })
  })

  test('a token of another system is refused', async () => {
    const other = machines.add('other')
    await other.output([
      'init',
      '--engine',
      `${machines.engine}2`,
      ...machines.ca,
      ...machines.password,
      ...other.locationArguments(),
    ])
    const foreign = await other.token(...machines.password)
    await assertFails(a.run(['join', foreign, ...a.locationArguments()]), /The token belongs to another system/)
    const { agents } = parseToken(await a.token())
    await assertRefused(tokenText({ ...parseToken(foreign), agents }), /The host at .* belongs to another system/)
    assert.ok(await hasUser(foreign), "one system does not clear the other's users")
  })

  test('a clock that is a day off is named, and the token works once it is set', needsFaketime, async () => {
    const machine = machines.add('clock')
    const command = ['join', await a.token(), ...machine.locationArguments()]
    await assertFails(withClock('+1d', machine, command), /clock-wrong.* 1440 minutes ahead of/)
    await assertFails(withClock('-1d', machine, command), /clock-wrong.* 1440 minutes behind/)
    await machine.output(command)
    assert.match((await withClock('+1d', machine, ['doctor'])).stdout, /fail {2}hosts: \[clock-wrong\]/)
  })

  test('a token whose lease outlasts its time is refused all the same', needsFaketime, async () => {
    const { stdout } = await withClock('-30m', a, ['token', 'create', '--ttl', '20m'])
    await assertRefused(stdout.trim(), /has expired: it was valid until/)
  })

  test('an agent closes connections with malformed requests, and idle ones keep no joiner out', async () => {
    const token = parseToken(await a.token())
    const [agent = ''] = token.agents
    for (const request of ['{}\n', 'null\n', 'x'.repeat(5_000)]) {
      using greeted = await greet(agent, token.authority)
      await new Promise((closed) => greeted.socket.once('close', closed).resume().write(request))
    }
    using idle = new DisposableStack()
    for (let count = 0; count < 70; count++)
      await once(
        idle.adopt(connect(hostAndPort(agent)), (socket) => socket.destroy()),
        'connect',
      )
    await enrol(machines.add('e').stateFolder, { ...token, agents: [agent] }, { name: 'e', address })
  })

  test('with --ports, tokens name the first port of the range', async () => {
    const endpoint = await closedEndpoint()
    const { port } = hostAndPort(endpoint)
    await machines.join('ranged', 0, '--ports', `${port}-${port + 9}`)
    assert.ok(parseToken(await a.token()).agents.includes(endpoint))
  })

  test('a token outlives a restart of the agent', async () => {
    const token = parseToken(await a.token())
    await a.output(['down'])
    await a.output(['up', '--members', '0'])
    await enrol(machines.add('f').stateFolder, { ...token, agents: token.agents.slice(0, 1) }, { name: 'f', address })
  })
})
