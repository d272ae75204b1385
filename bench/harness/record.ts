/** Writes figures into the manual. Benches that run at the same time take turns, so that none loses another's tables. */
import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import type { Run } from './suite.ts'
import { withFigures } from './table.ts'

const RETRY_MS = 20
/** A lock that is held for this long was left by a bench that was killed. */
const HELD_MS_MAX = 10_000

export async function recordFigures(file: string, run: Run, names: readonly string[]): Promise<void> {
  const lock = `${file}.lock`
  for (let waitedMs = 0; waitedMs < HELD_MS_MAX; waitedMs += RETRY_MS) {
    if (await tryLock(lock)) break
    await delay(RETRY_MS)
  }
  try {
    await writeFile(file, withFigures(await readFile(file, 'utf8'), run, names))
  } finally {
    await rmdir(lock)
  }
}

async function tryLock(lock: string): Promise<boolean> {
  try {
    await mkdir(lock)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}
