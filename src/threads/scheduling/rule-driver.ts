/**
 * Drives the scheduling machine for work that runs in one JavaScript thread: there is one core, and a task is stopped
 * only where it offers to stop.
 *
 * The driver says which task must run (`running`) and records the schedule if asked to. It does not run anything
 * itself; its users do (`cooperative-scheduler.ts`, `../user-space/user-threads.ts`). If the machine refuses a call,
 * the driver throws.
 */
import { assert } from '../../base/assert.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { instant } from '../../base/identifiers.ts'
import type { Context } from '../../base/machine.ts'
import { checkNumber, checkOneOf, checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { seededRandom } from '../../base/random.ts'
import {
  type Call,
  type NewTask,
  type Outcome,
  type RefusalReason,
  type RuleName,
  ruleNames,
  type Sink,
} from '../../protocols/scheduling/messages.ts'
import {
  emptySchedule,
  recordArrival,
  recordDoing,
  recordEnd,
  recordUntil,
  type Schedule,
} from '../../protocols/scheduling/schedule-record.ts'
import { step } from '../../protocols/scheduling/scheduling.ts'
import { defaultSettings, initialState, type Settings, type State } from '../../protocols/scheduling/state.ts'

/** The machine's settings that users can choose. */
export interface RuleOptions {
  readonly rule?: RuleName
  /**
   * Length of a time slice, for the rules that have them. A slice can end only where the task offers to stop. Default: 10.
   */
  readonly quantumMs?: number
  /** Tasks with a higher absolute priority are not time-sliced. Default: 127. */
  readonly sliceThreshold?: number
  /** A waiting task's priority rises by one after each such period. Default: no ageing. */
  readonly ageingMs?: number
  readonly boostMs?: number
  /** Seed of the lottery. Default: random. */
  readonly seed?: number
  /** Whether to record the schedule, for `drawSchedule`. Default: false. */
  readonly isRecorded?: boolean
}

export const noTask = -1

export class RuleDriver {
  /** The task that must run now, or `noTask` if all are blocked. */
  running: number = noTask
  readonly schedule: Schedule | undefined
  readonly #state: State
  readonly #context: { -readonly [Key in keyof Context]: Context[Key] }
  readonly #sink: Sink
  /** Time of the first task, from which the schedule's times are counted. */
  #startedMs: number | undefined
  #ageAtMs = Number.POSITIVE_INFINITY
  #refusal: RefusalReason | undefined

  constructor(options: RuleOptions) {
    checkOptionNames('A scheduler', options, [
      'rule',
      'quantumMs',
      'sliceThreshold',
      'ageingMs',
      'boostMs',
      'seed',
      'isRecorded',
    ])
    this.#state = initialState({ ...settingsOf(options), preemption: 'at-offers' })
    this.schedule = options.isRecorded === true ? emptySchedule() : undefined
    checkOptionalNumber('seed', options.seed, { kind: 'count', least: -Infinity })
    const random = seededRandom(options.seed ?? Math.floor(Math.random() * 2 ** 32))
    this.#context = { now: instant(0), random }
    this.#sink = {
      send: () => {},
      persist: () => {},
      setTimer: ({ kind }, delayMs) => {
        if (kind === 'age') this.#ageAtMs = this.#context.now + delayMs
      },
      clearTimer: () => {},
      outcome: (outcome) => this.#onOutcome(outcome),
    }
  }

  /** @throws CardumenError `option-invalid`, `capacity-reached`. */
  add(name: string, task: NewTask): void {
    this.#startedMs ??= performance.now()
    this.readMs()
    if (this.schedule !== undefined) recordArrival(this.schedule, task.task, name, this.#context.now)
    try {
      this.tellWithoutClock({ kind: 'add', tasks: [task] })
    } catch (error) {
      this.schedule?.tasks.delete(task.task)
      throw error
    }
  }

  /** The driver's time when it was last told something. */
  get nowMs(): number {
    return this.#context.now
  }

  /** Reads the clock and returns the driver's current time. */
  readMs(): number {
    const nowMs = performance.now()
    this.#context.now = instant(nowMs - (this.#startedMs ?? nowMs))
    return this.#context.now
  }

  /** Reports what a task does, or a change to it. @throws CardumenError if the call is not valid. */
  tell(call: Call): void {
    if (this.readMs() >= this.#ageAtMs) this.#age()
    this.tellWithoutClock(call)
  }

  /** Like `tell`, for rules that do not measure time: reading the clock costs as much as the rest of a switch. */
  tellWithoutClock(call: Call): void {
    step(this.#state, { kind: 'call', call }, this.#context, this.#sink)
    if (this.schedule !== undefined) this.#record(call)
    if (this.#refusal !== undefined) this.#throwRefusal(call)
  }

  /** Returns the schedule up to now. */
  scheduleNow(): Schedule {
    if (this.schedule === undefined)
      throw new CardumenError('option-invalid', 'The schedule was not recorded.', {
        hint: 'Set the option isRecorded to true.',
      })
    recordUntil(this.schedule, this.readMs())
    return this.schedule
  }

  /** Raises the priority of tasks that have waited long. */
  #age(): void {
    this.#ageAtMs = Number.POSITIVE_INFINITY
    step(this.#state, { kind: 'timer', timer: { kind: 'age' } }, this.#context, this.#sink)
  }

  #onOutcome(outcome: Outcome): void {
    if (outcome.kind === 'refused') {
      this.#refusal = outcome.reason
      return
    }
    const { schedule } = this
    const before = this.running
    this.running = outcome.kind === 'run' ? outcome.task : noTask
    if (schedule === undefined) return
    recordDoing(schedule, before, 'ready', -1, this.#context.now)
    recordDoing(schedule, this.running, 'running', 0, this.#context.now)
  }

  #record(call: Call): void {
    const { schedule } = this
    if (schedule === undefined || !('task' in call)) return
    const nowMs = this.#context.now
    if (call.kind === 'block') recordDoing(schedule, call.task, 'blocked', -1, nowMs)
    if (call.kind === 'unblock' && this.running !== call.task) recordDoing(schedule, call.task, 'ready', -1, nowMs)
    if (call.kind === 'end') recordEnd(schedule, call.task, nowMs)
  }

  #throwRefusal(call: Call): never {
    const reason = this.#refusal
    this.#refusal = undefined
    if (reason === 'too-many-tasks' || reason === 'too-many-processes')
      throw new CardumenError(
        'capacity-reached',
        `At most ${this.#state.settings.tasksMax} tasks can be scheduled at once.`,
      )
    if (reason === 'priority-out-of-range')
      throw new CardumenError(
        'option-invalid',
        'The priority of a process plus the relative priority of its task must be a whole number from 0 to 255.',
      )
    if (reason === 'number-invalid')
      throw new CardumenError('option-invalid', 'The number of tickets must be a whole number from 1 to 1,000,000.')
    assert(false, `the scheduler refuses ${call.kind}: ${reason}`)
  }
}

function settingsOf({
  rule = defaultSettings.rule,
  quantumMs = defaultSettings.quantumMs,
  sliceThreshold = defaultSettings.sliceThreshold,
  ageingMs = defaultSettings.ageingMs,
  boostMs = defaultSettings.boostMs,
}: RuleOptions): Partial<Settings> {
  checkOneOf('rule', rule, ruleNames)
  for (const [name, value] of Object.entries({ quantumMs, ageingMs, boostMs }))
    checkNumber(name, value, { kind: 'duration', excludesLeast: true, allowsInfinity: true })
  if (typeof sliceThreshold !== 'number' || Number.isNaN(sliceThreshold))
    throw invalidOption('sliceThreshold', sliceThreshold, 'a priority')
  return { rule, quantumMs, sliceThreshold, ageingMs, boostMs }
}
