/**
 * The engine on PostgreSQL 14 or later: one system in one schema. `docs/explanation/decisions/0026-postgres-engine.md` has the reasons.
 *
 * Writes (`write-queue.ts`) have a connection, and reads (`key-reads.ts`) and watches (`postgres-watches.ts`) share a small pool. The first
 * lease starts the notifications (`notification-listener.ts`) and a thread (`lease-thread.ts`), which keeps the process alive. While the
 * server is away, requests fail after their timeout and watches wait; both recover by themselves.
 */
import { randomInt } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import type { Done } from '../../platform/apply-transaction.ts'
import { type CheckedTransaction, checkKey, copied } from '../../platform/checked-transaction.ts'
import type {
  Engine,
  Entry,
  LeaseId,
  Listing,
  ListOptions,
  WatchBatch,
  WatchOptions,
  ObjectSpace,
} from '../../platform/engine.ts'
import type { Query } from '../../platform/sql-libraries.ts'
import { type ClockStep, stepText, type SystemTime } from '../../platform/system-time.ts'
import { EngineThread, type News } from '../engine-thread.ts'
import { ThreadedEngine } from '../threaded-engine.ts'
import { parsePostgresAddress, type PoolerLocation } from './connection/postgres-address.ts'
import { inheritedLeases } from './system/copy-facts.ts'
import type { Database, IdleClosing } from './connection/database.ts'
import { logKeptMs } from './system/engine-sql.ts'
import { forgetLog, queryIn } from './erasing.ts'
import { objectSpaceOf } from './object-space.ts'
import { ObjectTable } from './object-table.ts'
import { Outages } from './connection/outage-warnings.ts'
import type { LeaseThreadData } from './lease-thread.ts'
import { Listener } from './notification-listener.ts'
import { engineDatabase } from './pooler/pooled-database.ts'
import { Reads } from './keys/key-reads.ts'
import { PostgresRunStore } from './postgres-run-store.ts'
import { RunWaits } from './runs/postgres-run-waits.ts'
import { openSchema, type SchemaOptions, upgradeSchema } from './postgres-schema.ts'
import { type Password, type SharedPassword, sharePassword } from '../shared-password.ts'
import { measureTime, timeOfSystem } from './system/server-clock.ts'
import { StagingTable } from './staging/staging-table.ts'
import { StoredSystem } from './system/stored-system.ts'
import { trimLog, Watches } from './keys/postgres-watches.ts'
import { drawId, WriteQueue } from './keys/write-queue.ts'

const readConnectionsMax = 3
/** If the server is silent for this long while the engine closes, waiting writes fail with `closed`. */
const closeMsMax = 5_000
/** Other processes are told this soon that the standby has a commit of runs. Until then, each finds it out with a commit. */
const confirmationMs = 100
/** The writer of each such version tidies, since no process may call `tidy`. It is odd, as requests often take two. */
const versionsPerTidying = 50_021

export interface PostgresOptions extends SchemaOptions {
  readonly address: string
  /** Gets a line when the database begins to keep the engine from working, and when that has passed. */
  readonly warn?: ((text: string) => void) | undefined
  readonly password?: Password | SharedPassword | undefined
  readonly pooler?: PoolerLocation | undefined
  /** Only for an engine that grants no lease, and so listens for nothing. */
  readonly idleClosing?: IdleClosing | undefined
  readonly renewalFile?: string | undefined
  /** Lets a caller that stops waiting find out why the opening takes so long. */
  readonly onOpening?: (opening: Pick<Engine, 'lastError'>) => void
}

/** @throws CardumenError `option-invalid`, and those of `openSchema`. */
export async function openPostgresEngine(options: PostgresOptions): Promise<PostgresEngine> {
  const { signal, pooler, renewalFile, idleClosing } = options
  const address = {
    ...parsePostgresAddress(options.address, process.env, sharePassword(options.password)),
    pooler,
    renewalFile,
  }
  const outages = new Outages(address.label)
  const database = engineDatabase(address, {
    role: 'reads',
    connectionsMax: readConnectionsMax,
    idleClosing,
    onOutcome: outages.onStatement,
  })
  const cancel = (): void => {
    void database.close(new CardumenError('cancelled', `Opening ${address.label} was cancelled.`))
  }
  signal?.addEventListener('abort', cancel)
  options.onOpening?.(database)
  try {
    const systemId = await openSchema(database, options)
    await upgradeSchema(database, options)
    await measureTime(database, timeOfSystem(systemId), { signal })
    outages.warn = options.warn
    return new PostgresEngine(systemId, database, outages, idleClosing)
  } catch (error) {
    await database.close()
    throw error
  } finally {
    signal?.removeEventListener('abort', cancel)
  }
}

export class PostgresEngine extends ThreadedEngine implements Engine {
  readonly isRemote = true
  /** The connections for reads, and for statements that need no revision. */
  readonly database: Database
  readonly runs: PostgresRunStore
  readonly objectStore: ObjectTable
  readonly objectSpace: ObjectSpace
  readonly staging: StagingTable
  readonly query: Query
  readonly time: SystemTime
  readonly #writing: Database
  readonly #system: StoredSystem
  readonly #reads: Reads
  readonly #writes: WriteQueue
  readonly #watches: Watches
  readonly #waits: RunWaits
  readonly #listener: Listener
  readonly #onServerStarted: (() => void)[] = []
  readonly #outages: Outages
  #confirmation: NodeJS.Timeout | undefined
  #measuring: Promise<void> | undefined
  /** Processes begin at different turns, so that short-lived ones together tidy everything. */
  #tidyingTurn = randomInt(2 ** 20)

  /** Use `openPostgresEngine`. */
  constructor(systemId: string, database: Database, outages: Outages, idleClosing?: IdleClosing) {
    super(systemId, () => this.#startThread())
    this.#outages = outages
    // Each attempt to join again opens an engine. Its `warn` is quiet until the attempt has succeeded.
    if (outages.warn !== undefined) {
      this.background.warn = outages.warn
      outages.onRejected = reportAs(this, 'write to the database')
    }
    this.database = database
    this.query = queryIn(database)
    this.time = timeOfSystem(systemId)
    this.objectStore = new ObjectTable(database)
    this.objectSpace = objectSpaceOf(database)
    this.staging = new StagingTable(this, systemId, database)
    this.#writing = engineDatabase(database.address, {
      role: 'writes',
      connectionsMax: 1,
      idleClosing,
      onConnect: (client) => this.#listener.onConnect(client),
      onOutcome: outages.onStatement,
    })
    this.#system = new StoredSystem(systemId, (error) => this.fail(error))
    this.#reads = new Reads(this.#system, database)
    this.#watches = new Watches(this, this.#system, database, this.staging)
    this.#writes = new WriteQueue(
      this.#system,
      this.#writing,
      (news, isUnconfirmed, rounds) => {
        if (isUnconfirmed) void this.#system.confirm(database, reportAs(this, 'confirm its commits', engineOutage))
        this.#watches.onWritten(news, rounds)
      },
      {
        onWritten: (ticket, wakeHashes, offers, hasStandby) => {
          if (hasStandby) this.#confirmation ??= setTimeout(() => this.#confirmRuns(), confirmationMs).unref()
          if (ticket !== undefined && ticket % versionsPerTidying === 0) void this.#tidyRuns()
          return this.#waits.onWritten(wakeHashes, offers)
        },
        onAnswerLost: () => this.#waits.checkAgain(),
      },
    )
    this.#waits = new RunWaits(
      this.#system,
      database,
      this.#writes.writer,
      reportAs(this, 'wait for runs', engineOutage),
    )
    this.#listener = new Listener({
      systemId,
      writer: this.#writes.writer,
      writing: this.#writing,
      reading: database,
      onListening: (isListening) => {
        this.#watches.setListening(isListening)
        this.#waits.setListening(isListening)
      },
      onCommit: (news) => this.#watches.ring(news),
      onRuns: (payload) => this.#waits.onNotified(payload),
      onError: reportAs(this, 'listen for commits', engineOutage),
    })
    this.runs = new PostgresRunStore({
      system: this.#system,
      database,
      writes: this.#writes,
      waits: this.#waits,
      time: this.time,
      onTime: (sample) => this.#onStep(this.time.add(sample)),
      checkOpen: () => this.checkOpen(),
    })
  }

  get lastError(): CardumenError | undefined {
    return this.#writing.lastError ?? this.database.lastError
  }

  async get(key: string): Promise<Entry | undefined> {
    return (await this.getMany([key]))[0]
  }

  async getMany(keys: readonly string[]): Promise<readonly Entry[]> {
    this.checkOpen()
    for (const key of keys) checkKey(key)
    return await this.#reads.getMany(keys)
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    this.checkOpen()
    return await this.#reads.list(prefix, options)
  }

  watch(prefix: string, { from, isExact = false, signal }: WatchOptions = {}): AsyncIterable<WatchBatch> {
    return this.#watches.add(prefix, isExact, this.#startOf(from), signal)
  }

  measureTime(): Promise<void> {
    this.#measuring ??= measureTime(this.database, this.time)
      .then((step) => this.#onStep(step))
      .finally(() => {
        this.#measuring = undefined
      })
    return this.#measuring
  }

  #onStep(step: ClockStep | undefined): void {
    if (step === undefined) return
    this.background.warn(stepText(step))
    // The workers' claims move the rates to the new time.
    this.#waits.wakeWorkers()
  }

  /** The watches spare the last revisions when they trim, so a quiet system would keep deleted values indefinitely. */
  async tidy(): Promise<void> {
    await trimLog(this.database, logKeptMs, 0).catch(reportAs(this, 'trim the log of changes', engineOutage))
    await this.#tidyRuns()
  }

  async endClients(): Promise<void> {
    await this.database.query('call @.end_clients()')
  }

  forgetHistory(upTo: Revision): Promise<void> {
    return forgetLog(this.database, upTo)
  }

  onServerStarted(listener: () => void): void {
    this.#onServerStarted.push(listener)
  }

  inheritedLeases(): Promise<ReadonlySet<LeaseId>> {
    return inheritedLeases(this.database)
  }

  /** Does nothing: a broken link does not prove a death, and this engine cannot check whether a process is alive. */
  override suspect(): void {}

  /** Commits a transaction of another thread's engine object (`engine-lender.ts`). */
  commitFor(borrower: object, checked: CheckedTransaction): Promise<Done> {
    this.checkOpen()
    return this.#writes.add(checked, (done) => done, false, borrower)
  }

  protected commit<Result>(checked: CheckedTransaction, resultOf: (done: Done) => Result): Promise<Result> {
    return this.#writes.add(
      copied(checked, (bytes) => Buffer.from(bytes)),
      resultOf,
    )
  }

  protected drawLeaseId(): LeaseId {
    return String(drawId())
  }

  endLeaseOfDead(id: LeaseId): Promise<void> {
    return this.revoke(id)
  }

  /** Earlier writes may need the lease. */
  protected override async revoke(id: LeaseId): Promise<void> {
    await this.#writes.settled()
    await super.revoke(id)
  }

  protected override onCommitted(news: News = {}): void {
    const { topics, trouble, timeSample } = news
    if (timeSample !== undefined) {
      this.#onStep(this.time.add(timeSample))
      // A renewal was answered, so the server is there.
      void this.#listener.check()
    }
    if (news.hasServerStarted === true) for (const listener of this.#onServerStarted) listener()
    if (trouble !== undefined) this.#outages.onOutcome('renewals', trouble ?? undefined)
    if (topics !== undefined) this.#watches.ring(news)
  }

  protected async finish(): Promise<void> {
    this.#outages.warn = undefined
    clearTimeout(this.#confirmation)
    this.#listener.close()
    this.#waits.close()
    this.#watches.close()
    const settled = this.#writes.settled().then(() => true)
    // Wait for the writes for as long as the server shows a new revision within each `closeMsMax`.
    let seenBefore = -1n
    for (;;) {
      const seen = Atomics.load(this.#system.seen, 0)
      if (seen === seenBefore) break
      seenBefore = seen
      if (await Promise.race([settled, delay(closeMsMax, false, { ref: false })])) break
    }
    await Promise.all([this.database.close(), this.#writing.close(), this.startedThread?.close()])
  }

  protected onFailed(error: CardumenError): void {
    this.#outages.warn = undefined
    clearTimeout(this.#confirmation)
    this.#listener.close()
    this.#waits.close()
    this.#watches.close(error)
    void Promise.all([this.database.close(error), this.#writing.close(error), this.startedThread?.close()])
  }

  async #tidyRuns(): Promise<void> {
    try {
      for (;;) {
        const { rows } = await this.database.query<{ has_more: boolean }>('call @.tidy_runs(0, $1, null)', [
          this.#tidyingTurn++,
        ])
        if (rows[0]?.has_more !== true) return
      }
    } catch (error) {
      this.background.report('tidy the tables of runs', error, engineOutage)
    }
  }

  #confirmRuns(): void {
    this.#confirmation = undefined
    this.#system
      .readRuns(this.database, 'select @.confirm_version($1,$2,$3) answer', [])
      .catch(reportAs(this, 'confirm its commits', engineOutage))
  }

  #startThread(): EngineThread {
    const { id: systemId, seen } = this.#system
    const data: LeaseThreadData = { address: this.database.address, systemId, seen }
    const thread = new EngineThread(siblingModule(import.meta.url, 'lease-thread'), data)
    // A failure to open also rejects the `grantLease` that has started the thread.
    thread.opened.catch(() => undefined)
    void this.#listener.check()
    return thread
  }

  async #startOf(from: Revision | undefined): Promise<number> {
    this.checkOpen()
    return from ?? (await this.#writes.position()) + 1
  }
}
