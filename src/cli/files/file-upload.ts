/**
 * Stores one file of `put`.
 *
 * A target is left as it is only if its SHA-256 is that of the source: equal sizes and times do not prove equal contents.
 * The name of an upload follows from the state of its source, so a later `put` continues it only if that has not changed.
 */
import { hash } from 'node:crypto'
import { type BigIntStats, constants, createReadStream, openSync, statSync } from 'node:fs'
import { type FileHandle, open, readlink } from 'node:fs/promises'
import { Socket } from 'node:net'
import process from 'node:process'
import { addAbortSignal, type Readable } from 'node:stream'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { type Files, type FileStat, permissionsOf, type PutOptions, type Stat } from '../../files/storage/interface.ts'
import { lastName } from '../../admin/path-text.ts'
import { wrongKind } from '../shell/print-failure.ts'
import { hashOf, pieceBytes, piecesOf } from './local-reading.ts'
import type { LocalFile } from './local-sources.ts'
import { continuedBytesMin, type FileJob, type Outcome } from './file-transfer.ts'

type Job = FileJob<LocalFile>

export interface UploadOptions {
  readonly copies?: number
  readonly follow?: boolean
  /** False for a shared store, where an upload with a name would first be copied to this machine's disk. */
  readonly canContinue?: boolean
  /** Throws if the target must stay as it is. It is not called for a target that is unchanged. */
  readonly checkWrite?: (path: string, present: Stat | undefined) => Promise<void>
}

export async function upload(files: Files, job: Job, given: UploadOptions): Promise<Outcome> {
  const { copies, follow, canContinue, checkWrite } = given
  const { source, target, signal } = job
  const present = await storedAt(files, target)
  if (present?.kind === 'folder') throw wrongKind(target, 'a folder, not a file')
  const options: PutOptions = {
    copies: copies ?? (present?.kind === 'file' ? present.copies : undefined),
    parents: job.isTargetNamed,
    onProgress: (doneBytes) => job.onProgress(doneBytes),
    signal,
  }
  if (job.file === 'stream') {
    await checkWrite?.(target, present)
    return await putStream(files, job, streamOf(source), options)
  }
  if (job.file === 'link') {
    const bytes = await readlink(source, 'buffer')
    const digest = hash('sha256', bytes)
    if (present?.kind === 'file' && present.isSymbolicLink === true && present.digest === digest)
      return { ...present, isUnchanged: true }
    await checkWrite?.(target, present)
    return await files.put(target, bytes, { ...options, isSymbolicLink: true })
  }
  // The file may have been replaced by a link or a pipe since its folder was read.
  const { O_RDONLY, O_NONBLOCK, O_NOFOLLOW } = constants
  await using handle = await open(
    source,
    O_RDONLY | O_NONBLOCK | (job.isSourceNamed || follow === true ? 0 : O_NOFOLLOW),
  )
  const stats = await handle.stat({ bigint: true })
  if (!stats.isFile()) throw changed(source)
  // Windows has no permission bits, so a put from there keeps the mode of the stored file.
  const before = present?.kind === 'file' ? permissionsOf(present) : undefined
  const mode = process.platform === 'win32' ? before : Number(stats.mode) & 0o777
  if (present?.kind === 'file' && mode === before && (await isSame(job, handle, stats, present))) {
    if (copies !== undefined && copies !== present.copies) await files.setCopies(target, copies)
    return { ...present, isUnchanged: true }
  }
  await checkWrite?.(target, present)
  const sizeBytes = Number(stats.size)
  let continuedBytes = 0
  const piecesFrom = (offset: number): AsyncIterable<Uint8Array> => {
    continuedBytes = offset
    return steadyPieces(source, handle, stats, offset)
  }
  const whole = sizeBytes < pieceBytes ? Buffer.concat(await Array.fromAsync(piecesFrom(0))) : undefined
  const put = (upload?: string): Promise<FileStat> =>
    files.put(target, whole ?? piecesFrom, { ...options, modifiedMs: Number(stats.mtimeMs), mode, upload })
  if (sizeBytes < continuedBytesMin || canContinue === false) return { ...(await put()), continuedBytes }
  const name = hash('sha256', `${stateOf(stats)} ${target}`)
  const stored = await put(name).catch((error: unknown) => {
    // The same command, run at the same time, has taken the upload over.
    if (isCardumenError(error, 'closed') && error.executed === 'no') return put()
    throw error
  })
  return { ...stored, continuedBytes }
}

/** Finds only exactly this name: the same text with its accents in another form is another file. */
export async function storedAt(files: Files, path: string): Promise<Stat | undefined> {
  const stat = await files.stat(path).catch(recoverWith(undefined, 'name-unknown', 'object-unknown'))
  return stat?.name === lastName(path) ? stat : undefined
}

/** A read of a silent pipe would block a thread, which Ctrl-C cannot end. Only Linux polls named pipes reliably. */
function streamOf(source: string): Readable {
  if (source === '-') return process.stdin
  if (process.platform !== 'linux' || !statSync(source).isFIFO()) return createReadStream(source)
  return new Socket({ fd: openSync(source, constants.O_RDONLY | constants.O_NONBLOCK), writable: false })
}

function putStream(files: Files, { target, signal }: Job, stream: Readable, options: PutOptions): Promise<FileStat> {
  return files.put(
    target,
    addAbortSignal(
      signal,
      stream.on('error', () => undefined),
    ),
    options,
  )
}

async function isSame(job: Job, handle: FileHandle, stats: BigIntStats, present: FileStat): Promise<boolean> {
  if (present.isSymbolicLink === true) return false
  if (present.sizeBytes !== Number(stats.size) || present.modifiedMs !== Number(stats.mtimeMs)) return false
  return (await hashOf(handle, present.sizeBytes, job)).digest('hex') === present.digest
}

/** Fails before its end if the file has changed, so that a mixture of two versions is never stored. */
async function* steadyPieces(
  path: string,
  handle: FileHandle,
  before: BigIntStats,
  offset: number,
): AsyncGenerator<Uint8Array> {
  // The files of /proc say that they are empty, but are not.
  if (before.size === 0n) yield await handle.readFile()
  else yield* piecesOf(handle, offset, Number(before.size))
  if (stateOf(await handle.stat({ bigint: true })) !== stateOf(before)) throw changed(path)
}

/** Includes the time of the last change, which unlike the modification time cannot be set back. */
function stateOf({ dev, ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return [dev, ino, size, mtimeNs, ctimeNs].join(' ')
}

function changed(path: string): CardumenError {
  return new CardumenError('file-changed', `${path} changed while it was read, and was not stored.`, {
    hint: 'Repeat the command when nothing writes to the file.',
  })
}
