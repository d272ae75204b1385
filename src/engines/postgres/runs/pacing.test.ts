/** Which writes may wait for a later request, and for how long. The tests give the time, so none of them waits. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { pauseMsMax } from './contention.ts'
import { outcomePauseMsMax, type Pace, Pacing, streamWaitMsMax } from './pacing.ts'
import type { Commanding } from './run-rounds.ts'

const writeOf = (state: string, ageMs: number) => ({ key: 'a', put: { facts: { state, startedAtMs: 0, atMs: ageMs } } })
const transactionOf = (...runs: object[]) => ({ then: [], runs }) as unknown as Commanding
const claimOf = (runsMax: number) => ({ then: [], claim: { offer: { runsMax }, slots: 20 } }) as unknown as Commanding
const outcome = transactionOf(writeOf('done', 500))
const urgentWrites = {
  'a start': transactionOf(writeOf('ready', 0)),
  'a step': transactionOf(writeOf('running', 500)),
  'a cancellation': transactionOf(writeOf('cancelled', 500)),
  'an outcome that also reaches a parent': transactionOf(writeOf('done', 500), { key: 'parent' }),
  'an outcome that also writes a key': { ...outcome, then: [{ kind: 'delete', key: 'k' }] } as const,
}
const inStream: Pace = {
  tookMs: 3,
  queuedMs: undefined,
  claimedCount: 8,
  waitedMs: 10,
  isAwaited: false,
  hasSettings: false,
}

function waitMs(pacing: Pacing, transaction: Commanding, nowMs: number): number {
  return Math.round(pacing.pauseMs(transaction, pacing.onAdded(transaction, nowMs), nowMs))
}

/** Its latest answer came at the time 0. */
function after(pace: Partial<Pace>, pacing = new Pacing(), count = 100): Pacing {
  for (let index = 0; index < count; index++) pacing.onAnswered({ ...inStream, ...pace }, 0)
  return pacing
}

describe('a lone outcome', () => {
  it('waits only if it closely follows another', () => {
    const pacing = new Pacing()
    const waitsMs = [0, 10, 5_000].map((nowMs) => waitMs(pacing, outcome, nowMs))
    assert.deepEqual(waitsMs, [0, outcomePauseMsMax, 0])
  })

  it('waits no longer than its run has lasted', () => {
    const pacing = new Pacing()
    pacing.onAdded(outcome, 0)
    assert.equal(waitMs(pacing, transactionOf(writeOf('failed', 3)), 10), 3)
  })

  for (const reason of ['isAwaited', 'hasSettings'])
    it(`does not wait for a second after an answer that ${reason}`, () => {
      const pacing = after({ claimedCount: 0, [reason]: true })
      const waitsMs = [0, 10, 990, 1_010].map((nowMs) => waitMs(pacing, outcome, nowMs))
      assert.deepEqual(waitsMs, [0, 0, 0, outcomePauseMsMax])
    })
})

describe('a claim', () => {
  it('waits in a stream until two requests would have been answered', () => {
    const waitsMs = [0, 4, 7].map((nowMs) => waitMs(after({}), claimOf(5), nowMs))
    assert.deepEqual(waitsMs, [6, 2, 0])
  })

  it("does not wait if it is for all of its worker's slots", () => assert.equal(waitMs(after({}), claimOf(20), 0), 0))

  it('does not wait after one burst', () => assert.equal(waitMs(after({}, new Pacing(), 2), claimOf(5), 0), 0))

  it('does not wait if runs come one or two at a time', () =>
    assert.equal(waitMs(after({ claimedCount: 2 }), claimOf(5), 0), 0))

  for (const [what, pace] of [
    ['fallen behind', { waitedMs: streamWaitMsMax + 1 }],
    ['ended a run that was awaited', { isAwaited: true }],
  ] as const)
    it(`stops waiting as soon as its worker has ${what}`, () =>
      assert.equal(waitMs(after(pace, after({}), 1), claimOf(5), 0), 0))
})

it('after any answers, only outcomes and claims wait, and never beyond their limits', async () => {
  const ms = fc.oneof(fc.double({ min: 0, max: 100, noNaN: true }), fc.constantFrom(-5_000, 60_000))
  const pace = fc.record({
    tookMs: ms,
    queuedMs: fc.option(ms, { nil: undefined }),
    claimedCount: fc.nat(128),
    waitedMs: ms,
    isAwaited: fc.nat(50).map((drawn) => drawn === 1),
    hasSettings: fc.boolean(),
  })
  const property = fc.property(fc.array(pace, { size: 'medium' }), (paces) => {
    const pacing = new Pacing()
    for (const [nowMs, each] of paces.entries()) {
      pacing.onAnswered(each, nowMs)
      assert(waitMs(pacing, outcome, nowMs) <= outcomePauseMsMax)
      assert(waitMs(pacing, claimOf(5), nowMs) <= pauseMsMax)
      for (const [what, write] of Object.entries(urgentWrites)) assert.equal(waitMs(pacing, write, nowMs), 0, what)
    }
  })
  await fc.assert(property)
})
