/** Finds runs newest first. */
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import type { RunSearch, RunSearchPage } from '../../run-types.ts'
import { readableRunOf } from '../state/rows.ts'
import { newestFirst, pagesOfRuns } from './run-pages.ts'
import { criteriaOf, readVerdict } from './run-filter.ts'
import { cursorAfter, positionOf } from './search-cursor.ts'

/** The last page has no cursor, unless `limit` has ended the search. */
export async function* searchPages(
  engine: Engine,
  search: RunSearch,
): AsyncGenerator<Omit<RunSearchPage, 'runs'> & { readonly entries: readonly RunEntry[] }> {
  const after = positionOf(search.cursor)
  const criteria = await criteriaOf(engine, search)
  let left = search.limit ?? Infinity
  let scanned = 0
  let reachedMs: number | undefined
  const skipped = { large: 0, unreadable: 0 }
  const progress = (): Omit<RunSearchPage, 'runs' | 'cursor'> => ({
    scanned,
    reachedMs,
    ...(skipped.large + skipped.unreadable > 0 && { skipped: { ...skipped } }),
  })
  for await (const page of pagesOfRuns(engine, criteria, { ...newestFirst, after })) {
    const verdicts = await Promise.all(
      page.map((entry) => readVerdict(engine, criteria, entry.key, readableRunOf(entry))),
    )
    for (const verdict of verdicts) if (verdict === 'large' || verdict === 'unreadable') skipped[verdict]++
    const entries = page.filter((_, at) => verdicts[at] === 'match').slice(0, left)
    left -= entries.length
    scanned += page.length
    const passed = (left === 0 ? entries : page).at(-1) as RunEntry
    reachedMs = passed.facts.atMs
    yield { entries, ...progress(), cursor: cursorAfter(passed) }
    if (left === 0) return
  }
  yield { entries: [], ...progress(), cursor: undefined }
}
