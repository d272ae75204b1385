/** Where this copy of Cardumen is installed. Sent code imports it instead of the sender's. */
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FileDigests } from '../../../os/workers/file-digests.ts'
import { installedDependencies } from '../../../os/workers/imported-files.ts'

/** Undefined in a user's CommonJS bundle. */
const url: string | undefined = import.meta.url
const here = url === undefined ? process.execPath : fileURLToPath(url)
/** `src` in a checkout, `dist` in the package. If a user's bundler has merged Cardumen into a file, it is that file. */
export const ownCodeFolder = /bundles[\\/]own-package\.[jt]s$/.test(here) ? join(here, '../../../..') : here
export const ownFolder = dirname(ownCodeFolder)

/** The sources import these too, while the package has them compiled in (`scripts/bundle.ts`, `src/check-node.ts`). */
const compiledIn = ['msgpackr', 'RUN-npm-run-setup-IN-YOUR-CLONE-OF-CARDUMEN']

/** What a process must be able to read to import Cardumen. */
export function ownPaths(): string[] {
  const manifest = join(ownFolder, 'package.json')
  const digests = new FileDigests()
  const found = new Set(installedDependencies(manifest, digests, basename(ownCodeFolder) === 'src' ? compiledIn : []))
  // Also theirs, such as those of `pg`. The loop visits what it adds.
  for (const each of found) for (const next of installedDependencies(digests.realPathOf(each), digests)) found.add(next)
  return [ownCodeFolder, manifest, ...[...found].flatMap((each) => [dirname(each), dirname(digests.realPathOf(each))])]
}
