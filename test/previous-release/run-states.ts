/** The previous release leaves runs in every state, by a crash and by a close, and this one finishes them (`fixtures/states.ts`). */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { fieldOf } from '../../src/base/thrown.ts'
import { TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import type { Release } from './host.ts'

const lifeMsMax = 300_000

/**
 * Resolves to a summary.
 * @param installed - a folder with a project for each release.
 */
export async function continueRuns(installed: string, engine: 'SQLite' | 'PostgreSQL'): Promise<string> {
  await using database = engine === 'PostgreSQL' ? await TestPostgres.start() : undefined
  for (const end of ['crash', 'close']) {
    using home = temporaryFolder()
    const env = { ...process.env, CARDUMEN_HOME: home.path, CARDUMEN_ENGINE: database?.newSystem() }
    const live = (release: Release, ...words: readonly string[]): Promise<unknown> =>
      promisify(execFile)(process.execPath, [join(installed, release, 'fixtures/states.ts'), ...words], {
        env,
        timeout: lifeMsMax,
      })
    await live('previous', 'first', end).catch((error: object) => {
      if (end !== 'crash' || fieldOf(error, 'signal') !== 'SIGKILL') throw error
    })
    await live('current', 'second', end)
  }
  return 'after a crash and after a close'
}
