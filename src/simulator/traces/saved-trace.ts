/**
 * The file format for saved runs: lines of JSON, first a header that says how to run it again, then the events of the
 * trace.
 *
 * The header is enough to replay the run, and the events are enough to display it without the program. The output of
 * `cardumen trace`, which has no header, can be read too. A file can come from an untrusted source, so everything in it
 * is checked here, and errors name the line. Whether a plan's faults are valid for its scenario is checked when it is
 * run. NaN and Infinity in details become null, as usual in JSON.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import { checkedEvent, checkedHeader, isHeader, type TraceHeader, traceVersion, WrongLine } from './trace-lines.ts'

/** Roughly the longest text that fits in a string. */
export const traceBytesMax = 500_000_000

/** The largest number of events in one file. */
export const linesMax = 1_000_000
/** The largest number of characters in one line. */
export const lineLengthMax = 262_144

export interface SavedTrace {
  /** Undefined for the output of `cardumen trace`, which cannot be replayed. */
  readonly header: TraceHeader | undefined
  readonly events: readonly TraceEvent[]
}

/**
 * Returns the text of the file.
 * @throws CardumenError `trace-invalid` if the trace would be too large to read again.
 */
export function encodeTrace(header: TraceHeader, events: readonly TraceEvent[]): string {
  if (events.length > linesMax) throw invalid(`The run has ${events.length} events; a trace holds at most ${linesMax}.`)
  const first = { format: 'cardumen-trace', v: traceVersion, events: events.length, ...header }
  return `${[first, ...events].map((line) => JSON.stringify(line)).join('\n')}\n`
}

/**
 * Reads the text of a file.
 * @throws CardumenError `trace-newer` for a later version of the format, `trace-invalid` for any other invalid file.
 */
export function decodeTrace(text: string): SavedTrace {
  let header: ReturnType<typeof checkedHeader> | undefined
  const events: TraceEvent[] = []
  let number = 0
  for (const { line, isComplete } of linesOf(text)) {
    number++
    decodeLine(line, number, isComplete, (value) => {
      if (number === 1 && isHeader(value)) header = checkedHeader(value)
      else events.push(checkedEvent(value))
    })
    if (events.length > linesMax) throw invalid(`The trace has more than ${linesMax} events.`)
  }
  checkCount(number, events.length, header?.count)
  return { header: header?.header, events }
}

/**
 * @param isComplete - false if the file ends before the end of this line.
 * @throws CardumenError `trace-newer` or `trace-invalid`, with the line's number.
 */
export function decodeLine<Value>(
  line: string,
  number: number,
  isComplete: boolean,
  check: (value: unknown) => Value,
): Value {
  try {
    return check(parsed(line))
  } catch (error) {
    throw error instanceof WrongLine ? refusal(error, number, isComplete) : error
  }
}

/** @param announced - the number of events that the header gives. @throws CardumenError `trace-invalid`. */
export function checkCount(lines: number, events: number, announced = events): void {
  if (lines === 0) throw invalid('The trace is empty.')
  if (announced !== events)
    throw invalid(`The trace has ${events} events, but its first line says ${announced}: part of the file is missing.`)
}

interface Line {
  readonly line: string
  /** False if the file ends before the end of this line. */
  readonly isComplete: boolean
}

function* linesOf(text: string): Generator<Line> {
  for (let start = 0; start < text.length;) {
    const end = text.indexOf('\n', start)
    yield { line: text.slice(start, end === -1 ? text.length : end), isComplete: end !== -1 }
    start = end === -1 ? text.length : end + 1
  }
}

function parsed(line: string): unknown {
  if (line.length > lineLengthMax) throw new WrongLine(`has over ${lineLengthMax} characters`)
  try {
    return JSON.parse(line)
  } catch (cause) {
    throw new WrongLine('is not JSON', cause)
  }
}

function refusal(error: WrongLine, number: number, isComplete: boolean): CardumenError {
  if (error.isNewer)
    return new CardumenError('trace-newer', `Line ${number} of the trace ${error.message}.`, {
      hint: 'Read it with the version of cardumen that wrote it, or a later one.',
    })
  const end = isComplete ? '' : ', and the file ends in the middle of it'
  return invalid(`Line ${number} of the trace ${error.message}${end}.`, error.cause)
}

function invalid(message: string, cause?: unknown): CardumenError {
  return new CardumenError('trace-invalid', message, {
    cause,
    hint: 'Record it again; only "cardumen simulate" and "cardumen trace" write traces.',
  })
}
