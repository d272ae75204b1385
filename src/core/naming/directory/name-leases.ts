/**
 * Lets a member cache names without ever showing one that another member has finished changing.
 *
 * The holder of a lease says which directories it caches, and keeps one call of `recalls` open. A change is answered only
 * when each other holder has dropped the name and called again, or its lease has expired. Leases live in the memory of the
 * server, so a holder drops everything when its call fails.
 *
 * A directory is recalled whole when its attributes are set, when it is destroyed, and when a capability of it is revoked.
 * A file does not know its names, so a new time in its record recalls all *listings*: each holder reads every listing
 * once more, and keeps its names.
 */
import { ignoreStop, reportAs } from '../../../base/background-errors.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { ErrorCode } from '../../../base/error-codes.ts'
import { signalSource } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { portKeyOf } from '../../../kernel/ports/server-rows.ts'
import { settlesWithin, sleep } from '../../../kernel/sleep.ts'
import type { Clock } from '../../../platform/clock.ts'
import { columnBits, isOwner, mayKnowOf } from './column-access.ts'
import type { PlannedChange } from './transaction-plan.ts'
import { LeasingDirectoryService, rowsPerPageMax } from './interface.ts'
import { readRoot } from './root.ts'

/** These errors need no report: without a lease nothing is cached, so each look-up meets the error itself. */
const leaseRefusals: readonly ErrorCode[] = [
  ...anyOutage,
  'object-unknown',
  'right-missing',
  'capability-revoked',
  'capability-expired',
]
/** The longest that a holder which has died delays a change. */
export const leaseMs = 4_000
const renewalMs = 1_000
const directoriesPerLeaseMax = 65_536
/** In a recall, this number of no directory stands for all listings. */
const allListings = 0

export interface Recall {
  readonly directory: number
  /** Undefined for the whole directory. */
  readonly name?: string
}

interface Renewal {
  readonly lease: number
  readonly recalls: Required<Recall>[]
  readonly directories: number[]
}

interface Granted {
  readonly id: number
  /** The holder's rights in each directory that it caches. */
  readonly directories: Map<number, number>
  readonly recalls: (Recall & { readonly onDropped: () => void })[]
  /** How many of the recalls the last answer contained. */
  sentCount: number
  readonly wakeup: Wakeup
  cancelExpiry?: () => void
  /** The recall of its listings, until it lists again. So an idle holder delays only the first change. */
  listingsRecall?: Promise<void> | undefined
}

/** The server's side. */
export class Leases {
  readonly #member: Pick<Member, 'clock' | 'random'>
  readonly #granted = new Map<string, Granted>()

  constructor(member: Pick<Member, 'clock' | 'random'>) {
    this.#member = member
  }

  /** Without `id`, it ends the holder's lease and begins an empty one. @throws CardumenError `lease-lost`. */
  async renew(holder: string, id: number | undefined): Promise<Renewal> {
    const { clock } = this.#member
    const lease = id === undefined ? this.#grant(holder) : this.#leaseOf(holder, id)
    lease.cancelExpiry?.()
    lease.cancelExpiry = clock.after(leaseMs, () => this.#end(holder), { background: true })
    for (const { onDropped } of lease.recalls.splice(0, lease.sentCount)) onDropped()
    if (id !== undefined && lease.recalls.length === 0) await settlesWithin(clock, renewalMs, lease.wakeup.next())
    const sent = lease.recalls.slice(0, rowsPerPageMax)
    lease.sentCount = sent.length
    return {
      lease: lease.id,
      recalls: sent.flatMap(({ directory, name }) => (name === undefined ? [] : { directory, name })),
      directories: sent.flatMap(({ directory, name }) => (name === undefined ? directory : [])),
    }
  }

  /** @throws CardumenError `lease-lost`. */
  extend(holder: string, id: number, directory: number, rights: number): void {
    const { directories } = this.#leaseOf(holder, id)
    if (directories.size >= directoriesPerLeaseMax)
      throw new CardumenError('lease-lost', `A lease covers at most ${directoriesPerLeaseMax} directories.`)
    directories.set(directory, rights | (directories.get(directory) ?? 0))
  }

  /** Call it after the commit, so that it also finds a holder that began to cache just before. */
  recall(writer: string, changes: () => readonly PlannedChange[]): Promise<unknown> | undefined {
    if (this.#granted.size === 0) return undefined
    const dropped: Promise<void>[] = []
    for (const { directory, name, before, after } of changes())
      for (const [holder, lease] of this.#granted) {
        const held = lease.directories.get(directory)
        if (holder === writer || held === undefined || !(mayKnowOf(before, held) || mayKnowOf(after, held))) continue
        dropped.push(send(lease, { directory, name }))
      }
    return Promise.all(dropped)
  }

  /** For a change of what the name leads to, which leaves its row alone. */
  recallName(writer: string, row: Required<Recall>): Promise<unknown> | undefined {
    return this.recall(writer, () => [{ ...row, kind: 'masks', before: columnBits, after: columnBits }])
  }

  /** @param writer - knows of the change itself. */
  recallDirectory(directory: number, writer?: string): Promise<unknown> {
    const holding = [...this.#granted].filter(
      ([holder, lease]) => holder !== writer && lease.directories.has(directory),
    )
    return Promise.all(holding.map(([, lease]) => send(lease, { directory })))
  }

  recallListings(): Promise<unknown> {
    return Promise.all(
      [...this.#granted.values()].map((lease) => (lease.listingsRecall ??= send(lease, { directory: allListings }))),
    )
  }

  /** Call it before a listing is answered, since the holder reads the records of its files afterwards. */
  onListing(holder: string): void {
    const lease = this.#granted.get(holder)
    if (lease !== undefined) lease.listingsRecall = undefined
  }

  close(): void {
    for (const holder of this.#granted.keys()) this.#end(holder)
  }

  #grant(holder: string): Granted {
    this.#end(holder)
    const id = Math.floor(this.#member.random.next() * 2 ** 48)
    const lease: Granted = { id, directories: new Map(), recalls: [], sentCount: 0, wakeup: new Wakeup() }
    this.#granted.set(holder, lease)
    return lease
  }

  #leaseOf(holder: string, id: number): Granted {
    const lease = this.#granted.get(holder)
    if (lease?.id === id) return lease
    throw new CardumenError('lease-lost', 'The lease on cached names has ended; drop them, and ask for a new one.')
  }

  #end(holder: string): void {
    const lease = this.#granted.get(holder)
    if (lease === undefined) return
    this.#granted.delete(holder)
    lease.cancelExpiry?.()
    lease.wakeup.wake()
    for (const { onDropped } of lease.recalls) onDropped()
  }
}

/** Resolves when the holder has dropped it. */
function send(lease: Granted, recall: Recall): Promise<void> {
  const dropped = new Promise<void>((onDropped) => lease.recalls.push({ ...recall, onDropped }))
  lease.wakeup.wake()
  return dropped
}

/** Call it after a change of a file's record. If it fails, holders find the change at their next recheck. */
export async function recallListings(member: Member): Promise<void> {
  const recall = async (): Promise<void> => {
    const root = await readRoot(member)
    const port = Capability.portOf(root)
    // Without a server there are no leases.
    if (member.ports.located(port) === undefined && (await member.engine.get(portKeyOf(port))) === undefined) return
    await member.open(LeasingDirectoryService, root).recallListings({}, { timeoutMs: leaseMs + renewalMs })
  }
  await recall().catch(reportAs(member, 'recall the listings of mounts', leaseRefusals))
}

interface Held {
  readonly id: number
  /** The capability that the server has last accepted for each directory. Undefined after a recall of the directory. */
  readonly directories: Map<number, Capability | undefined>
  /** Counts the recalls of whole directories. */
  epoch: number
  untilMs: number
}

export interface NameLeaseOptions {
  /** The present member, which changes when the process joins again. It can hold only one lease. */
  readonly member: () => Member
  readonly root: Capability
  /** Drops these names, or all. The member's own changes are not recalled. */
  readonly drop: (recalls: readonly Recall[] | 'all') => Promise<void>
}

/** The holder's side. It covers nothing unless the member owns its root, which may be any directory of the system. */
export class NameLease {
  readonly #options: NameLeaseOptions
  readonly #clock: Clock
  readonly #closed = signalSource()
  readonly #renewing: Promise<void> | undefined
  /** The system's root, through which every lease is granted. */
  #grantor: Capability | undefined
  #held: Held | undefined
  #listingsEpoch = 0

  constructor(options: NameLeaseOptions) {
    this.#options = options
    this.#clock = options.member().clock
    this.#renewing = isOwner(options.root.rights) ? this.#renew() : undefined
  }

  /** Cached names may be used for this long. */
  get leftMs(): number {
    return this.#held === undefined ? 0 : Math.max(0, this.#held.untilMs - this.#clock.now())
  }

  /** A listing may be used again while this stays as it was before the listing. */
  get listingsEpoch(): number {
    return this.#listingsEpoch
  }

  /** Another capability of the same directory may show other rows, or be revoked, so it is not covered. */
  covers(directory: Capability): boolean {
    const accepted = this.#held?.directories.get(Capability.partsOf(directory).object)
    return accepted === directory || accepted?.equals(directory) === true
  }

  /** True if what is read from the directory from now on may be cached until it is dropped. */
  async cover(directory: Capability): Promise<boolean> {
    const held = this.#held
    const { port, object } = Capability.partsOf(directory)
    if (held === undefined || port !== Capability.portOf(this.#options.root)) return false
    if (this.covers(directory)) return true
    const { epoch } = held
    const onAccepted = (): void => {
      // The recall for a revocation may have overtaken this answer.
      held.directories.set(object, held.epoch === epoch ? directory : undefined)
    }
    const client = this.#options.member().open(LeasingDirectoryService, directory)
    await client
      .lease({ lease: held.id }, { timeoutMs: renewalMs })
      .then(onAccepted, reportAs(this.#options.member(), 'lease a directory', leaseRefusals))
    return this.covers(directory)
  }

  /** Returns the lease, so that no writer waits for it to expire. */
  async close(): Promise<void> {
    if (this.#renewing === undefined) return
    this.#closed.abort()
    await this.#renewing
    const member = this.#options.member()
    if (member.endError !== undefined || this.#grantor === undefined) return
    // A server that has left has taken its leases with it.
    if (member.ports.located(Capability.portOf(this.#grantor)) === undefined) return
    await member
      .open(LeasingDirectoryService, this.#grantor)
      .recalls({}, { timeoutMs: renewalMs })
      .catch(reportAs(member, 'return its lease of the directory', leaseRefusals))
  }

  async #renew(): Promise<void> {
    const { signal } = this.#closed
    while (!signal.aborted) {
      const member = this.#options.member()
      await this.#hold().catch(reportAs(member, 'renew its lease of the directory', leaseRefusals))
      const wasHeld = this.#held !== undefined
      this.#held = undefined
      if (!wasHeld) await sleep(this.#clock, renewalMs, signal).catch(ignoreStop)
      else if (!signal.aborted) await this.#options.drop('all')
    }
  }

  /** Returns when the lease is full. */
  async #hold(): Promise<void> {
    const { member, root, drop } = this.#options
    // It is read for each lease, because it changes when it is revoked.
    const grantor = await readRoot(member())
    if (Capability.portOf(grantor) !== Capability.portOf(root)) return this.#closed.abort()
    this.#grantor = grantor
    const client = member().open(LeasingDirectoryService, grantor)
    const ownRoot = member().open(LeasingDirectoryService, root)
    const isGrantor = Capability.toText(root) === Capability.toText(grantor)
    const options = { timeoutMs: leaseMs, signal: this.#closed.signal }
    const directories: Held['directories'] = new Map()
    while (directories.size < directoriesPerLeaseMax) {
      const untilMs = this.#clock.now() + leaseMs
      const { lease: id, recalls, directories: whole } = await client.recalls({ lease: this.#held?.id }, options)
      // This fails once the holder's own root is revoked, or has expired.
      if (!isGrantor) await ownRoot.lease({ lease: id }, options)
      this.#held ??= { id, directories, epoch: 0, untilMs }
      this.#held.untilMs = untilMs
      if (whole.includes(allListings)) this.#listingsEpoch++
      const recalled = whole.filter((directory) => directory !== allListings)
      this.#held.epoch += recalled.length
      for (const directory of recalled) directories.set(directory, undefined)
      await drop([...recalls, ...recalled.map((directory) => ({ directory }))])
    }
  }
}
