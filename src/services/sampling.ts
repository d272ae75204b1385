/** Connects the sampler to the services that it reads. Only daemons, consoles and workers load this. */
import type { Signal } from '../base/signal.ts'
import type { Member } from '../kernel/member.ts'
import { readServingCopies } from './compute/keeper/inspect.ts'
import { readQueueLevels } from './durable/queues/inspect.ts'
import { moduleTable } from './durable/runs/read/inspect.ts'
import { sampleInTurn } from './members/metrics/sampler.ts'

/** The offers of one member take turns, since their claims would look alike. */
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
