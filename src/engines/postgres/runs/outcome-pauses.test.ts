/** Which writes may wait for a later request, and for how long. The tests give the time, so none of them waits. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OutcomePauses, outcomePauseMsMax } from './outcome-pauses.ts'
import type { Commanding } from './run-rounds.ts'

const writeOf = (state: string, ageMs: number) => ({ key: 'a', put: { facts: { state, startedAtMs: 0, atMs: ageMs } } })
const transactionOf = (...runs: object[]) => ({ then: [], runs }) as unknown as Commanding
const outcome = transactionOf(writeOf('done', 500))

/** Its latest outcome came at the time 0. */
function busyPauses(): OutcomePauses {
  const pauses = new OutcomePauses()
  pauses.dueAtMs(outcome, 0)
  return pauses
}

describe('an outcome', () => {
  it('waits only if it closely follows another', () => {
    const pauses = new OutcomePauses()
    const waitsMs = [0, 10, 5_000].map((nowMs) => pauses.dueAtMs(outcome, nowMs) - nowMs)
    assert.deepEqual(waitsMs, [0, outcomePauseMsMax, 0])
  })

  it('waits no longer than its run has lasted', () => {
    assert.equal(busyPauses().dueAtMs(transactionOf(writeOf('failed', 3)), 10), 13)
  })

  it('does not wait for a second after a run was awaited', () => {
    const pauses = busyPauses()
    pauses.onAwaited(0)
    const waitsMs = [10, 990, 1_010].map((nowMs) => pauses.dueAtMs(outcome, nowMs) - nowMs)
    assert.deepEqual(waitsMs, [0, 0, outcomePauseMsMax])
  })

  for (const [what, transaction] of [
    ['a step', transactionOf(writeOf('running', 500))],
    ['a cancellation', transactionOf(writeOf('cancelled', 500))],
    ['an outcome that also reaches a parent', transactionOf(writeOf('done', 500), { key: 'parent' })],
    ['an outcome that also writes a key', { ...outcome, then: [{ kind: 'delete', key: 'k' }] } as const],
  ] as const)
    it(`is the only write that waits, unlike ${what}`, () => assert.equal(busyPauses().dueAtMs(transaction, 10), 10))
})
