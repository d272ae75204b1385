/** Stores the pause of a queue. If pauses overlap, the latest end wins. A worker ends a timed pause (`upkeep.ts`). */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { checkDuration, checkNumber } from '../../../base/options.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../store/request.ts'
import { encodeRow } from '../../../store/rows.ts'
import type { QueuePauseOptions } from '../types.ts'
import { pauseOf, settingKeyOf } from './rows.ts'

/** The latest time that a `Date` can hold. */
const timeMsMax = 8.64e15
/** The pauses being stored. An HTTP 429 makes many jobs pause their queue at once, and one write can serve them all. */
const pending = new WeakMap<Engine, Set<{ readonly id: string; readonly untilMs: number }>>()

/** Infinity for a pause without an end. @throws CardumenError `option-invalid`. */
export function endOfPause({ forMs, untilMs }: QueuePauseOptions, nowMs: number): number {
  if (forMs !== undefined && untilMs !== undefined)
    throw new CardumenError('option-invalid', 'Give a pause either "forMs" or "untilMs", not both.')
  if (forMs !== undefined) checkDuration('forMs', forMs)
  if (untilMs !== undefined) checkNumber('untilMs', untilMs, { kind: 'instant', allowsInfinity: true })
  const endMs = untilMs ?? nowMs + (forMs ?? Infinity)
  return endMs > timeMsMax ? Infinity : endMs
}

export async function storePause(engine: Engine, id: string, untilMs: number, guard: WriteGuard): Promise<void> {
  const key = settingKeyOf(id, 'paused')
  if (untilMs === Infinity) {
    await guard.transact({ then: [{ kind: 'put', key, value: new Uint8Array(0) }] })
    return
  }
  const own = { id, untilMs }
  const pauses = pending.get(engine) ?? new Set()
  pauses.add(own)
  pending.set(engine, pauses)
  try {
    for (;;) {
      const stored = await engine.get(key)
      if (stored !== undefined && pauseOf(stored).untilMs >= untilMs) return
      const latestMs = [...pauses].reduce((ms, each) => (each.id === id ? Math.max(ms, each.untilMs) : ms), untilMs)
      const then = [{ kind: 'put', key, value: encodeRow({ untilMs: Math.ceil(latestMs) }) } as const]
      if ((await guard.transact({ conditions: [asRead(key, stored)], then })).succeeded) return
    }
  } finally {
    pauses.delete(own)
  }
}
