/**
 * Finds the runs that need a member, and spreads them over the runners: those that are ready, those whose time has come,
 * and those whose owner's lease has ended.
 *
 * One runner does this for the system (`dispatcherAmong`). It makes offers and conditional writes, so it needs no fence:
 * two dispatchers for a moment cost some failed claims.
 */
import { ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { type Address, incarnationOf } from '../../../base/identifiers.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import { fromUtf8 } from '../../../base/text.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { DueIndex } from '../../../store/due-index.ts'
import { enforceDeadline } from './deadlines.ts'
import { repairIndexRows, restoreSetAside } from './index-repair.ts'
import { runsPerOfferMax } from './interface.ts'
import { retryInBackground, pause } from '../../../store/retry.ts'
import { Misfits } from './misfits.ts'
import { removeExpiredRuns } from './retention.ts'
import {
  deadlinePrefix,
  livePrefix,
  livePrefixOf,
  readableRunOf,
  readyPrefix,
  runKeyOf,
  scoped,
  timerPrefix,
} from './rows.ts'
import { type KnownRunner, runnerKeyOf, type Runners } from './runners.ts'

/** A runner that takes longer to answer gets no further offers until it has. */
const answerMsMax = 500

/** The oldest runner, if possible one that other hosts can dial. One without modules may be leaving, so it comes last. */
export function dispatcherAmong(runners: readonly KnownRunner[]): Address | undefined {
  const byAge = runners.toSorted((left, right) => incarnationOf(left.address) - incarnationOf(right.address))
  const able = byAge.filter(({ modules, bundles }) => modules.size + bundles.size > 0)
  return (able.find((runner) => !runner.isUnreachable()) ?? able[0] ?? byAge[0])?.address
}

export class Dispatcher {
  readonly #member: Member
  readonly #runners: Runners
  readonly #closing = signalSource()
  /** The modules that some runner has, each with the function that stops following its indexes. */
  readonly #followed = new Map<string, () => void>()
  readonly #late = new Set<Address>()
  readonly #misfits: Misfits
  #rotation = 0
  #isSearching = false
  #mustSearch = false

  /** @param onSweep - called at the intervals at which ended runs are removed. */
  constructor(member: Member, runners: Runners, onSweep: () => Promise<void>) {
    this.#member = member
    this.#runners = runners
    this.#misfits = new Misfits(member, runners, this.closed)
    void removeExpiredRuns(member, this.closed, async () => {
      if ((await restoreSetAside(member.engine)) && !this.closed.aborted) this.onRunnersChanged()
      await onSweep()
    })
    new DueIndex(member, {
      prefix: deadlinePrefix,
      isTimed: true,
      signal: this.closed,
      offer: (keys) => this.#enforceDeadlines(keys),
      onRefused: this.#repair,
    }).start()
  }

  get closed(): Signal {
    return this.#closing.signal
  }

  /** Call this at the beginning too: a lease may have ended while no member lived. */
  onRunnersChanged(): void {
    const modules = new Set(this.#runners.all().flatMap((runner) => [...runner.modules, ...runner.bundles.keys()]))
    for (const [module, stop] of this.#followed) if (!modules.has(module)) stop()
    for (const module of modules) if (!this.#followed.has(module)) this.#follow(module)
    this.#misfits.onCodeChanged()
    this.#mustSearch = true
    if (!this.#isSearching) this.#searchOrphans().catch(ignoreCardumenError)
  }

  close(): void {
    this.#closing.abort()
    for (const stop of this.#followed.values()) stop()
  }

  #follow(module: string): void {
    const stopper = signalSource()
    this.#followed.set(module, () => {
      this.#followed.delete(module)
      stopper.abort()
    })
    for (const prefix of [readyPrefix, timerPrefix])
      new DueIndex(this.#member, {
        prefix: scoped(prefix, module),
        isTimed: prefix === timerPrefix,
        signal: stopper.signal,
        offer: (keys) => this.#spread(keys, this.#runners.of(module)),
        onRefused: this.#repair,
      }).start()
  }

  readonly #repair = (keys: readonly string[], indexKeys: readonly string[]): Promise<number> =>
    repairIndexRows(this.#member.engine, keys, indexKeys)

  async #enforceDeadlines(keys: readonly string[]): Promise<number> {
    const { engine, clock } = this.#member
    const runs = (await entriesAt(engine, keys.map(runKeyOf))).flatMap((entry) => readableRunOf(entry) ?? [])
    return (await Promise.all(runs.map((run) => enforceDeadline(engine, run, clock.wallMs())))).filter(Boolean).length
  }

  async #searchOrphans(): Promise<void> {
    const { clock } = this.#member
    this.#isSearching = true
    for (let rounds = 0; this.#mustSearch && !this.closed.aborted; ) {
      this.#mustSearch = false
      const { found, taken } = await retryInBackground(clock, this.closed, () => this.#offerOrphans())
      if (found > 0) this.#mustSearch = true
      if (found > 0 && taken === 0) await pause(clock, rounds++, this.closed)
    }
    this.#isSearching = false
  }

  /** Offers a page of the runs of each owner that is gone. */
  async #offerOrphans(): Promise<{ readonly found: number; readonly taken: number }> {
    const { engine } = this.#member
    const counts = { found: 0, taken: 0 }
    for await (const owner of this.#owners()) {
      if (this.#runners.all().some(({ address }) => address === owner)) continue
      if ((await engine.get(runnerKeyOf(owner))) !== undefined) continue
      const prefix = livePrefixOf(owner)
      const { entries } = await engine.list(prefix, { entriesMax: runsPerOfferMax })
      counts.found += entries.length
      for (const [module, rows] of Map.groupBy(entries, ({ value }) => fromUtf8(value) ?? '')) {
        const keys = rows.map(({ key }) => key.slice(prefix.length))
        const able = this.#runners.of(module)
        // A runner without the code makes them ready.
        const taken = await this.#spread(keys, able.length > 0 ? able : this.#runners.all())
        const indexKeys = rows.map(({ key }) => key)
        counts.taken += taken || (await this.#repair(keys, indexKeys))
      }
    }
    return counts
  }

  /** The members that have runs in the index, with one read for each. */
  async *#owners(): AsyncGenerator<Address> {
    for (let after = livePrefix; ; ) {
      const [first] = (await this.#member.engine.list(livePrefix, { after, entriesMax: 1 })).entries
      if (first === undefined) return
      const [owner] = first.key.slice(livePrefix.length).split('/', 1)
      yield owner as Address
      // "0" is the character after "/".
      after = `${livePrefix}${owner}0`
    }
  }

  /** Deals the runs out, beginning with another runner each time. Resolves to the number that were taken. */
  async #spread(keys: readonly string[], runners: readonly KnownRunner[]): Promise<number> {
    const able = runners.filter(({ address }) => !this.#late.has(address))
    const rotation = this.#rotation++
    const shares = Map.groupBy(keys, (_, index) => able[(rotation + index) % able.length])
    const counts = await Promise.all(
      [...shares].map(async ([runner, share]) => (runner === undefined ? 0 : await this.#offer(runner, share))),
    )
    return counts.reduce((sum, count) => sum + count, 0)
  }

  async #offer({ address, client }: KnownRunner, keys: readonly string[]): Promise<number> {
    const answer = client.take(keys).catch(ignoreCardumenError)
    if (await settlesWithin(this.#member.clock, answerMsMax, answer)) return (await answer) ?? 0
    this.#late.add(address)
    void answer.finally(() => this.#late.delete(address))
    return 0
  }
}
