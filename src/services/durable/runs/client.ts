/**
 * Starts durable runs, and finds, steers and awaits them by key.
 *
 * Everything here works on the engine alone, so it needs no live owner. A start and its result first try a short cut
 * through a member that can execute the run, which saves a commit and two watches. Its errors are ignored, because
 * the engine has the answer.
 */
import { CardumenError, ignoreCardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { showCallSite } from '../../../base/call-site.ts'
import { decode } from '../../../base/codec/codec.ts'
import { checkOneOf, warnOfUnknownOptions } from '../../../base/options.ts'
import { runSpan, type Span, within } from '../../../platform/tracer.ts'
import { workNameOf } from '../../../platform/work-targets.ts'
import type { RemoteTarget } from '../../compute/client.ts'
import { readEvents, readLog } from './output-reader.ts'
import { firstRow, startOf } from './changes.ts'
import { removeDamagedRun } from './damaged-rows.ts'
import { Endings, type FinalState } from './endings.ts'
import { Enqueuer } from './enqueuer.ts'
import { storeMessage } from './messages.ts'
import { checkText, encodeAs, type Request, request, warnOfRequestOptions } from '../../../store/request.ts'
import {
  existingRun,
  hasEnded,
  isJob,
  isUnreadable,
  runKeyOf,
  runOf,
  runPrefix,
  type RunRow,
  stoppedRun,
  type StoredRun,
} from './rows.ts'
import { type FirstOwner, type Runners, takesQueue } from './runners.ts'
import { type PlannedStart, type Started, type StartParts, Starts } from './starts.ts'
import { cancelRun, retryRun } from './cancel-and-retry.ts'
import { describeRun, storedProblemOf, summariesOf } from './inspect.ts'
import type { StuckWarnings } from './stuck-warnings.ts'
import type {
  EventsOptions,
  RetryOptions,
  RunCallOptions,
  RunEvent,
  RunFilter,
  RunHandle,
  Runs,
  RunSummary,
  SendOptions,
  StartedRun,
} from '../types.ts'
import { runStates } from '../types.ts'

export { delayedState, noChange, type RunChange, together, updateOf } from './changes.ts'
export { afterMemberLoss } from './decisions.ts'
export { repairIndexRows } from './index-repair.ts'
export { dispatcherAmong } from './dispatcher.ts'
export { flawOf, readableRunOf, readRun, runKeyOf, scoped, type StoredRun, unlessUnreadable } from './rows.ts'
export { unfinishedRun, untilFinished } from './unfinished.ts'
export type { LocalWork } from './owned-run.ts'
export { Slots } from './slots.ts'
export { type KnownRunner, runnerKeyOf, Runners, takesQueue } from './runners.ts'
export type { Destination, PlannedStart, RunTemplate, Starts } from './starts.ts'
export type { RunCallOptions, RunHandle, Runs, StartOptions } from '../types.ts'

/** For the keys of children, and the names and keys of messages. */
const nameCharactersMax = 256
/** Half of the calls that can be in flight to one member, so that waiting for results holds up no other call. */
const outcomeCallsMax = 512
const runsPerPage = 200

export interface DurableParts extends StartParts {
  readonly runners: Runners
  readonly warnings: StuckWarnings | undefined
}

interface StartedOn extends Started {
  readonly firstOwner?: FirstOwner
}

export class DurableClient implements Runs {
  readonly starts: Starts
  readonly #enqueuer: Enqueuer
  readonly #parts: DurableParts
  readonly #endings: Endings
  /** The last message that is being sent to each run. The next one waits for it, so that they keep their order. */
  readonly #sending = new Map<string, Promise<unknown>>()
  #outcomeCalls = 0

  constructor(parts: DurableParts) {
    this.#parts = parts
    this.starts = new Starts(parts)
    this.#enqueuer = new Enqueuer(parts, this.starts)
    this.#endings = new Endings(parts.member)
  }

  start(target: RemoteTarget, args: readonly unknown[]): Promise<StartedRun> {
    const span = this.#parts.member.tracer?.start(runSpan('producer', target.url, target.functionName))
    return span === undefined ? this.#start(target, args) : within(span, () => this.#start(target, args, span))
  }

  async #start(target: RemoteTarget, args: readonly unknown[], span?: Span): Promise<StartedRun> {
    const plan = this.starts.planOf(target, args)
    span?.set('cardumen.run.key', plan.key)
    const { isNew, runId, firstOwner } = isJob(plan.settings) ? await this.#enqueue(plan) : await this.#startNow(plan)
    return Object.assign(this.#handleOf(plan.key, firstOwner, runId), { isNew })
  }

  async #enqueue(plan: PlannedStart): Promise<StartedOn> {
    const clash = (await this.#enqueuer.add(plan)).get(plan.key)
    if (clash instanceof CardumenError) throw clash
    return clash ?? { isNew: true, runId: plan.startId }
  }

  #startNow(plan: PlannedStart): Promise<StartedOn> {
    const { member, contents, runners } = this.#parts
    const { key, startId } = plan
    const startedAtMs = member.clock.wallMs()
    return request(member, about('start', key, plan), async (progress) => {
      const [template] = await Promise.all([this.starts.templateOf(plan), runners.start()])
      for (;;) {
        const spec = this.starts.specOf(template, await contents.store(plan.input, runKeyOf(key)), startedAtMs, startId)
        const runner = runners.choose(spec.module)
        if (runner !== undefined && (await progress.write(() => runner.start(key, spec)).catch(ignoreCardumenError)))
          return { isNew: true, runId: startId, firstOwner: runner }
        const { succeeded, reads } = await progress.transact({
          ...startOf(key, firstRow(spec)),
          otherwise: [{ kind: 'get', key: runKeyOf(key) }],
        })
        const next = reads[0] && (await this.starts.meet(runOf(reads[0]), spec, plan))
        if (next !== undefined && 'isNew' in next) return next
        if (succeeded || (next !== undefined && (await progress.transact(next.change)).succeeded))
          return { isNew: true, runId: startId }
      }
    })
  }

  get<Result = unknown>(key: string): RunHandle<Result> {
    checkText('The key of the run', key, nameCharactersMax)
    return this.#handleOf(key, undefined) as RunHandle<Result>
  }

  async *list(filter: RunFilter = {}): AsyncGenerator<RunSummary> {
    const { member } = this.#parts
    warnOfUnknownOptions('runs.list', filter, ['state', 'functionName', 'prefix', 'after', 'signal', 'timeoutMs'])
    const { state, prefix = '' } = filter
    if (state !== undefined) checkOneOf('state', state, runStates)
    for (let after: string | undefined = runKeyOf(filter.after ?? ''); after !== undefined; ) {
      const range: { after: string; entriesMax: number } = { after, entriesMax: runsPerPage }
      const page = await request(member, { ...filter, subject: 'list of runs' }, async () => {
        const { entries, more } = await member.engine.list(runPrefix + prefix, range)
        const summaries = await summariesOf(member.engine, entries, filter, (row) => this.problemOf(row))
        return { summaries, last: more ? entries.at(-1)?.key : undefined }
      })
      yield* page.summaries
      after = page.last
    }
  }

  #handleOf(key: string, firstOwner: FirstOwner | undefined, runId?: string): RunHandle {
    const parts = this.#parts
    return {
      key,
      result: (options = {}) => this.#result(key, firstOwner, runId, options),
      send: (name, value, options = {}) => this.#send(key, name, value, options),
      cancel: (options = {}) => {
        warnOfUnknownOptions('cancel', options, ['force', 'signal', 'timeoutMs'])
        return request(parts.member, about('cancel', key, options), (progress) =>
          cancelRun(parts, key, options.force === true, progress).catch(async (error: unknown) => {
            if (options.force !== true || !isCardumenError(error, 'state-damaged')) throw error
            if (await removeDamagedRun(parts, key, progress)) return true
            throw error
          }),
        )
      },
      events: <Value>(options: EventsOptions = {}) =>
        readEvents(parts.member, this.#endings, key, options) as AsyncIterable<RunEvent<Value>>,
      logs: (options = {}) => readLog(parts.member, this.#endings, key, options),
      retry: (options = {}) => this.#retry(key, options),
      describe: (options = {}) => {
        warnOfUnknownOptions('describe', options, ['stepsLimit', 'stepsAfter', 'signal', 'timeoutMs'])
        return request(parts.member, about('describe', key, options), () =>
          describeRun(parts.member.engine, key, options, (row) => this.problemOf(row)),
        )
      },
    }
  }

  async #result(
    key: string,
    firstOwner: FirstOwner | undefined,
    runId: string | undefined,
    options: RunCallOptions,
  ): Promise<unknown> {
    warnOfRequestOptions('result', options)
    const { member, contents } = this.#parts
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options
    const asked = { ...about('result of', key, { signal, timeoutMs }), executedIfGivenUp: 'unknown' } as const
    const { kind, bytes } = await request(member, asked, async (progress) => {
      const told = await this.#askOutcome(key, firstOwner, runId)
      const onGivenUp = told === undefined ? this.#parts.warnings?.onAwaited(key) : undefined
      const end = told ?? (await this.#endings.wait(key, progress.signal, runId).finally(onGivenUp))
      if (end.kind !== 'stopped') return { kind: end.kind, bytes: await contents.load(end.value) }
      throw stoppedRun(end.message)
    })
    if (kind === 'done') return decode(bytes)
    throw showCallSite(decode(bytes))
  }

  async #askOutcome(
    key: string,
    owner: FirstOwner | undefined,
    runId: string | undefined,
  ): Promise<FinalState | undefined> {
    if (owner === undefined || this.#outcomeCalls >= outcomeCallsMax) return undefined
    this.#outcomeCalls++
    try {
      const told = await owner.outcome(key)?.catch(ignoreCardumenError)
      // The member may be executing a later run with this key.
      return told?.startId === undefined || told.startId === runId ? told : undefined
    } finally {
      this.#outcomeCalls--
    }
  }

  async #send(key: string, name: string, value: unknown, options: SendOptions): Promise<void> {
    warnOfUnknownOptions('send', options, ['key', 'signal', 'timeoutMs'])
    checkText('The name of the message', name, nameCharactersMax)
    const message = { key: options.key ?? this.starts.drawKey(), name, bytes: encodeAs(`${name}: value`, value) }
    checkText('The key of the message', message.key, nameCharactersMax)
    const earlier = this.#sending.get(key)
    const sent = request(this.#parts.member, about('send to', key, options), async (progress) => {
      await earlier
      await storeMessage(this.#parts, key, message, progress)
    })
    const sending: Promise<unknown> = Promise.allSettled([earlier, sent]).then(
      () => this.#sending.get(key) === sending && this.#sending.delete(key),
    )
    this.#sending.set(key, sending)
    try {
      await sent
    } catch (error) {
      throw showCallSite(error)
    }
  }

  #retry(key: string, options: RetryOptions): Promise<boolean> {
    warnOfUnknownOptions('retry', options, ['skipUnasked', 'signal', 'timeoutMs'])
    const { member, versions } = this.#parts
    let run: StoredRun | undefined
    return request(member, about('retry', key, options), async (progress) => {
      // Read only once: a repeated attempt must not retry a run that has failed again since.
      run ??= await existingRun(member.engine, key)
      const { state, module } = run.row
      const hasFailed = state.kind === 'failed' || state.kind === 'cancelled'
      if (!hasFailed && (await this.problemOf(run.row)) === undefined) return false
      await progress.write(() => versions.adopt(module))
      await retryRun(member, this.#endings, run, options.skipUnasked === true, progress)
      return true
    })
  }

  /** Why the run cannot continue; undefined if it can, or has ended. */
  async problemOf({ state, module, job }: Pick<RunRow, 'state' | 'module' | 'job'>): Promise<string | undefined> {
    const { member } = this.#parts
    if (hasEnded(state)) return undefined
    const stored = storedProblemOf({ state })
    if (stored !== undefined) return stored
    if (state.kind === 'running' && member.members().some(({ address }) => address === state.owner)) return undefined
    return await this.problemOfModule(module, job?.queue)
  }

  /** Why no member can take runs of the module; undefined if one can. */
  async problemOfModule(module: string, queue?: string): Promise<string | undefined> {
    const { member, versions, runners } = this.#parts
    await runners.start()
    const hasRunner = runners.of(module).length > 0
    const work = workNameOf(module)
    if (work !== undefined) {
      if (!hasRunner) return `No live member can take it: none serves the work ${work}.`
      const isChosen = queue === undefined || runners.of(module).some(({ limits }) => takesQueue(limits[module], queue))
      return isChosen
        ? undefined
        : `No live member can take it: none that serves the work ${work} has its queue in "queues".`
    }
    if (hasRunner && member.engine.isRemote === true) return undefined
    // Members notice an edited file only when they next need it, but on one machine they read the same disk as this one.
    const code = await versions.current(module).catch((error: unknown) => {
      if (isUnreadable(error)) return { kind: 'missing', reason: error.message } as const
      throw error
    })
    if (code.kind === 'missing') return `No live member can take it. ${code.reason}`
    return hasRunner ? undefined : `No live member can take it: none runs the functions of ${module}.`
  }
}

function about(action: string, key: string, { signal, timeoutMs }: RunCallOptions): Request {
  return { subject: `${action} run ${JSON.stringify(key)}`, signal, timeoutMs }
}
