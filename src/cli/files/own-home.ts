/** `cardumen shell --my-home`: the home that a person's programs have on the hosts of a pool. */
import { join } from 'node:path'
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { cachesByVariable } from '../../os/host-variables.ts'
import { accountHome, accountHomeVariable } from '../../os/user-name.ts'
import type { StandardOptions } from '../shell/command.ts'
import { ownSharedHome } from '../shell/host-reviews.ts'
import { joinExisting } from '../shell/joined.ts'

interface OwnHome {
  /** In the system. */
  readonly path: string
  /** As in a program, caches and Cardumen's credentials stay on this machine. */
  variablesAt(mountPoint: string): Record<string, string>
}

/** Creates the home if it is new. @throws CardumenError `option-invalid`. */
export async function prepareOwnHome(options: StandardOptions): Promise<OwnHome> {
  await using system = await joinExisting(options)
  const path = await ownSharedHome(system)
  if (path === undefined)
    throw usageError(
      'No running host keeps homes in the shared files, or the hosts differ.',
      'Name the folder instead, as in "cardumen shell /home/ana". "cardumen doctor" checks the homes.',
    )
  const names = path.split('/')
  for (let count = 2; count <= names.length; count++) {
    const folder = names.slice(0, count).join('/')
    const isThere = await system.directory.lookup(folder).then(() => true, recoverWith(false, 'name-unknown'))
    if (!isThere) await system.directory.create(folder).catch(recoverWith(undefined, 'name-exists'))
  }
  const cache = process.env['XDG_CACHE_HOME'] || join(accountHome(), '.cache')
  const caches = Object.entries(cachesByVariable).map(
    ([name, folder]) => [name, process.env[name] ?? join(cache, folder)] as const,
  )
  return {
    path,
    variablesAt: (mountPoint) => ({
      ...Object.fromEntries(caches),
      XDG_CACHE_HOME: cache,
      [accountHomeVariable]: accountHome(),
      HOME: join(mountPoint, path),
    }),
  }
}
