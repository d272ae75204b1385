/**
 * What sent code may do: the arguments for Node's permission model.
 *
 * Except in a user process, threads are allowed, because jobs run on one and a member renews its lease on one. Code that
 * means to can leave the model through a thread, so this guards against mistakes (docs/explanation/security.md).
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { siblingModule } from '../../../os/sibling-module.ts'
import { hostFilePath } from '../../../core/node/local/state-folder.ts'
import { ownPaths } from './own-package.ts'
import { filesOf } from './unpacked.ts'

export interface HostPaths {
  readonly stateFolder: string
  readonly projectFolder: string
  /** The folder of this system's large values. */
  readonly contentFolder: string
}

export interface BundleRights {
  readonly folder: string
  /** The only folder that a job can write to. */
  readonly scratch: string
  readonly hasAddon: boolean
}

export function jobArguments({ folder, scratch, hasAddon }: BundleRights): string[] {
  return [
    ...leastArguments([folder], scratch),
    '--allow-worker',
    '--disable-warning=SecurityWarning',
    ...(hasAddon ? ['--allow-addons'] : []),
  ]
}

/** `node:sqlite` opens files without asking the permission model, so it could open the engine. */
export function userArguments({ folder, scratch }: BundleRights): string[] {
  return [
    ...leastArguments([filesOf(folder), join(folder, 'package.json')], scratch),
    '--no-experimental-sqlite',
    ownImportsArgument(),
  ]
}

export function ownImportsArgument(): string {
  return `--import=${siblingModule(import.meta.url, 'own-imports').href}`
}

/** Node would warn of the flag on each program's stderr, and that warning has no code of its own. */
const networkArguments = ['--allow-net', '--disable-warning=ExperimentalWarning']

function leastArguments(code: readonly string[], scratch: string): string[] {
  return [
    '--permission',
    ...(process.allowedNodeEnvironmentFlags.has('--allow-net') ? networkArguments : []),
    ...[...new Set([...code, scratch, ...ownPaths()])].map((path) => `--allow-fs-read=${path}`),
    `--allow-fs-write=${scratch}`,
  ]
}

/** To join, a program needs the host's credentials, and as a member it keeps large values. */
export function programArguments(rights: BundleRights, { stateFolder, contentFolder }: HostPaths): string[] {
  // Node grants the contents of a folder only if it exists.
  mkdirSync(contentFolder, { recursive: true, mode: 0o700 })
  return [
    ...jobArguments(rights),
    `--allow-fs-read=${hostFilePath(stateFolder)}`,
    `--allow-fs-read=${contentFolder}`,
    `--allow-fs-write=${contentFolder}`,
  ]
}
