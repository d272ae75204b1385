/** Files that hold secrets: only their owner can read them, git ignores them, and a crash leaves the old text or the new one. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { threadId } from 'node:worker_threads'
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { syncFolder } from '../../engines/sqlite/state-folder.ts'

/** @throws CardumenError `state-unwritable`. */
export function writePrivateFile(path: string, text: string): void {
  const folder = dirname(path)
  const draft = `${path}.${process.pid}-${threadId}.new`
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    if (!existsSync(join(folder, '.gitignore'))) writeFileSync(join(folder, '.gitignore'), '*\n')
    writeFileSync(draft, text, { mode: 0o600, flush: true })
    renameSync(draft, path)
    syncFolder(folder)
  } catch (cause) {
    throw new CardumenError('state-unwritable', `${path} cannot be written: ${messageOf(cause)}`, { cause })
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
    throw new CardumenError('state-unwritable', `${path} cannot be read: ${messageOf(cause)}`, { cause })
  }
}

/** Reads a file that a person may have saved on Windows: with a byte order mark, in UTF-8 or UTF-16. */
export function readEditedFile(path: string): string {
  const bytes = readFileSync(path)
  return new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : bytes[0] === 0xfe ? 'utf-16be' : 'utf-8').decode(bytes)
}
