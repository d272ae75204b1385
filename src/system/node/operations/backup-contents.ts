/**
 * Files and large values in a backup. They are two more tables in its file, so that a backup stays a single file:
 * `contents` has large values and small files, one in a row, and `content_blocks` has the blocks of larger files.
 */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import {
  type CopyOptions,
  hasHolder,
  type NoteOptions,
  type SnapshotRow,
  throwIfCopyCancelled,
} from '../../../engines/engine-snapshot.ts'
import {
  anotherBackup,
  type BackedUp,
  explained,
  openBackup,
  type Restored,
  type RestoreOptions,
  verifyBackup,
} from '../../../engines/sqlite/state-backup.ts'
import { seal, unseal } from '../../../engines/sqlite/backup-seal.ts'
import { type DatabaseSync, openDatabase } from '../../../engines/sqlite/node-sqlite.ts'
import { formatOf, hasTable } from '../../../engines/sqlite/sqlite-schema.ts'
import { systemFormat } from '../../../engines/system-format.ts'
import { countersOf, rowReaderOf, rowsOf, runsOf } from '../../../engines/sqlite/state-snapshot.ts'
import type { Entry } from '../../../platform/engine.ts'
import type { ObjectStore } from '../../../platform/object-store.ts'
import type { Contents } from '../../../core/contents/client.ts'
import { choiceKey, freshOrigins, locationKey } from '../../../core/contents/inspect.ts'
import {
  decodeReference,
  type ReferenceRow,
  referencePrefix,
  objectRowPrefix,
} from '../../../core/contents/interface.ts'
import { blockBytes } from '../../../core/members/content-operations.ts'
import type { System } from '../../system.ts'
import type { JoinOptions } from '../joining/join-options.ts'
import { contentsPath } from '../../../core/node/platform/content-folder.ts'
import { hostCrypto } from '../../../core/node/platform/host-crypto.ts'
import { stateFolderOf } from '../../../core/node/local/state-folder.ts'
import {
  type ContentStorage,
  ContentReader,
  ContentWriter,
  localStoreOf,
  type Pieces,
  progressAt,
  unlessLost,
} from '../../../core/node/hosts/moving/stored-contents.ts'
import { planRestore, putRows, type RestoredWork, type RestorePlan, withoutSecrets } from './restored-work.ts'

/** Small contents are read and hashed synchronously. After this many, signals and the member's lease get a turn. */
const contentsPerTurnMax = 64

const phase = 'files and large values'

export interface PackingOptions extends CopyOptions {
  /** Adds the contents to the copy of the rows. */
  readonly complete?: (partial: string, objectStore?: ObjectStore) => Promise<void>
}

interface PackOptions extends CopyOptions {
  /** Joins the system, for a content that this host does not have. */
  readonly joined?: () => Promise<Contents>
}

/** Runs a backup, and adds the large values to it. Joins the system only if other hosts must be asked for one. */
export async function backUpWithContents(
  joining: JoinOptions & { readonly command?: string },
  options: CopyOptions,
  backUp: (options: PackingOptions) => Promise<BackedUp>,
): Promise<BackedUp & { readonly incomplete?: readonly string[] }> {
  await using stack = new AsyncDisposableStack()
  let system: System | undefined
  const joined = async (): Promise<Contents> => {
    system ??= stack.use(await (await import('../join.ts')).joinAsCommand(joining.command ?? 'backup', joining))
    return system.internals.contents
  }
  let incomplete: readonly string[] = []
  const complete = async (partial: string, objectStore?: ObjectStore): Promise<void> => {
    incomplete = await packContents(partial, { folder: stateFolderOf(joining), objectStore }, { ...options, joined })
  }
  const backedUp = await backUp({ ...options, ...withoutSecrets, complete })
  return incomplete.length === 0 ? backedUp : { ...backedUp, incomplete }
}

/**
 * Runs a restore in SQLite, and then writes the backup's large values to the folder. If they were written earlier, a
 * member could collect them. The large values of the replaced state will be collected, so they are packed into the
 * file that keeps that state.
 */
export async function restoreWithContents(
  file: string,
  folder: string,
  options: NoteOptions,
  restore: (options: RestoreOptions) => Promise<Restored>,
): Promise<Restored & RestoredWork> {
  await checkBackup(file, options)
  const storage = existsSync(contentsPath(folder)) ? { folder } : undefined
  let plan: RestorePlan | undefined
  const prepare: RestoreOptions['prepare'] = async (copy, readReplaced) => {
    forgetObjects(copy)
    plan = await planRestore(rowsOf(copy), readReplaced, options)
    putRows(copy, plan.rows)
  }
  const restored = await restore({ ...options, prepare })
  await unpackContents(file, folder, options)
  if (restored.replaced !== undefined) await completeReplaced(restored.replaced, storage, options)
  return { ...restored, workPausedIn: plan?.workPausedIn }
}

/** Compares a backup and each of its contents with their SHA-256. @throws CardumenError `state-damaged`, and the errors of opening it. */
export async function checkBackup(file: string, options: NoteOptions): Promise<void> {
  const isSealed = await verifyBackup(file, options)
  using packed = new PackedContents(file, options)
  await packed.forEach(file, async (digest, pieces) => {
    const hash = createHash('sha256')
    for (const piece of pieces) {
      hash.update(piece)
      // Lets a signal arrive.
      if (piece.length >= blockBytes) await setImmediate()
    }
    if (hash.digest('hex') !== digest)
      throw new CardumenError('state-damaged', 'a file or large value does not match its SHA-256')
  })
  if (!isSealed)
    options.onNote?.(`${file} has no checksum, so only its structure, files and large values were checked.`)
}

/**
 * Makes a whole backup of a replaced state, and returns whether that has succeeded. It throws only if the contents are in a
 * database, where the restore would destroy them at once.
 * @param storage - undefined if it has no contents.
 */
export async function completeReplaced(
  file: string,
  storage: ContentStorage | undefined,
  options: NoteOptions,
): Promise<boolean> {
  try {
    await unseal(file)
    const missing = storage === undefined ? [] : await packContents(file, storage, options)
    // A damaged state is kept with its log, which a checksum would not cover.
    if (!existsSync(`${file}-wal`)) await seal(file, options)
    return missing.length === 0
  } catch (error) {
    if (storage?.objectStore !== undefined) throw error
    options.onNote?.(
      `The previous state is kept without ${storage === undefined ? 'a checksum' : 'its large values'}: ${messageOf(error)}`,
    )
    return false
  }
}

/**
 * Deletes the restored rows about objects, since those may be gone, or belong to a system that still runs. A location
 * stays only if the backup lacks the content's bytes. The restored system may read that object, but never removes it.
 */
function forgetObjects(database: DatabaseSync): void {
  const tables = ['contents', 'content_blocks'].filter((table) => hasTable(database, table))
  const digest = `substr(kv.key, ${locationKey('').length + 1})`
  const isUnneeded = [
    `NOT EXISTS (SELECT 1 FROM kv ref WHERE ref.key > '${referencePrefix}' || ${digest} AND ref.key < '${referencePrefix}' || ${digest} || '0')`,
    ...tables.map((table) => `${digest} IN (SELECT digest FROM ${table})`),
  ]
  database.exec(`DELETE FROM kv WHERE key GLOB '${objectRowPrefix}*' AND (${isUnneeded.join(' OR ')})`)
  const { key, value } = freshOrigins(hostCrypto).rowAt()
  database
    .prepare('INSERT OR REPLACE INTO kv SELECT ?, ?, revision, created_revision, NULL FROM kv WHERE key = ?')
    .run(key, value, choiceKey)
}

/** Adds the contents that the rows in a file refer to. Returns the holders of those that were not found. */
async function packContents(file: string, storage: ContentStorage, options: PackOptions): Promise<string[]> {
  using database = openDatabase(file)
  const missing = new Set<string>()
  if ((await neededReferences(database).next()).done === true) return []
  database.exec(`PRAGMA journal_mode = DELETE; BEGIN;
    CREATE TABLE IF NOT EXISTS contents (digest TEXT PRIMARY KEY, bytes BLOB NOT NULL) STRICT;
    CREATE TABLE IF NOT EXISTS content_blocks
      (digest TEXT NOT NULL, position INTEGER NOT NULL, bytes BLOB NOT NULL, PRIMARY KEY (digest, position)) STRICT`)
  const isPacked = database.prepare(
    'SELECT 1 FROM contents WHERE digest = ?1 UNION ALL SELECT 1 FROM content_blocks WHERE digest = ?1',
  )
  // Node binds some empty arrays as NULL.
  const insert = database.prepare("INSERT INTO contents VALUES (?, coalesce(?, x''))")
  const insertBlock = database.prepare('INSERT INTO content_blocks VALUES (?, ?, ?)')
  const deleteBlocks = database.prepare('DELETE FROM content_blocks WHERE digest = ?')
  const reader = new ContentReader({ ...countersOf(database), get: rowReaderOf(database) }, storage, options)
  const isWhole = (referenceRow: ReferenceRow): boolean =>
    referenceRow.isFile !== true || referenceRow.sizeBytes <= blockBytes
  const packCopy = async (referenceRow: ReferenceRow, pieces: Pieces): Promise<boolean> => {
    const hash = createHash('sha256')
    const gathered: Uint8Array[] = []
    let position = 0
    try {
      for await (const piece of pieces) {
        throwIfCopyCancelled(options.signal)
        hash.update(piece)
        if (isWhole(referenceRow)) gathered.push(piece)
        else insertBlock.run(referenceRow.digest, position++, piece)
      }
    } catch (error) {
      unlessLost(error)
    }
    const isIntact = hash.digest('hex') === referenceRow.digest
    if (!isIntact) deleteBlocks.run(referenceRow.digest)
    else if (isWhole(referenceRow)) insert.run(referenceRow.digest, Buffer.concat(gathered))
    return isIntact
  }
  const pack = async (referenceRow: ReferenceRow): Promise<boolean> => {
    for await (const pieces of reader.copiesOf(referenceRow)) if (await packCopy(referenceRow, pieces)) return true
    // This release cannot ask the members of an earlier one.
    const contents = formatOf(database) === systemFormat ? await options.joined?.() : undefined
    if (contents === undefined) return false
    if (referenceRow.isFile === true)
      return await packCopy(referenceRow, contents.read(referenceRow, { signal: options.signal }))
    // This keeps the value on this host too.
    const bytes = await contents.find(referenceRow, options.signal).catch(unlessLost)
    return bytes !== undefined && (await packCopy(referenceRow, [bytes]))
  }
  let count = 0
  for await (const referenceRow of neededReferences(database)) {
    if (++count % contentsPerTurnMax === 0) await setImmediate()
    throwIfCopyCancelled(options.signal)
    options.onProgress?.(progressAt(referenceRow.digest), phase)
    if (isPacked.get(referenceRow.digest) === undefined && !(await pack(referenceRow))) missing.add(referenceRow.holder)
  }
  database.exec('COMMIT')
  return [...missing]
}

async function unpackContents(file: string, folder: string, options: CopyOptions): Promise<void> {
  try {
    using packed = new PackedContents(file, options)
    // The writer gets no rows, so it knows of no bucket and writes to the folder.
    const writer = new ContentWriter({ systemId: packed.systemId, get: () => undefined }, { folder }, options)
    await packed.forEach(folder, (digest, pieces) => writer.write(digest, pieces))
    await writer.finish()
  } catch (error) {
    const hint = 'The state is restored, but not all of its files and large values: repeat the restore.'
    throw isCardumenError(error) ? restated(error, { hint }) : error
  }
}

/** The holders in a state file whose contents are neither in the folder nor in a bucket. */
export async function holdersWithoutFile(file: string, folder: string): Promise<string[]> {
  using database = openBackup(file)
  const { files } = localStoreOf(folder, countersOf(database).systemId)
  const get = rowReaderOf(database)
  const holders = new Set<string>()
  for await (const { digest, holder } of neededReferences(database))
    if (get(locationKey(digest)) === undefined && !(await files.has(digest))) holders.add(holder)
  return [...holders]
}

/** The contents in a backup. */
export class PackedContents implements Disposable {
  readonly #file: string
  readonly #database: DatabaseSync
  readonly #options: CopyOptions
  readonly #tables: readonly string[]

  /** @throws the errors of opening a backup. */
  constructor(file: string, options: CopyOptions) {
    const database = openBackup(file)
    this.#file = file
    this.#database = database
    this.#options = options
    // An older backup may have only the first table.
    this.#tables = ['contents', 'content_blocks'].filter((table) => hasTable(database, table))
  }

  get systemId(): string {
    return countersOf(this.#database).systemId
  }

  /** Undefined if the backup lacks the content. */
  readonly piecesOf = (digest: string): Iterable<Uint8Array> | undefined => {
    const table = this.#tables.find((each) =>
      this.#database.prepare(`SELECT 1 FROM ${each} WHERE digest = ?`).get(digest),
    )
    return table === undefined ? undefined : this.#pieces(table, digest)
  }

  /** @param target - the destination of the contents, for error messages. */
  async forEach(
    target: string,
    use: (digest: string, pieces: Iterable<Uint8Array>) => Promise<unknown>,
  ): Promise<void> {
    if (this.#tables.length === 0) return
    try {
      const lists = this.#tables.map((table) => `SELECT DISTINCT digest, '${table}' AS name FROM ${table}`)
      const digests = this.#database.prepare(`${lists.join(' UNION ALL ')} ORDER BY digest`)
      let count = 0
      for (const { digest, name } of digests.iterate() as Iterable<{ digest: string; name: string }>) {
        if (++count % contentsPerTurnMax === 0) await setImmediate()
        this.#options.onProgress?.(progressAt(digest), phase)
        await use(digest, this.#pieces(name, digest))
      }
    } catch (error) {
      throw explained(error, this.#file, target, anotherBackup)
    }
  }

  [Symbol.dispose](): void {
    this.#database.close()
  }

  *#pieces(table: string, digest: string): Generator<Uint8Array> {
    const order = table === 'contents' ? '' : 'ORDER BY position'
    const pieces = this.#database.prepare(`SELECT bytes FROM ${table} WHERE digest = ? ${order}`)
    for (const { bytes } of pieces.iterate(digest)) {
      throwIfCopyCancelled(this.#options.signal)
      yield bytes as Uint8Array
    }
  }
}

/** Reads page by page, so that no query is open while the caller writes. */
async function* neededReferences(database: DatabaseSync): AsyncGenerator<ReferenceRow> {
  const row = database.prepare('SELECT key FROM kv WHERE key = ?')
  const holders = { get: (key: string) => row.get(key) as SnapshotRow | undefined, runs: runsOf(database) }
  const page = database.prepare('SELECT key, value FROM kv WHERE key > ? AND key < ? ORDER BY key LIMIT 1000')
  let after: string | undefined = referencePrefix
  while (after !== undefined) {
    const rows = page.all(after, `${referencePrefix}g`) as unknown as Pick<Entry, 'key' | 'value'>[]
    for (const referenceRow of rows.map(decodeReference))
      if (referenceRow?.isStored === true && (await hasHolder(holders, referenceRow.holder))) yield referenceRow
    after = rows.at(-1)?.key
  }
}
