/** Decides which runs `work runs --purge` deletes. Its dry run, its question and the deletion itself all ask here. */
import type { Engine } from '../../platform/engine.ts'
import { workName } from '../../compute/detached/interface.ts'
import { describeRun, listRuns, movedPrefixOf } from '../../work/runs/read/inspect.ts'
import type { RunFilter, RunSummary } from '../../work/run-types.ts'
import { programNameOf } from '../compute/program-owners.ts'
import { Deletion, type DeletionRules, inheritsTag, readableRunsAt } from '../../work/runs/client.ts'

interface Wanted {
  readonly filter: RunFilter
  readonly key: string | undefined
  /** The runs of `key`. */
  readonly named: readonly RunSummary[] | undefined
  readonly olderThan?: number
  readonly keepChildren?: boolean
  /** Set if undos are waived. */
  readonly waivedBy: DeletionRules['waivedBy']
}

export class PurgeChoice {
  readonly sparedFailures = new Set<string>()
  readonly #engine: Engine
  readonly #wanted: Wanted
  readonly #untilMs: number
  #listed: ReadonlySet<string> | undefined

  constructor(engine: Engine, wanted: Wanted) {
    const { olderThan } = wanted
    this.#engine = engine
    this.#wanted = wanted
    this.#untilMs = olderThan === undefined ? Infinity : (engine.time?.nowMs() ?? Date.now()) - olderThan
  }

  /** The names of the chosen detached programs. */
  async programNames(): Promise<string[]> {
    const { named, filter } = this.#wanted
    const names: string[] = []
    // The tag spares a second pass over all runs of an application.
    for await (const run of named ?? listRuns(this.#engine, { ...filter, tag: filter.tag ?? workName })) {
      const name = programNameOf(run)
      if (name !== undefined && run.endedAtMs !== undefined && this.#isChosen(run)) names.push(name)
    }
    return names
  }

  /** Without the children that go with them. */
  async *deletableRuns(): AsyncGenerator<RunSummary> {
    const { named, filter, waivedBy } = this.#wanted
    for await (const run of named ?? listRuns(this.#engine, filter)) {
      if (run.endedAtMs === undefined || !this.#isChosen(run)) continue
      if (run.parent !== undefined && (await this.#isSparedChild(run.key))) continue
      if (run.owedUndos === undefined || waivedBy !== undefined) yield run
    }
  }

  /** Runs that end while the user reads the question must stay. */
  limitTo(listed: ReadonlySet<string>): void {
    this.#listed = listed
  }

  deletion(callbacks: Omit<DeletionRules, 'mayDelete' | 'waivedBy'>): Deletion {
    const { keepChildren, waivedBy, filter } = this.#wanted
    const mayDelete: DeletionRules['mayDelete'] = ({ key, row }, isChild) =>
      !(keepChildren === true && (isChild || inheritsTag(row, filter.tag))) &&
      this.#isChosen({ key, state: row.state.kind, endedAtMs: 'atMs' in row.state ? row.state.atMs : 0 }) &&
      (isChild || this.#listed?.has(key) !== false)
    return new Deletion(this.#engine, { ...callbacks, mayDelete, waivedBy })
  }

  execute(deletion: Deletion): Promise<void> {
    const { key, filter } = this.#wanted
    return key === undefined ? deletion.deleteMatching(filter) : deletion.deleteKey(key)
  }

  async #isSparedChild(key: string): Promise<boolean> {
    const { keepChildren, filter } = this.#wanted
    if (keepChildren !== true || filter.tag === undefined) return false
    return (await readableRunsAt(this.#engine, [key])).some(({ row }) => inheritsTag(row, filter.tag))
  }

  /** Failed runs can still be retried, so they stay unless the key or the state names them, or undos are waived. */
  #isChosen(run: Pick<RunSummary, 'key' | 'state' | 'endedAtMs'>): boolean {
    const { key, filter, waivedBy } = this.#wanted
    if ((run.endedAtMs ?? 0) > this.#untilMs) return false
    const isSpared = run.state === 'failed' && key === undefined && filter.state !== 'failed' && waivedBy === undefined
    if (isSpared) this.sparedFailures.add(run.key)
    return !isSpared
  }
}

/** Throws if the run is damaged, or if the key names nothing. */
export async function knownRunsOfKey(engine: Engine, key: string): Promise<RunSummary[]> {
  const runs = await runsOfKey(engine, key)
  if (!runs.some(({ movedFrom, continuesAs }) => movedFrom === key || continuesAs !== undefined))
    await describeRun(engine, key, { stepsLimit: 0 })
  return runs
}

/** The run with this key, and those that have moved aside from it. */
async function runsOfKey(engine: Engine, key: string): Promise<RunSummary[]> {
  const runs: RunSummary[] = []
  for await (const first of listRuns(engine, { prefix: key })) {
    if (first.key === key) runs.push(first)
    break
  }
  const laterKey = runs[0]?.continuesAs
  if (laterKey !== undefined) runs.push(...(await runsOfKey(engine, laterKey)).filter((run) => run.key === laterKey))
  for await (const run of listRuns(engine, { prefix: movedPrefixOf(key) })) if (run.movedFrom === key) runs.push(run)
  return runs
}
