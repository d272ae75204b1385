/**
 * Independent streams of random numbers that all follow from one seed.
 *
 * Code with its own stream draws the same numbers whether or not other parts of the run draw more. A run therefore
 * changes as little as possible when shrinking removes a fault or a member.
 */
import { assert } from '../base/assert.ts'
import { type Random, seededRandom } from '../base/random.ts'
import { textHash } from './digest.ts'

export function randomStream(seed: number, purpose: string): Random {
  return seededRandom(seed ^ textHash(purpose))
}

export function pick<const Choice>(random: Random, choices: readonly Choice[]): Choice {
  assert(choices.length > 0, 'there is something to pick')
  return choices[random.below(choices.length)] as Choice
}
