/** Partly changed files on real disks, and through the commands that look after files. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { join, type System } from '../../src/cardumen.ts'
import { Assembly, usageOf } from '../../src/files/storage/client.ts'
import { MovingMachine } from '../hosts/migration/fixtures/moving-machine.ts'
import { isThorough, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { assertHas, changeAtRandom, collectAll } from './fixtures/random-changes.ts'

it('a file equals a byte array after any changes, and leaves nothing behind', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  for (let seed = 0; seed < (isThorough ? 4 : 1); seed++) {
    const model = await changeAtRandom(system, `/${seed}`, isThorough ? 40 : 10)
    assert.ok((await usageOf(system.internals)).contents.bytes < 2.1 * model.length)
    await system.files.remove(`/${seed}`)
  }
  await collectAll(system)
  assert.equal((await usageOf(system.internals)).contents.count, 0)
})

describe('among the versions of a file', () => {
  let system: System
  before(async () => void (system = await join({ home: temporaryFolder().path })))
  after(() => system.close())

  it('a write stores only its bytes, and reads none', async (test) => {
    const { counts } = await system.internals.files.store()
    const earlierBytes = counts.writtenBytes
    await system.files.put('/f', randomBytes(2_000_000))
    const read = test.mock.method(system.internals.contents, 'read')
    await using handle = await system.files.open('/f', { mode: 'write' })
    await handle.append(randomBytes(12_500))
    await handle.write(8_192, randomBytes(4_096))
    await handle.truncate(1e9)
    await handle.append('end')
    assert.deepEqual([counts.writtenBytes - earlierBytes, read.mock.callCount()], [2_000_000 + 12_500 + 4_096 + 3, 0])
    await using region = await system.map('/f')
    assert.equal(Buffer.from(await region.read(1e9 - 1, 4)).toString(), '\0end')
  })

  it('no version shares the bytes of a file that has just been destroyed', async () => {
    const { files } = system
    const { capability, sizeBytes } = await files.put('/destroyed', randomBytes(100_000))
    async function* pieces(): AsyncGenerator<Uint8Array> {
      await system.standard(capability).destroy()
      yield Uint8Array.of(1)
    }
    const source = new Assembly({ capability, stream: (range) => files.stream(capability, range) }, [
      { kind: 'kept', offset: 0, sizeBytes },
      { kind: 'new', sizeBytes: 1, pieces },
    ])
    await assert.rejects(files.put('/g', source), { code: 'object-unknown' })
  })
})

it('layers are backed up, restored, verified and flattened', slow, async () => {
  await using original = new MovingMachine('a')
  await using copy = new MovingMachine('b')
  await using source = await join({ home: original.home })
  const model = await changeAtRandom(source, '/f', 14)
  await original.json(['backup', `${original.folder}/backup.db`])
  await copy.json(['restore', `${original.folder}/backup.db`])
  assert.partialDeepStrictEqual([await copy.json(['verify', '/'])].flat(), [{ files: 1, lost: 0 }])
  assert.deepEqual([await copy.json(['collect', '--flatten'])].flat(), [{ flattened: 1 }])
  await using restored = await join({ home: copy.home })
  await collectAll(restored)
  await assertHas(restored, '/f', model)
  assert.equal((await usageOf(restored.internals)).contents.bytes, model.length)
})
