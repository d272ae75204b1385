/** A command that is repeated to change one setting changes only that. Repeated otherwise, it starts what its own options say. */
import assert from 'node:assert/strict'
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { runningDaemons } from '../../src/core/node/local/daemon-records.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant, sample, type SkipOptions } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

type Facts = Record<string, unknown>

describe('a repeated command', needsPostgres, () => {
  let postgres: TestPostgres
  let sandbox: Sandbox
  let accounts = 0
  before(async () => {
    postgres = await TestPostgres.start()
    sandbox = new Sandbox()
  })
  after(async () => {
    await sandbox[Symbol.asyncDispose]()
    await postgres[Symbol.asyncDispose]()
  })

  /** An account with a role and a system of its own, which has joined with these options. Its systemd does nothing. */
  async function joined(options: string) {
    const role = `role${++accounts}`
    const home = `${sandbox.folder}/${role}`
    for (const folder of ['bin', 'elsewhere']) mkdirSync(`${home}/${folder}`, { recursive: true })
    for (const tool of ['systemctl', 'loginctl']) writeFileSync(`${home}/bin/${tool}`, '#!/bin/sh\n', { mode: 0o755 })
    writeFileSync(`${home}/settings.env`, 'FISH=cod\n')
    await postgres.sql(`create role ${role} login password 'first' in role app`)
    let secret = 'first'
    const run = async (line: string, { folder = '', variables = {}, code = 0 } = {}): Promise<void> => {
      if (line.includes('NEW_URL')) {
        secret += '-next'
        await postgres.sql(`alter role ${role} password '${secret}'`)
      }
      const url = `postgres://${role}:${secret}@127.0.0.1:${postgres.port}/app?schema=${role}`
      const words = line.split(' ').map((word) => (word.endsWith('URL') ? url : word.replace('~', home)))
      const env = { HOME: home, CARDUMEN_HOME: '', XDG_CONFIG_HOME: '', PATH: `${home}/bin:${process.env['PATH']}` }
      const ended = await sandbox.run(words, { workingFolder: `${home}/${folder}`, env: { ...env, ...variables } })
      assert.equal(ended.code, code, `${line}: ${ended.stderr}`)
    }
    await run(`join URL ${options}`, { variables: { PGAPPNAME: 'first-terminal' } })
    const stateFolder = dirname(globSync(`${home}/.cardumen/**/pooled`)[0] ?? assert.fail())
    const unit = (): string => globSync(`${home}/.config/systemd/user/*`)[0] ?? ''
    const read = (path: string): string | undefined => (existsSync(path) ? readFileSync(path, 'utf8') : undefined)
    const daemons = () => runningDaemons(stateFolder).toSorted((left, right) => left.name.localeCompare(right.name))
    const facts = (): Facts => ({
      ...(JSON.parse(read(`${home}/.cardumen/main/postgres.json`) ?? '') as Facts),
      ...(JSON.parse(read(`${stateFolder}/capacity.json`) ?? '{}') as Facts),
      ...Object.fromEntries(
        ['mount-point', 'multi-user', 'lease'].map((name) => [name, read(`${stateFolder}/${name}`)]),
      ),
      daemons: daemons().map(({ name, environment }) =>
        [name, ...(environment?.envFiles.map((file) => basename(file)) ?? [])].join(),
      ),
      pids: daemons().map(({ pid }) => pid),
      unit: read(unit()),
    })
    /** Returns the names of the facts that the command has changed. */
    const changesOf = async (line: string): Promise<string[]> => {
      const earlier = facts()
      await run(line, { folder: 'elsewhere' })
      return Object.entries(facts()).flatMap(([name, value]) => (String(value) === String(earlier[name]) ? [] : name))
    }
    return { home, stateFolder, run, unit, facts, changesOf, [Symbol.asyncDispose]: () => run('down --timeout 0') }
  }

  const settings: readonly (readonly [flags: string, fact: string])[] = [
    ['--cores 1', 'cores'],
    ['--memory 1G', 'memory'],
    ['--resource licence=2', 'licence'],
    ['--lease 30s', 'lease'],
    ['--multi-user ~/homes', 'multi-user'],
    ['--mount-point ~/shared', 'mount-point'],
  ]
  const joins = [
    ['join NEW_URL', 'engine'],
    ...settings.map(([flags, fact]) => [`join URL ${flags}`, fact] as const),
    ['join URL --global', 'isGlobal'],
  ] as const
  const ups = settings.map(([flags, fact]) => [`up ${flags}`, fact] as const)
  const whileStopped = [
    ['join URL --name renamed', 'name'],
    ['join URL --site lima', 'site'],
    ['join URL --address 127.0.0.1', 'address'],
    ['join URL --ports 47400-47499', 'ports'],
  ] as const
  const host = '--name a --members 1 --threads 1 --env-file settings.env --cores 3'
  const inGate: SkipOptions = { skip: false }

  for (const [who, options, repeats, effort] of [
    ['a person without members', '--no-start', sample([...joins, ...whileStopped], 2), inGate],
    ['a running host, with "join"', host, sample(joins), inGate],
    ['a running host, with "up"', host, ups, furtherVariant],
    ['a host that starts at boot', `${host} --at-boot --no-start`, joins, furtherVariant],
  ] as const)
    it(`changes only the named setting for ${who}`, effort, async () => {
      await using account = await joined(options)
      for (const [line, fact] of repeats) assert.deepEqual(await account.changesOf(line), [fact], line)
    })

  it('starts a stopped host as it was before, but with the defaults for a plain "up"', furtherVariant, async () => {
    await using account = await joined(host)
    for (const line of ['join NEW_URL', 'up --as-before']) {
      await account.run('down')
      await account.run(line, { folder: 'elsewhere' })
      assert.deepEqual(account.facts()['daemons'], ['a.m1,settings.env'], line)
    }
    await account.run('down')
    await account.run('up --cores 1')
    assert.deepEqual((account.facts()['daemons'] as string[]).slice(0, 2), ['a.m1', 'a.m2'])
  })

  it('starts members after --no-start if it changes nothing, or asks for them', furtherVariant, async () => {
    for (const line of ['join URL', 'join NEW_URL --members 1', 'up --cores 1']) {
      await using account = await joined('--no-start')
      assert.ok((await account.changesOf(line)).includes('daemons'), line)
    }
  })

  it('treats a person and a host that have no record alike', furtherVariant, async () => {
    for (const options of ['--no-start', host]) {
      await using account = await joined(options)
      rmSync(`${account.stateFolder}/members.json`)
      assert.deepEqual(await account.changesOf('join NEW_URL'), ['engine'])
    }
  })

  it('restarts no members for a person who had none', furtherVariant, async () => {
    await using account = await joined('--no-start')
    assert.deepEqual(await account.changesOf('up --as-before'), [])
  })

  it('changes nothing if one of its settings is refused', furtherVariant, async () => {
    await using account = await joined('--no-start --cores 3')
    const earlier = account.facts()
    await account.run('join URL --cores 1 --multi-user ~/settings.env/homes', { code: 2 })
    assert.deepEqual(account.facts(), earlier)
  })

  it("keeps the service's options, folder and variables when one of them changes", async () => {
    await using account = await joined(`${host} --at-boot --no-start`)
    const first = readFileSync(account.unit(), 'utf8')
    const lines = (): string[] => readFileSync(account.unit(), 'utf8').split('\n').sort()
    const repeat = 'join URL --at-boot --no-start'
    writeFileSync(account.unit(), first.replace('ExecStart="', 'ExecStart="/gone'))
    for (const line of [repeat, repeat.replace('URL', 'NEW_URL'), `${repeat} --cores 1`]) {
      await account.changesOf(line)
      assert.deepEqual(lines(), first.split('\n').sort(), line)
    }
    await account.changesOf(`${repeat} --members 3`)
    assert.deepEqual(lines(), first.replace('--members=1', '--members=3').split('\n').sort())
    await account.run(`${repeat} --members 2 --threads 1 --env-file ../settings.env`, { folder: 'elsewhere' })
    assert.match(lines().join(), /WorkingDirectory=[^,]*elsewhere/)
    await account.changesOf(repeat)
    assert.doesNotMatch(lines().join(), /--members|--env-file/)
  })

  it('gives a new service the options of the running members', furtherVariant, async () => {
    await using account = await joined(host)
    assert.deepEqual(await account.changesOf('join URL --at-boot'), ['unit'])
    assert.match(readFileSync(account.unit(), 'utf8'), /--members=1" "--threads=1" "--env-file=.*\/settings\.env"/)
  })
})
