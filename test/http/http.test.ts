/** A service over HTTP, as curl and Node's client see it. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { json, text } from 'node:stream/consumers'
import { after, before, describe, it, type TestContext } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { Capability, type Served, type System } from '../../src/cardumen.ts'
import { httpHandler, openApiOf, serveHttp, type ServeHttpOptions } from '../../src/http.ts'
import type { Failure } from '../../src/http/http-failure.ts'
import type { Service } from '../../src/kernel/service.ts'
import { ended, Sandbox } from '../cli/fixtures/sandbox.ts'
import { needing, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { Account, Sample } from './fixtures/contract.ts'

const withCurl = needing(spawnSync('curl', ['--version']).status === 0 ? undefined : 'curl is missing: install it')
const contract = join(import.meta.dirname, 'fixtures/contract.ts')
const token = 'a-token-of-the-test'
const who = '{"who":"you"}'
const asJson = ['-H', 'content-type: application/json']

const bearer = (secret: string | Capability): OutgoingHttpHeaders => ({
  authorization: `Bearer ${typeof secret === 'string' ? secret : Capability.toText(secret)}`,
})

/** Resolves to the status and the body, with a space between them. */
async function curl(url: string, args: readonly string[]): Promise<string> {
  const child = spawn('curl', ['-q', '-sS', '--noproxy', '*', '-m', '60', '-w', '%{http_code}', ...args, url])
  const { stdout } = await ended(child)
  return `${stdout.slice(-3)} ${stdout.slice(0, -3)}`.trimEnd()
}

/** Resolves as `curl` does, without the cost of a process. It sends the path as it is written, even with "..". */
async function send(
  method: string,
  url: string,
  headers: OutgoingHttpHeaders = {},
  body: string | Buffer = '',
): Promise<string> {
  const { origin } = new URL(url)
  const sent = request(origin, { method, path: url.slice(origin.length), headers, agent: false }).end(body)
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  return `${response.statusCode} ${await text(response)}`.trimEnd()
}

function post(url: string, body: string | Buffer = '', headers: OutgoingHttpHeaders = {}): Promise<string> {
  return send('POST', url, { 'content-type': 'application/json', ...headers }, body)
}

async function refusal(answer: Promise<string>): Promise<string> {
  const whole = await answer
  const { code, executed } = JSON.parse(whole.slice(4)) as Failure
  return `${whole.slice(0, 3)} ${code} ${executed}`
}

/** For a stream that the test reads at its own pace. */
async function open(url: string): Promise<IncomingMessage> {
  return (await once(request(url, { method: 'POST', agent: false }).end(), 'response'))[0]
}

describe('a service over HTTP', withCurl, () => {
  const sandbox = new Sandbox()
  const events = new EventEmitter()
  const floodItem = 'x'.repeat(65_536)
  let system: System
  let served: Served
  let url: string
  let received: unknown
  let floodedCount = 0

  async function serve(test: TestContext, options: ServeHttpOptions, service: Service = Sample): Promise<string> {
    const http = await serveHttp(system, service, options)
    test.after(() => http.close())
    return http.url
  }

  before(async () => {
    system = await sandbox.member('m1')
    served = await system.serve(
      Sample,
      {
        greet: (input) => `hello ${input.who}`,
        echo: (values) => (received = values),
        tree: (tree) => tree,
        undescribed: (value) => value,
        reset: () => undefined,
        fail(message) {
          throw Object.assign(new RangeError(message), {
            code: 'sold-out',
            secret: 'hidden',
            expose: message !== 'internal',
          })
        },
        hang: (_, { signal }) =>
          new Promise((resolve) => {
            signal.addEventListener('abort', () => events.emit('cancelled'))
            events.once('release', resolve).emit('hanging')
          }),
        reverse: (bytes) => Uint8Array.from(bytes).toReversed(),
        async *count({ to, fails }) {
          for (let number = 1; number <= to; number++) yield number
          if (fails) throw new Error('lost count')
        },
        async *flood() {
          try {
            for (; floodedCount < 4_000; floodedCount++) yield floodItem
          } finally {
            events.emit('flood-ended')
          }
        },
        async *watch() {
          yield 1
          await new Promise(() => undefined)
        },
        async *download(bytes) {
          yield* [bytes, bytes]
        },
      },
      { name: 'sample' },
    )
    await system.serve(Account, {
      pay: (sum, { state }) => (state.balance += sum),
      balance: (_, { state }) => state.balance,
    })
    url = (await serveHttp(system, Sample, { bodyBytesMax: 4_096 })).url
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('answers a call with its result, on loopback', async () => {
    assert.match(url, /^http:\/\/127\.0\.0\.1:\d+\/$/)
    assert.equal(await curl(`${url}greet`, [...asJson, '-d', '{"who":"Zoë"}']), '200 "hello Zoë"')
    assert.equal(await post(`${url}greet?x=1`, `\uFEFF${who}`), '200 "hello you"')
    assert.equal(
      await post(`${url}greet`, who, { 'content-type': 'Application/JSON; charset="UTF-8"' }),
      '200 "hello you"',
    )
    assert.equal(await post(`${url}undescribed`, '"abc"'), '200 "abc"')
    assert.equal(await curl(`${url}reset`, ['-X', 'POST']), '204')
    assert.equal(await post(`${url}reset`, '{}'), '204')
  })

  it('gives the types that JSON lacks to the handler, and returns them in the same form', async () => {
    const at = '2030-01-02T03:04:05.000Z'
    const date = new Date(at)
    const capability = served.capabilityFor(7)
    const leaf = { at, children: [] }
    const sent = {
      bytes: 'AQL/',
      big: '5',
      date: at,
      map: [['1', at]],
      set: [at],
      capability: Capability.toText(capability),
      tree: { at, children: [leaf], byName: [['a', leaf]] },
      pair: [at, at],
      record: { a: '-1' },
      either: { kind: 'date', value: at },
    }
    assert.equal(await post(`${url}echo`, JSON.stringify(sent)), `200 ${JSON.stringify(sent)}`)
    const { bytes, big, map, pair } = received as Record<string, Iterable<unknown>>
    assert.deepEqual([[...(bytes ?? [])], big, map, pair], [[1, 2, 255], 5n, new Map([[1n, date]]), [at, date]])
    const plain = JSON.stringify({ date: null, either: { kind: 'text', value: at } })
    assert.equal(await post(`${url}echo`, plain), `200 ${plain}`)
    assert.equal(
      await post(`${url}echo`, '{"big":12345678901234567891,"number":9007199254740993}'),
      '200 {"big":"12345678901234567891","number":9007199254740992}',
    )
    assert.match(await post(`${url}tree`, JSON.stringify(sent.tree)), /^200 /)
  })

  it('converts an instance whose schema has a check or a description', async () => {
    const sent = '{"shortBytes":"AQL/","dateInstance":"2030-01-02T03:04:05.000Z"}'
    assert.equal(await post(`${url}echo`, sent), `200 ${sent}`)
  })

  it('keeps the digits of a long number if a union allows a bigint', async () => {
    const echo = (digits: string): Promise<string> => post(`${url}echo`, `{"numberOrBig":${digits}}`)
    assert.equal(await echo('9007199254740993'), '200 {"numberOrBig":"9007199254740993"}')
    assert.equal(await echo('5'), '200 {"numberOrBig":5}')
  })

  it('takes a whole number up to the limit of its digits, as a number or a string', async () => {
    await using roomy = await serveHttp(system, Sample)
    for (const quote of ['', '"']) {
      const echo = (whole: bigint): Promise<string> => post(`${roomy.url}echo`, `{"big":${quote}${whole}${quote}}`)
      for (const whole of [10n ** 18n, -(10n ** 19_726n)]) assert.equal(await echo(whole), `200 {"big":"${whole}"}`)
      assert.match(await echo(10n ** 19_727n), /^413 .*the limit is 19727/)
    }
  })

  const badInputs: readonly (readonly [string, string, string | Buffer, string, OutgoingHttpHeaders?])[] = [
    ['malformed JSON', 'greet', '{"who":', '400 input-refused'],
    ['bytes that are not UTF-8', 'greet', Buffer.from('{"who":"ë"}', 'latin1'), '400 input-refused'],
    ['a missing argument', 'greet', '', '422 input-refused'],
    ['an argument of the wrong shape', 'greet', '{"who":1}', '422 input-refused'],
    ['an argument that is not expected', 'reset', '1', '422 input-refused'],
    ['a wrong argument of a stream', 'count', '{}', '422 input-refused'],
    ['a day that does not exist', 'echo', '{"date":"2030-02-30T00:00:00Z"}', '422 input-refused'],
    ['a time without a zone', 'echo', '{"date":"2030-02-03T00:00:00"}', '422 input-refused'],
    ['malformed base64', 'echo', '{"bytes":"a b!"}', '422 input-refused'],
    ['an empty bigint', 'echo', '{"big":""}', '422 input-refused'],
    ['a map without pairs', 'echo', '{"map":[1]}', '422 input-refused'],
    ['__proto__', 'greet', '{"__proto__":{"who":"you"}}', '400 cannot-travel'],
    ['deep nesting', 'echo', '['.repeat(2_000) + ']'.repeat(2_000), '400 cannot-travel'],
    ['a form', 'greet', who, '415 type-refused', { 'content-type': 'application/x-www-form-urlencoded' }],
    ['another charset', 'greet', who, '415 type-refused', { 'content-type': 'application/json; charset=utf-16' }],
    ['compression', 'greet', who, '415 type-refused', { 'content-encoding': 'gzip' }],
    ['JSON for a raw operation', 'reverse', who, '415 type-refused'],
    ['a large body', 'greet', ' '.repeat(4_097), '413 too-large'],
    ['a large body in chunks', 'greet', ' '.repeat(4_097), '413 too-large', { 'transfer-encoding': 'chunked' }],
    ['an unknown operation', 'nothing', who, '404 operation-unknown'],
    ['a name that every object has', 'constructor', who, '404 operation-unknown'],
    ['a longer path', 'a/greet', who, '404 not-found'],
    ['a key that would have no effect', 'greet', who, '400 option-invalid', { 'idempotency-key': '1' }],
    ['a page of another site', 'reset', '', '403 origin-refused', { origin: 'https://example.com' }],
    ['a page on another port', 'reset', '', '403 origin-refused', { origin: 'http://127.0.0.1:1' }],
    ['a page without an origin', 'reset', '', '403 origin-refused', { origin: 'null' }],
    ['a fetch across sites', 'openapi.json', '', '403 origin-refused', { 'sec-fetch-site': 'cross-site' }],
    ['another host name', 'reset', '', '403 host-refused', { host: 'example.com' }],
    ['a forwarded request', 'reset', '', '403 client-refused', { 'x-forwarded-for': '192.0.2.1' }],
  ]
  for (const [what, path, body, expected, headers] of badInputs)
    it(`refuses ${what}`, async () => assert.equal(await refusal(post(url + path, body, headers)), `${expected} no`))

  it('refuses another method', async () => {
    assert.equal(await refusal(curl(`${url}greet`, [...asJson, '-d', who, '-X', 'GET'])), '405 method-refused no')
  })

  it('refuses large headers', async () => {
    assert.equal(await refusal(send('GET', `${url}openapi.json`, { 'x-long': 'x'.repeat(17_000) })), '431 too-large no')
  })

  it("gives the text of a server's error to the log, and not to the client", async (test) => {
    const warned = test.mock.method(system.internals.member.background, 'warn', () => undefined)
    const answers = [
      await post(`${url}fail`, '"internal"'),
      await post(`${url}count`, '{"to":0,"fails":true}'),
      await post(`${url}count`, '{"to":1,"fails":true}'),
      await post(`${url}count`, '{"to":1,"fails":true}', { accept: 'text/event-stream' }),
    ]
    for (const answer of answers) assert.match(answer, /"message":"sample\.\w+: The handler failed\."/)
    assert.doesNotMatch(answers.join(), /internal|lost count/)
    assert.match(answers[0] ?? '', /"cause":\{"name":"RangeError","code":"sold-out"\}/)
    assert.deepEqual(
      warned.mock.calls.map((call) => /internal|lost count/.exec(String(call.arguments[0]))?.[0]),
      ['internal', 'lost count', 'lost count', 'lost count'],
    )
    assert.doesNotMatch(await post(`${await serve(test, { target: 'absent' })}hang`), /absent/)
  })

  it('tells of an error that a handler exposes, without its stack, its other fields or a capability', async () => {
    const answer = await post(`${url}fail`, JSON.stringify(`no ${Capability.toText(served.capability)}`))
    assert.equal(await refusal(Promise.resolve(answer)), '500 handler-failed yes')
    assert.match(answer, /no cap:….*"cause":\{"name":"RangeError","code":"sold-out"\}\}$/)
    assert.doesNotMatch(answer, /hidden|\.ts/)
    assert.match(await post(`${url}fail`, '"\\u009b2J"'), /\\u009b2J/)
  })

  it('passes raw bytes on unchanged', async () => {
    const type = { 'content-type': 'application/octet-stream' }
    assert.equal(await post(`${url}reverse`, 'abc', type), '200 cba')
    assert.equal(await post(`${url}download`, 'abc', type), '200 abcabc')
  })

  it('sends a stream as lines or as events, the last of which says how it ended', async () => {
    const asEvents = { accept: 'text/event-stream' }
    assert.equal(await curl(`${url}count`, [...asJson, '-d', '{"to":2}']), '200 {"item":1}\n{"item":2}\n{"end":true}')
    assert.equal(await post(`${url}count`, '{"to":0}'), '200 {"end":true}')
    assert.equal(await post(`${url}count`, '{"to":1}', asEvents), '200 data: 1\n\nevent: end\ndata: true')
    const failing = '{"to":1,"fails":true}'
    assert.match(await post(`${url}count`, failing), /^200 \{"item":1\}\n\{"error":\{"code":"handler-failed".*\}$/)
    assert.match(await post(`${url}count`, failing, asEvents), /^200 data: 1\n\nevent: error\ndata: \{"code"/)
  })

  it('holds a stream back while its client does not read, and ends it when the client leaves', async () => {
    const response = await open(`${url}flood`)
    const floodEnded = once(events, 'flood-ended')
    // Each call gives the stream several turns, so a stream that nothing holds back runs to its end.
    for (let countBefore = -1; countBefore !== floodedCount;) {
      countBefore = floodedCount
      for (let round = 0; round < 50; round++) await text(await open(`${url}reset`))
    }
    response.destroy()
    await floodEnded
    assert.ok(floodedCount < 2_000, `${floodedCount} items were made`)
  })

  it('cancels the call of a client that hangs up', async () => {
    const [hanging, cancelled] = [once(events, 'hanging'), once(events, 'cancelled')]
    const child = spawn('curl', ['-q', '-s', '--noproxy', '*', '-m', '60', '-X', 'POST', `${url}hang`])
    await hanging
    child.kill()
    await cancelled
  })

  it('answers pipelined requests in their order', async () => {
    const head = 'POST /reset HTTP/1.1\r\nhost: localhost\r\n'
    const socket = connect(Number(new URL(url).port), '127.0.0.1')
    socket.write(`${head}\r\n${head}content-length: 1\r\n\r\n1${head}connection: close\r\n\r\n`)
    assert.deepEqual((await text(socket)).match(/(?<=HTTP\/1\.1 )\d+/g), ['204', '415', '204'])
  })

  it('answers 504 when time is up, and 503 without a server', async (test) => {
    assert.match(await refusal(post(`${await serve(test, { timeoutMs: 1 })}hang`)), /^504 timed-out/)
    assert.equal(await refusal(post(`${await serve(test, { target: 'absent' })}hang`)), '503 name-unknown no')
  })

  it('says that a call may have run if its server dies, and ends its streams with the error', slow, async (test) => {
    const child = spawn(process.execPath, [join(import.meta.dirname, 'fixtures/dying-server.ts'), sandbox.home])
    test.after(() => child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    await until(() => system.internals.member.servers('dying').length > 0, 'the name is known')
    const dying = await serve(test, { target: 'dying', timeoutMs: 60_000 })
    const stream = await open(`${dying}watch`)
    assert.equal(await refusal(post(`${dying}hang`)), '502 member-died unknown')
    assert.match(await text(stream), /^\{"item":1\}\n\{"error":\{"code":"member-died"/)
  })

  it('lets calls finish when it closes, and ends streams', async () => {
    const http = await serveHttp(system, Sample)
    const stream = await open(`${http.url}watch`)
    const hanging = once(events, 'hanging')
    const answer = post(`${http.url}hang`)
    await hanging
    const closed = http.close()
    events.emit('release')
    assert.equal(await answer, '204')
    assert.match(await text(stream), /\{"error":\{"code":"cancelled"/)
    await closed
  })

  it('needs its token, if it has one', async (test) => {
    const greet = `${await serve(test, { token, hosts: ['api.example.com'] })}greet`
    for (const headers of [{}, bearer(`${token}x`), bearer(served.capability)])
      assert.equal(await refusal(post(greet, who, headers)), '401 credentials-refused no')
    assert.match(await curl(greet, [...asJson, '-d', who, '-i']), /www-authenticate: Bearer/)
    assert.equal(await post(greet, who, { ...bearer(token), host: 'api.example.com' }), '200 "hello you"')
  })

  it("calls with a client's capability, until that is revoked", async (test) => {
    const base = await serve(test, { acceptCapabilities: true })
    const mine = served.capabilityFor(1)
    const given = mine.restrict({ rights: 'read' })
    const holder = system.members().find(({ id }) => id === 'm1')?.publicKey ?? new Uint8Array()
    const greet = (secret: string | Capability): Promise<string> => post(`${base}greet`, who, bearer(secret))
    assert.equal(await greet(given), '200 "hello you"')
    assert.equal(await refusal(post(`${base}reset`, '', bearer(given))), '403 right-missing no')
    assert.equal(await refusal(post(`${base}greet`, who)), '401 credentials-refused no')
    assert.equal(await refusal(greet('cap:cut')), '401 capability-invalid no')
    assert.equal(await refusal(greet(given.restrict({ expiresAtMs: 1 }))), '401 capability-expired no')
    assert.equal(await refusal(greet(given.restrict({ holder }))), '401 capability-refused no')
    await system.revoke(mine, { branch: given })
    assert.equal(await refusal(greet(given)), '401 capability-revoked no')
    const own = await serve(test, { target: given })
    assert.equal(await refusal(post(`${own}greet`, who)), '502 capability-revoked no')
  })

  it('calls the durable objects of a directory, once for each key', async (test) => {
    const base = await serve(test, { target: '/accounts/', token, acceptCapabilities: true }, Account)
    const call = (path: string, body = '', headers: OutgoingHttpHeaders = {}): Promise<string> =>
      post(base + path, body, { ...bearer(token), ...headers })
    assert.equal(await call('zo%C3%AB/pay', '5', { 'idempotency-key': 'first' }), '200 5')
    assert.equal(await call('zo%C3%AB/pay', '5', { 'idempotency-key': '"first"' }), '200 5')
    assert.match(await refusal(call('zo%C3%AB/pay', '6', { 'idempotency-key': 'first' })), /^422 key-reused/)
    assert.match(await refusal(call('zo%C3%AB/pay', '-9')), /^409 state-refused/)
    assert.equal(await call('ben/balance'), '200 0')
    assert.equal(await system.open(Account, '/accounts/zoë').balance(), 5)
    for (const name of ['..', '%2e%2e', 'a%2Fb', '%ff', '%00', ''])
      assert.equal(await refusal(call(`${name}/balance`)), '400 name-invalid no', name)
    for (const path of ['balance', 'a/b/balance']) assert.equal(await refusal(call(path)), '404 not-found no')
    const reader = (await system.createObject(Account, '/accounts/zoë')).restrict({ rights: 'read' })
    assert.equal(await post(`${base}balance`, '', bearer(reader)), '200 5')
    assert.equal(await refusal(post(`${base}pay`, '1', bearer(reader))), '403 right-missing no')
    assert.equal(await post(`${await serve(test, { target: '/accounts/zoë' }, Account)}balance`), '200 5')
  })

  it("works below a path of the user's server, also behind a body parser", async (test) => {
    using handler = httpHandler(system, Sample, { path: '/api', acceptLoopback: true })
    const server = createServer((incoming, response) => {
      const parsed = incoming.method === 'POST' ? json(incoming) : Promise.resolve()
      void parsed.then((body) => handler(Object.assign(incoming, { body }), response, () => response.end('mine')))
    }).listen(0, '127.0.0.1')
    test.after(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    assert.equal(await post(`${origin}/api/greet`, who, { origin }), '200 "hello you"')
    assert.equal(await send('GET', `${origin}/apiary`), '200 mine')
    assert.match(await send('GET', `${origin}/api/openapi.json`), /"servers":\[\{"url":"\/api"\}\]/)
  })

  it('refuses options that would leave a service open, or have no effect', async () => {
    const takenPort = Number(new URL(url).port)
    for (const [options, message] of [
      [{ listen: '0.0.0.0', port: takenPort }, /needs a token/],
      [{ hosts: ['example.com'] }, /need a token/],
      [{ token: undefined }, /at least 16/],
      [{ token: 'short' }, /at least 16/],
      [{ tokn: token }, /no option "tokn"/],
      [{ acceptCapabilities: true, target: 'sample' }, /leave out the target/],
      [{ bodyBytesMax: Number.NaN }, /bodyBytesMax/],
      [{ port: takenPort }, /cannot listen/],
    ] as const)
      await assert.rejects(serveHttp(system, Sample, options as ServeHttpOptions), { code: 'option-invalid', message })
    assert.throws(() => httpHandler(system, Account), /durable objects/)
    for (const [options, message] of [
      [undefined, /Say who may call sample/],
      [{ acceptCapabilities: false, acceptLoopback: false }, /Say who may call sample/],
      [{ acceptLoopback: 'false' as never }, /acceptLoopback/],
      [{ acceptLoopback: true, token }, /leave out acceptLoopback/],
    ] as const)
      assert.throws(() => httpHandler(system, Sample, options), { code: 'option-invalid', message })
  })

  it('has a valid OpenAPI 3.1 document, whose references all lead somewhere', async () => {
    const fetched = JSON.parse((await send('GET', `${url}openapi.json`)).slice(4)) as object
    const validator = new Validator()
    for (const document of [fetched, openApiOf(Account, { target: '/accounts/', token })]) {
      assert.deepEqual(await validator.validate(JSON.parse(JSON.stringify(document))), { valid: true })
      assert.equal(validator.version, '3.1')
      validator.resolveRefs()
      assert.doesNotMatch(JSON.stringify(document), new RegExp(`${token}|"#"|\\$defs`))
    }
    const { schemas } = openApiOf(Sample).components
    assert.deepEqual(schemas['greet.input'], {
      type: 'object',
      properties: { who: { type: 'string' } },
      required: ['who'],
    })
    assert.match(JSON.stringify(schemas['undescribed.input']), /^\{"description":".*has no Standard JSON Schema/)
    assert.deepEqual(Object.keys(openApiOf(Account, { target: '/a/' }).paths), ['/{object}/pay', '/{object}/balance'])
  })

  it('is served by `cardumen http` until it is interrupted', slow, async () => {
    const args = ['http', contract, '/shop/', '--service', 'account', '--token-env', 'TOKEN']
    const child = sandbox.start(args, { env: { TOKEN: token } })
    assert.ok(child.stdout !== null)
    const [base] = (await once(createInterface(child.stdout), 'line')) as [string]
    assert.equal(await post(`${base}ana/pay`, '3', bearer(token)), '200 3')
    assert.equal(await refusal(post(`${base}ana/pay`, '3')), '401 credentials-refused no')
    child.kill('SIGINT')
    assert.deepEqual(await once(child, 'exit'), [130, null])
  })

  it('is described by `cardumen http --openapi`, which explains wrong usage', async () => {
    const { stdout, stderr } = await sandbox.run(['http', contract, '--service', 'sample', '--openapi'])
    assert.deepEqual(JSON.parse(stdout), JSON.parse(JSON.stringify(openApiOf(Sample))))
    assert.match(stderr, /undescribed\.input is described as any JSON/)
    for (const [message, ...args] of [
      [/account, sample/, contract],
      [/does not exist/, 'nothing.ts'],
      [/exports no service/, join(import.meta.dirname, '../support/effort.ts')],
      [/NOT_SET_ANYWHERE.*empty or not set/, contract, '--service', 'sample', '--token-env', 'NOT_SET_ANYWHERE'],
    ] as const)
      assert.match((await sandbox.run(['http', ...args])).stderr, message)
  })
})
