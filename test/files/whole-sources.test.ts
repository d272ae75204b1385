/** Every call that takes a stream or an iterator reads it whole, or fails. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, request as send, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import { PassThrough, Readable, Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { defineService, join, type System } from '../../src/cardumen.ts'
import { davHandler } from '../../src/http.ts'
import { startMany } from '../../src/work/model/start-many.ts'
import { slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

type Source = AsyncIterable<Uint8Array>
type Read = (source: Source) => Promise<string>

const refused = { code: 'input-refused' }
const ignore = (): void => undefined
const streamOf = (pieces = ['a', 'b', 'c']): Readable => Readable.from(pieces.map((piece) => Buffer.from(piece)))
const webStream = (): ReadableStream<Uint8Array> => ReadableStream.from(streamOf())

async function* generated(): AsyncGenerator<Uint8Array> {
  yield* streamOf()
}

async function checkSources(read: Read): Promise<void> {
  assert.equal(await read(streamOf().on('data', ignore)), 'abc')
  assert.equal(await read(streamOf().on('readable', ignore)), 'abc')
  const empty = streamOf([])
  await text(empty)
  assert.equal(await read(empty), '')

  const [piped, copy] = [streamOf(), new PassThrough()]
  assert.deepEqual(await Promise.all([text(piped.pipe(copy)), read(piped)]), ['abc', 'abc'])
  const withHeader = new PassThrough().end('abc')
  await once(withHeader, 'readable')
  withHeader.read(1)
  assert.equal(await read(withHeader), 'bc')
  const web = webStream()
  const reader = web.getReader()
  await reader.read()
  await assert.rejects(read(web), /something else is reading/)
  reader.releaseLock()
  assert.equal(await read(web), 'bc')

  for (const used of [streamOf(), webStream()]) {
    await text(used)
    await assert.rejects(read(used), /read already/)
  }
  const [flowing, stalled] = [new PassThrough(), new PassThrough()]
  stalled.pipe(new Writable({ highWaterMark: 1, write: ignore }))
  for (const stream of [flowing, stalled]) {
    const emitted = once(stream, 'data')
    stream.write('a')
    await emitted
    await assert.rejects(read(stream), /begun to flow/)
  }
  await assert.rejects(read(new PassThrough().end('abc').destroy()), /Premature close/)
  await assert.rejects(read(new PassThrough().on('error', ignore).destroy(new Error('broken'))), /broken/)
}

async function checkOnlyReader(read: Read): Promise<void> {
  for (const source of [streamOf(), webStream(), generated()]) {
    const first = read(source)
    await assert.rejects(read(source), refused)
    assert.equal(await first, 'abc')
    await assert.rejects(read(source), refused)
  }
  const contested = new PassThrough().end('abc')
  const reading = read(contested)
  contested.read(1)
  await assert.rejects(reading, refused)
  const raced = streamOf()
  assert.match(await read(raced.on('readable', () => raced.read())).catch(String), /^abc$|something else is reading/)
}

describe('a source is read whole or refused', () => {
  const folder = temporaryFolder()
  let system: System
  before(async () => {
    system = await join({ home: folder.path })
  })
  after(() => system.close())

  const put = async (source: Parameters<System['files']['put']>[1]): Promise<string> =>
    await system.files.text((await system.files.put('/file', source)).capability)

  it('by put and create', async () => {
    const create: Read = async (source) => await system.files.text((await system.files.create(source)).capability)
    for (const read of [put, create]) {
      await checkSources(read)
      await checkOnlyReader(read)
    }
  })

  it('whenever a listener, a pipe or a second reader joins', () => {
    const intrusions = fc.constantFrom<(stream: Readable) => unknown>(
      (stream) => stream.on('data', ignore),
      (stream) => stream.resume(),
      (stream) => stream.pipe(new PassThrough({ highWaterMark: 1 })).resume(),
      (stream) => text(stream).catch(ignore),
      (stream) => stream.read(),
      (stream) => stream.destroy(),
    )
    const property = fc.property(fc.array(fc.string()), intrusions, fc.nat(20), async (pieces, intrude, turns) => {
      const stream = streamOf(pieces)
      const stored = put(stream).catch(() => undefined)
      for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate)
      intrude(stream)
      assert.ok([pieces.join(''), undefined].includes(await stored))
    })
    return fc.assert(property, { numRuns: 30 })
  })

  it('from a Blob, an ArrayBuffer, or one buffer that is filled again and again', async () => {
    assert.equal(await put(new Blob(['a', 'bc'])), 'abc')
    assert.equal(await put(new File([], 'empty')), '')
    assert.equal(await put(await new Blob(['abc']).arrayBuffer()), 'abc')
    for (const sizeBytes of [3, 1_048_576]) {
      const buffer = Buffer.alloc(sizeBytes)
      const stored = await put(['a', 'b'].values().map((letter) => buffer.fill(letter)))
      assert.ok(stored === 'a'.repeat(sizeBytes) + 'b'.repeat(sizeBytes))
    }
  })

  it('from a hand-written iterator for a second time, only if it starts again', async () => {
    const cursorOf = (rewinds: boolean): AsyncIterableIterator<Uint8Array> => {
      let pieces = generated()
      return {
        next: () => pieces.next(),
        return: () => pieces.return(undefined),
        [Symbol.asyncIterator]() {
          if (rewinds) pieces = generated()
          return this
        },
      }
    }
    const [rewinding, single] = [cursorOf(true), cursorOf(false)]
    for (const cursor of [rewinding, rewinding, single]) assert.equal(await put(cursor), 'abc')
    await assert.rejects(put(single), refused)
    await assert.rejects(put(single), refused)
  })

  it('by a second try, which succeeds only if the first has not touched it', async () => {
    const untouched = generated()
    await assert.rejects(system.files.put('/missing/file', untouched), { code: 'name-unknown' })
    assert.equal(await put(untouched), 'abc')
    await assert.rejects(
      put(() => untouched),
      refused,
    )
    const broken = [1].values().map((): Uint8Array => assert.fail('broken'))
    await assert.rejects(put(broken), /broken/)
    await assert.rejects(put(broken), refused)
  })

  it('by a transaction that runs again, even if it ignores the error', async () => {
    const source = generated()
    let attempts = 0
    const transaction = system.files.transaction(async (files) => {
      await files.put('/contested', source).catch(ignore)
      if (++attempts === 1) await system.files.put('/contested', 'other')
    })
    await assert.rejects(transaction, refused)
    assert.equal(await system.files.text('/contested'), 'other')
  })

  it('by startMany', () =>
    checkSources(async (source) => {
      const items: unknown[] = []
      await startMany({ start: async (_, args) => ({ isNew: items.push(...args) > 0 }) }, { options: {} }, source)
      return items.join('')
    }))

  it('as the result of a handler', async () => {
    const Download = defineService('download', { get: { output: z.instanceof(Uint8Array), stream: true } })
    const stream = streamOf()
    const { capability } = await system.serve(Download, { get: () => stream })
    assert.equal(await put(system.open(Download, capability).get()), 'abc')
    await assert.rejects(put(system.open(Download, capability).get()), /read already/)
  })

  it('by programs and by map', slow, async () => {
    const exec: Read = async (stdin) => {
      const program = await system.exec('cat', { stdin })
      return (await Promise.all([program.stdout.text(), program.exit]))[0]
    }
    await checkSources(exec)
    await checkOnlyReader(exec)
    const { stdout } = await system.exec('echo')
    await stdout.text()
    await assert.rejects(put(stdout), refused)

    const module = pathToFileURL(`${folder.path}/cat.mjs`)
    writeFileSync(module, 'process.stdin.pipe(process.stdout)')
    assert.equal(await (await system.run(module, { stdin: streamOf().resume() })).stdout.text(), 'abc')
    await assert.rejects(
      (await system.run(module, { stdin: new PassThrough().destroy(new Error('broken')) })).exit,
      /broken/,
    )
    const stdin = streamOf()
    await assert.rejects(
      system.runTogether([
        { module, stdin },
        { module, stdin },
      ]),
      refused,
    )

    const functions = pathToFileURL(`${folder.path}/echo.mjs`)
    writeFileSync(functions, 'export const echo = (item) => Buffer.from(item).toString()')
    const { echo } = system.import<{ echo(this: void, item: unknown): string }>(functions)
    await checkSources(async (source) => (await echo.map(source)).join(''))
    assert.deepEqual(await echo.map(createInterface(streamOf(['a\n', 'b\n']))), ['a', 'b'])
  })

  it('as the body of a request that the server also reads', async () => {
    const token = 'a-token-for-this-test'
    using dav = davHandler(system, { token })
    const upload = async (listener: RequestListener, headers: Record<string, number>): Promise<number | undefined> => {
      await using server = createServer(listener).listen(0, '127.0.0.1')
      await once(server, 'listening')
      const { port } = server.address() as AddressInfo
      const request = send({
        host: '127.0.0.1',
        port,
        method: 'PUT',
        path: '/file',
        headers,
        auth: `user:${token}`,
        agent: false,
      })
      request.write('ab')
      const [response] = (await once(request.end('c'), 'response')) as [IncomingMessage]
      return response.resume().statusCode
    }
    for (const headers of [{}, { 'content-length': 3 }]) {
      await put('old')
      for (const event of ['data', 'end'])
        assert.equal(
          await upload((request, response) => request.resume().once(event, () => dav(request, response)), headers),
          400,
        )
      assert.equal(await system.files.text('/file'), 'old')
      assert.equal(await upload((request, response) => dav(request.on('data', ignore), response), headers), 204)
      assert.equal(await system.files.text('/file'), 'abc')
    }
  })
})
