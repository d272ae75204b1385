/**
 * Chooses which version of the code executes a run when workers with several versions are alive, as during a
 * deployment. These functions only choose; `../code/live-workers.ts` knows which workers are alive.
 *
 * A run goes to the newest version. A version may turn out to be incompatible with it, for example because the function
 * no longer asks for the recorded steps. The run then lists that version in its `misfits`, and goes to the newest one
 * that it has not tried. It goes to a version older than the last that executed it only if all live versions are older.
 */
import type { Address } from '../../../base/identifiers.ts'
import type { RunDeclaration } from '../../model/run-defaults.ts'
import { workNameOf } from '../../../platform/work-modules.ts'

/** The version of one module that a member has. It is stored: fields may be added, never renamed. */
export interface LiveCode {
  readonly version: string
  /** The rank is greater for newer versions, and 0 if the version's place is unknown (`../code/release-order.ts`). */
  readonly rank: number
  readonly release?: string | undefined
  /** The id of a work's declaration (`../code/declarations.ts`). Unset for a module. */
  readonly declaration?: string | undefined
  /** The defaults of that declaration, each with the functions that have them. Unset in older rows, and if they are large. */
  readonly defaults?: readonly (readonly [defaults: RunDeclaration, functions: readonly string[]])[] | undefined
  /** Where a program imported the module from. Members on that host that offer threads load it from there. */
  readonly imported?: { readonly url: string; readonly host: string | undefined; readonly digest: string } | undefined
  /**
   * The member leaves the runs to members that offer their threads, such as daemons, unless no other has this version.
   */
  readonly isStandby?: boolean | undefined
  /** Set if this entry is for a former name of a renamed module: its new name (`../code/module-moves.ts`). */
  readonly movedTo?: string | undefined
  /** The module recently failed to load on the member. */
  readonly isFailing?: boolean | undefined
}

interface RoutedWorker {
  readonly address: Address
  readonly isBlocked?: boolean
}

export interface Candidate<Worker extends RoutedWorker = RoutedWorker> extends LiveCode {
  readonly worker: Worker
}

/** The candidates with the newest version that loads. A blocked worker counts only if all are blocked. */
export function newestOf<Each extends Candidate>(candidates: readonly Each[]): readonly Each[] {
  const loading = preferring(candidates, ({ isFailing }) => isFailing !== true)
  const able = preferring(loading, ({ worker }) => worker.isBlocked !== true)
  const rank = Math.max(...able.map((each) => each.rank))
  return preferring(
    able.filter((each) => each.rank === rank),
    ({ isStandby }) => isStandby !== true,
  )
}

export interface Route<Each> {
  readonly eligible: readonly Each[]
  /** If false, the run has tried all code that may execute it. Eligible workers can only end it or set it aside. */
  readonly mayFit: boolean
}

/** @param seenRank - the rank of the version that has last added to the run's journal. */
export function routeAmong<Each extends Candidate>(
  candidates: readonly Each[],
  { module, misfits = [] }: { readonly module: string; readonly misfits?: readonly string[] | undefined },
  seenRank: number,
): Route<Each> {
  const allowed = preferring(candidates, ({ rank }) => rank >= seenRank)
  const untried = allowed.filter((each) => !hasTried(module, misfits, each))
  return { eligible: newestOf(untried.length > 0 ? untried : allowed), mayFit: untried.length > 0 }
}

/**
 * The item of `misfits` for this code. The version of a work does not cover the helper code that its functions call.
 * Two members with one version may therefore differ, so the item includes the member.
 */
export function incompatibilityOf(module: string, version: string, member: Address): string {
  return workNameOf(module) === undefined ? version : `${version} ${member}`
}

export function versionIn(incompatibility: string): string {
  return incompatibility.split(' ', 1)[0] as string
}

/** Members that state the same release have the same code, so one of them stands for all. */
export function hasTried(module: string, tried: readonly string[], { version, release, worker }: Candidate): boolean {
  if (release !== undefined) return tried.some((each) => versionIn(each) === version)
  return tried.includes(incompatibilityOf(module, version, worker.address))
}

/**
 * The items of `misfits` for the candidates that have the same version as code which the run has tried, but state no
 * release. Their helper code may or may not be the same.
 */
export function lookalikesAmong(candidates: readonly Candidate[], module: string, tried: readonly string[]): string[] {
  if (workNameOf(module) === undefined) return []
  return candidates
    .filter(({ version, release }) => release === undefined && tried.some((each) => versionIn(each) === version))
    .map(({ version, worker }) => incompatibilityOf(module, version, worker.address))
}

export function preferring<Each>(all: readonly Each[], isPreferred: (each: Each) => boolean): readonly Each[] {
  return all.some(isPreferred) ? all.filter(isPreferred) : all
}
