/**
 * The fast path for a new job, and the entry to this folder: `executionOf` chooses how a claimed run is executed.
 *
 * A run with recorded steps needs a `Replayer`. Most jobs have no steps and only return a result, which takes less time
 * than creating a replayer. So `FirstCall` calls the function of a new run directly. It creates a replayer, and hands
 * over to it, only when the job needs one: for example when it uses `step`, throws, times out, or gets a message from
 * its owner.
 */
import { encodeWithin } from '../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../base/generator-call.ts'
import { attempt } from '../../base/thrown.ts'
import type { ToReplayer } from '../model/execution-messages.ts'
import type { RunHistory } from '../model/journal.ts'
import { Activities, type Activity, type ActivityListener, onActivityKey } from './waiting/activities.ts'
import { AttemptTimer } from './attempt-timer.ts'
import { callWithInput, type DurableFunction, type Returned } from './function-call.ts'
import { hasDeclaredSteps, isPinned } from './function-flags.ts'
import { OutputWriter } from './output-writer.ts'
import { PlainEffects, type PlainHold } from './waiting/plain-effects.ts'
import { wrapRaces } from './waiting/races.ts'
import { Readings } from './values/function-readings.ts'
import { Replayer, type ReplayThread } from './replayer.ts'
import { inSharedTurn } from './shared-turn.ts'
import { type Step, type StepContext, stepOutputKey, type StepWrapper } from './step.ts'
import type { Secrecy } from './work-secrecy.ts'

/** What a thread needs of an execution. */
export type ThreadExecution = Pick<Replayer, 'start' | 'onMessage' | 'onStrayError' | 'close' | 'output' | 'step'>

/** The `step` that a new job gets. Its first real use creates the replayer. Reports of timers and of output do not. */
const lazyStep: ProxyHandler<() => FirstCall> = {
  get(callOf, name) {
    const call = callOf()
    if (name === onActivityKey) return (activity: Activity) => call.onActivity(activity)
    return name === stepOutputKey ? call : Reflect.get(call.step, name)
  },
  apply: (callOf, _, args: Parameters<Step>) => callOf().step(...args),
}

/**
 * The fast path is only for a run that has never begun a step (`isUntouched`), and that needs nothing else from the
 * replayer: it resumes no kept function, is not cancelled, has no earlier events, and is not a failure handler.
 */
export function executionOf(history: RunHistory, thread: ReplayThread): ThreadExecution {
  const { isUntouched, journal, resumes, cancel, earlierEvents, isHandler } = history
  const isNew = isUntouched === true && journal.length === 0
  return isNew && (resumes ?? cancel ?? earlierEvents ?? isHandler) === undefined
    ? new FirstCall(history, thread)
    : Replayer.of(history, thread)
}

class FirstCall implements ThreadExecution {
  #history: RunHistory
  readonly #thread: ReplayThread
  #replayer: Replayer | undefined
  #timer: AttemptTimer | undefined
  #called: DurableFunction | undefined
  #returned: Returned | undefined
  /** The timers and requests that the function started before the replayer was created. */
  #activities: Activities<undefined> | undefined
  /** Likewise for writes and locks. */
  #effects: PlainEffects | undefined
  #readings: Readings | undefined
  #output: OutputWriter | undefined
  #isEnded = false
  /** Set if the function was still running when the execution was closed. It is called when the function ends. */
  #onOutlived: (() => void) | undefined

  constructor(history: RunHistory, thread: ReplayThread) {
    this.#history = history
    this.#thread = thread
  }

  get step(): Step {
    return this.#needReplayer().step
  }

  get output(): Replayer['output'] {
    if (this.#replayer !== undefined || this.#called === undefined) return this.#needReplayer().output
    return (this.#output ??= new OutputWriter({
      clock: this.#thread.clock,
      secrecy: this.#thread,
      withholdsLines: this.#history.withholdsLines,
      generation: this.#history.generation,
      position: () => 'start',
      hasRunningSteps: () => false,
      send: (item, isUrgent) => {
        if (!this.#isEnded) this.#thread.send({ kind: 'output', item }, isUrgent)
      },
    }))
  }

  get facts(): RunHistory {
    return this.#history
  }

  get wrapStep(): StepWrapper | undefined {
    return this.#thread.wrapStep
  }

  get redaction(): Secrecy['redaction'] {
    return this.#thread.redaction
  }

  /** The times and random values that the function has read. They are recorded only if it takes a step later. */
  get readings(): Readings | undefined {
    if (this.#replayer !== undefined) return this.#replayer.readings
    if (this.#isEnded || this.#called === undefined) return undefined
    if (this.#readings === undefined) {
      this.#readings = new Readings()
      this.#readings.onFirstCall(this.#called)
    }
    return this.#readings
  }

  onWrite(name: string): void {
    if (this.#replayer !== undefined || hasDeclaredSteps(this.#called)) this.#needReplayer().onWrite(name)
    else (this.#effects ??= new PlainEffects()).addWrite(name)
  }

  onHold(hold: PlainHold): void {
    if (this.#replayer === undefined) (this.#effects ??= new PlainEffects()).addHold(hold)
    else this.#replayer.onHold(hold)
  }

  /** Without a replayer, no step can have caused the rejection. */
  claimsRejection(reason: unknown): boolean {
    return this.#replayer?.claimsRejection(reason) ?? false
  }

  /**
   * A *pinned* function must first tie its run to this version of the code, and a generator is refused. The replayer
   * does both.
   */
  start(target: DurableFunction): void {
    if (this.#replayer !== undefined || isPinned(target) || isGeneratorFunction(target))
      return this.#needReplayer().start(target)
    this.#called = target
    wrapRaces()
    this.#thread.send({ kind: 'begun' }, false)
    const { attemptLimit: limit } = this.#history
    this.#timer = limit && new AttemptTimer(limit, this.#thread, () => this.#needReplayer().onTimeout(limit))
    this.#timer?.start()
    void this.#call(target)
  }

  onMessage(message: ToReplayer): void {
    if (message.kind === 'time left' && this.#replayer === undefined)
      this.#history = { ...this.#history, timeLeft: message.timeLeft }
    else this.#needReplayer().onMessage(message)
  }

  onStrayError(error: Error, context: StepContext | undefined): boolean {
    return this.#needReplayer().onStrayError(error, context)
  }

  close(): void {
    this.#output?.flush()
    this.#isEnded = true
    this.#timer?.close()
    if (this.#replayer !== undefined) this.#replayer.close()
    else if (this.#called !== undefined && this.#returned === undefined)
      this.#onOutlived ??= this.#thread.onOutliving?.()
  }

  async #call(target: DurableFunction): Promise<void> {
    const step = new Proxy(() => this, lazyStep) as unknown as Step
    try {
      this.#returned = { result: await callWithInput(target, step, this.#history, this.#thread) }
    } catch (error) {
      this.#returned = { error }
    }
    this.#onOutlived?.()
    if (this.#replayer !== undefined) this.#replayer.onReturned(this.#returned)
    // Code that the function has not awaited may still ask for a step in this turn.
    else inSharedTurn(this.#thread.clock, () => this.#conclude())
  }

  onActivity(activity: Activity): void {
    if (this.#replayer === undefined) (this.#activities ??= new Activities()).add(activity, undefined)
    else (this.#replayer.step as ActivityListener)[onActivityKey]?.(activity)
  }

  /**
   * Reports the result directly. A replayer takes over if the function has thrown, if its result needs more than plain
   * encoding, or if it declares steps and has left a timer or request open that may still lead to one.
   */
  #conclude(): void {
    if (this.#isEnded || this.#replayer !== undefined) return
    const returned = this.#returned as Returned
    const value =
      'result' in returned ? attempt(() => encodeWithin(returned.result, this.#history.valueBytesMax)) : undefined
    const mayGetLateStep = (this.#activities?.open().length ?? 0) > 0 && hasDeclaredSteps(this.#called)
    if (value === undefined || mayGetLateStep) {
      this.#needReplayer()
      return
    }
    this.close()
    this.#thread.onEnd({ kind: 'done', entries: [], value })
  }

  /** Creates the replayer on first use, and hands it everything that the function has done so far. */
  #needReplayer(): Replayer {
    if (this.#replayer !== undefined) return this.#replayer
    const replayer = Replayer.of(this.#history, this.#thread)
    this.#replayer = replayer
    if (this.#isEnded) replayer.close()
    for (const { activity } of this.#activities?.open() ?? []) this.onActivity(activity)
    if (this.#called !== undefined) replayer.onCalled(this.#called, this.#timer)
    replayer.adoptPlainWork(this.#readings, this.#effects)
    if (this.#output !== undefined) replayer.adoptOutput(this.#output)
    if (this.#returned !== undefined) replayer.onReturned(this.#returned)
    return replayer
  }
}
