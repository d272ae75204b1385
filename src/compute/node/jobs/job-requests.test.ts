/** The reader of job requests remembers earlier ones, which must never show in what it returns. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { depthMax } from '../../../base/codec/sendable.ts'
import { RequestReader } from './job-requests.ts'

function outcomeOf(read: () => unknown): unknown {
  try {
    return { value: read() }
  } catch (error) {
    return { error: String(error) }
  }
}

function assertReadsLikeDecode(requests: readonly Uint8Array[]): void {
  const reader = new RequestReader()
  for (const bytes of requests)
    assert.deepEqual(
      outcomeOf(() => reader.read(bytes)),
      outcomeOf(() => decode(bytes)),
    )
}

const argument = fc.oneof(fc.integer(), fc.uint8Array(), fc.constantFrom<unknown>('t', { a: [null] }, new Set([1])))
const repeats = fc
  .tuple(
    fc.constantFrom('/a.ts', '/b.ts', `/${'ñ'.repeat(40)}.ts`),
    fc.constantFrom('f', 'g', 'ff', undefined),
    fc.constantFrom<unknown[]>([], ['t'], ['u'], ['¡t'], [undefined]),
    fc.array(fc.array(argument, { maxLength: 2 }), { minLength: 1, maxLength: 4 }),
  )
  .map(([url, name, terms, calls]) => calls.map((args) => encode([url, name, args, ...terms])))

describe('the reader of job requests', () => {
  it('reads any sequence of requests as the codec does', async () => {
    await fc.assert(
      fc.property(fc.array(repeats), (runs) => assertReadsLikeDecode(runs.flat())),
      { numRuns: isThorough ? 300 : 100 },
    )
  })

  it('treats a damaged repeat as the codec does', async () => {
    await fc.assert(
      fc.property(repeats, fc.nat(), fc.nat(255), (requests, index, byte) => {
        const good = requests[0] as Uint8Array
        const at = index % good.length
        for (const bad of [good.with(at, byte), good.slice(0, at), Uint8Array.of(...good, byte)])
          assertReadsLikeDecode([good, good, bad, good])
      }),
      { numRuns: isThorough ? 300 : 100 },
    )
  })

  it('allows the arguments of a repeat to be nested no deeper than others', () => {
    const flat = encode(['/a.ts', 'f', []])
    const nested = (depth: number) => Uint8Array.of(...flat.slice(0, -1), ...new Uint8Array(depth).fill(0x91), 0)
    assertReadsLikeDecode([flat, flat, nested(depthMax - 1), nested(depthMax)])
  })
})
