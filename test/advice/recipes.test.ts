/** Runs the recipes of the pages for operators in their own words. `recipes.ts` says where the others are run. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { defineWork, join as joinSystem, step } from '../../src/cardumen.ts'
import { runningDaemons } from '../../src/core/node/local/daemon-records.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { binFolder, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { needsFaketime, ShiftedClock } from '../support/shifted-clock.ts'
import { until } from '../support/until.ts'
import { blocksOf } from './recipes.ts'

const shop = defineWork('shop', {
  order: (order: unknown) => order,
  wait: () => step.sleep('a year', 365 * 86_400_000),
})
const reports = defineWork('reports', { build: (year: number, month: number) => `${year}-${month}` })

function recipe(page: string, heading: string, index = 0): string {
  return blocksOf(page).get(heading)?.[index] ?? assert.fail(`${page} has no block under "${heading}"`)
}

/** An operator's terminal, in which every command must succeed. */
function operator(variables: Record<string, string> = {}) {
  const box = new Sandbox()
  const env = { PATH: `${binFolder}:${process.env['PATH']}`, ...variables }
  writeFileSync(join(box.folder, 'settings.env'), 'FISH=cod\n')
  writeFileSync(join(box.folder, 'note'), 'kept')
  const type = async (script: string, added: Record<string, string> = {}): Promise<string> => {
    const { code, stdout, stderr } = await box.shell(`set -eo pipefail\nnpx() { "$@"; }\n${script}`, {
      env: { ...env, ...added },
    })
    assert.equal(code, 0, `${script}\n${stdout}${stderr}`)
    return stdout
  }
  const daemons = (engine = '') => runningDaemons(stateFolderOf({ home: box.home, engine }))
  return {
    box,
    type,
    daemons,
    members: (engine?: string): string[] =>
      daemons(engine).map(({ name, environment }) =>
        [name, ...(environment?.envFiles ?? []).map((file) => basename(file))].join(),
      ),
    async [Symbol.asyncDispose](): Promise<void> {
      await box.run(['down', '--timeout', '0'], { env })
      await box[Symbol.asyncDispose]()
    },
  }
}

const oneMember = '--members 1 --threads 1 --env-file settings.env'

describe('a recipe on SQLite', () => {
  it('brings back a removed file, and the members as they were', async () => {
    await using at = operator()
    const [backup, ...restore] = recipe('back-up-and-restore', 'Back up, restore and migrate').split('\n')
    await at.type(
      `cardumen up ${oneMember}; cardumen put note /note\n${backup}\ncardumen rm /note\n${restore.join('\n')}`,
    )
    assert.equal(await at.type('cardumen cat /note'), 'kept')
    assert.deepEqual(at.members(), ['m1,settings.env'])
  })

  it('ends a leaked capability, and keeps files and members', async () => {
    await using at = operator()
    await at.type(
      `cardumen up ${oneMember}; cardumen put note /note; cardumen cap show --text / >leaked; cardumen info - <leaked`,
    )
    await at.type(recipe('back-up-and-restore', 'Replace leaked keys').replace(/rekey$/m, 'rekey --yes'))
    assert.equal(await at.type('if cardumen info - <leaked; then exit 1; fi; cardumen cat /note'), 'kept')
    assert.deepEqual(at.members(), ['m1,settings.env'])
  })

  it('encrypts a system, and replaces its key', async () => {
    await using at = operator()
    {
      await using system = await joinSystem({ home: at.box.home })
      await system.open(shop).order.with({ key: 'order-1' }).start('for Ana')
    }
    const steps = [recipe('encryption', 'Encrypt an existing system'), recipe('encryption', 'Replace the key')]
    const shown = await at.type(`${steps.join('')}cardumen work runs order-1 --json`)
    assert.match(shown, /for Ana/)
    await at.type('grep -q "for Ana" before.db; if grep -q "for Ana" after.db; then exit 1; fi')
    await assert.rejects(joinSystem({ home: at.box.home }), { code: 'encryption-key-wrong' })
  })

  it('sets the grace', async () => {
    await using at = operator()
    await at.box.member('m1')
    assert.match(
      await at.type(recipe('back-up-and-restore', "To an earlier point, with your provider's backup")),
      /15 d/,
    )
  })

  it('frees one folder, and keeps the history of the others', async () => {
    await using at = operator()
    await at.box.member('m1')
    await at.type('cardumen mkdir /old; cardumen put note /old/note; cardumen put note /older; cardumen rm /older')
    await at.type(recipe('sqlite', 'When the disk is full'))
    assert.doesNotMatch(await at.type('cardumen undelete --list /'), /\/old\b/)
    assert.equal(await at.type('cardumen undelete /older >&2; cardumen cat /older'), 'kept')
  })

  for (const heading of ['From the command line', 'Delete runs'])
    it(`deletes one customer's runs: ${heading}`, async () => {
      await using at = operator()
      await using system = await joinSystem({ home: at.box.home })
      await system.serve(shop)
      for (const customer of ['7', '70', '8'])
        await system.open(shop).order.with({ key: customer, tags: [`customer:${customer}`] })(customer)
      await at.type(recipe('personal-data', heading))
      assert.deepEqual((await Array.fromAsync(system.runs.list(), ({ key }) => key)).sort(), ['70', '8'])
    })

  for (const [page, heading] of [
    ['get-room-back', 'Get room back after a backlog'],
    ['run-in-production', 'Space in etcd'],
  ] as const)
    it(`purges old runs, and keeps young and unfinished ones: ${page}`, needsFaketime, async () => {
      await using at = operator()
      {
        await using system = await joinSystem({ home: at.box.home })
        await system.serve(shop)
        await system.open(shop).order.with({ key: 'ended', retentionMs: 30 * 86_400_000 })(1)
        const run = await system.open(shop).wait.with({ key: 'unfinished' }).start()
        await until(async () => (await run.describe()).state === 'waiting')
      }
      const purge = `${recipe(page, heading)}\ncardumen work runs`
      assert.match(await at.type(purge), /^ended /m)
      using clock = new ShiftedClock('+2d')
      const later = await at.type(purge, clock.variables)
      assert.doesNotMatch(later, /^ended /m)
      assert.match(later, /^unfinished /m)
    })

  it('starts a run, and then another with an edited argument', async () => {
    await using at = operator()
    await using system = await joinSystem({ home: at.box.home })
    await Promise.all([system.serve(shop), system.serve(reports)])
    const resultOf = async (key: string): Promise<unknown> => await system.runs.get(key).result()
    assert.match(await at.type(recipe('start-a-run', 'Start a run manually')), /2026-5/)
    assert.deepEqual(await resultOf('order-42'), { id: 42 })
    const rerun = recipe('start-a-run', 'Start one again with an edited argument')
    await at.type(rerun.replace(/^# Correct.*/m, 'sed -i s/42/43/ order.json'))
    assert.deepEqual([await resultOf('order-42'), await resultOf('order-42b')], [{ id: 42 }, { id: 43 }])
  })
})

describe('a recipe on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => void (server = await TestPostgres.start()))
  after(() => server.close())

  it('restores a backup in PostgreSQL, and leaves other tables alone', async () => {
    await using at = operator({ DATABASE_URL: server.newSystem() })
    await server.sql('create table own as select 1 as id')
    await at.type('cardumen mkdir /docs; cardumen put note /docs/note; cardumen backup monday.db')
    await at.type(recipe('back-up-and-restore', 'In PostgreSQL'))
    assert.equal(await at.type('CARDUMEN_ENGINE=$DATABASE_URL cardumen cat /docs/note'), 'kept')
    assert.deepEqual(await server.sql('select id from own'), [{ id: 1 }])
  })

  it('moves a system to PostgreSQL', async () => {
    await using at = operator({ DATABASE_URL: server.newSystem() })
    await at.type(`cardumen up ${oneMember}; cardumen put note /note`)
    const moved = `trap 'cardumen down' EXIT\n${recipe('back-up-and-restore', 'Migrate')}\ncardumen cat /note`
    assert.match(await at.type(moved), /members started\.\nkept/)
    assert.deepEqual(at.members(), [])
  })

  it('creates a system that may not be created otherwise', async () => {
    await using at = operator({ CARDUMEN_ENGINE: server.newSystem(), CARDUMEN_CREATE: 'no' })
    await at.type('if cardumen mkdir /docs; then exit 1; fi')
    await at.type(`${recipe('configuration', 'Never create a system')}\ncardumen mkdir /docs`)
  })

  it('installs the procedures with an administrator, and keeps the state', async () => {
    const admin = `postgres://admin@127.0.0.1:${server.port}/app`
    await using at = operator({ CARDUMEN_ENGINE: server.newSystem(), ADMIN_URL: admin })
    await at.type('cardumen mkdir /docs; cardumen put note /docs/note')
    await at.type(recipe('upgrading', 'On PostgreSQL'))
    assert.equal(await at.type('cardumen cat /docs/note'), 'kept')
  })

  describe('with two hosts', () => {
    let engine: string
    let a: ReturnType<typeof operator>
    let b: ReturnType<typeof operator>
    before(async () => {
      engine = server.newSystem()
      a = operator()
      b = operator()
      await a.type(`cardumen join '${engine}' --name a ${oneMember}`)
      await b.type(`cardumen join '${engine}' --name b ${oneMember}`)
    })
    after(() => Promise.all([a, b].map((host) => host[Symbol.asyncDispose]())))
    const serving = async (): Promise<string> =>
      (await a.box.members())
        .flatMap(({ name, state }) => (state === 'live' && name.endsWith('.m1') ? name : []))
        .sort()
        .join()
    const untilServing = (names: string) => until(async () => (await serving()) === names, names)

    it('restarts a host as it was, and leaves another alone', async () => {
      const others = b.daemons(engine).map(({ pid }) => pid)
      await a.type(`git() { :; }; npm() { :; }\n${recipe('run-in-production', 'Deploy without a stop')}`)
      await untilServing('a.m1,b.m1')
      assert.deepEqual(a.members(engine), ['a.m1,settings.env'])
      assert.deepEqual(
        b.daemons(engine).map(({ pid }) => pid),
        others,
      )
    })

    it('drains the named host', async () => {
      const [drain = '', undo = ''] = recipe('run-in-production', 'Drain a host').split('\n')
      for (const words of [drain, recipe('run-in-production', 'Drain a host', 1)]) {
        await a.type(words)
        await untilServing('a.m1')
        await a.type(undo)
        await untilServing('a.m1,b.m1')
      }
    })
  })
})
