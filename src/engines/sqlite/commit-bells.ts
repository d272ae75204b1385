/** Rings the bells of the processes that a commit concerns. It runs on the writer thread. */
import { attempt } from '../../base/thrown.ts'
import type { Lane } from '../../run-store/claims/lines.ts'
import { calledWorkerGraceMs } from './sqlite-bounds.ts'
import type { Connection } from './state-connection.ts'
import { Doorbell, ringNamedBell } from './commit-doorbell.ts'
import { isAwake } from './runs/line-table.ts'
import { Queries } from './runs/run-queries.ts'
import type { RunNotices } from './runs/run-writer.ts'
import { bellsFor } from './runs/waiting-workers.ts'

export class CommitBells {
  readonly #folder: string
  readonly #queries: Queries
  readonly #keyBell: Doorbell
  readonly #runBell: Doorbell
  /** Only the latest calls are followed up. Waiting workers find what earlier ones have left at their next look. */
  #calledLanes: readonly Lane[] = []
  #followUp: NodeJS.Timeout | undefined

  constructor(connection: Connection) {
    const { bell, runBell, bells } = connection.files
    this.#folder = bells
    this.#queries = new Queries((text) => connection.columns(text))
    this.#keyBell = new Doorbell(bell)
    this.#runBell = new Doorbell(runBell)
  }

  ring(hasChangedKeys: boolean, runs: RunNotices | undefined): void {
    if (hasChangedKeys) this.#keyBell.ring()
    if (runs === undefined) return
    for (const name of runs.bells) ringNamedBell(this.#folder, name)
    if (runs.hasNews) this.#runBell.ring()
    if (runs.calledLanes.length === 0) return
    this.#calledLanes = runs.calledLanes
    this.#followUp =
      this.#followUp?.refresh() ?? setTimeout(() => attempt(() => this.#ringSubstitutes()), calledWorkerGraceMs)
  }

  close(): void {
    clearTimeout(this.#followUp)
    this.#keyBell.close()
    this.#runBell.close()
  }

  /** A called worker may be blocked, or have no free slot any more. */
  #ringSubstitutes(): void {
    const unserved = this.#calledLanes.filter((lane) => isAwake(this.#queries, lane))
    for (const name of new Set(unserved.flatMap((lane) => bellsFor(this.#queries, lane))))
      ringNamedBell(this.#folder, name)
  }
}
