/** An export keeps a bounded part of a large folder in memory, and still finds all of it. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ExportedObjects } from './exported-objects.ts'
import type { HostEntry } from './host-folder.ts'
import { SortedNames } from './sorted-names.ts'

function entry(path: string, isFolder: boolean): HostEntry {
  return { path, device: 0n, isFolder, sizeBytes: 0, modifiedMs: 0, changedUs: 1, stamp: '1' }
}

it('pages of a folder of many batches have each name once, in the order of bytes, with one scan for each batch', async () => {
  // UTF-16 would put the last two the other way round.
  const sorted = [...Array.from({ length: 98 }, (_, at) => `n${100 + at}`), '\ufa0e', '😀']
  let scans = 0
  async function* names(): AsyncGenerator<string> {
    scans++
    yield* sorted.map((_, at) => sorted[(at * 37) % 100] ?? '')
  }
  const listing = new SortedNames({ names }, 10)
  const listed: string[] = []
  while (listed.length < sorted.length)
    for await (const name of listing.of(entry('/', true), '', listed.at(-1) ?? ''))
      if (listed.push(name) % 4 === 0) break
  assert.deepEqual(listed, sorted)
  assert.equal(scans, 10)
})

it('old files are forgotten until they are looked up again, and do not push out folders', () => {
  const objects = new ExportedObjects(entry('/', true), 4)
  const folder = objects.numberOf(entry('/folder', true))
  const first = objects.numberOf(entry('/first', false))
  for (let count = 0; count < 8; count++) objects.numberOf(entry(`/${count}`, false))
  assert.throws(() => objects.entryOf(first), { code: 'object-unknown' })
  assert.equal(objects.entryOf(folder).path, '/folder')
  objects.numberOf(entry('/first', false))
  assert.equal(objects.entryOf(first).path, '/first')
})
