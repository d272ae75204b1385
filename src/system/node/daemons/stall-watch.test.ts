/** The watch that decides when `up` gives up, under mocked timers. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { watchForStall } from './stall-watch.ts'

const cases: readonly (readonly [fact: string, stepsAt: (second: number) => string[], stalledAt: number])[] = [
  ['gives up on work that never begins', () => [], 5],
  ['waits as long as new steps follow each other', (second) => [`step ${Math.min(10, Math.floor(second / 4))}`], 45],
  ['gives up on work that repeats its steps', (second) => [`step ${second % 2}`], 7],
]

describe('the watch for a stall of five seconds', () => {
  for (const [fact, stepsAt, stalledAt] of cases)
    it(fact, ({ mock }) => {
      mock.timers.enable({ apis: ['setInterval'] })
      const stalls: number[] = []
      let second = 0
      watchForStall(
        () => stepsAt(second),
        5_000,
        () => stalls.push(second),
      )
      while (++second < 60) mock.timers.tick(1_000)
      assert.deepEqual(stalls, [stalledAt])
    })
})
