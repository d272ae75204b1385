/**
 * An algorithm in virtual time, with its clients, its failure detector and its claims. A seeded scenario lets it run by
 * itself; a `Story` directs it step by step.
 */
import { type Address, address, incarnation, incarnationOf, memberId, memberOf } from '../../base/identifiers.ts'
import type { MachineWorldOptions, WorldEvent } from '../../simulator/machines/machine-world-options.ts'
import { MachineWorld } from '../../simulator/machines/machine-world.ts'
import { memberNames, type Plan, type Violation } from '../../simulator/scenario.ts'
import type { Observation } from './algorithm-claim.ts'
import { HostedMachine, type HostedState, isNotice, isRemark, type Notice } from './hosted-machine.ts'
import { traceSummary } from './narration.ts'
import { type DueCall, Referee, type Tally } from './referee.ts'
import type { Variant } from './variant.ts'

type WorldOptions = MachineWorldOptions<HostedState, unknown, unknown, unknown, unknown, unknown>
export type AnyEvent = WorldEvent<unknown, unknown, unknown, unknown, unknown>

export interface LabWorldOptions
  extends Plan,
    Pick<WorldOptions, 'network' | 'sizeOf' | 'sync' | 'order' | 'fate' | 'onEvent' | 'onTrace'> {
  readonly rounds: number
  /** Returns how long the detector takes to tell one member. */
  readonly detectMs: () => number
}

export class LabWorld {
  readonly members: readonly string[]
  readonly machines: MachineWorld<HostedState, unknown, unknown, unknown, unknown, unknown>
  readonly reached = new Set<string>()
  /** The first broken claim. */
  violation: Violation | undefined
  /** The number of observations and views that the claims were given. */
  checked = 0
  readonly #algorithm: Variant['algorithm']
  readonly #options: LabWorldOptions
  readonly #referee: Referee
  readonly #tally: Tally
  readonly #states = new Map<string, unknown>()

  constructor(variant: Variant, options: LabWorldOptions) {
    const { algorithm } = variant
    const members = memberNames(options.members)
    const machine = new HostedMachine(variant, members)
    const firstLives = members.map((name) => address(memberId(name), incarnation(1)))
    this.members = members
    this.#algorithm = algorithm
    this.#options = options
    this.#referee = new Referee(variant, { ...options, way: 'simulate', members })
    const { tally, calls } = this.#referee.begin()
    this.#tally = tally
    const { seed, faults, network, sizeOf, sync, order, fate, onTrace } = options
    this.machines = new MachineWorld<HostedState, unknown, unknown, unknown, unknown, unknown>({
      seed,
      faults,
      network,
      sizeOf,
      sync,
      order,
      fate,
      onTrace,
      machine,
      names: members,
      links: algorithm.links,
      initial: (self, life) => {
        const state = machine.initial(self, life === 1 ? firstLives : [self, ...this.#running()])
        if (life === 1) this.#states.set(memberOf(self), state.inner)
        return state
      },
      hasExactTimers: true,
      summary: traceSummary,
      strays: () => !algorithm.detector,
      onOutcome: () => undefined,
      onEvent: (event) => this.#onEvent(event),
    })
    for (const name of members) this.machines.start(name)
    if (algorithm.start !== undefined) for (const life of firstLives) this.#tell(life, { kind: 'life starts' }, 0)
    for (const call of calls) this.#schedule(call)
  }

  check(when: 'always' | 'atEnd' | 'eventually'): void {
    if (this.violation !== undefined || !this.#referee.has(when)) return
    const { machines } = this
    const seen = { states: this.#states, nowMs: machines.nowMs, clockMs: (name: string) => machines.clockMs(name) }
    this.#judge(this.#referee.check(when, this.#tally, this.#referee.viewOf(this.#tally, seen)))
  }

  #onEvent(event: AnyEvent): void {
    if (event.kind === 'started' && incarnationOf(event.member) === 1) return
    this.#options.onEvent?.(event)
    if (event.kind === 'sent') return
    const member = memberOf(event.member)
    const atMs = this.machines.nowMs
    switch (event.kind) {
      case 'input':
        if (event.input.kind !== 'call' || isNotice(event.input.call)) return
        return this.#observe({ kind: 'call', member, atMs, call: event.input.call })
      case 'outcome':
        if (!isRemark(event.outcome)) this.#observe({ kind: 'outcome', member, atMs, outcome: event.outcome })
        else if (event.outcome.kind === 'reached:') this.reached.add(event.outcome.text)
        return
      case 'stepped':
        // A later life is not in the view until it has read its records.
        this.#states.set(member, this.machines.stateOf(event.member)?.inner)
        return this.check('always')
      case 'crashed':
        this.#states.delete(member)
        this.#detect('peer down', event.member)
        return this.#observe({ kind: 'crashed', member, atMs })
      case 'started':
        this.#detect('peer up', event.member)
        return this.#observe({ kind: 'restarted', member, atMs })
      default:
    }
  }

  #observe(seen: Observation): void {
    const due = this.#referee.observe(this.#tally, seen)
    if (due !== undefined) this.#schedule(due)
    this.#judge(this.#tally.broken)
  }

  #judge(found: Violation | undefined): void {
    this.checked++
    this.violation ??= found && { claim: found.claim, text: `${this.machines.nowMs.toFixed(1)} ms: ${found.text}` }
  }

  #schedule({ member, call, afterMs }: DueCall): void {
    const life = this.machines.addressOf(member)
    if (life !== undefined) this.machines.after(afterMs, () => this.machines.submit(life, call))
  }

  #detect(kind: 'peer down' | 'peer up', peer: Address): void {
    if (!this.#algorithm.detector) return
    for (const life of this.#running()) if (life !== peer) this.#tell(life, { kind, peer }, this.#options.detectMs())
  }

  #tell(life: Address, notice: Notice, afterMs: number): void {
    this.#schedule({ member: memberOf(life), call: notice, afterMs })
  }

  #running(): Address[] {
    return this.members.flatMap((name) => this.machines.addressOf(name) ?? [])
  }
}
