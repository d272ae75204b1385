/** Backs up and restores a system in etcd. The file is the same as for SQLite, so either engine takes the other's. */
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import type { EtcdAccess } from '../../../engines/etcd/address.ts'
import { EtcdClient } from '../../../engines/etcd/client.ts'
import { SystemTransfer } from '../../../engines/etcd/system-transfer.ts'
import { revisionAfterLoss } from '../../../engines/snapshot.ts'
import {
  type BackedUp,
  type BackupOptions,
  backUpSnapshot,
  readBackup,
  replacedPath,
  type Restored,
} from '../../../engines/sqlite/backup.ts'
import { makeStateFolder, stateFiles } from '../../../engines/sqlite/state-folder.ts'
import { hasState } from '../../state-folder.ts'
import { enrolledHost, readHostFile } from '../host-file.ts'
import { isHostsKey } from '../host-rows.ts'
import { initSystem } from '../init.ts'
import { checkSameSystem, fillWith, freezeAndSave, type TransferOptions, unfinished } from './transfer-steps.ts'

export interface RestoredInEtcd extends Restored {
  readonly engine: string
}

const attemptsMax = 3

/** Reads all rows at one revision, while members write. Starts again if etcd compacts that revision meanwhile. */
export async function backUpEtcd(
  { engine, systemId }: { readonly engine: EtcdAccess; readonly systemId?: string },
  file: string,
  options: BackupOptions = {},
): Promise<BackedUp> {
  using client = new EtcdClient(engine)
  for (let attempt = 1; ; attempt++) {
    try {
      const transfer = await SystemTransfer.begin(client)
      if (systemId !== undefined) checkSameSystem(transfer, systemId, engine.address)
      return await backUpSnapshot(await transfer.snapshot(isHostsKey), file, options)
    } catch (error) {
      if (!isCardumenError(error, 'compacted')) throw error
      if (attempt === attemptsMax)
        throw restated(error, { hint: "Set etcd's --auto-compaction-retention to more than a backup takes." })
    }
  }
}

/**
 * Replaces the state in etcd, or sets the system up in an etcd that does not have it, and enrols this host.
 * @param address - default: that of this host's engine.
 * @throws CardumenError `state-in-use`, and the errors of the file and of `init`.
 */
export async function restoreInEtcd(
  file: string,
  address: string | undefined,
  options: TransferOptions,
): Promise<RestoredInEtcd> {
  const { folder } = options
  const engine = address ?? enrolledHost(folder).engine.address
  using backup = readBackup(file)
  const host = readHostFile(folder)
  if (host === undefined ? hasState(folder) : host.systemId !== backup.systemId) {
    const what = host === undefined ? 'has a system in SQLite' : `is a host of another system than that of ${file}`
    const first =
      host === undefined
        ? 'Restore without --engine and then run "cardumen migrate"'
        : 'Run "cardumen host leave" first'
    throw new CardumenError('state-in-use', `${folder} ${what}.`, {
      hint: `${first}, or choose another folder with --home.`,
    })
  }
  let replaced: string | undefined
  let revision = revisionAfterLoss(backup.revision)
  const fill = async (root: EtcdAccess): Promise<void> => {
    using client = new EtcdClient(root)
    const transfer = await SystemTransfer.begin(client)
    checkSameSystem(transfer, backup.systemId, engine)
    const { taker, closed = '' } = transfer.record ?? {}
    if (taker !== undefined && address === undefined)
      throw new CardumenError('state-in-use', closed, {
        hint: `If that host is lost for good, add --engine ${engine}.`,
      })
    if (transfer.hasAllRows) {
      makeStateFolder(stateFiles(folder))
      replaced = replacedPath(folder)
      await freezeAndSave(transfer, { file: replaced, closed: unfinished('restore') }, options)
    }
    await fillWith(client, transfer, { ...backup, revision }, 'restore', options)
    await transfer.open()
    revision = transfer.revision
  }
  await initSystem({ ...options, engine, fill })
  return { folder, engine, revision, replaced }
}
