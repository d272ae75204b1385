/**
 * Stores the jobs that are started together, with one check of module and queue, one timer and one transaction for each
 * batch. A key that is in use fails only its own start.
 */
import type { Operation } from '../../platform/engine.ts'
import { operationsPerTransactionMax } from '../../platform/engine.ts'
import { inlineBytesMax } from '../contents/interface.ts'
import { firstRow, startOf, together } from './changes.ts'
import { commitBytesMax } from './decisions.ts'
import { type Progress, request } from './requests.ts'
import { runKeyOf, runOf, type RunSpec } from './rows.ts'
import { type PlannedStart, type StartParts, type Starts, templateFor } from './starts.ts'

/** A job has its own row and one in the index. */
const jobsPerCommitMax = operationsPerTransactionMax / 2

/** By key, the runs that were in the way. */
type Clashes = Map<string, { readonly existing: RunSpec; readonly wanted: RunSpec }>

interface Gathered {
  readonly first: PlannedStart
  readonly plans: Map<string, PlannedStart>
  readonly stored: Promise<Clashes>
  sizeBytes: number
}

export class Enqueuer {
  readonly #parts: StartParts
  readonly #starts: Starts
  #open: Gathered | undefined

  constructor(parts: StartParts, starts: Starts) {
    this.#parts = parts
    this.#starts = starts
  }

  add(plan: PlannedStart): Promise<Clashes> {
    const batch = this.#open !== undefined && fits(this.#open, plan) ? this.#open : this.#gather(plan)
    batch.plans.set(plan.key, plan)
    batch.sizeBytes += plan.input.length
    return batch.stored
  }

  #gather(first: PlannedStart): Gathered {
    const { functionName, signal, timeoutMs } = first
    const stored = Promise.resolve().then(() => {
      if (this.#open === batch) this.#open = undefined
      const subject = `enqueue ${functionName}`
      return request(this.#parts.member, { subject, signal, timeoutMs }, (progress) => this.#store(batch, progress))
    })
    const batch: Gathered = { first, plans: new Map(), stored, sizeBytes: 0 }
    return (this.#open = batch)
  }

  async #store({ first, plans }: Gathered, progress: Progress): Promise<Clashes> {
    const { member, contents } = this.#parts
    const destination = await this.#starts.destinationOf(first)
    const nowMs = member.clock.wallMs()
    const clashes: Clashes = new Map()
    while (clashes.size < plans.size) {
      const specs = new Map<string, RunSpec>()
      for (const [key, plan] of plans) {
        if (clashes.has(key)) continue
        const input = plan.input.length > inlineBytesMax ? await contents.store(plan.input, runKeyOf(key)) : plan.input
        specs.set(key, this.#starts.specOf(templateFor(plan, destination), input, nowMs))
      }
      const change = together(...Array.from(specs, ([key, spec]) => startOf(key, firstRow(spec))))
      if ((await progress.transact(change)).succeeded) break
      const then = Array.from(specs.keys(), (key): Operation => ({ kind: 'get', key: runKeyOf(key) }))
      const { reads } = await member.engine.transact({ then })
      for (const { key, row } of reads.filter((entry) => entry !== undefined).map(runOf))
        clashes.set(key, { existing: row, wanted: specs.get(key) as RunSpec })
    }
    return clashes
  }
}

function fits({ first, plans, sizeBytes }: Gathered, plan: PlannedStart): boolean {
  return (
    plans.size < jobsPerCommitMax &&
    sizeBytes + plan.input.length <= commitBytesMax &&
    plan.url === first.url &&
    plan.functionName === first.functionName &&
    plan.settings.job?.queue === first.settings.job?.queue &&
    plan.signal === first.signal &&
    plan.timeoutMs === first.timeoutMs &&
    !plans.has(plan.key)
  )
}
