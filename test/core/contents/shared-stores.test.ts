/** Files, large values and bundles in PostgreSQL, and in a bucket of a real S3 server. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, globSync, rmSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { inspect, promisify } from 'node:util'
import { join, type JoinOptions, type System } from '../../../src/cardumen.ts'
import { strandedOn } from '../../../src/files/storage/client.ts'
import type { SharedStore } from '../../../src/core/contents/client.ts'
import { graceMs } from '../../../src/core/contents/collect.ts'
import { graceMsDefault } from '../../../src/core/contents/interface.ts'
import { assertHas, changeAtRandom } from '../../files/fixtures/random-changes.ts'
import { assertFails, Machine } from '../../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../../support/effort.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { until } from '../../support/until.ts'
import { begin, finish, writeModule } from './fixtures/large-run.ts'
import { sweepLater } from './fixtures/later.ts'
import { keys, needsSeaweed, Seaweed, withVariables } from './fixtures/seaweed.ts'

const mebibyte = 1_048_576

/** A new system, and a look into its store from outside. */
interface Place {
  readonly options: JoinOptions
  readonly partBytes: number
  objects(): Promise<string[]>
  /** Changes the first byte. */
  damage(object: string): Promise<unknown>
}

async function sweep({ internals: { member, contents } }: System, laterMs = graceMs): Promise<void> {
  await sweepLater(member, (await contents.shared) as SharedStore, laterMs)
}

function assertSame(left: Uint8Array, right: Uint8Array): void {
  assert.equal(Buffer.compare(left, right), 0)
}

async function putUnderPermissionModel(options: JoinOptions): Promise<string> {
  using folder = temporaryFolder()
  const flags = ['--permission', '--allow-fs-read=*', '--allow-fs-write=*', '--allow-net', '--allow-worker']
  const program = joinPath(import.meta.dirname, 'fixtures/put-and-read.ts')
  const given = [...flags, program, JSON.stringify({ ...options, home: folder.path })]
  return (await promisify(execFile)(process.execPath, given)).stdout.trim()
}

it('a program under --permission cannot sync a file on disk, and is told to use a shared store', slow, async () => {
  assert.match(await putUnderPermissionModel({}), /^disk-failed: .*fsync.* "contents" .* PostgreSQL or a bucket/)
})

function behavesAsSharedStore(newPlace: () => Place): void {
  it('a program under --permission stores a file', async () => {
    assert.equal(await putUnderPermissionModel(newPlace().options), '3000000')
  })

  it('a partly changed file keeps the bytes that it shares with collected versions', slow, async () => {
    using folder = temporaryFolder()
    const options = { ...newPlace().options, home: folder.path }
    await using writer = await join(options)
    const model = await changeAtRandom(writer, '/f', 10)
    await using reader = await join(options)
    await assertHas(reader, '/f', model)
  })

  it('a run, a bundle and a file need no folder of contents or bundles', async () => {
    const { options, partBytes } = newPlace()
    await using machine = new Machine('a')
    const module = writeModule(machine)
    const bytes = randomBytes(2 * partBytes + 5)
    const file = joinPath(machine.folder, 'file')
    writeFileSync(file, bytes)
    const bundle = await (async () => {
      await using system = await join({ ...options, home: machine.home })
      await system.offerRun({ threads: 1 })
      await begin(system, machine)
      await system.files.put('/file', { file })
      await system.files.put('/empty', '')
      return await system.internals.compute.bundles.store(module, 'holder')
    })()
    assert.equal(existsSync(joinPath(machine.stateFolder, 'contents')), false)
    rmSync(options.engine === undefined ? joinPath(machine.stateFolder, 'bundles') : machine.home, {
      recursive: true,
      force: true,
    })

    const { contents: _, ...rest } = options
    await using system = await join({ ...rest, home: machine.home })
    await system.offerRun({ threads: 1 })
    await finish(system)
    ;(await system.internals.compute.bundles.open(bundle))?.close()
    assertSame(await buffer(system.files.stream('/file')), bytes)
    assert.equal((await system.files.read('/empty')).length, 0)
    for (const [offset, sizeBytes] of [
      [partBytes - 3, 7],
      [5, 1],
      [partBytes - 3, mebibyte + 7],
      [bytes.length - 1, 9],
    ] as const)
      assertSame(await system.files.read('/file', { offset, sizeBytes }), bytes.subarray(offset, offset + sizeBytes))
    for (const { host } of system.internals.member.members())
      assert.equal((await strandedOn(system.internals, host)).count, 0)
  })

  it('an upload with a name continues, and one with other bytes than expected leaves nothing', async () => {
    using folder = temporaryFolder()
    const place = newPlace()
    await using system = await join({ ...place.options, home: folder.path })
    const bytes = randomBytes(place.partBytes + 9)
    await assert.rejects(system.files.put('/a', bytes, { sha256: '0'.repeat(64) }), { code: 'digest-mismatch' })
    assert.deepEqual(await place.objects(), [])
    function* broken() {
      yield bytes.subarray(0, mebibyte + 4)
      throw new Error('broken')
    }
    await assert.rejects(system.files.put('/a', broken, { upload: 'a' }), /broken/)
    const offsets: number[] = []
    await system.files.put('/a', (offset) => (offsets.push(offset), [bytes.subarray(offset)]), { upload: 'a' })
    assert.deepEqual(offsets, [mebibyte + 4])
    assertSame(await system.files.read('/a'), bytes)
    assert.deepEqual(globSync(joinPath(folder.path, 'main/contents/*/drafts/*.*')), [])
  })

  it('damage is never handed out, and storing the bytes again repairs it', async () => {
    using folder = temporaryFolder()
    const place = newPlace()
    await using system = await join({ ...place.options, home: folder.path })
    const bytes = randomBytes(mebibyte + 9).fill(0, 0, 1)
    await system.files.put('/a', bytes)
    await place.damage((await place.objects()).join())
    await assert.rejects(system.files.read('/a'), { code: 'content-missing', message: /is damaged in/ })
    assertSame(await system.files.read('/a', { offset: mebibyte }), bytes.subarray(mebibyte))
    await system.internals.contents.store(bytes, 'value')
    assertSame(await system.files.read('/a'), bytes)
    await sweep(system, graceMsDefault)
    assert.equal((await place.objects()).length, 1)
  })

  it('a sweep removes what no row needs, and the upload of a killed writer', async () => {
    using folder = temporaryFolder()
    const place = newPlace()
    const options = { ...place.options, home: folder.path, leaseTtlMs: 1_000 }
    await using system = await join({ ...options, leaseTtlMs: 10_000 })
    const { contents, member } = system.internals
    const program = joinPath(import.meta.dirname, 'fixtures/killed-upload.ts')
    const given = [program, JSON.stringify(options), String(3 * place.partBytes + 1)]
    assert.deepEqual(await once(spawn(process.execPath, given, { stdio: 'inherit' }), 'exit'), [null, 'SIGKILL'])
    const bytes = randomBytes(70_000)
    const [kept] = await Promise.all(['kept', 'gone', 'gone too'].map((holder) => contents.storeFile(bytes, holder)))
    await contents.store(randomBytes(70_000), 'gone')
    await member.engine.put('kept', new Uint8Array(0))
    await until(() => member.members().length === 1, 'the killed writer has left')
    await contents.upkeep()
    assert.equal((await place.objects()).length, 3)
    await sweep(system)
    // In a bucket, the value without a holder now waits for the grace.
    assert.ok((await place.objects()).length < 3)
    await sweep(system, graceMs + graceMsDefault)
    assert.equal((await place.objects()).length, 1)
    assertSame(await contents.load(kept as NonNullable<typeof kept>), bytes)
  })
}

describe('in PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(
    async () =>
      void (server = await TestPostgres.start({ settings: { synchronous_commit: 'off', wal_writer_delay: '10s' } })),
  )
  after(() => server.close())

  function newPlace(): Place {
    const engine = server.newSystem()
    const table = `${engine.split('=')[1]}.content_parts`
    return {
      options: { engine },
      partBytes: mebibyte,
      objects: async () =>
        (await server.sql<{ object: string }>(`select distinct object from ${table}`)).map(({ object }) => object),
      damage: (object) =>
        server.sql(`update ${table} set bytes = set_byte(bytes, 0, 1) where object = '${object}' and part = 0`),
    }
  }
  behavesAsSharedStore(newPlace)

  it('a member whose state folder cannot exist stores and reads files and large values', async () => {
    using folder = temporaryFolder()
    const home = joinPath(folder.path, 'not-a-folder')
    writeFileSync(home, '')
    await using system = await join({ ...newPlace().options, home })
    const { contents } = system.internals
    const bytes = randomBytes(mebibyte + 1)
    assertSame(await contents.load(await contents.store(bytes, 'value')), bytes)
    await system.files.put('/a', [bytes, bytes], { upload: 'a' })
    assertSame(await system.files.read('/a', { offset: bytes.length }), bytes)
    await contents.upkeep()
  })

  it('a file of more parts than one statement deletes is removed whole', async () => {
    using folder = temporaryFolder()
    const place = newPlace()
    await using system = await join({ ...place.options, home: folder.path })
    const store = system.internals.member.engine.objectStore
    for (let index = 0; index < 129; index++) await store?.putPart('many', '', index, Uint8Array.of(1))
    await store?.remove('many')
    assert.deepEqual(await place.objects(), [])
  })

  it('a part survives a crash of a server that does not sync its commits', async () => {
    using folder = temporaryFolder()
    const place = newPlace()
    await using system = await join({ ...place.options, home: folder.path })
    await system.internals.member.engine.objectStore?.put('part', Uint8Array.of(1))
    await server.stop('immediate')
    await server.resume()
    assert.deepEqual(await place.objects(), ['part'])
  })
})

describe('in a bucket', needsSeaweed, () => {
  let server: Seaweed
  let variables: Disposable
  before(async () => {
    server = await Seaweed.start()
    variables = withVariables({ ...keys, AWS_ENDPOINT_URL: server.endpoint })
  })
  after(async () => {
    variables[Symbol.dispose]()
    await server.close()
  })

  function newPlace(): Place & { readonly options: { readonly contents: string } } {
    const prefix = `systems/${randomBytes(4).toString('hex')}`
    return {
      options: { contents: `s3://shop/${prefix}` },
      partBytes: 16 * mebibyte,
      objects: () => server.objects(prefix),
      async damage(object) {
        const path = `shop/${prefix}/${object}`
        await server.request('PUT', path, {}, (await server.request('GET', path)).fill(1, 0, 1))
      },
    }
  }
  behavesAsSharedStore(newPlace)

  it('a running member follows each change of the store, and reads what was stored before', async (context) => {
    using folder = temporaryFolder()
    const warning = context.mock.method(process, 'emitWarning', () => {})
    const [first, second] = [newPlace(), newPlace()]
    await using system = await join({ home: folder.path })
    const stores = ['disks', first.options.contents, second.options.contents, 'disks', first.options.contents]
    for (const [index, contents] of stores.entries()) {
      await using other = await join({ home: folder.path, contents })
      await other.files.put(`/other-${index}`, `other ${index}`)
      assert.equal(String(Buffer.from(await system.files.read(`/other-${index}`))), `other ${index}`)
      await system.files.put(`/own-${index}`, `own ${index}`)
    }
    await sweep(system)
    await system.internals.contents.upkeep()
    await using later = await join({ home: folder.path })
    for (const index of stores.keys())
      assert.equal(String(Buffer.from(await later.files.read(`/own-${index}`))), `own ${index}`)
    assert.deepEqual([(await first.objects()).length, (await second.objects()).length], [4, 2])
    assert.equal(warning.mock.callCount(), 3)
  })

  it('two systems may share a prefix', async () => {
    using folder = temporaryFolder()
    const { options } = newPlace()
    await using one = await join({ ...options, home: folder.path, system: 'one' })
    await using two = await join({ ...options, home: folder.path, system: 'two' })
    await one.files.put('/a', 'a')
    await two.internals.contents.storeFile(Buffer.from('a'), 'gone')
    await sweep(two)
    assert.equal((await one.files.read('/a')).length, 1)
  })

  it('a member whose endpoint leads to another bucket of the same name stores nothing', async () => {
    using folder = temporaryFolder()
    const contents = 's3://twin'
    await server.request('PUT', 'twin')
    await (await join({ home: folder.path, contents })).close()
    using _ = withVariables({ ...keys, AWS_ENDPOINT_URL: `${server.endpoint}/shop` })
    await using system = await join({ home: folder.path, contents })
    await assert.rejects(system.files.put('/a', 'a'), { code: 'store-failed', message: /lacks the object cardumen-/ })
  })

  it('a wrong secret, a wrong key and missing credentials fail the first join, and no secret is shown', async () => {
    using folder = temporaryFolder()
    for (const [variables, message] of [
      [{ ...keys, AWS_SECRET_ACCESS_KEY: 'hunter2-wrong' }, /SignatureDoesNotMatch/],
      [{ ...keys, AWS_ACCESS_KEY_ID: 'stranger' }, /InvalidAccessKeyId/],
      [{}, /has no credentials/],
    ] as const) {
      using _ = withVariables({ ...variables, AWS_ENDPOINT_URL: server.endpoint })
      const error: unknown = await join({ ...newPlace().options, home: folder.path }).catch((error: unknown) => error)
      assert.match(inspect(error), message)
      assert.match(inspect(error), /store-failed/)
      assert.doesNotMatch(inspect(error), /hunter2/)
    }
  })

  it('commands take the store from a variable, and say where files are and which are lost', async () => {
    await using machine = new Machine('a')
    const place = newPlace()
    const { contents } = place.options
    await machine.member('daemon')
    machine.write('a.txt', 'a'.repeat(5_000_000))
    await machine.output(['put', 'a.txt', '/a'], { env: { CARDUMEN_CONTENTS: contents } })
    assert.equal(existsSync(joinPath(machine.stateFolder, 'contents')), false)
    assert.ok((await machine.output(['copies', '/a'])).startsWith(`ok     shared  /a  (${contents})`))
    assert.ok((await machine.output(['status'])).includes(`contents in ${contents}`))
    assert.ok((await machine.run(['doctor'])).stdout.includes(`stored in ${contents}`))
    assert.match(await machine.output(['verify']), /0 lost, 0 short/)
    await place.damage((await place.objects()).join())
    await assertFails(machine.run(['verify']), /Neither the shared store nor a running host/)
  })
})
