/** The state that reads share cannot be changed by one of them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { encode } from '../../base/codec/codec.ts'
import { frozenState } from './object-state.ts'

it('a read can use and return a Map, a Set or a Date of the state, but not change it', () => {
  const state = { map: new Map([['at', new Date(5)]]), set: new Set([1]), list: [1] }
  const frozen = frozenState(encode(state)) as typeof state
  for (const change of [
    () => frozen.map.set('other', new Date()),
    () => frozen.map.clear(),
    () => frozen.map.get('at')?.setUTCDate(2),
    () => frozen.set.add(2),
    () => frozen.set.delete(1),
    () => frozen.list.push(2),
  ])
    assert.throws(change, TypeError)
  assert.deepEqual(frozen, state)
  assert.deepEqual(encode(frozen), encode(state))
})
