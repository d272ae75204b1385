/**
 * Writes that a program commits with a transaction of its own: starts, messages to runs, and messages of topics. Each is a
 * row of the engine's `Staging` until an `Absorber` makes it take effect.
 *
 * No library reports the end of a transaction, and a notification from within it would slow down every commit of the
 * server. So the process that has staged a row polls the transaction's status, less often as the transaction gets
 * older. If the process dies, the members hear of the row from their engine objects.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { anyOutage, engineOutage } from '../../base/temporary-errors.ts'
import { settlesWithin, sleep, timerMsMax } from '../../kernel/sleep.ts'
import type { Cancel } from '../../platform/clock.ts'
import type { StagedRow } from '../../platform/staging.ts'
import { Absorber, type Concern } from './absorber.ts'
import { type Request, request, type WriteGuard } from './engine-request.ts'
import type { HeldWrite } from './held-rows.ts'
import { decodeRow, encodeRow } from './row-formats.ts'
import type { AbsorberParts } from './staged-appliers.ts'
import { refusedPrefix, type RefusedWrite, stagedBellKey, type StagedWrite } from './staged-rows.ts'

const askMsMin = 2
const askMsMax = 1_000
/** The delay before the next poll is this share of the transaction's age. */
const askShare = 0.25
/**
 * An engine object reports staged rows at each read of its log. After a pass, a member ignores these reports for this
 * long, and leaves the rows alone that it has found to be held up.
 */
const restMs = 1_000

/** A row that this process has staged. */
export interface Staged {
  /**
   * Resolves when its transaction has ended and, if that was committed, the row has taken effect.
   * @throws CardumenError why the write was refused.
   */
  settled(progress: WriteGuard): Promise<void>
}

type Prepare = () => Promise<readonly [partition: string, write: StagedWrite]>

interface Pending {
  readonly partition: string
  readonly transaction: string
  readonly sinceMs: number
  readonly ended: PromiseWithResolvers<void>
}

export class StagedWrites {
  readonly #parts: AbsorberParts
  readonly #absorber: Absorber
  /** The rows whose transactions may still be open, oldest first. */
  readonly #pending = new Set<Pending>()
  /** The number of pending rows in each partition. */
  readonly #pendingCounts = new Map<string, number>()
  /** The last write that is being staged in each transaction. The next one waits for it, so that they keep their order. */
  readonly #lastIn = new WeakMap<object, Promise<unknown>>()
  #lastHandedOver: Promise<void> | undefined
  #nextAsk: { readonly atMs: number; readonly cancel: Cancel } | undefined
  #isAsking = false
  #passes: 'none' | 'running' | 'due again' = 'none'
  #restsUntilMs = -Infinity

  constructor(parts: AbsorberParts) {
    this.#parts = parts
    this.#absorber = new Absorber(parts)
  }

  /** Whether this process has staged a row of the partition that may not have taken effect yet. */
  isPending(partition: string): boolean {
    return this.#pendingCounts.has(partition)
  }

  /**
   * @param prepare - called when the earlier writes of this transaction are staged.
   * @throws CardumenError `transaction-refused`, and what `prepare` throws.
   */
  stage(transaction: unknown, prepare: Prepare): Promise<Staged> {
    const handle = Object(transaction) as object
    const staged = Promise.resolve(this.#lastIn.get(handle)).then(async () => {
      const row = this.#rowOf(...(await prepare()))
      const id = await this.#parts.staging.addIn(transaction, row)
      const sinceMs = this.#parts.member.clock.now()
      const pending: Pending = { partition: row.partition, transaction: id, sinceMs, ended: Promise.withResolvers() }
      this.#pending.add(pending)
      this.#count(row.partition, 1)
      this.#askAfter(askMsMin)
      return this.#stagedOf(row.id, pending)
    })
    this.#lastIn.set(
      handle,
      staged.catch(() => undefined),
    )
    return staged
  }

  /** For a thin client: commits a row that only a member can apply, after those that were handed over before. */
  handOver(prepare: Prepare, asked: Request): Promise<void> {
    const { member, staging } = this.#parts
    let row: StagedRow | undefined
    const earlier = this.#lastHandedOver
    const added = request(member, asked, async (progress) => {
      row ??= this.#rowOf(...(await prepare()))
      const own = row
      await earlier
      await progress.write(() => staging.add(own))
    })
    this.#lastHandedOver = Promise.allSettled([earlier, added]).then(() => undefined)
    return added.then(() => this.#ring())
  }

  /**
   * Makes the committed rows take effect, as far as this process can. Resolves to those of the concern that are held up.
   * @throws CardumenError what the engine throws.
   */
  catchUp(concern: Concern): Promise<readonly HeldWrite[]> {
    return this.#absorber.absorb(concern)
  }

  /** Like `catchUp` for all partitions. Resolves to whether no row is left. */
  catchUpEverything(): Promise<boolean> {
    return this.#absorber.absorbAll()
  }

  /** A pass begins the sweep in the background. A process that is about to leave awaits this. */
  sweep(): Promise<void> {
    return this.#absorber.sweep()
  }

  /**
   * Call this when the engine reports staged rows, or a process has written `stagedBellKey` (`isRung`). A spurious call
   * is harmless.
   */
  onRows(isRung: boolean): void {
    if (!isRung && this.#parts.member.clock.now() < this.#restsUntilMs) return
    if (this.#passes === 'none') void this.#absorbAll()
    else if (isRung) this.#passes = 'due again'
  }

  async #absorbAll(): Promise<void> {
    const { member } = this.#parts
    const isDueAgain = (): boolean => this.#passes === 'due again'
    do {
      this.#passes = 'running'
      await this.#absorber.absorbAll(restMs).catch(reportAs(member, 'apply staged writes', anyOutage))
      this.#restsUntilMs = member.clock.now() + restMs
    } while (isDueAgain() && member.endError === undefined)
    this.#passes = 'none'
  }

  #count(partition: string, change: 1 | -1): void {
    const count = (this.#pendingCounts.get(partition) ?? 0) + change
    if (count === 0) this.#pendingCounts.delete(partition)
    else this.#pendingCounts.set(partition, count)
  }

  #rowOf(partition: string, write: StagedWrite): StagedRow {
    const { clock, crypto } = this.#parts.member
    const id = `${Math.floor(clock.wallMs()).toString(36).padStart(9, '0')}-${crypto.randomBytes(10).toHex()}`
    return { id, partition, value: encodeRow(write) }
  }

  #stagedOf(id: string, { partition, ended }: Pending): Staged {
    const { member } = this.#parts
    return {
      settled: async (progress) => {
        progress.obstacle = 'The transaction that starts the run has not ended. Await the run after the commit.'
        await this.#until(ended.promise, progress.signal)
        progress.obstacle = undefined
        while ((await this.catchUp({ partitions: [partition] })).length > 0)
          await sleep(member.clock, askMsMax, progress.signal)
        const entry = await member.engine.get(refusedPrefix + id)
        if (entry === undefined) return
        const { code, message } = decodeRow(entry) as RefusedWrite
        throw new CardumenError(code, `The start was refused after its commit. ${message}`)
      },
    }
  }

  /** Waits with a timer, which keeps the process alive. */
  async #until(promise: Promise<void>, signal: Signal): Promise<void> {
    while (!(await settlesWithin(this.#parts.member.clock, timerMsMax, promise, signal)))
      if (signal.aborted) throw signal.reason
  }

  #askAfter(delayMs: number): void {
    const { clock } = this.#parts.member
    const atMs = clock.now() + delayMs
    if (this.#isAsking || atMs >= (this.#nextAsk?.atMs ?? Infinity)) return
    this.#nextAsk?.cancel()
    this.#nextAsk = { atMs, cancel: clock.after(Math.ceil(delayMs), () => void this.#ask(), { background: true }) }
  }

  async #ask(): Promise<void> {
    const { member } = this.#parts
    this.#nextAsk = undefined
    this.#isAsking = true
    const asked = [...this.#pending]
    // After a failure the rows stay pending, and any member may apply them.
    const ended =
      member.endError === undefined
        ? await this.#absorbEnded(asked).catch(reportAs(member, 'apply staged writes', anyOutage))
        : asked
    for (const each of ended ?? []) {
      this.#pending.delete(each)
      this.#count(each.partition, -1)
      each.ended.resolve()
    }
    this.#isAsking = false
    const youngest = [...this.#pending].at(-1)
    if (youngest === undefined) return
    this.#askAfter(Math.min(askMsMax, Math.max(askMsMin, (member.clock.now() - youngest.sinceMs) * askShare)))
  }

  async #absorbEnded(asked: readonly Pending[]): Promise<readonly Pending[]> {
    const ids = new Set(await this.#parts.staging.endedAmong([...new Set(asked.map((each) => each.transaction))]))
    const ended = asked.filter(({ transaction }) => ids.has(transaction))
    const partitions = [...new Set(ended.map(({ partition }) => partition))]
    if (ended.length > 0 && (await this.catchUp({ partitions })).length > 0) await this.#ring()
    return ended
  }

  /** Tells the members that there are staged rows. If this write fails, they find the rows a moment later. */
  async #ring(): Promise<void> {
    await this.#parts.member.engine
      .put(stagedBellKey, new Uint8Array(0))
      .catch(reportAs(this.#parts.member, 'announce staged writes', engineOutage))
  }
}
