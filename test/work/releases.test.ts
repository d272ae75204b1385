/** Two releases of a work serve at the same time, each in a member of its own. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { defineWork, join, type RunHandle, step, type System } from '../../src/cardumen.ts'
import { versionsInUse } from '../../src/work/runs/read/inspect.ts'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

interface Functions {
  order(): Promise<string>
  legacy(): Promise<string>
  refund(): Promise<string>
}
const shop = defineWork<Functions>('shop')

class Deployment extends AsyncDisposableStack {
  readonly home = this.use(temporaryFolder()).path

  async member(release?: string): Promise<System> {
    return this.use(await join({ home: this.home, release }))
  }

  /** Each function waits for a message, and answers with its release. */
  async serve(release: string, names: readonly (keyof Functions)[], queues?: string[]): Promise<System> {
    const system = await this.member(release)
    const answer = (): Promise<string> => step.receive('go', z.boolean()).then(() => release)
    await system.serve(defineWork('shop', Object.fromEntries(names.map((name) => [name, answer]))), { queues })
    return system
  }
}

async function finish(run: RunHandle): Promise<unknown> {
  await run.send('go', true)
  return await run.result()
}

const untilWaiting = (run: RunHandle): Promise<unknown> =>
  until(async () => (await run.describe()).state === 'waiting', `${run.key} to wait`)

it('runs go to the highest release that has their function, whichever joined last', async () => {
  await using deployment = new Deployment()
  await deployment.serve('1.10', ['order', 'refund'])
  const old = await deployment.serve('1.9', ['order', 'legacy'])
  const answers = []
  for (const queue of [undefined, '/queues/shop'])
    for (const name of ['order', 'refund', 'legacy'] as const)
      answers.push(await finish(await old.open(shop)[name].with({ queue }).start()))
  assert.deepEqual(answers, ['1.10', '1.10', '1.9', '1.10', '1.10', '1.9'])

  const run = await old.open(shop).legacy.start()
  await untilWaiting(run)
  const { member } = old.internals
  const { workers } = old.internals.work
  assert.partialDeepStrictEqual(await versionsInUse(member.engine, workers, () => undefined), [
    { release: '1.10', isCurrent: true, runs: 0 },
    { release: '1.9', isCurrent: false, members: [old.name], neededBy: [run.key] },
  ])
})

it(
  'after a rollback, a run that does not fit waits, says so, and continues with the next deployment',
  slow,
  async () => {
    await using deployment = new Deployment()
    const old = await deployment.serve('a', ['order'])
    const fresh = await deployment.serve('b', ['order', 'refund'])
    const runs = [await fresh.open(shop).order.start(), await fresh.open(shop).refund.start()]
    await Promise.all(runs.map(untilWaiting))
    await fresh.close()
    const [order, refund] = runs.map(({ key }) => old.runs.get(key)) as [RunHandle, RunHandle]
    assert.equal(await finish(order), 'a')
    const result = finish(refund)
    await until(
      async () => /Only older code than release b.*refund/.test((await refund.describe()).problem ?? ''),
      'its problem',
    )
    await deployment.serve('c', ['refund'])
    assert.equal(await result, 'c')
  },
)

it('a worker keeps its queue while workers of other queues have a newer release', slow, async () => {
  await using deployment = new Deployment()
  const mails = await deployment.serve('1', ['order'], ['/queues/mails'])
  await deployment.serve('2', ['order'], ['/queues/reports'])
  assert.equal(await finish(await mails.open(shop).order.with({ queue: '/queues/mails' }).start()), '1')
})

it('a program executes the runs of a module that the daemon cannot load', slow, async () => {
  await using deployment = new Deployment()
  const file = joinPath(deployment.home, 'needs-secret.mjs')
  writeFileSync(
    file,
    `import { workerData } from 'node:worker_threads'
if (workerData.owner.name === 'daemon') throw new SyntaxError('no loader')
export const who = () => workerData.owner.name`,
  )
  await deployment.use(await join({ home: deployment.home, name: 'daemon' })).offerRun({ threads: 1 })
  const program = await deployment.member()
  const run = await program.import<{ who(): string }>(pathToFileURL(file)).who.start()
  assert.equal(await run.result(), program.name)
})

it('a run that a syntax error has stopped continues when the module is mended', slow, async () => {
  await using deployment = new Deployment()
  const file = joinPath(deployment.home, 'saved.mjs')
  writeFileSync(file, 'export const who = ')
  const before = await deployment.member()
  const run = await before.import<{ who(): string }>(pathToFileURL(file)).who.start()
  await assert.rejects(run.result(), { code: 'run-stopped' })
  await before.close()
  writeFileSync(file, "export const who = () => 'mended'")
  const after = await deployment.member()
  after.import(pathToFileURL(file))
  await until(async () => (await after.runs.get(run.key).describe()).state === 'done', 'the run to continue')
})

it('a daemon returns to the files of the older program when the newer has ended', slow, async () => {
  await using deployment = new Deployment()
  const daemon = await deployment.member()
  await daemon.offerRun({ threads: 1 })
  const deploy = async (release: string): Promise<System> => {
    const folder = joinPath(deployment.home, release)
    mkdirSync(folder)
    writeFileSync(joinPath(folder, 'package.json'), '{ "name": "shop" }')
    writeFileSync(joinPath(folder, 'flows.mjs'), `export const who = () => '${release}'`)
    const program = await deployment.member(release)
    const run = await program.import<{ who(): string }>(pathToFileURL(joinPath(folder, 'flows.mjs'))).who.start()
    assert.equal(await run.result(), release)
    return program
  }
  const { member } = daemon.internals
  const { workers } = daemon.internals.work
  const untilDaemonHas = (wanted: string): Promise<unknown> =>
    until(async () => {
      const versions = await versionsInUse(member.engine, workers, () => undefined)
      return versions.some(({ release, members }) => release === wanted && members.includes(daemon.name))
    }, `the daemon to have release ${wanted}`)
  await deploy('1')
  const newer = await deploy('2')
  await untilDaemonHas('2')
  await newer.close()
  await untilDaemonHas('1')
})

it('a schedule says so if a rollback has removed its function', slow, async () => {
  await using deployment = new Deployment()
  const old = await deployment.serve('1', ['order'])
  const fresh = await deployment.serve('2', ['refund'])
  await fresh.schedule('/schedules/refunds', '* * * * * *', fresh.open(shop).refund)
  await fresh.close()
  const schedule = old.schedules.get('/schedules/refunds')
  await until(
    async () => /last run .* Only older code than release 2 .*refund/.test((await schedule.describe()).problem ?? ''),
    'its problem',
  )
})

it('files that no program has announced yet do not count as a rollback', slow, async () => {
  await using deployment = new Deployment()
  const file = joinPath(deployment.home, 'edited.mjs')
  writeFileSync(file, 'export const who = () => 1')
  const daemon = await deployment.member()
  const program = await deployment.member()
  await daemon.offerRun({ threads: 1 })
  const queue = program.queue('/queues/edits')
  await queue.pause()
  const { key } = await program
    .import<{ who(): number }>(pathToFileURL(file))
    .who.with({ queue: '/queues/edits' })
    .start()
  await program.close()
  writeFileSync(file, 'export const other = () => 1')
  await daemon.queue('/queues/edits').resume()
  await assert.rejects(daemon.runs.get(key).result({ timeoutMs: 20_000 }), { code: 'run-stopped' })
})
