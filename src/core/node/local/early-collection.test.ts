/** When reading large messages leads to a collection of young garbage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { instant } from '../../../base/identifiers.ts'
import { collectionBytes, EarlyCollection, restFactor } from './early-collection.ts'

test('bytes count from when there is a gc function, and each portion leads to one young collection', () => {
  const types: string[] = []
  const collection = new EarlyCollection({ now: () => instant(0) }, undefined)
  collection.onRead(collectionBytes)
  collection.collect = ({ type }) => types.push(type)
  for (let read = 0; read < 11; read++) collection.onRead(collectionBytes / 4)
  assert.deepEqual(types, ['minor', 'minor'])
})

test('a slow collection postpones the next one, however much arrives', () => {
  const starts: number[] = []
  let nowMs = 0
  const collection = new EarlyCollection({ now: () => instant(nowMs) }, () => {
    starts.push(nowMs)
    nowMs += 10
  })
  for (; nowMs < 20 * restFactor; nowMs++) collection.onRead(collectionBytes)
  assert.deepEqual(starts, [0, 10 + 10 * restFactor])
})
