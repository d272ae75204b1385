/**
 * The caller's side of durable runs: it implements `system.runs` and the handle that a start returns. A *run* is one
 * call of a durable function. It is stored under a key, so that it survives crashes. A job is a run with a queue, a
 * delay or several attempts.
 *
 * A job's life begins here. `start` checks the call, and has `start/starter.ts` store it for a worker to claim. The
 * other methods find runs by key, await their results, send them messages, and cancel, retry or delete them. All of
 * this uses only the engine (the shared database), so no worker has to be alive.
 *
 * A program can also write a start or a message inside its own database transaction. Such a *staged write* is applied
 * to the engine some time after that commit. So an operation here first applies the staged writes that concern its
 * runs.
 *
 * The file also re-exports what other folders may use of this one.
 *
 * A *member* is this process's membership of the system. If it is lost, the process *rejoins* as a new member with a
 * new client, so handles call `#latest`, and calls wait at the *gate* meanwhile. A *guard* carries the time limit of
 * one request, and tracks whether it may have written. A *plan* is a checked start that has not been stored yet.
 */
import { showCallSite } from '../../base/call-site.ts'
import { invalidOption, isCardumenError, recoverWith, restated } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { Counters } from '../../base/counters.ts'
import { Lazy } from '../../base/lazy.ts'
import { checkCount, checkList, checkOneOf, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { refusingMethods } from '../model/foreign-names.ts'
import { tagCharactersMax } from '../model/job-options.ts'
import { keyOfText } from '../model/run-keys.ts'
import { runSpan, type Span, within } from '../../platform/tracer.ts'
import { workNameOf } from '../../platform/work-modules.ts'
import { type MemberGate, openGate } from '../../core/store/member-gate.ts'
import {
  checkText,
  encodeAs,
  type Request,
  request,
  checkRequestOptions,
  type WriteGuard,
} from '../../core/store/engine-request.ts'
import type { Staged, StagedWrites } from '../../core/store/staged-writes.ts'
import type { RemoteTarget } from '../model/start-target.ts'
import { type MessageDefinition, nameCharactersMax, withValue } from '../message-definition.ts'
import { checkWrite } from '../replay/step.ts'
import { parseToken, spareAnswer, tokenRefusal } from '../replay/values/token-text.ts'
import {
  type CancelOptions,
  type DescribeOptions,
  type Erasure,
  type ErasureOptions,
  type EventsOptions,
  type Exclusion,
  type ForkOptions,
  type OwedUndoOptions,
  type RetryOptions,
  type RunCallOptions,
  type RunCancellation,
  type RunCancellationOptions,
  type RunChangeOptions,
  type RunDeletion,
  type RunDeletionOptions,
  type RunDescription,
  type RunEvent,
  type RunFilter,
  type RunHandle,
  type Runs,
  type RunSearch,
  type RunSearchPage,
  runStates,
  type RunStatus,
  type RunSummary,
  type SendOptions,
  type StartedRun,
  type StartOptions,
  type UnchangedRun,
  type WatchRunOptions,
} from '../run-types.ts'
import {
  afterTrial,
  cancelRun,
  endsAsBefore,
  failsAgain,
  retryRun,
  runNow,
  unpinRun,
} from './control/cancel-and-retry.ts'
import { cancelRuns } from './control/cancellation.ts'
import { pinProblemOf } from './code/pins.ts'
import { deleteRuns } from './control/deletion.ts'
import { erase, type ErasureParts } from './erase/erasure.ts'
import { unsettledHandlerOf } from './control/late-handlers.ts'
import { judgeAfterReviews, withoutReview } from './control/review.ts'
import { checkStrictFilter } from './read/strict-filter.ts'
import type { FailureReports } from './end/failure-reports.ts'
import type { StuckWarnings } from './read/stuck-warnings.ts'
import { removeDamagedRun } from './read/damaged-rows.ts'
import { Endings, type FinalState } from './end/run-endings.ts'
import { readEvents } from './output/event-reader.ts'
import { describeRun, type PageReader, readerOf, searchRuns, storedProblemOf, summariesOf } from './read/inspect.ts'
import { type OutputSource, readLog } from './output/output-reader.ts'
import { readStatus } from './output/status-reader.ts'
import { criteriaOf } from './read/run-filter.ts'
import { findRun, withStoredKey } from './read/stored-keys.ts'
import type { Situation } from './wait/stuck-children.ts'
import { CommittedStarts, type HeldStart, mayMatch } from './start/committed-starts.ts'
import { overdueProblemOf, readWorkedOff } from './code/worked-off.ts'
import { type Fork, forkRun, type RefusedFork } from './start/fork.ts'
import { firstMessageOf, messageOf } from './start/given-messages.ts'
import { type ManualMessage, sendManually, type SentMessage } from './start/manual-messages.ts'
import { startWithMessage } from './start/start-with-message.ts'
import { partitionsOfJob, withDefaultsIfAny } from './start/run-partitions.ts'
import { Starter } from './start/starter.ts'
import type { PlannedStart } from './create/planner.ts'
import { type Started, type StartParts, Starts } from './create/run-creation.ts'
import { isSuperseded, startTriggered, type Trigger, triggerOf } from './start/triggers.ts'
import { isBeingCancelled, retryWhileCancelling } from './state/cancelling.ts'
import { endedTokenOf } from './control/ended-tokens.ts'
import { judgeFamily } from './control/kept-by-retry.ts'
import { heldUntilMsOf, mayBeHeld, storeMessage } from './wait/inbox-messages.ts'
import { type LaterMessages, messagesBehind, type SendTurn } from './wait/later-messages.ts'
import type { Message } from './wait/spare-messages.ts'
import {
  existingRun,
  hasEnded,
  isUnreadable,
  readRun,
  runPartitionOf,
  stoppedRun,
  type StoredRun,
  unlessUnreadable,
} from './state/rows.ts'
import { completeToken } from './wait/run-tokens.ts'
import {
  checkChangeOptions,
  defaultExclusionsOf,
  checkExclusions,
  type Reason,
  refusedRetry,
  unchangedRun,
} from './control/unchanged.ts'
import { retryUndos, waiveUndos } from './control/retry-and-waive.ts'

export { checkedValueOf } from './start/given-messages.ts'
export { isOpenToken } from './wait/run-tokens.ts'
export {
  delayedState,
  noChange,
  operationCountOf,
  type RunChange,
  together,
  updateOf,
  writtenBytesOf,
} from './state/run-transactions.ts'
export { enter } from './state/transitions.ts'
export { isSameRelease } from './code/configurations.ts'
export { dutySetter, oldestAmong, shareOf } from './code/duties.ts'
export {
  flawOf,
  foundPages,
  hasEnded,
  isUnreadable,
  queueOf,
  readableRunOf,
  readableRunsAt,
  readableRunsOf,
  readRun,
  type RunRow,
  scoped,
  type StoredRun,
  unlessUnreadable,
} from './state/rows.ts'
export { unfinishedRun, untilFinished } from './end/run-endings.ts'
export type { LocalWork } from './code/code.ts'
export { type Declaration, declarationPrefix, type LimitsReview, type Reviewer } from './code/declarations.ts'
export { type KnownVersion, rankAmong, type ReleaseOrder, versionOf } from './code/release-order.ts'
export { liveScopes, ownScopes, without, type WorkerScope } from './code/claim-scopes.ts'
export { isRouteOfNeed, lastTurnRoute, ShortLife } from './state/short-life.ts'
export { isLongDue, overdueAfterMs, readAllWorkedOff, readWorkedOff, storeWorkedOff } from './code/worked-off.ts'
export { Reserve } from './code/held-job-reserve.ts'
export { type CountOrHeld, withHeldRuns } from './read/held-runs.ts'
export { mayAnyRepeat, withUser } from './read/repeating-runs.ts'
export { readableRunsNamed } from './read/stored-keys.ts'
export { labelOf } from './state/rows.ts'
export { Slots } from './code/work-slots.ts'
export { cancelQueued, isQueued, keepCancellations } from './control/bulk-changes.ts'
export { checkChangeOptions, unchangedRun } from './control/unchanged.ts'
export { cancelRun } from './control/cancel-and-retry.ts'
export { Deletion, type DeletionRules } from './control/deletion.ts'
export { withoutAwaitedHeirs } from './control/left-to-parents.ts'
export { inheritsTag } from './state/inherited-tags.ts'
export { purgeRuns } from './end/retention.ts'
export {
  anyWorkerOf,
  type KnownWorker,
  type LiveCandidate,
  readWorkerRow,
  KnownWorkers,
} from './code/live-workers.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'
export { type CommittedStarts, mayJoinQueue, mayMatch } from './start/committed-starts.ts'
export type { PlannedStart } from './create/planner.ts'
export type { RefusedFork, ReplacedOnce } from './start/fork.ts'
export type { Declared, Destination, RunTemplate, Starts } from './create/run-creation.ts'
export type { RunCallOptions, RunHandle, Runs, StartOptions } from '../run-types.ts'
export type { RunContext } from './execute/run-record.ts'
export type { Refusal, RunTable } from './claim/owned-runs.ts'
export { isWithdrawable } from './state/withdrawals.ts'
export { claimedJobsIn, recallQueue, untilClaimsSettled, withdrawJobs } from './state/fresh-claims.ts'

const handlePrototype = Object.defineProperties({}, refusingMethods('run'))
const ownOutcomeMsMax = 1_000
const changeOptionNames = ['onUnchanged', 'signal', 'timeoutMs'] as const
const filterNames = [
  'state',
  'functionName',
  'tag',
  'prefix',
  'queue',
  'release',
  'sinceMs',
  'untilMs',
  'error',
  'awaits',
  'owesUndos',
  'text',
  'redact',
  'signal',
  'timeoutMs',
] as const

export interface DurableParts extends StartParts, Pick<ErasureParts, 'collectValues' | 'replacedStates'> {
  readonly reports?: FailureReports
  readonly warnings: StuckWarnings | undefined
  /** @throws CardumenError `transaction-refused` if the engine has no staging. */
  staged(this: void): Promise<StagedWrites>
  /** Returns the client of the current member, which changes when the process rejoins. Default: this client. */
  readonly latest?: () => DurableClient
  readonly gate?: () => MemberGate
}

const stagedRuns = new Lazy(() => import('./start/staged-runs.ts'))

export class DurableClient implements Runs {
  /** Builds the writes that create runs. */
  readonly starts: Starts
  /**
   * Applies the staged starts that have been committed. One is *held* while it cannot take effect, for example because
   * an earlier run with its key is still cleaning up.
   */
  readonly committed: CommittedStarts
  readonly #starter: Starter
  readonly #parts: DurableParts & { readonly starts: Starts }
  /** The runs whose results this member is waiting for. */
  readonly awaitedKeys: Counters = new Counters()
  readonly #endings: Endings
  /** By key, the latest message or trigger being sent. The next write for that key waits for it, to keep the order. */
  readonly #sending = new Map<string, { readonly turn: SendTurn; readonly ended: Promise<unknown> }>()
  /** Settles when the latest start that brings a message has decided on its run's key. */
  #keying: Promise<unknown> | undefined
  /**
   * The latest call that waits for an asynchronous schema to check its input, by the work's URL or by `messageLineOf`.
   * Later calls wait behind it, so that a slow check cannot reorder them.
   */
  readonly #accepting = new Map<string, Promise<unknown>>()
  /** Set once this process has staged a write. */
  #staged: StagedWrites | undefined

  constructor(parts: DurableParts) {
    this.starts = new Starts(parts)
    this.#parts = { ...parts, starts: this.starts }
    this.committed = new CommittedStarts(parts.member, parts.staged)
    this.#starter = new Starter({ ...this.#parts, committed: this.committed })
    this.#endings = new Endings(parts.member, this.#parts)
  }

  start(target: RemoteTarget, args: readonly unknown[]): Promise<StartedRun> {
    const span = this.#parts.member.tracer?.start(runSpan('producer', target.url, target.functionName))
    return span === undefined ? this.#start(target, args) : within(span, () => this.#start(target, args, span))
  }

  /**
   * Checks a start, and stores it in one of four ways: merged with others by `debounce` or `throttle` (a *trigger*),
   * staged in the caller's transaction, together with a first message, or by itself. Before that, it waits for any
   * asynchronous schema to accept the arguments and the message.
   */
  async #start(target: RemoteTarget, args: readonly unknown[], span?: Span): Promise<StartedRun> {
    let plan = this.starts.planner.planOf(target, args)
    const options: StartOptions & RunCallOptions = target.options
    const trigger = triggerOf(options)
    checkWrite(target.functionName, 'start')
    if (plan.accepting !== undefined || this.#accepting.has(plan.url)) {
      const input = await this.#whenAccepted(plan.url, about('start', plan.key, plan), plan.accepting)
      plan = { ...plan, input: input ?? plan.input }
    }
    if (trigger !== undefined)
      return await this.#gate.call(plan, (rest) => this.#latest.#trigger(rest, trigger, span), 'if-not-executed')
    span?.set('cardumen.run.key', plan.key)
    const { transaction } = options
    const given = options.message === undefined ? undefined : firstMessageOf(this.starts.planner, plan, options.message)
    const message = given?.message
    if (given !== undefined) {
      // `openKey` is set while the work's stored defaults may still derive the key from the arguments.
      const line = messageLineOf(plan.openKey === undefined ? plan.key : plan.url)
      if (given.checking !== undefined || this.#accepting.has(line))
        await this.#whenAccepted(line, about('start', plan.key, plan), given.checking)
    }
    // A message that is sent again must go to the same run.
    if (message !== undefined && plan.openKey !== undefined && transaction === undefined)
      plan = { ...plan, ...(await this.#gate.call(plan, (rest) => this.#latest.#fixKey(rest), 'always')) }
    // Repeating the call after a rejoin is safe: the new member recognises this start by the plan's key and id.
    const run = await this.#gate.call(
      plan,
      (rest) => this.#latest.#store(rest, message, transaction),
      transaction === undefined ? 'always' : 'never',
    )
    if (plan.openKey !== undefined) span?.set('cardumen.run.key', run.key)
    return run
  }

  /** Awaits a schema's check. Calls with the same `line` resolve in the order in which they were made. */
  #whenAccepted<Value>(
    line: string,
    asked: Request,
    accepting: Promise<Value> | undefined,
  ): Promise<Value | undefined> {
    const earlier = this.#accepting.get(line)
    const accepted = request(this.#parts.member, asked, async () => {
      await earlier
      return await accepting
    })
    const settled = Promise.allSettled([earlier, accepted]).then(() => {
      if (this.#accepting.get(line) === settled) this.#accepting.delete(line)
    })
    this.#accepting.set(line, settled)
    return accepted
  }

  /** Decides the run's key before the start is sent. Calls resolve in order, so that their messages stay in order. */
  async #fixKey(plan: PlannedStart): Promise<Pick<PlannedStart, 'key' | 'isKeyDrawn' | 'startId'>> {
    const fixing = request(
      this.#parts.member,
      about('start', plan.key, plan),
      async () => await this.starts.withFixedKey(plan, await this.starts.templateOf(plan)),
    )
    this.#keying = Promise.allSettled([this.#keying, fixing]).then(() => undefined)
    await this.#keying
    const { key, isKeyDrawn, startId } = await fixing
    return { key, isKeyDrawn, startId }
  }

  /** Starts a run for a tool, which names the module by its identifier and never executes it. */
  async startIn(
    module: string,
    functionName: string,
    args: readonly unknown[],
    options: StartOptions & RemoteTarget['options'],
  ): Promise<StartedRun> {
    const plan = this.starts.planner.planOf({ url: module, functionName, options }, args)
    return await this.#store({ ...plan, isIdentified: true }, undefined, undefined)
  }

  /**
   * Starts a fork for a tool. If `from` is a step's name, the fork restarts at that step. If it is a list of arguments,
   * the fork calls the run's original function with them, and keeps no recorded step.
   */
  async startAgain(
    source: string,
    from: string | readonly unknown[],
    { once, ...options }: ForkOptions & Pick<Fork, 'once'>,
  ): Promise<StartedRun | RefusedFork> {
    if (typeof from === 'string') return await this.#fork(keyOfText(source), from, options, { once })
    return await this.#fork(keyOfText(source), '', options, { once, input: encodeAs('args', from, contentBytesMax) })
  }

  /**
   * Stores a start that is not a trigger. If the defaults could still choose its key, `openKey.tried` has the one used.
   */
  async #store(plan: PlannedStart, message: Message | undefined, transaction: unknown): Promise<StartedRun> {
    if (transaction !== undefined) return await this.#stageStart(plan, message, transaction)
    const starting =
      message === undefined ? this.#starter.start(plan, about('start', plan.key, plan)) : this.#startWith(plan, message)
    const { isNew, runId } = await starting
    return startedRun(this.#handleOf(plan.openKey?.tried ?? plan.key, runId), isNew)
  }

  async #trigger(plan: PlannedStart, trigger: Trigger, span: Span | undefined): Promise<StartedRun> {
    const { signal, timeoutMs, url, functionName } = plan
    const asked = { subject: `${trigger.kind} ${JSON.stringify(trigger.key)}`, signal, timeoutMs }
    // No run key begins with "/", so this key cannot collide with a run's in `#sending`.
    const key = await this.#inOrder(`/${url} ${functionName} ${trigger.key}`, asked, (guard) =>
      this.#afterStagedStarts(plan, guard, () => startTriggered(this.#parts, plan, trigger, guard)),
    )
    span?.set('cardumen.run.key', key)
    return startedRun(this.#handleOf(key), key === plan.key)
  }

  #startWith(plan: PlannedStart, message: Message): Promise<Started> {
    return this.#inOrder(plan.key, about('start', plan.key, plan), (guard) =>
      this.#afterStagedStarts(plan, guard, async () => {
        return await startWithMessage(this.#parts, plan, await this.starts.templateOf(plan), message, guard)
      }),
    )
  }

  /** Calls `start` after the staged writes for the same run, group or ordered queue, which it must not overtake. */
  #afterStagedStarts<Answer>(plan: PlannedStart, guard: WriteGuard, start: () => Promise<Answer>): Promise<Answer> {
    const catchUp = async (): Promise<void> => {
      const { job } = await withDefaultsIfAny(this.starts, await this.starts.templateOf(plan))
      await this.committed.untilClear([runPartitionOf(plan.key), ...partitionsOfJob(job)], guard)
    }
    return this.committed.follow(guard, catchUp, start)
  }

  async #stageStart(plan: PlannedStart, message: Message | undefined, transaction: unknown): Promise<StartedRun> {
    const [staged, { stageStart }] = await this.#loadStaging()
    const start = await stageStart(this.#parts, staged, transaction, plan, message, about('start', plan.key, plan))
    return startedRun(this.#handleOf(start.plan.key, start.plan.startId, start), start.isNew)
  }

  get<Result = unknown>(key: string): RunHandle<Result> {
    return this.#handleOf(keyOfText(key)) as RunHandle<Result>
  }

  /** Sends a message for a tool such as the command line, which does not have the message's schema. */
  sendManually(key: string, message: ManualMessage): Promise<SentMessage> {
    return sendManually(this.#parts, this.get(key), message)
  }

  async completeToken(text: string, value?: unknown, options: RunCallOptions = {}): Promise<void> {
    checkRequestOptions('completeToken', options)
    checkWrite('runs', 'completeToken')
    const token = parseToken(text)
    if (token === undefined) throw tokenRefusal('callback-unknown')
    const answer = {
      key: this.starts.planner.drawKey(),
      bytes: encodeAs('completeToken: value', value, contentBytesMax),
    }
    const { member } = this.#parts
    checkWait(options)
    const heldUntilMs = heldUntilMsOf(member, options)
    const outcome = await request(member, { ...options, subject: 'complete token' }, (guard) =>
      retryWhileCancelling(member.clock, guard, () => completeToken(this.#parts, token, answer, guard, heldUntilMs)),
    )
    if (outcome === 'spare') throw spareAnswer()
  }

  list(filter: RunFilter = {}): AsyncGenerator<RunSummary> {
    return this.#list(filter, false)
  }

  /** Like `list`, but reads no run that has ended. */
  listUnfinished(filter: RunFilter = {}): AsyncGenerator<RunSummary> {
    return this.#list(filter, true)
  }

  async *#list(filter: RunFilter, isUnfinished: boolean): AsyncGenerator<RunSummary> {
    const { member } = this.#parts
    checkOptionNames('runs.list', filter, [...filterNames, 'after'])
    checkFilter(filter)
    const criteria = await request(member, { ...filter, subject: 'list of runs' }, () =>
      criteriaOf(member.engine, filter),
    )
    for (
      let next: PageReader | undefined = readerOf(member.engine, { ...criteria, isUnfinished });
      next !== undefined;
    ) {
      const read: PageReader = next
      const page = await request(member, { ...filter, subject: 'list of runs' }, async () => {
        const listed = await read()
        const summaries = await summariesOf(member.engine, listed.entries, criteria, (row) => this.problemOf(row))
        return { summaries, next: listed.next }
      })
      yield* page.summaries
      next = page.next
    }
  }

  async cancel(
    runs: string | readonly string[] | RunFilter,
    options: RunCancellationOptions = {},
  ): Promise<RunCancellation> {
    checkWrite('runs', 'cancel')
    return await this.#cancelMany(runs, options)
  }

  /**
   * Cancels runs by key or by filter, in two rounds. Cancelling the existing runs may free the keys that held starts
   * wait for. The second round cancels the runs that those starts then create.
   */
  async #cancelMany(
    runs: string | readonly string[] | RunFilter,
    options: RunCancellationOptions,
  ): Promise<RunCancellation> {
    checkOptionNames('runs.cancel', options, ['descendants', 'force', 'signal', 'timeoutMs'])
    for (const name of ['descendants', 'force'] as const)
      if (typeof (options[name] ?? false) !== 'boolean') throw invalidOption(name, options[name], 'true or false')
    if (Array.isArray(runs)) checkList('The first argument of runs.cancel', runs)
    const isByKey = typeof runs === 'string' || Array.isArray(runs)
    const filter = isByKey ? {} : (runs as RunFilter)
    if (!isByKey) checkStrictFilter('cancel', filter, [...filterNames, 'after'])
    checkFilter(filter)
    const keys = isByKey ? ([runs].flat() as string[]) : undefined
    const wait = waitOf(filter, options)
    const held = await this.committed.apply(wait, keys?.map(keyOfText) ?? ((start) => mayMatch(start, filter)))
    const first = await cancelRuns(this.#parts, keys ? { keys } : { filter }, options)
    if (held.length === 0) return first
    await this.committed.untilApplied(held, wait)
    const second = await cancelRuns(this.#parts, keys ? { keys: held.map(({ key }) => key) } : { filter }, options)
    return {
      cancelled: [...new Set([...first.cancelled, ...second.cancelled])],
      unreadable: [...new Set([...first.unreadable, ...second.unreadable])],
    }
  }

  async delete(runs: string | RunFilter, options: RunDeletionOptions = {}): Promise<RunDeletion> {
    checkOptionNames('runs.delete', options, ['waiveUndos', 'signal', 'timeoutMs'])
    if (typeof (options.waiveUndos ?? false) !== 'boolean')
      throw invalidOption('waiveUndos', options.waiveUndos, 'true or false')
    checkWrite('runs', 'delete')
    if (typeof runs !== 'string') {
      checkStrictFilter('delete', runs, [...filterNames, 'after'])
      checkFilter(runs)
    }
    await (typeof runs === 'string'
      ? this.committed.apply(options, [keyOfText(runs)])
      : this.committed.apply(waitOf(runs, options), (start) => mayMatch(start, runs)))
    return await deleteRuns(this.#parts.member, runs, options)
  }

  async erase(runs: { readonly tag: string }, options: ErasureOptions = {}): Promise<Erasure> {
    checkWrite('runs', 'erase')
    return await erase({ ...this.#parts, committed: this.committed }, runs, options)
  }

  async *search(search: RunSearch = {}): AsyncGenerator<RunSearchPage> {
    const { member } = this.#parts
    checkOptionNames('runs.search', search, [...filterNames, 'cursor', 'limit'])
    checkFilter(search)
    if (search.limit !== undefined) checkCount('limit', search.limit, 1)
    let { cursor, limit = Infinity } = search
    let pages: ReturnType<typeof searchRuns> | undefined
    const readPage = async (): Promise<RunSearchPage | void> => {
      // A generator that has failed cannot continue, so the next attempt starts a new generator at the cursor.
      const current = pages ?? searchRuns(member.engine, { ...search, cursor, limit }, (row) => this.problemOf(row))
      pages = undefined
      const { value } = await current.next()
      pages = current
      return value
    }
    for (;;) {
      const page = await request(member, { ...search, subject: 'search of runs' }, readPage)
      if (page === undefined) return
      cursor = page.cursor
      limit -= page.runs.length
      yield page
    }
  }

  /**
   * A handle keeps working after the process rejoins, because it always uses the current member. `start` is the staged
   * start, if there was one. Only the member that staged it can use it.
   */
  #handleOf(key: string, runId?: string, start?: Staged): RunHandle {
    const gate = this.#gate
    const handle: RunHandle & { __proto__: object } = {
      __proto__: handlePrototype,
      key,
      result: (options = {}) => this.#result(key, runId, options, start),
      send: (message: string | MessageDefinition, value?: unknown, options: SendOptions = {}) =>
        this.#latest.#send(key, message, value, options),
      cancel: (options = {}) =>
        this.#explained(
          'cancel',
          key,
          options,
          async (rest, held) => (await this.#latest.#cancel(key, rest, held)) || 'ended',
        ),
      events: <Value>(options: EventsOptions = {}) =>
        gate.stream(options, (rest) => this.#stream(readEvents, key, start, rest)) as AsyncIterable<RunEvent<Value>>,
      logs: (options = {}) => gate.stream(options, (rest) => this.#stream(readLog, key, start, rest)),
      watch: <Progress>(options: WatchRunOptions = {}) =>
        gate.stream(options, (rest) => this.#stream(readStatus, key, start, rest)) as AsyncIterable<
          RunStatus<Progress>
        >,
      retry: async (options = {}) => {
        checkOptionNames('retry', options, ['skipUnasked', 'force', 'unless', 'deadlineMs', ...changeOptionNames])
        return await this.#explained('retry', key, options, (rest) => this.#latest.#retry(key, rest))
      },
      retryUndos: (options = {}) => this.#changeUndos('retryUndos', key, options, retryUndos),
      waiveUndos: (options = {}) => this.#changeUndos('waiveUndos', key, options, waiveUndos),
      unpin: (options = {}) => this.#change('unpin', key, options, unpinRun, 'not-pinned'),
      runNow: (options = {}) => this.#change('runNow', key, options, runNow, 'not-delayed'),
      fork: (step, options = {}) =>
        gate.call(options, (rest) => this.#latest.#fork(key, step, rest) as Promise<StartedRun>, 'if-not-executed'),
      describe: (options = {}) => gate.call(options, (rest) => this.#latest.#describe(key, rest), 'always'),
    }
    return handle
  }

  /** Applies a change that either takes effect or does not, and in that case reports `reasonIfUnchanged`. */
  async #change(
    action: string,
    key: string,
    options: RunChangeOptions,
    change: (member: DurableParts['member'], key: string, guard: WriteGuard) => Promise<boolean>,
    reasonIfUnchanged: Reason,
  ): Promise<boolean> {
    checkOptionNames(action, options, changeOptionNames)
    return await this.#explained(action, key, options, async (rest) => {
      const { member } = this.#latest.#parts
      const isChanged = await request(member, about(action, key, rest), (guard) =>
        this.#latest.#withRunToChange(key, rest, (stored) => change(member, stored, guard)),
      )
      return isChanged || reasonIfUnchanged
    })
  }

  /** A misspelt option is refused, since the action would otherwise apply to all undos. */
  async #changeUndos(
    action: string,
    key: string,
    options: OwedUndoOptions,
    change: typeof retryUndos,
  ): Promise<boolean> {
    checkOptionNames(action, options, ['step', 'occurrence', ...changeOptionNames])
    const { step, occurrence } = options
    if (occurrence !== undefined) checkCount('occurrence', occurrence, 1)
    if (typeof step !== 'string' && (step !== undefined || occurrence !== undefined))
      throw invalidOption('step', step, 'the name of a step')
    return await this.#explained(action, key, options, (rest) => {
      const { member } = this.#latest.#parts
      return request(member, about(action, key, rest), (guard) =>
        this.#latest.#withRunToChange(key, rest, (stored) => change(member, stored, guard, options)),
      )
    })
  }

  /** Resolves to whether the change had an effect. If it had none, `onUnchanged` gets the reason. */
  async #explained<Options extends RunChangeOptions>(
    action: string,
    key: string,
    options: Options,
    change: (rest: Options, held: readonly HeldStart[]) => Promise<true | Reason | UnchangedRun>,
  ): Promise<boolean> {
    checkChangeOptions(options)
    checkWrite('run', action)
    const changeCommitted = async (rest: Options): Promise<true | Reason | UnchangedRun> => {
      const { committed } = this.#latest
      const held = await committed.apply(rest, [key])
      // No run has the key yet, but a staged start is waiting to create one. The change is meant for that run.
      const isAwaited = held.length > 0 && (await this.#latest.#parts.member.engine.runs.read([key])).length === 0
      if (isAwaited) await committed.untilApplied(held, rest)
      return await change(rest, isAwaited ? [] : held)
    }
    const answer = await this.#gate.call(options, changeCommitted, 'if-not-executed')
    if (answer !== true) options.onUnchanged?.(typeof answer === 'string' ? unchangedRun(key, answer) : answer)
    return answer === true
  }

  get #gate(): MemberGate {
    return this.#parts.gate?.() ?? openGate
  }

  get #latest(): DurableClient {
    return this.#parts.latest?.() ?? this
  }

  /**
   * A staged start may be waiting for this run's cleanup to free the key (`held`). An ordinary cancellation cancels
   * that start too. `force` does not, since it is how a user ends the cleanup to let the start through.
   */
  async #cancel(key: string, options: CancelOptions, held: readonly HeldStart[]): Promise<boolean> {
    checkOptionNames('cancel', options, ['descendants', 'force', ...changeOptionNames])
    const { descendants = false, force, signal, timeoutMs } = options
    if (descendants || (held.length > 0 && force !== true)) {
      const { cancelled, unreadable } = await this.#cancelMany(key, { descendants, force, signal, timeoutMs })
      if (cancelled.length > 0 && unreadable.length === 0) return true
    }
    const parts = this.#parts
    const cancel = async (stored: string, guard: WriteGuard): Promise<boolean> => {
      try {
        return await cancelRun(parts, stored, options.force === true, guard)
      } catch (error) {
        const mayRemove = options.force === true && isCardumenError(error, 'state-damaged')
        if (mayRemove && (await removeDamagedRun(parts, stored, guard))) return true
        throw error
      }
    }
    return await request(parts.member, about('cancel', key, options), (guard) =>
      this.#withRunToChange(key, options, (stored) => cancel(stored, guard)),
    )
  }

  async #describe(key: string, options: DescribeOptions): Promise<RunDescription> {
    checkOptionNames('describe', options, ['stepsLimit', 'stepsAfter', 'signal', 'timeoutMs'])
    const { member } = this.#parts
    return await request(member, about('describe', key, options), (guard) =>
      this.#withRun(key, guard, (stored) => describeRun(member.engine, stored, options, (row) => this.problemOf(row))),
    )
  }

  async #loadStaging(): Promise<[StagedWrites, Awaited<ReturnType<typeof stagedRuns.get>>]> {
    const loaded = await Promise.all([this.#parts.staged(), stagedRuns.get()])
    this.#staged = loaded[0]
    return loaded
  }

  /** Calls `ask` for a run whose start may still be staged, or which may be stored under another key (`read/stored-keys.ts`). */
  #withRun<Answer>(
    key: string,
    guard: WriteGuard | undefined,
    ask: (storedKey: string) => Promise<Answer>,
  ): Promise<Answer> {
    return withStoredKey(key, (stored) => this.#withStaged(stored, guard, () => ask(stored)))
  }

  /** `#explained` has applied the committed writes for `key`. Those for the stored key must precede the change too. */
  #withRunToChange<Answer>(
    key: string,
    wait: RunCallOptions,
    change: (storedKey: string) => Promise<Answer>,
  ): Promise<Answer> {
    return withStoredKey(key, async (stored) => {
      if (stored !== key) await this.committed.apply(wait, [stored])
      return await change(stored)
    })
  }

  /**
   * Calls `ask`, and applies the run's committed staged writes only when that is needed. If this process has staged
   * any, they are applied first. Otherwise they are applied only if `ask` finds the run missing or ended. In that case
   * it also waits for a start that is blocked, and then asks again.
   */
  #withStaged<Answer>(key: string, guard: WriteGuard | undefined, ask: () => Promise<Answer>): Promise<Answer> {
    if (this.#parts.member.engine.staging === undefined) return ask()
    const partition = runPartitionOf(key)
    const staged = this.#staged
    const asked = staged?.isPending(partition) === true ? staged.catchUp({ partitions: [partition] }).then(ask) : ask()
    return asked.catch(async (error: unknown) => {
      if (!isCardumenError(error, 'run-unknown') && !isCardumenError(error, 'run-ended')) throw error
      await this.committed.untilFound(key, guard)
      return await ask()
    })
  }

  /** Reads a run's events, log or status through the current member, once a staged start has taken effect. */
  #stream<Options extends EventsOptions, Item>(
    read: (source: OutputSource, options: Options) => AsyncIterable<Item>,
    key: string,
    start: Staged | undefined,
    options: Options,
  ): AsyncIterable<Item> {
    const runs = this.#latest
    const { member } = runs.#parts
    const find: OutputSource['find'] = () =>
      runs.#withRun(key, undefined, (stored) => existingRun(member.engine, stored))
    const items = read({ member, endings: runs.#endings, key, find }, options)
    if (runs !== this || start === undefined) return items
    return (async function* (): AsyncGenerator<Item> {
      const timeoutMs = options.follow === false ? undefined : Infinity
      await request(member, about('read', key, { signal: options.signal, timeoutMs }), (guard) => start.settled(guard))
      yield* items
    })()
  }

  async #result(
    key: string,
    runId: string | undefined,
    options: RunCallOptions,
    start: Staged | undefined,
  ): Promise<unknown> {
    checkRequestOptions('result', options)
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options
    const { kind, bytes } = await this.#gate.call(
      { signal, timeoutMs },
      (rest) => this.#latest.#outcome(key, runId, rest, this.#latest === this ? start : undefined),
      'always',
    )
    if (kind === 'done') return decode(bytes)
    throw showCallSite(decode(bytes))
  }

  /**
   * Waits for the run's end, and loads its result or error. A run that has moved to the key that its arguments give
   * ends as cancelled with a `successor`, and the wait continues there. A *stopped* run, which cannot go on without an
   * operator, makes this throw.
   */
  #outcome(
    key: string,
    runId: string | undefined,
    options: RunCallOptions,
    start?: Staged,
  ): Promise<{ readonly kind: FinalState['kind']; readonly bytes: Uint8Array }> {
    const { member, contents } = this.#parts
    const asked = { ...about('result of', key, options), executedIfGivenUp: 'unknown' } as const
    this.awaitedKeys.add(key, 1)
    return request(member, asked, async (guard) => {
      if (start !== undefined) await start.settled(guard)
      const told = await this.#ownOutcome(key, runId)
      const onGivenUp = told === undefined ? this.#parts.warnings?.onAwaited(key) : undefined
      const wait = (stored: string): Promise<FinalState> => this.#endings.wait(stored, guard.signal, runId)
      const end =
        told ??
        (await (start === undefined ? this.#withRun(key, guard, wait) : wait(key).catch(asRolledBack)).finally(
          onGivenUp,
        ))
      if (end.kind === 'cancelled' && end.successor !== undefined)
        return await this.#outcome(end.successor.key, end.successor.runId, {
          signal: guard.signal,
          timeoutMs: Infinity,
        })
      if (end.kind !== 'stopped') return { kind: end.kind, bytes: await contents.load(end.value) }
      throw stoppedRun(end.message)
    }).finally(() => this.awaitedKeys.add(key, -1))
  }

  /**
   * If this member is executing the run itself, waits briefly for the outcome in memory, which saves a watch on the
   * store. Resolves to undefined for a longer run. The caller then watches the store, and is warned if the run gets
   * stuck.
   */
  async #ownOutcome(key: string, runId: string | undefined): Promise<FinalState | undefined> {
    const { member, workers } = this.#parts
    const outcome = workers.own?.outcome(key)
    if (outcome === undefined || !(await settlesWithin(member.clock, ownOutcomeMsMax, outcome))) return undefined
    const told = await outcome
    // The member may be executing a later run with this key.
    return told?.startId === undefined || told.startId === runId ? told?.end : undefined
  }

  async #send(key: string, named: string | MessageDefinition, value: unknown, options: SendOptions): Promise<void> {
    checkOptionNames('send', options, ['key', 'transaction', 'signal', 'timeoutMs'])
    const { message, checking } = messageOf(this.starts.planner, withValue(named, value, options.key))
    checkWrite('run', 'send')
    const line = messageLineOf(key)
    if (checking !== undefined || this.#accepting.has(line))
      await this.#whenAccepted(line, about('send to', key, options), checking)
    await this.#gate.call(
      options,
      (rest) => this.#latest.#deliver(key, message, rest),
      options.transaction === undefined ? 'always' : 'never',
    )
  }

  /**
   * Stages the message if it has a transaction. Otherwise it stores it in the run's inbox, behind this process's
   * earlier messages and the run's staged writes. Messages that wait behind it (`later`) may share its commit.
   */
  async #deliver(key: string, message: Message, options: SendOptions): Promise<void> {
    if (options.transaction !== undefined) {
      const [staged, { stageMessage }] = await this.#loadStaging()
      return await stageMessage(this.#parts, staged, options.transaction, key, message, about('send to', key, options))
    }
    const heldUntilMs = heldUntilMsOf(this.#parts.member, options)
    const store = async (guard: WriteGuard, turn: SendTurn): Promise<void> => {
      if (turn.isStored === true) return
      let later: LaterMessages | undefined = messagesBehind(turn, guard)
      const mayPass = (stored: string): Promise<boolean> => {
        // Only this message may overtake the blocked staged write, so later messages must not share its commit.
        later = undefined
        return this.#isForCleanup(stored, message)
      }
      await this.#withRun(key, guard, (stored) =>
        this.committed.follow(
          guard,
          () => this.committed.untilClear([runPartitionOf(stored)], guard, () => mayPass(stored)),
          () => storeMessage(this.#parts, stored, message, guard, { heldUntilMs, later }),
        ),
      )
    }
    await this.#inOrder(key, about('send to', key, options), store, message)
  }

  /**
   * Whether the run is being cancelled, and its cleanup waits for this message. The message must then overtake a staged
   * start that waits for that cleanup, or neither could proceed.
   */
  async #isForCleanup(key: string, { name }: Message): Promise<boolean> {
    const { member } = this.#parts
    const run = await readRun(member.engine, key)
    if (run === undefined || mayBeHeld(member, run, name, Infinity)) return false
    return await isBeingCancelled(member.engine, run, member.clock.wallMs())
  }

  /**
   * Calls `write` after the earlier writes with this key have ended, and repeats it while the run's cancellation blocks
   * it.
   */
  async #inOrder<Answer>(
    key: string,
    asked: Request,
    write: (guard: WriteGuard, turn: SendTurn) => Promise<Answer>,
    message?: Message,
  ): Promise<Answer> {
    const turn: SendTurn = { message }
    const latest = this.#sending.get(key)
    if (latest !== undefined) latest.turn.next = turn
    const earlier = latest?.ended
    const sent = request(this.#parts.member, asked, async (guard) => {
      turn.guard = guard
      await earlier
      return await retryWhileCancelling(this.#parts.member.clock, guard, () => write(guard, turn))
    })
    const ended = Promise.allSettled([earlier, sent]).then(() => {
      if (this.#sending.get(key)?.turn === turn) this.#sending.delete(key)
    })
    this.#sending.set(key, { turn, ended })
    try {
      return await sent
    } catch (error) {
      throw showCallSite(error)
    }
  }

  /** Resolves to a `RefusedFork` only if `once` is set. Every other refusal is thrown. */
  async #fork(
    source: string,
    step: string,
    options: ForkOptions,
    { input, once }: Pick<Fork, 'input' | 'once'> = {},
  ): Promise<StartedRun | RefusedFork> {
    checkOptionNames('fork', options, ['key', 'occurrence', 'force', 'signal', 'timeoutMs'])
    if (input === undefined) checkText('The name of the step', step, nameCharactersMax)
    const startId = this.starts.planner.drawKey()
    const { key: text = startId, occurrence = 1 } = options
    checkWrite('run', 'fork')
    const key = keyOfText(text)
    checkCount('occurrence', occurrence, 1)
    const from = { key: source, step, occurrence: occurrence - 1 }
    const fork = { key, startId, isKeyDrawn: key === startId, isForced: options.force === true, from, input, once }
    const answer = await request(this.#parts.member, about('fork', source, options), (guard) =>
      withStoredKey(source, async (stored) => {
        fork.from.key = stored
        if (!fork.isKeyDrawn) await this.committed.untilClear([runPartitionOf(key)], guard)
        return await forkRun(this.#parts, fork, guard)
      }),
    )
    return 'reason' in answer ? answer : startedRun(this.#handleOf(key, answer.runId), answer.isNew)
  }

  /**
   * Retries a run, or says why not. The checks come in this order:
   *
   * - The run has succeeded, cannot be continued any more, or is still under way without a problem.
   * - A later debounced or throttled run has *superseded* it.
   * - An *exclusion* applies: a kind of run that the option `unless`, or its default, leaves out.
   * - A token (a secret with which an outside caller answers the run) has ended, so no answer could come.
   * - The retry would keep steps of the run or of its children that may have been undone. In a *review*, a worker first
   *   replays the run to judge that again with the current code.
   * - A failure handler has not finished, and could overwrite the retry's work.
   *
   * `force` overrides most of these. After the retry, it reports if the run has only ended in the same way again.
   */
  #retry(key: string, options: RetryOptions): Promise<true | Reason | UnchangedRun> {
    const { member, versions } = this.#parts
    let run: StoredRun | undefined
    return request(member, about('retry', key, options), async (guard): Promise<true | Reason | UnchangedRun> => {
      // Read only once: a repeated attempt must not retry a run that has failed again since.
      run ??= await this.#withRunToChange(key, options, (stored) =>
        options.skipUnasked === true ? afterTrial(member, stored) : existingRun(member.engine, stored),
      )
      if (options.force === true) run = await withoutReview(member, run, guard)
      const { state, module } = run.row
      const hasFailed = state.kind === 'failed' || state.kind === 'cancelled'
      if (state.kind === 'done' || (run.row.movedFrom !== undefined && !run.row.keepsMessages)) return 'ended'
      if (run.row.endedAs !== undefined) return 'under-way'
      if (options.force !== true && (await isSuperseded(member.engine, run)))
        return { ...unchangedRun(key, 'superseded'), canForce: true }
      if (!hasFailed && (await this.problemOf(run.row)) === undefined) return 'under-way'
      const unless = options.unless ?? (options.force === true ? [] : defaultExclusionsOf(run))
      const leftOut = (exclusion: Exclusion): UnchangedRun => ({
        ...unchangedRun(key, exclusion),
        canForce: options.unless === undefined,
      })
      const check = await checkExclusions(member.engine, run, unless)
      if (check.exclusion !== undefined) return leftOut(check.exclusion)
      const endedToken =
        options.force === true ? undefined : await endedTokenOf(member.engine, run, member.clock.wallMs())
      if (endedToken !== undefined) return { ...unchangedRun(key, 'token-ended'), message: endedToken, canForce: true }
      const judged =
        options.force === true
          ? { ...(await judgeFamily(member.engine, run)), run }
          : await judgeAfterReviews(this.#parts, this.#endings, run, guard)
      if (judged === undefined) return 'under-way'
      run = judged.run
      const { refusal, handled = [] } = judged
      const hasUndoneChild = refusal !== undefined && refusal.key !== run.key
      if (refusal !== undefined && options.force !== true) return refusedRetry(key, refusal, hasUndoneChild)
      for (const each of handled) {
        const message = await unsettledHandlerOf(this.#parts, each, options.force === true, guard)
        if (message !== undefined) return { ...unchangedRun(key, 'late-handler'), message }
      }
      const isAdopted = await guard.write(() => versions.adopt(module))
      const mode = { skipsUnasked: options.skipUnasked === true, deadlineMs: options.deadlineMs }
      const exclusion = await retryRun(member, this.#endings, run, mode, guard, { ...check, unless })
      if (exclusion !== undefined) return leftOut(exclusion)
      // The run has not failed: it is running, or only lacks a worker. The retry then has an effect only if it has
      // announced this host's copy of the module, which gives workers other code.
      if (!hasFailed && (state.kind === 'running' || storedProblemOf({ state }) === undefined))
        return isAdopted || 'no-worker'
      const endsAgain = await (hasUndoneChild ? failsAgain(member, run.key) : endsAsBefore(member, run))
      return endsAgain ? 'ends-again' : true
    })
  }

  /** Whether a retry with this `unless` would leave the run out, and why. It changes nothing. */
  previewExclusion(key: string, unless: readonly Exclusion[]): Promise<UnchangedRun | undefined> {
    const { member } = this.#parts
    return request(member, about('read', key, {}), async () => {
      const run = await findRun(member.engine, key).catch(recoverWith(undefined, 'run-unknown')).catch(unlessUnreadable)
      const exclusion = run && (await checkExclusions(member.engine, run, unless)).exclusion
      return exclusion && unchangedRun(key, exclusion)
    })
  }

  /**
   * Says why the run cannot continue. Undefined if it can, or if it has ended. A *pin* ties the run to one version of
   * the code, so only a worker with that version counts.
   * @param tellsOverdue - false omits the problem that no `workOff` call has come in time, which a listing reports once
   * for all runs.
   */
  async problemOf({ state, module, job, pin }: Situation, tellsOverdue = true): Promise<string | undefined> {
    const { member, workers } = this.#parts
    if (hasEnded(state)) return undefined
    const stored = storedProblemOf({ state })
    if (stored !== undefined) return stored
    if (state.kind === 'running' && (await workers.isLive(state.owner))) return undefined
    const workedOffMs = await this.#workedOffMs(module)
    if (workedOffMs !== undefined)
      return tellsOverdue ? overdueProblemOf(state, workedOffMs, member.clock.wallMs()) : undefined
    if (pin === undefined) return await this.#lackOfWorkers(module, job?.queue)
    return workers.withVersion(module, pin.version, job?.queue).length > 0 ? undefined : pinProblemOf(module, pin)
  }

  /**
   * Says why no member can take the module's runs from the queue with this id. Undefined if one can, or if workers come
   * on demand (`system.workOff`).
   */
  async problemOfModule(module: string, queue?: string): Promise<string | undefined> {
    return (await this.#workedOffMs(module)) === undefined ? await this.#lackOfWorkers(module, queue) : undefined
  }

  /** When `system.workOff` was last called for the module. Undefined if it has a live worker, or no recent call. */
  async #workedOffMs(module: string): Promise<number | undefined> {
    const { member, workers } = this.#parts
    await workers.start()
    if (workers.candidatesOf(module).length > 0) return undefined
    return await readWorkedOff(member.engine, module, member.clock.wallMs())
  }

  async #lackOfWorkers(module: string, queue: string | undefined): Promise<string | undefined> {
    const { versions, workers } = this.#parts
    if (workers.candidatesOf(module, queue).length > 0) return undefined
    const work = workNameOf(module)
    if (work !== undefined)
      return workers.candidatesOf(module).length === 0
        ? `No live member can take the run: none serves the work ${work}.`
        : `No live member can take the run: none that serves the work ${work} has its queue in "queues".`
    try {
      await versions.lastStart(module)
      return `No live member can take the run: none runs the functions of ${module}.`
    } catch (error) {
      if (isUnreadable(error)) return `No live member can take the run. ${error.message}`
      throw error
    }
  }
}

function startedRun(handle: RunHandle & { isNew?: boolean }, isNew: boolean): StartedRun {
  handle.isNew = isNew
  return handle as StartedRun
}

/** The key of a run's messages in `#accepting`. It begins with a space, so it cannot collide with a module's URL. */
function messageLineOf(key: string): string {
  return ` ${key}`
}

function asRolledBack(error: unknown): never {
  if (!isCardumenError(error, 'run-unknown')) throw error
  throw restated(error, { message: 'There is no such run: its start was rolled back, or its retention has ended.' })
}

function about(action: string, key: string, { signal, timeoutMs }: RunCallOptions): Request {
  return { subject: `${action} run ${JSON.stringify(key)}`, signal, timeoutMs }
}

function waitOf(
  filter: RunFilter,
  { signal = filter.signal, timeoutMs = filter.timeoutMs }: RunCallOptions,
): RunCallOptions {
  return { signal, timeoutMs }
}

function checkFilter({ state, tag }: RunFilter): void {
  if (tag !== undefined) checkText('The tag', tag, tagCharactersMax)
  if (state !== undefined) checkOneOf('state', state, runStates)
}
