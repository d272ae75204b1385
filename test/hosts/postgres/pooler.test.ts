/** Engines behind the pooler of a host pass the conformance suites, and get their notifications. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { dirname } from 'node:path'
import process from 'node:process'
import { after, afterEach, before, describe, it } from 'node:test'
import { parsePostgresAddress, type PoolerLocation } from '../../../src/engines/postgres/connection/postgres-address.ts'
import { Listener } from '../../../src/engines/postgres/notification-listener.ts'
import { engineDatabase } from '../../../src/engines/postgres/pooler/pooled-database.ts'
import { poolerPathOf } from '../../../src/engines/postgres/pooler/pooler-process.ts'
import { openPostgresEngine, type PostgresEngine } from '../../../src/engines/postgres/postgres-engine.ts'
import { channelPrefix } from '../../../src/engines/postgres/runs/run-wake-hashes.ts'
import { SocketPort } from '../../../src/engines/postgres/pooler/socket-port.ts'
import { trimLog } from '../../../src/engines/postgres/keys/postgres-watches.ts'
import { poolerLocationOf } from '../../../src/core/node/hosts/pooler-location.ts'
import { isAlive } from '../../cli/fixtures/sandbox.ts'
import { engineConformance, type MakeEngines } from '../../conformance/engine.ts'
import { runStoreConformance } from '../../conformance/run-store.ts'
import { furtherVariant } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

describe("a host's pooler", { ...needsPostgres, concurrency: 2 }, () => {
  const suite = new AsyncDisposableStack()
  let server: TestPostgres
  let pooler: PoolerLocation | undefined
  before(async () => {
    server = suite.use(await TestPostgres.start())
    pooler = await poolerLocationOf(suite.use(temporaryFolder()).path, server, true)
    assert.ok(pooler !== undefined)
  })
  after(() => suite.disposeAsync())

  it('gives each of eight listeners its own notifications, also after their connections broke', async () => {
    await using stack = new AsyncDisposableStack()
    const address = { ...parsePostgresAddress(server.newSystem()), pooler }
    const reading = stack.use(engineDatabase(address, { role: 'reads', connectionsMax: 1 }))
    const members = Array.from({ length: 8 }, (_, writer) => {
      const state = { isListening: false, heard: [] as string[] }
      const writing = stack.use(
        engineDatabase(address, { role: 'writes', connectionsMax: 1, onConnect: (each) => listener.onConnect(each) }),
      )
      const listener: Listener = new Listener({
        systemId: '',
        writer,
        writing,
        reading,
        onListening: (isListening) => void Object.assign(state, { isListening }),
        onCommit: () => state.heard.push('commit'),
        onRuns: (payload) => state.heard.push(payload),
        onError: assert.ifError,
      })
      return { writer, writing, listener, state }
    })
    for (let round = 0; round < 2; round++) {
      await Promise.all(members.map(({ listener }) => listener.check()))
      assert.ok(members.every(({ state }) => state.isListening))
      for (const { writer } of members) await reading.query(`notify ${channelPrefix}${writer}, 'for ${writer}'`)
      await reading.query("notify @, '99'")
      await until(() => members.every(({ state }) => state.heard.includes('commit')))
      for (const { writer, state } of members) assert.deepEqual(state.heard.splice(0), [`for ${writer}`, 'commit'])
      const answers = await Promise.all(
        members.map(({ writing }) => writing.query<{ pid: number }>('select pg_backend_pid() pid')),
      )
      const pids = new Set(answers.map(({ rows }) => rows[0]?.pid))
      assert.equal(pids.size, 2)
      for (const pid of pids) await server.sql(`select pg_terminate_backend(${pid})`)
      await until(() => members.every(({ state }) => !state.isListening))
    }
  })

  /** A pooler with a folder of its own, and twenty users that start it at once. */
  async function startedPooler(stack: AsyncDisposableStack) {
    const place = (await poolerLocationOf(stack.use(temporaryFolder()).path, server, true)) ?? assert.fail()
    const address = { ...parsePostgresAddress(server.newSystem()), pooler: place }
    const users = Array.from({ length: 20 }, () =>
      stack.use(engineDatabase(address, { role: 'leases', connectionsMax: 1 })),
    )
    const path = await poolerPathOf(place, address)
    const servingPid = async (): Promise<number> => {
      const answers = await Promise.all(users.map((user) => user.query('select pg_backend_pid() pid')))
      assert.equal(new Set(answers.map(({ rows }) => rows[0]?.['pid'])).size, 1)
      return (JSON.parse(readFileSync(`${path}.owner`, 'utf8')) as { pid: number }).pid
    }
    return { address, users, path, servingPid, pid: await servingPid() }
  }

  it('is continued when stopped, replaced when killed or deleted, and ends with its last user', async () => {
    await using stack = new AsyncDisposableStack()
    const { users, path, servingPid, pid } = await startedPooler(stack)
    process.kill(pid, 'SIGSTOP')
    assert.equal(await servingPid(), pid)
    process.kill(pid, 'SIGKILL')
    const second = await servingPid()
    rmSync(dirname(path), { recursive: true })
    await until(() => !isAlive(second))
    const third = await servingPid()
    assert.equal(statSync(dirname(path)).mode & 0o777, 0o700)
    await Promise.all(users.map((user) => user.close()))
    await until(() => !isAlive(third))
  })

  describe('a statement', { concurrency: 1 }, () => {
    const singleAttempt = { isRepeatable: false, timeoutMs: 60_000 }
    const sleepers = "from pg_stat_activity where query like '%;select pg_sleep(600)'"
    const untilAsleep = (count: number) => until(async () => (await server.sql(`select ${sleepers}`)).length === count)
    const endSleeps = () => server.sql(`select pg_terminate_backend(pid, 60000) ${sleepers}`)
    let started: Awaited<ReturnType<typeof startedPooler>>
    before(async () => (started = await startedPooler(suite)))
    afterEach(endSleeps)

    it('of a lease passes reads that fill their connections', async () => {
      await using reader = engineDatabase(started.address, { role: 'reads', connectionsMax: 3 })
      void Promise.allSettled([1, 2, 3].map(() => reader.query('select pg_sleep(600)', [], singleAttempt)))
      await untilAsleep(3)
      assert.equal(await started.servingPid(), started.pid)
    })

    it("with a wrong password does not get another member's connection", async () => {
      const address = { ...started.address, config: { ...started.address.config, password: 'wrong' } }
      await using user = engineDatabase(address, { role: 'reads', connectionsMax: 1 })
      await assert.rejects(user.query('select'), { code: 'engine-refused' })
    })

    it('that gets no connection was not executed', async () => {
      await server.sql("create role few login password 'few' connection limit 0")
      const address = { ...started.address, config: { ...started.address.config, user: 'few', password: 'few' } }
      await using user = engineDatabase(address, { role: 'writes', connectionsMax: 1 })
      await assert.rejects(user.query('select', [], { timeoutMs: 1_500 }), { code: 'engine-failed', executed: 'no' })
    })

    const faults = { connection: endSleeps, pooler: async () => process.kill(started.pid, 'SIGKILL') }
    for (const [part, end] of Object.entries(faults))
      it(`whose ${part} dies is known to have been sent`, async () => {
        await using user = engineDatabase(started.address, { role: 'writes', connectionsMax: 1 })
        const sending = { sql: 'select pg_sleep(600)', values: [], isBinary: false, limitMs: 60_000, isSent: false }
        await Promise.all([assert.rejects(user.sendOnce(sending, 0)), untilAsleep(1).then<unknown>(end)])
        assert.equal(sending.isSent, true)
      })
  })

  it('serves the others while a user reads nothing, dies in a message or sends a malformed one', async () => {
    await using stack = new AsyncDisposableStack()
    const { address, path, servingPid, pid } = await startedPooler(stack)
    const paused = stack.adopt(new SocketPort(connect(path)), (port) => port.close())
    paused.socket.removeAllListeners('readable')
    paused.postMessage({ address: { ...address, found: undefined }, role: 'leases' })
    paused.postMessage({ sql: "select repeat('x', 4000000)", values: [], limitMs: 60_000, number: 1, pidIndex: -1 })
    await once(paused.socket, 'readable')
    for (const lengthBytes of [9, 1]) await once(connect(path).end(Buffer.of(lengthBytes, 0, 0, 0, 0)), 'close')
    assert.equal(await servingPid(), pid)
  })

  /** Starts a pooler from a program that bash runs in `folder` after `setup`. Returns the pooler's folder in /proc. */
  async function startedByProgram(stack: AsyncDisposableStack, folder: string, setup: string): Promise<string> {
    const place = (await poolerLocationOf(folder, server, true)) ?? assert.fail()
    const path = await poolerPathOf(place, parsePostgresAddress(server.url))
    const program = `import { reachPooler } from '${import.meta.resolve('../../../src/engines/postgres/pooler/pooler-process.ts')}'
      await reachPooler(...${JSON.stringify([place, path])}, new AbortController().signal)
      console.log('started')`
    const line = `${setup}; exec "$0" --input-type=module -e "$1"`
    const child = spawn('bash', ['-c', line, process.execPath, program], { cwd: folder })
    stack.defer(() => void child.kill())
    await once(child.stdout, 'readable')
    return `/proc/${(JSON.parse(readFileSync(`${path}.owner`, 'utf8')) as { pid: number }).pid}`
  }
  const needsProc = { skip: process.platform !== 'linux' }

  it("keeps its starter's NODE_OPTIONS, but preloads no module", needsProc, async () => {
    await using stack = new AsyncDisposableStack()
    const folder = stack.use(temporaryFolder()).path
    for (const name of ['a.cjs', 'b c.cjs', 'd.cjs'])
      writeFileSync(`${folder}/${name}`, "require('node:fs').appendFileSync('loads', 'x')")
    const options = '-r ./a.cjs --require "./b c.cjs" --use-openssl-ca --import=./d.cjs'
    const proc = await startedByProgram(stack, folder, `export NODE_OPTIONS='${options}'`)
    assert.equal(readFileSync(`${folder}/loads`, 'utf8'), 'xxx')
    assert.ok(readFileSync(`${proc}/environ`, 'utf8').includes('--use-openssl-ca'))
  })

  it('does not hold the lock file of the script that has started it', needsProc, async () => {
    await using stack = new AsyncDisposableStack()
    const proc = await startedByProgram(stack, stack.use(temporaryFolder()).path, 'exec 200>lock')
    assert.ok(existsSync(`${proc}/fd/0`))
    assert.ok(!existsSync(`${proc}/fd/200`))
  })

  it('names the missing module if Cardumen was removed before it could start', async () => {
    using folder = temporaryFolder()
    const place = { kind: 'own', stateFolder: folder.path, entry: `${folder.path}/removed.js` } as const
    const address = { ...parsePostgresAddress(server.url), pooler: place }
    await using user = engineDatabase(address, { role: 'reads', connectionsMax: 1 })
    await assert.rejects(user.query('', [], { timeoutMs: 1 }), { message: /Cannot find.*removed\.js/, hint: /restart/ })
  })

  it('refuses to serve a member of another release', async () => {
    using folder = temporaryFolder()
    const entry = `${folder.path}/upgraded.mjs`
    writeFileSync(
      entry,
      `process.argv[3] = '0.0.1'; await import('${new URL('../../../src/cli/pooler.ts', import.meta.url).href}')`,
    )
    const place = { kind: 'own', stateFolder: folder.path, entry } as const
    await using user = engineDatabase(
      { ...parsePostgresAddress(server.url), pooler: place },
      { role: 'reads', connectionsMax: 1 },
    )
    await assert.rejects(user.query('', [], { timeoutMs: 1 }), /has replaced 0\.0\.1/)
  })

  const makeEngines: MakeEngines = async () => {
    const address = server.newSystem()
    const stack = new AsyncDisposableStack()
    return {
      isConsecutive: false,
      findsExhausted: true,
      open: async () => stack.use(await openPostgresEngine({ address, pooler })),
      compact: (engine) => trimLog((engine as PostgresEngine).database, 0, 0),
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    }
  }
  describe('conformance', furtherVariant, () => {
    engineConformance('PostgreSQL', makeEngines)
    runStoreConformance('PostgreSQL', makeEngines)
  })
})
