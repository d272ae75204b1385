/**
 * Says which staged writes a job's start must not overtake. A *staged write* is a start or a message that a program has
 * committed in its own database transaction, and that has yet to be applied to the engine.
 *
 * Staged writes are grouped into *partitions*, and those of one partition take effect in order. A start follows the
 * writes for its run's key, those of its group, and those of its queue if that runs one job at a time.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { JobSettings } from '../../model/job-options.ts'
import { mayPass } from '../../../core/store/staged-appliers.ts'
import type { RunTemplate, Starts } from '../create/run-creation.ts'

export function queuePartitionOf(queue: string): string {
  return `queue ${queue}`
}

/**
 * The partitions of a job's queue and group. A staged job is put into its queue's partition only if the queue runs one
 * job at a time. So a direct start can always check that partition, without reading the queue's limits.
 */
export function partitionsOfJob(job: JobSettings['job']): string[] {
  if (job === undefined) return []
  const ofQueue = queuePartitionOf(job.queue)
  return job.group === '' ? [ofQueue] : [ofQueue, `group ${job.queue} ${job.group}`]
}

/**
 * Adds the work's current defaults, which may give the job a queue or a group. If they do not fit, the template is
 * returned unchanged, since the start itself will run into that error.
 */
export async function withDefaultsIfAny(starts: Starts, template: RunTemplate): Promise<RunTemplate> {
  try {
    return template.given === undefined ? template : await starts.confirmed(template)
  } catch (error) {
    if (!isCardumenError(error) || mayPass(error)) throw error
    return template
  }
}
