/**
 * The rule for fields whose values are not shown or searched, such as `password`. `redaction.ts` applies it to what is stored.
 *
 * It goes by names, so it cannot find a secret that is an argument of its own. The variables of a detached program are
 * hidden whatever their names. Hide before you shorten or match.
 */
import { invalidOption } from './cardumen-error.ts'
import { headerName, label, quotedLength, withoutSecretValues } from './labelled-values.ts'
import { quotedPrefix } from './quoted-prefix.ts'
import { isDenseList } from './option-checks.ts'

export const hiddenMark = '[hidden]'

const usualNames = [
  'password passwords passwd pwd passphrase passwordHash passwordConfirm passwordConfirmation secret secrets token jwt',
  'auth authorization cookie cookies credential credentials apiKey accessKey privateKey secretKey connectionString',
  'cardNumber cvc cvv',
].flatMap((line) => line.split(' '))

/** In a log, a shorter value is a setting such as `THREADS=4`, which its reader needs. */
const secretCharactersMin = 6

const wholeHeaderName = new RegExp(`^${headerName}$`)

type Variables = Readonly<Record<string, string>>

export class HiddenFields {
  #names: readonly string[]
  #variables: ReadonlyMap<string, string> = new Map()
  #erased: ReadonlySet<string> = new Set()
  #person: string | undefined

  /**
   * @param redact - names to hide beside the usual ones; `false` hides nothing.
   * @throws CardumenError `option-invalid`.
   */
  constructor(redact: readonly string[] | false = []) {
    const given: unknown = redact
    const isList = isDenseList(given) && given.every((name) => typeof name === 'string' && folded(name) !== '')
    if (!isList && redact !== false) throw invalidOption('redact', redact, 'a list of names of fields, or false')
    this.#names = redact === false ? [] : [...usualNames, ...redact].map(folded)
  }

  /** The rule for the person who is asking. The variables of other people's programs are then never shown. */
  forPerson(person: string): HiddenFields {
    const own = this.#copy()
    own.#person = person
    return own
  }

  /** Whether a program is that of the person who is asking. @param submitter - `USER@HOST`. */
  isFor(submitter: string | undefined): boolean {
    return this.#person === undefined || submitter === undefined || submitter.replace(/@[^@]*$/, '') === this.#person
  }

  showsVariablesOf(submitter: string | undefined): boolean {
    return this.#names.length === 0 && this.isFor(submitter)
  }

  /**
   * The rule for a program's log, which also hides its variables where the log quotes them, as `env` does.
   * @param erased - the names of those whose values are no longer known. The rest of a line is hidden after each.
   */
  withVariables(variables: Variables, erased: readonly string[] = []): HiddenFields {
    const wider = this.#copy()
    wider.#variables = new Map(Object.entries(variables).filter(([, value]) => value.length >= secretCharactersMin))
    wider.#erased = new Set(erased)
    return wider
  }

  #copy(): HiddenFields {
    const copy = new HiddenFields(false)
    copy.#names = this.#names
    copy.#person = this.#person
    return copy
  }

  /** Only the end of a name counts, without case or punctuation: `token` hides `ACCESS_TOKEN`, but not `tokens`. */
  has(name: unknown): boolean {
    if (typeof name !== 'string') return false
    const whole = folded(name)
    return this.#names.some((each) => whole.endsWith(each))
  }

  hasExactly(name: string): boolean {
    return this.#names.includes(folded(name))
  }

  /** Copies a decoded value, with `mark` for each hidden one: in objects, errors, maps, pairs and texts. */
  inValue(given: unknown, mark = hiddenMark): unknown {
    const value = isProgram(given) && !this.showsVariablesOf(given.submitter) ? withoutVariables(given, mark) : given
    if (typeof value === 'string') return this.inText(value, mark)
    if (typeof value !== 'object' || value === null) return value
    const inner = (each: unknown): unknown => this.inValue(each, mark)
    const field = (name: unknown, each: unknown): unknown =>
      each !== undefined && each !== null && this.has(name) ? mark : inner(each)
    if (Array.isArray(value))
      return value.map((each: unknown, at) =>
        isPair(each) ? [inner(each[0]), field(...each)] : field(headerBefore(value, at), each),
      )
    if (value instanceof Map) return new Map(Array.from(value, ([name, each]) => [inner(name), field(name, each)]))
    if (value instanceof Set) return new Set(Array.from(value, inner))
    if (Object.prototype.toString.call(value) === '[object URL]') return inner(Reflect.get(value, 'href'))
    const prototype = Object.getPrototypeOf(value) as object | null
    const isError = value instanceof Error
    if (!isError && prototype !== null && Object.getPrototypeOf(prototype) !== null) return value
    const ownName: unknown = Reflect.get(value, 'name') ?? Reflect.get(value, 'key')
    const copy = Object.create(prototype) as object
    for (const name of new Set([...Reflect.ownKeys(value), ...(isError ? ['name', 'message', 'code'] : [])]))
      Object.defineProperty(copy, name, {
        value: field(name === 'value' && this.has(ownName) ? ownName : name, Reflect.get(value, name)),
        enumerable: Object.prototype.propertyIsEnumerable.call(value, name),
      })
    return copy
  }

  /** Hides the fields that a message or a line of a log quotes, also if the text was cut inside one. */
  inText(given: string, mark = hiddenMark): string {
    const text = this.#variables.size + this.#erased.size === 0 ? given : this.#withoutQuotedVariables(given, mark)
    return this.#names.length === 0 ? text : withoutSecretValues(text, this, mark)
  }

  #withoutQuotedVariables(text: string, mark: string): string {
    let shown = ''
    let from = 0
    for (const { 0: whole, 1: name = '', index } of text.matchAll(label)) {
      // A name may follow the "\n" of a quoted text.
      const value =
        this.#variables.get(name) ?? (text[index - 1] === '\\' ? this.#variables.get(name.slice(1)) : undefined)
      const isErased = this.#erased.has(name) || (text[index - 1] === '\\' && this.#erased.has(name.slice(1)))
      if (value === undefined && !isErased) continue
      const labelEnd = index + whole.length
      const rest = text.slice(labelEnd)
      const [opening = '', quote] = /^\$?(\\*["'`])/.exec(rest) ?? []
      const length = value === undefined ? erasedLength(rest) : variableLength(rest, readingsOf(value, whole), quote)
      if (length === 0) continue
      if (labelEnd > from) shown += text.slice(from, labelEnd) + opening + mark
      from = Math.max(from, labelEnd + length)
    }
    return shown + text.slice(from)
  }
}

interface Program {
  readonly submitter?: string
  readonly options: { readonly env: Variables }
}

/** A stored program has no mark of its type, and is also an argument of steps and children, so its shape decides. */
export function isProgram(value: unknown): value is Program {
  if (typeof value !== 'object' || value === null) return false
  if (!('stopTimeoutMs' in value && 'file' in value && 'origin' in value && 'options' in value)) return false
  const env: unknown = Reflect.get(Object(value.options) as object, 'env')
  return typeof env === 'object' && env !== null
}

export function withoutVariables(program: Program, mark: string = hiddenMark): Program {
  const env = Object.fromEntries(Object.keys(program.options.env).map((name) => [name, mark]))
  return { ...program, options: { ...program.options, env } }
}

function folded(name: string): string {
  return name.toLowerCase().replaceAll(/[^\p{L}\d]/gu, '')
}

export function isPair(value: unknown): value is [unknown, unknown] {
  return Array.isArray(value) && value.length === 2
}

/** The name of an item in a flat list of headers, such as Node's `rawHeaders`. A list of plain names of fields has none. */
export function headerBefore(list: readonly unknown[], at: number): string | undefined {
  const name = at % 2 === 1 ? list[at - 1] : undefined
  return typeof name === 'string' && wholeHeaderName.test(name) ? name : undefined
}

function erasedLength(text: string): number {
  const { length } = text.split('\n', 1)[0] ?? ''
  return length < secretCharactersMin ? 0 : length
}

/** @param labelText - has taken any spaces at the start of the value that are neither quoted nor escaped. */
function readingsOf(value: string, labelText: string): Set<string> {
  const spaces = labelText.slice(labelText.trimEnd().length)
  const afterSpaces = value.startsWith(spaces) ? value.slice(spaces.length) : value
  return new Set([value, value.trimStart(), afterSpaces, ...onOneLine(value)])
}

/** What an unquoted `echo $VALUE` prints, and what is left if line breaks are dropped or become spaces. */
function onOneLine(value: string): string[] {
  const trimmed = value.trim()
  return [trimmed.replaceAll(/\s+/g, ' '), trimmed.replaceAll(/\r?\n/g, ''), trimmed.replaceAll(/\r?\n/g, ' ')]
}

/**
 * How much to hide of a text that may begin with a variable's value. Where the text differs from the value, as if it was
 * cut or has an unknown escape, that is to the end of the word or the quote.
 */
function variableLength(text: string, readings: ReadonlySet<string>, quote: string | undefined): number {
  const prefixes = Array.from(readings, (each) => quotedPrefix(text, each))
  const whole = prefixes.filter(({ isWhole }) => isWhole)
  const fitting = whole.length > 0 ? whole : prefixes.filter(({ characters }) => characters >= secretCharactersMin)
  const length = Math.max(0, ...fitting.map((each) => each.length))
  if (whole.length > 0 || fitting.length === 0) return length
  const rest = text.slice(length)
  if (quote === undefined) return length + (/^(?:\\.|[^\s\p{Cc}"'`&,;|)\]}])*/u.exec(rest)?.[0].length ?? 0)
  const inside = (quote + rest).slice(quote.length, quotedLength(quote + rest, quote))
  return length + inside.length - (inside.endsWith(quote) ? quote.length : 0)
}
