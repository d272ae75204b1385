/**
 * Counts the jobs of a large queue without reading them all: one worker scans the index once, and then applies its watch.
 *
 * A member asks by writing the row `count` empty, and that worker writes the answer into it. The question arrives in the
 * same watch as the jobs, so the answer includes every change before it.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { revision } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { compareCodePoints } from '../../../base/text.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { WatchBatch } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import { isAnyWorkerAlive } from '../runs/client.ts'
import { isWrittenAgain, jobCountAt, queuePrefixOf } from '../runs/state/queue-rows.ts'
import type { QueueCounts } from '../types.ts'
import { registryPrefix, settingKeyOf } from './rows.ts'

/** A queue that has grown by this many rows gets a tally before any question, while its scan is still short. */
const grownRowsMin = 2_000
const answerWaitMs = 1_000
/** An outdated member does not mark the index rows that it rewrites, so they count twice until the next scan. */
const rescanMs = 600_000

type Counts = Record<keyof QueueCounts, number>
type Parts = { readonly member: Member; readonly id: string; readonly signal: Signal }

interface Answer {
  /** The revision of the latest question. */
  readonly askedAt: number
  readonly counts: QueueCounts
}

interface Scan {
  readonly beganAtMs: number
  readonly counts: Counts
  /** The pages read at revisions that the watch has not passed yet. The last page has no `through`. */
  readonly ahead: { readonly revision: number; readonly through: string | undefined }[]
  /** Changes apply to keys up to and including this key, or to all keys if it is undefined. */
  through: string | undefined
  /** The changes buffered while a page is being read. Undefined after the last page. */
  held: WatchBatch[] | undefined
}

export function noJobs(): Counts {
  return { ready: 0, running: 0, waiting: 0, failed: 0 }
}

/** Ignores a row of the queue that is not an index row. */
export function countRow(counts: Counts, key: string, sign: 1 | -1 = 1): void {
  const part = key.split('/', 3)[2] ?? ''
  if (part in counts) counts[part as keyof Counts] += sign * jobCountAt(key)
}

/** The counts of the index rows. Undefined if no worker is alive, or no answer comes soon. */
export async function askForTally(
  { engine, clock }: Member,
  id: string,
  signal: Signal | undefined,
): Promise<QueueCounts | undefined> {
  using wait = linkedSignal(signal)
  const ask = async (): Promise<QueueCounts | undefined> => {
    const key = settingKeyOf(id, 'count')
    if (!(await isAnyWorkerAlive(engine))) return undefined
    const asked = await engine.transact({
      conditions: [{ kind: 'present', key: registryPrefix + id }],
      then: [{ kind: 'put', key, value: new Uint8Array(0) }],
    })
    if (!asked.succeeded) return undefined
    for await (const { changes } of engine.watch(key, { from: revision(asked.revision + 1), signal: wait.signal }))
      for (const change of changes) {
        const answer = change.kind === 'put' && change.value.length > 0 ? (decodeRow(change) as Answer) : undefined
        if (answer !== undefined && answer.askedAt >= asked.revision) return answer.counts
      }
    return undefined
  }
  const counts = ask().catch(reportAs(engine, 'ask for the counts of a queue', engineOutage))
  return (await settlesWithin(clock, answerWaitMs, counts, signal)) ? await counts : undefined
}

/** The worker's side. It must be given every batch of a watch of the queue's rows. */
export class Tally {
  readonly #parts: Parts
  readonly #countKey: string
  #grownRows = 0
  #askedAt: number | undefined
  #scan: Scan | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    this.#countKey = settingKeyOf(parts.id, 'count')
  }

  /** 0 before the first scan. */
  get failedCount(): number {
    return this.#scan?.counts.failed ?? 0
  }

  onChanges(batch: WatchBatch): void {
    for (const change of batch.changes)
      if (change.kind === 'delete') this.#grownRows--
      else if (change.key !== this.#countKey) this.#grownRows += isWrittenAgain(change.value) ? 0 : 1
      else if (change.value.length === 0) this.#askedAt = batch.revision
    const scan = this.#scan
    if (scan === undefined) {
      if (this.#askedAt !== undefined || this.#grownRows >= grownRowsMin) this.#beginScan()
    } else if (scan.held === undefined) {
      apply(scan, batch)
      this.#answer(scan)
    } else scan.held.push(batch)
  }

  #beginScan(): void {
    const beganAtMs = this.#parts.member.clock.now()
    this.#scan = { beganAtMs, counts: noJobs(), ahead: [], through: '', held: [] }
    this.#grownRows = 0
    this.#read(this.#scan).catch((error: unknown) => {
      this.#scan = undefined
      this.#askedAt = undefined
      this.#parts.member.background.report('count the jobs of a queue', error, engineOutage)
    })
  }

  async #read(scan: Scan): Promise<void> {
    const { member, id, signal } = this.#parts
    for await (const { entries, revision, more } of pagesOf(member.engine, queuePrefixOf(id))) {
      if (signal.aborted) return
      for (const { key } of entries) countRow(scan.counts, key)
      scan.ahead.push({ revision, through: more ? entries.at(-1)?.key : undefined })
      for (const batch of scan.held?.splice(0) ?? []) apply(scan, batch)
      if (!more) scan.held = undefined
    }
    this.#answer(scan)
  }

  #answer({ counts, beganAtMs }: Scan): void {
    if (this.#askedAt === undefined) return
    const { engine, clock } = this.#parts.member
    const key = this.#countKey
    const value = encodeRow({
      askedAt: this.#askedAt,
      counts,
    } satisfies Answer)
    this.#askedAt = undefined
    // The condition keeps a late answer out of a queue that was destroyed.
    engine
      .transact({ conditions: [{ kind: 'present', key }], then: [{ kind: 'put', key, value }] })
      .catch(reportAs(engine, 'store the counts of a queue', engineOutage))
    if (clock.now() - beganAtMs >= rescanMs) this.#beginScan()
  }
}

/** Applies a change only if its key's page was read before the change. A page read later already reflects it. */
function apply(scan: Scan, batch: WatchBatch): void {
  while ((scan.ahead[0]?.revision ?? Infinity) < batch.revision) scan.through = scan.ahead.shift()?.through
  for (const change of batch.changes) {
    if (scan.through !== undefined && compareCodePoints(change.key, scan.through) > 0) continue
    if (change.kind === 'delete') countRow(scan.counts, change.key, -1)
    else if (!isWrittenAgain(change.value)) countRow(scan.counts, change.key)
  }
}
