/**
 * The run store on ordered keys, for etcd and the simulator. A run is a few rows and their indexes (`run-key-layout.ts`), and its
 * version is the revision of its own row. The engine sends all its transactions through `writes`.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { Signal } from '../../base/signal.ts'
import type { Condition } from '../../platform/write-condition.ts'
import { factsAt } from '../claims/lines.ts'
import type {
  ClaimableCount,
  Claimed,
  CountedFact,
  Offer,
  PartName,
  PartRange,
  QueueChange,
  QueueSettings,
  RunCount,
  RunEntry,
  RunPage,
  RunPart,
  RunSelector,
  RunStore,
  RunWrite,
  Subject,
} from '../../platform/run-store.ts'
import { Claims } from './engine-claims.ts'
import { countClaimable } from './keyed-claimable.ts'
import { Endings } from './keyed-endings.ts'
import { type Keys, latestRevision } from './keys.ts'
import { prefixes } from './run-key-layout.ts'
import { readAllParts, readParts } from './keyed-parts.ts'
import { changeQueue, readQueue } from './keyed-queues.ts'
import { entryOf, runRowOf } from './keyed-rows.ts'
import { RunWaits } from './keyed-run-waits.ts'
import { countRuns, type FoundRun, foundRuns, matches, runsByTime } from './keyed-run-search.ts'
import { Writes } from './keyed-writes.ts'

const rowsOfRun = [prefixes.run, prefixes.details, prefixes.input]
const runsPerRead = 64
const removalsPerCommit = 16
const queuesAtOnce = 64
/** A wait that has failed resolves after this long, so that its caller's loop does not spin. */
const failedWaitMs = 250

export class KeyedRunStore implements RunStore {
  readonly writes: Writes
  readonly #keys: Keys
  readonly #claims: Claims
  readonly #endings: Endings
  readonly #waits: RunWaits
  /** The functions that end the pauses after failed waits. */
  readonly #pauses = new Set<() => void>()
  #isClosed = false

  constructor(keys: Keys) {
    this.#keys = keys
    this.writes = new Writes(keys)
    this.#claims = new Claims(keys, this.writes)
    this.#endings = new Endings(keys, this.writes)
    this.#waits = new RunWaits(keys)
  }

  async claim(offer: Offer): Promise<Claimed> {
    this.#keys.checkOpen()
    return this.#claims.claim(offer)
  }

  async read(keys: readonly string[]): Promise<readonly RunEntry[]> {
    const runs: RunEntry[] = []
    for (const some of chunksOf(keys, runsPerRead)) {
      const rows = await this.#keys.read(some.flatMap((key) => rowsOfRun.map((prefix) => prefix + key)))
      for (const [own, details, input] of chunksOf(rows, rowsOfRun.length)) {
        if (own === undefined) continue
        const run = entryOf(own.key.slice(prefixes.run.length), own.revision, runRowOf(own.value), details, input)
        this.writes.remember(run.key, run.version, run.facts)
        runs.push({ ...run, facts: factsAt(run.facts, this.#keys.clock.wallMs()) })
      }
    }
    return runs
  }

  parts(key: string, range: PartRange): Promise<readonly RunPart[]> {
    return readParts(this.#keys, key, range)
  }

  allParts(after: PartName | undefined, partsMax: number): Promise<readonly (RunPart & PartName)[]> {
    return readAllParts(this.#keys, after, partsMax)
  }

  async find(filter: RunSelector, page: RunPage): Promise<readonly RunEntry[]> {
    const { by, runsMax } = page
    const runs: RunEntry[] = []
    for await (const found of foundRuns(this.#keys, filter, page)) {
      const unread = [...found]
      while (unread.length > 0 && runs.length < runsMax) {
        const wanted = new Map(unread.splice(0, runsMax - runs.length).map(({ key, facts }) => [key, facts]))
        // A run may have changed since it was found.
        for (const run of await this.read([...wanted.keys()])) {
          const isInPlace = by === 'key' || run.facts[by] === wanted.get(run.key)?.[by]
          if (isInPlace && matches(filter, run, this.#keys.clock.wallMs())) runs.push(run)
        }
      }
      if (runs.length >= runsMax) break
    }
    return runs
  }

  count(filter: RunSelector, by: readonly CountedFact[], runsMax = Infinity): Promise<readonly RunCount[]> {
    return countRuns(this.#keys, filter, by, runsMax)
  }

  countClaimable(nowMs: number, runsMax: number): Promise<readonly ClaimableCount[]> {
    return countClaimable(this.#keys, nowMs, runsMax)
  }

  async removeExpired(untilMs: number, runsMax: number): Promise<number> {
    let removed = 0
    for await (const runs of runsByTime(this.#keys, 'expiresMs', '', untilMs, runsMax)) {
      const expired = runs.filter(({ facts }) => facts.flag === undefined).slice(0, runsMax - removed)
      for (const some of chunksOf(expired, removalsPerCommit)) removed += await this.#remove(some)
      if (removed >= runsMax) break
    }
    return removed
  }

  latestVersion(): Promise<number> {
    return latestRevision(this.#keys)
  }

  async queues(ids: readonly string[]): Promise<readonly QueueSettings[]> {
    const settings: QueueSettings[] = []
    for (const some of chunksOf(ids, queuesAtOnce))
      settings.push(...(await Promise.all(some.map((id) => readQueue(this.#keys, id)))))
    return settings
  }

  async changeQueue(id: string, change: QueueChange, conditions: readonly Condition[] = []): Promise<boolean> {
    this.#keys.checkOpen()
    return await changeQueue(this.#keys, this.writes, id, change, conditions)
  }

  async endings(queue: string, cursor?: number): ReturnType<RunStore['endings']> {
    this.#keys.checkOpen()
    return this.#endings.read(queue, cursor)
  }

  async until(subject: Subject, signal: Signal): Promise<void> {
    if (this.#isClosed || signal.aborted) return
    try {
      await this.#waitFor(subject, signal)
    } catch (error) {
      if (!isCardumenError(error)) throw error
      await this.#pause(signal)
    }
  }

  /** Call it when the engine ends its watches. */
  close(): void {
    this.#isClosed = true
    this.#claims.waits.endAll()
    for (const end of this.#pauses) end()
  }

  #waitFor(subject: Subject, signal: Signal): Promise<void> {
    switch (subject.kind) {
      case 'work':
        return this.#claims.waits.until(subject.offer, signal)
      case 'end':
        return this.#waits.untilEnd(subject.key, subject.version, signal)
      case 'change':
        return subject.part === undefined
          ? this.#waits.untilRunChanged(subject.key, subject.version, signal)
          : this.#waits.untilPartChanged(subject.key, subject.part, subject.version, signal)
      case 'deadline':
        return this.#waits.untilDeadline(subject.beforeMs, signal)
      case 'ending':
        return this.#endings.until(subject.queue, subject.cursor, signal)
    }
  }

  async #pause(signal: Signal): Promise<void> {
    if (this.#isClosed || signal.aborted) return
    const { promise, resolve } = Promise.withResolvers<void>()
    const cancel = this.#keys.clock.after(failedWaitMs, resolve, { background: true })
    this.#pauses.add(resolve)
    signal.addEventListener('abort', resolve)
    await promise
    signal.removeEventListener('abort', resolve)
    this.#pauses.delete(resolve)
    cancel()
  }

  /** A run that has changed meanwhile stays. */
  async #remove(runs: readonly FoundRun[]): Promise<number> {
    for (const { key, version, facts } of runs) this.writes.remember(key, version, facts)
    const removals = runs.map(({ key, version }): RunWrite => ({ key, ifVersion: version, removes: true }))
    if ((await this.writes.transact({ then: [], runs: removals })).succeeded) return runs.length
    const results = await Promise.all(removals.map((removal) => this.writes.transact({ then: [], runs: [removal] })))
    return results.filter(({ succeeded }) => succeeded).length
  }
}
