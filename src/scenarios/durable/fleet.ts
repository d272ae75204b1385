/**
 * The last round of the scenario `workers`. Workers with different slots and queues go through a backlog while one
 * incident occurs. The director knows which executions the incident may interrupt, so it can check limits, order,
 * fairness and progress.
 */
import { defineWork } from '../../work/functions/interface.ts'
import type { System } from '../../system/system.ts'
import type { World } from '../../simulator/members/world.ts'
import { pick } from '../../simulator/random-streams.ts'

export const incidents = ['process', 'machine', 'freeze', 'restart', 'deployment', 'outage'] as const
const queues = { open: {}, narrow: { concurrency: 2 }, grouped: { perGroup: 1 } } as const
/** `none` stands for the runs without a queue. */
const backlogs = { open: 20, none: 14, narrow: 5, grouped: 8 } as const
const sources = Object.keys(backlogs) as Source[]
const slotsMax = 3
const outageMs = 120_000
/** One body outlasts a lease. */
const longJobMs = 15_000
/** Shorter than a lease. */
const freezeMs = 4_000
/** Workers may reorder jobs by half a second, and a claim takes a moment. */
const slackMs = 750
/** The longest backoff of a worker after an outage. */
const recoveryMs = 3_000
const sampleMs = 100
const finishMsMax = 120_000

type Incident = (typeof incidents)[number]
type Source = keyof typeof backlogs
type Functions = { readonly work: (job: Job) => Promise<void> }

interface Job {
  readonly number: number
  readonly source: Source
  readonly group: string | undefined
  readonly priority: 0 | 1
  readonly durationMs: number
}

interface Worker {
  readonly name: string
  readonly address: string
  readonly release: number
  readonly slots: number
  readonly sources: readonly Source[]
  state: 'healthy' | 'frozen' | 'closing' | 'gone'
  /** The last time at which the worker had no free slot, or no job to take. */
  busyAtMs: number
  /** From this time on, the others can claim the jobs that it had. */
  releasedAtMs: number
}

interface Execution extends Job {
  readonly worker: Worker
  readonly atMs: number
  /** The sources from which the worker could surely have taken a job instead. */
  readonly offered: readonly Source[]
  hasReturned: boolean
}

export class Fleet {
  readonly #world: World
  readonly #workers: Worker[] = []
  readonly #jobs: Job[] = []
  readonly #executions: Execution[] = []
  #recoveredAtMs = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Needs at least two members, all of them up. */
  async play(incident: Incident): Promise<void> {
    const world = this.#world
    await world.on('m1', (system) => this.#addBacklog(system))
    await Promise.all(world.names.map((name) => this.#serve(name, 1)))
    await Promise.all([this.#watchProgress(), this.#cause(incident)])
  }

  async #addBacklog(system: System): Promise<void> {
    for (const source of sources) {
      const groupOf = (index: number): string | undefined => (source === 'grouped' ? `g${index % 2}` : undefined)
      await Promise.all(Array.from({ length: backlogs[source] }, (_, at) => this.#add(system, source, groupOf(at), 1)))
    }
  }

  async #add(system: System, source: Source, group: string | undefined, priority: 0 | 1): Promise<void> {
    const isLong = source === 'narrow' && this.#jobs.every((job) => job.source !== source)
    const durationMs = isLong ? longJobMs : 600 + this.#world.random.below(1_400)
    const job: Job = { number: this.#jobs.length, source, group, priority, durationMs }
    this.#jobs.push(job)
    const options = source === 'none' ? {} : { queue: system.queue(pathOf(source), queues[source]), group, priority }
    await system.open(defineWork<Functions>('fleet')).work.with(options).start(job)
  }

  /** The first two workers serve all queues, so that each queue is still served after the loss of one worker. */
  async #serve(name: string, release: number): Promise<void> {
    const world = this.#world
    const only = world.names.indexOf(name) < 2 ? undefined : pick(world.random, ['open', 'narrow', 'grouped'] as const)
    const worker: Worker = {
      name,
      address: world.system(name).internals.member.address,
      release,
      slots: 1 + world.random.below(slotsMax),
      sources: only === undefined ? sources : [only, 'none'],
      state: 'healthy',
      busyAtMs: world.nowMs,
      releasedAtMs: Infinity,
    }
    this.#workers.push(worker)
    await world.on(name, (system) => {
      system.internals.work.versions.release = String(release)
      const work = defineWork('fleet', { work: (job: Job) => this.#execute(system, worker, job) })
      return system.serve(work, { concurrency: worker.slots, queues: only && [pathOf(only)] })
    })
  }

  async #cause(incident: Incident): Promise<void> {
    const world = this.#world
    await world.sleep(500 + world.random.below(2_000))
    // These urgent jobs would take the slot of an interrupted job, if that job kept only its position in the queue.
    for (const group of ['g0', 'g1']) await world.on('m1', (system) => this.#add(system, 'grouped', group, 0))
    const victim = pick(world.random, this.#workers)
    switch (incident) {
      case 'process':
      case 'machine':
        return this.#remove(victim, incident)
      case 'freeze':
        victim.state = 'frozen'
        world.inject({ kind: 'pause', member: victim.name, atMs: 0, untilMs: freezeMs })
        await world.sleep(freezeMs + slackMs)
        victim.state = 'healthy'
        return
      case 'restart':
        return await this.#replace(victim, 1)
      case 'deployment':
        for (const worker of this.#workers.slice()) await this.#replace(worker, 2)
        return
      case 'outage':
        this.#recoveredAtMs = world.nowMs + outageMs + recoveryMs
        world.inject({
          kind: pick(world.random, ['engine-crash', 'engine-no-quorum'] as const),
          atMs: 0,
          untilMs: outageMs,
        })
    }
  }

  async #replace(worker: Worker, release: number): Promise<void> {
    const world = this.#world
    const timeoutMs = pick(world.random, [100, 100, 3_000])
    worker.state = 'closing'
    await world.on(worker.name, (system) => system.close({ timeoutMs }))
    this.#remove(worker, 'process')
    await world.restart(worker.name)
    await this.#serve(worker.name, release)
  }

  #remove(worker: Worker, how: 'process' | 'machine'): void {
    worker.state = 'gone'
    this.#world.crash(worker.name, how)
  }

  async #execute(system: System, worker: Worker, job: Job): Promise<void> {
    const offered = this.#offeredTo(worker)
    const execution: Execution = { ...job, worker, atMs: this.#world.nowMs, offered, hasReturned: false }
    this.#checkLimits(execution)
    if (job.group !== undefined) this.#checkGroup(execution)
    if (job.source === 'open') this.#checkPlace(execution)
    this.#executions.push(execution)
    this.#checkTurns(worker)
    await system.sleep(job.durationMs)
    execution.hasReturned = true
  }

  #checkLimits(next: Execution): void {
    const world = this.#world
    const live = this.#executions.filter(({ worker }) => worker.state === 'healthy' || worker.state === 'frozen')
    const running = live.filter(({ hasReturned }) => !hasReturned)
    const text = `${textOf([next])} began beside ${textOf(running)}`
    world.expect(!live.some(({ number }) => number === next.number), 'once-while-live', `${textOf([next])} began again`)
    world.expect(this.#hasFreeSlot(next.worker), 'worker-slots', text)
    if (next.source !== 'narrow') return
    world.expect(
      running.filter(({ source }) => source === 'narrow').length < queues.narrow.concurrency,
      'concurrency',
      text,
    )
  }

  /** A group's jobs run one after another and in order, however often one of them is interrupted. */
  #checkGroup(next: Execution): void {
    const earlier = this.#executions.filter(({ group }) => group === next.group)
    const last = earlier.at(-1)
    if (last === undefined || last.number === next.number) return
    const text = `${textOf([next])} began after ${textOf(earlier)}`
    this.#world.expect(last.hasReturned, 'group-slot', text)
    const isInOrder = earlier.every(({ priority, number }) => priority !== next.priority || number < next.number)
    this.#world.expect(isInOrder, 'group-order', text)
  }

  /** A worker may leave an interrupted job to another worker for a moment, but must not keep starting later jobs. */
  #checkPlace(next: Execution): void {
    const releasedAtMs =
      this.#executions.findLast(({ number }) => number === next.number)?.worker.releasedAtMs ?? Infinity
    const later = this.#executions.filter(
      ({ source, number, atMs }) =>
        source === next.source && number > next.number && atMs > releasedAtMs && atMs < next.atMs - sampleMs,
    )
    for (const passing of Map.groupBy(later, ({ worker }) => worker).values()) {
      const timesMs = passing.map(({ atMs }) => atMs)
      const spanMs = Math.max(...timesMs) - Math.min(...timesMs)
      this.#world.expect(spanMs <= slackMs, 'place-kept', `${textOf([next])} continued only after ${textOf(passing)}`)
    }
  }

  /** A source misses a turn while its jobs are left to other workers, so it gets two rounds. */
  #checkTurns(worker: Worker): void {
    const turns = 2 * sources.length
    const latest = this.#executions.filter((each) => each.worker === worker).slice(-turns)
    for (const source of worker.sources) {
      const missed = latest.filter((each) => each.source !== source && each.offered.includes(source))
      this.#world.expect(missed.length < turns, 'turns', `"${source}" had no turn among ${textOf(latest)}`)
    }
  }

  async #watchProgress(): Promise<void> {
    const world = this.#world
    const beganAtMs = world.nowMs
    const unfinished = (): Job[] =>
      this.#jobs.filter((job) => this.#executions.findLast(({ number }) => number === job.number)?.hasReturned !== true)
    while (unfinished().length > 0 && world.nowMs < Math.max(beganAtMs, this.#recoveredAtMs) + finishMsMax) {
      await world.sleep(Math.max(sampleMs, this.#recoveredAtMs - world.nowMs))
      this.#noteEndedLeases()
      for (const worker of this.#workers) this.#checkBusy(worker)
    }
    const numbers = unfinished().map(({ number }) => number)
    world.expect(numbers.length === 0, 'job-kept', `these jobs have not finished: ${numbers.join(', ')}`)
  }

  #noteEndedLeases(): void {
    const world = this.#world
    const witness = this.#workers.find(({ state }) => state === 'healthy')
    if (witness === undefined) return
    const members = world.system(witness.name).members()
    for (const worker of this.#workers)
      if (worker.state === 'gone' && members.every(({ address }) => address !== worker.address))
        worker.releasedAtMs = Math.min(worker.releasedAtMs, world.nowMs + slackMs)
  }

  #checkBusy(worker: Worker): void {
    const world = this.#world
    const offered = this.#offeredTo(worker)
    if (offered.length === 0 || !this.#hasFreeSlot(worker)) worker.busyAtMs = world.nowMs
    const idleMs = world.nowMs - Math.max(worker.busyAtMs, this.#recoveredAtMs)
    world.expect(
      idleMs <= slackMs,
      'progress',
      `${worker.name} has left a slot free for ${idleMs} ms beside jobs of: ${offered.join(', ')}`,
    )
  }

  #hasFreeSlot(worker: Worker): boolean {
    return this.#executions.filter((each) => each.worker === worker && !each.hasReturned).length < worker.slots
  }

  /** The sources without limits that have more jobs left than a lost worker can have claimed. Only the newest release gets jobs. */
  #offeredTo(worker: Worker): Source[] {
    if (worker.state !== 'healthy' || this.#workers.some(({ release }) => release > worker.release)) return []
    const hasBacklog = (source: Source): boolean =>
      backlogs[source] - this.#executions.filter((each) => each.source === source).length > slotsMax
    return worker.sources.filter((source) => (source === 'open' || source === 'none') && hasBacklog(source))
  }
}

function pathOf(queue: keyof typeof queues): string {
  return `/queues/${queue}`
}

function textOf(executions: readonly Execution[]): string {
  return executions.map(({ source, number, worker }) => `job ${number} (${source}) on ${worker.name}`).join(', ')
}
