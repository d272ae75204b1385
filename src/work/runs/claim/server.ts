/**
 * Turns a member (a process of the system) into a worker for durable runs, by creating and connecting the worker's
 * parts:
 *
 * - `CodeOffer` tells the other members which code this one can execute.
 * - `RunTable` claims runs and executes them.
 * - `RunUpkeep` does the background maintenance, such as recovering the runs of dead workers.
 *
 * It also watches for *notifications*, the keys by which other members say that a run of this worker has a new message
 * or was cancelled. When the member leaves, it stops taking runs, and waits until it has given up those that it has.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { signalSource } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { type Following, followKeys } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { backgroundRetry } from '../../../core/store/retry.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import type { Contents } from '../../../core/contents/client.ts'
import type { RunMeter } from '../../../core/members/run-meter.ts'
import { CodeOffer, type OfferOptions } from '../code/code-offer.ts'
import { workerKeyOf } from '../code/live-workers.ts'
import type { Starts } from '../create/run-creation.ts'
import { WorkerService } from '../code/interface.ts'
import { notificationPrefixOf, type RunRow } from '../state/rows.ts'
import type { FailureReports } from '../end/failure-reports.ts'
import type { RunContext } from '../execute/run-record.ts'
import { RunTable } from './owned-runs.ts'
import { RunUpkeep } from './upkeep.ts'
import { WorkerMemory } from '../execute/worker-memory.ts'

/** How often `standBy` looks at the running runs. This is well within the time after which an idle thread ends. */
const sampleEveryMs = 2_000
const sampleEntries = 64

export interface DurableServerOptions extends OfferOptions {
  readonly contents: Contents
  readonly starts: Starts
  readonly meter: RunMeter
  readonly reports: FailureReports
  readonly warnings: RunContext['warnings']
}

export class DurableServer {
  readonly offer: CodeOffer
  readonly table: RunTable
  readonly context: RunContext
  readonly upkeep: RunUpkeep

  readonly #closing = signalSource()
  #notifications: Following | undefined
  #isLeaving = false

  constructor(member: Member, options: DurableServerOptions) {
    const closed = this.#closing.signal
    const parts = { ...options, closed, retry: backgroundRetry(member.clock, closed) }
    const offer = new CodeOffer(member, {
      ...parts,
      serveWorker: () => this.#serve(),
      onWorkersChanged: () => this.#onWorkersChanged(),
    })
    this.offer = offer
    const { order } = options.versions
    const workerKey = workerKeyOf(member.address)
    this.context = { ...parts, member, workerKey, engine: member.engine, order, offer, memory: new WorkerMemory() }
    this.table = new RunTable(this.context)
    this.upkeep = new RunUpkeep(this.context)
    options.workers.own = this.table
  }

  /** The modules whose runs this member takes, once its row is up to date. */
  async offeredModules(): Promise<string[]> {
    const { member, workers } = this.context
    await this.offer.review()
    return [...(workers.known(member.address)?.modules ?? [])]
  }

  /** Call this after the member has drained, and before its threads end. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.upkeep.close()
    this.table.close()
    await Promise.all([this.offer.close(), this.#notifications?.close()])
  }

  async #serve(): Promise<Capability> {
    const table = this.table
    const { member, workers } = this.context
    await workers.start()
    this.#notifications ??= await followKeys(member, notificationPrefixOf(member.address), (key) =>
      table.onNotified(key),
    )
    const served = await member.serve(
      WorkerService,
      {
        reportFailure: ({ key, row }) => {
          this.context.reports.onStored(key, decodeRow({ key, value: row }) as RunRow)
          return true
        },
        reportOwed: ({ key, row }) => {
          this.context.reports.onOwed(key, decodeRow({ key, value: row }) as RunRow)
          return true
        },
      },
      { isAuxiliary: true, onClosing: () => this.#handOver() },
    )
    // Wait for the update of this member's worker row that is under way, since it decides which modules the member
    // takes.
    this.offer
      .review()
      .then(() => standBy(this.context))
      .catch(reportAs(member, 'keep modules loaded'))
    return served.capability
  }

  async #handOver(): Promise<void> {
    this.#isLeaving = true
    this.offer.withdraw()
    this.#onWorkersChanged()

    await this.table.drain()
  }

  #onWorkersChanged(): void {
    if (this.#isLeaving || this.#closing.signal.aborted) this.upkeep.close()
    else this.upkeep.onWorkersChanged()
  }
}

/**
 * Keeps a module loaded on a thread while other members execute runs of it. Starting a thread and importing the module
 * take several times as long as the rest of a take-over.
 * @throws CardumenError `cancelled` when the member closes.
 */
async function standBy({ member, engine, closed, workers, offer }: RunContext): Promise<void> {
  /** By module, the version that is being loaded or has failed to load. */
  const tried = new Map<string, string>()
  for (;;) {
    const sample =
      offer.hasModules && workers.hasPeers
        ? await engine.runs
            .count({ states: ['running'] }, ['module'], sampleEntries)
            .catch(reportAs(engine, 'sample the running runs', engineOutage))
        : undefined
    for (const { module = '' } of sample ?? []) {
      const code = workers.takes(module) ? await offer.codeOf(module) : undefined
      if (code?.kind !== 'module' || tried.get(module) === code.version) continue
      tried.set(module, code.version)
      void offer.threads?.load(code.url).then((isLoaded) => {
        if (isLoaded) tried.delete(module)
      })
    }
    await sleep(member.clock, sampleEveryMs, closed, { background: true })
  }
}
