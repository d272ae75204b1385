/**
 * A year of a system in PostgreSQL, under a steady workload. Each task runs the commands that the manual's page has for it.
 * After each, the application must make progress, and the pool must run a program in a shared folder.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import { type Ended, ended, Sandbox } from '../cli/fixtures/sandbox.ts'
import { binFolder, needsPostgres, password, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

const page = readFileSync(new URL('../../docs/guides/operations/once-a-year.md', import.meta.url), 'utf8')
const newPassword = 'correct-horse'

describe('a year', needsPostgres, () => {
  let box: Sandbox
  let server: TestPostgres
  let env: Record<string, string>
  let application: { name: string; child: ChildProcess; end: Promise<Ended> } | undefined
  let deployments = 0
  /** The orders that the restore has taken back. */
  let forgotten: readonly string[] = []
  /** The orders that were shipped between the dump and its restore. */
  let undone: readonly string[] = []
  let hasLostLease = false

  const file = (name: string, content: string): string => {
    writeFileSync(join(box.folder, name), content, { mode: 0o600 })
    return join(box.folder, name)
  }
  const ledger = (): string[][] => {
    const path = join(box.folder, 'ledger')
    return (existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : []).map((line) => line.split(' '))
  }
  const entries = (kind: string): string[][] => ledger().filter(([, each]) => each === kind)
  const orders = (kind: string): string[] => entries(kind).map(([, , order = '']) => order)
  const urlOf = (secret: string, database = 'app'): string =>
    `postgres://app:${encodeURIComponent(secret)}@localhost:${server.port}/${database}?sslmode=verify-full&sslrootcert=${box.folder}/authority.pem`

  async function shell(script: string, input = ''): Promise<string> {
    const { code, stdout, stderr } = await box.shell(`set -eo pipefail\nnpx() { "$@"; }\n${script}`, { env, input })
    assert.equal(code, 0, `${script}\n${stdout}${stderr}`)
    return stdout + stderr
  }

  function follow(heading: string, input?: string): Promise<string> {
    const [, commands] = /```sh\n(.*?)```/s.exec(page.split(`\n## ${heading}\n`)[1] ?? '') ?? []
    // Without a terminal of its own, psql reads a password from its input.
    return shell(`psql() { setsid -w psql "$@"; }\n${commands ?? assert.fail(heading)}`, input)
  }

  function start(name: string, url: string): NonNullable<typeof application> {
    const words = [join(import.meta.dirname, 'fixtures/shop.ts'), join(box.folder, 'ledger'), name]
    const own = { PATH: env['PATH'], CARDUMEN_ENGINE: url, CARDUMEN_HOME: join(box.folder, name) }
    const child = spawn(process.execPath, words, { env: own })
    return { name, child, end: ended(child) }
  }

  async function stop(running = application): Promise<void> {
    running?.child.stdin?.end()
    const { code = 0, stderr = '' } = (await running?.end) ?? {}
    assert.equal(code, 0, stderr)
    hasLostLease ||= stderr.includes('joining again')
  }

  async function deploy(): Promise<void> {
    await stop()
    application = start(`shop${++deployments}`, env['DATABASE_URL'] as string)
  }

  async function assertAlive(): Promise<void> {
    const [shipped, ticks] = [orders('shipped').length, entries('ticked').length]
    const name = `check-${ledger().length}`
    await shell(
      `cardumen exec --detach --name ${name} --cores 1 --in /docs -- grep -q kept note; cardumen wait ${name}`,
    )
    await until(() => orders('shipped').length > shipped + 2 && entries('ticked').length > ticks, 'work goes on')
  }

  /** Every member then needs new connections, and so its current credentials. */
  async function dropConnections(): Promise<void> {
    await server.sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'")
  }

  /** Writes the server's certificate, and returns that of its authority. */
  function issueCertificate(name: string): { authority: string; install(): Record<string, string> } {
    const authority = createAuthority({ name })
    const leaf = issueLeaf(authority, { name: 'db', addresses: ['localhost'] })
    return {
      authority: authority.certificate,
      install: () => ({
        ssl_cert_file: file('server.pem', leaf.certificate),
        ssl_key_file: file('server.key', leaf.key),
      }),
    }
  }

  before(async () => {
    box = new Sandbox()
    const certificate = issueCertificate('first')
    file('authority.pem', certificate.authority)
    server = await TestPostgres.start({ settings: { ssl: 'on', ...certificate.install() } })
    await server.sql('create database staging owner app', 'postgres')
    env = {
      PATH: `${binFolder}:${process.env['PATH']}`,
      // psql cannot bind a channel to a certificate with an Ed25519 signature.
      PGCHANNELBINDING: 'disable',
      DATABASE_URL: urlOf(password),
      NEW_URL: urlOf(newPassword),
      STAGING_URL: urlOf(newPassword, 'staging'),
    }
    file('note', 'kept')
    await shell(
      'cardumen join env:DATABASE_URL --name lab --members 1 --cores 2; cardumen mkdir /docs; cardumen put note /docs/note',
    )
    await deploy()
    await assertAlive()
  })

  after(async () => {
    application?.child.kill('SIGKILL')
    await box.run(['down', '--timeout', '0'])
    await box[Symbol.asyncDispose]()
    await server.close()
  })

  it('changes the password, and the daemons continue', async () => {
    const daemons = (await box.members()).filter(({ name }) => !name.startsWith('shop')).map(({ pid }) => pid)
    await follow("Change the database's password", `${newPassword}\n${newPassword}\n`)
    env['DATABASE_URL'] = urlOf(newPassword)
    await deploy()
    await dropConnections()
    await assertAlive()
    const pids = (await box.members()).map(({ pid }) => pid)
    assert.ok(daemons.length > 0 && daemons.every((pid) => pids.includes(pid)))
  })

  it('renews the certificates without a restart', async () => {
    const certificate = issueCertificate('second')
    file('new-authority.pem', certificate.authority)
    await follow('Renew the certificates')
    certificate.install()
    await server.sql('select pg_reload_conf()')
    await until(
      async () => (await box.shell('psql "${DATABASE_URL/authority/new-authority}" -c select', { env })).code === 0,
    )
    file('authority.pem', certificate.authority)
    await dropConnections()
    await assertAlive()
  })

  it('restores an earlier point', async () => {
    await stop()
    await shell('pg_dump --format custom --file yesterday.dump "$DATABASE_URL"')
    const [earlier, shipped] = [orders('ordered').length, orders('shipped').length]
    await deploy()
    await until(() => orders('ordered').length > earlier + 2, 'further orders come')
    await shell('cardumen rm /docs/note; cardumen collect')
    await stop()
    forgotten = orders('ordered').slice(earlier)
    undone = orders('shipped').slice(shipped)
    await follow('Restore an earlier point')
    await deploy()
    await assertAlive()
  })

  it('starts a copy that does none of its work', async () => {
    await follow('Start a copy for staging')
    const inStaging = (kind: string): string[][] => entries(kind).filter(([name]) => name === 'staging')
    const staging = start('staging', env['STAGING_URL'] as string)
    try {
      await until(() => orders('ordered').some((order) => order === 'staging-2'), 'the copy takes orders')
      await assertAlive()
      assert.deepEqual([...inStaging('shipped'), ...inStaging('ticked')], [])
      await shell('CARDUMEN_ENGINE="$STAGING_URL" cardumen work resume')
      await until(() => orders('shipped').includes('staging-2'), 'the copy ships its own orders')
    } finally {
      await stop(staging)
    }
    assert.deepEqual(
      inStaging('shipped').filter(([, , order = '']) => !order.startsWith('staging-')),
      [],
    )
  })

  it('revokes the root, and the pool continues', async () => {
    await shell('cardumen cap show --text / > leaked.cap')
    assert.match(
      await follow('Revoke the root'),
      new RegExp(`restart them: ${application?.name}\\b.*does not reach`, 's'),
    )
    await shell('! cardumen info - < leaked.cap')
    await deploy()
    await assertAlive()
  })

  it('replaces the keys', async () => {
    await shell('cardumen cap show --text /docs > leaked.cap; cardumen info - < leaked.cap')
    await stop()
    await follow('Replace the keys')
    await shell('! cardumen info - < leaked.cap')
    await deploy()
    await assertAlive()
  })

  it('has shipped and counted every order once', async () => {
    const ordered = entries('ordered').filter(
      ([name, , order = '']) => name !== 'staging' && !forgotten.includes(order),
    )
    const isShipped = (): boolean => ordered.every(([, , order = '']) => orders('shipped').includes(order))
    await until(isShipped, 'every order is shipped')
    await stop()
    const repeated = orders('shipped').filter((order, at, all) => all.indexOf(order) < at && !undone.includes(order))
    // On an overloaded machine, a worker may lose its lease, and its jobs then run again.
    if (!hasLostLease) assert.deepEqual(repeated, [])
    const counts = ordered.map(([, , , count]) => Number(count))
    for (const [at, count] of counts.entries()) assert.ok(count > (counts[at - 1] ?? 0), `the till forgot order ${at}`)
  })
})
