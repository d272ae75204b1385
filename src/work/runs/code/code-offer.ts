/**
 * Keeps track of the code with which this member can execute durable runs. It publishes that in the member's worker
 * row, from which all members work out who claims which runs (`live-workers.ts`). When this member has claimed a run,
 * `codeOf` supplies the code to execute.
 *
 * Code comes in two forms. A *work* is a named set of functions, and its runs go to the members that serve it. A
 * *module* is a file that is loaded on a thread. A member that offers its threads to others takes the runs of every
 * module, and any other member those of the modules that it has imported. `own-code.ts` chooses the versions.
 *
 * To *review* is to work all this out again, and to rewrite the row if it has changed. Nothing here reads, writes or
 * watches until the system's first run is started, or a work is served.
 *
 * A *member* is a process that has joined the system. A run can be *pinned* to one version of a module. A *bundle* is a
 * stored copy of that version's files, from which workers execute the run after a deployment. A *move* records that a
 * module was renamed, so that runs under its former name still find their code.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { coalesced } from '../../../base/coalesced.ts'
import type { Signal } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { followKeys, type Following } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Execute } from '../../model/journal.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { request } from '../../../core/store/engine-request.ts'
import type { Retry } from '../../../core/store/retry.ts'
import { type BundlePacker, runName, type Threads } from '../../model/module-code.ts'
import { durableFeature, modulePrefix } from './interface.ts'
import type { Code, LocalWork, OfferedCode } from './code.ts'
import { Declarer } from './declarer.ts'
import type { Moves } from './module-moves.ts'
import { type ChosenCode, OwnCode } from './own-code.ts'
import { OwnRow } from './own-row.ts'
import { PinnedBundles } from './pinned-bundles.ts'
import { type KnownWorkers, servingFor, type WorkerLimits } from './live-workers.ts'
import type { Versions } from './module-versions.ts'

/** How often a member checks whether the files of a missing module have arrived. */
const filesPollMs = 2_000
/** `serve` waits this long for an engine that has stopped answering in the middle of it. */
const publishMsMax = 30_000

export interface OfferOptions {
  bundles(this: void): BundlePacker
  readonly versions: Versions
  readonly workers: KnownWorkers
  readonly warnings: { warnOnce(subject: string, text: string): void; onMissing(module: string): void } | undefined
  /** A confined member has few rights, so it must not take runs that other members could execute. */
  readonly isConfined: boolean
  /** The threads that the member has for its own jobs. */
  ownThreads(): Promise<Threads>
}

interface Parts extends OfferOptions {
  readonly closed: Signal
  readonly retry: Retry
  /** Called before the member's row is first written. A failed call is retried. */
  serveWorker(): Promise<Capability>
  onWorkersChanged(): void
}

export class CodeOffer {
  /** Writes this member's worker row. */
  readonly row: OwnRow
  readonly bundles: PinnedBundles
  /** The threads that execute modules. Undefined until a module's code is first requested. */
  threads: Threads | undefined
  readonly #member: Member
  readonly #options: Parts
  /** The pools of threads that this member offers for the code of other programs. */
  readonly #offered = new Set<Threads>()
  /** By URL, whether the program itself has imported the module, and not only one of its jobs. */
  readonly #importedUrls = new Map<string, boolean>()
  /** The works that are not closed, in the order in which they were served. */
  readonly #servedWorks = new Set<LocalWork>()
  /** The work of each module. If a work is served twice, as after a hot reload, the later wins until it is closed. */
  #works: ReadonlyMap<string, LocalWork> = new Map()
  /** The modules of which runs were started. */
  readonly #modules = new Set<string>()
  /** By module, the version that this member has published and will execute. */
  #chosen: ReadonlyMap<string, ChosenCode> = new Map()
  readonly #ownCode: OwnCode
  /** Stores the defaults and queue limits of the served works, for callers that lack their code. */
  readonly #declarer: Declarer
  #publishedWorks: ReadonlyMap<string, LocalWork> = new Map()
  /** By module, the digest of the files from which this member has last started a run. */
  readonly #starting = new Map<string, string>()
  /** The modules whose bundles this member would execute. */
  #bundled: ReadonlySet<string> = new Set()
  /** The offer that was last written, as JSON, so that an unchanged one is not written again. */
  #published: string | undefined
  #moduleRows: Following | undefined
  /** The reference by which other members call this worker. Undefined until its row is first written. */
  #capability: Capability | undefined
  #nextReview: { readonly atMs: number; readonly cancel: Cancel } | undefined
  #isInUse = false
  #isLeaving = false
  readonly #execute: Execute = (run, events) => this.threads?.execute(run, events)
  /** Resolves at the next write that finds the disk full. */
  #diskFull = Promise.withResolvers<void>()
  readonly #retry: Retry = (work) =>
    this.#options.retry(() =>
      work().catch((error: unknown) => {
        if (isCardumenError(error, 'disk-full')) {
          this.#diskFull.resolve()
          this.#diskFull = Promise.withResolvers()
        }
        throw error
      }),
    )
  readonly #publishNext = coalesced(
    () => (this.#options.closed.aborted ? undefined : this.#retry(() => this.#publish())),
    (error) => this.#member.background.report('publish the code that it offers', error),
  )

  constructor(member: Member, options: Parts) {
    this.#member = member
    this.#options = options
    const review = (): void => void this.review()
    this.#ownCode = new OwnCode({ ...options, member, review, reviewAfter: (ms) => this.#reviewAfter(ms) })
    this.#declarer = new Declarer({
      ...options,
      member,
      retry: this.#retry,
      order: options.versions.order,
      works: () => this.#publishedWorks,
    })
    this.bundles = new PinnedBundles({
      ...options,
      member,
      host: options.versions.host,
      threads: async () => [...this.#offered][0] ?? (await options.ownThreads()),
      acceptsCode: () => [...this.#offered][0]?.acceptsCode,
      versionOf: async (module) => (await this.codeOf(module))?.version,
      onChanged: review,
    })
    this.row = new OwnRow(member)
    // The member is *suspected* when its row was marked because its event loop was blocked. A review clears the mark.
    this.row.suspected.add(review)
    member.onceInUse(durableFeature, () => this.#onInUse())
  }

  /** Whether this member serves a work, has imported a module, or offers its threads. */
  get hasCode(): boolean {
    return this.#offered.size + this.#importedUrls.size + this.#works.size > 0
  }

  /** Whether this member offers code that runs on threads, and not only works. */
  get hasModules(): boolean {
    return this.#chosen.size > 0
  }

  /** Begins to follow the other workers, once the system is known to use durable runs. */
  #onInUse(): void {
    if (this.#isInUse) return
    this.#isInUse = true
    this.#member.onServersChanged(runName, () => void this.review())
    this.#options.workers.changed.add(() => {
      this.#options.onWorkersChanged()
      if (this.#publishedWorks.size > 0) void this.#declarer.review()
      if (this.#modules.size > 0) void this.review()
    })
    void this.review()
  }

  /**
   * Begins to serve a work, and resolves when other members can see that. If the engine's disk is full, it resolves at
   * once, and the work is published when there is space again. A short-lived worker must still reach its `workOff`, and
   * a permanent one must not exit.
   * @throws CardumenError from the engine.
   */
  async add(work: LocalWork): Promise<void> {
    await request(this.#member, { subject: `serve ${work.url}` }, async (progress) => {
      await this.#declarer.beforeServing(work, (path) => {
        progress.obstacle = `It waits for the queue ${path}. Only the directory can create a new one: "cardumen doctor" shows whether its server answers.`
      })
      progress.obstacle = undefined
      await progress.transact({ then: [inUseMark(durableFeature)] })
    })
    this.#warnOfDroppedQueues(work)
    this.#servedWorks.add(work)
    this.#onInUse()
    const offered = Promise.race([this.#diskFull.promise, this.#onWorksChanged()])
    await settlesWithin(this.#member.clock, publishMsMax, offered)
  }

  #warnOfDroppedQueues({ url, version, queues }: LocalWork): void {
    const earlier = this.#works.get(url)
    if (earlier === undefined || earlier.version === version || queues === undefined) return
    if (this.#servingsOf(earlier).some((each) => each.queues?.join() === queues.join())) return
    this.#options.warnings?.warnOnce(
      `served ${url}`,
      `The work ${workNameOf(url)} is now served with other functions, which replace the earlier ones in this process, also for their queues. To serve both, give each work its own name.`,
    )
  }

  /** The served works with the same name and version as the given work, oldest first. */
  #servingsOf({ url, version }: LocalWork): LocalWork[] {
    return [...this.#servedWorks].filter((each) => each.url === url && each.version === version)
  }

  /** @param queue - undefined for a run that is not a job. */
  workOf(module: string, queue: string | undefined): LocalWork | undefined {
    const latest = this.#works.get(this.#ownCode.currentOf(module))
    return this.#servedWorks.size === this.#works.size ? latest : latest && servingFor(this.#servingsOf(latest), queue)
  }

  /** The calls of `serve` whose slots the module's runs take. None unless it is a work. */
  servingsOfModule(module: string): readonly LocalWork[] {
    const latest = this.#works.get(this.#ownCode.currentOf(module))
    return latest === undefined ? [] : this.#servingsOf(latest)
  }

  /** Whether this member has code for the module now. Its row may not say so yet, or may still say so. */
  has(module: string): boolean {
    const current = this.#ownCode.currentOf(module)
    return this.#works.has(current) || this.#chosen.has(current) || this.#bundled.has(module)
  }

  /**
   * False while the work's queues may still have the limits of a release whose workers have left (`Declarer.mayClaim`).
   * The listeners of `settled` should ask again.
   */
  mayClaim(module: string): boolean {
    const work = this.#works.get(this.#ownCode.currentOf(module))
    return work === undefined || this.#declarer.mayClaim(work)
  }

  get settled(): Declarer['settled'] {
    return this.#declarer.settled
  }

  remove(work: LocalWork): void {
    this.#servedWorks.delete(work)
    void this.#onWorksChanged()
  }

  async #onWorksChanged(): Promise<void> {
    this.#works = new Map([...this.#servedWorks].map((work) => [work.url, work]))
    await this.review()
    await this.#declarer.review()
  }

  /**
   * Call this before a start, so that older code does not get the run. Resolves when other members can see that this
   * member has the files.
   */
  async beforeStart(module: string, url: string): Promise<void> {
    const files = this.#importedUrls.has(url) ? this.#options.versions.filesAt(url) : undefined
    if (files === undefined || this.#starting.get(module) === files.digest) return
    this.#modules.add(module)
    this.#onInUse()
    await this.review()
    this.#starting.set(module, files.digest)
  }

  onOffered(threads: Threads): void {
    this.#offered.add(threads)
    void this.review()
    threads.closed.addEventListener('abort', () => {
      this.#offered.delete(threads)
      void this.review()
    })
  }

  onImported(url: string, isByJob: boolean): void {
    if (this.#importedUrls.get(url) === true || (isByJob && this.#importedUrls.has(url))) return
    this.#importedUrls.set(url, !isByJob)
    void this.review()
  }

  /** Resolves when other members can see that this member cannot load the module. */
  async onLoadFailed(module: string, code: Code): Promise<void> {
    this.#ownCode.onLoadFailed(module, code)
    await this.review()
  }

  /** Offers nothing from now on. */
  withdraw(): void {
    this.#isLeaving = true
    void this.review()
  }

  async close(): Promise<void> {
    this.#nextReview?.cancel()
    this.row.close()
    await Promise.all([this.#moduleRows?.close(), this.#ownCode.close(), this.bundles.close()])
  }

  /** Brings this member's row up to date, after any review that is under way. A spurious call is harmless. */
  review(): Promise<unknown> {
    return this.#isInUse && (this.hasCode || this.#capability !== undefined) ? this.#publishNext() : Promise.resolve()
  }

  #reviewAfter(delayMs: number): void {
    const { clock } = this.#member
    const atMs = clock.now() + delayMs
    if (atMs >= (this.#nextReview?.atMs ?? Infinity)) return
    this.#nextReview?.cancel()
    const onDue = (): void => {
      this.#nextReview = undefined
      void this.review()
    }
    this.#nextReview = { atMs, cancel: clock.after(Math.ceil(delayMs), onDue, { background: true }) }
  }

  /**
   * Performs one review. It collects the three kinds of code that this member can execute: modules from files, served
   * works, and bundles. A member that is leaving offers none, and one that has never had any writes no row. The row is
   * written only if the offer has changed, or to clear the mark of a blocked event loop.
   */
  async #publish(): Promise<void> {
    const offersThreads = this.#offered.size > 0
    const moves = await this.#ownCode.moves()
    const owned = this.#isLeaving ? new Map<string, ChosenCode>() : await this.#modulesHere(offersThreads, moves)
    const works = this.#isLeaving ? [] : [...this.#works.values()]
    const stored = await this.bundles.versions()
    // A process that only serves works may be unable to start threads.
    const bundles = !this.#isLeaving && (offersThreads || this.#importedUrls.size > 0) ? stored : undefined
    this.#bundled = new Set(Object.keys(bundles ?? {}))
    if (owned.size + works.length + this.#bundled.size === 0 && !offersThreads && this.#capability === undefined) return
    const code = new Map([...owned].map(([module, { live }]) => [module, live]))
    for (const work of works) code.set(work.url, await this.#ownCode.workOf(work))
    this.#capability ??= await this.#options.serveWorker()
    this.#ownCode.addFormerNames(code, moves)
    const limits = [...code.keys()].flatMap((module) => {
      const work = works.find(({ url }) => url === this.#ownCode.currentOf(module))
      return work === undefined ? [] : [[module, limitsOf(this.#servingsOf(work))] as const]
    })
    // For a while after its event loop was blocked, the member is on *probation*. Its row then says `wasBlocked`, so
    // that background tasks go to other workers. Another review ends that.
    const { probationLeftMs } = this.row
    if (probationLeftMs > 0) this.#reviewAfter(probationLeftMs)
    const offer = {
      // A member that *stands by* has the module, but leaves its runs to a member that offers threads.
      modules: [...code].flatMap(([module, { isStandby }]) => (isStandby === true ? [] : module)),
      code: Object.fromEntries(code),
      offersThreads,
      ...(bundles && { bundles }),
      ...(works.length > 0 && { limits: Object.fromEntries(limits) }),
      ...(probationLeftMs > 0 && { wasBlocked: true }),
    }
    if (offer.modules.length > 0) this.#member.reach.beginServing()
    const text = JSON.stringify(offer)
    if (text !== this.#published || this.row.isSuspected) {
      this.#published = undefined
      const entry = await this.row.write({ capability: this.#capability, ...offer })
      this.#published = text
      this.#chosen = owned
      this.#options.workers.onPublished(entry)
    }
    this.#chosen = owned
    this.#publishedWorks = new Map(works.map((work) => [work.url, work]))
  }

  /**
   * Chooses a version for each module that this member can execute from files. That depends on its role:
   *
   * - `offers`: it offers threads, so it considers every module of which a run was started.
   * - `stands by`: another member offers threads. It considers only its own imports, and none if it is confined.
   * - `alone`: no member offers threads, so it executes its own imports itself.
   *
   * If the files of a module are missing, it warns and looks again later.
   */
  async #modulesHere(offersThreads: boolean, moves: Moves): Promise<Map<string, ChosenCode>> {
    const { versions, workers, warnings, isConfined } = this.#options
    const role = offersThreads ? 'offers' : this.#member.servers(runName).length > 0 ? 'stands by' : 'alone'
    const owned = new Map<string, ChosenCode>()
    if (role !== 'offers' && (this.#importedUrls.size === 0 || (isConfined && role === 'stands by'))) return owned
    this.#moduleRows ??= await followKeys(this.#member, modulePrefix, (module) => {
      this.#modules.add(module)
      void this.review()
    })
    const imported = new Map<string, string>()
    for (const [url, isOwn] of this.#importedUrls)
      if (isOwn || !offersThreads) imported.set(await versions.idOf(url), url)
    const others = [...this.#modules].filter((module) => !imported.has(module))
    // Older rows may know an imported module by another identifier. `takeOver` records that as a move.
    if (!isConfined) await this.#ownCode.takeOver(others, [...imported.values()])
    const targets = [...moves.values()].filter((module) => workNameOf(module) === undefined)
    for (const module of new Set([...this.#modules, ...targets])) {
      if (!offersThreads && !imported.has(module)) continue
      await workers.start()
      const choose = (): Promise<ChosenCode | undefined> => this.#ownCode.moduleOf(module, imported.get(module), role)
      const chosen = await this.#options
        .retry(choose)
        .catch(reportAs(this.#member, 'choose the code of a module', ['module-failed', 'module-differs']))
      if (chosen !== undefined) owned.set(module, chosen)
      else if (!moves.has(module)) {
        warnings?.onMissing(module)
        this.#reviewAfter(filesPollMs)
      }
    }
    return owned
  }

  /**
   * The code with which to execute a claimed run. Undefined if this member does not have the module, or is leaving. The
   * kind `absent` means that it has only bundles of the module, which serve only pinned runs.
   */
  codeOf(module: string, queue?: string): Promise<OfferedCode | undefined> {
    const current = this.#ownCode.currentOf(module)
    const own = this.#chosen.has(current)
      ? this.#chosenCodeOf(current)
      : Promise.resolve(this.#isLeaving ? undefined : this.workOf(current, queue))
    if (!this.#bundled.has(module) || this.#isLeaving) return own
    return own.then((code) => code ?? { kind: 'absent', version: '' })
  }

  /**
   * The code of a module that is loaded from files. If those have changed since the last review, or a run has since
   * been started, perhaps from newer files, it reviews first. Undefined if that gives no current version.
   */
  async #chosenCodeOf(module: string): Promise<Code | undefined> {
    const { versions } = this.#options
    let owned = this.#chosen.get(module)
    // Read the latest start directly. If the watch lags, a run could begin on files that its own start has replaced.
    const start =
      owned?.startRevision === undefined
        ? undefined
        : await versions
            .lastStart(module)
            .catch(reportAs(this.#member, 'read the latest start of a module', engineOutage))
    const isCurrent = (each: ChosenCode | undefined): each is ChosenCode =>
      each !== undefined && versions.filesAt(each.files.url)?.digest === each.files.digest
    if (!isCurrent(owned) || (start?.revision ?? 0) > (owned.startRevision ?? 0)) {
      await this.review()
      owned = this.#chosen.get(module)
    }
    const [offered] = this.#offered
    if (owned === undefined || this.#isLeaving) return undefined
    this.threads = offered ?? (await this.#options.ownThreads())
    if (!isCurrent(owned)) return undefined
    const expected = versions.expectedAt(owned.files.url)
    const { version, release } = owned.live
    const { url } = owned.files
    return { kind: 'module', url, version, release, terms: expected.terms(), expected, execute: this.#execute }
  }
}

function limitsOf(works: readonly LocalWork[]): WorkerLimits {
  return {
    queues: works.some(({ queues }) => queues === undefined) ? undefined : works.flatMap(({ queues = [] }) => queues),
    slots: works.map(({ slots }) => slots.count),
    ...(works.some(({ reserve }) => reserve !== undefined) && { servings: works.map(({ queues }) => ({ queues })) }),
  }
}
