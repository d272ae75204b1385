/**
 * The owner of a run in a test. It keeps journal and inbox in memory, and does with the replayer's reports what
 * `src/services/durable/runs/owner/owned-run.ts` does with them in the engine.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { currentJob } from '../os/workers/current-job.ts'
import type { Cancel } from '../platform/clock.ts'
import { outcomeOfCancellation, type ToReplayer } from '../platform/execution-messages.ts'
import type { JobSettings } from '../platform/job-options.ts'
import type { Arrival, CancelReason, Entry, ReplayEnd, StepIdentity } from '../platform/journal.ts'
import type { EventItem, OutputItem } from '../platform/run-output.ts'
import { RunningJob } from '../platform/running-job.ts'
import { workTargetOf } from '../platform/work-targets.ts'
import { contentBytesMax } from '../services/contents/interface.ts'
import { Replayer } from '../services/durable/replay/replayer.ts'
import { type BodyRequest, stepKey, type StepRequest } from '../services/durable/replay/step-requests.ts'
import { type StepContext, withSystem } from '../services/durable/replay/step.ts'
import { WarmRuns } from '../services/durable/replay/warm-runs.ts'
import {
  afterExecution,
  arrivalOf,
  awaitsAny,
  type Outcome,
  type SavedRun,
  type Suspension,
} from '../services/durable/runs/read/inspect.ts'
import type { System } from '../services/system.ts'
import type { MisspeltSteps } from './misspelt-steps.ts'
import { hang, isHanging, type Replacement } from './replacements.ts'
import type { TestTime } from './test-time.ts'

export type Target = (...args: readonly unknown[]) => unknown

/** What the runs of one test share. */
export interface Family {
  readonly time: TestTime
  readonly system: System
  readonly runs: Map<string, MemoryRun>
  readonly misspelt: MisspeltSteps
  replacementOf(name: string): Replacement | undefined
  /** Calls the body of a step, or lets the run crash instead. */
  aroundBody?(run: MemoryRun, context: StepContext, body: () => unknown): unknown
  /** Returns true if the run is to crash as soon as this outcome is recorded. */
  crashesAfter?(key: string): boolean
}

export interface RunStart {
  readonly key: string
  readonly target: Target
  readonly input: Uint8Array
  readonly settings?: JobSettings | undefined
  readonly parent?: MemoryRun | undefined
}

export class MemoryRun {
  readonly key: string
  journal: Entry[] = []
  readonly inbox = new Map<string, Arrival>()
  /** The tokens that it has created, also before `step.continueAs`. */
  readonly tokens = new Set<unknown>()
  /** Those that a reader has not been told to drop. */
  events: Extract<EventItem, { kind: 'event' }>[] = []
  progress: Uint8Array | undefined
  outcome: Outcome | undefined
  /** What it waits for, while it is not executed. */
  suspension: Suspension | undefined
  readonly #family: Family
  readonly #start: RunStart
  /** The functions and classes that the run has named, by the names that they have got. */
  readonly #named = new Map<string, unknown>()
  readonly #childTargets = new Map<string, Target>()
  readonly #warmRuns = new WarmRuns<Replayer>()
  /** What holds the time for the current execution. */
  readonly #holds = new Set<() => void>()
  /** Tells the receipts of `step.transaction` from those of earlier tests with the same key. */
  readonly #startId = randomUUID()
  #call: Pick<RunStart, 'target' | 'input'>
  #generation = 0
  #failures = 0
  #executionId = 0
  #warmLength: number | undefined
  #replayer: Replayer | undefined
  #job: RunningJob | undefined
  #cancelWake: Cancel | undefined
  #cancelReason: CancelReason | undefined
  #isUntouched = true

  constructor(family: Family, start: RunStart) {
    this.key = start.key
    this.#family = family
    this.#start = start
    this.#call = start
    family.runs.set(start.key, this)
    family.misspelt.onFunction(start.target)
    const delayMs = start.settings?.delayMs
    if (delayMs === undefined) this.#executeSoon()
    else this.#wakeAt(family.time.nowMs + delayMs)
  }

  saved(): SavedRun {
    const { target, input } = this.#call
    const { module = '', functionName = target.name } = workTargetOf(target) ?? {}
    return { key: this.key, module, functionName, input, journal: this.journal, attempt: this.#failures + 1 }
  }

  deliver(arrival: Arrival): void {
    this.inbox.set(arrival.id, arrival)
    this.#tell({ kind: 'arrival', arrival })
    if (this.suspension !== undefined && awaitsAny(this.suspension, [arrival])) this.#executeSoon()
  }

  cancel(reason: CancelReason): void {
    if (this.outcome !== undefined || this.#cancelReason !== undefined) return
    this.#cancelReason = reason
    if (this.#replayer === undefined) this.#executeSoon()
    else this.#tell({ kind: 'cancel', reason })
  }

  /** Loses all that is not recorded, and begins again when `after` has settled. */
  crash(after?: Promise<unknown>): void {
    const release = this.#family.time.hold()
    this.close()
    this.#warmLength = undefined
    void Promise.resolve(after).then(() => {
      this.#executeSoon()
      release()
    })
  }

  /** Executes a run that has ended once more, from its records alone. */
  replay(): void {
    this.outcome = undefined
    this.crash()
  }

  close(): void {
    this.#job?.cancel()
    this.#replayer?.close()
    this.#leave()
  }

  #leave(): void {
    this.#cancelWake?.()
    this.#replayer = this.#job = this.suspension = undefined
    for (const release of this.#holds) release()
    this.#holds.clear()
  }

  #hold(): () => void {
    const release = this.#family.time.hold()
    this.#holds.add(release)
    return () => {
      this.#holds.delete(release)
      release()
    }
  }

  #wakeAt(atMs: number): void {
    const { clock, nowMs } = this.#family.time
    this.#cancelWake = clock.after(atMs - nowMs, () => this.#executeSoon())
  }

  #executeSoon(): void {
    this.#leave()
    this.#family.time.clock.soon(
      () => void (this.#replayer === undefined && this.outcome === undefined && this.#execute()),
    )
  }

  #execute(): void {
    const reason = this.#cancelReason
    if (reason !== undefined && this.#isUntouched) return this.#end(outcomeOfCancellation(this.key, reason))
    const history = {
      key: this.key,
      input: this.#call.input,
      journal: this.journal.slice(this.#warmLength),
      inbox: [...this.inbox.values()],
      code: 'same' as const,
      cancel: reason,
      isAwaited: this.#start.parent !== undefined,
      valueBytesMax: contentBytesMax,
      generation: this.#generation,
      attempt: this.#failures + 1,
      earlierEvents: this.events.length === 0 ? undefined : { open: 'all' as const, usedBytes: 0 },
      resumes: this.#warmLength === undefined ? undefined : this.#executionId,
      executionId: ++this.#executionId,
      origin: { systemId: 'test', startedAtMs: 0, startId: this.#startId, fence: this.#executionId },
    }
    // A function without steps does its work itself, so it holds the time until it asks for one.
    const onAsked = this.#warmLength === undefined ? this.#hold() : () => undefined
    const job = new RunningJob()
    const replayer: Replayer = Replayer.of(history, {
      clock: this.#family.time.clock,
      system: this.#family.system,
      warmRuns: this.#warmRuns,
      crypto: { randomBytes: (sizeBytes) => randomBytes(sizeBytes) },
      exportNameOf: (value) => this.#nameOf(value),
      exportNamed: (name) => this.#named.get(name),
      dateMs: () => Date.now(),
      mapBodyOf: (name) => this.#family.replacementOf(name),
      intercept: (identity, request) => {
        onAsked()
        return this.#intercept(identity, request)
      },
      send: (message) => {
        if (message.kind === 'output') this.#onOutput(message.item)
        if (message.kind === 'entries' && this.#record(message.entries)) this.#tell({ kind: 'recorded' })
      },
      abortJob: () => job.cancel(),
      onEnd: (end) => void (this.#record(end.entries) && this.#onEnd(end)),
    })
    this.#replayer = replayer
    this.#job = job
    job.run = replayer
    currentJob.run(job, () => withSystem(this.#family.system, () => replayer.start(this.#call.target)))
  }

  #onOutput(item: OutputItem): void {
    if (item.kind === 'event') this.events.push(item)
    else if (item.kind === 'progress') this.progress = item.value
    else if (item.kind === 'drop') this.events = this.events.filter(({ step }) => step !== item.step)
  }

  /** A work knows only the classes that it was given. Of a module, the test cannot see what it exports. */
  #nameOf(value: unknown): string | undefined {
    if (typeof value !== 'function') return undefined
    const errors = workTargetOf(this.#start.target)?.errors
    const isClass = /^class\b|\[native code\]/.test(Function.prototype.toString.call(value)) && 'prototype' in value
    if (isClass && errors !== undefined && !Object.values(errors).includes(value)) return undefined
    const name = [...this.#named].find(([, each]) => each === value)?.[0] ?? `${value.name} ${this.#named.size}`
    this.#named.set(name, value)
    return name
  }

  #intercept(identity: StepIdentity, request: StepRequest): StepRequest {
    this.#isUntouched = false
    const { misspelt } = this.#family
    const { name, type } = identity
    const given = this.#family.replacementOf(name)
    const isReal = given === undefined && type !== 'sleep' && type !== 'receive' && !this.#isReplacedItem(name)
    const replacement = isReal && misspelt.refuses(name) ? hang : given
    if (request.type === 'step') {
      const body = (context: StepContext): Promise<unknown> => this.#runBody(replacement ?? request.body, context)
      if (request.isToken !== true) return { ...request, body }
      return { ...request, body: (context) => body(context).then((token) => (this.tokens.add(token), token)) }
    }
    if (request.type === 'call' || request.type === 'start')
      this.#childTargets.set(stepKey(this.key, identity, this.#generation), replacement ?? (request.target as Target))
    return request
  }

  #isReplacedItem(name: string): boolean {
    return this.#family.replacementOf(name.replace(/\.\d+$/, '')) !== undefined
  }

  async #runBody(body: BodyRequest['body'], context: StepContext): Promise<unknown> {
    const release = this.#hold()
    const call = (): unknown => {
      const result = body(context)
      if (!isHanging(result)) return result
      release()
      return new Promise((_, reject) =>
        context.signal.addEventListener('abort', () => reject(context.signal.reason as Error)),
      )
    }
    try {
      return await (this.#family.aroundBody === undefined ? call() : this.#family.aroundBody(this, context, call))
    } finally {
      release()
    }
  }

  /** Returns false if the run has crashed instead of recording them all. */
  #record(entries: readonly Entry[]): boolean {
    const { runs, time } = this.#family
    for (const entry of entries) {
      this.journal.push(entry)
      this.inbox.delete(arrivalOf(entry) ?? '')
      if (entry.kind === 'cancelled') for (const key of entry.children) runs.get(key)?.cancel('cancelled')
      if (entry.kind === 'child' && !runs.has(entry.key)) {
        const { key, value: input, settings, type } = entry
        const target = this.#childTargets.get(key) as Target
        void new MemoryRun(this.#family, { key, target, input, settings, parent: type === 'call' ? this : undefined })
      }
      const isOutcome = entry.kind === 'done' || entry.kind === 'failed'
      if (!isOutcome || this.#family.crashesAfter?.(stepKey(this.key, entry, this.#generation)) !== true) continue
      // The replayer is in the middle of a turn.
      const release = time.hold()
      this.#replayer?.close()
      void Promise.resolve().then(() => {
        this.crash()
        release()
      })
      return false
    }
    return true
  }

  #onEnd(end: ReplayEnd): void {
    this.#leave()
    this.#warmLength = end.kind === 'suspended' && end.isWarm === true ? this.journal.length : undefined
    if (end.kind === 'suspended') {
      this.suspension = { ...end, entries: [] }
      if (awaitsAny(this.suspension, this.inbox.values())) this.#executeSoon()
      else if (end.wakeAtMs !== undefined) this.#wakeAt(end.wakeAtMs)
    } else if (end.kind === 'continued') {
      this.#call = { target: this.#named.get(end.functionName) as Target, input: end.value }
      this.#generation++
      this.#failures = 0
      this.#isUntouched = true
      this.journal = []
      this.#wakeAt(0)
    } else if (end.kind === 'again' || end.kind === 'stopped') this.#executeSoon()
    else this.#end(end)
  }

  #end(end: Outcome): void {
    const { nowMs } = this.#family.time
    const { retries } = this.#start.settings ?? {}
    const row = { ...(retries && { retries }), failures: { count: this.#failures, error: undefined } }
    const { entries, fields } = afterExecution(row, end, this.#cancelReason !== undefined, nowMs)
    this.journal.push(...entries.slice(end.entries.length))
    if (fields.state.kind === 'waiting') {
      this.#failures++
      return this.#wakeAt(fields.state.wakeAtMs ?? nowMs)
    }
    this.outcome = end
    const { key } = this
    const isFailure = end.kind !== 'done'
    this.#start.parent?.deliver({ kind: 'child', id: `child/${key}`, key, isFailure, value: end.value, atMs: nowMs })
  }

  #tell(message: ToReplayer): void {
    this.#replayer?.onMessage(message)
  }
}
