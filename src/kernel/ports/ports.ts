/**
 * Finds the address of a port: from memory, else from the engine, else by asking the other members
 * (`locate-driver.ts`).
 *
 * An address is remembered only with a proof that the member there holds the port's get-port, so a capability is never
 * sent to a member that merely claims to serve it. A row without a valid proof is ignored and counted. A remembered
 * address may be out of date: the call that finds out uses `forget`. Calls that look for the same port at the same time
 * share one search.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Engine } from '../../platform/engine.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Address, Instant, Port } from '../../base/identifiers.ts'
import { anyOutage, engineOutage } from '../../base/temporary-errors.ts'
import { engineWaitMs } from '../engine-rows.ts'
import { settlesWithin } from '../sleep.ts'
import type { LocatedPort, LocateDriver } from './locate-driver.ts'
import { isPortProof } from './port-proof.ts'
import { decodePortRow, portKeyOf } from './server-rows.ts'

const portsRememberedMax = 10_000
/** How long calls keep looking for a vanished server. */
const graceMs = 2_000
/** After this long, a new miss starts a new grace period. */
const newPeriodAfterMs = 10_000
const vanishedMax = 4_096

export interface PortsOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly crypto: Crypto
  readonly driver: Pick<LocateDriver, 'locate' | 'notHere'>
  /** Returns the key that a live member proves with each link; undefined if the member is not alive. */
  identify(of: Address): Promise<{ readonly publicKey: Uint8Array } | undefined>
  /** Called when a row has no valid proof. Its writer is unknown. */
  onUnproven(): void
  /** See `Vanished`. */
  readonly mayReturn?: (from: Address) => boolean
}

export class Ports {
  readonly #options: PortsOptions
  readonly #known = new BoundedMap<Port, LocatedPort>(portsRememberedMax)
  /** Searches in progress; bounded by the calls that wait for them. */
  readonly #searches = new Map<Port, Promise<LocatedPort | undefined>>()
  readonly #vanished: Vanished<Port>

  constructor(options: PortsOptions) {
    this.#options = options
    this.#vanished = new Vanished(options.clock, options.mayReturn)
  }

  /** Returns the remembered address, if any. */
  located(port: Port): Address | undefined {
    return this.#known.get(port)?.address
  }

  /** @throws CardumenError `address-unknown` if no live member serves the port; also what the engine throws. */
  async locate(port: Port): Promise<Address> {
    const found = this.#known.get(port) ?? (await this.#shared(port))
    if (found !== undefined) return found.address
    throw new CardumenError('address-unknown', 'No live member serves the object that this capability names.')
  }

  /** Call this when the server was not at `at`. A newer address stays remembered. */
  forget(port: Port, at: Address): void {
    const known = this.#known.get(port)
    this.#options.driver.notHere(port, at)
    if (known?.address !== at) return
    this.#known.delete(port)
    if (known.isKept) this.#vanished.note(port, at)
  }

  /** Looks whether a remembered port has moved, since its member is silent and cannot say so. */
  async recheck(port: Port): Promise<void> {
    try {
      if (this.#known.get(port)?.isKept === true) await this.#shared(port)
    } catch (error) {
      this.#options.engine.background.report('check whether a port has moved', error, anyOutage)
    }
  }

  /**
   * Asks the engine whether the port has left this address, and forgets the address if so. Call it when a server does
   * not answer.
   */
  async hasLeft(port: Port, at: Address): Promise<boolean> {
    const known = this.#known.get(port)
    if (known?.address !== at) return true
    if (!known.isKept) return false
    const { engine } = this.#options
    const entry = await engine.get(portKeyOf(port)).catch((error: unknown) => {
      engine.background.report('check whether a port has moved', error, engineOutage)
      return 'unread' as const
    })
    if (entry === 'unread' || (entry !== undefined && decodePortRow(entry.value)?.address === at)) return false
    // Unlike `forget`, this starts no grace period: the caller may be the next to serve the port.
    this.#options.driver.notHere(port, at)
    if (this.#known.get(port)?.address === at) this.#known.delete(port)
    return true
  }

  forgetMember(gone: Address): void {
    for (const [port, { address }] of this.#known) if (address === gone) this.forget(port, gone)
  }

  /** Whether the port vanished a moment ago and is likely to come back, here or on another member. */
  isAwaited(port: Port): boolean {
    return this.#vanished.isAwaited(port)
  }

  async #shared(port: Port): Promise<LocatedPort | undefined> {
    const underWay = this.#searches.get(port)
    if (underWay !== undefined) return underWay
    const search = this.#search(port)
    this.#searches.set(port, search)
    try {
      const found = await search
      if (found !== undefined) this.#remember(port, found)
      return found
    } finally {
      this.#searches.delete(port)
    }
  }

  async #search(port: Port): Promise<LocatedPort | undefined> {
    try {
      const reading = this.#readRow(port)
      const found = await (this.#options.engine.isRemote === true ? this.#askMeanwhile(port, reading) : reading)
      if (found !== undefined) return found
    } catch (error) {
      if (!isCardumenError(error) || error.code === 'closed') throw error
      const found = await this.#options.driver.locate(port)
      if (found !== undefined) return found
      throw error
    }
    return await this.#options.driver.locate(port)
  }

  /** A remote engine that is away fails only after seconds, so the other members are asked while it is silent. */
  async #askMeanwhile(port: Port, reading: Promise<LocatedPort | undefined>): Promise<LocatedPort | undefined> {
    const { clock, driver } = this.#options
    for (let waitMs = engineWaitMs; !(await settlesWithin(clock, waitMs, reading)); waitMs *= 2) {
      const found = await driver.locate(port)
      if (found !== undefined) return found
    }
    return reading
  }

  async #readRow(port: Port): Promise<LocatedPort | undefined> {
    const { engine, crypto } = this.#options
    const entry = await engine.get(portKeyOf(port))
    if (entry === undefined) return undefined
    const row = decodePortRow(entry.value)
    const member = row && (await this.#options.identify(row.address))
    // The member left after the row was read; the row disappears with its lease.
    if (row !== undefined && member === undefined) return undefined
    if (row !== undefined && member !== undefined) {
      const location = { systemId: engine.systemId, port, address: row.address }
      if (isPortProof(crypto, location, member.publicKey, row.proof)) return row
    }
    this.#options.onUnproven()
    return undefined
  }

  #remember(port: Port, { address, isKept }: LocatedPort): void {
    this.#known.set(port, { address, isKept })
    this.#vanished.found(port, address)
  }
}

/**
 * Remembers servers of kept identities that have vanished: such a server usually comes back soon, on this member or
 * another.
 *
 * During the grace period, a call that finds no server waits and looks again instead of failing. The period begins when
 * the first caller misses the server, so if it stays away, later calls fail at once. Finding the server again where it
 * was just missed does not end the period, because the row of a server that has lost its lease may remain for a while.
 */
export class Vanished<Key> {
  readonly #clock: Pick<Clock, 'now'>
  readonly #mayReturn: (from: Address) => boolean
  readonly #gone = new BoundedMap<Key, { readonly since: Instant; readonly from: Address }>(vanishedMax)

  /** @param mayReturn - whether a server that vanished from this member is worth waiting for. */
  constructor(clock: Pick<Clock, 'now'>, mayReturn: (from: Address) => boolean = () => true) {
    this.#clock = clock
    this.#mayReturn = mayReturn
  }

  note(key: Key, from: Address): void {
    const since = this.#clock.now()
    const before = this.#gone.get(key)
    if (before !== undefined && before.from === from && since - before.since < newPeriodAfterMs) return
    this.#gone.set(key, { since, from })
  }

  found(key: Key, at: Address): void {
    if (this.#gone.size > 0 && this.#gone.get(key)?.from !== at) this.#gone.delete(key)
  }

  isAwaited(key: Key): boolean {
    const gone = this.#gone.get(key)
    return gone !== undefined && this.#clock.now() - gone.since < graceMs && this.#mayReturn(gone.from)
  }
}
