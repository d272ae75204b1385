/**
 * Resolves a path such as `/queues/mails` to the resource behind it, and checks that this process may use it. A
 * *resource* is a queue, lock, topic, durable object or the like. Starting a job in a named queue comes here to learn
 * the queue's id. A path that does not exist yet is created at its first use.
 *
 * The *directory*, the system's tree of names, maps the path to a *capability*: a token that names one object and
 * grants rights to it. A caller may also pass a capability directly. This process verifies it itself, since it also
 * writes the resource's rows itself, with no server in between.
 *
 * An answer is cached for a second, so that a lock can be taken again without a message. A revocation or a change of
 * rights therefore takes that long to apply. Durable objects are many, and starting a job should wait only for its
 * commit. So the answers for objects and queues are *renewed* without a look-up while nothing on their path has
 * changed. An answer is dropped early once a name on its path is known to have gone, since the next user of that path
 * may be another customer.
 */
import { assert } from '../../../base/assert.ts'
import { reportAs } from '../../../base/background-errors.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { Lazy } from '../../../base/lazy.ts'
import { engineOutage, isTemporary } from '../../../base/temporary-errors.ts'
import type { Grant } from '../../../kernel/capabilities/authority.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { hasRights, rights, rightsText } from '../../../kernel/capabilities/rights.ts'
import { refusalAfter } from '../../../kernel/member-ending.ts'
import { watchAfter } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { CardumenError, isCardumenError, recoverWith, restated, withLastError } from '../../../base/cardumen-error.ts'
import { checkWait } from '../../../base/option-checks.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import type { Change } from '../../../platform/engine.ts'
import { Batches } from '../../store/batches.ts'
import { retryCall } from '../../store/retry.ts'
import {
  decodeHead,
  type Directory,
  type Found,
  headsPrefix,
  lookUpStored,
  lookUpTogether,
  namesToRow,
} from '../directory/client.ts'
import { directoryIdentity, pathsPerLookupMax } from '../directory/interface.ts'
import { Creations, kindWithStateAt } from './creation.ts'
import { checkTarget, type Resource, type ResourceKind, resourcesIdentity, type ResourceKinds } from './interface.ts'
import { retire } from './retirement.ts'
import { mayBeResource, readResource, resourcePrefix } from './rows.ts'
import { serveResources } from './server.ts'

export { claimKeyOf, type ClaimRow, readClaim } from './offers.ts'
export { activeMaxDefault, idleMsDefault, OwnedResources } from './owned-resources.ts'
export { crashingCall, ownerDeathsMax, Owners } from './resource-owners.ts'
export { forgetRetired } from './retirement.ts'
export { resourceIs, resourceKeyOf, readResource } from './rows.ts'

const trustedMs = 1_000
/**
 * A cached answer is renewed for at most this long, since nothing reports that the capability of a directory on its
 * path has expired.
 */
const renewedMsMax = 60_000
const resourcesKnownMax = 16_384
const lookupsAtOnceMax = 4 * pathsPerLookupMax
const lockUses = {
  modify: { rights: rights.modify, operation: 'hold' },
  read: { rights: rights.read, operation: 'observe' },
} as const

export type ResourceTarget = string | Capability
/** The rights that a use needs, and what it is called in a capability that is limited to operations. */
export interface ResourceUse {
  readonly rights: number
  readonly operation: string
}
type ResourceRight = keyof typeof lockUses | ResourceUse

interface Verified {
  readonly resource: Resource
  readonly grant: Grant
  readonly isNew?: true
}

/** The names that a look-up depends on, and the value of `NameChanges.mark` when it began. */
interface Basis {
  readonly names: readonly string[]
  readonly mark: number
}

interface Known extends Verified, Basis {
  untilMs: number
  /** Undefined unless the answer can be renewed from memory. */
  readonly renewedUntilMs: number | undefined
}

export { checkTarget }

const namesMax = 65_536
const revocationPrefixes = [resourcesIdentity, directoryIdentity].map((identity) => `identity/${identity}/`)

export class Resources {
  readonly #member: Member
  readonly #root: () => Directory
  readonly #kinds: (() => ResourceKinds) | undefined
  readonly #changes: NameChanges
  readonly #known = new BoundedMap<ResourceTarget, Known>(resourcesKnownMax)
  readonly #finding = new Map<ResourceTarget, Basis & { readonly verified: Promise<Verified> }>()
  /** Look-ups, batched by the path of their directory. */
  readonly #lookups = new Batches<string, Found | undefined>(lookupsAtOnceMax, async (_, gather) =>
    chunksOf(gather(), pathsPerLookupMax).flatMap((paths) => lookUpTogether(this.#root(), paths)),
  )
  readonly #issuer = new Lazy(() => this.#member.issuer(resourcesIdentity))
  readonly #directoryIssuer = new Lazy(() => this.#member.issuer(directoryIdentity))
  readonly #creations = new Lazy(async () => new Creations(this.#member, await this.#issuer.get(), this.#root()))
  #serving: Promise<void> | undefined

  /** @param kinds - only needed by the instance that may serve the resources, of which a member has one. */
  constructor(member: Member, root: () => Directory, kinds?: () => ResourceKinds) {
    this.#member = member
    this.#root = root
    this.#kinds = kinds
    this.#changes = new NameChanges(member, (object) => {
      for (const [target, { resource }] of this.#known) if (resource.object === object) this.#known.delete(target)
    })
  }

  /** Answers from memory; undefined if `open` is needed. */
  cached(target: ResourceTarget, kind: ResourceKind, right: ResourceRight): Resource | undefined {
    const known = this.#known.get(target)
    if (known?.resource.kind !== kind || this.#changes.hasSeenChange(known)) return undefined
    const isValid = this.#member.clock.now() < known.untilMs || this.#renew(known)
    return isValid && allows(known.grant, right) ? known.resource : undefined
  }

  /**
   * Creates the resource if its path does not exist. Waits while the engine or the directory is unavailable.
   * @throws CardumenError `wrong-kind`, `right-missing`, `object-unknown`, `name-clash`, `timed-out`, `cancelled`, what
   * refuses a capability, and what the directory throws.
   */
  async open(
    target: ResourceTarget,
    kind: ResourceKind,
    right: ResourceRight,
    { signal, timeoutMs }: { readonly signal?: Signal | undefined; readonly timeoutMs?: number | undefined } = {},
  ): Promise<Resource> {
    checkTarget(target, kind)
    checkWait({ signal })
    const member = this.#member
    const subject = subjectOf(target)
    const { resource, grant, isNew } = await retryCall(
      { clock: member.clock, hasLeft: () => member.endError !== undefined },
      { mayRunTwice: true, signal, timeoutMs, isWorthAnother: isTemporary },
      async ({ timeoutMs: leftMs = Infinity }) => {
        if (member.endError !== undefined) throw refusalAfter(member.endError, subject)
        const finding = signal?.aborted === true ? undefined : this.#findOnce(target, kind)
        if (finding !== undefined && (await settlesWithin(member.clock, leftMs, finding, signal))) return await finding
        const late = new CardumenError('timed-out', `${subject} could not be looked up in time.`)
        if (signal?.aborted !== true) throw withLastError(late, member.engine.lastError)
        throw new CardumenError('cancelled', `The wait for the ${kind} was cancelled.`, { cause: signal.reason })
      },
    ).catch((error: unknown) => {
      // A name may have been created, but nothing was acquired.
      throw isCardumenError(error) && error.executed !== 'no' ? restated(error, { executed: 'no' }) : error
    })
    if (resource.kind !== kind) throw wrongKind(target, `${withArticle(resource.kind)}, not ${withArticle(kind)}`)
    checkAllowed(target, kind, grant, right)
    // Only a durable object gets a copy with `isNew`. Callers for other kinds rely on getting the very object that
    // `cached` returns.
    return isNew && kind === 'object' ? { ...resource, isNew } : resource
  }

  /**
   * Call this when this process has moved or removed a name. Its next call must see that without waiting for a watch.
   */
  onVacated(name: string): void {
    this.#changes.onChanged(name)
  }

  /**
   * Removes the name of a resource that has no state left, and then the resource (`retirement.ts`). Both stay if it was
   * created under another path, or if this process may not remove them.
   */
  async retire(path: string, resource: Resource): Promise<void> {
    if (`/${namesToRow(path).join('/')}` !== resource.path || !hasRights(resource.rights, rights.destroy)) return
    await retire(this.#member, this.#root(), resource)
  }

  /**
   * Gives a name, with new capabilities, to the state that a removed name has left at this path. No use of a path does that
   * by itself. Resolves to false if the name exists, or there is no such state.
   * @throws CardumenError `name-clash` if the resource has moved, `right-missing`, and what the directory throws.
   */
  async restore(path: string, givenKind?: ResourceKind): Promise<boolean> {
    this.#known.delete(path)
    const root = this.#root()
    if ((await root.lookup(path).catch(recoverWith(undefined, 'name-unknown'))) !== undefined) return false
    const kind = givenKind ?? (await kindWithStateAt(this.#member, root.capability, path))
    if (kind === undefined) return false
    await (await this.#creations.get()).create(namesToRow(path), kind, true)
    return true
  }

  /** Finds a resource without creating it. @throws CardumenError `name-unknown`, `wrong-kind`, `right-missing`. */
  async existing(target: ResourceTarget, kinds: readonly ResourceKind[], right?: ResourceRight): Promise<Resource> {
    const expected = kinds.join(' or ')
    const capability = typeof target === 'string' ? (await this.#root().lookup(target)).capability : target
    const { resource, grant } = await this.#verify(target, capability, expected)
    if (!kinds.includes(resource.kind))
      throw wrongKind(target, `${withArticle(resource.kind)}, not ${withArticle(expected)}`)
    if (right !== undefined) checkAllowed(target, resource.kind, grant, right)
    return resource
  }

  /** Finds a resource in the engine alone. Undefined if `open` or `existing` must ask the directory, or would refuse. */
  async stored(path: string, kind: ResourceKind, right?: ResourceRight): Promise<Resource | undefined> {
    const capability = await this.#lookUpStored(namesToRow(path))
    if (capability === undefined) return undefined
    const { resource, grant } = await this.#verify(path, capability, kind)
    return resource.kind === kind && (right === undefined || allows(grant, right)) ? resource : undefined
  }

  async #lookUpStored(names: readonly string[]): Promise<Capability | undefined> {
    return await lookUpStored(this.#member.engine, await this.#directoryIssuer.get(), this.#root().capability, names)
  }

  async isResource(capability: Capability): Promise<boolean> {
    return mayBeResource(capability) && Capability.portOf(capability) === (await this.#issuer.get()).port
  }

  /** Undefined unless the capability names a kept service. @throws CardumenError if the capability is refused. */
  async keptService(capability: Capability): Promise<Verified | undefined> {
    if (!(await this.isResource(capability))) return undefined
    const row = await readResource(this.#member.engine, Capability.partsOf(capability).object)
    return row?.kind === 'service' ? await this.#verify(capability, capability, row.kind) : undefined
  }

  /** Makes sure that a member answers calls with this capability. False if it does not name a resource. */
  async ensureServed(capability: Capability): Promise<boolean> {
    if (!(await this.isResource(capability))) return false
    assert(this.#kinds !== undefined, 'the server of resources knows how to remove each kind')
    this.#serving ??= serveResources(this.#member, capability, this.#kinds()).finally(() => {
      this.#serving = undefined
    })
    await this.#serving
    return true
  }

  #renew(known: Known): boolean {
    const { renewedUntilMs } = known
    if (renewedUntilMs === undefined || !this.#changes.hasSeenAllSince(known.mark)) return false
    const nowMs = this.#member.clock.now()
    // The other half of `trustedMs` allows for the watch's delay in reporting a change.
    known.untilMs = Math.min(nowMs + trustedMs / 2, renewedUntilMs)
    return nowMs < known.untilMs
  }

  #findOnce(target: ResourceTarget, kind: ResourceKind): Promise<Verified> {
    const earlier = this.#finding.get(target)
    if (earlier !== undefined && !this.#changes.hasSeenChange(earlier)) return earlier.verified
    const basis = { names: typeof target === 'string' ? namesToRow(target) : [], mark: this.#changes.mark }
    const verified = this.#find(target, kind, basis).finally(() => this.#finding.delete(target))
    this.#finding.set(target, { ...basis, verified })
    return verified
  }

  async #find(target: ResourceTarget, kind: ResourceKind, { names: way, mark }: Basis): Promise<Verified> {
    const { clock } = this.#member
    const untilMs = clock.now() + trustedMs
    // A program that adds one job and ends has no use for the watches.
    const isRenewed = kind === 'object' || (kind === 'queue' && this.#known.has(target))
    if (isRenewed) await this.#changes.watch()
    const verified = await (typeof target === 'string'
      ? this.#findOrCreate(target, way, kind)
      : this.#verify(target, target, kind))
    const { resource, grant } = verified
    const expiryMs = clock.now() + grant.expiresAtMs - clock.wallMs()
    const names = [String(resource.object), ...way]
    const renewedUntilMs = isRenewed ? Math.min(clock.now() + renewedMsMax, expiryMs) : undefined
    this.#known.set(target, { resource, grant, names, mark, renewedUntilMs, untilMs: Math.min(untilMs, expiryMs) })
    return verified
  }

  async #verify(target: ResourceTarget, capability: Capability, expected: string): Promise<Verified> {
    if (!(await this.isResource(capability))) throw wrongKind(target, `not ${withArticle(expected)} of this system`)
    const issuer = await this.#issuer.get()
    const { object } = Capability.partsOf(capability)
    const [grant, row] = await Promise.all([issuer.verify(capability), readResource(this.#member.engine, object)])
    if (row === undefined) throw new CardumenError('object-unknown', `${subjectOf(target)} was destroyed.`)
    return { resource: { ...row, capability, object, rights: grant.rights }, grant }
  }

  async #findOrCreate(path: string, names: readonly string[], kind: ResourceKind): Promise<Verified> {
    // Adding a job must need only the database. A process that only makes calls avoids serving the directory, so it
    // reads the directory's rows itself.
    if (kind === 'queue' && this.#member.reach.isCaller) {
      const stored = await this.#lookUpStored(names)
      if (stored !== undefined) return await this.#verify(path, stored, kind)
    }
    const lookUp = (): Promise<Found | undefined> => this.#lookups.add(names.slice(0, -1).join('/'), path)
    const found = await lookUp()
    if (found !== undefined)
      try {
        return await this.#verify(path, found.capability, kind)
      } catch (error) {
        // The resource may have been retired since its name was read.
        const mayBeRetired = kind === 'schedule' && isCardumenError(error, 'object-unknown')
        if (!mayBeRetired || (await lookUp())?.version === found.version) throw error
        return await this.#findOrCreate(path, names, kind)
      }
    const resource = await (await this.#creations.get()).create(names, kind)
    if (resource === undefined) return await this.#verify(path, (await this.#root().lookup(path)).capability, kind)
    const { object, rights: held } = resource
    const grant = { object, rights: held, expiresAtMs: Infinity, holder: undefined, operations: undefined }
    return { resource, grant, isNew: true }
  }
}

function allows(grant: Grant, right: ResourceRight): boolean {
  const use = useOf(right)
  return hasRights(grant.rights, use.rights) && grant.operations?.includes(use.operation) !== false
}

function checkAllowed(target: ResourceTarget, kind: ResourceKind, grant: Grant, right: ResourceRight): void {
  if (allows(grant, right)) return
  const use = useOf(right)
  const missing = hasRights(grant.rights, use.rights)
    ? `the operation "${use.operation}", which the capability leaves out`
    : `the right ${rightsText(use.rights)}; you have ${rightsText(grant.rights)}`
  throw new CardumenError(
    'right-missing',
    `${subjectOf(target)} is ${withArticle(kind)}, and this use of it needs ${missing}.`,
  )
}

function useOf(right: ResourceRight): ResourceUse {
  return typeof right === 'string' ? lockUses[right] : right
}

function withArticle(kind: string): string {
  if (kind === 'object') return 'a durable object'
  return /^[aeiou]/.test(kind) ? `an ${kind}` : `a ${kind}`
}

function subjectOf(target: ResourceTarget): string {
  return typeof target === 'string' ? target : 'The object of this capability'
}

function wrongKind(target: ResourceTarget, what: string): CardumenError {
  return new CardumenError('wrong-kind', `${subjectOf(target)} is ${what}.`, {
    hint: 'Each kind needs a path of its own; "cardumen ls -l" shows what each one is.',
  })
}

/**
 * Tells whether a look-up would still give the same answer, so that a member that uses thousands of resources need not
 * repeat each one every second. It watches the heads of directories, resources and revocations, and errs towards
 * "changed". A new name or resource does not count, since it cannot change the result of a successful look-up.
 */
class NameChanges {
  readonly #member: Member
  readonly #onDestroyed: (object: number) => void
  readonly #changedAt = new Map<string, number>()
  #allChangedAt = 0
  /** The names of changes up to this count were dropped to bound the memory. */
  #forgottenAt = 0
  #count = 0
  readonly #watching = new Lazy(() => this.#start())

  constructor(member: Member, onDestroyed: (object: number) => void) {
    this.#onDestroyed = onDestroyed
    this.#member = member
  }

  /** The number of changes seen so far. Read it before a look-up, to tell later which changes came after that. */
  get mark(): number {
    return this.#count
  }

  /** Call this before a look-up that is to be renewed. @throws CardumenError what the engine throws. */
  watch(): Promise<void> {
    return this.#watching.get()
  }

  hasSeenChange({ names, mark }: Basis): boolean {
    if (mark === this.#count) return false
    return this.#forgottenAt > mark || names.some((name) => (this.#changedAt.get(name) ?? 0) > mark)
  }

  /** A member that cannot renew its lease may be missing changes too. */
  hasSeenAllSince(mark: number): boolean {
    return this.#allChangedAt <= mark && this.#member.ownership.isHeld()
  }

  onChanged(name: string): void {
    if (this.#changedAt.size >= namesMax) {
      this.#changedAt.clear()
      this.#forgottenAt = this.#count
    }
    this.#changedAt.set(name, ++this.#count)
  }

  async #start(): Promise<void> {
    const { engine } = this.#member
    const { revision: now } = await engine.list(resourcePrefix, { entriesMax: 1 })
    const stopper = signalSource()
    const watches = [headsPrefix, resourcePrefix, ...revocationPrefixes].map((prefix) =>
      watchAfter(engine, prefix, now, stopper.signal, (change) => {
        if (revocationPrefixes.includes(prefix)) this.#onAllChanged()
        else if (prefix === headsPrefix) this.#onHeadChanged(change)
        else if (change.kind === 'delete') this.#onResourceDeleted(change.key.slice(prefix.length))
      }),
    )
    void Promise.race(watches)
      .catch(reportAs(engine, 'watch the names of resources', engineOutage))
      .then(() => {
        stopper.abort()
        this.#watching.reset()
        this.#onAllChanged()
      })
  }

  /**
   * A directory's *head* is the row that says what its last transaction changed. It is deleted only if the directory is
   * empty, which affects no name. A head that cannot be decoded ends the watch.
   */
  #onHeadChanged(change: Change): void {
    if (change.kind === 'delete') return
    for (const { kind, name } of decodeHead(change).changes) if (kind !== 'entered') this.onChanged(name)
  }

  #onResourceDeleted(object: string): void {
    this.onChanged(object)
    this.#onDestroyed(Number(object))
  }

  #onAllChanged(): void {
    this.#allChangedAt = ++this.#count
  }
}
