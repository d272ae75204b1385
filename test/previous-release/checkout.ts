/** Takes a release out of git's history, packs it with its own scripts, and installs packages as users do. */
import { execFile } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Release } from '../../scripts/releases.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { isCommit } from '../../scripts/test-imports.ts'
import { root } from '../../scripts/tools.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const execute = promisify(execFile)

export async function checkOut({ version, commit }: Release, folder: string): Promise<void> {
  if (!isCommit(commit))
    throw new Error(
      `Release ${version} is built from commit ${commit}, which this checkout lacks. In a shallow clone, run "git fetch --unshallow".`,
    )
  using temporary = temporaryFolder()
  const archive = join(temporary.path, 'release.tar')
  await execute('git', ['archive', '--output', archive, commit], { cwd: root })
  await execute('tar', ['-xf', archive, '-C', folder])
}

/** Resolves to the path of the tarball, which is kept in build/ for the next run. */
export async function packRelease(release: Release): Promise<string> {
  const tarball = join(root, 'build', 'releases', `${release.commit}.tgz`)
  if (existsSync(tarball)) return tarball
  using checkout = temporaryFolder()
  await checkOut(release, checkout.path)
  const printed = await runNpm(checkout.path, ['run', '--silent', 'package'])
  mkdirSync(dirname(tarball), { recursive: true })
  copyFileSync(printed.trim(), `${tarball}.partial`)
  renameSync(`${tarball}.partial`, tarball)
  return tarball
}

export async function install(project: string, ...packages: readonly string[]): Promise<void> {
  const options = ['--ignore-scripts', '--include=dev', '--prefer-offline', '--no-audit', '--no-fund']
  await runNpm(project, ['install', ...options, ...packages])
}
