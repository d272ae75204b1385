/** The order of starts whose callers give up while they wait. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { StartOrder } from './start-order.ts'

function isOver(wait: Promise<void> | undefined): Promise<boolean> {
  return Promise.race([Promise.resolve(wait).then(() => true), nextTurn(false)])
}

describe('the order of starts', () => {
  it('holds within a line when a start in the middle gives up', async () => {
    const order = new StartOrder()
    const first = order.enter('mails', 1)
    order.leave(order.enter('mails', 1))
    const other = order.enter('reports', 1)
    assert.equal(other.earlier, undefined)
    order.onSent(other)
    order.leave(other)
    const third = order.enter('mails', 1)
    assert.equal(await isOver(third.earlier), false)
    order.onSent(first)
    assert.equal(await isOver(third.earlier), true)
    order.onSent(third)
    assert.equal(order.enter('mails', 1).earlier, undefined)
  })

  it('admits a start when large ones are over, also those that gave up while they waited', async () => {
    const order = new StartOrder()
    const first = order.enter('a', 2 ** 26)
    order.leave(order.enter('b', 2 ** 26))
    const third = order.enter('c', 1)
    assert.equal(await isOver(third.admitted), false)
    order.leave(first)
    assert.equal(await isOver(third.admitted), true)
  })
})
