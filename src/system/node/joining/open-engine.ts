/** Chooses the engine of a state folder or an address, and opens it. PostgreSQL and etcd are loaded only where they are used. */
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import type { Password, SharedPassword } from '../../../engines/shared-password.ts'
import { openSqliteEngine } from '../../../engines/sqlite/sqlite-engine.ts'
import { type KeyOptions, openConverted, withEncryption } from '../conversion/open-converted.ts'
import type { JobThread } from '../../../compute/node/jobs/job-thread.ts'
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { HostFile } from '../../../core/node/hosts/host-file.ts'
import { engineAddressOf, engineVariable, isEnrolled, isPostgresFolder } from '../../../core/node/local/state-folder.ts'
import { checkSqliteIsMeant, createsByDefault, hasSqliteSystem } from '../../../core/node/local/system-choice.ts'
import { ownLevel } from '../../../base/version.ts'
import type { JoinOptions } from './join-options.ts'
import { encryptionKeyOf } from '../../../core/node/local/encryption-key.ts'

/** Undefined if the state folder is not enrolled. */
export async function hostOf(folder: string): Promise<HostFile | undefined> {
  return isEnrolled(folder) ? (await import('../../../core/node/hosts/host-file.ts')).enrolledHost(folder) : undefined
}

export interface EngineOptions extends Pick<JoinOptions, 'engine' | 'create' | 'signal'>, Partial<KeyOptions> {
  /** Called when a problem with PostgreSQL stops the engine from working, and again when that is over. */
  readonly warn?: ((text: string) => void) | undefined
  readonly password?: Password | SharedPassword | undefined
  /** With false, a system in an earlier format fails with `state-older` instead of being converted. */
  readonly raisesFormat?: boolean
  /** See `ConvertingOptions`. */
  readonly hasBegunConversion?: boolean
  /** See `poolerLocationOf`. */
  readonly servesPrograms?: boolean
}

/** @param folder - the one that `stateFolderOf` gives for the same options. */
export async function openEngine(
  folder: string,
  host: HostFile | undefined,
  options: EngineOptions = {},
): Promise<Engine> {
  const { signal, password, warn, raisesFormat = true, hasBegunConversion, keyUse, ...location } = options
  const raise = async (): Promise<void> => {
    const { placeOf, raiseFormat } = await import('../conversion/earlier-system.ts')
    await raiseFormat({ ...placeOf(location, folder), postgresPassword: password, signal })
  }
  return await openConverted(() => openAsStored(folder, host, options), {
    raiseFormat: raisesFormat ? raise : undefined,
    hasBegunConversion,
    encryptionKey: encryptionKeyOf(options.encryptionKey),
    keyUse,
    signal,
    warn,
  })
}

async function openAsStored(folder: string, host: HostFile | undefined, options: EngineOptions): Promise<Engine> {
  const { signal, create: creates = createsByDefault(), password, ...location } = options
  const address = engineAddressOf(location) ?? host?.engine.address
  if (isPostgresAddress(address)) {
    const { openPostgresEngine } = await import('../../../engines/postgres/postgres-engine.ts')
    const { poolerLocationOf, renewalPath } = await import('../../../core/node/hosts/pooler-location.ts')
    // Another process cannot call a password function.
    const canShare = password === undefined || typeof password === 'string'
    return await openPostgresEngine({
      address,
      signal,
      creates,
      password,
      warn: options.warn,
      renewalFile: renewalPath(folder),
      pooler: canShare ? await poolerLocationOf(folder, { url: address, password }, options.servesPrograms) : undefined,
    })
  }
  if (isPostgresFolder(folder))
    throw new CardumenError('option-invalid', `${folder} belongs to a system in PostgreSQL, but there is no URL.`, {
      hint: `Give it in ${engineVariable}, or in the option engine.`,
    })
  if (address === undefined && !creates && !hasSqliteSystem(folder))
    throw new CardumenError('system-absent', `There is no system in ${folder}, and this process may not create one.`, {
      hint: `Check ${engineVariable} and CARDUMEN_HOME. To create it, join once without create: false and CARDUMEN_CREATE=no.`,
    })
  if (address === undefined) {
    checkSqliteIsMeant(location, folder)
    return await openSqliteEngine({ folder, signal })
  }
  const { openHostEngine, openUnenrolledEngine } = await import('../../../core/node/hosts/host-engine.ts')
  if (host === undefined) return await openUnenrolledEngine(folder, address, signal, creates)
  return await openHostEngine(folder, { ...host, engine: { ...host.engine, address } }, signal)
}

/** A job thread borrows its owner's engine. It opens its own only while the owner joins again, or is of another release. */
export async function borrowOrOpen(
  url: string,
  thread: JobThread | undefined,
  openOwn: () => Promise<Engine>,
): Promise<Engine> {
  const port = thread?.owner && thread.connectToEngine(ownLevel)
  if (port === undefined) return await openOwn()
  const { borrowEngine } = await import('../../../engines/postgres/lending/borrowed-engine.ts')
  const engine = await borrowEngine(port, url).catch(recoverWith(undefined, 'closed'))
  const encryptionKey = thread?.owner?.encryptionKey
  if (engine === undefined || encryptionKey === undefined) return engine ?? (await openOwn())
  return await withEncryption(engine, { encryptionKey }).catch(async (error: unknown) => {
    await engine.close()
    throw error
  })
}
