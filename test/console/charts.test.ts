/** The view Charts in a real browser, over real daemons and a history that the test has written. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { joinAsCommand } from '../../src/system/node/join.ts'
import { putMark } from '../../src/core/members/history-rows.ts'
import type { Usage } from '../../src/core/members/metrics/member-usage.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { assertUsable, hostileText, hostileTextShown, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'
import { writePast } from './fixtures/past-samples.ts'

const minuteMs = 60_000

function usageOf(calls: number): Usage {
  const work = { calls, errors: 5, engineWrites: 20, loopDelayMs: 4, latency: [0, 0, 0, 0, 0, 0, 64] }
  return { sampledMs: 10_000, cpuMs: 500, residentBytes: 2 ** 27, work }
}

describe('the view Charts', withBrowser, () => {
  const sandbox = new Sandbox()
  let browser: Browser
  let served: OpenConsole
  let page: Page
  const show = (address: string): Promise<unknown> => page.goto(`${served.url}#${address}`)

  before(async () => {
    browser = await launchBrowser()
    served = await openConsole(sandbox, [])
    page = await served.open(browser, '/charts')
  })
  after(async () => {
    await browser.close()
    await sandbox[Symbol.asyncDispose]()
  })

  it('says how to start members while there are none', furtherVariant, async () => {
    await page.getByText('npx cardumen up').waitFor()
    await assertUsable(page)
  })

  it('draws real samples, and marks a member that dies', async () => {
    await sandbox.json(['up', '--members', '2'])
    await page.getByRole('slider', { name: 'Memory' }).waitFor()
    process.kill(await sandbox.pidOf('m2'), 'SIGKILL')
    await page.getByRole('row', { name: 'died m2' }).getByRole('link', { name: 'm2' }).waitFor()
    assert.equal(await page.locator('.chart canvas').count(), 7)
    await assertUsable(page)
  })

  it('follows member and range, has gaps, and can be read by keyboard and as a table', async () => {
    await using system = await joinAsCommand('test', { home: sandbox.home })
    const { engine } = system.internals.member
    const fromMs = Math.floor(Date.now() / minuteMs - 30) * minuteMs
    await writePast(engine, { fromMs, toMs: fromMs + 3 * minuteMs }, (atMs) => {
      const step = (atMs - fromMs) / 10_000
      return step === 2 ? {} : { early: usageOf(100 * (step + 1)), other: usageOf(10_000) }
    })
    const mark = { kind: 'deployed', atMs: fromMs + 15_000, module: hostileText, version: 'v2' } as const
    await engine.transact({ then: [putMark(mark, 'test')] })
    const { lines, timesMs } = await served.ask('charts', { range: '1h' })
    const first = timesMs.indexOf(fromMs + 10_000)
    assert.deepEqual(lines.callsPerSecond.slice(first - 1, first + 4), [null, 1_010, 1_020, null, 1_040])

    await show('/charts?member=early')
    await page.getByText('early is not running').waitFor()
    await page.getByRole('link', { name: '1 h' }).click()
    assert.ok(page.url().endsWith('#/charts?member=early&range=1h'))
    await page.getByText('10/s to 180/s').waitFor()
    const calls = page.getByRole('slider', { name: 'Calls' })
    for (const [key, expected] of [
      ['Home', '10/s'],
      ['ArrowRight', `20/s, ${hostileTextShown} deployed`],
      ['ArrowRight', '40/s'],
      ['End', '180/s'],
    ] as const) {
      await calls.press(key)
      await until(
        async () => (await calls.getAttribute('aria-valuetext'))?.endsWith(`: ${expected}`) === true,
        expected,
      )
    }
    await page.getByRole('cell', { name: hostileTextShown }).waitFor()
    await page.getByRole('link', { name: 'Table' }).click()
    await page.getByRole('row', { name: /180\/s 0\.5\/s 724\sµs 989\sµs 1\.02\sms 4\sms 134\sMB 5\s% 2\/s/ }).waitFor()
    await assertUsable(page)
  })

  it('speaks Spanish, and takes an unknown range for the default', furtherVariant, async () => {
    const spanish = await served.open(browser, '/charts?range=constructor', { locale: 'es-ES' })
    await spanish.locator('[aria-current]', { hasText: '15 min' }).waitFor()
    await spanish.getByRole('link', { name: '7 d' }).click()
    await spanish.getByText('en pasos de 10 min').waitFor()
    await spanish.getByRole('slider', { name: 'Retraso del bucle de eventos' }).waitFor()
    await spanish.getByRole('row', { name: 'murió m2' }).waitFor()
    await assertUsable(spanish)
    await assert.rejects(served.ask('charts', { range: '9y' as never }), { code: 'input-refused' })
  })
})
