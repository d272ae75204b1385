/** Which errors of background tasks are counted and logged. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackgroundErrors, ignoreStop } from './background-errors.ts'
import { CardumenError } from './cardumen-error.ts'
import { type ErrorCode, errorCodes } from './error-codes.ts'

const codes = Object.keys(errorCodes) as ErrorCode[]
const stops = ['cancelled', 'closed', 'lease-lost']

function observed(): { background: BackgroundErrors; warnings: string[] } {
  const warnings: string[] = []
  return { background: new BackgroundErrors((text) => warnings.push(text)), warnings }
}

test('every code that a task does not name is counted each time and logged once, unless it is a stop', () => {
  for (const code of codes) {
    const { background, warnings } = observed()
    const error = new CardumenError(code, 'It failed.', { hint: 'Repair it.' })
    background.report('sweep', error, [code])
    assert.deepEqual([background.count, warnings], [0, []], code)
    const others = codes.filter((other) => other !== code)
    background.report('sweep', error, others)
    background.report('sweep', error)
    const text = `A background task could not sweep: [${code}] It failed. Repair it.`
    assert.deepEqual([background.count, warnings], stops.includes(code) ? [0, []] : [2, [text]], code)
  }
})

test('each task is logged for itself, but an unreadable row only once', () => {
  const { background, warnings } = observed()
  for (const code of ['too-large', 'state-damaged'] as const)
    for (const task of ['sweep', 'trim'])
      for (const row of ['a', 'b']) background.report(task, new CardumenError(code, row))
  assert.deepEqual(
    warnings.map((text) => text.replace('A background task could not ', '')),
    ['sweep: [too-large] a', 'trim: [too-large] a', 'sweep: [state-damaged] a', 'sweep: [state-damaged] b'],
  )
})

test('after the end only a bug is heard of', () => {
  const { background, warnings } = observed()
  background.close()
  background.report('sweep', new CardumenError('engine-failed', 'It failed.'))
  assert.deepEqual([background.count, warnings], [0, []])
  assert.throws(() => background.report('sweep', new TypeError('A bug.')), TypeError)
})

test('a wait ignores only its stop', () => {
  ignoreStop(new CardumenError('cancelled', 'It was stopped.'))
  assert.throws(() => ignoreStop(new CardumenError('option-invalid', 'No such time.')), { code: 'option-invalid' })
})

test('the error of a remote handler is judged by its cause', () => {
  const { background } = observed()
  for (const code of ['engine-failed', 'too-large'] as const) {
    const cause = new CardumenError(code, 'It failed.')
    background.report('call', new CardumenError('handler-failed', 'It threw.', { cause }), ['engine-failed'])
  }
  assert.equal(background.count, 1)
})
