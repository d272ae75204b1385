/**
 * Fallback for level 6: such a worker ignores seals, so a cancelled run may still start children there. A cancellation with
 * descendants therefore keeps searching until each of those runs has ended, or belongs to a newer worker.
 */
import { backoffMs } from '../../../../base/backoff.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Participant } from '../../../../store/participant.ts'
import type { WriteGuard } from '../../../../store/request.ts'
import { isOlder, olderMembersText } from '../code/older-workers.ts'
import type { KnownWorker, KnownWorkers } from '../code/workers.ts'
import type { StuckWarnings } from '../read/stuck-warnings.ts'
import { hasEnded, readableRunsAt, runIdOf, type RunRow } from '../state/rows.ts'

const runsPerRead = 128
const pauseMsMin = 50
const pauseMsMax = 1_000

export interface UnsealedParts {
  readonly member: Participant
  readonly workers: KnownWorkers
  readonly warnings: StuckWarnings | undefined
}

export class UnsealedRuns {
  readonly #parts: UnsealedParts
  readonly #guard: WriteGuard
  /** By key, the ids of the sealed runs that may not have ended. */
  readonly #runIds = new Map<string, string>()
  #pauses = 0

  constructor(parts: UnsealedParts, guard: WriteGuard) {
    this.#parts = parts
    this.#guard = guard
  }

  onSealed(key: string, runId: string): void {
    this.#runIds.set(key, runId)
  }

  /** Resolves to false if all seals hold, so that the next search is complete. Otherwise it pauses first. */
  async pauseIfAny(): Promise<boolean> {
    const { member, warnings } = this.#parts
    const obstacle = await this.#findObstacle()
    this.#guard.obstacle =
      obstacle && `${obstacle} Repeat the cancellation when that run has ended, or after the upgrade.`
    if (obstacle === undefined) return false
    const pauseMs = backoffMs(this.#pauses++, pauseMsMin, pauseMsMax)
    if (pauseMs === pauseMsMax)
      warnings?.warnOnce(
        obstacle,
        `${obstacle} The cancellation waits until that run ends, or the upgrade is finished.`,
      )
    await sleep(member.clock, pauseMs, this.#guard.signal)
    return true
  }

  async #findObstacle(): Promise<string | undefined> {
    const { member, workers } = this.#parts
    await workers.start()
    if (!workers.all().some(isOlder)) return undefined
    for (const keys of chunksOf([...this.#runIds.keys()], runsPerRead))
      for (const { key, row } of await readableRunsAt(member.engine, keys)) {
        if (hasEnded(row.state) || runIdOf(row) !== this.#runIds.get(key)) {
          this.#runIds.delete(key)
          continue
        }
        const older = (await this.#possibleOwnersOf(row)).filter(isOlder)
        if (older.length > 0)
          return `The cancelled run ${JSON.stringify(key)} can still start children, because ${olderMembersText(older)}.`
      }
    return undefined
  }

  async #possibleOwnersOf(row: RunRow): Promise<KnownWorker[]> {
    const { workers } = this.#parts
    const owner = row.state.kind === 'running' ? workers.known(row.state.owner) : undefined
    const next = (await workers.routeOf(row)).eligible.map(({ worker }) => worker)
    return owner === undefined ? next : [owner, ...next]
  }
}
