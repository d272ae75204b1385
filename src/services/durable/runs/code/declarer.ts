/**
 * Keeps the stored declarations (`declarations.ts`) of this member's works, and the limits of their queues, in line with
 * the current release.
 *
 * A worker reviews a declaration when it begins to serve. When the work's workers change, the holder of the key `served` and
 * the oldest worker of each declaration review it too. So a release takes over again when a newer one is withdrawn.
 */
import { equalBytes } from '../../../../base/bytes.ts'
import { coalesced } from '../../../../base/coalesced.ts'
import type { Signal } from '../../../../base/signal.ts'
import { toUtf8 } from '../../../../base/text.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Operation } from '../../../../platform/engine.ts'
import type { Retry } from '../../../../store/retry.ts'
import { encodeRow } from '../../../../store/rows.ts'
import type { LocalWork } from './code.ts'
import {
  currentAmong,
  type Declaration,
  declarationKeysOf,
  type DeclarationRow,
  handlersOf,
  type LimitsReview,
  readDeclaration,
  type StoredDeclaration,
} from './declarations.ts'
import { oldestAmong } from './duties.ts'
import type { ReleaseOrder } from './release-order.ts'
import type { KnownWorkers, LiveCandidate } from './workers.ts'

const idsKeptMax = 64
const formerQueuesMax = 64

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
  readonly #parts: Parts
  /** By module, the work and the workers of the last review. */
  readonly #reviewed = new Map<string, { readonly work: LocalWork; readonly workers: string }>()
  /** By module, the key `served` that may be under this member's lease. */
  readonly #marks = new Map<string, string>()

  /** A spurious call costs no request. */
  readonly review: () => Promise<unknown> = coalesced(
    () => (this.#parts.closed.aborted ? undefined : this.#parts.retry(() => this.#reviewAll())),
    (error) => this.#parts.member.background.report('store the declarations of its works', error),
  )

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Call this before the work is offered, so that it claims no job beyond its limits. */
  async beforeServing(work: LocalWork): Promise<void> {
    const { member, workers, order: versions } = this.#parts
    const { url: module, declaration } = work
    if (declaration.limits.length === 0) return
    const own = { declaration: declaration.id, rank: await versions.add(module, work.version, work.release) }
    const { row } = await readDeclaration(member.engine, module)
    const others = (await workers.read()).filter(({ address }) => address !== member.address)
    const current = currentAmong([...workers.candidatesOf(module, undefined, others), own], orderWith(row, declaration))
    const occasion = current?.declaration === declaration.id ? 'current-serves' : 'older-serves'
    for (const [path, limits] of declaration.limits) {
      // An older version, which may have other functions, limits only queues that the current one has nothing to do with.
      const isOfCurrent = row !== undefined && (row.limited.includes(path) || usesQueue(row.declaration, path))
      if (occasion === 'older-serves' && isOfCurrent) continue
      await work.reviewLimits(path, { module, ...own, limits, occasion, withdraws: () => false })
    }
  }

  async #reviewAll(): Promise<void> {
    const works = this.#parts.works()
    for (const module of this.#marks.keys()) if (!works.has(module)) await this.#unmark(module)
    for (const module of this.#reviewed.keys()) if (!works.has(module)) this.#reviewed.delete(module)
    for (const [module, work] of works) {
      const live = this.#parts.workers.candidatesOf(module)
      const alike = live.filter(({ declaration }) => declaration === work.declaration.id)
      const oldest = oldestAmong(alike.map(({ worker }) => worker))
      const workers = JSON.stringify([
        oldest,
        live.map(({ worker, rank, declaration }) => [worker.address, rank, declaration]),
      ])
      const last = this.#reviewed.get(module)
      const hasDuty = this.#marks.has(module) || oldest === this.#parts.member.address
      if (last?.work !== work || (hasDuty && last.workers !== workers)) await this.#declare(work)
      this.#reviewed.set(module, { work, workers })
    }
  }

  /** The row is read before the workers, so a newer worker is either seen here, or writes the row later. */
  async #declare(work: LocalWork): Promise<void> {
    const { member, workers } = this.#parts
    const { url: module, declaration } = work
    const stored = await readDeclaration(member.engine, module)
    const [all, versions] = await Promise.all([workers.read(), this.#parts.order.of(module)])
    const live = workers.candidatesOf(module, undefined, all)
    const order = orderWith(stored.row, declaration)
    const current = currentAmong(live, order)
    const commit = async (then: readonly Operation[]): Promise<boolean> =>
      then.length === 0 || (await member.engine.transact({ conditions: [stored.unchanged], then })).succeeded
    if (current?.declaration !== declaration.id) {
      // The newer worker may not have replaced the row yet.
      await this.#unmark(module)
      if (stored.row !== undefined && !(await commit(writesOf(module, stored, { ...stored.row, order }))))
        await this.#declare(work)
      return
    }
    const paths = declaration.limits.map(([path]) => path)
    const former = stored.row?.limited.filter((path) => !paths.includes(path)).slice(-formerQueuesMax) ?? []
    const row = {
      declaration,
      rank: current.rank,
      limited: [...former, ...paths],
      order,
      newestRank: versions.at(-1)?.rank ?? 0,
      ...handlersOf(declaration, stored.row, versions, member.clock.wallMs()),
    }
    const isStored = await commit([
      ...writesOf(module, stored, row),
      ...this.#marking(module, declaration, stored, live),
    ])
    await (isStored ? this.#setLimits(work, row) : this.#declare(work))
  }

  /** A change of limits has no condition. So one that comes after a newer declaration is followed by the limits of that. */
  async #setLimits(work: LocalWork, { declaration, rank, limited, order }: DeclarationRow): Promise<void> {
    const own = { module: work.url, declaration: declaration.id, rank, occasion: 'workers-change' } as const
    const declared = new Map(declaration.limits)
    let isChanged = false
    for (const path of limited) {
      // A queue that a newer release no longer uses keeps its limits, for the jobs that are left in it.
      const withdraws: LimitsReview['withdraws'] = (other) =>
        usesQueue(declaration, path) || currentAmong([other, own], order) === other
      if (await work.reviewLimits(path, { ...own, limits: declared.get(path), withdraws })) isChanged = true
    }
    if (!isChanged) return
    const { row } = await readDeclaration(this.#parts.member.engine, work.url)
    if (row !== undefined && row.declaration.id !== declaration.id) await this.#setLimits(work, row)
  }

  /** Marks the declaration as served, unless a worker that still serves it has done so. */
  #marking(
    module: string,
    { id }: Declaration,
    { entries }: StoredDeclaration,
    live: readonly LiveCandidate[],
  ): Operation[] {
    const { address, ownership } = this.#parts.member
    const key = declarationKeysOf(module, id).served
    const holder = entries.get(key)?.value
    const isHolder = ({ worker, declaration }: LiveCandidate): boolean =>
      holder !== undefined && declaration === id && equalBytes(toUtf8(worker.address), holder)
    if (live.some(isHolder)) return []
    this.#marks.set(module, key)
    return [{ kind: 'put', key, value: toUtf8(address), lease: ownership.leaseId }]
  }

  async #unmark(module: string): Promise<void> {
    const { engine, address } = this.#parts.member
    const key = this.#marks.get(module)
    if (key === undefined) return
    await engine.transact({
      conditions: [{ kind: 'value', key, equals: toUtf8(address) }],
      then: [{ kind: 'delete', key }],
    })
    this.#marks.delete(module)
  }
}

function usesQueue({ functions }: Declaration, path: string): boolean {
  return functions.some(([, { queue }]) => queue === path)
}

function orderWith(row: DeclarationRow | undefined, { id }: Declaration): readonly string[] {
  const known = row?.order ?? []
  return known.includes(id) ? known : [...known.slice(1 - idsKeptMax), id]
}

/** Stores the row, and deletes the keys that starts under the earlier declaration require. */
function writesOf(module: string, stored: StoredDeclaration, row: DeclarationRow): Operation[] {
  const keys = declarationKeysOf(module, row.declaration.id)
  const value = encodeRow(row)
  if (stored.row !== undefined && equalBytes(encodeRow(stored.row), value)) return []
  // These two may have been added since the keys were read.
  const { is, served } = declarationKeysOf(module, stored.row?.declaration.id)
  const outdated = [...new Set([...stored.entries.keys(), is, served])].filter(
    (key) => !Object.values(keys).includes(key),
  )
  return [
    { kind: 'put', key: keys.row, value },
    { kind: 'put', key: keys.is, value: new Uint8Array(0) },
    ...outdated.map((key): Operation => ({ kind: 'delete', key })),
  ]
}
