/**
 * The virtual world of one machine: the members that run it, their network, disks and clocks, and every fault that a
 * script can inject. Everything follows from the seed.
 *
 * A message reaches only the life to which it is addressed, as links promise; the option `strays` breaks this promise
 * on purpose. A member's first life starts with the machine's initial state. Every later life also receives `recovered`
 * with the records on its disk, which are none if the machine persists nothing. The caller provides the program that
 * uses the machine (`onOutcome`, `onStarted`) and the checks. Whole members run in `MemberWorld` instead.
 */
import { checkDuration, checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import { assert, BrokenInvariant, unreachable } from '../../base/assert.ts'
import { type Address, address, incarnation, type MemberId, memberId, memberOf } from '../../base/identifiers.ts'
import type { Random } from '../../base/random.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import { Digest, textHash } from '../digest.ts'
import { dataKey } from '../explorer/canonical-text.ts'
import { copyPlainParts } from '../explorer/plain-data.ts'
import { ActiveFaults } from '../faults/active-faults.ts'
import {
  diskFaultKinds,
  type Distribution,
  drawMs,
  type Fault,
  type FaultCounts,
  hostFaultKinds,
  isOfKind,
  networkFaultKinds,
} from '../faults/fault.ts'
import { checkedNetwork, NetworkConditions } from '../faults/network-conditions.ts'
import { randomStream } from '../random-streams.ts'
import { Agenda } from '../time/agenda.ts'
import { LocalTime } from '../time/local-time.ts'
import type { Traffic } from '../topologies/interconnect.ts'
import { LifeTrace, lossEvent, usualSummary, worldEvent } from './life-trace.ts'
import { type LifeHost, MachineLife, type MemberParts } from './machine-life.ts'
import { MachineLink } from './machine-link.ts'
import type { MachineWorldOptions, WorldCounts } from './machine-world-options.ts'
import { RecordDisk } from './record-disk.ts'
import { ReliableLinks } from './reliable-links.ts'

const optionNames = [
  'machine',
  'seed',
  'names',
  'network',
  'faults',
  'links',
  'sync',
  'initial',
  'onOutcome',
  'onStarted',
  'onCrashed',
  'onBreak',
  'onEvent',
  'onTrace',
  'sizeOf',
  'strays',
  'fate',
  'order',
  'summary',
  'hasExactTimers',
] as const
const hints: ReadonlyMap<string, string> = new Map([['onSight', 'Did you mean "onEvent"?']])

interface Member<State, Message, Timer, Call, Outcome, Persisted> extends MemberParts<Persisted> {
  readonly name: string
  readonly id: MemberId
  readonly links: Map<MemberId, Way<State, Message, Timer, Call, Outcome, Persisted>>
  incarnation: number
  life: MachineLife<State, Message, Timer, Call, Outcome, Persisted> | undefined
}

interface Way<State, Message, Timer, Call, Outcome, Persisted> {
  readonly link: MachineLink
  readonly target: Member<State, Message, Timer, Call, Outcome, Persisted>
}

/** The most events allowed in one virtual millisecond; more indicate an endless loop. */
const eventsPerMsMax = 1_000_000
const usualSync: Distribution = { kind: 'uniform', minMs: 0.2, maxMs: 2 }
const usualSizeBytes = 64
const unsupportedKinds = [
  'engine-slow',
  'engine-crash',
  'engine-unreachable',
  'lease-expiry',
  ...hostFaultKinds,
] as const
const worldAddress = address(memberId('world'), incarnation(0))
const firstInOrder: Random = { next: () => 0, below: () => 0 }

/** Runs one machine on several members in virtual time, with a faulty network and disks. */
export class MachineWorld<State, Message, Timer, Call, Outcome, Persisted = never> {
  /** Random numbers for the programs that use the machines. */
  readonly random: Random
  readonly counts: Readonly<WorldCounts>
  /** The number of injected faults, by kind. */
  readonly faults: FaultCounts
  readonly #counts: WorldCounts
  readonly #options: MachineWorldOptions<State, Message, Timer, Call, Outcome, Persisted>
  readonly #agenda: Agenda
  /**
   * The trace events of messages that were lost when they were sent. They are emitted after the event of the sending
   * step.
   */
  readonly #sendLosses: TraceEvent[] = []
  readonly #digest = new Digest()
  readonly #network: NetworkConditions
  readonly #active = new ActiveFaults((fault, isOn) => this.#onFault(fault, isOn))
  readonly #members = new Map<MemberId, Member<State, Message, Timer, Call, Outcome, Persisted>>()
  readonly #host: LifeHost<State, Message, Timer, Call, Outcome, Persisted>
  readonly #delaysMs: number[] = []
  readonly #reliable: ReliableLinks | undefined
  #isHealed = false
  #faultEvents = 0

  constructor(options: MachineWorldOptions<State, Message, Timer, Call, Outcome, Persisted>) {
    checkOptionNames('MachineWorld', options, optionNames, hints)
    const { seed, names, links = 'lossy' } = options
    checkNumber('seed', seed, { kind: 'count', least: -Infinity })
    this.#reliable = links === 'lossy' ? undefined : new ReliableLinks(this, links === 'fifo')
    this.#options = options
    this.random = randomStream(seed, 'programs')
    this.#agenda = new Agenda(options.order === 'caused' ? firstInOrder : randomStream(seed, 'ties'))
    this.#network = new NetworkConditions(checkedNetwork(options.network, false), names)
    this.#counts = {
      events: 0,
      sent: 0,
      delivered: 0,
      lost: 0,
      duplicated: 0,
      recordsSynced: 0,
      recordsFailed: 0,
      recordsLost: 0,
      recordsTorn: 0,
      recordsDamaged: 0,
    }
    this.counts = this.#counts
    for (const name of names) this.#addMember(name)
    const syncs = randomStream(seed, 'syncs')
    this.#host = {
      machine: options.machine,
      agenda: this.#agenda,
      digest: this.#digest,
      hasExactTimers: options.hasExactTimers === true,
      counts: this.#counts,
      nowMs: 0,
      onEvent: options.onEvent,
      syncMs: () => drawMs(options.sync ?? usualSync, syncs),
      transmit: (from, to, message, lamport) => this.#transmit(from, to, message, lamport),
      onOutcome: (member, outcome) => options.onOutcome(member, outcome),
    }
    this.faults = this.#active.counts
    this.#active.schedule(options.faults ?? [], (atMs, run) => {
      this.#agenda.enter(atMs, () => {
        if (!this.#isHealed) run()
      })
    })
  }

  get nowMs(): number {
    return this.#host.nowMs
  }

  /** The number of pending events, including timers. */
  get agendaSize(): number {
    return this.#agenda.size
  }

  /** A digest of everything that has happened, in order. */
  get digest(): string {
    return this.#digest.text
  }

  /** What the links of the topology have carried; undefined without one. */
  get traffic(): Traffic | undefined {
    return this.#network.traffic
  }

  /** Starts a new life of a member that is not running. */
  start(name: string): Address {
    const member = this.#memberNamed(name)
    assert(member.life === undefined, `${name} is running`)
    member.incarnation++
    const self = address(member.id, incarnation(member.incarnation))
    const { onTrace, machine, summary, names } = this.#options
    const trace =
      onTrace === undefined
        ? undefined
        : new LifeTrace((event) => this.#traceStep(event), machine, self, summary ?? usualSummary)
    const state = this.#options.initial(self, member.incarnation, names)
    const life = new MachineLife(this.#host, member, self, state, trace)
    member.life = life
    this.#note(member.index, 7)
    this.#host.onEvent?.({ kind: 'started', member: self })
    if (this.#active.last('pause', name) !== undefined) this.pause(self)
    if (member.incarnation > 1) life.take({ kind: 'recovered', records: member.disk.recover() })
    this.#options.onStarted?.(self)
    return self
  }

  /** Crashes a life; does nothing if it has ended. By default only the process dies. */
  crash(of: Address, how: 'process' | 'machine' = 'process'): void {
    const member = this.#members.get(memberOf(of))
    if (member?.life === undefined || member.life.address !== of) return
    member.life.end(how)
    member.life = undefined
    this.#note(member.index, 8)
    this.#host.onEvent?.({ kind: 'crashed', member: of })
    this.#options.onCrashed?.(of, how)
  }

  pause(of: Address): void {
    const life = this.#life(of)
    if (life === undefined || life.isPaused) return
    life.pause()
    this.#host.onEvent?.({ kind: 'paused', member: of })
  }

  resume(of: Address): void {
    const life = this.#life(of)
    if (life === undefined || !life.isPaused) return
    this.#host.onEvent?.({ kind: 'resumed', member: of })
    life.resume()
  }

  /** Passes a call to the machine. The call is lost if that life has ended. Must not be called during a step. */
  submit(to: Address, call: Call): void {
    this.#life(to)?.take({ kind: 'call', call: copyPlainParts(call) })
  }

  /** Delivers a message to the member as if `from` had sent it. */
  inject(from: Address, to: Address, message: Message): void {
    this.#life(to)?.take({ kind: 'message', from, message: copyPlainParts(message) })
  }

  /** Fires a timer at the wrong time, to test spurious timers. */
  fire(of: Address, timer: Timer): void {
    this.#life(of)?.take({ kind: 'timer', timer })
  }

  after(delayMs: number, run: () => void): void {
    checkDuration('delayMs', delayMs)
    this.#agenda.enter(this.nowMs + delayMs, run)
  }

  /** Runs a function at a virtual time that is not in the past. */
  at(atMs: number, run: () => void): void {
    checkDuration('atMs', atMs)
    assert(atMs >= this.nowMs, `${atMs} ms is in the past`)
    this.#agenda.enter(atMs, run)
  }

  isRunning(of: Address): boolean {
    return this.#life(of) !== undefined
  }

  isPaused(of: Address): boolean {
    return this.#life(of)?.isPaused === true
  }

  /** Whether the life is paused, or so slow that inputs are queued. */
  isBehind(of: Address): boolean {
    const life = this.#life(of)
    return life !== undefined && (life.isPaused || life.isBehind)
  }

  /** The machine's state; undefined if that life has ended. */
  stateOf(of: Address): State | undefined {
    return this.#life(of)?.state
  }

  /** The address of the running life; undefined if there is none. */
  addressOf(name: string): Address | undefined {
    return this.#memberNamed(name).life?.address
  }

  /** The time on the member's own clock. */
  clockMs(name: string): number {
    return this.#memberNamed(name).clock.monotonicAt(this.nowMs)
  }

  /** Runs all events up to this virtual time, or until `isDone` returns true. */
  run(untilMs: number, isDone?: () => boolean): void {
    checkDuration('untilMs', untilMs)
    const host = this.#host
    let events = 0
    let sinceMs = host.nowMs
    while (this.#agenda.nextMs <= untilMs) {
      if (isDone?.() === true) return
      const entry = this.#agenda.take()
      if (entry === undefined) break
      if (entry.atMs - sinceMs >= 1) {
        sinceMs = entry.atMs
        events = 0
      }
      events++
      if (events > eventsPerMsMax) throw new BrokenInvariant(`the world is in an endless loop at ${sinceMs} ms`)
      host.nowMs = entry.atMs
      entry.run()
    }
    if (isDone?.() !== true) host.nowMs = Math.max(host.nowMs, untilMs)
  }

  /**
   * Ends the fault script: lifts all faults and restarts the members that the script would have restarted later. No new
   * fault begins.
   */
  heal(): void {
    this.#isHealed = true
    for (const fault of this.#active.inForce)
      if (fault.kind !== 'crash' || fault.untilMs !== undefined) this.#active.end(fault)
  }

  #addMember(name: string): void {
    const { seed } = this.#options
    const disk = new RecordDisk<Persisted>(randomStream(seed, `disk ${name}`), this.#counts)
    this.#members.set(memberId(name), {
      index: this.#members.size,
      name,
      id: memberId(name),
      clock: new LocalTime(0, 0),
      disk,
      slowMs: 0,
      random: randomStream(seed, `machine ${name}`),
      links: new Map(),
      incarnation: 0,
      life: undefined,
    })
  }

  #onFault(fault: Fault, isOn: boolean): void {
    this.#note(textHash(fault.kind), isOn ? 1 : 0)
    const { kind, ...detail } = fault
    const self = ('member' in fault && this.addressOf(fault.member)) || worldAddress
    this.#options.onTrace?.(worldEvent(this.nowMs, ++this.#faultEvents, self, kind, { ...detail, isOn }))
    if (isOfKind(fault, networkFaultKinds)) return this.#network.setFault(fault, isOn)
    assert(!isOfKind(fault, unsupportedKinds), `this world does not support "${kind}", and its script was not checked`)
    const member = this.#memberNamed(fault.member)
    if (isOfKind(fault, diskFaultKinds)) return member.disk.setFault(fault, isOn)
    switch (fault.kind) {
      case 'crash':
        if (isOn) this.crash(self, fault.how)
        else if (member.life === undefined && this.#active.last('crash', member.name) === undefined)
          this.start(member.name)
        return
      case 'pause':
        if (isOn) this.pause(self)
        else if (this.#active.last('pause', member.name) === undefined) this.resume(self)
        return
      case 'slow':
        member.slowMs = this.#active.last('slow', member.name)?.eventMs ?? 0
        return
      case 'clock-offset':
        return // Machines have no wall clock.
      case 'clock-jump':
        if (!isOn || fault.monotonic !== true) return
        member.clock.jumpMonotonic(this.nowMs, Math.max(0, fault.jumpMs))
        return member.life?.onClockChanged()
      case 'clock-drift':
        member.clock.setDrift(this.nowMs, this.#active.last('clock-drift', member.name)?.rate ?? 0)
        return member.life?.onClockChanged()
      default:
        return unreachable(fault)
    }
  }

  #transmit(from: Address, to: Address, message: Message, lamport: number): void {
    this.#counts.sent++
    const way = this.#wayTo(from, to)
    const fate = this.#options.fate?.(from, to, message)
    const delaysMs = fate ?? (way ? this.#route(way.link, from, to, message) : [])
    this.#host.onEvent?.({ kind: 'sent', from, to, message, delaysMs: [...delaysMs] })
    if (way === undefined || delaysMs.length === 0) this.#counts.lost++
    const reliable = fate === undefined || fate.length === 1 ? this.#reliable : undefined
    if (this.#options.onTrace && (way === undefined || (delaysMs.length === 0 && reliable === undefined)))
      this.#sendLosses.push(lossEvent(this.nowMs, ++this.#faultEvents, from, to, lamport))
    if (way === undefined) return
    if (reliable !== undefined) {
      const resend = (): number | undefined => this.#route(way.link, from, to, message)[0]
      const deliver = (): void => this.#deliver(way, from, to, message, lamport)
      return reliable.carry({ from, to, resend, deliver }, delaysMs[0])
    }
    if (delaysMs.length > 1) this.#counts.duplicated++
    const { epoch } = way.link
    for (const delayMs of delaysMs) {
      const copy = delaysMs.length > 1 ? copyPlainParts(message) : message
      this.#agenda.enter(this.nowMs + delayMs, () => {
        if (way.link.epoch === epoch) this.#deliver(way, from, to, copy, lamport)
        else this.#lose(from, to, lamport)
      })
    }
  }

  #deliver(
    way: Way<State, Message, Timer, Call, Outcome, Persisted>,
    from: Address,
    to: Address,
    message: Message,
    lamport: number,
  ): void {
    const { life } = way.target
    const isMeant = life !== undefined && (life.address === to || this.#options.strays?.(message) === true)
    if (!isMeant) return this.#lose(from, to, lamport)
    this.#counts.delivered++
    life.take({ kind: 'message', from, message }, lamport)
  }

  #lose(from: Address, to: Address, lamport: number): void {
    this.#counts.lost++
    this.#options.onTrace?.(lossEvent(this.nowMs, ++this.#faultEvents, from, to, lamport))
  }

  #traceStep(event: TraceEvent): void {
    for (const each of [event, ...this.#sendLosses.splice(0)]) this.#options.onTrace?.(each)
  }

  /** Returns the delays after which copies of the message arrive. */
  #route(link: MachineLink, from: Address, to: Address, message: Message): readonly number[] {
    const content = this.#options.network?.multicast === true ? dataKey(message) : undefined
    if (link.route(this.#options.sizeOf?.(message) ?? usualSizeBytes, this.nowMs, this.#delaysMs, content)) {
      link.epoch++
      const back = this.#wayTo(to, from)
      if (back !== undefined) back.link.epoch++
      this.after(0, () => this.#options.onBreak?.(from, to))
    }
    return this.#delaysMs
  }

  /** The way to a member; undefined if the world has no such member. */
  #wayTo(from: Address, to: Address): Way<State, Message, Timer, Call, Outcome, Persisted> | undefined {
    const source = this.#members.get(memberOf(from))
    const id = memberOf(to)
    const known = source?.links.get(id)
    if (known !== undefined) return known
    const target = this.#members.get(id)
    if (source === undefined || target === undefined) return undefined
    const way = { link: new MachineLink(source.name, target.name, this.#network, this.#options.seed), target }
    source.links.set(id, way)
    return way
  }

  #life(of: Address): MachineLife<State, Message, Timer, Call, Outcome, Persisted> | undefined {
    const life = this.#members.get(memberOf(of))?.life
    return life?.address === of ? life : undefined
  }

  #memberNamed(name: string): Member<State, Message, Timer, Call, Outcome, Persisted> {
    const member = this.#members.get(memberId(name))
    if (member === undefined) throw new BrokenInvariant(`the world has no member ${name}`)
    return member
  }

  #note(what: number, which: number): void {
    this.#digest.addNumber(this.nowMs)
    this.#digest.addNumber(what * 16 + which)
  }
}
