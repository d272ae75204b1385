/** The stored form of a segment's jobs. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../../../test/support/seeded-properties.ts'
import { decode, encode } from '../../../../base/codec/codec.ts'
import { segmentKeyOf } from '../../../../scenarios/durable/segment-writer.ts'
import { segmentJobsOf, storedJobsOf } from './segment-columns.ts'
import { segmentJobsMax } from './segment-keys.ts'

const jobs = fc.array(fc.tuple(fc.uint8Array({ maxLength: 9 }), fc.uint8Array({ maxLength: 9 })), {
  minLength: 2,
  maxLength: segmentJobsMax,
})

it('gives each job its own input and result back, and refuses columns that do not fit the key', () => {
  fc.assert(
    fc.property(jobs, (pairs) => {
      const columns = { inputs: pairs.map(([input]) => input), results: pairs.map(([, result]) => result) }
      const stored = decode(encode(storedJobsOf(columns)))
      assert.deepEqual(segmentJobsOf(segmentKeyOf('a-b', pairs.length, true), stored), columns)
      assert.equal(segmentJobsOf(segmentKeyOf('a-b', pairs.length - 1, true), stored), undefined)
      assert.equal(segmentJobsOf(segmentKeyOf('a-b', pairs.length, false), stored), undefined)
    }),
  )
})

it('refuses any other value without throwing', () => {
  const column = fc.oneof(
    fc.anything(),
    fc.tuple(fc.array(fc.integer({ min: 1, max: 9 })), fc.constant(new Uint8Array(0))),
  )
  fc.assert(
    fc.property(fc.oneof(fc.anything(), fc.record({ inputs: column })), (stored) => {
      assert.equal(segmentJobsOf(segmentKeyOf('a-b', 2, true), stored), undefined)
    }),
  )
})
