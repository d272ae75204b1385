/** Large views of a source that exceeds its budget. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { Frames } from './frames.ts'

const mebibyte = 1_048_576

it('large views share a frame, which takes over the pages of an earlier one', notQuick, () => {
  const evicted: number[] = []
  const frames = new Frames(2 ** 40, mebibyte, (page) => void evicted.push(page))
  const view = (from: number, to: number): Uint8Array => {
    const { buffer, byteOffset, byteLength } = frames.view({ from: from * mebibyte, to: to * mebibyte })
    return new Uint8Array(buffer, byteOffset, byteLength)
  }
  frames.setBudget(8 * mebibyte)
  frames.put(3, new Uint8Array(mebibyte).fill(7))
  const first = view(1, 33)
  assert.ok(view(3, 4).buffer === first.buffer)
  assert.deepEqual([view(3, 35)[0], first[2 * mebibyte], evicted], [7, 7, [1, 2]])
})
