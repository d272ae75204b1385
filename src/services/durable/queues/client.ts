/** Declares, steers and describes queues. It works on the engine alone, so it needs no live worker. */
import { isUnexpected } from '../../../base/background-errors.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError, invalidOption, recoverWith } from '../../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import {
  checkCount,
  checkDuration,
  checkFlag,
  checkOneOf,
  checkOptionNames,
  warnOfNumber,
  warnOfUnknownOptions,
  warnOnce,
} from '../../../base/options.ts'
import { fromUtf8 } from '../../../base/text.ts'
import { rights } from '../../../kernel/capabilities/rights.ts'
import type { Member } from '../../../kernel/member.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine, Listing } from '../../../platform/engine.ts'
import { checkGroup } from '../../../platform/job-options.ts'
import { parseTimedKey } from '../../../store/due-index.ts'
import { request, warnOfRequestOptions, type WriteGuard } from '../../../store/request.ts'
import { decodeRow, encodeRow, pathOf } from '../../../store/rows.ts'
import type { Values } from '../../contents/client.ts'
import {
  checkChangeOptions,
  flawOf,
  holdQueue,
  isUnreadable,
  type RunCallOptions,
  workersWithJobs,
  type Runs,
  untilClaimsSettled,
} from '../runs/client.ts'
import { checkTarget, type Resources, type ResourceTarget, type ResourceUse } from '../../naming/resources/client.ts'
import type { Resource } from '../../naming/resources/interface.ts'
import { queuePrefixOf } from '../runs/state/queue-rows.ts'
import type {
  EndedJob,
  FailedJob,
  QueueGroupLimits,
  Queue,
  QueueCleanOptions,
  QueueCounts,
  QueueDescribeOptions,
  QueueDescription,
  QueueEmptyOptions,
  QueueOptions,
  QueuePauseOptions,
  RetryFailedOptions,
} from '../types.ts'
import { type Ask, currentRevision, endingsAfter, finishedJobs } from './finished-jobs.ts'
import { endOfPause, storePause } from './pauses.ts'
import { Removal } from './removal.ts'
import { groupLimitsPrefixOf, readGroupLimits, storeGroupLimits } from './group-limits.ts'
import { forgetGroupStarts } from './group-rates.ts'
import type { Rate } from './rate.ts'
import {
  ownerKeyOf,
  pauseOf,
  queuesFeature,
  registryPrefix,
  runsUnder,
  settingKeyOf,
  unfinishedStates,
} from './rows.ts'
import { askForTally, countRow, noJobs } from './tally.ts'
import { originalOf } from '../../../base/view.ts'
import { entriesBelow, entriesOf, pagesOf } from '../../../kernel/engine-rows.ts'

const enqueue = { rights: rights.create, operation: 'enqueue' }
const steer = { rights: rights.modify, operation: 'steer' }
const observe = { rights: rights.read, operation: 'observe' }
const anyMethod = 'A method of a queue'
const lookUpMsDefault = 30_000
const entriesPerPage = 2_000
const changesAtOnce = 128
const keysPerPage = 1_000
const limitsAwaitedMs = 1_000

export type ListedQueue = Pick<Resource, 'id' | 'path'>

interface Parts {
  readonly member: Member
  readonly contents: Values
  readonly resources: Resources
  readonly runs: Runs
  /** The `Queues` of the system's current member. Handles that were opened on an earlier member use it too. */
  latest(this: void): Queues
}

/** The outcome for one job when its queue is emptied. */
export interface EmptiedJob {
  readonly key: string
  /** Whether it was cancelled, or why its row cannot be read. */
  readonly outcome: boolean | CardumenError
}

interface Declaration {
  readonly limits: Uint8Array
  readonly isStored: Promise<boolean>
}

/** Makes sure that the queue is listed, and that workers look for jobs. */
export async function enterQueue(engine: Engine, { id, path }: ListedQueue): Promise<void> {
  const key = registryPrefix + id
  const entry = await engine.get(key)
  if (entry !== undefined && flawOf(() => decodeRow(entry))?.code !== 'state-damaged') return
  await engine.transact({ then: [{ kind: 'put', key, value: encodeRow({ path }) }, inUseMark(queuesFeature)] })
}

const finders = new WeakMap<object, Finder>()

export class Queues {
  readonly #parts: Parts
  /** Each lookup returns a new `Resource`, so a queue that was destroyed meanwhile is registered again. */
  readonly #entered = new WeakSet<Resource>()
  /** The latest declaration of each queue, while it is being stored. */
  readonly #declaring = new Map<ResourceTarget, Declaration>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Limits are stored in the background. Every use of the queue waits for that write, and retries it if it failed. */
  open(target: ResourceTarget, options: QueueOptions | undefined): Queue {
    checkTarget(target, 'queue')
    let limits = options === undefined ? undefined : encodeRow(checkedLimits(options))
    const isStored = limits && this.#declareInOrder(target, limits)
    const find: Finder = async (use, given) => {
      const queues = this.#parts.latest()
      const resource = await queues.#findDeclared(target, use, given)
      if ((await isStored) === false && limits !== undefined) await queues.#declare(target, limits, given)
      limits = undefined
      return resource
    }
    const queue = new QueueClient(() => this.#parts.latest().#parts, find)
    finders.set(queue, find)
    return queue
  }

  /** Checks that this process may add jobs, and makes sure that the queue is listed. */
  async idOf(target: Queue | ResourceTarget, options: RunCallOptions = {}): Promise<string> {
    const find = finders.get(originalOf(target) as object)
    return (await (find?.(enqueue, options) ?? this.#findDeclared(target as ResourceTarget, enqueue, options))).id
  }

  /** For the command line: every queue, including queues whose name was removed. */
  async all(): Promise<readonly Queue[]> {
    return (await this.byPath()).map(([, queue]) => queue)
  }

  async byPath(): Promise<(readonly [string, Queue])[]> {
    const entries = await entriesBelow(this.#parts.member.engine, registryPrefix)
    const queues = entries.map((entry) => ({ id: entry.key.slice(registryPrefix.length), path: pathOf(entry) }))
    return queues
      .toSorted((left, right) => (left.path < right.path ? -1 : 1))
      .map((queue) => [queue.path, this.listed(queue)])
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
    for (const state of unfinishedStates)
      if ((await engine.list(queuePrefixOf(id, state), { entriesMax: 1 })).entries.length > 0)
        throw new CardumenError('queue-not-empty', `The queue still has ${state} jobs.`, {
          hint: 'Let them end, or cancel them with "cardumen work queues PATH --cancel".',
        })
    await forgetGroupStarts(this.#parts.member, id, 0)
    const keys = (['limits', 'groups', 'paused', 'starts', 'count'] as const).map((name) => settingKeyOf(id, name))
    for (const prefix of [queuePrefixOf(id, 'kept'), groupLimitsPrefixOf(id)])
      for await (const { key } of entriesOf(engine, prefix)) await engine.delete(key)
    await engine.transact({
      then: [...keys, ownerKeyOf(id), registryPrefix + id].map((key) => ({ kind: 'delete', key })),
    })
  }

  async #findDeclared(target: ResourceTarget, use: ResourceUse, options: RunCallOptions): Promise<Resource> {
    const declaration = this.#declaring.get(target)
    const resource = await this.#find(target, use, options)
    if (declaration !== undefined) await askAbout(this.#parts.member, resource, options, () => declaration.isStored)
    return resource
  }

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

  #declareInOrder(target: ResourceTarget, limits: Uint8Array): Promise<boolean> {
    const earlier = this.#declaring.get(target)
    if (earlier !== undefined && equalBytes(earlier.limits, limits)) return earlier.isStored
    const isStored: Promise<boolean> = Promise.resolve(earlier?.isStored)
      .then(() => this.#declare(target, limits, {}))
      .then(
        () => true,
        (error: unknown) => {
          // The next use of the queue gets the error, so it must not fail a simulation here. A notice is still needed,
          // because a worker may never use the queue again.
          if (isUnexpected(error, []))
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

  async #declare(target: ResourceTarget, value: Uint8Array, options: RunCallOptions): Promise<void> {
    const { member } = this.#parts
    const resource = await this.#find(target, steer, options)
    const key = settingKeyOf(resource.id, 'limits')
    await askAbout(member, resource, options, async () => {
      const stored = await member.engine.get(key)
      if (stored !== undefined && equalBytes(stored.value, value)) return
      await member.engine.put(key, value)
      await untilInForce(member, resource.id, { withinMs: limitsAwaitedMs })
    })
  }
}

type Finder = (use: ResourceUse, options: RunCallOptions) => Promise<ListedQueue>

class QueueClient implements Queue {
  readonly #parts: () => Parts
  readonly #find: Finder

  constructor(parts: () => Parts, find: Finder) {
    this.#parts = parts
    this.#find = (use, options) => {
      warnOfRequestOptions(anyMethod, options)
      return find(use, options)
    }
  }

  async pause(given: QueuePauseOptions = {}): Promise<void> {
    warnOfUnknownOptions(anyMethod, given, ['forMs', 'untilMs', 'signal', 'timeoutMs'])
    const untilMs = endOfPause(given, this.#parts().member.clock.wallMs())
    const { id, ask } = await this.#open(steer, given)
    const { member } = this.#parts()
    await ask(async (guard) => {
      if (untilMs <= member.clock.wallMs()) return
      await storePause(member.engine, id, untilMs, guard)
      guard.obstacle = 'The pause is stored, but a worker has not confirmed it: see "cardumen status".'
      await Promise.all([
        untilClaimsSettled(member, id, guard.signal),
        untilInForce(member, id, { signal: guard.signal }),
      ])
    })
  }

  async resume(options: RunCallOptions = {}): Promise<void> {
    warnOfRequestOptions(anyMethod, options)
    const { id, ask } = await this.#open(steer, options)
    await ask((guard) => guard.transact({ then: [{ kind: 'delete', key: settingKeyOf(id, 'paused') }] }))
  }

  async setGroupLimits(group: string, given: QueueGroupLimits, options: RunCallOptions = {}): Promise<void> {
    checkGroup(group, invalidOption)
    const limits = checkedGroupLimits(given)
    checkOptionNames('setGroupLimits', options, ['signal', 'timeoutMs'])
    const { id, ask } = await this.#open(steer, options)
    await ask((guard) => storeGroupLimits(this.#parts().member.engine, id, group, limits, guard))
  }

  async describe(options: QueueDescribeOptions = {}): Promise<QueueDescription> {
    warnOfUnknownOptions(anyMethod, options, ['countDone', 'signal', 'timeoutMs'])
    checkFlag('countDone', options.countDone)
    const queue = await this.#open(observe, options)
    const description = await this.#describe(queue, options)
    if (options.countDone !== true) return description
    let done = 0
    for await (const ends of finishedJobs(this.#parts().member.engine, queue.id, 'done', queue.ask))
      for (const { jobKeys } of ends) done += jobKeys.length
    return { ...description, done }
  }

  async #describe(queue: ListedQueue, options: RunCallOptions): Promise<QueueDescription> {
    const { member } = this.#parts()
    const { engine } = member
    const counts = noJobs()
    let isAsked = false
    let tally: QueueCounts | undefined
    // All states are counted in one listing, so the total is exact if it fits on one page.
    for await (const { entries, more } of this.#pages(queue, queuePrefixOf(queue.id), options)) {
      for (const { key } of entries) countRow(counts, key)
      if (isAsked || !more) continue
      isAsked = true
      tally = await askForTally(member, queue.id, options.signal)
      if (tally !== undefined) break
    }
    return await askAbout(member, queue, options, async () => {
      const [description, byGroup] = await Promise.all([
        describeQueue(engine, queue, tally ?? counts),
        readGroupLimits(engine, queue.id),
      ])
      const groupLimits = Array.from(byGroup, ([group, limits]) => ({ group: JSON.parse(group) as string, ...limits }))
      return groupLimits.length === 0 ? description : { ...description, groupLimits }
    })
  }

  async *failed(options: RunCallOptions = {}): AsyncGenerator<FailedJob> {
    const queue = await this.#find(observe, options)
    const prefix = queuePrefixOf(queue.id, 'failed')
    // A job that is retried and fails again must not be listed twice.
    let beganAt: number | undefined
    for await (const page of this.#pages(queue, prefix, options)) {
      beganAt ??= page.revision
      for (const entry of page.entries) {
        const { key, atMs } = parseTimedKey(prefix, entry.key)
        if (entry.revision <= beganAt) yield Object.assign(this.#parts().runs.get(key), { failedAtMs: atMs })
      }
    }
  }

  async retryFailed(options: RetryFailedOptions = {}): Promise<number> {
    checkChangeOptions(options)
    const { unless, onUnchanged, ...wait } = options
    await this.#find(steer, wait)
    let count = 0
    for await (const jobs of inPages(this.failed(wait), changesAtOnce)) {
      const retries = jobs.map((job) => job.retry({ ...wait, unless, onUnchanged }).catch(unlessRemoved))
      count += (await Promise.all(retries)).filter(Boolean).length
    }
    return count
  }

  async empty(options: QueueEmptyOptions = {}): Promise<number> {
    let count = 0
    for await (const jobs of this.emptying(options)) count += jobs.filter(({ outcome }) => outcome === true).length
    return count
  }

  async *emptying(options: QueueEmptyOptions): AsyncGenerator<readonly EmptiedJob[]> {
    checkOptionNames('empty', options, ['all', 'signal', 'timeoutMs'])
    const { all = false, ...wait } = options
    checkFlag('all', all)
    const { id, ask } = await this.#open(steer, wait)
    const parts = this.#parts()
    // With `all`, awaited children are left for the second pass. A parent must be cancelled before its children, or it
    // would treat their cancellation as a failure.
    for await (const keys of new Removal(parts, id, ask).empty(({ parent }) => !all || parent?.awaits !== true))
      yield keys.map((key) => ({ key, outcome: true }))
    if (!all) return
    const cancel = async (key: string): Promise<EmptiedJob> => {
      const isCancelled = parts.runs.get(key).cancel(wait).catch(recoverWith(false, 'run-unknown'))
      return { key, outcome: await isCancelled.catch(ifUnreadable) }
    }
    for await (const keys of inPages(unfinishedJobs(parts.member.engine, id), changesAtOnce))
      yield await Promise.all(keys.map(cancel))
  }

  async remove(keys: Parameters<Queue['remove']>[0], options: RunCallOptions = {}): Promise<number> {
    checkOptionNames('remove', options, ['signal', 'timeoutMs'])
    if (!(Symbol.iterator in Object(keys) || Symbol.asyncIterator in Object(keys)))
      throw invalidOption('The first argument of remove', keys, 'the key of a job, or an iterable of keys')
    const { id, ask } = await this.#open(steer, options)
    let count = 0
    for await (const page of inPages(typeof keys === 'string' ? [keys] : keys, keysPerPage)) {
      const parts = this.#parts()
      count += await new Removal(parts, id, ask).remove(new Set(page.map((key) => parts.runs.get(key).key)))
    }
    return count
  }

  async clean(options: QueueCleanOptions = {}): Promise<number> {
    checkOptionNames('clean', options, ['state', 'olderThanMs', 'signal', 'timeoutMs'])
    const { state = 'done', olderThanMs = 0 } = options
    checkOneOf('state', state, ['done', 'failed', 'cancelled'])
    checkDuration('olderThanMs', olderThanMs)
    const { id, ask } = await this.#open(steer, options)
    const parts = this.#parts()
    // Without `olderThanMs`, every job qualifies, even if this clock is behind the workers' clocks.
    const untilMs = olderThanMs === 0 ? Infinity : parts.member.clock.wallMs() - olderThanMs
    return await new Removal(parts, id, ask).clean(state, untilMs)
  }

  async endings(options: RunCallOptions = {}): Promise<AsyncIterable<EndedJob>> {
    checkOptionNames('endings', options, ['signal', 'timeoutMs'])
    const queue = await this.#open(observe, options)
    return this.#endingsAfter(await queue.ask(() => currentRevision(this.#parts().member.engine)), queue, options)
  }

  async *#endingsAfter(after: number, queue: ListedQueue, { signal }: RunCallOptions): AsyncGenerator<EndedJob> {
    const untilAvailable = async (): Promise<Member> => {
      const { member } = this.#parts()
      await askAbout(member, queue, { signal, timeoutMs: Infinity }, () => currentRevision(member.engine))
      return member
    }
    for await (const { jobKeys, state, atMs } of endingsAfter(after, queue.id, untilAvailable, signal))
      for (const key of jobKeys) yield Object.assign(this.#parts().runs.get(key), { state, endedAtMs: atMs })
  }

  async #open(use: ResourceUse, { signal, timeoutMs }: RunCallOptions): Promise<ListedQueue & { readonly ask: Ask }> {
    const wait = { signal, timeoutMs }
    const queue = await this.#find(use, wait)
    return { id: queue.id, path: queue.path, ask: (attempt) => askAbout(this.#parts().member, queue, wait, attempt) }
  }

  #pages(queue: ListedQueue, prefix: string, options: RunCallOptions): AsyncGenerator<Listing> {
    const { member } = this.#parts()
    const list: Engine['list'] = (_, range) =>
      askAbout(member, queue, options, () => member.engine.list(prefix, { ...range, entriesMax: entriesPerPage }))
    return pagesOf({ list }, prefix, prefix)
  }
}

/** The keys of the jobs that have not ended. */
export async function* unfinishedJobs(engine: Engine, id: string): AsyncGenerator<string> {
  for (const state of unfinishedStates) yield* runsUnder(engine, queuePrefixOf(id, state))
}

async function* inPages<Item>(items: Iterable<Item> | AsyncIterable<Item>, itemsMax: number): AsyncGenerator<Item[]> {
  const page: Item[] = []
  for await (const item of items) {
    page.push(item)
    if (page.length === itemsMax) yield page.splice(0)
  }
  if (page.length > 0) yield page
}

function ifUnreadable(error: unknown): CardumenError {
  if (isUnreadable(error)) return error
  throw error
}

/** Fallback for level 4: waits until the queue's owner knows a new setting, and no job is in transit to a worker. */
async function untilInForce(member: Member, id: string, wait: Parameters<typeof holdQueue>[2]): Promise<void> {
  if ((await workersWithJobs(member.engine, id)).length > 0) await (await holdQueue(member, id, wait))?.release()
}

export async function describeQueue(
  engine: Engine,
  { id, path }: ListedQueue,
  counts: QueueCounts,
): Promise<QueueDescription> {
  const keys = [settingKeyOf(id, 'limits'), settingKeyOf(id, 'paused'), ownerKeyOf(id)]
  const [limits, paused, owner] = await Promise.all(keys.map((key) => engine.get(key)))
  const flaw = limits && flawOf(() => decodeRow(limits))
  const pausedUntilMs = paused === undefined ? Infinity : pauseOf(paused).untilMs
  return {
    path,
    isPaused: paused !== undefined,
    ...(pausedUntilMs < Infinity && { pausedUntilMs }),
    ...counts,
    ...(flaw === undefined
      ? limits && decodeRow(limits)
      : { problem: `It starts no jobs until its limits are declared again. ${flaw.message}` }),
    ...(owner && { owner: memberOf(fromUtf8(owner.value) as Address) }),
  }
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

/** Validates the limits, and omits those that are unset or Infinity. */
function checkedLimits(options: QueueOptions): QueueOptions {
  checkOptionNames('queue', options, ['concurrency', 'perGroup', 'rate', 'ratePerGroup', 'keepSlot'])
  const { concurrency = Infinity, perGroup = Infinity, rate, ratePerGroup, keepSlot } = options
  checkFlag('keepSlot', keepSlot)
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined) continue
    const advice = 'A declaration replaces all limits of the queue. To keep them, pass no options.'
    warnOnce('CARDUMEN_DOUBTFUL_OPTION', `${name} is undefined, which removes it from the queue.`, () => advice)
  }
  return {
    ...(concurrency !== Infinity && { concurrency: checkedCount('concurrency', concurrency) }),
    ...(perGroup !== Infinity && { perGroup: checkedCount('perGroup', perGroup) }),
    ...(rate !== undefined && { rate: checkedRate('rate', rate) }),
    ...(ratePerGroup !== undefined && { ratePerGroup: checkedRate('ratePerGroup', ratePerGroup) }),
    ...(keepSlot === true && { keepSlot }),
  }
}

function checkedGroupLimits(limits: QueueGroupLimits): QueueGroupLimits {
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
  warnOfNumber(`${name}.perMs`, perMs)
  return { calls, perMs }
}

function checkedCount(name: string, count: number): number {
  checkCount(name, count, 1)
  return count
}
