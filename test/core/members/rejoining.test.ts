/** Real processes that are stopped for longer than their lease. `src/system/memberships.test.ts` has the finer cases. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { join, type JoinOptions, type System } from '../../../src/cardumen.ts'
import { openEngine } from '../../../src/system/node/joining/open-engine.ts'
import { rekey } from '../../../src/system/node/operations/rekey/rekey.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { furtherVariant, isThorough, slow } from '../../support/effort.ts'
import { eventually } from '../../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { PostgresProxy } from '../../support/postgres-proxy.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { Desk, News, shop } from './fixtures/rejoining-services.ts'

const program = fileURLToPath(new URL('./fixtures/rejoining-member.ts', import.meta.url))
const lost = 'lost its lease'
const back = 'has joined again'

class Sleeper implements AsyncDisposable {
  output = ''
  readonly child
  readonly exitCode: Promise<unknown>

  private constructor(options: JoinOptions, mode: string) {
    this.child = spawn(process.execPath, [program, JSON.stringify({ leaseTtlMs: 3_000, ...options }), mode])
    for (const stream of [this.child.stdout, this.child.stderr])
      stream.on('data', (text: Buffer) => (this.output += text.toString()))
    this.exitCode = once(this.child, 'close').then(([code]: unknown[]) => code)
  }

  static async start(options: JoinOptions, mode = ''): Promise<Sleeper> {
    const sleeper = new Sleeper(options, mode)
    await sleeper.says('ready')
    return sleeper
  }

  count(text: string): number {
    return this.output.split(text).length - 1
  }

  async says(text: string, times = 1): Promise<void> {
    await until(() => this.count(text) >= times || this.child.stdout.closed, text, 120_000).catch(() => undefined)
    assert.ok(this.count(text) >= times, `"${text}" is missing from:\n${this.output}`)
  }

  /** Stops it until `observer` has seen it go, and `meanwhile` is done. */
  async sleep(observer: System, meanwhile?: () => unknown): Promise<void> {
    const isMember = (): boolean => observer.members().some(({ id }) => id === 'sleeper')
    await until(isMember)
    this.child.kill('SIGSTOP')
    await eventually(() => assert.ok(!isMember(), 'its lease has not expired'))
    await meanwhile?.()
    this.child.kill('SIGCONT')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill('SIGKILL')
    await this.exitCode
  }
}

async function assertComesBack(engine: string): Promise<void> {
  using home = temporaryFolder()
  const options = { home: home.path, engine }
  await using system = await join(options)
  await using sleeper = await Sleeper.start(options, 'everything')
  await sleeper.says('leading')
  await sleeper.sleep(system, () => system.publish(News, 'meanwhile'))
  await sleeper.says(back)
  await sleeper.says('got meanwhile')
  await sleeper.says('leading', 2)
  assert.equal(await system.open(shop).order('42'), 'shipped 42')
  for (const target of ['desk', '/desk'])
    await eventually(async () => assert.equal(await system.open(Desk, target).pid(), sleeper.child.pid))
  await eventually(() => system.files.stat('/exported/rejoining-services.ts'))
  sleeper.child.stdin.end('\n')
  await sleeper.says('everything works')
  sleeper.child.kill('SIGTERM')
  assert.equal(await sleeper.exitCode, 0, sleeper.output)
  assert.deepEqual([sleeper.count(lost), sleeper.count(back)], [1, 1], sleeper.output)
}

describe('a member that was stopped for longer than its lease comes back with all that it had', () => {
  it('on SQLite', () => assertComesBack(''))

  it('on PostgreSQL', isThorough ? needsPostgres : furtherVariant, async () => {
    await using postgres = await TestPostgres.start()
    await assertComesBack(postgres.url)
  })

  it('on etcd', slowWithEtcd, async () => {
    await using etcd = await startEtcd()
    await assertComesBack(etcd.access('shop').address)
  })
})

describe('a member that has lost its lease', slow, () => {
  it('does not come back after the keys were replaced, and says so', async () => {
    using home = temporaryFolder()
    await using system = await join({ home: home.path })
    await using sleeper = await Sleeper.start({ home: home.path })
    await sleeper.sleep(system, async () => {
      await system.close()
      await using engine = await openEngine(system.stateFolder, undefined)
      await rekey(engine, { folder: system.stateFolder, secretPrefixes: [] })
    })
    await sleeper.says('has replaced its keys: start this program again')
    assert.equal(sleeper.count(back), 0)
  })

  async function begin(options: JoinOptions, mode?: string) {
    await using stack = new AsyncDisposableStack()
    const home = stack.use(temporaryFolder()).path
    const system = stack.use(await join({ home }))
    const sleeper = stack.use(await Sleeper.start({ home, ...options }, mode))
    return Object.assign(stack.move(), { home, system, sleeper })
  }

  it('leaves its end to a program that uses system.ended, and says why it ends', async () => {
    await using test = await begin({}, 'ended')
    await test.sleeper.sleep(test.system)
    assert.equal(await test.sleeper.exitCode, 0)
    assert.deepEqual(
      [lost, 'rejoin: true', 'ended expelled'].map((text) => test.sleeper.count(text)),
      [1, 1, 1],
    )
  })

  it('with rejoin: true comes back each time, and ends only when it leaves', async () => {
    await using test = await begin({ rejoin: true }, 'ended')
    const { system, sleeper } = test
    for (const times of [1, 2]) {
      await sleeper.sleep(system)
      await sleeper.says(back, times)
    }
    await eventually(async () => assert.equal(await system.open(Desk).pid(), sleeper.child.pid))
    sleeper.child.kill('SIGTERM')
    assert.equal(await sleeper.exitCode, 0)
    assert.deepEqual(sleeper.output.match(/ended \w+/g), ['ended left'])
  })

  it('with rejoin: false says why it ends, and exits with 1', async () => {
    await using test = await begin({ rejoin: false })
    await test.sleeper.sleep(test.system)
    assert.equal(await test.sleeper.exitCode, 1)
    assert.match(test.sleeper.output, /^ready\ncardumen: sleeper: .*lost its lease.*It does not join again\.\n$/)
  })

  it('waits for its name, says so once, and can be closed meanwhile', async () => {
    await using test = await begin({})
    const { home, system, sleeper } = test
    await sleeper.sleep(system, async () => test.use(await join({ home, name: 'sleeper' })))
    await sleeper.says('[name-taken]')
    sleeper.child.kill('SIGTERM')
    assert.equal(await sleeper.exitCode, 0)
    assert.deepEqual([sleeper.count('name-taken'), sleeper.count(back)], [1, 0])
  })

  it('whose state is removed while it waits creates no new system, says why, and exits with 1', async () => {
    await using test = await begin({})
    const { home, system, sleeper } = test
    let other: System | undefined
    await sleeper.sleep(system, async () => (other = test.use(await join({ home, name: 'sleeper' }))))
    await sleeper.says('[name-taken]')
    // These two have their engines fail as well.
    const ended = Promise.all([system.ended, other?.ended])
    rmSync(system.stateFolder, { recursive: true, maxRetries: 5 })
    await ended
    assert.equal(await sleeper.exitCode, 1)
    assert.match(sleeper.output, /It does not join again\. \[state-damaged\]/)
    assert.ok(!existsSync(`${system.stateFolder}/state.db`))
  })
})

it('a member that was cut off from PostgreSQL for longer than its lease comes back', needsPostgres, async () => {
  using home = temporaryFolder()
  await using postgres = await TestPostgres.start()
  using proxy = await PostgresProxy.start(postgres.port)
  await using system = await join({ home: home.path, engine: postgres.url })
  await using sleeper = await Sleeper.start({ home: `${home.path}/other`, engine: postgres.urlAt(proxy.port) })
  await until(() => system.members().length === 2)
  proxy.fateOf = () => 'lose'
  proxy.breakAll()
  await until(() => system.members().length === 1)
  proxy.fateOf = undefined
  await sleeper.says(back)
  await eventually(async () => assert.equal(await system.open(Desk).pid(), sleeper.child.pid))
})

it('a member that cannot join again tells each cause once', needsPostgres, async () => {
  using home = temporaryFolder()
  await using postgres = await TestPostgres.start()
  await postgres.sql("create role worker login password 'x' in role app; create schema cardumen authorization app")
  await using sleeper = await Sleeper.start({ home: home.path, engine: postgres.url.replace(/app:[^@]*/, 'worker:x') })
  await postgres.sql('alter role worker nologin; delete from cardumen.leases')
  await sleeper.says('keeps trying')
  await postgres.sql('revoke app from worker; alter role worker login')
  await until(() => /keeps trying.*does not permit/.test(sleeper.output))
  const lock = 'begin; lock cardumen.leases; select pg_sleep(200)'
  void postgres.sql(lock).catch(() => undefined)
  await until(async () => (await postgres.sql("select from pg_stat_activity where wait_event = 'PgSleep'")).length > 0)
  await postgres.sql('grant app to worker')
  await until(() => /keeps trying.*waiting for a lock/.test(sleeper.output))
  for (const cause of [/keeps trying.*refused the login/g, /waiting for a lock/g])
    assert.equal(sleeper.output.match(cause)?.length, 1, sleeper.output)
})

it('a member whose engine fails for good says why, and exits with 1', slow, async () => {
  using home = temporaryFolder()
  await using sleeper = await Sleeper.start({ home: home.path })
  rmSync(`${home.path}/main`, { recursive: true, maxRetries: 5 })
  assert.equal(await sleeper.exitCode, 1)
  assert.match(sleeper.output, /cardumen: sleeper: .*engine of its process failed.*\[state-damaged\]/)
})
