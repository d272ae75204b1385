/** Combines `--env-file` and `--import` with the `members` of the configuration file. */
import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { usageError } from '../../admin/errors.ts'
import { importSettings } from '../../admin/text-file.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import { messageOf } from '../../base/thrown.ts'
import { listOfNames } from '../../core/node/local/member-environment.ts'
import { projectFolderOf, stateFolderOf, type SystemLocation } from '../../core/node/local/state-folder.ts'
import { resolveImport } from '../../os/node-arguments.ts'
import { moduleBytesMax, readBytesSync } from '../../os/text-decoding.ts'
import type { Config, MemberSettings } from '../../compute/keeper/interface.ts'
import { warnOfIgnoredConfig, warnOfMisnamedConfig } from './ignored-settings.ts'
import { note } from './terminal.ts'

export interface SettingsOptions extends SystemLocation, MemberSettings {
  readonly config?: string
}

const configName = 'cardumen.config.ts'

/** An option replaces the setting of the same name. @throws CardumenError `option-invalid`, `module-failed`. */
export async function memberSettingsOf(options: SettingsOptions): Promise<MemberSettings> {
  const candidates = [resolve(configName), join(projectFolderOf(stateFolderOf(options)), configName)]
  const file = options.config === undefined ? candidates.find((path) => existsSync(path)) : resolve(options.config)
  if (file !== undefined && !existsSync(file)) throw usageError(`There is no configuration file ${file}.`)
  if (file === undefined) warnOfMisnamedConfig(candidates)
  const members = file === undefined ? {} : await membersIn(file, options.config !== undefined)
  const folder = dirname(file ?? '.')
  const envFile = options.envFile ?? namesOf(members, 'envFile')?.map((path) => resolve(folder, path))
  const imports = options.import ?? namesOf(members, 'import')?.map((name) => resolveImport(name, folder))
  return { ...(envFile && { envFile }), ...(imports && { import: imports }) }
}

/** A file that only declares services may need variables or a loader, and must not keep members from starting. */
async function membersIn(file: string, isGiven: boolean): Promise<MemberSettings> {
  let loaded: { readonly default?: Config }
  try {
    loaded = await importSettings(pathToFileURL(file).href)
  } catch (error) {
    if (isGiven || /\bmembers\b/.test(readBytesSync(file, moduleBytesMax).toString())) throw error
    note(`${file} is ignored. ${messageOf(error)}`)
    return {}
  }
  warnOfIgnoredConfig(file, loaded)
  const { members = {} } = loaded.default ?? {}
  if (Object(members) !== members)
    throw usageError(`"members" in ${file} is not an object.`, "Write: members: { envFile: '.env', import: 'tsx' }")
  checkOptionNames(`"members" in ${file}`, members, ['envFile', 'import'])
  return members
}

function namesOf(members: MemberSettings, setting: keyof MemberSettings): readonly string[] | undefined {
  return members[setting] === undefined ? undefined : listOfNames(`members.${setting}`, members[setting])
}
