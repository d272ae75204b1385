/**
 * Starts durable runs, and finds, steers and awaits them by key.
 *
 * Everything here works on the engine alone, so it needs no live owner. A start and its result first try a short cut
 * through a member that can execute the run, which saves a commit and two watches.
 */
import { CardumenError, invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { showCallSite } from '../../base/call-site.ts'
import { decode, encode } from '../../base/codec.ts'
import { incarnationOf } from '../../base/identifiers.ts'
import type { Member } from '../../kernel/member.ts'
import type { Contents } from '../contents/client.ts'
import { firstRow, isSameCall, startOf } from './changes.ts'
import { descriptionOf, summaryOf } from './descriptions.ts'
import { Endings, type FinalState } from './endings.ts'
import { storeMessage } from './messages.ts'
import { checkDuration, checkText, existingRun, type Request, request } from './requests.ts'
import {
  hasEnded,
  readInbox,
  readJournal,
  runKeyOf,
  runOf,
  runPrefix,
  type RunRow,
  type RunSpec,
  type StoredRun,
} from './rows.ts'
import type { FirstOwner, Runners } from './runners.ts'
import { cancelRun, retryRun } from './steering.ts'
import type { StuckWarnings } from './stuck-warnings.ts'
import type {
  RetryOptions,
  RunCallOptions,
  RunDescription,
  RunFilter,
  RunHandle,
  Runs,
  RunSummary,
  SendOptions,
  StartOptions,
} from './types.ts'
import { runStates } from './types.ts'
import type { Versions } from './versions.ts'

export { Runners } from './runners.ts'
export type { RunCallOptions, RunHandle, StartOptions } from './types.ts'

const keyCharactersMax = 200
/** For the keys of children, and the names and keys of messages. */
const nameCharactersMax = 256
const retentionDaysDefault = 7
const retentionMsDefault = retentionDaysDefault * 86_400_000
/** Half of the calls that can be in flight to one member, so that waiting for results holds up no other call. */
const outcomeCallsMax = 512
const runsPerPage = 200

export interface DurableParts {
  readonly member: Member
  readonly contents: Contents
  readonly versions: Versions
  readonly runners: Runners
  readonly warnings: StuckWarnings | undefined
}

export class DurableClient implements Runs {
  readonly #parts: DurableParts
  readonly #endings: Endings
  /** The last message that is being sent to each run. The next one waits for it, so that they keep their order. */
  readonly #sending = new Map<string, Promise<unknown>>()
  #outcomeCalls = 0
  #keysDrawn = 0

  constructor(parts: DurableParts) {
    this.#parts = parts
    this.#endings = new Endings(parts.member)
  }

  async start(
    url: string,
    functionName: string,
    args: readonly unknown[],
    options: StartOptions & RunCallOptions,
  ): Promise<RunHandle> {
    const { member, contents, versions, runners } = this.#parts
    const { key = this.#drawKey(), deadlineMs = Number.POSITIVE_INFINITY, retentionMs = retentionMsDefault } = options
    checkNewKey(key)
    checkDuration('deadlineMs', deadlineMs)
    checkDuration('retentionMs', retentionMs)
    const bytes = encodeAs(`${functionName}: args`, args)
    const [module, startedAtMs] = [versions.idOf(url), member.clock.wallMs()]
    const deadlineAtMs = Number.isFinite(deadlineMs) ? startedAtMs + deadlineMs : undefined
    const owner = await request(member, about('start', key, options), async (progress) => {
      await Promise.all([versions.announce(module, url), runners.start()])
      for (;;) {
        const input = await contents.store(bytes, runKeyOf(key))
        const spec = { module, functionName, input, startedAtMs, deadlineAtMs, retentionMs }
        const runner = runners.choose(module)
        if (runner !== undefined && (await progress.write(() => runner.start(key, spec)).catch(asNoAnswer)))
          return runner
        const { succeeded, reads } = await progress.transact({
          ...startOf(key, firstRow(spec)),
          otherwise: [{ kind: 'get', key: runKeyOf(key) }],
        })
        if (reads[0] !== undefined) checkSameCall(runOf(reads[0]).row, spec)
        if (succeeded || reads[0] !== undefined) return undefined
      }
    })
    return this.#handleOf(key, owner)
  }

  get<Result = unknown>(key: string): RunHandle<Result> {
    checkText('The key of the run', key, nameCharactersMax)
    return this.#handleOf(key, undefined) as RunHandle<Result>
  }

  async *list(filter: RunFilter = {}): AsyncGenerator<RunSummary> {
    const { member } = this.#parts
    const { state, functionName, prefix = '' } = filter
    if (state !== undefined && !runStates.includes(state))
      throw invalidOption('state', state, `one of ${runStates.join(', ')}`)
    const matches = (row: RunRow): boolean =>
      (state ?? row.state.kind) === row.state.kind && (functionName ?? row.functionName) === row.functionName
    for (let after: string | undefined = runKeyOf(filter.after ?? ''); after !== undefined; ) {
      const range: { after: string; entriesMax: number } = { after, entriesMax: runsPerPage }
      const page = await request(member, { ...filter, subject: 'list of runs' }, async () => {
        const { entries, more } = await member.engine.list(runPrefix + prefix, range)
        const runs = entries.map(runOf).filter(({ row }) => matches(row))
        const summaries = await Promise.all(runs.map(async (run) => summaryOf(run, await this.#problemOf(run.row))))
        return { summaries, last: more ? entries.at(-1)?.key : undefined }
      })
      yield* page.summaries
      after = page.last
    }
  }

  #handleOf(key: string, firstOwner: FirstOwner | undefined): RunHandle {
    const parts = this.#parts
    return {
      key,
      result: (options = {}) => this.#result(key, firstOwner, options),
      send: (name, value, options = {}) => this.#send(key, name, value, options),
      cancel: (options = {}) =>
        request(parts.member, about('cancel', key, options), (progress) =>
          cancelRun(parts, key, options.force === true, progress),
        ),
      retry: (options = {}) => this.#retry(key, options),
      describe: (options = {}) => request(parts.member, about('describe', key, options), () => this.#describe(key)),
    }
  }

  async #result(key: string, firstOwner: FirstOwner | undefined, options: RunCallOptions): Promise<unknown> {
    const { member, contents } = this.#parts
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options
    const asked = { ...about('result of', key, { signal, timeoutMs }), executedIfGivenUp: 'unknown' } as const
    const { kind, bytes } = await request(member, asked, async (progress) => {
      const told = await this.#askOutcome(key, firstOwner)
      if (told === undefined) this.#parts.warnings?.onAwaited(key)
      const end = told ?? (await this.#endings.wait(key, progress.signal))
      if (end.kind !== 'stopped') return { kind: end.kind, bytes: await contents.load(end.value) }
      throw new CardumenError('run-stopped', end.message, {
        executed: 'unknown',
        hint: '"cardumen work runs --stuck" shows how to continue it.',
      })
    })
    if (kind === 'done') return decode(bytes)
    throw showCallSite(decode(bytes))
  }

  async #askOutcome(key: string, owner: FirstOwner | undefined): Promise<FinalState | undefined> {
    if (owner === undefined || this.#outcomeCalls >= outcomeCallsMax) return undefined
    this.#outcomeCalls++
    try {
      return await owner.outcome(key)?.catch(asNoAnswer)
    } finally {
      this.#outcomeCalls--
    }
  }

  async #send(key: string, name: string, value: unknown, options: SendOptions): Promise<void> {
    checkText('The name of the message', name, nameCharactersMax)
    const message = { key: options.key ?? this.#drawKey(), name, bytes: encodeAs(`${name}: value`, value) }
    checkText('The key of the message', message.key, nameCharactersMax)
    const earlier = this.#sending.get(key)
    const sent = request(this.#parts.member, about('send to', key, options), async (progress) => {
      await earlier
      await storeMessage(this.#parts, key, message, progress)
    })
    const turn: Promise<unknown> = Promise.allSettled([earlier, sent]).then(
      () => this.#sending.get(key) === turn && this.#sending.delete(key),
    )
    this.#sending.set(key, turn)
    try {
      await sent
    } catch (error) {
      throw showCallSite(error)
    }
  }

  #retry(key: string, options: RetryOptions): Promise<boolean> {
    const { member, versions } = this.#parts
    let run: StoredRun | undefined
    return request(member, about('retry', key, options), async (progress) => {
      // Read only once: a repeated attempt must not retry a run that has failed again since.
      run ??= await existingRun(member.engine, key)
      const { state, module } = run.row
      const hasFailed = state.kind === 'failed' || state.kind === 'cancelled'
      if (!hasFailed && (await this.#problemOf(run.row)) === undefined) return false
      await progress.write(() => versions.adopt(module))
      await retryRun(member, this.#endings, run, options.skipUnasked === true, progress)
      return true
    })
  }

  async #describe(key: string): Promise<RunDescription> {
    const { engine } = this.#parts.member
    const run = await existingRun(engine, key)
    const [problem, journal, inbox] = await Promise.all([
      this.#problemOf(run.row),
      readJournal(engine, key, run.row),
      readInbox(engine, key),
    ])
    return descriptionOf(run, problem, journal, inbox)
  }

  async #problemOf({ state, module }: RunRow): Promise<string | undefined> {
    const { member, versions, runners } = this.#parts
    if (hasEnded(state)) return undefined
    if (state.kind === 'stopped') return state.message
    if (state.kind === 'waiting' && state.trouble !== undefined) return state.trouble
    await runners.start()
    if (state.kind === 'running' && member.members().some(({ address }) => address === state.owner)) return undefined
    const hasRunner = runners.of(module).length > 0
    if (hasRunner && member.engine.isRemote === true) return undefined
    // Members notice an edited file only when they next need it, but on one machine they read the same disk as this one.
    const code = await versions.current(module)
    if (code.kind === 'missing') return `No live member can take it. ${code.reason}`
    return hasRunner ? undefined : `No live member can take it: none runs the functions of ${module}.`
  }

  /**
   * Keys sort by time, which halves the cost of writing them. The incarnation and the count make them unique in this
   * system; the random part tells them from those of another system that calls the same outside service.
   */
  #drawKey(): string {
    const { clock, address, random } = this.#parts.member
    const digits = (value: number, count: number): string => Math.floor(value).toString(36).padStart(count, '0')
    const drawer = digits(incarnationOf(address), 1) + digits(random.below(36 ** 4), 4)
    return `${digits(clock.wallMs(), 9)}${digits(this.#keysDrawn++, 4)}-${drawer}`
  }
}

function about(action: string, key: string, { signal, timeoutMs }: RunCallOptions): Request {
  return { subject: `${action} run ${JSON.stringify(key)}`, signal, timeoutMs }
}

/** With "/" allowed, a step of one run could have the same key as a step of another. */
function checkNewKey(key: string): void {
  checkText('The key of the run', key, keyCharactersMax)
  if (!/[/\p{Cc}]/u.test(key)) return
  throw new CardumenError(
    'name-invalid',
    `The key ${JSON.stringify(key)} is not valid: leave out control characters and "/", which is reserved for steps and children.`,
  )
}

function checkSameCall(existing: RunSpec, wanted: RunSpec): void {
  if (isSameCall(existing, wanted)) return
  const isSameFunction = existing.module === wanted.module && existing.functionName === wanted.functionName
  const other = isSameFunction ? 'with other arguments' : `of ${existing.functionName} in ${existing.module}`
  throw new CardumenError('run-exists', `The key belongs to a run ${other}.`, {
    hint: 'Choose another key, or reach that run with system.runs.get(key).',
  })
}

/** @param name - stands for the value in the error. */
function encodeAs(name: string, value: unknown): Uint8Array {
  try {
    return encode(value)
  } catch (error) {
    throw isCardumenError(error) ? restated(error, { message: error.message.replace(/^\$/, () => name) }) : error
  }
}

/** Whatever is wrong with a short cut, the engine has the answer. */
function asNoAnswer(error: unknown): undefined {
  if (!isCardumenError(error)) throw error
  return undefined
}
