/** The skeleton without its bug. */
import type { ElectionSolution } from '../../../../src/lab.ts'

type State = { phase: 'idle' | 'electing' | 'waiting'; leader: string | undefined }
type Message = { kind: 'ELECTION' | 'ANSWER' | 'COORDINATOR' }

export const solution: ElectionSolution<State, Message, 'timeout'> = {
  initial: () => ({ phase: 'idle', leader: undefined }),

  step(state, input, { members, index }, effects) {
    function holdElection(): void {
      state.phase = 'electing'
      effects.send(members.slice(index + 1), { kind: 'ELECTION' })
      effects.setTimer('timeout', 200)
    }

    if (input.kind === 'call' && state.phase === 'idle') holdElection()
    if (input.kind === 'timer') {
      if (state.phase === 'electing') effects.send(members.slice(0, index + 1), { kind: 'COORDINATOR' })
      else holdElection()
    }
    if (input.kind !== 'message') return
    const { from, message } = input
    if (message.kind === 'ELECTION') {
      effects.send(from, { kind: 'ANSWER' })
      if (state.phase === 'idle') holdElection()
    }
    if (message.kind === 'ANSWER' && state.phase === 'electing') {
      state.phase = 'waiting'
      effects.setTimer('timeout', 500)
    }
    if (message.kind === 'COORDINATOR') {
      state.phase = 'idle'
      state.leader = from
      effects.clearTimer('timeout')
      effects.outcome({ kind: 'elected', leader: from })
    }
  },
}
