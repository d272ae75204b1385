/**
 * Checks that transactions over lists are serialisable, by searching their dependencies for a cycle (Adya, 1999).
 *
 * Transactions only read lists and append unique values to them, as in Elle (Kingsbury & Alvaro, 2020). The longest
 * read of a list then gives the order of its appends, so the dependencies are known and no order has to be guessed.
 */
import { CardumenError, type Executed } from '../../base/cardumen-error.ts'
import { type CertainVerdict, held, violated } from './verdict.ts'

const claim = 'serializable'
/** From how many transactions of a cycle the search for a shorter one starts. */
const startsMax = 20

/** A transaction's read of a list, or its append to one. */
export type ListAccess =
  | { readonly kind: 'read'; readonly key: string; readonly values: readonly string[] }
  | { readonly kind: 'append'; readonly key: string; readonly value: string }

/** What a transaction did, for the check of serialisability. */
export interface TransactionRecord {
  readonly name: string
  /** Whether it was committed. Its reads and its end count only with `yes`. */
  readonly executed: Executed
  /** In the order in which the transaction made them. */
  readonly accesses: readonly ListAccess[]
  /** With times, a transaction must also follow those that ended before it started: strict serialisability. */
  readonly startedMs?: number
  readonly endedMs?: number
}

interface List {
  readonly key: string
  readonly writers: Map<string, TransactionRecord>
  readonly reads: { readonly reader: TransactionRecord; readonly values: readonly string[] }[]
  longest: readonly string[]
}

/** A number is a moment. With a chain of moments, the order in time needs no edge for each pair of transactions. */
type Vertex = TransactionRecord | number

interface Edge {
  readonly from: Vertex
  readonly to: Vertex
  /** Why `to` comes later. */
  readonly reason: string
}

/** @throws CardumenError `option-invalid` if a value is appended to the same list twice. */
export function checkSerializable(transactions: readonly TransactionRecord[]): CertainVerdict {
  const lists = listsOf(transactions)
  const committed = new Set(transactions.filter(({ executed }) => executed === 'yes'))
  for (const list of lists) {
    const problem = problemOf(list)
    if (problem !== undefined) return violated(claim, problem)
    for (const value of list.longest) committed.add(list.writers.get(value) as TransactionRecord)
  }
  const edges = [...lists.flatMap((list) => [...dependenciesOf(list, committed)]), ...orderInTime([...committed])]
  const cycle = cycleIn(edges.filter(({ from, to }) => from !== to))
  const lines = cycle.flatMap(({ to, reason }) => (typeof to === 'number' ? [] : [`  ${to.name} ${reason}`]))
  if (lines.length === 0) return held
  return violated(claim, `Each transaction must follow the one above it, and the first the last:\n${lines.join('\n')}`)
}

function listsOf(transactions: readonly TransactionRecord[]): readonly List[] {
  const lists = new Map<string, List>()
  for (const transaction of transactions)
    for (const access of transaction.accesses) {
      const { key } = access
      const list: List = lists.getOrInsertComputed(key, () => ({ key, writers: new Map(), reads: [], longest: [] }))
      if (access.kind === 'append') {
        if (list.writers.has(access.value))
          throw new CardumenError('option-invalid', `${access.value} is appended to ${key} twice: use unique values.`)
        list.writers.set(access.value, transaction)
      } else if (transaction.executed === 'yes') {
        list.reads.push({ reader: transaction, values: access.values })
        if (access.values.length > list.longest.length) list.longest = access.values
      }
    }
  return [...lists.values()]
}

/** Finds reads that are wrong in any order of the transactions. */
function problemOf({ key, writers, reads, longest }: List): string | undefined {
  const positions = new Map<string, number>()
  for (const [position, value] of longest.entries()) {
    const writer = writers.get(value)
    if (writer === undefined) return `${key} holds ${value}, which was never appended.`
    if (writer.executed === 'no') return `${key} holds ${value}, although ${writer.name} was not executed.`
    if (positions.has(value)) return `${key} holds ${value} twice.`
    positions.set(value, position)
  }
  for (const { reader, values } of reads) {
    const at = values.findIndex((value, position) => value !== longest[position])
    if (at >= 0) return `${reader.name} read ${values[at]} as number ${at + 1} of ${key}; another read ${longest[at]}.`
  }
  for (const { name, accesses, executed } of new Set(writers.values())) {
    // A read lies between the last value that it saw and the next one.
    const points = accesses
      .filter((each) => each.key === key && (each.kind === 'append' || executed === 'yes'))
      .map((each) => (each.kind === 'read' ? each.values.length - 0.5 : (positions.get(each.value) ?? Infinity)))
    if (points.some((point, at) => point < (points[at - 1] ?? point)))
      return `The reads and appends of ${name} did not reach ${key} in the order in which it made them.`
  }
  return undefined
}

function* dependenciesOf(list: List, committed: ReadonlySet<TransactionRecord>): Generator<Edge> {
  const { key, writers, reads, longest } = list
  const writerOf = (value: string) => writers.get(value) as TransactionRecord
  const seen = new Set(longest)
  const unseen = [...writers.keys()].filter((value) => !seen.has(value) && committed.has(writerOf(value)))
  const after = (length: number) => (length < longest.length ? longest.slice(length, length + 1) : unseen)
  for (const [position, value] of longest.entries())
    for (const next of after(position + 1))
      yield { from: writerOf(value), to: writerOf(next), reason: `appended ${next} to ${key} after ${value}` }
  for (const { reader, values } of reads) {
    for (const last of values.slice(-1)) yield { from: writerOf(last), to: reader, reason: `read ${last} in ${key}` }
    for (const next of after(values.length))
      yield { from: reader, to: writerOf(next), reason: `appended ${next} to ${key}, which ${reader.name} did not see` }
  }
}

function* orderInTime(transactions: readonly TransactionRecord[]): Generator<Edge> {
  const reason = 'started after that one had ended'
  const starts = transactions.flatMap((of) =>
    of.startedMs === undefined ? [] : [{ of, atMs: of.startedMs, isEnd: false }],
  )
  const ends = transactions.flatMap((of) =>
    of.endedMs === undefined || of.executed !== 'yes' ? [] : [{ of, atMs: of.endedMs, isEnd: true }],
  )
  // The sort is stable, so a start and an end at the same time count as concurrent.
  const moments = [...starts, ...ends].toSorted((left, right) => left.atMs - right.atMs)
  for (const [moment, { of, isEnd }] of moments.entries()) {
    yield isEnd ? { from: of, to: moment, reason } : { from: moment, to: of, reason }
    yield { from: moment, to: moment + 1, reason }
  }
}

/** Returns the edges of a short cycle in order, or none. */
function cycleIn(edges: readonly Edge[]): readonly Edge[] {
  const leaving = Map.groupBy(edges, ({ from }) => from)
  // The vertex at which the search first meets a cycle may lie only on long ones.
  return (
    anyCycle(leaving)
      .filter((vertex) => typeof vertex !== 'number')
      .slice(-startsMax)
      .map((start) => shortestCycle(start, leaving))
      .toSorted((left, right) => left.length - right.length)[0] ?? []
  )
}

/** A depth-first search with its own stack, since a path can be as long as the history. */
function anyCycle(leaving: ReadonlyMap<Vertex, readonly Edge[]>): readonly Vertex[] {
  const edgesTried = new Map<Vertex, number>()
  const finished = new Set<Vertex>()
  for (const root of leaving.keys()) {
    const path = [root]
    for (let vertex = path.at(-1); vertex !== undefined; vertex = path.at(-1)) {
      const tried = edgesTried.get(vertex) ?? 0
      edgesTried.set(vertex, tried + 1)
      const next = leaving.get(vertex)?.[tried]?.to
      if (next === undefined) finished.add(path.pop() as Vertex)
      else if (!edgesTried.has(next)) path.push(next)
      else if (!finished.has(next)) return path.slice(path.indexOf(next))
    }
  }
  return []
}

function shortestCycle(start: Vertex, leaving: ReadonlyMap<Vertex, readonly Edge[]>): readonly Edge[] {
  const reachedBy = new Map(leaving.get(start)?.map((edge) => [edge.to, edge]))
  for (const vertex of reachedBy.keys()) {
    if (vertex === start) break
    for (const edge of leaving.get(vertex) ?? []) if (!reachedBy.has(edge.to)) reachedBy.set(edge.to, edge)
  }
  const cycle: Edge[] = []
  for (let edge = reachedBy.get(start); edge !== undefined; edge = reachedBy.get(edge.from)) {
    cycle.push(edge)
    if (edge.from === start) break
  }
  return cycle.toReversed()
}
