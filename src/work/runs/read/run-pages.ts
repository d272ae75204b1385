/** Reads the runs that a filter may match, a page at a time. The caller checks each against the whole filter. */
import { compareCodePoints } from '../../../base/text.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry, RunPage, RunSelector } from '../../../platform/run-store.ts'
import type { RunFilter } from '../../run-types.ts'
import { foundPages } from '../state/rows.ts'
import { type Criteria, selectorOf } from './run-filter.ts'

const runsPerPage = 128
const runsPerLargePage = 1_000
const largePageBytes = 2_000_000

export const newestFirst: RunPage = { by: 'atMs', isReversed: true, runsMax: runsPerPage }

/** Reads one page of a listing. It may be called again after it has failed. */
export type PageReader = () => Promise<{ readonly entries: readonly RunEntry[]; readonly next: PageReader | undefined }>

export function isInRange({ prefix = '', after = '' }: RunFilter, key: string): boolean {
  return key.startsWith(prefix) && compareCodePoints(key, after) > 0
}

export async function* pagesOfRuns(
  engine: Engine,
  criteria: Criteria,
  first: RunPage = byKey(criteria),
): AsyncGenerator<readonly RunEntry[]> {
  const selector = selectorOf(criteria)
  if (selector !== undefined) yield* foundPages(engine.runs, selector, first)
}

/** Reads thousands of runs, the newest first. Each search has a fixed cost, so pages grow if their runs are small. */
export function newestPages(engine: Engine, selector: RunSelector): AsyncGenerator<readonly RunEntry[]> {
  return foundPages(engine.runs, selector, newestFirst, (entries) => {
    const sizeBytes = entries.reduce((sum, { input, details }) => sum + input.length + details.length, 0)
    const fitting = Math.floor((largePageBytes * entries.length) / sizeBytes)
    return Math.min(runsPerLargePage, Math.max(runsPerPage, fitting))
  })
}

/** The first page in the order of keys. */
export async function pageOfRuns(engine: Engine, criteria: Criteria): Promise<readonly RunEntry[]> {
  const selector = selectorOf(criteria)
  return selector === undefined ? [] : await engine.runs.find(selector, byKey(criteria))
}

export function readerOf(engine: Engine, criteria: Criteria): PageReader {
  return async () => {
    const entries = await pageOfRuns(engine, criteria)
    const last = entries[runsPerPage - 1]
    return { entries, next: last && readerOf(engine, { ...criteria, after: last.key }) }
  }
}

function byKey({ after }: Criteria): RunPage {
  return { by: 'key', after: after ? { key: after.toWellFormed() } : undefined, runsMax: runsPerPage }
}
