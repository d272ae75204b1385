/**
 * Keeps a daemon of a host alive through whatever can pass: an engine that is down, a lost lease, a name that its
 * own earlier life still holds. It cannot know what will pass, so it retries until it is stopped or the host has left.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { backoffMs } from '../../../base/backoff.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { type DaemonRecord, runningDaemons } from '../../../core/node/local/daemon-records.ts'
import { isHostFolder } from '../../../core/node/local/state-folder.ts'
import { log } from './daemon-log.ts'

const pauseMsMin = 250
const pauseMsMax = 2_000
/** Each refused login costs the engine a password hash and a line in its log. */
const refusedPauseMs = 10_000

/** Calls `live` again whenever it fails with a CardumenError. The process must have written its record. */
export async function keepRunning(
  folder: string,
  name: string,
  signal: AbortSignal,
  live: () => Promise<void>,
): Promise<void> {
  let logged: string | undefined
  for (let failures = 0; !signal.aborted; failures++) {
    if (!isHostFolder(folder)) return log(name, 'this host is no longer enrolled')
    if (!staysBesideTwins(folder, name)) return log(name, 'another daemon has this name; nothing to do')
    try {
      return await live()
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (signal.aborted) return
      const hasLived = error.code === 'lease-lost'
      if (hasLived || error.message !== logged)
        log(name, `will try again: [${error.code}] ${error.message}`, { level: 'warn', code: error.code })
      logged = error.message
      const isRefused = error.code === 'engine-refused'
      if (hasLived || isRefused) failures = hasLived ? 0 : Infinity
      const pauseMs = isRefused ? refusedPauseMs : backoffMs(failures, pauseMsMin, pauseMsMax)
      await delay(pauseMs, undefined, { signal }).catch(() => undefined)
    }
  }
}

/**
 * The records decide which of two daemons with one name stays, since the engine may be away. It is the older one, unless
 * that wrote its record so late that the other has taken the name. No rank ever falls, so they cannot both end.
 */
export function staysBesideTwins(folder: string, name: string): boolean {
  const [first] = runningDaemons(folder)
    .filter((record) => record.name === name)
    .toSorted(byRank)
  return first === undefined || first.pid === process.pid
}

function byRank(left: DaemonRecord, right: DaemonRecord): number {
  const served = Number(right.hasServed === true) - Number(left.hasServed === true)
  return served || left.startedMs - right.startedMs || left.pid - right.pid
}
