/**
 * The background work of a queue: wakes the jobs that are due, ends a timed pause, frees the slots of damaged jobs, and
 * answers requests for job counts.
 *
 * Every worker does this, with conditional writes, so no worker depends on another. The preferred worker goes first.
 */
import { ignoreStop, reportAs } from '../../../base/background-errors.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { attempt } from '../../../base/thrown.ts'
import { ownLevel } from '../../../base/version.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { WatchBatch } from '../../../platform/engine.ts'
import { DueIndex } from '../../../store/due-index.ts'
import { retryInBackground } from '../../../store/retry.ts'
import { decodeRow, type Row } from '../../../store/rows.ts'
import { lagMsOf, wakeRuns } from '../runs/client.ts'
import { queuePrefixOf, settingKeyOf } from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import type { Claimer, ClaimerParts } from './claimer.ts'
import { openGate } from './gate.ts'
import { groupPeriodMsOf, readGroupLimits } from './group-limits.ts'
import { forgetGroupStarts } from './group-rates.ts'
import { reviewKeptSlots } from './kept-slots.ts'
import { pauseOf, registryPrefix, repairJobRows } from './rows.ts'
import { Tally } from './tally.ts'

const tickMs = 10_000
/** A queue without jobs is forgotten this long after its last change. */
const idleMs = 15_000
const groupSweepMsMin = 60_000
/** A timed pause checks the wall clock this often, since that clock may jump. */
const wallClockTrustedMs = 1_000
const slotsCheckedMax = 64

export class QueueUpkeep {
  readonly #parts: ClaimerParts
  readonly #id: string
  readonly #claimer: Claimer
  readonly #stopper = signalSource()
  readonly #due: DueIndex
  readonly #waitingPrefix: string
  readonly #pausedKey: string
  #lagMs = 0
  #tally: Tally | undefined
  #pause: SignalSource | undefined
  #changedAtMs: number
  #sweptAtMs: number
  /** The longest period of any group's rate. Undefined until this worker has seen such a rate. */
  #groupPeriodMs: number | undefined

  constructor(parts: ClaimerParts, id: string, claimer: Claimer, onIdle: () => void) {
    const { member } = parts
    this.#parts = parts
    this.#id = id
    this.#claimer = claimer
    this.#waitingPrefix = queuePrefixOf(id, 'waiting')
    this.#pausedKey = settingKeyOf(id, 'paused')
    this.#changedAtMs = this.#sweptAtMs = member.clock.now()
    this.#due = new DueIndex(member, {
      task: 'wake delayed jobs',
      prefix: this.#waitingPrefix,
      signal: this.#stopper.signal,
      lagMs: () => this.#lagMs,
      offer: (keys) => wakeRuns(member, keys),
      onRefused: (_, jobKeys) => repairJobRows(member.engine, jobKeys),
    })
    this.onWorkersChanged()
    this.#tickUntilIdle(onIdle).catch(ignoreStop)
  }

  onWorkersChanged(): void {
    const { member, workers } = this.#parts
    this.#lagMs = lagMsOf(member, this.#id, workers.all())
    if (this.#lagMs > 0) this.#tally = undefined
    else this.#tally ??= new Tally({ member, id: this.#id, signal: this.#stopper.signal })
  }

  onRow(row: Row): void {
    if (row.key.startsWith(this.#waitingPrefix)) this.#due.note(row.key)
    if (row.key !== this.#pausedKey) return
    this.#parts.table.onPaused(this.#id)
    this.#forgetPause()
    if (pauseOf(row).untilMs === Infinity) return
    this.#pause = signalSource()
    this.#endPause(row, this.#pause.signal).catch(reportAs(this.#parts.member, 'end the pause of a queue'))
  }

  onChanges(batch: WatchBatch): void {
    this.#changedAtMs = this.#parts.member.clock.now()
    this.#groupPeriodMs = this.#claimer.limits?.groupPeriodMs ?? this.#groupPeriodMs
    this.#tally?.onChanges(batch)
    for (const change of batch.changes) {
      if (change.kind === 'put') this.onRow(change)
      else if (change.key === this.#pausedKey) this.#forgetPause()
    }
  }

  close(): void {
    this.#stopper.abort()
    this.#forgetPause()
  }

  #forgetPause(): void {
    this.#pause?.abort()
    this.#pause = undefined
  }

  async #endPause(row: Row, signal: Signal): Promise<void> {
    const { engine, clock } = this.#parts.member
    const { key, value } = row
    const endMs = pauseOf(row).untilMs + this.#lagMs
    for (let leftMs = endMs - clock.wallMs(); leftMs > 0; leftMs = endMs - clock.wallMs())
      await sleep(clock, Math.min(wallClockTrustedMs, Math.ceil(leftMs)), signal, { background: true })
    await retryInBackground(clock, signal, () =>
      engine.transact({ conditions: [{ kind: 'value', key, equals: value }], then: [{ kind: 'delete', key }] }),
    )
  }

  async #tickUntilIdle(onIdle: () => void): Promise<void> {
    const { member, deal } = this.#parts
    const onError = reportAs(member, 'tidy a queue', engineOutage)
    for (;;) {
      await sleep(member.clock, tickMs, this.#stopper.signal, { background: true })
      if (this.#isIdle) break
      await this.#tidy().catch(onError)
      this.#claimer.recallForgotten()
      if (!this.#claimer.isIdle) deal()
    }
    onIdle()
    await this.#sweepGroupStarts().catch(onError)
    // Jobs can still reach a destroyed queue. Remove the gate that their claims wrote, so that no row is left.
    if (this.#claimer.limits !== undefined) await openGate(member, this.#id, registryPrefix + this.#id).catch(onError)
  }

  get #isIdle(): boolean {
    const quietMs = this.#parts.member.clock.now() - this.#changedAtMs
    // A queue with failed jobs is kept, since rebuilding its tally would take another scan.
    const hasWork = this.#due.hasEntries || this.#pause !== undefined || (this.#tally?.failedCount ?? 0) > 0
    return this.#claimer.isIdle && !hasWork && quietMs >= idleMs + (this.#groupPeriodMs ?? 0)
  }

  async #tidy(): Promise<void> {
    const { member, workers } = this.#parts
    const { engine, clock, random } = member
    const { limits, lanes } = this.#claimer
    const id = this.#id
    if (clock.now() - this.#sweptAtMs >= Math.max(groupSweepMsMin, this.#groupPeriodMs ?? 0))
      await this.#sweepGroupStarts()
    // Fallback for level 4: workers of that level get the queue if only they can execute some of its jobs.
    const isLeftToThem = (module: string): boolean => workers.of(module, id).some(({ level }) => level < ownLevel)
    if (lanes.modules.some(isLeftToThem)) await openGate(member, id)
    if (limits === undefined || lanes.size === 0) return
    const sampleOf = <Item>(items: readonly Item[]): readonly Item[] => {
      const pages = chunksOf(items, slotsCheckedMax)
      return pages.length === 0 ? [] : (pages[random.below(pages.length)] as readonly Item[])
    }
    const { running, kept } = limits
    const runningKeys = sampleOf([...running.jobs]).map(([job, group]) => `${running.prefix}${group}/${job}`)
    await repairJobRows(engine, runningKeys)
    await reviewKeptSlots(engine, id, limits, sampleOf([...kept.jobs.keys()]))
  }

  async #sweepGroupStarts(): Promise<void> {
    const { member } = this.#parts
    this.#sweptAtMs = member.clock.now()
    if (this.#groupPeriodMs === undefined) return
    const stored = await member.engine.get(settingKeyOf(this.#id, 'limits'))
    const options = stored && attempt(() => decodeRow(stored) as QueueOptions)
    this.#groupPeriodMs = groupPeriodMsOf(options ?? {}, await readGroupLimits(member.engine, this.#id))
    await forgetGroupStarts(member, this.#id, this.#groupPeriodMs ?? 0)
  }
}
