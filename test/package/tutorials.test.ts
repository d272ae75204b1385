/** `cardumen new` from the packed package, and the tutorials that begin with it, followed as they are printed. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it, type TestContext } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { cardumenVersion } from '../../src/base/version.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { ComposeStandIn } from './fixtures/compose-stand-in.ts'
import { Reader } from './fixtures/reader.ts'

/** Node does not pass a suite's limit on to its tests. */
const patient = { timeout: 900_000 }
const skip = slow.skip || onlyIf(process.platform !== 'win32', 'with a Unix shell').skip

describe('a reader with the packed package', { skip }, () => {
  /** Here `npx cardumen` finds the package, as it will in the registry. */
  const installed = temporaryFolder().path
  /** Outside of that, so that a container finds no package that its image lacks. */
  const containers = temporaryFolder().path

  before(async () => {
    writeFileSync(join(installed, 'package.json'), '{}')
    await runNpm(installed, ['install', '--no-audit', '--no-fund', '--prefer-offline', await makePackage()])
  }, patient)

  // Removing thousands of files one by one, at exit, can take a minute.
  after(() => Promise.all([installed, containers].map((each) => rm(each, { recursive: true, maxRetries: 3 }))), patient)

  function newReader(test: TestContext): Reader {
    const reader = new Reader(installed)
    test.after(() => reader.close())
    return reader
  }

  it('gets a project that names the version, if the command came from a registry', patient, async (test) => {
    const manifest = join(installed, 'package.json')
    const original = readFileSync(manifest)
    test.after(() => writeFileSync(manifest, original))
    writeFileSync(manifest, JSON.stringify({ dependencies: { cardumen: `^${cardumenVersion}` } }))
    await newReader(test).run('node_modules/.bin/cardumen new app')
    assert.ok(readFileSync(join(installed, 'app/package.json'), 'utf8').includes(`"cardumen": "^${cardumenVersion}"`))
    assert.match(readFileSync(join(installed, 'app/package.json'), 'utf8'), /"node": ">=26"/)
    assert.ok(!existsSync(join(installed, `app/cardumen-${cardumenVersion}.tgz`)))
  })

  describe('of the tutorials', { concurrency: true }, () => {
    it('follows first-workflow.md, and the script "dev" restarts after an edit', patient, async (test) => {
      const reader = newReader(test)
      await reader.follow('docs/tutorials/first-workflow.md')
      assert.ok(existsSync(join(reader.folder, 'node_modules/cardumen/docs/README.md')))

      const dev = reader.start(['npm', 'run', 'dev', '--', 'order-2'])
      await dev.printed(/started order-2/)
      await reader.run('node approve.ts order-2')
      await dev.printed(/Shipped the book with receipt order-2\/charge[^]*Completed running/)
      await reader.run('echo >> orders.ts')
      await dev.printed(/found order-2/)
    })

    it('follows web-application.md, whose test finds an error of types', patient, async (test) => {
      const reader = newReader(test)
      await reader.follow('docs/tutorials/web-application.md')
      const misplaced = "(await join()).open(defineWork('w', { f: (id: number) => id })).f.start(1, { key: 'k' })"
      writeFileSync(
        join(reader.folder, 'guess.ts'),
        `import { defineWork, join } from 'cardumen'\nawait ${misplaced}\n`,
      )
      const tested = reader.start(['npm', 'test'])
      assert.notEqual(await tested.ended, 0)
      assert.match(tested.output, /guess\.ts.*fn\.with\(\{ key \}\)/)
    })

    it('follows three-containers.md, with processes for containers', { ...patient, ...needsPostgres }, async (test) => {
      const reader = newReader(test)
      await using postgres = await TestPostgres.start()
      const compose = new ComposeStandIn(reader, postgres, containers)
      reader.compose = (args) => compose.run(args)
      await reader.follow('docs/tutorials/three-containers.md')
    })
  })
})
