/**
 * One subscription as the consumers of one member share it. In one commit a consumer reports on its last batch, takes
 * back those of dead and late consumers, and takes the next. So a message that kills its process is counted too.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { crc32 } from '../../base/crc32.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Member } from '../../kernel/member.ts'
import { encodeCursor } from './rows.ts'
import { isMemberOfBackup } from '../../core/members/backup-members.ts'
import {
  admit,
  backoffLeftMs,
  choose,
  type Cursor,
  cursorAt,
  countsOf,
  failedIn,
  type Assignment,
  isHeldUp,
  noLane,
  openMax,
  park,
  prune,
  type Report,
  retract,
  roomIn,
  settle,
  slowHoldMs,
  takeBack,
  unpark,
} from './cursor.ts'
import { expiredText, fullText } from './description.ts'
import { FailedPages } from './failed-pages.ts'
import { drawToken, type Log } from './topic-log.ts'
import type { SharedRow } from './shared-row.ts'
import { existingCursor } from './subscription.ts'

const batchBytes = 1_048_576
const cachedBytesMax = 8 * batchBytes
const cachedMessagesMax = 16 * openMax
/** An idle consumer looks this often whether messages have expired, and whether it still has its rights. */
export const idleMsMax = 5_000
/** One commit looks at so many messages, to pass a backlog or to find it again. Its write wakes the consumers for the next. */
const lookedAtMax = 2 * openMax
/** Finding a parked message again is costly, so while all goes well only a backlog of this length is parked. */
const longBacklog = 64

export interface Batch {
  readonly round: string
  /** A message whose row is damaged or missing has no value. */
  readonly messages: readonly { readonly number: number; readonly value: Uint8Array | null }[]
  /** Whether the consumer holds any message now. */
  readonly isHolding: boolean
  /** If it is empty: when to ask again although nothing has changed. */
  readonly retryDelayMs: number
}

export class Feed {
  /** One for each consumer; called when there may be something new to take. */
  readonly listeners = new Set<() => void>()
  readonly #member: Member
  readonly #log: Log
  readonly #name: string
  readonly #row: SharedRow
  #isClosed = false
  readonly #stopListening: () => void
  /** Lanes are kept longer than values, so that looking past large messages does not read them again each time. */
  readonly #lanes = new Map<number, number>()
  readonly #laneOfKey = new BoundedMap<string, number>(openMax)
  readonly #values = new Map<number, Uint8Array | null>()
  #cachedBytes = 0
  #cachedRound = ''
  /** As of the last exchange. */
  #latest: Cursor | undefined
  /** Stored by the next commit, so that a crash repeats the report instead of losing it. */
  #reported = { round: '', expired: 0 }
  /** When each hold is late, counted from when this member first saw it, so that no two clocks are compared. */
  #deadlines = new Map<string, number>()
  readonly #onChanged = (): void => this.listeners.forEach((listener) => listener())

  constructor(member: Member, log: Log, name: string) {
    this.#member = member
    this.#log = log
    this.#name = name
    this.#row = log.subscriptionRow(name)
    this.#stopListening = member.left.add(this.#onChanged)
  }

  /** Creates the subscription if it does not exist. Safe to repeat. */
  async open(fromMs: number): Promise<void> {
    const log = this.#log
    await Promise.all([log.row, this.#row].flatMap((row) => [row.follow(this.#onChanged), row.read()]))
    await log.create()
    await this.#row.update(async (row) => ({
      result: undefined,
      value: row?.value ?? encodeCursor(cursorAt(await log.numberAt(fromMs), drawToken(this.#member))),
    }))
  }

  /** Safe to repeat. @throws CardumenError `subscription-unknown`, `try-again`, and what the engine throws. */
  async exchange(taker: Omit<Assignment, 'numbers'>, report: Report, wanted: number): Promise<Batch> {
    const log = this.#log
    void log.sweepIfDue()
    const { batch, cursor, hasSetAside } = await this.#row.update(async (row) => {
      const nowMs = this.#member.clock.wallMs()
      const cursor = existingCursor(log, this.#name, row)
      if (cursor.round !== this.#cachedRound || this.#lanes.size > cachedMessagesMax) await this.#refresh(cursor.round)
      const failedBefore = failedIn(cursor).length
      settle(cursor, taker.consumer, report, nowMs)
      let retryDelayMs = Math.min(idleMsMax, await this.#takeBackLost(cursor, nowMs))
      const hasSetAside = failedIn(cursor).length > failedBefore
      const pages = new FailedPages(this.#member.engine, log.id, this.#name, cursor)
      if (cursor.pages.failed > 0) await pages.expire(log.head.first)
      if (cursor.pages.retried > 0) await pages.reopenRetried()
      prune(cursor, log.head.first)
      pages.spill()
      const messages = cursor.isPaused || wanted === 0 ? [] : await this.#take(cursor, wanted, nowMs)
      if (messages.length > 0)
        cursor.holds.push({ ...taker, numbers: messages.map(({ number }) => number), atMs: nowMs })
      if (roomIn(cursor) <= 0 && !isHeldUp(cursor, nowMs)) retryDelayMs = Math.min(retryDelayMs, slowHoldMs)
      retract(cursor)
      for (const message of cursor.open)
        retryDelayMs = Math.min(retryDelayMs, backoffLeftMs(message, nowMs) || retryDelayMs)
      cursor.expiredReported = this.#expiredReportedOf(cursor)
      const isHolding = cursor.holds.some(({ consumer }) => consumer === taker.consumer)
      const batch = { round: cursor.round, messages, isHolding, retryDelayMs: Math.ceil(retryDelayMs) }
      return { result: { batch, cursor, hasSetAside }, value: encodeCursor(cursor), also: pages.operations }
    })
    this.#latest = cursor
    if (hasSetAside) this.#warnOfFailed(cursor, report)
    const isFull = roomIn(cursor) <= 0 && cursor.next < log.head.next && isHeldUp(cursor, this.#member.clock.wallMs())
    if (wanted > 0 && !batch.isHolding && !cursor.isPaused && isFull)
      log.warn(`full ${this.#name}`, `${log.labelOf(this.#name)} stands still: ${fullText}`)
    return batch
  }

  /** Tells the listener, or else warns, of the expired messages that no consumer has been told of. */
  reportExpired(onExpired: ((count: number) => void) | undefined): void {
    const cursor = this.#latest
    const count = cursor === undefined ? 0 : cursor.expired - this.#expiredReportedOf(cursor)
    if (cursor === undefined || count <= 0) return
    const log = this.#log
    if (onExpired !== undefined) onExpired(count)
    else if (!log.warn(`expired ${this.#name}`, `${log.labelOf(this.#name)}: ${expiredText(count)}`)) return
    this.#reported = { round: cursor.round, expired: cursor.expired }
  }

  close(): void {
    this.#stopListening()
    this.#isClosed = true
    this.#log.readers.leave(this)
    for (const row of [this.#log.row, this.#row]) row.unfollow(this.#onChanged)
  }

  #expiredReportedOf({ round, expiredReported }: Cursor): number {
    return round === this.#reported.round ? Math.max(expiredReported, this.#reported.expired) : expiredReported
  }

  #warnOfFailed(cursor: Cursor, { refused }: Report): void {
    const log = this.#log
    const [reason = 'Its last attempt was not acknowledged.'] = refused?.values() ?? []
    const { failed } = countsOf(cursor, log.head.next)
    log.warn(
      `failed ${this.#name}`,
      `${log.labelOf(this.#name)} has set a message aside as failed, and has ${failed} now. ${reason} To see them: cardumen work topics ${log.path} ${this.#name}`,
    )
  }

  /** A new round may belong to a topic that was destroyed and created again, which uses the same numbers. */
  async #refresh(round: string): Promise<void> {
    await this.#log.row.read()
    if (!this.#isClosed) this.#log.readers.join(this)
    this.#cachedRound = round
    this.#lanes.clear()
    this.#values.clear()
  }

  /** Returns the time until the next of the remaining holds is late. */
  async #takeBackLost(cursor: Cursor, nowMs: number): Promise<number> {
    const now = this.#member.clock.now()
    const deadlines = new Map<string, number>()
    let leftMs = Infinity
    for (const hold of cursor.holds) {
      const name = `${hold.consumer}/${hold.turn}`
      const deadline = this.#deadlines.get(name) ?? now + hold.timeLimitMs
      deadlines.set(name, deadline)
      if (now < deadline && (await this.#member.isMember(hold.address))) leftMs = Math.min(leftMs, deadline - now)
      // The consumer of a backup has not failed. But a message with one attempt must not come twice.
      else if (hold.attemptsMax > 1 && (await isMemberOfBackup(this.#member.engine, hold.address)))
        cursor.holds = cursor.holds.filter((each) => each !== hold)
      else takeBack(cursor, hold, nowMs)
    }
    this.#deadlines = deadlines
    return leftMs
  }

  async #take(cursor: Cursor, wanted: number, nowMs: number): Promise<Batch['messages']> {
    if (cursor.parked.length > 0) {
      const search = unpark(cursor, lookedAtMax)
      for (let asked = search.next(); asked.done !== true;)
        asked = search.next(this.#lanes.get(asked.value) ?? (await this.#load(this.#lanes, asked.value)))
    }
    const end = Math.min(this.#log.head.next, cursor.next + lookedAtMax)
    let chosen = choose(cursor, wanted, nowMs)
    for (let count = wanted; chosen.length < wanted && cursor.next < end; count *= 2) {
      if (roomIn(cursor) <= 0 && chosen.length === 0) park(cursor, isHeldUp(cursor, nowMs) ? 2 : longBacklog)
      if (roomIn(cursor) <= 0) break
      for (const until = Math.min(end, cursor.next + count); cursor.next < until && roomIn(cursor) > 0;)
        admit(cursor, this.#lanes.get(cursor.next) ?? (await this.#load(this.#lanes, cursor.next)))
      chosen = choose(cursor, wanted, nowMs)
      if (chosen.length > 0) break
    }
    const messages = []
    let sizeBytes = 0
    for (const number of chosen) {
      const cached = this.#values.get(number)
      const value = cached === undefined ? await this.#load(this.#values, number) : cached
      // The row may have been restored before the message is retried.
      if (value === null) this.#values.delete(number)
      messages.push({ number, value })
      sizeBytes += value?.length ?? 0
      if (sizeBytes >= batchBytes) break
    }
    return messages
  }

  #laneOf(key: string): number {
    let lane = key === '' ? noLane : this.#laneOfKey.get(key)
    if (lane === undefined) this.#laneOfKey.set(key, (lane = crc32(toUtf8(key))))
    return lane
  }

  /** Fills both caches from this message on, and answers from the given one. */
  async #load<Value>(cache: ReadonlyMap<number, Value>, number: number): Promise<Value> {
    if (this.#cachedBytes > cachedBytesMax) {
      this.#values.clear()
      this.#cachedBytes = 0
    }
    const end = this.#log.head.next
    const segments = await this.#log.sharedSegmentsFrom(this, number)
    for (const { first, messages } of segments)
      messages.forEach(([key, value], index) => {
        this.#lanes.set(first + index, this.#laneOf(key))
        this.#values.set(first + index, value)
        this.#cachedBytes += value.length
      })
    if (number >= (segments[0]?.first ?? Infinity)) return cache.get(number) as Value
    await this.#log.row.read()
    existingCursor(this.#log, this.#name, await this.#row.read())
    const { first, next, path } = this.#log.head
    if (number < first || number >= Math.min(end, next))
      throw new CardumenError('try-again', `Message ${number} of ${path} was just removed.`)
    for (let lost = number; lost < Math.min(segments[0]?.first ?? end, number + openMax); lost++) {
      this.#lanes.set(lost, noLane)
      this.#values.set(lost, null)
    }
    return cache.get(number) as Value
  }
}
