/**
 * The log of a daemon or an agent, which is its standard output: lines of text, or one JSON object for each line.
 *
 * Jobs, preloaded modules and Node's warnings write to the same streams. For JSON, `write` of both is replaced, so that
 * all of that becomes records too. What is written to the file descriptors directly stays as it is.
 */
import { StringDecoder } from 'node:string_decoder'
import { invalidOption } from '../../../base/cardumen-error.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { safeText } from '../../../base/safe-text.ts'
import { asError, headlineOf } from '../../../base/thrown.ts'

/** A log has lines of text, or one JSON object for each line. */
export type LogFormat = 'text' | 'json'

/** The text format shows none of these, so a message must be complete without them. */
export interface LogFields {
  /** Default `info`. */
  readonly level?: 'info' | 'warn' | 'error'
  readonly code?: string | undefined
  readonly [field: string]: string | number | undefined
}

export const logFormatVariable = 'CARDUMEN_LOG_FORMAT'
/** Output that has no end of line after this many characters becomes a record all the same. */
const unfinishedCharactersMax = 65_536

/** Writes past the replaced `write`. Undefined while the format is text. */
let writeRecord: ((line: string) => void) | undefined

/** @throws CardumenError `option-invalid`. */
export function logFormatOf(given?: LogFormat): LogFormat {
  const format = given ?? (process.env[logFormatVariable] || 'text')
  if (format === 'text' || format === 'json') return format
  throw invalidOption(given === undefined ? logFormatVariable : 'logFormat', format, '"text" or "json"')
}

/** Call this once, before the process writes anything. */
export function setLogFormat(name: string, format: LogFormat): void {
  if (format === 'text') return
  writeRecord = process.stdout.write.bind(process.stdout)
  captureOutput(name, 'stdout')
  captureOutput(name, 'stderr')
  process.on('uncaughtException', (error) => {
    // Another listener means to keep the process alive.
    if (process.listenerCount('uncaughtException') > 1) return
    log(name, `ended by an uncaught error: ${headlineOf(error)}`, { level: 'error', stack: asError(error).stack })
    process.exit(1)
  })
}

export function log(name: string, text: string, fields: LogFields = {}): void {
  if (writeRecord === undefined) console.log(`${new Date().toISOString()} ${name} ${indented(text)}`)
  else writeRecord(recordOf(name, text, fields))
}

/** Without this, a full disk ends the process when it, or one of its jobs, writes to the log. */
export function ignoreLogErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
}

function recordOf(member: string, text: string, { level = 'info', ...fields }: LogFields): string {
  const message = withoutSecrets(text)
  const stack = typeof fields['stack'] === 'string' && { stack: withoutSecrets(fields['stack']) }
  const record = { time: new Date().toISOString(), level, member, message, pid: process.pid, ...fields, ...stack }
  return `${safeText(JSON.stringify(record))}\n`
}

/** Further lines are indented, so that text from outside cannot pass for an entry of its own. */
function indented(text: string): string {
  return safeText(withoutSecrets(text)).replaceAll('\n', '\n  ')
}

/** The lines that one write completes are one record, so that a stack trace stays together. */
function captureOutput(name: string, stream: 'stdout' | 'stderr'): void {
  const write = process[stream].write.bind(process[stream])
  const decoder = new StringDecoder()
  let unfinished = ''
  const take = (end: number): string => {
    const message = unfinished.slice(0, end).replace(/\r?\n$/, '')
    unfinished = unfinished.slice(end)
    return end === 0 ? '' : recordOf(name, message, { level: stream === 'stdout' ? 'info' : 'warn', stream })
  }
  process[stream].write = (chunk: string | Uint8Array, ...rest: readonly unknown[]): boolean => {
    const encoding = typeof rest[0] === 'string' ? (rest[0] as BufferEncoding) : undefined
    unfinished += decoder.write(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk)
    const linesEnd = unfinished.lastIndexOf('\n') + 1
    const end = unfinished.length - linesEnd > unfinishedCharactersMax ? unfinished.length : linesEnd
    return write(take(end), rest.find((each) => typeof each === 'function') as (() => void) | undefined)
  }
  process.once('exit', () => write(take(unfinished.length)))
}
