/**
 * Main module of a worker thread: loads modules, calls their functions and sends back the results.
 *
 * Jobs start in the order in which they arrive. The results of one turn are sent together, unless jobs are slow: then
 * each result is sent before the next job starts.
 *
 * A module that was edited or failed to load cannot be loaded again in the same thread. Jobs that need it are given
 * back, and the owner replaces the thread.
 *
 * An error that nothing catches, or a call of `process.exit`, fails only the job whose code it came from.
 */
import { flushCompileCache } from 'node:module'
import { MessageChannel, parentPort, setEnvironmentData, workerData } from 'node:worker_threads'
import { QuickStorage } from '../../../os/async-scope.ts'
import { endExecution } from '../../../work/replay/execution-span.ts'
import type { ThreadExecution } from '../../../work/replay/first-call.ts'
import type { Replayer } from '../../../work/replay/replayer.ts'
import { sharedByCopies, stepScopeKey, stepTracerKey } from '../../../work/replay/step.ts'
import {
  type Answer,
  faultAnswer,
  generatorAnswer,
  malformedAnswer,
  okAnswer,
  refusedAnswer,
  thrownAnswer,
  unexpectedAnswer,
} from '../../../platform/job-replies.ts'
import {
  decodeMessage,
  encodeMessage,
  historyOf,
  shortened,
  type ToReplayer,
} from '../../../work/model/execution-messages.ts'
import { type JobOutput, type OutputKind, overtimeMs, RunningJob } from '../../../platform/running-job.ts'
import { jobSpan, runSpan, type Span, type Tracer, within } from '../../../platform/tracer.ts'
import type { JobRequest } from '../../../platform/workers.ts'
import { assert } from '../../../base/assert.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { toUtf8 } from '../../../base/text.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { encode } from '../../../base/codec/codec.ts'
import { parcel, unpackParcels } from '../../../base/parcels.ts'
import type { Parcel } from '../../../base/parcels.ts'
import { take } from '../../../os/workers/slot-claims.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { currentJob } from '../../../os/workers/current-job.ts'
import { WarmRuns } from '../../../work/replay/waiting/warm-runs.ts'
import { revealBlocker } from './blocker.ts'
import { type JobThread, jobThreadKey, threadGlobals } from './job-thread.ts'
import { lent } from '../../../system/lent-system.ts'
import { RequestReader } from './job-requests.ts'
import { type JobTerms, termsReader } from './job-terms.ts'
import { LoadedCode } from '../../../os/workers/loaded-code.ts'
import { type ProgramFunction, ProgramModule } from '../../../os/workers/program-module.ts'
import { ProjectFiles } from './project-files.ts'
import { captureConsole } from '../../../work/node/emit-and-log.ts'
import { catchStrayFaults } from './stray-faults.ts'
import { registeredTracer } from '../../../core/node/telemetry/registered-tracer.ts'
import { settle, workLoop } from '../../../os/workers/work-loop.ts'
import {
  arenaKey,
  fromWorker,
  parcelsWorthSending,
  postParcels,
  toWorker,
} from '../../../os/workers/worker-messages.ts'
import type { WorkerStart } from '../../../os/workers/worker-messages.ts'
import { machineClocks } from '../../../engines/monotonic.ts'
import { SystemTime, withSystemTime } from '../../../platform/system-time.ts'
import { ownLevel } from '../../../base/version.ts'

/** After this long without sending, results are sent before the next job starts. */
const resultsHeldMsMax = 1
/**
 * After a message of many results, a pause of up to this long does not count as time without sending. The first result
 * of each batch would otherwise leave alone, and its caller's next job would arrive alone.
 */
const burstPauseMsMax = 5

interface ThreadJob {
  readonly slot: number
  /** One of `toWorker`: the kind of job. */
  readonly label: number
  readonly running: RunningJob
  terms: JobTerms | undefined
  /** Set for a durable run, once its function has been called. */
  replayer: ThreadExecution | undefined
  /** A cancellation that came while the module was loading. */
  earlyMessage?: ToReplayer
  /** The span of a durable run's execution. */
  span: Span | undefined
}

assert(parentPort !== null, 'this module is the main module of a worker thread')
const owner = parentPort
const { claims, waitingSlot, projectFolder, host, member, sentModule, variables } = workerData as WorkerStart
Object.assign(process.env, variables)
const loaded = new Map<string, ProgramModule>()
const loading = new Map<string, Promise<ProgramModule>>()
const code = new LoadedCode(sentModule === undefined)
const termsOf = termsReader(new ProjectFiles(projectFolder, host), code)
const requests = new RequestReader()
const warmRuns = new WarmRuns<Replayer>()
/** The replayer of each warm function, by its first job. In later jobs it keeps that job's asynchronous context. */
const warmReplayers = new WeakMap<RunningJob, Replayer>()
/** The jobs that have begun and have no answer yet, by slot. */
const jobs: (ThreadJob | undefined)[] = []
const answers: Parcel[] = []
const arrived: Parcel[] = []
/** One function for each copy of the package that has joined in this thread. It makes that copy leave. */
const leavers: (() => Promise<void>)[] = []
const sharedTime = (workerData as WorkerStart).owner?.time
const clock = withSystemTime(hostClock, sharedTime && new SystemTime(machineClocks, sharedTime))
const thread: JobThread = {
  clock,
  owner: (workerData as WorkerStart).owner,
  pinnedProject: (workerData as WorkerStart).pinnedProject,
  onJoining(leave) {
    leavers.push(leave)
    send(parcel(0, fromWorker.joining))
  },
  connectToEngine(level) {
    if (level !== ownLevel || thread.owner?.lendsEngine !== true) return undefined
    const { port1, port2 } = new MessageChannel()
    owner.postMessage({ enginePort: port2 }, [port2])
    return port1
  },
  connectToPager() {
    const { port1, port2 } = new MessageChannel()
    owner.postMessage(port2, [port2])
    return port1
  },
  onImported(url) {
    if (sentModule === undefined) send(parcel(0, fromWorker.imported, toUtf8(url)))
  },
}
const system = lent(() => {
  if (thread.system !== undefined) return thread.system()
  throw new CardumenError(
    'module-failed',
    'This module uses a release of cardumen whose steps have no system: update it.',
  )
})
/** Loaded for the first run. */
let executionOf: typeof import('../../../work/replay/first-call.ts').executionOf | undefined
/** Set once a preloaded module, or the module of a job, has registered a provider. */
let tracer: Tracer | undefined
let isFlushDue = false
let isFlushing = false
/** While this is set, `onMessage` sees to it that the answers are sent. */
let isReceiving = false
/** Whether `isCodeOutdated` was determined in this turn. */
let isCodeKnown = false
let isCodeOutdated = false
let hasFailedToLoad = false
let flushedMs = 0
let isInBurst = false
const work = workLoop({
  beginNext,
  onTurn(nowMs) {
    isCodeKnown = false
    if (isInBurst && answers.length === 0 && nowMs - flushedMs < burstPauseMsMax) flushedMs = nowMs
  },
  onBegun(nowMs) {
    if (nowMs - flushedMs > resultsHeldMsMax) flush()
  },
})

threadGlobals[jobThreadKey] = thread
// A function may first load the package after it was called, which is too late to enter the scope.
sharedByCopies[stepScopeKey] ??= new QuickStorage()
setEnvironmentData(arenaKey, undefined)
owner.on('message', onMessage)
process.once('exit', flush)
catchStrayFaults({ onError: onStrayError, onExit, hasNeighbours })
revealBlocker(waitingSlot, () => {
  // The answers of other jobs must not wait for the end of this one.
  if (!isFlushing) flush()
  return runningJob()?.slot
})
postParcels(owner, [parcel(0, fromWorker.pong)])

function onMessage(message: ArrayBuffer): void {
  for (const one of unpackParcels(new Uint8Array(message))) {
    if (one.label === toWorker.cancel) onCancel(one.id)
    else if (one.label === toWorker.grant) jobs[one.id]?.running.grant()
    else if (one.label === toWorker.runMessage) onRunMessage(jobs[one.id], decodeMessage(one.content) as ToReplayer)
    else if (one.label === toWorker.flushSpans) void flushSpans()
    else if (one.label === toWorker.leave) void leaveSystem()
    else if (one.label === toWorker.ping) answers.push(parcel(0, fromWorker.pong))
    else arrived.push(one)
  }
  isReceiving = true
  work()
  isReceiving = false
  if (answers.length >= parcelsWorthSending) flush()
  else if (answers.length > 0) flushSoon()
}

function onRunMessage(job: ThreadJob | undefined, message: ToReplayer): void {
  if (job?.replayer !== undefined) job.replayer.onMessage(message)
  else if (job !== undefined) job.earlyMessage = message
}

async function flushSpans(): Promise<void> {
  await tracer?.flush()
  send(parcel(0, fromWorker.spansFlushed))
}

async function leaveSystem(): Promise<void> {
  await Promise.allSettled(leavers.map((leave) => leave()))
  send(parcel(0, fromWorker.left))
}

async function lookForTracer(): Promise<void> {
  const tracerOf = await registeredTracer()
  if (tracerOf === undefined || tracer !== undefined) return
  tracer = sharedByCopies[stepTracerKey] = tracerOf(member)
  send(parcel(0, fromWorker.tracing))
}

function beginNext(): boolean {
  const job = arrived.shift()
  if (job !== undefined) onJob(job)
  return job !== undefined
}

function onCancel(slot: number): void {
  const job = jobs[slot]
  if (job === undefined) return
  job.span?.fail(new CardumenError('cancelled', 'The member gave up this execution.', { executed: 'unknown' }))
  job.running.cancel()
  job.replayer?.close()
  // Leaving a loop early is normal, so a generator gets time to close before it counts against its thread.
  if (job.label === toWorker.items) setTimeout(end, overtimeMs / 2, job, fromWorker.abandoned)
  else end(job, fromWorker.abandoned)
}

/** The unanswered job whose code is running. */
function runningJob(): ThreadJob | undefined {
  const running = currentJob.current()
  if (running === undefined) return undefined
  const warm = warmReplayers.get(running)
  return jobs.find((job) => (warm === undefined ? job?.running === running : job?.replayer === warm))
}

function hasNeighbours(): boolean {
  const own = runningJob()
  return arrived.length > 0 || jobs.some((job) => job !== undefined && job !== own)
}

function onStrayError(error: CardumenError): void {
  const job = runningJob()
  const scope = sharedByCopies[stepScopeKey]?.getStore()
  const hasFailed = job?.replayer?.onStrayError(error, typeof scope === 'object' ? scope.context : undefined)
  reportFault(error, hasFailed ?? job !== undefined)
  if (job !== undefined && job.replayer === undefined) giveUp(job, error)
}

function onExit(error: CardumenError): void {
  const job = runningJob()
  reportFault(error, job !== undefined)
  if (job !== undefined) giveUp(job, error)
  // The code may catch the error and never return.
  flush()
}

function reportFault(error: CardumenError, hasFailedJob: boolean): void {
  const { stack } = error.cause instanceof Error ? error.cause : error
  const label = hasFailedJob ? fromWorker.strayFault : fromWorker.unownedFault
  send(parcel(0, label, toUtf8(`${error.message}\n${String(stack)}`)))
}

function giveUp(job: ThreadJob, error: CardumenError): void {
  job.span?.fail(error)
  answer(job, faultAnswer(error))
  job.running.cancel()
  job.replayer?.close()
}

function onJob({ id: slot, label, content }: Parcel): void {
  if (!take(claims, slot)) return send(parcel(slot, fromWorker.withdrawn))
  const isRun = label === toWorker.run
  const running = new RunningJob(label === toWorker.job || isRun ? undefined : outputOf(slot))
  const job: ThreadJob = { slot, label, running, terms: undefined, replayer: undefined, span: undefined }
  jobs[slot] = job
  try {
    const given = requests.read(content)
    const request = sentModule === undefined ? given : ofSentModule(given, sentModule)
    const terms = request[3] === undefined ? undefined : termsOf(request[0], request[3])
    job.terms = terms
    if (terms?.isPinned !== true && isOutdated()) return giveBack(job)
    const found = terms?.beforeLoad()
    const module = loaded.get(terms?.url ?? request[0])
    if (found !== undefined) answer(job, unexpectedAnswer(found))
    else if (module !== undefined && (!isRun || executionOf !== undefined)) call(job, module, request)
    else if (hasFailedToLoad) giveBack(job)
    else void loadThenCall(job, request)
  } catch (error) {
    answer(job, malformedAnswer(error))
  }
}

function ofSentModule([, name, args, , ...traceContext]: JobRequest, url: string): JobRequest {
  return [url, name, args, undefined, ...traceContext]
}

function isOutdated(): boolean {
  if (!isCodeKnown) isCodeOutdated = code.isOutdated()
  isCodeKnown = true
  return isCodeOutdated
}

async function loadThenCall(job: ThreadJob, request: JobRequest): Promise<void> {
  try {
    if (job.label === toWorker.run) executionOf ??= (await import('../../../work/replay/first-call.ts')).executionOf
    const module = await load(job.terms?.url ?? request[0])
    // The job may have been cancelled while the module kept the thread busy.
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
    if (jobs[job.slot] !== job) return
    // The module may have been edited while it was loading.
    if (code.isOutdated()) giveBack(job)
    else call(job, module, request)
  } catch (error) {
    // Node remembers a failed import, so neither this module nor one that it imports can load in this thread again.
    hasFailedToLoad = true
    answer(job, refusedAnswer(error as CardumenError))
  }
}

function load(url: string): Promise<ProgramModule> {
  const present = loading.get(url)
  if (present !== undefined) return present
  const promise = ProgramModule.load(url).then(async (module) => {
    await lookForTracer()
    loaded.set(url, module)
    // Node writes the cache only when a thread ends, which is too late for the threads that start next.
    // Deno has no such function.
    flushCompileCache?.()
    send(parcel(0, fromWorker.module, toUtf8(url)))
    return module
  })
  loading.set(url, promise)
  promise.then(undefined, () => undefined).finally(() => loading.delete(url))
  return promise
}

function call(job: ThreadJob, module: ProgramModule, request: JobRequest): void {
  const [url, name, args, , traceContext] = request
  const { running, terms } = job
  const found = terms?.beforeCall()
  if (found !== undefined) return answer(job, unexpectedAnswer(found))
  if (name === undefined) return answer(job, okAnswer(module.functionNames()))
  let target: ProgramFunction
  try {
    target = module.find(name)
  } catch (error) {
    return answer(job, refusedAnswer(error as CardumenError))
  }
  if (job.label === toWorker.run) {
    job.span = tracer?.startUnder(traceContext, runSpan('consumer', url, name, String(args[0])))
    return execute(job, module, target, args)
  }
  const isStream = job.label === toWorker.items
  if (!isStream && isGeneratorFunction(target)) return answer(job, generatorAnswer())
  const span = tracer?.startUnder(traceContext, jobSpan('server', url, name))
  const run = (): unknown => (isStream ? running.stream(target(...args)) : target(...args))
  void settle(
    () => currentJob.run(running, span === undefined ? run : () => within(span, run)),
    (result) => answer(job, okAnswer(result, terms?.afterCall())),
    (error) => answer(job, thrownAnswer(error, running, terms?.afterCall())),
  )
}

function execute(job: ThreadJob, module: ProgramModule, target: ProgramFunction, args: readonly unknown[]): void {
  assert(executionOf !== undefined, 'the replayer is loaded before the module of a run')
  const { span } = job
  const replayer = executionOf(historyOf(args), {
    warmRuns,
    system,
    clock,
    traceContext: span?.context,
    exportNameOf: (wanted) => module.functionNames((value) => typeof value === 'function' && value === wanted)[0],
    exportNamed: (name) => module.find(name),
    send(message, isUrgent) {
      send(parcel(job.slot, fromWorker.runMessage, encodeMessage(message)))
      if (isUrgent) flush()
    },
    abortJob: () => job.running.cancel(),
    onEnd(ending, kept) {
      if (ending.kind === 'suspended' && ending.isWarm === true && kept !== undefined)
        warmReplayers.set(job.running, kept)
      if (span !== undefined) endExecution(span, ending)
      answer(job, okAnswer(shortened(ending)))
    },
  })
  job.replayer = replayer
  job.running.run = replayer
  captureConsole()
  if (job.earlyMessage !== undefined) replayer.onMessage(job.earlyMessage)
  currentJob.run(job.running, () =>
    span === undefined ? replayer.start(target) : span.run(() => replayer.start(target)),
  )
}

function answer(job: ThreadJob, { status, reply }: Answer): void {
  end(job, fromWorker[status], reply)
}

function giveBack(job: ThreadJob): void {
  end(job, fromWorker.outdated)
}

/** Does nothing if the job has already been answered, for example as abandoned. */
function end(job: ThreadJob, label: number, reply?: Uint8Array): void {
  if (jobs[job.slot] !== job) return
  jobs[job.slot] = undefined
  job.running.finish()
  send(parcel(job.slot, label, reply))
}

/**
 * The output of a job. It reports newly imported files before the next item, because a reader acts on items as they
 * come, and cannot wait for the result to learn which code has produced them.
 */
function outputOf(slot: number): JobOutput {
  let importsSeen = 0
  return {
    clock: hostClock,
    send(kind, value) {
      if (kind === 'item' && importsSeen !== code.importCount) {
        importsSeen = code.importCount
        const found = jobs[slot]?.terms?.afterCall()
        if (found !== undefined) sendOutput(slot, 'found', found)
      }
      return sendOutput(slot, kind, value)
    },
  }
}

function sendOutput(slot: number, kind: OutputKind, value: unknown): number {
  const content = encode(value)
  answers.push(parcel(slot, fromWorker[kind], content))
  flush()
  return content.length
}

function send(one: Parcel): void {
  answers.push(one)
  if (!isReceiving) flushSoon()
}

function flushSoon(): void {
  if (isFlushDue) return
  isFlushDue = true
  setImmediate(flush)
}

function flush(): void {
  flushedMs = performance.now()
  isFlushDue = false
  if (answers.length === 0) return
  isInBurst = answers.length >= parcelsWorthSending
  isFlushing = true
  postParcels(owner, answers)
  isFlushing = false
}
