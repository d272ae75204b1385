/**
 * Lets a caller start a function with the right defaults without importing its code. A *work* is a named set of durable
 * functions. Its workers store a *declaration* of the current release: the functions, their defaults such as the queue,
 * and the limits of those queues. `declarer.ts` writes it, and this file reads and caches it.
 *
 *     durable/declaration/"MODULE"/row          the declaration
 *     durable/declaration/"MODULE"/is/ID        present while that has this id; the id is "none" before the first
 *     durable/declaration/"MODULE"/served/ID    the same, under the lease of a worker that keeps the row current
 *     durable/declaration/"MODULE"/agreed/ID    the same, while no live instance of its release declares something else
 *
 * A cached declaration may be out of date. So the commit of each start requires that one of the last three keys still
 * exists. If it fails, the caller reads the declaration again. They are separate keys because PostgreSQL can check the
 * presence of a key without leaving its fast path for runs.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead, entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Condition, Engine, Entry } from '../../../platform/engine.ts'
import { declaredNames, type RunDeclaration } from '../../model/run-defaults.ts'
import type { NamedLimits } from '../../../platform/run-store.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { type Participant, tell } from '../../../core/store/participant.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { scoped } from '../state/rows.ts'
import { type Disputes, disputesWith, variantsOf } from './configurations.ts'
import type { KnownVersion, ReleaseOrder } from './release-order.ts'
import type { LiveCode } from '../decide/routing.ts'
import type { KnownWorkers } from './live-workers.ts'

export const declarationPrefix = 'durable/declaration/'

/**
 * A worker may come and go without changing these keys. So a declaration that was read without the key `agreed` is
 * cached only for this long.
 */
const unattendedMs = 5_000
const worksKeptMax = 1_024

/** Stored: fields may be added, never renamed. */
export interface Declaration {
  /** A hash of the module and of the other fields. */
  readonly id: string
  readonly functions: readonly (readonly [name: string, defaults: RunDeclaration])[]
  readonly limits: readonly (readonly [path: string, limits: NamedLimits])[]
  /** The object number of the directory where its paths begin. Unset for the system's root. */
  readonly root?: number | undefined
}

/** The id of a declaration, and the rank of its version. */
export interface RankedDeclaration {
  readonly declaration: string
  readonly rank: number
}

/** What a declaration says about the limits of one queue. */
export interface LimitsReview extends RankedDeclaration {
  readonly module: string
  /** Undefined if it declares none. */
  readonly limits: NamedLimits | undefined
  /**
   * Why the limits are reviewed, which decides what may change:
   * - `current-serves`, `older-serves`: a worker of the current or an older release is about to go live. No limit is
   *   raised yet.
   * - `governs`: the declaration is of the current release and uses the queue, so its limits apply.
   * - `restrains`: it may only tighten the limits that a release which is gone has left behind.
   */
  readonly occasion: 'current-serves' | 'older-serves' | 'governs' | 'restrains'
  /** Compares the declaration that has set the limits with this one. */
  standingOf(other: RankedDeclaration): Promise<'newer' | 'withdrawn' | 'not newer'>
}

export type Reviewer = Omit<LimitsReview, 'limits' | 'occasion'>

export interface DeclarationRow {
  readonly declaration: Declaration
  /** The rank of its version. */
  readonly rank: number
  /** The paths of the queues that this declaration or an earlier one has limited. */
  readonly limited: readonly string[]
  /** The ids in the order in which they first appeared. It decides between workers whose versions are the same. */
  readonly order: readonly string[]
  /** The rank of the module's newest version, live or not, when the row was written. */
  readonly newestRank: number
  /** The ids of the queues that instances of one release have kept apart (`separateQueuesOf`). */
  readonly separateQueues?: readonly string[]
  /** Unset if no function has `onFailure`. */
  readonly handlers?: readonly DeclaredHandler[]
}

export interface DeclaredHandler {
  readonly functionName: string
  readonly onFailure: string
  /** The function has had a handler since this time. */
  readonly sinceMs: number
  /** It has had one since the work was first served. */
  readonly isOfFirstVersion: boolean
}

/** The keys of one module, as they were read together. */
export interface StoredDeclaration {
  /** Undefined also if it cannot be read. The next worker then replaces it. */
  readonly row: DeclarationRow | undefined
  readonly entries: ReadonlyMap<string, Entry>
  readonly unchanged: Condition
}

export interface KnownDeclaration extends Pick<Declaration, 'root'> {
  readonly separateQueues?: readonly string[] | undefined
  /** Empty if no declaration counts. */
  readonly functions: ReadonlyMap<string, RunDeclaration>
  /** Where the live instances of the current release disagree with `functions`. */
  readonly disputes?: Disputes
  /** Set if `functions` is empty because a live worker has yet to store its declaration. */
  readonly isAwaited?: boolean
  /** Holds for as long as `functions` is right. */
  readonly condition: Condition
  readonly trustedUntilMs: number
}

export function declarationKeysOf(
  module: string,
  id = 'none',
): Readonly<Record<'prefix' | 'row' | 'is' | 'served' | 'agreed', string>> {
  const prefix = scoped(declarationPrefix, module)
  return {
    prefix,
    row: `${prefix}row`,
    is: `${prefix}is/${id}`,
    served: `${prefix}served/${id}`,
    agreed: `${prefix}agreed/${id}`,
  }
}

export async function readDeclaration(engine: Engine, module: string): Promise<StoredDeclaration> {
  const keys = declarationKeysOf(module)
  const entries = new Map((await entriesBelow(engine, keys.prefix)).map((entry) => [entry.key, entry]))
  const entry = entries.get(keys.row)
  const row = entry && attempt(() => decodeRow(entry) as Partial<DeclarationRow> | null)
  const isWhole = [row?.order, row?.limited, row?.declaration?.functions, row?.declaration?.limits].every(Array.isArray)
  return { row: isWhole ? (row as DeclarationRow) : undefined, entries, unchanged: asRead(keys.row, entry) }
}

/** The live code whose declaration is current: that of the newest version, which gets the new runs. */
export function currentAmong<Code extends Pick<LiveCode, 'rank' | 'declaration'>>(
  live: readonly Code[],
  order: readonly string[],
): Code | undefined {
  const placeOf = ({ declaration = '' }: Code): number => order.indexOf(declaration)
  return live.toSorted((left, right) => left.rank - right.rank || placeOf(left) - placeOf(right)).at(-1)
}

interface NamedStart {
  readonly module: string
  readonly functionName: string
  readonly given?: readonly string[] | undefined
}

interface Reading {
  readonly promise: Promise<KnownDeclaration>
  known?: KnownDeclaration
}

export class KnownDeclarations {
  readonly #member: Participant
  readonly #workers: KnownWorkers
  readonly #order: ReleaseOrder
  readonly #readings = new BoundedMap<string, Reading>(worksKeptMax)
  readonly #refused = new WeakSet<Condition>()
  /** The works of whose disputes this process has warned. */
  readonly #warned = new BoundedMap<string, true>(worksKeptMax)

  constructor(member: Participant, workers: KnownWorkers, order: ReleaseOrder) {
    this.#member = member
    this.#workers = workers
    this.#order = order
  }

  /** The result may be out of date, which a commit with its condition finds out. */
  of(module: string): Promise<KnownDeclaration> {
    const last = this.#readings.get(module)
    if (last !== undefined && (last.known === undefined || this.#isTrusted(last.known))) return last.promise
    const reading: Reading = { promise: this.#read(module) }
    this.#readings.set(module, reading)
    reading.promise.then(
      (known) => (reading.known = known),
      () => this.#readings.delete(module),
    )
    return reading.promise
  }

  /** Like `of`, for a caller that commits nothing. It is up to date, and writes nothing. */
  async preview(module: string): Promise<KnownDeclaration> {
    return await this.#knownFrom(module, await readDeclaration(this.#member.engine, module))
  }

  /** Undefined if `of` would have to wait. */
  cached(module: string): KnownDeclaration | undefined {
    const known = this.#readings.get(module)?.known
    return known !== undefined && this.#isTrusted(known) ? known : undefined
  }

  /** Call this when a commit with these conditions has failed, or the next would fail too. A spurious call costs a read. */
  distrust(conditions: readonly Condition[]): void {
    for (const condition of conditions) this.#refused.add(condition)
  }

  /** Call this for a start that takes its defaults from `known`. It warns once for each work. */
  warnIfDisputed({ disputes }: KnownDeclaration, { module, functionName, given = [] }: NamedStart): void {
    const open = disputes?.get(functionName)?.filter((option) => !given.includes(option)) ?? []
    if (open.length === 0 || this.#warned.has(module)) return
    this.#warned.set(module, true)
    const text = `Live instances of one release of the work ${workNameOf(module)} may declare different defaults for ${functionName} (${open.join(', ')}). A start that only names the work takes those that appeared last. Import the work's definition, or give these options with the start. If this is a deployment, state a new release.`
    tell(this.#member, text)
  }

  #isTrusted({ condition, trustedUntilMs }: KnownDeclaration): boolean {
    return !this.#refused.has(condition) && this.#member.clock.now() < trustedUntilMs
  }

  async #read(module: string): Promise<KnownDeclaration> {
    const { engine } = this.#member
    const stored = await readDeclaration(engine, module)
    const { row, entries, unchanged } = stored
    const keys = declarationKeysOf(module, row?.declaration.id)
    // If the row has changed meanwhile, the key stays absent, and the start that requires it reads again.
    if (!entries.has(keys.is))
      await engine.transact({
        conditions: [unchanged],
        then: [{ kind: 'put', key: keys.is, value: new Uint8Array(0) }],
      })
    return await this.#knownFrom(module, stored)
  }

  async #knownFrom(module: string, { row, entries }: StoredDeclaration): Promise<KnownDeclaration> {
    const keys = declarationKeysOf(module, row?.declaration.id)
    const isServed = entries.has(keys.served)
    const condition = { kind: 'present', key: isServed ? keys.served : keys.is } as const
    if (row === undefined) return { functions: new Map(), condition, trustedUntilMs: Infinity }
    const { declaration, order, newestRank, separateQueues } = row
    const stored = { functions: functionsOf(row), root: declaration.root, separateQueues }
    if (isServed && entries.has(keys.agreed))
      return { ...stored, condition: { kind: 'present', key: keys.agreed }, trustedUntilMs: Infinity }
    const [workers, versions] = await Promise.all([this.#workers.read(), this.#order.of(module)])
    const live = this.#workers.candidatesOf(module, undefined, workers)
    const current = currentAmong(live, order)
    // While no worker is alive, the last declaration still applies, so that new jobs pile up in their proper queue.
    const isCurrent = current
      ? current.declaration === declaration.id
      : versions.every(({ rank }) => rank <= newestRank)
    const trustedUntilMs = this.#member.clock.now() + unattendedMs
    if (!isServed && !isCurrent)
      return { ...stored, functions: new Map(), isAwaited: current !== undefined, condition, trustedUntilMs }
    const own = currentAmong(
      live.filter((each) => each.declaration === declaration.id),
      order,
    )
    const disputes = disputesWith(declaration.functions, own ? variantsOf(own, live) : [])
    return { ...stored, disputes, condition, trustedUntilMs }
  }
}

/** A function with a default that only a later release of Cardumen knows is left to its worker. */
function functionsOf({ declaration }: DeclarationRow): ReadonlyMap<string, RunDeclaration> {
  const isKnown = (name: string): boolean => declaredNames.includes(name) || name === 'hasSeveralPaths'
  return new Map(declaration.functions.filter(([, defaults]) => Object.keys(defaults).every(isKnown)))
}

/** The field `handlers` of a row that replaces `before`. A function that had a handler keeps its time. */
export function handlersOf(
  { functions }: Declaration,
  before: DeclarationRow | undefined,
  versions: readonly KnownVersion[],
  nowMs: number,
): Pick<DeclarationRow, 'handlers'> {
  const isOfFirstVersion = before === undefined && versions.every(({ isFirstDeclared }) => isFirstDeclared === true)
  const fresh = { sinceMs: nowMs, isOfFirstVersion }
  const earlier = new Map(before?.handlers?.map((handler) => [handler.functionName, handler]))
  const handlers = functions.flatMap(([functionName, { onFailure }]) =>
    onFailure === undefined ? [] : { ...(earlier.get(functionName) ?? fresh), functionName, onFailure },
  )
  return handlers.length === 0 ? {} : { handlers }
}
