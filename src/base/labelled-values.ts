/**
 * Finds the secrets in a text by the names before them, as in `token=…`, or above them, as in `console.table`.
 *
 * The text may be JSON, what `console.log` prints, a header, a query, a command line or a sentence, and may be cut anywhere.
 * Where it is unclear how far a value goes, more is hidden. The time is linear: a search that does not consume what it reads
 * has a bound, or ends at a character that the next search must pass.
 */
import { withoutSequences } from './colours.ts'

/** The names whose values are hidden. */
export interface SecretNames {
  /** Whether a name ends in one of them. */
  has(name: string): boolean
  /** Whether a name is one of them, with nothing before it. */
  hasExactly(name: string): boolean
}

const colour = String.raw`(?:\x1b\[[\d;]*m)?`
const anyQuote = String.raw`\\{0,7}["']`
export const headerName: string = String.raw`(?:[A-Za-z]{1,32}-[A-Za-z-]{1,64}|[Aa]uthorization|[Cc]ookie)`
const separators = [
  String.raw`\]? => |=>(?=${anyQuote})`,
  String.raw`(?:\]|%5[Dd])?=|%3[Dd]|[ \t]+:?=(?!=)`,
  // The comma in `[["token","a"]]`.
  String.raw`,(?<=[[,]\s*\[\s*${anyQuote}[\p{L}\d_-]+${anyQuote},)(?=\s*${anyQuote}[^"']*(?:["']\s*\]|$))`,
  // The comma in `['Host', 'h', 'X-Api-Key', 'a']`, but not one before the next field of an object.
  String.raw`,(?<=${anyQuote}${headerName}${anyQuote},)(?=\s*${anyQuote}(?![^"']{0,256}["']\s*:))`,
  // `PASSWORD 'a'` in SQL.
  String.raw` (?<=\bPASSWORD )(?=')`,
  // What lies between the two texts of `{ name: 'token', value: 'a' }`.
  String.raw`,\s*(?:${anyQuote})?value(?:${anyQuote})?:`,
  String.raw`[ \t]*:(?!:|\/\/)`,
  // `<token>a</token>` and `--token a`.
  String.raw`>(?<=<[\w:-]{1,64}>)(?=[^<]*<\/)`,
  String.raw` (?<=(?<![\w-])--[\w-]{1,64} )(?![\s<-])`,
]
/** A name, its closing quote, and what separates it from its value. */
export const label: RegExp = new RegExp(
  String.raw`(?<![\p{L}\d_-])([\p{L}\d_-]{1,256})(\\*["'])?${colour}(${separators.join('|')})\s*${colour}`,
  'gu',
)
/** A private key, a JSON Web Token and a bearer token need no name. */
const secretShapes =
  /-----BEGIN [A-Z ]{0,32}PRIVATE KEY-----[^]*?(?:-----END [A-Z ]{0,32}KEY-----|$)|(?<![\w-])eyJ[\w-]{8,}\.eyJ[\w-]+\.[\w-]*|(?<=\bBearer )(?=[\w.~+/-]{0,64}\d)[\w.~+/-]{12,}=*/g
/** What is left of a value that was hidden, and then shortened. */
const cutMark = /^\\{0,7}["'`]?(\[[hiden]{0,6}\]?\\{0,7})?…/
const notSecret = /^(?:null|undefined|true|false)(?![^\s\p{Cc},;&)\]}"'\\])/u
const scheme = /^(?:Bearer|Basic|Token) /
/** A word as people write it. What a machine has made has digits or signs, mixes its cases, or is longer. */
const plainWord = /^\p{Lu}?\p{Ll}{1,15}(?:['’]\p{Ll}{1,2})?(?=[.,;:!?)]?(?:$|[\s"'\\]))/u
/** The words before a name that announce a reason, and not a value. */
const complaint =
  /(?:\b(?:invalid|expired|missing|unexpected|unknown|malformed|revoked|bad|wrong|incorrect|no|not|cannot|failed|unable|error)|n't)(?: (?!with |using )\p{L}{1,16}){0,5} $/iu
/** What `console.log` prints before the brackets of an instance. */
const classOfValue = /^(?:<ref \*\d{1,9}> )?(?:[A-Z][\w$]{0,64}(?:\(\d{1,9}\))? )?(?:\[[A-Z][\w :]{0,64}\] )?(?=[[{])/
/** How `console.log` continues a long text on its next line. */
const continuation = new RegExp(String.raw`^${colour} \+(?:\n|\\n) *${colour}(?=["'\x60])`)
const endOfText = String.raw`[\p{Cc}│]|(?<!\\)\\+(?:["']|[nrt]|u00)|"(?!\w)|'(?![^\s,\]})])`
const endOfLine = new RegExp(endOfText, 'u')
const endOfField = new RegExp(String.raw`${endOfText}|,? [\w-]{1,64}(?:: | ?=)| \}`, 'u')
const endOfWord = new RegExp(String.raw`${endOfText}|\s|&(?=[^\s&=]{1,64}=)|[,}](?!\w)|,(?=[\w-]{1,64}[:=])`, 'u')

export function withoutSecretValues(given: string, names: SecretNames, mark: string): string {
  const text = withoutSecretCells(given, names, mark).replace(secretShapes, mark)
  let shown = ''
  let from = 0
  for (const { 0: whole, 1: lastWord = '', 2: nameQuote, 3: separator = '', index } of text.matchAll(label)) {
    if (index < from) continue
    const name = wholeName(text, index, lastWord)
    if (!names.has(name)) continue
    const start = index + whole.length
    const rest = text.slice(start)
    // The quote in ["Your password:"] ends a text.
    if (nameQuote === undefined && /^"(,["\n]|[\]}\n]|$)/.test(rest)) continue
    if (cutMark.test(rest)) continue
    const quote = /^\\*["'`]/.exec(rest)?.[0]
    const nameStart = index + lastWord.length - name.length
    const before = text.slice(Math.max(0, nameStart - 96), nameStart)
    const isSpaced = nameQuote === undefined && /\s/.test(whole)
    const length =
      quote === undefined
        ? unquotedLength(rest, { name, before, separator: separator.trim(), isSpaced }, names)
        : continuedLength(rest, quote)
    if (length === 0) continue
    const around = quote ?? nameQuote ?? ''
    shown += text.slice(from, start) + around + mark + around
    from = start + length
  }
  return shown + text.slice(from)
}

/** A name may have two words, as "API key" has. */
function wholeName(text: string, index: number, lastWord: string): string {
  if (!/^(?:key|number|string|hash)$/i.test(lastWord)) return lastWord
  return (/\p{L}+ $/u.exec(text.slice(Math.max(0, index - 16), index))?.[0] ?? '') + lastWord
}

interface Label {
  readonly name: string
  /** The end of the text before the name. */
  readonly before: string
  /** Empty after a flag. */
  readonly separator: string
  /** The name has no quotes, and white space stands between it and the value. */
  readonly isSpaced: boolean
}

function unquotedLength(text: string, found: Label, names: SecretNames): number {
  const { name, separator, isSpaced } = found
  if (notSecret.test(text)) return 0
  if (separator === '>') return text.indexOf('<')
  const opening = classOfValue.exec(text)?.[0]
  if (opening !== undefined) {
    const length = bracketedLength(text, opening.length)
    return /^\w/.test(text.slice(length)) ? lengthUntil(endOfWord, text, length) : length
  }
  if (separator === ':' && isSpaced && isReason(text, found, names)) return 0
  // "reset-password:42" is the key of a run.
  if (separator === ':' && !isSpaced && /^\d{1,9}(?!\w)/.test(text) && name.includes('-')) return 0
  const isPlain = plainWord.test(text)
  if (separator === '') return isPlain && text.slice(0, 24).includes(' ') ? 0 : lengthUntil(endOfWord, text)
  const numbers = /^\d{1,19}(?: \d{1,19}){1,7}(?!\w)|^<[^<>\n]{1,256}>(?!\w)/.exec(text)?.[0]
  if (numbers !== undefined) return numbers.length
  const isHeader = separator === ':' && isSpaced && /(?:authorization|cookies?|string)$/i.test(name)
  if (isHeader) return lengthUntil(endOfLine, text)
  const schemeLength = scheme.exec(text)?.[0].length ?? 0
  const mayBePhrase = isPlain || (separator === ':' && isChosenByPerson(name) && !/^\d/.test(text))
  return lengthUntil(isSpaced && mayBePhrase && schemeLength === 0 ? endOfField : endOfWord, text, schemeLength)
}

/** In "Invalid token: it has expired" and in "resetPassword: timed out", the colon is followed by a reason. */
function isReason(text: string, { name, before }: Label, names: SecretNames): boolean {
  if (scheme.test(text)) return false
  const isComplaint = complaint.test(before)
  if (isComplaint && /^[^\p{L}\d\s](?!\S)/u.test(text)) return true
  const word = plainWord.exec(text)?.[0] ?? /^(?:[A-Z]{1,4}|\d{3})(?= \p{L})/u.exec(text)?.[0]
  if (word === undefined) return false
  const isSentence = /^[.,;:!?]? [^\s}│]/.test(text.slice(word.length))
  if (isComplaint) return isSentence || !isChosenByPerson(name)
  const isOfFunction = /^[a-z][A-Za-z\d-]*$|^(?:[A-Z][a-z]+){2,9}$/.test(name)
  return isSentence && isOfFunction && !names.hasExactly(name.replace(/^(x|set|proxy)-(auth-)?/i, ''))
}

/** Such a secret may be a plain word, or have spaces. */
function isChosenByPerson(name: string): boolean {
  return !/(?:token|jwt|key)$/i.test(name)
}

function lengthUntil(end: RegExp, text: string, from = 0): number {
  const length = text.slice(from).search(end)
  return text.slice(0, length < 0 ? undefined : from + length).trimEnd().length
}

/** @param quote - has backslashes if the text is JSON inside JSON. */
export function quotedLength(text: string, quote: string): number {
  let backslashes = 0
  for (let at = quote.length; at < text.length; at++) {
    if (text[at] === quote.at(-1) && backslashes % (2 * quote.length) === quote.length - 1) return at + 1
    backslashes = text[at] === '\\' ? backslashes + 1 : 0
  }
  return text.length
}

function continuedLength(text: string, quote: string): number {
  let length = quotedLength(text, quote)
  for (;;) {
    // SQL, YAML and CSV write a quote within a text twice.
    const gap = text[length] === quote ? '' : continuation.exec(text.slice(length))?.[0]
    if (gap === undefined) return length
    length += gap.length
    length += quotedLength(text.slice(length), text.charAt(length))
  }
}

function bracketedLength(text: string, from: number): number {
  let depth = 0
  for (let at = from; at < text.length; at++) {
    const quote = /^\\{0,7}["'`]/.exec(text.slice(at, at + 8))?.[0]
    if (quote !== undefined) at += quotedLength(text.slice(at), quote) - 1
    else if (text[at] === '\u001B') at++
    else if ('[{'.includes(text.charAt(at))) depth++
    else if (']}'.includes(text.charAt(at)) && --depth === 0) return at + 1
  }
  return text.length
}

/** A cell is hidden if its column or its row has a secret's name, or the cell before it is such a name. */
function withoutSecretCells(text: string, names: SecretNames, mark: string): string {
  if (!text.includes('│')) return text
  const isName = (cell = ''): boolean => {
    const name = withoutSequences(cell).trim()
    return /^['"]?[\p{L}\d _.-]{1,64}['"]?$/u.test(name) && names.has(name)
  }
  let columns: readonly boolean[] | undefined
  let hasSecretColumn = false
  const lines = text.split('\n').map((line) => {
    const cells = line.split('│')
    if (cells.length === 1) {
      if (!line.includes('├')) columns = undefined
      return line
    }
    if (columns === undefined) {
      columns = cells.map(isName)
      hasSecretColumn = columns.includes(true)
      return line
    }
    const secret = columns
    // A value with the character of the border has shifted the cells after it.
    const isShifted = cells.length !== secret.length && (hasSecretColumn || cells.some(isName))
    const isWholeRow = isShifted || isName(cells[1])
    const isHidden = (at: number): boolean =>
      at > 1 && (isWholeRow || secret[at] === true || (secret[at - 1] !== true && isName(cells[at - 1])))
    return cells
      .map((cell, at) =>
        cell.trim() !== '' && isHidden(at) ? ` ${mark} `.padEnd(withoutSequences(cell).length) : cell,
      )
      .join('│')
  })
  return lines.join('\n')
}
