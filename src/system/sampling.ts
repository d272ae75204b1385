/** Connects the sampler to the services that it reads. Only daemons, consoles and workers load this. */
import { ignoreStop } from '../base/background-errors.ts'
import { linkedSignal, type Signal, whenAborted } from '../base/signal.ts'
import { workNameOf } from '../platform/work-modules.ts'
import { retryInBackground } from '../core/store/retry.ts'
import type { KnownWorkers } from '../work/runs/client.ts'
import type { Member } from '../kernel/member.ts'
import { readServingCopies } from '../compute/keeper/inspect.ts'
import { readQueueLevels } from '../work/queues/inspect.ts'
import { moduleTable } from '../work/runs/read/inspect.ts'
import { sampleInTurn } from '../core/members/metrics/sampler.ts'

/** Each offer of a member waits for the previous offer to end, since their claims could not be told apart. */
const lastOffers = new WeakMap<Member, Promise<void>>()

/**
 * Samples the system whenever no other member does. Resolves when this member has ended or the signal has aborted. It
 * waits for an engine that fails, and rejects only for a bug.
 */
export function offerSampling(member: Member, signal?: Signal, { isSparing = false } = {}): Promise<void> {
  const subjects = { modules: moduleTable, queues: readQueueLevels, copies: readServingCopies, isSparing }
  const sample = (): Promise<void> => sampleInTurn(member, subjects, signal)
  const offer = lastOffers.get(member)?.then(sample, sample) ?? sample()
  lastOffers.set(member, offer)
  return offer
}

/**
 * Like `offerSampling`, but a member that only calls samples only while no member serves a work. The signal must abort
 * when the member ends.
 */
export async function sampleWithoutWorkers(member: Member, workers: KnownWorkers, signal: Signal): Promise<void> {
  const isLeftToWorker = (): boolean =>
    member.reach.isCaller &&
    workers.all().some(({ modules }) => [...modules.keys()].some((module) => workNameOf(module) !== undefined))
  await retryInBackground(member.clock, signal, () => workers.start()).catch(ignoreStop)
  while (!signal.aborted && member.endError === undefined) {
    using term = linkedSignal(signal)
    const wasLeft = isLeftToWorker()
    const stopListening = workers.changed.add(() => {
      if (isLeftToWorker() !== wasLeft) term.abort()
    })
    if (wasLeft) await new Promise<void>((resolve) => whenAborted(term.signal, () => resolve()))
    else await offerSampling(member, term.signal)
    stopListening()
  }
}
