/**
 * Follows an index of alarms or schedules by time, and offers the keys that are due. It keeps only the time of the next
 * one in memory, and reads the engine only when that time has come. Refused keys do not hold up those behind them.
 */
import type { Signal } from '../../base/signal.ts'
import { sortableDigits, sortableNumber } from '../../base/sortable-number.ts'
import { watchFromNow } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Cancel } from '../../platform/clock.ts'
import type { Entry } from '../../platform/engine.ts'
import { pause, retryInBackground, retryWhile } from './retry.ts'

/** Usually few keys are due, so the first page is small. */
const firstPageEntries = 32
const keysPerOfferMax = 512
/** The wall clock may jump, and timers stand still while a machine is suspended. */
const timerTrustedMs = 1_000
/** Delay after an error that is not an outage. */
const retryDelayMs = 1_000

export function timedKey(prefix: string, atMs: number, key: string): string
export function timedKey(prefix: string, atMs: number | undefined, key: string): string | undefined
export function timedKey(prefix: string, atMs: number | undefined, key: string): string | undefined {
  if (atMs === undefined) return undefined
  return `${prefix}${sortableNumber(atMs)}/${key}`
}

/** Reads an index key of the form PREFIX TIME/KEY. */
export function parseTimedKey(prefix: string, indexKey: string): { readonly atMs: number; readonly key: string } {
  const end = prefix.length + sortableDigits
  return { atMs: Number(indexKey.slice(prefix.length, end)), key: indexKey.slice(end + 1) }
}

export interface DueIndexOptions {
  /** Names the work in a warning, after "could not". */
  readonly task: string
  readonly prefix: string
  readonly signal: Signal
  /** Resolves to the number of keys that were taken. */
  offer(keys: readonly string[], indexKeys: readonly string[]): Promise<number>
  /** Called when no key of an offer was taken. Resolves to the number of rows that it has removed from the index. */
  onRefused?(keys: readonly string[], indexKeys: readonly string[]): Promise<number>
}

export class DueIndex {
  readonly #member: Member
  readonly #options: DueIndexOptions
  #nextAtMs = Number.POSITIVE_INFINITY
  /**
   * No known row sorts before this key. Listing from the prefix would scan all deleted rows that are not vacuumed yet.
   */
  #cursor: string | undefined
  #cancelTimer: Cancel | undefined
  #isOffering = false

  constructor(member: Member, options: DueIndexOptions) {
    this.#member = member
    this.#options = options
  }

  /** Continues until the signal aborts. */
  start(): void {
    void this.#untilDone(() => this.#watch())
  }

  /** No error ends the work, since nothing else would find what is due. */
  #untilDone(work: () => Promise<void>): Promise<void> {
    const member = this.#member
    const { task, signal } = this.#options
    const isWanted = (): boolean => !signal.aborted && member.endError === undefined
    return retryWhile(member, task, retryDelayMs, isWanted, () => retryInBackground(member.clock, signal, work))
  }

  #watch(): Promise<void> {
    return watchFromNow(this.#member.engine, this.#options.prefix, this.#options.signal, {
      onListing: ([first]) => {
        if (first !== undefined) this.#note(first.key)
      },
      onChange: ({ kind, key }) => {
        if (kind === 'put') this.#note(key)
      },
    })
  }

  #note(indexKey: string): void {
    const atMs = this.#dueAtMs(indexKey)
    this.#moveCursorBack(indexKey)
    if (atMs >= this.#nextAtMs) return
    this.#nextAtMs = atMs
    this.#look()
  }

  #moveCursorBack(indexKey: string): void {
    const before = indexKey.slice(0, Math.min(indexKey.length - 1, this.#options.prefix.length + sortableDigits))
    if (this.#cursor === undefined || before < this.#cursor) this.#cursor = before
  }

  #look(): void {
    const { clock } = this.#member
    const { signal } = this.#options
    this.#cancelTimer?.()
    if (this.#isOffering || signal.aborted || this.#nextAtMs === Number.POSITIVE_INFINITY) return
    const leftMs = this.#nextAtMs - clock.wallMs()
    if (leftMs > 0) {
      this.#cancelTimer = clock.after(Math.min(Math.ceil(leftMs), timerTrustedMs), () => this.#look(), {
        background: true,
      })
      return
    }
    this.#isOffering = true
    void this.#untilDone(() => this.#offerAllDue()).then(() => {
      this.#isOffering = false
      if (this.#member.endError === undefined) this.#look()
    })
  }

  async #offerAllDue(): Promise<void> {
    const { engine, clock } = this.#member
    const { prefix, signal } = this.#options
    let entriesMax = firstPageEntries
    let refusals = 0
    while (!signal.aborted) {
      this.#nextAtMs = Number.POSITIVE_INFINITY
      const after = this.#cursor ?? ''
      this.#cursor = undefined
      const { entries } = await engine.list(prefix, { after, entriesMax }).catch((error: unknown) => {
        this.#cursor = ''
        throw error
      })
      if (entries[0] !== undefined) this.#moveCursorBack(entries[0].key)
      const nowMs = clock.wallMs()
      const due = entries.filter(({ key }) => this.#dueAtMs(key) <= nowMs)
      if (due.length === 0) {
        if (entries[0] !== undefined) this.#note(entries[0].key)
        return
      }
      const taken = await this.#offer(due)
      entriesMax = Math.min(keysPerOfferMax, Math.max(firstPageEntries, 4 * taken))
      if (taken > 0) refusals = 0
      else await pause(clock, refusals++, signal)
    }
  }

  async #offer(first: readonly Entry[]): Promise<number> {
    const { engine, clock } = this.#member
    const { prefix, signal } = this.#options
    let due = first
    for (;;) {
      const after = due.at(-1)?.key
      if (after === undefined) return 0
      const indexKeys = due.map(({ key }) => key)
      const keys = indexKeys.map((key) => parseTimedKey(prefix, key).key)
      let taken = await this.#options.offer(keys, indexKeys)
      if (taken === 0) taken = (await this.#options.onRefused?.(keys, indexKeys)) ?? 0
      if (taken > 0 || signal.aborted) return taken
      const { entries } = await engine.list(prefix, { after, entriesMax: Math.min(keysPerOfferMax, 2 * due.length) })
      due = entries.filter(({ key }) => this.#dueAtMs(key) <= clock.wallMs())
    }
  }

  #dueAtMs(indexKey: string): number {
    return parseTimedKey(this.#options.prefix, indexKey).atMs
  }
}
