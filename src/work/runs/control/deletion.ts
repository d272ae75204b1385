/**
 * Deletes ended runs with their descendants, for `runs.delete`, a purge and an erasure. It needs only the engine.
 *
 * Children are deleted before their parent, so that repeating an interrupted deletion finds the remaining runs. For the
 * same reason, a deletion by tag keeps a run while a descendant without that tag must stay.
 */
import { isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { redacted } from '../../../base/safe-text.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import { type Engine, operationsPerTransactionMax, type Transaction } from '../../../platform/engine.ts'
import { keyOfText } from '../../model/run-keys.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { request, type WriteGuard } from '../../../core/store/engine-request.ts'
import { type ContentReference, eraseValues, referenceKey } from '../../../core/contents/interface.ts'
import { outcomeKeyOf } from '../../journal/entries.ts'
import { descendantPrefixesOf, prefixBelow } from '../../replay/step-requests.ts'
import type { KeptRun, OwedUndo, RunDeletion, RunDeletionOptions, RunFilter } from '../../run-types.ts'
import { isInRange, pagesOfRuns } from '../read/run-pages.ts'
import { type Criteria, criteriaOf, matches, needsJournal, readVerdict } from '../read/run-filter.ts'
import { withStoredKey } from '../read/stored-keys.ts'
import { noChange, type RunChange, together } from '../state/run-transactions.ts'
import { notedForks } from '../state/fork-notes.ts'
import { mayDescendFrom } from '../state/run-ancestors.ts'
import { firstKeyOf, isChildOf, movedParentOf, movedPrefixOf, runsMovedFrom } from '../state/moved-runs.ts'
import { holderKeyOf, inboxPrefix, readableJournal, readInbox } from '../state/run-parts.ts'
import { leftToParents } from './left-to-parents.ts'
import { freeLeftParts } from '../end/retention.ts'
import {
  existingRow,
  firstGenerationOf,
  generationOf,
  hasEnded,
  type InboxItem,
  isUnreadable,
  isUntouched,
  readableRunOf,
  readableRunsAt,
  readRun,
  replacedKeyOf,
  runIdOf,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { keyOfMovedJournal } from '../undos/move-aside.ts'
import { eraseRuns, removeAwaitedRun, removeRun } from '../state/run-removal.ts'
import { sharedCallKeyOf, stillAwaitedAmong } from '../state/shared-calls.ts'

const attemptsMax = 4
const childrenAtOnce = 128

type RunTest = (run: StoredRun) => boolean

export interface DeletionRules {
  /** Returns false for an ended run that must be kept. */
  readonly mayDelete?: (run: StoredRun, isChild: boolean) => boolean
  /** If set, runs that owe undos are deleted too. The commit that removes one enters it in the audit. */
  readonly waivedBy?: Pick<Participant, 'audit' | 'address'> | undefined
  /** Ends the deletion between two groups of runs. */
  readonly isStopped?: () => boolean
  /** If set, nothing is deleted, and this is called for each run instead. It may be called twice for one run. */
  readonly onWouldDelete?: (key: string) => void
  /** Called for each descendant that is, or would be, deleted although it was not awaited or has a chosen key. */
  readonly onIndependentChild?: (key: string) => void
  /** If set, forks and runs that owe undos are deleted too, and the audit gets no key. */
  readonly erasure?: ErasureRules
}

export interface ErasureRules {
  /** Whether a child that is found under the key of a run is from an earlier run with that key, and with other tags. */
  isOthers(child: StoredRun): boolean
  /** Gets each descendant or fork that stays although it lacks the tag. Without a run, its row cannot be read. */
  onUntagged(key: string, run?: StoredRun): void
  beforeRemoval(runs: readonly StoredRun[], largeValues: readonly ContentReference[]): Promise<void>
}

export class Deletion {
  readonly #engine: Engine
  readonly #rules: DeletionRules
  readonly #kept = new Map<string, KeptRun['reason']>()
  readonly #waived = new Map<string, readonly OwedUndo[]>()
  /** The runs without which a repeated deletion would miss a descendant. */
  readonly #needed = new Set<string>()
  #tag: string | undefined
  #deleted = 0

  constructor(engine: Engine, rules: DeletionRules = {}) {
    this.#engine = engine
    this.#rules = rules
  }

  get result(): RunDeletion {
    const kept = Array.from(this.#kept, ([key, reason]) => ({ key, reason }))
    const waived = Array.from(this.#waived, ([key, undos]) => ({ key, undos }))
    return { deleted: this.#deleted, kept, ...(waived.length > 0 && { waived }) }
  }

  /** Deletes the run with this key, and those that have moved aside from it. */
  async deleteKey(key: string): Promise<void> {
    const partner = await this.#partnerOf(key)
    if (partner !== undefined) await this.deleteRun(partner)
    await this.deleteRun(key)
    for await (const moved of runsMovedFrom(this.#engine, key)) {
      if (this.#isStopped()) return
      await this.#delete(moved, () => true, [])
      await this.#freeLeftParts()
    }
  }

  /** A run that took its key late (`../execute/late-key.ts`) has a row under each key, and either names both. */
  async #partnerOf(key: string): Promise<string | undefined> {
    const [run] = await this.#read([key])
    if (run === undefined || !hasEnded(run.row.state)) return undefined
    const [successor] = await this.#successorsOf([run])
    if (successor !== undefined || run.row.startId === undefined) return successor?.key
    const [former] = await readableRunsAt(this.#engine, [run.row.startId])
    return former !== undefined && isContinuedAs(former, run) ? former.key : undefined
  }

  async #successorsOf(runs: readonly StoredRun[]): Promise<StoredRun[]> {
    const keys = new Set(runs.flatMap(({ row: { state } }) => ('successor' in state ? state.successor.key : [])))
    return (await this.#read([...keys])).filter((later) => runs.some((run) => isContinuedAs(run, later)))
  }

  async deleteRun(key: string): Promise<void> {
    try {
      const run = await withStoredKey(key, (stored) => existingRow(this.#engine, stored))
      await this.#delete([run], () => true, [])
    } catch (error) {
      if (isUnreadable(error)) this.#kept.set(key, 'unreadable')
      else if (!isCardumenError(error, 'run-unknown')) throw error
      // The values of a run that has expired may still be in their grace.
      else if (this.#rules.onWouldDelete === undefined)
        await eraseValues(this.#engine, [rowNameOf(key)], async () => {})
    }
    await this.#freeLeftParts()
  }

  async deleteMatching(filter: RunFilter): Promise<void> {
    const criteria = await criteriaOf(this.#engine, filter)
    const isMeant: RunTest = ({ key, row }) => isInRange(filter, key) && matches(criteria, key, row)
    // An interrupted deletion may have left parts, although no run matches any more.
    await this.#freeLeftParts()
    // A child that was left to its parent may have come before it, and be unknown to its journal.
    for (let deletedBefore = -1; deletedBefore < this.#deleted;) {
      deletedBefore = this.#deleted
      if (!(await this.#deletePages(criteria, isMeant))) return
    }
  }

  /** Deletes runs that have been chosen for a tag. */
  async deleteTagged(runs: readonly StoredRun[], tag: string, isMeant: RunTest): Promise<void> {
    this.#tag = tag
    await this.#delete(runs, isMeant, [])
    await this.#freeLeftParts()
  }

  /** Resolves to whether it has left a child to its parent. */
  async #deletePages(criteria: Criteria, isMeant: RunTest): Promise<boolean> {
    let hasLeftChild = false
    this.#tag = criteria.tag
    for await (const page of pagesOfRuns(this.#engine, criteria)) {
      if (this.#isStopped()) return false
      const runs: StoredRun[] = []
      for (const entry of page) {
        const run = readableRunOf(entry)
        if (run === undefined) this.#kept.set(entry.key, 'unreadable')
        else if (!needsJournal(criteria, run)) runs.push(run)
        else if ((await readVerdict(this.#engine, criteria, run.key, run)) === 'match')
          this.#kept.set(run.key, 'not-ended')
      }
      const children = await leftToParents(this.#engine, runs, criteria.tag, isMeant)
      hasLeftChild ||= children.size > 0
      await this.#delete(
        runs.filter((run) => !children.has(run)),
        isMeant,
        [],
      )
      await this.#freeLeftParts()
    }
    return hasLeftChild
  }

  async #freeLeftParts(): Promise<void> {
    if (this.#rules.onWouldDelete === undefined) await freeLeftParts(this.#engine)
  }

  /** @param ancestors - guards against cycles: a reused key can make a run its own descendant. */
  async #delete(runs: readonly StoredRun[], isMeant: RunTest, ancestors: readonly string[]): Promise<void> {
    const { onWouldDelete, erasure } = this.#rules
    const isChosen: RunTest = (run) =>
      isMeant(run) && (ancestors.length === 0 || erasure?.isOthers(run) !== true) && this.#admit(run, ancestors)
    let left = runs.filter(isChosen)
    for (let attempt = 0; left.length > 0 && attempt < attemptsMax; attempt++) {
      const holdings = new Map<StoredRun, Holdings>()
      await Promise.all(
        left.map(async (run) => {
          const journal = await readableJournal(this.#engine, run)
          await this.#deleteChildren(run, journal, [...ancestors, run.key])
          if (onWouldDelete !== undefined) return
          // A fork with other arguments copies no step.
          const mayHaveForks = journal.length > 0 || run.row.continuation !== undefined
          if (mayHaveForks || (erasure !== undefined && this.#lacksTag(run))) await this.#onForks(run, ancestors)
          holdings.set(run, await holdingsOf(this.#engine, run, journal))
        }),
      )
      if (this.#isStopped()) return
      for (const { key } of left) if (this.#needed.has(key)) this.#kept.set(key, 'ancestor')
      left = left.filter(({ key }) => !this.#needed.has(key))
      if (left.length === 0) return
      if (onWouldDelete !== undefined) {
        for (const { key } of left) onWouldDelete(key)
        if (ancestors.length > 0) this.#reportIndependent(left)
        return
      }
      await erasure?.beforeRemoval(
        left,
        left.flatMap((run) => holdings.get(run)?.largeValues ?? []),
      )
      const awaited = await stillAwaitedAmong(this.#engine, left)
      const isComplete = await eraseRuns(this.#engine, left, () => this.#remove(left, awaited))
      // The file collector releases the values that a parent still needs, and those for which a full etcd refuses the write.
      for (const release of left.flatMap((run) => (awaited.has(run) ? [] : (holdings.get(run)?.releases ?? []))))
        await this.#engine.transact(release).catch(recoverWith(undefined, 'disk-full'))
      const remaining = isComplete ? [] : await this.#read(left.map(({ key }) => key))
      if (ancestors.length > 0)
        this.#reportIndependent(left.filter(({ key }) => !remaining.some((run) => run.key === key)))
      left = remaining.filter(isChosen)
    }
    for (const run of left) this.#keep(run, 'changed', ancestors)
  }

  #keep(run: StoredRun, reason: KeptRun['reason'], ancestors: readonly string[]): void {
    this.#kept.set(run.key, reason)
    if (this.#lacksTag(run)) this.#keepAncestors(ancestors, run.key, run)
  }

  #keepAncestors(ancestors: readonly string[], key: string, run?: StoredRun): void {
    for (const ancestor of ancestors) this.#needed.add(ancestor)
    this.#rules.erasure?.onUntagged(key, run)
  }

  async #keepForUnreadable(keys: readonly string[], ancestors: readonly string[]): Promise<void> {
    const tag = this.#tag
    const unreadable = keys.filter((key) => this.#kept.get(key) === 'unreadable')
    if (tag === undefined || unreadable.length === 0) return
    for (const { key, facts } of await this.#engine.runs.read(unreadable))
      if (facts.tags?.includes(tag) !== true) this.#keepAncestors(ancestors, key)
  }

  #lacksTag({ row }: StoredRun): boolean {
    return this.#tag !== undefined && row.tags?.includes(this.#tag) !== true
  }

  #reportIndependent(children: readonly StoredRun[]): void {
    for (const { key, row } of children)
      if (row.parent?.awaits !== true || row.parent.isKeyChosen === true) this.#rules.onIndependentChild?.(key)
  }

  #admit(run: StoredRun, ancestors: readonly string[]): boolean {
    const { state, owedUndos } = run.row
    const isSettled = owedUndos === undefined || (this.#rules.waivedBy ?? this.#rules.erasure) !== undefined
    if (hasEnded(state) && isSettled) return this.#rules.mayDelete?.(run, ancestors.length > 0) ?? true
    this.#keep(run, hasEnded(state) ? 'owes-undos' : 'not-ended', ancestors)
    return false
  }

  /** Returns false if some runs have changed, and are left. */
  async #remove(runs: readonly StoredRun[], awaited: ReadonlySet<StoredRun>): Promise<boolean> {
    const removals = runs.map(async (run) => {
      const remove = awaited.has(run) ? removeAwaitedRun : removeRun
      const isRemoved = await remove(this.#engine, run, together(this.#waiverOf(run), removalOfKeptOutcome(run)))
      this.#kept.delete(run.key)
      if (!isRemoved) return false
      this.#deleted++
      if (run.row.owedUndos !== undefined) this.#waived.set(run.key, run.row.owedUndos)
      return true
    })
    return (await Promise.all(removals)).every(Boolean)
  }

  /** The entry has only the key, since the names and errors of steps may be personal data. */
  #waiverOf({ key, row }: StoredRun): RunChange {
    const { waivedBy } = this.#rules
    if (waivedBy === undefined || row.owedUndos === undefined) return noChange
    const note = { what: 'undo-waived', who: waivedBy.address, name: `${redacted(key)} deleted=true` } as const
    return { conditions: [], then: [waivedBy.audit.operation(note)] }
  }

  async #deleteChildren(
    parent: StoredRun,
    journal: readonly StoredEntry[],
    ancestors: readonly string[],
  ): Promise<void> {
    // A retry clears the note of a failure handler, and leaves its own mark in the journal.
    const mayHaveHandlers = parent.row.failures?.isHandled === true || journal.length > 0
    if (isUntouched(parent.row) && parent.row.continuation === undefined && !mayHaveHandlers) return
    const isOwn: RunTest = ({ key, row }) => isChildOf(row, parent) && !ancestors.includes(key)
    const recorded = new Set(journal.flatMap((entry) => (entry.kind === 'child' ? [entry.key] : [])))
    const removed = new Set(recorded)
    for (const keys of chunksOf([...recorded], childrenAtOnce)) {
      const children = await this.#read(keys)
      for (const { key } of children) removed.delete(key)
      await this.#keepForUnreadable(keys, ancestors)
      const successors = await this.#successorsOf(children)
      for (const child of [...children, ...successors]) if (!isOwn(child)) this.#kept.set(child.key, 'shared')
      await this.#delete(successors, isOwn, ancestors)
      await this.#delete(children, isOwn, ancestors)
    }
    // An unfinished copy has the id of its original, but none of its children.
    if (parent.row.isBeingRemoved && parent.row.movedFrom !== undefined) return
    const prefixes = prefixesOfDescendants(parent)
    const isSearched = (start: string): boolean => prefixes.some((prefix) => start.startsWith(prefix))
    // The journal that a `step.continueAs` has left behind shares its prefix and its id with the run that continued.
    const isOnlyJournal = parent.key === keyOfMovedJournal(parent) && parent.row.state.kind === 'done'
    for (const key of recorded)
      if (isOnlyJournal || !isSearched(movedPrefixOf(key)))
        for await (const moved of runsMovedFrom(this.#engine, key)) await this.#delete(moved, isOwn, ancestors)
    if (isOnlyJournal) return
    // The journal lacks the children from before a `step.continueAs`, and those of a child whose retention has ended.
    const isBelow: RunTest = (run) =>
      isOwn(run) || (recorded.has(run.row.parent?.key ?? '') && mayDescendFrom(run.row, firstKeyOf(parent)))
    const ofRemoved = [...removed].map((key) => prefixBelow(key, 0, '')).filter((prefix) => !isSearched(prefix))
    for (const prefix of new Set([...prefixes, ...ofRemoved]))
      for await (const page of pagesOfRuns(this.#engine, { prefix })) {
        const others: StoredRun[] = []
        for (const run of page.flatMap((entry) => readableRunOf(entry) ?? []))
          if (!recorded.has(run.key) && isBelow(run) && !(await this.#hasOtherParent(run, parent))) others.push(run)
        await this.#delete(others, isBelow, ancestors)
      }
  }

  /** Only an erasure takes a fork along, since that often replaces the failed run that is deleted. */
  async #onForks(source: StoredRun, above: readonly string[]): Promise<void> {
    const keys = await notedForks(this.#engine, source.key)
    const forks = await this.#read(keys)
    for (const key of keys) for await (const moved of runsMovedFrom(this.#engine, key)) forks.push(...moved)
    const sourceKeys = [source.key, firstKeyOf(source)]
    const isFork: RunTest = ({ row }) => sourceKeys.includes(row.forkedFrom?.key ?? '')
    if (this.#rules.erasure === undefined) {
      for (const { key } of forks.filter(isFork)) if (!this.#kept.has(key)) this.#kept.set(key, 'fork')
      return
    }
    // The erasure finds the others by their tag.
    const ancestors = [...above, source.key]
    await this.#delete(forks, (run) => isFork(run) && this.#lacksTag(run) && !ancestors.includes(run.key), ancestors)
  }

  /** Whether a run below the key of `ancestor` belongs to another run that still exists, and that may need it. */
  async #hasOtherParent({ row }: StoredRun, ancestor: StoredRun): Promise<boolean> {
    if (row.parent === undefined) return false
    if (!isChildOf(row, ancestor)) return (await this.#engine.runs.read([row.parent.key])).length > 0
    return row.parent.id !== runIdOf(ancestor.row) && (await movedParentOf(this.#engine, row)) !== undefined
  }

  async #read(keys: readonly string[]): Promise<StoredRun[]> {
    const reads = keys.map((key) =>
      readRun(this.#engine, key).catch((error: unknown): undefined => {
        if (!isUnreadable(error)) throw error
        this.#kept.set(key, 'unreadable')
      }),
    )
    return (await Promise.all(reads)).filter((run) => run !== undefined)
  }

  #isStopped(): boolean {
    return this.#rules.isStopped?.() === true
  }
}

function isContinuedAs({ row: { state } }: StoredRun, { key, row }: StoredRun): boolean {
  return 'successor' in state && state.successor.key === key && state.successor.runId === runIdOf(row)
}

/** The outcome of a moved run is also kept under its former key for a while, for callers that still wait. */
function removalOfKeptOutcome({ row }: StoredRun): RunChange {
  if (row.movedFrom === undefined) return noChange
  return { conditions: [], then: [{ kind: 'delete', key: replacedKeyOf(row.movedFrom, runIdOf(row)) }] }
}

/** Many runs may have moved from one key, so each looks only at what the keys of its own generations begin with. */
function prefixesOfDescendants({ key, row }: StoredRun): string[] {
  // Those of the children and the grandchildren.
  if (row.movedFrom === undefined) return descendantPrefixesOf(key).slice(0, 2)
  const last = prefixBelow(row.movedFrom, generationOf(row), '')
  let prefix = prefixBelow(row.movedFrom, firstGenerationOf(row), '')
  while (!last.startsWith(prefix)) prefix = prefix.slice(0, -1)
  return [prefix]
}

export function largeValuesOf(
  row: RunRow,
  journal: readonly StoredEntry[],
  inbox: readonly InboxItem[],
): ContentReference[] {
  const messages = inbox.flatMap((item) => [item, ...('spares' in item ? (item.spares ?? []) : [])])
  const recorded = [row.state, row.endedAs, ...journal, ...messages].map((each) =>
    each !== undefined && 'value' in each ? each.value : undefined,
  )
  const values = [row.input, ...(row.formerInputs ?? []), row.continuation?.input, ...recorded]
  return values.flatMap((value) => (value === undefined || value instanceof Uint8Array ? [] : value))
}

interface Holdings {
  readonly largeValues: readonly ContentReference[]
  /** The transactions that release those values, which a new run with the key would keep alive, and the run's shared calls. */
  readonly releases: readonly Transaction[]
}

async function holdingsOf(engine: Engine, { key, row }: StoredRun, journal: readonly StoredEntry[]): Promise<Holdings> {
  const largeValues = largeValuesOf(row, journal, (await readInbox(engine, key).catch(unlessUnreadable)) ?? [])
  const referenceRows = new Set<string>()
  for (const value of largeValues) {
    referenceRows.add(referenceKey(value.digest, rowNameOf(key)))
    referenceRows.add(referenceKey(value.digest, holderKeyOf(key, generationOf(row))))
    for (const referenceRow of await entriesBelow(engine, referenceKey(value.digest, rowNameOf(key, inboxPrefix))))
      referenceRows.add(referenceRow.key)
  }
  const calls = journal.flatMap((entry) =>
    entry.kind === 'child' && entry.type === 'call' && entry.isKeyChosen === true
      ? sharedCallKeyOf({ key, row }, outcomeKeyOf(entry))
      : [],
  )
  const releases = chunksOf([...new Set([...referenceRows, ...calls])], operationsPerTransactionMax / 2).map(
    (keys): Transaction => ({
      runs: [{ key, ifVersion: 0 }],
      then: keys.map((referenceRow) => ({ kind: 'delete', key: referenceRow })),
    }),
  )
  return { largeValues, releases }
}

export async function deleteRuns(
  member: Participant,
  runs: string | RunFilter,
  options: RunDeletionOptions,
): Promise<RunDeletion> {
  const filter = typeof runs === 'string' ? {} : runs
  const { signal = filter.signal, timeoutMs = filter.timeoutMs } = options
  let current: WriteGuard | undefined
  const waivedBy = options.waiveUndos === true ? member : undefined
  const deletion = new Deletion(member.engine, { waivedBy, isStopped: () => current?.isGivenUp === true })
  await request(member, { subject: 'delete runs', signal, timeoutMs }, (guard) => {
    current = guard
    return guard.write(() =>
      typeof runs === 'string' ? deletion.deleteKey(keyOfText(runs)) : deletion.deleteMatching(runs),
    )
  })
  return deletion.result
}
