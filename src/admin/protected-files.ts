/**
 * Files and folders whose mode lacks the owner's write bit, as after `chmod a-w`. The commands, WebDAV and the console
 * leave them alone, as `cp` does. `system.files` does not look at modes.
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { isTemporaryFor } from '../base/temporary-errors.ts'
import { Capability } from '../kernel/capabilities/capability.ts'
import type { Files, Stat } from '../files/storage/interface.ts'
import { pathWithin } from './path-text.ts'

const ownerWriteBit = 0o200

export function isProtected({ mode }: { readonly mode?: number | undefined }): boolean {
  return mode !== undefined && (mode & ownerWriteBit) === 0
}

export function protectedError(path: string, hint?: string): CardumenError {
  return new CardumenError('access-refused', `${path} is write-protected, and was left as it is.`, { hint })
}

/** Yields what a removal of the folder would reach. It does not enter the folders of other servers, such as exports. */
export async function* removedWith(
  files: Files,
  path: string,
  top: Stat,
): AsyncGenerator<{ readonly path: string; readonly stat: Stat }> {
  const ownPort = Capability.portOf((await files.stat('/')).capability)
  const entered = new Set<number>()
  const unread = [{ path, stat: top }]
  for (let folder = unread.pop(); folder !== undefined; folder = unread.pop()) {
    const { port, object } = Capability.partsOf(folder.stat.capability)
    if (folder.stat.kind !== 'folder' || port !== ownPort || entered.has(object)) continue
    try {
      for await (const stat of files.list(folder.stat.capability, { stat: true })) {
        const inner = { path: pathWithin(folder.path, stat.name), stat }
        entered.add(object)
        yield inner
        if (stat.kind === 'folder') unread.push(inner)
      }
    } catch (error) {
      // A folder that refuses its capability cannot be emptied with it either.
      if (!isCardumenError(error) || isTemporaryFor('file', error)) throw error
    }
  }
}
