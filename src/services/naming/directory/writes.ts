/**
 * Executes changes: finds the rows, plans the change, and writes it as one transaction or not at all.
 *
 * Everything that the decision depended on becomes a condition of the transaction: the rows on the way, the changed
 * rows and heads, and that this server still serves. If any of it has changed meanwhile, the change is planned again, a
 * limited number of times. The same holds for a refusal based on values that were never true at one moment.
 *
 * New names are sent without waiting for the commit of the change before them, so that many share one. Their condition
 * is the value that this change gives the head. That value is remembered, so a new name needs no read either.
 */
import type { Condition, Operation } from '../../../platform/engine.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { CallContext } from '../../../kernel/service.ts'
import { Plan, type PlannedChange, type Target } from './edits.ts'
import type { Leases } from './leases.ts'
import type { MountFences } from './mount-fences.ts'
import { type DirectoryRow, type Head, putRemovedRow } from './rows.ts'
import { absentRow, type DirectoryStore, expectedHead, type Read, unknownDirectory } from './store.ts'
import { type Onward, type RowLocation, RefusedOnTheWay, refusedWith, type Start, type Walks } from './walk.ts'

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
}

/** Plans a change of the rows that the paths lead to, in the order of the paths. */
export type Decide = (plan: Plan, targets: readonly Target[]) => void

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
   * @param areNew - the rows are expected to be absent, so the first attempt leaves it to its conditions to check that.
   * @throws CardumenError what `decide` throws, and errors in paths; `try-again` after too many clashes.
   */
  async run(
    start: Start,
    paths: readonly (readonly string[])[],
    decide: Decide,
    areNew = false,
  ): Promise<Onward | number> {
    const fence = this.#options.fences.of(start.context.caller)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const skipsRows = areNew && attempt === 0
      const required = fence === undefined ? [] : await fence()
      const outcome = await settled(this.#options.store, () => this.#attempt(start, paths, decide, skipsRows, required))
      if (outcome !== undefined) return outcome
      if (!skipsRows) this.clashes++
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

  async #attempt(
    start: Start,
    paths: readonly (readonly string[])[],
    decide: Decide,
    skipsRows: boolean,
    required: readonly Condition[],
  ): Promise<Onward | number | undefined> {
    const locations: RowLocation[] = []
    for (const path of paths) {
      const location = await this.#options.walks.walk(start, path)
      if (location.kind === 'at') locations.push(location)
      else if (paths.length === 1) return location
      else throw leadsElsewhere()
    }
    const directories = [...new Set(locations.map(({ directory }) => directory))]
    const { version, plan } = await this.#mutex.run(directories, () =>
      this.#send(start, locations, directories, decide, skipsRows, required),
    )
    try {
      return await version
    } finally {
      // Also after an error, since the change may have been committed.
      const recalling = this.#options.leases.recall(start.context.caller, () => plan.changes)
      if (recalling !== undefined) await recalling
    }
  }

  /** Resolves when the transaction is on its way. */
  async #send(
    start: Start,
    locations: readonly RowLocation[],
    directories: readonly number[],
    decide: Decide,
    skipsRows: boolean,
    required: readonly Condition[],
  ): Promise<{ readonly version: Promise<number | undefined>; readonly plan: Plan }> {
    const { store } = this.#options
    if (!skipsRows) for (const directory of directories) await this.#sent.get(directory)?.answered
    const [heads, rows] = await Promise.all([
      Promise.all(
        directories.map(
          async (directory) =>
            (skipsRows ? this.#sent.get(directory)?.head : undefined) ?? (await store.head(directory)),
        ),
      ),
      skipsRows
        ? locations.map(({ directory, name }) => absentRow(directory, name))
        : Promise.all(locations.map(({ directory, name }) => store.row(directory, name))),
    ])
    const read = [
      ...locations.flatMap(({ conditions }) => conditions),
      ...[...heads, ...rows].map((each) => each.condition),
    ]
    const plan = await refusedWith(read, async () => {
      const planned = new Plan()
      decide(
        planned,
        locations.map((location, at) => targetOf(location, rows[at], heads[directories.indexOf(location.directory)])),
      )
      return planned
    })
    if (start.context.signal.aborted)
      throw new CardumenError('cancelled', 'The caller gave up before anything was written.')
    const ways = locations.flatMap((location) => location.conditions)
    return { version: this.commit(start.context, plan, [...required, ...ways]), plan }
  }

  /** Resolves to the version written; undefined if a condition did not hold. */
  commit(author: Author, plan: Plan, required: readonly Condition[]): Promise<number | undefined> {
    const { store, audited, isKept, nowMs } = this.#options
    const conditions = [...required, ...plan.conditions]
    const kept = plan.removed.filter(({ row }) => isKept(row)).map(putRemovedRow)
    const after = plan.headsAt(nowMs()).map(([directory, head]) => ({ directory, ...expectedHead(directory, head) }))
    const all = [...plan.operations, ...after.map(({ put }) => put), ...kept, ...audited(author, plan.changes)]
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
