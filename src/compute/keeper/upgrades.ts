/**
 * When a new version takes over, and when it is rolled back.
 *
 * A version on trial starts beside the current one and gets no calls. When all its copies are ready and serve what the
 * current one does, one write makes it the current version. It is then on probation: if a copy fails, the last version
 * that has passed its own probation is the current one again.
 */
import type { Contract, Copy, Failure, ReadyRow, ServiceRow, Version } from './rows.ts'

export const probationMsDefault = 15_000

interface Known {
  readonly ready: ReadonlyMap<string, Pick<ReadyRow, 'contracts'>>
  readonly nowMs: number
}

/** The copies of a version that are ready and not stopping. */
export function readyCopies(row: ServiceRow, version: Version, { ready }: Pick<Known, 'ready'>): Copy[] {
  return row.copies.filter((copy) => copy.version === version.number && !copy.isStopping && ready.has(copy.id))
}

/** Drops the version of a copy that has failed. Undefined if that version is neither on trial nor on probation. */
export function rolledBack(row: ServiceRow, version: number): ServiceRow | undefined {
  if (version === row.next?.number) return { ...row, next: undefined }
  if (version !== row.current.number || row.probation === undefined) return undefined
  return { ...row, current: row.probation.fallback, previous: undefined, probation: undefined, failuresInARow: 0 }
}

export function withFailure(row: ServiceRow, { host, version }: Copy, failure: Failure, atMs: number): ServiceRow {
  const { how, output, wasSteady } = failure
  return { ...row, failures: row.failures + 1, lastFailure: { how, output, wasSteady, host, version, atMs } }
}

/** Takes the next steps of an upgrade that the rows and the time allow. Returns the same row if there are none. */
export function advanced(row: ServiceRow, world: Known): ServiceRow {
  return withProbationTimed(withContracts(tried(withContracts(row, world), world), world), world)
}

/** The time until `advanced` has a step to take, if no row changes. */
export function nextStepInMs(row: ServiceRow, nowMs: number): number {
  const probationMs = row.probation?.sinceMs === undefined ? undefined : probationLeftMs(row, nowMs)
  return Math.min(probationMs ?? Infinity, trialLeftMs(row.next, nowMs))
}

/** Undefined if the current version is not on probation. */
export function probationLeftMs({ probation, placement }: ServiceRow, nowMs: number): number | undefined {
  const { probationMs = probationMsDefault } = placement
  return probation && Math.ceil(Math.max(0, probationMs - Math.max(0, nowMs - (probation.sinceMs ?? nowMs))))
}

/** The contracts outlast the copies, so that an upgrade of a service that is down is checked too. */
function withContracts(row: ServiceRow, world: Known): ServiceRow {
  let { current } = row
  for (const { id } of readyCopies(row, current, world)) {
    const contracts = world.ready.get(id)?.contracts ?? []
    if (contracts.length > (current.contracts?.length ?? 0)) current = { ...current, contracts }
  }
  return current === row.current ? row : { ...row, current }
}

function tried(row: ServiceRow, world: Known): ServiceRow {
  const { next } = row
  if (next === undefined) return row
  const copies = readyCopies(row, next, world)
  for (const copy of copies) {
    const breach = breachOf(row.current, next, world.ready.get(copy.id)?.contracts ?? [])
    if (breach === undefined) continue
    if (breach.isFinal || trialLeftMs(next, world.nowMs) <= 0) {
      const flags = breach.names.map((name) => `--allow-removal ${name}`).join(' ')
      const how = `${breach.how} (if that is intended, add ${flags}, or the option allowRemoval)`
      return withFailure({ ...row, next: undefined }, copy, { how, output: '', wasSteady: false }, world.nowMs)
    }
    return next.awaitedSinceMs === undefined ? { ...row, next: { ...next, awaitedSinceMs: world.nowMs } } : row
  }
  if (copies.length >= row.placement.copies) return promoted(row, next, world)
  return next.awaitedSinceMs === undefined ? row : { ...row, next: { ...next, awaitedSinceMs: undefined } }
}

/** A copy is ready with the first thing that it serves, and gets this long for the rest. */
function trialLeftMs(next: Version | undefined, nowMs: number): number {
  if (next?.awaitedSinceMs === undefined) return Infinity
  return next.launch.readyTimeoutMs - Math.abs(nowMs - next.awaitedSinceMs)
}

function breachOf(
  { contracts = [] }: Version,
  { upgrade }: Version,
  served: readonly Contract[],
): { readonly how: string; readonly names: readonly string[]; readonly isFinal: boolean } | undefined {
  if (upgrade === undefined) return undefined
  const isNeeded = (name: string): boolean => !upgrade.allowRemoval.includes(name)
  for (const { service, operations, hasPath } of contracts.filter((contract) => isNeeded(contract.service))) {
    const found = served.find((other) => (hasPath ? other.hasPath : other.service === service))
    if (found === undefined) return { how: `does not serve ${service}`, names: [service], isFinal: false }
    if (found.service !== service)
      return { how: `serves ${found.service} instead of ${service}`, names: [service], isFinal: true }
    const names = operations.filter((name) => isNeeded(name) && !found.operations.includes(name))
    if (names.length > 0) return { how: `serves ${service} without ${names.join(', ')}`, names, isFinal: true }
  }
  return undefined
}

function promoted(row: ServiceRow, next: Version, world: Known): ServiceRow {
  const { upgrade, awaitedSinceMs: _, ...current } = next
  const after = { ...row, current, next: undefined, failuresInARow: 0 }
  const isRestart = next.holder === row.current.holder
  if (isRestart) return after
  // A version that does not start is no better than one that fails now and then.
  const isBroken = row.failuresInARow > 0 && readyCopies(row, row.current, world).length === 0
  const fallback = row.probation?.fallback ?? (isBroken ? undefined : row.current)
  return { ...after, previous: row.current, probation: upgrade && fallback && { fallback } }
}

/** The probation begins again when no copy is left, so a version cannot pass it while the daemons are down. */
function withProbationTimed(row: ServiceRow, world: Known): ServiceRow {
  const { probation } = row
  if (probation === undefined) return row
  const isServing = readyCopies(row, row.current, world).length > 0
  if (isServing && probationLeftMs(row, world.nowMs) === 0) return { ...row, probation: undefined }
  // A time in the future comes from a keeper whose clock is ahead.
  const sinceMs = isServing ? Math.min(probation.sinceMs ?? Infinity, world.nowMs) : undefined
  return sinceMs === probation.sinceMs ? row : { ...row, probation: { ...probation, sinceMs } }
}
