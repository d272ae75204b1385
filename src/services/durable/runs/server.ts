/**
 * Makes a member a runner of durable runs: says which modules it takes, serves `Runner`, and dispatches while it holds
 * that duty.
 *
 * A member that offers its threads takes every module whose current version it has. Any other member takes the modules
 * that it has imported, and only while no member offers threads; jobs follow the same rule. Nothing here reads, writes or
 * watches until the system's first run is started, or a work is served. A work goes to the members that serve it.
 */
import { ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { signalSource } from '../../../base/signal.ts'
import { fromUtf8 } from '../../../base/text.ts'
import { follow, type Following } from '../../../kernel/follow.ts'
import type { Member } from '../../../kernel/member.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Served } from '../../../kernel/serving.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Cancel } from '../../../platform/clock.ts'
import { request } from '../../../store/request.ts'
import { encodeRow } from '../../../store/rows.ts'
import type { Contents } from '../../contents/client.ts'
import { runName, type Threads } from '../../compute/interface.ts'
import { Dispatcher, dispatcherAmong } from './dispatcher.ts'
import { durableFeature, Runner, modulePrefix } from './interface.ts'
import { JobBatches } from './job-batch.ts'
import type { Code, LocalWork, RunContext } from './owned-run.ts'
import { retryInBackground } from '../../../store/retry.ts'
import { bellPrefixOf, livePrefix } from './rows.ts'
import { RunTable } from './run-table.ts'
import { RunnerMemory } from './runner-memory.ts'
import { runnerKeyOf, type RunnerRow, type Runners } from './runners.ts'
import type { Starts } from './starts.ts'
import type { StuckWarnings } from './stuck-warnings.ts'
import type { Versions } from './versions.ts'

/** How often a member looks whether the files of a version that it lacks have arrived. */
const filesPollMs = 2_000
/** Most calls only wait for the outcome of a run. */
const callsMax = 16_384
/** Well within the time after which an idle thread ends. */
const sampleEveryMs = 2_000
const sampleEntries = 64

export interface DurableServerOptions {
  readonly contents: Contents
  readonly starts: Starts
  readonly versions: Versions
  readonly runners: Runners
  readonly warnings: StuckWarnings | undefined
  /** The threads that the member has for its own jobs. */
  ownThreads(): Promise<Threads>
}

export class DurableServer {
  readonly #member: Member
  readonly #options: DurableServerOptions
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #batches: JobBatches
  readonly #closing = signalSource()
  readonly #offered = new Set<Threads>()
  readonly #importedUrls = new Set<string>()
  /** In the order in which they were served. */
  readonly #servedWorks = new Set<LocalWork>()
  /** By module. If a work is served twice, as after a hot reload, the later counts until it is closed. */
  readonly #works = new Map<string, LocalWork>()
  /** The modules of which runs were started, and those of them that this member takes. */
  readonly #modules = new Set<string>()
  #taken: ReadonlySet<string> = new Set()
  #published: string | undefined
  #threads: Threads | undefined
  #moduleRows: Following | undefined
  #bells: Following | undefined
  #served: Served | undefined
  #dispatcher: Dispatcher | undefined
  #cancelLook: Cancel | undefined
  #isInUse = false
  #isLeaving = false
  #lastReview: Promise<void> = Promise.resolve()
  #isReviewDue = false

  constructor(member: Member, options: DurableServerOptions) {
    this.#member = member
    this.#options = options
    this.#context = {
      member,
      engine: member.engine,
      contents: options.contents,
      starts: options.starts,
      closed: this.#closing.signal,
      trials: { current: undefined },
      execute: (run, events) =>
        (run.terms === undefined ? this.#works.get(run.moduleUrl) : this.#threads)?.execute(run, events),
      codeOf: (module) => this.#codeOf(module),
      memory: new RunnerMemory(),
      warn: (subject, text) => options.warnings?.warnOnce(subject, text),
    }
    this.#table = new RunTable(this.#context)
    this.#batches = new JobBatches(this.#context, this.#table)
    options.runners.own = this.#table
    member.onceInUse(durableFeature, () => this.#onInUse())
  }

  #onInUse(): void {
    if (this.#isInUse) return
    this.#isInUse = true
    this.#member.onServersChanged(runName, () => this.#review())
    this.#options.runners.changed.add(() => this.#onRunnersChanged())
    this.#review()
  }

  /** Resolves when the other members can see that this one takes its runs. @throws CardumenError what the engine throws. */
  async add(work: LocalWork): Promise<void> {
    await request(this.#member, { subject: `serve ${work.url}` }, (progress) =>
      progress.transact({ then: [inUseMark(durableFeature)] }),
    )
    this.#servedWorks.add(work)
    this.#works.set(work.url, work)
    this.#onInUse()
    this.#review()
    await this.#lastReview
  }

  remove(work: LocalWork): void {
    this.#servedWorks.delete(work)
    const latest = [...this.#servedWorks].findLast(({ url }) => url === work.url)
    if (latest === undefined) this.#works.delete(work.url)
    else this.#works.set(work.url, latest)
    this.#review()
  }

  onOffered(threads: Threads): void {
    this.#offered.add(threads)
    this.#review()
    threads.closed.addEventListener('abort', () => {
      this.#offered.delete(threads)
      this.#review()
    })
  }

  onImported(url: string): void {
    if (this.#importedUrls.has(url)) return
    this.#importedUrls.add(url)
    this.#review()
  }

  /** Call this after the member has drained, and before its threads end. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#cancelLook?.()
    this.#dispatcher?.close()
    this.#table.close()
    await Promise.all([this.#moduleRows?.close(), this.#bells?.close(), this.#batches.close()])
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

  async #publish(): Promise<void> {
    const { engine, address, ownership } = this.#member
    const [offered] = this.#offered
    const takesAny = !this.#isLeaving && (offered !== undefined || this.#member.servers(runName).length === 0)
    const modules = takesAny ? await this.#modulesHere(offered !== undefined) : []
    const works = this.#isLeaving ? [] : [...this.#works.values()]
    if (modules.length + works.length === 0 && offered === undefined && this.#served === undefined) return
    this.#threads = modules.length === 0 ? undefined : (offered ?? (await this.#options.ownThreads()))
    this.#taken = new Set(modules)
    this.#served ??= await this.#serve()
    const offer = {
      modules: [...modules, ...works.map(({ url }) => url)],
      ...(works.length > 0 && { limits: Object.fromEntries(works.map(({ url, limits }) => [url, limits])) }),
    }
    const text = JSON.stringify(offer)
    if (text === this.#published) return
    this.#published = undefined
    const row: RunnerRow = { capability: this.#served.capability, ...offer }
    await engine.put(runnerKeyOf(address), encodeRow(row), { lease: ownership.leaseId })
    this.#published = text
  }

  async #modulesHere(takesAll: boolean): Promise<readonly string[]> {
    const { versions } = this.#options
    this.#moduleRows ??= await this.#followKeys(modulePrefix, (module) => {
      this.#modules.add(module)
      this.#review()
    })
    const imported = new Set([...this.#importedUrls].map((url) => versions.idOf(url)))
    const wanted = [...this.#modules].filter((module) => takesAll || imported.has(module))
    const codes = await Promise.all(
      wanted.map((module) => this.#retryInBackground(() => versions.current(module)).catch(ignoreCardumenError)),
    )
    const here = wanted.filter((_, index) => codes[index]?.kind === 'here')
    this.#cancelLook?.()
    for (const module of wanted) if (!here.includes(module)) this.#options.warnings?.onMissing(module)
    if (here.length < wanted.length)
      this.#cancelLook = this.#member.clock.after(filesPollMs, () => this.#review(), { background: true })
    return here
  }

  async #codeOf(module: string): Promise<Code | undefined> {
    if (!this.#taken.has(module)) return this.#isLeaving ? undefined : this.#works.get(module)
    const code = await this.#options.versions.current(module).catch(ignoreCardumenError)
    if (code?.kind === 'here') return code
    this.#review()
    return undefined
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
        start: async ({ key, spec: { traceContext, startId, ...rest } }) => {
          // An undefined field would be stored with its name.
          const spec = { ...rest, ...(traceContext && { traceContext }), ...(startId && { startId }) }
          return (await table.start(key, spec)) ? table.size : undefined
        },
        outcome: (key) => table.outcome(key),
        take: async (keys) => (await Promise.all(keys.map((key) => table.take(key)))).filter(Boolean).length,
      },
      { concurrency: callsMax, onClosing: () => this.#handOver() },
    )
    standBy(this.#context, this.#options.runners, (url) => this.#threads?.load(url)).catch(ignoreCardumenError)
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
    const { runners } = this.#options
    if (this.#isLeaving || this.#closing.signal.aborted || dispatcherAmong(runners.all()) !== this.#member.address) {
      this.#dispatcher?.close()
      this.#dispatcher = undefined
      return
    }
    this.#dispatcher ??= new Dispatcher(this.#member, runners)
    this.#dispatcher.onRunnersChanged()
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
async function standBy(
  context: RunContext,
  runners: Runners,
  load: (url: string) => Promise<boolean> | undefined,
): Promise<void> {
  const { member, engine, closed } = context
  /** By module, the version that is being loaded or has failed to load. */
  const tried = new Map<string, string>()
  for (;;) {
    const hasPeers = runners.all().some(({ address }) => address !== member.address)
    const sample = hasPeers
      ? await engine.list(livePrefix, { entriesMax: sampleEntries }).catch(ignoreCardumenError)
      : undefined
    for (const module of new Set(sample?.entries.map(({ value }) => fromUtf8(value) ?? ''))) {
      const code = await context.codeOf(module)
      if (code?.terms === undefined || tried.get(module) === code.digest) continue
      tried.set(module, code.digest)
      void load(code.url)?.then((isLoaded) => isLoaded && tried.delete(module))
    }
    await sleep(member.clock, sampleEveryMs, closed, { background: true })
  }
}
