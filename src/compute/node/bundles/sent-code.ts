/** The little that every member knows about sent code: whether it is such code itself, and whether its host accepts any. */
import { existsSync } from 'node:fs'
import type { BundleFiles, LazyBundleFiles } from '../../../platform/bundle-files.ts'
import { isConfined, bundlesPath } from '../../../core/node/local/bundle-variables.ts'
import type { HostPaths } from './confinement.ts'

const acceptVariable = 'CARDUMEN_ACCEPT_CODE'

export function lazyBundleFiles(host: HostPaths): LazyBundleFiles {
  let loaded: Promise<BundleFiles> | undefined
  return {
    // A misspelt "no" must not accept code.
    acceptsCode: ['', 'yes'].includes(process.env[acceptVariable] ?? ''),
    isUsed: () => !isConfined() && existsSync(bundlesPath(host.stateFolder)),
    load: () => (loaded ??= import('./bundle-folder.ts').then(({ BundleFolder }) => new BundleFolder(host))),
  }
}
