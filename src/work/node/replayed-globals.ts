/**
 * Makes `Date`, `Temporal.Now`, `Math.random` and `randomUUID` deterministic in a durable function.
 *
 * After a crash or a wait, the function is called again from its beginning, and must take the same path. So the values
 * that it gets from these globals between its steps are recorded as the run's *readings*, and a replay gets them again.
 * All other code, including the bodies of steps, gets the real values.
 *
 * `new Date()` can be intercepted only by a proxy of `Date`, but some libraries compare that class by identity. So the
 * global becomes a getter, which returns the proxy only to a function between its steps. A job without steps gets the
 * real class.
 *
 * A test's fake clock or mock may replace any of these globals at any time. The next run wraps the mock as it did the
 * original, and removing the mock removes that wrapper too.
 */
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import process from 'node:process'
import { markAsWrapper, ownReading, readOwn, unwrapped } from '../../os/own-reading.ts'
import type { Readings } from '../replay/values/function-readings.ts'
import { runOf, sharedByCopies, stepScopeKey } from '../replay/step.ts'

type Method = ((...args: unknown[]) => unknown) & { readonly mock?: unknown }

/** One global function whose results are recorded. */
interface Source {
  readonly holder: Record<string, unknown>
  readonly name: string
  /** Returns what the function gets in the place of `real`. */
  readonly replay: (readings: Readings, real: never, args: readonly unknown[]) => unknown
  /**
   * The replayed value is computed from `Temporal.Now.instant`. That would bypass a mock of this method, so a mock is
   * not wrapped.
   */
  readonly isDerived?: boolean
  /** The method that `holder` had at the last check. If it has another now, that must be wrapped. */
  seen?: unknown
}

const temporalForms: Record<string, (now: Temporal.ZonedDateTime) => unknown> = {
  zonedDateTimeISO: (now) => now,
  plainDateTimeISO: (now) => now.toPlainDateTime(),
  plainDateISO: (now) => now.toPlainDate(),
  plainTimeISO: (now) => now.toPlainTime(),
}

/** For each `Date` class, its *stand-in*: the proxy that gives the recorded times. */
const standIns = new WeakMap<DateConstructor, DateConstructor>()
let sources: readonly Source[] | undefined
let dateGetter: (() => unknown) | undefined

/** Call this before each call of a durable function. It costs little if everything is in place. */
export function replayGlobals(): void {
  if (sources === undefined) {
    sources = allSources()
    wrapConstructorOfDates()
    prepareNodeTest()
  }
  for (const source of sources) if (source.holder[source.name] !== source.seen) wrapMethod(source)
  const descriptor = Object.getOwnPropertyDescriptor(globalThis, 'Date')
  if (dateGetter === undefined || descriptor?.get !== dateGetter) wrapDate()
}

/**
 * The readings of the calling run. Undefined outside of a run, in a step's body, and while Cardumen itself reads a
 * global (`readOwn`).
 */
function currentReadings(): Readings | undefined {
  if (ownReading.isUnderWay) return undefined
  const step = sharedByCopies[stepScopeKey]?.getStore()
  return typeof step === 'function' ? runOf(step)?.readings : undefined
}

/**
 * Lists the functions to wrap. Each replays its value from the current *stretch*, the code between two outcomes of
 * steps.
 */
function allSources(): Source[] {
  const sourceOf = (holder: object, name: string, replay: Source['replay'], isDerived = false): Source => ({
    holder: holder as Source['holder'],
    name,
    replay,
    isDerived,
  })
  const uuid = ({ stretch }: Readings, real: string): string => stretch.uuid(real)
  // Jest's environments may lack the global.
  const webCrypto = Object.getPrototypeOf(nodeCrypto.webcrypto) as object
  return [
    sourceOf(Math, 'random', ({ stretch }, real: number) => stretch.number(real)),
    sourceOf(nodeCrypto, 'randomUUID', uuid),
    sourceOf(webCrypto, 'randomUUID', uuid),
    sourceOf(Temporal.Now, 'instant', instantOf),
    ...Object.entries(temporalForms).map(([name, formOf]) => {
      const replay: Source['replay'] = (readings, _, [zone = Temporal.Now.timeZoneId()]) => {
        const instant = instantOf(
          readings,
          readOwn(() => Temporal.Now.instant()),
        )
        return formOf(instant.toZonedDateTimeISO(zone as string))
      }
      return sourceOf(Temporal.Now, name, replay, true)
    }),
  ]
}

function instantOf({ stretch }: Readings, real: Temporal.Instant): Temporal.Instant {
  return new Temporal.Instant(stretch.timeNs(real.epochNanoseconds))
}

/** Replaces the function with one that gives a durable function the recorded value, and other callers the real one. */
function wrapMethod(source: Source): void {
  const { holder, name, replay, isDerived } = source
  // Jest's test files share Node's modules, so this may be the wrapper of an earlier one.
  const original = unwrapped(holder[name] as Method)
  function wrapper(this: unknown, ...args: unknown[]): unknown {
    const readings = currentReadings()
    if (readings === undefined) return Reflect.apply(original, this, args)
    // A spy may lie between two wrappers, of which only the outer one may record.
    return replay(readings, readOwn(() => Reflect.apply(original, this, args)) as never, args)
  }
  // A test reads the calls of its mock from the function.
  Object.setPrototypeOf(wrapper, original)
  Object.defineProperties(wrapper, { name: { value: original.name }, length: { value: original.length } })
  markAsWrapper(wrapper, original)
  if (isDerived !== true || original.mock === undefined) Reflect.set(holder, name, wrapper)
  source.seen = holder[name]
  if (holder === (nodeCrypto as object)) syncBuiltinESMExports()
}

function wrapDate(): void {
  let present = readOwn(() => Date)
  dateGetter = () => {
    const readings = currentReadings()
    if (readings?.keepsRealDate === false) return standInOf(present)
    readings?.onRealDateUsed(readOwn(() => new present().getTime()))
    return present
  }
  const set = (value: DateConstructor): void => void (present = value)
  Reflect.defineProperty(globalThis, 'Date', { get: dateGetter, set, configurable: true })
}

/** Keeps `date.constructor === Date` true where `Date` is the stand-in. */
function wrapConstructorOfDates(): void {
  const { prototype } = Date
  let present = prototype.constructor as DateConstructor
  Reflect.defineProperty(prototype, 'constructor', {
    get: () => (currentReadings()?.keepsRealDate === false ? standInOf(present) : present),
    set(this: object, value: DateConstructor) {
      if (this === prototype) present = value
      else Reflect.defineProperty(this, 'constructor', { value, writable: true, enumerable: true, configurable: true })
    },
    configurable: true,
  })
}

function standInOf(date: DateConstructor): DateConstructor {
  return standIns.getOrInsertComputed(date, newStandIn)
}

/** A proxy that replays the three ways of reading the time: `Date()`, `new Date()` and `Date.now()`. */
function newStandIn(date: DateConstructor): DateConstructor {
  const replayed = (read: () => number): number => currentReadings()?.stretch.timeMs(readOwn(read)) ?? read()
  const currentMs = (): number => replayed(() => new date().getTime())
  // A spy that is put on `date.now` calls the one that it has found there.
  const nows = new WeakMap<() => number, () => number>()
  const nowOf = (real: () => number) => (): number => replayed(() => real.call(date))
  const standIn: DateConstructor = new Proxy(date, {
    apply: () => new date(currentMs()).toString(),
    construct: (_, args, newTarget) =>
      Reflect.construct(
        date,
        args.length === 0 ? [currentMs()] : args,
        newTarget === standIn ? date : newTarget,
      ) as Date,
    get(_, name) {
      const value: unknown = Reflect.get(date, name)
      return name === 'now' ? nows.getOrInsertComputed(value as () => number, nowOf) : value
    },
  })
  // A function may fake the clock itself, and later put back what it has found.
  standIns.set(standIn, standIn)
  return standIn
}

/** The mock timers of `node:test` take `Date` from the value of the global's descriptor, which a getter does not have. */
function prepareNodeTest(): void {
  const { moduleLoadList = [] } = process as { readonly moduleLoadList?: readonly string[] }
  if (!moduleLoadList.includes('NativeModule test')) return
  const timers = Object.getPrototypeOf(process.getBuiltinModule('node:test').mock.timers) as { enable: Method }
  const { enable } = timers
  timers.enable = function (this: unknown, ...args) {
    Reflect.defineProperty(globalThis, 'Date', { value: readOwn(() => Date), writable: true, configurable: true })
    try {
      return Reflect.apply(enable, this, args)
    } finally {
      wrapDate()
    }
  }
}
