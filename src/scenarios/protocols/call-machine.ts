/**
 * The scenario `call-machine`: programs on every member call each other, and each call is checked.
 *
 * The machines' limits are small, so that every one is reached. Each call has its own random stream, so removing a
 * fault or a call leaves the rest of the run unchanged. This class also plays the kernel's part: it decides who is
 * told, and when, that a peer has died, that a link has been restored, or that none can be made.
 */
import { type Address, memberOf, port } from '../../base/identifiers.ts'
import type { Random } from '../../base/random.ts'
import { brokenInvariants } from '../../protocols/rpc/invariants.ts'
import type { Call, CallOf, Message, Outcome, Semantics, Timer } from '../../protocols/rpc/messages.ts'
import { rpc } from '../../protocols/rpc/rpc-machine.ts'
import { defaultLimits, initialState, type Limits, type State } from '../../protocols/rpc/state.ts'
import { countIn } from '../../simulator/result-counts.ts'
import type { WorldEvent } from '../../simulator/machines/machine-world-options.ts'
import { pick, randomStream } from '../../simulator/random-streams.ts'
import type { Plan } from '../../simulator/scenario.ts'
import { callTraffic, numberedBody, numberIn, relink } from '../../simulator/runs/call-links.ts'
import { servedPort, SimulatedHandlers } from './call-machine-handlers.ts'
import { CallLedger, type Made } from './call-machine-ledger.ts'
import { CallMachineWatch } from './call-machine-watch.ts'
import { MachineRun, machineScenario, type RunOptions } from '../../simulator/runs/machine-run.ts'

const limits: Limits = {
  ...defaultLimits,
  slotsMax: 4,
  windowMax: 8,
  waitingMax: 5,
  callersMax: 12,
  partedMax: 16,
  mailboxBytesMax: 500,
  retainedBytesMax: 400,
  enquireAfterMs: 100,
  enquiriesUntilSilent: 2,
  enquireMsMax: 400,
  backOffMaxMs: 100,
  cancelGraceMs: 30,
  acknowledgeAfterMs: 30,
  largeBytes: 150,
  slowestBytesPerMs: 1,
}
const quietMs = 30_000
/** Longer than any message takes. */
const stragglingMs = 4_000
const callsMax = 60
const callsWindowMs = 4_000
/** How long it takes at most until all peers are told of a death. */
const deathSeenMsMax = { process: 100, machine: 1_500 } as const

/** The most deaths of callers just after a request, and of callees during a call, in one run. */
const mishapsMax = 6
const deadMsMax = 30
const lateMsMax = 200

export const callMachineScenario = machineScenario(() => CallMachineRun, {
  name: 'call-machine',
  about: 'calls run at most once, end by their deadlines, report truthfully whether they ran, and leave nothing behind',
  durationMs: 4_000,
})

export class CallMachineRun extends MachineRun<State, Message, Timer, Call, Outcome> {
  readonly #ledger = new CallLedger(this.violations)
  readonly #handlers = new SimulatedHandlers(this.world, this.plan.seed)
  /** Random numbers for the kernel's part. */
  readonly #kernel = randomStream(this.plan.seed, 'kernel')
  readonly #watch = new CallMachineWatch(limits)
  readonly #mishaps = randomStream(this.plan.seed, 'mishaps')
  /** What will happen to the next member that calls or is called; undefined for nothing. */
  #mishap: 'caller-dies' | 'callee-dies' | undefined
  readonly #listens = new Map<Address, CallOf<'listen'>>()

  constructor(plan: Plan, options: RunOptions<typeof rpc> = {}) {
    super(plan, { machine: rpc, ...options }, callTraffic)
  }

  protected initial(self: Address, life: number): State {
    return initialState(self, life, limits)
  }

  protected override onBreak(one: Address, other: Address): void {
    this.#soon(50, () => relink(this.world, one, other))
  }

  protected override onEvent(event: WorldEvent<Message, Timer, Call, Outcome>): void {
    if (event.kind === 'input' && event.input.kind === 'call') this.#onSubmitted(event.member, event.input.call)
    if (event.kind !== 'sent') return
    const { from, to, message } = event
    this.#tellIf('frugal', this.#watch.onSent(from, to, message, this.world.clockMs(memberOf(from))))
  }

  protected work(random: Random): number {
    const { durationMs, faults } = this.plan
    const count = Math.ceil(((1 + random.below(callsMax)) * durationMs) / callsWindowMs)
    for (let token = 1; token <= count; token++) this.#plant(token)
    this.sometimes(random, random.below(3), () => this.#linkAll())
    if (random.next() < 0.3) this.sometimes(random, 1, () => this.#deafenOne())
    for (const { kind, untilMs } of faults) {
      if (kind === 'partition' && untilMs !== undefined) this.world.at(untilMs, () => this.#linkAll())
    }
    // If the plan has crashes, add some at the worst moments, with a restart before any peer knows of the death.
    if (faults.some(({ kind }) => kind === 'crash'))
      this.sometimes(this.#mishaps, this.#mishaps.below(mishapsMax + 1), () => {
        this.#mishap = pick(this.#mishaps, ['caller-dies', 'callee-dies'])
      })
    // In reality, messages in transit are lost with their link. The final links are therefore made only after
    // everything has arrived.
    this.runAndHeal(stragglingMs)
    this.#linkAll()
    this.world.run(durationMs + (this.options.quietMs ?? quietMs))
    this.#checkEnd()
    return this.#ledger.calls.size
  }

  /** Delays the request of a caller that is about to die, so that it arrives after its death is known. */
  protected override fate(from: Address, _to: Address, { kind }: Message): readonly number[] | undefined {
    if (kind !== 'REQ' || this.#mishap !== 'caller-dies' || !this.world.isRunning(from)) return undefined
    this.#mishap = undefined
    this.world.after(0, () => this.crashBriefly(from, 'process', this.#mishaps.next() * deadMsMax))
    return [deathSeenMsMax.process + this.#mishaps.next() * lateMsMax]
  }

  protected onStarted(self: Address): void {
    this.#listen(self)
    for (const peer of this.running()) relink(this.world, self, peer)
  }

  protected onCrashed(gone: Address, how: 'process' | 'machine'): void {
    this.#soon(deathSeenMsMax[how], () => {
      for (const peer of this.running()) this.world.submit(peer, { kind: 'parted', peer: gone })
    })
  }

  /** Listens with the same limits each time, because calls that run or wait under higher limits are not withdrawn. */
  #listen(self: Address): void {
    const listen: CallOf<'listen'> = this.#listens.getOrInsertComputed(self, () => ({
      kind: 'listen',
      port: servedPort,
      concurrency: 1 + this.#kernel.below(3),
      mailboxMax: this.#kernel.below(4),
    }))
    this.world.submit(self, listen)
  }

  #plant(token: number): void {
    const random = randomStream(this.plan.seed, `call ${token}`)
    this.world.at(random.next() * this.plan.durationMs, () => this.#makeCall(token, random))
  }

  /** Half of the members make calls. The other half and the first member serve them. */
  #makeCall(token: number, random: Random): void {
    const names = this.names
    const callers = names.filter((_, index) => index % 2 === 0)
    const callees = names.filter((_, index) => index % 2 === 1)
    const from = this.latest(pick(random, callers))
    const to = this.latest(pick(random, [...callees, callees[0] ?? '', callers[0] ?? '']))
    if (!this.world.isRunning(from) || this.world.isPaused(from)) return
    const window = random.next() < 0.3 ? 1 + random.below(limits.windowMax) : 0
    const timeoutMs = pick(random, [20, 200, 1_000, 3_000, Number.POSITIVE_INFINITY])
    const semantics = pick<Semantics>(random, ['maybe', 'at-least-once', 'at-most-once', 'at-most-once'])
    const body = numberedBody(token, 4 + random.below(300))
    const servingPort = random.next() < 0.05 ? port('f'.repeat(32)) : servedPort
    this.#ledger.open({ token, from, to, window })
    this.world.submit(from, {
      kind: 'call',
      token,
      to,
      port: servingPort,
      semantics,
      priority: random.below(4),
      timeoutMs,
      window,
      selector: new Uint8Array(0),
      body,
    })
    if (random.next() < 0.2)
      this.world.after(random.next() * 300, () => this.world.submit(from, { kind: 'cancel', token, to }))
    if (!this.world.isRunning(to))
      this.world.after(random.next() * 100, () => this.world.submit(from, { kind: 'unreachable', peer: to }))
  }

  /** Sets the deadline when the machine receives the call, which is later on a slow member. */
  #onSubmitted(member: Address, call: Call): void {
    if (call.kind === 'relinked') this.#watch.onRelinked(member, call.peer)
    if (call.kind === 'reply') this.#watch.onReply(member, call)
    const made = call.kind === 'call' ? this.#ledger.find(call.token) : undefined
    if (call.kind !== 'call' || made === undefined || call.timeoutMs === Number.POSITIVE_INFINITY) return
    made.deadline = this.world.clockMs(memberOf(made.from)) + call.timeoutMs
    this.world.after(call.timeoutMs, () => this.#checkDeadline(made))
  }

  #deafenOne(): void {
    const self = this.latest(this.names[1] ?? '')
    this.world.submit(self, { kind: 'deafen', port: servedPort })
    this.#soon(300, () => this.#listen(self))
  }

  #linkAll(): void {
    const all = this.running()
    for (const self of all) for (const peer of all) this.world.submit(self, { kind: 'relinked', peer })
  }

  protected onOutcome(member: Address, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'completed':
      case 'failed': {
        countIn(
          this.options.counts,
          'code' in outcome ? `${outcome.code} ${outcome.executed}` : `completed ${outcome.status}`,
        )
        const made = this.#ledger.find(outcome.token)
        const tokenOfReply = outcome.kind === 'completed' ? numberIn(outcome.body) : undefined
        if (made !== undefined) this.#ledger.onEnd(made, outcome, tokenOfReply)
        return
      }
      case 'item':
        return this.#onItem(outcome.token, outcome.body)
      case 'deliver': {
        const made = this.#ledger.find(numberIn(outcome.body))
        if (made === undefined) return
        this.#ledger.onRun(made, member)
        this.#handlers.onDeliver(member, outcome, made)
        if (this.#mishap !== 'callee-dies') return
        this.#mishap = undefined
        this.world.after(this.#mishaps.next() * deadMsMax, () =>
          this.crashBriefly(member, 'process', this.#mishaps.next() * deadMsMax),
        )
        return
      }
      case 'pull':
        return this.#handlers.onPull(member, outcome)
      case 'abort':
        return this.#handlers.onAbort(member, outcome)
      case 'silent':
      case 'heard':
      case 'departed': // No member of this scenario leaves.
        return
    }
  }

  #onItem(token: number, body: Uint8Array): void {
    const made = this.#ledger.find(token)
    if (made === undefined) return
    this.#ledger.onItem(made, numberIn(body) === token && body[4] === made.items)
    this.#soon(40, () => {
      made.consumed++
      this.world.submit(made.from, { kind: 'consumed', token, to: made.to, count: 1 })
    })
  }

  protected checkState(state: State, member: Address): void {
    for (const broken of brokenInvariants(state)) this.violations.add('invariant', broken)
    this.#tellIf('reply', this.#watch.onStepped(member, state))
  }

  #tellIf(claim: string, broken: string | undefined): void {
    if (broken !== undefined) this.violations.add(claim, broken)
  }

  /** Checks the deadline by the caller's clock. A paused or slow caller ends its calls when it runs again. */
  #checkDeadline(made: Made): void {
    if (made.end !== undefined || !this.world.isRunning(made.from)) return
    const leftMs = made.deadline + limits.wakeGrainMs + 0.001 - this.world.clockMs(memberOf(made.from))
    if (leftMs > 0 || this.world.isBehind(made.from))
      this.world.after(Math.max(1, leftMs), () => this.#checkDeadline(made))
    else this.violations.add('deadline', `call ${made.token} has not ended by its deadline`)
  }

  #checkEnd(): void {
    for (const made of this.#ledger.calls.values()) {
      const isOver = made.end !== undefined || !this.world.isRunning(made.from)
      this.#ledger.expect(isOver, 'progress', made.token, 'never ends')
    }
    for (const state of this.states()) this.#checkQuiet(state)
  }

  /** Checks that nothing except numbers remains when everything is over. */
  #checkQuiet(state: State): void {
    const { self } = state
    const expect = (holds: boolean, text: string): void => {
      if (!holds) this.violations.add('nothing-left', `${self} ${text}`)
    }
    for (const { slots, address } of state.callees.values()) {
      expect(
        slots.every((slot) => slot.call === undefined),
        `still calls ${address}`,
      )
      expect(this.world.isRunning(address), `remembers ${address} as callee`)
    }
    for (const { retainedBytes, address } of state.callers.values()) {
      expect(retainedBytes === 0, `still keeps ${retainedBytes} bytes for ${address}`)
      expect(this.world.isRunning(address), `remembers ${address} as caller`)
    }
    for (const mailbox of state.mailboxes.values())
      expect(mailbox.running + mailbox.waiting.length === 0, 'still serves')
    expect(state.silent.size === 0, `still takes ${[...state.silent].join()} for silent`)
    expect(!Number.isFinite(state.dueAt), 'still has a timer')
  }

  /** Runs a function at a random moment within this time. */
  #soon(withinMs: number, run: () => void): void {
    this.world.after(this.#kernel.next() * withinMs, run)
  }
}
