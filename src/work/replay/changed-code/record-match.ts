/**
 * Checks during a replay that each step gets its own record from the journal, and not that of another step. This
 * matters when a new release has inserted, removed or moved steps while the run was waiting. If a match is in doubt,
 * the run does not go on, and this file gives the reason.
 *
 * A record belongs to the step with the same name and count. That is certain for a name that occurs once. The counts of
 * a repeated name shift when the code changes, so such a step must also be asked for in its recorded *location*: after
 * the same outcome, and together with as many steps of its name. The outcome of an inserted step does not count for
 * this. What follows it is located by its *anchor*, the last outcome before it that both versions of the code know.
 *
 * Unchanged code is checked only for other items in a `step.map`, and for bodies and calls that have changed places.
 * After a retry, the function takes another path than its cleanup did, so from that cleanup's records on, only the
 * items are compared.
 *
 * The function may already have seen a wrong record when the mismatch is found. That is harmless, because it is found
 * before any new step begins.
 */
import type { CodeRelation, StepEntry, StepIdentity } from '../../model/journal.ts'
import { cancellationId, idOf } from '../../journal/entries.ts'
import type { Recorded } from '../../journal/retried-records.ts'
import type { RecordedSteps } from '../recorded-steps.ts'
import type { PendingStep } from '../live-steps.ts'
import type { Patches } from './patch-answers.ts'
import { hashKeyOf, hashOfCall, type StepLocations } from './step-locations.ts'
import { labelOf } from '../step-requests.ts'

/** A step, and the sentence that says what is wrong with its record. */
export interface Mismatch {
  readonly step: StepIdentity
  /** Undefined if the only problem is that the function does not ask for the step. */
  readonly doubt?: string
}

/** A pending step that is not where the journal has it: it is new, was inserted, or has moved. */
interface Newcomer {
  readonly step: PendingStep
  readonly isMoved: boolean
  readonly anchor: string
  /** The numbers of the requests that lead from the anchor to it. They order it among the others of that anchor. */
  readonly path: readonly number[]
}

type Origin = Pick<Newcomer, 'anchor' | 'path'>

export class RecordMatch {
  mismatch: Mismatch | undefined
  readonly #code: CodeRelation
  readonly #recorded: RecordedSteps
  readonly #locations: StepLocations<PendingStep>
  readonly #newcomers = new Map<string, Newcomer>()
  /** By name: the steps that were asked for in another location. That is harmless until the name is repeated. */
  readonly #moved = new Map<string, StepIdentity>()
  /** By name: the steps whose siblings of that name have not all been asked for. */
  readonly #incomplete = new Map<
    string,
    { readonly step: StepIdentity; readonly anchor: string; readonly count: number }
  >()
  /** By name: for records without a location, a step that has overtaken a new one. */
  readonly #overtakers = new Map<string, Mismatch>()
  /** By family and hash: the records that went to a step with another body, item or call. */
  readonly #reassigned = new Map<string, StepIdentity>()
  /** The anchors of the inserted steps that this execution has completed. */
  readonly #insertedAt = new Set<string>()
  /** The names of all inserted steps that have ended. */
  readonly #insertedNames = new Set<string>()
  #followers: Map<string, Map<string, number>> | undefined
  #hashes: ReadonlySet<string> | undefined
  #origin: Origin = { anchor: '', path: [] }
  #requestCount = 0
  #hasWholeItems = false

  constructor(code: CodeRelation, recorded: RecordedSteps, locations: StepLocations<PendingStep>) {
    this.#code = code
    this.#recorded = recorded
    this.#locations = locations
  }

  /** Once all records are replayed: whether no later step can cast doubt on them. */
  get isSettled(): boolean {
    return this.#moved.size + this.#reassigned.size + this.#incomplete.size === 0
  }

  /** The function gets the outcome of this step, or its cancellation. */
  onOutcome(id: string, isLive: boolean): void {
    if (id === cancellationId) for (const open of [this.#newcomers, this.#incomplete]) open.clear()
    const newcomer = this.#newcomers.get(id)
    this.#newcomers.delete(id)
    const isInserted = newcomer?.isMoved === false
    if (isInserted) this.#insertedNames.add(newcomer.step.identity.name)
    if (isInserted && isLive) this.#insertedAt.add(newcomer.anchor)
    this.#origin = isInserted ? newcomer : { anchor: id, path: [] }
  }

  /** A branch that awaits a new `step.patched` asks for its next step after the branches that do not. */
  onAskedDuringPatch({ id, identity }: PendingStep, patch: string): void {
    if (this.#code !== 'same' && this.#comparable(id)?.upTo !== undefined)
      this.#doubt(identity, `step.patched "${patch}" holds up only some of the branches that ask for this name`)
  }

  /** Compares the steps that the function has asked for after one outcome with their records. */
  onTurn(steps: readonly PendingStep[]): void {
    for (const step of steps) {
      const { id, identity } = step
      if (this.#hasOtherItem(step)) this.#doubt(identity, 'the function now has another item in its place')
      const entry = this.#comparable(id)
      if (entry !== undefined && this.#isAsRecorded(step, entry)) continue
      this.#compareHash(step, entry)
      if (this.#code === 'same') continue
      const { anchor } = this.#origin
      const path = [...this.#origin.path, this.#requestCount++]
      const isMoved = entry !== undefined && this.#hasMoved(step, entry)
      if (isMoved) this.#moved.set(identity.name, identity)
      const moved = this.#moved.get(identity.name)
      if (moved !== undefined && (identity.occurrence > 0 || this.#recorded.isRepeated(identity.name)))
        this.#doubt(moved, 'the function now asks for it at another point')
      if (entry !== undefined || !this.#recorded.isEmpty) this.#compareSiblings(step, entry, { anchor, path })
      const first = this.#recorded.firstOf(id)?.entry as StepEntry | undefined
      const isNew =
        first === undefined && this.#recorded.unasked !== undefined && this.#recorded.isNewName(identity.name)
      if (isMoved || isNew || first?.isInserted === true) this.#newcomers.set(id, { step, isMoved, anchor, path })
    }
  }

  /**
   * The inserted step that must end before the replay goes on, because recorded steps follow it. They are then asked for
   * in their old order, as if it had taken no time. A sleep or a receive does not hold up the other branches in this way.
   */
  get blocker(): PendingStep | undefined {
    if (this.#newcomers.size === 0 || !this.#recorded.awaitsRepeatedName) return undefined
    let first: Newcomer | undefined
    for (const each of this.#inserted())
      if (each.anchor === this.#origin.anchor && (first === undefined || precedes(each.path, first.path))) first = each
    if (first === undefined) return undefined
    const { id, identity } = first.step
    if (identity.type === 'sleep' || identity.type === 'receive') return undefined
    if (this.#recorded.firstOf(id) !== undefined) return first.step
    if (this.#recorded.holdsBack(cancellationId)) return undefined
    const isOwed = [...this.#followersOf(first.anchor)].some(([name, count]) => this.#locations.countOf(name) < count)
    return isOwed || this.#insertedNames.has(identity.name) ? first.step : undefined
  }

  /** Call this when nothing more can be replayed, before any step is executed. Returns a mismatch if none may be. */
  beforeSteps(pending: Iterable<PendingStep>, patches: Patches | undefined): Mismatch | undefined {
    const { unasked } = this.#recorded
    if (unasked !== undefined && this.#code !== 'same') {
      const overtaker = [...this.#overtakers.values()].find(({ step }) => this.#recorded.awaitsName(step.name))
      if (overtaker !== undefined) return overtaker
      if (patches?.hasUnaskedAfter(unasked.after) === true) return { step: unasked }
      const mismatch = this.#whyNeverAsked(unasked, pending)
      if (mismatch !== undefined) return mismatch
      for (const { step } of this.#inserted()) step.location.isInserted = true
    }
    for (const [name, { step, anchor, count }] of this.#incomplete)
      if (this.#locations.countOf(name) >= count) this.#incomplete.delete(name)
      else if (!this.#inserted().some((each) => each.anchor === anchor))
        return { step, doubt: 'fewer branches now ask for this name' }
    return undefined
  }

  /**
   * New code may insert steps into concurrent branches. If the branches left them in another order than they entered them,
   * each would get the other's record of the step that follows. The test tells which outcomes must wait for that reason.
   */
  overtakingTest(): ((step: PendingStep) => boolean) | undefined {
    if (this.#newcomers.size === 0 || !this.#recorded.awaitsRepeatedName) return undefined
    const { blocker } = this
    if (blocker !== undefined) return (step) => step !== blocker
    const rankOf = ({ anchor, path }: Origin): number[] => [this.#positionOf(anchor), ...path]
    const bodies = this.#inserted().filter(({ step }) => step.identity.type === 'step')
    if (bodies.length === 0) return undefined
    const first = bodies.map(rankOf).reduce((left, right) => (precedes(right, left) ? right : left))
    return ({ id }) => {
      const own = this.#newcomers.get(id)
      return own?.isMoved !== false || precedes(first, rankOf(own))
    }
  }

  #isAsRecorded({ location }: PendingStep, { kind, after, upTo, hash, item, isInserted }: StepEntry): boolean {
    if (kind === 'child' || isInserted === true || this.#newcomers.size + this.#moved.size > 0) return false
    return after === location.after && upTo === location.upTo && hash === location.hash && item === location.item
  }

  #inserted(): Newcomer[] {
    return [...this.#newcomers.values()].filter(({ isMoved }) => !isMoved)
  }

  /** Undefined if the function may come to this record once its new steps have ended. */
  #whyNeverAsked(unasked: StepEntry, pending: Iterable<PendingStep>): Mismatch | undefined {
    const records = this.#recorded
    const position = this.#positionOf(idOf(unasked))
    const leadsThere = ({ step, anchor }: Newcomer): boolean =>
      (step.latest ?? step.location).isInserted === true || this.#positionOf(anchor) < position
    if (this.#inserted().some(leadsThere)) return undefined
    const namesake = [...pending].find(
      ({ id, identity }) => records.firstOf(id) === undefined && !records.isNewName(identity.name),
    )?.identity
    if (namesake !== undefined && namesake.occurrence > 0 && records.latestTaken < position)
      return { step: { ...namesake, occurrence: 0 }, doubt: 'the function now asks for more steps of this name' }
    const mayFollow =
      unasked.after === undefined
        ? // Older journals do not mark an inserted step, so a wait that they have last may be one.
          records.endsWithOpenStep && !records.hasTakenRepeatedAfter(position)
        : // The run has gone on with this code already. Unless that has replaced the step, it may only have moved it.
          this.#insertedAt.size > 0 && !this.#insertedAt.has(this.#anchorOf(unasked.after))
    return mayFollow && namesake === undefined ? undefined : { step: unasked }
  }

  #hasMoved({ identity, location }: PendingStep, { after }: StepEntry): boolean {
    if (after === undefined || after === location.after) return false
    const { anchor, path } = this.#origin
    const recorded = this.#anchorOf(after)
    if (recorded === anchor) return false
    // Steps that were asked for together are now taken one by one.
    const isNext = anchor === idOf({ ...identity, occurrence: identity.occurrence - 1 })
    if (isNext && identity.occurrence < (this.#incomplete.get(identity.name)?.count ?? 0)) return false
    // It follows several branches, of which an inserted one has now ended last.
    const isGiven = recorded === '' || this.#recorded.lastOf(recorded)?.isTaken === true
    return !(path.length > 0 && this.#newcomers.size === 0 && isGiven)
  }

  #compareSiblings({ identity }: PendingStep, entry: StepEntry | undefined, { anchor, path }: Origin): void {
    const { name, occurrence } = identity
    const count = this.#locations.countOf(name)
    if (entry?.after !== undefined && count > (entry.upTo ?? occurrence + 1))
      return this.#doubt(identity, 'more branches now ask for this name at once')
    if (!this.#recorded.isRepeated(name)) return
    const recordedCount = this.#followersOf(anchor).get(name) ?? 0
    const hasNoLocation = entry !== undefined && entry.after === undefined
    if (count < recordedCount) this.#incomplete.set(name, { step: identity, anchor, count: recordedCount })
    else if (!hasNoLocation) return
    const rival = [...this.#newcomers.values()].find((other) => other.anchor === anchor && precedes(other.path, path))
    if (rival === undefined) return
    const doubt = `an earlier branch now asks for ${labelOf(rival.step.identity)} first`
    if (hasNoLocation) this.#overtakers.set(name, { step: identity, doubt })
    else this.#doubt(identity, doubt)
  }

  /** By name: how many steps the old code had asked for once it had reacted to this outcome. */
  #followersOf(anchor: string): ReadonlyMap<string, number> {
    if (this.#followers === undefined) {
      this.#followers = new Map()
      for (const { entry, isOptional, position } of this.#recorded.records) {
        if (entry.kind === 'cancelled' || entry.after === undefined || entry.isInserted === true) continue
        if (position >= this.#recorded.cleanupPosition || (isOptional && entry.upTo === undefined)) continue
        const after = this.#anchorOf(entry.after, false)
        const counts = this.#followers.get(after) ?? new Map<string, number>()
        counts.set(entry.name, Math.max(counts.get(entry.name) ?? 0, entry.upTo ?? entry.occurrence + 1))
        this.#followers.set(after, counts)
      }
    }
    return this.#followers.get(anchor) ?? new Map()
  }

  /** Whether the record of an item of `step.map` was made for another. A list may change although the code has not. */
  #hasOtherItem({ id, location }: PendingStep): boolean {
    const record = location.item === undefined ? undefined : this.#recorded.firstOf(id)
    if (record === undefined || record.isSkippable === true) return false
    const entry = record.entry as StepEntry
    if (hasWholeItem(entry)) return entry.item !== location.item
    return entry.hash !== undefined && entry.hash !== location.hash
  }

  /** The body or the call of a step may be edited, but must not match the record of another step with the same name. */
  #compareHash(step: PendingStep, entry: StepEntry | undefined): void {
    if (entry === undefined && this.#reassigned.size === 0) return
    const { identity, location } = step
    const isWhole = location.item !== undefined && (entry === undefined ? this.#hasWholeItems : hasWholeItem(entry))
    const hash = isWhole ? location.item : hashOfStep(step)
    const recorded = entry && hashOfEntry(entry)
    if (hash === undefined || hash === recorded) return
    const key = hashKeyOf(identity, hash)
    const doubt = 'the steps or items of this name now come in another order'
    const other = this.#reassigned.get(key)
    if (other !== undefined) return this.#doubt(other, doubt)
    if (recorded === undefined) return
    this.#hasWholeItems ||= isWhole
    this.#reassigned.set(hashKeyOf(identity, recorded), identity)
    this.#hashes ??= new Set(
      this.#recorded.records.flatMap((record) =>
        record.entry.kind === 'cancelled' ? [] : hashKeyOf(record.entry, hashOfEntry(record.entry)),
      ),
    )
    if (this.#hashes.has(key)) this.#doubt(identity, doubt)
    else this.#locations.onEdited(step, recorded)
  }

  /** The last outcome up to this one that was not inserted, and that the code has not been allowed to leave out. */
  #anchorOf(after: string, skipsLeftOut = true): string {
    // A record follows its own anchor, so the bound matters only for a damaged journal.
    for (let left = this.#recorded.records.length; left > 0; left--) {
      const record = this.#recorded.firstOf(after)
      if (record === undefined || record.entry.kind === 'cancelled' || record.entry.after === undefined) break
      if (record.entry.isInserted !== true && !(skipsLeftOut && isLeftOut(record))) break
      after = record.entry.after
    }
    return after
  }

  #positionOf(id: string): number {
    return this.#recorded.lastOf(id)?.position ?? (id === '' ? -1 : Infinity)
  }

  #comparable(id: string): StepEntry | undefined {
    const record = this.#recorded.firstOf(id)
    return record === undefined || record.position >= this.#recorded.cleanupPosition
      ? undefined
      : (record.entry as StepEntry)
  }

  #doubt(step: StepIdentity, doubt: string): void {
    this.mismatch ??= { step, doubt }
  }
}

function isLeftOut({ isOptional, isTaken }: Recorded): boolean {
  return isOptional && !isTaken
}

function hashOfStep({ request, location }: PendingStep): number | undefined {
  return request.type === 'call' || request.type === 'start' ? hashOfCall(request) : location.hash
}

/** The hashes are equal if the item could not be encoded. A later release may be able to, as with a URL. */
function hasWholeItem(entry: StepEntry): boolean {
  return 'item' in entry && entry.item !== entry.hash
}

function hashOfEntry(entry: StepEntry): number | undefined {
  return entry.kind === 'child' ? hashOfCall(entry) : (entry.item ?? entry.hash)
}

function precedes(left: readonly number[], right: readonly number[]): boolean {
  const index = left.findIndex((part, at) => part !== right[at])
  return index !== -1 && (left[index] as number) < (right[index] ?? -Infinity)
}
