/** Reads the script of a detached program from where its hosts would find it, at its submission or at a retry. */
import { lstat, readFile } from 'node:fs/promises'
import { posix, resolve } from 'node:path'
import { recoverWith } from '../../base/cardumen-error.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import { systemFolderOf } from '../../core/node/local/mount-table.ts'
import { personName } from '../../os/user-name.ts'
import { systemPathOf } from '../../platform/processes.ts'
import type { PortableExec } from '../../compute/client.ts'
import { currentCapabilities, type ScriptSource } from '../../compute/detached/client.ts'
import { permissionsOf } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { ownSharedHome } from '../shell/host-reviews.ts'

/** A larger file counts as an installed program. */
const scriptBytesMax = 262_144
/** Each host may have another version of these, with the files that belong to it. */
const installedPath = /^\/(?:usr|s?bin|opt|nix|snap)\//

interface ScriptFile {
  readonly bytes: Uint8Array
  readonly mode: number
}

/** A link is never taken, since it usually leads to an installed program that finds its files by its real path. */
export function scriptSourceOf(system: System): ScriptSource {
  return async (command, path, isExecuted) => {
    const found = await find(system, command, path)
    if (found === undefined || found.bytes.includes(0)) return undefined
    const isRunnable = (found.mode & 0o111) !== 0 && Buffer.from(found.bytes).toString('latin1', 0, 2) === '#!'
    return isRunnable || !isExecuted ? found.bytes : undefined
  }
}

async function find(system: System, command: PortableExec, path: string): Promise<ScriptFile | undefined> {
  const { folder, host, places, submitter } = command.origin
  const { workingFolder = '.', systemFolder } = command.options
  const local = resolve(workingFolder, path)
  const ownHost = (await system.internals.compute.executables()).ownHost
  const isRelative = !path.startsWith('/')
  const stored = folder && (isRelative ? posix.join(folder.path, path) : systemPathOf(path, folder))
  // A mount has the latest changes before the system does.
  const isMounted =
    host === ownHost && (systemFolder === undefined || !isRelative) && systemFolderOf(local) !== undefined
  if (stored !== undefined && !isMounted) return await readStored(system, command, stored)
  if (isRelative && places?.isHome === true && submitter?.person === personName()) {
    const runsHere = system.members().some((entry) => isDaemon(entry) && entry.host === host)
    const home = await ownSharedHome(system)
    const inHome = home === undefined ? undefined : await readStored(system, command, posix.join(home, path))
    if (inHome !== undefined) return (runsHere ? await readLocal(local) : undefined) ?? inHome
  }
  return host !== ownHost || (!isRelative && installedPath.test(local)) ? undefined : await readLocal(local)
}

async function readStored(system: System, { options }: PortableExec, path: string): Promise<ScriptFile | undefined> {
  const { root } = await currentCapabilities(system, options.capabilities)
  if (root === undefined) return undefined
  const files = system.files.at(root)
  const stat = await files
    .stat(path)
    .catch(recoverWith(undefined, 'name-unknown', 'name-invalid', 'not-a-directory', 'wrong-kind', 'access-refused'))
  if (stat?.kind !== 'file' || stat.isSymbolicLink === true || stat.sizeBytes > scriptBytesMax) return undefined
  return { bytes: await files.read(path), mode: permissionsOf(stat) }
}

async function readLocal(path: string): Promise<ScriptFile | undefined> {
  try {
    const stat = await lstat(path)
    if (!stat.isFile() || stat.size > scriptBytesMax) return undefined
    return { bytes: new Uint8Array(await readFile(path)), mode: stat.mode }
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (['ENOENT', 'ENOTDIR', 'EACCES', 'ENAMETOOLONG', 'ELOOP'].includes(code)) return undefined
    throw error
  }
}
