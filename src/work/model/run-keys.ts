/**
 * Turns the text that a program gives as `key` into the key under which the run is stored. The key identifies the run,
 * and makes a repeated start find the first one. Keys are stored, so these forms must never change.
 *
 * Most texts are their own key. The others would not fit into the engine, or could be taken for something else: a run
 * `a/@2` would have the step keys of the second generation of `a`, and the key of a segment ends with "/". Such a text
 * gets a derived key: its beginning, "/@0", and its hash in digits. No plain key, child or generation has that ending.
 *
 * A derived key is its own key too, so that whatever a handle or a list shows finds the run.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'

const plainCharactersMax = 255
const shownCharactersMax = 100
const reserved = /\p{Cc}|^\/|\/(@(?!0\d{49}$)\d+)?$/u

/** @throws CardumenError `name-invalid`. */
export function keyOfText(text: string): string {
  if (fits('The key of the run', text) && !reserved.test(text)) return text
  // The keys of its steps begin like this one, and must be plain.
  const shown = text.slice(0, shownCharactersMax).replace(/\p{Cc}|^\//gu, '_')
  return `${shown.toWellFormed()}/@0${hashOf(text)}`
}

/** The key of a debounce or throttle. A derived one is longer than any plain one. @throws CardumenError `name-invalid`. */
export function triggerKeyOfText(what: string, text: string): string {
  return fits(what, text) ? text : hashOf(text).padStart(plainCharactersMax + 1, '0')
}

function fits(what: string, text: unknown): boolean {
  if (typeof text === 'string' && text !== '') return text.length <= plainCharactersMax && text.isWellFormed()
  const flaw = text === '' ? 'is empty' : `has the type ${typeof text}`
  throw new CardumenError('name-invalid', `${what} ${flaw}; it must be a text of at least one character.`)
}

/** 160 bits as 49 digits. JSON keeps lone surrogates apart, which UTF-8 would not. */
function hashOf(text: string): string {
  const hash = sha256(toUtf8(JSON.stringify(text))).subarray(0, 20)
  return String(BigInt(`0x${hash.toHex()}`)).padStart(49, '0')
}
