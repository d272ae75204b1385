/**
 * Wakes the readers that follow a run's events, log or status when there may be more to read, so that they need not
 * poll. It watches the store for a change of the run's output, and waits for the run's end. Several readers can share
 * one instance, and so one watch.
 *
 * It delivers no data, and only counts changes. A reader notes `counts` before it reads, and reads again if they differ
 * afterwards.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { type Signal, signalSource, type SignalSource } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { headPart } from '../state/output-rows.ts'
import { sentPrefix } from '../state/run-parts.ts'
import type { Endings } from '../end/run-endings.ts'

const retryDelayMs = 200

export class OutputWatch {
  /** Counts the possible changes, and the possible ends of the run. A spurious increment is harmless. */
  counts = { changes: 0, ends: 0 }
  readonly #member: Participant
  readonly #endings: Endings
  readonly #key: string
  readonly #pauseMs: number
  readonly #parts: (string | undefined)[]
  readonly #listeners = new Set<() => void>()
  #active: { readonly stopper: SignalSource; readonly awaited: Set<string> } | undefined

  /**
   * @param extent - with `run`, every change of the run's own row counts too.
   * @param pauseMs - how long it ignores a row after a change.
   */
  constructor(member: Participant, endings: Endings, key: string, extent: 'output' | 'run' = 'output', pauseMs = 0) {
    this.#pauseMs = pauseMs
    this.#member = member
    this.#endings = endings
    this.#key = key
    this.#parts = extent === 'run' ? [headPart, undefined] : [headPart]
  }

  /** Call this before each wait. It keeps the process alive, and leaves its errors to the read that follows. */
  listen(listener: () => void, runId: string): void {
    this.#listeners.add(listener)
    if (this.#active === undefined) {
      this.#active = { stopper: signalSource(), awaited: new Set() }
      for (const part of this.#parts) void this.#watch(part, this.#active.stopper.signal)
    }
    const { stopper, awaited } = this.#active
    if (!awaited.has(runId)) void this.#awaitEnd(runId, awaited, stopper.signal)
  }

  /** From now on, a message for the run counts too. One that the run does not await changes only its inbox. */
  includeMessages(): void {
    if (this.#parts.includes(sentPrefix)) return
    this.#parts.push(sentPrefix)
    if (this.#active !== undefined) void this.#watch(sentPrefix, this.#active.stopper.signal)
  }

  remove(listener: () => void): void {
    this.#listeners.delete(listener)
    if (this.#listeners.size > 0) return
    this.#active?.stopper.abort()
    this.#active = undefined
  }

  async #awaitEnd(runId: string, awaited: Set<string>, signal: Signal): Promise<void> {
    awaited.add(runId)
    await this.#endings
      .wait(this.#key, signal, runId)
      .catch(() => sleep(this.#member.clock, retryDelayMs, signal).catch(() => undefined))
    awaited.delete(runId)
    this.#tell(this.counts.ends + 1)
  }

  async #watch(part: string | undefined, signal: Signal): Promise<void> {
    const member = this.#member
    while (!signal.aborted && member.endError === undefined) {
      await this.#follow(part, signal).catch(reportAs(member, 'watch the output of a run', engineOutage))
      this.#tell(this.counts.ends)
      await sleep(member.clock, retryDelayMs, signal, { background: true }).catch(() => undefined)
    }
  }

  async #follow(part: string | undefined, signal: Signal): Promise<void> {
    const store = this.#member.engine.runs
    const key = this.#key
    let told: number | undefined
    while (!signal.aborted && this.#member.endError === undefined) {
      const [stored] = await (part === undefined ? store.read([key]) : store.parts(key, { names: [part] }))
      const version = stored?.version ?? 0
      if (version !== told) this.#tell(this.counts.ends)
      told = version
      if (this.#pauseMs > 0) await sleep(this.#member.clock, this.#pauseMs, signal).catch(() => undefined)
      await store.until({ kind: 'change', key, part, version }, signal)
    }
  }

  #tell(ends: number): void {
    this.counts = { changes: this.counts.changes + 1, ends }
    for (const listener of this.#listeners) listener()
  }
}
