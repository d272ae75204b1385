/** Tells what state a service is in, and why. It asks the keeper's own decisions, so it also works without a keeper. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { withoutSequences } from '../../base/colours.ts'
import { memberOf } from '../../base/identifiers.ts'
import { decide, hasGivenUp, type Obstacle, pauseMsOf, servingCopies, type World } from './keeper-decisions.ts'
import type { CopyDescription, ServiceDescription, ServiceState } from './interface.ts'
import type { Copy, ServiceRow } from './rows.ts'
import { probationLeftMs } from './upgrades.ts'

const errorCharactersMax = 200

export const noDaemonText = 'no daemon is running; start some with "cardumen up"'
export const pausedText = 'all work is paused'

/** @param daemons - how many are members. A moment after the first declaration, they have no rows yet. */
export function describeService(row: ServiceRow, world: World, daemons: number): ServiceDescription {
  const copiesReady = servingCopies(row, world).length
  const { obstacle } = decide(row, world)
  const [state, reason] = stateOf(row, obstacle, world, daemons)
  const leftMs = probationLeftMs(row, world.nowMs)
  return {
    path: row.path,
    state,
    ...(reason !== undefined && { reason }),
    module: row.current.module,
    version: row.current.number,
    ...(row.next !== undefined && { nextVersion: row.next.number }),
    ...(row.previous !== undefined && { previousVersion: row.previous.number }),
    ...(leftMs !== undefined && { probationLeftMs: leftMs }),
    ...(obstacle?.kind === 'backoff' && { restartInMs: Math.ceil(obstacle.leftMs) }),
    digest: row.current.bundle.digest,
    after: row.after.map(({ path }) => path),
    ...(row.placement.hosts.length > 0 && { hosts: row.placement.hosts }),
    copiesWanted: row.placement.copies,
    copiesReady,
    copies: row.copies.filter(({ daemon }) => world.daemons.has(daemon)).map((copy) => describeCopy(copy, world)),
    failures: row.failures,
  }
}

/** Undefined if nothing has failed since the current version was declared. */
export function failureText({ lastFailure, current }: ServiceRow): string | undefined {
  if (lastFailure === undefined || lastFailure.version < current.number) return undefined
  const { how, host, version, output } = lastFailure
  const error = withoutSequences(output)
    .match(/^\w*Error\b.*$/gm)
    ?.at(-1)
    ?.slice(0, errorCharactersMax)
  const what = `on ${host} ${how}${error === undefined ? '' : `: ${error}`}`
  return version === current.number ? `a copy ${what}` : `version ${version} was rolled back: its copy ${what}`
}

/** The paths of the services on a circle of dependencies through this one, if there is one. */
export function circleOf(row: Pick<ServiceRow, 'id' | 'path' | 'after'>, all: World['services']): string[] | undefined {
  const rowOf = (id: string): typeof row | undefined => (id === row.id ? row : all.get(id))
  const circle = circleThrough(row.id, (id) => rowOf(id)?.after.map((each) => each.id) ?? [])
  return circle?.map((id) => rowOf(id)?.path ?? id)
}

function stateOf(
  row: ServiceRow,
  obstacle: Obstacle | undefined,
  world: World,
  daemons: number,
): [ServiceState, string | undefined] {
  const failure = failureText(row)
  if (row.next === undefined && hasGivenUp(row))
    return ['failed', `stopped at failure ${row.failuresInARow} in a row: ${failure}`]
  if (daemons === 0) return ['waiting', noDaemonText]
  const lack = obstacle && lackOf(obstacle, row, world, daemons)
  if (lack !== undefined) return ['waiting', lack]
  if (row.next !== undefined) return ['upgrading', `version ${row.next.number} is starting`]
  if (servingCopies(row, world).length >= row.placement.copies) return ['running', failure]
  if (pauseMsOf(row) === 0) return ['starting', failure]
  const pause = `the pause after failure ${row.failuresInARow} in a row is ${pauseMsOf(row) / 1_000} s`
  return ['starting', failure === undefined ? pause : `${pause}: ${failure}`]
}

function lackOf(obstacle: Obstacle, row: ServiceRow, world: World, daemons: number): string | undefined {
  if (obstacle.kind === 'paused') return pausedText
  if (obstacle.kind === 'dependency') {
    const circle = circleOf(row, world.services)
    if (circle !== undefined) return `its dependencies form a circle: ${circle.join(' after ')}`
    return `${obstacle.path} is not ${world.services.has(obstacle.id) ? 'ready' : 'declared'}`
  }
  if (obstacle.kind !== 'no-daemon' || world.daemons.size < daemons) return undefined
  const { hosts } = row.placement
  return `no daemon can take a copy: ${hosts.length > 0 ? `${hosts.join(', ')} must be up and not` : 'all are leaving or'} drained`
}

function describeCopy({ id, host, daemon, version, isStopping }: Copy, world: World): CopyDescription {
  const report = world.reports.get(id)
  const state = isStopping ? 'stopping' : world.ready.has(id) ? 'ready' : 'starting'
  const process = report?.kind === 'started' && { pid: report.pid }
  return { number: copyNumberOf(id), host, daemon: memberOf(daemon), version, state, ...process }
}

export function copyNumberOf(id: Copy['id']): number {
  return Number(id.slice(id.lastIndexOf('.') + 1))
}

/** The names on a way from `start` back to itself, with `start` at both ends; undefined if there is none. */
export function circleThrough(start: string, after: (name: string) => readonly string[]): string[] | undefined {
  const ways = new Map([[start, [start]]])
  for (const [name, way] of ways)
    for (const next of after(name)) {
      if (next === start) return [...way, start]
      if (!ways.has(next)) ways.set(next, [...way, next])
    }
  return undefined
}

export function dependencyCircle(paths: readonly string[]): CardumenError {
  return new CardumenError('option-invalid', `The dependencies form a circle: ${paths.join(' after ')}.`)
}
