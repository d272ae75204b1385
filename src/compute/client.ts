/**
 * Runs functions of modules, and whole programs, on members that offer it.
 *
 * Each call goes to the member that suits best at that moment (`job-servers.ts`). Calls of one turn of the event loop to
 * the same member are sent together (`job-channel.ts`). If no member offers to run anything, this member starts threads
 * of its own at the first call, for its own use only, and ends them when it closes.
 */
import { type MemberGate, openGate } from '../core/store/member-gate.ts'
import { checkOptionNames } from '../base/option-checks.ts'
import { jobOptionNames, type JobOptions } from '../work/model/job-options.ts'
import type { People, Submitter, SystemFolder } from '../platform/processes.ts'
import type { Project } from '../platform/project.ts'
import { jobSpan, type TraceContext, within } from '../platform/tracer.ts'
import type { JobRequest } from '../platform/workers.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import { endErrors, refusalAfter } from '../kernel/member-ending.ts'
import type { Member } from '../kernel/member.ts'
import type { CallOptions } from '../kernel/service.ts'
import { assert } from '../base/assert.ts'
import { answerOf } from '../base/call-site.ts'
import { CardumenError, invalidOption, isCardumenError } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import type { Address } from '../base/identifiers.ts'
import { type Signal, signalSource } from '../base/signal.ts'
import { encode } from '../base/codec/codec.ts'
import type { Bundles } from './bundles/client.ts'
import { capabilitySet } from '../core/naming/environment.ts'
import { ExpectedVersion } from '../work/model/expected-version.ts'
import { allocations, Allocator } from './jobs/allocator.ts'
import { Process } from './interface.ts'
import { locationsOf } from './programs/project-locations.ts'
import { Joins } from './programs/awaited-exits.ts'
import { isFailureOfSending, ModuleSender, notSent, receiveTimeoutMs } from './jobs/module-sender.ts'
import { type CallPlan, type CallSites, type Interruptions, type Refusals, RemoteCall } from './jobs/remote-call.ts'
import { FunctionMap, type MapOptions, type RemoteMap } from './jobs/remote-map.ts'
import type { Items, RemoteTarget } from '../work/model/start-target.ts'
import { remoteModule, type RemoteModule } from './jobs/remote-module.ts'
import type { FunctionCaller, ImportOptions, RemoteCallOptions } from './jobs/remote-module.ts'
import { checkKind, type ProgramOptions, RemoteProgram, type StreamOptions } from './programs/remote-program.ts'
import { type FindInMount, folderStartTimeoutMs, type WantedFolder, wantedFolder } from './programs/system-folder.ts'
import { doubt, loadTimeoutMs, JobServer, JobServers } from './jobs/job-servers.ts'

export type { DurableModule } from './jobs/durable-module.ts'
export type { Build, WorkingFolders } from './programs/system-folder.ts'
export type { ExecOptions, PortableExec, ProcessInfo, RemoteProgram } from './programs/remote-program.ts'

/** Jobs often take long, so their default timeout is longer than that of other calls. */
export const jobTimeoutMsDefault = 300_000
const programStartTimeoutMs = 30_000
/** A member that refuses a module looks idle and would attract every job, so for this long it comes last. */
const refusalKeptMs = 1_000

/** The member's own threads and processes, used if no member offers any. */
export interface LocalRun {
  readonly capability: Capability
  close(): Promise<void>
}

export interface RunClientOptions {
  /**
   * Starts threads and processes on this member when no other one offers any. Called at most once, unless it fails.
   * Left out: calls then fail.
   */
  readonly startLocal?: () => Promise<LocalRun>
  /** Left out: functions cannot be started as durable runs. */
  readonly startRun?: FunctionCaller['start']
  /** Left out: versions of modules are not compared. */
  readonly project?: Project | undefined
  /** Left out: modules are not sent to other hosts. */
  readonly bundles?: Bundles
  /** Left out in a simulation. */
  readonly findInMount?: FindInMount | undefined
  /** Left out in a simulation. */
  readonly people?: People | undefined
  readonly root?: () => Capability | undefined
}

type StartOptions = ProgramOptions & { readonly folder: WantedFolder | undefined }

/** The version of a module that calls expect, and the sender that can deliver it to another host. */
type Code = Pick<CallPlan, 'version' | 'sender'>

export class RunClient implements CallSites {
  readonly clock: Member['clock']
  /** @internal */
  readonly tracer: Member['tracer']
  /** @internal */
  readonly allocator: Allocator
  /** Counts for all calls of this member. */
  readonly interruptions: Interruptions = { interrupted: 0, rerun: 0 }
  readonly joins: Joins
  readonly #member: Member
  readonly #options: RunClientOptions
  readonly #sites: JobServers
  #local: { readonly started: Promise<LocalRun>; readonly site: Promise<JobServer> } | undefined
  readonly #closing = signalSource()
  /** The members that have refused a module lately. */
  readonly #refusing = new Map<string, Set<Address>>()
  #groups = 0

  constructor(member: Member, options: RunClientOptions = {}) {
    this.#member = member
    this.clock = member.clock
    this.tracer = member.tracer
    this.joins = new Joins(member)
    this.#options = options
    this.#sites = new JobServers(member, () => this.allocator.onChange())
    this.allocator = new Allocator(member, (module) => this.#willingSites(module))
  }

  /**
   * Returns a module as a remote object.
   * @param module - the URL or absolute path of a file; on other hosts, it is at the same path in the project.
   * @param latest - gives the client that makes each call, for a module that outlives this member.
   */
  importModule<Module>(
    module: string | { readonly href: string },
    options: ImportOptions = {},
    latest: () => RunClient = () => this,
    gate: MemberGate = openGate,
  ): RemoteModule<Module> {
    const url = typeof module === 'string' ? module : module.href
    if (!/^([a-z][a-z0-9+.-]*:|\/)/i.test(url)) {
      throw new CardumenError('option-invalid', `"${url}" is not the URL or the absolute path of a module.`, {
        hint: "Use new URL('./job.ts', import.meta.url).",
      })
    }
    return remoteModule(
      new ModuleCaller({ client: this, code: this.codeForCalls(url), latest, gate }, url, options),
      url,
    )
  }

  /**
   * @throws CardumenError `process-failed`, `module-differs`, `name-unknown` (no member offers to run programs, or not
   * the one asked for).
   */
  async runProgram(module: string | { readonly href: string }, options: ProgramOptions = {}): Promise<RemoteProgram> {
    const url = typeof module === 'string' ? module : module.href
    checkKind(options)
    const mayHaveFolder = (this.#options.findInMount ?? options.systemFolder) !== undefined
    const folder = mayHaveFolder ? await this.folderFor(url, options) : undefined
    let refusals: Refusals | undefined
    for (;;) {
      const site = await this.choose({ module: url, on: options.on }, undefined, refusals)
      try {
        return await this.#startOrSend(site, url, { ...options, folder })
      } catch (error) {
        if (!isCardumenError(error, 'module-differs')) throw error
        this.onRefusal(site, url)
        refusals = { by: new Set(refusals?.by).add(site.address), error }
      }
    }
  }

  /** @internal The folder of the system in which a program is to work, if any. */
  folderFor(file: string | undefined, options: Parameters<typeof wantedFolder>[2]): Promise<WantedFolder | undefined> {
    const { findInMount, root } = this.#options
    return wantedFolder({ findInMount, root: root?.() }, file, options)
  }

  /** @internal The field by which a request names this process as its submitter. */
  submission(hasNamedFolder?: boolean): { readonly submitter?: Submitter } {
    const { people } = this.#options
    return people === undefined ? {} : { submitter: people.submitter(hasNamedFolder) }
  }

  /** @internal The variables of a program that this process submits. */
  variablesWith(given: ProgramOptions['env'] = {}): Record<string, string> {
    return this.#options.people?.variablesWith(given) ?? given
  }

  /** @internal Adds the caller's time and host to the folder, for a request. */
  stamped(folder: WantedFolder): SystemFolder & { readonly host: string | undefined } {
    return { ...folder, callerMs: this.clock.wallMs(), host: this.#options.project?.host }
  }

  async #startOrSend(site: JobServer, url: string, options: StartOptions): Promise<RemoteProgram> {
    const { bundles } = this.#options
    if (options.kind === 'user' && options.bundle === undefined) {
      assert(bundles !== undefined, 'the client of a system can send modules')
      return await this.#startOrSend(site, url, { ...options, bundle: await bundles.storeBriefly(url) })
    }
    try {
      return await this.#startProgram(site, url, options)
    } catch (refusal) {
      if ((options.bundle ?? options.folder?.program) !== undefined) throw refusal
      if (!isCardumenError(refusal, 'module-differs') || bundles === undefined || options.sendCode === false)
        throw refusal
      try {
        return await this.#startProgram(site, url, { ...options, bundle: await bundles.storeBriefly(url) })
      } catch (error) {
        throw isFailureOfSending(error) ? notSent(refusal, error) : error
      }
    }
  }

  async #startProgram(site: JobServer, url: string, options: StartOptions): Promise<RemoteProgram> {
    const { args = [], env = {}, detached = false, bundle, folder } = options
    const isLocal = (bundle ?? folder) === undefined
    const { workingFolder = isLocal ? this.#options.people?.currentFolder() : undefined } = options
    const capabilities = capabilitySet(options.capabilities ?? {})
    const { project } = this.#options
    const abroad = (bundle ?? folder?.program) === undefined &&
      project?.host !== undefined &&
      project.host !== this.hostOf(site) && {
        expected: {
          module: project.locationOf(url),
          places: locationsOf(project, undefined, workingFolder),
          files: project.versionOf(url).files,
        },
      }
    const request = {
      module: url,
      args,
      env: options.kind === 'user' ? env : this.variablesWith(env),
      capabilities: { ...capabilities },
      workingFolder,
      detached,
      startsSuspended: options.startsSuspended,
      ...abroad,
      ...this.submission(),
    }
    const start: Parameters<RunClient['startOn']>[2] = (callOptions) => {
      if (folder !== undefined) {
        const attached = { ...request, bundle, systemFolder: this.stamped(folder) }
        return site.run.start(attached, { timeoutMs: folderStartTimeoutMs })
      }
      if (bundle === undefined) return site.run.start(request, callOptions)
      const operation = options.kind === 'user' ? 'startUser' : 'start'
      return site.run[operation]({ ...request, bundle }, { timeoutMs: receiveTimeoutMs(bundle) })
    }
    return await this.startOn(site, url, start, options)
  }

  /** @internal Starts a program or an executable with the call that `start` makes. */
  async startOn(
    site: JobServer,
    url: string,
    start: (options: { timeoutMs: number }) => ReturnType<JobServer['run']['start']>,
    options: StreamOptions,
  ): Promise<RemoteProgram> {
    site.inFlight++
    try {
      const started = await start({ timeoutMs: programStartTimeoutMs })
      const of = { capability: started.process, memberId: site.memberId }
      const asker = { clock: this.clock, hasLeft: () => this.closed.aborted }
      const program = { module: url, site: site.address, pid: started.info.pid }
      const onJoin = (exit: Promise<unknown>): void => this.joins.onJoin(program, exit)
      return new RemoteProgram(this.#member.open(Process, started.process), of, options, asker, onJoin)
    } finally {
      site.inFlight--
      this.allocator.onChange()
    }
  }

  /** @internal The members that offer to run programs; this member itself if there are none, or `on` names it. */
  async sitesForExecutables(on: string | undefined): Promise<readonly JobServer[]> {
    if (this.closed.aborted) throw refusalAfter(this.#member.endError ?? endErrors.left, 'exec')
    if (on === this.#member.id) return [await this.#siteOn(on)]
    const sites = this.#sites.all()
    return sites.length > 0 ? sites : [await this.#localSite()]
  }

  startRun(...call: Parameters<FunctionCaller['start']>): ReturnType<FunctionCaller['start']> {
    assert(this.#options.startRun !== undefined, 'the client of a system can start durable runs')
    return this.#options.startRun(...call)
  }

  choose(
    { module, on }: Pick<CallPlan, 'module' | 'on'>,
    avoided: ReadonlySet<Address> | undefined,
    refusals?: Refusals,
  ): JobServer | Promise<JobServer> {
    if (refusals === undefined || this.closed.aborted) return this.#siteFor(module, on, avoided)
    const site =
      this.#sites.choose(module, new Set([...refusals.by, ...(avoided ?? [])])) ??
      this.#sites.choose(module, refusals.by)
    if (site === undefined || on !== undefined) throw refusals.error
    return site
  }

  onRefusal(site: JobServer, module: string): void {
    const refusing = this.#refusing.get(module) ?? new Set()
    if (refusing.size === 0) this.clock.after(refusalKeptMs, () => this.#refusing.delete(module), { background: true })
    this.#refusing.set(module, refusing.add(site.address))
  }

  hostOf(site: JobServer): string | undefined {
    return this.#member.members().find(({ address }) => address === site.address)?.host
  }

  /**
   * The default concurrency: twice the number of threads, so that none is idle while a result is on its way.
   * @param signal - aborts when the result is no longer needed.
   */
  async concurrency(signal: Signal): Promise<number> {
    const sites = this.#sites.all()
    if (sites.length === 0) return 2 * (await this.#localSite()).threads
    // The sites' own timers do not keep the process alive, but the caller is waiting for them here.
    const release = this.#member.clock.after(2 * loadTimeoutMs, () => undefined)
    signal.addEventListener('abort', release)
    await Promise.all(sites.filter((site) => site.doubt !== doubt.silent).map((site) => site.known))
    release()
    signal.removeEventListener('abort', release)
    return 2 * sites.reduce((sum, site) => sum + site.threads, 0)
  }

  codeForCalls(module: string): Code {
    return this.#options.project?.host === undefined ? {} : this.#codeOf(module, '')
  }

  codeForMap(module: string): Code {
    return this.#codeOf(module, `${this.#member.address} ${++this.#groups}`)
  }

  #codeOf(module: string, group: string): Code {
    const { project, bundles } = this.#options
    const version = new ExpectedVersion(project, module, group)
    const canSend = bundles !== undefined && project?.host !== undefined
    return { version, sender: canSend ? new ModuleSender(bundles, this.clock, module, version) : undefined }
  }

  /** Aborts when this member leaves. The reason is the error that its calls then fail with. */
  get closed(): Signal {
    return this.#closing.signal
  }

  async close(): Promise<void> {
    this.#closing.abort(this.#member.endError ?? endErrors.left)
    this.#sites.close()
    this.allocator.onChange()
    const local = this.#local
    const [started, site] = await Promise.allSettled([local?.started, local?.site])
    if (site.status === 'fulfilled') site.value?.close()
    if (started.status === 'fulfilled') await started.value?.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Avoids the members that have failed this call before, unless there is no other member. */
  #siteFor(
    module: string,
    on: string | undefined,
    avoided: ReadonlySet<Address> | undefined,
  ): JobServer | Promise<JobServer> {
    if (this.closed.aborted) throw refusalAfter(this.#member.endError ?? endErrors.left, module)
    if (on !== undefined) return this.#siteOn(on)
    const shunned = avoided ?? this.#refusing.get(module)
    return this.#sites.choose(module, shunned) ?? this.#sites.choose(module) ?? this.#localSite()
  }

  #willingSites(module: string): readonly JobServer[] {
    if (this.closed.aborted) return []
    const refusing = this.#refusing.get(module)
    return this.#sites.all().filter((site) => site.doubt !== doubt.silent && refusing?.has(site.address) !== true)
  }

  #siteOn(id: string): JobServer | Promise<JobServer> {
    const site = this.#sites.find(id)
    if (site !== undefined) return site
    if (id === this.#member.id) return this.#localSite()
    throw new CardumenError('name-unknown', `No member ${excerptOf(id)} offers to run functions and programs.`)
  }

  /** If the start fails, the next call tries again. */
  #localSite(): Promise<JobServer> {
    if (this.#local !== undefined) return this.#local.site
    const local = this.#startLocal()
    this.#local = local
    local.site.catch(() => {
      if (this.#local === local) this.#local = undefined
    })
    return local.site
  }

  #startLocal(): { readonly started: Promise<LocalRun>; readonly site: Promise<JobServer> } {
    const start = this.#options.startLocal
    if (start === undefined)
      throw new CardumenError('name-unknown', 'No member offers to run functions and programs.', {
        hint: 'Start members that do: cardumen up.',
      })
    const started = start()
    const site = started.then(async ({ capability }) => {
      const made = new JobServer(this.#member, capability, this.#member.address)
      await made.known
      return made
    })
    return { started, site }
  }
}

const callOptionNames = ['signal', 'timeoutMs', 'idempotent', 'on', 'allocation', 'sendCode', 'onProgress'] as const
const withOptionNames = [
  ...callOptionNames,
  'key',
  'replace',
  'onConflict',
  'deadlineMs',
  'retentionMs',
  'message',
  'debounce',
  'throttle',
  'transaction',
  ...jobOptionNames,
]

/** The member that calls a module, and the version that it expects. */
interface Sender {
  readonly client: RunClient
  readonly code: Code
  readonly latest: () => RunClient
  readonly gate: MemberGate
}

/** Calls the functions of one module with the options of its import or of one `with`. */
class ModuleCaller implements FunctionCaller {
  #sender: Sender
  readonly #module: string
  readonly #imported: ImportOptions
  readonly #own: RemoteCallOptions
  readonly #plans = new Map<string, CallPlan>()
  readonly #callOptions: CallOptions
  /** An option that only a start can honour. */
  readonly #startOption: string | undefined

  constructor(sender: Sender, module: string, imported: ImportOptions, own: RemoteCallOptions = {}) {
    this.#sender = sender
    this.#module = module
    this.#imported = imported
    this.#own = own
    this.#startOption = [
      'message',
      'debounce',
      'throttle',
      'transaction',
      'runAt',
      'attemptTimeoutMs',
      'crashes',
      'onConflict',
    ].find((name) => Reflect.get(own, name) !== undefined)
    this.#callOptions = callOptionsOf(this.#timeoutMs, own.signal)
  }

  call(name: string, args: readonly unknown[]): Promise<unknown> {
    const { signal, timeoutMs = this.#imported.timeoutMs } = this.#own
    return this.#sender.gate.call({ signal, timeoutMs }, (rest) =>
      rest.timeoutMs === undefined || Object.is(rest.timeoutMs, timeoutMs)
        ? this.#call(name, args)
        : this.with({ timeoutMs: rest.timeoutMs }).call(name, args),
    )
  }

  #call(name: string, args: readonly unknown[]): Promise<unknown> {
    const { interruptions } = this.#client
    let plan = this.#plans.get(name)
    if (plan === undefined) {
      plan = this.#planFor(name, this.#callOptions, [interruptions])
      this.#plans.set(name, plan)
    }
    return this.#start(plan, args)
  }

  map(name: string, items: Items<unknown>, options: MapOptions): RemoteMap<unknown> {
    checkOptionNames('map', options, ['concurrency', 'ordered', 'signal', 'onProgress'])
    const { gate } = this.#sender
    let plan: CallPlan | undefined
    return new FunctionMap(items, options, {
      closed: this.#client.closed,
      rejoined: gate.isOpen()
        ? undefined
        : (signal) => gate.call({ signal }, () => Promise.resolve(this.#client.closed)),
      signal: this.#own.signal,
      concurrency: (signal) => this.#client.concurrency(signal),
      call: (item, signal, counts) => {
        plan ??= {
          ...this.#planFor(name, callOptionsOf(this.#timeoutMs, signal), [this.#client.interruptions, counts]),
          ...this.#allowed(this.#client.codeForMap(this.#module)),
        }
        return this.#start(plan, [item])
      },
    })
  }

  targetOf(functionName: string): RemoteTarget {
    return { url: this.#module, functionName, options: { ...this.#imported, ...this.#own } }
  }

  start(target: RemoteTarget, args: readonly unknown[]): ReturnType<FunctionCaller['start']> {
    return this.#client.startRun(target, args)
  }

  with(options: RemoteCallOptions): FunctionCaller {
    checkOptionNames('with', options, withOptionNames)
    return new ModuleCaller(this.#sender, this.#module, this.#imported, { ...this.#own, ...options })
  }

  get #client(): RunClient {
    const { latest } = this.#sender
    const client = latest()
    if (client !== this.#sender.client) {
      this.#sender = { ...this.#sender, client, code: client.codeForCalls(this.#module) }
      this.#plans.clear()
    }
    return client
  }

  #start(plan: CallPlan, args: readonly unknown[]): Promise<unknown> {
    const { queue, delayMs, attempts } = this.#own as JobOptions & { readonly queue?: unknown }
    if (queue !== undefined || delayMs !== undefined || attempts !== undefined) {
      const message = `${plan.functionName}: a plain call would ignore queue, delayMs and attempts; use with({ … }).start(…).`
      return Promise.reject(new CardumenError('option-invalid', message))
    }
    const unfit = this.#startOption
    if (unfit !== undefined) {
      const message = `${plan.functionName}: a plain call would ignore ${unfit}; use with({ … }).start(…).`
      return Promise.reject(new CardumenError('option-invalid', message))
    }
    if (plan.allocation !== undefined && !allocations.includes(plan.allocation))
      return Promise.reject(invalidOption('allocation', plan.allocation, allocations.join(' or ')))
    const span = this.#client.tracer?.start(jobSpan('client', plan.module, plan.functionName))
    return span === undefined ? this.#send(plan, args) : within(span, () => this.#send(plan, args, span.context))
  }

  #send(plan: CallPlan, args: readonly unknown[], traceContext?: TraceContext): Promise<unknown> {
    return answerOf((resolve, reject) =>
      new RemoteCall(plan, encodeRequest(plan, args, traceContext), this.#client, resolve, reject).start(),
    )
  }

  #planFor(functionName: string, options: CallOptions, counts: readonly Interruptions[]): CallPlan {
    const { idempotent = false } = this.#imported
    return {
      module: this.#module,
      functionName,
      isIdempotent:
        this.#own.idempotent ?? (typeof idempotent === 'boolean' ? idempotent : idempotent.includes(functionName)),
      on: this.#own.on ?? this.#imported.on,
      allocation: this.#own.allocation ?? this.#imported.allocation,
      timeoutMs: this.#timeoutMs,
      options,
      counts,
      ...this.#allowed(this.#sender.code),
      wanted: this.#own.onProgress && 'progress',
      onProgress: this.#own.onProgress,
    }
  }

  #allowed({ version, sender }: Code): Code {
    return { version, sender: (this.#own.sendCode ?? this.#imported.sendCode) === false ? undefined : sender }
  }

  get #timeoutMs(): number {
    return this.#own.timeoutMs ?? this.#imported.timeoutMs ?? jobTimeoutMsDefault
  }
}

function callOptionsOf(timeoutMs: number, signal: CallOptions['signal']): CallOptions {
  return signal === undefined ? { timeoutMs } : { timeoutMs, signal }
}

/** @throws CardumenError `cannot-travel`, with the path to the value in the arguments that cannot be sent. */
function encodeRequest(
  { module, functionName, version }: CallPlan,
  args: readonly unknown[],
  traceContext: TraceContext | undefined,
): Uint8Array {
  const request: JobRequest =
    version === undefined ? [module, functionName, args] : [module, functionName, args, version.terms()]
  try {
    return encode(traceContext === undefined ? request : [module, functionName, args, request[3], traceContext])
  } catch (error) {
    if (!(error instanceof CardumenError)) throw error
    throw new CardumenError(error.code, `${functionName}: ${error.message.replace('$[2]', 'args')}`, {
      executed: 'no',
      cause: error,
    })
  }
}
