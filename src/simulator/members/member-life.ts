/**
 * One life of one member: a virtual process with its virtual platform, the member that joins on it, and its program.
 *
 * This class also does the work of a supervisor. It retries joining until that succeeds, because the name stays taken
 * until the engine has noticed the end of the previous life. If the membership ends although the program did not leave
 * (the lease expired or the engine failed), it reports the life as lost, and the world starts a new one.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { Member, type MemberPlatform } from '../../kernel/member.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Disk } from '../../platform/disk.ts'
import type { Engine } from '../../platform/engine.ts'
import type { Processes } from '../../platform/processes.ts'
import type { Workers } from '../../platform/workers.ts'
import { System } from '../../services/system.ts'
import type { VirtualProcess } from './virtual-process.ts'
import type { Life, MemberProgram } from './world.ts'

export interface LifeParts {
  readonly number: number
  readonly process: VirtualProcess
  readonly clock: Clock
  readonly disk: Disk
  /** Returns a new engine client for each attempt to join, as a restarted process would have. */
  connectEngine(): Engine
  readonly edges: Omit<MemberPlatform, 'engine'>
  readonly workers: Workers
  readonly processes: Processes
}

export interface LifeEvents {
  /** The member has joined; its program has not started yet. */
  onJoined(system: System): void
  onReady(): void
  /** The membership ended, but not because the program left. */
  onLost(why: string): void
  onProgramFailed(error: unknown): void
}

export type LifeState = 'starting' | 'ready' | 'left' | 'over'

const joinAgainMs = 200
/** The number of pending calls listed when a stuck member is described. */
const callsShownMax = 5
const threadsOfMember = 2
const freeMegabytes = 4_096

export class MemberLife {
  readonly name: string
  readonly number: number
  readonly process: VirtualProcess
  /** What the member's program sees of this life. */
  readonly shown: Life
  readonly #parts: LifeParts
  readonly #events: LifeEvents
  readonly #program: MemberProgram | undefined
  /** Reject the operations that are still running when the life ends. */
  readonly #waiting = new Set<(error: CardumenError) => void>()
  #system: System | undefined
  #state: LifeState = 'starting'
  #lastRefusal: string | undefined

  constructor(parts: LifeParts, program: MemberProgram | undefined, events: LifeEvents) {
    this.name = parts.process.name
    this.number = parts.number
    this.process = parts.process
    this.shown = { name: this.name, number: this.number, disk: parts.disk }
    this.#parts = parts
    this.#program = program
    this.#events = events
    parts.process.onEnded(() => this.#onEnded())
    parts.process.post(parts.process.timeline.nowMs, () => {
      this.#run().catch((error: unknown) => events.onProgramFailed(error))
    })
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
    const calls = this.#system.member.callsWaiting()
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

  async #run(): Promise<void> {
    const system = await this.#join()
    this.#system = system
    void system.ended.then((how) => this.#onMembershipEnded(how))
    this.#events.onJoined(system)
    try {
      await this.#program?.(system, this.shown)
      if (this.#state !== 'starting') return
      this.#state = 'ready'
      this.#events.onReady()
    } catch (error) {
      this.#events.onProgramFailed(error)
    }
  }

  async #join(): Promise<System> {
    for (;;) {
      try {
        const { edges, workers, processes, process } = this.#parts
        const engine = this.#parts.connectEngine()
        const member = await Member.join({ ...edges, engine }, { name: this.name }).catch(async (error: unknown) => {
          await engine.close()
          throw error
        })
        return await System.start(member, {
          stateFolder: `simulated:${this.name}`,
          workers,
          processes,
          threadsDefault: threadsOfMember,
          freeMegabytes: () => freeMegabytes,
          processStatus: () => ({
            pid: edges.process.pid,
            residentBytes: 0,
            cpuMs: 0,
            nodeVersion: 'simulated',
            upMs: process.timeline.nowMs,
          }),
          warn: (text) => this.#events.onProgramFailed(new CardumenError('engine-failed', text)),
        })
      } catch (error) {
        if (!isCardumenError(error)) throw error
        this.#lastRefusal = error.code
      }
      await new Promise<void>((resolve) => this.#parts.clock.after(joinAgainMs, resolve))
    }
  }

  #onMembershipEnded(how: string): void {
    if (this.#state === 'over') return
    this.#state = 'left'
    if (how !== 'left') this.#events.onLost(how)
  }

  #onEnded(): void {
    this.#state = 'over'
    const error = new CardumenError('member-died', `${this.name} died during the operation.`, { executed: 'unknown' })
    for (const onEnd of [...this.#waiting]) onEnd(error)
    this.#waiting.clear()
  }
}
