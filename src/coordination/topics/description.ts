/** Describes a subscription from its row: counts its messages, and says why it stands still. */
import type { Member } from '../../kernel/member.ts'
import { isWorkPaused, pauseTextOf } from '../../core/members/work-pause.ts'
import { backoffLeftMs, countsOf, type Cursor, type Open, openMax, prune, roomIn } from './cursor.ts'
import { FailedPages } from './failed-pages.ts'
import type { SubscriptionDescription } from './interface.ts'
import { type Head, segmentsFrom } from './rows.ts'

/** A message that could have been delivered for this long shows that no loop is running. */
const unattendedMs = 5_000

export const fullText = `${openMax} messages are running or wait for another attempt, so later ones wait until some succeed or are set aside.`

export function expiredText(count: number): string {
  return `${count === 1 ? '1 message' : `${count} messages`} expired without an acknowledgement. Consume sooner, or raise the topic's retentionMs.`
}

/** Changes the cursor, which the caller must not store. */
export async function describeSubscription(
  member: Member,
  topic: { readonly id: string; readonly head: Head },
  name: string,
  cursor: Cursor,
): Promise<SubscriptionDescription> {
  const { id, head } = topic
  prune(cursor, head.first)
  await new FailedPages(member.engine, id, name, cursor).expire(head.first, Infinity)
  const counts = countsOf(cursor, head.next)
  const unreported = cursor.expired - cursor.expiredReported
  const problems = [
    counts.waiting + counts.running > 0 ? await obstacleOf(member, id, head, cursor) : undefined,
    unreported > 0 ? expiredText(unreported) : undefined,
  ].filter((text) => text !== undefined)
  return {
    name,
    isPaused: cursor.isPaused,
    ...counts,
    ...(problems.length > 0 && { problem: problems.join(' ') }),
    ...(counts.waiting + counts.running > 0 && isWorkPaused(member) && { pause: pauseTextOf(member) }),
  }
}

async function obstacleOf(member: Member, id: string, head: Head, cursor: Cursor): Promise<string | undefined> {
  const nowMs = member.clock.wallMs()
  if (cursor.isPaused) return 'It is paused: resume it.'
  if (isWorkPaused(member)) return undefined
  for (const { address, numbers, atMs = nowMs, timeLimitMs } of cursor.holds) {
    if (!(await member.isMember(address)))
      return `The consumer of message ${numbers[0]} has left, and no other has taken it: start a loop.`
    if (nowMs - atMs > timeLimitMs)
      return `A consumer has had message ${numbers[0]} for longer than its time limit of ${timeLimitMs} ms, and no other is free to take it.`
  }
  const retried = cursor.open.find(({ state, attempts }) => state === 'due' && attempts > 0)
  if (cursor.holds.length === 0 && nowMs - (await readySinceMs(member, id, cursor, retried)) > unattendedMs)
    return 'No consumer is taking its messages: start a loop, or remove the subscription.'
  if (retried !== undefined && cursor.next < head.next && roomIn(cursor) <= 0) return fullText
  if (retried !== undefined)
    return `Message ${retried.number} was not acknowledged in attempt ${retried.attempts}, and is due again in ${Math.ceil(backoffLeftMs(retried, nowMs))} ms. Later messages of its key wait for it.`
  const [lane] = cursor.parked
  const blocking = cursor.open.find((message) => message.lane === lane?.lane && message.state === 'due')
  const hold = cursor.holds.find(({ numbers }) => numbers.includes(blocking?.number ?? 0))
  if (lane === undefined || nowMs - (hold?.atMs ?? nowMs) <= unattendedMs) return undefined
  return `At least ${lane.count} messages wait for message ${blocking?.number}, which has their key and is still running.`
}

/** Since when a consumer could have taken a message. A failure shows that there was a consumer at that time. */
async function readySinceMs(member: Member, id: string, cursor: Cursor, retried: Open | undefined): Promise<number> {
  if (retried !== undefined) return retried.failedAtMs + backoffLeftMs(retried, retried.failedAtMs)
  if (cursor.pages.retried > 0) return -Infinity
  const number = cursor.open.find(({ state }) => state === 'due')?.number ?? cursor.parked[0]?.from ?? cursor.next
  const [segment] = await segmentsFrom(member.engine, id, number, 1)
  return segment?.atMs ?? -Infinity
}
