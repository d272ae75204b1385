/**
 * A server made of threads, as its callers see it: requests go in and answers come out, however the threads share the
 * work.
 *
 * There are three ways to share it (A. Tanenbaum, *Distributed Operating Systems*, 1995, chapter 4): a team, a
 * dispatcher and a pipeline. All are made of pools.
 */
import { holdSource } from '../../base/held-source.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { moduleUrl } from '../../os/workers/program-module.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkWaitOptions, deadlineOf, type WaitOptions } from '../waiting/wait-options.ts'
import { Pool } from './pool.ts'
import { usableThreads } from '../../os/container.ts'

/** Default for `requestsMax`. */
const requestsMaxDefault = 1_024
/** Most requests of a series that are submitted before the oldest of them is answered. */
const aheadMax = 64
/** Most stages in one pipeline. Each stage is a thread. */
const stagesMax = 64

/** The options of a team, dispatcher or pipeline. */
export interface OrganisationOptions {
  readonly name?: string
  /** Most unanswered requests. Further ones are refused with `try-again`. */
  readonly requestsMax?: number
}

/** The options of a team or dispatcher. */
export interface TeamOptions extends OrganisationOptions {
  readonly threads?: number
}

/** The function of a module that is one stage of a pipeline. */
export interface Stage {
  readonly module: URL | string
  /** Name of the module's function that performs the stage. Its result is the argument of the next stage. */
  readonly name: string
}

/** Answers one request of an organisation. */
export type Serve<Request, Answer> = (request: Request, options: WaitOptions) => Promise<Answer>

/** Threads that serve requests as a team, behind a dispatcher, or in a pipeline. */
export class Organisation<Request, Answer> implements AsyncDisposable {
  readonly #pools: readonly Pool[]
  readonly #requestsMax: number
  readonly #serve: Serve<Request, Answer>
  #requests = 0

  constructor(pools: readonly Pool[], requestsMax: number, serve: Serve<Request, Answer>) {
    this.#pools = pools
    this.#requestsMax = requestsMax
    this.#serve = serve
  }

  /**
   * Returns the answer, or throws the error of the thread that failed the request.
   * @throws CardumenError `try-again` if there are too many unanswered requests, `timed-out`, `closed`, `thread-exited`
   */
  async submit(request: Request, options: WaitOptions = {}): Promise<Answer> {
    checkWaitOptions(options)
    if (this.#requests >= this.#requestsMax)
      throw new CardumenError('try-again', `The limit of ${this.#requestsMax} unanswered requests has been reached.`)
    this.#requests++
    try {
      return await this.#serve(request, options)
    } finally {
      this.#requests--
    }
  }

  /**
   * Yields the answers in the order of the requests, and reads requests no faster than they are answered. Ends at the
   * first error.
   */
  async *answers(requests: Iterable<Request> | AsyncIterable<Request>): AsyncGenerator<Answer, void, undefined> {
    const underWay: Promise<Answer>[] = []
    const { source } = holdSource(requests, { subject: 'The source of answers', isShareable: true })
    for await (const request of source) {
      const answer = this.submit(request)
      // A caller that stops early, or at an error, does not await the later answers.
      answer.catch(() => undefined)
      underWay.push(answer)
      if (underWay.length >= Math.min(aheadMax, this.#requestsMax)) yield await (underWay.shift() as Promise<Answer>)
    }
    for (const answer of underWay) yield await answer
  }

  /** Waits for all outstanding answers, and then ends the threads. */
  async close(): Promise<void> {
    // In order, so that results of a pipeline's closing stage still find the next one open.
    for (const pool of this.#pools) await pool.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

/**
 * A team: all threads are equal, and each takes the next request from a common queue when it is free.
 *
 * No thread has to know which others are idle, and a thread that dies loses only its own request. A pool already works
 * this way.
 * @param name - the module's function that answers one request.
 * @throws CardumenError `option-invalid`
 */
export function team<Request, Answer>(
  module: URL | string,
  name: string,
  options: TeamOptions = {},
): Organisation<Request, Answer> {
  checkOptionNames('team', options, ['name', 'requestsMax', 'threads'])
  const requestsMax = requestsMaxOf(options)
  const { name: poolName = 'team', threads = usableThreads() } = options
  const pool = new Pool(module, { name: poolName, threads, queueMax: requestsMax })
  return new Organisation([pool], requestsMax, (request, wait) => pool.with(wait).run(name, request) as Promise<Answer>)
}

/**
 * A dispatcher and its workers: one thread receives every request and gives it to an idle worker.
 *
 * The workers are threads of the dispatcher, so the program's thread communicates with only one thread. Requests wait
 * at the dispatcher, never at a worker. Compared with a team, each request is passed on once more; in return, there is
 * one place that sees every request first. If the dispatcher dies, its workers and their requests die with it, and it
 * is replaced.
 * @param name - the module's function that answers one request.
 * @param options - `threads` is the number of workers; the dispatcher is an additional thread.
 * @throws CardumenError `option-invalid`
 */
export function dispatcher<Request, Answer>(
  module: URL | string,
  name: string,
  options: TeamOptions = {},
): Organisation<Request, Answer> {
  checkOptionNames('dispatcher', options, ['name', 'requestsMax', 'threads'])
  const requestsMax = requestsMaxOf(options)
  const { name: poolName = 'dispatcher', threads = usableThreads() } = options
  const url = moduleUrl(module)
  const main = siblingModule(import.meta.url, 'dispatcher-main')
  const pool = new Pool(main, { name: poolName, threads: 1, concurrency: threads, queueMax: requestsMax })
  return new Organisation([pool], requestsMax, (request, wait) => {
    // Each thread's clock starts at a different time, so the deadline is sent as an absolute time.
    const deadlineMs = performance.timeOrigin + deadlineOf(wait)
    return pool.with(wait).run('dispatch', url, name, threads, deadlineMs, request) as Promise<Answer>
  })
}

/**
 * A pipeline: each thread performs one stage of every request and passes the result to the next.
 *
 * There is one thread per stage, and each handles one request at a time. Answers therefore come in the order of the
 * requests, and a stage needs no lock for its own state. As many requests are processed at once as there are stages;
 * the slowest stage sets the pace. Results pass through the program's own thread on their way to the next stage, which
 * takes some microseconds; shared memory is not copied. If a stage's thread dies, the request that it was processing
 * fails, and the others wait for its replacement.
 * @throws CardumenError `option-invalid`
 */
export function pipeline<Request, Answer>(
  stages: readonly Stage[],
  options: OrganisationOptions = {},
): Organisation<Request, Answer> {
  checkOptionNames('pipeline', options, ['name', 'requestsMax'])
  const requestsMax = requestsMaxOf(options)
  if (stages.length < 1 || stages.length > stagesMax)
    throw new CardumenError(
      'option-invalid',
      `A pipeline must have from 1 to ${stagesMax} stages, not ${stages.length}.`,
    )
  const { name = 'pipeline' } = options
  const pools = stages.map(
    (stage) => new Pool(stage.module, { name: `${name} ${stage.name}`, threads: 1, queueMax: requestsMax }),
  )
  return new Organisation(pools, requestsMax, async (request, wait) => {
    const deadlineMs = deadlineOf(wait)
    let value: unknown = request
    for (const [index, stage] of stages.entries()) {
      const pool = pools[index] as Pool
      const leftMs = Math.max(0, deadlineMs - performance.now())
      value = await (leftMs === Infinity ? pool : pool.with({ timeoutMs: leftMs })).run(stage.name, value)
    }
    return value as Answer
  })
}

/** @throws CardumenError `option-invalid` */
function requestsMaxOf({ requestsMax = requestsMaxDefault }: OrganisationOptions): number {
  checkCount('requestsMax', requestsMax, 1, Number.MAX_SAFE_INTEGER)
  return requestsMax
}
