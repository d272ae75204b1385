/** The view Files: its operations, upload and download over HTTP, and the page in a browser. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import type { System } from '../../src/cardumen.ts'
import { consoleHandler, type ConsoleOptions } from '../../src/console.ts'
import { filesPerPage } from '../../src/console/files/files-operations.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { enterAll } from '../files/fixtures/many-names.ts'
import { assertUsable, launchBrowser, newPage, withBrowser } from './fixtures/browser.ts'
import { clientOf, post } from './fixtures/open-console.ts'

const oddName = ` <img src=x onerror=alert(1)> "a" 'b' #?&+%20 año 魚.html`

describe('the view Files', () => {
  const sandbox = new Sandbox()
  const servers = new DisposableStack()
  let system: System
  /** A console of the root directory that allows changes. */
  let shared: Awaited<ReturnType<typeof serve>>
  before(async () => {
    system = await sandbox.member('m1')
    shared = await serve()
  })
  after(async () => {
    servers.dispose()
    await sandbox[Symbol.asyncDispose]()
  })

  async function serve(options: Partial<ConsoleOptions> = {}, around = (next: RequestListener) => next) {
    const handler = consoleHandler(system, { capability: system.directory.capability, allowChanges: true, ...options })
    const server = createServer(around(servers.use(handler))).listen(0, '127.0.0.1')
    servers.defer(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const session = await post(url, 'session', { token: handler.link(url).split('#token=')[1] })
    const own = { cookie: session.headers.get('set-cookie')?.split(';')[0] ?? '', connection: 'close' }
    const origin = new URL(url).origin
    return {
      url,
      server,
      headers: { ...own, origin },
      link: () => handler.link(url),
      ask: await clientOf(handler.link(url)),
      upload: (parameters: Record<string, string>, body: string | Buffer, headers = {}) =>
        fetch(`${url}api/upload?${new URLSearchParams(parameters).toString()}`, {
          method: 'POST',
          headers: { ...own, origin, ...headers },
          body,
        }),
      download: (path: string, headers: Record<string, string> = { referer: url }) =>
        fetch(`${url}api/download?${new URLSearchParams({ path }).toString()}`, { headers: { ...own, ...headers } }),
    }
  }

  async function refusalOf(answer: Promise<Response>): Promise<string> {
    const response = await answer
    return `${response.status} ${((await response.json()) as { code: string }).code}`
  }

  it('lists a folder a page at a time', async () => {
    const { ask } = shared
    // These names are stored with an escape, and one of them ends the page.
    const names = Array.from({ length: filesPerPage + 2 }, (_, at) => `n${String(at).padStart(3, '0')} `)
    const { capability } = await system.files.put('/many/z', 'abc', { parents: true })
    await enterAll(system, '/many', names, capability)
    const first = await ask('folder', { path: '/many' })
    const second = await ask('folder', { path: '/many', after: first?.next })
    assert.deepEqual([first?.rows.length, second?.next], [filesPerPage, undefined])
    assert.deepEqual(
      [first, second].flatMap((page) => page?.rows.map(({ name, sizeBytes }) => [name, sizeBytes])),
      [...names, 'z'].map((name) => [name, 3]),
    )
    for (const path of ['/absent', '/many/z/below'])
      assert.deepEqual([await ask('file', { path }), await ask('folder', { path })], [null, null])
    await assert.rejects(ask('folder', { path: '/many', after: 'a/b' }), { code: 'name-invalid' })
    await assert.rejects(ask('file', { path: '/many/..' }), { code: 'name-invalid' })
  })

  it('stores an upload, and sends it back only as an attachment', async () => {
    const { upload, download } = shared
    const path = `/new/folder/${oddName}`
    for (const bytes of [randomBytes(2_200_000), Buffer.alloc(0), Buffer.from('<script>alert(1)</script>')]) {
      assert.equal((await upload({ path, overwrite: '' }, bytes)).status, 200)
      const response = await download(path)
      assert.ok(bytes.equals(await response.bytes()))
      const [, name = ''] =
        /^attachment; filename\*=UTF-8''([\w%.!~-]+)$/.exec(response.headers.get('content-disposition') ?? '') ?? []
      assert.equal(decodeURIComponent(name), oddName)
      assert.equal(response.headers.get('content-type'), 'application/octet-stream')
      assert.equal(response.headers.get('x-content-type-options'), 'nosniff')
      assert.match(String(response.headers.get('content-security-policy')), /sandbox$/)
    }
    assert.equal(await refusalOf(upload({ path }, 'other')), '422 name-exists')
    assert.equal(await refusalOf(upload({}, 'other')), '422 option-invalid')
    assert.equal(await refusalOf(download('/new')), '422 wrong-kind')
    assert.equal(await refusalOf(download('/new/absent')), '422 name-unknown')
  })

  it('gives the contents behind a link, and does not replace a write-protected file', async () => {
    await system.files.put('/raw/run', 'old', { mode: 0o444, parents: true })
    await system.files.put('/raw/latest', 'run', { isSymbolicLink: true })
    assert.match(await refusalOf(shared.upload({ path: '/raw/run', overwrite: '' }, 'new')), /access-refused/)
    assert.equal(await (await shared.download('/raw/latest')).text(), 'old')
  })

  it('transfers files only for its own page, with a session, and uploads only if changes are allowed', async () => {
    await system.files.put('/guarded', 'secret')
    const { url, upload, download } = shared
    const target = { path: '/guarded', overwrite: '' }
    assert.equal(await refusalOf(upload(target, 'x', { cookie: '' })), '401 session-absent')
    assert.equal(await refusalOf(upload(target, 'x', { origin: 'http://127.0.0.1:1' })), '403 origin-refused')
    assert.equal(await refusalOf(download('/guarded', { referer: url, cookie: '' })), '401 session-absent')
    for (const headers of [{}, { referer: 'http://127.0.0.1:1/' }, { 'sec-fetch-site': 'same-site' }])
      assert.equal(await refusalOf(download('/guarded', headers)), '403 origin-refused')
    const reading = await serve({ allowChanges: false })
    assert.equal(await refusalOf(reading.upload(target, 'x')), '403 read-only')
    assert.equal(await (await reading.download('/guarded', { 'sec-fetch-site': 'same-origin' })).text(), 'secret')
  })

  it("reaches only what the console's capability does", async () => {
    await system.files.put('/team/plan', 'plan', { parents: true })
    await system.files.put('/outside', 'secret')
    const { ask, upload, download } = await serve({ capability: (await system.files.stat('/team')).capability })
    assert.equal(await (await download('/plan')).text(), 'plan')
    assert.equal(await ask('file', { path: '/outside' }), null)
    for (const name of ['overview', 'problems'] as const) await assert.rejects(ask(name, {}), { code: 'right-missing' })
    assert.equal(await refusalOf(download('/../outside')), '422 name-invalid')
    await upload({ path: '/outside' }, 'inside')
    assert.deepEqual(
      [await system.files.text('/outside'), await system.files.text('/team/outside')],
      ['secret', 'inside'],
    )
  })

  it('keeps the old file if an upload breaks off, or a body parser has read it', async () => {
    await system.files.put('/kept', 'old')
    const { url, server, headers, upload } = await serve({}, (next) => (incoming, response) => {
      if (incoming.headers['x-parsed'] === undefined) next(incoming, response)
      else void text(incoming).then(() => next(incoming, response))
    })
    assert.equal(
      await refusalOf(upload({ path: '/kept', overwrite: '' }, 'new', { 'x-parsed': '1' })),
      '400 input-refused',
    )
    const sent = request(`${url}api/upload?path=/kept&overwrite`, { method: 'POST', headers }).on('error', () => {})
    sent.write('a beginning')
    const [, response] = await once(server, 'request')
    const answered = Promise.withResolvers<number>()
    response.writeHead = (status: number) => (answered.resolve(status), response)
    sent.destroy()
    assert.notEqual(await answered.promise, 200)
    assert.equal(await system.files.text('/kept'), 'old')
  })

  it('shows, changes and verifies the copies of a file', async () => {
    const { ask } = shared
    const path = '/copied'
    await system.files.put(path, 'copies')
    const found = await ask('fileCopies', { path })
    assert.deepEqual([found.state, found.wanted, found.hosts], ['ok', 2, [{ name: system.members()[0]?.host }]])
    assert.equal((await ask('setFileCopies', { path, copies: 3 })).wanted, 3)
    await assert.rejects(ask('setFileCopies', { path, copies: 0 }), { code: 'option-invalid' })
    assert.equal((await ask('verifyFile', { path })).damaged, 0)
    await assert.rejects(ask('fileCopies', { path: '/' }), { code: 'wrong-kind' })
  })

  it('brings back a deleted file, and a replaced one under another name', async () => {
    const { ask } = shared
    for (const content of ['first', 'second']) await system.files.put('/bin/replaced', content, { parents: true })
    await system.files.put('/bin/removed', 'gone')
    await system.files.remove('/bin/removed')
    const { rows } = await ask('deletedFiles', { path: '/bin' })
    const [removed, replaced] = rows.map(({ path, version }) => ({ path, version }))
    assert.ok(removed !== undefined && replaced !== undefined)
    assert.deepEqual((await ask('deletedFiles', { path: '/bin', skip: 1 })).rows, rows.slice(1))
    assert.equal(await ask('undelete', removed), '/bin/removed')
    await assert.rejects(ask('undelete', replaced), { code: 'name-exists' })
    await ask('undelete', { ...replaced, as: 'older' })
    assert.deepEqual(
      [await system.files.text('/bin/removed'), await system.files.text('/bin/older')],
      ['gone', 'first'],
    )
    assert.deepEqual((await ask('deletedFiles', { path: '/absent/below' })).rows, [])
  })

  it('uploads, downloads and brings back a file with an odd name in a browser', withBrowser, async () => {
    await using browser = await launchBrowser()
    const page = await newPage(browser)
    await page.goto(`${shared.link()}/files?path=/browser`)
    const dialog = page.getByRole('dialog')
    const name = oddName.trim()
    const upload = async (content: string): Promise<void> => {
      await page
        .getByLabel('Files to upload')
        .setInputFiles({ name, mimeType: 'text/html', buffer: Buffer.from(content) })
      await page.getByRole('button', { name: 'Upload 1 file' }).click()
      await dialog.getByRole('button', { name: 'Upload' }).click()
    }
    await upload('first')
    await dialog.waitFor({ state: 'detached' })
    const link = page.getByRole('link', { name, exact: true })
    await link.waitFor()
    await upload('<script>alert(2)</script>')
    await dialog.getByRole('alert').getByText('exists already').waitFor()
    await dialog.getByRole('checkbox').check()
    await dialog.getByRole('button', { name: 'Upload' }).click()
    await dialog.waitFor({ state: 'detached' })
    await assertUsable(page)

    await link.click()
    await page.getByText('has its copies').waitFor()
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('link', { name: 'Download' }).click(),
    ])
    assert.equal(await text(await download.createReadStream()), '<script>alert(2)</script>')
    await assertUsable(page)

    await page.getByRole('link', { name: 'Deleted and replaced' }).click()
    await page.getByRole('button', { name: 'Bring back' }).click()
    await dialog.getByRole('checkbox').check()
    await dialog.getByRole('button', { name: 'Bring back' }).click()
    await dialog.waitFor({ state: 'detached' })
    assert.equal(await system.files.text(`/browser/${name}`), 'first')
  })
})
