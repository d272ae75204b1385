/** The locks that the programs of one mount hold on a file, and what `cardumen waits` sees of them. */
import type { Member } from '../../kernel/member.ts'
import type { Begun, Waits } from '../../kernel/task-waits.ts'
import type { Hold } from '../../coordination/locks/interface.ts'
import type { Caller } from './interface.ts'

export const families = ['flock', 'fcntl'] as const

export interface Lock {
  /** As on a local disk, locks of different families do not exclude each other. */
  readonly family: (typeof families)[number]
  readonly owner: bigint
  readonly handle: number
  readonly pid: number
  readonly caller: Caller
  /** The process that opened the handle. In a script it holds the lock, which `flock 9` only takes. */
  readonly opener: Caller
  readonly start: bigint
  readonly end: bigint
  readonly isExclusive: boolean
}

export type Span = Pick<Lock, 'start' | 'end'>

/** This mount's locks of one family on one file. */
export interface Table {
  readonly id: string
  readonly path: string
  locks: Lock[]
  holds: Hold[]
  units: number
  /** The member that has the holds. */
  holder: Member | undefined
  /** Set while a request asks for units. */
  asking: 'try' | 'wait' | undefined
  /** The requests and releases in progress. */
  requests: number
  releases: number
  /** Resolves at the table's next change. */
  nextChange: PromiseWithResolvers<void>
}

export interface LockWait {
  readonly table: Table
  readonly lock: Lock
  readonly sinceMs: number
  readonly reject: () => void
}

export function emptyTable(id: string, path: string): Table {
  const idle = { holder: undefined, asking: undefined, requests: 0, releases: 0 }
  return { id, path, locks: [], holds: [], units: 0, ...idle, nextChange: Promise.withResolvers() }
}

export function wakeWaiters(table: Table): void {
  table.nextChange.resolve()
  table.nextChange = Promise.withResolvers()
}

/** Whether the caller has the lock, or descends from a process that has it. */
export function isInherited({ family, caller, opener }: Lock, { ancestry }: Caller): boolean {
  return ancestry.includes(caller.pid) || (family === 'flock' && ancestry.includes(opener.pid))
}

export function blockerOf({ locks }: Table, wanted: Lock): Lock | undefined {
  return locks.find((held) => excludes(held, wanted))
}

export function without(lock: Lock, span: Span): Lock[] {
  if (!overlap(lock, span)) return [lock]
  return [
    { ...lock, end: span.start - 1n },
    { ...lock, start: span.end + 1n },
  ].filter(({ start, end }) => start <= end)
}

/**
 * Replaces the mount's holds and waits for units with those of its programs, so that two unrelated programs form no
 * cycle. Each waiting request is a task. It holds the locks of its process, and the units behind them.
 */
export function showWaits(to: Waits, self: string, tables: readonly Table[], requests: Iterable<LockWait>): void {
  const tickets = takeOut(to.holds, tables)
  const asking = takeOut(to.waits, tables)
  for (const task of requests) {
    const { table, lock, sinceMs, reject } = task
    const local = table.locks.filter((held) => excludes(held, lock))
    const remote = (asking.get(table) ?? []).flatMap(({ on }) => on).filter(({ member }) => member !== self)
    const on = [...local.map((held) => ({ member: self, node: nodeOf(table, held) })), ...remote]
    to.names.set(task, lock.caller.name)
    to.waits.push({ task, sinceMs, kind: 'lock', what: `the lock of the file ${table.path}`, on, reject })
    for (const each of tables) {
      // Two threads of one process that want the same `flock` are ordinary contention.
      const isRival = (held: Lock): boolean => local.includes(held) && held.caller.pid === lock.caller.pid
      const own = each.locks.filter((held) => isInherited(held, lock.caller) && !isRival(held))
      if (own.length === 0) continue
      const nodes = [...own.map((held) => nodeOf(each, held)), ...(tickets.get(each) ?? []).map(({ node }) => node)]
      for (const node of new Set(nodes)) to.holds.push({ task, sinceMs, node, path: each.path })
    }
  }
}

/** Removes the items of these tasks from the list, and returns them by task. */
function takeOut<Item extends Begun>(items: Item[], tasks: readonly unknown[]): Map<unknown, Item[]> {
  const byTask = Map.groupBy(items.splice(0), ({ task }) => task)
  for (const [task, own] of byTask) if (!tasks.includes(task)) items.push(...own)
  return byTask
}

function nodeOf({ id }: Table, { owner }: Lock): string {
  return `${id}/${owner}`
}

function excludes(held: Lock, wanted: Lock): boolean {
  return held.owner !== wanted.owner && (held.isExclusive || wanted.isExclusive) && overlap(held, wanted)
}

function overlap(one: Span, other: Span): boolean {
  return one.start <= other.end && other.start <= one.end
}
