/** The packages of a workspace of npm, Yarn or pnpm, as its root lists them. */
import { globSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { attempt } from '../../../base/thrown.ts'

/** The root of the nearest workspace that lists this package, and does not exclude it. */
export function workspaceRootOf(member: string): string | undefined {
  for (let folder = member; folder !== dirname(folder);) {
    folder = dirname(folder)
    if (!workspaceMembersOf(folder).includes(member)) continue
    const excluded = patternsOf(folder).flatMap((pattern) => (pattern.startsWith('!') ? pattern.slice(1) : []))
    if (!packagesAt(folder, excluded).includes(member)) return folder
  }
  return undefined
}

/** Includes the packages that a pattern with `!` excludes. Empty unless the folder is the root of a workspace. */
export function workspaceMembersOf(folder: string): string[] {
  const included = patternsOf(folder).filter((pattern) => !pattern.startsWith('!'))
  return packagesAt(folder, included)
}

function patternsOf(folder: string): string[] {
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trimStart()
  const workspaces = attempt(() => (JSON.parse(read('package.json')) as { workspaces?: unknown }).workspaces)
  const listed = Array.isArray(workspaces) ? workspaces : (workspaces as { packages?: unknown } | undefined)?.packages
  const yaml = attempt(() => read('pnpm-workspace.yaml')) ?? ''
  const section = /^packages:(.*(?:\r?\n(?:[ \t#-].*)?)*)/m.exec(yaml)?.[1]?.replaceAll(/#.*/g, '') ?? ''
  return [...(Array.isArray(listed) ? (listed as unknown[]) : []), ...(section.match(/[^\s'",[\]]+/g) ?? [])]
    .filter((pattern) => typeof pattern === 'string')
    .filter((pattern) => pattern !== '-')
}

function packagesAt(folder: string, patterns: readonly string[]): string[] {
  if (patterns.length === 0) return []
  const options = { cwd: folder, exclude: (path: string) => basename(path) === 'node_modules' }
  const wanted = patterns.map((pattern) => `${pattern}/package.json`)
  const manifests = attempt(() => globSync(wanted, options)) ?? []
  return manifests.toSorted().map((manifest) => join(folder, dirname(manifest)))
}
