/** Reads the built site with a real browser. `build.ts` runs this with `--check`, and passes the site's base. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import process from 'node:process'
import { after, test, type TestContext } from 'node:test'
import type { BrowserContextOptions, Page } from 'playwright-core'
import { sourceFiles } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import { assertQuiet, assertUsable, launchBrowser, newPage } from '../test/console/fixtures/browser.ts'
import { serve } from './serve.ts'
import { words } from './theme/words.ts'

const folder = join(root, 'build', 'site')
const { server, address } = await serve(folder, process.env['SITE_BASE'] ?? '/', 0)
const browser = await launchBrowser()
after(async () => {
  await browser.close()
  server.close()
})
const phone = { viewport: { width: 360, height: 740 } }
const pages = sourceFiles(folder, ['.'], ['.html']).filter(({ text }) => text.includes('id="main-content"'))

for (const path of ['', 'index.es.html', 'reference/api/queues.html'])
  test(`axe finds nothing on /${path}, in light and in dark on a phone`, async (context) => {
    await assertUsable(await open(context, path))
  })

test('every table fits a phone', async (context) => {
  const page = await open(context, 'overview.html', phone)
  const tables = pages.flatMap(({ path, text }) =>
    (text.match(/<table[^]*?<\/table>/g) ?? []).map((html) => ({ path, html })),
  )
  assert.ok(tables.length > 100)
  const tooWide = await page.locator('.vp-doc').evaluate(
    (column, all) =>
      all
        .filter(({ html }) => {
          column.innerHTML = html
          return (column.firstElementChild?.scrollWidth ?? 0) > column.clientWidth
        })
        .map(({ path }) => path),
    tables,
  )
  assert.deepEqual(tooWide, [])
})

test('no Spanish page has an English text of the theme', () => {
  const spanish = pages.filter(({ path }) => path.endsWith('.es.html'))
  assert.ok(spanish.length > 20)
  const english = [...Object.values(words.en), 'Copy Code', 'Permalink', 'Tutorials', 'Course']
  for (const { path, text } of spanish) {
    assert.match(text, /<html lang="es"/, path)
    assert.deepEqual(
      english.filter((each) => text.includes(`>${each}<`) || text.includes(`="${each}`)),
      [],
      path,
    )
  }
})

test('the keyboard finds a page, and the theme follows its language', async (context) => {
  const page = await open(context, '')
  await page.keyboard.press('/')
  await page.getByRole('combobox').fill('glosario del curso')
  await page.getByRole('option').first().waitFor()
  await assertUsable(page)
  await page.keyboard.press('Enter')
  await page.locator('html[lang=es] h1', { hasText: 'Glosario del curso' }).waitFor()
  await page.getByTitle(words.es.otherLanguage).click()
  await page.locator('html[lang=en] h1', { hasText: 'Glossary of the course' }).waitFor()
  assertQuiet(page)
})

test('a search that could not load says so, and loads when it is opened again', async (context) => {
  const page = await open(context, 'index.es.html')
  await page.route('**/search.json', (route) => route.abort(), { times: 1 })
  for (const status of [words.es.unavailable, words.es.hint]) {
    await page.getByRole('button', { name: words.es.search }).click()
    await page.getByText(status).waitFor()
    await page.keyboard.press('Escape')
  }
})

test('on a phone, the menu leads to another page and closes', async (context) => {
  const page = await open(context, 'course/glossary.es.html', phone)
  await page.getByRole('button', { name: words.es.menu }).click()
  await page.getByRole('link', { name: 'El curso', exact: true }).click()
  await page.getByRole('heading', { level: 1, name: /^El curso/ }).waitFor()
  assertQuiet(page)
})

async function open(context: TestContext, path: string, options?: BrowserContextOptions): Promise<Page> {
  const page = await newPage(browser, options)
  context.after(() => page.context().close())
  await page.goto(address + path)
  await page.waitForFunction(`Boolean(document.querySelector('#app').__vue_app__)`)
  return page
}
