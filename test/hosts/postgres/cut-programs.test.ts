/** Detached programs on a host that is cut off from PostgreSQL, or whose daemon dies. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { describe, it } from 'node:test'
import { join } from '../../../src/cardumen.ts'
import { Sandbox } from '../../cli/fixtures/sandbox.ts'
import { slow } from '../../support/effort.ts'
import { eventually } from '../../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { PostgresProxy } from '../../support/postgres-proxy.ts'
import { until } from '../../support/until.ts'

/** Notes its host outside the system, and writes into the system's folder when it is told to end. */
const script = `echo $CARDUMEN_HOST_NAME >> $0; until [ -e $0.end ]; do sleep 0.1; done
echo result > "$(basename $0)"; echo finished; touch $0.ended`

describe('a detached program', needsPostgres, () => {
  it('outlasts the lease of its daemon, and starts again at once when that dies', slow, async () => {
    await using postgres = await TestPostgres.start()
    using proxy = await PostgresProxy.start(postgres.port)
    await using sandbox = new Sandbox()
    await using hosts = new AsyncDisposableStack()
    const engine = `${postgres.newSystem()}&sslmode=disable`
    const engines = { a: engine, b: engine.replace(`:${postgres.port}/`, `:${proxy.port}/`) }
    const on = async (host: 'a' | 'b', ...args: string[]): Promise<string> => {
      const CARDUMEN_HOME = `${sandbox.folder}/${host}`
      const env = { CARDUMEN_ENGINE: engines[host], CARDUMEN_HOST_NAME: host, CARDUMEN_HOME }
      const { code, stdout, stderr } = await sandbox.run(args, { env })
      assert.equal(code, 0, stderr)
      return stdout
    }
    const fileOf = (name: string): string => `${sandbox.folder}/${name}`
    const startsOf = (name: string): string => readFileSync(fileOf(name), 'utf8')
    const submit = async (name: string): Promise<void> => {
      await on('a', 'exec', '-d', '--name', name, '--on', 'b', '--in', '/work', 'sh', '-c', script, fileOf(name))
      await until(() => existsSync(fileOf(name)), `${name} runs`)
    }
    for (const host of ['a', 'b'] as const) {
      hosts.defer(async () => void (await on(host, 'down')))
      await on(host, 'up', '--members', '1', '--cores', '2')
    }
    await using system = await join({ engine, home: `${sandbox.folder}/observer` })
    await system.files.mkdir('/work')
    const daemon = () => system.members().find(({ id }) => id === 'b.m1')

    for (const name of ['outlasting', 'ending']) await submit(name)
    proxy.isAsleep = true
    proxy.silence()
    await eventually(() => assert.equal(daemon(), undefined), 60_000)
    writeFileSync(fileOf('ending.end'), '')
    proxy.isAsleep = false
    proxy.breakAll()
    await eventually(() => assert.ok(daemon()), 60_000)
    await eventually(async () => assert.match(await on('a', 'ps'), /^outlasting +\d+ +b\.m1 +running/m))
    writeFileSync(fileOf('outlasting.end'), '')
    for (const name of ['outlasting', 'ending']) {
      await on('a', 'wait', name)
      assert.equal(startsOf(name), 'b\n')
      assert.equal(await system.files.text(`/work/${name}`), 'result\n')
      assert.match(await on('a', 'logs', name), /finished/)
    }

    await submit('killed')
    process.kill(daemon()?.pid ?? assert.fail(), 'SIGKILL')
    // The wait is far shorter than the lease of the member that ran it.
    await eventually(() => assert.match(startsOf('killed'), /^b\n[ab]\n$/), 60_000)
    await on('a', 'kill', 'killed')
  })
})
