/**
 * `system.serve(work)`, which makes this process a worker for the functions of one `defineWork`.
 *
 * `serveWork` checks the options and registers the work with the member, which then claims its runs from the queues.
 * The member hands each claimed run to the `WorkExecutor`. That calls the run's function on this thread, under a
 * replayer (`../replay/`), and passes the new journal entries and the end back to the member, which commits them.
 *
 * A *member* is this process's membership of the system, and a *replayer* gives a function the recorded results of its
 * steps before it runs new ones. A `Job` in this file is one execution of a run, and not a run in a queue.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { evictOldest } from '../../base/bounded-map.ts'
import { invalidOption } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { functionUnknown } from '../../base/module-errors.ts'
import { checkCount, checkOptionNames, isDenseList } from '../../base/option-checks.ts'
import { GarbageFreeSet } from '../../base/garbage-free-set.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import { attempt } from '../../base/thrown.ts'
import { checkCloseOptions, type CloseOptions, closeTimeoutMsDefault } from '../../kernel/closing-time.ts'
import type { Member } from '../../kernel/member.ts'
import { hasSeveralPaths } from '../model/argument-paths.ts'
import { queuePathOf } from '../model/queue-names.ts'
import type { RunDeclaration } from '../model/run-defaults.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Execution, ExecutionEvents, ExecutionRequest } from '../model/journal.ts'
import { RunningJob } from '../../platform/running-job.ts'
import { runSpan } from '../../platform/tracer.ts'
import { defaultsIn } from '../model/work-targets.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import { executionsMax, type JobReply } from '../../platform/workers.ts'
import { JobExecution, type RunJob } from '../job-execution.ts'
import { checkedLimits } from '../queues/client.ts'
import { acceptedInput } from '../replay/values/checked-arguments.ts'
import { endExecution } from '../replay/execution-span.ts'
import { executionOf } from '../replay/first-call.ts'
import { hasDeclaredSteps, schemaOf } from '../replay/function-flags.ts'
import type { Replayer, ReplayThread } from '../replay/replayer.ts'
import { sharedByCopies, stepTracerKey, withSystem, workRunOf } from '../replay/step.ts'
import { WarmRuns } from '../replay/waiting/warm-runs.ts'
import { type Secrecy, secrecyOf } from '../replay/work-secrecy.ts'
import { type Declaration, type LocalWork, Reserve, Slots, versionOf } from '../runs/client.ts'
import { limitedQueuesOf } from './defaults.ts'
import {
  type AbortedStep,
  nameInWork,
  type ServedWork,
  type ServeWorkOptions,
  type Work,
  workKey,
} from './interface.ts'
import type { System } from '../../core/system-type.ts'
import { type Context, currentContext, type HookParts, hooksIn, newContext } from './hooks.ts'
import { type Executing, wrapExecution, type Wrapping } from '../replay/wrapped-execution.ts'

const digestCharacters = 16
const declarationBytesMax = 524_288
const abortedStepsMax = 1_024

export interface WorkParts extends Pick<Declaration, 'root'> {
  readonly member: Member
  readonly system: System
  readonly worker: { add(work: LocalWork): Promise<void>; remove(work: LocalWork): void; review(): Promise<unknown> }
  /** Calls `work` as this job, outside of the request or step that happens to be under way. */
  readonly runAsJob: (job: RunningJob, work: () => void) => void
  readonly release: string | undefined
  /** Identifies this call of `serve`. It stays the same when the system joins again. */
  readonly serving: string
  /** The steps that were aborted, and whose bodies are still running. */
  readonly abortedSteps: Set<AbortedStep>
  /** Called once the work is served. The signal aborts when it no longer is. */
  onServing?(closed: Signal): void
  onHookFailed(hook: string, module: string, key: string, error: unknown): void
  queueIdOf(this: void, path: string): Promise<string>
  /** These two keep the stored limits of the work's queues in line with the current release (`../queues/client.ts`). */
  readonly reviewLimits: LocalWork['reviewLimits']
  readonly awaitsReview: LocalWork['awaitsReview']
}

const hints: ReadonlyMap<string, string> = new Map([
  ['around', 'To wrap each execution, pass { middleware: { execution } } to defineWork.'],
  ['taskQueue', 'Use { queues: [name] }.'],
])

/**
 * Checks the options, describes the work as a `LocalWork`, and registers that with the member. The description has the
 * work's version, its slots (one for each run that may execute at once), a *reserve* for prefetched jobs if
 * `claimAhead` is set, and its *declaration*, the defaults and limits that are stored for other processes.
 */
export async function serveWork(parts: WorkParts, work: Work, options: ServeWorkOptions = {}): Promise<ServedWork> {
  const { worker } = parts
  const { name, functions, middleware } = work[workKey]
  checkOptionNames(
    `The server of work ${name}`,
    options,
    ['queues', 'concurrency', 'claimAhead', 'onFailed', 'onUndoOwed'],
    hints,
  )
  const { queues, concurrency, claimAhead = 0, onFailed, onUndoOwed } = options
  for (const [option, hook] of Object.entries({ onFailed, onUndoOwed }))
    if (hook !== undefined && typeof hook !== 'function')
      throw invalidOption(`The type of ${option}`, typeof hook, 'function')
  if (functions === undefined) throw invalidOption(`The work ${name}`, 'only named here', 'defined with its functions')
  if (concurrency !== undefined) checkCount('concurrency', concurrency, 1, executionsMax)
  checkCount('claimAhead', claimAhead, 0, executionsMax)
  if (claimAhead > 0 && concurrency === undefined)
    throw invalidOption('concurrency', concurrency, 'a number of slots, since claimAhead counts for each slot')
  if (queues !== undefined && !(isDenseList(queues) && queues.every((path) => typeof path === 'string')))
    throw invalidOption('queues', queues, 'a list of names or paths, such as ["mails"]')
  const ids = queues && (await Promise.all(queues.map((path: string) => parts.queueIdOf(queuePathOf(path)))))
  const limits = limitedQueuesOf(work[workKey].defaults).map(([path, given]) => [path, checkedLimits(given)] as const)
  const executor = new WorkExecutor(parts, work)
  const isWrapped = middleware?.execution !== undefined
  const hooks: HookParts = {
    options: { onFailed, onUndoOwed },
    middleware,
    clock: parts.member.clock,
    asJob: (call) =>
      new Promise((resolve) => parts.runAsJob(new RunningJob(), () => resolve(withSystem(parts.system, call)))),
    onThrown: (hook, run, error) => executor.onHookFailed(hook, run.key, error),
  }
  const defaults = new Map(Object.keys(work).map((each) => [each, defaultsIn(work, each)?.run ?? {}]))
  const slots = new Slots(concurrency ?? Infinity)
  const reserve = claimAhead > 0 ? new Reserve(slots, claimAhead, parts.member.clock) : undefined
  const local: LocalWork = {
    kind: 'work',
    serving: parts.serving,
    url: executor.module,
    version: versionOf(executor.digest, parts.release),
    release: parts.release,
    queues: ids,
    slots,
    reserve,
    withSteps: Object.keys(work).filter((each) => hasDeclaredSteps(Reflect.get(work, each))),
    ...hooksIn(hooks, newContext(hooks)),
    forOneExecution: isWrapped && (onFailed ?? onUndoOwed) ? () => withOwnHooks(local, executor, hooks) : undefined,
    declaration: declarationOf(executor.module, [...defaults], limits, parts.root),
    reviewLimits: parts.reviewLimits,
    awaitsReview: parts.awaitsReview,
    defaultsOf: (functionName) => defaults.get(functionName),
    async checkInput(functionName, input) {
      const schemas = schemaOf(Reflect.get(functions, functionName))
      if (schemas !== undefined) await acceptedInput(schemas, input, functionName)
    },
    execute: (request, events) => executor.execute(request, events),
  }
  const closed = signalSource()
  const close = async (closeOptions?: CloseOptions): Promise<void> => {
    const timeoutMs = checkCloseOptions(closeOptions) ?? closeTimeoutMsDefault
    closed.abort()
    worker.remove(local)
    reserve?.close()
    await executor.close(timeoutMs)
  }
  const setConcurrency = async (count: number): Promise<void> => {
    checkCount('concurrency', count, 1, executionsMax)
    served.concurrency = count
    slots.count = count
    reserve?.fillSlots()
    await worker.review()
  }
  const served = { concurrency, close, setConcurrency, [Symbol.asyncDispose]: () => close() }
  await worker.add(local)
  parts.onServing?.(closed.signal)
  return served
}

/**
 * What is stored about the work for callers that lack its code. If the functions' defaults cannot be encoded or are too
 * large, none are listed. The worker that first claims a run then applies them.
 */
function declarationOf(
  module: string,
  functions: Declaration['functions'],
  limits: Declaration['limits'],
  root: Declaration['root'],
): Declaration {
  const sizeBytes = attempt(() => encode(functions).length) ?? Infinity
  const declared = {
    functions:
      sizeBytes > declarationBytesMax ? [] : functions.map(([name, run]) => [name, storedFormOf(run)] as const),
    limits,
    ...(root !== undefined && { root }),
  }
  return {
    id: sha256(encode([module, declared]))
      .toHex()
      .slice(0, digestCharacters),
    ...declared,
  }
}

function storedFormOf(run: RunDeclaration): RunDeclaration {
  return hasSeveralPaths(run.fromArguments ?? {}) ? { ...run, hasSeveralPaths: true } : run
}

/**
 * Gives one execution its own hooks. They run in the middleware's context once it has called the function, and before
 * that in an empty one.
 */
function withOwnHooks(local: LocalWork, executor: WorkExecutor, parts: HookParts): LocalWork {
  let context: Context = parts.asJob
  const onEntered = (): void => {
    context = currentContext()
  }
  return {
    ...local,
    ...hooksIn(parts, (work, run) => context(work, run)),
    execute: (request, events) => executor.execute(request, events, onEntered),
  }
}

interface Job {
  readonly run: ExecutionRequest
  readonly execution: JobExecution
  readonly running: RunningJob
  replayer: Executing | undefined
  /** The job has been submitted, and has neither begun nor been removed. */
  isWaiting: boolean
  /** Removes the job from the executor's set of jobs. Undefined once it has been called. */
  leave: (() => void) | undefined
  /** Called when the middleware has reached the function. */
  readonly onEntered: (() => void) | undefined
}

/**
 * Executes the runs of one work on this thread. It does what the pool and its threads do for a module, so the same code
 * can own and replay the runs of both.
 */
export class WorkExecutor {
  readonly module: string
  /** A hash of the functions' own source text. It does not cover the code that they call. */
  readonly digest: string
  readonly #parts: WorkParts
  readonly #work: Work & Readonly<Record<string, unknown>>
  /** The work's options `redact` and `logs`. */
  readonly #secrecy: Secrecy
  /** The functions of waiting runs that stay in memory, which saves replaying them. */
  readonly #warmRuns = new WarmRuns<Replayer>()
  readonly #jobs = new GarbageFreeSet<Job>()
  readonly #submitted: Job[] = []
  #onIdle: (() => void) | undefined
  #isClosed = false

  constructor(parts: WorkParts, work: Work) {
    const { name, functions = {} } = work[workKey]
    const text = Object.keys(work).map((each) => `${each} ${String(Reflect.get(functions, each))}`)
    this.module = workModuleOf(name)
    this.digest = sha256(toUtf8(text.join('\n').replaceAll('\r\n', '\n')))
      .toHex()
      .slice(0, digestCharacters)
    this.#parts = parts
    this.#secrecy = secrecyOf(work[workKey])
    this.#work = work as Work & Readonly<Record<string, unknown>>
    if (parts.member.tracer !== undefined) sharedByCopies[stepTracerKey] ??= parts.member.tracer
  }

  execute(run: ExecutionRequest, events: ExecutionEvents, onEntered?: () => void): Execution | undefined {
    if (this.#isClosed) return undefined
    return new JobExecution(run, events, this.#parts.member.clock, (execution, cancel) =>
      this.#submit({
        run: cancel === run.cancel ? run : { ...run, cancel },
        execution,
        running: new RunningJob(),
        replayer: undefined,
        isWaiting: true,
        leave: undefined,
        onEntered,
      }),
    )
  }

  onHookFailed(hook: string, key: string, error: unknown): void {
    this.#parts.onHookFailed(hook, this.module, key, this.#secrecy.redaction?.ofError(error) ?? error)
  }

  /** Resolves when every execution has ended. Those that outlast the time are aborted, and their runs are ready again. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    if (this.#jobs.size === 0) return
    const before = this.#onIdle
    const idle = new Promise<void>((resolve) => (this.#onIdle = resolve)).then(before)
    for (const { execution } of this.#jobs) execution.drain()
    await settlesWithin(this.#parts.member.clock, timeoutMs, idle)
    for (const job of this.#jobs) {
      this.#abandon(job)
      job.execution.onReply([1, { code: 'closed', executed: 'unknown', message: 'The work is no longer served here.' }])
    }
  }

  #submit(job: Job): RunJob {
    job.leave = this.#jobs.add(job)
    return {
      begin: (when) => (when === 'now' ? this.#begin(job) : this.#beginSoon(job)),
      tell: (message) => job.replayer?.onMessage(message),
      abandon: () => this.#abandon(job),
      withdraw: () => job.isWaiting && this.#remove(job),
      // The job runs on this thread. If the timer that reports it could fire, the thread is not stuck.
      onStuck: () => undefined,
    }
  }

  #beginSoon(job: Job): void {
    this.#submitted.push(job)
    if (this.#submitted.length === 1) this.#parts.member.clock.soon(() => this.#beginAll())
  }

  #beginAll(): void {
    // A function that begins here may start other runs, which wait for the next turn.
    for (const job of this.#submitted.splice(0)) this.#begin(job)
  }

  /**
   * Calls the job's function on this thread, through the work's middleware if it has one. The answer has the form of a
   * thread's reply: `[0, end]` if the execution has ended, and `[1, failure]` if it could not take place.
   */
  #begin(job: Job): void {
    if (!job.isWaiting) return
    job.isWaiting = false
    const { member, system, runAsJob } = this.#parts
    const { clock, tracer, crypto } = member
    const { key, functionName: name, traceContext } = job.run
    const target = Object.hasOwn(this.#work, name) ? this.#work[name] : undefined
    if (typeof target !== 'function') {
      const { code, message } = functionUnknown(this.module, name)
      return this.#answer(job, [1, { code, executed: 'no', message }])
    }
    const span = tracer?.startUnder(traceContext, runSpan('consumer', this.module, name, key))
    const thread: ReplayThread = {
      clock,
      system,
      warmRuns: this.#warmRuns,
      crypto,
      redaction: this.#secrecy.redaction,
      logs: this.#secrecy.logs,
      traceContext: span?.context,
      exportNameOf: (value) => nameInWork(this.#work, value),
      exportNamed: (className) => this.#work[workKey].errors?.[className],
      send: (message) => job.execution.onMessage(message),
      abortJob: () => job.running.cancel(),
      onOutliving: (step) => this.#onOutliving({ key, functionName: name, step }),
      onEnd: (end) => {
        if (span !== undefined) endExecution(span, end)
        this.#answer(job, [0, end])
      },
    }
    const isPlain = this.#work[workKey].middleware === undefined
    const replayer = isPlain
      ? executionOf(job.run, thread)
      : wrapExecution(this.#wrappingOf(job), job.run, thread, executionOf)
    job.replayer = replayer
    job.running.run = replayer
    const start = (): void => withSystem(system, () => replayer.start(target as () => unknown))
    runAsJob(job.running, span === undefined ? start : () => span.run(start))
  }

  /** Lists a body that keeps running after its abort, until the returned function is called. */
  #onOutliving(step: AbortedStep): () => void {
    const { abortedSteps } = this.#parts
    evictOldest(abortedSteps.add(step), abortedStepsMax)
    return () => void abortedSteps.delete(step)
  }

  #wrappingOf({ run, onEntered }: Job): Wrapping {
    return {
      run: workRunOf(run),
      middleware: this.#work[workKey].middleware,
      onEntered,
      onIgnored: (error) => this.onHookFailed('middleware', run.key, error),
    }
  }

  #answer(job: Job, reply: JobReply): void {
    if (this.#remove(job)) job.execution.onReply(reply)
  }

  #abandon(job: Job): void {
    if (!this.#remove(job)) return
    job.running.cancel()
    job.replayer?.close()
  }

  #remove(job: Job): boolean {
    job.isWaiting = false
    if (job.leave === undefined) return false
    job.leave()
    job.leave = undefined
    if (this.#jobs.size === 0) this.#onIdle?.()
    return true
  }
}
