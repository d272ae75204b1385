/**
 * The rows of tuple spaces, and the search in their index.
 *
 *     tuple/<id>/index/<term>/<name>   nothing; one row for each field that a pattern can ask for, and one for "any"
 *     tuple/<id>/taken/<name>          who has the tuple since when, under that member's lease
 *     tuple/<id>/value/<name>          the tuple and its terms
 *     tuple/<id>/tried/<name>          how often it was taken; written with the claim, so that a worker's death counts
 *     tuple/<id>/failed/<name>         a tuple that was set aside; it has no other row
 *     tuple/<id>/destroyed             nothing; written and deleted at once, to end the waits of a destroyed space
 *     tuple-receipt/<name>             nothing, under the writer's lease; tells it that a write in doubt was committed
 *
 * A term is a hash of a field's name and value. The name of a tuple begins with the time, so each index lists old tuples
 * first. A taken tuple keeps its other rows: when the lease ends, it is back without a write.
 */
import { backoffMs } from '../../base/backoff.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Engine, Operation, WatchBatch } from '../../platform/engine.ts'
import { encodeRow } from '../../core/store/row-formats.ts'

export const spacesPrefix = 'tuple/'
/** With `resultsMax`, this keeps `done` within one transaction. */
const fieldsMax = 16
export const tupleBytesMax = 65_536
const namesPerPage = 32
const termBytes = 16
const backoffMsMin = 100
const backoffMsMax = 60_000
export const anyTerm = 'any'
const nothing = new Uint8Array(0)

export interface TupleRow {
  readonly tuple: object
  readonly terms: readonly string[]
}

export interface TakenRow {
  readonly path: string
  readonly member: string
  readonly atMs: number
  /** Makes the row differ from every other claim. */
  readonly claim: string
}

export interface TriedRow {
  readonly takes: number
  /** The takes that have failed since it was last borrowed and returned. */
  readonly attempts: number
  /** When it was last taken or returned. */
  readonly atMs: number
  /** What becomes of the tuple once it is not held. */
  readonly next: 'return' | 'back-off' | 'set-aside'
  /** The blocks of `await using` in a row that have ended without `done`, `release` or `fail`. */
  readonly dropped?: Dropped | undefined
}

export interface Dropped {
  /** The path of the space. */
  readonly path: string
  readonly count: number
}

/** A tuple is reported when it has been dropped this many times in a row. */
export const dropsMax = 100

export interface FailedRow {
  readonly path: string
  readonly tuple: object
  readonly attempts: number
  readonly failedAtMs: number
  readonly reason: string
}

/** The first failure has no backoff. A clock that is behind by more than the backoff was set back, and ends the wait. */
export function backoffLeftMs({ attempts, atMs, next }: TriedRow, nowMs: number): number {
  const delayMs = next === 'back-off' && attempts > 1 ? backoffMs(attempts - 1, backoffMsMin, backoffMsMax) : 0
  return Math.abs(nowMs - atMs) < delayMs ? atMs + delayMs - nowMs : 0
}

export function prefixOf(id: string, part: 'index/' | 'taken/' | 'value/' | 'tried/' | 'failed/' | '' = ''): string {
  return `${spacesPrefix}${id}/${part}`
}

export function destroyedKeyOf(id: string): string {
  return `${prefixOf(id)}destroyed`
}

export function indexOf(id: string, term: string): string {
  return `${prefixOf(id, 'index/')}${term}/`
}

function isField(value: unknown): boolean {
  return value === null || ['string', 'number', 'bigint', 'boolean'].includes(typeof value)
}

function termsOf(crypto: Crypto, fields: object): string[] {
  const terms = Object.entries(fields).filter(([, value]) => isField(value))
  if (terms.length > fieldsMax)
    throw new CardumenError('too-large', `There are ${terms.length} fields to match by; the limit is ${fieldsMax}.`, {
      hint: 'Move those that no pattern asks for into a nested object.',
    })
  return terms.map(([field, value]) =>
    crypto
      .sha256(toUtf8(JSON.stringify([field, typeof value, String(value)])))
      .subarray(0, termBytes)
      .toHex(),
  )
}

/** @throws CardumenError `option-invalid`, `too-large`. */
export function termsOfPattern(crypto: Crypto, pattern: unknown): readonly string[] {
  if (!hasFields(pattern)) throw invalidOption('The pattern', pattern, 'a plain object or an array')
  for (const [field, value] of Object.entries(pattern))
    if (value !== undefined && !isField(value))
      throw invalidOption(
        `The type of "${field}" in the pattern`,
        typeof value,
        'string, number, bigint, boolean or null',
      )
  const terms = termsOf(crypto, pattern)
  return terms.length === 0 ? [anyTerm] : terms
}

function hasFields(value: unknown): value is object {
  return Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]'
}

/** @throws CardumenError `input-refused`, `too-large`, `cannot-travel`. */
export function additionOf(crypto: Crypto, id: string, name: string, tuple: unknown): Operation[] {
  if (!hasFields(tuple)) throw new CardumenError('input-refused', 'A tuple must be a plain object or an array.')
  const terms = [anyTerm, ...termsOf(crypto, tuple)]
  const value = encodeRow({ tuple, terms } satisfies TupleRow)
  if (value.length > tupleBytesMax)
    throw new CardumenError('too-large', `The tuple has ${value.length} bytes; the limit is ${tupleBytesMax}.`)
  return [
    { kind: 'put', key: prefixOf(id, 'value/') + name, value },
    ...terms.map((term): Operation => ({ kind: 'put', key: indexOf(id, term) + name, value: nothing })),
  ]
}

export function removalOf(id: string, name: string, terms: readonly string[]): Operation[] {
  const prefixes = [
    prefixOf(id, 'value/'),
    prefixOf(id, 'taken/'),
    prefixOf(id, 'tried/'),
    ...terms.map((term) => indexOf(id, term)),
  ]
  return prefixes.map((prefix) => ({ kind: 'delete', key: prefix + name }))
}

/**
 * Yields the names of the tuples that have all the terms, in pages, oldest first. All indexes are read from the same name
 * on, and each step skips to where the sparsest continues. So the rarest term bounds the number of steps.
 */
export async function* namesWith(engine: Engine, id: string, terms: readonly string[]): AsyncGenerator<string[]> {
  for (let after = ''; ;) {
    const pages = await Promise.all(
      terms.map(async (term) => {
        const prefix = indexOf(id, term)
        const { entries, more } = await engine.list(prefix, { after: prefix + after, entriesMax: namesPerPage })
        return { names: entries.map(({ key }) => key.slice(prefix.length)), more }
      }),
    )
    const common = pages.map(({ names }) => names).reduce((left, right) => left.filter((name) => right.includes(name)))
    if (common.length > 0) yield common
    const [decided = ''] = pages.map(({ names }) => names.at(-1) ?? '').sort()
    after = decided
    for (const { names, more } of pages) {
      const next = names.find((name) => name > decided)
      if (next === undefined && !more) return
      // A listing begins after a key, and a name without its last character comes just before that name.
      if (next !== undefined && next.slice(0, -1) > after) after = next.slice(0, -1)
    }
  }
}

/** Whether the changes have added a tuple that may have the terms, or have returned any tuple. */
export function mayBringMatch({ changes }: WatchBatch, id: string, terms: readonly string[]): boolean {
  const namesIn = (kind: 'put' | 'delete', prefix: string): string[] =>
    changes.flatMap((each) => (each.kind === kind && each.key.startsWith(prefix) ? each.key.slice(prefix.length) : []))
  if (terms.every((term) => namesIn('put', indexOf(id, term)).length > 0)) return true
  const removed = namesIn('delete', prefixOf(id, 'value/'))
  return namesIn('delete', prefixOf(id, 'taken/')).some((name) => !removed.includes(name))
}
