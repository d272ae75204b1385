/** One filter on the command line and in the console, and a change of all that it shows. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { assertQuiet, assertUsable, hostileText, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { openConsole } from './fixtures/open-console.ts'

it('changes the runs that a search shows, and another replica reports it', withBrowser, async () => {
  await using sandbox = new Sandbox()
  const system = await sandbox.member('shop')
  const work = defineWork('shop', { mail: (_: { to: string; password: string }): void => undefined })
  await system.serve(work)
  const mails = Array.from({ length: 140 }, (_, at) => ({ to: at % 2 ? hostileText : 'ana', password: hostileText }))
  await system
    .open(work)
    .mail.with({ queue: system.queue('/queues/mail'), delayMs: 3_600_000 })
    .startMany(mails)
  const flags = ['work', 'runs', '--search', '<script>', '--queue', '/queues/mail', '--since', '1h', '--dry-run']
  const [dry, one, other] = await Promise.all([
    sandbox.run([...flags, '--cancel']),
    openConsole(sandbox),
    openConsole(sandbox),
  ])
  assert.match(JSON.stringify(dry), /would apply to 70 runs/)

  await using browser = await launchBrowser()
  const page = await one.open(browser, '/work?kind=runs&queue=/queues/mail')
  await page.getByRole('button', { name: 'Last hour' }).click()
  await page.getByLabel('Key, tag or argument contains').fill('<script>')
  await page.getByRole('button', { name: 'Cancel 70 runs' }).click()
  await page.getByRole('dialog').getByText('<script>').waitFor()
  await page.getByRole('dialog').getByRole('button').last().click()
  const second = await other.open(browser, '/work?kind=runs&queue=/queues/mail&since=1700000000000', { locale: 'es' })
  await second.getByText(/terminado.*Modificadas: 70\./).waitFor()
  await assertUsable(second)
  assertQuiet(page)
  assert.equal((await Array.fromAsync(system.runs.list({ state: 'waiting', text: 'ana' }))).length, 70)
  assert.match(JSON.stringify(await sandbox.run([...flags, '--purge'])), /would purge 70 runs/)
})
