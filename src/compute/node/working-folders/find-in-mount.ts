/** Finds out at which local paths a caller sees the files of its system. */
import { hash } from 'node:crypto'
import { realpath } from 'node:fs/promises'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { currentFolder } from '../../../os/working-folder.ts'
import { otherMountPointsMax, type SystemFolder as ProgramFolder } from '../../../platform/processes.ts'
import { mountedFolders, type SystemFolder, systemFolderOf } from '../../../core/node/local/mount-table.ts'

/** See `FindInMount`. @throws CardumenError like `placeOf`. */
export async function findInMount(
  wanted: { readonly local: string } | { readonly path: string },
  ownFolder: string,
  ownRoot: Capability | undefined,
): Promise<Omit<ProgramFolder, 'callerMs'> | undefined> {
  const place: Pick<ProgramFolder, 'path' | 'mountPoint'> | undefined =
    'local' in wanted ? await placeOf(wanted.local, ownFolder, ownRoot) : wanted
  if (place === undefined) return undefined
  const all = await mountPointsOf(ownFolder, ownRoot)
  const { mountPoint = all[0] } = place
  const otherMountPoints = all.filter((each) => each !== mountPoint).slice(0, otherMountPointsMax)
  return { ...place, mountPoint, otherMountPoints, userId: process.getuid?.() }
}

/** Where this process sees the root, or would in `cardumen shell`. The current folder's mount comes first. */
async function mountPointsOf(ownFolder: string, ownRoot: Capability | undefined): Promise<string[]> {
  const [{ linkOwnPaths }, { defaultMountPoint, mountPointOf }] = await Promise.all([
    import('../../../files/node/mount/default-path.ts'),
    import('../../../core/node/local/host-settings.ts'),
  ])
  const ownMountAt = async (local: string): Promise<string | undefined> => {
    const found = systemFolderOf(local, { isReal: true })
    if (found?.mountedPath !== '/' || !isOwnRoot(found.rootDigest, ownRoot)) return undefined
    return (await isOwnSystem(found, ownFolder)) ? found.mountPoint : undefined
  }
  const [current, ...mounted] = await Promise.all([currentFolder() ?? '/', ...mountedFolders()].map(ownMountAt))
  // Confined code may use neither of these.
  const own = attempt(() => mountPointOf(ownFolder))
  const stored = own === undefined ? [] : [defaultMountPoint(), ...(attempt(() => linkOwnPaths(own)) ?? [])]
  const ofShell = process.platform === 'linux' ? [own, ...stored] : [own].filter((each) => each !== defaultMountPoint())
  return [...new Set([current, ...ofShell, ...mounted])].filter((each) => each !== undefined)
}

/**
 * @throws CardumenError `option-invalid` if the mount shows another root, or another system. In the latter case, a
 * member might see an empty folder at that path.
 */
async function placeOf(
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
  if (await isOwnSystem(found, ownFolder)) return place
  throw new CardumenError('option-invalid', `${place.mountPoint} shows another system, the one in ${stateFolder}.`, {
    hint: 'Select that system as for the mount, or name another working folder.',
  })
}

export async function isOwnSystem({ stateFolder }: SystemFolder, ownFolder: string): Promise<boolean> {
  return (await realPathOf(stateFolder)) === (await realPathOf(ownFolder))
}

export function rootDigestOf(root: Capability): string {
  return hash('sha256', Capability.toBytes(root)).slice(0, 16)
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
