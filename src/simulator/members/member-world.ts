/**
 * The world of whole members: one timeline, one network, one engine, and for each member a disk and a series of lives.
 *
 * This class starts and ends lives, applies faults and writes the trace. What the members do is up to their programs;
 * what is checked is up to the director (`directed-world.ts`). Each source of randomness has its own stream, so
 * removing one fault from a script changes the rest of the run as little as possible.
 */
import { makeInvariantWarningsFatal, unreachable } from '../../base/assert.ts'
import type { Address } from '../../base/identifiers.ts'
import type { VirtualFile } from '../disk/virtual-content-files.ts'
import { VirtualDisk } from '../disk/virtual-disk.ts'
import { VirtualEngineStore } from '../engine/virtual-engine-store.ts'
import { ActiveFaults } from '../faults/active-faults.ts'
import {
  diskFaultKinds,
  type Fault,
  type HostFault,
  hostFaultKinds,
  isOfKind,
  networkFaultKinds,
} from '../faults/fault.ts'
import { NetworkConditions } from '../faults/network-conditions.ts'
import { worldEvent } from '../machines/life-trace.ts'
import { randomStream } from '../random-streams.ts'
import { type Violation, violationsMax } from '../scenario.ts'
import { Timeline } from '../time/virtual-timeline.ts'
import type { Traffic } from '../topologies/interconnect.ts'
import { type LifeState, MemberLife, type MemberWorldOptions } from './member-life.ts'
import { VirtualKeys } from './virtual-crypto.ts'
import { VirtualNetwork } from './virtual-network.ts'

const firstStartMsMax = 5
/** The faults of a process that also affect the next one: a slow machine is still slow after a restart. */
const lastingKinds = ['pause', 'slow', 'clock-offset', 'clock-drift'] as const

export class MemberWorld {
  readonly timeline: Timeline
  readonly faults = new ActiveFaults((fault, isOn) => this.#onFault(fault, isOn))
  readonly violations: Violation[] = []
  readonly options: MemberWorldOptions
  readonly #network: NetworkConditions
  readonly links: VirtualNetwork
  readonly engine: VirtualEngineStore
  readonly keys = new VirtualKeys()
  readonly #disks = new Map<string, VirtualDisk>()
  readonly #contents = new Map<string, Map<string, VirtualFile>>()
  readonly #lives = new Map<string, MemberLife>()
  /** What each fault of hosts that is in force consists of. */
  readonly #parts = new Map<HostFault, readonly Fault[]>()
  #pids = 100
  #traced = 0

  constructor(options: MemberWorldOptions) {
    makeInvariantWarningsFatal()
    const { seed, names, layout, isDatabase = false, hasStaging = false, surroundings } = options
    this.options = options
    this.timeline = new Timeline(randomStream(seed, 'ties'), surroundings.macrotask)
    this.#network = new NetworkConditions(options.network, names)
    const onEvent = surroundings.onTrace && this.trace.bind(this)
    const hostOf = layout.hasHosts ? (member: string) => layout.locationOf(member).host : undefined
    this.links = new VirtualNetwork({ seed, timeline: this.timeline, conditions: this.#network, hostOf, onEvent })
    const features = { isRemote: layout.hasHosts, isDatabase, hasStaging }
    this.engine = new VirtualEngineStore({ seed, time: this.timeline, ...features, onEvent })
    for (const name of names) this.#disks.set(name, new VirtualDisk(randomStream(seed, `disk of ${name}`)))
  }

  get names(): readonly string[] {
    return this.options.names
  }

  get traffic(): Traffic | undefined {
    return this.#network.traffic
  }

  /** The member's current life, or its last one. */
  life(name: string): MemberLife | undefined {
    return this.#lives.get(name)
  }

  /** Whether every member either is ready and holds its lease in the engine, or has left for good. */
  get isWhole(): boolean {
    const stateOf = (name: string): LifeState | undefined => this.#lives.get(name)?.state
    // This runs after each event while members join, so the cheaper condition comes first.
    if (!this.names.every((name) => stateOf(name) === 'left' || stateOf(name) === 'ready')) return false
    return this.names.every((name) => stateOf(name) === 'left' || this.engine.holdsLease(name))
  }

  startAll(): void {
    const random = randomStream(this.options.seed, 'starts')
    for (const name of this.names) this.timeline.after(random.next() * firstStartMsMax, () => this.restart(name))
  }

  /** The large values on the member's host, or its cache. Without hosts, all members share them, as they share a state folder. */
  contentsOf(name: string, folder: 'contents' | 'cache' = 'contents'): Map<string, VirtualFile> {
    const { layout } = this.options
    const host = layout.hasHosts ? layout.locationOf(name).host : ''
    return this.#contents.getOrInsertComputed(`${host}/${folder}`, () => new Map<string, VirtualFile>())
  }

  nextPid(): number {
    return ++this.#pids
  }

  violated(claim: string, text: string): void {
    if (this.violations.length === 0) this.trace('violation', { claim }, '')
    if (this.violations.length < violationsMax) this.violations.push({ claim, text })
  }

  /** The state of each member, one per line. */
  describe(): string {
    return this.names.map((name) => `${name}: ${this.#lives.get(name)?.describe() ?? 'never started'}`).join('\n')
  }

  restart(name: string): void {
    if (this.#lives.get(name)?.process.isAlive === true || this.faults.last('crash', name) !== undefined) return
    this.#start(name)
  }

  /** Lifts all of a member's faults of this kind, whether they came from the script or the director. */
  lift(kind: 'pause' | 'crash', name: string): void {
    for (const fault of this.faults.inForce) if (fault.kind === kind && fault.member === name) this.faults.end(fault)
  }

  #onFault(fault: Fault, isOn: boolean): void {
    this.timeline.note(`${fault.kind} ${isOn}`)
    const { kind, ...detail } = fault
    this.trace(kind, { ...detail, isOn }, 'member' in fault ? fault.member : '')
    this.#apply(fault, isOn)
  }

  #apply(fault: Fault, isOn: boolean): void {
    if (isOfKind(fault, hostFaultKinds)) return this.#applyParts(fault, isOn)
    if (isOfKind(fault, networkFaultKinds)) return this.#network.setFault(fault, isOn)
    if (isOfKind(fault, diskFaultKinds)) return this.#disks.get(fault.member)?.setFault(fault, isOn)
    const name = 'member' in fault ? fault.member : ''
    const life = this.#lives.get(name)
    const isOver = this.faults.last(fault.kind, name) === undefined
    switch (fault.kind) {
      case 'crash':
        if (!isOn) return this.restart(name)
        return life?.process.isAlive === true ? life.end(fault.how) : undefined
      case 'pause':
        if (isOn) {
          life?.process.pause()
          this.engine.clientPaused(name)
        } else if (isOver) {
          life?.process.resume()
          this.engine.clientResumed(name)
        }
        return
      case 'slow':
        return life?.process.setSlow(this.faults.last(fault.kind, name)?.eventMs ?? 0)
      case 'clock-offset':
        return life?.process.setWallOffset(this.faults.last(fault.kind, name)?.offsetMs ?? 0)
      case 'clock-drift':
        return life?.process.setDrift(this.faults.last(fault.kind, name)?.rate ?? 0)
      case 'clock-jump':
        if (!isOn) return
        if (fault.monotonic === true) this.engine.clientClockWillJump(name)
        return life?.process.jump(fault.monotonic === true ? Math.max(0, fault.jumpMs) : fault.jumpMs, fault.monotonic)
      case 'engine-slow':
        return this.engine.setDelay(this.faults.last(fault.kind)?.delay)
      case 'engine-crash':
        return isOver ? this.engine.restart() : this.engine.crash()
      case 'engine-unreachable':
        return this.engine.setUnreachable(name, !isOver)
      case 'lease-expiry':
        return isOn ? this.engine.expireLease(name) : undefined
      default:
        return unreachable(fault)
    }
  }

  /** The parts are in force like other faults, so that they can overlap with those, but they are not counted. */
  #applyParts(fault: HostFault, isOn: boolean): void {
    const parts = this.#parts.get(fault) ?? this.options.layout.partsOf(fault)
    if (isOn) this.#parts.set(fault, parts)
    else this.#parts.delete(fault)
    for (const part of isOn ? parts : parts.toReversed()) {
      if (isOn) this.faults.inForce.add(part)
      else this.faults.inForce.delete(part)
      this.#onFault(part, isOn)
    }
  }

  #start(name: string): void {
    const number = (this.#lives.get(name)?.number ?? 0) + 1
    const disk = this.#disks.get(name)
    if (disk === undefined) return
    this.#lives.set(name, new MemberLife(this, name, number, disk))
    this.trace('start', { life: number }, name)
    for (const fault of this.faults.inForce)
      if (isOfKind(fault, lastingKinds) && fault.member === name) this.#apply(fault, true)
  }

  trace(type: string, detail: object, of: string): void {
    const member = this.#lives.get(of)?.system?.internals.member.address ?? (`${of === '' ? 'world' : of}#0` as Address)
    this.options.surroundings.onTrace?.(worldEvent(this.timeline.nowMs, ++this.#traced, member, type, detail))
  }
}
