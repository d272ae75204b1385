/** Where this copy of Cardumen is installed. Sent code imports it instead of the sender's. */
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FileDigests } from '../../workers/file-digests.ts'
import { installedDependencies } from '../../workers/imported-files.ts'

/** `src` in a checkout, `dist` in the package. */
export const ownCodeFolder = join(dirname(fileURLToPath(import.meta.url)), '../..')
export const ownFolder = dirname(ownCodeFolder)

/** What a process must be able to read to import Cardumen. */
export function ownPaths(): string[] {
  const manifest = join(ownFolder, 'package.json')
  const digests = new FileDigests()
  // The package has msgpackr compiled in.
  const found = installedDependencies(manifest, digests, basename(ownCodeFolder) === 'src' ? ['msgpackr'] : [])
  return [ownCodeFolder, manifest, ...found.flatMap((each) => [dirname(each), dirname(digests.realPathOf(each))])]
}
