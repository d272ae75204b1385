/** `cardumen rekey`: what it lists, what it refuses, and what works afterwards. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { Capability, defineService, defineWork, join, type JoinOptions, step } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import type { RekeyReport } from '../../src/cli/system/rekey-command.ts'
import { EtcdClient } from '../../src/engines/etcd/etcd-client.ts'
import { range } from '../../src/engines/etcd/kv-messages.ts'
import { credentialsOf, grant, listGrants } from '../../src/gateway/grants.ts'
import { capabilityOfPassword, createDavPassword } from '../../src/http/dav/passwords.ts'
import { enrolledHost } from '../../src/core/node/hosts/host-file.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { programText, projectIn } from '../compute/fixtures/kept.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { assertFails, Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

const Box = defineService('box', { keep: { input: z.string() } }, { state: z.object({ text: z.string().default('') }) })
const Echo = defineService('echo', { ping: {} })
const jobs = defineWork(
  'jobs',
  {
    hold: async (_: unknown) => await step.sleep('long', 3_600_000),
    async approve() {
      await step.waitForToken('answer', await step.createToken('link', { expiresInMs: 3_600_000 }), z.unknown())
    },
  },
  { cleanups: 'declared' },
)

async function checkHolders(sandbox: Sandbox, engine?: string): Promise<void> {
  const location: JoinOptions = { home: sandbox.home, ...(engine !== undefined && { engine }) }
  const run = (...args: string[]) => sandbox.run(args, { env: { CARDUMEN_ENGINE: engine } })
  const json = async <Result>(...args: string[]): Promise<Result> => {
    const { code, stdout, stderr } = await run(...args, '--json')
    assert.equal(code, 0, stderr)
    return JSON.parse(stdout) as Result
  }
  const before = await join(location)
  sandbox.use(before)
  const file = async (text: string): Promise<Capability> => (await before.files.create(text)).capability
  const held = [await file('in a run'), await file('in a large value'), await file('in an object')] as const
  await before.files.put('/named', 'by its path')
  await before.serve(jobs)
  await before.serve(Box, { keep: (text, { state }) => void (state.text = text) })
  await before.directory.enter('/echo', (await before.serve(Echo, { ping: () => undefined })).capability)
  const client = before.open(jobs)
  const runs = [
    await client.hold.start(held[0]),
    await client.hold.start([new Uint8Array(100_000), held[1]]),
    await client.hold.start('nothing'),
    await client.approve.start(),
  ] as const
  for (const path of ['/full', '/empty']) await before.createObject(Box, path)
  await before.open(Box, '/full').keep(`${Capability.toText(held[2])}andmore`)
  await before.open(Box, '/empty').keep('nothing')
  const password = await createDavPassword(before, before.directory.capability)
  await grant(before, 'acme', '/echo', { rights: 'all' })
  const { key } = await credentialsOf(before.internals.member.engine)

  await until(async () => (await json<RekeyReport>('rekey', '--dry-run')).runsWithTokens.length > 0, 'it has a token')
  assert.deepEqual(await json('rekey', '--dry-run'), {
    isDone: false,
    runs: [runs[0].key, runs[1].key].sort(),
    objects: ['/full'],
    rows: [],
    unsearched: [],
    runsWithTokens: [runs[3].key],
    davPasswords: 1,
    joinTokens: 0,
    grants: ['acme /echo'],
    hosts: [],
    unstored: [],
  })
  assert.match((await run('rekey', '--force')).stderr, /state-in-use\]: The system is running: member /)
  await before.close()
  const refused = await run('rekey')
  assert.match(refused.stdout, /durable objects: "\/full"\n {2}WebDAV passwords: 1\./)
  assert.match(refused.stderr, /hold capabilities that would stop working[^]*--force/)
  await json('backup', 'old.db')
  assert.equal((await json<RekeyReport>('rekey', '--force', '--yes')).isDone, true)
  assert.deepEqual((await json<RekeyReport>('rekey', '--dry-run')).runs, [])
  await json('backup', 'new.db')
  assert.match((await run('restore', 'old.db')).stderr, /has other keys[^]*"cardumen rekey"/)
  await json('restore', 'new.db')

  assert.doesNotMatch((await run('collect', '--dry-run')).stdout, /condemned +\d+ B/)
  await using after = await join(location)
  assert.equal(await after.files.text('/named'), 'by its path')
  for (const each of held) await assert.rejects(after.files.text(each), { code: 'capability-refused' })
  assert.equal(await capabilityOfPassword(after, password), undefined)
  assert.deepEqual(await listGrants(after), [])
  assert.notEqual((await credentialsOf(after.internals.member.engine)).key, key)
  await after.serve(Box, { keep: (text, { state }) => void (state.text += text) })
  await after.open(Box, '/empty').keep('more')
  assert.match((await run('audit')).stdout, /revoked.*all keys/)
}

describe('rekey', () => {
  it('lists what stops working, needs --force for it, and keeps its files', slow, async () => {
    await using sandbox = new Sandbox()
    await checkHolders(sandbox)
  })

  it('does so on PostgreSQL', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await using sandbox = new Sandbox()
    await checkHolders(sandbox, server.newSystem())
  })

  it('lets a thin client continue', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await using sandbox = new Sandbox()
    const engine = server.newSystem()
    await (await join({ home: sandbox.home, engine })).close()
    await using client = connect({ engine })
    await client.open(jobs).hold.with({ queue: '/queues/first' }).start('before')
    assert.equal((await sandbox.run(['rekey', '--yes'], { env: { CARDUMEN_ENGINE: engine } })).code, 0)
    await client.open(jobs).hold.with({ queue: '/queues/second' }).start('after')
  })

  it('creates no system', async () => {
    await using sandbox = new Sandbox()
    assert.match((await sandbox.run(['rekey'])).stderr, /system-absent/)
  })

  it('does not wait for a member that was killed, and a kept service keeps its root', slow, async () => {
    await using sandbox = new Sandbox()
    const file = projectIn(sandbox.folder)('service.js', programText('kept', "await system.files.text('/note')"))
    await sandbox.run(['put', '-', '/note'], { input: 'readable' })
    await sandbox.json(['service', 'add', '/reader', file])
    const child = sandbox.start(['console', '--no-open'])
    await once(child.stdout as NodeJS.ReadableStream, 'data')
    child.kill('SIGKILL')
    await once(child, 'exit')
    await sandbox.json(['rekey', '--yes'])
    await sandbox.run(['up', '--members', '1'])
    assert.match((await sandbox.run(['call', '/reader', 'work'])).stdout, /kept/)
  })

  it('replaces the authority on etcd, and tells the other hosts to join again', slowWithEtcd, async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b')
    await b.output(['put', '-', '/note'], { input: 'from b' })
    await a.token()
    await b.output(['down'])
    await assertFails(a.run(['rekey']), /The system is running: host a/)
    await a.output(['down'])
    await assertFails(b.run(['rekey']), /needs the password/)
    const old = enrolledHost(a.stateFolder)
    const { hosts, joinTokens } = await a.json<RekeyReport>(['rekey', '--yes'])
    assert.deepEqual({ hosts, joinTokens }, { hosts: ['b'], joinTokens: 1 })
    assert.notEqual(enrolledHost(a.stateFolder).authority, old.authority)
    using client = new EtcdClient(old.engine)
    await assert.rejects(client.call('KV/Range', range('/shop/data/system')), { code: 'engine-refused' })
    await assertFails(b.run(['up']), /this host was expelled.*rekey` was interrupted on this host, repeat it/s)
    await assertFails(b.run(['rekey', ...machines.password]), /no longer belongs/)
    await a.output(['up', '--members', '1'])
    await b.output(['host', 'leave'])
    await b.output(['join', await a.token(), ...b.locationArguments(1)])
    assert.equal(await a.hosts(), 'a up, b up')
    assert.equal(await a.output(['cat', '/note']), 'from b')
  })
})
