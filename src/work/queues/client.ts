/**
 * Implements `system.queue` and the `Queue` handle, with which a program sets a queue's limits, pauses it, counts its
 * jobs, and retries or removes them. A start also comes here, to turn a queue's path into its id and to check the right
 * to add jobs.
 *
 * A queue has no process of its own. Its jobs are runs that name its id, and the run store enforces its limits whenever
 * a worker claims jobs. So everything here works on the engine alone, and needs no live worker.
 *
 * To *declare* a queue is to store the limits that the program has given for it.
 *
 * The *engine* is the shared database, and a *member* is this process's membership of the system. A queue is a
 * *resource*, an object that has an id, a path in the system's directory, and access rights.
 */
import { isUnexpected } from '../../base/background-errors.ts'
import { CardumenError, invalidOption, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { chunksFrom } from '../../base/chunks.ts'
import { withSource } from '../../base/held-source.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import {
  checkCount,
  checkDuration,
  checkFlag,
  checkNumber,
  checkOneOf,
  checkOptionNames,
  checkMagnitude,
} from '../../base/option-checks.ts'
import { originalOf } from '../../base/object-view.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import { adviceFor } from '../model/foreign-names.ts'
import { checkGroup } from '../model/job-options.ts'
import {
  type GroupLimits,
  type NamedLimits,
  type QueueChange,
  type QueueSettings,
  type Rate,
} from '../../platform/run-store.ts'
import { request, checkRequestOptions, type WriteGuard } from '../../core/store/engine-request.ts'
import { decodeRow, encodeRow, pathOf } from '../../core/store/row-formats.ts'
import type { Values } from '../../core/contents/client.ts'
import {
  checkTarget,
  type Resources,
  type ResourceTarget,
  type ResourceUse,
} from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import {
  anyWorkerOf,
  checkChangeOptions,
  type CommittedStarts,
  flawOf,
  foundPages,
  isUnreadable,
  type LimitsReview,
  type Reviewer,
  mayJoinQueue,
  readableRunOf,
  recallQueue,
  type RunCallOptions,
  type Runs,
  untilClaimsSettled,
  type CountOrHeld,
  withHeldRuns,
} from '../runs/client.ts'
import {
  exclusions,
  type EndedJob,
  type FailedJob,
  type Queue,
  type QueueCleanOptions,
  type QueueCounts,
  type QueueDescribeOptions,
  type QueueDescription,
  type QueueEmptyOptions,
  type QueueGroupLimits,
  type QueueOptions,
  type QueuePauseOptions,
  type RetryFailedOptions,
} from '../run-types.ts'
import { DeclaredLimits, isSameLimits } from './declared-limits.ts'
import { EndingReader } from './ending-reader.ts'
import { type Ask, askedPages, Removal } from './job-removal.ts'
import { queueCountsOf, registryPrefix, unfinishedStates } from './rows.ts'

// The three uses of a queue, each with the right that it needs: adding jobs, changing the queue, and reading it.
const enqueue = { rights: rights.create, operation: 'enqueue' }
const steer = { rights: rights.modify, operation: 'steer' }
const observe = { rights: rights.read, operation: 'observe' }
const limitHints = adviceFor('queueOptions')
const anyMethod = 'A method of a queue'
const lookUpMsDefault = 30_000
const changesAtOnce = 128
const keysPerPage = 1_000
/** The latest time that a `Date` can hold. */
const timeMsMax = 8.64e15

export type ListedQueue = Pick<Resource, 'id' | 'path'>

/**
 * The services of this member that queues use. `runs.committed` applies *committed starts*: jobs that programs have
 * added within their own database transactions, and that have not reached the engine yet. Such a start is *held* while
 * it cannot take effect, for example because an earlier run with its key is still cleaning up.
 */
interface Parts {
  readonly member: Member
  readonly contents: Values
  readonly resources: Resources
  readonly runs: Runs & { readonly committed: CommittedStarts }
  /** The `Queues` of the system's current member. Handles that were opened on an earlier member use it too. */
  latest(this: void): Queues
}

/** The outcome for one job when its queue is emptied. */
export interface EmptiedJob {
  readonly key: string
  /** Whether it was cancelled, or why its row cannot be read. */
  readonly outcome: boolean | CardumenError
}

/** Limits that are being stored. `isStored` resolves to false if the write fails. */
interface Declaration {
  readonly limits: NamedLimits
  readonly isStored: Promise<boolean>
}

interface FailedDeclaration {
  readonly limits: NamedLimits
  readonly error: CardumenError
}

/** Makes sure that the queue has a row in the registry, from which tools list the queues. */
export async function enterQueue(engine: Engine, { id, path }: ListedQueue): Promise<void> {
  if (await isQueueEntered(engine, id)) return
  // The SQL views read the path from the end of the row.
  await engine.put(registryPrefix + id, encodeRow({ path }))
}

export async function isQueueEntered(engine: Engine, id: string): Promise<boolean> {
  const entry = await engine.get(registryPrefix + id)
  return entry !== undefined && flawOf(() => decodeRow(entry))?.code !== 'state-damaged'
}

/** How to find the queue behind a handle that `open` has returned, with or without waiting. */
interface Opened {
  readonly find: Finder
  /** Undefined if `find` would have to wait. */
  cached(use: ResourceUse): Resource | undefined
}

const opened = new WeakMap<object, Opened>()

export class Queues {
  readonly #parts: Parts
  /**
   * The queues that this process has registered for listing. Each lookup returns a new `Resource`, so a queue that was
   * destroyed meanwhile is registered again.
   */
  readonly #entered = new WeakSet<Resource>()
  /** The latest declaration of each queue, while it is being stored. */
  readonly #declaring = new Map<ResourceTarget, Declaration>()
  /** The limits of each queue that could not be stored. Its next declaration includes them. */
  readonly #failed = new Map<ResourceTarget, FailedDeclaration>()
  readonly #limits: DeclaredLimits

  constructor(parts: Parts) {
    this.#parts = parts
    this.#limits = new DeclaredLimits(parts.member)
  }

  /** Limits are stored in the background. Every use of the queue waits for that write, and retries it if it failed. */
  open(target: ResourceTarget, options: QueueOptions | undefined): Queue {
    checkTarget(target, 'queue')
    let limits = options === undefined ? undefined : checkedLimits(options)
    const isStored = limits && this.#declareInOrder(target, limits)
    const find: Finder = async (use, given) => {
      const queues = this.#parts.latest()
      const resource = await queues.#findDeclared(target, use, given)
      if ((await isStored) === false && limits !== undefined) await queues.#declare(target, limits, given)
      limits = undefined
      return resource
    }
    const queue = new QueueClient(() => this.#parts.latest().#parts, find)
    const cached: Opened['cached'] = (use) =>
      limits === undefined ? this.#parts.latest().#cached(target, use) : undefined
    opened.set(queue, { find, cached })
    return queue
  }

  /**
   * Resolves when the declarations so far are stored, and tries once more those that have failed. Undefined if there is
   * nothing to wait for.
   */
  untilDeclared(): Promise<void> | undefined {
    return this.#declaring.size + this.#failed.size === 0 ? undefined : this.#finishDeclarations()
  }

  async #finishDeclarations(): Promise<void> {
    await Promise.all(this.#declaring.values().map(({ isStored }) => isStored))
    await Promise.all([...this.#failed.keys()].map((target) => this.#declareInOrder(target, {})))
    const failures = [...this.#failed]
    // A failure that no retry can cure is reported once.
    for (const [target, { error }] of failures) if (!isTemporary(error)) this.#failed.delete(target)
    if (failures[0] !== undefined) throw failures[0][1].error
  }

  /** Checks that this process may add jobs, and makes sure that the queue is listed. */
  async idOf(target: Queue | ResourceTarget, options: RunCallOptions = {}): Promise<string> {
    if (options.timeoutMs !== undefined) checkDuration('timeoutMs', options.timeoutMs)
    const handle = opened.get(originalOf(target) as object)
    if (handle !== undefined) return (handle.cached(enqueue) ?? (await handle.find(enqueue, options))).id
    const named = target as ResourceTarget
    return (this.#cached(named, enqueue) ?? (await this.#findDeclared(named, enqueue, options))).id
  }

  /** Undefined if `idOf` would have to look the queue up. */
  cachedIdOf(path: string): string | undefined {
    return this.#cached(path, enqueue)?.id
  }

  /** Like `idOf`, for `system.serve`. */
  async servedIdOf(path: string, use: ResourceUse = enqueue): Promise<string> {
    checkTarget(path, 'queue')
    const stored = this.#declaring.has(path) ? undefined : await this.#findStored(path, use, {})
    return (stored ?? (await this.#findDeclared(path, use, {}))).id
  }

  /** Unlike `idOf`, it creates no queue. */
  async existingIdOf(path: string): Promise<string | undefined> {
    const { resources } = this.#parts
    const stored = await resources.stored(path, 'queue')
    return (stored ?? (await resources.existing(path, ['queue']).catch(recoverWith(undefined, 'name-unknown'))))?.id
  }

  /**
   * Brings the queue's stored limits in line with the release of the code that is now current, as after a deployment or
   * a rollback. This is called a *review* (`DeclaredLimits.review`). Only `system.serve` creates a queue, so a removed
   * one does not come back by itself.
   */
  async reviewLimits(path: string, review: LimitsReview): Promise<boolean> {
    const isServing = review.occasion === 'current-serves' || review.occasion === 'older-serves'
    const id = await (isServing ? this.servedIdOf(path, steer) : this.existingIdOf(path))
    return id !== undefined && (await this.#limits.review(id, review))
  }

  /** Whether a worker has yet to review the queue's limits. See `LocalWork.awaitsReview`. */
  async awaitsReview(path: string, reviewer: Reviewer, among: readonly string[] | undefined): Promise<boolean> {
    const id = await this.existingIdOf(path)
    return id !== undefined && among?.includes(id) !== false && (await this.#limits.awaitsReview(id, reviewer))
  }

  /** For tools: every queue, including queues whose name was removed. */
  async all(): Promise<readonly ListedQueue[]> {
    const entries = await entriesBelow(this.#parts.member.engine, registryPrefix)
    const queues = entries.map((entry) => ({ id: entry.key.slice(registryPrefix.length), path: pathOf(entry) }))
    return queues.toSorted((left, right) => (left.path < right.path ? -1 : 1))
  }

  async byPath(): Promise<(readonly [string, Queue])[]> {
    return (await this.all()).map((queue) => [queue.path, this.listed(queue)])
  }

  /** For tools: a handle for a queue that was found in the engine. */
  listed(queue: ListedQueue): Queue {
    return new QueueClient(
      () => this.#parts,
      () => Promise.resolve(queue),
    )
  }

  /** For the command line: like `Queue.empty`, but yields the jobs of each page. */
  emptying(target: ResourceTarget, options: QueueEmptyOptions): AsyncIterable<readonly EmptiedJob[]> {
    return new QueueClient(
      () => this.#parts,
      (use, given) => this.#find(target, use, given),
    ).emptying(options)
  }

  /** Jobs are runs that callers may be waiting for, so they are not removed with their queue. */
  async remove(id: string): Promise<void> {
    const { engine } = this.#parts.member
    const [left] = await engine.runs.count({ queue: id, states: unfinishedStates }, ['state'], 1)
    if (left !== undefined)
      throw new CardumenError('queue-not-empty', `The queue still has ${left.state} jobs.`, {
        hint: 'Let them end, or cancel them with "cardumen work queues PATH --cancel".',
      })
    await engine.runs.changeQueue(id, { kind: 'forget' })
    await this.#limits.forget(id)
    await engine.delete(registryPrefix + id)
  }

  /** The result of `#findDeclared`, if that has nothing to wait for. */
  #cached(target: ResourceTarget, use: ResourceUse): Resource | undefined {
    const resource = this.#parts.resources.cached(target, 'queue', use)
    return resource !== undefined && this.#entered.has(resource) && !this.#declaring.has(target) ? resource : undefined
  }

  /**
   * Finds an existing queue in the engine, without asking the server of the directory that has its path. A worker must
   * be able to start while that server does not answer. Undefined if the queue is new, or cached.
   */
  async #findStored(path: string, use: ResourceUse, options: RunCallOptions): Promise<Resource | undefined> {
    const { member, resources } = this.#parts
    const { signal, timeoutMs } = options
    const mayRead = resources.cached(path, 'queue', use) === undefined
    const stored = mayRead
      ? await request(member, { subject: `find ${path}`, signal, timeoutMs }, () =>
          resources.stored(path, 'queue', use),
        )
      : undefined
    if (stored !== undefined) await askAbout(member, stored, options, () => enterQueue(member.engine, stored))
    return stored
  }

  /** Like `#find`, but also waits for limits that are being stored, so that no job is added ahead of them. */
  async #findDeclared(target: ResourceTarget, use: ResourceUse, options: RunCallOptions): Promise<Resource> {
    const declaration = this.#declaring.get(target)
    const resource = await this.#find(target, use, options)
    if (declaration !== undefined) await askAbout(this.#parts.member, resource, options, () => declaration.isStored)
    return resource
  }

  /** Resolves a path or a capability to its queue, which it creates if need be, and checks the right for `use`. */
  async #find(
    target: ResourceTarget,
    use: ResourceUse,
    { signal, timeoutMs = lookUpMsDefault }: RunCallOptions,
  ): Promise<Resource> {
    const options = { signal, timeoutMs }
    checkDuration('timeoutMs', timeoutMs)
    const { member, resources } = this.#parts
    const resource = resources.cached(target, 'queue', use) ?? (await resources.open(target, 'queue', use, options))
    if (this.#entered.has(resource)) return resource
    await askAbout(member, resource, options, () => enterQueue(member.engine, resource))
    this.#entered.add(resource)
    return resource
  }

  /**
   * Stores limits in the background, after any earlier declaration of the same queue, so that the last one wins. A call
   * with the limits that are already being stored shares that write. A failure resolves to false.
   */
  #declareInOrder(target: ResourceTarget, limits: NamedLimits): Promise<boolean> {
    const earlier = this.#declaring.get(target)
    if (earlier !== undefined && isSameLimits(earlier.limits, limits)) return earlier.isStored
    const isRetry = this.#failed.has(target)
    const isStored: Promise<boolean> = Promise.resolve(earlier?.isStored)
      .then(() => this.#declare(target, limits, {}))
      .then(
        () => true,
        (error: unknown) => {
          // The next use of the queue gets the error, so it must not fail a simulation here. A notice is still needed,
          // because a worker may never use the queue again.
          if (isUnexpected(error, []) && !isRetry)
            this.#parts.member.notices.tell(
              `The limits of a queue are not stored; its next use tries again. ${error.message}`,
            )
          return false
        },
      )
      .finally(() => {
        if (this.#declaring.get(target)?.isStored === isStored) this.#declaring.delete(target)
      })
    this.#declaring.set(target, { limits, isStored })
    return isStored
  }

  /** Stores the limits, together with any that failed earlier. If that fails, they are kept for the next try. */
  async #declare(target: ResourceTarget, named: NamedLimits, options: RunCallOptions): Promise<void> {
    const limits = { ...this.#failed.get(target)?.limits, ...named }
    try {
      const stored = typeof target === 'string' ? await this.#findStored(target, steer, options) : undefined
      const resource = stored ?? (await this.#find(target, steer, options))
      await askAbout(this.#parts.member, resource, options, () => this.#limits.declare(resource.id, limits))
      this.#failed.delete(target)
    } catch (error) {
      // If the target is not a queue, there are no jobs that could exceed the limits.
      if (isCardumenError(error) && error.code !== 'wrong-kind') this.#failed.set(target, { limits, error })
      throw error
    }
  }
}

/** Looks up the queue of a handle, and checks that this process has the right for that use. */
type Finder = (use: ResourceUse, options: RunCallOptions) => Promise<ListedQueue>

/** The `Queue` handle. Each method looks the queue up with the right that it needs, and then asks the engine. */
class QueueClient implements Queue {
  readonly #parts: () => Parts
  readonly #find: Finder

  constructor(parts: () => Parts, find: Finder) {
    this.#parts = parts
    this.#find = (use, options) => {
      checkRequestOptions(anyMethod, options)
      return find(use, options)
    }
  }

  async pause(given: QueuePauseOptions = {}): Promise<void> {
    checkOptionNames(anyMethod, given, ['forMs', 'untilMs', 'signal', 'timeoutMs'])
    checkPause(given)
    const { id, ask } = await this.#open(steer, given)
    const { member } = this.#parts()
    let untilMs: number | undefined
    await ask(async (guard) => {
      untilMs ??= endOfPause(given, member.clock.wallMs())
      if (untilMs <= member.clock.wallMs()) return
      await this.#change(id, { kind: 'pause', untilMs: Math.ceil(untilMs) }, guard)
      // A worker may have claimed a job just before the pause, so wait until every such job is certain to see it. If
      // that times out, the error quotes `obstacle`.
      guard.obstacle = 'The pause is stored, but a worker has not confirmed it: see "cardumen status".'
      await untilClaimsSettled(member, id, guard.signal)
    })
  }

  async resume(options: RunCallOptions = {}): Promise<void> {
    checkRequestOptions(anyMethod, options)
    const { id, ask } = await this.#open(steer, options)
    await ask((guard) => this.#change(id, { kind: 'resume' }, guard))
  }

  async setGroupLimits(group: string, given: QueueGroupLimits, options: RunCallOptions = {}): Promise<void> {
    checkGroup(group, invalidOption)
    const limits = checkedGroupLimits(given)
    checkOptionNames('setGroupLimits', options, ['signal', 'timeoutMs'])
    const { id, ask } = await this.#open(steer, options)
    await ask(async (guard) => {
      await this.#change(id, { kind: 'limit-group', group, limits }, guard)
      // Workers give back the jobs that they have prefetched, since those were claimed without the new limits.
      await recallQueue(this.#parts().member, id, guard.signal)
    })
  }

  #change(id: string, change: QueueChange, guard: WriteGuard): Promise<boolean> {
    return guard.write(() => this.#parts().member.engine.runs.changeQueue(id, change))
  }

  async describe(options: QueueDescribeOptions = {}): Promise<QueueDescription> {
    checkOptionNames(anyMethod, options, ['countDone', 'signal', 'timeoutMs'])
    checkFlag('countDone', options.countDone)
    const queue = await this.#open(observe, options)
    const { engine } = this.#parts().member
    const description = await queue.ask(() => describeQueue(engine, queue))
    if (options.countDone !== true) return description
    const [done] = await queue.ask(() => engine.runs.count({ queue: queue.id, states: ['done'] }, []))
    return { ...description, done: done?.count ?? 0 }
  }

  async *failed(options: RunCallOptions = {}): AsyncGenerator<FailedJob> {
    checkRequestOptions(anyMethod, options)
    const { id, ask } = await this.#open(observe, options)
    const { engine } = this.#parts().member
    // A job that is retried and fails again must not be listed twice.
    const beganAt = await ask(() => engine.runs.latestVersion())
    for await (const entries of askedPages(engine, ask, { queue: id, states: ['failed', 'stopped'] }, 'atMs'))
      for (const entry of entries.filter(({ version }) => version <= beganAt)) {
        const state = readableRunOf(entry)?.row.state
        const failedAtMs = state?.kind === 'stopped' ? state.atMs : entry.facts.atMs
        yield Object.assign(this.#parts().runs.get(entry.key), { failedAtMs })
      }
  }

  async retryFailed(options: RetryFailedOptions = {}): Promise<number> {
    checkOptionNames('retryFailed', options, ['unless', 'deadlineMs', 'onUnchanged', 'signal', 'timeoutMs'])
    checkChangeOptions(options)
    const { unless = exclusions, deadlineMs, onUnchanged, ...wait } = options
    await this.#find(steer, wait)
    let count = 0
    for await (const jobs of chunksFrom(this.failed(wait), changesAtOnce)) {
      const retries = jobs.map((job) => job.retry({ ...wait, unless, deadlineMs, onUnchanged }).catch(unlessRemoved))
      count += (await Promise.all(retries)).filter(Boolean).length
    }
    return count
  }

  async empty(options: QueueEmptyOptions = {}): Promise<number> {
    let count = 0
    for await (const jobs of this.emptying(options)) count += jobs.filter(({ outcome }) => outcome === true).length
    return count
  }

  /**
   * Cancels the queue's jobs, and yields them page by page. It works in two rounds because of held starts (see
   * `Parts`). Cancelling the existing jobs may free the keys that those wait for, and the jobs that they then create
   * are cancelled in the second round.
   */
  async *emptying(options: QueueEmptyOptions): AsyncGenerator<readonly EmptiedJob[]> {
    checkOptionNames('empty', options, ['all', 'signal', 'timeoutMs'])
    const { all = false, ...wait } = options
    checkFlag('all', all)
    const queue = await this.#open(steer, wait)
    const { committed } = this.#parts().runs
    const held = await committed.apply(wait, (start) => mayJoinQueue(start, queue.id))
    yield* this.#cancelJobs(queue, all, wait, () => true)
    if (held.length === 0) return
    await committed.untilApplied(held, wait)
    const keys = new Set(held.map(({ key }) => key))
    yield* this.#cancelJobs(queue, all, wait, (key) => keys.has(key))
  }

  /**
   * Cancels the jobs that `isMeant` selects. The first pass takes those that wait in the queue, in bulk. With `all`, a
   * second pass cancels every other unfinished job by itself, since it may have to clean up.
   */
  async *#cancelJobs(
    { id, ask }: { readonly id: string; readonly ask: Ask },
    all: boolean,
    wait: RunCallOptions,
    isMeant: (key: string) => boolean,
  ): AsyncGenerator<readonly EmptiedJob[]> {
    const parts = this.#parts()
    const removal = new Removal(parts, id, ask)
    // With `all`, awaited children are left for the second pass. A parent must be cancelled before its children, or it
    // would treat their cancellation as a failure.
    for await (const keys of removal.empty(({ key, row }) => isMeant(key) && (!all || row.parent?.awaits !== true)))
      yield keys.map((key) => ({ key, outcome: true }))
    if (!all) return
    const cancel = async (key: string): Promise<EmptiedJob> => {
      const isCancelled = parts.runs.get(key).cancel(wait).catch(recoverWith(false, 'run-unknown'))
      return { key, outcome: await isCancelled.catch(ifUnreadable) }
    }
    for await (const keys of chunksFrom(unfinishedJobs(parts.member.engine, id), changesAtOnce))
      yield await Promise.all(keys.filter(isMeant).map(cancel))
  }

  async remove(keys: Parameters<Queue['remove']>[0], options: RunCallOptions = {}): Promise<number> {
    checkOptionNames('remove', options, ['signal', 'timeoutMs'])
    if (!(Symbol.iterator in Object(keys) || Symbol.asyncIterator in Object(keys)))
      throw invalidOption('The first argument of remove', keys, 'the key of a job, or an iterable of keys')
    return await withSource(keys, { subject: 'The source of remove', isShareable: true }, async (held) => {
      const { id, ask } = await this.#open(steer, options)
      let count = 0
      for await (const page of chunksFrom(typeof held === 'string' ? [held] : held, keysPerPage)) {
        const parts = this.#parts()
        const named = [...new Set(page.map((key) => parts.runs.get(key).key))]
        // As in `emptying`, the jobs of held starts are removed in a second round, once they exist.
        const held = await parts.runs.committed.apply(options, named)
        count += await new Removal(parts, id, ask).remove(named)
        const heldHere = held.filter((start) => mayJoinQueue(start, id))
        if (heldHere.length === 0) continue
        await parts.runs.committed.untilApplied(heldHere, options)
        count += await new Removal(parts, id, ask).remove([...new Set(heldHere.map(({ key }) => key))])
      }
      return count
    })
  }

  async clean(options: QueueCleanOptions = {}): Promise<number> {
    checkOptionNames('clean', options, ['state', 'olderThanMs', 'signal', 'timeoutMs'])
    const { state = 'done', olderThanMs = 0 } = options
    checkOneOf('state', state, ['done', 'failed', 'cancelled'])
    checkDuration('olderThanMs', olderThanMs)
    const { id, ask } = await this.#open(steer, options)
    const parts = this.#parts()
    await parts.runs.committed.apply(options, (start) => mayJoinQueue(start, id))
    // Without `olderThanMs`, every job qualifies, even if this clock is behind the workers' clocks.
    const untilMs = olderThanMs === 0 ? Infinity : parts.member.clock.wallMs() - olderThanMs
    return await new Removal(parts, id, ask).clean(state, untilMs)
  }

  async endings(options: RunCallOptions = {}): Promise<AsyncIterable<EndedJob>> {
    checkOptionNames('endings', options, ['signal', 'timeoutMs'])
    const queue = await this.#open(observe, options)
    const { cursor } = await queue.ask(() => this.#parts().member.engine.runs.endings(queue.id))
    return this.#endedJobs(new EndingReader(() => this.#parts().member, queue, cursor, options.signal))
  }

  async *#endedJobs(reader: EndingReader): AsyncGenerator<EndedJob> {
    for await (const { key, state, atMs } of reader)
      yield Object.assign(this.#parts().runs.get(key), { state, endedAtMs: atMs })
  }

  /** Finds the queue. The returned `ask` sends a request about it under the caller's signal and time limit. */
  async #open(use: ResourceUse, { signal, timeoutMs }: RunCallOptions): Promise<ListedQueue & { readonly ask: Ask }> {
    const wait = { signal, timeoutMs }
    const queue = await this.#find(use, wait)
    return { id: queue.id, path: queue.path, ask: (attempt) => askAbout(this.#parts().member, queue, wait, attempt) }
  }
}

/** The keys of the jobs that have not ended. */
export async function* unfinishedJobs(engine: Engine, id: string): AsyncGenerator<string> {
  for await (const entries of foundPages(
    engine.runs,
    { queue: id, states: unfinishedStates },
    { by: 'atMs', runsMax: changesAtOnce },
  ))
    yield* entries.map(({ key }) => key)
}

export function ifUnreadable(error: unknown): CardumenError {
  if (isUnreadable(error)) return error
  throw error
}

/** @param known - the numbers of the queue's jobs, if the caller has counted them. */
export async function describeQueue(
  engine: Engine,
  { id, path }: ListedQueue,
  known?: QueueCounts,
  knownSettings?: QueueSettings,
): Promise<QueueDescription> {
  const [counts, settings] = await Promise.all([
    known ?? countJobs(engine, id),
    knownSettings === undefined ? engine.runs.queues([id]).catch(ifUnreadable) : [knownSettings],
  ])
  if (isCardumenError(settings))
    return {
      path,
      isPaused: false,
      ...counts,
      problem: `The queue starts no jobs until its limits are declared again. ${settings.message}`,
    }
  const { limits, groupLimits, pausedUntilMs } = settings[0] as QueueSettings
  return {
    path,
    isPaused: pausedUntilMs !== undefined,
    ...(pausedUntilMs !== undefined && pausedUntilMs < Infinity && { pausedUntilMs }),
    ...counts,
    ...limits,
    ...(groupLimits.length > 0 && { groupLimits }),
  }
}

async function countJobs(engine: Engine, queue: string): Promise<QueueCounts & Pick<QueueDescription, 'owner'>> {
  const states = [...unfinishedStates, 'failed', 'stopped'] as const
  const found = await engine.runs.count({ queue, states }, ['queue', 'state', 'owner', 'isExempt'])
  return await countsWithOwner(engine, queue, await withHeldRuns(engine, found))
}

/**
 * Adds to the counts one worker to show as the queue's `owner`, preferably one that has claimed a job of it. The state
 * `held` here means that a worker has prefetched the job, and has not begun it.
 */
export async function countsWithOwner(
  engine: Engine,
  queue: string,
  found: readonly CountOrHeld[],
): Promise<QueueCounts & Pick<QueueDescription, 'owner'>> {
  const counts = queueCountsOf(found)
  const claimed = found.find(({ state }) => state === 'running' || state === 'held')
  const owner = claimed?.owner ?? (await workerOfLatestJob(engine, queue))
  return owner === undefined ? counts : { ...counts, owner: memberOf(owner as Address) }
}

/** A live worker for the module of the queue's latest job. If the queue has no job, any worker that takes its jobs. */
async function workerOfLatestJob(engine: Engine, queue: string): Promise<Address | undefined> {
  const [latest] = await engine.runs.find({ queue }, { by: 'atMs', isReversed: true, runsMax: 1 })
  return await anyWorkerOf(engine, latest?.facts.module, queue)
}

/** @throws CardumenError `option-invalid`. */
function checkPause({ forMs, untilMs }: QueuePauseOptions): void {
  if (forMs !== undefined && untilMs !== undefined)
    throw new CardumenError('option-invalid', 'Give a pause either "forMs" or "untilMs", not both.')
  if (forMs !== undefined) checkDuration('forMs', forMs)
  if (untilMs !== undefined) checkNumber('untilMs', untilMs, { kind: 'instant', allowsInfinity: true })
}

function endOfPause({ forMs, untilMs }: QueuePauseOptions, nowMs: number): number {
  const endMs = untilMs ?? nowMs + (forMs ?? Infinity)
  return endMs > timeMsMax ? Infinity : endMs
}

function askAbout<Answer>(
  member: Member,
  { path }: ListedQueue,
  { signal, timeoutMs }: RunCallOptions,
  attempt: (progress: WriteGuard) => Promise<Answer>,
): Promise<Answer> {
  return request(member, { subject: `queue ${path}`, signal, timeoutMs }, attempt)
}

const unlessRemoved = recoverWith(false, 'run-unknown', 'state-damaged', 'state-newer')

/** Validates the limits, and omits those that are undefined. Infinity and `keepSlot: false` become null. */
export function checkedLimits(options: QueueOptions): NamedLimits {
  checkOptionNames('queue', options, ['concurrency', 'perGroup', 'rate', 'ratePerGroup', 'keepSlot'], limitHints)
  const { concurrency, perGroup, rate, ratePerGroup, keepSlot } = options
  if (keepSlot !== null) checkFlag('keepSlot', keepSlot)
  const countOf = (name: string, count: number | null): number | null =>
    count === null || count === Infinity ? null : checkedCount(name, count)
  const rateOf = (name: string, given: Rate | null): Rate | null => (given === null ? null : checkedRate(name, given))
  return {
    ...(concurrency !== undefined && { concurrency: countOf('concurrency', concurrency) }),
    ...(perGroup !== undefined && { perGroup: countOf('perGroup', perGroup) }),
    ...(rate !== undefined && { rate: rateOf('rate', rate) }),
    ...(ratePerGroup !== undefined && { ratePerGroup: rateOf('ratePerGroup', ratePerGroup) }),
    ...(keepSlot !== undefined && { keepSlot: keepSlot === true ? true : null }),
  }
}

function checkedGroupLimits(limits: QueueGroupLimits): GroupLimits {
  checkOptionNames('setGroupLimits', limits, ['concurrency', 'rate'])
  const { concurrency, rate } = limits
  if (concurrency !== undefined && concurrency !== Infinity) checkCount('concurrency', concurrency, 1)
  return {
    ...(concurrency !== undefined && { concurrency }),
    ...(rate !== undefined && { rate: checkedRate('rate', rate) }),
  }
}

function checkedRate(name: string, rate: Rate): Rate {
  if (Object(rate) !== rate) throw invalidOption(name, rate, '{ calls, perMs }')
  checkOptionNames(name, rate, ['calls', 'perMs'])
  const calls = checkedCount(`${name}.calls`, rate.calls)
  const perMs = checkedCount(`${name}.perMs`, rate.perMs)
  checkMagnitude(`${name}.perMs`, perMs, 'duration')
  return { calls, perMs }
}

function checkedCount(name: string, count: number): number {
  checkCount(name, count, 1)
  return count
}
