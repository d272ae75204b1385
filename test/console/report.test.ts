/** `cardumen report`, the view Report and the charts of the last hour, over a history that the test has written. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Report } from '../../src/admin/report/read-report.ts'
import { join } from '../../src/cardumen.ts'
import type { Load } from '../../src/core/members/metrics/load.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { assertUsable, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { openConsole } from './fixtures/open-console.ts'
import { writePast } from './fixtures/past-samples.ts'

const minuteMs = 60_000
/** One job a second, of four seconds each. */
const load: Load = {
  ...{ sampledMs: 10_000, done: 10, failed: 1, readyJobs: 1_234, flowsMs: 10_000 },
  flows: new Map([['/mails', { arrived: 10, served: 10, busyMs: 40_000, tookMs: 40_000 }]]),
}

describe('the report', () => {
  const sandbox = new Sandbox()
  before(async () => {
    await using system = await join({ home: sandbox.home })
    await system.queue('/mails', { concurrency: 8 }).describe()
    const fromMs = Math.floor(Date.now() / minuteMs - 40) * minuteMs
    const usage = { sampledMs: 10_000, cpuMs: 1, residentBytes: 1, work: undefined }
    await writePast(
      system.internals.member.engine,
      { fromMs, toMs: fromMs + 20 * minuteMs },
      () => ({ m1: usage }),
      load,
    )
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('is printed while nothing runs, with the time that was not observed', async () => {
    const { stdout } = await sandbox.run(['report', '--since', '1h', '--load', '2x'])
    assert.match(stdout, /^\/mails +1\/s +1\/s +0\.25\/s +4 s +8 +50% +12 +4\.14 s$/m)
    assert.match(stdout, /observed for 20 min 0 s of the 1 h 0 min.*\n.*not observed.*\n.*not observed/)
    const week = (await sandbox.json(['report', '/mails', '--load', '300/min', '--utilisation', '80%'])) as Report
    assert.partialDeepStrictEqual(week, {
      sampledMs: 20 * minuteMs,
      stepMs: 10_000,
      queues: [{ utilisation: 0.5, needed: 25 }],
    })
  })

  it('refuses a period that is not kept, a load without a unit, and an unknown path', async () => {
    const results = await Promise.all(
      [['--since', '8d'], ['--load', '2'], ['/other']].map((args) => sandbox.run(['report', ...args])),
    )
    assert.deepEqual(
      results.map(({ code }) => code),
      [2, 2, 1],
    )
  })

  it('is shown in the console, and follows the load that is typed', withBrowser, async () => {
    await using browser = await launchBrowser()
    const served = await openConsole(sandbox, [])
    const { lines } = await served.ask('lastHour', {})
    const first = lines.readyJobs.findIndex((value) => value !== null)
    assert.deepEqual(
      [lines.donePerSecond[first], lines.failedPerSecond[first], lines.readyJobs[first]],
      [1, 0.1, 1_234],
    )
    await assert.rejects(served.ask('report', { since: '1h', load: 'much' }), { code: 'option-invalid' })
    const page = await served.open(browser, '/report?since=1h')
    await page.getByRole('row', { name: /\/mails/ }).waitFor()
    await page.getByText('Times that were not observed').waitFor()
    await page.getByLabel('Plan for a load of').fill('5')
    await page.getByText('Give the load as a multiple').waitFor()
    await page.getByLabel('Plan for a load of').fill('5/s')
    await page.getByRole('cell', { name: '29', exact: true }).waitFor()
    await assertUsable(page)
  })
})
