/**
 * Run-time checks of options and arguments, for programs without type checking. Each throws `option-invalid`.
 */
import { CardumenError } from '../../base/cardumen-error.ts'

/** `expected` completes the sentence "it must be …". */
export function invalidOption(what: string, value: unknown, expected: string): CardumenError {
  return new CardumenError('option-invalid', `${what} is ${String(value)}; it must be ${expected}.`)
}

export function assertCount(what: string, value: unknown, from: number, to: number): asserts value is number {
  if (Number.isInteger(value) && Number(value) >= from && Number(value) <= to) return
  throw invalidOption(what, value, `a whole number from ${from} to ${to}`)
}

export function assertName(name: unknown): void {
  if (name !== undefined && typeof name !== 'string') throw invalidOption('The name', name, 'a string')
}

export function assertFlag(what: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'boolean') throw invalidOption(what, value, 'true or false')
}

export function assertOneOf(what: string, value: unknown, allowed: readonly unknown[]): void {
  if (!allowed.includes(value)) throw invalidOption(what, value, `one of ${allowed.join(', ')}`)
}

/** Also throws `too-large`. */
export function assertBytes(what: string, value: unknown, bytesMax = Infinity): asserts value is Uint8Array {
  if (!(value instanceof Uint8Array)) throw new CardumenError('option-invalid', `${what} must be a Uint8Array.`)
  if (value.length > bytesMax)
    throw new CardumenError('too-large', `${what} has ${value.length} bytes; the limit is ${bytesMax}.`)
}
