/** On a pool for several people, a command reaches only the folder and the program that it names. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

describe('a pool with --multi-user, and people on other hosts', needsPostgres, () => {
  let postgres: TestPostgres
  let box: Sandbox
  let top: string

  function optionsOf(person: string, folder = person) {
    const HOME = `${top}/${person}`
    for (const each of [HOME, `${top}/${folder}`]) mkdirSync(each, { recursive: true })
    const env = { HOME, CARDUMEN_ACCOUNT_HOME: HOME, CARDUMEN_HOME: `${HOME}/state`, CARDUMEN_PERSON: person }
    return { env, workingFolder: `${top}/${folder}` }
  }

  /** The output has no temporary folder in its paths. */
  async function as(person: string, line: string, folder?: string) {
    const { code, stdout, stderr } = await box.run(line.replaceAll('TOP', top).split(' '), optionsOf(person, folder))
    return { code, stdout: stdout.trim().replaceAll(top, ''), stderr: stderr.replaceAll(top, '') }
  }

  async function onTerminal(person: string, line: string, answer: string, folder?: string): Promise<string> {
    const command = `export -f cardumen; echo ${answer} | SHELL=/bin/bash script -qec 'cardumen ${line}' /dev/null`
    return (await box.shell(command, optionsOf(person, folder))).stdout
  }

  async function stateOf(name: string): Promise<string> {
    return JSON.parse((await as('ana', `ps ${name} --json`)).stdout)[0].state
  }

  before(async () => {
    postgres = await TestPostgres.start()
    box = new Sandbox()
    top = realpathSync(box.folder)
    const url = postgres.newSystem()
    for (const [person, flags] of [
      ['pool', '--name a --members 1 --multi-user TOP/people'],
      ['ana', '--name ana --no-start'],
      ['ben', '--name ben --no-start'],
    ] as const) {
      const { code, stderr } = await as(person, `join ${url} ${flags}`)
      assert.equal(code, 0, stderr)
    }
    mkdirSync(`${top}/package`)
    writeFileSync(`${top}/package/package.json`, '{}')
    writeFileSync(`${top}/train`, '#!/bin/sh\nexec sleep 600\n', { mode: 0o755 })
  })
  after(async () => {
    await as('pool', 'down')
    await box[Symbol.asyncDispose]()
    await postgres[Symbol.asyncDispose]()
  })

  for (const [current, named, expected] of [
    ['data', '.', '/data'],
    ['data', 'TOP/data/below', '/data/below'],
    ['package', '.', '/package'],
    ['ana', 'below', '/ana/below'],
    ['ana', 'TOP/ana', '/people/ana'],
  ] as const)
    it(`in /${current}, --folder ${named} is ${expected}`, async () => {
      mkdirSync(`${top}/${current}/below`, { recursive: true })
      const ended = await as('ana', `exec --folder ${named} realpath .`, current)
      assert.deepEqual(ended, { code: 0, stdout: expected, stderr: '' })
    })

  it('a named folder that the host lacks is refused, and a detached program keeps its own', async () => {
    mkdirSync(`${top}/pool/absent`)
    assert.match((await as('ana', 'exec --folder absent ls', 'data')).stderr, /\/data\/absent does not exist/)
    await as('ana', 'exec -d --name kept --folder . touch made', 'data')
    await as('ana', 'wait kept')
    assert.ok(existsSync(`${top}/data/made`))
  })

  it("without --folder, a program works in its submitter's folder, and only a home stands for another", async () => {
    writeFileSync(`${top}/where.mjs`, 'console.log(process.cwd())')
    for (const [current, expected] of Object.entries({
      data: '/data',
      'package/below': '/package/below',
      ana: '/people/ana',
    }))
      for (const line of ['exec realpath .', 'run TOP/where.mjs'])
        assert.deepEqual(await as('ana', line, current), { code: 0, stdout: expected, stderr: '' })
  })

  it('a script is checked in the home in which the program will find it', async () => {
    mkdirSync(`${top}/people/ana/study`, { recursive: true })
    writeFileSync(`${top}/people/ana/study/job.sh`, '#!/bin/sh\ntouch $PBS_JOBID\n', { mode: 0o755 })
    for (const command of [
      ['study/job.sh'],
      ['sh', '-c', 'cd study && ./job.sh'],
      ['sh', '-c', '"$HOME"/study/job.sh'],
    ]) {
      const { stderr } = await box.run(['exec', ...command], optionsOf('ana'))
      assert.match(stderr, /PBS_JOBID, which would not be set/, command.join(' '))
    }
  })

  it("a name selects only one's own program, and a colleague's is named with its person", async () => {
    await as('ana', 'exec -d --name week TOP/train')
    await eventually(async () => assert.equal(await stateOf('week'), 'running'))
    assert.match((await as('ben', 'kill train')).stderr, /No running program of yours is named "train"/)
    await as('ben', 'exec -d --name train true')
    await as('ben', 'wait train')
    const refused = await as('ben', 'kill train')
    assert.notEqual(refused.code, 0)
    assert.match(refused.stderr, /No running program of yours is named "train". train is done/)
    assert.equal(await stateOf('week'), 'running')

    for (const line of [
      'exec -d --after week true',
      'freeze week',
      'kill week',
      'wait week',
      'retry week',
      'logs week',
    ])
      assert.match((await as('ben', line)).stderr, /You have no program named "week".*call it ana:week/s, line)
    await as('ben', 'exec -d --name week echo mine')
    assert.equal((await as('ben', 'wait week')).code, 0)
    assert.match((await as('ben', 'logs week')).stdout, /mine/)
    assert.match((await as('ben', 'ps')).stdout, /^ana:week .*running/m)
    assert.match((await as('ben', 'kill ana:week')).stdout, /week is cancelled/)
    assert.doesNotMatch((await as('ana', 'wait week')).stderr, /program of/)
  })

  it("a filter that reaches colleagues' programs says whose they are", async () => {
    await as('ana', 'exec -d --name many -n 2 --at-once 2 TOP/train')
    await as('ana', 'exec -d --name single TOP/train')
    await as('ben', 'exec -d --name own TOP/train')
    await eventually(async () => assert.match((await as('ana', 'work runs --function exec')).stdout, /many\/1/))
    const declined = await onTerminal('ben', 'work runs --prefix single --cancel', 'n')
    assert.match(declined, /single is a program of ana\..*Nothing was changed/s)
    const unasked = await as('ben', 'work runs --function exec --cancel')
    assert.match(`${unasked.code} ${unasked.stderr}`, /^1 .*Nothing was changed.*add --yes/s)
    const { stderr } = await as('ben', 'work runs --function exec --cancel --yes')
    assert.match(stderr, /^(?=.*"many")(?=.*"single")(?!.*"own").* are programs of ana\.$/m)
  })

  it("a purge says whose programs it removes, and asks if a filter has selected a colleague's", async () => {
    await as('ana', 'exec -d --name result true')
    await as('ana', 'wait result')
    const declined = await onTerminal('ben', 'work runs --prefix res --purge', 'n')
    assert.match(declined, /result is a program of ana\..*Nothing was changed/s)
    assert.doesNotMatch((await as('ana', 'work runs result --purge --dry-run')).stderr, /program of/)
    const { stdout, stderr } = await as('ben', 'work runs result --purge')
    assert.equal(stdout, 'Purged 1 run.')
    assert.match(stderr, /result is a program of ana\./)
  })

  it('an empty option that would widen a command is refused', async () => {
    for (const line of ['down --home=', 'restore absent.db --engine=', 'work runs --prefix= --purge']) {
      const { code, stderr } = await as('ben', line)
      assert.match(`${code} ${stderr}`, /^2 .*--\w+ is empty/, line)
    }
    assert.doesNotMatch((await as('ben', 'work runs --prefix=')).stderr, /is empty/)
  })
})
