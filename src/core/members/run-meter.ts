/**
 * Collects the metrics of the durable runs that one process executes, for its status report and for monitoring systems.
 *
 * The worker calls it when a step or a run ends. For each function, it counts the runs by their outcome and keeps
 * histograms of the durations of runs and steps. For each queue, it adds up the finished jobs and their running time.
 * It can also list the steps that are running now, beside their usual duration. All of this is in memory only.
 */
import { BoundedMap, evictOldest } from '../../base/bounded-map.ts'
import { GarbageFreeSet } from '../../base/garbage-free-set.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import { detachedWork } from '../../platform/processes.ts'
import type { RunningBody } from '../../platform/running-job.ts'
import { workModuleOf } from '../../platform/work-modules.ts'

/** The upper bounds of the histograms' buckets: 5 ms to a day. One more bucket has the rest. */
export const durationBoundsMs: readonly number[] = [
  5, 25, 100, 250, 1_000, 2_500, 10_000, 30_000, 60_000, 300_000, 1_800_000, 7_200_000, 86_400_000,
]
export const endStates = ['done', 'failed', 'cancelled'] as const
/** A member meters this many functions by name. Any further functions are counted together as `otherFunctions`. */
export const functionsMeteredMax = 64
export const otherFunctions = '(other)'
export const meteredNameLengthMax = 100
const queuesMeteredMax = 256
const numbers = /\d+/g
const stepKindsMax = 1_024
const executionsAskedMax = 256
const failingRunsMax = 64
/** A run counts as failing after this many failures in a row. Fewer are normal for a run with attempts. */
export const failuresMin = 3
/** `runningSteps` leaves out the executions that began less than this long ago. */
const askedAfterMs = 1_000
const answerMsMax = 250

type EndState = (typeof endStates)[number]

export interface Durations {
  /** By bucket of `durationBoundsMs`. */
  readonly counts: readonly number[]
  readonly sumMs: number
}

export interface FunctionCounts extends Readonly<Record<EndState, number>> {
  readonly name: string
  /** From the start of a run to its end, with all waits. */
  readonly runs: Durations
  /** The attempts of step bodies. */
  readonly steps: Durations
}

export interface QueueWork {
  readonly id: string
  /** Jobs that have ended. */
  readonly served: number
  /** The time for which its jobs have run here, summed over all jobs and attempts. */
  readonly busyMs: number
}

export interface RunCounts {
  readonly functions: readonly FunctionCounts[]
  readonly queues: readonly QueueWork[]
}

/** What the meter needs of a run's row. */
interface MeteredRun {
  readonly module?: string
  readonly functionName: string
  readonly startedAtMs: number
  readonly hasSteps?: true | undefined
  readonly attemptTimeoutMs?: number | undefined
  readonly job?: { readonly queue: string } | undefined
}

/** A job without steps counts as one step with an empty name. */
export interface RunningStep extends RunningBody {
  readonly key: string
  readonly functionName: string
  /** The mean time of the steps of its kind that have succeeded on this member, if any has. */
  readonly usualMs: number | undefined
}

interface Executed {
  readonly execution: { runningBodies?(): Promise<readonly RunningBody[]> }
  readonly run: { readonly key: string; readonly row: MeteredRun }
  readonly beganMs: number
}

interface Histogram {
  readonly counts: number[]
  sumMs: number
}

type Counters = Record<EndState, number> & { readonly name: string } & Record<'runs' | 'steps', Histogram>

export class RunMeter {
  /** Gets every duration, for a monitoring system that keeps histograms of its own. */
  onDuration: ((of: 'runs' | 'steps', functionName: string, tookMs: number) => void) | undefined
  /** The executions in progress, oldest first. */
  readonly executions = new GarbageFreeSet<Executed>()
  /**
   * The keys of the latest runs that have failed here repeatedly. They are noted here because no index of the database
   * can tell a run that waits for a retry from one that merely sleeps.
   */
  readonly failingKeys = new Set<string>()
  readonly #stepKinds = new BoundedMap<string, { count: number; sumMs: number }>(stepKindsMax)
  readonly #functions = new Map<string, Counters>()
  readonly #queues = new BoundedMap<string, { served: number; busyMs: number }>(queuesMeteredMax)

  /** Call this when the end is committed. @param count - the jobs of a segment, which all get the same duration. */
  onEnded(run: MeteredRun, end: { readonly kind: EndState; readonly atMs: number }, count = 1): void {
    const counters = this.#countersOf(run.functionName)
    counters[end.kind] += count
    this.#time(counters, 'runs', end.atMs - run.startedAtMs, count)
    if (run.job !== undefined) this.#workOf(run.job.queue).served += count
  }

  onStep(run: MeteredRun, tookMs: number): void {
    this.#time(this.#countersOf(run.functionName), 'steps', tookMs, 1)
  }

  onAttemptFailed(key: string, failures = 0): void {
    if (failures < failuresMin) return
    this.failingKeys.delete(key)
    evictOldest(this.failingKeys.add(key), failingRunsMax)
  }

  onStepDone({ functionName }: MeteredRun, name: string, tookMs: number): void {
    const kind = stepKindOf(functionName, name)
    const times = this.#stepKinds.get(kind) ?? { count: 0, sumMs: 0 }
    if (times.count === 0) this.#stepKinds.set(kind, times)
    times.count++
    times.sumMs += tookMs
  }

  /**
   * Lists the steps that are running now. Nothing is written or sent when a step begins, so this asks each execution,
   * which may be on another thread. Returns undefined if there is none to ask.
   */
  runningSteps(clock: Clock): Promise<RunningStep[]> | undefined {
    const steps: RunningStep[] = []
    const answers = [...this.executions]
      .filter(({ beganMs }) => clock.now() - beganMs >= askedAfterMs)
      // These steps wait for an external program to exit, so a long duration is no sign of trouble.
      .filter(({ run }) => run.row.module !== workModuleOf(detachedWork))
      .slice(0, executionsAskedMax)
      .map(async ({ execution, run, beganMs }) => {
        const { functionName, hasSteps, attemptTimeoutMs, job } = run.row
        const whole = {
          name: '',
          sinceMs: clock.wallMs() - (clock.now() - beganMs),
          hasTimeout: attemptTimeoutMs !== undefined,
        }
        const bodies = job !== undefined && hasSteps !== true ? [whole] : await execution.runningBodies?.()
        for (const body of bodies ?? []) {
          const times = this.#stepKinds.get(stepKindOf(functionName, body.name))
          steps.push({ ...body, key: run.key, functionName, usualMs: times && times.sumMs / times.count })
        }
      })
    return answers.length === 0 ? undefined : settlesWithin(clock, answerMsMax, Promise.all(answers)).then(() => steps)
  }

  /** @param queue - undefined for a run that is not a job. */
  onBusy(queue: string | undefined, busyMs: number): void {
    if (queue !== undefined) this.#workOf(queue).busyMs += busyMs
  }

  counts(): RunCounts {
    const copyOf = ({ counts, sumMs }: Histogram): Durations => ({ counts: [...counts], sumMs })
    return {
      functions: Array.from(this.#functions.values(), (counters) => ({
        ...counters,
        runs: copyOf(counters.runs),
        steps: copyOf(counters.steps),
      })),
      queues: Array.from(this.#queues, ([id, work]) => ({ id, ...work })),
    }
  }

  #time(counters: Counters, of: 'runs' | 'steps', measuredMs: number, count: number): void {
    // A run may have been started by a member whose clock is ahead.
    const tookMs = Math.max(0, measuredMs)
    const histogram = counters[of]
    let bucket = 0
    while (tookMs > (durationBoundsMs[bucket] ?? Infinity)) bucket++
    histogram.counts[bucket] = (histogram.counts[bucket] ?? 0) + count
    histogram.sumMs += tookMs * count
    if (this.onDuration !== undefined)
      for (let left = count; left > 0; left--) this.onDuration(of, counters.name, tookMs)
  }

  #countersOf(functionName: string): Counters {
    const own = functionName.slice(0, meteredNameLengthMax)
    const name = this.#functions.size < functionsMeteredMax || this.#functions.has(own) ? own : otherFunctions
    let counters = this.#functions.get(name)
    if (counters === undefined) {
      counters = { name, done: 0, failed: 0, cancelled: 0, runs: emptyHistogram(), steps: emptyHistogram() }
      this.#functions.set(name, counters)
    }
    return counters
  }

  #workOf(queue: string): { served: number; busyMs: number } {
    let work = this.#queues.get(queue)
    if (work === undefined) {
      work = { served: 0, busyMs: 0 }
      this.#queues.set(queue, work)
    }
    return work
  }
}

/**
 * The key under which a step's mean duration is kept. Names that differ only in numbers, as in a `step.map`, share one.
 */
function stepKindOf(functionName: string, name: string): string {
  return name === '' ? functionName : `${functionName} ${name.replace(numbers, '')}`
}

function emptyHistogram(): Histogram {
  return { counts: Array.from({ length: durationBoundsMs.length + 1 }, () => 0), sumMs: 0 }
}
