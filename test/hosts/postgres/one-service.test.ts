/** A host that `cardumen join URL` has set up: its connections, its mounts and its start at boot. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { down, join, type System, up } from '../../../src/cardumen.ts'
import { openSocketFolder } from '../../../src/os/socket-folder.ts'
import { type RunOptions, Sandbox } from '../../cli/fixtures/sandbox.ts'
import { furtherVariant } from '../../support/effort.ts'
import { slowWithFuse } from '../../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

describe('a host as one service', needsPostgres, () => {
  let postgres: TestPostgres
  let sandbox: Sandbox
  before(async () => {
    postgres = await TestPostgres.start()
    sandbox = new Sandbox()
  })
  after(async () => {
    await sandbox[Symbol.asyncDispose]()
    await postgres[Symbol.asyncDispose]()
  })

  /** A home folder, in whose `bin` a test can replace tools. */
  function machine(name: string) {
    const home = `${sandbox.folder}/${name}`
    mkdirSync(`${home}/bin`, { recursive: true })
    const env = { HOME: home, CARDUMEN_HOME: '', XDG_CONFIG_HOME: '', PATH: `${home}/bin:${process.env['PATH']}` }
    const where: RunOptions = { workingFolder: home, env }
    const run = (...args: string[]) => sandbox.run(args, where)
    const done = async (...args: string[]): Promise<string> => {
      const { code, stdout, stderr } = await run(...args)
      assert.equal(code, 0, stderr)
      return stdout
    }
    const mock = (tool: string, script: string): void =>
      writeFileSync(`${home}/bin/${tool}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    return { home, where, run, done, mock, [Symbol.asyncDispose]: async () => void (await run('down')) }
  }

  describe('with programs', slowWithFuse, () => {
    let host: ReturnType<typeof machine>
    let system: System
    let engine: string
    before(async () => {
      engine = postgres.newSystem()
      host = machine('a')
      await host.done('join', engine, '--name', 'a', '--multi-user', 'off')
      // The test has another role, so that its own connections are not counted.
      await postgres.sql(
        `create role tester login password '${decodeURIComponent(new URL(engine).password)}' in role app`,
      )
      system = await join({ engine: engine.replace('//app:', '//tester:'), home: `${sandbox.folder}/caller` })
    })
    after(async () => {
      await system.close()
      await host.done('down')
      await until(async () => (await connections()) === 0)
    })

    const connections = async (): Promise<number> =>
      (await postgres.sql("select from pg_stat_activity where usename = 'app'")).length
    const mounts = () => system.members().filter(({ tags }) => 'supervisor' in tags && tags['command'] === 'mount')
    const daemons = () => system.members().filter(({ tags }) => 'daemon' in tags)
    const poolers = async (): Promise<number[]> => {
      const [mark = ''] = globSync(`${host.home}/.cardumen/**/pooled`)
      const owners = globSync(`${await openSocketFolder(dirname(mark), '')}/*.owner`)
      return owners.map((path) => (JSON.parse(readFileSync(path, 'utf8')) as { pid: number }).pid)
    }
    const detach = (name: string, line: string) =>
      host.done('exec', '--detach', '--name', name, '--on', 'a.m1', '--in', '/', '--', 'sh', '-c', line)
    const start = (line: string) => system.exec('sh', { args: ['-c', line], systemFolder: '/', on: 'a.m1' })
    const untilTold = 'until [ -e "$HOME/told" ]; do sleep 0.1; done'

    it('refuses a program rather than copy its folder while the database takes no connection', async () => {
      // On a host that has joined, a mount needs no new connection.
      const location = { engine, home: `${sandbox.folder}/not-joined` }
      const [daemon] = await up({ ...location, members: 1, threads: 1, tied: true })
      await until(() => daemons().some(({ id }) => id === daemon?.name))
      await postgres.sql('alter role app nologin')
      try {
        await assert.rejects(
          system.exec('true', { systemFolder: '/', on: daemon?.name }),
          /could not be mounted.*not permitted to log in/,
        )
      } finally {
        await postgres.sql('alter role app login')
        await down(location)
      }
    })

    it('mounts again after a tool was killed', furtherVariant, async () => {
      host.mock('unshare', 'rm "$0"; kill -9 $$')
      host.mock('mount', 'rm "$0"; kill -9 $$')
      assert.match(await (await start('stat -fc %T .')).stdout.text(), /^fuse/)
      assert.deepEqual(readdirSync(`${host.home}/bin`), [])
    })

    it('keeps to six connections, and reports a loss only to the program that wrote the file', async () => {
      await system.files.put('/clash', 'old')
      await detach(
        'writer',
        `exec "${process.execPath}" -e 'fs.writeSync(fs.openSync("clash", "r+"), "own"); fs.mkdirSync(os.homedir() + "/wrote"); setInterval(() => fs.existsSync(os.homedir() + "/clashed") && process.exit(), 50)'`,
      )
      await detach('neighbour', untilTold)
      await until(() => existsSync(`${host.home}/wrote`))
      await system.files.put('/clash', 'other')
      const large = randomBytes(1_000_000).toString('hex')
      await system.files.put('/large', large)
      const programs = await Promise.all(Array.from({ length: 6 }, (_, at) => start(`cp large copy${at}`)))
      await Promise.all(programs.map(({ exit }) => exit))
      assert.ok((await connections()) <= 6)
      assert.ok(daemons().length >= 2)
      assert.equal(mounts().length, 1)
      assert.ok((await system.files.text('/copy5')) === large)
      writeFileSync(`${host.home}/clashed`, '')
      await assert.rejects(system.runs.get('writer').result(), /changes to \/clash could not be stored/)
      writeFileSync(`${host.home}/told`, '')
      await system.runs.get('neighbour').result()
    })

    it('keeps its members when the pooler is killed or its connections break', async () => {
      const before = daemons().map(({ address }) => address)
      const faults = [
        async () => process.kill((await poolers())[0] ?? assert.fail(), 'SIGKILL'),
        () => postgres.sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'"),
      ]
      await system.files.put('/rounds', '')
      for (const fault of faults) {
        await fault()
        await (await start('printf x >> rounds')).exit
      }
      assert.equal(await system.files.text('/rounds'), 'xx')
      assert.deepEqual(
        daemons().map(({ address }) => address),
        before,
      )
      assert.equal((await poolers()).length, 1)
    })

    it(
      'holds six connections with a shell and programs that join, whatever their runtime folder',
      furtherVariant,
      async () => {
        const library = new URL('../../../src/cardumen.ts', import.meta.url).href
        writeFileSync(
          `${host.home}/member.mjs`,
          `import { join } from '${library}'
        await using system = await join({ tags: { counted: 'yes' } })
        while (!(await system.files.text('/counted'))) await system.sleep(100)`,
        )
        await system.files.put('/counted', '')
        const line = `'${process.execPath}' "$HOME/member.mjs"`
        using runtime = temporaryFolder()
        const shell = once(
          sandbox.start(['shell', '-c', `XDG_RUNTIME_DIR=${runtime.path} ${line}`], host.where),
          'exit',
        )
        const program = await start(line)
        await until(() => system.members().filter(({ tags }) => 'counted' in tags).length === 2)
        const count = await connections()
        await system.files.put('/counted', 'yes')
        await Promise.all([shell, program.exit])
        assert.ok(count <= 6, `${count} connections`)
      },
    )

    it('holds six connections with confined programs, also after the pooler was killed', furtherVariant, async () => {
      const caller = machine('sender')
      writeFileSync(`${caller.home}/package.json`, '{}')
      writeFileSync(
        `${caller.home}/confined.mjs`,
        `import { join } from 'cardumen'
        await using system = await join({ tags: { confined: String('permission' in process) } })
        while (!(await system.files.text('/confined'))) await system.sleep(100)
        const engine = Object.assign(new URL(process.env.CARDUMEN_ENGINE), { password: 'wrong' }).href
        for (const login of [{ password: 'wrong' }, { engine }])
          await join(login).then((other) => other.close(), (error) => console.log(error.message))`,
      )
      await system.files.put('/confined', '')
      const env = { ...caller.where.env, CARDUMEN_ENGINE: engine.replace('//app:', '//tester:') }
      const line = 'cardumen run --on a.m1 confined.mjs'
      const ends = Promise.all([1, 2].map(() => sandbox.shell(line, { ...caller.where, env })))
      await Promise.race([
        ends,
        until(() => system.members().filter(({ tags }) => tags['confined'] === 'true').length === 2),
      ])
      const count = await connections()
      process.kill((await poolers())[0] ?? assert.fail(), 'SIGKILL')
      await system.files.put('/confined', 'yes')
      for (const { stdout, stderr } of await ends) assert.match(stdout, /password.*\n.*password/, stderr)
      assert.ok(count <= 6, `${count} connections`)
    })

    it('passes exported functions through a shell, a mount and a terminal', async () => {
      writeFileSync(`${host.home}/bin/a=b`, '#!/bin/bash\ngreet "$(printenv odd.name)"; env | grep -c carried_', {
        mode: 0o755,
      })
      const env = { SHELL: '/bin/bash', 'odd.name': "it's", 'BASH_FUNC_greet%%': '() { echo "hello $1"\n}' }
      const line = 'cardumen exec -E a=b; cd /; cardumen exec -E --terminal a=b'
      const { stdout, stderr } = await sandbox.shell(`cardumen shell -c '${line}'`, {
        ...host.where,
        env: { ...host.where.env, ...env },
      })
      assert.equal(stdout.replaceAll('\r', ''), "hello it's\n0\n".repeat(2), stderr)
    })

    it('starts a program again after its mount has died', async () => {
      rmSync(`${host.home}/told`, { force: true })
      await system.files.put('/starts', '')
      await detach('again', `echo start >> starts; ${untilTold}`)
      await until(async () => (await system.files.text('/starts')) !== '')
      process.kill(mounts()[0]?.pid ?? assert.fail(), 'SIGKILL')
      await until(async () => (await system.files.text('/starts')) === 'start\nstart\n')
    })
  })

  it('starts at boot with its settings, until it leaves', slowWithFuse, async () => {
    await using host = machine('100% $b')
    const units = `${host.home}/.config/systemd/user`
    const joining = ['join', postgres.newSystem(), '--name', 'b', '-m', '1', '--at-boot', '--env-file', 'my env']
    const manager = fileURLToPath(new URL('./fixtures/systemctl.ts', import.meta.url))
    writeFileSync(`${host.home}/my env`, 'FISH=cod\n')
    host.mock(
      'systemctl',
      `echo "$2" >> "$HOME/calls"; [ "$2" != start ] || exec "${process.execPath}" "${manager}" "$3"`,
    )
    host.mock('loginctl', 'echo Access denied >&2; exit 1')
    assert.match((await host.run(...joining)).stderr, /Access denied.*sudo loginctl enable-linger/s)
    assert.ok(!existsSync(units))

    host.mock('loginctl', 'echo "$1" >> "$HOME/calls"')
    assert.match(await host.done(...joining), /1 member started/)
    assert.equal(await host.done('exec', '--on', 'b', 'sh', '-c', 'echo $FISH $XDG_MANAGER'), 'cod mock\n')
    await host.done('down')
    await host.done('up', '--as-before')
    assert.equal(await host.done('exec', '--on', 'b', 'sh', '-c', 'echo $FISH $XDG_MANAGER'), 'cod mock\n')
    const unit = `${units}/${readdirSync(units)[0]}`
    assert.equal(statSync(unit).mode & 0o777, 0o600)
    assert.doesNotMatch(readFileSync(unit, 'utf8'), /hunter2/)
    const verified = spawnSync('systemd-analyze', ['verify', unit], { encoding: 'utf8' })
    if (verified.error === undefined) assert.equal(verified.status, 0, verified.stderr)
    writeFileSync(unit, readFileSync(unit, 'utf8').replace('ExecStart="', 'ExecStart="/gone'))
    assert.match((await host.run('doctor')).stdout, /service of this host starts\s+\/gone/)
    assert.match(await host.done(...joining), /already running/)

    await host.done('host', 'leave')
    assert.deepEqual(readdirSync(units), [])
    assert.match(
      readFileSync(`${host.home}/calls`, 'utf8'),
      /enable-linger\n.*daemon-reload\nenable\nstart\n.*disable\n$/s,
    )
  })
})
