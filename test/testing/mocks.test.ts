/** The names in the option `steps`: which are refused, and when. */
import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { step } from 'cardumen'
import { checkCrashes, optional, testRun } from 'cardumen/testing'
import { z } from 'zod'

let realCount = 0
const real = (): number => ++realCount
const mock = (): number => 0
const mocksOf = (...names: string[]) => ({ steps: Object.fromEntries(names.map((name) => [name, mock])) })
beforeEach(() => void (realCount = 0))

describe('a mock with a typo is refused before the real code runs:', () => {
  const charge = () => step('charge card', real, { attempts: 2 }).catch(() => step('undo', real))
  const cases: Record<string, [target: () => unknown, ...names: string[]]> = {
    'a step': [charge, 'chrage card', 'chargeCard', 'charge cards', 'Charge-card'],
    'a pattern': [() => step('charge 42', real), 'chrage *', 'charg *', 'Charge*', 'chrage*', 'charge-*'],
    'a map': [() => step.map('send', [1, 2], real), 'sned', 'sned.*', 'sned.0'],
    'a child': [() => step.call('ship', real), 'shpi'],
    'a child that is only started': [() => step.start('ship', real), 'shpi'],
    'a step of a child': [() => step.call('pay', charge), 'chrage *'],
    'a name that the function quotes': [() => step('charge', real).then(() => 'chrage'), 'chrage'],
  }
  for (const [what, [target, ...names]] of Object.entries(cases))
    it(what, async () => {
      for (const name of names) {
        const run = testRun(target, [], mocksOf(name))
        for (const wait of [() => run.skip(1_000), () => run.result(), () => checkCrashes(target, [], mocksOf(name))])
          await assert.rejects(wait(), { code: 'option-invalid', message: /but the step is named/ })
      }
      assert.equal(realCount, 0)
    })

  it('a step that only a crash leads to', async () => {
    const pay = () => step('charge', real, { once: true }).catch(() => step('refund', real))
    await assert.rejects(checkCrashes(pay, [], mocksOf('charge', 'refnud')), /the step is named "refund"/)
    assert.equal(realCount, 0)
  })
})

describe('a mock that the run does not reach', () => {
  async function order(amount: number) {
    try {
      if (amount > 1_000) await step('review', real)
      await step('price', real)
      await step('charge', real)
      const answer = await Promise.race([step.receive('approved', z.boolean()), step.sleep('a day', 86_400_000)])
      return answer === undefined ? await step('remind', real) : await step('ship', real)
    } catch {
      await step('refund', real)
      return await step.call('apologise', real)
    }
  }

  it('may be for a cleanup or another answer, whose bodies do not run', async () => {
    assert.equal(await testRun(order, [1], mocksOf('charge', 'remind', 'ship', 'refund', 'apolog*')).result(), 0)
    assert.equal(realCount, 1)
  })

  it('gets one warning, unless it is optional or no real code has run', async (test) => {
    const warnings = test.mock.method(process, 'emitWarning', () => undefined).mock
    assert.equal(await testRun(order, [1], { steps: { review: optional(mock), remind: optional(mock) } }).result(), 0)
    assert.equal(await testRun(order, [1], mocksOf('review', 'price', 'charge', 'remind')).result(), 0)
    assert.equal(warnings.callCount(), 0)
    assert.equal(await testRun(order, [1], mocksOf('review', 'remind')).result(), 0)
    await checkCrashes(order, [1], mocksOf('review', 'remind'))
    assert.equal(warnings.callCount(), 1)
    assert.match(String(warnings.calls[0]?.arguments[0]), /"review", but the run has reached no such step/)
  })

  it('may differ from a real step in a short word, and causes no further call of the function', async (test) => {
    const load = test.mock.fn(() => step('get plan a', real))
    assert.equal(await testRun(load, [], mocksOf('set plan a', 'get plan b', 'set *')).result(), 1)
    assert.equal(load.mock.callCount(), 1)
  })

  it('is refused for a typo although the function loops for as long as a step fails', async () => {
    const insist = async () => {
      while (!(await step('load', real).catch(() => false)));
    }
    await assert.rejects(testRun(insist, [], mocksOf('laod')).result(), { code: 'option-invalid' })
  })

  it('may be for a child that has not begun', async () => {
    const remind = () => step('mail', real)
    const run = testRun(
      () => step('load', real).then(() => step.with({ delayMs: 1_000 }).start('later', remind)),
      [],
      mocksOf('mail'),
    )
    await run.result()
    await run.skip(1_000)
    assert.equal(realCount, 1)
  })
})

it('a real step may have nearly the name of a later mocked one', async () => {
  const load = async () => {
    for (const id of await step('load users', () => [real(), real()])) await step('load user', () => real() + id)
    await step('mail 1', real)
    await step('mail 2', real)
  }
  await testRun(load, [], mocksOf('load user', 'mail 2')).result()
  assert.equal(realCount, 3)
})
