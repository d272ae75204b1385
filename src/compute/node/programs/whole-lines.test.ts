/** Outputs that are cut at the ends of lines. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { it } from 'node:test'
import { lineBytesMax, wholeLines } from './whole-lines.ts'

const long = 'x'.repeat(lineBytesMax)

for (const [fact, chunks, expected] of [
  ['a line is held until it is whole', ['a', 'b\nc', 'd\ne\n'], ['ab\n', 'cd\ne\n']],
  ['a last line gets its line break', ['a\nb', ''], ['a\n', 'b\n']],
  ['an empty output stays empty', [''], []],
  ['a line over the limit is passed on in parts', [long, 'y', 'z'], [`${long}y`, 'z\n']],
] as const) {
  it(fact, async () => {
    const pieces = await Array.fromAsync(wholeLines(Readable.from(chunks.map((chunk) => Buffer.from(chunk)))))
    assert.deepEqual(
      pieces.map((piece) => Buffer.from(piece).toString()),
      expected,
    )
  })
}
