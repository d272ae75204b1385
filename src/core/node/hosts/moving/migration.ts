/**
 * Moves a system between SQLite, etcd and PostgreSQL.
 *
 * The source is closed for good before the target opens, so at no moment can both be written:
 *
 *     close the source, copy rows and contents to the closed target, mark the source as moved, open the target
 *
 * Before the mark, a repeated command starts again. The mark names the copy, so after it a repeated command opens that
 * copy and no other. A closed SQLite target is a backup file in the state folder.
 */
import { existsSync, rmSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { isPostgresAddress } from '../../../../engines/engine-address.ts'
import { parseEtcdAddress } from '../../../../engines/etcd/etcd-address.ts'
import type { Snapshot } from '../../../../engines/engine-snapshot.ts'
import {
  backUpSnapshot,
  lastRevision,
  lockState,
  readBackup,
  restoreState,
  verifyBackup,
} from '../../../../engines/sqlite/state-backup.ts'
import { makeStateFolder, stateFiles, syncFolder } from '../../../../engines/sqlite/state-files.ts'
import { hasAllRows, type Transfer } from '../../../../engines/engine-transfer.ts'
import { hostFilePath } from '../../local/state-folder.ts'
import { type HostFile, readHostFile } from '../host-file.ts'
import { withMovedContents } from './content-copy.ts'
import { fileSource, serverSource, type Source } from './migration-source.ts'
import type { ContentStorage } from './stored-contents.ts'
import { beginTransfer, checkSameSystem, fillWith, type TransferOptions, writeTo } from './transfer-steps.ts'

export interface MigrationOptions extends TransferOptions {
  /** The address of a server. Default: the state folder's file, or the etcd in which it is enrolled. */
  readonly from?: string | undefined
  /** A system in PostgreSQL has a state folder of its own. It matters only if contents are on the hosts' disks. */
  readonly fromFolder?: string
  readonly toFolder?: string
  /** Moves the system even if some of its files or large values are not found. */
  readonly allowMissing?: boolean | undefined
}

export interface Migrated {
  /** The address of the server without its password, or the path of the SQLite file. */
  readonly engine: string
  /** The revision from which the system continues. */
  readonly revision: number
}

/**
 * @param to - an address, or `sqlite`.
 * @throws CardumenError `state-in-use`, `system-absent`, `state-damaged`, `content-missing`, `disk-full`, `cancelled`,
 * and the errors of the servers and of `init`.
 */
export async function migrate(to: string, options: MigrationOptions): Promise<Migrated> {
  const { folder } = options
  const isToEtcd = to !== 'sqlite' && !isPostgresAddress(to)
  if (isToEtcd) parseEtcdAddress({ address: to })
  const host = readHostFile(folder)
  const from = options.from === undefined || options.from === host?.engine.address ? host : options.from
  if (from === undefined && to === 'sqlite') return await inSqlite(folder)
  if (from === to) return await stay({ address: to }, options)
  if (isToEtcd && host !== undefined && from === host && host.engine.address === to)
    return await stay(host.engine, options)
  if (isToEtcd && typeof from === 'object') {
    const hint =
      'To move it to another etcd, run "cardumen migrate --to sqlite" first. For other endpoints of the same etcd, use "cardumen host engine".'
    throw new CardumenError('state-in-use', `The system is in ${from.engine.address}.`, { hint })
  }
  await using source = from === undefined ? await fileSource(folder) : await serverSource(from, options)
  if (typeof from === 'string' && !isPostgresAddress(to)) await checkFolderIsFree(source, host, to, folder)
  const migrated =
    to === 'sqlite'
      ? await toSqlite(source, typeof from === 'object' ? from : undefined, options)
      : await writeTo(to, options, (target) => toServer(source, target, options))
  // After a move to PostgreSQL the folder stays enrolled, so that a program without the URL is told where the system is.
  if (typeof from === 'object' && to === 'sqlite') {
    rmSync(hostFilePath(folder))
    syncFolder(folder)
  }
  return migrated
}

async function toServer(source: Source, target: Transfer, options: MigrationOptions): Promise<void> {
  checkSameSystem(target, source.systemId)
  if (source.moved === undefined) {
    if (target.record === undefined ? !target.wasEmpty : hasAllRows(target)) {
      const hint = isPostgresAddress(target.label)
        ? 'Choose another schema with "?schema=NAME".'
        : 'Choose another prefix, or join that system with a token.'
      throw new CardumenError('state-in-use', `${target.label} already has a state, which would be lost.`, { hint })
    }
    await source.handOver(async (snapshot) => {
      const storage = { folder: options.toFolder ?? options.folder, objectStore: target.objectStore }
      await fillWith(
        target,
        withMovedContents(snapshot, storageOf(source, options), storage, options),
        'migrate',
        options,
      )
      return { address: target.label, transfer: target.id }
    })
  } else if (source.moved.transfer !== target.record?.transfer || target.record.stage === 'emptied')
    throw source.refusal(source.moved)
  if (target.record?.stage === 'filling') await target.open()
}

async function toSqlite(source: Source, host: HostFile | undefined, options: MigrationOptions): Promise<Migrated> {
  const { folder } = options
  const file = join(folder, 'state-arriving.db')
  const address = host === undefined ? `SQLite in ${folder} on ${hostname()}` : `SQLite on the host "${host.name}"`
  if (source.moved === undefined) {
    makeStateFolder(stateFiles(folder))
    rmSync(file, { force: true })
    await source.handOver(async (snapshot) => {
      await backUpSnapshot(withMovedContents(snapshot, storageOf(source, options), { folder }, options), file, options)
      await verifyBackup(file)
      return { address, transfer: source.transfer?.id ?? '' }
    })
  } else if (![address, host?.id].includes(source.moved.address)) throw source.refusal(source.moved)
  if (existsSync(file)) {
    if (!(await hasArrived(file, folder))) await restoreState(file, folder, { isFinal: true })
    rmSync(file)
  }
  return await inSqlite(folder)
}

/** Whether an interrupted command has restored the file already. The system may have been used since. */
async function hasArrived(file: string, folder: string): Promise<boolean> {
  using arriving = readBackup(file)
  const present = await openStateOf(folder)
  return present?.systemId === arriving.systemId && present.revision >= arriving.revision
}

/** A move from a server that the folder does not belong to must not replace or hide the folder's own system. */
async function checkFolderIsFree(
  source: Source,
  host: HostFile | undefined,
  to: string,
  folder: string,
): Promise<void> {
  const isHostOfTarget = host?.systemId === source.systemId && host.engine.address === to
  const hint = 'Choose another folder with --home.'
  if (host !== undefined && !isHostOfTarget)
    throw new CardumenError('state-in-use', `${folder} is a host of the system in ${host.engine.address}.`, {
      hint: `${hint} Or run "cardumen host leave" first, with --force if that system has moved.`,
    })
  const present = await openStateOf(folder)
  if (present === undefined || (source.moved !== undefined && present.systemId === source.systemId)) return
  throw new CardumenError('state-in-use', `${folder} already has a system in SQLite.`, { hint })
}

/** Undefined if the folder has no SQLite file, or its system has moved. */
async function openStateOf(folder: string): Promise<Pick<Snapshot, 'systemId' | 'revision'> | undefined> {
  if (!existsSync(stateFiles(folder).database)) return undefined
  using state = await lockState(folder)
  return state.moved === undefined ? state : undefined
}

function storageOf({ transfer }: Source, { folder, fromFolder = folder }: MigrationOptions): ContentStorage {
  return { folder: fromFolder, objectStore: transfer?.objectStore }
}

async function inSqlite(folder: string): Promise<Migrated> {
  return { engine: stateFiles(folder).database, revision: await lastRevision(folder) }
}

/** A move to where the system is changes nothing, except that it abandons a move that was killed before its mark. */
async function stay(access: HostFile['engine'], options: TransferOptions): Promise<Migrated> {
  await using transfer = await beginTransfer(access, options)
  const { record, label } = transfer
  if (record === undefined) throw new CardumenError('system-absent', `There is no system at ${label}.`)
  if (record.stage === 'frozen' && record.taker === undefined) await transfer.open()
  else if (record.closed !== undefined)
    throw new CardumenError('state-in-use', record.closed, { hint: 'Finish that first.' })
  return { engine: label, revision: transfer.revision }
}
