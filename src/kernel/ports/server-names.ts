/**
 * Finds the servers of a name, from rows in the engine that are held under their members' leases (`server-rows.ts`).
 *
 * Several servers can register under one name and share its calls. This class follows the rows in memory, so that
 * choosing a server needs no engine read. A row is used only if it proves that its member serves the port; the proof is
 * checked once, before the first call. Rows disappear with their member's lease, so a name leads to a dead member only
 * until its death is noticed. For the address of a single port, see `ports.ts`.
 */
import type { Cancel } from '../../platform/clock.ts'
import type { Change, Entry } from '../../platform/engine.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { equalBytes } from '../../base/bytes.ts'
import type { Address, Port } from '../../base/identifiers.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { Capability } from '../capabilities/capability.ts'
import { follow, type Following, type FollowingMember } from '../follow-prefix.ts'
import { Listeners } from '../listeners.ts'
import { isPortProof } from './port-proof.ts'
import { decodeNameRow, inUsePrefix, nameKeyOf, namePrefix } from './server-rows.ts'
import { UnreadNames } from './unread-names.ts'
import { type PortsOptions, Vanished } from './ports.ts'

/** How long to wait before looking again for a server that could not be reached. */
const pollMs = 1_000
/** The rows of a longer listing are decoded only when their name is used. */
export const decodedAtOnceMax = 64

/** One server of a name, as callers see it. */
export interface ServerEntry {
  readonly capability: Capability
  readonly address: Address
  readonly port: Port
  /** Whether its proof was checked. Send nothing to the server before that: see `Names.prove`. */
  readonly isProven: boolean
}

type MutableEntry = { -readonly [Key in keyof ServerEntry]: ServerEntry[Key] }

interface Known {
  readonly name: string
  readonly entry: MutableEntry
  /** The proof from the row, not necessarily checked yet. */
  readonly proof: Uint8Array
  readonly isKept: boolean
}

export interface NamesOptions extends Omit<PortsOptions, 'driver' | 'identify'>, FollowingMember {
  /** Returns the remembered key that a member proves with each link. */
  readonly publicKeyOf: (of: Address) => Uint8Array | undefined
  /** Looks a live member up, after which `publicKeyOf` knows its key. */
  readonly identify: (of: Address) => Promise<unknown>
}

/** A server that runs on this member. */
export interface OwnServer extends Pick<ServerEntry, 'capability' | 'address' | 'port'> {
  readonly name: string
  readonly proof: Uint8Array
  readonly isKept: boolean
}

export class Names {
  readonly #options: NamesOptions
  readonly #byKey = new Map<string, Known>()
  readonly #byName = new Map<string, Set<ServerEntry>>()
  readonly #keysByMember = new Map<Address, Set<string>>()
  /** What `servers` has returned for each name since it last changed. */
  readonly #lists = new Map<string, readonly ServerEntry[]>()
  readonly #listeners = new Map<string, Listeners<void>>()
  /** Timers for names with a server that was set aside: they are then looked up again. */
  readonly #lookups = new Map<string, Cancel>()
  readonly #vanished: Vanished<string>
  /** The keys of the features that are marked as in use. */
  readonly #inUse = new Set<string>()
  /** A name in here has neither known servers nor listeners. */
  #unread = new UnreadNames()
  #isClosed = false
  #following: Following | undefined

  constructor(options: NamesOptions) {
    this.#options = options
    this.#vanished = new Vanished(options.clock, options.mayReturn)
  }

  async start(): Promise<void> {
    this.#following = await follow(this.#options, namePrefix, {
      onListing: (entries) => this.#onListing(entries),
      onChange: (change) => this.#onChange(change),
    })
  }

  /** Adds a server of this member at once, without waiting for its row to arrive from the engine. */
  add({ name, capability, address, port, proof, isKept }: OwnServer): void {
    const entry = { capability, address, port, isProven: true }
    this.#set(nameKeyOf(name, port), { name, entry, proof, isKept })
  }

  /** Removes a server of this member that has closed. */
  drop(name: string, port: Port): void {
    this.#unset(nameKeyOf(name, port))
  }

  /** The live servers of a name, as last seen. Does not read the engine. */
  servers(name: string): readonly ServerEntry[] {
    const known = this.#lists.get(name)
    if (known !== undefined) return known
    this.#read(name)
    const list = [...(this.#byName.get(name) ?? [])]
    if (list.length > 0) this.#lists.set(name, list)
    return list
  }

  get engineTroubles(): number {
    return this.#following?.failures() ?? 0
  }

  names(): readonly string[] {
    for (const name of this.#unread.names()) this.#read(name)
    return [...this.#byName.keys()].sort()
  }

  /** Reads the name from the engine, to find a server that registered a moment ago or one that was set aside. */
  async refresh(name: string): Promise<readonly ServerEntry[]> {
    await this.#lookUp(name)
    return this.servers(name)
  }

  /**
   * Checks an entry's proof; call it before the first use. Returns false if the proof is invalid, and then ignores the
   * entry from now on; or if the member's key is not known yet, and then looks the name and the member up again later.
   */
  prove(name: string, entry: ServerEntry): boolean {
    const key = nameKeyOf(name, entry.port)
    const known = this.#byKey.get(key)
    if (known?.entry !== entry) return entry.isProven
    const { port, address } = entry
    const publicKey = this.#options.publicKeyOf(address)
    const location = { systemId: this.#options.engine.systemId, port, address }
    known.entry.isProven =
      publicKey !== undefined && isPortProof(this.#options.crypto, location, publicKey, known.proof)
    if (known.entry.isProven) return true
    if (publicKey === undefined) this.#lookLater(name)
    else this.#options.onUnproven()
    this.#unset(key)
    return false
  }

  onChanged(name: string, listener: () => void): () => void {
    this.#read(name)
    const listeners = this.#listeners.getOrInsertComputed(name, () => new Listeners(this.#options.clock))
    const stop = listeners.add(listener)
    return () => {
      stop()
      if (listeners.count === 0) this.#listeners.delete(name)
    }
  }

  /** Calls `listener` once, as soon as the feature is marked (`inUseMark`); at once if it is already. */
  onceInUse(feature: string, listener: () => void): void {
    if (this.isMarked(feature)) return listener()
    const stop = this.onMarkChanged(feature, () => {
      stop()
      listener()
    })
  }

  isMarked(feature: string): boolean {
    return this.#inUse.has(inUsePrefix + feature)
  }

  /** For a mark that may also be removed. */
  onMarkChanged(feature: string, listener: () => void): () => void {
    return this.onChanged(inUsePrefix + feature, listener)
  }

  /**
   * Whether a server of a kept identity vanished from this name a moment ago and is likely to come back, here or
   * elsewhere.
   */
  isAwaited(name: string): boolean {
    this.#read(name)
    return this.#vanished.isAwaited(name)
  }

  /**
   * Sets a server aside that did not take a call. If it is gone for good, the watch will report that too; if it was
   * only unreachable, its row still exists and a later look-up finds it again.
   */
  forgetServer(name: string, entry: ServerEntry): void {
    this.#read(name)
    const key = nameKeyOf(name, entry.port)
    if (this.#byKey.get(key)?.entry.address === entry.address) this.#unset(key)
    this.#lookLater(name)
  }

  forgetMember(gone: Address): void {
    this.#unread.forgetMember(gone)
    for (const key of this.#keysByMember.get(gone) ?? []) this.#unset(key)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const cancel of this.#lookups.values()) cancel()
    await this.#following?.close()
  }

  #lookLater(name: string): void {
    if (this.#isClosed || this.#lookups.has(name)) return
    this.#lookups.set(
      name,
      this.#options.clock.after(pollMs, () => void this.#lookAgain(name), { background: true }),
    )
  }

  /** Repeats until the look-up succeeds, because nothing else looks for the server as long as the name has others. */
  async #lookAgain(name: string): Promise<void> {
    this.#lookups.delete(name)
    let isDone = false
    try {
      isDone = await this.#lookUp(name)
    } catch (error) {
      this.#options.engine.background.report('look up the servers of a name', error, anyOutage)
      isDone = isCardumenError(error, 'closed')
    }
    if (!isDone) this.#lookLater(name)
  }

  /**
   * Returns false if the watch is already ahead of the listing: some of the listed rows may be deleted by now, so none
   * is used.
   */
  async #lookUp(name: string): Promise<boolean> {
    const { entries, revision } = await this.#options.engine.list(`${namePrefix}${name}/`)
    await this.#identifyAll(entries)
    if (this.#following !== undefined && revision < this.#following.revision()) return false
    for (const entry of entries) this.#put(entry.key, entry.value)
    return true
  }

  /** The members may have joined a moment ago, and checking the proofs needs their keys. */
  async #identifyAll(entries: readonly Entry[]): Promise<void> {
    for (const { value } of entries) {
      const address = decodeNameRow(value)?.address
      if (address !== undefined && this.#options.publicKeyOf(address) === undefined)
        await this.#options.identify(address)
    }
  }

  #onListing(entries: readonly Entry[]): void {
    this.#unread = new UnreadNames()
    const wanted: Entry[] = []
    for (const entry of entries) {
      const name = nameIn(entry.key)
      const isUsed = this.#byName.has(name) || this.#listeners.has(name) || entry.key.startsWith(inUsePrefix)
      if (isUsed || entries.length <= decodedAtOnceMax) wanted.push(entry)
      else this.#unread.add(name, entry)
    }
    const listed = new Set(wanted.map((entry) => entry.key))
    // A listener may use an unread name, which adds keys meanwhile.
    for (const key of [...this.#byKey.keys(), ...this.#inUse]) if (!listed.has(key)) this.#unset(key)
    for (const entry of wanted) this.#put(entry.key, entry.value)
  }

  /** Call this before anything reads or changes the servers of a name. */
  #read(name: string): void {
    for (const { key, value } of this.#unread.take(name)) this.#put(key, value)
  }

  #onChange(change: Change): void {
    if (change.kind === 'delete') this.#unset(change.key)
    else this.#put(change.key, change.value)
  }

  #put(key: string, value: Uint8Array): void {
    if (key.startsWith(inUsePrefix) && !this.#inUse.has(key)) {
      this.#inUse.add(key)
      this.#announce(key)
    }
    const row = decodeNameRow(value)
    if (row === undefined) return
    const { capability, address, proof, isKept } = row
    const port = Capability.portOf(capability)
    const name = nameIn(key)
    if (key !== nameKeyOf(name, port)) return
    this.#set(key, { name, entry: { capability, address, port, isProven: false }, proof, isKept })
  }

  /** A kept port that moved has the same key with a new address. An unchanged row keeps its entry. */
  #set(key: string, known: Known): void {
    this.#read(known.name)
    const before = this.#byKey.get(key)
    const { name, entry } = known
    if (before !== undefined && isSame(before, known)) return
    this.#byKey.set(key, known)
    if (before !== undefined) this.#unindex(key, before)
    addTo(this.#byName, name, entry)
    addTo(this.#keysByMember, entry.address, key)
    this.#vanished.found(name, entry.address)
    this.#announce(name)
  }

  #unset(key: string): void {
    if (this.#inUse.delete(key)) this.#announce(key)
    this.#read(nameIn(key))
    const known = this.#byKey.get(key)
    if (known === undefined) return
    const { name, entry, isKept } = known
    this.#byKey.delete(key)
    this.#unindex(key, known)
    if (isKept && entry.isProven) this.#vanished.note(name, entry.address)
    this.#announce(name)
  }

  #unindex(key: string, { name, entry }: Known): void {
    removeFrom(this.#byName, name, entry)
    removeFrom(this.#keysByMember, entry.address, key)
  }

  #announce(name: string): void {
    this.#lists.delete(name)
    this.#listeners.get(name)?.tell()
  }
}

function nameIn(key: string): string {
  return key.slice(namePrefix.length, key.lastIndexOf('/'))
}

function addTo<Key, Item>(sets: Map<Key, Set<Item>>, key: Key, item: Item): void {
  sets.getOrInsertComputed(key, () => new Set<Item>()).add(item)
}

function removeFrom<Key, Item>(sets: Map<Key, Set<Item>>, key: Key, item: Item): void {
  const set = sets.get(key)
  if (set?.delete(item) === true && set.size === 0) sets.delete(key)
}

function isSame(left: Known, right: Known): boolean {
  const isThere = left.entry.address === right.entry.address && equalBytes(left.proof, right.proof)
  return isThere && left.entry.capability.equals(right.entry.capability)
}
