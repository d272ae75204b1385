/** A database in PostgreSQL that is restored to an earlier point, while its bucket or its disks are not. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it, mock } from 'node:test'
import { z } from 'zod'
import { defineService, join, type System } from '../../../src/cardumen.ts'
import { stateFolderOf } from '../../../src/core/node/local/state-folder.ts'
import { collect, graceMs } from '../../../src/core/contents/collect.ts'
import { erasurePrefix, graceMsDefault, referencePrefix } from '../../../src/core/contents/interface.ts'
import { needsPostgres, TestPostgres } from '../../support/postgres.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { sweepLater } from './fixtures/later.ts'
import { keys, withVariables } from './fixtures/seaweed.ts'

const objects = new Map<string, Buffer>()
const bucket = createServer((request, response) => {
  const answer = (body: Buffer): unknown => {
    const { method, url = '' } = request
    if (method === 'PUT') objects.set(url, body)
    if (method === 'DELETE') objects.delete(url)
    if (method !== 'GET') return response.setHeader('etag', 'tag').end()
    const found = objects.get(url)
    return found ? response.writeHead(206).end(found) : response.writeHead(404).end('<Code>NoSuchKey</Code>')
  }
  void buffer(request).then(answer, () => response.destroy())
})
const Note = defineService(
  'note',
  { write: { input: z.string() }, read: { output: z.string(), reads: true } },
  { state: z.object({ text: z.string().default('') }) },
)
const echoModule = new URL('./fixtures/echo.ts', import.meta.url)
const largeText = (): string => randomBytes(40_000).toString('hex')
const dayMs = 86_400_000

/** Removes a run, and the outcomes of replaced runs, as the end of their retention does. */
async function expire({ internals: { member } }: System, key: string): Promise<void> {
  const [run] = await member.engine.runs.read([key])
  const { entries } = await member.engine.list('durable/ended/~replaced.')
  await member.engine.transact({
    then: entries.map((entry) => ({ kind: 'delete', key: entry.key })),
    runs: [{ key, ifVersion: run?.version ?? assert.fail(), removes: true }],
  })
}

describe('a database in PostgreSQL', needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  let server: TestPostgres
  before(async () => {
    server = stack.use(await TestPostgres.start())
    await once(stack.use(bucket).listen(0, '127.0.0.1'), 'listening')
    const endpoint = `http://127.0.0.1:${(bucket.address() as AddressInfo).port}`
    stack.use(withVariables({ ...keys, AWS_ENDPOINT_URL: endpoint }))
    mock.method(process, 'emitWarning', () => undefined)
  })
  after(() => stack.disposeAsync())

  async function newDatabase(template = 'template1'): Promise<string> {
    const name = `d${randomBytes(4).toString('hex')}`
    await server.sql(`create database ${name} owner app template ${template}`, 'postgres')
    return name
  }

  for (const store of ['a bucket', 'disks', 'database'] as const) {
    const home = stack.use(temporaryFolder())
    const open = async (name: string, prefix = name): Promise<System> => {
      const contents = store === 'a bucket' ? `s3://shop/${prefix}` : store
      const system = await join({ engine: server.url.replace(/app$/, name), home: `${home.path}/${prefix}`, contents })
      await system.serve(Note, {
        write: (text, { state }) => void (state.text = text),
        read: (_, { state }) => state.text,
      })
      await system.offerRun({ threads: 1 })
      return system
    }
    /** Sweeps so much later, and counts the contents that are left. */
    const countAfter = async ({ internals: { member, contents } }: System, name: string, laterMs: number) => {
      const clock = { ...member.clock, wallMs: () => Date.now() + laterMs }
      await sweepLater(member, (await contents.shared) ?? assert.fail(), laterMs)
      if (store === 'a bucket')
        return [...objects.keys()].filter((key) => new RegExp(`${name}/\\w{32}$`).test(key)).length
      if (store === 'database') return (await member.engine.list('content-object/at/')).entries.length
      await collect({ engine: member.engine, clock, endError: undefined }, contents.local, async () => {})
      return (await Array.fromAsync(contents.files.scan())).flat().filter((each) => /^\w{64}$/.test(each)).length
    }
    const runOf = (system: System, key: string, text: string, options = {}) =>
      system
        .import<{ echo(text: string): string }>(echoModule)
        .echo.with({ key, ...options })
        .start(text)

    it(`with ${store} is whole after a restore within the grace, which then ends`, async () => {
      const name = await newDatabase()
      const [state, expiring, replaced, file] = [largeText(), largeText(), largeText(), randomBytes(1_000)]
      {
        await using system = await open(name)
        await system.open(Note, '/note').write(state)
        for (const [key, text] of Object.entries({ expiring, replaced }))
          await (await runOf(system, key, text)).result()
        await system.files.put('/file', [file])
      }
      const backup = await newDatabase(name)
      await using system = await open(name)
      await system.open(Note, '/note').write('short')
      await (await runOf(system, 'replaced', 'short', { replace: 'ended' })).result()
      await expire(system, 'expiring')
      await system.files.put('/same', [file])
      await countAfter(system, name, 2 * graceMs)
      const counts = [await countAfter(system, name, graceMsDefault - dayMs)]
      const folderOf = (database: string): string =>
        `${stateFolderOf({ engine: server.url.replace(/app$/, database), home: `${home.path}/${name}` })}/contents`
      if (store === 'disks') cpSync(folderOf(name), folderOf(backup), { recursive: true })
      {
        await using restored = await open(backup, name)
        assert.equal(await restored.open(Note, '/note').read(), state)
        for (const [key, text] of Object.entries({ expiring, replaced }))
          assert.equal(await restored.runs.get(key).result(), text)
        assert.deepEqual(Buffer.from(await restored.files.read('/file')), file)
      }
      counts.push(await countAfter(system, name, graceMsDefault + dayMs))
      assert.deepEqual(counts, { 'a bucket': [7, 1], disks: [6, 1], database: [1, 1] }[store])
    })

    if (store !== 'database')
      it(`with ${store} gives no grace to what a deletion erases, nor to its earlier values`, async () => {
        const name = await newDatabase()
        await using system = await open(name)
        const { engine } = system.internals.member
        for (const text of [largeText(), largeText()]) {
          await system.open(Note, '/note').write(text)
          await (await runOf(system, 'run', text, { replace: 'ended', tags: ['customer'] })).result()
        }
        await (await runOf(system, 'expired', largeText())).result()
        await expire(system, 'expired')
        assert.equal(await countAfter(system, name, graceMs), 8)
        await system.standard('/note').destroy()
        await system.runs.delete({ tag: 'customer' })
        await system.runs.delete('expired')
        // A new run with the key of a deleted one has its grace.
        await (await runOf(system, 'run', largeText())).result()
        await expire(system, 'run')
        assert.equal(await countAfter(system, name, 2 * graceMs), 2)
        assert.equal(await countAfter(system, name, 4 * graceMs), 2)
        assert.deepEqual((await engine.list(erasurePrefix)).entries, [])
        assert.equal((await engine.list(referencePrefix)).entries.length, 2)
      })
  }
})
