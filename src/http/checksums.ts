/** Checksums of a body: those that its sender claims in five kinds of header, and their calculation. */
import { createHash } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { crc32 } from 'node:zlib'
import { Refusal } from './http-failure.ts'

export type Algorithm = keyof typeof sizesInBytes

export interface ClaimedChecksum {
  readonly header: string
  readonly algorithm: Algorithm
  readonly hex: string
}

interface Calculation {
  update(piece: Uint8Array): unknown
  digest(encoding: 'hex'): string
}

const sizesInBytes = { md5: 16, sha1: 20, sha256: 32, sha384: 48, sha512: 64, 'sha3-256': 32, adler32: 4, crc32: 4 }
/** By name in lower case, without hyphens. */
const algorithms = new Map<string, Algorithm>([
  ...(Object.keys(sizesInBytes) as Algorithm[]).map((each) => [each.replace('-', ''), each] as const),
  ['sha', 'sha1'],
  ['adler', 'adler32'],
])
/** The first two are those of RFC 9530, `Digest` is that of RFC 3230, and `OC-Checksum` is ownCloud's. */
const headersWithNames = ['Content-Digest', 'Repr-Digest', 'Digest', 'OC-Checksum']

/** Calculates several checksums in one pass over the bytes. */
export class Checksums {
  readonly #running = new Map<Algorithm, Calculation>()
  readonly #results = new Map<Algorithm, string | undefined>()

  constructor(...wanted: readonly Algorithm[]) {
    for (const algorithm of wanted) this.add(algorithm)
  }

  /** Call this before the first `update`. */
  add(algorithm: Algorithm): void {
    if (!this.#running.has(algorithm)) this.#running.set(algorithm, calculationOf(algorithm))
  }

  update(piece: Uint8Array): void {
    for (const calculation of this.#running.values()) calculation.update(piece)
  }

  /** Call this after the last `update`. Undefined for an algorithm that was not added. */
  hexOf(algorithm: Algorithm): string | undefined {
    return this.#results.getOrInsertComputed(algorithm, () => this.#running.get(algorithm)?.digest('hex'))
  }
}

/** Unknown algorithms are left out, as RFC 9530 allows. @throws Refusal 400 for a malformed value. */
export function claimedChecksums(fields: IncomingHttpHeaders): readonly ClaimedChecksum[] {
  const itemsOf = (header: string): readonly string[] =>
    String(fields[header.toLowerCase()] ?? '').match(/[^\s,]+/g) ?? []
  return [
    ...itemsOf('Content-MD5').flatMap((value) => claimOf('Content-MD5', 'md5', value)),
    ...headersWithNames.flatMap((header) =>
      itemsOf(header).flatMap((item) => {
        const [, name = '', value = ''] = /^([^=:]*)[=:]?:?([^:;]*)/.exec(item) ?? []
        return claimOf(header, name, value)
      }),
    ),
  ]
}

/** Clients mix up hexadecimal and base64 in all these headers, and the length tells which it is. */
function claimOf(header: string, name: string, value: string): readonly ClaimedChecksum[] {
  const algorithm = algorithms.get(name.toLowerCase().replaceAll('-', ''))
  if (algorithm === undefined) return []
  const digits = sizesInBytes[algorithm] * 2
  // Adler-32 and CRC-32 are numbers, which may lack their leading zeros.
  const isHex = /^[\da-f]+$/i.test(value) && (value.length === digits || digits === 8)
  const hex = isHex ? value.toLowerCase().padStart(digits, '0') : Buffer.from(value, 'base64').toString('hex')
  if (hex.length === digits) return [{ header, algorithm, hex }]
  throw new Refusal(400, 'header-invalid', `The header "${header}" does not contain a valid ${algorithm} checksum.`)
}

function calculationOf(algorithm: Algorithm): Calculation {
  if (algorithm !== 'adler32' && algorithm !== 'crc32') return createHash(algorithm)
  const next: (piece: Uint8Array, before: number) => number = algorithm === 'crc32' ? crc32 : adler32
  let sum = algorithm === 'crc32' ? 0 : 1
  return { update: (piece) => (sum = next(piece, sum)), digest: () => sum.toString(16).padStart(8, '0') }
}

/** RFC 1950, section 8. */
function adler32(piece: Uint8Array, before: number): number {
  const modulus = 65_521
  let [low, high] = [before & 0xffff, before >>> 16]
  for (const byte of piece) {
    low = (low + byte) % modulus
    high = (high + low) % modulus
  }
  return high * 0x10000 + low
}
