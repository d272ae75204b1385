/** Opens the state file, even while other processes open, close, repair or replace it. */
import type { DatabaseSync } from 'node:sqlite'
import { statSync } from 'node:fs'
import { monotonicMs } from '../monotonic.ts'
import type { Failure } from '../engine-thread.ts'
import { isFailedSyncMarked, recoverFromFailedSync } from './failed-sync.ts'
import { openForWriting, readSystemId } from './schema.ts'
import { isBusy } from './sqlite-failure.ts'
import type { StateFiles } from './state-folder.ts'
import { fileCheckMs } from './bounds.ts'

export interface OpenState {
  readonly database: DatabaseSync
  readonly systemId: string
  readonly file: OpenFile
}

/** @throws SQLite's errors (busy only after `waitMs`); CardumenError `state-newer`, `state-damaged`, `state-unwritable`. */
export async function openState(files: StateFiles, waitMs: number): Promise<OpenState> {
  const deadline = performance.now() + waitMs
  for (;;) {
    try {
      if (isFailedSyncMarked(files)) recoverFromFailedSync(files)
      const opened = tryOpen(files.database)
      if (opened !== undefined) return opened
    } catch (error) {
      if (!isBusy(error) || performance.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, 1 + Math.random() * 4))
  }
}

/** Undefined if a restore replaced the file in the meantime. */
function tryOpen(path: string): OpenState | undefined {
  const before = identityOf(path)
  const database = openForWriting(path)
  try {
    const systemId = readSystemId(database)
    if (before === undefined || before === identityOf(path)) return { database, systemId, file: new OpenFile(path) }
  } catch (error) {
    database.close()
    throw error
  }
  database.close()
  return undefined
}

/**
 * Checks whether the state file that this process has open is still the one in its folder.
 *
 * If the folder is deleted, or moved away and created again, a process that has the old file open would continue forever
 * as a separate system that no other process can find. So each process checks from time to time. It compares inode
 * numbers without opening the file, since closing any handle of it would drop SQLite's locks.
 */
export class OpenFile {
  readonly #path: string
  readonly #opened: string | undefined
  #checkedMs = monotonicMs()

  /** Create it right after SQLite has opened the file. */
  constructor(path: string) {
    this.#path = path
    this.#opened = identityOf(path)
  }

  /** Checks at most once per `fileCheckMs`. If the disk does not answer, the file counts as still in place. */
  isLost(): boolean {
    const nowMs = monotonicMs()
    if (nowMs - this.#checkedMs < fileCheckMs) return false
    this.#checkedMs = nowMs
    try {
      return identityOf(this.#path) !== this.#opened
    } catch {
      return false
    }
  }

  get failure(): Failure {
    return {
      code: 'state-damaged',
      message: `${this.#path} was removed or replaced while it was open`,
      executed: 'unknown',
      hint: 'Stop the members of a system before you remove its state folder; join again to start a new system.',
    }
  }
}

/** Undefined if the file does not exist. */
function identityOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false })
  return found && `${found.dev}:${found.ino}`
}
