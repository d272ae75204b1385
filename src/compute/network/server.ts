/**
 * Serves one network: makes its connections, passes their bytes on, and closes them.
 *
 * The kernel checks a capability when a call arrives. A connection lasts longer, so this checks the capabilities that it
 * depends on again before any byte passes, and once a second.
 */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { checkBytes } from '../../base/option-checks.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import type { Member } from '../../kernel/member.ts'
import type { CallContext, Handlers } from '../../kernel/service.ts'
import type { Served } from '../../kernel/serving.ts'
import type { Cancel } from '../../platform/clock.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import { type DestinationFailure, failurePrefix } from './inspect.ts'
import { chunkBytesMax, ConnectionService, type Dial, NetworkService, type TcpSocket } from './interface.ts'

const checkEveryMs = 1_000
/** How long a connection that was handed on waits for its next holder. */
const handOnMsMax = 60_000
const reasonsKeptMax = 1_024
/** A read, a write, a peek, and room for the call that ends them. */
const callsPerConnection = 4
const nothing = new Uint8Array(0)

export interface NetworkSettings {
  readonly path: string
  readonly identity: string
  readonly destinations: ReadonlyMap<string, Dial>
  readonly idleMs: number
  readonly connectionsMax: number
}

/** A capability, as a member has shown it for an operation. */
interface Use {
  readonly capability: Capability
  readonly operation: string
  readonly caller: Address
}

interface Connection {
  readonly object: number
  readonly destination: string
  readonly socket: TcpSocket
  /** Wakes the reads that wait. */
  readonly wakes: (() => void)[]
  readonly madeWith: Use
  holder: Use
  isHandedOn: boolean
  /** The only member that may read. With two readers, each would miss some bytes. */
  reader: Address | undefined
  /** What a peek has seen, or an earlier holder had fetched and not used. */
  unread: Uint8Array
  activeAtMs: number
}

export class NetworkServer {
  readonly #member: Member
  readonly #settings: NetworkSettings
  readonly #open = new Map<number, Connection>()
  readonly #reasons = new BoundedMap<number, CardumenError>(reasonsKeptMax)
  /** The keys of the rows that report a failing destination. */
  readonly #failures = new Set<string>()
  #network!: Served
  #connections!: Served
  #lastObject = 0
  #dialling = 0
  #isClosed = false
  #cancelCheck: Cancel | undefined
  #stopListening: (() => void) | undefined

  /** @throws CardumenError `port-taken`, and what the engine throws. */
  static async start(member: Member, settings: NetworkSettings): Promise<NetworkServer> {
    const server = new NetworkServer(member, settings)
    await server.#serve().catch(async (error: unknown) => {
      await server.#connections?.close()
      throw error
    })
    return server
  }

  private constructor(member: Member, settings: NetworkSettings) {
    this.#member = member
    this.#settings = settings
  }

  get capability(): Capability {
    return this.#network.capability
  }

  async close(): Promise<void> {
    this.#onClosing()
    await Promise.all([this.#network.close(), this.#connections.close()])
    for (const key of this.#failures) await this.#forgetFailure(key)
  }

  async #serve(): Promise<void> {
    const member = this.#member
    const { identity, destinations, connectionsMax } = this.#settings
    const common = { speaksForItself: true, onClosing: () => this.#onClosing() }
    this.#connections = await member.serve(ConnectionService, this.#connectionHandlers(), {
      ...common,
      concurrency: callsPerConnection * connectionsMax,
      objects: {
        info: (object) => `connection to ${this.#open.get(object)?.destination ?? 'nothing: it is closed'}`,
        destroy: (object) => this.#close(object, closedBecause('it was destroyed')),
      },
    })
    this.#network = await member.serve(
      NetworkService,
      { destinations: () => [...destinations.keys()], connect: (name, context) => this.#connect(name, context) },
      { ...common, identity, objects: { info: () => `network of ${member.id}, connections: ${this.#open.size}` } },
    )
    this.#stopListening = member.left.add(({ address }) => {
      for (const { object, holder, isHandedOn } of this.#open.values())
        if (holder.caller === address && !isHandedOn) this.#close(object, closedBecause('its holder is gone'))
    })
    void member.ended.then(() => this.#onClosing())
  }

  #onClosing(): void {
    this.#isClosed = true
    this.#stopListening?.()
    this.#cancelCheck?.()
    for (const object of this.#open.keys()) this.#close(object, closedBecause('its network is no longer offered'))
  }

  async #connect(destination: string, context: CallContext): Promise<Capability> {
    const { path, destinations, connectionsMax } = this.#settings
    const dial = destinations.get(destination)
    if (dial === undefined) throw notOffered(path, destination)
    if (this.#open.size + this.#dialling >= connectionsMax)
      throw new CardumenError('capacity-reached', `${path} has ${connectionsMax} connections, which is its limit.`)
    const wakes: (() => void)[] = []
    this.#dialling++
    const socket = await this.#recorded(destination, context, () => dial(() => wake(wakes), context.signal)).finally(
      () => this.#dialling--,
    )
    if (context.signal.aborted || this.#isClosed) {
      socket.close(true)
      throw closedBecause('its caller or its network is gone')
    }
    const { caller } = context
    const object = ++this.#lastObject
    const capability = this.#connections.capabilityFor(object)
    this.#open.set(object, {
      object,
      destination,
      socket,
      wakes,
      isHandedOn: false,
      reader: undefined,
      unread: nothing,
      madeWith: { capability: context.capability, operation: 'connect', caller },
      holder: { capability, operation: 'attach', caller },
      activeAtMs: this.#member.clock.now(),
    })
    this.#checkLater()
    return capability
  }

  /** No connection is made before it is in the audit. A failure also shows in `status`, until a connection succeeds. */
  async #recorded(destination: string, context: CallContext, dial: () => Promise<TcpSocket>): Promise<TcpSocket> {
    const { audit, engine, ownership, clock } = this.#member
    const { path } = this.#settings
    const { caller: who, capability } = context
    const port = Capability.portOf(capability)
    const key = `${failurePrefix}${port}/${destination}`
    const name = `${destination} of ${path}`
    const record = await audit.record({ what: 'connected', who, port, name, branch: capability.branch })
    try {
      const socket = await dial()
      if (this.#failures.has(key)) await this.#forgetFailure(key)
      return socket
    } catch (error) {
      if (!isCardumenError(error)) throw error
      await record.failed(error.code).catch(reportAs(engine, 'record a failed connection in the audit'))
      if (context.signal.aborted || this.#isClosed || this.#failures.has(key)) throw error
      this.#failures.add(key)
      const failure: DestinationFailure = { path, destination, sinceMs: clock.wallMs(), why: error.message }
      await engine
        .put(key, encodeRow(failure), { lease: ownership.leaseId })
        .catch(reportAs(engine, 'report a failing destination', engineOutage))
      throw error
    }
  }

  /** If the engine fails, the next connection that succeeds tries again. */
  async #forgetFailure(key: string): Promise<void> {
    await this.#member.engine
      .delete(key)
      .then(() => this.#failures.delete(key), reportAs(this.#member, 'report a recovered destination', engineOutage))
  }

  #connectionHandlers(): Handlers<typeof ConnectionService.operations> {
    return {
      read: (_, context) => this.#read(context),
      peek: (_, context) => this.#peek(context),
      write: async (bytes, { object }) => {
        checkBytes('A write', bytes, chunkBytesMax)
        const connection = this.#usable(object)
        await connection.socket
          .write(bytes)
          .catch((error: unknown) => Promise.reject(this.#reasons.get(object) ?? error))
        connection.activeAtMs = this.#member.clock.now()
        return nothing
      },
      end: (_, { object }) => this.#usable(object).socket.end(),
      attach: (_, { object, capability, caller }) => {
        const connection = this.#usable(object)
        if (!connection.isHandedOn) return false
        if (connection.reader === connection.holder.caller) connection.reader = undefined
        connection.holder = { capability, operation: 'attach', caller }
        connection.isHandedOn = false
        connection.activeAtMs = this.#member.clock.now()
        return true
      },
      handOn: (unread, context) => {
        const connection = this.#heldBy(context)
        if (unread.length > 0 && !(hasRights(context.rights, rights.read) && connection.reader === context.caller))
          throw new CardumenError('right-missing', 'Only the reader of a connection can give bytes back.')
        checkBytes('What was fetched and not read', unread, 4 * chunkBytesMax - connection.unread.length)
        connection.unread = concatBytes([unread, connection.unread])
        connection.isHandedOn = true
        connection.activeAtMs = this.#member.clock.now()
        wake(connection.wakes)
        return nothing
      },
      close: (_, context) => this.#close(this.#heldBy(context).object, closedBecause('its holder closed it'), false),
    }
  }

  async #read(context: CallContext): Promise<Uint8Array> {
    const { object, caller, capability, signal } = context
    for (let hasWaited = false; ; hasWaited = true) {
      const connection = this.#usable(object)
      if (hasWaited && !isInForce(this.#connections, { capability, operation: 'read', caller })) throw revoked()
      if (signal.aborted || (connection.isHandedOn && caller === connection.holder.caller))
        throw new CardumenError('interrupted', 'The read was cancelled, or the connection was handed on.')
      connection.reader ??= caller
      if (connection.reader !== caller)
        throw new CardumenError('not-owner', `${connection.reader} reads this connection, and has not handed it on.`)
      const bytes = connection.unread.length > 0 ? connection.unread : connection.socket.read()
      connection.unread = nothing
      if (bytes !== undefined) {
        connection.activeAtMs = this.#member.clock.now()
        return bytes
      }
      await new Promise<void>((resolve) => connection.wakes.push(resolve))
    }
  }

  async #peek({ object, signal }: CallContext): Promise<boolean> {
    for (;;) {
      const connection = this.#usable(object)
      // A reader must get the end before the holder closes the connection.
      if (signal.aborted || connection.reader !== undefined || connection.unread.length > 0) return false
      const bytes = connection.socket.read()
      if (bytes !== undefined) {
        connection.unread = bytes
        return bytes.length === 0
      }
      await new Promise<void>((resolve) => connection.wakes.push(resolve))
    }
  }

  #heldBy({ object, caller }: CallContext): Connection {
    const connection = this.#usable(object)
    if (connection.holder.caller === caller) return connection
    throw new CardumenError('not-owner', `${connection.holder.caller} holds this connection; you only share it.`)
  }

  #usable(object: number): Connection {
    this.#closeIfRevoked(object)
    const connection = this.#open.get(object)
    if (connection !== undefined) return connection
    throw this.#reasons.get(object) ?? closedBecause('it ended some time ago')
  }

  #closeIfRevoked(object: number): void {
    const connection = this.#open.get(object)
    if (connection === undefined) return
    const isValid = isInForce(this.#network, connection.madeWith) && isInForce(this.#connections, connection.holder)
    if (!isValid) this.#close(object, revoked())
  }

  #close(object: number, reason: CardumenError, isCut = true): void {
    const connection = this.#open.get(object)
    if (connection === undefined) return
    this.#open.delete(object)
    this.#reasons.set(object, reason)
    connection.socket.close(isCut)
    wake(connection.wakes)
  }

  #checkLater(): void {
    if (this.#open.size === 0) return
    this.#cancelCheck ??= this.#member.clock.after(checkEveryMs, () => this.#checkAll(), { background: true })
  }

  #checkAll(): void {
    const { idleMs } = this.#settings
    for (const { object, isHandedOn, activeAtMs, wakes } of this.#open.values()) {
      const limitMs = isHandedOn ? Math.min(idleMs, handOnMsMax) : idleMs
      if (this.#member.clock.now() - activeAtMs >= limitMs)
        this.#close(object, closedBecause(`it was idle for ${limitMs} ms`))
      this.#closeIfRevoked(object)
      // A read that waits checks its own capability and signal.
      wake(wakes)
    }
    this.#cancelCheck = undefined
    this.#checkLater()
  }
}

function notOffered(path: string, destination: string): CardumenError {
  return new CardumenError('destination-refused', `${path} offers no destination "${destination}".`, {
    hint: `"cardumen call ${path} destinations" lists them.`,
  })
}

function isInForce(served: Served, { capability, operation, caller }: Use): boolean {
  return served.opens(capability, { operation, caller }) !== undefined
}

function wake(wakes: (() => void)[]): void {
  for (const each of wakes.splice(0)) each()
}

/** A write that fails with this may have been sent in part. */
function closedBecause(why: string): CardumenError {
  return new CardumenError('connection-failed', `The connection is closed: ${why}.`, { executed: 'unknown' })
}

function revoked(): CardumenError {
  const message = 'The capability of the connection, or the one that it was made with, was revoked or has expired.'
  return new CardumenError('capability-revoked', message, { executed: 'unknown' })
}
