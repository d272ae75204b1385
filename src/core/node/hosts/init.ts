/** `cardumen init`: creates a system in etcd, with its role and its authority, and enrols this host. It starts nothing. */
import { createHmac, hash } from 'node:crypto'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { type EtcdAccess, parseEtcdAddress } from '../../../engines/etcd/etcd-address.ts'
import { openEtcdEngine } from '../../../engines/etcd/etcd-engine.ts'
import { readPrivateFile } from '../local/private-file.ts'
import { hasState } from '../local/state-folder.ts'
import { Administration } from './administration.ts'
import { alreadyEnrolled, attemptOf, checkRepeated, completeEnrolment } from './enrolment.ts'
import { engineCaPath } from './etcd-config.ts'
import { type HostFile, readHostFile } from './host-file.ts'
import { checkHostLocation, hostLocationOf, type HostLocationOptions } from './host-location.ts'
import { engineAddressKey, enterHost, hostRows } from './host-rows.ts'
import { type PasswordOptions, readEngineCa, secureEngine } from './root-access.ts'

export interface InitOptions extends HostLocationOptions, PasswordOptions {
  readonly folder: string
  readonly engine: string
  /** The file of etcd's authority. Default: the one that `etcd-config` left in the state folder. */
  readonly engineCa?: string | undefined
  /** Enrols this host even if the system has hosts already. */
  readonly existing?: boolean | undefined
  /** Writes a system into etcd before the engine is opened. Any state in the folder is then the caller's concern. */
  readonly fill?: (root: EtcdAccess) => Promise<unknown>
}

/**
 * May be repeated, whether it was killed or has succeeded.
 * @throws CardumenError `state-in-use` if the folder or the prefix has another system, `engine-refused`, `name-taken`.
 */
export async function initSystem(options: InitOptions): Promise<HostFile> {
  const { folder, engine: address, fill } = options
  const { prefix } = parseEtcdAddress({ address })
  const before = readHostFile(folder)
  if (fill === undefined && before !== undefined) {
    if (before.engine.address !== address) throw alreadyEnrolled(folder, before)
    return checkRepeated(folder, before, options)
  }
  if (fill === undefined && hasState(folder))
    throw new CardumenError('state-in-use', `${folder} already has a system, in SQLite.`, {
      hint: `Move it with "cardumen migrate --to ${address}". To begin with an empty one, run "cardumen down" and remove the files state.* there.`,
    })
  const ca = engineCaOf(options, before)
  checkHostLocation(options)
  const root = await secureEngine(folder, { address, ca }, options)
  const location = await hostLocationOf({ ...before, ...options }, address)
  await fill?.(root)
  await using administration = new Administration(root, await openEtcdEngine({ ...root, folder, acceptsEarlier: true }))
  const { engine } = administration
  const attempt = attemptOf(folder)
  const id = before?.id ?? hash('sha256', attempt).slice(0, 16)
  // Two commands that run at once must give the host the same password.
  const password = createHmac('sha256', attempt).update(root.password).digest('hex')
  const other = (await hostRows.list(engine)).find((row) => row.value.id !== id)
  if (other !== undefined && fill === undefined && options.existing !== true)
    throw new CardumenError(
      'state-in-use',
      `etcd already has a system under ${prefix}, with the host "${other.name}".`,
      {
        hint: 'Choose another prefix, or join that system with a token. If all of its hosts are lost, add --existing.',
      },
    )
  if (!(await enterHost(engine, { id, ...location })))
    throw new CardumenError('name-taken', `Another host has just taken the name "${location.name}".`)
  // etcd may have moved since `host engine` stored an address, which this host's agent would adopt.
  await engine.delete(engineAddressKey)
  return completeEnrolment(folder, { ...(await administration.admit(id, password)), ...location })
}

function engineCaOf({ folder, engine, engineCa }: InitOptions, before: HostFile | undefined): string | undefined {
  if (engineCa !== undefined) return readEngineCa(engineCa)
  return engine.startsWith('etcd+plain:') ? undefined : (readPrivateFile(engineCaPath(folder)) ?? before?.engine.ca)
}
