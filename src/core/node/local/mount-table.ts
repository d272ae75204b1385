/**
 * Finds Cardumen's mounts in the kernel's table. The source of such a mount is the state folder of its system, followed by
 * `?root=DIGEST` if a root was chosen for it.
 */
import { readFileSync, realpathSync } from 'node:fs'
import { posix, resolve } from 'node:path'
import { attempt } from '../../../base/thrown.ts'

export const mountType = 'fuse.cardumen'

export interface SystemFolder {
  /** The path in the system. */
  readonly path: string
  /** Tells which system it is: compare it with `system.stateFolder`. */
  readonly stateFolder: string
  /** The local folder that is mounted, and the path in the system that it shows. */
  readonly mountPoint: string
  readonly mountedPath: string
  /** Set if the paths begin at a chosen root. */
  readonly rootDigest?: string
}

/** Undefined unless the local path lies in a mount. With `isReal`, the path has no links, and the mount is not asked. */
export function systemFolderOf(localPath: string, { isReal = false } = {}): SystemFolder | undefined {
  const table = attempt(() => readFileSync('/proc/self/mountinfo', 'utf8'))
  if (table?.includes(mountType) !== true) return undefined
  const real = isReal ? localPath : (attempt(() => realpathSync.native(localPath)) ?? resolve(localPath))
  const mounts = table
    .trim()
    .split('\n')
    .map((line) => {
      const fields = line.split(' ').map(unescaped)
      const [mountedPath = '', mountPoint = ''] = fields.slice(3)
      const [type, source = ''] = fields.slice(fields.indexOf('-') + 1)
      return { type, source, mountPoint, mountedPath }
    })
  const innermost = mounts
    .filter(({ mountPoint }) => `${real}/`.startsWith(`${mountPoint}/`))
    .sort((one, other) => one.mountPoint.length - other.mountPoint.length)
    .at(-1)
  if (innermost?.type !== mountType) return undefined
  const { source, mountPoint, mountedPath } = innermost
  const [stateFolder = '', rootDigest] = source.split(/\?root=(?=[\da-f]+$)/)
  const path = posix.join(mountedPath, real.slice(mountPoint.length))
  return { path, stateFolder, mountPoint, mountedPath, ...(rootDigest !== undefined && { rootDigest }) }
}

/** The folders that have a mount of any system, which another mount may hide. */
export function mountedFolders(pid = 'self'): string[] {
  const lines = attempt(() => readFileSync(`/proc/${pid}/mountinfo`, 'utf8').split('\n')) ?? []
  return lines.filter((line) => line.includes(` - ${mountType} `)).map((line) => unescaped(line.split(' ')[4] ?? ''))
}

function unescaped(field: string): string {
  return field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
}
