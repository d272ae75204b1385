/** Settles what holds for a member from its options, the variables and its role, and warns of likely mistakes in them. */
import { checkRelease } from '../../../base/name.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import { type SharedPassword, sharePassword } from '../../../engines/shared-password.ts'
import type { JobThread } from '../../../compute/node/jobs/job-thread.ts'
import { capabilitiesVariable, parseCapabilities } from '../../../core/naming/environment.ts'
import { copyVariable } from '../../../compute/keeper/interface.ts'
import type { HostFile } from '../../../core/node/hosts/host-file.ts'
import { engineAddressOf, stateFolderOf } from '../../../core/node/local/state-folder.ts'
import { logOf, type MemberLog } from '../../../core/node/local/logger.ts'
import { refuseBesideRemembered } from '../../../core/node/local/remembered-system.ts'
import { refuseMisspeltVariables, refuseIgnoredName } from '../../../core/node/local/system-choice.ts'
import { type RoleSwitches, switchesOf } from '../../../core/node/local/role-switches.ts'
import type { JoinOptions, RoleOptions } from './join-options.ts'
import { type EngineOptions, hostOf } from './open-engine.ts'
import { encryptionKeyOf } from '../../../core/node/local/encryption-key.ts'

const releaseVariable = 'CARDUMEN_RELEASE'

export interface JoinSettings {
  readonly folder: string
  readonly address: string | undefined
  /** The address, if it is one of PostgreSQL. */
  readonly url: string | undefined
  readonly enrolment: HostFile | undefined
  readonly password: string | SharedPassword | undefined
  readonly encryptionKey: string | undefined
  readonly capabilities: JoinOptions['capabilities']
  readonly release: string | undefined
  /** Set if the member represents a copy of a kept service. */
  readonly copy: string | undefined
  readonly switches: RoleSwitches
  readonly log: MemberLog
  readonly engineOptions: EngineOptions
}

export async function joinSettingsOf(options: RoleOptions, thread: JobThread | undefined): Promise<JoinSettings> {
  const address = engineAddressOf(options)
  const folder = stateFolderOf(options)
  const url = isPostgresAddress(address) ? address : undefined
  const log = logOf(options.logger)
  if (url !== undefined) refuseIgnoredName(options, url)
  const password = url && (thread?.owner?.password ?? sharePassword(options.password))
  const encryptionKey = encryptionKeyOf(thread?.owner?.encryptionKey ?? options.encryptionKey)
  // If the system started this process, the variable is set, possibly empty, and contains all of its capabilities.
  const text = process.env[capabilitiesVariable]
  const { capabilities = text === undefined ? undefined : parseCapabilities(text) } = options
  const { release = process.env[releaseVariable] || undefined } = options
  if (release !== undefined) checkRelease(options.release === undefined ? releaseVariable : 'release', release)
  // Only the first member of a kept service's copy represents it. Later members and child processes must not.
  const copy = process.env[copyVariable]
  if (copy !== undefined) Reflect.deleteProperty(process.env, copyVariable)
  const enrolment = await hostOf(folder)
  const { role = 'program', command } = options
  const switches = switchesOf(role, command)
  // If another process or thread has started this member, it has chosen the system.
  const isStarted = thread?.owner !== undefined || text !== undefined || switches.isSupervised
  if (!isStarted) refuseMisspeltVariables()
  if (!isStarted && options.engine === undefined) await refuseBesideRemembered(options)
  const create = thread?.owner === undefined && options.create
  const engineOptions = {
    ...options,
    create,
    raisesFormat: switches.raisesFormat,
    servesPrograms: isStarted && role === 'mount',
    password,
    encryptionKey,
    keyUse: switches.keyUse,
    warn: switches.logsProblems ? log.warn : undefined,
  }
  return {
    folder,
    address,
    url,
    enrolment,
    password,
    encryptionKey,
    capabilities,
    release,
    copy,
    switches,
    log,
    engineOptions,
  }
}
