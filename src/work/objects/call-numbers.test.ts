/** The numbers of calls, under any order of delivery. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import type { Address } from '../../base/identifiers.ts'
import { type CallNumber, CallNumbers, LatestAnswers } from './call-numbers.ts'

const caller = 'm1' as Address

describe('a numbered call', () => {
  it('runs at most once, and keeps its answer while its caller waits', async () => {
    const step = fc.tuple(fc.constantFrom('take', 'deliver', 'deliver', 'free', 'move'), fc.nat())
    await fc.assert(
      fc.property(fc.array(step, { minLength: 80, maxLength: 200 }), (steps) => {
        const numbers = new CallNumbers(caller)
        const sent: CallNumber[] = []
        const [waiting, done] = [new Set<CallNumber>(), new Set<CallNumber>()]
        let answers = new LatestAnswers([])
        let peak = 0
        for (const [action, pick] of steps) {
          const number = sent[pick % sent.length]
          if (action === 'take' || number === undefined) {
            const taken = numbers.take('id')
            sent.push(taken)
            peak = Math.max(peak, waiting.add(taken).size)
          } else if (action === 'free') {
            numbers.free('id', number)
            waiting.delete(number)
          } else if (action === 'move') answers = new LatestAnswers(answers.compact(pick, () => true))
          else {
            const [found, result] = [answers.find(number), Uint8Array.of(number[2])]
            if (waiting.has(number)) assert.deepEqual(found, done.has(number) ? result : 'new')
            if (found !== 'new') continue
            assert.ok(!done.has(number))
            done.add(number)
            answers.add(number, result, 0)
            assert.ok(answers.size <= peak)
          }
        }
      }),
    )
  })

  it('is forgotten once its caller has been gone at two checks', () => {
    const answers = new LatestAnswers([])
    answers.add([caller, 0, 1, 1], null, 0)
    const kept = [60_000, 60_001, 120_000].map((nowMs) => answers.compact(nowMs, () => false).length)
    assert.deepEqual([kept, answers.obsolete], [[1, 1, 0], ['call/m1/1']])
  })
})
