/** The view Work in a real browser, over real members. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { z } from 'zod'
import { Capability, defineService, defineTopic, join as joinSystem, type System } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant } from '../support/effort.ts'
import { until } from '../support/until.ts'
import {
  assertQuiet,
  assertUsable,
  hostileText,
  hostileTextShown,
  launchBrowser,
  withBrowser,
} from './fixtures/browser.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'
import type * as Shop from './fixtures/shop.ts'
import { numbered, storeRuns } from './fixtures/stored-runs.ts'

async function find(page: Page, text: string): Promise<void> {
  const field = page.getByRole('search').getByRole('searchbox')
  await field.fill(text)
  await field.press('Enter')
}

async function confirm(page: Page, title: string): Promise<void> {
  await page.getByRole('button', { name: title, exact: true }).first().click()
  await page.getByRole('dialog', { name: title }).getByRole('button').last().click()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
}

/**
 * Opens the dialog of the focused button, types a value, closes it and opens it again.
 * It all happens in one task, since a poll in between would give the button a new draft.
 */
const valueAfterReopening = `(async () => {
  const button = document.activeElement
  const field = () => document.querySelector('dialog textarea')
  await button.click()
  field().value = 'earlier'
  field().dispatchEvent(new Event('input'))
  await document.querySelector('dialog').dispatchEvent(new Event('close'))
  await button.click()
  return field().value
})()`

describe('the view Work', withBrowser, () => {
  let sandbox: Sandbox
  let browser: Browser
  let system: System
  let opened: OpenConsole
  const shop = () => system.import<typeof Shop>(new URL('./fixtures/shop.ts', import.meta.url))

  before(async () => {
    sandbox = new Sandbox()
    browser = await launchBrowser()
    await sandbox.json(['up', '--members', '2', '--threads', '1'])
    system = await joinSystem({ home: sandbox.home, name: 'shop' })
    sandbox.use(system)
    opened = await openConsole(sandbox)
  })
  after(async () => {
    await browser.close()
    await sandbox[Symbol.asyncDispose]()
  })

  it('shows a run continue on another member after a kill', async () => {
    await using page = await opened.open(browser, '/work')
    await page.getByText('Runs of durable functions appear here').waitFor()
    const packing = join(sandbox.folder, 'packing')
    const run = await shop().fulfil.with({ key: 'order-42' }).start(packing)
    await until(() => existsSync(packing), 'it packs')
    const { member: first = '' } = await run.describe()
    await page.getByRole('link', { name: 'order-42' }).press('Enter')
    const card = page.getByRole('region', { name: 'order-42' })
    await card.getByText(`running on ${first}`).waitFor()
    await card.getByRole('button', { name: /done.*charge/ }).waitFor()
    await card.getByText('Running now').waitFor()
    assert.match(first, /^m[12]$/)
    process.kill(await sandbox.pidOf(first), 'SIGKILL')
    await card
      .getByRole('listitem')
      .filter({ has: page.getByRole('button', { name: /done.*pack/ }) })
      .getByText(`moved from ${first}`)
      .waitFor()
    await page
      .getByRole('row', { name: /order-42.*done/ })
      .getByText(`${first} → `)
      .waitFor()
    await assertUsable(page)
    await card.getByRole('link', { name: 'Close' }).press('Enter')
    await card.waitFor({ state: 'detached' })
    await page
      .getByRole('row', { name: /order-42/ })
      .locator(':focus')
      .waitFor()
  })

  it('keeps hostile text as text, and retries all that match, in Spanish', furtherVariant, async () => {
    const repaired = join(sandbox.folder, 'repaired')
    const key = hostileText.replaceAll(/[/\p{Cc}]/gu, '')
    for (const each of [key, 'mail-1', 'mail-2'])
      await assert.rejects((await shop().fail.with({ key: each }).start(hostileText, repaired)).result())
    await using page = await opened.open(browser, '/work', { locale: 'es-ES' })
    await find(page, key)
    await page
      .getByRole('list', { name: 'Pasos' })
      .getByText(`RangeError: ${hostileTextShown}`, { exact: true })
      .waitFor()
    await assertUsable(page)
    writeFileSync(repaired, '')
    await page.getByRole('link', { name: /fallidas$/ }).click()
    await page.getByLabel('La clave empieza por').fill('mail-')
    await confirm(page, 'Reintentar 2 ejecuciones')
    assert.equal(await system.runs.get('mail-2').result(), 'repaired')
    assert.equal((await system.runs.get(key).describe()).state, 'failed')
    assertQuiet(page)
  })

  it('opens a step with its log, starts the run again there, and leads to a child', furtherVariant, async () => {
    await (await shop().report.with({ key: 'report' }).start(2)).result()
    await using page = await opened.open(browser, '/work?id=report')
    const steps = page.getByRole('list', { name: 'Steps' })
    await steps.getByRole('button', { name: /done.*write/ }).press('Enter')
    await steps.getByText('out of ink').waitFor()
    await page.getByRole('link', { name: 'Events' }).click()
    await page.getByRole('table', { name: 'Events' }).getByText('{"page":2}').waitFor()
    await assertUsable(page)
    await confirm(page, 'Start again from here: write')
    await page.getByText('Fork of').waitFor()
    await steps.getByRole('link', { name: /\/copy$/ }).click()
    await page.getByRole('figure', { name: 'Result' }).getByText('"pages"').waitFor()
    assertQuiet(page)
  })

  it('sends a message to the ticked runs, and keeps the dialog open for a wrong value', async () => {
    const [, second] = await Promise.all(['ask-1', 'ask-2'].map((key) => shop().awaitAnswer.with({ key }).start()))
    await using page = await opened.open(browser, '/work?prefix=ask-')
    await page.getByRole('checkbox', { name: 'Select ask-2' }).check()
    await page.getByRole('button', { name: 'Send a message to 1 run' }).focus()
    assert.equal(await page.evaluate(valueAfterReopening), 'earlier')
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Name of the message').fill('answer')
    await dialog.getByLabel('Value').fill('yes')
    await dialog.getByRole('button').last().click()
    await dialog.getByText('not valid JSON').waitFor()
    await dialog.getByLabel('Value').fill('"yes"')
    await dialog.getByRole('button').last().click()
    assert.equal(await second?.result(), 'yes')
    assert.equal((await system.runs.get('ask-1').describe()).endedAtMs, undefined)
    assertQuiet(page)
  })

  const messageForms = [
    {
      locale: 'en-US',
      send: /^Send a message: /,
      awaited: 'the message “approval”: boolean',
      name: 'Name of the message',
      value: 'Value, as JSON',
      unknown: 'This name is not awaited now',
      unread: 'the message “approval”, but has not read “aproval”',
      dropped: /The run has dropped this value, and goes on waiting\. .*expected boolean/,
    },
    {
      locale: 'es-ES',
      send: /^Enviar un mensaje: /,
      awaited: 'el mensaje «approval»: boolean',
      name: 'Nombre del mensaje',
      value: 'Valor, en JSON',
      unknown: 'Ahora no se espera este nombre',
      unread: 'el mensaje «approval», pero no ha leído «aproval»',
      dropped: /La ejecución ha descartado este valor, y sigue esperando\. .*expected boolean/,
    },
  ]
  for (const [index, { locale, ...texts }] of messageForms.entries())
    it(
      `shows what a run awaits, and what has become of a message, in ${locale}`,
      index === 0 ? {} : furtherVariant,
      async () => {
        const run = await shop()
          .awaitApproval.with({ key: `approve-${locale}` })
          .start()
        await using page = await opened.open(browser, `/work?id=${run.key}`, { locale })
        const dialog = page.getByRole('dialog')
        const submit = (): Promise<void> => dialog.getByRole('button').last().click()
        const card = page.getByRole('region', { name: run.key })
        await card.getByText(texts.awaited.replace(': boolean', '')).waitFor()
        await card.getByRole('button', { name: texts.send }).click()
        await dialog.getByRole('listitem').filter({ hasText: texts.awaited }).waitFor()
        assert.equal(await dialog.getByLabel(texts.name).inputValue(), 'approval')
        await dialog.getByLabel(texts.name).fill('aproval')
        await dialog.getByText(texts.unknown).waitFor()
        await assertUsable(page)
        await submit()
        await card.getByText(texts.unread).waitFor()
        await card.getByRole('button', { name: texts.send }).click()
        await dialog.getByLabel(texts.name).fill(' approval ')
        await dialog.getByText(texts.unknown).waitFor({ state: 'detached' })
        await submit()
        await dialog.getByRole('alert').filter({ hasText: texts.dropped }).waitFor()
        await dialog.getByRole('textbox', { name: texts.value, exact: true }).fill('true')
        await submit()
        assert.equal(await run.result(), true)
        await dialog.waitFor({ state: 'detached' })
        assertQuiet(page)
      },
    )

  it('keeps the focus while rows move and pages turn', furtherVariant, async () => {
    const { engine } = system.internals.member
    await storeRuns(engine, numbered('old-', 120), 'done')
    await using page = await opened.open(browser, '/work?prefix=old-')
    await page.getByText('1–50 of 120').waitFor()
    await page.getByRole('link', { name: 'old-000100' }).focus()
    await storeRuns(engine, ['old-000100'], 'failed')
    await page
      .getByRole('row', { name: /old-000100.*failed/ })
      .locator(':focus')
      .waitFor()
    await page.getByRole('button', { name: 'Next' }).press('Enter')
    await page.getByText('51–100 of 120').waitFor()
    await page.keyboard.press('Enter')
    await page.getByText('101–120 of 120').waitFor()
    await page.getByRole('button', { name: 'Next', disabled: true }).and(page.locator(':focus')).waitFor()
    assertQuiet(page)
  })

  it('opens each kind by its last name, and steers it', async () => {
    const queue = system.queue('/queues/mails', { concurrency: 2 })
    await queue.describe()
    const schedule = await system.schedule('/schedules/invoices', '0 0 29 2 *', shop().echo, { args: [1] })
    const Account = defineService('account', {}, { state: z.object({ name: z.string().default(hostileText) }) })
    await system.serve(Account, {})
    await system.createObject(Account, '/accounts/ana')
    await using _hold = await system.lock('/locks/till').holdAsync()
    const News = defineTopic('news', z.string())
    await system.publish(News, hostileText)
    const loop = system.subscribe(News, { as: 'paper', attempts: 1 })
    await loop.next()
    await loop.return()

    await using page = await opened.open(browser, '/work')
    const open = async (path: string, shown: string): Promise<void> => {
      await find(page, path.slice(path.lastIndexOf('/') + 1))
      await page.getByRole('region', { name: path }).getByText(shown).first().waitFor()
      await page.getByRole('table').getByRole('link', { name: path }).waitFor()
      await assertUsable(page)
    }
    await open('/queues/mails', 'Oldest wait')
    await confirm(page, 'Pause /queues/mails')
    assert.ok((await queue.describe()).isPaused)
    await open('/schedules/invoices', '0 0 29 2 *')
    await confirm(page, 'Run now: /schedules/invoices')
    await page.getByRole('link', { name: 'Show its runs' }).click()
    await page.getByRole('link', { name: `${(await schedule.describe()).runPrefix}now-` }).waitFor()
    await open('/accounts/ana', '<script>')
    await open('/locks/till', 'holds')
    await open('/topics/news', '<script>')
    await confirm(page, 'Give up: paper')
    assert.equal((await system.subscription(News, 'paper').describe()).failed, 0)
    await find(page, 'shop')
    await page.getByRole('link', { name: /^member shop/ }).waitFor()
    await system.queue('/queues/maps').describe()
    await find(page, '/queues/ma')
    await page.getByRole('table', { name: 'Matches' }).getByRole('link', { name: '/queues/maps' }).click()
    await page.getByRole('region', { name: '/queues/maps' }).waitFor()
    await find(page, Capability.toText(system.directory.capability))
    await page.getByText('matches “cap:…”').waitFor()
    assert.match(page.url(), /id=cap%3A%E2%80%A6(&|$)/)
    await find(page, 'm1#1>m2#2:3.4')
    await page.getByRole('heading', { name: 'Calls', level: 1 }).waitFor()
    await system.files.put('/invoice.txt', 'paid')
    await find(page, 'invoice.txt')
    const file = page.getByRole('table', { name: 'Matches' }).getByRole('link', { name: '/invoice.txt' })
    assert.match((await file.getAttribute('href')) ?? '', /^#\/files\?.*path=%2Finvoice\.txt/)
    await find(page, 'absent')
    await page.getByText('matches “absent”').waitFor()
    assertQuiet(page)
  })
})
