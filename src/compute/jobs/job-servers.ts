/**
 * The members that offer to run functions and programs, as one caller sees them, and the choice of the best one for a
 * call.
 *
 * The choice follows Amoeba's rule: suitability is free memory, doubled if the module is already loaded, divided by the
 * load. Among members close to the best, one is drawn at random, so that many callers do not all choose the same. A
 * member to which a message is about to be sent in this turn anyway is preferred, since a second message costs more
 * than a small job. Distance does not count: jobs are there to use the cores of all hosts.
 *
 * Knowing a member's load takes no extra messages: every answer reports it, and the caller adds what it has sent since.
 * A member that has not yet reported its capacity ranks after those that have, and a silent one ranks last. Idempotent
 * work that is already waiting for a silent member also moves on once another member can do it.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, type MemberId, memberOf } from '../../base/identifiers.ts'
import type { Random } from '../../base/random.ts'
import { Run } from '../interface.ts'
import { runName } from '../../work/model/module-code.ts'
import { JobChannel, type ReportedLoad, type RunService } from './job-channel.ts'

/** More free memory than this does not make a member more suitable. */
export const memoryMegabytesUseful = 4_096
/** Share of the best suitability that still counts as close to it. */
const nearBest = 0.9
/** How long to wait for a member's first load report, and between attempts to get one. */
export const loadTimeoutMs = 5_000
const modulesRememberedMax = 256

/** Reasons to avoid a member however suitable it looks, in increasing order. */
export const doubt = { none: 0, unknown: 1, silent: 2 } as const

export class JobServer {
  readonly address: Address
  readonly memberId: MemberId
  readonly run: RunService
  readonly channel: JobChannel
  /** Resolves when the member has reported its capacity, or after `loadTimeoutMs`. */
  readonly known: Promise<void>
  /** Jobs of this caller that are in progress there. */
  inFlight = 0
  threads = 1
  readonly #clock: Clock
  #isSilent: boolean
  #isAsking = false
  #isKnown = false
  #isClosed = false
  #others = 0
  #freeMegabytes = memoryMegabytesUseful
  readonly #modules = new Set<string>()

  constructor(member: Member, capability: Capability, address: Address) {
    this.#clock = member.clock
    this.address = address
    this.memberId = memberOf(address)
    this.run = member.open(Run, capability)
    this.#isSilent = member.isSilent(address)
    this.channel = new JobChannel(this.run, member.clock, (load) => this.#onLoad(load))
    this.known = new Promise((resolve) => {
      const stop = member.clock.after(loadTimeoutMs, resolve, { background: true })
      void this.#askLoad().then(resolve).finally(stop)
    })
  }

  /** Whether a message with jobs will be sent to this member at the end of this turn. */
  get isHandy(): boolean {
    return this.channel.isFilling
  }

  get doubt(): number {
    if (this.#isSilent) return doubt.silent
    return this.#isKnown ? doubt.none : doubt.unknown
  }

  /** Asks a silent member for its load, so that its return is noticed even if no job is sent there. */
  onSilenceChanged(silent: boolean): void {
    this.#isSilent = silent
    if (silent) void this.#askLoad()
  }

  noteModule(module: string): void {
    if (this.#modules.size < modulesRememberedMax) this.#modules.add(module)
  }

  /** Jobs of all callers for each thread, as far as this caller knows. */
  get load(): number {
    return (this.inFlight + this.#others) / this.threads
  }

  async readLoad(timeoutMs: number): Promise<void> {
    const load = await this.run.load(undefined, { timeoutMs })
    for (const module of load.modules) this.noteModule(module)
    this.#onLoad({ unfinished: load.unfinished, threads: load.threadsMax, freeMegabytes: load.freeMegabytes })
  }

  suitability(module: string): number {
    return (this.#freeMegabytes * (this.#modules.has(module) ? 2 : 1)) / (this.load + 1)
  }

  close(): void {
    this.#isClosed = true
  }

  /** Repeats until the member answers: a stopped member does so when it continues. */
  async #askLoad(): Promise<void> {
    if (this.#isAsking) return
    this.#isAsking = true
    while (this.#isAsking && !this.#isClosed) {
      try {
        await this.readLoad(Number.POSITIVE_INFINITY)
        this.#isAsking = false
      } catch (error) {
        if (isCardumenError(error, 'closed')) return
        // Ignored here: calls to this member will report what is wrong.
        await new Promise<void>((resolve) => this.#clock.after(loadTimeoutMs, resolve, { background: true }))
      }
    }
  }

  #onLoad({ unfinished, threads, freeMegabytes }: ReportedLoad): void {
    this.#isKnown = true
    this.#others = Math.max(0, unfinished - this.inFlight)
    this.threads = Math.max(1, threads)
    this.#freeMegabytes = Math.max(1, Math.min(freeMegabytes, memoryMegabytesUseful))
  }
}

export class JobServers {
  readonly #member: Member
  readonly #stopWatching: (() => void)[] = []
  readonly #onChange: () => void
  #sites: readonly JobServer[] = []

  /** @param onChange - called when a member comes, goes, falls silent, returns or reports its capacity. */
  constructor(member: Member, onChange: () => void) {
    this.#onChange = onChange
    this.#member = member
  }

  /**
   * Follows the members from the first use on, so that a member that never runs anything elsewhere opens no links for
   * it.
   */
  all(): readonly JobServer[] {
    if (this.#stopWatching.length === 0) {
      this.#stopWatching.push(
        this.#member.onServersChanged(runName, () => this.#refresh()),
        this.#member.silence.add((of) => this.#onSilenceChanged(of)),
      )
      this.#refresh()
    }
    return this.#sites
  }

  /** Returns undefined if there is no member, or none outside `avoided`. */
  choose(module: string, avoided?: ReadonlySet<Address>): JobServer | undefined {
    return mostSuitable(this.all(), module, this.#member.random, avoided)
  }

  find(id: string): JobServer | undefined {
    return this.all().find((site) => site.memberId === id)
  }

  close(): void {
    for (const stop of this.#stopWatching) stop()
    for (const site of this.#sites) site.close()
  }

  #refresh(): void {
    const known = new Map(this.#sites.map((site) => [site.address, site]))
    const before = this.#sites
    this.#sites = this.#member
      .servers(runName)
      .map(({ capability, address }) => known.get(address) ?? new JobServer(this.#member, capability, address))
    const remaining = new Set(this.#sites)
    for (const site of before) if (!remaining.has(site)) site.close()
    for (const site of this.#sites) if (!known.has(site.address)) void site.known.then(this.#onChange)
    this.#relieveSilent()
    this.#onChange()
  }

  #onSilenceChanged(of: Address): void {
    this.#sites.find((site) => site.address === of)?.onSilenceChanged(this.#member.isSilent(of))
    this.#relieveSilent()
    this.#onChange()
  }

  /**
   * Moves work away from silent members, but only if another member can do it. Otherwise waiting for the silent one is
   * as good as any.
   */
  #relieveSilent(): void {
    const silent = this.#sites.filter((site) => site.doubt === doubt.silent)
    if (silent.length === this.#sites.length) return
    for (const site of silent) site.channel.onSilence()
  }
}

/**
 * Chooses in one pass. A site with less doubt, or one that is much better than the best so far, starts a new draw; one
 * close to the best and equally handy joins the current draw.
 */
export function mostSuitable(
  sites: readonly JobServer[],
  module: string,
  random: Random,
  avoided: ReadonlySet<Address> | undefined,
): JobServer | undefined {
  let chosen: JobServer | undefined
  let best = 0
  let least: number = doubt.silent
  let isHandy = false
  let drawn = 0
  for (const site of sites) {
    if (avoided?.has(site.address) === true) continue
    const siteDoubt = site.doubt
    if (siteDoubt > least) continue
    if (siteDoubt < least) best = 0
    least = siteDoubt
    const suitability = site.suitability(module)
    if (suitability * nearBest > best) {
      drawn = 0
      isHandy = false
    }
    if (suitability > best) best = suitability
    if (suitability < best * nearBest || (isHandy && !site.isHandy)) continue
    if (site.isHandy && !isHandy) {
      drawn = 0
      isHandy = true
    }
    if (random.below(++drawn) === 0) chosen = site
  }
  return chosen
}
