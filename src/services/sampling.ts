/** Connects the sampler to the services that it reads. Only daemons and consoles load this. */
import type { Signal } from '../base/signal.ts'
import type { Member } from '../kernel/member.ts'
import { readServingCopies } from './compute/keeper/inspect.ts'
import { readQueueLevels } from './durable/queues/inspect.ts'
import { moduleTable } from './durable/runs/read/inspect.ts'
import { sampleInTurn } from './members/metrics/sampler.ts'

/**
 * Samples the system whenever no other member does. Resolves when this member has ended or the signal has aborted. It
 * waits for an engine that fails, and rejects only for a bug.
 */
export function offerSampling(member: Member, signal?: Signal): Promise<void> {
  return sampleInTurn(member, { modules: moduleTable, queues: readQueueLevels, copies: readServingCopies }, signal)
}
