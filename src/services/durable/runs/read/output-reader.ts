/**
 * Reads the events or the log of a run, in any process. It needs only the engine, and holds one page at a time, so a
 * slow reader delays nothing but itself. Once it has caught up, it watches the head and waits for the run's end.
 *
 * Stored offsets count from 1. Callers get them with the run's instance added, so one of another run is out of range.
 */
import { CardumenError, ignoreCardumenError, invalidOption } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { withColours } from '../../../../base/colours.ts'
import { checkFlag, checkOptionNames, checkWait } from '../../../../base/options.ts'
import { safeText } from '../../../../base/safe-text.ts'
import { linkedSignal, type Signal } from '../../../../base/signal.ts'
import { attempt } from '../../../../base/thrown.ts'
import { watchFromNow } from '../../../../kernel/follow.ts'
import type { Participant } from '../../../../store/participant.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Engine, Entry } from '../../../../platform/engine.ts'
import { type EventItem, isOfStep, type LineItem, shownTagOf } from '../../../../platform/run-output.ts'
import { throwIfCancelled } from '../../../../platform/running-job.ts'
import { request } from '../../../../store/request.ts'
import type { Endings } from './endings.ts'
import { existingRun, hasEnded, missingRow, runIdOf, type RunRow, stoppedRun, unknownRun } from '../state/rows.ts'
import type { EventsOptions, LogLine, LogsOptions, RunEvent } from '../../types.ts'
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
const retryDelayMs = 200

interface Page<Item> {
  /** The items follow the offset `after`, which is later than the one asked for if older items were removed. */
  readonly items: readonly Item[]
  readonly after: number
  readonly head: Head | undefined
  readonly row: RunRow
  readonly hasMore: boolean
}

export async function* readEvents(
  member: Participant,
  endings: Endings,
  key: string,
  options: EventsOptions,
): AsyncGenerator<RunEvent> {
  checkOptionNames('events', options, ['after', 'follow', 'signal'])
  const { signal, follow = true } = options
  let offset = offsetOf(options.after)
  /** The steps of which a new reader has events. They are unknown for a reader that resumes. */
  const seen = offset === 0 ? new Set<string>() : undefined
  for await (const page of pagesOf<EventItem>(member, endings, key, 'events', { from: offset, follow, signal })) {
    const { instance = 0 } = page.row
    if (offset > instance && page.after > offset)
      throw new CardumenError(
        'compacted',
        `The run ${JSON.stringify(key)} no longer keeps the events after ${offset}: read them again without "after".`,
      )
    const drops = new Map(page.head?.drops)
    offset = page.after
    for (const item of page.items) {
      throwIfCancelled(signal)
      const [step, atMs] = [shownTagOf(item.step, instance), item.atMs]
      offset++
      if (item.kind === 'drop') {
        if (seen?.delete(step) !== false) yield { kind: 'drop', offset, step, atMs }
      } else if (offset > instance + (drops.get(item.step) ?? 0)) {
        seen?.add(step)
        yield { kind: 'event', offset, step, atMs, value: decode(item.value) }
      }
    }
    if (follow && !page.hasMore && page.row.state.kind === 'stopped') throw stoppedRun(page.row.state.message)
  }
}

export async function* readLog(
  member: Participant,
  endings: Endings,
  key: string,
  options: LogsOptions,
): AsyncGenerator<LogLine> {
  checkOptionNames('logs', options, ['after', 'follow', 'step', 'colours', 'signal'])
  const { signal, follow = false, step: wanted, colours = false } = options
  checkFlag('colours', colours)
  if (wanted !== undefined && typeof wanted !== 'string') throw invalidOption('step', wanted, 'the name of a step')
  const from = offsetOf(options.after)
  for await (const page of pagesOf<LineItem>(member, endings, key, 'log', { from, follow, signal }))
    for (const [index, { atMs, level, text, coloured, step: tag, attempt: number = 1 }] of page.items.entries()) {
      throwIfCancelled(signal)
      const step = tag && shownTagOf(tag, page.row.instance)
      if (wanted !== undefined && !isOfStep(step, wanted)) continue
      const source = step === undefined ? {} : { step, attempt: number }
      const shown = colours && coloured !== undefined ? withColours(coloured) : safeText(text)
      yield { offset: page.after + index + 1, atMs, ...source, level, text: shown }
    }
}

function offsetOf(after: EventsOptions['after']): number {
  const offset = typeof after === 'string' && /^\d*$/.test(after) ? Number(after) : (after ?? 0)
  if (typeof offset === 'number' && Number.isSafeInteger(offset) && offset >= 0) return offset
  throw invalidOption('after', after, 'an offset: a whole number, or its digits')
}

async function* pagesOf<Item>(
  member: Participant,
  endings: Endings,
  key: string,
  stream: Stream,
  { from, follow, signal }: { readonly from: number; readonly follow: boolean; readonly signal: Signal | undefined },
): AsyncGenerator<Page<Item>> {
  checkFlag('follow', follow)
  checkWait({ signal })
  const asked = { subject: `${stream} of run ${JSON.stringify(key)}`, signal, timeoutMs: follow ? Infinity : undefined }
  /** The run that is being read, of all that have had the key. */
  let run: RunRow | undefined
  /** Makes the reader read again. A spurious call is harmless. */
  let wake = (): void => {}
  let watching: Promise<void> | undefined
  let isAwaitingEnd = false
  using reading = linkedSignal(signal)
  reading.signal.addEventListener('abort', () => wake())
  /** Keeps the process alive, and leaves its errors to the read that follows. */
  const awaitEnd = async (runId: string): Promise<void> => {
    isAwaitingEnd = true
    await endings
      .wait(key, reading.signal, runId)
      .catch(() => sleep(member.clock, retryDelayMs, reading.signal).catch(() => undefined))
    isAwaitingEnd = false
    wake()
  }
  for (let after = from; ; ) {
    const woken = new Promise<void>((resolve) => (wake = resolve))
    const page = await request(member, asked, async () => {
      run ??= (await existingRun(member.engine, key)).row
      return await readPage<Item>(member.engine, key, stream, run, after)
    })
    run = page.row
    after = page.after + page.items.length
    yield page
    if (page.hasMore) continue
    if (!follow || hasEnded(run.state) || run.state.kind === 'stopped') return
    watching ??= watchHead(member, key, reading.signal, () => wake())
    if (!isAwaitingEnd) void awaitEnd(runIdOf(run))
    await woken
  }
}

/** The run is read after the rows, so they are its own. If it has ended by then, the head is final. */
async function readPage<Item>(
  engine: Engine,
  key: string,
  stream: Stream,
  run: RunRow,
  offset: number,
): Promise<Page<Item>> {
  const [runId, base] = [runIdOf(run), run.instance ?? 0]
  const after = offset === 0 ? 0 : offset - base
  const range = { after: chunkKeyOf(key, stream, after), entriesMax: rowsPerPage }
  const listing = await engine.list(streamPrefixOf(key, stream), range)
  const { row } = await existingRun(engine, key)
  const headRow = row.hasOutput === true ? await engine.get(headKeyOf(key)) : undefined
  if (row.isBeingRemoved === true) throw unknownRun()
  // The head goes with the run, which may have been removed since it was read.
  const latest = row.hasOutput === true && headRow === undefined ? (await existingRun(engine, key)).row : row
  if (runIdOf(latest) !== runId) {
    if (after !== 0) throw new CardumenError('run-unknown', 'The run was removed, and another has taken its key.')
    return { items: [], after, head: undefined, row: latest, hasMore: true }
  }
  const head = headRow && attempt(() => headOf(headRow))
  const page = consecutive<Item>(listing.entries, after)
  const end = page.after + page.items.length
  const last = head?.[stream].last ?? (row.hasOutput === true ? undefined : 0)
  if (after < 0 || after > (last ?? Infinity)) {
    const range = last === 0 || base === 0 ? `at most ${last}` : `from ${base + 1} to ${base + (last ?? end)}`
    throw invalidOption('after', offset, `an offset of the run that has this key now: ${range}`)
  }
  const isBehind = last === undefined ? page.items.length > 0 : end < last
  if (isBehind && page.items.length === 0 && (headRow?.revision ?? 0) <= listing.revision)
    throw missingRow(chunkKeyOf(key, stream, last ?? 0))
  return { items: page.items, after: base + page.after, head, row, hasMore: isBehind }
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

/** Leaves its errors to the read that follows. */
async function watchHead(member: Participant, key: string, signal: Signal, wake: () => void): Promise<void> {
  while (!signal.aborted && member.endError === undefined) {
    const follower = { onListing: wake, onChange: wake }
    await watchFromNow(member.engine, headKeyOf(key), signal, follower).catch(ignoreCardumenError)
    wake()
    await sleep(member.clock, retryDelayMs, signal, { background: true }).catch(() => undefined)
  }
}
