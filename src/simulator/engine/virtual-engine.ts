/**
 * The engine client of one member's life. It has the same interface as every engine and works over a connection in
 * virtual time.
 *
 * Its only state is its watches and leases. Results are copies, because members share no memory.
 * `VirtualEngineStore.connect` creates it.
 */
import { BackgroundErrors } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import type { Done } from '../../platform/apply-transaction.ts'
import {
  type CheckedTransaction,
  checkKey,
  checkLeaseTtl,
  checkTransaction,
  copied,
} from '../../platform/checked-transaction.ts'
import type {
  Change,
  Engine,
  Entry,
  Lease,
  LeaseId,
  Listing,
  ListOptions,
  StandingWrite,
  Transaction,
  TransactionResult,
  WatchBatch,
  WatchOptions,
} from '../../platform/engine.ts'
import { KeyedRunStore } from '../../run-store/keyed-runs/keyed-run-store.ts'
import { Connection, type Reply } from './engine-connection.ts'
import { type EngineClient, LeaseRecord } from './lease-record.ts'
import type { LeasedStore, LeaseTable } from './lease-table.ts'
import { type StoredObjects, VirtualObjectStore } from './virtual-object-store.ts'
import { type StagedTable, VirtualStaging } from './virtual-staging.ts'
import { VirtualWatch } from './virtual-watch.ts'

/** What a client asks of the engine. */
export interface EngineServer extends LeasedStore {
  readonly systemId: string
  readonly isRemote: boolean
  readonly leases: LeaseTable
  readonly objects: StoredObjects | undefined
  readonly staged: StagedTable | undefined
  drawIdentifier(): string
  transact<Result>(
    transaction: Transaction,
    connection: Connection,
    reply: Reply<Result>,
    resultOf: (done: Done) => Result,
  ): void
  grantLease(record: LeaseRecord, connection: Connection, reply: Reply<void>, onThread: () => void): void
  revoke(connection: Connection, reply: Reply<void>, record?: LeaseRecord): void
}

export class VirtualEngine implements Engine {
  readonly systemId: string
  readonly isRemote: boolean
  /** Always undefined: the virtual engine recovers from every failure. */
  readonly failure = undefined
  /** A member replaces the listener with one that fails the run and names the member. */
  readonly background: BackgroundErrors = new BackgroundErrors((text) => {
    throw new Error(text)
  })
  readonly connection: Connection
  readonly runs: KeyedRunStore
  readonly objectStore?: VirtualObjectStore
  readonly staging?: VirtualStaging
  readonly getMany?: (keys: readonly string[]) => Promise<readonly Entry[]>
  readonly watches = new Set<VirtualWatch>()
  /** The revision up to which the member has been told of commits. */
  heardRevision = 0
  readonly #store: EngineServer
  readonly #onClosed: () => void
  /** Each function makes a standing write, unless that is suspended. */
  readonly #standing = new Set<() => void>()
  /** Sends the transactions that `stallWrites` holds back. */
  #stalled: (() => void)[] | undefined
  #isClosed = false
  #closing: Promise<void> | undefined

  constructor(client: EngineClient, store: EngineServer, onClosed: () => void) {
    this.systemId = store.systemId
    this.isRemote = store.isRemote
    this.#store = store
    this.#onClosed = onClosed
    this.connection = new Connection(client, store, (error) => this.watches.forEach((watch) => watch.end(error)))
    this.runs = new KeyedRunStore({
      clock: client.clock,
      background: this.background,
      checkOpen: () => this.#checkOpen(),
      read: (keys) => this.#read(keys),
      list: (prefix, options) => this.list(prefix, options),
      watch: (prefix, options) => this.watch(prefix, options),
      commit: (checked) => this.#commit(checked),
    })
    if (store.staged !== undefined) this.staging = new VirtualStaging(store.staged, store, this.connection)
    if (store.objects !== undefined) {
      this.objectStore = new VirtualObjectStore(store.objects, store, this.connection)
      this.getMany = async (keys) => (await this.#read(keys)).filter((entry) => entry !== undefined)
    }
  }

  async get(key: string): Promise<Entry | undefined> {
    this.#checkOpen()
    checkKey(key)
    return this.connection.ask(false, key.length, (reply) => {
      const entry = this.#store.state.get(key)
      reply(() => entry && copyOf(entry))
    })
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    this.#checkOpen()
    return this.connection.ask(false, prefix.length, (reply) => {
      const listing = this.#store.state.list(prefix, options)
      this.connection.traffic.rows += listing.entries.length
      reply(() => ({ ...listing, entries: listing.entries.map(copyOf) }))
    })
  }

  async transact(transaction: Transaction): Promise<TransactionResult> {
    return this.#write(
      this.#store.staged?.checked(transaction) ?? transaction,
      ({ succeeded, revision, version, reads = [] }) => ({
        succeeded,
        revision,
        ...(version !== undefined && { version }),
        reads,
      }),
    )
  }

  async put(key: string, value: Uint8Array, options: { readonly lease?: LeaseId } = {}): Promise<Revision> {
    const { lease } = options
    const operation = { kind: 'put' as const, key, value, ...(lease !== undefined && { lease }) }
    return this.#write({ then: [operation] }, ({ revision }) => revision)
  }

  async delete(key: string): Promise<Revision | undefined> {
    return this.#write({ then: [{ kind: 'delete', key }] }, ({ wrote, revision }) => (wrote ? revision : undefined))
  }

  watch(prefix: string, options: WatchOptions = {}): AsyncIterable<WatchBatch> {
    const { from = this.#store.state.revision + 1, isExact = false, signal } = options
    const isWatched = ({ key }: Change): boolean => (isExact ? key === prefix : key.startsWith(prefix))
    const watch = new VirtualWatch(this, this.#store.state.log, isWatched, from, signal)
    if (this.#isClosed) watch.end(closed())
    else if (this.watches.has(watch)) this.#announceWatch(watch)
    const copies = {
      next: async () => copyOfResult(await watch.next()),
      return: () => watch.return(),
    }
    return { [Symbol.asyncIterator]: () => copies }
  }

  async grantLease({ ttlMs }: { readonly ttlMs: number }): Promise<Lease> {
    this.#checkOpen()
    checkLeaseTtl(ttlMs)
    const { connection } = this
    const { leases } = this.#store
    const record = new LeaseRecord(this.#store.drawIdentifier(), ttlMs, connection.client)
    let isEnded = false
    const ended = new Promise<void>((resolve) => {
      record.onEnded = () => {
        isEnded = true
        resolve()
      }
    })
    const sending = leases.sending(connection)
    const onGranted = (): void => leases.onGranted(record, connection, sending)
    await connection.ask<void>(true, 0, (reply) => this.#store.grantLease(record, connection, reply, onGranted))
    onGranted()
    const revoke = (): Promise<void> => (isEnded ? Promise.resolve() : this.#revoke(record))
    const leftMs = (): number => (isEnded ? 0 : record.leftMs(this.#store.time.nowMs))
    return { id: record.id, ended, revoke, leftMs, isLive: () => !isEnded && record.isLive() }
  }

  suspect(lease: LeaseId): void {
    if (this.#isClosed) return
    this.connection
      .ask<void>(false, 0, (reply) => {
        this.#store.leases.suspect(lease)
        reply(() => undefined)
      })
      .catch(() => undefined) // A lost suspicion only delays the lease's end.
  }

  whenBlocked(transaction: Transaction, onMade?: () => void): StandingWrite {
    let state: 'standing' | 'suspended' | 'made' = 'standing'
    const make = (): void => {
      if (state !== 'standing') return
      state = 'made'
      this.#standing.delete(make)
      this.transact(transaction).catch(() => undefined)
      if (onMade !== undefined) this.connection.client.deliver(onMade)
    }
    this.#standing.add(make)
    const suspend = (): boolean => {
      if (state !== 'made') state = 'suspended'
      return state !== 'made'
    }
    return {
      get isMade() {
        return state === 'made'
      },
      suspend,
      resume: () => {
        if (state === 'suspended') state = 'standing'
      },
      cancel: () => {
        this.#standing.delete(make)
        return suspend()
      },
    }
  }

  /** Holds transactions back in their order while reads go on, as when the writer waits for a lock of the database. */
  stallWrites(durationMs: number): void {
    if (this.#stalled !== undefined) return
    const stalled: (() => void)[] = []
    this.#stalled = stalled
    this.connection.client.clock.after(durationMs, () => {
      this.#stalled = undefined
      for (const send of stalled) send()
    })
  }

  /** The member's event loop has stopped. */
  onBlocked(): void {
    for (const make of [...this.#standing]) make()
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Tells the member up to which revision everything is committed. */
  tellNews(): void {
    const { revision } = this.#store.state
    this.connection.tell(() => this.#onNews(revision))
  }

  #onNews(revision: number): void {
    if (revision <= this.heardRevision) return
    this.heardRevision = revision
    for (const watch of this.watches) watch.wake()
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    for (const watch of this.watches) watch.end()
    this.runs.close()
    if (this.runs.writes.waiting !== undefined) await this.runs.writes.waiting
    const { connection } = this
    try {
      await connection.ask<void>(true, 0, (reply) => this.#store.revoke(connection, reply))
    } catch {
      // The engine is unreachable, so the leases end by expiry.
    }
    connection.end ??= 'silent'
    this.#store.leases.cut(connection)
    for (const record of connection.held) record.onEnded()
    connection.held.clear()
    this.#onClosed()
  }

  async #revoke(record: LeaseRecord): Promise<void> {
    this.#checkOpen()
    if (this.runs.writes.waiting !== undefined) await this.runs.writes.waiting
    await this.connection.ask<void>(true, 0, (reply) => this.#store.revoke(this.connection, reply, record))
    this.connection.held.delete(record)
    record.onEnded()
  }

  #write<Result>(given: Transaction, resultOf: (done: Done) => Result): Promise<Result> {
    this.#checkOpen()
    const checked = copied(checkTransaction(given))
    return this.runs.writes.commit(checked).then(resultOf)
  }

  #commit(checked: CheckedTransaction): Promise<Done> {
    const stalled = this.#stalled
    if (stalled !== undefined) return new Promise((resolve) => stalled.push(() => resolve(this.#commit(checked))))
    const { transaction, sizeBytes } = checked
    return this.connection.ask<Done>(true, sizeBytes, (reply) =>
      this.#store.transact(transaction, this.connection, reply, copyOfDone),
    )
  }

  async #read(keys: readonly string[]): Promise<readonly (Entry | undefined)[]> {
    this.#checkOpen()
    return this.connection.ask(false, 0, (reply) => {
      const entries = keys.map((key) => this.#store.state.get(key))
      reply(() => entries.map((entry) => entry && copyOf(entry)))
    })
  }

  /**
   * Registers a watch. The answer tells the member what has been committed so far; after that the engine reports each
   * commit.
   */
  #announceWatch(watch: VirtualWatch): void {
    this.connection
      .ask<number>(false, 0, (reply) => {
        const { revision } = this.#store.state
        reply(() => revision)
      })
      .then(
        (revision) => this.#onNews(revision),
        (error: CardumenError) => watch.end(error),
      )
  }

  #checkOpen(): void {
    if (this.#isClosed) throw closed()
  }
}

function closed(): CardumenError {
  return new CardumenError('closed', 'the engine was closed')
}

function copyOf(entry: Entry): Entry {
  return { ...entry, value: new Uint8Array(entry.value) }
}

function copyOfDone(done: Done): Done {
  return done.reads === undefined ? done : { ...done, reads: done.reads.map((entry) => entry && copyOf(entry)) }
}

function copyOfResult(result: IteratorResult<WatchBatch, undefined>): IteratorResult<WatchBatch, undefined> {
  if (result.done === true) return result
  const { revision, changes } = result.value
  return { value: { revision, changes: changes.map(copyOfChange) } }
}

function copyOfChange(change: Change): Change {
  return change.kind === 'put' ? { ...change, value: new Uint8Array(change.value) } : change
}
