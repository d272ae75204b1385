/**
 * A worker's view of one queue's limits and their current use, from which it builds the conditions of a claim.
 *
 * Every claim in a queue with limits writes the row `starts`, on the condition that the row is unchanged since the
 * worker last saw it. So a claim succeeds only if its worker has seen all earlier claims. Other changes only make room.
 *
 * A worker dates the starts that it sees by its own monotonic clock, so rates do not depend on the clocks of others. It
 * reads the stored times only when it begins to follow the queue or a group.
 */
import { Counters } from '../../../base/counters.ts'
import type { Revision } from '../../../base/identifiers.ts'
import { asRead, entriesAt, entriesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Change, Condition, Entry, Transaction, WatchBatch } from '../../../platform/engine.ts'
import { decodeRow } from '../../../store/rows.ts'
import {
  isWrittenAgain,
  queuePrefixOf,
  quotedAt,
  runOfJobKey,
  settingKeyOf,
  ungrouped,
} from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import { closeGate } from './gate.ts'
import { groupPeriodMsOf, type LimitsByGroup, readGroupLimits } from './group-limits.ts'
import { GroupRates } from './group-rates.ts'
import { nextStartAtMs, putStarts, type Rate, type RecentStarts, startsIn, startsLeft, withStarts } from './rate.ts'
import type { ReadyKey } from './rows.ts'

/** The jobs that are running, or those that keep a slot. */
class Holders {
  readonly ofGroup = new Counters()
  /** The group of each job, by the job's key. */
  readonly jobs = new Map<string, string>()
  readonly prefix: string

  constructor(prefix: string) {
    this.prefix = prefix
  }

  /** Returns the job's group. */
  apply({ kind, key }: Pick<Change, 'kind' | 'key'>): string {
    const group = quotedAt(key, this.prefix.length)
    const job = runOfJobKey(key)
    const former = this.jobs.get(job)
    if (former !== undefined) this.ofGroup.add(former, -1)
    this.jobs.delete(job)
    if (kind === 'put') {
      this.jobs.set(job, group)
      this.ofGroup.add(group, 1)
    }
    return group
  }
}

export class QueueLimits {
  readonly options: QueueOptions
  readonly isLimited: boolean
  /** The queue is paused, or is being emptied. */
  readonly isStopped: boolean
  readonly running: Holders
  readonly kept: Holders
  readonly groupRates: GroupRates
  readonly groupPeriodMs: number | undefined
  readonly startsKey: string
  /** The queue's recent starts, timed by the monotonic clock. */
  starts: RecentStarts = []
  readonly #groups: LimitsByGroup
  readonly #clock: Clock
  readonly #settings: readonly Condition[]
  #readAt = 0
  #startsRevision: Revision | undefined
  #awaitedRevision = 0

  /** Undefined while a worker of an earlier release has jobs of the queue. @throws CardumenError what the engine throws. */
  static async read(member: Member, id: string): Promise<QueueLimits | undefined> {
    const { engine, clock } = member
    const gate = await closeGate(member, id)
    if (gate === undefined) return undefined
    const groupsKey = settingKeyOf(id, 'groups')
    const rows = await entriesAt(engine, [...settingKeysOf(id), groupsKey])
    const settings = rows.filter(({ key }) => key !== groupsKey)
    const groups: LimitsByGroup = settings.length < rows.length ? await readGroupLimits(engine, id) : new Map()
    const limits = new QueueLimits(member, id, gate, settings, groups)
    if (!limits.isLimited || limits.isStopped) return limits
    // Read `starts` first: a job that the listings miss was claimed later, so the watch will report it.
    const { entries, revision } = await engine.list(limits.startsKey, { entriesMax: 1 })
    for (const holders of [limits.running, limits.kept])
      for await (const { key } of entriesOf(engine, holders.prefix)) holders.apply({ kind: 'put', key })
    limits.#readAt = revision
    limits.#startsRevision = entries[0]?.revision
    limits.starts = startsIn(entries[0], clock)
    return limits
  }

  private constructor(member: Member, id: string, gate: Condition, settings: readonly Entry[], groups: LimitsByGroup) {
    const key = settingKeyOf(id, 'limits')
    const stored = settings.find((entry) => entry.key === key)
    this.options = stored === undefined ? {} : decodeRow(stored)
    this.isLimited = Object.keys(this.options).length + groups.size > 0
    this.isStopped = settings.some((entry) => entry !== stored)
    this.running = new Holders(queuePrefixOf(id, 'running'))
    this.kept = new Holders(queuePrefixOf(id, 'kept'))
    this.groupRates = new GroupRates(member, id, (group) => this.rateOf(group))
    this.groupPeriodMs = groupPeriodMsOf(this.options, groups)
    this.#groups = groups
    this.startsKey = settingKeyOf(id, 'starts')
    this.#clock = member.clock
    this.#settings = [
      gate,
      asRead(key, stored),
      { kind: 'absent', key: settingKeyOf(id, 'paused') },
      { kind: 'absent', key: settingKeyOf(id, 'emptying') },
    ]
  }

  concurrencyOf(group: string): number {
    return this.#groups.get(group)?.concurrency ?? this.options.perGroup ?? Infinity
  }

  rateOf(group: string): Rate | undefined {
    return group === ungrouped ? undefined : (this.#groups.get(group)?.rate ?? this.options.ratePerGroup)
  }

  /** Whether the watch has yet to report a known claim. Until it does, another claim would fail. */
  get isBehind(): boolean {
    return this.#awaitedRevision > (this.#startsRevision ?? 0)
  }

  /** @param revision - the revision of the row `starts` that a claim wrote or found. */
  onClaimSeen(revision: number): void {
    this.#awaitedRevision = revision
  }

  apply({ revision, changes }: WatchBatch): void {
    if (!this.isLimited || revision <= this.#readAt) return
    const { rate } = this.options
    for (const change of changes) {
      if (change.key === this.startsKey) this.#startsRevision = revision
      else if (change.key.startsWith(this.kept.prefix)) this.kept.apply(change)
      else if (change.key.startsWith(this.running.prefix)) {
        const group = this.running.apply(change)
        if (change.kind !== 'put' || isWrittenAgain(change.value)) continue
        if (rate !== undefined) this.starts = withStarts(this.starts, rate, this.#clock.now(), 1)
        this.groupRates.onStart(group, revision)
      }
    }
  }

  /** Whether the job has a slot already. */
  covers(job: string): boolean {
    return this.kept.jobs.has(job) || this.#hasKeptAncestor(job)
  }

  /** Whether a job that is claimed now keeps a slot of its own until it ends. */
  keepsSlot(job: string): boolean {
    return this.options.keepSlot === true && !this.#hasKeptAncestor(job)
  }

  /** A job's descendants belong to its slot. Otherwise a parent would keep the slot that its child needs. */
  #hasKeptAncestor(job: string): boolean {
    if (this.options.keepSlot !== true) return false
    for (let end = job.lastIndexOf('/'); end > 0; end = job.lastIndexOf('/', end - 1))
      if (this.kept.jobs.has(job.slice(0, end))) return true
    return false
  }

  /** The queue's conditions and writes for a claim of these jobs. A claim that fails reads the row `starts`. */
  transactionFor(jobs: readonly ReadyKey[]): Transaction {
    if (!this.isLimited) return { conditions: this.#settings, then: [] }
    const { rate } = this.options
    const key = this.startsKey
    const starts = rate === undefined ? [] : withStarts(this.starts, rate, this.#clock.now(), jobs.length)
    return {
      conditions: [...this.#settings, asRead(key, { revision: this.#startsRevision })],
      then: [putStarts(key, starts, this.#clock), ...this.groupRates.writesOf(jobs.map(({ group }) => group))],
      otherwise: [{ kind: 'get', key }],
    }
  }
}

/** Counts jobs against the limits while a worker chooses them. A job is `kept` if it has a slot already, and `new` otherwise. */
export class Budget {
  /** The time at which a rate that has held back a job allows another. */
  growsAtMs = Infinity
  readonly #limits: QueueLimits | undefined
  readonly #nowMs: number
  /** The jobs chosen so far, by group. The key '' stands for the whole queue; a group's key always has quotes. */
  readonly #taken = { new: new Counters(), kept: new Counters() }
  #lentSlots = 0

  constructor(limits: QueueLimits | undefined, nowMs: number) {
    this.#limits = limits?.isLimited === true ? limits : undefined
    this.#nowMs = nowMs
  }

  queueAdmits(kind: JobKind): boolean {
    if (this.#limits === undefined) return true
    const { options, running, kept, starts } = this.#limits
    const used = this.#slotsUsed('', kind, running.jobs.size, kept.jobs.size - this.#lentSlots)
    return used < (options.concurrency ?? Infinity) && this.#isWithin('', options.rate, starts)
  }

  groupAdmits(group: string, kind: JobKind): boolean {
    if (this.#limits === undefined || group === ungrouped) return true
    const { running, kept, groupRates } = this.#limits
    const used = this.#slotsUsed(group, kind, running.ofGroup.of(group), kept.ofGroup.of(group))
    return (
      used < this.#limits.concurrencyOf(group) &&
      this.#isWithin(group, this.#limits.rateOf(group), groupRates.of(group))
    )
  }

  take(group: string, kind: JobKind): void {
    if (this.#limits === undefined) return
    this.#taken[kind].add('', 1)
    this.#taken[kind].add(group, 1)
  }

  /** An interrupted job that no live worker can execute keeps the slot of its group, but must not stop the whole queue. */
  lendSlot(): void {
    if (this.#limits?.options.keepSlot !== true) this.#lentSlots++
  }

  #slotsUsed(scope: string, kind: JobKind, running: number, kept: number): number {
    const added = this.#taken.new.of(scope)
    const executing = running + added + this.#taken.kept.of(scope)
    if (kind === 'kept') return executing
    // With `keepSlot`, `kept` includes the running jobs. Without it, `kept` counts only interrupted jobs.
    return this.#limits?.options.keepSlot === true ? Math.max(executing, kept + added) : running + kept + added
  }

  #isWithin(scope: string, rate: Rate | undefined, starts: RecentStarts): boolean {
    if (rate === undefined) return true
    if (startsLeft(starts, rate, this.#nowMs) > this.#taken.new.of(scope) + this.#taken.kept.of(scope)) return true
    this.growsAtMs = Math.min(this.growsAtMs, nextStartAtMs(starts, rate, this.#nowMs))
    return false
  }
}

export type JobKind = 'new' | 'kept'

/** A `QueueLimits` must be read again when one of these rows changes. */
export function settingKeysOf(id: string): string[] {
  return (['limits', 'paused', 'emptying'] as const).map((name) => settingKeyOf(id, name))
}
