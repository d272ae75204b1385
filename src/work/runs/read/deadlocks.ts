/**
 * Finds runs that await each other, and that nothing will wake.
 *
 * A child has one parent, so every cycle passes through a shared child, and the search begins at those. A run is *blocked* if it waits for
 * no time and no message, and only for blocked runs. So a cycle that a timeout, a message or another child may still end is not reported.
 */
import { chunksOf } from '../../../base/chunks.ts'
import type { Engine } from '../../../platform/engine.ts'
import { readableRunsAt, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { callIn, callsPrefixIn, sharedCallPrefix } from '../state/shared-calls.ts'
import { awaitedKeysOf } from '../wait/stuck-children.ts'

const callsPerPage = 256
const pagesMax = 16
const runsPerRead = 128
const runsMax = 8_192

/** The keys of runs, each of which awaits the next, and the last the first. It begins with the smallest. */
export type RunCycle = readonly string[]

export interface RunDeadlocks {
  readonly cycles: readonly RunCycle[]
  /** The search has reached its bound, so there may be more. */
  readonly isCut: boolean
}

interface Waiter {
  readonly version: number
  readonly awaited: readonly string[]
}

/** It costs one read if no run awaits a shared child. */
export async function findRunDeadlocks(engine: Engine): Promise<RunDeadlocks> {
  const shared = await awaitedSharedChildren(engine)
  const { waiters, isCut } = await waitersFrom(engine, shared.keys)
  keepBlocked(waiters)
  // The reads were made at different times. They have all held at one time if no run has changed since.
  const unchanged = new Set<string>()
  for (const keys of chunksOf([...waiters.keys()], runsPerRead))
    for (const { key, version } of await engine.runs.read(keys))
      if (version === waiters.get(key)?.version) unchanged.add(key)
  for (const key of waiters.keys()) if (!unchanged.has(key)) waiters.delete(key)
  keepBlocked(waiters)
  return { cycles: cyclesAmong(waiters), isCut: shared.isCut || isCut }
}

/** A page ends with some of the calls of one child. The next one skips the rest, which may be very many. */
async function awaitedSharedChildren(engine: Engine): Promise<{ keys: Set<string>; isCut: boolean }> {
  const keys = new Set<string>()
  let after = sharedCallPrefix
  for (let page = 0; page < pagesMax; page++) {
    const { entries, more } = await engine.list(sharedCallPrefix, { after, entriesMax: callsPerPage })
    for (const { child } of entries.flatMap(callIn)) keys.add(child.key)
    if (!more) return { keys, isCut: false }
    after = `${callsPrefixIn(entries.at(-1)?.key ?? after)}~`
  }
  return { keys, isCut: true }
}

/** The runs that wait only for children, among these and all that those await. */
async function waitersFrom(
  engine: Engine,
  first: ReadonlySet<string>,
): Promise<{ waiters: Map<string, Waiter>; isCut: boolean }> {
  const waiters = new Map<string, Waiter>()
  const seen = new Set(first)
  const unread = [...first]
  while (unread.length > 0 && seen.size - unread.length < runsMax) {
    const runs = await readableRunsAt(engine, unread.splice(-runsPerRead))
    const found = await Promise.all(runs.map(async (run) => ({ ...run, awaited: await onlyChildrenOf(engine, run) })))
    for (const { key, version, awaited } of found) {
      if (awaited.length > 0) waiters.set(key, { version, awaited })
      for (const child of awaited) if (!seen.has(child)) unread.push(child)
      for (const child of awaited) seen.add(child)
    }
  }
  return { waiters, isCut: unread.length > 0 }
}

/** Empty unless children are all that can wake the run. */
async function onlyChildrenOf(engine: Engine, run: StoredRun): Promise<readonly string[]> {
  const { state, deadlineAtMs } = run.row
  if (state.kind !== 'waiting' || state.children === 0 || state.messages?.length !== 0) return []
  if (state.wakeAtMs !== undefined || deadlineAtMs !== undefined) return []
  return (await awaitedKeysOf(engine, run, state.children).catch(unlessUnreadable)) ?? []
}

/** Removes each run that awaits one which is not, or no longer, among them. */
function keepBlocked(waiters: Map<string, Waiter>): void {
  const edges = [...waiters].flatMap(([parent, { awaited }]) => awaited.map((child) => ({ parent, child })))
  const edgesTo = Map.groupBy(edges, ({ child }) => child)
  const free = new Set([...edgesTo.keys()].filter((key) => !waiters.has(key)))
  for (const key of free) {
    waiters.delete(key)
    for (const { parent } of edgesTo.get(key) ?? []) free.add(parent)
  }
}

/** Every blocked run awaits another, so a walk from it ends in a cycle. */
function cyclesAmong(blocked: ReadonlyMap<string, Waiter>): RunCycle[] {
  const cycles: RunCycle[] = []
  const visited = new Set<string>()
  for (const start of [...blocked.keys()].sort()) {
    const path: string[] = []
    let key = start
    while (!visited.has(key)) {
      visited.add(key)
      path.push(key)
      key = blocked.get(key)?.awaited[0] ?? key
    }
    if (!path.includes(key)) continue
    const cycle = path.slice(path.indexOf(key))
    const smallest = cycle.indexOf(cycle.toSorted()[0] ?? key)
    cycles.push([...cycle.slice(smallest), ...cycle.slice(0, smallest)])
  }
  return cycles
}
