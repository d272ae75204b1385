/**
 * Cancels many runs, and on request their descendants, for `runs.cancel`. It needs only the engine.
 *
 * A run is sealed (`../state/seals.ts`) before it is cancelled, so all its live children exist by then. The search is
 * repeated until it finds no further descendant. The call does not wait for cleanups.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { keyOfText } from '../../model/run-keys.ts'
import type { RunSelector } from '../../../platform/run-store.ts'
import { request, type WriteGuard } from '../../../core/store/engine-request.ts'
import { JournalView } from '../../journal/journal-view.ts'
import type { RunCancellation, RunCancellationOptions, RunFilter } from '../../run-types.ts'
import { pagesOfRuns } from '../read/run-pages.ts'
import { criteriaOf, liveStates, readVerdict } from '../read/run-filter.ts'
import { allAncestorsOf, digestOfRun } from '../state/run-ancestors.ts'
import { readableJournal } from '../state/run-parts.ts'
import {
  foundPages,
  hasEnded,
  isUnreadable,
  readableRunOf,
  readableRunsAt,
  readableRunsOf,
  runIdOf,
  type RunRow,
  type StoredRun,
} from '../state/rows.ts'
import { sealedChainsPrefix, sealOf, sealOfChains } from '../state/seals.ts'
import { callsOf, type SharedCall } from '../state/shared-calls.ts'
import { CancelRequests } from './cancel-and-retry.ts'
import { Descendants } from './descendants.ts'
import { inheritsTag } from '../state/inherited-tags.ts'
import { onlyTagOf } from '../read/strict-filter.ts'
import type { Starts } from '../create/run-creation.ts'
import { findRun } from '../read/stored-keys.ts'

const runsAtOnce = 64
const runsPerPage = 128
/** A run is committed some time after the time that it has, and clocks differ. */
const overlapMs = 5_000

type Parts = ConstructorParameters<typeof CancelRequests>[0] & { readonly starts: Starts }

interface Target extends Pick<RunRow, 'parent'> {
  readonly key: string
  readonly runId: string
}

export function cancelRuns(
  parts: Parts,
  runs: { readonly keys: readonly string[] } | { readonly filter: RunFilter },
  options: RunCancellationOptions,
): Promise<RunCancellation> {
  const filter = 'filter' in runs ? runs.filter : {}
  const { signal = filter.signal, timeoutMs = filter.timeoutMs } = options
  let cancellation: Cancellation | undefined
  let selected: readonly Target[] | undefined
  const piecesDone = timeoutMs === undefined ? (): number => cancellation?.firstRoundCount ?? 0 : undefined
  return request(parts.member, { subject: 'cancel runs', signal, timeoutMs, piecesDone }, async (guard) => {
    cancellation ??= new Cancellation(parts, options, guard, onlyTagOf(filter))
    // A repeated attempt keeps the selection, since a cancelled run may no longer match.
    selected ??= await ('keys' in runs ? cancellation.selectKeys(runs.keys) : cancellation.selectMatching(filter))
    return await cancellation.cancel(selected)
  })
}

class Cancellation {
  /** The runs cancelled so far. Later rounds do not count, so the call ends even if descendants keep appearing. */
  firstRoundCount = 0
  readonly #parts: Parts
  readonly #guard: WriteGuard
  readonly #requests: CancelRequests
  readonly #descendants: Descendants | undefined
  readonly #tag: string | undefined
  readonly #cancelled = new Set<string>()
  readonly #unreadable = new Set<string>()
  /** The digests of the descendants that are sealed, or have ended. */
  readonly #settled = new Set<string>()
  /** The key of the row that seals long chains, once it may exist. */
  #chainsKey: string | undefined
  /** Later rounds select no further ancestors by their tag, or a steady flow of new runs would keep the call going. */
  #isFirstRound = true

  constructor(parts: Parts, options: RunCancellationOptions, guard: WriteGuard, tag: string | undefined) {
    this.#parts = parts
    this.#guard = guard
    this.#requests = new CancelRequests(parts, options.force === true, guard)
    this.#descendants = options.descendants === true ? new Descendants() : undefined
    this.#tag = tag
  }

  async selectKeys(texts: readonly string[]): Promise<Target[]> {
    const selectKey = async (key: string): Promise<Target[]> => {
      try {
        return this.#select(await findRun(this.#parts.member.engine, key))
      } catch (error) {
        this.#skip(key, error)
        this.#descendants?.selectRemoved(key)
        return []
      }
    }
    const targets: Target[] = []
    for (const keys of chunksOf([...new Set(texts.map(keyOfText))], runsAtOnce))
      targets.push(...(await Promise.all(keys.map(selectKey))).flat())
    return targets
  }

  async selectMatching(filter: RunFilter): Promise<Target[]> {
    const { engine } = this.#parts.member
    const criteria = { ...(await criteriaOf(engine, filter)), isUnfinished: this.#descendants === undefined }
    const targets: Target[] = []
    const heirs = new Set<string>()
    for await (const page of pagesOfRuns(engine, criteria)) {
      if (this.#guard.isGivenUp) break
      for (const entry of page) {
        const run = readableRunOf(entry)
        const verdict = run && (await readVerdict(engine, criteria, run.key, run))
        if (run === undefined || verdict === 'unreadable') this.#unreadable.add(entry.key)
        else if (verdict === 'match') targets.push(...this.#select(run))
        if (run?.row.parent?.awaits === true && inheritsTag(run.row, filter.tag)) heirs.add(run.key)
      }
    }
    // These are left to their parents, for the reason in `left-to-parents.ts`.
    const keys = new Set(targets.map(({ key }) => key))
    const isBelowTarget = ({ key, parent }: Target): boolean => heirs.has(key) && keys.has(parent?.key ?? '')
    const unawaited = await this.#withoutAwaited(targets.filter(isBelowTarget))
    return [...targets.filter((target) => !isBelowTarget(target)), ...unawaited]
  }

  #select(run: StoredRun): Target[] {
    this.#descendants?.select(run)
    return hasEnded(run.row.state) ? [] : [targetOf(run)]
  }

  async cancel(selected: readonly Target[]): Promise<RunCancellation> {
    const independent = selected.length > 1 ? selected.filter(({ parent }) => parent === undefined) : []
    const sharedCalls = await callsOf(
      this.#parts.member.engine,
      independent.map(({ key }) => key),
    )
    for (const targets of parentsFirst(selected, sharedCalls).flatMap((wave) => chunksOf(wave, runsAtOnce))) {
      if (this.#descendants !== undefined) await this.#seal(targets)
      await this.#cancelAll(targets)
    }
    if (this.#descendants !== undefined) await this.#cancelDescendants(this.#descendants)
    await this.#requests.untilRead()
    return { cancelled: [...this.#cancelled], unreadable: [...this.#unreadable] }
  }

  /** A chain can slip through the pages of the live runs, but its links then show among those that have just started or ended. */
  async #cancelDescendants(descendants: Descendants): Promise<void> {
    const { clock } = this.#parts.member
    let hasReadEnded = false
    for (let isComplete = false; !isComplete;) {
      const sinceMs = clock.wallMs() - overlapMs
      const settledBefore = this.#settled.size
      await this.#search(descendants, { states: liveStates })
      const readsEnded: boolean = descendants.needsEndedRuns && !hasReadEnded
      await this.#search(descendants, readsEnded ? {} : { sinceMs })
      hasReadEnded ||= readsEnded
      this.#isFirstRound = false
      isComplete = this.#settled.size === settledBefore && !readsEnded && hasReadEnded === descendants.needsEndedRuns
    }
    if (this.#chainsKey !== undefined) await this.#guard.transact({ then: [{ kind: 'delete', key: this.#chainsKey }] })
  }

  async #search(descendants: Descendants, selector: RunSelector): Promise<void> {
    for await (const page of foundPages(this.#parts.member.engine.runs, selector, {
      by: 'atMs',
      runsMax: runsPerPage,
    })) {
      if (this.#guard.isGivenUp) return
      const runs = readableRunsOf(page)
      if (this.#tag !== undefined && this.#isFirstRound)
        for (const run of runs) descendants.selectAncestor(run, this.#tag)
      const found = runs.filter((run) => descendants.consider(run) && !this.#settled.has(digestOfRun(run)))
      const live = found.filter(({ row }) => !hasEnded(row.state))
      const targets = live.map(targetOf)
      await this.#seal(targets)
      await this.#sealChains(descendants, live)
      await this.#cancelAll(await this.#withoutAwaited(targets))
      for (const run of found) this.#settled.add(digestOfRun(run))
    }
  }

  /** The write fails for a run that has been removed, which starts no more children either. */
  async #seal(targets: readonly Target[]): Promise<void> {
    const atMs = this.#parts.member.clock.wallMs()
    await Promise.all(targets.map(({ key, runId }) => this.#guard.transact(sealOf(key, runId, atMs))))
  }

  async #sealChains(descendants: Descendants, runs: readonly StoredRun[]): Promise<void> {
    const { member, starts } = this.#parts
    const ancestors = new Set(runs.flatMap(({ row }) => (row.lineage?.isCut === true ? allAncestorsOf(row) : [])))
    const digests = [...ancestors].filter((digest) => descendants.has(digest))
    if (digests.length === 0) return
    this.#chainsKey ??= sealedChainsPrefix + starts.planner.drawKey()
    await this.#guard.transact({
      then: await sealOfChains(member.engine, this.#chainsKey, digests, member.clock.wallMs()),
    })
  }

  /** A live parent cancels the children that it awaits. Only its code knows which of them belong to a cleanup. */
  async #withoutAwaited(targets: readonly Target[]): Promise<readonly Target[]> {
    const { engine } = this.#parts.member
    const keys = new Set(targets.flatMap(({ parent }) => (parent?.awaits === true ? parent.key : [])))
    if (keys.size === 0) return targets
    const parents = (await readableRunsAt(engine, [...keys])).filter(({ row }) => !hasEnded(row.state))
    const journals = await Promise.all(parents.map((parent) => readableJournal(engine, parent)))
    const awaited = new Set(journals.flatMap((journal) => new JournalView(journal).awaitedKeys))
    return targets.filter(({ key }) => !awaited.has(key))
  }

  async #cancelAll(targets: readonly Target[]): Promise<void> {
    const cancelOne = async ({ key, runId }: Target): Promise<void> => {
      try {
        if (await this.#requests.store(key, runId)) this.#cancelled.add(key)
      } catch (error) {
        this.#skip(key, error)
      }
    }
    await Promise.all(targets.map(cancelOne))
    if (this.#isFirstRound) this.firstRoundCount = this.#cancelled.size
  }

  #skip(key: string, error: unknown): void {
    if (isUnreadable(error)) this.#unreadable.add(key)
    else if (!isCardumenError(error, 'run-unknown')) throw error
  }
}

function targetOf({ key, row }: StoredRun): Target {
  return { key, runId: runIdOf(row), parent: row.parent }
}

/** A parent would take the earlier cancellation of its child for a failure, and continue. */
function parentsFirst(
  targets: readonly Target[],
  sharedCalls: ReadonlyMap<string, readonly SharedCall[]>,
): (readonly Target[])[] {
  const waves: (readonly Target[])[] = []
  for (let left = targets; left.length > 0;) {
    const keys = new Set(left.map(({ key }) => key))
    const mustWait = ({ key, parent }: Target): boolean =>
      parent === undefined
        ? (sharedCalls.get(key) ?? []).some((call) => keys.has(call.parent.key))
        : parent.awaits && keys.has(parent.key)
    // Reused keys and shared children can form a cycle.
    if (left.every(mustWait)) return [...waves, left]
    waves.push(left.filter((target) => !mustWait(target)))
    left = left.filter(mustWait)
  }
  return waves
}
