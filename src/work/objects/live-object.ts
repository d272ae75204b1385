/**
 * One object while this member owns it: decides which call runs when.
 *
 * Changes, alarms and transactions run one at a time. A change does not wait for the commit of the one before, but its
 * answer does, and so does its error, since that may reveal the state too. Reads are not queued. They see the last
 * commit, which is current while the lease is valid.
 */
import { reportAs } from '../../base/background-errors.ts'
import { backoffMs } from '../../base/backoff.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import type { Address } from '../../base/identifiers.ts'
import { withoutSecrets } from '../../base/redaction.ts'
import type { Signal } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Begun, Waits } from '../../kernel/task-waits.ts'
import type { Cancel } from '../../platform/clock.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import { operationCountOf, type PlannedStart, type RunChange } from '../runs/client.ts'
import { beginTrial, isSuspect } from './crash-trials.ts'
import {
  definitionOf,
  type Effect,
  guardIsFalse,
  Invocation,
  type Snapshot,
  withoutAlarm,
} from './handler-invocation.ts'
import { mustReopen, ObjectRecord, type RecordedCall, type RecordParts, type WrittenRow } from './object-record.ts'
import { type Alarm, nextAlarmOf } from './rows.ts'
import { tooManyWait, type WaitingCalls } from './waiting-calls.ts'

export const timeLimitMsDefault = 10_000
/** The wall clock may jump, so an alarm's timer checks the time at this interval. */
const alarmCheckMs = 1_000
const alarmRetryMsMin = 1_000
const alarmRetryMsMax = 3_600_000
/** Each change tests all guards again; after this many tests, the member's other work gets the event loop. */
const guardTestsPerPause = 1_000
const problemCharactersMax = 200

export interface LiveObjectParts extends RecordParts {
  readonly waitingCalls: WaitingCalls
  /** A commit has failed, and the object has closed itself. */
  onEnded(error: CardumenError): void
}

export interface ObjectCall extends RecordedCall {
  /** The signal is asked for only if the call has to wait, because creating one is costly. */
  readonly context: { readonly caller: Address; readonly signal: Signal | undefined }
}

/** An object that a transaction has to itself. Like a call, it has a time limit and can be skipped. */
export interface ObjectTurn {
  /** @throws CardumenError if the hold has ended, with the reason. */
  check(): void
  /** Runs on a copy, after the hold's earlier calls. @throws `guardIsFalse`, besides the errors of any call. */
  call(call: RecordedCall): Promise<Uint8Array>
  /** What the calls have done, under this owner's fence. If it writes, reads wait from now until the release. */
  change(): Promise<RunChange>
  /** Call this whether or not the change was committed. It cannot be committed afterwards. Never rejects. */
  release(): Promise<void>
}

export interface ObjectActivity {
  readonly running: readonly { readonly operation: string; readonly forMs: number }[]
  /** Calls that wait in the queue, and for their guard. */
  readonly waiting: number
  readonly guarded: number
}

interface Task {
  readonly call?: ObjectCall
  /** The next task begins when this has ended. */
  take(): Promise<void> | undefined
  fail(error: unknown): void
}

interface Running {
  readonly operation: string
  readonly sinceMs: number
  stop(reason: CardumenError): void
}

export class LiveObject {
  readonly #parts: LiveObjectParts
  readonly #record: ObjectRecord
  #tasks: Task[] = []
  readonly #guarded = new Set<Task>()
  /** The asynchronous handlers and the transactions that are under way. */
  readonly #running = new Set<Running>()
  /** Calls with a key that have not been answered. A repetition waits for the first, and then finds its row. */
  readonly #keyed = new Map<string, Promise<unknown>>()
  /** Counts tasks that may have taken long. A call queued behind such a task checks that its caller is still waiting. */
  #longTasks = 0
  #guardTests = 0
  /** Transactions that hold the object or wait for it. */
  #holds = 0
  #isRunningTasks = false
  /** Consecutive tasks all run in the context of the first call, so `task` may belong to another call than `call`. */
  #turn: (Begun & { readonly call: ObjectCall | undefined }) | undefined
  #isClosed = false
  /** While set, a transaction may have committed a state that this member has not seen. */
  #inDoubt: PromiseWithResolvers<void> | undefined
  #cancelAlarm: Cancel | undefined
  /** The latest alarm that has begun here, as it was before and as it is stored until its end. */
  #ringing: { readonly operation: string; readonly before: Alarm; readonly counted: Alarm } | undefined

  /**
   * @param created - the row from `firstRowOf`, if it was committed with the claim.
   * @throws CardumenError `wrong-kind`, `state-newer`, `state-refused`, `content-missing`, and those of the engine.
   */
  static async open(parts: LiveObjectParts, created?: WrittenRow): Promise<LiveObject> {
    const object = new LiveObject(parts)
    await object.#record.load(created)
    object.#watchAlarms()
    return object
  }

  private constructor(parts: LiveObjectParts) {
    this.#parts = parts
    this.#record = new ObjectRecord(parts, (error) => {
      void this.close()
      parts.onEnded(error)
    })
  }

  /** The number of the last commit. */
  get count(): number {
    return this.#record.count
  }

  get isIdle(): boolean {
    const hasCalls = this.#isRunningTasks || this.#guarded.size > 0 || this.#running.size > 0
    return this.#isClosed || (!hasCalls && this.#record.pending === undefined)
  }

  /** @throws CardumenError `lease-lost` if the call should be sent again; any other is for the caller. */
  async call(call: ObjectCall): Promise<Uint8Array> {
    if (definitionOf(this.#parts.service, call.operation).reads !== true)
      return await (call.key === undefined ? this.#enqueue(call) : this.#callWithKey(call, call.key))
    // The caller's replica may have shown it a commit that the engine has not yet acknowledged to this member.
    if (this.#parts.service.objects.replicated === true) await this.#record.pending
    if (this.#inDoubt !== undefined) await this.#inDoubt.promise
    this.#checkIsOurs()
    try {
      const effect = this.#invoke(call, this.#record.committed)
      return (effect instanceof Promise ? await effect : effect).result
    } catch (error) {
      if (error !== guardIsFalse) throw error
      return this.#enqueue(call)
    }
  }

  /** Queues like a change, then blocks the queue until the hold is released. */
  hold(signal?: Signal): Promise<ObjectTurn> {
    this.#holds++
    return new Promise((resolve, reject) => {
      const fail = (error: unknown): void => {
        this.#holds--
        reject(error)
      }
      const take = async (): Promise<void> => {
        await this.#record.pending
        this.#checkIsOurs()
        if (signal?.aborted === true) throw callerLeft()
        const before = this.#record.latest
        await new Promise<void>((onReleased) => resolve(this.#newHold(onReleased)))
        this.#onChanged(before)
        this.#holds--
      }
      this.#add({ take, fail })
    })
  }

  inspect(): ObjectActivity {
    const nowMs = this.#parts.member.clock.now()
    const running = [...this.#running].map(({ operation, sinceMs }) => ({ operation, forMs: nowMs - sinceMs }))
    return { running, waiting: this.#tasks.length, guarded: this.#guarded.size }
  }

  /** The running handler holds the object, and its queued calls wait for it. */
  addWaits({ holds, waits, names }: Waits): void {
    if (this.#turn?.task === undefined) return
    const { member, service, id, path } = this.#parts
    const { task, sinceMs, call: current } = this.#turn
    const node = `object ${id}`
    const on = [{ member: member.address, node }]
    holds.push({ task, sinceMs, node, path })
    names.set(task, `${service.name}${current === undefined ? '' : `.${current.operation}`} of ${path}`)
    for (const call of [current, ...this.#tasks.map((each) => each.call)]) {
      if (call === undefined || call.context === task) continue
      names.set(call.context, `a call of ${service.name}.${call.operation}`)
      waits.push({ task: call.context, sinceMs, kind: 'turn', what: `the object ${path}`, on })
    }
  }

  /** Fails the calls that are running, and returns their operations. */
  skip(): string[] {
    return [...this.#running].map((running) => {
      running.stop(this.#skipped('cancelled', running.operation, 'on request'))
      return running.operation
    })
  }

  /** Commits the finished changes, and refuses all other calls with `lease-lost`. Never rejects. */
  async close(): Promise<void> {
    // An idle object has no call to refuse, and an error costs more than the rest of its release.
    let reason: CardumenError | undefined
    const refusal = (): CardumenError => (reason ??= mustReopen(this.#parts.path))
    this.#isClosed = true
    this.#cancelAlarm?.()
    this.#uncountAlarm()
    this.#inDoubt?.resolve()
    for (const running of this.#running) running.stop(refusal())
    for (const task of [...this.#guarded, ...this.#tasks.splice(0)]) task.fail(refusal())
    await this.#record.pending?.catch(() => undefined)
  }

  async #callWithKey(call: ObjectCall, key: string): Promise<Uint8Array> {
    while (this.#keyed.has(key)) await this.#keyed.get(key)?.catch(() => undefined)
    // Looked up at once, so that the calls in the queue wait for the engine together.
    const earlier = this.#record.resultOfKey(call)
    earlier.catch(() => undefined)
    const answer = this.#enqueue(call, earlier)
    this.#keyed.set(key, answer)
    return await answer.finally(() => this.#keyed.delete(key))
  }

  #enqueue(call: ObjectCall, earlier?: Promise<Uint8Array | undefined>): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const { waitingCalls } = this.#parts
      let isWaiting = this.#holds > 0
      if (isWaiting && !waitingCalls.tryEnter(call.context.caller)) throw tooManyWait
      const longTasks = this.#longTasks
      let onAbort: (() => void) | undefined
      const finish = (answer: () => void): undefined => {
        if (onAbort !== undefined) call.context.signal?.removeEventListener('abort', onAbort)
        if (isWaiting) waitingCalls.leave(call.context.caller)
        this.#guarded.delete(task)
        const { pending } = this.#record
        if (pending !== undefined) pending.then(answer, reject)
        else if (this.#parts.owned.isOurs()) answer()
        else reject(mustReopen(this.#parts.path))
      }
      const succeed = (result: Uint8Array): undefined => finish(() => resolve(result))
      const run = (): Promise<void> | undefined => {
        const hasWaited = onAbort !== undefined || longTasks !== this.#longTasks
        if (hasWaited && call.context.signal?.aborted === true) throw callerLeft()
        const repeated = call.number && this.#record.resultOfNumber(call, call.number)
        const result = repeated ?? this.#change(call, this.#record.latest)
        return result instanceof Promise ? result.then(succeed) : succeed(result)
      }
      const task: Task = {
        call,
        take: earlier === undefined ? run : () => earlier.then((result) => (result ? succeed(result) : run())),
        fail: (error) => {
          if (error !== guardIsFalse) return finish(() => reject(error))
          const { signal } = call.context
          if (this.#isClosed) return task.fail(mustReopen(this.#parts.path))
          if (signal?.aborted === true) return task.fail(callerLeft())
          isWaiting ||= waitingCalls.tryEnter(call.context.caller)
          if (!isWaiting) return task.fail(tooManyWait)
          this.#guarded.add(task)
          onAbort ??= () => {
            if (this.#guarded.has(task)) task.fail(callerLeft())
          }
          signal?.addEventListener('abort', onAbort)
        },
      }
      this.#add(task)
    })
  }

  #add(task: Task): void {
    if (this.#isClosed) return task.fail(mustReopen(this.#parts.path))
    this.#tasks.push(task)
    if (!this.#isRunningTasks) void this.#runTasks()
  }

  async #runTasks(): Promise<void> {
    const { member, waitingCalls } = this.#parts
    this.#isRunningTasks = true
    for (let task = this.#tasks.shift(); task !== undefined; task = this.#tasks.shift()) {
      try {
        const sinceMs = member.clock.now()
        const taken = task.take()
        if (taken === undefined) continue
        this.#turn = { task: member.currentTask(), sinceMs, call: task.call }
        waitingCalls.busy.add(this)
        await taken
      } catch (error) {
        task.fail(error)
        if (error === guardIsFalse && ++this.#guardTests % guardTestsPerPause === 0)
          await new Promise<void>((resolve) => this.#parts.member.clock.soon(resolve))
      }
    }
    this.#isRunningTasks = false
    if (this.#turn !== undefined) waitingCalls.busy.delete(this)
    this.#turn = undefined
  }

  /** Runs the handler and applies its effect. The result is not committed yet. */
  #change(call: RecordedCall, from: Snapshot): Uint8Array | Promise<Uint8Array> {
    this.#checkIsOurs()
    return andThen(this.#invoke(call, from), ({ after, result, plans }) => {
      const before = this.#record.latest
      if (after === before) return result
      return andThen(this.#record.rowsOf(call, result, plans), (rows) => {
        if (this.#isClosed) throw mustReopen(this.#parts.path)
        this.#record.apply(after, { number: call.key === undefined ? call.number : undefined, result }, rows)
        this.#onChanged(before)
        return result
      })
    })
  }

  /** Guarded calls come before all others, so none misses a state in which its guard holds. */
  #onChanged(before: Snapshot): void {
    const { state, alarms } = this.#record.latest
    if (alarms !== before.alarms) this.#watchAlarms()
    if (this.#guarded.size === 0 || equalBytes(state, before.state)) return
    this.#tasks = [...this.#guarded, ...this.#tasks]
    this.#guarded.clear()
  }

  #invoke({ operation, input, span }: RecordedCall, from: Snapshot): Effect | Promise<Effect> {
    const invocation = new Invocation(this.#parts, operation, from, this.#record.unknownNames)
    const effect = span === undefined ? invocation.run(input) : span.run(() => invocation.run(input))
    if (!(effect instanceof Promise)) return effect
    const { promise, resolve, reject } = Promise.withResolvers<Effect>()
    const stop = (reason: CardumenError): void => {
      reject(reason)
      invocation.abort(reason)
    }
    effect.then(resolve, reject)
    return promise.finally(this.#supervise(operation, stop))
  }

  /** Applies the time limit, `skip` and `close` to some work, until the returned function is called. */
  #supervise(operation: string, stop: Running['stop']): () => void {
    const { clock } = this.#parts.member
    const { timeLimitMs = timeLimitMsDefault } = this.#parts.service.objects
    const running = { operation, sinceMs: clock.now(), stop }
    const cancel = clock.after(timeLimitMs, () =>
      stop(this.#skipped('timed-out', operation, `after the service's timeLimitMs of ${timeLimitMs}`)),
    )
    this.#running.add(running)
    return () => {
      cancel()
      this.#running.delete(running)
      this.#longTasks++
    }
  }

  #newHold(onReleased: () => void): ObjectTurn {
    const plans: PlannedStart[] = []
    let snapshot = this.#record.committed
    let last: Promise<unknown> = Promise.resolve()
    let released: Promise<void> | undefined
    let stopped: CardumenError | undefined
    const endSupervision = this.#supervise('system.transaction', (reason) => {
      stopped = reason
      released ??= release()
    })
    const checkIsHeld = (): void => {
      if (stopped !== undefined) throw stopped
      this.#checkIsOurs()
      if (released !== undefined) throw mustReopen(this.#parts.path)
    }
    const inOrder = <Result>(work: () => Promise<Result>): Promise<Result> => {
      const result = last.then(checkIsHeld).then(work)
      last = result.catch(() => undefined)
      return result
    }
    const release = async (): Promise<void> => {
      endSupervision()
      if (this.#inDoubt !== undefined) await this.#record.settle()
      this.#inDoubt?.resolve()
      this.#inDoubt = undefined
      onReleased()
    }
    return {
      check: checkIsHeld,
      call: (call) =>
        inOrder(async () => {
          const effect = await this.#invoke(call, snapshot)
          snapshot = effect.after
          plans.push(...effect.plans)
          return effect.result
        }),
      change: () =>
        inOrder(async () => {
          const change = await this.#record.changeTo(snapshot, plans)
          checkIsHeld()
          if (operationCountOf(change) > 0) this.#inDoubt ??= Promise.withResolvers()
          return change
        }),
      release: () => (released ??= release()),
    }
  }

  #watchAlarms(): void {
    const { clock } = this.#parts.member
    const next = nextAlarmOf(this.#record.latest.alarms)
    this.#cancelAlarm?.()
    if (next === undefined || this.#isClosed) return
    const delayMs = Math.min(alarmCheckMs, Math.max(0, Math.ceil(next[1].atMs - clock.wallMs())))
    const onTime = (): void =>
      void this.#queueAlarm(next[1]).catch(reportAs(this.#parts.member, 'ring an alarm', anyOutage))
    this.#cancelAlarm = clock.after(this.#mayRing ? delayMs : alarmCheckMs, onTime, { background: true })
  }

  get #mayRing(): boolean {
    return this.#parts.owned.isOurs() && !isWorkPaused(this.#parts.member)
  }

  /** A suspect waits for its trial outside the queue, so that the object takes calls meanwhile. */
  async #queueAlarm({ begun = 0 }: Alarm): Promise<void> {
    using trial = isSuspect(begun) ? await beginTrial(this.#parts.member) : undefined
    await new Promise<void>((resolve, fail) => {
      this.#add({ take: () => this.#ringAlarm(trial !== undefined).then(resolve), fail })
    })
    if (trial !== undefined) await this.#record.pending
  }

  /** An orderly close is not a crash. */
  #uncountAlarm(): void {
    const ringing = this.#ringing
    const { state, alarms } = this.#record.latest
    if (ringing === undefined || alarms[ringing.operation] !== ringing.counted || this.#record.hasFailed) return
    this.#record.apply({ state, alarms: { ...alarms, [ringing.operation]: ringing.before } })
  }

  /** One commit counts the beginning (`crash-trials.ts`). The commit of the alarm's change also removes the alarm. */
  async #ringAlarm(isOnTrial: boolean): Promise<void> {
    const { member, service, path } = this.#parts
    const { state, alarms } = this.#record.latest
    const next = nextAlarmOf(alarms)
    if (next === undefined || next[1].atMs > member.clock.wallMs() || !this.#mayRing) return this.#watchAlarms()
    const [operation, before] = next
    const { failures = 0, begun = 0 } = before
    if (isSuspect(begun) && !isOnTrial) return this.#watchAlarms()
    const counted = { ...before, begun: begun + 1 }
    this.#ringing = { operation, before, counted }
    this.#record.apply({ state, alarms: { ...alarms, [operation]: counted } })
    await this.#record.pending
    if (this.#isClosed || !this.#mayRing) {
      this.#uncountAlarm()
      return this.#watchAlarms()
    }
    const name = `alarm ${service.name}/${operation}`
    const span = member.tracer?.startUnder(undefined, {
      name,
      kind: 'internal',
      attributes: { 'cardumen.target': path },
    })
    try {
      await this.#change(
        { operation, input: encode(undefined), span },
        { state, alarms: withoutAlarm(alarms, operation) },
      )
      span?.end()
    } catch (error) {
      span?.fail(error)
      if (this.#isClosed) return
      const atMs = Math.ceil(member.clock.wallMs() + backoffMs(failures, alarmRetryMsMin, alarmRetryMsMax))
      const problem = withoutSecrets(messageOf(error)).slice(0, problemCharactersMax)
      this.#record.apply({ state, alarms: { ...alarms, [operation]: { atMs, failures: failures + 1, problem } } })
      this.#watchAlarms()
    }
  }

  #checkIsOurs(): void {
    if (this.#isClosed || !this.#parts.owned.isOurs()) throw mustReopen(this.#parts.path)
  }

  #skipped(code: 'cancelled' | 'timed-out', operation: string, when: string): CardumenError {
    const message = `The call of ${operation} was skipped ${when}; ${this.#parts.path} is unchanged.`
    return new CardumenError(code, message, { executed: 'yes', hint: 'Leave slow work to a run, with start().' })
  }
}

function callerLeft(): CardumenError {
  return new CardumenError('cancelled', 'The caller stopped waiting.')
}

/** Most handlers are synchronous, and then cost no promise. */
function andThen<Value, Result>(
  value: Value | Promise<Value>,
  next: (value: Value) => Result | Promise<Result>,
): Result | Promise<Result> {
  return value instanceof Promise ? value.then(next) : next(value)
}
