/**
 * Defines the row that is stored for every durable run, and reads it from the run store. Everything in a job's life is
 * a change of this row. Its start creates it, a worker's claim makes it `running`, each step updates it, and its end
 * stores the result. `RunSpec` has the fields that the start decides, `StoredState` the states, and `RunRow` the rest.
 *
 * These terms recur below:
 *
 * - The *owner* is the worker that has claimed the run, and a *member* is any process of the system.
 * - The *journal* is the log of the run's steps, and the *inbox* has what was sent to it (`run-parts.ts`).
 * - An *undo* is a function that takes a step back. It is *owed* if it should have run but has not succeeded.
 * - `workOff` is the call with which a short-lived worker executes runs for a limited time (`short-life.ts`).
 *
 * `run-facts.ts` encodes a row for the store, and `run-transactions.ts` builds the writes.
 *
 * Stored values begin with the number of their format. Within a format, fields may be added but never renamed. That is
 * why a problem is stored as `trouble`, incompatible code as `misfits`, and a notification as `bell`.
 */
import { CardumenError, isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import type { Address } from '../../../base/identifiers.ts'
import { malformed } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { JobSettings, Retries, StoredPriority } from '../../model/job-options.ts'
import type { Arrival, Entry as JournalEntry, MessageNote, RetryObstacle } from '../../model/journal.ts'
import type { Retention } from '../../model/run-retention.ts'
import {
  type FinishedState,
  rowNameOf,
  type RunEntry,
  type RunFacts,
  type RunPage,
  type RunSelector,
  type RunStore,
} from '../../../platform/run-store.ts'
import type { TraceContext } from '../../../platform/tracer.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { type OwedUndo, runStates } from '../../run-types.ts'

/** Keys of the engine. Each keeps the outcome of a run whose key a later start has taken (`../create/key-reuse.ts`). */
export const replacedPrefix = 'durable/ended/~replaced.'
/** Keys of the engine, by owner and run. Each tells the owner that the inbox of its running run has changed. */
export const notificationPrefix = 'durable/bell/'

/** Marks the label of a claim that has prefetched its run. No version's name begins with a control character. */
const aheadPrefix = '\u0001'

const none: readonly never[] = []

/** The same shape, with a large `value` replaced by a reference. */
export type Stored<Of> = Of extends { readonly value: Uint8Array }
  ? Omit<Of, 'value'> & { readonly value: StoredValue }
  : Of

/** `member` is the name of the member that recorded the entry. */
export type StoredEntry = Stored<JournalEntry> & { readonly member?: string }

/** Items are delivered in the order of their ids. Ids that begin with "c" are taken by children and `cancelItem`. */
export type InboxItem = (Stored<Arrival> & { readonly spares?: readonly SpareMessage[] }) | typeof cancelItem
export const cancelItem = { kind: 'cancel', id: 'cancel' } as const

/** A later message with the key of an unread one: see `../wait/spare-messages.ts`. */
export type SpareMessage = Omit<Stored<Extract<Arrival, { kind: 'message' }>>, 'kind' | 'id' | 'senderKey'>

/** `value` is the result, or the CardumenError that waiting callers get. */
export interface EndedState {
  readonly kind: 'done' | 'failed' | 'cancelled'
  readonly atMs: number
  readonly value: StoredValue
  /**
   * Steps have run after the failure or the cancellation, and may have undone earlier ones, so a retry may be unsafe.
   */
  readonly mayBeUndone?: true
  /**
   * These four say whether a retry is safe, and what has become of the undos: a retry needs the option `force`; why it
   * may be unsafe; the run has steps whose undos a parent may still need; and a retry would keep earlier results. See
   * `Outcome`.
   */
  readonly needsForce?: true
  readonly retryObstacle?: RetryObstacle
  readonly hasOpenUndos?: true
  readonly keepsResults?: true
  /** The run has not begun, and continues as this one (`../execute/late-key.ts`). */
  readonly successor?: { readonly key: string; readonly runId: string; readonly isShared?: true }
}

export type StoredState =
  | {
      readonly kind: 'running'
      readonly owner: Address
      /** A problem to show to operators while the run is still executing. */
      readonly trouble?: string | undefined
      /**
       * The run is suspected of crashing its workers. If the owner dies now, the crash counts against it
       * (`../execute/trial.ts`).
       */
      readonly isOnTrial?: true | undefined
      /** The time that orders the run among ready runs, if it differs from `startedAtMs`. */
      readonly sinceMs?: number
    }
  | {
      readonly kind: 'ready'
      readonly sinceMs: number
      /** The run was running. It keeps its position and its slot in its queue. */
      readonly isInterrupted?: true
      /** Only a timer woke the run, so a worker whose clock is still before `sinceMs` has nothing to execute. */
      readonly isTimed?: true
      /** No call of `workOff` with less time left claims the run. Infinity asks for a whole call (`short-life.ts`). */
      readonly needsMs?: number
      /**
       * The run was too long for a whole call of `workOff`, so it has the lowest priority until it is claimed. This is
       * the priority that it gets back.
       */
      readonly ownPriority?: number
    }
  | {
      readonly kind: 'waiting'
      readonly wakeAtMs: number | undefined
      /** The names of the awaited messages. Left out if there are too many to store: any message then wakes the run. */
      readonly messages: readonly string[] | undefined
      /** About some of `messages`. Unset in older rows. */
      readonly notes?: readonly MessageNote[]
      /** A step waits for its next attempt. Unset in older rows. */
      readonly isBackingOff?: true
      /** The number of children that the run awaits. */
      readonly children: number
      /** The problem, if the run waits because it could not be executed. */
      readonly trouble?: string
      /**
       * A warning that the function may still have been busy outside of its steps. Correct programs can cause it, so
       * the run does not count as stuck.
       */
      readonly doubt?: string
      /** A member watches whether the function goes on (`../execute/parked-executions.ts`). */
      readonly isParked?: true
      /** The run is incompatible with all live code that may execute it. */
      readonly isMisfit?: true
    }
  | {
      readonly kind: 'stopped'
      readonly atMs: number
      readonly message: string
      readonly isMisfit?: true
      /** The run has stopped only for lack of time, so its code can still clean up after a cancellation. */
      readonly mayCleanUp?: true
    }
  | EndedState

/** The position of a job in its queue. */
export interface JobPlacement {
  /** The id of the queue's resource. */
  readonly queue: string
  readonly group: string
  readonly priority: StoredPriority
  /** A counter of the member that added the job. It orders the jobs added in the same millisecond. */
  readonly order: number
}

/** The fields of a run that its start decides. */
export interface RunSpec extends Retention {
  /** The module's identifier (`module-versions.ts`). */
  readonly module: string
  readonly functionName: string
  /** The encoded list of arguments. */
  readonly input: StoredValue
  readonly startedAtMs: number
  readonly deadlineAtMs?: number | undefined
  /** The key of the run that started this one, and whether it gets the outcome. */
  readonly parent?:
    | {
        readonly key: string
        readonly awaits: boolean
        readonly id?: string
        readonly isKeyChosen?: true
        /** The earliest deadline that the runs which await this one had at the call (`../control/awaited-children.ts`). */
        readonly deadlineAtMs?: number
      }
    | undefined
  /** Unset without a parent, and in older rows. */
  readonly lineage?: Lineage
  /** The ancestors whose concurrency slots this run may borrow, at most one for each queue (`lenders.ts`). */
  readonly lenders?: readonly Lender[] | undefined
  /** The run is a failure handler or descends from one, so its own failure starts none. */
  readonly isOfHandler?: true
  /** The run is a failure handler. Handlers in older rows lack this field, so that their replay does not change. */
  readonly isHandler?: true
  /** Tells this start from others with the same key. Unset if the key was generated. */
  readonly startId?: string | undefined
  /** Set if the key may be reused. The run's generations and offsets count from this number (`../create/key-reuse.ts`). */
  readonly instance?: number | undefined
  readonly job?: JobPlacement | undefined
  /** The delay is Infinity while the run is in the backlog of a schedule. */
  readonly delayMs?: number | undefined
  readonly retries?: Retries | undefined
  readonly attemptTimeoutMs?: number | undefined
  /** The option `crashes`: after this many crashes of its worker without progress, the run is stopped. */
  readonly crashes?: number | undefined
  readonly tags?: readonly string[] | undefined
  /** So many of the first `tags` are inherited (`inherited-tags.ts`). Children in older rows have inherited none. */
  readonly inheritedTagCount?: number | undefined
  /**
   * A step has started the run as a *shared* child, which several parents may await (`shared-calls.ts`). Unset in older
   * rows.
   */
  readonly isShared?: true | undefined
  /**
   * As in `JobSettings`. `carried` is the caller's context, such as a tenant. `given` is set while the run still lacks
   * its function's defaults, and lists the options that the caller has set. `place` has a group and a priority for a
   * queue that is not known yet.
   */
  readonly carried?: Uint8Array | undefined
  readonly given?: readonly string[] | undefined
  readonly place?: JobSettings['place']
  /**
   * Set while the run lacks its defaults: the period of its throttle, below which they must not lower the retention.
   */
  readonly throttledMs?: number | undefined
  /**
   * For a debounced or throttled run: the key of the row that leads later such starts to it (`../start/triggers.ts`).
   */
  readonly trigger?: string
  /** The keys of the earlier runs of that trigger that must finish first. Cleared before the run begins. */
  readonly follows?: readonly string[] | undefined
  /** For a fork: the source run, and the step before which the copied records end. */
  readonly forkedFrom?: { readonly key: string; readonly step: string; readonly occurrence: number }
  /** The span that started the run. It is the parent of every execution, on whichever member. */
  readonly traceContext?: TraceContext | undefined
}

/** The ancestors of a child, each as a hash of its key and id (`run-ancestors.ts`). */
export interface Lineage {
  /** Those above its parent, from the first on. */
  readonly above?: readonly string[]
  /** Their tags and those of the parent, each with the first ancestor that had it. */
  readonly tags?: readonly (readonly [tag: string, digest: string])[]
  /** The middle of `above` is left out. */
  readonly isCut?: true
  readonly lacksRoot?: true
}

export interface Lender {
  /** The id of the queue in which the run with this key keeps a slot. */
  readonly queue: string
  readonly key: string
}

/** The only version of the code that may execute a run (`../code/pins.ts`). */
export interface Pin {
  readonly version: string
  readonly release?: string | undefined
}

export interface RunRow extends RunSpec {
  readonly state: StoredState
  /** The versions of the code that has worked on the run, in order. */
  readonly versions: readonly string[]
  /** The code that the run has proved incompatible with (`incompatibilityOf`). */
  readonly misfits?: readonly string[] | undefined
  /**
   * When the run last had to wait or stop because no live code fitted it. Unset once it has recorded more, and in older
   * rows.
   */
  readonly setAsideAtMs?: number | undefined
  /**
   * The run was stopped for incompatible code, and is tried again on code that may be the same. If it stops at the same
   * point, that is not reported again.
   */
  readonly wasStopped?: true | undefined
  readonly pin?: Pin | undefined
  /** The version of a pin that an operator has removed. The run is not pinned to it again. */
  readonly unpinnedFrom?: string | undefined
  /** The declared key of a successor that exists already, and is being given this run's messages. */
  readonly passesTo?: string | undefined
  /**
   * Set if a worker has passed the run on to other code: the version or worker that should claim it
   * (`../decide/routing.ts`).
   */
  readonly referredTo?: string | undefined
  /**
   * `atMs` is the time of the journal's last entry, or else of the first attempt's end. `members` are the last few that
   * have added entries or ended an attempt, in order.
   */
  readonly recorded?: { readonly atMs: number; readonly members: readonly string[] } | undefined
  /**
   * The journal consists of this many separately stored pages, followed by `tail`, which has only the entries that mark
   * retries.
   */
  readonly pages: number
  readonly tail: readonly StoredEntry[]
  /** How many messages the run has taken from its inbox. */
  readonly received: number
  /**
   * How many messages the run's schemas have refused, with the latest reason and the value of `received` at that time.
   */
  readonly refused?: { readonly count: number; readonly reason: string; readonly received: number }
  /** How many executions have been lost since the journal last grew, because their thread or member died. */
  readonly losses: number
  /** The number of members lost in a row. Unset if the latest loss was that of a thread. */
  readonly memberLosses?: number | undefined
  /**
   * A member has died while it had prefetched this run. That was not counted as a loss, but the run may have been the
   * cause.
   */
  readonly wasSpared?: true | undefined
  /** How often a closing worker has interrupted the run, and how far the run had got then (`crash-counts.ts`). */
  readonly cutOffs?:
    | {
        readonly count: number
        readonly byMembers: number
        /** How many of them were the end of a call of `workOff`. Unset in older rows. */
        readonly byCalls?: number
        /**
         * The run has reached the limit while it was cleaning up, so it cannot be stopped. Its next owner ends it
         * without calling its code.
         */
        readonly isFinal?: true
        readonly at: string
      }
    | undefined
  /** The number of times in a row that the module has failed to load, and the time of the last failure. */
  readonly loadFailures?: { readonly count: number; readonly atMs: number } | undefined
  /** The time since which the run, cancelled or past its deadline, has been unable to clean up. */
  readonly obstructedAtMs?: number | undefined
  /** The end of the journal when an execution last ended without a report (`journalEndOf`). */
  readonly cutOffAt?: string | undefined
  /**
   * For a work without a stated release: the `serve` call that wrote all records, and the end of the journal at that
   * time. It shows whether the next execution has the same code (`../code/code.ts`).
   */
  readonly recordedBy?: string | undefined
  /** The failed attempts that were retried. `error` is the error of the last attempt, if it is small. */
  readonly failures?:
    | {
        readonly count: number
        readonly error: Uint8Array | undefined
        readonly latest?: readonly FailedAttempt[]
        /** Set if the function has postponed itself since the last failure. */
        readonly postponedUntilMs?: number
        /** The handler of the final failure was started. It is noted here because a retry of any release clears `failures`. */
        readonly isHandled?: true
        /** The run was forked after its final failure. */
        readonly isForked?: true
        /** The key of the latest such fork. Unset in older rows. */
        readonly replacedBy?: string
      }
    | undefined
  /** Stored before the first step begins, because a step has no record until it ends. With `declaresSteps`, the claim does that. */
  readonly hasSteps?: true | undefined
  /**
   * After a cancellation, only `step.cleanup` and undos begin. Unset in older rows, in which ordinary steps may clean
   * up too.
   */
  readonly skipsPlainSteps?: true | undefined
  /** The run has events, a log or progress (`output-rows.ts`). */
  readonly hasOutput?: true | undefined
  /** The call from `step.continueAs`, which replaces the call in `RunSpec`. */
  readonly continuation?: Continuation | undefined
  /** Large inputs that were replaced when a worker stored the outputs of its schemas. A deletion releases them too. */
  readonly formerInputs?: readonly StoredValue[] | undefined
  /** Set in older rows, whose step keys lack the `instance`. */
  readonly hasShortKeys?: true
  /** A sentence that names the steps that were unfinished when the function returned. */
  readonly unfinished?: string | undefined
  /** Says that a failure handler of an earlier run with this key has ended after this one. Older rows have other warnings too. */
  readonly warning?: string
  /** The length of the run's latest deadline, once a retry has moved or dropped that. */
  readonly deadlineMs?: number | undefined
  /** Replaces `job` while the run cleans up, because a cleanup does not wait in the queue. */
  readonly formerJob?: JobPlacement | undefined
  /**
   * The queue had `keepSlot` when the job was last claimed, so the job counts towards its concurrency even while it
   * waits.
   */
  readonly keepsSlot?: boolean
  /**
   * The job waits for its next attempt in a queue or group that runs one job at a time, so no later job may overtake
   * it. Its next claim clears this.
   */
  readonly keepsPlace?: true | undefined
  /**
   * The function is known to await something that is not a step. So its next execution keeps its slot during that wait,
   * instead of being *parked* (`../execute/parked-executions.ts`).
   */
  readonly staysAwake?: true | undefined
  /** The run has created *tokens*, secrets with which outside callers answer it (`../wait/run-tokens.ts`). */
  readonly hasTokens?: true
  /** The messages of starts that were unread when the function last began (`../start/start-with-message.ts`). */
  readonly unreadStarts?: string
  /** The run has called a child, whose outcome may arrive while the run fails. */
  readonly hasCalls?: true
  /**
   * The run has had a step with `cancellable: false` while it was calling a child. So only its own code may cancel its
   * children.
   */
  readonly shieldsCalls?: true
  /** An entry of the journal concerns an undo. */
  readonly hasUndos?: true | undefined
  /**
   * The run has begun an undo, or has recorded that a failed child may have. A new run with its key would reuse the
   * idempotency keys of the undone steps.
   */
  readonly hasUndone?: true
  /** The first undos that the run owes (`../undos/owed-undos.ts`). Never empty. */
  readonly owedUndos?: readonly OwedUndo[] | undefined
  /** The undos that were open at a `step.continueAs`. The run owes them unless it succeeds. */
  readonly earlierUndos?: readonly OwedUndo[] | undefined
  /** Set while an ended run is executed again only to repeat its undos: the outcome that it gets back afterwards. */
  readonly endedAs?: EndedState | undefined
  /**
   * Only undos are left to run, so the run may go to older code that has them. False once it has tried all live code.
   */
  readonly seeksUndo?: boolean | undefined
  /** The run's former key, from which the keys of its steps follow (`../undos/move-aside.ts`). */
  readonly movedFrom?: string
  /**
   * The run was moved to another key to keep its messages or its failure, and not only its undos. So it may be retried.
   */
  readonly keepsMessages?: true | undefined
  /** The run's journal is incomplete, as while it is being copied for a fork. The run can only be removed. */
  readonly isBeingRemoved?: true
}

/** A row that is being built, and that no other code has seen yet. */
export type DraftRow = { -readonly [Field in keyof RunRow]: RunRow[Field] }

/**
 * Every row begins here, with the fields that most runs get in the course of their lives. So rows have one shape in V8,
 * which makes them cheap to read and to copy.
 */
export function emptyRow(
  { module, functionName, startedAtMs }: Pick<RunSpec, 'module' | 'functionName' | 'startedAtMs'>,
  input: StoredValue,
  retentionMs: number,
  state: StoredState,
): DraftRow {
  return {
    module,
    functionName,
    input,
    startedAtMs,
    retentionMs,
    state,
    versions: none,
    pages: 0,
    tail: none,
    received: 0,
    losses: 0,
    startId: undefined,
    job: undefined,
    delayMs: undefined,
    retries: undefined,
    tags: undefined,
    hasSteps: undefined,
    skipsPlainSteps: true,
    hasOutput: undefined,
    recorded: undefined,
    recordedBy: undefined,
  }
}

/** An attempt of a whole run. The journal has nothing about it unless a step failed. */
export interface FailedAttempt {
  readonly attempt: number
  readonly atMs: number
  /** The time at which the next attempt was due. */
  readonly untilMs: number
  readonly failure: string
}

export interface Continuation {
  /** See `generationOf`. */
  readonly generation: number
  readonly functionName: string
  readonly input: StoredValue
  /**
   * When the receipts by which repeated messages are recognised may be deleted: those with a version below `revision`,
   * once the run's retention has passed since `atMs`.
   */
  readonly receipts: { readonly revision: number; readonly atMs: number }
}

export interface StoredRun {
  readonly key: string
  readonly row: RunRow
  readonly version: number
  /** The row can be read again, but the store still counts the run as stopped (`set-aside.ts`). */
  readonly isSetAside?: true
  /**
   * Its owner has prefetched it (`claimAhead`), and has not written since. So it may still wait for a slot, or may have
   * begun.
   */
  readonly isAhead?: true
}

export function queueOf({ job, formerJob }: Pick<RunRow, 'job' | 'formerJob'>): string | undefined {
  return (job ?? formerJob)?.queue
}

/** How much time the run's latest deadline has given it. */
export function deadlineMsOf({ deadlineMs, deadlineAtMs, startedAtMs }: RunRow): number | undefined {
  return deadlineMs ?? (deadlineAtMs === undefined ? undefined : deadlineAtMs - startedAtMs)
}

/** Whether the run has ended or stopped. */
export function isFinished(state: StoredState): state is Extract<StoredState, { readonly kind: FinishedState }> {
  return hasEnded(state) || state.kind === 'stopped'
}

export function hasEnded(state: StoredState): state is EndedState {
  return state.kind === 'done' || state.kind === 'failed' || state.kind === 'cancelled'
}

/** The run's outcome, also while it repeats undos. */
export function endOf({ state, endedAs }: RunRow): EndedState | undefined {
  return hasEnded(state) ? state : endedAs
}

/** Whether the run has a queue, a delay, further attempts or a time limit for them. */
export function isJob({ job, delayMs, retries, attemptTimeoutMs }: JobSettings<unknown>): boolean {
  return (job ?? delayMs ?? retries ?? attemptTimeoutMs) !== undefined
}

/**
 * Whether no step has begun. Such a run has nothing to clean up, and calling its function might do its work, so a
 * cancellation ends it without running its code.
 */
export function isUntouched(row: Pick<RunRow, 'hasSteps' | 'pages' | 'tail'>): boolean {
  return row.hasSteps !== true && !hasRecords(row)
}

export function hasRecords({ pages, tail }: Pick<RunRow, 'pages' | 'tail'>): boolean {
  return pages > 0 || tail.some(isRecord)
}

export function isRecord({ kind }: StoredEntry): boolean {
  return kind !== 'retried'
}

/**
 * Identifies the current end of the journal. It changes with every record, so a field that stores it needs no clearing.
 */
export function journalEndOf({ continuation, pages, tail }: RunRow): string {
  return `${continuation?.generation ?? 0}.${pages}.${tail.filter(isRecord).length}`
}

/** The parts of `cutOffAt`, unless that is about the journal before a `step.continueAs`. */
export function cutOffEndOf({
  cutOffAt,
  continuation,
}: RunRow): { readonly pages: number; readonly records: number } | undefined {
  const [generation, pages = 0, records = 0] = cutOffAt?.split('.').map(Number) ?? []
  return generation === (continuation?.generation ?? 0) ? { pages, records } : undefined
}

/** Tells a run from earlier and later ones with its key. */
export function runIdOf({ startId, startedAtMs }: RunSpec): string {
  return startId ?? String(startedAtMs)
}

/**
 * The *generation* of the run, a number in the idempotency keys of its steps. It grows with each `step.continueAs`. A
 * child whose key is derived from its parent's counts from 0: that key already sets it apart from the children of other
 * runs, and a restart must reuse the same step keys.
 */
export function generationOf(row: RunRow): number {
  return row.continuation?.generation ?? firstGenerationOf(row)
}

export function firstGenerationOf({ instance = 0, parent, hasShortKeys }: RunRow): number {
  return (parent !== undefined && parent.isKeyChosen !== true) || hasShortKeys === true ? 0 : instance
}

/** Tells a journal from those of earlier and later generations and runs with its key. */
export function journalIdOf({ row }: Pick<StoredRun, 'row'>): string {
  return `${runIdOf(row)} ${generationOf(row)}`
}

export function replacedKeyOf(key: string, runId: string): string {
  return `${replacedPrefix}${runId}/${key}`
}

/** The staged writes of one run take effect in order. */
export function runPartitionOf(key: string): string {
  return `run ${JSON.stringify(key)}`
}

export function outcomeIdOf(child: string): string {
  return `child/${child}`
}

export function notificationPrefixOf(owner: Address): string {
  return `${notificationPrefix}${owner}/`
}

/** The part of `prefix` that belongs to one run or module. */
export function scoped(prefix: string, name: string): string {
  return `${prefix}${JSON.stringify(name)}/`
}

/** A run that has failed or was cancelled keeps its pin, for a retry. So does one that owes an undo. */
export function pinOf({ pin, state, owedUndos }: Pick<RunRow, 'pin' | 'state' | 'owedUndos'>): Pin | undefined {
  return state.kind === 'done' && owedUndos === undefined ? undefined : pin
}

/** The fields that most runs have are stored by position, with null if they are unset. Others keep their names. */
export type PackedDetails = readonly [
  retentionMs: number,
  state: PackedState,
  versions: RunRow['versions'],
  pages: number,
  tail: RunRow['tail'],
  received: number,
  losses: number,
  others: Partial<RunRow> | null,
  startId: string | null,
  retries: readonly [attempts: number, initialMs: number, factor: number, maxMs: number, jitter: number | null] | null,
  hasSteps: true | null,
  recorded: readonly [atMs: number, members: readonly string[]] | null,
  recordedBy: string | null,
  skipsPlainSteps?: true | null,
]

export const stateCodes = { ready: 0, running: 1, done: 2 } as const

/** The states that every run goes through are stored by position, unless they have further details. */
export type PackedState =
  | readonly [code: typeof stateCodes.ready, sinceMs: number]
  | readonly [code: typeof stateCodes.running, sinceMs: number | null, owner: Address]
  | readonly [code: typeof stateCodes.done, atMs: number, value: StoredValue]
  | StoredState

/** The arguments of the start, and those of the latest `step.continueAs`. */
export type PackedInput = readonly [first: StoredValue, continued?: StoredValue]

/**
 * Decodes a run. A claim or an expired timer changes a run's state without rewriting its row, so this applies those.
 * @throws CardumenError `state-damaged`, `state-newer`.
 */
export function runOf(entry: RunEntry): StoredRun {
  const { key, version, facts, claim } = entry
  const row = writtenRowOf(entry)
  if (facts.flag === 'unreadable') return { key, version, row, isSetAside: true }
  if (claim !== undefined) {
    const label = claim.label.replace(aheadPrefix, '')
    return { key, version, row: asClaimed(row, facts, { ...claim, label }), ...(isAhead(entry) && { isAhead: true }) }
  }
  if (facts.state !== 'ready' || row.state.kind !== 'waiting') return { key, version, row }
  return { key, version, row: { ...row, state: { kind: 'ready', sinceMs: facts.dueMs ?? 0, isTimed: true } } }
}

/**
 * The row as it was last written, before a claim or its due time. The store keeps a row in three pieces: the *facts*
 * that it can query, the opaque *details*, and the input (`run-facts.ts`). This puts them together again.
 * @throws CardumenError `state-damaged`, `state-newer`.
 */
export function writtenRowOf({ key, facts, details, input }: RunEntry): RunRow {
  const name = rowNameOf(key)
  const packed = decodeRow({ key: name, value: details })
  const inputs = decodeRow({ key: name, value: input })
  if (!isPackedDetails(packed) || !Array.isArray(inputs)) throw malformed(name)
  // Destructuring as an array would allocate an iterator.
  const { 0: first, 1: continued = first } = inputs as unknown as PackedInput
  const { queue, group, order, tags } = facts
  const row = unpackedRow(packed, facts, first)
  const priority = (row.state.kind === 'ready' ? row.state.ownPriority : undefined) ?? facts.priority
  const job = queue === '' ? undefined : { queue, group, priority, order }
  // The store calls a job *exempt* when it has left its queue to clean up. Its one fact `isInterrupted` stands for both
  // the state's `isInterrupted` and `keepsPlace`.
  if (facts.isExempt) row.formerJob = job
  else row.job = job
  if (facts.keepsSlot) row.keepsSlot = true
  if (facts.isInterrupted && !('isInterrupted' in row.state)) row.keepsPlace = true
  if (tags !== undefined && tags.length > 0) row.tags = tags
  if (row.continuation !== undefined) row.continuation = { ...row.continuation, input: continued }
  if (row.hasSteps === true && hasFailedWithoutStep(row)) row.hasSteps = undefined
  return row
}

/**
 * Whether `hasSteps` is wrongly set. Older rows have it also for a job whose function had steps only in other jobs. A
 * step that has begun leaves a record or a `cutOffAt` by the time its attempt has failed, so a failed job without
 * either had no step.
 */
function hasFailedWithoutStep(row: RunRow): boolean {
  const { state, failures, cutOffAt, losses } = row
  if (hasRecords(row) || cutOffAt !== undefined || losses > 0) return false
  if (state.kind !== 'waiting') return state.kind === 'failed'
  return failures !== undefined && state.messages?.length === 0 && state.trouble === undefined
}

function unpackedRow(packed: PackedDetails, facts: RunFacts, input: StoredValue): DraftRow {
  const { 0: retentionMs, 1: state, 7: others, 9: retries, 11: recorded } = packed
  const row = emptyRow(facts, input, retentionMs, unpackedState(state))
  row.versions = packed[2]
  row.pages = packed[3]
  row.tail = packed[4]
  row.received = packed[5]
  row.losses = packed[6]
  row.startId = packed[8] ?? undefined
  row.hasSteps = packed[10] ?? undefined
  row.recordedBy = packed[12] ?? undefined
  row.skipsPlainSteps = packed[13] ?? undefined
  if (recorded) row.recorded = { atMs: recorded[0], members: recorded[1] }
  if (retries) {
    const { 0: attempts, 1: initialMs, 2: factor, 3: maxMs, 4: jitter } = retries
    row.retries =
      jitter === null ? { attempts, initialMs, factor, maxMs } : { attempts, initialMs, factor, maxMs, jitter }
  }
  return others === null ? row : Object.assign(row, others)
}

function unpackedState(state: PackedState): StoredState {
  if ('kind' in state) return state
  switch (state[0]) {
    case stateCodes.ready:
      return { kind: 'ready', sinceMs: state[1] }
    case stateCodes.running:
      return state[1] === null
        ? { kind: 'running', owner: state[2] }
        : { kind: 'running', owner: state[2], sinceMs: state[1] }
    case stateCodes.done:
      return { kind: 'done', atMs: state[1], value: state[2] }
  }
}

/** A claim's label is the version of the worker's code, after a prefix if the claim is made ahead. */
export function labelOf(version: string, isMadeAhead: boolean): string {
  return isMadeAhead ? aheadPrefix + version : version
}

export function isAhead({ claim }: RunEntry): boolean {
  return claim?.label.startsWith(aheadPrefix) === true
}

/**
 * The row as a claim has changed it. `label` must be the bare version, without `aheadPrefix`. `isMarked` means that the
 * function declares steps: the owner may then begin one without a write, so the row counts as having steps.
 */
export function asClaimed(row: RunRow, facts: RunFacts, { label, isMarked }: NonNullable<RunEntry['claim']>): RunRow {
  const state = { kind: 'running', owner: facts.owner as Address, sinceMs: facts.dueMs ?? row.startedAtMs } as const
  // A job may work outside of steps and leave no record, so the claim records the version that begins it.
  const isFirst = row.job !== undefined && label !== '' && row.pin === undefined
  const versions = isFirst && (row.versions.length === 0 || isUntouched(row)) ? [label] : row.versions
  const hasSteps = isMarked && row.continuation === undefined ? true : row.hasSteps
  return { ...row, state, versions, hasSteps }
}

/** Checks the fields that readers use without checking them again. */
function isPackedDetails(content: unknown): content is PackedDetails {
  if (!Array.isArray(content) || typeof content[0] !== 'number' || typeof content[3] !== 'number') return false
  return isPackedState(content[1]) && Array.isArray(content[2]) && isJournalPart(content[4])
}

function isPackedState(state: unknown): boolean {
  if (Array.isArray(state))
    return state[0] === stateCodes.ready || state[0] === stateCodes.running || state[0] === stateCodes.done
  const kind = (state as Partial<StoredState> | undefined)?.kind
  return kind !== undefined && runStates.includes(kind)
}

export function isJournalPart(content: unknown): content is StoredEntry[] {
  return Array.isArray(content) && content.every(hasKind)
}

export function hasKind(content: unknown): boolean {
  return typeof (content as { readonly kind?: unknown } | undefined)?.kind === 'string'
}

/** Whether the error is about one row, which is damaged or in a later format. */
export function isUnreadable(error: unknown): error is CardumenError {
  return isCardumenError(error, 'state-damaged') || isCardumenError(error, 'state-newer')
}

export const unlessUnreadable = recoverWith(undefined, 'state-damaged', 'state-newer')

/** The error with which `read` refuses a row, if it does. */
export function flawOf(read: () => unknown): CardumenError | undefined {
  try {
    read()
    return undefined
  } catch (error) {
    if (isUnreadable(error)) return error
    throw error
  }
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export async function readRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  const [entry] = await engine.runs.read([key])
  return entry && runOf(entry)
}

/** Leaves out the runs that do not exist or cannot be read. */
export async function readableRunsAt(engine: Engine, keys: readonly string[]): Promise<StoredRun[]> {
  return readableRunsOf(await engine.runs.read(keys))
}

export function readableRunsOf(entries: readonly RunEntry[]): StoredRun[] {
  return entries.flatMap((entry) => readableRunOf(entry) ?? [])
}

/**
 * Yields all pages of a query, from `first` on. No page is empty.
 * @param runsMaxAfter - chooses the size of the page that follows a full one.
 */
export async function* foundPages(
  store: Pick<RunStore, 'find'>,
  selector: RunSelector,
  first: RunPage = { by: 'key', runsMax: 128 },
  runsMaxAfter: (entries: readonly RunEntry[]) => number = () => first.runsMax,
): AsyncGenerator<readonly RunEntry[]> {
  for (let page = first; ;) {
    const entries = await store.find(selector, page)
    const last = entries.at(-1)
    if (last === undefined) return
    yield entries
    if (entries.length < page.runsMax) return
    const after = { key: last.key, ms: page.by === 'key' ? undefined : last.facts[page.by] }
    page = { ...page, after, runsMax: runsMaxAfter(entries) }
  }
}

/** Undefined for a row that is damaged or in a later format, which must not hold up the work on other runs. */
export function readableRunOf(entry: RunEntry): StoredRun | undefined {
  try {
    return runOf(entry)
  } catch (error) {
    return unlessUnreadable(error)
  }
}

export function missingRow(key: string): CardumenError {
  return new CardumenError('state-damaged', `The row ${key} is missing; restore the state from a backup.`)
}

/** The key under which this run goes on, if it has taken its declared key late (`../execute/late-key.ts`). */
export function laterKeyOf({ state, passesTo }: RunRow): string | undefined {
  return hasEnded(state) ? state.successor?.key : passesTo
}

/** The key no longer names a run of its own. `withStoredKey` catches this, and asks again with the later key. */
export class KeySuperseded extends CardumenError {
  readonly laterKey: string

  constructor(laterKey: string) {
    super('run-unknown', `The run continues as ${JSON.stringify(laterKey)}, the key that its arguments give.`)
    this.laterKey = laterKey
  }
}

/**
 * Never resolves to a row that only points to a later key, so no caller can mistake that for a cancelled run.
 * @throws CardumenError `run-unknown`, which is a `KeySuperseded` for such a row.
 */
export async function existingRun(engine: Engine, key: string): Promise<StoredRun> {
  const run = await existingRow(engine, key)
  const laterKey = laterKeyOf(run.row)
  if (laterKey !== undefined) throw new KeySuperseded(laterKey)
  return run
}

/** Like `existingRun`, for a caller that needs the row under this very key. */
export async function existingRow(engine: Engine, key: string): Promise<StoredRun> {
  const run = await readRun(engine, key)
  if (run === undefined) throw unknownRun()
  return run
}

export function stoppedRun(message: string): CardumenError {
  return new CardumenError('run-stopped', message, {
    executed: 'unknown',
    hint: '"cardumen work runs --stuck" shows how to continue it.',
  })
}

export function unknownRun(): CardumenError {
  return new CardumenError('run-unknown', 'There is no such run: it was never started, or its retention has ended.', {
    hint: '"cardumen work runs" lists the runs.',
  })
}
