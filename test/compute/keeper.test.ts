/** Kept services on one machine, with real daemons and processes. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { after, afterEach, before, describe, test } from 'node:test'
import { isCardumenError, join, type KeepOptions, type ServiceDescription, type System } from '../../src/cardumen.ts'
import { holderPrefix, keeperKey } from '../../src/compute/keeper/rows.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { longTimeout, pidsOf, programText, projectIn, running, underLoad, Worker } from './fixtures/kept.ts'

describe('kept services', () => {
  const sandbox = new Sandbox()
  const write = projectIn(sandbox.folder)
  const one = write('one.js', programText('one'))
  const two = write('two.js', programText('two'))
  let system: System

  async function output(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run(args)
    assert.equal(code, 0, stderr)
    return stdout
  }

  /** The daemons do not have the folder in their environment, and must pass it on to their programs. */
  async function up(members: string): Promise<void> {
    const args = ['up', '--members', members, '--threads', '1', '--home', sandbox.home]
    const { code, stderr } = await sandbox.run(args, { env: { CARDUMEN_HOME: `${sandbox.home}-other` } })
    assert.equal(code, 0, stderr)
  }

  async function refusal(...args: readonly string[]): Promise<string> {
    const { code, stderr } = await sandbox.run(args)
    assert.notEqual(code, 0)
    return stderr.replaceAll(/\s+/g, ' ')
  }

  async function keep(path: string, file: string, options: KeepOptions = {}): Promise<ServiceDescription> {
    await system.keep(path, file, { ...longTimeout, ...options })
    return await running(system, path)
  }

  async function labelAt(path: string): Promise<string> {
    return (await system.open(Worker, path).work(undefined, { timeoutMs: 60_000 })).label
  }

  before(async () => void (system = await join({ home: sandbox.home, leaseTtlMs: 120_000 })))
  afterEach(async () => {
    for (const { path } of await system.services.list()) await system.services.remove(path)
  })
  after(async () => {
    await system.close()
    await sandbox.run(['down'])
    await sandbox[Symbol.asyncDispose]()
  })

  test('without a daemon a declaration waits and says so; it later runs as the file was', async () => {
    const file = write('edited.js', programText('declared'))
    assert.match(await output('service', 'add', '/s/early', file), /waiting, because no daemon is running/)
    assert.match(await refusal('upgrade', '/s/early', two), /stays as it is, because no daemon is running/)
    write('edited.js', programText('edited'))
    await up('3')
    assert.equal(await labelAt('/s/early'), 'declared')
    assert.match(await output('service', 'ls'), /\/s\/early +running +1\/1/)
    assert.match(await output('call', '/s/early', 'work'), /"declared"/)
    await until(
      async () => /declared begins/.test(await output('service', 'logs', '/s/early')),
      'its output has arrived',
    )
    const pids = pidsOf(await running(system, '/s/early'))
    await output('rm', '/s/early')
    await output('service', 'rm', '/s/early')
    await until(() => !pids.some(isAlive), 'the copy has ended')
    await assert.rejects(labelAt('/s/early'), { name: 'CardumenError' })
    assert.deepEqual((await system.internals.member.engine.list(holderPrefix)).entries, [])
  })

  test("a plain program also joins its daemon's system, unless its caller chooses another", async () => {
    const file = write('home.js', 'console.log(process.env.CARDUMEN_HOME)')
    const homeWith = async (env: Record<string, string>): Promise<string> =>
      (await text((await system.run(file, { env })).stdout)).trim()
    assert.equal(await homeWith({}), sandbox.home)
    assert.equal(await homeWith({ CARDUMEN_HOME: '/chosen' }), '/chosen')
  })

  test('dependencies in a circle are refused, in commands and in a configuration', async () => {
    assert.match(await output('service', 'add', '/s/a', one, '--after', '/s/b'), /\/s\/b is not declared/)
    assert.match(
      await refusal('service', 'add', '/s/b', one, '--after', '/s/a'),
      /circle: \/s\/b after \/s\/a after \/s\/b/,
    )
    await assert.rejects(system.keep('/s/c', one, { after: ['/s/c'] }), /circle/)
    const services = { '/s/x': { module: 'one.js' }, '/s/y': { module: 'one.js', after: ['/s/y'] } }
    write('circle.js', `export default ${JSON.stringify({ services })}`)
    assert.match(await refusal('service', 'apply', 'circle.js'), /circle: \/s\/y after \/s\/y/)
    assert.deepEqual(
      (await system.services.list()).map(({ path }) => path),
      ['/s/a'],
    )
  })

  test('bad settings, a missing file and the path of something else are refused', async () => {
    const bad: readonly unknown[] = [
      { copies: 0 },
      { copies: 65 },
      { copys: 2 },
      { spread: 'racks' },
      { after: '/s/a' },
      { after: ['db'] },
      { env: { A: 1 } },
      { args: ['x'.repeat(40_000)] },
      { readyTimeoutMs: Number.NaN },
      { probationMs: -1 },
      { unsetEnv: ['A=1'] },
      { allowRemoval: 'work' },
      { import: './setup.js' },
    ]
    for (const options of bad)
      await assert.rejects(system.keep('/s/bad', one, options as KeepOptions), { code: 'option-invalid' })
    await assert.rejects(system.keep('/s/bad', './one.js'), { code: 'option-invalid' })
    assert.match(await refusal('service', 'add', '/s/bad', 'absent.js'), /: There is no file absent\.js\. $/)
    assert.match(await refusal('upgrade', '/s/bad', 'file://['), /: There is no file file:/)
    await assert.rejects(system.services.upgrade('/s/never', one), { code: 'name-unknown' })
    await system.directory.create('/folder')
    await assert.rejects(system.keep('/folder', one), { code: 'wrong-kind' })
    assert.deepEqual(await system.services.list(), [])
  })

  test(
    'a configuration starts in the order of its dependencies, and applying it again changes nothing',
    slow,
    async () => {
      write('web.js', programText('web', `await system.open(defineService('worker', { work: {} }), '/s/db').work()`))
      write(
        'quiet.js',
        `import { join } from 'cardumen'\nconst system = await join()\nawait system.services.reportReady()\nawait system.ended`,
      )
      const services = {
        '/s/web': { module: './web.js', after: ['/s/db'], ...longTimeout },
        '/s/db': { module: './one.js', ...longTimeout },
        '/s/quiet': { module: './quiet.js', ...longTimeout },
      }
      write(
        'cardumen.config.ts',
        `import { defineConfig } from 'cardumen'\nexport default defineConfig(${JSON.stringify({ services })})`,
      )
      const first = await output('service', 'apply')
      assert.match(
        first,
        /^\/s\/db: version 1 is running.*\n\/s\/web: version 1 is running.*\n\/s\/quiet: version 1 is running/,
      )
      assert.equal(await output('service', 'apply'), first)
      await assert.rejects(labelAt('/s/quiet'), { code: 'wrong-kind' })
    },
  )

  test('the rights of the path decide who may call and who may change a service', async () => {
    await keep('/s/guarded', one)
    await using guest = await join({
      home: sandbox.home,
      capabilities: { root: system.directory.capability.restrict({ rights: ['read', 'other'] }) },
    })
    assert.equal((await guest.services.describe('/s/guarded')).state, 'running')
    const { services } = guest
    for (const change of [
      () => guest.keep('/s/guarded', two),
      () => guest.keep('/s/new', two),
      () => services.upgrade('/s/guarded', two),
      () => services.restart('/s/guarded'),
      () => services.rollback('/s/guarded'),
      () => services.remove('/s/guarded'),
      () => services.output('/s/guarded'),
      () => guest.open(Worker, '/s/guarded').change(),
    ])
      await assert.rejects(change, { code: 'right-missing' })
    const { capability } = await system.directory.lookup('/s/guarded')
    const lent = system.open(Worker, capability.restrict({ operations: ['work'] }))
    await lent.work()
    await assert.rejects(lent.change(), { code: 'right-missing' })
    const renewed = await system.revoke(capability)
    const isRevoked = (error: unknown): boolean => isCardumenError(error, 'capability-revoked')
    await until(() => lent.work().then(() => false, isRevoked), 'the revocation applies')
    await system.standard(renewed).destroy()
    assert.deepEqual(await system.services.list(), [])
  })

  test('a module with a syntax error stops, its output is kept, and an upgrade mends it', slow, async () => {
    const file = write('broken.js', 'const = 1')
    assert.match(await refusal('service', 'add', '/s/broken', file, '--failures-max', '2'), /SyntaxError/)
    assert.match(
      await output('service', 'ls', '/s/broken'),
      /failed\n.*stopped at failure 2 in a row: .* exited with code 1: SyntaxError/,
    )
    assert.match(await output('service', 'logs', '/s/broken'), /const = 1/)
    await assert.rejects(labelAt('/s/broken'), { code: 'service-failed' })
    await assert.rejects(system.services.restart('/s/broken'), { code: 'service-failed' })
    assert.equal((await system.services.describe('/s/broken')).failures, 4)
    await system.services.upgrade('/s/broken', one, longTimeout)
    assert.equal(await labelAt('/s/broken'), 'one')
  })

  test('a service that starts but never gets ready is killed, and says so', async () => {
    const file = write('never.js', 'setInterval(() => {}, 1000)')
    await system.keep('/s/never', file, { readyTimeoutMs: 300, failuresMax: 1 })
    await assert.rejects(system.services.whenRunning('/s/never'), {
      code: 'service-failed',
      message: /was not ready within 300 ms/,
    })
    assert.deepEqual((await system.services.describe('/s/never')).copies, [])
  })

  test('copies share the calls, and after kill -9 of one, its replacement gets its part', async () => {
    const [victim = 0, survivor] = pidsOf(await keep('/s/shared', one, { copies: 2 }))
    const worker = system.open(Worker, '/s/shared')
    const allAnswer = async (pids: readonly number[]): Promise<void> => {
      const silent = new Set(pids)
      await until(async () => {
        silent.delete((await worker.work(undefined, { semantics: 'at-least-once' })).pid)
        return silent.size === 0
      }, 'all copies have answered')
    }
    await allAnswer([victim, survivor ?? 0])
    process.kill(victim, 'SIGKILL')
    const service = await running(system, '/s/shared', ({ failures }) => failures === 1)
    assert.ok(pidsOf(service).includes(survivor ?? 0))
    assert.match(service.reason ?? '', /was ended by SIGKILL/)
    await allAnswer(pidsOf(service))
  })

  for (const [how, code] of [
    ['SIGSTOP', `process.kill(process.pid, 'SIGSTOP')`],
    ['an endless loop', 'for (const end = Date.now() + 120_000; Date.now() < end; );'],
  ])
    test(`polling finds a copy that hangs by ${how}`, how === 'SIGSTOP' ? furtherVariant : slow, async () => {
      const file = write('hangs.js', programText('hangs', `await system.services.reportReady()\n${code}`))
      await system.keep('/s/hangs', file, { ...longTimeout, hangTimeoutMs: 500, failuresMax: 1 })
      await until(async () => (await system.services.describe('/s/hangs')).state === 'failed', 'it has failed')
      assert.match((await system.services.describe('/s/hangs')).reason ?? '', /hung|no longer a member/)
    })

  for (const copies of [1, 2])
    test(
      `an upgrade and a restart with copies: ${copies} under load fail no call`,
      copies > 1 ? furtherVariant : {},
      async () => {
        const old = pidsOf(await keep('/s/busy', one, { copies }))
        const labels = await underLoad(system, '/s/busy', async () => {
          assert.match(await output('upgrade', '/s/busy', two, '--probation', '0'), /version 2 is running/)
          assert.deepEqual(old.filter(isAlive), [])
          assert.match(await output('service', 'restart', '/s/busy'), /version 3 is running/)
        })
        assert.deepEqual(labels, ['one', 'two'])
        assert.equal((await system.services.describe('/s/busy')).copiesReady, copies)
        assert.equal((await system.internals.member.engine.list(holderPrefix)).entries.length, 2)
      },
    )

  test('a version that does not become ready is rolled back, and the audit has it', async () => {
    const pids = pidsOf(await keep('/s/back', write('back.js', programText('good'))))
    const labels = await underLoad(system, '/s/back', async () => {
      const file = write('back.js', programText('bad', `throw new RangeError('no database')`))
      assert.match(await refusal('upgrade', '/s/back', file), /version 2 was rolled back.*RangeError: no database/)
      assert.match(
        await refusal(
          'service',
          'add',
          '/s/back',
          write('late.js', 'setInterval(() => {}, 1000)'),
          '--ready-timeout',
          '300ms',
        ),
        /version 3 was rolled back.*not ready/,
      )
    })
    assert.deepEqual(labels, ['good'])
    assert.deepEqual(pidsOf(await running(system, '/s/back')), pids)
    const acts = (await Array.fromAsync(system.audit.read())).filter(({ name }) => name === '/s/back')
    assert.deepEqual(acts.map(({ what }) => what).toReversed(), [
      'declared',
      'declared',
      'rolled-back',
      'declared',
      'rolled-back',
    ])
  })

  test('a version that crashes on probation or drops an operation is rolled back, and says why', slow, async () => {
    await keep('/s/tried', one, { probationMs: 600_000 })
    write('crashing.js', programText('crashing').replace('change: () => {}', 'change: () => process.exit(7)'))
    const refused = sandbox.shell('cardumen upgrade /s/tried crashing.js')
    await running(system, '/s/tried', ({ version }) => version === 2)
    assert.match(await output('service', 'ls'), /running, on probation for \d+ s/)
    await assert.rejects(system.open(Worker, '/s/tried').change())
    assert.match((await refused).stderr.replaceAll(/\s+/g, ' '), /version 2 was rolled back.*exited with code 7/)
    assert.equal(await labelAt('/s/tried'), 'one')
    assert.match(await refusal('service', 'rollback', '/s/tried'), /no previous version.*version 2 was rolled back/)
    const narrow = write('narrow.js', programText('narrow').replace(", change: { right: 'modify' }", ''))
    assert.match(await refusal('upgrade', '/s/tried', narrow), /serves worker without change/)
    assert.match(await output('upgrade', '/s/tried', narrow, '--allow-removal', 'change', '--detach'), /on probation/)
    const labels = await underLoad(system, '/s/tried', () => output('service', 'rollback', '/s/tried'))
    assert.deepEqual(labels, ['narrow', 'one'])
  })

  test('variables and preloaded modules are stored, outlast an upgrade, and return with a rollback', slow, async () => {
    const label = `' + [process.env.A, process.env.B, process.env.C, globalThis.loaded] + '`
    const file = write('shows.js', programText('shows').replace("label: 'shows'", `label: '${label}'`))
    write('service.env', 'A=secret\nB=file\nC=file')
    write('setup.js', `globalThis.loaded = 'first'`)
    const settings = {
      envFile: 'service.env',
      env: { B: 'given' },
      import: './setup.js',
      probationMs: 0,
      ...longTimeout,
    }
    write(
      'env.config.js',
      `export default ${JSON.stringify({ services: { '/s/env': { module: file, ...settings } } })}`,
    )
    await output('service', 'apply', 'env.config.js')
    assert.equal(await labelAt('/s/env'), 'secret,given,file,first')
    write('setup.js', `globalThis.loaded = 'second'`)
    write('more.env', 'B=more')
    assert.doesNotMatch(
      await output('upgrade', '/s/env', file, '--env-file', 'more.env', '--unset-env', 'C', '--json'),
      /secret/,
    )
    assert.equal(await labelAt('/s/env'), 'secret,more,,second')
    await system.services.rollback('/s/env')
    assert.equal(await labelAt('/s/env'), 'secret,given,file,first')
    rmSync(write('setup.js', ''))
    assert.match(await refusal('upgrade', '/s/env', file), /no file .*setup\.js.*keeps --import/s)
  })

  test('a wait for a service that keeps failing ends, while its restarts go on', slow, async () => {
    assert.match(await refusal('service', 'add', '/s/down', write('down.js', 'process.exit(3)')), /restarts go on/)
    assert.equal((await system.services.describe('/s/down')).state, 'starting')
  })

  test(
    "after kill -9 of the keeper's member, another goes on with the upgrade and leaves healthy copies alone",
    slow,
    async () => {
      await keep('/s/steady', one, { copies: 3 })
      await keep('/s/moving', one)
      const gated = write(
        'gated.js',
        programText(
          'two',
          `while (!(await system.directory.lookup('/gate').catch(() => false))) await system.sleep(50)`,
        ),
      )
      const upgraded = system.services.upgrade('/s/moving', gated)
      await until(
        async () => (await system.services.describe('/s/moving')).copies.length === 2,
        'the new version is starting',
      )
      const address = new TextDecoder().decode((await system.internals.member.engine.get(keeperKey))?.value)
      const keeper = system.members().find((member) => member.address === address) ?? assert.fail(address)
      const healthy = (await running(system, '/s/steady')).copies.filter(({ daemon }) => daemon !== keeper.id)
      process.kill(keeper.pid, 'SIGKILL')
      const steady = await running(system, '/s/steady', ({ copies }) =>
        copies.every(({ daemon }) => daemon !== keeper.id),
      )
      assert.deepEqual(steady.copies.slice(0, healthy.length), healthy)
      assert.equal(steady.failures, 0)
      await system.directory.create('/gate')
      assert.equal((await upgraded).version, 2)
      assert.equal(await labelAt('/s/moving'), 'two')
    },
  )

  test('a copy in an endless loop ends with its killed daemon', slow, async () => {
    const loop = 'for (const end = Date.now() + 180_000; Date.now() < end; );'
    const file = write('loops.js', programText('loops', `await system.services.reportReady()\n${loop}`))
    const { daemon, pid = 0 } = (await keep('/s/loops', file)).copies[0] ?? assert.fail()
    // Without this, another daemon would start the loop again.
    await system.keep('/s/loops', file, { ...longTimeout, after: ['/s/absent'] })
    process.kill(system.members().find(({ id }) => id === daemon)?.pid ?? assert.fail(daemon), 'SIGKILL')
    await until(() => !isAlive(pid), 'the copy has ended')
  })

  test('calls wait while all daemons are stopped and started again', slow, async () => {
    const pids = pidsOf(await keep('/s/lasting', one))
    await underLoad(system, '/s/lasting', async () => {
      await output('down')
      await until(() => !pids.some(isAlive), 'the copy has ended')
      await up('1')
    })
    assert.equal((await running(system, '/s/lasting')).failures, 0)
  })
})
