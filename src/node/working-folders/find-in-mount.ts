/** Tells a caller whether a local path is one of its system's. */
import { realpath } from 'node:fs/promises'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { type SystemFolder, systemFolderOf } from '../mount/mount-table.ts'

/** @throws CardumenError `option-invalid` in a mount of another system, where a member may see an empty folder. */
export async function findInMount(
  local: string,
  ownFolder: string,
): Promise<Omit<SystemFolder, 'stateFolder'> | undefined> {
  const path = attempt(() => (local.startsWith('file:') ? fileURLToPath(local) : resolve(local)))
  const found = path === undefined ? undefined : systemFolderOf(await realPathOf(path), { isReal: true })
  if (found === undefined) return undefined
  const { stateFolder, ...place } = found
  if ((await realPathOf(stateFolder)) === (await realPathOf(ownFolder))) return place
  throw new CardumenError('option-invalid', `${place.mountPoint} shows another system, the one in ${stateFolder}.`, {
    hint: 'Select that system as for the mount, or name another working folder.',
  })
}

/** It must not block, since a mount may need this member for its answer. */
function realPathOf(path: string): Promise<string> {
  return realpath(path).catch(() => path)
}
