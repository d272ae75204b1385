/**
 * Finds runs newest first, without an index of its own.
 *
 * If the indexes yield few candidates, all of them are read and sorted. Otherwise only the unfinished runs are sorted.
 * Ended runs then come from a backward walk over the index of expiries, which every release writes. In that index, runs
 * with the same retention are in the order in which they ended.
 *
 * Each run has a position, `PHASE/TIME/KEY`, whose time counts down. A cursor is the last position that was passed.
 */
import { invalidOption } from '../../../../base/cardumen-error.ts'
import { sortableDigits, sortableNumber } from '../../../../base/sortable-number.ts'
import type { Engine, Entry } from '../../../../platform/engine.ts'
import type { RunSearch, RunSearchPage } from '../../types.ts'
import { endedPrefix, readableRunOf, readRunEntries } from '../state/rows.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import { drawnKeysOf, isSegmentKey } from '../state/segment-keys.ts'
import { isStateIndexComplete } from '../state/state-index.ts'
import { candidatesOf, unfinishedKeys } from './indexes.ts'
import { keyOfRun, pagesOfRuns, runEntriesOf } from './listing.ts'
import { type Criteria, criteriaOf, readVerdict, timeOf, type Verdict } from './run-filter.ts'

const rowsPerRead = 128
const sortedRunsMax = 20_000
const typedCharactersMax = 256
const timeMax = Number.MAX_SAFE_INTEGER
const cursorPattern = /^(all|live|ended)\/(\d{16})\//

interface Placed {
  readonly position: string
  readonly entry: Entry
}

interface Part {
  readonly found: readonly Placed[]
  /** One for each run that was read. */
  readonly verdicts: readonly Verdict[]
  readonly passed?: string | undefined
  readonly reachedMs?: number | undefined
}

/** The last page has no cursor, unless `limit` has ended the search. */
export async function* searchPages(
  engine: Engine,
  search: RunSearch,
): AsyncGenerator<Omit<RunSearchPage, 'runs'> & { readonly entries: readonly Entry[] }> {
  let { cursor = '', limit: left = Infinity } = search
  if (cursor !== '' && !cursorPattern.test(cursor)) throw invalidOption('cursor', cursor, 'that of an earlier search')
  let scanned = 0
  let reachedMs: number | undefined
  const skipped = { large: 0, unreadable: 0 }
  const progress = (): Omit<RunSearchPage, 'runs' | 'cursor'> => ({
    scanned,
    reachedMs,
    ...(skipped.large + skipped.unreadable > 0 && { skipped: { ...skipped } }),
  })
  for await (const part of partsOf(engine, await criteriaOf(engine, search), cursor)) {
    const found = part.found.slice(0, left)
    left -= found.length
    scanned += part.verdicts.length
    for (const verdict of part.verdicts) if (verdict === 'large' || verdict === 'unreadable') skipped[verdict]++
    reachedMs = part.reachedMs ?? reachedMs
    cursor = (left > 0 ? part.passed : undefined) ?? found.at(-1)?.position ?? cursor
    yield { entries: found.map(({ entry }) => entry), ...progress(), cursor }
    if (left === 0) return
  }
  yield { entries: [], ...progress(), cursor: undefined }
}

/** The rows that may match, in no exact order, but recent ones early. A run may come twice. */
export async function* recentPages(engine: Engine, criteria: Criteria): AsyncGenerator<readonly Entry[]> {
  // A user may type text that the engine refuses as part of a key.
  const isStorable = (text = ''): boolean => text.isWellFormed() && text.length <= typedCharactersMax
  if (isStorable(criteria.prefix) && isStorable(criteria.tag) && (await isNarrow(engine, criteria)))
    return yield* pagesOfRuns(engine, criteria)
  yield* unfinishedPages(engine)
  for await (const keys of endedKeys(engine, timeMax, criteria.sinceMs))
    yield [...(await runsByRow(engine, keys.map(runOfEndedKey))).values()].flat()
}

async function isNarrow(engine: Engine, criteria: Criteria): Promise<boolean> {
  // Without the index by state, a run that waits only for a message is in no index.
  if (!(await isStateIndexComplete(engine))) return true
  return Boolean(criteria.tag ?? criteria.prefix) || (await candidatesOf(engine, criteria, sortedRunsMax)) !== undefined
}

async function* partsOf(engine: Engine, criteria: Criteria, cursor: string): AsyncGenerator<Part> {
  const [, given, countdown] = cursorPattern.exec(cursor) ?? []
  const phase = given ?? ((await isNarrow(engine, criteria)) ? 'all' : 'live')
  const sorted = new Map<string, Placed>()
  const mayBeLive = !['done', 'failed', 'cancelled'].includes(criteria.state ?? '')
  if (phase === 'all' || (phase === 'live' && mayBeLive))
    for await (const entries of phase === 'all' ? pagesOfRuns(engine, criteria) : unfinishedPages(engine)) {
      const verdicts = entries.map(async (entry) => {
        const key = keyOfRun(entry)
        const run = readableRunOf(entry)
        const verdict = await readVerdict(engine, criteria, key, run)
        if (verdict === 'match') sorted.set(key, { entry, position: positionOf(phase, run ? timeOf(run.row) : 0, key) })
        return verdict
      })
      yield { found: [], verdicts: await Promise.all(verdicts) }
    }
  const rest = inOrderAfter([...sorted.values()], cursor)
  for (let start = 0; start < rest.length; start += rowsPerRead)
    yield { found: rest.slice(start, start + rowsPerRead), verdicts: [] }
  if (phase === 'all' || ['ready', 'running', 'waiting'].includes(criteria.state ?? '')) return
  const fromMs = phase === 'ended' ? timeMax - Number(countdown) : timeMax
  const after = phase === 'ended' ? cursor : ''
  for await (const keys of endedKeys(engine, fromMs, criteria.sinceMs)) {
    const runs = await runsByRow(engine, keys.map(runOfEndedKey))
    const placed = keys.flatMap((indexKey) => {
      const key = runOfEndedKey(indexKey)
      return (runs.get(key) ?? []).map((entry) => ({
        entry,
        run: readableRunOf(entry),
        position: positionOf('ended', expiryOf(indexKey), isSegmentKey(key) ? key + keyOfRun(entry) : key),
      }))
    })
    const read = inOrderAfter(placed, after)
    const verdicts = await Promise.all(
      read.map(({ entry, run }) => readVerdict(engine, criteria, keyOfRun(entry), run)),
    )
    const found = read.filter(({ entry }, at) => verdicts[at] === 'match' && !sorted.has(keyOfRun(entry)))
    const last = read.at(-1)
    yield { found, verdicts, passed: last?.position, reachedMs: last?.run && timeOf(last.run.row) }
  }
}

function positionOf(phase: string, atMs: number, key: string): string {
  return `${phase}/${sortableNumber(timeMax - atMs)}/${key}`
}

function inOrderAfter<Run extends Placed>(runs: readonly Run[], cursor: string): Run[] {
  return runs
    .filter(({ position }) => compareCodePoints(position, cursor) > 0)
    .sort((left, right) => compareCodePoints(left.position, right.position))
}

async function* unfinishedPages(engine: Engine): AsyncGenerator<readonly Entry[]> {
  const keys = await unfinishedKeys(engine)
  while (keys.length > 0) yield [...(await runsByRow(engine, keys.splice(-rowsPerRead))).values()].flat()
}

/** The runs behind each key of a run or a segment. A missing segment may have been unpacked, so its jobs are read. */
async function runsByRow(engine: Engine, keys: readonly string[]): Promise<Map<string, readonly Entry[]>> {
  const runs = new Map((await readRunEntries(engine, keys)).map((entry) => [keyOfRun(entry), runEntriesOf(entry)]))
  for (const key of keys.filter((each) => isSegmentKey(each) && !runs.has(each)))
    runs.set(key, (await readRunEntries(engine, drawnKeysOf(key) ?? [])).flatMap(runEntriesOf))
  return runs
}

/**
 * Yields pages of the index of expiries, from `fromMs` backwards. No run expires before it ends, so the walk can stop
 * at `sinceMs`. An engine lists only in ascending order, so this searches for periods that fit in one read.
 */
async function* endedKeys(engine: Engine, fromMs: number, sinceMs = 0): AsyncGenerator<readonly string[]> {
  const floorMs = Math.max(0, Math.floor(sinceMs))
  let topMs = fromMs
  let widthMs = fromMs - floorMs + 1
  while (topMs >= floorMs) {
    const bottomMs = Math.max(floorMs, topMs - widthMs + 1)
    const read = async (after: string): Promise<string[]> => {
      const { entries } = await engine.list(endedPrefix, { after, entriesMax: rowsPerRead })
      return entries.map(({ key }) => key).filter((key) => expiryOf(key) <= topMs)
    }
    let keys = await read(endedPrefix + sortableNumber(bottomMs))
    if (keys.length === rowsPerRead && bottomMs < topMs) {
      widthMs = Math.ceil((topMs - expiryOf(keys[0] as string) + 1) / 2)
      continue
    }
    if (keys.length < rowsPerRead / 2) widthMs = Math.min(timeMax, widthMs * 2)
    while (keys.length > 0) {
      yield keys
      keys = keys.length === rowsPerRead ? await read(keys.at(-1) as string) : []
    }
    topMs = bottomMs - 1
  }
}

/** NaN for the `~aside` and `~replaced` rows, which only share the prefix. */
function expiryOf(indexKey: string): number {
  return Number(indexKey.slice(endedPrefix.length, endedPrefix.length + sortableDigits))
}

function runOfEndedKey(indexKey: string): string {
  return indexKey.slice(endedPrefix.length + sortableDigits + 1)
}
