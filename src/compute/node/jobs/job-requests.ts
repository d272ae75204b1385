/**
 * Decodes the requests of jobs.
 *
 * Consecutive jobs mostly call the same function, and its module's URL and terms are often longer than the arguments.
 * Comparing their bytes with those of the job before costs less than making new strings, which each look-up would then
 * have to hash.
 */
import type { JobRequest } from '../../../platform/workers.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { readMessagePack } from '../../../base/codec/msgpack-reader.ts'
import { depthMax } from '../../../base/codec/sendable.ts'
// Registers the class with the codec. A thread decodes a job's arguments before it loads the job's module.
import '../../../kernel/capabilities/capability.ts'

/** The first byte of a MessagePack array, if its length is added. */
const shortArray = 0x90

export class RequestReader {
  #url: string | undefined
  #name: string | undefined
  #terms: string | undefined
  /** The bytes around the arguments, once two requests in a row have had the same three texts. */
  #around: { readonly head: Uint8Array; readonly tail: Uint8Array } | undefined

  /** Returns and throws what `decode` would. */
  read(bytes: Uint8Array): JobRequest {
    const args = this.#argumentsOfRepeat(bytes)
    if (args === undefined) return this.#readWhole(bytes)
    const url = this.#url as string
    return this.#terms === undefined ? [url, this.#name, args] : [url, this.#name, args, this.#terms]
  }

  #argumentsOfRepeat(bytes: Uint8Array): readonly unknown[] | undefined {
    if (this.#around === undefined) return undefined
    const { head, tail } = this.#around
    const end = bytes.length - tail.length
    if (end <= head.length || !isAt(head, bytes, 0) || !isAt(tail, bytes, end)) return undefined
    try {
      return readMessagePack(tail.length === 0 ? bytes : bytes.subarray(0, end), head.length, depthMax - 1) as unknown[]
    } catch {
      // The tail matched by chance, or the request is malformed: reading all of it tells which.
      return undefined
    }
  }

  #readWhole(bytes: Uint8Array): JobRequest {
    const request = decode(bytes) as JobRequest
    if (bytes[0] !== shortArray + 3 && bytes[0] !== shortArray + 4) return request
    const [url, name, , terms] = request
    if (url === this.#url && name === this.#name && terms === this.#terms) {
      const head = encode([url, name]).with(0, shortArray + (terms === undefined ? 3 : 4))
      this.#around = { head, tail: terms === undefined ? new Uint8Array(0) : encode(terms).slice() }
    } else {
      this.#url = url
      this.#name = name
      this.#terms = terms
      this.#around = undefined
    }
    return request
  }
}

function isAt(part: Uint8Array, bytes: Uint8Array, start: number): boolean {
  for (let index = 0; index < part.length; index++) if (part[index] !== bytes[start + index]) return false
  return true
}
