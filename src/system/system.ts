/**
 * `System` is the object that `join` returns, and the main entry point of the public API. A program starts jobs through
 * `open`, executes them with `serve`, and manages them through `runs` and `queue`.
 *
 * The class has little logic of its own. It documents the public methods, checks their options, and forwards them to
 * the *member*, which is this process's identity in the system (`src/kernel/member.ts`), or to the services of
 * `parts.ts`. If the process is taken for dead, it joins again as a new member (`memberships.ts`). So most calls pass a
 * *gate*, at which they wait until that is done.
 *
 * It reaches the outside only through the interfaces of `src/platform/`, so programs get the same object on a host and
 * in a simulation. `src/system/node/join.ts` creates it on a host.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { checkFlag, checkNumber, checkOptionalNumber, checkOptionNames } from '../base/option-checks.ts'
import type { Clock } from '../platform/clock.ts'
import { type Foreign, refusingMethods } from '../work/model/foreign-names.ts'
import { queuePathOf } from '../work/model/queue-names.ts'
import type { AuditRecord } from '../kernel/standard/audit.ts'
import { clientWithSpans, handlersWithSpans } from '../kernel/calls/call-spans.ts'
import { Capability } from '../kernel/capabilities/capability.ts'
import { checkCloseOptions, type CloseOptions } from '../kernel/closing-time.ts'
import { type Ending, refusalAfter, withCauseOf } from '../kernel/member-ending.ts'
import type { Member } from '../kernel/member.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import {
  type Client,
  clientOf,
  type Handlers,
  hasState,
  type ObjectOptions,
  type ObjectService,
  type Operations,
  type Service,
  type ServiceCallOptions,
} from '../kernel/service.ts'
import type { Accepting, OnArrival, Served, ServeOptions } from '../kernel/serving.ts'
import { Standard, type StandardClient } from '../kernel/standard/standard-service.ts'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { checkName } from '../base/name.ts'
import type { Random } from '../base/random.ts'
import type { Signal } from '../base/signal.ts'
import { sleep } from '../kernel/sleep.ts'
import { messageOf } from '../base/thrown.ts'
import type { Duration } from '../base/temporal.ts'
import { withInput, withInputs } from '../compute/programs/held-input.ts'
import {
  isWork,
  type ServedWork,
  type ServeWorkOptions,
  type Work,
  type WorkClient,
  type WorkedOff,
  type WorkOffOptions,
  workKey,
} from '../work/functions/interface.ts'
import { consuming } from '../files/storage/consuming.ts'
import type { Directory } from '../core/naming/directory/client.ts'
import { directoryIdentity } from '../core/naming/directory/interface.ts'
import type { MemberGate } from '../core/store/member-gate.ts'
import { gated, methodsOf, withCheckedHolds } from './gated-clients.ts'
import { Memberships } from './memberships.ts'
import { mayBeFile } from '../core/naming/file-objects.ts'
import type { Parts } from './parts.ts'
import type { SystemEnvironment } from './system-environment.ts'
import type { Queue, QueueOptions, Runs } from '../work/run-types.ts'
import type { DurableModule } from '../compute/jobs/durable-module.ts'
import { capabilitySet, type CapabilitySet, rootName } from '../core/naming/environment.ts'
import type { Files } from '../files/storage/interface.ts'
import { lazyFiles } from '../files/storage/lazy-files.ts'
import type { RegionOptions, Region, Segment, Segments } from '../files/memory/interface.ts'
import type { KeepOptions, ModuleUrl, ServiceDescription, Services } from '../compute/keeper/interface.ts'
import type { Group } from '../coordination/groups/interface.ts'
import type { SignallingSemaphore, SystemEvent, SystemSemaphoreOptions } from '../coordination/signalling/interface.ts'
import type { TupleSpace } from '../coordination/tuples/interface.ts'
import type { Leader, LeadOptions, Term } from '../coordination/leaders/interface.ts'
import type { SystemLock, SystemSemaphore } from '../coordination/locks/interface.ts'
import type {
  IfState,
  ObjectClient,
  ObjectHandlers,
  ObjectServeOptions,
  ObjectTransaction,
  ServedObjects,
  TransactionOptions,
} from '../work/objects/object-types.ts'
import { mayBeResource } from '../core/naming/resources/rows.ts'
import { followRoot, readRoot, readRootIfRevoked, withCurrentRoot } from '../core/naming/directory/root.ts'
import type { ImportOptions } from '../compute/jobs/remote-module.ts'
import type { ExecOptions, ProgramOptions, RemoteProgram } from '../compute/programs/remote-program.ts'
import type { TogetherOptions, TogetherProgram } from '../compute/together/interface.ts'
import type { OfferOptions, RunServer } from '../compute/server.ts'
import type {
  OptionsFor,
  Schedule,
  ScheduledFunction,
  ScheduleInterval,
  Schedules,
} from '../work/schedules/interface.ts'
import type {
  PublishOptions,
  ReadTopicOptions,
  SubscribedMessages,
  SubscribeOptions,
  Subscription,
  Topic,
  TopicMessage,
} from '../coordination/topics/interface.ts'
import { isWorkList, serveEach } from './work-lists.ts'
import type { WorkOff } from './work-off.ts'
import { beginHold, checkWrite } from '../work/replay/step.ts'

/** Inside the declaration below, the name `System` would be that of the other file. */
type WholeSystem = System

declare module '../core/system-type.ts' {
  interface DeclaredTypes {
    readonly system: WholeSystem
  }
}

/** Reads what was done to names and capabilities. */
export interface AuditReader {
  /** Newest first; at most 10,000. */
  read(options?: { readonly entriesMax?: number }): AsyncIterable<AuditRecord>
}

/** The options of `system.revoke`. */
export interface RevokeOptions {
  /** Revokes only this capability, which must have been narrowed from the one given, or the one with this branch. */
  readonly branch?: Capability | string
}

type StartEnvironment = SystemEnvironment & { readonly Parts: typeof Parts }

const workOffMsMin = 100
const workOffMsMax = 86_400_000
const serveOptionNames = ['name', 'nameRights', 'concurrency', 'mailbox', 'identity', 'objects'] as const
const callOptionNames = ['signal', 'timeoutMs', 'semantics', 'priority', 'replicas', 'vote'] as const
const programOptionNames = [
  'args',
  'env',
  'capabilities',
  'stdin',
  'workingFolder',
  'systemFolder',
  'copyFolder',
  'on',
  'signal',
  'faultsTo',
] as const

/**
 * A program's membership of a system, which `join` returns. Most programs need six of its members:
 *
 * - {@link System.serve} executes the functions of a work in this process.
 * - {@link System.open} starts them: `system.open(work).fn.start(…)`.
 * - {@link System.runs} finds, cancels and retries their runs.
 * - {@link System.queue} limits, pauses and counts jobs.
 * - {@link System.schedule} starts runs at set times.
 * - {@link System.close} leaves, after running steps have finished.
 *
 * Three others only sound like durable work: `run` starts a module as a process, `exec` starts an executable, and `map`
 * maps memory or a file.
 */
// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- the end of this file defines the merged methods
export class System implements AsyncDisposable {
  /**
   * The capabilities that this process started with, by name. `root`, if present, is the directory where `directory`
   * and all paths begin.
   */
  readonly environment: CapabilitySet
  readonly #memberships: Memberships
  readonly #machine: StartEnvironment
  #onStopAsked: (options: CloseOptions) => void = (options) => {
    this.close(options).catch((error: unknown) => this.#warnOfClosing(error))
  }
  #servingCount = 0
  #workOff: WorkOff | undefined
  /** Set once `workOff` was called, and resolves when it has answered. No close takes longer than that. */
  #workedOff: Promise<unknown> | undefined
  #files: Files | undefined
  #directory: Directory | undefined
  #runs: Runs | undefined
  #schedules: Schedules | undefined
  #services: Services | undefined

  /**
   * @internal Creates the system for a member that has joined, and starts the services that every member has. Programs use
   * `join`.
   * @throws CardumenError `cancelled` if `signal` has aborted meanwhile. After any error the member has left the
   * system.
   */
  static async start(member: Member, environment: StartEnvironment, signal?: Signal): Promise<System> {
    let system: System | undefined
    try {
      const chosen = (await environment.chooseCapabilities?.(member)) ?? environment.capabilities
      const given = chosen ?? { [rootName]: await readRoot(member) }
      const current = environment.followsRoot === true ? await readRootIfRevoked(member) : undefined
      const joined = new System(member, environment, withCurrentRoot(capabilitySet(given), current))
      system = joined
      // A member that joins again is not checked, or one outdated process could lock out a running system.
      if (environment.joinsAnyRelease !== true) await joined.#parts.checkReleases(signal)
      await joined.#parts.serveMember((options) => joined.stop(options))
      if (signal?.aborted === true) throw joiningCancelled(signal)
      return joined
    } catch (error) {
      if (system !== undefined) await system.close()
      else {
        await member.close()
        await member.engine.close()
      }
      throw error
    }
  }

  private constructor(member: Member, machine: StartEnvironment, capabilities: CapabilitySet) {
    this.#machine = machine
    this.environment = capabilities
    this.#memberships = new Memberships(this.#wire(member), machine.rejoining, async (next) => {
      const parts = this.#wire(next)
      await parts
        .serveMember((options) => this.stop(options))
        .catch(async (error: unknown) => {
          await parts.close({ timeoutMs: 0 }).catch(() => undefined)
          throw error
        })
      return parts
    })
    this.#memberships.rejoined.add((former) => this.#parts.work.inheritImports(former.work))
  }

  #wire(member: Member): Parts {
    const machine = this.#machine
    member.background.warn = (text) => machine.warn(text)
    // A simulation treats every warning as a violation. So it gets no warnings that the program is not to blame for:
    // notices, and late calls of the directory or a worker.
    const { isSimulated = false } = machine
    if (!isSimulated) member.notices.add((text) => machine.warn(text))
    member.late.add((operations) => {
      if (!isSimulated || operations.some((each) => !/^(directory|runner|process)\./.test(each)))
        machine.warn(lateText(operations))
    })
    const parts = new machine.Parts(member, machine, this.environment[rootName], this)
    if (machine.followsRoot === true)
      followRoot(member, (root) => {
        Object.assign(this, { environment: withCurrentRoot(this.environment, root) })
        parts.continueWithRoot(this.environment[rootName])
      })
    return parts
  }

  get #parts(): Parts {
    return this.#memberships.current
  }

  get #gate(): MemberGate {
    return this.#memberships.gate
  }

  get #member(): Member {
    return this.#memberships.current.member
  }

  /** @internal Lets Cardumen's own servers and clients survive a rejoin, like the program's. */
  get memberships(): Memberships {
    return this.#memberships
  }

  /** @internal The current member and its services, for Cardumen's own tools. A getter, so that logging a system omits it. */
  get internals(): Parts {
    return this.#parts
  }

  /** This member's name, which is unique among the live members. */
  get name(): string {
    return this.#member.id
  }

  /** The folder on this machine that holds the system's state. */
  get stateFolder(): string {
    return this.#machine.stateFolder
  }

  /** This member's clock: the machine's on a host, a virtual one in a simulation. */
  get clock(): Clock {
    return this.#member.clock
  }

  /** Random numbers; in a simulation they follow from the seed. Do not use them for secrets. */
  get random(): Random {
    return this.#member.random
  }

  /**
   * Resolves after at least this long on `clock`. Keeps the process alive meanwhile.
   * @throws CardumenError `cancelled` as soon as the signal aborts; `option-invalid` if the duration is out of range.
   */
  async sleep(duration: Duration, options: { readonly signal?: Signal } = {}): Promise<void> {
    checkOptionNames('sleep', options, ['signal'])
    await sleep(this.clock, duration, options.signal)
  }

  /**
   * Resolves when this process is no longer a member: it left, was declared dead while it could not run, its engine
   * failed, or Cardumen found a bug in itself. All its calls have failed by then. A program that uses this deals with the
   * end itself: its system does not join again, unless it was joined with `rejoin: true`.
   */
  get ended(): Promise<Ending> {
    return this.#memberships.watch()
  }

  /**
   * Makes this process a worker for a work: it executes the work's runs on this thread, whichever member has started
   * them. With a list, the options apply to each work separately, and the result controls them all.
   * @throws CardumenError `closed`, `option-invalid`, and what the engine throws.
   */
  serve(work: Work | readonly Work[], options?: ServeWorkOptions): Promise<ServedWork>
  /**
   * Serves a service from this process, under a name if one is given. A service with `state` has no name: this member
   * becomes one of the owners of its durable objects.
   * @throws CardumenError `closed`, `name-invalid` (also for an identity that is reserved for the system),
   * `option-invalid`, `port-taken`, and what the engine throws.
   */
  serve<Ops extends Operations, Schema extends StandardSchemaV1 = StandardSchemaV1>(
    service: Service<Ops> & { readonly objects?: ObjectOptions<Schema> },
    handlers: IfState<Schema, ObjectHandlers<Ops, NoInfer<Schema>>, Handlers<Ops>>,
    options?: IfState<Schema, ObjectServeOptions, ServeOptions>,
  ): Promise<IfState<Schema, ServedObjects, Served>>
  async serve(
    service: Service | Work | readonly Work[],
    handlers?: object,
    options?: ServeOptions & ObjectServeOptions,
  ): Promise<ServedObjects> {
    if (isWorkList(service) || isWork(service)) {
      const serve = (work: Work): Promise<ServedWork> => this.#serveWork(work, handlers)
      const served = await (isWorkList(service) ? serveEach(service, serve) : serve(service))
      if (this.#machine.copy !== undefined) await this.#parts.compute.kept.reportReady(undefined)
      return served
    }
    checkService('serve', service, 'a work, a list of works or a service, as in system.serve([shop, mails])')
    if (hasState(service)) {
      const objects = await this.#memberships.keep(`the objects of ${service.name}`, (parts) =>
        parts.work.objects.serve(service, handlers as object, options),
      )
      if (this.#machine.copy !== undefined) await this.#parts.compute.kept.reportReady(service)
      return objects
    }
    if (options !== undefined) checkOptionNames('serve', options as ServeOptions, serveOptionNames)
    if (options?.identity === directoryIdentity)
      throw new CardumenError(
        'name-invalid',
        `The identity "${directoryIdentity}" is reserved for the system; choose another.`,
      )
    if (options?.identity !== undefined) checkName(options.identity)
    const { tracer } = this.#member
    const given = handlers as Handlers<Operations>
    const served = await this.#keepServed(service, () =>
      this.#member.serve(service, tracer ? handlersWithSpans(tracer, service, given) : given, options),
    )
    if (this.#machine.copy !== undefined)
      await this.#parts.compute.kept.reportReady(
        service,
        served.capabilityFor(0, options?.nameRights),
        options?.concurrency,
      )
    return served
  }

  /**
   * For a process that must end, such as a cron route or a Lambda: does what a permanent worker would do now for the works
   * that are served here, and then **closes the system**. It waits for what comes due within `forMs`, and hands back what
   * it cannot finish. It answers in time even if the database does not. Calls at the same time share one answer, within the shortest of their times.
   * @throws CardumenError `option-invalid`, also if nothing is served; `closed`; and what the engine throws.
   */
  async workOff(options: WorkOffOptions): Promise<WorkedOff> {
    checkOptionNames('workOff', options, ['forMs'])
    const forMs = checkNumber('forMs', options.forMs, { kind: 'duration', least: workOffMsMin, most: workOffMsMax })
    if (this.#workOff === undefined) {
      if (this.#member.isClosing || this.#member.endError !== undefined)
        throw new CardumenError('closed', 'workOff was called on a system that is closed, or has lost its lease.', {
          hint: 'workOff closes the system, so join and serve again before each call.',
        })
      if (!this.#parts.work.durableServer.offer.hasCode)
        throw new CardumenError('option-invalid', 'workOff was called in a process that serves no work.', {
          hint: 'Call "await system.serve(work)" first.',
        })
      this.#workOff = this.#parts.workOff(forMs, (closing) => this.#memberships.close(closing))
      this.#workedOff = this.#workOff.answer.catch(() => undefined)
    } else this.#workOff.limit(forMs)
    try {
      return await this.#workOff.answer
    } finally {
      this.#workOff = undefined
    }
  }

  async #serveWork(work: Work, options: ServeWorkOptions | undefined): Promise<ServedWork> {
    const serving = `${this.#member.address}.${++this.#servingCount}`
    const served = await this.#memberships.keep(
      `the work ${work[workKey].name}`,
      (parts) => parts.work.serve(work, options, serving),
      (parts, { concurrency }) => parts.work.serve(work, { ...options, concurrency }, serving),
    )
    this.#machine.onServed?.(work)
    return served
  }

  /** Serves the service again after each rejoin, until it is closed or has moved away. */
  #keepServed({ name }: Service, serve: () => Promise<Served>): Promise<Served> {
    const kept = this.#memberships.keep(`the service ${name}`, serve, ({ member }, former) => member.resume(former))
    if (!this.#memberships.mayRejoin) return kept
    return kept.then((served) => {
      const move = served.moveTo.bind(served)
      return Object.assign(served, { moveTo: (...given) => move(...given).then(() => served.close()) } as Served)
    })
  }

  /**
   * Has the daemons keep a program running, and binds `path` to the first service that it serves. Resolves when the
   * declaration and the module are stored. An earlier declaration is replaced, as in an upgrade if the program differs.
   * @throws CardumenError `option-invalid`, also for dependencies in a circle; `right-missing`, `module-failed`.
   */
  async keep(path: string, module: ModuleUrl, options?: KeepOptions): Promise<ServiceDescription> {
    checkWrite('system', 'keep')
    return await this.#gate.call(options, async (rest) =>
      (await this.#parts.compute.kept.client()).keep(path, module, rest, this.environment),
    )
  }

  /** The kept services, whichever process has declared them. */
  get services(): Services {
    return (this.#services ??= gated(
      this.#gate,
      this.#memberships.follow(({ compute }) => compute.kept.services),
      methodsOf.services,
    ))
  }

  /**
   * Lets other members move this service here (`served.moveTo`). `onArrival` is called for each move, and takes the
   * service with `arrival.serve(handlers)`; if it throws or returns before that, the service stays where it is.
   * @throws CardumenError `closed`, `option-invalid`, and what the engine throws.
   */
  accept<Ops extends Operations>(service: Service<Ops>, onArrival: OnArrival<Ops>): Promise<Accepting>
  async accept(service: Service, onArrival: OnArrival<Operations>): Promise<Accepting> {
    if (typeof onArrival !== 'function') throw invalidOption('The second argument of accept', onArrival, 'a function')
    if (hasState(service)) throw invalidOption('The service to accept', service.name, 'one without durable objects')
    const { tracer } = this.#member
    const onEach: OnArrival<Operations> = (arrival) =>
      onArrival({
        ...arrival,
        serve: (given, options) =>
          this.#keepServed(service, () =>
            arrival.serve(tracer ? handlersWithSpans(tracer, service, given) : given, options),
          ),
      })
    return await this.#memberships.keep(`accepting ${service.name}`, ({ member }) => member.accept(service, onEach))
  }

  /**
   * Creates a durable object with its first state, unless it exists, and resolves to its capability.
   * @throws CardumenError `right-missing`, `wrong-kind`, `state-refused`; `timed-out` if no member serves the service.
   */
  async createObject(
    service: ObjectService,
    path: string,
    options?: { readonly signal?: Signal; readonly timeoutMs?: number },
  ): Promise<Capability> {
    checkWrite('system', 'createObject')
    return await this.#gate.call(options, (rest) => this.#parts.work.objects.create(service, path, rest))
  }

  /**
   * Commits the calls that `work` makes through its argument together, or none of them if it throws. Transactions are
   * serialisable. After a conflict `work` runs again, so it should have no other effects.
   * @throws what `work` throws; CardumenError `transaction-too-large`, `timed-out`, `cancelled`.
   */
  async transaction<Result>(
    work: (transaction: ObjectTransaction) => Result | Promise<Result>,
    options?: TransactionOptions,
  ): Promise<Result> {
    if (options?.key === undefined) checkWrite('system', 'transaction')
    return await this.#gate.call(options, (rest) => this.#parts.work.objects.transactions.run(work, rest))
  }

  /** Starts runs of a work, which any member that serves it executes. */
  open<Functions extends Work>(work: Functions): WorkClient<Functions>
  /** A typed client for a durable object. Its first call creates a path that does not exist. */
  open<Ops extends Operations>(service: ObjectService<Ops>, target: string | Capability): ObjectClient<Ops>
  /**
   * A typed client for a name (`indexer`, or `/mail/indexer` in the directory), whose servers share the calls, or for
   * the object of a capability. Default: the name of the service. Nothing is sent before its first call.
   */
  open<Ops extends Operations>(service: Service<Ops>, ...given: readonly [target?: string | Capability]): Client<Ops>
  open(service: Service | Work, ...given: readonly [target?: string | Capability]): object {
    if (isWork(service)) return this.#parts.work.open(service)
    checkService('open', service, 'one work or service, as in system.open(defineWork("shop"))')
    // An explicit `undefined`, such as a missing capability, must not fall back to the service's name.
    const target = given.length === 0 ? service.name : (given[0] as string | Capability)
    const { tracer } = this.#member
    const current = this.#memberships.perMember((parts) =>
      hasState(service) ? parts.work.objects.open(service, target) : this.#open(service, target),
    )
    const client = forwardingClient(service, this.#gate, current as () => Calls)
    return tracer ? clientWithSpans(tracer, service, client, target) : client
  }

  #open(service: Service, target: string | Capability): object {
    const isFound =
      target instanceof Capability ? isServedOnDemand(target) : typeof target === 'string' && target.startsWith('/')
    if (!isFound) return this.#member.open(service, target)
    return this.#member.openFound(service, async (options) => {
      const found = typeof target === 'string' ? (await this.directory.lookup(target, options)).capabilities : [target]
      for (const capability of found.filter(isServedOnDemand)) {
        const copies =
          service.prefix === Standard.prefix ? undefined : await this.#parts.compute.kept.copiesAt(capability, options)
        if (copies !== undefined) return { forNow: copies }
        await this.#parts.ensureServed(capability)
      }
      return found
    })
  }

  /**
   * A client for the operations that every object has, whatever its service: `info`, `status`, `touch`, `destroy`,
   * `getParams`…
   */
  standard(target: string | Capability): StandardClient {
    const client = this.open(Standard, target)
    const { getparams: getParams, setparams: setParams, ...others } = client
    return clientOf(Standard, Object.entries({ ...others, getParams, setParams })) as object as StandardClient
  }

  /**
   * Revokes capabilities. Without `branch`, all capabilities of the object are refused from now on, which needs the
   * right `admin`. With it, only one that was narrowed from `capability`, and all made from that. Resolves to the
   * capability that opens the object afterwards. By then the revocation is durable if the server's identity is kept.
   */
  async revoke(capability: Capability, options: RevokeOptions = {}): Promise<Capability> {
    checkWrite('system', 'revoke')
    checkRevokeOptions(options)
    const { branch } = options
    const standard = this.standard(capability)
    if (branch === undefined) return (await standard.revoke({})) ?? capability
    await standard.revoke(typeof branch === 'string' ? { branch } : { capability: branch })
    return capability
  }

  /**
   * The root directory that this process was given.
   * @throws CardumenError `root-absent` if it was given none.
   */
  get directory(): Directory {
    return (this.#directory ??= this.#followDirectory(({ directory }) => directory))
  }

  #followDirectory(make: (parts: Parts) => Directory): Directory {
    const followed: Directory = this.#memberships.follow(make, (current) => {
      const follow = ({ capability }: Directory): Directory =>
        capability === followed.capability ? followed : this.openDirectory(capability)
      return {
        open: (...given) =>
          current()
            .open(...given)
            .then(follow),
        create: (...given) =>
          current()
            .create(...given)
            .then(follow),
        restrict: (restriction) => follow(current().restrict(restriction)),
        watch: (...[path = '/', options = {}]: Parameters<Directory['watch']>) => {
          let rest = options
          return this.#memberships.repeatLoop(options.signal, () =>
            current().watchWithPosition(path, rest, (from) => (rest = { ...options, from })),
          )
        },
      }
    })
    return gated(this.#gate, followed, methodsOf.directory)
  }

  /** Immutable, replicated files, by capability or by their paths below the root directory. */
  get files(): Files {
    return (this.#files ??= this.#followFiles((parts) =>
      lazyFiles(
        () => parts.files.store(),
        () => parts.directory.capability,
      ),
    ))
  }

  #followFiles(make: (parts: Parts) => Files): Files {
    const gate = this.#gate
    let unhashed: Files | undefined
    const files = this.#memberships.follow(
      make,
      (current): Partial<Files> => ({
        put: (path, source, options) =>
          consuming(source, (held) => gate.call(options, (rest) => current().put(path, held, rest))),
        create: (source, options) =>
          consuming(source, (held) => gate.call(options, (rest) => current().create(held, rest))),
        withoutHashing: () => (unhashed ??= this.#followFiles(() => current().withoutHashing())),
        at: (directory) => this.#followFiles(() => current().at(directory)),
      }),
    )
    return gated(gate, files, methodsOf.files)
  }

  /** Memory that programs on several hosts share. */
  get segments(): Segments {
    const memory = (): Promise<Segments> => this.#parts.files.memory.get()
    const segments: Segments = {
      create: async (...given) => (await memory()).create(...given),
      open: async (...given) => (await memory()).open(...given),
      restore: async (...given) => (await memory()).restore(...given),
    }
    return gated(this.#gate, segments, methodsOf.segments)
  }

  /**
   * Maps a segment of memory or a file into this process. To call a function for each item, use `step.map` or `startMany`.
   * @throws CardumenError `right-missing`, `wrong-kind`, `out-of-bounds`, `too-large`, and errors of the directory.
   */
  async map(target: Segment | string | Capability, options?: RegionOptions): Promise<Region> {
    return await this.#gate.call(options, async (rest) => (await this.#parts.files.memory.get()).map(target, rest))
  }

  /** The audit: who entered, changed, revoked and destroyed what. */
  get audit(): AuditReader {
    return { read: (options) => this.#gate.stream(undefined, () => this.#readAudit(options)) }
  }

  /**
   * A module as a remote object: each call of one of its functions runs on the member that suits best at that moment,
   * and never blocks that member's own thread. If no member offers to run functions, this process starts threads of its
   * own.
   * @param module - `new URL('./job.ts', import.meta.url)`
   */
  import<Module>(module: string | { readonly href: string }, options?: ImportOptions): DurableModule<Module> {
    if (options !== undefined)
      checkOptionNames('import', options, ['timeoutMs', 'idempotent', 'on', 'allocation', 'sendCode'])
    const imported = this.#parts.compute.jobs.importModule<Module>(
      module,
      options,
      () => this.#parts.compute.jobs,
      this.#gate,
    ) as DurableModule<Module>
    this.#parts.work.onImported(typeof module === 'string' ? module : module.href)
    return imported
  }

  /** The runs of durable functions, whichever process has started them. `open` starts one; `run` starts a process. */
  get runs(): Runs {
    return (this.#runs ??= gated(
      this.#gate,
      this.#memberships.follow(({ work }) => work.runs),
      methodsOf.runs,
    ))
  }

  /**
   * A queue for durable runs, by its path or its capability. The name `mails` stands for `/queues/mails`. A path is created at
   * first use. `options` change the limits that they name for the whole system, and `null` removes one.
   * `serve`, `workOff` and `close` wait until they are stored.
   * @throws CardumenError `name-invalid`, `option-invalid`.
   */
  queue(target: string | Capability, options?: QueueOptions & Foreign<'queueOptions'>): Queue {
    return gated(this.#gate, this.#parts.work.queues.open(queuePathOf(target), options), methodsOf.queue)
  }

  /**
   * Starts a run of `remote` at each instant of a cron pattern or an interval, once for the whole system, until the schedule ends or is removed.
   * It replaces an earlier schedule of this path, and is on disk when this resolves.
   * @throws CardumenError `option-invalid`, also for a pattern that never fires; `right-missing`, `module-failed`.
   */
  async schedule<Params extends unknown[]>(
    target: string | Capability,
    pattern: string | ScheduleInterval,
    remote: ScheduledFunction<Params>,
    ...[options]: OptionsFor<Params>
  ): Promise<Schedule> {
    checkWrite('system', 'schedule')
    const declared = await this.#gate.call(options, (rest) =>
      this.#parts.work.schedules.declare(target, pattern, remote, rest ?? {}),
    )
    return this.#memberships.mayRejoin ? this.#scheduleAt(target, true) : declared
  }

  /** The schedules, whichever process has declared them. */
  get schedules(): Schedules {
    return (this.#schedules ??= this.#memberships.follow<Schedules>(
      ({ work }) => work.schedules,
      () => ({ get: (target) => this.#scheduleAt(target, false) }),
    ))
  }

  #scheduleAt(target: string | Capability, hasExisted: boolean): Schedule {
    const handle = this.#memberships.follow(({ work }) => work.schedules.handleOf(target, hasExisted))
    return gated(this.#gate, handle, methodsOf.schedule)
  }

  /**
   * Runs a module as a separate process, on the member that suits best. It starts with the capabilities given here, or
   * else, unless it is a user process, with those of this process. Resolves when it has started.
   *
   * It is not durable: `open` starts a durable run, and `runs` finds it. For another executable than Node, use `exec`.
   */
  async run(module: string | { readonly href: string }, options: ProgramOptions = {}): Promise<RemoteProgram> {
    checkWrite('system', 'run')
    checkOptionNames('run', options, [
      ...programOptionNames,
      'kind',
      'detached',
      'sendCode',
      'bundle',
      'startsSuspended',
    ])
    const wanted = { capabilities: options.kind === 'user' ? {} : this.environment, ...options }
    return await withInput(wanted, (given) =>
      this.#gate.call({ signal: options.signal }, () => {
        if (!this.#parts.compute.faults.concerns(given)) return this.#parts.compute.jobs.runProgram(module, given)
        return this.#parts.compute.faults
          .environmentOf(given)
          .then((env) => this.#parts.compute.jobs.runProgram(module, { ...given, env }))
      }),
    )
  }

  /**
   * Starts programs at the same time, each on a different member, or none of them. Waits for enough members, and resolves
   * to the programs in the given order. If one is later lost with its member or gets SIGKILL, the others are killed.
   * @throws CardumenError `timed-out`, `cancelled`, `process-failed`, `option-invalid`. With `executed: 'no'`, no program
   * has run; otherwise a member failed in the last step, and those that had started are killed.
   */
  async runTogether<const Programs extends readonly TogetherProgram[]>(
    programs: Programs,
    options: TogetherOptions = {},
  ): Promise<{ -readonly [Index in keyof Programs]: RemoteProgram }> {
    const started = await withInputs<TogetherProgram, RemoteProgram[]>(programs, async (held) => {
      const runTogether =
        this.#machine.preloaded?.runTogether ?? (await import('../compute/together/client.ts')).runTogether
      return await this.#gate.call(options, (rest) =>
        runTogether({ client: this.#parts.compute.jobs, member: this.#member, run: this.run.bind(this) }, held, rest),
      )
    })
    return started as { [Index in keyof Programs]: RemoteProgram }
  }

  /**
   * Runs any executable, without a shell, on the host that suits best among those that have it. Resolves when it has
   * started. Read its `stdout`: it waits for a reader, as with a pipe. It is not durable. For a module, use `run`.
   * @throws CardumenError `executable-unavailable`, `name-unknown`, `option-invalid`, `cancelled`.
   */
  async exec(file: string, options: ExecOptions = {}): Promise<RemoteProgram> {
    checkWrite('system', 'exec')
    checkOptionNames('exec', options, [
      ...programOptionNames,
      'arch',
      'terminal',
      'priority',
      'timeoutMs',
      'memoryMegabytesMax',
      'isFolderImplied',
      'slurm',
    ])
    return await withInput(options, (given) =>
      this.#gate.call({ signal: options.signal }, async () => {
        const executables = await this.#parts.compute.executables()
        return await executables.start(file, { ...given, capabilities: options.capabilities ?? this.environment })
      }),
    )
  }

  /**
   * Offers this process's cores to the system: functions and programs of other members run here, on threads and in
   * processes beside this one.
   */
  async offerRun(options: OfferOptions = {}): Promise<RunServer> {
    checkOptionNames('offerRun', options, ['threads', 'memoryMegabytesMax', 'acceptCode'])
    return await this.#memberships.keep('its offer to run', (parts) =>
      parts.compute.startRun({ isPublic: true, ...options }),
    )
  }

  /**
   * Serves the directory from this process whenever no other member does. Without such an offer, a member that needs
   * the directory and finds no server serves it itself, or if it only calls, asks a member that serves.
   */
  async offerDirectory(): Promise<void> {
    await this.#memberships.keep('its offer of the directory', async ({ directories }) => {
      await directories.offer()
      return directories
    })
  }

  /**
   * Opens a directory by its capability, for example one from an argument or result of a call. Nothing is sent before
   * its first call.
   */
  openDirectory(capability: Capability): Directory {
    return this.#followDirectory(({ directories }) => directories.directory(capability))
  }

  /**
   * A lock for all members, named by a path in the directory or by its capability. A path is created at first use.
   * @throws CardumenError `name-invalid`, `option-invalid`.
   */
  lock(target: string | Capability): SystemLock {
    return this.#lock(target, 'lock', 1)
  }

  #lock(target: string | Capability, kind: 'lock' | 'semaphore', units: number): SystemSemaphore {
    return withCheckedHolds(
      gated(this.#gate, this.#parts.coordination.lock(target, kind, units), methodsOf.lock),
      kind,
      target,
    )
  }

  /**
   * A semaphore that starts with no units is for signalling: any member may release a unit, and a member's death
   * releases none.
   */
  semaphore(target: string | Capability, units: 0): SignallingSemaphore
  /** A semaphore that signals, and starts with `units`. */
  semaphore(target: string | Capability, units: number, options: { readonly recover: false }): SignallingSemaphore
  /** Like `lock`, but with `units` that can be held at the same time. */
  semaphore(target: string | Capability, units: number, options?: { readonly recover?: true }): SystemSemaphore
  semaphore(
    target: string | Capability,
    units: number,
    options: SystemSemaphoreOptions = {},
  ): SystemSemaphore | SignallingSemaphore {
    checkOptionNames('semaphore', options, ['recover'])
    const { recover = units !== 0 } = options
    checkFlag('recover', recover)
    return recover
      ? this.#lock(target, 'semaphore', units)
      : gated(this.#gate, this.#parts.coordination.signallingSemaphore(target, units), methodsOf.signallingSemaphore)
  }

  /**
   * A flag that all members can set and wait for, named like a lock.
   * @throws CardumenError `name-invalid`, `option-invalid`.
   */
  event(target: string | Capability): SystemEvent {
    return gated(this.#gate, this.#parts.coordination.event(target), methodsOf.event)
  }

  /**
   * Runs `work` when this member is the leader, and again after each term that was cut short. Resolves to its result if
   * it ends by itself; to undefined when the signal has aborted or the system closes.
   * @throws what `work` throws; CardumenError `lease-lost` if this member was taken for dead and does not join again,
   * `option-invalid`, `right-missing`, `wrong-kind`, and errors of the directory.
   */
  async lead<Result>(
    target: string | Capability,
    options: LeadOptions,
    work: (term: Term) => Result | Promise<Result>,
  ): Promise<Result | undefined> {
    checkOptionNames('lead', options, ['signal', 'priority'])
    const hold = beginHold('leadership of', target)
    try {
      return await this.#memberships.repeat(options.signal, ({ member, coordination }) => {
        member.reach.beginServing()
        return coordination.leaders.lead(target, options, work)
      })
    } finally {
      hold.isOver = true
    }
  }

  /** The leader, as last seen; undefined if there is none, or it is making way for a higher priority. */
  async leader(target: string | Capability, options: { readonly signal?: Signal } = {}): Promise<Leader | undefined> {
    checkOptionNames('leader', options, ['signal'])
    return await this.#gate.call(options, (rest) => this.#parts.coordination.leaders.current(target, rest.signal))
  }

  /** Yields what `leader` would return, now and after each change, until the signal aborts or the system closes. */
  watchLeader(
    target: string | Capability,
    options: { readonly signal?: Signal } = {},
  ): AsyncIterable<Leader | undefined> {
    checkOptionNames('watchLeader', options, ['signal'])
    return this.#memberships.repeatLoop(options.signal, ({ coordination }) =>
      coordination.leaders.watch(target, options.signal),
    )
  }

  /**
   * Resolves when the message is on disk. Waits for an engine that is away, by default for 30 seconds.
   * @throws CardumenError `input-refused`, `too-large`, `right-missing`, `timed-out`, `cancelled`, `disk-full`.
   */
  async publish<Input>(topic: Topic<Input, unknown>, message: NoInfer<Input>, options?: PublishOptions): Promise<void> {
    checkWrite('system', 'publish')
    await this.#gate.call(options, (rest) => this.#parts.coordination.topics.publish(topic, message, rest))
  }

  /**
   * Yields the messages of a durable subscription, each at least once, until the signal aborts or the system closes. The
   * next turn of the loop acknowledges a message; after `break` or a throw it is delivered again. A message that
   * the schema refuses is set aside as failed.
   * @throws CardumenError `right-missing`, `subscription-unknown`, `lease-lost`.
   */
  subscribe<Output>(topic: Topic<unknown, Output>, options: SubscribeOptions): SubscribedMessages<Output> {
    let current: SubscribedMessages<Output> | undefined
    const messages = this.#memberships.repeatLoop(
      (options as SubscribeOptions | undefined)?.signal,
      ({ member, coordination }) => {
        member.reach.beginServing()
        current = coordination.topics.subscribe(topic, options)
        return current
      },
    )
    if (messages === current) return current
    return Object.assign(messages, {
      extend: async (timeLimitMs?: number) => (await current?.extend(timeLimitMs)) ?? false,
    })
  }

  /**
   * Yields a topic's messages in order, from now or after a number, until the signal aborts or the system closes. It
   * leaves no subscription behind.
   * @throws CardumenError `right-missing`, `object-unknown`, `option-invalid`, `lease-lost`.
   */
  readTopic<Output>(
    topic: Topic<unknown, Output>,
    options?: ReadTopicOptions,
  ): AsyncGenerator<TopicMessage<Output>, void> {
    let after: number | undefined
    return this.#memberships.repeatLoop(options?.signal, ({ coordination }) =>
      coordination.topics.read(
        topic,
        after === undefined ? options : { ...options, after },
        (position) => (after = position),
      ),
    )
  }

  /** Inspects and steers the subscription that consumers name with `as`. */
  subscription(topic: Topic, name: string): Subscription {
    return gated(
      this.#gate,
      this.#memberships.follow(({ coordination }) => coordination.topics.subscription(topic, name)),
      methodsOf.subscription,
    )
  }

  /**
   * A tuple space, named by a path or by its capability. A path is created at first use. The schema must give objects or
   * arrays, and accept its own output.
   * @throws CardumenError `name-invalid`, `option-invalid`.
   */
  tuples<Input, Tuple extends object>(
    target: string | Capability,
    schema: StandardSchemaV1<Input, Tuple>,
  ): TupleSpace<Tuple, Input> {
    return gated(
      this.#gate,
      this.#memberships.follow((parts) => parts.coordination.tuples(target, schema)),
      methodsOf.tuples,
    ) as unknown as TupleSpace<Tuple, Input>
  }

  /**
   * A group of processes that get the same messages in the same order, named by a path or by its capability. A path is
   * created at first use.
   * @throws CardumenError `name-invalid`, `option-invalid`.
   */
  group<Message = unknown, State = unknown>(target: string | Capability): Group<Message, State> {
    return gated(
      this.#gate,
      this.#memberships.follow((parts) => parts.coordination.group(target)),
      methodsOf.group,
    ) as Group<Message, State>
  }

  /** The live members, as last seen. */
  members(): readonly MemberEntry[] {
    return this.#member.members()
  }

  /** Calls `listener` whenever a member has died or left. Returns a function that removes the listener. */
  onMemberLeft(listener: (entry: MemberEntry) => void): () => void {
    return this.#listen('left', listener)
  }

  onMemberJoined(listener: (entry: MemberEntry) => void): () => void {
    return this.#listen('joined', listener)
  }

  /** After joining again, the listener also hears of the members that have joined or left in between. */
  #listen(event: 'joined' | 'left', listener: (entry: MemberEntry) => void): () => void {
    let stop = this.#member[event].add(listener)
    const stopFollowing = this.#memberships.rejoined.add(({ member: former }) => {
      stop = this.#member[event].add(listener)
      const from = event === 'left' ? former : this.#member
      const without = event === 'left' ? this.#member : former
      const known = new Set(without.members().map(({ address }) => address))
      for (const entry of from.members()) if (entry.id !== former.id && !known.has(entry.address)) listener(entry)
    })
    return () => {
      stopFollowing()
      stop()
    }
  }

  /**
   * Sets what happens when this member is asked to stop (`cardumen down`). By default it closes, with the options that
   * the listener also gets.
   */
  onStop(listener: (options: CloseOptions) => void): void {
    this.#onStopAsked = listener
  }

  stop(options: CloseOptions = {}): void {
    checkCloseOptions(options)
    this.#onStopAsked(options)
  }

  /**
   * Leaves: takes no more calls and jobs, which then go to other members, and lets running ones finish for up to 10
   * seconds, or `timeoutMs`. After that, calls of this program that are still in progress fail. If a handler calls
   * `close`, it does not wait for that handler's own call. Calling `close` again with `timeoutMs: 0` ends the wait.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkCloseOptions(options)
    const closed = this.#memberships.close(options)
    await (this.#workedOff === undefined ? closed : Promise.race([closed, this.#workedOff]))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async *#readAudit(options: Parameters<AuditReader['read']>[0]): AsyncGenerator<AuditRecord> {
    if (options !== undefined) checkOptionNames('audit.read', options, ['entriesMax'])
    checkOptionalNumber('entriesMax', options?.entriesMax, { kind: 'count', allowsInfinity: true })
    // The engine closes a moment after its member has ended.
    if (this.#member.endError !== undefined) throw refusalAfter(this.#member.endError, 'audit')
    try {
      yield* this.#member.audit.read(options)
    } catch (error) {
      throw withCauseOf(this.#member.endError, 'audit', error)
    }
  }

  /** The program did not start this close and does not await it, so it could not catch the error. */
  #warnOfClosing(error: unknown): void {
    this.#machine.warn(`This member was asked to stop and left, but closing failed: ${messageOf(error)}`)
  }
}

export function joiningCancelled({ reason: cause }: Signal): CardumenError {
  return new CardumenError('cancelled', 'Joining was cancelled.', { cause })
}

function lateText(operations: readonly string[]): string {
  const names = [...new Set(operations)]
  const counts = names.map((name) => `${name} (${operations.filter((each) => each === name).length})`)
  return `These calls were still running when their server closed: ${counts.join(', ')}. Use close({ timeoutMs }) to give them more time.`
}

/** Without `branch` everything is revoked, so options whose `branch` is undefined must be refused too. */
function checkRevokeOptions(options: RevokeOptions): void {
  checkOptionNames('revoke', options, ['branch'])
  const isMeant = Object.keys(options).length > 0
  if (!isMeant || options.branch !== undefined) return
  throw new CardumenError(
    'option-invalid',
    'The options of revoke must have `branch`, a capability or its branch; leave them out to revoke everything.',
  )
}

type Calls = Readonly<Record<string, (input: never, options?: ServiceCallOptions) => unknown>>

/**
 * Passes each call to the client of the current member, and refuses unknown options. The kernel cannot, because
 * Cardumen's own callers pass extra fields. The client of a durable object checks its options itself.
 */
function forwardingClient(service: Service, gate: MemberGate, current: () => Calls): object {
  const isChecked = !hasState(service)
  return clientOf(
    service,
    Object.keys(current()).map((operation) => {
      const subject = `${service.name}.${operation}`
      const isStream = service.operations[operation]?.stream === true
      const call: Calls[string] = (input, options) => {
        try {
          if (isChecked) checkOptionNames(subject, options ?? {}, callOptionNames)
        } catch (error) {
          if (isStream) throw error
          return Promise.reject(error)
        }
        const send = (rest: typeof options): never => current()[operation]?.(input, rest) as never
        return isStream ? gate.stream(options, send) : gate.call(options, send)
      }
      return [operation, call]
    }),
  )
}

function isServedOnDemand(capability: Capability): boolean {
  return mayBeResource(capability) || mayBeFile(capability)
}

// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- the next statement defines these
export interface System extends Foreign<'system'> {}
Object.defineProperties(System.prototype, refusingMethods('system'))

function checkService(method: string, value: Service | undefined, expected: string): void {
  if (value?.operations === undefined) throw invalidOption(`The first argument of ${method}`, 'not valid', expected)
}
