/** Code that awaits something other than a step, beside a pending wait, finishes or is reported. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { z } from 'zod'
import { step } from '../../../src/node/jobs/imported-step.ts'
import { testRun } from '../../../src/testing/test-run.ts'

const stop = () => step.receive('stop', z.null())
const late = () => step.sleep('limit', 3_600_000)

async function work(): Promise<number> {
  await pause(15)
  await step('ask', () => 1)
  await readFile(import.meta.filename)
  const answer = await step('answer', () => 42)
  return await pause(15, answer)
}

describe('a plain await finishes, and is replayed', () => {
  const routes: Record<string, () => Promise<unknown>> = {
    'in step.race': async () => (await step.race('turn', { work, stop })).value,
    'in step.all': async () => (await step.all('both', { work, late })).work,
    'in Promise.race': () => Promise.race([work(), stop()]),
    'in Promise.all': async () => (await Promise.all([work(), late()]))[0],
    'beside a receive that is not awaited': () => {
      void stop()
      return work()
    },
  }
  for (const [title, route] of Object.entries(routes))
    it(title, async () => {
      const run = testRun(async () => {
        const result = await route()
        await step.sleep('replay', 1_000)
        return result
      })
      assert.deepEqual([await run.result(), run.problem], [42, undefined])
    })
})

it('a run that sleeps beside an interval says so', async (test) => {
  const run = testRun(() => {
    const timer = setInterval(() => undefined, 1_000)
    test.after(() => clearInterval(timer))
    return stop()
  })
  await assert.rejects(run.result(), /Its function has a timer open/)
})

describe('a branch that loses', () => {
  it('in a plain await runs its finally, and not its next step', async () => {
    const log: string[] = []
    const note = (name: string) => step(name, () => log.push(name))
    const buy = () =>
      pause(200)
        .then(() => note('charge'))
        .finally(() => step.cleanup(() => note('release')))
    await testRun(() => step.race('order', { buy, other: () => note('win') }).then(late)).result()
    assert.deepEqual(log, ['win', 'release'])
  })

  it('at a step from outside of it is named', async () => {
    const run = testRun(() => {
      const outside = stop()
      return step.race('order', { buy: () => outside, late })
    })
    await run.result()
    assert.equal(run.elapsedMs, 3_600_000)
    assert.match(run.problem ?? '', /branch "order.buy" was cancelled .* no finally/)
  })
})
