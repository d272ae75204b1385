/**
 * JSON that keeps all digits of whole numbers: a number that would lose digits becomes a bigint, and is written back
 * unchanged.
 *
 * 64-bit identifiers are common in data from other languages. Plain `JSON.parse` rounds them, so two different ones can
 * become equal. Numbers with a fraction or an exponent are doubles, as usual.
 */
import { CardumenError } from './cardumen-error.ts'
import { excerptOf } from './excerpt.ts'

/** The codec takes every number of this many decimal digits, with either sign. */
const wholeDigitsMax = 19_727

/** Shorter numbers are always exact. Most texts contain no long ones, and are parsed without checking each value. */
const mayBeRounded = /\d{16}|[eE]\+?\d{3}/

type Reviver = (key: string, value: unknown, context: { readonly source?: string }) => unknown
/** TypeScript's library does not declare the third argument yet. */
const parse = JSON.parse as (text: string, reviver?: Reviver) => unknown
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown }

/** @throws SyntaxError; CardumenError `too-large`. */
export function parseExactJson(text: string): unknown {
  if (!mayBeRounded.test(text)) return parse(text)
  return parse(text, (_key, value, { source = '' }) => (typeof value === 'number' ? exactNumber(value, source) : value))
}

export function exactJsonOf(value: unknown): string {
  return JSON.stringify(value, (_key, each: unknown) => (typeof each === 'bigint' ? rawJSON(String(each)) : each))
}

/** Checks the length first, since converting takes more than linear time. @throws CardumenError `too-large` */
export function bigintOf(digits: string): bigint {
  const count = digits.length - (digits.startsWith('-') ? 1 : 0)
  if (count <= wholeDigitsMax) return BigInt(digits)
  throw new CardumenError('too-large', `A whole number has ${count} digits; the limit is ${wholeDigitsMax}.`)
}

/** Returns a number if that keeps all digits, as with numbers that JavaScript itself wrote; otherwise a bigint. */
function exactNumber(value: number, source: string): number | bigint {
  if (Number.isSafeInteger(value) || String(value) === source) return value
  if (/^-?\d+$/.test(source)) return bigintOf(source)
  if (!Number.isFinite(value)) throw new SyntaxError(`The number ${excerptOf(source)} is too large`)
  return value
}
