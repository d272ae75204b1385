/**
 * Stores the runs that a program starts, each in its own transaction. The engine may commit several together.
 *
 * The jobs of one queue are sent in the order of their starts, even if the program does not await each start.
 */
import { isCardumenError, recoverWith } from '../../../../base/cardumen-error.ts'
import type { TransactionResult } from '../../../../platform/engine.ts'
import { rowNameOf } from '../../../../platform/run-store.ts'
import { type Request, request, type WriteGuard } from '../../../../store/request.ts'
import { cancelRun } from '../cancel-and-retry.ts'
import { type KnownWorkers, whileWorker } from '../code/workers.ts'
import { cancellingRun, retryWhileCancelling } from '../state/cancelling.ts'
import { type RunChange, startOf, together } from '../state/changes.ts'
import { enforceDeadline } from '../state/deadlines.ts'
import { readRun, type StoredRun } from '../state/rows.ts'
import {
  type Destination,
  type PlannedStart,
  type RunTemplate,
  type Started,
  type StartParts,
  type Starts,
  templateFor,
} from './starts.ts'

/** Starts beyond these limits wait, since the engine refuses writes when too many are unanswered. */
const startsAtOnce = 4_096
const bytesAtOnce = 32 * 1_048_576

type Parts = StartParts & { readonly workers: KnownWorkers; readonly starts: Starts }

export class Starter {
  readonly #parts: Parts
  /** Each queue's promise resolves when its latest start has been sent or has failed. */
  readonly #sent = new Map<unknown, Promise<void>>()
  /** By key, the latest start that waits for the end of a cancelled run. */
  readonly #successors = new Map<string, Promise<unknown>>()
  readonly #waiting = new Map<number, { readonly sizeBytes: number; admit(): void }>()
  #arrivedCount = 0
  #admittedCount = 0
  #openCount = 0
  #openBytes = 0
  /** The starts of one turn of the event loop share their check of module and queue. */
  #shared: { readonly plan: PlannedStart; readonly destination: Promise<Destination> } | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  async start(plan: PlannedStart, asked: Request): Promise<Started> {
    const { member } = this.#parts
    const queue = plan.settings.job?.queue
    // Starts without a queue need an order only if they have the same key.
    const line = queue ?? plan.key
    const earlier = this.#sent.get(line)
    const { promise: sent, resolve: onSent } = Promise.withResolvers<void>()
    this.#sent.set(line, sent)
    const admitted = this.#enter(plan.input.length)
    try {
      // The default timeout limits the wait for the engine, so it must not include the wait for admission.
      if ((asked.signal ?? asked.timeoutMs) === undefined) await admitted
      return await request(member, asked, async (guard) => {
        const [destination] = await Promise.all([this.#destinationOf(plan), earlier, admitted])
        const template = templateFor(plan, destination)
        const startedAtMs = member.clock.wallMs()
        try {
          if (plan.replace === undefined || !this.#successors.has(plan.key))
            return await this.#store(plan, template, startedAtMs, guard, onSent)
        } catch (error) {
          if (!isCardumenError(error, 'run-cancelling')) throw error
        }
        // Later jobs of the queue need not wait for this cleanup.
        onSent()
        return await this.#afterCleanup(plan.key, guard, () => this.#store(plan, template, startedAtMs, guard, onSent))
      })
    } finally {
      void admitted.then(() => this.#leave(plan.input.length))
      void Promise.resolve(earlier).then(() => {
        onSent()
        if (this.#sent.get(line) === sent) this.#sent.delete(line)
      })
    }
  }

  /** The starts that wait for one key keep their order. */
  async #afterCleanup(key: string, guard: WriteGuard, store: () => Promise<Started>): Promise<Started> {
    const stored = Promise.allSettled([this.#successors.get(key)]).then(() =>
      retryWhileCancelling(this.#parts.member.clock, guard, store),
    )
    this.#successors.set(key, stored)
    try {
      return await stored
    } finally {
      if (this.#successors.get(key) === stored) this.#successors.delete(key)
    }
  }

  /** The first attempt expects the key to be free, which saves a read. */
  async #store(
    plan: PlannedStart,
    template: RunTemplate,
    startedAtMs: number,
    guard: WriteGuard,
    onSent: () => void,
  ): Promise<Started> {
    const { member, contents, workers, starts } = this.#parts
    const { key, startId } = plan
    const send = (change: RunChange): Promise<TransactionResult> => {
      const committed = guard.transact(change)
      // A start with `replace` holds back the next start until it has finished, so that the last start wins.
      if (plan.replace === undefined) onSent()
      return committed
    }
    let existing: StoredRun | undefined
    for (;;) {
      const spec = starts.specOf(template, await contents.store(plan.input, rowNameOf(key)), startedAtMs, startId)
      const decision = await starts.decide(existing, spec, plan)
      if (decision.kind === 'existing') return decision
      existing = undefined
      if (decision.kind === 'again') continue
      if (decision.kind === 'end-first') {
        if (decision.isCancelling)
          await enforceDeadline({ ...this.#parts, engine: member.engine }, decision.run, member.clock.wallMs())
        else await cancelRun(this.#parts, key, false, guard).catch(recoverWith(false, 'run-unknown'))
        throw cancellingRun(key)
      }
      const { succeeded } = await workers.withClaims(async (claim) => {
        if (decision.kind === 'replace') return await send(decision.change)
        const claimed = decision.row.state.kind === 'ready' ? await claim?.(key, decision.row) : undefined
        return await send(
          claimed ? together(whileWorker(member.address), startOf(key, claimed)) : startOf(key, decision.row),
        )
      })
      if (succeeded) return { isNew: true, runId: startId }
      existing = await readRun(member.engine, key)
    }
  }

  #destinationOf(plan: PlannedStart): Promise<Destination> {
    if (this.#shared !== undefined && goTogether(this.#shared.plan, plan)) return this.#shared.destination
    const destination = this.#parts.starts.destinationOf(plan)
    this.#shared = { plan, destination }
    void Promise.resolve().then(() => (this.#shared = undefined))
    return destination
  }

  #enter(sizeBytes: number): Promise<void> {
    const admitted = new Promise<void>((admit) => this.#waiting.set(this.#arrivedCount++, { sizeBytes, admit }))
    this.#admitWaiting()
    return admitted
  }

  #leave(sizeBytes: number): void {
    this.#openCount--
    this.#openBytes -= sizeBytes
    this.#admitWaiting()
  }

  #admitWaiting(): void {
    while (this.#openCount < startsAtOnce && this.#openBytes < bytesAtOnce) {
      const next = this.#waiting.get(this.#admittedCount)
      if (next === undefined) return
      this.#waiting.delete(this.#admittedCount++)
      this.#openCount++
      this.#openBytes += next.sizeBytes
      next.admit()
    }
  }
}

function goTogether(first: PlannedStart, plan: PlannedStart): boolean {
  return (
    plan.url === first.url &&
    plan.settings.job?.queue === first.settings.job?.queue &&
    plan.signal === first.signal &&
    plan.timeoutMs === first.timeoutMs
  )
}
