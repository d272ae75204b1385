/**
 * User-space threads: generators that a small runtime schedules inside one JavaScript thread, under a scheduling rule
 * that can be chosen.
 *
 * A switch is a `yield`: it needs no system call and no second stack, and takes a few hundred nanoseconds. The limits
 * follow from this: the threads share one core, none can be stopped by force, and a call that blocks (`Atomics.wait`, a
 * long loop) stops all of them and the event loop. Use `waitFor` to wait for outside events without blocking.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import type { RuleName } from '../../protocols/scheduling/messages.ts'
import type { Schedule } from '../../protocols/scheduling/schedule-record.ts'
import { noTask, RuleDriver, type RuleOptions } from '../scheduling/rule-driver.ts'
import { UserChannel } from './user-channel.ts'
import { UserLock } from './user-lock.ts'
import { UserSemaphore } from './user-semaphore.ts'
import {
  type End,
  parked,
  type Parking,
  type Step,
  type ThreadBody,
  ThreadRecord,
  type UserThread,
  type Waiting,
} from './user-thread.ts'

/** What the scheduling rule knows about a user thread. */
export interface UserThreadOptions {
  /**
   * Relative to 64, the default of all threads; higher is more urgent, for the rules that use priorities. Default: 0.
   */
  readonly priority?: number
  readonly tickets?: number
}

/** After this many switches, the runtime checks the clock to see whether the event loop is due. */
const switchesPerClockCheck = 256
const eventLoopEveryMs = 1
/** Rules for which a yield does not depend on the time. */
const timeless: readonly RuleName[] = ['first-come', 'round-robin', 'lottery']
const longestSleepMs = 2 ** 31 - 1
/** Most failed threads that are remembered until the end of `run`. */
const failedMax = 1_000
/** Most threads listed in the report of a deadlock. */
const listedMax = 20

/** Schedules generators as threads in user space. */
export class UserThreads {
  readonly #driver: RuleDriver
  readonly #threads = new Map<number, ThreadRecord>()
  readonly #parking: Parking
  readonly #isTimed: boolean
  /** Waits that an outside event will end. While there are any, the threads are not deadlocked. */
  #outside = 0
  #lastId = 0
  #switches = 0
  #current: ThreadRecord | undefined
  readonly #failed: ThreadRecord[] = []
  #isRunning = false
  #onOutsideEvent: (() => void) | undefined

  /** The default rule is round-robin. */
  constructor(options: RuleOptions = {}) {
    const rule = options.rule ?? 'round-robin'
    this.#driver = new RuleDriver({ ...options, rule })
    this.#isTimed = !timeless.includes(rule) || options.isRecorded === true
    this.#parking = {
      current: () => this.#running(),
      park: (waitsFor) => this.#park(waitsFor),
      wake: (thread, error) => this.#wake(thread, error),
      setPriority: (id, priority) => this.#driver.tell({ kind: 'adjust', task: id, priority }),
    }
  }

  /** Number of threads that have not ended. */
  get size(): number {
    return this.#threads.size
  }

  /** Number of steps that all threads have made. */
  get switches(): number {
    return this.#switches
  }

  /** The schedule so far, for `drawSchedule`. Requires `isRecorded`. */
  get schedule(): Schedule {
    return this.#driver.scheduleNow()
  }

  /** The running thread. @throws CardumenError `thread-state` outside any thread. */
  get current(): UserThread<unknown> {
    return this.#running().handle
  }

  #running(): ThreadRecord {
    if (this.#current !== undefined) return this.#current
    throw new CardumenError('thread-state', 'Only a running user-space thread can do this.')
  }

  /** Adds a thread, which starts later: in `run`, or after the thread that starts it has yielded. */
  start<Result>(name: string, body: ThreadBody<Result>, options: UserThreadOptions = {}): UserThread<Result> {
    checkOptionNames('start', options, ['priority', 'tickets'])
    const id = ++this.#lastId
    const { priority = 0, tickets = 1 } = options
    const thread = new ThreadRecord(id, name, body, this.#parking)
    this.#driver.add(name, { task: id, process: 0, priority, tickets })
    this.#threads.set(id, thread)
    this.#onOutsideEvent?.()
    return thread.handle as UserThread<Result>
  }

  /**
   * Runs the threads until all have ended.
   *
   * @throws CardumenError `deadlock` if all remaining threads wait for each other (they are then ended),
   * `thread-failed` if a thread ended with an error and was not joined.
   */
  async run(): Promise<void> {
    if (this.#isRunning) throw new CardumenError('thread-state', 'These threads are already running.')
    this.#isRunning = true
    try {
      while (this.size > 0) {
        this.#runReady()
        if (this.#driver.running !== noTask) await new Promise((resolve) => setImmediate(resolve))
        else if (this.#outside > 0) await this.#outsideEvent()
        else if (this.size > 0) throw this.#endDeadlocked()
      }
    } finally {
      this.#isRunning = false
    }
    const [unjoined] = this.#failed.splice(0).filter((thread) => !thread.isJoined)
    unjoined?.handle.result()
  }

  /** Call in a thread as `yield* threads.sleep(10)`. @throws CardumenError `option-invalid`. */
  *sleep(durationMs: number): Waiting<void> {
    checkNumber('The time to sleep', durationMs, { kind: 'duration', most: longestSleepMs })
    yield* this.waitFor(new Promise<void>((resolve) => setTimeout(resolve, durationMs)))
  }

  /**
   * Call in a thread as `yield* threads.waitFor(promise)`. Returns the promise's value or throws its error; other
   * threads run meanwhile.
   */
  *waitFor<Value>(promise: PromiseLike<Value>): Waiting<Value> {
    const self = this.#running()
    let settled: End<Value> | undefined
    const settle = (end: typeof settled): void => {
      settled = end
      this.#outside--
      this.#wake(self)
    }
    this.#outside++
    Promise.resolve(promise).then(
      (value) => settle({ value }),
      (error: unknown) => settle({ error }),
    )
    yield* this.#park(() => 'a promise')
    if (settled === undefined) throw new CardumenError('interrupted', 'The wait was ended.')
    if ('error' in settled) throw settled.error
    return settled.value
  }

  /** Creates a lock, which only its holder can release. */
  lock(name = 'lock'): UserLock {
    return new UserLock(name, this.#parking)
  }

  /** Creates a semaphore, which any thread can release. @throws CardumenError `option-invalid`. */
  semaphore(count: number, name = 'semaphore'): UserSemaphore {
    return new UserSemaphore(count, name, this.#parking)
  }

  /**
   * Creates a channel with room for `capacity` messages that have not been received; with 0, each sender waits for a
   * receiver.
   * @throws CardumenError `option-invalid`.
   */
  channel<Message>(capacity = 0, name = 'channel'): UserChannel<Message> {
    return new UserChannel(capacity, name, this.#parking)
  }

  /** Runs threads until none is ready or the event loop is due. */
  #runReady(): void {
    const driver = this.#driver
    const startedMs = performance.now()
    let left = switchesPerClockCheck
    while (driver.running !== noTask) {
      const thread = this.#threads.get(driver.running)
      if (thread === undefined) return
      this.#stepThread(thread)
      if (--left > 0) continue
      left = switchesPerClockCheck
      if (performance.now() - startedMs > eventLoopEveryMs) return
    }
  }

  #stepThread(thread: ThreadRecord): void {
    this.#switches++
    this.#current = thread
    let step: IteratorResult<Step, unknown>
    // An error of the body ends the thread, and is passed to the threads that join it.
    try {
      step = thread.thrown === undefined ? thread.generator.next() : thread.generator.throw(thrownOnce(thread))
    } catch (error) {
      this.#current = undefined
      if (this.#failed.length < failedMax) this.#failed.push(thread)
      return this.#endThread(thread, { error })
    }
    this.#current = undefined
    if (step.done === true) this.#endThread(thread, { value: step.value })
    else if (step.value === parked) this.#driver.tell({ kind: 'block', task: thread.handle.id })
    else this.#giveWay(thread, step.value)
  }

  #giveWay(thread: ThreadRecord, yielded: Step): void {
    if (yielded !== undefined) thread.thrown = yieldsSomething(thread.handle.name)
    if (this.#isTimed) this.#driver.tell(thread.yieldCall)
    else this.#driver.tellWithoutClock(thread.yieldCall)
  }

  #endThread(thread: ThreadRecord, end: End<unknown>): void {
    const { id, name } = thread.handle
    this.#threads.delete(id)
    thread.end = end
    for (const onHolderEnded of thread.holds ?? []) onHolderEnded(name)
    for (const joiner of thread.joiners ?? []) this.#wake(joiner)
    thread.holds = undefined
    thread.joiners = undefined
    this.#driver.tell({ kind: 'end', task: id })
  }

  /** Ends all remaining threads, which wait for each other. Their `finally` blocks run, but cannot wait. */
  #endDeadlocked(): CardumenError {
    const error = deadlockOf([...this.#threads.values()])
    for (const thread of this.#threads.values()) {
      this.#current = thread
      try {
        thread.generator.return(undefined)
      } catch {
        // The deadlock is the more useful error, so errors of `finally` blocks are dropped.
      }
      this.#current = undefined
      this.#endThread(thread, { error })
    }
    return error
  }

  #outsideEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.#onOutsideEvent = () => {
        this.#onOutsideEvent = undefined
        resolve()
      }
    })
  }

  *#park(waitsFor: () => string): Waiting<void> {
    const self = this.#running()
    self.waitsFor = waitsFor
    yield parked
    self.waitsFor = undefined
  }

  #wake(thread: ThreadRecord, error?: CardumenError): void {
    if (thread.end !== undefined) return
    thread.thrown = error
    this.#driver.tell({ kind: 'unblock', task: thread.handle.id })
    this.#onOutsideEvent?.()
  }
}

/** Returns the error to throw and clears it, so that the next wait starts without it. */
function thrownOnce(thread: ThreadRecord): CardumenError | undefined {
  const { thrown } = thread
  thread.thrown = undefined
  return thrown
}

/** The compiler rejects this. Without type checking, a forgotten star would turn a wait into a plain yield. */
function yieldsSomething(name: string): CardumenError {
  return new CardumenError('option-invalid', `"${name}" yields a value, which has no effect.`, {
    hint: 'To let others run, use "yield" alone; to wait, use "yield*".',
  })
}

function deadlockOf(threads: readonly ThreadRecord[]): CardumenError {
  const waits = threads
    .slice(0, listedMax)
    .map(({ handle, waitsFor }) => `"${handle.name}" waits for ${waitsFor?.() ?? 'nothing'}`)
  const rest = threads.length > listedMax ? `; and ${threads.length - listedMax} more` : ''
  return new CardumenError('deadlock', `Every thread waits for another one: ${waits.join('; ')}${rest}.`)
}
