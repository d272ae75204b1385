/** A simulated site without a permanent worker: a cron calls `workOff` in a new process each time. It also stages writes. */
import type { System } from '../../src/system/system.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { tolerate } from '../../src/simulator/runs/system-run.ts'
import { SimulatedSql, stagedTableOf } from '../support/simulated-sql.ts'
import type { Ledger } from './fixtures/ledger.ts'
import { SimulatedSite, workerOf } from './simulated-site.ts'
import type { OpenTransaction, Stop } from './site.ts'

/** Longer than an effect waits at its gate. */
const forMs = 300_000
/** Shorter than `settle`. */
const betweenCallsMs = 2_000

interface Cron {
  /** `calling`: a worker has served its work, and has not answered yet. */
  state: 'starting' | 'calling' | 'resting'
  isStopped: boolean
}

export class OnDemandSite extends SimulatedSite {
  static override readonly hasStaging = true
  readonly isOnDemand = true
  readonly #world: World
  readonly #crons = new Map<string, Cron>()
  #sql: SimulatedSql | undefined

  constructor(world: World, ledger: Ledger) {
    super(world, ledger)
    this.#world = world
  }

  readonly inTransaction = (act: (system: System, transaction: OpenTransaction) => Promise<unknown>) =>
    this.on(async (system) => {
      const table = stagedTableOf(system)
      const sql = (this.#sql ??= new SimulatedSql(() => system.clock.wallMs()))
      const handle = table.begin()
      table.isHeld = true
      await act(system, { handle, startFromSql: (...call) => Promise.resolve(sql.start(handle, ...call)) })
      handle.commit()
      return () => void (table.isHeld = false)
    })

  override async startWorker(release: string, deadlineMs: number): Promise<void> {
    const cron: Cron = { state: 'starting', isStopped: false }
    this.#crons.set(release, cron)
    const callAgainAndAgain = async (): Promise<void> => {
      while (!cron.isStopped) {
        cron.state = 'starting'
        await super.startWorker(release, deadlineMs)
        cron.state = 'calling'
        await this.#world.on(workerOf(release), (system) => system.workOff({ forMs })).catch(tolerate)
        if (cron.isStopped) return
        this.#world.crash(workerOf(release))
        cron.state = 'resting'
        await this.#world.sleep(betweenCallsMs)
      }
    }
    callAgainAndAgain().catch((error: unknown) => this.#world.expect(false, 'every call succeeds', String(error)))
    await this.until(() => cron.state !== 'starting', 'the first call has begun')
  }

  override async stopWorkers(release: string, how: Stop): Promise<void> {
    if (await this.#stopCron(release)) await super.stopWorkers(release, how)
    this.releases.delete(release)
  }

  /** Shortens the call that is under way, if there is one. */
  override async workOff(release: string, deadlineMs: number): Promise<void> {
    if (await this.#stopCron(release)) await super.workOff(release, deadlineMs)
    else await this.startWorker(release, deadlineMs)
  }

  /** Resolves to whether a call is still under way. */
  async #stopCron(release: string): Promise<boolean> {
    const cron = this.#crons.get(release)
    if (cron === undefined) return false
    await this.until(() => cron.state !== 'starting', 'the call has begun')
    cron.isStopped = true
    if (cron.state !== 'calling') return false
    if (this.#world.isUp(workerOf(release))) return true
    // The call has closed its system, and is about to answer.
    this.#world.crash(workerOf(release))
    return false
  }
}
