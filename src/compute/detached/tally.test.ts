/** The tally of a sweep, through rounds in which items fail. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { countEnd, isComplete, newTally, takeItem, tallyForRetry } from './tally.ts'

it('each round takes exactly the items that have not succeeded, and reports the lowest failure', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(3), { minLength: 1, maxLength: 40, size: 'max' }), (failures) => {
      let tally = newTally(failures.length)
      const leftIn = (round: number): number[] => failures.flatMap((count, index) => (count >= round ? index + 1 : []))
      for (let round = 0; round <= 3; round++) {
        const taken = Array.from({ length: failures.length + 1 }, () => takeItem(tally) ?? []).flat()
        assert.deepEqual(taken, leftIn(round))
        const failing = leftIn(round + 1)
        for (const number of taken.toReversed()) countEnd(tally, number, failing.includes(number) ? number : 0)
        assert.ok(isComplete(tally))
        assert.equal(tally.firstFailure?.exitCode, failing[0])
        tally = tallyForRetry(tally)
      }
    }),
  )
})
