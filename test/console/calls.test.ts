/**
 * The view Calls over real members. A member records only while it is asked, and a busy machine can delay a question, so
 * these tests repeat a call until it is shown.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { after, before, describe, it } from 'node:test'
import type { Browser, Locator } from 'playwright-core'
import { z } from 'zod'
import { defineService, type System } from '../../src/cardumen.ts'
import type { CallNews } from '../../src/console/calls/call-watch.ts'
import type { SeenCall } from '../../src/console/calls/call-window.ts'
import { MemberService } from '../../src/core/members/status/interface.ts'
import { decodeTrace } from '../../src/simulator/traces/saved-trace.ts'
import { spaceTimeOf } from '../../src/simulator/traces/space-time.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import {
  assertQuiet,
  assertUsable,
  hostileText,
  hostileTextShown,
  launchBrowser,
  withBrowser,
} from './fixtures/browser.ts'
import { Desk, type DeskProcess, startDesk } from './fixtures/desk.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'

describe('the view Calls', slow, () => {
  let sandbox: Sandbox
  let m1: System
  let m2: DeskProcess
  let watcher: OpenConsole

  before(async () => {
    sandbox = new Sandbox()
    m1 = await sandbox.member('m1')
    ;[m2, watcher] = await Promise.all([startDesk(sandbox.home, 'm2'), openConsole(sandbox, [])])
  })

  after(async () => {
    m2[Symbol.dispose]()
    await sandbox[Symbol.asyncDispose]()
  })

  async function newsWith(
    isWanted: (news: CallNews) => boolean,
    act?: () => Promise<unknown>,
    from = watcher,
  ): Promise<CallNews> {
    let news = await from.ask('calls', { after: 0 })
    await until(async () => {
      await act?.()
      await m1.sleep(100)
      news = await from.ask('calls', { after: 0 })
      return isWanted(news)
    }, 'the console has the news')
    return news
  }

  async function callThat(
    isWanted: (call: SeenCall) => boolean,
    act: () => Promise<unknown>,
    from = watcher,
  ): Promise<SeenCall> {
    return (await newsWith(({ calls }) => calls.some(isWanted), act, from)).calls.find(isWanted) ?? assert.fail()
  }

  function isWhole({ atCaller, atServer }: SeenCall): boolean {
    return atCaller?.endedMs !== undefined && atServer?.endedMs !== undefined
  }

  it('reports a failed call from both ends, without its argument or message', async () => {
    const fail = (): Promise<unknown> => assert.rejects(m1.open(Desk, 'm2').fail('password'))
    const call = await callThat((each) => each.operation === 'desk.fail' && isWhole(each), fail)
    assert.deepEqual(call.error, { code: 'handler-failed', executed: 'yes' })
    assert.equal(call.caller, m1.internals.member.address)
    const { atCaller, atServer } = call
    const lamport = [atCaller?.requestLamport, atServer?.requestLamport, atServer?.endLamport, atCaller?.endLamport]
    assert.deepEqual(
      lamport,
      [...new Set(lamport)].toSorted((left = 0, right = 0) => left - right),
    )
    assert.doesNotMatch(JSON.stringify(await watcher.ask('calls', { after: 0 })), /password/)
  })

  it('names the call of an object after its service, also in a transaction and if only its server reports it', async () => {
    const operations = { pay: {}, hold: {}, audit: {} }
    const Account = defineService('account', operations, { state: z.object({}) })
    await m1.serve(Account, { pay() {}, hold() {}, audit() {} })
    await callThat(
      (each) => each.operation === 'account.pay' && isWhole(each),
      () => m1.open(Account, '/ana').pay(),
    )
    await callThat(
      ({ operation }) => operation === 'account.hold',
      () => m1.transaction((transaction) => transaction.open(Account, '/ana').hold()),
    )
    const call = await callThat(
      ({ operation }) => operation === 'account.audit',
      () => sandbox.run(['call', '/ana', 'audit']),
    )
    assert.equal(call.atCaller, undefined)
  })

  it('shows the calls of commands, but not those of a console', async () => {
    const list = (): Promise<unknown> => sandbox.run(['ls', '/'])
    const { calls } = await newsWith((news) => news.calls.some(({ operation }) => operation === 'directory.list'), list)
    const consoles = m1.members().filter(({ tags }) => tags['command'] === 'console')
    assert.equal(consoles.length, 1)
    assert.deepEqual(
      calls.filter(({ caller, operation }) => caller === consoles[0]?.address || operation.startsWith('member.')),
      [],
    )
  })

  it('shows a call to a member that joins later, and then that it has left', async () => {
    using late = await startDesk(sandbox.home, 'late')
    const call = await callThat(
      ({ server = '' }) => server.startsWith('late#'),
      () => m1.open(Desk, 'late').wait(0),
    )
    assert.equal(call.error, undefined)
    late.process.stdin?.end()
    await newsWith(({ ends }) => ends.some(({ member, how }) => member === call.server && how !== 'died'))
  })

  it('serves two consoles at once, and members stop recording when one is killed and the other not asked', async (context) => {
    const installs = context.mock.method(m1.internals.member.probed, 'install').mock
    const second = await openConsole(sandbox, [])
    const act = (): Promise<unknown> => Promise.all([watcher.ask('calls', { after: 0 }), m1.open(Desk, 'm2').wait(0)])
    for (const from of [second, watcher])
      await callThat((each) => each.operation === 'desk.wait' && isWhole(each), act, from)
    second.process.kill('SIGKILL')
    assert.ok(installs.calls.some((call) => call.arguments[0] !== undefined))
    await until(() => installs.calls.at(-1)?.arguments[0] === undefined, 'm1 has removed its probe')
  })

  it('refuses a negative cursor', async () => {
    await assert.rejects(watcher.ask('calls', { after: -1 }), { code: 'input-refused' })
  })

  describe('in a browser', withBrowser, () => {
    let browser: Browser
    before(async () => void (browser = await launchBrowser()))
    after(() => browser.close())

    function repeatUntil(shown: Locator, act: () => Promise<unknown>): Promise<void> {
      return until(
        async () => (await act(), await m1.sleep(100), (await shown.count()) > 0),
        `the page shows ${String(shown)}`,
      )
    }

    it('draws a death, shows the call that it ended, and saves both as a trace', async () => {
      using doomed = await startDesk(sandbox.home, 'doomed')
      const page = await watcher.open(browser, '/calls?member=doomed')
      await page.getByText('The selected member has made or served no call').waitFor()
      const desk = m1.open(Desk, 'doomed')
      await repeatUntil(page.getByRole('link', { name: 'desk.wait' }), () => desk.wait(0))
      // This call cannot be repeated, so m1 must go on recording even if the browser is slow.
      const own = m1.open(MemberService, 'member.m1')
      using _prolonging = setInterval(() => void own.calls({ after: 0, perSecond: 100 }), 500)
      const hanging = doomed.hanging()
      const failed = assert.rejects(desk.hang(undefined, { timeoutMs: Infinity }), { code: 'member-died' })
      await hanging
      await page.getByRole('row', { name: 'no answer yet' }).waitFor()
      doomed.process.kill('SIGKILL')
      await failed
      await page.locator('svg').getByText('crash').waitFor()
      await page.getByRole('link', { name: 'Failed (1)' }).click()
      await page.getByRole('link', { name: 'desk.hang' }).press('Enter')
      const details = page.getByRole('region', { name: 'The selected call' })
      await details.getByText('unknown: it may have run').waitFor()
      await details.getByText('member-died').waitFor()
      await assertUsable(page)

      const [download] = await Promise.all([
        page.waitForEvent('download'),
        page.getByRole('button', { name: 'Save as a trace' }).click(),
      ])
      const trace = spaceTimeOf(decodeTrace(await readFile(await download.path(), 'utf8')).events)
      assert.deepEqual(trace.members, ['doomed', 'm1'])
      const [death, failure] = trace.events.slice(-2)
      assert.deepEqual([death?.input.type, failure?.effects[0]?.type], ['crash', 'member-died'])
      await page.reload()
      await details.getByText('member-died').waitFor()
      await page.close()
    })

    it(
      'in Spanish, divides the time of a call, asks nothing while paused, and keeps hostile text out',
      furtherVariant,
      async () => {
        const page = await watcher.open(browser, `/calls?id=${encodeURIComponent(hostileText)}&list=failed&member=m2`, {
          locale: 'es-ES',
        })
        await page.getByText(hostileTextShown).waitFor()
        const fail = (): Promise<unknown> => assert.rejects(m1.open(Desk, 'm2').fail(hostileText))
        const { id } = await callThat((each) => each.operation === 'desk.fail' && isWhole(each), fail)
        await page.evaluate(`location.hash = ${JSON.stringify(`/calls?id=${encodeURIComponent(id)}`)}`)
        const details = page.getByRole('region', { name: 'La llamada seleccionada' })
        for (const part of ['En la red', 'En la cola', 'En el manejador', 'handler-failed'])
          await details.getByText(part).waitFor()
        await page.getByRole('button', { name: 'Pausar' }).click()
        await page.getByText('en pausa').waitFor()
        await assertUsable(page)
        const absent = page.getByRole('row', { name: 'name-unknown' })
        const miss = (): Promise<unknown> => assert.rejects(m1.open(Desk, 'absent').wait(0))
        await callThat(({ error }) => error?.code === 'name-unknown', miss)
        assert.equal(await absent.count(), 0)
        await page.getByRole('button', { name: 'Reanudar' }).click()
        await absent.first().waitFor()
        assert.equal(await page.getByText('alert(1)').count(), 0)
        await page.close()
      },
    )

    it('hides the system’s own calls until they are asked for', furtherVariant, async () => {
      await using page = await watcher.open(browser, '/calls?member=m1')
      const toggle = page.getByRole('checkbox', { name: 'Show the system’s own calls' })
      const lookUps = page.getByRole('link', { name: 'directory.lookup' })
      await toggle.click()
      await repeatUntil(lookUps, () => m1.directory.lookup('/absent').catch(() => undefined))
      await toggle.click()
      await until(async () => (await lookUps.count()) === 0, 'they are hidden')
    })

    it('says how much is thinned', furtherVariant, async () => {
      const page = await watcher.open(browser, '/calls')
      const burst = (): Promise<unknown> => Promise.all(Array.from({ length: 500 }, () => m1.open(Desk, 'm2').wait(0)))
      await repeatUntil(page.getByText(/^Thinned: 1 in \d+ calls/), burst)
      await page.getByText('No call is thinned away.').waitFor()
      assertQuiet(page)
      await page.close()
    })
  })
})
