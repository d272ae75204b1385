/**
 * The scenario `bully`: the kernel's part is simulated, and programs suspect leaders, rightly or wrongly.
 *
 * Each epoch must have one leader and must never be taken again, over all lives. Taking an epoch again is allowed only
 * if a flipped bit has destroyed records on a disk. A single leader is not promised at any moment; but in quiet times
 * all members must come to follow the highest live one. At the end, the lowest member suspects the leader first wrongly
 * and then rightly, before any member has been told of its death, so that the result depends only on who answers.
 */
import { type Address, memberId, memberOf } from '../../base/identifiers.ts'
import type { Machine } from '../../base/machine.ts'
import type { Random } from '../../base/random.ts'
import { checkLeadership, type Leadership } from '../../simulator/checkers/leadership.ts'
import { diskFaultKinds } from '../../simulator/faults/fault.ts'
import type { WorldEvent } from '../../simulator/machines/machine-world-options.ts'
import { pick } from '../../simulator/random-streams.ts'
import type { Plan, Scenario } from '../../simulator/scenario.ts'
import { DetectingRun } from '../../simulator/scenarios/detecting-run.ts'
import { machineFaultKinds, machineScenario, type RunOptions } from '../../simulator/scenarios/machine-run.ts'
import { election } from './election.ts'
import { brokenInvariants, brokenTogether } from './invariants.ts'
import type { Call, Message, Outcome, Persisted, Timer } from './messages.ts'
import { initialState, type State } from './state.ts'

export type Bully = Machine<State, Message, Timer, Call, Outcome, Persisted>

const quietMsUsual = 40_000
/** How far into the quiet time late messages have arrived and the last election has ended. */
const settledWithinMs = 25_000
const suspicionsMax = 12
/** How long an election may take without faults, if a death is at first noticed only by silence. */
const agreedWithinMs = 10_000
const timerKinds = ['answer', 'coordinator', 'announce'] as const
/** How long a program without a leader waits at most before it asks for an election. */
const firstStartMsMax = 500

export function bullyScenario(options: RunOptions<Bully> = {}): Scenario {
  return machineScenario(
    {
      name: 'bully',
      about:
        'each epoch has one leader and is never reused, and without faults all members follow the highest live one',
      durationMs: 8_000,
      faultKinds: [...machineFaultKinds, ...diskFaultKinds],
    },
    (plan, tracing) => new BullyRun(plan, { ...options, ...tracing }),
  )
}

export class BullyRun extends DetectingRun<State, Message, Timer, Call, Outcome, Persisted> {
  readonly #elected: Leadership[] = []
  /** For each life, the greatest epoch in which it led or followed. */
  readonly #followed = new Map<Address, number>()
  /** The epochs that each member knows to be on its disk. */
  readonly #written = new Map<string, Set<number>>()

  constructor(plan: Plan, options: RunOptions<Bully> = {}) {
    super(plan, { machine: election, ...options })
  }

  protected initial(self: Address, life: number): State {
    return initialState(self, this.names.map(memberId), this.aliveFor(life))
  }

  protected work(random: Random): number {
    const { durationMs } = this.plan
    for (const name of this.names) this.world.at(random.next() * firstStartMsMax, () => this.#suspect(name))
    for (let left = random.below(suspicionsMax + 1); left > 0; left--) {
      const name = pick(random, this.names)
      this.world.at(random.next() * durationMs, () => this.#suspect(name))
    }
    this.spuriously(random, () => this.#fire(random))
    this.runAndHeal(settledWithinMs)
    const settled = this.#elected.length
    this.#checkCalm()
    this.world.run(durationMs + (this.options.quietMs ?? quietMsUsual))
    this.#checkCalm()
    const later = this.#elected[settled]
    if (later !== undefined)
      this.violations.add('calm', `${later.leader} was elected in epoch ${later.epoch} although there were no faults`)
    this.#checkSuspicion()
    this.#checkSilentDeath()
    this.#checkEpochs()
    return this.#elected.length
  }

  #fire(random: Random): void {
    const member = this.anyMember(random)
    const kind = pick(random, timerKinds)
    if (member !== undefined) this.world.fire(member, { kind })
  }

  /** Makes a member suspect the leader, rightly or wrongly. */
  #suspect(name: string): void {
    const member = this.world.addressOf(name)
    if (member !== undefined) this.world.submit(member, { kind: 'start' })
  }

  protected override onEvent(event: WorldEvent<Message, Timer, Call, Outcome, Persisted>): void {
    if (event.kind === 'sent' && event.message.kind === 'COORDINATOR')
      return this.#checkWritten(event.from, event.message.epoch, 'announces')
    if (event.kind === 'persist') return this.#checkTaken(event.member, event.record.epoch)
    if (event.kind !== 'input') return
    if (event.input.kind === 'persisted') this.#writtenBy(event.member).add(event.input.record.epoch)
    if (event.input.kind !== 'recovered') return
    for (const { epoch } of event.input.records) this.#writtenBy(event.member).add(epoch)
  }

  protected onOutcome(member: Address, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'elected':
        this.#elected.push({ leader: memberOf(member), epoch: outcome.epoch, atMs: this.world.nowMs })
        this.#checkWritten(member, outcome.epoch, 'leads in')
        return this.#checkGrows(member, outcome.epoch)
      case 'led':
        return this.#checkGrows(member, outcome.epoch)
      case 'refused':
        return this.violations.add('refused', `${member} refuses ${outcome.address}, which is a member`)
      case 'deposed':
      case 'claim-failed':
        return
    }
  }

  #writtenBy(member: Address): Set<number> {
    const known = this.#written.get(memberOf(member)) ?? new Set()
    this.#written.set(memberOf(member), known)
    return known
  }

  #checkWritten(member: Address, epoch: number, what: string): void {
    const isWritten = this.#writtenBy(member).has(epoch)
    this.violations.expect(isWritten, 'persisted-first', `${member} ${what} epoch ${epoch}, which is not on its disk`)
  }

  /** Checks that each record is greater than all on the member's disk, including those of earlier lives. */
  #checkTaken(member: Address, epoch: number): void {
    const newest = Math.max(0, ...this.#writtenBy(member))
    const isGreater = epoch > newest || this.#isDamaged
    this.violations.expect(isGreater, 'epochs-grow', `${member} takes epoch ${epoch} after ${newest}`)
  }

  /** Checks that a member never follows a leader of an older epoch than it has known. */
  #checkGrows(member: Address, epoch: number): void {
    const before = this.#followed.get(member) ?? 0
    this.violations.expect(epoch >= before, 'stale-leader', `${member} goes from epoch ${before} back to ${epoch}`)
    this.#followed.set(member, epoch)
  }

  protected checkState(state: State): void {
    for (const broken of brokenInvariants(state)) this.violations.add('invariant', broken)
    if (this.#isDamaged) return // A later life of the same member may then take that epoch again.
    for (const broken of brokenTogether(this.states())) this.violations.add('one-leader-per-epoch', broken)
  }

  get #isDamaged(): boolean {
    return this.world.counts.recordsDamaged > 0
  }

  #checkEpochs(): void {
    const records = this.#isDamaged ? this.#elected.toSorted((left, right) => left.epoch - right.epoch) : this.#elected
    this.violations.check(checkLeadership(records))
    if (this.#isDamaged) return
    const newest = new Map<string, number>()
    for (const { leader, epoch } of this.#elected) {
      const before = newest.get(leader) ?? 0
      this.violations.expect(epoch > before, 'epochs-grow', `${leader} is elected in ${epoch} after ${before}`)
      newest.set(leader, epoch)
    }
  }

  /** Checks that the highest live member stays leader when it is wrongly suspected. */
  #checkSuspicion(): void {
    const { length } = this.#elected
    this.#suspect(this.#ranked()[0] ?? '')
    this.world.run(this.world.nowMs + agreedWithinMs)
    this.#checkCalm()
    const isDeposed = this.#elected.slice(length).some(({ leader }) => leader !== this.#ranked().at(-1))
    this.violations.expect(!isDeposed, 'highest-leads', 'the highest was deposed by one below it, which suspected it')
  }

  /**
   * The leader dies silently and the lowest member suspects it. Checks that only the next highest member is elected.
   */
  #checkSilentDeath(): void {
    const highest = this.#ranked().at(-1)
    const gone = highest === undefined ? undefined : this.world.addressOf(highest)
    if (gone === undefined || this.#ranked().length < 2) return
    const { length } = this.#elected
    this.world.crash(gone, 'machine')
    this.#suspect(this.#ranked()[0] ?? '')
    this.world.run(this.world.nowMs + agreedWithinMs)
    this.#checkCalm()
    const next = this.#ranked().at(-1)
    for (const { leader } of this.#elected.slice(length))
      this.violations.expect(leader === next, 'highest-leads', `${leader} was elected although ${next} has answered`)
  }

  /** The running members, from the lowest rank to the highest. */
  #ranked(): readonly string[] {
    return this.states()
      .toSorted((left, right) => left.rank - right.rank)
      .map(({ self }) => memberOf(self))
  }

  /** Checks that the highest live member leads and that all follow it in the same epoch. */
  #checkCalm(): void {
    const states = this.states()
    const highest = states.reduce((best, each) => (each.rank > best.rank ? each : best))
    for (const { self, role, leader, leaderEpoch } of states) {
      const isRight = leader === highest.self && leaderEpoch === highest.leaderEpoch
      const led = `${role}, led by ${leader ?? 'no member'} in epoch ${leaderEpoch}`
      this.violations.expect(isRight, 'calm', `${self} is ${led}, where ${highest.self} is the highest alive`)
    }
  }
}
