/**
 * One round of hand-outs: which worker gets each of the next jobs, and in which batch. It reads and writes nothing.
 *
 * A job needs a slot of its worker and one of its queue. A quick job may also be sent ahead, to wait for the slots of the
 * jobs before it. A batch therefore has a width: the number of the queue's slots that its jobs share.
 */
import type { Address } from '../../../base/identifiers.ts'
import { concurrencyOf, type KnownRunner, type Runners } from '../runs/client.ts'
import { jobCountAt, runnerJobsMax } from '../runs/state/queue-rows.ts'
import { jobsAheadOf, type Paces } from './paces.ts'
import type { Admission, QueueState } from './queue-state.ts'
import type { ReadyJob } from './rows.ts'
import type { Room, Session } from './sessions.ts'

/** Each job may be a condition, and etcd by default takes only about a hundred. The outcomes of these fill two commits. */
export const batchRowsMax = 84
/** A worker has several batches, so that it reads one while it executes another. */
const batchJobsMax = 480
/** The jobs of a segment weigh this much if their function is quick, since they share their rows. */
const quickJobLoad = 1 / 6

export interface PlannedBatch {
  /** It has the form `queue/ID/batch/ADDRESS/NUMBER`, but is not stored. */
  readonly name: string
  readonly runner: Address
  readonly module: string
  readonly priority: number
  readonly jobs: ReadyJob[]
  /** The rows of the slots that its jobs begin to keep. */
  readonly kept: string[]
  /** Counts each job of a segment. */
  jobCount: number
  load: number
  width: number
  /** Some of its jobs wait for a slot. */
  isAhead: boolean
  /** Its jobs have returned or are claimed, but their commits may be under way. */
  isIdle: boolean
}

export interface PlanParts {
  readonly id: string
  readonly state: QueueState
  readonly paces: Paces
  readonly runners: Runners
  /** The workers that may get jobs, the one whose turn it is first. */
  readonly workers: readonly KnownRunner[]
  readonly sessions: ReadonlyMap<Address, Session>
  /** The batches that workers have already. */
  readonly handedOut: readonly PlannedBatch[]
  nameFor(this: void, runner: Address): string
}

/** One worker, for one module. */
interface Taker {
  readonly runner: KnownRunner
  readonly concurrency: number
  readonly room: Room
  /** The batches whose jobs may still have to begin. */
  readonly batches: PlannedBatch[]
  load: number
  filling: PlannedBatch | undefined
}

export class Plan {
  readonly batches: PlannedBatch[] = []
  /** The starts that the queue's rate still allows. */
  startsLeft: number
  /** The highest priority of a job that has found no slot. */
  waitingPriority = Infinity
  readonly #parts: PlanParts
  readonly #takers = new Map<string, readonly Taker[]>()
  /** The worker that is getting jobs, and how many it has got in a row. */
  #turn: { readonly taker: Taker; jobs: number } | undefined

  constructor(parts: PlanParts, startsLeft: number) {
    this.#parts = parts
    this.startsLeft = startsLeft
  }

  readonly canRun = (module: string): boolean => this.#takersOf(module).length > 0

  /** After `wait`, the module gets no further job in this plan. */
  readonly admits = (module: string, job: ReadyJob): Admission => {
    const [takers, count] = [this.#takersOf(module), jobCountAt(job.key)]
    const isWhole = count === 1 || this.#mayStayWhole(job, takers)
    if (isWhole && takers.some((taker) => this.#fits(taker, job, count))) return 'start'
    // Room for a whole segment may come when a batch ends.
    const mayWait = isWhole && takers.some(({ batches }) => batches.length > 0)
    if (count > 1 && !mayWait && takers.some((taker) => this.#fits(taker, job, 1))) return 'unpack'
    this.waitingPriority = Math.min(this.waitingPriority, this.#parts.state.priorityOf(job))
    this.#takers.set(module, [])
    return 'wait'
  }

  /** Takes a job that was just admitted. */
  add(module: string, job: ReadyJob): void {
    const { state, paces, nameFor } = this.#parts
    const count = jobCountAt(job.key)
    const taker = this.#choose(this.#takersOf(module), job, count)
    let batch = this.#openBatchOf(taker, job)
    if (batch === undefined) {
      const { address: runner } = taker.runner
      const [name, priority] = [nameFor(runner), state.priorityOf(job)]
      batch = {
        name,
        runner,
        module,
        priority,
        jobs: [],
        kept: [],
        jobCount: 0,
        load: 0,
        width: 0,
        isAhead: false,
        isIdle: false,
      }
      taker.filling = batch
      taker.batches.push(batch)
      this.batches.push(batch)
    }
    const isBounded = taker.concurrency < Infinity
    const load =
      count > 1 && (isBounded || paces.of(job.functionName).jobsPerTurn >= batchJobsMax) ? count * quickJobLoad : count
    const width = Math.max(0, Math.min(count, state.freeSlots))
    batch.isAhead ||= count > Math.min(width, taker.room.free)
    batch.jobs.push(job)
    batch.jobCount += count
    batch.load += load
    batch.width += width
    taker.load += load
    taker.room.free = Math.max(0, taker.room.free - count)
    this.startsLeft -= count
    state.hold(batch.name, [job], batch.width)
    const kept = state.keep(job)
    if (kept !== undefined) batch.kept.push(kept)
  }

  #takersOf(module: string): readonly Taker[] {
    const { id, runners, workers, sessions, handedOut } = this.#parts
    const takerOf = (runner: KnownRunner): Taker => {
      const own = handedOut.filter((batch) => batch.runner === runner.address && batch.module === module)
      const load = own.reduce((sum, batch) => sum + batch.load, 0)
      const concurrency = concurrencyOf(runner, module, id)
      const rooms = concurrency === Infinity ? undefined : sessions.get(runner.address)?.rooms
      const room = rooms?.get(module) ?? { free: concurrency - load, state: 'guessed' }
      rooms?.set(module, room)
      return { runner, concurrency, room, batches: own.filter(({ isIdle }) => !isIdle), load, filling: undefined }
    }
    let takers = this.#takers.get(module)
    if (takers === undefined) {
      const able = new Set(runners.of(module, id).map(({ address }) => address))
      takers = workers.filter(({ address }) => able.has(address)).map(takerOf)
      this.#takers.set(module, takers)
    }
    return takers
  }

  #fits(taker: Taker, job: ReadyJob, count: number): boolean {
    const { state } = this.#parts
    const { room, batches, concurrency, load } = taker
    if (load >= runnerJobsMax) return false
    if (count > state.freeSlots) {
      const { width = 0, jobCount = 0 } = this.#openBatchOf(taker, job) ?? {}
      if (jobCount + count / 2 >= this.#jobsAhead(job, width + state.freeSlots)) return false
    }
    if (count <= room.free) return true
    // A worker whose slots are all filled from elsewhere may stay busy for long.
    if (room.free <= 0 && batches.length === 0) return false
    const priority = state.priorityOf(job)
    const before = batches.reduce((sum, batch) => sum + (batch.priority <= priority ? batch.jobCount : 0), 0)
    return before + count / 2 < this.#jobsAhead(job, concurrency)
  }

  #jobsAhead({ functionName }: ReadyJob, slots: number): number {
    const { state, paces } = this.#parts
    return state.isStrict ? 0 : jobsAheadOf(paces.of(functionName), slots)
  }

  /** Jobs that may be slow are dealt out singly, unless there are enough for every worker to get a segment. */
  #mayStayWhole(job: ReadyJob, takers: readonly Taker[]): boolean {
    const { state, paces } = this.#parts
    const [count, { jobsPerTurn, isSlow }] = [jobCountAt(job.key), paces.of(job.functionName)]
    if (count > this.startsLeft || !state.allowsWhole(job)) return false
    const slots = Math.min(
      state.limits.concurrency ?? Infinity,
      Math.max(...takers.map(({ concurrency }) => concurrency)),
    )
    if (count > slots && count / 2 >= this.#jobsAhead(job, slots)) return false
    return count <= jobsPerTurn || (!isSlow && state.hasBacklogOf(takers.length * count))
  }

  /** The worker whose turn it is. The next turn goes to the one that has most room. */
  #choose(takers: readonly Taker[], job: ReadyJob, count: number): Taker {
    const { state, paces } = this.#parts
    // The few slots of a limited queue are shared out evenly.
    const share = Math.min(
      (state.limits.concurrency ?? Infinity) / takers.length,
      paces.of(job.functionName).jobsPerTurn,
    )
    const roomOf = ({ room, load }: Taker): number => Math.min(room.free, runnerJobsMax - load) - load / runnerJobsMax
    let turn = this.#turn
    const keepsTurn = (taker: Taker): boolean =>
      taker.room.free > 0 && takers.includes(taker) && this.#fits(taker, job, count)
    if (turn === undefined || turn.jobs >= share || !keepsTurn(turn.taker)) {
      const fitting = takers.filter((taker) => this.#fits(taker, job, count))
      turn = this.#turn = {
        taker: fitting.reduce((best, each) => (roomOf(each) > roomOf(best) ? each : best)),
        jobs: 0,
      }
    }
    turn.jobs += count
    return turn.taker
  }

  #openBatchOf({ filling }: Taker, job: ReadyJob): PlannedBatch | undefined {
    if (filling?.priority !== this.#parts.state.priorityOf(job)) return undefined
    return filling.jobs.length + filling.kept.length < batchRowsMax && filling.jobCount < batchJobsMax
      ? filling
      : undefined
  }
}
