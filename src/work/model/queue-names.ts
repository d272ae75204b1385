/** Turns the option `queue` into a path. A program may give a name such as "mails", which stands for "/queues/mails". */
import type { Refusal } from '../../base/option-checks.ts'

/**
 * A relative path does not match. Nor does the text of a capability, a secret that must not become a name in the
 * directory.
 */
const nameShape = /^[\p{L}\p{N}_][\p{L}\p{N}_.-]*$/u

/** Returns the path for a name, and any other value as it is, for the caller to check. */
export function queuePathOf<Queue>(queue: Queue): Queue {
  return typeof queue === 'string' && nameShape.test(queue) ? (`/queues/${queue}` as Queue) : queue
}

/** Use this only on options that a program has given. In stored settings a queue is an id, which looks like a name. */
export function withQueuePath<Options extends { readonly queue?: unknown }>(options: Options): Options {
  const queue = queuePathOf(options.queue)
  return queue === options.queue ? options : { ...options, queue }
}

/** @throws CardumenError `option-invalid`. */
export function checkQueueText(queue: unknown, invalid: Refusal): void {
  if (typeof queue !== 'string' || !queuePathOf(queue).startsWith('/'))
    throw invalid('queue', queue, 'a name or a path, such as "mails" or "/queues/mails"')
}
