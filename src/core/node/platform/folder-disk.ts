/**
 * The interface of `src/platform/disk.ts` on the files of a real folder.
 *
 * File names are never paths. After a file is created, removed or renamed, the folder is synced too, so that the change
 * survives a crash, as `src/platform/disk.ts` promises.
 */
import { constants } from 'node:fs'
import { mkdir, open, readdir, rename, rm, type FileHandle } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { checkFileName, type Disk, type DiskFile } from '../../../platform/disk.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'

/** Never follows a symbolic link, which could lead out of the folder. Windows has no such flag. */
const openFlags = constants.O_RDWR | constants.O_CREAT | (constants.O_NOFOLLOW ?? 0)

/** Creates the folder if necessary. @throws CardumenError `state-unwritable`. */
export async function openDisk(folder: string): Promise<Disk> {
  await makeFolder(resolve(folder)).catch((cause: unknown) => {
    throw new CardumenError('state-unwritable', `The folder ${folder} cannot be created: ${textOf(cause)}`, { cause })
  })
  const opened = new Set<string>()
  const pathOf = (name: string): string => join(folder, checkFileName(name))
  return {
    open: (name) => withDiskErrors(() => openFile(pathOf(name), name, folder, opened)),
    list: () => withDiskErrors(async () => (await readdir(folder)).sort()),
    rename: (source, target) =>
      withDiskErrors(async () => {
        await rename(pathOf(source), pathOf(target))
        await syncFolder(folder)
      }),
    remove: (name) =>
      withDiskErrors(async () => {
        await rm(pathOf(name), { force: true })
        await syncFolder(folder)
      }),
  }
}

/** Also syncs the parents of new folders: a file survives a crash only if its folder does. */
async function makeFolder(folder: string): Promise<void> {
  const firstMade = await mkdir(folder, { recursive: true, mode: 0o700 })
  if (firstMade === undefined) return
  for (let made = folder; made.length >= firstMade.length; made = dirname(made)) await syncFolder(dirname(made))
}

async function openFile(path: string, name: string, folder: string, opened: Set<string>): Promise<DiskFile> {
  if (opened.has(name)) throw new CardumenError('option-invalid', `The file "${name}" is already open.`)
  opened.add(name)
  try {
    const handle = await open(path, openFlags, 0o600)
    try {
      // Necessary even if the file existed: the process that created it may have been killed before it synced the folder.
      await syncFolder(folder)
    } catch (error) {
      await handle.close()
      throw error
    }
    return fileOf(handle, name, () => void opened.delete(name))
  } catch (error) {
    opened.delete(name)
    throw error
  }
}

function fileOf(handle: FileHandle, name: string, onClosed: () => void): DiskFile {
  let closing: Promise<void> | undefined
  return {
    name,
    size: () => withDiskErrors(async () => (await handle.stat()).size),
    read: (offset, sizeBytes) => withDiskErrors(() => readFully(handle, offset, sizeBytes)),
    write: (offset, bytes) => withDiskErrors(() => writeFully(handle, offset, bytes.slice())),
    truncate: (sizeBytes) => withDiskErrors(() => handle.truncate(sizeBytes)),
    sync: () => withDiskErrors(() => handle.datasync()),
    close: () => (closing ??= withDiskErrors(() => handle.close().finally(onClosed))),
  }
}

async function readFully(handle: FileHandle, offset: number, sizeBytes: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(sizeBytes)
  let filled = 0
  while (filled < sizeBytes) {
    const { bytesRead } = await handle.read(bytes, filled, sizeBytes - filled, offset + filled)
    if (bytesRead === 0) break
    filled += bytesRead
  }
  return bytes.slice(0, filled)
}

async function writeFully(handle: FileHandle, offset: number, bytes: Uint8Array): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await handle.write(bytes, written, bytes.length - written, offset + written)
    written += bytesWritten
  }
}

async function syncFolder(folder: string): Promise<void> {
  if (process.platform === 'win32') return // A folder cannot be synced there; the file system journals it.
  const handle = await open(folder, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

async function withDiskErrors<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act()
  } catch (cause) {
    if (cause instanceof CardumenError) throw cause
    const code = ['ENOSPC', 'EDQUOT', 'EFBIG'].includes(codeOf(cause) ?? '') ? 'disk-full' : 'disk-failed'
    throw new CardumenError(code, `The disk failed: ${textOf(cause)}`, { cause })
  }
}

function codeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
