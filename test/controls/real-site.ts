/**
 * The site of real processes. The operator's member is in the test's process. Each release has a worker, and a daemon once
 * some work needs one. The system has one host, which cannot be drained, so `drain` is `down`.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, cpSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import type { Problem, ProblemKind } from '../../src/admin/problems/system-problem.ts'
import { memberId } from '../../src/base/identifiers.ts'
import { join, type System } from '../../src/cardumen.ts'
import type { PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { backUpSnapshot, lockState } from '../../src/engines/sqlite/state-backup.ts'
import type { MemberEntry } from '../../src/kernel/membership.ts'
import { logPathOf } from '../../src/system/node/daemons/log-rotation.ts'
import { type DaemonRecord, livingDaemons } from '../../src/core/node/local/daemon-records.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { MemberService, memberServiceName } from '../../src/core/members/status/interface.ts'
import { readWorkPause, workPausedText } from '../../src/core/members/work-pause.ts'
import { ended, isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { projectIn } from '../compute/fixtures/kept.ts'
import { startEtcd } from '../engines/fixtures/etcd.ts'
import type { TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'
import { linesInFile } from './fixtures/file-lines.ts'
import { holdVariable } from './fixtures/held-staging.ts'
import { Ledger } from './fixtures/ledger.ts'
import { capacity, type OpenTransaction, type Reserved, type Site, type Stop } from './site.ts'

export type Playing = (site: Site) => Promise<void>

const fixture = (name: string): string => fileURLToPath(new URL(`fixtures/${name}`, import.meta.url))
const workerOf = (release: string): string => `worker-${release}`
const serviceText = `import { join } from 'cardumen'
import { liveAsCopy } from './fixtures/service.ts'
await liveAsCopy(join)
`
/** A busy machine has these, whatever the control. */
const ofBusyMachines: readonly ProblemKind[] = [
  'member-silent',
  'member-unreachable',
  'clock-offset',
  'engine-health',
  'steps-slow',
]
const quiet = { warn: () => undefined, error: () => undefined }
/** How long an orderly stop waits for the work. */
const closeMs = 1_000

export async function onSqlite(play: Playing): Promise<void> {
  // Without a server, this writes the state as one would, and lets it arrive as from one.
  await using site = new RealSite(async () => {
    const file = `${site.home}/carried.db`
    {
      using state = await lockState(stateFolderOf({ home: site.home }))
      await backUpSnapshot(state, file, {})
    }
    await site.command('restore', file)
  })
  await play(site)
}

export async function onPostgres(server: TestPostgres, play: Playing): Promise<void> {
  // Without a name, this machine would be another host after a migration, where a service cannot reach the ledger.
  process.env['CARDUMEN_HOST_NAME'] = 'desk'
  await using site = new RealSite(async () => {
    const target = server.newSystem()
    await site.command('migrate', '--to', target)
    site.engine = target
  }, server.url)
  site.engine = server.newSystem()
  await play(site)
}

export async function onEtcd(play: Playing): Promise<void> {
  await using etcd = await startEtcd()
  // Unlike `init`, a migration enrols the host without starting daemons.
  const enrol = () => site.command('migrate', '--to', etcd.access('shop').address, '--address', '127.0.0.1')
  await using site: RealSite = new RealSite(async () => {
    await site.command('migrate', '--to', 'sqlite')
    await enrol()
  })
  await (await join({ home: site.home })).close()
  await enrol()
  await play(site)
}

class RealSite implements Site, AsyncDisposable {
  readonly #sandbox = new Sandbox()
  readonly #ledgerFile = `${this.#sandbox.folder}/ledger`
  readonly #holdFile = `${this.#sandbox.folder}/held-staging`
  readonly #backupFile = `${this.#sandbox.folder}/backup.db`
  readonly #workers = new Map<string, { readonly child: ChildProcess; log: string }>()
  readonly #reserved: ChildProcess[] = []
  /** On PostgreSQL, each system has its own. */
  #stateFolder = ''
  /** When each `work pause` began. */
  readonly #pauses = new Set<number | undefined>()
  readonly #migrate: () => Promise<void>
  #operator: Promise<System> | undefined
  #daemons: Promise<void> | undefined
  readonly home = this.#sandbox.home
  readonly ledger = new Ledger(linesInFile(this.#ledgerFile))
  readonly leadMs = 15_000
  readonly releases = new Set<string>()
  readonly program = { file: process.execPath, args: [fixture('program-main.ts'), this.#ledgerFile] }
  readonly service = { file: projectIn(this.#sandbox.folder)('service.ts', serviceText), args: [this.#ledgerFile] }
  readonly inTransaction?: NonNullable<Site['inTransaction']>
  /** The address of the system on PostgreSQL. */
  engine: string | undefined
  #backedUpEngine: string | undefined
  /** The value of `CARDUMEN_ENCRYPTION_KEY`. */
  #key: string | undefined
  #backedUpKey: string | undefined

  /** @param database - the URL of the application's database, if the system is in it. */
  constructor(migrate: () => Promise<void>, database?: string) {
    this.#migrate = migrate
    // A service is stored with what it imports from its project.
    cpSync(fixture(''), `${this.#sandbox.folder}/fixtures`, { recursive: true })
    appendFileSync(`${this.#ledgerFile}.pids`, '')
    if (database !== undefined) this.inTransaction = (act) => this.#stage(database, act)
  }

  async on<Result>(act: (system: System) => Promise<Result>): Promise<Result> {
    this.#operator ??= join({
      home: this.home,
      engine: this.engine,
      name: 'operator',
      logger: quiet,
      encryptionKey: this.#key,
    })
    const system = await this.#operator
    this.#stateFolder = system.stateFolder
    return await act(system)
  }

  command(...words: readonly string[]): Promise<string> {
    return this.#run(words, {})
  }

  async startWorkers(release: string, deadlineMs: number): Promise<void> {
    await this.on(() => Promise.resolve())
    await Promise.all([this.#startWorker(release, deadlineMs), this.#daemons && this.#startDaemon(release)])
    this.releases.add(release)
  }

  async workOff(release: string, deadlineMs: number): Promise<void> {
    const worker = this.#workers.get(release)?.child ?? assert.fail(`The release ${release} has no worker.`)
    const exited = once(worker, 'exit')
    worker.kill('SIGUSR2')
    await exited
    await this.#startWorker(release, deadlineMs)
  }

  async #startWorker(release: string, deadlineMs: number): Promise<void> {
    const { NODE_TEST_CONTEXT: _, ...own } = process.env
    const env = { ...own, ...this.#variables(release) }
    const args = [fixture('worker-main.ts'), this.#ledgerFile, workerOf(release), String(deadlineMs)]
    const worker = spawn(process.execPath, args, { env, cwd: this.#sandbox.folder })
    const started = { child: worker, log: '' }
    this.#workers.set(release, started)
    worker.stderr.on('data', (chunk: Buffer) => {
      started.log += chunk.toString()
    })
    const exited = once(worker, 'close').then(() => false)
    const isServing = Promise.race([once(worker.stdout, 'data').then(() => true), exited])
    assert.ok(await isServing, `The worker has ended: ${started.log}`)
  }

  needDaemons(): Promise<void> {
    const [release = assert.fail('There is no worker.')] = this.releases
    return (this.#daemons ??= this.#startDaemon(release))
  }

  async stopWorkers(release: string, how: Stop): Promise<void> {
    this.releases.delete(release)
    await Promise.all([this.#stopWorker(release, how), this.#stopDaemon(release, how)])
    if (this.releases.size > 0) return
    // They end with their daemon, but a moment later.
    await until(() => !this.#programPids().some(isAlive), 'the programs have ended')
  }

  reserve({ args, needs, timeoutMs }: Reserved): Promise<unknown> {
    const resources = Object.entries(needs).map(([name, count]) =>
      name === 'cores' ? `--cores=${count}` : `--resource=${name}=${count}`,
    )
    const line = ['exec', ...resources, `--timeout=${timeoutMs}ms`, '--', this.program.file, ...args]
    const command = this.#sandbox.start(line, { env: this.#variables() })
    this.#reserved.push(command)
    return ended(command)
  }

  async backUp(): Promise<void> {
    await this.command('backup', this.#backupFile)
    this.#backedUpEngine = this.engine
    this.#backedUpKey = this.#key
  }

  restore(): Promise<void> {
    return this.#whileStopped(async () => {
      await this.command('restore', this.#backupFile)
      // An erasure would name these.
      for (const path of globSync(`${this.#sandbox.home}/*/state-replaced-*`)) rmSync(path)
      // The restored system needs the key of its time.
      this.#key = this.#backedUpKey
      // A backup from before a migration is a copy in the new schema.
      if (this.engine !== this.#backedUpEngine) await this.command('database', '--confirm')
    })
  }

  migrate(): Promise<void> {
    return this.#whileStopped(this.#migrate)
  }

  rekey(): Promise<void> {
    return this.#whileStopped(() => this.command('rekey', '--yes'))
  }

  encrypt(key: string): Promise<void> {
    return this.#whileStopped(() => {
      this.#key = key
      return this.command('encrypt')
    })
  }

  async addKey(key: string): Promise<void> {
    await this.#run(['encrypt', '--new-key=env:NEXT_KEY'], { NEXT_KEY: key })
  }

  keepOnlyKey(key: string): Promise<void> {
    return this.#whileStopped(() => {
      this.#key = key
      return this.command('encrypt', '--remove-other-key')
    })
  }

  async problems(): Promise<readonly Problem[]> {
    let found: readonly Problem[] = []
    // A check that takes too long hides its problems.
    await this.until(async () => {
      found = (JSON.parse(await this.command('status', '--json')) as { problems: Problem[] }).problems
      return found.every(({ kind }) => kind !== 'unchecked')
    }, 'status has made all its checks')
    return found.filter(({ kind }) => !ofBusyMachines.includes(kind))
  }

  /** Many of these poll at once, and each look is several requests, so they begin slowly. */
  until(holds: () => boolean | Promise<boolean>, what: string): Promise<void> {
    let looks = 0
    const look = async (): Promise<boolean> => {
      await delay(Math.min(100 * looks++, 500))
      return await holds()
    }
    return until(look, what, 90_000).catch((cause: unknown) => {
      const logs = Array.from(this.#workers.values(), ({ log }) => log).join('')
      const ledger = readFileSync(this.#ledgerFile, 'latin1').replaceAll('\n', '; ')
      throw new Error(`${String(cause)}\nThe ledger: ${ledger}\nThe workers: ${logs}`, { cause })
    })
  }

  /** Each member logs a line for each pause that it has heard of. */
  async untilHeard(): Promise<void> {
    const logsOf = (release: string): string[] => [
      this.#workers.get(release)?.log ?? '',
      ...this.#daemonsOf(release).map(({ name }) => readFileSync(logPathOf(this.#stateFolder, name), 'utf8')),
    ]
    this.#pauses.add(await this.on((system) => readWorkPause(system.internals.member.engine)))
    const hasHeard = (log: string): boolean => log.split(workPausedText).length > this.#pauses.size
    await until(() => [...this.releases].flatMap(logsOf).every(hasHeard), 'the members have heard of the pause')
  }

  settle(): Promise<void> {
    return delay(1_000)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#workers.values()) child.kill('SIGKILL')
    await (await this.#operator)?.close({ timeoutMs: 0 })
    const daemons = livingDaemons(this.#stateFolder).map(({ pid }) => pid)
    for (const pid of daemons) process.kill(pid, 'SIGKILL')
    await until(() => ![...daemons, ...this.#programPids()].some(isAlive), 'the daemons and programs have ended')
    await this.#sandbox[Symbol.asyncDispose]()
  }

  async #stage(
    url: string,
    act: (system: System, transaction: OpenTransaction) => Promise<unknown>,
  ): Promise<() => void> {
    process.env[holdVariable] = this.#holdFile
    writeFileSync(this.#holdFile, '')
    const client = new pg.Client(url)
    await client.connect()
    await using _ = { [Symbol.asyncDispose]: () => client.end() }
    await client.query('begin')
    await this.on((system) => {
      const { schema } = (system.internals.member.engine as PostgresEngine).database.address
      const startFromSql: OpenTransaction['startFromSql'] = (work, name, args, options) =>
        client.query(`select ${schema}.start($1, $2, $3, $4)`, [work, name, JSON.stringify(args), options])
      return act(system, { handle: client, startFromSql })
    })
    await client.query('commit')
    return () => rmSync(this.#holdFile, { force: true })
  }

  /** `up` starts the members from m1 on that are missing. */
  async #startDaemon(release: string): Promise<void> {
    const { cores, ...others } = capacity
    const resources = Object.entries(others).map(([name, count]) => `--resource=${name}=${count}`)
    const words = ['up', `--members=${release}`, '--threads=1', `--cores=${cores}`, ...resources]
    await this.#run(words, this.#variables(release))
    const isListed = ({ pid }: MemberEntry): boolean => this.#daemonsOf(release).some((daemon) => daemon.pid === pid)
    await this.on((system) => until(() => system.members().some(isListed), 'the operator knows of the daemon'))
  }

  async #stopWorker(release: string, how: Stop): Promise<void> {
    const worker = this.#workers.get(release)?.child ?? assert.fail(`The release ${release} has no worker.`)
    const exited = once(worker, 'exit')
    const serviceName = memberServiceName(memberId(workerOf(release)))
    if (how === 'drain') await this.on((system) => system.open(MemberService, serviceName).stop({ timeoutMs: closeMs }))
    else worker.kill(how === 'kill' ? 'SIGKILL' : 'SIGTERM')
    await exited
  }

  async #stopDaemon(release: string, how: Stop): Promise<void> {
    if (this.#daemons === undefined) return
    if (how === 'drain') return void (await this.command('down', `--timeout=${closeMs}ms`))
    // With the last daemon goes the agent, which a host on etcd has.
    const daemons = this.releases.size === 0 ? livingDaemons(this.#stateFolder) : this.#daemonsOf(release)
    const pids = daemons.map(({ pid }) => pid)
    for (const pid of pids) process.kill(pid, how === 'kill' ? 'SIGKILL' : 'SIGTERM')
    await until(() => !pids.some(isAlive), 'the daemon has ended')
  }

  /** On a host, the name of a daemon begins with the host's. */
  #daemonsOf(release: string): readonly DaemonRecord[] {
    return livingDaemons(this.#stateFolder).filter(({ name }) => name.split('.').at(-1) === `m${release}`)
  }

  async #whileStopped(change: () => Promise<unknown>): Promise<void> {
    for (const command of this.#reserved) command.kill('SIGINT')
    await this.on(async (system) => {
      await until(() => system.members().length === 1, 'the workers have left')
      await system.close()
    })
    this.#operator = undefined
    await change()
    await this.on(() => Promise.resolve())
  }

  async #run(words: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
    const { code, stdout, stderr } = await this.#sandbox.run(words, { env: { ...this.#variables(), ...env } })
    assert.equal(code, 0, `cardumen ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  #variables(release?: string): NodeJS.ProcessEnv {
    const onPostgresOnly = this.engine !== undefined && {
      CARDUMEN_ENGINE: this.engine,
      NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=${fixture('held-staging.ts')}`,
      [holdVariable]: this.#holdFile,
    }
    return {
      CARDUMEN_HOME: this.home,
      CARDUMEN_RELEASE: release,
      CARDUMEN_ENCRYPTION_KEY: this.#key,
      // The submitter of the programs, whose names belong to her.
      CARDUMEN_PERSON: 'ana',
      CARDUMEN_GRACE_MS: String(2 * closeMs),
      ...onPostgresOnly,
    }
  }

  #programPids(): number[] {
    return (readFileSync(`${this.#ledgerFile}.pids`, 'latin1').match(/\d+/g) ?? []).map(Number)
  }
}
