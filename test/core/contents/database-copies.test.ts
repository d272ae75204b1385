/** Copies of a database in PostgreSQL beside their original. The bucket is a map behind a server on loopback. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { chmodSync, cpSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import { join as joinPath } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it, mock } from 'node:test'
import { bucketProblems } from '../../../src/admin/problems/work-problems.ts'
import { join, type JoinOptions, type System } from '../../../src/cardumen.ts'
import { signalMemberProcess } from '../../../src/system/node/daemons/member-signals.ts'
import { originsKey, removalOf } from '../../../src/core/contents/inspect.ts'
import { draftLifeMs, graceMsDefault, objectRowPrefix } from '../../../src/core/contents/interface.ts'
import { Machine } from '../../hosts/enrolment/fixtures/machines.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { until } from '../../support/until.ts'
import { sweepLater } from './fixtures/later.ts'
import { keys, withVariables } from './fixtures/seaweed.ts'

const objects = new Map<string, Buffer>()
/** Also has the uploads that were aborted. */
const removed: string[] = []
const bucket = createServer((request, response) => {
  const answer = (body: Buffer): unknown => {
    const { method, url = '' } = request
    if (method === 'PUT') objects.set(url, body)
    if (method === 'DELETE') removed.push(url)
    if (method === 'DELETE') objects.delete(url)
    if (method === 'POST') return response.end('<UploadId>upload</UploadId>')
    if (method !== 'GET') return response.setHeader('etag', 'tag').end()
    const found = objects.get(url)
    return found ? response.writeHead(206).end(found) : response.writeHead(404).end('<Code>NoSuchKey</Code>')
  }
  void buffer(request).then(answer, () => response.destroy())
})
const [terms, value] = [randomBytes(1_000), randomBytes(70_000)]

function copyData(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true })
  cpSync(from, to, { recursive: true })
  chmodSync(to, 0o700)
}

describe('a database in PostgreSQL', needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  const warnings: string[] = []
  let server: TestPostgres
  let machine: Machine
  before(async () => {
    server = stack.use(await TestPostgres.start())
    machine = stack.use(new Machine('a'))
    await once(stack.use(bucket).listen(0, '127.0.0.1'), 'listening')
    const endpoint = `http://127.0.0.1:${(bucket.address() as AddressInfo).port}`
    stack.use(withVariables({ ...keys, AWS_ENDPOINT_URL: endpoint }))
    mock.method(process, 'emitWarning', (text: string) => void warnings.push(text))
  })
  after(() => stack.disposeAsync())

  const nameOf = (url: string): string => new URL(url).pathname.slice(1)
  const open = (engine: string, options?: JoinOptions): Promise<System> =>
    join({ engine, home: machine.home, ...options })
  const command = (engine: string, ...given: string[]): Promise<string> =>
    machine.output(given, { env: { CARDUMEN_ENGINE: engine } })

  async function newDatabase(template = 'template1'): Promise<string> {
    const name = `d${randomBytes(4).toString('hex')}`
    await server.sql(`create database ${name} owner app template ${template}`, 'postgres')
    return server.url.replace(/app$/, name)
  }

  /** It has a file, a large value, and an unfinished upload. */
  async function newOriginal(): Promise<{ url: string; names: string[] }> {
    const url = await newDatabase()
    await using system = await open(url, { contents: `s3://shop/${nameOf(url)}` })
    const { contents, member } = system.internals
    await system.files.put('/terms', terms)
    await contents.store(value, 'holder')
    await member.engine.put('holder', new Uint8Array(0))
    await (await contents.openDraft()).append(new Uint8Array(16 * 1_048_576 + 1))
    await contents.upkeep()
    const { entries } = await member.engine.list(objectRowPrefix)
    assert.equal(entries.length, 3)
    return { url, names: entries.map((entry) => removalOf(entry).key.slice(-32)) }
  }

  async function restoredDump(url: string): Promise<string> {
    const copy = await newDatabase()
    const file = joinPath(server.folder, `${nameOf(copy)}.dump`)
    await server.run('pg_dump', '-Fc', '-f', file, url)
    await server.run('pg_restore', '-d', copy, file)
    return copy
  }

  /** Takes every route to a removal, and returns how many of the named objects a request was sent for. */
  async function removeAll(system: System, names: readonly string[]): Promise<number> {
    const { contents, member } = system.internals
    await system.files.put('/again', [terms])
    await member.engine.delete('holder')
    for (const laterMs of [draftLifeMs, draftLifeMs + graceMsDefault])
      await sweepLater(member, (await contents.shared) ?? assert.fail(), laterMs)
    return names.filter((name) => removed.some((path) => path.includes(name))).length
  }

  /** Starts another server with the files that this one has now. */
  async function snapshot(): Promise<TestPostgres> {
    const copy = await TestPostgres.start()
    await Promise.all([copy.stop(), server.stop()])
    copyData(server.data, copy.data)
    await Promise.all([copy.resume(), server.resume()])
    return copy
  }

  for (const [kind, copyOf, contents] of [
    ['a copy from a template', (url: string) => newDatabase(nameOf(url)), undefined],
    ['a restored dump with a prefix of its own', restoredDump, 's3://shop/staging'],
    ['a copy that stores in the database', restoredDump, 'database'],
  ] as const)
    it(`${kind} removes nothing of the original, which still does`, async () => {
      const { url, names } = await newOriginal()
      await using copy = await open(await copyOf(url), { contents })
      assert.equal(await removeAll(copy, names), 0)
      assert.equal((await bucketProblems(copy)).length, 1)
      assert.ok(warnings.some((text) => text.includes('is a copy of') && text.includes(nameOf(url))))
      await using original = await open(url)
      assert.deepEqual(await bucketProblems(original), [])
      assert.equal(await removeAll(original, names), 3)
    })

  it('needs nothing after a restart, while a snapshot of its server removes nothing', async () => {
    const { url, names } = await newOriginal()
    await using other = await snapshot()
    await using copy = await open(url.replace(`:${server.port}/`, `:${other.port}/`))
    assert.equal(await removeAll(copy, names), 0)
    await using original = await open(url)
    assert.deepEqual(await bucketProblems(original), [])
    assert.equal(await removeAll(original, names), 3)
  })

  it('is taken for a copy at the same address, if the bucket has seen the original go on', async () => {
    const { url, names } = await newOriginal()
    const saved = joinPath(server.folder, 'saved')
    await server.stop()
    copyData(server.data, saved)
    await server.resume()
    {
      await using original = await open(url)
      await original.internals.contents.upkeep()
    }
    await server.stop()
    copyData(saved, server.data)
    await server.resume()
    await using copy = await open(url)
    assert.equal(await removeAll(copy, names), 0)
    assert.equal((await bucketProblems(copy)).length, 1)
  })

  it('collects again after the command that status names, if it has replaced its original', async () => {
    const { url, names } = await newOriginal()
    const restored = await restoredDump(url)
    await using system = await open(restored)
    assert.equal(await removeAll(system, names), 0)
    assert.match(await command(restored, 'status'), /cardumen collect --as-original/)
    await command(restored, 'collect', '--as-original')
    assert.equal(await removeAll(system, names), 3)
    assert.deepEqual(await bucketProblems(system), [])
  })

  it('as a copy keeps what it stores or has copied, and says why it has lost the rest', async () => {
    const { url, names } = await newOriginal()
    const [detached, attached] = [await newDatabase(nameOf(url)), await newDatabase(nameOf(url))]
    assert.match(await command(detached, 'collect', '--as-copy'), /^Copied 2 contents/)
    await using copy = await open(attached)
    const reference = await copy.internals.contents.store(value, 'holder')
    await using original = await open(url)
    assert.equal(await removeAll(original, names), 3)

    assert.ok(value.equals(await copy.internals.contents.load(reference)))
    await assert.rejects(copy.files.read('/terms'), { code: 'content-missing', message: /is a copy/ })
    await using independent = await open(detached)
    assert.ok(terms.equals(await independent.files.read('/terms')))
    assert.deepEqual(await bucketProblems(independent), [])
  })

  it('as a copy removes nothing after a migration or a restore, while a migrated original does', async () => {
    const { url, names } = await newOriginal()
    const [migrated, restored] = [await newDatabase(nameOf(url)), await newDatabase(nameOf(url))]
    const moved = await newDatabase()
    await machine.output(['migrate', '--from', migrated, '--to', 'sqlite'])
    await machine.output(['backup', 'all.db', '--engine', url])
    await machine.output(['restore', 'all.db', '--engine', restored])
    for (const engine of ['', restored]) {
      await using copy = await open(engine)
      assert.equal(await removeAll(copy, names), 0)
    }
    await machine.output(['migrate', '--from', url, '--to', moved])
    await using original = await open(moved)
    assert.equal(await removeAll(original, names), 3)
  })

  it('of a release that recorded no origins is the original only if it was never restored', async () => {
    const { url, names } = await newOriginal()
    await server.sql(`delete from cardumen.kv where k = '${originsKey}'`, nameOf(url))
    await using copy = await open(await restoredDump(url))
    assert.equal(await removeAll(copy, names), 0)
    await using original = await open(url)
    assert.equal(await removeAll(original, names), 3)
  })

  it('as a copy dials and signals no member of the original, while a restart keeps members in reach', async (context) => {
    const url = await newDatabase()
    await using original = await open(url, { leaseTtlMs: 60_000 })
    const { address, engine, id } = original.internals.member
    const row = Buffer.from((await engine.get(`member/${id}`))?.value ?? []).toString()
    const dialled: unknown[] = []
    const onSocket = (message: unknown): void => {
      const { port } = (message as { socket: { server: Server } }).socket.server.address() as AddressInfo
      if (row.includes(`:${port}"`)) dialled.push(port)
    }
    subscribe('net.server.socket', onSocket)
    context.after(() => unsubscribe('net.server.socket', onSocket))
    {
      const restored = await restoredDump(url)
      await using copy = await open(restored)
      const { member } = copy.internals
      assert.ok(member.members().some((each) => each.address === address))
      const signalling = assert.rejects(signalMemberProcess(copy, id, process.pid, 'SIGCONT'), {
        code: 'process-unknown',
      })
      const [canDial] = await Promise.all([member.reach.canDial(address), command(restored, 'status'), signalling])
      assert.deepEqual([canDial, dialled], [false, []])
    }
    await server.stop()
    await server.resume()
    await using later = await open(url)
    await until(() => later.internals.member.reach.canDial(address), 'the earlier member is dialled')
    await until(() => dialled.length > 0, 'it has accepted the connection')
  })
})
