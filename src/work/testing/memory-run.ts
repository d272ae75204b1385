/**
 * The owner of a run in a test. It keeps journal and inbox in memory, and does with the replayer's reports what
 * `src/work/runs/execute/owned-run.ts` does with them in the engine.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { invalidOption } from '../../base/cardumen-error.ts'
import { areSameArguments, isSameCarriedValue } from '../../base/codec/comparable-form.ts'
import type { Signal } from '../../base/signal.ts'
import { captureConsole } from '../node/emit-and-log.ts'
import { currentJob } from '../../os/workers/current-job.ts'
import type { Cancel } from '../../platform/clock.ts'
import { outcomeOfCancellation } from '../model/execution-messages.ts'
import { delayMsOf, type JobSettings } from '../model/job-options.ts'
import type { Arrival, CancelReason, Entry, ReplayEnd, RunHistory, StepIdentity } from '../model/journal.ts'
import { resolveRun } from '../model/run-defaults.ts'
import type { EventItem, OutputItem } from '../../platform/run-output.ts'
import { type Retention, retentionMsDefault, retentionTimesOf } from '../model/run-retention.ts'
import { RunningJob } from '../../platform/running-job.ts'
import { workTargetOf } from '../model/work-targets.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'
import { outcomeKeyOf } from '../journal/entries.ts'
import { isRetriedCall } from '../journal/retried-records.ts'
import { Replayer, type ReplayThread } from '../replay/replayer.ts'
import { type BodyRequest, bodyRequest, stepKey, type StepRequest } from '../replay/step-requests.ts'
import { BodyScope, sharedByCopies, type StepContext, stepScopeKey, withSystem, workRunOf } from '../replay/step.ts'
import { WarmRuns } from '../replay/waiting/warm-runs.ts'
import { secrecyOf } from '../replay/work-secrecy.ts'
import {
  afterExecution,
  arrivalOf,
  asShared,
  attemptLimitOf,
  awaitsAny,
  carriedByChild,
  decideChild,
  type EndedState,
  handlerInputOf,
  handlerKeyOf,
  isOver,
  type Outcome,
  reportOf,
  retentionOfChild,
  type SavedRun,
  type Suspension,
} from '../runs/read/inspect.ts'
import { nameInWork, type Work, workKey } from '../functions/interface.ts'
import type { System } from '../../system/system.ts'
import type { Mocks } from './mocks.ts'
import { RunningCode } from './running-code.ts'
import type { TestTime } from './test-time.ts'
import { type Executing, wrapExecution } from '../replay/wrapped-execution.ts'
import { realDateMs } from '../../os/own-reading.ts'

export type Target = (...args: readonly unknown[]) => unknown

/** What the runs of one test share. */
export interface Family {
  readonly time: TestTime
  readonly system: System
  readonly runs: Map<string, MemoryRun>
  readonly mocks: Mocks
  /** By label, the inputs that runs have had in earlier rounds of a test, with the defaults that their schemas generated. */
  readonly earlierInputs?: Map<string, Uint8Array>
  /** Called whenever a body or a function begins. */
  onCodeBegun?: (() => void) | undefined
  /** In a rehearsal, every step, wait and child becomes a step with this body. */
  standInOf?(this: void, name: string): () => unknown
  /** Calls the body of a step, or lets the run crash instead. */
  aroundBody?(run: MemoryRun, context: StepContext, body: () => unknown): unknown
  /** What this run has read between its steps in earlier rounds. */
  stretchesOf?(run: MemoryRun): ReplayThread['stretches']
  /** Returns true if the run is to crash as soon as this outcome is recorded. */
  crashesAfter?(key: string): boolean
  /** Returns the end that is to be recorded, or lets the run crash instead. */
  beforeEnd?(run: MemoryRun, end: ReplayEnd): ReplayEnd | undefined
}

export interface RunStart {
  readonly key: string
  readonly target: Target
  readonly input: Uint8Array
  readonly isMock?: boolean
  readonly settings?: JobSettings | undefined
  readonly retention?: Retention
  /** Set for a child. A shared one has no starter. */
  readonly origin?: { readonly starter: MemoryRun | undefined; readonly functionName: string }
  readonly parent?: MemoryRun | undefined
  /** The run whose `step.call` has started it, also if it is shared. */
  readonly caller?: MemoryRun | undefined
  /** It is a failure handler, or descends from one. */
  readonly isOfHandler?: boolean | undefined
  readonly isHandler?: boolean | undefined
}

const runsByJob = new WeakMap<object, MemoryRun>()

/** The run whose code is calling. */
export function currentRun(): MemoryRun | undefined {
  return runsByJob.get(currentJob.current() ?? {})
}

export class MemoryRun {
  readonly key: string
  call: Pick<RunStart, 'target' | 'input'>
  journal: Entry[] = []
  readonly inbox = new Map<string, Arrival>()
  /** The tokens that it has created, also before `step.continueAs`. */
  readonly tokens = new Set<unknown>()
  /** The ids of those whose answers it has accepted. */
  readonly spentTokens = new Set<string>()
  /** The emitted events that have not been dropped. */
  events: Extract<EventItem, { kind: 'event' }>[] = []
  progress: Uint8Array | undefined
  outcome: (Outcome & EndedState) | undefined
  /** Why it is stopped, if it is. */
  stopReason: string | undefined
  /** What it waits for, while it is not executed. */
  suspension: Suspension | undefined
  /** The steps that it has not awaited, as in its row. */
  unfinished: string | undefined
  /** The steps that it has asked for, also before `step.continueAs`. */
  readonly stepNames = new Set<string>()
  hasRunRealCode = false
  /** The run that handles its latest failure. */
  handler: MemoryRun | undefined
  readonly #family: Family
  readonly #start: RunStart
  readonly #startedAtMs: number
  /** How many runs have had its key before. */
  readonly #earlierRuns: number
  /** The functions and classes that the run has referred to, keyed by the names in its journal. */
  readonly #named: Map<string, unknown>
  readonly #work: Work | undefined
  readonly #children = new Map<string, Pick<RunStart, 'target' | 'isMock'>>()
  readonly #warmRuns = new WarmRuns<Replayer>()
  /** The code of the current execution that holds the test's time. */
  readonly #running = new Set<RunningCode>()
  /** Tells the receipts of `step.transaction` from those of earlier tests with the same key. */
  readonly #startId = randomUUID()
  /** By `outcomeKeyOf`, the shared children that it awaits. */
  readonly #sharedCalls = new Map<string, MemoryRun>()
  /** The runs that have called it as a shared child. */
  readonly #sharers = new Set<MemoryRun>()
  /** The run that awaits it. */
  #parent: MemoryRun | undefined
  #generation = 0
  #failures = 0
  #retries = 0
  #executionId = 0
  #warmLength: number | undefined
  #replayer: Executing | undefined
  #job: RunningJob | undefined
  #cancelWake: Cancel | undefined
  #cancelDeadline: Cancel | undefined
  #deadlineAtMs = Infinity
  #attemptEndMs = Infinity
  #cancelReason: CancelReason | undefined
  #isUntouched = true
  #wasCutOff = false
  #isFailureFinal = false

  constructor(family: Family, start: RunStart) {
    this.key = start.key
    this.#family = family
    this.#start = start
    this.#parent = start.parent
    this.#startedAtMs = family.time.nowMs
    this.call = { target: start.target, input: start.input }
    const earlier = family.runs.get(start.key)
    this.#earlierRuns = earlier === undefined ? 0 : earlier.#earlierRuns + 1
    family.runs.set(start.key, this)
    const work = workTargetOf(start.target)?.work?.() as Work | undefined
    this.#work = work
    const inherited = work === undefined && start.caller !== undefined ? start.caller.#named : undefined
    this.#named = inherited ?? new Map(Object.entries({ ...work?.[workKey].errors, ...work }))
    // While a mock may be misspelt, real code waits on a timer, which fires only after the mock was checked.
    const delayMs =
      delayMsOf(start.settings ?? {}, this.#startedAtMs) ??
      (family.mocks.hasSuspect && start.isMock === false ? 0 : undefined)
    if (delayMs === undefined) this.#executeSoon()
    else this.#wakeAt(family.time.nowMs + delayMs)
  }

  /** Such as `test`, or `test, generation 2, attempt 3`. */
  get label(): string {
    const generation = this.#generation === 0 ? '' : `, generation ${this.#generation + 1}`
    return `${this.key}${generation}${this.#failures === 0 ? '' : `, attempt ${this.#failures + 1}`}`
  }

  get isRunningCode(): boolean {
    return [...this.#running].some(({ holdsTime }) => holdsTime)
  }

  get carried(): Uint8Array | undefined {
    return this.#start.settings?.carried
  }

  saved(): SavedRun {
    const { target, input } = this.call
    const { module = '', functionName = target.name } = workTargetOf(target) ?? {}
    return { key: this.key, module, functionName, input, carried: this.carried, journal: this.journal, ...this.#facts }
  }

  get #facts(): Pick<SavedRun, 'attempt' | 'attempts' | 'startedAtMs'> {
    return {
      attempt: this.#failures + 1,
      attempts: this.#start.settings?.retries?.attempts,
      startedAtMs: this.#startedAtMs,
    }
  }

  setDeadline(deadlineMs = Infinity): void {
    this.#deadlineAtMs = this.#family.time.nowMs + deadlineMs
    if (deadlineMs === 0) this.cancel('timed-out')
    else if (deadlineMs !== Infinity)
      this.#cancelDeadline = this.#family.time.clock.after(deadlineMs, () => this.cancel('timed-out'))
  }

  deliver(arrival: Arrival): void {
    this.inbox.set(arrival.id, arrival)
    this.#replayer?.onMessage({ kind: 'arrival', arrival })
    if (this.suspension !== undefined && awaitsAny(this.suspension, [arrival])) this.#executeSoon()
  }

  cancel(reason: CancelReason): void {
    if (this.outcome !== undefined || this.#cancelReason !== undefined) return
    this.#cancelReason = reason
    if (this.#replayer === undefined) this.#executeSoon()
    else this.#replayer.onMessage({ kind: 'cancel', reason })
  }

  /** Loses all that is not recorded, and begins again when `after` has settled. */
  crash(after?: Promise<unknown>): void {
    const release = this.#family.time.hold()
    this.close()
    this.#warmLength = undefined
    this.#wasCutOff = true
    this.#isFailureFinal = false
    void Promise.resolve(after).then(() => {
      if (this.#replayer === undefined) this.#executeSoon()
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
    this.#replayer = undefined
    this.#job = undefined
    this.suspension = undefined
    for (const code of this.#running) code.close()
    this.#running.clear()
  }

  #begin(signal: Signal, timeoutMs = Infinity): RunningCode {
    const { time } = this.#family
    const limitsMs = [time.nowMs + timeoutMs, this.#attemptEndMs, ...this.#deadlinesMs]
    const code = new RunningCode(time, signal, Math.min(...limitsMs.filter((atMs) => atMs > time.nowMs)))
    this.#running.add(code)
    this.#family.onCodeBegun?.()
    return code
  }

  /** Its own, and those of the runs that await it. */
  get #deadlinesMs(): number[] {
    const runs = new Set<MemoryRun>([this])
    for (const run of runs) if (run.#parent !== undefined) runs.add(run.#parent)
    return Array.from(runs, (run) => run.#deadlineAtMs)
  }

  #wakeAt(atMs: number): void {
    const { clock, nowMs } = this.#family.time
    this.#cancelWake = clock.after(atMs - nowMs, () => this.#executeSoon())
  }

  #executeSoon(): void {
    this.#leave()
    this.#family.time.clock.soon(() => {
      if (this.#replayer === undefined && this.outcome === undefined) this.#execute()
    })
  }

  #execute(): void {
    const reason = this.#cancelReason
    if (reason !== undefined && (this.#isUntouched || this.stopReason !== undefined))
      return this.#end(outcomeOfCancellation(this.key, reason))
    const earlier = this.#family.earlierInputs?.get(this.label)
    this.#keepInput(earlier !== undefined && areSameArguments(earlier, this.call.input) ? earlier : this.call.input)
    const history = {
      key: this.key,
      input: this.call.input,
      journal: this.journal.slice(this.#warmLength),
      inbox: [...this.inbox.values()],
      code: 'same' as const,
      wasCutOff: this.#wasCutOff,
      isFailureFinal: this.#isFailureFinal,
      carried: this.carried,
      cancel: reason,
      isAwaited: this.#parent !== undefined,
      isHandler: this.#generation === 0 ? this.#start.isHandler : undefined,
      valueBytesMax: contentBytesMax,
      generation: this.#generation,
      ...this.#facts,
      attemptLimit: attemptLimitOf({ ...this.#start.settings, failures: { count: this.#failures, error: undefined } }),
      earlierEvents: this.events.length === 0 ? undefined : { open: 'all' as const },
      resumes: this.#warmLength === undefined ? undefined : this.#executionId,
      executionId: ++this.#executionId,
      origin: { systemId: 'test', startedAtMs: 0, startId: this.#startId, fence: this.#executionId },
    }
    const job = new RunningJob()
    this.#attemptEndMs = this.#family.time.nowMs + (history.attemptLimit?.timeoutMs ?? Infinity)
    // A function may do its work without steps, so time stands still until it asks for a step.
    const code = this.#begin(job.signal)
    if (this.#warmLength !== undefined) code.close()
    this.#wasCutOff = false
    runsByJob.set(job, this)
    captureConsole()
    const thread: ReplayThread = {
      ...secrecyOf(this.#work?.[workKey] ?? {}),
      clock: this.#family.time.clock,
      activityClock: this.#family.time.activityClock,
      system: this.#family.system,
      warmRuns: this.#warmRuns,
      crypto: { randomBytes: (sizeBytes) => randomBytes(sizeBytes) },
      exportNameOf: (value) => this.#nameOf(value),
      exportNamed: (name) => this.#named.get(name),
      dateMs: realDateMs,
      stretches: this.#family.stretchesOf?.(this),
      mapBodyOf: (name) => this.#family.mocks.find(name),
      intercept: (identity, request) => {
        code.close()
        return this.#intercept(identity, request)
      },
      send: (message) => {
        if (message.kind === 'attempting') this.#attemptEndMs = this.#family.time.nowMs + message.limit.timeoutMs
        if (message.kind === 'accepted') this.#keepInput(message.input)
        if (message.kind === 'output') this.#onOutput(message.item)
        if (message.kind === 'entries' && this.#record(message.entries)) this.#replayer?.onMessage({ kind: 'recorded' })
      },
      abortJob: () => job.cancel(),
      onEnd: (end) => this.#onExecuted(end),
    }
    const replayer = this.#executionOf(history, thread, job)
    this.#replayer = replayer
    this.#job = job
    job.run = replayer
    const { target } = this.call
    const mock: Target = (...args) => code.resultOf(target(...args))
    currentJob.run(job, () => withSystem(this.#family.system, () => replayer.start(this.#start.isMock ? mock : target)))
  }

  #keepInput(input: Uint8Array): void {
    this.call = { ...this.call, input }
    this.#family.earlierInputs?.set(this.label, input)
  }

  #executionOf(history: RunHistory, thread: ReplayThread, job: RunningJob): Executing {
    const middleware = this.#work?.[workKey].middleware
    if (middleware === undefined) return Replayer.of(history, thread)
    return wrapExecution({ run: workRunOf(this.saved()), middleware }, history, thread, (_, inner) => {
      const onEnd = (end: ReplayEnd): void => {
        // Time stands still until the middleware has ended too.
        this.#begin(job.signal)
        inner.onEnd(end)
      }
      return Replayer.of(history, { ...inner, onEnd })
    })
  }

  #onExecuted(reported: ReplayEnd): void {
    if (!this.#record(reported.entries)) return
    const isReal = this.#start.isMock !== true
    this.hasRunRealCode ||= isReal && this.stepNames.size === 0
    const hasReturned = 'value' in reported && isReal
    const end = hasReturned && this.#family.beforeEnd !== undefined ? this.#family.beforeEnd(this, reported) : reported
    if (end === undefined) return
    if ('unfinished' in end) this.unfinished = end.unfinished ?? this.unfinished
    this.#onEnd(end)
  }

  #onOutput(item: OutputItem): void {
    if (item.kind === 'event') this.events.push(item)
    else if (item.kind === 'progress') this.progress = item.value
    else if (item.kind === 'drop') this.events = this.events.filter(({ step }) => step !== item.step)
  }

  /** A work knows only its own functions and classes. A module's exports are unknown, so any function gets a name. */
  #nameOf(value: unknown): string | undefined {
    if (this.#work !== undefined) return nameInWork(this.#work, value)
    if (typeof value !== 'function') return undefined
    const name = [...this.#named].find(([, each]) => each === value)?.[0] ?? `${value.name} ${this.#named.size}`
    this.#named.set(name, value)
    return name
  }

  #intercept(identity: StepIdentity, request: StepRequest): StepRequest {
    this.#isUntouched = false
    const { mocks, standInOf } = this.#family
    const { name } = identity
    this.stepNames.add(name)
    const mock = mocks.find(name)
    if (request.type === 'step' && request.drawToken !== undefined) {
      const keep = (token: unknown): unknown => {
        this.tokens.add(token)
        return token
      }
      return { ...request, body: (context) => this.#runBody(mock ?? request.body, context).then(keep) }
    }
    if (standInOf !== undefined) return bodyRequest(name, (context) => this.#runBody(standInOf(name), context), {})
    if (request.type === 'sleep' || request.type === 'receive') return request
    const mapName = name.replace(/\.\d+$/, '')
    const isMock = mock !== undefined || ('map' in request && mocks.find(mapName) !== undefined)
    if (!isMock) for (const each of [name, mapName]) mocks.onUnmocked(each)
    if (request.type === 'step') {
      this.hasRunRealCode ||= !isMock
      return {
        ...request,
        body: (context) =>
          this.#asBody(name, context, () => this.#runBody(mock ?? request.body, context, request.timeoutMs)),
      }
    }
    const target = mock ?? this.#named.get(this.#nameOf(request.target) ?? '') ?? request.target
    this.#children.set(request.key ?? stepKey(this.key, identity, this.#generation), {
      target: target as Target,
      isMock,
    })
    return request
  }

  /** Lets a mock use `step.now` and `step.run`, as a real body can. */
  #asBody(name: string, context: StepContext, work: () => unknown): unknown {
    const scope = sharedByCopies[stepScopeKey]
    const step = this.#replayer?.step
    return scope === undefined || step === undefined ? work() : scope.run(new BodyScope(name, context, step), work)
  }

  async #runBody(body: BodyRequest['body'], context: StepContext, timeoutMs?: number): Promise<unknown> {
    const { mocks, standInOf, time } = this.#family
    if (mocks.hasSuspect && standInOf === undefined) await new Promise<void>((resolve) => time.clock.after(0, resolve))
    const code = this.#begin(context.signal, timeoutMs)
    const call = (): unknown => code.resultOf(body(context))
    try {
      return await (this.#family.aroundBody === undefined ? call() : this.#family.aroundBody(this, context, call))
    } finally {
      code.close()
      this.#running.delete(code)
    }
  }

  #startChild(entry: Extract<Entry, { kind: 'child' }>): void {
    const { key, functionName, value: input, settings, type, deadlineMs, atMs } = entry
    const usesExisting = entry.isKeyChosen === true && entry.onConflict === 'use-existing'
    const outcomeKey = outcomeKeyOf(entry)
    const carried = carriedByChild(this.carried, entry)
    const child = this.#family.runs.get(key)
    if (type === 'call') this.#sharedCalls.delete(outcomeKey)
    if (child === undefined || child.#isOver(atMs)) {
      const caller = type === 'call' ? this : undefined
      const started = new MemoryRun(this.#family, {
        key,
        ...(this.#children.get(key) as Pick<RunStart, 'target'>),
        input,
        settings: { ...settings, carried },
        retention: retentionOfChild(this.#retention, usesExisting ? { ...entry, type: 'start' } : entry),
        origin: { starter: usesExisting ? undefined : this, functionName },
        parent: usesExisting ? undefined : caller,
        caller,
        isOfHandler: this.#start.isOfHandler,
      })
      if (type === 'call') this.#await(started, outcomeKey, usesExisting)
      return started.setDeadline(deadlineMs)
    }
    const { origin } = child.#start
    const isShared = usesExisting && origin?.starter === undefined
    const calledName = origin?.functionName ?? child.saved().functionName
    const carriesSame = entry.isKeyChosen !== true || isSameCarriedValue(child.carried, carried)
    const decision = decideChild(this.key, entry, {
      isOwn: origin?.starter?.key === this.key,
      fits:
        calledName === functionName && (usesExisting || (carriesSame && areSameArguments(child.#start.input, input))),
      isShared,
      end: child.outcome,
      isRetried: isShared && child.outcome?.mayBeUndone !== true && isRetriedCall(this.journal.slice(0, -1), entry),
    })
    switch (decision.kind) {
      case 'leave':
        return
      case 'stop':
        this.stopReason = decision.error.message
        return this.close()
      case 'report':
        return this.#onChildEnded(outcomeKey, usesExisting ? asShared(decision.end) : decision.end)
      case 'await':
        return this.#await(child, outcomeKey, isShared)
      case 'retry':
        this.#await(child, outcomeKey, isShared)
        child.journal.push({ kind: 'retried', atMs, skipsUnasked: false })
        child.outcome = undefined
        child.unfinished = undefined
        child.#cancelReason = undefined
        child.#failures = 0
        child.#retries++
        child.#executeSoon()
        child.setDeadline(deadlineMs)
    }
  }

  #await(child: MemoryRun, outcomeKey: string, isShared: boolean): void {
    if (isShared) {
      this.#sharedCalls.set(outcomeKey, child)
      child.#sharers.add(this)
    } else child.#parent = this
  }

  /** A shared child goes on, and only the call ends. */
  #cancelCall(outcomeKey: string): void {
    const { runs, time } = this.#family
    const child = runs.get(outcomeKey)
    if (this.#sharedCalls.delete(outcomeKey))
      this.#onChildEnded(outcomeKey, { ...outcomeOfCancellation(outcomeKey, 'cancelled'), atMs: time.nowMs })
    else if (child !== undefined && child.#parent === this) child.cancel('cancelled')
  }

  get #retention(): Retention {
    return this.#start.retention ?? { retentionMs: retentionMsDefault }
  }

  #isOver(nowMs: number): boolean {
    const state = this.outcome
    return state !== undefined && isOver({ state, retentionMs: retentionTimesOf(this.#retention)[state.kind] }, nowMs)
  }

  /** Returns false if the run has crashed instead of recording them all. */
  #record(entries: readonly Entry[]): boolean {
    const { time } = this.#family
    for (const entry of entries) {
      this.journal.push(entry)
      this.inbox.delete(arrivalOf(entry) ?? '')
      if (entry.kind === 'cancelled') for (const key of entry.children) this.#cancelCall(key)
      if (entry.kind === 'began' && entry.cancels !== undefined) this.#cancelCall(entry.cancels)
      if (entry.kind === 'done' && entry.spends !== undefined) this.spentTokens.add(entry.spends)
      if (entry.kind === 'child') this.#startChild(entry)
      if (this.stopReason !== undefined) return false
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
    this.#isFailureFinal = end.kind === 'again' && (end.isFailureFinal ?? this.#isFailureFinal)
    this.#warmLength = end.kind === 'suspended' && end.isWarm === true ? this.journal.length : undefined
    if (end.kind === 'suspended') {
      this.suspension = { ...end, entries: [] }
      if (awaitsAny(this.suspension, this.inbox.values())) this.#executeSoon()
      else if (end.wakeAtMs !== undefined) this.#wakeAt(end.wakeAtMs)
    } else if (end.kind === 'continued') {
      this.call = { target: this.#named.get(end.functionName) as Target, input: end.value }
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
    const { entries, fields } = afterExecution(this.key, row, end, this.#cancelReason !== undefined, nowMs)
    this.journal.push(...entries.slice(end.entries.length))
    if (fields.state.kind === 'ready') return this.#executeSoon()
    if (fields.state.kind === 'waiting') {
      this.#failures = fields.failures?.count ?? 0
      this.#wasCutOff = end.isCutOff === true && end.isWhole !== true
      return this.#wakeAt(fields.state.wakeAtMs ?? nowMs)
    }
    this.outcome = { ...end, atMs: nowMs }
    if (end.isWithoutCode === true && this.#cancelReason !== undefined)
      for (const run of this.#family.runs.values()) if (run.#parent === this) run.cancel('cancelled')
    this.#cancelDeadline?.()
    this.#report(this.outcome)
    if (end.kind === 'failed' && this.#start.isOfHandler !== true) this.#startHandler(end.value)
  }

  #startHandler(error: Uint8Array): void {
    const { functionName = '', defaults } = workTargetOf(this.#start.target) ?? {}
    const name = defaults?.run?.onFailure
    const real = name === undefined ? undefined : (this.#named.get(name) as Target | undefined)
    if (name === undefined || real === undefined) return
    const key = handlerKeyOf(this.key, this.#generation, `${this.#earlierRuns} ${this.#retries}`)
    // A replay of an ended run is not another failure.
    if (this.#family.runs.has(key)) return
    const mock = this.#family.mocks.find(name)
    if (mock === undefined) this.#family.mocks.onUnmocked(name)
    const input = handlerInputOf(error, workRunOf({ ...this.saved(), functionName, input: this.#start.input }))
    const { settings, deadlineMs } = resolveRun(
      {},
      workTargetOf(real)?.defaults?.run,
      { input, takesKey: false },
      invalidOption,
    )
    this.handler = new MemoryRun(this.#family, {
      key,
      target: mock ?? real,
      isMock: mock !== undefined,
      input,
      settings: { ...settings, carried: this.carried },
      isOfHandler: true,
      isHandler: true,
    })
    this.handler.setDeadline(deadlineMs)
  }

  #report(end: EndedState): void {
    if (this.#parent !== undefined) this.#parent.#onChildEnded(this.key, end)
    for (const run of this.#sharers)
      for (const [outcomeKey, child] of run.#sharedCalls)
        if (child === this && run.#sharedCalls.delete(outcomeKey)) run.#onChildEnded(outcomeKey, asShared(end))
  }

  #onChildEnded(outcomeKey: string, end: EndedState): void {
    this.deliver({ ...reportOf(outcomeKey, end), value: end.value as Uint8Array })
  }
}
