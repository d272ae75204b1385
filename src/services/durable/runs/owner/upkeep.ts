/**
 * Makes runs ready when their time has come or their owner's lease has ended, and removes what has expired.
 *
 * Every worker follows the timers of its modules, and the oldest worker does the rest (`../code/duties.ts`). All writes are
 * conditional, so they need no fence: two members with one duty cost some failed writes.
 */
import { coalesced } from '../../../../base/coalesced.ts'
import { type Address, memberOf } from '../../../../base/identifiers.ts'
import { type Signal, type SignalSource, signalSource } from '../../../../base/signal.ts'
import { partsUnder } from '../../../../kernel/engine-rows.ts'
import type { Member } from '../../../../kernel/member.ts'
import { DueIndex } from '../../../../store/due-index.ts'
import { pause, retryInBackground } from '../../../../store/retry.ts'
import { dutySetter, lagMsOf, oldestAmong } from '../code/duties.ts'
import { resumeIncompatibleRuns } from '../code/incompatible-runs.ts'
import { type KnownWorker, workerKeyOf } from '../code/workers.ts'
import { outOfQueue, updateOf } from '../state/changes.ts'
import { enforceDeadline } from '../state/deadlines.ts'
import { afterMemberLoss } from '../state/decisions.ts'
import { repairIndexRows, restoreSetAside } from '../state/index-repair.ts'
import { removeExpiredRuns } from '../state/retention.ts'
import {
  cancelItem,
  deadlinePrefix,
  hasRecords,
  inboxPrefixOf,
  livePrefix,
  livePrefixOf,
  readableRunsAt,
  type RunRow,
  scoped,
  type StoredRun,
  timerPrefix,
} from '../state/rows.ts'
import { keepStateIndex } from '../state/state-index.ts'
import { enter } from '../state/transitions.ts'
import type { RunContext } from './run-record.ts'

const orphansAtOnce = 512

export class RunUpkeep {
  readonly #context: RunContext
  readonly #setModules = dutySetter((module, signal) => this.#followTimers(module, signal))
  /** By module, how long this member waits for another worker to wake a due run. */
  #lagsMs = new Map<string, number>()
  /** Set while this member is the oldest worker. */
  #asOldest: { readonly stopper: SignalSource; onCodeChanged(): void } | undefined

  constructor(context: RunContext) {
    this.#context = context
  }

  /** Call this at startup too: a lease may have ended while no member was alive. */
  onWorkersChanged(): void {
    const { member, workers } = this.#context
    const all = workers.all()
    const own = workers.known(member.address)
    const modules = own === undefined ? [] : [...own.modules, ...own.bundles.keys()]
    const hostsOf = (module: string): KnownWorker[] =>
      all.filter((each) => each.modules.has(module) || each.bundles.has(module))
    this.#lagsMs = new Map(modules.map((module) => [module, lagMsOf(member, `runs ${module}`, hostsOf(module))]))
    this.#setModules(modules)
    if (oldestAmong(all) !== member.address) return this.#resign()
    if (this.#asOldest === undefined) this.#becomeOldest()
    this.#asOldest?.onCodeChanged()
    void this.#searchOrphans()
  }

  close(): void {
    this.#resign()
    this.#setModules([])
  }

  #becomeOldest(): void {
    const { member, workers } = this.#context
    const stopper = signalSource()
    const { signal } = stopper
    const onCodeChanged = resumeIncompatibleRuns(member, workers, signal)
    void removeExpiredRuns(member, signal, async () => {
      if ((await restoreSetAside(member.engine)) && !signal.aborted) this.onWorkersChanged()
      await this.#context.offer.bundles.collect()
    })
    keepStateIndex(member, signal)
    new DueIndex(member, {
      task: 'enforce deadlines',
      prefix: deadlinePrefix,
      signal,
      offer: (keys) => this.#enforceDeadlines(keys),
      onRefused: this.#repair,
    }).start()
    this.#asOldest = { stopper, onCodeChanged }
  }

  #resign(): void {
    this.#asOldest?.stopper.abort()
    this.#asOldest = undefined
  }

  #followTimers(module: string, signal: Signal): void {
    const { member } = this.#context
    new DueIndex(member, {
      task: 'wake sleeping runs',
      prefix: scoped(timerPrefix, module),
      signal,
      lagMs: () => this.#lagsMs.get(module) ?? 0,
      offer: (keys) => wakeRuns(member, keys),
      onRefused: this.#repair,
    }).start()
  }

  readonly #repair = (keys: readonly string[], indexKeys: readonly string[]): Promise<number> =>
    repairIndexRows(this.#context.engine, keys, indexKeys)

  async #enforceDeadlines(keys: readonly string[]): Promise<number> {
    const { engine, clock } = this.#context.member
    const runs = await readableRunsAt(engine, keys)
    return await countTrue(runs.map((run) => enforceDeadline(this.#context, run, clock.wallMs())))
  }

  readonly #searchOrphans = coalesced(
    async () => {
      const { clock } = this.#context.member
      const signal = this.#asOldest?.stopper.signal
      for (let rounds = 0; signal?.aborted === false; ) {
        const { found, released } = await retryInBackground(clock, signal, () => this.#releaseOrphans())
        if (found === 0) return
        if (released === 0) await pause(clock, rounds++, signal)
      }
    },
    (error) => this.#context.member.background.report('release the runs of a lost worker', error),
  )

  /** Releases a page of the runs of each owner that is gone. */
  async #releaseOrphans(): Promise<{ readonly found: number; readonly released: number }> {
    const { engine, workers } = this.#context
    const counts = { found: 0, released: 0 }
    const ownerOf = (key: string): Address => key.slice(livePrefix.length).split('/', 1)[0] as Address
    for await (const prefix of partsUnder(engine, livePrefix, (key) => livePrefixOf(ownerOf(key)))) {
      const owner = ownerOf(prefix)
      if (workers.known(owner) !== undefined || (await engine.get(workerKeyOf(owner))) !== undefined) continue
      const indexKeys = (await engine.list(prefix, { entriesMax: orphansAtOnce })).entries.map(({ key }) => key)
      const keys = indexKeys.map((key) => key.slice(prefix.length))
      const runs = await readableRunsAt(engine, keys)
      const released = await countTrue(runs.map((run) => this.#release(run, owner)))
      counts.found += keys.length
      counts.released += released || (await this.#repair(keys, indexKeys))
    }
    return counts
  }

  /** An address is never used twice, so an owner that is gone stays gone. */
  async #release(run: StoredRun, owner: Address): Promise<boolean> {
    const { member, engine, reports } = this.#context
    const { state, job } = run.row
    if (state.kind !== 'running' || state.owner !== owner) return false
    let row: RunRow = { ...run.row, ...afterMemberLoss(run.row, memberOf(owner), member.clock.wallMs()) }
    // A cancelled run neither waits in its queue nor stays stopped.
    const wouldWait = job !== undefined || row.state.kind === 'stopped'
    if (wouldWait && (await engine.get(inboxPrefixOf(run.key) + cancelItem.id)) !== undefined)
      row = { ...row, ...outOfQueue(row), state: enter.ready('requeue', member.clock.wallMs()) }
    const { succeeded } = await engine.transact(updateOf(run, row))
    if (succeeded) reports.onStoredWithoutOwner(run.key, row)
    return succeeded
  }
}

/** Wakes the runs whose wait is over by this member's clock. Resolves to the number of runs woken. */
export async function wakeRuns({ engine, clock }: Member, keys: readonly string[]): Promise<number> {
  const runs = await readableRunsAt(engine, keys)
  const wakes = runs.map(async (run) => {
    const sinceMs = run.row.state.kind === 'waiting' ? run.row.state.wakeAtMs : undefined
    if (sinceMs === undefined || sinceMs > clock.wallMs()) return false
    const state = enter.ready('wake', sinceMs, hasRecords(run.row) ? { isTimed: true } : {})
    return (await engine.transact(updateOf(run, { state }))).succeeded
  })
  return await countTrue(wakes)
}

async function countTrue(answers: readonly Promise<boolean>[]): Promise<number> {
  return (await Promise.all(answers)).filter(Boolean).length
}
