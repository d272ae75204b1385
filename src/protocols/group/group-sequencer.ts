/**
 * The sequencer is the oldest member: it collects the longest log, then numbers messages and views, and reports slow
 * members.
 */
import type { Address } from '../../base/identifiers.ts'
import { batchAfter, bytesBetween, lastOf } from './entry-log.ts'
import { type Body, type Entry, noLog, type GroupMemberInfo, type Sink } from './messages.ts'
import {
  deliver,
  end,
  type Follower,
  historyBytesMax,
  isRepeatDue,
  newRepeat,
  quietTicks,
  send,
  type Sequencer,
  type State,
  store,
  storeBatch,
  tickMs,
  windowBytes,
} from './state.ts'

export function newSequencer(): Sequencer {
  return {
    isOrdering: false,
    isViewDue: true,
    resilience: 0,
    followers: new Map(),
    admitted: [],
    witnesses: [],
    fetchedAfter: undefined,
    fetchRepeat: newRepeat(),
  }
}

export function onMembersChanged(state: State, sequencer: Sequencer, effects: Sink): void {
  const { followers } = sequencer
  sequencer.resilience = Math.max(...state.members.map(({ resilience }) => resilience))
  for (const [id, follower] of followers) {
    if (state.members.some((member) => member.id === id)) continue
    followers.delete(id)
    sequencer.isViewDue ||= isAdmitted(follower)
    sequencer.fetchedAfter = undefined
  }
  for (const member of state.members.slice(1)) {
    if (followers.has(member.id)) continue
    const follower = newFollower(member)
    followers.set(member.id, follower)
    sendOrder(state, follower, [], true, effects)
  }
  chooseWitnesses(sequencer)
}

export function onFollowerMessage(state: State, sequencer: Sequencer, follower: Follower, body: Body): void {
  if (body.kind === 'DATA' && body.count > (state.counts.get(follower.member.id) ?? 0))
    follower.inbox.set(body.count, body.bytes)
  if (body.kind === 'ENTRIES' && !sequencer.isOrdering) storeBatch(state, body.after, body.entries)
  if (body.kind !== 'STATUS') return
  if (body.stored !== noLog) follower.phase = 'following'
  else if (follower.phase === 'silent') follower.phase = 'waiting'
  sequencer.isViewDue ||= follower.phase === 'waiting'
  const isKeepingUp = body.stored >= follower.goal || (body.stored > follower.stored && hasRoom(state))
  follower.stored = Math.max(follower.stored, body.stored)
  follower.sent = Math.max(follower.sent, follower.stored)
  if (isKeepingUp) {
    follower.lateTicks = 0
    follower.goal = sequencer.isOrdering && isAdmitted(follower) ? follower.sent : noLog
  }
  if (!body.hasState || follower.hasState) return
  follower.hasState = true
  chooseWitnesses(sequencer)
}

export function onSequencerTick(state: State, sequencer: Sequencer, effects: Sink): void {
  if (isRepeatDue(sequencer.fetchRepeat, lastOf(state.log), !sequencer.isOrdering)) sequencer.fetchedAfter = undefined
  for (const follower of sequencer.followers.values()) {
    const { member, stored, sent, phase } = follower
    if ((++follower.lateTicks - quietTicks) * tickMs > member.timeLimitMs)
      effects.outcome({ kind: 'too-slow', seat: member.id })
    if (phase === 'welcomed') welcome(state, follower, effects)
    if (isRepeatDue(follower.repeat, stored, stored < sent)) follower.sent = stored
    const isSettled = phase === 'following' && stored === sent && follower.toldStable === state.stable
    if (!isSettled || follower.lateTicks >= quietTicks) sendOrder(state, follower, [], true, effects)
  }
  chooseWitnesses(sequencer)
}

export function repeatTo(sequencer: Sequencer, peer: Address): void {
  sequencer.fetchedAfter = undefined
  for (const follower of sequencer.admitted) if (follower.member.address === peer) follower.sent = follower.stored
}

/** Does all that has become possible. `first` hears of it first, since its program is probably waiting. */
export function advance(state: State, sequencer: Sequencer, first: Follower | undefined, effects: Sink): void {
  if (!sequencer.isOrdering && !recover(state, sequencer, effects)) return
  if (sequencer.isViewDue) orderView(state, sequencer, effects)
  const { admitted } = sequencer
  let stable = lastOf(state.log)
  for (const { stored } of admitted) stable = Math.min(stable, stored)
  state.stable = Math.max(state.stable, stable)
  orderMessages(state, sequencer)
  state.accepted = Math.max(state.accepted, acceptable(state, sequencer))
  if (first !== undefined && isAdmitted(first)) update(state, sequencer, first, effects)
  for (const follower of admitted) update(state, sequencer, follower, effects)
  if (admitted.length === 0) state.stable = lastOf(state.log)
  deliver(state, effects)
}

/** True once this member has everything that any other has stored. */
function recover(state: State, sequencer: Sequencer, effects: Sink): boolean {
  const followers = [...sequencer.followers.values()]
  if (followers.some(({ phase }) => phase === 'silent')) return false
  const [longest] = followers.filter(isAdmitted).sort((one, other) => other.stored - one.stored)
  if (state.phase === 'joining' && longest !== undefined) {
    end(state, 'orphaned', effects)
    return false
  }
  const after = lastOf(state.log)
  if (longest !== undefined && longest.stored > after) {
    if (sequencer.fetchedAfter !== after) send(state, longest.member, { kind: 'FETCH', after }, effects)
    sequencer.fetchedAfter = after
    return false
  }
  // Messages that arrived before their first copies were fetched.
  for (const { member, inbox } of followers)
    for (const count of inbox.keys()) if (count <= (state.counts.get(member.id) ?? 0)) inbox.delete(count)
  if (state.phase === 'joining') effects.outcome({ kind: 'founded' })
  state.phase = 'ready'
  sequencer.isOrdering = true
  return true
}

function orderView(state: State, sequencer: Sequencer, effects: Sink): void {
  const newcomers = [...sequencer.followers.values()].filter(({ phase }) => phase === 'waiting')
  for (const follower of newcomers) {
    follower.phase = 'welcomed'
    // It also stores earlier entries that some member lacks, or the next sequencer might find a gap before its log.
    follower.stored = follower.sent = follower.goal = state.stable
    follower.admittedAt = lastOf(state.log) + 1
    welcome(state, follower, effects)
  }
  chooseWitnesses(sequencer)
  const members = [...state.members.slice(0, 1), ...sequencer.admitted.map(({ member }) => member)]
  store(state, {
    kind: 'view',
    seats: members.map((member) => ({ ...member, sent: state.counts.get(member.id) ?? 0 })),
    newcomers: newcomers.map(({ member }) => member.id),
  })
  sequencer.isViewDue = false
}

/** Takes one message of each member in turn. A round is completed beyond the limit, so that no sender starves. */
function orderMessages(state: State, { admitted }: Sequencer): void {
  const { log, outbox, counts, self } = state
  for (let before = -1; before < lastOf(log) && hasRoom(state);) {
    before = lastOf(log)
    const ownCount = (counts.get(self) ?? 0) + 1
    const own = outbox.messages[ownCount - outbox.done - 1]
    if (own !== undefined) store(state, { kind: 'message', sender: self, count: ownCount, bytes: own })
    for (const { member, inbox } of admitted) {
      if (inbox.size === 0) continue
      const count = (counts.get(member.id) ?? 0) + 1
      const bytes = inbox.get(count)
      if (bytes === undefined) continue
      inbox.delete(count)
      store(state, { kind: 'message', sender: member.id, count, bytes })
    }
  }
}

/**
 * The last entry that r followers have, or all if there are fewer. Making a number final sooner is wrong for r > 0: a
 * sequencer that crashes may have delivered in an order that no other member knows.
 */
function acceptable(state: State, { admitted, resilience }: Sequencer): number {
  const last = lastOf(state.log)
  if (resilience === 0) return last
  const storedByEnough = (followers: readonly Follower[]): number => {
    const descending = followers.map(({ stored }) => stored).sort((one, other) => other - one)
    return descending[Math.min(resilience, descending.length) - 1] ?? last
  }
  // The copy of a newcomer does not outlast this sequencer unless its state arrives first.
  return Math.min(storedByEnough(admitted), storedByEnough(admitted.filter(({ hasState }) => hasState)))
}

function update(state: State, { witnesses }: Sequencer, follower: Follower, effects: Sink): void {
  const { log } = state
  while (follower.sent < lastOf(log) && bytesBetween(log, follower.stored, follower.sent) < windowBytes)
    sendOrder(state, follower, batchAfter(log, follower.sent), witnesses.includes(follower), effects)
  if (follower.toldAccepted < Math.min(state.accepted, follower.sent)) sendOrder(state, follower, [], false, effects)
}

function sendOrder(state: State, follower: Follower, entries: Entry[], wantsStatus: boolean, effects: Sink): void {
  const { accepted, stable } = state
  send(state, follower.member, { kind: 'ORDER', after: follower.sent, entries, accepted, stable, wantsStatus }, effects)
  follower.sent += entries.length
  follower.toldAccepted = accepted
  follower.toldStable = stable
}

function welcome(state: State, { member, stored, admittedAt }: Follower, effects: Sink): void {
  send(state, member, { kind: 'WELCOME', after: stored, view: admittedAt }, effects)
}

/** Any r followers will do, so one that has stalled is replaced long before it is put out. */
function chooseWitnesses(sequencer: Sequencer): void {
  const rank = ({ hasState, stored, sent, lateTicks }: Follower): number =>
    (hasState ? 0 : 2) + (stored < sent && lateTicks > 1 ? 1 : 0)
  sequencer.admitted = [...sequencer.followers.values()].filter(isAdmitted)
  sequencer.witnesses = sequencer.admitted
    .toSorted((one, other) => rank(one) - rank(other))
    .slice(0, sequencer.resilience)
}

function hasRoom({ log, stable }: State): boolean {
  return bytesBetween(log, stable, lastOf(log)) < historyBytesMax
}

function isAdmitted({ phase }: Follower): boolean {
  return phase === 'welcomed' || phase === 'following'
}

function newFollower(member: GroupMemberInfo): Follower {
  return {
    member,
    phase: 'silent',
    hasState: false,
    stored: noLog,
    sent: noLog,
    admittedAt: 0,
    toldAccepted: 0,
    toldStable: 0,
    goal: noLog,
    lateTicks: 0,
    repeat: newRepeat(),
    inbox: new Map(),
  }
}
