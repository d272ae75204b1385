/**
 * Reads the events or the log of a run, in any process. It needs only the engine, and holds one page at a time, so a
 * slow reader delays nothing but itself. Once it has caught up, it watches the head and waits for the run's end.
 * The readers of one stream share their pages. The run's row may be large, so it is read only at the start and the end.
 *
 * Stored offsets count from 1. Callers get them with the run's instance added, so another run's offset is out of range.
 */
import { CardumenError, invalidOption } from '../../../../base/cardumen-error.ts'
import { withColours } from '../../../../base/colours.ts'
import { checkFlag, checkOptionNames, checkWait } from '../../../../base/options.ts'
import { safeText } from '../../../../base/safe-text.ts'
import { linkedSignal, type Signal } from '../../../../base/signal.ts'
import { attempt } from '../../../../base/thrown.ts'
import { Wakeup } from '../../../../base/wakeup.ts'
import type { Participant } from '../../../../store/participant.ts'
import type { Engine, Entry } from '../../../../platform/engine.ts'
import { isOfStep, type LineItem, shownTagOf } from '../../../../platform/run-output.ts'
import { throwIfCancelled } from '../../../../platform/running-job.ts'
import { request } from '../../../../store/request.ts'
import { SharedReads } from '../../../../store/shared-reads.ts'
import type { Endings } from './endings.ts'
import { OutputWatch } from './output-watch.ts'
import { existingRun, hasEnded, missingRow, runIdOf, type StoredRun, unknownRun } from '../state/rows.ts'
import type { EventsOptions, LogLine, LogsOptions } from '../../types.ts'
import {
  chunkKeyOf,
  type Head,
  headKeyOf,
  headOf,
  itemsOf,
  lastOffsetOf,
  type Stream,
  streamPrefixOf,
} from '../state/output-rows.ts'

const rowsPerPage = 32

export interface OutputSource {
  readonly member: Participant
  readonly endings: Endings
  readonly key: string
  /** Reads the run, even if its start is still staged. */
  readonly find: () => Promise<StoredRun>
}

interface Page<Item> {
  /** The items follow the offset `after`, which is later than the one asked for if older items were removed. */
  readonly items: readonly Item[]
  readonly after: number
  readonly head: Head | undefined
  /** The run that is being read. Other runs may have had the same key. */
  readonly run: StoredRun
  readonly hasMore: boolean
  readonly sizeBytes: number
}

/** `counts` are the watch's counts from before the page was read. */
type WatchedPage<Item> = Page<Item> & Pick<OutputWatch, 'counts'>

interface SharedStream {
  readonly pages: SharedReads<WatchedPage<unknown>>
  readonly watch: OutputWatch
}

const sharedStreams = new WeakMap<Endings, Map<string, SharedStream>>()

export async function* readLog(source: OutputSource, options: LogsOptions): AsyncGenerator<LogLine> {
  checkOptionNames('logs', options, ['after', 'follow', 'step', 'colours', 'signal'])
  const { signal, follow = false, step: wanted, colours = false } = options
  checkFlag('colours', colours)
  if (wanted !== undefined && typeof wanted !== 'string') throw invalidOption('step', wanted, 'the name of a step')
  const from = offsetOf(options.after)
  for await (const page of pagesOf<LineItem>(source, 'log', { from, follow, signal }))
    for (const [index, { atMs, level, text, coloured, step: tag, attempt: number = 1 }] of page.items.entries()) {
      throwIfCancelled(signal)
      const step = tag && shownTagOf(tag, page.run.row.instance)
      if (wanted !== undefined && !isOfStep(step, wanted)) continue
      const source = step === undefined ? {} : { step, attempt: number }
      const shown = colours && coloured !== undefined ? withColours(coloured) : safeText(text)
      yield { offset: page.after + index + 1, atMs, ...source, level, text: shown }
    }
}

export function offsetOf(after: EventsOptions['after']): number {
  const offset = typeof after === 'string' && /^\d*$/.test(after) ? Number(after) : (after ?? 0)
  if (typeof offset === 'number' && Number.isSafeInteger(offset) && offset >= 0) return offset
  throw invalidOption('after', after, 'an offset: a whole number, or its digits')
}

export async function* pagesOf<Item>(
  source: OutputSource,
  stream: Stream,
  { from, follow, signal }: { readonly from: number; readonly follow: boolean; readonly signal: Signal | undefined },
): AsyncGenerator<Page<Item>> {
  const { member, endings, key, find } = source
  checkFlag('follow', follow)
  checkWait({ signal })
  const asked = { subject: `${stream} of run ${JSON.stringify(key)}`, signal, timeoutMs: follow ? Infinity : undefined }
  const name = `${stream} ${follow} ${key}`
  const streams = sharedStreams.get(endings) ?? new Map<string, SharedStream>()
  const { pages, watch }: SharedStream = streams.get(name) ?? {
    pages: new SharedReads(({ sizeBytes }) => sizeBytes),
    watch: new OutputWatch(member, endings, key),
  }
  const wakeup = new Wakeup()
  const reader = (): void => wakeup.wake()
  using reading = linkedSignal(signal)
  if (!reading.signal.aborted) {
    streams.set(name, { pages, watch })
    sharedStreams.set(endings, streams)
    pages.join(reader)
    reading.signal.addEventListener('abort', () => {
      pages.leave(reader)
      watch.remove(reader)
      if (!pages.hasReaders) streams.delete(name)
      wakeup.wake()
    })
  }
  const pageAfter = (last: WatchedPage<Item> | undefined): Promise<WatchedPage<unknown>> => {
    const after = last === undefined ? from : last.after + last.items.length
    return pages.read(reader, `${after} ${last && runIdOf(last.run.row)}`, async () => {
      const { counts } = watch
      const run = last?.run ?? (await find())
      // A run that had ended may have been retried since, which matters only for the last page.
      const needsState = (isLast: boolean): boolean =>
        last !== undefined && (last.counts.ends !== counts.ends || (isLast && follow && isFinal(run)))
      return { ...(await readPage(member.engine, stream, run, after, needsState)), counts }
    })
  }
  // Readers that begin together all join before the first of them reads.
  await Promise.resolve()
  for (let page: WatchedPage<Item> | undefined; ; ) {
    page = (await request(member, asked, () => pageAfter(page))) as WatchedPage<Item>
    if (page.run.key !== key) {
      // The caller gave a short key, and a watch needs the stored key.
      const stored = page.run.key
      reading.abort()
      return yield* pagesOf({ ...source, key: stored, find: () => existingRun(member.engine, stored) }, stream, {
        from,
        follow,
        signal,
      })
    }
    yield page
    if (page.hasMore) continue
    if (!follow || isFinal(page.run)) return
    if (page.counts.changes !== watch.counts.changes || reading.signal.aborted) continue
    watch.listen(reader, runIdOf(page.run.row))
    await wakeup.next()
  }
}

export function isFinal({ row: { state } }: StoredRun): boolean {
  return hasEnded(state) || state.kind === 'stopped'
}

/**
 * The head is deleted with its run. So if the head still exists after the rows were read, and is no newer than the
 * known run, the rows belong to that run. Otherwise the run is read again. If it has ended by then, the head is final.
 */
async function readPage(
  engine: Engine,
  stream: Stream,
  known: StoredRun,
  offset: number,
  needsState: (isLastPage: boolean) => boolean,
): Promise<Page<unknown>> {
  const { key } = known
  const runId = runIdOf(known.row)
  const base = known.row.instance ?? 0
  const after = offset === 0 ? 0 : offset - base
  const range = { after: chunkKeyOf(key, stream, after), entriesMax: rowsPerPage }
  const listing = await engine.list(streamPrefixOf(key, stream), range)
  const sizeBytes = listing.entries.reduce((sum, { value }) => sum + value.length, 0)
  const mayTrust = !needsState(!listing.more)
  let run = known
  let headRow = mayTrust ? await engine.get(headKeyOf(key)) : undefined
  const isKnown =
    known.row.hasOutput === true
      ? headRow !== undefined && headRow.createdRevision <= known.revision
      : mayTrust && headRow === undefined && listing.entries.length === 0
  if (!isKnown) {
    run = await existingRun(engine, key)
    headRow = run.row.hasOutput === true ? await engine.get(headKeyOf(key)) : undefined
  }
  const { row } = run
  if (row.isBeingRemoved === true) throw unknownRun()
  // The run may have been removed since it was read.
  const latest = row.hasOutput === true && headRow === undefined ? await existingRun(engine, key) : run
  if (runIdOf(latest.row) !== runId) {
    if (after !== 0) throw new CardumenError('run-unknown', 'The run was removed, and another has taken its key.')
    return { items: [], after, head: undefined, run: latest, hasMore: true, sizeBytes }
  }
  const head = headRow && attempt(() => headOf(headRow))
  if (stream === 'events' && head?.gapAt !== undefined && after >= 0 && after < head.gapAt)
    return await readPage(engine, stream, run, base + head.gapAt, needsState)
  const page = consecutive(listing.entries, after)
  const end = page.after + page.items.length
  const last = head?.[stream].last ?? (row.hasOutput === true ? undefined : 0)
  if (after < 0 || after > (last ?? Infinity)) {
    const range = last === 0 || base === 0 ? `at most ${last}` : `from ${base + 1} to ${base + (last ?? end)}`
    throw invalidOption('after', offset, `an offset of the run that has this key now: ${range}`)
  }
  const isBehind = last === undefined ? page.items.length > 0 : end < last
  const isMissing = isBehind && page.items.length === 0 && (headRow?.revision ?? 0) <= listing.revision
  // Rows also disappear while the run is being removed, which only the run's row shows.
  if (isKnown && (isMissing || page.after > after)) return await readPage(engine, stream, known, offset, () => true)
  if (isMissing) throw missingRow(chunkKeyOf(key, stream, last ?? 0))
  return { items: page.items, after: base + page.after, head, run, hasMore: isBehind, sizeBytes }
}

/** Stops before a gap or a row that cannot be read, so that the caller gets all items before it. */
function consecutive<Item>(rows: readonly Entry[], after: number): Pick<Page<Item>, 'items' | 'after'> {
  const page = { items: [] as Item[], after }
  for (const row of rows) {
    const isFirst = page.items.length === 0
    const items = isFirst ? itemsOf<Item>(row) : attempt(() => itemsOf<Item>(row))
    const before = lastOffsetOf(row) - (items?.length ?? 0)
    if (isFirst) page.after = Math.max(after, before)
    else if (before !== page.after + page.items.length) break
    page.items.push(...(items ?? []).slice(Math.max(0, after - before)))
  }
  return page
}
