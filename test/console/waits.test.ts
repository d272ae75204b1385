/** The view Waits: its graph from given reports, and real deadlocks of members and threads in a real browser. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Browser } from 'playwright-core'
import { graphOfMembers, shownWaits, waitsShownMax } from '../../src/console/waits/shown-wait-graph.ts'
import type { WaitsReport } from '../../src/core/members/waits/client.ts'
import type { WaitEdge } from '../../src/core/members/wait-operations.ts'
import { isAlive, Sandbox } from '../cli/fixtures/sandbox.ts'
import { furtherVariant } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { assertUsable, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'

describe('the waits that are shown', () => {
  const wait = (member: string, holder: string, forMs: number): WaitsReport['waits'][number] => {
    const on = [{ member: `${holder}#1`, node: 'n' }]
    return { member, task: 'desk.work', kind: 'lock', waitsFor: `the lock /${holder}`, forMs, on }
  }
  const edge = (member: string, holder: string): WaitEdge => {
    return { ...wait(member, holder, 0), id: member, to: { member: `${holder}#1`, node: 'n' }, isSure: true }
  }
  const shown = (report: Partial<WaitsReport>, selected?: string): ReturnType<typeof shownWaits> =>
    shownWaits([graphOfMembers({ waits: [], cycles: [], gaps: new Map(), ...report })], selected)

  it('are bounded: cycles first, however short, then the selected member, then the longest', () => {
    const many = Array.from({ length: 500 }, (_, at) => wait(`m${at}`, 'x', 1_000 + at))
    const cycles = [[edge('a', 'b'), edge('b', 'a')]]
    const { waits, waitCount } = shown({ waits: [...many, wait('a', 'b', 5)], cycles }, 'm3')
    assert.deepEqual([waits.length, waitCount], [waitsShownMax, 502])
    assert.deepEqual(
      waits.slice(0, 4).map(({ party, on, deadlock }) => `${party.name} ${on[0]?.name} ${deadlock}`),
      ['a b certain', 'b a certain', 'm3 x undefined', 'm499 x undefined'],
    )
  })

  it('are merged if they are equal, and only counted if they are short', () => {
    const { waits, shortCount } = shown({ waits: [wait('a', 'b', 2_000), wait('a', 'b', 3_000), wait('b', 'a', 10)] })
    assert.deepEqual([waits.map(({ count, forMs }) => [count, forMs]), shortCount], [[[2, 3_000]], 1])
  })

  it('name a cycle in the same way, wherever the search began', () => {
    const cycle = [edge('a', 'b'), edge('b', 'a')]
    assert.deepEqual(shown({ cycles: [cycle] }).deadlocks, shown({ cycles: [cycle.toReversed()] }).deadlocks)
  })
})

describe('the view Waits', withBrowser, () => {
  const program = fileURLToPath(new URL('./fixtures/waiting-member.ts', import.meta.url))
  const children: ChildProcess[] = []
  let sandbox: Sandbox
  let browser: Browser
  let served: OpenConsole

  interface Waiter {
    readonly process: ChildProcess
    tell(...order: readonly string[]): void
    nextLine(): Promise<string>
  }

  /** The test's own process is not a member, since all that it starts would then belong to the system. */
  async function member(name: string, home = sandbox.home): Promise<Waiter> {
    const child = spawn(process.execPath, [program, home, name], { stdio: ['pipe', 'pipe', 'inherit'] })
    children.push(child)
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    const nextLine = async (): Promise<string> => (await lines.next()).value ?? assert.fail(`${name} ended`)
    await nextLine()
    return { process: child, nextLine, tell: (...order) => void child.stdin.write(`${JSON.stringify(order)}\n`) }
  }

  before(async () => {
    sandbox = new Sandbox()
    assert.equal((await sandbox.run(['up', '--members', '1'])).code, 0)
    browser = await launchBrowser()
    served = await openConsole(sandbox, [])
  })

  after(async () => {
    for (const child of children) child.kill('SIGKILL')
    await until(() => children.every(({ pid = 0 }) => !isAlive(pid)), 'the members are gone')
    await browser?.close()
    await sandbox[Symbol.asyncDispose]()
  })

  it('marks and names a deadlock between members, until kill -9 resolves it', async () => {
    const [ana, bo] = await Promise.all([member('ana'), member('bo')])
    const page = await served.open(browser, '/waits')
    await page.getByText('Nothing has waited').waitFor()
    ana.tell('work', 'ana', '/stock', 'bo', '/stock')
    const sentence =
      'Deadlock: ana (desk.work) holds /stock and waits for the call desk.work; bo (desk.work) waits for the lock /stock.'
    await page.getByText(sentence).waitFor()
    await page.getByRole('img', { name: '2 in a deadlock' }).getByText('✖ the lock /stock').waitFor()
    const row = page.getByRole('row').filter({ hasText: 'Deadlock' }).filter({ hasText: 'the lock /stock' })
    assert.equal(await row.getByRole('link', { name: '/stock' }).getAttribute('href'), '#/work?id=%2Fstock')
    await row.getByRole('link', { name: 'bo' }).press('Enter')
    await page.locator('.party.chosen .name').getByText('bo', { exact: true }).waitFor()
    await assertUsable(page)

    const spanish = await served.open(browser, '/waits', { locale: 'es-ES' })
    await spanish.getByText('Interbloqueo: ana (desk.work) tiene /stock y espera la llamada desk.work; bo').waitFor()
    await spanish.close()

    bo.process.kill('SIGKILL')
    await page.getByText('Nothing has waited').waitFor()
    await page.getByText('No deadlock was found.').waitFor()
    await page.close()
  })

  it('marks a deadlock between threads of a member and of its child, but not of another system', async () => {
    const [cy, stranger] = await Promise.all([member('cy'), member('stranger', `${sandbox.folder}/other`)])
    stranger.tell('threads', 'foreign')
    cy.tell('threads', '<img src=x onerror=alert(1)>\u001b\u202e')
    cy.tell('child')
    const childPid = Number(await cy.nextLine())
    using _child = { [Symbol.dispose]: () => void process.kill(childPid, 'SIGKILL') }
    await until(async () => {
      return (await sandbox.run(['threads', String(stranger.process.pid)])).stdout.includes('Deadlock:')
    }, 'the other system is deadlocked')
    const page = await served.open(browser, '/waits')
    const shownName = '<img src=x onerror=alert(1)>\\u001b\\u202e'
    await page
      .getByText(`Deadlock: ${shownName} (thread of cy) holds L1 and waits for lock "L2"; B (thread of cy) holds L2`)
      .waitFor()
    await page.getByText('Deadlock: A (thread of cy) holds L1').waitFor()
    await page.getByRole('img').getByText(`process ${childPid} of cy`).waitFor()
    await until(async () => {
      const { waits } = await served.ask('waits', {})
      assert.doesNotMatch(JSON.stringify(waits), /foreign/)
      return waits.some(({ party, on }) => party.name === 'cy' && on[0]?.kind === 'thread')
    }, 'the member is seen to await its thread')
    await assertUsable(page)

    process.kill(childPid, 'SIGSTOP')
    await page.getByText(`cy, process ${childPid}: it does not answer`).waitFor()
    await page.close()
  })

  it('names a member that does not answer', furtherVariant, async () => {
    const dee = await member('dee')
    const page = await served.open(browser, '/waits')
    await page
      .getByRole('status')
      .getByText(/deadlock/i)
      .first()
      .waitFor()
    dee.process.kill('SIGSTOP')
    await page.getByText('dee: it does not answer').waitFor()
    await page.close()
  })
})
