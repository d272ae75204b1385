/** Which versions of each module are alive, and which unfinished runs have them or need them. */
import { memberOf } from '../../../base/identifiers.ts'
import { entriesBelow, entriesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { bundleOf, bundlePrefix } from '../code/bundle-rows.ts'
import { type KnownVersion, releasesPrefix, versionsIn } from '../code/release-order.ts'
import { hasTried, versionIn } from '../decide/routing.ts'
import { hasEnded, isUntouched, readableRunsOf, type RunRow } from '../state/rows.ts'
import type { LiveCandidate, KnownWorkers } from '../code/live-workers.ts'
import { pagesOfRuns } from './run-pages.ts'

/** A listing names this many of the runs that need a version. */
const keysNamedMax = 100
const runsPerReport = 100_000

export interface VersionInUse {
  readonly module: string
  readonly version: string
  readonly release?: string | undefined
  readonly appearedAtMs?: number | undefined
  /** The live members that have this version. `failing` lists the members on which it recently failed to load. */
  readonly members: string[]
  readonly failing: string[]
  /** Whether new runs go to this version. */
  isCurrent: boolean
  /** The version's code is stored, so its pinned runs need no live member with that version. */
  hasBundle: boolean
  /**
   * `runs` counts the unfinished runs that this version last worked on. `needed` counts the runs among them that cannot
   * continue without it, and `neededBy` has their first keys.
   */
  runs: number
  needed: number
  readonly neededBy: string[]
}

/** The works and modules of which a version has ever appeared. */
export async function releasedModules(engine: Engine): Promise<string[]> {
  return (await entriesBelow(engine, releasesPrefix)).map(({ key }) => key.slice(releasesPrefix.length))
}

/** Lists the versions by module, newest first. Versions without members, runs and a bundle are left out. */
export async function versionsInUse(
  engine: Engine,
  workers: KnownWorkers,
  onRunsRead: (count: number) => void,
): Promise<readonly VersionInUse[]> {
  const order = new Map<string, readonly KnownVersion[]>()
  for await (const entry of entriesOf(engine, releasesPrefix))
    order.set(entry.key.slice(releasesPrefix.length), versionsIn(entry))
  const knownOf = (module: string, version: string): KnownVersion | undefined =>
    order.get(module)?.find((each) => each.version === version)
  const found = new Map<string, VersionInUse>()
  const useOf = (module: string, version: string): VersionInUse => {
    const { release, appearedAtMs } = knownOf(module, version) ?? {}
    return found.getOrInsertComputed(`${version} ${module}`, () => ({
      module,
      version,
      release,
      appearedAtMs,
      members: [],
      failing: [],
      isCurrent: false,
      hasBundle: false,
      runs: 0,
      needed: 0,
      neededBy: [],
    }))
  }
  const ofFormerNames = new Set<VersionInUse>()
  await workers.start()
  for (const worker of workers.all())
    for (const [module, { version, isFailing, movedTo }] of worker.code) {
      const use = useOf(module, version)
      if (movedTo !== undefined) ofFormerNames.add(use)
      use.members.push(memberOf(worker.address))
      if (isFailing === true) use.failing.push(memberOf(worker.address))
      use.isCurrent ||= workers.of(module).includes(worker)
    }
  for (const bundle of (await entriesBelow(engine, bundlePrefix)).map(bundleOf))
    if (bundle?.state === 'stored') useOf(bundle.module, bundle.version).hasBundle = true
  let count = 0
  for await (const entries of pagesOfRuns(engine, { isUnfinished: true })) {
    for (const { key, row } of readableRunsOf(entries)) {
      const version = row.pin?.version ?? (isUntouched(row) ? undefined : row.versions.at(-1))
      if (version === undefined || hasEnded(row.state)) continue
      const use = useOf(row.module, version)
      use.runs++
      if (row.pin === undefined && !needs(row, version, workers.candidatesOf(row.module, row.job?.queue))) continue
      if (use.needed < keysNamedMax) use.neededBy.push(key)
      use.needed++
    }
    if ((count % runsPerReport) + entries.length >= runsPerReport) onRunsRead(count + entries.length)
    count += entries.length
  }
  const rankOf = ({ module, version }: VersionInUse): number => knownOf(module, version)?.rank ?? 0
  const listed = [...found.values()].filter((use) => use.runs > 0 || !ofFormerNames.has(use))
  return listed.toSorted((left, right) => {
    if (left.module === right.module) return rankOf(right) - rankOf(left)
    return left.module < right.module ? -1 : 1
  })
}

/** Whether the run has tried other code, and fits none of the other versions that are alive. */
function needs({ module, misfits = [], state }: RunRow, own: string, candidates: readonly LiveCandidate[]): boolean {
  const others = candidates.filter(({ version }) => version !== own)
  if ('isMisfit' in state) return !misfits.some((each) => versionIn(each) === own)
  return others.length > 0 && others.every((each) => hasTried(module, misfits, each))
}
