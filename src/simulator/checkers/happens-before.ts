/**
 * Checks that each read sees the writes that happen before it, for any order "happens before" that includes the order of
 * each process. Causal, weak, release and entry consistency differ in that order.
 *
 * It looks for the bad patterns of Bouajjani, Enea, Guerraoui & Hamza (2017): CyclicCO, ThinAirRead, WriteCORead and
 * WriteCOInitRead, and for causal memory WriteHBInitRead and CyclicHB. No search is needed, so 10,000 operations take
 * milliseconds.
 *
 * The check must know which write each read saw. All values written to one key must therefore differ, and none may be
 * null. Only read, write, cas, get and put are supported. The order is tracked with vector clocks (Mattern, 1989) that
 * have one entry per process.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { firstNotBefore } from '../../base/binary-search.ts'
import { type Json, textOf } from './history-values.ts'
import { processesOf } from './lane-search.ts'
import type { Model } from './models/sequential-model.ts'
import { casOf } from './models/register-model.ts'
import { actorText, operationText, timelineText } from './operation-text.ts'
import type { Operation } from './history-operation.ts'
import { shrinkPart } from './shrink-part.ts'
import { type CertainVerdict, held } from './verdict.ts'

export interface HappensBefore {
  readonly claim: string
  /**
   * Maps each synchronising operation to those that directly precede it, beyond the order of its process. Without it,
   * each read follows the write that it saw, and a process keeps to the order in which it has seen concurrent writes.
   */
  readonly edgesOf?: (history: readonly Operation[]) => ReadonlyMap<Operation, readonly Operation[]>
}

const reads = new Set(['read', 'get', 'cas'])
const writes = new Set(['write', 'put', 'cas'])

/** For each process, how many of its operations are known. Undefined until it is set. */
type Clock = readonly number[] | undefined

interface Node {
  readonly operation: Operation
  readonly key: string
  readonly process: number
  /** The operation's position in its process, starting at 1. */
  readonly position: number
  readonly read: Json | undefined
  readonly written: Json | undefined
  source: Node | undefined
  /** What directly precedes it, beyond the order of its process. */
  follows: readonly Node[]
  clock: Clock
}

interface BadPattern {
  readonly pattern: string
  readonly meaning: string
  readonly culprit: Operation | undefined
}

/** @throws CardumenError `history-invalid` if the history has other operations, or writes a value twice to one key. */
export function checkReads(history: readonly Operation[], model: Model, order: HappensBefore): CertainVerdict {
  const { claim } = order
  let found = badPatternOf(history, model, order)
  if (found === undefined) return held
  const part = shrinkPart(
    history.filter((each) => each.type !== 'fail'),
    model,
    (smaller) => {
      const again = badPatternOf(smaller, model, order)
      found = again ?? found
      return again !== undefined
    },
  )
  const { pattern, meaning, culprit } = found
  const last = culprit === undefined ? '' : ` (${operationText(culprit)} of ${actorText(culprit)})`
  const text = [`${pattern}: ${meaning}${last}`, '', ...timelineText(part, culprit)].join('\n')
  return { holds: false, claim, text, part, ...(culprit === undefined ? {} : { culprit }) }
}

function badPatternOf(history: readonly Operation[], model: Model, order: HappensBefore): BadPattern | undefined {
  const edges = order.edgesOf?.(history)
  const processes = processesOf(history, model).map((operations, process) =>
    operations.map((each, index) => nodeOf(each, process, index + 1)),
  )
  const nodes = new Map(processes.flat().map((node) => [node.operation, node]))
  const written = writesOf(
    processes.flat().filter(({ operation }) => !edges?.has(operation)),
    order.claim,
  )
  for (const [operation, node] of nodes) {
    node.follows = edges?.get(operation)?.flatMap((each) => nodes.get(each) ?? []) ?? []
    if (node.read === undefined || node.read === null) continue
    node.source = written.get(`${node.key} ${textOf(node.read)}`)
    if (node.source === undefined) return bad('ThinAirRead', 'It read a value that was never written.', node)
    if (edges === undefined) node.follows = [node.source]
  }
  const waiting = setClocks(processes) ?? processes.flat().find((node) => covers(node.source?.clock, node))
  if (waiting !== undefined)
    return bad('CyclicCO', 'It is before itself: a read comes after the write that it saw.', waiting)
  const writesBefore = lastWritesIn(processes)
  const overwritten = firstOverwritten(processes, writesBefore)
  return overwritten ?? (edges === undefined ? firstChangeOfMind(processes, writesBefore) : undefined)
}

function nodeOf(operation: Operation, process: number, position: number): Node {
  const { f, value, result } = operation
  const [expected, next] = f === 'cas' ? casOf(value) : [result, value]
  return {
    operation,
    key: textOf(operation.key),
    process,
    position,
    // It is unknown whether this cas matched. If another operation saw its value, it did.
    read: reads.has(f) && operation.type === 'ok' ? expected : undefined,
    written: writes.has(f) ? next : undefined,
    source: undefined,
    follows: [],
    clock: undefined,
  }
}

function writesOf(nodes: readonly Node[], claim: string): ReadonlyMap<string, Node> {
  const written = new Map<string, Node>()
  for (const node of nodes) {
    const { f } = node.operation
    if (!reads.has(f) && !writes.has(f)) throw refused(claim, `the operation ${f} is not supported`)
    if (node.written === undefined) continue
    const text = `${node.key} ${textOf(node.written)}`
    if (node.written === null) throw refused(claim, 'null is written')
    if (written.has(text)) throw refused(claim, `${textOf(node.written)} is written twice to one key`)
    written.set(text, node)
  }
  return written
}

function refused(claim: string, reason: string): CardumenError {
  return new CardumenError('history-invalid', `This history cannot be checked for ${claim} consistency: ${reason}.`, {
    hint: 'It needs reads, writes and cas of values that all differ and are not null.',
  })
}

/**
 * Sets the vector clocks in rounds: each process advances until it reaches an operation whose predecessor has no clock
 * yet. Returns an operation that can never advance, if there is one.
 */
function setClocks(processes: readonly (readonly Node[])[]): Node | undefined {
  const positions = processes.map(() => 0)
  for (let isMoved = true; isMoved;) {
    isMoved = false
    for (const [process, nodes] of processes.entries()) {
      for (let node = nodes[positions[process] ?? 0]; node !== undefined; node = nodes[positions[process] ?? 0]) {
        if (node.follows.some(({ clock }) => clock === undefined)) break
        node.clock = clockOf(node, nodes[node.position - 2], processes.length)
        positions[process] = node.position
        isMoved = true
      }
    }
  }
  return processes.flatMap((nodes, process) => nodes.slice(positions[process], (positions[process] ?? 0) + 1))[0]
}

function clockOf(node: Node, before: Node | undefined, processes: number): readonly number[] {
  return Array.from({ length: processes }, (_, index) => {
    if (index === node.process) return node.position
    return node.follows.reduce((most, { clock }) => Math.max(most, clock?.[index] ?? 0), before?.clock?.[index] ?? 0)
  })
}

/** Returns each process's last write to a read's key that the clock covers. It follows the earlier ones. */
type WritesBefore = (read: Node, clock: Clock) => Node[]

function lastWritesIn(processes: readonly (readonly Node[])[]): WritesBefore {
  const written = processes.flat().filter((node) => node.written !== undefined)
  const byKey = new Map(
    Array.from(
      Map.groupBy(written, ({ key }) => key),
      ([key, nodes]) => [key, [...Map.groupBy(nodes, ({ process }) => process)]],
    ),
  )
  return (read, clock) =>
    (byKey.get(read.key) ?? []).flatMap(([process, list]) => {
      const known = (clock?.[process] ?? 0) - (process === read.process ? 1 : 0)
      const last = list[firstNotBefore(list, ({ position }) => position <= known) - 1]
      return last === undefined || last === read.source ? [] : [last]
    })
}

function firstOverwritten(processes: readonly (readonly Node[])[], writesBefore: WritesBefore): BadPattern | undefined {
  for (const node of processes.flat().filter(isRead)) {
    for (const last of writesBefore(node, node.clock)) {
      if (node.source === undefined)
        return bad('WriteCOInitRead', 'It read the initial value, though a write is before it.', node)
      if (covers(last.clock, node.source))
        return bad('WriteCORead', 'It read a value that a write before it had replaced.', node)
    }
  }
  return undefined
}

/**
 * A read tells its own process that the write it saw came after the other writes before it. Each process adds these
 * edges to its own copy of the clocks, until they contradict each other or nothing changes.
 */
function firstChangeOfMind(
  processes: readonly (readonly Node[])[],
  writesBefore: WritesBefore,
): BadPattern | undefined {
  const readers = Map.groupBy(processes.flat(), ({ source }) => source)
  for (const own of processes) {
    const clocks = new Map<Node, Clock>()
    const laterWrites = new Map<Node, Node[]>()
    const clockAt = (node: Node): Clock => clocks.get(node) ?? node.clock
    const unchecked = new Set(own.filter(isRead))
    const order = (earlier: Node, later: Node): void => {
      laterWrites.getOrInsert(earlier, []).push(later)
      const known = clockAt(earlier) ?? []
      for (let open = [later], node = open.pop(); node !== undefined; node = open.pop()) {
        if (covers(clockAt(node), earlier) || !covers(own.at(-1)?.clock, node)) continue
        clocks.set(
          node,
          clockAt(node)?.map((time, process) => Math.max(time, known[process] ?? 0)),
        )
        if (node.process === own[0]?.process && isRead(node)) unchecked.add(node)
        const next = processes[node.process]?.slice(node.position, node.position + 1)
        for (const after of [next, readers.get(node), laterWrites.get(node)])
          for (const each of after ?? []) open.push(each)
      }
    }
    // The set grows while it is read.
    for (const read of unchecked) {
      unchecked.delete(read)
      const { source } = read
      for (const last of writesBefore(read, clockAt(read))) {
        if (source === undefined)
          return bad(
            'WriteHBInitRead',
            'It read the initial value, though its process had seen a write before it.',
            read,
          )
        if (covers(clockAt(last), source))
          return bad('CyclicHB', 'It read a value that its process had seen replaced.', read)
        if (!covers(clockAt(source), last)) order(last, source)
      }
    }
  }
  return undefined
}

function isRead({ read }: Node): boolean {
  return read !== undefined
}

function covers(clock: Clock, { process, position }: Node): boolean {
  return (clock?.[process] ?? 0) >= position
}

function bad(pattern: string, meaning: string, { operation }: Node): BadPattern {
  return { pattern, meaning, culprit: operation }
}
