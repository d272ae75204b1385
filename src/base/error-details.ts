/** What tells an error from others with the same message: its codes, and those of its causes. */
import { isCardumenError } from './cardumen-error.ts'
import { excerptOf } from './excerpt.ts'
import { attempt, fieldOf, headlineOf, isError, messageOf } from './thrown.ts'

const depthMax = 8
const innerErrorsMax = 3
const visitsMax = 32
/** Of more messages, the last is kept too: in a chain it is the root cause. */
const innerMessagesMax = 6
const innerCharactersMax = 1_000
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

/** The message, with those of the errors that it wraps. An error without one is described by those, or else by its class. */
export function explanationOf(error: unknown): string {
  const message = messageOf(error)
  if (!isError(error)) return message
  const added = innerMessagesOf(error, message).join('; ')
  if (message.trim() === '') return (headlineOf(error) + added).replace(/:\s*$/, '')
  return added === '' ? message : `${message} (${added})`
}

/** The messages of the errors that this one wraps, at any depth, outermost first. It leaves out those that `said` has. */
export function innerMessagesOf(error: unknown, said: string): string[] {
  const messages: string[] = []
  const left = wrappedBy(error)
  for (let visits = 0; visits < visitsMax && left.length > 0; visits++) {
    const inner = left.shift()
    left.unshift(...wrappedBy(inner))
    const whole = messageOf(inner).trim()
    const message = excerptOf(whole, innerCharactersMax)
    if (![said, ...messages].some((text) => text.includes(whole) || text.includes(message))) messages.push(message)
  }
  return messages.length > innerMessagesMax
    ? messages.toSpliced(innerMessagesMax - 1, messages.length - innerMessagesMax)
    : messages
}

/** The cause, and the errors of an AggregateError or of a SuppressedError, whose `suppressed` is the failure that came first. */
function wrappedBy(given: unknown): unknown[] {
  const error = thrownIn(given)
  // Cardumen keeps its other causes out of its messages on purpose, such as what a schema has thrown.
  if (!isError(error) || isCardumenError(error)) return []
  const cause = fieldOf(error, 'cause')
  const [errors, suppressed] = [fieldOf(error, 'errors'), fieldOf(error, 'suppressed')]
  const listed = attempt(() => (Array.isArray(errors) ? errors.slice(0, innerErrorsMax).filter(isError) : [])) ?? []
  const disposal = suppressed === undefined ? [] : [suppressed, fieldOf(error, 'error')]
  // Another kind of cause may be a whole request or response.
  const isTold = isError(cause) || typeof cause === 'string' || messageOf(error).trim() === ''
  return [...listed, ...disposal, isTold && cause].filter(Boolean)
}

/** What to append to the message of an error, or of one that quotes it, if that message is empty. */
export function missingMessageOf(error: unknown): string {
  const own = thrownIn(error)
  const missing = own !== undefined && messageOf(own).trim() === '' ? explanationOf(own) : ''
  return messageOf(error).endsWith(missing) ? '' : missing
}

/** One line with the class or Cardumen's code, the message, and the codes. */
export function errorLineOf(error: Error): string {
  const missing = missingMessageOf(error)
  const text = isCardumenError(error) ? `${error.code}: ${error.message}${missing}` : missing || headlineOf(error)
  return text + codesOf(error, text)
}

/** Looks through the errors in which Cardumen quotes what a function has thrown. */
function thrownIn(error: unknown): Error | undefined {
  return chainOf(error).find((link) => !isCardumenError(link, 'handler-failed'))
}

function chainOf(error: unknown): Error[] {
  const chain: Error[] = []
  for (let link = error; isError(link) && chain.length < depthMax; link = fieldOf(link, 'cause')) chain.push(link)
  return chain
}
