/** `/metrics`, `/livez` and `/readyz` over real members: in a program's own server, and from the commands. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type RequestListener, type RequestOptions } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { after, before, describe, test, type TestContext } from 'node:test'
import { CardumenError, defineService, join, type System } from '../../../../src/cardumen.ts'
import { joinAsCommand } from '../../../../src/system/node/join.ts'
import { metricsHandler } from '../../../../src/console.ts'
import { metricsTextOf } from '../../../../src/console/metrics/open-metrics.ts'
import { cardumenVersion } from '../../../../src/base/version.ts'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { openConsole } from '../../../console/fixtures/open-console.ts'
import { slow } from '../../../support/effort.ts'
import { until } from '../../../support/until.ts'

const Shop = defineService('shop', { sell: {}, refuse: {} })
const nothing = { problems: [], queues: [], schedules: [], subscriptions: [], services: [], deaths: [] }
const longTimeout = { timeoutMs: 60_000 }

async function listening(context: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  context.after(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

async function get(url: string, options: RequestOptions = {}): Promise<{ status?: number | undefined; body: string }> {
  const [response] = (await once(request(url, { agent: false, ...options }).end(), 'response')) as [IncomingMessage]
  return { status: response.statusCode, body: await text(response) }
}

/** On a busy machine a member may answer too late for one request. */
async function scrape(url: string, options?: RequestOptions): Promise<string> {
  let body = ''
  await until(async () => {
    body = (await get(`${url}metrics`, options)).body
    return !/^cardumen_member_up.* 0$/m.test(body)
  }, 'all members answer')
  return body
}

function valueIn(body: string, name: string, member: string, labels = ''): string | undefined {
  const line = body.split('\n').find((each) => each.startsWith(`${name}{member="${member}"`) && each.includes(labels))
  return line?.split(' ').at(-1)
}

test('/metrics has the counts of every member, and none of commands', async (context) => {
  await using sandbox = new Sandbox()
  await using server = await join({ home: sandbox.home, name: 'server' })
  await using _command = await joinAsCommand('ls', { home: sandbox.home, name: 'command' })
  await server.serve(Shop, { sell: () => undefined, refuse: () => assert.fail() }, { name: 'shop' })
  await using web = await join({ home: sandbox.home, name: 'web' })
  const shop = web.open(Shop)
  await Promise.all(Array.from({ length: 50 }, () => shop.sell(undefined, longTimeout)))
  await assert.rejects(shop.refuse(undefined, longTimeout), { code: 'handler-failed' })
  const url = await listening(context, metricsHandler(web))
  const body = await scrape(url)
  assert.equal(valueIn(body, 'cardumen_calls_total', 'server'), '51')
  assert.equal(valueIn(body, 'cardumen_call_errors_total', 'server'), '1')
  assert.equal(valueIn(body, 'cardumen_calls_total', 'web'), '0')
  assert.equal(valueIn(body, 'cardumen_background_errors_total', 'server'), '0')
  assert.equal(valueIn(body, 'cardumen_member_info', 'server', `version="${cardumenVersion}"`), '1')
  const timed = valueIn(body, 'cardumen_call_duration_seconds_count', 'server')
  assert.equal(valueIn(body, 'cardumen_call_duration_seconds_bucket', 'server', 'le="+Inf"'), timed)
  assert.ok(Math.abs(Number(timed) - 51) < 13, timed)
  for (const name of ['memory_bytes', 'cpu_seconds_total', 'engine_writes_total'])
    assert.ok(Number(valueIn(body, `cardumen_${name}`, 'server')) > 0, name)
  assert.doesNotMatch(body, /member="command"/)
  assert.ok(body.endsWith('\n# EOF\n'))
})

test('a member is not ready while its engine fails or it closes, and not live afterwards', async (context) => {
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home })
  const url = await listening(context, metricsHandler(system))
  const statuses = async (): Promise<string> =>
    `${(await get(`${url}livez`)).status} ${(await get(`${url}readyz`)).status}`
  await until(async () => (await statuses()) === '200 200', 'it is ready')
  const failure = new CardumenError('engine-failed', 'It is away.')
  const read = context.mock.method(system.internals.member.engine, 'get', () => Promise.reject(failure))
  assert.equal(await statuses(), '200 503')
  read.mock.restore()
  await system.internals.member.drain()
  assert.equal(await statuses(), '200 503')
  await system.close()
  assert.equal(await statuses(), '503 503')
  assert.equal((await get(`${url}metrics`)).status, 503)
})

describe('with one member', () => {
  const sandbox = new Sandbox()
  let system: System
  before(async () => {
    system = await join({ home: sandbox.home, name: 'm1' })
    sandbox.use(system)
  })
  after(() => sandbox[Symbol.asyncDispose]())

  test('a silent member is only down, and labels stay text', () => {
    const entry = { ...(system.members()[0] ?? assert.fail()), host: 'a"}\\\nb' }
    const samplesOf = (values: Parameters<typeof metricsTextOf>[0][number]['values']): readonly string[] =>
      metricsTextOf([{ entry, values }], { ...nothing, engine: undefined, runs: undefined, demand: undefined }, 'open')
        .replaceAll('{member="m1",host="a\\"}\\\\\\nb"}', '')
        .split('\n')
        .filter((line) => /^cardumen_(?!problems)/.test(line))
    assert.deepEqual(samplesOf(undefined), ['cardumen_member_up 0'])
  })

  test('other host names, methods and paths are refused, or passed on', async (context) => {
    const handler = metricsHandler(system, { hosts: ['Shop.test'] })
    const url = await listening(context, handler)
    const hosts = {
      'shop.test:80': 200,
      localhost: 200,
      '[::1]:1': 200,
      'other.test': 403,
      '127.0.0.1.test': 403,
      '[': 403,
    }
    for (const [host, status] of Object.entries(hosts))
      assert.equal((await get(`${url}livez?verbose`, { headers: { host } })).status, status, host)
    assert.equal((await get(`${url}metrics`, { method: 'POST' })).status, 405)
    assert.equal((await get(`${url}metrics/more`)).status, 404)
    const shared = await listening(context, (asked, response) => handler(asked, response, () => response.end('shop')))
    assert.deepEqual([(await get(shared)).body, (await get(`${shared}livez`)).body], ['shop', 'ok\n'])
    for (const wrong of ['shop.test', ['shop.test:80'], [7]])
      assert.throws(() => metricsHandler(system, { hosts: wrong as never }), { code: 'option-invalid' })
  })
})

test('"cardumen metrics" prints or serves them, and the console needs no cookie for them', slow, async () => {
  await using sandbox = new Sandbox()
  assert.equal((await sandbox.run(['metrics'])).code, 3)
  await sandbox.member('m1')
  assert.match((await sandbox.run(['metrics'])).stdout, /^cardumen_member_up\{member="m1",.*# EOF\n$/ms)
  assert.partialDeepStrictEqual(await sandbox.json(['metrics']), { members: [{ name: 'm1' }] })
  assert.match((await sandbox.run(['metrics', '--listen', '127.0.0.1'])).stderr, /need --port/)
  const { stdout } = sandbox.start(['metrics', '--port', '0', '--accept-host', 'ana.test'])
  const [line] = (await once(createInterface(stdout ?? assert.fail()), 'line')) as [string]
  const named = { headers: { host: 'ana.test' } }
  assert.equal(valueIn(await scrape(line.replace(/metrics$/, ''), named), 'cardumen_member_up', 'm1'), '1')
  assert.match((await sandbox.run(['metrics', '--port', new URL(line).port])).stderr, /cannot listen/)
  const { url } = await openConsole(sandbox, [])
  assert.equal(valueIn(await scrape(url), 'cardumen_member_up', 'm1'), '1')
  assert.equal((await get(`${url}metrics`, named)).status, 403)
})
