/**
 * The resources of one sort that this member owns. It claims a resource when a call for it arrives, and releases it
 * when the resource is idle, or the member is closing, overloaded or runs an outdated program.
 *
 * A claim is only released after its `ActiveResource` has closed, so two members never answer for a resource at the
 * same time.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import { type Claim, Owned } from '../../../kernel/ownership.ts'
import type { Handlers, Operations } from '../../../kernel/service.ts'
import type { Served } from '../../../kernel/serving.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Transaction } from '../../../platform/engine.ts'
import { encodeRow } from '../../store/row-formats.ts'
import { type Candidate, claimKeyOf, type ClaimRow, displaces, offerPrefixOf, outranks, readClaim } from './offers.ts'
import type { Owners } from './resource-owners.ts'

export const idleMsDefault = 60_000
export const activeMaxDefault = 10_000
const sweepEveryMs = 1_000
/** The member is too busy when its event loop has delayed this many sweeps in a row by this much. */
const lateSweepsMin = 3
const lateMs = 100
/** A member that is too busy gives up one in this many of its resources in use with each sweep. */
const shedOneIn = 4
/** The concurrency is high because most calls only wait, for a commit or for a condition. */
const callsMax = 16_384

/** A resource in its owner's memory. */
export interface ActiveResource {
  readonly isIdle: boolean
  /** Finishes the work in progress, and fails waiting calls with `lease-lost`. Must not reject. */
  close(): Promise<void> | void
}

/** The first rows of a resource, which are committed with its claim. */
interface Creation<Active> {
  /** Its conditions must fail if the resource has rows already. It is then claimed and opened like any other. */
  readonly transaction: Transaction
  open(owned: Owned, release: () => void): Promise<Active>
}

export interface OwnedResourcesOptions<Ref, Active> {
  readonly version?: number
  readonly idleMs?: number | undefined
  readonly activeMax?: number | undefined
  /** Undefined unless the resource is expected to be new. */
  create?(ref: Ref): Promise<Creation<Active> | undefined>
  /** Refuses a resource before it is claimed. */
  check?(ref: Ref): Promise<void>
  /** @param release - gives the resource up, for example after its fence has failed. */
  open(ref: Ref, owned: Owned, release: () => void): Promise<Active>
  /** `check` or `open` has thrown, and the claim is free. The waiting calls get the error that this throws. */
  onRefused?(ref: Ref, error: unknown): Promise<never>
}

interface Slot<Active> {
  readonly opening: Promise<{ readonly active: Active; readonly owned: Owned }>
  /** Set while it takes calls. */
  active?: Active | undefined
  unusedSweeps: number
  released?: Promise<void>
}

export class OwnedResources<
  Ops extends Operations,
  Ref extends { readonly id: string },
  Active extends ActiveResource,
> {
  readonly #member: Member
  readonly #owners: Owners<Ops>
  readonly #options: OwnedResourcesOptions<Ref, Active>
  readonly #slots = new Map<string, Slot<Active>>()
  readonly #closing = signalSource()
  #self: Candidate
  #offer: { readonly owned: Owned; readonly served: Served } | undefined
  #cancelSweep: Cancel | undefined
  #lateSweeps = 0

  constructor(owners: Owners<Ops>, options: OwnedResourcesOptions<Ref, Active>) {
    this.#member = owners.member
    this.#owners = owners
    this.#options = options
    this.#self = {
      address: owners.member.address,
      version: options.version ?? 0,
      isOverloaded: false,
      isUnreachable: false,
    }
  }

  /** Aborts when this member takes no more resources. */
  get closing(): Signal {
    return this.#closing.signal
  }

  /**
   * Offers this member as an owner, until the result or the member closes. Call it once.
   * @throws CardumenError `port-taken` if the member has such an offer already, and what the engine throws.
   */
  async serve(handlers: Handlers<Ops>): Promise<Served> {
    const { ownership, address, ended } = this.#member
    const { service, sort, changed } = this.#owners
    const options = { concurrency: callsMax, speaksForItself: true, closesLast: true, onClosing: () => this.#close() }
    const served = await this.#member.serve(service, handlers, options)
    try {
      await this.#owners.start()
      const owned = await ownership.tryClaim({ key: offerPrefixOf(sort) + address, value: this.#offerOf(served) })
      if (!(owned instanceof Owned))
        throw new CardumenError('port-taken', `This member serves ${sort} already; close that server first.`)
      this.#offer = { owned, served }
    } catch (error) {
      await served.close().catch(reportAs(this.#member, 'close a server that could not start', engineOutage))
      throw error
    }
    this.closing.addEventListener(
      'abort',
      changed.add(() => this.#onOffersChanged()),
    )
    const { reach } = this.#member
    const onMarkChanged = (): void => this.#restate({ isUnreachable: reach.isUnreachable() })
    this.closing.addEventListener('abort', reach.changed.add(onMarkChanged))
    onMarkChanged()
    void ended.then(() => this.#close())
    return served
  }

  /**
   * Runs `work` on the resource, which is claimed and opened first if necessary.
   * @throws CardumenError `lease-lost` if another member owns it or should, and what `check` and `open` throw.
   */
  use<Result>(ref: Ref, work: (active: Active) => Result | Promise<Result>): Result | Promise<Result> {
    const slot = this.#slots.get(ref.id) ?? this.#add(ref)
    slot.unusedSweeps = 0
    if (slot.active !== undefined) return work(slot.active)
    return slot.opening.then(({ active }) => {
      if (slot.released !== undefined) throw notHere()
      return work(active)
    })
  }

  /** The resource if it is active here. Does not count as a use. */
  find(id: string): Active | undefined {
    return this.#slots.get(id)?.active
  }

  /** Does nothing if this member does not own the resource. */
  async release(id: string): Promise<void> {
    const slot = this.#slots.get(id)
    if (slot === undefined) return
    slot.active = undefined
    slot.released ??= slot.opening.then(
      async ({ active, owned }) => {
        await active.close()
        await owned.release()
        this.#slots.delete(id)
      },
      () => undefined,
    )
    await slot.released
  }

  #add(ref: Ref): Slot<Active> {
    if (this.closing.aborted || this.#isOutranked()) throw notHere()
    const { id } = ref
    const release = (): void => {
      if (this.#slots.get(id) === slot) void this.release(id)
    }
    const opening = this.#open(ref, release).catch(
      (error: unknown) => this.#options.onRefused?.(ref, error) ?? Promise.reject(error),
    )
    const slot: Slot<Active> = { opening, active: undefined, unusedSweeps: 0 }
    this.#slots.set(id, slot)
    slot.opening.then(
      ({ active }) => (slot.active = slot.released === undefined ? active : undefined),
      () => this.#slots.delete(id),
    )
    this.#sweepLater()
    return slot
  }

  async #open(ref: Ref, release: () => void): Slot<Active>['opening'] {
    const { ownership, address } = this.#member
    const claim = { key: claimKeyOf(ref.id), value: encodeRow({ address, sort: this.#owners.sort } satisfies ClaimRow) }
    const creation = await this.#options.create?.(ref)
    const created = creation && (await ownership.tryClaimWith(claim, creation.transaction))
    const owned = created ?? (await this.#claim(ref, claim))
    try {
      const active = await (creation && created
        ? creation.open(owned, release)
        : this.#options.open(ref, owned, release))
      return { active, owned }
    } catch (error) {
      await owned.release()
      throw error
    }
  }

  async #claim(ref: Ref, { key, value }: Claim): Promise<Owned> {
    const { engine, ownership, address } = this.#member
    const [claim] = await Promise.all([readClaim(engine, ref.id), this.#options.check?.(ref)])
    if (claim !== undefined && claim.address !== address) throw notHere()
    // This member's own row may be left from a release while the engine was away.
    const owned = await ownership.tryClaim({ key, value, mayReplace: (row) => equalBytes(row.value, value) })
    if (owned instanceof Owned) return owned
    throw notHere()
  }

  #isOutranked(): boolean {
    return this.#owners.offers().some((offer) => offer.address !== this.#self.address && outranks(offer, this.#self))
  }

  #onOffersChanged(): void {
    if (this.#owners.offers().some((offer) => offer.address !== this.#self.address && displaces(offer, this.#self)))
      void this.#releaseAll()
  }

  #sweepLater(): void {
    const { clock } = this.#member
    const dueMs = clock.now() + sweepEveryMs
    const onDue = (): void => {
      this.#cancelSweep = undefined
      this.#lateSweeps = clock.now() - dueMs > lateMs ? this.#lateSweeps + 1 : 0
      this.#sweep()
      if (this.#slots.size > 0 || this.#self.isOverloaded) this.#sweepLater()
    }
    this.#cancelSweep ??= clock.after(sweepEveryMs, onDue, { background: true })
  }

  #sweep(): void {
    const { idleMs = idleMsDefault, activeMax = activeMaxDefault } = this.#options
    const slots = [...this.#slots].filter(([, { active }]) => active !== undefined)
    const isTooBusy = this.#lateSweeps >= lateSweepsMin
    this.#restate({ isOverloaded: isTooBusy || slots.length >= activeMax })
    if (isTooBusy && this.#isOutranked()) {
      // Keep the first resource: if it overloads a member by itself, it would only move from member to member.
      const inUse = slots.filter(([, { unusedSweeps }]) => unusedSweeps === 0)
      for (const [index, [id]] of inUse.entries()) if (index % shedOneIn === 1) void this.release(id)
    }
    let excess = slots.length - activeMax
    if (excess > 0) slots.sort(([, left], [, right]) => right.unusedSweeps - left.unusedSweeps)
    for (const [id, slot] of slots) {
      if (slot.active?.isIdle !== true) slot.unusedSweeps = 0
      else if (excess > 0) {
        excess--
        void this.release(id)
      } else {
        const unusedMs = slot.unusedSweeps * sweepEveryMs
        slot.unusedSweeps++
        if (unusedMs >= idleMs) void this.release(id)
      }
    }
  }

  #restate(change: Partial<Candidate>): void {
    const before = this.#self
    const now = { ...this.#self, ...change }
    const isSame = now.isOverloaded === before.isOverloaded && now.isUnreachable === before.isUnreachable
    if (this.#offer === undefined || isSame) return
    this.#self = now
    const { owned, served } = this.#offer
    const row = { key: owned.key, value: this.#offerOf(served), lease: this.#member.ownership.leaseId }
    owned.commit({ then: [{ kind: 'put', ...row }] }).catch(reportAs(this.#member, 'update its offer to own resources'))
  }

  #offerOf({ capability }: Served): Uint8Array {
    return encodeRow({ ...this.#self, capability })
  }

  async #close(): Promise<void> {
    if (this.closing.aborted) return
    this.#closing.abort()
    this.#cancelSweep?.()
    await Promise.all([this.#offer?.owned.release(), this.#releaseAll()])
  }

  #releaseAll(): Promise<unknown> {
    return Promise.all([...this.#slots.keys()].map((id) => this.release(id)))
  }
}

function notHere(): CardumenError {
  return new CardumenError('lease-lost', 'It is moving to another member.')
}
