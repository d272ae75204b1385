/**
 * Reads the events or the log of a run, for `run.events()` and `run.logs()`. It needs only the engine, so it works in
 * any process, during the run or after it. It holds one page at a time, so a slow reader delays nothing but itself.
 *
 * Once a reader that follows the run has caught up, it waits for the run's end or for a change of the *head*, the small
 * stored record of how far each stream goes (`../state/output-rows.ts`). The readers of one stream in this process
 * share their reads. The run's row may be large, so it is read only at the start and the end.
 *
 * Items are numbered by *offsets*, which are stored counting from 1. If a key may be reused, each of its runs has a
 * large number of its own, its *instance*. Callers get offsets with that number added, so an offset from another run
 * with the same key is out of range.
 */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { withColours } from '../../../base/colours.ts'
import { withLinesBefore } from '../../../base/counted-lines.ts'
import { checkFlag, checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { safeText } from '../../../base/safe-text.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { rowNameOf, type RunPart } from '../../../platform/run-store.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { Engine } from '../../../platform/engine.ts'
import { isOfStep, type LineItem, shownTagOf } from '../../../platform/run-output.ts'
import { throwIfCancelled } from '../../../platform/running-job.ts'
import { request } from '../../../core/store/engine-request.ts'
import { SharedReads } from '../../../core/store/shared-reads.ts'
import { readPart, rowOfPart } from '../state/run-parts.ts'
import { findRun } from '../read/stored-keys.ts'
import type { Endings } from '../end/run-endings.ts'
import { OutputWatch } from './output-watch.ts'
import { isFinished, missingRow, runIdOf, type StoredRun, unknownRun } from '../state/rows.ts'
import type { EventsOptions, LogLine, LogsOptions } from '../../run-types.ts'
import {
  chunkPartOf,
  type Head,
  headOf,
  headPart,
  itemsOf,
  lastOffsetOf,
  type Stream,
  streamPrefixOf,
} from '../state/output-rows.ts'

const chunksPerPage = 32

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
    for (const [index, item] of page.items.entries()) {
      const { atMs, level, text, coloured, step: tag, attempt: number = 1, weight, linesBefore } = item
      throwIfCancelled(signal)
      const step = tag && shownTagOf(tag, page.run.row.instance)
      if (wanted !== undefined && !isOfStep(step, wanted)) continue
      const source = step === undefined ? {} : { step, attempt: number }
      const shown = colours && coloured !== undefined ? withColours(coloured) : safeText(text)
      const counts = { ...(weight !== undefined && { weight }), ...(linesBefore !== undefined && { linesBefore }) }
      yield { offset: page.after + index + 1, atMs, ...source, level, text: shown, ...counts }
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
      const { engine } = member
      if (last?.counts.ends === counts.ends) {
        const page = await readPage(engine, stream, last.run, after)
        // A run that had ended may have been retried since, which matters only for the last page.
        if (page.hasMore || !follow || !isFinal(page.run)) return { ...page, counts }
        if ((await findRun(engine, key)).version === page.run.version) return { ...page, counts }
      }
      const run = await (last === undefined ? find() : findRun(engine, key))
      const restart = restartWith(run, last?.run ?? run, after)
      return { ...(restart ?? (await readPage(engine, stream, run, after))), counts }
    })
  }
  // Readers that begin together all join before the first of them reads.
  await Promise.resolve()
  for (let page: WatchedPage<Item> | undefined; ;) {
    page = (await request(member, asked, () => pageAfter(page))) as WatchedPage<Item>
    if (page.run.key !== key) {
      // The caller gave another name of the run, and a watch needs the stored key.
      const stored = page.run.key
      reading.abort()
      return yield* pagesOf({ ...source, key: stored, find: () => findRun(member.engine, stored) }, stream, {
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

export function isFinal({ row }: StoredRun): boolean {
  return isFinished(row.state)
}

/** An empty page if another run has taken the key before the reader got anything. @throws CardumenError `run-unknown`. */
function restartWith(latest: StoredRun, known: StoredRun, offset: number): Page<never> | undefined {
  if (latest.row.isBeingRemoved === true) throw unknownRun()
  if (runIdOf(latest.row) === runIdOf(known.row)) return undefined
  if (offset !== 0 && offset !== known.row.instance)
    throw new CardumenError('run-unknown', 'The run was removed, and another has taken its key.')
  return { items: [], after: 0, head: undefined, run: latest, hasMore: true, sizeBytes: 0 }
}

/**
 * Reads the items after `offset`. The run was read before the head, so the head is final if the run has ended.
 *
 * Another run may have taken the key meanwhile. What is read here belongs to this run if it is no newer than the run's
 * row, or than a head with the run's id. Otherwise the run is read again to find out.
 */
async function readPage(engine: Engine, stream: Stream, run: StoredRun, offset: number): Promise<Page<unknown>> {
  const { key, row } = run
  const base = row.instance ?? 0
  const asked = offset === 0 ? 0 : offset - base
  const storedHead = await readPart(engine, key, headPart)
  const head = storedHead && attempt(() => headOf(rowOfPart(key, storedHead)))
  const last = head?.[stream].last ?? (row.hasOutput === true || storedHead !== undefined ? undefined : 0)
  const after = stream === 'events' && asked >= 0 ? Math.max(asked, head?.gapAt ?? 0) : asked
  const range = { prefix: streamPrefixOf(stream), after: chunkPartOf(stream, after), partsMax: chunksPerPage }
  const chunks = after === last ? [] : await engine.runs.parts(key, range)
  const ownVersion = Math.max(run.version, head?.runId === runIdOf(row) ? (storedHead?.version ?? 0) : 0)
  const isOwn =
    after === last ? (storedHead?.version ?? 0) <= ownVersion : (chunks[0]?.version ?? Infinity) <= ownVersion
  if (!isOwn) {
    const restart = restartWith(await findRun(engine, key), run, offset)
    if (restart !== undefined) return restart
  }
  const page = consecutive(key, stream, chunks, after)
  const end = page.after + page.items.length
  if (after < 0 || after > (last ?? Infinity)) {
    const valid = last === 0 || base === 0 ? `at most ${last}` : `from ${base + 1} to ${base + (last ?? end)}`
    throw invalidOption('after', offset, `an offset of the run that has this key now: ${valid}`)
  }
  const isBehind = last === undefined ? page.items.length > 0 : end < last
  if (isBehind && page.items.length === 0) throw missingRow(rowNameOf(key, chunkPartOf(stream, last ?? 0)))
  const sizeBytes = chunks.reduce((sum, { value }) => sum + value.length, 0)
  return { items: page.items, after: base + page.after, head, run, hasMore: isBehind, sizeBytes }
}

/** Stops before a gap or a row that cannot be read, so that the caller gets all items before it. */
function consecutive(
  key: string,
  stream: Stream,
  chunks: readonly RunPart[],
  after: number,
): Pick<Page<unknown>, 'items' | 'after'> {
  const page = { items: [] as unknown[], after }
  for (const chunk of chunks) {
    const row = rowOfPart(key, chunk)
    const read = (): readonly unknown[] =>
      stream === 'log' ? withLinesBefore(itemsOf<LineItem>(row), lastOffsetOf(chunk)) : itemsOf(row)
    const isFirst = page.items.length === 0
    const items = isFirst ? read() : attempt(read)
    const before = lastOffsetOf(chunk) - (items?.length ?? 0)
    if (isFirst) page.after = Math.max(after, before)
    else if (before !== page.after + page.items.length) break
    page.items.push(...(items ?? []).slice(Math.max(0, after - before)))
  }
  return page
}
