/**
 * The scenario `neighbours`: healthy jobs share threads and members with jobs that end or block them.
 *
 * Under faults, a healthy job may be repeated for many reasons, and is only required to finish. Afterwards the director
 * lets one kind of bad job loose, and also counts how often the healthy ones begin.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { StartOptions } from '../../work/runs/client.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

export const faults = ['exits', 'loops', 'computes', 'kills its member', 'fails to load'] as const
const retryDelayMs = 300
const settleMs = 15_000
const healthyMs = 25_000
const finishMsMax = 300_000
/** Once beside the culprit, once among the suspects, and once alone. */
const beginningsMax = 3

interface Job {
  readonly key: string
  readonly kind: 'healthy' | (typeof faults)[number]
  readonly durationMs: number
  readonly hasSteps: boolean
  readonly once?: boolean
}

export const neighboursScenario = scenarioFactory(() => NeighboursRun, {
  name: 'neighbours',
  about: 'a job that ends or blocks its thread or member, or fails to load, stops no other',
  members: 2,
  durationMs: 4_000,
})

class NeighboursRun extends SystemRun {
  protected override readonly runnable = {
    modules: {
      'jobs.ts': (thread: ModuleSurroundings) => ({
        work: (job: Job) => this.#work(thread, job),
        pay: (job: Job) => this.#work(thread, job),
      }),
      'flaky.ts': () => {
        if (this.world.nowMs < this.#loadsFromMs) throw new Error('The database is away.')
        return { work: ({ key }: Job) => key }
      },
    },
  }
  readonly #beginnings = new Map<string, number>()
  readonly #open = new Set<string>()
  #loadsFromMs = 0
  #jobs = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<void>[] = []
    await this.runClients({ perMember: 1, gapMsMax: 2_000 }, async () => {
      clients.push(this.#use(this.#drawJob(this.pick(['healthy', 'healthy', 'exits']), this.pick([10, 500]))))
    })
    await world.calm()
    if (!(await this.#expectEnd(clients))) return
    // Leases that faults have weakened end now or never.
    await world.sleep(settleMs)
    await world.calm()
    await this.#letLoose(this.pick(faults))
  }

  async #letLoose(kind: (typeof faults)[number]): Promise<void> {
    const { world } = this
    const healthy = Array.from({ length: this.pick([3, 12]) }, () => this.#drawJob('healthy', healthyMs))
    if (kind !== 'kills its member')
      healthy.push({ ...this.#drawJob('healthy', 2 * healthyMs), hasSteps: true, once: true })
    const clients = healthy.map((job) => this.#use(job))
    await world.sleep(1_000)
    this.#loadsFromMs = world.nowMs + 20_000
    const count = kind === 'kills its member' ? 1 : 3
    const culprits = Array.from({ length: count }, () => this.#drawJob(kind, kind === 'computes' ? 12_000 : 20))
    // The last is a run of the function that has the `once` step.
    if (count > 1 && kind !== 'fails to load') culprits.push({ ...(culprits.pop() as Job), hasSteps: true, once: true })
    for (const job of culprits) {
      clients.push(kind === 'loops' ? this.#start(job) : this.#use(job))
      await world.sleep(500)
    }
    if (!(await this.#expectEnd(clients))) return
    this.count(kind)
    if (kind === 'kills its member') return
    for (const { key } of healthy) {
      const times = this.#beginnings.get(key) ?? 0
      const isSpared = times <= (kind === 'fails to load' ? 1 : beginningsMax)
      world.expect(isSpared, 'few-repeats', `${key} began ${times} times beside a job that ${kind}`)
    }
  }

  #work(thread: ModuleSurroundings, { key, kind, durationMs, hasSteps, once = false }: Job): Promise<string> {
    const { clock, computer, durableStep } = thread
    assert(computer !== undefined && durableStep !== undefined, 'the thread belongs to a simulated member')
    const compute = computer()
    const body = async (): Promise<string> => {
      this.#beginnings.set(key, (this.#beginnings.get(key) ?? 0) + 1)
      if (kind === 'computes' || kind === 'loops') await compute(kind === 'loops' ? Infinity : durationMs)
      else await sleep(clock, durationMs, undefined)
      if (kind === 'exits') thread.exit(1)
      if (kind === 'kills its member') await this.#kill(/^m\d+/.exec(thread.name)?.[0] ?? '')
      return key
    }
    return hasSteps ? durableStep()('body', body, { once }) : body()
  }

  async #kill(member: string): Promise<void> {
    const { world } = this
    await world.sleep(0)
    if (!world.isUp(member)) return
    world.crash(member, 'process')
    await world.sleep(retryDelayMs)
    await world.restart(member)
  }

  #drawJob(kind: Job['kind'], durationMs: number): Job {
    return { key: `job-${++this.#jobs}`, kind, durationMs, hasSteps: this.pick([false, true]) }
  }

  async #start(job: Job): Promise<void> {
    const module = `file:///simulated/${job.kind === 'fails to load' ? 'flaky' : 'jobs'}.ts`
    const name = job.once === true ? 'pay' : 'work'
    const options: StartOptions = { key: job.key, attempts: 2, ...this.pick([{}, { queue: '/queues/all' }]) }
    await this.#insist((system) =>
      system.import<Record<typeof name, (job: Job) => string>>(module)[name].with(options).start(job),
    )
  }

  async #use(job: Job): Promise<void> {
    const { key, kind } = job
    this.#open.add(key)
    await this.#start(job)
    const outcome = await this.#insist(({ runs }) =>
      runs
        .get<string>(key)
        .result()
        .catch((error: unknown) => {
          if (isCardumenError(error, 'run-stopped') || isCardumenError(error, 'handler-failed')) return error.message
          throw error
        }),
    )
    this.#open.delete(key)
    const isCulprit = kind === 'exits' || kind === 'kills its member'
    this.world.expect(isCulprit || outcome === key, 'healthy-finishes', `${key} (${kind}) ended with: ${outcome}`)
  }

  /** Repeats an operation on one member after another. `#expectEnd` sets the limit. */
  async #insist<Result>(operate: (system: System) => Promise<Result>): Promise<Result> {
    const { world } = this
    for (;;) {
      const name = this.pick(world.names)
      try {
        if (world.isUp(name)) return await world.on(name, operate)
      } catch (error) {
        tolerate(error)
      }
      await world.sleep(retryDelayMs)
    }
  }

  async #expectEnd(clients: readonly Promise<void>[]): Promise<boolean> {
    const { world } = this
    // A job may be postponed several times by the wall clock.
    const withinMs = finishMsMax + 10 * this.clockJumpsMs
    const hasEnded = (await Promise.race([Promise.all(clients), world.sleep(withinMs)])) !== undefined
    world.expect(hasEnded, 'not-frozen', `after ${withinMs} ms, these have no outcome: ${[...this.#open].join(', ')}`)
    return hasEnded
  }
}
