/** A real PostgreSQL and PgBouncer on loopback, with temporary data and a role that is no superuser. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import {
  appendFileSync,
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  mkdirSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { rm } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import pg from 'pg'
import { runsSlowTests, needing, type SkipOptions, slow } from './effort.ts'
import { until } from './until.ts'

/** `POSTGRES_BIN` selects another version. */
export const binFolder = [
  ...(process.env['POSTGRES_BIN'] ?? '').split(delimiter).filter(Boolean),
  ...globSync('/usr/lib/postgresql/*/bin'),
  ...(process.env['PATH'] ?? '').split(delimiter),
].find((folder) => existsSync(join(folder, 'initdb')))
const pgBouncer = ['/usr/sbin', ...(process.env['PATH'] ?? '').split(delimiter)]
  .map((folder) => join(folder, 'pgbouncer'))
  .find((path) => existsSync(path))
const archivesFolder = join(import.meta.dirname, '../../build/empty-postgres')

export const postgresMissing = binFolder === undefined ? 'PostgreSQL is missing: apt-get install postgresql' : undefined
export const poolerMissing =
  postgresMissing ?? (pgBouncer === undefined ? 'PgBouncer is missing: apt-get install pgbouncer' : undefined)
/** The options of a slow test that needs the server, and of one that needs the pooler too. */
export const needsPostgres: SkipOptions = runsSlowTests ? needing(postgresMissing) : slow
export const needsPooler: SkipOptions = runsSlowTests ? needing(poolerMissing) : slow

/** It needs escaping in a URL, and no output may contain its first word. */
export const password = 'hunter2 @:/#?%'

export interface ServerOptions {
  /** Lines of postgresql.conf. By default nothing is synced, since tests stop only processes. */
  readonly settings?: Readonly<Record<string, string | number>>
  /** Where its folder is made. */
  readonly parent?: string
  readonly environment?: NodeJS.ProcessEnv
}

export class TestPostgres {
  readonly folder: string
  readonly data: string
  readonly port: number
  readonly #environment: NodeJS.ProcessEnv
  readonly #poolers: ChildProcess[] = []
  #server: ChildProcess | undefined
  #standby: TestPostgres | undefined

  private constructor(options: ServerOptions, port: number) {
    this.folder = mkdtempSync(join(options.parent ?? tmpdir(), 'cardumen-postgres-'))
    this.data = join(this.folder, 'data')
    this.port = port
    this.#environment = { ...process.env, LC_ALL: 'C', ...options.environment }
  }

  static async start(options: ServerOptions = {}): Promise<TestPostgres> {
    const server = new TestPostgres(options, await freePort())
    const settings = { fsync: 'off', shared_buffers: '32MB', unix_socket_directories: '', ...options.settings }
    await server.#createData()
    appendFileSync(
      join(server.data, 'postgresql.conf'),
      Object.entries({ listen_addresses: '127.0.0.1', ...settings })
        .map(([name, value]) => `${name} = '${value}'\n`)
        .join(''),
    )
    const rules = ['host all admin all trust', 'host replication admin all trust', 'host all all all scram-sha-256']
    writeFileSync(join(server.data, 'pg_hba.conf'), rules.join('\n'))
    await server.resume()
    await server.sql(`create role app login password '${password}'`, 'postgres')
    await server.sql('create database app owner app', 'postgres')
    return server
  }

  /** Starts a standby of this server, which `select pg_promote()` makes a primary. */
  async standby(): Promise<TestPostgres> {
    const standby = new TestPostgres({}, await freePort())
    const login = ['-h', '127.0.0.1', '-p', String(this.port), '-U', 'admin']
    await this.run('pg_basebackup', ...login, '-D', standby.data, '-c', 'fast', '-N', '-R')
    await standby.resume()
    return standby
  }

  /** The URL of the database `app`, for its owner. */
  get url(): string {
    return this.urlAt(this.port)
  }

  urlAt(port: number): string {
    return `postgres://app:${encodeURIComponent(password)}@127.0.0.1:${port}/app`
  }

  /** The URL of a schema that does not exist yet. @param port - that of a pooler or a proxy. */
  newSystem(port: number = this.port): string {
    return `${this.urlAt(port)}?schema=s${randomBytes(6).toString('hex')}`
  }

  /** Runs statements as the superuser, and returns the rows. */
  async sql<Row = Record<string, unknown>>(text: string, database = 'app'): Promise<Row[]> {
    const client = new pg.Client({ host: '127.0.0.1', port: this.port, user: 'admin', database, ssl: false })
    await client.on('error', () => undefined).connect()
    await using _ = { [Symbol.asyncDispose]: () => client.end() }
    return (await client.query(text)).rows as Row[]
  }

  /** Runs one of the server's programs. */
  async run(program: string, ...given: string[]): Promise<string> {
    const command = unprivileged(join(binFolder ?? '', program), ...given)
    return (await promisify(execFile)(...command, { env: this.#environment })).stdout
  }

  /** Starts a PgBouncer in front of it, and returns its port. */
  async pooler(mode: 'transaction' | 'session' = 'transaction'): Promise<number> {
    const port = await freePort()
    const [users, file] = [join(this.folder, 'users.txt'), join(this.folder, `pooler-${port}.ini`)]
    const settings = [`listen_port = ${port}`, `pool_mode = ${mode}`, `auth_file = ${users}`, 'listen_addr = 127.0.0.1']
    const more = ['unix_socket_dir =', 'auth_type = scram-sha-256', 'max_client_conn = 500', 'log_stats = 0']
    writeFileSync(users, `"app" "${password}"\n`)
    writeFileSync(
      file,
      ['[databases]', `app = host=127.0.0.1 port=${this.port}`, '[pgbouncer]', ...settings, ...more, ''].join('\n'),
    )
    this.#poolers.push(await this.#spawn('process up', pgBouncer ?? 'pgbouncer', file))
    return port
  }

  /** Starts a standby, and returns it once commits wait for it. */
  async addStandby(): Promise<TestPostgres> {
    const standby = (this.#standby = await this.standby())
    await this.sql("alter system set synchronous_standby_names = '*'")
    await this.sql('select pg_reload_conf()')
    await until(async () => (await this.sql("select from pg_stat_replication where sync_state = 'sync'")).length > 0)
    return standby
  }

  /** Crashes the server, promotes its standby at the same address, and returns the new standby of that. */
  async failOver(): Promise<TestPostgres> {
    {
      await using standby = this.#standby as TestPostgres
      await this.stop('immediate')
      await standby.stop()
      await rm(this.data, { recursive: true })
      renameSync(standby.data, this.data)
    }
    writeFileSync(join(this.data, 'postgresql.auto.conf'), "synchronous_standby_names = '*'\n")
    await this.resume()
    await this.run('pg_ctl', 'promote', '-D', this.data)
    return await this.addStandby()
  }

  /** Ends the wait of every commit for the standby, and returns their number. */
  async endWaits(by: 'pg_cancel_backend' | 'pg_terminate_backend'): Promise<number> {
    return (await this.sql(`select ${by}(pid) from pg_stat_activity where wait_event = 'SyncRep'`)).length
  }

  /** Starts it after `stop`. */
  async resume(): Promise<void> {
    const program = join(binFolder ?? '', 'postgres')
    this.#server ??= await this.#spawn('ready to accept', program, '-D', this.data, '-p', String(this.port))
  }

  /** `immediate` is a crash: the next start recovers from the log. */
  async stop(mode: 'fast' | 'immediate' = 'fast'): Promise<void> {
    const server = this.#server
    if (server === undefined) return
    this.signal('SIGCONT')
    this.#server = undefined
    if (server.kill(mode === 'fast' ? 'SIGINT' : 'SIGQUIT')) await once(server, 'exit')
  }

  /** Stops or continues all its processes. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    const pid = this.#server?.pid
    if (pid === undefined || this.#server?.kill(signal) !== true) return
    const list = `/proc/${pid}/task/${pid}/children`
    for (const child of existsSync(list) ? (readFileSync(list, 'utf8').match(/\d+/g) ?? []) : [])
      try {
        process.kill(Number(child), signal)
      } catch {
        // It has just ended.
      }
  }

  /** The server's first process. */
  get pid(): number | undefined {
    return this.#server?.pid
  }

  async close(): Promise<void> {
    for (const pooler of this.#poolers) pooler.kill('SIGKILL')
    await this.#standby?.close()
    await this.stop('immediate')
    // This takes seconds on a busy machine, and must not block the logins of the tests that share this process.
    await rm(this.folder, { recursive: true, force: true, maxRetries: 3 })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** `initdb` takes over a second of CPU time, so its result is kept as an archive for each build of the server. */
  async #createData(): Promise<void> {
    const { size, mtimeMs } = statSync(join(binFolder ?? '', 'postgres'))
    const archive = join(archivesFolder, `${size}-${mtimeMs}.tar`)
    if (existsSync(archive)) {
      await promisify(execFile)('tar', ['-xf', archive, '--no-same-owner', '-C', this.folder])
      // Cardumen tells servers apart by the identifier at the start of this file. `pg_resetwal` renews its checksum, and starts a log.
      const identifier = BigUint64Array.of(randomBytes(8).readBigUInt64LE() >> 1n)
      writeFileSync(join(this.data, 'global', 'pg_control'), identifier, { flag: 'r+' })
      await this.run('pg_resetwal', '--force', this.data)
      return
    }
    await this.run('initdb', '-D', this.data, '-U', 'admin', '-A', 'trust', '-E', 'UTF8', '--no-sync')
    mkdirSync(archivesFolder, { recursive: true })
    const unfinished = `${archive}.${randomBytes(6).toString('hex')}`
    await promisify(execFile)('tar', ['-cf', unfinished, '--exclude=pg_wal/0*', '-C', this.folder, 'data'])
    renameSync(unfinished, archive)
  }

  #spawn(readyText: string, program: string, ...given: string[]): Promise<ChildProcess> {
    const child = spawn(...unprivileged(program, ...given), {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: this.#environment,
    })
    const kill = (): void => void child.kill('SIGQUIT')
    let output = ''
    process.once('exit', kill)
    return new Promise((resolve, reject) => {
      child.stderr.on('data', (chunk: Buffer) => {
        output = output.slice(-4_000) + chunk.toString()
        if (output.includes(readyText)) resolve(child)
      })
      child.once('close', () => {
        process.off('exit', kill)
        reject(new Error(`${program} has ended: ${output}`))
      })
    })
  }
}

/** Both refuse root. In a user namespace root has another name, and still reaches its folders. */
function unprivileged(program: string, ...given: string[]): [string, string[]] {
  return process.getuid?.() === 0 ? ['unshare', ['--map-user=nobody', program, ...given]] : [program, given]
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await server[Symbol.asyncDispose]()
  return port
}
