/**
 * A *member* is a process that has joined a system, such as a worker or a program that starts jobs. This class is its
 * identity and its means of calling other members. All higher services, including durable runs, are built on one.
 *
 * To join, a member takes a *lease* from the engine (the shared database), and writes a row about itself under it. If
 * the lease is not renewed, the row is deleted. The others then treat the member as dead: calls to it fail, and what it
 * owned can be taken over. If the process is in fact still running, it ends as `expelled`.
 *
 * The class creates the kernel's parts, and passes events between them: *links* (connections to peers), calls, the list
 * of members, the names of services, and *ports* (the addresses of services). It decides little itself. It starts no
 * process and opens no file. All I/O comes through `MemberPlatform`, so the same code runs in the simulator.
 */
import type { CallScope } from '../platform/call-scope.ts'
import type { Clock } from '../platform/clock.ts'
import type { Crypto, Signer } from '../platform/crypto.ts'
import type { Engine, Lease } from '../platform/engine.ts'
import type { Endpoint, Network } from '../platform/network.ts'
import type { TraceEvent } from '../platform/trace.ts'
import type { Tracer } from '../platform/tracer.ts'
import type { BrokenInvariant } from '../base/assert.ts'
import { BackgroundErrors } from '../base/background-errors.ts'
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { address, type Address, incarnationOf, type MemberId, memberId, memberOf } from '../base/identifiers.ts'
import { LamportClock } from '../base/lamport-time.ts'
import { checkName } from '../base/name.ts'
import type { Random } from '../base/random.ts'
import type { Call, Outcome } from '../protocols/rpc/messages.ts'
import { limitsBetweenHosts } from '../protocols/rpc/state.ts'
import { Audit } from './standard/audit.ts'
import type { CallMeter } from './calls/call-meter.ts'
import type { Probed } from './calls/call-probe.ts'
import { waitsOfCalls } from './calls/call-waits.ts'
import { Calls } from './calls/calls.ts'
import { Capability } from './capabilities/capability.ts'
import { type Issuer, issuerOf } from './capabilities/issuer.ts'
import { Dispatch } from './calls/dispatch.ts'
import { type Ending, endErrors, refusalAfter } from './member-ending.ts'
import { Hosting } from './ports/hosting.ts'
import { groupFrameKind, GroupFrames } from './links/group-frames.ts'
import type { LinksStatus } from './links/link-peer.ts'
import { Links } from './links/links.ts'
import { Listeners } from './listeners.ts'
import { type CloseOptions, ClosingTime } from './closing-time.ts'
import { drawIncarnation, type MemberEntry, Membership } from './membership.ts'
import { LocateDriver } from './ports/locate-driver.ts'
import { Names, type ServerEntry } from './ports/server-names.ts'
import { Ownership } from './ownership.ts'
import { PeriodicTasks } from './periodic-tasks.ts'
import { Ports } from './ports/ports.ts'
import { Reach } from './member-reach.ts'
import { ServerEntries } from './ports/server-entries.ts'
import { type Lookup, RouteByCapability, routeByName } from './ports/route.ts'
import { RpcDriver } from './calls/rpc-driver.ts'
import { type RefusalCounts, Refusals } from './capabilities/refusals.ts'
import type { Accepting, KernelServeOptions, OnArrival, Served } from './serving.ts'
import type { Client, Handlers, Operations, Service } from './service.ts'
import type { SharedTimer } from './shared-timer.ts'
import { LeaseGuard } from './lease-guard.ts'
import type { Waits } from './task-waits.ts'
import { type MemberRole, tagsOfRole, type Tags } from './member-role.ts'
import { encryptionFeature, keyMissing } from '../platform/encryption.ts'

export const leaseTtlMsDefault = 10_000
/** Time that stopped or busy peers have to acknowledge that this member is leaving. */
export const leaveAnswerMsMax = 3_000
/** The shorter time for peers that have not been clients of this member. */
const bystanderAnswerMsMax = 500
/** Time for one-way calls when their sender leaves. Without it, a program that sends one and ends would lose it. */
const oneWayMsMax = 1_000

/** What a member needs from its platform. */
export interface MemberPlatform {
  readonly engine: Engine
  readonly network: Network
  readonly clock: Clock
  readonly crypto: Crypto
  /** The member's key, if the network shows it in certificates. Default: a new one. */
  readonly signer?: Signer
  readonly random: Random
  /** Default: see `DispatchOptions.scope`. */
  readonly scope?: CallScope
  /** Left out unless the program collects spans. */
  readonly tracerOf?: ((member: MemberId) => Tracer) | undefined
  /** The operating-system process in which this member runs. */
  readonly process: Pick<MemberEntry, 'pid' | 'host' | 'site' | 'user'>
  /** Tells apart the containers that share one state folder. The network must then dial `volumeScheme`. */
  readonly container?: string | undefined
}

export interface MemberOptions {
  /** Must be unique among the live members. Default: a random name. */
  readonly name?: string
  readonly tags?: Tags
  /** Default: `program`. */
  readonly role?: MemberRole | undefined
  /** The name of the command, with the roles `command` and `mount`. */
  readonly command?: string | undefined
  /**
   * If true, the member counts as a pure client, and avoids taking on duties for others, until `reach.beginServing`.
   */
  readonly isCaller?: boolean
  /** How long this member may be paused before it is considered dead. Default 10,000. */
  readonly leaseTtlMs?: number
}

/** What a member reports to people and tools. */
export interface MemberStatus {
  readonly address: Address
  readonly callsInFlight: number
  /** Operations that this member is running, one entry for each call. */
  readonly operationsRunning: readonly string[]
  readonly services: readonly string[]
  readonly links: LinksStatus
  /** Messages that no protocol of this member recognised. */
  readonly messagesRefused: number
  /** Counts of everything refused: capabilities, inputs, frames, handshakes and port proofs. */
  readonly refusals: RefusalCounts
  /**
   * How often the engine failed while this member followed members and names. Until the next listing, both may be out
   * of date.
   */
  readonly engineTroubles: number
  /** State of the rpc protocol, as text for people. */
  readonly rpc: string
  /** State of the locate protocol, as text for people. */
  readonly locate: string
}

export class Member implements AsyncDisposable {
  readonly id: MemberId
  readonly address: Address
  readonly clock: Clock
  readonly random: Random
  readonly engine: Engine
  readonly crypto: Crypto
  readonly leaseTtlMs: number
  readonly ownership: Ownership
  readonly reach: Reach
  readonly traces: Listeners<TraceEvent>
  /** Undefined unless the program collects spans. */
  readonly tracer: Tracer | undefined
  readonly audit: Audit
  readonly periodic: PeriodicTasks
  readonly probed: Probed
  readonly groupFrames: GroupFrames
  /** Reports the operations that were still running when the time limit of a close expired. */
  readonly late: Listeners<readonly string[]>
  readonly joined: Listeners<MemberEntry>
  readonly left: Listeners<MemberEntry>
  /**
   * Reports a member just before `left` does, if it had announced that it was leaving. A member announces that to all
   * its callers.
   */
  readonly leftGracefully: Listeners<Address>
  /** Reports a member that becomes unresponsive or responds again. */
  readonly silence: Listeners<Address>
  /** Reports what was refused as a sentence for the log, at most once every ten seconds for each reason. */
  readonly refused: Listeners<string>
  /** Gets the errors that no caller receives. It is shared with the engine. */
  readonly background: BackgroundErrors
  /** Reports work that was dropped, was set aside or is stuck. */
  readonly notices: Listeners<string>
  /** Resolves when this member is no longer part of the system, with the reason. */
  readonly ended: Promise<Ending>
  readonly #lease: Lease
  /** Set only with a remote engine: a running member cannot lose touch with an embedded engine. */
  readonly #leaseGuard: LeaseGuard | undefined
  readonly #links: Links
  readonly #membership: Membership
  readonly #names: Names
  readonly #ports: Ports
  readonly #locate: LocateDriver
  readonly #hosting: Hosting
  readonly #driver: RpcDriver
  readonly #dispatch: Dispatch
  readonly #calls: Calls
  readonly #scope: CallScope | undefined
  readonly #signer: Signer
  readonly #refusals: Refusals
  #closingTime: ClosingTime | undefined
  #drained: Promise<void> | undefined
  /** Resolved when no peer has a call to this member any more. */
  readonly #departed = Promise.withResolvers<void>()
  readonly #ending = Promise.withResolvers<Ending>()
  #closed: Promise<void> | undefined
  #endError: CardumenError | undefined
  #messagesRefused = 0
  /** Trace events of all state machines so far, so that every event of this incarnation has a unique number. */
  #eventsTraced = 0

  /** @throws CardumenError `name-taken`, `name-invalid`, and any error of the engine or the network. */
  static async join(platform: MemberPlatform, options: MemberOptions = {}): Promise<Member> {
    const id = memberId(options.name ?? `member-${platform.crypto.randomBytes(4).toHex()}`)
    checkName(id)
    const ttlMs = options.leaseTtlMs ?? leaseTtlMsDefault
    const lease = await platform.engine.grantLease({ ttlMs })
    try {
      const member = new Member(platform, address(id, await drawIncarnation(platform.engine)), lease, ttlMs)
      await member.#start(platform, options)
      return member
    } catch (error) {
      await lease.revoke().catch(() => undefined)
      throw error
    }
  }

  private constructor(platform: MemberPlatform, self: Address, lease: Lease, leaseTtlMs: number) {
    const { engine, network, clock, crypto, random } = platform
    this.address = self
    this.id = memberOf(self)
    this.clock = clock
    this.random = random
    this.engine = engine
    this.crypto = crypto
    this.#signer = platform.signer ?? crypto.newSigner()
    this.#lease = lease
    this.leaseTtlMs = leaseTtlMs
    this.#scope = platform.scope
    this.tracer = platform.tracerOf?.(this.id)
    const isRemote = engine.isRemote === true
    this.#leaseGuard = isRemote ? new LeaseGuard(clock, lease, leaseTtlMs, () => this.#onLapsed()) : undefined
    const ownership = new Ownership({ engine, clock, lease, leaseGuard: this.#leaseGuard })
    this.ownership = ownership
    this.left = new Listeners(clock)
    this.leftGracefully = new Listeners(clock)
    this.joined = new Listeners(clock)
    this.silence = new Listeners(clock)
    this.refused = new Listeners(clock)
    this.late = new Listeners(clock)
    this.background = engine.background
    this.notices = new Listeners(clock)
    this.#refusals = new Refusals({ clock, onSummary: (text) => this.refused.tell(text) })
    this.ended = this.#ending.promise
    this.periodic = new PeriodicTasks(clock, this.ended)
    const lamport = new LamportClock()
    const publicKeyOf = (of: Address): Uint8Array | undefined => this.#publicKeyOf(of)
    const onBroken = (): void => void this.#leave('broken')
    const submit = (call: Call): void => this.#driver.call(call)
    const send: Links['send'] = (to, kind, priority, header, headerBytes, body) =>
      this.#links.send(to, kind, priority, header, headerBytes, body)
    this.groupFrames = new GroupFrames(self, clock, send)
    this.#membership = new Membership({
      container: platform.container,
      engine,
      clock,
      onJoined: (entry) => this.#onJoined(entry),
      onLeft: (entry) => this.#onLeft(entry),
      onMarkChanged: (member) => this.reach.onMarkChanged(member),
    })
    const onUnproven = (from?: Address): void => this.#refusals.onRefused(from, 'proof')
    const finding = {
      engine,
      clock,
      crypto,
      publicKeyOf,
      onUnproven,
      identify: async (of: Address) => (of === self ? this.#signer : await this.#membership.identify(of)),
      mayReturn: (from: Address) => from !== self || !this.#hosting.isLeaving,
    }
    this.#names = new Names(finding)
    this.#locate = new LocateDriver({
      self,
      systemId: engine.systemId,
      clock,
      random,
      crypto,
      lamport,
      send,
      publicKeyOf,
      onUnproven,
      onBroken,
      onNotHere: (port, from) => this.#ports.forget(port, from),
    })
    this.#ports = new Ports({ ...finding, driver: this.#locate })
    const entries = new ServerEntries({ engine, crypto, self, ownership, publicKey: this.#signer.publicKey })
    this.#links = new Links({
      systemId: engine.systemId,
      self,
      signer: this.#signer,
      network,
      clock,
      crypto,
      random,
      lamport,
      identify: (peer) => this.#membership.identify(peer),
      beforeDial: (record) => this.#membership.confirm(record),
      events: {
        onMessage: (from, kind, time, bytes, start, end, extensions) =>
          this.#onMessage(from, kind, time, bytes, start, end, extensions),
        onUp: (peer) => {
          this.#driver.call({ kind: 'relinked', peer })
          this.groupFrames.onRelinked(peer)
        },
        onDown: (peer) => this.#onDown(peer),
        onUnreachable: (peer, error, everUp) => void this.#onUnreachable(peer, error, everUp),
        onSilent: (peer, reason) => this.#onSilent(peer, reason),
        onHeard: (peer) => this.#onHeard(peer),
        onRefused: (peer, reason) => this.#refusals.onRefused(peer, reason),
        isThrottled: (peer) => !this.#refusals.mayVerify(peer),
      },
    })
    const { host } = platform.process
    this.reach = new Reach({
      self,
      host,
      engine,
      clock,
      lease,
      ownership,
      links: this.#links,
      membership: this.#membership,
    })
    this.#driver = new RpcDriver({
      self,
      incarnation: incarnationOf(self),
      clock,
      random,
      lamport,
      send,
      onBroken,
      limits: isRemote ? limitsBetweenHosts : undefined,
      onOutcome: (outcome) => this.#onOutcome(outcome),
      subjectOf: (token) => this.#calls.ownCall(token)?.binding.subject,
      serviceAt: (port) => this.#dispatch.services().find((service) => service.port === port)?.name,
    })
    this.traces = new Listeners(clock, () => this.#setTraceHook())
    this.#dispatch = new Dispatch({
      clock,
      refusals: this.#refusals,
      publicKeyOf,
      scope: platform.scope,
      leaseGuard: this.#leaseGuard,
      submit,
      onLate: (operations) => this.late.tell(operations),
      isBackedUp: (caller) => this.#links.isBackedUp(caller),
      readsStream: (caller, slot) => this.#driver.state.callers.get(caller)?.slots[slot]?.stream !== undefined,
      onBroken: (error) => this.#onBroken(error),
    })
    this.audit = new Audit({ engine, clock, self, userOf: (member) => this.#membership.userOf(member) })
    this.#hosting = new Hosting({
      engine,
      clock,
      crypto,
      self,
      ownership,
      names: this.#names,
      entries,
      locate: this.#locate,
      dispatch: this.#dispatch,
      audit: this.audit,
      refusals: this.#refusals,
      publicKeyOf,
      handlersAt: (port) => this.#driver.state.mailboxes.get(port)?.running ?? 0,
      open: (service, capability) => this.openFound(service, capability),
    })
    this.#calls = new Calls({
      ports: this.#ports,
      hosting: this.#hosting,
      clock,
      engine: platform.engine,
      random,
      submit,
      scope: platform.scope,
      ...(isRemote && { distanceTo: (to: Address) => this.#membership.distance(platform.process, to) }),
      hasRoom: (to) => this.#links.hasRoom(to),
      isSilent: (member) => this.#membership.isSilent(member),
    })
    this.probed = {
      state: this.#driver.state,
      stepMs: () => this.#driver.stepMs,
      lamportTime: () => lamport.time,
      ownCall: (token) => this.#calls.ownCall(token),
      subjectOf: (request) => this.#driver.servedSubject(request),
      definitionOf: (port, operation) =>
        this.#dispatch
          .services()
          .find((each) => each.port === port)
          ?.definitionOf(operation),
      install: (probe) => {
        this.#calls.probe = probe
        this.#driver.probe = probe
      },
    }
  }

  async #start(platform: MemberPlatform, { tags, role = 'program', command, isCaller }: MemberOptions): Promise<void> {
    const onMoved = (moved: readonly Endpoint[]): Promise<void> =>
      this.#membership.update(this.address, this.#lease, { endpoints: moved })
    // The system may have been encrypted since the engine was opened.
    const lacksKey = platform.engine.encryption === undefined
    const endpoints = await this.#links.listen(`${this.id}.${incarnationOf(this.address)}`, onMoved, this.#lease.id)
    try {
      const { pid, host, site, user } = platform.process
      const { publicKey } = this.#signer
      const incarnation = incarnationOf(this.address)
      await this.#membership.enter(
        {
          id: this.id,
          incarnation,
          pid,
          host,
          site,
          user,
          endpoints,
          publicKey,
          role,
          tags: { ...tagsOfRole(role, command), ...tags },
          ...(isCaller === true && { isCaller }),
        },
        this.#lease,
      )
      await Promise.all([this.#membership.start(), this.#names.start()])
      if (lacksKey && this.isMarked(encryptionFeature)) throw keyMissing()
    } catch (error) {
      await Promise.allSettled([this.#links.close(), this.#membership.close(), this.#names.close()])
      throw error
    }
    if (lacksKey) this.onceInUse(encryptionFeature, () => void this.#leave('expelled'))
    void this.#lease.ended.then(() => this.#leave(platform.engine.failure === undefined ? 'expelled' : 'engine-failed'))
  }

  /** True once this member has stopped taking calls. */
  get isClosing(): boolean {
    return this.#closingTime !== undefined
  }

  get meter(): CallMeter {
    return this.#dispatch.meter
  }

  /** The timer of the heartbeats, which other frequent tasks share. */
  get beats(): SharedTimer {
    return this.#links.beats
  }

  /** The error that every further request to this member fails with; undefined while the member is live. */
  get endError(): CardumenError | undefined {
    return this.#endError
  }

  /**
   * @throws CardumenError `name-invalid`, `option-invalid` (a handler is missing), `port-taken`; `endError` when this
   * member has ended.
   */
  async serve<Ops extends Operations>(
    service: Service<Ops>,
    handlers: Handlers<Ops>,
    options: KernelServeOptions = {},
  ): Promise<Served> {
    if (this.#endError !== undefined) throw refusalAfter(this.#endError, service.name)
    return await this.#hosting.serve(service, handlers, options)
  }

  /** See `Hosting.resume`. */
  resume(served: Served): Promise<Served | undefined> {
    return this.#hosting.resume(served)
  }

  /** See `System.accept`. */
  async accept(service: Service, onArrival: OnArrival<Operations>): Promise<Accepting> {
    if (this.#endError !== undefined) throw refusalAfter(this.#endError, service.name)
    return await this.#hosting.accept(service, onArrival)
  }

  /**
   * Makes a capability with all rights for an object of a server whose port and key are stored under the name
   * `identity`. It is valid whichever member runs that server.
   */
  async keptCapability(identity: string, object: number): Promise<Capability> {
    return await (await this.issuer(identity)).mint(object)
  }

  issuer(identity: string): Promise<Issuer> {
    return issuerOf(this, identity, this.#signer.publicKey)
  }

  /**
   * A typed client for a name or for one object. It sends nothing until its first call.
   * @throws CardumenError `name-invalid`, `option-invalid` (neither a name nor a capability).
   */
  open<Ops extends Operations>(service: Service<Ops>, target: string | Capability): Client<Ops> {
    if (typeof target === 'string') {
      checkName(target)
      return this.#calls.client(service, routeByName(this.#names, target))
    }
    if ((target as unknown) instanceof Capability) return this.openFound(service, target)
    throw new CardumenError('option-invalid', 'The target of open() must be a name or a capability.')
  }

  /** A typed client for one object, or for the replicas that a look-up finds at the first call. */
  openFound<Ops extends Operations>(service: Service<Ops>, to: Capability | Lookup): Client<Ops> {
    return this.#calls.client(service, new RouteByCapability(this.#ports, this.clock, to))
  }

  /** The live servers of a name, as this member last saw them. */
  servers(name: string): readonly ServerEntry[] {
    return this.#names.servers(name)
  }

  onServersChanged(name: string, listener: () => void): () => void {
    return this.#names.onChanged(name, listener)
  }

  /** See `Names.onceInUse`. */
  onceInUse(feature: string, listener: () => void): void {
    this.#names.onceInUse(feature, listener)
  }

  isMarked(feature: string): boolean {
    return this.#names.isMarked(feature)
  }

  onMarkChanged(feature: string, listener: () => void): () => void {
    return this.#names.onMarkChanged(feature, listener)
  }

  names(): readonly string[] {
    return this.#names.names()
  }

  members(): readonly MemberEntry[] {
    return this.#membership.members()
  }

  /** Where others dial this member. */
  get endpoints(): readonly Endpoint[] {
    return this.#membership.endpointsOf(this.address)
  }

  /** The compatibility number of a live member's release (`base/version.ts`), as far as its row tells. */
  levelOf(member: Address): number | undefined {
    return this.#membership.levelOf(member)
  }

  roleOf(member: Address): MemberRole | undefined {
    return this.#membership.roleOf(member)
  }

  get ports(): Pick<Ports, 'located' | 'hasLeft'> {
    return this.#ports
  }

  isSilent(member: Address): boolean {
    return this.#membership.isLive(member) && this.#membership.isSilent(member)
  }

  /** Operation and server of each call that waits for an answer, as text for people. */
  callsWaiting(): readonly string[] {
    return this.#calls.waits()
  }

  /** The call on whose behalf the running code works. */
  currentTask(): object | undefined {
    return this.#scope?.current()
  }

  waits(): Waits {
    return waitsOfCalls(this.#driver.state, this.#calls, this.#dispatch)
  }

  status(): MemberStatus {
    return {
      address: this.address,
      callsInFlight: this.#calls.inFlight,
      operationsRunning: this.#dispatch.operationsRunning(),
      services: this.#dispatch.services().map((service) => service.name),
      links: this.#links.status(),
      messagesRefused: this.#messagesRefused,
      refusals: this.#refusals.counts(),
      engineTroubles: this.#membership.engineTroubles + this.#names.engineTroubles,
      rpc: this.#driver.inspect(),
      locate: this.#locate.inspect(),
    }
  }

  /**
   * Accepts no more calls, and resolves when the running ones have ended or the time is up. This member's own calls
   * continue until it closes.
   * @throws CardumenError `option-invalid` at once, before anything starts to close.
   */
  drain(options: CloseOptions = {}): Promise<void> {
    this.#closingTime ??= new ClosingTime(this.clock, options)
    this.#closingTime.shorten(options)
    this.#dispatch.excuseCaller()
    // Replies to this member's own calls arrive one turn later.
    this.#drained ??= this.#hosting
      .drain(this.#closingTime)
      .then(() => new Promise((resolve) => this.clock.soon(resolve)))
    return this.#drained
  }

  /** Waits for a last step of this member's close, for at most `timeoutMsMax` and at most the timeout of that close. */
  async awaitWhileClosing(work: Promise<unknown>, timeoutMsMax: number): Promise<void> {
    await this.#closingTime?.allowsAfterwards(work, timeoutMsMax)
  }

  /** Drains, then leaves the system: fails this member's own calls and removes its rows. The engine stays open. */
  async close(options: CloseOptions = {}): Promise<void> {
    await this.drain(options)
    const sent = this.#calls.oneWayEnded()
    if (sent !== undefined) await this.awaitWhileClosing(sent, oneWayMsMax)
    await this.#leave('left')
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The public key that a member proved when its link was established. */
  #publicKeyOf(of: Address): Uint8Array | undefined {
    return of === this.address ? this.#signer.publicKey : this.#membership.publicKeyOf(of)
  }

  #leave(how: Ending): Promise<void> {
    this.#closed ??= this.#close(how)
    return this.#closed
  }

  async #close(how: Ending): Promise<void> {
    // First fail our own calls: the engine may wait for its write lock, and no reply may reach them meanwhile.
    const endError = endErrors[how]
    this.#endError = endError
    this.background.close()
    this.#hosting.close(endError)
    this.#calls.close(endError)
    const time = this.#closingTime
    if (how === 'left') await this.#announceLeaving()
    else time?.shorten({ timeoutMs: 0 })
    this.ownership.end(endError)
    this.#leaseGuard?.end()
    // If revoking takes too long, the engine ends the lease once the process has exited.
    const revoked = this.#lease.revoke()
    if (time === undefined) await revoked.catch(() => undefined)
    else await time.allowsAfterwards(revoked, leaveAnswerMsMax)
    this.reach.close()
    this.#driver.close()
    this.#locate.close()
    this.ownership.close()
    this.#refusals.close()
    await Promise.allSettled([this.#links.close(), this.#membership.close(), this.#names.close()])
    this.#ending.resolve(how)
  }

  /**
   * Waits until every peer that could have called this member has confirmed that no call is in flight. So a call that
   * has not run goes to another server, and no reply is lost.
   */
  async #announceLeaving(): Promise<void> {
    this.#dispatch.interruptAll()
    this.#driver.call({ kind: 'depart' })
    const time = this.#closingTime
    if (time === undefined || (await time.allowsAfterwards(this.#departed.promise, bystanderAnswerMsMax))) return
    for (const peer of this.#driver.state.awaitedPeers ?? [])
      if (!this.#dispatch.clients.has(peer)) this.#dropPeer(peer)
    await time.allowsAfterwards(this.#departed.promise, leaveAnswerMsMax - bystanderAnswerMsMax)
  }

  /** Stops the member and throws the broken invariant to the process, since no caller can catch it here. */
  #onBroken(error: BrokenInvariant): void {
    void this.#leave('broken')
    this.clock.soon(() => {
      throw error
    })
  }

  #onLapsed(): void {
    this.#dispatch.disown()
    this.ownership.onLapsed()
  }

  /** Without listeners, the protocols' state machines get no hook, so tracing costs nothing. */
  #setTraceHook(): void {
    const tell = (event: TraceEvent): void => this.traces.tell({ ...event, sequence: ++this.#eventsTraced })
    const hook = this.traces.count > 0 ? tell : undefined
    this.#driver.setTraceHook(hook)
    this.#locate.setTraceHook(hook)
  }

  #onMessage(
    from: Address,
    kind: number,
    time: number,
    bytes: Uint8Array,
    start: number,
    end: number,
    extensions?: Uint8Array,
  ): void {
    if (this.#driver.onMessage(from, kind, bytes, start, end, time, extensions)) return
    if (this.#locate.onMessage(from, kind, bytes, start, end, time)) return
    if (kind === groupFrameKind && this.groupFrames.onFrame(from, bytes.subarray(start, end))) return
    this.#messagesRefused++
    this.#refusals.onRefused(from, 'frame')
  }

  #onOutcome(outcome: Outcome): void {
    switch (outcome.kind) {
      case 'completed':
      case 'failed':
      case 'item':
        return this.#calls.onOutcome(outcome)
      case 'deliver':
        return this.#dispatch.onDeliver(outcome)
      case 'abort':
        return this.#dispatch.onAbort(outcome)
      case 'pull':
        return this.#dispatch.onPull(outcome)
      case 'departed':
        return this.#departed.resolve()
      case 'silent':
      case 'heard':
        // Between hosts the heartbeats decide. They are quicker, and do not wait behind a large message.
        if (!this.#links.hasHeartbeats(outcome.peer)) this.#setSilent(outcome.peer, outcome.kind === 'silent')
        else if (outcome.kind === 'heard' && !this.#calls.holdsFor(outcome.peer)) this.#onHeard(outcome.peer)
    }
  }

  #onSilent(peer: Address, reason: CardumenError): void {
    if (!this.#membership.isSilent(peer)) this.#setSilent(peer, true)
    this.#calls.onSilent(peer, reason)
  }

  #onHeard(peer: Address): void {
    if (this.#membership.isSilent(peer)) this.#setSilent(peer, false)
    this.#calls.onSilenceEnded(peer)
  }

  #setSilent(peer: Address, isSilent: boolean): void {
    this.#membership.setSilent(peer, isSilent)
    this.silence.tell(peer)
  }

  #onJoined(entry: MemberEntry): void {
    this.#locate.call({ kind: 'joined', address: entry.address })
    this.reach.onJoined()
    this.joined.tell(entry)
  }

  #onLeft(entry: MemberEntry): void {
    if (entry.address === this.address) return this.#onOwnRowGone()
    if (this.#driver.state.leaving.has(entry.address)) this.leftGracefully.tell(entry.address)
    this.#dropPeer(entry.address)
    this.left.tell(entry)
  }

  /** A remote engine may report a lease that another process has revoked only at the next renewal. */
  #onOwnRowGone(): void {
    if (this.engine.isRemote === true) void this.#leave('expelled')
  }

  /** Drops all state of a dead peer: calls to it fail, and its own requests are discarded. */
  #dropPeer(peer: Address): void {
    this.#names.forgetMember(peer)
    this.#ports.forgetMember(peer)
    this.#locate.call({ kind: 'parted', peer })
    this.#driver.call({ kind: 'parted', peer })
    this.#dispatch.forget(peer)
    this.#links.forget(peer)
    this.#refusals.forget(peer)
    this.#membership.setSilent(peer, false)
    this.#calls.onSilenceEnded(peer)
  }

  /** A broken link does not prove death, but the engine checks at once. Calls in flight ask again over a new link. */
  #onDown(peer: Address): void {
    this.#suspect(peer)
    if (this.#calls.hasCallsTo(peer)) this.#links.connect(peer)
  }

  #suspect(peer: Address): void {
    const lease = this.#membership.leaseOf(peer)
    if (lease !== undefined) this.engine.suspect(lease)
  }

  async #onUnreachable(peer: Address, error: CardumenError, everUp: boolean): Promise<void> {
    if (!(await this.isMember(peer))) return this.#dropPeer(peer)
    this.#suspect(peer)
    // If the peer was never reached or has refused the connection, that is likely to last, so calls that were not sent
    // yet fail soon. Calls that may have arrived keep waiting for their result.
    if (!everUp || error.code !== 'unreachable') this.#calls.onUnreachable(peer)
    if (!everUp) this.#driver.call({ kind: 'unreachable', peer })
  }

  /** Also asks the engine, since a recent member may not be in memory yet. If the engine fails, assumes membership. */
  async isMember(peer: Address): Promise<boolean> {
    if (this.#membership.isLive(peer)) return true
    try {
      return (await this.#membership.identify(peer)) !== undefined
    } catch (error) {
      if (!isCardumenError(error)) throw error
      return true
    }
  }
}
