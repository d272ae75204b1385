/**
 * Connects one member's services for work that outlives a process: runs, queues, schedules, objects, topics and locks.
 *
 * They are a third of a member's modules, so `System` gets this class from its environment instead of importing it.
 * `join` loads it while the engine starts, and a thread that only imports `step` never does.
 */
import type { CloseOptions } from '../kernel/closing-time.ts'
import type { Member } from '../kernel/member.ts'
import type { Waits } from '../kernel/waits.ts'
import type { ContentFiles } from '../platform/content-files.ts'
import type { Project } from '../platform/project.ts'
import { type BundleEnvironment, Bundles } from './bundles/client.ts'
import { Contents } from './contents/client.ts'
import type { Directory } from './directory/client.ts'
import { DurableClient } from './durable/client.ts'
import { Runners } from './durable/runners.ts'
import { DurableServer } from './durable/server.ts'
import { StuckWarnings } from './durable/stuck-warnings.ts'
import { Versions } from './durable/versions.ts'
import { KeptServices } from './keeper/kept-services.ts'
import { Leaders } from './leaders/client.ts'
import { LockClient, WaitQueues } from './locks/client.ts'
import { Objects } from './objects/client.ts'
import { Places, type PlaceTarget } from './places/client.ts'
import { Queues } from './queues/client.ts'
import { QueueServer } from './queues/server.ts'
import type { Threads } from './run/interface.ts'
import type { CronClass } from './schedules/calendar.ts'
import { ScheduleClient } from './schedules/client.ts'
import { ScheduleServer } from './schedules/server.ts'
import { removeTopic, Topics } from './topics/client.ts'

export interface WorkEnvironment extends BundleEnvironment {
  readonly contentFiles: ContentFiles
  /** Left out in a simulation, where modules are not files. */
  readonly project?: Project
  /** Left out on a host, which loads it at its first schedule. */
  readonly Cron?: CronClass
  /** Set in a process that a daemon has started as a copy of a kept service. */
  readonly copy?: string | undefined
  /** Shows people an error that no caller could catch. */
  warn(text: string): void
}

export class DurableWork {
  readonly contents: Contents
  readonly bundles: Bundles
  readonly places: Places
  readonly runs: DurableClient
  readonly runner: DurableServer
  readonly queues: Queues
  readonly schedules: ScheduleClient
  readonly kept: KeptServices
  readonly #member: Member
  readonly #servers: readonly { close(): Promise<void> }[]
  #waitQueues: WaitQueues | undefined
  #objects: Objects | undefined
  #leaders: Leaders | undefined
  #topics: Topics | undefined
  #isLeaving = false

  constructor(member: Member, machine: WorkEnvironment, root: () => Directory, ownThreads: () => Promise<Threads>) {
    this.#member = member
    this.contents = new Contents(member, machine.contentFiles)
    this.bundles = new Bundles(member, this.contents, machine)
    const runners = new Runners(member)
    const versions = new Versions(member.engine, machine.project)
    // A simulation has no project, and counts a warning as a failure.
    const warnings = machine.project && new StuckWarnings({ member, versions, runners }, (text) => machine.warn(text))
    const durable = { contents: this.contents, versions, runners, warnings }
    this.runs = new DurableClient({
      member,
      ...durable,
      queueIdOf: (queue, options) => this.queues.idOf(queue, options),
    })
    this.runner = new DurableServer(member, { ...durable, starts: this.runs.starts, ownThreads })
    this.places = new Places(member, root, {
      object: (id, removePlace) => this.objects.destroy(id, removePlace),
      queue: (id) => this.queues.remove(id),
      topic: (id, removePlace) => removeTopic(member.engine, id, removePlace),
      schedule: (id) => this.schedules.onDestroyed(id),
      service: async (id) => (await this.kept.client()).onDestroyed(id),
    })
    this.kept = new KeptServices({ member, places: this.places, bundles: () => this.bundles }, machine.copy)
    const timed = { member, places: this.places, runners, durable: this.runs, Cron: machine.Cron }
    this.schedules = new ScheduleClient(timed)
    const scheduleServer = new ScheduleServer(timed)
    this.queues = new Queues({ member, places: this.places, runs: this.runs })
    this.#servers = [new QueueServer(member, runners), scheduleServer, this.runner, runners]
  }

  get objects(): Objects {
    const { contents, places, runs } = this
    return (this.#objects ??= new Objects({ member: this.#member, contents, places, starts: runs.starts }))
  }

  get topics(): Topics {
    return (this.#topics ??= new Topics(this.#member, this.places))
  }

  get leaders(): Leaders {
    this.#leaders ??= new Leaders(this.#member, this.places, this.#waiting)
    if (this.#isLeaving) void this.#leaders.close({})
    return this.#leaders
  }

  /** What must be closed, in this order, when the member has drained. */
  get parts(): readonly { close(): Promise<void> }[] {
    return this.#topics === undefined ? this.#servers : [this.#topics, ...this.#servers]
  }

  lock(target: PlaceTarget, kind: 'lock' | 'semaphore', units: number): LockClient {
    return new LockClient(
      { clock: this.#member.clock, places: this.places, queues: this.#waiting },
      target,
      kind,
      units,
    )
  }

  addWaits(to: Waits): void {
    this.#waitQueues?.addWaits(to)
  }

  /** Call this when the member begins to leave. Resolves when it leads nothing any more. */
  withdraw(options: CloseOptions): Promise<void> | undefined {
    this.#isLeaving = true
    this.#topics?.limitClosing(options)
    return this.#leaders?.close(options)
  }

  get #waiting(): WaitQueues {
    return (this.#waitQueues ??= new WaitQueues(this.#member))
  }
}
