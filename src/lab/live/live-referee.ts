/** Gives what live members report to the referee, and keeps the figures of the run. */
import { type Address, memberOf } from '../../base/identifiers.ts'
import { messageOf } from '../../base/thrown.ts'
import { kindOf } from '../../simulator/explorer/choices.ts'
import type { Violation } from '../../simulator/scenario.ts'
import type { Observation, View } from '../protocol/algorithm-claim.ts'
import { HostedMachine, isRemark } from '../protocol/hosted-machine.ts'
import { type DueCall, Referee, type RefereeOptions, type Tally } from '../protocol/referee.ts'
import type { Variant } from '../protocol/variant.ts'
import type { Reported } from './live-contracts.ts'
import type { LiveEvent, LiveOptions, JudgedRun } from './live-run.ts'

interface LiveRefereeOptions extends RefereeOptions, Pick<LiveOptions, 'onEvent'> {
  readonly nowMs: () => number
  readonly onDue: (call: DueCall) => void
}

export class LiveReferee {
  violation: Violation | undefined
  /** When a client last called or was answered. */
  progressAtMs = 0
  readonly #variant: Variant
  readonly #options: LiveRefereeOptions
  readonly #referee: Referee
  #tally: Tally = { ledgers: [], clients: {}, broken: undefined }
  readonly #states = new Map<string, unknown>()
  readonly #lastCalls = new Map<string, { readonly call: unknown; readonly atMs: number }>()
  readonly #messages = new Map<string, number>()
  readonly #delaysMs = new Map<string, number[]>()
  readonly #outcomes: JudgedRun['outcomes'][number][] = []
  readonly #reached = new Set<string>()
  #records = 0

  constructor(variant: Variant, options: LiveRefereeOptions) {
    this.#variant = variant
    this.#options = options
    this.#referee = new Referee(variant, options)
  }

  begin(lives: readonly Address[]): void {
    this.#judge(() => {
      const machine = new HostedMachine(this.#variant, this.#options.members)
      const { tally, calls } = this.#referee.begin()
      this.#tally = tally
      // A claim may look at a member whose first report is still on its way.
      for (const life of lives) this.#states.set(memberOf(life), machine.initial(life, lives).inner)
      for (const call of calls) this.#options.onDue(call)
      return undefined
    })
  }

  /** Whether the member runs and has read its records. */
  sees(member: string): boolean {
    return this.#states.has(member)
  }

  hasOutcome(member: string): boolean {
    return this.#outcomes.some((each) => each.member === member)
  }

  /** Whether all clients have finished, and all that must happen eventually has happened. */
  isSettled(): boolean {
    const view = this.#view()
    try {
      return view.waiting.length === 0 && this.#referee.check('eventually', this.#tally, view) === undefined
    } catch {
      return true // `end` reports the claim that throws.
    }
  }

  onReported(member: string, item: Exclude<Reported, { kind: 'disk-failed' | 'probe' }>): void {
    if (this.violation !== undefined) return
    const { onEvent, nowMs } = this.#options
    const at = { member, atMs: nowMs() }
    switch (item.kind) {
      case 'call':
        this.#lastCalls.set(member, { ...at, ...item })
        this.progressAtMs = at.atMs
        return this.observe({ ...at, ...item })
      case 'send':
        this.#messages.set(kindOf(item.message), (this.#messages.get(kindOf(item.message)) ?? 0) + 1)
        return onEvent?.({ ...at, ...item, to: memberOf(item.to) })
      case 'persist':
        this.#records++
        return onEvent?.({ ...at, ...item })
      case 'outcome':
        if (!isRemark(item.outcome)) return this.#onOutcome(member, at.atMs, item.outcome)
        if (item.outcome.kind === 'note:') return onEvent?.({ ...at, kind: 'note', text: item.outcome.text })
        return void this.#reached.add(item.outcome.text)
      case 'stepped':
        this.#states.set(member, item.state)
        return this.#check('always')
      default:
        this.#judge(() => ({ claim: 'rules', text: item.text }))
    }
  }

  observe(seen: Observation & LiveEvent): void {
    if (seen.kind === 'crashed') this.#states.delete(seen.member)
    this.#options.onEvent?.(seen)
    this.#judge(() => {
      const due = this.#referee.observe(this.#tally, seen)
      if (due !== undefined) this.#options.onDue(due)
      return this.#tally.broken
    })
  }

  end(): JudgedRun {
    this.#check('atEnd')
    this.#check('eventually')
    return {
      violations: this.violation === undefined ? [] : [this.violation],
      durationMs: this.#options.nowMs(),
      messages: Object.fromEntries(this.#messages),
      records: this.#records,
      delaysMs: Object.fromEntries(this.#delaysMs),
      outcomes: this.#outcomes,
      reached: [...this.#reached],
      waiting: this.violation?.claim === 'rules' ? [] : this.#view().waiting,
    }
  }

  #onOutcome(member: string, atMs: number, outcome: unknown): void {
    const position = this.#tally.clients[member]?.position
    this.#outcomes.push({ member, atMs, outcome })
    this.observe({ kind: 'outcome', member, atMs, outcome })
    const asked = this.#lastCalls.get(member)
    if (asked === undefined || this.#tally.clients[member]?.position === position) return
    const kind = kindOf(asked.call)
    this.#delaysMs.getOrInsert(kind, []).push(atMs - asked.atMs)
    this.progressAtMs = atMs
  }

  #view(): View {
    const nowMs = this.#options.nowMs()
    return this.#referee.viewOf(this.#tally, { states: this.#states, nowMs, clockMs: () => nowMs })
  }

  #check(when: 'always' | 'atEnd' | 'eventually'): void {
    if (this.#referee.has(when)) this.#judge(() => this.#referee.check(when, this.#tally, this.#view()))
  }

  #judge(check: () => Violation | undefined): void {
    if (this.violation !== undefined) return
    try {
      const found = check()
      this.violation = found && { claim: found.claim, text: `${this.#options.nowMs().toFixed(1)} ms: ${found.text}` }
    } catch (error) {
      this.violation = { claim: 'rules', text: messageOf(error) }
    }
  }
}
