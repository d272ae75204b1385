/**
 * Applies one choice to a global state and returns the next state; the given state is not changed.
 *
 * Only the member that takes a step is copied deeply; everything else is shared with the previous state. Effects follow
 * the rules in `src/base/machine.ts`. If a step throws, that is reported as a violation.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import {
  address,
  type Address,
  incarnation,
  incarnationOf,
  instant,
  type MemberId,
  memberOf,
} from '../../base/identifiers.ts'
import type { Context, Effects } from '../../base/machine.ts'
import type { AnyInput, LifeTrace } from '../machines/life-trace.ts'
import { dataKey } from './canonical-text.ts'
import { choicesOf } from './choices.ts'
import { Draws } from './draws.ts'
import type { AnyModel, Choice, PlannedCall } from './exploration.ts'
import { type AnyGlobal, type AnyMember, nothingSpent, type Spent } from './global-state.ts'
import { Occurrences } from './occurrences.ts'
import { clonePlain } from './plain-data.ts'
import type { TraceRecorder } from './trace-recorder.ts'

export interface Taken {
  readonly global: AnyGlobal
  /** What a step threw; the state is then meaningless. */
  readonly broken: string | undefined
}

type Draft<Value> = {
  -readonly [Key in keyof Value]: Value[Key] extends readonly (infer Item)[] ? Item[] : Value[Key]
}
type FlightChoice = Extract<Choice, { readonly kind: 'deliver' | 'duplicate' | 'lose' }>
type Movement = Omit<FlightChoice, 'what' | 'drawn'>
type Fault = Exclude<keyof Spent, 'forms'>

/** The largest number of `arrivesAtOnce` messages delivered, or of records written at once, after one choice. */
const atOnceMax = 1_000

export class Transitions implements Effects<unknown, unknown, unknown, unknown> {
  readonly #model: AnyModel
  readonly #recorder: TraceRecorder | undefined
  readonly #random: Draws
  readonly #occurrences: Occurrences
  readonly #context: { -readonly [Key in keyof Context]: Context[Key] }
  #next: Draft<AnyGlobal>
  /** The members of `#next` that are not shared with the previous state. */
  #edited: Draft<AnyMember>[] = []
  /** The member that is taking a step. */
  #self: Draft<AnyMember> | undefined
  /** The trace of the current step. */
  #trace: LifeTrace | undefined
  /** The outcomes of the current step that do not wait for a record to be written. */
  #outcomes: unknown[] = []
  #isHistoryEdited = false
  #broken: string | undefined
  #writesAtOnce = 0

  constructor(model: AnyModel, recorder?: TraceRecorder) {
    this.#model = model
    this.#recorder = recorder
    this.#random = new Draws(model.draws === 'each')
    this.#occurrences = new Occurrences(model)
    this.#context = { now: instant(0), random: this.#random }
    this.#next = { members: [], inFlight: [], history: { value: undefined, forms: [] }, spent: nothingSpent() }
  }

  /** @param choice - one that `choicesOf` returned for this state or for an equal one. */
  take(from: AnyGlobal, choice: Choice): Taken {
    const { members, inFlight, history, spent } = from
    this.#next = { members: [...members], inFlight: [...inFlight], history, spent }
    this.#edited = []
    this.#isHistoryEdited = false
    this.#broken = undefined
    this.#writesAtOnce = 0
    this.#recorder?.advance()
    this.#random.begin(choice.drawn)
    this.#execute(choice)
    if (this.#model.arrivesAtOnce !== undefined) this.#deliverAtOnce()
    return { global: this.#next, broken: this.#broken }
  }

  /**
   * Takes each choice from a state and, if its steps draw numbers, each possible draw. The order is always the same, so
   * that a transition can be identified by its `position`. A choice that is skipped must not draw, and keeps its
   * position.
   */
  *from(
    global: AnyGlobal,
    skips?: (choice: Choice) => boolean,
  ): Generator<Taken & { readonly choice: Choice; readonly position: number }, void, void> {
    let position = 0
    for (const offered of choicesOf(this.#model, global)) {
      if (skips?.(offered) === true) {
        position++
        continue
      }
      for (let drawn: readonly number[] | undefined = []; drawn !== undefined; drawn = this.#random.others()) {
        const { global: next, broken } = this.take(global, drawn.length === 0 ? offered : { ...offered, drawn })
        const choice = this.#random.drawn.length === 0 ? offered : { ...offered, drawn: this.#random.drawn }
        yield { choice, position: position++, global: next, broken }
      }
    }
  }

  /** What could have happened in all choices taken so far, but never did. */
  get never(): readonly string[] {
    return this.#occurrences.never
  }

  /**
   * Delivers all `arrivesAtOnce` messages. A model in which they cause each other endlessly is faulty and fails the
   * assertion.
   */
  #deliverAtOnce(): void {
    for (let delivered = 0; this.#broken === undefined; delivered++) {
      const flight = this.#next.inFlight.find(({ message }) => this.#model.arrivesAtOnce?.(message))
      if (flight === undefined) return
      assert(delivered < atOnceMax, 'messages that arrive at once come to an end')
      const { from, to } = flight
      const onLink = this.#next.inFlight.filter((other) => other.from === from && other.to === to)
      this.#move({ kind: 'deliver', from, to, index: onLink.indexOf(flight) })
    }
  }

  #execute(choice: Choice): void {
    switch (choice.kind) {
      case 'call':
        return this.#makeCall(choice.member, choice.index)
      case 'deliver':
      case 'duplicate':
      case 'lose':
        return this.#move(choice)
      case 'timer':
        return this.#fire(choice.member, choice.index)
      case 'persisted':
        return this.#onWritten(this.#edit(choice.member))
      case 'persist-failed':
        return this.#onWriteFailed(this.#edit(choice.member))
      case 'crash':
        return this.#crash(choice.member, choice.kept)
      case 'restart':
        return this.#restart(choice.member)
    }
  }

  #makeCall(name: MemberId, index: number): void {
    const member = this.#edit(name)
    const [waiting] = member.calls.splice(index, 1)
    assert(waiting !== undefined, 'a call that is made was to be made')
    this.#occurrences.onMet('call', waiting.call)
    if (this.#model.ignores?.(waiting.call) !== true)
      this.#plan(this.#model.onCall?.(this.#editHistory(), member.address, waiting.call))
    this.#step(member, { kind: 'call', call: clonePlain(waiting.call) })
  }

  #move(choice: Movement): void {
    const { inFlight } = this.#next
    const onLink = inFlight.filter((flight) => flight.from === choice.from && flight.to === choice.to)
    const flight = onLink[choice.index]
    assert(flight !== undefined, 'a message that moves is under way')
    if (choice.kind !== 'duplicate') inFlight.splice(inFlight.indexOf(flight), 1)
    if (choice.kind === 'lose') {
      this.#recorder?.lose(flight)
      return this.#spend('losses')
    }
    if (choice.kind === 'duplicate') this.#spend('duplicates')
    this.#occurrences.onMet('message', flight.message)
    const input: AnyInput = { kind: 'message', from: flight.from, message: clonePlain(flight.message) }
    this.#step(this.#editLife(flight.to), input, flight.lamport)
  }

  #fire(name: MemberId, index: number): void {
    const member = this.#edit(name)
    const [armed] = member.timers.splice(index, 1)
    assert(armed !== undefined, 'a timer that fires is armed')
    this.#spend('timerFirings')
    this.#occurrences.onMet('timer', armed.timer)
    member.nowMs = Math.max(member.nowMs, armed.dueAtMs)
    this.#step(member, { kind: 'timer', timer: clonePlain(armed.timer) })
  }

  /**
   * Messages and outcomes that waited only for this record are released before the machine is told that it was written.
   */
  #onWritten(member: Draft<AnyMember>): void {
    const written = member.outbox.shift()
    assert(written?.kind === 'persist', 'an outbox begins with what is being written')
    member.records.push(written.record)
    for (let held = member.outbox[0]; held !== undefined && held.kind !== 'persist'; held = member.outbox[0]) {
      member.outbox.shift()
      if (held.kind === 'send') this.#launch(member.address, held.to, held.message, held.lamport)
      else this.#tell(member.address, held.outcome)
    }
    this.#step(member, { kind: 'persisted', record: clonePlain(written.record) })
  }

  /** All records appended after the failed one fail too, so that the log has no gap. */
  #onWriteFailed(member: Draft<AnyMember>): void {
    this.#spend('persistFailures')
    for (const output of member.outbox.splice(0)) {
      if (output.kind !== 'persist') continue
      this.#step(member, { kind: 'persist-failed', record: clonePlain(output.record), code: 'disk-full' })
    }
  }

  #crash(name: MemberId, kept: number): void {
    const member = this.#edit(name)
    this.#spend('crashes')
    this.#recorder?.fault(member.address, 'crash')
    const writing = member.outbox.flatMap((output) => (output.kind === 'persist' ? [output.record] : []))
    member.records.push(...writing.slice(0, kept))
    member.state = undefined
    member.nowMs = 0
    member.timers = []
    member.outbox = []
    member.calls = member.calls.filter((call) => !call.endsWithLife)
    for (const flight of this.#next.inFlight) if (flight.to === member.address) this.#recorder?.lose(flight)
    this.#next.inFlight = this.#next.inFlight.filter((flight) => flight.to !== member.address)
    this.#plan(this.#model.onCrash?.(this.#editHistory(), member.address))
  }

  #restart(name: MemberId): void {
    const member = this.#edit(name)
    member.address = address(name, incarnation(incarnationOf(member.address) + 1))
    const live = this.#next.members.filter((each) => each === member || each.state !== undefined)
    member.state = this.#model.initialState(
      member.address,
      live.map((each) => each.address),
    )
    this.#plan(this.#model.onRestart?.(this.#editHistory(), member.address))
    this.#step(member, { kind: 'recovered', records: clonePlain(member.records) })
  }

  #step(member: Draft<AnyMember>, input: AnyInput, lamport = 0): void {
    member.state = clonePlain(member.state)
    this.#self = member
    this.#context.now = instant(member.nowMs)
    this.#random.beginStep()
    this.#outcomes = []
    this.#trace = this.#recorder?.begin(member.address, lamport, member.state)
    try {
      this.#model.machine.step(member.state, input, this.#context, this)
    } catch (error) {
      if (isCardumenError(error)) throw error
      this.#broken = `${member.address} threw: ${error instanceof Error ? error.message : String(error)}`
    }
    if (this.#trace !== undefined) this.#recorder?.end(this.#trace, input, lamport, member.state)
    this.#self = undefined
    for (const outcome of this.#outcomes) this.#tell(member.address, outcome)
    if (this.#model.writesEnd !== 'at-once' || member.outbox.length === 0) return
    if (++this.#writesAtOnce > atOnceMax) this.#broken ??= `${member.address} threw: It persists records without end.`
    if (this.#broken === undefined) this.#onWritten(member)
  }

  #tell(from: Address, outcome: unknown): void {
    this.#occurrences.onMet('outcome', outcome)
    if (this.#model.ignores?.(outcome) === true) return
    this.#plan(this.#model.onOutcome?.(this.#editHistory(), from, outcome))
  }

  send(to: Address, message: unknown): void {
    const self = this.#stepping()
    const lamport = this.#trace?.sent(to, message) ?? 0
    this.#occurrences.onPossible('message', message)
    const copy = clonePlain(message)
    if (self.outbox.length > 0) self.outbox.push({ kind: 'send', to, message: copy, lamport })
    else this.#launch(self.address, to, copy, lamport)
  }

  setTimer(timer: unknown, delayMs: number): void {
    this.#trace?.timerSet(timer, delayMs)
    const { timers, nowMs } = this.#stepping()
    const key = this.#disarm(timer)
    if (delayMs === Number.POSITIVE_INFINITY) return
    this.#occurrences.onPossible('timer', timer)
    const dueAtMs = this.#model.time === 'by-timers' ? nowMs + delayMs : 0
    timers.push({ timer: clonePlain(timer), key, dueAtMs })
  }

  clearTimer(timer: unknown): void {
    this.#trace?.note('clear-timer', timer)
    this.#disarm(timer)
  }

  persist(record: unknown): void {
    this.#trace?.note('persist', record)
    this.#stepping().outbox.push({ kind: 'persist', record: clonePlain(record) })
  }

  outcome(outcome: unknown): void {
    this.#trace?.note('outcome', outcome)
    this.#occurrences.onPossible('outcome', outcome)
    // Without `onOutcome`, an outcome does not affect the state.
    if (this.#model.onOutcome === undefined) return this.#occurrences.onMet('outcome', outcome)
    const { outbox } = this.#stepping()
    if (outbox.length > 0) outbox.push({ kind: 'outcome', outcome: clonePlain(outcome) })
    else this.#outcomes.push(clonePlain(outcome))
  }

  #stepping(): Draft<AnyMember> {
    assert(this.#self !== undefined, 'effects are called during a step only')
    return this.#self
  }

  #disarm(timer: unknown): string {
    const { timers } = this.#stepping()
    const key = dataKey(timer)
    const position = timers.findIndex((armed) => armed.key === key)
    if (position >= 0) timers.splice(position, 1)
    return key
  }

  /** Messages to a life that has ended, or to an unknown address, never arrive. */
  #launch(from: Address, to: Address, message: unknown, lamport: number): void {
    const name = this.#model.addressing === 'names' ? memberOf(to) : undefined
    const target = this.#next.members.find((member) => member.address === to || member.name === name)
    if (target?.state !== undefined) this.#next.inFlight.push({ from, to: target.address, message, lamport, forms: [] })
    else this.#recorder?.lose({ from, to, lamport })
  }

  #plan(planned: readonly PlannedCall<unknown>[] | undefined): void {
    for (const { member, call, endsWithLife = false } of planned ?? []) {
      this.#occurrences.onPossible('call', call)
      const edited = this.#edit(member)
      if (edited.state !== undefined || !endsWithLife) edited.calls.push({ call, key: dataKey(call), endsWithLife })
    }
  }

  #edit(name: MemberId): Draft<AnyMember> {
    const known = this.#edited.find((member) => member.name === name)
    if (known !== undefined) return known
    const { members } = this.#next
    const position = members.findIndex((member) => member.name === name)
    const member = members[position]
    assert(member !== undefined, 'a choice names a member of the model')
    const copy: Draft<AnyMember> = {
      name,
      address: member.address,
      state: member.state,
      nowMs: member.nowMs,
      timers: member.timers.slice(),
      records: member.records.slice(),
      outbox: member.outbox.slice(),
      calls: member.calls.slice(),
      forms: [],
    }
    members[position] = copy
    this.#edited.push(copy)
    return copy
  }

  #editLife(life: Address): Draft<AnyMember> {
    const member = this.#next.members.find((each) => each.address === life)
    assert(member?.state !== undefined, 'a message under way goes to a life that is not over')
    return this.#edit(member.name)
  }

  #editHistory(): unknown {
    if (!this.#isHistoryEdited) this.#next.history = { value: clonePlain(this.#next.history.value), forms: [] }
    this.#isHistoryEdited = true
    return this.#next.history.value
  }

  /** Faults without a limit are not counted, so that states do not differ only in their number. */
  #spend(fault: Fault): void {
    if (this.#model.bounds[`${fault}Max`] === Number.POSITIVE_INFINITY) return
    const { spent } = this.#next
    this.#next.spent = { ...spent, [fault]: spent[fault] + 1, forms: [] }
  }
}
