/**
 * Decides how a shell or a program gets each of the paths at which its person has the files.
 *
 * The user's path in /tmp leads to the mount point through symbolic links, at which `rm -r` and `find` stop. So does every
 * other path in /tmp, once a mount point outside it has been chosen.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { mountsOf, type SystemFolder } from '../../../platform/processes.ts'
import { defaultMountPoint } from '../../../core/node/local/host-settings.ts'
import { systemFolderOf } from '../../../core/node/local/mount-table.ts'
import { isDefaultPath, isInTmp, isOwn, ownDefaultPaths, removeOwnLink, targetOf } from './default-path.ts'
import { claimMountPoint, commonPathHint } from './mount-points.ts'
import type { Mount, MountView } from './mount.ts'

type LinkingMount = Pick<Mount, 'folder' | 'keepLink'>
type WantedPaths = Pick<SystemFolder, 'mountPoint' | 'mountedPath' | 'otherMountPoints' | 'userId'>

interface ViewOptions {
  readonly stateFolder: string
  /** This host's mount point, if it is one of the wanted paths. */
  readonly chosen: string | undefined
  readonly warn: (text: string) => void
}

/**
 * A command cannot do without the path of its working folder. It may never use the other paths.
 * @throws CardumenError `process-failed`.
 */
export async function viewOf(mount: LinkingMount, wanted: WantedPaths, options: ViewOptions): Promise<MountView> {
  const { chosen, warn } = options
  const mounts = mountsOf(wanted)
  const { mountPoint: working = '', mountedPath = '/' } = wanted
  const target = chosen ?? (mountedPath === '/' && !isInTmp(working) ? working : undefined)
  // Someone who has chosen only a path in /tmp gets a mount there.
  const isChoice = (path: string | undefined): boolean =>
    path !== undefined && path !== defaultMountPoint() && !isInTmp(path)
  const avoidsTmp = target !== undefined && !isInTmp(target) && (isChoice(target) || isChoice(working))
  const needsLink = (path: string): boolean =>
    target !== undefined &&
    path !== target &&
    (path !== working || mountedPath === '/') &&
    (isDefaultPath(path) || (isInTmp(path) && avoidsTmp))
  const mounted: string[] = []
  const foldersOfLinks = new Set(needsLink(mount.folder) ? [mount.folder] : [])
  for (const { mountPoint: path } of mounts) {
    const inherited = systemFolderOf(path, { isReal: true })
    // The command inherits a mount of this process.
    if (path !== working && !needsLink(path) && inherited?.stateFolder === options.stateFolder) continue
    if (isDefaultPath(path)) prepareDefaultPath(mount, path, chosen, mounts)
    let obstacle = await claimMountPoint(path, wanted.userId)
    const linked = isDefaultPath(path) || needsLink(path) ? targetOf(path) : undefined
    // Another system of this user may have taken the link just now.
    const isTaken = linked !== undefined && needsLink(path) && isOwn(path)
    const isLinked = isTaken || mounts.some(({ mountPoint }) => mountPoint === linked)
    if (needsLink(path) && linked !== undefined && !isLinked) obstacle ??= `it is a link to ${linked}`
    const text = `This host cannot show the files at ${path}: ${obstacle}.`
    if (obstacle !== undefined && path === working)
      throw new CardumenError('process-failed', `${text} ${commonPathHint}`)
    if (obstacle !== undefined) warn(text)
    else if (isLinked) continue
    else if (needsLink(path)) foldersOfLinks.add(path)
    else mounted.push(path)
  }
  // Programs of this host have had the files at its own default path too.
  if (chosen !== undefined && mount.folder === chosen) mount.keepLink(ownDefaultPaths()[0], chosen)
  const mountPoint = needsLink(working) ? target : working
  return {
    mountPoint,
    mountedPath,
    otherMountPoints: mounted.filter((each) => each !== mountPoint),
    ...(target !== undefined && { links: { target, folders: [...foldersOfLinks] } }),
  }
}

/** A host without a mount point makes no links, since its next program may need the path as a folder. */
function prepareDefaultPath(
  mount: LinkingMount,
  path: string,
  chosen: string | undefined,
  mounts: ReturnType<typeof mountsOf>,
): void {
  if (chosen !== undefined) mount.keepLink(path, chosen)
  else if (!mounts.some(({ mountPoint }) => mountPoint === targetOf(path))) removeOwnLink(path)
}
