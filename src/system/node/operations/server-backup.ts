/** Backs up and restores a system in etcd or PostgreSQL. The file is the same as for SQLite, so each engine takes the others'. */
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { Lazy } from '../../../base/lazy.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import type { EtcdAccess } from '../../../engines/etcd/etcd-address.ts'
import { revisionAfterLoss, type Snapshot } from '../../../engines/engine-snapshot.ts'
import {
  type BackedUp,
  backUpSnapshot,
  readBackup,
  replacedPath,
  type Restored,
} from '../../../engines/sqlite/state-backup.ts'
import { makeStateFolder, stateFiles } from '../../../engines/sqlite/state-files.ts'
import { hasAllRows, type Transfer } from '../../../engines/engine-transfer.ts'
import type { Origins } from '../../../core/contents/inspect.ts'
import { enrolledHost, readHostFile } from '../../../core/node/hosts/host-file.ts'
import { isHostsKey, memberRows } from '../../../core/node/hosts/host-rows.ts'
import { withRestoredContents } from '../../../core/node/hosts/moving/content-copy.ts'
import { originsOf } from '../../../core/node/hosts/moving/stored-contents.ts'
import {
  beginTransfer,
  checkSameSystem,
  fillWith,
  freeze,
  snapshotOf,
  thaw,
  type TransferOptions,
  writeTo,
} from '../../../core/node/hosts/moving/transfer-steps.ts'
import { hasState } from '../../../core/node/local/state-folder.ts'
import { checkBackup, completeReplaced, PackedContents, type PackingOptions } from './backup-contents.ts'
import {
  keptByRestore,
  noteLiveMembers,
  planRestore,
  type RestoredWork,
  type RestorePlan,
  withoutSecrets,
  withPlan,
} from './restored-work.ts'

export interface RestoredOnServer extends Restored, RestoredWork {
  /** The address, without a password. */
  readonly engine: string
}

const attemptsMax = 3

/**
 * Reads all rows of one moment, while members write. Starts again if the server drops that moment meanwhile.
 * @param options.moved - reads the rows that a system has left in PostgreSQL when it moved away.
 */
export async function backUpServer(
  { engine, systemId }: { readonly engine: EtcdAccess; readonly systemId?: string },
  file: string,
  options: PackingOptions & { readonly moved?: boolean | undefined } = {},
): Promise<BackedUp> {
  const isPostgres = isPostgresAddress(engine.address)
  for (let attempt = 1; ; attempt++) {
    try {
      await using transfer = await beginTransfer(engine, options)
      if (systemId !== undefined) checkSameSystem(transfer, systemId)
      const isLeftOver = isPostgres && options.moved === true && transfer.record?.stage === 'emptied'
      const liveBefore = await transfer.leasedRows(memberRows.prefix)
      const snapshot = await (isLeftOver ? transfer.snapshot(isHostsKey) : snapshotOf(transfer))
      const complete = async (partial: string): Promise<void> => {
        // Contents may take hours, during which the server must not keep its old rows for us.
        await snapshot[Symbol.asyncDispose]?.()
        // A member may have joined or left while the rows were read.
        noteLiveMembers(partial, [...liveBefore, ...(await transfer.leasedRows(memberRows.prefix))])
        await options.complete?.(partial, transfer.objectStore)
      }
      return await backUpSnapshot(snapshot, file, { ...options, complete })
    } catch (error) {
      if (!isCardumenError(error, 'compacted')) throw error
      if (attempt < attemptsMax) continue
      throw isPostgres
        ? error
        : restated(error, { hint: "Set etcd's --auto-compaction-retention to more than a backup takes." })
    }
  }
}

/**
 * Replaces the state on a server, or sets the system up on one that does not have it. For etcd, it enrols this host.
 * @param address - default: that of this host's etcd.
 * @param options.revives - also restores a system that has moved away from there.
 * @throws CardumenError `state-in-use`, and the errors of the file, of the server and of `init`.
 */
export async function restoreOnServer(
  file: string,
  address: string | undefined,
  options: TransferOptions & { readonly revives: boolean },
): Promise<RestoredOnServer> {
  const { folder } = options
  await checkBackup(file, options)
  using backup = readBackup(file)
  using packed = new PackedContents(file, options)
  if (!isPostgresAddress(address)) checkFolder(folder, backup.systemId, file)
  let replaced: string | undefined
  let plan: RestorePlan | undefined
  const written = await writeTo(address ?? enrolledHost(folder).engine.address, options, async (target) => {
    checkSameSystem(target, backup.systemId)
    const { taker, closed = '' } = target.record ?? {}
    if (taker !== undefined && !options.revives)
      throw new CardumenError('state-in-use', closed, {
        hint: `If it is lost there for good, add --engine ${target.label}.`,
      })
    const kept = hasAllRows(target) ? await freezeAndKeep(target, options) : undefined
    replaced = kept?.file
    using unneeded = kept?.isWhole === true ? readBackup(kept.file) : undefined
    const rows = { ...backup, revision: revisionAfterLoss(backup.revision) }
    const storage = { folder, objectStore: target.objectStore }
    const previous = { rows: unneeded, origins: kept?.origins }
    plan = await planRestore(backup, readerOf(target), options)
    const whole = withPlan(withRestoredContents(rows, packed.piecesOf, storage, previous, options), plan)
    await fillWith(target, whole, 'restore', options, keptByRestore)
    await target.open()
  })
  return { folder, ...written, replaced, workPausedIn: plan?.workPausedIn }
}

/** Also reads what an interrupted restore has left. */
function readerOf(target: Transfer): Snapshot['get'] | undefined {
  if (target.record === undefined) return undefined
  const snapshot = new Lazy(async () => await target.snapshot(isHostsKey))
  return async (key) => await (await snapshot.get()).get(key)
}

/** Closes the system, and writes its final state to a file. If that fails, a system that was open is opened again. */
async function freezeAndKeep(
  target: Transfer,
  options: TransferOptions,
): Promise<{ readonly file: string; readonly isWhole: boolean; readonly origins: Origins | undefined }> {
  const { folder } = options
  const wasOpen = target.record?.stage === undefined
  const file = replacedPath(folder)
  makeStateFolder(stateFiles(folder))
  await freeze(target, 'restore')
  try {
    const storage = { folder, objectStore: target.objectStore }
    await backUpSnapshot(await snapshotOf(target), file, { ...options, ...withoutSecrets })
    const isWhole = await completeReplaced(file, storage, options)
    using rows = readBackup(file)
    return { file, isWhole, origins: await originsOf(rows, storage, options) }
  } catch (error) {
    if (wasOpen) await thaw(target)
    throw error
  }
}

/** The folder becomes a host of the restored system, so it must not belong to another. */
function checkFolder(folder: string, systemId: string, file: string): void {
  const host = readHostFile(folder)
  if (host === undefined ? !hasState(folder) : host.systemId === systemId) return
  const what = host === undefined ? 'has a system in SQLite' : `is a host of another system than that of ${file}`
  const first =
    host === undefined ? 'Restore without --engine and then run "cardumen migrate"' : 'Run "cardumen host leave" first'
  throw new CardumenError('state-in-use', `${folder} ${what}.`, {
    hint: `${first}, or choose another folder with --home.`,
  })
}
