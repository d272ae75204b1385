/**
 * The stored numbers behind events and signalling semaphores. Members change them by compare-and-set, and wait with a watch.
 *
 *     counter/<id>/value           the number, and the resource that it belongs to
 *     counter-receipt/<address>    the number of that member's last write, under its lease
 *
 * A member makes one change at a time. So its calls take effect in their order even if they are not awaited, and one
 * receipt is enough to tell whether a write whose answer was lost has been committed.
 */
import { BackgroundErrors, reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../base/signal.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { type CloseOptions, ClosingTime } from '../../kernel/closing-time.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Entry, TransactionResult } from '../../platform/engine.ts'
import { request, type RequestOptions, type WriteGuard } from '../../core/store/engine-request.ts'
import { retryCall } from '../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { readResource, resourceIs, type Resources, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'

/** A wait checks its capability again after this long. The timer also keeps the process alive. */
const lookAgainMs = 30_000
/** The time for the one try of a wait with `timeoutMs: 0`. */
const answerMsMax = 6_000

export interface Counter {
  readonly target: ResourceTarget
  readonly kind: 'signalling semaphore' | 'event'
  /** Its value until the first change. */
  readonly initial: number
}

interface Rule {
  readonly operation: string
  readonly right: 'read' | 'modify'
  /** Returns the new value, or undefined if the rule does not apply to the current value. */
  readonly next: (value: number) => number | undefined
  readonly waits?: boolean
  /** Reverses a change that was committed after its caller had given up. */
  readonly undo?: (value: number) => number
}

interface CounterRow {
  /** A resource that is created again has the same id, but another object number. */
  readonly object: number
  readonly value: number
}

interface Loaded {
  readonly resource: Resource
  readonly entry: Entry | undefined
  readonly value: number
  readonly at: number
}

/** The row that a rule did not apply to, and the revision at which it was read. */
interface Obstacle {
  readonly key: string
  readonly at: number
}

export class Counters {
  readonly #member: Member
  readonly #resources: Resources
  #lastTurn: Promise<unknown> = Promise.resolve()
  #reversals: Promise<unknown> = Promise.resolve()
  #writes = 0
  #closingTime: ClosingTime | undefined

  constructor(member: Member, resources: Resources) {
    this.#member = member
    this.#resources = resources
  }

  get background(): BackgroundErrors {
    return this.#member.background
  }

  async read(counter: Counter, operation: string): Promise<number> {
    let seen = 0
    const next = (value: number): number => {
      seen = value
      return value
    }
    await this.apply(counter, { operation, right: 'read', next })
    return seen
  }

  /** Resolves to whether the rule has applied. */
  async apply(counter: Counter, rule: Rule, options: RequestOptions = {}): Promise<boolean> {
    const { operation: subject, waits = false, undo } = rule
    const { signal, timeoutMs = waits ? Infinity : undefined } = options
    if (waits && timeoutMs === 0) {
      if (await this.apply(counter, { ...rule, waits: false }, { signal, timeoutMs: answerMsMax })) return true
      throw new CardumenError('timed-out', `${subject}: It would have to wait, and timeoutMs is 0.`)
    }
    let last: Promise<boolean> | undefined
    try {
      return await request(this.#member, { subject, signal, timeoutMs }, (guard) => {
        last = this.#untilApplied(counter, rule, guard)
        return last
      })
    } catch (error) {
      if (undo !== undefined) {
        const reversal = { operation: subject, right: rule.right, next: undo }
        const reversed = last
          // The caller has got its error, or has stopped waiting for it.
          ?.catch(() => false)
          .then((isApplied) => isApplied && this.apply(counter, reversal, { timeoutMs: Infinity }))
          .catch(reportAs(this.#member, 'return the units of a cancelled acquire', ['object-unknown']))
        this.#reversals = this.#reversals.then(() => reversed)
      }
      throw error
    }
  }

  /** Writes the row before deleting it, which wakes the waiters even if the counter had no row yet. */
  async remove(id: string, removeResource: () => Promise<unknown>): Promise<void> {
    const { engine, ownership } = this.#member
    await removeResource()
    await engine.put(keyOf(id), encodeRow({ object: 0, value: 0 } satisfies CounterRow), { lease: ownership.leaseId })
    await engine.delete(keyOf(id))
  }

  /** Starts the time that `close` may take, or shortens it. */
  limitClosing(options: CloseOptions): void {
    this.#closingTime ??= new ClosingTime(this.#member.clock, options)
    this.#closingTime.shorten(options)
  }

  /** Waits for the changes that were not awaited. */
  async close(): Promise<void> {
    this.#closingTime ??= new ClosingTime(this.#member.clock, {})
    await this.#closingTime.allows(this.#lastTurn.then(() => this.#reversals))
  }

  async #untilApplied(counter: Counter, rule: Rule, guard: WriteGuard): Promise<boolean> {
    for (;;) {
      const turn = this.#lastTurn.then(() => this.#tryRule(counter, rule, guard))
      this.#lastTurn = turn.catch(() => undefined)
      const obstacle = await turn
      if (obstacle === undefined || rule.waits !== true) return obstacle === undefined
      guard.obstacle = counter.kind === 'event' ? 'The event was not set.' : 'The semaphore had too few units.'
      using stopper = linkedSignal(guard.signal)
      const changed = this.#untilChanged(obstacle, stopper.signal)
      if (await settlesWithin(this.#member.clock, lookAgainMs, changed, stopper.signal))
        await changed.catch(recoverWith(0, 'compacted'))
    }
  }

  async #untilChanged({ key, at }: Obstacle, signal: Signal): Promise<void> {
    for await (const { changes } of this.#member.engine.watch(key, { from: revision(at + 1), signal }))
      if (changes.length > 0) return
  }

  async #tryRule(counter: Counter, rule: Rule, guard: WriteGuard): Promise<Obstacle | undefined> {
    const { ownership, address } = this.#member
    for (;;) {
      const { resource, entry, value, at } = await this.#load(counter, rule, guard)
      const key = keyOf(resource.id)
      const next = rule.next(value)
      if (next === undefined || guard.isGivenUp) return { key, at }
      if (next === value) return undefined
      const receipt = { key: `counter-receipt/${address}`, value: encodeRow({ write: ++this.#writes }) }
      const send = (): Promise<TransactionResult> =>
        ownership.transact({
          conditions: [
            entry === undefined ? { kind: 'absent', key } : { kind: 'revision', key, equals: entry.revision },
            resourceIs(resource.object, resource),
          ],
          then: [
            { kind: 'put', key, value: encodeRow({ object: resource.object, value: next } satisfies CounterRow) },
            { kind: 'put', ...receipt, lease: ownership.leaseId },
          ],
          otherwise: [{ kind: 'get', key: receipt.key }],
        })
      const { succeeded, reads } = await guard.write(send)
      if (succeeded || (reads[0] !== undefined && equalBytes(reads[0].value, receipt.value))) return undefined
    }
  }

  /** Retries without giving up its position, so that later calls cannot overtake it while the engine is unavailable. */
  #load({ target, kind, initial }: Counter, { right, operation }: Rule, { signal }: WriteGuard): Promise<Loaded> {
    const member = this.#member
    const { engine, clock } = member
    const use = { rights: rights[right], operation }
    const asker = { clock, hasLeft: () => member.endError !== undefined }
    return retryCall(
      asker,
      { mayRunTwice: true, signal, timeoutMs: Infinity, isWorthAnother: isTemporary },
      async () => {
        if (member.endError !== undefined) throw member.endError
        const resource =
          this.#resources.cached(target, kind, use) ?? (await this.#resources.open(target, kind, use, { signal }))
        const { entries, revision: at } = await engine.list(keyOf(resource.id))
        const row = entries[0] && (decodeRow(entries[0]) as CounterRow)
        const isStored = row?.object === resource.object
        if (!isStored && (await readResource(engine, resource.object)) === undefined)
          throw new CardumenError('object-unknown', `${resource.path} was destroyed.`)
        return { resource, entry: entries[0], value: isStored ? row.value : initial, at }
      },
    )
  }
}

function keyOf(id: string): string {
  return `counter/${id}/value`
}
