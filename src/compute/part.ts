/** Connects jobs on threads, programs, executables and kept services to a member. */
import { Lazy } from '../base/lazy.ts'
import { checkOptionalNumber } from '../base/option-checks.ts'
import type { Removers } from '../core/naming/resources/interface.ts'
import type { Closable, CorePart, Part } from '../core/part.ts'
import type { System } from '../core/system-type.ts'
import type { Files } from '../files/storage/interface.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { Member } from '../kernel/member.ts'
import type { Waits } from '../kernel/task-waits.ts'
import type { People, Processes } from '../platform/processes.ts'
import type { Workers } from '../platform/workers.ts'
import type { WorkPart } from '../work/part.ts'
import { type BundleEnvironment, Bundles } from './bundles/client.ts'
import { type Build, type ExecOptions, type RemoteProgram, RunClient } from './client.ts'
import { Faults } from './faults/client.ts'
import type { ServiceClient } from './keeper/client.ts'
import { KeptServices } from './keeper/kept-services.ts'
import type { Executables } from './programs/exec.ts'
import type { FindInMount, WorkingFolders } from './programs/system-folder.ts'
import type { OfferOptions, RunServer } from './server.ts'
import type { runTogether } from './together/client.ts'
import type { CallRelay } from './user-processes/server.ts'

/** The code that this part imports at its first use. */
export interface ComputeCode {
  readonly RunServer: typeof RunServer
  readonly Executables: typeof Executables
  readonly ServiceClient: typeof ServiceClient
  readonly CallRelay: typeof CallRelay
  readonly runTogether: typeof runTogether
}

/** What this part needs from the member's machine. */
export interface ComputeEnvironment extends BundleEnvironment {
  readonly preloaded?: ComputeCode
  readonly workers: Workers
  readonly processes: Processes
  /** The default of the `threads` option of `offerRun`. */
  readonly threadsDefault: number
  /** Free memory of the machine. Called at most once a second. */
  freeMegabytes(): number
  /** Left out in a simulation, as are `people` and `openWorkingFolders`. */
  readonly findInMount?: FindInMount
  readonly people?: People
  readonly openWorkingFolders?: (member: Member, filesAt: (root: Capability) => Files) => Promise<WorkingFolders>
  /** The fault handler that this process was given, as text. */
  readonly faultsTo?: string | undefined
  /** Set in a process that a daemon has started as a copy of a kept service. */
  readonly copy?: string | undefined
}

/** What this part needs from the others. */
interface Neighbours {
  readonly system: System
  readonly work: WorkPart
}

export class ComputePart implements Part {
  readonly removers = {
    service: async (id) => (await this.kept.client()).onDestroyed(id),
  } satisfies Partial<Removers>
  readonly bundles: Bundles
  readonly kept: KeptServices
  readonly faults: Faults
  /** Sends jobs and programs to the members that offer to run them. */
  readonly jobs: RunClient
  /** The threads for this member's own jobs and runs. */
  readonly ownRun: Lazy<RunServer> = new Lazy(() => this.startRun({ isPublic: false }))
  readonly #core: CorePart
  readonly #machine: ComputeEnvironment
  readonly #neighbours: Neighbours
  readonly #offers: RunServer[] = []

  constructor(core: CorePart, machine: ComputeEnvironment, neighbours: Neighbours) {
    const { member, contents, resources, directories } = core
    const root = (): Capability | undefined => core.root
    this.#core = core
    this.#machine = machine
    this.#neighbours = neighbours
    this.bundles = new Bundles(member, contents, machine)
    this.kept = new KeptServices(
      { member, resources, bundles: () => this.bundles },
      machine.copy,
      machine.preloaded?.ServiceClient,
    )
    this.faults = new Faults({
      member,
      inherited: machine.faultsTo,
      root,
      directoryOf: (capability) => directories.directory(capability),
    })
    this.jobs = new RunClient(member, {
      project: machine.project,
      bundles: this.bundles,
      findInMount: machine.findInMount,
      people: machine.people,
      root,
      startLocal: () => this.ownRun.get(),
      startRun: (...call) => neighbours.work.runs.start(...call),
    })
  }

  /** The client of jobs, the servers of jobs, and their threads, in the order in which they close. */
  get servers(): readonly Closable[] {
    return [this.jobs, ...this.#offers, { close: async () => await this.#machine.workers.haveLeft?.() }]
  }

  async executables(): Promise<Executables> {
    const Loaded = this.#machine.preloaded?.Executables ?? (await import('./programs/exec.ts')).Executables
    return new Loaded({ client: this.jobs, member: this.#core.member, project: this.#machine.project })
  }

  /** Starts a server of jobs and programs: for all members if it is public, otherwise for this one. */
  async startRun(options: OfferOptions & { readonly isPublic: boolean }): Promise<RunServer> {
    checkOptionalNumber('threads', options.threads, { kind: 'count', least: 1 })
    checkOptionalNumber('memoryMegabytesMax', options.memoryMegabytesMax, {
      kind: 'number',
      excludesLeast: true,
      allowsInfinity: true,
    })
    const threadsMax = options.threads ?? this.#machine.threadsDefault
    const { openWorkingFolders } = this.#machine
    const Server = this.#machine.preloaded?.RunServer ?? (await import('./server.ts')).RunServer
    const server = await Server.start(this.#core.member, {
      workers: this.#machine.workers,
      processes: this.faults.reporting(this.#machine.processes),
      project: this.#machine.project,
      openBundle: (bundle) => this.bundles.open(bundle, options.acceptCode),
      openRelay: async () => {
        const Loaded = this.#machine.preloaded?.CallRelay ?? (await import('./user-processes/server.ts')).CallRelay
        return new Loaded((service, capability) => this.#neighbours.system.open(service, capability))
      },
      acceptsCode: options.acceptCode,
      acceptsStored: (host) => this.bundles.accepts(host, options.acceptCode),
      openFolders:
        openWorkingFolders &&
        (() => openWorkingFolders(this.#core.member, (root) => this.#neighbours.system.files.at(root))),
      people: this.#machine.people,
      threadsMax,
      freeMegabytes: () => this.#machine.freeMegabytes(),
      memoryMegabytesMax: options.memoryMegabytesMax,
      isPublic: options.isPublic,
    })
    this.#offers.push(server)
    if (options.isPublic) this.#neighbours.work.durableServer.offer.onOffered(server.threads)
    this.#core.contents.startUpkeep()
    this.bundles.startUpkeep()
    return server
  }

  /** Starts `/bin/sh` for a recipe of `cardumen-sh`. It belongs to no project. */
  async startRecipe(build: Build, options: ExecOptions): Promise<RemoteProgram> {
    const { Executables: Loaded } = await import('./programs/exec.ts')
    const caller = { client: this.jobs, member: this.#core.member, build }
    return await new Loaded(caller).start('/bin/sh', { ...options, capabilities: this.#neighbours.system.environment })
  }

  addWaits(to: Waits): void {
    this.jobs.joins.addWaits(to)
  }
}
