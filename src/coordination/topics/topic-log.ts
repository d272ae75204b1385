/** The messages of one topic in the engine: finds them by number or time, and removes expired ones. */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { attempt } from '../../base/thrown.ts'
import { entriesOf, pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { SharedReads } from '../../core/store/shared-reads.ts'
import { firstUnacknowledgedIn, prune } from './cursor.ts'
import { expiredText } from './description.ts'
import { FailedPages } from './failed-pages.ts'
import {
  cursorOf,
  type Head,
  idKeyOf,
  prefixOf,
  type Row,
  type LogSegment,
  segmentKeyOf,
  segmentOf,
  segmentsFrom,
  subscriptionKeyOf,
  type TopicLocation,
} from './rows.ts'
import { SharedRow } from './shared-row.ts'

const retentionMsDefault = 7 * 86_400_000
const sweepEveryMs = 10_000
const segmentsPerRead = 32
const tokenBytes = 8
const warnEveryMs = 600_000
const warningsKeptMax = 1_024

export function drawToken({ crypto }: Member): string {
  return crypto.randomBytes(tokenBytes).toHex()
}

/** Unless a program has stated the retention, a message outlasts it until every subscription has dealt with it. */
function keepsUnacknowledged({ retentionMs, isRetentionStated }: Head): boolean {
  return isRetentionStated !== true && retentionMs === retentionMsDefault
}

export class Log {
  readonly id: string
  readonly path: string
  readonly resource: TopicLocation
  readonly row: SharedRow
  readonly readers: SharedReads<readonly LogSegment[]> = new SharedReads((segments) =>
    segments.flatMap(({ messages }) => messages).reduce((sum, [key, value]) => sum + key.length + value.length, 0),
  )
  readonly #member: Member
  readonly #warnedAt = new BoundedMap<string, number>(warningsKeptMax)
  #sweepAt = -Infinity
  #sweeping = Promise.resolve()

  constructor(member: Member, resource: TopicLocation) {
    const { id, path } = resource
    this.#member = member
    this.id = id
    this.path = path
    this.resource = resource
    this.row = new SharedRow(member, resource, prefixOf('head', id), prefixOf('wanted', id))
  }

  /** The head as this member last saw it. */
  get head(): Head {
    return this.headOf(this.row.known)
  }

  subscriptionRow(name: string): SharedRow {
    const key = subscriptionKeyOf(this.id, name)
    return new SharedRow(this.#member, this.resource, key, prefixOf('wanted', this.id) + name)
  }

  /** Names a subscription in a warning. */
  labelOf(name: string): string {
    return `The subscription "${name}" of ${this.path}`
  }

  /** Returns false, and stays silent, if it has warned of this subject lately. */
  warn(subject: string, text: string): boolean {
    const now = this.#member.clock.now()
    if (now - (this.#warnedAt.get(subject) ?? -Infinity) < warnEveryMs) return false
    this.#warnedAt.set(subject, now)
    this.#member.notices.tell(text)
    return true
  }

  /** Writes the head if there is none, so that a topic without messages is listed too. */
  create(): Promise<void> {
    return this.row.update((row) => ({ result: undefined, value: row?.value ?? encodeRow(this.head) }))
  }

  /** Like `segmentsFrom`, for one of `readers`. A shared page may be stale, so a gap in it is checked by a new read. */
  async sharedSegmentsFrom(reader: object, number: number): Promise<readonly LogSegment[]> {
    const segments = await this.readers.read(reader, number, () => this.segmentsFrom(number))
    return (segments[0]?.first ?? Infinity) <= number ? segments : await this.segmentsFrom(number)
  }

  segmentsFrom(number: number, entriesMax = segmentsPerRead): Promise<LogSegment[]> {
    return segmentsFrom(this.#member.engine, this.id, number, entriesMax)
  }

  /** The number of the first message that was published at or after this time, or else of the next to come. */
  async numberAt(atMs: number): Promise<number> {
    let { first: low, next: high } = this.head
    // The oldest message is tried first, because it is the usual answer.
    for (let tried = low; low < high; tried = Math.floor((low + high) / 2)) {
      const [segment] = await this.segmentsFrom(tried, 1)
      if (segment === undefined || segment.atMs >= atMs) high = Math.min(tried, segment?.first ?? tried)
      else low = segment.first + segment.messages.length
    }
    return low
  }

  /** Removes expired messages, unless that was done lately. Several members may do it at once. */
  sweepIfDue(): Promise<void> {
    const { clock } = this.#member
    if (clock.now() < this.#sweepAt) return this.#sweeping
    this.#sweepAt = Infinity
    this.#sweeping = this.#sweep()
      .catch(reportAs(this.#member, 'remove expired messages', [...engineOutage, 'object-unknown']))
      .finally(() => (this.#sweepAt = clock.now() + sweepEveryMs))
    return this.#sweeping
  }

  /** The head moves first, so that it never promises a message that is gone. */
  async #sweep(): Promise<void> {
    const { engine, clock } = this.#member
    const before = this.headOf(await this.row.read())
    const young = await this.numberAt(clock.wallMs() - before.retentionMs)
    const first = young > before.first && keepsUnacknowledged(before) ? await this.#firstNeeded(young) : young
    // At every await the retention may change, or the topic may be destroyed and created again.
    const movedFrom = await this.row.update(async (row) => {
      const head = this.headOf(row)
      const [last] = first > head.first ? await this.segmentsFrom(first - 1, 1) : []
      const moves =
        last !== undefined &&
        keepsUnacknowledged(head) === keepsUnacknowledged(before) &&
        last.first + last.messages.length === first &&
        last.atMs < clock.wallMs() - head.retentionMs
      return moves ? { result: head.first, value: encodeRow({ ...head, first }) } : { result: undefined }
    })
    if (movedFrom !== undefined) await this.#warnOfLosses(movedFrom, first)
    for (let count = 1; ; count = segmentsPerRead) {
      const { entries: oldest } = await engine.list(prefixOf('log', this.id), { entriesMax: count })
      const head = this.headOf(await this.row.read())
      const expired = oldest.filter(({ key }) => key < segmentKeyOf(this.id, head.first))
      await Promise.all(
        expired.map((row) => {
          const keys = [row.key, ...(segmentOf(row)?.ids ?? []).map((id) => idKeyOf(this.id, id))]
          return engine.transact({
            conditions: [{ kind: 'revision', key: row.key, equals: row.revision }],
            then: keys.map((key) => ({ kind: 'delete', key })),
          })
        }),
      )
      if (expired.length < count) return
    }
  }

  /** The beginning of the first segment with a message that a subscription has not acknowledged, or else `limit`. */
  async #firstNeeded(limit: number): Promise<number> {
    const prefix = prefixOf('subscription', this.id)
    let needed = limit
    for await (const row of entriesOf(this.#member.engine, prefix))
      needed = Math.min(needed, await this.#firstNeededBy(row.key.slice(prefix.length, -1), row))
    if (needed === limit) return limit
    const [segment] = await this.segmentsFrom(needed, 1)
    return Math.min(needed, segment?.first ?? needed)
  }

  /** In doubt, it needs all messages. */
  async #firstNeededBy(name: string, row: Row): Promise<number> {
    const { engine } = this.#member
    const cursor = attempt(() => cursorOf(row))
    if (cursor === undefined) return 0
    const inCursor = firstUnacknowledgedIn(cursor)
    if (cursor.pages.failed + cursor.pages.retried === 0) return inCursor
    const onPages = await new FailedPages(engine, this.id, name, cursor).firstNumber()
    // A retry may have moved messages from a page to the cursor meanwhile.
    const again = await engine.get(row.key)
    const later = again && attempt(() => cursorOf(again))
    return JSON.stringify(later?.pages) === JSON.stringify(cursor.pages) ? Math.min(inCursor, onPages) : 0
  }

  /** A subscription that loses messages often has no consumer that could say so. */
  async #warnOfLosses(formerFirst: number, first: number): Promise<void> {
    const prefix = prefixOf('subscription', this.id)
    for await (const { entries } of pagesOf(this.#member.engine, prefix))
      for (const row of entries) {
        const cursor = attempt(() => cursorOf(row))
        if (cursor === undefined) continue
        prune(cursor, formerFirst)
        const { expired } = cursor
        prune(cursor, first)
        const name = row.key.slice(prefix.length, -1)
        if (cursor.expired > expired)
          this.warn(`swept ${name}`, `${this.labelOf(name)}: ${expiredText(cursor.expired - expired)}`)
      }
  }

  headOf(row: Row | undefined): Head {
    if (row !== undefined) return decodeRow(row) as Head
    return { path: this.path, first: 1, next: 1, atMs: 0, retentionMs: retentionMsDefault }
  }
}
