/**
 * Records where ports really were, what each member was told, and what happened to each question. Every answer of the
 * locate machine is compared with it.
 *
 * The answer of a search must name a life that has served the port since the search began. An answer from memory must
 * be the result of an earlier search in the same life that nothing has invalidated: no NOTHERE, no `not-here`, and no
 * reported death.
 */
import { type Address, memberOf, type Port } from '../../base/identifiers.ts'
import { checkProgress, type ProgressBounds } from '../../simulator/checkers/progress.ts'
import type { ViolationList } from '../../simulator/runs/machine-run.ts'

interface Served {
  readonly at: Address
  readonly fromMs: number
  untilMs: number | undefined
}

interface Question {
  readonly request: number
  readonly member: Address
  readonly operation: string
  readonly invokedMs: number
  completedMs?: number
}

interface Knowledge {
  /** Where searches found ports, unless the result was invalidated. */
  readonly locations: Map<Port, Address>
  /** When the latest search for each port began. */
  readonly begunMs: Map<Port, number>
}

export class LocateLedger {
  readonly #violations: ViolationList
  readonly #served = new Map<Port, Served[]>()
  readonly #questions = new Map<number, Question>()
  readonly #known = new Map<Address, Knowledge>()

  constructor(violations: ViolationList) {
    this.#violations = violations
  }

  get size(): number {
    return this.#questions.size
  }

  open(request: number, member: Address): void {
    const operation = `question ${request} of ${member}`
    this.#questions.set(request, { request, member, operation, invokedMs: this.#violations.nowMs() })
  }

  cancel(request: number): void {
    const question = this.#questions.get(request)
    if (question !== undefined) question.completedMs ??= this.#violations.nowMs()
  }

  onServe(at: Address, port: Port): void {
    if (this.serves(at, port)) return
    this.#servedOf(port).push({ at, fromMs: this.#violations.nowMs(), untilMs: undefined })
    this.#knowledgeOf(at).locations.delete(port)
  }

  onWithdraw(at: Address, port: Port): void {
    for (const each of this.#servedOf(port)) if (each.at === at) each.untilMs ??= this.#violations.nowMs()
  }

  onCrashed(gone: Address): void {
    for (const port of this.#served.keys()) this.onWithdraw(gone, port)
    for (const question of this.#questions.values()) if (question.member === gone) this.cancel(question.request)
    this.#known.delete(gone)
  }

  /** This member is told that the port is no longer there. */
  onTakenBack(member: Address, port: Port, at: Address): void {
    const { locations } = this.#knowledgeOf(member)
    if (locations.get(port) === at) locations.delete(port)
  }

  /** This member is told that the peer's life has ended. */
  onParted(member: Address, peer: Address): void {
    const { locations } = this.#knowledgeOf(member)
    for (const [port, at] of locations) if (at === peer) locations.delete(port)
  }

  /** This member is told of a peer's new life, so its earlier lives have ended. */
  onJoined(member: Address, peer: Address): void {
    const { locations } = this.#knowledgeOf(member)
    for (const [port, at] of locations) if (memberOf(at) === memberOf(peer) && at !== peer) locations.delete(port)
  }

  onSearchBegun(member: Address, port: Port): void {
    this.#knowledgeOf(member).begunMs.set(port, this.#violations.nowMs())
  }

  /** @param isSearched - whether the answer came from a search and not from memory. */
  onLocated(member: Address, request: number, port: Port, at: Address, isSearched: boolean): void {
    this.onEnd(request)
    const knowledge = this.#knowledgeOf(member)
    if (at === member) {
      const text = `${member} finds ${port} at itself, but does not serve it`
      this.#violations.expect(this.serves(at, port), 'located', text)
    } else if (isSearched) {
      const sinceMs = knowledge.begunMs.get(port) ?? Number.POSITIVE_INFINITY
      const wasThere = this.#servedOf(port).some(
        (each) => each.at === at && (each.untilMs ?? Number.POSITIVE_INFINITY) >= sinceMs,
      )
      const text = `${member} finds ${port} at ${at}, which has not served it since ${sinceMs} ms`
      this.#violations.expect(wasThere, 'located', text)
      knowledge.locations.set(port, at)
    } else {
      const isRemembered = knowledge.locations.get(port) === at
      const text = `${member} remembers ${port} at ${at}, which was invalidated or never found`
      this.#violations.expect(isRemembered, 'remembered', text)
    }
  }

  onEnd(request: number): void {
    const question = this.#questions.get(request)
    const isAwaited = question !== undefined && question.completedMs === undefined
    this.#violations.expect(
      isAwaited,
      'answered-once',
      `question ${request} is answered, but is not waiting for an answer`,
    )
    if (question !== undefined) question.completedMs ??= this.#violations.nowMs()
  }

  serves(at: Address, port: Port): boolean {
    return this.#servedOf(port).some((each) => each.at === at && each.untilMs === undefined)
  }

  isServed(port: Port): boolean {
    return this.#servedOf(port).some(({ untilMs }) => untilMs === undefined)
  }

  checkProgress(bounds: ProgressBounds): void {
    this.#violations.check(checkProgress([...this.#questions.values()], bounds))
  }

  #knowledgeOf(member: Address): Knowledge {
    return this.#known.getOrInsertComputed(member, () => ({ locations: new Map(), begunMs: new Map() }))
  }

  #servedOf(port: Port): Served[] {
    return this.#served.getOrInsertComputed(port, () => [])
  }
}
