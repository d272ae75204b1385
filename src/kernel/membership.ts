/**
 * The members of the system: one engine row for each, under its lease, which every member follows in memory.
 *
 * A process is a member as long as its row exists. The row disappears with the lease, which ends at once when the
 * process dies. A broken link does not prove death; it is only a reason to check. A member that does not answer
 * enquiries is shown as `unresponsive`. It may only be paused, so it remains a member.
 */
import { BoundedMap } from '../base/bounded-map.ts'
import type { Change, Condition, Engine, Entry, Lease, LeaseId } from '../platform/engine.ts'
import { type Endpoint, volumeScheme } from '../platform/network.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import { equalBytes, fromHex } from '../base/bytes.ts'
import {
  address,
  type Address,
  type Incarnation,
  incarnation,
  type MemberId,
  memberId,
  memberOf,
} from '../base/identifiers.ts'
import { isName } from '../base/name.ts'
import { fromUtf8, toUtf8 } from '../base/text.ts'
import { levelOf, ownLevel } from '../base/version.ts'
import { claimRow, entriesBelow, pagesOf } from './engine-rows.ts'
import { follow, type Following, type FollowingMember } from './follow-prefix.ts'
import type { PeerRecord } from './links/link-opening.ts'
import { sleep } from './sleep.ts'
import { type MemberRole, roleOf, type Tags } from './member-role.ts'

const prefix = 'member/'
/** One key shared by all members. Only its revision matters. */
const incarnationKey = 'incarnation'
/** Members that proved their identity before the watch reported them. */
const identifiedMax = 1_024
/** The product of these two is a little more than the time between two renewals of a lease. */
const confirmationLooks = 10
const confirmationPollMs = 250

/** What two members share. Hosts without a site count as one site. */
export type Distance = 'host' | 'site' | 'far'

/** A member of the system, as `system.members` lists it. */
export interface MemberEntry {
  readonly id: MemberId
  readonly address: Address
  readonly pid: number
  /** The name under which the machine is enrolled, which is unique in the system; on a single machine, its host name. */
  readonly host: string
  /** The group of hosts that are near each other and may fail together, if the host was enrolled with one. */
  readonly site?: string | undefined
  /** Operating-system user that owns the process. */
  readonly user: string
  /** Milliseconds since 1970. */
  readonly joinedMs: number
  readonly state: 'live' | 'unresponsive'
  /** Set while a member of another host cannot dial it, as behind NAT. It then leaves the system's roles to others. */
  readonly isUnreachable?: true
  /** Set until it first serves something. A caller may be frozen or end at any time, so it leaves the system's roles to others. */
  readonly isCaller?: true
  /** Set on SQLite if it runs in another container than this process, so its `pid` means nothing here. */
  readonly isInOtherContainer?: true
  /** @internal Read it with `roleOf`. */
  readonly role?: string | undefined
  readonly tags: Tags
  /** Ed25519 key of this incarnation. The member proves its identity with it, and capabilities can be bound to it. */
  readonly publicKey: Uint8Array
}

interface Row {
  readonly incarnation: number
  readonly pid: number
  readonly host: string
  readonly site?: string | undefined
  readonly container?: string | undefined
  /** Missing in rows written by earlier versions. */
  readonly user?: string
  readonly joinedMs: number
  readonly endpoints: readonly Endpoint[]
  readonly isUnreachable?: boolean
  readonly isCaller?: boolean
  readonly publicKey: string
  /** Read it with `roleOf`. */
  readonly role?: string | undefined
  readonly tags: Tags
  /** The level of its release. Read it with `levelOf`. */
  readonly level?: number
  /** Set in an encrypted system: the name of the key with which it has joined. */
  readonly keyName?: string | undefined
}

interface Known extends PeerRecord {
  entry: MemberEntry
  readonly level: number
  readonly leaseId: string | undefined
}

export interface MembershipOptions extends FollowingMember {
  readonly container?: string | undefined
  onJoined(entry: MemberEntry): void
  onLeft(entry: MemberEntry): void
  onMarkChanged?(member: Address): void
}

export interface Claim
  extends Pick<MemberEntry, 'id' | 'pid' | 'host' | 'site' | 'user' | 'publicKey' | 'tags' | 'isCaller'> {
  readonly role?: string | undefined
  readonly incarnation: Incarnation
  readonly endpoints: readonly Endpoint[]
}

/** Draws the number of a new incarnation. It is an engine revision, so it is greater than every earlier one. */
export async function drawIncarnation(engine: Engine): Promise<Incarnation> {
  const revision = await engine.put(incarnationKey, new Uint8Array(0))
  return incarnation(revision)
}

/** The members that have a row now, for a tool that does not join. */
export async function storedMembers(engine: Pick<Engine, 'list'>): Promise<MemberEntry[]> {
  const entries: Entry[] = []
  for await (const page of pagesOf(engine, prefix)) entries.push(...page.entries)
  return entries.flatMap(({ key, value, lease }) => readRow(key, value, lease)?.entry ?? [])
}

/** The names of the members that have joined an encrypted system with none of these keys. */
export async function membersWithoutKeys(engine: Pick<Engine, 'list'>, keyNames: readonly string[]): Promise<string[]> {
  const rows = await entriesBelow(engine, prefix)
  const others = rows.filter(({ value }) => !keyNames.includes(parsed(value)?.keyName ?? ''))
  return others.map(({ key }) => key.slice(prefix.length))
}

/** Undefined if the member has left. */
export async function storedLeaseOf(engine: Pick<Engine, 'get'>, of: Address): Promise<string | undefined> {
  const key = prefix + memberOf(of)
  const row = await engine.get(key)
  return row !== undefined && readRow(key, row.value, row.lease)?.address === of ? row.lease : undefined
}

/**
 * A condition that fails once the member's lease has ended. It also fails after the member has changed its row, so ask again then.
 * @throws CardumenError `lease-lost`
 */
export async function whileMember(engine: Pick<Engine, 'get'>, of: Address): Promise<Condition> {
  const key = prefix + memberOf(of)
  const row = await engine.get(key)
  if (row !== undefined && readRow(key, row.value, row.lease)?.address === of)
    return { kind: 'revision', key, equals: row.revision }
  throw new CardumenError('lease-lost', `${of} is no longer a member; nothing was changed.`)
}

export class Membership {
  readonly #options: MembershipOptions
  readonly #known = new Map<Address, Known>()
  readonly #addresses = new Map<MemberId, Address>()
  /** Members that were identified before the watch reported them. */
  readonly #identified = new BoundedMap<Address, MemberEntry>(identifiedMax)
  readonly #silent = new Set<Address>()
  #inherited: ReadonlySet<LeaseId> | undefined
  #following: Following | undefined

  constructor(options: MembershipOptions) {
    this.#options = options
  }

  async start(): Promise<void> {
    this.#following = await follow(this.#options, prefix, {
      onListing: (entries) => this.#onListing(entries),
      onChange: (change) => this.#onChange(change),
    })
  }

  /** @throws CardumenError `name-taken` if a live member has the name. */
  async enter(claim: Claim, lease: Lease): Promise<Address> {
    const { engine } = this.#options
    if (engine.inheritedLeases !== undefined) this.#inherited = await engine.inheritedLeases()
    const { id, publicKey, ...rest } = claim
    const row: Row = {
      ...rest,
      container: this.#options.container,
      publicKey: publicKey.toHex(),
      joinedMs: this.#options.clock.wallMs(),
      level: ownLevel,
      keyName: engine.encryption?.keyName,
    }
    const put = { kind: 'put' as const, key: prefix + id, value: toUtf8(JSON.stringify(row)), lease: lease.id }
    if (typeof (await claimRow(this.#options, put.key, [put])) === 'number') return address(id, claim.incarnation)
    throw new CardumenError('name-taken', `The name "${id}" is taken by a live member.`, {
      hint: 'Choose another name, or leave it out.',
    })
  }

  /** Changes the row of this member. Does nothing if the row is gone. */
  async update(
    self: Address,
    lease: Lease,
    fields: Partial<Pick<Row, 'endpoints' | 'isUnreachable' | 'isCaller'>>,
  ): Promise<void> {
    const key = prefix + memberOf(self)
    for (;;) {
      const entry = await this.#options.engine.get(key)
      const row = entry && parsed(entry.value)
      if (entry?.lease !== lease.id || row === undefined) return
      const { succeeded } = await this.#options.engine.transact({
        conditions: [{ kind: 'revision', key, equals: entry.revision }],
        then: [{ kind: 'put', key, value: toUtf8(JSON.stringify({ ...row, ...fields })), lease: lease.id }],
      })
      if (succeeded) return
    }
  }

  /** The condition that a member is still a caller. Undefined if the engine knows that it is not. */
  async whileCaller(of: Address): Promise<Condition | undefined> {
    const key = prefix + memberOf(of)
    const row = await this.#options.engine.get(key)
    const entry = row && readRow(key, row.value, row.lease)?.entry
    return row !== undefined && entry?.address === of && entry.isCaller === true
      ? { kind: 'revision', key, equals: row.revision }
      : undefined
  }

  entryOf(of: Address): MemberEntry | undefined {
    return this.#known.get(of)?.entry
  }

  members(): readonly MemberEntry[] {
    return [...this.#known.values()].map((known) => known.entry)
  }

  isLive(of: Address): boolean {
    return this.#known.has(of)
  }

  levelOf(of: Address): number | undefined {
    return this.#known.get(of)?.level
  }

  endpointsOf(of: Address): readonly Endpoint[] {
    return this.#known.get(of)?.endpoints ?? []
  }

  leaseOf(of: Address): string | undefined {
    return this.#known.get(of)?.leaseId
  }

  /** Looks the member up in memory, and in the engine if it joined only a moment ago. */
  async identify(of: Address): Promise<PeerRecord | undefined> {
    const known = this.#known.get(of)
    if (known !== undefined) return known
    const entry = await this.#options.engine.get(prefix + memberOf(of))
    const read = entry && readRow(entry.key, entry.value, entry.lease, this.#options.container)
    if (read?.address !== of || !this.#isItsKey(read)) return undefined
    this.#identified.set(of, read.entry)
    return read
  }

  /**
   * Waits until the member may be dialled; returns undefined if no wait is needed. A copy of the database keeps the
   * rows of the original's members until their leases expire. So a member from before a restart or a restore is dialled
   * only once it has renewed its lease in this database.
   * @throws CardumenError `unreachable`, and what the engine throws.
   */
  confirm({ address: of, leaseId = '' }: PeerRecord): Promise<void> | undefined {
    return this.#inherited?.has(leaseId) === true ? this.#untilRenewed(of, leaseId) : undefined
  }

  /**
   * The public key with which the member proves its identity, from memory. Known for every member that has a link to
   * this one.
   */
  publicKeyOf(of: Address): Uint8Array | undefined {
    return this.#known.get(of)?.publicKey ?? this.#identified.get(of)?.publicKey
  }

  /** Known for every member that has a link to this one. */
  roleOf(of: Address): MemberRole | undefined {
    const entry = this.entryOf(of) ?? this.#identified.get(of)
    return entry && roleOf(entry)
  }

  /** The operating-system user of a live member. */
  userOf(of: Address): string | undefined {
    return this.#known.get(of)?.entry.user
  }

  /** A member that is not known yet counts as far. */
  distance(from: Pick<MemberEntry, 'host' | 'site'>, to: Address): Distance {
    const entry = this.#known.get(to)?.entry
    if (entry === undefined) return 'far'
    if (entry.host === from.host) return 'host'
    return entry.site === from.site ? 'site' : 'far'
  }

  get engineTroubles(): number {
    return this.#following?.failures() ?? 0
  }

  isSilent(of: Address): boolean {
    return this.#silent.has(of)
  }

  setSilent(of: Address, silent: boolean): void {
    if (silent) this.#silent.add(of)
    else this.#silent.delete(of)
    const known = this.#known.get(of)
    if (known !== undefined) known.entry = { ...known.entry, state: silent ? 'unresponsive' : 'live' }
  }

  async close(): Promise<void> {
    await this.#following?.close()
  }

  async #untilRenewed(of: Address, lease: LeaseId): Promise<void> {
    const { engine, clock } = this.#options
    for (let look = 0; look < confirmationLooks; look++) {
      if ((await engine.inheritedLeases?.())?.has(lease) !== true) {
        // A lease that has ended is not listed either.
        if ((await engine.get(prefix + memberOf(of)))?.lease !== lease) break
        this.#inherited = new Set([...(this.#inherited ?? [])].filter((each) => each !== lease))
        return
      }
      await sleep(clock, confirmationPollMs, undefined, { background: true })
    }
    throw new CardumenError('unreachable', 'It has not renewed its lease since the database was restarted or copied.')
  }

  #onListing(entries: readonly Entry[]): void {
    const listed = new Set<Address>()
    for (const entry of entries) {
      const read = readRow(entry.key, entry.value, entry.lease, this.#options.container)
      if (read === undefined) continue
      listed.add(read.address)
      this.#learn(read)
    }
    for (const known of [...this.#known.keys()]) if (!listed.has(known)) this.#part(known)
  }

  #onChange(change: Change): void {
    const id = change.key.slice(prefix.length) as MemberId
    const at = this.#addresses.get(id)
    const before = at && this.#known.get(at)
    const read =
      change.kind === 'put' ? readRow(change.key, change.value, change.lease, this.#options.container) : undefined
    if (before !== undefined && before.address !== read?.address) this.#part(before.address)
    if (read !== undefined) this.#learn(read)
  }

  /** An incarnation has exactly one key, so a row with a different key was not written by that member. */
  #isItsKey({ address: of, publicKey }: Known): boolean {
    const known = this.publicKeyOf(of)
    return known === undefined || equalBytes(known, publicKey)
  }

  #learn(read: Known): void {
    if (!this.#isItsKey(read)) return
    const before = this.entryOf(read.address)
    if (this.#silent.has(read.address)) read.entry = { ...read.entry, state: 'unresponsive' }
    this.#known.set(read.address, read)
    this.#addresses.set(read.entry.id, read.address)
    this.#identified.delete(read.address)
    if (before === undefined) this.#options.onJoined(read.entry)
    const hasBegunServing = before?.isCaller === true && read.entry.isCaller !== true
    if (hasBegunServing || before?.isUnreachable !== read.entry.isUnreachable)
      this.#options.onMarkChanged?.(read.address)
  }

  #part(of: Address): void {
    const known = this.#known.get(of)
    if (known === undefined) return
    this.#known.delete(of)
    if (this.#addresses.get(known.entry.id) === of) this.#addresses.delete(known.entry.id)
    this.#silent.delete(of)
    this.#options.onLeft(known.entry)
  }
}

/** The life of the member that has written this row. Undefined if it cannot be read. */
export function incarnationInRow(value: Uint8Array): number | undefined {
  return parsed(value)?.incarnation
}

function readRow(
  key: string,
  value: Uint8Array,
  leaseId: string | undefined,
  ownContainer?: string,
): Known | undefined {
  const id = memberId(key.slice(prefix.length))
  const row = parsed(value)
  if (!isName(id) || row === undefined) return undefined
  const publicKey = fromHex(row.publicKey)
  if (publicKey === undefined) return undefined
  const at = address(id, incarnation(row.incarnation))
  const { pid, host, joinedMs, tags, endpoints } = row
  const user = row.user ?? 'unknown'
  const site = typeof row.site === 'string' && { site: row.site }
  const isInOtherContainer = ownContainer !== undefined && (row.container ?? ownContainer) !== ownContainer
  const mark = {
    ...(isInOtherContainer && { isInOtherContainer }),
    ...(row.isUnreachable === true && { isUnreachable: row.isUnreachable }),
    ...(row.isCaller === true && { isCaller: row.isCaller }),
    ...(typeof row.role === 'string' && { role: row.role }),
  }
  return {
    address: at,
    endpoints: isInOtherContainer ? [`${volumeScheme}${id}.${row.incarnation}`, ...endpoints] : endpoints,
    publicKey,
    leaseId,
    level: levelOf(row),
    entry: { id, address: at, pid, host, ...site, user, joinedMs, state: 'live', ...mark, tags: tags ?? {}, publicKey },
  }
}

/** Undefined if the row lacks a required field, which a row written by a newer version may. Such rows are ignored. */
function parsed(value: Uint8Array): Row | undefined {
  try {
    const row = JSON.parse(fromUtf8(value) ?? '') as Partial<Row> | null
    const isRow = row !== null && typeof row.incarnation === 'number' && Array.isArray(row.endpoints)
    return isRow && typeof row.publicKey === 'string' ? (row as Row) : undefined
  } catch {
    return undefined
  }
}
