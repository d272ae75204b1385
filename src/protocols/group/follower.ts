/** The follower's role: it submits its messages to the sequencer, stores entries and reports what it has. */
import { batchAfter, bytesBetween, emptyLog, lastOf, sizeOf } from './entry-log.ts'
import { type Body, noLog, type GroupMemberInfo, type Sink } from './messages.ts'
import { deliver, isRepeatDue, quietTicks, send, type State, storeBatch, tickMs, windowBytes } from './state.ts'

/** A follower reports by itself after this much, which keeps the sequencer's window open and its history short. */
const reportBytes = 131_072
/**
 * When two members cannot hear each other, the sequencer acts first. Otherwise one cut-off member could expel all
 * others.
 */
const sequencerGraceTicks = 3 * quietTicks

export function startFollowing(state: State, sequencer: GroupMemberInfo, effects: Sink): void {
  state.early.clear()
  state.silentTicks = 0
  submitAgain(state)
  report(state, sequencer, effects)
}

export function onSequencerMessage(state: State, sequencer: GroupMemberInfo, body: Body, effects: Sink): void {
  state.silentTicks = 0
  if (body.kind === 'ORDER') return onOrder(state, sequencer, body, effects)
  if (body.kind === 'FETCH')
    send(state, sequencer, { kind: 'ENTRIES', after: body.after, entries: batchAfter(state.log, body.after) }, effects)
  if (body.kind !== 'WELCOME') return
  if (state.phase === 'joining') {
    state.phase = 'loading'
    state.log = emptyLog(body.after)
    state.stable = body.after
    state.delivered = body.view - 1
  }
  report(state, sequencer, effects)
}

export function onFollowerTick(state: State, sequencer: GroupMemberInfo, effects: Sink): void {
  const { outbox } = state
  const ordered = state.counts.get(state.self) ?? 0
  if (isRepeatDue(outbox.repeat, ordered, ordered < outbox.done + outbox.submitted)) submitAgain(state)
  if ((++state.silentTicks - sequencerGraceTicks) * tickMs > sequencer.timeLimitMs)
    effects.outcome({ kind: 'too-slow', seat: sequencer.id })
}

export function submit(state: State, sequencer: GroupMemberInfo, effects: Sink): void {
  const { outbox } = state
  for (let bytes; outbox.submittedBytes < windowBytes && (bytes = outbox.messages[outbox.submitted]) !== undefined;) {
    outbox.submittedBytes += sizeOf(bytes)
    send(state, sequencer, { kind: 'DATA', count: outbox.done + ++outbox.submitted, bytes }, effects)
  }
}

export function submitAgain({ outbox }: State): void {
  outbox.submitted = outbox.submittedBytes = 0
}

export function report(state: State, sequencer: GroupMemberInfo, effects: Sink): void {
  state.reported = state.phase === 'joining' ? noLog : lastOf(state.log)
  send(state, sequencer, { kind: 'STATUS', stored: state.reported, hasState: state.phase === 'ready' }, effects)
}

function onOrder(state: State, sequencer: GroupMemberInfo, order: Body & { kind: 'ORDER' }, effects: Sink): void {
  if (state.phase === 'joining') return report(state, sequencer, effects)
  const { log, early } = state
  if (order.after <= lastOf(log)) storeBatch(state, order.after, order.entries)
  else if (order.entries.length > 0) early.set(order.after, order.entries)
  if (early.size > 0) storeEarly(state)
  if (order.wantsStatus || bytesBetween(log, Math.max(log.base, state.reported), lastOf(log)) >= reportBytes)
    report(state, sequencer, effects)
  state.accepted = Math.max(state.accepted, order.accepted)
  state.stable = Math.max(state.stable, order.stable)
  deliver(state, effects)
}

function storeEarly(state: State): void {
  for (const [after, entries] of [...state.early].sort(([one], [other]) => one - other)) {
    if (after > lastOf(state.log)) return
    storeBatch(state, after, entries)
    state.early.delete(after)
  }
}
