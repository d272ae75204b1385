/** Says which pause keeps a run from beginning. A pause is deliberate, so it is not among the run's problems. */
import type { Engine } from '../../../platform/engine.ts'
import { readWorkPause, workPausedText } from '../../../core/members/work-pause.ts'
import type { RunSummary } from '../../run-types.ts'
import { type RunRow, unlessUnreadable } from '../state/rows.ts'
import { queueFieldOf } from './queue-of-run.ts'

/** It reads each pause once, so use one for a page of runs, and no longer. */
export class Pauses {
  readonly #engine: Engine
  readonly #ofQueues = new Map<string, Promise<string | undefined>>()
  #ofAllWork: Promise<number | undefined> | undefined

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** Only a ready run waits for a pause. One that cleans up has left its queue. */
  async fieldOf(row: Pick<RunRow, 'state' | 'job'>): Promise<Pick<RunSummary, 'pause'>> {
    if (row.state.kind !== 'ready') return {}
    this.#ofAllWork ??= readWorkPause(this.#engine)
    const [sinceMs, ofQueue] = await Promise.all([this.#ofAllWork, row.job && this.#ofQueue(row.job.queue, row)])
    const pause = [sinceMs !== undefined && workPausedText, ofQueue].filter(Boolean).join(' ')
    return pause === '' ? {} : { pause }
  }

  #ofQueue(id: string, row: Pick<RunRow, 'job'>): Promise<string | undefined> {
    return this.#ofQueues.getOrInsertComputed(id, () => this.#readQueue(id, row))
  }

  async #readQueue(id: string, row: Pick<RunRow, 'job'>): Promise<string | undefined> {
    const untilMs = (await this.#engine.runs.queues([id]).catch(unlessUnreadable))?.[0]?.pausedUntilMs
    if (untilMs === undefined) return undefined
    const { queue = 'of this job' } = await queueFieldOf(this.#engine, row)
    return `The queue ${queue} is paused${untilMs === Infinity ? '' : ' for a limited time'}.`
  }
}
