/**
 * Resumes the runs that are waiting for compatible code. A run is *set aside* when no live code can continue it, for
 * example because a deployment has changed its steps (`../execute/obstacles.ts`). The oldest worker makes such runs
 * ready again as soon as a worker has code that they have not tried. So a deployment that fixes or reverts the change
 * needs no manual retry.
 *
 * If the program states no release, a new worker with the same functions may or may not have different helper code. It
 * gets a run only once that has been set aside for `retryAfterMs`, since short-lived workers (`workOff`) are new at
 * every call.
 *
 * The row `durable/incompatible` is one of two things:
 *
 * - Under a lease, it is a *notice* with the key of the run that was last set aside, which makes this class check it.
 * - Otherwise it is a `Verdict`: the cached result of checking all these runs, which saves new workers from listing
 *   them again. Each notice replaces it.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { coalesced } from '../../../base/coalesced.ts'
import { encode } from '../../../base/codec/codec.ts'
import { crc32 } from '../../../base/crc32.ts'
import { type Signal, whenAborted } from '../../../base/signal.ts'
import { fromUtf8Lenient, toUtf8 } from '../../../base/text.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import { watchFromNow } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { finiteNumber, listOf, objectOf, type Schema } from '../../../kernel/schemas.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Engine, LeaseId, Operation } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import { retryInBackground } from '../../../core/store/retry.ts'
import { valueOf } from '../../../core/store/row-formats.ts'
import { atWallTime } from '../../../core/store/wall-timer.ts'
import { lookalikesAmong } from '../decide/routing.ts'
import { startedForksOf } from '../state/fork-notes.ts'
import { noChange, together, updateOf } from '../state/run-transactions.ts'
import { isCancelAsked } from '../state/run-parts.ts'
import { foundPages, readableRunsOf, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { KnownWorkers } from './live-workers.ts'

const retryAfterMs = 3_600_000
const runsPerRead = 64
/** When more runs than this are waiting to be checked, all are listed instead. */
const notedMax = 4_096
/** A process offers other code with each work that it serves, and several programs may take turns. */
const codesPerVerdictMax = 32
const noticeKey = 'durable/incompatible'

/** No run needs a try before `untilMs`, while the live code is one of `codes`. Stored: fields may be added, never renamed. */
interface Verdict {
  readonly codes: readonly number[]
  readonly untilMs: number
}

const verdictRow: Schema<Verdict> = objectOf({
  codes: listOf(finiteNumber(), codesPerVerdictMax),
  untilMs: finiteNumber(),
})

export function noticeOfIncompatible(key: string, lease: LeaseId): Operation {
  return { kind: 'put', key: noticeKey, value: toUtf8(key), lease }
}

/** Works until the signal aborts. */
export class IncompatibleRuns {
  readonly #member: Member
  readonly #workers: KnownWorkers
  readonly #signal: Signal
  readonly #noted = new Set<string>()
  #mustList = false
  #nextCheck: { readonly atMs: number; readonly cancel: Cancel } | undefined

  constructor(member: Member, workers: KnownWorkers, signal: Signal) {
    this.#member = member
    this.#workers = workers
    this.#signal = signal
    const { clock, engine } = member
    whenAborted(signal, () => this.#nextCheck?.cancel())
    // The member that sets a run aside may not have heard of the latest code yet.
    retryInBackground(clock, signal, () =>
      watchFromNow(engine, noticeKey, signal, {
        onListing: () => void this.checkAll(),
        onChange: (change) => {
          if (change.kind === 'put' && change.lease !== undefined) this.#note(fromUtf8Lenient(change.value))
        },
      }),
    ).catch(reportAs(engine, 'watch the runs that wait for other code'))
  }

  /** Call this when live code changes; a spurious call is harmless. Resolves when the runs have been checked. */
  checkAll(): Promise<unknown> {
    this.#mustList = true
    return this.#look()
  }

  #note(key: string): void {
    if (this.#noted.size < notedMax) this.#noted.add(key)
    else this.#mustList = true
    void this.#look()
  }

  readonly #look = coalesced(
    async () => {
      const { clock, engine } = this.#member
      const [mustList, keys] = [this.#mustList, [...this.#noted]]
      this.#mustList = false
      this.#noted.clear()
      if (this.#signal.aborted) return
      await retryInBackground(clock, this.#signal, async () => {
        await this.#resumeAmong(pagesAt(engine, keys))
        if (mustList) await this.#list()
      })
    },
    (error) => this.#member.background.report('resume the runs that wait for other code', error),
  )

  async #list(): Promise<void> {
    const { clock, engine } = this.#member
    const selector = { flag: 'incompatible' } as const
    if ((await engine.runs.find(selector, { by: 'key', runsMax: 1 })).length === 0) return
    const entry = await engine.get(noticeKey)
    const stored = entry?.lease === undefined ? valueOf(verdictRow, entry) : undefined
    const earlier = stored !== undefined && isWithinRetry(stored.untilMs, clock.wallMs()) ? stored : undefined
    const code = fingerprintOf(this.#workers)
    if (earlier?.codes.includes(code) === true) return this.#checkAt(earlier.untilMs)
    // A verdict must expire, since the rare changes of a run without a notice do not replace it.
    const latestMs = earlier?.untilMs ?? clock.wallMs() + retryAfterMs
    const untilMs = Math.min(latestMs, await this.#resumeAmong(foundPages(engine.runs, selector)))
    if (untilMs <= clock.wallMs() || code !== fingerprintOf(this.#workers)) return
    const verdict: Verdict = { codes: [...(earlier?.codes ?? []), code].slice(-codesPerVerdictMax), untilMs }
    const put: Operation = { kind: 'put', key: noticeKey, value: encode(verdict) }
    await engine
      .transact({ conditions: [asRead(noticeKey, entry)], then: [put] })
      .catch(recoverWith(undefined, 'disk-full'))
  }

  /** Resolves to the earliest answer of `#resume`. */
  async #resumeAmong(pages: AsyncIterable<readonly RunEntry[]>): Promise<number> {
    let untilMs = Infinity
    for await (const entries of pages)
      untilMs = Math.min(untilMs, ...(await Promise.all(readableRunsOf(entries).map((run) => this.#resume(run)))))
    return untilMs
  }

  /** Resolves to the time until which the run needs no try by these workers, or by new ones like them. */
  async #resume(run: StoredRun): Promise<number> {
    const { clock, engine } = this.#member
    const workers = this.#workers
    const { module, state, misfits = [], setAsideAtMs = -Infinity } = run.row
    if (this.#signal.aborted) return -Infinity
    if (!('isMisfit' in state)) return Infinity
    const lookalikes = lookalikesAmong(workers.candidatesOf(module), module, misfits)
    const route = await workers.routeOf({ ...run.row, misfits: [...misfits, ...lookalikes] })
    const hasReason = route.mayFit || (await isStranded(engine, run))
    if (!hasReason) {
      if (lookalikes.length === 0) return Infinity
      const retryAtMs = setAsideAtMs + retryAfterMs
      if (isWithinRetry(retryAtMs, clock.wallMs())) {
        this.#checkAt(retryAtMs)
        return retryAtMs
      }
      if (!(await workers.routeOf(run.row)).mayFit) return -Infinity
    }
    // A fork has taken over the work of this stopped run, which would otherwise be done twice.
    const forks = state.kind === 'stopped' ? await startedForksOf(engine, run) : undefined
    if (forks !== undefined && forks.keys.length > 0 && !(await isCancelAsked(engine, run.key))) return Infinity
    const wasStopped = (!hasReason && state.kind === 'stopped') || undefined
    const change = updateOf(run, { state: enter.ready('resume', clock.wallMs()), referredTo: undefined, wasStopped })
    if (!(await engine.transact(together(change, forks?.unchanged ?? noChange))).succeeded) this.#note(run.key)
    return -Infinity
  }

  #checkAt(atMs: number): void {
    if (this.#signal.aborted || atMs >= (this.#nextCheck?.atMs ?? Infinity)) return
    this.#nextCheck?.cancel()
    const cancel = atWallTime(this.#member.clock, atMs, () => {
      this.#nextCheck = undefined
      void this.checkAll()
    })
    this.#nextCheck = { atMs, cancel }
  }
}

/** Whether the time has yet to come. One that is far ahead was taken from a wrong clock, and does not count. */
function isWithinRetry(atMs: number, nowMs: number): boolean {
  return nowMs < atMs && atMs <= nowMs + 2 * retryAfterMs
}

/** A checksum of all that decides which code may get a run, apart from the workers' addresses. */
function fingerprintOf(workers: KnownWorkers): number {
  const offers = workers
    .all()
    .flatMap(({ code, limits, bundles }) => [
      ...Array.from(code, ([module, { version, rank }]) =>
        JSON.stringify([module, version, rank, limits[module]?.queues]),
      ),
      ...Array.from(bundles, (bundle) => JSON.stringify(bundle)),
    ])
  return crc32(toUtf8([...new Set(offers)].toSorted().join()))
}

/** Whether the older row of a pinned run is set aside without regard to its deadline or its cancellation. */
async function isStranded(engine: Engine, { key, row: { pin, state, deadlineAtMs } }: StoredRun): Promise<boolean> {
  if (pin === undefined || state.kind !== 'waiting' || state.wakeAtMs !== undefined) return false
  return deadlineAtMs !== undefined || (await isCancelAsked(engine, key))
}

async function* pagesAt(engine: Engine, keys: readonly string[]): AsyncGenerator<readonly RunEntry[]> {
  for (const some of chunksOf(keys, runsPerRead)) yield await engine.runs.read(some)
}
