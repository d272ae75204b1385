/** Which reader gets which page, and what is kept. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { SharedReads } from './shared-reads.ts'

describe('shared reads', () => {
  const [fast, slow, late] = [{}, {}, {}]
  /** Each page is the number of its load. */
  function stream(sizeBytes: number) {
    const reads = new SharedReads<number>(() => sizeBytes)
    for (const reader of [fast, slow]) reads.join(reader)
    let loads = 0
    return { reads, read: (reader: object, at: number) => reads.read(reader, at, () => Promise.resolve(++loads)) }
  }

  it('give a page once to each reader that was there before it', async () => {
    const { reads, read } = stream(1)
    assert.deepEqual([await read(fast, 0), await read(slow, 0), await read(slow, 0)], [1, 1, 2])
    reads.join(late)
    assert.equal(await read(late, 0), 3)
  })

  it('keep only the latest of large pages', async () => {
    const { read } = stream(2_000_000)
    assert.deepEqual([await read(fast, 0), await read(fast, 1), await read(slow, 1), await read(slow, 0)], [1, 2, 2, 3])
  })

  it('keep no failure', async () => {
    const { reads, read } = stream(1)
    await assert.rejects(reads.read(fast, 0, () => Promise.reject(new Error('away'))))
    assert.equal(await read(slow, 0), 1)
  })
})
