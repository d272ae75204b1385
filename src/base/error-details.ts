/** What tells an error from others with the same message: its codes, and those of its causes. */
import { isCardumenError } from './cardumen-error.ts'
import { fieldOf, headlineOf, isError, messageOf } from './thrown.ts'

const depthMax = 8
const innerErrorsMax = 3
const codeShape = /^[\w.-]{1,64}$/

/** Such as ` (code ECONNRESET, status 503)`. It leaves out what `text` says already, and may be empty. */
export function codesOf(error: unknown, text: string): string {
  const codes = new Set<string>()
  for (const each of chainOf(error).filter((link) => !isCardumenError(link))) {
    const status = statusOf(each) ?? statusOf(Object(fieldOf(each, 'response')) as object)
    for (const label of ['code', 'status']) {
      const value = label === 'code' ? fieldOf(each, 'code') : status
      if (typeof value !== 'string' && typeof value !== 'number') continue
      const code = String(value)
      // Digits without a label could be an id.
      const forms = /\d/.test(code) ? ['code', 'status', 'HTTP'].map((word) => `${word} ${code}`) : [code]
      if (codeShape.test(code) && !forms.some((form) => text.includes(form))) codes.add(`${label} ${code}`)
    }
  }
  return codes.size === 0 ? '' : ` (${[...codes].join(', ')})`
}

function statusOf(part: object): unknown {
  return [fieldOf(part, 'status'), fieldOf(part, 'statusCode')].find(Boolean)
}

/** The message, with those of the errors that it wraps. An error without one is described by its cause, or else by its class. */
export function explanationOf(error: unknown, depth = 0): string {
  const message = messageOf(error)
  if (!isError(error)) return message
  const isEmpty = message.trim() === ''
  const inner = [...wrappedErrorsOf(error), isEmpty && fieldOf(error, 'cause')].filter(Boolean)
  const texts = depth < 2 ? inner.map((each) => explanationOf(each, depth + 1)) : []
  const added = [...new Set(texts)].filter((text) => !message.includes(text)).join('; ')
  if (isEmpty) return (headlineOf(error) + added).replace(/:\s*$/, '')
  return added === '' ? message : `${message} (${added})`
}

/** Those of an AggregateError, or of a SuppressedError, whose `suppressed` is the failure that came first. */
function wrappedErrorsOf(error: Error): unknown[] {
  const errors = fieldOf(error, 'errors')
  if (Array.isArray(errors)) return errors.slice(0, innerErrorsMax).filter(isError)
  return 'suppressed' in error ? [fieldOf(error, 'suppressed'), fieldOf(error, 'error')] : []
}

/** What to append to the message of an error, or of one that quotes it, if that message is empty. */
export function missingMessageOf(error: unknown): string {
  const own = chainOf(error).find((link) => !isCardumenError(link, 'handler-failed'))
  const missing = own !== undefined && messageOf(own).trim() === '' ? explanationOf(own) : ''
  return messageOf(error).endsWith(missing) ? '' : missing
}

/** One line with the class or Cardumen's code, the message, and the codes. */
export function errorLineOf(error: Error): string {
  const missing = missingMessageOf(error)
  const text = isCardumenError(error) ? `${error.code}: ${error.message}${missing}` : missing || headlineOf(error)
  return text + codesOf(error, text)
}

function chainOf(error: unknown): Error[] {
  const chain: Error[] = []
  for (let link = error; isError(link) && chain.length < depthMax; link = fieldOf(link, 'cause')) chain.push(link)
  return chain
}
