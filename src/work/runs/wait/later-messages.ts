/**
 * Batches the messages that are sent to one run in quick succession. They must be stored in order, so each waits for
 * the one before it, and a burst would take one commit for each. Instead, the messages that are already waiting join
 * the commit of the first (`inbox-messages.ts`).
 *
 * Each message still has its own deduplication, time limit and answer to its sender.
 */
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { inlineBytesMax } from '../../../core/contents/interface.ts'
import type { RunChange } from '../state/run-transactions.ts'
import type { Message } from './spare-messages.ts'

/** A staged message takes three operations of a transaction. */
const laterMessagesMax = 31

/** The messages that wait behind one that is being stored. */
export interface LaterMessages {
  /** In their order. */
  messages(): Iterable<Message>
  /** Commits a change that also stores the first `count` of them. Resolves to false if it must be built again. */
  commit(change: RunChange, count: number): Promise<boolean>
}

/** A write of this process that waits for the earlier ones to its run. */
export interface SendTurn {
  /** Unset for a start. */
  readonly message: Message | undefined
  /** Set once its request has begun. */
  guard?: WriteGuard
  next?: SendTurn
  /** The commit of an earlier message has stored this one. */
  isStored?: boolean
}

/**
 * The later messages that fit into the commit of `first`, whatever the state of the run. All are small enough to be
 * stored inline.
 */
export function sharingMessages(first: Message, later: LaterMessages | undefined): Message[] {
  const sharing: Message[] = []
  let sizeBytes = first.bytes.length
  for (const message of later?.messages() ?? []) {
    sizeBytes += message.bytes.length
    const isRepeat = message.key === first.key || sharing.some(({ key }) => key === message.key)
    if (sharing.length === laterMessagesMax || sizeBytes > inlineBytesMax || isRepeat) break
    sharing.push(message)
  }
  return sharing
}

/**
 * The messages that are waiting behind this write now. Messages that arrive later are left out, since they may have to
 * follow a write from a program's transaction that this one need not wait for.
 */
export function messagesBehind(turn: SendTurn, guard: WriteGuard): LaterMessages {
  const behind: { readonly turn: SendTurn; readonly message: Message; readonly guard: WriteGuard }[] = []
  for (let next = turn.next; next?.message && next.guard && behind.length < laterMessagesMax; next = next.next)
    behind.push({ turn: next, message: next.message, guard: next.guard })
  let offered = behind
  return {
    messages() {
      offered = behind.filter((each) => !each.guard.isGivenUp)
      return offered.map(({ message }) => message)
    },
    async commit(change, count) {
      const taken = offered.slice(0, count)
      if (taken.some((each) => each.guard.isGivenUp)) return false
      // Each caller that gives up from now on must learn that its message may be stored.
      const send = taken.reduce(
        (inner, each) => () => each.guard.write(inner),
        () => guard.transact(change),
      )
      const { succeeded } = await send()
      if (succeeded) for (const each of taken) each.turn.isStored = true
      return succeeded
    },
  }
}
