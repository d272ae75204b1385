/**
 * Maps the names of files to names of rows and back.
 *
 * The directory refuses names that look like others, and normalises the rest; file systems do neither. So a character
 * that the directory would refuse or change is written as its code point, such as `%{202F}`, and every name comes back
 * exactly as it was given.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import { isName, nameBytesMax, pathComponentsMax } from '../directory/interface.ts'

const escaped = /%\{([0-9A-F]{1,6})\}/g
const words = /[\p{L}\p{M}]+|[^]/gu

/** @throws CardumenError `name-invalid`. */
export function rowNameOf(name: string): string {
  if (!name.includes('%{') && isName(name)) return name
  const reason = reasonAgainst(name)
  if (reason !== undefined) throw invalidName(reason)
  const rowName = name
    .replace(escaped, (text) => escapeOf('%') + text.slice(1))
    .replace(words, escapeWord)
    .replace(/^ | $/g, escapeOf)
  if (isName(rowName)) return rowName
  // Characters that are valid on their own can still combine with a neighbour.
  const plain = rowName.replace(/[^ -~]/gu, escapeOf)
  if (isName(plain)) return plain
  throw invalidName(`it has more than ${nameBytesMax} bytes once its unusual characters are escaped`)
}

/** A row that `rowNameOf` cannot have named keeps its name, so that an escape never yields `/` or `..`. */
export function fileNameOf(rowName: string): string {
  if (!rowName.includes('%{')) return rowName
  try {
    const name = rowName.replace(escaped, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
    return rowNameOf(name) === rowName ? name : rowName
  } catch {
    return rowName
  }
}

/** The file names in a path; none for the root. @throws CardumenError `name-invalid`, `too-large`. */
export function fileNamesIn(path: string): string[] {
  if (typeof path !== 'string') throw new CardumenError('name-invalid', `A path is a text, not ${typeof path}.`)
  const names = path === '' || path === '/' ? [] : path.replace(/^\/|\/$/g, '').split('/')
  if (names.length <= pathComponentsMax) return names
  throw new CardumenError('too-large', `A path can have at most ${pathComponentsMax} names.`)
}

/** The path of a file as the directory spells it. @throws CardumenError `name-invalid`, `too-large`. */
export function rowPathOf(path: string): string {
  return `/${fileNamesIn(path).map(rowNameOf).join('/')}`
}

function reasonAgainst(name: string): string | undefined {
  if (name === '') return 'it is empty'
  if (name === '.' || name === '..') return '"." and ".." have a special meaning in paths'
  if (name.includes('/')) return 'it contains "/"'
  if (name.includes('\0')) return 'it contains NUL'
  if (/\p{Surrogate}/u.test(name)) return 'it is not valid Unicode'
  return toUtf8(name).length > nameBytesMax ? `it has more than ${nameBytesMax} bytes` : undefined
}

/** An escape ends a word, so the rest is judged as a word of its own. */
function escapeWord(word: string): string {
  if (/^[ -~]+$/.test(word) || isName(word)) return word
  const characters = Array.from(word)
  let length = characters.length - 1
  while (length > 0 && !isName(characters.slice(0, length).join(''))) length--
  const [next = '', ...rest] = characters.slice(length)
  return characters.slice(0, length).join('') + escapeOf(next) + (rest.length > 0 ? escapeWord(rest.join('')) : '')
}

function escapeOf(character: string): string {
  return `%{${character.codePointAt(0)?.toString(16).toUpperCase()}}`
}

function invalidName(reason: string): CardumenError {
  return new CardumenError('name-invalid', `This file name is not valid: ${reason}.`)
}
