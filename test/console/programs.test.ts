/** What colleagues see of a detached program: its facts and who has changed it, but not its variables. */
import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { after, before, describe, it } from 'node:test'
import { systemFiles } from '../../src/admin/system-files.ts'
import { join, type System } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { eventually } from '../support/eventually.ts'
import { assertUsable, launchBrowser, withBrowser } from './fixtures/browser.ts'
import { type OpenConsole, openConsole } from './fixtures/open-console.ts'

const secret = 'made-up value'

describe('a detached program among colleagues', () => {
  let box: Sandbox
  let system: System
  let served: OpenConsole
  const cardumen = async (line: string, ...more: string[]): Promise<string> => {
    const { code, stdout, stderr } = await box.run([...line.split(' '), ...more])
    assert.equal(code, 0, stderr)
    return stdout
  }

  const asBen = async (...lines: string[]): Promise<string[]> => {
    const outputs: string[] = []
    for (const line of lines) outputs.push((await box.run(line.split(' '), { env: { CARDUMEN_PERSON: 'ben' } })).stdout)
    return outputs
  }

  before(async () => {
    box = new Sandbox()
    await cardumen('up --members 1 --cores 2')
    for (const flags of ['fit --cores 2', 'night -n 1'])
      await cardumen(
        `exec -d --name ${flags} -e N=4 -e`,
        `STRIPE=${secret}`,
        'sh',
        '-c',
        'echo STRIPE=$STRIPE N=$N; sleep 600',
      )
    system = await join({ home: box.home })
    box.use(system)
    served = await openConsole(box)
    await eventually(async () => assert.match(await cardumen('logs fit'), /STRIPE=.* N=4/))
  })
  after(() => box[Symbol.asyncDispose]())

  it('hides its variables, as do a sweep, its item and their place in the queue', async () => {
    const { rows } = await served.ask('workRuns', { filter: {} })
    assert.equal(rows.length, 4)
    for (const { key } of rows) {
      const input = await served.ask('workRunValue', { key, part: 'input' })
      assert.match(input, /"STRIPE": "\[hidden\]"/)
      const shown = [
        rows,
        await served.ask('workRun', { key }),
        await served.ask('workRunLog', { key }),
        await systemFiles(system)['runs']?.read(key),
        await cardumen(`work runs ${key}`),
        ...(await asBen(`work runs ${key} --logs`, `work runs ${key} --json`, `work runs ${key} --reveal`)),
      ]
      assert.ok(!JSON.stringify(shown).includes(secret), key)
    }
    assert.equal((await served.ask('workRuns', { filter: { text: secret } })).total, 0)
  })

  it('shows its variables to its person on request', async () => {
    for (const line of ['work runs fit --json', 'work runs fit --reveal', 'logs fit --reveal', 'logs fit --json'])
      assert.ok((await cardumen(line)).includes(secret), line)
    for (const text of await asBen('work runs fit --logs --reveal', 'work runs fit --logs --json'))
      assert.match(text, /STRIPE=\[hidden\] N=4/)
    assert.ok(!JSON.stringify(await system.runs.get('fit').describe()).includes(secret))
  })

  it('appears with its person, host, needs and output, in both languages', withBrowser, async () => {
    await using browser = await launchBrowser()
    for (const [locale, needs] of Object.entries({ en: '2 cores', es: '2 núcleos' })) {
      const page = await served.open(browser, '/work?kind=runs&id=fit', { locale })
      await page.getByText('STRIPE=[hidden] N=4').waitFor()
      const facts = await page.locator('.work-run > .facts dd').allInnerTexts()
      assert.deepEqual(facts.slice(1, 4), [userInfo().username, system.members()[0]?.host, needs])
      if (locale === 'en') await assertUsable(page)
    }
  })

  it('has an entry in the audit for each way of stopping or changing it', async () => {
    const [{ pid }] = await box.json<[{ pid: number }]>(['ps', 'fit'])
    await served.ask('workChangeRun', { key: 'night', action: 'cancel' })
    await box.run(['wait', 'night'])
    await box.run(['kill', 'none'])
    for (const line of [
      `kill ${pid} -s CONT`,
      'freeze fit',
      'freeze fit --undo',
      'move fit --to m1',
      'kill fit',
      'retry fit',
    ])
      await cardumen(line)
    await eventually(async () => assert.match(await cardumen('ps fit'), /running/))
    await cardumen('down --timeout 0')
    const records = (await Array.fromAsync(system.audit.read())).filter(({ port }) => port === undefined)
    assert.deepEqual(
      records.reverse().map(({ what, name, failed = '' }) => `${what} ${name} ${failed}`.trim()),
      [
        'cancelled night',
        'cancelled none process-unknown',
        `signalled ${pid} fit signal="SIGCONT"`,
        'frozen fit',
        'thawed fit undo=true',
        'moved fit to="m1"',
        'cancelled fit',
        'retried fit',
        'stopped m1 fit sh',
      ],
    )
  })
})
