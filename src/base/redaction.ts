/**
 * Takes the secrets out of errors and printed lines, before they are stored, printed or traced.
 *
 * The rule is what the tools hide when they show something: `hidden-fields.ts` finds secrets by their names, and
 * `safe-text.ts` by their form. A work's hook comes first. It gets texts and never a whole error, so it cannot overlook a stack
 * or a cause, and cannot change what decides about a retry.
 */
import { decodeCopy, encode } from './codec/codec.ts'
import { withoutSequences } from './colours.ts'
import { headerBefore, HiddenFields, hiddenMark, isPair } from './hidden-fields.ts'
import { redacted } from './safe-text.ts'
import { asError, attempt, isError, isThenable } from './thrown.ts'

/** Where a text that `redact` gets comes from. */
export interface RedactContext {
  readonly kind: 'error' | 'line'
  /** For an error: `message`, `stack`, or the name of the nearest field, at any depth. Undefined for a line. */
  readonly field: string | undefined
}

/** Returns the text to keep in place of a printed line, or of a text or a number in an error. */
export type Redact = (text: string, context: RedactContext) => string

const usual = new HiddenFields()
/** Programs and Cardumen tell errors apart by these, so no hook gets them. */
const identifyingFields: ReadonlySet<string> = new Set(['name', 'code', 'executed'])

/** The rule for a text that belongs to no work. Apply it before you shorten the text. */
export function withoutSecrets(text: string): string {
  // A regular expression can run out of stack on a text of many megabytes.
  return attempt(() => usual.inText(redacted(text))) ?? hiddenMark
}

export class Redaction {
  readonly #hook: Redact | undefined

  constructor(hook?: Redact) {
    this.#hook = hook
  }

  /** A line that is changed loses its colours, since one may begin in the middle of a secret. */
  ofLine(line: string): string {
    const plain = withoutSequences(line)
    const shown = withoutSecrets(this.#changed(plain, { kind: 'line', field: undefined }))
    return shown === plain ? line : shown
  }

  /** For a text that is, or quotes, the message of an error. */
  ofMessage(message: string): string {
    return this.#ofText(message, 'message')
  }

  /** Returns a copy of the error as the codec would carry it. */
  ofError(thrown: unknown): Error {
    return this.inCopy(decodeCopy(encode(asError(thrown)))) as Error
  }

  /** @param copy - has only what the codec decodes, and belongs to the caller: its objects are changed in place. */
  inCopy(copy: unknown, field = 'message'): unknown {
    if (typeof copy === 'string') return this.#ofText(copy, field)
    if (typeof copy === 'number' || typeof copy === 'bigint') {
      const changed = this.#changed(String(copy), { kind: 'error', field })
      return changed === String(copy) ? copy : withoutSecrets(changed)
    }
    if (typeof copy !== 'object' || copy === null) return copy
    const inner = (each: unknown): unknown => this.inCopy(each, field)
    const entry = ([name, value]: [unknown, unknown]): [unknown, unknown] => [
      inner(name),
      this.#ofField(typeof name === 'string' ? name : field, value),
    ]
    const item = (each: unknown, at: number, list: readonly unknown[]): unknown =>
      isPair(each) ? entry(each) : usual.has(headerBefore(list, at)) ? hiddenMark : inner(each)
    if (Array.isArray(copy)) return copy.map(item)
    if (copy instanceof Map) return new Map(Array.from(copy, entry))
    if (copy instanceof Set) return new Set(Array.from(copy, inner))
    const prototype: unknown = Object.getPrototypeOf(copy)
    if (isError(copy)) this.#inError(copy)
    else if (prototype === Object.prototype || prototype === null) this.#inFields(copy, Object.keys(copy))
    return copy
  }

  #inError(error: Error): void {
    const { name, message, stack } = error
    const own = Object.getOwnPropertyNames(error).filter((key) => key !== 'stack')
    const isIdentifying = (key: string): boolean => identifyingFields.has(key) && !isObject(Reflect.get(error, key))
    withoutHook.#inFields(error, own.filter(isIdentifying))
    this.#inFields(
      error,
      own.filter((key) => !isIdentifying(key)),
    )
    if (typeof stack !== 'string') return
    // The stack repeats the message, which a hook may have changed only under that name.
    const at = message === '' ? -1 : stack.indexOf(`: ${message}`)
    const ofStack = (part: string): string =>
      part === '' || part === name ? withoutSecrets(part) : this.#ofText(part, 'stack')
    error.stack =
      at < 0
        ? ofStack(stack)
        : `${ofStack(stack.slice(0, at))}: ${error.message}${ofStack(stack.slice(at + 2 + message.length))}`
  }

  #inFields(holder: object, keys: readonly string[]): void {
    const ownName: unknown = Reflect.get(holder, 'name') ?? Reflect.get(holder, 'key')
    for (const key of keys) {
      const name = key === 'value' && usual.has(ownName) ? (ownName as string) : key
      const value = this.#ofField(name, Reflect.get(holder, key))
      const safeKey = redacted(key)
      if (safeKey === key) Object.defineProperty(holder, key, { value })
      else if (Reflect.deleteProperty(holder, key)) Reflect.set(holder, safeKey, value)
    }
  }

  /** A flag such as `hasToken` is not a secret, and `false` must not become a text, which is true. */
  #ofField(name: string, value: unknown): unknown {
    if (value === undefined || value === null || typeof value === 'boolean') return value
    return usual.has(name) ? hiddenMark : this.inCopy(value, name)
  }

  #ofText(text: string, field: string): string {
    return withoutSecrets(this.#changed(text, { kind: 'error', field }))
  }

  /** If the hook fails, nothing of the text is kept. Its own error is dropped too, since that may quote the text. */
  #changed(text: string, context: RedactContext): string {
    const hook = this.#hook
    if (hook === undefined) return text
    try {
      const changed: unknown = hook(text, context)
      if (typeof changed === 'string') return changed
      if (isThenable(changed)) changed.then(undefined, () => undefined)
      return '[hidden, since redact did not return a string]'
    } catch {
      return '[hidden, since redact threw]'
    }
  }
}

/** The rule for the errors and lines of code that has no hook. */
export const withoutHook: Redaction = new Redaction()

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null
}
