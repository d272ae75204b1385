/**
 * Implements `queue.empty`, `queue.remove` and `queue.clean`, which take jobs out of a queue, a page at a time. A
 * `Removal` serves one such call.
 *
 * A job that has not ended is always cancelled before it is deleted, so that its callers, its parent and the readers of
 * `queue.endings()` learn of it. A job that a worker has claimed but not begun is *withdrawn*: the worker is asked to
 * give it up (`../runs/state/withdrawals.ts`).
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import type { RunEntry, RunPage, RunSelector } from '../../platform/run-store.ts'
import type { WriteGuard } from '../../core/store/engine-request.ts'
import { tell } from '../../core/store/participant.ts'
import type { Values } from '../../core/contents/client.ts'
import {
  cancelQueued,
  cancelRun,
  claimedJobsIn,
  foundPages,
  hasEnded,
  isQueued,
  isWithdrawable,
  keepCancellations,
  purgeRuns,
  queueOf,
  readableRunsAt,
  readableRunsNamed,
  readableRunsOf,
  type RunRow,
  type StoredRun,
  withdrawJobs,
} from '../runs/client.ts'
import { QueueHold } from './queue-hold.ts'

/** Makes one request to the engine within the caller's time limit. */
export type Ask = <Answer>(attempt: (guard: WriteGuard) => Promise<Answer>) => Promise<Answer>

/** Like `foundPages`, with a request for each page. */
export function askedPages(
  { runs }: Engine,
  ask: Ask,
  selector: RunSelector,
  by: RunPage['by'],
): AsyncGenerator<readonly RunEntry[]> {
  return foundPages({ find: (_, page) => ask(() => runs.find(selector, page)) }, selector, { by, runsMax: 256 })
}

interface Parts {
  readonly member: Member
  readonly contents: Values
}

export class Removal {
  readonly #parts: Parts
  readonly #id: string
  readonly #ask: Ask

  constructor(parts: Parts, id: string, ask: Ask) {
    this.#parts = parts
    this.#id = id
    this.#ask = ask
  }

  /** Cancels the chosen jobs that were queued before this call, and yields their keys. No job is claimed meanwhile. */
  async *empty(isChosen: (run: StoredRun) => boolean): AsyncGenerator<readonly string[]> {
    const { engine, clock } = this.#parts.member
    const hold = new QueueHold(this.#parts.member, this.#id)
    const beganAtMs = clock.wallMs()
    try {
      await this.#ask((guard) => guard.write(() => hold.renew()))
      const claimed = await this.#ask(async (guard) => {
        const chosen = (await claimedJobsIn(this.#parts.member, this.#id)).filter(isChosen)
        await withdrawJobs(this.#parts.member, chosen.filter(mayBeHeld), guard)
        return chosen
      })
      const beganAt = await this.#ask(() => engine.runs.latestVersion())
      // A job was queued before this call if its version or its start time says so. Neither test is enough alone:
      // clocks differ, and an old job gets a new version when it is written again.
      const isMeant = (run: StoredRun): boolean =>
        isChosen(run) && (run.version <= beganAt || run.row.startedAtMs <= beganAtMs)
      for await (const entries of askedPages(
        engine,
        this.#ask,
        { queue: this.#id, states: ['ready', 'waiting'] },
        'atMs',
      )) {
        const keys: string[] = []
        await this.#ask(async (guard) => {
          for await (const runs of this.#cancel(readableRunsOf(entries), isMeant, mayBeHeld, guard))
            keys.push(...runs.map(({ key }) => key))
        })
        yield keys
      }
      yield await this.#withdrawLast(claimed, isMeant)
    } finally {
      hold.close()
    }
  }

  /** Deletes the given jobs if they are queued, stopped or ended. Resolves to the number deleted. */
  async remove(keys: readonly string[]): Promise<number> {
    const { engine, clock } = this.#parts.member
    const named = await this.#ask(async (guard) => {
      const runs = await readableRunsNamed(engine, keys)
      const stopped = runs.filter(({ row }) => this.#isOwn(row) && row.state.kind === 'stopped')
      await Promise.all(stopped.map(({ key }) => cancelRun(this.#parts, key, false, guard)))
      for await (const cancelled of this.#cancel(runs, () => true, mayBeHeld, guard))
        await keepCancellations(cancelled, guard, clock.wallMs())
      return runs
    })
    const purge = (some: readonly string[]): Promise<number> => this.#purge(some, ({ state }) => hasEnded(state))
    const count = await purge(named.map(({ key }) => key))
    const keep = (runs: readonly StoredRun[], guard: WriteGuard) => keepCancellations(runs, guard, clock.wallMs())
    const withdrawn = await this.#withdrawLast(named, () => true, keep)
    return withdrawn.length === 0 ? count : count + (await purge(withdrawn))
  }

  /**
   * Asks the workers about the jobs that the store showed as running, since a few of those may not have begun. This
   * comes last, so that a worker that does not answer cannot make the call fail. Resolves to the keys of the jobs that
   * it has cancelled.
   */
  async #withdrawLast(
    earlier: readonly StoredRun[],
    isMeant: (run: StoredRun) => boolean,
    onCancelled?: (runs: readonly StoredRun[], guard: WriteGuard) => Promise<unknown>,
  ): Promise<string[]> {
    const { member } = this.#parts
    const claimed = earlier.filter((run) => run.row.state.kind === 'running' && isWithdrawable(run.row))
    const asked = claimed.flatMap((run) => (mayBeHeld(run) ? [] : run.key))
    const keys: string[] = []
    if (asked.length === 0) return keys
    try {
      await this.#ask(async (guard) => {
        for await (const runs of this.#cancel(await readableRunsAt(member.engine, asked), isMeant, () => true, guard)) {
          await onCancelled?.(runs, guard)
          keys.push(...runs.map(({ key }) => key))
        }
      })
    } catch (error) {
      if (!isCardumenError(error, 'cancelled') && !isCardumenError(error, 'timed-out')) throw error
      tell(
        member,
        'The call has ended before every worker had answered. A job that one had just claimed may still begin.',
      )
    }
    return keys
  }

  /** Deletes the jobs that have ended in this state by this time. Resolves to their number. */
  async clean(kind: 'done' | 'failed' | 'cancelled', untilMs: number): Promise<number> {
    let count = 0
    const selector = { queue: this.#id, states: [kind], untilMs: untilMs === Infinity ? undefined : untilMs + 1 }
    for await (const entries of askedPages(this.#parts.member.engine, this.#ask, selector, 'atMs')) {
      const keys = entries.map(({ key }) => key)
      count += await this.#purge(keys, ({ state }) => state.kind === kind && state.atMs <= untilMs)
    }
    return count
  }

  #purge(keys: readonly string[], isChosen: (row: RunRow) => boolean): Promise<number> {
    const { engine } = this.#parts.member
    let count = 0
    return this.#ask(async (guard) => {
      for (;;) {
        const runs = (await readableRunsAt(engine, keys)).filter(
          ({ row }) => this.#isOwn(row) && row.owedUndos === undefined && isChosen(row),
        )
        const purged = runs.length === 0 ? 0 : await guard.write(() => purgeRuns(engine, runs))
        count += purged
        if (purged === runs.length) return count
      }
    })
  }

  #isOwn(row: RunRow): boolean {
    return queueOf(row) === this.#id
  }

  /** Cancels the queued jobs among these runs, and yields them. A job that has changed is read again. */
  async *#cancel(
    runs: readonly StoredRun[],
    isMeant: (run: StoredRun) => boolean,
    isAsked: (claimed: StoredRun) => boolean,
    guard: WriteGuard,
  ): AsyncGenerator<readonly StoredRun[]> {
    const {
      member: { engine, clock },
      contents,
    } = this.#parts
    for (let left = runs; left.length > 0;) {
      const meant = left.filter((run) => this.#isOwn(run.row) && isMeant(run))
      const chosen = meant.filter(({ row }) => isQueued(row))
      const cancelled = new Set(await cancelQueued({ engine, contents }, chosen, guard, clock.wallMs()))
      yield [...cancelled]
      const recalled = (await withdrawJobs(this.#parts.member, meant.filter(isAsked), guard)) ? meant : chosen
      const changed = recalled.filter((run) => !cancelled.has(run)).map(({ key }) => key)
      left = changed.length === 0 ? [] : await readableRunsAt(engine, changed)
    }
  }
}

function mayBeHeld({ isAhead }: StoredRun): boolean {
  return isAhead === true
}
