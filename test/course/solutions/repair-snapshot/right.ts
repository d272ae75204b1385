/** The skeleton without its bug. */
import type { SnapshotSolution } from '../../../../src/lab.ts'

type Message = { kind: 'MONEY'; amount: number } | { kind: 'MARKER'; number: number }
type State = { balance: number; cuts: Cut[] }
type Cut = {
  saved: number
  // The incoming channels whose marker is still to come, and the money that has arrived on them since the save.
  recording: Set<string>
  inTransit: number
}

export const solution: SnapshotSolution<State, Message> = {
  initial: () => ({ balance: 1000, cuts: [] }),

  step(state, input, { others }, effects) {
    function save(): Cut {
      const cut = { saved: state.balance, recording: new Set(others), inTransit: 0 }
      effects.send(others, { kind: 'MARKER', number: state.cuts.length })
      state.cuts.push(cut)
      return cut
    }

    if (input.kind === 'call' && input.call.kind === 'snapshot') save()
    if (input.kind === 'call' && input.call.kind === 'transfer') {
      state.balance -= input.call.amount
      effects.send(input.call.to, { kind: 'MONEY', amount: input.call.amount })
    }
    if (input.kind !== 'message') return
    const { from, message } = input
    if (message.kind === 'MONEY') {
      state.balance += message.amount
      for (const cut of state.cuts) if (cut.recording.has(from)) cut.inTransit += message.amount
      effects.outcome({ kind: 'received', amount: message.amount })
    } else {
      const cut = state.cuts[message.number] ?? save()
      cut.recording.delete(from)
      if (cut.recording.size > 0) return
      effects.outcome({ kind: 'recorded', balance: cut.saved, inTransit: cut.inTransit })
    }
  },
}
