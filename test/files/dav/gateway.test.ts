/** What litmus does not ask of a WebDAV gateway: credentials, several gateways, bad input and failures. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, rename, utimes, writeFile } from 'node:fs/promises'
import { Agent, type ClientRequest, createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { crc32, deflateSync } from 'node:zlib'
import { CardumenError } from '../../../src/base/cardumen-error.ts'
import { Capability, defineService, type System } from '../../../src/cardumen.ts'
import {
  breakDavLocks,
  createDavPassword,
  type DavLock,
  type DavPassword,
  davHandler,
  listDavLocks,
  serveDav,
  type ServedHttp,
} from '../../../src/http.ts'
import { exportFolder } from '../../../src/files/node/export/export-folder.ts'
import { FileService } from '../../../src/files/storage/interface.ts'
import { Sandbox } from '../../cli/fixtures/sandbox.ts'
import { slow } from '../../support/effort.ts'
import { until } from '../../support/until.ts'
import { enterAll } from '../fixtures/many-names.ts'
import { startGateway } from './fixtures/gateway-process.ts'
import { foreignNames } from './fixtures/names.ts'

type Headers = Readonly<Record<string, string | number>>
type Answer = Pick<IncomingMessage, 'headers'> & { readonly status: number | undefined; readonly body: string }

const token = 'a-token-of-the-test'
const lockInfo = '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'
const askingChecksums = '<propfind xmlns="DAV:"><prop><checksums xmlns="http://owncloud.org/ns"/></prop></propfind>'
const setting = (xml: string): string => `<propertyupdate xmlns="DAV:"><set><prop>${xml}</prop></set></propertyupdate>`
const holding = ({ headers }: Answer): Headers => ({ if: `(${String(headers['lock-token'])})` })

/** Sends paths as they are written, which `fetch` would not. */
class Client {
  readonly #url: string
  readonly #authorization: string

  constructor(url: string, secret: string | Capability) {
    this.#url = url
    this.#authorization =
      typeof secret === 'string' ? `Basic ${btoa(`anyone:${secret}`)}` : `Bearer ${Capability.toText(secret)}`
  }

  begin(method: string, path: string, headers: Headers = {}): ClientRequest {
    // A connection of its own: one that is used again may be closed by the server just then.
    const agent = new Agent({ keepAlive: true })
    return request(this.#url, { agent, method, path, headers: { authorization: this.#authorization, ...headers } })
  }

  send(method: string, path: string, headers: Headers = {}, body: string | Buffer = ''): Promise<Answer> {
    return answerTo(this.begin(method, path, { 'content-length': Buffer.byteLength(body), ...headers }).end(body))
  }

  async status(...given: Parameters<Client['send']>): Promise<number | undefined> {
    return (await this.send(...given)).status
  }

  async list(path: string): Promise<string[]> {
    const { body } = await this.send('PROPFIND', path, { depth: 1 })
    const hrefs = [...body.matchAll(/<D:response><D:href>(.*?)</g)].slice(1)
    return hrefs.map(([, href = '']) => decodeURIComponent(href.slice(path.length))).sort()
  }
}

async function answerTo(sent: ClientRequest): Promise<Answer> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

describe('a WebDAV gateway', () => {
  const sandbox = new Sandbox()
  let system: System
  let served: ServedHttp
  let client: Client

  before(async () => {
    system = await sandbox.member('m1')
    await system.files.put('/secret', 'outside')
    await system.files.mkdir('/shared')
    served = await serveDav(system, { root: '/shared', token, acceptCapabilities: true })
    client = new Client(served.url, token)
  })
  after(() => sandbox[Symbol.asyncDispose]())

  const put = (path: string, content = 'old'): Promise<unknown> =>
    system.files.put(`/shared${path}`, content, { parents: true })
  const capabilityOf = async (path: string): Promise<Capability> =>
    (await system.files.stat(`/shared${path}`)).capability

  it('gives back the names of Windows, macOS and Linux as they came', slow, async () => {
    await client.send('MKCOL', '/names')
    await client.send('MKCOL', '/names-moved')
    for (const name of foreignNames) {
      const step = encodeURIComponent(name)
      assert.equal(await client.status('PUT', `/names/${step}`, {}, name), 201, name)
      assert.equal(await client.status('MOVE', `/names/${step}`, { destination: `/names-moved/${step}` }), 201, name)
      assert.equal((await client.send('GET', `/names-moved/${step}`)).body, name)
    }
    assert.deepEqual(await client.list('/names-moved/'), foreignNames.toSorted())
  })

  it('moves a hard link over a file of another folder', async () => {
    await put('/twins/a', 'linked')
    await put('/single/a', 'replaced')
    const link = { original: 'a', expected: (await system.files.stat('/shared/twins/a')).version, name: 'b' }
    const { connection } = system.internals.directories
    await connection.change(await capabilityOf('/twins'), {}, (directory, call) => directory.link(link, call))
    assert.equal(await client.status('MOVE', '/twins/b', { destination: '/single/a' }), 204)
    assert.deepEqual([await client.list('/twins/'), (await client.send('GET', '/single/a')).body], [['a'], 'linked'])
  })

  it('lists a folder that takes several pieces', slow, async () => {
    const names = Array.from({ length: 130 }, (_, at) => `f${at}`)
    await put('/many/f0')
    await enterAll(system, '/shared/many', names.slice(1), await capabilityOf('/many/f0'))
    assert.deepEqual(await client.list('/many/'), names.sort())
    assert.equal(await client.status('PROPFIND', '/many/', { depth: 'infinity' }), 403)
  })

  it('refuses URLs and destinations that would leave the root or are not names', async () => {
    await put('/urls/a')
    for (const path of ['/../secret', '/%2e%2e/secret', '/urls/..%2f..%2fsecret', '/urls%2Fa', '/a%00', '/%ff', '/./a'])
      for (const destination of [path, served.url + path.slice(1)]) {
        assert.equal(await client.status('GET', destination), 400, destination)
        assert.equal(await client.status('MOVE', '/urls/a', { destination }), 400, destination)
      }
    assert.equal(await client.status('PUT', `/${'n'.repeat(256)}`), 400)
    assert.equal(await client.status('COPY', '/urls/a', { destination: 'http://other.invalid/b' }), 502)
    assert.equal(await client.status('COPY', '/urls', { destination: '/urls/inner' }), 403)
    assert.equal(await client.status('MOVE', '/urls/a', { destination: '/urls' }), 403)
    assert.equal(await client.status('DELETE', '/'), 403)
    assert.deepEqual([await client.list('/urls/'), await system.files.text('/secret')], [['a'], 'outside'])
  })

  it('refuses other hosts, other origins and wrong credentials, and does not let a stored page run', async () => {
    await put('/page.html', '<script></script>')
    const { headers } = await client.send('GET', '/page.html')
    assert.deepEqual(
      [headers['content-type'], headers['x-content-type-options']],
      ['application/octet-stream', 'nosniff'],
    )
    assert.match(String(headers['content-security-policy']), /^sandbox;/)
    assert.equal(await client.status('GET', '/page.html', { host: 'other.invalid' }), 403)
    assert.equal(await client.status('GET', '/page.html', { origin: 'null' }), 403)
    const refused = await new Client(served.url, `${token}x`).send('GET', '/page.html')
    assert.deepEqual([refused.status, refused.headers['www-authenticate']?.slice(0, 5)], [401, 'Basic'])
    await using tokenOnly = await serveDav(system, { token })
    assert.equal(await new Client(tokenOnly.url, system.directory.capability).status('GET', '/secret'), 401)
    for (const options of [
      {},
      { token: 'short' },
      { acceptCapabilities: true, root: '/shared' },
      { token, path: 'dav' },
    ])
      assert.throws(() => davHandler(system, options), { code: 'option-invalid' })
  })

  it('gives a request only the rights of its capability, until that is revoked', async () => {
    await put('/rights/a')
    const folder = await capabilityOf('/rights')
    const capability = folder.restrict({ rights: ['read', 'other'] })
    const readers = [capability, Capability.toText(capability), await createDavPassword(system, capability)].map(
      (secret) => new Client(served.url, secret),
    )
    for (const reader of readers) assert.equal((await reader.send('GET', '/a')).body, 'old')
    for (const limited of [capability, folder.restrict({ operations: ['lookup', 'list', 'sequence'] })]) {
      const reader = new Client(served.url, limited)
      for (const method of ['PUT', 'DELETE', 'COPY', 'MOVE', 'LOCK', 'PROPPATCH'])
        assert.equal(await reader.status(method, '/a', { destination: '/b' }), 403, method)
      assert.equal(await reader.status('MKCOL', '/b'), 403)
      assert.equal(await reader.status('LOCK', '/', {}, lockInfo), 403)
    }
    await system.revoke(folder, { branch: capability })
    for (const reader of readers)
      for (const method of ['GET', 'OPTIONS']) assert.equal(await reader.status(method, '/'), 401)
  })

  it('lists passwords without their secrets, and removes one by its id', slow, async () => {
    await put('/listed/deep/a')
    await put('/ended/a')
    const ended = await capabilityOf('/ended')
    const reading = ended.restrict({ rights: ['read', 'other'] })
    const secrets = [
      await createDavPassword(system, await capabilityOf('/listed/deep')),
      await createDavPassword(system, reading),
    ]
    await system.revoke(ended, { branch: reading })
    const { stdout } = await sandbox.run(['dav', '--passwords', '--json'])
    const [valid, refused] = (JSON.parse(stdout) as { passwords: DavPassword[] }).passwords.slice(-2)
    assert.deepEqual([valid?.path, valid?.isValid], ['/shared/listed/deep', true])
    assert.deepEqual([refused?.path, refused?.isValid], ['/shared/ended', false])
    assert.ok(secrets.every((secret) => !stdout.includes(secret)))
    assert.equal(await new Client(served.url, valid?.id ?? '').status('GET', '/a'), 401)
    const removal = ['dav', '--remove-password', valid?.id ?? '']
    assert.deepEqual([(await sandbox.run(removal)).code, (await sandbox.run(removal)).code], [0, 1])
    assert.equal(await new Client(served.url, secrets[0] ?? '').status('GET', '/a'), 401)
  })

  it('accepts a password of the command line until it is removed', slow, async () => {
    await put('/ana/a')
    const { stdout: input } = await sandbox.run(['dav', '/shared/ana', '--new-password'])
    const ana = new Client(served.url, input.trim())
    assert.deepEqual(await ana.list('/'), ['a'])
    assert.equal((await sandbox.run(['dav', '--remove-password'], { input })).code, 0)
    assert.equal(await ana.status('GET', '/a'), 401)
    for (const args of [['/secret'], ['--new-password'], ['--token-env', 'UNSET']])
      assert.notEqual((await sandbox.run(['dav', ...args])).code, 0, args.join(' '))
  })

  it('answers ranges and conditions', async () => {
    const { etag = '' } = (await client.send('PUT', '/digits', {}, '0123456789')).headers
    const { 'last-modified': date = '' } = (await client.send('HEAD', '/digits')).headers
    const cases: readonly (readonly [Headers, number, string?])[] = [
      [{ range: 'bytes=2-4' }, 206, '234'],
      [{ range: 'bytes=8-' }, 206, '89'],
      [{ range: 'bytes=-3' }, 206, '789'],
      [{ range: 'bytes=9-99', 'if-range': etag }, 206, '9'],
      [{ range: 'bytes=2-4', 'if-range': '"old"' }, 200, '0123456789'],
      [{ range: 'bytes=2-4', 'if-range': date }, 200, '0123456789'],
      [{ range: 'bytes=2-4', 'if-unmodified-since': date }, 200, '0123456789'],
      [{ range: 'bytes=2-4', 'if-unmodified-since': date, 'if-match': etag }, 206, '234'],
      [{ range: 'bytes=0-1,4-5' }, 200, '0123456789'],
      [{ range: 'bytes=10-' }, 416],
      [{ 'if-none-match': `"old", W/${etag}` }, 304, ''],
      [{ 'if-modified-since': 'Fri, 01 Jan 2100 00:00:00 GMT' }, 304],
      [{ 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' }, 412],
      [{ 'if-unmodified-since': '0' }, 200],
      [{ 'if-modified-since': '2100-01-01' }, 200],
      [{ 'if-match': '"old"' }, 412],
      [{ if: '(unclosed' }, 400],
    ]
    for (const [headers, status, body] of cases) {
      const answer = await client.send('GET', '/digits', headers)
      assert.deepEqual([answer.status, answer.body], [status, body ?? answer.body], JSON.stringify(headers))
    }
    assert.equal(await client.status('MOVE', '/digits', { 'if-match': etag, destination: '/figures' }), 201)
  })

  it('does not continue a download from a file that changes after its tag was checked', async () => {
    let modifiedMs = 1
    await using served = await system.serve(FileService, {
      stat: () => ({ sizeBytes: 4, modifiedMs, digest: undefined }),
      async *read() {
        modifiedMs++
        yield Buffer.from('BB')
      },
    })
    await system.files.link('/shared/changing', served.capability)
    const { etag = '' } = (await client.send('HEAD', '/changing')).headers
    const status = await client.status('GET', '/changing', { range: 'bytes=2-', 'if-range': etag })
    await system.directory.remove('/shared/changing')
    assert.equal(status, 409)
  })

  it('lets one of several conditional writers win, and all unconditional ones', async () => {
    const race = async (headers: Headers, round: string): Promise<unknown[]> =>
      (await Promise.all([1, 2, 3, 4].map((n) => client.status('PUT', '/raced', headers, round + n)))).sort(
        (a = 0, b = 0) => a - b,
      )
    assert.deepEqual(await race({ 'if-none-match': '*' }, 'a'), [201, 412, 412, 412])
    const { etag = '' } = (await client.send('HEAD', '/raced')).headers
    assert.deepEqual(await race({ 'if-match': etag }, 'b'), [204, 412, 412, 412])
    assert.deepEqual(await race({}, 'c'), [204, 204, 204, 204])
  })

  it('keeps the old version if an upload is cut off, or the file is locked meanwhile', async (test) => {
    await put('/upload')
    const drafts = test.mock.method(system.internals.contents, 'openDraft')
    const begun = async (): Promise<ClientRequest> => {
      const count = drafts.mock.callCount()
      const upload = client.begin('PUT', '/upload').on('error', () => undefined)
      upload.write(randomBytes(3_000_000))
      await until(() => drafts.mock.callCount() > count, 'the upload is being stored')
      return upload
    }
    const cut = await begun()
    const draft = await drafts.mock.calls[0]?.result
    assert.ok(draft)
    const discards = test.mock.method(draft, 'discard')
    cut.destroy()
    await until(() => discards.mock.callCount() > 0, 'its draft is discarded')
    const late = await begun()
    assert.equal(await client.status('LOCK', '/upload', {}, lockInfo), 200)
    assert.equal((await answerTo(late.end())).status, 423)
    assert.equal(await system.files.text('/shared/upload'), 'old')
  })

  it('keeps the old version unless an upload is whole, and has the length and checksums that it claims', async () => {
    const sumOf = (algorithm: string, body: string, as: 'hex' | 'base64' = 'base64'): string =>
      hash(algorithm, body, as)
    const claimsFor = (body: string): readonly Headers[] => [
      { 'x-expected-entity-length': body.length },
      { 'oc-total-length': body.length },
      { 'content-md5': sumOf('md5', body) },
      { 'oc-checksum': `SHA1:${sumOf('sha1', body, 'hex')}` },
      { 'oc-checksum': `ADLER32:${deflateSync(body).subarray(-4).toString('hex')}` },
      { 'oc-checksum': `CRC32:${crc32(body).toString(16)}` },
      { digest: `unixsum=1, SHA=${sumOf('sha1', body)}` },
      { 'content-digest': `sha-256=:${sumOf('sha256', body)}:` },
      { 'repr-digest': `other=:AA==:,sha-512=:${sumOf('sha512', body)}:` },
    ]
    const inChunks = async (headers: Headers, trailers = {}): Promise<unknown> => {
      const upload = client.begin('PUT', '/checked', headers)
      upload.write('new')
      upload.addTrailers(trailers)
      return (await answerTo(upload.end())).status
    }
    await put('/checked')
    for (const headers of [...claimsFor('newer'), { 'content-md5': '?' }, { 'content-range': 'bytes 0-2/5' }]) {
      const statuses = [await client.status('PUT', '/checked', headers, 'new'), await inChunks(headers)]
      assert.deepEqual(statuses, [400, 400], JSON.stringify(headers))
    }
    assert.equal(await inChunks({}, { 'content-digest': `sha-256=:${sumOf('sha256', 'newer')}:` }), 400)
    assert.equal(await inChunks({ 'content-encoding': 'gzip' }), 415)
    assert.equal(await inChunks({ 'transfer-encoding': 'gzip, chunked' }), 501)
    assert.equal(await system.files.text('/shared/checked'), 'old')
    for (const headers of claimsFor('new')) assert.equal(await inChunks(headers), 204, JSON.stringify(headers))
    assert.equal((await client.send('GET', '/checked')).headers['repr-digest'], `sha-256=:${sumOf('sha256', 'new')}:`)
  })

  it('gives the checksums of the current contents, however they were stored', async () => {
    for (const [content, store] of Object.entries({
      sent: () => client.send('PUT', '/summed', {}, 'sent'),
      put: () => put('/summed', 'put'),
    })) {
      await store()
      const [sha1, md5] = ['sha1', 'md5'].map((algorithm) => hash(algorithm, content))
      assert.match(
        (await client.send('PROPFIND', '/summed', {}, askingChecksums)).body,
        new RegExp(`>SHA1:${sha1} MD5:${md5}<`),
      )
      const claiming = async (sum?: string): Promise<string> => {
        const xml = `<checksums xmlns="http://owncloud.org/ns"> <checksum>SHA1:${sum}</checksum> </checksums>`
        return (await client.send('PROPPATCH', '/summed', {}, setting(xml))).body
      }
      assert.match((await claiming(sha1)) + (await claiming(md5)), / 200 .* 409 /s)
    }
  })

  it('gives the checksums and the tag of an exported file, also after a change that keeps its size and time', async () => {
    const folder = join(sandbox.folder, 'exported')
    await mkdir(folder)
    await using _exported = await exportFolder(system, folder, '/shared/exported')
    let etag = '"none"'
    for (const content of ['one', 'two']) {
      await writeFile(join(folder, 'next'), content)
      await utimes(join(folder, 'next'), 1, 1)
      await rename(join(folder, 'next'), join(folder, 'a'))
      const md5 = hash('md5', content)
      const isListed = async () =>
        (await client.send('PROPFIND', '/exported/', { depth: 1 }, askingChecksums)).body.includes(md5)
      await until(isListed, 'the checksum is listed')
      const resume = (): Promise<Answer> => client.send('GET', '/exported/a', { range: 'bytes=1-', 'if-range': etag })
      const whole = await resume()
      etag = whole.headers.etag ?? ''
      assert.deepEqual([whole.body, (await resume()).body], [content, content.slice(1)])
    }
  })

  it('sets the time of a file when it says so, and refuses otherwise', async () => {
    await put('/timed/a')
    const windows = (date: string): string =>
      `<Win32LastModifiedTime xmlns="urn:schemas-microsoft-com:">${date}</Win32LastModifiedTime>`
    for (const [path, xml, statuses, seconds] of [
      ['/timed/a', '<lastmodified>-5</lastmodified>', '200', -5],
      ['/timed/a', '<getlastmodified>Thu, 01 Jan 1970 00:00:07 GMT</getlastmodified>', '200', 7],
      ['/timed/a', `${windows('Thu, 01 Jan 1970 00:00:09 GMT')}<a/>`, '200,200', 9],
      ['/timed/a', '<lastmodified>soon</lastmodified>', '409', 9],
      ['/timed/a', '<lastmodified>1</lastmodified><getetag/>', '424,403', 9],
      ['/timed', '<lastmodified>1</lastmodified>', '403', 9],
    ] as const) {
      const { body } = await client.send('PROPPATCH', path, {}, setting(xml))
      assert.equal(body.match(/(?<=HTTP\/1.1 )\d+/g)?.join(), statuses, xml)
      assert.equal((await system.files.stat('/shared/timed/a')).modifiedMs, seconds * 1_000, xml)
    }
    await client.send('PUT', '/timed/a', { 'x-oc-mtime': -1 })
    const { body } = await client.send(
      'PROPFIND',
      '/timed/a',
      {},
      `<propfind xmlns="DAV:"><prop>${windows('')}</prop></propfind>`,
    )
    assert.ok(body.includes(windows('Wed, 31 Dec 1969 23:59:59 GMT')), body)
  })

  it('lists one name on a line, without control characters', async () => {
    await put('/text/a\nb\u001b[2J')
    assert.equal((await client.send('GET', '/text/')).body, 'a\\nb\\u001b[2J\n')
  })

  it('refreshes and ends a lock whose token comes without brackets', async () => {
    const bare = String((await client.send('LOCK', '/bare', {}, lockInfo)).headers['lock-token']).slice(1, -1)
    assert.ok((await client.send('LOCK', '/bare', { if: bare }, lockInfo)).body.includes(bare))
    assert.equal(await client.status('UNLOCK', '/bare', { 'lock-token': bare }), 204)
    assert.equal(await client.status('PUT', '/bare'), 204)
  })

  it('lets an operator list locks, and break them by token or path', slow, async () => {
    await put('/held/inner/a')
    const owned = lockInfo.replace('</lockinfo>', '<owner><href>Ana &amp; Ben</href></owner>$&')
    await client.send('LOCK', '/held/inner/a', {}, owned)
    await new Client(served.url, await capabilityOf('/held')).send('LOCK', '/b', {}, lockInfo)
    const { locks } = await sandbox.json<{ locks: DavLock[] }>(['dav', '/shared/held', '--locks'])
    const found = Object.fromEntries(locks.map(({ path, owner }) => [path, owner]))
    assert.deepEqual(found, { '/shared/held/inner/a': 'Ana & Ben', '…/b': '' })
    assert.match((await sandbox.run(['dav', '--break-lock', '/shared/held/inner'])).stderr, /^Broke .*inner\/a\.\n$/)
    assert.deepEqual([await client.status('PUT', '/held/inner/a'), await client.status('PUT', '/held/b')], [204, 423])
    const left = (await listDavLocks(system, '/shared/held/b'))[0]?.token ?? ''
    await breakDavLocks(system, left)
    assert.equal(await client.status('PUT', '/held/b'), 204)
    await assert.rejects(breakDavLocks(system, left), { code: 'name-unknown' })
  })

  it('shows a symbolic link as the file behind it, within its root, and changes only the link', async () => {
    await put('/linked/run', 'contents')
    for (const [name, target] of Object.entries({ latest: 'run', here: '.', out: '../../secret' }))
      await system.files.put(`/shared/linked/${name}`, target, { isSymbolicLink: true })
    for (const path of ['latest', 'here/run'])
      assert.equal((await client.send('GET', `/linked/${path}`)).body, 'contents')
    for (const path of ['out', 'here']) assert.equal(await client.status('GET', `/linked/${path}`), 409)
    assert.equal((await client.send('PROPFIND', '/linked/', { depth: 1 })).body.match(/contentlength>8</g)?.length, 2)
    assert.equal(await client.status('MOVE', '/linked/latest', { destination: '/linked/out' }), 204)
    assert.equal(await system.files.text('/shared/linked/out'), 'run')
    assert.equal(await client.status('DELETE', '/linked/out'), 204)
    assert.deepEqual(await client.list('/linked/'), ['here', 'run'])
  })

  it('leaves what is write-protected', async () => {
    await put('/guarded/other')
    await system.files.put('/shared/guarded/raw', 'old', { mode: 0o444 })
    for (const [method, path] of [
      ['PUT', '/guarded/raw'],
      ['DELETE', '/guarded/raw'],
      ['DELETE', '/guarded/'],
      ['COPY', '/guarded/other'],
      ['MOVE', '/guarded/other'],
    ] as const)
      assert.equal(await client.status(method, path, { destination: '/guarded/raw' }), 403, `${method} ${path}`)
    assert.equal(await system.files.text('/shared/guarded/raw'), 'old')
  })

  it('has the commands respect a lock, until it is broken as they say', slow, async () => {
    await put('/edited/plan', 'old')
    await client.send('LOCK', '/edited/plan', {}, lockInfo)
    const { stderr } = await sandbox.shell(
      'echo new | cardumen put - /shared/edited/plan; cardumen rm -rf /shared/edited; cardumen mv /shared/edited/plan /plan',
    )
    assert.equal(stderr.match(/is locked by a WebDAV client/g)?.length, 3, stderr)
    assert.equal(await system.files.text('/shared/edited/plan'), 'old')
    await sandbox.shell(`${/cardumen dav .*/.exec(stderr)?.[0]} && printf new | cardumen put - /shared/edited/plan`)
    assert.equal(await system.files.text('/shared/edited/plan'), 'new')
  })

  it('answers 507 when the disk is full, also in the middle of an upload', async (test) => {
    await put('/full')
    for (const step of ['openDraft', 'commit'] as const)
      test.mock.method(system.internals.contents, step, () =>
        Promise.reject(new CardumenError('disk-full', 'The disk is full.')),
      )
    for (const body of ['new', randomBytes(8_000_000)]) assert.equal(await client.status('PUT', '/full', {}, body), 507)
    assert.equal((await client.send('GET', '/full')).body, 'old')
  })

  it('hides loops and other objects, and neither copies nor deletes through them', async () => {
    await put('/loop/inner/a')
    await system.directory.enter('/shared/loop/inner/up', await capabilityOf('/loop'))
    assert.deepEqual(await client.list('/loop/inner/'), ['a'])
    for (const [method, path] of [
      ['GET', '/loop/inner/up/'],
      ['COPY', '/loop'],
      ['DELETE', '/loop/inner'],
    ] as const)
      assert.equal(await client.status(method, path, { destination: '/unrolled' }), 508, method)
    await system.files.mkdir('/shared/objects')
    await system.directory.enter(
      '/shared/objects/service',
      (await system.serve(defineService('idle', { ping: {} }), { ping() {} })).capability,
    )
    assert.deepEqual(await client.list('/objects/'), [])
    assert.equal(await client.status('PUT', '/objects/service'), 403)
    assert.equal(await client.status('DELETE', '/objects'), 403)
  })

  it('lists an object that does not answer, and answers 503 for it', slow, async () => {
    await put('/away/own')
    const away = await system.serve(defineService('away', {}), {})
    await system.directory.enter('/shared/away/export', away.capability)
    await away.close()
    assert.deepEqual(await client.list('/away/'), ['export/', 'own'])
    const headers = { destination: '/elsewhere', depth: 'infinity' }
    for (const method of ['PROPFIND', 'GET', 'COPY', 'MOVE', 'DELETE'])
      for (const path of ['/away/export', '/away/export/a'])
        assert.equal(await client.status(method, path, headers), 503, `${method} ${path}`)
    for (const method of ['COPY', 'DELETE']) assert.equal(await client.status(method, '/away', headers), 503, method)
    await system.files.remove('/shared/away', { recursive: true })
  })

  it('gives no column more rights by a move or a copy than the source and the destination gave', slow, async () => {
    let count = 0
    for (const method of ['MOVE', 'COPY'])
      for (const [source, destination, hidden] of [
        ['/a', '', '/a'],
        ['/a', '/b', '/a'],
        ['/a', '/b', '/b'],
        ['/a/in', '', '/a'],
        ['/a/in', '/b/in', '/b'],
        ['/a', '/b/in', '/b'],
      ] as const) {
        const top = `/rights-${count++}`
        for (const path of [source, destination]) if (path !== '') await put(top + path)
        await system.directory.chmod(`/shared${top}${hidden}`, ['all'])
        await client.send(method, `${top}/a`, { destination: `${top}/b`, 'if-match': '*' })
        assert.deepEqual((await system.files.getMasks(`/shared${top}/b`))?.slice(1), [0, 0, 0], `${method} ${count}`)
      }
  })

  it('removes only the link of a folder that has a name elsewhere', async () => {
    await put('/linked/archive/a')
    await put('/linked/source/b')
    for (const [method, path] of [
      ['DELETE', '/linked/scratch'],
      ['COPY', '/linked/source'],
      ['MOVE', '/linked/source'],
    ] as const) {
      await system.files.mkdir('/shared/linked/scratch', { parents: true })
      await system.directory.enter(
        '/shared/linked/scratch/link',
        (await system.files.stat('/shared/linked/archive')).capability,
      )
      assert.equal(await client.status(method, path, { destination: '/linked/scratch' }), 204)
      assert.deepEqual(await client.list('/linked/archive/'), ['a'])
    }
  })

  it('finds a name whose accents are stored in another form', async () => {
    await put('/an\u0303o/cancio\u0301n', 'mac')
    const typed = encodeURI('/a\u00f1o/canci\u00f3n')
    assert.equal((await client.send('GET', typed)).body, 'mac')
    assert.equal(await client.status('PUT', typed, { 'if-match': '*' }), 204)
    assert.equal(await client.status('DELETE', typed), 204)
    assert.deepEqual(await Array.fromAsync(system.files.list('/shared/an\u0303o')), [])
  })

  it('keeps a lock after its gateway is killed, for gateways with another root', slow, async () => {
    await put('/locks/inner/a')
    const { child, url, password } = await startGateway(sandbox, '/shared/locks')
    const lock = await new Client(url, password).send('LOCK', '/inner/a', {}, lockInfo)
    assert.equal(await client.status('PUT', '/locks/inner/a'), 423)
    child.kill('SIGKILL')
    await once(child, 'exit')
    for (const method of ['DELETE', 'MOVE'])
      assert.equal(await client.status(method, '/locks', { destination: '/b' }), 423)
    assert.equal(await client.status('LOCK', '/locks', {}, lockInfo), 423)
    assert.equal(await client.status('PUT', '/locks/inner/a', holding(lock)), 423, 'the token, but another capability')
    await using restarted = await serveDav(system, { root: '/shared/locks', token })
    const holder = new Client(restarted.url, token)
    assert.equal(await holder.status('PUT', '/inner/a', holding(lock)), 204)
    await put('/locks/inner/a', 'programs are not bound')
    assert.equal(await holder.status('DELETE', '/inner/a', holding(lock)), 204)
    assert.equal(await client.status('PUT', '/locks/inner/a'), 201)
  })

  it('grants a lock to one of two gateways, and ends it after its time', slow, async () => {
    await using second = await serveDav(system, { root: '/shared', token })
    const both = [client, new Client(second.url, token)]
    const answers = await Promise.all([...both, ...both].map((each) => each.send('LOCK', '/contested', {}, lockInfo)))
    const [granted, ...others] = answers.filter(({ status }) => status !== 423)
    assert.ok(granted !== undefined && others.length === 0)
    assert.equal(await client.status('LOCK', '/contested', { ...holding(granted), timeout: 'Second-1' }), 200)
    await until(async () => (await client.status('PUT', '/contested')) === 204, 'the lock has ended')
  })

  it('keeps properties through PUT, COPY and MOVE, and sweeps those of removed folders', async () => {
    await put('/described/a')
    const note = '<n:note xmlns:n="urn:n" xml:lang="es">a <b xmlns="" n:x="1">&#60;</b> c</n:note>'
    for (const path of ['/described', '/described/a']) await client.send('PROPPATCH', path, {}, setting(note))
    await client.send('PUT', '/described/a', {}, 'new')
    await client.send('COPY', '/described', { destination: '/copied' })
    await system.files.move('/shared/copied/a', '/shared/copied/b')
    const { body } = await client.send('PROPFIND', '/copied', { depth: 1 })
    assert.equal(body.split(note.replace('n:x', 'xmlns:n="urn:n" n:x')).length, 3, body)
    const rowCount = async (): Promise<number> =>
      (await system.internals.member.engine.list('dav/properties/')).entries.length
    const countBefore = await rowCount()
    await client.send('DELETE', '/described')
    await using next = await serveDav(system, { token })
    await new Client(next.url, token).send('OPTIONS', '*')
    await until(async () => (await rowCount()) < countBefore, 'the row is gone')
    assert.equal((await client.send('PROPFIND', '/copied', { depth: 1 })).body, body)
  })

  it('gives back the white space of a property as an XML reader saw it', async () => {
    await put('/spaces')
    await client.send('PROPPATCH', '/spaces', {}, setting('<a xmlns="urn:n" b="1&#10;2&#9;3\r\n4">5&#13;\n6\r\n7</a>'))
    const { body } = await client.send('PROPFIND', '/spaces')
    assert.ok(body.includes('<a xmlns="urn:n" b="1&#10;2&#9;3 4">5&#13;\n6\n7</a>'), body)
  })

  it('refuses XML with entities, beyond its limits, or that could not be written again', async () => {
    await put('/xml')
    const cases = [
      [`<!DOCTYPE a [<!ENTITY e "text">]>${setting('<a>&e;</a>')}`, 400],
      [setting('<a>'.repeat(200) + '</a>'.repeat(200)), 400],
      [setting('<a/>'.repeat(3_000)), 400],
      ...['<a>&#0;</a>', '<u:a/>', '<a b"="c"/>', '<a u:b="c"/>'].map((xml) => [setting(xml), 400] as const),
      [setting('<a xmlns:p="urn:n" xmlns:q="urn:n" p:b="1" q:b="2"/>'), 400],
      [setting(`<a>${'x'.repeat(70_000)}</a>`), 507],
    ] as const
    for (const [body, status] of cases)
      assert.equal(await client.status('PROPPATCH', '/xml', {}, body), status, body.slice(0, 80))
    assert.equal(await client.status('PROPPATCH', '/xml', { 'content-length': 300_000 }), 413)
    const { body } = await client.send('PROPPATCH', '/xml', {}, setting('<getetag/><a/>'))
    assert.match(body, /getetag.*403.*<a .*424/)
  })

  it('answers below a path of another server', async (test) => {
    await put('/mounted/a')
    using handler = davHandler(system, { root: '/shared/mounted', token, path: '/dav' })
    const server = createServer((asked, response) => handler(asked, response, () => response.writeHead(418).end()))
    test.after(() => server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const mounted = new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, token)
    assert.equal(await mounted.status('COPY', '/dav/a', { destination: '/dav/b' }), 201)
    assert.equal(await mounted.status('COPY', '/dav/a', { destination: '/b' }), 502)
    assert.deepEqual(await mounted.list('/dav/'), ['a', 'b'])
    assert.equal(await mounted.status('GET', '/davit'), 418)
  })
})
