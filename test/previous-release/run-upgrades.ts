/** Installs both releases, and runs each kind of upgrade on each engine. */
import { chmodSync, cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../src/base/thrown.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { install } from './checkout.ts'
import { upgradeHosts } from './host-upgrade.ts'
import { type Release, releases } from './host.ts'
import { continueRuns } from './run-states.ts'
import { upgradeApplication } from './upgrade.ts'

interface Outcome {
  readonly file: string
  readonly test: string
  /** Unset if the check has passed. */
  readonly failure?: string
}

const kinds = [
  { name: 'an upgrade of runs in each state', file: 'test/previous-release/run-states.ts', run: continueRuns },
  { name: 'an upgrade of an application', file: 'test/previous-release/upgrade.ts', run: upgradeApplication },
  { name: 'an upgrade of mounts and sweeps', file: 'test/previous-release/host-upgrade.ts', run: upgradeHosts },
]
const engines = ['SQLite', 'PostgreSQL'] as const

export async function runUpgrades(
  tarballs: Readonly<Record<Release, string>>,
  isSelected: (name: string) => boolean,
): Promise<readonly Outcome[]> {
  const checks = kinds
    .flatMap((kind) => engines.map((engine) => ({ ...kind, engine, test: `${kind.name} on ${engine}` })))
    .filter(({ test }) => isSelected(test))
  if (checks.length === 0) return []
  using installed = temporaryFolder()
  // Hosts run as another user.
  chmodSync(installed.path, 0o755)
  await Promise.all(releases.map((release) => deploy(tarballs[release], join(installed.path, release))))
  const outcomes: Outcome[] = []
  for (const { file, test, engine, run } of checks)
    try {
      console.log(`${test}: ${await run(installed.path, engine)}`)
      outcomes.push({ file, test })
    } catch (error) {
      outcomes.push({ file, test, failure: messageOf(error) })
    }
  return outcomes
}

async function deploy(tarball: string, project: string): Promise<void> {
  for (const path of ['fixtures', 'ledger.ts'])
    cpSync(join(import.meta.dirname, path), join(project, path), { recursive: true })
  writeFileSync(join(project, 'package.json'), '{ "name": "shop", "type": "module", "private": true }\n')
  await install(project, tarball, 'zod@4')
}
