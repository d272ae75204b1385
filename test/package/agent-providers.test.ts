/** The agent template with the packages of real providers, against a server on loopback that follows a script. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { assertUsable, launchBrowser, newPage, withBrowser } from '../console/fixtures/browser.ts'
import { slow } from '../support/effort.ts'
import { InstalledApp, mockServer, send, textAt } from './fixtures/installed-app.ts'
import { protocols, thought, type WireAnswer } from './fixtures/model-protocols.ts'

type Reply = (response: ServerResponse) => unknown

const unfinished =
  (events: readonly object[]): Reply =>
  (response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    response.write(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(''))
  }
const closed =
  (events: readonly object[]): Reply =>
  (response) => {
    unfinished(events)(response)
    response.end()
  }
const streamed = ({ reasoning, content, end }: WireAnswer): Reply => closed([...reasoning, ...content, ...end])
const generated =
  ({ whole }: WireAnswer): Reply =>
  (response) =>
    response.end(JSON.stringify(whole))
const refused =
  (code: number, message: string, headers = {}): Reply =>
  (response) =>
    response
      .writeHead(code, headers)
      .end(JSON.stringify({ type: 'error', error: { type: 'error', status: 'ERROR', code, message } }))

/** One chat, used through the server's routes. */
class Chat {
  readonly #url: string
  #turn = 0

  constructor(serverUrl: string) {
    this.#url = `${serverUrl}/chats/${randomUUID()}`
  }

  async ask(): Promise<void> {
    this.#turn++
    await this.act({ kind: 'ask', text: 'Hello' })
  }

  async act(action: object): Promise<void> {
    assert.equal((await send('PUT', `${this.#url}/${this.#turn}`, action))[0], 204)
  }

  /** Waits for an event, and returns the first group of the pattern. */
  async shown(pattern: RegExp): Promise<string | undefined> {
    let events = ''
    const { body } = await fetch(`${this.#url}/${this.#turn}`, { signal: AbortSignal.timeout(30_000) })
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      events += chunk
      if (pattern.test(events)) break
    }
    return (pattern.exec(events) ?? assert.fail(events))[1]
  }

  async assertAnswer(expected: string, metadata: object = { state: 'done' }): Promise<void> {
    await this.shown(/event: end/)
    const messages = JSON.parse(await textAt(this.#url)) as {
      metadata: object
      parts: { type: string; text?: string }[]
    }[]
    const answer = messages.at(-1) ?? assert.fail()
    assert.deepEqual(answer.metadata, metadata)
    assert.equal(answer.parts.map((part) => (part.type === 'text' ? part.text : '')).join(''), expected)
  }
}

it('the agent template on real providers', { ...slow, timeout: 900_000 }, async (test) => {
  const app = await InstalledApp.install(test, 'ai-sdk')
  const providers = await InstalledApp.install(test, 'ai-providers', 'test/package/fixtures')
  if (app === undefined || providers === undefined) return
  app.edit('model.ts', /[^]*/, `export { model } from '${providers.folder}/model.mjs'`)
  await app.run('mkdir generating && cp *.ts *.tsx *.html package.json tsconfig.json generating')
  app.edit('generating/agent.ts', /streamText([^]*)streamText([^]*)for await .*/, 'generateText$1await generateText$2')

  let replies: Reply[] = []
  let requests: { readonly body: string; readonly atMs: number }[] = []
  const MODEL_URL = await mockServer(test, (request, response) => {
    void text(request).then((body) => {
      requests.push({ body, atMs: Date.now() })
      const reply = replies.shift() ?? refused(400, 'The script has ended.')
      reply(response)
    })
  })
  const ask = async (url: string, ...script: Reply[]): Promise<Chat> => {
    replies = script
    requests = []
    const chat = new Chat(url)
    await chat.ask()
    return chat
  }
  const nextRequest = async (chat: Chat, reply: Reply): Promise<string> => {
    replies = [reply]
    await chat.ask()
    await chat.assertAnswer('Whole')
    return requests.at(-1)?.body ?? assert.fail()
  }

  for (const [PROVIDER, answerOf] of Object.entries(protocols)) {
    let server = app.start(['main.ts'], { MODEL_URL, PROVIDER })
    const url = await server.url()
    const whole = answerOf('whole-mark', 'Whole')
    const half = answerOf('half-mark', 'Half')
    const call = answerOf('call-mark')
    const approval = /"approvalId":"([^"]+)"/

    await test.test(`${PROVIDER}: a stream that closes half-way is not the answer`, async () => {
      for (const { reasoning, content } of [half, call]) {
        const chat = await ask(url, closed([...reasoning, ...content]), streamed(whole))
        await chat.assertAnswer('Whole')
      }
    })

    await test.test(`${PROVIDER}: no request comes before Retry-After`, async () => {
      const dueMs = Math.ceil(Date.now() / 1_000) * 1_000 + 1_000
      const headers = {
        openai: { 'retry-after-ms': '2000' },
        google: { 'retry-after': new Date(dueMs).toUTCString() },
      }[PROVIDER]
      const chat = await ask(url, refused(429, 'Slow down.', headers ?? { 'retry-after': '2' }), streamed(whole))
      await chat.assertAnswer('Whole')
      // The engine's clock may differ slightly from this one.
      assert.ok((requests[1]?.atMs ?? 0) >= dueMs - 50)
    })

    await test.test(`${PROVIDER}: a refusal is not retried`, async () => {
      const chat = await ask(url, refused(401, 'Wrong key.'))
      await chat.assertAnswer('', { state: 'failed', error: 'Wrong key.' })
      assert.equal(requests.length, 1)
    })

    await test.test(
      `${PROVIDER}: after Stop, the next request has no reasoning, unfinished item or open call`,
      async () => {
        for (const [reply, awaited, kept] of [
          [unfinished(half.reasoning), /reasoning-delta/, ''],
          [unfinished([...half.reasoning, ...half.content]), /text-delta/, 'Half'],
          [streamed(call), approval, ''],
        ] as const) {
          // That package reads no reasoning.
          if (PROVIDER === 'openai-chat' && awaited.test('reasoning-delta')) continue
          const chat = await ask(url, reply)
          await chat.shown(awaited)
          await chat.act({ kind: 'stop' })
          await chat.assertAnswer(kept, { state: 'stopped' })
          const body = await nextRequest(chat, streamed(whole))
          assert.doesNotMatch(body, /-mark|Let me think|42/)
          assert.equal(body.includes('Half'), kept === 'Half')
        }
      },
    )

    await test.test(`${PROVIDER}: a finished call goes back with its ids and signatures`, async () => {
      const chat = await ask(url, streamed(call), streamed(whole))
      await chat.act({ kind: 'approve', approvalId: await chat.shown(approval), approved: true })
      await chat.assertAnswer('Whole')
      const body = await nextRequest(chat, streamed(whole))
      assert.match(body, /was refunded/)
      assert.deepEqual(body.match(/\w*call-mark/g), requests[1]?.body.match(/\w*call-mark/g))
    })

    if (PROVIDER === 'openai')
      await test.test('the page shows reasoning, errors and a pause, also after a reload', withBrowser, async () => {
        replies = [streamed(whole), refused(401, 'Wrong key.'), refused(429, 'Slow down.', { 'retry-after': '3600' })]
        await using browser = await launchBrowser()
        const page = await newPage(browser)
        await page.goto(url)
        const texts = [thought, 'The answer has failed. Wrong key.', 'Waiting to try again. Slow down.']
        for (const expected of texts) {
          await page.getByLabel('Question').fill('Hello')
          await page.getByRole('button', { name: 'Send' }).click()
          await page.getByText(expected).waitFor()
        }
        await page.reload()
        for (const expected of texts) await page.getByText(expected).waitFor()
        await assertUsable(page)
        await page.getByRole('button', { name: 'Stop' }).click()
        await page.getByText('Stopped.').waitFor()
        assert.equal(await page.getByRole('alert').count(), 1)
      })

    await test.test(`${PROVIDER}: generateText is retried, and not repeated after kill -9`, async () => {
      const restart = async (): Promise<void> => {
        await server.kill('SIGKILL')
        server = app.start(['main.ts'], { MODEL_URL, PROVIDER, PORT: new URL(url).port }, 'generating')
        await server.url()
      }
      await restart()
      const chat = await ask(url, refused(503, 'Busy.', { 'retry-after': '0' }), generated(call), generated(whole))
      const approvalId = await chat.shown(approval)
      await restart()
      await chat.act({ kind: 'approve', approvalId, approved: true })
      await chat.assertAnswer('Whole')
      assert.equal(requests.length, 3)
      assert.match(requests[2]?.body ?? '', /was refunded/)
    })
    await server.kill('SIGKILL')
  }
})
