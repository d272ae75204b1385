/**
 * Applies one or two controls to some pieces of work, and makes the same four checks of each:
 *
 * 1. Once the control has resolved, nothing begins that it stops.
 * 2. What was accepted keeps its key, deadline, attempts and person, and is charged for no crash that it did not have.
 * 3. What waits names the true cause, and `status` reports what can never continue, and nothing else.
 * 4. It continues once the cause has passed.
 */
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { ProblemKind } from '../../src/admin/problems/system-problem.ts'
import { controlDrivers, firstRelease, noWorker, type Scene } from './controls.ts'
import { isOfDaemon, kindDrivers } from './kinds.ts'
import type { Accepted, Facts, Piece, Site } from './site.ts'
import { cellAt, type Control, type Kind, type Moment, type Outcome } from './table.ts'

export interface Move {
  readonly control: Control
  readonly way: string
}

export interface Script {
  readonly kinds: readonly Kind[]
  readonly moment: Moment
  readonly moves: readonly Move[]
}

interface Subject {
  readonly kind: Kind
  readonly id: string
  readonly piece: Piece
  readonly accepted: Accepted | undefined
  /** The moment that it has really been at, since a slow machine may let a timed one pass. */
  moment: Moment
  /** The controls that apply, each with its cell. */
  effects: { readonly control: Control; readonly outcome: Outcome }[]
  /** How many effects had begun when it was last stopped or released. */
  begun: number
}

const farDeadlineMs = 3_600_000
/** These follow from the work itself, or are the control. */
const expectedProblems: readonly ProblemKind[] = ['runs-failed', 'work-paused', 'queue-paused', 'member-dead']

export function titleOf({ kinds, moment, moves }: Script): string {
  const names = moves.map(({ control, way }) => (way === '' ? control : `${control} (${way})`))
  return `${kinds.length === 1 ? kinds.join() : `${kinds.length} kinds`}, ${moment}: ${names.join(', then ')}`
}

/** @throws AggregateError with an error for each kind that fails a check. */
export async function play(site: Site, script: Script): Promise<void> {
  const failures = await new Play(site, script).run()
  const errors = Array.from(failures, ([kind, cause]) => new Error(`${kind}: ${String(cause)}`, { cause }))
  if (errors.length > 0) throw new AggregateError(errors, errors.map(({ message }) => message).join('\n'))
}

class Play {
  readonly #site: Site
  readonly #script: Script
  readonly #deadlineMs: number
  readonly #subjects: Subject[] = []
  readonly #failures = new Map<Kind, unknown>()

  constructor(site: Site, script: Script) {
    this.#site = site
    this.#script = script
    this.#deadlineMs = this.#has('deadline') ? site.leadMs : farDeadlineMs
  }

  async run(): Promise<ReadonlyMap<Kind, unknown>> {
    const site = this.#site
    const { kinds, moves } = this.#script
    for (const move of moves) await controlDrivers[move.control].setUp?.(this.#sceneOf(move))
    await site.startWorkers(firstRelease, this.#deadlineMs)
    const begin = (kind: Kind) => this.#begin(kind).catch((error: unknown) => this.#failures.set(kind, error))
    const fitting = kinds.filter((kind) => kindDrivers[kind].fits?.(site) ?? true)
    const together = fitting.filter((kind) => !kindDrivers[kind].beginsLast)
    await Promise.all(together.filter((kind) => !kindDrivers[kind].isTimed).map(begin))
    await Promise.all(together.filter((kind) => kindDrivers[kind].isTimed).map(begin))
    for (const kind of fitting) if (kindDrivers[kind].beginsLast) await begin(kind)
    for (const move of moves) await controlDrivers[move.control].prepare?.(this.#sceneOf(move))
    for (const move of moves) await this.#apply(move)

    await this.#each((subject) => this.#release(subject))
    await site.settle()
    await this.#each((subject) => this.#checkUnderControl(subject))

    for (const move of moves.toReversed()) await controlDrivers[move.control].lift?.(this.#sceneOf(move))
    if (site.releases.size === 0) await site.startWorkers(firstRelease, this.#deadlineMs)
    await this.#each((subject) => (outcomeOf(subject) === 'ends' ? this.#checkEnds(subject) : this.#finish(subject)))
    await site.settle()
    await this.#each((subject) => this.#checkLedger(subject))
    await this.#checkProblems()
    return this.#failures
  }

  async #begin(kind: Kind): Promise<void> {
    const { moment } = this.#script
    const id = kind.replaceAll("'", '').replaceAll(/\W+/g, '-')
    const piece = await kindDrivers[kind].begin(this.#site, { id, moment, deadlineMs: this.#deadlineMs })
    const { accepted } = await piece.look()
    this.#subjects.push({ kind, id, piece, accepted, moment, effects: [], begun: 0 })
  }

  async #apply(move: Move): Promise<void> {
    const { control, way } = move
    const driver = controlDrivers[control]
    await driver.apply(this.#sceneOf(move))
    for (const subject of this.#subjects) {
      const begun = this.#site.ledger.begun(subject.id)
      subject.effects = subject.effects.filter((earlier) => driver.revokes?.(earlier.control, way) !== true)
      // What an earlier control has stopped must not begin during this one either.
      if (outcomeOf(subject) === 'continues') {
        subject.begun = begun
        if (subject.moment === 'queued' && begun > 0) subject.moment = 'running'
      }
      const outcome = cellAt(subject.kind, control, subject.moment)
      subject.effects.push({ control, outcome: outcome.kind === 'impossible' ? { kind: 'continues' } : outcome })
    }
  }

  /** From here on, only the controls keep the work from its next effect. */
  async #release({ id, piece }: Subject): Promise<void> {
    if (!this.#has('retry')) this.#site.ledger.pass(id)
    await piece.release()
  }

  async #checkUnderControl(subject: Subject): Promise<void> {
    const site = this.#site
    const outcome = outcomeOf(subject)
    const hasWorkers = site.releases.size > 0
    const pauses = subject.effects
      .filter(({ control }) => controlDrivers[control].cause !== undefined)
      .filter(({ control }) => control !== 'queue pause' || subject.piece.hasNoQueue !== true)
    // Work that a pause lets finish has to wait for it after all, if it was then handed back.
    const wasHandedBack = this.#has('rollout and rollback') || (this.#has('workOff') && !isOfDaemon(subject.kind))
    if (outcome === 'continues' && hasWorkers && !(pauses.length > 0 && wasHandedBack))
      return await this.#finish(subject)
    this.#checkNothingBegan(subject)
    if (outcome === 'ends') return
    const causes = [
      ...pauses.flatMap(({ control }) => controlDrivers[control].cause ?? []),
      ...(hasWorkers ? [] : [noWorker]),
    ]
    if (!hasWorkers && site.isOnDemand === true) return
    const namesCause = ({ state, causes: named }: Facts): boolean =>
      state === 'open' && Object.values(named).every((text) => causes.some((cause) => cause.test(text)))
    await this.#untilFacts(subject, namesCause, `Check 3: it waits, and names ${causes.join(' or ')}`)
    const listed = (site.command && (await subject.piece.listed?.())) ?? {}
    assert.ok(namesCause({ state: 'open', causes: listed }), `Check 3: a command lacks the cause: ${oneLine(listed)}`)
    if (hasWorkers) await this.#checkNoProblem(subject)
  }

  #checkNothingBegan({ id, begun }: Subject): void {
    assert.equal(this.#site.ledger.begun(id), begun, 'Check 1: an effect has begun after the control.')
  }

  async #checkNoProblem({ id }: Subject): Promise<void> {
    const own = (await this.#site.problems()).filter((each) => JSON.stringify(each).includes(id))
    const unexpected = own.filter(({ kind }) => !expectedProblems.includes(kind))
    assert.deepEqual(unexpected, [], 'Check 3: a deliberate pause is no problem.')
  }

  async #checkEnds(subject: Subject): Promise<void> {
    this.#site.ledger.set(subject.id, 'open')
    const facts = await this.#untilFacts(subject, ({ state }) => state !== 'open', 'Check 1: it ends')
    this.#checkAccepted(subject, facts)
  }

  /** Its next effect waits at the gate, where the work can still be charged for a crash. */
  async #finish(subject: Subject): Promise<void> {
    const { ledger } = this.#site
    const { id, piece } = subject
    const isAtGate = ({ state }: Facts): boolean => state !== 'open' || ledger.begun(id) > subject.begun
    if (!this.#has('retry'))
      this.#checkAccepted(subject, await this.#untilFacts(subject, isAtGate, 'Check 4: it continues'))
    ledger.set(id, 'open')
    await piece.release()
    const facts = await this.#untilFacts(subject, ({ state }) => state !== 'open', 'Check 4: it finishes')
    assert.equal(facts.state, 'done', `Check 4: it has ended without finishing: ${oneLine(facts)}`)
    this.#checkAccepted(subject, facts)
  }

  #checkAccepted({ accepted: before, moment }: Subject, { accepted: now }: Facts): void {
    if (now === undefined) return
    const crashesMax = this.#has('kill -9') && moment === 'running' ? 1 : 0
    assert.ok(now.crashes <= crashesMax, `Check 2: it is charged for ${now.crashes} crashes.`)
    if (before === undefined) return
    const { deadlineAtMs = Infinity, failures } = now
    const isRenewed = this.#has('retry') && (now.attempts ?? 1) > 1
    if (isRenewed) {
      const isLater =
        before.deadlineAtMs === undefined || (deadlineAtMs > before.deadlineAtMs && deadlineAtMs < Infinity)
      assert.ok(isLater && failures === 0, `Check 2: the retry has not renewed it: ${oneLine({ before, now })}`)
    }
    const kept = ({ crashes: _, ...terms }: Accepted) =>
      this.#has('retry') ? { ...terms, deadlineAtMs: 0, failures: 0 } : terms
    assert.deepEqual(kept(now), kept(before), `Check 2: it has changed: ${oneLine({ before, now })}`)
  }

  #checkLedger(subject: Subject): void {
    if (outcomeOf(subject) === 'ends') return this.#checkNothingBegan(subject)
    const { id, piece } = subject
    for (const name of piece.effects)
      assert.equal(this.#site.ledger.finished(id, name), 1, `Check 4: the effect "${name}" has not finished once.`)
  }

  async #checkProblems(): Promise<void> {
    if (this.#failures.size > 0) return
    const found = await this.#site.problems()
    // A discard or an erasure also gives up what an earlier control has left owed.
    const owing = this.#has('discard') || this.#has('erase') ? [] : this.#subjects
    const due = owing.flatMap(({ effects }) => effects.flatMap(({ outcome }) => outcome.problem ?? []))
    const unexpected = found.filter(({ kind }) => !expectedProblems.includes(kind) && !due.includes(kind))
    assert.deepEqual(unexpected, [], `Check 3: status reports what has passed: ${oneLine(unexpected)}`)
    for (const kind of due)
      assert.ok(
        found.some((each) => each.kind === kind),
        `Check 3: status lacks ${kind}.`,
      )
  }

  async #untilFacts({ piece }: Subject, holds: (facts: Facts) => boolean, what: string): Promise<Facts> {
    let facts = await piece.look()
    try {
      await this.#site.until(async () => holds((facts = await piece.look())), what)
    } catch (cause) {
      throw new Error(`${what}, but: ${oneLine(facts)}`, { cause })
    }
    return facts
  }

  async #each(act: (subject: Subject) => unknown): Promise<void> {
    const attempt = async (subject: Subject): Promise<void> => {
      try {
        await act(subject)
      } catch (error) {
        this.#failures.set(subject.kind, error)
      }
    }
    await Promise.all(this.#subjects.filter(({ kind }) => !this.#failures.has(kind)).map(attempt))
  }

  #sceneOf({ way }: Move): Scene {
    return {
      site: this.#site,
      way,
      startWorkers: (release) => this.#site.startWorkers(release, this.#deadlineMs),
      workOff: (release) => this.#site.workOff(release, this.#deadlineMs),
      each: (act) => this.#each(({ piece, id }) => act(piece, id)),
    }
  }

  #has(control: Control): boolean {
    return this.#script.moves.some((move) => move.control === control)
  }
}

function outcomeOf({ effects }: Subject): Outcome['kind'] {
  const kinds = effects.map(({ outcome }) => outcome.kind)
  return (['ends', 'waits'] as const).find((kind) => kinds.includes(kind)) ?? 'continues'
}

function oneLine(value: unknown): string {
  return inspect(value, { breakLength: Infinity, depth: 4 })
}
