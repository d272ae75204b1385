/**
 * Cancels and deletes the runs of an erasure, in rounds until none is left or none ends any more. It holds a page at a time.
 *
 * Some of its runs lack the tag: the children in older rows, and the runs that have yet to get their declared tags. No index
 * has those, so a search reads all runs that have started or ended since the oldest run of that kind.
 *
 *     durable/erasure/searched    the time before which the last search has met no such run, whatever its tags
 */
import { recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { decode } from '../../../base/codec/codec.ts'
import { attempt } from '../../../base/thrown.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { endingsKeptMs, type RunEntry, type RunState } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { type ContentReference, labelOf } from '../../../core/contents/interface.ts'
import type { Leftover } from '../../run-types.ts'
import { CancelRequests } from '../control/cancel-and-retry.ts'
import { Deletion } from '../control/deletion.ts'
import { liveStates } from '../read/run-filter.ts'
import { allTagsOf, inheritedTagsMax, inheritsTag, ownTagsOf } from '../state/inherited-tags.ts'
import { firstKeyOf, parentsOf } from '../state/moved-runs.ts'
import { allAncestorsOf, digestOfRun, hasAllAncestorTags } from '../state/run-ancestors.ts'
import { isCancelAsked, readableJournal, readPart, sealPart } from '../state/run-parts.ts'
import {
  foundPages,
  hasEnded,
  isUntouched,
  queueOf,
  readableRunOf,
  readableRunsAt,
  readableRunsOf,
  runIdOf,
  type RunRow,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { sealedChainsPrefix, sealOf, sealOfChains } from '../state/seals.ts'
import { callsOf, stillAwaitedAmong } from '../state/shared-calls.ts'
import { notesPrefix, type Group, ownerOfRun } from './erasure-notes.ts'
import type { ErasureScope } from './erasure-scope.ts'

const searchedKey = `${notesPrefix}searched`
/** A run is committed some time after the time that it has, and clocks differ. */
const searchOverlapMs = 3_600_000
/** Further runs without the tag wait for the next search. */
const untaggedMax = 50_000
const runsPerPage = 128
const pauseMsMin = 25
const pauseMsMax = 1_000

const messages = {
  'not-ended': 'It is cancelled, but has not ended. Let a worker finish its cleanup, or erase with force.',
  shared: 'It is a shared child, which other runs may need. Let it end, or cancel it by its key.',
  unreadable: 'Its row cannot be read. "cardumen work damaged" says what to do.',
  changed: 'It was started or changed during the erasure. Stop what starts such runs.',
  copy: 'It lacks the tag, and has recorded the arguments or the result of a child that had it. Delete it by its key.',
} as const satisfies Partial<Record<Leftover['kind'], string>>

export interface RunErasureOptions {
  readonly force: boolean
  readonly timeoutMs: number
  onProgress(this: void, unfinished: number): void
}

export class ErasedRuns {
  readonly #scope: ErasureScope
  readonly #engine: Engine
  readonly #options: RunErasureOptions
  /** The ids of the runs without the tag, by their keys. A row that cannot be read has none. */
  readonly #untagged = new Map<string, string | undefined>()
  /** The digests of the live shared runs. Their descendants stay with them. */
  readonly #spared = new Set<string>()
  #unfinished = 0

  constructor(scope: ErasureScope, options: RunErasureOptions) {
    this.#scope = scope
    this.#engine = scope.parts.member.engine
    this.#options = options
  }

  async erase(guard: WriteGuard): Promise<void> {
    do await this.#untilSettled(guard)
    while (await this.#searchUntagged(guard))
    await this.#engine.delete(this.#chainsKey)
  }

  /** Names the runs that still exist. */
  async nameLeft(guard: WriteGuard): Promise<void> {
    const leave = (kind: keyof typeof messages, name: string): void =>
      this.#scope.leave({ kind, name, message: messages[kind] })
    let hasCause = false
    const ended: string[] = []
    for await (const page of this.#pages(guard)) {
      const runs = readableRunsOf(page)
      const shared = await this.#sharedAmong(runs)
      const readable = new Map(runs.map((run) => [run.key, run]))
      for (const { key } of page) {
        const run = readable.get(key)
        if (run === undefined) leave('unreadable', key)
        else if (shared.has(run)) leave('shared', key)
        else if (this.#isBelowSpared(run)) continue
        else if (!hasEnded(run.row.state)) leave(this.#unfinished > 0 ? 'not-ended' : 'changed', key)
        else {
          if (ended.length < runsPerPage) ended.push(key)
          continue
        }
        hasCause = true
      }
    }
    // Otherwise they only wait for a parent or a child that is named.
    if (!hasCause) for (const key of ended) leave('changed', key)
    for await (const key of this.#scope.notes.copies()) {
      this.#scope.onPiece(guard)
      leave('copy', key)
    }
  }

  /** Whether the run has the tag, or is known to deserve it. */
  has({ key, row }: StoredRun): boolean {
    if (allTagsOf(row).includes(this.#scope.tag)) return true
    return this.#untagged.has(key) && (this.#untagged.get(key) ?? runIdOf(row)) === runIdOf(row)
  }

  get #chainsKey(): string {
    return sealedChainsPrefix + labelOf(this.#scope.tag)
  }

  async #untilSettled(guard: WriteGuard): Promise<void> {
    const { clock } = this.#scope.parts.member
    let least = { count: Infinity, atMs: 0 }
    for (let pauseMs = pauseMsMin; ;) {
      const deletedBefore = this.#scope.runCount
      const untaggedBefore = this.#untagged.size
      await this.#cancelAll(guard)
      let found = 0
      for await (const page of this.#pages(guard)) {
        found += page.length
        await this.#delete(readableRunsOf(page), guard)
        this.#options.onProgress(Math.max(0, this.#unfinished - (this.#scope.runCount - deletedBefore)))
      }
      const isStill = this.#scope.runCount === deletedBefore && this.#untagged.size === untaggedBefore
      if (isStill && this.#unfinished === 0) return
      const count = found + this.#unfinished
      if (count < least.count || this.#untagged.size > untaggedBefore) least = { count, atMs: clock.now() }
      else if (clock.now() - least.atMs >= this.#options.timeoutMs) return
      pauseMs = isStill ? Math.min(pauseMsMax, 2 * pauseMs) : pauseMsMin
      if (isStill) await sleep(clock, pauseMs, guard.signal)
    }
  }

  async *#pages(guard: WriteGuard, states?: readonly RunState[]): AsyncGenerator<readonly RunEntry[]> {
    const { tag } = this.#scope
    for await (const page of foundPages(this.#engine.runs, { tag, states })) {
      this.#scope.onPiece(guard)
      yield page
    }
    for (const keys of chunksOf([...this.#untagged.keys()], runsPerPage)) {
      this.#scope.onPiece(guard)
      const entries = (await this.#engine.runs.read(keys)).filter((entry) => {
        const run = readableRunOf(entry)
        return entry.facts.tags?.includes(tag) !== true && (run === undefined || this.has(run))
      })
      const found = new Set(entries.map(({ key }) => key))
      for (const key of keys) if (!found.has(key)) this.#untagged.delete(key)
      yield entries.filter(({ facts }) => states?.includes(facts.state) ?? true)
    }
  }

  /** The runs without a parent come first, since they decide which of the others are spared. */
  async #cancelAll(guard: WriteGuard): Promise<void> {
    let unfinished = 0
    let hasChildren = false
    this.#spared.clear()
    for await (const page of this.#pages(guard, liveStates)) {
      const runs = readableRunsOf(page)
      const independent = runs.filter(({ row }) => row.parent === undefined)
      const shared = await this.#sharedAmong(independent)
      for (const run of shared) this.#spared.add(digestOfRun(run))
      hasChildren ||= independent.length < runs.length
      unfinished += independent.length - shared.size
      await this.#cancel(
        independent.filter((run) => !shared.has(run)),
        guard,
      )
      this.#options.onProgress(Math.max(unfinished, this.#unfinished))
    }
    for await (const page of hasChildren ? this.#pages(guard, liveStates) : []) {
      const children = readableRunsOf(page).filter((run) => run.row.parent !== undefined && !this.#isBelowSpared(run))
      const parents = await parentsOf(this.#engine, children)
      // A live parent cancels the children that it awaits. Only its code knows which of them belong to a cleanup.
      const isLeftToParent = (child: StoredRun): boolean => {
        const parent = child.row.parent?.awaits === true ? parents.get(child) : undefined
        return parent !== undefined && !hasEnded(parent.row.state) && this.has(parent)
      }
      unfinished += children.length
      await this.#seal(children.filter(isLeftToParent), guard)
      await this.#cancel(
        children.filter((child) => !isLeftToParent(child)),
        guard,
      )
      this.#options.onProgress(Math.max(unfinished, this.#unfinished))
    }
    this.#unfinished = unfinished
  }

  async #cancel(runs: readonly StoredRun[], guard: WriteGuard): Promise<void> {
    const { force } = this.#options
    const requests = new CancelRequests(this.#scope.parts, force, guard)
    await this.#seal(runs, guard)
    const cancel = async ({ key, row }: StoredRun): Promise<void> => {
      // Another request would wake a cleanup that waits.
      if (!force && row.state.kind !== 'stopped' && (await isCancelAsked(this.#engine, key))) return
      await requests.store(key, runIdOf(row)).catch(recoverWith(false, 'run-unknown')).catch(unlessUnreadable)
    }
    await Promise.all(runs.map(cancel))
  }

  /** Keeps the runs from starting children that live on (`../state/seals.ts`). */
  async #seal(runs: readonly StoredRun[], guard: WriteGuard): Promise<void> {
    const atMs = this.#scope.parts.member.clock.wallMs()
    const seal = async ({ key, row }: StoredRun): Promise<void> => {
      const mayStartChildren = row.state.kind === 'running' || !isUntouched(row)
      if (mayStartChildren && (await readPart(this.#engine, key, sealPart)) === undefined)
        await guard.transact(sealOf(key, runIdOf(row), atMs))
    }
    await Promise.all(runs.map(seal))
    const ancestors = runs.flatMap(({ row: { lineage } }) => (lineage?.isCut === true ? (lineage.tags ?? []) : []))
    const digests = new Set(ancestors.flatMap(([tag, digest]) => (tag === this.#scope.tag ? digest : [])))
    if (digests.size > 0)
      await guard.transact({ then: await sealOfChains(this.#engine, this.#chainsKey, [...digests], atMs) })
  }

  /** The runs that a step has started as shared children and that have not ended, and those that a run without the tag awaits. */
  async #sharedAmong(runs: readonly StoredRun[]): Promise<ReadonlySet<StoredRun>> {
    const shared = new Set(runs.filter(({ row }) => row.isShared === true && !hasEnded(row.state)))
    const awaited = [...(await stillAwaitedAmong(this.#engine, runs))]
    const calls = await callsOf(
      this.#engine,
      awaited.map(({ key }) => key),
    )
    for (const run of awaited) {
      const keys = new Set((calls.get(run.key) ?? []).map(({ parent }) => parent.key))
      for (const some of chunksOf([...keys], runsPerPage)) {
        const parents = await readableRunsAt(this.#engine, some)
        if (parents.some((parent) => !this.has(parent) || this.#isSpared(parent))) shared.add(run)
      }
    }
    return shared
  }

  #isSpared(run: StoredRun): boolean {
    return (run.row.isShared === true && !hasEnded(run.row.state)) || this.#isBelowSpared(run)
  }

  #isBelowSpared({ row }: StoredRun): boolean {
    return this.#spared.size > 0 && allAncestorsOf(row).some((digest) => this.#spared.has(digest))
  }

  async #delete(runs: readonly StoredRun[], guard: WriteGuard): Promise<void> {
    const scope = this.#scope
    const ended = runs.filter((run) => hasEnded(run.row.state) && !this.#isBelowSpared(run))
    const [shared, parents] = await Promise.all([this.#sharedAmong(ended), parentsOf(this.#engine, ended)])
    // A parent that cleans up may need its children, and one that has ended takes them along.
    const isBelowOwn = (run: StoredRun): boolean => {
      const parent = parents.get(run)
      return parent !== undefined && this.has(parent)
    }
    const deletion = new Deletion(this.#engine, {
      isStopped: () => guard.isGivenUp,
      erasure: {
        isOthers: (child) => !this.has(child) && hasOtherTags(child.row),
        onUntagged: (key, run) => this.#addUntagged(key, run),
        beforeRemoval: (removed, values) => this.#beforeRemoval(removed, values, guard),
      },
    })
    try {
      const chosen = ended.filter((run) => !shared.has(run) && !isBelowOwn(run))
      await deletion.deleteTagged(chosen, scope.tag, (run) => this.has(run))
    } finally {
      const { deleted, kept, waived = [] } = deletion.result
      scope.runCount += deleted
      scope.addWaived(waived)
      const others = kept.flatMap(({ key, reason }) => (reason === 'shared' ? key : []))
      for (const run of await readableRunsAt(this.#engine, others)) if (!this.has(run)) scope.addShared(run.key)
    }
  }

  async #beforeRemoval(
    runs: readonly StoredRun[],
    values: readonly ContentReference[],
    guard: WriteGuard,
  ): Promise<void> {
    const { notes, tag, parts } = this.#scope
    this.#scope.onPiece(guard)
    const groups = new Map<string, Group>()
    for (const { job, formerJob } of runs.map(({ row }) => row)) {
      const { queue = '', group = '' } = job ?? formerJob ?? {}
      if (group !== '') groups.set(JSON.stringify([queue, group]), [queue, group])
    }
    const owners = new Set(runs.flatMap((run) => [run.key, firstKeyOf(run)]))
    const sinceMs = parts.member.clock.wallMs() - 2 * endingsKeptMs
    const recent = runs.filter(
      ({ row }) => queueOf(row) !== undefined && hasEnded(row.state) && row.state.atMs > sinceMs,
    )
    await Promise.all([
      notes.addGone([...owners].map(ownerOfRun), [...groups.values()]),
      notes.addValues(values.map(({ digest }) => digest)),
      this.#noteCopies(runs.filter(({ row }) => !inheritsTag(row, tag))),
      ...Array.from(
        Map.groupBy(recent, ({ row }) => queueOf(row) as string),
        ([queue, jobs]) =>
          this.#engine.runs.changeQueue(queue, { kind: 'forget-runs', keys: jobs.map(({ key }) => key), groups: [] }),
      ),
    ])
  }

  async #noteCopies(runs: readonly StoredRun[]): Promise<void> {
    const foreign = [...(await parentsOf(this.#engine, runs))].filter(([, parent]) => !this.has(parent))
    for (const family of Map.groupBy(foreign, ([, { key }]) => key).values()) {
      const [[, parent]] = family as [[StoredRun, StoredRun]]
      const keys = new Set(family.map(([child]) => firstKeyOf(child)))
      // `step.continueAs` has emptied the journal that had the earlier children.
      const hasRecord =
        parent.row.continuation === undefined ||
        (await readableJournal(this.#engine, parent)).some((entry) => entry.kind === 'child' && keys.has(entry.key))
      if (hasRecord) await this.#scope.notes.addCopy(parent)
    }
  }

  /** Returns whether the run is new to the erasure. */
  #addUntagged(key: string, run: StoredRun | undefined): boolean {
    if (this.#untagged.has(key) || this.#untagged.size >= untaggedMax) return false
    this.#untagged.set(key, run && runIdOf(run.row))
    return true
  }

  /** Resolves to whether it has found a further run. */
  async #searchUntagged(guard: WriteGuard): Promise<boolean> {
    const { tag, parts } = this.#scope
    const stored = await this.#engine.get(searchedKey)
    const { sinceMs } = (stored && attempt(() => decodeRow(stored) as { readonly sinceMs?: number })) ?? {}
    let nextMs = parts.member.clock.wallMs() - searchOverlapMs
    let hasFound = false
    const selector = { sinceMs: sinceMs === undefined ? undefined : Math.min(sinceMs, nextMs) }
    for await (const page of foundPages(this.#engine.runs, selector, { by: 'atMs', runsMax: runsPerPage })) {
      this.#scope.onPiece(guard)
      for (const run of readableRunsOf(page)) {
        const { key, row } = run
        if (row.given === undefined && allTagsOf(row).length === (row.tags?.length ?? 0)) continue
        nextMs = Math.min(nextMs, row.startedAtMs)
        if (row.tags?.includes(tag) === true) continue
        if (this.has(run) || (await this.#declaredTagsOf(row)).includes(tag))
          hasFound = this.#addUntagged(key, run) || hasFound
      }
    }
    await this.#engine.put(searchedKey, encodeRow({ sinceMs: nextMs }))
    return hasFound
  }

  async #declaredTagsOf(row: RunRow): Promise<readonly string[]> {
    const { module, functionName, given, input } = row
    if (given === undefined) return []
    const args = async (): Promise<unknown> => {
      const bytes = await this.#scope.parts.contents.load(input).catch(recoverWith(undefined, 'content-missing'))
      return bytes && attempt(() => decode(bytes))
    }
    const tags = given.includes('tags') ? (ownTagsOf(row) ?? []) : undefined
    return (await this.#scope.declaredFor({ module, functionName, tags, args })).tags
  }
}

/** Whether the child knows all tags of its ancestors, and they had some. */
function hasOtherTags(row: RunRow): boolean {
  const { inheritedTagCount } = row
  return inheritedTagCount === undefined ? hasAllAncestorTags(row) : inheritedTagCount < inheritedTagsMax
}
