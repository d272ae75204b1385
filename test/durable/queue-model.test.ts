/** The model of queues on every store. SEEDS=100 plays that many fleets on each. */
import process from 'node:process'
import { describe, it } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { isThorough, type SkipOptions, slow } from '../support/effort.ts'
import { needsPooler, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { membersMax, playQueueModel, playUnequalDistances, type Site } from './fixtures/queue-model.ts'

type Play = (site: Site) => Promise<void>

const seeds = Number(process.env['SEEDS'] ?? 1)

function simulated(play: Play): Promise<void> {
  return playOnHosts(
    async (world) => {
      const unused = [...world.names]
      await play({
        async join(release) {
          const name = unused.shift() as string
          world.system(name).internals.versions.release = release
          return (act) => world.on(name, act)
        },
        until: (holds, what) => world.until(holds, { withinMs: 120_000, what }),
      })
    },
    { members: membersMax, hosts: 1, sites: 1 },
  )
}

async function inThisProcess(play: Play, optionsOf: (isFar: boolean) => Parameters<typeof join>[0]): Promise<void> {
  await using members = new AsyncDisposableStack()
  await play({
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
  await inThisProcess(play, () => ({ home }))
}

async function onPostgres(play: Play, hasPooler: boolean): Promise<void> {
  await using server = await TestPostgres.start()
  const port = hasPooler ? await server.pooler() : server.port
  using proxy = await PostgresProxy.start(port)
  proxy.delayMs = 20
  const near = server.newSystem(port)
  const far = near.replace(`:${port}/`, `:${proxy.port}/`)
  using folder = temporaryFolder()
  const home = folder.path
  await inThisProcess(play, (isFar) => ({ home, engine: isFar ? far : near }))
}

async function onEtcd(play: Play): Promise<void> {
  await using machines = new Machines()
  const { home } = await machines.init()
  await inThisProcess(play, () => ({ home }))
}

const sites: readonly (readonly [
  name: string,
  options: Partial<SkipOptions>,
  tenants: number,
  on: (play: Play) => Promise<void>,
])[] = [
  ['in the simulator', {}, isThorough ? 50 : 3, simulated],
  ['on SQLite', slow, 1_000, onSqlite],
  ['on PostgreSQL', needsPostgres, 1_000, (play) => onPostgres(play, false)],
  ['behind a pooler', needsPooler, 10, (play) => onPostgres(play, true)],
  ['on etcd', slowWithEtcd, 50, onEtcd],
]

for (const [name, options, tenants, on] of sites)
  describe(`queues ${name}`, options, () => {
    it('keep their order and limits across works, restarts and releases', async () => {
      for (let seed = 1; seed <= seeds; seed++) await on((site) => playQueueModel(site, seed, seed === 1 ? tenants : 3))
    })

    it('give a far worker its jobs beside a busy near one', async () => {
      for (const limits of [{ concurrency: 2 }, { perGroup: 50 }])
        await on((site) => playUnequalDistances(site, limits))
    })
  })
