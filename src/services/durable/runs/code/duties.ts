/**
 * Assigns duties to workers: the timers of a queue or module, and the firing of schedules. Each member computes the
 * assignment from the workers' rows. Members may briefly disagree, so a duty must be safe to do twice, or have a claim.
 */
import { crc32 } from '../../../../base/crc32.ts'
import { type Address, incarnationOf } from '../../../../base/identifiers.ts'
import { type Signal, signalSource, type SignalSource } from '../../../../base/signal.ts'
import { toUtf8 } from '../../../../base/text.ts'
import { ownLevel } from '../../../../base/version.ts'
import { scoreOf } from '../../../../store/rendezvous.ts'
import { preferring } from './routing.ts'
import type { KnownWorker } from './workers.ts'

const lagMsMin = 250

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
  const fittest = fittestOf(claiming(workers))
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

/** For a duty that every worker does: how long this member waits for the preferred worker to do it first. */
export function lagMsOf(
  { address }: { readonly address: Address },
  duty: string,
  workers: readonly KnownWorker[],
): number {
  if (shareOf(address, claiming(workers))(duty)) return 0
  // If the preferred worker has died, the others should not all step in at once.
  return lagMsMin + (Math.abs(scoreOf(0, address)) % lagMsMin)
}

/** Fallback for level 4: excludes workers of that level, which hand runs only to each other. */
function claiming(workers: readonly KnownWorker[]): readonly KnownWorker[] {
  return workers.filter(({ level }) => level >= ownLevel)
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
