/**
 * Records what happened to each request to enter and to each entry, to check the promises of the token ring.
 *
 * Entries of one generation exclude each other, and their numbers grow. Entries of different generations may overlap;
 * the store keeps them apart. Fairness is checked only if no member died and no second token was created.
 */
import { type Address, memberOf } from '../../base/identifiers.ts'
import { checkExclusion } from '../../simulator/checkers/exclusion.ts'
import { checkProgress, type ProgressBounds } from '../../simulator/checkers/progress.ts'
import { countIn } from '../../simulator/counts.ts'
import type { ViolationList } from '../../simulator/scenarios/machine-run.ts'
import type { FencingToken } from './messages.ts'
import { isOlder } from './store.ts'

interface Request {
  readonly request: number
  readonly member: Address
  readonly operation: string
  readonly invokedMs: number
  completedMs?: number
  /** The number of entries there had been when the member handled the request. */
  entriesBefore?: number
}

interface Entry {
  readonly request: number
  readonly member: Address
  readonly token: FencingToken
  readonly fromMs: number
  untilMs?: number
}

export class RingLedger {
  readonly entries: Entry[] = []
  readonly #requests = new Map<number, Request>()
  readonly #inside = new Map<number, Entry>()
  readonly #newest = new Map<Address, FencingToken>()
  readonly #violations: ViolationList

  constructor(violations: ViolationList) {
    this.#violations = violations
  }

  get size(): number {
    return this.#requests.size + this.entries.length
  }

  open(request: number, member: Address): void {
    const operation = `request ${request} of ${member} to enter`
    this.#requests.set(request, { request, member, invokedMs: this.#violations.nowMs(), operation })
  }

  /** The member has handled the request. */
  onTaken(request: number): void {
    const asked = this.#requests.get(request)
    if (asked !== undefined) asked.entriesBefore ??= this.entries.length
  }

  onEntered(member: Address, request: number, token: FencingToken): void {
    const asked = this.#requests.get(request)
    const isAwaited = asked !== undefined && asked.completedMs === undefined && asked.member === member
    this.#violations.expect(isAwaited, 'entered-once', `${member} enters for request ${request}, which does not wait`)
    if (asked !== undefined) asked.completedMs = this.#violations.nowMs()
    const newest = this.#newest.get(member)
    this.#violations.expect(
      newest === undefined || isOlder(newest, token),
      'fencing-grows',
      `${member} is given fencing token ${token.join('/')} after ${newest?.join('/')}`,
    )
    this.#newest.set(member, token)
    const entry: Entry = { request, member, token, fromMs: this.#violations.nowMs() }
    this.entries.push(entry)
    this.#inside.set(request, entry)
  }

  /** The request has left, or was withdrawn or refused. */
  onOver(request: number): void {
    const asked = this.#requests.get(request)
    if (asked !== undefined) asked.completedMs ??= this.#violations.nowMs()
    const entry = this.#inside.get(request)
    if (entry !== undefined) entry.untilMs = this.#violations.nowMs()
    this.#inside.delete(request)
  }

  onCrashed(member: Address): void {
    for (const asked of this.#requests.values()) if (asked.member === member) this.onOver(asked.request)
  }

  checkEnd(bounds: ProgressBounds, isQuiet: boolean): void {
    this.#violations.check(checkProgress([...this.#requests.values()], bounds))
    for (const entries of Map.groupBy(this.entries, ({ token }) => token[0]).values()) {
      const tenures = entries.map((entry) => ({ ...entry, holder: entry.member, token: entry.token[1] }))
      this.#violations.check(checkExclusion({ tenures }))
    }
    if (isQuiet) for (const asked of this.#requests.values()) this.#checkFairness(asked)
  }

  /** While a request waits, no other member may enter more often than the token reaches the request's own member. */
  #checkFairness({ request, member, entriesBefore }: Request): void {
    const at = this.entries.findIndex((entry) => entry.request === request)
    if (at === -1 || entriesBefore === undefined) return
    const between = new Map<string, number>()
    for (const entry of this.entries.slice(entriesBefore, at)) countIn(between, memberOf(entry.member))
    const own = between.get(memberOf(member)) ?? 0
    for (const [other, count] of between) {
      const isFair = other === memberOf(member) || count <= own + 1
      this.#violations.expect(
        isFair,
        'fairness',
        `${other} enters ${count} times before request ${request} of ${member}`,
      )
    }
  }
}
