/** Eviction from the cache in memory. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { PieceName } from '../../../core/contents/interface.ts'
import { MemoryCache } from './caches.ts'

const bytes = new Uint8Array(1_000).fill(7)
const block = (number: number): PieceName => ({ digest: 'a'.repeat(64), offset: number * 1_000, sizeBytes: 1_000 })

it('a cache in memory evicts the least recently used piece', () => {
  const cache = new MemoryCache(3_000)
  cache.set(block(0), bytes)
  cache.set(block(1), bytes)
  cache.get(block(0))
  cache.set(block(2), bytes)
  assert.deepEqual([cache.get(block(0)), cache.get(block(1)), cache.get(block(2))], [bytes, undefined, bytes])
})
