/**
 * Follows the keys under a prefix of etcd, revision by revision, over as many streams as it takes.
 *
 * The only state that outlives a stream is the next revision, so nothing is lost or repeated. A consumer that falls behind
 * costs little memory: its stream is closed, and another is opened when it has caught up. etcd's progress notices are not
 * used, since old versions can send them ahead of events; so a quiet watch may get `compacted` when it reconnects.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { GrpcStream } from './grpc.ts'
import { type KeyValue, keyValueOf, prefixEnd } from './kv.ts'
import type { Fields } from './protobuf.ts'
import type { StoredSystem } from './stored-system.ts'

/** May be exceeded by one message, which etcd keeps below 2 MiB. */
const unreadBytesMax = 1_048_576
const reopenMs = 50

export interface WatchEvent extends KeyValue {
  readonly isDelete: boolean
}

/** Yields the events of each revision from `from` on, until the signal aborts. It outlasts any outage. */
export async function* watchPrefix(
  system: StoredSystem,
  prefix: string,
  from: number,
  signal: AbortSignal,
): AsyncGenerator<readonly [WatchEvent, ...WatchEvent[]], void> {
  for (let next = from; !signal.aborted; await sleep(reopenMs)) {
    const present = await presentRevision(system, signal)
    if (present === undefined) continue
    // A compaction at revision N drops the deletions of N, but etcd 3.4 still accepts a watch from N.
    const start = next > present ? present + 1 : next - 1
    let unfinished: WatchEvent[] = []
    for await (const message of messagesOf(system, prefix, start, signal)) {
      if (message.number(5) > 0) throw compacted(system.revisionOf(next))
      if (message.boolean(4)) break
      const revisions = [
        ...Map.groupBy([...unfinished, ...message.messages(11).map(eventOf)], (event) => event.revision),
      ]
      // A fragment may end within a revision.
      unfinished = (message.boolean(7) && revisions.pop()?.[1]) || []
      for (const [revision, events] of revisions) {
        if (revision < next || signal.aborted) continue
        next = revision + 1
        yield events as [WatchEvent, ...WatchEvent[]]
      }
    }
    if (signal.aborted) return
  }
}

export function compacted(from: number): CardumenError {
  return new CardumenError('compacted', `etcd no longer keeps the changes from revision ${from} on.`, {
    hint: 'List again, and watch from the revision after the listing.',
  })
}

/** Also gives the client a connection and a valid token. Undefined if etcd is away, or the signal has aborted. */
function presentRevision(system: StoredSystem, signal: AbortSignal): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined)
    signal.addEventListener('abort', onAbort)
    void system
      .check()
      .then(resolve, (error: unknown) => (isCardumenError(error, 'engine-failed') ? resolve(undefined) : reject(error)))
      .finally(() => signal.removeEventListener('abort', onAbort))
  })
}

/** Yields the messages of one stream, until it breaks or too much is unread. */
async function* messagesOf(
  system: StoredSystem,
  prefix: string,
  start: number,
  signal: AbortSignal,
): AsyncGenerator<Fields, void> {
  const unread: Fields[] = []
  let unreadBytes = 0
  let wake: (() => void) | undefined
  let stream: GrpcStream | undefined
  const onEnd = (): void => {
    signal.removeEventListener('abort', onEnd)
    stream?.close()
    stream = undefined
    wake?.()
  }
  const onMessage = (message: Fields): void => {
    if (unreadBytes > unreadBytesMax) return onEnd()
    unread.push(message)
    unreadBytes += message.sizeBytes
    wake?.()
  }
  const create = { 1: prefix, 2: prefixEnd(prefix), 3: start, 8: true }
  stream = system.client.stream('Watch/Watch', { 1: create }, { onMessage, onEnd })
  signal.addEventListener('abort', onEnd)
  try {
    while (!signal.aborted) {
      const message = unread.shift()
      unreadBytes -= message?.sizeBytes ?? 0
      if (message !== undefined) yield message
      else if (stream === undefined) return
      else await new Promise<void>((resolve) => (wake = resolve))
    }
  } finally {
    onEnd()
  }
}

function eventOf(event: Fields): WatchEvent {
  return { isDelete: event.boolean(1), ...keyValueOf(event.message(2)) }
}
