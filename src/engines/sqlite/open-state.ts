/** Opens the state file, even while other processes open, close, repair or replace it. */
import { Connection } from './connection.ts'
import { isFailedSyncMarked, recoverFromFailedSync } from './failed-sync.ts'
import { readSystemId } from './schema.ts'
import { isBusy } from './sqlite-failure.ts'
import type { StateFiles } from './state-folder.ts'

export interface OpenState {
  readonly connection: Connection
  readonly systemId: string
}

/** @throws SQLite's errors (busy only after `waitMs`); CardumenError `state-newer`, `state-damaged`, `state-unwritable`. */
export async function openState(files: StateFiles, waitMs: number): Promise<OpenState> {
  const deadline = performance.now() + waitMs
  for (;;) {
    let connection: Connection | undefined
    try {
      if (isFailedSyncMarked(files)) recoverFromFailedSync(files)
      connection = new Connection(files, 'write')
      return { connection, systemId: readSystemId(connection.database) }
    } catch (error) {
      connection?.close()
      if (!isBusy(error) || performance.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, 1 + Math.random() * 4))
  }
}
