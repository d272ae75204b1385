/**
 * How far a subscription has come, and which messages a consumer may take: plain functions that change plain state.
 *
 * Every message before `next` is acknowledged, unless it is open, parked or on a page of failed messages. A consumer
 * holds a batch of open messages and handles them in order. A message is not chosen while another consumer holds a
 * message of its lane, or while an earlier message of its lane is skipped. That keeps the order for each key.
 */
import { backoffMs } from '../../base/backoff.ts'
import type { Address } from '../../base/identifiers.ts'

/** Bounds the row. When so many messages are held or wait for another attempt, later ones wait. */
export const openMax = 2_048
/** The lane of messages without a key, which wait for no other. */
export const noLane = -1
export const slowHoldMs = 500
const backoffMsMin = 100
const reasonCharactersMax = 200
/** The most messages that a parked lane opens at once. */
const unparkedMax = 256
const backoffMsMax = 60_000

export interface Open {
  readonly number: number
  /** A hash of the key. Keys that collide only get more order than they need. */
  readonly lane: number
  /** Deliveries that ended without an acknowledgement. */
  attempts: number
  /** 0 if it has never failed. A retry keeps it. */
  failedAtMs: number
  /** `done`: a former holder has acknowledged it, but it occupies its lane until the current holder reports. */
  state: 'due' | 'failed' | 'done'
  /** Why a consumer could not read it. */
  reason?: string
}

/** The backlog of one lane: all its messages from `from` to `last` wait. They are found again in the topic's log. */
export interface Parked {
  readonly lane: number
  from: number
  last: number
  count: number
}

/** What the cursor knows of its pages (`failed-pages.ts`). `failed` and `retried` count messages. */
export interface PageCounts {
  next: number
  retriedBelow: number
  failed: number
  retried: number
  /** The topic's first message when the pages were last searched for expired ones. */
  expiredBelow: number
}

export interface Assignment {
  readonly consumer: string
  readonly address: Address
  /** Counts the consumer's reports, each of which restarts its time limit. The field is stored, so its name stays. */
  readonly turn: number
  readonly timeLimitMs: number
  readonly attemptsMax: number
  readonly numbers: readonly number[]
  /** When the time limit began, by another member's clock, so it never ends a hold. Unset in older rows. */
  readonly atMs?: number
}

export interface Cursor {
  /** Random, and new after a replay, so that earlier acknowledgements do not count. */
  readonly round: string
  next: number
  /** In the order of their numbers. */
  open: Open[]
  holds: Assignment[]
  parked: Parked[]
  readonly pages: PageCounts
  expired: number
  /** How many of the expired messages a consumer has been told of. */
  expiredReported: number
  isPaused: boolean
}

/** What became of a consumer's batch. Messages that it does not name were not begun. */
export interface Report {
  readonly round: string
  readonly acknowledged: readonly number[]
  /** Messages that the consumer cannot read, with the reason. Another attempt would not help. */
  readonly refused?: ReadonlyMap<number, string>
  readonly failed?: number | undefined
  readonly running?: number | undefined
  /** A new time limit for the running message. */
  readonly timeLimitMs?: number
}

export function cursorAt(next: number, round: string): Cursor {
  const pages = { next: 0, retriedBelow: 0, failed: 0, retried: 0, expiredBelow: 0 }
  return { round, next, open: [], holds: [], parked: [], pages, expired: 0, expiredReported: 0, isPaused: false }
}

/** Safe to repeat. An acknowledgement counts even if it comes after the time limit. */
export function settle(cursor: Cursor, consumer: string, report: Report, nowMs: number): void {
  const hold = cursor.holds.find((each) => each.consumer === consumer)
  cursor.holds = cursor.holds.filter((each) => each !== hold)
  if (report.round !== cursor.round) return
  const acknowledged = new Set(report.acknowledged)
  for (const message of cursor.open) {
    const { number } = message
    if (acknowledged.has(number)) message.state = 'done'
    else if (number === report.failed && hold?.numbers.includes(number)) fail(message, hold.attemptsMax, nowMs)
    else if (number === report.running && hold?.numbers.includes(number))
      cursor.holds.push({
        ...hold,
        turn: hold.turn + 1,
        numbers: [number],
        timeLimitMs: report.timeLimitMs ?? hold.timeLimitMs,
        atMs: nowMs,
      })
    else if (report.refused?.has(number) === true && hold?.numbers.includes(number)) {
      fail(message, 1, nowMs)
      message.reason = report.refused.get(number)?.slice(0, reasonCharactersMax) ?? ''
    }
  }
}

/**
 * Takes the batch from a dead or late consumer. Only a lone message can be set aside: of several, any may be at fault.
 */
export function takeBack(cursor: Cursor, hold: Assignment, nowMs: number): void {
  cursor.holds = cursor.holds.filter((each) => each !== hold)
  const numbers = new Set(hold.numbers)
  for (const message of cursor.open)
    if (numbers.has(message.number)) fail(message, numbers.size === 1 ? hold.attemptsMax : Infinity, nowMs)
}

/** Drops the messages that are done, and those before `first`, which the topic no longer keeps. */
export function prune(cursor: Cursor, first: number): void {
  const held = heldIn(cursor)
  const unfinished = cursor.open.filter(({ number, state }) => state !== 'done' || held.has(number))
  cursor.open = unfinished.filter(({ number }) => number >= first || held.has(number))
  cursor.expired += unfinished.length - cursor.open.length + Math.max(0, first - cursor.next)
  cursor.next = Math.max(first, cursor.next)
  for (const parked of cursor.parked) parked.from = Math.max(first, parked.from)
  dropEmptyLanes(cursor)
}

/** How many more messages may be opened. */
export function roomIn({ open, parked }: Cursor): number {
  return openMax - open.length - parked.length
}

/** Opens the next message of the topic, or adds it to the backlog of its lane. */
export function admit(cursor: Cursor, lane: number): void {
  const number = cursor.next++
  const parked = cursor.parked.length === 0 ? undefined : cursor.parked.find((each) => each.lane === lane)
  if (parked === undefined) cursor.open.push(untried(number, lane))
  else {
    parked.last = number
    parked.count++
  }
}

/** Whether a message is slow or waits for another attempt. Otherwise a full row soon has room again without parking. */
export function isHeldUp({ open, holds }: Cursor, nowMs: number): boolean {
  const isSlow = ({ atMs = -Infinity }: Assignment): boolean => Math.abs(nowMs - atMs) >= slowHoldMs
  return holds.length === 0 || holds.some(isSlow) || open.some(({ state, attempts }) => state === 'due' && attempts > 0)
}

/** Makes room in the row by replacing the untried messages at the end of each lane with a count. */
export function park(cursor: Cursor, backlogMin = 2): void {
  const held = heldIn(cursor)
  const moved = new Set<Open>()
  const keyed = cursor.open.filter(({ lane }) => lane !== noLane)
  for (const [lane, messages] of Map.groupBy(keyed, (message) => message.lane)) {
    const lastTried = messages.findLastIndex((message) => hasFailed(message) || held.has(message.number))
    const firstDue = messages.findIndex(({ state }) => state === 'due')
    const backlog = messages.slice(Math.max(lastTried, firstDue) + 1)
    if (backlog.length < backlogMin) continue
    const from = (backlog[0] as Open).number
    const last = (backlog.at(-1) as Open).number
    const parked = cursor.parked.find((each) => each.lane === lane)
    if (parked === undefined) cursor.parked.push({ lane, from, last, count: backlog.length })
    else Object.assign(parked, { from, count: parked.count + backlog.length })
    for (const message of backlog) moved.add(message)
  }
  cursor.open = cursor.open.filter((message) => !moved.has(message))
}

/**
 * Opens the next messages of the parked lanes that have no open message left to deliver. It yields message numbers, and
 * the caller passes each message's lane to `next`.
 */
export function* unpark(cursor: Cursor, lookedAtMax: number): Generator<number, void, number> {
  const busy = new Set(cursor.open.filter(({ state }) => state !== 'failed').map(({ lane }) => lane))
  const share = Math.max(1, Math.min(unparkedMax, Math.floor(openMax / 2 / cursor.parked.length)))
  const idle = cursor.parked.filter(({ lane }) => !busy.has(lane)).sort((left, right) => right.from - left.from)
  const known = new Set(cursor.open.map(({ number }) => number))
  // One pass over the log serves all lanes whose backlog has begun by that point.
  const searching = new Map<number, { readonly parked: Parked; wanted: number }>()
  let number = 0
  for (let left = lookedAtMax; left > 0 && searching.size + idle.length > 0; left--, number++) {
    if (searching.size === 0) number = (idle.at(-1) as Parked).from
    while (idle.at(-1)?.from === number) {
      const parked = idle.pop() as Parked
      searching.set(parked.lane, { parked, wanted: share })
    }
    const search = searching.get(yield number)
    if (search !== undefined) {
      const { parked } = search
      if (!known.has(number)) cursor.open.push(untried(number, parked.lane))
      parked.count = Math.max(0, parked.count - 1)
      parked.from = number + 1
      search.wanted--
      if (search.wanted === 0 || number >= parked.last) searching.delete(parked.lane)
    }
    // A lane whose last message is damaged never finds it, so all searches stop at `cursor.next`.
    if (number + 1 < cursor.next) continue
    for (const { parked } of searching.values()) parked.from = cursor.next
    searching.clear()
  }
  for (const { parked } of searching.values()) parked.from = number
  cursor.open.sort(byNumber)
  dropEmptyLanes(cursor)
}

/** Makes failed messages due again, whether or not they are still open. */
export function reopen(cursor: Cursor, messages: readonly Open[]): void {
  const open = new Map(cursor.open.map((message) => [message.number, message]))
  for (const { number, lane, failedAtMs } of messages) open.set(number, { ...untried(number, lane), failedAtMs })
  cursor.open = [...open.values()].sort(byNumber)
}

/** Undoes `admit` for the last messages if nothing has happened to them, so that looking ahead needs no write. */
export function retract(cursor: Cursor): void {
  const heldMax = Math.max(...cursor.holds.map(({ numbers }) => Math.max(...numbers)))
  for (let last = cursor.open.at(-1); last?.number === cursor.next - 1; last = cursor.open.at(-1)) {
    if (hasFailed(last) || last.number <= heldMax) return
    cursor.open.pop()
    cursor.next--
  }
}

/** Any prefix of the result is a valid batch. A message that has failed before goes alone, so it cannot fail others. */
export function choose(cursor: Cursor, wanted: number, nowMs: number): number[] {
  const held = heldIn(cursor)
  const blocked = new Set<number>()
  for (const { number, lane } of cursor.open) if (held.has(number)) blocked.add(lane)
  const chosen: number[] = []
  for (const message of cursor.open) {
    const { number, lane, attempts, state } = message
    if (chosen.length === wanted) break
    if (state !== 'due' || held.has(number) || (lane !== noLane && blocked.has(lane))) continue
    if (attempts === 0) chosen.push(number)
    else if (chosen.length === 0 && backoffLeftMs(message, nowMs) === 0) return [number]
    else blocked.add(lane)
  }
  return chosen
}

/** A clock that is behind the failure by more than the backoff was set back, and ends the wait. */
export function backoffLeftMs({ attempts, failedAtMs }: Open, nowMs: number): number {
  const delayMs = attempts === 0 ? 0 : backoffMs(attempts - 1, backoffMsMin, backoffMsMax)
  return Math.abs(nowMs - failedAtMs) < delayMs ? failedAtMs + delayMs - nowMs : 0
}

/** Leaves out the messages on pages. */
export function firstUnacknowledgedIn({ next, open, parked }: Cursor): number {
  return Math.min(next, open.find(({ state }) => state !== 'done')?.number ?? next, ...parked.map(({ from }) => from))
}

export function failedIn(cursor: Cursor): Open[] {
  return cursor.open.filter(({ state }) => state === 'failed')
}

/** @param next - the number of the topic's next message. */
export function countsOf(cursor: Cursor, next: number): Record<'waiting' | 'running' | 'failed' | 'expired', number> {
  const { open, parked, pages, expired } = cursor
  const running = heldIn(cursor).size
  const failed = failedIn(cursor).length
  const elsewhere = parked.reduce((sum, { count }) => sum + count, pages.retried + Math.max(0, next - cursor.next))
  return { waiting: elsewhere + open.length - running - failed, running, failed: failed + pages.failed, expired }
}

/** Drops the parked lanes that were searched to their end. Messages that were not found in the log count as expired. */
function dropEmptyLanes(cursor: Cursor): void {
  for (const { from, last, count } of cursor.parked) if (from > last) cursor.expired += count
  cursor.parked = cursor.parked.filter(({ from, last }) => from <= last)
}

function hasFailed({ attempts, failedAtMs }: Open): boolean {
  return attempts > 0 || failedAtMs !== 0
}

function untried(number: number, lane: number): Open {
  return { number, lane, attempts: 0, failedAtMs: 0, state: 'due' }
}

function byNumber(left: Open, right: Open): number {
  return left.number - right.number
}

function fail(message: Open, attemptsMax: number, nowMs: number): void {
  if (message.state === 'done') return
  message.failedAtMs = nowMs
  message.attempts++
  if (message.attempts >= attemptsMax) message.state = 'failed'
}

function heldIn({ holds }: Cursor): ReadonlySet<number> {
  // `flatMap` takes several times as long, and each exchange comes here often.
  const held = new Set<number>()
  for (const { numbers } of holds) for (const number of numbers) held.add(number)
  return held
}
