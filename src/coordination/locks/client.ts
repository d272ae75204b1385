/** `system.lock` and `system.semaphore`: they check options and rights, and then wait in the member's queues. */
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import type { Waits } from '../../kernel/task-waits.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkWait, checkOptionNames } from '../../base/option-checks.ts'
import { checkTarget, type Resources, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { AcquireUnitsOptions, SystemSemaphore } from './interface.ts'
import { ShardView } from './shard-view.ts'
import { markHolders, type QueueName, shardOf, type Ticket, TicketWriter } from './tickets.ts'
import { keptMsMax, WaitQueue } from './wait-queue.ts'
import { answerMsMax, describe, type Grant, type Request, waitCancelled, Waiter } from './waiter.ts'

export { isOutranked, type ListedQueue, listQueues, type Ticket } from './tickets.ts'

const idleQueuesMax = 1_024
const tidyMs = keptMsMax / 2

export interface Locking {
  readonly clock: Clock
  readonly resources: Resources
  readonly queues: WaitQueues
}

/** A lock is a semaphore with one unit. */
export class LockClient implements SystemSemaphore {
  /** Of the system's current member. */
  readonly #locking: () => Locking
  readonly #target: ResourceTarget
  readonly #kind: 'lock' | 'semaphore'
  readonly #units: number
  /** What `release` can release, oldest first. */
  #acquired: { readonly grant: Grant; readonly count: number }[] = []

  constructor(locking: () => Locking, target: ResourceTarget, kind: 'lock' | 'semaphore', units: number) {
    checkTarget(target, kind)
    checkCount('The number of units', units, 1)
    this.#locking = locking
    this.#target = target
    this.#kind = kind
    this.#units = units
  }

  holdAsync(options: AcquireUnitsOptions = {}): Promise<Grant> {
    return this.#acquire('holdAsync', options, this.#kind === 'lock')
  }

  acquireAsync(options: AcquireUnitsOptions = {}): Promise<Grant> {
    return this.#acquire('acquireAsync', options, true)
  }

  release(count = 1): void {
    const acquired = this.#acquired.find((each) => each.count === count && !each.grant.isReleased)
    if (acquired !== undefined) return acquired.grant.release()
    const path = typeof this.#target === 'string' ? this.#target : 'of its capability'
    const withCount = this.#kind === 'lock' ? '' : ` with count ${count}`
    throw new CardumenError(
      'not-held',
      `This object has not acquired ${describe({ kind: this.#kind, path })}${withCount}.`,
      {
        hint: 'Call release once for each acquireAsync, on the same object.',
      },
    )
  }

  async #acquire(method: string, options: AcquireUnitsOptions, isRemembered: boolean): Promise<Grant> {
    checkOptionNames(method, options, ['signal', 'timeoutMs', 'count'])
    const { signal, timeoutMs, count = 1 } = options
    checkCount('count', count, 1, this.#units)
    checkWait({ signal, timeoutMs })
    const { clock, resources, queues } = this.#locking()
    const kind = this.#kind
    let resource = resources.cached(this.#target, kind, 'modify')
    let spentMs = 0
    if (resource === undefined) {
      const startedMs = clock.now()
      resource = await resources.open(this.#target, kind, 'modify', {
        signal,
        timeoutMs: timeoutMs === 0 ? answerMsMax : timeoutMs,
      })
      spentMs = clock.now() - startedMs
    }
    const name = { id: resource.id, path: resource.path, kind, units: this.#units }
    const grant = await queues.acquire(name, { signal, timeoutMs, count, spentMs })
    if (isRemembered) this.#acquired = [...this.#acquired.filter((each) => !each.grant.isReleased), { grant, count }]
    return grant
  }
}

/**
 * All queues that one member takes part in. It forgets a queue, and ends its watch, soon after the last use.
 *
 * A member must have only one, because it numbers the member's tickets.
 */
export class WaitQueues {
  /** Code that takes locks for other processes, and replaces its own waits with theirs. */
  readonly proxies = new Set<{ addWaits(to: Waits): void }>()
  readonly #member: Member
  readonly #writer: TicketWriter
  readonly #views = new Map<string, ShardView>()
  readonly #queues = new Map<string, WaitQueue>()
  readonly #idle = new Set<string>()
  #cancelTidy: Cancel | undefined

  constructor(member: Member) {
    this.#member = member
    this.#writer = new TicketWriter(member)
    void member.ended.then((how) => {
      for (const queue of this.#queues.values()) queue.end(endErrors[how])
      for (const view of this.#views.values()) view.close()
      this.#cancelTidy?.()
    })
  }

  /**
   * The caller checks options and rights. @throws CardumenError `timed-out`, `cancelled`, or the member's `endError`.
   */
  acquire(name: QueueName, request: Request = {}): Promise<Grant> {
    const { endError } = this.#member
    if (endError !== undefined) return Promise.reject(refusalAfter(endError, describe(name)))
    if (request.signal?.aborted === true) return Promise.reject(waitCancelled(name, request))
    const waiter = new Waiter(name, request, request.task ?? this.#member.currentTask())
    const queue = this.#queues.get(name.id) ?? this.#open(name.id)
    queue.enter(waiter)
    return waiter.wait(this.#member)
  }

  /** Reports the tickets of a queue as soon as they are known, and after each change, until the result is called. */
  observe(id: string, listener: (tickets: readonly Ticket[]) => void): () => void {
    const view = this.#viewOf(id)
    const tell = (): void => listener(markHolders(view.queue(id)))
    const stop = view.listen(id, tell)
    if (view.revision > 0) tell()
    return stop
  }

  addWaits(to: Waits): void {
    for (const queue of this.#queues.values()) queue.addWaits(to)
    for (const proxy of this.proxies) proxy.addWaits(to)
  }

  #open(id: string): WaitQueue {
    if (this.#idle.size >= idleQueuesMax) this.#tidy(true)
    const onIdle = (): void => this.#onIdle(id)
    const queue = new WaitQueue({ id, member: this.#member, view: this.#viewOf(id), writer: this.#writer, onIdle })
    this.#queues.set(id, queue)
    return queue
  }

  #viewOf(id: string): ShardView {
    const shard = shardOf(id)
    const view = this.#views.get(shard) ?? new ShardView(this.#member, shard, () => this.#views.delete(shard))
    this.#views.set(shard, view)
    return view
  }

  #onIdle(id: string): void {
    this.#idle.add(id)
    this.#cancelTidy ??= this.#member.clock.after(tidyMs, () => this.#tidy(false), { background: true })
  }

  #tidy(isUrgent: boolean): void {
    this.#cancelTidy?.()
    this.#cancelTidy = undefined
    for (const id of this.#idle) {
      const state = this.#queues.get(id)?.tidy(isUrgent)
      if (state === 'kept') this.#onIdle(id)
      else this.#idle.delete(id)
      if (state === 'closed') this.#queues.delete(id)
    }
  }
}
