/** Secrets in errors and printed lines reach neither the engine nor the worker's output, and a test sees the same. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { inspect, promisify } from 'node:util'
import { defineWork, NonRetryableError, step } from 'cardumen'
import { checkCrashes, checkJournals, saveJournal, testRun } from 'cardumen/testing'
import { z } from 'zod'
import { decode, encode } from '../../src/base/codec/codec.ts'
import { StepErrors } from '../../src/work/replay/values/step-errors.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const whole = (error: unknown): string => inspect(error, { depth: 12, showHidden: true })

it('a worker stores, prints and traces no secret of an error or a line', async () => {
  const { path: home } = temporaryFolder()
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath,
    [`${import.meta.dirname}/fixtures/leaky-worker.ts`],
    { env: { ...process.env, CARDUMEN_HOME: home }, timeout: 60_000 },
  )
  assert.doesNotMatch(stdout + stderr, /HUSH/)
  const files = readdirSync(home, { recursive: true, withFileTypes: true }).filter((each) => each.isFile())
  const stored = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1')).join('')
  assert.deepEqual(stored.match(/.{0,60}HUSH/s)?.[0], undefined)
  assert.ok(stored.includes('password=[hidden]'), 'the subscription has set its message aside')

  for (const line of ['paying for someone', '100% harmless', "{ dir: { apiKey: '[hidden]' } }"])
    assert.ok(stdout.includes(`${line}\n`), line)
  assert.match(stderr, /"job" of fail in work:plain failed: refused token=\[hidden\]/)
  assert.match(stderr, /not reported: someone/)
  const { lines, transactions, ...seen } = JSON.parse(
    stdout.slice(stdout.lastIndexOf('{"lines"')).split('\n')[0] ?? '',
  ) as Record<string, string[]>
  assert.match(lines?.[0] ?? '', /'ada' │ \[hidden\] +│/)
  assert.equal(lines?.length, 5)
  assert.deepEqual(transactions, Array(2).fill('Error: refused token=[hidden]'))
  assert.deepEqual(seen, {
    job: 'The run "job" failed: refused token=[hidden]',
    thread: ['The run "thread" failed: thread token=[hidden]', "thread { password: '[hidden]' }"],
    hooked: ['no money: someone'],
    tuples: ['secret: [hidden]'],
  })
})

it('a catch sees the same hidden error in the first execution and in each replay', async () => {
  class Declined extends Error {}
  const caught = new Set<string>()
  let hookCalls = 0
  const shop = defineWork(
    'shop',
    {
      async pay() {
        const thrown = Object.assign(new Declined('token=HUSH'), { payer: 'Lovelace', status: 402 })
        const error = await step('charge', () => Promise.reject(thrown)).catch((each: unknown) => each as typeof thrown)
        caught.add(JSON.stringify([error instanceof Declined, error.message, error.status, error.payer]))
        await step.sleep('wait', 60_000)
        await step('end', () => undefined)
      },
    },
    { redact: (text, { field }) => (field === 'payer' ? `payer ${++hookCalls}` : text) },
  )
  await testRun(shop.pay).result()
  assert.deepEqual([...caught], ['[true,"token=[hidden]",402,"payer 1"]'])
  await checkCrashes(shop.pay)
  assert.doesNotMatch([...caught].join(), /HUSH|Lovelace/)
})

it("the hook changes a job's error, whatever was thrown, and its failure loses neither the failure nor its advice", async () => {
  let attempts = 0
  const functions = {
    plain: () => Promise.reject({ payer: 'Lovelace' }),
    final(): never {
      attempts++
      throw new NonRetryableError('Lovelace has no account.')
    },
  }
  const byField = defineWork('jobs', functions, { redact: (text, { field }) => (field === 'payer' ? 'x' : text) })
  await assert.rejects(testRun(byField.plain).result(), (error: Error) => {
    assert.doesNotMatch(whole(error), /Lovelace/)
    return error.message.endsWith('failed: {"payer":"x"}')
  })
  const broken = defineWork('jobs', functions, { redact: (text) => assert.fail(text), defaults: { attempts: 3 } })
  await assert.rejects(testRun(broken.final).result(), (error: Error) => {
    assert.doesNotMatch(whole(error), /Lovelace/)
    return error.message.endsWith('failed: [hidden, since redact threw]')
  })
  assert.equal(attempts, 1)
})

it('the failure of a cleanup is hidden in the error of its cancelled run', async () => {
  const shop = defineWork('shop', {
    order: () => step.receive('go', z.null()).catch(() => Promise.reject(new Error('password=HUSH'))),
  })
  const run = testRun(shop.order)
  await run.skip(1)
  await run.cancel()
  await assert.rejects(run.result(), /then threw: password=\[hidden\]/)
})

it('an error that was recorded with its secret is replayed with it', () => {
  const errors = new StepErrors({ exportNameOf: () => undefined, exportNamed: () => undefined })
  const record = encode(Object.assign(new Error('token=abc'), { password: 'def' }))
  const { message, password } = errors.revive(decode(record), { type: 'step', name: 'a', occurrence: 0 }) as never
  assert.deepEqual([message, password], ['token=abc', 'def'])
})

it('a saved journal has no live token in the arguments of a child, and still replays', async () => {
  let token = ''
  const expenses = defineWork('expenses', {
    async approve(): Promise<boolean> {
      token = await step.createToken('link')
      await step.call('mail', expenses.mail, { link: `https://shop.example/${token}` })
      return await step.waitForToken('decision', token, z.boolean())
    },
    mail: (_: { link: string }): void => undefined,
  })
  const run = testRun(expenses.approve)
  await run.skip(1)
  const live = token
  const file = join(temporaryFolder().path, 'approve.json')
  await saveJournal(run, file)
  const { journal } = JSON.parse(readFileSync(file, 'utf8')) as { journal: { value?: string }[] }
  const values = journal.map(({ value = '' }) => atob(value)).join()
  assert.ok(values.includes('shop.example') && !values.includes(live.slice(-32)))
  assert.deepEqual(await checkJournals(file, expenses), { checked: 1, findings: [] })
})

it('defineWork refuses a hook that is not a function, and a flag that is not one', () => {
  for (const options of [{ redact: ['iban'] }, { logs: 'off' }])
    assert.throws(() => defineWork('shop', { idle: () => undefined }, options as never), { code: 'option-invalid' })
})
