/**
 * The pause of all work: while it lasts, no run, schedule, alarm, subscription or kept service begins anything.
 *
 * It is one mark among the names, so every member knows it from the moment that it has joined, without a read or a watch
 * of its own. It changes no queue, schedule or subscription. So it also covers later ones, and their own pauses outlast it.
 *
 * A member also acts as in that pause while its database is a copy (`confirmed-database.ts`).
 */
import { Listeners } from '../../kernel/listeners.ts'
import type { Member } from '../../kernel/member.ts'
import { inUsePrefix } from '../../kernel/ports/server-rows.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'

const mark = 'paused'
const key = inUsePrefix + mark
export { key as workPauseKey }

export const workPausedText = 'All work is paused. "cardumen work resume" resumes it.'

const heldInCopy = new WeakSet<Member>()
const holdListeners = new WeakMap<Member, Listeners<void>>()

/** Answers from memory. */
export function isWorkPaused(member: Member): boolean {
  return member.isMarked(mark) || heldInCopy.has(member)
}

/** Says why a member for which `isWorkPaused` holds does nothing. */
export function pauseTextOf(member: Member): string {
  if (member.isMarked(mark)) return workPausedText
  return 'All work is paused, because the database is a copy. "cardumen database --confirm" lets it do the work.'
}

/** Calls the listener after each pause and each resumption, until the returned function is called. */
export function onWorkPauseChanged(member: Member, listener: () => void): () => void {
  const listeners = holdListeners.getOrInsertComputed(member, () => new Listeners(member.clock))
  const stops = [member.onMarkChanged(mark, listener), listeners.add(listener)]
  return () => stops.forEach((stop) => stop())
}

export function setHeldInCopy(member: Member, isHeld: boolean): void {
  if (isHeld === heldInCopy.has(member)) return
  if (isHeld) heldInCopy.add(member)
  else heldInCopy.delete(member)
  if (!member.isMarked(mark)) holdListeners.get(member)?.tell()
}

/** When the pause began, by the wall clock. Undefined if there is none. */
export async function readWorkPause(engine: Engine): Promise<number | undefined> {
  const entry = await engine.get(key)
  return entry && (decodeRow(entry) as { sinceMs: number }).sinceMs
}

/** Resolves to false if work was paused already. */
export async function pauseWork({ engine, clock }: Member): Promise<boolean> {
  const put = { kind: 'put', key, value: encodeRow({ sinceMs: clock.wallMs() }) } as const
  return (await engine.transact({ conditions: [{ kind: 'absent', key }], then: [put] })).succeeded
}

/** Resolves to false if work was not paused. */
export async function resumeWork({ engine }: Member): Promise<boolean> {
  return (await engine.delete(key)) !== undefined
}

/** Says why this member does nothing, now and at each later pause. */
export function warnOfWorkPauses(member: Member): void {
  const warn = (): void => {
    if (isWorkPaused(member)) member.notices.tell(pauseTextOf(member))
  }
  onWorkPauseChanged(member, warn)
  warn()
}
