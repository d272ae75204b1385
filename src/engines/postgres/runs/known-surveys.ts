/** What the server's surveys have found for one writer, at the stamp that it has last told it. `survey-sql.ts` has the rules. */
import type { RunFacts } from '../../../platform/run-store.ts'
import { Fields } from '../connection/binary-records.ts'
import type { PreparedRound } from './run-rounds.ts'
import type { RoundAnswer } from './runs-answer.ts'

/** A writer that uses more keys, queues, lanes and offers than this at one stamp begins again. */
const factsMax = 16_384

/** Reads the first field of a record of the type `survey`. */
export function needsOrder(survey: Buffer): boolean {
  const fields = new Fields(survey)
  fields.next()
  return fields.value()
}

export class KnownSurveys {
  #stamp: number | undefined
  readonly #presentKeys = new Set<string>()
  readonly #plainQueues = new Set<string>()
  /** The oldest run for which each lane was open. It is then open for all younger ones. */
  readonly #openLanes = new Map<string, Pick<RunFacts, 'dueMs' | 'order'>>()
  /** By the id of the offer, a record of the type `survey`. */
  readonly #ofOffers = new Map<number, Buffer>()

  /** The parameter `stamp`. It is null unless nothing in the request needs a survey. */
  stampFor(rounds: readonly PreparedRound[], requiredKeys: readonly string[]): number | null {
    if (this.#stamp === undefined || !requiredKeys.every((key) => this.#presentKeys.has(key))) return null
    if (rounds.length > 1 && claimsTwice(rounds)) return null
    return rounds.every((round) => this.#knows(round)) ? this.#stamp : null
  }

  ofOffer(id: number): Buffer | undefined {
    return this.#ofOffers.get(id)
  }

  /** Call this for every answer, and without a stamp for a request that has failed. */
  onAnswered(
    stamp: number | undefined,
    rounds: readonly PreparedRound[] = [],
    requiredKeys: readonly string[] = [],
    answers: readonly RoundAnswer[] = [],
  ): void {
    const size = this.#presentKeys.size + this.#plainQueues.size + this.#openLanes.size + this.#ofOffers.size
    if (stamp !== this.#stamp || size > factsMax)
      for (const facts of [this.#presentKeys, this.#plainQueues, this.#openLanes, this.#ofOffers]) facts.clear()
    this.#stamp = stamp
    if (stamp === undefined) return
    for (const key of requiredKeys) this.#presentKeys.add(key)
    for (const [index, { changes, claim }] of rounds.entries()) {
      for (const queue of changes?.queues ?? []) this.#plainQueues.add(queue)
      for (const { lane, oldest } of changes?.entries ?? []) {
        const { dueMs, order } = oldest.put.facts
        if (!this.#isOpen(lane, oldest.put.facts)) this.#openLanes.set(lane, { dueMs, order })
      }
      const survey = answers[index]?.survey
      if (claim !== undefined && survey !== undefined) this.#ofOffers.set(claim.id, Buffer.from(survey))
    }
  }

  #knows({ changes, claim, command }: PreparedRound): boolean {
    if (command !== undefined) return false
    if (claim !== undefined && (claim.expectsOrder === true || !this.#ofOffers.has(claim.id))) return false
    if (changes === undefined) return true
    const { hasGroups, queues = [], entries = [] } = changes
    return (
      !hasGroups &&
      queues.every((queue) => this.#plainQueues.has(queue)) &&
      entries.every(({ lane, oldest }) => this.#isOpen(lane, oldest.put.facts))
    )
  }

  #isOpen(lane: string, { dueMs = 0, order }: RunFacts): boolean {
    const oldest = this.#openLanes.get(lane)
    return oldest !== undefined && (dueMs - (oldest.dueMs ?? 0) || order - oldest.order) >= 0
  }
}

/** The first claim of an offer may change what the survey of the second says. */
function claimsTwice(rounds: readonly PreparedRound[]): boolean {
  const offers = rounds.flatMap(({ claim }) => claim?.id ?? [])
  return new Set(offers).size < offers.length
}
