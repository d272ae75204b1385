/**
 * Decides which job of a queue is next. It knows no engine and no clock: it is told the changes of the queue's rows in
 * order, and asks for the pages that it lacks.
 *
 * A job occupies a slot while it has a `running` row, and a batch one for each of its jobs, up to its width.
 *
 * With `keepSlot`, a new job must also fit beside those that have begun and now wait (`kept-slots.ts`).
 */
import type { Revision } from '../../../base/identifiers.ts'
import type { Change, Listing, WatchBatch } from '../../../platform/engine.ts'
import { decodeRow } from '../../../store/rows.ts'
import { isUnpackedFrom, jobCountAt, noGroup, queuePrefixOf } from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import { JobWindow, type Line, type Read, type WindowBounds, windowBounds } from './job-window.ts'
import { KeptSlots } from './kept-slots.ts'
import {
  keptKeyOf,
  pauseOf,
  quotedAt,
  type ReadyJob,
  readyJobOf,
  runOfJobKey,
  settingKeyOf,
  unfinishedStates,
} from './rows.ts'
import { Counters } from '../../../base/counters.ts'

export const ungrouped = JSON.stringify(noGroup)
const spentGroupsPerWindowGroup = 4

interface Source {
  readonly module: string
  readonly priority: number
  readonly window: JobWindow
}

export type Admission = 'start' | 'unpack' | 'wait'

export type NextWork =
  /** The next job of some module has found no slot. */
  | { readonly kind: 'wait' }
  | { readonly kind: 'job'; readonly module: string; readonly job: ReadyJob }
  | { readonly kind: 'reads'; readonly reads: readonly Read[] }
  /** The next job is in a segment that cannot start as a whole. It is the first of these rows of its group. */
  | { readonly kind: 'unpack'; readonly rows: readonly ReadyJob[] }

interface Slot {
  readonly group: string
  /** A segment occupies one for each job. */
  readonly count: number
  readonly mark: string | undefined
}

interface HeldBatch {
  /** The jobs that are still in it, by their index keys. */
  readonly jobs: Map<string, ReadyJob>
  readonly everHeld: string[]
  /** Counts each job of a segment. */
  jobCount: number
  width: number
}

export class QueueState {
  limits: QueueOptions = {}
  /** Set while the queue is paused, with the value of that row. */
  pause: { readonly untilMs: number; readonly value: Uint8Array } | undefined
  /** The batches by their names. */
  readonly batches = new Map<string, HeldBatch>()
  runningCount = 0
  /** The runs that keep a slot and have left the queue. They have ended, or clean up outside it. The owner empties this. */
  readonly leftKept: string[] = []
  /** The rows of the kept slots that have been given up, for the owner to delete. */
  readonly released: string[] = []
  /** Counts the ready jobs that have got a row of their own. The owner resets this. */
  singlesAdded = 0
  /** The revision of the latest changes. */
  revision: Revision
  readonly #id: string
  readonly #readyPrefix: string
  readonly #runningPrefix: string
  readonly #bounds: WindowBounds
  /** The windows by priority, then in round-robin order. */
  readonly #sources: Source[] = []
  /** The occupied slots, by the key of a job's index row. */
  readonly #slots = new Map<string, Slot>()
  readonly #slotsOfGroup = new Counters()
  readonly #kept = new KeptSlots()
  /** The groups that have used up their rate, and until when. */
  readonly #spentUntilMs = new Map<string, number>()

  /** @param at - `onChanges` gets all changes after this revision. */
  constructor(id: string, at: Revision, bounds = windowBounds) {
    this.#id = id
    this.#readyPrefix = queuePrefixOf(id, 'ready')
    this.#runningPrefix = queuePrefixOf(id, 'running')
    this.revision = at
    this.#bounds = bounds
  }

  get jobsInMemory(): number {
    return this.#sources.reduce((sum, { window }) => sum + window.size, 0)
  }

  /** Whether no job is ready. */
  get isEmpty(): boolean {
    return this.#kept.ready.size === 0 && this.#sources.every(({ window }) => window.isEmpty)
  }

  get freeSlots(): number {
    const { concurrency } = this.limits
    if (concurrency === undefined) return Infinity
    return [...this.batches.keys()].reduce((free, name) => free - this.slotsOf(name), concurrency - this.runningCount)
  }

  get countsSlots(): boolean {
    return (this.limits.concurrency ?? this.limits.perGroup) !== undefined
  }

  /** Whether a job waits until the outcome of the one whose slot it gets is stored. Such queues are used for their order. */
  get isStrict(): boolean {
    return this.limits.concurrency === 1 || this.limits.keepSlot === true
  }

  slotsOf(name: string): number {
    const { width = 0, jobCount = 0 } = this.batches.get(name) ?? {}
    return Math.min(width, jobCount)
  }

  /** The jobs of the batch have returned, but for so many whose claims may be under way. */
  narrow(name: string, width: number): void {
    const batch = this.batches.get(name)
    if (batch !== undefined && !this.isStrict) batch.width = width
  }

  hasBacklogOf(count: number): boolean {
    return this.#sources.some(({ window }) => window.hasAtLeast(count))
  }

  onChanges({ revision, changes }: WatchBatch): void {
    this.revision = revision
    // These come last, so that a group whose segment is unpacked keeps its turn.
    const segments = changes.filter(({ kind, key }) => kind === 'delete' && jobCountAt(key) > 1)
    for (const change of changes) {
      if (change.kind === 'put') this.#holdIfUnpacked(change.key, segments)
      if (!segments.includes(change)) this.onChange(change)
    }
    for (const change of segments) this.onChange(change)
    if (this.#kept.groups.size === 0) return
    if (this.limits.keepSlot === true) this.leftKept.push(...this.#leftIn(changes))
    else this.release([...this.#kept.groups.keys()])
  }

  #holdIfUnpacked(key: string, segments: readonly Change[]): void {
    if (segments.length === 0 || !key.startsWith(this.#readyPrefix)) return
    const source = segments.find((each) => this.#slots.has(each.key) && isUnpackedFrom(each.key, key))
    const mark = source && this.#slots.get(source.key)?.mark
    if (mark !== undefined && jobCountAt(key) === 1) this.hold(mark, [{ key, revision: this.revision }])
  }

  /** Also takes the settings and running jobs that exist at the beginning. */
  onChange(change: Change): void {
    const { key } = change
    const isPut = change.kind === 'put'
    if (key.startsWith(this.#readyPrefix)) {
      const batch = this.batches.get(this.#slots.get(key)?.mark ?? '')
      const job = isPut ? readyJobOf(change, this.revision) : undefined
      if (job !== undefined && jobCountAt(key) === 1) this.singlesAdded++
      if (job !== undefined && batch !== undefined) batch.jobs.set(key, job)
      else if (job !== undefined) this.addReady(job)
      else if (batch !== undefined) this.#free(key)
      else if (!this.#kept.ready.delete(key)) this.windowOf(key).remove(key)
    } else if (key.startsWith(this.#runningPrefix)) {
      if (isPut) this.#occupy(key, quotedAt(key, this.#runningPrefix.length), undefined)
      else this.#free(key)
    } else if (key === settingKeyOf(this.#id, 'limits')) {
      this.limits = isPut ? decodeRow(change) : {}
      this.resumeGroups(Infinity)
      for (const group of [...this.#slotsOfGroup.keys(), ...this.#kept.slotsOfGroup.keys()]) this.#onGroupFree(group)
    } else if (key === settingKeyOf(this.#id, 'paused')) this.pause = isPut ? pauseOf(change) : undefined
  }

  /** Rows that are newer than the last change are left out, since they arrive as changes. */
  onListing(read: Read, { entries, more }: Pick<Listing, 'entries' | 'more'>): void {
    const known = entries.filter((job) => this.#isKnownToWait(job) && !this.#kept.ready.has(job.key))
    read.onPage({
      jobs: known.map((entry) => readyJobOf(entry, entry.revision)),
      through: more ? entries.at(-1)?.key : undefined,
      revision: this.revision,
    })
  }

  /** Creates the window if it is new. At the beginning, call this with one ready job of each. */
  windowOf(key: string): JobWindow {
    for (const { window } of this.#sources) if (key.startsWith(window.prefix)) return window
    const quoted = quotedAt(key, this.#readyPrefix.length)
    const priority = Number(key[this.#readyPrefix.length + quoted.length + 1])
    const window = new JobWindow(`${this.#readyPrefix}${quoted}/${priority}/`, this.#bounds)
    this.#putLast({ module: JSON.parse(quoted) as string, priority, window })
    return window
  }

  /**
   * Undefined if no job may start. Give a job to `hold`, and answer reads with `onListing`, before any other call.
   * @param admits - asked about the next job, whose group has room for it.
   */
  next(
    canRun: (module: string) => boolean,
    admits: (module: string, job: ReadyJob) => Admission,
  ): NextWork | undefined {
    if (this.pause !== undefined) return undefined
    for (const job of this.#kept.ready.values()) {
      const module = JSON.parse(quotedAt(job.key, this.#readyPrefix.length)) as string
      if (!canRun(module) || this.#runsAtLimit(this.groupOf(job))) continue
      if (admits(module, job) === 'wait') return { kind: 'wait' }
      this.#kept.ready.delete(job.key)
      return { kind: 'job', module, job }
    }
    if (this.#kept.groups.size >= (this.limits.concurrency ?? Infinity)) return undefined
    const sources = this.#sources.filter(({ module }) => canRun(module))
    let first: readonly [Source, Line] | undefined
    for (const source of sources) {
      if (first !== undefined && first[0].priority < source.priority) break
      const next = source.window.next(this.#isAtLimit)
      if (next !== undefined && 'onPage' in next) return { kind: 'reads', reads: [next] }
      first ??= next && [source, next]
    }
    if (first === undefined) return undefined
    const [source, line] = first
    const work = takeOldest(
      sources.filter(({ priority }) => priority === source.priority),
      line.group,
      admits,
    )
    if (work?.kind !== 'job') return work
    source.window.rotate(line)
    this.#sources.splice(this.#sources.indexOf(source), 1)
    this.#putLast(source)
    return work
  }

  hold(mark: string, jobs: readonly ReadyJob[], width?: number): void {
    const batch: HeldBatch = this.batches.get(mark) ?? { jobs: new Map(), everHeld: [], jobCount: 0, width: Infinity }
    this.batches.set(mark, batch)
    batch.width = width ?? batch.width
    for (const job of jobs) {
      batch.jobs.set(job.key, job)
      batch.everHeld.push(job.key)
      this.#occupy(job.key, this.groupOf(job), mark)
    }
  }

  /** Like `hold`, for jobs that did not come from `next`. */
  adopt(mark: string, jobs: readonly ReadyJob[]): void {
    for (const { key } of jobs) if (!this.#kept.ready.delete(key)) this.windowOf(key).remove(key)
    this.hold(mark, jobs)
  }

  /** Takes back a job from `next`, and passes over its group until then. False if too many groups wait like that already. */
  pauseGroupOf(job: ReadyJob, untilMs: number): boolean {
    if (this.#spentUntilMs.size >= spentGroupsPerWindowGroup * this.#bounds.groupsMax) return false
    this.#spentUntilMs.set(this.groupOf(job), untilMs)
    this.addReady(job)
    return true
  }

  /** Ends the pauses that are over by this time. */
  resumeGroups(nowMs: number): void {
    for (const [group, untilMs] of this.#spentUntilMs) if (untilMs <= nowMs) this.resumeGroup(group)
  }

  resumeGroup(group: string): void {
    if (this.#spentUntilMs.delete(group)) this.#onGroupFree(group)
  }

  /** The time at which the first pause of a group ends. */
  get resumesAtMs(): number {
    return Math.min(...this.#spentUntilMs.values())
  }

  groupOf({ key }: ReadyJob): string {
    return this.windowOf(key).groupOf(key)
  }

  priorityOf({ key }: ReadyJob): number {
    return Number(this.windowOf(key).prefix.at(-2))
  }

  /** Returns the batch's remaining jobs, which go back to their positions. */
  endBatch(mark: string): readonly ReadyJob[] {
    const left = [...(this.batches.get(mark)?.jobs.values() ?? [])]
    for (const job of left) {
      this.#free(job.key)
      this.addReady(job)
    }
    this.batches.delete(mark)
    return left
  }

  /** Lets a job that is handed out keep its slot. Returns the key of the row that records this, if one is needed. */
  keep({ key }: ReadyJob): string | undefined {
    if (this.limits.keepSlot !== true || this.#kept.covers(key)) return undefined
    const [run, group] = [runOfJobKey(key), this.windowOf(key).groupOf(key)]
    this.#kept.add(run, group)
    return keptKeyOf(this.#id, group, run)
  }

  /** Takes a kept slot that exists at the beginning. */
  onKept(keptKey: string): void {
    this.#kept.add(runOfJobKey(keptKey), quotedAt(keptKey, queuePrefixOf(this.#id, 'kept').length))
  }

  /** Takes the jobs of a slot that were ready before this knew that the slot is kept. */
  onReadyInKept(jobs: readonly ReadyJob[]): void {
    for (const job of jobs.filter((each) => this.#isKnownToWait(each))) {
      this.windowOf(job.key).remove(job.key)
      this.addReady(job)
    }
  }

  /** Ends the kept slots of these runs. */
  release(runs: readonly string[]): void {
    for (const run of runs) {
      const group = this.#kept.remove(run)
      if (group === undefined) continue
      this.released.push(keptKeyOf(this.#id, group, run))
      this.#onGroupFree(group)
    }
    if (runs.length > 0) for (const job of this.#kept.takeUncovered()) this.addReady(job)
  }

  readonly #isAtLimit = (group: string): boolean =>
    this.#runsAtLimit(group) ||
    (group !== ungrouped && this.#kept.slotsOfGroup.of(group) >= (this.limits.perGroup ?? Infinity))

  /** Kept slots and the rates of groups are counted job by job. */
  allowsWhole(segment: ReadyJob): boolean {
    const { perGroup = Infinity, ratePerGroup, keepSlot } = this.limits
    const [count, group] = [jobCountAt(segment.key), this.groupOf(segment)]
    if (keepSlot === true) return false
    return group === ungrouped || (ratePerGroup === undefined && this.#slotsOfGroup.of(group) + count <= perGroup)
  }

  #runsAtLimit(group: string): boolean {
    if (this.#spentUntilMs.has(group)) return true
    return group !== ungrouped && this.#slotsOfGroup.of(group) >= (this.limits.perGroup ?? Infinity)
  }

  #isKnownToWait({ key, revision }: ReadyJob): boolean {
    return revision <= this.revision && !this.#slots.has(key)
  }

  /** Also takes back a job from `next`. */
  addReady(job: ReadyJob): void {
    if (this.#kept.covers(job.key)) this.#kept.ready.set(job.key, job)
    else this.windowOf(job.key).add(job)
  }

  /** A job that goes on gets its next index row in the transaction that deletes the last. */
  #leftIn(changes: readonly Change[]): readonly string[] {
    const prefixes = unfinishedStates.map((state) => queuePrefixOf(this.#id, state))
    const ofJobs = changes.filter(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))
    const runsWith = (kind: Change['kind']): Set<string> =>
      new Set(ofJobs.filter((change) => change.kind === kind).map(({ key }) => runOfJobKey(key)))
    const continuing = runsWith('put')
    return [...runsWith('delete')].filter((run) => this.#kept.groups.has(run) && !continuing.has(run))
  }

  #putLast(source: Source): void {
    this.#sources.splice(this.#sources.findLastIndex(({ priority }) => priority <= source.priority) + 1, 0, source)
  }

  #occupy(key: string, group: string, mark: string | undefined): void {
    if (this.#slots.has(key)) return
    const count = jobCountAt(key)
    this.#slots.set(key, { group, count, mark })
    this.#count(mark, count)
    this.#slotsOfGroup.add(group, count)
  }

  #free(key: string): void {
    const slot = this.#slots.get(key)
    if (slot === undefined) return
    this.#slots.delete(key)
    this.#count(slot.mark, -slot.count)
    this.batches.get(slot.mark ?? '')?.jobs.delete(key)
    this.#slotsOfGroup.add(slot.group, -slot.count)
    this.#onGroupFree(slot.group)
  }

  #count(mark: string | undefined, change: number): void {
    const batch = this.batches.get(mark ?? '')
    if (batch === undefined) this.runningCount += change
    else batch.jobCount += change
  }

  #onGroupFree(group: string): void {
    for (const { window } of this.#sources) window.onGroupFree(group)
  }
}

/** A group's next job is its oldest, whichever module that is in. */
function takeOldest(
  sources: readonly Source[],
  group: string,
  admits: (module: string, job: ReadyJob) => Admission,
): NextWork | undefined {
  let oldest: { source: Source; line: Line; job: ReadyJob; order: string } | undefined
  for (const source of sources) {
    const line = source.window.lineOf(group)
    if (line === undefined) continue
    const [job] = line.jobs
    if (job === undefined) return { kind: 'reads', reads: source.window.refill(line) }
    const order = job.key.slice(source.window.prefix.length)
    if (oldest === undefined || order < oldest.order) oldest = { source, line, job, order }
  }
  if (oldest === undefined) return undefined
  const { source, line, job } = oldest
  const admission = admits(source.module, job)
  if (admission !== 'start') return admission === 'wait' ? { kind: 'wait' } : { kind: 'unpack', rows: line.jobs }
  source.window.shift(line)
  return { kind: 'job', module: source.module, job }
}
