/** Runs one durable function and its children under a test, on a simulated clock. */
import { inputAcceptedAtOnce } from '../replay/values/checked-arguments.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { decode } from '../../base/codec/codec.ts'
import { checkNumber, checkOptionNames, warnOnce } from '../../base/option-checks.ts'
import { type Duration, millisecondsOf } from '../../base/temporal.ts'
import type { Cancel } from '../../platform/clock.ts'
import type { JobOptions } from '../model/job-options.ts'
import { resolveRun } from '../model/run-defaults.ts'
import { keyOfText } from '../model/run-keys.ts'
import { workTargetOf } from '../model/work-targets.ts'
import { UndoLedger } from '../journal/undo-ledger.ts'
import { graceMs } from '../replay/cancellation/cleanup.ts'
import { skipCure } from '../replay/cancellation/skipped-steps.ts'
import { listOf, unreadText } from '../replay/step-requests.ts'
import { type MessageArguments, type MessageDefinition, withValue } from '../message-definition.ts'
import { checkedValueOf } from '../runs/client.ts'
import { stepsOfJournal, stoppedRun, unreadOf } from '../runs/read/inspect.ts'
import type { StepDescription } from '../run-types.ts'
import type { System } from '../../system/system.ts'
import { encodeAs } from '../../core/store/engine-request.ts'
import { type Family, MemoryRun, type Target } from './memory-run.ts'
import { Mocks, type Replacement } from './mocks.ts'
import { rehearseOtherPaths } from './other-paths.ts'
import { parseToken, spareAnswer, tokenRefusal } from '../replay/values/token-text.ts'
import { afterRealTime, TestTime } from './test-time.ts'
import { type Work, workKey } from '../functions/interface.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'

/** A function that sleeps and wakes this often within one call is taken to be endless. */
const timersMax = 20_000
const { now } = Date

const noSystem = new Proxy(
  {},
  {
    get(_, name) {
      if (typeof name === 'symbol' || name === 'then') return undefined
      const message = `A step has used system.${name}, but the test has none: pass the option system, or replace the step.`
      throw new CardumenError('option-invalid', message)
    },
  },
)

/** The options of `testRun`. */
export interface TestRunOptions extends Pick<JobOptions, 'attempts' | 'attemptTimeoutMs' | 'backoff' | 'carried'> {
  /**
   * Replaces the bodies and the children that have these names, also within children. A name may end in `*`. A replacement
   * gets what the body would get, or the child's arguments. Unless it is `optional`, a name that is one typo away from a real
   * step is refused, and any other that matches no step gets a warning.
   */
  readonly steps?: Readonly<Record<string, Replacement>> | undefined
  /** What steps get as `system`: a real one, or an object with the methods that they use. By default, using it throws. */
  readonly system?: object | undefined
  /** The key of the run. Default: the one from its arguments, or else "test". */
  readonly key?: string | undefined
  readonly deadlineMs?: Duration | undefined
}

export const testRunOptionNames: readonly string[] = [
  'steps',
  'system',
  'key',
  'deadlineMs',
  'attempts',
  'attemptTimeoutMs',
  'backoff',
  'carried',
]

/** A run under a test. Its time passes in `result` and `skip`, while none of its code runs, or when code outlasts a time limit. */
export interface TestRun<Result = unknown> {
  readonly key: string
  /** The time that has been skipped. */
  readonly elapsedMs: number
  /** The recorded steps, as in `describe`. */
  readonly steps: readonly StepDescription[]
  /** The values that it has emitted, without those of attempts that were repeated. */
  readonly events: readonly unknown[]
  /** The latest value of `reportProgress`. */
  readonly progress: unknown
  /** After its end, the steps that it did not await or that a cancellation skipped, and the messages that it did not receive, as in `describe`. */
  readonly problem: string | undefined
  /**
   * Skips time until the run and any failure handlers have ended, and returns or throws what `result` of a real run does.
   * @throws CardumenError `run-stopped` if it waits for a message that was not sent, or does not end; `option-invalid` for a mock.
   */
  result(): Promise<Result>
  /** Lets this much time pass, and resolves when the run only waits, or has ended. Default 0. */
  skip(duration?: Duration): Promise<void>
  /**
   * Stores a message, now.
   * @param rest - the value, and the option `to`: the key of a child, such as "test/shipping".
   * @throws CardumenError `input-refused`. With an asynchronous schema, the next `skip` or `result` throws that.
   */
  send<Input>(
    message: MessageDefinition<Input, unknown>,
    ...rest: MessageArguments<NoInfer<Input>, { readonly to?: string }>
  ): void
  /** Sends a message by its name alone. */
  send(name: string, value?: unknown, options?: { readonly to?: string }): void
  /**
   * Cancels the run, and aborts the bodies that are running, as a worker does. If none is, the run first goes on until it
   * waits, or until a body has run for 5 s. `result` then skips through its cleanup.
   */
  cancel(): Promise<void>
  /** Answers a token, as `runs.completeToken` does. Await `skip` first, and take the token from the step that hands it out. */
  completeToken(token: string, value?: unknown): void
}

/**
 * Starts a durable function on this thread, with no system and no state folder.
 * @param target - a function of a module, or of a work.
 * @throws CardumenError `option-invalid`, `cannot-travel`.
 */
export function testRun<Args extends readonly unknown[], Result>(
  target: (...args: Args) => Result,
  ...[args, options = {}]: [] extends Args
    ? [args?: NoInfer<Args>, options?: TestRunOptions]
    : [args: NoInfer<Args>, options?: TestRunOptions]
): TestRun<Awaited<Result>> {
  checkOptionNames('testRun', options, testRunOptionNames)
  return new FamilyRun(target, args, options) as TestRun<Awaited<Result>>
}

/** A real run would owe these steps. Few tests read the problem of a cancelled run, and none can read that of its child. */
function warnOfSkippedSteps(run: MemoryRun): void {
  const names = new UndoLedger(run.journal).skips.open.map(({ step }) => `"${step.name}"`)
  if (names.length === 0) return
  const text = `The function ${run.saved().functionName} asks for ${listOf(names)} after it was cancelled, which a real run would owe.`
  warnOnce('CARDUMEN_STEP_SKIPPED', text, () => skipCure)
}

export class FamilyRun implements TestRun {
  readonly root: MemoryRun
  readonly #family: Family
  readonly #startedAtMs: number
  #sent = 0
  /** The asynchronous schemas of the messages that were sent since time last passed. */
  readonly #checks: Promise<void>[] = []

  constructor(target: unknown, args: readonly unknown[] = [], options: TestRunOptions, hooks: Partial<Family> = {}) {
    // The function of a work has a hidden `start`, which only throws.
    if (typeof target !== 'function' || Object.keys(target).includes('start'))
      throw invalidOption(
        'The function to test',
        typeof target === 'function' ? 'a client' : target,
        'the function itself, such as orders.order',
      )
    if (!Array.isArray(args)) throw invalidOption('The second argument', args, "a list of the function's arguments")
    const work = workTargetOf(target)?.work?.() as Work | undefined
    const { steps, system = noSystem, carried = work?.[workKey].middleware?.carry?.() } = options
    const given = encodeAs('args', args, contentBytesMax)
    const accepted = inputAcceptedAtOnce(target, given)
    const input = accepted ?? given
    const call = { input, takesKey: options.key === undefined }
    // The run of refused arguments fails with that refusal, and not because its key cannot be taken from them.
    const declared = workTargetOf(target)?.defaults?.run
    const defaults = accepted === undefined ? declared && { ...declared, fromArguments: undefined } : declared
    const resolved = resolveRun({ ...options, carried }, defaults, call, invalidOption)
    const { settings, retention, deadlineMs } = resolved
    const { key = resolved.key ?? 'test' } = options
    this.#startedAtMs = hooks.time?.nowMs ?? now()
    const time = new TestTime(this.#startedAtMs)
    this.#family = { mocks: new Mocks(steps), time, system: system as System, runs: new Map(), ...hooks }
    this.root = new MemoryRun(this.#family, {
      key: keyOfText(key),
      target: target as Target,
      input,
      ...(retention && { retention }),
      settings,
    })
    this.root.setDeadline(deadlineMs)
  }

  get key(): string {
    return this.root.key
  }

  get elapsedMs(): number {
    return this.#family.time.nowMs - this.#startedAtMs
  }

  get steps(): readonly StepDescription[] {
    return stepsOfJournal(this.root.journal)
  }

  get events(): readonly unknown[] {
    return this.root.events.map(({ value }) => decode(value))
  }

  get progress(): unknown {
    return this.root.progress && decode(this.root.progress)
  }

  get problem(): string | undefined {
    const { outcome, unfinished, inbox } = this.root
    return (
      (outcome && [unfinished, unreadOf(inbox.values())].filter(Boolean).join(' ')) || this.root.suspension?.problem
    )
  }

  /** The root and its children. */
  get runs(): readonly MemoryRun[] {
    return [...this.#family.runs.values()]
  }

  async result(): Promise<unknown> {
    await this.#pass(Infinity, () => this.root.outcome !== undefined)
    const { outcome } = this.root
    if (outcome === undefined) throw this.#stuck('waits, and no time will end that')
    const areHandled = (): boolean =>
      this.runs.every(({ handler }) => handler === undefined || handler.outcome !== undefined)
    if (!areHandled()) await this.#pass(Infinity, areHandled)
    // A child that has not begun may still ask for any step.
    const haveAllBegun = this.runs.every((run) => run.outcome !== undefined || run.stepNames.size > 0)
    if (haveAllBegun && this.runs.some((run) => run.hasRunRealCode)) this.#family.mocks.warnOfUnmatched()
    for (const run of this.runs) warnOfSkippedSteps(run)
    if (outcome.kind === 'done') return decode(outcome.value)
    throw decode(outcome.value)
  }

  async skip(duration: Duration = 0): Promise<void> {
    const durationMs = millisecondsOf('The time to skip', duration)
    checkNumber('The time to skip', durationMs, { kind: 'duration' })
    const untilMs = this.#family.time.nowMs + durationMs
    await this.#pass(untilMs, () => false)
    this.#family.time.nowMs = Math.max(untilMs, this.#family.time.nowMs)
  }

  send(message: string | MessageDefinition, value?: unknown, options: { readonly to?: string } = {}): void {
    checkOptionNames('send', options, ['to'])
    const given = withValue(message, value)
    const { bytes, checking } = checkedValueOf(given)
    if (checking !== undefined) this.#checks.push(checking)
    const { to = this.key } = options
    const { runs, time } = this.#family
    const run = runs.get(keyOfText(to))
    if (run === undefined)
      throw new CardumenError(
        'run-unknown',
        `The test has no run "${excerptOf(to)}" yet; it has "${[...runs.keys()].join('", "')}".`,
        {
          hint: 'Await run.skip() first, so that the child has been started.',
        },
      )
    if (run.outcome !== undefined)
      throw new CardumenError('run-ended', `The run "${to}" has ended, and takes no more messages.`)
    run.deliver({
      kind: 'message',
      id: `m${this.#sent++}`,
      name: given.name,
      value: bytes,
      atMs: time.nowMs,
    })
  }

  completeToken(text: string, value?: unknown): void {
    const token = parseToken(text)
    const run = token && this.#family.runs.get(token.runKey)
    if (token === undefined || run?.tokens.has(text) !== true) throw tokenRefusal('callback-unknown')
    if (run.spentTokens.has(token.id)) throw tokenRefusal('callback-used')
    if (token.expiresAtMs <= this.#family.time.nowMs) throw tokenRefusal('callback-expired')
    const isSpare = run.inbox.values().some((item) => item.kind === 'message' && item.name === token.messageName)
    this.send(token.messageName, value, { to: token.runKey })
    if (isSpare) throw spareAnswer()
  }

  async cancel(): Promise<void> {
    if (!this.runs.some((run) => run.isRunningCode)) await this.#reachWaitOrCancel()
    this.root.cancel('cancelled')
    await this.skip()
  }

  /** A body on the way to the next wait may end only by its signal. */
  async #reachWaitOrCancel(): Promise<void> {
    let cancelTimer: Cancel | undefined
    this.#family.onCodeBegun = () => {
      cancelTimer?.()
      cancelTimer = afterRealTime(graceMs, () => this.root.cancel('cancelled'))
    }
    try {
      await this.skip()
    } finally {
      this.#family.onCodeBegun = undefined
      cancelTimer?.()
    }
  }

  /** Aborts what still runs, such as a child that was only started. */
  close(): void {
    for (const run of this.runs) run.close()
  }

  async #refuseMisspeltMocks(): Promise<void> {
    const { mocks } = this.#family
    for (const run of this.runs) if (mocks.hasSuspect) await rehearseOtherPaths(run, this.#family)
    mocks.refuseSuspect()
  }

  async #pass(untilMs: number, isOver: () => boolean): Promise<void> {
    const { time, mocks } = this.#family
    for (const checking of this.#checks.splice(0)) await checking
    for (let timers = 0; ; timers++) {
      await time.idle()
      if (mocks.hasSuspect) await this.#refuseMisspeltMocks()
      if (isOver() || !time.fireNext(untilMs)) return
      if (timers === timersMax) throw this.#stuck(`has not ended after ${timersMax} sleeps and timeouts`)
    }
  }

  #stuck(fact: string): CardumenError {
    for (const { stopReason, outcome } of this.runs)
      if (stopReason !== undefined && outcome === undefined) return stoppedRun(stopReason)
    const waits = this.runs.flatMap(({ key, journal, outcome }) =>
      outcome === undefined
        ? stepsOfJournal(journal)
            .filter(({ state, type }) => state === 'pending' && type !== 'call')
            .slice(-3)
            .map(({ type, name }) => `${type === 'step' ? type : `step.${type}`} "${name}" of "${key}"`)
        : [],
    )
    const where = waits.length === 0 ? 'a step that hangs, or something that is not a step' : waits.join(', ')
    const problems = this.runs.flatMap(({ suspension }) => suspension?.problem ?? [])
    const inboxes = this.runs.flatMap(({ inbox, outcome }) => (outcome === undefined ? [...inbox.values()] : []))
    const unread = unreadText(inboxes.flatMap((item) => (item.kind === 'message' ? item.name : [])))
    return new CardumenError(
      'run-stopped',
      [`The run "${this.key}" ${fact}. It is at ${where}.`, ...problems, unread].join(' ').trimEnd(),
      {
        hint: 'Send its message with run.send before you await the result, or let a limited time pass with run.skip.',
      },
    )
  }
}
