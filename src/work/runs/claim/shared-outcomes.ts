/**
 * Delivers the outcome of a *shared child* to the runs that await it. A shared child is a run that any number of
 * parents may call, with `onConflict: 'use-existing'`. Their number can exceed what fits into the transaction that ends
 * the child. So each call has a row (`../state/shared-calls.ts`), and the oldest worker delivers the outcomes
 * afterwards.
 *
 * It watches the awaited children, which makes delivery prompt. It also goes through all rows before each sweep of
 * expired runs, which makes delivery certain: no outcome is deleted before its parents have it. It is harmless if two
 * members do this at once.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { encode } from '../../../base/codec/codec.ts'
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead, pagesOf } from '../../../kernel/engine-rows.ts'
import { watchFromNow } from '../../../kernel/follow-prefix.ts'
import type { Entry } from '../../../platform/engine.ts'
import type { RunEntry, Subject } from '../../../platform/run-store.ts'
import { retryInBackground } from '../../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { sharedOutcomeFor } from '../create/children.ts'
import type { RunContext } from '../execute/run-record.ts'
import { noChange, together } from '../state/run-transactions.ts'
import { movedKeyOf } from '../state/moved-runs.ts'
import type { ReplacedRow } from '../state/run-removal.ts'
import {
  type EndedState,
  endOf,
  readableRunOf,
  readRun,
  replacedKeyOf,
  runIdOf,
  type RunRow,
  type StoredRun,
} from '../state/rows.ts'
import {
  callIn,
  callsPrefixIn,
  removalOfCall,
  type SharedCall,
  sharedCallPrefix,
  sharedCallsFeature,
} from '../state/shared-calls.ts'
import { enter } from '../state/transitions.ts'

const callsAtOnce = 128
/** The parents of further children get their outcome with the next pass. */
const watchesMax = 16_384
/** Ignores the errors that concern only one call, or that must not hold up the sweep. The next pass tries again. */
const unlessObstructed = recoverWith(undefined, 'content-missing', 'disk-full', 'state-damaged', 'state-newer')

interface Watch {
  /** A call was added since the rows were read. */
  isStale: boolean
}

export class SharedOutcomes {
  readonly #context: RunContext
  #isInUse = false
  #hasDuty = false
  /** Set while this member is the one that delivers. The watches are keyed by the prefix of each child's rows. */
  #duty: { readonly stopper: SignalSource; readonly watches: Map<string, Watch> } | undefined

  constructor(context: RunContext) {
    this.#context = context
    context.member.onceInUse(sharedCallsFeature, () => {
      this.#isInUse = true
      this.setDuty(this.#hasDuty)
    })
  }

  setDuty(hasDuty: boolean): void {
    this.#hasDuty = hasDuty
    if (!hasDuty) {
      this.#duty?.stopper.abort()
      this.#duty = undefined
    } else if (this.#isInUse && this.#duty === undefined) {
      this.#duty = { stopper: signalSource(), watches: new Map() }
      this.#begin(this.#duty.stopper.signal)
    }
  }

  /**
   * Delivers every outcome that is stored by now, and watches the other children.
   * @param mayBeNew - the system's first shared child may be so new that this member has not heard of it.
   */
  async deliverAll(signal: Signal, mayBeNew = false): Promise<void> {
    if (this.#isInUse || mayBeNew) await this.#deliverBelow(sharedCallPrefix, signal, (prefix) => this.#watch(prefix))
  }

  #begin(signal: Signal): void {
    const { engine } = this.#context.member
    const pass = (): Promise<void> => this.#inBackground(signal, () => this.deliverAll(signal))
    void this.#inBackground(signal, () =>
      watchFromNow(engine, sharedCallPrefix, signal, {
        onListing: (entries) => {
          if (entries.length > 0) void pass()
        },
        onChange: ({ kind, key }) => {
          if (kind === 'put') this.#watch(callsPrefixIn(key))
        },
      }),
    )
  }

  async #inBackground(signal: Signal, work: () => Promise<void>): Promise<void> {
    const { member } = this.#context
    await retryInBackground(member.clock, signal, work).catch((error: unknown) => {
      if (!signal.aborted) reportAs(member, 'deliver the outcomes of shared children', anyOutage)(error)
    })
  }

  #watch(prefix: string): void {
    if (this.#duty === undefined) return
    const { watches, stopper } = this.#duty
    const known = watches.get(prefix)
    if (known !== undefined) known.isStale = true
    if (known !== undefined || watches.size >= watchesMax) return
    const watch = { isStale: true }
    watches.set(prefix, watch)
    const follow = async (): Promise<void> => {
      let subject: Subject | undefined
      do {
        if (subject !== undefined) await this.#context.engine.runs.until(subject, stopper.signal)
        subject = undefined
        watch.isStale = false
        await this.#deliverBelow(prefix, stopper.signal, (_, awaited) => (subject = awaited))
      } while (!stopper.signal.aborted && (subject !== undefined || watch.isStale))
      watches.delete(prefix)
    }
    void this.#inBackground(stopper.signal, follow).finally(() => {
      if (watches.get(prefix) === watch) watches.delete(prefix)
    })
  }

  /**
   * Delivers the outcomes for the calls whose rows have this prefix. A call is read before its child, so it never gets
   * an outcome from before it was made.
   * @param onAwaited - called for each call whose child has not ended.
   */
  async #deliverBelow(
    prefix: string,
    signal: Signal,
    onAwaited: (prefix: string, subject: Subject) => unknown,
  ): Promise<void> {
    const { engine } = this.#context
    for await (const page of pagesOf(engine, prefix))
      for (const entries of chunksOf(page.entries, callsAtOnce)) {
        if (signal.aborted) return
        const calls = entries.flatMap((entry) => callIn(entry).map((call) => ({ entry, call })))
        const found = await engine.runs.read([...new Set(calls.map(({ call }) => call.child.key))])
        const children = new Map(found.map((child) => [child.key, child]))
        const settle = async (entry: Entry, call: SharedCall): Promise<void> => {
          const subject = await this.#settle(entry, call, children.get(call.child.key))
          if (subject !== undefined) onAwaited(callsPrefixIn(entry.key), subject)
        }
        await Promise.all(calls.map(({ entry, call }) => settle(entry, call).catch(unlessObstructed)))
      }
  }

  /** Resolves to what must happen before the call can get an outcome, or to undefined if it has one or was redirected. */
  async #settle(entry: Entry, call: SharedCall, stored: RunEntry | undefined): Promise<Subject | undefined> {
    const child = stored && readableRunOf(stored)
    if (stored !== undefined && child === undefined) return { kind: 'change', key: stored.key, version: stored.version }
    if (child === undefined || runIdOf(child.row) !== call.child.id) {
      await this.#deliver(entry, call, await this.#endOfRemoved(call.child))
      return undefined
    }
    const { key, row, version, isSetAside } = child
    const end = endOf(row)
    // The store counts a stopped run as finished, so a wait for its end would return at once. Wait for a change
    // instead.
    if (end === undefined) return { kind: isSetAside || row.state.kind === 'stopped' ? 'change' : 'end', key, version }
    if (end.successor === undefined) await this.#deliver(entry, call, end, row)
    else await this.#redirect(entry, { ...call, child: { key: end.successor.key, id: end.successor.runId } })
    return undefined
  }

  /**
   * Points the call at the key to which the child has moved (`../execute/late-key.ts`). The write makes the watch look
   * at this call again.
   */
  async #redirect(entry: Entry, call: SharedCall): Promise<void> {
    await this.#context.engine.transact({
      conditions: [asRead(entry.key, entry)],
      then: [{ kind: 'put', key: entry.key, value: encodeRow(call) }],
    })
  }

  async #endOfRemoved({ key, id }: SharedCall['child']): Promise<EndedState> {
    const { engine, contents, member } = this.#context
    const kept = await engine.get(replacedKeyOf(key, id))
    const end = kept && attempt(() => (decodeRow(kept) as ReplacedRow).state)
    const value = end && (await contents.load(end.value).catch(recoverWith(undefined, 'content-missing')))
    if (end !== undefined && value !== undefined) return { ...end, value }
    const message = `The run ${JSON.stringify(key)} was removed before its parent could get its outcome.`
    const error = new CardumenError('cancelled', message, { executed: 'unknown' })
    return enter.ended('abort', member.clock.wallMs(), { kind: 'cancelled', value: encode(error) })
  }

  /** Does nothing if the call has been cancelled or made again since it was read. */
  async #deliver(entry: Entry, call: SharedCall, end: EndedState, child?: RunRow): Promise<void> {
    const { engine } = this.#context
    do {
      const parent = await this.#parentOf(call.parent)
      const delivery = parent && (await sharedOutcomeFor(this.#context, parent, call.outcomeKey, end, child))
      const whileAwaited = { conditions: [asRead(entry.key, entry)], then: [] }
      const change = together(whileAwaited, removalOfCall(entry.key), delivery ?? noChange)
      if ((await engine.transact(change)).succeeded) return
    } while ((await engine.get(entry.key))?.revision === entry.revision)
  }

  /** Undefined if the parent has been removed. */
  async #parentOf({ key, id }: SharedCall['parent']): Promise<StoredRun | undefined> {
    for (const each of [key, movedKeyOf(key, id)]) {
      const run = await readRun(this.#context.engine, each)
      if (run !== undefined && runIdOf(run.row) === id && run.row.isBeingRemoved !== true) return run
    }
    return undefined
  }
}
