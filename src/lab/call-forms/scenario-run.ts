/**
 * One run of the scenario `call-forms`: clients call one service, which moves to another member halfway through.
 *
 * m1 is the name server, the service runs on m2 and then on m3, and all other members are clients. The same work runs
 * in each of the 81 forms over a lossy network, and its cost is counted. This class also plays the kernel's part (it
 * reports deaths and new links) and implements at-least-once calls, because only a program can send a call to another
 * server.
 */
import { type Address, address, incarnation, incarnationOf, memberId, memberOf, port } from '../../base/identifiers.ts'
import { brokenInvariants as brokenPlaces } from '../../protocols/locate/invariants.ts'
import * as places from '../../protocols/locate/state.ts'
import { brokenInvariants as brokenCalls } from '../../protocols/rpc/invariants.ts'
import type { Outcome as CallOutcome, Semantics, Served } from '../../protocols/rpc/messages.ts'
import { defaultLimits, type Limits } from '../../protocols/rpc/state.ts'
import { countIn } from '../../simulator/counts.ts'
import { usualNetwork } from '../../simulator/faults/network-conditions.ts'
import type { WorldEvent } from '../../simulator/machines/machine-world-options.ts'
import { randomStream } from '../../simulator/random-streams.ts'
import type { Plan } from '../../simulator/scenario.ts'
import { callTraffic, numberedBody, numberIn, relink } from '../../simulator/scenarios/call-links.ts'
import { MachineRun, type RunOptions } from '../../simulator/scenarios/machine-run.ts'
import { CallingClient, linkBytesPerMs, requestBytes } from './client.ts'
import { type Asked, FormLedger } from './ledger.ts'
import type { Call, CallsWithLocate, Message, Outcome, State, Timer } from './machine.ts'
import type { CallForm } from './rpc-in-form.ts'
import * as calls from './rpc-in-form.ts'

type Found = (at: Address | undefined) => void
type End = Extract<CallOutcome, { readonly kind: 'completed' | 'failed' }>
type Deliver = Extract<CallOutcome, { readonly kind: 'deliver' }>

export interface FormRunOptions extends Plan, RunOptions<CallsWithLocate> {
  readonly form: CallForm
  readonly semantics: Semantics
  readonly moveAtMs: number
  /**
   * The most rounds in each client's life. The run ends when all clients have finished them; Infinity runs until the
   * end of the duration.
   */
  readonly roundsMax: number
  readonly timeoutsMs: readonly number[]
  readonly machine: CallsWithLocate
  /** Checks invariants after each step, and progress at the end. */
  readonly isChecked: boolean
}

/** The times are short, so that a run reaches them. */
const limits: Limits = {
  ...defaultLimits,
  enquireAfterMs: 40,
  enquiriesUntilSilent: 3,
  enquireMsMax: 320,
  backOffMinMs: 5,
  backOffMaxMs: 80,
  cancelGraceMs: 30,
  acknowledgeAfterMs: 60,
  wakeGrainMs: 1,
}
const placeLimits: places.Limits = { ...places.defaultLimits, roundMs: 10, firstRoundPeers: 4 }
const holdMs = 4

const servicePort = port('0123456789abcdef0123456789abcdef')
const namesPort = port('fedcba9876543210fedcba9876543210')
const nothing = new Uint8Array(0)
const mailboxMax = 3
const handlerMs = 3
const replyBytes = 200
/** How often the service registers again, because the name server's knowledge dies with it. */
const registerEveryMs = 250
const registerTimeoutMs = 200
const lookupTimeoutMs = 200
/** How long the service takes to start on another member, and an operator to tell the clients its new machine. */
const moveMs = 50
const operatorMs = 400
const sendsMax = 3
const deathSeenMsMax = { process: 20, machine: 500 } as const
/** How long after the last fault calls to a live server must be answered. */
const answeredWithinMs = 3_000
const stragglingMs = 4_000
const quietMs = 20_000

export class FormRun extends MachineRun<State, Message, Timer, Call, Outcome> {
  readonly ledger: FormLedger
  /** The number of messages sent, by kind. */
  readonly sent = new Map<Message['kind'], number>()
  readonly clientFigures = { idleMs: 0, overheadMs: 0 }
  /** The number of duplicate requests that were not executed again. */
  duplicatesFiltered = 0
  readonly #terms: FormRunOptions
  readonly #kernel = randomStream(this.plan.seed, 'kernel')
  readonly #delivered = new Set<string>()
  readonly #ends = new Map<number, (end: End) => void>()
  readonly #located = new Map<number, Found>()
  readonly #isOver = new Map<number, () => void>()
  readonly #clients: CallingClient[] = []
  /** What the name server last told each client. */
  readonly #named = new Map<Address, Address | undefined>()
  #registered: Address | undefined
  #home = 'm2'
  #numbered = this.#home
  #ids = 0
  #tokens = 0
  #healedMs = Number.POSITIVE_INFINITY

  constructor(options: FormRunOptions) {
    super(options, options, { ...callTraffic, network: { ...usualNetwork, bytesPerMs: linkBytesPerMs } })
    this.#terms = options
    this.ledger = new FormLedger(options.semantics, this.violations)
  }

  protected initial(self: Address, life: number): State {
    const { reliability, buffering } = this.#terms.form
    return {
      calls: calls.initialState(self, life, limits, { reliability, buffering, holdMs }),
      places: places.initialState(self, this.running(), placeLimits),
    }
  }

  protected override onBreak(one: Address, other: Address): void {
    this.world.after(this.#kernel.next() * 50, () => relink(this.world, one, other))
  }

  protected work(): number {
    const { durationMs, moveAtMs } = this.#terms
    this.world.at(moveAtMs, () => this.#move())
    while (this.world.nowMs < durationMs && !this.#isDone()) this.world.run(this.world.nowMs + 10)
    if (!this.#terms.isChecked) return 0
    this.world.heal()
    this.#healedMs = durationMs
    // In reality, messages in transit are lost with their link. The final links are therefore made only after
    // everything has arrived.
    this.world.run(durationMs + stragglingMs)
    for (const one of this.running())
      for (const other of this.running()) if (one !== other) relink(this.world, one, other)
    this.world.run(durationMs + stragglingMs + quietMs)
    this.ledger.checkEnd()
    for (const asked of this.ledger.calls.values()) {
      if (asked.end === undefined && this.world.isRunning(asked.client))
        this.violations.add('progress', `call ${asked.id} never ends`)
    }
    return this.ledger.calls.size
  }

  #isDone(): boolean {
    return this.#clients.length > 0 && this.#clients.every((client) => client.isDone)
  }

  /** The service's machine dies for good, and the service starts on another. */
  #move(): void {
    const gone = this.latest(this.#home)
    this.#home = this.names[2] ?? ''
    this.world.crash(gone)
    this.world.after(moveMs, () => this.#serve(this.latest(this.#home)))
    this.world.after(operatorMs, () => {
      this.#numbered = this.#home
    })
  }

  protected onStarted(self: Address): void {
    for (const peer of this.running()) {
      if (peer === self) continue
      this.world.submit(peer, { kind: 'joined', address: self })
      relink(this.world, self, peer)
    }
    const index = this.names.indexOf(memberOf(self))
    if (index === 0) this.#becomeNameServer(self)
    else if (memberOf(self) === this.#home) this.#serve(self)
    else if (index > 2) this.#becomeClient(self)
  }

  protected onCrashed(gone: Address, how: 'process' | 'machine'): void {
    this.world.after(this.#kernel.next() * deathSeenMsMax[how], () => {
      for (const peer of this.running()) this.world.submit(peer, { kind: 'parted', peer: gone })
    })
  }

  #becomeNameServer(self: Address): void {
    this.#registered = undefined
    this.world.submit(self, { kind: 'listen', port: namesPort, concurrency: 16, mailboxMax: 64 })
  }

  #serve(self: Address): void {
    if (memberOf(self) !== this.#home || !this.world.isRunning(self)) return
    this.world.submit(self, { kind: 'listen', port: servicePort, concurrency: 1, mailboxMax })
    const { addressing } = this.#terms.form
    if (addressing === 'sparse-address') this.world.submit(self, { kind: 'serve', port: servicePort })
    if (addressing === 'name-server') this.#register(self)
  }

  #register(self: Address): void {
    if (!this.world.isRunning(self) || this.world.nowMs > this.#terms.durationMs) return
    this.#callNameServer(self, addressBody(self), registerTimeoutMs, () => {})
    this.world.after(registerEveryMs, () => this.#register(self))
  }

  #becomeClient(self: Address): void {
    const client = new CallingClient(this.#terms, {
      random: randomStream(this.plan.seed, `client ${self}`),
      figures: this.clientFigures,
      nowMs: () => this.world.nowMs,
      after: (delayMs, run) => this.afterIn(self, delayMs, run),
      find: (found) => this.#find(self, found),
      open: (isOver) => this.#open(self, isOver),
      submit: (id, to) => this.#send(id, to),
    })
    this.#clients.push(client)
    client.begin()
  }

  #open(client: Address, isOver: () => void): number {
    const { timeoutsMs } = this.#terms
    const id = ++this.#ids
    this.ledger.open(id, client, timeoutsMs[this.#kernel.below(timeoutsMs.length)] ?? 500)
    this.#isOver.set(id, isOver)
    return id
  }

  #send(id: number, to: Address | undefined): void {
    const asked = this.ledger.calls.get(id)
    if (asked === undefined) return
    asked.attempts++
    if (to === undefined) return this.#sendElsewhere(asked, 'not-found', 'no')
    asked.sentTo.add(to)
    const { client, timeoutMs } = asked
    this.#call(client, to, servicePort, numberedBody(id, requestBytes), timeoutMs, (end) => {
      if (end.kind === 'completed') return this.#onReply(asked, end.body)
      if (this.#terms.form.addressing === 'sparse-address')
        this.world.submit(client, { kind: 'not-here', port: servicePort, at: to })
      if (this.#named.get(client) === to) this.#named.delete(client)
      this.#checkAnswered(asked, to, end)
      this.#sendElsewhere(asked, end.code, end.executed)
    })
  }

  #onReply(asked: Asked, body: Uint8Array): void {
    if (numberIn(body) !== asked.id) this.violations.add('reply', `call ${asked.id} has another call's reply`)
    this.#close(asked, 'completed', 'yes')
  }

  /** Sends an at-least-once call again if it certainly did not run, or if running twice does no harm. */
  #sendElsewhere(asked: Asked, code: string, executed: 'no' | 'yes' | 'unknown'): void {
    if (executed === 'unknown') asked.isDoubtful = true
    const mayRunAgain = executed === 'no' ? !asked.isDoubtful || asked.isIdempotent : asked.isIdempotent
    const isRepeated = this.#terms.semantics === 'at-least-once' && executed !== 'yes' && mayRunAgain
    if (!isRepeated || asked.attempts >= sendsMax) {
      return this.#close(asked, code, executed === 'no' && asked.isDoubtful ? 'unknown' : executed)
    }
    this.afterIn(asked.client, moveMs, () => this.#find(asked.client, (at) => this.#send(asked.id, at)))
  }

  #close(asked: Asked, code: string, executed: 'no' | 'yes' | 'unknown'): void {
    this.ledger.close(asked, code, executed)
    this.#isOver.get(asked.id)?.()
    this.#isOver.delete(asked.id)
  }

  /** Checks that no call to a live server times out long after the last fault, if the form lets callers enquire. */
  #checkAnswered(asked: Asked, to: Address, end: End): void {
    const { isChecked, form, semantics } = this.#terms
    if (!isChecked || form.reliability === 'none' || semantics === 'maybe') return
    if (end.kind !== 'failed' || end.code !== 'timed-out' || end.executed !== 'unknown') return
    if (this.world.nowMs < this.#healedMs + answeredWithinMs || !this.world.isRunning(to)) return
    this.violations.add('answered', `call ${asked.id} times out although ${to} lives and nothing is lost any more`)
  }

  #callNameServer(from: Address, body: Uint8Array, timeoutMs: number, ended: (end: End) => void): void {
    this.#call(from, this.latest(this.names[0] ?? ''), namesPort, body, timeoutMs, ended)
  }

  #call(
    from: Address,
    to: Address,
    port: typeof servicePort,
    body: Uint8Array,
    timeoutMs: number,
    ended: (end: End) => void,
  ): void {
    const token = ++this.#tokens
    const { semantics } = this.#terms
    this.#ends.set(token, ended)
    this.world.submit(from, {
      kind: 'call',
      token,
      to,
      port,
      semantics,
      priority: 1,
      timeoutMs,
      window: 0,
      selector: nothing,
      body,
    })
  }

  /**
   * A machine number is fixed in the client's program until an operator changes it. A sparse address is a port that the
   * client locates by broadcast. A name server is asked by a call. The result is kept until a call to it fails.
   */
  #find(client: Address, found: Found): void {
    switch (this.#terms.form.addressing) {
      case 'machine-number':
        return found(this.latest(this.#numbered))
      case 'sparse-address':
        this.#located.set(++this.#tokens, found)
        return this.world.submit(client, { kind: 'locate', request: this.#tokens, port: servicePort })
      case 'name-server':
        if (this.#named.get(client) !== undefined) return found(this.#named.get(client))
        return this.#callNameServer(client, nothing, lookupTimeoutMs, (end) => {
          this.#named.set(client, end.kind === 'completed' ? addressIn(end.body) : undefined)
          found(this.#named.get(client))
        })
    }
  }

  protected onOutcome(member: Address, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'completed':
      case 'failed': {
        const ended = this.#ends.get(outcome.token)
        this.#ends.delete(outcome.token)
        if (ended === undefined) this.violations.add('reply', `the unknown call ${outcome.token} has ended`)
        return ended?.(outcome)
      }
      case 'located':
      case 'not-found':
      case 'not-asked': {
        const found = this.#located.get(outcome.request)
        this.#located.delete(outcome.request)
        return found?.(outcome.kind === 'located' ? outcome.at : undefined)
      }
      case 'deliver':
        return outcome.port === namesPort ? this.#onNamesCall(member, outcome) : this.#onServiceCall(member, outcome)
      default:
        return // This scenario has no cancelled or streamed calls, and ignores silence.
    }
  }

  /** Handles a call to the name server: a body with an address registers it, and an empty one asks for it. */
  #onNamesCall(member: Address, deliver: Deliver): void {
    const { body } = deliver
    if (body.length > 0) this.#registered = addressIn(body)
    const known = body.length === 0 ? this.#registered : undefined
    this.world.after(0.1, () => this.#reply(member, deliver, known === undefined ? nothing : addressBody(known)))
  }

  #onServiceCall(member: Address, deliver: Deliver): void {
    const id = numberIn(deliver.body)
    this.#delivered.add(keyOf(member, deliver.caller, deliver))
    this.ledger.onBegun(id, member)
    this.afterIn(member, handlerMs, () => {
      this.ledger.onEnded(id)
      this.#reply(member, deliver, numberedBody(id, replyBytes))
    })
  }

  #reply(member: Address, { caller, slot, sequence, port }: Deliver, body: Uint8Array): void {
    this.world.submit(member, { kind: 'reply', caller, slot, sequence, port, status: 'ok', body })
  }

  protected override onEvent(event: WorldEvent<Message, Timer, Call, Outcome>): void {
    if (event.kind === 'sent') countIn(this.sent, event.message.kind)
    if (event.kind !== 'input' || event.input.kind !== 'message') return
    const { from, message } = event.input
    if (message.kind === 'REQ' && this.#delivered.has(keyOf(event.member, from, message))) this.duplicatesFiltered++
  }

  protected checkState(state: State): void {
    if (!this.#terms.isChecked) return
    for (const broken of brokenCalls(state.calls)) this.violations.add('invariant', broken)
    for (const broken of brokenPlaces(state.places)) this.violations.add('invariant', broken)
  }
}

function keyOf(member: Address, from: Address, { slot, sequence }: Omit<Served, 'caller'>): string {
  return `${member} ${from} ${slot} ${sequence}`
}

function addressBody(of: Address): Uint8Array {
  const text = memberOf(of)
  const body = new Uint8Array(4 + text.length)
  new DataView(body.buffer).setUint32(0, incarnationOf(of))
  for (let index = 0; index < text.length; index++) body[4 + index] = text.charCodeAt(index)
  return body
}

/** Returns the address, or undefined if the body has none. */
function addressIn(body: Uint8Array): Address | undefined {
  if (body.length <= 4) return undefined
  return address(memberId(String.fromCharCode(...body.subarray(4))), incarnation(numberIn(body)))
}
