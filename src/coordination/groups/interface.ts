/** What programs see of groups. */
import type { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'

/** A member of a group. */
export interface GroupMember {
  /** Differs for each `join`, also of the same process. */
  readonly id: string
  /** The name of its process in the system. */
  readonly name: string
  readonly host: string
}

/** The members of a group after a change, and who has joined or left. */
export interface GroupView {
  /** Its position in the group's order, which views share with messages. */
  readonly number: number
  /** Oldest first. The first one orders the messages. */
  readonly members: readonly GroupMember[]
  /** The changes since the view before. In a member's first view, all members have joined. */
  readonly joined: readonly GroupMember[]
  readonly left: readonly GroupMember[]
}

/** The position of a group's message in the common order, and its sender. */
export interface GroupDelivery {
  /** The message's position in the group's order. */
  readonly number: number
  readonly from: GroupMember
}

/** Limits how long an operation of a group waits. */
export interface GroupWaitOptions {
  readonly signal?: Signal | undefined
  /** Default 30,000; for `send` of a member, no limit. */
  readonly timeoutMs?: number | undefined
}

/** `onMessage`, `onView`, `getState` and `setState` run one at a time, in the group's order, and may be asynchronous. */
export interface GroupJoinOptions<Message, State> extends GroupWaitOptions {
  /** A message is delivered only when this many further members have it. The highest value counts. Default 0. */
  readonly resilience?: number | undefined
  /** The others put this member out if its process does not keep up for this long. Default 5,000; at least 1,000. */
  readonly timeLimitMs?: number | undefined
  /** Gets each message to all. If it throws, this member leaves. */
  readonly onMessage?: ((message: Message, delivery: GroupDelivery) => unknown) | undefined
  readonly onView?: ((view: GroupView) => unknown) | undefined
  /** Gets messages to one, outside of the order. Its result goes back to the sender. */
  readonly onDirect?: ((message: Message, sender: { readonly name: string }) => unknown) | undefined
  /** The state for a newcomer. */
  readonly getState?: (() => State | Promise<State>) | undefined
  /** Runs once, before all else, unless this member begins the group or the oldest member has no `getState`. */
  readonly setState?: ((state: State) => unknown) | undefined
}

/** The options of `sendToOne`. */
export interface SendToOneOptions extends GroupWaitOptions {
  /** Where the receiver must run, seen from the sender. Default `any-host`. */
  readonly on?: 'any-host' | 'same-host' | 'other-host' | undefined
}

/** Sends to a group. */
export interface GroupSender<Message> {
  /**
   * Sends to all members in one total order. Resolves when the message has its final position in it.
   * @throws CardumenError `too-large`, `cannot-travel`, `capacity-reached`, `put-out`, `group-empty`, `timed-out`.
   */
  send(message: Message, options?: GroupWaitOptions): Promise<void>
  /**
   * Sends to one of the members that have `onDirect`, at most once, and resolves to its result.
   * @throws CardumenError `group-empty`, and what a call throws.
   */
  sendToOne(message: Message, options?: SendToOneOptions): Promise<unknown>
}

/** A group, seen from outside. */
export interface Group<Message = unknown, State = unknown> extends GroupSender<Message> {
  /**
   * Resolves when this member has the state and its first view.
   * @throws CardumenError `option-invalid`, `right-missing`, `wrong-kind`, `capacity-reached`, `handler-failed`,
   * `timed-out`, `cancelled`; `put-out` if the last member that had the state went before it had sent it.
   */
  join(options?: GroupJoinOptions<Message, State>): Promise<JoinedGroup<Message>>
  /** Oldest first, with those that are still joining. */
  members(options?: GroupWaitOptions): Promise<readonly GroupMember[]>
}

/** A membership. It keeps the process alive until it ends. */
export interface JoinedGroup<Message = unknown> extends GroupSender<Message>, AsyncDisposable {
  readonly self: GroupMember
  /** The last view that was delivered. */
  readonly view: GroupView
  /** Resolves to undefined after `leave`, else to the reason, such as `put-out`. Never rejects. */
  readonly ended: Promise<CardumenError | undefined>
  /** Delivers nothing more, waits up to `timeoutMs` (default 10,000) until all have its messages, and leaves. */
  leave(options?: { readonly timeoutMs?: number }): Promise<void>
}
