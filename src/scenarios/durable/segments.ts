/**
 * The scenario `segments`: jobs are added in bursts, while some of them take steps, fail or are
 * cancelled, and members and the engine fail.
 *
 * Afterwards, without faults, the director cancels a job while the workers claim its burst. No job may then run twice,
 * and the limit must hold.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { StartOptions } from '../../work/runs/client.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const queues = { '/queues/free': {}, '/queues/limited': { concurrency: 20 } } as const
const shapes = ['step', 'slow', 'failing once'] as const
const settleMs = 15_000
const finishMsMax = 120_000

type Path = keyof typeof queues
type Shape = 'plain' | 'lingering' | (typeof shapes)[number]
type Work = (label: string, shape: Shape) => Promise<string>

interface Job {
  readonly label: string
  readonly key: string
  isCancelled?: boolean
}

export const segmentsScenario = scenarioFactory(() => SegmentsRun, {
  name: 'segments',
  about: 'the jobs of a burst each keep their key, their result and their cancellation, and run once while all is well',
  members: 3,
  durationMs: 6_000,
})

class SegmentsRun extends SystemRun {
  protected override readonly runnable = {
    modules: {
      'jobs.ts': (thread: ModuleSurroundings) => ({
        work: (label: string, shape: Shape) => this.#work(thread, label, shape),
      }),
    },
  }
  readonly #jobs: Job[] = []
  /** How often each job has run, by its label. */
  readonly #executions = new Map<string, number>()
  readonly #lingering = new Set<string>()
  /** A job that is cancelled by force gives up its slot while its code still runs. */
  #victim: string | undefined
  #labels = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients = [this.#useBacklog()]
    if (world.random.below(3) === 0)
      clients.push(world.sleep(1_000).then(() => this.interruptEngine(world.names, 1_000)))
    await this.runClients({ perMember: 1, gapMsMax: 5_000 }, async () => {
      clients.push(this.#useBurst())
    })
    await world.calm()
    if (await this.#expectEnd(Promise.all(clients))) await this.#expectEnd(this.#disturbCalmly())
  }

  async #work({ clock, durableStep }: ModuleSurroundings, label: string, shape: Shape): Promise<string> {
    const count = (this.#executions.get(label) ?? 0) + 1
    this.#executions.set(label, count)
    if (shape === 'failing once' && count === 1) throw new Error('The first attempt fails.')
    if (shape === 'slow') await sleep(clock, 400, undefined)
    if (shape === 'lingering') {
      if (label !== this.#victim) this.#lingering.add(label)
      const { size } = this.#lingering
      this.world.expect(size <= queues['/queues/limited'].concurrency, 'concurrency', `${size} jobs ran together`)
      await sleep(clock, 90, undefined)
      this.#lingering.delete(label)
    }
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    return shape === 'step' ? await durableStep()('echo', () => label) : label
  }

  /** An attempt that fails may have stored its jobs, so the next has other labels. */
  async #add(path: Path, jobShapes: readonly Shape[], hasKeys: boolean, options: StartOptions = {}): Promise<Job[]> {
    const jobs = await this.insist(async (system) => {
      const { work } = system.import<{ work: Work }>('file:///simulated/jobs.ts')
      const queue = system.queue(path, queues[path])
      const labels = jobShapes.map(() => `job-${++this.#labels}`)
      const starts = labels.map(async (label, index): Promise<Job> => {
        const own = work.with({ queue, attempts: 2, ...options, ...(hasKeys && { key: label }) })
        return { label, key: (await own.start(label, jobShapes[index] as Shape)).key }
      })
      return await Promise.all(starts)
    })
    this.#jobs.push(...jobs)
    return jobs
  }

  async #useBurst(): Promise<void> {
    const { world } = this
    const jobShapes = Array.from({ length: this.pick([8, 9, 20]) }, (): Shape => 'plain')
    const odd = this.pick([undefined, undefined, ...shapes])
    if (odd !== undefined) jobShapes[world.random.below(jobShapes.length)] = odd
    const options = { group: this.pick(['a', 'b', undefined]), delayMs: this.pick([0, 0, 300]) }
    const jobs = await this.#add(
      this.pick(['/queues/free', '/queues/limited']),
      jobShapes,
      this.pick([true, false]),
      options,
    )
    if (world.random.below(3) === 0) await this.#cancel(this.pick(jobs))
    await this.#expectResults(jobs)
    this.count(odd ?? 'plain')
  }

  async #useBacklog(): Promise<void> {
    const steer = (how: 'pause' | 'resume'): Promise<void> =>
      this.insist((system) => system.queue('/queues/free')[how]())
    await steer('pause')
    const jobShapes = Array.from({ length: 20 }, (): Shape => 'plain')
    const adding = [true, false].map((hasKeys) => this.#add('/queues/free', jobShapes, hasKeys))
    const jobs = (await Promise.all(adding)).flat()
    const results = this.#expectResults(jobs.slice(0, this.pick([3, 30])))
    await this.world.sleep(1_000)
    await steer('resume')
    await Promise.all([results, this.#expectResults(jobs.slice(30))])
  }

  async #cancel(job: Job): Promise<void> {
    job.isCancelled = await this.insist(({ runs }) => runs.get(job.key).cancel({ force: true }))
    if (job.isCancelled) this.count('cancelled')
  }

  async #expectResults(jobs: readonly Job[]): Promise<void> {
    const orCode = (error: unknown): string => {
      if (isCardumenError(error, 'run-unknown')) return error.code
      if (isCardumenError(error, 'cancelled') && error.message.includes('was cancelled')) return error.code
      throw error
    }
    const results = await this.insist(({ runs }) =>
      Promise.all(jobs.map(({ key }) => runs.get(key).result().catch(orCode))),
    )
    for (const [index, { label, isCancelled }] of jobs.entries()) {
      const result = String(results[index])
      this.world.expect(
        result === (isCancelled === true ? 'cancelled' : label),
        'own-result',
        `${label} gave ${result}`,
      )
    }
  }

  async #expectEnd(work: Promise<unknown>): Promise<boolean> {
    const withinMs = finishMsMax + 2 * this.clockJumpsMs
    const hasEnded = await Promise.race([work.then(() => true), this.world.sleep(withinMs).then(() => false)])
    this.world.expect(hasEnded, 'job-kept', `${withinMs} ms after the last fault, some jobs have no result`)
    return hasEnded
  }

  async #disturbCalmly(): Promise<void> {
    const { world } = this
    // Waits out the leases whose renewals were delayed by faults. A lease that survives this wait stays alive.
    await world.sleep(settleMs)
    await world.calm()
    await this.insist((system) => system.queue('/queues/limited').pause())
    const jobShapes = Array.from({ length: 16 }, (): Shape => 'lingering')
    const adding = [true, false].map((hasKeys) => this.#add('/queues/limited', jobShapes, hasKeys))
    const jobs = (await Promise.all(adding)).flat()
    await this.#checkListing()
    await this.insist((system) => system.queue('/queues/limited').resume())
    await world.sleep(world.random.below(20))
    const victim = this.pick(jobs)
    this.#victim = victim.label
    this.#lingering.delete(victim.label)
    await this.#cancel(victim)
    await this.#expectResults(jobs)
    for (const { label } of jobs) {
      const count = this.#executions.get(label) ?? 0
      world.expect(count <= 1, 'once-while-live', `${label} ran ${count} times`)
    }
  }

  async #checkListing(): Promise<void> {
    const listed = await this.insist(async ({ runs }) => {
      const keys: string[] = []
      for await (const { key } of runs.list()) keys.push(key)
      return keys
    })
    const isOrdered = listed.every((key, index) => index === 0 || (listed[index - 1] as string) < key)
    const missing = this.#jobs.filter(({ key }) => !listed.includes(key))
    this.world.expect(
      isOrdered && missing.length === 0,
      'listed',
      `the list lacks ${missing.length} jobs, or repeats one`,
    )
  }
}
