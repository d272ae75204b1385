/** The clock of a run, and what ends a body that is running under a test. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { jobSignal, step } from 'cardumen'
import { checkCrashes, lasting, testRun } from 'cardumen/testing'
import { fc } from '../support/seeded-properties.ts'
import { slow } from '../support/effort.ts'

const hourMs = 3_600_000

function untilAborted(signal = step.signal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)))
}

describe('step.now', () => {
  it('advances by each sleep, mocked body and mocked child, and reads the same in every replay', async () => {
    const waits = fc.array(fc.tuple(fc.constantFrom('sleep', 'body', 'child'), fc.nat(hourMs)), { maxLength: 5 })
    const property = fc.property(waits, async (planned) => {
      const readings = planned.map(() => new Set<number>())
      const steps = Object.fromEntries(planned.map(([, ms], index) => [index, lasting(ms)]))
      const waitAll = async () => {
        for (const [index, [kind, ms]] of planned.entries()) {
          const beforeMs = step.now()
          readings[index]?.add(beforeMs)
          if (kind === 'sleep') await step.sleep(`${index}`, ms)
          else await (kind === 'body' ? step(`${index}`, () => 0) : step.call(`${index}`, () => 0))
          assert.equal(step.now() - beforeMs, ms)
        }
      }
      await testRun(waitAll, [], { steps }).result()
      assert(readings.every(({ size }) => size === 1))
    })
    await fc.assert(property, { numRuns: 25 })
  })

  it('begins when a delayed or continued function does', async () => {
    const second = (beganMs: number) => step.now() - beganMs
    const first = async (beganMs: number) => {
      await step.sleep('rest', step.now() - beganMs)
      return await step.continueAs(second, beganMs)
    }
    const run = testRun(() => step.with({ delayMs: hourMs }).call('later', first, step.now()))
    assert.equal(await run.result(), 2 * hourMs)
  })

  it('is current in a body and its mock, and tells a cleanup when the run was cancelled', async () => {
    const seen: number[] = []
    const work = async () => {
      seen.push(step.now())
      await step('slow', () => 0)
      await step.sleep('wait', 9 * hourMs).finally(() => seen.push(step.now()))
    }
    const run = testRun(work, [], { steps: { slow: lasting(hourMs, () => seen.push(step.now())) } })
    await run.skip(3 * hourMs)
    await run.cancel()
    const [beganMs = 0] = seen
    assert.deepEqual(new Set(seen.map((ms) => (ms - beganMs) / hourMs)), new Set([0, 1, 3]))
  })

  it('keeps a first reading that a body has used across a crash', async () => {
    const stamp = async () => {
      const beganMs = step.now()
      await step('stamp', () => beganMs)
      return beganMs
    }
    assert.deepEqual((await checkCrashes(stamp, [], { steps: { stamp: lasting(hourMs) } })).repeated, ['test/stamp'])
  })

  it('is refused outside of a run', () => {
    assert.throws(() => step.now(), { code: 'not-durable' })
  })
})

describe('a real body is aborted by', () => {
  const wait = (timeoutMs?: number) => step('wait', () => untilAborted(), { timeoutMs })
  const cases = {
    'its timeout': () => testRun(wait, [5]),
    'the timeout of the attempt': () => testRun(wait, [], { attemptTimeoutMs: 5 }),
    'that of a job without steps': () => testRun(() => untilAborted(jobSignal()), [], { attemptTimeoutMs: 5 }),
    'the deadline': () => testRun(wait, [], { deadlineMs: 5 }),
    "its parent's deadline": () => testRun(() => step.call('child', wait), [], { deadlineMs: 5 }),
    "a sibling's timeout": () => testRun(() => step.all('both', { first: () => wait(), second: () => wait(5) })),
  }
  for (const [limit, start] of Object.entries(cases))
    it(limit, async () => {
      const run = start()
      await assert.rejects(run.result(), /5 ms|deadline/)
      assert.equal(run.elapsedMs, 5)
    })

  it('a cancellation that was asked for before it began', slow, async () => {
    const run = testRun(() => wait())
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
  })

  it('a cancellation, after which the undos run', async () => {
    const begun = Promise.withResolvers<void>()
    let charges = 0
    const run = testRun(async () => {
      await step('charge', () => ++charges, { undo: () => --charges })
      await step('ship', () => {
        begun.resolve()
        return untilAborted()
      })
    })
    await begun.promise
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.equal(charges, 0)
  })
})

it('lasting refuses a negative duration, and a value in place of a mock', () => {
  assert.throws(() => lasting(-1), { code: 'option-invalid' })
  assert.throws(() => lasting(1, 'paid' as never), { code: 'option-invalid' })
})
