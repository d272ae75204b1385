/** Reads a script on its submitter's side, from where the program will find it. That may be the person's home on a host. */
import { homedir } from 'node:os'
import { posix } from 'node:path'
import { headOf } from '../../compute/node/detached/file-head.ts'
import { folderNameOf, personName } from '../../os/user-name.ts'
import type { HostReview } from '../../platform/processes.ts'
import type { ExecOptions } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'

/** Resolves to the beginning of the file as Latin-1, or to '' if it cannot be read here. The path may begin with `~/`. */
export type ScriptReader = (path: string) => Promise<string>

export async function scriptReader(
  system: System,
  options: ExecOptions,
  reviews: readonly HostReview[],
): Promise<ScriptReader> {
  const { homes, sharedPath } = reviews.find((review) => review.homes !== undefined) ?? {}
  const { origin } = await (await system.internals.compute.executables()).portable('/bin/sh', {
    ...options,
    capabilities: system.environment,
  })
  const worksInHome = origin.places?.isHome
  if (homes === undefined) return (path) => headOf(system, path.replace(/^~(?=\/)/, homedir), options)
  const home = posix.join(homes, folderNameOf(personName()))
  const mountPoint = sharedPath === undefined ? undefined : posix.resolve(homes, posix.relative(sharedPath, '/'))
  const readOnHost = async (path: string): Promise<string> =>
    mountPoint !== undefined && path.startsWith(`${mountPoint}/`)
      ? await headOf(system, posix.relative(mountPoint, path), { systemFolder: '/' })
      : await headOf(system, path, options)
  return async (path) => {
    const isInHome = path.startsWith('~/') || (worksInHome === true && !path.startsWith('/'))
    const onHost = isInHome ? posix.join(home, path.replace(/^~\//, '')) : path
    // Another host may work in the submitter's folder.
    return (await readOnHost(onHost)) || (await headOf(system, path, options))
  }
}
