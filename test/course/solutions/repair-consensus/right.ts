/** The skeleton without its bug. */
import type { ConsensusSolution } from '../../../../src/lab.ts'

type Proposal = { ballot: number; value: string }
type Message =
  | { kind: 'ASK' }
  | { kind: 'PREPARE'; ballot: number }
  | { kind: 'PROMISE'; ballot: number; accepted: Proposal | undefined }
  | { kind: 'ACCEPT' | 'ACCEPTED' | 'CHOSEN'; ballot: number; value: string }
type Attempt = { ballot: number; highest: Proposal; awaits: 'PROMISE' | 'ACCEPTED'; replies: Set<string> }
type State = { promised: number; accepted: Proposal | undefined; attempt: Attempt | undefined; chosen?: Proposal }

export const solution: ConsensusSolution<State, Message, 'retry'> = {
  initial: () => ({ promised: 0, accepted: undefined, attempt: undefined }),

  start: (_state, _context, effects) => effects.setTimer('retry', 100),

  step(state, input, { members, index, random }, effects) {
    function propose(value: string): void {
      const ballot = Math.ceil(state.promised / members.length) * members.length + index + 1 // Unique to this member.
      state.attempt = { ballot, highest: { ballot: 0, value }, awaits: 'PROMISE', replies: new Set() }
      effects.send(members, { kind: 'PREPARE', ballot })
      effects.setTimer('retry', 200 + 400 * random.next())
    }

    const { attempt } = state
    if (input.kind === 'call') propose(input.call.value)
    if (input.kind === 'timer' && attempt) propose(attempt.highest.value)
    if (input.kind === 'timer' && !attempt) {
      effects.send(members, { kind: 'ASK' })
      effects.setTimer('retry', 200)
    }
    if (input.kind !== 'message') return
    const { from, message } = input
    if (message.kind === 'ASK') {
      if (state.chosen) effects.send(from, { kind: 'CHOSEN', ...state.chosen })
      return
    }
    const { ballot } = message
    if (message.kind === 'PREPARE' && ballot >= state.promised) {
      state.promised = ballot
      effects.send(from, { kind: 'PROMISE', ballot, accepted: state.accepted })
    } else if (message.kind === 'ACCEPT' && ballot >= state.promised) {
      state.promised = ballot
      state.accepted = { ballot, value: message.value }
      effects.send(from, { ...message, kind: 'ACCEPTED' })
    } else if (message.kind === 'CHOSEN') {
      state.chosen = { ballot, value: message.value }
      state.attempt = undefined
      effects.clearTimer('retry')
      effects.outcome({ kind: 'chosen', value: message.value })
    } else if (message.kind === attempt?.awaits && ballot === attempt.ballot) {
      const accepted = message.kind === 'PROMISE' ? message.accepted : undefined
      if (accepted && accepted.ballot > attempt.highest.ballot) attempt.highest = accepted
      if (attempt.replies.add(from).size <= members.length / 2) return
      const kind = attempt.awaits === 'PROMISE' ? 'ACCEPT' : 'CHOSEN'
      state.attempt = { ...attempt, awaits: 'ACCEPTED', replies: new Set() }
      effects.send(members, { kind, ballot, value: attempt.highest.value })
    }
  },
}
