/**
 * The scenario `queues`: jobs are added, delayed and retried, and their queue is paused, while members and the engine fail.
 *
 * A member that has lost a job may still be executing it. So under faults, the limits are judged only on the executions
 * that gave a job its result. Afterwards the director replaces a busy worker or stops the engine, and judges every execution.
 *
 * A third queue has `keepSlot`. Its jobs count from the first time that they began to the first time that they ended.
 */
import { assert } from '../../base/assert.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { StartOptions } from '../../work/runs/client.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { scenarioFactory, persistently, SystemRun } from '../../simulator/runs/system-run.ts'

const queues = {
  '/queues/limited': { concurrency: 3, perGroup: 1 },
  '/queues/rated': { rate: { calls: 2, perMs: 20_000 } },
} as const
const keeping = { path: '/queues/keeping', concurrency: 2, perGroup: 1 } as const
const shapes = ['plain', 'steps', 'failing once'] as const
export const losses = ['process', 'machine', 'close', 'pause', 'outage'] as const
const outageMs = 120_000
const settleMs = 15_000
const finishMsMax = 120_000
/** The longest time between a claim and the beginning of its job, when nothing fails. */
const latencyMsMax = 2_000

interface Job {
  readonly key: string
  readonly path: keyof typeof queues
  readonly group: string | undefined
  readonly shape: (typeof shapes)[number]
  readonly durationMs: number
}

interface Execution extends Job {
  readonly member: string
  readonly fromMs: number
  untilMs: number
}

/** Returns the number of its execution. */
type Work = (job: Job) => Promise<number>

/** Sleeps, or calls a child in its own queue that does. */
type Linger = (key: string, group: string | undefined, role: 'sleeper' | 'parent' | 'child') => Promise<void>

export const queuesScenario = scenarioFactory(() => QueuesRun, {
  name: 'queues',
  about: 'no acknowledged job is lost, limits hold across workers, and no job of a live member runs again',
  members: 3,
  durationMs: 12_000,
})

class QueuesRun extends SystemRun {
  protected override readonly runnable = {
    modules: {
      'jobs.ts': (thread: ModuleSurroundings) => ({
        work: (job: Job) => this.#work(thread, job),
        linger: this.#lingerOn(thread),
      }),
    },
  }
  readonly #executions: Execution[] = []
  readonly #decisive: Execution[] = []
  readonly #open = new Set<string>()
  /** The jobs of the keeping queue that have begun. */
  readonly #lingering = new Map<string, { readonly group: string | undefined; readonly hasEnded: boolean }>()
  #jobs = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<void>[] = []
    if (world.random.below(3) === 0)
      clients.push(world.sleep(3_000).then(() => this.interruptEngine(world.names, 2_000)))
    for (let count = 0; count < 5; count++) clients.push(this.#useKeeping())
    await this.runClients({ perMember: 1, gapMsMax: 3_000 }, async () => {
      if (world.random.below(10) === 0) clients.push(this.#pauseAWhile())
      for (let count = this.pick([1, 1, 5]); count > 0; count--)
        clients.push(this.#use(this.#drawJob(), { priority: this.pick([0, 1, 1]), delayMs: this.pick([0, 0, 700]) }))
    })
    await world.calm()
    if (await this.#expectEnd(clients)) await this.#disturb()
    this.#checkSlots()
  }

  async #work({ clock, name, durableStep }: ModuleSurroundings, job: Job): Promise<number> {
    const body = async (): Promise<number> => {
      const isFirst = this.#executions.every(({ key }) => key !== job.key)
      const execution = { ...job, member: /^m\d+/.exec(name)?.[0] ?? name, fromMs: this.world.nowMs, untilMs: Infinity }
      const index = this.#executions.push(execution) - 1
      await sleep(clock, job.durationMs, undefined)
      execution.untilMs = this.world.nowMs
      if (isFirst && job.shape === 'failing once') throw new Error('The first attempt fails.')
      return index
    }
    if (job.shape !== 'steps') return await body()
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    const step = durableStep()
    await step.sleep('nap', 1_500)
    return await step('body', body)
  }

  #lingerOn({ durableStep }: ModuleSurroundings): Linger {
    const linger: Linger = async (key, group, role) => {
      assert(durableStep !== undefined, 'the thread belongs to a simulated member')
      const step = durableStep()
      if (role === 'child') return await step.sleep('nap', 3_000)
      await step('begin', () => this.#onLingering(key, group))
      if (role === 'sleeper') await step.sleep('nap', 6_000)
      else await step.with({ queue: keeping.path, group }).call('child', linger, key, group, 'child')
      await step('end', () => void this.#lingering.set(key, { group, hasEnded: true }))
    }
    return linger
  }

  #onLingering(key: string, group: string | undefined): void {
    if (this.#lingering.has(key)) return
    const open = [...this.#lingering].filter(([, { hasEnded }]) => !hasEnded)
    const ofGroup = open.filter(([, each]) => group !== undefined && each.group === group)
    this.world.expect(
      open.length < keeping.concurrency && ofGroup.length < keeping.perGroup,
      'kept-slot',
      `${key} began before the end of ${open.map(([other]) => other).join(', ')}`,
    )
    this.#lingering.set(key, { group, hasEnded: false })
  }

  async #useKeeping(): Promise<void> {
    const { key, group } = this.#drawJob()
    const role = this.pick(['sleeper', 'parent'] as const)
    const { path, ...limits } = keeping
    this.#open.add(key)
    await this.insist((system) => {
      const { linger } = system.import<{ linger: Linger }>('file:///simulated/jobs.ts')
      const queue = system.queue(path, { ...limits, keepSlot: true })
      return linger.with({ queue, key, group }).start(key, group, role)
    })
    await this.insist(({ runs }) => runs.get(key).result())
    this.#open.delete(key)
    this.count(role)
  }

  #drawJob(given: Partial<Job> = {}): Job {
    return {
      key: `job-${++this.#jobs}`,
      path: '/queues/limited',
      group: this.pick(['a', 'a', 'b', undefined, undefined]),
      shape: this.pick(shapes),
      durationMs: this.pick([1, 90, 90, 800]),
      ...given,
    }
  }

  async #use(job: Job, options: StartOptions = {}): Promise<void> {
    const { key, group, path } = job
    this.#open.add(key)
    await this.insist((system) => {
      const { work } = system.import<{ work: Work }>('file:///simulated/jobs.ts')
      return work.with({ queue: system.queue(path, queues[path]), key, group, attempts: 2, ...options }).start(job)
    })
    const execution = this.#executions[await this.insist(({ runs }) => runs.get<number>(key).result())]
    this.world.expect(execution?.key === key, 'own-result', `${key} got the result of ${execution?.key}`)
    if (execution !== undefined) this.#decisive.push(execution)
    this.#open.delete(key)
    this.count(job.shape)
  }

  async #pauseAWhile(): Promise<void> {
    await this.#steer('pause')
    await this.world.sleep(this.world.random.below(1_000))
    await this.#steer('resume')
  }

  #steer(how: 'pause' | 'resume'): Promise<void> {
    return this.insist((system) => system.queue('/queues/limited')[how]())
  }

  async #expectEnd(clients: readonly Promise<void>[]): Promise<boolean> {
    const { world } = this
    // A job has up to two waits by the wall clock.
    const withinMs = finishMsMax + 2 * this.clockJumpsMs
    const hasEnded = (await Promise.race([Promise.all(clients), world.sleep(withinMs)])) !== undefined
    world.expect(
      hasEnded,
      'job-kept',
      `${withinMs} ms after the last fault, these have no result: ${[...this.#open].join(', ')}`,
    )
    return hasEnded
  }

  async #disturb(): Promise<void> {
    const { world } = this
    if (world.names.length < 2) return
    // Waits out the leases whose renewals were delayed by faults. A lease that survives this wait stays alive.
    await world.sleep(settleMs)
    await world.calm()
    await this.#steer('pause')
    const first = this.#executions.length
    const jobs = [
      this.#drawJob({ shape: 'plain', durationMs: settleMs, group: 'long' }),
      ...Array.from({ length: 12 }, () => this.#drawJob({ shape: 'plain', durationMs: 95 })),
      ...Array.from({ length: 3 }, () => this.#drawJob({ shape: 'plain', path: '/queues/rated' })),
    ]
    const clients = jobs.map((job, index) => this.#use(job, { priority: index === 0 ? 0 : 1 }))
    clients.push(this.#useKeeping(), this.#useKeeping(), this.#useKeeping())
    await world.sleep(latencyMsMax)
    const begun = (path: Job['path']): Execution[] => this.#executions.slice(first).filter((each) => each.path === path)
    world.expect(begun('/queues/limited').length === 0, 'paused', 'a job began while its queue was paused')
    await this.#steer('resume')
    await world.sleep(world.random.below(300))
    const loss = this.pick(losses)
    const victim = this.pick(world.names)
    await this.#lose(victim, loss)
    if (!(await this.#expectEnd(clients))) return
    this.count(loss)
    for (const [key, executions] of Map.groupBy(begun('/queues/limited'), (each) => each.key)) {
      const members = executions.map(({ member }) => member)
      world.expect(
        members.slice(0, -1).every((member) => member === victim && loss !== 'pause' && loss !== 'outage'),
        'once-while-live',
        `${key} ran on ${members.join(', ')}, and ${victim} met this: ${loss}`,
      )
    }
    this.#checkRate(begun('/queues/rated').map(({ fromMs }) => fromMs))
  }

  /** The worker that takes the place of a lost one knows only what is stored. */
  async #lose(member: string, loss: (typeof losses)[number]): Promise<void> {
    const { world } = this
    if (loss === 'pause') world.inject({ kind: loss, member, atMs: 0, untilMs: 0.75 * latencyMsMax })
    else if (loss === 'outage') {
      world.inject({ kind: 'engine-crash', atMs: 0, untilMs: outageMs })
      await world.sleep(outageMs)
    } else {
      if (loss === 'close') await world.on(member, (system) => system.close({ timeoutMs: 100 }))
      world.crash(member, loss === 'close' ? 'process' : loss)
      await world.restart(member)
    }
  }

  /** Skipped under clock faults, since a new worker judges the recent starts by its own wall clock. */
  #checkRate(timesMs: readonly number[]): void {
    const { world } = this
    if (world.faults.some(({ kind }) => kind.startsWith('clock-'))) return
    const { calls, perMs } = queues['/queues/rated'].rate
    for (const [index, atMs] of timesMs.entries()) {
      const spanMs = atMs - (timesMs[index - calls] ?? -Infinity)
      world.expect(spanMs >= perMs - latencyMsMax, 'rate', `${calls + 1} jobs began within ${spanMs} ms`)
    }
  }

  #checkSlots(): void {
    const { concurrency, perGroup } = queues['/queues/limited']
    const executions = this.#decisive.filter(({ path }) => path === '/queues/limited')
    for (const { fromMs: atMs, group } of executions) {
      const running = executions.filter(({ fromMs, untilMs }) => fromMs <= atMs && atMs < untilMs)
      const text = `at ${atMs} ms these ran together: ${running.map((each) => `${each.key} (${each.group ?? 'no group'})`).join(', ')}`
      this.world.expect(running.length <= concurrency, 'concurrency', text)
      if (group !== undefined)
        this.world.expect(running.filter((each) => each.group === group).length <= perGroup, 'per-group', text)
    }
  }
}
