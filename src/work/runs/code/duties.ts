/**
 * Decides which worker does each *duty*: a background task that one worker should do for all, such as recovering the
 * runs of dead workers or firing a schedule.
 *
 * There is no election. Each member computes the same assignment from the list of live workers. A duty that exists once
 * per system goes to the oldest healthy worker, and others are spread by a hash of their name. Members may briefly
 * disagree, so a duty must be safe to do twice, or be protected by a claim in the engine.
 */
import { crc32 } from '../../../base/crc32.ts'
import { type Address, incarnationOf } from '../../../base/identifiers.ts'
import { type Signal, signalSource, type SignalSource } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { scoreOf } from '../../../core/store/rendezvous.ts'
import { preferring } from '../decide/routing.ts'
import type { KnownWorker } from './live-workers.ts'

/** The qualities that a worker needs for a duty, the most important first. A worker without code may be leaving. */
const preferences: readonly ((worker: KnownWorker) => boolean)[] = [
  ({ isBlocked }) => !isBlocked,
  ({ modules, bundles }) => modules.size + bundles.size > 0,
  (worker) => !worker.isUnreachable(),
  ({ wasBlocked }) => !wasBlocked,
]

function fittestOf(workers: readonly KnownWorker[]): readonly KnownWorker[] {
  const sharing: readonly KnownWorker[] = workers.filter(({ isOutdated }) => !isOutdated)
  return preferences.reduce(preferring, sharing)
}

/** The oldest of the fittest workers. It has the duties that exist once per system. */
export function oldestAmong(workers: readonly KnownWorker[]): Address | undefined {
  const fittest = fittestOf(workers)
  const ages: number[] = fittest.map(({ address }) => incarnationOf(address))
  return fittest[ages.indexOf(Math.min(...ages))]?.address
}

/** Returns a function that tells, by a duty's name, whether the duty is assigned to this member. */
export function shareOf(member: Address, workers: readonly KnownWorker[]): (duty: string) => boolean {
  const able = fittestOf(workers)
  if (!able.some(({ address }) => address === member)) return () => false
  return (duty) => {
    const hash = crc32(toUtf8(duty))
    const own = scoreOf(hash, member)
    return able.every(({ address }) => scoreOf(hash, address) <= own)
  }
}

/** Returns a function that sets a member's current duties. It begins the new duties, and aborts the dropped ones. */
export function dutySetter(begin: (duty: string, signal: Signal) => void): (duties: readonly string[]) => void {
  const stoppers = new Map<string, SignalSource>()
  return (duties) => {
    for (const [duty, stopper] of stoppers) {
      if (duties.includes(duty)) continue
      stoppers.delete(duty)
      stopper.abort()
    }
    for (const duty of duties) {
      if (stoppers.has(duty)) continue
      const stopper = signalSource()
      stoppers.set(duty, stopper)
      begin(duty, stopper.signal)
    }
  }
}
