/** From a problem to its run, its whole values and "run now", in a real browser. */
import assert from 'node:assert/strict'
import { json } from 'node:stream/consumers'
import { it } from 'node:test'
import { defineWork, join, RetryAfterError, step } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { assertQuiet, assertUsable, hostileText, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { openConsole } from './fixtures/open-console.ts'

const shop = defineWork('shop', {
  async sync(order: object) {
    await step('copy', () => order)
    await step(
      'push',
      ({ attempt }) => {
        if (attempt <= 3) throw new RetryAfterError(hostileText, attempt === 3 ? 3_600_000 : 1)
      },
      { attempts: 9 },
    )
  },
})

it('leads from a failing step to its run, downloads its input, and runs it now', withBrowser, async () => {
  await using sandbox = new Sandbox()
  const system = await join({ home: sandbox.home, release: 'v7' })
  sandbox.use(system)
  await system.serve(shop)
  const order = { note: 'n'.repeat(100_000), password: '[hidden]' }
  const run = await system
    .open(shop)
    .sync.with({ key: 'sync-1' })
    .start({ ...order, password: 'hunter2' })
  await using browser = await launchBrowser()
  const opened = await openConsole(sandbox)
  await using page = await opened.open(browser, '/system', { timezoneId: 'UTC' })
  await page.getByRole('cell', { name: 'v7', exact: true }).waitFor()
  await page.getByText('The step "push" has failed 3 times: <script>').waitFor()
  await assertUsable(page)
  await page.getByRole('link', { name: 'Failing again and again: 1 run of sync' }).click()
  await page
    .getByRole('status')
    .getByText(/until .* UTC/)
    .waitFor()
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download whole: Input' }).click(),
  ])
  assert.deepEqual(await json(await download.createReadStream()), [order])
  const result = await opened.ask('workRunValue', {
    key: run.key,
    part: 'result',
    step: { name: 'copy', occurrence: 1 },
  })
  assert.deepEqual(JSON.parse(result), order)
  await assertUsable(page)
  await page.getByRole('button', { name: 'Run now: sync-1' }).click()
  await page.getByRole('dialog').getByRole('button').last().click()
  await run.result()
  assertQuiet(page)
})
