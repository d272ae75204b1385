/** A queue may be given by a name, which stands for its path in `/queues`, as the name of a topic does in `/topics`. */
import type { Refusal } from '../../base/option-checks.ts'

/** It leaves out relative paths, and the text of a capability, which must not end up in the directory as a name. */
const nameShape = /^[\p{L}\p{N}_][\p{L}\p{N}_.-]*$/u

/** Returns the path for a name, and any other value as it is, for the caller to check. */
export function queuePathOf<Queue>(queue: Queue): Queue {
  return typeof queue === 'string' && nameShape.test(queue) ? (`/queues/${queue}` as Queue) : queue
}

/** Only for the options that a program has given: in stored settings, a queue is an id, which looks like a name. */
export function withQueuePath<Options extends { readonly queue?: unknown }>(options: Options): Options {
  const queue = queuePathOf(options.queue)
  return queue === options.queue ? options : { ...options, queue }
}

/** @throws CardumenError `option-invalid`. */
export function checkQueueText(queue: unknown, invalid: Refusal): void {
  if (typeof queue !== 'string' || !queuePathOf(queue).startsWith('/'))
    throw invalid('queue', queue, 'a name or a path, such as "mails" or "/queues/mails"')
}
