/**
 * The model for exploring the bully algorithm: some members suspect the leader, and the disk may refuse the winner's
 * epoch.
 *
 * Timers can fire at any time, as in a network that is slower than every timeout. What holds here therefore holds even
 * if the algorithm's own timing assumptions fail. The number of timer firings is limited, because elections could
 * follow each other endlessly.
 */
import type { Address, MemberId } from '../../base/identifiers.ts'
import type { Bounds, ExplorationModel, PlannedCall } from '../../simulator/explorer/exploration.ts'
import { joinedCalls, membersNamed, partedCalls } from '../models/lives.ts'
import { election } from './election.ts'
import { brokenInvariants, brokenTogether } from './invariants.ts'
import type { Call, Message, Outcome, Persisted, Timer } from './messages.ts'
import { initialState, type State } from './state.ts'

interface Elections {
  /** The elected leaders, ordered by epoch. */
  readonly elected: { readonly epoch: number; readonly leader: Address }[]
  /** For each life, the greatest epoch in which it led or followed. */
  readonly newest: Record<string, number>
  readonly steppedBack: string[]
}

/** @param starters - how many members, from the lowest rank, suspect the leader. */
export function bullyModel(
  name: string,
  members: number,
  starters: number,
  bounds: Bounds,
): ExplorationModel<State, Message, Timer, Call, Outcome, Persisted, Elections> {
  const names = membersNamed(members)
  return {
    name,
    about:
      'Bully election: each epoch has one leader, and no member returns to an older one, whatever is late or dead.',
    machine: election,
    kinds: {
      message: ['ELECTION', 'ANSWER', 'COORDINATOR'],
      timer: ['answer', 'coordinator', 'announce'],
      outcome: ['elected', 'deposed', 'led', 'claim-failed', 'refused'],
    },
    members: names,
    bounds,
    initialState: (self, live) => initialState(self, names, live),
    calls: names.slice(0, starters).map(startOnce),
    history: { elected: [], newest: {}, steppedBack: [] },
    onOutcome: (elections, member, outcome) => {
      onOutcome(elections, member, outcome)
      return []
    },
    onCrash: (_elections, member) => partedCalls(names, member),
    onRestart: (_elections, member) => joinedCalls(names, member),
    invariant: ({ members: all, history }) => {
      const states = all.flatMap(({ state }) => (state === undefined ? [] : [state]))
      return [...states.flatMap(brokenInvariants), ...brokenTogether(states), ...brokenEpochs(history.value)][0]
    },
  }
}

function startOnce(member: MemberId): PlannedCall<Call> {
  return { member, call: { kind: 'start' } }
}

function onOutcome({ elected, newest, steppedBack }: Elections, member: Address, outcome: Outcome): void {
  if (outcome.kind !== 'elected' && outcome.kind !== 'led') return
  const { epoch } = outcome
  const before = newest[member] ?? 0
  newest[member] = Math.max(before, epoch)
  if (epoch < before) steppedBack.push(`${member} goes back from epoch ${before} to ${epoch}`)
  if (outcome.kind === 'led') return
  elected.push({ epoch, leader: member })
  elected.sort((left, right) => left.epoch - right.epoch)
}

function brokenEpochs({ elected, steppedBack }: Elections): string[] {
  const twice = elected.filter(({ epoch }, index) => elected[index + 1]?.epoch === epoch)
  const texts = twice.map(({ epoch, leader }) => `${leader} and another life were both elected in epoch ${epoch}`)
  return [...texts, ...steppedBack]
}
