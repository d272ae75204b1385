/** A run store passes through every engine, by migration and by backup. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { root } from '../../../scripts/tools.ts'
import { hostOf, openEngine } from '../../../src/system/node/joining/open-engine.ts'
import { stateFolderOf } from '../../../src/core/node/local/state-folder.ts'
import type { Engine } from '../../../src/platform/engine.ts'
import { runOf } from '../../../src/work/runs/state/rows.ts'
import { slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { offerOfAll, readyJob } from '../../engines/fixtures/ready-job.ts'
import { Deployment } from '../../core/members/fixtures/deployment.ts'
import { isThorough } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'

/** The parts of either number fill more than a page of each engine. */
const jobs = isThorough ? 300 : 70
const keys = ['a\0b', '"ñ"/1', 'x'.repeat(3_000), ...Array.from({ length: jobs }, (_, index) => `job-${index}`)]
const parts = [
  { name: 'journal/00000000', value: Uint8Array.of(1) },
  { name: 'of a later release', value: Uint8Array.of(2) },
  { name: 'shared/steps', value: Uint8Array.of(3) },
  { name: 'sent/', value: new Uint8Array(0) },
]

async function open({ folder: project }: Deployment, engine = ''): Promise<Engine> {
  const folder = stateFolderOf({ home: `${project}/.cardumen`, engine })
  return await openEngine(folder, await hostOf(folder), { engine })
}

/** Two jobs are claimed, which uses up the rate of their group. */
async function fill(engine: Engine): Promise<void> {
  await engine.put('worker', new Uint8Array(0))
  await engine.runs.changeQueue('q', { kind: 'limit', limits: { concurrency: 9, keepSlot: true } })
  const limits = { concurrency: Infinity, rate: { calls: 2, perMs: 3_600_000 } }
  await engine.runs.changeQueue('q', { kind: 'limit-group', group: 'acme', limits })
  await engine.runs.changeQueue('paused', { kind: 'pause', untilMs: Infinity })
  await Promise.all(
    keys.map((key) => engine.transact({ then: [], runs: [{ key, ifVersion: 0, put: readyJob, parts }] })),
  )
  assert.equal((await engine.runs.claim(offerOfAll('worker'))).runs.length, 2)
}

async function contentsOf({ runs }: Engine): Promise<unknown> {
  const stored = await Promise.all(keys.map((key) => runs.parts(key, { prefix: '', partsMax: 9 })))
  return {
    rows: (await runs.read(keys)).map((entry) => runOf(entry).row),
    parts: stored.flat().map(({ name, value }) => [name, ...value]),
    queues: await runs.queues(['q', 'paused']),
  }
}

it('runs, parts, limits and rates survive every move, and versions only grow', {
  skip: slowWithEtcd.skip || needsPostgres.skip,
}, async () => {
  await using postgres = await TestPostgres.start()
  await using etcd = await startEtcd()
  await using deployment = new Deployment(undefined)
  const source = await open(deployment)
  await fill(source)
  const expected = await contentsOf(source)
  let latest = await source.runs.latestVersion()
  await source.close()
  const assertAfter = async (address: string | undefined, ...command: readonly string[]): Promise<void> => {
    await deployment.command(root, ...command)
    await using engine = await open(deployment, address)
    assert.deepEqual(await contentsOf(engine), expected)
    assert.deepEqual((await engine.runs.claim(offerOfAll('worker'))).runs, [])
    assert.ok(
      (await engine.runs.read(keys)).every(({ version }) => version > latest),
      command[0],
    )
    latest = await engine.runs.latestVersion()
  }
  const { url } = postgres
  await deployment.command(root, 'backup', 'sqlite.db')
  await assertAfter(url, 'migrate', '--to', url)
  await deployment.command(root, 'backup', 'postgres.db', '--engine', url)
  await assertAfter(url, 'restore', 'sqlite.db', '--engine', url)
  await assertAfter(undefined, 'migrate', '--from', url, '--to', etcd.access('shop').address, '--address', '127.0.0.1')
  await deployment.command(root, 'backup', 'etcd.db')
  await assertAfter(undefined, 'restore', 'postgres.db')
  await assertAfter(undefined, 'migrate', '--to', 'sqlite')
  await assertAfter(undefined, 'restore', 'etcd.db')
})
