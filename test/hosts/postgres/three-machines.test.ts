/** `cardumen join URL`, and the tutorial that begins with it. A machine is a home folder, and no command inherits a setting. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { type RunOptions, Sandbox } from '../../cli/fixtures/sandbox.ts'
import { furtherVariant } from '../../support/effort.ts'
import { eventually } from '../../support/eventually.ts'
import { slowWithFuse } from '../../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'

describe('joining with a URL', needsPostgres, () => {
  let postgres: TestPostgres
  let sandbox: Sandbox
  before(async () => {
    postgres = await TestPostgres.start()
    sandbox = new Sandbox()
  })
  after(async () => {
    for (const machine of ['a', 'b', 'c', 'outage']) await sandbox.run(['down'], on(machine))
    await sandbox[Symbol.asyncDispose]()
    await postgres[Symbol.asyncDispose]()
  })

  function on(machine: string, folder = '.', env: NodeJS.ProcessEnv = {}): RunOptions {
    const HOME = `${sandbox.folder}/${machine}`
    mkdirSync(`${HOME}/${folder}`, { recursive: true })
    return { workingFolder: `${HOME}/${folder}`, env: { HOME, CARDUMEN_HOME: '', SHELL: '/bin/sh', ...env } }
  }

  async function done(args: readonly string[], where: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await sandbox.run(args, where)
    assert.equal(code, 0, stderr)
    assert.doesNotMatch(stdout + stderr, /hunter2/)
    return stdout
  }

  const fileOf = (machine: string): string => `${sandbox.folder}/${machine}/.cardumen/main/postgres.json`

  it('works as the tutorial prints it', {
    skip: furtherVariant.skip || slowWithFuse.skip,
    timeout: 600_000,
  }, async () => {
    const page = readFileSync(new URL('../../../docs/tutorials/three-machines.md', import.meta.url), 'utf8')
    const steps = [...page.matchAll(/^(?:(\w+)@)?([abc])\$ (.+)\n([^]*?)(?=^[\w@]+\$ |^```)/gm)]
    assert.ok(steps.length >= 10)
    const spanish = readFileSync(new URL('../../../docs/tutorials/three-machines.es.md', import.meta.url), 'utf8')
    assert.deepEqual(spanish.match(/```[^]*?```/g), page.match(/```[^]*?```/g))
    const url = postgres.newSystem()
    for (const [, person, machine = '', line = '', printed] of steps) {
      const local = line.replace(/postgres:\S+/, `'${url}'`)
      const { code, stdout, stderr } = await sandbox.shell(
        local,
        on(person ?? machine, '.', { CARDUMEN_PERSON: person }),
      )
      assert.equal(code, 0, `${line}: ${stderr}`)
      if (printed !== '') assert.equal(stdout, printed, line)
    }
  })

  it('lists a host whose daemons have died, but not one that has left', async () => {
    const url = postgres.newSystem()
    const machines = { kept: 'kept-host', dead: 'dead-host', left: 'left-host' }
    for (const [name, machine] of Object.entries(machines))
      await done(['join', url, '--name', name, '-m', '1'], on(machine))
    await done(['down'], on(machines.left))
    await done(['kill', 'dead.m1', '--member', '--signal', 'KILL'], on(machines.dead))
    await eventually(async () =>
      assert.match(await done(['ps', '--hosts'], on(machines.kept)), /^dead +down.*\nkept +\d/m),
    )
    const offering: { host: string }[] = JSON.parse(await done(['ps', '--hosts', '--json'], on(machines.kept)))
    assert.equal(offering.map(({ host }) => host).join(), 'kept')
    const hosts: { name: string; state: string }[] = JSON.parse(await done(['host', 'ls', '--json'], on(machines.kept)))
    assert.deepEqual(
      hosts.map(({ name, state }) => `${name} ${state}`),
      ['dead down', 'kept up'],
    )
    await done(['down'], on(machines.kept))
  })

  it('counts for commands in other folders, in projects only with --global, and never for a program', async () => {
    const join = ['join', postgres.newSystem(), '--no-start']
    const isUsed = async (where: RunOptions): Promise<boolean> =>
      (await sandbox.run(['ls'], where)).stdout.includes('mark')
    await done([...join, '--name', 'kept'], on('scope'))
    assert.equal(statSync(fileOf('scope')).mode & 0o777, 0o600)
    await done(['mkdir', '/mark'], on('scope'))
    assert.ok(await isUsed(on('scope', 'elsewhere')))
    for (const env of [{ CARDUMEN_ENGINE: 'sqlite' }, { CARDUMEN_SYSTEM: 'main' }, { CARDUMEN_HOME: 'other' }])
      assert.ok(!(await isUsed(on('scope', '.', env))), JSON.stringify(env))

    const project = on('scope', 'project')
    writeFileSync(`${project.workingFolder}/package.json`, '{}')
    assert.ok(!(await isUsed(project)))
    assert.match(await done([...join, '--global'], project), /the host "kept"/)
    assert.ok(await isUsed(project))

    const program = `import { join } from '${import.meta.resolve('../../../src/cardumen.ts')}'
      await using system = await join()
      console.log(system.stateFolder)`
    const node = `"${process.execPath}" --input-type=module`
    assert.match((await sandbox.shell(node, { ...project, input: program })).stderr, /commands here use the system/)
    const { stdout } = await sandbox.shell(`CARDUMEN_ENGINE=sqlite ${node}`, { ...project, input: program })
    assert.match(stdout, /project\/\.cardumen\/main\n$/)
    assert.ok(!(await isUsed(project)))
  })

  it('stores no URL that fails, replaces no other system, and reports a damaged file', async () => {
    const here = on('mistakes')
    const joining = (url: string): string[] => ['join', url, '--no-start']
    assert.notEqual((await sandbox.run(joining(postgres.url.replace('hunter2', 'wrong')), here)).code, 0)
    assert.ok(!existsSync(fileOf('mistakes')))
    await done(joining('-'), { ...here, input: `${postgres.newSystem()}\n` })
    assert.match((await sandbox.run(joining(postgres.newSystem()), here)).stderr, /host leave/)
    writeFileSync(fileOf('mistakes'), '{')
    assert.match((await sandbox.run(['ls'], here)).stderr, /postgres\.json does not name a system/)
  })

  it('keeps the name of running members, and can leave when the database refuses it', async () => {
    const join = ['join', postgres.newSystem(), '--members', '1']
    await done(join, on('outage'))
    assert.match((await sandbox.run([...join, '--name', 'other'], on('outage'))).stderr, /cardumen down/)
    writeFileSync(fileOf('outage'), readFileSync(fileOf('outage'), 'utf8').replace('hunter2', 'wrong'))
    await done(['host', 'leave'], on('outage'))
    assert.ok(!existsSync(fileOf('outage')))
  })
})
