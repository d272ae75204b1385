/** The model of queues on every store. SEEDS=100 plays that many fleets on each. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { root } from '../../scripts/tools.ts'
import { join } from '../../src/cardumen.ts'
import { backUpSnapshot, lockState } from '../../src/engines/sqlite/state-backup.ts'
import { stateFolderOf } from '../../src/core/node/local/state-folder.ts'
import { runCommand } from '../cli/fixtures/command-runner.ts'
import { slowWithEtcd, startEtcd } from '../engines/fixtures/etcd.ts'
import { isThorough, sample, type SkipOptions, slow } from '../support/effort.ts'
import { needsPooler, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { heldJobActs, playHeldJobs } from './fixtures/held-jobs-model.ts'
import { type Play, playQueueModel, playUnequalDistances, simulated } from './fixtures/queue-model.ts'

const seeds = Number(process.env['SEEDS'] ?? 1)

async function command(home: string, ...words: readonly string[]): Promise<void> {
  const args = ['--home', home, ...words]
  const { code, stderr } = await runCommand({ args, env: { ...process.env }, workingFolder: root, input: '' })
  assert.equal(code, 0, stderr)
}

async function inThisProcess(
  play: Play,
  optionsOf: (isFar: boolean) => { readonly home: string; readonly engine?: string },
  migrate: () => Promise<void>,
): Promise<void> {
  await using members = new AsyncDisposableStack()
  await play({
    async move(kind) {
      if (kind === 'migrate') return await migrate()
      using folder = temporaryFolder()
      const { home, engine } = optionsOf(false)
      const words = [`${folder.path}/backup.db`, ...(engine === undefined ? [] : ['--engine', engine])]
      await command(home, 'backup', ...words)
      await command(home, 'restore', ...words)
    },
    async join(release, isFar) {
      const system = members.use(await join({ ...optionsOf(isFar), release }))
      return (act) => act(system)
    },
    until,
  })
}

async function onSqlite(play: Play): Promise<void> {
  using folder = temporaryFolder()
  const home = folder.path
  // Without a server, this writes the state as one would, and lets it arrive as from one.
  const migrate = async (): Promise<void> => {
    {
      using state = await lockState(stateFolderOf({ home }))
      await backUpSnapshot(state, `${home}/carried.db`, {})
    }
    await command(home, 'restore', `${home}/carried.db`)
  }
  await inThisProcess(play, () => ({ home }), migrate)
}

async function onPostgres(play: Play, hasPooler: boolean): Promise<void> {
  await using server = await TestPostgres.start()
  const port = hasPooler ? await server.pooler() : server.port
  using proxy = await PostgresProxy.start(port)
  proxy.delayMs = 20
  let near = server.newSystem(port)
  const far = (): string => near.replace(`:${port}/`, `:${proxy.port}/`)
  using folder = temporaryFolder()
  const home = folder.path
  const migrate = async (): Promise<void> => {
    const from = near
    near = server.newSystem(port)
    await command(home, 'migrate', '--from', from, '--to', near)
  }
  await inThisProcess(play, (isFar) => ({ home, engine: isFar ? far() : near }), migrate)
}

async function onEtcd(play: Play): Promise<void> {
  await using etcd = await startEtcd()
  using folder = temporaryFolder()
  const home = folder.path
  const enrolment = [etcd.access('shop').address, '--address', '127.0.0.1']
  // Unlike `init`, a migration enrols the host without starting daemons.
  await (await join({ home })).close()
  await command(home, 'migrate', '--to', ...enrolment)
  const migrate = async (): Promise<void> => {
    await command(home, 'migrate', '--to', 'sqlite')
    await command(home, 'migrate', '--to', ...enrolment)
  }
  await inThisProcess(play, () => ({ home }), migrate)
}

type Row = readonly [name: string, options: Partial<SkipOptions>, tenants: number, on: (play: Play) => Promise<void>]

const sites: readonly Row[] = [
  ['in the simulator', {}, isThorough ? 50 : 3, simulated],
  ['on SQLite', slow, isThorough ? 1_000 : 10, onSqlite],
  ...sample<Row>([
    ['on PostgreSQL', needsPostgres, isThorough ? 1_000 : 10, (play) => onPostgres(play, false)],
    ['behind a pooler', needsPooler, 10, (play) => onPostgres(play, true)],
  ]),
  ['on etcd', slowWithEtcd, isThorough ? 50 : 10, onEtcd],
]

for (const [name, options, tenants, on] of sites)
  describe(`queues ${name}`, options, () => {
    it('keep their order and limits across works, restarts, releases, a restore and a migration', async () => {
      for (let seed = 1; seed <= seeds; seed++) await on((site) => playQueueModel(site, seed, seed === 1 ? tenants : 3))
    })

    it('treat a held job like a queued one', async () => {
      for (let seed = 1; seed <= seeds; seed++)
        await on(async (site) => {
          const met = await playHeldJobs(site, seed)
          if (on === simulated) assert.deepEqual(met, heldJobActs)
        })
    })

    it('give a far worker its jobs beside a busy near one', async () => {
      for (const limits of [{ concurrency: 2 }, { perGroup: 50 }])
        await on((site) => playUnequalDistances(site, limits))
    })
  })
