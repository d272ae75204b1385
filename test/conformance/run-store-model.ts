/**
 * The run store as its interface describes it: maps and full scans, with no code of any store.
 *
 * The model is told each version, since the contract only says that versions grow. The store's clock stands still.
 */
import assert from 'node:assert/strict'
import type {
  CountedFact,
  Offer,
  QueueChange,
  QueueSettings,
  RunCount,
  RunEntry,
  RunPage,
  RunPart,
  RunSelector,
  RunWrite,
} from '../../src/platform/run-store.ts'
import { chooseRuns, type ModelQueue, type ModelState, queueOf, sortedBy } from './run-store-model-claim.ts'

export class RunStoreModel {
  readonly state: ModelState = { runs: new Map(), queues: new Map(), turns: new Map(), turnsGiven: 0 }
  readonly #clockMs: number
  readonly #parts = new Map<string, Map<string, RunPart>>()
  /** Outlives the removal of a run. */
  readonly #versions = new Map<string, number>()

  constructor(clockMs: number) {
    this.#clockMs = clockMs
  }

  accepts({ key, ifVersion, ifOwner, ifParts = [], put, parts = [] }: RunWrite): boolean {
    const run = this.state.runs.get(key)
    if (ifVersion !== undefined && ifVersion !== (run?.version ?? 0)) return false
    if (ifOwner !== undefined && (run?.facts.state !== 'running' || run.facts.owner !== ifOwner)) return false
    if (ifParts.some(({ name, version }) => version !== this.partVersion(key, name))) return false
    return run !== undefined || put !== undefined || parts.every(({ value }) => value === undefined)
  }

  write({ key, put, parts = [], removes }: RunWrite, version: number): void {
    if (removes) return this.#remove(key)
    if (put !== undefined) {
      const input = put.input ?? this.state.runs.get(key)?.input
      assert(input !== undefined)
      this.#put({ key, version, facts: put.facts, details: put.details, input })
    }
    const stored = this.#parts.getOrInsertComputed(key, () => new Map<string, RunPart>())
    for (const { name, value } of parts) {
      assert(value === undefined || version > this.partVersion(key, name), `the version of ${name} has not grown`)
      if (value === undefined) stored.delete(name)
      else stored.set(name, { name, value, version })
    }
  }

  /** The keys that a claim would take. */
  preview(offer: Offer): string[] {
    return chooseRuns(structuredClone(this.state), offer).map(({ key }) => key)
  }

  claim(offer: Offer, versions: readonly number[]): RunEntry[] {
    const runs = chooseRuns(this.state, offer).map((run, index) => ({ ...run, version: versions[index] ?? 0 }))
    for (const run of runs) this.#put(run)
    return runs
  }

  read(keys: readonly string[]): RunEntry[] {
    return keys.flatMap((key) => this.state.runs.get(key) ?? []).map((run) => this.#shown(run))
  }

  parts(key: string): RunPart[] {
    return sortedBy(this.#parts.get(key)?.values() ?? [], ({ name }) => [name])
  }

  partVersion(key: string, name: string): number {
    return this.#parts.get(key)?.get(name)?.version ?? 0
  }

  /** All pages at once. */
  find(filter: RunSelector, { by, isReversed }: Pick<RunPage, 'by' | 'isReversed'>): RunEntry[] {
    const timeOf = (run: RunEntry): number | undefined => (by === 'key' ? 0 : run.facts[by])
    const all = this.read([...this.state.runs.keys()])
    const found = all.filter((run) => matches(run, filter) && timeOf(run) !== undefined)
    const sorted = sortedBy(found, (run) => [timeOf(run) ?? 0, run.key])
    return isReversed ? sorted.reverse() : sorted
  }

  count(filter: RunSelector, by: readonly CountedFact[]): RunCount[] {
    const all = this.find(filter, { by: 'key' }).map(({ facts }) => facts)
    const combinations = Map.groupBy(all, (facts) => JSON.stringify(by.map((name) => facts[name])))
    return [...combinations.values()].map((runs) => {
      const times = runs.flatMap(({ dueMs }) => dueMs ?? [])
      return {
        ...Object.fromEntries(by.map((name) => [name, runs[0]?.[name]])),
        count: runs.length,
        firstDueMs: times.length === 0 ? undefined : Math.min(...times),
      }
    })
  }

  removeExpired(untilMs: number): number {
    const expired = [...this.state.runs.values()].filter(
      ({ facts }) => facts.flag === undefined && (facts.expiresMs ?? Infinity) <= untilMs,
    )
    for (const { key } of expired) this.#remove(key)
    return expired.length
  }

  settings(id: string): QueueSettings {
    const { limits, groupLimits, pausedUntilMs } = queueOf(this.state, id)
    return {
      limits,
      groupLimits: sortedBy(groupLimits, ([group]) => [group]).map(([group, own]) => ({ group, ...own })),
      pausedUntilMs: pausedUntilMs > this.#clockMs ? pausedUntilMs : undefined,
    }
  }

  changeQueue(id: string, change: QueueChange): void {
    const queue: ModelQueue = queueOf(this.state, id)
    switch (change.kind) {
      case 'limit':
        queue.limits = change.limits
        return
      case 'limit-group':
        if (Object.keys(change.limits).length === 0) queue.groupLimits.delete(change.group)
        else queue.groupLimits.set(change.group, change.limits)
        return
      case 'pause':
        queue.pausedUntilMs = Math.max(queue.pausedUntilMs, change.untilMs)
        return
      case 'resume':
        queue.pausedUntilMs = 0
        return
      case 'hold':
        queue.heldUntilMs = change.untilMs
        return
      case 'restore-starts': {
        const starts = change.starts.reduce((sum, [, count]) => sum + count, 0)
        queue.starts.set(change.group, starts)
        return
      }
      case 'forget-runs':
        for (const group of change.groups) queue.starts.delete(group)
        return
      case 'forget':
        this.state.queues.delete(id)
    }
  }

  #put(run: RunEntry): void {
    assert(run.version > (this.#versions.get(run.key) ?? 0), `the version of ${run.key} has not grown`)
    this.#versions.set(run.key, run.version)
    this.state.runs.set(run.key, run)
  }

  #remove(key: string): void {
    this.state.runs.delete(key)
    this.#parts.delete(key)
  }

  #shown(run: RunEntry): RunEntry {
    const isDue = run.facts.state === 'waiting' && (run.facts.dueMs ?? Infinity) <= this.#clockMs
    return isDue ? { ...run, facts: { ...run.facts, state: 'ready' } } : run
  }
}

function matches({ key, facts }: RunEntry, filter: RunSelector): boolean {
  const { states, tag, prefix = '', sinceMs = -Infinity, untilMs = Infinity } = filter
  const exact = ['module', 'functionName', 'queue', 'group', 'owner', 'pin', 'flag'] as const
  return (
    exact.every((name) => filter[name] === undefined || filter[name] === facts[name]) &&
    (states === undefined || states.includes(facts.state)) &&
    (tag === undefined || facts.tags?.includes(tag) === true) &&
    key.startsWith(prefix) &&
    facts.atMs >= sinceMs &&
    facts.atMs < untilMs
  )
}
