/** Converts between the paths of the system, those of a caller, those that its program sees, and those of this member. */
import { readlink } from 'node:fs/promises'
import { join, relative, resolve } from 'node:path'
import { mountsOf, type SystemFolder, systemPathOf } from '../../../platform/processes.ts'
import { isWithin } from './folder-copy.ts'
import type { FilesView } from './shared-mounts.ts'

type View = Pick<FilesView, 'base' | 'namespace' | 'hasCallerPaths'>

/** As in Linux. */
const linksMax = 40

/** Where the program sees a path of the system. */
export function localPathOf(path: string, folder: SystemFolder, view: View): string {
  const mounts = view.hasCallerPaths === true ? mountsOf(folder) : []
  const mount = mounts.find(({ mountedPath }) => isWithin(path, mountedPath))
  return mount === undefined ? resolve(view.base + path) : resolve(mount.mountPoint, relative(mount.mountedPath, path))
}

/** The reverse of `localPathOf`. Undefined for a file of the host. */
export function storedPathOf(local: string, folder: SystemFolder, view: View): string | undefined {
  const shown = view.hasCallerPaths === true ? systemPathOf(local, folder) : undefined
  return shown ?? systemPathOf(local, { mountPoint: view.base })
}

/**
 * The path by which this member reaches what the program sees at `local`. It follows links itself, because the kernel
 * would look for an absolute target among the member's mounts.
 */
export async function reachablePathOf(local: string, folder: SystemFolder, view: View): Promise<string> {
  const { namespace, base } = view
  if (namespace === undefined) return local
  const outside = (path: string): string => {
    const stored = storedPathOf(path, folder, view)
    return stored === undefined ? path : namespace.root + base + stored
  }
  const names = local.split('/')
  let real = '/'
  let links = 0
  while (names.length > 0) {
    const next = join(real, names.shift() ?? '')
    // The host may have a link where the caller has a folder above its mount.
    const leadsToMount = mountsOf(folder).some(({ mountPoint }) => isWithin(mountPoint, next))
    const isMounted = leadsToMount && storedPathOf(join(next, ...names), folder, view) !== undefined
    const target = isMounted ? undefined : await readlink(outside(next)).catch(() => undefined)
    if (target === undefined) real = next
    else if (++links > linksMax) return outside(next)
    else {
      names.unshift(...target.split('/'))
      if (target.startsWith('/')) real = '/'
    }
  }
  return outside(real)
}

/** Rewrites paths into the caller's mounts, such as `$(CURDIR)`, which would otherwise lead to this host's disk. */
export function translated(text: string, folder: SystemFolder, { base, hasCallerPaths }: View): string {
  if (hasCallerPaths === true) return text
  let result = text
  for (const { mountPoint, mountedPath } of mountsOf(folder)) {
    const literal = RegExp.escape(mountPoint)
    // A path begins a word, or follows an option as in `-I/mnt/include`.
    const start = new RegExp(`(?=/)(?<=(?:^|[\\s"'=:,;(<>|&@])(?:-[a-zA-Z]+)?)${literal}(?=$|[/\\s"'=:,;)<>|&])`, 'g')
    result = result.replace(start, () => resolve(base + mountedPath))
  }
  return result
}
