/**
 * Handles the events, log lines and progress reports that a run's code produces. It labels each item with its step,
 * applies the limits on size and rate, and sends it to the run's owner, which stores it.
 *
 * Readers should see each event once, although code can run again. So when a step begins again, a `drop` item withdraws
 * the events of its earlier attempt. Code that is only replayed emits nothing.
 *
 * An event between steps counts as part of the step whose outcome the function got last, and reaches the owner before
 * that outcome does. If the outcome is recorded, so is the event. If it is not, the step begins again, and the event is
 * dropped with the step's own.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { encode, encodeWithin } from '../../base/codec/codec.ts'
import { withColours, withoutSequences } from '../../base/colours.ts'
import { weightOf } from '../../base/counted-lines.ts'
import { withoutHook } from '../../base/redaction.ts'
import { redacted } from '../../base/safe-text.ts'
import { attempt as tried, messageOf } from '../../base/thrown.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import type { StepIdentity } from '../model/journal.ts'
import {
  type EarlierEvents,
  eventBytesMax,
  lineCharactersMax,
  type LineCount,
  type LineItem,
  type LogLevel,
  outputBytesOf,
  type OutputItem,
  type RunOutput,
  startTagOf,
  stepTagOf,
  withheldText,
} from '../../platform/run-output.ts'
import type { Secrecy } from './work-secrecy.ts'

/**
 * Busy code never lets a batch be flushed, so some items are sent at once. That happens at most once in this interval.
 */
const urgentEveryMs = 50
/** A further limit for log lines, shared by all runs of a thread. Without it, each run would send its own message. */
const urgentLineEveryMs = 5
const urgentLinesAtMs = new WeakMap<Clock, number>()
const progressBytesMax = 4_096
const logBytesPerSecondMax = 262_144

/** Where the code between steps is: at its start, after the outcome of a step, or after a cancellation. */
export type Position = 'start' | StepIdentity | 'cancelled'

export interface Origin {
  readonly step: StepIdentity
  readonly attempt: number
  /** The attempt has ended or timed out, and another may have begun. */
  readonly isOver: boolean
}

export interface OutputContext {
  readonly clock: Clock
  readonly secrecy: Secrecy
  readonly withholdsLines?: boolean | undefined
  readonly generation: number | undefined
  /** Undefined while the function is replaying recorded steps. */
  position(): Position | undefined
  /** Left out while the run has no steps. */
  originOf?(attempt: object): Origin
  hasRunningSteps(): boolean
  send(item: OutputItem, isUrgent: boolean): void
}

export class OutputWriter implements RunOutput {
  #context: OutputContext
  #open = new Set<string>()
  #isAllOpen = false
  #urgentAtMs = -Infinity
  #reportedAtMs = -Infinity
  #heldReport: { value: unknown; readonly cancel: Cancel } | undefined
  /** Counters for the current one-second window of the log's rate limit. */
  readonly #second = { startMs: -Infinity, sizeBytes: 0, linesLeftOut: 0 }
  #cancelNotice: Cancel | undefined

  constructor(context: OutputContext) {
    this.#context = context
  }

  /** Lets a replayer take over the output that a job has begun under `FirstCall`. */
  moveTo(context: OutputContext): void {
    this.#context = context
  }

  get isReplaying(): boolean {
    return this.#context.position() === undefined
  }

  inherit({ open }: EarlierEvents): void {
    this.#isAllOpen = open === 'all'
    this.#open = new Set(open === 'all' ? [] : open)
  }

  /**
   * Drops the events of an earlier try at this position. Call this before its code runs, whether or not that will emit.
   */
  onBegin(position: Position): void {
    const step = this.#tagOf(position)
    if (this.#open.delete(step) || this.#isAllOpen) this.#send({ kind: 'drop', step, atMs: this.#wallMs })
  }

  emit(value: unknown, attempt: object | undefined): void {
    const origin = attempt && this.#context.originOf?.(attempt)
    const position = origin?.step ?? this.#context.position()
    // Encode even in a replay, which must throw wherever the first execution did.
    const bytes = encodedEvent(value)
    if (position === undefined || origin?.isOver === true) return
    const item = { kind: 'event', step: this.#tagOf(position), atMs: this.#wallMs, value: bytes } as const
    this.#open.add(item.step)
    this.#send(item)
  }

  print(level: LogLevel, text: string, attempt: object | undefined): string {
    const { redaction = withoutHook, logs = true } = this.#context.secrecy
    const shown = redaction.ofLine(text)
    if (logs) this.addLine(level, shown, attempt)
    return this.#context.withholdsLines === true ? withheldText : shown
  }

  addLine(level: LogLevel, whole: string, attempt: object | undefined, count: LineCount = {}): void {
    if (attempt === undefined && this.isReplaying) return
    const second = this.#second
    const nowMs = this.#context.clock.now()
    if (nowMs - second.startMs >= 1_000) {
      this.#noteLinesLeftOut()
      second.startMs = nowMs
      second.sizeBytes = 0
    }
    if (second.sizeBytes >= logBytesPerSecondMax && weightOf(count) > 0) {
      if (count.place !== undefined) return
      second.linesLeftOut += weightOf(count)
      this.#cancelNotice ??= this.#context.clock.after(Math.ceil(second.startMs + 1_000 - nowMs), () =>
        this.#noteLinesLeftOut(),
      )
      return
    }
    const origin = attempt && this.#context.originOf?.(attempt)
    const source = origin && { step: this.#tagOf(origin.step), attempt: origin.attempt }
    const item: LineItem = { kind: 'line', atMs: this.#wallMs, level, ...textsOf(whole), ...source, ...count }
    second.sizeBytes += outputBytesOf(item)
    this.#send(item)
  }

  report(value: unknown): void {
    const { clock } = this.#context
    if (this.isReplaying && !this.#context.hasRunningSteps()) return
    if (clock.now() - this.#reportedAtMs >= urgentEveryMs) this.#sendReport(value)
    else if (this.#heldReport !== undefined) this.#heldReport.value = value
    else this.#heldReport = { value, cancel: clock.after(urgentEveryMs, () => this.#sendHeldReport()) }
  }

  /** Call this before the execution ends. */
  flush(): void {
    this.#sendHeldReport()
    this.#noteLinesLeftOut()
  }

  #sendHeldReport(): void {
    if (this.#heldReport !== undefined) this.#sendReport(this.#heldReport.value)
  }

  /** Never throws: a report that cannot be shown must not fail the work that it is about. */
  #sendReport(progress: unknown): void {
    this.#heldReport?.cancel()
    this.#heldReport = undefined
    this.#reportedAtMs = this.#context.clock.now()
    const tooLarge = `[a value over the limit of ${progressBytesMax} bytes]`
    const value =
      tried(() => encodeWithin(progress, progressBytesMax) ?? encode(tooLarge)) ??
      encode('[a value that cannot be sent]')
    this.#send({ kind: 'progress', value }, true)
  }

  #noteLinesLeftOut(): void {
    const count = this.#second.linesLeftOut
    if (count === 0) return
    this.#second.linesLeftOut = 0
    this.#cancelNotice?.()
    this.#cancelNotice = undefined
    const text = `[${count} lines were left out: the log takes ${logBytesPerSecondMax} bytes a second]`
    this.#send({ kind: 'line', atMs: this.#wallMs, level: 'warn', text, weight: count })
  }

  #send(item: OutputItem, isUrgent = false): void {
    const { clock } = this.#context
    const nowMs = clock.now()
    const isCrowded = item.kind === 'line' && nowMs - (urgentLinesAtMs.get(clock) ?? -Infinity) < urgentLineEveryMs
    const isDue = nowMs - this.#urgentAtMs >= urgentEveryMs && !isCrowded
    if (isDue && item.kind !== 'drop') this.#urgentAtMs = nowMs
    if (isDue && item.kind === 'line') urgentLinesAtMs.set(clock, nowMs)
    this.#context.send(item, isUrgent || isDue)
  }

  #tagOf(position: Position): string {
    const { generation } = this.#context
    if (typeof position === 'object') return stepTagOf(position, generation)
    return (position === 'start' ? '' : '#cancelled') + startTagOf(generation)
  }

  get #wallMs(): number {
    return this.#context.clock.wallMs()
  }
}

function encodedEvent(value: unknown): Uint8Array {
  let bytes: Uint8Array | undefined
  try {
    bytes = encodeWithin(value, eventBytesMax)
  } catch (error) {
    const code = isCardumenError(error) ? error.code : 'cannot-travel'
    throw new CardumenError(code, `emit: ${messageOf(error).replace(/^\$/, 'value')}`)
  }
  if (bytes !== undefined) return bytes
  throw new CardumenError(
    'too-large',
    `emit: the value is over the limit of ${eventBytesMax} bytes for an event. Store the data elsewhere and emit its name.`,
  )
}

/** A line that has to be cut loses its colours. */
function textsOf(whole: string): Pick<LineItem, 'text' | 'coloured'> {
  const plain = withoutSequences(whole)
  const text = shortened(redacted(plain))
  if (plain === whole || whole.length > lineCharactersMax) return { text }
  return { text, coloured: withColours(whole).toWellFormed() }
}

function shortened(text: string): string {
  const more = text.length - lineCharactersMax
  return (more > 0 ? `${text.slice(0, lineCharactersMax)}… [${more} more characters]` : text).toWellFormed()
}
