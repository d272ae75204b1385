/** An operator starts runs, and starts them again with edited arguments, on the command line and in the console. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { defineWork, step, type System } from '../../src/cardumen.ts'
import { consoleHandler } from '../../src/console.ts'
import { text } from '../../src/kernel/schemas.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { assertUsable, launchBrowser, newPage, variantWithBrowser } from './fixtures/browser.ts'
import { post } from './fixtures/open-console.ts'

const hourMs = 3_600_000
const order = { city: 'Lyma', at: new Date(0), password: 'swordfish', iban: 'PE12' }
const longKey = 'order-0b9d6c1e-7a55-4f0e-9d53-3c1f6f2a8e47'

async function approval(): Promise<string> {
  await step('ask', () => 1)
  return await step.receive('approved', text(10))
}

const shop = defineWork(
  'shop',
  {
    approval,
    echo: (...args: unknown[]) => args,
    parent: () => step.call('child', approval),
    nap: () => step.sleep('nap', hourMs),
    shipToCustomerAddress(given: typeof order) {
      if (given.city === 'Lyma') throw new Error(`No such city: https://carrier.example/${'v1/'.repeat(40)}`)
      return given
    },
  },
  { defaults: { queue: '/queues/shop', attempts: 2, backoff: { initialMs: 1 } } },
)

describe('a start by hand', slow, () => {
  const server = createServer()
  let box: Sandbox
  let system: System
  let url: string

  before(async () => {
    box = new Sandbox()
    system = await box.member('worker-7d9f8c6b5-x2k4p')
    await system.serve(shop)
    const client = system.open(shop)
    await assert.rejects(client.shipToCustomerAddress.with({ key: longKey, tags: ['rush'] })(order))
    await client.parent.with({ key: 'p' }).start()
    await client.nap.with({ key: 'nap' }).start()
    for (const key of ['p', 'p/child', 'nap']) await untilWaiting(key)
    const handler = consoleHandler(system, {
      capability: system.directory.capability,
      allowChanges: true,
      redact: ['iban'],
      authorize: ({ headers }) => ({ user: 'ana', role: headers['x-viewer'] ? 'viewer' : 'operator' }),
    })
    await once(server.on('request', handler).listen(0, '127.0.0.1'), 'listening')
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  })
  after(async () => {
    server.close().closeAllConnections()
    await box[Symbol.asyncDispose]()
  })

  function untilWaiting(key: string): Promise<void> {
    return until(async () => (await system.runs.get(key).describe()).state === 'waiting', `${key} waits`)
  }

  async function work(words: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await box.run(['work', ...words.split(' ')])
    assert.equal(code, expectedCode, stdout + stderr)
    return code === 0 ? stdout : stderr
  }

  async function ask(name: string, input: object): Promise<unknown> {
    return await (await post(url, name, input)).json()
  }

  async function audit(): Promise<string> {
    const records = await Array.fromAsync(system.audit.read())
    return records.map(({ user, what, name }) => `${user} ${what} ${name}`).join('\n')
  }

  it("gets the work's defaults unless a flag overrides them, and is audited without its arguments", async () => {
    assert.equal(await work('start shop echo "Cusco" 2 --key e --wait --timeout 1m'), '["Cusco",2]\n')
    assert.partialDeepStrictEqual(await system.runs.get('e').describe(), { queue: '/queues/shop', attempts: 2 })
    assert.equal(await work('start shop echo --key later --delay 1h --queue /other --attempts 5 --tag t'), 'later\n')
    assert.match(await work('start shpo echo', 1), /Choose one of: shop/)
    assert.match(await work('start shop ecoh', 1), /has no function "ecoh".*Choose one of: approval, echo/s)
    assert.equal(await work('start shop soon --undeclared --delay 1h --key soon'), 'soon\n')
    assert.match(await work('start shop echo Cusco', 2), /Argument 1 is not valid JSON/)
    assert.match(await audit(), /started shop echo key="e"/)
    assert.doesNotMatch(await audit(), /Cusco/)
    const table = await work('runs')
    assert.match(table, /^later .* \/other +1\/5 +awaits its start; until/m)
    assert.match(table, /^nap .*awaits a timer.*^p .*awaits 1 child run.*^p\/child .*awaits message "approved"/ms)
  })

  it('repeats a run with the arguments of an edited file', async () => {
    const shown = await work(`rerun ${longKey} --show`)
    assert.doesNotMatch(shown + (await audit()), /swordfish|started-again/)
    const file = join(box.folder, 'order.json')
    const city = 'Junín'.repeat(20_000)
    writeFileSync(file, `\ufeff${shown.replace('Lyma', city)}`)
    for (const isNew of [true, false])
      assert.deepEqual(JSON.parse(await work(`rerun ${longKey} --file ${file} --new-key b --json`)), {
        key: 'b',
        isNew,
      })
    const run = system.runs.get('b')
    assert.deepEqual(await run.result(), { ...order, city })
    assert.partialDeepStrictEqual(await run.describe(), { forkedFrom: longKey, tags: ['rush'], queue: '/queues/shop' })
    assert.partialDeepStrictEqual(await ask('workRerun', { key: longKey, newKey: 'b' }), { code: 'run-exists' })
    assert.equal(await system.runs.get(longKey).retry({ unless: ['forked'] }), false)
  })

  it('reaches a module only once a program has started it', async () => {
    const path = join(box.folder, 'sums.mjs')
    writeFileSync(path, 'export const double = (value) => 2 * value')
    assert.partialDeepStrictEqual(await ask('workStart', { work: path, functionName: 'double' }), {
      code: 'name-unknown',
    })
    const first = await system.import<{ double(value: number): number }>(path).double.start(1)
    assert.equal(await work(`start ${(await first.describe()).module} double 4 --wait`), '8\n')
    assert.equal(await work(`rerun ${first.key} 5 --wait`), '10\n')
  })

  it('gives the middleware its value, which follows a run that is started again', async () => {
    const seen: unknown[] = []
    await system.serve(
      defineWork(
        'tenants',
        { job() {} },
        {
          middleware: {
            execution: ({ carried }, next) => {
              seen.push(carried)
              return next()
            },
          },
        },
      ),
    )
    await work('start tenants job --key job --carried "acme" --wait')
    await ask('workRerun', { key: 'job', newKey: 'job-2' })
    await system.runs.get('job-2').result()
    assert.deepEqual(seen, ['acme', 'acme'])
    await work('start tenants job --key shown --carried {"tenant":"acme","password":"swordfish"}')
    const answers = [ask('workRun', { key: 'shown' }), ask('workRunValue', { key: 'shown', part: 'carried' })]
    for (const answer of await Promise.all([...answers, work('runs shown')])) {
      assert.match(JSON.stringify(answer), /acme/)
      assert.doesNotMatch(JSON.stringify(answer), /swordfish/)
    }
  })

  it('cannot give a detached program a command line', async () => {
    const programs = defineWork('cardumen.programs', { exec: () => 0 })
    await system.serve(programs)
    await system.open(programs).exec.with({ key: 'program' })()
    assert.partialDeepStrictEqual(await ask('workStart', { work: 'cardumen.programs', functionName: 'exec' }), {
      code: 'name-unknown',
    })
    assert.partialDeepStrictEqual(await ask('workRerun', { key: 'program', json: '[]' }), { code: 'input-refused' })
  })

  it('is refused to a viewer', async () => {
    const changes = { workStart: { work: 'shop', functionName: 'echo' }, workRerun: { key: longKey } }
    for (const [name, input] of Object.entries(changes))
      assert.equal((await post(url, name, input, { 'x-viewer': 'yes' })).status, 403)
  })

  it('leaves cancelled runs out of a bulk fork, unless they are asked for', async () => {
    const keys = ['bulk-1', 'bulk-2']
    for (const key of keys) await untilWaiting((await system.open(shop).approval.with({ key }).start()).key)
    await system.runs.get('bulk-1').cancel()
    await assert.rejects(system.runs.get('bulk-1').result())
    const fork = { action: 'fork', name: 'ask' }
    const all = { ...fork, filter: { prefix: 'bulk-' }, revision: Number.MAX_SAFE_INTEGER }
    const outcome = { changed: 1, reasons: { cancelled: 1 } }
    assert.partialDeepStrictEqual(await ask('workChangeRuns', all), outcome)
    assert.partialDeepStrictEqual(await ask('workChangeListedRuns', { ...fork, keys }), outcome)
    assert.partialDeepStrictEqual(await ask('workChangeRuns', { ...all, include: ['cancelled'] }), { changed: 2 })
  })

  it('works in the page, whose rows fit at 1,360 pixels in both languages', variantWithBrowser, async () => {
    await using browser = await launchBrowser()
    const viewport = { width: 1_360, height: 900 }
    const page = await newPage(browser, { viewport })
    const spanish = await newPage(browser, { viewport, locale: 'es' })
    for (const each of [page, spanish]) {
      await each.goto(`${url}#/work?kind=runs`)
      await each.getByRole('row', { name: /\/queues\/shop 2\/2.*No such city/ }).waitFor()
      const boxes = `[...document.querySelectorAll('.work-runs .table, .work-runs td')]`
      assert.equal(await each.evaluate(`${boxes}.filter((box) => box.scrollWidth > box.clientWidth).length`), 0)
    }
    await spanish.getByRole('row', { name: /p\/child.*Espera el mensaje «approved»/ }).waitFor()
    await spanish.close()

    const dialog = page.locator('dialog')
    const args = dialog.getByLabel('Arguments')
    const submitAs = async (key: string): Promise<unknown> => {
      await dialog.getByLabel('Key of the new run').fill(key)
      await dialog.locator('.main').click()
      await page.getByRole('heading', { name: key, exact: true }).waitFor()
      return await system.runs.get(key).result()
    }
    await page.getByRole('button', { name: 'Start a run' }).click()
    await dialog.getByLabel('Work or module').fill('shop')
    const offered = `[...document.querySelectorAll('dialog datalist')[1].options].map(({ value }) => value).join()`
    await until(
      async () => (await page.evaluate(offered)) === Object.keys(shop).sort().join(),
      'its functions are offered',
    )
    await dialog.getByLabel('Function').fill('echo')
    await dialog.getByLabel('Value for the middleware').fill('{"tenant":"bodega","iban":"PE34"}')
    await dialog.getByLabel('Queue').fill('/queues/shop')
    await args.fill('7')
    await dialog.locator('.main').click()
    await dialog.getByText('must be a JSON list').waitFor()
    await assertUsable(page)
    await args.fill('[7]')
    assert.deepEqual(await submitAs('new'), [7])
    assert.match(await page.locator('.work-run').innerText(), /Work\s+shop.*Carried value.*bodega(?!.*PE34)/s)

    await page.getByRole('link', { name: longKey, exact: true }).click()
    await page.getByRole('button', { name: `Edit and start again: ${longKey}` }).click()
    assert.doesNotMatch(await args.inputValue(), /swordfish|PE12/)
    await args.fill((await args.inputValue()).replace('Lyma', 'Lima'))
    await dialog.getByLabel('Do the work once more').check()
    assert.deepEqual(await submitAs('again'), { ...order, city: 'Lima' })
    assert.match(await audit(), /^ana started-again \S+ newKey="again".*\nana started new work="shop"/)
  })
})
