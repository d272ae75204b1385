/**
 * The engine of a system on several hosts: etcd 3.4 or later. `docs/explanation/decisions/0013-etcd-engine.md` has the reasons.
 *
 * Reads, writes (`etcd-write-queue.ts`) and watches (`prefix-watch.ts`) use one connection on the main thread; leases have a
 * thread of their own (`etcd-lease-thread.ts`). While etcd is away, requests fail after their timeout and watches wait; both
 * recover by themselves. An open engine keeps its process alive: close it.
 */
import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { type Done, isPrefixDeletion } from '../../platform/apply-transaction.ts'
import { type CheckedTransaction, checkKey, copied } from '../../platform/checked-transaction.ts'
import type {
  Change,
  Engine,
  Entry,
  LeaseId,
  Listing,
  ListOptions,
  Operation,
  WatchBatch,
  WatchOptions,
} from '../../platform/engine.ts'
import { KeyedRunStore } from '../../run-store/keyed-runs/keyed-run-store.ts'
import { get, sized } from '../../run-store/keyed-runs/keys.ts'
import { hostClock } from '../../os/host-clock.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { notConverted, systemFormat } from '../system-format.ts'
import { EngineThread } from '../engine-thread.ts'
import { ThreadedEngine } from '../threaded-engine.ts'
import type { EtcdAccess } from './etcd-address.ts'
import { EtcdClient } from './etcd-client.ts'
import { prefixEnd, range, rangeAnswer, revisionOf } from './kv-messages.ts'
import { leaseIdOf } from './etcd-layout.ts'
import type { LeaseThreadData } from './etcd-lease-thread.ts'
import { compacted, untilKeyChanged, type WatchedKeys, type WatchEvent, watchPrefix } from './prefix-watch.ts'
import { openRecord, StoredSystem } from './etcd-system.ts'
import { WriteQueue } from './etcd-write-queue.ts'

/** How often an engine reads its system's record. This is how a watch finds out that its node is silent or cut off. */
const checkMs = 1_000

export interface EtcdOptions extends EtcdAccess {
  /** The state folder; created if it does not exist. The engine stores nothing there. */
  readonly folder: string
  readonly signal?: Signal | undefined
  /** The system that must be there. Without it, any system is opened, and one is created if there is none. */
  readonly systemId?: string | undefined
  /** If false, no system is created even without `systemId`. */
  readonly creates?: boolean | undefined
  /** Also opens a system that is not converted yet, for a caller that uses only the rows of hosts. */
  readonly acceptsEarlier?: boolean | undefined
  /** How long etcd is tried while opening, and for each request afterwards. Default 10,000. */
  readonly openTimeoutMs?: number | undefined
  readonly requestTimeoutMs?: number | undefined
}

/**
 * @throws CardumenError `option-invalid`, `engine-failed`, `engine-refused`, `system-absent`, `state-newer`, `state-older`,
 * `state-damaged`, `state-in-use`, `state-unwritable`, `disk-full`, `cancelled`.
 */
export async function openEtcdEngine(options: EtcdOptions): Promise<EtcdEngine> {
  const { address, ca, user, password, folder, signal } = options
  const access = { address, ca, user, password }
  const client = new EtcdClient(access)
  let thread: EngineThread | undefined
  const abandon = (): void => {
    client.close()
    void thread?.abandon()
  }
  signal?.addEventListener('abort', abandon)
  try {
    const record = await openRecord(
      client,
      options.systemId,
      { signal, timeoutMs: options.openTimeoutMs },
      options.creates,
    )
    if (record.format < systemFormat && options.acceptsEarlier !== true) throw notConverted(address)
    makeFolder(folder)
    const data: LeaseThreadData = { access, token: client.token, record, folder, timeoutMs: options.requestTimeoutMs }
    thread = new EngineThread(siblingModule(import.meta.url, 'etcd-lease-thread'), data)
    await thread.opened
    signal?.throwIfAborted()
    return new EtcdEngine(client, thread, data)
  } catch (error) {
    abandon()
    throw signal?.aborted === true ? new CardumenError('cancelled', `Opening ${address} was cancelled.`) : error
  } finally {
    signal?.removeEventListener('abort', abandon)
  }
}

function makeFolder(folder: string): void {
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
  } catch (cause) {
    // Code that was sent to this host may not write there, and does not need to.
    if ((cause as NodeJS.ErrnoException).code === 'ERR_ACCESS_DENIED') return
    const hint = 'Choose another folder with the option or with CARDUMEN_HOME.'
    throw new CardumenError('state-unwritable', `The state folder ${folder} cannot be created.`, { cause, hint })
  }
}

export class EtcdEngine extends ThreadedEngine implements Engine {
  readonly isRemote = true
  readonly runs: KeyedRunStore
  readonly #system: StoredSystem
  readonly #writes: WriteQueue
  readonly #checker: NodeJS.Timeout
  /** For each watch, the function that ends it. */
  readonly #watches = new Set<() => void>()

  /** Use `openEtcdEngine`. */
  constructor(client: EtcdClient, thread: EngineThread, { record, timeoutMs }: LeaseThreadData) {
    super(record.systemId, thread)
    this.#system = new StoredSystem(client, record, timeoutMs, (error) => this.fail(error))
    this.#writes = new WriteQueue(this.#system)
    this.runs = new KeyedRunStore({
      clock: hostClock,
      background: this.background,
      checkOpen: () => this.checkOpen(),
      read: (keys) => this.#read(keys),
      list: (prefix, options) => this.list(prefix, options),
      watch: (prefix, options) => this.watch(prefix, options),
      commit: async (checked) => this.#writes.add(checked, (done) => done),
      deleteWhileFull: (deletion) => this.#deleteWhileFull(deletion),
    })
    this.#checker = setInterval(
      () => void this.#system.check().catch(reportAs(this, 'check that the system still exists', engineOutage)),
      checkMs,
    )
  }

  async get(key: string): Promise<Entry | undefined> {
    this.checkOpen()
    checkKey(key)
    const found = await this.#system.read(this.#system.keyOf(key))
    return found && this.#system.entryOf(found)
  }

  async list(prefix: string, { after, entriesMax = Infinity }: ListOptions = {}): Promise<Listing> {
    this.checkOpen()
    const system = this.#system
    const isContinued = after !== undefined && Buffer.compare(Buffer.from(after), Buffer.from(prefix)) >= 0
    // For etcd, a limit of 0 means none.
    const limit = Number.isSafeInteger(entriesMax) ? Math.max(1, entriesMax) : undefined
    const request = range(system.keyOf(isContinued ? `${after}\0` : prefix), {
      end: prefixEnd(system.keyOf(prefix)),
      limit,
    })
    const answer = await system.call('KV/Range', request)
    const { found, more } = rangeAnswer(answer)
    return {
      entries: found.slice(0, entriesMax).map((each) => system.entryOf(each)),
      revision: system.revisionOf(revisionOf(answer)),
      more: more || found.length > entriesMax,
    }
  }

  async deleteWhileFull(key: string): Promise<void> {
    this.checkOpen()
    checkKey(key)
    await this.#deleteWhileFull({ kind: 'delete', key })
  }

  watch(prefix: string, { from, isExact = false, signal }: WatchOptions = {}): AsyncIterable<WatchBatch> {
    const { ended, end } = this.#addWatch(signal)
    const key = this.#system.keyOf(prefix)
    const start = this.#startOf(from)
    // The first `next` reports the error.
    start.catch(end)
    const batches = this.#batches({ key, end: isExact ? undefined : prefixEnd(key) }, start, ended, end)
    const iterator: AsyncIterator<WatchBatch> = {
      next: () => batches.next(),
      // A generator's own `return` would wait for the pending `next`.
      return: () => {
        end()
        return batches.return()
      },
    }
    return { [Symbol.asyncIterator]: () => iterator }
  }

  async untilChanged(key: string, after: Revision, signal: Signal): Promise<void> {
    this.checkOpen()
    const system = this.#system
    const { ended, end } = this.#addWatch(signal)
    await untilKeyChanged(system, system.keyOf(key), system.etcdRevisionOf(after), ended).finally(end)
  }

  protected commit<Result>(checked: CheckedTransaction, resultOf: (done: Done) => Result): Promise<Result> {
    const { writes } = this.runs
    const isPlain = checked.transaction.runs === undefined && writes.waiting === undefined
    return isPlain ? this.#writes.add(copied(checked), resultOf) : writes.commit(copied(checked)).then(resultOf)
  }

  /** Chosen here instead of by etcd, so that a grant can be sent twice. */
  protected drawLeaseId(): LeaseId {
    return leaseIdOf((randomBytes(8).readBigUInt64BE() >> 1n) | 1n)
  }

  /** Earlier writes may need the lease. */
  protected override async revoke(id: LeaseId): Promise<void> {
    await this.runs.writes.waiting
    await this.#writes.settled()
    await super.revoke(id)
  }

  /** If etcd is away, waiting requests fail with `closed`, and the leases are left to expire. */
  protected async finish(): Promise<void> {
    this.#stopWatching()
    const isReachable = await this.#system.client.closeAfter(this.#closeWrites())
    if (isReachable || this.failure !== undefined) await this.thread.close()
    else await this.thread.abandon(new CardumenError('closed', 'the engine was closed', { executed: 'unknown' }))
  }

  protected onFailed(error: CardumenError): void {
    this.#stopWatching()
    this.#system.client.close(error)
    void this.thread.close()
  }

  async #closeWrites(): Promise<void> {
    await this.runs.writes.waiting
    await this.#writes.close()
  }

  async #read(keys: readonly string[]): Promise<readonly (Entry | undefined)[]> {
    this.checkOpen()
    return this.#writes
      .add(sized({ then: keys.map(get) }), ({ reads = [] }) => reads)
      .catch((error: unknown) => {
        // The read may have shared its request with a write in doubt.
        throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
      })
  }

  async #deleteWhileFull(deletion: Operation): Promise<void> {
    const key = this.#system.keyOf(deletion.key)
    await this.#system.call('KV/DeleteRange', { 1: key, 2: isPrefixDeletion(deletion) ? prefixEnd(key) : undefined })
  }

  #addWatch(signal: Signal | undefined): { readonly ended: AbortSignal; readonly end: () => void } {
    const stopper = new AbortController()
    const end = (): void => {
      this.#watches.delete(end)
      signal?.removeEventListener('abort', end)
      stopper.abort()
    }
    this.#watches.add(end)
    signal?.addEventListener('abort', end)
    if (signal?.aborted === true) end()
    return { ended: stopper.signal, end }
  }

  #stopWatching(): void {
    clearInterval(this.#checker)
    this.runs.close()
    for (const end of this.#watches) end()
  }

  /** Resolves to the first revision of etcd that a watch needs. */
  async #startOf(from: Revision | undefined): Promise<number> {
    this.checkOpen()
    const system = this.#system
    if (from === undefined) return system.etcdRevisionOf(await this.#writes.position()) + 1
    const start = Math.ceil(system.etcdRevisionOf(from))
    if (system.record.restored === true && start <= system.record.revision) throw compacted(from)
    // Compaction from before the system existed loses nothing.
    return start > system.record.createdRevision ? start : system.record.createdRevision + 1
  }

  async *#batches(
    keys: WatchedKeys,
    start: Promise<number>,
    signal: AbortSignal,
    end: () => void,
  ): AsyncGenerator<WatchBatch, void> {
    const system = this.#system
    try {
      for await (const events of watchPrefix(system, keys, await start, signal))
        yield { revision: system.revisionOf(events[0].revision), changes: events.map((event) => this.#changeOf(event)) }
      if (this.failure !== undefined) throw this.failure
    } finally {
      end()
    }
  }

  #changeOf(event: WatchEvent): Change {
    const { key, value, lease } = this.#system.entryOf(event)
    return event.isDelete ? { kind: 'delete', key } : { kind: 'put', key, value, lease }
  }
}
