/** The claims of one engine object, and its workers' waits for more. They share one index, which the first claim loads. */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { choose } from '../claims/choice.ts'
import { type LastClaim, type Rival, WorkWaits } from './work-waits.ts'
import type { LeaseId } from '../../platform/engine.ts'
import type { Claimed, Offer } from '../../platform/run-store.ts'
import { Claim, workerKeyOf } from './keyed-claim.ts'
import type { ClaimIndex } from './claim-index.ts'
import { IndexFollower } from './index-follower.ts'
import { deletion, get, type Keys } from './keys.ts'
import type { Writes } from './keyed-writes.ts'

const knownLeasesMax = 256
const sweepEveryMs = 10_000
const sweptRowsMax = 1_024
/** The pause after a sweep that has reached its limit. */
const sweepAgainMs = 500

type Outcome = (Claimed & LastClaim) | undefined

export class Claims {
  readonly waits: WorkWaits
  readonly #keys: Keys
  readonly #writes: Writes
  /** The lease of each key `whilePresent`. */
  readonly #leases = new BoundedMap<string, LeaseId | undefined>(knownLeasesMax)
  /** The latest open claim for each module. */
  readonly #latest = new Map<string, Promise<Outcome>>()
  #follower: IndexFollower | undefined
  #sweptMs = -Infinity

  constructor(keys: Keys, writes: Writes) {
    this.#keys = keys
    this.#writes = writes
    this.waits = new WorkWaits(keys.clock, {
      preview: (offer, runsMax) => this.#index && choose(offer, this.#index.sourceFor(offer), runsMax),
      rivalsOf: (offer) => this.#rivalsOf(offer),
    })
  }

  async claim(offer: Offer): Promise<Claimed> {
    const make = (): Promise<Outcome> => this.#make(offer)
    const claiming = this.#latest.get(offer.module)?.then(make, make) ?? make()
    this.#latest.set(offer.module, claiming)
    try {
      const outcome = await claiming
      this.waits.onClaimed(offer, outcome && { retryInMs: outcome.retryInMs, clockMs: outcome.clockMs })
      this.#sweep()
      const claimed = { runs: outcome?.runs ?? [], retryInMs: outcome?.retryInMs }
      return outcome?.hasMetLimits === true ? { ...claimed, hasMetLimits: true } : claimed
    } finally {
      if (this.#latest.get(offer.module) === claiming) this.#latest.delete(offer.module)
    }
  }

  get #index(): ClaimIndex | undefined {
    return this.#follower?.isLoaded && this.#follower.failure === undefined ? this.#follower.index : undefined
  }

  async #make(offer: Offer): Promise<Outcome> {
    const { whilePresent } = offer
    if (offer.runsMax === 0) {
      await this.#writes.transact({ then: [deletion(workerKeyOf(offer))] })
      return undefined
    }
    if (this.#follower === undefined || this.#follower.failure !== undefined)
      this.#follower = new IndexFollower(this.#keys, () => this.#onChanged())
    const follower = this.#follower
    if (!this.#leases.has(whilePresent)) {
      const [row] = (await this.#writes.transact({ then: [get(whilePresent)] })).reads ?? []
      if (row === undefined) return undefined
      this.#leases.set(whilePresent, row.lease)
    }
    if (!follower.isLoaded) await follower.loaded
    try {
      return await new Claim(this.#keys, this.#writes, follower, offer, this.#leases.get(whilePresent)).make()
    } catch (error) {
      if (!isCardumenError(error, 'lease-lost') && !isCardumenError(error, 'compacted')) throw error
      this.#leases.delete(whilePresent)
      return { runs: [], retryInMs: 0, clockMs: this.#keys.clock.now() }
    }
  }

  #onChanged(): void {
    if (this.#index === undefined) this.waits.endAll()
    else this.waits.onChanged()
  }

  #rivalsOf(offer: Offer): Rival[] {
    const workers = this.#index?.workers
    const since = workers?.get(workerKeyOf(offer))?.revision ?? 0
    return [...(workers ?? [])]
      .filter(([, { content, revision }]) => content.isWaiting && revision < since)
      .map(([key, { content, revision }]) => ({ ...content, id: `${revision} ${key}` }))
  }

  #sweep(): void {
    const nowMs = this.#keys.clock.now()
    if (nowMs - this.#sweptMs < sweepEveryMs) return
    const removals = [...(this.#index?.leftovers() ?? [])].slice(0, sweptRowsMax)
    this.#sweptMs = removals.length < sweptRowsMax ? nowMs : nowMs - sweepEveryMs + sweepAgainMs
    for (const removal of removals)
      this.#writes.transact(removal).catch(reportAs(this.#keys, 'remove unused rows of a queue', engineOutage))
  }
}
