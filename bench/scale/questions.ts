/** What an operator asks of a system with many kept runs. A question fails if it finds runs when it should not, or the reverse. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { System } from '../../src/cardumen.ts'
import type { BenchConsole } from './bench-console.ts'
import type { KeptStore } from './kept-store.ts'

export interface Asked {
  readonly store: KeptStore
  readonly system: System
  /** It is new in each round, so it has no earlier answers. */
  readonly page: BenchConsole
  readonly packageFolder: string
}

export interface Question {
  readonly what: string
  /** No index has the answer, so the time grows with the number of runs that match. */
  readonly readsAllMatches?: boolean
  /** Its time includes that of starting a process and joining the system. */
  readonly isCommand?: boolean
  ask(asked: Asked): Promise<unknown>
}

type RunFilter = Partial<Record<'state' | 'functionName' | 'tag' | 'queue' | 'prefix', string>>

interface Filter {
  readonly what: string
  readonly filter: RunFilter
  readonly isEmpty?: boolean
  /** Very many runs match, and their keys come after those of most others. */
  readonly hasLateKeys?: boolean
}

const ANSWER_MS_MAX = 120_000
const RECIPE = new URL('../../docs/recipes/sql-queries.md', import.meta.url)
const FILTERS: readonly Filter[] = [
  { what: 'failed runs', filter: { state: 'failed' } },
  { what: 'a rare state', filter: { state: 'cancelled' } },
  { what: 'a common function', filter: { functionName: 'webhook' }, hasLateKeys: true },
  { what: 'a retired function', filter: { functionName: 'migrate' } },
  { what: 'a rare function', filter: { functionName: 'audit' } },
  { what: 'a common tag', filter: { tag: 'common' } },
  { what: 'a retired tag', filter: { tag: 'retired' } },
  { what: 'a rare tag', filter: { tag: 'rare' } },
  { what: 'a common queue', filter: { queue: '/queues/hooks' }, hasLateKeys: true },
  { what: 'a rare queue', filter: { queue: '/queues/rare' } },
  { what: 'the beginning of a key', filter: { prefix: 'mail-12' } },
  { what: 'a tag that no run has', filter: { tag: 'absent' }, isEmpty: true },
  { what: 'failures of a function that has none', filter: { functionName: 'order', state: 'failed' }, isEmpty: true },
]

export function questions(): Question[] {
  const recipe = [...readFileSync(RECIPE, 'utf8').matchAll(/^## (.+)\n[^`]*```sql\n([^`]+)```/gm)]
  assert.equal(recipe.length, 5)
  return [
    {
      what: 'console: the first page, with its counts',
      ask: ({ page }) => Promise.all([listInConsole(page, {}), page.ask('workCounts', {})]),
    },
    { what: 'console: the queues', ask: ({ page }) => page.ask('workQueues', {}) },
    ...FILTERS.map(
      ({ what, filter, isEmpty }): Question => ({
        what: `console: ${what}`,
        ask: ({ page }) => listInConsole(page, filter, isEmpty),
      }),
    ),
    { what: '`queue.describe()`', ask: ({ system }) => system.queue('/queues/main').describe() },
    {
      what: 'the same with `countDone`',
      readsAllMatches: true,
      ask: ({ system }) => system.queue('/queues/main').describe({ countDone: true, timeoutMs: ANSWER_MS_MAX }),
    },
    { what: '`status`', isCommand: true, ask: (asked) => runCommand(asked, ['status']) },
    { what: '`work runs`', isCommand: true, ask: (asked) => listByCommand(asked, {}) },
    ...FILTERS.map(
      ({ what, filter, isEmpty, hasLateKeys = false }): Question => ({
        what: `\`work runs\`: ${what}`,
        isCommand: true,
        readsAllMatches: hasLateKeys,
        ask: (asked) => listByCommand(asked, filter, isEmpty),
      }),
    ),
    ...recipe.map(
      ([, title, sql = '']): Question => ({ what: `SQL: ${title}`, ask: ({ store }) => store.queryViews(sql) }),
    ),
  ]
}

/** The console answers in time with what it has so far. This waits for the whole answer. */
async function listInConsole(page: BenchConsole, filter: RunFilter, isEmpty = false): Promise<void> {
  const deadline = AbortSignal.timeout(ANSWER_MS_MAX)
  for (;;) {
    const { rows, progress } = await page.ask<{ rows: unknown[]; progress?: number }>('workRuns', { filter })
    if (progress === undefined) return assert.equal(rows.length === 0, isEmpty, JSON.stringify(filter))
    deadline.throwIfAborted()
  }
}

async function listByCommand(asked: Asked, filter: RunFilter, isEmpty = false): Promise<void> {
  const flags = Object.entries(filter).map(
    ([name, value]) => `--${name === 'functionName' ? 'function' : name}=${value}`,
  )
  const table = await runCommand(asked, ['work', 'runs', ...flags])
  assert.equal(table === '', isEmpty, flags.join(' '))
}

export async function runCommand(
  { store, packageFolder }: { readonly store: Pick<KeptStore, 'home' | 'url'>; readonly packageFolder: string },
  words: readonly string[],
): Promise<string> {
  const env = { ...process.env, CARDUMEN_HOME: store.home, CARDUMEN_ENGINE: store.url }
  const command = [join(packageFolder, 'bin/cardumen.js'), ...words]
  return (await promisify(execFile)(process.execPath, command, { env, timeout: ANSWER_MS_MAX })).stdout
}
