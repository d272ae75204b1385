/** The delay of the event loop, on a clock whose timers are as late as a test wants. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HandClock } from '../../../kernel/fixtures/hand-clock.ts'
import { SharedTimer } from '../../../kernel/shared-timer.ts'
import { LoopDelay } from './measurer.ts'

class LateClock extends HandClock {
  lateMs = 0

  override after(delayMs: number, run: () => void): () => void {
    return super.after(delayMs + this.lateMs, run)
  }
}

test('a delay shows while it lasts, and for ten seconds afterwards', async () => {
  const clock = new LateClock()
  const delay = new LoopDelay(clock, new SharedTimer(clock, 200))
  clock.lateMs = 700
  assert.equal(delay.readMs(), 0)
  clock.lateMs = 0
  await clock.advance(500)
  assert.equal(delay.readMs(), 300)
  await clock.advance(10_000)
  assert.equal(delay.readMs(), 700)
  await clock.advance(1_000)
  assert.equal(delay.readMs(), 0)
})

test('a member whose delay is not read has no timer for it', async () => {
  const clock = new HandClock()
  const delay = new LoopDelay(clock, new SharedTimer(clock, 200))
  assert.equal(clock.timers, 0)
  delay.readMs()
  assert.equal(clock.timers, 1)
  await clock.advance(601_000)
  assert.equal(clock.timers, 0)
})
