/**
 * fast-check with a fixed seed, so that every run of the tests checks the same inputs. `PROPERTY_SEED=7 npm test` draws others.
 */
import process from 'node:process'
import * as fc from 'fast-check'

fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: Number(process.env['PROPERTY_SEED'] ?? 1) })

export { fc }

const surrogates = { first: 0xd800, count: 0x800 }

/** Any code point except a surrogate. This equals fast-check's unit `binary`, which costs each process a second for a table of them all. */
export const anyCharacter = fc.integer({ min: 0, max: 0x10ffff - surrogates.count }).map(characterAt, indexOf)

function characterAt(index: number): string {
  return String.fromCodePoint(index < surrogates.first ? index : index + surrogates.count)
}

/** With this inverse, fast-check also tries its dangerous strings, such as `__proto__`. */
function indexOf(character: unknown): number {
  const codePoint = String(character).codePointAt(0) ?? 0
  const index = codePoint < surrogates.first ? codePoint : codePoint - surrogates.count
  if (characterAt(index) !== character) throw new Error('This is not one character.')
  return index
}
