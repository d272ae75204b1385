/** Journals that are saved as files, and replayed against later code. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { type CardumenError, defineWork, step } from 'cardumen'
import { checkJournals, type JournalReport, saveJournal, testRun } from 'cardumen/testing'
import { z } from 'zod'
import { temporaryFolder } from '../support/temporary-folder.ts'

const { path: folder } = temporaryFolder()
const file = join(folder, 'waiting.json')
let bodyCount = 0
const body = (): { id: string; card?: { last: string } } => (bodyCount++, { id: 'ana' })
const approval = (): Promise<boolean> => step.receive('approved', z.boolean())
const ordersWith = (order: () => Promise<unknown>): object => defineWork('orders', { order })

const released = defineWork('orders', {
  order: async () => [await step('charge', body), await step.createToken('link'), await approval()],
})
const run = testRun(released.order)
await run.skip()
await saveJournal(run, file)

async function verdictOf(code: object): Promise<string | undefined> {
  bodyCount = 0
  const verdict = await checkJournals(folder, code).then(
    ({ findings }) => (findings.length === 0 ? undefined : assert.fail('A finding has not failed the check.')),
    (error: CardumenError) => (error.cause as JournalReport).findings[0]?.verdict,
  )
  assert.equal(bodyCount, 0)
  return verdict
}

describe('checkJournals runs no body, and judges', () => {
  const rest = async (): Promise<unknown> => [
    await step.createToken('link'),
    await approval(),
    await step('ship', body),
  ]
  const edits: Record<string, [order: () => Promise<unknown>, verdict: string | undefined]> = {
    'a later step': [() => step('charge', body).then(rest), undefined],
    'an inserted step whose result is used': [
      async () => (await step('load', body)).card!.last.trim() && step('charge', body).then(rest),
      undefined,
    ],
    'an inserted wait': [() => step.sleep('rest', 1e9).then(() => step('charge', body).then(rest)), undefined],
    'a patch': [async () => step((await step.patched('pay')) ? 'pay' : 'charge', body).then(rest), undefined],
    'a removed step': [rest, 'stops'],
    'a renamed step': [() => step('pay', body).then(rest), 'stops'],
    'a field that the record lacks': [async () => (await step('charge', body)).card!.last, 'stops'],
    'a step that needs a certain result': [async () => assert.equal((await step('load', body)).id, 'ana'), 'unsure'],
  }
  for (const [edit, [order, verdict]] of Object.entries(edits))
    it(edit, async () => assert.equal(await verdictOf(ordersWith(order)), verdict))

  it('a removed function', async () => {
    assert.equal(await verdictOf(defineWork('orders', { other: () => bodyCount++ })), 'stops')
  })

  it('a function that never reaches its steps', async () => {
    const stuck = ordersWith(() => new Promise(() => undefined))
    await assert.rejects(checkJournals(file, stuck, { timeoutMs: 1 }), /did not end within 1 ms/)
  })
})

describe('a saved journal', () => {
  const text = readFileSync(file, 'utf8')
  const { path: elsewhere } = temporaryFolder()
  const check = (content: string): Promise<JournalReport> => {
    writeFileSync(join(elsewhere, 'copy.json'), content)
    return checkJournals(elsewhere, released)
  }

  it('may have a byte order mark and CRLF', async () => {
    assert.deepEqual(await check(`\uFEFF${text.replaceAll('\n', '\r\n')}`), { checked: 1, findings: [] })
  })

  it('has no secret of a token', () => {
    const { journal } = JSON.parse(text) as { journal: { value: string }[] }
    assert.match(atob(journal[1]?.value ?? ''), /\.A{32}$/)
  })

  it('is refused if it is damaged, newer, missing or of other code', async () => {
    const damaged = [
      '',
      'null',
      text.slice(0, -20),
      text.replace('"done"', '"dome"'),
      text.replace('"value": "', '$&!'),
    ]
    for (const content of damaged)
      await assert.rejects(check(content), { code: 'state-damaged', message: /copy\.json/ })
    await assert.rejects(check(text.replace('"version": 1', '"version": 2')), { code: 'state-newer' })
    await assert.rejects(checkJournals(join(folder, 'none'), released), { code: 'option-invalid' })
    await assert.rejects(checkJournals(file, { order: released.order }), /journal of work:orders/)
  })
})
