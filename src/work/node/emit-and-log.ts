/**
 * Captures what a run's code reports while it executes: events from `emit`, progress from `reportProgress`, and log
 * lines from `step.log` and `console`. Each is passed to the current run, whose owner stores it for `run.events` and
 * `run.logs`.
 *
 * `console` is not replaced. Node publishes the arguments of its methods on diagnostics channels, and then prints them
 * as the subscribers have left them. So output still goes where it went before, and a subscriber can redact a secret on
 * the way. Only `console.dir` has no channel, and is wrapped.
 */
import { subscribe } from 'node:diagnostics_channel'
import { format, inspect, type InspectOptions } from 'node:util'
import { isTooLarge } from '../../base/codec/codec.ts'
import { attempt } from '../../base/thrown.ts'
import { currentJob } from '../../os/workers/current-job.ts'
import type { LogLevel, RunOutput } from '../../platform/run-output.ts'
import { outsideOfRun } from '../model/work-targets.ts'
import { runOf, sharedByCopies, stepScopeKey } from '../replay/step.ts'

const levels: readonly LogLevel[] = ['debug', 'log', 'info', 'warn', 'error']
const convertedBytesMax = 16 * 1_048_576
const captureKey: unique symbol = Symbol.for('cardumen.console')
/** Shared by all copies of the package, so that a line is copied once. */
const capture = ((globalThis as { [captureKey]?: { isSubscribed: boolean; isPaused: boolean } })[captureKey] ??= {
  isSubscribed: false,
  isPaused: false,
})

interface Source {
  readonly output: RunOutput
  /** The context of the current step's body. */
  readonly body: object | undefined
}

/**
 * Adds a value to the events of the current durable run, which `run.events` reads. It returns at once; the event is
 * stored within a moment, and no later than the outcome of its step.
 * @throws CardumenError `not-durable` outside of a run; `cannot-travel`, `too-large`.
 */
export function emit(value: unknown): void {
  const source = currentSource()
  if (source === undefined) throw outsideOfRun('emit was called')
  source.output.emit(value, source.body)
}

/**
 * Sends a value to the `onProgress` of the current function's caller, and does nothing if there is none. In a durable
 * run, `describe` shows it. Reports in quick succession may be skipped, but never the latest one.
 * @throws CardumenError `cannot-travel`, but not in a durable run.
 */
export function reportProgress(progress: unknown): void {
  // A run has no current job in a simulation.
  ;(currentJob.current() ?? currentSource()?.output)?.report(progress)
}

/** Implements `step.log`. Between steps it is silent during a replay, since the line was printed the first time. */
export function log(...values: readonly unknown[]): void {
  const source = currentSource()
  if (source?.output.isReplaying === true && source.body === undefined) return
  const shown = addToLog('log', values)
  withoutCapture(() => console.log(...(shown ?? printable(values))))
}

/** Call this before a thread executes a run. */
export function captureConsole(): void {
  if (capture.isSubscribed) return
  capture.isSubscribed = true
  for (const level of levels)
    subscribe(`console.${level}`, (message) => {
      const values = message as unknown[]
      const shown = addToLog(level, values)
      if (shown !== undefined) values.splice(0, values.length, ...shown)
    })
  const dir = console.dir.bind(console)
  console.dir = (value: unknown, options?: InspectOptions): void => {
    if (capture.isPaused || currentSource() === undefined) return dir(value, options)
    const shown = addToLog('log', [inspect(value, { customInspect: false, ...options })])
    withoutCapture(() => (shown === undefined ? dir(value, options) : console.log(...shown)))
  }
}

/**
 * Adds a line to the current run's log without printing it. Values that cannot be formatted are skipped.
 * @returns what to print instead of the values, if something in them is hidden.
 */
function addToLog(level: LogLevel, values: readonly unknown[]): readonly [string] | undefined {
  const source = capture.isPaused ? undefined : currentSource()
  if (source === undefined) return undefined
  // Formatting a value, or the work's `redact` hook, may print too. Those lines are not captured.
  return withoutCapture(() => {
    const text = attempt(() => format(...printable(values)))
    if (text === undefined) return undefined
    const shown = source.output.print(level, text, source.body)
    return shown === text ? undefined : [shown]
  })
}

/**
 * Replaces huge objects. `format` shortens the values that it inspects, but `%d`, `%f`, `%i` and `%j` convert them
 * whole.
 */
function printable(values: readonly unknown[]): readonly unknown[] {
  if (typeof values[0] !== 'string' || !/%[dfij]/.test(values[0])) return values
  const isUnfit = (value: unknown): boolean => typeof value === 'object' && isTooLarge(value, convertedBytesMax)
  return values.map((value) => (isUnfit(value) ? '[a value that is too large]' : value))
}

function withoutCapture<Result>(work: () => Result): Result {
  const { isPaused } = capture
  capture.isPaused = true
  try {
    return work()
  } finally {
    capture.isPaused = isPaused
  }
}

/** The output of the run whose code is calling, found through the asynchronous context. Undefined outside of a run. */
function currentSource(): Source | undefined {
  const scope = sharedByCopies[stepScopeKey]?.getStore()
  const step = typeof scope === 'object' ? scope.step : scope
  const body = typeof scope === 'object' ? scope.context : undefined
  const output = typeof step === 'function' ? runOf(step)?.output : currentJob.current()?.run?.output
  return output && { output, body }
}
