/**
 * Prints a warning when a run makes no progress for a reason that a person has to fix. Such a run waits without an
 * error, so a program that awaits its result would otherwise hang silently.
 *
 * It warns if no live worker has the run's code, if the code no longer fits the run, if its queue or all work is
 * paused, or if one of its child runs is stuck. The checks begin a few seconds after a caller starts to wait for a
 * result, or after this process finds that it lacks a module. They are best effort: a check that fails is not retried.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { anyOutage, unreadableCodes } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Cancel } from '../../../platform/clock.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { isWorkPaused, pauseTextOf } from '../../../core/members/work-pause.ts'
import { readWorkedOff } from '../code/worked-off.ts'
import type { KnownWorkers } from '../code/live-workers.ts'
import { storedProblemOf } from './inspect.ts'
import { holdupOf } from '../wait/stuck-children.ts'
import { hasEnded, readRun, type RunRow, unlessUnreadable } from '../state/rows.ts'

/** The delay before the first check, which gives workers that are just starting the time to register their code. */
const graceMs = 3_000
const runsPerLookMax = 16
/** An awaited run is checked repeatedly while the wait lasts, at intervals that double up to this limit. */
const lookAgainMsMax = 60_000

type QueueReader = (id: string) => Promise<{ readonly path: string; readonly isPaused: boolean } | undefined>

export class StuckWarnings {
  readonly #member: Member
  readonly #workers: KnownWorkers
  readonly #warn: (text: string) => void
  readonly #readQueue: QueueReader
  /** The runs and modules for the next check. */
  readonly #keys = new Set<string>()
  readonly #modules = new Set<string>()
  readonly #warned = new Set<string>()
  #isLookDue = false
  #followedCount = 0

  constructor(member: Member, workers: KnownWorkers, warn: (text: string) => void, readQueue: QueueReader) {
    this.#readQueue = readQueue
    this.#member = member
    this.#workers = workers
    this.#warn = warn
  }

  /** Call this when a caller begins to wait for the run's result. Call the returned function when the wait ends. */
  onAwaited(key: string): (() => void) | undefined {
    if (this.#keys.size < runsPerLookMax) this.#keys.add(key)
    this.#lookLater()
    return this.#followedCount < runsPerLookMax ? this.#followChildren(key) : undefined
  }

  /**
   * Checks the run again and again until the returned function is called. It warns if no live code fits the run
   * (`isMisfit`), if it is paused, or if a stuck child holds it up. Each stuck child is named once in a row.
   */
  #followChildren(key: string): () => void {
    const { engine, clock } = this.#member
    let cancel: Cancel | undefined
    let named: string | undefined
    const look = async (): Promise<void> => {
      const run = await readRun(engine, key)
      if (run?.row.state.kind === 'waiting' && run.row.state.isMisfit === true && cancel !== undefined)
        this.warnOnce(
          `incompatible ${run.row.module}`,
          `The run ${JSON.stringify(key)} waits. ${run.row.state.trouble}`,
        )
      if (run !== undefined && cancel !== undefined) await this.#warnIfPaused(key, run.row)
      const holdup = run && (await holdupOf(engine, run, storedProblemOf))
      if (holdup !== undefined && holdup.stuckChild !== named && cancel !== undefined)
        this.#warn(`The run ${JSON.stringify(key)} stands still. ${holdup.problem} See: cardumen work runs --stuck`)
      named = holdup?.stuckChild
    }
    const lookAfter = (ms: number): void => {
      const onDue = (): void => {
        look().catch(reportAs(engine, 'look for a stuck run', [...anyOutage, ...unreadableCodes]))
        lookAfter(Math.min(lookAgainMsMax, 2 * ms))
      }
      cancel = clock.after(ms, onDue, { background: true })
    }
    this.#followedCount++
    lookAfter(graceMs)
    return () => {
      this.#followedCount--
      cancel?.()
      cancel = undefined
    }
  }

  /** Call this when this member would take the module's runs, but has no copy of the module. */
  onMissing(module: string): void {
    this.#modules.add(module)
    this.#lookLater()
  }

  /** Warns only of the first event that has this subject. */
  warnOnce(subject: string, text: string): void {
    if (this.#warned.has(subject)) return
    this.#warned.add(subject)
    this.#warn(text)
  }

  #lookLater(): void {
    if (this.#isLookDue) return
    this.#isLookDue = true
    this.#member.clock.after(
      graceMs,
      () => void this.#look().catch(reportAs(this.#member, 'look for stuck runs', [...anyOutage, ...unreadableCodes])),
      { background: true },
    )
  }

  /**
   * Makes one check of the runs and modules collected since the last. A run that is *pinned* to one version of the code
   * is not reported for lack of workers, since a stored copy of that code may execute it.
   */
  async #look(): Promise<void> {
    const member = this.#member
    const workers = this.#workers
    const keys = [...this.#keys]
    const modules = [...this.#modules]
    this.#keys.clear()
    this.#modules.clear()
    this.#isLookDue = false
    if (member.endError !== undefined) return
    await workers.start()
    const isUntaken = (module: string): boolean => workers.candidatesOf(module).length === 0
    for (const key of keys) {
      const row = (await readRun(member.engine, key).catch(unlessUnreadable))?.row
      if (row !== undefined && !hasEnded(row.state) && row.pin === undefined && isUntaken(row.module))
        await this.#warnOf(row.module)
      if (row !== undefined) await this.#warnIfPaused(key, row)
    }
    for (const module of modules)
      if (isUntaken(module) && workers.of(module).length === 0 && (await this.#hasRuns(module)))
        await this.#warnOf(module)
  }

  async #warnIfPaused(key: string, { job, state }: RunRow): Promise<void> {
    if (state.kind !== 'ready') return
    if (isWorkPaused(this.#member))
      this.warnOnce('paused', `The run ${JSON.stringify(key)} waits. ${pauseTextOf(this.#member)}`)
    if (job === undefined) return
    const queue = await this.#readQueue(job.queue)
    if (queue?.isPaused === true)
      this.warnOnce(
        `paused ${job.queue}`,
        `The run ${JSON.stringify(key)} waits, because the queue ${queue.path} is paused. Call its resume(), or run "cardumen work queues ${queue.path} --resume".`,
      )
  }

  async #hasRuns(module: string): Promise<boolean> {
    return (
      (await this.#member.engine.runs.count({ module, states: ['ready', 'waiting', 'running'] }, ['module'], 1))
        .length > 0
    )
  }

  /**
   * Warns that the module has no worker, unless short-lived workers have recently come for it through `system.workOff`.
   */
  async #warnOf(module: string): Promise<void> {
    const { engine, clock } = this.#member
    if (this.#warned.has(module) || (await readWorkedOff(engine, module, clock.wallMs())) !== undefined) return
    const advice =
      workNameOf(module) === undefined
        ? 'Import the module with system.import, or start "cardumen up" in a project that has it.'
        : 'Serve it in some process, with system.serve.'
    if (this.#member.endError === undefined)
      this.warnOnce(
        module,
        `Runs of ${module} wait, because no live member can take them. ${advice} If it was renamed, use "cardumen work move".`,
      )
  }
}
