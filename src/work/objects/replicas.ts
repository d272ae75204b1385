/**
 * Answers the reads of a replicated service on a member that serves it, and so has its handlers. A read behaves as at
 * the owner: the schemas check it, and the caller shares no value with the handler.
 */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { withLastError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { checked } from '../../base/schema-check.ts'
import { signalSource } from '../../base/signal.ts'
import { anyOutage, engineOutage } from '../../base/temporary-errors.ts'
import { errorOfFailure } from '../../kernel/calls/call-failure.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import { watchAfter } from '../../kernel/follow-prefix.ts'
import type { CallOptions } from '../../kernel/service.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Cancel } from '../../platform/clock.ts'
import { activeMaxDefault, idleMsDefault } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { guardIsFalse, type HandlerParts, Invocation, type Snapshot } from './handler-invocation.ts'
import { timeLimitMsDefault } from './live-object.ts'
import type { Call, ObjectOperation } from './operation-checks.ts'
import { objectKeyOf, objectOf } from './rows.ts'
import { versionOf } from './object-state.ts'
import { openState } from './stored-state.ts'
import type { ObjectServeOptions } from './object-types.ts'

/** A loop that only awaits reads would otherwise keep the event loop from ever delivering a change. */
const readsPerTurnMax = 4_096
const sweepMsMin = 1_000
const sweepMsMax = 86_400_000

interface ReplicaRead {
  readonly operation: ObjectOperation
  readonly argument: unknown
  readonly options: CallOptions
  /** Takes a read that the replica cannot answer, such as one that must wait for its guard. */
  readonly askOwner: Call
}

export class Replicas {
  readonly #parts: Omit<HandlerParts, 'id' | 'path'>
  readonly #options: ObjectServeOptions
  readonly #replicas = new Map<string, Replica>()
  #reads = 0
  #cancelSweep: Cancel | undefined

  constructor(parts: Omit<HandlerParts, 'id' | 'path'>, options: ObjectServeOptions) {
    this.#parts = parts
    this.#options = options
  }

  /** Returns a promise only if it has to wait. */
  read(resource: Resource, read: ReplicaRead): unknown {
    const replica = this.#replicas.get(resource.id) ?? this.#add(resource)
    if (replica === undefined || read.options.signal?.aborted === true)
      return read.askOwner(read.argument, read.options)
    replica.wasRead = true
    const { snapshot } = replica
    if (snapshot !== undefined && ++this.#reads < readsPerTurnMax) return this.#run(replica, snapshot, read)
    return this.#loadAndRun(replica, read)
  }

  /** Without an id, it invalidates all replicas. */
  invalidate(id?: string): void {
    if (id !== undefined) this.#replicas.get(id)?.invalidate()
    else for (const replica of this.#replicas.values()) replica.invalidate()
  }

  close(): void {
    this.#cancelSweep?.()
    for (const replica of this.#replicas.values()) replica.close()
  }

  async #loadAndRun(replica: Replica, read: ReplicaRead): Promise<unknown> {
    if (this.#reads >= readsPerTurnMax) {
      await new Promise<void>((resolve) => this.#parts.member.clock.soon(resolve))
      this.#reads = 0
    }
    const loading = replica.load()
    const options = await this.#waitFor(loading, read)
    const snapshot = await loading
    return snapshot === undefined
      ? read.askOwner(read.argument, options)
      : this.#run(replica, snapshot, { ...read, options })
  }

  #run({ parts }: Replica, snapshot: Snapshot, read: ReplicaRead): unknown {
    const invocation = new Invocation(parts, read.operation.operation, snapshot)
    try {
      const value = invocation.read(copyOf(read.argument))
      return value instanceof Promise ? this.#finish(invocation, value, read) : accepted(read.operation, value)
    } catch (error) {
      if (error !== guardIsFalse) throw error
      return read.askOwner(read.argument, read.options)
    }
  }

  async #finish(invocation: Invocation, value: Promise<unknown>, read: ReplicaRead): Promise<unknown> {
    const options = await this.#waitFor(value, read, invocation)
    try {
      return accepted(read.operation, await value)
    } catch (error) {
      if (error !== guardIsFalse) throw error
      return read.askOwner(read.argument, options)
    }
  }

  /** Returns the options with the time that is left. @throws CardumenError `timed-out`, `cancelled`. */
  async #waitFor(
    work: Promise<unknown>,
    { operation, options }: ReplicaRead,
    running?: Invocation,
  ): Promise<CallOptions> {
    const { clock } = this.#parts.member
    const { timeLimitMs = timeLimitMsDefault } = this.#parts.service.objects
    const { signal, timeoutMs = defaultTimeoutMs } = options
    const deadline = clock.now() + timeoutMs
    if (await settlesWithin(clock, running === undefined ? timeoutMs : Math.min(timeoutMs, timeLimitMs), work, signal))
      return { ...options, timeoutMs: Math.max(0, deadline - clock.now()) }
    const code = signal?.aborted === true ? 'cancelled' : 'timed-out'
    const executed = running === undefined ? 'no' : 'yes'
    const error = errorOfFailure({ code, executed }, operation.refusal.subject, signal?.reason)
    running?.abort(error)
    throw withLastError(error, this.#parts.member.engine.lastError)
  }

  #add({ id, path }: Resource): Replica | undefined {
    if (this.#replicas.size >= (this.#options.activeMax ?? activeMaxDefault)) return undefined
    const replica = new Replica({ ...this.#parts, id, path })
    this.#replicas.set(id, replica)
    if (this.#replicas.size === 1) this.#sweepLater()
    return replica
  }

  #sweepLater(): void {
    const delayMs = Math.min(sweepMsMax, Math.max(sweepMsMin, this.#options.idleMs ?? idleMsDefault))
    this.#cancelSweep = this.#parts.member.clock.after(delayMs, () => this.#sweep(), { background: true })
  }

  #sweep(): void {
    for (const [id, replica] of this.#replicas) {
      if (!replica.wasRead) {
        replica.close()
        this.#replicas.delete(id)
      }
      replica.wasRead = false
    }
    if (this.#replicas.size > 0) this.#sweepLater()
  }
}

/** One value of the row. It is decoded only if a read needs it. */
interface Version {
  readonly value: Uint8Array | undefined
  opening?: Promise<Snapshot | undefined>
  snapshot?: Snapshot | undefined
}

/**
 * This member's copy of one replicated object. It follows the object's row in the engine, so it sees only committed
 * states, in the order of their commits, and does not depend on the owner.
 */
class Replica {
  readonly parts: HandlerParts
  wasRead = true
  readonly #key: string
  readonly #closing = signalSource()
  #version: Version = { value: undefined }
  #revision = -1
  #isWatching = false
  #isCaughtUp = false
  #catchingUp: Promise<void> | undefined

  constructor(parts: HandlerParts) {
    this.parts = parts
    this.#key = objectKeyOf(parts.id)
  }

  /** Undefined if `load` is needed. */
  get snapshot(): Snapshot | undefined {
    return this.#isCaughtUp ? this.#version.snapshot : undefined
  }

  /** Undefined if the owner must answer: it creates and migrates the state, and reports what is wrong with it. */
  async load(): Promise<Snapshot | undefined> {
    try {
      this.#catchingUp ??= this.#catchUp()
      await this.#catchingUp
      const version = this.#version
      version.opening ??= this.#open(version)
      version.snapshot = await version.opening
      return version.snapshot
    } catch (error) {
      delete this.#version.opening
      this.invalidate()
      return this.parts.member.background.report('update the replica of an object', error, [
        ...anyOutage,
        'state-refused',
        'object-unknown',
      ])
    }
  }

  /** Later reads see everything that has been committed by now. */
  invalidate(): void {
    this.#isCaughtUp = false
    this.#catchingUp = undefined
  }

  close(): void {
    this.#closing.abort()
  }

  #catchUp(): Promise<void> {
    const catchingUp = this.parts.member.engine.list(this.#key, { entriesMax: 1 }).then((listing) => {
      this.#advance(listing.revision, listing.entries.find(({ key }) => key === this.#key)?.value)
      if (this.#catchingUp === catchingUp) this.#isCaughtUp = true
      if (!this.#isWatching) this.#watch().catch(reportAs(this.parts.member, 'watch an object', engineOutage))
    })
    return catchingUp
  }

  /** After a failure, the next read lists the row and watches again. */
  async #watch(): Promise<void> {
    this.#isWatching = true
    try {
      await watchAfter(this.parts.member.engine, this.#key, this.#revision, this.#closing.signal, (change, at) => {
        if (change.key === this.#key) this.#advance(at, change.kind === 'put' ? change.value : undefined)
      })
    } finally {
      this.#isWatching = false
      this.invalidate()
    }
  }

  /** The watch may be behind a listing, or ahead of it. */
  #advance(at: number, value: Uint8Array | undefined): void {
    if (at <= this.#revision) return
    this.#revision = at
    const before = this.#version.value
    if (value === undefined || before === undefined || !equalBytes(value, before)) this.#version = { value }
  }

  async #open({ value }: Version): Promise<Snapshot | undefined> {
    const { contents, service } = this.parts
    const row = value && objectOf({ key: this.#key, value })
    if (row?.version !== versionOf(service)) return undefined
    const state = await contents.load(row.state)
    // A default that this program's schema adds may differ on each member until an owner has stored it.
    const isComplete = equalBytes(state, (await openState(service, row, state)).state)
    return isComplete ? { state, alarms: row.alarms } : undefined
  }
}

/** The value as it would arrive in a message. @throws CardumenError `cannot-travel`. */
export function copyOf(value: unknown): unknown {
  if (isScalar(value)) return value
  const isFlat = Object.getPrototypeOf(value) === Object.prototype && Object.values(value as object).every(isScalar)
  return isFlat ? { ...(value as object) } : decode(encode(value))
}

function isScalar(value: unknown): boolean {
  return (
    value === undefined ||
    value === null ||
    typeof value === 'number' ||
    typeof value === 'string' ||
    typeof value === 'boolean'
  )
}

function accepted({ output, refusal }: ObjectOperation, value: unknown): unknown {
  return checked(output, copyOf(value), refusal, (result) => result)
}
