/**
 * The cursor of a search is `TIME/KEY` of the last run that it has passed.
 *
 * Releases up to 0.3.0 searched in another order, and a program may have kept their cursor, `PHASE/COUNTDOWN/KEY`. Such a
 * search continues in today's order, and leaves out the runs that it had passed. So its later cursors begin with the
 * earlier one, URI-encoded and followed by a comma.
 */
import { invalidOption } from '../../../../base/cardumen-error.ts'
import { sortableNumber } from '../../../../base/sortable-number.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import { attempt } from '../../../../base/thrown.ts'
import { finishedStates, type RunEntry, type RunPage } from '../../../../platform/run-store.ts'

const cursorPattern = /^(?:([^,/]+),)?(\d{1,16}(?:\.\d+)?)\/(.*)$/s
const earlierPattern = /^(all|live|ended)\/(\d{16})\/(.*)$/s
const segmentPattern = /^[\da-z]+-[\da-z]+[-+][\da-z]{2}\//
const countdownStartMs = Number.MAX_SAFE_INTEGER

export interface SearchPosition {
  readonly after?: RunPage['after']
  /** The cursor at which an earlier release has left the search. */
  readonly earlier?: string | undefined
}

/** @throws CardumenError `option-invalid`. */
export function positionOf(cursor = ''): SearchPosition {
  if (cursor === '') return {}
  if (earlierPattern.test(cursor) && cursor.isWellFormed()) return { earlier: cursor }
  const [, encoded, time, key] = cursorPattern.exec(cursor) ?? []
  const earlier = encoded && attempt(() => decodeURIComponent(encoded))
  if (key === undefined || !cursor.isWellFormed() || (encoded !== undefined && !earlierPattern.test(earlier ?? '')))
    throw invalidOption('cursor', cursor, 'that of an earlier search')
  return { after: { key, ms: Number(time) }, earlier }
}

export function cursorAfter({ key, facts }: RunEntry, { earlier }: SearchPosition): string {
  const cursor = `${facts.atMs}/${key}`
  return earlier === undefined ? cursor : `${encodeURIComponent(earlier)},${cursor}`
}

/** The phase `all` had every run by its time. Otherwise `live` had the unfinished ones, and then `ended` the rest by expiry. */
export function wasPassedEarlier({ key, facts }: RunEntry, { earlier }: SearchPosition): boolean {
  if (earlier === undefined) return false
  const [, phase, lastCountdown = '', lastKey = ''] = earlierPattern.exec(earlier) ?? []
  const isFinished = finishedStates.some((state) => state === facts.state)
  if (phase === 'live' && isFinished) return false
  if (phase === 'ended' && !isFinished) return true
  const timeMs = phase === 'ended' ? Math.ceil(facts.expiresMs ?? Infinity) : facts.atMs
  const countdown = sortableNumber(countdownStartMs - timeMs)
  if (countdown !== lastCountdown) return countdown < lastCountdown
  // Jobs in bulk were ordered by their segments, which are gone. To repeat such a job is better than to miss it.
  if (phase === 'ended' && segmentPattern.test(lastKey)) return false
  return compareCodePoints(key, lastKey) <= 0
}
