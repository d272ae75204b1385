/** The state of one member of a group, its limits, and the changes that the sequencer and its followers share. */
import { append, dropUpTo, emptyLog, entryAt, lastOf, type Log, sizeOf } from './entry-log.ts'
import type { Body, Entry, GroupMemberInfo, GroupMemberId, Sink } from './messages.ts'

/** Time is counted in ticks, so a process that was paused does not blame the others for it. */
export const tickMs = 100
/** Ticks without news after which the sequencer asks a follower for its status. */
export const quietTicks = 5
/**
 * Ticks without progress before the first repetition, and at most between later ones. They are long, because copies of
 * large messages would choke a slow link. After a broken link, the call `relinked` repeats at once.
 */
const repeatTicksMin = 30
const repeatTicksMax = 120
/** Entries that not all members have. At this size the sequencer waits for them, or for the slow member's removal. */
export const historyBytesMax = 16_777_216
/** Sent to one member and not yet confirmed; one more message may exceed it. */
export const windowBytes = 1_048_576

export interface Follower {
  readonly member: GroupMemberInfo
  /** `silent`: has not reported yet. `waiting`: has no log. `welcomed`: has not confirmed its welcome. */
  phase: 'silent' | 'waiting' | 'welcomed' | 'following'
  hasState: boolean
  stored: number
  sent: number
  /** The view that admitted it. */
  admittedAt: number
  toldAccepted: number
  toldStable: number
  /** It must report this entry within its time limit. While the history has room, any progress will do. */
  goal: number
  lateTicks: number
  readonly repeat: Repeat
  /** Its messages that wait to be ordered or for room, by count. Bounded by its window. */
  readonly inbox: Map<number, Uint8Array>
}

export interface Sequencer {
  /** False until every member has reported and the longest log is here. */
  isOrdering: boolean
  isViewDue: boolean
  resilience: number
  readonly followers: Map<GroupMemberId, Follower>
  /** The followers that are in the view. */
  admitted: Follower[]
  /** Those that confirm each entry at once. */
  witnesses: Follower[]
  /** Where the last FETCH began; undefined if it is to be repeated. */
  fetchedAfter: number | undefined
  readonly fetchRepeat: Repeat
}

/** Counts the ticks in which a number has not changed. */
export interface Repeat {
  progress: number
  ticks: number
  afterTicks: number
}

export interface State {
  readonly self: GroupMemberId
  /** `joining`: has no log. `loading`: has a log, and waits for the state. */
  phase: 'joining' | 'loading' | 'ready' | 'ended'
  members: readonly GroupMemberInfo[]
  /** Only on the oldest member. */
  sequencer: Sequencer | undefined
  log: Log
  accepted: number
  stable: number
  delivered: number
  /** For each member of the log's last view, the count of its last message in the log. */
  readonly counts: Map<GroupMemberId, number>
  /** Batches that overtook a larger one, by the number before their first entry. Bounded by the window. */
  readonly early: Map<number, readonly Entry[]>
  /** The last entry that the sequencer was told about. */
  reported: number
  silentTicks: number
  readonly outbox: Outbox
  /** While leaving: the entry that all must have first; Infinity until the outbox is empty. */
  leavesAt: number | undefined
}

/** A member's own messages that are not yet delivered. The driver bounds them. */
export interface Outbox {
  readonly messages: Uint8Array[]
  /** The count of the last message that was delivered. */
  done: number
  /** How many of `messages` the sequencer was sent, and their size. */
  submitted: number
  submittedBytes: number
  readonly repeat: Repeat
}

export function initialState(self: GroupMemberId): State {
  return {
    self,
    phase: 'joining',
    members: [],
    sequencer: undefined,
    log: emptyLog(0),
    accepted: 0,
    stable: 0,
    delivered: 0,
    counts: new Map(),
    early: new Map(),
    reported: 0,
    silentTicks: 0,
    outbox: { messages: [], done: 0, submitted: 0, submittedBytes: 0, repeat: newRepeat() },
    leavesAt: undefined,
  }
}

export function newRepeat(): Repeat {
  return { progress: 0, ticks: 0, afterTicks: repeatTicksMin }
}

/** Call this at each tick. The pauses double, because a large message on a slow link looks like a lost one. */
export function isRepeatDue(repeat: Repeat, progress: number, isWaiting: boolean): boolean {
  if (!isWaiting || progress !== repeat.progress) Object.assign(repeat, newRepeat(), { progress })
  if (!isWaiting || ++repeat.ticks < repeat.afterTicks) return false
  repeat.ticks = 0
  repeat.afterTicks = Math.min(repeatTicksMax, 2 * repeat.afterTicks)
  return true
}

export function send(state: State, to: GroupMemberInfo, body: Body, effects: Sink): void {
  effects.send(to.address, { kind: body.kind, from: state.self, to: to.id, body })
}

export function store({ log, counts }: State, entry: Entry): void {
  append(log, entry)
  if (entry.kind === 'message') return void counts.set(entry.sender, entry.count)
  counts.clear()
  for (const { id, sent } of entry.seats) counts.set(id, sent)
}

/** Stores those entries of a batch that continue the log. */
export function storeBatch(state: State, after: number, entries: readonly Entry[]): void {
  for (let entry; (entry = entries[lastOf(state.log) - after]) !== undefined;) store(state, entry)
}

export function deliver(state: State, effects: Sink): void {
  const { log, outbox } = state
  for (let entry; state.delivered < state.accepted && (entry = entryAt(log, state.delivered + 1)) !== undefined;) {
    if (entry.kind === 'message' && entry.sender === state.self) removeFirst(outbox)
    effects.outcome({ kind: 'deliver', number: ++state.delivered, entry })
  }
  dropUpTo(log, Math.min(state.stable, state.delivered))
}

export function end(state: State, how: 'left' | 'removed' | 'orphaned', effects: Sink): void {
  state.phase = 'ended'
  effects.clearTimer({ kind: 'tick' })
  effects.outcome({ kind: 'ended', how })
}

function removeFirst(outbox: Outbox): void {
  const sizeBytes = sizeOf(outbox.messages.shift())
  outbox.done++
  if (outbox.submitted === 0) return
  outbox.submitted--
  outbox.submittedBytes -= sizeBytes
}
