/** The project of `cardumen new --template agent`, written by the packed package and used in Chromium. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { assertQuiet, assertUsable, launchBrowser, newPage, withBrowser } from '../console/fixtures/browser.ts'
import { isThorough } from '../support/effort.ts'
import { InstalledApp, send, textAt } from './fixtures/installed-app.ts'

const long = { timeout: 900_000 }
const numbers = Array.from({ length: 500 }, (_, index) => index + 1).join(' ')
/** More than the turns that a chat keeps. */
const turnsPerRound = isThorough ? 100 : 25

/** This runs in the page, since the driver would take longer than the turns. */
const roundOfTurns = `(async () => {
  const log = document.querySelector('[role=log]')
  for (let turn = 0; turn < ${turnsPerRound}; turn++) {
    const before = log.lastChild
    document.querySelector('input').value = 'Hello'
    document.querySelector('form').requestSubmit()
    while (log.lastChild === before || log.lastChild.className !== 'assistant' || log.ariaBusy === 'true')
      await new Promise((resolve) => setTimeout(resolve, 5))
    if (document.querySelector('[role=alert]') || !log.lastChild.textContent.endsWith('"fail".')) throw new Error(log.textContent)
  }
})()`

it('the agent template', { ...withBrowser, ...long }, async (test) => {
  const app = await InstalledApp.install(test, 'ai-sdk')
  if (app === undefined) return
  // The new project finds the example's packages in the folder above it. Its test checks its types.
  await app.run('node_modules/.bin/cardumen new chat --template agent && cd chat && npm test')

  let server = app.start(['main.ts'], { TOKEN_MS: '250' }, 'chat')
  const url = await server.url()
  const crash = async (): Promise<void> => {
    await server.kill('SIGKILL')
    server = app.start(['main.ts'], { TOKEN_MS: '0', PORT: new URL(url).port }, 'chat')
    await server.url()
  }
  await using browser = await launchBrowser()
  const page = await newPage(browser)
  await page.goto(`${url}/#first`)
  const answer = page.locator('.assistant:last-child')
  const press = (name: string): Promise<void> => page.getByRole('button', { name }).click()
  const ask = async (question: string): Promise<void> => {
    await page.getByLabel('Question').fill(question)
    await press('Send')
    await page.locator('.user', { hasText: question }).waitFor()
  }
  const finalTexts = async (): Promise<string[]> => {
    await page.locator('[aria-busy=false] > .assistant:last-child').waitFor()
    assert.equal(await page.getByRole('alert').count(), 0, server.output)
    return await answer.locator('p').allTextContents()
  }
  const assertAnswer = async (...texts: string[]): Promise<void> => {
    assert.deepEqual(await finalTexts(), texts)
    await page.reload()
    assert.deepEqual(await finalTexts(), texts)
  }
  const lookedUp = ['Let me look it up.', 'Your parcel was lost.']

  await test.test('replaces an answer that fails in the middle', async () => {
    await ask('Please fail')
    await assertAnswer('The second attempt has worked.')
  })

  await test.test('keeps what came before Stop, and takes a new question', async () => {
    await ask('Count until I stop you')
    await answer.getByText('1 2 3').waitFor()
    await press('Stop')
    const [text = ''] = await finalTexts()
    assert.ok(text.startsWith('1 2 3') && numbers.startsWith(`${text} `), text)
    await ask('Hello')
    await assertAnswer('Say "order", "count" or "fail".')
    assert.equal(await page.locator('.assistant').nth(1).locator('p').textContent(), text)
  })

  await test.test('continues an answer after a reload, and has its exact text after kill -9', async () => {
    await ask('Count to the end')
    await answer.getByText('1 2 3').waitFor()
    await page.reload()
    await answer.getByText(/^1 2 3 4 5 6 7 8/).waitFor()
    await crash()
    await assertAnswer(numbers)
  })

  await test.test('keeps Stop and the end of a long answer in view on a phone', async () => {
    await using phone = await newPage(browser, { viewport: { width: 360, height: 500 } })
    await phone.goto(`${url}/#first`)
    for (const element of [phone.getByRole('button', { name: 'Stop' }), phone.getByText('499 500')]) {
      const { y, height } = (await element.boundingBox()) ?? assert.fail()
      assert.ok(y + height > 250 && y + height <= 500, `It ends at ${y + height}.`)
    }
  })

  await test.test('refunds nothing if the user stops or declines', async () => {
    await ask('My first order?')
    await answer.getByText('Approve').waitFor()
    await press('Stop')
    await assertAnswer(...lookedUp)
    await ask('My second order?')
    await press('Decline')
    await assertAnswer(...lookedUp, 'I have not refunded anything.')
    assert.doesNotMatch(server.output, /refund of|error|warn/i)
  })

  await test.test('waits for an approval across kill -9 and a reload, and refunds once', async () => {
    await ask('My third order?')
    await answer.getByText('Approve').waitFor()
    await assertUsable(page)
    assert.doesNotMatch(server.output, /refund of/)
    await crash()
    await page.reload()
    await press('Approve')
    await assertAnswer(...lookedUp, 'The money is on its way.')
    assert.equal(server.output.match(/refund of order 42/g)?.length, 1)
  })

  await test.test('speaks Spanish, and refuses bad requests', async () => {
    await using spanish = await newPage(browser, { locale: 'es-MX' })
    await spanish.goto(url)
    await spanish.getByRole('button', { name: 'Enviar' }).waitFor()
    for (const [body, status] of [
      [{ kind: 'ask' }, 400],
      [{ kind: 'stop' }, 404],
      [{ kind: 'ask', text: 'x'.repeat(70_000) }, 413],
    ] as const)
      assert.equal((await send('PUT', `${url}/chats/first/unknown`, body))[0], status)
  })

  await test.test('writes as much for a later turn as for an early one, and reloads as much', long, async () => {
    // This counts what goes to the engine and to the page.
    const writtenBytes = (): number =>
      Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${server.child.pid}/io`, 'utf8'))?.[1])
    const costs: { turnBytes: number; reloadBytes: number }[] = []
    while (costs.length < (isThorough ? 10 : 3)) {
      const before = writtenBytes()
      await page.evaluate(roundOfTurns)
      costs.push({
        turnBytes: Math.round((writtenBytes() - before) / turnsPerRound),
        reloadBytes: (await textAt(`${url}/chats/first`)).length,
      })
    }
    test.diagnostic(JSON.stringify(costs))
    const [early, late] = [costs[1] ?? assert.fail(), costs.at(-1) ?? assert.fail()]
    assert.ok(late.turnBytes <= 1.5 * early.turnBytes)
    assert.equal(late.reloadBytes, early.reloadBytes)
    assert.doesNotMatch(server.output, /error|warn/i)
    assertQuiet(page)
  })
})
