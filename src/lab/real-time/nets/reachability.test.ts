/** The search of nets, against known answers, a search that counts time in whole steps, and the machines. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough, slow } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { compareBakery, comparePhilosophers } from './net-and-machine.ts'
import type { Interval, Net, Tokens, Transition } from './net.ts'
import { reachabilityOf } from './reachability.ts'
import { philosophersNet } from './textbook-nets.ts'

const places = ['a', 'b', 'c', 'd', 'e']

/** Each letter is a token in the place of that name. */
function tokens(letters: string): Tokens {
  return new Map(places.map((place) => [place, letters.split(place).length - 1]))
}

function move(from: string, to: string, interval?: Interval): Transition {
  return { name: `${from}>${to}`, takes: tokens(from), gives: tokens(to), interval }
}

/** With closed intervals of whole numbers, whole steps of time reach every marking. */
function markingsBySteps(net: Net): Set<string> {
  const { transitions } = net
  const states = new Map<string, readonly [number[], number[]]>()
  const add = (...state: [marking: number[], clocks: number[]]): unknown => states.set(state.join(), state)
  const plus = (marking: number[], by: Tokens, sign: number): number[] =>
    places.map((place, at) => (marking[at] ?? 0) + sign * (by.get(place) ?? 0))
  const can = (marking: number[], { takes }: Transition): boolean => Math.min(...plus(marking, takes, -1)) >= 0
  add([...net.places.values()], [])
  for (const [marking, clocks] of states.values()) {
    const later = transitions.map((each, at) => (can(marking, each) ? (clocks[at] ?? 0) + 1 : 0))
    if (later.every((clock, at) => clock <= (transitions[at]?.interval?.latest ?? 0))) add(marking, later)
    for (const [index, fired] of transitions.entries()) {
      if (!can(marking, fired) || (clocks[index] ?? 0) < (fired.interval?.earliest ?? 0)) continue
      const kept = plus(marking, fired.takes, -1)
      const running = transitions.map((each, at) => (at !== index && can(kept, each) ? (clocks[at] ?? 0) : 0))
      add(plus(kept, fired.gives, 1), running)
    }
  }
  return new Set(Array.from(states.values(), ([marking]) => marking.join()))
}

describe('the search of a net', () => {
  it('finds the 82 markings of five philosophers, and the shortest way to their deadlock', () => {
    const { markingCount, deadlock, bounds, isComplete } = reachabilityOf(philosophersNet(5, false))
    assert.deepEqual([isComplete, markingCount, deadlock?.firings().length], [true, 82, 5])
    assert.deepEqual(new Set(bounds.values()), new Set([1]))
  })

  it('tells open from closed ends, and adds decimals exactly', () => {
    const neverFired = (excludesEarliest: boolean): readonly string[] => {
      const work = [move('a', 'b', { earliest: 0, latest: 0.1 }), move('bc', 'd', { earliest: 0, latest: 0.2 })]
      const timeout = move('c', 'e', { earliest: 0.3, latest: Infinity, excludesEarliest })
      return reachabilityOf({ places: tokens('ac'), transitions: [...work, timeout] }).neverFired
    }
    assert.deepEqual([neverFired(false), neverFired(true)], [[], ['c>e']])
  })

  it('proves a buffer unbounded, unless a quick consumer or an inhibitor bounds it', () => {
    const bufferOf = (...transitions: Transition[]): unknown[] => {
      const { bounds, isComplete } = reachabilityOf({ places: tokens('a'), transitions }, 50)
      return [bounds.get('b'), isComplete]
    }
    const producer = move('a', 'ab', { earliest: 3, latest: 4 })
    assert.deepEqual(bufferOf(move('a', 'ab'), move('b', '')), [Infinity, false])
    assert.deepEqual(bufferOf(producer, move('b', '', { earliest: 1, latest: 2 })), [1, true])
    assert.deepEqual(bufferOf({ ...move('a', 'ab'), inhibitors: new Map([['b', 3]]) }), [3, true])
    assert.deepEqual(bufferOf(producer), [49, false])
  })

  it('stops early in a net with few transitions but very many arcs', slow, () => {
    const inhibitors = new Map(Array.from({ length: 10_000 }, (_, index) => [`p${index}`, 1]))
    const wide = new Map([...tokens(''), ...Array.from(inhibitors.keys(), (place) => [place, 0] as const)])
    const found = reachabilityOf({ places: wide, transitions: [move('', 'a'), { ...move('b', ''), inhibitors }] })
    assert.ok(!found.isComplete && found.markingCount < 10_000)
  })

  it('decides a net of switches, with a million markings in the thorough run', () => {
    const switches = Array.from({ length: isThorough ? 20 : 12 }, (_, index) => [`off${index}`, `on${index}`] as const)
    const flip = (from: string, to: string): Transition => ({
      name: to,
      takes: new Map([[from, 1]]),
      gives: new Map([[to, 1]]),
    })
    const found = reachabilityOf({
      places: new Map(switches.flatMap(([off, on]) => [[off, 1] as const, [on, 0] as const])),
      transitions: switches.flatMap(([off, on]) => [flip(off, on), flip(on, off)]),
    })
    assert.deepEqual([found.isComplete, found.markingCount, found.deadlock], [true, 2 ** switches.length, undefined])
  })

  it('counts more tokens than a byte holds', () => {
    const found = reachabilityOf({ places: new Map([...tokens(''), ['a', 200]]), transitions: [move('a', 'bb')] })
    assert.deepEqual([found.markingCount, found.deadlock?.marking()], [201, new Map([['b', 400]])])
  })

  it('fires only the enabled transitions of the highest priority, which can bound a place', () => {
    const found = reachabilityOf({
      places: tokens('a'),
      transitions: [move('a', 'ab'), { ...move('b', ''), priority: 1 }],
    })
    assert.deepEqual([found.isComplete, found.bounds.get('b')], [true, 1])
  })

  it('takes no final marking for a deadlock, but every other end', () => {
    const net = { places: tokens('a'), finalMarkings: [tokens('b')] }
    const sound = reachabilityOf({ ...net, transitions: [move('a', 'b')] })
    assert.deepEqual([sound.deadlock, sound.final?.firings()], [undefined, ['a>b']])
    const untidy = reachabilityOf({ ...net, transitions: [move('a', 'b'), move('a', 'bc')] })
    assert.deepEqual(untidy.deadlock?.firings(), ['a>bc'])
  })

  it('reaches the same markings as whole steps of time', async () => {
    const letters = fc.string({ unit: fc.constantFrom(...places), minLength: 1, maxLength: 2 })
    const transition = fc
      .tuple(letters, letters, fc.nat(3), fc.nat(2))
      .map(([from, to, earliest, more]) => move(from, to.slice(0, from.length), { earliest, latest: earliest + more }))
    const agrees = fc.property(fc.array(transition, { minLength: 3, maxLength: 6 }), (transitions) => {
      const net = { places: tokens('abcd'), transitions }
      const found = Array.from(reachabilityOf(net).markings(), (state) => places.map((at) => state.tokensIn(at)).join())
      assert.deepEqual(new Set(found), markingsBySteps(net))
    })
    await fc.assert(agrees, { numRuns: isThorough ? 1_000 : 30 })
  })

  for (const [name, compare, isCorrect, verdict] of [
    ['philosophers', comparePhilosophers, true, 'holds'],
    ['philosophers who take the left fork first', comparePhilosophers, false, 'deadlock'],
    ['bakery', compareBakery, true, 'holds'],
    ['bakery without choosing', compareBakery, false, 'two inside'],
  ] as const)
    it(`agrees with the machine of the ${name}`, () => {
      const { net, machine } = compare(isThorough ? 3 : 2, isCorrect)
      assert.deepEqual(net, machine)
      assert.equal(net.verdict, verdict)
    })
})
