/**
 * Computes the output of a schema once, and stores it with the value: for the arguments of runs and schedules, and for messages.
 *
 * A schema may read the time or generate an id, so a second check could refuse the value or give another output. The value
 * stays as it was given, since keys compare it and a later schema needs it. The output is its annotation (`codec/annotations.ts`).
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { equalBytes } from './bytes.ts'
import { annotated, annotationOf, withoutAnnotation } from './codec/annotations.ts'
import { decode, decodeCopy, encode, encodeOwn } from './codec/codec.ts'
import { checked, type Refusal, refused } from './schema-check.ts'
import { type Fingerprint, fingerprintOf } from './schema-fingerprint.ts'
import { attempt, messageOf } from './thrown.ts'

export interface KnownSchema {
  readonly schema: StandardSchemaV1
  readonly fingerprint: () => Fingerprint
}

/** The fingerprint of `parts` is taken at its first use, since reading a schema generates its defaults. */
export function knownSchema(schema: StandardSchemaV1, parts = [schema], userText?: string): KnownSchema {
  let fingerprint: Fingerprint | undefined
  return { schema, fingerprint: () => (fingerprint ??= fingerprintOf(parts, userText)) }
}

/** This is a stored format. The output is null if it equals the value. */
type Note = readonly [shape: number | null, whole: number | null, output: Uint8Array | null]

/**
 * Who asks for the output, which matters only if the schema has changed.
 * - `new`: nothing has used the stored output yet, so the later schema's replaces it.
 * - `repeat`: the reader may have seen the value before, so it keeps the defaults that it got then.
 * - `replay`: likewise, and a schema of the same shape is not asked at all.
 */
export type Use = 'new' | 'repeat' | 'replay'

export interface Output {
  readonly value: unknown
  /** False if a schema has just computed it. */
  readonly isStored: boolean
}

/**
 * It creates a promise only if it asks an asynchronous schema.
 * @throws CardumenError with the refusal's code; `frame-refused` if the bytes are damaged.
 */
export function outputOf(known: KnownSchema, bytes: Uint8Array, use: Use, refusal: Refusal): Output | Promise<Output> {
  const note = noteOf(bytes)
  if (note === undefined)
    return checked(known.schema, decodeCopy(bytes), refusal, (value) => ({ value, isStored: false }))
  const { shape, whole } = known.fingerprint()
  const stored = { value: decodeCopy(note[2] ?? bytes), isStored: true }
  const hasSameShape = shape !== null && shape === note[0]
  if ((whole !== null && whole === note[1]) || (hasSameShape && use === 'replay')) return stored
  // A check such as "is in the future" must not refuse what it has accepted.
  const onRefused = (error: unknown): Output => {
    if (!hasSameShape) throw error
    return stored
  }
  try {
    const output = checked(known.schema, decodeCopy(bytes), refusal, (value) => ({
      value: use === 'new' ? value : withEarlierDefaults(decode(bytes), stored.value, value),
      isStored: false,
    }))
    return output instanceof Promise ? output.catch(onRefused) : output
  } catch (error) {
    return onRefused(error)
  }
}

/** Checks a value that is about to be stored, and returns it with its output. @throws CardumenError with the refusal's code. */
export function accepted(known: KnownSchema, bytes: Uint8Array, refusal: Refusal): Uint8Array | Promise<Uint8Array> {
  return checked(known.schema, decodeCopy(bytes), refusal, (output) =>
    withOutput(bytes, output, known.fingerprint(), refusal),
  )
}

/** @throws CardumenError with the refusal's code, if the output cannot be stored. */
export function withOutput(
  bytes: Uint8Array,
  output: unknown,
  { shape, whole }: Fingerprint,
  refusal: Refusal,
): Uint8Array {
  let encoded: Uint8Array
  try {
    encoded = encode(output)
  } catch (cause) {
    throw refused(
      refusal,
      `the output of its schema cannot be stored (${messageOf(cause)}), so convert it where it is used`,
      cause,
    )
  }
  const isSame = equalBytes(encoded, withoutAnnotation(bytes))
  return annotated(bytes, encodeOwn([shape, whole, isSame ? null : encoded] satisfies Note))
}

/** The stored output, or the value itself if it has none. */
export function storedOutputOf(bytes: Uint8Array): unknown {
  return decodeCopy(noteOf(bytes)?.[2] ?? bytes)
}

/** Appends an item to a stored list and to its output. */
export function withItem(bytes: Uint8Array, item: unknown): Uint8Array {
  const appended = (list: Uint8Array): Uint8Array => encode([...(decode(list) as unknown[]), item])
  const note = noteOf(bytes)
  if (note === undefined) return appended(bytes)
  const [shape, whole, output] = note
  return annotated(appended(bytes), encodeOwn([shape, whole, output && appended(output)] satisfies Note))
}

function noteOf(bytes: Uint8Array): Note | undefined {
  const annotation = annotationOf(bytes)
  return annotation && (decode(annotation) as Note)
}

/** Wherever the given value has nothing, the earlier output wins over the later one. */
function withEarlierDefaults(given: unknown, earlier: unknown, later: unknown): unknown {
  if (given === undefined && !haveFields(earlier, later)) return earlier === undefined ? later : earlier
  if (!haveFields(earlier, later)) return later
  const fields = Object.entries(later as object).map(([name, value]): [string, unknown] => [
    name,
    withEarlierDefaults(ownField(given, name), ownField(earlier, name), value),
  ])
  return Array.isArray(later) ? fields.map(([, value]) => value) : Object.fromEntries(fields)
}

function haveFields(left: unknown, right: unknown): boolean {
  const [ours, theirs] = [left, right].map((value) => attempt(() => Object.getPrototypeOf(value) as unknown))
  return ours === theirs && (ours === Object.prototype || ours === Array.prototype)
}

function ownField(holder: unknown, name: string): unknown {
  return Object.getOwnPropertyDescriptor(Object(holder), name)?.value
}
