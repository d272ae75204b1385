/**
 * Maps the names of files to names of rows and back.
 *
 * The directory refuses names that look like others, and normalises the rest; file systems do neither. So a character
 * that the directory would refuse or change is written as its code point, such as `%{202F}`, and every name comes back
 * exactly as it was given.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import {
  isName,
  looksLatin,
  nameEscapes,
  nameLengthMax,
  pathComponentsMax,
} from '../../core/naming/directory/interface.ts'

const words = /[\p{L}\p{M}]+|[^]/gu

/** @throws CardumenError `name-invalid`. */
export function rowNameOf(name: string): string {
  if (!name.includes('%{') && isName(name)) return name
  const reason = reasonAgainst(name)
  if (reason !== undefined) throw invalidName(reason)
  const rowName = name
    .replace(nameEscapes, (text) => escapeOf('%') + text.slice(1))
    .replace(words, escapeWord)
    .replace(/^ | $/g, escapeOf)
  // Characters that are valid on their own can still combine with a neighbour.
  return isName(rowName) ? rowName : rowName.replace(/[^ -~]/gu, escapeOf)
}

/** A row that `rowNameOf` cannot have named keeps its name, so that an escape never yields `/` or `..`. */
export function fileNameOf(rowName: string): string {
  if (!rowName.includes('%{')) return rowName
  const name = unescaped(rowName)
  return name !== undefined && rowNameOf(name) === rowName ? name : rowName
}

/** Replaces all escapes with their characters. Undefined if the result is not a valid file name. */
export function unescaped(text: string): string | undefined {
  const name = text.replace(nameEscapes, (_, hex: string) => {
    const codePoint = Number.parseInt(hex, 16)
    return codePoint > 0x10ffff ? '\0' : String.fromCodePoint(codePoint)
  })
  return reasonAgainst(name) === undefined ? name : undefined
}

/** The same text with composed accents, as keyboards type it, and with decomposed ones, as a Mac stores it. */
export function otherFormsOf(name: string): string[] {
  const forms = new Set([name.normalize('NFC'), name.normalize('NFD')])
  return [...forms].filter((form) => form !== name && reasonAgainst(form) === undefined)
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
  return name.length > nameLengthMax ? `it has more than ${nameLengthMax} characters` : undefined
}

/** An escape ends a word, so the rest is judged as a word of its own. */
function escapeWord(word: string): string {
  if (/^[ -~]+$/.test(word) || isName(word)) return word
  const characters = Array.from(word)
  let length = 0
  for (let end = 1; end < characters.length; end++) {
    const start = characters.slice(0, end).join('')
    // Of the reasons against a start, only this one can go away with further letters.
    if (looksLatin(start)) continue
    if (!isName(start)) break
    length = end
  }
  const [next = '', ...rest] = characters.slice(length)
  return characters.slice(0, length).join('') + escapeOf(next) + (rest.length > 0 ? escapeWord(rest.join('')) : '')
}

export function escapeOf(character: string): string {
  return `%{${character.codePointAt(0)?.toString(16).toUpperCase()}}`
}

function invalidName(reason: string): CardumenError {
  return new CardumenError('name-invalid', `This file name is not valid: ${reason}.`)
}

/**
 * Finds a path whose accents are stored in another Unicode form than the one that was typed.
 *
 * A folder can hold both forms of a name, as on Linux. So a name that exists always means itself.
 *
 * Names that exist in no form stay as they are. A path without accents costs no call.
 */
export async function storedPathOf(root: Directory, path: string): Promise<string> {
  const stored: string[] = []
  for (const name of fileNamesIn(path)) {
    const others = otherFormsOf(name)
    let meant = name
    for (const form of others.length === 0 ? [] : [name, ...others]) {
      if (!(await exists(root, `/${[...stored, form].join('/')}`))) continue
      meant = form
      break
    }
    stored.push(meant)
  }
  return `/${stored.join('/')}`
}

export async function exists(root: Directory, path: string): Promise<boolean> {
  try {
    await root.lookup(rowPathOf(path))
    return true
  } catch (error) {
    if (isCardumenError(error, 'name-unknown') || isCardumenError(error, 'not-a-directory')) return false
    throw error
  }
}
