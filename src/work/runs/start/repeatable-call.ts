/**
 * Turns a staged start or message back into the call that made it: the work, function and options as a program would
 * write them. If the write was refused, a person can then see what it was, and repeat it.
 *
 * A *staged* write is one that a program has added inside its own database transaction (`staged-runs.ts`). It is stored
 * in an internal form, with the id of a queue in place of its path, for example.
 */
import { decode } from '../../../base/codec/codec.ts'
import { priorityOf, backoffOf } from '../../model/job-options.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Message } from '../wait/spare-messages.ts'
import type { StagedMessage, StagedStart } from './staged-runs.ts'

/** Returns everything about the call except its arguments or the message's value, which are in the write's `bytes`. */
export async function callOf(
  write: StagedStart | StagedMessage,
  pathOfQueue: (id: string) => Promise<string | undefined>,
): Promise<object> {
  if (write.kind !== 'start') return { run: write.run, ...namesOf(write) }
  const { claim, template, message } = write
  const { module, job, place = job, retries, given, carried, runAtMs } = template
  const work = workNameOf(module)
  // List only the options that the caller has set itself (`given`). The others come from the work's defaults.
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
