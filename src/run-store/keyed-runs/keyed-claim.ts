/**
 * One claim on ordered keys:
 *
 * 1. The worker writes its row. When the index reports that write, it has all earlier ones too.
 * 2. The choice is made in the index, and committed on conditions.
 * 3. If another claim was faster, the same commit notes in the worker's row that it *insists*, and step 2 is repeated.
 *    Later claims in those queues wait for it, so that a worker far from the engine does not lose every race.
 */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { Done } from '../../platform/apply-transaction.ts'
import { choose, retryInMsOf } from '../claims/choice.ts'
import type { LastClaim } from './work-waits.ts'
import type { Condition, LeaseId, Operation } from '../../platform/engine.ts'
import {
  type Claimed,
  claimedPartBytesMax,
  claimedPartsMax,
  type Offer,
  type RunPart,
} from '../../platform/run-store.ts'
import { type ClaimTransaction, claimTransactionOf } from './claim-transaction.ts'
import type { IndexFollower } from './index-follower.ts'
import { get, type Keys } from './keys.ts'
import { below, prefixes } from './run-key-layout.ts'
import { readParts } from './keyed-parts.ts'
import { encodeRow, entryOf, type WorkerRow } from './keyed-rows.ts'
import type { Writes } from './keyed-writes.ts'

/** A worker that insists may have been stopped, so the others wait no longer than this. */
const insistMsMax = 500
const triesMax = 32
const claimedRows = [prefixes.details, prefixes.input, prefixes.note]

export function workerKeyOf({ worker, module }: Offer): string {
  return below(prefixes.worker, module) + worker
}

export class Claim {
  readonly #keys: Keys
  readonly #writes: Writes
  readonly #follower: IndexFollower
  readonly #offer: Offer
  readonly #lease: LeaseId | undefined
  readonly #isPresent: Condition

  /** @param lease - that of the key `whilePresent`. The worker's row ends with it. */
  constructor(keys: Keys, writes: Writes, follower: IndexFollower, offer: Offer, lease: LeaseId | undefined) {
    this.#keys = keys
    this.#writes = writes
    this.#follower = follower
    this.#offer = offer
    this.#lease = lease
    this.#isPresent = { kind: 'present', key: offer.whilePresent }
  }

  /** Undefined if the key `whilePresent` is absent. */
  async make(): Promise<(Claimed & LastClaim) | undefined> {
    const offer = this.#offer
    const follower = this.#follower
    const { succeeded, revision: since } = await this.#announce()
    if (!succeeded) return undefined
    let written = since
    let tries = 0
    for (;;) {
      while (!follower.hasReached(written)) await follower.expectChange()
      const source = follower.index.sourceFor(offer)
      const { clockMs } = source
      const choice = choose(offer, source, offer.runsMax)
      const retryInMs = choice.runs.length < offer.runsMax ? retryInMsOf(choice.wake, offer, clockMs) : undefined
      const rest = { clockMs, ...(choice.hasMetLimits && { hasMetLimits: true as const }) }
      if (choice.runs.length === 0 || tries === triesMax) {
        if (tries > 0) await this.#announce()
        return { runs: [], retryInMs: choice.runs.length > 0 ? 0 : retryInMs, ...rest }
      }
      const waitMs = this.#waitForEarlierMs(since, new Set(choice.runs.map(({ line }) => line.queue)))
      if (waitMs > 0) {
        await follower.sleep(Math.ceil(waitMs))
        continue
      }
      const claim = claimTransactionOf(offer, choice, follower.index, this.#keys.clock)
      const done = await this.#commit(claim, since)
      const isCut = claim.runs.length < choice.runs.length
      if (done.succeeded) return { runs: await this.#runsOf(claim, done), retryInMs: isCut ? 0 : retryInMs, ...rest }
      if (done.reads?.at(-1) === undefined) {
        await this.#writes.transact({ then: [{ kind: 'delete', key: workerKeyOf(offer) }] })
        return undefined
      }
      // The watch fills a line that this has shortened when it reports the next write.
      written = (this.#ignoreDamaged(claim, done) ? await this.#announce() : done).revision
      tries++
    }
  }

  #announce(): Promise<Done> {
    return this.#writes.transact({ conditions: [this.#isPresent], then: [this.#putWorker({ isWaiting: true })] })
  }

  #waitForEarlierMs(since: number, queues: ReadonlySet<string>): number {
    let untilMs = -Infinity
    for (const { content, seenMs } of this.#follower.index.workers.values()) {
      const { insists } = content
      if (insists !== undefined && insists.since < since && insists.queues.some((queue) => queues.has(queue)))
        untilMs = Math.max(untilMs, seenMs + insistMsMax)
    }
    return untilMs - this.#keys.clock.now()
  }

  #commit({ runs, queues, conditions, writes }: ClaimTransaction, since: number): Promise<Done> {
    return this.#writes.transact({
      conditions: [this.#isPresent, ...conditions],
      then: [
        ...writes,
        this.#putWorker({ isWaiting: runs.length < this.#offer.runsMax }),
        ...runs.flatMap(({ run }) => claimedRows.map((prefix) => get(prefix + run.key))),
      ],
      otherwise: [
        this.#putWorker({ isWaiting: true, insists: { since, queues } }),
        ...runs.flatMap(({ run }) => [get(prefixes.run + run.key), get(run.rowKey)]),
        get(this.#offer.whilePresent),
      ],
    })
  }

  /** A run's row changes only together with its copies, unless it was damaged. Returns whether any was. */
  #ignoreDamaged({ runs }: ClaimTransaction, { reads = [] }: Done): boolean {
    const damaged = runs.filter(({ run }, index) => {
      const [isOwnSame, isCopySame] = reads
        .slice(2 * index, 2 * index + 2)
        .map((row) => row !== undefined && equalBytes(row.value, run.value))
      return isCopySame && !isOwnSame
    })
    for (const { run } of damaged) this.#follower.index.ignore(run)
    return damaged.length > 0
  }

  #runsOf({ rows }: ClaimTransaction, { revision, reads = [] }: Done): Promise<Claimed['runs']> {
    return Promise.all(
      rows.map(async (row, index) => {
        const [details, input, note] = reads.slice(claimedRows.length * index, claimedRows.length * (index + 1))
        this.#writes.remember(row.key, revision, row.facts)
        const parts = note === undefined ? [] : await this.#fewPartsOf(row.key)
        return { ...entryOf(row.key, revision, row, details, input), parts }
      }),
    )
  }

  /** The claim is committed, so it must not fail. The owner reads missing parts itself, and gets any error that lasts. */
  async #fewPartsOf(key: string): Promise<readonly RunPart[] | undefined> {
    const parts = await readParts(this.#keys, key, { prefix: '', partsMax: claimedPartsMax + 1 }).catch(
      reportAs(this.#keys, 'read the parts of a claimed run', engineOutage),
    )
    if (parts === undefined || parts.length > claimedPartsMax) return undefined
    return parts.reduce((sum, { value }) => sum + value.length, 0) > claimedPartBytesMax ? undefined : parts
  }

  #putWorker(state: Pick<WorkerRow, 'isWaiting' | 'insists'>): Operation {
    const { module, queues, routes, isAhead } = this.#offer
    const value = encodeRow({
      module,
      queues,
      routes,
      ...state,
      ...(isAhead && { isWaiting: false }),
    } satisfies WorkerRow)
    return {
      kind: 'put',
      key: workerKeyOf(this.#offer),
      value,
      ...(this.#lease !== undefined && { lease: this.#lease }),
    }
  }
}
