/**
 * Decides which texts can be names of rows, so that no two names look alike.
 *
 * Names are normalised to Unicode form C. Refused are invisible characters, characters that change the writing
 * direction, characters that look like parts of a path, and compatibility forms of plain characters. So are words that
 * mix scripts, and words entirely of Greek or Cyrillic letters that look like Latin ones. The rules follow Unicode's
 * technical reports 36 and 39 on security, without their table of look-alikes. Names are case-sensitive.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'

/** In UTF-16 units, as on Windows and macOS. A name of 255 bytes, the limit of Linux, never has more. */
export const nameLengthMax = 255
/** How a character of a file's name is written if it is not valid here. It counts as one unit. */
export const nameEscapes = /%\{([0-9A-F]{1,6})\}/g
/** The length of a name that consists of the longest escapes. */
export const escapedLengthMax = nameLengthMax * '%{10FFFF}'.length

/**
 * Returns the normalised name.
 * @throws CardumenError `name-invalid`, with the reason. The message does not repeat the text, which may be designed to
 * be misread.
 */
export function nameOf(given: string): string {
  if (isPlain(given)) return given
  const name = given.length <= escapedLengthMax ? given.normalize('NFC') : given
  const reason = reasonAgainst(name)
  if (reason === undefined) return name
  throw new CardumenError('name-invalid', `This name is not valid: ${reason}.`)
}

/** Whether the text is a valid name that is already normalised. */
export function isName(text: string): boolean {
  return isPlain(text) || reasonAgainst(text) === undefined
}

/** The most common kind of name, which needs no further check. */
function isPlain(name: string): boolean {
  return /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,254}$/.test(name)
}

function reasonAgainst(name: string): string | undefined {
  if (name === '') return 'it is empty'
  if (name.length > escapedLengthMax || name.replace(nameEscapes, '%').length > nameLengthMax)
    return `it has more than ${nameLengthMax} characters`
  if (name === '.' || name === '..') return '"." and ".." have a special meaning in paths'
  for (const [pattern, reason] of refusals) if (pattern.test(name)) return reason
  if (name.normalize('NFKC') !== name) return 'it contains compatibility forms of plain characters'
  return name
    .split(/[^\p{L}\p{M}]+/u)
    .map(reasonAgainstWord)
    .find(Boolean)
}

export const slashLookAlikes = /[\u2044\u2215\u2571\u27cb\u29f8\u29f6\u1735\u2cc6\u3033\u4e3f]/u
export const dashLookAlikes = /[\u02d7\u2010\u2012\u2013\u2043\u2212]/u

const refusals: readonly (readonly [RegExp, string])[] = [
  [/\//u, 'it contains "/"'],
  [slashLookAlikes, 'it contains a character that looks like "/"'],
  [dashLookAlikes, 'it contains a character that looks like "-"'],
  [/\p{Cc}/u, 'it contains a control character'],
  [/[\p{Surrogate}\p{Co}\p{Cn}]/u, 'it contains an unassigned or private-use character'],
  [/[\p{Cf}\p{Default_Ignorable_Code_Point}\p{Zl}\p{Zp}\u2800]/u, 'it contains an invisible character'],
  [/^\p{Z}|\p{Z}$/u, 'it begins or ends with a space'],
  [/[^\P{Zs} ]/u, 'it contains an unusual space character'],
  [/^\p{M}/u, 'it begins with a combining mark'],
  [/\p{M}{5}/u, 'it has too many combining marks on one letter'],
]

/** Scripts that may be mixed in one word, following Unicode's "highly restrictive" level. */
const mixedScripts = ['Latin Han Hiragana Katakana', 'Latin Han Bopomofo', 'Latin Han Hangul']
const singleScripts = [
  'Arabic Armenian Bengali Cherokee Cyrillic Devanagari Ethiopic Georgian Greek Gujarati Gurmukhi Hebrew Kannada Khmer',
  'Lao Malayalam Mongolian Myanmar Oriya Sinhala Syriac Tamil Telugu Thaana Thai Tibetan',
].flatMap((line) => line.split(' '))
/** Made at first use, because that takes about 10 ms. */
let writingSystems: readonly RegExp[] | undefined

function makeWritingSystems(): readonly RegExp[] {
  return [
    ...mixedScripts.map((scripts) => scripts.replace(/(\w+) ?/g, '\\p{Script=$1}')),
    ...singleScripts.map((script) => `\\p{scx=${script}}`),
  ].map((letters) => new RegExp(`^[${letters}\\p{scx=Common}\\p{scx=Inherited}]*$`, 'u'))
}

/** Letters that look like Latin ones in most typefaces, and below them those Latin letters. */
export const lookAlikes = {
  others: 'аеорсухіјѕһԁԛԝɡѵьАВЕКМНОРСТУХІЈЅԌԚԜΑΒΕΖΗΙΚΜΝΟΡΤΥΧονυικρϲϳαγ',
  latins: 'aeopcyxijshdqwgvbABEKMHOPCTYXIJSGQWABEZHIKMNOPTYXovuikpcjay',
}
const onlyLookAlikes = new RegExp(`^[${lookAlikes.others}]+$`, 'u')

/** Whether all letters of the word are of other scripts and look like Latin ones. */
export function looksLatin(word: string): boolean {
  return onlyLookAlikes.test(word.normalize('NFD').replace(/\p{M}/gu, ''))
}

function reasonAgainstWord(word: string): string | undefined {
  if (/^[A-Za-z]*$/.test(word)) return undefined
  if (looksLatin(word)) return 'one of its words consists of letters that look like Latin ones'
  writingSystems ??= makeWritingSystems()
  const isOneScript = writingSystems.some((system) => system.test(word))
  return isOneScript ? undefined : 'one of its words mixes scripts, or uses an unsupported one'
}
