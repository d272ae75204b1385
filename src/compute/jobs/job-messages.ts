/**
 * The server's side of `call` and `callMany`: it passes jobs from incoming parcels to the pool, and results back as
 * parcels.
 *
 * Jobs are not decoded here. Each answer includes all results that are ready when it is sent, so a burst of short jobs
 * takes few messages, and a long job does not delay the others in its request.
 */
import type { Clock } from '../../platform/clock.ts'
import { type OutputKind, reportsInBurstMax } from '../../platform/running-job.ts'
import type { JobFailure } from '../../platform/workers.ts'
import { bodyBytesMax } from '../../kernel/calls/call-binding.ts'
import type { CallContext } from '../../kernel/service.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { packParcels, parcel, type Parcel, unpackParcels } from '../../base/parcels.ts'
import { jobLabel, jobsPerMessageMax, labelsPerTicket, wantedByLabel } from '../interface.ts'
import { encodeFailure, unexpectedAnswer } from '../../platform/job-replies.ts'
import type { JobPool } from './job-pool.ts'
import type { PoolJob } from './pool-thread.ts'

/** What both operations need. */
export interface JobDesk {
  readonly pool: JobPool
  readonly sent?: { poolOf(ticket: number): JobPool | undefined }
  readonly clock: Clock
  /** Returns the server's load, for the first parcel of each answer. */
  load(): Parcel
}

/** Upper bound for the headers of the load and of one job in an answer. */
const headBytesMax = 64

const noRoom: JobFailure = { code: 'try-again', executed: 'no', message: 'The job queue of this member is full.' }

function tooLarge(what: string, sizeBytes: number): JobFailure {
  const message = `The ${what} has ${sizeBytes} bytes; the limit is ${bodyBytesMax - headBytesMax}.`
  return { code: 'too-large', executed: 'yes', message }
}

/** Runs one job and returns its answer. */
export function runOne(desk: JobDesk, input: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const batch = new JobBatch(desk, input, context)
  return batch.next().then((answer) => answer.value ?? packParcels([desk.load()]))
}

/** Runs several jobs and yields answers as results become ready. */
export class JobBatch implements AsyncIterableIterator<Uint8Array> {
  readonly #desk: JobDesk
  readonly #deadline: number
  /** The caller's number for each job of the message, and at the same index the job until it is answered. */
  readonly #ids: number[] = []
  readonly #jobs: (PoolJob | undefined)[] = []
  /** The pool of each job that has a ticket. */
  readonly #pools: (JobPool | undefined)[] = []
  readonly #done: Parcel[] = []
  #unanswered: number
  #wake: (() => void) | undefined

  /** @throws CardumenError `frame-refused`, `too-large`. */
  constructor(desk: JobDesk, input: Uint8Array, context: CallContext) {
    this.#desk = desk
    this.#deadline = desk.clock.now() + context.remainingMs
    const parcels = unpackParcels(input)
    if (parcels.length > jobsPerMessageMax)
      throw new CardumenError('too-large', `A message can have at most ${jobsPerMessageMax} jobs.`)
    this.#unanswered = parcels.length
    for (const one of parcels) this.#submit(one)
    context.signal.addEventListener('abort', () => this.#giveUp())
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (this.#done.length === 0 && this.#unanswered > 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (this.#done.length === 0) return { done: true, value: undefined }
    return { done: false, value: packParcels([this.#desk.load(), ...this.#takeDone()]) }
  }

  async return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.#giveUp()
    return { done: true, value: undefined }
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  #submit({ id, label, content: request }: Parcel): void {
    const index = this.#ids.push(id) - 1
    const wanted = wantedByLabel[label % labelsPerTicket]
    const ticket = Math.floor(label / labelsPerTicket)
    const pool = ticket === 0 ? this.#desk.pool : (this.#pools[index] = this.#desk.sent?.poolOf(ticket))
    if (pool === undefined) return this.#onReply(index, jobLabel.failed, unexpectedAnswer({}).reply)
    const job = pool.submit(
      request,
      (status, reply) => this.#onReply(index, status === 'ok' ? jobLabel.done : jobLabel.failed, reply),
      wanted && { wanted, onOutput: (kind, value) => this.#onOutput(index, kind, value) },
    )
    this.#jobs[index] = job
    if (job === undefined) this.#onReply(index, jobLabel.failed, encodeFailure(noRoom))
  }

  #abandon(index: number, job: PoolJob): boolean {
    return (this.#pools[index] ?? this.#desk.pool).abandon(job)
  }

  #onOutput(index: number, kind: OutputKind, value: Uint8Array): void {
    const job = this.#jobs[index]
    if (job === undefined) return
    if (value.length + headBytesMax > bodyBytesMax) {
      this.#abandon(index, job)
      return this.#onReply(index, jobLabel.failed, encodeFailure(tooLarge(kind, value.length)))
    }
    // Reports need no credit, so for a caller that does not read, each replaces the one before.
    const isBehind = this.#done.length > reportsInBurstMax && this.#done.at(-1)?.label === jobLabel.progress
    if (kind === 'progress' && isBehind) this.#done.pop()
    this.#done.push(parcel(this.#ids[index] as number, jobLabel[kind], value))
    this.#wake?.()
  }

  /**
   * Takes as many results as fit into one message; the rest goes into the next. Output is sent one by one, so that the
   * window of the stream bounds the items that wait for their reader.
   */
  #takeDone(): readonly Parcel[] {
    const { id, label } = this.#done[0] as Parcel
    const job = label === jobLabel.item ? this.#jobs[this.#ids.indexOf(id)] : undefined
    job?.thread?.worker.grant(job.id)
    if (label === jobLabel.item || label === jobLabel.progress || label === jobLabel.found)
      return this.#done.splice(0, 1)
    let sizeBytes = 0
    const count = this.#done.findIndex(({ content }) => (sizeBytes += content.length + headBytesMax) > bodyBytesMax)
    return this.#done.splice(0, count === -1 ? this.#done.length : count)
  }

  #onReply(index: number, label: number, given: Uint8Array): void {
    const reply = given.length + headBytesMax <= bodyBytesMax ? given : encodeFailure(tooLarge('result', given.length))
    this.#jobs[index] = undefined
    this.#unanswered--
    this.#done.push(parcel(this.#ids[index] as number, reply === given ? label : jobLabel.failed, reply))
    this.#wake?.()
    this.#wake = undefined
  }

  /**
   * Answers all remaining jobs as cancelled or timed out. The caller's own member usually reports the same, unless the
   * deadline is noticed here first.
   */
  #giveUp(): void {
    const isLate = this.#desk.clock.now() >= this.#deadline
    for (const [index, job] of this.#jobs.entries()) {
      if (job === undefined) continue
      const executed = this.#abandon(index, job) ? 'no' : 'unknown'
      const message = isLate ? 'The call did not finish before its deadline.' : 'The call was cancelled.'
      this.#onReply(
        index,
        jobLabel.failed,
        encodeFailure({ code: isLate ? 'timed-out' : 'cancelled', executed, message }),
      )
    }
  }
}
