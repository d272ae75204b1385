/** The sources of earlier releases, from the history of this clone. They run with today's packages. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { earlierReleases } from '../../scripts/releases.ts'
import { root } from '../../scripts/tools.ts'

export function commitOf(version: string): string {
  return (
    earlierReleases().find((each) => each.version === version)?.commit ?? assert.fail(`${version} is not released.`)
  )
}

export function previousCommit(): string {
  return earlierReleases()[0]?.commit ?? assert.fail('Nothing is released.')
}

/** Returns the new folder in `parent` that has the commit's `src`, or these parts of it. */
export function extractSources(commit: string, parent: string, parts: readonly string[] = ['src']): string {
  const folder = join(parent, commit)
  mkdirSync(folder)
  const input = execFileSync('git', ['archive', commit, 'package.json', ...parts], { cwd: root, maxBuffer: 2 ** 26 })
  execFileSync('tar', ['x', '-C', folder], { input })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  return folder
}
