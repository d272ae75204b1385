/**
 * Serialises values to bytes and back. A job's arguments, the results of its steps and its own result all pass through
 * here before they are stored or sent to another process.
 *
 * There are two encodings, called *forms*:
 * - The *plain* form is ordinary MessagePack, written by the library msgpackr. It covers JSON values, undefined, Date,
 *   bytes and 64-bit bigints.
 * - The *tagged* form (`tagged.ts`) begins with 0xc1, a byte that MessagePack never uses. It is for a value that
 *   contains a Map, Set, Error, URL, RegExp, a value of Temporal, an array with fields, another typed array, a large
 *   bigint or an instance of a registered class. It also covers what msgpackr writes wrongly: an object with over
 *   65,535 fields, and long text with a lone surrogate.
 *
 * We do not use msgpackr's own extensions. Their registry is global, so ours would change how a user's program reads
 * its own data.
 *
 * Encoding refuses a value that cannot be sent, and names the path of the offending part. Decoding is strict and uses
 * our own reader (`msgpack-reader.ts`), so a peer cannot produce any type that is not listed here. `-0` arrives as 0.
 * Both forms distinguish a Buffer from other bytes (`buffer-marks.ts`), and either may have metadata in front of it
 * (`annotations.ts`).
 */
import { Packr } from '#msgpackr'
import { withoutAnnotation } from './annotations.ts'
import { asBuffer, buffersIn, largeSizeMin, markBuffers, markBytesMax, nextToken, taggedForm } from './buffer-marks.ts'
import { plainView } from '../bytes.ts'
import { CardumenError, isCardumenError } from '../cardumen-error.ts'
import { messageBytesMax } from '../frames/cells.ts'
import { attempt, messageOf } from '../thrown.ts'
import { readMessagePack } from './msgpack-reader.ts'
import { writeSmallValue } from './msgpack-writer.ts'
import { packError, tagged, taggedDepthMax, untagged } from './tagged.ts'
import { type Culprit, depthMax, findCulprit, kindOf, met } from './sendable.ts'

export { registerClass, type RegisteredClass } from './registered-classes.ts'

const packr = new Packr({ useRecords: false, mapsAsObjects: true, useToJSON: false, moreTypes: false })
const reuseBuffer = 512
/**
 * The most that msgpackr can write. Cardumen's own data needs this higher limit, because the log of a run's steps that
 * is passed to a thread may be larger than any message between processes.
 */
const ownBytesMax = 2 ** 31
/** The Buffer that msgpackr wrote to last. Asking a Buffer for its memory takes as long as packing a small value. */
let target: { readonly buffer: Uint8Array; readonly memory: ArrayBufferLike; readonly offset: number } | undefined

/**
 * The caller owns the returned bytes; they are not written to again.
 * @throws CardumenError `cannot-travel`, with the path of the culprit, such as `$.items[3].callback`; `too-large`.
 */
export function encode(value: unknown): Uint8Array {
  return encodeWithin(value, messageBytesMax) ?? refuseSize(messageBytesMax)
}

/** A faster `encode` for Cardumen's own rows and messages, in which the user's values are already encoded as bytes. */
export function encodeOwn(value: unknown, bytesMax: number = ownBytesMax): Uint8Array {
  return encodeValue(value, true, bytesMax) ?? refuseSize(bytesMax)
}

/**
 * Like `encode`, but undefined for a value over the limit. The limit also bounds the work.
 * @throws CardumenError `cannot-travel`.
 */
export function encodeWithin(value: unknown, bytesMax: number): Uint8Array | undefined {
  const bytes = encodeValue(value, false, bytesMax)
  return bytes !== undefined && bytes.length <= bytesMax ? bytes : undefined
}

/**
 * Whether a value is certain to exceed the limit. Ask this before passing the value to code that would traverse it
 * without any limit, such as a schema's validator.
 */
export function isTooLarge(value: unknown, bytesMax: number): boolean {
  return attempt(() => kindOf(value, bytesMax, packError)) === 'too-large'
}

export function refuseSize(bytesMax: number): never {
  throw new CardumenError('too-large', `$ is over the limit of ${bytesMax} bytes.`, {
    hint: 'Keep the data in a file or an object store, and pass its name.',
  })
}

function encodeValue(value: unknown, isOwn: boolean, bytesMax: number): Uint8Array | undefined {
  try {
    const small = writeSmallValue(value, isOwn)
    if (small !== undefined) return small
    const { buffers: buffersBefore, bareInstances: instancesBefore } = met
    const kind = kindOf(value, bytesMax, packError)
    if (kind === 'too-large') return undefined
    if (kind === 'refused') throw refusalOf(findCulprit(value, '$'))
    let form = kind === 'plain' ? value : tagged(value)
    // msgpackr gets a plain copy, since the program may have registered an extension for the class of an instance.
    if (kind === 'plain' && met.bareInstances !== instancesBefore) form = untagged(tagged(value))
    if (met.buffers !== buffersBefore) return packedWithBuffers(form, kind === 'tagged')
    return kind === 'plain' ? packed(form) : afterMark(packed(form))
  } catch (cause) {
    if (isCardumenError(cause)) throw cause
    throw new CardumenError('cannot-travel', `The value could not be read: ${messageOf(cause)}`, { cause })
  }
}

function refusalOf(culprit: Culprit | undefined): CardumenError {
  const { path, reason } = culprit ?? { path: '$', reason: 'it changed' }
  return new CardumenError('cannot-travel', `${path} cannot travel: ${reason}.`)
}

/**
 * Byte arrays in the result may be views of `bytes`.
 * @throws CardumenError `frame-refused` when the bytes are not what `encode` gives.
 */
export function decode(bytes: Uint8Array): unknown {
  return read(bytes, false)
}

/** Like `decode`, but the result shares no memory with `bytes`, so its owner may change it. */
export function decodeCopy(bytes: Uint8Array): unknown {
  return read(bytes, true)
}

function read(bytes: Uint8Array, copiesBytes: boolean): unknown {
  const source = withoutAnnotation(bytes.constructor === Uint8Array ? bytes : plainView(bytes))
  try {
    if (source[0] !== taggedForm) return readMessagePack(source, 0, depthMax, copiesBytes)
    const form = readMessagePack(source, 1, taggedDepthMax, copiesBytes)
    return form instanceof Uint8Array ? asBuffer(form) : untagged(form)
  } catch (cause) {
    throw new CardumenError('frame-refused', 'The bytes are not a valid encoded value.', { cause })
  }
}

/** msgpackr returns Node Buffers, whose `slice` does not copy; this returns a plain array over the same memory. */
function packed(value: unknown): Uint8Array {
  const buffer = packr.pack(value, reuseBuffer)
  if (buffer !== target?.buffer) target = { buffer, memory: buffer.buffer, offset: buffer.byteOffset }
  return new Uint8Array(target.memory, target.offset + buffer.start, buffer.end - buffer.start)
}

/**
 * Encodes a value that contains Buffers. Marking each Buffer makes the encoding a few bytes longer. So the value is
 * packed after some padding and grows into that, which saves a copy of large byte arrays.
 */
function packedWithBuffers(form: unknown, isTagged: boolean): Uint8Array {
  const areBuffers = buffersIn(form)
  const filler = ' '.repeat(areBuffers.length * markBytesMax)
  const bytes = packed([filler, form])
  let start = markBuffers(bytes, nextToken(bytes, 1), areBuffers, isTagged)
  if (isTagged || (ArrayBuffer.isView(form) && form.byteLength >= largeSizeMin)) bytes[--start] = taggedForm
  return bytes.subarray(start)
}

function afterMark(body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(body.length + 1)
  bytes[0] = taggedForm
  bytes.set(body, 1)
  return bytes
}
