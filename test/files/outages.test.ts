/** An outage delays a detached program, and never fails it. The daemon runs in this process, and serves the directory. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it, type TestContext } from 'node:test'
import { CardumenError, join, type System } from '../../src/cardumen.ts'
import { joinAsDaemon } from '../../src/system/node/join.ts'
import { findDetached } from '../../src/compute/detached/inspect.ts'
import { offerDetached } from '../../src/compute/node/detached/offer.ts'
import { programDelays } from '../../src/files/node/mount/program-delays.ts'
import { FolderCopy } from '../../src/compute/node/working-folders/folder-copy.ts'
import type { Operation, Transaction } from '../../src/platform/engine.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { needsEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

/** `lost`: the change is committed, but its answer is not delivered. */
type Fate = 'refused' | 'lost' | 'answered'

const showTree = `find . -mindepth 1 -printf '%p %y %m\\n' | sort; grep -r '' . | sort`
const everyChange = `set -C; umask 022
mkdir -m 700 a; echo 1 > a/x; echo 2 >> a/x; mv a/x y; echo 3 > z; mv z y; ln -s y link; chmod 600 y
for round in 1 2; do mkdir lock; echo $round > claim; cat claim >> y; rm claim; rmdir lock; done
truncate -s 4 y; flock y sh -c 'echo 4 >> y'; mv a b`

class Daemon {
  readonly system: System
  readonly #sandbox: Sandbox
  readonly #env: NodeJS.ProcessEnv

  static async start(sandbox: Sandbox, engine?: string): Promise<Daemon> {
    const system = await joinAsDaemon({ home: sandbox.home, ...(engine && { engine }) })
    sandbox.use(system)
    await system.offerRun({ threads: 1 })
    await system.offerDirectory()
    await offerDetached(system)
    return new Daemon(system, sandbox, engine === undefined ? {} : { CARDUMEN_ENGINE: engine })
  }

  private constructor(system: System, sandbox: Sandbox, env: NodeJS.ProcessEnv) {
    this.system = system
    this.#sandbox = sandbox
    this.#env = env
  }

  async command(...args: string[]): Promise<void> {
    const { code, stderr } = await this.#sandbox.run(args, { env: this.#env })
    assert.equal(code, 0, stderr)
  }

  /** Starts a script in a new folder, which has the file `old`. It runs `first`, and `rest` after `proceed`. Returns its pid. */
  async submit(name: string, rest: string, first = ':'): Promise<number> {
    const { folder } = this.#sandbox
    rmSync(`${folder}/go`, { force: true })
    await this.system.files.put(`/${name}/old`, `${name}\n`, { parents: true })
    const script = `${first}; : > ${folder}/${name}.ready; until [ -e ${folder}/go ]; do sleep 0.5; done; ${rest}`
    await this.command('exec', '-d', '--name', name, '--in', `/${name}`, 'sh', '-ec', script)
    await until(() => existsSync(`${folder}/${name}.ready`))
    return (await findDetached(this.system, name))?.pid ?? assert.fail(`${name} does not run.`)
  }

  proceed(): void {
    writeFileSync(`${this.#sandbox.folder}/go`, '')
  }

  /** Checks that the program has succeeded at its first start, and that its log names the delay. */
  async outputAfterDelay(name: string): Promise<string> {
    const run = this.system.runs.get(name)
    const [{ status }] = await Promise.allSettled([run.result()])
    const lines = await Array.fromAsync(run.logs())
    const log = `${name}:\n${lines.map(({ text }) => text).join('\n')}`
    assert.equal(status, 'fulfilled', log)
    assert.equal(log.match(/^Starting on/gm)?.length, 1, log)
    assert.match(log, /Delayed by an outage/)
    return lines.flatMap(({ level, text }) => (level === 'log' ? text : [])).join('\n')
  }
}

function isRecordOfChange(operation: Operation): boolean {
  return (
    operation.kind === 'put' && /^\{"what":"(entered|replaced|removed)"/.test(Buffer.from(operation.value).toString())
  )
}

/** Decides what becomes of each change of a name. */
function disturb(context: TestContext, system: System, fateOf: () => Fate): void {
  const { engine } = system.internals.member
  const transact = engine.transact.bind(engine)
  context.mock.method(engine, 'transact', async (transaction: Transaction) => {
    const fate = transaction.then.some(isRecordOfChange) ? fateOf() : 'answered'
    if (fate === 'answered') return await transact(transaction)
    if (fate === 'lost') await transact(transaction)
    throw new CardumenError('engine-failed', 'The database is away.', { executed: fate === 'lost' ? 'unknown' : 'no' })
  })
}

function refusedAndThenLost(): () => Fate {
  let count = 0
  return () => (count++ % 2 === 0 ? 'refused' : 'lost')
}

describe('a detached program in a mount', slowWithFuse, () => {
  let sandbox: Sandbox
  let daemon: Daemon
  before(async () => {
    sandbox = new Sandbox()
    daemon = await Daemon.start(sandbox)
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('makes each change once although every answer is lost', async (context) => {
    const script = `${everyChange}; rm -f old; ${showTree}`
    await daemon.submit('changes', script)
    disturb(context, daemon.system, refusedAndThenLost())
    daemon.proceed()
    const cwd = `${sandbox.folder}/local`
    mkdirSync(cwd)
    const expected = execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' }).trim()
    assert.equal(await daemon.outputAfterDelay('changes'), expected)
  })

  it('waits to start, and can be killed while a change waits', async (context) => {
    const { system } = daemon
    const away = () => Promise.reject(new CardumenError('engine-failed', 'The database is away.'))
    const executables = await system.internals.compute.executables()
    context.mock.method(system.internals.compute, 'executables', async () => executables)
    context.mock.method(executables, 'supervise', away, { times: 1 })
    await daemon.submit('late', 'cat old')
    const delayed = once(programDelays, String(await daemon.submit('killed', 'mv old new')))
    disturb(context, system, () => 'refused')
    daemon.proceed()
    await delayed
    await daemon.command('kill', 'killed')
    assert.equal(await daemon.outputAfterDelay('late'), 'late')
    assert.equal(await system.files.text('/killed/old'), 'killed\n')
  })

  it('starts again without a retry when its mount ends during a wait', async (context) => {
    const { system } = daemon
    const delayed = once(programDelays, String(await daemon.submit('again', 'mv old new')))
    const mount = system.members().find(({ tags }) => 'supervisor' in tags) ?? assert.fail('There is no mount.')
    disturb(context, system, () => (system.members().some(({ pid }) => pid === mount.pid) ? 'refused' : 'answered'))
    daemon.proceed()
    await delayed
    process.kill(mount.pid, 'SIGKILL')
    await system.runs.get('again').result()
    assert.equal(await system.files.text('/again/new'), 'again\n')
  })
})

describe('detached programs whose database restarts', { ...slowWithFuse, concurrency: true }, () => {
  const calls = [
    { name: 'list', rest: 'ls', output: 'old' },
    { name: 'read', first: 'exec < old', rest: 'cat', output: 'read' },
    { name: 'create', rest: 'set -C; echo 1 > new; cat new', output: '1' },
    { name: 'close', first: 'exec 3>> old', rest: 'echo 1 | cat >&3; cat old', output: 'close\n1' },
    { name: 'try', first: 'exec 3< old', rest: 'flock -n 3; echo locked', output: 'locked' },
  ]

  async function checkOutage(
    daemon: Daemon,
    stop: () => Promise<unknown>,
    start: () => Promise<unknown>,
  ): Promise<void> {
    const delays: Promise<unknown>[] = []
    for (const { name, rest, first } of calls)
      delays.push(once(programDelays, String(await daemon.submit(name, rest, first))))
    await stop()
    daemon.proceed()
    await Promise.all(delays)
    await start()
    for (const { name, output } of calls) assert.equal(await daemon.outputAfterDelay(name), output)
  }

  it('waits while PostgreSQL is away', needsPostgres, async () => {
    await using postgres = await TestPostgres.start()
    await using sandbox = new Sandbox()
    await checkOutage(
      await Daemon.start(sandbox, postgres.newSystem()),
      () => postgres.stop(),
      () => postgres.resume(),
    )
  })

  it('waits while etcd is away', needsEtcd, async () => {
    await using machines = new Machines()
    const daemon = await Daemon.start(await machines.init())
    const node = machines.nodes[0] ?? assert.fail('There is no etcd.')
    await checkOutage(
      daemon,
      () => node.kill(),
      () => node.start(),
    )
  })
})

describe('the copied folders of detached programs', slow, () => {
  it('store each append once although every answer is lost', async (context) => {
    await using sandbox = new Sandbox()
    await using system = await join({ home: sandbox.home })
    await system.files.put('/work/log', '0\n', { parents: true })
    const copies: FolderCopy[] = []
    for (const name of ['1', '2']) {
      const base = `${sandbox.folder}/${name}`
      mkdirSync(base)
      const copy = new FolderCopy(system.internals.member, system.files, base)
      await copy.fill('/work')
      writeFileSync(`${base}/work/log`, `${name}\n`, { flag: 'a' })
      mkdirSync(`${base}/work/${name}`)
      writeFileSync(`${base}/work/${name}/result`, name)
      copies.push(copy)
    }
    disturb(context, system, refusedAndThenLost())
    const waiter = { clock: system.clock, isMember: () => true, isWaiting: () => true, onDelay: () => undefined }
    await Promise.all(copies.map((copy) => copy.store(0, undefined, waiter)))
    assert.deepEqual((await system.files.text('/work/log')).trim().split('\n').sort(), ['0', '1', '2'])
    const paths = await Array.fromAsync(system.files.walk('/work'), ({ path }) => path)
    assert.deepEqual(paths.sort(), ['1', '1/result', '2', '2/result', 'log'])
  })
})
