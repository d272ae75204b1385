/** Reads many rows of the engine in pages, and lets the member's other work run in between. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Entry } from '../../platform/engine.ts'
import type { PartName, RunEntry, RunPart, SearchedTable, SearchPosition } from '../../platform/run-store.ts'

/** Larger pages are faster, but make the heap grow. */
const smallRowsPerPage = 128
/** For rows that may have a megabyte each. */
const anyRowsPerPage = 32
/** A page costs about as much as this many rows. */
const rowsPerRequest = 20

type Row = Pick<Entry, 'key' | 'value'>

export class Scanner {
  readonly #member: Pick<Member, 'engine' | 'clock'>
  readonly #signal: Signal | undefined
  #rowsSincePause = 0

  constructor(member: Pick<Member, 'engine' | 'clock'>, signal?: Signal) {
    this.#member = member
    this.#signal = signal
  }

  /** For small rows. @param afterKey - leaves out the keys up to this one. */
  async *pages(prefix: string, afterKey?: string): AsyncGenerator<readonly Entry[]> {
    for (let after = afterKey; ;) {
      const { entries, more } = await this.#page(prefix, after, smallRowsPerPage)
      yield entries
      if (!more) return
      after = entries.at(-1)?.key
    }
  }

  /**
   * Yields at least the rows that contain one of the needles.
   * @param skipped - prefixes of keys that continue with a digit or an ASCII letter.
   */
  async *keysWith(needles: readonly Uint8Array[], skipped: readonly string[]): AsyncGenerator<Row> {
    const skippedAt = (key: string): string | undefined =>
      skipped.find((prefix) => key.startsWith(prefix) && key < `${prefix}~`)
    if (this.#member.engine.runs.searchBytes !== undefined) {
      for await (const row of this.#search('keys', needles)) if (skippedAt(row.key) === undefined) yield row
      return
    }
    for (let after: string | undefined; ;) {
      const { entries, more } = await this.#page('', after, anyRowsPerPage)
      yield* entries.filter(({ key }) => skippedAt(key) === undefined)
      if (!more) return
      const last = entries.at(-1)?.key ?? ''
      const prefix = skippedAt(last)
      after = prefix === undefined ? last : `${prefix}~`
    }
  }

  /** Yields at least what `RunStore.searchBytes` finds in these tables of the runs. */
  async *runsWith(needles: readonly Uint8Array[], tables: readonly SearchedTable[]): AsyncGenerator<Row> {
    if (this.#member.engine.runs.searchBytes !== undefined) {
      for (const table of tables) yield* this.#search(table, needles)
      return
    }
    for await (const { key, facts, input, details } of this.runs()) {
      yield { key: [key, facts.group, ...(facts.tags ?? [])].join(' '), value: details }
      yield { key: '', value: input }
    }
    for await (const { name, value } of this.runParts()) yield { key: name, value }
  }

  async *#search(table: SearchedTable, needles: readonly Uint8Array[]): AsyncGenerator<Row> {
    let from: SearchPosition | undefined
    do {
      await this.pause()
      const piece = await this.#member.engine.runs.searchBytes?.(table, needles, from)
      yield* piece?.found ?? []
      from = piece?.next
    } while (from !== undefined)
  }

  async *runs(): AsyncGenerator<RunEntry> {
    for (let after: RunEntry | undefined; ;) {
      await this.pause()
      const page = { by: 'key', after: after && { key: after.key }, runsMax: smallRowsPerPage } as const
      const runs = await this.#member.engine.runs.find({}, page)
      yield* runs
      if (runs.length < page.runsMax) return
      after = runs.at(-1)
    }
  }

  async *runParts(): AsyncGenerator<RunPart & PartName> {
    for (let after: PartName | undefined; ;) {
      await this.pause()
      const parts = await this.#member.engine.runs.allParts(after, smallRowsPerPage)
      yield* parts
      after = parts.at(-1)
      if (after === undefined) return
    }
  }

  async pause(): Promise<void> {
    this.#rowsSincePause = 0
    await sleep(this.#member.clock, 0, this.#signal)
  }

  async #page(
    prefix: string,
    after: string | undefined,
    entriesMax: number,
  ): Promise<{ readonly entries: readonly Entry[]; readonly more: boolean }> {
    if (this.#signal?.aborted === true)
      throw new CardumenError('cancelled', 'The pass was interrupted.', { cause: this.#signal.reason })
    if (this.#rowsSincePause >= smallRowsPerPage) await this.pause()
    const page = await this.#member.engine.list(prefix, { entriesMax, ...(after !== undefined && { after }) })
    this.#rowsSincePause += rowsPerRequest + page.entries.length
    return page
  }
}
