/**
 * The server of `run`: offers a member's worker threads and child processes to all members of the system.
 *
 * This file connects the operations to the code that carries them out, the thread pool (`job-pool.ts`) and the table of
 * programs (`program-table.ts`), and closes both. Threads and processes only start when there is work, so an unused
 * server costs nothing. It has no state that must survive: if it dies, callers use another member.
 */
import type { OpenBundle } from '../platform/bundle-files.ts'
import {
  type ExecutableOffer,
  type People,
  type Processes,
  type ProcessSpec,
  type Relay,
  storedSearchFolders,
} from '../platform/processes.ts'
import type { Project } from '../platform/project.ts'
import type { JobReply, JobRequest, Workers } from '../platform/workers.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { Member } from '../kernel/member.ts'
import type { CallContext, Handlers } from '../kernel/service.ts'
import type { ObjectHooks } from '../kernel/standard/standard-objects.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import type { Instant } from '../base/identifiers.ts'
import { Lazy } from '../base/lazy.ts'
import { signalSource } from '../base/signal.ts'
import { decode, encode } from '../base/codec/codec.ts'
import { type Parcel, parcel } from '../base/parcels.ts'
import { type BundleReference, cannotSend } from './bundles/interface.ts'
import { capabilitiesText, capabilitiesVariable, capabilitySet } from '../core/naming/environment.ts'
import { differenceOf, moduleDiffers } from '../work/model/expected-version.ts'
import { jobLabel, Process, processesListedMax, Run } from './interface.ts'
import { type BundleThreads, runName, type Threads } from '../work/model/module-code.ts'
import { JobBatch, runOne } from './jobs/job-messages.ts'
import { JobPool } from './jobs/job-pool.ts'
import { errorOfFailure } from '../platform/job-replies.ts'
import { locationsOnHost } from './programs/project-locations.ts'
import { ProgramTable } from './programs/program-table.ts'
import type { ProgramSpec, RunningProgram } from './programs/running-program.ts'
import type { WorkingFolders } from './programs/system-folder.ts'
import { SentPools } from './jobs/sent-pools.ts'

/** The options of `system.offerRun`. */
export interface OfferOptions {
  /** Worker threads; default: one per core. They start when there is work and end when there is none. */
  readonly threads?: number
  /** Memory limit of each thread, for its heap and buffers. A thread that needs more ends, and its jobs fail. Default 1,024. */
  readonly memoryMegabytesMax?: number
  /** If false, modules that other hosts send are refused. Default: true, unless `CARDUMEN_ACCEPT_CODE` is `no`. */
  readonly acceptCode?: boolean
}

/** Messages with jobs that are handled at once, and that wait beyond those. Each can contain many jobs. */
export const messagesRunningMax = 4_096
export const messagesWaitingMax = 4_096
const loadKeptMs = 1_000
const threadIdleMs = 10_000
const memoryMegabytesDefault = 1_024

export interface RunServerOptions {
  readonly workers: Workers
  readonly processes: Processes
  readonly project?: Project | undefined
  /** Resolves to undefined in a simulation, where the module itself is run. */
  openBundle?(bundle: BundleReference): Promise<OpenBundle | undefined>
  /** Makes the calls of one user process. Left out: user processes are refused. */
  openRelay?(): Promise<{ readonly answer: Relay; close(): void }>
  readonly acceptsCode?: boolean | undefined
  /** Whether a caller on this host may start a program that is stored in the system. */
  acceptsStored?(host: string | undefined): boolean
  /** Left out in a simulation. */
  readonly openFolders?: (() => Promise<WorkingFolders>) | undefined
  /** Left out in a simulation. */
  readonly people?: People | undefined
  readonly threadsMax: number
  /** Free memory of the machine. Called at most once a second. */
  freeMegabytes(): number
  /** Memory limit of each thread, for its heap and buffers. Default 1,024. */
  readonly memoryMegabytesMax?: number | undefined
  /** If false, the service has no name and only holders of its capability can use it. Default true. */
  readonly isPublic?: boolean
  /** Time without work after which a thread ends. Default 10,000. */
  readonly threadIdleMs?: number
}

type RunOperations = (typeof Run)['operations']
type ProcessOperations = (typeof Process)['operations']

/** This member's offer to run jobs and programs, which `system.offerRun` returns. */
export class RunServer {
  readonly #member: Member
  readonly #options: RunServerOptions
  readonly #pool: JobPool
  readonly #sent: SentPools
  /** Apart from `#sent`, whose tickets any caller can name, because these are not confined. */
  readonly #pinned: SentPools
  readonly #programs: ProgramTable
  readonly #closers: (() => Promise<void> | void)[] = []
  readonly #closed = signalSource()
  readonly #folders = new Lazy(async () => {
    const folders = await this.#options.openFolders?.()
    if (folders === undefined) throw new CardumenError('process-failed', 'A simulated program has no working folder.')
    return folders
  })
  /** The servers of other members of this process, whose programs count as this one's. */
  readonly #alongside = new Set<RunServer>()
  #capability: Capability | undefined
  #cachedLoad: { readonly at: Instant; readonly bytes: Uint8Array } | undefined
  #processFor: (object: number) => Capability = () => this.capability

  private constructor(member: Member, options: RunServerOptions) {
    this.#member = member
    this.#options = options
    const poolOptions = {
      name: `${member.id} worker`,
      member: member.id,
      threadsMax: options.threadsMax,
      memoryMegabytesMax: options.memoryMegabytesMax ?? memoryMegabytesDefault,
      project: options.project,
      budget: options.workers.budget,
      idleMs: options.threadIdleMs ?? threadIdleMs,
    }
    this.#pool = new JobPool(options.workers, member.clock, poolOptions)
    this.#sent = new SentPools(member.clock, poolOptions)
    this.#pinned = new SentPools(member.clock, poolOptions)
    const { processes, people } = options
    const startInFolder: Processes['start'] = (spec, events) =>
      (spec.systemFolder ?? spec.sharedHome) === undefined
        ? processes.start(spec, events)
        : this.#folders.get().then((folders) => folders.start(processes, spec, events))
    const start: Processes['start'] = (spec, events) =>
      people === undefined ? startInFolder(spec, events) : people.start(startInFolder, spec, events)
    this.#programs = new ProgramTable({ start }, member.clock)
  }

  /** Serves until it is closed. */
  static async start(member: Member, options: RunServerOptions): Promise<RunServer> {
    const server = new RunServer(member, options)
    await server.#serve()
    return server
  }

  get capability(): Capability {
    if (this.#capability === undefined) throw new CardumenError('closed', 'The run server has not started yet.')
    return this.#capability
  }

  /** @internal */
  get threads(): Threads {
    return {
      execute: (request, events) => this.#pool.execute(request, events),
      load: (url) => this.#keepLoaded(url),
      ofBundle: (version, digest, open) => this.#threadsOfBundle(version, digest, open),
      acceptsCode: this.#options.acceptsCode,
      closed: this.#closed.signal,
    }
  }

  /** @internal */
  listWithOwn(other: RunServer): void {
    this.#alongside.add(other)
    other.#closed.signal.addEventListener('abort', () => this.#alongside.delete(other))
  }

  /** Ends its threads and programs. Their callers get an error. */
  async close(): Promise<void> {
    this.#closed.abort()
    this.#pool.close()
    this.#sent.close()
    this.#pinned.close()
    this.#programs.close()
    const foldersClosed = this.#folders.started?.then(
      (folders) => folders.close(),
      () => undefined,
    )
    await Promise.all([foldersClosed, this.#stopServing()])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #stopServing(): Promise<void> {
    for (const close of this.#closers.splice(0)) await close()
  }

  async #serve(): Promise<void> {
    const limits = { concurrency: messagesRunningMax, mailbox: messagesWaitingMax, speaksForItself: true }
    const processes = await this.#member.serve(Process, this.#processHandlers(), {
      ...limits,
      objects: this.#processHooks(),
      closesLast: true,
    })
    const isPublic = this.#options.isPublic !== false
    const name = isPublic ? { name: runName, onClosing: () => this.#onClosing() } : { closesLast: true }
    this.#processFor = (object) => processes.capabilityFor(object)
    const run = await this.#member.serve(Run, this.#runHandlers(), { ...limits, ...name, objects: this.#runHooks() })
    this.#capability = run.capability
    this.#closers.push(
      this.#member.left.add((entry) => this.#programs.onMemberLeft(entry.address)),
      () => run.close(),
      () => processes.close(),
    )
  }

  /** Lets programs of other members finish, like jobs. Programs that this member started for itself end with it. */
  async #onClosing(): Promise<void> {
    this.#pool.giveBack()
    this.#sent.giveBack()
    this.#pinned.giveBack()
    this.#programs.onMemberLeft(this.#member.address)
    await Promise.all(this.#programs.entries().map(([, program]) => program.wait()))
  }

  #runHandlers(): Handlers<RunOperations> {
    const load = (): Parcel =>
      parcel(this.#pool.unfinished + this.#sent.count('unfinished'), jobLabel.load, this.#loadBytes())
    const desk = { pool: this.#pool, sent: this.#sent, clock: this.#member.clock, load }
    const findExecutable: Handlers<RunOperations>['findExecutable'] = async (query) => {
      const { obstacle, arch, cores, load: average } = await this.#findExecutable(query)
      const { freeMegabytes, processes } = this.#load()
      return { obstacle, arch, cores, load: average, freeMegabytes, processes }
    }
    const exec: Handlers<RunOperations>['exec'] = async ({ query, terms, ...spec }, context) => {
      const { url, obstacle = '', workingFolder, isInHome, fileInHome } = await this.#findExecutable(query)
      if (url === undefined) throw new CardumenError('process-failed', obstacle)
      const folders = {
        workingFolder,
        isInHome,
        fileInHome,
        systemFolder: query.systemFolder,
        search: this.#laterSearch(query),
      }
      const detached = terms.supervisor !== undefined
      return this.#startProgram({ ...spec, ...folders, module: url, executable: terms, detached }, context)
    }
    return {
      call: (input, context) => runOne(desk, input, context),
      callMany: (input, context) => new JobBatch(desk, input, context),
      prepare: ({ module }) => this.#prepare(module),
      load: () => this.#load(),
      start: async (spec, context) => await this.#startProgram(await this.#onThisHost(spec), context),
      startUser: (spec, context) => this.#startUserProcess(spec, context),
      receive: (bundle) => this.#sent.ticketFor(bundle.digest, () => this.#openForJobs(bundle)),
      findExecutable,
      exec,
      review: async (wanted) => ({ differences: [], ...(await this.#options.people?.review(wanted)) }),
      processes: () =>
        [this, ...this.#alongside]
          .flatMap((server) => server.#programs.entries().map(([number, program]) => server.#listed(number, program)))
          .slice(0, processesListedMax),
    }
  }

  #processHandlers(): Handlers<ProcessOperations> {
    const programOf = (context: CallContext): RunningProgram => this.#programs.get(context.object)
    return {
      info: (_, context) => infoOf(programOf(context)),
      output: (_, context) => programOf(context).output(),
      write: ({ chunk }, context) => programOf(context).write(chunk),
      endInput: (_, context) => programOf(context).endInput(),
      closeOutput: ({ stream }, context) => programOf(context).closeOutput(stream),
      signal: ({ name }, context) => programOf(context).signal(name),
      setPriority: ({ priority }, context) => programOf(context).setPriority(priority),
      resize: (size, context) => programOf(context).resize(size),
      wait: (_, context) => programOf(context).outcome(),
      usage: (_, context) => programOf(context).usage,
      release: (_, context) => this.#programs.release(context.object),
    }
  }

  #runHooks(): ObjectHooks {
    return {
      info: () => {
        const { unfinished, threads, threadsMax, processes } = this.#load()
        return `run on ${this.#member.id}: ${unfinished} jobs, ${threads} of ${threadsMax} threads, ${processes} processes`
      },
      status: () => {
        const { unfinished, threads, threadsMax, freeMegabytes, processes, replaced } = this.#load()
        return { unfinished, threads, threadsMax, freeMegabytes, processes, replaced }
      },
    }
  }

  /** Destroying a process kills it and removes it from the table. */
  #processHooks(): ObjectHooks {
    return {
      has: (object) => this.#programs.has(object),
      info: (object) => {
        if (object === 0) return `the processes that ${this.#member.id} runs for others`
        const { pid, state, module } = infoOf(this.#programs.get(object))
        return `process ${pid}, ${state}, ${module}`
      },
      status: (object) => {
        if (object === 0) return { running: this.#programs.runningCount }
        const { pid, state, startedMs } = infoOf(this.#programs.get(object))
        return { pid, state, startedMs }
      },
      destroy: (object) => {
        this.#programs.get(object)
        this.#programs.release(object)
      },
    }
  }

  /** Starts all threads that are not running yet, and loads the module in each. */
  async #prepare(module: string, pool = this.#pool, count = this.#options.threadsMax): Promise<readonly string[]> {
    const request: JobRequest = [module, undefined, []]
    const replies = Array.from({ length: count }, () => this.#runAlone(encode(request), pool))
    const [first] = await Promise.all(replies)
    const [failed, result] = decode(first ?? encode([0, []])) as JobReply
    if (failed === 1) throw errorOfFailure(result, module, this.#member.id)
    return result as readonly string[]
  }

  async #keepLoaded(module: string): Promise<boolean> {
    // A busy pool keeps its threads anyway, and would start one more for this job.
    if (this.#pool.unfinished > 0 && this.#pool.modules.includes(module)) return true
    const request: JobRequest = [module, undefined, []]
    const reply = await this.#runAlone(encode(request)).catch(() => undefined)
    return reply === undefined || (decode(reply) as JobReply)[0] === 0
  }

  async #threadsOfBundle(...[version, digest, open]: Parameters<Threads['ofBundle']>): Promise<BundleThreads> {
    const ticket = await this.#pinned.ticketFor(`${digest} ${version}`, async () => {
      const bundle = await open()
      const start: Workers['start'] = (options, events) =>
        this.#options.workers.start({ ...options, ...bundle?.thread, name: `${options.name} of ${version}` }, events)
      return { workers: { start }, close: () => bundle?.close() }
    })
    const pool = this.#pinned.poolOf(ticket)
    if (pool === undefined) throw new CardumenError('try-again', 'This member is leaving, or runs many other bundles.')
    return { execute: (run, events) => pool.execute(run, events), load: (module) => this.#prepare(module, pool, 1) }
  }

  #runAlone(request: Uint8Array, pool = this.#pool): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const job = pool.submit(request, (_, reply) => resolve(reply))
      if (job === undefined) reject(new CardumenError('try-again', 'The job queue of this member is full.'))
    })
  }

  #load(): Awaited<ReturnType<Handlers<RunOperations>['load']>> {
    return {
      unfinished: this.#pool.unfinished + this.#sent.count('unfinished'),
      threads: this.#pool.threads + this.#sent.count('threads'),
      threadsMax: this.#options.threadsMax,
      freeMegabytes: Math.floor(this.#options.freeMegabytes()),
      modules: this.#pool.modules,
      processes: [this, ...this.#alongside].reduce((sum, server) => sum + server.#programs.runningCount, 0),
      replaced: this.#pool.replacedCount + this.#sent.count('replacedCount'),
      replacements: this.#pool.replacements,
    }
  }

  /** Cached, since every answer includes it and reading the machine's free memory takes as long as a short job. */
  #loadBytes(): Uint8Array {
    const now = this.#member.clock.now()
    if (this.#cachedLoad !== undefined && now - this.#cachedLoad.at < loadKeptMs) return this.#cachedLoad.bytes
    const bytes = new Uint8Array(8)
    const view = new DataView(bytes.buffer)
    view.setUint32(0, this.#options.threadsMax, true)
    view.setUint32(4, Math.floor(this.#options.freeMegabytes()), true)
    this.#cachedLoad = { at: now, bytes }
    return bytes
  }

  async #startProgram(
    spec: Omit<ProgramSpec, 'owner'> & Pick<ProgramInput, 'capabilities' | 'bundle' | 'systemFolder'>,
    context: CallContext,
    onEnded?: () => void,
  ): Promise<ListedProcess> {
    const { capabilities, ...rest } = spec
    const { program: stored, host } = spec.systemFolder ?? {}
    const isForeign = stored !== undefined && host !== this.#options.project?.host
    if (isForeign && this.#options.acceptsStored?.(host) !== true)
      throw cannotSend(`${this.#member.id} refuses code from other hosts.`)
    // Always set, even if empty: otherwise the program would inherit this member's capabilities.
    const own = { [capabilitiesVariable]: capabilitiesText(capabilitySet(capabilities)) }
    const PATH =
      spec.relay === undefined ? this.#searchPathOf({ submittedPath: spec.submitter?.searchPath }) : undefined
    const env = { ...(PATH !== undefined && { PATH }), ...spec.env, ...own }
    const opened = spec.bundle && (await this.#options.openBundle?.(spec.bundle))
    try {
      const submitter = spec.submitter?.person ? spec.submitter : { person: this.#userOf(context) }
      const given = { ...rest, env, submitter, owner: context.caller, ...(isForeign && { isForeign }) }
      const { number, program } = await this.#programs.start({ ...given, ...opened?.program(given) }, context.signal)
      if (opened !== undefined) void program.wait().then(() => opened.close())
      if (onEnded !== undefined) void program.wait().then(onEnded)
      return this.#listed(number, program)
    } catch (error) {
      onEnded?.()
      opened?.close()
      throw error
    }
  }

  #userOf({ caller }: CallContext): string {
    return this.#member.members().find(({ address }) => address === caller)?.user ?? 'unknown'
  }

  async #startUserProcess(spec: ProgramInput, context: CallContext): Promise<ListedProcess> {
    const calls = await this.#options.openRelay?.()
    if (calls === undefined) throw cannotSend(`${this.#member.id} runs no user processes.`)
    return await this.#startProgram({ ...spec, relay: (request) => calls.answer(request) }, context, () =>
      calls.close(),
    )
  }

  async #openForJobs(bundle: BundleReference): Promise<OpenBundle> {
    const opened = await this.#options.openBundle?.(bundle)
    if (opened === undefined) throw cannotSend(`${this.#member.id} keeps no bundles.`)
    return opened
  }

  /** Finds a program from another host in this host's project. @throws CardumenError `module-differs` */
  async #onThisHost({
    expected,
    ...spec
  }: ProgramInput): Promise<Omit<ProgramInput, 'expected'> & Pick<ProcessSpec, 'isInHome'>> {
    const { project, processes } = this.#options
    if (expected === undefined || project?.host === undefined) return spec
    const module = expected.module === undefined ? spec.module : project.pathOf(expected.module)
    const version = project.versionOf(module)
    const difference = differenceOf(version, expected.files, version.files)
    if (difference !== undefined)
      throw moduleDiffers(`${spec.module} at ${this.#member.id}`, difference, project.host, 'no')
    if (spec.workingFolder === undefined || spec.systemFolder !== undefined) return { ...spec, module }
    const { workingFolder = spec.workingFolder, isInHome, obstacle } = locationsOnHost(expected.places, project)
    if (isInHome === true) return { ...spec, module, isInHome }
    const lack = obstacle ?? (await processes.obstacleOfFolder?.(workingFolder))
    if (lack === undefined) return { ...spec, module, workingFolder }
    throw new CardumenError('module-differs', `${spec.module} at ${this.#member.id}: ${lack}.`, {
      executed: 'no',
      hint: 'Start it in a folder that the host has, or in a folder of the system.',
    })
  }

  async #findExecutable(
    query: QueryInput,
  ): Promise<ExecutableOffer & Pick<ProcessSpec, 'isInHome' | 'fileInHome'> & { readonly workingFolder: string }> {
    const { processes, project } = this.#options
    if (processes.findExecutable === undefined)
      throw new CardumenError('process-failed', 'A simulated member has no executables.')
    const here = locationsOnHost(query.places, project)
    const isLocal = query.systemFolder === undefined
    const isInHome = isLocal && here.isInHome === true
    const workingFolder = isLocal && !isInHome ? (here.workingFolder ?? query.workingFolder ?? '/') : '/'
    const file = here.file ?? query.file
    const offer = await processes.findExecutable({
      file,
      workingFolder,
      searchPath: this.#searchPathOf(query),
      isPinned: query.isPinned,
    })
    if (here.obstacle !== undefined) return { ...offer, workingFolder, url: undefined, obstacle: here.obstacle }
    if (isInHome && file.indexOf('/') > 0)
      return { ...offer, workingFolder, isInHome, fileInHome: file, url: encodeURI(file), obstacle: undefined }
    // A stored program is examined when it starts.
    const stored = query.systemFolder?.program ?? this.#laterSearch(query)?.name
    return {
      ...offer,
      workingFolder,
      isInHome,
      ...(stored !== undefined && { url: encodeURI(stored), obstacle: undefined }),
    }
  }

  #searchPathOf({
    searchPath,
    submittedPath,
  }: Partial<Pick<QueryInput, 'searchPath' | 'submittedPath'>>): string | undefined {
    return searchPath ?? (submittedPath === undefined ? undefined : this.#options.people?.searchPathFor(submittedPath))
  }

  /** A query has no capabilities, so a PATH that leads into the system's files is searched only at the start. */
  #laterSearch({ file, systemFolder, ...query }: QueryInput): ProcessSpec['search'] {
    if (systemFolder === undefined || file.includes('/')) return undefined
    if (storedSearchFolders(this.#searchPathOf(query), systemFolder).length === 0) return undefined
    const { host } = systemFolder
    const acceptsStored = host === this.#options.project?.host || this.#options.acceptsStored?.(host) === true
    return { name: file, acceptsStored }
  }

  #listed(number: number, program: RunningProgram): ListedProcess {
    return { process: this.#processFor(number), info: infoOf(program) }
  }
}

type ProgramInput = Parameters<Handlers<RunOperations>['start']>[0]
type QueryInput = Parameters<Handlers<RunOperations>['findExecutable']>[0]
type ListedProcess = Awaited<ReturnType<Handlers<RunOperations>['start']>>
type ProcessInfo = ListedProcess['info']

function infoOf(program: RunningProgram): ProcessInfo {
  const { module, args, owner, submitter } = program.spec
  return {
    pid: program.pid,
    module,
    args,
    owner,
    person: submitter?.person,
    startedMs: program.startedMs,
    state: program.state,
    priority: program.priority,
    exit: program.status,
  }
}
