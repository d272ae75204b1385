/** Processes that have only the URL. Each state folder stands for a container. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { down, join, up } from '../../../src/cardumen.ts'
import { parsePostgresAddress } from '../../../src/engines/postgres/connection/postgres-address.ts'
import { poolerPathOf } from '../../../src/engines/postgres/pooler/pooler-process.ts'
import { renewalPath } from '../../../src/core/node/hosts/pooler-location.ts'
import { openPostgresEngine } from '../../../src/engines/postgres/postgres-engine.ts'
import { sample, slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { Echo } from './fixtures/contracts.ts'

const fixture = (name: string): URL => new URL(`./fixtures/${name}.ts`, import.meta.url)
const command = new URL('../../../src/cli/main.ts', import.meta.url)

function start(program: URL, env: NodeJS.ProcessEnv, ...given: string[]) {
  const child = spawn(process.execPath, [fileURLToPath(program), ...given], { env: { ...process.env, ...env } })
  const started = { child, output: '', ended: once(child, 'close'), [Symbol.dispose]: () => void child.kill('SIGKILL') }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (started.output += String(chunk)))
  return started
}

async function untilSaid(started: ReturnType<typeof start>, words: string): Promise<void> {
  await until(() => started.output.includes(words) || (started.child.exitCode !== null && assert.fail(started.output)))
}

async function cardumen(env: NodeJS.ProcessEnv, line: string, exitCode = 0): Promise<string> {
  using started = start(command, env, ...line.split(' '))
  await started.ended
  assert.equal(started.child.exitCode, exitCode, started.output)
  assert.doesNotMatch(started.output, /hunter2/)
  return started.output
}

async function rowsOf(address: string): Promise<Map<string, string>> {
  await using engine = await openPostgresEngine({ address })
  return new Map((await engine.list('')).entries.map(({ key, value }) => [key, Buffer.from(value).toString()]))
}

describe('a process with only the URL of PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => void (server = await TestPostgres.start()))
  after(() => server.close())

  it('joins an empty system beside others, calls them over TLS, and leaves nothing behind', async () => {
    using folder = temporaryFolder()
    const engine = server.newSystem()
    const visit = async (): Promise<void> => {
      const joining = ['a', 'b'].map((name) => join({ engine, home: `${folder.path}/${name}` }))
      await using first = await (joining[0] ?? assert.fail())
      await using second = await (joining[1] ?? assert.fail())
      await first.serve(Echo, { echo: (bytes) => bytes }, { name: 'echo' })
      await until(() => second.internals.member.servers('echo').length > 0)
      assert.deepEqual([...(await second.open(Echo, 'echo').echo(Uint8Array.of(7)))], [7])
      assert.equal(new Set(second.members().map(({ host }) => host)).size, 2)
      await until(() => second.internals.member.status().links.peers[0]?.route === 'direct')
    }
    await visit()
    const keys = [...(await rowsOf(engine)).keys()]
    await visit()
    assert.deepEqual([...(await rowsOf(engine)).keys()], keys)
    assert.deepEqual(
      keys.filter((key) => /^(member|host|relay)\//.test(key)),
      [],
    )
    assert.deepEqual(readdirSync(folder.path), [])
  })

  it('a repeated join gives running daemons the new password, and refuses the old one', async (test) => {
    const folder = temporaryFolder()
    const env = { CARDUMEN_HOME: folder.path }
    await server.sql("create role renewed login password 'hunter2-a' in role app")
    const urlOf = (letter: string): string =>
      `postgres://renewed:hunter2-${letter}@127.0.0.1:${server.port}/app?schema=renewed`
    await cardumen(env, `join ${urlOf('a')} --name a --members 1 --threads 1`)
    test.after(() => cardumen(env, 'down').finally(() => folder[Symbol.dispose]()))
    for (const letter of ['b', 'c']) {
      await server.sql(`alter role renewed password 'hunter2-${letter}'`)
      assert.match(await cardumen(env, `join ${urlOf(letter)} --members 1`), /use the new password/)
    }
    assert.match(await cardumen(env, `join ${urlOf('a')}`, 1), /refused the login/)
    assert.match(await cardumen(env, `join ${urlOf('c')}&sslmode=disable`, 2), /only the password can change/)
    await server.sql("select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = 'renewed'")
    // The daemon starts the program with its own URL, which has the first password.
    assert.match(await cardumen(env, `run ${fileURLToPath(fixture('hosts-in-sight'))}`), /"a"/)
    await using stale = await join({ engine: urlOf('a'), home: folder.path })
    assert.ok(stale.members().some(({ id }) => id === 'a.m1'))
    const sockets = await Promise.all(
      ['a', 'c', 'wrong'].map((letter) =>
        poolerPathOf(
          { kind: 'own', stateFolder: stale.stateFolder, entry: '' },
          { ...parsePostgresAddress(urlOf(letter)), renewalFile: renewalPath(stale.stateFolder) },
        ),
      ),
    )
    assert.deepEqual(
      sockets.map((path) => existsSync(path) && path === sockets[0]),
      [true, true, false],
    )
    await assert.rejects(join({ engine: urlOf('wrong'), home: folder.path }), { code: 'engine-refused' })
  })

  it('passes the URL to its threads, programs and daemons, but not in arguments or rows', async () => {
    using folder = temporaryFolder()
    const location = { engine: server.newSystem(), home: folder.path }
    await using system = await join(location)
    const hosts = system.members().map(({ host }) => host)
    const work = system.import<typeof import('./fixtures/work.ts')>(fixture('work'))
    assert.deepEqual(await work.hostsInSight(), hosts)
    const [daemon] = await up({ ...location, members: 1, threads: 1, tied: true })
    assert.equal(daemon?.name, `${hosts[0]}.m1`)
    const program = await system.run(fixture('hosts-in-sight'), {
      env: { CARDUMEN_ENGINE: '' },
    })
    assert.deepEqual(JSON.parse(await text(program.stdout)), hosts)
    if (process.platform === 'linux')
      assert.doesNotMatch(readFileSync(`/proc/${daemon.pid}/cmdline`, 'latin1'), /hunter2/)
    assert.doesNotMatch([...(await rowsOf(location.engine))].join(), /hunter2/)
    assert.deepEqual(
      (await down(location)).map(({ how }) => how),
      ['asked'],
    )
  })

  for (const moment of sample(['joins', 'connects to a daemon', 'waits for the answer']))
    it(`signals no daemon for a pause of its own while down ${moment}`, slow, async () => {
      using folder = temporaryFolder()
      const engine = server.newSystem()
      await up({ engine, home: folder.path, members: 1, threads: 1, tied: true })
      using paused = start(fixture('paused-down'), { CARDUMEN_ENGINE: engine, CARDUMEN_HOME: folder.path }, moment)
      await paused.ended
      assert.match(paused.output, /^asked$/m)
    })

  for (const [how, LEASE_MS] of [
    ['closes', '600000'],
    ['is killed', '3000'],
  ] as const)
    it(`hands over its lock when it ${how}`, async () => {
      using folder = temporaryFolder()
      const engine = server.newSystem()
      using holder = start(fixture('server'), { CARDUMEN_ENGINE: engine, CARDUMEN_HOME: `${folder.path}/a`, LEASE_MS })
      await untilSaid(holder, 'serving')
      await using system = await join({ engine, home: `${folder.path}/b` })
      await assert.rejects(system.lock('/held').holdAsync({ timeoutMs: 0 }), { code: 'timed-out' })
      if (how === 'closes') holder.child.stdin.end()
      else holder.child.kill('SIGKILL')
      await using _hold = await system.lock('/held').holdAsync({ timeoutMs: 60_000 })
      await holder.ended
    })

  it('runs the commands, and "host serve", from CARDUMEN_ENGINE', async () => {
    using folder = temporaryFolder()
    const CARDUMEN_ENGINE = server.newSystem()
    const web = {
      CARDUMEN_ENGINE,
      CARDUMEN_HOME: `${folder.path}/web`,
      CARDUMEN_HOST_NAME: 'web',
      CARDUMEN_SITE: 'lima',
    }
    const laptop = { CARDUMEN_ENGINE, CARDUMEN_HOME: `${folder.path}/laptop` }
    assert.match(await cardumen(laptop, 'status', 3), /There is no system at postgres:/)
    using serving = start(command, web, ...'host serve --members 1 --threads 1'.split(' '))
    await untilSaid(serving, 'this host is ready')
    assert.match(await cardumen(web, 'host ready'), /"web" is ready/)
    assert.match(
      await cardumen(laptop, 'status'),
      /^site lima\n {2}host web {2}127\.0\.0\.1 {2}up\n.*web\.m1 +\d+ +live/s,
    )
    assert.match(await cardumen(laptop, 'host ls'), /web +lima +127\.0\.0\.1 +up/)
    writeFileSync(`${folder.path}/.env`, `CARDUMEN_ENGINE="${CARDUMEN_ENGINE}"\n`)
    await cardumen(laptop, `service add /kept ${fileURLToPath(fixture('kept'))} --env-file ${folder.path}/.env`)
    assert.match(await cardumen(laptop, 'call /kept where'), /web/)
    assert.doesNotMatch([...(await rowsOf(CARDUMEN_ENGINE))].join(), /hunter2/)
    serving.child.kill('SIGTERM')
    assert.deepEqual(await serving.ended, [0, null], serving.output)
    assert.deepEqual(
      [...(await rowsOf(CARDUMEN_ENGINE)).keys()].filter((key) => /^(member|drained)\//.test(key)),
      [],
    )
  })

  it('is told which commands are only for etcd, and which of its variables is not valid', async () => {
    using folder = temporaryFolder()
    const env = { CARDUMEN_ENGINE: server.newSystem(), CARDUMEN_HOME: folder.path }
    const refusals = [
      [{}, 'token create', /enrolled in etcd/],
      [{}, 'host leave', /enrolled in etcd/],
      [{ CARDUMEN_ENGINE: env.CARDUMEN_ENGINE.slice(1) }, 'status', /CARDUMEN_ENGINE is not valid/],
      [{ CARDUMEN_ADDRESS: 'web:80' }, 'host ready', /CARDUMEN_ADDRESS/],
      [{ CARDUMEN_PORTS: '80' }, 'host ready', /CARDUMEN_PORTS/],
    ] as const
    await Promise.all(
      refusals.map(async ([more, line, said]) => assert.match(await cardumen({ ...env, ...more }, line, 2), said)),
    )
  })
})
