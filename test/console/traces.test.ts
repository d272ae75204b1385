/** The view Traces in a real browser: files of the command line, files of the browser, and seeds. */
import assert from 'node:assert/strict'
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { after, before, it } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { Browser, Page } from 'playwright-core'
import { generatedTrace } from '../../src/simulator/traces/fixtures/generated-trace.ts'
import { ended, Sandbox } from '../cli/fixtures/sandbox.ts'
import { until } from '../support/until.ts'
import {
  assertQuiet,
  assertUsable,
  hostileText,
  hostileTextShown,
  launchBrowser,
  variantWithBrowser,
  withBrowser,
} from './fixtures/browser.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'

const violation = 'exclusion: m1 and m2 are inside at the same time'

const sandbox = new Sandbox()
const pathOf = (name: string): string => join(sandbox.folder, name)
let browser: Browser
let served: OpenConsole
let page: Page
let bakery: string
let visits = 0

before(async () => {
  if (withBrowser.skip) return
  browser = await launchBrowser()
  await sandbox.run(['lab', 'bakery', '--break', 'no-choosing', '--save', 'bakery.trace'])
  bakery = readFileSync(pathOf('bakery.trace'), 'utf8')
  for (const name of ['other.trace', 'unnamed.trace']) writeFileSync(pathOf(name), bakery)
  served = await openConsole(sandbox, ['bakery.trace', 'other.trace'])
  page = await served.open(browser, '')
})
after(async () => {
  await browser?.close()
  await sandbox[Symbol.asyncDispose]()
})

/** The count makes the browser load the page again. A detour over `about:blank` would start a process. */
async function visit(query: string): Promise<void> {
  await page.goto(`${served.url}?${++visits}#/traces${query}`)
}

/** Shows `other.trace`, once as the server reads it and once as the browser does. */
async function inBothWays(check: () => Promise<void>): Promise<void> {
  await visit('?file=other.trace')
  await check()
  await visit('')
  await page.getByLabel('Open a trace').setInputFiles(pathOf('other.trace'))
  await check()
}

it('opens the first file of the command line, and keeps the step in the address', withBrowser, async () => {
  await page.locator('.row.violation', { hasText: violation }).waitFor()
  await page.getByText('simulate --replay bakery.trace').waitFor()
  await page.getByRole('button', { name: 'First' }).click()
  await page.getByRole('button', { name: 'Step' }).click()
  await page.waitForURL(/step=2$/)
  await page.reload()
  await page.getByText('Step 2 of').waitFor()
  await assertUsable(page)
})

it('reads no file and runs no module that the page names', withBrowser, async () => {
  for (const file of ['unnamed.trace', pathOf('unnamed.trace'), './bakery.trace', '-'])
    await assert.rejects(served.ask('traceOfFile', { file }), { message: /was not started with/ })
  writeFileSync(pathOf('mine.ts'), '')
  await visit('?scenario=mine.ts')
  await page.getByText('There is no built-in scenario "mine.ts"').waitFor()
  await visit(`?${new URLSearchParams({ scenario: 'bakery', bug: hostileText }).toString()}`)
  await page.getByRole('alert').getByText(hostileTextShown).waitFor()
  assertQuiet(page)
})

it('refuses at the start a trace that is absent, or a folder', withBrowser, async () => {
  for (const [name, message] of [
    ['absent.trace', /absent\.trace does not exist/],
    ['.', /is not a regular file/],
  ] as const) {
    const { code, stderr } = await sandbox.run(['console', '--no-open', name])
    assert.equal(code, 2)
    assert.match(stderr, message)
  }
})

it('runs a seed with a planted bug, and shows a command that fails in the same way', withBrowser, async () => {
  await visit('')
  await page.getByText('npx cardumen console failed.trace').waitFor()
  await assertUsable(page)
  await page.getByLabel('Scenario').selectOption('paxos')
  await page.getByLabel('Planted bug').selectOption('small-quorum')
  await page.getByRole('button', { name: 'Run' }).click()
  await page.locator('.row.violation', { hasText: 'agreement' }).waitFor()
  const { seed } = JSON.parse(
    (await sandbox.run(['lab', 'bakery', '--break', 'no-choosing', '--simulate', '--no-shrink', '--json'])).stdout,
  ) as { readonly seed: number }
  await visit(`?scenario=bakery&bug=no-choosing&seed=${seed}`)
  const [, found = 'none'] = /([\d.]+ ms: .*\S)/.exec((await page.locator('.row.violation').textContent()) ?? '') ?? []
  const again = await sandbox.run((await page.locator('.copyable code').innerText()).split(' ').slice(2))
  assert.ok(again.stdout.includes(found), again.stdout)
})

it('gives the same picture with a byte order mark and CRLF', variantWithBrowser, async () => {
  writeFileSync(pathOf('other.trace'), `\ufeff${bakery.replaceAll('\n', '\r\n')}`)
  await inBothWays(() => page.locator('.row.violation', { hasText: violation }).waitFor())
})

it('names what is wrong with a damaged file', variantWithBrowser, async () => {
  for (const [bytes, message] of [
    ['', /The trace is empty/],
    [bakery.slice(0, -30), /the file ends in the middle/],
    [bakery.split('\n').with(3, '{').join('\n'), /Line 4 of the trace is not JSON/],
    [gzipSync(bakery), /is not UTF-8 text/],
    [Buffer.from(bakery, 'utf16le'), /is not UTF-8 text/],
  ] as const) {
    writeFileSync(pathOf('other.trace'), bytes)
    await inBothWays(() => page.getByRole('alert').getByText(message).waitFor())
  }
  assertQuiet(page)
})

it('shows a window of a trace of 300 MB, in bounded memory', variantWithBrowser, async () => {
  const lines = generatedTrace({ seed: 1, members: 5, events: 5_000 }).map((event) => `${JSON.stringify(event)}\n`)
  const block = Buffer.from(lines.join(''))
  const blocks = Math.ceil(300e6 / block.length)
  writeFileSync(pathOf('other.trace'), '')
  for (let left = blocks; left > 0; left--) appendFileSync(pathOf('other.trace'), block)
  const total = (blocks * lines.length).toLocaleString('en').replaceAll(',', ' ')
  await inBothWays(() => page.getByText(`to ${total} of ${total}.`).waitFor())
  await page.getByRole('link', { name: 'Start' }).click()
  await page.getByText(`events 1 to 20 000 of ${total}.`).waitFor()
  const words = ['simulate', '--replay', 'other.trace', '--export', 'html', '--output', 'long.html']
  const { code, stderr } = await ended(sandbox.start(words, { env: { NODE_OPTIONS: '--max-old-space-size=200' } }))
  assert.equal(code, 0, stderr)
  assert.match(stderr, /The page has events \d+ to/)
  rmSync(pathOf('other.trace'))
})

it('takes a dropped recording of real members, in Spanish, while one of them dies', withBrowser, async () => {
  await sandbox.run(['up', '--members', '2', '--threads', '1'])
  const tracing = sandbox.start(['trace', '--follow'])
  let recorded = ''
  tracing.stdout?.on('data', (chunk) => (recorded += chunk))
  await until(async () => (await sandbox.members(), /"REQ".*\n/.test(recorded)), 'a call is recorded')
  tracing.kill()
  const spanish = await served.open(browser, '', { locale: 'es' })
  await spanish.getByRole('button', { name: 'Ir a la violación' }).waitFor()
  process.kill(await sandbox.pidOf('m2'), 'SIGKILL')
  await spanish.evaluate(`{
      const dataTransfer = new DataTransfer()
      dataTransfer.items.add(new File([${JSON.stringify(recorded.slice(0, recorded.lastIndexOf('\n')))}], 'real.jsonl'))
      document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }))
    }`)
  await spanish.getByRole('heading', { name: 'Una traza grabada' }).waitFor()
  await spanish.getByRole('application').press('End')
  await spanish.getByRole('status').getByText('tiempo de Lamport').waitFor()
  await assertUsable(spanish)
  await spanish.reload()
  await spanish.getByText('Elíjalo de nuevo').waitFor()
})
