/**
 * Executes changes: finds the rows, plans the change, and writes it as one transaction or not at all.
 *
 * Everything that the decision depended on becomes a condition of the transaction: the rows on the way, the changed
 * rows and heads, and that this server still serves. If any of it has changed meanwhile, the change is planned again, a
 * limited number of times. The same holds for a refusal based on values that were never true at one moment.
 *
 * New names are sent without waiting for the commit of the change before them, so that many share one. Their condition
 * is the value that this change gives the head. That value is remembered, so a new name needs no read either.
 * On a remote engine, other changes first guess their rows from memory. A wrong guess costs time, and refuses nothing.
 */
import type { Condition, Operation } from '../../../platform/engine.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { CallContext } from '../../../kernel/service.ts'
import { hasColumn } from './column-access.ts'
import type { Asking } from './edits.ts'
import type { Written } from './interface.ts'
import type { Leases } from './name-leases.ts'
import type { MountFences } from './mount-fences.ts'
import { Plan, type PlannedChange, type Target } from './transaction-plan.ts'
import { type DirectoryRow, type Head, putRemovedRow } from './rows.ts'
import { absentRow, type DirectoryStore, expectedHead, type Read, unknownDirectory } from './directory-store.ts'
import { type RowLocation, RefusedOnTheWay, refusedWith, type Start, type Walks } from './walk.ts'

export const attemptsMax = 16
const headsRememberedMax = 1_024

export type Author = Pick<CallContext, 'caller' | 'capability'>

export interface WritesOptions {
  readonly fences: MountFences
  readonly store: DirectoryStore
  readonly walks: Walks
  /** Returns the audit's operations for the transaction. */
  readonly audited: (author: Author, changes: readonly PlannedChange[]) => readonly Operation[]
  /** Whether `undelete` should be able to bring this row back. */
  readonly isKept: (row: DirectoryRow) => boolean
  readonly leases: Pick<Leases, 'recall'>
  readonly nowMs: () => number
  readonly onWritten: (version: number) => void
}

/** Plans a change of the rows that the paths lead to, in the order of the paths. */
export type Decide = (plan: Plan, targets: readonly Target[], otherHead: Read<Head> | undefined) => void

interface ChangeOptions {
  /** The rows are expected to be absent, so the first attempt leaves it to its conditions to check that. */
  readonly areNew?: boolean
  /** A further directory, whose head `decide` gets. */
  readonly otherDirectory?: number
}

interface Change extends ChangeOptions {
  readonly start: Asking & Start
  readonly paths: readonly (readonly string[])[]
  readonly decide: Decide
}

/** Whether an attempt reads its rows, takes them as absent, or takes them from memory. */
type Basis = 'read' | 'absent' | 'guess'

interface Sending {
  readonly plan: Plan
  readonly version: Promise<number | undefined>
  /** The head of the called directory, if the plan writes it. */
  readonly head: Head | undefined
}

interface Sent {
  readonly head: Read<Head>
  readonly answered: Promise<void>
}

export class Writes {
  readonly #options: WritesOptions
  readonly #mutex = new KeyedMutex()
  /** By directory: the last change that was sent, unless it has failed. */
  readonly #sent = new BoundedMap<number, Sent>(headsRememberedMax)
  /** Attempts that were repeated because something had changed meanwhile. */
  clashes = 0

  constructor(options: WritesOptions) {
    this.#options = options
  }

  /**
   * Resolves to the version written, or to the point from which the caller must continue.
   * @throws CardumenError what `decide` throws, and errors in paths; `try-again` after too many clashes.
   */
  async run(
    start: Change['start'],
    paths: Change['paths'],
    decide: Decide,
    options: ChangeOptions = {},
  ): Promise<Written> {
    const { fences, store } = this.#options
    const fence = fences.of(start.context.caller)
    const change = { start, paths, decide, ...options }
    let basis: Basis = store.isRemote ? 'guess' : 'read'
    if (options.areNew === true) basis = 'absent'
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const required = fence === undefined ? [] : await fence()
      const outcome = await settled(store, () => this.#attempt(change, basis, required))
      if (outcome !== undefined) return outcome
      if (basis === 'read') this.clashes++
      basis = 'read'
    }
    throw keptInterfering()
  }

  /** Runs `work` while no other change of these directories is planned or on its way. */
  alone<Result>(directories: readonly number[], work: () => Promise<Result>): Promise<Result> {
    return this.#mutex.run(directories, async () => {
      for (const directory of directories) await this.#sent.get(directory)?.answered
      return await work()
    })
  }

  async #attempt(change: Change, basis: Basis, required: readonly Condition[]): Promise<Written | undefined> {
    const { start, paths, otherDirectory } = change
    const { store, walks, leases, onWritten } = this.#options
    const locations: RowLocation[] = []
    for (const path of paths) {
      const location = (basis === 'guess' ? walks.recall(start, path) : undefined) ?? (await walks.walk(start, path))
      if (location.kind === 'at') locations.push(location)
      else if (paths.length === 1) return { on: { capability: location.capability, left: location.left } }
      else throw leadsElsewhere()
    }
    const directories = new Set(locations.map(({ directory }) => directory))
    if (otherDirectory !== undefined) directories.add(otherDirectory)
    const sending = await this.#mutex.run([...directories], () =>
      this.#send(change, locations, [...directories], basis, required),
    )
    if (sending === undefined) return undefined
    const { plan, head } = sending
    const recall = () => leases.recall(start.context.caller, () => plan.changes)
    const version = await sending.version.catch(async (error: unknown) => {
      // The change may have been committed.
      await recall()
      throw error
    })
    if (version === undefined) {
      if (basis !== 'read' || (await store.stand(plan.carried))) return undefined
      throw new CardumenError('operation-unsupported', 'This change cannot be made in one step; nothing was changed.')
    }
    onWritten(version)
    await recall()
    const times = head && { modifiedMs: head.modifiedMs, changedMs: head.changedMs }
    return { version, enteredMs: start.nowMs, times: hasColumn(start.context.rights) ? times : undefined }
  }

  /** Resolves when the transaction is on its way, or to undefined if the guessed rows would refuse it. */
  async #send(
    { start, decide, otherDirectory }: Change,
    locations: readonly RowLocation[],
    directories: readonly number[],
    basis: Basis,
    required: readonly Condition[],
  ): Promise<Sending | undefined> {
    const { store } = this.#options
    const { context } = start
    if (basis !== 'absent') for (const directory of directories) await this.#sent.get(directory)?.answered
    const headOf = async (directory: number): Promise<Read<Head>> =>
      (basis === 'read' ? undefined : this.#sent.get(directory)?.head) ?? (await store.head(directory))
    const rowOf = async ({ directory, name }: RowLocation): Promise<Read<DirectoryRow>> => {
      if (basis === 'read') return await store.row(directory, name)
      return basis === 'absent' ? absentRow(directory, name) : store.guessedRow(directory, name)
    }
    const [heads, rows] = await Promise.all([Promise.all(directories.map(headOf)), Promise.all(locations.map(rowOf))])
    const ways = locations.flatMap((location) => location.conditions)
    const plan = new Plan()
    try {
      await refusedWith([...ways, ...[...heads, ...rows].map((each) => each.condition)], async () => {
        const targets = locations.map((each, at) =>
          targetOf(each, rows[at], heads[directories.indexOf(each.directory)]),
        )
        decide(plan, targets, otherDirectory === undefined ? undefined : heads[directories.indexOf(otherDirectory)])
        plan.noteRenames()
        plan.followLinks(start.nowMs)
      })
    } catch (error) {
      if (basis === 'guess') return undefined
      throw error
    }
    if (context.signal.aborted) throw new CardumenError('cancelled', 'The caller gave up before anything was written.')
    const before = this.#sent.get(context.object)
    const version = this.commit(context, plan, [...required, ...ways])
    const after = this.#sent.get(context.object)
    return { plan, version, head: after === before ? undefined : after?.head.value }
  }

  /** Resolves to the version written; undefined if a condition did not hold. */
  commit(author: Author, plan: Plan, required: readonly Condition[]): Promise<number | undefined> {
    const { store, audited, isKept, nowMs } = this.#options
    const conditions = [...required, ...plan.conditions]
    const kept = plan.removed.filter(({ row }) => isKept(row)).map(putRemovedRow)
    const after = plan.headsAt(nowMs()).map(([directory, head]) => ({ directory, ...expectedHead(directory, head) }))
    const asked = plan.changes.filter(({ isImplied }) => isImplied !== true)
    const all = [...plan.operations, ...after.map(({ put }) => put), ...kept, ...audited(author, asked)]
    const version = store.write(conditions, all)
    for (const { directory, head } of after) {
      const forget = (): void => void (this.#sent.get(directory)?.head === head && this.#sent.delete(directory))
      this.#sent.set(directory, {
        head,
        answered: version.then((written) => (written === undefined ? forget() : undefined), forget),
      })
    }
    return version
  }
}

/**
 * @returns undefined if it must be tried again, because the values behind the refusal were never true at one moment.
 */
export async function settled<Result>(
  store: DirectoryStore,
  attempt: () => Promise<Result | undefined>,
): Promise<Result | undefined> {
  try {
    return await attempt()
  } catch (error) {
    if (!(error instanceof RefusedOnTheWay)) throw error
    const { conditions, refusal } = error
    if (conditions.length <= 1 || (await store.stand(conditions))) throw refusal
    return undefined
  }
}

export function leadsElsewhere(): CardumenError {
  return new CardumenError(
    'not-a-directory',
    'One of these paths leads through a directory of another server, or one that only its holder can open.',
  )
}

export function keptInterfering(): CardumenError {
  return new CardumenError('try-again', 'Other changes to the same rows kept interfering; nothing was changed.')
}

export function targetOf(
  location: RowLocation,
  row: Read<DirectoryRow> | undefined,
  head: Read<Head> | undefined,
): Target {
  if (row === undefined || head?.value === undefined) throw unknownDirectory()
  return { location, row, head: { ...head, value: head.value } }
}

const free: Promise<void> = Promise.resolve()

/**
 * Lets changes of one directory be planned one at a time, so that they do not clash in the engine.
 *
 * A change of several directories queues for all of them at once, so there is no deadlock. A change that is one transaction
 * needs this only for speed, since its conditions make it safe. The queues are bounded by the calls that the server runs at
 * once.
 */
class KeyedMutex {
  readonly #last = new Map<number, Promise<void>>()

  /** Runs `work` when all earlier work on each of the directories has ended, whether or not it succeeded. */
  run<Result>(directories: readonly number[], work: () => Promise<Result>): Promise<Result> {
    const before = directories.map((directory) => this.#last.get(directory) ?? free)
    const result = Promise.all(before).then(work)
    const over = result.then(ignore, ignore)
    for (const directory of directories) this.#last.set(directory, over)
    void over.then(() => {
      for (const directory of directories) if (this.#last.get(directory) === over) this.#last.delete(directory)
    })
    return result
  }
}

function ignore(): void {}
