/** How connections to PostgreSQL are made: tokens, certificates, Prisma's URLs, and the choice among several hosts. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, Socket } from 'node:net'
import { join as joinPath } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, it, type TestContext } from 'node:test'
import tls from 'node:tls'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import type { CardumenError } from '../../src/base/cardumen-error.ts'
import { down, join, type Password, up } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { PostgresInspector } from '../../src/engines/postgres/postgres-inspector.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import { parsePostgresAddress } from '../../src/engines/postgres/connection/postgres-address.ts'
import { Database } from '../../src/engines/postgres/connection/database.ts'
import { loginOfProgram } from '../../src/core/node/hosts/postgres-login.ts'
import type { Lease } from '../../src/platform/engine.ts'
import { bytes } from '../conformance/engine-assertions.ts'
import { needing, sample } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, password as appPassword, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const fixture = (name: string): URL => new URL(`../hosts/postgres/fixtures/${name}.ts`, import.meta.url)
const open = (address: string, password?: Password, timeoutMs?: number): Promise<PostgresEngine> =>
  openPostgresEngine({ address, password, timeoutMs })
const ttlMs = 30_000

async function refuses(opening: Promise<unknown>, code: string, says: RegExp): Promise<void> {
  await assert.rejects(opening, (error: CardumenError) => {
    assert.match(`${error.message} ${error.hint}`, says)
    assert.doesNotMatch(inspect(error, { depth: null }), /hunter2/)
    return error.code === code
  })
}

/** The connections stay on loopback, but report another address. The getter `remoteAddress` cannot be replaced. */
function seemRemote(test: TestContext): void {
  const sockets = Socket.prototype as Socket & { _getpeername(): object }
  test.mock.method(sockets, '_getpeername', () => ({ address: '192.0.2.1' }))
}

/** Returns a test of whether a renewal was sent after this call, and was answered. */
function renewalOf(lease: Lease): () => boolean {
  const sinceMs = performance.now()
  return () => performance.now() + (lease.leftMs?.() ?? 0) - ttlMs > sinceMs + 50
}

describe('the option password', needsPostgres, () => {
  let server: TestPostgres
  let roles = 0
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  /** A role whose password is a token that `rotate` replaces. */
  async function newLogin() {
    const name = `role${++roles}`
    await server.sql(`create role ${name} login password 'hunter2-0' in role app`)
    const login = {
      engine: `postgres://${name}@127.0.0.1:${server.port}/app?schema=${name}`,
      token: 'hunter2-0',
      rotate: () => server.sql(`alter role ${name} password '${(login.token += '0')}'`),
      disconnectSql: `select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = '${name}'`,
    }
    return login
  }

  it('a slow function gives every new connection its token, also that of the leases', async () => {
    const login = await newLogin()
    await using engine = await open(login.engine, async () => {
      await server.sql('select pg_sleep(0.4)')
      return login.token
    })
    await login.rotate()
    const lease = await engine.grantLease({ ttlMs })
    await login.rotate()
    await server.sql(login.disconnectSql)
    await until(renewalOf(lease))
    await engine.put('key', bytes('x'), { lease: lease.id })
    assert.ok(await engine.get('key'))
  })

  it('the leases reconnect with the last token while the main thread is blocked', async () => {
    const login = await newLogin()
    await using engine = await open(login.engine, () => login.token)
    const lease = await engine.grantLease({ ttlMs })
    const script = `import pg from 'pg'
      const client = new pg.Client('postgres://admin@127.0.0.1:${server.port}/app')
      await client.connect()
      await client.query(process.argv[1])
      await client.end()`
    execFileSync(process.execPath, ['--input-type=module', '-e', script, login.disconnectSql], {
      cwd: import.meta.dirname,
    })
    const isRenewed = renewalOf(lease)
    while (!isRenewed() && lease.isLive()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
    assert.ok(lease.isLive())
  })

  it('a function that fails is named, and called again', async () => {
    const login = await newLogin()
    const failing: [() => unknown, RegExp][] = [
      [() => Promise.reject(new Error('authentication failed at the provider')), /password has failed: authentication/],
      [() => new Promise(() => undefined), /password has not answered/],
      [() => ({ token: login.token }), /password has returned a value of type object/],
    ]
    await Promise.all(
      failing.map(([password, says]) =>
        refuses(open(login.engine, password as Password, 3_000), 'engine-failed', says),
      ),
    )
    await refuses(
      open(login.engine, () => 'hunter2-wrong'),
      'engine-refused',
      /refused the login/,
    )
    await refuses(open(login.engine, { token: login.token } as never), 'option-invalid', /option password/)
    let calls = 0
    await using engine = await open(login.engine, () => (++calls < 3 ? assert.fail('not yet') : login.token))
    assert.equal(await engine.get('key'), undefined)
  })

  it("reaches a member's jobs and programs, and a thin client", async () => {
    using folder = temporaryFolder()
    const login = await newLogin()
    const options = { engine: login.engine, password: () => login.token }
    await using system = await join({ ...options, home: folder.path })
    const hosts = system.members().map(({ host }) => host)
    await login.rotate()
    const work = system.import<typeof import('../hosts/postgres/fixtures/work.ts')>(fixture('work'))
    assert.deepEqual(await work.hostsInSight(), hosts)
    await login.rotate()
    assert.deepEqual(JSON.parse(await text((await system.run(fixture('hosts-in-sight'))).stdout)), hosts)
    await using client = connect(options)
    await Array.fromAsync(client.runs.list())
  })

  it('daemons get a string, and need a password file in place of a function', async () => {
    using folder = temporaryFolder()
    const login = await newLogin()
    const location = { engine: login.engine, home: folder.path, password: login.token }
    await refuses(up({ ...location, password: () => login.token }), 'option-invalid', /Daemons cannot call.*\.pgpass/)
    await up({ ...location, members: 1, threads: 1, tied: true })
    assert.equal((await down({ ...location, password: () => login.token }))[0]?.how, 'asked')
  })

  it("Prisma's schema is refused with the cure, also by doctor, unless a system is there already", async () => {
    await server.sql('create schema shop authorization app; create table shop._prisma_migrations (id text primary key)')
    const [address, says] = [`${server.url}?schema=shop`, /such as _prisma_migrations\).*URL without that parameter/]
    await refuses(open(address), 'state-damaged', says)
    await using inspector = new PostgresInspector(address)
    await refuses(inspector.hasSystem(), 'state-damaged', says)
    await (await open(`${server.url}?schema=shared`)).close()
    await server.sql('alter table shop._prisma_migrations set schema shared')
    await (await open(`${server.url}?schema=shared`)).close()
  })
})

describe("the certificates of libpq's and Prisma's URLs", needsPostgres, () => {
  const folder = temporaryFolder()
  const file = (name: string, content: string): string => {
    writeFileSync(joinPath(folder.path, name), content, { mode: 0o600 })
    return joinPath(folder.path, name)
  }
  const [authority, stranger] = [createAuthority({ name: 'provider' }), createAuthority({ name: 'other' })]
  const { HOME } = process.env
  let [byName, byNumber, right] = ['', '', '']
  let server: TestPostgres
  before(async () => {
    const leaf = issueLeaf(authority, { name: 'db', addresses: ['localhost'] })
    right = file('ca', authority.certificate)
    const files = {
      ssl_cert_file: file('cert', leaf.certificate),
      ssl_key_file: file('key', leaf.key),
      ssl_ca_file: right,
    }
    server = await TestPostgres.start({ settings: { ssl: 'on', ...files } })
    byNumber = server.url
    byName = byNumber.replace('127.0.0.1', 'localhost')
    process.env['HOME'] = folder.path
  })
  after(async () => {
    process.env['HOME'] = HOME
    await server.close()
    folder[Symbol.dispose]()
  })

  async function sessionOf(url: string): Promise<Record<string, unknown> | undefined> {
    await using engine = await open(url)
    await engine.grantLease({ ttlMs })
    return (await engine.database.query('select ssl, client_dn from pg_stat_ssl where pid = pg_backend_pid()')).rows[0]
  }
  const isEncrypted = async (url: string): Promise<void> => assert.equal((await sessionOf(url))?.['ssl'], true, url)
  const isRefused = (url: string, says = /cannot be used with sslmode/): Promise<void> =>
    refuses(open(url), 'engine-refused', says)

  /** `tls` or `plain` for a session, `cert` or `login` for what was refused, and `url` if no connection was tried. */
  async function outcomeOf(url: string): Promise<string> {
    try {
      await using engine = await open(url)
      const { rows } = await engine.database.query('select from pg_stat_ssl where ssl and pid = pg_backend_pid()')
      return rows.length === 1 ? 'tls' : 'plain'
    } catch (error) {
      const { code, message } = error as CardumenError
      if (code === 'option-invalid') return 'url'
      assert.equal(code, 'engine-refused', message)
      return message.includes('refused the login') ? 'login' : 'cert'
    }
  }

  /** Has pg_hba.conf reject the application's connections of one type. */
  async function rejecting(type: 'host' | 'hostssl' | 'hostnossl', method = 'reject'): Promise<AsyncDisposable> {
    const path = String((await server.sql<{ hba_file: string }>('show hba_file'))[0]?.hba_file)
    const rules = readFileSync(path, 'utf8')
    const probe = `${byName}?sslmode=${type === 'hostssl' ? 'require' : 'disable'}`
    const load = async (next: string): Promise<void> => {
      writeFileSync(path, next)
      await server.sql('select pg_reload_conf()')
      await eventually(async () => assert.equal((await outcomeOf(probe)) === 'login', next !== rules))
    }
    await load(`${type} all app all ${method}\n${rules}`)
    return { [Symbol.asyncDispose]: () => load(rules) }
  }

  /** Has pg_hba.conf ask the application for this method. */
  async function asking(method: string): Promise<AsyncDisposable> {
    const path = String((await server.sql<{ hba_file: string }>('show hba_file'))[0]?.hba_file)
    const rules = readFileSync(path, 'utf8')
    const load = async (next: string, expected: string): Promise<void> => {
      writeFileSync(path, next)
      await server.sql('select pg_reload_conf()')
      await eventually(async () => assert.equal(await outcomeOf(`${byName}?require_auth=${expected}`), 'tls'))
    }
    await load(`host all app all ${method}\n${rules}`, method)
    return { [Symbol.asyncDispose]: () => load(rules, 'scram-sha-256') }
  }

  it('no pair of sslmode and sslrootcert accepts a certificate that libpq refuses', async () => {
    const roots = ['', right, file('stranger', stranger.certificate), 'system']
    const outcomesOf = async (url: string, mode: string): Promise<string> => {
      const query = (root: string): string =>
        [mode && `sslmode=${mode}`, root && `sslrootcert=${root}`].filter(Boolean).join('&')
      return (await Promise.all(roots.map((root) => outcomeOf(`${url}?${query(root)}`)))).join(' ')
    }
    for (const [url, mode, expected] of [
      [byNumber, 'disable', 'plain plain plain url'],
      [byNumber, 'allow', 'plain tls cert cert'],
      [byNumber, '', 'tls tls cert cert'],
      [byNumber, 'prefer', 'tls tls cert cert'],
      [byNumber, 'require', 'tls tls cert cert'],
      [byNumber, 'verify-ca', 'url tls cert url'],
      [byNumber, 'verify-full', 'cert cert cert cert'],
      [byName, 'verify-full', 'cert tls cert cert'],
    ] as const)
      assert.equal(await outcomesOf(url, mode), expected, mode)
    for (const [type, mode, expected] of [
      ['hostnossl', 'allow', 'tls tls cert cert'],
      ['hostssl', 'prefer', 'plain login cert cert'],
      ['host', 'prefer', 'login login cert cert'],
    ] as const) {
      await using _ = await rejecting(type)
      assert.equal(await outcomesOf(byNumber, mode), expected, `${mode} without ${type}`)
    }
  })

  it("sslrootcert=system admits a server that Node's authorities vouch for, under its own name", async (test) => {
    const trusted = tls.getCACertificates()
    test.after(() => tls.setDefaultCACertificates(trusted))
    tls.setDefaultCACertificates([authority.certificate])
    assert.equal(await outcomeOf(`${byName}?sslmode=require&sslrootcert=system`), 'tls')
    process.env['NODE_TLS_REJECT_UNAUTHORIZED'] = '0'
    test.after(() => delete process.env['NODE_TLS_REJECT_UNAUTHORIZED'])
    assert.equal(await outcomeOf(`${byNumber}?sslmode=require&sslrootcert=system`), 'cert')
  })

  it('a remote server gets the readable password only if it is verified, or require_auth names that method', async (test) => {
    await using _ = await asking('password')
    assert.equal(await outcomeOf(`${byNumber}?sslmode=disable`), 'plain')
    seemRemote(test)
    const says = /does not get the readable password.*sslmode=verify-full/
    for (const query of ['', 'sslmode=disable', 'sslmode=allow', 'sslmode=require', 'require_auth=!md5'])
      await isRefused(`${byName}?${query}`, says)
    await refuses(
      open(byName, () => assert.fail('A token was asked for.')),
      'engine-refused',
      says,
    )
    await isEncrypted(`${byNumber}?sslmode=verify-ca&sslrootcert=${right}`)
    await isEncrypted(`${byName}?sslmode=require&require_auth=password`)
    await isRefused(`${byName}?sslmode=verify-full&sslrootcert=${right}&channel_binding=require`, /does not bind/)

    const trusted = tls.getCACertificates()
    test.after(() => tls.setDefaultCACertificates(trusted))
    tls.setDefaultCACertificates([authority.certificate])
    assert.equal(await outcomeOf(`${byName}?sslmode=require`), 'tls')
    await isRefused(`${byNumber}?sslmode=require`, says)
  })

  it('SCRAM needs no verified server, and channel_binding and require_auth are enforced, also in a pooler', async (test) => {
    seemRemote(test)
    for (const query of ['sslmode=require', 'require_auth=scram-sha-256'])
      assert.equal(await outcomeOf(`${byNumber}?${query}`), 'tls', query)
    await isRefused(`${byNumber}?sslmode=disable&channel_binding=require`, /does not bind/)
    await isRefused(`${byNumber}?require_auth=!scram-sha-256`, /require_auth does not permit/)
    const withoutPassword = `postgres://admin@127.0.0.1:${server.port}/app`
    await isRefused(`${withoutPassword}?require_auth=scram-sha-256`, /require_auth does not permit.*"none"/)
    const stateFolder = joinPath(folder.path, 'bound')
    mkdirSync(stateFolder)
    const entry = fileURLToPath(new URL('../../src/cli/pooler.ts', import.meta.url))
    for (const pooler of [undefined, { kind: 'own', stateFolder, entry } as const]) {
      const address = `${withoutPassword}?channel_binding=require`
      await refuses(openPostgresEngine({ address, pooler }), 'engine-refused', /does not bind.*"none"/)
    }
  })

  it(
    'channel_binding=require admits a self-signed server that binds the login',
    needing(opensslMissing()),
    async () => {
      // PostgreSQL cannot bind to the Ed25519 certificates of the other tests.
      const [cert, key] = [file('bound-cert', ''), file('bound-key', '')]
      const words = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other.example'.split(' ')
      execFileSync('openssl', [...words, '-keyout', key, '-out', cert], { stdio: 'ignore' })
      await using own = await TestPostgres.start({ settings: { ssl: 'on', ssl_cert_file: cert, ssl_key_file: key } })
      for (const mode of ['require', 'allow'])
        assert.equal(await outcomeOf(`${own.url}?sslmode=${mode}&channel_binding=require`), 'tls', mode)
    },
  )

  it('channel_binding=require refuses a server that leaves SCRAM unfinished, and sends it no password', async (test) => {
    const { certificate: cert, key } = issueLeaf(stranger, { name: 'other', addresses: ['other.example'] })
    const request = (code: number, rest = ''): Buffer =>
      Buffer.from([0x52, 0, 0, 0, 8 + rest.length, 0, 0, 0, code, ...Buffer.from(rest)])
    const bound = request(10, 'SCRAM-SHA-256-PLUS\0\0')
    const accepted = Buffer.concat([request(0), Buffer.from('Z\0\0\0\x05I')])
    let answers: readonly Buffer[] = []
    const received: Promise<string>[] = []
    const mock = createServer((socket) =>
      socket.once('data', () => {
        socket.write('S')
        const secure = new tls.TLSSocket(socket, { isServer: true, cert, key }).on('error', () => undefined)
        const pieces: Buffer[] = []
        secure.on('data', (piece: Buffer) => secure.write(answers[pieces.push(piece) - 1] ?? ''))
        received.push(new Promise((resolve) => secure.once('close', () => resolve(pieces.join()))))
      }),
    )
    test.after(() => mock.close())
    await once(mock.listen(0, '127.0.0.1'), 'listening')
    const url = `postgres://app:hunter2@127.0.0.1:${(mock.address() as AddressInfo).port}/app?channel_binding=require`
    for (answers of [[request(5, 'salt')], [request(10, 'SCRAM-SHA-256\0\0')], [bound, request(3)], [bound, accepted]])
      await isRefused(url, /does not bind/)
    assert.doesNotMatch((await Promise.all(received)).join(), /hunter2|md5|select/)
  })

  it('a server without TLS is refused if the URL names an authority, or PGSSLROOTCERT has verified it', async (test) => {
    const address = parsePostgresAddress(`${byName}?sslmode=prefer`, { PGSSLROOTCERT: right })
    const connect = async (): Promise<void> => {
      await using database = new Database(address, { role: 'test', connectionsMax: 1 })
      await database.query('select')
    }
    const setTls = async (value: string, outcome: string): Promise<void> => {
      await server.sql(`alter system set ssl = ${value}`)
      await server.sql('select pg_reload_conf()')
      await eventually(async () => assert.equal(await outcomeOf(byName), outcome))
    }
    await connect()
    test.after(() => setTls('on', 'tls'))
    await setTls('off', 'plain')
    await assert.rejects(connect(), { code: 'engine-refused' })
    for (const mode of ['', '&sslmode=allow', '&sslmode=prefer'])
      await refuses(open(`${byName}?sslrootcert=${right}${mode}`), 'engine-refused', /does not support SSL/)
  })

  it('authorities and passwords must be UTF-8, with any line ends, and within a bound', async () => {
    const [root, passfile] = [file('saved-ca', ''), file('saved-pgpass', '')]
    const url = `postgres://app@localhost:${server.port}/app?sslmode=verify-full&passfile=${passfile}&sslrootcert=`
    const line = `*:*:*:*:${appPassword.replaceAll(':', '\\:')}`
    writeFileSync(root, `\uFEFF${authority.certificate}`)
    writeFileSync(passfile, line, 'utf16le')
    await assert.rejects(open(url + root), { message: /saved-pgpass is not UTF-8 text/ })
    for (const end of ['\r\n', '\r']) {
      writeFileSync(passfile, `\uFEFF# Producción${end}${line}${end}`)
      assert.equal(await outcomeOf(url + root), 'tls')
    }
    writeFileSync(root, authority.certificate, 'utf16le')
    await refuses(open(url + root), 'option-invalid', /saved-ca is not UTF-8 text/)
    await refuses(open(url + file('large', 'x'.repeat(17_000_000))), 'option-invalid', /is larger than/)
    await refuses(open(`${byName}?sslidentity=${folder.path}/large`), 'option-invalid', /is larger than/)
  })

  it('each new connection reads the TLS files, also in a pooler, and keeps the last good ones', async () => {
    const [first, second] = ['first', 'second'].map((name) => issueLeaf(authority, { name, addresses: ['localhost'] }))
    assert.ok(first && second)
    const stateFolder = joinPath(folder.path, 'state')
    mkdirSync(stateFolder)
    const entry = fileURLToPath(new URL('../../src/cli/pooler.ts', import.meta.url))
    for (const pooler of [undefined, { kind: 'own', stateFolder, entry } as const]) {
      const [root, cert, key] = [file('r', authority.certificate), file('c', first.certificate), file('k', first.key)]
      const address = `${byName}?sslmode=verify-full&sslrootcert=${root}&sslcert=${cert}&sslkey=${key}`
      await using engine = await openPostgresEngine({ address, pooler })
      const lease = await engine.grantLease({ ttlMs })
      const reconnectsAs = async (name: string): Promise<void> => {
        await server.sql("select pg_terminate_backend(pid, 10000) from pg_stat_activity where usename = 'app'")
        await until(renewalOf(lease))
        await engine.put('key', bytes('x'))
        const rows = await server.sql<{ client_dn: string }>('select client_dn from pg_stat_ssl where ssl')
        assert.ok(rows.length > 1)
        for (const { client_dn } of rows) assert.match(client_dn, new RegExp(name))
      }
      file('c', second.certificate)
      await reconnectsAs('first')
      file('k', second.key)
      await reconnectsAs('second')
      file('r', authority.certificate.slice(0, 200))
      await reconnectsAs('second')
    }
  })

  it('a renewed authority takes effect, and a missing file does not', async () => {
    const root = file('renewed', stranger.certificate)
    const address = parsePostgresAddress(`${byName}?sslmode=verify-full&sslrootcert=${root}`)
    const connect = async (): Promise<void> => {
      await using database = new Database(address, { role: 'test', connectionsMax: 1 })
      await database.query('select')
    }
    await assert.rejects(connect(), { code: 'engine-refused' })
    file('renewed', `${stranger.certificate}\uFEFF${authority.certificate}`)
    await connect()
    const [good, next] = [authority.certificate, stranger.certificate]
    for (const damaged of [
      next.replace('MII', '!II') + good,
      next.replace(/\n.{64}\n/, '\n'),
      next.replaceAll('\n', ' '),
      `  ${next}`,
      '<html>404</html>',
    ]) {
      file('renewed', damaged)
      await connect()
    }
    rmSync(root)
    await connect()
    const joined = file('joined', next.trimEnd() + good)
    await isEncrypted(`${byName}?sslmode=verify-full&sslrootcert=${joined}`)
  })

  it('a certificate that verify-full cannot accept is refused with the mode that works', async () => {
    await isRefused(`${byNumber}?sslmode=verify-full&sslrootcert=${right}`, /Cloud SQL.*sslmode=verify-ca/)
    await isRefused(`${byName}?sslmode=verify-full`, /Heroku.*sslmode=require/)
  })

  it('sslcert without sslkey gets a warning', async (test) => {
    const warned = test.mock.method(process, 'emitWarning', () => undefined)
    parsePostgresAddress(`${byName}?sslcert=${right}`)
    await until(() => warned.mock.calls.some((call) => String(call.arguments[0]).includes('sslcert without sslkey')))
  })

  it('sslaccept=strict checks the authority in sslcert, and the name', async () => {
    await isEncrypted(`${byName}?sslaccept=strict&sslcert=${right}`)
    await isEncrypted(`${byNumber}?sslmode=require&sslaccept=accept_invalid_certs&sslcert=${right}`)
    await isRefused(`${byName}?sslmode=require&sslaccept=strict`)
    await isRefused(`${byNumber}?sslaccept=strict&sslcert=${right}`)
  })

  it('sslidentity is the certificate of the client', needing(opensslMissing()), async () => {
    const own = issueLeaf(authority, { name: 'shop', addresses: ['localhost'] })
    const identity = joinPath(folder.path, 'identity.p12')
    const parts = ['-in', file('own', own.certificate), '-inkey', file('own-key', own.key)]
    execFileSync('openssl', ['pkcs12', '-export', ...parts, '-out', identity, '-passout', 'pass:hunter2'])
    const session = await sessionOf(
      `${byName}?sslaccept=strict&sslcert=${right}&sslidentity=${identity}&sslpassword=hunter2`,
    )
    assert.match(String(session?.['client_dn']), /shop/)
  })

  it('~/.postgresql/root.crt counts for require, verify-ca and verify-full, and confined programs are granted it', async () => {
    mkdirSync(joinPath(folder.path, '.postgresql'))
    const root = file('.postgresql/root.crt', authority.certificate)
    await isEncrypted(`${byNumber}?sslmode=verify-ca`)
    await isEncrypted(`${byName}?sslmode=verify-full`)
    await isRefused(`${byNumber}?sslmode=verify-full`)
    assert.deepEqual((await loginOfProgram(`${byName}?sslmode=require`, undefined)).files, [root])
    file('.postgresql/root.crt', stranger.certificate)
    await isRefused(`${byName}?sslmode=require`, /the file in use is .*root\.crt/)
    await isEncrypted(`${byName}?sslmode=require&sslrootcert=${right}`)
    await isEncrypted(byName)
  })

  it("libpq's default certificate is sent once the server demands one, and not before", async () => {
    rmSync(joinPath(folder.path, '.postgresql'), { recursive: true, force: true })
    mkdirSync(joinPath(folder.path, '.postgresql'))
    const store = (issuer: typeof authority): void => {
      const { certificate, key } = issueLeaf(issuer, { name: 'default', addresses: ['localhost'] })
      file('.postgresql/postgresql.crt', certificate)
      file('.postgresql/postgresql.key', key)
    }
    store(stranger)
    await isEncrypted(byName)
    rmSync(joinPath(folder.path, '.postgresql/postgresql.crt'))
    await using _rules = await rejecting('hostssl', 'trust clientcert=verify-ca')
    store(authority)
    for (const query of ['', '?sslmode=require', `?sslmode=require&sslcert=${folder.path}/.postgresql/postgresql.crt`])
      assert.match(String((await sessionOf(byName + query))?.['client_dn']), /default/)
  })
})

function opensslMissing(): string | undefined {
  return spawnSync('openssl', ['version']).status === 0 ? undefined : 'openssl is missing: apt-get install openssl'
}

describe('a URL with several hosts', needsPostgres, () => {
  const urlOf = (servers: readonly TestPostgres[], login = `app:${encodeURIComponent(appPassword)}`): string =>
    `postgres://${login}@${servers.map(({ port }) => `127.0.0.1:${port}`).join()}/app?target_session_attrs=read-write`
  const portOf = async (engine: PostgresEngine): Promise<unknown> =>
    (await engine.database.query('select inet_server_port() as port')).rows[0]?.['port']

  async function untilCaughtUp(primary: TestPostgres, standby: TestPostgres): Promise<void> {
    const [row] = await primary.sql<{ lsn: string }>('select pg_current_wal_flush_lsn() as lsn')
    await eventually(async () =>
      assert.equal((await standby.sql(`select where pg_last_wal_replay_lsn() >= '${row?.lsn}'`)).length, 1),
    )
  }

  it("passes over a standby, reads each host's line of the password file, and says why no host will do", async () => {
    await using primary = await TestPostgres.start()
    await using standby = await primary.standby()
    const passfile = joinPath(primary.folder, 'pgpass')
    writeFileSync(passfile, `127.0.0.1:${standby.port}:*:*:wrong\n`, { mode: 0o600 })
    appendFileSync(passfile, `127.0.0.1:${primary.port}:*:*:${appPassword.replaceAll(':', '\\:')}\n`)
    for (const url of [urlOf([standby, primary]), `${urlOf([standby, primary], 'app')}&passfile=${passfile}`]) {
      await using system = await join({ engine: url, home: primary.folder })
      assert.equal(await portOf(system.internals.member.engine as PostgresEngine), primary.port)
    }
    await refuses(open(urlOf([standby, primary], 'app:hunter2')), 'engine-refused', /refused the login/)
    await primary.stop()
    const says =
      /no host that accepts writes \(.*ECONNREFUSED.*it is a standby|no host that accepts writes \(.*it is a standby.*ECONNREFUSED/
    await refuses(open(urlOf([primary, standby]), undefined, 3_000), 'engine-failed', says)
  })

  const faults: Record<string, (primary: TestPostgres) => unknown> = {
    crashes: (primary) => primary.stop('immediate'),
    'falls silent': (primary) => primary.signal('SIGSTOP'),
    'becomes read-only': async (primary) => {
      await primary.sql('alter system set default_transaction_read_only = on')
      await primary.sql('select pg_reload_conf()')
    },
  }
  for (const [what, fault] of sample(Object.entries(faults)))
    it(`leads leases, writes and reads to the new primary if the old one ${what}`, async () => {
      await using primary = await TestPostgres.start()
      await using standby = await primary.standby()
      await using engine = await open(urlOf([primary, standby]))
      const lease = await engine.grantLease({ ttlMs })
      await engine.put('before', bytes('x'), { lease: lease.id })
      await untilCaughtUp(primary, standby)
      await fault(primary)
      await standby.sql('select pg_promote()')
      await until(renewalOf(lease))
      await engine.put('after', bytes('x'), { lease: lease.id })
      assert.equal((await engine.getMany(['before', 'after'])).length, 2)
      assert.equal(await portOf(engine), standby.port)
    })
})
