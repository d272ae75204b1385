/** Resolves the `--root` of `mount` and `shell`, and refuses one that could show nothing. */
import { usageError } from '../../admin/errors.ts'
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { homesOf } from '../../core/node/local/host-settings.ts'
import { isHostFolder, stateFolderOf } from '../../core/node/local/state-folder.ts'
import type { MountOptions } from '../../files/node/mount/mount.ts'
import { rootDigestOf } from '../../compute/node/working-folders/find-in-mount.ts'
import { capabilitiesText, capabilitiesVariable } from '../../core/naming/environment.ts'
import type { StandardOptions } from '../shell/command.ts'
import { joinAs, joinExisting } from '../shell/joined.ts'
import { capabilitiesOf, firstOf, isSecret } from '../shell/target.ts'

const rightsHint = 'A root needs the right "read" and a column: cardumen cap restrict PATH --rights read,other'
const hints: Partial<Record<ErrorCode, string>> = {
  'name-unknown': '"cardumen mkdir" creates a folder.',
  'access-refused': rightsHint,
  'right-missing': rightsHint,
}

/** `env` gives the root to any process that joins. */
export async function chosenRoot(options: StandardOptions, given: string | undefined): Promise<MountOptions> {
  if (given === undefined) return await personsRoot(options)
  // The error leaves out the argument, which may be a capability whose beginning is missing.
  if (!isSecret(given) && !given.startsWith('/'))
    throw usageError('The root must be a path that begins with "/", or a capability as cap:…, env:NAME or -.')
  await using system = await joinExisting(options)
  try {
    const root = firstOf(await capabilitiesOf(system, given))
    await system.files.at(root).list('/')[Symbol.asyncIterator]().next()
    const env = { [capabilitiesVariable]: capabilitiesText({ ...system.environment, root }) }
    return { env, rootDigest: rootDigestOf(root) }
  } catch (error) {
    if (!isCardumenError(error)) throw error
    const message = `The root is not a folder that can be read. ${error.message}`
    throw restated(error, { message, hint: hints[error.code] ?? error.hint })
  }
}

/** In a system with homes, that is this person's root, or with `--everyone` the whole one. */
async function personsRoot(options: StandardOptions): Promise<MountOptions> {
  const stateFolder = stateFolderOf(options)
  if (!isHostFolder(stateFolder) && homesOf(stateFolder)?.sharedPath === undefined) return {}
  const { homeViewOf } = await import('../../core/naming/directory/client.ts')
  await using system = await joinAs(options)
  if (options.everyone !== true && homeViewOf(system.directory.capability).length === 0) return {}
  return { env: { [capabilitiesVariable]: capabilitiesText(system.environment) } }
}
