/** The upgrade from the real earlier releases on every engine, and the expiry of the code that serves their members. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { after, afterEach, before, beforeEach, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { earlierReleases } from '../../../scripts/releases.ts'
import { sourceFiles } from '../../../scripts/source-files.ts'
import { isCommit } from '../../../scripts/test-imports.ts'
import { root } from '../../../scripts/tools.ts'
import { levels, oldestLevel, ownLevel } from '../../../src/base/version.ts'
import * as current from '../../../src/cardumen.ts'
import { connect } from '../../../src/client.ts'
import { placeOf, raiseFormat } from '../../../src/system/node/conversion/earlier-system.ts'
import { type Etcd, slowWithEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { canMount, smallDisk } from '../../engines/small-disk.ts'
import { furtherVariant, onlyIf, sample, type SkipOptions, slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { commitOf, extractSources } from '../../support/releases.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { Deployment } from './fixtures/deployment.ts'

it('each release has the next level, and this one the last', () => {
  const expected = Array.from({ length: ownLevel }, (_, index) => index + 1)
  assert.deepEqual(Object.values(levels), expected)
})

it('no fallback serves a level that has expired', () => {
  const expired = sourceFiles(root, ['src'], ['.ts', '.tsx']).flatMap(({ path, text }) =>
    [...text.matchAll(/Fallback for level (\d+).*/g)]
      .filter(([, level]) => Number(level) < oldestLevel)
      .map(([comment]) => `${path}: ${comment}`),
  )
  assert.deepEqual(expired, [])
})

const previous = earlierReleases()[0]?.version ?? assert.fail()
/** The last release of each earlier format. */
const lastOfFormats = [previous, '0.3.0']
const folders = new Map<string, string>()

/** All engines share a release's folder, because Node's compile cache goes by the path. */
function folderOf(version: string): string {
  const folder = folders.get(version) ?? extractSources(commitOf(version), temporaryFolder().path)
  folders.set(version, folder)
  return folder
}

for (const engine of ['SQLite', 'PostgreSQL', 'etcd'] as const) {
  const needs = { SQLite: slow, PostgreSQL: needsPostgres, etcd: slowWithEtcd }[engine]
  describe(
    `an upgrade on ${engine}`,
    needs.skip === false ? onlyIf(isCommit(commitOf('0.1.0')), 'in a whole clone') : needs,
    () => {
      const stack = new AsyncDisposableStack()
      let postgres: TestPostgres | undefined
      let etcd: Etcd | undefined
      const newAddress = (): string | undefined => postgres?.newSystem() ?? etcd?.access(randomUUID()).address
      before(async () => {
        postgres = engine === 'PostgreSQL' ? stack.use(await TestPostgres.start()) : undefined
      })
      // A restore turns on the authentication of the whole etcd.
      beforeEach(async () => {
        etcd = engine === 'etcd' ? await startEtcd() : undefined
      })
      afterEach(() => etcd?.close())
      after(() => stack.disposeAsync())

      /** The gate has a conversion on each engine, and each other feature on one. */
      const inGateOn = (chosen: typeof engine): Partial<SkipOptions> => (engine === chosen ? {} : furtherVariant)

      const first = { SQLite: '0.1.0', PostgreSQL: '0.2.0', etcd: '0.1.1' }[engine]
      const converted = earlierReleases().filter((each) => each.version >= first)
      // Each further release must be compiled, so only SQLite's sample has the oldest beside the newest.
      for (const { version } of sample(converted, engine === 'SQLite' ? 2 : 1))
        it(`from ${version} waits for the death of its member, keeps its jobs, and then refuses it`, async () => {
          await using deployment = new Deployment(newAddress())
          const old = await deployment.startMember(folderOf(version))
          await assert.rejects(deployment.join(), {
            code: 'release-mismatch',
            message: /member old \(pid.*Stop them all/,
          })
          const keys = version === '0.1.0' ? [] : await old.add(90)
          await old.kill()
          const [system] = await Promise.all([deployment.join(), deployment.join()])
          await deployment.assertJobsRun(system, keys)
          await assert.rejects(deployment.startMember(folderOf(version)), /state-newer/)
        })

      for (const version of sample(lastOfFormats)) {
        const inGate = inGateOn('SQLite')
        it(
          `from ${version} is not begun by the commands that only look, whether or not a member runs`,
          inGate,
          async () => {
            await using deployment = new Deployment(newAddress())
            const old = await deployment.startMember(folderOf(version))
            await old.add(3)
            await old.park()
            assert.match(await deployment.command(root, 'status'), /old .*earlier release[^]*not converted/)
            assert.match(await deployment.command(root, 'work', 'check'), /Checked 4 runs.*nothing would stop/)
            await deployment.command(root, 'backup', 'live.db')
            await old.kill()
            assert.match(await deployment.command(root, 'doctor'), /warn +engine: [^]*earlier\s+release/)
            await deployment.command(root, 'down')
            if (engine === 'SQLite') await assert.rejects(deployment.command(root, 'status'), /up --as-before/)
            deployment.renameSteps()
            await assert.rejects(deployment.command(root, 'work', 'check'), { stdout: /1 would stop/ })
            assert.match(await deployment.command(folderOf(version), 'work', 'runs'), /parked/)
          },
        )

        it(`from ${version} can be taken back with the backup from before it`, inGateOn('PostgreSQL'), async () => {
          await using deployment = new Deployment(postgres?.newSystem())
          const earlier = (...words: string[]): Promise<string> => deployment.command(folderOf(version), ...words)
          const enrolment = ['--address', '127.0.0.1', '--password-file', 'password']
          writeFileSync(`${deployment.folder}/password`, 'of root')
          if (etcd !== undefined) await earlier('init', '--engine', `${newAddress()}`, ...enrolment)
          const old = await deployment.startMember(folderOf(version))
          const keys = await old.add(5)
          await old.close()
          if (etcd !== undefined) await earlier('down')
          await deployment.command(root, 'backup', 'before.db')
          const system = await deployment.join()
          await deployment.assertJobsRun(system, keys)
          await system.close()

          await deployment.command(root, 'backup', 'after.db')
          await postgres?.sql(`alter schema ${deployment.schema} rename to ${deployment.schema}_converted`)
          if (etcd !== undefined) await earlier('host', 'leave', '--force')
          const target = etcd === undefined ? [] : ['--engine', `${newAddress()}`, ...enrolment]
          await assert.rejects(earlier('restore', 'after.db', ...target), /state-newer/)
          await earlier('restore', 'before.db', ...target)
          const listed = await earlier('work', 'runs', '--json')
          if (etcd !== undefined) await earlier('down')
          assert.deepEqual(
            keys.filter((key) => !listed.includes(key)),
            [],
          )
        })

        const treatsFrozen =
          engine === 'SQLite' ? 'waits for a frozen member' : 'refuses a member that was frozen meanwhile'
        it(`from ${version} ${treatsFrozen}`, inGateOn('PostgreSQL'), async () => {
          await using deployment = new Deployment(newAddress())
          const old = await deployment.startMember(folderOf(version))
          const keys = await old.add(2)
          await old.freeze()
          if (engine === 'SQLite') await assert.rejects(deployment.join(), { message: /member old/ })
          else await deployment.join()
          old.signal('SIGCONT')
          if (engine === 'SQLite') await old.kill()
          else await assert.rejects(old.add(1))
          const system = await deployment.join()
          await deployment.assertJobsRun(system, keys)
          assert.equal((await Array.fromAsync(system.runs.list())).length, keys.length)
        })

        it(`from ${version} may be a restore of its backup over its state`, inGate, async () => {
          await using deployment = new Deployment(newAddress())
          const old = await deployment.startMember(folderOf(version))
          const keys = await old.add(3)
          await deployment.command(folderOf(version), 'backup', 'before.db')
          await old.close()
          const lines = [(await deployment.outputOf(root, ['restore', 'before.db'])).stderr]
          const log = (line: string): number => lines.push(line)
          await deployment.assertJobsRun(await deployment.join({ logger: { warn: log, error: log } }), keys)
          assert.equal(lines.filter((line) => line.includes('Converting the system')).length, 1)
          await assert.rejects(deployment.startMember(folderOf(version)), /state-newer/)
        })

        it(
          `from ${version} by a thin client waits for the members, and then refuses the earlier client`,
          onlyIf(engine === 'PostgreSQL', 'on PostgreSQL'),
          async () => {
            const options = { engine: `${newAddress()}` }
            await using deployment = new Deployment(options.engine)
            const old = await deployment.startMember(folderOf(version))
            const entry = pathToFileURL(`${folderOf(version)}/src/client.ts`).href
            await using earlier = ((await import(entry)) as { connect: typeof connect }).connect(options)
            await using client = connect(options)
            const start = (by: typeof client) => by.import<{ job(): void }>(`${deployment.folder}/jobs.mjs`).job.start()
            const { key } = await start(earlier)
            await assert.rejects(start(client), { code: 'release-mismatch' })
            await old.close()
            assert.equal((await client.runs.get(key).describe()).key, key)
            await assert.rejects(start(earlier), /converted for a newer release|has format 3/)
            assert.equal((await Array.fromAsync(client.runs.list())).length, 1)
          },
        )
      }

      for (const version of lastOfFormats)
        it(
          `from ${version} that finds the disk full continues when there is room`,
          onlyIf(engine === 'SQLite' && canMount(), 'on a disk of its own'),
          async () => {
            using disk = smallDisk(64)
            await using deployment = new Deployment(undefined, disk.path)
            const old = await deployment.startMember(folderOf(version))
            const keys = await old.add(50)
            await old.close()
            for (const _ of ['before the format is raised', 'afterwards']) {
              disk.fill()
              await assert.rejects(deployment.join(), { code: 'disk-full' })
              disk.free()
              await raiseFormat(placeOf({ home: `${disk.path}/.cardumen` }))
            }
            await deployment.assertJobsRun(await deployment.join(), keys)
          },
        )

      for (const version of [previous, '0.2.1'])
        it(
          `from ${version} may follow a migration to SQLite`,
          engine === 'SQLite' ? onlyIf(false, 'from a server') : furtherVariant,
          async () => {
            await using deployment = new Deployment(newAddress())
            const old = await deployment.startMember(folderOf(version))
            const keys = await old.add(50)
            await old.close()
            await deployment.command(root, 'migrate', '--to', 'sqlite')
            await deployment.assertJobsRun(await deployment.join({ engine: 'sqlite' }), keys)
          },
        )
    },
  )
}

it(
  'a run that 0.4.0 has retried after a cancellation with descendants can start children again',
  isCommit(commitOf('0.4.0')) ? furtherVariant : onlyIf(false, 'in a whole clone'),
  async () => {
    const { path: home } = temporaryFolder()
    const load = async (version: string) =>
      (await import(pathToFileURL(`${folderOf(version)}/src/cardumen.ts`).href)) as typeof current
    const workOf = ({ defineWork, step }: typeof current) =>
      defineWork('shop', {
        order: () => 'ordered',
        async spawn(): Promise<void> {
          await step.receive('go', z.boolean())
          await step.with({ key: 'child' }).start('child', defineWork<{ order(): string }>('shop').order)
        },
      })
    {
      const sealing = await load('0.5.0')
      const work = workOf(sealing)
      await using system = await sealing.join({ home })
      await system.serve(work)
      const run = await system.open(work).spawn.with({ key: 'parent' }).start()
      await until(async () => (await run.describe()).state === 'waiting')
      await run.cancel({ descendants: true })
      await assert.rejects(run.result(), { code: 'cancelled' })
    }
    {
      await using system = await (await load('0.4.0')).join({ home })
      assert.equal(await system.runs.get('parent').retry(), true)
    }
    await using system = await current.join({ home, logger: { warn: () => undefined, error: console.error } })
    await system.serve(workOf(current))
    await system.runs.get('parent').send('go', true)
    await system.runs.get('parent').result()
    assert.equal(await system.runs.get('child').result(), 'ordered')
  },
)
