/**
 * Mutual exclusion by a token that circulates on a ring: its holder may enter once, and then passes it on.
 *
 *   m1                   m2                   m3
 *   | TOKEN hop 1 ------>|                    |
 *   |<-------- ACK hop 1 |  enters, leaves    |
 *   |                    | TOKEN hop 2 ------>|   no request: the token rests, then moves on
 *   |                    |<-------- ACK hop 2 |
 *   |<--------------------------- TOKEN hop 3 |
 *
 * A TOKEN is repeated until it is acknowledged, and copies are recognised by their hop, so only a crash can lose it. No
 * member can tell whether a crash did, so each makes a token of a greater generation, and drops older ones from then on.
 * A member uses a generation only when it comes by for the second time. It has then been around the ring, waited for the
 * member inside, and outlived its rivals.
 *
 * The source suspects a loss after a timeout instead. Hops, ACKs and generations are additions.
 */
import type { Algorithm, LabContext, LabEffects } from '../protocol/algorithm.ts'
import { successor } from '../protocol/successor.ts'
import { type Call, exclusionProblem } from './problem.ts'
import { type Holder, type Outcome, tokenRingClaims } from './token-ring-claims.ts'

type Message = { readonly kind: 'TOKEN' | 'ACK'; readonly generation: number; readonly hop: number }
type Timer = 'rest' | 'resend'
type Persisted = { readonly generation: number }
/** `restMs`: how long the token stays with a member that does not want it. */
type Settings = { readonly restMs: number }
type Ring = LabContext<Settings>
type Sink = LabEffects<Message, Timer, Outcome, Persisted>

interface State extends Holder {
  phase: 'outside' | 'asking' | 'inside'
  /** The hop with which the token last arrived. */
  hop: number
  /** The member whose ACK is missing. */
  passedTo: string | undefined
}

const resendMs = 250
const withCrash = { restarts: false, exploration: { members: 3, timerFiringsMax: 1, crashesMax: 1 } }

/** The algorithm `token-ring`: a token goes around, and its holder may enter. */
export const tokenRing: Algorithm<State, Message, Timer, Call, Outcome, Persisted, Settings> = {
  name: 'token-ring',
  about: 'a token goes around, and its holder may enter',
  source: 'Le Lann, 1977',
  members: { min: 2, usual: 5, max: 10 },
  settings: { restMs: [20, 0] },
  detector: true,
  exploration: { members: 3, timerFiringsMax: 1, lossesMax: 1, restarts: false, writesEnd: 'at-once' },
  client: exclusionProblem.client,
  claims: tokenRingClaims,
  bugs: {
    'take-copies': { about: 'takes a copy of the token for the token', breaks: 'exclusion' },
    'no-resend': { about: 'sends the token only once', breaks: 'progress' },
    'keep-token': {
      about: 'enters again before it passes the token on',
      breaks: 'fairness',
      change: { client: (setup) => exclusionProblem.client({ ...setup, rounds: setup.rounds + 1 }) },
    },
    'same-number': { about: 'gives all entries the same fencing token', breaks: 'fencing-grows' },
    'give-up-soon': {
      about: 'takes a missing ACK for the loss of the token',
      breaks: 'token-kept',
      change: { exploration: { members: 3, timerFiringsMax: 4, lossesMax: 2, restarts: false, writesEnd: 'at-once' } },
    },
    'use-at-once': { about: 'uses a new token before it has been around', breaks: 'exclusion', change: withCrash },
    'ignore-crash': { about: 'does not replace a token that died', breaks: 'progress', change: withCrash },
  },

  initial: ({ index, life }) => ({
    phase: 'outside',
    token: index === 0 && life === 1 ? 'usable' : 'away',
    generation: 0,
    hop: 0,
    passedTo: undefined,
  }),

  start: proceed,

  step(state, input, context, effects) {
    switch (input.kind) {
      case 'call':
        state.phase = input.call.kind === 'enter' ? 'asking' : 'outside'
        if (state.phase === 'asking') return proceed(state, context, effects)
        return pass(state, context.bug === 'keep-token' ? context.self : successor(context), effects)
      case 'message':
        return onMessage(state, input.from, input.message, context, effects)
      case 'timer':
        if (input.timer === 'rest') pass(state, successor(context), effects)
        else if (context.bug === 'give-up-soon') regenerate(state, context, effects)
        else if (context.bug !== 'no-resend') transmit(state, effects)
        return
      case 'recovered':
        state.generation = input.records.at(-1)?.generation ?? 0
        return regenerate(state, context, effects)
      case 'down':
        if (context.bug !== 'ignore-crash') regenerate(state, context, effects)
        return
      default:
    }
  },
}

function onMessage(state: State, from: string, { kind, generation, hop }: Message, context: Ring, effects: Sink): void {
  const isCurrent = generation === state.generation
  if (kind === 'ACK') {
    if (isCurrent && hop === state.hop + 1) stopPassing(state, effects)
    return
  }
  effects.send(from, { kind: 'ACK', generation, hop })
  const isCopy = isCurrent && hop <= state.hop && context.bug !== 'take-copies'
  if (isCopy || generation < state.generation) effects.reached('token dropped')
  else take(state, generation, hop, context, effects)
}

/** No generation is made twice: modulo the number of members it names its maker, which remembers it on disk. */
function regenerate(state: State, context: Ring, effects: Sink): void {
  let generation = state.generation + 1
  while (generation % context.members.length !== context.index) generation++
  effects.persist({ generation })
  take(state, generation, 0, context, effects)
}

function take(state: State, generation: number, hop: number, context: Ring, effects: Sink): void {
  stopPassing(state, effects)
  state.token = generation === state.generation || context.bug === 'use-at-once' ? 'usable' : 'new'
  state.generation = generation
  state.hop = hop
  proceed(state, context, effects)
}

function proceed(state: State, context: Ring, effects: Sink): void {
  if (state.token === 'away' || state.phase === 'inside') return
  if (state.token === 'new') return pass(state, successor(context), effects)
  // A member that is alone must let time pass, even if the token never rests.
  const restMs = Math.max(context.settings.restMs, successor(context) === context.self ? 1 : 0)
  if (state.phase === 'outside') return effects.setTimer('rest', restMs)
  effects.clearTimer('rest')
  state.phase = 'inside'
  effects.outcome({ kind: 'entered', generation: state.generation, hop: context.bug === 'same-number' ? 0 : state.hop })
}

function pass(state: State, to: string, effects: Sink): void {
  if (state.token === 'away' || state.phase === 'inside') return
  effects.clearTimer('rest')
  state.token = 'away'
  state.passedTo = to
  transmit(state, effects)
}

function transmit({ passedTo, generation, hop }: State, effects: Sink): void {
  if (passedTo === undefined) return
  effects.send(passedTo, { kind: 'TOKEN', generation, hop: hop + 1 })
  effects.setTimer('resend', resendMs)
}

function stopPassing(state: State, effects: Sink): void {
  state.passedTo = undefined
  effects.clearTimer('resend')
}
