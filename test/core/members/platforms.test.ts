/** Emulations of what hosting platforms do to a worker: docs/guides/operations/platforms.md. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Surveyor } from '../../../src/admin/problems/problem-survey.ts'
import { defineWork, join } from '../../../src/cardumen.ts'
import { leaveWhenDrained } from '../../../src/system/node/daemons/draining.ts'
import { localHostOf } from '../../../src/system/node/daemons/local-host.ts'
import { markDrained, removeMarkUntilRestart } from '../../../src/core/members/drained-hosts.ts'
import { slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'

type Jobs = typeof import('./fixtures/platform-jobs.ts')
const jobsUrl = new URL('./fixtures/platform-jobs.ts', import.meta.url)
const worker = fileURLToPath(new URL('./fixtures/platform-worker.ts', import.meta.url))
const command = fileURLToPath(new URL('../../../src/cli/main.ts', import.meta.url))

describe('a worker on a platform', slow, () => {
  for (const [title, signals, graceMs, state] of [
    ['finishes its step after a second SIGTERM', '2', '60000', 'done'],
    ['gives back a run that outlasts its grace', '3', '2000', undefined],
  ] as const)
    it(title, async () => {
      using folder = temporaryFolder()
      const env = { ...process.env, CARDUMEN_GRACE_MS: graceMs }
      const child = spawn(process.execPath, [worker, folder.path, signals], { env })
      const exited = once(child, 'exit')
      for (let count = 0; count < 2; count++) {
        await once(child.stdout, 'data')
        child.kill('SIGTERM')
      }
      assert.deepEqual(await exited, [0, null])
      await using system = await join({ home: folder.path })
      assert.equal((await system.runs.get('run').describe()).steps[0]?.state, state)
      await system.serve(defineWork('platform', { main() {} }))
      await system.runs.get('run').result()
    })

  it('leaves its backlog after one Ctrl-C under npm, but executes the runs that a request awaits', () => {
    using folder = temporaryFolder()
    const server = fileURLToPath(new URL('./fixtures/stopping-server.ts', import.meta.url))
    const env = { ...process.env, CARDUMEN_GRACE_MS: '60000' }
    const { stdout, stderr, status } = spawnSync(process.execPath, [server, folder.path], { env, encoding: 'utf8' })
    assert.deepEqual([stdout, status], ['charged 0\ndirect\nqueued\n', 0], stderr)
  })

  it('claims no backlog while a kept service holds up the stop of its host', needsPostgres, async (test) => {
    using folder = temporaryFolder()
    await using server = await TestPostgres.start()
    await using system = await join({ home: folder.path, engine: server.newSystem() })
    const { mock } = test.mock.method(system.services, 'list', () =>
      Promise.resolve([{ copies: [{ daemon: system.name }] }]),
    )
    const sent: string[] = []
    const mail = defineWork('mail', { send: (text: string) => sent.push(text) })
    const send = (text: string) =>
      system
        .open(mail)
        .send.with({ queue: system.queue(`/queues/${text}`) })
        .start(text)
    await system.serve(mail)
    await leaveWhenDrained(system, () => undefined)
    const { engine } = system.internals.member
    const { name } = await localHostOf(system.stateFolder)
    await markDrained(engine, name, { untilRestart: true })
    await until(() => mock.callCount() > 0, 'the drain waits for the service')
    await send('backlog')
    await (await send('awaited')).result()
    assert.deepEqual(sent, ['awaited'])
    await removeMarkUntilRestart(engine, name)
    await until(() => sent.includes('backlog'), 'the backlog is claimed again')
  })

  it('ends the thread of a leaking job before its container is full', async (test) => {
    using folder = temporaryFolder()
    const limitBytes = process.memoryUsage.rss() + 400 * 2 ** 20
    test.mock.method(process, 'constrainedMemory', () => limitBytes)
    await using system = await join({ home: folder.path })
    await system.offerRun({ threads: 1 })
    await assert.rejects(system.import<Jobs>(jobsUrl).leak(), /its container of \d+ MB was nearly full/)
  })

  it('is missed by the list of problems before its work is due', async () => {
    using folder = temporaryFolder()
    await using system = await join({ home: folder.path })
    const { send } = system.open(defineWork<{ send(): void }>('mail'))
    await send.with({ delayMs: 3_600_000 }).start()
    await system.schedule('/schedules/yearly', '0 0 1 1 *', send)
    await using surveyor = new Surveyor(system.stateFolder, system)
    const { problems } = await surveyor.survey(undefined, Date.now() + 20_000)
    assert.deepEqual(
      problems.map(({ kind }) => kind),
      ['runs-stuck', 'schedule-unserved'],
    )
    await using dueOnly = new Surveyor(system.stateFolder, system, { isDueOnly: true })
    assert.deepEqual((await dueOnly.survey(undefined, Date.now() + 20_000)).problems, [])
    assert.partialDeepStrictEqual((await dueOnly.survey(undefined, Date.now() + 7_200_000)).problems, [
      { kind: 'runs-stuck' },
    ])
  })

  it('is the owner of a queue that it serves, also while that keeps no job', async () => {
    using folder = temporaryFolder()
    await using system = await join({ home: folder.path, name: 'worker' })
    const [served, other] = [system.queue('/queues/served'), system.queue('/queues/other')]
    await system.serve(defineWork('mail', { send() {} }), { queues: ['/queues/served'] })
    assert.deepEqual([(await served.describe()).owner, (await other.describe()).owner], ['worker', undefined])
  })

  it('shares its connections with its threads', needsPostgres, async () => {
    using folder = temporaryFolder()
    await using server = await TestPostgres.start()
    await using system = await join({ home: folder.path, engine: server.newSystem() })
    await system.offerRun({ threads: 3 })
    const { store } = system.import<Jobs>(jobsUrl)
    assert.deepEqual(await Promise.all([0, 1, 2].map((id) => store(id, 3))), [200_000, 200_000, 200_000])
    assert.ok(system.members().length > 1)
    assert.ok((await server.sql("select from pg_stat_activity where application_name like 'cardumen %'")).length <= 5)
  })

  it('has its database checked by doctor without a writable folder', needsPostgres, async () => {
    using folder = temporaryFolder()
    await using server = await TestPostgres.start()
    writeFileSync(`${folder.path}/file`, '')
    const env = { ...process.env, CARDUMEN_ENGINE: server.newSystem(), CARDUMEN_HOME: `${folder.path}/file/home` }
    await using _ = await join({ home: folder.path, engine: env.CARDUMEN_ENGINE })
    const { stdout } = spawnSync(process.execPath, [command, 'doctor'], { env, encoding: 'utf8' })
    assert.match(stdout, /ok +postgres[^]+ok +clock offset[^]+ok +durable work/)
    assert.doesNotMatch(stdout, /^fail/m)
  })
})
