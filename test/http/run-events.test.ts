/** The events of a run as server-sent events, from a Fetch handler and from a Node handler. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, describe, it } from 'node:test'
import { defineWork, emit, join, reportProgress, type RunHandle, step } from 'cardumen'
import { eventsResponse, sendEvents } from 'cardumen/http'
import { z } from 'zod'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const home = temporaryFolder('events')
const system = await join({ home: home.path })
const talks = defineWork('talks', {
  async talk() {
    reportProgress(new Set(['half']))
    emit('one\n\ndata: forged\r\u2028')
    await step.receive('go', z.boolean())
    return new Set(['said'])
  },
  async count(before: number) {
    for (let number = 1; number <= before; number++) emit(-number)
    await step.receive('go', z.boolean())
    for (const number of [1, 2, 3]) emit(number)
    return new Set(['counted'])
  },
  fail: () =>
    step(
      'ask',
      ({ attempt }) => {
        emit(attempt)
        throw new Error('a secret')
      },
      { attempts: 2, backoff: { initialMs: 1 } },
    ),
})
await system.serve(talks)
const client = system.open(talks)
const options = { heartbeatMs: 20 }
let readers = 0

/** Counts the readers that are open. */
function counted(key: string): RunHandle {
  const run = system.runs.get(key)
  async function* events(given: never): AsyncGenerator<never> {
    readers++
    try {
      yield* run.events(given) as AsyncIterable<never>
    } finally {
      readers--
    }
  }
  return { ...run, events }
}

const server = createServer((request, response) => {
  void sendEvents(counted(request.url?.slice(1) ?? ''), request, response, options)
})
await once(server.listen(0, '127.0.0.1'), 'listening')
after(async () => {
  server.close().closeAllConnections()
  await system.close()
  home[Symbol.dispose]()
})

const handlers = {
  Fetch: (key: string, init: RequestInit) =>
    eventsResponse(counted(key), new Request('http://localhost/', init), options),
  Node: (key: string, init: RequestInit) =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/${key}`, init),
}

for (const [name, handler] of Object.entries(handlers))
  describe(`a ${name} handler`, () => {
    const get = (key: string, id?: string): Promise<Response> =>
      handler(key, { headers: id === undefined ? {} : { 'last-event-id': id } })
    const framesOf = async (response: Response): Promise<string> => (await response.text()).replaceAll(/^:\n\n/gm, '')

    it('streams events as text, beats while the run is quiet, and frees the reader of a client that leaves', async () => {
      const run = await client.talk.start()
      const response = await get(run.key)
      assert.equal(response.headers.get('content-type'), 'text/event-stream; charset=utf-8')
      let text = ''
      for await (const piece of response.body ?? []) {
        text += Buffer.from(piece).toString()
        if (/}\n\n(:\n\n){3}/.test(text)) break
      }
      assert.ok(text.includes('id: 1\ndata: {"step":"","value":"one\\n\\ndata: forged\\r\\u2028"}\n\n'), text)
      await until(() => readers === 0, 'the reader is closed')

      const resumed = await get(run.key, '1')
      await run.send('go', true)
      assert.equal(await framesOf(resumed), 'id: end\nevent: end\ndata: {"state":"done"}\n\n')
      assert.equal((await get(run.key, 'end')).status, 204)
    })

    it('passes a drop on, and tells only that a run has failed', async () => {
      const run = await client.fail.start()
      await assert.rejects(run.result())
      assert.equal(
        await framesOf(await get(run.key, '1')),
        'id: 2\nevent: drop\ndata: {"step":"ask"}\n\nid: 3\ndata: {"step":"ask","value":2}\n\nid: end\nevent: end\ndata: {"state":"failed"}\n\n',
      )
      for (const [key, id, status] of [
        ['unknown', undefined, 404],
        [run.key, 'x', 400],
        [run.key, '4', 400],
      ] as const)
        assert.equal((await get(key, id)).status, status)
    })
  })

it('a stream begins where its options say, unless the client resumes', async () => {
  const run = await client.fail.start()
  await assert.rejects(run.result())
  const idsOf = async (headers: Record<string, string>) =>
    (await (await eventsResponse(run, new Request('http://localhost/', { headers }), { tail: 0 })).text()).match(
      /(?<=^id: ).*/gm,
    )
  assert.deepEqual(await idsOf({}), ['3', 'end'])
  assert.deepEqual(await idsOf({ 'last-event-id': '2' }), ['3', 'end'])
})

it('a stream with a tail skips nothing, whether its client reconnects before the first event or reads late', async () => {
  const valuesOf = async (response: Response): Promise<string | undefined> =>
    (await response.text()).match(/(?<="value":)-?\d+/g)?.join()
  for (const [before, tail, expected] of [
    [0, 0, '1,2,3'],
    [0, 2, '1,2,3'],
    [2, 0, '1,2,3'],
    [2, 1, '-2,1,2,3'],
  ] as const)
    for (const children of [false, true]) {
      const run = await client.count.with({ key: 'tailed', replace: 'ended' }).start(before)
      for await (const { state } of run.watch()) if (state === 'waiting') break
      const connect = (headers = {}): Promise<Response> =>
        eventsResponse(run, new Request('http://localhost/', { headers }), { tail, children })
      const unread = await connect()
      let id = ''
      for await (const piece of (await connect()).body ?? []) {
        id =
          /^id: (\d+)\n\n$/.exec(Buffer.from(piece).toString())?.[1] ?? assert.fail('The stream opens without an id.')
        break
      }
      await run.send('go', true)
      await run.result()
      assert.equal(await valuesOf(await connect({ 'last-event-id': id })), expected)
      assert.equal(await valuesOf(unread), expected)
    }
})

it('the end has the result only with "withResult"', async () => {
  const run = await client.count.start(0)
  await run.send('go', true)
  const textWith = async (given: object): Promise<string> =>
    await (await eventsResponse(run, new Request('http://localhost/'), given)).text()
  assert.doesNotMatch(await textWith({ status: true }), /counted/)
  assert.match(await textWith({ withResult: true }), /data: {"state":"done","result":\["counted"\]}\n\n$/)
  await assert.rejects(textWith({ withResult: 'false' }), { code: 'option-invalid' })
})

it('a stream continues with neither the events nor the outcome of a later run with its key', async () => {
  const start = () => client.fail.with({ key: 'reused', replace: 'ended' }).start()
  const run = await start()
  await assert.rejects(run.result())
  const describeNext: RunHandle['describe'] = async (given) => {
    await assert.rejects((await start()).result())
    return await run.describe(given)
  }
  const first = await eventsResponse({ ...run, describe: describeNext }, new Request('http://localhost/'))
  const [, id = ''] = /id: (\d+)\ndata: {"step":"ask","value":2}\n\n$/.exec(await first.text()) ?? assert.fail()
  assert.equal((await handlers.Fetch('reused', { headers: { 'last-event-id': id } })).status, 400)
})

it('with "status", frames without an id tell the state and the progress, and the last precedes the end', async () => {
  const run = await client.talk.start()
  const response = await eventsResponse(counted(run.key), new Request('http://localhost/'), { status: true })
  let text = ''
  let isAnswered = false
  for await (const piece of response.body ?? []) {
    text += Buffer.from(piece).toString()
    if (isAnswered || !text.includes('"messages":["go"]')) continue
    isAnswered = true
    await run.send('go', true)
  }
  const frames = text.split('\n\n').filter((frame) => frame.includes('data: '))
  assert.deepEqual(
    frames.flatMap((frame) => /^id: (.*)/m.exec(frame)?.[1] ?? []),
    ['1', 'end'],
  )
  assert.match(frames.at(-2) ?? '', /^event: status\ndata: {"state":"done",.*"progress":\["half"\]}$/)
  assert.equal(frames.filter((frame) => frame.includes('data: {"state":"done","started')).length, 1)
  await until(() => readers === 0, 'the reader is closed')
  await assert.rejects(eventsResponse(run, new Request('http://localhost/'), { status: 1 as never }), {
    code: 'option-invalid',
  })
})
