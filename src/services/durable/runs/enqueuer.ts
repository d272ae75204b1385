/**
 * Stores the jobs that are started together, with one check of module and queue, one timer and one transaction for each
 * batch. A key that is in use fails only its own start.
 */
import { type CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { type Entry, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { tagsMax } from '../../../platform/job-options.ts'
import { inlineBytesMax } from '../../contents/interface.ts'
import { firstRow, type RunChange, startOf, together } from './changes.ts'
import { commitBytesMax } from './decisions.ts'
import { type WriteGuard, request } from '../../../store/request.ts'
import { operationsPerReplacementMax } from './key-reuse.ts'
import { isUnreadable, readRunEntries, runKeyOf, runOf, runPrefix, type RunSpec } from './rows.ts'
import {
  type Destination,
  type PlannedStart,
  type Started,
  type StartParts,
  type Starts,
  templateFor,
} from './starts.ts'

/** By key, the runs that were in the way, or why the start is refused. */
type Clashes = Map<string, Started | CardumenError>

interface Gathered {
  readonly first: PlannedStart
  readonly plans: Map<string, PlannedStart>
  readonly stored: Promise<Clashes>
  sizeBytes: number
  operations: number
}

export class Enqueuer {
  readonly #parts: StartParts
  readonly #starts: Starts
  /** By queue, resolves when its latest batch has been sent or has failed. The next one must not overtake it. */
  readonly #sent = new Map<unknown, Promise<void>>()
  #open: Gathered | undefined

  constructor(parts: StartParts, starts: Starts) {
    this.#parts = parts
    this.#starts = starts
  }

  add(plan: PlannedStart): Promise<Clashes> {
    const batch = this.#open !== undefined && fits(this.#open, plan) ? this.#open : this.#gather(plan)
    batch.plans.set(plan.key, plan)
    batch.sizeBytes += plan.input.length
    batch.operations += operationsOf(plan)
    return batch.stored
  }

  #gather(first: PlannedStart): Gathered {
    const { functionName, signal, timeoutMs } = first
    const queue = first.settings.job?.queue
    const earlier = this.#sent.get(queue)
    const { promise: sent, resolve: onSent } = Promise.withResolvers<void>()
    this.#sent.set(queue, sent)
    const stored = Promise.resolve().then(async () => {
      if (this.#open === batch) this.#open = undefined
      const asked = { subject: `enqueue ${functionName}`, signal, timeoutMs }
      try {
        return await request(this.#parts.member, asked, async (progress) => {
          const [destination] = await Promise.all([this.#starts.destinationOf(first), earlier])
          return await this.#store(batch, destination, progress, onSent)
        })
      } finally {
        onSent()
        if (this.#sent.get(queue) === sent) this.#sent.delete(queue)
      }
    })
    const batch: Gathered = { first, plans: new Map(), stored, sizeBytes: 0, operations: 0 }
    return (this.#open = batch)
  }

  async #store(
    { plans }: Gathered,
    destination: Destination,
    progress: WriteGuard,
    onSent: () => void,
  ): Promise<Clashes> {
    const { member, contents } = this.#parts
    const nowMs = member.clock.wallMs()
    const clashes: Clashes = new Map()
    const specs = new Map<string, RunSpec>()
    for (const [key, plan] of plans)
      specs.set(key, this.#starts.specOf(templateFor(plan, destination), plan.input, nowMs, plan.startId))
    const replacements = new Map<string, RunChange>()
    // Of several starts that replace each other, the last must win.
    const mayBeOvertaken = [...plans.values()].every(({ replace }) => replace === undefined)
    while (specs.size > 0) {
      for (const [key, spec] of specs) {
        const { input } = plans.get(key) as PlannedStart
        if (input.length > inlineBytesMax)
          specs.set(key, { ...spec, input: await contents.store(input, runKeyOf(key)) })
      }
      const changes = Array.from(specs, ([key, spec]) => replacements.get(key) ?? startOf(key, firstRow(spec)))
      const committed = progress.transact(together(...changes))
      if (mayBeOvertaken) onSent()
      if ((await committed).succeeded) break
      replacements.clear()
      const meet = async (entry: Entry): Promise<void> => {
        const key = entry.key.slice(runPrefix.length)
        const next = await this.#meet(entry, specs.get(key) as RunSpec, plans.get(key) as PlannedStart)
        if (next === undefined) return
        if ('change' in next) return void replacements.set(key, next.change)
        clashes.set(key, next)
        specs.delete(key)
      }
      await Promise.all((await readRunEntries(member.engine, [...specs.keys()])).map(meet))
    }
    return clashes
  }

  async #meet(
    entry: Entry,
    spec: RunSpec,
    plan: PlannedStart,
  ): Promise<Awaited<ReturnType<Starts['meet']>> | CardumenError> {
    try {
      return await this.#starts.meet(runOf(entry), spec, plan)
    } catch (error) {
      if (isCardumenError(error, 'run-exists') || isUnreadable(error)) return error
      throw error
    }
  }
}

/** A job has its own row, one in the index, one for its deadline and one for each tag. The run that it replaces may have others. */
function operationsOf({ replace, deadlineMs, settings }: PlannedStart): number {
  const tags = settings.tags?.length ?? 0
  if (replace?.includes('pending') === true) return operationsPerReplacementMax + tagsMax + tags
  return (deadlineMs === Infinity ? 2 : 3) + tags
}

function fits({ first, plans, sizeBytes, operations }: Gathered, plan: PlannedStart): boolean {
  return (
    operations + operationsOf(plan) <= operationsPerTransactionMax &&
    sizeBytes + plan.input.length <= commitBytesMax &&
    plan.url === first.url &&
    plan.functionName === first.functionName &&
    plan.settings.job?.queue === first.settings.job?.queue &&
    plan.signal === first.signal &&
    plan.timeoutMs === first.timeoutMs &&
    !plans.has(plan.key)
  )
}
