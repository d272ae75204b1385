/**
 * The failed messages that do not fit in a subscription's row, in pages that are rows of their own.
 *
 * Pages are numbered as they are written. Those below `retriedBelow` have been retried, and return to the cursor a few
 * at a time. A page changes only in a commit that also changes the cursor's counts, so the cursor's revision guards both.
 */
import { sortableNumber } from '../../base/sortable-number.ts'
import { entriesOf, pagesOf } from '../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../platform/engine.ts'
import { type Cursor, failedIn, type Open, reopen } from './cursor.ts'
import { cursorOf, encodePage, pageOf, prefixOf, subscriptionKeyOf } from './rows.ts'

/** Also the most failed messages that stay in the cursor. */
const pageMessagesMax = 64
const pagesPerCommit = 32
/** Retried pages wait while so many messages of the cursor have failed before, which leaves room for new ones. */
const reopenedMax = 256

interface Page {
  readonly key: string
  readonly messages: readonly Open[]
}

export class FailedPages {
  /** To be committed with the cursor. */
  readonly operations: Operation[] = []
  readonly #engine: Pick<Engine, 'list'>
  readonly #prefix: string
  readonly #cursor: Cursor

  constructor(engine: Pick<Engine, 'list'>, topicId: string, name: string, cursor: Cursor) {
    this.#engine = engine
    this.#prefix = `${prefixOf('failed', topicId)}${name}/${cursor.round}/`
    this.#cursor = cursor
  }

  /** Oldest first. Includes those in the cursor. */
  async *messages(): AsyncGenerator<Open> {
    for await (const page of this.#failed()) yield* page.messages
    yield* failedIn(this.#cursor)
  }

  /** The least number on any page, whether it is failed or retried. */
  async firstNumber(): Promise<number> {
    let first = Infinity
    for await (const entry of entriesOf(this.#engine, this.#prefix))
      first = Math.min(first, ...pageOf(entry).map(({ number }) => number))
    return first
  }

  /** Moves the cursor's failed messages to pages, if there are more than `keptMax`. */
  spill(keptMax = pageMessagesMax): void {
    const cursor = this.#cursor
    const failed = failedIn(cursor)
    if (failed.length <= keptMax) return
    const moved = new Set(failed.slice(0, 2 * pagesPerCommit * pageMessagesMax))
    for (let start = 0; start < moved.size; start += pageMessagesMax) {
      const value = encodePage(failed.slice(start, start + pageMessagesMax))
      this.operations.push({ kind: 'put', key: this.#keyOf(cursor.pages.next++), value })
    }
    cursor.pages.failed += moved.size
    cursor.open = cursor.open.filter((message) => !moved.has(message))
  }

  /** Returns some retried messages to the cursor, if it has room. */
  async reopenRetried(): Promise<void> {
    const cursor = this.#cursor
    const { pages } = cursor
    if (cursor.open.filter(({ state, failedAtMs }) => state === 'due' && failedAtMs !== 0).length >= reopenedMax) return
    const { entries } = await this.#engine.list(this.#prefix, { entriesMax: reopenedMax / pageMessagesMax })
    const retried = entries.filter(({ key }) => key < this.#keyOf(pages.retriedBelow))
    const messages = retried.flatMap(pageOf)
    for (const { key } of retried) this.operations.push({ kind: 'delete', key })
    reopen(cursor, messages)
    pages.retried -= messages.length
    if (retried.length > 0) return
    // What is still counted was on a damaged page.
    cursor.expired += pages.retried
    pages.retried = 0
  }

  /** Drops the messages before `first`, up to the first page that has none. The others follow when it has gone. */
  async expire(first: number, pagesMax = pagesPerCommit): Promise<void> {
    const { pages } = this.#cursor
    if (pages.expiredBelow >= first) return
    for await (const page of this.#failed()) {
      if (this.operations.length >= pagesMax) return
      const kept = page.messages.filter(({ number }) => number >= first)
      if (kept.length > 0 && kept.length === page.messages.length) break
      this.#cursor.expired += page.messages.length - kept.length
      this.#rewrite(page, kept)
    }
    pages.expiredBelow = first
  }

  /** Returns how many there were. */
  retryAll(): number {
    const cursor = this.#cursor
    const { pages } = cursor
    // The newest failures are in the cursor, and must not overtake those on pages.
    if (pages.failed + pages.retried > 0) this.spill(0)
    const count = pages.failed + failedIn(cursor).length
    reopen(cursor, failedIn(cursor))
    Object.assign(pages, { retriedBelow: pages.next, retried: pages.retried + pages.failed, failed: 0 })
    return count
  }

  /** Removes and returns as many failed messages as one commit can. */
  async takeSome(): Promise<Open[]> {
    const cursor = this.#cursor
    const taken = failedIn(cursor)
    cursor.open = cursor.open.filter(({ state }) => state !== 'failed')
    for await (const page of this.#failed()) {
      if (this.operations.length >= pagesPerCommit) return taken
      taken.push(...page.messages)
      this.#rewrite(page, [])
    }
    cursor.pages.failed = 0
    return taken
  }

  /** Removes and returns this message, if it has failed. */
  async take(number: number): Promise<Open[]> {
    const cursor = this.#cursor
    const isOther = (message: Open): boolean => message.number !== number
    const inCursor = failedIn(cursor).find((message) => !isOther(message))
    if (inCursor !== undefined) {
      cursor.open = cursor.open.filter(isOther)
      return [inCursor]
    }
    for await (const page of this.#failed()) {
      if (page.messages.every(isOther)) continue
      this.#rewrite(page, page.messages.filter(isOther))
      return page.messages.filter((message) => !isOther(message))
    }
    return []
  }

  async *#failed(): AsyncGenerator<Page> {
    const { failed, retriedBelow } = this.#cursor.pages
    let after = retriedBelow === 0 ? this.#prefix : this.#keyOf(retriedBelow - 1)
    for (let hasMore = failed > 0; hasMore;) {
      const { entries, more } = await this.#engine.list(this.#prefix, { after, entriesMax: pagesPerCommit })
      for (const entry of entries) yield { key: entry.key, messages: pageOf(entry) }
      after = entries.at(-1)?.key ?? after
      hasMore = more
    }
  }

  #rewrite({ key, messages }: Page, kept: readonly Open[]): void {
    this.#cursor.pages.failed -= messages.length - kept.length
    this.operations.push(kept.length === 0 ? { kind: 'delete', key } : { kind: 'put', key, value: encodePage(kept) })
  }

  #keyOf(page: number): string {
    return this.#prefix + sortableNumber(page)
  }
}

/** Removes the pages that a replay or a removal of the subscription has left behind. */
export async function removeStalePages(engine: Engine, topicId: string, name: string): Promise<void> {
  const prefix = `${prefixOf('failed', topicId)}${name}/`
  for await (const { entries } of pagesOf(engine, prefix)) {
    if (entries.length === 0) return
    const row = await engine.get(subscriptionKeyOf(topicId, name))
    const current = row && `${prefix}${cursorOf(row).round}/`
    const stale = entries.filter(({ key }) => current === undefined || !key.startsWith(current))
    await Promise.all(stale.map(({ key }) => engine.delete(key)))
  }
}
