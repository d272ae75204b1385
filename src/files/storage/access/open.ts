/**
 * `files.open`: checks what it can before the first change is made, and waits for access under central control.
 *
 * Access is one unit of a semaphore for a reader, and all units for a writer. The semaphore has no name in the
 * directory: its id follows from the folder's object and the name, so it is the same under every path to the folder
 * and leaves no row behind.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { toUtf8 } from '../../../base/text.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import type { Member } from '../../../kernel/member.ts'
import type { WaitQueues } from '../../../coordination/locks/client.ts'
import type { Hold } from '../../../coordination/locks/interface.ts'
import type { BasicFiles } from '../interface.ts'
import { identityOf } from '../file-slots.ts'
import { Handle } from './handle.ts'
import type { FileHandle, OpenFileOptions } from './interface.ts'
import type { Pieces } from './pieces.ts'
import { policyOf, waitMsDefault } from './policy.ts'
import { folderOf, normalPathOf } from './path-versions.ts'

const centralReadersMax = 65_536

export interface Opening {
  readonly member: Member
  readonly pieces: Pieces
  readonly queues: () => WaitQueues
}

export async function openFile(
  { member, pieces, queues }: Opening,
  files: BasicFiles,
  given: string,
  options: OpenFileOptions = {},
): Promise<FileHandle> {
  const policy = policyOf(options)
  const { mayWrite, isCentral } = policy
  const path = normalPathOf(given)
  let hold: Hold | undefined
  if (mayWrite || isCentral) {
    const { capability } = await files.stat(folderOf(path))
    if (mayWrite && !hasRights(capability.rights, rights.modify))
      throw new CardumenError('right-missing', `Changing ${path} needs the right modify in its folder.`)
    if (isCentral) {
      const { signal, timeoutMs = waitMsDefault } = options
      const id = member.crypto
        .sha256(toUtf8(`${identityOf(capability)}/${path.split('/').at(-1)}`))
        .toHex()
        .slice(0, 32)
      const name = { id, path, kind: 'semaphore', units: centralReadersMax } as const
      hold = await queues().acquire(name, { signal, timeoutMs, count: mayWrite ? centralReadersMax : 1 })
    }
  }
  return await Handle.open({ member, files, pieces, path, policy, hold })
}
