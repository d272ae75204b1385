/** When a writer finds the lines' lock busy, and how long it then pauses. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Contention, pauseMsMax, shortRunMs } from './contention.ts'
import type { Commanding } from './run-rounds.ts'

const writeOf = (state: string, atMs: number) =>
  ({ then: [], runs: [{ key: 'job', put: { facts: { state, startedAtMs: 0, atMs } } }] }) as unknown as Commanding
const claimOf = (wasOutOfWork: boolean) => ({ then: [], claim: { wasOutOfWork } }) as unknown as Commanding
const [idleClaim, backlogClaim] = [claimOf(true), claimOf(false)]
const states = ['ready', 'running', 'waiting', 'done', 'failed', 'cancelled', 'stopped']

const usualLoad = { requests: 100, waitsMs: [5] as (number | undefined)[], runMs: 1_000, gapMs: 5, claimedCount: 0 }

/** Each request has one outcome. The last is answered at the time 0. */
function after(load: Partial<typeof usualLoad>, seen = new Contention()) {
  const { requests, waitsMs, runMs, gapMs, claimedCount } = { ...usualLoad, ...load }
  for (let index = 0; index < requests; index++) {
    seen.onAdded(writeOf('done', runMs), (index - requests) * gapMs)
    seen.onAnswered(waitsMs[index % waitsMs.length], claimedCount, 0)
  }
  return seen
}

it('a writer that seldom queues never pauses, however long it has queued', () => {
  const waitsMs = [60_000, ...Array.from({ length: 7 }, () => undefined)]
  for (let requests = 0; requests < 100; requests++) {
    const contention = after({ requests, waitsMs, claimedCount: 2 })
    assert.deepEqual([contention.isBusy, contention.pauseMs(idleClaim, 0)], [false, 0])
  }
})

it('a pause grows with the wait for the lock, and counts from the latest answer', () => {
  const slightMs = after({ waitsMs: [0.2] }).pauseMs(idleClaim, 0)
  assert(slightMs > 0 && slightMs < pauseMsMax / 4)
  assert.deepEqual(
    [0, 5, 60].map((nowMs) => after({}).pauseMs(idleClaim, nowMs)),
    [pauseMsMax, pauseMsMax - 5, 0],
  )
})

it("an idle worker's pause takes at most a fifth of a run's time, and short runs get none", () => {
  for (let runMs = 0; runMs < 200; runMs++)
    assert(after({ runMs }).pauseMs(idleClaim, 0) <= (runMs <= shortRunMs ? 0 : runMs / 5), `${runMs} ms`)
})

it("one short run among long ones ends an idle worker's pauses", () => {
  assert.equal(after({ requests: 1, runMs: 1 }, after({})).pauseMs(idleClaim, 0), 0)
})

it('an idle worker with few jobs does not pause', () => {
  assert.equal(after({ gapMs: 2 * pauseMsMax }).pauseMs(idleClaim, 0), 0)
})

it("of all writes of a run, only the outcome of a long one waits for an idle worker's pause", () => {
  const waiting = [1, 1_000].map((runMs) => states.filter((state) => after({}).pauseMs(writeOf(state, runMs), 0) > 0))
  assert.deepEqual(waiting, [[], ['done', 'failed']])
})

it('under a saturated lock, a backlog waits for the runs of the latest answer, and no longer than it would queue', () => {
  for (let claimedCount = 0; claimedCount < 8; claimedCount++) {
    const contention = after({ claimedCount })
    for (let ended = 0; ended < claimedCount; ended++) {
      const pauseMs = contention.pauseMs(backlogClaim, 0)
      assert(pauseMs > 4 && pauseMs <= 5, `${pauseMs} ms`)
      contention.onAdded(writeOf('done', 1_000), 0)
    }
    assert.equal(contention.pauseMs(backlogClaim, 0), 0)
  }
})

it('a backlog does not wait while the lock is often free', () => {
  const contention = after({ waitsMs: [undefined, 5], claimedCount: 2 })
  assert.deepEqual([contention.isBusy, contention.pauseMs(backlogClaim, 0)], [true, 0])
})

it('starts, steps, cancellations and writes of keys wait for no pause', () => {
  const others: Commanding[] = [
    ...states.filter((state) => state !== 'done' && state !== 'failed').map((state) => writeOf(state, 1_000)),
    { ...writeOf('done', 1_000), then: [{ kind: 'put', key: 'key', value: new Uint8Array() }] },
    { then: [], runs: [] },
    { then: [] },
  ]
  for (const transaction of others) assert.equal(after({ claimedCount: 2 }).pauseMs(transaction, 0), 0)
})

it('no reading of a clock makes a pause too long, or outlasts the load', () => {
  const readingsMs = [-Infinity, -3_600_000, 0, 1, 3_600_000, Infinity, NaN]
  for (const waitMs of readingsMs)
    for (const runMs of readingsMs) {
      const contention = after({ waitsMs: [waitMs], runMs, claimedCount: 2 })
      const pauseMs = contention.pauseMs(idleClaim, 0)
      assert(contention.isBusy && pauseMs >= 0 && pauseMs <= pauseMsMax)
      assert.equal(after({}, contention).pauseMs(idleClaim, 0), pauseMsMax)
      assert.equal(after({ requests: 24, waitsMs: [undefined] }, contention).pauseMs(idleClaim, 0), 0)
    }
})
