/** Code that awaits something other than a step, beside a pending wait, finishes or is reported. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { z } from 'zod'
import { step } from '../../../src/work/node/imported-step.ts'
import { declaresSteps } from '../../../src/work/replay/function-flags.ts'
import { defineWork } from '../../../src/work/functions/interface.ts'
import { testRun } from '../../../src/work/testing/test-run.ts'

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

describe('a function that has returned', () => {
  const awaits: Record<string, () => Promise<unknown>> = {
    'a timer': () => pause(5),
    'a read': () => readFile(import.meta.filename),
  }
  for (const [title, plain] of Object.entries(awaits))
    it(`takes the steps that follow ${title}, also in a replay`, async () => {
      const sent: string[] = []
      const send = async (user: string): Promise<void> => {
        for (const round of [1, 2]) {
          await plain()
          await step(`send ${user}`, () => void sent.push(user + round))
          await step.sleep(`rest ${user}`, 1_000)
        }
      }
      const run = testRun(async () => {
        for (const user of await step('list', () => ['a', 'b'])) void send(user)
        return 'returned'
      })
      assert.equal(await run.result(), 'returned')
      assert.deepEqual([sent.toSorted(), run.problem], [['a1', 'a2', 'b1', 'b2'], undefined])
    })

  it('takes a step that follows a race without steps', async () => {
    const sent: string[] = []
    await testRun(async () => {
      const user = await step('find', () => 'a')
      void Promise.race([pause(50), pause(60)]).then(() => step('send', () => sent.push(user)))
    }).result()
    assert.deepEqual(sent, ['a'])
  })

  it('takes a first step that follows a timer, if it declares steps', async () => {
    const sent: string[] = []
    const send = declaresSteps(() => void pause(5).then(() => step('send', () => sent.push('a'))))
    await testRun(defineWork('work', { send }).send).result()
    assert.deepEqual(sent, ['a'])
  })

  const leftovers: Record<string, (timer: Promise<unknown>) => unknown> = {
    'has taken no step': () => undefined,
    'has raced it against a step': (timer) => Promise.race([timer, step('quick', () => 1)]),
  }
  for (const [title, main] of Object.entries(leftovers))
    it(`does not wait for a timer if it ${title}`, async (test) => {
      let hasFired = false
      const timer = (): Promise<unknown> =>
        pause(20_000, true, { signal: test.signal }).then(
          () => (hasFired = true),
          () => undefined,
        )
      await testRun(() => main(timer())).result()
      assert.equal(hasFired, false)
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
