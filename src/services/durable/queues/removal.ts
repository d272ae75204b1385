/**
 * Takes jobs out of a queue, a page at a time: one call of `empty`, `remove` or `clean`.
 *
 * A job is always cancelled before it is deleted, so that its callers, its parent and the stream of endings learn of it.
 * Fallback for level 4: a ready job is cancelled under a hold of the queue (`../runs/state/holds.ts`).
 */
import { reportAs } from '../../../base/background-errors.ts'
import { chunksBySize } from '../../../base/chunks.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../store/request.ts'
import type { Values } from '../../contents/client.ts'
import {
  cancelQueued,
  cancelRun,
  hasEnded,
  type DispatchBarrier,
  holdQueue,
  isQueued,
  keepCancellations,
  keysOfJobs,
  noChange,
  purgeRuns,
  queueOf,
  readableRunsAt,
  readWorkerRow,
  workersWithJobs,
  type RunRow,
  type StoredRun,
  wholeRunsAt,
} from '../runs/client.ts'
import { isUnpackedFrom, jobCountAt, jobKeyOf, queuePrefixOf, settingKeyOf } from '../runs/state/queue-rows.ts'
import { type Ask, finishedJobs } from './finished-jobs.ts'
import { runOfJobKey } from './rows.ts'

/** A row may be a segment with 64 KiB of inputs. */
const rowsPerPage = 256
/** Purges are bounded by jobs, not rows: even a job in a segment may have a log or a journal to delete. */
const jobsPerPurge = 1_000
/** An owner of 0.2.1 ends a hold after 10 s, so a hold older than this is renewed before the next page. */
const holdAgeMsMax = 2_000

interface Parts {
  readonly member: Member
  readonly contents: Values
}

export class Removal {
  readonly #parts: Parts
  readonly #id: string
  readonly #ask: Ask
  #hold: DispatchBarrier | undefined
  #heldAtMs = -Infinity

  constructor(parts: Parts, id: string, ask: Ask) {
    this.#parts = parts
    this.#id = id
    this.#ask = ask
  }

  /** Cancels the chosen jobs that were queued before this call, and yields their keys. No job begins meanwhile. */
  async *empty(isChosen: (row: RunRow) => boolean): AsyncGenerator<readonly string[]> {
    const { engine, clock, ownership } = this.#parts.member
    const mark = settingKeyOf(this.#id, 'emptying')
    const beganAtMs = clock.wallMs()
    let beganAt: number | undefined
    // Neither test is enough alone: clocks differ, and an old job is written again when it comes due.
    const isNew = ({ revision, row }: StoredRun): boolean => revision > (beganAt ?? 0) && row.startedAtMs > beganAtMs
    try {
      // Waiting jobs come first, since they may become ready.
      for (const prefix of [queuePrefixOf(this.#id, 'waiting'), queuePrefixOf(this.#id, 'ready')])
        for (let next: string | undefined = prefix; next !== undefined; ) {
          const after: string = next
          const keys: string[] = []
          next = await this.#ask(async (guard): Promise<string | undefined> => {
            // Another call may have ended and removed the mark.
            await guard.transact({
              conditions: [{ kind: 'absent', key: mark }],
              then: [{ kind: 'put', key: mark, value: new Uint8Array(0), lease: ownership.leaseId }],
            })
            await this.#renewHold(guard)
            const { entries, more, revision } = await engine.list(prefix, { after, entriesMax: rowsPerPage })
            beganAt ??= revision
            const { runs, isAnyMoved } = await this.#runsOf(entries)
            const chosen = await this.#queuedAmong(runs.filter((run) => isChosen(run.row) && !isNew(run)))
            const cancelled = await this.#cancel(chosen, guard)
            keys.push(...cancelled.flatMap(keysOfJobs))
            if (isAnyMoved || cancelled.length < chosen.length) return after
            return more ? entries.at(-1)?.key : undefined
          })
          yield keys
        }
    } finally {
      this.#release()
      ownership
        .remove({ kind: 'present', key: mark }, [mark])
        .catch(reportAs(engine, 'end the emptying of a queue', engineOutage))
    }
  }

  /** Deletes the given jobs if they are queued, stopped or ended. Resolves to the number deleted. */
  async remove(keys: ReadonlySet<string>): Promise<number> {
    const { engine, clock } = this.#parts.member
    const mustEnd = (row: RunRow): boolean => this.#isOwn(row) && (isQueued(row) || row.state.kind === 'stopped')
    await this.#ask(async (guard) => {
      for (;;) {
        const runs = await wholeRunsAt(engine, keys, mustEnd)
        const stopped = runs.filter(({ row }) => row.state.kind === 'stopped')
        await Promise.all(stopped.map(({ key }) => cancelRun(this.#parts, key, false, guard)))
        if (runs.some(({ row }) => row.state.kind === 'ready')) await this.#renewHold(guard)
        else this.#release()
        const chosen = await this.#queuedAmong(runs)
        const cancelled = await this.#cancel(chosen, guard)
        await keepCancellations(cancelled, guard, clock.wallMs())
        if (cancelled.length === chosen.length) return
      }
    }).finally(() => this.#release())
    return await this.#purge(keys, ({ state }) => hasEnded(state))
  }

  /** Deletes the jobs that have ended in this state by this time. Resolves to their number. */
  async clean(kind: 'done' | 'failed' | 'cancelled', untilMs: number): Promise<number> {
    let count = 0
    for await (const ends of finishedJobs(this.#parts.member.engine, this.#id, kind, this.#ask)) {
      const due = ends.filter(({ atMs }) => atMs <= untilMs)
      for (const some of chunksBySize(due, ({ jobKeys }) => jobKeys.length, jobsPerPurge)) {
        const keys = new Set(some.flatMap(({ jobKeys }) => jobKeys))
        count += await this.#purge(keys, ({ state }) => state.kind === kind && state.atMs <= untilMs)
      }
    }
    return count
  }

  #purge(keys: ReadonlySet<string>, isChosen: (row: RunRow) => boolean): Promise<number> {
    const { engine } = this.#parts.member
    let count = 0
    return this.#ask(async (guard) => {
      for (;;) {
        const runs = await wholeRunsAt(engine, keys, (row) => this.#isOwn(row) && isChosen(row))
        const purged = runs.length === 0 ? 0 : await guard.write(() => purgeRuns(engine, runs))
        count += purged
        if (purged === runs.flatMap(keysOfJobs).length) return count
      }
    })
  }

  #isOwn(row: RunRow): boolean {
    return queueOf(row) === this.#id
  }

  /**
   * Reads the runs of index rows. If a run is missing and its index row is gone too, it was just merged or unpacked,
   * which sets `isAnyMoved`. If the index row remains, the run is damaged.
   */
  async #runsOf(entries: readonly Entry[]): Promise<{ runs: StoredRun[]; isAnyMoved: boolean }> {
    const { engine } = this.#parts.member
    const jobKeys = entries.map(({ key }) => key)
    const runs = await readableRunsAt(engine, [...new Set(jobKeys.map(runOfJobKey))])
    const found = new Set(runs.map(({ key }) => key))
    const lacking = jobKeys.filter((key) => !found.has(runOfJobKey(key)))
    const isAnyMoved = (await entriesAt(engine, lacking)).length < lacking.length
    return { runs: runs.filter(({ row }) => this.#isOwn(row)), isAnyMoved }
  }

  /** A hold does not wait for a blocked worker, so that worker's jobs count as running. */
  async #queuedAmong(runs: readonly StoredRun[]): Promise<StoredRun[]> {
    const { engine } = this.#parts.member
    const queued = runs.filter(({ row }) => isQueued(row))
    if (queued.every(({ row }) => row.state.kind !== 'ready')) return queued
    const reads = (await workersWithJobs(engine, this.#id)).map(async (address) => {
      const worker = await readWorkerRow(engine, address)
      return Object.values(worker?.held ?? {}).flat()
    })
    const handedOut = new Set((await Promise.all(reads)).flat())
    const segments = [...handedOut].filter((key) => jobCountAt(key) > 1)
    return queued.filter(({ key, row }) => {
      const jobKey = jobKeyOf(key, row) ?? ''
      return !handedOut.has(jobKey) && !segments.some((segment) => isUnpackedFrom(segment, jobKey))
    })
  }

  #cancel(runs: readonly StoredRun[], guard: WriteGuard): Promise<StoredRun[]> {
    const { member, contents } = this.#parts
    return cancelQueued({ engine: member.engine, contents }, runs, this.#hold ?? noChange, guard, member.clock.wallMs())
  }

  /** The new hold overlaps the old one, or an owner of 0.2.1 would hand out jobs in between. */
  async #renewHold(guard: WriteGuard): Promise<void> {
    const { member } = this.#parts
    const { signal } = guard
    if (member.clock.now() - this.#heldAtMs < holdAgeMsMax) return
    guard.obstacle = 'A worker that may have begun some of the jobs does not answer: see "cardumen status".'
    const hold = await holdQueue(member, this.#id, { signal })
    guard.obstacle = undefined
    if (signal.aborted) {
      await hold?.release()
      throw signal.reason
    }
    this.#release()
    this.#hold = hold
    this.#heldAtMs = member.clock.now()
  }

  /** Does not wait, since the caller may have given up during an outage. Later writes still follow the release. */
  #release(): void {
    void this.#hold?.release()
    this.#hold = undefined
    this.#heldAtMs = -Infinity
  }
}
