/**
 * Tells whether a stored output was computed by the same schema, also in another process or a later release.
 *
 * Standard Schema has no way to compare schemas, so this reads those of the libraries that keep theirs as plain data.
 * A schema that is wrongly taken for another only checks the value again.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { toUtf8 } from './text.ts'
import { crc32 } from './crc32.ts'
import { attempt } from './thrown.ts'

/** A part that is null equals nothing. */
export interface Fingerprint {
  /** Covers the fields, their types and their checks, but not the text of any function, which a bundler may change. */
  readonly shape: number | null
  /** Also covers the defaults, and the text of transforms and refinements. */
  readonly whole: number | null
}

interface Description {
  readonly shape: string
  readonly functions: readonly string[]
  readonly defaults: readonly string[]
}

const plainVendors: ReadonlySet<string> = new Set(['valibot', 'yup'])
const dateOrTimestamp = /\d{4}-\d\d-\d\d|\d{10}/

/** @param userText - the code that uses the outputs. It stands for the shape of schemas that cannot be read. */
export function fingerprintOf(schemas: readonly StandardSchemaV1[], userText?: string): Fingerprint {
  const [first, second] = (schemas.every(isReadable) && attempt(() => [describe(schemas), describe(schemas)])) || []
  if (first === undefined) return { shape: userText === undefined ? null : hashOf(userText), whole: null }
  // zod generates a default at each reading. An id differs between two readings, but the time may not.
  const fixed = first.defaults.map((text, index) =>
    text === second?.defaults[index] && !dateOrTimestamp.test(text) ? text : '',
  )
  return { shape: hashOf(first.shape), whole: hashOf([first.shape, ...first.functions, ...fixed].join('\n')) }
}

function isReadable(schema: StandardSchemaV1): boolean {
  return '_zod' in schema || plainVendors.has(schema['~standard'].vendor)
}

function describe(schemas: readonly StandardSchemaV1[]): Description {
  const functions: string[] = []
  const defaults: string[] = []
  const enclosing: object[] = []
  function replacer(this: object, name: string, found: unknown): unknown {
    const value = (found as { readonly _zod?: { readonly def: object } } | null | undefined)?._zod?.def ?? found
    if (value === found && (name === 'default' || name === 'defaultValue') && typeof value !== 'function') {
      defaults.push(String(attempt(() => JSON.stringify(value))))
      return 'default'
    }
    if (typeof value === 'function') {
      functions.push(String(value))
      // Yup keeps the limit of a check in a field of its function.
      return `function ${JSON.stringify(Object.values(value))}`
    }
    if (typeof value === 'bigint' || value instanceof RegExp) return String(value)
    if (value instanceof Set) return [...value].map(String)
    if (typeof value !== 'object' || value === null) return value
    // A schema of a tree contains itself.
    enclosing.length = enclosing.lastIndexOf(this) + 1
    if (enclosing.includes(value)) return 'recursion'
    enclosing.push(value)
    return value
  }
  return { shape: JSON.stringify(schemas, replacer), functions, defaults }
}

function hashOf(text: string): number {
  return crc32(toUtf8(text))
}
