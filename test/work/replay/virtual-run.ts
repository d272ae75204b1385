/** A durable run on a virtual thread, in a time that the test drives. */
import { seededRandom } from '../../../src/base/random.ts'
import { sleep } from '../../../src/kernel/sleep.ts'
import type { ExecutionEnd, ExecutionRequest } from '../../../src/work/model/journal.ts'
import { JobPool } from '../../../src/compute/jobs/job-pool.ts'
import { HandTime } from '../../../src/simulator/running/fixtures/hand-time.ts'
import { VirtualWorkers } from '../../../src/simulator/running/virtual-workers.ts'
import { OwnedRun } from './owned-run.ts'

/** `work` takes virtual time, and then returns `value`. */
export type Main = (work: <Value>(durationMs: number, value: Value) => Promise<Value>) => unknown

export function exportedChild(amount: number): number {
  return amount
}

export class ExportedError extends Error {}

export class VirtualRun extends OwnedRun {
  readonly time: HandTime
  /** A test may replace the code between executions. */
  main: Main
  end: ExecutionEnd | undefined

  constructor(main: Main, seed = 1) {
    const time = new HandTime(seed)
    const { clock } = time
    const exports = {
      exportedChild,
      ExportedError,
      main: () => this.main((durationMs, value) => sleep(clock, durationMs, undefined).then(() => value)),
    }
    const workers = new VirtualWorkers({ clock, random: seededRandom(seed), modules: { 'main.ts': () => exports } })
    super(
      new JobPool(workers, clock, { name: 'test', threadsMax: 1, memoryMegabytesMax: 1, idleMs: 60_000 }),
      'main.ts',
      'main',
    )
    this.time = time
    this.main = main
  }

  /** Abandons the current execution, begins another, and lets time pass. Returns its end, if it has ended. */
  executeFor(durationMs: number, options?: Partial<ExecutionRequest>): Promise<ExecutionEnd | undefined> {
    this.execution?.abandon()
    this.end = undefined
    void this.execute(options).then((end) => (this.end = end))
    return this.pass(durationMs)
  }

  async pass(durationMs: number): Promise<ExecutionEnd | undefined> {
    await this.time.pass(durationMs)
    return this.end
  }

  /** Executes it as often as it is due. */
  async finish(options?: Partial<ExecutionRequest>): Promise<ExecutionEnd | undefined> {
    let end = await this.executeFor(0, options)
    for (let passedMs = 0; end === undefined && passedMs < 2_000; passedMs += 5) end = await this.pass(5)
    if (end?.kind !== 'suspended' || end.wakeAtMs === undefined) return end
    await this.pass(Math.max(0, end.wakeAtMs - this.time.clock.wallMs()))
    return await this.finish(options)
  }
}
