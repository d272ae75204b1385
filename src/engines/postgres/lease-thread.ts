/**
 * The thread of the PostgreSQL engine: it grants, renews and ends leases on a connection of its own.
 * A busy loop in the program does not delay it.
 *
 * A lease is held for its time to live from the moment when a renewal was sent. Every renewal also returns the other
 * members' leases. A member ends a lease that it has seen unchanged for its time to live, by its own clock. That time
 * counts only while the server answers, so an outage ends no lease. Members that live too briefly to observe this rely
 * on the server's clock.
 *
 * Ending a lease and writing for a blocked event loop need locks that others may hold for long. Both give the connection
 * back in time for the renewals, and try again.
 */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { setTimeout as delay } from 'node:timers/promises'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { LeaseId, Transaction } from '../../platform/engine.ts'
import { failureOf, holdUntil, type Report, reportFromThread } from '../engine-thread.ts'
import { serveLeaseRequests } from '../lease-requests.ts'
import { monotonicMs } from '../monotonic.ts'
import { StandingWrites } from '../standing-writes.ts'
import type { PostgresAddress } from './connection/postgres-address.ts'
import { type Database, type QueryOptions, requestTimeoutMs } from './connection/database.ts'
import { ownPid } from './connection/named-client.ts'
import { engineDatabase } from './pooler/pooled-database.ts'
import { StoredSystem } from './system/stored-system.ts'
import { Answer as Packed, ints } from './system/binary-values.ts'
import type { WriteQueue } from './keys/write-queue.ts'

export interface LeaseThreadData {
  readonly address: PostgresAddress
  readonly systemId: string
  readonly seen: BigInt64Array
}

const renewalsPerTtl = 5
const renewalMsMax = 2_000
/** Timers do not count a suspension of the machine, so the thread looks at the wall clock at least this often. */
const sleepMsMax = 500
/** The pause after a renewal. Without it, a renewal that failed before it was sent would be repeated at once. */
const pauseMsMin = 10
/** If two renewals and this time pass without an answer, the leases of the others get their full time again. */
const outageMs = 500
const closeMsMax = 3_000

interface OwnLease {
  readonly ttlMs: number
  readonly deadline: BigInt64Array
  /** The number of revocations in flight. While there are any, the lease does not count as held. */
  revocations: number
}

class LeaseThread {
  readonly #port: MessagePort
  readonly #database: Database
  /** For all but grants and renewals. Behind a host's pooler, the waits of many members would add up on `#database`. */
  readonly #writing: Database
  readonly #system: StoredSystem
  readonly #standing = new StandingWrites(
    (report) => {
      this.#report(report)
      // The thread is awake anyway, so this saves its own timer a wake-up.
      this.#renewWhenDue()
    },
    (transaction) => this.#write(transaction),
    reportFromThread,
  )
  readonly #leases = new Map<LeaseId, OwnLease>()
  /**
   * The other members' leases by id: the renewal counter (`beat`), when that value was first seen, and when the lease
   * ends unless it changes.
   */
  #others = new Map<number, { readonly beat: number; readonly sinceMs: number; readonly endMs: number }>()
  #writes: WriteQueue | undefined
  /** The attempt to end expired leases that is under way. */
  #expiring: Promise<void> | undefined
  #endingCount = 0
  /** A hash of the server's incarnation at the last renewal. */
  #incarnation: number | undefined
  #answeredAtMs = 0
  #renewed = { monotonicMs: 0, wallMs: 0 }
  #timer: NodeJS.Timeout | undefined
  #isRenewing = false
  #isInTrouble = false

  constructor(port: MessagePort, { address, systemId, seen }: LeaseThreadData) {
    this.#port = port
    this.#database = engineDatabase(address, { role: 'leases', connectionsMax: 1 })
    this.#writing =
      address.pooler === undefined ? this.#database : engineDatabase(address, { role: 'writes', connectionsMax: 1 })
    this.#system = new StoredSystem(systemId, (error) => this.#giveUp(error), seen)
    // A broken link or connection proves no death, so suspicions are ignored.
    serveLeaseRequests(port, {
      standing: this.#standing,
      grant: (id, ttlMs, deadline) => this.#grant(id, { ttlMs, deadline, revocations: 0 }),
      revoke: (id) => this.#revoke([id]),
      close: (answered) => this.#close(answered),
    })
    this.#report({ kind: 'ready', systemId })
  }

  async #write(transaction: Transaction): Promise<void> {
    const { WriteQueue } = await import('./keys/write-queue.ts')
    this.#writes ??= new WriteQueue(this.#system, this.#writing, (news) => this.#report({ kind: 'news', ...news }))
    this.#writes.lockWaitMs = this.#lockWaitMs
    await this.#writes.add({ transaction, sizeBytes: 0 }, () => undefined)
  }

  async #grant(id: LeaseId, lease: OwnLease): Promise<void> {
    await this.#renew(new Map([[id, lease]]), requestTimeoutMs, Math.ceil(lease.ttlMs))
    // Connecting may have used up much of the lease's time to live.
    if (monotonicMs() - this.#renewed.monotonicMs > lease.ttlMs / renewalsPerTtl) await this.#renewAll()
    this.#renewWhenDue()
    // A member that joins may need the name of one that has expired.
    await this.#expiring
  }

  /** Renews after the usual time, and when the lease of another member may have ended. A spurious call is harmless. */
  #renewWhenDue(): void {
    clearTimeout(this.#timer)
    if (this.#isRenewing || this.#leases.size === 0) return
    const nowMs = monotonicMs()
    // The wall clock shows a suspension of the machine.
    const sinceMs = Math.max(nowMs - this.#renewed.monotonicMs, Math.abs(Date.now() - this.#renewed.wallMs))
    let waitMs = Math.min(sleepMsMax, this.#renewalMs - sinceMs)
    for (const { endMs } of this.#others.values())
      if (endMs > this.#renewed.monotonicMs) waitMs = Math.min(waitMs, endMs - nowMs)
    if (waitMs > 0) this.#timer = setTimeout(() => this.#renewWhenDue(), Math.ceil(waitMs))
    else void this.#renewNow()
  }

  async #renewNow(): Promise<void> {
    this.#isRenewing = true
    await this.#renewAll()
    this.#isRenewing = false
    this.#timer = setTimeout(() => this.#renewWhenDue(), pauseMsMin)
  }

  get #renewalMs(): number {
    return Math.min(renewalMsMax, this.#shortestTtlMs / renewalsPerTtl)
  }

  /** The endings that are under way share half the time between two renewals. */
  get #lockWaitMs(): number {
    return Math.ceil(this.#renewalMs / 2 / Math.max(1, this.#endingCount))
  }

  get #shortestTtlMs(): number {
    return Math.min(...this.#leases.values().map(({ ttlMs }) => ttlMs))
  }

  async #renewAll(): Promise<void> {
    const timeoutMs = Math.min(requestTimeoutMs, Math.max(1_500, this.#shortestTtlMs * 0.6))
    const trouble = await this.#renew(new Map(this.#leases), timeoutMs).then(() => null, failureOf)
    if (trouble !== null || this.#isInTrouble) this.#report({ kind: 'news', trouble })
    this.#isInTrouble = trouble !== null
  }

  async #renew(own: ReadonlyMap<LeaseId, OwnLease>, timeoutMs: number, newTtlMs?: number): Promise<void> {
    let sent = this.#renewed
    const values = (): unknown[] => {
      sent = { monotonicMs: monotonicMs(), wallMs: Date.now() }
      if (own.size >= this.#leases.size + (newTtlMs === undefined ? 0 : 1)) this.#renewed = sent
      return [ints([...own.keys()].map(Number), 'int8'), newTtlMs ?? null, ownPid, this.#incarnation ?? null]
    }
    const row = await this.#system.call(this.#database, 'call @.renew($1,$2,$3,$4,$5,$6)', values, { timeoutMs })
    const answer = new Packed(row.answer)
    const nowMs = monotonicMs()
    const timeSample = { sentMs: sent.monotonicMs, engineMs: answer.number(), receivedMs: nowMs }
    const incarnation = answer.number()
    const hasServerStarted = incarnation !== (this.#incarnation ?? incarnation)
    this.#incarnation = incarnation
    this.#report({ kind: 'news', timeSample, hasServerStarted })
    const known = nowMs - this.#answeredAtMs > 2 * this.#renewalMs + outageMs ? undefined : this.#others
    const missing = new Set(own.keys())
    const expired = new Map<number, number>()
    this.#answeredAtMs = nowMs
    this.#others = new Map()
    while (answer.hasMore) {
      const id = answer.number()
      const beat = answer.number()
      const ttlMs = answer.number()
      const isOverdue = answer.number() === 1
      if (missing.delete(String(id)) || this.#leases.has(String(id))) continue
      const before = known?.get(id)
      const sinceMs = before?.beat === beat ? before.sinceMs : nowMs
      const other = { beat, sinceMs, endMs: sinceMs + ttlMs }
      this.#others.set(id, other)
      if (isOverdue || other.endMs <= sent.monotonicMs) expired.set(id, beat)
    }
    if (newTtlMs !== undefined) for (const [id, lease] of own) this.#leases.set(id, lease)
    for (const [id, { deadline, ttlMs, revocations }] of own)
      if (missing.has(id)) this.#onEnded(id)
      else if (revocations === 0) holdUntil(deadline, sent.monotonicMs + ttlMs, sent.wallMs + ttlMs)
    if (expired.size > 0) this.#expiring ??= this.#expire(expired, timeoutMs)
  }

  /** Makes one attempt. If that fails, the next renewal finds the leases again. */
  async #expire(beats: ReadonlyMap<number, number>, timeoutMs: number): Promise<void> {
    await this.#endLeases(beats, { timeoutMs, isRepeatable: false }).catch((error: unknown) =>
      reportFromThread('end expired leases', error, engineOutage),
    )
    this.#expiring = undefined
  }

  async #endLeases(beats: ReadonlyMap<number, number>, options?: QueryOptions): Promise<void> {
    const values = (): unknown[] => [
      ints([...beats.keys()], 'int8'),
      ints([...beats.values()], 'int8'),
      this.#lockWaitMs,
    ]
    this.#endingCount++
    try {
      await this.#system.call(this.#writing, 'call @.end_leases($1,$2,$3,$4,$5)', values, options)
    } finally {
      this.#endingCount--
    }
    this.#report({ kind: 'news', topics: [''] })
  }

  async #revoke(ids: readonly LeaseId[]): Promise<void> {
    const leases = ids.flatMap((id) => this.#leases.get(id) ?? [])
    for (const lease of leases) {
      lease.revocations++
      Atomics.store(lease.deadline, 0, 0n)
    }
    try {
      if (ids.length > 0) await this.#endLeases(new Map(ids.map((id) => [Number(id), -1])))
    } catch (error) {
      // A revocation that went unanswered may still run at any time.
      if (failureOf(error).executed === 'no') for (const lease of leases) lease.revocations--
      throw error
    }
    for (const id of ids) this.#onEnded(id)
  }

  #onEnded(id: LeaseId): void {
    const lease = this.#leases.get(id)
    if (lease === undefined) return
    lease.revocations = Infinity
    Atomics.store(lease.deadline, 0, 0n)
    this.#leases.delete(id)
    this.#report({ kind: 'lease-ended', id })
  }

  /** If the server is away, the leases are left to expire. */
  async #close(answered: Promise<void>): Promise<void> {
    const revoked = answered
      .then(() => this.#revoke([...this.#leases.keys()]))
      .catch((error: unknown) => reportFromThread('revoke its leases', error, engineOutage))
    await Promise.race([revoked, delay(closeMsMax)])
    await Promise.all([this.#database.close(), this.#writing.close()])
    process.exit()
  }

  #giveUp(error: unknown): never {
    for (const { deadline } of this.#leases.values()) Atomics.store(deadline, 0, 0n)
    this.#report({ kind: 'failed', failure: failureOf(error) })
    process.exit()
  }

  #report(report: Report): void {
    this.#port.postMessage(report)
  }
}

if (parentPort !== null) void new LeaseThread(parentPort, workerData as LeaseThreadData)
