/**
 * Keeps a command that destroys from reaching more than it names, if its working folder is in a mount of the files.
 *
 * A mount changes the root of no other process. So in the folder of `mount --root /home/ana`, the path `/notes` has two
 * meanings: the mount's, which the person sees, and the system's, on which the command would act. If the mount has
 * something at that path, the command is refused. A purge always is, since what it deletes cannot be seen.
 */
import { lstat, readdir } from 'node:fs/promises'
import { join, posix } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { pathsTo } from '../../admin/path-text.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { SystemFolder } from '../../core/node/local/mount-table.ts'
import { stateFolderOf } from '../../core/node/local/state-folder.ts'
import { isOwnSystem, rootDigestOf } from '../../compute/node/working-folders/find-in-mount.ts'
import { readGraceMs } from '../../core/contents/interface.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from './command.ts'
import type { Reach } from './destroying.ts'
import { joinExisting } from './joined.ts'

const onAbsent = recoverWith(
  undefined,
  'name-unknown',
  'name-invalid',
  'not-a-directory',
  'wrong-kind',
  'access-refused',
)

/** @throws CardumenError `option-invalid`. */
export async function checkReach(
  reaches: readonly Reach[],
  mount: SystemFolder,
  options: StandardOptions,
): Promise<void> {
  if (!(await isOwnSystem(mount, stateFolderOf(options)))) return
  for (const reach of reaches) if (reach.kind === 'history') refuseRelative(reach.path, mount)
  // A command for the whole system names no path, and must also work where the system cannot be joined.
  if (mount.rootDigest === undefined || reaches.some(({ kind }) => kind === 'system')) return
  await using system = await joinExisting(options)
  const hasOtherRoot = mount.rootDigest !== rootDigestOf(system.directory.capability)
  for (const reach of reaches)
    if (reach.kind === 'grace') await refuseShorterGrace(system, reach.graceMs)
    else if (reach.kind !== 'system' && hasOtherRoot) await refuseOutside(system, reach, mount)
}

/** Unlike other commands, those for history accept a path without a leading slash, and take it from the root. */
function refuseRelative(given: string, { path: working }: SystemFolder): void {
  if (given.startsWith('/') || working === '/') return
  const [fromRoot, meant] = [posix.resolve('/', given), posix.resolve(working, given)]
  throw usageError(
    oneLine(`This command takes "${given}" from the root, as ${fromRoot}, and not from the working folder.`),
    oneLine(`Give the whole path: ${meant} or ${fromRoot}.`),
  )
}

async function refuseShorterGrace(system: System, graceMs: number): Promise<void> {
  if (graceMs >= (await readGraceMs(system.internals.member.engine))) return
  throw usageError(
    'A shorter time of grace deletes the history of all folders, not only of this home.',
    'Use "cardumen undelete --purge PATH" for one folder, or leave this home first.',
  )
}

async function refuseOutside(
  system: System,
  reach: Extract<Reach, { path: string }>,
  { mountPoint, rootDigest }: SystemFolder,
): Promise<void> {
  if (reach.kind !== 'history' && !(await hasTwin(reach, mountPoint))) return
  const path = posix.resolve('/', reach.path)
  const stat = (each: string): Promise<Stat | undefined> => system.files.withoutHashing().stat(each).catch(onAbsent)
  for (const folder of pathsTo(path)) {
    const found = await stat(folder)
    if (found !== undefined && rootDigestOf(found.capability) === rootDigest) return
  }
  if (reach.kind === 'target' && (await stat(path))?.kind !== 'file') return
  throw usageError(
    oneLine(`${mountPoint} shows one folder of the system, but this command takes ${path} from the system's root.`),
    'Give the whole path, such as /home/NAME/…, or use "cardumen shell --root". If you do mean that path, leave this folder first.',
  )
}

/** Whether the path could also mean something in the mount. */
async function hasTwin({ kind, path }: Extract<Reach, { path: string }>, mountPoint: string): Promise<boolean> {
  const given = posix.resolve('/', path)
  const plain = kind === 'path' ? given.replace(/\/[^/]*[*?[{].*$/s, '') : given
  const twin = join(mountPoint, plain)
  const found = await lstat(twin).catch(() => undefined)
  // A mount shows such an object as a socket.
  if (kind === 'object') return found?.isSocket() === true
  if (found === undefined || plain === given) return found !== undefined
  const start = given
    .slice(plain.length + 1)
    .replace(/[*?[{\\].*$/s, '')
    .normalize()
  return (await readdir(twin).catch(() => [])).some((name) => name.normalize().startsWith(start))
}

type Stat = Awaited<ReturnType<System['files']['stat']>>
