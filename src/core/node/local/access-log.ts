/**
 * The access log of a listener: an entry for each request, given to a function or appended to a file as a line of JSON.
 *
 * An entry has no headers, query or body, which is where secrets are sent. The file is opened for each write, so it can
 * be rotated without a signal. A log that fails loses entries and warns, but never stops a request.
 */
import { appendFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import process from 'node:process'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { redacted } from '../../../base/safe-text.ts'
import { messageOf } from '../../../base/thrown.ts'

const unwrittenCharactersMax = 4 * 1_024 * 1_024
const pathCharactersMax = 2_048

/** One request in an access log. */
export interface AccessEntry {
  /** When the request arrived, in ISO 8601. */
  readonly time: string
  /** The IP address of the other end of the connection. */
  readonly client: string
  /** Empty, like `path`, if the request could not be read. */
  readonly method: string
  /** Percent-encoded, and without the query. */
  readonly path: string
  /** 0 if the connection ended before an answer. */
  readonly status: number
  readonly durationMs: number
  /** With the headers. Not for the calls of partners, like `isComplete`. */
  readonly sentBytes?: number
  /** False if the connection ended before the answer did. */
  readonly isComplete?: boolean
  /** Only for the calls of partners: the partner that called, and the code of the error that it got. */
  readonly partner?: string | undefined
  readonly code?: string | undefined
}

/** Where a listener records its requests. */
export interface AccessLogOptions {
  /** A function that gets each entry, the path of a file to append them to, or `-` for stderr. Default: no log. */
  readonly accessLog?: string | ((entry: AccessEntry) => void) | undefined
}

type Outcome = Omit<AccessEntry, 'time' | 'client' | 'method' | 'path' | 'durationMs'>

export class AccessLog {
  readonly #target: string | ((entry: AccessEntry) => unknown)
  readonly #secret: string | undefined
  #unwritten = ''
  #writing: Promise<void> | undefined
  #isFailing = false

  /**
   * Undefined if the options ask for no log.
   * @param secret - is left out of paths, like the text of a capability.
   * @throws CardumenError `option-invalid`, also if the file cannot be written.
   */
  static async open({ accessLog }: AccessLogOptions, secret?: string): Promise<AccessLog | undefined> {
    if (accessLog === undefined) return undefined
    if (typeof accessLog === 'function' || accessLog === '-') return new AccessLog(accessLog, secret)
    if (typeof accessLog !== 'string' || accessLog === '')
      throw invalidOption('accessLog', accessLog, 'a function, the path of a file, or "-"')
    await append(accessLog, '').catch((cause: unknown) => {
      const message = `The access log ${accessLog} cannot be written: ${messageOf(cause)}.`
      throw new CardumenError('option-invalid', message, { cause })
    })
    return new AccessLog(resolve(accessLog), secret)
  }

  private constructor(target: string | ((entry: AccessEntry) => void), secret: string | undefined) {
    this.#target = target
    this.#secret = secret
  }

  /** Call this when a request arrives, and the result once when it has ended. */
  begin(client = '', method = '', url = ''): (outcome: Outcome) => void {
    const [time, startMs] = [new Date().toISOString(), performance.now()]
    const request = { time, client, method: escaped(method.slice(0, 32)), path: this.#pathOf(url) }
    return (outcome) => this.#add({ ...request, ...outcome, durationMs: Math.round(performance.now() - startMs) })
  }

  /** Resolves when the entries so far are written. */
  async flush(): Promise<void> {
    await this.#writing
  }

  #pathOf(url: string): string {
    const path = url.replace(/[?#].*/s, '').replace(/^[\w+.-]+:\/\/[^/]*/, '')
    // A secret may be percent-encoded.
    const decoded = path.replaceAll(/%[2-7][\da-f]/gi, decodeURIComponent)
    const hidden = redacted(this.#secret === undefined ? decoded : decoded.replaceAll(this.#secret, '…'))
    return escaped(hidden === decoded ? path : hidden.replaceAll('…', '...')).slice(0, pathCharactersMax)
  }

  #add(entry: AccessEntry): void {
    const target = this.#target
    if (typeof target === 'function') return void Promise.try(target, entry).catch((error) => this.#onFailure(error))
    if (this.#unwritten.length > unwrittenCharactersMax) return this.#onFailure('it is written too slowly')
    this.#unwritten += `${JSON.stringify(entry)}\n`
    this.#writing ??= this.#write(target)
  }

  async #write(path: string): Promise<void> {
    while (this.#unwritten !== '') {
      const text = this.#unwritten
      this.#unwritten = ''
      await append(path, text).then(
        () => (this.#isFailing &&= this.#unwritten !== ''),
        (error: unknown) => this.#onFailure(error),
      )
    }
    this.#writing = undefined
  }

  #onFailure(reason: unknown): void {
    if (!this.#isFailing)
      process.emitWarning(`The access log is losing entries: ${messageOf(reason)}`, { type: 'CardumenWarning' })
    this.#isFailing = true
  }
}

function append(path: string, text: string): Promise<unknown> {
  if (path === '-') return new Promise((written) => process.stderr.write(text, written))
  return appendFile(path, text, { mode: 0o600 })
}

/** Node reads a request's head as Latin-1, so each character is one byte. */
function escaped(text: string): string {
  return text.replaceAll(/[^!-~]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}
