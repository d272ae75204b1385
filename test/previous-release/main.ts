/**
 * Checks this checkout's package against the real previous release: `npm run test:previous-release -- [--package=TARBALL] [WORD...]`.
 *
 * Words select the checks that have one of them in their name: `application`, `mounts` or `SQLite`. `--package` checks another
 * tarball. With the previous release's own, from build/releases, it shows whether a failure is a difference at all.
 */
import { resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { makePackage } from '../../scripts/package.ts'
import { earlierReleases, releasesPage } from '../../scripts/releases.ts'
import { messageOf } from '../../src/base/thrown.ts'
import { packRelease } from './checkout.ts'
import { runUpgrades } from './run-upgrades.ts'

async function check(): Promise<readonly string[]> {
  const { values, positionals: words } = parseArgs({ options: { package: { type: 'string' } }, allowPositionals: true })
  const isSelected = (name: string): boolean => words.length === 0 || words.some((word) => name.includes(word))
  const [release] = earlierReleases()
  if (release === undefined) throw new Error(`${releasesPage} lists no release with a commit.`)
  console.log(`The previous release is ${release.version}.`)
  const previous = await packRelease(release)
  const current = values.package === undefined ? await makePackage() : resolve(values.package)
  const outcomes = await runUpgrades({ previous, current }, isSelected)
  if (outcomes.length === 0) throw new Error(`No check has ${words.join(' or ')} in its name.`)
  const found = outcomes.flatMap(({ file, test, failure }) =>
    failure === undefined ? [] : `${test} (${file})\n${failure}`,
  )
  console.log(`${outcomes.length - found.length} passed, ${found.length} failed`)
  return found
}

const failures = await check().catch((error: unknown) => [messageOf(error)])
for (const failure of failures) console.log(`✖ ${failure.replaceAll('\n', '\n    ')}`)
process.exitCode = failures.length === 0 ? 0 : 1
