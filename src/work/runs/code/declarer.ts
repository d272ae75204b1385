/**
 * Stores the *declaration* of each work that this member serves: its functions, their defaults, and the limits of their
 * queues (`declarations.ts`). Callers start jobs with those defaults, so the stored declaration and the queues' limits
 * must follow the current release through deployments and rollbacks.
 *
 * To *review* is to compare what is stored with the live workers, and to correct it. A worker does so when it begins to
 * serve. When the work's workers change, the holder of the key `served` and the oldest worker of each declaration do so
 * too. So a release takes over again when a newer one is *withdrawn*, which means that its last worker has left.
 *
 * At that moment the queues still have the limits of the withdrawn release. So each remaining worker reviews the
 * limits, and claims no jobs until it has. A release may have *variants* that declare different queues, as in different
 * regions (`configurations.ts`). Only a variant knows the limits of its own queues, so a worker also waits for their
 * reviews.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { coalesced } from '../../../base/coalesced.ts'
import type { Signal } from '../../../base/signal.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { anyOutage, isTemporary, isTemporaryFor } from '../../../base/temporary-errors.ts'
import { toUtf8 } from '../../../base/text.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Operation } from '../../../platform/engine.ts'
import type { Retry } from '../../../core/store/retry.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import type { LiveCode } from '../decide/routing.ts'
import type { LocalWork } from './code.ts'
import { declaredQueuesOf, isSameRelease, separateQueuesOf, variantsOf } from './configurations.ts'
import {
  currentAmong,
  type Declaration,
  declarationKeysOf,
  type DeclarationRow,
  handlersOf,
  type LimitsReview,
  type RankedDeclaration,
  readDeclaration,
  type Reviewer,
  type StoredDeclaration,
} from './declarations.ts'
import { oldestAmong } from './duties.ts'
import type { ReleaseOrder } from './release-order.ts'
import type { KnownWorkers, LiveCandidate } from './live-workers.ts'

const idsKeptMax = 64
const formerQueuesMax = 64
const separateQueuesMax = 256
const retryDelayMs = 1_000
const variantPollMs = 100
/**
 * The longest wait for a variant's review. One that never saw the withdrawn release, or cannot review, must not block
 * the others permanently.
 */
const variantWaitMsMax = 30_000
const task = 'store the declarations of its works'

interface Parts {
  readonly member: Member
  readonly workers: KnownWorkers
  readonly order: ReleaseOrder
  readonly closed: Signal
  readonly retry: Retry
  /** By module, the works that this member's row offers. */
  works(): ReadonlyMap<string, LocalWork>
}

export class Declarer {
  /** Fires when `mayClaim` may have become true. */
  readonly settled: Listeners<void>
  readonly #parts: Parts
  /** By module, the work and the workers of the last review. */
  readonly #reviewed = new Map<string, { readonly work: LocalWork; readonly workers: string }>()
  /**
   * By module, the other declarations that may have set limits. One that has left stays here until the limits are
   * reviewed.
   */
  readonly #rivals = new Map<string, Set<string>>()
  /** By module, the id of the declaration whose keys `served` and `agreed` may be under this member's lease. */
  readonly #marks = new Map<string, string>()
  /** The modules for which `mayClaim` has returned false. */
  readonly #held = new Set<string>()
  /** By module, the time at which this worker stops waiting for the reviews of others. */
  readonly #waitsUntilMs = new Map<string, number>()

  /** A spurious call costs no request. */
  readonly review: () => Promise<unknown> = coalesced(
    () => (this.#parts.closed.aborted ? undefined : this.#parts.retry(() => this.#reviewAll())),
    (error) => {
      const { background, clock } = this.#parts.member
      background.report(task, error, anyOutage)
      clock.after(retryDelayMs, () => void this.review(), { background: true })
    },
  )

  constructor(parts: Parts) {
    this.#parts = parts
    this.settled = new Listeners(parts.member.clock)
  }

  /**
   * Call this before the work is offered. It creates the limited queues, and fails if this process may not limit them.
   * @param onQueue - is told which queue it waits for.
   */
  async beforeServing(work: LocalWork, onQueue: (path: string) => void): Promise<void> {
    const { member, workers, order: versions } = this.#parts
    const { url: module, declaration, version, release } = work
    if (declaration.limits.length === 0) return
    const own = { declaration: declaration.id, rank: await versions.add(module, version, release), version, release }
    const { row } = await readDeclaration(member.engine, module)
    const others = (await workers.read()).filter(({ address }) => address !== member.address)
    const live = [...workers.candidatesOf(module, undefined, others), own]
    const order = orderWith(row, declaration)
    for (const [path, limits] of declaration.limits) {
      const role = roleIn(path, own, live, { order, declaration: row?.declaration })
      // An older version, which may have other functions, limits only queues that the current one has nothing to do with.
      if (role === undefined || (role === 'restrains' && row?.limited.includes(path) === true)) continue
      onQueue(path)
      const occasion = role === 'governs' ? 'current-serves' : 'older-serves'
      await work.reviewLimits(path, { ...this.#reviewOf(module, own, order), limits, occasion })
    }
  }

  /** False while the queues may have the limits of a release that has left. Call it whenever the workers change. */
  mayClaim(work: LocalWork): boolean {
    const { url: module, declaration } = work
    const isUnreviewed =
      declaration.limits.length > 0 && this.#reviewed.get(module)?.work.declaration.id !== declaration.id
    const mayClaim = this.#departedRivalsOf(work).length === 0 && !isUnreviewed
    if (!mayClaim) this.#held.add(module)
    return mayClaim
  }

  #departedRivalsOf({ url: module, declaration }: LocalWork): string[] {
    const { member, workers } = this.#parts
    const ownRank = workers.known(member.address)?.code.get(module)?.rank ?? 0
    const live = workers
      .candidatesOf(module)
      .flatMap((each) =>
        each.rank >= ownRank && each.declaration !== declaration.id ? `${each.rank} ${each.declaration}` : [],
      )
    const seen = new Set([...(this.#rivals.get(module) ?? []), ...live])
    this.#rivals.set(module, seen)
    return [...seen].filter((rival) => !live.includes(rival))
  }

  async #reviewAll(): Promise<void> {
    const works = this.#parts.works()
    for (const module of this.#marks.keys()) if (!works.has(module)) await this.#unmark(module)
    for (const byModule of [this.#reviewed, this.#rivals, this.#waitsUntilMs])
      for (const module of byModule.keys()) if (!works.has(module)) byModule.delete(module)
    for (const [module, work] of works) {
      const live = this.#parts.workers.candidatesOf(module)
      const alike = live.filter(({ declaration }) => declaration === work.declaration.id)
      const oldest = oldestAmong(alike.map(({ worker }) => worker))
      const workers = JSON.stringify([
        oldest,
        live.map(({ worker, rank, declaration }) => [worker.address, rank, declaration]),
      ])
      const last = this.#reviewed.get(module)
      const isFirst = last?.work !== work
      const hasDuty = this.#marks.has(module) || oldest === this.#parts.member.address
      const departed = this.#departedRivalsOf(work)
      if (isFirst || departed.length > 0 || (hasDuty && last.workers !== workers))
        await this.#declare(work, isFirst).catch((error: unknown) => this.#unlessTemporary(error))
      this.#reviewed.set(module, { work, workers })
      if (departed.length > 0 && (await this.#waitsForVariants(work))) continue
      this.#waitsUntilMs.delete(module)
      for (const rival of departed) this.#rivals.get(module)?.delete(rival)
      if (this.#held.delete(module)) this.settled.tell()
    }
  }

  /**
   * Whether this worker must still wait for a variant's review. If so, it schedules another check instead of waiting
   * here, since two members may be waiting for each other on different works.
   */
  async #waitsForVariants(work: LocalWork): Promise<boolean> {
    const { clock } = this.#parts.member
    const untilMs = this.#waitsUntilMs.get(work.url) ?? clock.now() + variantWaitMsMax
    if (clock.now() >= untilMs) return false
    const isBehind = await this.#isVariantBehind(work).catch((error: unknown) => this.#unlessTemporary(error))
    if (isBehind !== true) return false
    this.#waitsUntilMs.set(work.url, untilMs)
    clock.after(variantPollMs, () => void this.review(), { background: true })
    return true
  }

  /** Whether another instance of the current release has yet to restore the limits of a queue that this worker takes. */
  async #isVariantBehind(work: LocalWork): Promise<boolean> {
    const { member, workers } = this.#parts
    const { url: module, declaration, queues } = work
    const live = workers.candidatesOf(module)
    const own = live.find(({ worker }) => worker.address === member.address)
    const paths = new Set(own && variantsOf(own, live).flatMap((variant) => declaredQueuesOf(variant) ?? []))
    if (own === undefined || paths.size === 0) return false
    const order = orderWith((await readDeclaration(member.engine, module)).row, declaration)
    if (!isSameRelease(own, currentAmong(live, order) ?? own)) return false
    const review = this.#reviewOf(module, { declaration: declaration.id, rank: own.rank }, order)
    for (const path of paths) if (await work.awaitsReview(path, review, queues)) return true
    return false
  }

  /** A fault that will not pass by itself must not keep the worker from its runs. */
  #unlessTemporary(error: unknown): void {
    if (isCardumenError(error) && (isTemporary(error) || isTemporaryFor('background', error))) throw error
    this.#parts.member.background.report(task, error)
  }

  /** The row is read before the workers, so a newer worker is either seen here, or writes the row later. */
  async #declare(work: LocalWork, isFirst: boolean): Promise<void> {
    const { member, workers } = this.#parts
    const { url: module, declaration } = work
    const stored = await readDeclaration(member.engine, module)
    const [all, versions] = await Promise.all([workers.read(), this.#parts.order.of(module)])
    const live = workers.candidatesOf(module, undefined, all)
    const order = orderWith(stored.row, declaration)
    const current = currentAmong(live, order)
    const own = currentAmong(
      live.filter((each) => each.declaration === declaration.id),
      order,
    )
    if (current === undefined || own === undefined) return await this.#unmark(module)
    const isAgreed = variantsOf(current, live).length === 0
    const separate = separateQueuesOf(module, stored.row?.separateQueues ?? [], live, current).slice(-separateQueuesMax)
    const shared = { order, separateQueues: separate }
    const paths = declaration.limits.map(([path]) => path)
    const former = stored.row?.limited.filter((path) => !paths.includes(path)).slice(-formerQueuesMax) ?? []
    const limited = [...former, ...paths]
    // The row lists the queues that any instance limits, so that a later release without limits takes those back.
    const isUnlisted = (path: string): boolean =>
      stored.row?.limited.includes(path) === false &&
      roleIn(path, own, live, { order, declaration: stored.row.declaration }) !== undefined
    // If another worker is current, it may not have replaced the row yet.
    const row =
      own === current
        ? {
            declaration,
            rank: current.rank,
            limited,
            ...shared,
            newestRank: versions.at(-1)?.rank ?? 0,
            ...handlersOf(declaration, stored.row, versions, member.clock.wallMs()),
          }
        : stored.row && { ...stored.row, ...shared, limited: [...stored.row.limited, ...paths.filter(isUnlisted)] }
    if (own !== current) await this.#unmark(module)
    // A new variant always writes the row. Another worker may not have seen it yet, and be about to write the key
    // `agreed`. This write makes that commit fail.
    const then = row === undefined ? [] : writesOf(module, stored, row, isFirst && !isAgreed)
    if (own === current) then.push(...this.#marking(module, declaration, stored, live, isAgreed))
    const { agreed } = declarationKeysOf(module, row?.declaration.id)
    if (!isAgreed && (then.length > 0 || stored.entries.has(agreed))) then.push({ kind: 'delete', key: agreed })
    const isStored =
      then.length === 0 || (await member.engine.transact({ conditions: [stored.unchanged], then })).succeeded
    if (!isStored) return await this.#declare(work, isFirst)
    const known = { order, declaration: row?.declaration }
    const inOthers = own === current ? 'restrains' : undefined
    const roles = limited.map(
      (path) => [path, namesQueue(declaration, path) ? roleIn(path, own, live, known) : inOthers] as const,
    )
    await this.#setLimits(work, declaration, own.rank, order, roles, row?.declaration.id)
  }

  /**
   * Applies the declaration's limits. Those writes are unconditional, so they may overwrite the limits of a newer
   * declaration that was stored meanwhile. In that case, the newer limits are applied again afterwards.
   * @param storedId - the declaration that was stored when the roles were chosen.
   */
  async #setLimits(
    work: LocalWork,
    declaration: Declaration,
    rank: number,
    order: readonly string[],
    roles: readonly (readonly [path: string, role: Role | undefined])[],
    storedId: string | undefined,
  ): Promise<void> {
    const review = this.#reviewOf(work.url, { declaration: declaration.id, rank }, order)
    const declared = new Map(declaration.limits)
    let isChanged = false
    for (const [path, occasion] of roles)
      if (
        occasion !== undefined &&
        (await work.reviewLimits(path, { ...review, occasion, limits: declared.get(path) }))
      )
        isChanged = true
    if (!isChanged) return
    const { row } = await readDeclaration(this.#parts.member.engine, work.url)
    if (row === undefined || row.declaration.id === storedId) return
    const used = row.limited.filter((path) => namesQueue(row.declaration, path))
    const governed = used.map((path) => [path, 'governs'] as const)
    await this.#setLimits(work, row.declaration, row.rank, row.order, governed, row.declaration.id)
  }

  #reviewOf(module: string, own: RankedDeclaration, order: readonly string[]): Reviewer {
    const { workers } = this.#parts
    const standingOf: LimitsReview['standingOf'] = async (other) => {
      if (other.declaration === own.declaration || !outranks(other, own, order)) return 'not newer'
      const live = workers.candidatesOf(module, undefined, await workers.read())
      return live.some((each) => each.declaration === other.declaration && outranks(each, own, order))
        ? 'newer'
        : 'withdrawn'
    }
    return { module, declaration: own.declaration, rank: own.rank, standingOf }
  }

  /** Marks the declaration as served, unless a worker that still serves it has done so. That worker also marks the agreement. */
  #marking(
    module: string,
    { id }: Declaration,
    { entries }: StoredDeclaration,
    live: readonly LiveCandidate[],
    isAgreed: boolean,
  ): Operation[] {
    const { address, ownership } = this.#parts.member
    const { served, agreed } = declarationKeysOf(module, id)
    const value = entries.get(served)?.value
    const holder = live.find(
      ({ worker, declaration }) => value && declaration === id && equalBytes(toUtf8(worker.address), value),
    )
    if (holder !== undefined && holder.worker.address !== address) return []
    this.#marks.set(module, id)
    return (isAgreed ? [served, agreed] : [served])
      .filter((key) => holder === undefined || !entries.has(key))
      .map((key) => ({ kind: 'put', key, value: toUtf8(address), lease: ownership.leaseId }))
  }

  async #unmark(module: string): Promise<void> {
    const { engine, address } = this.#parts.member
    const id = this.#marks.get(module)
    if (id === undefined) return
    const { served, agreed } = declarationKeysOf(module, id)
    for (const key of [agreed, served])
      await engine.transact({
        conditions: [{ kind: 'value', key, equals: toUtf8(address) }],
        then: [{ kind: 'delete', key }],
      })
    this.#marks.delete(module)
  }
}

type Role = Extract<LimitsReview['occasion'], 'governs' | 'restrains'>

/**
 * What a declaration may do with the limits of a queue that it uses. Undefined if a newer live one may use it too.
 * @param declaration - the stored one. It says which queues a worker uses whose row does not.
 */
function roleIn(
  path: string,
  own: LiveCode,
  live: readonly LiveCode[],
  { order, declaration }: { readonly order: readonly string[]; readonly declaration: Declaration | undefined },
): Role | undefined {
  const newer = live.filter((each) => each.declaration !== own.declaration && outranks(each, own, order))
  const mayUse = (code: LiveCode): boolean =>
    declaration !== undefined && code.declaration === declaration.id
      ? namesQueue(declaration, path)
      : declaredQueuesOf(code)?.includes(path) !== false
  if (newer.some(mayUse)) return undefined
  const current = currentAmong(live, order) ?? own
  return current.declaration === own.declaration || isSameRelease(own, current) ? 'governs' : 'restrains'
}

function outranks(left: Pick<LiveCode, 'rank' | 'declaration'>, right: typeof left, order: readonly string[]): boolean {
  return currentAmong([left, right], order) === left
}

function namesQueue({ functions, limits }: Declaration, path: string): boolean {
  return functions.some(([, { queue }]) => queue === path) || limits.some(([limited]) => limited === path)
}

function orderWith(row: DeclarationRow | undefined, { id }: Declaration): readonly string[] {
  const known = row?.order ?? []
  return known.includes(id) ? known : [...known.slice(1 - idsKeptMax), id]
}

/** Stores the row, and deletes the keys that starts under the earlier declaration require. */
function writesOf(module: string, stored: StoredDeclaration, row: DeclarationRow, isForced: boolean): Operation[] {
  const keys = declarationKeysOf(module, row.declaration.id)
  const value = encodeRow(row)
  if (!isForced && stored.row !== undefined && equalBytes(encodeRow(stored.row), value)) return []
  // These may have been added since the keys were read.
  const { is, served, agreed } = declarationKeysOf(module, stored.row?.declaration.id)
  const outdated = [...new Set([...stored.entries.keys(), is, served, agreed])].filter(
    (key) => !Object.values(keys).includes(key),
  )
  return [
    { kind: 'put', key: keys.row, value },
    { kind: 'put', key: keys.is, value: new Uint8Array(0) },
    ...outdated.map((key): Operation => ({ kind: 'delete', key })),
  ]
}
