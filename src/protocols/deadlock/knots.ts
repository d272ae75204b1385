/**
 * The graph of who waits for whom among the stuck parties, its knots, and one cycle in each knot.
 *
 * The nodes are the parties, then the resources, then one node called `anyone`. Having resources as nodes means that a
 * lock with a thousand waiters costs a thousand edges instead of a million. A knot is a strongly connected component
 * (Tarjan, 1972): all parties in it wait for each other. The search keeps its own stack, because a chain of ten
 * thousand waits would overflow the call stack.
 */
import { type Groups, grouped, membersOf } from './packed-lists.ts'
import type { IndexedGraph } from './indexed-graph.ts'
import type { Reduction } from './reduce.ts'

export interface StuckGraph {
  readonly size: number
  /** By node: the nodes it waits for. */
  readonly edges: Groups
  /** By wait: the party directly ahead of it in a fair queue, or -1. */
  readonly aheadOf: Int32Array
}

interface Draft {
  readonly sources: number[]
  readonly targets: number[]
  readonly aheadOf: Int32Array
}

export function stuckGraph(index: IndexedGraph, reduction: Reduction): StuckGraph {
  const { parties, resources, holds } = index
  const anyone = parties.length + resources.length
  const draft: Draft = { sources: [], targets: [], aheadOf: new Int32Array(index.waits.length).fill(-1) }
  for (let hold = 0; hold < holds.holderOf.length; hold++) {
    const holder = holds.holderOf[hold] ?? -1
    if (reduction.isStuck[holder] === 1) addEdge(draft, parties.length + (holds.resourceOf[hold] ?? -1), holder)
  }
  for (let resource = 0; resource < resources.length; resource++) addQueue(draft, index, reduction, resource)
  for (let party = 0; party < parties.length; party++) if (reduction.isStuck[party] === 1) addEdge(draft, anyone, party)
  return { size: anyone + 1, edges: grouped(draft.sources, anyone + 1, draft.targets), aheadOf: draft.aheadOf }
}

/**
 * Adds an edge from each unmet wait's party to the resource, or to `anyone`; in a fair queue also to the party directly
 * ahead.
 */
function addQueue(draft: Draft, index: IndexedGraph, reduction: Reduction, resource: number): void {
  const { starts, members } = index.queues
  const node = index.parties.length + resource
  const isFair = index.resources[resource]?.isFair === true
  const free = reduction.available[resource] ?? 0
  let ahead = -1
  for (let at = starts[resource] ?? 0; at < (starts[resource + 1] ?? 0); at++) {
    const wait = members[at] ?? -1
    const party = index.partyOf[wait] ?? -1
    if (reduction.isUnmet[wait] === 0) continue
    if (index.needsAnyone[wait] === 1) addEdge(draft, party, index.parties.length + index.resources.length)
    else if ((index.waits[wait]?.count ?? 0) > free) addEdge(draft, party, node)
    if (isFair && ahead >= 0) {
      draft.aheadOf[wait] = ahead
      addEdge(draft, party, ahead)
    }
    ahead = party
  }
}

function addEdge({ sources, targets }: Draft, source: number, target: number): void {
  sources.push(source)
  targets.push(target)
}

/**
 * The knots: groups of nodes that wait for each other or for themselves. Nodes are in ascending order, and knots are
 * ordered by their smallest node.
 */
export function knotsOf({ size, edges }: StuckGraph): readonly (readonly number[])[] {
  // By node: when it was reached, counting from 1; the earliest known node of its component; the next edge to follow.
  const reachedAt = new Int32Array(size)
  const earliest = new Int32Array(size)
  const nextEdge = edges.starts.slice()
  // By node: the number of its knot, in the order in which knots were completed; -1 for none.
  const knotOf = new Int32Array(size).fill(-1)
  const isOpen = new Uint8Array(size)
  const open: number[] = []
  const path: number[] = []
  let reached = 0
  let knots = 0
  for (let start = 0; start < size; start++) {
    if (reachedAt[start] === 0) path.push(start)
    for (let node = path.at(-1); node !== undefined; node = path.at(-1)) {
      if (reachedAt[node] === 0) {
        reachedAt[node] = earliest[node] = ++reached
        isOpen[node] = 1
        open.push(node)
      }
      const edge = nextEdge[node] ?? 0
      if (edge < (edges.starts[node + 1] ?? 0)) {
        nextEdge[node] = edge + 1
        const target = edges.members[edge] ?? start
        if (reachedAt[target] === 0) path.push(target)
        else if (isOpen[target] === 1) earliest[node] = Math.min(earliest[node] ?? 0, reachedAt[target] ?? 0)
        continue
      }
      path.pop()
      const parent = path.at(-1)
      if (parent !== undefined) earliest[parent] = Math.min(earliest[parent] ?? 0, earliest[node] ?? 0)
      if (earliest[node] !== reachedAt[node]) continue
      // The open nodes from this one on are a component. A single node is a knot only if it waits for itself.
      const knot = open.at(-1) !== node || membersOf(edges, node).includes(node) ? knots++ : -1
      for (let member = -1; member !== node;) {
        member = open.pop() ?? node
        isOpen[member] = 0
        knotOf[member] = knot
      }
    }
  }
  return inOrder(knotOf)
}

/** Goes through the nodes once more, which is cheaper than sorting. */
function inOrder(knotOf: Int32Array): readonly (readonly number[])[] {
  const ordered: number[][] = []
  const byClosing: number[][] = []
  for (let node = 0; node < knotOf.length; node++) {
    const closing = knotOf[node] ?? -1
    if (closing < 0) continue
    const known = byClosing[closing]
    if (known !== undefined) known.push(node)
    else {
      const knot = [node]
      byClosing[closing] = knot
      ordered.push(knot)
    }
  }
  return ordered
}

/** For each knot, a shortest cycle through its smallest node. */
export function cyclesOf(graph: StuckGraph, knots: readonly (readonly number[])[]): readonly (readonly number[])[] {
  const knotOf = new Int32Array(graph.size).fill(-1)
  const cameFrom = new Int32Array(graph.size).fill(-1)
  for (let at = 0; at < knots.length; at++) for (const node of knots[at] ?? []) knotOf[node] = at
  return knots.map(([start = 0]) => cycleFrom(graph, start, knotOf, cameFrom))
}

/** Knots have no nodes in common, so they can share one `cameFrom`. */
function cycleFrom({ edges }: StuckGraph, start: number, knotOf: Int32Array, cameFrom: Int32Array): readonly number[] {
  const frontier = [start]
  for (let next = 0; next < frontier.length; next++) {
    const node = frontier[next] ?? start
    for (let edge = edges.starts[node] ?? 0; edge < (edges.starts[node + 1] ?? 0); edge++) {
      const target = edges.members[edge] ?? -1
      if (target === start) return wayTo(node, start, cameFrom)
      if (knotOf[target] !== knotOf[start] || cameFrom[target] !== -1) continue
      cameFrom[target] = node
      frontier.push(target)
    }
  }
  return []
}

function wayTo(end: number, start: number, cameFrom: Int32Array): readonly number[] {
  const way = [end]
  for (let node = end; node !== start;) {
    node = cameFrom[node] ?? start
    way.push(node)
  }
  return way.reverse()
}
