/**
 * Mutual exclusion by a token that circulates on a ring of members (Le Lann, 1977).
 *
 * The member that holds the token may enter. This is fair, because the token reaches every member once per round, and
 * cheap under load, because each entry needs one message. Each transfer is repeated until it is acknowledged, and
 * copies are recognised by their hop number, so a lost message never loses the token.
 *
 * The death of its holder does lose it. A member must then be chosen to `regenerate` it, which is left to the election
 * that uses this machine. If the holder was only believed dead, it continues with the older token. Entries of one
 * generation never overlap, but those of two generations may, and only a store that compares fencing tokens keeps them
 * apart.
 */
import { unreachable } from '../../base/assert.ts'
import { type Address, incarnationOf, memberOf } from '../../base/identifiers.ts'
import type { Context, Input, Machine } from '../../base/machine.ts'
import type { Call, Message, Outcome, RefusalReason, Sink, Timer, Token } from './messages.ts'
import { type State, successor } from './state.ts'

export const mutex: Machine<State, Message, Timer, Call, Outcome> = { name: 'mutex', step, inspect }

const rest: Timer = { kind: 'rest' }
const resend: Timer = { kind: 'resend' }

export function step(state: State, input: Input<Message, Timer, Call>, _context: Context, effects: Sink): void {
  switch (input.kind) {
    case 'call':
      return onCall(state, input.call, effects)
    case 'message':
      return onMessage(state, input.from, input.message, effects)
    case 'timer':
      return input.timer.kind === 'rest' ? onRested(state, effects) : onResend(state, effects)
    case 'persisted':
    case 'persist-failed':
    case 'recovered':
      return // Nothing is persisted: a token is lost if its holder dies.
  }
}

function onCall(state: State, call: Call, effects: Sink): void {
  switch (call.kind) {
    case 'enter':
      return onEnter(state, call.request, effects)
    case 'leave':
      return onLeave(state, call.request, effects)
    case 'regenerate':
      return onRegenerate(state, call.generation, effects)
    case 'parted':
      return onParted(state, call.peer, effects)
    case 'joined':
      return onJoined(state, call.address, effects)
    default:
      return unreachable(call)
  }
}

function onEnter(state: State, request: number, effects: Sink): void {
  if (state.inside === request || state.waiting.includes(request)) {
    return refuse('enter', request, 'request-known', effects)
  }
  if (state.waiting.length >= state.limits.waitingMax) return refuse('enter', request, 'too-many-waiting', effects)
  state.waiting.push(request)
  if (state.inside === undefined && state.token !== undefined) enterNext(state, effects)
}

function onLeave(state: State, request: number, effects: Sink): void {
  if (state.inside === request) {
    state.inside = undefined
    effects.outcome({ kind: 'left', request })
    // Passes the token on even if other requests wait here: the rest of the ring comes first.
    if (successor(state) === undefined) return enterNext(state, effects)
    return pass(state, effects)
  }
  const at = state.waiting.indexOf(request)
  if (at === -1) return refuse('leave', request, 'request-unknown', effects)
  state.waiting.splice(at, 1)
  effects.outcome({ kind: 'left', request })
}

function onRegenerate(state: State, generation: number, effects: Sink): void {
  if (generation <= state.generation || !isCount(generation, state.limits.numberMax)) {
    return refuse('regenerate', generation, 'generation-stale', effects)
  }
  take(state, { generation, hop: 0, entry: 0 }, effects)
}

function onParted(state: State, peer: Address, effects: Sink): void {
  const member = memberOf(peer)
  if (state.alive.get(member) === peer && peer !== state.self) state.alive.delete(member)
  if (state.passing?.to !== peer) return
  // The peer may have received the token and entered. Passing it to the next member could create a second token.
  const { generation } = state.passing.token
  stopPassing(state, effects)
  effects.outcome({ kind: 'lost', generation })
}

function onJoined(state: State, address: Address, effects: Sink): void {
  const member = memberOf(address)
  if (!state.ring.includes(member)) return refuse('joined', address, 'not-on-the-ring', effects)
  const known = state.alive.get(member)
  if (known !== undefined && incarnationOf(known) >= incarnationOf(address)) return
  if (known !== undefined) onParted(state, known, effects)
  const wasAlone = successor(state) === undefined
  state.alive.set(member, address)
  if (wasAlone && state.token !== undefined && state.inside === undefined) restOrPass(state, effects)
}

function onMessage(state: State, from: Address, message: Message, effects: Sink): void {
  if (!isWellFormed(state, from, message)) {
    state.malformed++
    return
  }
  const { kind, generation, hop } = message
  if (kind === 'ACK') return onAck(state, from, generation, hop, effects)
  effects.send(from, { kind: 'ACK', generation, hop })
  const isLater = generation === state.generation && hop > state.hopSeen && state.token === undefined
  if (isLater || generation > state.generation) take(state, { generation, hop, entry: message.entry }, effects)
}

/**
 * Checks whether a correct member of the ring could have sent a message.
 *
 * Every number is checked against its limit before the machine uses it. Messages that fail the check are counted and
 * dropped.
 */
function isWellFormed(state: State, from: Address, message: Message): boolean {
  const { limits, ring, self } = state
  if (from === self || !ring.includes(memberOf(from))) return false
  if (!isCount(message.generation, limits.numberMax) || message.generation < 1) return false
  if (!isCount(message.hop, limits.numberMax) || message.hop < 1) return false
  return message.kind === 'ACK' || (message.kind === 'TOKEN' && isCount(message.entry, limits.numberMax))
}

function isCount(value: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= 0 && value <= max
}

function onAck(state: State, from: Address, generation: number, hop: number, effects: Sink): void {
  const { passing } = state
  if (passing === undefined || passing.to !== from) return
  if (passing.token.generation === generation && passing.token.hop === hop) stopPassing(state, effects)
}

/** Takes a token that arrived or was created here. Drops an older one that was here or being passed on. */
function take(state: State, token: Token, effects: Sink): void {
  stopPassing(state, effects)
  const isOvertaken = state.inside !== undefined
  state.generation = token.generation
  state.hopSeen = token.hop
  state.token = token
  // A request that is inside stays there with the new token, so that no other request enters before it leaves.
  if (isOvertaken)
    return effects.outcome({ kind: 'overtaken', request: state.inside ?? 0, generation: token.generation })
  if (state.waiting.length > 0) return enterNext(state, effects)
  restOrPass(state, effects)
}

function enterNext(state: State, effects: Sink): void {
  const request = state.waiting.shift()
  if (state.token === undefined || request === undefined) return
  effects.clearTimer(rest)
  const entry = state.token.entry + 1
  state.token = { ...state.token, entry }
  state.inside = request
  effects.outcome({ kind: 'entered', request, fencingToken: [state.token.generation, entry] })
}

function restOrPass(state: State, effects: Sink): void {
  if (successor(state) === undefined) return
  if (state.limits.restMs > 0) return effects.setTimer(rest, state.limits.restMs)
  pass(state, effects)
}

function onRested(state: State, effects: Sink): void {
  if (state.token !== undefined && state.inside === undefined) pass(state, effects)
}

function pass(state: State, effects: Sink): void {
  const to = successor(state)
  if (to === undefined || state.token === undefined) return
  effects.clearTimer(rest)
  const token = { ...state.token, hop: state.token.hop + 1 }
  state.token = undefined
  state.passing = { to, token, resendMs: state.limits.resendMs }
  effects.send(to, { kind: 'TOKEN', ...token })
  effects.setTimer(resend, state.passing.resendMs)
}

function onResend(state: State, effects: Sink): void {
  const { passing } = state
  if (passing === undefined) return
  passing.resendMs = Math.min(passing.resendMs * 2, state.limits.resendMsMax)
  effects.send(passing.to, { kind: 'TOKEN', ...passing.token })
  effects.setTimer(resend, passing.resendMs)
}

function stopPassing(state: State, effects: Sink): void {
  if (state.passing === undefined) return
  state.passing = undefined
  effects.clearTimer(resend)
}

function refuse(call: Call['kind'], subject: number | Address, reason: RefusalReason, effects: Sink): void {
  effects.outcome({ kind: 'refused', call, subject, reason })
}

export function inspect(state: State): string {
  const { token, passing, inside, waiting } = state
  const lines = [`mutex of ${state.self}: generation ${state.generation}, ${waiting.length} waiting`]
  if (token !== undefined) {
    const use = inside === undefined ? 'rests' : `request ${inside} is inside`
    lines.push(`  token ${token.generation}/${token.entry} is here since hop ${token.hop}, ${use}`)
  }
  if (passing !== undefined) lines.push(`  hop ${passing.token.hop} to ${passing.to} is not acknowledged`)
  lines.push(`  next on the ring: ${successor(state) ?? 'nobody'}`)
  if (state.malformed > 0) lines.push(`  ${state.malformed} malformed messages refused`)
  return lines.join('\n')
}
