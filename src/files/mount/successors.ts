/**
 * Lets an open file outlive its version. A `chmod`, a `touch` or an append elsewhere makes that version history, which a
 * purge or a bound may delete. Its bytes are then read from the latest version, if that still has them.
 *
 * The inode keeps its own version, since the changes of a writer are checked against that.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { SeenFile } from '../storage/client.ts'
import { type FileInode, isSameFile } from './inodes.ts'
import { isExtensionOf } from './version-lineage.ts'
import type { Versions } from './merged-versions.ts'

export class Successors {
  readonly #versions: Versions
  /** By the version that is gone. */
  readonly #found = new WeakMap<SeenFile, SeenFile>()

  constructor(versions: Versions) {
    this.#versions = versions
  }

  /** Calls `read` with `stored`, or with a version that begins with the same bytes and may be longer. */
  use<Result>(
    file: FileInode,
    stored: SeenFile,
    read: (version: SeenFile) => Result | Promise<Result>,
  ): Result | Promise<Result> {
    const version = this.#found.get(stored) ?? stored
    const result = read(version)
    if (!(result instanceof Promise)) return result
    return result.catch(async (error: unknown) => {
      // A record is trusted for a second, so the contents may be missed first.
      const isGone = isCardumenError(error, 'object-unknown') || isCardumenError(error, 'content-missing')
      const latest = isGone && file.parent ? await this.#versions.latestOf(file, file.parent) : undefined
      if (latest === undefined || isSameFile(version, latest) || !beginsWith(latest, version)) throw error
      this.#found.set(stored, latest)
      return await this.use(file, stored, read)
    })
  }
}

function beginsWith(latest: SeenFile, earlier: SeenFile): boolean {
  return isExtensionOf(latest, earlier) || (earlier.digest !== undefined && latest.digest === earlier.digest)
}
