/** Generated changes, compared with a plain array of bytes. */
import assert from 'node:assert/strict'
import { statSync, truncateSync } from 'node:fs'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import { JournalFile } from '../node/mount/mount-journal-file.ts'
import { Changes, endOf } from './unsaved-changes.ts'

const offset = fc.nat(60)
const bytes = fc.uint8Array({ minLength: 1, maxLength: 20 })
const change = fc.oneof(fc.record({ offset, bytes }), fc.record({ bytes }), fc.record({ sizeBytes: offset }))
const facts = { stamp: ['writer', 1], path: '/file', sinceMs: 0, folder: '', stored: '', name: 'file' } as const

function contentsOf(changes: Changes, base: Uint8Array): Buffer {
  const read = Buffer.alloc(changes.sizeBytes)
  for (const range of changes.readInto(read, 0)) read.set(base.subarray(range.offset, endOf(range)), range.offset)
  const parts = changes.partsOver(base.length).flatMap((part) => {
    if (part.kind === 'new') return [...(part.pieces() as Iterable<Uint8Array>)]
    return part.kind === 'kept' ? base.subarray(part.offset, endOf(part)) : Buffer.alloc(part.sizeBytes)
  })
  assert.deepEqual(Buffer.concat(parts), read)
  return read
}

it('changes give the bytes of a plain file, also from a journal whose last record is cut short', async () => {
  using folder = temporaryFolder()
  const path = `${folder.path}/journal`
  const holds = fc.property(bytes, fc.array(change, { maxLength: 20 }), fc.nat(24), (base, steps, tornBytes) => {
    const changes = Changes.create(new JournalFile(path, 'wx+'), { ...facts, baseBytes: base.length })
    try {
      let expected = Buffer.from(base)
      for (const step of steps) {
        if ('sizeBytes' in step) {
          changes.truncate(step.sizeBytes, 0)
          expected = Buffer.concat([expected], step.sizeBytes)
        } else {
          const given = 'offset' in step ? (step.offset as number) : undefined
          const at = given ?? expected.length
          changes.write(given, step.bytes, 0)
          expected = Buffer.concat([expected], Math.max(expected.length, at + step.bytes.length))
          expected.set(step.bytes, at)
        }
        assert.deepEqual(contentsOf(changes, base), expected)
      }
      const { size } = statSync(path)
      changes.write(0, Buffer.from('torn'), 0)
      truncateSync(path, size + tornBytes)
      const recovered = Changes.read(new JournalFile(path, 'r+')) as Changes
      assert.deepEqual(contentsOf(recovered, base), expected)
      recovered.close()
    } finally {
      changes.discard()
    }
  })
  await fc.assert(holds, { numRuns: isThorough ? 150 : 75 })
})
