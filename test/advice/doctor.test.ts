/** Creates each problem for which `doctor` prints a command, and runs the printed words. `doctor-hints.ts` lists all checks. */
import assert from 'node:assert/strict'
import { existsSync, globSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import type { CheckName, Finding } from '../../src/admin/finding.ts'
import { defineWork, join } from '../../src/cardumen.ts'
import { createAuthority } from '../../src/core/node/hosts/certificates.ts'
import { enrolledHost } from '../../src/core/node/hosts/host-file.ts'
import { isAlive, type RunOptions, Sandbox } from '../cli/fixtures/sandbox.ts'
import { needsEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { databaseUrl } from '../package/fixtures/week/lab.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { writeRow } from '../support/stored-runs.ts'
import { until } from '../support/until.ts'
import { AdviceLab, checkout, needsLab, type Role, roles } from './lab.ts'

function findingIn(json: string, check: CheckName): Finding {
  return (JSON.parse(json) as Finding[]).find((each) => each.check === check) ?? assert.fail(`no ${check} in ${json}`)
}

/** The command of a hint: in quotation marks, or after a colon and up to a semicolon or the end. */
function commandIn({ next = '', detail }: Finding): string {
  const [, quoted, plain] = /"(cardumen [^"]+)"|: ((?:cardumen|rm) .*|(?:select|create|vacuum) [^;]+;)/.exec(next) ?? []
  return quoted ?? plain ?? assert.fail(`no command for "${detail}": ${next}`)
}

function doctorIn(box: Sandbox, check: CheckName, options: RunOptions = {}, ...flags: string[]) {
  const look = async (): Promise<Finding> =>
    findingIn((await box.run(['doctor', '--json', ...flags], options)).stdout, check)
  return {
    look,
    async follow(): Promise<string> {
      const { code, stdout, stderr } = await box.shell(commandIn(await look()), options)
      assert.equal(code, 0, stderr)
      return stdout
    },
    untilWell: () => until(async () => (await look()).result === 'ok', `${check} is well`),
  }
}

describe('a hint of doctor on SQLite', () => {
  it('removes large logs, and nothing else', async () => {
    await using box = new Sandbox((folder) => `${folder}/notes state`)
    await box.run(['mkdir', '/docs'])
    mkdirSync(`${box.home}/main/logs`)
    for (const path of [`${box.folder}/notes`, `${box.home}/main/logs/m1.log`]) writeFileSync(path, '')
    truncateSync(`${box.home}/main/logs/m1.log`, 100_000_000)
    const doctor = doctorIn(box, 'logs')
    await doctor.follow()
    await doctor.untilWell()
    assert.ok(existsSync(`${box.folder}/notes`))
  })

  it('ends a silent member of the system that was checked', async () => {
    await using checked = new Sandbox()
    await using other = new Sandbox()
    for (const box of [checked, other]) await box.run(['up', '--members', '1', '--lease', '1h'])
    const [silent, namesake] = [await checked.pidOf('m1'), await other.pidOf('m1')]
    process.kill(silent, 'SIGSTOP')
    const doctor = doctorIn(other, 'members', {}, '--home', checked.home)
    await doctor.follow()
    await doctor.untilWell()
    assert.deepEqual([isAlive(silent), isAlive(namesake)], [false, true])
  })

  it('lists the damaged rows of the system that was checked', async () => {
    await using checked = new Sandbox()
    await using other = new Sandbox()
    await using system = await join({ home: checked.home })
    const shop = defineWork('shop', { order: () => 1 })
    await system.serve(shop)
    await system.open(shop).order.with({ key: 'b' })()
    await writeRow(system.internals.member.engine, 'durable/run/b', Uint8Array.of(0xc1))
    assert.match(await doctorIn(other, 'durable work', {}, '--home', checked.home).follow(), /^durable\/run\/b /m)
  })
})

describe('a hint of doctor on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  let box: Sandbox
  before(async () => {
    server = await TestPostgres.start()
    box = new Sandbox()
  })
  after(async () => {
    await box[Symbol.asyncDispose]()
    await server.close()
  })

  async function transaction(statements: string) {
    const client = new pg.Client({ host: '127.0.0.1', port: server.port, user: 'admin', database: 'app' })
    await client.on('error', () => undefined).connect()
    await client.query(`begin; ${statements}`)
    return { commit: () => client.query('commit'), [Symbol.asyncDispose]: () => client.end() }
  }

  /** Runs the statement of the hint as an administrator, beside a transaction that must survive. */
  async function followSql(url: string, check: CheckName): Promise<void> {
    const doctor = doctorIn(box, check, { env: { CARDUMEN_ENGINE: url } })
    await until(async () => (await doctor.look()).result !== 'ok', `${check} is not well`)
    await using bystander = await transaction('select')
    await server.sql(commandIn(await doctor.look()))
    await doctor.untilWell()
    await bystander.commit()
  }

  async function createdSystem(): Promise<{ url: string; schema: string }> {
    const url = server.newSystem()
    await (await join({ engine: url, home: box.home })).close()
    return { url, schema: new URL(url).searchParams.get('schema') ?? assert.fail() }
  }

  it('ends the transaction that holds a lock, and no other', async () => {
    const { url, schema } = await createdSystem()
    await using _holder = await transaction(`lock table ${schema}.kv`)
    await followSql(url, 'locks')
  })

  it('ends the oldest snapshot, and no other transaction', async () => {
    const { url } = await createdSystem()
    await using _holder = await transaction('set transaction isolation level repeatable read; select')
    await server.sql('do $$ begin for n in 0 .. 100000 loop perform pg_current_xact_id(); rollback; end loop; end $$')
    await followSql(url, 'oldest snapshot')
  })

  it('removes dead rows', async () => {
    const { url, schema } = await createdSystem()
    await server.sql(
      `create table ${schema}.churn with (autovacuum_enabled = off) as select generate_series(0, 150000)`,
    )
    await server.sql(`delete from ${schema}.churn`)
    await followSql(url, 'dead rows')
  })

  it('lets a role create its system', async () => {
    await server.sql("create role guest login password 'hunter2'")
    const url = `postgres://guest:hunter2@127.0.0.1:${server.port}/app`
    await followSql(url, 'engine')
    await (await join({ engine: url, home: box.home })).close()
  })

  it('repairs a service whose Node is gone', async () => {
    const home = `${box.folder}/account`
    mkdirSync(`${home}/bin`, { recursive: true })
    for (const tool of ['systemctl', 'loginctl']) writeFileSync(`${home}/bin/${tool}`, '#!/bin/sh\n', { mode: 0o755 })
    writeFileSync(`${home}/settings.env`, 'FISH=cod\n')
    const env = { HOME: home, CARDUMEN_HOME: '', XDG_CONFIG_HOME: '', PATH: `${home}/bin:${process.env['PATH']}` }
    const where = { workingFolder: home, env }
    await using _host = { [Symbol.asyncDispose]: async () => void (await box.run(['down'], where)) }
    const url = server.newSystem()
    await box.run(['join', url, '--name', 'a', '--members', '1', '--env-file', 'settings.env'], where)
    await box.run(['join', url, '--at-boot'], where)
    const [unit = assert.fail()] = globSync(`${home}/.config/systemd/user/*`)
    const command = (): string | undefined =>
      /^ExecStart=.*--members=1.*settings\.env.*/m.exec(readFileSync(unit, 'utf8'))?.[0]
    const sound = command() ?? assert.fail()
    writeFileSync(unit, readFileSync(unit, 'utf8').replace('ExecStart="', 'ExecStart="/gone'))
    const doctor = doctorIn(box, 'node', where)
    const { code, stderr } = await box.shell(`${commandIn(await doctor.look())} '${url}' --at-boot`, where)
    assert.equal(code, 0, stderr)
    assert.notEqual((await doctor.look()).result, 'fail')
    assert.equal(command(), sound)
  })
})

describe('a hint of doctor on etcd', needsEtcd, () => {
  it('starts the agent, and only the members that the host had', async () => {
    await using machines = new Machines()
    for (const host of [await machines.init(0), await machines.join('b', 1)]) {
      const names = (): string[] => Object.keys(host.daemons()).sort()
      const earlier = names()
      await host.output(['down'])
      const doctor = doctorIn(host, 'agent')
      await doctor.follow()
      await doctor.untilWell()
      assert.deepEqual(names(), earlier)
    }
  })

  it('enrols a host again whose key does not match', async () => {
    await using machines = new Machines()
    const a = await machines.init()
    const b = await machines.join('b')
    const { key } = createAuthority({ name: 'another' })
    writeFileSync(`${b.stateFolder}/host.json`, JSON.stringify({ ...enrolledHost(b.stateFolder), key }))
    const doctor = doctorIn(b, 'certificates')
    await doctor.follow()
    await b.output(['join', await a.token(), ...b.locationArguments()])
    await doctor.untilWell()
    assert.equal(await a.hosts(), 'a up, b up')
  })
})

describe('a hint of doctor in a pool of several people', needsLab(), () => {
  const lab = new AdviceLab()
  before(() => lab.start())
  after(() => lab[Symbol.asyncDispose]())
  const look = async (check: CheckName, role: Role): Promise<Finding> =>
    findingIn((await lab.follow('cardumen doctor --json', role)).stdout, check)
  const daemons = (): Promise<string> => lab.as('pool').run('ls ~/.cardumen/*/daemons')

  it("gives a host the pool's homes, and offers that only to the pool's account", async () => {
    const earlier = await daemons()
    await lab.as('pool').run('cardumen up --multi-user off')
    for (const role of ['person', 'mounted'] as const)
      assert.match((await look('homes', role)).next ?? '', /^Ask those who run the hosts' daemons [^"]+$/)
    await lab.as('pool').run(commandIn(await look('homes', 'pool')))
    for (const role of roles) assert.equal((await look('homes', role)).result, 'ok')
    assert.equal(await daemons(), earlier)
    await lab.assertUnharmed()
  })

  it('offers to end a member only to its own account', async () => {
    const program = `import { join } from '${checkout}/src/cardumen.ts'
      const system = await join({ name: 'frozen', leaseTtlMs: 600_000 })
      await system.offerDirectory()
      process.kill(process.pid, 'SIGSTOP')`
    // In the foreground, the tools that log in would stop with the program.
    const start = `CARDUMEN_ENGINE='${databaseUrl}' CARDUMEN_HOST_NAME=a node --input-type=module -e "${program}" &`
    await lab.as('pool').run(`{ ${start} } >/dev/null 2>&1 </dev/null; echo $! >frozen.pid`)
    await until(async () => (await look('members', 'pool')).result !== 'ok', 'the member is silent')
    for (const role of ['person', 'mounted'] as const)
      assert.equal((await look('members', role)).next, 'Only the user cardumen on the host a can resume it or end it.')
    await lab.as('pool').run(commandIn(await look('members', 'pool')))
    // PostgreSQL cannot notice a death, so doctor lists the member until its long lease ends.
    await eventually(() => lab.as('pool').run('test "$(ps -o state= -p "$(cat frozen.pid)")" != T'))
    await lab.assertUnharmed()
  })
})
