/** Writes figures into their files. Benches that run at the same time take turns, so that none loses another's parts. */
import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { withBaselines } from './baselines.ts'
import { withHeadlines } from './headlines.ts'
import type { Run } from './suite.ts'
import { withFigures } from './table.ts'

const RETRY_MS = 20
/** A lock that is held for this long was left by a bench that was killed. */
const HELD_MS_MAX = 10_000

export interface Pages {
  readonly manual: string
  readonly baselines: string
  readonly readme: string
}

/** A part goes to the manual if that has its table, and otherwise to the baselines. The README repeats a few rows. */
export async function recordFigures(
  { manual, baselines, readme }: Pages,
  run: Run,
  names: readonly string[],
): Promise<void> {
  let others: readonly string[] = []
  await rewrite(manual, (text) => {
    const shown = names.filter((name) => text.includes(`\n**${name}**`))
    others = names.filter((name) => !shown.includes(name))
    return withFigures(text, run, shown)
  })
  await rewrite(baselines, (text) => withBaselines(text, run, others))
  await rewrite(readme, (text) => withHeadlines(text, run))
}

async function rewrite(file: string, change: (text: string) => string): Promise<void> {
  const lock = `${file}.lock`
  for (let waitedMs = 0; waitedMs < HELD_MS_MAX; waitedMs += RETRY_MS) {
    if (await tryLock(lock)) break
    await delay(RETRY_MS)
  }
  try {
    await writeFile(file, change(await readFile(file, 'utf8')))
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
