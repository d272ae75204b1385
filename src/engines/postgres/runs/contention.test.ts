/** When a writer finds the lines' lock busy, and how long it then pauses. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Contention, mayWait, pauseMsMax, shortRunMs } from './contention.ts'
import type { Commanding } from './run-rounds.ts'

const writeOf = (state: string, atMs: number) =>
  ({ then: [], runs: [{ key: 'job', put: { facts: { state, startedAtMs: 0, atMs } } }] }) as unknown as Commanding

/** Each request has one outcome, and is answered at the time 0. */
function after(requests: number, waitsMs: readonly (number | undefined)[], runMs: number, seen = new Contention()) {
  for (let index = 0; index < requests; index++) {
    seen.onAdded(writeOf('done', runMs))
    seen.onAnswered(waitsMs[index % waitsMs.length], 0)
  }
  return seen
}

it('a writer that seldom queues never pauses, however long it has queued', () => {
  const seldom = [60_000, ...Array.from({ length: 7 }, () => undefined)]
  for (let requests = 0; requests < 100; requests++) {
    const contention = after(requests, seldom, 1_000)
    assert.deepEqual([contention.isBusy, contention.pauseMs(0)], [false, 0])
  }
})

it('a pause grows with the wait for the lock, and counts from the latest answer', () => {
  const [slight, heavy] = [after(100, [0.2], 1_000), after(100, [5], 1_000)]
  assert(slight.pauseMs(0) > 0 && slight.pauseMs(0) < pauseMsMax / 4)
  assert.deepEqual(
    [0, 5, 60].map((nowMs) => heavy.pauseMs(nowMs)),
    [pauseMsMax, pauseMsMax - 5, 0],
  )
})

it("a pause takes at most a fifth of a run's time, and short runs get none", () => {
  for (let runMs = 0; runMs < 200; runMs++)
    assert(after(100, [5], runMs).pauseMs(0) <= (runMs <= shortRunMs ? 0 : runMs / 5), `${runMs} ms`)
})

it('one short run among long ones ends the pauses', () => {
  assert.equal(after(1, [5], 1, after(100, [5], 1_000)).pauseMs(0), 0)
})

it('of all writes of a run, only the outcome of a long one may wait', () => {
  const states = ['ready', 'running', 'waiting', 'done', 'failed', 'cancelled', 'stopped']
  const waiting = [1, 1_000].map((runMs) => states.filter((state) => mayWait(writeOf(state, runMs))))
  assert.deepEqual(waiting, [[], ['done', 'failed']])
})

it('no reading of a clock makes a pause too long, or outlasts the load', () => {
  const readingsMs = [-Infinity, -3_600_000, 0, 1, 3_600_000, Infinity, NaN]
  for (const waitMs of readingsMs)
    for (const runMs of readingsMs) {
      const contention = after(100, [waitMs], runMs)
      assert(contention.isBusy && contention.pauseMs(0) >= 0 && contention.pauseMs(0) <= pauseMsMax)
      assert.equal(after(100, [5], 1_000, contention).pauseMs(0), pauseMsMax)
      assert.equal(after(24, [undefined], 1_000, contention).pauseMs(0), 0)
    }
})
