/**
 * The engine of a simulated world: one for all members, in memory and in virtual time, with faults on request.
 *
 * The world calls `connect` for each life of a member, reports the events that an engine would notice (the `client…`
 * methods), and injects the engine's faults. The same seed and the same calls give the same answers at the same times.
 * The engine is up or down as a whole, and its clients reach it only through their connections.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import { applyTransaction, type Done, type LeaseLost, SharedRevision } from '../../platform/apply-transaction.ts'
import type { Transaction } from '../../platform/engine.ts'
import { type Distribution, drawMs } from '../faults/fault.ts'
import { randomStream } from '../random-streams.ts'
import * as bounds from './virtual-engine-bounds.ts'
import { CommitQueue, type EngineTime } from './commit-queue.ts'
import { CommittedState } from './committed-state.ts'
import type { Connection, Reply } from './engine-connection.ts'
import type { EngineClient, LeaseRecord } from './lease-record.ts'
import { type EngineEvents, LeaseTable } from './lease-table.ts'
import { VirtualEngine } from './virtual-engine.ts'
import type { StoredObjects } from './virtual-object-store.ts'
import { StagedTable } from './virtual-staging.ts'

export interface EngineOptions {
  readonly time: EngineTime
  readonly seed: number
  /** See `Engine.isRemote`. */
  readonly isRemote?: boolean
  /** True if its clients have `objectStore` and `getMany`. */
  readonly isDatabase?: boolean
  /** True if its clients have `staging`. */
  readonly hasStaging?: boolean
  readonly onEvent?: EngineEvents | undefined
}

export class VirtualEngineStore {
  readonly time: EngineTime
  readonly random: Random
  readonly systemId: string
  readonly isRemote: boolean
  readonly objects: StoredObjects | undefined
  readonly staged: StagedTable | undefined
  readonly state = new CommittedState()
  readonly leases = new LeaseTable(this)
  readonly commits: CommitQueue
  readonly onEvent: EngineEvents | undefined
  readonly #unreachable = new Set<string>()
  readonly #delays: Random
  readonly #identifiers: Random
  readonly #blocks: Random
  #extraDelay: Distribution | undefined
  #isUp = true
  /** The revision that further transactions of the current commit may share. */
  #open: { readonly connection: Connection; readonly revision: number; readonly shared: SharedRevision } | undefined
  /** The engine clients of lives that have not ended. */
  readonly #engines = new Set<VirtualEngine>()

  constructor({ time, seed, isRemote = false, isDatabase = false, hasStaging = false, onEvent }: EngineOptions) {
    this.isRemote = isRemote
    this.objects = isDatabase ? new Map() : undefined
    this.staged = hasStaging ? new StagedTable() : undefined
    this.time = time
    this.random = randomStream(seed, 'engine fates')
    this.#delays = randomStream(seed, 'engine delays')
    this.#identifiers = randomStream(seed, 'engine identifiers')
    this.#blocks = randomStream(seed, 'engine blocks')
    this.onEvent = onEvent
    this.systemId = this.drawIdentifier()
    this.commits = new CommitQueue(time, randomStream(seed, 'engine syncs'), () => this.#tellNews())
  }

  get isUp(): boolean {
    return this.#isUp
  }

  isReachable(name: string): boolean {
    return !this.#unreachable.has(name)
  }

  drawOneWayMs(): number {
    const extraMs = this.#extraDelay === undefined ? 0 : drawMs(this.#extraDelay, this.#delays)
    return (drawMs(bounds.usualRoundTrip, this.#delays) + extraMs) / 2
  }

  /** Returns 128 random bits as hexadecimal digits. */
  drawIdentifier(): string {
    return Array.from({ length: 32 }, () => this.#identifiers.below(16).toString(16)).join('')
  }

  transact<Result>(
    transaction: Transaction,
    connection: Connection,
    reply: Reply<Result>,
    resultOf: (done: Done) => Result,
  ): void {
    let outcome: Done | LeaseLost | undefined
    this.commits.add({
      commit: () => {
        outcome = this.#applyTransaction(transaction, connection)
        this.onEvent?.('transact', tracedOf(transaction, outcome), connection.client.name)
      },
      answer: () => reply(() => resultOf(doneOf(outcome))),
    })
  }

  grantLease(record: LeaseRecord, connection: Connection, reply: Reply<void>, onThread: () => void): void {
    let isGranted = false
    this.commits.add({
      commit: () => {
        isGranted = this.leases.size < bounds.leasesMax
        if (isGranted) this.leases.grant(record, connection)
      },
      answer: () =>
        reply(
          () => {
            if (!isGranted) throw new CardumenError('engine-failed', `more than ${bounds.leasesMax} leases`)
          },
          () => {
            if (isGranted) onThread()
          },
        ),
    })
  }

  /** Revokes one lease or, without a record, all leases of the connection. */
  revoke(connection: Connection, reply: Reply<void>, record?: LeaseRecord): void {
    this.commits.add({
      commit: () => {
        if (record !== undefined) this.leases.remove(record.id, 'revoked')
        else for (const id of this.leases.idsOf(connection)) this.leases.remove(id, 'closed')
      },
      answer: () => reply(() => undefined),
    })
  }

  /** Returns an engine client for this life, which may have several. */
  connect(client: EngineClient): VirtualEngine {
    const engine = new VirtualEngine(client, this, () => this.#engines.delete(engine))
    this.#engines.add(engine)
    return engine
  }

  /**
   * Called when a member is paused. Its renewals stop; its operations are executed, but answered only after it
   * resumes. Half of the pauses stand for an event loop that was blocked before its process stopped.
   */
  clientPaused(name: string): void {
    if (this.#blocks.below(2) === 0) for (const engine of this.#of(name)) engine.onBlocked()
    for (const { connection } of this.#of(name)) this.leases.cut(connection)
  }

  /** Called after the member has resumed and `isStopped` is false. */
  clientResumed(name: string): void {
    for (const { connection } of this.#of(name)) this.leases.mend(connection)
  }

  /**
   * Called when a member's life has ended, before the next one connects. With `process`, the engine notices the death:
   * the leases end after a moment, or immediately if another member suspects it. With `machine`, or if the member is
   * unreachable, the leases end only by expiry.
   */
  clientDied(name: string, how: 'process' | 'machine'): void {
    const isNoticed = how === 'process' && this.isReachable(name)
    for (const engine of this.#of(name)) {
      this.#engines.delete(engine)
      engine.connection.end = isNoticed ? 'noticed' : 'silent'
      this.leases.onDeath(engine.connection)
    }
  }

  /** Called before the member's monotonic clock jumps forward. */
  clientClockWillJump(name: string): void {
    for (const { connection } of this.#of(name)) this.leases.beforeClockJump(connection)
  }

  setUnreachable(name: string, isUnreachable: boolean): void {
    if (this.#unreachable.has(name) === isUnreachable) return
    if (isUnreachable) this.#unreachable.add(name)
    else this.#unreachable.delete(name)
    this.onEvent?.(isUnreachable ? 'unreachable' : 'reachable', {}, name)
    for (const engine of this.#of(name)) {
      if (isUnreachable) {
        engine.connection.onCut()
        this.leases.cut(engine.connection)
      } else {
        engine.connection.onHealed()
        this.leases.mend(engine.connection)
        if (this.isUp) engine.tellNews()
      }
    }
  }

  /** Sets an additional delay for everything sent from now on. */
  setDelay(delay: Distribution | undefined): void {
    this.#extraDelay = delay
  }

  /**
   * Crashes the engine: unsynced changes are lost, pending requests fail and watches break. Until it restarts, all
   * requests fail.
   */
  crash(): void {
    if (!this.isUp) return
    this.commits.crash(this.random)
    this.#isUp = false
    this.leases.onCrash()
    this.onEvent?.('crash', { revision: this.state.revision }, '')
    for (const { connection } of this.#engines) {
      this.leases.cut(connection)
      connection.onEngineCrashed()
    }
  }

  restart(): void {
    if (this.isUp) return
    this.#isUp = true
    this.leases.onRestart()
    this.onEvent?.('restart', { revision: this.state.revision }, '')
    for (const { connection } of this.#engines) this.leases.mend(connection)
    this.#tellNews()
  }

  /** Ends the leases of a member, although it is alive. */
  expireLease(name: string): void {
    for (const { connection } of this.#of(name))
      for (const id of this.leases.idsOf(connection)) this.leases.end(id, 'ordered')
  }

  /**
   * Whether the member's current life has a lease at the engine. A member that lost its lease learns of it only later.
   */
  holdsLease(name: string): boolean {
    return this.#of(name).some(({ connection }) => this.leases.idsOf(connection).length > 0)
  }

  /** Drops all changes logged so far, as if an operator had compacted the log. */
  compact(): void {
    this.state.log.compact()
  }

  #of(name: string): readonly VirtualEngine[] {
    return [...this.#engines].filter((engine) => engine.connection.client.name === name)
  }

  /** In a remote engine, as in etcd, transactions of one client that are committed together share a revision. */
  #applyTransaction(transaction: Transaction, connection: Connection): Done | LeaseLost {
    const apply = (): Done | LeaseLost => applyTransaction(transaction, this.state, (id) => this.leases.has(id))
    if (!this.isRemote) return apply()
    const open = this.#open
    if (open?.connection === connection && open.revision === this.state.revision && open.shared.admit(transaction))
      return this.state.withinLastRevision(apply)
    const outcome = apply()
    const wrote = outcome.kind === 'done' && outcome.wrote
    this.#open = wrote ? { connection, revision: outcome.revision, shared: new SharedRevision() } : undefined
    this.#open?.shared.admit(transaction)
    return outcome
  }

  #tellNews(): void {
    this.#open = undefined
    for (const engine of this.#engines) if (engine.watches.size > 0) engine.tellNews()
  }
}

function doneOf(outcome: Done | LeaseLost | undefined): Done {
  if (outcome?.kind === 'done') return outcome
  throw new CardumenError('lease-lost', outcome?.failure.message ?? 'not executed')
}

function tracedOf({ then, otherwise = [] }: Transaction, outcome: Done | LeaseLost): object {
  if (outcome.kind === 'failed') return { refused: outcome.failure.code }
  const { succeeded, revision } = outcome
  const operations = (succeeded ? then : otherwise).map(({ kind, key }) => `${kind} ${key}`)
  return { succeeded, revision, operations }
}
