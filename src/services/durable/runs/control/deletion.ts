/**
 * Deletes ended runs with their descendants, for `runs.delete` and for a purge. It needs only the engine.
 *
 * Children are deleted before their parent, so that repeating an interrupted deletion finds the remaining runs.
 */
import { CardumenError, invalidOption, isCardumenError, recoverWith } from '../../../../base/cardumen-error.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { checkOptionNames } from '../../../../base/options.ts'
import { entriesBelow } from '../../../../kernel/engine-rows.ts'
import { type Engine, operationsPerTransactionMax, type Transaction } from '../../../../platform/engine.ts'
import { keyOfText } from '../../../../platform/run-keys.ts'
import { rowNameOf } from '../../../../platform/run-store.ts'
import type { Participant } from '../../../../store/participant.ts'
import { request, type WriteGuard } from '../../../../store/request.ts'
import { holdKey } from '../../../contents/interface.ts'
import type { KeptRun, RunCallOptions, RunDeletion, RunFilter } from '../../types.ts'
import { isInRange, pagesOfRuns } from '../read/listing.ts'
import { criteriaOf, matches, needsJournal, readVerdict } from '../read/run-filter.ts'
import { withStoredKey } from '../read/short-keys.ts'
import { notedForks } from '../state/fork-notes.ts'
import { holderKeyOf, inboxPrefix, readableJournal, readInbox } from '../state/parts.ts'
import { purgeRuns } from '../end/retention.ts'
import {
  existingRun,
  generationOf,
  hasEnded,
  isUnreadable,
  isUntouched,
  readableRunOf,
  readRun,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'

const attemptsMax = 4
const childrenAtOnce = 128
const notCriteria: readonly string[] = ['signal', 'timeoutMs', 'redact']

type RunTest = (run: StoredRun) => boolean

export interface DeletionRules {
  /** Returns false for an ended run that must be kept. */
  readonly mayDelete?: (run: StoredRun, isChild: boolean) => boolean
  /** Ends the deletion between two groups of runs. */
  readonly isStopped?: () => boolean
  /** If set, nothing is deleted, and this is called for each run instead. It may be called twice for one run. */
  readonly onWouldDelete?: (key: string) => void
  /** Called for each descendant that is, or would be, deleted although it was not awaited or has a chosen key. */
  readonly onIndependentChild?: (key: string) => void
}

export class Deletion {
  readonly #engine: Engine
  readonly #rules: DeletionRules
  readonly #kept = new Map<string, KeptRun['reason']>()
  #deleted = 0

  constructor(engine: Engine, rules: DeletionRules = {}) {
    this.#engine = engine
    this.#rules = rules
  }

  get result(): RunDeletion {
    return { deleted: this.#deleted, kept: Array.from(this.#kept, ([key, reason]) => ({ key, reason })) }
  }

  async deleteKey(key: string): Promise<void> {
    try {
      const run = await withStoredKey(this.#engine, key, (stored) => existingRun(this.#engine, stored))
      await this.#delete([run], () => true, [])
    } catch (error) {
      if (isUnreadable(error)) this.#kept.set(key, 'unreadable')
      else if (!isCardumenError(error, 'run-unknown')) throw error
    }
  }

  async deleteMatching(filter: RunFilter): Promise<void> {
    const criteria = await criteriaOf(this.#engine, filter)
    const isMeant: RunTest = ({ key, row }) => isInRange(filter, key) && matches(criteria, key, row)
    for await (const page of pagesOfRuns(this.#engine, criteria)) {
      if (this.#isStopped()) return
      const runs: StoredRun[] = []
      for (const entry of page) {
        const run = readableRunOf(entry)
        if (run === undefined) this.#kept.set(entry.key, 'unreadable')
        else if (!needsJournal(criteria, run)) runs.push(run)
        else if ((await readVerdict(this.#engine, criteria, run.key, run)) === 'match')
          this.#kept.set(run.key, 'not-ended')
      }
      await this.#delete(runs, isMeant, [])
    }
  }

  /** @param ancestors - guards against cycles: a reused key can make a run its own descendant. */
  async #delete(runs: readonly StoredRun[], isMeant: RunTest, ancestors: readonly string[]): Promise<void> {
    const isChosen: RunTest = (run) => isMeant(run) && this.#admit(run, ancestors.length > 0)
    let left = runs.filter(isChosen)
    const { onWouldDelete } = this.#rules
    for (let attempt = 0; left.length > 0 && attempt < attemptsMax; attempt++) {
      const releases = await Promise.all(
        left.map(async (run) => {
          const journal = await readableJournal(this.#engine, run)
          await this.#deleteChildren(run, journal, [...ancestors, run.key])
          if (onWouldDelete !== undefined) return []
          if (journal.length > 0 || run.row.continuation !== undefined) await this.#reportForks(run)
          return await releasesOf(this.#engine, run, journal)
        }),
      )
      if (this.#isStopped()) return
      if (onWouldDelete !== undefined) {
        for (const { key } of left) onWouldDelete(key)
        if (ancestors.length > 0) this.#reportIndependent(left)
        return
      }
      const isComplete = await this.#remove(left)
      // A full etcd refuses these writes. The file collector then releases the values.
      for (const release of releases.flat())
        await this.#engine.transact(release).catch(recoverWith(undefined, 'disk-full'))
      const remaining = isComplete ? [] : await this.#read(left.map(({ key }) => key))
      if (ancestors.length > 0)
        this.#reportIndependent(left.filter(({ key }) => !remaining.some((run) => run.key === key)))
      left = remaining.filter(isChosen)
    }
    for (const { key } of left) this.#kept.set(key, 'changed')
  }

  #reportIndependent(children: readonly StoredRun[]): void {
    for (const { key, row } of children)
      if (row.parent?.awaits !== true || !key.startsWith(childPrefixOf(row.parent.key)))
        this.#rules.onIndependentChild?.(key)
  }

  #admit(run: StoredRun, isChild: boolean): boolean {
    const { state, owedUndos } = run.row
    if (hasEnded(state) && owedUndos === undefined) return this.#rules.mayDelete?.(run, isChild) ?? true
    this.#kept.set(run.key, hasEnded(state) ? 'owes-undos' : 'not-ended')
    return false
  }

  /** Returns false if some runs have changed, and are left. */
  async #remove(runs: readonly StoredRun[]): Promise<boolean> {
    const count = await purgeRuns(this.#engine, runs)
    this.#deleted += count
    for (const { key } of runs) this.#kept.delete(key)
    return count === runs.length
  }

  async #deleteChildren(
    parent: StoredRun,
    journal: readonly StoredEntry[],
    ancestors: readonly string[],
  ): Promise<void> {
    if (isUntouched(parent.row) && parent.row.continuation === undefined) return
    const isOwn: RunTest = ({ key, row }) => row.parent?.key === parent.key && !ancestors.includes(key)
    const recorded = new Set(journal.flatMap((entry) => (entry.kind === 'child' ? [entry.key] : [])))
    for (const keys of chunksOf([...recorded], childrenAtOnce)) {
      const children = await this.#read(keys)
      for (const child of children) if (!isOwn(child)) this.#kept.set(child.key, 'shared')
      await this.#delete(children, isOwn, ancestors)
    }
    // The journal lacks the children from before a `step.continueAs`, and those of a child whose retention has ended.
    const prefix = childPrefixOf(parent.key)
    const isBelow: RunTest = (run) => isOwn(run) || recorded.has(run.row.parent?.key ?? '')
    for await (const page of pagesOfRuns(this.#engine, { prefix })) {
      const others: StoredRun[] = []
      for (const run of page.flatMap((entry) => readableRunOf(entry) ?? []))
        if (!recorded.has(run.key) && isBelow(run) && (isOwn(run) || (await this.#isOrphan(run)))) others.push(run)
      await this.#delete(others, isBelow, ancestors)
    }
  }

  /** A fork is kept, since it often replaces the failed run that is deleted. */
  async #reportForks(source: StoredRun): Promise<void> {
    for (const { key, row } of await this.#read(await notedForks(this.#engine, source.key)))
      if (row.forkedFrom?.key === source.key && !this.#kept.has(key)) this.#kept.set(key, 'fork')
  }

  async #isOrphan({ row: { parent } }: StoredRun): Promise<boolean> {
    return parent !== undefined && (await this.#engine.runs.read([parent.key])).length === 0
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

function childPrefixOf(parent: string): string {
  return `${encodeURI(parent.toWellFormed())}/`
}

/** The transactions that release a deleted run's large values, which a new run with its key would keep alive. */
async function releasesOf(
  engine: Engine,
  { key, row }: StoredRun,
  journal: readonly StoredEntry[],
): Promise<Transaction[]> {
  const inbox = await readInbox(engine, key).catch(unlessUnreadable)
  const recorded = [row.state, ...journal, ...(inbox ?? [])].map((each) => ('value' in each ? each.value : undefined))
  const holds = new Set<string>()
  for (const value of [row.input, row.continuation?.input, ...recorded]) {
    if (value === undefined || value instanceof Uint8Array) continue
    holds.add(holdKey(value.digest, rowNameOf(key)))
    holds.add(holdKey(value.digest, holderKeyOf(key, generationOf(row))))
    for (const hold of await entriesBelow(engine, holdKey(value.digest, rowNameOf(key, inboxPrefix))))
      holds.add(hold.key)
  }
  return chunksOf([...holds], operationsPerTransactionMax / 2).map((keys) => ({
    runs: [{ key, ifVersion: 0 }],
    then: keys.map((hold) => ({ kind: 'delete', key: hold })),
  }))
}

export async function deleteRuns(
  member: Pick<Participant, 'engine' | 'clock' | 'endError'>,
  runs: string | RunFilter,
  options: RunCallOptions,
): Promise<RunDeletion> {
  const filter = typeof runs === 'string' ? {} : runs
  const { signal = filter.signal, timeoutMs = filter.timeoutMs } = options
  let current: WriteGuard | undefined
  const deletion = new Deletion(member.engine, { isStopped: () => current?.isGivenUp === true })
  await request(member, { subject: 'delete runs', signal, timeoutMs }, (guard) => {
    current = guard
    return guard.write(() =>
      typeof runs === 'string' ? deletion.deleteKey(keyOfText(runs)) : deletion.deleteMatching(runs),
    )
  })
  return deletion.result
}

/** Stricter than the check of a listing: ignoring a misspelt or empty field here could delete every customer's runs. */
export function checkDeletionFilter(filter: RunFilter, names: readonly (keyof RunFilter)[]): void {
  if (Object(filter) !== filter) throw invalidOption('runs', filter, 'a key or a filter')
  checkOptionNames('runs.delete', filter, names)
  const criteria = Object.entries(filter).filter(([name]) => !notCriteria.includes(name))
  for (const [name, value] of criteria)
    if ((value ?? '') === '') throw invalidOption(name, value, 'a value that selects runs')
  // An empty array would be coerced to the empty string, which matches every key.
  for (const name of ['prefix', 'after'] as const)
    if (typeof (filter[name] ?? '') !== 'string') throw invalidOption(name, filter[name], 'a text')
  if (criteria.length === 0)
    throw new CardumenError('option-invalid', 'runs.delete needs a key, or a filter that is not empty.', {
      hint: 'To delete all ended runs, pass the current time as untilMs.',
    })
}
