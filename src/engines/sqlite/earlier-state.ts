/**
 * A state file in an earlier format (`../system-format.ts`). Members check the format only when they open the
 * file, so it is raised only while no other process has it open.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { ownIdentity, ProcessProbe } from '../../os/process-life.ts'
import { conversionKey } from '../../platform/carried-runs.ts'
import { type LeasedRow, systemFormat } from '../system-format.ts'
import { errorOf } from '../engine-thread.ts'
import { monotonicMs } from '../monotonic.ts'
import type { Snapshot } from '../engine-snapshot.ts'
import { lockExisting, opened } from './state-backup.ts'
import { walBytesMax } from './sqlite-bounds.ts'
import { type LeaseRow, leaseRows } from './sqlite-leases.ts'
import { Room } from './disk-room.ts'
import { runTables } from './runs/run-schema.ts'
import { formatOf, hasRunTables, isRecognised } from './sqlite-schema.ts'
import { failureOf } from './sqlite-failure.ts'
import { stateFiles } from './state-files.ts'
import { uncheckedSnapshotOf } from './state-snapshot.ts'

const mebibyte = 1_048_576
/** SQLite's log takes whole pages, of the old rows, the new ones and their indexes. */
const loggedPerMovedByte = 8

/** Every holder of a lease has closed the file. The trigger exists only in some files of the second format. */
const raiseSql = `
  DROP TRIGGER IF EXISTS reused_run_id;
  DELETE FROM leases;
  DELETE FROM kv WHERE lease IS NOT NULL;
  INSERT OR IGNORE INTO kv SELECT '${conversionKey}', x'', revision, revision, NULL FROM counters;
  PRAGMA user_version = ${systemFormat};`

/** Resolves to false, and changes nothing, if a process keeps the earlier state open. @throws CardumenError `disk-full` */
export async function raiseStateFormat(folder: string): Promise<boolean> {
  const files = stateFiles(folder)
  try {
    await checkRoomToConvert(folder)
    using database = await lockExisting(files)
    if (database === undefined || !isRecognised(database, files.database)) return true
    if (formatOf(database) === systemFormat) return true
    const missingTables = hasRunTables(database) ? '' : runTables
    database.exec(`PRAGMA synchronous = EXTRA; BEGIN; ${missingTables}; ${raiseSql} COMMIT`)
    return true
  } catch (error) {
    if (!isCardumenError(error)) throw errorOf(failureOf(error, 'no'))
    if (error.code !== 'state-in-use') throw error
    // Another process of this release may have been faster.
    return !(await isEarlierState(folder))
  }
}

/**
 * No release can use a system whose conversion has filled the disk, so it begins only with room for a copy of the runs.
 * @throws CardumenError `disk-full`
 */
async function checkRoomToConvert(folder: string): Promise<void> {
  using connection = await opened(stateFiles(folder))
  if (hasRunTables(connection.database)) return
  const sizeSql = "SELECT total(length(key) + length(value)) AS size FROM kv WHERE key GLOB 'durable/*'"
  const sizeBytes = Number(connection.statement(sizeSql).get()?.['size'])
  const neededBytes = mebibyte + sizeBytes + Math.min(walBytesMax, loggedPerMovedByte * sizeBytes)
  if (new Room(folder, connection.files.ballast).fits(neededBytes)) return
  const message = `The conversion needs about ${Math.ceil(neededBytes / mebibyte)} MiB in ${folder}, which the disk cannot spare.`
  throw new CardumenError('disk-full', message, { hint: 'Free some space, or purge runs with the earlier release.' })
}

async function isEarlierState(folder: string): Promise<boolean> {
  using connection = await opened(stateFiles(folder))
  return formatOf(connection.database) < systemFormat
}

/** Leaves out the rows of processes that have died. */
export async function leasedRowsOfState(folder: string, prefix: string): Promise<LeasedRow[]> {
  using connection = await opened(stateFiles(folder))
  const rowsOfLease = connection.statement('SELECT key, value FROM kv WHERE lease = ? AND instr(key, ?) = 1')
  return leaseRows(connection)
    .filter(mayBeHeld)
    .flatMap(({ id, ttlMs, expiresMs }) => {
      const rows = rowsOfLease.all(id, prefix) as unknown as Omit<LeasedRow, 'idleMs'>[]
      return rows.map((row) => ({ ...row, idleMs: monotonicMs() - (expiresMs - ttlMs) }))
    })
}

/** The rows of this moment, while members continue to write. */
export async function snapshotOfEarlierState(folder: string): Promise<Snapshot & AsyncDisposable> {
  using stack = new DisposableStack()
  const connection = stack.use(await opened(stateFiles(folder)))
  connection.database.exec('BEGIN')
  const rows = uncheckedSnapshotOf(connection.database)
  stack.move()
  return { ...rows, [Symbol.asyncDispose]: async () => connection.close() }
}

function mayBeHeld(lease: LeaseRow): boolean {
  const probe = new ProcessProbe(lease, ownIdentity())
  const liveness = probe.look()
  probe.close()
  return liveness === 'unknowable' ? lease.expiresMs > monotonicMs() : liveness !== 'dead'
}
