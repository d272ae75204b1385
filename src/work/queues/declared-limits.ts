/**
 * Writes the limits of a queue, such as its concurrency, and settles conflicts between the two places that can set
 * them: a call of `system.queue`, and the defaults of a work (a set of durable functions).
 *
 * Limits from a work's defaults follow its current release, so a deployment changes them and a rollback restores them.
 * Workers call `review` for that (`../runs/code/declarer.ts`). This lasts until `system.queue` or another work changes
 * the limits. The row `declared-limits/ID`, the *origin*, says who has set them, and what they were before.
 */
import { equalBytes } from '../../base/bytes.ts'
import { attempt } from '../../base/thrown.ts'
import { asRead } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { changedLimits } from '../../run-store/claims/queue-state.ts'
import type { Engine } from '../../platform/engine.ts'
import type { NamedLimits, QueueLimits } from '../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { type LimitsReview, recallQueue, type Reviewer, unlessUnreadable } from '../runs/client.ts'

const prefix = 'declared-limits/'
const feature = 'declared-limits'
const limitNames = ['concurrency', 'perGroup', 'rate', 'ratePerGroup', 'keepSlot'] as const

/** Stored: fields may be added, never renamed. */
interface Origin {
  readonly module: string
  /** The id of the declaration that has set the limits, and the rank of its version. */
  readonly declaration: string
  readonly rank: number
  readonly limits: QueueLimits
  /** The limits that the queue gets back when the work no longer declares any. */
  readonly before: QueueLimits
}

const replaced = 'replaced'

export class DeclaredLimits {
  readonly #member: Member
  readonly #engine: Engine
  /**
   * When a queue gets its first limits, workers must give back the jobs that they have prefetched. These are the queues
   * for which that may still be due after a failed call, so that the next call does it.
   */
  readonly #unrecalled = new Set<string>()
  #isInUse = false

  constructor(member: Member) {
    this.#member = member
    this.#engine = member.engine
    member.onceInUse(feature, () => (this.#isInUse = true))
  }

  /** Sets the limits for `system.queue`. */
  async declare(queue: string, named: NamedLimits): Promise<void> {
    const mayOverride = this.#isInUse && !isSameLimits(named, {})
    const entry = mayOverride ? await this.#engine.get(prefix + queue) : undefined
    const value = encodeRow([replaced])
    // Mark the origin as replaced before changing the limits. `review` reads them in the opposite order, so it cannot
    // see the new limits with the old origin.
    if (entry !== undefined && !equalBytes(entry.value, value)) await this.#engine.put(entry.key, value)
    const stored = await this.#limitsOf(queue)
    await this.#change(queue, stored, changedLimits(stored ?? {}, named))
  }

  /** Safe to repeat. Resolves to whether the limits have changed. */
  async review(queue: string, review: LimitsReview): Promise<boolean> {
    const key = prefix + queue
    const stored = await this.#limitsOf(queue)
    const entry = await this.#engine.get(key)
    const origin = entry && attempt(() => decodeRow(entry) as Origin)
    const own = origin?.module === review.module ? origin : undefined
    const next = await originAfter(review, stored, own, entry === undefined)
    if (next === 'unchanged') return false
    if (next === 'withdrawn') {
      const isChanged =
        own !== undefined && isSameLimits(stored, own.limits) && (await this.#change(queue, stored, own.before))
      await this.#engine.transact({ conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] })
      return isChanged
    }
    const value = encodeRow(next)
    if (entry === undefined || !equalBytes(entry.value, value)) {
      const then = [{ kind: 'put', key, value } as const, ...(this.#isInUse ? [] : [inUseMark(feature)])]
      const { succeeded } = await this.#engine.transact({ conditions: [asRead(key, entry)], then })
      if (!succeeded) return await this.review(queue, review)
    }
    this.#isInUse = true
    return await this.#change(queue, stored, next.limits)
  }

  /**
   * Whether the queue may still have the limits of a release that is gone. `review` writes the origin before the
   * limits, so a review that is under way shows as a difference between the two.
   */
  async awaitsReview(queue: string, reviewer: Reviewer): Promise<boolean> {
    const entry = await this.#engine.get(prefix + queue)
    const origin = entry && attempt(() => decodeRow(entry) as Origin)
    if (origin?.module !== reviewer.module) return false
    if ((await reviewer.standingOf(origin)) === 'withdrawn') return true
    return !isSameLimits(await this.#limitsOf(queue), origin.limits)
  }

  async forget(queue: string): Promise<void> {
    if (this.#isInUse) await this.#engine.delete(prefix + queue)
  }

  /** Undefined if they cannot be read. */
  async #limitsOf(queue: string): Promise<QueueLimits | undefined> {
    return (await this.#engine.runs.queues([queue]).catch(unlessUnreadable))?.[0]?.limits
  }

  async #change(queue: string, stored: QueueLimits | undefined, limits: QueueLimits): Promise<boolean> {
    const isChanged = !isSameLimits(stored, limits)
    if (isChanged && isSameLimits(stored, {})) this.#unrecalled.add(queue)
    // Another process may have changed the other limits since they were read.
    const only = limitNames.filter(
      (name) => !isSameLimits(stored && { [name]: stored[name] }, { [name]: limits[name] }),
    )
    if (isChanged) await this.#engine.runs.changeQueue(queue, { kind: 'limit', limits, only })
    if (this.#unrecalled.has(queue)) await recallQueue(this.#member, queue)
    this.#unrecalled.delete(queue)
    return isChanged
  }
}

/**
 * @param own - set if this work has set the limits.
 * @param isUnclaimed - no work has set them, or all that have done so have taken them back.
 */
async function originAfter(
  review: LimitsReview,
  stored: QueueLimits | undefined,
  own: Origin | undefined,
  isUnclaimed: boolean,
): Promise<Origin | 'withdrawn' | 'unchanged'> {
  const { module, declaration, rank, occasion } = review
  const before = own?.before ?? stored ?? {}
  const limits = review.limits && changedLimits(before, review.limits)
  const origin = { module, declaration, rank, limits: limits ?? {}, before }
  switch (occasion) {
    case 'current-serves':
      return { ...origin, limits: stricterOf(origin.limits, stored ?? {}) }
    case 'older-serves':
      return isUnclaimed && isSameLimits(stored, {}) ? origin : 'unchanged'
    case 'governs':
      if (own === undefined) return isUnclaimed && limits !== undefined ? origin : 'unchanged'
      if ((await review.standingOf(own)) === 'newer') return 'unchanged'
      return limits === undefined ? 'withdrawn' : origin
    case 'restrains':
      // The jobs that are left in the queue keep the limits of the release that is gone, unless it had raised them.
      if (own === undefined || (await review.standingOf(own)) !== 'withdrawn') return 'unchanged'
      return { ...own, limits: stricterOf(own.limits, limits ?? own.before) }
  }
}

function stricterOf(left: QueueLimits, right: QueueLimits): QueueLimits {
  const stricter = { ...left }
  for (const name of ['concurrency', 'perGroup'] as const) {
    const count = right[name]
    if (count !== undefined && count < (left[name] ?? Infinity)) stricter[name] = count
  }
  for (const name of ['rate', 'ratePerGroup'] as const) {
    const [own, rate] = [left[name], right[name]]
    if (rate !== undefined && (own === undefined || rate.calls / rate.perMs < own.calls / own.perMs))
      stricter[name] = rate
  }
  if (right.keepSlot === true) stricter.keepSlot = true
  return stricter
}

export function isSameLimits(left: NamedLimits | undefined, right: NamedLimits): boolean {
  const fields = [...limitNames, 'calls', 'perMs']
  return JSON.stringify(left, fields) === JSON.stringify(right, fields)
}
