/** The numbers that a server gives to new directories. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { revision } from '../../../base/identifiers.ts'
import { ObjectNumbers } from './object-numbers.ts'

const numbersFrom = (start: number): ObjectNumbers =>
  new ObjectNumbers([{ kind: 'revision', key: 'port', equals: revision(start) }])

it('each revision has its own numbers, also after trillions', () => {
  let last = 0
  for (const start of [2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, 4.4e12]) {
    const numbers = numbersFrom(start)
    const take = (number: number): void => {
      assert.ok(Number.isSafeInteger(number) && number > last)
      last = number
    }
    const takeAll = (): never => {
      for (;;) numbers.use(take)
    }
    assert.throws(takeAll, { code: 'try-again' })
  }
})

it('refused plans do not use up the numbers of a late revision', () => {
  const numbers = numbersFrom(1e12)
  const refusal = new Error('the name exists')
  const refuse = (): never => {
    throw refusal
  }
  for (let count = 0; count < 2_000; count++) assert.throws(() => numbers.use(refuse), refusal)
})
