/** The commits of the releases. Their only list is the table in the manual, so the checks cannot disagree with it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './tools.ts'

export interface Release {
  readonly version: string
  readonly commit: string
}

export const releasesPage = 'docs/reference/stored-formats.md'

/** Returns the releases before this checkout's, newest first. */
export function earlierReleases(): readonly Release[] {
  const rows = readFileSync(join(root, releasesPage), 'utf8').matchAll(/^\| (\d+\.\d+\.\d+) \| `([\da-f]{7,})` \|/gm)
  return Array.from(rows, ([, version = '', commit = '']) => ({ version, commit }))
}
