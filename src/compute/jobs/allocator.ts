/**
 * Holds jobs back until a policy has found their member. These are the two policies with the shortest response times in
 * the lab (`docs/lab/scheduling.md`); without one, a job leaves at once for the member that looks best (`job-servers.ts`).
 *
 * - `central`: the caller keeps the queue, and gives a member no more jobs than it has threads.
 * - `bidding`: all members are asked for their load first. Jobs that wait together share one round of questions.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Random } from '../../base/random.ts'
import { lowestBidder } from '../../protocols/allocation/lowest-bid.ts'
import { doubt, type JobServer } from './job-servers.ts'

export const allocations = ['central', 'bidding'] as const
/** How the member for a job is chosen. */
export type Allocation = (typeof allocations)[number]

export interface HeldJob {
  readonly module: string
  /** Sends the job at once. Without a site, the policy has none to offer, and the job is placed as usual. */
  release(site: JobServer | undefined): void
}

const bidTimeoutMs = 500

export class Allocator {
  readonly #clock: Clock
  readonly #random: Random
  readonly #sitesFor: (module: string) => readonly JobServer[]
  /** Bounded by what the callers have in flight. */
  readonly #held = { central: new Set<HeldJob>(), bidding: new Set<HeldJob>() }
  #isAsking = false
  #isDue = false

  /** @param sitesFor - returns the members that answer and accept the module. */
  constructor(
    { clock, random }: { readonly clock: Clock; readonly random: Random },
    sitesFor: (module: string) => readonly JobServer[],
  ) {
    this.#clock = clock
    this.#random = random
    this.#sitesFor = sitesFor
  }

  /** Returns a function that withdraws the job. */
  hold(policy: Allocation, job: HeldJob): () => void {
    this.#held[policy].add(job)
    this.onChange()
    return () => this.#held[policy].delete(job)
  }

  /** Call it when a thread may have become free, or the members have changed. */
  onChange(): void {
    if (this.#isDue || this.#held.central.size + this.#held.bidding.size === 0) return
    this.#isDue = true
    this.#clock.soon(() => {
      this.#isDue = false
      this.#fillFreeThreads()
      if (!this.#isAsking) void this.#auction([...this.#held.bidding])
    })
  }

  #fillFreeThreads(): void {
    for (const job of this.#held.central) {
      const sites = this.#sitesFor(job.module)
      // A member that has never answered looks idle, but may be stopped.
      const known = sites.filter((site) => site.doubt === doubt.none)
      const free = (known.length > 0 ? known : sites).filter((site) => site.inFlight < site.threads)
      if (free.length === 0 && sites.length > 0) return
      this.#release('central', job, free)
    }
  }

  async #auction(jobs: readonly HeldJob[]): Promise<void> {
    if (jobs.length === 0) return
    this.#isAsking = true
    const asked = [...new Set(jobs.flatMap(({ module }) => this.#sitesFor(module)))]
    const answers = await Promise.allSettled(asked.map((site) => site.readLoad(bidTimeoutMs)))
    const bidders = new Set(asked.filter((_, index) => answers[index]?.status === 'fulfilled'))
    for (const job of jobs) {
      const sites = this.#sitesFor(job.module).filter((site) => bidders.has(site))
      this.#release('bidding', job, sites)
    }
    this.#isAsking = false
    this.onChange()
  }

  #release(policy: Allocation, job: HeldJob, sites: readonly JobServer[]): void {
    if (this.#held[policy].delete(job))
      job.release(lowestBidder(new Map(sites.map((site) => [site, site.load])), this.#random))
  }
}
