/**
 * Takes files and large values along when rows go to another place.
 *
 * The bytes are copied while the target reads the snapshot, and the rows with their new locations come last. So a
 * target that has all rows also has all contents, before any member can look for them or collect them.
 */
import { CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import {
  type CopyOptions,
  hasHolder,
  type Snapshot,
  type SnapshotRow,
  throwIfCopyCancelled,
} from '../../../../engines/engine-snapshot.ts'
import {
  choiceKey,
  freshOrigins,
  locationKey,
  type Origins,
  originsKey,
  removalOf,
  storeOfRow,
} from '../../../contents/inspect.ts'
import { decodeReference, type ReferenceRow, referencePrefix, objectRowPrefix } from '../../../contents/interface.ts'
import { confirmedDatabaseKey } from '../../../members/confirmed-database.ts'
import { blockBytes } from '../../../members/content-operations.ts'
import { hostCrypto } from '../../platform/host-crypto.ts'
import {
  type ContentStorage,
  ContentReader,
  ContentWriter,
  originsOf,
  type Pieces,
  progressAt,
} from './stored-contents.ts'

/** Small contents wait mostly for round trips and syncs. A large one is copied alone. */
const smallAtOnce = 16
const holdersShownMax = 5

type Row = Pick<SnapshotRow, 'key' | 'value'>
/** Returns the rows to add, or undefined if the content was not found. */
type CopyOne = (referenceRow: ReferenceRow) => Promise<readonly Row[] | undefined>

/**
 * Adds the contents to the snapshot of a migration. Objects in a bucket stay there, and the target may remove the same
 * objects as the source.
 * @throws CardumenError `content-missing` while the rows are read, unless `allowMissing` is set.
 */
export function withMovedContents(
  snapshot: Snapshot,
  from: ContentStorage,
  to: ContentStorage,
  options: CopyOptions & { readonly allowMissing?: boolean | undefined },
): Snapshot {
  if (from.folder === to.folder && (from.objectStore ?? to.objectStore) === undefined) return snapshot
  const reader = new ContentReader(snapshot, from, options)
  const copy = async (writer: ContentWriter, referenceRow: ReferenceRow): ReturnType<CopyOne> => {
    const location = await snapshot.get(locationKey(referenceRow.digest))
    if (location !== undefined && storeOfRow(location) === 'bucket') return []
    for await (const pieces of reader.copiesOf(referenceRow))
      try {
        return listOf(await writer.write(referenceRow.digest, pieces))
      } catch (error) {
        if (!isCardumenError(error, 'content-missing') && !isCardumenError(error, 'digest-mismatch')) throw error
      }
    return undefined
  }
  async function* added(): AsyncGenerator<Row> {
    const writer = yield* openWriter(snapshot, await originsOf(snapshot, from, options), to, options)
    const missing = yield* copyAll(snapshot, (referenceRow) => copy(writer, referenceRow), options)
    await writer.finish()
    if (missing.length > 0 && options.allowMissing !== true)
      throw new CardumenError(
        'content-missing',
        `Files or large values were not found, such as those of ${missing.join(', ')}.`,
        {
          hint: `Nothing has moved. If other hosts have them, copy the folder "contents" from the state folder of each into ${from.folder}. If they are lost, add --allow-missing.`,
        },
      )
  }
  // The source is closed for good, so the target is not a copy.
  return rewritten(snapshot, (row) => storeOfRow(row) !== 'database' && row.key !== confirmedDatabaseKey, added)
}

/**
 * Adds the contents to the snapshot of a restore. Every content gets a new object, since the earlier one may be gone,
 * or belong to a system that still runs.
 * @param packed - undefined for a content that the backup lacks.
 * @param replaced.rows - a state whose objects in buckets are no longer needed.
 * @param replaced.origins - says which of those objects the target may remove.
 */
export function withRestoredContents(
  backup: Snapshot,
  packed: (digest: string) => Pieces | undefined,
  to: ContentStorage,
  replaced: { readonly rows: Snapshot | undefined; readonly origins: Origins | undefined },
  options: CopyOptions,
): Snapshot {
  const copy = async (writer: ContentWriter, { digest }: ReferenceRow): ReturnType<CopyOne> => {
    const pieces = packed(digest)
    if (pieces !== undefined) return listOf(await writer.write(digest, pieces))
    const location = await backup.get(locationKey(digest))
    return location !== undefined && storeOfRow(location) === 'bucket' ? [location] : []
  }
  const isStillUsed = async ({ key }: Row): Promise<boolean> =>
    packed(key.slice(locationKey('').length)) === undefined && (await backup.get(key)) !== undefined
  async function* added(): AsyncGenerator<Row> {
    const fresh = (await backup.get(choiceKey)) && freshOrigins(hostCrypto)
    const writer = yield* openWriter(backup, replaced.origins ?? fresh, to, options)
    yield* copyAll(backup, (referenceRow) => copy(writer, referenceRow), options)
    await writer.finish()
    for await (const row of replaced.rows?.rows(objectRowPrefix) ?? [])
      if (storeOfRow(row) === 'bucket' && !(await isStillUsed(row))) yield removalOf(row)
  }
  return rewritten(backup, ({ key }) => !key.startsWith(objectRowPrefix), added)
}

/** Yields the target's row of origins, and returns a writer that goes by it. The target must exist by now. */
async function* openWriter(
  rows: Snapshot,
  origins: Origins | undefined,
  to: ContentStorage,
  options: CopyOptions,
): AsyncGenerator<Row, ContentWriter> {
  const row = origins?.rowAt(await to.objectStore?.identity?.())
  if (row !== undefined) yield row
  const get: Snapshot['get'] = (key) =>
    key === originsKey ? row && { ...row, revision: 0, createdRevision: 0 } : rows.get(key)
  return new ContentWriter({ systemId: rows.systemId, get }, to, options)
}

function rewritten(snapshot: Snapshot, isKept: (row: Row) => boolean, added: () => AsyncIterable<Row>): Snapshot {
  const { revision } = snapshot
  return {
    ...snapshot,
    async *rows() {
      for await (const row of snapshot.rows()) if (row.key !== originsKey && isKept(row)) yield row
      for await (const { key, value } of added()) yield { key, value, revision, createdRevision: revision }
    },
  }
}

/** Copies each content that has a reference once. Returns some of the existing holders whose content was not found. */
async function* copyAll(snapshot: Snapshot, copy: CopyOne, options: CopyOptions): AsyncGenerator<Row, string[]> {
  const missing: string[] = []
  const running: Promise<readonly Row[]>[] = []
  const copyOrNote = async (referenceRow: ReferenceRow): Promise<readonly Row[]> => {
    const rows = await copy(referenceRow)
    if (rows !== undefined || missing.length >= holdersShownMax) return rows ?? []
    for await (const row of snapshot.rows(`${referencePrefix}${referenceRow.digest}/`)) {
      const each = decodeReference(row)
      if (each?.isStored !== true || !(await hasHolder(snapshot, each.holder))) continue
      missing.push(each.holder)
      break
    }
    return []
  }
  try {
    let last = ''
    for await (const row of snapshot.rows(referencePrefix)) {
      const referenceRow = decodeReference(row)
      if (referenceRow?.isStored !== true || referenceRow.digest === last) continue
      last = referenceRow.digest
      throwIfCopyCancelled(options.signal)
      options.onProgress?.(progressAt(last), 'files and large values')
      const copying = copyOrNote(referenceRow)
      // An error is thrown below, when this copy is awaited.
      copying.catch(() => undefined)
      running.push(copying)
      while (running.length >= (referenceRow.sizeBytes > blockBytes ? 1 : smallAtOnce))
        yield* await (running.shift() ?? [])
    }
    while (running.length > 0) yield* await (running.shift() ?? [])
    return missing
  } finally {
    await Promise.allSettled(running)
  }
}

function listOf(row: Row | undefined): Row[] {
  return row === undefined ? [] : [row]
}
