/**
 * Finds the runs that need a member, and spreads them over the runners: those that are ready, those whose time has come,
 * and those whose owner's lease has ended.
 *
 * Each runner follows the indexes of its share of the modules, and the senior does the rest (`duties.ts`). They make offers and
 * conditional writes, so they need no fence: two with one duty for a moment cost some failed claims.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import type { Address } from '../../../../base/identifiers.ts'
import { type Signal, signalSource, type SignalSource } from '../../../../base/signal.ts'
import { fromUtf8 } from '../../../../base/text.ts'
import { partsUnder } from '../../../../kernel/engine-rows.ts'
import { settlesWithin } from '../../../../kernel/sleep.ts'
import { DueIndex } from '../../../../store/due-index.ts'
import { enforceDeadline } from '../state/deadlines.ts'
import { dutySetter, seniorAmong, shareOf } from '../code/duties.ts'
import { repairIndexRows, restoreSetAside } from '../state/index-repair.ts'
import { runsPerOfferMax } from '../state/interface.ts'
import { retryInBackground, pause } from '../../../../store/retry.ts'
import { resumeIncompatibleRuns } from '../code/incompatible-runs.ts'
import { removeExpiredRuns } from '../state/retention.ts'
import {
  deadlinePrefix,
  livePrefix,
  livePrefixOf,
  readableRunsAt,
  readyPrefix,
  scoped,
  timerPrefix,
} from '../state/rows.ts'
import { type KnownRunner, runnerKeyOf } from '../code/runners.ts'
import { keepStateIndex } from '../state/state-index.ts'
import type { RunContext } from './run-record.ts'
import { coalesced } from '../../../../base/coalesced.ts'
import { anyOutage } from '../../../../base/temporary-errors.ts'

/** A runner that takes longer to answer gets no further offers until it has. */
const answerMsMax = 500

export class Dispatcher {
  readonly #context: RunContext
  readonly #setModules = dutySetter((module, signal) => this.#follow(module, signal))
  readonly #late = new Set<Address>()
  /** Set while this member is the senior. */
  #upkeep: { readonly stopper: SignalSource; onCodeChanged(): void } | undefined
  #rotation = 0

  constructor(context: RunContext) {
    this.#context = context
  }

  /** Call this at the beginning too: a lease may have ended while no member lived. */
  onRunnersChanged(): void {
    const { address } = this.#context.member
    const all = this.#context.runners.all()
    const modules = new Set(all.flatMap((runner) => [...runner.modules, ...runner.bundles.keys()]))
    const isMine = (module: string): boolean => {
      const hosts = all.filter((each) => each.modules.has(module) || each.bundles.has(module))
      return shareOf(address, hosts)(`runs ${module}`)
    }
    this.#setModules([...modules].filter(isMine))
    if (seniorAmong(all) !== address) return this.#endUpkeep()
    if (this.#upkeep === undefined) this.#beginUpkeep()
    this.#upkeep?.onCodeChanged()
    void this.#searchOrphans()
  }

  close(): void {
    this.#endUpkeep()
    this.#setModules([])
  }

  #beginUpkeep(): void {
    const { member, runners } = this.#context
    const stopper = signalSource()
    const { signal } = stopper
    const onCodeChanged = resumeIncompatibleRuns(member, runners, signal)
    void removeExpiredRuns(member, signal, async () => {
      if ((await restoreSetAside(member.engine)) && !signal.aborted) this.onRunnersChanged()
      await this.#context.offer.bundles.collect()
    })
    keepStateIndex(member, signal)
    const offer = (keys: readonly string[]): Promise<number> => this.#enforceDeadlines(keys)
    new DueIndex(member, {
      task: 'enforce deadlines',
      prefix: deadlinePrefix,
      isTimed: true,
      signal,
      offer,
      onRefused: this.#repair,
    }).start()
    this.#upkeep = { stopper, onCodeChanged }
  }

  #endUpkeep(): void {
    this.#upkeep?.stopper.abort()
    this.#upkeep = undefined
  }

  #follow(module: string, signal: Signal): void {
    for (const prefix of [readyPrefix, timerPrefix])
      new DueIndex(this.#context.member, {
        task: 'dispatch runs',
        prefix: scoped(prefix, module),
        isTimed: prefix === timerPrefix,
        signal,
        offer: (keys) => this.#spread(keys, this.#context.runners.of(module)),
        onRefused: this.#repair,
      }).start()
  }

  readonly #repair = (keys: readonly string[], indexKeys: readonly string[]): Promise<number> =>
    repairIndexRows(this.#context.engine, keys, indexKeys)

  async #enforceDeadlines(keys: readonly string[]): Promise<number> {
    const { engine, clock } = this.#context.member
    const runs = await readableRunsAt(engine, keys)
    return (await Promise.all(runs.map((run) => enforceDeadline(this.#context, run, clock.wallMs())))).filter(Boolean)
      .length
  }

  readonly #searchOrphans = coalesced(
    async () => {
      const { clock } = this.#context.member
      const signal = this.#upkeep?.stopper.signal
      for (let rounds = 0; signal?.aborted === false; ) {
        const { found, taken } = await retryInBackground(clock, signal, () => this.#offerOrphans())
        if (found === 0) return
        if (taken === 0) await pause(clock, rounds++, signal)
      }
    },
    (error) => this.#context.member.background.report('take over the runs of a lost worker', error),
  )

  /** Offers a page of the runs of each owner that is gone. */
  async #offerOrphans(): Promise<{ readonly found: number; readonly taken: number }> {
    const { engine, runners } = this.#context
    const counts = { found: 0, taken: 0 }
    const ownerOf = (key: string): Address => key.slice(livePrefix.length).split('/', 1)[0] as Address
    for await (const prefix of partsUnder(engine, livePrefix, (key) => livePrefixOf(ownerOf(key)))) {
      const owner = ownerOf(prefix)
      if (runners.all().some(({ address }) => address === owner)) continue
      if ((await engine.get(runnerKeyOf(owner))) !== undefined) continue
      const { entries } = await engine.list(prefix, { entriesMax: runsPerOfferMax })
      counts.found += entries.length
      for (const [module, rows] of Map.groupBy(entries, ({ value }) => fromUtf8(value) ?? '')) {
        const keys = rows.map(({ key }) => key.slice(prefix.length))
        const able = runners.of(module)
        // A runner without the code makes them ready.
        const taken = await this.#spread(keys, able.length > 0 ? able : runners.all())
        const indexKeys = rows.map(({ key }) => key)
        counts.taken += taken || (await this.#repair(keys, indexKeys))
      }
    }
    return counts
  }

  /** Deals the runs out, beginning with another runner each time. Resolves to the number that were taken. */
  async #spread(keys: readonly string[], runners: readonly KnownRunner[]): Promise<number> {
    const able = runners.filter(({ address, blockedAfter }) => blockedAfter === undefined && !this.#late.has(address))
    const rotation = this.#rotation++
    const shares = Map.groupBy(keys, (_, index) => able[(rotation + index) % able.length])
    const counts = await Promise.all(
      [...shares].map(async ([runner, share]) => (runner === undefined ? 0 : await this.#offer(runner, share))),
    )
    return counts.reduce((sum, count) => sum + count, 0)
  }

  async #offer({ address, client }: KnownRunner, keys: readonly string[]): Promise<number> {
    const answer = client.take(keys).catch(reportAs(this.#context.member, 'offer runs to a worker', anyOutage))
    if (await settlesWithin(this.#context.member.clock, answerMsMax, answer)) return (await answer) ?? 0
    this.#late.add(address)
    void answer.finally(() => this.#late.delete(address))
    return 0
  }
}
