/**
 * Restores a release's archive in a temporary folder or server, and runs the checks of a test on it.
 *
 * The checks of a state are subtests, in order, because each changes what the next one finds. It does not use the `Sandbox` of the
 * command line's tests: that kills each process that has a record in the state folder, and the numbers in an archive belong to other processes here.
 */
import assert from 'node:assert/strict'
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { it, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gunzipSync } from 'node:zlib'
import { down, type JoinOptions, join as joinSystem, type System } from 'cardumen'
import { root } from '../../scripts/tools.ts'
import { type CommandEnd, runCommand } from '../cli/fixtures/command-runner.ts'
import { needsSnapshots, startEtcd } from '../engines/fixtures/etcd.ts'
import { onlyIf, type SkipOptions, slow } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { ran } from './application.ts'

/** The limit of one call or wait. */
export const timeoutMs = 60_000
const checkMsMax = 3 * timeoutMs
const stateMsMax = 15 * timeoutMs

const needsMount = process.getuid?.() === 0 ? slowWithFuse : onlyIf(false, 'as root')
export const canMount = needsMount.skip === false
const slowWithSnapshots = slow.skip ? slow : needsSnapshots
const ways = {
  sqlite: { title: 'in its state folder', options: {} },
  postgres: { title: 'in a dump of PostgreSQL', options: needsPostgres },
  etcd: { title: 'in a snapshot of etcd', options: slowWithSnapshots },
  backup: { title: 'in a backup from PostgreSQL', options: slow },
  'sqlite-backup': { title: 'in a backup from SQLite', options: slow },
  'etcd-backup': { title: 'in a backup from etcd', options: slow },
  migrated: { title: 'after a migration to etcd', options: slowWithSnapshots },
}
export type Way = keyof typeof ways
type Action = (state: StoredState) => Promise<void>

/**
 * Declares a test for each way to open the archives in the folder `version`.
 * @param restore - for archives that have another layout than `restoreSystem` expects.
 */
export function itOpens(version: string, given: readonly Way[], check: Action, restore: Action = restoreSystem): void {
  for (const way of given) {
    const { title, options } = ways[way]
    it(`what ${version} stored is whole ${title}`, { ...options, timeout: stateMsMax }, async (context) => {
      const state = new StoredState(version, way, context)
      ran.length = 0
      await restore(state)
      await check(state)
    })
  }
}

/** Restores the archives that `write.sh` makes, and `etcd.tar.gz`, which is the folder of a host with a snapshot in it. */
async function restoreSystem(state: StoredState): Promise<void> {
  const { way, home } = state
  mkdirSync(home, { mode: 0o700 })
  if (way === 'postgres') await state.restoreDump('postgres.sql.gz')
  else if (way === 'backup') await state.cardumen('restore', state.decompress('backup.db.gz'))
  else await state.unpack(`${way}.tar.gz`, home)
  if (way === 'etcd') await state.cardumen('host', 'engine', await state.startEtcd(join(home, 'etcd.snapshot')))
}

/** One restored state. Whatever it starts is stopped when its test ends, also by a timeout. */
export class StoredState {
  readonly way: Way
  /** The working folder of its commands. */
  readonly folder: string
  readonly home: string
  readonly #archives: string
  readonly #context: TestContext
  readonly #resources = new AsyncDisposableStack()
  #postgres: TestPostgres | undefined

  constructor(version: string, way: Way, context: TestContext) {
    this.way = way
    this.folder = this.#resources.use(temporaryFolder()).path
    this.home = join(this.folder, '.cardumen')
    this.#archives = join(import.meta.dirname, version)
    this.#context = context
    context.after(() => this.#resources.disposeAsync())
  }

  /** The URL of its database, if it is on PostgreSQL. */
  get engine(): string | undefined {
    return this.#postgres && `postgres://postgres:dump@127.0.0.1:${this.#postgres.port}/postgres`
  }

  /** Whether its writer ran on PostgreSQL, where it could also start runs from SQL. */
  get wasPostgres(): boolean {
    return this.way === 'postgres' || this.way === 'backup'
  }

  /** Runs a subtest. A failure does not stop the later ones. */
  readonly check = (name: string, body: () => unknown, options?: SkipOptions): Promise<void> =>
    this.#context.test(name, { ...options, timeout: checkMsMax }, async () => void (await body()))

  /** Runs a subtest that needs a mount, if this machine allows one. */
  readonly checkMounted = (name: string, body: () => unknown): Promise<void> => this.check(name, body, needsMount)

  /** Resolves to the output of a command that must succeed. */
  readonly cardumen = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await this.command(...args)
    assert.equal(code, 0, `cardumen ${args.join(' ')} ended with ${code}: ${stderr || stdout}`)
    return stdout
  }

  command(...args: readonly string[]): Promise<CommandEnd> {
    return runCommand({ args, env: this.#environment, workingFolder: this.folder, input: '' })
  }

  /** Fails if the archive has no system, instead of creating one. */
  async join(options: JoinOptions = {}): Promise<System> {
    const system = await joinSystem({ ...this.#location, create: false, leaseTtlMs: timeoutMs, ...options })
    this.#resources.defer(() => system.close({ timeoutMs: 0 }))
    return system
  }

  /** Starts daemons, with these options of `cardumen up`. */
  async up(...options: readonly string[]): Promise<void> {
    this.#resources.defer(async () => void (await down({ ...this.#location, timeoutMs: 0 })))
    await this.cardumen('up', ...options)
  }

  /** Resolves to a function that ends the mount in order, so that it stores what it has. */
  async mount(folder: string, ...options: readonly string[]): Promise<() => Promise<void>> {
    const main = fileURLToPath(import.meta.resolve('../../src/cli/main.ts'))
    const child = spawn(process.execPath, [main, 'mount', folder, ...options], {
      cwd: this.folder,
      env: this.#environment,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    const exited = once(child, 'exit')
    const end = async (signal: NodeJS.Signals): Promise<void> => {
      child.kill(signal)
      await exited
      spawnSync('umount', ['--lazy', folder])
    }
    this.#resources.defer(() => end('SIGKILL'))
    await until(() => {
      assert.equal(child.exitCode, null, 'The mount has ended.')
      return readFileSync('/proc/mounts', 'utf8').includes(`${folder} `)
    }, 'the mount')
    return () => end('SIGTERM')
  }

  /** Runs statements in its database, as the superuser. */
  sql(text: string): Promise<unknown[]> {
    return this.#postgres?.sql(text, 'postgres') ?? assert.fail('This state is not on PostgreSQL.')
  }

  /** Lets the modules in `folder` import a package by this name. By default it is this checkout. */
  install(name: string, packageFolder: string = root): void {
    const link = join(this.folder, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(packageFolder, link, 'junction')
  }

  /** Makes `folder` the project of this process, until the test ends. */
  enterFolder(): void {
    const former = process.cwd()
    this.#resources.defer(() => process.chdir(former))
    process.chdir(this.folder)
  }

  async unpack(archive: string, target: string): Promise<void> {
    await promisify(execFile)('tar', ['-xzf', join(this.#archives, archive), '--no-same-owner', '-C', target])
  }

  /** Returns the path of the decompressed file. */
  decompress(archive: string): string {
    const path = join(this.folder, archive.replace(/\.gz$/, ''))
    writeFileSync(path, gunzipSync(readFileSync(join(this.#archives, archive))))
    return path
  }

  async restoreDump(archive: string): Promise<void> {
    const server = (this.#postgres = this.#resources.use(await TestPostgres.start()))
    // The first role owns the objects of every dump. The second may read the views in that of 0.4.0.
    await server.sql("create role postgres superuser login password 'dump'; create role support login password 'dump'")
    await server.run('psql', '--quiet', '--set=ON_ERROR_STOP=1', `--file=${this.decompress(archive)}`, `${this.engine}`)
  }

  /** Resolves to the address of the system in a new etcd, which is empty unless it gets a snapshot. */
  async startEtcd(snapshot?: string): Promise<string> {
    const flags = ['--max-txn-ops=512', '--grpc-keepalive-min-time=500ms']
    return this.#resources.use(await startEtcd({ snapshot, flags })).access('shop').address
  }

  get #location(): { readonly home: string; readonly engine?: string } {
    const { home, engine } = this
    return engine === undefined ? { home } : { home, engine }
  }

  get #environment(): NodeJS.ProcessEnv {
    const { NODE_TEST_CONTEXT: _test, FORCE_COLOR: _colour, CARDUMEN_ENGINE: _engine, ...own } = process.env
    return { ...own, CARDUMEN_HOME: this.home, ...(this.engine !== undefined && { CARDUMEN_ENGINE: this.engine }) }
  }
}
