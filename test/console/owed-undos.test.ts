/** An operator finds, retries and waives owed undos, on the command line and in the console. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { Page } from 'playwright-core'
import { defineWork, step, type System } from '../../src/cardumen.ts'
import { consoleHandler } from '../../src/console.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { assertUsable, launchBrowser, newPage, variantWithBrowser, withBrowser } from './fixtures/browser.ts'
import { post } from './fixtures/open-console.ts'

describe('owed undos', slow, () => {
  const server = createServer()
  let box: Sandbox
  let system: System
  let url: string
  let role: 'viewer' | 'operator'
  let bank: 'down' | 'up' | Promise<void>
  let refunds: string[]

  async function refund(receipt: string): Promise<void> {
    if ((await bank) === 'down') throw new Error('The bank answered 503 to {"password":"swordfish"}')
    refunds.push(receipt)
  }

  async function seats(): Promise<void> {
    await step.map('seat', Array(21).keys(), String, { undo: refund, concurrency: 1 })
  }

  const shop = defineWork('shop', {
    seats,
    async trip() {
      await step.call('seats', seats)
      throw new Error('No hotel is left.')
    },
    async sale() {
      await step('charge', () => 'card')
      await step('ship', () => assert.equal(bank, 'up')).finally(() => step('give back', () => undefined))
    },
    async fallback() {
      const card = () => step('charge', () => 'card', { undo: refund }).then(() => Promise.reject(new Error('Fraud.')))
      await step.all('pay', { card }).catch(() => step.sleep('invoice', 3_600_000))
    },
    async refunding() {
      await step.sleep('packing', 3_600_000).catch(async () => {
        await Promise.all([1, 2].map((part) => step('pay back', () => refund(`part ${part}`))))
        await step('notify', () => refund('mail'))
      })
    },
    async order() {
      for (const part of [1, 2]) await step('charge', () => `${step.run.key}${part}`, { undo: refund })
      await step.sleep('packing', 3_600_000)
    },
  })

  beforeEach(async () => {
    role = 'operator'
    bank = 'down'
    refunds = []
    box = new Sandbox()
    system = await box.member('m1')
    await system.serve(shop)
    for (const key of ['a', 'b']) {
      const run = await system.open(shop).order.with({ key }).start()
      await until(async () => (await run.describe()).state === 'waiting', 'the order waits')
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
    }
    const { capability } = system.directory
    server.on(
      'request',
      consoleHandler(system, { capability, allowChanges: true, authorize: () => ({ user: 'ana', role }) }),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  })
  afterEach(async () => {
    server.removeAllListeners('request').close().closeAllConnections()
    await box[Symbol.asyncDispose]()
  })

  async function cardumen(words: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await box.run(words.split(' '))
    assert.equal(code, expectedCode, stdout + stderr)
    if (!words.includes('--json')) assert.doesNotMatch(stdout + stderr, /swordfish/)
    return stdout + stderr
  }

  async function audit(): Promise<string[]> {
    return (await Array.fromAsync(system.audit.read()))
      .filter(({ what }) => what.startsWith('undo-'))
      .map(({ what, name, failed = '' }) => `${what} ${name} ${failed}`.trim())
      .toReversed()
  }

  const keys = (): Promise<string[]> => Array.fromAsync(system.runs.list(), ({ key }) => key)

  async function confirm(page: Page, name: string): Promise<void> {
    await page.getByRole('button', { name, exact: true }).click()
    await page.locator('dialog .main').click()
    await page.locator('dialog').waitFor({ state: 'detached' })
  }

  it('are not known of a step in finally, so its fork warns in both', variantWithBrowser, async () => {
    const warning = /keeps the result of step "charge", which step "give back" may have undone/
    await assert.rejects(system.open(shop).sale.with({ key: 's' })())
    assert.match(await cardumen('work runs s --fork ship --new-key f'), warning)
    assert.match(await cardumen('work runs f'), warning)

    await using browser = await launchBrowser()
    const page = await newPage(browser)
    await page.goto(`${url}#/work?kind=runs&id=s&step=ship`)
    await confirm(page, 'Start again from here: ship')
    await page.getByText(warning).waitFor()
  })

  it('fail the check of status until each is retried or waived', async () => {
    assert.match(await cardumen('status --check', 1), /Undos are owed by 2 runs of order.*\n.*503/)
    assert.match(await cardumen('work undos'), /^b +order +cancelled +charge#2 +failed .*503/m)
    assert.match(await cardumen('work runs a --purge', 1), /undos are owed/)
    assert.match(await cardumen('work runs --purge --dry-run'), /would purge 0 runs/)
    assert.match(await cardumen('work undos --waive', 2), /Say which/)
    assert.match(await cardumen('work undos a --retry', 1), /^a: still owed.*503/)

    bank = 'up'
    assert.equal(await cardumen('work undos a --step charge --occurrence 2 --waive'), 'a: waived\n')
    assert.equal(await cardumen('work undos --function order --retry'), 'a: undone\nb: undone\n')
    assert.deepEqual(refunds.toSorted(), ['a1', 'b1', 'b2'])
    await cardumen('status --check')
    assert.deepEqual(await audit(), [
      'undo-retried a exit-1',
      'undo-waived a step="charge" occurrence=2',
      'undo-retried function="order"',
    ])
  })

  it('include a skipped step, for which every hint names a command that works', async () => {
    const run = await system.open(shop).refunding.with({ key: 'r' }).start()
    await until(async () => (await run.describe()).state === 'waiting', 'the run waits')
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    const retriesIn = (text: string): string[] => text.match(/(?<=cardumen )work undos .*--retry.* r$/gm) ?? []
    const first = "work undos --step 'pay back' --retry --occurrence 1 r"
    const asked = {
      status: 0,
      'work undos r': 0,
      'work undos --function refunding': 0,
      'work runs r': 0,
      'work runs r --purge': 1,
    }
    for (const [words, code] of Object.entries(asked))
      assert.deepEqual(retriesIn(await cardumen(words, code)), [first], words)

    bank = 'up'
    const outcomes: string[] = []
    for (let hint: string | undefined = first; hint !== undefined && outcomes.length < 4;) {
      const words = Array.from(hint.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
      const { code, stdout, stderr } = await box.run(words)
      outcomes.push(`${code} ${stdout.split('.')[0]?.trim()}`)
      hint = retriesIn(stderr)[0]
    }
    assert.deepEqual(outcomes, ['1 r: still owed', '1 r: still owed', '0 r: undone'])
    assert.deepEqual(refunds, ['part 1', 'part 2', 'mail'])
  })

  it('continue after the command has stopped waiting, and then bar a fork that is not forced', async () => {
    const answer = Promise.withResolvers<void>()
    bank = answer.promise
    assert.match(await cardumen('work undos a --retry --timeout 1ms', 1), /^a: still pending/)
    answer.resolve()
    await assert.rejects(system.runs.get('a').result(), { code: 'cancelled' })
    assert.deepEqual(refunds, ['a2', 'a1'])
    assert.match(await cardumen('work runs a --fork packing', 2), /undone.*force/s)
    assert.equal(await cardumen('work runs a --fork packing --new-key c --force'), 'c\n')
  })

  it('are not reported as undone when they have only passed to a child, or are beyond the first 20', async () => {
    await assert.rejects((await system.open(shop).trip.with({ key: 't' }).start()).result())
    const output = await cardumen('work undos t --retry --yes', 1)
    assert.match(output, /^t: still owed.*"t\/seats".*503/)
    assert.match(output, /Warning: t may already have undone its child "seats" by hand/)
    assert.match(await cardumen('work runs t'), /work undos --retry t\/seats/)
    assert.match(await (await post(url, 'workRun', { key: 't' })).text(), /"owingChild":"t\/seats"/)
    assert.match(await cardumen('work undos --step seat.20 --retry --json', 1), /"outcome":"owed".*seat\.20/)
  })

  it('are waived by a purge that says so, also in a run that has moved aside', async () => {
    await assert.rejects(system.open(shop).trip.with({ key: 'a', replace: 'ended' })())
    assert.match(await cardumen('work runs --purge --waive-undos', 2), /Say whose undos/)
    assert.match(await cardumen('work runs --prefix a --purge --waive-undos --dry-run'), /would purge 3 runs/)
    assert.deepEqual(await audit(), [])
    assert.match(await cardumen('work runs a --waive-undos --purge'), /^Purged 3 runs.*Waived the undos of a: seats/s)
    assert.match((await audit()).join(), /^undo-waived a deleted=true,undo-waived a~owed-\w+ deleted=true$/)
    assert.deepEqual([await keys(), refunds], [['b'], []])
  })

  it('are waived by a deletion in the page only if its box is ticked', variantWithBrowser, async () => {
    await assert.rejects(system.open(shop).trip.with({ key: 't' })())
    await using browser = await launchBrowser()
    const page = await newPage(browser)
    await page.goto(`${url}#/work?kind=runs&id=t`)
    await page.getByRole('button', { name: 'Retry undo: seats' }).click()
    await page.locator('dialog').getByText('A retry would undo it twice').waitFor()
    await page.keyboard.press('Escape')
    await confirm(page, 'Delete: t')
    assert.deepEqual(await keys(), ['a', 'b', 't', 't/seats'])
    await page.getByRole('button', { name: 'Delete: t' }).click()
    await page.getByLabel('Also delete runs that owe undos').check()
    await assertUsable(page)
    await page.locator('dialog .main').click()
    await page.getByRole('table', { name: 'Owed undos' }).waitFor({ state: 'detached' })
    assert.deepEqual(await keys(), ['a', 'b'])

    const spanish = await newPage(browser, { locale: 'es' })
    await spanish.goto(`${url}#/work?kind=runs&owing=1`)
    await spanish.getByRole('button', { name: 'Eliminar 2 ejecuciones' }).click()
    await spanish.getByLabel('Eliminar también').check()
    await spanish.locator('dialog .main').click()
    await spanish.locator('dialog').waitFor({ state: 'detached' })
    assert.deepEqual(await keys(), [])
    assert.deepEqual(
      (await audit()).toSorted(),
      ['a', 'b', 't'].map((key) => `undo-waived ${key} deleted=true`),
    )
  })

  it('do not make a run count as stuck', async () => {
    const run = await system.open(shop).fallback.start()
    await until(async () => (await run.describe()).owedUndos !== undefined, 'the refund has failed')
    assert.equal(await cardumen('work runs --stuck --json'), '')
  })

  it('are shown to a viewer without hidden fields, and a viewer cannot change them', async () => {
    role = 'viewer'
    const queries = { workRun: { key: 'a' }, workRuns: { filter: { owesUndos: true } }, problems: {} }
    for (const [name, input] of Object.entries(queries)) {
      const text = await (await post(url, name, input)).text()
      assert.match(text, /answered 503/)
      assert.doesNotMatch(text, /swordfish/)
    }
    for (const action of ['retryUndos', 'waiveUndos', 'delete'])
      assert.equal((await post(url, 'workChangeRun', { key: 'a', action })).status, 403)
    assert.equal((await system.runs.get('a').describe()).owedUndos?.length, 2)
  })

  it('are settled in the page, one at a time or all at once, in both languages', withBrowser, async () => {
    await using browser = await launchBrowser()
    const page = await newPage(browser)
    await page.goto(url)
    await page.getByRole('link', { name: 'Undos are owed by 2 runs of order' }).click()
    await page.getByRole('link', { name: 'a', exact: true }).click()
    await page.getByRole('table', { name: 'Owed undos' }).waitFor()
    await assertUsable(page)
    bank = 'up'
    await confirm(page, 'Waive undo: charge#2')
    await confirm(page, 'Retry undo: charge')
    await assert.rejects(system.runs.get('a').result(), { code: 'cancelled' })
    await page.getByRole('table', { name: 'Owed undos' }).waitFor({ state: 'detached' })

    const spanish = await newPage(browser, { locale: 'es' })
    await spanish.goto(`${url}#/work?kind=runs&id=b`)
    await spanish.getByRole('table', { name: 'Compensaciones pendientes' }).waitFor()
    await spanish.getByRole('link', { name: 'Ejecuciones con compensaciones pendientes: 1' }).click()
    await confirm(spanish, 'Compensar 1 ejecución')
    await assert.rejects(system.runs.get('b').result(), { code: 'cancelled' })
    assert.deepEqual(refunds, ['a1', 'b2', 'b1'])
    const [waived, ...retried] = await audit()
    assert.equal(waived, 'undo-waived a name="charge" occurrence=2')
    assert.equal(retried.length, 2)

    await page.goto(`${url}#/work?kind=runs&id=a&step=packing`)
    await page.getByRole('button', { name: 'Start again from here: packing' }).click()
    await page.locator('dialog .main').click()
    await page.getByText('The fork would keep the result').waitFor()
    await page.getByLabel('Force it').check()
    await page.locator('dialog .main').click()
    await page.getByText('Fork of').waitFor()

    bank = 'down'
    await assert.rejects(system.open(shop).trip.with({ key: 't' })())
    await system.runs.get('t').retryUndos()
    await page.goto(`${url}#/work?kind=runs&id=t`)
    await page.locator('.notice').getByRole('link', { name: 't/seats' }).click()
    await page.getByRole('heading', { name: 't/seats' }).waitFor()
  })
})
