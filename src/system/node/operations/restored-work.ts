/**
 * What a backup and a restore do to work, on every engine.
 *
 * A backup notes which members were alive. After a restore they are gone, and this tells their runs from those that had crashed.
 * A restore keeps the pause of all work, and writes it together with the backup's rows, so no member sees the system without it.
 * A backup lacks the variables of detached programs, so a restore takes those that the replaced state still has. It needs
 * the key only to take encrypted ones into a system in clear, and takes no clear ones into an encrypted system.
 */
import type { DatabaseSync } from 'node:sqlite'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import type { NoteOptions, Snapshot } from '../../../engines/engine-snapshot.ts'
import { openDurably } from '../../../engines/sqlite/sqlite-schema.ts'
import { countersOf, rowReaderOf } from '../../../engines/sqlite/state-snapshot.ts'
import { isEncrypted, keyRingKey } from '../../../platform/encryption.ts'
import { variablesPrefix } from '../../../compute/detached/inspect.ts'
import { backupMembersKey, backupMembersValue } from '../../../core/members/backup-members.ts'
import { workPauseKey } from '../../../core/members/work-pause.ts'
import type { Row } from '../../../core/store/row-formats.ts'
import { memberRows } from '../../../core/node/hosts/host-rows.ts'
import { encryptionKeyOf } from '../../../core/node/local/encryption-key.ts'

/** The keys that a restore into PostgreSQL or etcd does not delete, so that it still finds them if it is killed and repeated. */
export const keptByRestore: readonly string[] = [workPauseKey]

/** For every backup that is written. */
export const withoutSecrets: { readonly secretPrefix: string } = { secretPrefix: variablesPrefix }

export interface RestoredWork {
  /** Where all work was paused: in the replaced state or in the backup. */
  readonly workPausedIn?: 'replaced' | 'backup' | undefined
}

export interface RestorePlan extends RestoredWork {
  /** They take the place of the backup's rows with the same keys. */
  readonly rows: readonly Row[]
}

/** @param live - the members' rows from PostgreSQL or etcd. A backup of SQLite already contains them. */
export function noteLiveMembers(backupFile: string, live: readonly Pick<Row, 'value'>[] = []): void {
  using backup = openDurably(backupFile)
  const own = backup.prepare("SELECT value FROM kv WHERE key GLOB ? || '*'").all(memberRows.prefix)
  const values = [...own, ...live].map(({ value }) => value as Uint8Array)
  if (values.length === 0) return
  const value = backupMembersValue(values, rowReaderOf(backup)(backupMembersKey)?.value)
  putRows(backup, [{ key: backupMembersKey, value }])
}

/** Adds rows without a lease to a state file that no member uses. */
export function putRows(database: DatabaseSync, rows: readonly Row[]): void {
  const { revision } = countersOf(database)
  const put = database.prepare("INSERT OR REPLACE INTO kv VALUES (?1, coalesce(?2, x''), ?3, ?3, NULL)")
  for (const { key, value } of rows) put.run(key, value, revision)
}

/** @param readReplaced - undefined if there is no state to replace. */
export async function planRestore(
  backup: Pick<Snapshot, 'get' | 'rows'>,
  readReplaced: Snapshot['get'] | undefined,
  { onNote }: NoteOptions = {},
): Promise<RestorePlan> {
  const rows: Row[] = []
  try {
    // A row is older than the backup and is never changed, so the backup has its data key, also after a rotation.
    const hasRing = (await backup.get(keyRingKey)) !== undefined
    for await (const { key } of backup.rows(variablesPrefix)) {
      const row = await readReplaced?.(key)
      const value = row && (hasRing ? row.value : await decryptedIn(readReplaced as Snapshot['get'], row.value))
      if (value !== undefined && isEncrypted(value) === hasRing) rows.push({ key, value })
    }
    const pause = await readReplaced?.(workPauseKey)
    if (pause !== undefined) return { rows: [...rows, pause], workPausedIn: 'replaced' }
  } catch (error) {
    if (!isCardumenError(error, 'state-damaged')) throw error
    onNote?.(`The previous state does not tell whether work was paused: ${messageOf(error)}`)
  }
  return { rows, workPausedIn: (await backup.get(workPauseKey)) && 'backup' }
}

/** Returns the bytes as they are if this process lacks the key of that state. */
async function decryptedIn(get: Snapshot['get'], bytes: Uint8Array): Promise<Uint8Array> {
  const key = isEncrypted(bytes) ? encryptionKeyOf() : undefined
  const row = key === undefined ? undefined : await get(keyRingKey)
  if (key === undefined || row === undefined) return bytes
  const { KeyRing, ringRowOf, userKeyOf } = await import('../../../core/node/encryption/key-ring.ts')
  const ring = attempt(() => new KeyRing({ get: () => Promise.resolve(undefined) }, ringRowOf(row), userKeyOf(key)))
  return ring?.decryptNow(bytes) ?? bytes
}

export function withPlan(backup: Snapshot, { rows }: RestorePlan): Snapshot {
  const { revision } = backup
  const keys = new Set(rows.map(({ key }) => key))
  return {
    ...backup,
    async *rows() {
      for await (const row of backup.rows()) if (!keys.has(row.key)) yield row
      for (const { key, value } of rows) yield { key, value, revision, createdRevision: revision }
    },
  }
}
