/**
 * Makes a member a runner of durable runs: says which modules it takes, serves `Runner`, and dispatches its share of
 * the runs.
 *
 * A member that offers its threads has every module, and any other those that it has imported; `own-code.ts` says in
 * which version. A work goes to the members that serve it. Nothing here reads, writes or watches until the system's first
 * run is started, or a work is served.
 */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import { signalSource } from '../../../../base/signal.ts'
import { fromUtf8 } from '../../../../base/text.ts'
import { follow, type Following } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import { inUseMark } from '../../../../kernel/ports/server-rows.ts'
import type { Served } from '../../../../kernel/serving.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import { workNameOf } from '../../../../platform/work-targets.ts'
import { request } from '../../../../store/request.ts'
import type { Contents } from '../../../contents/client.ts'
import type { Bundles } from '../../../compute/bundles/client.ts'
import { runName, type Threads } from '../../../compute/interface.ts'
import type { RunMeter } from '../../../members/run-meter.ts'
import { Dispatcher } from './dispatcher.ts'
import { durableFeature, Runner, modulePrefix } from '../state/interface.ts'
import { FormerNames } from '../code/former-names.ts'
import { JobBatches } from './job-batches.ts'
import type { Moves } from '../code/module-moves.ts'
import { OwnCode, type ChosenCode } from '../code/own-code.ts'
import { OwnRow } from '../code/own-row.ts'
import type { Code, LocalWork, RunContext } from './owned-run.ts'
import { PinnedBundles } from '../code/pinned-bundles.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import { bellPrefixOf, livePrefix } from '../state/rows.ts'
import { RunTable } from './run-table.ts'
import { RunnerMemory } from './runner-memory.ts'
import type { Runners } from '../code/runners.ts'
import type { Starts } from '../start/starts.ts'
import type { StuckWarnings } from './stuck-warnings.ts'
import type { Versions } from '../code/versions.ts'

/** How often a member looks whether the files of a module that it lacks have arrived. */
const filesPollMs = 2_000
/** Most calls only wait for the outcome of a run. */
const callsMax = 16_384
/** Well within the time after which an idle thread ends. */
const sampleEveryMs = 2_000
const sampleEntries = 64

export interface DurableServerOptions {
  readonly contents: Contents
  readonly bundles: Bundles
  readonly starts: Starts
  readonly meter: RunMeter
  readonly versions: Versions
  readonly runners: Runners
  readonly warnings: StuckWarnings | undefined
  /** Confined code must not run with its few rights what other members could run with theirs. */
  readonly isConfined: boolean
  /** The threads that the member has for its own jobs. */
  ownThreads(): Promise<Threads>
}

export class DurableServer {
  readonly #member: Member
  readonly #options: DurableServerOptions
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #batches: JobBatches
  readonly #row: OwnRow
  readonly #dispatcher: Dispatcher
  readonly #closing = signalSource()
  readonly #offered = new Set<Threads>()
  /** Each with whether the program itself has imported it, and not only one of its jobs. */
  readonly #importedUrls = new Map<string, boolean>()
  /** In the order in which they were served. */
  readonly #servedWorks = new Set<LocalWork>()
  /** By module. If a work is served twice, as after a hot reload, the later counts until it is closed. */
  #works: ReadonlyMap<string, LocalWork> = new Map()
  /** The modules of which runs were started, and what this member has of them. */
  readonly #modules = new Set<string>()
  #chosen: ReadonlyMap<string, ChosenCode> = new Map()
  readonly #ownCode: OwnCode
  readonly #formerNames: FormerNames
  /** By module, the digest of the files from which this member has last started a run. */
  readonly #starting = new Map<string, string>()
  /** The modules of which this member would execute bundles. */
  #bundled: ReadonlySet<string> = new Set()
  #published: string | undefined
  #threads: Threads | undefined
  #moduleRows: Following | undefined
  #bells: Following | undefined
  #served: Served | undefined
  #nextReview: { readonly atMs: number; readonly cancel: Cancel } | undefined
  #isInUse = false
  #isLeaving = false
  #lastReview: Promise<void> = Promise.resolve()
  #isReviewDue = false

  constructor(member: Member, options: DurableServerOptions) {
    this.#member = member
    this.#options = options
    const { versions, runners } = options
    this.#ownCode = new OwnCode({ member, versions, runners, reviewAfter: (delayMs) => this.#reviewAfter(delayMs) })
    this.#formerNames = new FormerNames(member, versions, () => this.#review())
    this.#context = {
      member,
      runners,
      order: versions.order,
      bundles: new PinnedBundles({
        member,
        runners,
        bundles: options.bundles,
        host: versions.host,
        isConfined: options.isConfined,
        closed: this.#closing.signal,
        threads: async () => [...this.#offered][0] ?? (await options.ownThreads()),
        acceptsCode: () => [...this.#offered][0]?.acceptsCode,
        versionOf: async (module) => (await this.#context.codeOf(module))?.version,
        onChanged: () => this.#review(),
      }),
      engine: member.engine,
      contents: options.contents,
      starts: options.starts,
      meter: options.meter,
      closed: this.#closing.signal,
      trials: { current: undefined },
      execute: (run, events) =>
        (run.terms === undefined ? this.#works.get(run.moduleUrl) : this.#threads)?.execute(run, events),
      codeOf: (module) => {
        const own = this.#codeOf(this.#formerNames.currentOf(module))
        if (!this.#bundled.has(module) || this.#isLeaving) return own
        return own.then((code) => code ?? { url: module, version: '', kind: 'absent' })
      },
      onLoadFailed: (module, code) => {
        this.#ownCode.onLoadFailed(this.#formerNames.currentOf(module), code)
        return this.#reviewed()
      },
      memory: new RunnerMemory(),
      warn: (subject, text) => options.warnings?.warnOnce(subject, text),
    }
    this.#table = new RunTable(this.#context)
    this.#row = new OwnRow(member)
    this.#row.marked.add(() => this.#review())
    this.#batches = new JobBatches(this.#context, this.#table, this.#row)
    this.#dispatcher = new Dispatcher(member, runners, () => this.#context.bundles.collect())
    options.runners.own = this.#table
    member.onceInUse(durableFeature, () => this.#onInUse())
  }

  #onInUse(): void {
    if (this.#isInUse) return
    this.#isInUse = true
    this.#member.onServersChanged(runName, () => this.#review())
    this.#options.runners.changed.add(() => {
      this.#onRunnersChanged()
      if (this.#modules.size > 0) this.#review()
    })
    this.#review()
  }

  /** Resolves when the other members can see that this one takes its runs. @throws CardumenError what the engine throws. */
  async add(work: LocalWork): Promise<void> {
    await request(this.#member, { subject: `serve ${work.url}` }, (progress) =>
      progress.transact({ then: [inUseMark(durableFeature)] }),
    )
    this.#servedWorks.add(work)
    this.#onInUse()
    await this.#onWorksChanged()
  }

  remove(work: LocalWork): void {
    this.#servedWorks.delete(work)
    void this.#onWorksChanged()
  }

  #onWorksChanged(): Promise<void> {
    this.#works = new Map([...this.#servedWorks].map((work) => [work.url, work]))
    return this.#reviewed()
  }

  /** Call this before a start. Resolves when the other members can see that this one has the files, so older code does not get the run. */
  async beforeStart(module: string, url: string): Promise<void> {
    const files = this.#importedUrls.has(url) ? this.#options.versions.filesAt(url) : undefined
    if (files === undefined || this.#starting.get(module) === files.digest) return
    this.#modules.add(module)
    this.#onInUse()
    await this.#reviewed()
    this.#starting.set(module, files.digest)
  }

  onOffered(threads: Threads): void {
    this.#offered.add(threads)
    this.#review()
    threads.closed.addEventListener('abort', () => {
      this.#offered.delete(threads)
      this.#review()
    })
  }

  onImported(url: string, isByJob: boolean): void {
    if (this.#importedUrls.get(url) === true || (isByJob && this.#importedUrls.has(url))) return
    this.#importedUrls.set(url, !isByJob)
    this.#review()
  }

  /** Call this after the member has drained, and before its threads end. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#nextReview?.cancel()
    this.#dispatcher.close()
    this.#row.close()
    this.#table.close()
    await Promise.all([
      this.#moduleRows?.close(),
      this.#bells?.close(),
      this.#batches.close(),
      this.#formerNames.close(),
      this.#context.bundles.close(),
    ])
  }

  /** Brings this member's row up to date, after any review that is under way. A spurious call is harmless. */
  #review(): void {
    const isConcerned =
      this.#offered.size + this.#importedUrls.size + this.#works.size > 0 || this.#served !== undefined
    if (!this.#isInUse || !isConcerned || this.#closing.signal.aborted || this.#isReviewDue) return
    this.#isReviewDue = true
    this.#lastReview = this.#lastReview.then(() => {
      this.#isReviewDue = false
      if (!this.#closing.signal.aborted)
        return this.#retryInBackground(() => this.#publish()).catch(ignoreCardumenError)
      return undefined
    })
  }

  #reviewed(): Promise<void> {
    this.#review()
    return this.#lastReview
  }

  #reviewAfter(delayMs: number): void {
    const { clock } = this.#member
    const atMs = clock.now() + delayMs
    if (atMs >= (this.#nextReview?.atMs ?? Infinity)) return
    this.#nextReview?.cancel()
    const onDue = (): void => {
      this.#nextReview = undefined
      this.#review()
    }
    this.#nextReview = { atMs, cancel: clock.after(Math.ceil(delayMs), onDue, { background: true }) }
  }

  async #publish(): Promise<void> {
    const offersThreads = this.#offered.size > 0
    const moves = await this.#formerNames.moves()
    const owned = this.#isLeaving ? new Map<string, ChosenCode>() : await this.#modulesHere(offersThreads, moves)
    const works = this.#isLeaving ? [] : [...this.#works.values()]
    const stored = await this.#context.bundles.versions()
    // A process that only serves works may be unable to start threads.
    const bundles = !this.#isLeaving && (offersThreads || this.#importedUrls.size > 0) ? stored : undefined
    this.#bundled = new Set(Object.keys(bundles ?? {}))
    if (owned.size + works.length + this.#bundled.size === 0 && !offersThreads && this.#served === undefined) return
    const code = new Map([...owned].map(([module, { live }]) => [module, live]))
    for (const work of works) code.set(work.url, await this.#ownCode.workOf(work))
    this.#served ??= await this.#serve()
    this.#formerNames.addTo(code, moves)
    const limits = [...code.keys()].flatMap((module) => {
      const work = works.find(({ url }) => url === this.#formerNames.currentOf(module))
      return work === undefined ? [] : [[module, work.limits] as const]
    })
    const { probationLeftMs } = this.#row
    if (probationLeftMs > 0) this.#reviewAfter(probationLeftMs)
    const offer = {
      modules: [...code].flatMap(([module, { isStandby }]) => (isStandby === true ? [] : module)),
      code: Object.fromEntries(code),
      offersThreads,
      ...(bundles && { bundles }),
      ...(works.length > 0 && { limits: Object.fromEntries(limits) }),
      ...(probationLeftMs > 0 && { wasBlocked: true }),
    }
    const text = JSON.stringify(offer)
    if (text !== this.#published || this.#row.isMarked) {
      this.#published = undefined
      const entry = await this.#row.write({ capability: this.#served.capability, ...offer })
      this.#published = text
      this.#chosen = owned
      this.#options.runners.onPublished(entry)
    }
    this.#chosen = owned
  }

  async #modulesHere(offersThreads: boolean, moves: Moves): Promise<Map<string, ChosenCode>> {
    const { versions, runners, warnings, isConfined } = this.#options
    const role = offersThreads ? 'offers' : this.#member.servers(runName).length > 0 ? 'stands by' : 'alone'
    const owned = new Map<string, ChosenCode>()
    if (role !== 'offers' && (this.#importedUrls.size === 0 || (isConfined && role === 'stands by'))) return owned
    this.#moduleRows ??= await this.#followKeys(modulePrefix, (module) => {
      this.#modules.add(module)
      this.#review()
    })
    const imported = new Map<string, string>()
    for (const [url, isOwn] of this.#importedUrls)
      if (isOwn || !offersThreads) imported.set(await versions.idOf(url), url)
    const others = [...this.#modules].filter((module) => !imported.has(module))
    if (!isConfined) await this.#formerNames.takeOver(others, [...imported.values()])
    const targets = [...moves.values()].filter((module) => workNameOf(module) === undefined)
    for (const module of [...new Set([...this.#modules, ...targets])].filter(
      (each) => offersThreads || imported.has(each),
    )) {
      await runners.start()
      const choose = (): Promise<ChosenCode | undefined> => this.#ownCode.moduleOf(module, imported.get(module), role)
      const chosen = await this.#retryInBackground(choose).catch(ignoreCardumenError)
      if (chosen !== undefined) owned.set(module, chosen)
      else if (!moves.has(module)) {
        warnings?.onMissing(module)
        this.#reviewAfter(filesPollMs)
      }
    }
    return owned
  }

  async #codeOf(module: string): Promise<Code | undefined> {
    if (!this.#chosen.has(module)) return this.#isLeaving ? undefined : this.#works.get(module)
    const { versions } = this.#options
    let owned = this.#chosen.get(module)
    // The watch may be late, and a run would then begin on the files that its own start has just replaced.
    const start =
      owned?.startRevision === undefined ? undefined : await versions.lastStart(module).catch(ignoreCardumenError)
    const isCurrent = (each: ChosenCode | undefined): each is ChosenCode =>
      each !== undefined && versions.filesAt(each.files.url)?.digest === each.files.digest
    if (!isCurrent(owned) || (start?.revision ?? 0) > (owned.startRevision ?? 0)) {
      await this.#reviewed()
      owned = this.#chosen.get(module)
    }
    const [offered] = this.#offered
    if (owned === undefined || this.#isLeaving) return undefined
    this.#threads = offered ?? (await this.#options.ownThreads())
    if (!isCurrent(owned)) return undefined
    const expected = versions.expectedAt(owned.files.url)
    const { version, release } = owned.live
    return { url: owned.files.url, version, release, terms: expected.terms(), expected }
  }

  async #serve(): Promise<Served> {
    const table = this.#table
    await this.#options.runners.start()
    this.#bells ??= await this.#followKeys(bellPrefixOf(this.#member.address), (key) => {
      table.ring(key)
      this.#batches.ring(key)
    })
    await this.#batches.start()
    const served = await this.#member.serve(
      Runner,
      {
        start: async ({ key, spec: { traceContext, startId, instance, ...rest } }) => {
          // An undefined field would be stored with its name.
          const spec = { ...rest, ...(traceContext && { traceContext }), ...(startId && { startId }) }
          const isStarted = await table.start(key, instance === undefined ? spec : { ...spec, instance })
          return isStarted ? table.size : undefined
        },
        outcome: (key) => table.outcome(key),
        takeOver: (key) => table.takeOver(key),
        take: async (keys) => (await Promise.all(keys.map((key) => table.take(key)))).filter(Boolean).length,
      },
      { concurrency: callsMax, isAuxiliary: true, onClosing: () => this.#handOver() },
    )
    // The review that is under way decides which modules this member takes.
    this.#lastReview.then(() => standBy(this.#context, (url) => this.#threads?.load(url))).catch(ignoreCardumenError)
    return served
  }

  async #handOver(): Promise<void> {
    this.#isLeaving = true
    this.#review()
    this.#onRunnersChanged()
    await Promise.all([this.#table.drain(), this.#batches.settled()])
    // Jobs that had begun may have been claimed meanwhile.
    await this.#table.drain()
  }

  #onRunnersChanged(): void {
    this.#row.onPeers(this.#options.runners.all().some(({ address }) => address !== this.#member.address))
    if (this.#isLeaving || this.#closing.signal.aborted) this.#dispatcher.close()
    else this.#dispatcher.onRunnersChanged()
  }

  /** Reports the rest of each key under the prefix that exists or is written. */
  #followKeys(prefix: string, onKey: (rest: string) => void): Promise<Following> {
    return follow(this.#member, prefix, {
      onListing: (entries) => entries.forEach(({ key }) => onKey(key.slice(prefix.length))),
      onChange: ({ kind, key }) => void (kind === 'put' && onKey(key.slice(prefix.length))),
    })
  }

  #retryInBackground<Result>(work: () => Promise<Result>): Promise<Result> {
    return retryInBackground(this.#member.clock, this.#closing.signal, work)
  }
}

/**
 * Keeps a module loaded on a thread while other members execute runs of it. Starting a thread and importing the module
 * take several times as long as the rest of a take-over.
 *
 * It samples the index of running runs, because a watch would report every run to every member.
 * @throws CardumenError `cancelled` when the member closes.
 */
async function standBy(context: RunContext, load: (url: string) => Promise<boolean> | undefined): Promise<void> {
  const { member, engine, closed, runners } = context
  /** By module, the version that is being loaded or has failed to load. */
  const tried = new Map<string, string>()
  for (;;) {
    const hasPeers = runners.all().some(({ address }) => address !== member.address)
    const sample = hasPeers
      ? await engine.list(livePrefix, { entriesMax: sampleEntries }).catch(ignoreCardumenError)
      : undefined
    for (const module of new Set(sample?.entries.map(({ value }) => fromUtf8(value) ?? ''))) {
      const code = runners.takes(module) ? await context.codeOf(module) : undefined
      if (code?.terms === undefined || tried.get(module) === code.version) continue
      tried.set(module, code.version)
      void load(code.url)?.then((isLoaded) => isLoaded && tried.delete(module))
    }
    await sleep(member.clock, sampleEveryMs, closed, { background: true })
  }
}
