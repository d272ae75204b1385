/**
 * Runs a function once for every moment at which its member could die, and compares each round with one without a crash.
 *
 * A step that returns something else in every round, such as a new id, would make every result differ. So there are two
 * rounds without a crash. The steps that differ between those still run in later rounds, but return their first values.
 * A function without steps counts as one body.
 */
import timers from 'node:timers/promises'
import { inspect, isDeepStrictEqual } from 'node:util'
import { checkOptionNames, isDenseList } from '../../base/option-checks.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'
import { isTooLarge } from '../../base/codec/codec.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import type { ReplayThread } from '../replay/replayer.ts'
import { stepsOfJournal } from '../runs/read/inspect.ts'
import { currentRun, type Family } from './memory-run.ts'
import { Mocks } from './mocks.ts'
import { FamilyRun, type TestRun, testRunOptionNames, type TestRunOptions } from './test-run.ts'
import { TestTime } from './test-time.ts'
import { watchUnrecordedInputs } from './unrecorded-inputs.ts'

const { setTimeout: delay } = timers
const { now } = Date
/** Unlike a process, a test cannot kill the other bodies that run at a crash. They get this long to end. */
const cutOffMsMax = 1_000
const problemsShownMax = 5

/** The options of `checkCrashes`. */
export interface CrashOptions<Result = unknown> extends TestRunOptions {
  /** Called before each round: reset here what the steps change. */
  readonly beforeEach?: (() => unknown) | undefined
  /** Called in each round before the result is awaited: send the run's messages here. */
  readonly during?: ((run: TestRun<Result>) => unknown) | undefined
  /** Called after each round. What it returns, such as the payments that were made, must be the same after every crash. */
  readonly observe?: (() => unknown) | undefined
  /** Packages that may use `performance.now` or random bytes between steps, because no step depends on those values. */
  readonly trustedPackages?: readonly string[] | undefined
}

/** How one round has ended. */
export interface CrashOutcome {
  /** Such as `after the body of test/charge`. */
  readonly crash: string
  readonly result?: unknown
  readonly error?: unknown
  readonly observed?: unknown
}

/** What `checkCrashes` has found. Steps are named by their keys. */
export interface CrashReport {
  /** The round without a crash. */
  readonly expected: CrashOutcome
  readonly crashes: number
  /** The rounds that ended otherwise. */
  readonly differences: readonly CrashOutcome[]
  /** Where the code between steps is not deterministic. */
  readonly nondeterminism: readonly string[]
  /** The steps, and the runs without steps, that ran twice in some round. Each must be safe to repeat. */
  readonly repeated: readonly string[]
  /** The rounds in which a step marked `once` was cut off, and threw `step-interrupted`. These may end otherwise. */
  readonly interrupted: readonly CrashOutcome[]
}

interface SharedByRounds extends Required<Pick<Family, 'earlierInputs'>> {
  readonly pinned: ReadonlyMap<string, unknown>
  /** By the label of a run: the times and random values that it has read between its steps. */
  readonly stretches: Map<string, ReplayThread['stretches']>
  readonly mocks: Mocks
  readonly startMs: number
}

interface Round {
  readonly outcome: CrashOutcome
  /** By key and attempt, what each body returned, and how often it ran to its end. */
  readonly bodies: Map<string, { readonly key: string; readonly value: unknown; count: number }>
  /** The moments at which it could have crashed. */
  readonly moments: Set<string>
  readonly run: FamilyRun
}

/**
 * Runs a durable function again and again, with a crash before and after each step and before its end, also in its children.
 * Meanwhile it wraps `performance.now` and the random functions of `crypto` that a run does not record. A step that returns
 * something new in each round still runs, but its first value is used in all rounds.
 * @throws CardumenError `run-diverged`, with the report as `cause`, if a round ends otherwise than without a crash, or
 * the code between steps is not deterministic.
 */
export async function checkCrashes<Args extends readonly unknown[], Result>(
  target: (...args: Args) => Result,
  ...[args, options = {}]: [] extends Args
    ? [args?: NoInfer<Args>, options?: CrashOptions<Awaited<Result>>]
    : [args: NoInfer<Args>, options?: CrashOptions<Awaited<Result>>]
): Promise<CrashReport> {
  checkOptionNames('checkCrashes', options, [
    ...testRunOptionNames,
    'beforeEach',
    'during',
    'observe',
    'trustedPackages',
  ])
  const { trustedPackages = [] } = options
  if (!isDenseList(trustedPackages) || trustedPackages.some((name) => typeof name !== 'string'))
    throw invalidOption('trustedPackages', trustedPackages, "a list of names of packages, such as ['ai']")
  const nondeterminism = new Set<string>()
  const unrecorded = new WeakMap<object, Set<string>>()
  using _ = watchUnrecordedInputs((text) => {
    if (trustedPackages.includes(packageOf(text))) return
    const run = currentRun() ?? {}
    unrecorded.getOrInsertComputed(run, () => new Set<string>()).add(text)
  })
  const pinned = new Map<string, unknown>()
  const mocks = new Mocks(options.steps)
  const earlierInputs = new Map<string, Uint8Array>()
  // So `step.now` gives the same in every round.
  const startMs = now()
  const shared: SharedByRounds = { pinned, stretches: new Map(), mocks, startMs, earlierInputs }
  const play = async (crash?: string): Promise<Round> => {
    const round = await playRound(target, args, options as CrashOptions, shared, crash)
    if (isCardumenError(round.outcome.error, 'option-invalid')) throw round.outcome.error
    for (const run of round.run.runs)
      if (run.stepNames.size > 0) for (const text of unrecorded.get(run) ?? []) nondeterminism.add(text)
    return round
  }
  const first = await play()
  if (isCardumenError(first.outcome.error, 'run-stopped')) throw first.outcome.error
  const replayed = await replayOf(first)
  if (replayed !== undefined) nondeterminism.add(replayed)
  for (const [id, { value }] of (await play()).bodies)
    if (first.bodies.has(id) && !isEqual(value, first.bodies.get(id)?.value))
      pinned.set(id, first.bodies.get(id)?.value)
  const expected = (await play()).outcome
  const [differences, interrupted, repeated] = [[] as CrashOutcome[], [] as CrashOutcome[], new Set<string>()]
  for (const moment of first.moments) {
    const { outcome, bodies, run } = await play(moment)
    for (const { key, count } of bodies.values()) if (count > 1) repeated.add(key)
    const steps = run.runs.flatMap(({ journal }) => stepsOfJournal(journal))
    if (steps.some(({ error }) => isCardumenError(error, 'step-interrupted'))) interrupted.push(outcome)
    else if (isCardumenError(outcome.error, 'run-diverged')) nondeterminism.add(outcome.error.message)
    else if (!isSame(outcome, expected)) differences.push(outcome)
  }
  const report = {
    expected,
    crashes: first.moments.size,
    differences,
    nondeterminism: [...nondeterminism],
    repeated: [...repeated],
    interrupted,
  }
  if (differences.length + nondeterminism.size > 0) throw failureOf(report)
  return report
}

async function playRound(
  target: unknown,
  args: readonly unknown[] | undefined,
  options: CrashOptions,
  { pinned, stretches, mocks, startMs, earlierInputs }: SharedByRounds,
  crash?: string,
): Promise<Round> {
  const bodies: Round['bodies'] = new Map()
  const moments = new Set<string>()
  const running = new Set<Promise<unknown>>()
  const isCrash = (moment: string): boolean => !moments.has(moment) && moments.add(moment) && moment === crash
  const cutOff = async (): Promise<void> => {
    const timer = new AbortController()
    await Promise.race([Promise.allSettled(running), delay(cutOffMsMax, undefined, timer).catch(() => undefined)])
    timer.abort()
  }
  const onRan = (id: string, key: string, value: unknown): void =>
    void bodies.set(id, { key, value, count: (bodies.get(id)?.count ?? 0) + 1 })
  const hooks: Partial<Family> = {
    mocks,
    earlierInputs,
    time: new TestTime(startMs),
    stretchesOf: ({ label }) => stretches.getOrInsertComputed(label, () => new Map()),
    beforeEnd(run, end) {
      const id = run.label
      if (run.journal.length === 0) {
        onRan(id, run.key, end.kind === 'done' ? end.value : undefined)
        // A function without steps records nothing, so it draws other values after a crash.
        stretches.delete(id)
      }
      if (isCrash(`before the end of ${id}`)) {
        run.crash(cutOff())
        return undefined
      }
      return end.kind === 'done' && pinned.get(id) !== undefined ? { ...end, value: pinned.get(id) as Uint8Array } : end
    },
    crashesAfter: (key) => isCrash(`after the record of ${key}`),
    async aroundBody(run, { key, attempt, signal }, body) {
      const id = attempt === 1 ? key : `${key}, attempt ${attempt}`
      if (isCrash(`before the body of ${id}`)) return run.crash(cutOff())
      const result = (async () => await body())()
      running.add(result)
      const [settled] = await Promise.allSettled([result])
      running.delete(result)
      const value = settled.status === 'fulfilled' ? settled.value : undefined
      if (!signal.aborted || settled.status === 'fulfilled') onRan(id, key, value)
      if (!signal.aborted && isCrash(`after the body of ${id}`)) return run.crash(cutOff())
      return settled.status === 'fulfilled' && pinned.has(id) ? pinned.get(id) : await result
    },
  }
  await options.beforeEach?.()
  const run = new FamilyRun(target, args, options, hooks)
  await options.during?.(run)
  const end = await endOf(run)
  run.close()
  await cutOff()
  const observed = options.observe === undefined ? {} : { observed: copyOfObserved(await options.observe()) }
  return { outcome: { crash: crash ?? 'without a crash', ...end, ...observed }, bodies, moments, run }
}

function endOf(run: TestRun): Promise<Pick<CrashOutcome, 'result' | 'error'>> {
  return run.result().then(
    (result) => ({ result }),
    (error: unknown) => ({ error }),
  )
}

/** No body runs in a replay of all records, so a difference comes from the code between them. */
async function replayOf({ run, outcome }: Round): Promise<string | undefined> {
  if (!run.steps.some(({ state }) => state !== 'pending') || 'error' in outcome) return undefined
  run.root.replay()
  const again = { ...outcome, result: undefined, ...(await endOf(run)) }
  run.close()
  if (isSame(again, outcome)) return undefined
  if (isCardumenError(again.error, 'run-diverged')) return again.error.message
  return `A replay of the same records ${textOf(again, false)}, where the first execution ${textOf(outcome, false)}. Does a body assign to an outer variable?`
}

function isSame(left: CrashOutcome, right: CrashOutcome): boolean {
  const comparable = ({ result, error, observed }: CrashOutcome): unknown => [
    result,
    error && messageOf(error),
    observed,
  ]
  return isEqual(comparable(left), comparable(right))
}

/** Comparing walks every hole and every occurrence of a shared part. @throws CardumenError `too-large`. */
function copyOfObserved(observed: unknown): unknown {
  if (isTooLarge(observed, contentBytesMax))
    throw new CardumenError('too-large', `The result of observe is over the limit of ${contentBytesMax} bytes.`)
  return structuredClone(observed)
}

/** Node takes any two values of one type of Temporal for equal, so their JSON is compared too. */
function isEqual(left: unknown, right: unknown): boolean {
  const jsonOf = (value: unknown): unknown => attempt(() => plain(value, false))
  return isDeepStrictEqual(left, right) && isDeepStrictEqual(jsonOf(left), jsonOf(right))
}

function textOf(outcome: CrashOutcome, showsObserved = true): string {
  const shown = (value: unknown): string => inspect(value, { breakLength: Infinity, depth: 4, maxStringLength: 200 })
  const end = 'error' in outcome ? `threw "${messageOf(outcome.error)}"` : `returned ${shown(outcome.result)}`
  return showsObserved && 'observed' in outcome ? `${end}, and observe gave ${shown(outcome.observed)}` : end
}

/** The installed package that a stack frame is in. */
function packageOf(frame: string): string | undefined {
  return /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(frame.replaceAll('\\', '/'))?.[1]
}

function failureOf(report: CrashReport): CardumenError {
  const { expected, differences, nondeterminism, repeated } = report
  const lines = [
    'The function does not survive every crash.',
    ...nondeterminism.slice(0, problemsShownMax).map((text) => `- Not deterministic between steps: ${text}`),
    ...differences.slice(0, problemsShownMax).map((each) => `- With a crash ${each.crash}, it ${textOf(each)}.`),
    ...(differences.length > 0 ? [`Without a crash it ${textOf(expected)}.`] : []),
    ...(differences.length > 0 && repeated.length > 0
      ? [`These bodies ran twice in some round: ${repeated.slice(0, 20).join(', ')}.`]
      : []),
  ]
  const packages = [...new Set(nondeterminism.flatMap((text) => packageOf(text) ?? []))]
  const trust =
    packages.length > 0
      ? ` If no step depends on what a package has read, set trustedPackages: ${inspect(packages)}.`
      : ''
  const hint =
    nondeterminism.length > 0
      ? 'Read the time with Date.now(), draw random bytes in a step, and get data out of a body by returning it.'
      : "Pass the step's key to the other system as an idempotency key, or mark the step once. Reset your state in beforeEach."
  return new CardumenError('run-diverged', lines.join('\n'), { cause: report, hint: hint + trust })
}
