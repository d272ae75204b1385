/** Makes a row from interleaved rounds: our median, and its ratios to the floor and the peers. */
import { pick, type Rounds } from './rounds.ts'
import { median, percentile, ratios, sorted } from './statistics.ts'
import type { Bound, Ratio, Row } from './suite.ts'

/** A contender by its name in the rounds, and the bound of our figure divided by its figure. */
export type Rival = string | readonly [name: string, bound: Bound | undefined]

export interface Figure<R> {
  readonly what: string
  readonly unit: string
  readonly value: (result: R) => number
  readonly bound?: Bound | undefined
  readonly floor?: Rival | undefined
  /** A peer that did not run is left out. */
  readonly peers?: readonly Rival[]
}

interface Floor {
  readonly name: string
  readonly values: readonly number[]
  readonly bound?: Bound
}

export function figure<R>(rounds: Rounds<R>, ours: string, { value, floor, peers = [], ...row }: Figure<R>): Row {
  const values = pick(rounds, ours, value)
  const ratioTo = (rival: Rival): Ratio =>
    ratio(nameOf(rival), values, pick(rounds, nameOf(rival), value), typeof rival === 'string' ? undefined : rival[1])
  return {
    ...row,
    value: median(values),
    ...(floor !== undefined && { floor: ratioTo(floor) }),
    peers: peers.filter((peer) => rounds.has(nameOf(peer))).map(ratioTo),
  }
}

/** A row from plain lists, which hold one value a round. */
export function aboveFloor(what: string, unit: string, ours: readonly number[], floor: Floor): Row {
  return { what, unit, value: median(ours), floor: ratio(floor.name, ours, floor.values, floor.bound) }
}

/** Both lists hold one value a round. */
export function ratio(name: string, ours: readonly number[], theirs: readonly number[], bound?: Bound): Ratio {
  const ascending = sorted(ratios(ours, theirs))
  return {
    name,
    value: percentile(ascending, 0.5),
    quartiles: [percentile(ascending, 0.25), percentile(ascending, 0.75)],
    theirs: median(theirs),
    bound,
  }
}

/** Gives the bound to the ratio of that peer, among `names`, against which we do worst. */
export function withBoundOnWorst(row: Row, names: readonly string[], bound: Bound | undefined): Row {
  if (bound === undefined || row.peers === undefined) return row
  const ascending = row.peers.filter(({ name }) => names.includes(name)).sort((left, right) => left.value - right.value)
  const worst = ascending.at('atMost' in bound ? -1 : 0)
  return { ...row, peers: row.peers.map((peer) => (peer === worst ? { ...peer, bound } : peer)) }
}

function nameOf(rival: Rival): string {
  return typeof rival === 'string' ? rival : rival[0]
}
