/**
 * `monitor`: data with the procedures that may access it, one at a time (Brinch Hansen, 1973; Hoare, 1974).
 *
 * Every method runs under the monitor's lock. A method that has to wait is a generator and uses `yield*
 * m.waitUntil(…)`: the lock is free during the wait, and when the method continues, the condition it waited for holds.
 * Each method is thus written once and can be called in two forms: `put()` blocks, `putAsync()` is awaited. A signal
 * wakes a waiter, which checks its predicate again before it continues (as in Mesa).
 *
 * Functions cannot be sent to another thread, so each thread calls `monitor` itself, with the same `parts`: the lock
 * and the conditions.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import { Condition } from './condition.ts'
import { Lock } from './lock.ts'
import { checkWaitOptions, type AsyncWaitOptions, countdown, type WaitOptions } from './wait-options.ts'

/** The parts of a monitor that threads share. Pass them to another thread together with the data. */
export interface MonitorParts<Name extends string> {
  readonly lock: Lock
  readonly conditions: Readonly<Record<Name, Condition>>
}

/** The options of `monitor`. */
export interface MonitorOptions<Name extends string> {
  /** The monitor's lock. Default: a new one. */
  readonly lock?: Lock
  /** Names of the conditions to create, or existing conditions from another thread. */
  readonly conditions?: readonly Name[] | Readonly<Record<Name, Condition>>
  readonly name?: string
}

/** A method's request to wait, yielded to the code that runs the method. */
export interface Pause {
  readonly condition: Condition
}

/** What a method can do inside the monitor. */
export interface Inside<Name extends string> {
  /** Waits for the condition until the predicate holds: `yield* m.waitUntil('notFull', () => count < size)`. */
  waitUntil(condition: Name, predicate: () => boolean): Generator<Pause, void, void>
  /** Wakes the longest-waiting thread. */
  signal(condition: Name): void
  signalAll(condition: Name): void
}

/** The body of a monitor's method. */
export type Method<Name extends string> = (m: Inside<Name>, ...args: never[]) => unknown
/** The methods of a monitor, by name. */
export type Methods<Name extends string> = Readonly<Record<string, Method<Name>>>
/** The arguments that the caller of a monitor's method gives. */
export type Rest<Body> = Body extends (m: never, ...args: infer Args) => unknown ? Args : never
/** What the caller of a monitor's method gets. */
export type Result<Body> = Body extends (...args: never[]) => infer Given
  ? Given extends Generator<Pause, infer Returned, void>
    ? Returned
    : Given
  : never

/** The methods of a monitor that block their thread. */
export type BlockingForms<Bodies> = {
  readonly [Key in keyof Bodies]: (...args: Rest<Bodies[Key]>) => Result<Bodies[Key]>
}
/** The methods of a monitor that return a promise. */
export type AwaitableForms<Bodies> = {
  readonly [Key in keyof Bodies & string as `${Key}Async`]: (...args: Rest<Bodies[Key]>) => Promise<Result<Bodies[Key]>>
}

/** Methods that run one at a time under a lock, each in a blocking and an awaitable form. */
export type Monitor<Name extends string, Bodies> = BlockingForms<Bodies> &
  AwaitableForms<Bodies> & {
    readonly parts: MonitorParts<Name>
    /** The same methods with a limit for each call: a timeout or, in the awaitable forms only, a signal. */
    within(options: AsyncWaitOptions): BlockingForms<Bodies> & AwaitableForms<Bodies>
  }

/**
 * Creates a monitor. Its methods throw what `Lock.acquire` and `Condition.wait` throw. If a method throws, the lock is
 * released.
 * @throws CardumenError `option-invalid`
 */
export function monitor<const Name extends string, Bodies extends Methods<Name>>(
  options: MonitorOptions<Name>,
  bodies: Bodies,
): Monitor<Name, Bodies> {
  checkOptionNames('monitor', options, ['lock', 'conditions', 'name'])
  assertNames(bodies)
  const parts = partsOf(options)
  const inside = insideOf(parts)
  const within = (limits?: AsyncWaitOptions): object => {
    checkWaitOptions(limits)
    return formsOf(parts, inside, bodies, limits)
  }
  return Object.freeze({ ...within(), parts, within }) as Monitor<Name, Bodies>
}

const taken = ['parts', 'within', 'then']

function assertNames(bodies: Methods<never>): void {
  for (const name of Object.keys(bodies))
    if (taken.includes(name) || (name.endsWith('Async') && Object.hasOwn(bodies, name.slice(0, -'Async'.length))))
      throw new CardumenError('option-invalid', `A monitor's method cannot be named "${name}": that name is reserved.`)
  for (const [name, body] of Object.entries(bodies)) assertBody(name, body)
}

/** Refuses asynchronous functions: the part after their first `await` would run without the lock. */
function assertBody(name: string, body: unknown): void {
  const what = Object.prototype.toString.call(body)
  if (what === '[object Function]' || what === '[object GeneratorFunction]') return
  throw new CardumenError(
    'option-invalid',
    `The method "${excerptOf(name)}" of a monitor is neither a function nor a generator.`,
    {
      hint: 'An asynchronous function would continue without the lock. Write a generator that waits with m.waitUntil().',
    },
  )
}

function partsOf<Name extends string>(options: MonitorOptions<Name>): MonitorParts<Name> {
  const lock = options.lock ?? new Lock(options.name === undefined ? {} : { name: options.name })
  const given = options.conditions ?? []
  if (!Array.isArray(given)) return { lock, conditions: given as Readonly<Record<Name, Condition>> }
  const made = given.map((name: Name) => [name, new Condition({ lock, name })] as const)
  return { lock, conditions: Object.fromEntries(made) as Record<Name, Condition> }
}

function insideOf<Name extends string>({ conditions }: MonitorParts<Name>): Inside<Name> {
  return {
    *waitUntil(name, predicate) {
      const condition = conditions[name]
      while (!predicate()) yield { condition }
    },
    signal: (name) => void conditions[name].notify(),
    signalAll: (name) => void conditions[name].notifyAll(),
  }
}

function formsOf<Name extends string>(
  { lock }: MonitorParts<Name>,
  inside: Inside<Name>,
  bodies: Methods<Name>,
  limits?: AsyncWaitOptions,
): object {
  const forms: [string, unknown][] = []
  for (const [name, body] of Object.entries(bodies)) {
    const call = (args: readonly unknown[]): unknown => body(inside, ...(args as never[]))
    forms.push(
      [name, (...args: unknown[]) => runBlocking(lock, () => call(args), limits)],
      [`${name}Async`, (...args: unknown[]) => runAsync(lock, () => call(args), limits)],
    )
  }
  return Object.fromEntries(forms)
}

function runBlocking(lock: Lock, call: () => unknown, limits?: WaitOptions): unknown {
  const remaining = countdown(limits)
  lock.acquire(remaining())
  try {
    const given = call()
    if (!isBody(given)) return given
    for (let step = given.next(); ;) {
      if (step.done === true) return step.value
      const { condition } = step.value
      step = after(given, () => condition.wait(remaining()))
    }
  } finally {
    releaseIfHeld(lock)
  }
}

async function runAsync(lock: Lock, call: () => unknown, limits?: AsyncWaitOptions): Promise<unknown> {
  const remaining = countdown(limits)
  await lock.acquireAsync(remaining())
  try {
    const given = call()
    if (!isBody(given)) return given
    for (let step = given.next(); ;) {
      if (step.done === true) return step.value
      step = await step.value.condition.waitAsync(remaining()).then(
        () => given.next(),
        (error: unknown) => given.throw(error),
      )
    }
  } finally {
    releaseIfHeld(lock)
  }
}

/**
 * After a wait that failed with `closed` or `deadlock` the lock may not be held any more, so there is nothing to
 * release.
 */
function releaseIfHeld(lock: Lock): void {
  try {
    lock.release()
  } catch (error) {
    if (!isCardumenError(error) || !['closed', 'not-held', 'not-owner'].includes(error.code)) throw error
  }
}

/** Resumes the method after its wait. If the wait failed, the error is thrown inside the method, where it asked to wait. */
function after(body: Generator<Pause, unknown, void>, waited: () => void): IteratorResult<Pause, unknown> {
  try {
    waited()
  } catch (error) {
    return body.throw(error)
  }
  return body.next()
}

function isBody(given: unknown): given is Generator<Pause, unknown, void> {
  return Object.prototype.toString.call(given) === '[object Generator]'
}
