/**
 * The scenario `workers`: workers with a concurrency serve three queues, while starts race with pauses, cancellations,
 * debounced starts and changes of concurrency. Each beginning of a job is checked against a model of what has resolved.
 *
 * Under the script's faults a member may go on with a job that it has lost, so the first round only checks that nothing is
 * lost. The second is judged exactly, while the director cuts the network and removes a worker. The third checks the order,
 * and the fourth is in `fleet.ts`.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import type { StartOptions } from '../../work/runs/client.ts'
import { defineWork, type ServedWork } from '../../work/functions/interface.ts'
import type { System } from '../../system/system.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'
import { Fleet, incidents } from './fleet.ts'

const queues = {
  '/queues/plain': {},
  '/queues/limited': { concurrency: 3 },
  '/queues/rated': { rate: { calls: 1_000, perMs: 1_000 } },
} as const
const paths = Object.keys(queues) as Path[]
const concurrencyMax = 3
const settleMs = 15_000
const finishMsMax = 180_000

type Path = keyof typeof queues
type Job = { readonly key: string; readonly path: Path; readonly durationMs: number }
type Functions = { readonly quick: (job: Job) => Promise<void>; readonly slow: (job: Job) => Promise<void> }

interface Execution extends Job {
  readonly system: System
  hasReturned: boolean
}

const named = defineWork<Functions>('jobs')

export const workersScenario = scenarioFactory(() => WorkersRun, {
  name: 'workers',
  about: 'pauses, cancellations, limits, priorities and debounce are exact on workers with a concurrency',
  members: 3,
  // Only a remote engine leaves a worker in doubt about its lease.
  hosts: 2,
  durationMs: 3_000,
})

class WorkersRun extends SystemRun {
  readonly #servings = new Map<System, ServedWork | undefined>()
  readonly #executions: Execution[] = []
  readonly #paused = new Set<Path>()
  readonly #steered = new Set<Path>()
  readonly #cancelled = new Set<string>()
  readonly #open = new Set<string>()
  #killed: System | undefined
  #isExact = false
  #jobs = 0

  protected override async program(system: System): Promise<void> {
    const work = defineWork('jobs', {
      quick: (job: Job) => this.#execute(system, job),
      slow: (job: Job) => this.#execute(system, job),
    })
    this.#servings.set(system, await persistently(system, () => system.serve(work, { concurrency: 2 })))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<unknown>[] = []
    await this.runClients({ perMember: 1, gapMsMax: 1_500 }, async () => {
      clients.push(this.#operate())
    })
    await world.calm()
    if (!(await this.#expectEnd(clients))) return
    // Waits out the leases whose renewals were delayed by faults. A lease that survives this wait stays alive.
    await world.sleep(settleMs)
    await world.calm()
    this.#executions.length = 0
    this.#isExact = true
    await this.#race()
    for (let count = 0; count < 3; count++) await this.#pauseBesideFrozen()
    await this.#checkOrder()
    if (world.names.length > 1) await this.#playFleet()
  }

  async #playFleet(): Promise<void> {
    const { world } = this
    for (const name of world.names) {
      if (this.#liveSystems().some((system) => system.name === name)) continue
      world.crash(name)
      await world.restart(name)
    }
    const incident = this.pick(incidents)
    await new Fleet(world).play(incident)
    this.count(incident)
  }

  async #execute(system: System, job: Job): Promise<void> {
    if (this.#isExact) this.#checkBeginning(system, job)
    const execution = { ...job, system, hasReturned: false }
    this.#executions.push(execution)
    await system.sleep(job.durationMs)
    execution.hasReturned = true
  }

  #checkBeginning(system: System, { key, path }: Job): void {
    const { world } = this
    const earlier = this.#executions.filter((each) => each.system !== this.#killed)
    const running = earlier.filter(({ hasReturned }) => !hasReturned)
    const beside = `${key} began on ${system.name} beside ${running.map((each) => each.key).join(', ')}`
    world.expect(!this.#paused.has(path), 'paused', `${key} began after the pause of ${path} had resolved`)
    world.expect(!this.#cancelled.has(key), 'cancelled', `${key} began after its cancellation had resolved`)
    world.expect(
      earlier.every((each) => each.key !== key),
      'once-while-live',
      `${key} began twice`,
    )
    world.expect(running.filter((each) => each.system === system).length < concurrencyMax, 'worker-slots', beside)
    if (path === '/queues/limited')
      world.expect(
        running.filter((each) => each.path === path).length < queues[path].concurrency,
        'concurrency',
        beside,
      )
  }

  async #race(): Promise<void> {
    const { world } = this
    const clients: Promise<unknown>[] = []
    for (const path of paths) await this.insist((system) => system.queue(path, queues[path]).resume())
    const event = this.pick(['kill', 'close', 'cut'])
    const at = 4 + world.random.below(8)
    for (let count = 0; count < 16; count++) {
      clients.push(this.#operate())
      await world.sleep(this.pick([0, 5, 20, 80]))
      if (count === at && world.names.length > 1) clients.push(this.#disturb(event))
    }
    await this.#expectEnd(clients)
  }

  async #disturb(event: 'kill' | 'close' | 'cut'): Promise<void> {
    const { world } = this
    const victim = this.pick(world.names)
    const others = world.names.filter((name) => name !== victim)
    this.count(event)
    if (event === 'close') return await world.on(victim, (system) => system.close()).catch(tolerate)
    if (event === 'kill') {
      this.#killed = world.system(victim)
      return world.crash(victim)
    }
    const heal = world.partition([victim], others)
    await world.sleep(3_000)
    heal()
  }

  #operate(): Promise<unknown> {
    const path = this.pick([...paths, '/queues/limited'])
    const operation = this.pick(['burst', 'burst', 'cancel', 'cancel', 'pause', 'debounce', 'resize'])
    if (operation === 'debounce') return this.#debounce(path)
    if (operation === 'resize') {
      const count = 1 + this.world.random.below(concurrencyMax)
      return this.insist(async (system) => await this.#servings.get(system)?.setConcurrency(count))
    }
    return Promise.all([this.#burst(path, operation === 'cancel'), operation === 'pause' && this.#pause(path)])
  }

  #drawJob(path: Path, durationMs: number): Job {
    return { key: `job-${++this.#jobs}`, path, durationMs }
  }

  #start(system: System, name: keyof Functions, job: Job, options: StartOptions = { key: job.key }) {
    return system
      .open(named)
      [name].with({ queue: job.path, ...options })
      .start(job)
  }

  /** Now and then a job of the quick function is slow. */
  async #burst(path: Path, cancelsOne: boolean): Promise<void> {
    const { world } = this
    const [name, length] = this.pick([
      ['quick', 1],
      ['quick', 6],
      ['quick', 12],
      ['slow', 2],
    ])
    const durationMs = (): number => (name === 'slow' || world.random.below(40) === 0 ? this.pick([40, 300]) : 3)
    const jobs = Array.from({ length }, () => this.#drawJob(path, durationMs()))
    await this.insist((system) => Promise.all(jobs.map((job) => this.#start(system, name, job))))
    const ends = Promise.all(jobs.map(({ key }) => this.#isDone(key)))
    if (cancelsOne) await this.#cancel(this.pick(jobs).key)
    for (const [index, isDone] of (await ends).entries()) {
      const { key } = jobs[index] as Job
      world.expect(
        isDone ? this.#hasReturned(key) : this.#cancelled.has(key),
        'own-result',
        `${key} has a wrong outcome`,
      )
    }
  }

  #hasReturned(key: string, except?: System): boolean {
    return this.#executions.some((each) => each.key === key && each.hasReturned && each.system !== except)
  }

  async #isDone(key: string): Promise<boolean> {
    this.#open.add(key)
    const isDone = await this.insist(({ runs }) =>
      runs
        .get(key)
        .result()
        .then(() => true, recoverWith(false, 'cancelled')),
    )
    this.#open.delete(key)
    return isDone
  }

  async #cancel(key: string): Promise<void> {
    const { world } = this
    await world.sleep(this.pick([0, 5, 15]))
    const hadReturned = this.#hasReturned(key)
    await this.insist(({ runs }) => runs.get(key).cancel())
    this.#cancelled.add(key)
    const isDone = await this.#isDone(key)
    this.count(isDone ? 'cancelled too late' : 'cancelled')
    if (this.#isExact && hadReturned && this.#hasReturned(key, this.#killed))
      world.expect(isDone, 'finished', `${key} had returned, and then ended as cancelled`)
  }

  async #pause(path: Path): Promise<void> {
    if (this.#steered.has(path)) return
    this.#steered.add(path)
    await this.world.sleep(this.pick([0, 10, 20]))
    await this.insist((system) => system.queue(path).pause())
    this.#paused.add(path)
    await this.world.sleep(this.pick([30, 300]))
    this.#paused.delete(path)
    await this.insist((system) => system.queue(path).resume())
    this.#steered.delete(path)
    this.count('paused')
  }

  /** The other workers freeze while their claims may be on the way, and thaw before or after the pause stops waiting for them. */
  async #pauseBesideFrozen(): Promise<void> {
    const { world } = this
    const path = '/queues/plain'
    const [caller, ...others] = this.#liveSystems()
    if (caller === undefined) return
    const jobs = Array.from({ length: 6 }, () => this.#drawJob(path, 3))
    await world.on(caller.name, (system) => Promise.all(jobs.map((job) => this.#start(system, 'quick', job))))
    const untilMs = this.pick([300, 1_500])
    for (const { name } of others) world.inject({ kind: 'pause', member: name, atMs: 5 * world.random.next(), untilMs })
    await world.sleep(5)
    await world.on(caller.name, (system) => system.queue(path).pause())
    this.#paused.add(path)
    await world.sleep(untilMs)
    this.#paused.delete(path)
    await this.insist((system) => system.queue(path).resume())
    await this.#expectEnd(jobs.map(({ key }) => this.#isDone(key)))
  }

  /** A start that is repeated after an error counts as another, so each try has its own arguments. */
  async #debounce(path: Path): Promise<void> {
    const debounce = { key: `page-${++this.#jobs}`, periodMs: this.pick([0, 10]) }
    let last = ''
    let run = ''
    for (let count = 0; count < 3; count++) {
      await this.world.sleep(this.pick([0, 10, 30]))
      const started = await this.insist(async (system) => {
        const job = this.#drawJob(path, 3)
        const handle = await this.#start(system, 'quick', job, { debounce })
        return { jobKey: job.key, runKey: handle.key }
      })
      last = started.jobKey
      run = started.runKey
    }
    await this.#isDone(run)
    this.world.expect(this.#hasReturned(last), 'last-arguments', `${run} has ended without running ${last}`)
    this.count('debounced')
  }

  /** One worker with one slot is busy while two queues fill. */
  async #checkOrder(): Promise<void> {
    const { world } = this
    await world.sleep(settleMs)
    const [worker, ...others] = this.#liveSystems()
    if (worker === undefined) return
    for (const other of others) await world.on(other.name, () => this.#servings.get(other)?.close())
    await world.on(worker.name, () => this.#servings.get(worker)?.setConcurrency(1))
    const blocker = this.#drawJob('/queues/plain', 5_000)
    await this.insist((system) => this.#start(system, this.pick(['quick', 'slow']), blocker))
    await world.until(() => this.#executions.at(-1)?.key === blocker.key, { withinMs: settleMs })
    const first = this.#executions.length
    const jobs = Array.from({ length: 8 }, (_, index) => ({
      ...this.#drawJob(index < 4 ? '/queues/plain' : '/queues/rated', 200),
      priority: this.pick([0, 1, 3]),
    }))
    for (const job of jobs)
      await world.on(worker.name, (system) =>
        this.#start(system, 'slow', job, { key: job.key, priority: job.priority }),
      )
    if (!(await this.#expectEnd(jobs.map(({ key }) => this.#isDone(key))))) return
    const begun = this.#executions.slice(first)
    const text = `the jobs began in this order: ${begun.map(({ key }) => key).join(', ')}`
    const byUrgency = jobs.toSorted((left, right) => left.priority - right.priority)
    const keysIn = (some: readonly Job[], path: Path): string =>
      some.flatMap((job) => (job.path === path ? job.key : [])).join()
    world.expect(
      paths.every((path) => keysIn(begun, path) === keysIn(byUrgency, path)),
      'urgency',
      text,
    )
    world.expect(
      begun.every(({ path }, index) => path !== begun[index - 1]?.path),
      'turns',
      text,
    )
  }

  #liveSystems(): System[] {
    return this.systems().filter((system) => system.internals.member.endError === undefined)
  }

  async #expectEnd(clients: readonly Promise<unknown>[]): Promise<boolean> {
    const { world } = this
    const hasEnded =
      (await Promise.race([Promise.all(clients), world.sleep(finishMsMax + this.clockJumpsMs)])) !== undefined
    world.expect(hasEnded, 'job-kept', `these have no result: ${[...this.#open].join(', ')}`)
    return hasEnded
  }
}
