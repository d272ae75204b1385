/**
 * The scenario `token-ring`: programs that ask to enter, the simulated kernel, and an oracle that replaces
 * lost tokens.
 *
 * The oracle takes the place of an election. Some time after a death it checks whether the token still exists, and if
 * not tells a member to create one with a greater generation. In some runs it is wrong and creates a second token while
 * the first still exists, so that only fencing tokens keep the entries apart. Its orders may arrive twice.
 *
 * If the plan has crashes, some runs also include the worst ones: members die one after another just after passing the
 * token on, their acknowledgements are lost, and they restart before their deaths are known.
 */
import { type Address, memberId, memberOf } from '../../base/identifiers.ts'
import type { Machine } from '../../base/machine.ts'
import type { Random } from '../../base/random.ts'
import type { WorldEvent } from '../../simulator/machines/machine-world-options.ts'
import { randomStream } from '../../simulator/random-streams.ts'
import type { Plan, Scenario } from '../../simulator/scenario.ts'
import { DetectingRun } from '../../simulator/scenarios/detecting-run.ts'
import { machineScenario, type RunOptions } from '../../simulator/scenarios/machine-run.ts'
import { brokenInvariants, brokenTogether } from './invariants.ts'
import { RingLedger } from './ledger.ts'
import type { Call, FencingToken, Message, Outcome, Timer } from './messages.ts'
import { mutex } from './mutex.ts'
import { isTokenThere } from './presence.ts'
import { defaultLimits, initialState, type Limits, type State } from './state.ts'
import { GuardedStore } from './store.ts'

export type TokenRing = Machine<State, Message, Timer, Call, Outcome>

export interface TokenRingOptions extends RunOptions<TokenRing> {
  /** False only in tests that check that a violation is found. */
  readonly isFenced?: boolean
}

const limits: Limits = { ...defaultLimits, waitingMax: 8 }
const quietMsUsual = 31_000
const lost: readonly number[] = []
/** How long a request may take without faults: time for late messages, a new token and all requests before it. */
const entryWithinMs = 30_000
const requestsMax = 80
const requestsWindowMs = 6_000
const holdMsMax = 60
const longHoldMsMax = 1_500
const lossSeenMsMin = 100
const lossSeenMsMax = 1_600
/** After ordering a new token, the oracle checks again after this time, because the chosen member may have died. */
const mendAgainMs = 2_000
/** The latest time after which a repeated order arrives. */
const repeatedWithinMs = 100
/** How many members die one after another, each just after passing the token on. */
const streakLength = 2
const streaksMax = 4
const deadMsMax = 40
const deathAfterMsMax = 3
/** How long acknowledgements are lost. */
const deafMs = 150

export function tokenRingScenario(options: TokenRingOptions = {}): Scenario {
  return machineScenario(
    {
      name: 'token-ring',
      about:
        'entries of one token exclude each other, fencing tokens separate those of two tokens, and every member gets in',
      durationMs: 6_000,
    },
    (plan, tracing) => new TokenRingRun(plan, { ...options, ...tracing }),
  )
}

export class TokenRingRun extends DetectingRun<State, Message, Timer, Call, Outcome> {
  readonly #store: GuardedStore
  readonly #ledger = new RingLedger(this.violations)
  readonly #driver = randomStream(this.plan.seed, 'driver')
  readonly #mishaps = randomStream(this.plan.seed, 'mishaps')
  /** How many of the next members to pass the token on will die; undefined if none. */
  #streak: { left: number; hop: number } | undefined
  #deafUntilMs = 0
  #generation = 0
  #deaths = 0
  #isMending = false

  constructor(plan: Plan, options: TokenRingOptions = {}) {
    super(plan, { machine: mutex, ...options })
    this.#store = new GuardedStore(options.isFenced)
  }

  protected initial(self: Address, life: number): State {
    return initialState(self, this.names.map(memberId), this.aliveFor(life), limits)
  }

  protected override fate(_from: Address, _to: Address, { kind }: Message): readonly number[] | undefined {
    return kind === 'ACK' && this.world.nowMs < this.#deafUntilMs ? lost : undefined
  }

  protected override onEvent(event: WorldEvent<Message, Timer, Call, Outcome>): void {
    if (event.kind === 'sent' && event.message.kind === 'TOKEN') this.#onPassed(event.from, event.message.hop)
    if (event.kind === 'input' && event.input.kind === 'call' && event.input.call.kind === 'enter')
      this.#ledger.onTaken(event.input.call.request)
  }

  protected work(random: Random): number {
    const { seed, durationMs } = this.plan
    this.#regenerate()
    const count = Math.ceil(((1 + random.below(requestsMax)) * durationMs) / requestsWindowMs)
    this.sometimes(random, count, (request) => this.#request(request, randomStream(seed, `wish ${request}`)))
    if (random.next() < 0.4) this.sometimes(random, 1 + random.below(3), () => this.#regenerate())
    this.spuriously(random, () => this.#fire(random))
    if (this.plan.faults.some(({ kind }) => kind === 'crash'))
      this.sometimes(this.#mishaps, this.#mishaps.below(streaksMax + 1), () => {
        this.#streak ??= { left: streakLength, hop: 0 }
      })
    this.runAndHeal(this.options.quietMs ?? quietMsUsual)
    const isQuiet = this.#deaths === 0 && this.#generation === 1
    const endedMs = this.world.nowMs
    this.#ledger.checkEnd({ faultsEndedMs: durationMs, withinMs: entryWithinMs, endedMs }, isQuiet)
    const { value, accepted } = this.#store
    this.violations.expect(value === accepted, 'no-lost-update', `${accepted} additions of 1 resulted in ${value}`)
    this.#checkTokenIsCurrent()
    return this.#ledger.size
  }

  /** Checks that a token exists that the store accepts. Otherwise entering would be useless. */
  #checkTokenIsCurrent(): void {
    const known = this.states().map(({ generation }) => generation)
    const [newest] = this.#store.newest
    const isCurrent = known.length === 0 || known.some((generation) => generation >= newest)
    const text = `the store has met generation ${newest}, but the newest that any member knows is ${Math.max(...known)}`
    this.violations.expect(isCurrent, 'token-current', text)
  }

  /** The first member of a streak only loses its acknowledgement; the members after it die. */
  #onPassed(from: Address, hop: number): void {
    const streak = this.#streak
    if (streak === undefined || hop <= streak.hop) return
    if (streak.hop > 0) {
      const how = this.#mishaps.next() < 0.5 ? 'process' : 'machine'
      this.world.after(this.#mishaps.next() * deathAfterMsMax, () =>
        this.crashBriefly(from, how, this.#mishaps.next() * deadMsMax),
      )
    }
    this.#deafUntilMs = this.world.nowMs + deafMs
    this.#streak = streak.left-- > 0 ? { ...streak, hop } : undefined
  }

  #fire(random: Random): void {
    const member = this.anyMember(random)
    if (member !== undefined) this.world.fire(member, { kind: random.next() < 0.5 ? 'rest' : 'resend' })
  }

  #request(request: number, random: Random): void {
    const member = this.anyMember(random)
    if (member === undefined || this.world.isPaused(member)) return
    this.#ledger.open(request, member)
    this.world.submit(member, { kind: 'enter', request })
    if (random.next() < 0.1)
      this.world.after(random.next() * 200, () => this.world.submit(member, { kind: 'leave', request }))
  }

  protected onOutcome(member: Address, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'entered':
        this.#ledger.onEntered(member, outcome.request, outcome.fencingToken)
        return this.#visit(member, outcome.request, outcome.fencingToken)
      case 'left':
        return this.#ledger.onOver(outcome.request)
      case 'lost':
        this.violations.expect(this.#deaths > 0, 'token-kept', `${member} lost the token, but no member has died`)
        return this.#mendLater()
      case 'overtaken':
        return this.violations.expect(
          outcome.generation <= this.#generation,
          'generation-given',
          `${member} is overtaken by generation ${outcome.generation}, which was never handed out`,
        )
      case 'refused':
        if (outcome.call === 'enter') this.#ledger.onOver(Number(outcome.subject))
        return
    }
  }

  /**
   * Reads the counter, adds one, writes it back and leaves. Its requests to the store continue even if it is overtaken
   * or dies.
   */
  #visit(member: Address, request: number, token: FencingToken): void {
    const random = randomStream(this.plan.seed, `visit ${request}`)
    const holdMs = random.next() * (random.next() < 0.05 ? longHoldMsMax : holdMsMax)
    this.world.after(random.next() * holdMs, () => {
      const value = this.#store.read(token)
      if (value === undefined) return
      const lateMs = random.next() < 0.1 ? random.next() * longHoldMsMax : 0
      this.world.after(lateMs, () => this.#store.write(token, value + 1))
      this.world.after(lateMs + random.next() * 5, () => this.world.submit(member, { kind: 'leave', request }))
    })
    this.world.after(holdMs + longHoldMsMax, () => {
      // The store rejected its read, so it gives up.
      if (this.world.stateOf(member)?.inside === request) this.world.submit(member, { kind: 'leave', request })
    })
  }

  protected override onCrashed(gone: Address, how: 'process' | 'machine'): void {
    this.#deaths++
    this.#ledger.onCrashed(gone)
    super.onCrashed(gone, how)
    this.#mendLater()
  }

  #mendLater(): void {
    if (this.#isMending) return
    this.#isMending = true
    const delayMs = lossSeenMsMin + this.#driver.next() * (lossSeenMsMax - lossSeenMsMin)
    this.world.after(delayMs, () => this.#mend())
  }

  /**
   * Replaces the token if the one with the greatest generation no longer exists. An older token may still circulate,
   * but a store that has seen the newer one rejects it.
   */
  #mend(): void {
    this.#isMending = !isTokenThere(this.states(), this.#generation)
    if (!this.#isMending) return
    this.#regenerate()
    this.world.after(mendAgainMs, () => this.#mend())
  }

  #regenerate(): void {
    const running = this.running()
    const chosen = running[this.#driver.below(Math.max(1, running.length))]
    if (chosen === undefined) return
    this.#generation++
    const order: Call = { kind: 'regenerate', generation: this.#generation }
    this.world.submit(chosen, order)
    if (this.#driver.next() < 0.5)
      this.world.after(this.#driver.next() * repeatedWithinMs, () => this.world.submit(chosen, order))
  }

  protected checkState(state: State, member: Address): void {
    for (const broken of brokenInvariants(state)) this.violations.add('invariant', broken)
    if (state.token === undefined) return
    for (const broken of brokenTogether(this.states())) this.violations.add('one-holder', broken)
    const isGiven = state.token.generation <= this.#generation
    this.violations.expect(isGiven, 'generation-given', `${memberOf(member)} holds a token that was never ordered`)
  }
}
