/** Files that hold secrets: only their owner can read them, git ignores them, and a crash leaves the old text or the new one. */
import { existsSync, linkSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { threadId } from 'node:worker_threads'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import { syncFolder } from '../../../engines/sqlite/state-files.ts'
import { ignoreInGit } from '../../../os/git-ignore.ts'
import { readTextSync } from '../../../os/text-decoding.ts'
import { writeFailure } from '../../../os/write-failure.ts'

const editedBytesMax = 4_194_304

/** @throws CardumenError `state-unwritable`, `disk-full`. */
export function writePrivateFile(path: string, text: string): void {
  writeThroughDraft(path, text, renameSync)
}

/** Writes the file unless it exists, and returns its text. Processes that do so at once all get the same. */
export function writePrivateFileOnce(path: string, text: string): string {
  try {
    writeThroughDraft(path, text, linkSync)
    return text
  } catch (error) {
    const existing = readPrivateFile(path)
    if (existing === undefined) throw error
    return existing
  }
}

function writeThroughDraft(path: string, text: string, publish: (draft: string, path: string) => void): void {
  const folder = dirname(path)
  const draft = `${path}.${process.pid}-${threadId}.new`
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    ignoreInGit(folder)
    writeFileSync(draft, text, { mode: 0o600, flush: true })
    publish(draft, path)
    syncFolder(folder)
  } catch (cause) {
    throw writeFailure(path, cause)
  } finally {
    if (existsSync(draft)) rmSync(draft)
  }
}

/**
 * Undefined if the file does not exist.
 * @throws CardumenError `state-unwritable`.
 */
export function readPrivateFile(path: string): string | undefined {
  try {
    return readEditedFile(path)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    if (isCardumenError(cause)) throw cause
    throw new CardumenError('state-unwritable', `${path} cannot be read: ${messageOf(cause)}`, { cause })
  }
}

/** Reads a password, a certificate or settings, which a person may have saved in any editor. */
export function readEditedFile(path: string): string {
  return readTextSync(path, editedBytesMax)
}
