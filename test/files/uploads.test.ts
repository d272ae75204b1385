/** Files from a real disk and from streams, and uploads that continue. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { appendFileSync, createReadStream, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type FileSource, join, type PutOptions, type System } from '../../src/cardumen.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const mebibyte = 1_048_576
const bytes = randomBytes(3 * mebibyte + 5)
const digestOf = (of: Uint8Array): string => hash('sha256', of)

describe('an upload', () => {
  let folder: string
  let system: System

  before(async () => {
    folder = temporaryFolder().path
    system = await join({ home: folder })
  })
  after(async () => {
    await system.close()
    rmSync(folder, { recursive: true, force: true })
  })

  function onDisk(name: string, contents: Uint8Array = bytes): string {
    writeFileSync(joinPath(folder, name), contents)
    return joinPath(folder, name)
  }

  /** Stops after 2 MiB, in a member of its own. */
  async function interrupt(source: FileSource, options: PutOptions = {}): Promise<void> {
    await using other = await join({ home: folder })
    const stop = new AbortController()
    const onProgress = (doneBytes: number): void => void (doneBytes >= 2 * mebibyte && stop.abort())
    const put = other.files.put('/never', source, { ...options, onProgress, signal: stop.signal })
    await assert.rejects(put, { code: 'cancelled' })
    await assert.rejects(other.files.stat('/never'), { code: 'name-unknown' })
  }

  /** Resolves to the offset at which it began. */
  async function finish(source: FileSource, options: PutOptions = {}, expected: Uint8Array = bytes): Promise<number> {
    const progress: number[] = []
    const { digest } = await system.files.put('/done', source, { ...options, onProgress: (at) => progress.push(at) })
    assert.deepEqual([digest, progress.at(-1)], [digestOf(expected), expected.length])
    assert.equal(digestOf(await system.files.read('/done')), digest)
    return progress[0] as number
  }

  it('of a file on disk continues by itself, unless the file has changed', async () => {
    const file = onDisk('continued')
    await interrupt({ file })
    assert.equal(await finish({ file }), 2 * mebibyte)
    await interrupt({ file })
    const changed = bytes.subarray(1)
    assert.equal(await finish({ file: onDisk('continued', changed) }, {}, changed), 0)
  })

  it('of a stream continues under its name, from the start of the stream or from the offset', async () => {
    const file = onDisk('streamed')
    const fromOffset = (start: number): AsyncIterable<Uint8Array> => createReadStream(file, { start })
    for (const again of [() => fromOffset(0), () => fromOffset]) {
      await interrupt(fromOffset(0), { upload: 'named' })
      assert.equal(await finish(again(), { upload: 'named' }), 2 * mebibyte)
    }
  })

  it('reports the error of a stream that fails before it is read', async () => {
    const missing = () => createReadStream(joinPath(folder, 'missing'))
    await assert.rejects(system.files.put('/never', missing()), { code: 'ENOENT' })
    await assert.rejects(system.files.create(missing()), { code: 'ENOENT' })
  })

  it('starts over after it was continued with other bytes', async () => {
    const wrong = [
      ['input-refused', [bytes.subarray(0, 10)], undefined],
      ['digest-mismatch', [bytes.subarray(1)], digestOf(bytes.subarray(1))],
    ] as const
    for (const [code, source, sha256] of wrong) {
      await interrupt([bytes], { upload: code })
      await assert.rejects(system.files.put('/never', source, { upload: code, sha256 }), { code })
      assert.equal(await finish([bytes], { upload: code }), 0)
    }
  })

  it('passes on the error of its source', async () => {
    const error = new Error('The source broke.')
    const source = function* (): Generator<Uint8Array> {
      yield bytes
      throw error
    }
    await assert.rejects(system.files.put('/never', source), error)
  })

  it('of one file to several paths at once succeeds for each', async () => {
    const file = onDisk('shared')
    const stats = await Promise.all(['/x', '/y', '/z'].map((path) => system.files.put(path, { file })))
    for (const { digest } of stats) assert.equal(digest, digestOf(bytes))
  })

  it('keeps the time of a file, and refuses one that is missing, a folder, or changing', async () => {
    const empty = onDisk('empty', new Uint8Array(0))
    utimesSync(empty, 1_000, 1_000)
    assert.partialDeepStrictEqual(await system.files.create({ file: empty }), { sizeBytes: 0, modifiedMs: 1_000_000 })
    for (const file of [joinPath(folder, 'missing'), folder])
      await assert.rejects(system.files.create({ file }), { code: 'disk-failed', message: /cannot be read/ })
    const file = onDisk('changing')
    const onProgress = (doneBytes: number): void => void (doneBytes === mebibyte && appendFileSync(file, 'x'))
    await assert.rejects(system.files.create({ file }, { onProgress }), { message: /changed while it was read/ })
  })
})
