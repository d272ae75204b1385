/** A shift on call in a real browser, on PostgreSQL, behind a program's login with both roles and both languages. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { consoleHandler } from '../../src/console.ts'
import { text } from '../../src/kernel/schemas.ts'
import { pauseWork, resumeWork } from '../../src/core/members/work-pause.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant, isThorough } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { assertQuiet, assertUsable, launchBrowser, newPage, withBrowser } from './fixtures/browser.ts'
import { englishWordsIn } from './fixtures/english-words.ts'
import { openConsole } from './fixtures/open-console.ts'

const keys = ['tv 55" negra', 'tv 40" gris', 'radio "mini" roja']
const names = `tienda correo cajero cartero pedido pedidos empacar eco enviar esperar cobrar pesar tarjeta rechazada anual resumen
  otro carta caja borrada nuevo negra gris radio mini roja ana`
const charged: string[] = []
let isDeclining = true
const packing = Promise.withResolvers<void>()

// The names are Spanish, so that any English on a Spanish page is ours.
const tienda = defineWork('tienda', {
  async pedido(id: string): Promise<void> {
    await step('cobrar', () => {
      if (isDeclining) throw new Error('tarjeta rechazada')
      charged.push(id)
    })
  },
  async empacar(): Promise<void> {
    await step('pesar', () => 1)
    await step('cerrar', async ({ signal }) => {
      packing.resolve()
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
    })
  },
  eco: () => 1,
})
const correo = defineWork(
  'correo',
  { enviar: () => 1, esperar: () => step.receive('respuesta', text(9)) },
  { defaults: { queue: '/correo' } },
)

describe('the console on PostgreSQL behind a login', { skip: withBrowser.skip || needsPostgres.skip }, () => {
  const stack = new AsyncDisposableStack()
  let sandbox: Sandbox
  let system: System
  let browser: Browser
  let engine: string
  let url: string
  let page: Page
  let spanish: Page | undefined

  before(async () => {
    engine = stack.use(await TestPostgres.start()).newSystem()
    sandbox = stack.use(new Sandbox())
    system = await join({ home: sandbox.home, engine, name: 'cajero' })
    const mailer = await join({ home: sandbox.home, engine, name: 'cartero' })
    for (const each of [system, mailer]) sandbox.use(each)
    await Promise.all([system.serve(tienda), mailer.serve(correo)])
    const queue = system.queue('/pedidos')
    for (const key of keys) await assert.rejects(system.open(tienda).pedido.with({ key, queue })(key))
    await system.schedule('/anual', '0 2 1 1 *', system.open(tienda).eco)
    await system.schedule('/resumen', { every: 86_400_000 }, system.open(correo).enviar)
    await system.open(correo).enviar()
    await mailer.close()
    await system.open(correo).esperar.with({ key: 'carta' }).start()

    const handler = consoleHandler(system, {
      capability: system.directory.capability,
      allowChanges: true,
      authorize({ headers }) {
        const role = /role=(viewer|operator)/.exec(headers.cookie ?? '')?.[1] as 'viewer' | 'operator' | undefined
        return role === undefined ? { loginUrl: '/login?operator' } : { user: 'ana', role }
      },
    })
    const server = createServer((request, response) => {
      const role = /^\/login\?(\w+)/.exec(request.url ?? '')?.[1]
      if (role === undefined) handler(request, response)
      else response.writeHead(303, { 'set-cookie': `role=${role}`, location: '/' }).end()
    })
    stack.defer(() => server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    browser = stack.use(await launchBrowser())
    page = await newPage(browser)
  })
  after(() => stack.disposeAsync())

  const button = (name: string | RegExp) => page.getByRole('button', { name, exact: true })
  const row = (name: RegExp) => page.getByRole('row', { name })
  const confirm = (): Promise<void> => page.locator('dialog .main').click()
  const show = (query: Record<string, string>) => page.goto(`${url}#/work?${new URLSearchParams(query).toString()}`)

  it('sends a stranger to the login, and lets a viewer only look', async () => {
    await page.goto(url)
    await page.getByText('ana · operator').waitFor()
    await page.goto(`${url}login?viewer`)
    await show({ kind: 'runs' })
    await page.getByText('ana · viewer').waitFor()
    await page
      .getByRole('region', { name: 'Failed runs by error' })
      .getByRole('link', { name: 'at step "cobrar": tarjeta rechazada', exact: true })
      .waitFor()
    assert.ok(await button(/^Start 3 runs again/).isDisabled())
    const data = { key: keys[0] }
    assert.equal(
      (await page.request.post(`${url}api/workRerun`, { data, headers: { origin: url.slice(0, -1) } })).status(),
      403,
    )
    await page.goto(`${url}login?operator`)
  })

  it('charges each order once, however often an operator asks', async () => {
    const [first = ''] = keys
    isDeclining = false
    await show({ kind: 'runs', id: first })
    await button(`Edit and start again: ${first}`).click()
    await page.getByLabel('Key of the new run').fill('nuevo')
    await confirm()
    await page.getByText('Fork of').waitFor()
    await show({ kind: 'runs', id: first })
    await page.getByText('Started again as').getByRole('link', { name: 'nuevo' }).waitFor()
    await button(`Retry: ${first}`).click()
    await page.getByLabel('Do the work once more').waitFor()
    await confirm()
    await page.getByText('Nothing was changed. The run was already started again').waitFor()
    if (isThorough) await assertUsable(page)

    // Another operator is faster, while this one reads the question.
    await button(/^Start 2 runs again/).click()
    const data = { keys, action: 'fork', name: 'cobrar' }
    await page.request.post(`${url}api/workChangeListedRuns`, { data, headers: { origin: url.slice(0, -1) } })
    await confirm()
    await page.getByText(/^Changed: 0/).waitFor()
    await page.getByRole('link', { name: '3 replaced' }).waitFor()
    await page.getByRole('link', { name: '0 failed' }).waitFor()
    for await (const { key } of system.runs.list({ functionName: 'pedido' }))
      await Promise.allSettled([system.runs.get(key).result()])
    assert.deepEqual(charged.toSorted(), keys.toSorted())
  })

  it('says what has no worker or is paused, and shows a run by hand on its schedule', async () => {
    await show({ kind: 'queues' })
    await row(/\/correo no workers/).waitFor()
    await row(/\/pedidos active 0 0 0 0 0/).waitFor()
    await pauseWork(system.internals.member)
    await row(/\/pedidos all work paused/).waitFor()
    await show({ kind: 'schedules', id: '/anual' })
    await row(/\/anual all work paused/).waitFor()
    await resumeWork(system.internals.member)
    await row(/\/resumen no workers/).waitFor()
    await button('Run now: /anual').first().click()
    await confirm()
    await row(/\/anual active.*by hand/).waitFor()
  })

  it("finds a member's jobs, and knows neither a deleted run nor a misspelt function", async () => {
    await show({ kind: 'runs', member: 'cartero' })
    await row(/done enviar/).waitFor()
    await system.open(tienda).eco.with({ key: 'borrada' })()
    await show({ kind: 'runs', id: 'borrada' })
    await button('Delete: borrada').waitFor()
    await system.runs.delete('borrada')
    await page.getByText('There is no such run: borrada').waitFor()
    await button('Start a run').click()
    await page.getByLabel('Work or module').fill('tienda')
    await page.locator('dialog').getByLabel('Function').fill('pedid')
    await confirm()
    await page.getByText('has no function "pedid". Choose one of: eco, empacar, pedido').waitFor()
    await button('Go back').click()
  })

  it('has a row for an interrupted step', async () => {
    const run = await system.open(tienda).empacar.with({ key: 'caja' }).start()
    await packing.promise
    await eventually(async () => assert.equal((await run.describe()).steps.length, 1))
    await run.cancel({ force: true })
    await show({ kind: 'runs', id: 'caja' })
    const steps = page.getByRole('list', { name: 'Steps' })
    await steps.getByText('Interrupted').waitFor()
    assert.match(await steps.innerText(), /pesar.*Interrupted/s)
    assertQuiet(page)
  })

  async function assertSpanish(addresses: readonly string[], identifiers = ''): Promise<void> {
    if (spanish === undefined) {
      spanish = await newPage(browser, { locale: 'es' })
      await spanish.goto(`${url}login?operator`)
    }
    const all = addresses.map((address) => `${url}#${address}`)
    assert.deepEqual(await englishWordsIn(spanish, page, all, `${names} ${identifiers}`.split(/\s+/)), [])
  }

  it('has no English in the Spanish of problems, runs and schedules', async () => {
    isDeclining = true
    await assert.rejects(system.open(tienda).pedido.with({ key: 'otro' })('otro'))
    await assertSpanish(['/system', '/work?kind=runs&id=otro', '/work?kind=schedules&id=/resumen'])
  })

  it('has no English in any other view, also during a pause', furtherVariant, async () => {
    const links = await page.getByRole('navigation', { name: 'Views' }).getByRole('link').all()
    const views = await Promise.all(
      links.map(async (link) => (await link.getAttribute('href'))?.slice(1).split('?')[0] ?? ''),
    )
    const work = (...queries: string[]): string[] => queries.map((query) => `/work?kind=${query}`)
    const tabs = ['/services?tab=releases', '/files?tab=deleted', '/hosts?tab=groups']
    // The names of rights, of a service's figures and of a scenario are typed as they are.
    const identifiers = `create read modify destroy admin owner group other fourth bakery
      service directory object passesopen watcheddirectories watchers clashes rows`
    await assertSpanish([...views, ...tabs], identifiers)
    await assertSpanish(work('runs&id=caja', 'runs&id=borrada', 'objects', 'locks', 'topics'))
    await pauseWork(system.internals.member)
    await assertSpanish(['/system', ...work('runs&id=carta', 'queues&id=/correo', 'schedules&id=/anual')])
    await resumeWork(system.internals.member)
  })

  it('says so while the process of the console is stopped', furtherVariant, async () => {
    const opened = await openConsole(sandbox, [], { CARDUMEN_ENGINE: engine })
    await using own = await opened.open(browser, '/work')
    await own.getByRole('link', { name: 'carta' }).waitFor()
    const notice = own.getByText('The console does not answer')
    await notice.waitFor({ state: 'hidden' })
    opened.process.kill('SIGSTOP')
    await notice.waitFor()
    opened.process.kill('SIGCONT')
    await notice.waitFor({ state: 'hidden' })
  })
})
