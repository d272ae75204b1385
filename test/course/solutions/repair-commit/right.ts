/** The skeleton without its bug. */
import type { CommitSolution } from '../../../../src/lab.ts'

type Phase = 'working' | 'prepared' | 'committed' | 'aborted'
type State = { phase: Phase; isReady: boolean; isAsked: boolean; yes: Set<string> }
type Message = { kind: 'PREPARE' | 'YES' | 'NO' | 'COMMIT' | 'ABORT' | 'ASK' }

const coordinator = 'm1'

export const solution: CommitSolution<State, Message, 'timeout', Phase> = {
  initial: () => ({ phase: 'working', isReady: false, isAsked: false, yes: new Set() }),

  step(state, input, { self, members, others }, effects) {
    const isDecided = (): boolean => state.phase === 'committed' || state.phase === 'aborted'
    function enter(phase: Phase): void {
      if (isDecided()) return
      state.phase = phase
      effects.persist(phase) // Later messages and outcomes wait until this is on disk.
      if (phase === 'working' || phase === 'prepared') return effects.setTimer('timeout', 200)
      effects.clearTimer('timeout')
      effects.outcome({ kind: phase })
      if (self === coordinator) effects.send(others, { kind: phase === 'committed' ? 'COMMIT' : 'ABORT' })
    }

    if (input.kind === 'recovered') {
      const last = input.records.at(-1) ?? 'aborted'
      enter(last === 'prepared' && self === coordinator ? 'aborted' : last)
    }
    if (input.kind === 'call' && !isDecided()) {
      state.isReady = input.call.vote === 'yes'
      if (state.isReady) effects.setTimer('timeout', 200)
      else enter('aborted')
      if (state.isReady && self === coordinator) effects.send(members, { kind: 'PREPARE' })
    }
    if (input.kind === 'timer') {
      if (self === coordinator) effects.send(others, { kind: 'PREPARE' })
      else effects.send(coordinator, { kind: 'ASK' })
      effects.setTimer('timeout', 200)
    }
    if (input.kind === 'message') {
      const { kind } = input.message
      if (kind === 'PREPARE') state.isAsked = true
      if (kind === 'COMMIT' || (kind === 'YES' && state.yes.add(input.from).size === members.length)) enter('committed')
      if (kind === 'ABORT' || kind === 'NO') enter('aborted')
      if (kind === 'ASK' && isDecided())
        effects.send(input.from, { kind: state.phase === 'committed' ? 'COMMIT' : 'ABORT' })
    }
    // A member votes when it has been asked and its program has made up its mind.
    if (state.isAsked && (state.isReady || state.phase !== 'working')) {
      state.isAsked = false
      if (state.phase === 'working') enter('prepared')
      effects.send(coordinator, { kind: state.phase === 'aborted' ? 'NO' : 'YES' })
    }
  },
}
