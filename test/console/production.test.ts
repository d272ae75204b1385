/** Roles, hidden fields and the audit, in a console behind a program's own login and on the command line. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { userInfo } from 'node:os'
import { after, before, describe, it } from 'node:test'
import type { System } from '../../src/cardumen.ts'
import { type ConsoleAccess, consoleHandler } from '../../src/console.ts'
import { operationsOf } from '../../src/console/all-operations.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import {
  assertUsable,
  hostileText,
  hostileTextShown,
  launchBrowser,
  newPage,
  variantWithBrowser,
} from './fixtures/browser.ts'
import { post } from './fixtures/open-console.ts'
import type * as Shop from './fixtures/shop.ts'
import type * as SignUp from './fixtures/sign-up.ts'

const operator = { user: 'ana', role: 'operator' }
const viewer = { user: 'ben', role: 'viewer' }
const key = 'sign-up'

describe('the console in production', slow, () => {
  const server = createServer()
  let sandbox: Sandbox
  let system: System
  let url: string
  let access: unknown

  before(async () => {
    sandbox = new Sandbox()
    system = await sandbox.member('m1')
    const options = { capability: system.directory.capability, allowChanges: true, redact: ['iban'] }
    server.on('request', consoleHandler(system, { ...options, authorize: () => access as ConsoleAccess }))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const { signUp } = system.import<typeof SignUp>(new URL('./fixtures/sign-up.ts', import.meta.url))
    const run = await signUp.with({ key }).start({ name: 'Lovelace', password: 'swordfish', iban: 'swordfishes' })
    await assert.rejects(run.result())
  })
  after(async () => {
    server.close().closeAllConnections()
    await sandbox[Symbol.asyncDispose]()
  })

  async function ask(as: unknown, name: string, input: unknown = {}): Promise<string> {
    access = as
    return await (await post(url, name, input)).text()
  }

  async function entries(about: string): Promise<string[]> {
    return (await Array.fromAsync(system.audit.read()))
      .filter(({ name }) => name?.includes(about))
      .map(({ user, what, name, failed = '' }) => `${user} ${what} ${name} ${failed}`.trim())
      .toReversed()
  }

  async function startWaiting(...keys: string[]): Promise<void> {
    const { awaitAnswer } = system.import<typeof Shop>(new URL('./fixtures/shop.ts', import.meta.url))
    for (const each of keys) await awaitAnswer.with({ key: each }).start()
  }

  it('admits only true and a user with one of its roles, and sends others to the login page', async () => {
    for (const each of [operator, true, { user: 7, role: 'operator' }])
      assert.match(await ask(each, 'session'), /"allowsChanges":true/)
    assert.match(await ask(viewer, 'session'), /"allowsChanges":false/)
    const withoutRole = ['customer', 'opreator', undefined, ['operator']].map((role) => ({ user: 'ben', role }))
    const withoutName = [undefined, '', {}, true].map((user) => ({ user, role: 'operator' }))
    const others = [false, undefined, null, 1, 'false', [], new Error('no'), { ok: false }, { id: 7, role: 'customer' }]
    for (const each of [...withoutRole, ...withoutName, ...others, { loginUrl: '/login' }])
      for (const name of ['session', 'overview']) assert.match(await ask(each, name), /session-absent/)
    assert.equal((await fetch(url, { redirect: 'manual' })).headers.get('location'), `${url}login`)
  })

  it('lets a viewer change nothing and reveal nothing', async () => {
    const all = operationsOf({ system, capability: system.directory.capability, signal: AbortSignal.abort() })
    const changes = Object.entries(all).flatMap(([name, { isChange }]) => (isChange ? name : []))
    for (const name of [...changes, 'upload', 'workRun?reveal'])
      assert.match(await ask(viewer, name, { key }), /read-only/, name)
  })

  it('hides fields in values, errors, logs and events, until an operator reveals them', async () => {
    for (const name of ['workRun', 'workRunLog', 'workRunEvents', 'workRunValue']) {
      assert.match(await ask(operator, `${name}?reveal`, { key, part: 'input' }), /swordfish/)
      const shown = await ask(operator, name, { key, part: 'input' })
      assert.match(shown, /Lovelace.*\[hidden\]/)
      assert.doesNotMatch(shown, /swordfish/)
    }
    assert.deepEqual(await entries(key), ['ana revealed sign-up'])
  })

  it('neither lists nor finds a hidden value', async () => {
    const list = (filter: object): Promise<string> => ask(operator, 'workRuns?reveal', { filter })
    await eventually(async () => assert.match(await list({ state: 'failed' }), /Lovelace/))
    const all = [
      await list({ state: 'failed' }),
      await ask(viewer, 'problems'),
      await ask(viewer, 'workSearch', { text: 'refused' }),
    ]
    assert.doesNotMatch(all.join('\n'), /swordfish/)
    assert.match(await ask(viewer, 'workSearch', { text: 'swordfish' }), /"rows":\[\]/)
  })

  it('records each action once, with its user and without the value of a message', async () => {
    await startWaiting('page-1', 'page-2')
    await ask(operator, 'workChangeRun', { key: 'page-1', action: 'send', name: 'note', json: '"swordfish"' })
    await ask(operator, 'workChangeListedRuns', { keys: ['page-1', 'page-2'], action: 'cancel' })
    await ask(operator, 'workChangeRun', { key: 'page-3', action: 'retry' })
    assert.deepEqual(await entries('page-'), [
      'ana sent page-1 name="note"',
      'ana cancelled keys=["page-1","page-2"]',
      'ana retried page-3 run-unknown',
    ])
  })

  it('records each action of the command line once', async () => {
    await startWaiting('shell-1', 'shell-2')
    await sandbox.run(['work', 'send', 'shell-1', 'note', '"swordfish"'])
    await sandbox.run(['work', 'runs', '--prefix', 'shell-', '--cancel', '--force'])
    await sandbox.run(['work', 'runs', 'shell-3', '--retry'])
    await sandbox.run(['work', 'runs', 'shell-1', '--purge'])
    await sandbox.run(['work', 'runs', '--prefix', 'shell-', '--search', 'swordfish', '--reveal', '--retry'])
    const expected = [
      'sent shell-1 note',
      'cancelled prefix="shell-" force=true',
      'retried shell-3 run-unknown',
      'purged shell-1',
      'retried prefix="shell-" search="[hidden]"',
    ]
    assert.deepEqual(
      await entries('shell-'),
      expected.map((each) => `${userInfo().username} ${each}`),
    )
  })

  it('hides fields on the command line, except with --reveal or --json', async () => {
    const printed = async (...args: string[]): Promise<string> =>
      (await sandbox.run(args, { env: { CARDUMEN_REDACT: 'iban' } })).stdout
    for (const args of [[], [key], [key, '--logs'], [key, '--events']]) {
      const shown = await printed('work', 'runs', ...args)
      assert.match(shown, /Lovelace.*\[hidden\]/)
      assert.doesNotMatch(shown, /swordfish/)
    }
    assert.doesNotMatch(await printed('status'), /swordfish/)
    for (const flag of ['--reveal', '--json']) assert.match(await printed('work', 'runs', key, flag), /swordfish/)
  })

  it(
    'shows the user, reveals at a button, and links to the login when the session ends',
    variantWithBrowser,
    async () => {
      await using browser = await launchBrowser()
      access = { ...operator, user: hostileText }
      const page = await newPage(browser)
      await page.goto(`${url}#/work?id=${key}`)
      await page.getByText(`${hostileTextShown} · operator`).waitFor()
      await page.getByText('[hidden]').first().waitFor()
      await assertUsable(page)
      await page.getByRole('button', { name: 'Reveal hidden fields' }).click()
      await page.getByText('swordfish').first().waitFor()
      await page.getByRole('button', { name: 'Hide them again' }).click()
      await page.getByText('swordfish').first().waitFor({ state: 'detached' })
      await page.close()

      access = viewer
      const spanish = await newPage(browser, { locale: 'es' })
      await spanish.goto(`${url}#/work?id=${key}`)
      await spanish.getByText('ben · lector').waitFor()
      assert.equal(await spanish.getByRole('button', { name: 'Revelar campos ocultos' }).count(), 0)
      access = { loginUrl: '/login' }
      assert.equal(await spanish.getByRole('link', { name: 'Iniciar sesión' }).getAttribute('href'), `${url}login`)
      await assertUsable(spanish)
    },
  )
})
