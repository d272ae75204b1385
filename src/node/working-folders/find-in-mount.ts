/** Finds out whether a local path lies in a mount of the caller's system. */
import { createHash } from 'node:crypto'
import { realpath } from 'node:fs/promises'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { type SystemFolder, systemFolderOf } from '../mount/mount-table.ts'

/**
 * @throws CardumenError `option-invalid` if the mount shows another root, or another system. In the latter case, a
 * member might see an empty folder at that path.
 */
export async function findInMount(
  local: string,
  ownFolder: string,
  ownRoot: Capability | undefined,
): Promise<Omit<SystemFolder, 'stateFolder'> | undefined> {
  const path = attempt(() => (local.startsWith('file:') ? fileURLToPath(local) : resolve(local)))
  const found = path === undefined ? undefined : systemFolderOf(await realPathOf(path), { isReal: true })
  if (found === undefined) return undefined
  const { stateFolder, rootDigest, ...place } = found
  if (!isOwnRoot(rootDigest, ownRoot))
    throw new CardumenError('option-invalid', `${place.mountPoint} shows another root than this process has.`, {
      hint: 'Run this in a "cardumen shell" with the root of that mount, or name a folder of your own root with --in or systemFolder.',
    })
  if ((await realPathOf(stateFolder)) === (await realPathOf(ownFolder))) return place
  throw new CardumenError('option-invalid', `${place.mountPoint} shows another system, the one in ${stateFolder}.`, {
    hint: 'Select that system as for the mount, or name another working folder.',
  })
}

export function rootDigestOf(root: Capability): string {
  return createHash('sha256').update(Capability.toBytes(root)).digest('hex').slice(0, 16)
}

/** A mount without a digest has the default root, which a shell with a chosen root does not have. */
function isOwnRoot(digest: string | undefined, ownRoot: Capability | undefined): boolean {
  if (digest !== undefined) return ownRoot !== undefined && digest === rootDigestOf(ownRoot)
  const shellMount = process.env['CARDUMEN_MOUNT']
  return !shellMount || systemFolderOf(shellMount, { isReal: true })?.rootDigest === undefined
}

/** It must not block, since a mount may need this member for its answer. */
function realPathOf(path: string): Promise<string> {
  return realpath(path).catch(() => path)
}
