/** The skeleton without its bug. */
import type { ExclusionSolution } from '../../../../src/lab.ts'

type Message = { kind: 'REQUEST' | 'REPLY'; time: number }
type State = {
  phase: 'released' | 'wanted' | 'held'
  clock: number
  time: number
  missing: Set<string>
  deferred: [string, number][]
}

export const solution: ExclusionSolution<State, Message, 'retry'> = {
  initial: () => ({ phase: 'released', clock: 0, time: 0, missing: new Set(), deferred: [] }),

  step(state, input, { self, others }, effects) {
    if (input.kind === 'call' && input.call.kind === 'enter') {
      state.phase = 'wanted'
      state.time = ++state.clock
      state.missing = new Set(others)
    }
    if (input.kind === 'timer' || (input.kind === 'call' && input.call.kind === 'enter')) {
      effects.send([...state.missing], { kind: 'REQUEST', time: state.time })
      effects.setTimer('retry', 100)
    }
    if (input.kind === 'call' && input.call.kind === 'leave') {
      state.phase = 'released'
      for (const [to, time] of state.deferred) effects.send(to, { kind: 'REPLY', time })
      state.deferred = []
    }
    if (input.kind !== 'message') return
    const { from, message } = input
    if (message.kind === 'REQUEST') {
      state.clock = Math.max(state.clock, message.time)
      const isEarlier = state.time < message.time || (state.time === message.time && self < from)
      if (state.phase === 'held' || (state.phase === 'wanted' && isEarlier)) state.deferred.push([from, message.time])
      else effects.send(from, { kind: 'REPLY', time: message.time })
    } else if (message.time === state.time && state.missing.delete(from) && state.missing.size === 0) {
      effects.clearTimer('retry')
      state.phase = 'held'
      effects.outcome({ kind: 'entered' })
    }
  },
}
