/** What every listener does, whatever it serves: early refusals, idle connections, TLS, the access log and stopping. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request, type RequestOptions } from 'node:https'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { z } from 'zod'
import { Capability, defineService, type Served, type System } from '../../src/cardumen.ts'
import { serveConsole } from '../../src/console.ts'
import { type AccessEntry, serveDav, serveHttp, type ServeHttpOptions } from '../../src/http.ts'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'

const Notes = defineService('notes', { add: { input: z.string(), right: 'modify' } })
const token = 'a-token-of-the-test'
const admitted = `authorization: Bearer ${token}`
const asJson = 'content-type: application/json'
const authority = createAuthority({ name: 'authority' })
const leaf = (name: string) => issueLeaf(authority, { name, addresses: ['127.0.0.1'] })
const { certificate: cert, key } = leaf('first')

/** It reads nothing until it is told to. */
function socketTo(url: string): Socket {
  const to = { host: '127.0.0.1', port: Number(new URL(url).port) }
  return (url.startsWith('https') ? connectTls({ ...to, ca: authority.certificate }) : connect(to)).pause()
}

function headOf(line: string, ...headers: readonly string[]): string {
  return [`${line} HTTP/1.1`, 'host: localhost', ...headers, '', ''].join('\r\n')
}

async function nextStatusOf(socket: Socket): Promise<number> {
  return Number(String((await once(socket.resume(), 'data'))[0]).slice(9, 12))
}

/** Sends everything before it reads, as Python's client does. */
async function statusFor(url: string, head: string, body = Buffer.alloc(0)): Promise<number> {
  const socket = socketTo(url).on('error', () => undefined)
  try {
    socket.write(head, 'latin1')
    assert.ifError(await new Promise((resolve) => socket.write(body, resolve)))
    return await nextStatusOf(socket)
  } finally {
    socket.destroy()
  }
}

async function overTls(url: string, options: RequestOptions = {}, body = ''): Promise<IncomingMessage> {
  const sent = request(url, { ca: authority.certificate, agent: false, ...options }).end(body)
  return ((await once(sent, 'response')) as [IncomingMessage])[0].resume()
}

describe('a listener', () => {
  const sandbox = new Sandbox()
  const fileOf = (name: string, content: string): string => {
    writeFileSync(join(sandbox.folder, name), content)
    return join(sandbox.folder, name)
  }
  let system: System
  let notes: Served

  before(async () => {
    system = await sandbox.member('m1')
    notes = await system.serve(Notes, { add: () => undefined }, { name: 'notes' })
    await system.files.put('/a', 'old')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  for (const [scheme, tls] of Object.entries({ http: {}, https: { cert, key } }))
    it(`refuses before it asks for a body, and its refusal reaches a client that sends one first (${scheme})`, async () => {
      await using http = await serveHttp(system, Notes, { token, acceptCapabilities: true, ...tls })
      await using dav = await serveDav(system, { token, ...tls })
      using page = await serveConsole(system, { onLink: () => undefined, ...tls })
      const showing = (capability: Capability): string => `authorization: Bearer ${Capability.toText(capability)}`
      // The body must not fit into the buffers of the sockets. Linux lets the sender's grow to 4 MiB.
      const body = Buffer.alloc(5_000_000, ' ')
      const [expect, length] = ['expect: 100-continue', `content-length: ${body.length}`]
      for (const [status, url, line, ...headers] of [
        [401, http.url, 'POST /add'],
        [413, http.url, 'POST /add', admitted, asJson],
        [417, http.url, 'POST /add', 'expect: something'],
        [431, http.url, 'POST /add', `x-long: ${'x'.repeat(17_000)}`],
        [412, dav.url, 'PUT /a', admitted, 'if-match: "other"'],
        [412, dav.url, 'PROPPATCH /a', admitted, 'if-match: "other"'],
        [415, dav.url, 'PUT /a', admitted, 'content-encoding: gzip'],
        [401, page.url, 'POST /api/members', `origin: ${scheme}://localhost`],
        [405, page.url, 'POST /livez'],
      ] as const) {
        if (status !== 417) assert.equal(await statusFor(url, headOf(line, ...headers, length, expect)), status, line)
        assert.equal(await statusFor(url, headOf(line, ...headers, length, 'connection: close'), body), status, line)
      }
      for (const [status, restriction] of [
        [401, { expiresAtMs: 1 }],
        [403, { rights: 'read' }],
        [403, { operations: ['other'] }],
        [100, { rights: 'modify' }],
      ] as const) {
        const shown = showing(notes.capability.restrict(restriction))
        assert.equal(await statusFor(http.url, headOf('POST /add', shown, asJson, expect, 'content-length: 2')), status)
      }
    })

  it('asks for a body that it wants, and keeps the connection for longer than a proxy does', async () => {
    await using dav = await serveDav(system, { token })
    const socket = socketTo(dav.url)
    socket.write(headOf('PUT /b', admitted, 'expect: 100-continue', 'content-length: 3'))
    assert.equal(await nextStatusOf(socket), 100)
    socket.write('new')
    assert.match(String((await once(socket, 'data'))[0]), /^HTTP\/1.1 201 .*keep-alive: timeout=75/is)
    socket.write(`${headOf('PUT /b', 'content-length: 3')}bad`)
    assert.equal(await nextStatusOf(socket), 401)
    socket.write(headOf('GET /b', admitted, 'connection: close'))
    assert.match(await text(socket), /HTTP\/1.1 200 .*new$/s)
  })

  it('serves HTTPS, and takes a page without it for another origin', async () => {
    await using http = await serveHttp(system, Notes, { cert: Buffer.from(cert), key })
    const { origin } = new URL(http.url)
    assert.match(origin, /^https:/)
    const statusFrom = async (page: string): Promise<unknown> =>
      (await overTls(`${http.url}openapi.json`, { headers: { origin: page } })).statusCode
    assert.deepEqual([await statusFrom(origin), await statusFrom(origin.replace('https', 'http'))], [200, 403])
    const links: string[] = []
    using page = await serveConsole(system, { cert, key, onLink: (link) => links.push(link) })
    const options = { method: 'POST', headers: { origin: new URL(page.url).origin } }
    const session = await overTls(`${page.url}api/session`, options, JSON.stringify({ token: links[0]?.split('=')[1] }))
    assert.match(String(session.headers['set-cookie']), /; Secure$/)
  })

  it('says what is wrong with a certificate, a key or a log, without repeating a key', async () => {
    const [certFile, keyFile] = [fileOf('cert.pem', cert), fileOf('key.pem', key)]
    for (const [options, message] of [
      [{ cert: certFile }, /needs both.*"key"/],
      [{ cert: `${certFile}x`, key: keyFile }, /cert\.pemx/],
      [{ cert: keyFile, key: certFile }, /key\.pem does not contain a certificate/],
      [{ cert: certFile, key: certFile }, /cert\.pem does not contain a private key/],
      [{ cert: certFile, key: fileOf('other.pem', leaf('other').key) }, /other\.pem is not the key of .*cert\.pem/],
      [{ cert, key: key.replaceAll('PRIVATE', 'ENCRYPTED PRIVATE') }, /passphrase/],
      [{ cert, key: key.split('\n')[1] }, /^The option "key" does not contain a private key in PEM\.$/],
      [{ accessLog: join(certFile, 'log') }, /access log .* cannot be written/],
      [{ accessLog: 1 }, /accessLog is 1/],
    ] as const)
      await assert.rejects(serveHttp(system, Notes, options as ServeHttpOptions), { code: 'option-invalid', message })
  })

  it('keeps its certificate through half a renewal, and then takes the new one', slow, async (test) => {
    await using http = await serveHttp(system, Notes, { cert: fileOf('live.pem', cert), key: fileOf('live.key', key) })
    const shownName = async (): Promise<unknown> => {
      const socket = connectTls({ host: '127.0.0.1', port: Number(new URL(http.url).port), ca: authority.certificate })
      await once(socket, 'secureConnect')
      const { subject } = socket.getPeerCertificate()
      socket.destroy()
      return subject.CN
    }
    const warnings = test.mock.method(process, 'emitWarning', () => undefined)
    const renewed = leaf('second')
    fileOf('live.pem', renewed.certificate)
    await until(() => warnings.mock.calls.some((call) => /stays in use/.test(String(call.arguments[0]))), 'it warns')
    assert.equal(await shownName(), 'first')
    fileOf('live.key', renewed.key)
    await until(async () => (await shownName()) === 'second', 'it is renewed')
  })

  it('logs every request, without secrets or control characters', async () => {
    const entries: AccessEntry[] = []
    await using dav = await serveDav(system, { token, accessLog: (entry) => entries.push(entry) })
    const capability = Capability.toText(notes.capability)
    const targets = {
      [`/a?password=${token}`]: '200 /a',
      'http://ana:secret@localhost/a': '200 /a',
      [`/${token}`]: '404 /...',
      [`/${encodeURIComponent(capability)}/x`]: '404 /cap:.../x',
      '/%1B%0A': '404 /%1B%0A',
      '/\u001b': '400 ',
    }
    for (const target of Object.keys(targets)) await statusFor(dav.url, headOf(`GET ${target}`, admitted))
    await dav.close()
    assert.deepEqual(entries.map(({ status, path }) => `${status} ${path}`).sort(), Object.values(targets).sort())
    assert.ok(entries.every(({ client, sentBytes = 0 }) => client === '127.0.0.1' && sentBytes > 0))
  })

  it('appends its log to a file, which can be rotated', async () => {
    const accessLog = fileOf('access.log', '')
    await using http = await serveHttp(system, Notes, { accessLog })
    await statusFor(http.url, headOf('GET /first'))
    await until(() => readFileSync(accessLog, 'utf8').includes('/first'), 'it is written')
    renameSync(accessLog, `${accessLog}.1`)
    await statusFor(http.url, headOf('GET /second'))
    await http.close()
    assert.equal((JSON.parse(readFileSync(accessLog, 'utf8')) as AccessEntry).path, '/second')
  })

  it('has TLS and a log in every command, each of which ends with 0 on SIGTERM', slow, async () => {
    const tls = ['--cert', fileOf('cert.pem', cert), '--key', fileOf('key.pem', key), '--access-log', '-']
    const contract = join(import.meta.dirname, 'fixtures/contract.ts')
    for (const args of [
      ['http', contract, '--service', 'sample'],
      ['dav'],
      ['console', '--no-open'],
      ['metrics', '--port', '0'],
    ]) {
      const child = sandbox.start([...args, ...tls])
      const logged = text(child.stderr as Readable)
      const [url] = (await once(createInterface(child.stdout as Readable), 'line')) as [string]
      await overTls(new URL('/livez', url).href)
      child.kill('SIGTERM')
      assert.deepEqual(await once(child, 'exit'), [0, null], args[0])
      assert.match(await logged, /^\{"time":.*"path":"\/livez"/m, args[0])
    }
    assert.match((await sandbox.run(['dav', '--cert', 'cert.pem'])).stderr, /--cert needs --key/)
  })
})
