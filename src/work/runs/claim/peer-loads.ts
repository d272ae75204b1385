/**
 * Estimates how many runs the other workers are executing. A worker that starts a run without a queue normally executes
 * it itself, but leaves it to a worker that is far less busy (`owned-runs.ts`).
 *
 * That decision is on the path of a start, so it must not wait for the engine. It uses cached counts, which are
 * refreshed in the background.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Address } from '../../../base/identifiers.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import { executionsMax } from '../../../platform/workers.ts'

const recountMs = 100
/** Short runs come and go in waves, so the load of a worker is its highest count within this time. */
const trustedMs = 1_500
const workersMax = 1_024

interface Load {
  counts: readonly { readonly runs: number; readonly atMs: number }[]
  askedAtMs: number
}

export class PeerLoads {
  readonly #member: Member
  readonly #loads = new BoundedMap<Address, Load>(workersMax)

  constructor(member: Member) {
    this.#member = member
  }

  /** Answers from cached counts, and refreshes them in the background. A worker with no count is assumed idle. */
  hasAtLeast(worker: Address, runs: number): boolean {
    const nowMs = this.#member.clock.now()
    const load = this.#loads.get(worker) ?? { counts: [], askedAtMs: -Infinity }
    const ageMs = nowMs - (load.counts.findLast((count) => count.runs >= runs)?.atMs ?? -Infinity)
    if (ageMs > trustedMs / 3 && nowMs - load.askedAtMs > recountMs) {
      load.askedAtMs = nowMs
      this.#loads.set(worker, load)
      this.#count(worker, load).catch(reportAs(this.#member, 'count the runs of another worker', engineOutage))
    }
    return ageMs < trustedMs
  }

  async #count(worker: Address, load: Load): Promise<void> {
    const { engine, clock } = this.#member
    const [running] = await engine.runs.count({ states: ['running'], owner: worker }, ['owner'], executionsMax / 2)
    const atMs = clock.now()
    load.counts = [...load.counts.filter((count) => atMs - count.atMs < trustedMs), { runs: running?.count ?? 0, atMs }]
  }
}
