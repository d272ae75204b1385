/**
 * One life of one member: a virtual process with its virtual platform, the member that joins on it, and its program.
 *
 * This class also does the work of a supervisor. It retries joining until that succeeds, because the name stays taken
 * until the engine has noticed the end of the previous life. If the membership ends although the program did not leave
 * (the lease expired or the engine failed), it reports the life as lost, and the world starts a new one. With the option
 * `rejoin`, the system itself joins again after a lost lease, and the life goes on.
 */
import { Cron } from 'croner'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { Member, type MemberPlatform } from '../../kernel/member.ts'
import { ServiceClient } from '../../compute/keeper/client.ts'
import { collectObjects, SharedStore } from '../../core/contents/inspect.ts'
import { serveWork } from '../../work/functions/server.ts'
import { Executables } from '../../compute/programs/exec.ts'
import { FileStore } from '../../files/storage/client.ts'
import { SharedMemory } from '../../files/memory/client.ts'
import { System } from '../../system/system.ts'
import { Parts } from '../../system/parts.ts'
import type { PreloadedCode } from '../../system/system-environment.ts'
import { RunServer } from '../../compute/server.ts'
import { CallRelay } from '../../compute/user-processes/server.ts'
import { runTogether } from '../../compute/together/client.ts'
import { Groups } from '../../coordination/groups/client.ts'
import { TupleSpaces } from '../../coordination/tuples/client.ts'
import { virtualContentFiles, type VirtualFile } from '../disk/virtual-content-files.ts'
import type { Later, VirtualDisk } from '../disk/virtual-disk.ts'
import type { VirtualEngineStore } from '../engine/virtual-engine-store.ts'
import type { Layout } from '../faults/host-layout.ts'
import type { NetworkOptions } from '../faults/network-conditions.ts'
import { randomStream } from '../random-streams.ts'
import { virtualProcesses } from '../running/virtual-processes.ts'
import { VirtualWorkers } from '../running/virtual-workers.ts'
import type { Surroundings } from '../scenario.ts'
import type { Timeline } from '../time/virtual-timeline.ts'
import { VirtualCrypto, type VirtualKeys } from './virtual-crypto.ts'
import type { VirtualNetwork } from './virtual-network.ts'
import { type ProcessTimeline, VirtualClock, VirtualProcess } from './virtual-process.ts'
import type { Life, ProductScenarioOptions } from './world.ts'

const preloaded: PreloadedCode = {
  sharedStoreCode: { SharedStore, collectObjects },
  Groups,
  TupleSpaces,
  serveWork,
  Cron,
  FileStore,
  SharedMemory,
  RunServer,
  Executables,
  ServiceClient,
  CallRelay,
  runTogether,
}

export interface MemberWorldOptions
  extends Pick<
    ProductScenarioOptions,
    | 'program'
    | 'modules'
    | 'programs'
    | 'rejoin'
    | 'tags'
    | 'roles'
    | 'isDatabase'
    | 'hasStaging'
    | 'findsExecutables'
    | 'roots'
  > {
  readonly seed: number
  readonly names: readonly string[]
  readonly layout: Layout
  readonly network: NetworkOptions
  readonly surroundings: Surroundings
}

export type LifeState = 'starting' | 'ready' | 'left' | 'over'

/** Delay before a lost life is replaced by a new one. */
const restartDelayMs = 100
const joinRetryDelayMs = 200
/** The number of pending calls listed when a stuck member is described. */
const callsShownMax = 5
const threadsOfMember = 2
const freeMegabytes = 4_096

/** What a life sees of its world. */
interface LifeWorld {
  readonly options: MemberWorldOptions
  readonly timeline: Timeline
  readonly engine: VirtualEngineStore
  readonly links: VirtualNetwork
  readonly keys: VirtualKeys
  contentsOf(name: string, folder?: 'contents' | 'cache'): Map<string, VirtualFile>
  nextPid(): number
  restart(name: string): void
  trace(type: string, detail: object, of: string): void
  violated(claim: string, text: string): void
}

export class MemberLife {
  readonly name: string
  readonly number: number
  readonly process: VirtualProcess
  /** What the member's program sees of this life. */
  readonly shown: Life
  readonly #world: LifeWorld
  readonly #disk: VirtualDisk
  readonly #platform: Omit<MemberPlatform, 'engine'>
  /** Reject the operations that are still running when the life ends. */
  readonly #waiting = new Set<(error: CardumenError) => void>()
  readonly #later: Later = (delayMs, run) => this.process.post(this.process.timeline.nowMs + delayMs, run)
  #system: System | undefined
  #state: LifeState = 'starting'
  #lastRefusal: string | undefined

  constructor(world: LifeWorld, name: string, number: number, disk: VirtualDisk) {
    const { timeline, options } = world
    const purpose = `life ${number} of ${name}`
    const random = randomStream(options.seed, purpose)
    const process = new VirtualProcess(name, guardedTimeline(world, name), random)
    this.name = name
    this.number = number
    this.process = process
    this.shown = { name, number, disk: disk.forLife(this.#later) }
    this.#world = world
    this.#disk = disk
    this.#platform = {
      clock: new VirtualClock(process),
      random,
      network: world.links.forLife(process),
      crypto: new VirtualCrypto(randomStream(options.seed, `${purpose}, secrets`), world.keys),
      process: { pid: world.nextPid(), ...options.layout.locationOf(name), user: 'simulated' },
    }
    process.post(timeline.nowMs, () => void this.#run().catch((error: unknown) => this.#onProgramFailed(error)))
  }

  get system(): System | undefined {
    return this.#system
  }

  get state(): LifeState {
    return this.#state
  }

  /** Describes what the member is doing, for the report of a stuck run. */
  describe(): string {
    if (this.#system === undefined)
      return `not joined yet${this.#lastRefusal === undefined ? '' : ` (${this.#lastRefusal})`}`
    if (this.#state === 'starting') return 'its program has not become ready'
    const calls = this.#system.internals.member.callsWaiting()
    const shown = calls.slice(0, callsShownMax).map((call) => `, waits for ${call}`)
    const more = calls.length > callsShownMax ? `, and for ${calls.length - callsShownMax} more calls` : ''
    const operations = this.#waiting.size === 0 ? '' : `, operations of the simulation under way: ${this.#waiting.size}`
    return `${this.#state}${this.process.isPaused ? ', paused' : ''}${operations}${shown.join('')}${more}`
  }

  /** Runs a function on the member; rejects with `member-died` if this life ends first. */
  whileAlive<Result>(run: () => Promise<Result> | Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject)
      const settle = (): void => void this.#waiting.delete(reject)
      this.process.post(this.process.timeline.nowMs, () => {
        void Promise.resolve().then(run).then(resolve, reject).finally(settle)
      })
    })
  }

  end(how: 'process' | 'machine'): void {
    this.process.crash(how)
    this.#state = 'over'
    const error = new CardumenError('member-died', `${this.name} died during the operation.`, { executed: 'unknown' })
    for (const onEnd of [...this.#waiting]) onEnd(error)
    this.#waiting.clear()
    this.#disk.crash(how)
    this.#world.engine.clientDied(this.name, how)
    this.#world.timeline.note(`end ${this.name} ${this.number}`)
  }

  async #run(): Promise<void> {
    const system = await this.#join()
    this.#system = system
    void system.ended.then((how) => this.#onMembershipEnded(how))
    const { timeline, options } = this.#world
    const { onTrace } = options.surroundings
    if (onTrace !== undefined) {
      const traceMember = (): unknown =>
        system.internals.member.traces.add((event) => onTrace({ ...event, atMs: timeline.nowMs }))
      traceMember()
      system.memberships.rejoined.add(traceMember)
    }
    await options.program?.(system, this.shown)
    if (this.#state !== 'starting') return
    this.#state = 'ready'
    timeline.note(`ready ${this.name} ${this.number}`)
    this.#world.trace('ready', { life: this.number }, this.name)
  }

  async #join(): Promise<System> {
    const { process } = this
    const { clock, random } = this.#platform
    const { modules = {}, programs = {}, findsExecutables } = this.#world.options
    const workers = new VirtualWorkers({ clock, random, modules, system: () => this.#system as System })
    const processes = virtualProcesses(
      { clock, random, programs, nextPid: () => this.#world.nextPid() },
      findsExecutables,
    )
    const tell = (text: string): void => this.#world.trace('note', { text }, this.name)
    const rejoining =
      this.#world.options.rejoin === true
        ? { choice: true, join: () => this.#joinOnce(), tell, onLost: tell }
        : undefined
    const root = this.#world.options.roots?.[this.name]
    const given = root && { capabilities: { root: await root } }
    for (;;) {
      try {
        return await System.start(await this.#joinOnce(), {
          ...given,
          rejoining,
          stateFolder: `simulated:${this.name}`,
          Parts,
          contentFiles: virtualContentFiles(this.#world.contentsOf(this.name), this.#disk, this.#later, clock),
          cacheFiles: virtualContentFiles(this.#world.contentsOf(this.name, 'cache'), this.#disk, this.#later, clock),
          workers,
          processes,
          preloaded,
          isSimulated: true,
          threadsDefault: threadsOfMember,
          freeMegabytes: () => freeMegabytes,
          processStatus: () => ({
            pid: this.#platform.process.pid,
            residentBytes: 0,
            cpuMs: 0,
            nodeVersion: 'simulated',
            upMs: process.timeline.nowMs,
          }),
          warn: (text) => this.#onProgramFailed(new CardumenError('engine-failed', text)),
        })
      } catch (error) {
        if (!isCardumenError(error)) throw error
        this.#lastRefusal = error.code
      }
      await new Promise<void>((resolve) => clock.after(joinRetryDelayMs, resolve))
    }
  }

  /** Each attempt has a new engine client, as a restarted process would. */
  #joinOnce(): Promise<Member> {
    const { process } = this
    const engine = this.#world.engine.connect({
      name: this.name,
      clock: this.#platform.clock,
      deliver: (run) => process.post(process.timeline.nowMs, run),
      isLive: () => process.isAlive,
      isStopped: () => process.isPaused,
      monotonicNow: () => process.localMs,
    })
    const { tags, roles } = this.#world.options
    const options = { name: this.name, tags: tags?.[this.name] ?? {}, role: roles?.[this.name] }
    // Like a daemon, a member that a supervisor restarts takes roles from the start.
    const isCaller = this.#world.options.rejoin === true
    return Member.join({ ...this.#platform, engine }, { ...options, isCaller }).catch(async (error: unknown) => {
      await engine.close()
      throw error
    })
  }

  #onMembershipEnded(how: string): void {
    if (this.#state === 'over') return
    this.#state = 'left'
    if (how === 'left') return
    this.#world.trace('lost', { life: this.number, why: how }, this.name)
    this.end('process')
    this.#world.timeline.after(restartDelayMs, () => this.#world.restart(this.name))
  }

  #onProgramFailed(error: unknown): void {
    // The guards have recorded this error and report it with more detail.
    if (isCardumenError(error, 'real-world')) return
    this.#world.violated('program', `the program of ${this.name} threw: ${textOf(error)}`)
  }
}

export function textOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const code = 'code' in error && typeof error.code === 'string' ? ` (${error.code})` : ''
  return `${error.name}${code}: ${error.message}`
}

/** Runs every event of the member inside the guards, if there are any, so that they recognise simulated code. */
function guardedTimeline({ timeline, options }: LifeWorld, name: string): ProcessTimeline {
  const { guards } = options.surroundings
  if (guards === undefined) return timeline
  return {
    get nowMs() {
      return timeline.nowMs
    },
    enter: (atMs, run, isBackground) => timeline.enter(atMs, () => guards.run(name, run), isBackground),
    cancel: (entry) => timeline.cancel(entry),
  }
}
