/** Large values in a backup. They are one more table in its file, so that a backup stays a single file. */
import { existsSync } from 'node:fs'
import { CardumenError, isCardumenError, restated } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { type CopyOptions, throwIfCopyCancelled } from '../engines/snapshot.ts'
import {
  anotherBackup,
  type BackedUp,
  type BackupOptions,
  explained,
  openBackup,
  type Restored,
} from '../engines/sqlite/backup.ts'
import { DatabaseSync } from '../engines/sqlite/node-sqlite.ts'
import { countersOf, hasContents } from '../engines/sqlite/state-snapshot.ts'
import { ContentFolder, contentsPath } from '../node/content-folder.ts'
import type { JoinOptions } from '../node/join.ts'
import { stateFolderOf } from '../node/state-folder.ts'
import { readContent } from '../platform/content-files.ts'
import type { Entry } from '../platform/engine.ts'
import { decodeHold, type Hold, holdPrefix } from '../services/contents/interface.ts'
import type { System } from '../services/system.ts'
import { note } from './terminal.ts'

interface PackOptions extends CopyOptions {
  /** Gets a value that this host does not have. */
  readonly fetch?: (hold: Hold) => Promise<Uint8Array | undefined>
}

/** Runs a backup, and adds the large values to it. Joins the system only if other hosts must be asked for one. */
export async function backUpWithContents(
  joining: JoinOptions,
  options: CopyOptions,
  backUp: (options: BackupOptions) => Promise<BackedUp>,
): Promise<BackedUp & { readonly incomplete?: readonly string[] }> {
  await using stack = new AsyncDisposableStack()
  let system: System | undefined
  const fetch = async (hold: Hold): Promise<Uint8Array | undefined> => {
    system ??= stack.use(await (await import('../node/join.ts')).join(joining))
    return await system.contents.find(hold, options.signal)
  }
  let incomplete: readonly string[] = []
  const complete = async (partial: string): Promise<void> => {
    incomplete = await packContents(partial, stateFolderOf(joining), { ...options, fetch })
  }
  const backedUp = await backUp({ ...options, complete })
  return incomplete.length === 0 ? backedUp : { ...backedUp, incomplete }
}

/**
 * Runs a restore, and then writes the backup's large values: any earlier, a member could collect them. Those of the
 * replaced state will be collected, so they go into its file.
 */
export async function restoreWithContents(
  file: string,
  folder: string,
  options: CopyOptions,
  restore: () => Promise<Restored>,
): Promise<Restored> {
  await checkContents(file, folder, options)
  const hadContents = existsSync(contentsPath(folder))
  const restored = await restore()
  await unpackContents(file, folder, options)
  if (restored.replaced !== undefined && hadContents)
    await packContents(restored.replaced, folder, options).catch((error: unknown) =>
      note(`The previous state is kept without its large values: ${messageOf(error)}`),
    )
  return restored
}

/** Adds the values that the rows in a file refer to. Returns the holders of those that were not found. */
async function packContents(file: string, folder: string, options: PackOptions): Promise<string[]> {
  using database = new DatabaseSync(file)
  const files = new ContentFolder(folder, countersOf(database).systemId)
  const holds = neededHolds(database)
  const missing = new Set<string>()
  if (holds.length === 0) return []
  database.exec(`PRAGMA journal_mode = DELETE; BEGIN;
    CREATE TABLE IF NOT EXISTS contents (digest TEXT PRIMARY KEY, bytes BLOB NOT NULL) STRICT`)
  const isPacked = database.prepare('SELECT 1 FROM contents WHERE digest = ?')
  const insert = database.prepare('INSERT INTO contents VALUES (?, ?)')
  for (const [index, hold] of holds.entries()) {
    throwIfCopyCancelled(options.signal)
    options.onProgress?.(index / holds.length)
    if (isPacked.get(hold.digest) !== undefined) continue
    const bytes = (await readContent(files, hold.digest)) ?? (await options.fetch?.(hold))
    if (bytes === undefined) missing.add(hold.holder)
    else insert.run(hold.digest, bytes)
  }
  database.exec('COMMIT')
  return [...missing]
}

/** @throws CardumenError `state-damaged`, and the errors of opening a backup. */
function checkContents(file: string, folder: string, options: CopyOptions): Promise<void> {
  return eachContent(file, folder, options, async (files, digest, bytes) => {
    if ((await files.digestOf(bytes)) !== digest)
      throw new CardumenError('state-damaged', 'a large value does not match its SHA-256')
  })
}

async function unpackContents(file: string, folder: string, options: CopyOptions): Promise<void> {
  try {
    await eachContent(file, folder, options, (files, digest, bytes) => files.write(digest, bytes))
  } catch (error) {
    const hint = 'The state is restored, but not all of its large values: repeat the restore.'
    throw isCardumenError(error) ? restated(error, { hint }) : error
  }
}

/** The holders in a state file whose values are not in the folder. */
export async function holdersWithoutFile(file: string, folder: string): Promise<string[]> {
  using database = openBackup(file)
  const names = new Set(await new ContentFolder(folder, countersOf(database).systemId).list())
  return [...new Set(neededHolds(database).flatMap(({ digest, holder }) => (names.has(digest) ? [] : holder)))]
}

async function eachContent(
  file: string,
  folder: string,
  { signal, onProgress }: CopyOptions,
  use: (files: ContentFolder, digest: string, bytes: Uint8Array) => Promise<void>,
): Promise<void> {
  using database = openBackup(file)
  try {
    if (!hasContents(database)) return
    const files = new ContentFolder(folder, countersOf(database).systemId)
    const digests = database.prepare('SELECT digest FROM contents').all() as { digest: string }[]
    const select = database.prepare('SELECT bytes FROM contents WHERE digest = ?')
    for (const [index, { digest }] of digests.entries()) {
      throwIfCopyCancelled(signal)
      onProgress?.(index / digests.length)
      await use(files, digest, select.get(digest)?.['bytes'] as Uint8Array)
    }
  } catch (error) {
    throw explained(error, file, folder, anotherBackup)
  }
}

function neededHolds(database: DatabaseSync): Hold[] {
  const exists = database.prepare('SELECT 1 FROM kv WHERE key = ?')
  const rows = database.prepare('SELECT key, value FROM kv WHERE key GLOB ?').all(`${holdPrefix}*`)
  return rows
    .flatMap((row) => decodeHold(row as Pick<Entry, 'key' | 'value'>) ?? [])
    .filter(({ isStored, holder }) => isStored && exists.get(holder) !== undefined)
}
