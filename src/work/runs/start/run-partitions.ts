/**
 * The order between a start and the staged writes before it. A start follows those of its key, of its group, and of its
 * queue if that runs one job at a time.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { JobSettings } from '../../model/job-options.ts'
import { mayPass } from '../../../core/store/staged-appliers.ts'
import type { RunTemplate, Starts } from '../create/run-creation.ts'

export function queuePartitionOf(queue: string): string {
  return `queue ${queue}`
}

/** A staged job is in its queue's partition only if the queue is ordered, so a direct start need not know the limits. */
export function partitionsOfJob(job: JobSettings['job']): string[] {
  if (job === undefined) return []
  const ofQueue = queuePartitionOf(job.queue)
  return job.group === '' ? [ofQueue] : [ofQueue, `group ${job.queue} ${job.group}`]
}

/** The template with its current defaults. It stays as it is if they do not fit, since the start will find that out itself. */
export async function withDefaultsIfAny(starts: Starts, template: RunTemplate): Promise<RunTemplate> {
  try {
    return template.given === undefined ? template : await starts.confirmed(template)
  } catch (error) {
    if (!isCardumenError(error) || mayPass(error)) throw error
    return template
  }
}
