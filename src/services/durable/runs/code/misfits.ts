/**
 * Makes runs ready again that did not fit the code, as soon as code is alive that they have not tried. The dispatcher
 * does this, so a deployment that mends or undoes a change needs no retry.
 */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import type { Signal } from '../../../../base/signal.ts'
import { entriesAt, pagesOf } from '../../../../kernel/engine-rows.ts'
import { watchFromNow } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import { updateOf } from '../state/changes.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import { misfitKeyOf, misfitPrefix, readableRunOf, runKeyOf } from '../state/rows.ts'
import type { Runners } from './runners.ts'
import { enter } from '../state/transitions.ts'

const runsPerRead = 64
/** With more rows than this to look at, all are listed instead. */
const notedMax = 4_096

export class Misfits {
  readonly #member: Member
  readonly #runners: Runners
  readonly #closed: Signal
  readonly #noted = new Set<string>()
  #mustList = false
  #isLooking = false

  constructor(member: Member, runners: Runners, closed: Signal) {
    this.#member = member
    this.#runners = runners
    this.#closed = closed
    // The member that sets a run aside may not have heard of the latest code yet.
    retryInBackground(member.clock, closed, () =>
      watchFromNow(member.engine, misfitPrefix, closed, {
        onListing: ([first]) => first && this.onCodeChanged(),
        onChange: ({ kind, key }) => void (kind === 'put' && this.#note(key)),
      }),
    ).catch(ignoreCardumenError)
  }

  /** A spurious call costs a listing. */
  onCodeChanged(): void {
    this.#mustList = true
    this.#look().catch(ignoreCardumenError)
  }

  #note(indexKey: string): void {
    if (this.#noted.size < notedMax) this.#noted.add(indexKey)
    else this.#mustList = true
    this.#look().catch(ignoreCardumenError)
  }

  async #look(): Promise<void> {
    const { clock, engine } = this.#member
    if (this.#isLooking) return
    this.#isLooking = true
    try {
      while ((this.#mustList || this.#noted.size > 0) && !this.#closed.aborted) {
        const [mustList, noted] = [this.#mustList, [...this.#noted]]
        this.#mustList = false
        this.#noted.clear()
        await retryInBackground(clock, this.#closed, async () => {
          if (!mustList) return await this.#resume(noted)
          for await (const { entries } of pagesOf(engine, misfitPrefix))
            await this.#resume(entries.map(({ key }) => key))
        })
      }
    } finally {
      this.#isLooking = false
    }
  }

  async #resume(all: readonly string[]): Promise<void> {
    const { clock, engine } = this.#member
    for (let from = 0; from < all.length && !this.#closed.aborted; from += runsPerRead) {
      const indexKeys = all.slice(from, from + runsPerRead)
      const keys = indexKeys.map((indexKey) => indexKey.slice(misfitPrefix.length))
      const runs = (await entriesAt(engine, keys.map(runKeyOf)))
        .flatMap((entry) => readableRunOf(entry) ?? [])
        .filter(({ key, row }) => misfitKeyOf(key, row) !== undefined)
      if (runs.length < keys.length) await repairIndexRows(engine, keys, indexKeys)
      await Promise.all(
        runs.map(async (run) => {
          if (!(await this.#runners.routeOf(run.row)).mayFit) return
          const change = updateOf(run, { state: enter.ready('resume', clock.wallMs()) })
          if (!(await engine.transact(change)).succeeded) this.#noted.add(misfitPrefix + run.key)
        }),
      )
    }
  }
}
