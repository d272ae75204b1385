/** The little that every member knows about sent code: whether it is such code itself, and whether its host accepts any. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { BundleFiles, LazyBundleFiles } from '../../platform/bundle-files.ts'
import type { HostPaths } from './confinement.ts'

/** Set for a process that runs a bundle: the folder in it that stands for the project. */
export const projectVariable = 'CARDUMEN_BUNDLE_PROJECT'
export const confinedVariable = 'CARDUMEN_CONFINED'
const acceptVariable = 'CARDUMEN_ACCEPT_CODE'

/** The variables alone prove nothing: a program may pass its whole environment on to one on another host. */
export function isConfined(): boolean {
  return process.env[confinedVariable] === '1' && 'permission' in process
}

export function bundleProject(): string | undefined {
  const folder = process.env[projectVariable]
  return folder !== undefined && existsSync(folder) ? folder : undefined
}

export function bundlesPath(stateFolder: string): string {
  return join(stateFolder, 'bundles')
}

export function lazyBundleFiles(host: HostPaths): LazyBundleFiles {
  let loaded: Promise<BundleFiles> | undefined
  return {
    // A misspelt "no" must not accept code.
    acceptsCode: ['', 'yes'].includes(process.env[acceptVariable] ?? ''),
    isUsed: () => !isConfined() && existsSync(bundlesPath(host.stateFolder)),
    load: () => (loaded ??= import('./bundle-folder.ts').then(({ BundleFolder }) => new BundleFolder(host))),
  }
}
