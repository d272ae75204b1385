/**
 * Stores the jobs that are started together, with one check of module and queue, one timer and one transaction for each
 * batch. Queued jobs that are alike become segments. A key that is in use fails only its own start.
 */
import { type CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import { entriesAt } from '../../../../kernel/engine-rows.ts'
import { type Entry, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import { tagsMax } from '../../../../platform/job-options.ts'
import { haveSameRetention } from '../../../../platform/run-retention.ts'
import { inlineBytesMax } from '../../../contents/interface.ts'
import { firstRow, type RunChange, startOf, together } from '../state/changes.ts'
import { commitBytesMax } from '../state/decisions.ts'
import { type WriteGuard, request } from '../../../../store/request.ts'
import type { Runners } from '../code/runners.ts'
import { Announcer } from './announcer.ts'
import { instanceOf, operationsPerReplacementMax, withInstance } from '../state/key-reuse.ts'
import { isUnreadable, runBehind, runKeyOf, runPrefix, type RunSpec } from '../state/rows.ts'
import { drawnKeysOf, segmentJobsMax, segmentKeyOf } from '../state/segment-keys.ts'
import { haveSameAttempts, packingOf, segmentBytesMax, segmentJobsMin } from '../state/segments.ts'
import {
  type Destination,
  type PlannedStart,
  type Started,
  type StartParts,
  type Starts,
  templateFor,
} from './starts.ts'

/** By default, etcd refuses a large transaction with more than 93 conditions. */
const conditionsMax = 90

/** A drawn key is replaced if its job goes into a segment. */
type Enqueued = Started & { readonly key: string }

interface Job {
  readonly plan: PlannedStart
  key: string
  /** The run that was in the way, or why the start is refused. */
  clash: Started | CardumenError | undefined
  resolve(this: void, enqueued: Enqueued): void
  reject(this: void, error: unknown): void
}

/** One job, or the jobs of a segment. */
interface Unit {
  jobs: Job[]
  sizeBytes: number
  /** The key of a segment with drawn keys, which a repeated attempt must keep. */
  segment?: string
}

export class Enqueuer {
  readonly #parts: StartParts
  readonly #starts: Starts
  readonly #announcer: Announcer
  /** Each queue's promise resolves when its latest batch has been sent or has failed. The next one must not overtake it. */
  readonly #sent = new Map<unknown, Promise<void>>()
  #open: { readonly first: PlannedStart; readonly jobs: Job[]; readonly givenKeys: Set<string> } | undefined

  constructor(parts: StartParts & { readonly runners: Runners }, starts: Starts) {
    this.#announcer = new Announcer(parts.member, parts.runners)
    this.#parts = parts
    this.#starts = starts
  }

  add(plan: PlannedStart): Promise<Enqueued> {
    if (this.#open === undefined || !goTogether(this.#open.first, plan) || this.#open.givenKeys.has(plan.key)) {
      const open = (this.#open = { first: plan, jobs: [], givenKeys: new Set<string>() })
      void Promise.resolve().then(() => {
        if (this.#open === open) this.#open = undefined
        for (const batch of batchesOf(unitsOf(open.jobs))) void this.#send(plan, batch)
      })
    }
    const { jobs, givenKeys } = this.#open
    if (!plan.isKeyDrawn) givenKeys.add(plan.key)
    return new Promise((resolve, reject) => jobs.push({ plan, key: plan.key, clash: undefined, resolve, reject }))
  }

  async #send(first: PlannedStart, units: readonly Unit[]): Promise<void> {
    const { functionName, signal, timeoutMs } = first
    const queue = first.settings.job?.queue
    const jobs = units.flatMap((unit) => unit.jobs)
    const earlier = this.#sent.get(queue)
    const { promise: sent, resolve: onSent } = Promise.withResolvers<void>()
    this.#sent.set(queue, sent)
    try {
      await request(this.#parts.member, { subject: `enqueue ${functionName}`, signal, timeoutMs }, async (guard) => {
        const [destination] = await Promise.all([this.#starts.destinationOf(first), earlier])
        await this.#store(units, destination, guard, onSent)
      })
      for (const { plan, key, clash, resolve, reject } of jobs)
        if (clash instanceof Error) reject(clash)
        else resolve(clash === undefined ? { key, isNew: true, runId: plan.startId } : { key, ...clash })
    } catch (error) {
      for (const job of jobs) job.reject(error)
    } finally {
      onSent()
      if (this.#sent.get(queue) === sent) this.#sent.delete(queue)
    }
  }

  async #store(units: readonly Unit[], destination: Destination, guard: WriteGuard, onSent: () => void): Promise<void> {
    const { member, contents } = this.#parts
    const nowMs = member.clock.wallMs()
    // Each unit has the spec of its first job.
    const specs = new Map<Unit, RunSpec>()
    for (const unit of units) {
      const plan = unit.jobs[0]?.plan
      if (plan !== undefined)
        specs.set(unit, this.#starts.specOf(templateFor(plan, destination), plan.input, nowMs, plan.startId))
      this.#starts.skipPlaces(unit.jobs.length - 1)
    }
    const replacements = new Map<string, RunChange>()
    // Of several starts that replace each other, the last must win.
    const mayBeOvertaken = units.every(({ jobs }) => jobs[0]?.plan.replace === undefined)
    for (;;) {
      const changes: RunChange[] = []
      for (const [unit, spec] of specs) {
        const [job] = unit.jobs
        if (job === undefined) continue
        const { input, startId } = job.plan
        if (input.length > inlineBytesMax)
          specs.set(unit, { ...spec, input: await contents.store(input, runKeyOf(job.key)) })
        else if (startId !== spec.startId) specs.set(unit, specOfJob(spec, job.plan))
        const own = specs.get(unit) as RunSpec
        changes.push(
          unit.jobs.length > 1
            ? this.#packingOf(unit, own)
            : (replacements.get(job.key) ?? startOf(job.key, firstRow(withInstance(own, job.plan)))),
        )
      }
      if (changes.length === 0) return
      const change = together(...changes)
      const committed = guard.transact(change)
      if (mayBeOvertaken) onSent()
      const { succeeded, revision } = await committed
      if (succeeded) return this.#announcer.onStored(destination.queueId, change.then, revision)
      replacements.clear()
      const asked = change.conditions.flatMap(({ key }) => (key.startsWith(runPrefix) ? key : []))
      const found = new Map((await entriesAt(member.engine, asked)).map((entry) => [entry.key, entry]))
      await Promise.all(Array.from(specs, ([unit, spec]) => this.#leaveOutClashes(unit, spec, found, replacements)))
    }
  }

  #packingOf(unit: Unit, first: RunSpec): RunChange {
    const { jobs } = unit
    const hasDrawnKeys = first.startId === undefined
    const key = unit.segment ?? segmentKeyOf(this.#starts.drawKey(), jobs.length, hasDrawnKeys)
    const drawn = drawnKeysOf(key)
    if (drawn !== undefined) unit.segment = key
    const packed = jobs.map((job, index) => {
      const { input, startId, traceContext } = job.plan
      const instance = instanceOf(first, job.plan)
      return { key: (job.key = drawn?.[index] ?? job.key), input, startId, traceContext, instance }
    })
    // The segment of an earlier attempt may have been unpacked since.
    const keys = drawn === undefined ? jobs.map((job) => job.key) : [key, drawn[0] as string]
    return {
      conditions: keys.map((each) => ({ kind: 'absent', key: runKeyOf(each) })),
      then: packingOf(key, firstRow(first), packed, hasDrawnKeys),
    }
  }

  async #leaveOutClashes(
    unit: Unit,
    first: RunSpec,
    found: ReadonlyMap<string, Entry>,
    replacements: Map<string, RunChange>,
  ): Promise<void> {
    if (unit.segment !== undefined) {
      if ([unit.segment, unit.jobs[0]?.key ?? ''].some((key) => found.has(runKeyOf(key)))) unit.jobs = []
      return
    }
    const resolveConflict = async (job: Job): Promise<void> => {
      const entry = found.get(runKeyOf(job.key))
      const spec = unit.jobs.length > 1 ? specOfJob(first, job.plan) : first
      try {
        const run = entry && (await runBehind(this.#parts.member.engine, entry))
        const next = run && (await this.#starts.resolveKeyConflict(run, spec, job.plan))
        if (next !== undefined && 'change' in next) replacements.set(job.key, next.change)
        else job.clash = next
      } catch (error) {
        if (!isCardumenError(error, 'run-exists') && !isUnreadable(error)) throw error
        job.clash = error
      }
    }
    await Promise.all(unit.jobs.map(resolveConflict))
    unit.jobs = unit.jobs.filter(({ clash }) => clash === undefined)
  }
}

function specOfJob(first: RunSpec, { input, startId, traceContext }: PlannedStart): RunSpec {
  return { ...first, input, startId, traceContext }
}

function goTogether(first: PlannedStart, plan: PlannedStart): boolean {
  return (
    plan.url === first.url &&
    plan.functionName === first.functionName &&
    plan.settings.job?.queue === first.settings.job?.queue &&
    plan.signal === first.signal &&
    plan.timeoutMs === first.timeoutMs
  )
}

function unitOf(job: Job): Unit {
  return { jobs: [job], sizeBytes: job.plan.input.length }
}

/** Keeps the order within each group. */
function unitsOf(jobs: readonly Job[]): Unit[] {
  const units: Unit[] = []
  const lastOfGroup = new Map<string | undefined, Unit>()
  for (const job of jobs) {
    const group = job.plan.settings.job?.group
    const last = lastOfGroup.get(group)
    if (last !== undefined && fitsInto(last, job.plan)) {
      last.jobs.push(job)
      last.sizeBytes += job.plan.input.length
      continue
    }
    const unit = unitOf(job)
    units.push(unit)
    lastOfGroup.set(group, unit)
  }
  const packed = units.flatMap((unit) => (unit.jobs.length < segmentJobsMin ? unit.jobs.map(unitOf) : unit))
  return packed.length === jobs.length ? jobs.map(unitOf) : packed
}

function fitsInto({ jobs, sizeBytes }: Unit, plan: PlannedStart): boolean {
  const first = (jobs[0] as Job).plan
  return (
    jobs.length < segmentJobsMax &&
    sizeBytes + plan.input.length <= segmentBytesMax &&
    isPlainJob(first) &&
    isPlainJob(plan) &&
    plan.isKeyDrawn === first.isKeyDrawn &&
    haveSameRetention(plan, first) &&
    plan.settings.job?.priority === first.settings.job?.priority &&
    haveSameAttempts(plan.settings, first.settings)
  )
}

/** Tags and deadlines need index rows for each job. */
function isPlainJob({ settings, deadlineMs, replace }: PlannedStart): boolean {
  return settings.job !== undefined && settings.tags === undefined && deadlineMs === Infinity && replace === undefined
}

/** Each batch fits into a transaction. */
function batchesOf(units: readonly Unit[]): Unit[][] {
  const batches: Unit[][] = []
  let [operations, conditions, sizeBytes] = [Infinity, 0, 0]
  for (const unit of units) {
    operations += operationsOf(unit)
    conditions += conditionsOf(unit)
    sizeBytes += unit.sizeBytes
    if (operations > operationsPerTransactionMax || conditions > conditionsMax || sizeBytes > commitBytesMax) {
      batches.push([])
      ;[operations, conditions, sizeBytes] = [operationsOf(unit), conditionsOf(unit), unit.sizeBytes]
    }
    batches.at(-1)?.push(unit)
  }
  return batches
}

/** A segment with drawn keys checks only its own row and that of its first job. */
function conditionsOf({ jobs }: Unit): number {
  return (jobs[0] as Job).plan.isKeyDrawn ? Math.min(2, jobs.length) : jobs.length
}

/** A job has its own row, one in the index, one for its deadline and one for each tag. The run that it replaces may have others. */
function operationsOf({ jobs }: Unit): number {
  const { replace, deadlineMs, settings, isKeyDrawn } = (jobs[0] as Job).plan
  if (jobs.length > 1) return 2 + (isKeyDrawn ? 0 : jobs.length)
  const tags = settings.tags?.length ?? 0
  if (replace?.includes('pending') === true) return operationsPerReplacementMax + tagsMax + tags
  return (deadlineMs === Infinity ? 2 : 3) + tags
}
