/**
 * The interface of the *run store*: the part of an engine (the system's database) that keeps durable runs and queues. A
 * *run* is one invocation of a durable function, and a job is a run in a queue. Starting a job writes a run in the
 * state `ready`. A worker then *claims* it, which makes it `running` with that worker as its owner, and later writes
 * its outcome. The store decides which runs a claim gets, and rejects writes that are based on an outdated version. It
 * knows nothing of retries, undos or child runs, which the code in `src/work/` decides.
 *
 * A run has *facts*: the fields by which the store chooses, counts and finds it. Everything else is opaque bytes: its
 * `input`, which is written once, its `details`, and named *parts*, such as the pages of its journal (the log of its
 * steps) and the messages in its inbox.
 *
 * Runs are written by `Engine.transact` (`Transaction.runs`), so one commit can hold both runs and ordinary keys.
 * Errors and durability are the engine's. Nothing is acknowledged or read before it is durable, and a write whose
 * answer was lost (one *in doubt*) is never committed after a later one.
 *
 * The claims and the transactions with runs of one engine object are executed in the order of the calls, and those that
 * wait together share a commit. There are these exceptions:
 * - In the store that keeps runs as ordered keys, a claim reads before it writes. So a later transaction, or a claim
 *   for another module, may overtake it.
 * - Any store may move an unsent claim behind transactions that only write runs with `ifVersion`.
 * - Across those transactions and other claims, a store may merge an unsent claim into a later one of the same worker,
 *   scope and `others`.
 *
 * Every store passes `test/conformance/run-store.ts`. Texts are any well-formed Unicode, and sort by their code points.
 */
import type { Signal } from '../base/signal.ts'
import type { Condition } from './write-condition.ts'

export const runStates = ['ready', 'running', 'waiting', 'stopped', 'done', 'failed', 'cancelled'] as const
export type RunState = (typeof runStates)[number]
/** A run in one of these states continues only if it is retried. */
export const finishedStates = ['stopped', 'done', 'failed', 'cancelled'] as const
export type FinishedState = (typeof finishedStates)[number]

export const runsPerClaimMax = 128
/** A claim returns the parts of a run unless they exceed one of these limits. */
export const claimedPartsMax = 32
export const claimedPartBytesMax = 65_536
/** A queue records its endings for this long after a call of `endings`, and keeps each for this long. */
export const endingsKeptMs = 300_000

/**
 * In a SQL database, background work proceeds in batches, called *pieces*. A piece ends with the row that reaches
 * either limit.
 */
export const pieceRowsMax = 2_048
export const pieceBytesMax = 2_097_152

export interface RunStore {
  /** Makes a worker the owner of the next runs that it can execute. See `Offer` for the rules. */
  claim(offer: Offer): Promise<Claimed>
  /** The runs that exist, in the order of `keys`. Calls that wait together may share a request, also with `parts`. */
  read(keys: readonly string[]): Promise<readonly RunEntry[]>
  /** Parts of one run from one moment, in the order of their names. None if there is no such run. */
  parts(key: string, range: PartRange): Promise<readonly RunPart[]>
  /** The parts of all runs, for a scan. It continues after a part that it has returned, and is empty at the end. */
  allParts(after: PartName | undefined, partsMax: number): Promise<readonly (RunPart & PartName)[]>
  /** A page with fewer than `runsMax` runs is the last. */
  find(filter: RunSelector, page: RunPage): Promise<readonly RunEntry[]>
  /** Counts at most `runsMax` runs in all, divided by the given facts. Combinations without a run are left out. */
  count(filter: RunSelector, by: readonly CountedFact[], runsMax?: number): Promise<readonly RunCount[]>
  /**
   * For each module, how many runs a worker of only that module could claim at this time. It leaves out the runs that
   * are past their `deadlineMs`, and looks at `runsMax` due runs at most. Where runs have a slot under a limit, the number
   * is an estimate, but a module is listed only if a claim would get a run.
   */
  countClaimable(nowMs: number, runsMax: number): Promise<readonly ClaimableCount[]>
  /**
   * Searches one piece of a table for any of the byte strings, inside the database. A store on ordered keys lacks this.
   * A row that stays unchanged from the first piece to the last is searched once.
   */
  searchBytes?(table: SearchedTable, needles: readonly Uint8Array[], from?: SearchPosition): Promise<SearchedPiece>
  /**
   * Removes some runs without a `flag` that have expired by this time, even on a full disk, and resolves to their number.
   * Call it until that is 0. A run vanishes at once, but later calls may free its parts, and each of those counts as 1.
   * Runs may stay while `pieceRowsMax` runs with a flag have expired before them.
   */
  removeExpired(untilMs: number, runsMax: number): Promise<number>
  /** No version so far is greater than this, and every write that is sent afterwards gets a greater one. */
  latestVersion(): Promise<number>
  /** One item for each id. A queue that was never changed has no limits. */
  queues(ids: readonly string[]): Promise<readonly QueueSettings[]>
  /**
   * Every claim that commits afterwards obeys the change. It is safe to repeat.
   * Resolves to false, and changes nothing, unless all conditions hold.
   */
  changeQueue(id: string, change: QueueChange, conditions?: readonly Condition[]): Promise<boolean>
  /**
   * A page of the writes after the cursor that gave a run of the queue another, finished state, in the order of their
   * commits. Without a cursor it returns no ending, and the cursor of this moment. A cursor is valid in any process.
   * @throws CardumenError `compacted` if endings after the cursor may be missing.
   */
  endings(queue: string, cursor?: number): Promise<{ readonly endings: readonly Ending[]; readonly cursor: number }>
  /**
   * Resolves soon after the subject holds, also if it held before the call, and also behind a pooler or after an outage.
   * It may resolve early, though not so often that a caller's loop would spin. It also resolves when the signal aborts
   * or the engine ends. It never rejects, and keeps no process alive. Thousands of calls may be open at once.
   * A signal may serve many calls, so each removes its listener.
   */
  until(subject: Subject, signal: Signal): Promise<void>
}

/** Times are finite milliseconds of the system's wall clock, and may have a fraction. */
export interface RunFacts {
  /** A waiting run whose `dueMs` has come by the store's clock is read, found and counted as ready. */
  readonly state: RunState
  readonly module: string
  readonly functionName: string
  /** Narrows the workers of the module that may claim the run. Usually empty. */
  readonly route: string
  /** The id of the run's queue. Empty for the implicit queue, which has no settings. */
  readonly queue: string
  /** Empty for the runs without a group. They take turns as one group, to which no limit for groups applies. */
  readonly group: string
  /** From 0, which goes first, to 255. */
  readonly priority: number
  /** A whole number that orders runs with the same `dueMs`. */
  readonly order: number
  readonly startedAtMs: number
  /** The time of the run's end, or else of its start. */
  readonly atMs: number
  /** Since when a ready run is due, or from when a waiting run will be. A claim keeps it. */
  readonly dueMs?: number | undefined
  /** Set while the run is running. */
  readonly owner?: string | undefined
  /**
   * The run was running before, and keeps its position in its queue. If it is waiting, it *backs off* before another
   * attempt, and has a `dueMs`. A claim clears this.
   */
  readonly isInterrupted?: true | undefined
  /**
   * The run counts towards its queue's concurrency even while it waits, as long as the queue has `keepSlot`. Never set
   * for a finished run.
   */
  readonly keepsSlot?: true | undefined
  /**
   * The key of another run, an ancestor, whose concurrency slot this run shares while that run keeps a slot in the same
   * queue. It has at most 255 characters. Never set for a finished run, or together with `flag`.
   */
  readonly lender?: string | undefined
  /**
   * The limits of the run's queue do not apply to it: it is claimed as one of the implicit queue, without a group and
   * with priority 0. It takes only a kept slot.
   */
  readonly isExempt?: true | undefined
  /** When someone must act on a run that has no owner. A claim clears it. */
  readonly deadlineMs?: number | undefined
  readonly expiresMs?: number | undefined
  /** The version of the code that the run needs. */
  readonly pin?: string | undefined
  readonly tags?: readonly string[] | undefined
  /**
   * Marks the few runs that a background task must be able to find. When a run with `triggered` expires, it is examined
   * instead of removed.
   */
  readonly flag?: 'incompatible' | 'unreadable' | 'triggered' | 'owing' | undefined
  /** The attempt's number from the second on, and the error in one line. The store only keeps these, for operators. */
  readonly attempt?: number | undefined
  readonly failure?: string | undefined
}

export interface RunEntry {
  readonly key: string
  /**
   * The number for optimistic locking (`RunWrite.ifVersion`), which keeps a former owner from writing. Each put and
   * each claim gives the run a version above all earlier ones of its key. That also holds across a removal, a
   * conversion of the stored format, a restore, a migration and a failover.
   */
  readonly version: number
  readonly facts: RunFacts
  readonly input: Uint8Array
  readonly details: Uint8Array
  /** Set from a claim until the next put, since a claim cannot change `details`. See `Offer.label`. */
  readonly claim?: { readonly label: string; readonly isMarked: boolean } | undefined
}

export interface RunPart {
  readonly name: string
  readonly value: Uint8Array
  /** The version of the transaction that has last written the part. */
  readonly version: number
}

export interface PartName {
  readonly key: string
  readonly name: string
}

/** `keys` are those of the engine, and `runs` have their details as the value. */
export type SearchedTable = 'keys' | 'runs' | 'inputs' | 'parts'

/** Only the store that has returned it knows its meaning. */
export interface SearchPosition {
  readonly id: string
  readonly name: Uint8Array
}

export interface SearchedPiece {
  /** The rows with a match in either field. For a run, `key` also has its group and tags. For a part, it is the name. */
  readonly found: readonly { readonly key: string; readonly value: Uint8Array }[]
  /** Undefined after the last piece. */
  readonly next: SearchPosition | undefined
}

/** A page with fewer than `partsMax` parts is the last. */
export type PartRange =
  | { readonly names: readonly string[] }
  | { readonly prefix: string; readonly after?: string | undefined; readonly partsMax: number }

/**
 * What a transaction requires of one run, and does to it. All conditions are about the state before the transaction.
 * A transaction has at most one write for each key, and names a part at most once in `parts`.
 */
export interface RunWrite {
  readonly key: string
  /** The run must have this version. With 0, it must be absent. */
  readonly ifVersion?: number | undefined
  /** The run must be running, and have this owner. */
  readonly ifOwner?: string | undefined
  /** No row may ever have been added to the engine's `Staging`. An engine without one ignores this. */
  readonly ifNeverStaged?: true | undefined
  /** Each part must have its version. With 0, it must be absent. */
  readonly ifParts?: readonly Omit<RunPart, 'value'>[] | undefined
  /** Needs `ifVersion`. A new run needs `input`, and any other keeps the input that it has unless one is given. */
  readonly put?: RunPut | undefined
  /**
   * A part without a value is deleted. Parts do not change the version of their run. The transaction fails if it gives
   * a value to a part of a run that neither exists nor is put.
   */
  readonly parts?: readonly PartWrite[] | undefined
  /**
   * Removes the run with all its parts, even on a full disk. Needs `ifVersion`, and excludes `put` and `parts`. On SQL,
   * the parts beyond one piece only vanish, and `removeExpired` frees them.
   */
  readonly removes?: true | undefined
}

export interface RunPut {
  readonly facts: RunFacts
  readonly details: Uint8Array
  readonly input?: Uint8Array | undefined
}

export interface PartWrite {
  readonly name: string
  readonly value?: Uint8Array | undefined
}

export type Among = { readonly only: readonly string[] } | { readonly except: readonly string[] }

/** Describes which runs a worker can execute: those of one module, in some queues and with some routes. */
export interface Scope {
  readonly module: string
  readonly queues: Among
  readonly routes: Among
}

/**
 * What a worker sends with a claim: how many free slots it has for one scope. The rules below say which runs it gets.
 * A run is *due* if it is ready, or waiting with a `dueMs` up to `nowMs`. A *group* is a label, such as a customer's
 * id, by which a queue shares out its capacity fairly. A group's *turn* is its position in that rotation.
 *
 * **Queues** give one run each in turn, in the order of their ids, from the first after `afterQueue` and around. A queue
 * that is paused or held at `nowMs` gives none.
 *
 * **Order.** Within a queue, the due runs that *have a slot* come first: interrupted runs, and with `keepSlot` those that
 * keep a slot or whose `lender` keeps one in that queue. Keys say nothing about that. These runs are ordered
 * by priority and *age*: `dueMs`, `order`, key. The others follow by priority, then by the later of their age and their
 * group's *turn*, and then by age. Claiming one of those sets the turn of its group at its priority: to `nowMs`, behind
 * all ages and earlier turns of that time. A turn may be forgotten when no run with a `dueMs` is left to wait for it,
 * and that of the runs without a group when no other group has such a run at its priority.
 * Only the first 1,024 bytes of a key are sure to count for its age.
 *
 * **Limits** hold for the queue and for each group. A run is passed over if it would exceed one.
 * - A rate counts every claim, by the store's clock. It may merge the claims of 1/64 of its period into the latest.
 *   If the clock is set back, a rate still holds a run for one period at most.
 * - For a run that has a slot, a concurrency counts the running runs.
 * - For any other, it counts the running and the interrupted runs, but those that back off only if it is 1. The queue's
 *   concurrency leaves out the interrupted runs that are in no scope of the offer. With `keepSlot`, it counts the
 *   running runs or those that keep a slot, whichever are more.
 * - A claim sets `keepsSlot` if the queue has `keepSlot` and the lender keeps none, and otherwise clears it. An exempt
 *   run stays as it is.
 *
 * **Other workers.** A run in no scope of the offer is ignored. A run that is only in a scope of `others` is left to
 * them. In a queue with limits it takes its place in the order, so that the order holds across works:
 * - If its group has a limit, the first such run of the group takes one place under it.
 * - If its group's limits admit it, it takes a place under the queue's limits, and its group goes to the back for the
 *   rest of this claim. A scope takes at most as many places as it has free slots, which are `slots` less its running
 *   runs in all queues. Those include all runs of its module that its `workers` own. It may take one place if none of
 *   them is in this queue, unless it has `only` some routes.
 */
export interface Offer extends Scope {
  readonly worker: string
  /** Nothing is claimed unless this key of the engine exists. No claim commits after its deletion. */
  readonly whilePresent: string
  readonly nowMs: number
  /** From 0 to `runsPerClaimMax`. With 0, the call only keeps an earlier write in doubt from committing later. */
  readonly runsMax: number
  /** The worker could take more than `runsMax` runs, and wants to know whether any is left. Never beside `isAhead`. */
  readonly hasMoreRoom?: boolean
  readonly afterQueue: string
  /** What else live workers take, including this one. The array is the same object until the workers change. */
  readonly others: readonly (Scope & { readonly slots: number; readonly workers?: readonly string[] })[]
  /** Stored in `RunEntry.claim`, with whether the run's function is one of `marked`. */
  readonly label: string
  /** The functions that are declared to have steps. */
  readonly marked: readonly string[]
  /**
   * The worker is prefetching, and has no slots for these runs yet. The claim ends before the first queue with limits
   * that it comes to. The worker does not wait for work afterwards, so it counts as busy however few runs it gets.
   */
  readonly isAhead?: boolean
  /**
   * The worker has an earlier claim that is still unanswered, and sends this one only in case that fills all its slots.
   * If that one leaves slots free and meets no limit, the store may answer this one like it, with no runs.
   */
  readonly isFollowUp?: boolean
}

export interface Claimed {
  /** In the order in which they were chosen. `parts` has all parts of the run, or is undefined if they were not read. */
  readonly runs: readonly (RunEntry & { readonly parts: readonly RunPart[] | undefined })[]
  /**
   * The claim has `runsMax` runs, its offer `hasMoreRoom`, and a larger claim would have got no more. In all other rules it
   * then counts as a claim of fewer than `runsMax` runs. A store may always leave this unset.
   */
  readonly isExhausted?: true
  /**
   * Set if fewer than `runsMax` runs were claimed, and time alone may change that: a run comes due, a rate allows
   * another, or a pause ends. It counts from `nowMs`, and is 0 if the store has cut the claim short. A store may
   * also ask for a claim that is early or needless.
   */
  readonly retryInMs: number | undefined
  /** The claim has met no limit, and `until` reports work at once. So the end of a run is no reason for another claim. */
  readonly isUnlimited?: true
  /** A claim with `isAhead` has stopped at a queue with limits, which may or may not have a run. */
  readonly hasMetLimits?: true
}

/** All given fields must match. */
export interface RunSelector {
  readonly module?: string | undefined
  readonly functionName?: string | undefined
  readonly queue?: string | undefined
  readonly group?: string | undefined
  readonly owner?: string | undefined
  readonly pin?: string | undefined
  readonly flag?: RunFacts['flag']
  readonly states?: readonly RunState[] | undefined
  readonly tag?: string | undefined
  /** The beginning of the key. */
  readonly prefix?: string | undefined
  /** `atMs` is at least `sinceMs`, and less than `untilMs`. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
}

export interface RunPage {
  /** Runs without this fact are left out. Runs with the same time are in the order of their keys. */
  readonly by: 'key' | 'atMs' | 'dueMs' | 'deadlineMs' | 'expiresMs'
  /** Reverses the whole order. Only for `atMs`. */
  readonly isReversed?: boolean | undefined
  /** The last run of the previous page, with its time unless the order is by key. */
  readonly after?: { readonly key: string; readonly ms?: number | undefined } | undefined
  readonly runsMax: number
}

export type CountedFact = 'state' | 'module' | 'functionName' | 'queue' | 'owner' | 'isExempt'

export interface RunCount extends Partial<Pick<RunFacts, CountedFact>> {
  readonly count: number
  /** The least `dueMs` of the counted runs. */
  readonly firstDueMs: number | undefined
}

export interface ClaimableCount {
  readonly module: string
  readonly count: number
  /** Since when the oldest run is due, in the groups that give any. */
  readonly firstDueMs: number
}

export interface Rate {
  readonly calls: number
  readonly perMs: number
}

/** The claims that a rate still counts, oldest first. */
export type RecentStarts = readonly (readonly [atMs: number, count: number])[]

export interface QueueLimits {
  readonly concurrency?: number
  readonly perGroup?: number
  readonly rate?: Rate
  readonly ratePerGroup?: Rate
  readonly keepSlot?: boolean
}

/** The limits that a declaration names. Null removes one, and the others stay as they are. */
export type NamedLimits = { readonly [Name in keyof QueueLimits]?: QueueLimits[Name] | null }

/** Each replaces `perGroup` or `ratePerGroup`. The concurrency may be Infinity. */
export interface GroupLimits {
  readonly concurrency?: number
  readonly rate?: Rate
}

export interface QueueSettings {
  readonly limits: QueueLimits
  /** In the order of the groups. */
  readonly groupLimits: readonly (GroupLimits & { readonly group: string })[]
  /** Infinity for a pause without an end. Undefined once the end has passed by the store's clock. */
  readonly pausedUntilMs: number | undefined
}

export type QueueChange =
  /** Replaces all limits, or `only` some, so that changes of different limits never undo each other. */
  | { readonly kind: 'limit'; readonly limits: QueueLimits; readonly only?: readonly (keyof QueueLimits)[] }
  /** Without limits, the group has those of the queue again. */
  | { readonly kind: 'limit-group'; readonly group: string; readonly limits: GroupLimits }
  /** If pauses overlap, the latest end counts. */
  | { readonly kind: 'pause'; readonly untilMs: number }
  | { readonly kind: 'resume' }
  /** Like a pause, but independent of it and not shown. It replaces the previous hold, so 0 ends that. */
  | { readonly kind: 'hold'; readonly untilMs: number }
  /** Replaces what the rate of a group, or without one that of the queue, has counted. For a conversion or a restore. */
  | { readonly kind: 'restore-starts'; readonly group?: string | undefined; readonly starts: RecentStarts }
  /** For an erasure: forgets the endings of these runs, and the starts and turns of these groups, in which no run waits. */
  | { readonly kind: 'forget-runs'; readonly keys: readonly string[]; readonly groups: readonly string[] }
  /** Forgets all settings. Runs stay. */
  | { readonly kind: 'forget' }

export interface Ending {
  readonly key: string
  /** The state that the run has entered. */
  readonly state: FinishedState
  /** The run's `atMs`, or the store's time for a run that has stopped. */
  readonly atMs: number
}

/** An event that `RunStore.until` can wait for. */
export type Subject =
  /**
   * The offer, whose claim has just returned fewer than `runsMax` runs, may get another run or an earlier `retryInMs`
   * than in that claim. It is the same object. New runs wake about as many of the waiting workers as they need, each
   * in turn. If those do not claim a run, the others learn of it within about a second.
   */
  | { readonly kind: 'work'; readonly offer: Offer }
  /** The run is finished or absent, or was given an input after this version. */
  | { readonly kind: 'end'; readonly key: string; readonly version: number }
  /** The run, or its part, no longer has this version. 0 stands for absence. */
  | { readonly kind: 'change'; readonly key: string; readonly part?: string | undefined; readonly version: number }
  /** Some run has a `deadlineMs` before this time, which may be Infinity. This may be noticed a second late. */
  | { readonly kind: 'deadline'; readonly beforeMs: number }
  | { readonly kind: 'ending'; readonly queue: string; readonly cursor: number }

/** Whether the claim got all that there was to get, so that the worker may now wait for new work. */
export function hasLeftRoom({ runsMax }: Offer, claimed: { runs: readonly unknown[]; isExhausted?: boolean }): boolean {
  return claimed.runs.length < runsMax || claimed.isExhausted === true
}

/**
 * Only this many of a run's tags count towards the size of a transaction. Any further ones are inherited and never
 * change, and every store allows for them beyond that limit.
 */
const countedTagsMax = 10

/** What a write counts towards `operationsPerTransactionMax`. A transaction within that limit fits every store. */
export function operationsOf({ ifVersion, put, parts, removes }: RunWrite): number {
  const own = ifVersion === 0 ? 2 : 6
  const tags = Math.min(countedTagsMax, put?.facts.tags?.length ?? 0)
  return (put === undefined && removes === undefined ? 0 : own + tags) + (parts?.length ?? 0)
}

export const sharedStepsPart = 'shared/steps'
/**
 * The rows and references of these parts are stored as `durable/SECTION/"KEY"/REST`. The list is closed: any other
 * part is `durable/part/"KEY"/NAME`. The form alone cannot tell, since rows such as `durable/bundle/"MODULE"/…` have it too.
 */
const earlierSections = ['journal', 'inbox', 'sent']

/** The names of all parts but `sharedStepsPart` have one of these prefixes. */
export const partRowPrefixes: readonly string[] = [...earlierSections, 'part'].map((section) => `durable/${section}/`)

/** The name of a run or of any part: in a copy of the system, as the holder of a large value, and in errors. */
export function rowNameOf(key: string, part?: string): string {
  if (part === undefined) return `durable/run/${key}`
  const section = part.slice(0, Math.max(0, part.indexOf('/')))
  if (earlierSections.includes(section) || part === sharedStepsPart)
    return `durable/${section}/${JSON.stringify(key)}${part.slice(section.length)}`
  return `durable/part/${JSON.stringify(key)}/${part}`
}

/** The inverse of `rowNameOf`. Undefined for any other name. */
export function parseRowName(name: string): { readonly key: string; readonly part?: string } | undefined {
  if (name.startsWith('durable/run/')) return { key: name.slice('durable/run/'.length) }
  const [, section = '', quoted = '', rest = ''] = /^durable\/(\w+)\/("(?:[^"\\]|\\.)*")\/(.*)$/s.exec(name) ?? []
  if (section !== 'part' && section !== 'shared' && !earlierSections.includes(section)) return undefined
  return { key: JSON.parse(quoted) as string, part: section === 'part' ? rest : `${section}/${rest}` }
}
