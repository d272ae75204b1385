/** Describes a start or a message that TypeScript has staged, in the terms in which a program would repeat it. */
import { decode } from '../../../base/codec/codec.ts'
import { priorityOf, backoffOf } from '../../model/job-options.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Message } from '../wait/spare-messages.ts'
import type { StagedMessage, StagedStart } from './staged-runs.ts'

/** All but the arguments or the value, which are the write's `bytes`. */
export async function callOf(
  write: StagedStart | StagedMessage,
  pathOfQueue: (id: string) => Promise<string | undefined>,
): Promise<object> {
  if (write.kind !== 'start') return { run: write.run, ...namesOf(write) }
  const { claim, template, message } = write
  const { module, job, place = job, retries, given, carried, runAtMs } = template
  const work = workNameOf(module)
  // A caller that only names the work leaves the other options to the declaration.
  const declarable = Object.entries({
    priority: place && priorityOf(place.priority),
    attempts: retries?.attempts,
    backoff: retries && backoffOf(retries),
    attemptTimeoutMs: template.attemptTimeoutMs,
    deadlineMs: template.deadlineMs === Infinity ? undefined : template.deadlineMs,
    crashes: template.crashes,
    retentionMs: template.retentionByOutcome ?? template.retentionMs,
    tags: template.tags,
  }).filter(([name]) => given?.includes(name) ?? true)
  const options = {
    key: claim.isKeyDrawn === true ? undefined : claim.key,
    replace: claim.replace,
    onConflict: claim.onConflict === 'as-declared' ? undefined : claim.onConflict,
    queue: job && (await pathOfQueue(job.queue)),
    group: place?.group === '' ? undefined : place?.group,
    delayMs: template.delayMs,
    // oxlint-disable-next-line no-restricted-globals -- A date of a given time does not read the clock.
    runAt: runAtMs === undefined ? undefined : new Date(runAtMs),
    ...Object.fromEntries(declarable),
    carried: carried === undefined || carried.length === 0 ? undefined : decode(carried),
    message: message && { ...namesOf(message), value: decode(message.bytes) },
  }
  return { ...(work === undefined ? { module } : { work }), function: template.functionName, options }
}

function namesOf({ name, key, isKeyChosen }: Message): object {
  return { name, key: isKeyChosen === true ? key : undefined }
}
