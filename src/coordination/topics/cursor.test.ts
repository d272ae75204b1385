/** The decisions of a subscription, for any order of takes, reports and losses. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { type Address, revision } from '../../base/identifiers.ts'
import {
  admit,
  backoffLeftMs,
  choose,
  countsOf,
  cursorAt,
  noLane,
  park,
  prune,
  retract,
  settle,
  takeBack,
  unpark,
} from './cursor.ts'
import { cursorOf, encodeCursor } from './rows.ts'

const exchange = fc.record({
  consumer: fc.constantFrom('a', 'b', 'c'),
  done: fc.nat(4),
  wanted: fc.nat(4),
  isLost: fc.boolean(),
})
const terms = { address: 'm1' as Address, turn: 0, timeLimitMs: 1_000, attemptsMax: Infinity }

it('a cursor forgets only acknowledged messages, and gives a lane to one consumer, in order', () =>
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: noLane, max: 2 }), { minLength: 8 }),
      fc.array(exchange, { minLength: 20 }),
      (lanes, exchanges) => {
        let cursor = cursorAt(0, 'round')
        const unfinished = new Set(lanes.keys())
        const batches = new Map<string, number[]>()
        for (const [index, { consumer, done, wanted, isLost }] of exchanges.entries()) {
          const nowMs = 60 * index
          const last = batches.get(consumer) ?? []
          const acknowledged = last.slice(0, done)
          for (const number of acknowledged) unfinished.delete(number)
          settle(cursor, consumer, { round: 'round', acknowledged, failed: last[done] }, nowMs)
          prune(cursor, 0)
          for (const lane of lanes.slice(cursor.next)) admit(cursor, lane)
          assert.deepEqual(
            cursor.open.filter(({ state }) => state === 'due').map(({ number }) => number),
            [...unfinished],
          )
          const numbers = choose(cursor, wanted, nowMs)
          const held = cursor.holds.flatMap((hold) => hold.numbers)
          for (const number of numbers) {
            const skipped = [...unfinished].filter((other) => other < number && !numbers.includes(other))
            const conflicts = (other: number) =>
              other === number || (lanes[other] === lanes[number] && lanes[other] !== noLane)
            assert.deepEqual([...held, ...skipped].filter(conflicts), [])
          }
          const hold = { ...terms, consumer, numbers }
          batches.set(consumer, numbers)
          cursor.holds.push(hold)
          if (isLost) takeBack(cursor, hold, nowMs)
          retract(cursor)
          const stored = cursorOf({ key: '', value: encodeCursor(cursor), revision: revision(1) })
          assert.deepEqual(stored, cursor)
          cursor = stored
        }
      },
    ),
    { numRuns: isThorough ? 50 : 20 },
  ))

it('parked lanes lose no message, repeat none, and keep their order, also when some expire', () =>
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: noLane, max: 2 }), { minLength: 30, maxLength: 60 }),
      fc.array(fc.record({ admitted: fc.nat(12), lookedAt: fc.nat(9), wanted: fc.nat(3), expires: fc.nat(15) }), {
        minLength: 10,
      }),
      (lanes, turns) => {
        let cursor = cursorAt(0, 'round')
        let first = 0
        const delivered: number[] = []
        const draining = lanes.map(() => ({ admitted: 60, lookedAt: 60, wanted: 3, expires: 1 }))
        for (const { admitted, lookedAt, wanted, expires } of [...turns, ...draining]) {
          if (expires === 0) first = Math.min(lanes.length, first + 7)
          prune(cursor, first)
          const search = unpark(cursor, lookedAt)
          for (let asked = search.next(); asked.done !== true;) asked = search.next(lanes[asked.value] ?? assert.fail())
          for (const lane of lanes.slice(cursor.next, cursor.next + admitted)) admit(cursor, lane)
          park(cursor)
          const acknowledged = choose(cursor, wanted, 1)
          delivered.push(...acknowledged)
          settle(cursor, 'a', { round: 'round', acknowledged }, 1)
          prune(cursor, first)
          retract(cursor)
          cursor = cursorOf({ key: '', value: encodeCursor(cursor), revision: revision(1) })
          const { waiting, expired } = countsOf(cursor, lanes.length)
          assert.equal(delivered.length + waiting + expired, lanes.length)
        }
        assert.equal(new Set(delivered).size + cursor.expired, lanes.length)
        assert.ok(cursor.expired <= first)
        for (const lane of [0, 1, 2]) {
          const numbers = delivered.filter((number) => lanes[number] === lane)
          assert.deepEqual(
            numbers,
            numbers.toSorted((left, right) => left - right),
          )
        }
      },
    ),
    { numRuns: isThorough ? 50 : 20 },
  ))

it('a clock that is set back does not hold up a failed message', () => {
  const message = { number: 1, lane: 0, attempts: 2, failedAtMs: 3_600_000, state: 'due' } as const
  assert.deepEqual(
    [0, 3_600_050, 3_600_200].map((nowMs) => backoffLeftMs(message, nowMs)),
    [0, 150, 0],
  )
})
