/** Reads the runs that a filter may match, a page at a time. The caller checks each against the whole filter. */
import { compareCodePoints } from '../../../../base/text.ts'
import type { Engine } from '../../../../platform/engine.ts'
import type { RunEntry, RunPage, RunSelector } from '../../../../platform/run-store.ts'
import type { RunFilter } from '../../types.ts'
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

/** For a reader of thousands of runs. Each search has a fixed cost, so pages grow if their runs are small. */
export async function* newestPages(engine: Engine, selector: RunSelector): AsyncGenerator<readonly RunEntry[]> {
  for (let page = newestFirst; ; ) {
    const entries = await engine.runs.find(selector, page)
    yield entries
    const last = entries[page.runsMax - 1]
    if (last === undefined) return
    const sizeBytes = entries.reduce((sum, { input, details }) => sum + input.length + details.length, 0)
    const fitting = Math.floor((largePageBytes * entries.length) / sizeBytes)
    const runsMax = Math.min(runsPerLargePage, Math.max(runsPerPage, fitting))
    page = { ...page, after: { key: last.key, ms: last.facts.atMs }, runsMax }
  }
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
